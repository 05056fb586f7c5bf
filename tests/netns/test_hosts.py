# SPDX-License-Identifier: GPL-2.0-or-later
"""Hosts with two networks, with host names, with and without IPv6, and with a disk that was restored or copied."""
import json
import re
import subprocess

import pytest
from cluster import HELLOWORLD, wait_until
from services import REDIS, Services, resolve
from timing import wait_in_time
from vipctl import vipctl_on

NAT = "ip link add nat0 type veth; ip link set nat0 up; ip address add 10.0.2.15/24 dev nat0; " \
      "ip route add default via 10.0.2.2"


def doctor(node, check):
    findings = json.loads(vipctl_on(node, "doctor", "--json").stdout)["findings"]
    return [f["text"] for f in findings if f["check"] == check]


def address(node):
    return (node.ask("/v1/status") or {}).get("node", {}).get("address")


@pytest.fixture
def services(overlay):
    s = Services(overlay)
    for n in overlay.nodes:
        s.write(n, REDIS)
    return s


@pytest.mark.quick
def test_the_address_that_reaches_the_contacts_counts(overlay, services):
    """All have the same address on the link with the default route. One has the cluster's network only later."""
    first, by_name, late = overlay.nodes
    for n in overlay.nodes:
        n.run(NAT)
    late.run("ip -4 address flush dev eth0")
    services.start(first, late, node_address=None, contacts=first.address)
    services.start(by_name, node_address=None, contacts="first.example:61420,myself",
                   hosts={"first.example": first.address, "myself": "127.0.1.1"},
                   before=["unshare", "--uts", "sh", "-c", 'hostname web-2 && exec "$@"', "sh"])
    wait_until(lambda: address(late) == "10.0.2.15", "it takes the only address that it has")
    late.run(f"ip address add {late.address}/16 dev eth0")
    services.wait(overlay.nodes)
    members = vipctl_on(first, "members").stdout
    assert "web-2" in next(line for line in members.splitlines() if line.startswith(by_name.address))

    late.run("ip route del 10.9.0.0/16")
    wait_until(lambda: late.get("/v1/status")["node"]["toward_source"] == "10.0.2.15", "it sees that the route is gone")
    assert address(late) == late.address


@pytest.mark.overlay(nodes=2)
def test_a_contacts_name_stands_for_all_its_addresses(overlay, services):
    first, worker = overlay.nodes
    (worker.dir / "host.conf").write_text("multi on\n")
    services.start(first, contacts=None)
    services.start(worker, contacts="all.example", hosts={"all.example": f"{worker.address} {first.address}"},
                   before=["env", f"RESOLV_HOST_CONF={worker.dir}/host.conf"])
    services.wait(overlay.nodes)


def test_services_move_with_their_node(overlay, services):
    services.start(node_address=None, contacts=overlay.nodes[0].address)
    services.wait(overlay.nodes)
    mover = overlay.nodes[2]
    mover.address = "10.9.0.77"
    mover.run(f"ip -4 address flush dev eth0; ip address add {mover.address}/16 dev eth0")
    services.wait(overlay.nodes)
    overlay.close_ports(mover)
    services.wait(overlay.nodes[:2], idle=[mover])
    assert overlay.nodes[0].members() == {n.address: "up" for n in overlay.nodes}


@pytest.mark.overlay(nodes=2)
def test_a_wrong_address_and_an_unknown_name_are_named(overlay, services):
    wrong, lost = overlay.nodes
    wrong.run(NAT)
    services.start(wrong, node_address="10.0.2.15", contacts=lost.address)
    services.start(lost, contacts="nowhere.example", hosts={"localhost": "127.0.0.1"})
    wait_until(lambda: address(wrong), "it runs")
    assert any(f"uses 10.0.2.15, but reaches {lost.address} from {wrong.address}" in text
               for text in doctor(wrong, "addresses"))
    wait_until(lambda: "nowhere.example does not resolve" in vipctl_on(lost, "status").stdout, "the status says why")


def set_start(node, number):
    file = node.dir / "node"
    file.write_text(re.sub(r"start \d+", f"start {number}", file.read_text()))


@pytest.mark.parametrize("names_its_host", [True, False])
def test_a_clone_becomes_a_node_of_its_own(overlay, services, names_its_host):
    first, original, clone = overlay.nodes
    services.start(first, original)
    services.wait([first, original], nodes=[first, original])
    before = original.own_id()
    lines = (original.dir / "node").read_text().splitlines(keepends=True)
    (clone.dir / "node").write_text("".join(lines if names_its_host else lines[:3]))
    services.start(clone)
    services.wait(overlay.nodes)
    assert len({n.own_id() for n in overlay.nodes}) == len(first.get("/v1/nodes")) == 3
    assert (original if names_its_host else clone).own_id() == before
    assert all("id_conflict" not in n.get("/v1/status")["overlay"] for n in overlay.nodes)


@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("starts", [(5, 4000000000), (4000000000, 5)])
def test_a_clone_joins_through_its_original(overlay, services, starts):
    for node, start in zip(overlay.nodes, starts):
        (node.dir / "node").write_text(f"vipd node 1\nid 0123456789abcdef\nstart {start}\n")
    services.start(contacts=overlay.nodes[0].address)
    services.wait(overlay.nodes, timeout=10)


@pytest.mark.parametrize("forgotten", [False, True])
def test_a_restored_node_joins_by_itself(overlay, services, forgotten):
    """Its clock was years ahead in its last run, of which the backup knows nothing."""
    first, second, restored = overlay.nodes
    (restored.dir / "node").write_text("vipd node 1\nid 0123456789abcdef\nstart 4000000000\n")
    services.start()
    services.wait(overlay.nodes)
    restored.stop()
    if forgotten:
        overlay.cut(restored)
        wait_until(lambda: first.members()[restored.address] == "down", "it is down")
        vipctl_on(first, "forget", restored.address)
        wait_until(lambda: all(restored.address not in n.members() for n in (first, second)), "it is forgotten")
        overlay.mend(restored)
    set_start(restored, 5)
    services.write(restored, "[new]\nvip = new:80\nport = 8080\n", "new")
    services.start(restored)
    services.wait([restored], "new.vip.internal:80")
    services.wait(overlay.nodes)
    assert restored.own_id() == "0123456789abcdef"


def test_a_name_has_the_families_that_work(overlay, services):
    """Both backends listen on 0.0.0.0. Later one of them listens on IPv6, too. The third host has no IPv6."""
    first, second, without = overlay.nodes
    for n in (first, second):
        n.run(f"ip address add fd00:9::{n.number + 1}/64 dev eth0 nodad")
    services.remove(without)
    services.start(ipv6="yes")

    def six_of(node):
        return node.run("dig +short @127.0.0.61 AAAA redis.vip.internal").stdout

    def wait(node, has_six, verdict_of_six):
        def agrees():
            assert [v["verdict"] for v in node.ask("/v1/table") or []] == ["ok", verdict_of_six]
            assert bool(six_of(node)) == has_six
            return node.get("/v1/status")["summary"] == "OK"
        wait_until(agrees, f"on {node} the VIP of IPv6 is {verdict_of_six}")
        assert resolve(node, "redis.vip.internal")
        assert all(o["ok"] for o in json.loads(vipctl_on(node, "why", "--json", "redis.vip.internal").stdout))
    for n in overlay.nodes:
        wait(n, False, "unused")
    six = first.get("/v1/table")[1]["address"]
    assert "Problem" in vipctl_on(first, "why", f"[{six}]:6379").stdout

    server = [HELLOWORLD, "-listen", "[fd00:9::2]:8080"]
    with subprocess.Popen(["nsenter", f"--net=/run/netns/{second.netns}", *server]) as p:
        try:
            wait(first, True, "ok")
            wait(without, False, "unused")
            vipctl_on(second, "drain")
            wait_until(lambda: not six_of(first), "the name avoids the drained host")
            assert "No connections are left" in vipctl_on(second, "drain", "--wait").stdout
            vipctl_on(second, "undrain")
            wait(first, True, "ok")
            overlay.cut(second)
            wait_in_time(lambda: not six_of(first), "the name avoids the silent host", 2)
        finally:
            p.kill()
    assert not [text for _, text in without.steps() if six in text]
