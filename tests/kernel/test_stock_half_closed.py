# SPDX-License-Identifier: GPL-2.0-or-later
"""A client that has finished sending waits for a late answer. Where the kernel has NAT, it protects the VIPs."""
import re
import socket
import time

import pytest
from cluster import has_iptables, wait_until
from direct_paths import FAR, NEAR, SIX, offer
from paper import Paper
from waiting import Sockets, wait_programmed


def seconds_left(node):
    """Of IPVS' half-closed connections."""
    found = re.findall(r"(\d\d):(\d\d) +CLOSE_WAIT", node.run("ipvsadm -Lnc").stdout)
    return [60 * int(minutes) + int(seconds) for minutes, seconds in found]


@pytest.mark.parametrize("quiet", [0, pytest.param(130, marks=pytest.mark.long)])
def test_the_answer_comes_after_a_quiet_minute(cluster, quiet):
    node, far = cluster.nodes
    paper = Paper(node.dir / "tasks.json")
    offer(paper, node, far, 7000)
    options = {**paper.options, "masquerade": "yes" if has_iptables() else "no"}
    node.start_vipd(**options)
    wait_programmed(paper, node)
    with Sockets() as s:
        waiting = [s.connect(node, FAR, 80, s.listen(far, 7000)), s.connect(node, NEAR, 80, s.listen(node, 7001)),
                   s.connect(node, SIX, 80, s.listen(far, 7002))]
        for c in waiting:
            c.client.shutdown(socket.SHUT_WR)
        wait_until(lambda: len(seconds_left(node)) == 3 and max(seconds_left(node)) <= 56, "the entries age")
        node.stop_vipd()
        before = max(seconds_left(node))
        node.start_vipd(**options)
        wait_until(lambda: sum(left > before for left in seconds_left(node)) == 3, "all are renewed")
        time.sleep(quiet)
        for c in waiting:
            c.server.sendall(b"!")
            assert c.client.recv(1) == b"!", c.name
