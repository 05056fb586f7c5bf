# SPDX-License-Identifier: GPL-2.0-or-later
"""The README's examples for plain hosts, typed from its text on machines with systemd. mesos_page_scenario.py has the
one for Mesos."""
from bare_hosts import Lan, bare_hosts
from cluster import HELLOWORLD, wait_until
from reader import PATIENCE, Reader, section, steps


def test_from_the_package_to_why():
    with Lan(nodes=2) as lan, bare_hosts(lan, 3) as hosts:
        reader, third = Reader(hosts), hosts[2]
        servers = [h.node.spawn(f"web-{h.node.name}", [HELLOWORLD, "-listen", ":8080"]) for h in hosts]
        reader.follow("README.md", "Install")
        reader.follow("README.md", "On plain hosts")

        request, vips, why = steps(section("README.md", "When something breaks"))
        with lan.isolating(hosts[0].node, "cable"):
            reader.do(third, vips, (0, 1))
            for _ in range(6):
                assert reader.type(third, request.command).returncode == 0
        wait_until(lambda: " 3/3 " in third.run("vipctl vips", check=False).stdout, "host1 is back", PATIENCE)
        for server in servers:
            server.kill()
        reader.do(third, why, (1,))
