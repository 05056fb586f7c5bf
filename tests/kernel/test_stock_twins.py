# SPDX-License-Identifier: GPL-2.0-or-later
"""Twins: two connections from one address and port, which end at one backend port. Linux makes them by chance; here
the clients choose their ports."""
import concurrent.futures
import itertools
import signal
import socket
import struct
import time

import pytest
from cluster import PATIENCE, endpoint, has_iptables, wait_until
from namespace import inside
from nat_paths import BOX, RULES, box_on
from paper import Backend, Paper
from stock import own_tables
from waiting import Sockets, wait_programmed, wait_reset

pytestmark = pytest.mark.skipif(not has_iptables(), reason="this kernel has no NAT")

BOX6 = "fd00:bb::2"
LONG = bytes(range(256)) * 400


class World:
    """A backend on another host, one on the client's host, and one in its container. Each has these VIPs."""

    def __init__(self, cluster, box, sockets):
        self.node, self.far = cluster.nodes
        self.box, self.sockets = box, sockets
        self.places = {"far": self.far, "node": self.node, "box": box}
        self.listeners = {place: sockets.listen(host, self.port(place)) for place, host in self.places.items()}
        self.paper = Paper(self.node.dir / "tasks.json")
        self.source_ports = itertools.count(20000)

    def port(self, place):
        return 7010 + list(self.places).index(place)

    def pairs(self, place):
        n = self.port(place) % 100
        return {"addresses": [(f"1.2.{n}.1", 80), (f"1.2.{n}.2", 80)],
                "ports": [(f"1.2.{n}.1", 80), (f"1.2.{n}.1", 81)],
                "six": [(f"fd01:d::{n}:1", 80), (f"fd01:d::{n}:2", 81)]}

    def offer(self, place, vips, protocol="tcp"):
        host, port = self.far if place == "far" else self.node, self.port(place)
        for vip in vips:
            six = (BOX6 if place == "box" else host.address6) if ":" in vip[0] else None
            mapped = (BOX, port) if place == "box" and not six else None
            backend = Backend(host.address, port, address6=six, container=mapped)
            self.paper.set_app(f"/app{len(self.paper.apps)}", {"VIP_0": endpoint(*vip)}, [backend], protocol)
        self.paper.write()

    def start(self, **options):
        self.node.start_vipd(**self.paper.options, **options)
        wait_until(lambda: len(self.node.services()) == len(self.paper.apps) and
                   self.node.status()["kernel"]["in_sync"], "the VIPs are there")
        wait_until(lambda: self.node.status()["firewall"]["ok"], "the rules are in place")

    def start_with_all(self, protocol="tcp", **options):
        """Returns each client with each backend and pair of VIPs."""
        for place in self.places:
            self.offer(place, sorted({vip for pair in self.pairs(place).values() for vip in pair}), protocol)
        # Tasks of paper map no ports of IPv6, but vipd keeps this chain if it finds it.
        self.node.run("nft add table ip6 vipd; nft add chain ip6 vipd answers")
        self.start(**options)
        assert all("dup to" in own_tables(self.node)[f"{family} vipd"] for family in ("ip", "ip6"))
        return [(client, place, pair) for client in (self.box, self.node) for place in self.places
                for pair in self.pairs(place).values()]

    def twins(self, client, place, pair):
        port = next(self.source_ports)
        return [self.sockets.connect(client, *vip, self.listeners[place], source_port=port) for vip in pair]

    def udp(self, host, address, port):
        with inside(host.netns):
            s = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
        s.settimeout(PATIENCE)
        s.bind((address, port))
        return s

    def wait_audits(self):
        audits = self.node.status()["kernel"]["audits"]
        wait_until(lambda: self.node.status()["kernel"]["audits"] >= audits + 3, "audits have seen the connections")

    def colliding(self):
        self.wait_audits()
        return [name for p in self.node.status()["problems"]["list"] if p["id"] == "vip-collides"
                for name in p["objects"]]


@pytest.fixture
def world(own_cluster):
    rules = RULES.replace("iif lo accept", "iif lo accept\nudp dport 80-81 accept").replace("{ 80,", "{ 80, 81,")
    with box_on(own_cluster.nodes[0], rules) as box, Sockets() as sockets:
        yield World(own_cluster, box, sockets)


def assert_a_last_answer_arrives(c):
    with concurrent.futures.ThreadPoolExecutor() as pool, c.client.makefile("rb") as stream:
        answer = pool.submit(stream.read)
        c.server.sendall(LONG)
        c.server.close()
        assert answer.result() == LONG, c.name
    c.client.close()


def check_sums_in_software(world):
    """Virtual links neither compute nor check them."""
    for host, link in (world.far, "eth0"), (world.node, "eth0"), (world.node, "box0"), (world.box, "eth0"):
        host.run(f"ethtool -K {link} rx off tx off")


@pytest.mark.parametrize("offload", [False, pytest.param(True, marks=pytest.mark.long)])
def test_twins_through_two_vips_both_work(world, offload):
    if not offload:
        check_sums_in_software(world)
    for case in world.start_with_all():
        older, newer = world.twins(*case)
        for c in older, newer:
            c.assert_works()
        assert_a_last_answer_arrives(newer)
        assert_a_last_answer_arrives(older)
    assert "ESTABLISHED" not in world.node.run("cat /proc/net/ip_vs_conn").stdout
    assert all(v["corrected_because"] and not v["collisions"] for v in world.node.api("/v1/table"))


@pytest.mark.long
def test_twins_through_two_sticky_vips_both_work(world):
    node, pair = world.node, world.pairs("far")["addresses"]
    services = node.dir / "services"
    services.mkdir()
    (services / "web.conf").write_text("".join(
        f"[web{i}]\nvip = {endpoint(*vip)}\naddress = {world.far.address}\nport = {world.port('far')}\n"
        "affinity = client\n" for i, vip in enumerate(pair)))
    node.start_vipd(masters=None, poll_interval=None, services_dir=services, offers_dir=node.dir / "offers")
    wait_until(lambda: [any(s.values()) for s in node.services().values()] == [True] * 2, "the VIPs are there")
    wait_until(lambda: node.status()["firewall"]["ok"], "the rules are in place")
    assert not any(v["protected"] for v in node.api("/v1/table"))
    for client in world.box, node:
        for c in world.twins(client, "far", pair):
            c.assert_works()


@pytest.mark.long
def test_an_idle_twin_outlives_the_older_one(world):
    cases = world.start_with_all(audit_interval="1s")
    world.node.run("ipvsadm --set 0 10 0")  # as short after a FIN as after a reset
    closed, reset = ([world.twins(*case) for case in cases] for _ in range(2))
    for older, _ in closed:
        assert_a_last_answer_arrives(older)
    for older, _ in reset:
        older.server.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        older.server.close()
    wait_reset([older for older, _ in reset], ["client"])
    time.sleep(15)
    for _, newer in closed + reset:
        newer.assert_works()


@pytest.mark.long
def test_one_udp_socket_gets_one_answer_from_each_vip(world):
    check_sums_in_software(world)
    for client, place, pair in world.start_with_all("udp"):
        six, host = ":" in pair[0][0], world.places[place]
        address = ((BOX, BOX6) if place == "box" else (host.address, host.address6))[six]
        with (world.udp(host, address, world.port(place)) as server,
              world.udp(client, "::" if six else "", next(world.source_ports)) as s):
            for size, vip in zip((1, 2, 3, 4, 3000, 3001), pair * 3):
                s.sendto(b"?", vip)
                while (request := server.recvfrom(1))[0] != b"?":
                    pass  # vipd's own probe
                server.sendto(LONG[:size], request[1])
                answer, source = s.recvfrom(9999)
                assert (answer, source[:2]) == (LONG[:size], vip), (client.name, place)


@pytest.mark.long
def test_twins_outlive_a_restart_and_saved_rules_and_can_be_cut(world):
    node = world.node
    check_sums_in_software(world)
    twins = [c for case in world.start_with_all() for c in world.twins(*case)]
    node.stop_vipd(signal.SIGKILL)
    node.run("nft -f -", input="flush ruleset\n" + node.run("nft list ruleset").stdout)
    for c in twins:
        c.assert_works()
    world.start(drain_timeout="1s")
    for c in twins:
        c.assert_works()
    node.vipctl("flush", "--yes", json=False)
    wait_reset(twins)


@pytest.mark.long
def test_the_correction_ends_after_the_last_twin(world):
    node, pair = world.node, world.pairs("far")["ports"]
    node.run("nft flush ruleset; sysctl -qw net.ipv4.ip_forward=0")
    world.offer("far", pair[:1])
    world.start(audit_interval="1s", drain_timeout="1s")
    before = [world.twins(node, "far", pair[:1])[0] for _ in range(2)]
    assert "type nat" not in own_tables(node)["ip vipd"]
    world.offer("far", pair[1:])
    wait_programmed(world.paper, node)
    before[0].server.sendall(b"!")  # tracking takes this one up from the other end
    assert before[0].client.recv(1) == b"!"
    older, newer = world.twins(node, "far", pair[::-1])
    for c in *before, older, newer:
        c.assert_works()
    world.paper.remove_app("/app1")
    world.paper.write()
    wait_reset([older], ["client"])
    node.stop_vipd()
    world.start(audit_interval="1s")
    world.wait_audits()
    assert_a_last_answer_arrives(newer)
    wait_until(lambda: "type nat" not in own_tables(node)["ip vipd"], "the NAT is gone")
    for c in before:
        c.assert_works()


def direct_twins(world, client, place, vip, direct):
    """In both orders. The end of the direct connection must not end the other's entry in IPVS."""
    for order in 1, -1:
        through_vip, beside = world.twins(client, place, [vip, direct][::order])[::order]
        for c in through_vip, beside:
            c.assert_works()
        assert_a_last_answer_arrives(beside)
        port = f" {through_vip.client.getsockname()[1]:04X} "
        [entry] = [line for line in world.node.run("cat /proc/net/ip_vs_conn").stdout.splitlines() if port in line]
        assert "ESTABLISHED" in entry, through_vip.name
        assert_a_last_answer_arrives(through_vip)


def offer_one_vip_each(world, protocol="tcp"):
    """Returns each backend's place with a VIP and its own address, in both families."""
    world.far.run(f"ip route replace {BOX6} via {world.node.address6}")  # only IPv4 is masqueraded
    cases = []
    for place, host in world.places.items():
        addresses = (BOX, BOX6) if place == "box" else (host.address, host.address6)
        for kind, address in zip(("addresses", "six"), addresses):
            cases.append((place, world.pairs(place)[kind][0], (address, world.port(place))))
            world.offer(place, [cases[-1][1]], protocol)
    return cases


def test_a_container_reaches_a_backend_directly_beside_a_vip(world):
    """The backend is on another host or on its own, or behind a DNAT rule."""
    node = world.node
    check_sums_in_software(world)
    cases = [case for case in offer_one_vip_each(world) if case[0] != "box"]
    world.start()
    published = node.address, 8080
    node.run(f"nft add rule inet strict published tcp dport 8080 dnat ip to {endpoint(*cases[0][2])}")
    for case in cases + [(*cases[0][:2], published)]:
        direct_twins(world, world.box, *case)
    assert not any(v["protected"] or v["corrected_because"] or v["collisions"] for v in node.api("/v1/table"))


@pytest.mark.long
def test_direct_twins_by_udp_after_saved_rules_and_with_new_backends(world):
    node = world.node
    check_sums_in_software(world)
    node.run(f"nft add rule inet strict input udp dport {world.port('node')} accept")
    world.paper.write()
    world.start(audit_interval="1s", drain_timeout="1s")
    cases = [case for case in offer_one_vip_each(world, "udp") if case[0] != "box"]
    wait_programmed(world.paper, node)
    node.stop_vipd(signal.SIGKILL)
    node.run("nft -f -", input="flush ruleset\n" + node.run("nft list ruleset").stdout)
    for restarted in False, True:
        for (place, vip, direct), order in itertools.product(cases, (1, -1)):
            with (world.udp(world.places[place], *direct) as server,
                  world.udp(world.box, "::" if ":" in vip[0] else "", next(world.source_ports)) as s):
                for size, to in zip((1, 2, 3, 4, 3000, 3001), [vip, direct][::order] * 3):
                    s.sendto(b"?", to)
                    while (request := server.recvfrom(1))[0] != b"?":
                        pass  # vipd's own probe
                    server.sendto(LONG[:size], request[1])
                    answer, source = s.recvfrom(9999)
                    assert (answer, source[:2]) == (LONG[:size], to), (place, restarted)
        if not restarted:
            world.start(audit_interval="1s", drain_timeout="1s")
    assert f"udp . {world.port('far')}" in own_tables(node)["ip vipd"]
    world.paper.remove_app("/app0")
    world.paper.write()
    wait_until(lambda: f"udp . {world.port('far')}" not in own_tables(node)["ip vipd"], "the former backend is gone")
    assert f"udp . {world.port('node')}" in own_tables(node)["ip vipd"]


@pytest.mark.long
@pytest.mark.parametrize("kind", ["ipv6", "sticky"])
def test_the_host_reaches_a_backend_directly_beside_a_vip_that_cannot_be_protected(world, kind):
    node, options = world.node, {"audit_interval": "1s"}
    check_sums_in_software(world)
    node.run("sysctl -qw net.ipv4.ip_forward=0 net.ipv6.conf.all.forwarding=0")
    cases = [case for case in offer_one_vip_each(world)
             if case[0] != "box" and (":" in case[1][0]) == (kind == "ipv6")]
    if kind == "sticky":
        (node.dir / "services").mkdir()
        (node.dir / "services" / "web.conf").write_text("".join(
            f"[{place}]\nvip = {endpoint(*vip)}\naddress = {address}\nport = {port}\naffinity = client\n"
            for place, vip, (address, port) in cases))
        options |= {"masters": None, "poll_interval": None, "services_dir": node.dir / "services",
                    "offers_dir": node.dir / "offers", "check_listening": "no"}
    else:
        options |= world.paper.options
    node.start_vipd(**options)

    def all_are(words):
        shown = {v["address"]: v for v in node.api("/v1/table")}
        return all(any(node.services().get(f"tcp {endpoint(*vip)}", {}).values()) and
                   words in (shown[vip[0]]["corrected_because"] or "") for _, vip, _ in cases)
    wait_until(lambda: all_are(""), "the VIPs are there")
    assert "hide" not in "".join(own_tables(node).values())
    for place, _, direct in cases:
        world.twins(node, place, [direct])
    wait_until(lambda: all_are("directly"), "vipd has seen the direct connections")
    for case in cases:
        direct_twins(world, node, *case)
    twins = [c for place, vip, direct in cases for c in world.twins(node, place, [direct, vip])]
    node.stop_vipd(signal.SIGKILL)
    node.start_vipd(**options)
    assert not world.colliding()
    for c in twins:
        c.assert_works()


@pytest.mark.long
def test_another_programs_service_keeps_its_answers(world):
    """One has a backend of vipd, and one is a backend of vipd."""
    node, real = world.node, endpoint(world.far.address, world.port("far"))
    for port in 8080, world.port("node"):
        node.run(f"set -e; ipvsadm -A -t {node.address}:{port}; ipvsadm -a -t {node.address}:{port} -r {real} -m")
    world.far.run(f"ip route add {BOX} via {node.address}")
    offer_one_vip_each(world)
    node.start_vipd(**world.paper.options)
    wait_until(lambda: node.status()["kernel"]["in_sync"] and len(node.services()) >= 6, "the VIPs are there")
    for port in 8080, world.port("node"):
        world.twins(world.box, "far", [(node.address, port)])[0].assert_works()
