# SPDX-License-Identifier: GPL-2.0-or-later
"""The recipes of docs/sources/databases.md with the real Patroni and Sentinel, beside HAProxy, with MariaDB and
Galera, and PostgreSQL without a free slot. With -s they print the figures of docs/dev/benchmarks.md."""
import contextlib
import signal
import time

import pytest
from cluster import Cluster, wait_until
from databases import OWN_CHECKS, Galera, MariaDB, Postgres, Redis, Writer, from_page, full_slots
from failover import HAPROXY, PATIENCE, Members, Patroni, Replication, Sentinel
from programs import Unavailable

pytestmark = pytest.mark.long
# Seconds in which a check has failed three times, if it fails.
THREE_CHECKS = 6


@pytest.fixture
def own_cluster():
    """Three servers and a client. Not shared, because the databases leave folders."""
    with Cluster(nodes=4) as c:
        for n in c.every_node:
            n.run("ip route del default")
        c.vipd_options.update(key_file=c.new_key(), contacts=c.nodes[3].address, masters=None, ipv6="no", offers_dir="")
        yield c


def start_vipd(node):
    node.start_vipd(services_dir=node.dir)


def used(client, name):
    """The addresses to which the client's kernel sends new connections."""
    vips = [f"tcp {v['address']}:{v['port']}" for v in client.api("/v1/table") if v["vip"].startswith(f"{name}.")]
    return {b.split(":")[0] for vip in vips for b, weight in client.services().get(vip, {}).items() if weight}


def wait_used(client, name, *servers):
    def agrees():
        assert used(client, name) == {n.address for n in servers}
        return True
    wait_until(agrees, f"{name} leads to {[n.name for n in servers]}", PATIENCE, 0.2)


def assert_stays(client, name, *servers):
    end = time.monotonic() + THREE_CHECKS
    while time.monotonic() < end:
        assert used(client, name) == {n.address for n in servers}
        time.sleep(0.2)


@contextlib.contextmanager
def why_at_failure(cluster, name):
    """Prints what each vipd says about the name."""
    try:
        yield
    except AssertionError:
        for node in (n for n in cluster.nodes if n.vipd):
            done = node.vipctl("why", name, json=False, check=False)
            print(f"--- {node.name}: vipctl why {name}\n{done.stdout}{done.stderr}")
        raise


class Trial:
    """A client writes through vipd. The master's node has no vipd; there one writes through each HAProxy."""

    def __init__(self, cluster, group):
        self.cluster, self.group, self.client = cluster, group, cluster.nodes[3]
        self.write(group.file())
        for n in reversed(cluster.nodes):
            start_vipd(n)
        self.wait_well()
        proxies = {name: (f"127.0.0.1:{5000 + i}", text) for i, (name, text) in enumerate(group.haproxy().items())}
        config = cluster.dir / "haproxy.cfg"
        config.write_text(HAPROXY + "".join(f"listen {at}\n    bind {at}\n{text}" for at, text in proxies.values()))
        if proxies:
            haproxy = cluster.master.spawn("haproxy", ["haproxy", "-db", "-f", config])
            wait_until(lambda: haproxy.output().count("is DOWN") >= 2 * len(proxies), "HAProxy knows the replicas")
        self.writer = Writer(self.client, group)
        self.writers = {"vipd": self.writer} | {
            name: Writer(cluster.master, group, at) for name, (at, _) in proxies.items()}
        self.wait_writes()

    def write(self, text):
        self.has_reads = "-read" in text
        for n in self.group.servers:
            (n.dir / "new").write_text(text)
            (n.dir / "new").rename(n.dir / "db.conf")

    def wait_well(self):
        self.primary = self.group.primary()
        self.replicas = [n for n in self.group.servers if n is not self.primary]
        wait_used(self.client, self.group.name, self.primary)
        if self.has_reads:
            wait_used(self.client, f"{self.group.name}-read", *self.replicas)
        wait_until(lambda: {v["verdict"] for v in self.client.api("/v1/table")} == {"ok"}, "the names are ok")

    def wait_writes(self):
        since = time.monotonic()
        for writer in self.writers.values():
            writer.wait_written(self.primary, since)

    def wait_moved(self):
        since = time.monotonic()
        wait_until(lambda: [w for w in self.writer.writes(since)
                            if w.outcome == "written" and w.server != self.primary.address],
                   "writes reach another server", PATIENCE, 0.5)

    @contextlib.contextmanager
    def event(self, name, may_lose=0):
        """Afterwards all must become well. The writes that vipd's client loses must lie within `may_lose` seconds."""
        since = time.monotonic()
        yield since
        self.wait_well()
        self.wait_writes()
        until = time.monotonic()
        self.wait_writes()  # all before have their answer, or will not count
        acknowledged = {way: [w for w in writer.writes(since) if w.outcome == "written" and w.time < until]
                        for way, writer in self.writers.items()}
        stored = self.group.stored(self.primary)
        lost = {}
        for way, writes in acknowledged.items():
            lost[way] = [w.time for w in writes if self.writers[way].id_of(w) not in stored]
            times = sorted([since] + [w.time for w in writes])
            pause = max(b - a for a, b in zip(times, times[1:]))
            print(f"{name:38} {way:19} lost {len(lost[way]):3} of {len(writes):4}, {pause:4.1f} s without writes")
        assert not lost["vipd"] or max(lost["vipd"]) - min(lost["vipd"]) < may_lose

    def assert_undisturbed(self, since, kinds=("new", "open")):
        writes = [w for w in self.writer.writes(since) if w.kind in kinds]
        assert {w[2:] for w in writes} == {("written", self.primary.address)}

    def stop_each_vipd(self):
        with self.event("vipd stopped on each server") as since:
            for n in self.group.servers:
                n.stop_vipd()
                time.sleep(35 if n is self.primary else 11)  # longer than a pass is fresh, or a report valid
                start_vipd(n)
                self.wait_well()
        self.assert_undisturbed(since)

    def fill_slots(self):
        with self.event("full slots") as since:
            with full_slots(self.primary, self.group.port, self.group.FILL):
                assert_stays(self.client, self.group.name, self.primary)
                if self.has_reads:
                    assert_stays(self.client, f"{self.group.name}-read", *self.replicas)
        self.assert_undisturbed(since, ["open"])

    def switch_over(self, may_lose=0, name="switchover"):
        with self.event(name, may_lose):
            self.group.switch_over(self.primary)
            self.wait_moved()

    def lose_a_host(self, may_lose=0):
        with self.event("a dead host, and its return", may_lose):
            self.cluster.cut(self.primary)
            self.group.lose(self.primary)
            self.wait_moved()
            time.sleep(3)  # until the host's own vipd has noticed that it is alone
            self.cluster.mend(self.primary)
            self.group.regain(self.primary)

    def cut_off_the_primary(self):
        """A client on the primary's own host."""
        writer, old = Writer(self.primary, self.group), self.primary
        writer.wait_written(old, time.monotonic())
        with self.event("the primary's host is cut off", may_lose=5):
            self.cluster.cut(old)
            wait_used(old, self.group.name)
            self.wait_moved()
            since = time.monotonic()
            time.sleep(3)
            self.cluster.mend(old)
            writer.wait_written(self.group.primary(), since)
        assert not [w for w in writer.writes(since) if w.outcome == "written" and w.server == old.address]
        writer.process.kill()

    def use_own_checks(self, may_lose=0):
        """Three switchovers, so that the name also goes to a server that has had it."""
        with self.event("a change to own checks") as since:
            self.write(self.group.file_with_own_checks())
            assert_stays(self.client, self.group.name, self.primary)
        self.assert_undisturbed(since)
        for _ in range(3):
            self.switch_over(may_lose, "switchover with own checks")
            assert_stays(self.client, self.group.name, self.primary)

    def switch_over_without_vipd(self, may_lose=0, by_hand=False):
        """With a failover tool, the name moves without an operator."""
        old, name = self.primary, self.group.name
        with self.event("switchover, old one's vipd stopped", may_lose):
            old.stop_vipd()
            self.group.switch_over(old)
            wait_until(lambda: old.address not in used(self.client, name), "the old pass ends", PATIENCE, 0.2)
            if by_hand:
                assert not used(self.client, name)
                done = self.client.vipctl("primary", name, self.group.primary().address, json=False)
                assert done.returncode == 0, done
            self.wait_moved()
            start_vipd(old)
            self.cluster.wait_members(self.cluster.nodes)


def test_patroni(own_cluster):
    if not Postgres.installed:
        pytest.skip("tools/deps database installs the server")
    try:
        patroni = Patroni(own_cluster.nodes[:3], own_cluster.master)
    except Unavailable as e:
        pytest.skip(str(e))
    with why_at_failure(own_cluster, patroni.name):
        trial = Trial(own_cluster, patroni)
        trial.fill_slots()
        trial.switch_over()
        trial.lose_a_host()
        trial.stop_each_vipd()
        trial.switch_over_without_vipd()
        trial.use_own_checks()


@pytest.mark.skipif(not Redis.installed, reason="tools/deps database installs the server")
def test_sentinel_fails_over_while_the_client_is_behind_a_queue(own_cluster):
    """A client on the same host asks Sentinel before each connection."""
    sentinel, client = Sentinel(own_cluster.nodes[:3]), own_cluster.nodes[3]
    trial = Trial(own_cluster, sentinel)
    for writer in trial.writers.values():
        writer.process.kill()
    client.run("tc qdisc add dev eth0 root netem limit 100000 delay 900ms")
    trial.writer = Writer(client, sentinel, patience=9)
    trial.writers = {"vipd": trial.writer,
                     "asks Sentinel": Writer(client, sentinel, f"{trial.replicas[0].address}:26379", patience=9)}
    time.sleep(10)
    with trial.event("switchover behind a queue", may_lose=5) as since:
        sentinel.switch_over(trial.primary)
        trial.wait_moved()
    for way, writer in trial.writers.items():
        print(f"{way}: {sum(w.outcome != 'written' for w in writer.writes(since))} writes refused or cut")


def test_sentinel(own_cluster):
    sentinel = Sentinel(own_cluster.nodes[:3])
    trial = Trial(own_cluster, sentinel)
    trial.fill_slots()
    trial.switch_over(may_lose=5)

    # Now the old master acknowledges writes for ten seconds, and only the check keeps them away.
    for n in sentinel.servers:
        sentinel.cli(n, "config", "set", "min-replicas-to-write", "0")
    trial.switch_over(may_lose=5, name="the same without min-replicas-to-write")
    with trial.event("the same after a pause"):
        sentinel.pause(trial.primary)
        sentinel.switch_over(trial.primary)
        trial.wait_moved()
    for n in sentinel.servers:
        sentinel.cli(n, "config", "set", "min-replicas-to-write", "1")

    trial.lose_a_host(may_lose=1)
    trial.cut_off_the_primary()

    with trial.event("a replica restarts as empty master") as since:
        empty, other = trial.replicas
        sentinel.processes[empty].stop()
        sentinel.start(empty)
        wait_until(lambda: sentinel.role(empty) == "primary", "it says master")
        wait_used(trial.client, "redis-read", other)
    trial.assert_undisturbed(since)

    with trial.event("all Sentinels stopped") as since:
        for n in sentinel.servers:
            sentinel.sentinels[n].stop()
        assert_stays(trial.client, "redis", trial.primary)
        for n in sentinel.servers:
            sentinel.start_sentinel(n)
    trial.assert_undisturbed(since)

    for name, pauses in ("switchover, old one's Sentinel stopped", False), ("the same after a pause", True):
        old = trial.primary
        with trial.event(name, may_lose=0 if pauses else 5):
            sentinel.sentinels[old].stop()
            assert_stays(trial.client, "redis", old)
            if pauses:
                sentinel.pause(old)
            sentinel.switch_over(old)
            trial.wait_moved()
            sentinel.start_sentinel(old)

    trial.stop_each_vipd()
    trial.switch_over_without_vipd(may_lose=5)
    trial.use_own_checks(may_lose=5)


@pytest.mark.skipif(not MariaDB.installed, reason="tools/deps database installs the server")
def test_mariadb(own_cluster):
    mariadb = Replication(own_cluster.nodes[:3])
    trial = Trial(own_cluster, mariadb)
    trial.fill_slots()
    trial.switch_over()
    trial.lose_a_host()

    with trial.event("a replica restarts without read_only") as since:
        writable, other = trial.replicas
        mariadb.processes[writable].stop()
        mariadb.launch(writable)
        assert_stays(trial.client, "mariadb", trial.primary)
        mariadb.follow(writable, trial.primary)
    trial.assert_undisturbed(since)
    trial.switch_over_without_vipd(by_hand=True)


@pytest.mark.skipif(not Galera.installed, reason="tools/deps database installs the server")
def test_galera(own_cluster):
    *servers, client = own_cluster.nodes
    galera = Members(servers, lambda: next((n for n in servers if used(client, "galera") == {n.address}), None))
    trial = Trial(own_cluster, galera)
    trial.fill_slots()

    with trial.event("the member is desynced for a backup") as since:
        galera.sql(trial.primary, "set global wsrep_desync = on")
        assert_stays(client, "galera", trial.primary)
        galera.sql(trial.primary, "set global wsrep_desync = off")
    trial.assert_undisturbed(since)

    def assert_one_move(old, since):
        """Also for the open connection, and although the former member is back."""
        assert_stays(client, "galera", trial.primary)
        order = [w.server for w in sorted(trial.writer.writes(since)) if w.outcome == "written"]
        assert trial.primary is not old
        assert set(order[order.index(trial.primary.address):]) == {trial.primary.address}

    old = trial.primary
    with trial.event("the member is restarted") as since:
        galera.processes[old].stop()
        trial.wait_moved()
        galera.join(old, servers)
    assert_one_move(old, since)

    old, since = trial.primary, time.monotonic()
    with trial.event("a dead host, and its return"):
        own_cluster.cut(old)
        trial.wait_moved()
        wait_until(lambda: "not in the primary component" in old.vipd.output(), "its check has noticed", PATIENCE)
        own_cluster.mend(old)
    assert_one_move(old, since)

    # Its connections would go on working.
    old = trial.primary
    with trial.event("the member is drained") as since:
        assert client.vipctl("drain", f"{old.address}:3306", json=False).returncode == 0
        trial.wait_moved()
        assert client.vipctl("undrain", f"{old.address}:3306", json=False).returncode == 0
    assert_one_move(old, since)


class SmallPostgres(Postgres):
    """To fill 100 slots keeps a guest so busy that checks time out."""

    def launch(self, node):
        super().launch(node, "-N", "15")


@pytest.mark.skipif(not Postgres.installed, reason="tools/deps database installs the server")
@pytest.mark.parametrize("own_check", [False, True], ids=["built-in", "own"])
def test_postgres_without_a_free_slot(own_cluster, own_check):
    a, b, _, client = own_cluster.nodes
    pg = SmallPostgres()
    pg.start(a)
    pg.sql(a, "create role app login")
    pg.start(b, a)
    for n in a, b:
        (n.dir / "db.conf").write_text(
            (OWN_CHECKS / "postgres.conf").read_text() if own_check else from_page("[postgres]"))
    for n in client, a, b:
        start_vipd(n)
    wait_used(client, "postgres", a)
    wait_used(client, "postgres-read", b)

    # vipd's session keeps its slot until the next login, 30 s later. It could take that slot again, unless the reserved
    # ones are in use, too.
    with full_slots(a, pg.port, pg.FILL_RESERVED), full_slots(b, pg.port, pg.FILL_RESERVED):
        wait_until(lambda: "its check cannot tell" in a.vipd.output(), "the primary's check gets no slot", PATIENCE)
        a.restart_vipd(services_dir=a.dir)
        assert_stays(client, "postgres", a)
        assert used(client, "postgres-read") == {b.address}
        wait_until(lambda: [p["id"] for p in client.status()["problems"]["list"]] == ["primary-unclear"], "it warns")

    # It comes back as a standby, and is full again, before any check has seen that.
    a.stop_vipd()
    pg.processes[a].stop(signal.SIGINT)
    pg.start(a, b)
    with full_slots(a, pg.port, pg.FILL):
        start_vipd(a)
        wait_used(client, "postgres")
        pg.promote(b)
        wait_used(client, "postgres", b)
        # pg_isready needs no slot. The built-in check has not seen this server work since its restart.
        wait_used(client, "postgres-read", a if own_check else b)
    wait_used(client, "postgres-read", a)
