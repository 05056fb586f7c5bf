# SPDX-License-Identifier: GPL-2.0-or-later
"""The names of a database lead to no server that lacks its data: a restored or empty primary, or a stuck standby."""
import itertools
import pathlib
import re
import shutil
import signal
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from cluster import VIPD, wait_until
from database_hosts import needs
from databases import MariaDB, MySQL, Postgres, Redis, from_page
from provider import MINUTE, Provider
from releases import LAST_VIPD

pytestmark = pytest.mark.long


class PostgresServers(Postgres):
    section_name, table = "postgres", "t"

    def stop(self, host):
        self.processes[host].stop(signal.SIGINT)

    def crash(self, host):
        self.processes[host].stop(signal.SIGQUIT)

    def resume(self, host, *more):
        self.launch(host, *more)
        wait_until(lambda: self.sql(host, "select 1", check=False).returncode == 0, "PostgreSQL runs")

    def hold_up(self, host):
        """Returns the function that ends that."""
        self.sql(host, "select pg_wal_replay_pause()")
        return lambda: self.sql(host, "select pg_wal_replay_resume()")


class MariaDBServers(MariaDB):
    section_name, table = "mariadb", "d.t"

    def stop(self, host):
        self.processes[host].stop(timeout=60)

    def crash(self, host):
        self.processes[host].kill()

    def resume(self, host, *more):
        self.launch(host, *more)

    def hold_up(self, host):
        backup = host.spawn("backup", [self.client, "--no-defaults", "-S", self.socket.format(host.dir), "-e",
                                       "flush tables with read lock; select sleep(300)"])
        wait_until(lambda: self.find_backup(host), "the backup has its lock")
        return lambda: (self.sql(host, f"kill {self.find_backup(host)}"), backup.kill())

    def find_backup(self, host):
        return self.sql(host, "select id from information_schema.processlist where info like 'select sleep%'")


class MySQLServers(MariaDBServers, MySQL):
    def create_users(self, node):
        super().create_users(node)
        self.sql(node, "create database d; create table d.t (id varchar(80) primary key)")


class MySQLWithoutGtids(MySQLServers):
    options = ("--gtid-mode=off",)

    def follow(self, node, primary):
        self.sql(node, f"set global read_only = on; change replication source to source_host = '{primary.address}',"
                       "source_user = 'copier', source_auto_position = 0, source_ssl = 1; start replica")


class PerconaServers(MySQLWithoutGtids):
    """A MySQL whose checks see the two LSNs of Percona Server. They are 5 MB apart, and about to gain a digit."""
    TURN = 10 ** 9

    def create_users(self, node):
        super().create_users(node)
        status = "performance_schema.global_status"
        flushed = "variable_name = 'Innodb_redo_log_flushed_to_disk_lsn'"
        shift = self.TURN - 1_000_000 - int(self.sql(node, f"select variable_value from {status} where {flushed}"))
        self.sql(node, f"""create view d.status as select * from {status} where variable_name not like '%lsn'
            union select 'Innodb_lsn_flushed', concat(variable_value + {shift}) from {status} where {flushed}
            union select variable_name, concat(variable_value + {shift} - 5000000) from {status}
                where variable_name = 'Innodb_redo_log_checkpoint_lsn'; grant select on d.status to vipd""")

    def flushed(self, host):
        return int(self.sql(host, "select variable_value from d.status where variable_name = 'Innodb_lsn_flushed'"))

    @staticmethod
    def wrap(provider, vipd):
        """Returns a program that runs this vipd with a client that asks the view."""
        folder = pathlib.Path(tempfile.mkdtemp(dir=provider.dir))
        (folder / "mariadb").write_text(
            '#!/bin/bash\nfrom=performance_schema.global_status\n'
            'exec /usr/bin/mariadb "${@//$from/d.status}" < <(exec sed -u "s/$from/d.status/g")\n')
        (folder / "vipd").write_text(
            f"""#!/bin/sh\nexec unshare -m sh -c 'mount --bind "$0" /usr/local/sbin && exec "$@"' """
            f'{folder} {vipd} "$@"\n')
        for file in folder.iterdir():
            file.chmod(0o755)
        return folder / "vipd"


POSTGRES = pytest.param(PostgresServers, marks=needs(Postgres), id="postgres")
MARIADB = pytest.param(MariaDBServers, marks=needs(MariaDB), id="mariadb")
MYSQL = pytest.param(MySQLServers, marks=needs(MySQL), id="mysql")
NO_GTIDS = pytest.param(MySQLWithoutGtids, marks=needs(MySQL), id="mysql-without-gtids")
needs_last_release = pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")


class Team:
    """A client, a primary and its standby, with the guide's two names."""

    def __init__(self, provider, kind, clients_vipd=VIPD, servers_vipd=VIPD):
        self.provider, self.db, self.keys = provider, kind(), itertools.count()
        self.client = provider.add(program=clients_vipd)
        self.standby, self.primary = (provider.add(program=servers_vipd) for _ in range(2))
        self.db.start(self.primary)
        self.db.start(self.standby, self.primary)
        for host in self.primary, self.standby:
            (host.dir / "services/db.conf").write_text(from_page(f"[{self.db.section_name}-read]"))
        self.wait_writes(self.primary)
        self.wait_reads(self.standby)

    def wait_writes(self, *hosts):
        self.provider.wait_used(hosts, f"{self.db.section_name}.")

    def wait_reads(self, host):
        self.provider.wait_used([host], f"{self.db.section_name}-read.")

    def name(self):
        return self.client.api("/v1/primaries")[0]

    def status(self):
        return " ".join(self.client.vipctl("status", json=False).stdout.split())

    def progress(self, host=None):
        """The line of the record that a host has stored."""
        return re.findall(rb"^progress .*", ((host or self.client).dir / "documents").read_bytes(), re.M)[-1:]

    def write(self):
        rows = ",".join(f"('{next(self.keys):080}')" for _ in range(1000))
        self.db.sql(self.primary, f"insert into {self.db.table} (id) values {rows}")

    def pass_minute(self):
        time.sleep(3)  # for the checks, and for InnoDB's flush
        self.provider.skip(MINUTE + 1)
        time.sleep(2)

    def back_up(self):
        self.db.stop(self.primary)
        self.primary.run(["cp", "-a", self.db.data(self.primary), self.provider.dir / "other"])
        self.db.resume(self.primary)
        self.wait_writes(self.primary)

    def swap_data(self, *options):
        """Exchanges the stopped primary's data with the folder `other`, and starts it."""
        data, other = self.db.data(self.primary), self.provider.dir / "other"
        aside = data.rename(self.provider.dir / "aside")
        other.rename(data)
        aside.rename(other)
        time.sleep(1)  # MariaDB and MySQL tell their start in whole seconds.
        self.db.resume(self.primary, *options)

    def replace_vipd(self, host, program):
        host.stop_vipd()
        host.program = program
        host.start()

    def expect_steady(self, seconds):
        name, end = self.db.section_name, time.monotonic() + seconds
        while time.monotonic() < end:
            used = self.client.used(f"{name}."), self.client.used(f"{name}-read.")
            assert used == ({self.primary.address}, {self.standby.address}), self.status()
            time.sleep(0.1)

    def expect_no_reads(self, host, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            assert host.address not in self.client.used(f"{self.db.section_name}-read.")

    def wait_barred(self):
        wait_until(lambda: self.name()["problem"] == "primary-replaced", "the primary is barred")
        self.wait_writes()


@pytest.fixture
def provider():
    with Provider() as provider:
        yield provider


@pytest.mark.parametrize("kind", [POSTGRES, MARIADB, MYSQL, NO_GTIDS])
def test_a_restored_primary_is_barred_until_its_data_is_back(provider, kind):
    team = Team(provider, kind)
    team.back_up()
    team.write()
    team.db.stop(team.primary)  # MySQL makes a checkpoint then
    team.db.resume(team.primary)
    team.wait_writes(team.primary)
    team.write()
    time.sleep(3)
    team.db.crash(team.primary)
    team.wait_writes()
    team.swap_data()
    team.wait_barred()
    assert "older data" in team.status() and f":{team.db.port} {team.primary.address}, and rebuild" in team.status()
    team.db.crash(team.primary)
    team.swap_data()
    team.wait_writes(team.primary)


@pytest.mark.parametrize("kind", [MARIADB, NO_GTIDS])
def test_an_empty_primary_is_barred_until_an_operator_accepts_it(provider, kind):
    team = Team(provider, kind)
    team.write()
    team.db.stop(team.primary)
    team.db.resume(team.primary)
    team.wait_writes(team.primary)
    for host in team.standby, team.primary:
        team.db.crash(host)
    shutil.rmtree(team.db.data(team.primary))
    team.db.start(team.primary)
    team.wait_barred()
    team.client.vipctl("primary", "mariadb", team.primary.address)
    team.wait_writes(team.primary)


@needs(MariaDB)
def test_a_binary_log_that_has_lost_its_end_bars_nobody(provider):
    """A power cut does that, unless the server has sync_binlog."""
    team = Team(provider, MariaDBServers)
    team.write()
    team.pass_minute()
    log = team.db.data(team.primary) / team.db.sql(team.primary, "show master status").split()[0]
    synced, before = log.read_bytes(), team.db.sql(team.primary, "select @@gtid_binlog_pos")
    team.write()
    team.pass_minute()
    team.db.crash(team.primary)
    team.wait_writes()
    log.write_bytes(synced)
    team.db.resume(team.primary)
    assert team.db.sql(team.primary, "select @@gtid_binlog_pos") == before
    team.wait_writes(team.primary)


@needs(MariaDB)
def test_a_binary_log_that_was_reset_just_before_a_restart_bars_nobody(provider):
    team = Team(provider, MariaDBServers)
    for _ in range(2):
        team.write()
        team.pass_minute()
    team.db.sql(team.primary, "reset master; flush privileges; shutdown")
    team.db.stop(team.primary)
    team.wait_writes()
    team.db.resume(team.primary)
    team.wait_writes(team.primary)


def gain_digit(team):
    assert team.db.flushed(team.primary) < team.db.TURN
    while team.db.flushed(team.primary) < team.db.TURN:
        team.write()


@needs(MySQL)
def test_a_new_digit_bars_no_percona_server(provider):
    team = Team(provider, PerconaServers, servers_vipd=PerconaServers.wrap(provider, VIPD))
    team.pass_minute()
    assert int(team.progress()[0].split()[7]) <= team.db.flushed(team.primary) - 5_000_000, "it is the checkpoint"
    gain_digit(team)
    team.expect_steady(4)


@needs(MySQL)
@needs_last_release
def test_a_flushed_lsn_from_the_last_release_bars_only_older_data(provider):
    """The other two nodes stay with that release."""
    team = Team(provider, PerconaServers, LAST_VIPD, PerconaServers.wrap(provider, LAST_VIPD))
    team.back_up()
    team.db.sql(team.standby, "stop replica; start replica")  # It would connect only after a minute.
    team.write()
    team.pass_minute()
    team.wait_reads(team.standby)
    team.replace_vipd(team.primary, PerconaServers.wrap(provider, VIPD))
    team.expect_steady(3)
    team.pass_minute()
    team.db.crash(team.primary)
    team.wait_writes()
    team.db.resume(team.primary)
    team.wait_writes(team.primary)
    assert team.name()["term"] == 1, "it was never barred"
    team.db.crash(team.primary)
    team.swap_data()
    team.wait_barred()


@needs(MySQL)
@needs_last_release
def test_the_upgrade_ends_a_bar_for_a_new_digit(provider):
    team = Team(provider, PerconaServers, LAST_VIPD, PerconaServers.wrap(provider, LAST_VIPD))
    team.pass_minute()
    gain_digit(team)
    team.wait_barred()
    team.replace_vipd(team.primary, PerconaServers.wrap(provider, VIPD))
    team.wait_writes(team.primary)
    team.wait_reads(team.standby)
    team.expect_steady(3)


@pytest.mark.parametrize("kind", [POSTGRES, MARIADB, MYSQL])
def test_a_standby_that_is_held_up_gets_no_reads(provider, kind):
    team = Team(provider, kind)
    go_on = team.db.hold_up(team.standby)
    team.write()
    team.pass_minute()
    team.wait_reads(team.standby)
    team.pass_minute()
    team.wait_reads(team.primary)
    assert team.name()["problem"] == "primary-not-followed"
    if kind is PostgresServers:
        team.db.stop(team.primary)
        wait_until(lambda: "promoting it loses them" in team.name()["fix"], "the advice warns of the standby")
        team.db.resume(team.primary)
    go_on()
    team.wait_reads(team.standby)


@pytest.mark.parametrize("kind", [MARIADB, MYSQL, NO_GTIDS])
def test_a_delay_that_lasts_counts_whatever_the_position(provider, kind):
    """MariaDB writes in another domain, and MySQL's replica has transactions of its own."""
    team = Team(provider, kind)
    if kind is MariaDBServers:
        team.db.sql(team.primary, "set global gtid_domain_id = 1")
    else:
        team.db.sql(team.standby, "create database own; drop database own")
    team.pass_minute()
    go_on = team.db.hold_up(team.standby)
    team.db.sql(team.primary, "set binlog_format = row, timestamp = unix_timestamp() - 200;"
                              "insert into d.t values ('old')")
    team.expect_steady(4)  # So far, this may be a long transaction that has just committed.
    team.pass_minute()
    team.wait_reads(team.primary)
    go_on()
    team.wait_reads(team.standby)


def restart_unchecked(team, start, work=None):
    team.primary.stop_vipd()
    if work:
        work()
        time.sleep(2)
    team.db.crash(team.primary)
    for host in team.provider.running:
        wait_until(lambda host=host: "has stopped" in (host.api("/v1/primaries")[0]["text"] or ""),
                   f"{host.name} sees the closed port")
    time.sleep(1)
    start()


@needs(Postgres)
def test_older_data_without_vipd_gets_no_connections(provider):
    def refuses(seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            assert not team.client.used("postgres.")
            assert team.primary.address not in team.client.used("postgres-read.")
    team = Team(provider, PostgresServers)
    team.db.sql(team.primary, "grant pg_read_all_stats to vipd")
    team.back_up()
    team.write()
    wait_until(lambda: team.db.sql(team.standby, "select count(*) from t").stdout == "1000\n", "the standby has all")
    team.pass_minute()
    restart_unchecked(team, team.swap_data)
    wait_until(lambda: "has restarted without its vipd" in team.status(), "status explains it")
    refuses(7)  # The standby tries again every 5 s.
    with ThreadPoolExecutor() as pool:
        watching = pool.submit(refuses, 4)
        team.primary.start()
        watching.result()
    team.wait_barred()


@pytest.mark.parametrize("kind, written", [
    pytest.param(PostgresServers, "after", marks=needs(Postgres), id="postgres-written-without-vipd"),
    pytest.param(MariaDBServers, "before", marks=needs(MariaDB), id="mariadb-written-just-before")])
def test_a_restore_while_vipd_is_stopped_is_barred(provider, kind, written):
    team = Team(provider, kind)
    if kind is PostgresServers:
        team.db.sql(team.primary, "grant pg_read_all_stats to vipd")
    team.back_up()
    team.db.stop(team.standby)  # It would connect only at its next try.
    team.db.resume(team.standby, *["--read-only"] * (kind is MariaDBServers))
    time.sleep(3)
    if written == "before":
        team.write()
        time.sleep(4)
    restart_unchecked(team, team.swap_data, team.write if written == "after" else None)
    time.sleep(5)
    with ThreadPoolExecutor() as pool:
        watching = pool.submit(team.expect_no_reads, team.primary, 4)
        team.primary.start()
        watching.result()
    team.wait_barred()
    if kind is MariaDBServers:
        return
    team.wait_reads(team.standby)
    # The standby stays ahead, but that no longer counts when an operator has accepted the loss.
    team.client.vipctl("primary", "postgres", team.primary.address)
    team.wait_writes(team.primary)
    time.sleep(3)
    team.db.crash(team.primary)
    team.wait_writes()
    team.db.resume(team.primary)
    team.wait_writes(team.primary)


@pytest.mark.parametrize("kind", [POSTGRES, MARIADB])
def test_a_restored_holder_gets_no_reads_before_it_is_writable(provider, kind):
    team = Team(provider, kind)
    team.back_up()
    team.write()
    time.sleep(4)
    team.db.stop(team.primary)
    team.wait_writes()
    time.sleep(2)
    options = ["--read-only"]
    if kind is PostgresServers:
        (provider.dir / "other/standby.signal").touch()
        options = ["-c", "restore_command=false"]
    else:
        team.db.sql(team.standby, "stop replica")  # Now no server passes the check for reads.
    with ThreadPoolExecutor() as pool:
        starting = pool.submit(team.swap_data, *options)
        while not starting.done():
            team.expect_no_reads(team.primary, 0.1)
        starting.result()
    team.expect_no_reads(team.primary, 6)
    assert "came back with older data" in team.name()["text"]
    assert "promote the standby that has the most" in team.name()["fix"]
    if kind is MariaDBServers:
        return
    team.db.promote(team.standby)
    team.wait_writes(team.standby)
    team.expect_no_reads(team.primary, 4)
    team.db.promote(team.primary)
    wait_until(lambda: team.name()["problem"] == "several-primaries", "both are primaries")
    assert "may be empty" in team.name()["text"] and "vipctl primary" not in team.name()["fix"]


@needs(Redis)
def test_no_advice_promotes_a_master_that_came_back_as_an_empty_replica(provider):
    db, (client, replica, master) = Redis(), (provider.add() for _ in range(3))
    db.start(master)
    db.start(replica, master)
    for host in master, replica:
        (host.dir / "services/db.conf").write_text(db.section())
    provider.wait_used([master], "redis.")
    db.processes[master].kill()
    db.start(master, more=["--replicaof", client.address, db.port])
    wait_until(lambda: "is a standby now" in (client.api("/v1/primaries")[0]["text"] or ""), "it is a replica")
    advice, _, warning = client.api("/v1/primaries")[0]["fix"].partition(". ")
    assert "newest data" in advice and ":6379" not in advice and "may be empty" in warning


@needs(Postgres)
@pytest.mark.parametrize("returns", ["standby", "vipd"])
def test_a_restart_without_vipd_waits_for_a_standby_or_that_vipd(provider, returns):
    team = Team(provider, PostgresServers)
    team.db.sql(team.primary, "grant pg_read_all_stats to vipd")
    team.db.stop(team.standby)
    restart_unchecked(team, lambda: team.db.resume(team.primary))
    wait_until(lambda: "has restarted without its vipd" in team.status(), "status explains it")
    team.wait_writes()
    wait_until(lambda: team.primary.address not in team.client.used("postgres-read."), "it gets no reads")
    if returns == "vipd":
        team.primary.start()
    else:
        team.db.resume(team.standby)
    team.wait_writes(team.primary)


@pytest.mark.parametrize("kind", [POSTGRES, MARIADB, MYSQL])
def test_only_writes_change_the_record_and_only_once_a_minute(provider, kind):
    def stays(work):
        before = team.progress()
        work()
        return before == team.progress()
    team = Team(provider, kind)
    team.pass_minute()
    assert stays(lambda: [(team.write(), time.sleep(1)) for _ in range(5)])
    assert not stays(team.pass_minute)
    wait_until(lambda: stays(team.pass_minute), "the server has ended its own writes", 90)
    assert stays(team.pass_minute)


@needs(MariaDB)
@needs_last_release
def test_a_node_of_the_last_release_obeys_the_bar_and_keeps_the_record(provider):
    team = Team(provider, MariaDBServers, LAST_VIPD)
    team.back_up()
    team.write()
    team.pass_minute()
    for program in VIPD, LAST_VIPD:  # Each reads what the other has stored.
        team.replace_vipd(team.client, program)
        team.wait_writes(team.primary)
    team.db.crash(team.primary)
    team.swap_data()
    team.wait_barred()
    team.client.vipctl("primary", "mariadb", team.primary.address)
    team.wait_writes(team.primary)
    wait_until(lambda: team.progress() == team.progress(team.primary) and team.progress()[0].split()[3] == b"2",
               "the old node stores the position of the new term")
    time.sleep(2)
    before = [(host.dir / "documents").read_bytes() for host in provider.running]
    time.sleep(3)
    assert [(host.dir / "documents").read_bytes() for host in provider.running] == before
