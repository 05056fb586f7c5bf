# SPDX-License-Identifier: GPL-2.0-or-later
"""An address stays with who had it, on every node: whatever others' labels say, whoever publishes, and also when the
whole cluster was switched off."""
import pytest
from masters import Masters
from overlay import Failure, wait_until

TAKEN = "1.2.3.4"
HOME = "11.202.66.36"  # redis.marathon's


def document(m, number, *, honest=True, thief=True):
    """Beside the truth of that number: one who has an address and a name, and one who wants both, and whose id is
    the smaller one."""
    d = m.make_document(number)
    [marathon] = d["frameworks"]
    marathon["tasks"] = [t for t in marathon["tasks"] if t["id"].startswith("n")]
    if honest:
        marathon["tasks"] += [m.task("ip", 1, f"{TAKEN}:80"), m.task("redis", 1, "/redis:6379")]
    if thief:
        tasks = [m.task("evil-ip", 2, f"{TAKEN}:80"), m.task("evil-port", 2, f"{TAKEN}:443"),
                 m.task("evil-name", 2, "/redis:6379"), m.task("evil-home", 2, f"{HOME}:6379")]
        d["frameworks"].append({"id": "a", "name": "Marathon!", "tasks": [{**t, "framework_id": "a"} for t in tasks]})
    return d


def publish(m, leader, number, **more):
    m.document = document(m, number, **more)
    m.lead(leader)


def reached(node):
    """{(address, port): tasks that connections go to}; the thief's own other name is left out."""
    vips = {(v["address"], v["port"]): {b["task"] for b in v["backends"] if b["in_kernel"]}
            for v in node.ask("/v1/table") or [] if "marathon-" not in (v["name"] or "")}
    return {vip: tasks for vip, tasks in vips.items() if vip[0] in (TAKEN, HOME) and tasks}


def wait_reached(overlay, m, number, want):
    m.wait_all_hold(number, timeout=60)
    for n in overlay.nodes:
        def agrees(n=n):
            assert reached(n) == want, f"{n}: {reached(n)}"
            return True
        wait_until(agrees, f"connections on {n} go where they should", 30, 0.1)


@pytest.mark.quick
@pytest.mark.overlay(nodes=5)
def test_owners_outlive_publishers_and_restarts(overlay):
    a, b = overlay.nodes[:2]
    own = {(TAKEN, 80): {"ip"}, (HOME, 6379): {"redis"}}
    with Masters(overlay, 2) as m:
        publish(m, a, 1, thief=False)
        overlay.start(**m.options)
        m.wait_modes(a)
        wait_reached(overlay, m, 1, own)
        publish(m, a, 2)
        wait_reached(overlay, m, 2, own)
        publish(m, a, 22)
        wait_reached(overlay, m, 22, own)
        assert a.log.read_text().count(f"refused: tcp {TAKEN}:443") == 1
        publish(m, b, 3)
        m.wait_modes(b)
        wait_reached(overlay, m, 3, own)

        for n in overlay.nodes:
            n.stop()
        publish(m, a, 4, honest=False)
        overlay.start(**m.options)
        wait_reached(overlay, m, 4, {})
        publish(m, a, 5)
        wait_reached(overlay, m, 5, own)
        for n in overlay.nodes:
            why = n.get("/v1/why?q=evil-ip")
            if "belongs to another framework" not in str(why):
                raise Failure(f"{n}: {why}")
            vip = wait_until(lambda n=n: next(v for v in n.get("/v1/table") if (v["address"], v["port"]) == (TAKEN, 80)
                                              and "not reported yet" not in v["reason"]), "its new task is reported")
            assert vip["reason"].startswith("the address belongs to another framework (") and "more" not in vip["reason"], vip
