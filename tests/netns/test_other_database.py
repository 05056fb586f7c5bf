# SPDX-License-Identifier: GPL-2.0-or-later
"""A PostgreSQL that was made anew does not get the name of a primary."""
import re
import signal
import time

import pytest
from cluster import VIPD, wait_until
from database_hosts import needs
from databases import Postgres
from provider import MINUTE, Provider

pytestmark = needs(Postgres)


class Team:
    """A client, a primary and its standby."""

    def __init__(self, provider, clients_vipd=VIPD):
        self.provider, self.pg = provider, Postgres()
        self.client = provider.add(program=clients_vipd)
        self.standby, self.primary = provider.add(), provider.add()
        self.pg.start(self.primary)
        self.pg.start(self.standby, self.primary)
        self.offer(self.primary)
        self.offer(self.standby)
        self.wait_used(self.primary)
        wait_until(lambda: "standby" in [s["check"] for s in self.name(self.primary)["servers"]], "it has a standby")

    def offer(self, host):
        (host.dir / "services/db.conf").write_text(self.pg.section())

    def name(self, host):
        return host.api("/v1/primaries")[0]

    def wait_used(self, *hosts):
        self.provider.wait_used(hosts, "postgres")

    def wait_refused(self):
        for host in self.provider.running:
            wait_until(lambda host=host: self.name(host)["problem"] == "primary-replaced", f"{host.name} refuses")
        self.wait_used()

    def stop(self, host):
        self.pg.processes[host].stop(signal.SIGINT)

    def lose_volume(self):
        self.stop(self.primary)
        self.pg.data(self.primary).rename(self.provider.dir / "volume")
        self.pg.start(self.primary)

    def mount_volume(self):
        self.stop(self.primary)
        self.pg.data(self.primary).rename(self.provider.dir / "empty")
        (self.provider.dir / "volume").rename(self.pg.data(self.primary))
        self.pg.launch(self.primary)

    def system_id(self, host):
        return re.search(r"identifier: +(\d+)", self.pg.run(host, "pg_controldata", self.pg.data(host)).stdout)[1]


@pytest.fixture
def provider():
    with Provider() as provider:
        yield provider


def stored(host):
    return (host.dir / "documents").read_bytes()


def test_a_primary_without_its_volume_is_barred_until_that_is_back(provider):
    team = Team(provider)
    team.lose_volume()
    team.wait_refused()
    said = " ".join(team.client.vipctl("status", json=False).stdout.split())
    assert "another database" in said and "promote the standby that has the most" in said, said
    assert f"vipctl primary postgres.vip.internal:5432 {team.primary.address}" in said
    team.mount_volume()
    team.wait_used(team.primary)


@pytest.mark.long
@pytest.mark.parametrize("may_log_in", [True, False])
@pytest.mark.parametrize("vipd_restarts", [False, True])
def test_an_empty_database_does_not_inherit_the_last_passed_check(provider, may_log_in, vipd_restarts):
    """The database is replaced within less than three checks. Its slow logins keep the next check from answering."""
    team = Team(provider)
    pg, host = team.pg, team.primary
    pg.start(team.client)
    pg.sql(team.client, f"alter role vipd {'login' if may_log_in else 'nologin'}")
    team.stop(team.client)
    if vipd_restarts:
        host.stop_vipd()
    team.stop(host)
    pg.data(host).rename(provider.dir / "volume")
    pg.data(team.client).rename(pg.data(host))
    if not vipd_restarts:
        team.wait_used()
    pg.launch(host, "-c", "pre_auth_delay=1")
    if vipd_restarts:
        wait_until(lambda: host.run("ss -Hltn sport 5432").stdout, "the empty database listens")
        host.start()
    for _ in range(80):
        assert not host.used("postgres")
        time.sleep(0.05)
    team.wait_used()


@pytest.mark.long
def test_a_rebuilt_host_is_barred_and_its_standby_takes_over(provider):
    team = Team(provider)
    team.pg.processes[team.primary].stop(signal.SIGQUIT)
    team.primary.power_off()
    provider.wait_view(team.primary, "down")
    provider.skip(2 * MINUTE)
    rebuilt = provider.rent(team.primary.number)
    team.pg.start(rebuilt)
    team.offer(rebuilt)
    rebuilt.boot()
    team.wait_refused()
    team.pg.promote(team.standby)
    team.wait_used(team.standby)


@pytest.mark.long
def test_a_database_that_is_made_anew_while_its_standby_is_stopped_is_barred(provider):
    team = Team(provider)
    team.stop(team.standby)
    wait_until(lambda: "port closed" in [s["check"] for s in team.name(team.primary)["servers"]], "it has stopped")
    # A check that the shutdown has cut short keeps the identifier. One that finds no listener asks the host's address.
    provider.skip(MINUTE)
    refused = f"{team.standby.address} port 5432: Connection refused"
    wait_until(lambda: refused in [s["output"] for s in team.name(team.standby)["servers"]], "its check has run again")
    team.lose_volume()
    team.wait_refused()
    team.client.vipctl("primary", "postgres", team.primary.address)
    wait_until(lambda: team.system_id(team.primary).encode() in stored(team.client), "the record has the new one")
    team.wait_used(team.primary)


@pytest.mark.long
def test_a_check_that_may_not_read_the_identifier_passes_quietly(provider):
    host, pg = provider.add(), Postgres()
    pg.start(host)
    pg.sql(host, "revoke execute on function pg_control_system() from public")
    (host.dir / "services/db.conf").write_text(pg.section())
    provider.wait_used([host], "postgres")
    assert "permission denied" not in pg.processes[host].output()
