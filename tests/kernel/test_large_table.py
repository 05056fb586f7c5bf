# SPDX-License-Identifier: GPL-2.0-or-later
"""vipd answers while a large table goes into the kernel, which takes many seconds."""
import json
import os
import signal
import time
from statistics import median

import pytest
from cluster import LARGE_PATIENCE, REPO, wait_until
from timing import in_time, unless_stalled

N_VIPS = 25000
ASKER = REPO / "tests" / "lib" / "asker.py"

TASK = """{"id":"%(name)s.1","name":"%(name)s","framework_id":"f","slave_id":"s","state":"TASK_RUNNING",
"discovery":{"ports":{"ports":[{"number":%(port)d,"protocol":"tcp","labels":{"labels":[
{"key":"VIP_0","value":"/%(name)s:80"},{"key":"network-scope","value":"host"}]}}]}},
"statuses":[{"state":"TASK_RUNNING","timestamp":1.0,"container_status":{"network_infos":[
{"ip_addresses":[{"ip_address":"10.0.0.99"}]}]}}]}"""


def put_document(path, names):
    """What a master says of one task behind each of these VIPs."""
    fresh = path.with_suffix(".fresh")
    with open(fresh, "w") as f:
        f.write('{"slaves":[{"id":"s","hostname":"10.0.0.99","pid":"slave(1)@10.0.0.99:5051"}],'
                '"frameworks":[{"id":"f","name":"marathon","tasks":[')
        for i, name in enumerate(names):
            f.write(("," if i else "") + TASK % {"name": name, "port": 10000 + i})
        f.write("]}]}")
    os.rename(fresh, path)


def text(times):
    times = sorted(times)
    return (f"median {1e3 * median(times):.1f} ms, nine of ten within {1e3 * times[len(times) * 9 // 10]:.1f} ms, "
            f"slowest {1e3 * times[-1]:.1f} ms, {len(times)} in all")


@pytest.mark.long
def test_vipd_answers_while_it_programs(own_cluster):
    """On an idle machine a name takes 20 ms at most, the status 100 ms, and the end after SIGTERM a second. The
    bounds are wider, for a busy one: without turns, each would wait for the whole table."""
    cluster = own_cluster
    node, document = cluster.nodes[0], cluster.dir / "tasks.json"
    put_document(document, ["web"])
    node.start_vipd(source=f"file:{document}", dns_listen="127.0.0.61")
    wait_until(lambda: node.status()["kernel"]["in_sync"] and node.status()["table"]["vips"] == 1, "one VIP")
    put_document(document, ["web"] + [f"n{i}" for i in range(N_VIPS)])
    steps = wait_until(lambda: node.status()["kernel"]["pending_steps"], "the table is under way", interval=0.01)
    asker = node.spawn("asker", ["/usr/bin/python3", ASKER, "web.marathon.l4lb.thisdcos.directory",
                                 node.socket])
    wait_until(lambda: "ready" in asker.output(), "the asker has started", interval=0.02)
    # A reload interrupts the plan when thousands of services are there. vipd once read them all again then.
    since = time.monotonic()
    wait_until(lambda: node.status()["kernel"]["services"] > N_VIPS / 2, "half of the services are there",
               LARGE_PATIENCE)
    node.vipd.send(signal.SIGHUP)
    time.sleep(0.5)
    asker.stop()
    left = node.status()["kernel"]["pending_steps"]
    began = time.monotonic()
    node.stop_vipd()
    ended = time.monotonic() - began
    took = json.loads(asker.output().splitlines()[-1])
    print(f"{steps - left} of {steps} steps done\nnames: {text(took['name'])}\nstatus: {text(took['status'])}\n"
          f"ended {1e3 * ended:.0f} ms after SIGTERM")
    with unless_stalled(since):
        assert left > 0, "the table was in the kernel before anybody asked"
    in_time(median(took["name"]), 0.1, "the median answer to a name")
    in_time(median(took["status"]), 0.5, "the median status")
    in_time(max(took["name"] + took["status"]), 5, "the slowest answer")
    in_time(ended, 5, "the end of vipd")


@pytest.mark.quick
def test_an_ended_task_does_not_wait_for_new_vips(own_cluster):
    """Otherwise its clients would fail for as long as somebody else's VIPs take."""
    cluster = own_cluster
    node, document = cluster.nodes[0], cluster.dir / "tasks.json"
    put_document(document, ["redis"])
    node.start_vipd(source=f"file:{document}")
    wait_until(lambda: node.status()["kernel"]["routes"] == 1, "one VIP")
    put_document(document, [f"n{i}" for i in range(5000)] + ["redis"])
    wait_until(lambda: node.status()["kernel"]["services"] > 1, "the new VIPs begin to come", interval=0.01)
    node.stop_vipd()
    weights = node.services()["tcp 11.202.66.36:80"]
    assert "10.0.0.99:15000" in weights and not weights.get("10.0.0.99:10000")


@pytest.mark.long
def test_many_vips_end_at_once(own_cluster):
    """Each is gone when its name has lingered, and its address with it."""
    cluster = own_cluster
    node, document = cluster.nodes[0], cluster.dir / "tasks.json"
    put_document(document, ["web"] + [f"n{i}" for i in range(3000)])
    node.start_vipd(source=f"file:{document}", drain_timeout="3s")
    wait_until(lambda: node.status()["kernel"]["routes"] == 3001 and node.status()["kernel"]["in_sync"], "they are there",
               LARGE_PATIENCE)
    put_document(document, ["web"])
    began = time.monotonic()
    wait_until(lambda: node.status()["kernel"]["routes"] == 1 and node.status()["kernel"]["in_sync"], "they are gone",
               90)
    print(f"3,000 VIPs were gone after {time.monotonic() - began:.1f} s")
    assert len(node.services()) == 1
