# SPDX-License-Identifier: GPL-2.0-or-later
"""Hosts whose networks differ, with real connections."""
import signal

import pytest
from cluster import ip, wait_until

VIP, VIP6 = "1.2.3.4:5000", "[fd01:d::1]:80"
# Prints the size of the segments that it may send, and of those that it has asked for.
SEGMENTS = """
import socket, struct, sys
host, port = sys.argv[1].rsplit(":", 1)
s = socket.create_connection((host.strip("[]"), port), 5)
info = struct.unpack("8B21I", s.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 92))
print(info[10], info[27])
"""


def segments(node, target):
    return [int(n) for n in node.run(["/usr/bin/python3", "-c", SEGMENTS, target]).stdout.split()]


@pytest.mark.quick
def test_segments_fit_the_link_and_the_path(own_cluster):
    """The backend has jumbo frames, and the client has not."""
    c = own_cluster
    client, far = c.nodes
    ip(["link set port1 mtu 9000"], c.switch)
    far.run("ip link set eth0 mtu 9000")
    conf = c.dir / "vipd.conf"
    conf.write_text("[vipd]\n")
    client.start_vipd(config=conf)
    c.deploy("/web", {"VIP_0": VIP}, agents=[far.address])
    c.deploy("/six", {"VIP_0": VIP6}, network="container", families=[6], agents=[far.address])
    wait_until(lambda: client.ask(VIP) and client.ask(VIP6), "both VIPs answer")
    [backend], [backend6] = c.backends("/web"), client.services()[f"tcp {VIP6}"]
    assert segments(client, VIP) == segments(client, backend) == [1448, 1448]
    assert segments(client, VIP6) == segments(client, backend6) == [1428, 1428]

    def doctor():
        return next(f for f in client.vipctl("doctor")["findings"] if f["check"] == "mtu")
    client.run(f"ip route add {far.address} dev eth0 mtu 1300")
    assert "mtu = 1300" in doctor()["fix"]
    conf.write_text("[vipd]\nmtu = 1300\n")
    client.vipd.send(signal.SIGHUP)
    wait_until(lambda: segments(client, VIP) == [1248, 1248], "the setting counts")
    assert doctor()["severity"] == "ok"
    client.wait_no_diff()
