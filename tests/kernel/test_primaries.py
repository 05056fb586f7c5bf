# SPDX-License-Identifier: GPL-2.0-or-later
"""What it takes to move a name with `primary`, and to end its connections. A check passes while its node has a file."""
import itertools
import os
import re
import threading
import time

import pytest
from cluster import wait_until
from provider import MINUTE, Provider
from releases import LAST_VIPD
from timing import in_time
from waiting import Sockets, is_reset, wait_reset

VIP, PORT = "1.2.3.1", 7000
NAME = f"{VIP}:80"


class Group:
    """The nodes `a` and `b` are servers, and `a` is the primary. All others are clients."""

    def __init__(self, cluster, sockets, old=(), primary="yes"):
        self.cluster, self.sockets, self.old = cluster, sockets, list(old)
        self.a, self.b, *others = cluster.nodes
        self.clients = [cluster.master, *others]
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=cluster.master.address, masters=None,
                                    ipv6="no", offers_dir="", check_listening="no")
        self.listeners = {n: sockets.listen(n, PORT) for n in (self.a, self.b)}
        for n in self.listeners:
            (n.dir / "db.conf").write_text(f"[db]\nvip = {VIP}:80\nport = {PORT}\nprimary = {primary}\n"
                                           f"check = /bin/cat {n.dir}/primary || exit $(cat {n.dir}/status)\n")
            (n.dir / "status").write_text("76")
        self.says(self.a, True)
        for n in cluster.every_node:
            self.start(n)
        cluster.wait_members()
        self.wait_used(self.a)

    def restart_server(self, node):
        self.listeners[node].close()
        self.listeners[node] = self.sockets.listen(node, PORT)

    def server(self, node):
        [name] = self.clients[0].api("/v1/primaries")
        return next(s for s in name["servers"] if s["address"] == node.address)

    def wait_standby(self, node):
        wait_until(lambda: self.server(node)["check"] == "standby" and not self.server(node)["barred"],
                   f"{node.name} is a standby")
        time.sleep(0.5)  # until its own node has noted that

    def start(self, node):
        if node in self.old:
            node.vipd = node.spawn("vipd-old", [LAST_VIPD] + node.vipd_command(services_dir=node.dir)[1:])
            wait_until(node.socket.exists, f"the old vipd of {node.name} has started")
        else:
            node.start_vipd(services_dir=node.dir)

    @staticmethod
    def says(node, primary):
        if primary:
            (node.dir / "primary").touch()
        else:
            (node.dir / "primary").unlink()

    @staticmethod
    def backend(node):
        return f"{node.address}:{PORT}"

    def used(self, node):
        return {b for b, weight in node.services().get(f"tcp {VIP}:80", {"missing": 1}).items() if weight}

    def wait_used(self, server, nodes=None):
        wanted = {self.backend(server)} if server else set()
        for n in nodes or [n for n in self.cluster.every_node if n.vipd]:
            wait_until(lambda n=n: self.used(n) == wanted, f"{n.name} uses {server and server.name}", 60)

    def connect(self, server):
        return [self.sockets.connect(n, VIP, 80, self.listeners[server]) for n in self.clients]

    def wait_why(self, words):
        def says():
            text = " ".join(self.clients[0].vipctl("why", "--all", f"{VIP}:80", json=False).stdout.split())
            assert words in text
            return text
        return wait_until(says, f"why says {words}")

    def stop(self, node):
        node.stop_vipd()

        def misses(client):
            return all(m["status"] != "up" for m in client.api("/v1/nodes") if m["address"] == node.address)
        for n in self.clients:
            wait_until(lambda n=n: misses(n), f"{n.name} misses the vipd of {node.name}")


@pytest.fixture
def sockets():
    with Sockets() as s:
        yield s


@pytest.mark.quick
def test_connections_end_only_for_a_successor_or_by_force(cluster, sockets):
    group = Group(cluster, sockets)
    a, b = group.a, group.b
    held = group.connect(a)
    (a.dir / "status").write_text("1")
    group.says(a, False)
    group.wait_used(None)
    assert cluster.master.connect_error(NAME) == "refused"
    advice = group.wait_why(f"{group.backend(a)} listens and has passed its check before, but fails it now: ")
    assert re.search("fails it now: (/bin/)?cat: ", advice)
    assert "promote" not in advice.lower()
    group.says(a, True)
    group.wait_used(a)
    for c in held:
        c.assert_works()

    group.says(a, False)
    group.says(b, True)
    wait_reset(held)
    group.wait_used(b)
    held = group.connect(b)
    cluster.master.vipctl("drain", group.backend(b), "--force")
    wait_reset(held)


@pytest.mark.long
def test_a_slow_primary_keeps_the_name_until_another_is_promoted(cluster, sockets):
    group = Group(cluster, sockets)
    a, b = group.a, group.b
    group.wait_standby(b)
    os.mkfifo(a.dir / "nobody-writes")
    (a.dir / "nobody-writes").rename(a.dir / "primary")
    group.wait_why(f"the check of {group.backend(a)} gives no answer within 2 s")
    time.sleep(3)  # its first attempt has run out of time by now
    assert "hangs, or whose host is overloaded" in cluster.master.status()["summary"]
    held = group.connect(a)
    group.says(b, True)
    wait_reset(held)
    group.wait_used(b)


@pytest.mark.long
def test_a_switchover_while_all_checks_are_late(cluster, sockets):
    group = Group(cluster, sockets)
    a, b = group.a, group.b
    group.wait_standby(b)

    def readers():
        return {x for x, weight in cluster.master.services().get(f"tcp {VIP}:81", {}).items() if weight}
    for n in a, b:
        (n.dir / "new").write_text((n.dir / "db.conf").read_text().replace("check = ", "check = /bin/sleep 3; ")
                                   + f"[read]\nvip = {VIP}:81\nport = {PORT}\nbackup = if primary\n")
        (n.dir / "new").rename(n.dir / "db.conf")
    group.wait_why(f"the check of {group.backend(a)} gives no answer within 2 s")
    assert group.server(b)["check"] == "standby" and readers() == {group.backend(b)}
    held = group.connect(a)
    group.says(b, True)
    group.wait_used(b)
    wait_reset(held)
    time.sleep(9)  # both pass late
    assert group.used(cluster.master) == {group.backend(b)} and group.server(a)["barred"]


def test_a_server_that_restarts_empty_is_barred(cluster, sockets):
    group = Group(cluster, sockets)
    a, b, [client] = group.a, group.b, group.clients
    held = group.connect(a)
    group.wait_standby(b)
    b.stop_vipd()
    group.restart_server(b)
    group.says(b, True)
    group.start(b)
    wait_until(lambda: "by a restart" in (group.server(b)["barred"] or ""), "it is barred")
    group.says(a, False)
    group.wait_why(f"vipctl primary {NAME} {b.address}")
    group.wait_used(None)
    group.says(a, True)
    group.wait_used(a)
    for c in held:
        c.assert_works()

    client.vipctl("primary", NAME, b.address, json=False)
    wait_reset(held)
    group.wait_used(b)


def test_the_primarys_vipd_is_away(cluster, sockets):
    """Nobody runs the check of the old primary."""
    group = Group(cluster, sockets)
    a, b, [client] = group.a, group.b, group.clients
    held = group.connect(a)
    group.wait_standby(b)
    group.stop(a)
    group.says(a, False)
    group.says(b, True)
    group.wait_why(f"Fix: start vipd on {a.address}")
    for c in held:
        c.assert_works()
    told = client.vipctl("drain", group.backend(a), json=False)
    assert told.returncode in (0, 1) and f"vipd on {a.address} does not answer" in told.stdout, told
    wait_reset(held)
    group.wait_used(b)
    held = group.connect(b)
    group.start(a)
    group.wait_used(b)
    wait_until(lambda: [d["drained"]["by_proxy"] for d in client.api("/v1/drains")] == [False], "it has the drain")
    cluster.wait_members()
    assert client.vipctl("undrain", group.backend(a), json=False).returncode == 0
    wait_until(lambda: client.status()["summary"] == "OK", "all is well")
    for c in held:
        c.assert_works()


def test_with_any_a_move_ends_the_connections_and_a_return_does_not(cluster, sockets):
    group = Group(cluster, sockets, primary="any")
    a, b = group.a, group.b
    held = group.connect(a)
    group.says(b, True)
    wait_until(lambda: group.server(b)["check"] == "passes", "both pass")
    for c in held:
        c.assert_works()
    group.says(a, False)
    wait_reset(held)
    group.wait_used(b)
    held = group.connect(b)
    group.says(a, True)
    wait_until(lambda: group.server(a)["check"] == "passes" and cluster.master.status()["summary"] == "OK", "it is OK")
    for c in held:
        c.assert_works()


class Sampler(threading.Thread):
    """Reads all kernels round and round. None may ever use two servers, and all use the same ones in the same order.
    They may differ only while the news of a move is on its way."""

    def __init__(self, group):
        super().__init__(daemon=True)
        self.group, self.rounds, self.times, self.ended = group, [], [], threading.Event()

    def sample(self):
        self.times.append(time.monotonic())
        self.rounds.append([self.group.used(n) for n in self.group.cluster.every_node])

    def run(self):
        while not self.ended.wait(0.01):
            self.sample()
        self.sample()  # the round before may have begun before the last move

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, failure, *more):
        self.ended.set()
        self.join()
        if not failure:
            self.assert_one_primary()

    def assert_one_primary(self):
        assert len(self.rounds) > 20 and all(len(used) <= 1 for kernels in self.rounds for used in kernels)
        orders = [[used for used, _ in itertools.groupby(filter(None, kernel))] for kernel in zip(*self.rounds)]
        assert all(order == orders[0] for order in orders), orders
        runs = itertools.groupby(zip(self.times, self.rounds), lambda r: len(set().union(*r[1])) > 1)
        moves = [list(run) for doubled, run in runs if doubled]
        assert len(moves) < len(orders[0]), moves
        for move in moves:
            took = move[-1][0] - move[0][0]
            in_time(took, 0.5, f"the kernels differed: {move[0][1]}")


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
@pytest.mark.parametrize("order", ["cab", "bac", "abc"])
@pytest.mark.cluster(nodes=3)
def test_an_upgrade_with_switchovers_in_the_middle(cluster, sockets, order):
    """After each node's upgrade the servers change roles. The master's node stays with the old release."""
    group = Group(cluster, sockets, old=cluster.every_node)
    primary, standby = group.a, group.b
    with Sampler(group):
        for node in (dict(zip("abc", cluster.nodes))[letter] for letter in order):
            held = group.connect(primary)
            wait_until(lambda: " bad" in (standby.dir / "own-services").read_text()
                       or " never" in (standby.dir / "own-services").read_text(), "the standby is known as one")
            node.stop_vipd()
            group.old.remove(node)
            group.start(node)
            wait_until(lambda: [name["served"] for name in node.api("/v1/primaries")] == [True], "it has the record")
            assert node.status()["kernel"]["steps"] == 0
            cluster.wait_members()
            for c in held:
                c.assert_works()
            group.says(primary, False)
            group.says(standby, True)
            primary, standby = standby, primary
            wait_reset(held)
            group.wait_used(primary)


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_a_switchover_while_vipd_is_stopped_leaves_no_primary_until_an_operator_chooses(cluster, sockets):
    newcomer = cluster.nodes[2]
    group = Group(cluster, sockets)
    a, b, client = group.a, group.b, cluster.master
    held = group.connect(a)
    group.wait_standby(b)
    stopped = time.monotonic()
    group.stop(a)
    group.says(a, False)
    group.says(b, True)
    group.wait_used(None, [client, b, newcomer])
    assert time.monotonic() - stopped > 29
    assert not any(is_reset(c.client) for c in held)
    advice = group.wait_why(f"nobody has checked {group.backend(a)} for more than 30 s")
    assert f"vipctl primary {NAME} {b.address}" in advice

    # Neither a restart nor an empty memory makes the pass young.
    client.restart_vipd(services_dir=client.dir)
    # Without the newcomer, the client would hear no majority, and add the other server with weight 0 meanwhile.
    wait_until(lambda: "several primaries" in client.status()["summary"], "the client has heard the others")
    newcomer.stop_vipd()
    (newcomer.dir / "known-services").unlink()
    group.start(newcomer)
    for n in client, newcomer:
        wait_until(lambda n=n: n.status()["kernel"]["in_sync"] and "several primaries" in n.status()["summary"],
                   f"{n.name} has the table")
    assert client.status()["kernel"]["steps"] == 0
    wait_until(lambda: not group.used(newcomer), "the others tell how long that vipd is away", 15)

    assert client.vipctl("primary", NAME, b.address, json=False).returncode == 0
    group.wait_used(b)
    wait_reset(held)
    held = group.connect(b)
    group.start(a)
    group.wait_used(b)
    wait_until(lambda: "PROBLEM" not in client.status()["summary"], "only one passes")
    for c in held:
        c.assert_works()


def test_a_holder_that_has_left_only_the_overlay_keeps_its_open_connections(sockets):
    def set_firewall(verb):
        for port in "sport", "dport":
            holder.run(f"ip rule {verb} {port} 61420 blackhole")

    with Provider(kernel=None, dead_confirm="4s") as provider:
        client, other, holder = (provider.add() for _ in range(3))
        listener = sockets.listen(holder, PORT)
        (holder.dir / "services/db.conf").write_text(
            f"[db]\nvip = {NAME}\nport = {PORT}\nprimary = yes\ncheck = /bin/true\n")

        def wait_weight(weight):
            wait_until(lambda: sum(client.services().get(f"tcp {NAME}", {}).values()) == weight,
                       f"the holder has weight {weight}", 90)
        wait_weight(1)
        held = sockets.connect(client, VIP, 80, listener)
        set_firewall("add")
        provider.wait_view(holder, "down", among=[client, other])
        time.sleep(5)
        sockets.connect(client, VIP, 80, listener).assert_works()

        provider.skip(10 * MINUTE)
        wait_weight(0)
        with pytest.raises(ConnectionRefusedError):
            sockets.connect(client, VIP, 80, listener)
        time.sleep(3)  # a reset would have come by now
        held.assert_works()

        set_firewall("del")
        wait_weight(1)
        held.assert_works()
