# SPDX-License-Identifier: GPL-2.0-or-later
"""The real look-ups of vipctl init and doctor, on a host whose name server is foreign."""
import select
import socket
import time

import pytest
from administrator import Administrator
from cluster import Cluster, has_iptables, ip, wait_until
from container import Container
from namespace import inside
from timing import in_time

FOREIGN = "10.0.0.12"
SOA_OF_ZONE = b"\3vip\10internal\0\0\6\0\1"
DNSMASQ = ["dnsmasq", "-k", "-C/dev/null", "--pid-file=", "--user=root", "--no-resolv"]
needs_rules = pytest.mark.skipif(not has_iptables(), reason="without NAT, vipd has rules = no and catches no look-ups")


def received(server):
    while select.select([server], [], [], 0)[0]:
        yield server.recv(2000)


@pytest.fixture
def host():
    """Its name server never answers. `host.leaks()` says whether that was asked for more than the zone's SOA."""
    with Cluster(nodes=2) as cluster:
        node, other = cluster.nodes
        with inside(other.netns):
            server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        with server:
            server.bind((FOREIGN, 53))
            host = Administrator(node)
            host.leaks = lambda: any(query[12:] != SOA_OF_ZONE for query in received(server))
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
    host.node.spawn("dnsmasq", DNSMASQ)
    wait_until(lambda: ":53" in host.run("ss", "-lnu"), "dnsmasq listens")
    host.run("sh", "-c", "echo nameserver 127.0.0.1 >/etc/resolv.conf")
    assert "names that end with .vip.internal resolve" in host.set_up("init")
    assert "and by catching look-ups" in (status := host.vipctl("status")) and "NOT on" not in status
    assert "port 53" not in host.vipctl("doctor")


def use_name_server(host, *options, search=""):
    """A dnsmasq on the master's node becomes the host's name server."""
    place = host.node.cluster.master
    place.spawn("dnsmasq", [*DNSMASQ, "--no-hosts", "--bind-interfaces", f"--listen-address={place.address}", *options])
    wait_until(lambda: ":53" in place.run("ss -lnu").stdout, "dnsmasq listens")
    host.run("sh", "-c", f"printf 'nameserver {place.address}\\nsearch {search}\\n' >/etc/resolv.conf")
    return place.address


@needs_rules
@pytest.mark.parametrize("zone", ["vip.internal", "office.vip.internal"])
def test_a_zone_of_the_company_is_hidden(host, zone):
    server = use_name_server(host, "--auth-server=ns.example.net", f"--auth-zone={zone}", "--auth-soa=7",
                             search="example.net floor1.office.vip.internal")
    warning = f"vipd hides the names that the server {server} has in {zone}: it answers for all of vip.internal"
    assert warning in host.set_up("init")
    assert warning in (said := host.vipctl("doctor")) and "set services_zone" in said
    host.run("sh", "-c", "echo services_zone = services.internal >>/etc/vipd/vipd.conf")
    host.restart()
    assert "hides" not in host.vipctl("doctor")


def test_a_server_that_forwards_the_zone_to_a_vipd_hides_nothing(host):
    other = host.node.cluster.master
    other.start_vipd(masters=None)
    server = use_name_server(host, "--server=/vip.internal/127.0.0.61")
    wait_until(lambda: "hostmaster" in other.run(f"dig +tcp +short @{server} vip.internal SOA", check=False).stdout,
               "the server gives vipd's SOA")
    said = host.set_up("init") + host.vipctl("doctor")
    assert "names that end with .vip.internal resolve" in said and "SOA" not in said


@needs_rules
def test_a_silent_server_does_not_hold_doctor_up(host):
    host.set_up("init")
    began = time.monotonic()
    assert "SOA" not in host.vipctl("doctor")
    in_time(time.monotonic() - began, 2, "doctor")
