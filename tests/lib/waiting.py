# SPDX-License-Identifier: GPL-2.0-or-later
"""Connections on which nobody speaks. The test holds both ends, each in its own network namespace."""
import contextlib
import select
import socket
import time

import postmortem
from cluster import PATIENCE, endpoint, wait_until
from namespace import inside

TCP_CLOSE = 7


def is_reset(end):
    return end.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] == TCP_CLOSE


class Connection:
    def __init__(self, netns, client, server, host, port):
        self.name, self.client, self.server = f"{netns} to {host} port {port}", client, server
        self._ends = netns, client, host, port

    def assert_works(self):
        for here, there in (self.client, self.server), (self.server, self.client):
            with postmortem.noting(*self._ends):
                here.sendall(b"?")
                assert there.recv(1) == b"?", self.name


class Sockets(contextlib.ExitStack):
    """Closes all at its end."""

    def _new(self, node, family):
        with inside(node.netns):
            s = self.enter_context(socket.socket(family))
        s.settimeout(PATIENCE)
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return s

    def listen(self, node, port):
        """In both families."""
        s = self._new(node, socket.AF_INET6)
        s.bind(("::", port))
        s.listen(100)
        return s

    def connect(self, node, host, port, *listeners, source_port=None, timeout=PATIENCE):
        s = self._new(node, socket.AF_INET6 if ":" in host else socket.AF_INET)
        if source_port:
            s.bind(("", source_port))
        s.settimeout(timeout)
        with postmortem.noting(node.netns, s, host, port):
            s.connect((host, port))
        while True:
            ready, _, _ = select.select(listeners, [], [], PATIENCE)
            assert ready, f"the connection to {host} port {port} has reached none of the listeners"
            server, peer = ready[0].accept()
            self.enter_context(server)
            if peer[1] >= 1024:  # else it is a handshake that vipd, on a slow machine, has not reset in time
                break
        server.settimeout(PATIENCE)
        return Connection(node.netns, s, server, host, port)


def wait_reset(connections, ends=("client", "server")):
    """Returns the seconds from the first reset to the last."""
    def open_ends():
        return [f"{end} of {c.name}" for c in connections for end in ends if not is_reset(getattr(c, end))]

    def none_is_open():
        left = open_ends()
        assert not left, f"{len(left)} are open: {left[:20]}"
        return True
    wait_until(lambda: len(open_ends()) < len(connections) * len(ends), "the first end is reset")
    began = time.monotonic()
    wait_until(none_is_open, "all ends are reset")
    return time.monotonic() - began


def wait_programmed(paper, node, timeout=PATIENCE):
    wanted = {f"{protocol} {endpoint(a, port)}": b for (protocol, a, port), b in paper.vips(node).items()}

    def is_programmed():
        # To read a large table again and again would take the guest's only processor from vipd.
        return node.status()["kernel"]["in_sync"] and node.services() == wanted and node.status()["kernel"]["in_sync"]
    wait_until(is_programmed, "the kernel has the table", timeout)
