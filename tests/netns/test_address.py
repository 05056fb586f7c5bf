# SPDX-License-Identifier: GPL-2.0-or-later
"""A pool's own address, which moves between the nodes that run the pool. Clients are in the same network and follow ARP."""
import time

import pytest
from cluster import wait_until
from test_pools import pool, pools  # noqa: F401 (a fixture)

ADDRESS = "10.0.0.50"


def holders(pools, address=ADDRESS):
    """The nodes whose kernel has the address."""
    return [n for n in pools.cluster.nodes if f" {address}/" in n.run("ip -o address").stdout]


def wait_holder(pools, *excluded, address=ADDRESS):
    def one():
        found = holders(pools, address)
        assert len(found) == 1 and found[0] not in excluded, found
        return found
    return wait_until(one, f"one node has {address}")[0]


def answers(pools, address=ADDRESS):
    """Not from a task, which may be on a dead node."""
    command = ["curl", "-gsf", "-o", "/dev/null", "--connect-timeout", "0.1", f"http://{address}:9090/_haproxy_health_check"]
    return pools.client.run(command, check=False).returncode == 0


def wait_answer(pools, address=ADDRESS):
    wait_until(lambda: answers(pools, address), f"{address} answers", interval=0.01)


def replace_holder(pools):
    """Its cable is cut, until another node answers."""
    first = wait_holder(pools)
    wait_until(lambda: f"{first.address} has the address {ADDRESS}" in pools.vipctl("status", "lb").stdout, "status names the node")
    when = pools.cluster.cut(first)
    wait_answer(pools)
    took = time.monotonic() - when
    print(f"answers after {took:.2f} s")
    assert took < 3
    pools.cluster.mend(first)
    pools.cluster.wait_members()
    wait_holder(pools)


@pytest.mark.timing("the address must move within 3 s")
def test_dead_node(pools):
    """The next node has the address within a second, also if it did not run the pool yet."""
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", pool(cluster, count=2, address=f"{ADDRESS}/24"))
    wait_answer(pools)
    replace_holder(pools)
    pools.change("update", pool(cluster, count=1, address=ADDRESS))
    pools.wait_serving(1)
    replace_holder(pools)
    assert pools.vipctl("delete", "lb").returncode == 0
    wait_until(lambda: not holders(pools), "no node has the address")


def test_halves(pools):
    """Nodes that cannot talk to each other, but are in one network, do not both take the address. When its node dies, another one
    takes it."""
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", pool(cluster, count=3, address=ADDRESS))
    pools.wait_serving(3)
    first = wait_holder(pools)
    cluster.close_port(61420, [first])
    other = next(n for n in pools.public if n != first)
    wait_until(lambda: "another machine has it" in pools.vipctl("status", "lb", node=other).stdout, "another node wants the address")
    end = time.monotonic() + 2
    while time.monotonic() < end:
        assert holders(pools) == [first] and answers(pools)
    cluster.cut(first)
    wait_answer(pools)
    # Both are back, and both have it. One gives it up.
    cluster.open_port()
    cluster.mend(first)
    cluster.wait_members()
    wait_holder(pools)
    wait_answer(pools)


def test_vipd_restarts(pools):
    """A vipd that is killed or stopped, and is back soon, changes nothing. Without a vipd the node loses the address."""
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", pool(cluster, count=2, address=ADDRESS))
    first = wait_holder(pools)
    wait_answer(pools)
    load = pools.client.load(f"{ADDRESS}:80", connections=4, rate=500, new=20)
    first.kill_vipd()
    pools.start_vipd(first)
    cluster.wait_members()
    first.stop_vipd()
    pools.start_vipd(first)
    cluster.wait_members()
    time.sleep(6)
    report = load.stop()
    assert report["failures"]["total"] == 0 and holders(pools) == [first], report
    first.stop_vipd()
    wait_holder(pools, first)
    wait_answer(pools)
