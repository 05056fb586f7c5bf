# SPDX-License-Identifier: GPL-2.0-or-later
"""Containers on the internal networks of Docker and Podman reach no VIP. vipd is not told of the runtime here."""
import contextlib
import itertools
import socket

import pytest
from cluster import HELLOWORLD, ip, wait_until
from namespace import inside
from nat_paths import box_on
from paper import Backend, Paper
from programs import Docker, Podman
from stock import REQUEST, own_tables, start_with_iptables
from tagged import running

NEAR, FAR, INNER, LOG = "1.2.3.1", "1.2.3.2", "1.2.3.3", "1.2.3.4"
# How long a client that must be kept out waits for an answer, in seconds.
SILENCE = 1
# The rules of an internal network, as each way of Docker writes them. Its ordinary networks have other ones.
DOCKER_RULES = {
    "iptables": """iptables -N DOCKER && iptables -N DOCKER-INTERNAL &&
        iptables -A DOCKER-INTERNAL ! -s 172.18.0.0/24 -o br-box -j DROP &&
        iptables -A DOCKER-INTERNAL ! -d 172.18.0.0/24 -i br-box -j DROP""",
    "nftables": """nft 'table ip docker-bridges { chain filter-forward-out__br-box {
        ct state established,related counter accept; oifname != "br-box" counter drop; }; }'"""}


class World(contextlib.ExitStack):
    """VIPs on `node` for a server there, and for two on `far`: by TCP, and by UDP."""

    def __init__(self, cluster):
        super().__init__()
        self.node, self.far = cluster.nodes
        self.node.run("ip route del default")
        self.paper = Paper(self.node.dir / "tasks.json")
        for vip, host in (NEAR, self.node), (FAR, self.far):
            host.spawn(f"web-{host.name}", [HELLOWORLD, "-listen", ":8080", "-host", host.name])
            self.paper.set_app(f"/{host.name}", {"VIP_0": f"{vip}:80"}, [Backend(host.address, 8080)])
        self.paper.set_app("/log", {"VIP_0": f"{LOG}:80"}, [Backend(self.far.address, 5140)], "udp")
        self.paper.write()
        with inside(self.far.netns):
            self.log = self.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
        self.log.bind(("", 5140))

    def start(self, by, **more):
        options = self.paper.options | {"audit_interval": "1h"} | more
        if by == "iptables":
            start_with_iptables(self.node, **options)
        else:
            self.node.start_vipd(**options)
        wait_until(lambda: not self.paper.differs(self.node), "the kernel has the VIPs")

    def reaches(self, netns, vip, patience):
        with inside(netns):
            s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM if vip == LOG else socket.SOCK_STREAM)
        with s, contextlib.suppress(OSError):
            s.settimeout(patience)
            self.log.settimeout(patience)
            s.connect((vip, 80))
            s.send(REQUEST)
            return bool((self.log if vip == LOG else s).recv(999))
        return False

    def assert_open(self, netns, vips=(NEAR, FAR, LOG)):
        wait_until(lambda: all(self.reaches(netns, vip, 5) for vip in vips), f"{netns} reaches {vips}")

    def assert_closed(self, netns):
        assert not [vip for vip in (NEAR, FAR, LOG) if self.reaches(netns, vip, SILENCE)]

    def wait_isolated(self, bridge):
        wait_until(lambda: f'iifname "{bridge}"' in own_tables(self.node).get("ip vipd", ""), "the rule is there")


@pytest.fixture
def world(own_cluster):
    with World(own_cluster) as w:
        yield w


@pytest.mark.parametrize("by, docker", [("nftables", "iptables"), ("nftables", "nftables"), ("iptables", "iptables")])
def test_a_bridge_is_closed_as_long_as_it_exists(world, by, docker):
    with box_on(world.node, "") as box:
        world.node.run(DOCKER_RULES[docker])
        world.start(by)
        assert not world.reaches(box.netns, LOG, SILENCE)
        world.assert_open(world.node.netns)
        if by == "nftables":
            world.node.run("nft flush ruleset")
            world.wait_isolated("br-box")
            assert not world.reaches(box.netns, NEAR, SILENCE)
        else:
            world.node.run("iptables -F DOCKER-INTERNAL")
        ip(["link del br-box", "link add br-box up type bridge forward_delay 0", "link set box0 master br-box",
            "address add 172.18.0.1/24 dev br-box"], world.node.netns)
        ip(["neighbour flush all"], box.netns)
        world.assert_open(box.netns)


class LegacyDocker(Docker):
    """On a host whose iptables is the legacy one, of which nftables reports nothing."""

    def start(self):
        for six, tool in itertools.product(("", "6"), ("", "-save", "-restore")):
            (self.dir / "bin" / f"ip{six}tables{tool}").symlink_to("/usr/sbin/xtables-legacy-multi")
        super().start()


def run_container(engine, name, network, *options):
    """Returns its network namespace."""
    engine.serve(name, "--network", network, *options)
    return f"/proc/{engine.holder.pid}/root/proc/{engine.api(f'/containers/{name}/json')['State']['Pid']}/ns/net"


@pytest.mark.long
@pytest.mark.parametrize("runtime, by", [(Docker, "nftables"), (LegacyDocker, "nftables"), (Docker, "iptables"),
                                         (Podman, "nftables"), (Podman, "iptables")])
def test_the_real_runtime(world, runtime, by):
    """The networks are made while vipd runs. A container without a default route gets one, as it may with NET_ADMIN."""
    with running(runtime, world.node) as engine:
        engine.docker("network", "create", "plain")
        beside = run_container(engine, "beside", "plain")
        legacy = {"under": ["env", f"PATH={engine.env['PATH']}"]} if runtime is LegacyDocker else {}
        world.start(by, **legacy)
        engine.docker("network", "create", "--internal", "--subnet=172.30.0.0/24", "--gateway=172.30.0.1", "inner")
        alone = run_container(engine, "alone", "inner", "--ip=172.30.0.9")
        world.node.run(["nsenter", f"--net={alone}", "ip", "route", "replace", "default", "via", "172.30.0.1"])
        world.assert_closed(alone)

        both = run_container(engine, "both", "inner")
        engine.docker("network", "connect", "plain", "both")
        world.paper.set_app("/inner", {"VIP_0": f"{INNER}:80"},
                            [Backend(world.node.address, 8081, container=("172.30.0.9", 80))])
        world.paper.write()
        for netns in world.node.netns, beside, both:
            world.assert_open(netns)
        # Without nftables, no container gets answers from one on another bridge.
        for netns in [world.node.netns] + [beside] * (by == "nftables"):
            world.assert_open(netns, [INNER])

        changes = world.node.vipd.output().count("internal networks")
        world.node.stop_vipd()
        world.start(by, **legacy)
        world.assert_closed(alone)
        assert world.node.vipd.output().count("internal networks") == changes, "the restart has changed the rules"
