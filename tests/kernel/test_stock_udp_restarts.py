# SPDX-License-Identifier: GPL-2.0-or-later
"""UDP flows of a host and of its container, in both families, while vipd restarts here and on a backend's host."""
import concurrent.futures
import contextlib
import select
import signal
import socket
import threading
import time

import pytest
from cluster import PATIENCE, wait_until
from namespace import inside
from nat_paths import box_on

PORT = 7053
FLOWS_OF_EACH_KIND = 4


class Flows(contextlib.ExitStack):
    """Each of `hosts` has a backend."""

    def __init__(self, hosts):
        super().__init__()
        self.flows, self.servers = {}, {}
        for host in hosts:
            (host.dir / "udp.conf").write_text(f"[udp]\nvip = udp:{PORT}\nprotocol = udp\n")
            for address in host.address, host.address6:
                server = self.socket(host, address)
                server.bind((address, PORT))
                self.servers[server] = host.name

    def socket(self, host, address):
        with inside(host.netns):
            return self.enter_context(socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET,
                                                    socket.SOCK_DGRAM))

    def begin(self, host, vip):
        for number in range(FLOWS_OF_EACH_KIND):
            flow = self.flows[f"{host.name} to {vip}, number {number}"] = self.socket(host, vip)
            flow.connect((vip, PORT))

    def ask(self):
        """Sends one datagram in each flow. Returns for each flow the host that has answered."""
        for flow in self.flows.values():
            flow.send(b"?")
        waiting, answers = {flow: name for name, flow in self.flows.items()}, {}
        while waiting:
            ready = select.select([*waiting, *self.servers], [], [], PATIENCE)[0]
            assert ready, f"no answer: {list(waiting.values())}"
            for s in ready:
                text, peer = s.recvfrom(99)
                if s in self.servers:
                    s.sendto(self.servers[s].encode(), peer)
                else:
                    answers[waiting.pop(s)] = text.decode()
        return answers

    @contextlib.contextmanager
    def staying_with(self, answers):
        ended = threading.Event()

        def keep_asking():
            while not ended.wait(0.005):
                assert self.ask() == answers
        with concurrent.futures.ThreadPoolExecutor() as pool:
            asking = pool.submit(keep_asking)
            try:
                yield
            finally:
                ended.set()
            asking.result()


@pytest.mark.long
def test_no_datagram_is_lost_and_no_flow_moves(own_cluster):
    hosts = near, far = own_cluster.nodes
    own_cluster.vipd_options.update(key_file=own_cluster.new_key(), contacts=near.address, masters=None, offers_dir="")

    def programmed():
        services = [backends for vip, backends in near.services().items() if vip.startswith("udp")]
        return [sum(map(bool, backends.values())) for backends in services] == [2, 2] and not near.unchecked()

    with box_on(near, "") as box, Flows(hosts) as flows:
        for node in own_cluster.every_node:
            node.start_vipd(services_dir=node.dir)
        wait_until(programmed, "both families have both backends")
        for vip in near.api("/v1/table"):
            flows.begin(near, vip["address"])
            flows.begin(box, vip["address"])
        answers = flows.ask()
        ways = {(flow.partition(",")[0], backend) for flow, backend in answers.items()}
        assert len(ways) == 8, "each client reaches each backend in each family"

        with flows.staying_with(answers):
            for node in far, near:
                # An absence of 4 s is longer than the 3 s after which a flow leaves a silent host.
                for how, absence in (signal.SIGTERM, 0), (signal.SIGKILL, 0), (signal.SIGTERM, 4), (signal.SIGKILL, 4):
                    node.stop_vipd(how)
                    time.sleep(absence)
                    node.start_vipd(services_dir=node.dir)
                    own_cluster.wait_members()
                    time.sleep(2)
