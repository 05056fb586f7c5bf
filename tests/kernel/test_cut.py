# SPDX-License-Identifier: GPL-2.0-or-later
"""Where vipd ends a connection, both ends learn of it although neither speaks. test_stock_cut.py has NAT."""
import resource
import select
import socket
import time

import pytest
from cluster import LARGE_PATIENCE, wait_until
from direct_paths import FAR, NEAR, SIX, offer
from namespace import inside
from paper import Backend, Paper
from test_namespaces import cni_dir, containers  # noqa: F401
from waiting import Sockets, is_reset, wait_programmed, wait_reset

OTHER = "1.2.3.4"
MUTE, UNMUTE = "tc qdisc add dev eth0 root netem loss 100%", "tc qdisc del dev eth0 root"


@pytest.fixture
def sockets():
    with Sockets() as s:
        yield s


@pytest.mark.parametrize("what", ["drain", "no drain", "VIP ends", "flush"])
def test_both_ends_are_reset(cluster, containers, sockets, what):  # noqa: F811
    node, far = cluster.nodes
    routed, programmed = containers(1), containers(2)
    programmed.register()
    paper = Paper(node.dir / "tasks.json")
    paper.set_app("/other", {"VIP_0": f"{OTHER}:80"}, [Backend(far.address, 7000)])
    offer(paper, node, far, 7000)
    node.start_vipd(**paper.options, cni_dir=cni_dir(node), masquerade="no",
                    drain_timeout="1s" if what == "drain" else "0s")
    wait_programmed(paper, node)
    wait_until(lambda: len([s for s in programmed.services() if s.startswith("-a")]) == 4 and
               programmed.view()["state"] == "programmed", "the container has the VIPs")
    at = {FAR: sockets.listen(far, 7000), NEAR: sockets.listen(node, 7001), SIX: sockets.listen(far, 7002)}
    cut = [sockets.connect(who, vip, 80, at[vip]) for who in (node, routed, programmed) for vip in (FAR, NEAR)]
    cut.append(sockets.connect(node, SIX, 80, at[SIX]))
    cut.append(sockets.connect(node, FAR, 80, at[FAR]))
    cut[-1].client.shutdown(socket.SHUT_WR)
    # From ports that the kernel does not choose, or they could collide with the others.
    spared = [sockets.connect(node, far.address, 7000, at[FAR], source_port=20000)]
    (cut if what == "flush" else spared).append(sockets.connect(node, OTHER, 80, at[FAR], source_port=20001))

    if what == "flush":
        node.vipctl("flush", "--yes", json=False)
    elif what == "VIP ends":
        paper.apps = {"/other": paper.apps["/other"]}
        paper.write()
    else:
        offer(paper, node, far, 8000)
    print(f"all ends were reset within {wait_reset(cut):.2f} s")
    if what != "flush":
        wait_programmed(paper, node)
    assert node.status()["kernel"]["cut_connections"] == len(cut)
    assert "cut: resetting" in node.vipd.output()
    for c in spared:
        c.assert_works()


def test_a_handshake_that_the_listing_sees_unfinished(cluster, containers, sockets):  # noqa: F811
    """It may end before the deletion. Here only the client has ended it, so IPVS' entry stays as the listing saw it."""
    node, far = cluster.nodes
    box = containers(1)
    paper = Paper(node.dir / "tasks.json")
    offer(paper, node, far, 7000)
    node.start_vipd(**paper.options, masquerade="no", drain_timeout="0s")
    wait_programmed(paper, node)
    listener = sockets.listen(far, 7000)
    sockets.connect(box, far.address, 7001, sockets.listen(far, 7001))  # ARP needs no packet later
    with inside(box.netns), socket.socket() as client:
        client.setblocking(False)
        far.run(MUTE)
        client.connect_ex((FAR, 80))
        wait_until(lambda: far.run("ss -Htn state syn-recv").stdout, "the server has the SYN")
        box.run(MUTE)
        far.run(UNMUTE)
        wait_until(lambda: select.select([], [client], [], 0)[1], "the client is connected")
        listener.close()  # it sends no further SYN-ACK
        box.run(UNMUTE)
        assert "SYN_RECV" in node.run("ipvsadm -Lnc").stdout
        offer(paper, node, far, 8000)
        wait_until(lambda: is_reset(client), "the client is reset")


def senders(tap):
    """Of the segments that a raw socket has got."""
    found = set()
    while select.select([tap], [], [], 0)[0]:
        found.add(tap.recvfrom(100)[1][0])
    return found


def test_a_client_that_is_still_connecting_gets_no_tickle(cluster, sockets):
    """It would answer with a reset. If it has just repeated its SYN, IPVS takes that for the new connection's end."""
    node, far = cluster.nodes
    paper = Paper(node.dir / "tasks.json")
    offer(paper, node, far, 7000)
    node.start_vipd(**paper.options, masquerade="no", drain_timeout="0s")
    wait_programmed(paper, node)
    listener = sockets.listen(far, 8000)
    sockets.connect(node, far.address, 7000, sockets.listen(far, 7000))  # ARP needs no packet later
    with inside(node.netns), socket.socket() as client, socket.socket(type=socket.SOCK_RAW, proto=6) as tap:
        client.setblocking(False)
        far.run(MUTE)
        client.connect_ex((FAR, 80))
        wait_until(lambda: far.run("ss -Htn state syn-recv").stdout, "the server has the SYN")
        offer(paper, node, far, 8000)
        wait_until(lambda: "cut: resetting" in node.vipd.output(), "the cut has begun")
        for _ in range(15):
            time.sleep(0.1)
            assert FAR not in senders(tap)
        far.run(UNMUTE)
        wait_until(lambda: select.select([listener], [], [], 0)[0], "the client reaches the next backend")


def test_a_former_primary_of_sticky_clients(cluster, sockets):
    old, new = cluster.nodes
    cluster.vipd_options.update(key_file=cluster.new_key(), contacts=old.address, masters=None, ipv6="no",
                                offers_dir="", drain_timeout="1h", check_listening="no")
    (old.dir / "primary").touch()
    listeners = {n: sockets.listen(n, 7000) for n in (old, new)}
    for n in (old, new):
        (n.dir / "db.conf").write_text(f"[db]\nvip = {FAR}:80\nport = 7000\naffinity = client\nprimary = yes\n"
                                       f"check = /usr/bin/test -e {n.dir}/primary || exit 76\n")
        n.start_vipd(services_dir=n.dir)
    cluster.wait_backends(f"tcp {FAR}:80", {f"{old.address}:7000"}, [old, new])
    cluster.wait_members([old, new])
    cut = [sockets.connect(n, FAR, 80, listeners[old]) for n in (old, new)]
    (old.dir / "primary").rename(new.dir / "primary")
    wait_reset(cut)
    sockets.connect(old, FAR, 80, listeners[new]).assert_works()


class TwoBackends:
    """Each node offers one, and only accepts. The master is a client, too."""

    def __init__(self, cluster, sockets):
        self.cluster, self.sockets = cluster, sockets
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=cluster.nodes[0].address, masters=None,
                                    ipv6="no", offers_dir="", slow_start="0s")
        self.listeners = [sockets.listen(n, 7000) for n in cluster.nodes]
        for n in cluster.nodes:
            (n.dir / "queue.conf").write_text(f"[queue]\nvip = {FAR}:80\nport = 7000\n")
        for n in cluster.every_node:
            self.start(n)
        cluster.wait_members()
        cluster.wait_backends(f"tcp {FAR}:80", {f"{n.address}:7000" for n in cluster.nodes})

    def start(self, n):
        n.start_vipd(services_dir=n.dir)

    def connect(self, client):
        """One connection to each backend, in the order of the nodes."""
        both = [self.sockets.connect(client, FAR, 80, *self.listeners) for _ in self.listeners]
        assert len({c.server.getsockname() for c in both}) == 2
        return sorted(both, key=lambda c: c.server.getsockname())


@pytest.mark.quick
def test_a_drain_cuts_after_its_time(cluster, sockets):
    (hung, other), third = cluster.nodes, cluster.master
    hosts, backend = TwoBackends(cluster, sockets), f"{hung.address}:7000"
    cut, spared = zip(*(hosts.connect(n) for n in cluster.every_node))

    said = third.vipctl("drain", "--cut-after=1h", backend, json=False).stdout
    assert "connections will be cut in" in said and " for " not in said.splitlines()[0]
    cluster.wait_backends(f"tcp {FAR}:80", {backend: 0, f"{other.address}:7000": 1})
    assert "cuts its open connections in 3" in str(other.api(f"/v1/why?q={backend}"))
    for c in cut:
        c.assert_works()

    # The drained node stores the time, and a client's vipd that has missed it catches up.
    other.stop_vipd()
    third.vipctl("drain", "--cut-after=2s", backend)
    hung.kill_vipd()
    hosts.start(hung)
    wait_reset([c for c, n in zip(cut, cluster.every_node) if n is not other])
    hosts.start(other)
    wait_reset(cut)
    assert other.api("/v1/drains")[0]["drained"]["cut_in"] == 0
    assert "has cut its open connections" in str(third.api(f"/v1/why?q={backend}"))
    for c in spared:
        c.assert_works()

    other.vipctl("undrain", backend)
    cluster.wait_backends(f"tcp {FAR}:80", {backend, f"{other.address}:7000"})


@pytest.mark.parametrize("n", [100, pytest.param(9000, marks=pytest.mark.long)])
def test_the_clients_of_a_dead_host(cluster, sockets, n):
    """In a service that is too large for the main loop to count its connections."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (20000, 20000))
    node, far = cluster.nodes
    paper = Paper(node.dir / "tasks.json")
    unused = [Backend(node.address, 10000 + i, healthy=False) for i in range(2100)]
    paper.set_app("/far", {"VIP_0": f"{FAR}:80"}, [Backend(far.address, 7000), *unused])
    paper.write()
    node.start_vipd(**paper.options, drain_timeout="0s")
    wait_programmed(paper, node, LARGE_PATIENCE)
    assert len(node.services()[f"tcp {FAR}:80"]) > 2000
    listener = sockets.listen(far, 7000)
    cut = [sockets.connect(node, FAR, 80, listener) for _ in range(n)]
    cluster.cut(far)
    paper.set_app("/far", {"VIP_0": f"{FAR}:80"}, [Backend(node.address, 7000), *unused])
    paper.write()
    print(f"{n} clients were reset within {wait_reset(cut, ['client']):.2f} s")
    wait_programmed(paper, node, LARGE_PATIENCE)
    assert node.status()["kernel"]["cut_connections"] == n


def test_a_backend_that_is_cut_off_and_returns(cluster, sockets):
    """Its connections outlast a short outage. Of those that end in a long one, its server learns when it is back."""
    node, far = cluster.nodes
    cluster.vipd_options.update(key_file=cluster.new_key(), contacts=node.address, masters=None, ipv6="no",
                                offers_dir="", check_listening="no")
    listener = sockets.listen(far, 7000)
    for n in far, node:
        (n.dir / "db.conf").write_text(f"[db]\nvip = {FAR}:80\nport = 7000\nbackup = {n is node}\n")
    for n in cluster.every_node:
        n.start_vipd(services_dir=n.dir, dead_confirm="1h" if n is node else "1s")
    vip, backend = f"tcp {FAR}:80", f"{far.address}:7000"
    cluster.wait_members()
    cluster.wait_backends(vip, {backend})
    patient, hasty = (sockets.connect(n, FAR, 80, listener) for n in (node, cluster.master))
    cluster.cut(far)
    cluster.wait_backends(vip, {backend: 0, f"{node.address}:7000": 1}, [node])
    wait_reset([hasty], ["client"])
    time.sleep(2)  # the tickles of the cut are lost
    cluster.mend(far)
    far.run("ip neigh flush all")
    wait_reset([hasty])
    patient.assert_works()
