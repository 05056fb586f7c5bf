# SPDX-License-Identifier: GPL-2.0-or-later
"""Debian's PostgreSQL, Redis and MariaDB on the nodes of a Cluster, with the service files of
docs/sources/databases.md, and a client that writes to them all the time."""
import collections
import contextlib
import os
import pathlib
import re
import shutil
import signal
import sys
import time

import postmortem
from cluster import wait_until

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "sources/databases.md"
# The files that the manual of release 0.3.0 told users to write. Their checks have no word for "standby".
OWN_CHECKS = pathlib.Path(__file__).with_name("own_checks")
PG = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin/postgres"), default=pathlib.Path("/missing/postgres")).parent

# `kind` is "new" or "open" (the connection), `outcome` "written", "readonly" or "failed", `server` an address or "-".
Write = collections.namedtuple("Write", "time kind outcome server")


def from_page(words):
    """The block of code that has these words."""
    (block,) = [b for b in re.findall(r"^```\w+\n(.*?)^```", PAGE.read_text(), re.M | re.S) if words in b]
    return block


@contextlib.contextmanager
def full_slots(node, port, greeting):
    script = pathlib.Path(__file__).with_name("fill_slots.py")
    process = node.spawn(f"fill-{node.name}-{time.monotonic()}",
                         [sys.executable, script, node.address, port, greeting.encode("latin-1").hex()])
    wait_until(lambda: "full" in process.output(), f"{node.name} has no free slot", 120)
    yield process
    process.stop()


def write_secret(path, text):
    """A check's file."""
    path.touch(mode=0o600)
    path.write_text(text)
    return path


class Database:
    login = ""  # of the Writer: a role, or a password
    write_pause = 0.05  # seconds between two writes of one kind

    def __init__(self):
        self.processes = {}

    def section(self, own_check=False):
        text = (OWN_CHECKS / f"{self.name}.conf" if own_check else PAGE).read_text()
        return re.search(rf"^\[{self.name}\]\n(?:\w.*\n)+", text, re.M)[0]

    def vip(self, node):
        def address():
            return next(v["address"] for v in node.api("/v1/table")
                        if v["port"] == self.port and "-read." not in v["vip"])
        return f"{address()}:{self.port}"


class Redis(Database):
    name, port, installed = "redis", 6379, bool(shutil.which("redis-server"))
    FILL = "SELECT 0\r\n"

    def start(self, node, primary=None, more=()):
        self.processes[node] = node.spawn(f"redis-{node.name}", [
            "redis-server", "--save", "", "--protected-mode", "no", "--dir", node.dir,
            "--repl-diskless-sync-delay", "0", *more])
        wait_until(lambda: node.run(["redis-cli", "ping"], check=False).stdout, f"Redis runs on {node.name}")
        if primary:
            self.follow(node, primary)

    def follow(self, node, primary):
        node.run(["redis-cli", "replicaof", primary.address, self.port])

    def promote(self, node):
        node.run(["redis-cli", "replicaof", "no", "one"])

    def step_down(self, node, successor):
        self.follow(node, successor)


class Postgres(Database):
    name, port, installed = "postgres", 5432, PG.exists()
    FILL = "\0\0\0\x24\0\3\0\0user\0app\0database\0postgres\0\0"
    FILL_RESERVED = "\0\0\0\x29\0\3\0\0user\0postgres\0database\0postgres\0\0"  # as the superuser
    listen = "*"  # "{}" stands for the node's address
    AS_USER = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]

    def data(self, node):
        return node.cluster.dir / f"data-{node.name}"

    def start(self, node, primary=None):
        data = self.data(node)
        node.cluster.dir.chmod(0o755)
        shutil.rmtree(data, ignore_errors=True)
        data.mkdir(mode=0o700)
        shutil.chown(data, "postgres")
        if primary:
            self.run(node, "pg_basebackup", "-h", primary.address, "-D", data, "-R", "-N", "--checkpoint=fast")
        else:
            self.run(node, "initdb", "-D", data, "--no-sync", "--no-locale", "-A", "trust")
            with open(data / "pg_hba.conf", "a") as hba:
                hba.write("host all,replication all 10.0.0.0/24 trust\n")
        self.launch(node)
        wait_until(lambda: self.sql(node, "select 1", check=False).returncode == 0, f"PostgreSQL runs on {node.name}")
        if not primary:
            self.sql(node, "create role vipd login; create table t (n int, id text)")

    def launch(self, node, *more, environment=()):
        self.processes[node] = node.spawn(f"postgres-{node.name}", self.AS_USER + [
            "env", *environment, PG / "postgres", "-D", self.data(node), "-h", self.listen.format(node.address),
            "-k", "", "-F", "-B", "8MB", "-c", "dynamic_shared_memory_type=mmap", *more])

    def run(self, node, program, *arguments, check=True):
        return node.run(self.AS_USER + ["env", "-C", "/", PG / program, *arguments], check=check, timeout=120)

    def sql(self, node, text, check=True):
        return self.run(node, "psql", "-h", "127.0.0.1", "-XAtc", text, check=check)

    def follow(self, node, primary):
        self.processes[node].stop(signal.SIGINT)
        self.start(node, primary)

    def promote(self, node):
        self.run(node, "pg_ctl", "-D", self.data(node), "promote")

    def step_down(self, node, successor):
        self.processes[node].stop(signal.SIGINT)


class MariaDB(Database):
    """With its defaults, but small. root logs in by the Unix socket, as on Debian."""
    name, port, login, installed = "mariadb", 3306, "app", bool(shutil.which("mariadbd"))
    # The answer to the server's greeting, for the user app without a password.
    FILL = "\x25\0\0\1" + "\1\x82\0\0" + "\0\0\0\1" + "\x08" + "\0" * 23 + "app\0\0"
    SMALL = ["--no-defaults", "--user=root", "--innodb-buffer-pool-size=16M", "--innodb-log-file-size=8M",
             "--innodb-use-native-aio=0", "--innodb-flush-method=fsync", "--key-buffer-size=1M", "--debug-no-sync",
             "--aria-pagecache-buffer-size=4M", "--innodb-flush-log-at-trx-commit=2"]
    server, client, options = "mariadbd", "mariadb", ()
    socket = "{}/mysqld.sock"  # "{}" stands for the node's folder

    def data(self, node):
        return node.cluster.dir / f"mariadb-{node.name}"

    def install(self, node):
        empty = node.cluster.dir / "mariadb-empty"
        if not empty.exists():
            node.run(["mariadb-install-db", *self.SMALL, f"--datadir={empty}", "--skip-test-db", "--force"],
                     timeout=300)
        shutil.copytree(empty, self.data(node))

    def launch(self, node, *more):
        self.processes[node] = node.spawn(f"mariadb-{node.name}", [
            "env", f"PATH=/usr/sbin:/usr/bin:{pathlib.Path(__file__).parent}",  # for wsrep_sst_position
            self.server, *self.SMALL, f"--datadir={self.data(node)}", f"--socket={self.socket.format(node.dir)}",
            f"--server-id={node.address.split('.')[-1]}", "--log-bin=log", "--relay-log=relay", "--log-slave-updates",
            "--skip-name-resolve", *self.options, *more])
        wait_until(lambda: self.sql(node, "select 1", check=False) == "1", f"MariaDB runs on {node.name}", 120, 0.1)

    def create_users(self, node):
        self.sql(node, "create user app, vipd@'127.0.0.1', copier; grant replication slave on *.* to copier;"
                       "grant replica monitor on *.* to vipd@'127.0.0.1'; create database d;"
                       "create table d.t (id varchar(80) primary key); grant all on d.* to app")

    def start(self, node, primary=None, more=()):
        self.install(node)
        self.launch(node, *more)
        if primary:
            self.follow(node, primary)
        else:
            self.create_users(node)

    def sql(self, node, text, check=True):
        command = [self.client, "--no-defaults", "-S", self.socket.format(node.dir), "-NBe", text]
        return node.run(command, check=check).stdout.strip()

    def follow(self, node, primary):
        """A former primary that has writes of its own begins anew."""
        last = self.sql(node, "select @@gtid_binlog_pos").split("-")[1:]
        known = dict(gtid.split("-")[1:] for gtid in self.sql(primary, "select @@gtid_binlog_state").split(","))
        if last and int(last[1]) > int(known.get(last[0], 0)):
            self.processes[node].kill()
            shutil.rmtree(self.data(node))
            self.install(node)
            self.launch(node, "--read-only")
        self.sql(node, f"stop replica; set global read_only = on; change master to master_host = '{primary.address}',"
                       "master_user = 'copier', master_use_gtid = current_pos, master_connect_retry = 1; start replica")
        position = self.sql(primary, "select @@gtid_binlog_pos")
        # The wait counts only replicated writes, and a former primary has made the last one itself.
        if position != self.sql(node, "select @@gtid_current_pos"):
            assert self.sql(node, f"select master_gtid_wait('{position}', 50)") == "0"

    def promote(self, node):
        self.sql(node, "stop replica; reset replica all; set global read_only = off")

    def step_down(self, node, successor):
        position = self.sql(node, "set global read_only = on; select @@gtid_binlog_pos")
        assert self.sql(successor, f"select master_gtid_wait('{position}', 50)") == "0"


class MySQL(MariaDB):
    """With its defaults for logins and TLS, and with GTIDs."""
    server = pathlib.Path(os.environ.get("VIPD_MYSQLD") or "/nonexistent")
    name, installed, client = "mysql", server.exists(), server.with_name("mysql")
    SMALL = ["--no-defaults", "--user=root", "--innodb-buffer-pool-size=16M", "--innodb-redo-log-capacity=8M",
             "--innodb-use-native-aio=0", "--mysqlx=off", "--performance-schema=off", "--secure-file-priv=NULL"]
    options = ("--gtid-mode=on", "--enforce-gtid-consistency")
    FILL = "\x3b\0\0\1" + "\1\x82\x08\0" + "\0\0\0\1" + "\x08" + "\0" * 23 + "app\0\0caching_sha2_password\0"

    def install(self, node):
        node.run([self.server, *self.SMALL, f"--datadir={self.data(node)}", "--initialize-insecure"], timeout=300)

    def create_users(self, node):
        self.sql(node, "create user app, vipd, copier; grant replication slave on *.* to copier;"
                       "grant replication client on *.* to vipd")

    def follow(self, node, primary):
        self.sql(node, f"set global read_only = on; change replication source to source_host = '{primary.address}',"
                       "source_user = 'copier', source_auto_position = 1, source_ssl = 1; start replica")
        position = self.sql(primary, "select @@gtid_executed")
        assert self.sql(node, f"select wait_for_executed_gtid_set('{position}', 50)") == "0"


class Galera(MariaDB):
    name, installed = "galera", MariaDB.installed and pathlib.Path("/usr/lib/galera/libgalera_smm.so").exists()

    def join(self, node, servers, *more):
        self.launch(node, "--wsrep-on=ON", "--wsrep-provider=/usr/lib/galera/libgalera_smm.so", "--binlog-format=ROW",
                    "--wsrep-cluster-address=gcomm://" + ",".join(s.address for s in servers),
                    f"--wsrep-node-address={node.address}", f"--wsrep-node-name={node.name}",
                    "--wsrep-provider-options=gcache.size=16M", "--wsrep-sst-method=position", *more)
        wait_until(lambda: self.is_synced(node), f"{node.name} is synced", 120, 0.1)

    def is_synced(self, node):
        return self.sql(node, "show status like 'wsrep_local_state_comment'", check=False).endswith("Synced")


class Writer:
    """Writes again and again by a new connection, and by one that it keeps open as long as it can."""

    def __init__(self, node, database, target=None, patience=2):
        script = pathlib.Path(__file__).with_name("write_always.py")
        self.target = target or database.vip(node)
        self.process = node.spawn(f"writer-{node.name}-{self.target}", [
            sys.executable, script, database.name, self.target, database.login, patience, database.write_pause])
        postmortem.follow(node.netns, self.process.log, expected=True)

    def id_of(self, write):
        """What the database has stored of it."""
        return f"{self.target}/{write.kind}/{write.time:.3f}"

    def writes(self, since=0):
        lines = [line for line in self.process.log.read_text().split("\n")[:-1] if not line.startswith("lost: ")]
        return [w for w in (Write(float(t), *rest) for t, *rest in map(str.split, lines)) if w.time >= since]

    def wait_written(self, server, since):
        """Until both kinds of connections write there. Returns the time of the first new one."""
        def first(kind):
            return next((w.time for w in self.writes(since) if w[1:] == (kind, "written", server.address)), None)
        wait_until(lambda: first("new") and first("open"), f"writes reach {server.name}")
        return first("new")
