# SPDX-License-Identifier: GPL-2.0-or-later
"""Every node has a change of Mesos within 11 s, whatever happens to masters and publishers.

VIPD_ROUNDS says how many rounds of coincidences there are.
"""
import concurrent.futures
import os
import random
import re
import signal
import time

import pytest
from cluster import call, wait_until
from elected import BOUND, Elected
from masters import PORT
from timing import in_time, unless_stalled

pytestmark = pytest.mark.overlay(nodes=6)
ELECTION = 10  # seconds: ZooKeeper's session


@pytest.fixture
def c(overlay):
    with Elected(overlay) as elected:
        yield elected


def test_the_true_leader_claims_again_without_an_event(c):
    """For some seconds a former leader believes that it still leads, as after a pause of its host."""
    true, former = c.nodes[:2]
    c.believe_leading(former)
    c.wait_modes(former)
    c.change(start=1)
    time.sleep(1)
    c.do(former, ["leader", {"leader": f"{true.address}:{PORT}"}])
    c.settle()


@pytest.mark.long
def test_a_leader_that_has_yielded_in_vain_keeps_its_masters_events(c):
    """The former leader's vipd has claimed greater terms while it was cut off. It never publishes again."""
    old = c.lose_leader("cut")
    for _ in range(2):
        c.stop_vipd(old, signal.SIGKILL)
        c.start_vipd(old)
        wait_until(lambda: c.mode(old) == "leading", "it claims")
    new = c.nodes[1]
    c.elect(new)
    c.wait_modes(new, c.overlay.nodes[1:])
    c.regain(old)
    wait_until(lambda: c.mode(new) != "leading", "the true leader yields", interval=0.01)
    c.change(start=1, end=1)
    c.settle()


@pytest.mark.long
@pytest.mark.parametrize("new_publisher", [True, False])
def test_the_leader_hangs(c, new_publisher):
    new = c.nodes[1]
    if not new_publisher:
        c.stop_vipd(new)
    old = c.lose_leader("hangs")
    time.sleep(ELECTION - 1.5)
    if new_publisher:
        c.stop_vipd(old)
        c.start_vipd(old)
    time.sleep(1.5)
    c.elect(new)
    c.change(start=1)
    c.wait_right()


@pytest.mark.long
def test_the_leaders_host_shuts_down(c):
    """The nodes have polled it, and keep their connections."""
    c.stop_vipd(c.leader)
    time.sleep(3)
    c.lose_leader("cut")
    time.sleep(ELECTION)
    c.elect(c.nodes[1])
    c.change(start=1)
    c.wait_right()


@pytest.mark.long
@pytest.mark.parametrize("how", ["ends", "hangs", "cut"])
def test_a_master_without_vipd_takes_over_at_once(c, how):
    c.stop_vipd(c.nodes[1])
    c.change(start=1)
    c.wait_right()
    c.lose_leader(how)
    c.elect(c.nodes[1])
    c.change(start=1)
    c.wait_right()


def test_all_follow_soon_after_the_publisher_has_restarted(c):
    c.stop_vipd(c.leader, signal.SIGKILL)
    time.sleep(1)
    assert {c.mode(n) for n in c.agents} == {"polling"}
    began = time.monotonic()
    c.start_vipd(c.leader)
    c.wait_modes(c.leader)
    in_time(time.monotonic() - began, 2, "all follow")


@pytest.mark.long
def test_all_nodes_tell_in_time_that_no_master_answers(c):
    """They have polled a slow master before, and then followed the publisher for a while."""
    c.stop_vipd(c.leader)
    c.do(c.leader, ["mode", {"mode": "delay", "seconds": 4}])
    time.sleep(11)
    c.do(c.leader, ["mode", {"mode": "ok"}])
    c.start_vipd(c.leader)
    c.settle()
    time.sleep(10)
    began = time.monotonic()
    for master in c.processes.values():
        master.send_signal(signal.SIGSTOP)
    for node in c.agents:
        wait_until(lambda n=node: not n.get("/v1/status")["source"]["ok"], f"the source of {node} fails", 30)
    in_time(time.monotonic() - began, BOUND + 0.5, "all have noticed it")
    table = c.agents[0].get("/v1/status")["table"]
    assert table["tasks"] == len(c.tasks) or not table["left_out_known"]
    [trace] = c.agents[0].get("/v1/why?q=1.2.3.4:80")
    assert float(re.search(r"has answered for ([\d.]+) s", str(trace))[1]) < time.monotonic() - began + 4


@pytest.mark.long
def test_a_calm_cluster_neither_polls_nor_warns(c):
    def load():
        own = c.leader.get("/v1/status")["source"]["polls"]
        return own, c.agents_begun(), call(c.control(c.leader), "polls")["total"]
    before, began = load(), time.monotonic()
    with unless_stalled(began):
        while time.monotonic() < began + 40:
            for node in c.overlay.nodes:
                source = node.get("/v1/status")["source"]
                assert source["ok"] and source["age"] < 4
            time.sleep(0.5)
        assert load() == before


def fail_over(c, rng):
    how = rng.choice(["ends", "cut", "hangs"])
    old = c.lose_leader(how)
    time.sleep(rng.uniform(0.2, 2) if how == "ends" and rng.random() < 0.5 else ELECTION + rng.uniform(-2, 2))
    c.elect(rng.choice(c.standbys()))
    time.sleep(rng.uniform(1, 5) if how == "ends" else rng.uniform(5, 30))
    c.regain(old)


def restart(c, rng, node):
    for _ in range(rng.choice([1, 1, 2])):
        c.stop_vipd(node, rng.choice([signal.SIGTERM, signal.SIGKILL]))
        time.sleep(rng.choice([0, 1, rng.uniform(0, 8), rng.uniform(8, 25)]))
        c.start_vipd(node)
        time.sleep(rng.uniform(0, 7))


def lose_gossip(c, rng, node):
    c.note(f"no gossip on {node}")
    c.overlay.drop(*(f"{way} p{node.number} {protocol} {end} 61420" for way in ("iifname", "oifname")
                     for protocol in ("tcp", "udp") for end in ("sport", "dport")))
    time.sleep(rng.uniform(3, 25))
    c.overlay.heal()
    c.note(f"gossip again on {node}")


def coincide(c, rng, faults, within):
    """Tasks start and end while these faults happen. Each begins within so many seconds."""
    def cause(own, fault, *nodes):
        time.sleep(own.uniform(0, within))
        fault(c, own, *nodes)
    pause, churn = rng.choice([1, 3, 12]), random.Random(rng.random())
    with concurrent.futures.ThreadPoolExecutor(len(faults)) as pool:
        running = [pool.submit(cause, random.Random(rng.random()), *fault) for fault in faults]
        last = None
        while not last or time.monotonic() < last:
            time.sleep(churn.uniform(0.1, min(pause, within)))
            n = len(c.tasks)
            c.change(*churn.choice([(1, 1), (2, 2), (1, 0) if n < 8 else (0, 1), (0, 1) if n > 2 else (2, 0)]))
            last = last or (all(f.done() for f in running) and time.monotonic() + within)
        for fault in running:
            fault.result()
    return c.settle()


@pytest.mark.random
def test_a_failover_beside_a_restart(c, rng):
    def hang(c, own):
        old = c.lose_leader(own.choice(["hangs", "cut"]))
        time.sleep(ELECTION - 2)
        c.elect(own.choice(c.standbys()))
        time.sleep(own.uniform(5, 12))
        c.regain(old)

    def restart_once(c, own, node):
        time.sleep(own.uniform(0, 8))
        c.stop_vipd(node, signal.SIGKILL)
        time.sleep(own.uniform(0, 8))
        c.start_vipd(node)
    coincide(c, rng, [(hang,), (restart_once, rng.choice(c.nodes))], 2)


@pytest.mark.long
@pytest.mark.random
def test_coincidences(c, rng):
    for number in range(int(os.environ.get("VIPD_ROUNDS") or 10)):
        one, other = rng.sample(c.agents, 2)
        shares = {(fail_over,): 0.6, (restart, c.leader): 0.5, (restart, rng.choice(c.standbys())): 0.35,
                  (restart, one): 0.25, (lose_gossip, other): 0.12}
        faults = [fault for fault, share in shares.items() if rng.random() < share] or [(restart, c.leader)]
        worst = coincide(c, rng, faults, 10)
        print(f"round {number + 1}: {worst:.1f} s at most;", "; ".join(c.diary))
        c.late.clear()
        c.diary.clear()
