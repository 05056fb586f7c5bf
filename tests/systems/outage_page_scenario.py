# SPDX-License-Identifier: GPL-2.0-or-later
"""docs/operate/outage.md: the cluster of the first pages has each fault, and must print what the page shows."""
import signal

from bare_hosts import DATABASE, FIRST_PAGE, WEBSITE, Shop
from cluster import wait_until
from reader import OUTAGE_PAGE, PATIENCE, Reader

# Drops as a firewall does. Debian's User-Mode Linux has none.
FIREWALL = "ip rule {} to 10.0.0.3 ipproto tcp sport 8080 blackhole"


def test_each_fault_looks_as_on_the_page():
    with Shop() as world:
        host1, host2, host3 = world.hosts
        reader = Reader(world.hosts)
        for part in (FIRST_PAGE, "1. "), (FIRST_PAGE, "2. "), DATABASE, WEBSITE:
            reader.follow(*part)

        def all_is_well():
            host3.run("curl -sm 2 http://web.vip.internal:8080/", check=False)
            return host3.run("vipctl status", check=False).stdout.startswith("OK\n")

        wait_until(all_is_well, "all is well", PATIENCE, 1)
        reader.follow(OUTAGE_PAGE, "Begin with")

        for process in world.web.values():
            process.stop()
        reader.follow(OUTAGE_PAGE, "A closed port")
        for host in world.hosts:
            world.start_web(host)
        wait_until(all_is_well, "the servers are back", PATIENCE, 1)

        host2.run(FIREWALL.format("add"))
        client = host3.node.spawn("client", ["sh", "-c", "for i in $(seq 300); do curl -sm 1 $0; sleep 0.2; done",
                                             host3.run("getent hosts web.vip.internal").stdout.split()[0] + ":8080"])
        reader.follow(OUTAGE_PAGE, "A firewall")
        host2.run(FIREWALL.format("del"))
        wait_until(all_is_well, "the firewall is open", PATIENCE, 1)
        client.kill()

        world.authority.resolve("blog.example.com", "10.0.0.77")
        assert host3.run("vipctl expose web:8080 --https blog.example.com --address 10.0.0.100/24", check=False,
                         timeout=300).returncode == 1
        reader.follow(OUTAGE_PAGE, "A website without")
        world.authority.resolve("blog.example.com", "10.0.0.100")
        # An order that began before the repair may fail first.
        wait_until(lambda: host3.run("vipctl pool renew blog.example.com", timeout=300), "it is renewed", PATIENCE)
        wait_until(all_is_well, "the certificate is there", PATIENCE, 1)

        with world.lan.isolating(host1.node, "cable"):
            reader.follow(OUTAGE_PAGE, "A dead host")
        wait_until(all_is_well, "the host is back", PATIENCE, 1)

        world.database.processes[world.primary].stop(signal.SIGINT)
        reader.follow(OUTAGE_PAGE, "A database without")
        world.database.promote(world.replica)
        wait_until(lambda: host3.run("pg_isready -h db.vip.internal", check=False).returncode == 0,
                   "the name follows", PATIENCE, 1)
