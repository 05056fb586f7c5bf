# SPDX-License-Identifier: GPL-2.0-or-later
"""The more an action can destroy, the more evidence it needs. tests/unit/test_judge.c has the rules."""
import concurrent.futures
import contextlib
import itertools
import json
import signal
import socket
import struct
import threading
import time

import picky
import pytest
from cluster import listening_ports, wait_until
from namespace import inside
from port import get

ADDRESS = "1.2.5.1"
# The name of a VIP says which option it has. The servers of the last two have room for three waiting connections.
PORT = {name: 8080 + i for i, name in enumerate(
    ("backup", "affinity", "primary", "probed", "trial", "backup-full", "affinity-full"))}


def connect(node, name, server=None, timeout=20):
    """Through the VIP, or straight to a server. With timeout 0 it does not wait for the handshake."""
    with inside(node.netns):
        s = socket.socket()
    s.settimeout(timeout)
    s.connect_ex((server.address if server else ADDRESS, PORT[name]))
    return s


def say(s, line):
    """Who answers; "": nobody."""
    with contextlib.suppress(OSError):
        s.sendall(f"{line}\n".encode())
        return s.recv(99).decode()
    return ""


def ask(node, name, line="good", server=None, timeout=20):
    with connect(node, name, server, timeout) as s:
        return say(s, line)


class Hosts:
    """Two nodes offer all VIPs. The second has the backups and the standby. The master's node is the client."""

    def __init__(self, cluster, **options):
        self.cluster, self.client = cluster, cluster.master
        self.one, self.two = cluster.nodes[:2]
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=self.one.address, masters=None, ipv6="no",
                                    offers_dir="", **options)
        self.servers = {n: self.offer(n) for n in (self.one, self.two)}
        (self.one.dir / "primary").touch()
        for n in cluster.every_node:
            n.start_vipd(services_dir=n.dir)
        for n in cluster.every_node:
            for name in PORT:
                self.wait(name, [self.one] if name.startswith(("backup", "primary")) else [self.one, self.two], n)
            wait_until(lambda n=n: not n.unchecked() and n.status()["kernel"]["in_sync"], f"{n.name} has settled")
        self.begun = {n: self.events(n)[-1]["seq"] for n in cluster.every_node}
        for name in PORT:
            assert [ask(self.client, name, server=n) for n in self.servers] == [n.name for n in self.servers]

    def offer(self, n):
        lines = {"backup": f"backup = {n is self.two}", "affinity": "affinity = client",
                 "primary": f"primary = yes\ncheck = /usr/bin/test -e {n.dir}/primary"}
        (n.dir / "all.conf").write_text("".join(
            f"[{name}]\nvip = {ADDRESS}:{port}\n{lines.get(name.split('-')[0], '')}\n" for name, port in PORT.items()))
        ports = [str(port) for port in PORT.values()]
        servers = [n.spawn(f"picky-{n.name}-{backlog}", ["/usr/bin/python3", picky.__file__, n.name, backlog, *some])
                   for backlog, some in (("1024", ports[:-2]), ("2", ports[-2:]))]
        wait_until(lambda: set(PORT.values()) <= listening_ports(n.holder.pid), f"the servers of {n.name} listen")
        return servers

    def named(self, name):
        return next(n for n in self.servers if n.name == name)

    def used(self, name, node=None):
        weights = (node or self.client).services().get(f"tcp {ADDRESS}:{PORT[name]}", {})
        return [n for n in self.servers if weights.get(f"{n.address}:{PORT[name]}")]

    def wait(self, name, servers, node=None, timeout=30):
        wait_until(lambda: self.used(name, node) == servers, f"{name} uses {[n.name for n in servers]}", timeout)

    @staticmethod
    def events(node):
        return [e for e in map(json.loads, get(node.netns, "/v1/events?last=1000")[2].splitlines()) if "seq" in e]

    def taken_out(self, name, node=None):
        node = node or self.client
        return [e for e in self.events(node)
                if e["seq"] > self.begun[node] and e.get("weight") == 0 and e["vip"] == f"{ADDRESS}:{PORT[name]}"]

    def entry(self, name):
        return next(v for v in self.client.api("/v1/table") if v["port"] == PORT[name])

    def why(self, name, server=None):
        return json.dumps(self.client.api(f"/v1/why?q={server.address if server else ADDRESS}:{PORT[name]}"))

    @contextlib.contextmanager
    def stopped(self, node, names):
        """Its servers stand still, and the client goes on trying these VIPs."""
        def knock():
            while not done.wait(0.2):
                for name in names:
                    connect(self.client, name, timeout=0).close()
                    connect(self.client, name, node, timeout=0.01).close()
        done, knocker = threading.Event(), threading.Thread(target=knock)
        for server in self.servers[node]:
            server.send(signal.SIGSTOP)
        knocker.start()
        try:
            yield
        finally:
            done.set()
            knocker.join()
            for server in self.servers[node]:
                server.send(signal.SIGCONT)


def check_unanswered(hosts, name):
    client, home = hosts.client, hosts.named(ask(hosts.client, name))
    used = hosts.used(name)

    def is_reported():
        for _ in range(6):
            ask(client, name, "bad")
        entry, why = hosts.entry(name), hosts.why(name)
        assert entry["verdict"] == "degraded" and "answered none" in entry["reason"]
        assert entry["usable"] == sum(b["usable"] for b in entry["backends"]) == len(used)
        assert why.count("used all the same") == why.count(") is doubted") > 0
        assert f"the requests came from {client.address}" in why
        return True
    wait_until(is_reported, f"vipd reports what it saw of {name}", interval=0.2)
    assert ask(client, name) == home.name
    assert hosts.taken_out(name) == []


@pytest.mark.long
def test_a_hung_server_stays_out_over_a_restart_of_vipd(cluster):
    hosts, names = Hosts(cluster), ["backup", "affinity", "backup-full"]
    client, one, two = hosts.client, hosts.one, hosts.two
    with hosts.stopped(one, names):
        for name in names:
            hosts.wait(name, [two], timeout=60)
        time.sleep(1)  # for the disk
        for node, how in (one, signal.SIGKILL), (one, signal.SIGTERM), (client, signal.SIGTERM):
            node.stop_vipd(how)
            node.start_vipd(services_dir=node.dir)
            end = time.monotonic() + 6
            while time.monotonic() < end:
                for n, name in itertools.product((client, one), names):
                    assert hosts.used(name, n) == [two], f"{name} on {n.name}, after {how.name} on {node.name}"
                time.sleep(0.05)
        one.stop_vipd()
    one.start_vipd(services_dir=one.dir)
    hosts.wait("backup", [one])
    wait_until(lambda: one.address not in (one.dir / "queues").read_text(), "the file has no queue")
    one.restart_vipd(services_dir=one.dir)
    assert hosts.used("backup") == [one] and not list(one.dir.glob("queues.damaged*"))


@pytest.mark.quick
def test_weak_evidence_moves_nobody(cluster):
    hosts = Hosts(cluster)
    client, one, two = hosts.client, hosts.one, hosts.two
    check_unanswered(hosts, "backup")
    check_unanswered(hosts, "affinity")

    def is_excused():
        assert ask(client, "probed", server=one) == one.name
        assert [ask(two, "probed", "bad", one) for _ in range(6)] == [""] * 6
        return all(f"leaves requests from {two.address} unanswered" in hosts.why("probed", n) for n in (one, None))
    wait_until(is_excused, "why names the probe", interval=0.2)

    with hosts.stopped(one, ["backup", "backup-full"]):
        wait_until(lambda: "has not moved" in (hosts.entry("backup")["reason"] or ""), "vipd reports the queue")
        wait_until(lambda: "is full" in (hosts.entry("backup-full")["reason"] or ""), "vipd reports the full queue")
        assert hosts.entry("backup")["verdict"] == "degraded"
        assert "not accept them" in hosts.client.status()["summary"]
    assert [hosts.taken_out(name) for name in ("backup", "backup-full", "probed")] == [[]] * 3


@pytest.mark.long
def test_a_queue_that_stands_still_for_30_s(cluster):
    hosts = Hosts(cluster)
    client, one, two = hosts.client, hosts.one, hosts.two
    names, moved = ["backup", "backup-full", "affinity", "affinity-full"], {}

    def all_have_moved():
        for name in names:
            if hosts.used(name) == [two]:
                moved.setdefault(name, time.monotonic() - begun)
        return len(moved) == len(names)
    begun = time.monotonic()
    with hosts.stopped(one, names):
        wait_until(all_have_moved, "the stopped servers get no connections", 100)
        assert [ask(client, name) for name in names] == [two.name] * 4
        assert "has not moved for 30 s" in hosts.why("backup", one)
    print(f"seconds until the clients moved: {moved}")
    assert min(moved.values()) >= 30
    assert max(moved.values()) < 45
    wait_until(lambda: ask(client, "backup", server=one) and hosts.used("backup") == [one], "the backup rests again")


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_a_client_that_is_cut_off_keeps_its_backends(cluster):
    hosts = Hosts(cluster)
    client, home = hosts.client, ask(hosts.client, "affinity")
    cluster.part([client])
    end = time.monotonic() + 12
    while time.monotonic() < end:
        for name in "affinity", "backup":
            assert not ask(client, name, timeout=0.2)
    cluster.merge()
    assert wait_until(lambda: ask(client, "affinity", timeout=1), "the network is back") == home
    time.sleep(5)
    assert not hosts.taken_out("affinity") and not hosts.taken_out("backup")


@pytest.mark.long
def test_a_probe_on_the_host_of_the_clients_causes_one_pause(cluster):
    hosts = Hosts(cluster)
    for second in range(45):
        assert second % 8 or ask(hosts.client, "probed", server=hosts.one)
        assert not ask(hosts.client, "probed", "bad", hosts.one)
        time.sleep(1)
    assert len(hosts.taken_out("probed")) == 1
    assert f"leaves requests from {hosts.client.address} unanswered" in hosts.why("probed", hosts.one)


@pytest.mark.long
def test_an_answer_on_an_open_connection_ends_a_trial(cluster):
    hosts = Hosts(cluster)
    client, one = hosts.client, hosts.one
    with connect(client, "trial", one) as kept:
        for _ in range(5):
            ask(client, "trial", "bad", one)
        wait_until(lambda: hosts.taken_out("trial"), "the backend leaves")
        hosts.wait("trial", [one, hosts.two])
        assert say(kept, "good") == one.name
        time.sleep(1)
        ask(client, "trial", "bad", one)
        time.sleep(2)
    assert len(hosts.taken_out("trial")) == 1


# Ordinary noise. Each kind gets the node that makes it, a VIP's name, one of its servers, and a number from 0 to 1.

def slow_request(node, name, server, size):
    ask(node, name, f"slow {1 + 3 * size}")


def port_scan(node, name, server, size):
    for each in PORT:
        with connect(node, each, server, 1) as s, contextlib.suppress(OSError):
            s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", size < 0.5, 0))
            s.send(b"\x16\x03\x01" if size > 0.3 else b"")


def probe(node, name, server, size):
    for _ in range(12):
        ask(node, name, "bad", server, 2)
        time.sleep(size)


def garbage(node, name, server, size):
    for _ in range(6 + int(20 * size)):
        ask(node, name, "bad", timeout=2)


def clients_give_up(node, name, server, size):
    ask(node, name, f"slow {1 + size}", timeout=0.1)
    for _ in range(8):
        ask(node, name, timeout=0.1)


def use(node, name, home, until):
    """A client with one connection that it keeps, and a new one every second. Returns the number of its requests."""
    n = 0
    with connect(node, name, timeout=60) as kept:
        while not until.wait(1):
            assert say(kept, "good") == home, f"{node.name} has lost its connection to {name}"
            assert ask(node, name, timeout=60) == home, f"{node.name} has moved away from {home} at {name}"
            n += 2
    return n


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_five_minutes_of_noise_do_no_harm(cluster, rng):
    hosts = Hosts(cluster, slow_start=None)
    names, nodes = ["backup", "backup-full", "affinity", "primary"], [hosts.client, cluster.nodes[2]]
    noise, reports, until = [], set(), threading.Event()
    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        clients = [pool.submit(use, n, name, ask(n, name), until) for n in nodes for name in names]
        try:
            for pause in [rng.uniform(0.5, 2.5) for _ in range(205)]:
                kind = rng.choice([slow_request, port_scan, probe, garbage, clients_give_up])
                noise.append(pool.submit(kind, rng.choice(cluster.every_node), rng.choice(names),
                                         rng.choice([hosts.one, hosts.two]), rng.random()))
                time.sleep(pause)
                reports |= {v["reason"].split(" (")[0] for v in hosts.client.api("/v1/table") if v["reason"]}
                assert not any(c.done() and c.result() is not None for c in clients)
        finally:
            until.set()
    print(f"{sum(c.result() for c in clients)} good requests, {len([n.result() for n in noise])} noises: {reports}")
    assert len(reports) >= 2, "vipd has seen the noise"
    assert [e for n in cluster.every_node for name in names for e in hosts.taken_out(name, n)] == []
