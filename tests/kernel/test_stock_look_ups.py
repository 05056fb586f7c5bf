# SPDX-License-Identifier: GPL-2.0-or-later
"""The kernel hands vipd the look-ups of its names, and leaves all others alone. tests/package/ has the restarts."""
import contextlib
import os
import select
import signal
import socket
import string
import struct
import threading
import types

import pytest
from cluster import HELLOWORLD, ip, wait_until
from firewalls import firewall
from namespace import inside
from nat_paths import RULES, box_on
from paper import Backend, Paper
from programs import Docker, Nomad, Podman, job
from releases import LAST_VIPD
from tagged import running

NAME, FOREIGN = "web.vip.internal", "debian.org"
SERVER, SERVER6, LINK_LOCAL = "10.0.0.254", "fd00:aa::254", "fe80::254%eth0"
BRIDGE = "br-0123456789ab"
TASK_ZONES = [f"{a}.thisdcos.{b}" for a in ("l4lb", "dclb") for b in ("directory", "global")]
A, SRV, SERVFAIL, REFUSED = 1, 33, 2, 5
AUTHORITATIVE, TRUNCATED = 4, 2
# How long a client waits for an answer that must not come, in seconds.
SILENCE = 1
# The characters of the longest name that the rules can read.
LONGEST = 253 if [int(n) for n in os.uname().release.split(".")[:2]] >= [5, 16] else 245


def wire(name):
    return b"".join(bytes([len(x)]) + x.encode() for x in name.split(".") if x) + b"\0"


def query(name, kind=A, number=1, additional=b""):
    head = struct.pack(">6H", number, 0x100, 1, 0, 0, bool(additional))
    return head + wire(name) + struct.pack(">HH", kind, 1) + additional


def client(place, server):
    with inside(place.netns):
        family, _, _, _, address = socket.getaddrinfo(server, 53, type=socket.SOCK_DGRAM)[0]
        s = socket.socket(family, socket.SOCK_DGRAM)
    s.settimeout(10)
    s.connect(address)
    return s


def who(answer):
    """The provider only returns the query as an answer."""
    return "failure" if answer[3] & 15 == SERVFAIL else "vipd" if answer[2] & AUTHORITATIVE else "provider"


def ask(place, server, name, patience=10):
    with client(place, server) as s:
        s.settimeout(patience)
        s.send(query(name))
        try:
            return who(s.recv(2000))
        except (ConnectionRefusedError, TimeoutError) as e:
            return "refused" if isinstance(e, ConnectionRefusedError) else "nobody"


class Server(contextlib.ExitStack):
    """A name server that notes each query. With `forward`, it passes them on to that server."""

    def __init__(self, place, addresses, forward=None):
        super().__init__()
        self.seen, self.sockets, self.stop = [], [], threading.Event()
        self.upstream = forward and self.enter_context(client(place, forward))
        with inside(place.netns):
            for address in addresses:
                family, _, _, _, at = socket.getaddrinfo(address, 53, type=socket.SOCK_DGRAM)[0]
                self.sockets.append(self.enter_context(socket.socket(family, socket.SOCK_DGRAM)))
                self.sockets[-1].bind(at)
        thread = threading.Thread(target=self.serve)
        thread.start()
        self.callback(thread.join)
        self.callback(self.stop.set)

    def serve(self):
        while not self.stop.is_set():
            for s in select.select(self.sockets, [], [], 0.1)[0]:
                message, peer = s.recvfrom(2000)
                self.seen.append(message)
                if self.upstream:
                    self.upstream.send(message)
                s.sendto(self.upstream.recv(2000) if self.upstream else message[:2] + b"\x81" + message[3:], peer)


class World(contextlib.ExitStack):
    """A node with a service, and the provider's name server at its gateway."""

    def __init__(self, cluster):
        super().__init__()
        self.node, self.neighbour = cluster.nodes
        gateway = cluster.master
        ip([f"addr add {SERVER}/24 dev eth0", f"addr add {SERVER6}/64 dev eth0 nodad",
            "addr add fe80::254/64 dev eth0 nodad", f"route add 172.18.0.0/24 via {self.node.address}",
            f"route add fd00:bb::/64 via {self.node.address6}"], gateway.netns)
        ip(["addr add fe80::11/64 dev eth0 nodad"], self.node.netns)
        self.provider = self.enter_context(Server(gateway, [SERVER, SERVER6, LINK_LOCAL]))
        self.services = self.node.dir / "services"
        self.services.mkdir()
        (self.services / "web.conf").write_text("[web]\nvip = web:8080\n")
        self.node.spawn("web", [HELLOWORLD, "-listen", ":8080"])
        self.options = {"masters": None, "services_dir": self.services}

    def start(self, server=SERVER, **more):
        conf = self.node.dir / "resolv.conf"
        conf.write_text(f"nameserver {server}\n")
        under = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"', conf]
        self.node.start_vipd(under=under, **self.options | more)
        wait_until(lambda: self.node.status()["dns"]["known"] and self.node.services(), "vipd has its names")

    def box(self, rules="", bridge=BRIDGE):
        return self.enter_context(box_on(self.node, rules.replace("br-box", bridge), bridge))

    def leaks(self):
        return [message for message in self.provider.seen if wire("vip.internal") in message.lower()]


@pytest.fixture
def world(own_cluster):
    with World(own_cluster) as w:
        yield w


def sees_both_kinds(place, *servers):
    for server in servers:
        assert (ask(place, server, NAME), ask(place, server, FOREIGN)) == ("vipd", "provider"), server


@pytest.mark.parametrize("ipv6", ["yes", "no"])
def test_the_host_finds_names_at_any_server(world, ipv6):
    node = world.node
    world.start(ipv6=ipv6)
    assert node.status()["dns"]["caught"]
    sees_both_kinds(node, SERVER, SERVER6, LINK_LOCAL)
    assert ask(node, "127.0.0.1", NAME) == "vipd", "where no server listens"
    assert not world.leaks()
    assert node.run("cat /proc/sys/net/netfilter/nf_conntrack_count", check=False).stdout in ("0\n", "")
    node.run("nft flush ruleset")
    wait_until(lambda: ask(node, SERVER, NAME) == ask(node, SERVER6, NAME) == "vipd", "the rules are repaired")


@pytest.mark.parametrize("rules", ["", RULES], ids=["routed", "masqueraded"])
def test_a_container_finds_them_too(world, rules):
    box = world.box(rules)
    ip(["addr add fe80::2/64 dev eth0 nodad"], box.netns)
    ip([f"addr add fe80::1/64 dev {BRIDGE} nodad"], world.node.netns)
    world.start()
    sees_both_kinds(box, SERVER, SERVER6)
    assert ask(box, "172.18.0.1", NAME) == ask(box, "fe80::1%eth0", NAME) == "vipd"
    if rules:  # The provider can then only answer what was masqueraded.
        ip(["route del 172.18.0.0/24"], world.node.cluster.master.netns)
    with client(box, SERVER) as s:
        for name in NAME, FOREIGN, NAME, FOREIGN:
            s.send(query(name))
            assert who(s.recv(2000)) == ("vipd" if name == NAME else "provider"), "one socket has both kinds"
    assert not world.leaks()


@pytest.mark.long
@pytest.mark.parametrize("runtime", [Docker, Podman])
def test_containers_that_ran_before_vipd(world, runtime):
    """On a network of Compose, a container asks Docker's own server, which passes the query on."""
    servers = {"bridge": SERVER, "shop": "127.0.0.11"} if runtime is Docker else {"podman": SERVER, "shop": SERVER}
    world.node.run("ip route del default")
    with running(runtime, world.node) as engine:
        engine.docker("network", "create", "shop")
        for network in servers:
            engine.serve(network, "--network", network, "--dns", SERVER)
        world.start()
        for network, server in servers.items():
            pid = engine.api(f"/containers/{network}/json")["State"]["Pid"]
            sees_both_kinds(types.SimpleNamespace(netns=f"/proc/{engine.holder.pid}/root/proc/{pid}/ns/net"), server)
    assert not world.leaks()


@pytest.mark.long
def test_a_task_of_nomad_in_bridge_mode(world):
    """A look-up to a loopback address never leaves the task's network, so the host cannot catch it."""
    world.node.run("ip route del default")
    with running(Nomad, world.node, bridge=True) as nomad:
        nomad.wait_clients(1)
        nomad.run_job(job("client", [], mode="bridge"))
        [allocation] = nomad.wait(lambda: nomad.allocations("client"), "the task runs")
        task = types.SimpleNamespace(netns=f"/proc/{nomad.holder.pid}/root/run/netns/{allocation['ID']}")
        world.start()
        sees_both_kinds(task, SERVER)
        assert ask(task, "127.0.0.53", NAME) == "refused"
    assert not world.leaks()


def test_neighbours_get_no_answer(world):
    node, neighbour = world.node, world.neighbour
    lookalike = world.box(bridge="br-office-vlan1")
    paper = Paper(node.dir / "tasks.json")
    paper.set_app("/dns", {"VIP_0": "1.2.3.4:53"}, [Backend(SERVER, 53)], "udp")
    paper.write()
    world.start(**paper.options, dns_listen="127.0.0.61, 10.0.0.111")
    wait_until(lambda: "1.2.3.4" in node.run("ip route show table local").stdout, "the name server has a VIP")
    ip(["addr add 10.0.0.111/24 dev eth0"], node.netns)
    ip([f"route add {to} via {node.address}" for to in ("1.2.3.4", SERVER)], neighbour.netns)
    assert ask(neighbour, node.address, NAME) == ask(neighbour, node.address6, NAME) == "refused"
    assert ask(lookalike, "172.18.0.1", NAME) == "refused"
    assert ask(neighbour, "1.2.3.4", NAME) == ask(neighbour, SERVER, NAME) == ask(lookalike, SERVER, NAME) == "provider"
    assert ask(neighbour, "10.0.0.111", NAME) == "vipd"


def test_an_internal_network_gets_no_answer(world):
    world.start(audit_interval="1h")
    box = world.box()
    wait_until(lambda: ask(box, "172.18.0.1", NAME) == "vipd", "the host's first bridge is covered")
    world.node.run(f"iptables -N DOCKER-INTERNAL && iptables -A DOCKER-INTERNAL -i {BRIDGE} -j DROP")
    wait_until(lambda: ask(box, "172.18.0.1", NAME) == "refused", "its queries pass")


def test_foreign_look_ups_never_depend_on_vipd(world):
    node, box = world.node, world.box(RULES)
    box.run("ethtool -K eth0 tx off")  # so that its checksums are checked

    def only_own_names_fail(how):
        for place, server in (node, SERVER), (node, SERVER6), (node, LINK_LOCAL), (box, SERVER), (box, SERVER6):
            assert all(ask(place, server, NAME, SILENCE) == how for _ in range(10 if how == "failure" else 1)), server
            with client(place, server) as s:
                s.send(query(NAME))
                s.send(query(FOREIGN))
                assert "provider" in (who(s.recv(2000)) for _ in range(2))

    node.run(node.vipd_command(**world.options) + ["--early"])
    only_own_names_fail("failure")
    world.start()
    sees_both_kinds(node, SERVER, SERVER6)

    node.vipd.send(signal.SIGSTOP)
    os.waitpid(node.vipd.pid, os.WUNTRACED)
    for place in node, box:
        with client(place, SERVER) as s:
            for _ in range(1000):  # more than its send buffer holds
                s.send(query(NAME))
            s.send(query(FOREIGN))
            assert who(s.recv(2000)) == "provider"
    node.vipd.send(signal.SIGCONT)

    node.kill_vipd()
    only_own_names_fail("nobody")
    world.start()
    node.stop_vipd()
    only_own_names_fail("failure")

    saved = node.run("nft list ruleset").stdout
    node.run("nft -f -", input="flush ruleset\n" + saved)
    assert node.run("nft list ruleset").stdout == saved
    only_own_names_fail("nobody")
    assert not world.leaks()
    node.run(node.vipd_command(**world.options) + ["--flush"])
    assert ask(node, SERVER, NAME) == ask(node, SERVER6, NAME) == ask(box, SERVER, NAME) == "provider"


@pytest.mark.parametrize("off, why", [({"dns_catch": "no"}, "dns_catch = no"), ({"rules": "no"}, "rules = no"),
                                      ({"dns_catch": "no", "ipv6": "no"}, "dns_catch = no"), ({}, "dcos-net"),
                                      ({"kernel": "none"}, "kernel = none")])
def test_where_they_are_off_no_rule_is_left(world, off, why):
    node = world.node
    world.start(ipv6=off.get("ipv6"))
    node.stop_vipd()
    if not off:
        node.run("ip link add spartan type dummy")
    world.start(**off)
    dns = node.status()["dns"]
    assert not dns["caught"] and why in dns["not_caught"]
    wait_until(lambda: ask(node, SERVER, NAME) == ask(node, SERVER6, NAME) == "provider", "look-ups pass")
    assert ask(node, "127.0.0.61", NAME) == "vipd"


@pytest.mark.long
def test_the_last_release_meets_no_rule_of_them(world):
    node = world.node
    world.start()
    node.stop_vipd()
    node.spawn("old", [LAST_VIPD, *node.vipd_command(**world.options)[1:]])
    wait_until(lambda: ask(node, SERVER, NAME) == ask(node, SERVER6, NAME) == "provider", "look-ups pass")
    node.run(node.vipd_command(**world.options) + ["--early"])  # as the package does before it restarts vipd
    assert ask(node, SERVER, NAME) == "provider"


def test_only_the_zones_in_use(world):
    world.start(services_zone="corp.example")
    got = [ask(world.node, SERVER, name) for name in ("web.corp.example", NAME, f"web.marathon.{TASK_ZONES[0]}")]
    assert got == ["vipd", "provider", "provider"]


def random_name(rng, zones):
    """A name in a zone, or one that only looks like it, of any length."""
    zone, letters = rng.choice(zones), string.ascii_lowercase + string.digits + "-_"
    at = rng.randrange(len(zone))
    end = rng.choice([zone] * 5 + [
        "x" + zone, zone + "x", zone + ".example", zone.partition(".")[2], zone.replace(".", "-", 1), "example.org",
        zone[:at] + rng.choice(letters) + zone[at + 1:], zone[:at] + chr(ord(zone[at]) ^ 0x40) + zone[at + 1:]])
    name, length = end.strip("."), rng.choice([0, 30, LONGEST, rng.randint(0, LONGEST), rng.randint(0, LONGEST)])
    while len(name) + 2 <= length:
        name = "".join(rng.choices(letters, k=min(rng.randint(1, 63), length - len(name) - 1))) + "." + name
    return "".join(c.upper() if rng.random() < 0.5 else c for c in name) if rng.random() < 0.5 else name


def random_additional(rng, zones):
    """Nothing, EDNS with a cookie, padding or a zone's name as an option, or a signature by a key in a zone."""
    zone = wire(rng.choice(zones))
    option = rng.choice([b"", rng.randbytes(8), bytes(rng.randrange(400)), zone])
    data = struct.pack(">HH", 65001, len(option)) + option if option else b""
    return rng.choice([b"", b"\0" + struct.pack(">HHIH", 41, 1232, 0, len(data)) + data,
                       zone + struct.pack(">HHIH", 250, 255, 0, 0)])


@pytest.mark.random
def test_the_rules_read_questions_as_vipd_does(world, rng):
    node, zones = world.node, ["vip.internal", *TASK_ZONES]
    paper = Paper(node.dir / "tasks.json")
    paper.write()
    world.start(**paper.options)
    wait_until(lambda: ask(node, SERVER, f"none.{TASK_ZONES[0]}") == "vipd", "vipd knows the tasks")
    counts = {"vipd": 0, "provider": 0}
    with client(node, "127.0.0.61") as direct, client(node, SERVER) as by4, client(node, SERVER6) as by6:
        for number in range(10_000):
            name, s = random_name(rng, zones), rng.choice([by4, by6])
            message = query(name, rng.choice([A, 28, SRV, 65]), number, random_additional(rng, zones))
            direct.send(message)
            wanted = "provider" if direct.recv(2000)[3] & 15 == REFUSED else "vipd"
            s.send(message)
            answer = s.recv(2000)
            assert answer[:2] == message[:2] and who(answer) == wanted, name
            assert wanted == "vipd" or world.provider.seen[-1] == message, name
            counts[wanted] += 1
    assert len(world.provider.seen) == counts["provider"] and min(counts.values()) > 3000


def test_srv_answers_are_truncated_only_for_a_forwarder(world):
    node, name = world.node, f"many.marathon.{TASK_ZONES[0]}"
    paper = Paper(node.dir / "tasks.json")
    paper.set_app("/many", {"VIP_0": "/many:80"}, [Backend(world.neighbour.address, 7000 + i) for i in range(50)])
    paper.write()

    def ask_srv(server):
        with client(node, server) as s:
            s.send(query(name, SRV))
            answer = s.recv(2000)
        return bool(answer[2] & TRUNCATED) if answer[7] else None

    with Server(node, ["127.0.0.1"], forward=SERVER) as resolver:
        world.start("127.0.0.1", **paper.options)
        wait_until(lambda: ask_srv("127.0.0.61"), "the backends do not fit")
        wait_until(lambda: resolver.seen, "vipd has tried the resolver")
        assert ask_srv(SERVER) is False and ask_srv("127.0.0.1") is False
        assert "only some of the backends" in node.vipctl("why", name, json=False).stdout
    with Server(node, ["127.0.0.1"], forward="127.0.0.61"):
        wait_until(lambda: ask_srv("127.0.0.1"), "the forwarder's clients are sent to TCP", interval=0.5)
        assert ask_srv(SERVER) is False
    assert not world.provider.seen


def test_a_resolver_may_have_port_53_of_all_addresses(world):
    node = world.node
    with Server(node, ["0.0.0.0"], forward=SERVER):
        world.start("127.0.0.1")
        sees_both_kinds(node, "127.0.0.1")
        assert ask(node, "127.0.0.61", NAME) == "vipd"
        assert "dns-port" not in str(node.status()["problems"])
    assert not world.leaks()


@pytest.mark.long
@pytest.mark.parametrize("name", ["ufw", "firewalld"])
def test_a_firewall_needs_no_rule_for_them(world, name):
    box = world.box()
    with firewall(name, world.node):
        world.start()
        sees_both_kinds(world.node, SERVER, SERVER6, LINK_LOCAL)
        assert ask(box, SERVER, NAME) == ask(box, SERVER6, NAME) == ask(box, "172.18.0.1", NAME) == "vipd"
    assert not world.leaks()
