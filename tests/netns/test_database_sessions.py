# SPDX-License-Identifier: GPL-2.0-or-later
"""vipd keeps a session with each database server, and runs the check only when the session shows a change."""
import json
import pathlib
import signal
import socket
import sys
import time

import database_hosts
import pytest
from cluster import wait_until
from database_hosts import PASSWORD, Name, needs, program
from databases import Galera, MariaDB, MySQL, Postgres, Redis
from namespace import inside
from patroni_api import PATRONI

hosts = database_hosts.hosts


def watch(host, check, port):
    """Starts a vipd that has a name for writes and one for reads."""
    (host.dir / "db.conf").write_text(f"[write]\nvip = db:{port}\nprimary = yes\ncheck = {check}\n"
                                      f"[read]\nvip = db-read:{port}\nbackup = if primary\ncheck = {check}\n")
    host.start_vipd(masters=None, kernel="none", ipv6="no", services_dir=host.dir, offers_dir="")


def clients(host):
    return host.run(["pgrep", "-P", host.vipd.pid], check=False).stdout.split()


def wait_session(host, n_clients=1, timeout=120):
    """Waits until no check runs for two seconds. Each child that ends adds to a count of page faults."""
    def children():
        return clients(host), pathlib.Path(f"/proc/{host.vipd.pid}/stat").read_text().split()[10]

    def is_quiet():
        before = children()
        assert len(before[0]) == n_clients
        time.sleep(2)
        return children() == before
    wait_until(is_quiet, f"{host.name} has only its session", timeout, 0.3)


def wait_check(host, result, words="", timeout=30):
    def agrees():
        server = host.api("/v1/primaries")[0]["servers"][0]
        assert server["check"] == result and words in (server.get("output") or ""), server
        return True
    wait_until(agrees, f"the check on {host.name} says {result}", timeout, 0.2)


@pytest.mark.parametrize("kind", [pytest.param(Redis, marks=needs(Redis))] + [
    pytest.param(kind, marks=[needs(kind), pytest.mark.long]) for kind in (Postgres, MariaDB, MySQL)])
def test_two_names_share_a_session_that_shows_a_promotion(hosts, kind):
    a, b = hosts
    db = kind()
    if kind is MySQL:
        b.replace_client("mariadb", db.client, "mysql")
    db.start(a)
    db.start(b, a)
    watch(b, db.name, db.port)
    wait_check(b, "standby")
    wait_session(b)
    db.promote(b)
    wait_check(b, "passes")
    wait_session(b)


@pytest.mark.long
@pytest.mark.parametrize("kind, words", [pytest.param(kind, words, marks=needs(kind)) for kind, words in [
    (Redis, "link to the master is down"), (Postgres, "receives nothing"), (MariaDB, "cannot connect")]])
def test_a_session_shows_that_a_standby_has_lost_its_primary(hosts, kind, words):
    a, b = hosts
    db = kind()
    db.start(a)
    db.start(b, a)
    watch(b, db.name, db.port)
    wait_session(b)
    db.processes[a].kill()
    wait_check(b, "standby", words)


@needs(Redis)
@pytest.mark.parametrize("old_client", [False, pytest.param(True, marks=pytest.mark.long)], ids=["debian", "6.2"])
def test_a_session_follows_sentinel_and_the_checks_file(hosts, old_client):
    a, _ = hosts
    if old_client:
        a.replace_client("valkey-cli", program("redis6"), "redis-cli")
    Redis().start(a, more=["--requirepass", PASSWORD])
    (a.dir / "sentinel").write_text(f"dir {a.dir}\nport 26379\nsentinel monitor mymaster {a.address} 6379 2\n"
                                    f"sentinel monitor second {a.address} 6379 2\n")
    a.spawn("sentinel", ["redis-server", a.dir / "sentinel", "--sentinel"])
    login = f'password = "{PASSWORD}"\nsentinels = 127.0.0.1:1 127.0.0.1\n'
    a.configure("sentinel", login)
    watch(a, "sentinel", 6379)
    wait_session(a, 2)
    a.configure("sentinel", login + "master = second")
    time.sleep(1)
    wait_session(a, 2)
    a.run("redis-cli -p 26379", input=f"sentinel remove second\nsentinel monitor second {a.address} 6380 2\n")
    wait_check(a, "fails", "port 6380 is the master")


@pytest.mark.parametrize("separators", [
    pytest.param((", ", ": "), marks=pytest.mark.long), pytest.param((",", ":"), marks=pytest.mark.long),
    (" ,\r\n", "\t :\r\n  ")], ids=["usual", "compact", "wide"])
def test_the_check_of_patroni_starts_no_process_and_ignores_spacing(hosts, separators):
    a, _ = hosts
    state = a.dir / "state.json"

    def tell(status, role):
        (a.dir / "new").write_text(json.dumps([status, {"state": "running", "role": role}]))
        (a.dir / "new").rename(state)
    tell(503, "replica")
    moving = "import time\n" + PATRONI.replace(
        "dumps(body)", f"dumps(body | dict(xlog=dict(location=time.time_ns())), separators={separators})")
    a.spawn("patroni", [sys.executable, "-c", moving, state, a.address, 8008])
    a.listen(5432)
    watch(a, "patroni", 5432)
    wait_check(a, "standby")
    wait_session(a, 0)
    tell(200, "primary")
    wait_check(a, "passes")
    tell(200, "replica")  # only the JSON shows this change
    wait_check(a, "standby")
    tell(503, "primary")
    wait_check(a, "fails", "leader lock")


@pytest.mark.long
@needs(Galera)
def test_a_session_with_galera_logs_out_properly(hosts):
    a, _ = hosts
    db = Galera()
    db.socket = "/run/mysqld/mysqld.sock"
    db.install(a)
    db.join(a, [a], "--wsrep-new-cluster", "--wsrep-sst-method=rsync")
    watch(a, "galera", 3306)
    wait_session(a)
    db.sql(a, "set global wsrep_desync = on")
    wait_check(a, "fails", "desynced")
    assert db.sql(a, "show global status like 'Aborted_clients'").split()[1] == "0"


@pytest.mark.long
@needs(Postgres)
def test_a_session_logs_in_again_and_holds_up_no_shutdown(hosts):
    a, _ = hosts
    pg = Postgres()
    pg.start(a)
    watch(a, "postgres", 5432)
    wait_session(a)
    pg.sql(a, "alter role vipd nologin")
    wait_until(lambda: "check-login" in str(a.status()["problems"]), "the next login fails", 60, 0.5)
    pg.sql(a, "alter role vipd login")
    wait_session(a)
    a.vipd.send(signal.SIGSTOP)
    try:
        pg.run(a, "pg_ctl", "-D", pg.data(a), "--no-wait", "stop")
        wait_until(lambda: not pg.processes[a].running, "PostgreSQL has ended")
    finally:
        a.vipd.send(signal.SIGCONT)
    wait_check(a, "port closed")


@pytest.mark.long
@pytest.mark.parametrize("kind", [pytest.param(kind, marks=needs(kind)) for kind in (Redis, Postgres)])
def test_a_session_hides_no_hang(hosts, kind):
    """Of PostgreSQL only the process hangs that accepts connections, so the session still gets its replies."""
    a, _ = hosts
    db = kind()
    db.start(a)
    watch(a, db.name, db.port)
    wait_session(a)
    session, = clients(a)
    db.processes[a].send(signal.SIGSTOP)
    try:
        with inside(a.netns):
            socket.create_connection((a.address, db.port)).close()
        wait_until(lambda: session in (now := clients(a)) and len(now) > 1, "a check runs beside the session")
        wait_until(lambda: "service read: unhealthy: timed out" in a.vipd.output(), "the check fails")
    finally:
        db.processes[a].send(signal.SIGCONT)
    wait_session(a)


@pytest.mark.long
@needs(Redis)
def test_confirmations_count_as_one_attempt_a_second(hosts):
    """A server is barred after 60 passes beside the holder, although its session asks four times as often."""
    a, b = hosts
    name = Name(a, Redis())
    name.db.start(a)
    name.db.start(b, a)
    name.offer(a, b)
    name.start()
    name.wait(a)
    wait_session(a, 2)
    promoted = time.monotonic()
    name.db.promote(b)
    wait_until(lambda: a.api("/v1/primaries")[0]["servers"][1]["barred"], "the second master is barred", 120, 0.5)
    assert time.monotonic() - promoted > 55


@needs(Postgres)
@pytest.mark.parametrize("commands", [
    ["drop database postgres", "select pg_sleep(4)", "create database postgres"],
    pytest.param(["create database copy template postgres"], marks=pytest.mark.long),
    pytest.param(["alter database postgres rename to old", "create database postgres"], marks=pytest.mark.long)],
    ids=["drop", "copy", "rename"])
def test_a_session_makes_way_for_a_command_that_needs_its_database(hosts, commands):
    a, _ = hosts
    pg = Postgres()
    pg.start(a)
    watch(a, "postgres", 5432)
    wait_session(a)
    for command in commands:
        pg.run(a, "psql", "-h", "127.0.0.1", "-Xc", command, "template1")
    wait_session(a, timeout=20)
    assert "unhealthy" not in a.vipd.output()


@pytest.mark.long
@needs(Postgres)
@pytest.mark.parametrize("right, is_logged", [
    ("select on pg_locks", False), ("execute on function pg_lock_status", False),
    ("select on pg_stat_activity", False), ("execute on function pg_stat_get_activity", False),
    ("execute on function current_database", True)])
def test_a_session_stays_if_it_may_not_see_locks(hosts, right, is_logged):
    a, _ = hosts
    pg = Postgres()
    pg.start(a)
    pg.sql(a, f"revoke {right} from public")
    watch(a, "postgres", 5432)
    wait_session(a)
    session = clients(a)
    time.sleep(5)
    assert clients(a) == session and "unhealthy" not in a.vipd.output()
    assert ("permission denied" in pg.processes[a].output()) == is_logged


@needs(Redis)
def test_a_session_that_the_server_has_killed_starts_again(hosts):
    a, _ = hosts
    Redis().start(a)
    watch(a, "redis", 6379)
    wait_session(a)
    assert a.run("redis-cli client kill type normal").stdout.strip() == "1"
    wait_session(a, timeout=20)  # a stalled client reaches its time limit after 39 s


@needs(Redis)
def test_no_client_starts_while_the_port_is_closed(hosts):
    a, _ = hosts
    watch(a, "redis", 6379)
    wait_check(a, "port closed")
    wait_session(a, 0, timeout=20)
    Redis().start(a)
    wait_check(a, "passes")
