# SPDX-License-Identifier: GPL-2.0-or-later
"""Equal backends get equal shares of new connections, although one of them was there first.
A backend that turns slow gets no queue, and a healthy one is not held back beside those that answer errors at once.
"""
import contextlib
import signal
import socket
import time

import pytest
from cluster import BUILD, VIPD, wait_until
from namespace import inside
from releases import LAST_VIPD
from timing import unless_stalled

QUEUE_LOAD = BUILD / "tests/bench/queue-load"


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


def start_backends(node, ms, later_ms, workers, statuses=(200, 200, 200)):
    """Returns three backends, and the options for a vipd that offers them as 1.2.3.4:80."""
    backends = []
    for port, (later, status) in enumerate(zip(later_ms, statuses), 8000):
        command = [QUEUE_LOAD, "serve", f":{port}", port, ms, workers, status, later]
        backends.append(node.spawn(f"backend-{port}", command))
        (node.dir / f"{port}.conf").write_text(f"[b{port}]\nvip = 1.2.3.4:80\nport = {port}\n")
    time.sleep(1)
    return backends, dict(masters=None, services_dir=node.dir, offers_dir="", slow_start="10s")


def weights(node):
    return [weight for _, weight in sorted(node.services().get("tcp 1.2.3.4:80", {}).items())]


def start_load(node, rate, backends):
    """vipd learns the backends' habits for a minute. Then they take their later times."""
    wait_until(lambda: weights(node) == [1] * 3, "all have weight 1")
    load = node.spawn("load", [QUEUE_LOAD, "ask", "1.2.3.4:80", "x", rate, 1])
    time.sleep(60)
    for backend in backends:
        backend.send(signal.SIGUSR1)
    return load


def wait_called_slow(node):
    def is_called_slow():
        text = node.vipctl("vip", "1.2.3.4:80", json=False).stdout
        assert [":8002" in line for line in text.splitlines() if "because it is slow" in line] == [True], text
        return " is ok" in text
    wait_until(is_called_slow, "vipctl calls the last backend slow", 90, 1)


@pytest.mark.long
@pytest.mark.parametrize("before", [
    pytest.param(LAST_VIPD, marks=pytest.mark.skipif(not LAST_VIPD, reason="needs the last release")), VIPD],
    ids=["upgrade", "restart"])
def test_no_request_fails_if_vipd_starts_beside_a_lowered_weight(own_cluster, before):
    """The new vipd knows no habits, so it ends with plain weights."""
    node = own_cluster.master
    backends, options = start_backends(node, 5, (5, 5, 1000), 100)
    node.vipd = node.spawn("before", [before, *node.vipd_command(**options)[1:]])
    load = start_load(node, 50, backends)
    wait_until(lambda: weights(node)[2] < weights(node)[0], "the slow backend has a lower weight", 90, 0.5)
    node.stop_vipd()
    node.start_vipd(**options)
    wait_until(lambda: weights(node) == [1] * 3, "the weights are plain", 180, 0.5)
    assert load.running
    assert {line.split()[2] for line in load.output().splitlines()[:-1]} == {"8000", "8001", "8002"}


@pytest.mark.long
def test_a_healthy_backend_keeps_its_share_beside_two_that_answer_at_once(own_cluster):
    """Plain weights give it about a quarter. If it counted as slow, it would get 1 to 3 %."""
    node = own_cluster.master
    backends, options = start_backends(node, 200, (0, 0, 200), 100)
    node.start_vipd(**options)
    load = start_load(node, 15, backends)
    time.sleep(90)
    answered_by = [line.split()[2] for line in load.output().splitlines()[-601:-1]]
    assert answered_by.count("8002") > 0.15 * len(answered_by)


@pytest.mark.long
def test_a_backend_that_recovers_is_not_held_back_beside_error_pages(own_cluster):
    """The last backend has been as quick as the failing ones. Only the size of its answers shows that it works."""
    node = own_cluster.master
    error = "500 " + "x" * 70
    backends, options = start_backends(node, 0, (0, 0, 200), 100, (error, error, 200))
    node.start_vipd(**options)
    load = start_load(node, 15, backends)
    time.sleep(90)
    answered_by = [line.split()[2] for line in load.output().splitlines()[-601:-1]]
    assert answered_by.count("8002") > 0.15 * len(answered_by)


@pytest.mark.long
def test_a_slow_backend_gets_no_queue(own_cluster):
    """With plain weights it would have two open connections more than the others by then, and ever more."""
    node = own_cluster.master
    backends, options = start_backends(node, 25, (25, 25, 250), 2)
    node.start_vipd(**options)
    start_load(node, 50, backends)
    time.sleep(50)
    log, since, surplus = node.vipd.output(), time.monotonic(), 0
    for _ in range(200):
        time.sleep(0.25)
        fast, _, slow = (counts for _, counts in sorted(node.destinations()["tcp 1.2.3.4:80"].items()))
        surplus += (slow[1] - fast[1]) / 200
    assert slow[0] < fast[0] and node.vipd.output() == log
    wait_called_slow(node)
    with unless_stalled(since):
        assert surplus < 1.5


@pytest.mark.long
def test_a_pool_of_connections_spreads_evenly_beside_a_lowered_weight(own_cluster):
    """The last backend turns slow. By its weight alone, it would get about 4 of the 60."""
    node = own_cluster.master
    backends, options = start_backends(node, 5, (5, 5, 200), 100)
    node.start_vipd(**options)
    start_load(node, 35, backends)
    wait_until(lambda: 5 * weights(node)[2] < weights(node)[0], "the slow backend has a low weight", 180, 0.5)
    since = time.monotonic()
    with contextlib.ExitStack() as stack, inside(node.netns):
        for _ in range(60):
            stack.enter_context(socket.create_connection(("1.2.3.4", 80), 5))
            time.sleep(0.015)
        time.sleep(2)
        n_open = [counts[1] for _, counts in sorted(node.destinations()["tcp 1.2.3.4:80"].items())]
    with unless_stalled(since):
        assert min(n_open) >= 13, n_open
