# SPDX-License-Identifier: GPL-2.0-or-later
"""A pool's address stays with a holder that is slow or has a flaw, unless another node does better."""
import contextlib
import http.client
import os
import signal
import time

import pytest
from cluster import Cluster, wait_until
from namespace import inside
from public import expose_on_two
from releases import LAST_VIPD
from test_address import ADDRESS, holders, problems, serving, wait_holder
from test_pools import pool, pools  # noqa: F401 (a fixture)
from timing import in_time, unless_stalled, wait_in_time


@pytest.fixture
def hosts():
    with Cluster(nodes=2) as cluster:
        yield serving(cluster)


def wait_roles(hosts):
    """The holder, and the other node."""
    holder = wait_holder(hosts)
    hosts.wait_served_by(holder)
    return holder, next(n for n in hosts.cluster.nodes if n is not holder)


@contextlib.contextmanager
def nothing_moves(hosts):
    """Gives a function that uses one open connection."""
    def request():
        connection.request("GET", "/")
        assert b" host " in connection.getresponse().read()
    before = hosts.logged("has the address")
    with contextlib.closing(http.client.HTTPConnection(ADDRESS, 8080, timeout=20)) as connection:
        with inside(hosts.client.netns):
            request()
        yield request
        assert hosts.logged("has the address") == before
        request()


@contextlib.contextmanager
def frozen(*processes):
    for p in processes:
        os.killpg(p.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for p in processes:
            os.killpg(p.pid, signal.SIGCONT)


def errors(node):
    return {i["address"]: i["error"] or "" for p in node.api("/v1/pools") for i in p["instances"]}


def add_taken_port(hosts, *nodes):
    for node in nodes:
        hosts.listen(node, "0.0.0.0", 8081)
    command = hosts.expose(8081)
    wait_until(lambda: all("8081: Address already in use" in errors(n)[n.address] for n in nodes), "the update fails")
    command.kill()  # it would take the change back


@pytest.mark.quick
def test_it_stays_in_a_pause_and_when_all_nodes_lack_a_new_port(hosts):
    holder, _ = wait_roles(hosts)
    with unless_stalled(), nothing_moves(hosts):
        with frozen(holder.vipd, hosts.haproxies[holder]):
            hosts.cluster.part([holder])
            time.sleep(1.5)
            hosts.cluster.merge()
        hosts.cluster.wait_members(hosts.cluster.nodes)
        time.sleep(2)
    with nothing_moves(hosts):
        add_taken_port(hosts, *hosts.cluster.nodes)
        time.sleep(1)
        assert {p for p in problems(holder) if p.startswith("pool-")} == {"pool-failing"}


def test_it_leaves_a_drained_node_that_has_no_backends():
    with Cluster(nodes=3) as cluster:
        holder, other = expose_on_two(cluster, ADDRESS)
        time.sleep(3)  # until nothing else makes it look at its pools
        holder.vipctl("drain", json=False)
        wait_in_time(lambda: ADDRESS in other.run("ip address").stdout, "the other node has the address", 1)


def test_no_node_has_it_while_a_standby_would_answer_at_a_primarys_port(hosts):
    wait_roles(hosts)
    for node in hosts.cluster.nodes:
        (node.dir / "second.conf").write_text((node.dir / "db.conf").read_text().replace("8080", "8081"))
    add_taken_port(hosts, *hosts.cluster.nodes)
    wait_until(lambda: not holders(hosts), "no node has the address")


@pytest.mark.long
def test_it_leaves_an_haproxy_that_hangs_only_for_a_node_that_is_ready(hosts):
    first, second = wait_roles(hosts)
    with nothing_moves(hosts), frozen(hosts.haproxies[first]):
        time.sleep(7)
    time.sleep(2)
    with frozen(hosts.haproxies[first]):
        began = time.monotonic()
        hosts.wait_served_by(second)
        took = time.monotonic() - began
        print(f"it has moved after {took:.1f} s")
        assert took > 8.5
        with nothing_moves(hosts), frozen(hosts.haproxies[second]):
            hosts.expose(8081)
            time.sleep(30)
            assert all("has not answered for 9 s" in error for error in errors(second).values())
    hosts.wait_states("runs", "runs")
    assert holders(hosts) == [second] and not hosts.logged("already in use")
    in_time(took, 10.5, "the address moves")


@pytest.mark.long
def test_it_stays_when_all_haproxies_hang_at_once(hosts):
    holder, other = wait_roles(hosts)
    with frozen(hosts.haproxies[other]), nothing_moves(hosts), frozen(hosts.haproxies[holder]):
        hosts.wait_states("failed", "failed")


@pytest.mark.long
def test_a_pool_passes_by_nodes_whose_haproxy_hangs(pools):  # noqa: F811
    """The holder hangs, and so do both others at first. Afterwards only one HAProxy has the pool."""
    pools.cluster.deploy("/web")
    pools.change("create", pool(pools.cluster, count=1, address=ADDRESS))
    [first] = pools.wait_serving(1)
    second, third = (n for n in pools.public if n is not first)
    with frozen(first.haproxy, second.haproxy):
        with frozen(third.haproxy):
            wait_until(lambda: sum("has not answered" in e for e in errors(first).values()) == 3, "all have tried", 60)
            assert holders(pools) == [first]
        assert wait_holder(pools, first) == third
        time.sleep(15)  # for longer than a pool takes to leave
    wait_until(lambda: pools.client.connect_error(f"{first.address}:80") == "refused", "the first HAProxy has ended it")


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
def test_one_holder_beside_the_last_release():
    with Cluster(nodes=2) as cluster:
        new, old = cluster.nodes
        hosts = serving(cluster, old=[old])

        def move(source, target):
            source.vipctl("drain", json=False)
            hosts.wait_served_by(target)
            source.vipctl("undrain", json=False)
            hosts.wait_states("runs", "runs")
            assert holders(hosts) == [target]
        move(new, old)
        move(old, new)
        for _ in range(2):
            cluster.part([wait_holder(hosts)])
            wait_until(lambda: len(holders(hosts)) == 2, "both have the address")
            cluster.merge()
            cluster.wait_members(cluster.nodes)
            wait_roles(hosts)
        move(old, new)
        with frozen(hosts.haproxies[new]):
            hosts.wait_served_by(old)
        hosts.wait_states("runs", "runs")
        add_taken_port(hosts, new, old)
        hosts.wait_served_by(old)
        hosts.servers[old, 8081].kill()
        hosts.wait_served_by(old)
