# SPDX-License-Identifier: GPL-2.0-or-later
"""The real look-ups of vipctl init and doctor, on a host whose name server is foreign."""
import select
import socket

import pytest
from administrator import Administrator
from cluster import Cluster, has_iptables, ip, wait_until
from container import Container
from namespace import inside

FOREIGN = "10.0.0.12"
needs_rules = pytest.mark.skipif(not has_iptables(), reason="without NAT, vipd has rules = no and catches no look-ups")


@pytest.fixture
def host():
    """Its name server never answers. `host.leaks()` says whether that has got a query."""
    with Cluster(nodes=2) as cluster:
        node, other = cluster.nodes
        with inside(other.netns):
            server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        with server:
            server.bind((FOREIGN, 53))
            host = Administrator(node)
            host.leaks = lambda: bool(select.select([server], [], [], 0)[0])
            host.run("sh", "-c", f"echo nameserver {FOREIGN} >/etc/resolv.conf")
            yield host


@pytest.mark.quick
@needs_rules
def test_look_ups_from_the_host_and_from_a_container(host):
    node = host.node
    assert "names that end with .vip.internal resolve" in host.set_up("init")
    assert "by catching look-ups" in host.vipctl("status")
    node.run("sysctl -w net.ipv4.ip_forward=1")
    conf = node.dir / "container.conf"
    conf.write_text(f"nameserver {FOREIGN}\n")

    def doctor_says(words):
        wait_until(lambda: words in host.vipctl("doctor", "--all"), f"doctor says: {words}", 60)

    with Container(node) as container:
        node.spawn("guest", ["nsenter", f"--net=/run/netns/{container.netns}", "unshare", "--mount", "sh", "-c",
                             f"mount --bind {conf} /etc/resolv.conf && exec sleep infinity"])
        wait_until(lambda: container.run("dig", "+tries=1", "@172.17.0.1", "ns.vip.internal").returncode == 0,
                   "the rules cover the bridge")
        doctor_says("names of VIPs resolve in 1 container")

        conf.write_text(f"nameserver {FOREIGN}\noptions use-vc\n")
        doctor_says("not caught: it has `options use-vc`")
        conf.write_text(f"nameserver {FOREIGN}\n")

        ip(["link add lan up type bridge", "address add 10.0.0.99/24 dev lan"], container.netns)
        doctor_says("not behind a known runtime's bridge")
        ip(["link del lan"], container.netns)

        ip(["link set docker0 down", "link set docker0 name own0 up"], node.netns)
        doctor_says(f"on own0 asks {FOREIGN}; its look-ups are not caught")
        ip(["link set own0 down", "link set own0 name docker0"], node.netns)
    assert not host.leaks()


def test_init_names_the_remedy_if_look_ups_are_not_caught(host):
    said = host.set_up("init", "--set=dns_catch=no")
    assert "do not resolve" in said and "forward vip.internal to 127.0.0.61" in said
    assert "look-ups are not caught: dns_catch = no" in host.vipctl("status")
    host.run("sh", "-c", "echo nameserver 127.0.0.61 >/etc/resolv.conf")
    assert "names that end with .vip.internal resolve" in host.vipctl("init")


@needs_rules
def test_a_resolver_with_port_53_of_all_addresses_is_no_problem(host):
    host.node.spawn("dnsmasq", ["dnsmasq", "-k", "-C/dev/null", "--pid-file=", "--user=root", "--no-resolv"])
    wait_until(lambda: ":53" in host.run("ss", "-lnu"), "dnsmasq listens")
    host.run("sh", "-c", "echo nameserver 127.0.0.1 >/etc/resolv.conf")
    assert "names that end with .vip.internal resolve" in host.set_up("init")
    assert "answered by catching look-ups" in (status := host.vipctl("status")) and "NOT on" not in status
    assert "port 53" not in host.vipctl("doctor")
