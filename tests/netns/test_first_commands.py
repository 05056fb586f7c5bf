# SPDX-License-Identifier: GPL-2.0-or-later
"""Which interface vipctl init chooses, and how vipctl join gets the token. tests/package/test_setup.py has what needs
systemd."""

import pytest
from administrator import Administrator
from cluster import Cluster, ip

CONFIG = "/etc/vipd/vipd.conf"
KEY = "/etc/vipd/key"
# Without systemd, the commands end so when they have written their files.
WRITTEN = "the files are written"


@pytest.fixture
def host():
    """Its eth0 has the private address 10.0.0.11, and the default route."""
    with Cluster(nodes=1) as cluster:
        yield Administrator(cluster.nodes[0])


def link(name, *addresses, state="up"):
    return [f"link add {name} {state} type bridge", *(f"address add {address} dev {name}" for address in addresses)]


PUBLIC = [*link("pub0", "198.51.100.1/24"), "route replace default dev pub0"]
SECOND = link("eth1", "10.1.0.11/24")
# dns0 has the flags of a dummy link, which not every kernel offers.
NO_WAY_OUT = [*link("docker0", "172.17.0.1/16"), *link("dns0", "10.98.0.1/32", state="up arp off"),
              *link("eth2", "10.2.0.11/24", state="down"), "address add 10.3.0.11/32 dev lo"]


def addresses_in_config(host):
    return host.run("sed", "-n", "s/^node_address6\\? = //p", CONFIG)


@pytest.mark.parametrize("links, options, written", [
    pytest.param(PUBLIC, [], "10.0.0.11", id="one private", marks=pytest.mark.quick),
    pytest.param(PUBLIC + NO_WAY_OUT, [], "10.0.0.11", id="others that do not count"),
    pytest.param([*PUBLIC, "address add 10.19.0.5/16 dev pub0"], [], "10.0.0.11", id="both kinds on the public one"),
    pytest.param(NO_WAY_OUT, [], "", id="the default route is private, so the address may change"),
    pytest.param([*PUBLIC, "link set eth0 down"], [], "", id="no private"),
    pytest.param(["address del 10.0.0.11/24 dev eth0", *link("pub0", "2001:db8:1::1/64 nodad"),
                  "route add ::/0 dev pub0"], [], "fd00:aa::11", id="only IPv6"),
    pytest.param([*PUBLIC, "link set eth0 down", "tuntap add tun0 mode tun", "link set tun0 up",
                  "address add 10.8.0.1/24 dev tun0"], [], "10.8.0.1", id="a tunnel"),
    pytest.param(PUBLIC + SECOND, ["--interface=eth1"], "10.1.0.11", id="named"),
    pytest.param(PUBLIC + SECOND, ["--masters=http://10.0.0.1:5050"], "", id="masters")])
def test_the_interface_of_a_new_cluster(host, links, options, written):
    ip(links, host.node.netns)
    assert WRITTEN in host.vipctl("init", *options)
    assert addresses_in_config(host) == written


@pytest.mark.parametrize("links", [PUBLIC + SECOND, SECOND], ids=["beside a public one", "behind NAT"])
def test_init_does_not_guess_among_private_interfaces(host, links):
    ip(links, host.node.netns)
    said = host.vipctl("init")
    assert "eth0 (10.0.0.11), eth1 (10.1.0.11)" in said and "--interface" in said
    assert not host.run("ls", "/etc/vipd")


def test_a_second_init_changes_nothing(host):
    assert WRITTEN in host.vipctl("init")
    before = host.run("cat", CONFIG, KEY)
    for links in PUBLIC, SECOND:
        ip(links, host.node.netns)
        for options in [], ["--force"]:
            assert WRITTEN in host.vipctl("init", *options)
            assert host.run("cat", CONFIG, KEY) == before
