# SPDX-License-Identifier: GPL-2.0-or-later
"""Segments that connection tracking calls invalid. NAT does not translate them, and the host must not answer with a
reset. The test plays both ends of each connection."""
import contextlib
import socket
import struct

import pytest
from cluster import PATIENCE, endpoint, wait_until
from namespace import inside
from nat_paths import box_on
from paper import Backend, Paper
from routed import forget_connections

VIP, VIP6, PORT = "1.2.3.4", "fd01:d::4", 5150
TCP_REPAIR, TCP_REPAIR_QUEUE, TCP_QUEUE_SEQ = 19, 20, 21
RECEIVE_QUEUE, SEND_QUEUE = 1, 2
FAR_AHEAD = 100 << 20
PSH_ACK = 0x18


def socket_in(host, address, *kind):
    with inside(host.netns):
        s = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, *kind)
    s.settimeout(PATIENCE)
    return s


def next_number(s, queue):
    s.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
    s.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR_QUEUE, queue)
    number = s.getsockopt(socket.IPPROTO_TCP, TCP_QUEUE_SEQ)
    s.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, -1)  # -1 sends no window probe
    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # the repair mode has cleared it
    return number


def send_stray(host, s):
    """Sends a segment of this connection that is right, except that it lies far outside the window."""
    ends = s.getsockname()[:2], s.getpeername()[:2]
    segment = struct.pack("!HHIIBBHHH2s", ends[0][1], ends[1][1], (next_number(s, SEND_QUEUE) + FAR_AHEAD) % 2**32,
                          next_number(s, RECEIVE_QUEUE) % 2**32, 5 << 4, PSH_ACK, 1000, 0, 0, b"no")
    summed = b"".join(socket.inet_pton(s.family, address) for address, _ in ends)
    summed += struct.pack("!HH", socket.IPPROTO_TCP, len(segment)) + segment
    checksum = -sum(word for word, in struct.iter_unpack("!H", summed)) % 0xffff
    with socket_in(host, ends[0][0], socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        raw.bind((ends[0][0], 0))
        raw.sendto(segment[:16] + struct.pack("!H", checksum) + segment[18:], (ends[1][0], 0))


def exchange(*ends):
    for sender, receiver in ends, ends[::-1]:
        sender.send(b"x")
        assert receiver.recv(9) == b"x"


@contextlib.contextmanager
def connected(client_host, address, server_host, server_address):
    with socket_in(server_host, address) as listener, socket_in(client_host, address) as client:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((server_address, PORT))
        listener.listen()
        client.connect((address, PORT))
        with listener.accept()[0] as server:
            server.settimeout(PATIENCE)
            exchange(client, server)
            yield client, server


def start(node, backend, **options):
    paper = Paper(node.dir / "tasks.json")
    for vip, address6 in (VIP, None), (VIP6, backend.address6):
        paper.set_app(f"/files{len(vip)}", {"VIP_0": endpoint(vip, PORT)},
                      [Backend(backend.address, PORT, address6=address6)])
    paper.write()
    node.start_vipd(**paper.options, **options)
    wait_until(lambda: len(node.services()) == 2 and node.status()["kernel"]["in_sync"], "the VIPs are there")


@pytest.mark.parametrize("where", ["far", "here"])
def test_a_segment_outside_the_window_resets_no_translated_connection(own_cluster, where):
    node = own_cluster.nodes[0]
    backend = own_cluster.nodes[where == "far"]
    with box_on(node, "") as box:
        start(node, backend, masquerade="yes")
        wait_until(lambda: any(vip["protected"] for vip in node.api("/v1/table")), "the VIP is protected")
        ways = [(node, VIP, backend.address), (box, VIP, backend.address), (box, VIP6, backend.address6)]
        for client_host, vip, address in ways if where == "far" else ways[:1]:
            with connected(client_host, vip, backend, address) as (client, server):
                assert client.getsockname()[0] != server.getpeername()[0], "the source is translated"
                send_stray(backend, server)
                exchange(server, client)


def test_a_direct_connection_lives_although_its_segments_are_invalid(own_cluster):
    node, far = own_cluster.nodes
    start(node, far, masquerade="yes")
    node.run("sysctl -qw net.netfilter.nf_conntrack_tcp_loose=0")
    for address in far.address, far.address6:
        with connected(node, address, far, address) as (client, server):
            forget_connections(node.netns)
            exchange(server, client)
            assert f"port={client.getsockname()[1]} " not in node.run("cat /proc/net/nf_conntrack").stdout
