# SPDX-License-Identifier: GPL-2.0-or-later
"""Datagrams to a VIP follow IPsec policies, which IPVS ignores. Only a host with a policy and a UDP VIP has rules for
that. IPv6 has a policy but no key here, so its datagrams must not leave at all."""
import contextlib
import signal
import socket

import pytest
from cluster import endpoint, ip, wait_until
from namespace import inside
from nat_paths import BOX, box_on
from paper import Backend, Paper
from stock import own_tables, start_with_iptables

VIP, VIP6, PORT = "1.2.3.4", "fd01:d::4", 5140
SECRET = b"a private line"
ETH_P_ALL = 3
# It has vipd's own bit, its neighbours, and others.
FOREIGN_MARK = 0x380007


class World(contextlib.ExitStack):
    """`node` runs vipd and sends. The backend is on `far`."""

    def __init__(self, cluster):
        super().__init__()
        self.node, self.far = cluster.nodes
        self.paper = Paper(self.node.dir / "tasks.json")
        self.paper.set_app("/web", {"VIP_0": f"{VIP}:80"}, [Backend(self.far.address, 80)])
        self.paper.write()
        self.server = self.socket(self.far, socket.AF_INET6, socket.SOCK_DGRAM)
        self.server.bind(("::", PORT))
        self.tap = self.socket(self.node, socket.AF_PACKET, socket.SOCK_RAW)
        self.tap.bind(("eth0", ETH_P_ALL))

    def socket(self, host, family, kind):
        with inside(host.netns):
            return self.enter_context(socket.socket(family, kind | socket.SOCK_NONBLOCK))

    def start(self, by="nftables", **options):
        options = self.paper.options | {"audit_interval": "1h"} | options
        if by == "iptables":
            start_with_iptables(self.node, **options)
        else:
            self.node.start_vipd(**options)
        wait_until(self.node.services, "there are VIPs")

    def offer(self):
        for vip, address6 in (VIP, None), (VIP6, self.far.address6):
            self.paper.set_app(f"/log{len(vip)}", {"VIP_0": endpoint(vip, PORT)},
                               [Backend(self.far.address, PORT, address6=address6)], "udp")
        self.paper.write()

    def wait_offered(self):
        wait_until(lambda: not self.paper.differs(self.node), "the kernel has the VIPs")

    def encrypt(self, mode="transport", source=None, mark=""):
        ends = f"src {self.node.address} dst {self.far.address}"
        for host, direction in (self.far, "in"), (self.node, f"out {mark}"):
            ip([f"xfrm state add {ends} proto esp spi 256 mode {mode} enc aes {'k' * 16} auth sha256 {'a' * 32}",
                f"xfrm policy add src {source or self.node.address} dst {self.far.address} proto udp dport {PORT} "
                f"dir {direction} tmpl {ends} proto esp mode {mode}"], host.netns)
        ip([f"xfrm policy add dst {self.far.address6} proto udp dir out {mark} tmpl proto esp"], self.node.netns)

    def has_rules(self):
        tables = own_tables(self.node)
        if tables:
            return all("chain reroute" in tables[f"{family} vipd"] for family in ("ip", "ip6"))
        return all("VIPD-REROUTE" in self.node.run(save).stdout for save in ("iptables-save", "ip6tables-save"))

    def send(self, host=None, vips=(VIP, VIP6), mark=0):
        for vip in vips:
            with self.socket(host or self.node, socket.AF_INET6 if ":" in vip else socket.AF_INET,
                             socket.SOCK_DGRAM) as s, contextlib.suppress(OSError):
                s.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, mark)
                s.sendto(SECRET, (vip, PORT))

    def assert_encrypted(self, *args, **options):
        """One that is sent now arrives, and none since the last call could be read on the link."""
        count_secrets(self.server)
        self.send(*args, **options)
        assert count_secrets(self.tap) == 0
        wait_until(lambda: count_secrets(self.server), "a datagram arrives")
        assert count_secrets(self.tap) == 0


def count_secrets(s):
    n = 0
    with contextlib.suppress(BlockingIOError):
        while True:
            n += SECRET in s.recv(2000)
    return n


@pytest.fixture
def world(own_cluster):
    with World(own_cluster) as w:
        yield w


@pytest.mark.parametrize("by, mode", [("nftables", "transport"), ("iptables", "tunnel"),
                                      pytest.param("nftables", "tunnel", marks=pytest.mark.long)])
def test_a_policy_that_comes_later_applies_without_an_audit(world, by, mode):
    world.offer()
    world.start(by)
    world.wait_offered()
    assert not world.has_rules()
    world.send()
    wait_until(lambda: count_secrets(world.tap), "without a policy, the test can read datagrams")
    world.encrypt(mode, mark=f"mark {FOREIGN_MARK} mask 0xffffffff")
    wait_until(world.has_rules, "vipd has noticed the policy")
    count_secrets(world.tap)
    world.assert_encrypted(mark=FOREIGN_MARK)
    assert world.node.status()["firewall"]["ok"] and "another program" not in world.node.vipd.output()


@pytest.mark.parametrize("by", ["nftables", "iptables"])
def test_the_rules_come_before_the_first_udp_vip_and_go_with_the_policy(world, by):
    world.encrypt()
    world.start(by, audit_interval="1s")
    assert not world.has_rules()
    world.offer()
    wait_until(lambda: world.send() or count_secrets(world.server), "a datagram arrives", 20, 0.002)
    world.assert_encrypted()
    world.node.stop_vipd()
    world.assert_encrypted()
    world.start(by, audit_interval="1s")
    world.assert_encrypted()
    world.node.run("ip xfrm policy flush")
    wait_until(lambda: not world.has_rules(), "the rules are gone")


def test_a_flush_of_the_ruleset_opens_no_gap(world):
    world.encrypt()
    world.offer()
    world.start()
    world.wait_offered()
    world.node.vipd.send(signal.SIGSTOP)
    world.node.run("nft flush ruleset")
    world.assert_encrypted()
    world.node.vipd.send(signal.SIGCONT)


@pytest.mark.parametrize("masquerade", [pytest.param("auto", marks=pytest.mark.long), "no"])
def test_from_a_container(world, masquerade):
    with box_on(world.node, "") as box:
        ip([f"route add {BOX} via {world.node.address}"], world.far.netns)
        world.encrypt("tunnel", BOX if masquerade == "no" else None)
        world.offer()
        world.start(masquerade=masquerade)
        world.wait_offered()
        world.assert_encrypted(box)
