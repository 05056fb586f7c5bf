# SPDX-License-Identifier: GPL-2.0-or-later
"""IPsec policies and routing rules, which IPVS itself does not follow, and the remedies of docs/reference/limits.md."""
import re
import socket

import pytest
from administrator import Administrator
from cluster import HELLOWORLD, REPO, Cluster, has_iptables, ip, wait_until
from namespace import inside
from problems import ids, listed
from routed import Routed

TUNNEL, TUNNEL_ADDRESS, ROUTE = re.findall(r"^    ip (.*)", (REPO / "docs/reference/limits.md").read_text(), re.M)
KINDS = {"ipsec-bypassed", "source-rule"}
ETH_P_ALL = 3


@pytest.fixture
def sites():
    with Routed([1, 2]) as cluster:
        yield cluster


def set_up(app, web):
    """Returns the administrators, and what `join` has said on the first host."""
    client, server = Administrator(app), Administrator(web)
    web.spawn("web", [HELLOWORLD, "-listen", ":8080", "-host", "web", "-say-string", "a-secret"])
    server.set_up("init")
    server.vipctl("offer", "web:8080", "--keep")
    said = client.set_up("join", "--interface=eth0", server.vipctl("token"))
    wait_until(lambda: any(any(backends.values()) for backends in app.services().values()), "it has the backend")
    return client, server, said


def works(client):
    return "a-secret" in client.run("curl", "-sm1", "--noproxy", "*", "web.vip.internal:8080")


def found(node):
    return ids(listed(node)) & KINDS


def all_name(client, said, words):
    for text in said, client.vipctl("status"), client.vipctl("why", "web"), client.vipctl("doctor"):
        assert words in text


@pytest.mark.quick
def test_a_rule_by_source(sites):
    app, web = sites.nodes
    ip(["link add eth1 up type dummy", "address add 10.0.9.11/24 dev eth1", "route replace default via 10.0.9.1",
        "route add default via 10.0.1.254 table 1000", f"rule add from {app.address} lookup 1000"], app.netns)
    client, _, said = set_up(app, web)
    all_name(client, said, "ip rule from")
    assert "via 10.0.1.254 dev eth0 (table 1000), and those of VIPs go via 10.0.9.1 dev eth1" in said
    assert "ip route add NETWORK via 10.0.1.254 dev eth0" in client.vipctl("why", "web")
    assert "1 other node answers" in client.vipctl("doctor")
    assert not works(client)
    app.run("ip route del default")
    assert found(app) == {"source-rule"}
    if has_iptables():
        app.run("ip route add default via 10.0.9.1; ip xfrm policy add dst 10.7.0.1 dir out action block")
        wait_until(lambda: works(client) and not found(app), "the rules for IPsec also follow the routing rule")
        app.run("ip xfrm policy flush")
    ip([ROUTE], app.netns)
    assert not found(app)
    wait_until(lambda: works(client), "the name works")


@pytest.mark.long
@pytest.mark.parametrize("mode", ["transport", "tunnel"])
def test_ipsec(sites, mode):
    app, web = sites.nodes
    for node in app, web:
        for spi, (one, other) in enumerate([(app, web), (web, app)], 1000):
            ends = f"src {one.address} dst {other.address}"
            esp = f"{ends} proto esp mode {mode}"
            ip([f"xfrm state add {ends} proto esp spi {spi} mode {mode} enc aes {'k' * 16} auth sha256 {'a' * 32}",
                f"xfrm policy add {ends} dir {'out' if one is node else 'in'} tmpl {esp}"], node.netns)
    client, server, said = set_up(app, web)
    if has_iptables():
        wait_until(lambda: works(client), "the name works with vipd's rules")
        assert not found(app) and "IPsec" not in said
    else:
        all_name(client, said, "IPsec policy")
        assert app.status()["verdict"] == "problem" and not works(client)

    ip([TUNNEL, TUNNEL_ADDRESS], app.netns)
    ip([re.sub(r"(\S+) (remote|peer) (\S+)", r"\3 \2 \1", line) for line in (TUNNEL, TUNNEL_ADDRESS)], web.netns)
    for host in server, client:
        host.set_up("join", "--interface=tunnel0")
    wait_until(lambda: works(client) and not found(app) and not found(web), "the name works", 60)
    with inside(app.netns), socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK) as tap:
        tap.bind(("eth0", ETH_P_ALL))
        wait_until(lambda: works(client), "it works again")
        packets = []
        with pytest.raises(BlockingIOError):
            while True:
                packets.append(tap.recvfrom(2000))
    sent = [p for p, (_, protocol, kind, *_) in packets if protocol == 0x800 and kind == socket.PACKET_OUTGOING]
    assert {p[23] for p in sent} == {socket.IPPROTO_ESP}


@pytest.fixture
def pair():
    with Cluster(nodes=2) as cluster:
        key = cluster.new_key()
        for node in cluster.nodes:
            node.start_vipd(masters=None, key_file=key, contacts=cluster.nodes[0].address)
        cluster.wait_members(cluster.nodes)
        yield cluster.nodes


def test_only_a_policy_for_the_way_to_a_node_is_named(pair):
    one, two = pair

    def policy(selector, more=""):
        """Without a state it lets the packets pass, so the nodes stay up."""
        return f"ip xfrm policy add {selector} dir out priority 9 {more} tmpl proto esp level use"

    to_two = f"src ::/0 dst {two.address6}"
    for command, is_named in (
            (policy(f"src 10.0.0.0/24 dst {two.address}"), not has_iptables()),
            (policy(to_two), True),
            (policy(f"{to_two} proto udp"), True),
            (policy("src ::/0 dst fd07::/16"), False),
            (policy("src fd07::/16 dst ::/0"), False),
            (policy(f"{to_two} proto 47"), False),
            (policy(f"{to_two} proto udp dport 4789"), False),
            (policy(to_two, "mark 7"), False),
            (policy(to_two, "if_id 7"), False),
            (policy(to_two) + "; ip xfrm policy add src ::/0 dst ::/0 dir out priority 1", False)):
        one.run(command)
        assert found(one) == ({"ipsec-bypassed"} if is_named else set()), command
        one.run("ip xfrm policy flush")


def test_only_a_rule_that_changes_the_way_to_a_node_is_named(pair):
    one, two = pair
    wg_quick = ["route add default dev eth0 table 51820", "rule add not fwmark 51820 lookup 51820",
                "rule add lookup main suppress_prefixlength 0"]
    tailscale = [f"route add {two.address} via {two.address} table 52", "rule add priority 5270 lookup 52",
                 "rule add priority 5210 fwmark 0x80000/0xff0000 lookup main",
                 "rule add priority 5250 fwmark 0x80000/0xff0000 unreachable"]
    for lines in ["rule add from 10.7.0.1 lookup 7"], wg_quick, tailscale:
        ip(lines, one.netns)
        assert not found(one), lines
    one.run(f"ip -6 rule add from {one.address6} lookup 7 && ip route add ::/0 via {two.address6} table 7")
    assert found(one) == {"source-rule"}


def test_init_looks_into_all_tables(sites):
    one, two = map(Administrator, sites.nodes)
    ip([f"route add {network} dev eth0 table 52" for network in ("10.50.0.0/24", "0.0.0.0/1")], one.node.netns)
    one.vipctl("init")
    assert "named_range = 10.64.0.0-" in one.run("cat", "/etc/vipd/vipd.conf")
    ip([f"route add {network} dev eth0 table 52" for network in ("10.0.0.0/8", "100.64.0.0/10")], two.node.netns)
    assert "from the public range 11.0.0.0-" in two.set_up("init")
