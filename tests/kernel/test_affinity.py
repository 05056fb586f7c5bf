# SPDX-License-Identifier: GPL-2.0-or-later
"""Which backend a sticky client chooses. A node draws lots for each VIP, so many VIPs stand for many nodes here.
tests/unit/test_order.c has the shares."""
import collections
import socket
import struct
import time

import pytest
from cluster import HELLOWORLD, says, wait_until
from releases import LAST_VIPD
from test_namespaces import cni_dir, containers  # noqa: F401 (a fixture)
from waiting import Sockets, wait_reset

VIPS4 = [f"1.2.3.{i}:80" for i in range(1, 45)]
VIPS6 = [f"[fd01:d::{i}]:80" for i in range(1, 45)]
VIPS = VIPS4 + VIPS6


def curl(vips):
    """The VIPs share a backend's port and have no NAT, so no two connections may have the same source port."""
    return "curl -gsS --max-time 20 --local-port 20000-30000 " + " ".join(f"'http://{vip}/'" for vip in vips)


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_clients_spread_over_backends_that_come_one_by_one(cluster, containers):  # noqa: F811
    client, light, heavy = cluster.nodes
    late = cluster.master
    cluster.vipd_options.update(key_file=cluster.new_key(), contacts=client.address, masters=None, offers_dir="")
    client.start_vipd(cni_dir=cni_dir(client))
    box = containers(1)
    box.register()

    def wait_backends(n):
        def has_them():
            assert [sum(w > 0 for w in s.values()) for s in client.services().values()] == [n] * len(VIPS)
            inside = [line for line in box.services() if line.startswith("-a -t 1.") and not line.endswith(" -w 0")]
            assert len(inside) == n * len(VIPS4)
            return client.status()["kernel"]["in_sync"] and box.view()["state"] == "programmed"
        wait_until(has_them, f"each VIP has {n} backends", 60)

    def offer(node, weight):
        server = node.spawn(f"web-{node.name}", [HELLOWORLD, "-listen", ":8080", "-host", node.name,
                                                 "-say-string", "x"])
        (node.dir / "all.conf").write_text("".join(
            f"[web{i}]\nvip = {vip}\nport = 8080\naffinity = client\nweight = {weight}\n"
            for i, vip in enumerate(VIPS)))
        node.start_vipd(kernel="none", services_dir=node.dir)
        return server

    def choices():
        return [says(line)["host"] for line in client.run(curl(VIPS)).stdout.splitlines()]

    offer(light, 1)
    wait_backends(1)
    server = offer(heavy, 3)
    wait_backends(2)
    first = choices()
    inside = [says(line)["host"] for line in box.run(curl(VIPS4)).splitlines()]
    for chosen in first[:len(VIPS4)], first[len(VIPS4):], inside:
        print(collections.Counter(chosen))
        assert 1 <= chosen.count(light.name) <= 26  # 11 on average; fair lots miss this 4 times in a million

    offer(late, 1)
    wait_backends(3)
    assert choices() == first
    client.stop_vipd()
    client.start_vipd(cni_dir=cni_dir(client))
    wait_backends(3)
    assert choices() == first

    server.kill()
    wait_backends(2)
    moved = collections.Counter(now for before, now in zip(first, choices()) if before == heavy.name)
    assert set(moved) == {light.name, late.name}, moved


class Sticky:
    """Two backends of one VIP. The first node has the clients, which choose their ports."""
    VIP = "1.2.3.1"

    def __init__(self, cluster, sockets, old=None):
        self.sockets, self.node, servers = sockets, cluster.nodes[0], [cluster.master, cluster.nodes[1]]
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=cluster.master.address, masters=None,
                                    ipv6="no", offers_dir="", audit_interval="1s")
        self.listeners = [sockets.listen(n, 7000) for n in servers]
        for n in servers:
            (n.dir / "web.conf").write_text(f"[web]\nvip = {self.VIP}:80\nport = 7000\naffinity = client\n")
            n.start_vipd(services_dir=n.dir, kernel="none")
        if old:
            self.node.vipd = self.node.spawn("vipd-old", [old] + self.node.vipd_command()[1:])
            self.node.vipd.wait_listening(self.node.socket)
        else:
            self.start()
        cluster.wait_members()
        self.backends = {f"{n.address}:7000" for n in servers}
        self.wait_used(self.node, self.backends)

    def start(self):
        self.node.start_vipd(cni_dir=cni_dir(self.node))

    @staticmethod
    def used(client):
        listing = client.run("ipvsadm -Sn")
        lines = map(str.split, getattr(listing, "stdout", listing).splitlines())
        return {words[4] for words in lines if words[0] == "-a" and words[-1] != "0"}

    def wait_used(self, client, backends):
        wait_until(lambda: self.used(client) == backends, f"{client.netns} uses {backends}")

    def ask(self, client, port, reset=False):
        """The backend. It closes first, so that the port is free at once. IPVS forgets a reset after 10 s."""
        c = self.sockets.connect(client, self.VIP, 80, *self.listeners, source_port=port)
        backend = c.server.getsockname()[0].removeprefix("::ffff:") + ":7000"
        if reset:
            c.client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        else:
            c.server.close()
            assert c.client.recv(1) == b""
            c.client.shutdown(socket.SHUT_WR)
            wait_reset([c], ["client"])
        c.client.close()
        return backend

    def move(self, client, *ports, reset=False):
        """IPVS still knows these ports at the former backend then. Returns that and the new one."""
        (former,) = {self.ask(client, port, reset) for port in ports}
        (other,) = self.backends - {former}
        self.node.vipctl("drain", former)
        self.wait_used(client, {other})
        assert self.ask(client, 21000) == other
        return former, other

    def close_port(self, backend):
        """Returns a function that opens it again."""
        cluster = self.node.cluster
        server = next(n for n in cluster.every_node if backend == f"{n.address}:7000")
        time.sleep(1.5)  # vipd has read the kernel's counters
        self.listeners.pop(0 if server is cluster.master else 1).close()
        self.wait_used(self.node, self.backends - {backend})
        return lambda: self.listeners.append(self.sockets.listen(server, 7000))

    def undrain(self, backend):
        self.node.vipctl("undrain", backend)
        self.wait_judged()

    def wait_judged(self):
        def has_all():
            (vip,) = self.node.api("/v1/table")
            assert [b["usable"] and b["ready"] for b in vip["backends"]] == [True, True]
            assert all(n["state"] == "programmed" for n in self.node.api("/v1/namespaces"))
            return self.node.status()["kernel"]["in_sync"]
        wait_until(has_all, "vipd knows that both backends work")


@pytest.fixture
def sockets():
    with Sockets() as s:
        yield s


@pytest.mark.quick
def test_a_client_that_has_moved_does_not_go_back(cluster, sockets):
    hosts = Sticky(cluster, sockets)
    node = hosts.node
    former, other = hosts.move(node, 20000, 20010)
    hosts.undrain(former)
    assert hosts.ask(node, 20000) == other
    (trace,) = node.api(f"/v1/why?q={former}")
    assert trace["ok"] and "rests on this node" in str(trace)
    assert "its sticky clients have moved" in node.vipctl("vip", f"{hosts.VIP}:80", json=False).stdout

    node.kill_vipd()
    hosts.start()
    hosts.wait_judged()
    assert hosts.ask(node, 20010) == other

    # It takes over at once when it is needed.
    node.vipctl("drain", other)
    hosts.wait_used(node, {former})


def test_nor_does_one_in_a_namespace_of_its_own(cluster, sockets, containers):  # noqa: F811
    hosts = Sticky(cluster, sockets)
    box = containers(1)
    box.register()
    hosts.wait_used(box, hosts.backends)
    former, other = hosts.move(box, 20000)
    hosts.undrain(former)
    hosts.wait_used(hosts.node, hosts.backends)
    visits = box.view()["visits"]
    wait_until(lambda: box.view()["visits"] > visits, "it is looked at again")
    assert hosts.ask(box, 20000) == other
    hosts.node.vipctl("drain", other)
    hosts.wait_used(box, {former})


def test_a_restarted_backend_needs_no_rest_and_draws_no_client_back(cluster, sockets):
    hosts = Sticky(cluster, sockets)
    former = hosts.ask(hosts.node, 20000)
    reopen = hosts.close_port(former)
    other = hosts.ask(hosts.node, 21000)
    reopen()
    hosts.wait_used(hosts.node, hosts.backends)  # a rest would last for two minutes
    assert hosts.ask(hosts.node, 20000) == other != former


def test_a_backend_that_reopens_its_port_keeps_its_connections(cluster, sockets):
    hosts = Sticky(cluster, sockets)
    former = hosts.ask(hosts.node, 20000)
    held, half_closed = (sockets.connect(hosts.node, hosts.VIP, 80, *hosts.listeners) for _ in range(2))
    half_closed.client.shutdown(socket.SHUT_WR)
    reopen = hosts.close_port(former)
    other = hosts.ask(hosts.node, 21000)
    reopen()
    hosts.wait_judged()
    time.sleep(2)
    assert hosts.used(hosts.node) == {other}
    held.assert_works()
    half_closed.server.sendall(b"!")
    assert half_closed.client.recv(1) == b"!"


def test_a_client_that_was_idle_stays(cluster, sockets):
    hosts = Sticky(cluster, sockets)
    home = hosts.ask(hosts.node, 20000)
    hosts.node.vipctl("drain", home)
    hosts.wait_used(hosts.node, hosts.backends - {home})
    hosts.undrain(home)
    assert hosts.ask(hosts.node, 20001) == home


@pytest.mark.long
@pytest.mark.parametrize("where", ["host", "container"])
def test_the_rest_ends_when_ipvs_has_forgotten(cluster, sockets, containers, where):  # noqa: F811
    hosts = Sticky(cluster, sockets)
    box = containers(1)
    box.register()
    client = box if where == "container" else hosts.node
    hosts.wait_used(client, hosts.backends)
    former, other = hosts.move(client, 20000, reset=True)
    hosts.undrain(former)
    assert hosts.used(client) == {other}
    hosts.wait_used(client, hosts.backends)
    assert hosts.ask(client, 20000) == other


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
def test_an_upgrade_moves_no_client(cluster, sockets):
    hosts = Sticky(cluster, sockets, old=LAST_VIPD)
    node = hosts.node
    former, other = hosts.move(node, 20000)
    held = sockets.connect(node, hosts.VIP, 80, *hosts.listeners)
    node.stop_vipd()
    hosts.start()
    cluster.wait_members()
    wait_until(lambda: node.api("/v1/drains"), "it knows the drain")
    hosts.undrain(former)
    assert [hosts.ask(node, port) for port in (20000, 20002)] == [other, other]
    held.assert_works()
