# SPDX-License-Identifier: GPL-2.0-or-later
"""Backends that listen and fail get no new connections; unusual backends and clients are left alone."""
import json
import time

import pytest
from cluster import wait_until
from failing import Backends
from port import get
from timing import unless_stalled

KNOCKS = """import socket, sys, time
for _ in range(1000):
    socket.create_connection((sys.argv[1], 80)).close()
    time.sleep(0.1)"""


# As `nc -N` does, it says at once that no more follows, and waits for the answer.
HALF_CLOSES = """import socket, sys, time
waiting = []
for _ in range(2000):
    waiting = waiting[-200:] + [socket.create_connection((sys.argv[1], 80))]
    waiting[-1].send(b"GET / HTTP/1.0")
    waiting[-1].shutdown(socket.SHUT_WR)
    time.sleep(0.03)"""


def start(cluster, ways):
    """A VIP for each of {name: way}. Returns the backends' processes, and {name: (VIP, its backends)}."""
    backends, vips = Backends(cluster, cluster.nodes), {}
    for i, (name, way) in enumerate(ways.items()):
        vips[name] = f"1.2.4.{i + 1}:80", backends.deploy(f"/{name}", f"1.2.4.{i + 1}:80", way)
    backends.start()
    cluster.start_vipds(key_file=cluster.new_key())
    cluster.wait_members()
    cluster.wait_checked(cluster.master)
    for vip, all_four in vips.values():
        cluster.wait_backends(f"tcp {vip}", set(all_four), [cluster.master])
    return backends, vips


def events(node):
    return [e for e in map(json.loads, get(node.netns, "/v1/events?last=1000")[2].splitlines()) if "seq" in e]


def taken_out(node, after):
    return [e for e in events(node) if e["seq"] > after and e.get("weight") == 0]


@pytest.mark.quick
def test_a_failing_backend_leaves_and_returns(cluster):
    words = {"closes": "answered none of its last 5 requests", "resets": "reset the connections",
             "hangs": "accept queue has not moved", "drops": "cannot be reached from this node",
             "deadlocks": "answered none of its last 5 requests"}
    backends, vips = start(cluster, dict.fromkeys(words, "answers"))
    client, other, begun = cluster.master, cluster.nodes[1], events(cluster.master)[-1]["seq"]
    # A client that gives up its handshake within one step of IPVS' counters may go unnoticed (reach.h).
    loads = [client.load(vip, connections=0, new=10, timeout=6 if way == "drops" else 2)
             for way, (vip, _) in vips.items()]
    backends.change({four[0]: way for way, (_, four) in vips.items()})
    for way, (vip, four) in vips.items():
        cluster.wait_backends(f"tcp {vip}", set(four[1:]), [client] if way == "drops" else [client, other])

        def shown(vip=vip, way=way):
            [entry] = [v for v in client.api("/v1/table") if v["vip"] == vip]
            return entry["verdict"] == "degraded" and words[way] in entry["reason"]
        wait_until(shown, f"{vip} is degraded")
        assert any(words[way] in (e.get("detail") or "") for e in taken_out(client, begun))
    vip, four = vips["drops"]
    assert other.services()[f"tcp {vip}"][four[0]] == 1, "what one node has seen holds only there"
    assert words["drops"] in client.vipctl("why", "--all", vip, json=False).stdout
    assert words["drops"] in client.vipctl("why", four[0], json=False).stdout
    assert 'vipd_table_backends_failing{reason="unreachable"} 1' in get(client.netns, "/metrics")[2]
    backends.change({four[0]: "answers" for _, four in vips.values()})
    for vip, four in vips.values():
        cluster.wait_backends(f"tcp {vip}", set(four), [client], timeout=70)
    for load in loads:
        load.stop()


def test_open_connections_show_that_a_backend_is_out_of_reach(cluster):
    """No new connection goes to it, as when one that hangs makes it the busiest."""
    _, vips = start(cluster, {"pooled": "answers"})
    client, host, (vip, four) = cluster.master, cluster.nodes[0], vips["pooled"]
    load = client.load(vip, connections=8, rate=40, timeout=60, may_lose=True)
    wait_until(lambda: all(active for _, active, _ in client.destinations()[f"tcp {vip}"].values()), "all are in use")
    time.sleep(3)  # the counters have seen these connections begin
    host.run(f"ip route add blackhole {client.address}")
    cluster.wait_backends(f"tcp {vip}", {b for b in four if not b.startswith(f"{host.address}:")}, [client])
    assert "cannot be reached from this node" in client.vipctl("why", "--all", vip, json=False).stdout
    host.run(f"ip route del blackhole {client.address}")
    load.stop()


@pytest.mark.long
@pytest.mark.parametrize("way", ["low ports are dropped", "far"])
def test_a_backend_that_is_back_is_used_although_handshakes_are_hard(own_cluster, way):
    cluster = own_cluster
    _, vips = start(cluster, {"web": "answers"})
    client, host, (vip, four) = cluster.master, cluster.nodes[0], vips["web"]
    load = client.load(vip, connections=0, new=20, timeout=60, may_lose=True)
    host.run(f"ip route add blackhole {client.address}")
    cluster.wait_backends(f"tcp {vip}", {b for b in four if not b.startswith(f"{host.address}:")}, [client])
    host.run(f"ip rule add to {client.address} ipproto tcp dport 1-1023 blackhole" if way != "far" else
             "tc qdisc add dev eth0 root handle 1: prio && tc qdisc add dev eth0 parent 1:3 netem delay 400ms && "
             + " && ".join(f"tc filter add dev eth0 parent 1: protocol ip u32 match ip sport {b.split(':')[1]} 0xffff "
                           "flowid 1:3" for b in four))
    host.run(f"ip route del blackhole {client.address}")
    cluster.wait_backends(f"tcp {vip}", set(four), [client])
    load.stop()


def test_status_warns_while_no_backend_answers(cluster):
    backends, vips = start(cluster, {"web": "answers", "sink": "swallows"})
    client, (vip, four) = cluster.master, vips["web"]

    def warned():
        return [p["objects"] for p in client.status()["problems"]["list"] if p["id"] == "vip-unanswered"]
    loads = [client.load(address, connections=0, new=40, timeout=0.5, may_lose=True) for address, _ in vips.values()]
    time.sleep(1)
    backends.change(dict.fromkeys(four, "deadlocks"))
    wait_until(warned, "status warns")
    for _ in range(14):  # longer than the first pause
        assert warned() == [[vip]] and client.status()["verdict"] != "ok"
        time.sleep(0.5)
    backends.change(dict.fromkeys(four, "answers"))
    wait_until(lambda: not warned(), "the warning ends", 70)
    for load in loads:
        load.stop()


def test_clients_that_close_their_half_and_wait_have_not_given_up(cluster):
    backends, vips = start(cluster, {"slow": "answers"})
    client, (vip, four) = cluster.master, vips["slow"]
    clients = client.spawn("half", ["/usr/bin/python3", "-c", HALF_CLOSES, vip.split(":")[0]])
    time.sleep(1)
    begun = events(client)[-1]["seq"]
    since = time.monotonic()
    backends.change({four[0]: "thinks"})
    time.sleep(4)
    assert clients.running
    with unless_stalled(since):
        assert taken_out(client, begun) == []


@pytest.mark.parametrize("seconds", [5, pytest.param(60, marks=pytest.mark.long)])
def test_no_backend_leaves(cluster, seconds):
    backends, vips = start(cluster, {"swallows": "swallows", "greets": "greets", "polls": "polls", "slams": "slams",
                                     "knocks": "answers", "garbage": "answers", "alike": "answers"})
    client, begun = cluster.master, events(cluster.master)[-1]["seq"]
    since = time.monotonic()
    loads = [client.load(vips[name][0], connections=0, new=10, timeout=1.5, may_lose=True)
             for name in ("swallows", "greets", "polls", "slams", "alike")]
    loads += [client.load(vips["garbage"][0], connections=8, rate=40),
              client.load(vips["garbage"][0], connections=0, new=10, path="/garbage", may_lose=True)]
    knocks = client.spawn("knocks", ["/usr/bin/python3", "-c", KNOCKS, vips["knocks"][0].split(":")[0]])
    time.sleep(1)
    backends.change(dict.fromkeys(vips["alike"][1], "closes"))
    time.sleep(seconds - 1)

    def verdicts():
        return {v["vip"]: v["verdict"] for v in client.api("/v1/table") if v["verdict"] != "ok"}
    wait_until(lambda: verdicts().get(vips["alike"][0]) == "degraded", "backends that fail alike are shown")
    not_ok = set(verdicts())
    assert knocks.running
    assert all(load.stop()["requests"] for load in loads)
    with unless_stalled(since):  # no accept queue may stand still, and doubts must reach the others within 0.1 s
        assert not {vips[name][0] for name in ("swallows", "greets", "slams", "knocks")} & not_ok
        assert taken_out(client, begun) == []
