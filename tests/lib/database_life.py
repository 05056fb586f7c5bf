# SPDX-License-Identifier: GPL-2.0-or-later
"""Healthy databases on the hosts of a Provider, with the two names of docs/sources/databases.md. They need no
operator's command, whatever they go through."""
import contextlib
import itertools
import re
import signal
import time

import databases
from cluster import wait_until
from databases import PG, from_page
from failover import PATIENCE, settings_against_loss
from provider import MINUTE
from timing import in_time

# Seconds from a server's readiness until all nodes use it. That takes one or two checks.
BACK_WITHIN = 4


class Postgres(databases.Postgres):
    """It flushes as it does by default. `guided` adds the guide's settings."""

    def __init__(self, guided=False):
        super().__init__()
        self.settings = ["fsync=on", *(s.replace(" ", "").replace("'", "")
                                       for s in settings_against_loss("PostgreSQL") if guided)]

    def set_up(self, primary, standby):
        settings, self.settings = self.settings, []  # Without a standby, no write would end.
        self.start(primary)
        self.sql(primary, "grant pg_read_all_stats to vipd; create role app login; grant all on t to app")
        self.settings = settings
        self.stop(primary)
        self.bring_up(primary, True)
        self.start(standby, primary)

    def launch(self, node, *more):
        super().launch(node, *(f"--{s}" for s in self.settings), *more)

    def bring_up(self, node, is_primary):
        self.launch(node)
        wait_until(lambda: self.sql(node, "select 1", check=False).returncode == 0, "PostgreSQL runs", PATIENCE, 0.1)

    def stop(self, node):
        self.processes[node].stop(signal.SIGINT)

    def switch_over(self, primary, standby):
        self.stop(primary)
        self.promote(standby)
        self.start(primary, standby)

    def repair(self, standby, primary):
        """A standby never gets what its primary has not flushed, so it needs no repair."""

    def stored(self, node):
        return set(self.sql(node, "select id from t").stdout.split())

    def shell(self, server):
        return [PG / "psql", "-h", server.address, "-p", self.port, "-U", "app", "-XAtq", "-v", "ON_ERROR_STOP=1",
                "postgres"]

    @staticmethod
    def insert(key):
        return f"insert into t values (1, '{key}'); select '{key}' from pg_sleep(0.005);\n"


class MariaDB(databases.MariaDB):
    """It flushes as it does by default. `guided` adds the guide's settings."""
    SMALL = [o for o in databases.MariaDB.SMALL if "no-sync" not in o and "flush" not in o]

    def __init__(self, guided=False):
        super().__init__()
        self.guided = guided

    def settings(self):
        return [s for s in settings_against_loss("MariaDB") if "=" in s]

    def set_up(self, primary, standby):
        self.install(primary)
        self.launch(primary)
        self.create_users(primary)
        self.stop(primary)
        self.bring_up(primary, True)
        self.install(standby)
        self.bring_up(standby, False)
        self.follow(standby, primary)

    def bring_up(self, node, is_primary):
        options = [f"--{s.replace(' ', '')}" for s in self.settings() if is_primary or "_master_" not in s]
        self.launch(node, *options * self.guided, *["--read-only"] * (self.guided or not is_primary))
        if is_primary and self.guided:
            self.sql(node, "set global read_only = off")

    def stop(self, node):
        self.processes[node].stop(timeout=PATIENCE)

    def switch_over(self, primary, standby):
        self.step_down(primary, standby)
        self.promote(standby)
        self.follow(primary, standby)

    def has_given_up(self, standby):
        threads = re.search(r"\t(Yes|No|Connecting|Preparing)\t(Yes|No)\t", self.sql(standby, "show replica status"))
        return "No" in threads.groups()

    def repair(self, standby, primary):
        """A replica gives up if it is ahead, or if a log is torn. It then skips to the present. Returns True if so."""
        if self.has_given_up(standby):
            self.sql(standby, f"stop replica; {self.skip_to(primary)}; start replica")
            return True

    def skip_to(self, primary):
        return f"reset master; set global gtid_slave_pos = '{self.sql(primary, 'select @@gtid_binlog_pos')}'"

    def stored(self, node):
        return set(self.sql(node, "select id from d.t").split())

    def shell(self, server):
        return [self.client, "--no-defaults", "-h", server.address, "-u", "app", "-NBn"]

    @staticmethod
    def insert(key):
        return f"insert into d.t values ('{key}'); do sleep(0.005); select '{key}';\n"


class MySQL(databases.MySQL, MariaDB):
    """Only `guided` has GTIDs, which MySQL 8 has off by default."""

    def __init__(self, guided=False):
        super().__init__(guided)
        self.options = self.options if guided else ["--gtid-mode=off"]

    def settings(self):
        return []

    def create_users(self, node):
        super().create_users(node)
        self.sql(node, "create database d; create table d.t (id varchar(80) primary key); grant all on d.* to app")

    def follow(self, node, primary):
        self.sql(node, f"change replication source to source_host = '{primary.address}', source_user = 'copier',"
                       f"source_auto_position = {self.guided:d}, source_ssl = 1, source_connect_retry = 1;"
                       "start replica")
        wait_until(lambda: self.sql(node, "show tables from d", check=False), "the replica has the table", PATIENCE)

    def skip_to(self, primary):
        if self.guided:
            return "reset replica"
        file, position = self.sql(primary, "show binary log status").split()
        return f"reset replica; change replication source to source_log_file = '{file}', source_log_pos = {position}"


class Life:
    """The provider's `master` writes. `offer` replaces the guide's service file."""

    def __init__(self, provider, db, primary, *standbys, offer=None):
        self.provider, self.db, self.primary, self.standbys = provider, db, primary, list(standbys)
        self.serials, self.slowest = itertools.count(), 0
        name = "postgres" if db.name == "postgres" else "mariadb"
        self.names = f"{name}.", f"{name}-read."
        for host in primary, *standbys:
            (host.dir / "services/db.conf").write_text(
                offer or from_page(f"[{name}]").replace("check = mariadb", f"check = {db.name}"))
        provider.wait_used([primary], self.names[0])
        self.wait_well()

    def _statements(self, count):
        batch = next(self.serials)
        return "".join(self.db.insert(f"k{batch}-{i}") for i in range(count))

    def write(self):
        """Returns the key."""
        return self.provider.master.run(self.db.shell(self.primary), input=self._statements(1)).stdout.strip()

    @contextlib.contextmanager
    def load(self):
        """Up to 200 writes a second. Yields a set, which in the end has the keys that were acknowledged."""
        script, acknowledged = self.provider.dir / "load.sql", set()
        script.write_text(self._statements(10000))
        writer = self.provider.master.spawn(f"load-{next(self.serials)}",
                                            ["sh", "-c", 'exec "$@" <"$0"', script, *self.db.shell(self.primary)])
        wait_until(lambda: writer.output().startswith("k"), "the load has begun")
        yield acknowledged
        writer.kill()
        acknowledged.update(line for line in writer.output().split("\n")[:-1] if line.startswith("k"))

    def _wait_used(self, servers, name):
        began = time.monotonic()
        try:
            self.provider.wait_used(servers, name)
        except AssertionError:
            print(self.provider.running[0].vipctl("status", json=False).stdout)
            raise
        self.slowest = max(self.slowest, time.monotonic() - began)
        in_time(time.monotonic() - began, BACK_WITHIN, f"{name} leads to its servers")

    def wait_well(self):
        """Call it when the servers run. Returns whether a standby has needed a repair."""
        self._wait_used([self.primary], self.names[0])
        keys, repaired = {self.write()}, False

        def replicates(standby):
            nonlocal repaired
            if self.db.repair(standby, self.primary):
                repaired = True
                keys.add(self.write())
            return keys & self.db.stored(standby)
        for standby in self.standbys:
            wait_until(lambda standby=standby: replicates(standby), f"{standby.name} replicates", PATIENCE, 0.2)
        self._wait_used(self.standbys, self.names[1])
        return repaired

    def assert_steady(self, seconds, hosts=None):
        wanted = [{self.primary.address}, {host.address for host in self.standbys}]
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for host in hosts or self.provider.running:
                assert [host.used(name) for name in self.names] == wanted, host.vipctl("status", json=False).stdout
            time.sleep(0.1)

    def work(self, minutes=2):
        """vipd sees busy minutes, in which both names must stay as they are."""
        with self.load():
            for _ in range(minutes):
                self.provider.skip(MINUTE + 1)
                self.assert_steady(2)

    def restart(self):
        self.db.stop(self.primary)
        self.db.bring_up(self.primary, True)
        self.wait_well()

    def switch_over(self):
        self.db.switch_over(self.primary, self.standbys[0])
        self.primary, self.standbys[0] = self.standbys[0], self.primary
        self.wait_well()
