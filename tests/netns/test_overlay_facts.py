# SPDX-License-Identifier: GPL-2.0-or-later
"""What a node tells of itself is soon at all others: with real sockets, links and encryption."""
import signal
import time

import pytest
from facts import Facts
from overlay import quantiles
from timing import in_time


@pytest.fixture
def facts(overlay):
    f = Facts(overlay)
    f.start()
    for n in f.nodes:
        n.set("a", f"first-{n.node}")
    for n in f.nodes:
        f.wait_arrivals(n, "a", f"first-{n.node}")
    return f


@pytest.mark.quick
@pytest.mark.overlay(nodes=12)
def test_changes_are_everywhere_at_once(facts):
    last = []
    for i in range(30):
        writer = facts.nodes[i % len(facts.nodes)]
        when = writer.set("a", f"change-{i}")
        last.append(max(facts.wait_arrivals(writer, "a", f"change-{i}")) - when)
    median, _, worst = quantiles(last)
    print(f"a change is at the last of {len(facts.nodes)} nodes after {1e3 * median:.1f} ms, at worst {1e3 * worst:.1f} ms")
    in_time(median, 0.5, "the median change is everywhere")  # tests/bench/bench_facts.py has the target


@pytest.mark.overlay(nodes=12)
def test_a_late_joiner_gets_everything(facts):
    late, *others = facts.nodes
    late.stop()
    for n in others:
        n.tell("fill big 60000")
        n.set("b", f"while-away-{n.node}")
    for n in others:
        facts.wait_arrivals(n, "b", f"while-away-{n.node}", [x for x in others if x is not n])
    late.start()
    began = time.monotonic()
    facts.wait(lambda: len(late.documents) >= 3 * len(others))
    took = max(when for when, _, _ in late.documents.values()) - began
    print(f"{took:.2f} s after its start a node has {len(late.documents)} documents of "
          f"{sum(n for _, n, _ in late.documents.values())} bytes")
    assert {n for (_, key), (_, n, _) in late.documents.items() if key == "big"} == {60000}
    for n in others:
        assert late.documents[n.id, "b"][2] == f"while-away-{n.node}"


@pytest.mark.overlay(nodes=12)
def test_a_partition_and_a_kill(facts, overlay):
    one, other = facts.nodes[:6], facts.nodes[6:]
    overlay.partition([n.node for n in one], [n.node for n in other])
    one[0].set("a", "left")
    other[0].set("a", "right")
    facts.wait_arrivals(one[0], "a", "left", one[1:])
    facts.wait_arrivals(other[0], "a", "right", other[1:])
    victim = other[5]
    victim.node.stop(signal.SIGKILL)
    overlay.heal()
    facts.wait_arrivals(one[0], "a", "left", other[:5])
    facts.wait_arrivals(other[0], "a", "right", one)
    # Its last word stays until its next life says something.
    assert all((victim.id, "a") in n.documents for n in one)
    victim.start()
    facts.wait(lambda: victim.id)
    victim.set("a", "second-life")
    facts.wait_arrivals(victim, "a", "second-life")
