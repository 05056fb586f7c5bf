# SPDX-License-Identifier: GPL-2.0-or-later
"""UDP on a node that is cut off or in a minority. test_pauses.py has the same for TCP."""
import contextlib
import itertools
import select
import socket
import time

import pytest
from cluster import wait_until
from namespace import inside
from timing import wait_in_time

ADDRESS, PORT = "1.2.6.2", 7053


class Servers(contextlib.ExitStack):
    """One on each of `hosts`, and their clients on the master. `lines` gives more of a host's file."""

    def __init__(self, cluster, hosts, lines=lambda node: "", answer=True):
        super().__init__()
        self.own, self.answer = cluster.master, answer
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=self.own.address, masters=None, ipv6="no",
                                    offers_dir="")
        self.hosts = {self.socket(node, PORT): node for node in hosts}
        for node in hosts:
            (node.dir / "udp.conf").write_text(f"[udp]\nvip = {ADDRESS}:{PORT}\nprotocol = udp\n{lines(node)}\n")
        for node in cluster.every_node:
            node.start_vipd(services_dir=node.dir)
        cluster.wait_members()

    def socket(self, node, port=0):
        with inside(node.netns):
            s = self.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        s.bind(("", port))
        return s

    def send(self, flow=None, size=1):
        """The host that gets a datagram, or None. Without `flow` it begins a new one."""
        with contextlib.suppress(OSError):
            (flow or self.socket(self.own)).sendto(b"?" * size, (ADDRESS, PORT))
        for server in select.select(list(self.hosts), [], [], 0.3)[0]:
            client = server.recvfrom(1)[1]
            if self.answer:
                server.sendto(b"!", client)
            return self.hosts[server]
        return None

    def flow_to(self, host):
        return next(flow for flow in (self.socket(self.own) for _ in range(50)) if self.send(flow) is host)

    def wait_used(self, n, wait=wait_until, timeout=20):
        def n_used():
            return sum(weight > 0 for weight in self.own.services().get(f"udp {ADDRESS}:{PORT}", {}).values())
        wait(lambda: n_used() == n and not self.own.unchecked(), f"{n} backends are in use", timeout)

    def wait_noticed(self, state):
        wait_until(lambda: self.own.api("/v1/status")["overlay"]["self"] == state, "it has noticed")

    def keeps_going_to(self, host, flow, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            assert self.send(flow) is host and self.send() is host
            time.sleep(0.05)


@pytest.mark.long
@pytest.mark.parametrize("fault", ["cable", "link", "split"])
@pytest.mark.parametrize("backup", [False, True])
def test_udp_turns_to_the_backend_of_its_own_host(own_cluster, fault, backup):
    own, far = own_cluster.master, own_cluster.nodes[0]
    with Servers(own_cluster, own_cluster.every_node, lambda node: f"backup = {backup and node is own}") as s:
        s.wait_used(3 - backup)
        flow = s.flow_to(far)
        time.sleep(3.5)  # IPVS has counted it
        with own_cluster.isolating(own, fault):
            s.wait_noticed("cut off")
            if not backup:
                s.wait_used(1, wait_in_time, 2)
                assert s.send() is own
            wait_in_time(lambda: s.send(flow) is own, "the flow moves", 6)
            s.keeps_going_to(own, flow, 6)
        s.wait_used(3 - backup)
        assert (s.send(flow) is own) != backup


@pytest.mark.long
@pytest.mark.parametrize("answer", [True, False])
def test_a_flow_that_is_idle_meanwhile_stays(own_cluster, answer):
    own, far = own_cluster.master, own_cluster.nodes[0]
    with Servers(own_cluster, own_cluster.every_node, answer=answer) as s:
        s.wait_used(3)
        flows = [s.flow_to(far) for _ in range(5)]
        time.sleep(3.5)
        with own_cluster.isolating(own, "split"):
            s.wait_used(1)
            s.keeps_going_to(own, None, 6)
        s.wait_used(3)
        assert [s.send(flow) for flow in flows] == [far] * 5


@pytest.mark.long
def test_a_backup_keeps_its_flows_if_the_main_host_has_died_meanwhile(own_cluster):
    own, far = own_cluster.master, own_cluster.nodes[0]
    with Servers(own_cluster, [own, far], lambda node: f"backup = {node is own}") as s:
        wait_until(lambda: s.send() is far, "the main backend is in use")
        flow = s.flow_to(far)
        s.callback(own_cluster.mend, far)
        with own_cluster.isolating(own, "split"):
            wait_until(lambda: s.send(flow) is own, "the flow moves")
            own_cluster.cut(far)
        s.keeps_going_to(own, flow, 20)


@pytest.mark.quick
def test_errors_of_a_router_are_no_answers(own_cluster):
    own, (far, router) = own_cluster.master, own_cluster.nodes
    with Servers(own_cluster, [own, far], lambda node: f"backup = {node is own}") as s:
        wait_until(lambda: s.send() is far, "the main backend is in use")
        flow, sizes = s.flow_to(far), itertools.cycle(range(30, 1400, 130))
        router.run(f"sysctl -qw net.ipv4.ip_forward=1; ip route add unreachable {far.address}")
        own.run(f"ip route add {far.address} via {router.address}")
        with own_cluster.isolating(own, "gossip"):
            wait_in_time(lambda: s.send(flow, next(sizes)) is own, "the flow moves", 12)


@pytest.mark.long
def test_a_backup_keeps_its_flows_when_another_vip_gets_a_client(own_cluster):
    own, far = own_cluster.master, own_cluster.nodes[0]
    other = f"[other]\nvip = {ADDRESS}:7001\nprotocol = udp"
    with Servers(own_cluster, [own, far], lambda node: f"backup = {node is own}\n{other}") as s:
        for node in own, far:
            s.socket(node, 7001)
        wait_until(lambda: s.send() is far, "the main backend is in use")
        flow = s.flow_to(far)
        with own_cluster.isolating(own, "split"):
            wait_until(lambda: s.send(flow) is own, "the flow moves")
            s.socket(own).sendto(b"?", (ADDRESS, 7001))
            s.keeps_going_to(own, flow, 8)


@pytest.mark.long
@pytest.mark.parametrize("answer", [True, False])
def test_udp_stays_if_only_the_gossip_is_blocked(own_cluster, answer):
    """A server that answers has a firewall that also drops TCP at its port."""
    own, far = own_cluster.master, own_cluster.nodes[0]
    with Servers(own_cluster, [own, far], lambda node: f"backup = {node is own}", answer=answer) as s:
        wait_until(lambda: s.send() is far, "the main backend is in use")
        flow = s.flow_to(far)
        if answer:
            own_cluster.close_port(PORT, [far], protocols=["tcp"])
        with own_cluster.isolating(own, "gossip"):
            s.wait_noticed("cut off")
            s.keeps_going_to(far, flow, 8)


@pytest.mark.long
@pytest.mark.cluster(nodes=6)
def test_udp_without_answers_turns_to_its_side_of_a_split(cluster):
    """The near host's firewall drops TCP at the backend's port."""
    near, far, *_ = cluster.nodes
    with Servers(cluster, cluster.nodes, answer=False) as s:
        cluster.close_port(PORT, [near], protocols=["tcp"])
        s.callback(cluster.open_port)
        s.wait_used(6)
        flow = s.flow_to(far)
        cluster.part([cluster.master, near])
        try:
            s.wait_noticed("minority")
            wait_in_time(lambda: s.send(flow) is near, "the flow moves", 8)
            s.keeps_going_to(near, flow, 6)
        finally:
            cluster.merge()
        s.wait_used(6)


@pytest.mark.long
@pytest.mark.cluster(nodes=6)
def test_a_backup_beyond_the_split_stays_at_rest(cluster):
    near, main, backup, *_ = cluster.nodes
    with Servers(cluster, [main, backup], lambda node: f"backup = {node is backup}") as s:
        wait_until(lambda: s.send() is main and not s.own.unchecked(), "the main backend is in use")
        flow = s.flow_to(main)
        cluster.part([s.own, near])
        try:
            s.wait_noticed("minority")
            for _ in range(30):
                assert s.send(flow) is None
                assert list(s.own.services()[f"udp {ADDRESS}:{PORT}"]) == [f"{main.address}:{PORT}"]
        finally:
            cluster.merge()
