# SPDX-License-Identifier: GPL-2.0-or-later
"""Backends open and close while nodes join, go and are cut off: in the end every node gives weight to just those that
listen. vipds run with `kernel = none`; what they want is in /v1/table."""
import signal
import time

import pytest
from overlay import wait_until


def wait_agreement(nodes, listening, timeout=90):
    """Until each of these nodes has weight 1 for the backends that listen, and 0 for the others."""
    wanted = {n.address: int(n in listening) for n in nodes}
    for n in nodes:
        def agrees(n=n):
            have = n.weights()
            assert have == wanted, f"{n} has {have}, not {wanted}"
            return True
        wait_until(agrees, f"{n} has the weights of those that listen", timeout, 0.1)


@pytest.mark.quick
@pytest.mark.overlay(nodes=10)
def test_one_joins_while_backends_open_and_close(overlay):
    """What is said while a node joins comes twice or in another order: by multicast, and with all from a neighbour."""
    late, others = overlay.nodes[9], overlay.nodes[:9]
    overlay.up(others)
    for round_ in range(3):
        late.start()
        for n in others[:6]:
            overlay.close_ports(n)
        overlay.open_ports(*others[round_:round_ + 2])
        listening = others[6:] + others[round_:round_ + 2] + [late]
        wait_agreement(overlay.nodes, listening)
        late.stop(signal.SIGKILL if round_ % 2 else signal.SIGTERM)
        overlay.open_ports(*others[:6])


class Faults:
    """Random ones, one after the other; `listening` are those whose backends do."""
    SPLITS = 2  # a node that returns again and again is held down for longer each time

    def __init__(self, overlay, rng):
        self.overlay, self.rng = overlay, rng
        self.listening = set(overlay.nodes)
        self.n_splits, self.split_now = 0, False

    def port(self, node):
        if node in self.listening:
            self.overlay.close_ports(node)
        else:
            self.overlay.open_ports(node)
        self.listening ^= {node}

    def process(self, node):
        if node.running:
            node.stop(self.rng.choice([signal.SIGKILL, signal.SIGTERM]))
        else:
            node.start()

    def split(self, _=None):
        if self.split_now:
            self.overlay.heal()
            self.split_now = False
        elif self.n_splits < self.SPLITS:
            side = self.rng.sample(self.overlay.nodes, self.rng.randint(1, len(self.overlay.nodes) // 2))
            self.overlay.partition(side, self.overlay.others(*side))
            self.n_splits += 1
            self.split_now = True

    def step(self):
        what = self.rng.choice([self.port] * 5 + [self.process] * 2 + [self.split])
        node = self.rng.choice(self.overlay.nodes)
        print(f"{time.monotonic():.3f} {what.__name__} {node}")
        what(node)
        time.sleep(self.rng.choice([0, 0.05, 0.5]))

    def end(self):
        if self.split_now:
            self.split()
        self.overlay.start([n for n in self.overlay.nodes if not n.running])
        if not self.listening:  # then all are tried
            self.port(self.overlay.nodes[0])


@pytest.mark.overlay(nodes=8)
def test_whatever_happens_all_agree_in_the_end(overlay, rng):
    overlay.up()
    faults = Faults(overlay, rng)
    for _ in range(40):
        faults.step()
    faults.end()
    wait_agreement(overlay.nodes, faults.listening)
