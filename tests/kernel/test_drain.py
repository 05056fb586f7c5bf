# SPDX-License-Identifier: GPL-2.0-or-later
"""Backends that leave keep what they have, for a time that a restart does not change.

What is assumed of a task that ends, as Mesos and a well-behaved server do it: the master says TASK_KILLING
when the server gets its SIGTERM; the server goes on accepting until all nodes know, answers each further
request as the connection's last, and ends when no connection is left."""
import json
import os
import signal
import time

import pytest
from cluster import HELLOWORLD, PATIENCE, wait_until
from timing import in_time

IP_VIP = {"VIP_0": "1.2.3.4:5000"}
VIP = "tcp 1.2.3.4:5000"
ROUNDS = int(os.environ.get("VIPD_ROUNDS") or 6)
NOTICED = 1.5  # s, when the machine is not too busy; vipd polls every 0.2
GRACEFUL = f"{HELLOWORLD} -listen :$PORT0 -host $HOST -say-string web -linger {int(1000 * PATIENCE)}"


def leave(cluster, tasks):
    """These tasks are asked to end; they are gone from the master when they have. Returns how long it took until no
    node sent them new connections."""
    began = time.monotonic()
    for task in tasks:
        cluster.control("end", task=task["id"], state="TASK_KILLING")
        os.kill(task["pid"], signal.SIGTERM)
    left = {t["id"] for t in tasks}
    cluster.wait_backends(VIP, {f"{t['address']}:{t['ports'][0]}" for t in cluster.tasks("/web") if t["id"] not in left})
    took = time.monotonic() - began
    for task in tasks:
        os.kill(task["pid"], signal.SIGTERM)  # helloworld accepts no more
    return took


@pytest.mark.long
def test_scaling_to_and_fro_under_load_fails_no_request(cluster):
    """5 backends to 1 and back, with keep-alive clients and new connections. VIPD_ROUNDS: how often."""
    cluster.start_vipds(drain_timeout="10s")
    cluster.deploy("/web", IP_VIP, instances=5, cmd=GRACEFUL, command=False)
    cluster.wait_backends(VIP, cluster.backends("/web"))
    clients = [cluster.nodes[0], cluster.master]
    loads = [c.load("1.2.3.4:5000", connections=20, rate=200, new=50, timeout=PATIENCE) for c in clients]
    began, noticed = time.monotonic(), []
    for _ in range(ROUNDS):
        noticed.append(leave(cluster, cluster.tasks("/web")[1:]))
        wait_until(lambda: len(cluster.tasks("/web")) == 1, "4 of 5 have ended")
        cluster.wait_backends(VIP, cluster.backends("/web"))
        cluster.scale("/web", 5)
        cluster.wait_backends(VIP, cluster.backends("/web"))
    time.sleep(1)
    answered = 0
    for load in loads:
        report = load.stop()
        assert report["failures"]["total"] == 0, report["failures"]
        answered += report["requests"]["answered"]
    print(f"\n{ROUNDS} rounds, {answered} requests, none failed, {time.monotonic() - began:.0f} s; no new connections "
          f"after {', '.join(f'{t:.1f}' for t in noticed)} s")
    assert answered > 100 * ROUNDS and min(noticed) < NOTICED
    # What has left is gone from the kernel as well.
    for client in clients:
        wait_until(lambda: set(client.services()[VIP]) == cluster.backends("/web"), "nothing drains any more")


def start_draining(cluster, **options):
    """Two backends, one of which leaves the table while a stream to it goes on. Returns the node, the stream's
    load, and the backend that drains."""
    node = cluster.master
    node.start_vipd(**options)
    cluster.deploy("/web", IP_VIP, instances=2)
    cluster.wait_checked(node)
    cluster.wait_backends(VIP, dict.fromkeys(cluster.backends("/web"), 1), [node])
    load = node.load("1.2.3.4:5000", connections=0, streams=4, no_reconnect=True, may_lose=True)
    wait_until(lambda: sum(node.connections(VIP).values()) == 4, "the streams are made")
    assert all(node.connections(VIP).values()), "a backend without connections would not drain for long"
    staying, leaving = sorted(cluster.backends("/web"))
    # The task leaves the document while its process lives on: as one whose agent is slow to kill it.
    [task] = [t for t in cluster.tasks("/web") if f"{t['address']}:{t['ports'][0]}" == leaving]
    state = json.loads(node.run("curl -sS http://10.0.0.1:5050/state").stdout)
    for framework in state["frameworks"]:
        framework["tasks"] = [t for t in framework["tasks"] if t["id"] != task["id"]]
    cluster.control("raw", document=json.dumps(state))
    cluster.wait_backends(VIP, {staying: 1, leaving: 0}, [node])
    return node, load, leaving


def deadlines(node):
    """The lines of the file, without the boot's."""
    return (node.dir / "drains").read_text().splitlines()[1:]


def test_a_deadline_survives_kill_9_and_is_kept(cluster):
    options = {"drain_timeout": "8s"}
    node, load, leaving = start_draining(cluster, **options)
    began = time.monotonic()
    wait_until((node.dir / "drains").exists, "the deadline is saved")
    [line] = deadlines(node)
    address, port = leaving.split(":")
    assert line.split()[:4] == ["1.2.3.4", "5000", address, port]
    for pause in (0.5, 1.5):
        time.sleep(pause)
        node.kill_vipd()
        node.start_vipd(**options)
        cluster.wait_in_step([node])
        in_time(time.monotonic() - began, 7, "vipd restarts during a drain of 8 s")
        assert deadlines(node) == [line]
        assert node.services()[VIP][leaving] == 0 and node.status()["kernel"]["draining"] == 1
        assert sum(node.connections(VIP).values()) == 4, "the streams live"
    wait_until(lambda: leaving not in node.services()[VIP], "its time is up")
    took = time.monotonic() - began
    assert took > 6, f"removed after {took:.1f} s of 8"
    wait_until(lambda: not (node.dir / "drains").exists(), "it is forgotten")
    time.sleep(3)  # a stream notices with its next line
    report = load.stop()
    # A client that only listens may learn of it late: the kernel drops its conversation without a word.
    assert report["connections"]["cut"] <= 2, "those of the one that drained at most, and no other"
    in_time(took, 14, "a drain of 8 s ends")


def test_a_deadline_that_passes_while_vipd_is_dead_is_over(cluster):
    options = {"drain_timeout": "2s"}
    node, load, leaving = start_draining(cluster, **options)
    wait_until((node.dir / "drains").exists, "the deadline is saved")
    node.kill_vipd()
    time.sleep(2.5)
    assert leaving in node.services()[VIP], "nobody removes it meanwhile"
    began = time.monotonic()
    node.start_vipd(**options)
    wait_until(lambda: leaving not in node.services()[VIP], "it is removed by the next vipd")
    print(f"removed {time.monotonic() - began:.1f} s after the start")
    wait_until(lambda: node.status()["kernel"]["draining"] == 0 and not (node.dir / "drains").exists(), "it is forgotten")
    load.stop()


@pytest.mark.quick
def test_a_drain_ends_with_its_last_connection(cluster):
    node, load, leaving = start_draining(cluster, drain_timeout="60s")
    time.sleep(2.5)
    assert leaving in node.services()[VIP], "it drains as long as it has connections"
    load.stop()
    began = time.monotonic()
    wait_until(lambda: leaving not in node.services()[VIP], "removed")
    print(f"removed {time.monotonic() - began:.1f} s after its last connection")


def test_one_that_comes_back_drains_no_more(cluster):
    node, load, leaving = start_draining(cluster, drain_timeout="2s")
    cluster.control("raw", document=None)
    cluster.wait_backends(VIP, dict.fromkeys(cluster.backends("/web"), 1), [node])
    time.sleep(2.5)
    assert node.status()["kernel"]["draining"] == 0 and node.services()[VIP][leaving] == 1
    assert load.stop()["failures"]["total"] == 0


def test_udp_goes_at_once(cluster):
    node = cluster.master
    node.start_vipd(drain_timeout="60s")
    cluster.deploy("/dns", {"VIP_0": "1.2.3.4:53"}, instances=2, protocol="udp")
    cluster.wait_backends("udp 1.2.3.4:53", cluster.backends("/dns"), [node])
    load = node.load("1.2.3.4:53", connections=4, rate=50, udp=True, timeout=0.5)
    wait_until(lambda: sum(c for _, _, c in node.destinations()["udp 1.2.3.4:53"].values()) >= 4, "they send")
    gone = cluster.tasks("/dns")[0]
    cluster.kill_task(gone["id"])
    # Not weight 0: gone, all of it, and the flows with it.
    cluster.wait_backends("udp 1.2.3.4:53", dict.fromkeys(cluster.backends("/dns"), 1), [node])
    assert node.status()["kernel"]["draining"] == 0
    time.sleep(1)
    load.stop()
    node.ask_udp("1.2.3.4:53", 4)
