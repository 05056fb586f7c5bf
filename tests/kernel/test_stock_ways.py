# SPDX-License-Identifier: GPL-2.0-or-later
"""Two ways from one host to one backend port. The host has few source ports, so that every run meets the collisions
that the default range gives only now and then."""
import contextlib
import json
import os
import pathlib
import signal
import time

import pytest
from cluster import HELLOWORLD, listening_ports, wait_until
from container import ADDRESS as BOX, Container
from firewalls import firewall
from namespace import inside
from paper import Backend, Paper
from public import make_autocert, start_haproxy
from stock import Pool, own_tables, start_with_iptables

V, W, V6, W6 = "10.200.0.1", "10.200.0.2", "fd01:d::1", "fd01:d::2"
PORTS = "sysctl -qw net.ipv4.ip_local_port_range='{} {}'"
# Of 80 ports, two pools of 30 share about 20.
FEW, POOL = PORTS.format(40000, 40079), 30


class World:
    """vipd runs on `node`. The VIP V leads to helloworld on `far`."""
    ports = iter(range(8000, 9000, 2))  # IPVS remembers the connections of earlier scenarios

    def __init__(self, cluster):
        self.cluster = cluster
        self.node, self.far = cluster.nodes
        self.paper = Paper(self.node.dir / "tasks.json")
        self.serve(self.far)

    def serve(self, host):
        self.host, self.port = host, next(self.ports)
        server = host.spawn(f"web{self.port}", [HELLOWORLD, "-listen", f":{self.port}", "-host", "x"])
        wait_until(lambda: self.port in listening_ports(server.pid), "helloworld listens")
        self.paper.apps.clear()
        self.offer(V)

    def offer(self, vip, port=None, protocol="tcp"):
        six = ":" in vip
        label = f"[{vip}]:{port or self.port}" if six else f"{vip}:{port or self.port}"
        backend = Backend(self.host.address, self.port, address6=self.host.address6 if six else None)
        self.paper.set_app(f"/{protocol}{len(self.paper.apps)}", {"VIP_0": label}, [backend], protocol)
        self.paper.write()

    def start(self, **options):
        self.node.start_vipd(**self.paper.options, **options)
        self.wait()

    def wait(self):
        wait_until(lambda: len(self.node.services()) == len(self.paper.apps) and
                   self.node.status()["kernel"]["in_sync"], "the VIPs are there")

    def shown(self, vip=V):
        return next(v for v in self.node.api("/v1/table") if v["address"] == vip)

    def wait_protected(self, protected, vip=V):
        wait_until(lambda: self.shown(vip)["protected"] == protected, f"{vip} is protected: {protected}")

    def pool(self, address, n=POOL, **more):
        return Pool(self.node, address, self.port, n, **more)


@pytest.fixture
def world(cluster):
    yield World(cluster)
    cluster.nodes[0].run(PORTS.format(32768, 60999) + "; sysctl -qw net.ipv4.ip_forward=0")


def test_two_vips_are_protected_over_a_restart_and_a_flush(world):
    node = world.node
    world.offer(W)
    world.start()
    backend = f"{world.far.address}:{world.port}"
    assert world.shown()["protected_because"] == f"{W}:{world.port} has the backend {backend} too"
    node.run(FEW)
    with world.pool(V) as first, world.pool(W) as second:
        assert (first.sources(), second.sources()) == ({V}, {W})
        assert first.dead() == second.dead() == 0
        assert W not in world.far.run("ss -Htn").stdout, "the backend sees the node's address"
        node.stop_vipd(signal.SIGKILL)
        with world.pool(V, 2) as meanwhile:
            assert first.dead() == meanwhile.dead() == 0
        world.start(audit_interval="1h")
        tables = own_tables(node)
        # While vipd is held up, so that the connections meet the time without its table.
        node.vipd.send(signal.SIGSTOP)
        node.run("nft flush ruleset")
        with world.pool(W, 2) as meanwhile:
            assert first.dead() == second.dead() == meanwhile.dead() == 0
        node.vipd.send(signal.SIGCONT)
        wait_until(lambda: node.status()["firewall"]["repairs"] == 2, "both families are repaired, without an audit")
        assert own_tables(node) == tables
        assert first.dead() == second.dead() == 0


@pytest.mark.long
def test_the_nodes_haproxy_is_a_second_way_before_its_first_client(world):
    node, folder = world.node, world.node.dir / "ingress"
    folder.mkdir()
    make_autocert(node, folder)
    world.start(audit_interval="1h", ingress_role="slave_public", ingress_dir=folder, key_file=world.cluster.new_key())
    start_haproxy(node, folder)
    (node.dir / "pool.json").write_text(json.dumps({"name": "lb", "haproxy": {
        "frontends": [{"bindPort": world.port, "protocol": "TCP", "linkBackend": {"defaultBackend": "web"}}],
        "backends": [{"name": "web", "protocol": "TCP", "services": [{"vip": f"{V}:{world.port}"}]}]}}))
    node.vipctl("pool", "create", f"{node.dir}/pool.json", json=False)
    wait_until(lambda: f":{world.port} " in node.run("ss -Hltn").stdout, "HAProxy listens")
    node.run(FEW)
    with world.pool(V) as own, Pool(world.far, node.address, world.port, POOL) as outside:
        assert (outside.dead(), own.dead()) == (0, 0), node.run("ss -tn; cat /proc/net/ip_vs_conn").stdout


@pytest.mark.parametrize("where", ["far", pytest.param("node", marks=pytest.mark.long)])
def test_a_direct_connection_is_a_second_way(world, where):
    node = world.node
    world.serve(getattr(world, where))
    world.start(audit_interval="1s")
    with world.pool(V, 3) as old:
        audits = node.status()["kernel"]["audits"]
        wait_until(lambda: node.status()["kernel"]["audits"] >= audits + 2, "audits have seen the VIP's connections")
        assert not world.shown()["protected"] and "type nat" not in own_tables(node)["ip vipd"]
        node.run(FEW)
        with world.pool(world.host.address, 1):
            world.wait_protected(True)
        assert "directly" in node.vipctl("vip", V, json=False).stdout
        with world.pool(V) as pool, world.pool(world.host.address) as direct, world.pool(V, 5) as more:
            assert (old.sources(), pool.sources()) == ({node.address}, {V})
            assert [p.dead() for p in (old, pool, direct, more)] == [0] * 4
    # As after a reboot.
    node.vipctl("flush", "--yes", json=False)
    node.stop_vipd()
    assert own_tables(node) == {}
    world.start(audit_interval="1h")
    assert "directly" in world.shown()["protected_because"]


@pytest.mark.long
def test_protection_ends_without_breaking_a_connection(world):
    node = world.node
    world.start(audit_interval="1s")
    with world.pool(V, 3) as before:
        world.offer(W)
        world.wait_protected(True)
        with world.pool(V, 3) as during:
            world.paper.remove_app("/tcp1")
            world.paper.write()
            world.wait_protected(False)
            node.stop_vipd()
            world.start(audit_interval="1s", masquerade="no")
            wait_until(lambda: node.status()["kernel"]["audits"] >= 3, "audits have seen the connections")
            with world.pool(V, 3) as after:
                assert [p.sources() for p in (before, during, after)] == [{node.address}, {V}, {node.address}]
                assert [p.dead() for p in (before, during, after)] == [0] * 3
            assert node.status()["firewall"]["protecting"]
    wait_until(lambda: not node.status()["firewall"]["protecting"], "the last socket is gone", 90, 1)
    assert {t for t in own_tables(node) if not t.endswith("-held-names")} == {"ip vipd", "ip6 vipd"}
    assert "type nat" not in own_tables(node)["ip vipd"]


@pytest.mark.long
def test_udp_and_the_hosts_own_ports_at_a_protected_vip(world):
    node = world.node
    world.port = next(world.ports)  # with -udp helloworld takes TCP too
    for host in (world.far, node):
        host.spawn(f"udp-{host.name}", [HELLOWORLD, "-udp", "-listen", f":{world.port + (host is node)}", "-host", "x"])
    node.spawn("own", [HELLOWORLD, "-listen", ":22"])
    world.offer(V, protocol="udp")
    world.start(masquerade="yes")
    assert world.shown()["protected_because"] == "masquerade = yes"
    assert len(node.ask_udp(f"{V}:{world.port}", 3)) == 3
    assert node.connect_error(f"{node.address}:22") is None and node.connect_error(f"{V}:22") == "refused"
    assert node.ask_udp(f"{node.address}:{world.port + 1}")
    with pytest.raises(AssertionError, match="refused"):
        node.ask_udp(f"{V}:{world.port + 1}")
    node.run(f"ping -c 1 -W 5 {V}")


@pytest.mark.long
def test_where_vipd_cannot_protect_it_says_so_and_the_vip_works(world):
    node = world.node
    world.offer(W)

    def says(reason):
        wait_until(lambda: reason in (world.shown()["collisions"] or ""), f"vipd names the reason: {reason}")
        [finding] = [f for f in node.vipctl("doctor")["findings"] if f["check"] == "ways"]
        assert reason in finding["text"] and reason in node.vipctl("why", "--all", V, json=False).stdout
        with world.pool(V, 2) as pool:
            assert pool.sources() == {node.address} and pool.dead() == 0
        node.vipctl("flush", "--yes", json=False)
        node.stop_vipd()

    start_with_iptables(node, **world.paper.options)
    world.wait()
    says("no nftables")
    world.start(rules="no")
    says("rules = no")
    world.start(masquerade="no")
    says("masquerade = no")
    for rule in ("iptables -t raw -A OUTPUT -p tcp -j CT --notrack", "iptables -t raw -A OUTPUT -p tcp -j NOTRACK",
                 "nft 'table inet own { chain fast { notrack; }; "
                 "chain out { type filter hook output priority raw; jump fast; }; }'"):
        world.start(audit_interval="1h")
        world.wait_protected(True)
        node.run(rule)
        says("NOTRACK rules")
        node.run("nft flush ruleset")
    world.start(audit_interval="1s")
    world.wait_protected(True)
    node.run("sysctl -qw net.ipv4.vs.conntrack=0")
    says("net.ipv4.vs.conntrack is 0")


@pytest.mark.long
@pytest.mark.parametrize("first, second, masquerade, warned", [
    (V, W, "no", [V, W]), (V, None, "no", [V]), (V6, W6, "no", [V6, W6]), (V6, W6, "auto", []),
    (V, W, "auto", []), (V, None, "auto", [])])
def test_status_warns_while_two_unprotected_ways_are_in_use(world, first, second, masquerade, warned):
    node = world.node

    def colliding():
        audits = node.status()["kernel"]["audits"]
        wait_until(lambda: node.status()["kernel"]["audits"] >= audits + 3, "audits have seen the connections")
        return [name.rsplit(":", 1)[0].strip("[]") for p in node.status()["problems"]["list"]
                if p["id"] == "vip-collides" for name in p["objects"]]

    world.paper.apps.clear()
    for vip in filter(None, (first, second)):
        world.offer(vip)
    world.start(audit_interval="1s", masquerade=masquerade)
    with world.pool(first, 1):
        assert not colliding()
        with world.pool(second or world.host.address, 1):
            assert colliding() == warned
            assert ("in two ways" in node.status()["summary"]) == bool(warned)


@pytest.mark.long
@pytest.mark.parametrize("name", ["ufw", "firewalld"])
def test_a_reload_of_the_firewall_loses_nothing(world, name):
    if not os.environ.get(f"VIPD_{name.upper()}"):
        pytest.skip(f"tests/lib/unpack could not fetch {name}")
    with firewall(name, world.node) as (run, reload):
        world.start(masquerade="yes", audit_interval="1h")
        with world.pool(V) as pool:
            # ufw itself drops all packets while it loads its rules, which takes long in a guest.
            load = world.node.load(f"{V}:{world.port}", connections=2, rate=5, timeout=300)
            run(reload)
            assert pool.dead() == 0 and world.node.ask(f"{V}:{world.port}", 2)
            assert world.node.status()["firewall"]["repairs"] == 0
            report = load.stop()
            assert report["requests"]["answered"] > 0 and report["failures"]["total"] == 0, report


@pytest.mark.long
@pytest.mark.parametrize("case", ["protected", "ipv6", "container", "bound", "port", "no NAT"])
def test_what_a_pool_of_200_loses(world, case):
    """The figures of docs/dev/figures.md (pytest -s prints them): 200 open connections, then 400 by a second
    VIP, with 1,200 source ports. A kernel that stops colliding fails this, and the docs can change."""
    node, port = world.node, world.port
    first, second = (V6, W6) if case == "ipv6" else (V, V if case == "port" else W)
    world.paper.apps.clear()
    world.offer(first)
    world.offer(second, port + 1)
    with contextlib.ExitStack() as stack:
        client = stack.enter_context(Container(node)) if case == "container" else node
        node.run(f"sysctl -qw net.ipv4.ip_forward={int(case == 'container')}")
        world.start(masquerade="no" if case == "no NAT" else "auto")
        with inside(client.netns):
            pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("40000 41199")
        assert (world.shown(first)["collisions"] is None) == (case != "no NAT")
        source = node.address if case == "bound" else None
        pool = stack.enter_context(Pool(client, first, port, 200, source=source))
        assert pool.dead() == 0 and (case != "container" or pool.sources() == {BOX})
        lost = 0
        for _ in range(4):  # the kernel gives out neighbouring ports, so one round may miss the pool
            more = stack.enter_context(Pool(client, second, port + 1, 100, wait=False, source=source))
            time.sleep(3)
            lost += more.dead(3)
        dead = pool.dead()
        print(f"{case}: {dead} of 200 pooled connections are dead, and {lost} of 400 new ones")
        assert (dead + lost == 0) == (case != "no NAT")
