# SPDX-License-Identifier: GPL-2.0-or-later
"""A host runs out of one thing. vipd goes on with all that does not need it, and names it."""
import contextlib
import errno
import signal
import socket
import time

import pytest
from busy import fill, no_new_tasks, small_disk
from cluster import HELLOWORLD, VIPCTL, says, wait_until
from namespace import inside
from problems import ids, listed
from public import make_autocert, start_haproxy

VIP, SITE = "1.2.3.1:80", "10.0.0.50"


class Database:
    """Two servers, of which `old` is the primary. The master's node is public."""

    def __init__(self, cluster, disk):
        self.public, (self.old, self.new), self.disk = cluster.master, cluster.nodes, disk
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=self.public.address, masters=None,
                                    ipv6="no", offers_dir="")
        (self.old.dir / "primary").touch()
        for n in cluster.nodes:
            n.spawn(f"db-{n.name}", [HELLOWORLD, "-listen", ":8080", "-host", n.name, "-say-string", "x"])
            (n.dir / "db.conf").write_text(f"[db]\nvip = {VIP}\nport = 8080\nprimary = yes\n"
                                           f"check = /bin/true | /usr/bin/test -e {n.dir}/primary || exit 76\n")
            n.start_vipd(services_dir=n.dir)
        make_autocert(self.public, disk)
        self.public.start_vipd(ingress_dir=disk, ingress_role="slave_public", audit_interval="1s")
        cluster.wait_members()
        self.wait_server(VIP, self.old)

    def start_haproxy(self):
        self.haproxy = start_haproxy(self.public, self.disk)

    def expose(self):
        self.start_haproxy()
        self.old.vipctl("expose", VIP, f"--address={SITE}/24", json=False)
        self.wait_server(SITE, self.old)

    def switch_over(self):
        (self.old.dir / "primary").rename(self.new.dir / "primary")

    def server(self, target):
        done = self.public.run(["curl", "-sf", "-m", "2", f"http://{target}/"], check=False)
        return done.returncode == 0 and says(done.stdout)["host"]

    def wait_server(self, target, node):
        wait_until(lambda: self.server(target) == node.name, f"{target} leads to {node.name}", 20, 0.2)


@pytest.fixture
def db(own_cluster):
    with small_disk(own_cluster.dir / "ingress") as disk:
        yield Database(own_cluster, disk)


def wait_named(node, kind, words):
    def names_it():
        assert kind in ids(listed(node)) and words in node.status()["summary"]
        return True
    wait_until(names_it, f"{node.name} has the problem {kind}", 20, 0.2)


@pytest.mark.quick
def test_a_pool_follows_a_switchover_without_room_and_threads(db):
    db.expose()
    fill(db.disk)
    with no_new_tasks(db.public.vipd):
        db.switch_over()
        db.wait_server(SITE, db.new)
        wait_named(db.public, "pool-unwritable", f"the disk of {db.disk}/config: No space left on device")
    db.public.vipd.send(signal.SIGSTOP)  # so that HAProxy has only its files
    db.haproxy.kill()
    db.start_haproxy()
    db.wait_server(SITE, db.new)


@pytest.mark.long
def test_files_that_cannot_be_replaced_name_no_former_primary(db):
    """HAProxy is away during the switchover, so vipd would write a whole new folder."""
    db.expose()
    filler, file = fill(db.disk), next((db.disk / "config").glob("pool-*.cfg"))
    assert db.old.address in file.read_text()
    db.haproxy.kill()
    db.switch_over()
    wait_until(lambda: db.old.address not in file.read_text(), "the file has no former primary", 20)
    db.start_haproxy()
    db.wait_server(SITE, db.new)
    filler.unlink()
    wait_until(lambda: "pool-unwritable" not in ids(listed(db.public)), "the problem has ended")
    assert db.new.address in file.read_text()


@pytest.mark.long
def test_a_pool_follows_a_switchover_on_a_read_only_disk(db):
    db.expose()
    wait_until(lambda: not db.public.run(f"mount -o remount,ro {db.disk}", check=False).returncode, "it is read-only")
    db.switch_over()
    db.wait_server(SITE, db.new)
    wait_named(db.public, "pool-unwritable", "Read-only file system")


@pytest.mark.long
def test_an_update_waits_for_room_and_costs_nothing(db):
    db.expose()
    (db.old.dir / "web.conf").write_text("[web]\nvip = 1.2.3.2:81\nport = 8080\n")
    db.wait_server("1.2.3.2:81", db.old)
    filler = fill(db.disk)
    command = db.old.spawn("expose", [VIPCTL, f"--socket={db.old.socket}", "expose", "1.2.3.2:81", f"--address={SITE}"])
    wait_named(db.public, "pool-unwritable", "No space left on device")
    command.kill()
    db.switch_over()
    db.wait_server(SITE, db.new)
    filler.unlink()
    db.wait_server(f"{SITE}:81", db.old)


@pytest.mark.parametrize("spare", [0, pytest.param(2, marks=pytest.mark.long)])
def test_a_primary_whose_check_cannot_start_keeps_the_name_until_a_promotion(db, spare):
    """With two spare tasks the check's shell starts, and cannot fork."""
    with no_new_tasks(db.old.vipd, spare):
        time.sleep(4)  # more than three attempts
        assert db.server(VIP) == db.old.name
        wait_named(db.old, "vipd-starved", "vipd cannot start a process")
        db.switch_over()
        db.wait_server(VIP, db.new)


@pytest.mark.long
def test_a_promotion_waits_for_a_check_that_cannot_start_and_says_so(db):
    with no_new_tasks(db.new.vipd):
        wait_named(db.new, "vipd-starved", "vipd cannot start a process")
        db.switch_over()
        wait_until(lambda: "vipd cannot run the check" in db.public.vipctl("primary", json=False).stdout, "it says why")
    db.wait_server(VIP, db.new)


def test_source_ports_run_out(db):
    db.public.run("sysctl -qw net.ipv4.ip_local_port_range='20000 20039'")
    with contextlib.ExitStack() as clients:
        with inside(db.public.netns), pytest.raises(OSError) as failure:
            for _ in range(41):
                clients.enter_context(socket.create_connection(tuple(VIP.split(":")), 10))
        assert failure.value.errno == errno.EADDRNOTAVAIL
        wait_named(db.public, "ports-short", f"running out of ports for new connections to {VIP}: too many")
        assert [f["id"] for f in db.public.vipctl("doctor")["findings"] if f["check"] == "ports"] == ["ports-short"]
    wait_until(lambda: "ports-short" not in ids(listed(db.public)), "closed connections take no ports", 20)


@pytest.mark.parametrize("server", ["127.0.0.61", "127.0.0.62"], ids=["same address", "another address"])
def test_names_outlast_a_reload_without_threads(cluster, server):
    node, conf = cluster.master, cluster.master.dir / "vipd.conf"
    conf.write_text("")
    node.start_vipd(config=conf)
    cluster.deploy("/web", {"VIP_0": "/web:80"})
    cluster.wait_in_step([node])
    with no_new_tasks(node.vipd):
        conf.write_text(f"dns_listen = {server}\n")
        node.vipd.send(signal.SIGHUP)
        wait_until(lambda: "reload: done" in node.vipd.output() and node.status(), "vipd has reloaded")
        address = node.run(f"dig +short @{server} web.marathon.l4lb.thisdcos.directory").stdout.strip()
        assert f"tcp {address}:80" in node.services()
