# SPDX-License-Identifier: GPL-2.0-or-later
"""vipd's rules against older data lock no healthy server out: behind PgBouncer, under Patroni, or in an upgrade."""
import platform
import shutil
import signal
import time

import failover
import pytest
from cluster import VIPD, wait_until
from database_hosts import needs, program
from database_life import Life, MariaDB, Postgres
from databases import from_page, write_secret
from failover import PATIENCE
from provider import Provider
from releases import LAST_VIPD

pytestmark = [pytest.mark.long, needs(Postgres)]


@pytest.fixture
def provider():
    with Provider() as provider:
        yield provider


class Pooled(Postgres):
    """Clients come through a PgBouncer on each server's host."""
    port = 6432

    def __init__(self, provider):
        super().__init__()
        self.poolers = {}
        self.home = shutil.copytree(program("pgbouncer"), provider.dir / "pgbouncer", symlinks=True)
        self.home.chmod(0o755)
        (self.home / "users").write_text('"vipd" ""\n"app" ""\n')
        (self.home / "ini").write_text(
            "[databases]\n* = host=127.0.0.1 port=5432\n[pgbouncer]\nlisten_addr = *\nunix_socket_dir =\n"
            f"auth_type = trust\nauth_file = {self.home}/users\npool_mode = transaction\nserver_login_retry = 1\n")

    def start_pooler(self, host):
        libraries = f"LD_LIBRARY_PATH={self.home}/usr/lib/{platform.machine()}-linux-gnu"
        self.poolers[host] = host.spawn(f"pooler-{host.name}", [
            *self.AS_USER, "env", libraries, self.home / "usr/sbin/pgbouncer", self.home / "ini"])
        self.wait_pooled(host)

    def wait_pooled(self, host):
        """Each user has a pool, which refuses logins for `server_login_retry` after one has failed."""
        for user in "app", "vipd":
            command = [*self.shell(host), "-U", user]
            wait_until(lambda c=command: host.run(c, input="select 1", check=False).stdout, f"PgBouncer serves {user}")
        # Two failed checks keep a standby in use. One must pass before a leap of the clocks cuts the third short.
        time.sleep(2)

    def bring_up(self, node, is_primary):
        super().bring_up(node, is_primary)
        if node in self.poolers:
            self.wait_pooled(node)

    def switch_over(self, primary, standby):
        super().switch_over(primary, standby)
        self.wait_pooled(primary)


@pytest.mark.parametrize("asked_port", [5432, 6432], ids=["postgres-is-asked", "the-pooler-is-asked"])
def test_pgbouncer(provider, asked_port):
    _, primary, standby = (provider.add() for _ in range(3))
    db = Pooled(provider)
    db.set_up(primary, standby)
    for host in primary, standby:
        db.start_pooler(host)
    file = write_secret(provider.dir / "postgres.conf", f"port = {asked_port}\n")
    offer = from_page("[postgres]").replace(":5432", ":6432").replace("check = postgres", f"check = postgres {file}")
    life = Life(provider, db, primary, standby, offer=offer)

    def restart_pooler():
        db.poolers[life.primary].kill()
        provider.wait_used([], life.names[0])
        db.start_pooler(life.primary)
        life.wait_well()

    def crash():
        with life.load():
            db.processes[life.primary].stop(signal.SIGQUIT)
        db.bring_up(life.primary, True)
        life.wait_well()

    def restart_pooler_without_vipd():
        life.primary.stop_vipd()
        restart_pooler()
        life.primary.start()
        life.wait_well()

    for step in life.restart, restart_pooler, crash, life.switch_over, restart_pooler_without_vipd, life.switch_over:
        print(step.__name__)
        life.work()
        step()
    life.work()
    print(f"the names were back within {life.slowest:.1f} s")


class Patroni(failover.Patroni):
    shell, insert, repair = Postgres.shell, staticmethod(Postgres.insert), Postgres.repair


@pytest.mark.parametrize("synchronous", [True, False], ids=["guide", "defaults"])
def test_patroni_switches_over(provider, synchronous):
    program("patroni")
    servers = [provider.add() for _ in range(3)]
    db = Patroni(servers, provider.master, synchronous)

    def roles():
        primary = db.primary()
        return primary, *(host for host in servers if host is not primary)
    life = Life(provider, db, *roles(), offer=db.file())
    for _ in range(3):
        life.work()
        former = life.primary
        with life.load() as acknowledged:
            db.switch_over(former)
            wait_until(lambda former=former: db.primary() is not former, "another server leads", PATIENCE)
        life.primary, *life.standbys = roles()
        life.wait_well()
        assert acknowledged <= db.stored(life.primary)
    life.work()
    db.restart(life.primary)
    life.primary, *life.standbys = roles()
    life.wait_well()
    life.work()
    print(f"the names were back within {life.slowest:.1f} s")


@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
@pytest.mark.parametrize("kind", [Postgres, pytest.param(MariaDB, marks=needs(MariaDB))], ids=lambda kind: kind.name)
def test_a_rolling_upgrade_from_the_last_release(provider, kind):
    """After each node the database restarts, and switches over and back. In the end the primary's node goes back."""
    client, primary, standby = (provider.add(program=LAST_VIPD) for _ in range(3))
    db = kind()
    db.set_up(primary, standby)
    life = Life(provider, db, primary, standby)
    life.work()
    for host, release in (primary, VIPD), (client, VIPD), (standby, VIPD), (primary, LAST_VIPD), (primary, VIPD):
        print(f"{host.name} gets {release}")
        others = [other for other in provider.running if other is not host]
        with life.load():
            host.stop_vipd()
            life.assert_steady(1, others)
            host.program = release
            host.start()
            life.assert_steady(2, others)
        life.wait_well()
        for step in life.restart, life.switch_over, life.switch_over:
            life.work(1)
            step()
    life.work()
    print(f"the names were back within {life.slowest:.1f} s")
