# SPDX-License-Identifier: GPL-2.0-or-later
"""Debian's PostgreSQL and Redis on the nodes of a Cluster, with the service files of docs/sources/databases.md, and
a client that writes to them all the time."""
import collections
import pathlib
import re
import shutil
import signal
import sys

import postmortem
from cluster import wait_until

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "sources/databases.md"
PG = pathlib.Path("/usr/lib/postgresql/15/bin")

# `kind` is "new" or "open" (the connection), `outcome` "written", "readonly" or "failed", `server` an address or "-".
Write = collections.namedtuple("Write", "time kind outcome server")


def from_page(words):
    """The block of code that has these words."""
    (block,) = [b for b in re.findall(r"^```\w+\n(.*?)^```", PAGE.read_text(), re.M | re.S) if words in b]
    return block


class Database:
    login = ""  # of the Writer: a role, or a password

    def __init__(self):
        self.processes = {}

    def section(self):
        return re.search(rf"^\[{self.name}\]\n(?:\w.*\n)+", PAGE.read_text(), re.M)[0]

    def vip(self, node):
        def address():
            return next(v["address"] for v in node.api("/v1/table")
                        if v["port"] == self.port and "-read." not in v["vip"])
        return f"{address()}:{self.port}"


class Redis(Database):
    name, port, installed = "redis", 6379, bool(shutil.which("redis-server"))

    def start(self, node, primary=None):
        self.processes[node] = node.spawn(f"redis-{node.name}", [
            "redis-server", "--save", "", "--protected-mode", "no", "--dir", node.dir,
            "--repl-diskless-sync-delay", "0"])
        wait_until(lambda: "PONG" in node.run(["redis-cli", "ping"], check=False).stdout, f"Redis runs on {node.name}")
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
        self.processes[node] = node.spawn(f"postgres-{node.name}", self.AS_USER + [
            PG / "postgres", "-D", data, "-h", self.listen.format(node.address), "-k", "", "-F", "-B", "8MB",
            "-c", "dynamic_shared_memory_type=mmap"])
        wait_until(lambda: self.sql(node, "select 1", check=False).returncode == 0, f"PostgreSQL runs on {node.name}")
        if not primary:
            self.sql(node, "create role vipd login; create table t (n int, id text)")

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


class Writer:
    """Writes 20 times a second by a new connection, and by one that it keeps open as long as it can."""

    def __init__(self, node, database, target=None):
        script = pathlib.Path(__file__).with_name("write_always.py")
        self.target = target or database.vip(node)
        self.process = node.spawn(f"writer-{node.name}-{self.target}",
                                  [sys.executable, script, database.name, self.target, database.login])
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
