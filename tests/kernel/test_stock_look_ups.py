# SPDX-License-Identifier: GPL-2.0-or-later
"""The kernel hands vipd the look-ups of its names, and leaves all others alone. tests/package/ has the restarts."""
import contextlib
import os
import signal
import socket
import string
import struct
import types

import pytest
from caught import (A, BRIDGE, FOREIGN, LINK_LOCAL, NAME, SERVER, SERVER6, SILENCE, Server, World, ask, client, query,
                    sees_both_kinds, who, wire)
from cluster import ip, wait_until
from firewalls import firewall
from look_ups import LookUps, look_up
from namespace import inside
from nat_paths import RULES
from paper import Backend, Paper
from programs import Docker, Nomad, Podman, job
from releases import LAST_VIPD
from stock import own_tables
from tagged import running

TASK_ZONES = [f"{a}.thisdcos.{b}" for a in ("l4lb", "dclb") for b in ("directory", "global")]
SRV, REFUSED, TRUNCATED = 33, 5, 2
KERNEL = [int(n) for n in os.uname().release.split(".")[:2]]
# The characters of the longest name that the rules can read.
LONGEST = 253 if KERNEL >= [5, 16] else 245


@pytest.fixture
def world(own_cluster):
    with World(own_cluster) as w:
        yield w


@pytest.mark.parametrize("ipv6", ["yes", "no"])
def test_the_host_finds_names_at_any_server(world, ipv6):
    node = world.node
    world.start(ipv6=ipv6)
    assert node.status()["dns"]["caught"]
    sees_both_kinds(node, SERVER, SERVER6, LINK_LOCAL)
    assert ask(node, "127.0.0.1", NAME) == "vipd", "where no server listens"
    assert not world.leaks()
    assert node.run("cat /proc/sys/net/netfilter/nf_conntrack_count", check=False).stdout in ("0\n", "")
    assert "disguise" not in node.run("nft list ruleset").stdout, "a host without a firewall does not pay for it"


@pytest.mark.skipif(KERNEL < [5, 12], reason="this kernel has no held tables")
@pytest.mark.parametrize("ipv6", ["yes", "no"])
def test_a_flush_of_the_firewall_leaks_nothing(world, ipv6):
    node, box = world.node, world.box()
    world.start(ipv6=ipv6)
    # vipd cannot repair anything meanwhile, so this is the moment after the flush.
    node.vipd.send(signal.SIGSTOP)
    os.waitpid(node.vipd.pid, os.WUNTRACED)
    node.run("nft flush ruleset")
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(client(place, server)) for place in (node, box) for server in (SERVER, SERVER6)]
        clients.append(stack.enter_context(client(node, "127.0.0.61")))
        for s in clients:
            s.send(query(NAME))
        assert ask(node, SERVER, FOREIGN) == ask(box, SERVER6, FOREIGN) == "provider"
        node.vipd.send(signal.SIGCONT)
        assert [who(s.recv(2000)) for s in clients] == ["vipd"] * 5
    wait_until(lambda: {"table ip vipd", "table ip6 vipd"} <= set(node.run("nft list tables").stdout.splitlines()),
               "the rules are repaired")
    node.kill_vipd()
    assert ask(node, SERVER, NAME, SILENCE) == ask(box, SERVER6, NAME, SILENCE) == "nobody"
    assert not world.leaks()


@pytest.mark.parametrize("has_containers", [False, True])
def test_a_ruleset_that_was_saved_beside_vipd_loads_again(world, has_containers):
    node = world.node
    places = [node, world.box(RULES)] if has_containers else [node]
    world.start()
    node.run("nft add table inet mine")
    saved = node.run("nft list ruleset").stdout
    tables = sorted(node.run("nft list tables").stdout.splitlines())
    assert ("masquerade" in own_tables(node)["ip vipd"]) == has_containers
    node.run("nft -f -", input="flush ruleset\n" + saved.replace("inet mine", "inet edited"))
    assert sorted(node.run("nft list tables").stdout.replace("inet edited", "inet mine").splitlines()) == tables
    assert "inet edited" in node.run("nft list tables").stdout
    for place in places:
        sees_both_kinds(place, SERVER, SERVER6)
    assert not world.leaks()
    assert has_containers or "type nat" not in node.run("nft list ruleset").stdout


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
@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
@pytest.mark.parametrize("ipv6", ["yes", "no"])
def test_each_release_takes_the_rules_of_the_other(world, ipv6):
    node = world.node
    world.start(ipv6=ipv6)
    node.stop_vipd()
    old = node.spawn("old", [LAST_VIPD, *node.vipd_command(**world.options, ipv6=ipv6)[1:]])
    wait_until(lambda: ask(node, SERVER, NAME) == ask(node, SERVER6, NAME) == "vipd" and default_address_answers(node),
               "the last release answers")
    old.send(signal.SIGTERM)
    wait_until(lambda: not old.running, "it has stopped")
    world.start(ipv6=ipv6)
    sees_both_kinds(node, SERVER, SERVER6)
    assert default_address_answers(node) and not world.leaks()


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


def default_address_answers(node):
    with inside(node.netns):
        return not any(look_up("127.0.0.61", kind, NAME) for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM))


@pytest.mark.parametrize("first", ["resolver", "vipd"])
def test_a_resolver_may_have_port_53_of_all_addresses(world, first):
    """The second starts while the first runs, as at a boot or when it is installed."""
    node = world.node
    node.run("nft -f -", input=RULES)
    if first == "vipd":
        world.start("127.0.0.1")
    with inside(node.netns):
        listener = socket.create_server(("", 53))
    with listener, Server(node, ["0.0.0.0"], forward=SERVER):
        if first == "resolver":
            world.start("127.0.0.1")
        sees_both_kinds(node, "127.0.0.1")
        assert default_address_answers(node)
        with client(node, "127.0.0.61") as s:
            s.send(query(FOREIGN))
            assert s.recv(2000)[3] & 15 == REFUSED
        assert "dns-port" not in str(node.status()["problems"])
        assert [(at["address"], at["port"]) for at in node.status()["dns"]["listen"]] == [("127.0.0.61", 53)]
    (node.stop_vipd if first == "vipd" else node.kill_vipd)()
    assert ask(node, "127.0.0.61", NAME) == ask(node, "127.0.0.61", FOREIGN) == "refused"
    with inside(node.netns):
        assert "Refused" in look_up("127.0.0.61", socket.SOCK_STREAM, NAME)
    assert not world.leaks()


def test_firewalls_and_nat_see_port_53_of_the_default_address(world):
    node, neighbour = world.node, world.neighbour
    node.run("sysctl -qw net.ipv4.conf.eth0.route_localnet=1 && ethtool -K eth0 tx off && nft -f -", input="""
        table ip mine {
            chain in {
                type filter hook input priority 0; policy drop
                ct state established accept
                meta l4proto { tcp, udp } th dport 53 ct state new accept
            }
            chain out {
                type filter hook output priority 0; policy drop
                ct state established accept
                meta l4proto { tcp, udp } th dport 53 accept
            }
            chain before {
                type nat hook prerouting priority -100
                meta l4proto { tcp, udp } th dport 53 dnat to 127.0.0.61
            }
        }""")
    world.start()
    assert default_address_answers(node)
    with inside(neighbour.netns):
        assert not any(look_up(node.address, kind, NAME) for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM))


@pytest.mark.long
def test_port_53_is_vipds_only_without_its_rules(world):
    node = world.node

    def has_port():
        return "127.0.0.61:53" in node.run("ss -lntu").stdout

    world.start()
    assert not has_port()
    node.vipctl("flush", "--yes", json=False)
    wait_until(lambda: has_port() and ask(node, "127.0.0.61", NAME) == "failure", "it tells clients to ask elsewhere")
    node.vipctl("resume", json=False)
    wait_until(lambda: default_address_answers(node), "it has its names again")
    with LookUps(node.netns, NAME) as look_ups:
        wait_until(lambda: not has_port(), "it has given the port back", interval=0.5)
    assert not look_ups.failures


@pytest.mark.long
@pytest.mark.parametrize("name", ["ufw", "firewalld"])
def test_a_firewall_needs_no_rule_for_them(world, name):
    box = world.box()
    with firewall(name, world.node):
        world.start()
        sees_both_kinds(world.node, SERVER, SERVER6, LINK_LOCAL)
        assert ask(box, SERVER, NAME) == ask(box, SERVER6, NAME) == ask(box, "172.18.0.1", NAME) == "vipd"
    assert not world.leaks()
