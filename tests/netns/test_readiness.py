# SPDX-License-Identifier: GPL-2.0-or-later
"""Only backends that listen get new connections, on every node: what their own nodes say reaches all others by the
overlay. Each node has one backend behind one VIP; vipds run with `kernel = none`, so what they want is in their steps."""
import signal
import subprocess
import time

import pytest
from overlay import BACKEND_PORT, endpoint, quantiles, wait_until
from port import metrics
from timing import in_time, unless_stalled


def latencies(nodes, about, weight, since, timeout=20):
    """{node: seconds until it gave this backend the weight}; fails if one did not."""
    def found():
        times = {n: [t - since for t, text in n.steps_about(about, since) if text.endswith(f"weight {weight}")]
                 for n in nodes}
        missing = [n for n, t in times.items() if not t]
        assert not missing, f"{missing} did not set weight {weight} for {about}"
        return {n: t[0] for n, t in times.items()}
    return wait_until(found, f"all have weight {weight} for {about}", timeout)


def wait_weights(nodes, wanted):
    """Until these nodes have just these weights: {node: weight}."""
    wanted = {n.address: weight for n, weight in wanted.items()}
    for n in nodes:
        def agrees(n=n):
            have = n.weights()
            assert have == wanted, f"{n} has {have}"
            return True
        wait_until(agrees, f"{n} has the weights {wanted}")


def median_in_time(seconds, limit, what):
    median, p99, worst = (1e3 * s for s in quantiles(seconds))
    print(f"{what}: median {median:.1f} ms, p99 {p99:.1f} ms, at worst {worst:.1f} ms ({len(seconds)} samples)")
    in_time(median / 1e3, limit, what)


@pytest.mark.quick
@pytest.mark.overlay(nodes=16)
def test_every_kernel_knows_at_once(overlay):
    """The targets are a median of 100 ms and a p99 of 300 ms. Beside other work only the median is asserted."""
    overlay.up()
    closed, opened = [], []
    for node in overlay.nodes[:8]:
        when = overlay.close_ports(node)
        closed += latencies(overlay.nodes, node, 0, when).values()
        when = overlay.open_ports(node)
        opened += latencies(overlay.nodes, node, 1, when).values()
    median_in_time(closed, 0.1, "closed, to the weight in each kernel")
    median_in_time(opened, 0.1, "opened, to the weight in each kernel")
    # The same is told to those who watch, with the latency from the listener on.
    event = [e for e in overlay.nodes[15].events() if e.get("cause") == "listener"][-1]
    assert event["detail"] == "listening", event
    in_time(event["latency"]["listener"], 1, "the latency from the listener on")


@pytest.mark.overlay(nodes=4)
def test_one_that_never_listened_is_left_out_until_it_does(overlay):
    late = overlay.nodes[3]
    overlay.close_ports(late)
    overlay.start()
    wait_weights(overlay.nodes, {n: int(n is not late) for n in overlay.nodes})
    [backend] = [b for b in overlay.nodes[0].get("/v1/table")[0]["backends"] if b["address"] == late.address]
    assert (backend["ready"], backend["listening"]) == (False, "not listening yet")
    [trace] = overlay.nodes[0].get(f"/v1/why?q={late.address}:{BACKEND_PORT}")
    assert "does not listen on its port yet (TCP 8080), for" in trace["problem"]
    overlay.open_ports(late)
    wait_weights(overlay.nodes, dict.fromkeys(overlay.nodes, 1))


@pytest.mark.overlay(nodes=2)
def test_a_port_that_is_open_at_loopback_only(overlay):
    """The commonest mistake of tasks; the backend's own node knows it."""
    node = overlay.nodes[1]
    overlay.close_ports(node)
    task = subprocess.Popen(["nsenter", f"--net=/run/netns/{node.netns}", "/usr/bin/python3", "-m", "http.server",
                             str(BACKEND_PORT), "--bind", "127.0.0.1"],
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        overlay.start()
        wait_weights(overlay.nodes, {n: int(n is not node) for n in overlay.nodes})

        def told():
            [trace] = node.get(f"/v1/why?q={node.address}:{BACKEND_PORT}")
            return "it listens on 127.0.0.1 only" in (trace["problem"] or "")
        wait_until(told, "its node says where the task listens")
        other = next(n for n in overlay.nodes if n is not node)
        [vip] = other.get("/v1/table")
        wait_until(lambda: "listens on 127.0.0.1 only" in str(other.get(f"/v1/why?q={vip['vip']}")),
                   "another node says it about the VIP")
    finally:
        task.kill()
        task.wait()


@pytest.mark.overlay(nodes=4)
def test_if_none_listens_all_are_tried(overlay):
    overlay.up()
    overlay.close_ports(*overlay.nodes[:3])
    wait_weights(overlay.nodes, {n: int(n is overlay.nodes[3]) for n in overlay.nodes})
    overlay.close_ports(overlay.nodes[3])
    wait_weights(overlay.nodes, dict.fromkeys(overlay.nodes, 1))
    node = overlay.nodes[0]
    shown = metrics(node.netns)
    assert shown["vipd_table_vips_silent"] == 1
    assert shown['vipd_table_backends_listening{state="stopped listening"}'] == 4
    assert node.get("/v1/status")["table"]["backends_not_listening"] == 4
    [vip] = node.get("/v1/table")
    assert vip["verdict"] == "down" and "and 3 more backends" in vip["reason"], vip
    overlay.open_ports(overlay.nodes[1])
    wait_weights(overlay.nodes, {n: int(n is overlay.nodes[1]) for n in overlay.nodes})
    assert [e["kind"] for e in node.events() if e.get("kind", "").startswith("silen")] == ["silent", "silence-over"]


@pytest.mark.overlay(nodes=5)
def test_one_that_joins_late_knows(overlay):
    silent, late = overlay.nodes[3:]
    overlay.up(overlay.nodes[:4])
    when = overlay.close_ports(silent)
    latencies(overlay.nodes[:4], silent, 0, when)
    since = time.monotonic()
    late.start()
    latencies([late], silent, 0, since)
    wait_weights([late], {n: int(n is not silent) for n in overlay.nodes})


@pytest.mark.overlay(nodes=4)
def test_the_last_word_of_a_vipd_holds_while_it_restarts(overlay):
    """Its backend closes, and opens again while vipd is away: that is known when vipd is back, and no earlier."""
    overlay.up()
    node, others = overlay.nodes[3], overlay.nodes[:3]
    latencies(others, node, 0, overlay.close_ports(node))
    since = time.monotonic()
    node.stop(signal.SIGKILL)
    overlay.open_ports(node)
    for n in others:
        wait_until(lambda n=n: n.members()[node.address] == "agentless", f"{n} sees that vipd is gone")
    overlay.assert_undisturbed(since)
    with unless_stalled(since):
        assert all(n.steps_about(node, since) == [] for n in others)
    back = time.monotonic()
    node.start()
    latencies(others, node, 1, back)


@pytest.mark.overlay(nodes=6)
def test_a_backend_closes_behind_a_partition(overlay):
    """Two of six are cut off. What happened on the other side they know once they are back."""
    overlay.up()
    cut, rest = overlay.nodes[4:], overlay.nodes[:4]
    overlay.partition(cut, rest)
    for n in rest:
        wait_until(lambda n=n: set(n.weights()) == {r.address for r in rest}, f"{n} has removed the others")
    latencies(rest, rest[0], 0, overlay.close_ports(rest[0]))
    latencies([cut[1]], cut[0], 0, overlay.close_ports(cut[0]))
    overlay.heal()
    wait_weights(overlay.nodes, {n: int(n not in (rest[0], cut[0])) for n in overlay.nodes})


@pytest.mark.overlay(nodes=3)
def test_another_task_at_the_same_port_is_checked_anew(overlay):
    overlay.up()
    node = overlay.nodes[2]
    since = time.monotonic()
    document = overlay.document.read_text().replace('"t2"', '"t2-new"')
    new = overlay.document.with_suffix(".new")
    overlay.close_ports(node)
    new.write_text(document)
    new.rename(overlay.document)
    latencies(overlay.nodes, node, 0, since)

    def told():
        [vip] = overlay.nodes[0].get("/v1/table")
        return [b["listening"] for b in vip["backends"] if b["task"] == "t2-new"] == ["not listening yet"]
    wait_until(told, "the new task is one that has not listened")
    latencies(overlay.nodes, node, 1, overlay.open_ports(node))
    assert endpoint(node.address, BACKEND_PORT) in overlay.nodes[0].steps_about(node, since)[-1][1]


@pytest.mark.overlay(nodes=4)
def test_without_the_overlay_nodes_find_out_by_themselves(overlay):
    """They ask each other's backends by handshakes that are not completed."""
    overlay.start(key_file=None)
    wait_weights(overlay.nodes, dict.fromkeys(overlay.nodes, 1))
    closed, opened = [], []
    for node in overlay.nodes:
        closed += latencies(overlay.nodes, node, 0, overlay.close_ports(node)).values()
        opened += latencies(overlay.nodes, node, 1, overlay.open_ports(node)).values()
    median_in_time(closed, 1, "closed, to the weight in each kernel")
    median_in_time(opened, 1, "opened, to the weight in each kernel")


@pytest.mark.overlay(nodes=4)
def test_backends_of_a_vipd_that_stays_away_are_probed(overlay):
    overlay.up()
    node, others = overlay.nodes[3], overlay.nodes[:3]
    node.stop(signal.SIGKILL)
    when = overlay.close_ports(node)
    took = latencies(others, node, 0, when, timeout=30)
    assert min(took.values()) > 1, "a restart must cause no probes"
    in_time(max(took.values()), 5, "a closed port is found before its node's last word ends")


@pytest.mark.overlay(nodes=2, log_level="notice")
def test_thousands_of_closed_ports_do_not_delay_another_task(overlay):
    """One task can declare a thousand ports. Those must use up neither the node's handshakes nor the room in its report."""
    overlay.write_document([
        {"id": f"greedy{i}", "framework_id": "f", "slave_id": "s0", "state": "TASK_RUNNING",
         "discovery": {"ports": {"ports": [{"number": 1000 * i + k, "protocol": "udp" if i > 1 else "tcp",
                                            "labels": [{"key": "VIP_0", "value": "/greedy:80"}]}
                                           for k in range(1000)]}}} for i in range(1, 7)])
    overlay.start()
    node = overlay.nodes[1]
    wait_until(lambda: [b["listening"] for v in node.ask("/v1/table") or [] for b in v["backends"] if b["task"] == "t0"]
               == ["listening"], "vipd knows that the other task listens", interval=0.3)
