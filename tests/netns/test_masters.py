# SPDX-License-Identifier: GPL-2.0-or-later
"""No VIP has the address of a Mesos master, wherever that is known from. Its tasks would answer every poll, and
could send a VIP table of their own. Masters are no agents here, and their names say nothing about their addresses."""
import pytest
from masters import PORT, Masters
from overlay import wait_until


def tempting_document(m, *addresses):
    """A task on the last node wants to be behind the masters' port at each of these addresses."""
    document = m.make_document(1)
    masters = {f"s{n.number}" for n in m.nodes}
    [framework] = document["frameworks"]
    framework["tasks"] = [t for t in framework["tasks"] if t["slave_id"] not in masters]
    framework["tasks"] += [m.task(f"evil{i}", len(m.overlay.nodes) - 1, f"{a}:{PORT}") for i, a in enumerate(addresses)]
    document["slaves"] = [s for s in document["slaves"] if s["id"] not in masters]
    return document


def state_of(node, address):
    """What became of the VIP there: (state, reason)."""
    return [(v["state"], v["reason"]) for v in node.ask("/v1/table") or [] if v["address"] == address]


def assert_refused(nodes, *addresses):
    for n in nodes:
        for a in addresses:
            [(state, reason)] = wait_until(lambda n=n, a=a: state_of(n, a), f"{n} knows of the VIP {a}", 60)
            assert state == "refused" and "node or master" in reason, (n, a, state, reason)
        assert not [text for _, text in n.steps() for a in addresses if f"route add {a} " in f"{text} "], n


@pytest.mark.quick
@pytest.mark.parametrize("publish", [True, False], ids=["published", "polled"])
@pytest.mark.overlay(nodes=5)
def test_masters_given_by_name(overlay, publish):
    a, b = overlay.nodes[:2]
    names = {"one.masters.example": a.address, "two.masters.example": b.address}
    with Masters(overlay, 2) as m:
        m.document = tempting_document(m, a.address, b.address)
        m.lead(b)
        options = {**m.options, "masters": ",".join(f"http://{name}:{PORT}" for name in names)}
        if publish:  # its name does not say which one is beside it
            for n in m.nodes:
                n.start(**options, publish=f"http://{n.address}:{PORT}", hosts=names)
            overlay.start(m.agents, **options, hosts=names)
            m.wait_modes(b)
        else:
            overlay.start(**options, publish="no", hosts=names)
        assert_refused(overlay.nodes, a.address, b.address)


@pytest.mark.parametrize("publish", ["auto", "no"])
@pytest.mark.overlay(nodes=5)
def test_a_leader_that_is_not_configured(overlay, publish):
    """Only the first master is; it redirects to the second, which has a vipd, or none."""
    a, b = overlay.nodes[:2]
    with Masters(overlay, 2) as m:
        m.document = tempting_document(m, a.address, b.address)
        m.lead(b)
        nodes = overlay.nodes if publish == "auto" else overlay.others(b)
        overlay.start(nodes, **{**m.options, "masters": f"http://{a.address}:{PORT}"}, publish=publish)
        assert_refused(nodes, a.address, b.address)
