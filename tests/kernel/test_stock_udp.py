# SPDX-License-Identifier: GPL-2.0-or-later
"""UDP clients that keep their socket, on a host with NAT. Each datagram renews their entry in connection tracking."""
import contextlib
import socket

import pytest
from cluster import endpoint, wait_until
from namespace import inside
from nat_paths import RULES, box_on
from paper import Backend, Paper
from timing import wait_in_time
from waiting import wait_programmed

VIPS = [("1.2.3.4", 80), ("fd01:d::4", 80)]
FIREWALL = RULES.replace("iif lo accept", "iif lo accept\nudp dport 80 accept")


class World(contextlib.ExitStack):
    """The clients are on `node` and in its container, and the backend is on `far`."""

    def __init__(self, cluster, box):
        super().__init__()
        self.node, self.far = cluster.nodes
        self.box, self.paper = box, Paper(self.node.dir / "tasks.json")
        self.clients, self.server = {}, None

    def socket(self, host, family):
        with inside(host.netns):
            return self.enter_context(socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK))

    def begin_flows(self, when):
        for host in self.node, self.box:
            for vip in VIPS:
                s = self.socket(host, socket.AF_INET6 if ":" in vip[0] else socket.AF_INET)
                with contextlib.suppress(OSError):  # there may be no route
                    s.connect(vip)
                    self.clients[f"{host.name} to {vip[0]}, {when}"] = s
        self.unanswered()

    def offer(self, port):
        self.server = self.socket(self.far, socket.AF_INET6)
        self.server.bind(("::", port))
        for i, vip in enumerate(VIPS):
            backend = Backend(self.far.address, port, address6=self.far.address6 if ":" in vip[0] else None)
            self.paper.set_app(f"/app{i}", {"VIP_0": endpoint(*vip)}, [backend], "udp")
        self.paper.write()

    def withdraw(self):
        self.server.close()
        self.server = None
        self.paper.apps.clear()
        self.paper.write()
        wait_until(lambda: not any(self.node.services().values()), "the backends are gone")

    def unanswered(self):
        """Each client sends once. Returns those that have no answer from the present backend."""
        name = self.server and str(self.server.getsockname()[1]).encode()
        for s in self.clients.values():
            with contextlib.suppress(OSError):
                s.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
                s.send(b"?")
        with contextlib.suppress(BlockingIOError):
            while self.server:
                self.server.sendto(name, self.server.recvfrom(9)[1])
        left = []
        for client, s in self.clients.items():
            answers = []
            with contextlib.suppress(OSError):
                while True:
                    answers.append(s.recv(9))
            left += [client] * (name not in answers)
        return left

    def assert_all_recover(self):
        def all_have_answers():
            assert not (left := self.unanswered()), left
            return True
        wait_programmed(self.paper, self.node)
        wait_in_time(all_have_answers, "all clients get answers", 2)


@pytest.mark.parametrize("masquerade", ["auto", pytest.param("yes", marks=pytest.mark.long)])
def test_clients_recover_however_their_flow_began(own_cluster, masquerade):
    with box_on(own_cluster.nodes[0], FIREWALL) as box, World(own_cluster, box) as world:
        world.begin_flows("before vipd")
        world.offer(7000)
        world.node.start_vipd(**world.paper.options, masquerade=masquerade, audit_interval="1h")
        world.begin_flows("at the start")
        world.assert_all_recover()
        world.begin_flows("with a backend")
        world.assert_all_recover()
        world.withdraw()
        world.begin_flows("without a backend")
        assert sum("without" in client for client in world.clients) >= 2
        assert len(world.unanswered()) == len(world.clients)
        world.offer(7001)
        world.assert_all_recover()
