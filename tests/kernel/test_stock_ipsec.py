# SPDX-License-Identifier: GPL-2.0-or-later
"""Packets to a VIP follow IPsec policies, which IPVS ignores. Only a host with a policy has rules for that. IPv6 has a
policy but no key here, so its packets must not leave at all."""
import concurrent.futures
import contextlib
import os
import signal
import socket
import struct

import pytest
from cluster import PATIENCE, endpoint, ip, wait_until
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

    def socket(self, host, family, kind, protocol=0):
        with inside(host.netns):
            return self.enter_context(socket.socket(family, kind | socket.SOCK_NONBLOCK, protocol))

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

    def encrypt_all(self, mode):
        """As an IKE daemon does it: in transport mode, each key is bound to the two addresses."""
        for host in self.node, self.far:
            for spi, (one, other) in enumerate([(self.node, self.far), (self.far, self.node)], 256):
                ends = f"src {one.address} dst {other.address}"
                ways = ["out"] if one is host else ["in"] + ["fwd"] * (mode == "tunnel")
                ip([f"xfrm state add {ends} proto esp spi {spi} mode {mode} enc aes {'k' * 16} auth sha256 {'a' * 32}"
                    + f" sel {ends}" * (mode == "transport"),
                    *(f"xfrm policy add {ends} dir {way} tmpl {ends} proto esp mode {mode}" for way in ways)],
                   host.netns)
        ip([f"xfrm policy add dst {self.far.address6} proto tcp dir out tmpl proto esp"], self.node.netns)

    def clear_packets(self):
        """What the node has sent to the backend's host since the last call, other than ESP."""
        far4, packets = socket.inet_aton(self.far.address), []
        with contextlib.suppress(BlockingIOError):
            while True:
                p = self.tap.recv(100)
                if p[12:14] == b"\x08\x00" and p[30:34] == far4 and p[23] != socket.IPPROTO_ESP:
                    packets.append(p)
                if p[12:14] == b"\x86\xdd" and p[20] == socket.IPPROTO_TCP:
                    packets.append(p)
        return packets

    def offer_tcp(self):
        """Returns the backend's listener."""
        self.paper.set_app("/six", {"VIP_0": endpoint(VIP6, 80)},
                           [Backend(self.far.address, 80, address6=self.far.address6)])
        self.paper.write()
        listener = self.socket(self.far, socket.AF_INET6, socket.SOCK_STREAM)
        listener.settimeout(PATIENCE)
        listener.bind(("::", 80))
        listener.listen()
        return listener

    def assert_tcp_is_encrypted(self, listener, host=None, size=100_000):
        self.socket(host or self.node, socket.AF_INET6, socket.SOCK_STREAM).connect_ex((VIP6, 80))
        client = self.socket(host or self.node, socket.AF_INET, socket.SOCK_STREAM)
        client.settimeout(PATIENCE)
        client.connect((VIP, 80))
        server = self.enter_context(listener.accept()[0])
        server.settimeout(PATIENCE)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for sender, receiver in (client, server), (server, client):
                pool.submit(sender.sendall, bytes(size))
                with receiver.makefile("rb") as stream:
                    assert stream.read(size) == bytes(size)
        assert not self.clear_packets()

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
def test_the_rules_come_before_the_first_vip_and_go_with_the_policy(world, by):
    world.encrypt()
    world.start(by, audit_interval="1s")
    assert world.has_rules()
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


@pytest.mark.parametrize("mode, masquerade", [("transport", "auto"), ("tunnel", "yes"),
                                              pytest.param("transport", "yes", marks=pytest.mark.long),
                                              pytest.param("tunnel", "auto", marks=pytest.mark.long)])
def test_connections_are_encrypted_and_get_their_answers(world, mode, masquerade):
    """With `masquerade = yes` the VIPs are protected. The datagram's answer needs several packets."""
    world.encrypt_all(mode)
    world.offer()
    listener = world.offer_tcp()
    world.start(masquerade=masquerade)
    wait_until(lambda: len(world.node.services()) == 4 and world.node.status()["kernel"]["in_sync"], "all VIPs work")
    world.assert_tcp_is_encrypted(listener)

    world.server.settimeout(PATIENCE)
    with world.socket(world.node, socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(PATIENCE)
        client.connect((VIP, PORT))
        client.send(SECRET)
        sender = world.server.recvfrom(99)[1]
        world.server.sendto(bytes(4000), sender)
        assert client.recv(5000) == bytes(4000)
    # The client has gone, and its kernel quotes the next answer in an error.
    errors = world.socket(world.far, socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
    world.server.sendto(SECRET, sender)
    wait_until(lambda: count_secrets(errors), "the backend's host gets the error")
    assert not world.clear_packets()

    with box_on(world.node, "") as box:
        wait_until(lambda: world.node.status()["firewall"]["masquerade6"], "containers are masqueraded")
        world.assert_tcp_is_encrypted(listener, box)
    world.node.run("nft -c -f -", input=own_tables(world.node)["ip vipd"].replace("vipd", "saved", 1))


@pytest.mark.parametrize("by", ["nftables", "iptables"])
def test_no_connection_begins_unencrypted(world, by):
    """With nftables, the firewall is flushed while vipd is held up."""
    world.encrypt_all("transport")
    world.offer_tcp()
    world.start(by)
    world.wait_offered()
    if by == "nftables":
        world.node.vipd.send(signal.SIGSTOP)
        world.node.run("nft flush ruleset")
    for family, vip in (socket.AF_INET, VIP), (socket.AF_INET6, VIP6):
        world.socket(world.node, family, socket.SOCK_STREAM).connect_ex((vip, 80))
    wait_until(lambda: "SYN-RECV" in world.far.run("ss -Htan").stdout, "the first packet arrives")
    assert not world.clear_packets()
    world.node.vipd.send(signal.SIGCONT)


@pytest.mark.parametrize("by", ["nftables", "iptables"])
def test_a_direct_packet_to_a_backend_keeps_its_users_route(world, by):
    node, user = world.node, 1234
    ip(["xfrm policy add dst 192.0.2.1 dir out tmpl proto esp", "link add tunnel up type veth peer name beyond",
        "link set beyond up", "route add default dev tunnel table 100", "route add ::/0 dev tunnel table 100",
        *(f"neighbour add {a} lladdr 02:00:00:00:00:01 dev tunnel" for a in (world.far.address, world.far.address6))],
       node.netns)
    node.run(f"for v in 4 6; do ip -$v rule add uidrange {user}-{user} lookup 100; done")
    tunnel = world.socket(node, socket.AF_PACKET, socket.SOCK_RAW)
    tunnel.bind(("tunnel", ETH_P_ALL))
    world.offer()
    world.start(by)
    world.wait_offered()
    assert world.has_rules()
    for family, own, far in ((socket.AF_INET, node.address, world.far.address),
                             (socket.AF_INET6, node.address6, world.far.address6)):
        s = world.socket(node, family, socket.SOCK_DGRAM)
        os.fchown(s.fileno(), user, -1)
        s.bind((own, 0))
        s.sendto(SECRET, (far, PORT))
        assert count_secrets(world.tap) == 0
        wait_until(lambda: count_secrets(tunnel), "the datagram takes the tunnel")


@pytest.mark.parametrize("flushed", [False, True])
def test_a_segment_that_tracking_calls_invalid_is_encrypted_too(world, flushed):
    world.encrypt_all("transport")
    listener = world.offer_tcp()
    with box_on(world.node, "") as box:
        # Nothing masquerades an invalid segment, so it keeps the container's address.
        ends = f"src {world.node.address} dst {world.far.address}"
        for host, way in (world.node, "out"), (world.far, "in"):
            ip([f"xfrm state add {ends} proto esp spi 300 mode tunnel enc aes {'k' * 16} auth sha256 {'a' * 32}",
                f"xfrm policy add src {BOX} dst {world.far.address} dir {way} tmpl {ends} proto esp mode tunnel"],
               host.netns)
        ip([f"route add {BOX} via {world.node.address}"], world.far.netns)
        arrived = world.socket(world.far, socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP)
        world.start()
        wait_until(lambda: len(world.node.services()) == 2 and world.node.status()["kernel"]["in_sync"], "VIPs work")
        ports = {}
        for host in world.node, box:
            client = world.socket(host, socket.AF_INET, socket.SOCK_STREAM)
            client.settimeout(PATIENCE)
            client.connect((VIP, 80))
            world.enter_context(listener.accept()[0])
            ports[host] = client.getsockname()[1]
        if flushed:
            world.node.vipd.send(signal.SIGSTOP)
            world.callback(world.node.vipd.send, signal.SIGCONT)
            world.node.run("nft flush ruleset")
        for host, port in ports.items():
            world.clear_packets()
            # No valid segment has all flags.
            segment = struct.pack("!HHIIBBHHH", port, 80, 0, 0, 5 << 4, 0x3f, 0, 0, 0) + SECRET
            world.socket(host, socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP).sendto(segment, (VIP, 0))
            assert not world.clear_packets()
            wait_until(lambda: count_secrets(arrived), f"the segment of {host.name} arrives")
