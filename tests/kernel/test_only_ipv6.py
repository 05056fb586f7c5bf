# SPDX-License-Identifier: GPL-2.0-or-later
"""The first guide on hosts whose only IPv4 address is that of Docker's bridge."""
import signal

import pytest
from administrator import Administrator
from cluster import HELLOWORLD, Cluster, ip, wait_until


def remove_ipv4(node):
    node.run("ip -4 address flush dev eth0; ip route add ::/0 dev eth0")


def add_docker(node):
    ip(["link add docker0 up type bridge", "address add 172.17.0.1/16 dev docker0"], node.netns)


@pytest.mark.parametrize("options, docker_is_late", [
    pytest.param([], False, marks=pytest.mark.quick),
    pytest.param(["--interface=eth0"], False, marks=pytest.mark.long),
    pytest.param([], True, marks=pytest.mark.long)])
def test_the_first_guide(options, docker_is_late):
    with Cluster(nodes=2) as cluster:
        one, two = cluster.nodes
        for node in one, two:
            remove_ipv4(node)
            if not docker_is_late:
                add_docker(node)
        first, second = Administrator(one), Administrator(two)
        assert f"{one.address6} is its first host" in first.set_up("init", *options)
        assert f"{two.address6} is a member" in second.set_up("join", first.vipctl("token"))
        for host in (first, second) if docker_is_late else ():
            add_docker(host.node)
            host.restart()
        two.spawn("web", [HELLOWORLD, "-listen", ":8080", "-host", "two", "-say-string", "by-ipv6"])
        wait_until(lambda: "1 of 1 backend usable" in second.vipctl("offer", "web:8080", "--keep"), "it is offered")
        wait_until(lambda: "by-ipv6" in first.run("curl", "-sm2", "--noproxy", "*", "web.vip.internal:8080"),
                   "the name works")
        wait_until(lambda: "web.vip.internal resolves to fd" in first.vipctl("doctor"), "doctor tries the name")
        assert [node.status()["node"]["address"] for node in (one, two)] == [None, None]


def test_an_address_of_ipv4_that_works_stays():
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes
        options = {"masters": None, "node_address": None, "node_address6": None, "key_file": cluster.new_key()}
        remove_ipv4(node)
        add_docker(node)
        node.start_vipd(**options)
        assert node.status()["node"]["address"] == "172.17.0.1", "it serves a host that is alone"
        ip(["link add br0 up type bridge", "link add eth1 up master br0 type dummy", "address add 10.1.0.1/24 dev br0"],
           node.netns)
        for more in {}, {"node_address6": node.address6}, {"contacts": "fd00:aa::99"}:
            node.restart_vipd(**options | more)
            assert node.status()["node"]["address"] == "10.1.0.1", more


def test_a_bridge_of_containers_may_have_any_name():
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes
        remove_ipv4(node)
        ip(["link add br-mail up type bridge", "address add 172.22.1.1/24 dev br-mail"], node.netns)
        options = {"masters": None, "node_address": None, "node_address6": node.address6, "key_file": cluster.new_key()}
        node.start_vipd(**options)
        assert node.status()["node"]["address"] is None, "it has no container yet"
        ip(["link add box0 up master br-mail type veth peer name box1"], node.netns)
        node.restart_vipd(**options)
        assert node.status()["node"]["address"] is None
        # A host that is itself a container has a veth as its way to the others.
        ip([f"address del {node.address6}/64 dev eth0", "link set eth0 master br-mail",
            f"address add {node.address6}/64 dev br-mail nodad"], node.netns)
        node.restart_vipd(**options)
        assert node.status()["node"]["address"] == "172.22.1.1"


@pytest.mark.long
def test_a_node_leaves_the_bridge_when_it_gets_a_contact_of_ipv6():
    with Cluster(nodes=2) as cluster:
        for node in cluster.nodes:
            remove_ipv4(node)
            add_docker(node)
        one, two = cluster.nodes
        (config := two.dir / "vipd.conf").touch()
        cluster.vipd_options.update(masters=None, node_address=None, key_file=cluster.new_key())
        one.start_vipd()
        two.start_vipd(node_address6=None, config=config)
        config.write_text(f"contacts = {one.address6}\n")
        two.vipd.send(signal.SIGHUP)
        wait_until(lambda: {m["address"] for m in one.api("/v1/nodes") if m["status"] == "up"}
                   == {one.address6, two.address6}, "both are members by IPv6")
