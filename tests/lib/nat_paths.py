# SPDX-License-Identifier: GPL-2.0-or-later
"""A container behind NAT and a strict firewall, and a VIP for each path that a connection can take through them."""
import contextlib

from cluster import Node, ip
from paper import Backend

FAR, PUBLISHED, NEAR, BESIDE, SIX = "1.2.3.1", "1.2.3.2", "1.2.3.3", "1.2.3.4", "fd01:d::5"
BOX = "172.18.0.2"
# As Docker's rules with one published port, and a firewall that is at least as strict as firewalld.
RULES = f"""
table inet strict {{
    chain input {{
        type filter hook input priority 10; policy drop
        meta l4proto ipv6-icmp accept
        ct state invalid drop
        ct state established,related accept
        iif lo accept
        tcp dport {{ 80, 7000-9000 }} tcp flags syn accept
    }}
    chain forward {{
        type filter hook forward priority 10
        ct state invalid drop
    }}
    chain published {{
        type nat hook prerouting priority -100
        iifname eth0 tcp dport 7001 dnat ip to {BOX}
    }}
    chain outgoing {{
        type nat hook postrouting priority 100
        ip saddr 172.18.0.0/24 oifname != br-box masquerade
    }}
}}
"""


@contextlib.contextmanager
def box_on(node, rules=RULES, bridge="br-box"):
    """A container behind a bridge of the node."""
    box = Node(node.cluster, f"box-{node.name}", 99)
    ip([f"netns add {box.netns}"])
    ip([f"link add {bridge} type bridge forward_delay 0", f"link add box0 type veth peer name eth0 netns {box.netns}",
        f"link set box0 master {bridge} up", f"link set {bridge} up", f"addr add 172.18.0.1/24 dev {bridge}",
        f"addr add fd00:bb::1/64 dev {bridge} nodad"], node.netns)
    ip(["link set lo up", "link set eth0 up", f"addr add {BOX}/24 dev eth0", "addr add fd00:bb::2/64 dev eth0 nodad",
        "route add default via 172.18.0.1", "route add default via fd00:bb::1"], box.netns)
    node.run("sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 && nft -f -", input=rules)
    try:
        yield box
    finally:
        ip([f"netns del {box.netns}"])


def offer(paper, node, far, port):
    paper.set_app("/far", {"VIP_0": f"{FAR}:80"}, [Backend(far.address, port)])
    paper.set_app("/published", {"VIP_0": f"{PUBLISHED}:80"}, [Backend(far.address, port + 1)])
    paper.set_app("/near", {"VIP_0": f"{NEAR}:80"}, [Backend(node.address, port + 2)])
    paper.set_app("/beside", {"VIP_0": f"{BESIDE}:80"}, [Backend(node.address, port + 3, container=(BOX, port + 3))])
    paper.set_app("/six", {"VIP_0": f"[{SIX}]:80"}, [Backend(far.address, port + 4, address6=far.address6)])
    paper.write()
