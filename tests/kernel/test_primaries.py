# SPDX-License-Identifier: GPL-2.0-or-later
"""What it takes to move a name with `primary`, and to end its connections. A check passes while its node has a file."""
import re
import signal
import time

import pytest
from cluster import wait_until
from releases import VIPD_0_2
from waiting import Sockets, is_reset, wait_reset

VIP, PORT = "1.2.3.1", 7000


class Group:
    """The nodes `a` and `b` are servers, and `a` is the primary. All others are clients."""

    def __init__(self, cluster, sockets, old=()):
        self.cluster, self.sockets, self.old = cluster, sockets, old
        self.a, self.b, *others = cluster.nodes
        self.clients = [cluster.master, *others]
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=cluster.master.address, masters=None,
                                    ipv6="no", offers_dir="", check_listening="no")
        self.listeners = {n: sockets.listen(n, PORT) for n in (self.a, self.b)}
        for n in self.listeners:
            (n.dir / "db.conf").write_text(f"[db]\nvip = {VIP}:80\nport = {PORT}\nprimary = yes\n"
                                           f"check = /bin/cat {n.dir}/primary && ! rm {n.dir}/hiccup 2>&-\n")
        self.says(self.a, True)
        for n in cluster.every_node:
            self.start(n)
        cluster.wait_members()
        self.wait_used(self.a)
        # With the next pass of another server, the reign decides.
        self.wait_reign("")

    def wait_reign(self, end, node=None):
        saved = (node or self.a).dir / "own-services"
        wait_until(lambda: saved.exists() and re.search(rf"reign=\d+,\d+,\d+{end}", saved.read_text()),
                   "the node has stored its reign")

    def start(self, node):
        if node in self.old:
            node.vipd = node.spawn("vipd-old", [VIPD_0_2] + node.vipd_command(services_dir=node.dir)[1:])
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
            text = " ".join(self.clients[0].vipctl("why", f"{VIP}:80", json=False).stdout.split())
            assert words in text
            return text
        return wait_until(says, f"why says {words}")

    def wait_contest(self):
        for n in self.cluster.every_node:
            wait_until(lambda n=n: "several primaries" in n.status()["summary"], f"{n.name} knows that two pass")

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


def test_connections_end_only_for_a_successor_or_by_force(cluster, sockets):
    group = Group(cluster, sockets)
    a, b = group.a, group.b
    held = group.connect(a)
    group.says(a, False)
    group.wait_used(None)
    assert cluster.master.connect_error(f"{VIP}:80") == "refused"
    advice = group.wait_why(f"{group.backend(a)} listens and has passed its check before, but fails it now: /bin/cat")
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


def test_the_primarys_vipd_is_away(cluster, sockets):
    group = Group(cluster, sockets)
    a, b, [client] = group.a, group.b, group.clients
    held = group.connect(a)
    # An empty server says that it is the primary.
    group.says(b, True)
    group.wait_contest()
    group.wait_reign(",1")
    for number in signal.SIGTERM, signal.SIGKILL:
        a.stop_vipd(number)
        (a.dir / "hiccup").touch()  # the check fails once
        group.start(a)
        wait_until(lambda: not (a.dir / "hiccup").exists(), "the check has run")
        time.sleep(1.5)  # and once more
        group.wait_contest()
    for c in held:
        c.assert_works()

    # Now it really is, and nobody runs the check of the old one.
    group.stop(a)
    group.says(a, False)
    group.wait_why(f"Fix: start vipd on {a.address}")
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


def test_a_drained_rival_does_not_stand_in(cluster, sockets):
    group = Group(cluster, sockets)
    a, b, [client] = group.a, group.b, group.clients
    held = group.connect(a)
    group.says(b, True)
    group.wait_reign(",1", b)
    client.vipctl("drain", group.backend(b))
    group.says(a, False)
    group.wait_why(f"{group.backend(b)} passes, but was drained")
    group.wait_used(None)
    group.says(a, True)
    group.wait_used(a)
    for c in held:
        c.assert_works()


def fail_over(group, meanwhile=lambda: None):
    """The host of `a` is unplugged, `b` is promoted, and `a` returns."""
    group.cluster.cut(group.a)
    try:
        for n in group.b, *group.clients:
            wait_until(lambda n=n: "is down" in n.status()["summary"], f"{n.name} misses it")
        group.says(group.b, True)
        group.wait_used(group.b, [group.b, *group.clients])
        group.wait_reign("", group.b)
        meanwhile()
    finally:
        group.cluster.mend(group.a)
    group.cluster.wait_members()
    group.wait_used(group.b)


def wait_stored(node, words):
    wait_until(lambda: words in (node.dir / "own-services").read_text(), f"{node.name} has stored {words}")


@pytest.mark.parametrize("beside_old", [False, pytest.param(True, marks=[
    pytest.mark.long, pytest.mark.skipif(not VIPD_0_2, reason="git does not have version 0.2.0")])])
@pytest.mark.cluster(nodes=3)
def test_a_replaced_primary_does_not_return(cluster, sockets, beside_old):
    group = Group(cluster, sockets, old=cluster.nodes[1:] if beside_old else ())
    a, b, client = group.a, group.b, cluster.master
    fail_over(group)
    wait_until(lambda: "several primaries" in client.status()["summary"], "it knows that two pass")
    wait_stored(a, "shaky=yes")
    group.says(b, False)
    group.wait_used(None)
    a.stop_vipd(signal.SIGKILL)
    group.start(a)
    for n in a, client:
        wait_until(lambda n=n: f"vipctl drain --force {group.backend(b)}"
                   in " ".join(n.vipctl("status", json=False).stdout.split()), f"{n.name} names the command")
    group.wait_used(None)
    group.says(b, True)
    group.wait_used(b)

    client.vipctl("drain", group.backend(b), "--force", json=False)
    group.wait_used(a)


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_an_old_primary_is_drained_while_it_is_unreachable(cluster, sockets):
    """It forgets that it was the primary, as in a reboot, so only the drain keeps it out."""
    group = Group(cluster, sockets)
    a, b, client = group.a, group.b, cluster.master

    def drain():
        client.vipctl("drain", group.backend(a), json=False)
        a.stop_vipd()
        (a.dir / "own-services").unlink()
        group.start(a)
        wait_until(lambda: (a.dir / "own-services").exists(), "its check has run")
    fail_over(group, drain)
    group.wait_reign(",1")
    group.says(b, False)
    group.wait_why("there is no primary")
    group.wait_used(None)
    group.says(b, True)
    group.wait_used(b)


@pytest.mark.long
@pytest.mark.skipif(not VIPD_0_2, reason="git does not have version 0.2.0")
@pytest.mark.cluster(nodes=4)
def test_a_switchover_while_vipd_is_stopped_beside_0_2(cluster, sockets):
    old, newcomer = cluster.nodes[2:]
    group = Group(cluster, sockets, old=[old])
    a, b, client = group.a, group.b, cluster.master
    held = group.connect(a)
    stopped = time.monotonic()
    group.stop(a)
    group.says(a, False)
    group.says(b, True)
    group.wait_used(None, [client, b, newcomer])
    assert time.monotonic() - stopped > 29
    wait_reset([held[0], held[2]])
    assert group.used(old) == {group.backend(a)} and not is_reset(held[1].client)
    advice = group.wait_why(f"the pass of {group.backend(a)} is old")
    assert "demote" not in advice and f"vipctl drain --force {group.backend(a)}" in advice

    # Neither a restart nor an empty memory makes the pass young.
    client.restart_vipd(services_dir=client.dir)
    newcomer.stop_vipd()
    (newcomer.dir / "known-services").unlink()
    group.start(newcomer)
    for n in client, newcomer:
        wait_until(lambda n=n: n.status()["kernel"]["in_sync"] and "several primaries" in n.status()["summary"],
                   f"{n.name} has the table")
    assert client.status()["kernel"]["steps"] == 0
    wait_until(lambda: not group.used(newcomer), "the others tell how long that vipd is away", 15)

    told = client.vipctl("drain", group.backend(a), "--force", json=False)
    assert told.returncode == 0 and f"1 node runs an older vipd: {old.address}" in told.stdout, told
    group.wait_used(b)
    held = group.connect(b)
    assert client.vipctl("undrain", group.backend(a), json=False).returncode == 0
    group.start(a)
    group.wait_used(b)
    wait_until(lambda: "PROBLEM" not in client.status()["summary"], "only one passes")
    for c in held:
        c.assert_works()
