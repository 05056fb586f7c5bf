# SPDX-License-Identifier: GPL-2.0-or-later
"""A client opens a connection for each request, and closes it first. It has only one range of ports for a VIP."""
import collections
import contextlib
import errno
import socket
import threading
import time

import pytest
from cluster import ip, wait_until
from container import ADDRESS, GATEWAY, Container
from namespace import inside
from paper import Backend, Paper
from problems import listed, wait_shown
from timing import in_time

VIP, PORTS = "1.2.3.4:80", (7001, 7002, 7003)
REUSE, LOAD_FACTOR = "net.ipv4.tcp_tw_reuse", "net.ipv4.vs.conn_lfactor"


def serve(listener):
    with contextlib.suppress(OSError):
        while True:
            with listener.accept()[0] as s:
                s.sendall(str(s.getsockname()[1]).encode())
                s.recv(1)


class Site(contextlib.ExitStack):
    """Three backends say their port, and wait until the client closes."""

    def __init__(self, cluster):
        super().__init__()
        self.node, self.far = cluster.nodes
        self.paper = Paper(cluster.dir / "tasks.json")
        for port in PORTS:
            with inside(self.far.netns):
                listener = self.enter_context(socket.create_server(("", port)))
            self.callback(listener.shutdown, socket.SHUT_RDWR)
            threading.Thread(target=serve, args=[listener], daemon=True).start()

    def offer(self, ports, unhealthy=()):
        self.paper.set_app("/web", {"VIP_0": VIP}, [Backend(self.far.address, p, p not in unhealthy) for p in ports])
        self.paper.write()
        wanted = {f"{self.far.address}:{p}": int(p not in unhealthy) for p in ports}
        return lambda: self.node.services().get(f"tcp {VIP}") == wanted

    def start(self, **options):
        is_in_force = self.offer(PORTS)
        self.node.start_vipd(**self.paper.options, **options)
        wait_until(lambda: is_in_force() and self.node.status()["kernel"]["in_sync"], "the VIP is in the kernel")

    def sysctl(self, name):
        return self.node.run(["sysctl", "-n", name], check=False).stdout.strip()

    def shortages(self):
        return [p for p in listed(self.node) if p["id"] == "ports-short"]


@pytest.fixture
def site(own_cluster):
    with Site(own_cluster) as s:
        yield s


def give_ports(place, n):
    with inside(place.netns), open("/proc/sys/net/ipv4/ip_local_port_range", "w") as file:
        file.write(f"20000 {20000 + n - 1}")


def ask(place, n, pause=0.0):
    """Counts the answers of each backend, and the connections that have found no port."""
    counts, longest = collections.Counter(), 0
    with inside(place.netns):
        for _ in range(n):
            began = time.monotonic()
            try:
                with socket.create_connection(tuple(VIP.split(":")), 10) as s:
                    counts[int(s.recv(9))] += 1
            except OSError as e:
                assert e.errno == errno.EADDRNOTAVAIL, e
                counts["no port"] += 1
            longest = max(longest, time.monotonic() - began)
            time.sleep(pause)
    in_time(longest, 0.9, "a connection, without a second SYN")
    return counts


@pytest.mark.quick
def test_the_host_reuses_ports_and_each_gets_a_backend_anew(site):
    node = site.node
    site.start()
    if default := site.sysctl(LOAD_FACTOR):
        assert default != "-8"
        ask(node, 600)
        wait_until(lambda: site.sysctl(LOAD_FACTOR) == "-8", "the table of connections has its full size")
    give_ports(node, 120)
    counts = ask(node, 210, 0.01)
    assert set(counts) == set(PORTS) and min(counts.values()) > 40, counts
    wait_until(site.offer(PORTS, unhealthy=PORTS[:1]), "a backend has weight 0")
    assert set(ask(node, 120, 0.01)) == set(PORTS[1:])
    wait_until(site.offer(PORTS[2:]), "two backends are deleted")
    assert set(ask(node, 120, 0.01)) == {PORTS[2]}
    assert not site.shortages()


def test_a_quiet_host_gets_a_small_table_back_unless_its_operator_has_chosen(site):
    if not site.sysctl(LOAD_FACTOR):
        pytest.skip("IPVS has a table of fixed size")
    site.node.run(f"sysctl -w {LOAD_FACTOR}=-8")
    site.start()
    wait_until(lambda: site.sysctl(LOAD_FACTOR) == "-4", "it has the default")
    site.node.run(f"sysctl -w {LOAD_FACTOR}=1")
    ask(site.node, 40)
    time.sleep(1.5)
    assert site.sysctl(LOAD_FACTOR) == "1"


@pytest.mark.parametrize("setting, options", [
    (f"{REUSE}=0", {}), ("net.ipv4.tcp_timestamps=0", {}), (f"{REUSE}=2", {"sysctls": "no"})])
def test_a_host_that_may_not_reuse_ports_is_named(site, setting, options):
    name, value = setting.split("=")
    site.node.run(["sysctl", "-w", setting])
    site.start(audit_interval="1s", **options)
    assert site.sysctl(name) == value
    give_ports(site.node, 40)
    assert ask(site.node, 41)["no port"]
    [problem] = wait_until(site.shortages, "the shortage is listed")
    assert problem["text"] == \
        f"this node is running out of ports for new connections to {VIP}: it does not reuse those of closed connections"
    assert f"sysctl -w {name}=1" in problem["fix"]


@pytest.fixture
def box(site):
    site.node.run("sysctl -w net.ipv4.ip_forward=1")
    ip([f"route add {ADDRESS} via {site.node.address}"], site.far.netns)
    site.start()
    with Container(site.node) as container:
        # A new bridge can lose the packets of its first second.
        with inside(container.netns), pytest.raises(ConnectionRefusedError):
            socket.create_connection((GATEWAY, 1), 10)
        yield container


def test_a_container_that_runs_out_is_named(site, box):
    give_ports(box, 600)
    ask(box, 300)
    time.sleep(1.5)  # vipd wants to see older and newer connections
    assert ask(box, 301)["no port"]
    [problem] = [p for p in wait_shown(site.node, {"ports-short"}) if p["id"] == "ports-short"]
    assert f"the container at {ADDRESS} is running out of ports for new connections to {VIP}" in problem["text"]
    assert "does not reuse" in problem["text"] and f"--sysctl {REUSE}=1" in problem["fix"]
    said = " ".join(site.node.vipctl("why", VIP, json=False).stdout.split())
    assert problem["text"] in said and problem["fix"] in said


@pytest.mark.long
def test_the_fix_ends_the_problem_of_a_busy_container(site, box):
    give_ports(box, 1200)
    assert ask(box, 1201, 0.005)["no port"]
    wait_until(site.shortages, "the shortage is listed")
    box.run("sysctl", "-w", f"{REUSE}=1")
    wait_until(lambda: "no port" not in ask(box, 100, 0.01) and not site.shortages(), "it has ended", 120)
    assert "no port" not in ask(box, 1500, 0.01) and not site.shortages()
