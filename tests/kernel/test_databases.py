# SPDX-License-Identifier: GPL-2.0-or-later
"""The recipes of docs/sources/databases.md with the real servers, each with a replica, and a client that keeps
writing."""
import time

import pytest
from cluster import wait_until
from databases import MariaDB, Postgres, Redis, Writer
from timing import in_time


class Pair:
    def __init__(self, cluster, database, own_check):
        self.cluster, self.db = cluster, database
        self.a, self.b, self.client = cluster.nodes
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=cluster.master.address, masters=None,
                                    ipv6="no")
        database.start(self.a)
        database.start(self.b, self.a)
        for n in (self.a, self.b):
            (n.dir / "db.conf").write_text(database.section(own_check))
        for n in cluster.every_node:
            self.start(n)
        self.wait_used(self.a)
        self.writer = Writer(self.client, database)
        self.writer.wait_written(self.a, 0)

    def start(self, node):
        node.start_vipd(services_dir=node.dir, offers_dir="")

    def wait_used(self, server, nodes=None):
        """Until no kernel has another destination. Without a primary the servers stay, with weight 0."""
        def agrees(node):
            [have] = node.services().values() or [None]
            assert have is not None
            return have == {f"{server.address}:{self.db.port}": 1} if server else not any(have.values())
        for n in nodes or self.cluster.every_node:
            wait_until(lambda n=n: agrees(n), f"{n.name} uses {server and server.name}")

    def wait_status(self, words):
        def says():
            assert words in self.client.status()["summary"] + "."
            return True
        wait_until(says, f"the status says {words}")

    def promote(self, node):
        self.db.promote(node)
        promoted = time.monotonic()
        first = self.writer.wait_written(node, promoted - 0.3)
        print(f"{self.db.name}: writes work {first - promoted:.2f} s after the promotion")
        in_time(first - promoted, 2, "writes work after a promotion")
        return first

    def assert_only(self, server, since):
        wait_until(lambda: len(self.writer.writes(since)) >= 40, "the client goes on")
        writes = self.writer.writes(since)
        print(f"{self.db.name}: {len(writes)} writes")
        assert {w[2:] for w in writes} == {("written", server.address)}


@pytest.mark.long
@pytest.mark.parametrize("kind, own_check", [(Redis, False), (Redis, True), (Postgres, False), (MariaDB, False)],
                         ids=["redis", "redis-own-check", "postgres", "mariadb"])
@pytest.mark.cluster(nodes=3)
def test_a_pair_through_all_its_troubles(cluster, kind, own_check, request):
    if not kind.installed:
        pytest.skip("tools/deps database installs the server")
    pair = Pair(cluster, kind(), own_check)
    a, b, client, writer = pair.a, pair.b, pair.client, pair.writer
    pair.wait_status("OK.")

    # Longer than a node's last report is valid.
    since = time.monotonic()
    for n in cluster.nodes:
        n.stop_vipd()
        time.sleep(11)
        pair.start(n)
        pair.wait_status("OK.")
    pair.assert_only(a, since)

    # A planned switch.
    pair.db.step_down(a, b)
    since = pair.promote(b)
    pair.db.follow(a, b)
    pair.wait_used(b)
    pair.wait_status("OK.")
    pair.assert_only(b, since + 0.5)
    assert not [w for w in writer.writes(since) if w.kind == "new" and w.server == a.address]

    # The primary's host dies: the replica gets nothing until it is promoted.
    cluster.cut(b)
    since = time.monotonic()
    request.addfinalizer(lambda: cluster.mend(b))
    pair.wait_status("PROBLEM: 1 of 1 VIP is down")
    time.sleep(3)
    assert not any(weight for backends in client.services().values() for backend, weight in backends.items()
                   if backend.startswith(f"{a.address}:"))
    assert {w.outcome for w in writer.writes(since + 0.3)} == {"failed"}
    pair.promote(a)

    # It returns, and is still a primary.
    time.sleep(3)
    since = time.monotonic()
    cluster.mend(b)
    pair.wait_status(f"has several primaries: {a.address}:{pair.db.port} keeps the name")
    pair.wait_status("That one has lost the name")
    assert client.status()["summary"].startswith("PROBLEM: ")
    pair.wait_used(a)
    pair.db.follow(b, a)
    pair.wait_status("OK.")
    pair.assert_only(a, since)
