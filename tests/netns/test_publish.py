# SPDX-License-Identifier: GPL-2.0-or-later
"""The table comes by the overlay: masters publish, agents follow, and poll only when nobody publishes."""
import contextlib
import pathlib
import re
import signal
import time

import pytest
import sanitizers
from cluster import VIPCTL, call
from masters import PORT, Masters
from overlay import wait_until
from port import metrics
from timing import in_time, unless_stalled


@contextlib.contextmanager
def published(overlay, n_masters=3, truth=1, **options):
    """A cluster in which the first master leads and everyone follows its vipd."""
    with Masters(overlay, n_masters) as m:
        m.lead(overlay.nodes[0])
        m.set_truth(truth)
        overlay.start(**m.options, **options)
        m.wait_modes(overlay.nodes[0])
        m.wait_all_hold(truth)
        yield m


def backend_losses(overlay, since):
    """Steps since then that took a backend of the VIP that all documents have."""
    return [(n, t, text) for n in overlay.nodes for t, text in n.steps()
            if t >= since and "1.2.3.4:80" in text and ("del" in text or "weight 0" in text)]


def numbers(node):
    """The truths that this node's kernel would have had, one after the other."""
    return [int(m[1]) - 1000 for _, text in node.steps()
            if (m := re.search(r"^service add tcp 1\.2\.3\.5:(\d+)", text))]


@pytest.mark.quick
@pytest.mark.overlay(nodes=8)
def test_agents_do_not_poll_and_changes_are_there_at_once(overlay):
    with published(overlay) as m:
        before = m.agents_polls()
        since = time.monotonic()
        late = []
        for number in range(2, 6):
            m.set_truth(number)
            wait_until(lambda number=number: m.holds(overlay.nodes[0]) == number, "the publisher has seen it", 10, 0.01)
            m.wait_all_hold(number, timeout=5)
            when = {n: [t for t, text in n.steps() if f"service add tcp 1.2.3.5:{1000 + number}" in text]
                    for n in overlay.nodes}
            assert all(len(t) == 1 for t in when.values()), when
            late.append(max(t[0] for t in when.values()) - when[overlay.nodes[0]][0])
        print(f"from the publisher's kernel to the last one's: {', '.join(f'{1e3 * t:.0f} ms' for t in late)}")
        in_time(sorted(late)[len(late) // 2], 0.1, "the median change is everywhere")
        time.sleep(3)
        # One that starts has it from a neighbour.
        node = overlay.nodes[7]
        node.stop()
        node.start(**m.options)
        m.wait_all_hold(5, [node], timeout=5)
        m.wait_modes(overlay.nodes[0], [node])
        with unless_stalled(since):
            assert m.agents_polls() == before
            assert backend_losses(overlay, since) == []
        leader, follower = metrics(overlay.nodes[0].netns), metrics(node.netns)
        assert leader['vipd_publisher_mode{mode="leading"}'] == 1 and leader["vipd_source_documents_total"] > 0
        assert follower['vipd_publisher_mode{mode="following"}'] == 1 and follower["vipd_source_up"] == 1
        status = node.run([VIPCTL, f"--socket={node.socket}", "status"]).stdout
        assert "published by" in status and "of 0 tasks" not in status, status
        # Nothing stands in the way of a VIP that no document of this node's has brought.
        traces = node.get("/v1/why?q=" + node.get("/v1/table")[0]["address"])
        assert all(t["ok"] for t in traces) and "published by" in traces[0]["steps"][0]["text"], traces


@pytest.mark.overlay(nodes=4)
def test_changes_soon_after_a_start_are_fast(overlay):
    """All nodes start at once: they wait for the publisher instead of polling, and then have its changes."""
    with Masters(overlay, 1) as m:
        m.lead(overlay.nodes[0])
        m.set_truth(1)
        options = {**m.options, "poll_interval": "5s"}
        since = time.monotonic()
        overlay.start(overlay.nodes[:1], **{**options, "poll_interval": "100ms"})
        overlay.start(overlay.nodes[1:], **options)
        m.wait_all_hold(1)
        for number in range(2, 8):
            began = time.monotonic()
            m.set_truth(number)
            m.wait_all_hold(number)
            in_time(time.monotonic() - began, 2, f"change {number} is everywhere")
        with unless_stalled(since):
            assert m.agents_polls() == 0
        # The publisher asked its own master at once, instead of waiting until it may ask any.
        log = overlay.nodes[0].log.read_text()
        assert "this node's master leads: publishing, term 1" in log and "polling the masters" not in log, log


def own_memory(node):
    """In bytes, without what comes from files."""
    return 1024 * int(re.search(r"RssAnon:\s*(\d+)", pathlib.Path(f"/proc/{node.process.pid}/status").read_text())[1])


@pytest.mark.skipif(sanitizers.ACTIVE, reason="a sanitizer keeps freed memory")
@pytest.mark.overlay(nodes=2)
def test_a_follower_frees_the_tasks_that_it_has_polled(overlay):
    """All tasks of the load offer the same backend. So they fill the reader, and not the table."""
    publisher, follower = overlay.nodes
    with Masters(overlay, 1) as m:
        m.set_truth(1)
        m.document["frameworks"][0]["tasks"] += [m.task(f"load{i:0200}", 0, "1.2.3.6:80") for i in range(10000)]
        m.lead(publisher)
        follower.start(**m.options, audit_interval="200ms")  # each audit gives free memory back
        m.wait_all_hold(1, [follower])
        time.sleep(1)
        polling = own_memory(follower)
        publisher.start(**m.options)
        m.wait_modes(publisher)
        wait_until(lambda: own_memory(follower) < polling - 3e6, "the follower needs less memory", 10)
        publisher.stop()
        m.set_truth(2)
        m.wait_all_hold(2, [follower])


@pytest.mark.overlay(nodes=6)
def test_leaders_change_restart_and_overlap(overlay):
    """Nobody polls, since no gap is as long as this time-out."""
    with published(overlay, publisher_timeout="15s") as m:
        first, second = overlay.nodes[:2]
        since = time.monotonic()
        before = m.agents_begun()
        # Another one leads, after a moment in which nobody does, and has not heard from most agents yet. What it
        # publishes has their backends all the same.
        m.lead(None)
        time.sleep(2)
        m.set_truth(2, recovered=range(1, 6))
        m.lead(second)
        m.wait_all_hold(2)
        m.wait_modes(second)
        assert second.get("/v1/status")["table"]["backends_kept"] == 5
        # It restarts.
        m.stop(second)
        time.sleep(3)
        m.start(second)
        m.lead(second)
        m.set_truth(3)
        m.wait_all_hold(3)
        m.wait_modes(second)
        # The first one leads again, while the second goes on saying that it does, with what it knew.
        m.tell(first, m.make_document(4), "self")
        m.wait_all_hold(4, timeout=30)
        m.wait_modes(first)
        m.lead(first)  # now the second one knows
        m.set_truth(5)
        m.wait_all_hold(5)
        assert m.agents_begun() == before
        assert backend_losses(overlay, since) == []
        assert all(numbers(n) == [1, 2, 3, 4, 5] for n in overlay.others(second))


@pytest.mark.overlay(nodes=2)
def test_a_table_of_several_portions_reaches_a_follower(overlay):
    leader, follower = overlay.nodes
    with published(overlay, n_masters=1) as m:
        many = [m.task(f"many{i}", i % 2, "") for i in range(10)]
        for i, task in enumerate(many):
            [port] = task["discovery"]["ports"]["ports"]
            port["number"] = 2000 + i
            port["labels"]["labels"] = [{"key": f"VIP_{k}", "value": f"1.2.3.9:{1 + k}"} for k in range(900)]
        for number in 2, 3:
            m.document = m.make_document(number)
            m.document["frameworks"][0]["tasks"] += many
            m.lead(leader)
            wait_until(lambda number=number: number in numbers(follower), f"the follower has table {number}", 60)
        assert follower.get("/v1/status")["table"]["backends"] == 9003


@pytest.mark.overlay(nodes=6)
def test_the_publisher_is_killed_as_it_publishes(overlay):
    """At random moments around a change, again and again: everyone ends with the last truth."""
    with published(overlay) as m:
        first = overlay.nodes[0]
        since = time.monotonic()
        for number, pause in ((2, 0.2), (3, 0.6), (4, 1.0)):
            m.set_truth(number)
            time.sleep(pause)
            first.stop(signal.SIGKILL)
            first.start(**m.options)
            m.wait_all_hold(number)
        m.wait_modes(first)
        assert backend_losses(overlay, since) == []
        for n in overlay.others(first):
            assert numbers(n) == sorted(set(numbers(n))), "an older table came back"


@pytest.mark.overlay(nodes=5)
def test_without_a_publisher_they_poll_and_come_back(overlay):
    with published(overlay, n_masters=2) as m:
        first = overlay.nodes[0]
        since = time.monotonic()
        first.stop(signal.SIGKILL)
        for n in overlay.others(first):
            wait_until(lambda n=n: m.mode(n) == "polling", f"{n} polls", 15, 0.1)
        m.set_truth(2)
        m.wait_all_hold(2, overlay.others(first))
        first.start(**m.options)
        m.wait_modes(first, timeout=30)
        before = m.agents_polls()
        time.sleep(4)
        assert m.agents_polls() == before
        assert backend_losses(overlay, since) == []
        status = overlay.nodes[4].get("/v1/status")
        assert status["publisher"]["address"] == first.address
        assert status["publisher"]["mode"] == "following" and status["source"]["ok"]


@pytest.mark.overlay(nodes=4)
def test_who_is_no_master_is_not_believed(overlay):
    """An agent that is configured like a master, its own list included, speaks to deaf ears."""
    with published(overlay) as m:
        agent = overlay.nodes[3]
        agent.stop()
        m.start(agent)
        m.tell(agent, m.make_document(9), "self")
        agent.start(**{**m.options, "masters": f"http://{agent.address}:5050"})
        m.wait_all_hold(9, [agent])
        time.sleep(6)
        m.wait_modes(overlay.nodes[0], overlay.others(agent))
        m.wait_all_hold(1, overlay.others(agent), timeout=1)
        assert overlay.nodes[1].get("/v1/status")["publisher"]["disbelieved"] > 0


@pytest.mark.overlay(nodes=6)
def test_subscribed_beside_the_master_published_to_all(overlay):
    """A change takes two steps, an event and a delta, and nobody polls: not for it, and not when another master
    leads."""
    with Masters(overlay, 3) as m:
        first, second = overlay.nodes[:2]

        def everywhere(*operations):
            for n in m.nodes:
                call(m.control(n), "batch", {"operations": list(operations)})

        def lead(leader):
            for n in m.nodes:
                call(m.control(n), "leader", {"leader": "self" if n is leader else f"{leader.address}:{PORT}"})

        def app(number):
            return ["app", {"id": f"/n{number}", "framework": "marathon", "agents": [overlay.nodes[4].address],
                            "ports": [{"labels": {"VIP_0": f"1.2.3.5:{1000 + number}"}}]}]

        def change(number):
            everywhere(["remove", {"app": f"/n{number - 1}"}], app(number))

        everywhere(["raw", {"document": None}], *(["agent", {"hostname": n.address}] for n in overlay.nodes), app(1))
        lead(first)
        overlay.start(**{**m.options, "mesos_api": "auto", "poll_interval": "1h", "publisher_timeout": "15s"})
        m.wait_modes(first)
        m.wait_all_hold(1)
        begun, took = m.agents_begun(), []
        for number in range(2, 9):
            change(number)
            since = time.monotonic()
            m.wait_all_hold(number, timeout=10)
            took.append(time.monotonic() - since)
        print(f"from the master's event to the last node's table: {', '.join(f'{1e3 * t:.0f} ms' for t in took)}")
        in_time(sorted(took)[len(took) // 2], 0.5, "the median event is everywhere")
        assert first.get("/v1/status")["source"]["subscribed"]
        assert sum(call(m.control(n), "subscribers")["subscribers"] for n in m.nodes) == 1
        lead(second)
        change(9)
        m.wait_modes(second)
        m.wait_all_hold(9)
        change(10)
        m.wait_all_hold(10, timeout=10)
        assert second.get("/v1/status")["source"]["subscribed"]
        assert m.agents_begun() == begun
        assert all(numbers(n) == sorted(set(numbers(n))) for n in overlay.nodes), "an older table came back"


@pytest.mark.parametrize("api", ["state", "auto"])
@pytest.mark.overlay(nodes=4)
def test_a_new_leader_without_its_registry_publishes_nothing_empty(overlay, api):
    """Its vipd asks it, and keeps what the former publisher said until the agents are back."""
    with Masters(overlay, 2) as m:
        first, second = overlay.nodes[:2]
        agent = overlay.nodes[3].address
        for n in m.nodes:
            call(m.control(n), "batch", {"operations": [
                ["raw", {"document": None}], ["agent", {"hostname": agent}],
                ["app", {"id": "/web", "instances": 0, "ports": [{"labels": {"VIP_0": "1.2.3.4:80"}}]}],
                *(["task", {"app": "/web", "id": f"web.{i}"}] for i in range(12))]})
        call(m.control(second), "leader", {"leader": f"{first.address}:{PORT}"})
        call(m.control(first), "leader", {"leader": "self"})
        overlay.start(**{**m.options, "mesos_api": api})
        m.wait_modes(first)
        for n in overlay.nodes:
            wait_until(lambda n=n: sum(len(v["backends"]) for v in n.get("/v1/table")) == 12, f"{n} has the table", 20)
        since = time.monotonic()
        call(m.control(second), "registry", {"read": False})
        call(m.control(second), "leader", {"leader": "self"})
        call(m.control(first), "leader", {"leader": f"{second.address}:{PORT}"})
        wait_until(lambda: m.mode(first) != "leading", "the first one does not publish any more", 20)
        polls = second.get("/v1/status")["source"]["polls"]
        wait_until(lambda: second.get("/v1/status")["source"]["polls"] > polls + 3, "the new leader is asked", 20)
        call(m.control(second), "registry", {"read": True})
        m.wait_modes(second)
        assert second.get("/v1/status")["table"]["backends_kept"] == 12
        call(m.control(second), "reregister", {"hostname": agent})
        wait_until(lambda: second.get("/v1/status")["table"]["agents_awaited"] == 0, "the agent is back", 20)
        assert backend_losses(overlay, since) == []


@pytest.mark.overlay(nodes=3)
def test_services_beside_mesos(overlay):
    """What a node offers is published with the tasks. While no master answers, an offer does not bring back a document that a
    node has polled long ago."""
    master, offering, other = overlay.nodes
    folder = offering.dir / "services"  # made while vipd runs

    def offered(node):
        return {v["vip"] for v in node.get("/v1/table") if ".example.net" in v["vip"]}
    with Masters(overlay, 1) as m:
        options = {**m.options, "services_zone": "example.net"}
        m.lead(master)
        m.set_truth(1)
        offering.start(**options, services_dir=folder)
        other.start(**options)
        m.wait_all_hold(1, m.agents, timeout=30)
        master.start(**options)
        m.wait_modes(master)
        m.set_truth(2)
        folder.mkdir()
        (folder / "a.conf").write_text("[a]\nvip = a:8080\n")
        m.wait_all_hold(2)
        wait_until(lambda: offered(other) == {"a.example.net:8080"}, "the service is published", 20)
        m.lead(None)
        wait_until(lambda: m.mode(other) == "polling" and not other.get("/v1/status")["source"]["ok"], "its polls fail", 40)
        (folder / "b.conf").write_text("[b]\nvip = b:8080\n")
        time.sleep(1)
        assert m.holds(other) == 2 and "a.example.net:8080" in offered(other)
        m.lead(master)
        wait_until(lambda: len(offered(other)) == 2, "both services are there", 40)


def count_backends(nodes):
    return {sum(len(v["backends"]) for v in node.get("/v1/table")) for node in nodes}


@contextlib.contextmanager
def unreachable(overlay, n, api="state", listens=True):
    """The first node publishes. The last one has n backends, and the master has lost its agent."""
    master, *_, agent = overlay.nodes
    with Masters(overlay, 1) as m:
        call(m.control(master), "batch", {"operations": [
            ["raw", {"document": None}], ["agent", {"hostname": agent.address, "netns": agent.netns}],
            ["leader", {"leader": "self"}],
            ["app", {"id": "/web", "instances": n, "listens": listens, "ports": [{"labels": {"VIP_0": "1.2.3.4:80"}}]}]]})
        overlay.start(**{**m.options, "mesos_api": api})
        m.wait_modes(master)
        wait_until(lambda: count_backends(overlay.nodes) == {n}, "all have the table", 20)
        call(m.control(master), "unreachable", {"hostname": agent.address})
        if listens:
            wait_until(lambda: master.get("/v1/status")["table"]["backends_unreachable"] == n, "they are kept", 20)
        yield m


@pytest.mark.overlay(nodes=4)
@pytest.mark.parametrize("api", ["state", "v1", "subscribe"])
@pytest.mark.parametrize("n", [4, pytest.param(40, marks=pytest.mark.long)])
def test_an_unreachable_agent_stays_while_its_host_lives(overlay, api, n):
    *others, agent = overlay.nodes
    with unreachable(overlay, n, api):
        time.sleep(2)
        assert count_backends(others) == {n}
        overlay.cut(agent)
        wait_until(lambda: count_backends(others) == {0}, "the backends of a dead host leave", 40)


@pytest.mark.overlay(nodes=4)
def test_an_unreachable_agent_stays_after_a_short_cut(overlay):
    with unreachable(overlay, 4):
        overlay.cut(overlay.nodes[-1])
        time.sleep(2)
        overlay.mend(overlay.nodes[-1])
        time.sleep(2)
        assert count_backends(overlay.nodes) == {4}


@pytest.mark.overlay(nodes=3)
def test_an_unreachable_agent_stays_when_the_publisher_restarts(overlay):
    master = overlay.nodes[0]
    with unreachable(overlay, 4) as m:
        master.stop()
        master.start(**m.options)
        m.wait_modes(master)
        time.sleep(1)
        assert count_backends(overlay.nodes) == {4}


@pytest.mark.overlay(nodes=3)
def test_an_unreachable_agents_backends_leave_if_they_never_listened(overlay):
    """This is what vipd sees after the agent's host has rebooted."""
    with unreachable(overlay, 4, listens=False):
        wait_until(lambda: count_backends(overlay.nodes) == {0}, "they leave", 40)


@pytest.mark.overlay(nodes=3)
def test_who_has_the_key_can_publish_as_a_masters_node(overlay):
    """No feature, but docs/operate/security.md warns of it: nodes know each other only by the key and their addresses."""
    impostor, victim, master = overlay.nodes
    overlay.cut(master)
    impostor.run(f"ip address add {master.address}/16 dev eth0")
    with Masters(overlay, 1) as own:
        own.lead(impostor)
        own.set_truth(66)
        options = {**own.options, "masters": f"http://{master.address}:{PORT}"}
        impostor.start(**options, node_address=master.address, publish=own.options["masters"])
        victim.start(**options)
        own.wait_all_hold(66, [victim], timeout=60)
