# SPDX-License-Identifier: GPL-2.0-or-later
"""A pool's address stays while a public node's packets wait in a queue. Only guests are sure to have netem."""
import time

import pytest
from cluster import Cluster
from public import expose_on_two

ADDRESS = "10.0.0.50"


@pytest.fixture
def cluster():
    """One of its own, because the address outlasts the test."""
    with Cluster(nodes=3) as c:
        yield c


@pytest.mark.parametrize("slow, delay, seconds", [
    pytest.param("holder", 800, 5, marks=pytest.mark.quick),
    *(pytest.param(*c, 20, marks=pytest.mark.long) for c in [("holder", 400), ("holder", 1900), ("other", 1900)])])
def test_the_address_stays(cluster, slow, delay, seconds):
    holder, other = expose_on_two(cluster, ADDRESS)
    node, before = holder if slow == "holder" else other, other.vipd.output().count("this node has the address")
    node.run(f"tc qdisc add dev eth0 root netem delay {delay}ms")
    time.sleep(seconds)
    node.run("tc qdisc del dev eth0 root")
    cluster.wait_members(cluster.nodes)
    assert other.vipd.output().count("this node has the address") == before
    assert cluster.master.ask(f"{ADDRESS}:8080")
