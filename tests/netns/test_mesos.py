# SPDX-License-Identifier: GPL-2.0-or-later
"""Masters that change, and agents that go and return, seen by one vipd for each way to ask. With `VIPD_MESOS=DIR` the
master is a real Mesos (tests/lib/mesos.py), else the stand-in: where the two differ, the stand-in is wrong."""
import contextlib
import http.client
import json
import os
import subprocess
import time

import pytest
from mesos import Standin, make_mesos
from vipd_bench import Watchers

@pytest.fixture
def mesos(tmp_path):
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with make_mesos(tmp_path) as m:
        yield m


@pytest.fixture
def watchers(mesos, tmp_path):
    with contextlib.ExitStack() as stack:
        yield Watchers(mesos, stack, tmp_path)


@pytest.mark.parametrize("n", [4, 40])
def test_whatever_masters_do_backends_stay(mesos, watchers, n):
    mesos.deploy(n)
    watchers.wait_same()
    # Another master leads, and one of the agents is late.
    mesos.fail_over(hold=mesos.agents[:1])
    watchers.wait(lambda b: b.source()["ok"] and b.table()["backends_kept"] == n // 2, "the new leader is asked")
    mesos.release()
    watchers.wait(lambda b: b.table()["agents_awaited"] == 0, "the agent is back")
    watchers.check_kept(n)
    # The next one has not read its registry.
    mesos.lose_registry()
    watchers.wait(lambda b: not b.source()["ok"], "the poll fails")
    polls = [b.source()["polls"] for b in watchers.benches]
    watchers.wait(lambda b: b.source()["polls"] > polls[watchers.benches.index(b)] + 3, "it is asked some more times")
    watchers.check_kept(n)
    mesos.find_registry()
    watchers.wait(lambda b: b.source()["ok"] and b.table()["agents_awaited"] == 0, "all are back")
    watchers.check_kept(n)
    # What does end goes.
    mesos.end_task(mesos.agents[0])
    watchers.wait_same()
    assert len(mesos.backends()) == n - 1


def deploy_and_lose(mesos, watchers, agent):
    """Each agent gets two tasks. Then this one becomes unreachable."""
    mesos.deploy(4)
    watchers.wait_same()
    mesos.lose_agent(agent)
    watchers.wait(lambda b: b.table()["backends_unreachable"] == 2, "the agent is unreachable")


@pytest.mark.quick
def test_an_unreachable_agent_keeps_its_backends(mesos, watchers):
    """Its process is gone, and its containers run on."""
    other, lost = mesos.agents
    deploy_and_lose(mesos, watchers, lost)
    # The others' tasks come and go meanwhile.
    mesos.end_task(other)
    watchers.wait(lambda b: len(b.backends()) == 3, "one that ended is gone")
    # The next leader does not know its tasks at all.
    mesos.fail_over()
    watchers.wait(lambda b: b.source()["ok"] and b.table()["agents_awaited"] == 0, "the new leader is asked")
    mesos.deploy(1)
    watchers.wait(lambda b: len(b.backends()) == 4, "a new task is there")
    mesos.return_agent(lost)
    watchers.wait(lambda b: b.table()["backends_unreachable"] == 0, "it is back")
    watchers.check_kept(3)
    assert all(len(b.backends()) == 4 for b in watchers.benches)
    watchers.wait_same()
    mesos.end_task(lost)
    watchers.wait_same()


def test_what_ends_on_an_unreachable_agent_leaves(mesos, watchers):
    """Nobody tells the master, but its port is closed."""
    other, lost = mesos.agents
    deploy_and_lose(mesos, watchers, lost)
    mesos.kill_processes(lost)
    watchers.wait(lambda b: len(b.backends()) == 2, "its backends leave")
    mesos.end_task(other)
    watchers.wait(lambda b: len(b.backends()) == 1, "they stay away")


def test_ports_that_were_never_probed_do_not_count_as_closed(mesos, request):
    """With over 100 backends, vipd probes only those that its clients use. These have no clients."""
    mesos.deploy(4)
    mesos.deploy_labelled(list(range(31500, 31600)), {f"vip_port{i}": f"tcp://1.2.4.{i + 1}:80" for i in range(100)})
    watchers = request.getfixturevalue("watchers")
    watchers.wait(lambda b: len(b.backends()) == 104, "the tasks are there")
    lost = mesos.agents[1]
    mesos.lose_agent(lost)
    watchers.wait(lambda b: b.table()["backends_unreachable"] == 2, "its backends are kept", 20)
    mesos.kill_processes(lost)
    watchers.wait(lambda b: len(b.backends()) == 102, "its backends leave")


def test_backends_of_an_unreachable_agent_leave_with_the_route_to_it(mesos, watchers):
    lost = mesos.agents[1]
    deploy_and_lose(mesos, watchers, lost)
    time.sleep(1)  # its ports have answered a probe
    route = ["blackhole", lost, "table", "local"]
    subprocess.run(["ip", "route", "add", *route], check=True)
    try:
        watchers.wait(lambda b: len(b.backends()) == 2, "its backends leave", 40)
    finally:
        subprocess.run(["ip", "route", "del", *route], check=True)


def test_an_unreachable_agent_keeps_its_backends_when_vipd_restarts(mesos, watchers):
    other, lost = mesos.agents
    deploy_and_lose(mesos, watchers, lost)
    with watchers.stopped():
        mesos.end_task(other)
    watchers.wait(lambda b: b.backends(), "there is a table")
    assert [len(b.backends()) for b in watchers.benches] == [3] * 3
    with watchers.stopped():
        mesos.fail_over()  # the next leader does not know its tasks at all
    watchers.wait(lambda b: b.backends() and b.table()["agents_awaited"] == 0, "the new leader is asked")
    assert [len(b.backends()) for b in watchers.benches] == [3] * 3


@pytest.mark.parametrize("table, n_backends", [("fresh", 4), ("old", 2), ("damaged", 2)])
def test_vipd_and_the_master_restart_together(mesos, watchers, table, n_backends):
    """As when the only master reboots. One agent is late, and only the table from before has its backends."""
    mesos.deploy(4)
    watchers.wait_same()
    with watchers.stopped():
        mesos.fail_over(hold=mesos.agents[:1])
        files = [b.dir / "state" / "table" for b in watchers.benches]
        for file in files:
            if table == "old":
                os.utime(file, (0, time.time() - 25 * 3600))
            if table == "damaged":
                file.write_bytes(file.read_bytes()[:-1])
    watchers.wait(lambda b: b.backends() and b.table()["agents_awaited"] == 1, "the other agent is back")
    assert [len(b.backends()) for b in watchers.benches] == [n_backends] * 3
    assert all(("state/table" in b.log()) == (table != "fresh") for b in watchers.benches)


def test_a_leader_without_its_registry_is_not_believed_after_a_restart(mesos, watchers):
    """An empty first table would empty the kernel."""
    mesos.deploy(4)
    watchers.wait_same()
    with watchers.stopped():
        mesos.lose_registry()
    watchers.wait(lambda b: b.source()["polls"] > 2, "it is asked")
    assert all("error" in b.get("/v1/vips") for b in watchers.benches)
    mesos.find_registry()
    watchers.wait_same()


def test_legacy_labels_count_ports_in_the_order_of_the_task(mesos, watchers):
    ports = [31900, 31500, 31700]
    mesos.deploy_labelled(ports, {f"vip_port{i}": f"tcp://1.2.3.{i + 1}:80" for i in range(3)})
    watchers.wait(lambda b: len(b.backends()) == 3, "the task is there")
    for bench in watchers.benches:
        assert [v["backends"][0]["port"] for v in bench.get("/v1/table")] == ports


def get_json(master, path, call=None):
    connection = http.client.HTTPConnection(*master.split(":"), timeout=10)
    with contextlib.closing(connection):
        connection.request("POST" if call else "GET", path, json.dumps({"type": call}) if call else None,
                           {"Content-Type": "application/json"} if call else {})
        return json.load(connection.getresponse())


def shape(value, at=""):
    """{path: type} of all that is in a document."""
    found = {at: type(value).__name__}
    for key, inner in value.items() if isinstance(value, dict) else []:
        found.update(shape(inner, f"{at}.{key}"))
    for inner in value if isinstance(value, list) else []:
        found.update(shape(inner, f"{at}[]"))
    return found


@pytest.mark.skipif("VIPD_MESOS" not in os.environ, reason="compares the stand-in with a real Mesos")
def test_what_the_standin_says_of_tasks_and_agents_mesos_says_too(mesos, tmp_path):
    mesos.number = 100  # other ports than the stand-in's tasks have
    with Standin(tmp_path) as standin:
        for m in (mesos, standin):
            m.deploy(4)
            m.lose_agent(m.agents[1])
        for path, call in (("/state", None), ("/api/v1", "GET_STATE")):
            real = shape(get_json(mesos.wait_leader(), path, call))
            ours = {p: t for p, t in shape(get_json(standin.masters[0], path, call)).items()
                    if any(word in p for word in ("tasks", "slaves", "agents"))}
            assert any("unreachable_tasks[].discovery" in p for p in ours)
            assert {p: (t, real.get(p)) for p, t in ours.items() if real.get(p) != t} == {}
