# SPDX-License-Identifier: GPL-2.0-or-later
"""A cluster during an upgrade: some nodes run an earlier release. All have the same members and the same table,
whichever of the two publishes it, and notice a dead node."""
import collections
import itertools
import time

import pytest
from cluster import VIPD
from masters import Masters
from overlay import wait_until
from paper import Backend, Paper
from releases import LAST_VIPD, VIPD_0_1, VIPD_0_2, VIPD_0_3, VIPD_0_4, VIPD_0_5, VIPD_0_6, VIPD_0_7, VIPD_0_8

pytestmark = [
    pytest.mark.skipif(not (LAST_VIPD and VIPD_0_1), reason="git does not have the earlier releases"),
    pytest.mark.parametrize("release", [pytest.param(LAST_VIPD, id="last"),
                                        pytest.param(VIPD_0_8, id="0.8", marks=pytest.mark.long),
                                        pytest.param(VIPD_0_7, id="0.7", marks=pytest.mark.long),
                                        pytest.param(VIPD_0_6, id="0.6", marks=pytest.mark.long),
                                        pytest.param(VIPD_0_5, id="0.5", marks=pytest.mark.long),
                                        pytest.param(VIPD_0_4, id="0.4", marks=pytest.mark.long),
                                        pytest.param(VIPD_0_3, id="0.3", marks=pytest.mark.long),
                                        pytest.param(VIPD_0_2, id="0.2", marks=pytest.mark.long),
                                        pytest.param(VIPD_0_1, id="0.1", marks=pytest.mark.long)])]


def uses(n, node):
    """Whether this node's kernel would send new connections to the other one."""
    [vip] = [v for v in n.get("/v1/table") if v["vip"] == "1.2.3.4:80"]
    return any(b["address"] == node.address and b["in_kernel"] and b["kernel_weight"] for b in vip["backends"])


@pytest.mark.overlay(nodes=8)
@pytest.mark.parametrize("old_publishes", [True, False], ids=["old publishes", "new publishes"])
def test_two_releases_in_one_cluster(overlay, release, old_publishes):
    publisher, follower = (release, VIPD) if old_publishes else (VIPD, release)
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
def test_both_take_the_same_steps(overlay, rng, release):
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
        # Since 0.5.0, UDP flows leave a task that is not healthy.
        protocol = rng.choice(["tcp", "tcp", "udp"])
        all_healthy = protocol == "udp" and release not in (LAST_VIPD, VIPD_0_8, VIPD_0_7, VIPD_0_6, VIPD_0_5)
        backends = [Backend(rng.choice(hosts).address, next(ports), healthy=all_healthy or rng.random() < 0.8)
                    for _ in range(rng.randrange(1, 5))]
        paper.set_app(app, rng.choice(labels), backends, protocol)

    def agree(what, before_cut=None):
        def same():
            old, new = (kinds(n.steps()) for n in observers)
            # Since 0.4.0, UDP flows stay with a silent host at first. It gets no new ones if there are other hosts.
            if before_cut and release not in (LAST_VIPD, VIPD_0_8, VIPD_0_7, VIPD_0_6, VIPD_0_5, VIPD_0_4):
                new -= collections.Counter(step.replace(" del ", " edit ") + " weight 0"
                                           for step in old - before_cut if step.startswith("destination del udp"))
            assert old == new, f"only the old one: {dict(old - new)}; only the new one: {dict(new - old)}"
            return True
        wait_until(same, f"both have taken the same steps {what}", 30, 0.3)

    while not paper.apps:
        change()
    paper.write()
    for n in overlay.nodes:
        n.start(program=release if n is observers[0] else VIPD, **options)
    for n in observers:
        wait_until(lambda n=n: len(n.members()) == 6 and n.steps(), f"{n} knows all and has a table", 40)
    for number in range(15):
        for _ in range(rng.randrange(1, 4)):
            change()
        paper.write()
        time.sleep(0.5)
        agree(f"after change {number}")
    victim, before_cut = hosts[0], kinds(observers[0].steps())
    overlay.cut(victim)
    for n in observers:
        wait_until(lambda n=n: n.members().get(victim.address) == "down", f"{victim} is down for {n}", 20)
    time.sleep(2)
    agree("about a dead node", before_cut)
    overlay.mend(victim)
    for n in observers:
        wait_until(lambda n=n: n.members().get(victim.address) == "up", f"{victim} is up for {n}", 40)
    agree("about its return", before_cut)
    assert sum(kinds(observers[0].steps()).values()) > 40
