# SPDX-License-Identifier: GPL-2.0-or-later
"""A cluster during an upgrade: some nodes run the last release. All have the same members and the same table,
whichever of the two publishes it, and notice a dead node."""
import collections
import itertools
import time

import pytest
from cluster import VIPD
from masters import Masters
from overlay import wait_until
from paper import Backend, Paper
from releases import LAST_VIPD

pytestmark = pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")


def uses(n, node):
    """Whether this node's kernel would send new connections to the other one."""
    [vip] = [v for v in n.get("/v1/table") if v["vip"] == "1.2.3.4:80"]
    return any(b["address"] == node.address and b["in_kernel"] and b["kernel_weight"] for b in vip["backends"])


@pytest.mark.overlay(nodes=8)
@pytest.mark.parametrize("old_publishes", [True, False], ids=["old publishes", "new publishes"])
def test_two_releases_in_one_cluster(overlay, old_publishes):
    publisher, follower = (LAST_VIPD, VIPD) if old_publishes else (VIPD, LAST_VIPD)
    first, late = overlay.nodes[0], overlay.nodes[-1]
    programs = {n: publisher if i % 2 == 0 else follower for i, n in enumerate(overlay.nodes)}
    programs[late] = follower
    with Masters(overlay, 1) as m:
        m.lead(first)
        m.set_truth(1)
        for n in overlay.nodes[:-1]:
            n.start(program=programs[n], **m.options)
        m.wait_modes(first, overlay.nodes[1:-1])
        m.wait_all_hold(1, overlay.nodes[:-1])
        # A change, and a node that has missed it.
        m.set_truth(2)
        m.wait_all_hold(2, overlay.nodes[:-1])
        late.start(program=programs[late], **m.options)
        m.wait_all_hold(2)
        # The one of the other release that has the table now serves it to one that starts again.
        for n in (overlay.nodes[3], overlay.nodes[4]):
            n.stop()
            n.start(program=programs[n], **m.options)
        m.wait_all_hold(2)
        # A dead host is out of every kernel, soon.
        victim = overlay.nodes[5]
        assert all(uses(n, victim) for n in overlay.nodes)
        overlay.cut(victim)
        for n in overlay.others(victim):
            wait_until(lambda n=n: not uses(n, victim), f"{n} does not use {victim}", 10)


def kinds(steps):
    """Steps without what differs from node to node: their order, and the node's own address."""
    return collections.Counter(text.split(" src ")[0] for _, text in steps)


@pytest.mark.overlay(nodes=6)
def test_both_take_the_same_steps(overlay, rng):
    """Random changes of the same tasks, and nodes that die and return: what the one would do to its kernel, the other
    would, too."""
    paper = Paper(overlay.dir / "tasks.json")
    observers, hosts = overlay.nodes[:2], overlay.nodes[2:]
    ports = itertools.count(31000)
    # Nothing drains: the next change may come before or after the end of a drain, and then takes other steps.
    options = {**paper.options, "drain_timeout": "0s", "dead_confirm": "1s"}
    labels = [{"VIP_0": "/redis:6379"}, {"VIP_0": "1.2.3.4:80", "VIP_1": "/web/front:80"}, {"VIP_0": "/Under_score.x:53"}]

    def change():
        app = f"/app-{rng.randrange(6)}"
        if rng.random() < 0.15:
            paper.remove_app(app)
            return
        protocol = rng.choice(["tcp", "tcp", "udp"])
        backends = [Backend(rng.choice(hosts).address, next(ports), healthy=rng.random() < 0.8)
                    for _ in range(rng.randrange(1, 5))]
        paper.set_app(app, rng.choice(labels), backends, protocol)

    def agree(what):
        def same():
            old, new = (kinds(n.steps()) for n in observers)
            assert old == new, f"only the old one: {dict(old - new)}; only the new one: {dict(new - old)}"
            return True
        wait_until(same, f"both have taken the same steps {what}", 30, 0.3)

    while not paper.apps:
        change()
    paper.write()
    for n in overlay.nodes:
        n.start(program=LAST_VIPD if n is observers[0] else VIPD, **options)
    for n in observers:
        wait_until(lambda n=n: len(n.members()) == 6 and n.steps(), f"{n} knows all and has a table", 40)
    for number in range(15):
        for _ in range(rng.randrange(1, 4)):
            change()
        paper.write()
        time.sleep(0.5)
        agree(f"after change {number}")
    victim = hosts[0]
    overlay.cut(victim)
    for n in observers:
        wait_until(lambda n=n: n.members().get(victim.address) == "down", f"{victim} is down for {n}", 20)
    time.sleep(2)
    agree("about a dead node")
    overlay.mend(victim)
    for n in observers:
        wait_until(lambda n=n: n.members().get(victim.address) == "up", f"{victim} is up for {n}", 40)
    agree("about its return")
    assert sum(kinds(observers[0].steps()).values()) > 40
