# SPDX-License-Identifier: GPL-2.0-or-later
"""One end has finished sending, and the other sends late. Where the kernel has NAT, it protects the VIPs."""
import re
import socket
import time

import pytest
from cluster import has_iptables, wait_until
from direct_paths import FAR, NEAR, SIX, offer
from paper import Paper
from waiting import Sockets, wait_programmed


def seconds_left(node, state):
    """Of IPVS' half-closed connections."""
    found = re.findall(rf"(\d\d):(\d\d) +{state}", node.run("ipvsadm -Lnc").stdout)
    return [60 * int(minutes) + int(seconds) for minutes, seconds in found]


def start(cluster):
    node, far = cluster.nodes
    paper = Paper(node.dir / "tasks.json")
    offer(paper, node, far, 7000)
    options = {**paper.options, "masquerade": "yes" if has_iptables() else "no"}
    node.start_vipd(**options)
    wait_programmed(paper, node)
    return node, far, options


@pytest.mark.parametrize("quiet", [0, pytest.param(130, marks=pytest.mark.long)])
def test_data_comes_after_a_long_silence(cluster, quiet):
    node, far, options = start(cluster)
    with Sockets() as s:
        ways = [(FAR, s.listen(far, 7000)), (NEAR, s.listen(node, 7001)), (SIX, s.listen(far, 7002))]
        waiting, sending = ([s.connect(node, vip, 80, server) for vip, server in ways] for _ in range(2))
        ends = [(c.client, c.server) for c in waiting] + [(c.server, c.client) for c in sending]
        for finished, _ in ends:
            finished.shutdown(socket.SHUT_WR)
        for state, timeout in ("CLOSE_WAIT", 60), ("FIN_WAIT", 120):
            wait_until(lambda: len(left := seconds_left(node, state)) == 3 and max(left) <= timeout - 4, "entries age")
        node.stop_vipd()
        before = {state: max(seconds_left(node, state)) for state in ("CLOSE_WAIT", "FIN_WAIT")}
        node.start_vipd(**options)
        for state, most in before.items():
            wait_until(lambda: sum(left > most for left in seconds_left(node, state)) == 3, f"{state} is renewed")
        time.sleep(quiet)
        for finished, other in ends:
            other.sendall(b"!")
            assert finished.recv(1) == b"!"


def test_leaked_sockets_do_not_stay_counted(cluster):
    """Nor do they take the place of the connections to another VIP."""
    node, far, options = start(cluster)
    with Sockets() as s:
        server = s.listen(far, 7000)
        leaked = [s.connect(node, FAR, 80, server) for _ in range(300)]
        leaked.append(s.connect(node, SIX, 80, s.listen(far, 7002)))
        node.stop_vipd()
        for c in leaked:
            c.server.shutdown(socket.SHUT_WR)
        wait_until(lambda: len(left := seconds_left(node, "FIN_WAIT")) == 301 and max(left) <= 116, "the entries age")
        node.start_vipd(**options)
        wait_until(lambda: sum(left > 116 for left in seconds_left(node, "FIN_WAIT")) == 257, "256 + 1 are renewed")
