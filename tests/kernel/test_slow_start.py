# SPDX-License-Identifier: GPL-2.0-or-later
"""A new backend of a busy VIP gets a small share of the new connections at first, instead of every one until it
has caught up (test_facts.py shows that)."""
import time

import pytest
from cluster import wait_until
from timing import unless_stalled

IP_VIP = {"VIP_0": "1.2.3.4:5000"}
VIP = "tcp 1.2.3.4:5000"
RATE = 100  # new connections a second


@pytest.mark.quick
def test_a_newcomer_is_eased_in(cluster):
    node = cluster.master
    cluster.deploy("/web", IP_VIP, instances=2)
    cluster.wait_listening()  # else the second to listen is a newcomer, too
    node.start_vipd(slow_start=None)  # the default
    old = cluster.backends("/web")
    cluster.wait_backends(VIP, dict.fromkeys(old, 1), [node])
    # IPVS counts connections for two minutes after their end: as many as after a long time.
    load = node.load("1.2.3.4:5000", connections=0, new=10 * RATE)
    counts = lambda: {b: active + inactive for b, (_, active, inactive) in node.destinations()[VIP].items()}
    wait_until(lambda: min(counts().values()) >= 20 * RATE, "the old backends have had many connections")
    load.stop()
    time.sleep(3)  # until IPVS has summed it up: vipd takes the last rate for the next
    since = time.monotonic()
    cluster.scale("/web", 3)
    cluster.wait_listening()
    [new] = wait_until(lambda: set(node.services()[VIP]) - old, "the third backend is in the kernel")
    report = node.load("1.2.3.4:5000", connections=0, new=RATE, duration=5).wait()
    assert report["failures"]["total"] == 0
    tried = report["connections"]["opened"]
    with unless_stalled(since):
        assert 0 < counts()[new] < tried / 4, f"of {tried} new ones, all without slow_start: {counts()}"
        weights = node.services()[VIP]
        assert weights[new] < min(weights[b] for b in old)
    # Switched off, it ends at once.
    node.restart_vipd()
    wait_until(lambda: set(node.services()[VIP].values()) == {1}, "all weigh the same")
    node.wait_no_diff()
