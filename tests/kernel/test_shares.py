# SPDX-License-Identifier: GPL-2.0-or-later
"""Equal backends get equal shares of new connections, although one of them was there first.
A slow backend gets no queue."""
import time

import pytest
from cluster import BUILD, wait_until
from timing import unless_stalled


@pytest.mark.quick
@pytest.mark.parametrize("rates, slow_start, seconds", [
    ([40], 2, 5), pytest.param([2, 20, 500], 10, 40, marks=pytest.mark.long)])
def test_equals_get_equal_shares(cluster, rates, slow_start, seconds):
    node = cluster.master
    vips = {rate: f"1.2.3.{10 + i}:5000" for i, rate in enumerate(rates)}
    for rate, vip in vips.items():
        cluster.deploy(f"/web{rate}", {"VIP_0": vip})
    node.start_vipd(slow_start=f"{slow_start}s")
    for rate, vip in vips.items():
        cluster.wait_backends(f"tcp {vip}", cluster.backends(f"/web{rate}"), [node])
    loads = [node.load(vip, connections=0, new=rate) for rate, vip in vips.items()]
    for rate in rates:
        cluster.scale(f"/web{rate}", 4)
    for rate, vip in vips.items():
        cluster.wait_backends(f"tcp {vip}", cluster.backends(f"/web{rate}"), [node])
    time.sleep(slow_start)
    since = time.monotonic()
    before = node.destinations()
    time.sleep(seconds)
    after = node.destinations()
    for load in loads:
        load.stop()
    for rate, vip in vips.items():
        got = [sum(now[1:]) - sum(before[f"tcp {vip}"][b][1:]) for b, now in after[f"tcp {vip}"].items()]
        print(f"{rate} connections a second: {got}")
        assert len(got) == 4
        with unless_stalled(since):  # vipd has to read the kernel's counters every second
            assert 0 < 0.75 * sum(got) / 4 <= min(got) and max(got) <= 1.25 * sum(got) / 4


@pytest.mark.long
def test_a_slow_backend_gets_no_queue(own_cluster):
    """With plain weights it would have two open connections more than the others by then, and ever more."""
    node, program = own_cluster.master, BUILD / "tests/bench/queue-load"
    for port, ms in (8000, 25), (8001, 25), (8002, 250):
        node.spawn(f"backend-{port}", [program, "serve", f":{port}", port, ms, 2, 200])
        (node.dir / f"{port}.conf").write_text(f"[b{port}]\nvip = 1.2.3.4:80\nport = {port}\n")
    time.sleep(1)
    node.start_vipd(masters=None, services_dir=node.dir, offers_dir="", slow_start="10s")
    wait_until(lambda: list(node.services().get("tcp 1.2.3.4:80", {}).values()) == [1] * 3, "all have weight 1")
    node.spawn("load", [program, "ask", "1.2.3.4:80", "x", 50, 1])
    time.sleep(50)
    log, since, surplus = node.vipd.output(), time.monotonic(), 0
    for _ in range(200):
        time.sleep(0.25)
        fast, _, slow = (counts for _, counts in sorted(node.destinations()["tcp 1.2.3.4:80"].items()))
        surplus += (slow[1] - fast[1]) / 200
    assert slow[0] < fast[0] and node.vipd.output() == log
    with unless_stalled(since):
        assert surplus < 1.5
