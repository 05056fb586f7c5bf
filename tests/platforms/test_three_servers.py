# SPDX-License-Identifier: GPL-2.0-or-later
"""The first page on three ordinary servers that share nothing but two switches.

host1 has Debian 12 and dhclient, and host2 Debian 13 and dhcpcd. host3 has Debian 12, a static address, and network
cards that leave all checksums to its kernel."""
import contextlib
import os
import pathlib
import re

import pytest
from cluster import REPO, wait_until
from dns_provider import DOMAIN, MIRROR, DnsProvider
from qemu_servers import NO_OFFLOADING, PUBLIC, Server, make_disk, switches
from reader import PATIENCE, Reader
from roots import output

FIRST_PAGE = "docs/start/first-cluster.md"
INTERFACES = "auto lo eth0 eth1\niface lo inet loopback\niface eth0 inet static\n address {}/24\niface eth1 inet {}\n"
WEB_SERVER = ("mkdir /srv/www; hostname >/srv/www/index.html; "
              "systemd-run --unit=web python3 -m http.server --directory /srv/www 8080")


def rent(host, public, package):
    host.wait_up()
    host.run(f"printf 'search {DOMAIN}\\nnameserver {PUBLIC}.254\\n' >/etc/resolv.conf; cat >/etc/network/interfaces; "
             f"ifup -a && {WEB_SERVER}", input=INTERFACES.format(host.address, public))
    name = re.search(r"vipd_\S+\.deb", (REPO / FIRST_PAGE).read_text())[0]
    host.run(f"cat >/root/{name}", input=package.read_bytes())
    wait_until(lambda: host.run(f"getent hosts mirror && curl -fsm 5 {host.address}:8080"), "it works", PATIENCE, 1)
    assert host.run("command -v resolvectl", check=False).returncode


def answers(host):
    """Who answers twelve requests by name. A request that fails gives "none"."""
    return set(host.run("for i in $(seq 12); do curl -fsm 10 web.vip.internal:8080 || echo none; done").stdout.split())


@pytest.mark.skipif(os.uname().machine != "x86_64", reason="the servers are amd64")
def test_the_first_page_and_a_power_cut(tmp_path):
    package = pathlib.Path(output("tests/lib/build_debs"), "first.deb")
    twelve = make_disk("bookworm", f"{package} isc-dhcp-client", tmp_path)
    thirteen = make_disk("trixie", f"{package} dhcpcd-base", tmp_path)
    with contextlib.ExitStack() as stack:
        netns = stack.enter_context(switches())
        provider = stack.enter_context(DnsProvider(netns, PUBLIC, tmp_path, f"{twelve[0]}/srv/mirror", renewal=30))
        hosts = []
        for number, (disk, card) in enumerate([(twelve, ""), (thirteen, ""), (twelve, NO_OFFLOADING)], 1):
            hosts.append(Server(number, netns, *disk, tmp_path, card))
            stack.callback(hosts[-1].cut_power)
        for host, public in zip(hosts, ["dhcp", "dhcp", f"static\n address {PUBLIC}.3/24\n gateway {PUBLIC}.254"]):
            rent(host, public, package)
        assert [re.findall(r"^tx-checksumming: (\w+)", h.run("ethtool -k eth0").stdout, re.M) for h in hosts] == [
            ["on"], ["on"], ["off"]]

        reader = Reader(hosts)
        for number in range(1, 4):
            reader.follow(FIRST_PAGE, f"{number}. ")
        leases = provider.count_leases()
        wait_until(lambda: provider.count_leases() >= leases + 4, "both leases are renewed", 300, 1)
        for host in hosts:
            assert answers(host) == {"host1", "host2", "host3"}
            assert provider.first in host.run(f"getent hosts {MIRROR}").stdout

        hosts[1].cut_power()
        for host in hosts[0], hosts[2]:
            wait_until(lambda h=host: " 2/3 " in h.run("vipctl vips", check=False).stdout, "host2 is out", PATIENCE)
            assert answers(host) == {"host1", "host3"}
