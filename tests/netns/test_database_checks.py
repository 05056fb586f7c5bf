# SPDX-License-Identifier: GPL-2.0-or-later
"""Each answer of the checks that come with vipd, with Debian's servers. run-check runs a check once, as vipd does.
Patroni is a stand-in here; tests/kernel/test_failover.py has the real one."""
import json
import platform
import re
import shutil
import signal
import socket
import sys
import time

import database_hosts
import pytest
from cluster import VIPCTL, wait_until
from database_hosts import PASSWORD, Name, needs, program
from databases import PG, Galera, MariaDB, MySQL, Postgres, Redis, from_page, full_slots, write_secret
from namespace import inside
from patroni_api import PATRONI
from port import PORT

hosts = database_hosts.hosts

NO_LOGIN = "unsure: no login: "
# It closes each connection after so many seconds. Unless these are 0, some client is always connected.
DEAD_PROXY = """import socket, sys, threading
server, seconds = socket.create_server(("", 6380)), float(sys.argv[1])
client = seconds and (socket.create_connection(("127.0.0.1", 6380)), server.accept())
print("listens", flush=True)
while True:
    threading.Timer(seconds, server.accept()[0].close).start()
"""


def make_certificate(host):
    cert, key = host.dir / "cert.pem", host.dir / "key.pem"
    host.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
              "-subj", f"/CN={host.name}", "-addext", "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", key])
    return cert, key


@needs(Postgres)
def test_postgres(hosts):
    a, b = hosts
    pg, check = Postgres(), ("postgres", 5432)
    assert a.answer(*check) == f"broken: {a.address} port 5432: Connection refused"
    pg.start(a)
    pg.sql(a, f"create role app login; create role other login password $x${PASSWORD}$x$")
    pg.start(b, a)
    assert a.answer(*check) == "passes:"
    b.expect("standby: PostgreSQL is a standby", *check)
    assert b.answer(*check, "reads") == "standby: PostgreSQL is a standby"
    assert b.answer(*check, at=a) == "passes:"

    def restart(host, *more, **other):
        pg.processes[host].stop(signal.SIGINT)
        pg.launch(host, *more, **other)

    # It refuses all logins, as in a crash recovery.
    restart(b, "-c", "hot_standby=off")
    b.expect("broken: 127.0.0.1 port 5432: the database system is not accepting connections", *check)
    restart(b, "-h", b.address6)
    b.expect(f"{NO_LOGIN}allow it in pg_hba.conf: role vipd, database postgres, server at {b.address6}", *check)
    with open(pg.data(b) / "pg_hba.conf", "a") as hba:
        hba.write(f"host all vipd {b.address6}/128 trust\n")
    pg.processes[b].send(signal.SIGHUP)
    b.expect("standby", *check)

    # Debian's rules, in German.
    (pg.data(a) / "pg_hba.conf").write_text(
        "local all all peer\nhost all all 127.0.0.1/32 scram-sha-256\nhost all app 10.0.0.0/24 trust\n")
    shutil.copytree("/usr/lib/locale/C.utf8", a.cluster.dir / "de_DE.utf8")
    restart(a, "-k", "/var/run/postgresql", "-N", "8", "-c", "lc_messages=de_DE.utf8",
            environment=[f"LOCPATH={a.cluster.dir}"])
    a.expect(NO_LOGIN + "run on the primary: sudo -u postgres createuser -g pg_read_all_stats root (Rolle ", *check)
    a.run([*pg.AS_USER, "env", "-C", "/", PG / "createuser", "-g", "pg_read_all_stats", "root"])
    assert a.answer(*check) == "passes:"
    with full_slots(a, 5432, pg.FILL):
        assert a.answer(*check).startswith("unsure: ") and not a.answer(*check).startswith(NO_LOGIN)
        assert "Verbindung" in a.answer(*check)

    a.configure("postgres", "user = other\n")
    assert a.answer(*check) == (
        NO_LOGIN + "role other needs a password: set user and password in /etc/vipd/postgres.conf")
    a.configure("postgres", "user = other\npassword = wrong\n")
    a.expect(NO_LOGIN + "Passwort-Authentifizierung", *check)
    a.configure("postgres", f'\ufeff# for vipd\r\n User: other \r\npassword = "{PASSWORD}"  # new\r\n')
    assert a.answer(*check) == "passes:"

    # Another server has the port at the host's address, as a container would.
    restart(a, "-k", "/var/run/postgresql", "-h", "127.0.0.1")
    a.configure("postgres", "host = 127.0.0.1\nuser = other\n" + f'password = "{PASSWORD}"')
    a.expect("passes", *check)
    a.configure("postgres", "")
    a.listen(5432)
    a.expect(f"broken: {a.address} port 5432: server closed the connection", *check)


@pytest.mark.long
@needs(Postgres)
def test_a_postgres_standby_that_cannot_follow(hosts):
    a, b = hosts
    pg, check = Postgres(), ("postgres", 5432)
    pg.start(a)
    pg.sql(a, "create role watcher login in role pg_read_all_stats")
    pg.start(b, a)
    b.expect("standby", *check)
    pg.processes[a].stop(signal.SIGINT)
    b.expect("detached: PostgreSQL is a standby, but receives nothing", *check)

    # The former primary has a write that the new one lacks, and becomes its standby without a rewind.
    pg.promote(b)
    pg.launch(a)
    a.expect("passes", *check)
    pg.sql(a, "insert into t values (1)")
    pg.processes[a].stop(signal.SIGINT)
    (pg.data(a) / "standby.signal").touch()
    pg.launch(a, "-c", f"primary_conninfo=host={b.address}", "-c", "wal_retrieve_retry_interval=200ms")
    a.expect("detached", *check)
    for user in "watcher", "vipd":
        a.configure("postgres", f"user = {user}")
        assert {a.answer(*check).split(":")[0] for _ in range(20)} == {"detached"}
    pg.follow(a, b)
    a.expect("standby", *check)

    # One that replays an archive has no connection to its primary.
    pg.processes[a].stop(signal.SIGINT)
    (pg.data(a) / "postgresql.auto.conf").write_text("restore_command = 'false'")
    pg.launch(a)
    a.expect("standby", *check)


@needs(Postgres)
def test_a_restarted_standby_of_an_idle_primary_follows(hosts):
    def restarts_without_a_write():
        pg.processes[b].stop(signal.SIGINT)
        pg.launch(b)
        wait_until(lambda: pg.sql(b, "select latest_end_lsn from pg_stat_wal_receiver", check=False).stdout.strip(),
                   "the standby streams")
        said = b.answer("postgres", 5432, "reads")
        return pg.sql(b, "select pg_last_wal_receive_lsn() < pg_last_wal_replay_lsn()").stdout == "t\n" and said
    a, b = hosts
    pg = Postgres()
    pg.start(a)
    pg.sql(a, "grant pg_read_all_stats to vipd")
    pg.start(b, a)
    pg.sql(a, "insert into t values (1)")
    assert wait_until(restarts_without_a_write, "the primary is idle", 60).startswith("standby")


# Gives an earlier server the row that PostgreSQL 19 has while it tries to connect.
AS_POSTGRES_19 = """create view public.pg_stat_wal_receiver as
    select status, latest_end_lsn from pg_catalog.pg_stat_wal_receiver union all
    select case when pg_has_role('pg_read_all_stats', 'usage') then 'connecting' end, null
        where not exists (select from pg_catalog.pg_stat_wal_receiver);
    grant select on public.pg_stat_wal_receiver to public;
    alter database postgres set search_path = public, pg_catalog"""


@needs(Postgres)
def test_a_postgres_standby_that_only_tries_to_connect(hosts):
    a, b = hosts
    pg, check = Postgres(), ("postgres", 5432)
    pg.start(a)
    pg.sql(a, "create role watcher login in role pg_read_all_stats")
    if int(pg.sql(a, "show server_version_num").stdout) < 190000:
        pg.sql(a, AS_POSTGRES_19)
    pg.start(b, a)
    b.configure("postgres", "user = watcher")
    b.expect("standby", *check)

    pg.processes[a].send(signal.SIGSTOP)  # new connections get no answer
    try:
        b.run("kill " + pg.sql(b, "select pid from pg_catalog.pg_stat_wal_receiver").stdout)
        wait_until(lambda: "connecting" in pg.sql(b, "select status from pg_stat_wal_receiver").stdout,
                   "the standby tries to connect")
        assert b.answer(*check).startswith("detached")
        b.configure("postgres", "user = vipd")
        assert b.answer(*check).startswith("standby"), "a role without rights sees no status"
    finally:
        pg.processes[a].send(signal.SIGCONT)


@needs(Postgres)
def test_the_file_names_the_port_of_a_server_behind_a_pooler(hosts):
    a, _ = hosts
    pg, check = Postgres(), ("postgres", 6432)
    pg.listen = "127.0.0.1"
    pg.start(a)
    a.listen(6432)
    a.configure("postgres", "port = 5432")
    assert a.answer(*check) == "passes:"
    pg.sql(a, "create role root login; drop role vipd")
    pg.processes[a].stop(signal.SIGINT)
    assert a.answer(*check) == f"broken: {a.address} port 5432: Connection refused"
    pg.launch(a, "-k", "/var/run/postgresql")
    a.expect("passes", *check)


@pytest.mark.long
@needs(Postgres)
def test_pgbouncer_without_its_server(hosts):
    a, _ = hosts
    pg, check = Postgres(), ("postgres", 6432)
    home = shutil.copytree(program("pgbouncer"), a.cluster.dir / "pgbouncer", symlinks=True)  # out of root's home
    home.chmod(0o755)
    (home / "users").write_text('"vipd" "right"\n')
    (home / "ini").write_text(
        "[databases]\n* = host=127.0.0.1 port=5432\n[pgbouncer]\nlisten_addr = *\nlisten_port = 6432\n"
        f"unix_socket_dir =\nauth_type = md5\nauth_file = {home}/users\nserver_login_retry = 3\n")
    pg.start(a)
    a.spawn("pooler", [*pg.AS_USER, "env", f"LD_LIBRARY_PATH={home}/usr/lib/{platform.machine()}-linux-gnu",
                       home / "usr/sbin/pgbouncer", home / "ini"])
    a.configure("postgres", "password = wrong")
    a.expect(NO_LOGIN, *check)
    a.configure("postgres", "password = right")
    assert a.answer(*check) == "passes:"
    pg.processes[a].stop(signal.SIGINT)
    a.expect("broken: the connection leads to no PostgreSQL", *check)
    assert {a.answer(*check).split(":")[0] for _ in range(5)} == {"broken"}
    pg.launch(a)
    a.expect("passes", *check)


def test_the_file_and_the_client(hosts):
    a, _ = hosts
    path = a.dir / "a b.conf"
    check = (f'redis "{path}"', 6379)
    assert a.answer(*check) == f"{NO_LOGIN}cannot read {path}: No such file or directory"
    for text, problem in [("\npassword s3 cret", "2: write key = value; this file has no sections"),
                          ("s3 cret: x", "1: unknown key; there are user password host port tls "),
                          ("user password = x", "1: unknown key"), ("master = x", "1: unknown key"),
                          ("user = a\nuser = b", '2: a second line "user"'), ("tls = on", "1: tls is neither"),
                          ("tls_ca = /missing.pem", "1: cannot read the file of tls_ca: No such file")]:
        write_secret(path, text)
        assert a.answer(*check).startswith(f"{NO_LOGIN}{path}:{problem}")
    write_secret(path, "port = 80x")
    assert a.answer(f"patroni {path}", 5432) == f"{NO_LOGIN}{path}:1: the port is not between 1 and 65535"
    path.chmod(0o640)
    assert a.answer(*check) == f"{NO_LOGIN}only root may read the check's file: chmod 600 {path}"
    shutil.chown(path, "nobody")
    assert a.answer(*check) == f"{NO_LOGIN}the check's file must belong to root: chown root {path}"

    # Only the shell and its built-in commands are left.
    for port in 1, 8008:
        a.listen(port)
    a.run("""set -e; mkdir /run/bin; cp /bin/sh /run/bin
              for d in /usr/lib/postgresql /usr/local; do [ ! -d $d ] || mount -t tmpfs none $d; done
              mount --bind /run/bin /usr/bin""")
    for name, package in ("postgres", "postgresql-client"), ("sentinel", "redis-tools"), ("mysql", "mariadb-client"):
        assert a.answer(name, 1).startswith("broken: the check needs ")
        assert a.answer(name, 1).endswith(f": apt install {package}")


@needs(Redis)
def test_redis(hosts):
    a, b = hosts
    redis, check = Redis(), ("redis", 6379)
    assert a.answer(*check) == f"broken: {a.address} port 6379: Connection refused"
    assert b.answer(*check, at=a) == f"broken: Could not connect to Redis at {a.address}:6379: Connection refused"
    redis.start(b, a)
    assert b.answer(*check) == "detached: Redis is a replica, but has no data from its master yet"
    assert b.answer(*check, "reads") == "broken: Redis is a replica, but has no data from its master yet"
    redis.start(a, more=["--maxclients", "8"])
    assert a.answer(*check) == "passes:"
    b.expect("standby: Redis is a replica", *check, "reads")
    with full_slots(a, 6379, "SELECT 0\r\n"):
        a.expect("unsure: [full] Redis has no free connection slot", *check)

    a.expect("passes", *check)
    a.run(["redis-cli", "config", "set", "requirepass", PASSWORD])
    for text in "", "password = wrong":
        a.configure("redis", text)
        assert a.answer(*check) == NO_LOGIN + "set the right user and password for Redis in /etc/vipd/redis.conf"
    a.configure("redis", f'password = "{PASSWORD}"')
    assert a.answer(*check) == "passes:"
    with full_slots(a, 6379, f"*2\r\n$4\r\nAUTH\r\n${len(PASSWORD)}\r\n{PASSWORD}\r\n"):
        a.expect("unsure: [full] Redis has no free connection slot", *check)
    a.expect("passes", *check)
    a.configure("redis", "user = vipd\npassword = x")
    for right, answer in ("+ping", NO_LOGIN + "give user vipd of Redis the rights"), ("+info", "passes"):
        a.run(["redis-cli", "-a", PASSWORD, "acl", "setuser", "vipd", "on", ">x", right])
        assert a.answer(*check).startswith(answer)

    redis.processes[a].stop()
    b.expect("detached: Redis is a replica; its link to the master is down", *check, "reads")
    b.run("redis-cli config set replica-serve-stale-data no")
    assert b.answer(*check, "reads").startswith("broken: Redis is a replica without a link")
    assert b.answer(*check).startswith("detached")

    redis.promote(b)
    b.run("redis-cli config set busy-reply-threshold 10; redis-cli eval \"for i = 1, 999 do redis.call('set', i, "
          "string.rep('x', 2000)) end\" 0; redis-cli config set rdbcompression no; redis-cli save")
    b.spawn("script", ["redis-cli", "eval", "while true do end", "0"])
    b.expect("unsure: Redis is busy with a script", *check)
    redis.processes[b].kill()
    redis.start(b, more=["--key-load-delay", "20000", "--loading-process-events-interval-bytes", "1024"])
    assert b.answer(*check) == "broken: Redis is loading its data"

    cert, key = make_certificate(a)
    redis.start(a, more=["--tls-port", "6380", "--tls-cert-file", cert, "--tls-key-file", key,
                         "--tls-ca-cert-file", cert])
    for ca, answer in (cert, "passes"), (make_certificate(b)[0], "broken: Could not "):
        a.configure("redis", f"tls_ca = {ca}\ntls_cert = {cert}\ntls_key = {key}")
        assert a.answer("redis", 6380).startswith(answer)


@needs(Redis)
@pytest.mark.parametrize("check", ["redis", pytest.param("sentinel", marks=pytest.mark.long)])
def test_doctor_names_a_master_that_would_empty_its_replicas(hosts, check):
    a, b = hosts
    redis = Redis()

    def wait_named(named):
        def agrees():
            assert ("redis-not-durable" in str(a.status()["problems"])) == named
            return True
        wait_until(agrees, f"the master is named: {named}", 10)
    redis.start(a)
    redis.start(b)
    (a.dir / "sentinel").write_text(f"dir {a.dir}\nport 26379\nsentinel monitor mymaster {a.address} 6379 2\n")
    a.spawn("sentinel", ["redis-server", a.dir / "sentinel", "--sentinel"])
    (a.dir / "db.conf").write_text(f"[db]\nvip = db:6379\nprimary = yes\ncheck = {check}\n"
                                   f"[reads]\nvip = reads:6379\nbackup = if primary\ncheck = {check}\n")
    a.start_vipd(masters=None, kernel="none", ipv6="no", services_dir=a.dir, offers_dir="")
    wait_until(lambda: a.api("/v1/primaries")[0]["holder"], "the check passes")
    wait_named(False)

    redis.follow(b, a)
    wait_named(True)
    [finding] = [f for f in a.vipctl("doctor")["findings"] if f.get("id") == "redis-not-durable"]
    assert (finding["severity"], finding["objects"]) == ("note", ["db"])
    for command in re.findall(r"CONFIG SET \w+ \w+", finding["fix"]):
        a.run(["redis-cli", *command.split()])
    wait_named(False)


@needs(Redis)
def test_a_full_redis_with_tls(hosts):
    a, b = hosts
    redis, check, (cert, key), (other, other_key) = Redis(), ("redis", 6380), make_certificate(a), make_certificate(b)
    redis.start(a, more=["--maxclients", "8", "--tls-port", "6380", "--tls-cert-file", cert, "--tls-key-file", key,
                         "--tls-ca-cert-file", cert])
    a.spawn("client", ["redis-cli", "-p", "6380", "--tls", "--insecure", "--cert", cert, "--key", key,
                       "subscribe", "x"])
    wait_until(lambda: a.run("redis-cli pubsub channels").stdout.strip(), "a client is connected")
    right = f"tls_ca = {cert}\ntls_cert = {cert}\ntls_key = {key}"
    for wrong in f"tls_ca = {other}", "tls = yes", f"tls_cert = {other}\ntls_key = {other_key}", "":
        a.configure("redis", wrong)
        assert {a.answer(*check).split(":")[0] for _ in range(5)} == {"broken"}, wrong
    a.configure("redis", right)
    assert a.answer(*check) == "passes:"
    with full_slots(a, 6379, redis.FILL):
        a.expect("unsure: [full] Redis closes new connections", *check)
        redis.processes[a].kill()
    assert a.answer(*check) == f"broken: {a.address} port 6380: Connection refused"

    for seconds in 0, 1.5:
        proxy = a.spawn(f"proxy-{seconds}", [sys.executable, "-c", DEAD_PROXY, seconds])
        wait_until(lambda: "listens" in proxy.output(), "a proxy stands in front of the dead Redis")
        assert a.answer(*check).startswith("broken")
        proxy.kill()


@needs(Redis)
@pytest.mark.parametrize("announces_name", ["yes", "no"])
def test_sentinel_knows_the_master_by_a_name_that_leads_to_loopback(hosts, announces_name):
    a, b = hosts
    check = "sentinel", 6379
    for host, names in (a, "127.0.1.1 db1"), (b, f"127.0.1.1 db2\n{a.address} db1"):
        host.run("rm /etc/hosts; cat >/etc/hosts", input=f"127.0.0.1 localhost\n{names}\n")
        Redis().start(host)
    (a.dir / "sentinel").write_text(
        f"dir {a.dir}\nport 26379\nprotected-mode no\nsentinel resolve-hostnames yes\n"
        f"sentinel announce-hostnames {announces_name}\nsentinel monitor mymaster db1 6379 2\n")
    a.spawn("sentinel", ["redis-server", a.dir / "sentinel", "--sentinel"])
    a.expect("passes", *check)
    for sentinel in a.address, "db1":
        for host in hosts:
            host.configure("sentinel", f"sentinels = {sentinel}")
        assert a.answer(*check) == "passes:"
        assert b.answer(*check).startswith("broken: Sentinel says that ")
        assert a.answer(*check, at=b).startswith("broken: Sentinel says that ")


@needs(Redis)
def test_sentinel(hosts):
    a, b = hosts
    redis, check = Redis(), ("sentinel", 6379)
    for h in hosts:
        redis.start(h, more=["--maxclients", "8"])
    assert a.answer(*check).startswith("unsure: no Sentinel answers; ")
    a.run("ip address add 10.0.0.99/24 dev eth0")
    (a.dir / "sentinel").write_text(
        f"dir {a.dir}\nport 26379\nprotected-mode no\nsentinel monitor mymaster {a.address} 6379 2\n"
        f"sentinel monitor second 10.0.0.99 6379 2\nsentinel monitor third {a.address} 6380 2\n")
    sentinel = a.spawn("sentinel", ["redis-server", a.dir / "sentinel", "--sentinel"])
    a.expect("passes", *check)
    for text, answer in [("master = second", "passes"), ("master = none", "unsure: Sentinel 127.0.0.1 knows no master"),
                         ("master = third", f"broken: Sentinel says that {a.address} port 6380 is the master, but"),
                         ("sentinel_password = unasked", "passes")]:
        a.configure("sentinel", text)
        assert a.answer(*check).startswith(answer)

    old_master = f"broken: Sentinel says that {a.address} port 6379 is the master, but this server is no replica yet"
    for form in a.address, f"{a.address}:26379", a.address6, f"[{a.address6}]", f"[{a.address6}]:26379":
        b.configure("sentinel", f"sentinels = 127.0.0.1,{b.address}:1, {form}")
        assert b.answer(*check) == old_master
    assert b.answer(*check, at=a) == "passes:"
    assert b.answer(*check, "reads") == old_master
    redis.follow(b, a)
    b.expect("standby", *check)
    with full_slots(a, 6379, "SELECT 0\r\n"), full_slots(b, 6379, "SELECT 0\r\n"):
        assert a.answer(*check) == "passes: [full]"
        b.expect("unsure: [full] Redis has no free connection slot", *check, "reads")
        b.expect(f"broken: [full] Sentinel says that {a.address} port 6379 is the master, and Redis has no", *check)

    b.configure("sentinel", f"sentinels = {a.address}\nmaster = none")
    b.expect(f"broken: Sentinel {a.address} knows no master", *check)
    assert b.answer(*check, "reads").startswith("standby")

    a.run(["redis-cli", "-p", "26379", "acl", "setuser", "default", f">{PASSWORD}"])
    a.configure("sentinel", "")
    assert a.answer(*check).startswith(NO_LOGIN + "set sentinel_password for Sentinel 127.0.0.1 in")
    a.configure("sentinel", f'password = "{PASSWORD}"\nsentinels = ' + "127.0.0.1 " * 5)
    a.expect("passes", *check)
    sentinel.send(signal.SIGSTOP)
    assert a.answer(*check).startswith("unsure: no Sentinel answers; ")


@needs(Redis)
def test_only_a_promoted_replica_deposes_a_master(hosts):
    """The Sentinel names the second server all along, which at first is old news."""
    a, b = hosts
    redis, check = Redis(), ("sentinel", 6379)
    for h in hosts:
        redis.start(h)
    (a.dir / "sentinel").write_text(f"dir {a.dir}\nport 26379\nsentinel monitor mymaster {b.address} 6379 2\n")
    a.spawn("sentinel", ["redis-server", a.dir / "sentinel", "--sentinel"])
    a.expect("broken: Sentinel says", *check)
    redis.follow(b, a)
    b.expect("standby", *check, "reads")
    assert a.answer(*check).startswith("broken: Sentinel says")
    redis.promote(b)
    assert a.answer(*check).startswith("broken: [deposed] Sentinel says")

    # Nobody has promoted a replica that restarts as a master.
    redis.follow(b, a)
    b.expect("standby", *check, "reads")
    a.run("redis-cli set order 1; redis-cli wait 1 5000")
    b.run("redis-cli shutdown save")
    wait_until(lambda: b.run("redis-cli ping", check=False).returncode, "it has ended")
    redis.start(b)
    assert b.run("redis-cli get order").stdout == "1\n"
    assert a.answer(*check).startswith("broken: Sentinel says")


@needs(Redis)
def test_the_first_answer_of_a_sentinel_counts_also_if_it_is_late(hosts):
    a, _ = hosts
    Redis().start(a)
    (a.dir / "sentinel").write_text(f"dir {a.dir}\nport 26379\nsentinel monitor mymaster {a.address} 6379 2\n")
    a.spawn("sentinel", ["redis-server", a.dir / "sentinel", "--sentinel"])
    a.expect("passes", "sentinel", 6379)
    slow = a.dir / "slow-cli"
    slow.write_text('#!/bin/sh\nsleep 0.6\nexec redis-cli "$@"\n')
    slow.chmod(0o755)
    a.replace_client("valkey-cli", slow, "valkey-cli")
    with inside(a.netns), socket.create_server(("127.0.0.1", 26380)) as silent:
        a.configure("sentinel", "sentinels = 127.0.0.1:26380 127.0.0.1:26380 127.0.0.1")
        assert a.answer("sentinel", 6379) == "passes:"
        with silent.accept()[0] as client:
            client.settimeout(1)
            assert b"get-master-addr-by-name" in client.makefile("rb").read(), "its client has ended with the check"


@needs(Redis)
@pytest.mark.parametrize("old_client", [False, pytest.param(True, marks=pytest.mark.long)], ids=["debian", "6.2"])
def test_only_redis_has_a_password_and_not_its_sentinel(hosts, old_client):
    a, _ = hosts
    if old_client:
        a.replace_client("valkey-cli", program("redis6"), "redis-cli")
        assert " 6.2." in a.run("redis-cli --version").stdout
    Redis().start(a, more=["--requirepass", PASSWORD])
    (a.dir / "sentinel").write_text(f"dir {a.dir}\nport 26379\nsentinel monitor mymaster {a.address} 6379 2\n")
    a.spawn("sentinel", ["redis-server", a.dir / "sentinel", "--sentinel"])
    a.configure("sentinel", f'password = "{PASSWORD}"')
    a.expect("passes", "sentinel", 6379)
    a.configure("sentinel", "password = s3 wrong")
    assert a.answer("sentinel", 6379).startswith(NO_LOGIN + "set the right user and password for Redis")

    # After a failover.
    a.run(["redis-cli", "-p", "26379", "sentinel", "monitor", "moved", a.address, "6380", "2"])
    a.configure("sentinel", "password = s3 wrong\nmaster = moved")
    assert a.answer("sentinel", 6379).startswith("broken: Sentinel says that ")
    assert a.answer("sentinel", 6379, "reads").startswith(NO_LOGIN)


@needs(MariaDB)
def test_mariadb(hosts):
    a, b = hosts
    db, check = MariaDB(), ("mariadb", 3306)
    db.socket = "/run/mysqld/mysqld.sock"
    assert a.answer(*check) == f"broken: {a.address} port 3306: Connection refused"
    assert a.answer(*check, at=a).startswith(f"broken: ERROR 2002 (HY000): Can't connect to server on '{a.address}'")
    db.start(a, more=["--max-connections=10", "--skip-name-resolve=0", "--max-connect-errors=2"])
    db.start(b, a)
    assert a.answer(*check) == a.answer("mysql", 3306) == "passes:"
    b.expect("standby: it is a read-only replica", *check)
    assert b.answer(*check, "reads") == "standby: it is a read-only replica"
    assert a.answer("galera", 3306) == "broken: it is not in the primary component of a Galera cluster"
    a.listen(3307)
    assert a.answer("mariadb", 3307).startswith("broken: ERROR 20"), "the socket is another server's"

    db.sql(a, f"set sql_mode = no_backslash_escapes; create user other identified by \"{PASSWORD}\"")
    b.configure("mariadb", "user = other\npassword = wrong")
    for _ in range(4):
        assert b.answer(*check, at=a) == (
            NO_LOGIN + "create the user other, or set user and password in /etc/vipd/mariadb.conf")
    b.configure("mariadb", f'user = other\npassword = "{PASSWORD}"')
    assert b.answer(*check, at=a) == "passes:"
    b.expect("broken: other lacks a right: grant replica monitor", *check)
    db.sql(a, "alter user other account lock")
    assert b.answer(*check, at=a).startswith(NO_LOGIN)
    db.sql(a, "alter user other account unlock; set global max_password_errors = 2")
    b.configure("mariadb", "user = other\npassword = wrong")
    b.expect(NO_LOGIN + "other is blocked: correct /etc/vipd/mariadb.conf, then run FLUSH PRIVILEGES", *check, at=a)
    b.configure("mariadb", f'user = other\npassword = "{PASSWORD}"')
    db.sql(a, "flush privileges")
    assert b.answer(*check, at=a) == "passes:"
    with full_slots(a, 3306, db.FILL):
        assert b.answer(*check, at=a) == "unsure: [full] the server has no free connection slot"
        a.expect("passes", *check)  # root has a slot of its own
    db.sql(a, "alter user other with max_user_connections -1")
    b.expect("unsure: the user other has reached its own limit", *check, at=a)
    db.sql(a, "alter user other with max_user_connections 0")

    db.sql(a, "alter user other with max_queries_per_hour 1")
    b.expect(NO_LOGIN + "other has used up max_queries_per_hour", *check, at=a)

    b.configure("mariadb", "user = vipd")
    db.step_down(a, b)
    assert a.answer(*check).startswith("broken: it is read-only, but replicates from nobody")
    db.processes[a].kill()
    wait_until(lambda: "Connecting" in db.sql(b, "show replica status"), "the replica has lost its primary")
    assert b.answer(*check, "reads").startswith("detached: it is a read-only replica, but cannot connect")
    for thread in "io_thread", "sql_thread":
        db.sql(b, f"start replica; stop replica {thread}")
        assert b.answer(*check).startswith("detached: it is read-only, and its replication has stopped")
        assert b.answer(*check, "reads").startswith("broken: it is read-only, and its replication has stopped")
    db.promote(b)
    assert b.answer(*check) == "passes:"


@pytest.mark.long
@needs(MySQL)
@pytest.mark.parametrize("client", ["mysql", pytest.param("mariadb", marks=needs(MariaDB))])
def test_mysql(hosts, client):
    a, b = hosts
    db, check = MySQL(), ("mysql", 3306)
    db.socket = "/run/mysqld/mysqld.sock"
    for host in hosts if client == "mysql" else ():
        host.replace_client("mariadb", db.client, "mysql")
    assert a.answer(*check) == f"broken: {a.address} port 3306: Connection refused"
    assert a.answer(*check, at=a).startswith("broken: ERROR 200")
    db.start(a)
    db.sql(a, f"set sql_mode = no_backslash_escapes; create user other identified by \"{PASSWORD}\"")
    db.start(b, a)
    assert a.answer(*check) == "passes:"
    b.expect("standby: it is a read-only replica", *check)

    db.sql(b, "set global offline_mode = on")
    assert b.answer(*check).startswith("standby")
    db.sql(a, "set global offline_mode = on")
    for host, use in (a, "primary"), (a, "reads"), (b, "reads"):
        assert host.answer(*check, use).startswith("broken: it refuses applications")
    for host in hosts:
        db.sql(host, "set global offline_mode = off")

    db.sql(a, "create user strict identified by 'x' failed_login_attempts 1 password_lock_time 1")
    b.configure("mysql", "user = strict\npassword = wrong")
    b.expect(NO_LOGIN + "strict is blocked: correct /etc/vipd/mysql.conf, then run ALTER USER", *check, at=a)
    for i in range(20):  # For an unknown user, MySQL picks a plugin at random, also one that it lacks.
        b.configure("mysql", f"user = unknown{i}\npassword = x")
        assert b.answer(*check, at=a).startswith(NO_LOGIN + "create the user")

    b.configure("mysql", "user = other\npassword = wrong")
    assert b.answer(*check, at=a).startswith(NO_LOGIN + "create the user other")
    b.configure("mysql", f'user = other\npassword = "{PASSWORD}"')
    assert b.answer(*check, at=a) == "passes:"
    assert b.answer(*check).startswith("broken: other lacks a right")
    for change in "account lock", "account unlock password expire":
        db.sql(a, f"alter user other {change}")
        assert b.answer(*check, at=a).startswith(NO_LOGIN)
    db.sql(a, f"set sql_mode = no_backslash_escapes; alter user other identified by \"{PASSWORD}\"")
    db.sql(a, "set global max_connections = 1")
    a.spawn("session", [db.client, "--no-defaults", "-S", db.socket, "-e", "select sleep(100)"])
    b.expect("unsure: [full] the server has no free connection slot", *check, at=a)

    b.configure("mysql", "user = vipd")
    db.processes[a].kill()
    b.expect("detached: it is a read-only replica, but cannot connect", *check)
    db.sql(b, "stop replica")
    assert b.answer(*check).startswith("detached: it is read-only, and its replication has stopped")
    db.promote(b)
    assert b.answer(*check) == "passes:"


@pytest.mark.long
@needs(MySQL)
def test_mysql_without_tls_refuses_a_password(hosts):
    a, _ = hosts
    db = MySQL()
    a.replace_client("mariadb", db.client, "mysql")
    db.start(a, more=["--tls-version="])
    db.sql(a, "alter user vipd identified by 'x'")
    a.configure("mysql", "password = x")
    assert a.answer("mysql", 3306).startswith(NO_LOGIN + "the password of vipd needs TLS")


@needs(Galera)
def test_galera(hosts):
    a, _ = hosts
    db, check = Galera(), ("galera", 3306)
    db.socket = "/run/mariadbd/mysqld.sock"  # where it is after Debian 13
    db.install(a)
    db.join(a, [a], "--wsrep-new-cluster", "--wsrep-sst-method=rsync")
    for setting, answer in [("read_only = off", "passes"), ("read_only = on", "broken: it is read-only"),
                            ("read_only = off, global wsrep_desync = on", "broken: it is a donor or desynced, and"),
                            ("wsrep_sst_method = mariabackup", "unsure: it is a donor or desynced"),
                            ("wsrep_desync = off", "passes"), ("wsrep_reject_queries = 'all'", "broken: ")]:
        db.sql(a, f"set global {setting}")
        a.expect(answer, *check)
    a.configure("galera", "password = wrong")
    assert a.answer(*check).startswith(NO_LOGIN)


def test_patroni(hosts):
    a, b = hosts
    check, state = ("patroni", 5432), a.dir / "state"
    assert a.answer(*check) == f"broken: {a.address} port 8008: Connection refused"
    assert a.answer(*check, at=a).startswith(f"broken: Patroni at http://{a.address}:8008: ")
    state.write_text(json.dumps([200, {"state": "running", "role": "master"}]))
    cert, key = make_certificate(b)
    a.spawn("patroni", [sys.executable, "-c", PATRONI, state, a.address, 8008])
    b.spawn("patroni", [sys.executable, "-c", PATRONI, state, "127.0.0.1", 8443, cert, key])
    a.expect("passes", *check)
    b.configure("patroni", "port = 8443\ntls = yes")
    b.expect("passes", *check)
    for ca, answer in (cert, "passes"), (make_certificate(a)[0], "broken: Patroni at https://127.0.0.1:8443: "):
        b.configure("patroni", f"port = 8443\ntls_ca = {ca}")
        assert b.answer(*check).startswith(answer)
    state.write_text(json.dumps([200, {"state": "running", "role": "master", "more": "x" * 1000000}]))
    assert "answers with over 60,000 bytes" in a.answer(*check)

    replica = {"state": "running", "role": "replica"}
    for status, body, answer, for_reads in [
            (503, replica, "standby", "standby"), (503, replica | {"role": "standby_leader"}, "standby", "standby"),
            (503, replica | {"tags": {"noloadbalance": True}}, "standby", "broken"),
            (503, replica | {"state": "starting"}, "broken", "broken"), (404, replica, "broken", "broken"),
            (401, {}, "unsure", "unsure"),
            (200, replica, "standby", "standby"), (200, replica | {"role": "primary"}, "passes", "passes"),
            (200, {}, "broken", "broken"), (503, replica | {"role": "master"}, "broken", "broken")]:
        state.write_text(json.dumps([status, body]))
        assert [a.answer(*check, use).split(":")[0] for use in ("primary", "reads")] == [answer, for_reads]


@needs(Redis)
def test_vipd_runs_the_check_that_vipctl_offers(hosts):
    a, _ = hosts
    Redis().start(a, more=["--bind", "127.0.0.1", a.address6, "--requirepass", PASSWORD])
    a.start_vipd(masters=None, kernel="none", services_dir="", offers_dir=a.dir / "offers")
    a.run([VIPCTL, "offer", "db:6379", "--primary", "--check=redis", f"--dir={a.dir}/offers"])
    wait_until(lambda: "password for Redis in /etc/vipd/redis.conf" in a.vipd.output(), "the log has it")
    wait_until(lambda: "the check cannot log in" in a.run(f"curl -s 127.0.0.1:{PORT}/v1/table").stdout,
               "the dashboard has it in vipd's words")
    a.configure("redis", f'password = "{PASSWORD}"')
    wait_until(lambda: ": healthy" in a.vipd.output(), "the check passes")
    assert "check-program" not in str(a.status())
    assert "s3 " not in a.vipd.output()
    a.stop_vipd()
    assert not [f for f in a.dir.rglob("*") if f.is_file() and b"s3 " in f.read_bytes()]


def test_a_check_without_a_result_says_so_once(hosts):
    def offer_another():
        name = f"web{len(list(a.dir.glob('*.conf')))}"
        (a.dir / f"{name}.conf").write_text(f"[{name}]\nvip = {name}:80\ncheck = /bin/sleep 5\n")
        table = str(a.api("/v1/table"))
        return "its health check has no result yet" in table and table
    a, _ = hosts
    a.listen(80)
    a.start_vipd(masters=None, kernel="none", ipv6="no", services_dir=a.dir)
    assert ": no result yet" not in wait_until(offer_another, "a check has no result yet", interval=0.5)


def test_the_http_port_does_not_quote_a_single_failure(hosts):
    a, _ = hosts
    a.listen(80)
    fails_each_second_time = f"/bin/mkdir {a.dir}/turn 2>&- || ! (rmdir {a.dir}/turn && echo hunter2)"
    (a.dir / "web.conf").write_text(f"[web]\nvip = web:80\ncheck = {fails_each_second_time}\n")
    a.start_vipd(masters=None, kernel="none", ipv6="no", services_dir=a.dir)
    wait_until(lambda: "'web:80': 'hunter2'" in str(a.status()), "root sees the output")
    wait_until(lambda: '"web:80":"the command ended' in a.run(f"curl -s 127.0.0.1:{PORT}/v1/status").stdout,
               "others see vipd's words")


@pytest.mark.long
@needs(Redis)
def test_offer_tells_that_the_check_of_a_standby_fails(hosts):
    a, b = hosts
    redis = Redis()
    name = Name(a, redis)
    redis.start(b)
    redis.start(a, more=["--requirepass", PASSWORD, "--replicaof", b.address, "6379"])
    name.offer(b)
    name.start()
    name.wait(b)
    offer = ["offer", "db:6379", "--keep", "--primary", "--check=redis", f"--dir={a.dir}"]
    said = a.vipctl(*offer, json=False).stdout
    assert "no login: set the right user" in said and "rests" not in said
    name.wait(b, "primary-unclear")
    a.configure("redis", f'password = "{PASSWORD}"')
    name.wait(b)
    assert "this host rests (standby)" in a.vipctl(*offer, json=False).stdout


@needs(Redis)
@pytest.mark.parametrize("primary", [pytest.param("yes", marks=pytest.mark.long), "any",
                                     pytest.param("no", marks=pytest.mark.long)])
def test_a_server_passes_until_it_restarts_if_the_login_of_its_check_goes_wrong(hosts, primary):
    a, _ = hosts
    redis = Redis()
    redis.start(a)
    (a.dir / "services").mkdir()  # beside the state files, each of their changes would refresh the texts
    (a.dir / "services/db.conf").write_text(f"[db]\nvip = db:6379\nprimary = {primary}\ncheck = redis\n")
    a.start_vipd(masters=None, kernel="none", ipv6="no", services_dir=a.dir / "services", offers_dir="")

    def works():
        return a.api("/v1/table")[0]["verdict"] != "down"

    def warning():
        return "".join(str(p) for p in a.status()["problems"]["list"] if p["id"] == "check-login")

    wait_until(lambda: ": healthy" in a.vipd.output() or a.api("/v1/table")[0]["verdict"] == "ok", "it passes")
    a.run(["redis-cli", "config", "set", "requirepass", PASSWORD])
    a.run(["redis-cli", "-a", PASSWORD, "client", "kill", "type", "normal"])  # the session would stay logged in
    wait_until(lambda: "password for Redis in /etc/vipd/redis.conf" in warning(), "it warns")
    a.run("echo 'password = x' >/etc/vipd/redis.conf; chmod 644 /etc/vipd/redis.conf")
    wait_until(lambda: "chmod 600" in warning(), "it warns of the file")
    time.sleep(3)  # three failures would have ended the success
    assert works()
    if primary == "yes":
        a.run("echo 'pasword = x' >/etc/vipd/redis.conf; chmod 600 /etc/vipd/redis.conf")
        wait_until(lambda: "unknown key" in a.api("/v1/primaries")[0]["servers"][0]["output"], "the next mistake shows")
    redis.processes[a].stop()
    redis.start(a)
    wait_until(lambda: not works() and not warning(), "the success has ended")


@needs(Redis)
def test_a_database_moves_to_a_new_host_by_the_command(hosts):
    a, b = hosts
    name = Name(a, Redis())
    for h in hosts:
        name.db.start(h)
    name.offer(a)
    name.start()
    name.wait(a)
    name.offer(b)
    fix = name.wait(a, "primary-replaced")["fix"]
    assert f"{a.address}:6379 had the name last, and is not offered" in fix
    assert a.vipctl(*fix.split("run vipctl ")[1].split(), json=False).returncode == 0
    name.wait(b)


@pytest.mark.long
@pytest.mark.parametrize("restarts", [False, True], ids=["promoted", "restarted"])
@pytest.mark.parametrize("kind, own_check", [pytest.param(kind, own, marks=needs(kind)) for kind, own in [
    (Redis, False), (Postgres, False), (MariaDB, False), (MySQL, False), (Redis, True)]])
def test_a_restart_at_another_address_is_no_promotion(hosts, kind, own_check, restarts):
    a, b = hosts
    db = kind()
    name = Name(a, db)
    if own_check:
        (a.dir / "check").write_text(from_page("run="))
        name.check = f"/bin/sh {a.dir}/check {{}}"
    db.start(a)
    if kind is MariaDB:
        db.sql(a, f"grant replica monitor on *.* to vipd@'{a.address}' identified via mysql_native_password")
    db.start(b, a)
    name.offer(a, b)
    name.start()
    name.wait(a)
    wait_until(lambda: a.api("/v1/primaries")[0]["servers"][1]["check"] == "standby", "the other is a standby")
    time.sleep(1)  # until vipd has noted that; and MariaDB tells its start in seconds
    a.stop_vipd()
    db.processes[a].stop()
    db.promote(b)
    if restarts:
        db.processes[b].stop()
        (db.start if kind is Redis else db.launch)(b)
    a.expect("passes", db.name, db.port, at=b)
    name.start()
    if restarts:
        name.wait(a, "primary-replaced")
    else:
        name.wait(b)
