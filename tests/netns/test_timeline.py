# SPDX-License-Identifier: GPL-2.0-or-later
"""The timeline tells each outage: of large tables, and over a restart. tests/kernel/test_drill.py has a small one."""
import json
import re
import socket
import time

import pytest
from cluster import wait_until
from namespace import inside
from port import get
from services import REDIS, Services
from vipctl import text_on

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


@pytest.mark.long
@pytest.mark.overlay(nodes=1)
@pytest.mark.parametrize("n_vips", [40, 10000])
def test_each_vip_of_an_outage_has_its_events(overlay, n_vips):
    def wait_told(words, times):
        def names():
            lines = [line for file in node.dir.glob("events*") for line in file.read_text().splitlines(True)]
            events = [json.loads(line) for line in lines if words in line and line.endswith("\n")]
            return [name for e in events for name in e["detail"].split(", ")]
        wait_until(lambda: len(names()) == times * n_vips, f"all are {words}", 120, 1)

    def listen():
        with inside(node.netns):
            return socket.create_server(("", 20000))
    [node] = overlay.nodes
    server = listen()
    labels = [{"key": f"VIP_{k}", "value": f"/app{k}:80"} for k in range(n_vips)]
    overlay.write_document([
        task(0) | {"id": f"t{k}", "discovery": {"ports": {"ports": [
            {"number": 20000, "protocol": "tcp", "labels": {"labels": labels[k:k + 1000]}}]}}}
        for k in range(0, n_vips, 1000)])
    node.start(log_level="error")
    wait_until(lambda: (s := node.get("/v1/status"))["problems"]["vips"] == n_vips and s["summary"] == "OK", "all work",
               60, 0.5)
    sizes = []
    for times in 1, 2:
        server.close()
        wait_told("down: ", times)
        server = listen()
        wait_told("ok again", times)
        sizes.append((node.rss(), sum(file.stat().st_size for file in node.dir.glob("events*"))))
    print(f"memory and disk after each outage: {sizes}")
    for k in 0, n_vips // 2, n_vips - 1:
        told = re.findall(rf"app{k}\.\S+ (?:and \d+ more )? *(down|ok again)", text_on(node, "events", f"app{k}"))
        assert told == ["down", "ok again"] * 2
        assert get(node.netns, f"/v1/timeline?filter=app{k}.")[2].count('"down: ') == 2
    assert sizes[1][0] - sizes[0][0] < 4 << 20 and sizes[1][1] <= 8 << 20
    server.close()


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("ends_meanwhile", [False, True])
def test_an_outage_keeps_its_length_over_a_restart(overlay, ends_meanwhile):
    (server, watcher), services = overlay.nodes, Services(overlay)
    services.write(server, REDIS)
    services.start()
    services.wait([server])
    began = overlay.close_ports(server)
    wait_until(lambda: "down: " in text_on(watcher, "events", "redis"), "the outage is told", 30)
    time.sleep(10)
    watcher.stop()
    if not ends_meanwhile:
        services.start(watcher)
        time.sleep(6)
    lasted = overlay.open_ports(server) - began
    if ends_meanwhile:
        services.start(watcher)
    end = wait_until(lambda: re.search(r"ok again, (.*?)(\d+) s", text_on(watcher, "events", "redis")), "it ends", 30)
    assert int(end[2]) >= lasted - 5 and ("while vipd was away" in end[1]) == ends_meanwhile
    assert "vipd stops" in text_on(watcher, "events") and text_on(watcher, "events", "redis").count("down: ") == 1
