# SPDX-License-Identifier: GPL-2.0-or-later
"""A machine that may have been restored with its memory stops using its old nonces, and that disturbs nobody."""
import collections
import contextlib
import re
import signal
import socket
import struct
import time

import pytest
from cluster import BUILD, VIPD
from namespace import inside
from overlay import PORT, wait_until
from releases import LAST_VIPD
from timing import unless_stalled

ETH_P_ALL = 3
HOUR = 3600
ALARMS = {"vipd-gone", "vipd-stalled", "node-down"}
# `struct seal` has its counter so many bytes after its boot nonce.
COUNTER_OFFSET = 48
# Larger mappings are a sanitizer's.
MAPPING_MAX = 1 << 26
# Of each datagram, the boot nonce and the counter; of each TCP connection that has carried data, its two ends.
Sent = collections.namedtuple("Sent", "datagrams links")


@contextlib.contextmanager
def tapping(node):
    """Yields a function that returns what the node's overlay has sent since the last call."""
    def sent():
        found = Sent([], set())
        with contextlib.suppress(BlockingIOError):
            while True:
                packet, (_, protocol, kind, *_) = tap.recvfrom(1 << 16)
                is_own_ipv4 = protocol == 0x800 and kind == socket.PACKET_OUTGOING
                if not is_own_ipv4 or PORT not in struct.unpack("!HH", packet[20:24]):
                    continue
                if packet[9] == socket.IPPROTO_UDP:
                    found.datagrams.append((packet[38:50], int.from_bytes(packet[50:56], "big")))
                elif packet[9] == socket.IPPROTO_TCP and len(packet) > 20 + 4 * (packet[32] >> 4):
                    found.links.add(packet[12:24])
        return found
    with inside(node.netns):
        tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    with tap:
        tap.bind(("eth0", ETH_P_ALL))
        yield sent


@contextlib.contextmanager
def standing_still(node):
    node.send(signal.SIGSTOP)
    time.sleep(0.02)
    yield
    node.send(signal.SIGCONT)


def set_clocks(node, wall, uptime):
    with open(node.dir / "clocks", "r+b") as file:
        file.write(struct.pack("qq", wall, uptime))


def with_clocks(node):
    (node.dir / "clocks").write_bytes(bytes(16))
    return ["env", f"LD_PRELOAD={BUILD}/tests/netns/clockshim.so", f"CLOCKSHIM_FILE={node.dir}/clocks"]


def start_with_clocks(node):
    node.start(before=with_clocks(node))


def nonces(sent):
    return {nonce for nonce, _ in sent.datagrams}


def assert_nobody_has_noticed(overlay, since):
    overlay.assert_undisturbed(since)
    with unless_stalled(since=since):
        assert not [(n, e) for n in overlay.nodes for e in n.events() if e.get("kind") in ALARMS]


@pytest.mark.overlay(nodes=4)
@pytest.mark.parametrize("wall, uptime, others", [
    pytest.param(HOUR, 0, VIPD, id="wall clock", marks=pytest.mark.quick),
    pytest.param(HOUR, HOUR, VIPD, id="both clocks", marks=pytest.mark.long),
    pytest.param(HOUR, 0, LAST_VIPD, id="beside the last release",
                 marks=[pytest.mark.long, pytest.mark.skipif(not LAST_VIPD, reason="git does not have that release")])])
def test_after_a_leap_of_the_clocks_nothing_is_sent_with_the_old_keys(overlay, wall, uptime, others):
    node, *rest = overlay.nodes
    with tapping(node) as sent:
        start_with_clocks(node)
        for other in rest:
            other.start(program=others)
        overlay.wait_all_up()
        overlay.wait_settled(quiet=3)
        since = time.monotonic()
        with standing_still(node):
            before = sent()
            set_clocks(node, wall, uptime)
        time.sleep(2)
        after = sent()
    assert len(nonces(before)) == len(nonces(after)) == 1 and nonces(after) != nonces(before)
    assert len(after.links) >= len(rest) and not after.links & before.links
    overlay.wait_all_up()
    assert_nobody_has_noticed(overlay, since)


@pytest.mark.long
@pytest.mark.overlay(nodes=12)
def test_the_clocks_of_all_hosts_are_stepped_at_once(overlay):
    for node in overlay.nodes:
        start_with_clocks(node)
    overlay.wait_all_up()
    overlay.wait_settled()
    since = time.monotonic()
    for hours in 1, 2, 3:
        for node in overlay.nodes:
            set_clocks(node, hours * HOUR, 0)
        overlay.wait_settled(quiet=3)
    assert all(node.log.read_text().count("may have been restored") == 3 for node in overlay.nodes)
    assert_nobody_has_noticed(overlay, since)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_link_that_only_the_other_side_can_open_is_replaced_too(overlay):
    node, other = overlay.nodes
    overlay.drop(f"ip daddr {other.address} tcp dport {PORT}")
    with tapping(node) as sent:
        start_with_clocks(node)
        other.start()
        overlay.wait_all_up()
        since, before = time.monotonic(), sent()
        set_clocks(node, HOUR, 0)
        wait_until(lambda: sent().links - before.links, "it sends on a new link", 20, 0.2)
    overlay.wait_all_up()
    overlay.assert_undisturbed(since)


def find_counter(node, memory, nonce):
    """Returns the address of the counter of datagrams in vipd's memory."""
    with open(f"/proc/{node.process.pid}/maps") as maps:
        ranges = [(int(a, 16), int(b, 16)) for a, b in re.findall(r"^(\w+)-(\w+) rw-p", maps.read(), re.M)]
    # The node's id comes before the nonce. In a datagram, its bytes have the other order.
    mark = struct.pack("Q", int(node.own_id(), 16)) + nonce
    for start, end in ranges:
        if end - start <= MAPPING_MAX and memory.seek(start) and (at := memory.read(end - start).find(mark)) >= 0:
            return start + at + 8 + COUNTER_OFFSET
    raise AssertionError("vipd's memory lacks its boot nonce")


@pytest.mark.overlay(nodes=3)
def test_a_node_whose_clocks_show_nothing_learns_it_from_its_neighbours(overlay):
    """The test turns the counter back, as a restore does. The neighbours then drop the node's datagrams as replays."""
    node = overlay.nodes[0]
    with tapping(node) as sent:
        overlay.up()
        since, (nonce, counter) = time.monotonic(), sent().datagrams[-1]
        with open(f"/proc/{node.process.pid}/mem", "r+b", buffering=0) as memory:
            address = find_counter(node, memory, nonce)
            for value in counter + 10**6, counter:
                with standing_still(node):
                    memory.seek(address)
                    memory.write(struct.pack("Q", value))
                time.sleep(1)
        assert max(counter for _, counter in sent().datagrams) > 10**6
        wait_until(lambda: nonces(sent()) - {nonce}, "it has a new boot nonce", 15, 0.2)
    overlay.assert_undisturbed(since)
