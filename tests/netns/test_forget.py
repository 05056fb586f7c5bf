# SPDX-License-Identifier: GPL-2.0-or-later
"""`vipctl forget`: a host that is gone leaves all nodes, with its services."""
import concurrent.futures
import json
import os
import signal
import subprocess
import time

import pytest
from cluster import REPO, VIPCTL
from overlay import BACKEND_PORT, wait_until
from releases import LAST_VIPD
from vipctl import vipctl_on


def start(*nodes, **options):
    """Each node offers one service, behind the same VIP."""
    for n in nodes:
        (n.dir / "services").mkdir(exist_ok=True)
        (n.dir / "services" / "web.conf").write_text(f"[web]\nvip = web:80\nport = {BACKEND_PORT}\n")
        n.start(source=None, services_dir=n.dir / "services", offers_dir="", drain_timeout="0s", **options)


def forget(node, *words):
    done = vipctl_on(node, "forget", *words)
    assert done.returncode == 0, done.stderr
    return done.stdout


def check_refused(node, what, why, *options):
    done = vipctl_on(node, "forget", what, *options)
    assert done.returncode == 1 and why in done.stderr, done


def completions(node):
    script = f'. {REPO}/tools/vipctl/vipctl.bash; COMP_POINT=${{#COMP_LINE}}; _vipctl; echo "${{COMPREPLY[@]}}"'
    env = {"PATH": f"{VIPCTL.parent}:{os.environ['PATH']}", "COMP_LINE": f"vipctl --socket={node.socket} forget "}
    return subprocess.run(["bash", "-c", script], env=env, text=True, check=True, capture_output=True).stdout.split()


def backends(node):
    return {b["address"] for vip in node.ask("/v1/table") or [] for b in vip["backends"]}


def wait_cluster(nodes):
    """Until each of these has them all as members and as backends, and no others."""
    def has_them(n):
        assert n.members() == {m.address: "up" for m in nodes}
        assert backends(n) == {m.address for m in nodes}
        return True
    for n in nodes:
        wait_until(lambda: has_them(n), f"{n} knows {nodes}, and no others", 40)


def wait_status(nodes, other, status):
    for n in nodes:
        wait_until(lambda: n.members().get(other.address) == status, f"{other} is {status} for {n}", 30)


def wait_self(node, state):
    wait_until(lambda: node.get("/v1/status")["overlay"]["self"] == state, f"{node} is {state}", 30)


def told(node, kind):
    return [e["detail"].split()[0] for e in node.events() if e.get("kind") == kind]


def switch_off(overlay, node):
    overlay.cut(node)
    node.stop(signal.SIGKILL)


@pytest.mark.quick
@pytest.mark.overlay(nodes=6)
def test_a_host_leaves_all_nodes_and_returns_as_a_new_one(overlay):
    a, b, c, off, isolated, gone = overlay.nodes
    start(*overlay.nodes)
    wait_cluster(overlay.nodes)
    off.stop()
    overlay.cut(isolated)
    wait_self(isolated, "cut off")
    switch_off(overlay, gone)
    wait_status([a, b, c], gone, "down")
    check_refused(isolated, gone.address, "it is cut off")
    assert "vipctl forget" in vipctl_on(a, "doctor").stdout

    since = time.monotonic()
    assert "is forgotten" in forget(a, gone.address)
    for n in (a, b, c):
        wait_until(lambda: gone.address not in {*backends(n), *n.members()}, f"{n} has forgotten it", 20, 0.01)
    print(f"from the command to the last table: {time.monotonic() - since:.3f} s")
    for n in (a, b, c):
        assert told(n, "node-forgotten") == [gone.address] and told(n, "node-up") == []
        assert [text for _, text in n.steps_about(gone, since) if "weight 1" in text] == []
    wait_until(lambda: "is forgotten" in vipctl_on(b, "events", gone.address).stdout, "the event is written")
    check_refused(b, gone.address, "no node has the address")

    # All who know of it restart. The isolated node still has the host and its services, and gives them to nobody.
    for n in (a, b, c):
        n.stop(signal.SIGKILL)
    start(a, b, c, off)
    assert gone.address in backends(isolated)
    overlay.mend(isolated)
    wait_status([a], isolated, "up")
    since = time.monotonic()
    wait_until(lambda: gone.address not in backends(isolated), "the isolated node learns of it", 20, 0.01)
    print(f"from its return to its table: {time.monotonic() - since:.3f} s")
    wait_cluster(overlay.others(gone))
    assert told(off, "node-forgotten") == [gone.address] and told(a, "node-forgotten") == []
    assert [text for _, text in a.steps_about(gone, since) if "destination add" in text] == []
    wait_until(lambda: gone.address not in (isolated.dir / "members").read_text(), "it leaves the file of members", 20)

    overlay.mend(gone)
    start(gone)
    wait_cluster(overlay.nodes)
    check_stays_when_down(overlay, gone, [a, b, c])


def check_stays_when_down(overlay, node, others):
    switch_off(overlay, node)
    wait_status(others, node, "down")
    time.sleep(0.5)  # a tombstone takes effect at once
    assert all(n.members().get(node.address) == "down" and node.address in backends(n) for n in others)


@pytest.mark.overlay(nodes=4)
def test_what_is_refused(overlay):
    a, b, c, keyless = overlay.nodes
    start(a, b, c)
    start(keyless, key_file=overlay.dir / "none")
    wait_cluster([a, b, c])
    check_refused(a, a.address, "is this node")
    check_refused(a, b.address, "is up")
    check_refused(a, a.address, "is this node", "--force")
    check_refused(a, b.address, "is up", "--force")
    check_refused(a, "0123456789abcdef", "no node has the address or id")
    wait_until(lambda: keyless.ask("/v1/status"), "it runs")
    check_refused(keyless, b.address, "its overlay is off")
    b.send(signal.SIGSTOP)
    wait_status([a], b, "stalled")
    check_refused(a, b.address, "lives")
    b.stop(signal.SIGKILL)
    wait_status([a], b, "agentless")
    check_refused(a, b.address, "lives")

    # A host that has lost its state_dir lives, but its earlier id is gone.
    [earlier] = [m["id"] for m in a.get("/v1/nodes") if m["address"] == b.address]
    (b.dir / "node").unlink()
    start(b)
    a.wait_replaced([earlier])
    check_refused(a, b.address, "2 nodes have the address")
    check_refused(a, b.address, "is up", "--force")
    assert json.loads(vipctl_on(a, "--json", "forget", earlier).stdout)["id"] == earlier
    wait_until(lambda: len(c.get("/v1/nodes")) == 3, "the earlier id is forgotten", 20)
    wait_cluster([a, b, c])


def close_port(overlay, node, observer):
    def states():
        return [b["listening"] for b in observer.get("/v1/table")[0]["backends"] if b["address"] == node.address]
    wait_until(lambda: states() == ["listening"], "the port is open")
    overlay.close_ports(node)
    wait_until(lambda: states() == ["stopped listening"], "the port is closed")


def wait_forgotten(node, what):
    """The last word about a port, or the count of its connections, may take a moment."""
    wait_until(lambda: forget(node, what.address), f"{what} may be forgotten")


@pytest.mark.overlay(nodes=5)
@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
def test_a_host_that_stays_on_is_forgotten_when_nothing_uses_it(overlay):
    """The second node runs the last release."""
    a, old, purged, moved, idle = overlay.nodes
    start(a, purged, moved, idle)
    start(old, program=LAST_VIPD)
    wait_cluster(overlay.nodes)
    close_port(overlay, idle, a)
    assert vipctl_on(a, "drain", purged.address).returncode == 0
    for n in (purged, moved, idle):
        n.stop()
    other_cluster = {"key_file": overlay.write_keys([overlay.new_key()], moved.dir / "key"), "contacts": None}
    start(moved, **other_cluster)
    for n, status in (purged, "agentless"), (idle, "agentless"), (moved, "stalled"):
        wait_status([a, old], n, status)

    def fixes():
        found = json.loads(vipctl_on(a, "--json", "doctor").stdout)["findings"]
        return [f for f in found if f["check"] in ("overlay", "peers") and f["severity"] in ("warning", "error")]
    wait_until(lambda: sum("vipctl forget NODE" in f["fix"] for f in fixes()) == 2, "both problems name the command")
    assert set(completions(a)) == {purged.address, moved.address, idle.address}

    wait_forgotten(a, purged)
    wait_forgotten(a, idle)
    check_refused(a, moved.address, f"web.vip.internal:80 at port {BACKEND_PORT} (in use)")
    assert moved.address in backends(a)
    assert "is forgotten" in forget(a, "--force", moved.address)
    wait_cluster([a, old])

    # They stay forgotten, although their kernels answer, and a restart calls them as contacts.
    a.stop()
    start(a, contacts=",".join(n.address for n in overlay.nodes))
    wait_cluster([a, old])
    wait_until(lambda: a.get("/v1/status")["uptime"] > 3, "doctor would take the others for strangers")
    wait_until(lambda: fixes() == [], "nothing is left to fix")
    assert set(a.members()) == set(old.members()) == {a.address, old.address}

    moved.stop()
    start(purged, moved)
    wait_cluster([a, old, purged, moved])


@pytest.mark.overlay(nodes=2)
def test_a_drained_backend_that_has_no_substitute_is_in_use(overlay):
    a, b = overlay.nodes
    start(a, b)
    wait_cluster(overlay.nodes)
    close_port(overlay, a, a)
    vipctl_on(a, "drain", b.address)
    wait_until(lambda: a.get("/v1/drains"), "it is drained")
    b.stop()
    wait_status([a], b, "agentless")
    check_refused(a, b.address, "no other backend takes its place")
    overlay.open_ports(a)
    wait_forgotten(a, b)
    wait_cluster([a])


@pytest.mark.overlay(nodes=3)
def test_forgetting_would_end_the_drain_of_a_task(overlay):
    a, b, left = overlay.nodes
    overlay.up()
    assert vipctl_on(a, "drain", left.address).returncode == 0
    left.stop()
    wait_status([a], left, "agentless")
    check_refused(a, left.address, "a task, which would get connections")


@pytest.mark.overlay(nodes=3)
@pytest.mark.parametrize("stays_on", [False, True])
def test_a_host_with_two_ids_is_one_host(overlay, stays_on):
    a, b, gone = overlay.nodes
    start(*overlay.nodes)
    wait_cluster(overlay.nodes)
    gone.stop(signal.SIGKILL)
    (gone.dir / "node").unlink()
    start(gone)

    def ids(node, *statuses):
        return [m["id"] for m in node.get("/v1/nodes") if m["address"] == gone.address and m["status"] in statuses]
    wait_until(lambda: ids(a, "up") and ids(a, "stalled", "agentless", "down"), "it is up under a new id", 30)
    if stays_on:  # the drain of its later id must count
        assert vipctl_on(gone, "drain").returncode == 0
        wait_until(lambda: a.get("/v1/drains"), "the drain is known")
        gone.stop()
    else:
        switch_off(overlay, gone)
    statuses = ("agentless", "stalled") if stays_on else ("down",)
    wait_until(lambda: len(ids(a, *statuses)) == 2, f"both ids are {statuses}", 60)
    both = ids(a, *statuses)
    wait_until(lambda: sum(a.get("/v1/status")["overlay"][s] for s in statuses) == 1, "it counts once")
    assert "2 nodes" not in vipctl_on(a, "doctor").stdout
    said = forget(a, gone.address)
    assert all(node_id in said for node_id in both)
    wait_cluster([a, b])


@pytest.mark.overlay(nodes=6)
def test_two_people_forget_two_hosts_at_once(overlay):
    """A partition makes sure that neither hears of the other first. One of the hosts was only unplugged."""
    a, b, c, d, gone, unplugged = overlay.nodes
    start(*overlay.nodes, minority="1/10")
    wait_cluster(overlay.nodes)
    switch_off(overlay, gone)
    overlay.cut(unplugged)
    for n in (gone, unplugged):
        wait_status([a, c], n, "down")
    overlay.partition([a, b], [c, d])
    forget(a, gone.address)
    forget(c, unplugged.address)
    assert told(a, "node-forgotten") == [gone.address] and told(c, "node-forgotten") == [unplugged.address]
    overlay.heal()
    wait_cluster([a, b, c, d])

    overlay.mend(unplugged)
    wait_cluster(overlay.others(gone))
    check_stays_when_down(overlay, unplugged, [a, b, c, d])


@pytest.mark.overlay(nodes=5)
def test_who_sees_too_few_nodes_forgets_nobody(overlay):
    a, b, *others = overlay.nodes
    start(*overlay.nodes, minority="1/2")
    wait_cluster(overlay.nodes)
    overlay.partition([a, b], others)
    wait_self(a, "minority")
    check_refused(a, others[0].address, "only a minority")
    b.stop()
    a.stop()
    start(a)
    wait_until(lambda: a.ask("/v1/status"), "it runs")
    check_refused(a, others[0].address, "it has not joined")


@pytest.mark.overlay(nodes=10)
@pytest.mark.parametrize("goodbye", [True, False])
def test_most_hosts_leave(overlay, goodbye):
    """Hosts that vanish without a word may be the larger part of a split, so the operator has to speak."""
    (a, b, c), visitors = overlay.nodes[:3], overlay.nodes[3:]
    start(*overlay.nodes)
    wait_cluster(overlay.nodes)
    if goodbye:
        with concurrent.futures.ThreadPoolExecutor(len(visitors)) as pool:
            assert [done.returncode for done in pool.map(lambda n: vipctl_on(n, "goodbye"), visitors)] == [0] * 7
    for n in visitors:
        switch_off(overlay, n)
    if not goodbye:
        wait_self(a, "minority")
        check_refused(a, visitors[-1].address, "or add --force")
        check_refused(a, b.address, "is up", "--force")
        for n in visitors:
            wait_until(lambda n=n: vipctl_on(a, "forget", "--force", n.address).returncode == 0, f"{n} is forgotten")
        wait_cluster([a, b, c])
    switch_off(overlay, c)
    wait_status([a, b], c, "down")
    forget(a, c.address)


@pytest.mark.overlay(nodes=3)
def test_earlier_ids_of_an_address_make_no_minority(overlay):
    a, b, c = overlay.nodes
    start(a, b, c)
    wait_cluster(overlay.nodes)
    earlier = []
    for _ in range(5):
        earlier.append(c.own_id())
        c.stop()
        (c.dir / "node").unlink()
        start(c)
        a.wait_replaced(earlier)
    switch_off(overlay, c)
    wait_until(lambda: [m["status"] for m in a.get("/v1/nodes") if m["address"] == c.address] == ["down"] * 6,
               "all its ids are down", 30)
    wait_self(a, "well")
    assert a.get("/v1/status")["cluster"]["nodes"] == 2, "the host counts once"


@pytest.mark.overlay(nodes=2)
def test_the_last_node_misses_nobody(overlay):
    last, gone = overlay.nodes
    start(last, gone, contacts=last.address)
    wait_cluster(overlay.nodes)
    switch_off(overlay, gone)
    wait_status([last], gone, "down")
    wait_until(lambda: completions(last) == [gone.address], "bash offers the node that is down")
    forget(last, gone.address)
    wait_cluster([last])
    last.stop()
    start(last, contacts=last.address)
    assert wait_until(lambda: last.ask("/v1/status"), "it runs")["overlay"]["join"]["state"] == "alone"


@pytest.mark.overlay(nodes=3)
def test_tasks_that_mesos_still_lists_there_get_no_connections(overlay):
    a, b, gone = overlay.nodes
    overlay.up()
    switch_off(overlay, gone)
    wait_status([a, b], gone, "down")
    wait_until(lambda: not b.weights().get(gone.address), "its backend is out")
    since = time.monotonic()
    forget(a, gone.address)
    wait_until(lambda: gone.address not in b.members(), "it is forgotten")
    assert gone.address in backends(b) and b.get("/v1/status")["overlay"]["addresses_out"] == 1
    assert [text for _, text in b.steps_about(gone, since) if "weight 1" in text] == []
