# SPDX-License-Identifier: GPL-2.0-or-later
"""A database that loses power under load gets its names back by itself, even if it has lost its last writes."""
import os
import time

import pytest
from database_hosts import needs
from database_life import Life, MariaDB, MySQL, Postgres
from databases import MySQL as PlainMySQL
from power import Disk, cut_power
from programs import Unavailable
from provider import MINUTE, Provider

pytestmark = pytest.mark.long
CUTS = 20


@pytest.fixture
def hosts():
    """A client and two servers. Each has vipd's state on its disk."""
    with Provider() as provider:
        disks = []
        try:
            for number in range(3):
                disks.append(Disk(provider.dir / f"disk{number}"))
                provider.add(state_dir=disks[-1].folder).disk = disks[-1]
            yield provider.nodes
        except Unavailable as e:
            pytest.skip(str(e))
        finally:
            for disk in disks:
                disk.unmount()


def test_a_cut_loses_only_what_was_not_flushed(hosts):
    path = hosts[0].disk.folder / "file"
    with open(path, "wb", buffering=0) as file:
        file.write(b"flushed")
        os.fsync(file.fileno())
        file.write(b", and more")
    cut_power(hosts[:1])
    assert path.read_bytes().rstrip(b"\0") == b"flushed"  # The journal may have the new size.


@pytest.mark.parametrize("guided", [True, False], ids=["guide", "defaults"])
@pytest.mark.parametrize("kind", [pytest.param(Postgres, marks=needs(Postgres)),
                                  pytest.param(MariaDB, marks=needs(MariaDB)),
                                  pytest.param(MySQL, marks=needs(PlainMySQL))], ids=lambda kind: kind.name)
def test_power_cuts_under_load(hosts, kind, guided, rng):
    client, primary, standby = hosts
    provider, db = client.cluster, kind(guided)
    db.data = lambda host: host.disk.folder / "database"
    db.set_up(primary, standby)
    life = Life(provider, db, primary, standby)
    lost = repairs = 0
    for cut in range(CUTS):
        victims = [primary, standby, client][:1 + cut % 3]
        with life.load() as acknowledged:
            for host in hosts:
                host.disk.flush()  # Linux would do that within the minute that is skipped.
            provider.skip(MINUTE + 1)
            # The worst moment is just after vipd has noted how far the database has come.
            time.sleep(rng.uniform(0.5, 2))
            cut_power(victims)
        provider.skip(rng.choice([0, 3 * MINUTE]))
        rng.shuffle(victims)
        print(f"cut {cut + 1}: {', '.join(host.name for host in victims)} boot")
        for host in victims:
            host.boot()
            if host is not client:
                # Rarely, a replica of MySQL 9.6 without GTIDs crashes here, on a torn relay log.
                db.bring_up(host, host is primary)
        repairs += life.wait_well()
        lost += len(acknowledged - db.stored(primary))
    print(f"{db.name} has lost {lost} writes, and its standby has needed {repairs} repairs; "
          f"the names were back within {life.slowest:.1f} s")
    assert not lost or kind is MariaDB, "only MariaDB does not flush its log by default"
