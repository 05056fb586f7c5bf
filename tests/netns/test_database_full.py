# SPDX-License-Identifier: GPL-2.0-or-later
"""What the nodes say about a primary without a free connection slot."""
import signal
import time

import database_hosts
import pytest
from cluster import wait_until
from database_hosts import needs
from databases import MariaDB, MySQL, Postgres, Redis, full_slots
from port import PORT

hosts = database_hosts.hosts

REASON = "remaining connection slots are reserved"
SECTION = "[{0}]\nvip = {0}:{1}\nprimary = yes\ncheck = {2}\n"
# This redis-cli keeps no session, and is refused once for each time that the file "refuse" appears.
CLIENT = """#!/bin/sh
case $* in *info) ;; *) exit 1 ;; esac
echo >>{0}/logins
if rm {0}/refuse 2>/dev/null; then echo 'ERR max number of clients reached'; else echo role:master; fi
"""


def problems(host):
    return {p["object"].split(".")[0]: p["id"] for p in host.status()["problems"]["list"]
            if p["id"].startswith("primary-")}


def says(host, *command):
    done = host.vipctl(*command, json=False)
    return done.returncode, " ".join(done.stdout.split())


def refuse_one_login(host):
    def stays_silent():
        seen.update(problems(host))
        return logins.stat().st_size >= before + 4
    logins, seen = host.dir / "logins", {}
    (host.dir / "refuse").touch()
    before = logins.stat().st_size
    wait_until(stays_silent, "the check has run four more times", interval=0.1)
    assert not (host.dir / "refuse").exists() and "cache" not in seen


@needs(Postgres)
def test_a_full_primary_is_a_problem(hosts):
    """A pooler in front of it, the limit of one role, and single refusals are none."""
    def start(host):
        host.start_vipd(masters=None, kernel="none", ipv6="no", services_dir=host.dir, contacts=a.address,
                        key_file=key)

    def wait_problems(wanted):
        def agrees():
            assert problems(a) == problems(b) == wanted
            return all(n["holder"] for n in b.api("/v1/primaries")) and len(b.api("/v1/primaries")) == 4
        wait_until(agrees, f"both nodes have {wanted}", 90)
    a, b = hosts
    pg, key = Postgres(), a.cluster.new_key()
    for host in hosts:
        pg.start(host)
    pg.sql(a, "create role app login")
    (a.dir / "client").write_text(CLIENT.format(a.dir))
    (a.dir / "client").chmod(0o755)
    a.replace_client("valkey-cli", a.dir / "client", "redis-cli")
    a.listen(6379)
    a.listen(6432)
    a.configure("pooled", "port = 5432")
    (a.dir / "db.conf").write_text(SECTION.format("db", 5432, "postgres") + SECTION.format("cache", 6379, "redis")
                                   + SECTION.format("pooled", 6432, "postgres /etc/vipd/pooled.conf"))
    (b.dir / "db.conf").write_text(SECTION.format("limited", 5432, "postgres"))
    start(a)
    start(b)
    wait_problems({})

    pg.sql(b, "alter role vipd connection limit 0")
    pg.sql(b, "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'vipd'")
    a.stop_vipd()  # Without their sessions, the checks are refused, and hear the reason.
    with full_slots(a, pg.port, pg.FILL):
        start(a)
        unclear = dict.fromkeys(["db", "pooled", "limited"], "primary-unclear")
        refuse_one_login(a)
        wait_problems(unclear)
        assert REASON in says(b, "status")[1] and "too many connections for role" in says(a, "why", "limited")[1]
        wait_problems(unclear | {"db": "primary-full"})
        for command in ["status"], ["why", "db"]:
            status, text = says(b, *command)
            assert status == 1 and REASON in text and "no free connection slot" in text
        paths = "v1/status", "v1/table", "v1/events", "v1/primaries", "metrics"
        public = b.run(["curl", "-s", *(f"127.0.0.1:{PORT}/{path}" for path in paths)]).stdout
        assert "primary-full" in public and REASON not in public and "for role" not in public
        refuse_one_login(a)
        assert problems(b) == unclear | {"db": "primary-full"}
    wait_problems({"limited": "primary-unclear"})


def start_small(host, kind):
    """Starts a server, and returns it with a function that tells whether a new client gets in."""
    db = kind()
    if kind is Redis:
        db.start(host, more=["--maxclients", "20"])
        client = ["redis-cli", "echo", "1"]
    elif kind is Postgres:
        db.start(host)
        db.sql(host, "create role app login")
        client = ["psql", "-h", host.address, "-XAtc", "select 1", "postgres", "app"]
    else:
        if kind is MySQL:
            host.replace_client("mariadb", db.client, "mysql")
        db.socket = "/run/mysqld/mysqld.sock"
        db.start(host, more=["--max-connections=20"])
        client = [db.client, "--no-defaults", "-h", host.address, "-uapp", "-NBe", "select 1"]
    return db, lambda: host.run(client, check=False).stdout.strip() == "1"


def watch_primary(host, db, **options):
    (host.dir / "db.conf").write_text(SECTION.format("db", db.port, db.name))
    host.start_vipd(masters=None, kernel="none", ipv6="no", services_dir=host.dir, log_level="debug", **options)


def wait_session(host):
    wait_until(lambda: "by its session" in host.vipd.output() and not problems(host), "vipd has a session", 90)


def stop_when_full(filler, gets_in):
    """A check that runs beside vipd's session has a slot for a moment. If the filler stopped then, that slot would stay
    free."""
    def stays_full():
        refusals = filler.output().count("full")
        filler.send(signal.SIGCONT)
        wait_until(lambda: filler.output().count("full") >= refusals + 3, "the filler is refused again", 60)
        filler.send(signal.SIGSTOP)
        time.sleep(1)
        return not gets_in()
    wait_until(stays_full, "no client gets in", 60)


@pytest.mark.parametrize("kind", [pytest.param(Postgres, marks=needs(Postgres))] + [
    pytest.param(kind, marks=[needs(kind), pytest.mark.long]) for kind in (Redis, MariaDB, MySQL)])
def test_a_primary_fills_up_while_vipd_has_a_slot(hosts, kind):
    """The clients stop trying, so that vipd gets its slot back at each login."""
    a, b = hosts
    db, gets_in = start_small(a, kind)
    db.start(b, a)  # A replica takes a slot, except in PostgreSQL.
    watch_primary(a, db)
    wait_session(a)
    began = time.monotonic()
    with full_slots(a, db.port, db.FILL) as filler:
        stop_when_full(filler, gets_in)
        wait_until(lambda: problems(a) == {"db": "primary-full"}, "status has the problem", 100, 1)
        assert time.monotonic() - began > 30 and a.api("/v1/primaries")[0]["holder"]
        status, text = says(a, "why", "db")
        assert status == 1 and "no free connection slot" in text
        filler.kill()
    wait_until(lambda: gets_in() and not problems(a), "the problem has ended")


@pytest.mark.long
@needs(MariaDB)
def test_the_slot_for_root_stays_free(hosts):
    a, _ = hosts
    db, _ = start_small(a, MariaDB)
    with full_slots(a, db.port, db.FILL):
        (a.dir / "reads.conf").write_text("[reads]\nvip = reads:3306\ncheck = mariadb\n")
        watch_primary(a, db)
        wait_until(lambda: problems(a) == {"db": "primary-full"}, "status has the problem", 100, 1)
        wait_until(lambda: db.sql(a, "select 1", check=False) == "1", "an administrator gets in", 5, 0.3)
        wait_until(lambda: db.sql(a, "select sleep(15)", check=False) == "0", "the administrator has stayed a while")
        for _ in range(40):
            time.sleep(0.5)
            assert problems(a) == {"db": "primary-full"}


@pytest.mark.long
@needs(Redis)
def test_a_full_standby_is_a_warning(hosts):
    a, b = hosts
    db, gets_in = start_small(b, Redis)
    db.start(a)
    db.follow(b, a)
    key = a.cluster.new_key()
    for host in hosts:
        watch_primary(host, db, contacts=a.address, key_file=key)
    wait_session(b)
    with full_slots(b, db.port, db.FILL) as filler:
        stop_when_full(filler, gets_in)
        wait_until(lambda: "no free connection slot for 30 s" in says(a, "status")[1], "status says so", 100, 1)
        assert problems(a) == {"db": "primary-unclear"}
        filler.kill()
    wait_until(lambda: not problems(a), "the warning has ended")


@pytest.mark.long
@needs(Postgres)
def test_one_free_slot_is_no_problem(hosts):
    a, _ = hosts
    db, gets_in = start_small(a, Postgres)
    watch_primary(a, db)
    wait_session(a)
    with full_slots(a, db.port, db.FILL) as filler:
        stop_when_full(filler, gets_in)
        db.sql(a, "select pg_terminate_backend(min(pid)) from pg_stat_activity where usename = 'app'")
        for _ in range(45):
            time.sleep(1)
            assert not problems(a)
        wait_until(gets_in, "a client gets the last slot", 5)
        filler.kill()


@pytest.mark.long
@needs(Redis)
def test_a_slot_that_is_free_now_and_then_is_a_problem(hosts):
    def is_named_after_a_round():
        with full_slots(a, db.port, db.FILL):
            time.sleep(3)
        time.sleep(2)
        return problems(a) == {"db": "primary-full"}
    a, _ = hosts
    db, _ = start_small(a, Redis)
    watch_primary(a, db)
    wait_session(a)
    wait_until(is_named_after_a_round, "status has the problem", 60)
    wait_until(lambda: not problems(a), "the problem has ended")
