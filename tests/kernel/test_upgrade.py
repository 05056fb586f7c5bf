# SPDX-License-Identifier: GPL-2.0-or-later
"""A rolling upgrade from the last release, under load, with Docker and a site."""
import copy
import time

import pytest
from cluster import HELLOWORLD, VIPD, Cluster, wait_until
from programs import Docker
from releases import LAST_VIPD
from sites import SHOP, Sites
from tagged import running


class WithKernel(Sites):
    def _options(self, node):
        return super()._options(node) | {"kernel": None, "ipv6": None, "node_address6": node.address6}


def use_wireguard(nodes):
    """eth0 becomes the outer link, behind NAT."""
    keys = [node.run(f"umask 077; wg genkey | tee {node.dir}/wg | wg pubkey").stdout.strip() for node in nodes]
    for i, node in enumerate(nodes):
        node.run(f"ip link add wg0 up type wireguard && ip address add 10.99.0.{i + 1}/24 dev wg0 && "
                 f"wg set wg0 listen-port 51820 private-key {node.dir}/wg peer {keys[1 - i]} "
                 f"endpoint {nodes[1 - i].address}:51820 allowed-ips 10.99.0.{2 - i}/32")
    for i, node in enumerate(nodes):
        node.address, node.address6 = f"10.99.0.{i + 1}", None


def use_public_ipv6(nodes):
    for i, node in enumerate(nodes):
        node.address6 = f"2001:db8:1::{i + 1}"
        node.run(f"ip -6 address flush dev eth0 scope global; ip address add {node.address6}/64 dev eth0 nodad")


def find_vips(node, port):
    return [vip.split()[1] for vip, backends in node.services().items()
            if vip.endswith(f":{port}") and any(backends.values())]


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
@pytest.mark.parametrize("network, n_families", [(use_wireguard, 1), (use_public_ipv6, 2)], ids=["wireguard", "ipv6"])
def test_no_connection_is_lost(network, n_families):
    with Cluster(nodes=2) as cluster:
        front, back = cluster.nodes
        entrance = copy.copy(front)  # Visitors come to eth0.
        front.run("ip route replace default via 10.0.0.1")
        back.run("ip route del default")
        network(cluster.nodes)
        sites = WithKernel(cluster)

        with running(Docker, back) as docker:
            def start_back(program):
                command = back.vipd_command(**sites._options(back), **docker.options())
                back.vipd = back.spawn("vipd-back", [program, *command[1:]])

            sites.start_public(LAST_VIPD)
            start_back(LAST_VIPD)
            sites._start_haproxy()
            docker.serve("web", "-p", f"{back.address}::80", "-l", "vipd.vip=web:80")
            back.spawn("api", [HELLOWORLD, "-listen", ":81"])
            wait_until(lambda: find_vips(front, 80) and find_vips(back, 80), "the container is in use")
            sites.vipctl("offer", "api:81", f"--dir={back.dir}/offers")
            sites.expose("web:80", SHOP)
            sites.vipctl("expose", "api:81", "--on=0.0.0.0:81")
            wait_until(lambda: len(find_vips(front, 81)) == n_families, "the server is in use")

            loads = [node.load(vip, connections=2, streams=1, rate=20, new=10)
                     for node in (front, back) for port in (80, 81) for vip in find_vips(node, port)]
            loads.append(cluster.master.load(f"{entrance.address}:81", connections=2, streams=1, rate=20, new=10))
            visits = []

            def visit_for(seconds):
                end = time.monotonic() + seconds
                while time.monotonic() < end:
                    visits.append(sites.curl("/", at=entrance).status)
            visit_for(1)
            front.stop_vipd()
            sites.start_public()
            visit_for(8)
            back.stop_vipd()
            start_back(VIPD)
            visit_for(8)
            assert len(find_vips(front, 81)) == n_families
            reports = [load.stop() for load in loads]
        print(f"{sum(r['connections']['opened'] for r in reports)} connections, {len(visits)} visits")
        assert [r for r in reports if r["failures"]["total"]] == [] and set(visits) == {200}
