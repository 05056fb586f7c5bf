# SPDX-License-Identifier: GPL-2.0-or-later
"""What the scenarios of Nomad, Consul and Docker share."""
import contextlib
import http.server
import signal
import socketserver
import threading
import time

import pytest
from cluster import wait_until
from namespace import inside
from overlay import is_removal, is_weight_zero
from programs import Unavailable
from timing import unless_stalled
from vipctl import text_on

# Waiting for a task to start includes all that the program does for it.
PATIENCE = 120


@contextlib.contextmanager
def running(kind, node, **more):
    """A program of programs.py; the scenario is skipped where it cannot be had."""
    with contextlib.ExitStack() as stack:
        try:
            program = stack.enter_context(kind(node, **more))
        except Unavailable as e:
            pytest.skip(str(e))
        yield program


def backends(node, vip):
    """Those of "web:80" in the node's table."""
    name = vip.replace(":", ".vip.internal:")
    return [b for v in node.ask("/v1/table") or [] if v["vip"] == name for b in v["backends"]]


def used(node, vip):
    """Those to which its kernel sends new connections."""
    return [b for b in backends(node, vip) if b["in_kernel"] and b["kernel_weight"]]


def wait_used(node, vip, n):
    wait_until(lambda: len(used(node, vip)) == n, f"{node} uses {n} backends of {vip}", PATIENCE, 0.1)
    return used(node, vip)


def wait_health(node, vip, *healths):
    def agrees():
        assert sorted(b["health"] for b in backends(node, vip)) == sorted(healths)
        return True
    wait_until(agrees, f"{node} knows the backends of {vip}", PATIENCE, 0.1)


def wait_state(node, *states):
    """Until the node's one program is in one of these states. Returns the status."""
    def has_state():
        status = node.ask("/v1/status")
        assert status and status["local_sources"][0]["state"] in states, status and status["local_sources"]
        return status
    return wait_until(has_state, f"{node} says {states}", PATIENCE, 0.1)


def wait_why(node, what, words):
    def says():
        text = text_on(node, "why", "--all", what)
        assert words in text, text
        return True
    wait_until(says, f"why {what} on {node}", PATIENCE, 0.2)


def who_answers(node, vip):
    """What helloworld says at each backend that the node uses; "" for one that does not answer."""
    return [node.run(f"curl -sm 1 http://{b['address']}:{b['port']}/ || true").stdout.rpartition("says ")[2].strip()
            for b in used(node, vip)]


def wait_withheld(node, vip, words):
    """Its only backend gets no connections, not even as the last resort, and vipctl says so."""
    def is_withheld():
        assert not used(node, vip), f"{vip} leads to {who_answers(node, vip)}"
        assert words in (text := text_on(node, "why", vip)), text
        return True
    wait_until(is_withheld, f"{node} withholds {vip}", 20, 0.2)
    wait_until(lambda: not text_on(node, "status").startswith("OK"), "status has a problem")


def wait_last_resort(node, vip):
    """Its only backend has a check that runs out of time, and still gets the connections."""
    wait_why(node, vip, "timed out")
    wait_until(lambda: [b["listening"] for b in used(node, vip)] == ["unhealthy"], "it is unhealthy, and in use")


@contextlib.contextmanager
def nothing_leaves(node):
    """No backend in the node's kernel loses its weight meanwhile."""
    since = time.monotonic()
    yield
    steps = [(t, text) for t, text in node.steps() if t >= since and (is_removal(text) or is_weight_zero(text))]
    with unless_stalled(at=steps[0][0] if steps else None):
        assert not steps, f"backends have lost their weight: {steps}"


def pause(node, program, seconds):
    """Its vipd and the program stand still, as if their host did."""
    node.send(signal.SIGSTOP)
    program.send(signal.SIGSTOP)
    time.sleep(seconds)
    program.process.send(signal.SIGCONT)  # nsenter has stopped with its child, and wakes it
    node.send(signal.SIGCONT)


class SlowServer(http.server.ThreadingHTTPServer):
    """For a check to ask. It answers while `answers` is set, after `delay` seconds."""
    PORT = 8099
    delay = 0

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if not self.server.answers.is_set():
                self.server.waits.set()
                self.server.answers.wait()
            time.sleep(self.server.delay)
            with contextlib.suppress(OSError):
                self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")

    def __init__(self, node):
        with inside(node.netns):
            super().__init__(("", self.PORT), self.Handler)
        self.answers, self.waits = threading.Event(), threading.Event()
        self.answers.set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_bind(self):
        """Without the look-up of its own name, which waits where no resolver answers."""
        socketserver.TCPServer.server_bind(self)

    def __exit__(self, *_):
        self.answers.set()
        self.shutdown()
        self.server_close()

    @contextlib.contextmanager
    def holding_a_request(self):
        self.answers.clear()
        assert self.waits.wait(PATIENCE), "no check has asked"
        yield
        self.answers.set()
