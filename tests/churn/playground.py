# SPDX-License-Identifier: GPL-2.0-or-later
"""The cluster that the random operations act on: four nodes, two of them with HAProxy, and what is under way there."""
import collections
import contextlib
import os
import signal
import socket
import subprocess
import time
import urllib.parse

import sanitizers
from cluster import VIPCTL, VIPD, has_iptables, wait_until
from namespace import inside

HAS_IPVS = os.path.exists("/proc/net/ip_vs")
COMMANDS_AT_ONCE = 4


def replace_file(path, text):
    path.with_suffix(".new").write_text(text)
    path.with_suffix(".new").rename(path)


def socket_of(node, kind=socket.SOCK_STREAM):
    with inside(node.netns):
        return socket.socket(type=kind)


def answers(node):
    with socket.socket(socket.AF_UNIX) as s, contextlib.suppress(OSError):
        s.settimeout(0.3)
        s.connect(str(node.socket))
        s.sendall(b"GET /nothing HTTP/1.0\r\n\r\n")
        return s.recv(1)


class Playground:
    def __init__(self, cluster, rng):
        self.cluster, self.rng = cluster, rng
        self.nodes, self.public = cluster.every_node, cluster.nodes[:2]
        self.key = cluster.new_key()
        self.servers, self.haproxies = {}, {}  # by (node, port), and by node
        self.due_status = {}  # by node: with what its vipd should end, after a signal
        self.counts = collections.Counter()
        self._planned, self._commands = [], []

    def pick(self, *choices):
        return self.rng.choice(choices)

    def chance(self, share):
        return self.rng.random() < share

    def some_of(self, share, **choices):
        """About that share of the keys, each with one of its values."""
        return {key: self.pick(*values) for key, values in choices.items() if self.chance(share)}

    def later(self, seconds, action):
        self._planned.append((time.monotonic() + seconds, action))

    def start_vipd(self, node):
        """What a reload can change is in the node's vipd.conf."""
        folders = [f"--{name}-dir={node.dir / name}" for name in ("state", "services", "offers", "ingress", "cni")]
        node.vipd = node.spawn(f"vipd-{node.name}", [
            "unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', node.name, VIPD, *folders,
            f"--config={node.dir}/vipd.conf", f"--socket={node.socket}", "--resolved=no",
            f"--kernel={'ipvs' if HAS_IPVS else 'none'}", f"--rules={'yes' if has_iptables() else 'no'}",
            f"--ingress-public={'yes' if node in self.public else 'no'}", f"--ipv6={self.pick('yes', 'yes', 'no')}"])

    def end_vipd(self, node, number):
        self.due_status[node] = -number if number == signal.SIGKILL else 0
        node.vipd.send(number)

    def is_ready(self, node):
        """Operations wait for this, so that they come no faster than vipd works."""
        return node.vipd and node not in self.due_status and answers(node)

    def vipctl(self, node, *words):
        """In the background. Some commands never end by themselves."""
        if len(self._commands) < COMMANDS_AT_ONCE:
            command = [VIPCTL, f"--socket={node.socket}", *["--json"] * self.chance(0.2), *words]
            process = node.spawn("vipctl", command, subprocess.DEVNULL)
            self._commands.append(process)
            self.later(self.pick(1, 4, 8), lambda: process.send(signal.SIGKILL))

    def request(self, node, method, path, body="", **query):
        """The client hangs up early or late, and reads all of the answer, a part, or nothing."""
        def hang_up():
            with s:
                s.setblocking(False)
                self.counts[f"{method} {s.recv(self.pick(12, 1 << 20))[9:12].decode()}"] += 1
        by_port = method in ("GET", "HEAD") and self.chance(0.3)
        s = socket_of(node) if by_port else socket.socket(socket.AF_UNIX)
        self.later(self.pick(0, 0.02, 1, 2, 4), hang_up)
        s.settimeout(0.05)
        s.connect(("127.0.0.1", 62080) if by_port else str(node.socket))
        s.sendall(f"{method} {path}?{urllib.parse.urlencode(query)} HTTP/1.1\r\nHost: localhost\r\n"
                  f"Content-Length: {len(body)}\r\n\r\n{body}".encode())

    def _check_end(self, node):
        status, node.vipd = node.vipd.stop(timeout=sanitizers.STOP_TIME), None
        assert status == self.due_status.pop(node, None), f"vipd on {node.name} has ended with {status}"

    def go_on(self):
        """Collects the processes that have ended, and does what is due."""
        for node in self.nodes:
            if node.vipd and not node.vipd.running:
                self._check_end(node)
                self.later(self.pick(0, 0, 5), lambda node=node: self.start_vipd(node))
        for process in [c for c in self._commands if not c.running]:
            self.counts[f"vipctl {process.stop()}"] += 1
            self._commands.remove(process)
            self.cluster.processes.remove(process)
        for plan in [plan for plan in self._planned if plan[0] <= time.monotonic()]:
            self._planned.remove(plan)
            with contextlib.suppress(OSError):
                plan[1]()

    def finish(self):
        """Each vipd must still answer, and end well."""
        for node in [n for n in self.nodes if n.vipd]:
            node.vipd.send(signal.SIGCONT)
            if node not in self.due_status:
                wait_until(lambda: answers(node), f"vipd on {node.name} answers")
                self.end_vipd(node, signal.SIGTERM)
            self._check_end(node)
