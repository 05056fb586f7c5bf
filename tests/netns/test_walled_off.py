# SPDX-License-Identifier: GPL-2.0-or-later
"""A firewall keeps the HAProxy of a public node from the only server of a pool that has an address."""
import time

import pytest
from cluster import Cluster, wait_until
from public import expose_on_two
from releases import LAST_VIPD
from test_address import problems
from test_floating import FLOATING, Provider
from test_pools import deploy_named, selecting
from test_site_spares import ADDRESS, UNREACHED, holds, say, stays

pytestmark = pytest.mark.long


@pytest.fixture
def site():
    with Cluster(nodes=3) as cluster:
        yield cluster, *expose_on_two(cluster, ADDRESS)


def wall(verb, balancer, port=8080):
    balancer.run(f"ip rule {verb} ipproto tcp dport {port} blackhole")


def is_served(cluster, target=f"{ADDRESS}:8080"):
    return cluster.master.run(["curl", "-sf", "-m", 1, "--noproxy", "*", target], check=False).returncode == 0


@pytest.mark.parametrize("release", ["this", "last"])
def test_the_address_leaves_a_holder_that_reaches_no_server(site, release):
    cluster, holder, spare = site
    if release == "last":
        if not LAST_VIPD:
            pytest.skip("VIPD_OLD names the vipd of the last release")
        spare.stop_vipd()
        command = spare.vipd_command(ingress_dir=spare.dir / "ingress", ingress_role="slave_public")
        spare.vipd = spare.spawn("last-vipd", [LAST_VIPD, *command[1:]])
    wall("add", holder)
    stays(lambda: holds(holder), 15)
    wait_until(lambda: holds(spare) and is_served(cluster), "the spare serves the visitors", 30, 0.5)
    said = say(spare, "pool", "status", spare.api("/v1/pools")[0]["name"])
    assert "check the firewalls" in said and "A node needs" not in said
    assert {"pool-address", UNREACHED} <= problems(holder)
    wall("del", holder)
    wait_until(lambda: "pool-address" not in problems(holder), "the node has its rank again", 40, 0.5)
    stays(lambda: holds(spare), 3)


def test_a_wall_for_all_moves_nothing_even_if_it_falls_for_the_spare_first(site):
    cluster, holder, spare = site
    for node in holder, spare:
        wall("add", node)
    wait_until(lambda: UNREACHED in problems(holder), "vipd warns", 60, 0.5)
    for node in spare, holder:
        stays(lambda: holds(holder), 6)
        wall("del", node)
    stays(lambda: holds(holder), 15)
    assert is_served(cluster)


def test_a_spare_that_is_walled_off_is_the_last_choice(site):
    cluster, holder, spare = site
    wall("add", spare)
    wait_until(lambda: "pool-address" in problems(spare), "the spare has lost its rank", 45, 0.5)
    assert "whose HAProxy cannot connect" in say(holder, "drain")
    stays(lambda: holds(holder) and is_served(cluster), 4)
    cluster.cut(holder)
    wait_until(lambda: holds(spare), "the spare has the address", 15)
    wall("del", spare)
    wait_until(lambda: is_served(cluster), "the spare serves before it has its rank again", 10)


def test_a_floating_address_moves_and_a_third_node_starts_the_pool():
    with Cluster(nodes=4) as cluster:
        provider = Provider(cluster)
        provider.start()
        deploy_named(cluster, "/web", "web", 1, agents=[provider.private.address])
        assert cluster.tasks("/web")[0]["agent"] == provider.private.address
        provider.change("create", selecting("/web", count=2, address=f"{FLOATING}/32"))
        provider.wait_serving(2)
        first = provider.wait_target()
        wall("add", first, cluster.tasks("/web")[0]["ports"][0])
        wait_until(lambda: provider.target() != first and is_served(cluster, FLOATING), "the address moves", 45, 0.5)
        calls = len(provider.calls())
        time.sleep(15)  # A pool that leaves a node is gone after 12 s.
        assert len(provider.serving()) == 3 and first.name not in provider.calls()[calls:]
