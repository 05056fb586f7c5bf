# SPDX-License-Identifier: GPL-2.0-or-later
"""vipd answers caught look-ups in another server's name. Clients and firewalls accept that, and nothing leaks."""
import contextlib
import os
import signal
import socket
import struct

import pytest
from caught import FOREIGN, LINK_LOCAL, NAME, SERVER, SERVER6, World, ask, client, query, sees_both_kinds, who, wire
from cluster import wait_until
from namespace import inside
from nat_paths import RULES
from timing import wait_in_time

ALL_PROTOCOLS = 3
CLIENT_PART, SERVER_PART = b"12345678", b"\1\0\0\0 from BIND  "
# Each drops the server's address on loopback, in the way of that program. wg-quick's output chain is its kill switch.
FIREWALLS = {
    "tailscale": f"""table inet ts {{
        chain input {{
            type filter hook input priority 0
            ip saddr {SERVER} iifname != eth0 drop
            ip6 saddr {{ {SERVER6}, fe80::254 }} iifname != eth0 drop
        }}
    }}""",
    "wg-quick": """table inet wg {
        chain raw {
            type filter hook prerouting priority -300
            iifname != eth0 ip daddr 10.0.0.0/24 fib daddr type local fib saddr type != local drop
            iifname != eth0 ip6 daddr fd00:aa::/64 fib daddr type local fib saddr type != local drop
        }
        chain mangle {
            type filter hook prerouting priority -150
            meta l4proto udp meta mark set 51820
        }
        chain output {
            type filter hook output priority 0
            oifname lo fib daddr type != local reject
        }
    }"""}


@pytest.fixture
def world(own_cluster):
    with World(own_cluster) as w:
        yield w


def edns(cookie):
    option = cookie and struct.pack(">HH", 10, len(cookie)) + cookie
    return b"\0" + struct.pack(">HHIH", 41, 1232, 0, len(option)) + option


def cookie_for(place, server, cookie):
    with client(place, server) as s:
        s.send(query(NAME, additional=edns(cookie)))
        answer = s.recv(2000)
    assert who(answer) == "vipd" and answer[7] == 1
    return answer.rpartition(edns(b"")[:9])[2][6:]


def test_cookies_are_those_of_the_server(world):
    node, box, provider = world.node, world.box(), world.provider
    provider.additional = lambda section: edns(section[15:23] + SERVER_PART)
    world.start()
    assert cookie_for(node, SERVER, CLIENT_PART) == b"", "nothing shows yet that this server has cookies"
    assert not provider.seen
    assert cookie_for(node, SERVER, CLIENT_PART + SERVER_PART) == CLIENT_PART + SERVER_PART

    renewed = b"87654321"
    for place in node, box:
        made_up = cookie_for(place, SERVER, renewed)
        assert made_up.startswith(renewed) and 16 <= len(made_up) <= 40
        assert cookie_for(place, SERVER, made_up) == made_up
        assert cookie_for(place, SERVER, b"") == cookie_for(place, SERVER6, renewed) == b""
    assert cookie_for(node, "127.0.0.61", made_up) == b""
    assert provider.seen and all(message[12] == 0 for message in provider.seen), "vipd asks only for the root"


@pytest.mark.parametrize("rcode", [0, 5], ids=["answering", "refusing"])
def test_cookies_end_with_those_of_the_server(world, rcode):
    """Otherwise clients would go on discarding the answers of a server that has replaced BIND."""
    node, provider = world.node, world.provider
    provider.additional = lambda section: edns(section[15:23] + SERVER_PART)
    world.start()
    assert cookie_for(node, SERVER, CLIENT_PART + SERVER_PART)
    wait_until(lambda: provider.seen, "vipd has asked the server")
    provider.additional, provider.rcode = lambda section: edns(b""), rcode
    wait_in_time(lambda: cookie_for(node, SERVER, CLIENT_PART) == b"", "a new client gets no cookie", 3)
    assert cookie_for(node, SERVER, CLIENT_PART + SERVER_PART) == b""


@pytest.mark.parametrize("ipv6, name", [("yes", "tailscale"), ("no", "wg-quick")])
def test_answers_pass_a_firewall_that_knows_the_servers_link(world, ipv6, name):
    node, box = world.node, world.box()
    world.start(ipv6=ipv6)
    node.run("nft -f -", input=FIREWALLS[name])
    sees_both_kinds(node, SERVER6, LINK_LOCAL, SERVER)
    sees_both_kinds(box, SERVER, SERVER6)
    node.run("nft -f -", input="flush ruleset\n" + FIREWALLS[name])
    sees_both_kinds(node, SERVER, SERVER6)
    assert "name-fails" not in str(node.status()["problems"])

    node.stop_vipd()
    assert ask(node, SERVER, NAME) == ask(node, SERVER6, NAME) == "failure"
    world.start(ipv6=ipv6)
    sees_both_kinds(node, SERVER, SERVER6)
    assert not world.leaks()


@pytest.mark.parametrize("hook", ["input", "output"])
def test_a_firewall_that_drops_all_answers_is_a_problem(world, hook):
    node = world.node
    place = node if hook == "input" else world.box()
    node.run("nft -f -", input=f"""table inet t {{ chain c {{
        type filter hook {hook} priority 0; {"iif lo" if place is node else "oif != lo"} udp sport 53 drop; }}; }}""")
    world.start()

    def is_told():
        ask(place, SERVER, NAME, 0.3)
        return "its firewall drops vipd's answers" in str(node.status()["problems"])

    wait_until(is_told, "status says why")
    node.run("nft delete table inet t")
    wait_until(lambda: not is_told(), "the problem has ended")


@contextlib.contextmanager
def tapped(gateway):
    """Returns a function that lists the packets with vipd's name that have reached the gateway."""
    with inside(gateway.netns):
        tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.htons(ALL_PROTOCOLS))

    def leaks():
        packets = []
        with contextlib.suppress(BlockingIOError):
            while True:
                packets.append(tap.recv(3000))
        assert any(wire(FOREIGN) in p for p in packets), "the tap works"
        return [p for p in packets if wire(NAME) in p]

    with tap:
        yield leaks


def test_an_answer_that_nobody_takes_stays_on_the_host(world):
    node, box = world.node, world.box(RULES)
    # Without these, the kernels would hold most errors back.
    for place in node, box:
        place.run("sysctl -qw net.ipv4.icmp_ratelimit=0 net.ipv6.icmp.ratelimit=0")
    ways = [(place, server) for place in (node, box) for server in (SERVER, SERVER6)]
    world.start()

    def give_up():
        for way in ways:
            with client(*way) as s:
                s.send(query(NAME))

    with tapped(node.cluster.master) as leaks:
        node.vipd.send(signal.SIGSTOP)
        os.waitpid(node.vipd.pid, os.WUNTRACED)
        give_up()
        node.vipd.send(signal.SIGCONT)
        for place, server in ways:
            sees_both_kinds(place, server)
        assert not leaks()

        # A firewall's error quotes the answer, too, also that of a stopped vipd.
        node.stop_vipd()
        for place in node, box:
            place.run("nft -f -", input="""table inet refuse { chain in {
                type filter hook input priority 0
                udp sport 53 udp length 42 reject with icmpx admin-prohibited; }; }""")
        give_up()
        assert {ask(*way, FOREIGN) for way in ways} == {"provider"}
        assert not leaks()
