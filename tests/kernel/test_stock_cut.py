# SPDX-License-Identifier: GPL-2.0-or-later
"""As test_cut.py, with NAT and stateful firewalls on the client's and the backend's host. It needs Debian's kernel."""
import select
import socket
import time

import pytest
from cluster import has_iptables, wait_until
from firewalls import firewall
from namespace import inside
from nat_paths import BESIDE, FAR, NEAR, PUBLISHED, SIX, box_on, offer
from paper import Backend, Paper
from timing import in_time
from waiting import Sockets, wait_programmed, wait_reset

pytestmark = pytest.mark.skipif(not has_iptables(), reason="this kernel has no NAT")


def drain_and_cut(cluster, box, far_box, masquerade, end):
    node, far = cluster.nodes
    paper = Paper(node.dir / "tasks.json")
    offer(paper, node, far, 7000)
    node.start_vipd(**paper.options, masquerade=masquerade, drain_timeout="3s")
    wait_programmed(paper, node)
    wait_until(lambda: node.status()["firewall"]["ok"], "the rules are in place")
    with Sockets() as sockets:
        at = {vip: sockets.listen(where, 7000 + i) for i, (vip, where) in enumerate(
            [(FAR, far), (PUBLISHED, far_box), (NEAR, node), (BESIDE, box), (SIX, far)])}
        direct = sockets.connect(node, far.address, 7000, at[FAR], source_port=20000)
        moved = sockets.connect(box, FAR, 80, at[FAR], source_port=20000)
        assert moved.server.getpeername()[1] != 20000, "NAT has chosen another port"
        cut = [moved] + [sockets.connect(who, vip, 80, at[vip]) for who in (node, box) for vip in at]
        assert (cut[1].client.getsockname()[0] == FAR) == (masquerade == "yes"), "the VIP is protected"

        began = time.monotonic()
        offer(paper, node, far, 8000)
        wait_until(lambda: node.services()[f"tcp {FAR}:80"].get(f"{far.address}:7000") == 0, "the backend drains")
        try:
            for c in cut:
                c.assert_works()
        except OSError:  # after the drain that is right
            in_time(time.monotonic() - began, 3, "all connections are tried within the drain")
            raise
        print(f"after a drain all ends were reset within {wait_reset(cut):.2f} s")
        direct.assert_works()

        # The port of a connection that was cut works again at once.
        wait_programmed(paper, node)
        listener = sockets.listen(far, 8000)
        again = [sockets.connect(box, FAR, 80, listener, source_port=20000, timeout=5),
                 sockets.connect(node, FAR, 80, listener)]
        if end == "flush":
            node.vipctl("flush", "--yes", json=False)
        else:
            paper.remove_app("/far")
            paper.write()
        wait_reset(again)
        direct.assert_works()


@pytest.mark.parametrize("masquerade, end", [
    ("yes", "VIP ends"), pytest.param("yes", "flush", marks=pytest.mark.long),
    pytest.param("auto", "VIP ends", marks=pytest.mark.long)])
def test_a_drain_and_a_cut(own_cluster, masquerade, end):
    node, far = own_cluster.nodes
    with box_on(node) as box, box_on(far) as far_box:
        drain_and_cut(own_cluster, box, far_box, masquerade, end)


@pytest.mark.long
@pytest.mark.stock
def test_the_kernels_filter_lets_the_connections_of_one_vip_through(own_cluster):
    """Only connection tracking knows what the server takes for its client."""
    node, far = own_cluster.nodes
    with box_on(node) as box, Sockets() as sockets:
        paper = Paper(node.dir / "tasks.json")
        offer(paper, node, far, 7000)
        node.start_vipd(**paper.options, masquerade="yes", drain_timeout="0s")
        wait_programmed(paper, node)
        wait_until(lambda: node.status()["firewall"]["ok"], "the rules are in place")
        for app, vip, port in ("/far", FAR, 7000), ("/six", SIX, 7004):
            cut = sockets.connect(box, vip, 80, sockets.listen(far, port))
            assert not cut.server.getpeername()[0].endswith(cut.client.getsockname()[0])
            paper.remove_app(app)
            paper.write()
            wait_reset([cut])


@pytest.mark.long
def test_a_client_that_has_connected_anew_is_left_alone(own_cluster):
    """Its SYN is lost at the backend that is cut. The repeated one, from the same port, goes to the next backend."""
    node, far = own_cluster.nodes
    with box_on(node) as box, Sockets() as sockets:
        paper = Paper(node.dir / "tasks.json")
        offer(paper, node, far, 7000)
        node.start_vipd(**paper.options, masquerade="yes", drain_timeout="0s")
        wait_programmed(paper, node)
        wait_until(lambda: node.status()["firewall"]["ok"], "the rules are in place")
        sockets.listen(far, 8000)
        far.run("nft -f -", input="table ip deaf { chain input { type filter hook input priority 0; "
                                  "tcp dport 7000 drop; }; }")
        clients = []
        for who in (node, box) * 10:
            if len(clients) == 18:
                offer(paper, node, far, 8000)
            with inside(who.netns):
                clients.append(sockets.enter_context(socket.socket()))
            clients[-1].setblocking(False)
            clients[-1].connect_ex((FAR, 80))
            time.sleep(0.05)
        wait_until(lambda: "cut: resetting" in node.vipd.output(), "the handshakes are listed")
        wait_until(lambda: len(select.select([], clients, [], 0)[1]) == len(clients), "all are connected")
        time.sleep(2)  # the tickles
        entries = [line for line in node.run("ipvsadm -Lnc").stdout.splitlines() if line.endswith(":8000")]
        assert [line.split()[2] for line in entries] == ["ESTABLISHED"] * len(clients)


@pytest.mark.long
def test_a_table_that_is_too_large_to_read(own_cluster):
    """Nothing is tracked, and this kernel needs seconds to list 60,000 entries of IPVS."""
    node, far = own_cluster.nodes
    paper = Paper(node.dir / "tasks.json")
    paper.set_app("/flows", {"VIP_0": f"{NEAR}:53"}, [Backend(node.address, 7053)], "udp")
    paper.set_app("/far", {"VIP_0": f"{FAR}:80"}, [Backend(far.address, 7000), Backend(far.address, 7001)])
    paper.write()
    node.start_vipd(**paper.options, rules="no", drain_timeout="0s")
    wait_programmed(paper, node)
    node.run(["/usr/bin/python3", "-c", f"""
import socket
for port in range(1024, 61024):
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.bind(("", port)), s.sendto(b"", ("{NEAR}", 53))
"""], timeout=400)
    with Sockets() as sockets:
        listeners = [sockets.listen(far, port) for port in (7000, 7001)]
        both = [sockets.connect(node, FAR, 80, *listeners) for _ in range(40)]
        cut = [c for c in both if c.server.getsockname()[1] == 7000]
        paper.set_app("/far", {"VIP_0": f"{FAR}:80"}, [Backend(far.address, 7001)])
        paper.write()
        wait_reset(cut)
        assert "too many to read in time" in node.vipd.output()
        assert len(cut) == 20 == node.status()["kernel"]["cut_connections"]
        for c in set(both) - set(cut):
            c.assert_works()


@pytest.mark.long
@pytest.mark.parametrize("name", ["ufw", "firewalld"])
@pytest.mark.stock
def test_real_firewalls_on_both_hosts(own_cluster, name):
    node, far = own_cluster.nodes
    with (box_on(node, "") as box, firewall(name, node, ["80/tcp"]), firewall(name, far, ["7000/tcp"]),
          Sockets() as sockets):
        paper = Paper(node.dir / "tasks.json")
        offer(paper, node, far, 7000)
        node.start_vipd(**paper.options, masquerade="yes", drain_timeout="0s")
        wait_programmed(paper, node)
        listener = sockets.listen(far, 7000)
        cut = [sockets.connect(who, FAR, 80, listener) for who in (node, box)]
        offer(paper, node, far, 8000)
        wait_reset(cut)
