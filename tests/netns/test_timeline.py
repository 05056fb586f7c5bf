# SPDX-License-Identifier: GPL-2.0-or-later
"""The timeline of a table that is too large to be surveyed every second. tests/kernel/test_drill.py has a small one."""
import socket
import time

import pytest
from cluster import wait_until
from namespace import inside

N_TASKS, N_VIPS = 100, 1000  # each task is behind each VIP, so a whole survey is due only every 50 s


def task(i):
    labels = [{"key": f"VIP_{k}", "value": f"/app{k}:80"} for k in range(N_VIPS)]
    return {"id": f"t{i}", "name": "t", "framework_id": "f", "slave_id": "s0", "state": "TASK_RUNNING",
            "discovery": {"ports": {"ports": [{"number": 20000 + i, "protocol": "tcp", "labels": {"labels": labels}}]}},
            "statuses": [{"state": "TASK_RUNNING", "timestamp": 1.0}]}


@pytest.mark.long
@pytest.mark.overlay(nodes=1)
def test_one_cause_is_one_event_for_all_its_vips(overlay):
    def told(kind):
        return [(e["subject"].partition(" ")[2], e["text"]) for e in node.events() if e.get("kind") == kind]
    [node] = overlay.nodes
    with inside(node.netns):
        servers = [socket.create_server(("", 20000 + i)) for i in range(N_TASKS)]
    overlay.write_document([task(i) for i in range(N_TASKS)])
    node.start(log_level="notice")
    wait_until(lambda: (s := node.get("/v1/status"))["problems"]["vips"] == N_VIPS and s["summary"] == "OK", "all work",
               60, 0.5)
    time.sleep(9)  # the first looks survey all
    before = len(told("standing"))
    servers.pop().close()
    wait_until(lambda: told("standing")[before:], "the beginning is told", 30, 0.5)
    before_ok = len(told("standing-ok"))
    [(others, text)] = told("standing")[before:]
    assert others == f"and {N_VIPS - 1} more" and text.startswith("degraded: the program has stopped listening on")
    overlay.write_document([task(i) for i in range(N_TASKS - 1)])
    [(_, text)] = wait_until(lambda: told("standing-ok")[before_ok:], "the end is told", 30, 0.5)
    assert text.startswith("ok again, after")
