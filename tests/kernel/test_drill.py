# SPDX-License-Identifier: GPL-2.0-or-later
"""Everyday states: what clients really get, and the words that the tools must have for it."""
import contextlib
import json
import re
import time

import pytest
from cluster import wait_until
from drill import SITE, Drill

ALL, URL = "host1 host2 host3", f"http://{SITE}/"
OK_AGAIN = r"ok again, after [\d.]+ s"


def state(title, fault, vip, clients, status, verdict=None, cause="", row="", why=None, ends=None, events=None,
          over=OK_AGAIN, more=None, mark=None):
    """All are patterns, but for the set `clients`. With a verdict, `status` must have the cause on its first lines;
    `vips`, `vip`, the last two lines of `why`, and `events` must have both. `over` is the event after the repair."""
    said = f"{verdict}: {cause}" if cause else verdict
    words = {"status": rf"\A{status}(.*\n)?.*{cause}", f"why {why or vip}": rf"(?i:^{ends or said}).*\n(Fix: .*\n)?\Z",
             **(more or {})}
    if verdict:
        words |= {"vips": rf"^{vip}\..* {said}", f"vip {vip}": rf"\A.* is {said}(?s:.*){row}"}
    if events or cause:
        words["events"] = events or said
    return pytest.param(fault, vip, set(clients.split()), words, over if "events" in words else None, id=title,
                        marks=[getattr(pytest.mark, mark)] if mark else [])


def nothing(d):
    return contextlib.nullcontext()


STATES = [
    state("all is well", nothing, "web", ALL, "OK$", "ok", row=r"host2 +10.0.0.2:8080 +working +[\d.]+ s",
          mark="quick"),
    state("a healthy standby", nothing, "db", "host1", "OK$", "ok", row="host2 .* standby "),
    state("a resting backup", nothing, "cache", "host1", "OK$", "ok", row="host2 .* working .* it is a backup"),
    state("a wrong port", nothing, "web", ALL, "OK$", why="web:80", ends="Problem: web has no port 80. It has 8080"),
    state("the URL of a VIP", nothing, "web", ALL, "OK$", why="http://web.vip.internal:8080/", ends="OK"),
    state("the URL of a VIP without its port", nothing, "web", ALL, "OK$", why="http://web.vip.internal/",
          ends="Problem: .* It has 8080"),
    state("a file named api.ini", lambda d: d.written("services/api.ini", "[api]\nvip = api:80\n", 3), "web", ALL,
          "OK$", why="api", ends="Problem: .*api.ini: .*does not end with .conf"),
    state("a mistake in a file", lambda d: d.written("services/api.conf", "[api]\nvip = api\n", 3), "web", ALL,
          "WARNING: .*api.conf:2", why="api", ends="Problem: .*api.conf:2", events="api.conf:2",
          over="over, after .*: a service file has a mistake"),
    state("a backend has stopped", lambda d: d.stopped("web", 2), "web", "host1 host3", "OK; 1 of 3 VIPs is degraded",
          "degraded", "the program has stopped listening on host2", "host2 .* closed ", mark="quick"),
    state("all backends have stopped", lambda d: d.stopped("web", 1, 2, 3), "web", "-", "PROBLEM: 1 of 3 VIPs is down",
          "down", "the program has stopped listening on host1, host2 and host3",
          more={f"why {URL}": "^Problem: its service is down: the program has stopped"}),
    state("a server on 127.0.0.1", lambda d: d.on_loopback("web", 2), "web", "host1 host3", "OK; ",
          "degraded", "the program listens only at 127.0.0.1 on host2"),
    state("one check fails", lambda d: d.written("moods", "/health 500", 1), "web", "host2 host3", "OK; ",
          "degraded", "the health check fails on host1: GET /health gives 500", "host1 .* unhealthy .* gives 500$"),
    state("the path of the check is gone", lambda d: d.written("moods", "/health 404", 1, 2, 3), "web", ALL,
          "PROBLEM: 1 of 3 VIPs is failing", "failing",
          "the health check fails on host1, host2 and host3: GET /health gives 404", "used all the same", mark="quick"),
    state("two causes", lambda d: d.both(d.stopped("web", 1), d.written("moods", "/health 503", 2)), "web", "host3",
          "OK; ", "degraded",
          "the program has stopped listening on host1; the health check fails on host2: GET /health gives 503"),
    state("a site answers 500", lambda d: d.written("moods", "/ 500", 1, 2, 3), "site", "500", "OK$", why=URL,
          ends="Problem: .*status 500"),
    state("a site redirects in a circle", lambda d: d.written("moods", "/ 302", 1, 2, 3), "site", "302", "OK$", why=URL,
          ends="Problem: .*in a circle"),
    state("the backup has taken over", lambda d: d.stopped("cache", 1), "cache", "host2", "OK; ",
          "degraded", "the program has stopped listening on host1; the backup on host2 has taken over"),
    state("a backend hangs", lambda d: d.frozen("web", 2), "web", "host1 host3", "OK; ",
          "degraded", "the health check fails on host2: GET /health: timed out", mark="long"),
    state("a firewall", lambda d: d.firewall(2, 8080), "web", "host1 host3", "WARNING: .*host2:8080",
          "degraded", "this node cannot reach the port on host2", mark="long"),
    state("a drained backend", lambda d: d.ordered("drain host2:8080", "undrain host2:8080"), "web", "host1 host3",
          "OK; ", "degraded", "the backend is drained on host2 by root", "host2 .* drained ",
          more={"why host2:8080": "^Problem: it is drained"}),
    state("a drained node", lambda d: d.ordered("drain host2", "undrain host2"), "web", "host1 host3",
          "WARNING: .*public .host2 is drained", "degraded", "host2 is drained by root",
          events=r"and \d more +degraded: host2 is drained", more={"members": " drained .* host2"}),
    state("hosts disagree about an option",
          lambda d: d.written("services/cache.conf", "[cache]\nvip = cache:7000\naffinity = client\n", 1), "cache",
          "host1", "WARNING: ", "ok", "its backends disagree about the option affinity",
          ends="Warning: its backends disagree", events="disagree about the option affinity",
          over="over, after .* disagree"),
    state("the primary has stopped", lambda d: d.stopped("db", 1), "db", "-", "PROBLEM: ",
          "down", "(it )?has no primary.*: the primary host1:5432 has stopped",
          "host2 .* standby .* when you promote it"),
    state("a switchover", lambda d: d.both(d.written("role", "exit 76", 1), d.written("role", "exit 0", 2)), "db",
          "host2", "OK$", "ok", row="host1 .* standby ", events="the name has moved from host1:5432 to host2:5432",
          over="from host2:5432 to host1:5432", mark="long"),
    state("both are standbys", lambda d: d.written("role", "exit 76", 1), "db", "-", "PROBLEM: ",
          "down", "(it )?has no primary.*: the primary host1:5432 is a standby now", mark="long"),
    state("two primaries", lambda d: d.written("role", "exit 0", 2), "db", "host1", "PROBLEM: ",
          "degraded", "(it )?has several primaries: host1:5432 keeps the name"),
    state("vipd is stopped on a host", lambda d: d.without_vipd(2), "web", ALL, "WARNING: 1 node runs no vipd: host2",
          "ok", events="host2 +vipd does not run", over="host2 +vipd is back, after"),
    state("somebody ran flush", lambda d: d.ordered("flush --yes", "resume"), "web", "-", "PROBLEM: ",
          "down", "vipctl flush has removed", ends="Down: somebody ran vipctl flush"),
    state("the kernel lacks a module", Drill.without_module, "web", "-",
          r"PROBLEM: \d of \d VIPs are down", "down", "the kernel refuses .*modprobe dummy",
          ends="Down: .*modprobe dummy", over="vipd has started",
          more={"offer --keep extra:8080": "is down(?s:.*)modprobe dummy"}, mark="long"),
    state("a clock is 10 minutes behind", lambda d: d.both(d.restarted(2, "HOSTSHIM_CLOCK=-600"), d.stopped("web", 2)),
          "web", "host1 host3", "WARNING: 1 node has another time than this one: host2", "degraded",
          row=r"host2 .* closed +[\d.]+ s ", events="the clock of host2 is 10 min behind", over="host2 +over, after",
          more={"members": "host2 +its clock is 10 min behind"}, mark="long"),
    state("HAProxy has ended on the holder", lambda d: d.stopped("haproxy", d.holder()), "site", ALL,
          "WARNING: only 1 of 2 nodes run pool public", why=URL, ends="Warning: host[12]: .*HAProxy",
          events=f"{SITE} has moved from host[12] to host[12]", over=None, mark="long"),
    state("HAProxy has ended everywhere", lambda d: d.stopped("haproxy", 1, 2), "site", "-",
          "PROBLEM: no node runs pool .*HAProxy", why=URL, ends="Problem: .*HAProxy",
          events="no node runs pool .*HAProxy", over=r"over, after [\d.]+ s .was: no node runs a pool", mark="long"),
    state("a dead host", lambda d: d.isolating(d.hosts[2], "cable"), "web", "host1 host3",
          "WARNING: 1 node is down: host2", "degraded", "host2 is down",
          events="host2 +is silent(?s:.*)and 2 more +degraded: host2 is down", over="host2 +is back, after"),
    state("this node is cut off", lambda d: d.isolating(d.hosts[3], "gossip"), "cache", "host1",
          "WARNING: this node reaches no other node", "unsure", events="unsure: this node is cut off", mark="long"),
]


@pytest.fixture(scope="module")
def hosts():
    """A cluster that the states share, until one fails."""
    with contextlib.ExitStack() as stack:
        yield stack, []


@pytest.fixture
def drill(hosts, request):
    stack, kept = hosts
    if not kept:
        stack.close()
        (new := stack.enter_context(Drill(nodes=2))).set_up()
        kept.append(new)
    failed = request.session.testsfailed
    yield kept[0]
    if request.session.testsfailed > failed:
        kept.clear()


@pytest.mark.parametrize("fault, vip, clients, words, over", STATES)
def test_state(drill, fault, vip, clients, words, over):
    def tells(words):
        for command, pattern in words.items():
            said = drill.says(command).removeprefix(earlier if command == "events" else "")
            assert re.search(pattern, said, re.M), f"vipctl {command} lacks {pattern}:\n{said}"
        return True

    def agree():
        got = drill.clients(vip)
        assert got == clients, f"clients get {got}"
        return tells(words)
    earlier = drill.says("events")
    with fault(drill):
        wait_until(agree, "the tools and the clients agree", 45, 0.5)
        print(*(f"# vipctl {command}\n{drill.says(command).removeprefix(earlier)}" for command in words), sep="")
        earlier = drill.says("events")
    drill.wait_well()
    if over:
        wait_until(lambda: tells({"events": over}), "the end is told", 20, 0.5)


def test_scripts_see_a_failing_vip_as_down(drill):
    host = drill.hosts[3]
    with drill.written("moods", "/health 404", 1, 2, 3):
        wait_until(lambda: host.api("/v1/table?q=web")[0]["standing"] == "failing", "web fails")
        assert host.api("/v1/table?q=web")[0]["verdict"] == "down" and host.status()["problems"]["down"] == 1
        assert [host.vipctl(*c.split(), json=False).returncode for c in ("status", "vips", "why web")] == [1, 1, 1]
        metrics = host.run("curl -s 127.0.0.1:62080/metrics").stdout
        assert 'vipd_vips{verdict="down"} 1' in metrics and 'vipd_vips_by_standing{standing="failing"} 1' in metrics
    drill.wait_well()


def test_the_open_port_shows_only_the_words_of_vipd(drill):
    def shown():
        paths = "v1/status", "v1/table", "v1/top?backends=9", "v1/events", "metrics"
        return drill.hosts[3].run(["curl", "-s", *(f"127.0.0.1:62080/{p}" for p in paths)]).stdout
    began = time.time()
    with drill.written("role", "echo private output; exit 3", 1), drill.written("moods", "/health 418", 2):
        wait_until(lambda: "private output" in drill.says("vip db"), "root sees the output")
        wait_until(lambda: all(w in drill.says("events") for w in ("ended with status 3", "gives 418")),
                   "both are events")
        assert "ended with status 3" in shown() and "GET /health gives 418" in shown()
        assert "private" not in shown().lower()
        events = [json.loads(line) for line in drill.says("events --json db:5432").splitlines()]
        assert any(e["kind"] == "standing" and e["time"] > began for e in events)
    drill.wait_well()
