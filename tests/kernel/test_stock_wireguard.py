# SPDX-License-Identifier: GPL-2.0-or-later
"""Two hosts, set up by docs/start/networks.md. Their link eth0 stands for the internet."""
import re
import socket

import pytest
from cluster import HELLOWORLD, REPO, says, wait_until
from namespace import inside

PAGE = (REPO / "docs/start/networks.md").read_text()
ETH_P_ALL = 3


def block(kind, node):
    return re.search(rf"```{kind}\n(.*?)```", PAGE, re.S)[1].replace("/etc/wireguard", str(node.dir))


@pytest.mark.long
@pytest.mark.cluster(nodes=2)
def test_nothing_crosses_the_public_link_unencrypted(cluster):
    one, two = cluster.nodes
    if one.run("ip link add wg0 type wireguard && ip link del wg0", check=False).returncode:
        pytest.skip("this kernel has no WireGuard")
    keys = {node: node.run(block("sh", node)).stdout.strip() for node in cluster.nodes}
    for node, own, peer, other in (one, 1, two, 2), (two, 2, one, 1):
        text = block("ini", node).replace("0.1/24", f"0.{own}/24").replace("0.2/32", f"0.{other}/32")
        text = text.replace("KEY-OF-HOST2", keys[peer]).replace("203.0.113.2", peer.address)
        (node.dir / "wg0.conf").write_text(text)
        node.run(f"wg-quick up {node.dir}/wg0.conf; ip route replace ::/0 dev eth0")
    with inside(one.netns), socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL)) as tap:
        tap.bind(("eth0", 0))
        tap.setsockopt(socket.SOL_SOCKET, 33, 1 << 24)  # SO_RCVBUFFORCE
        two.spawn("web", [HELLOWORLD, "-listen", ":8080", "-host", "two", "-say-string", "a-secret"])
        (two.dir / "services").mkdir()
        (two.dir / "services/web.conf").write_text("[web]\nvip = web:8080\n")
        key = cluster.new_key()
        for node in cluster.nodes:
            node.start_vipd(masters=None, key_file=key, contacts="10.99.0.1", node_address=None, node_address6=None,
                            services_dir=node.dir / "services")
        [vip] = wait_until(lambda: [v for v, backends in one.services().items() if any(backends.values())], "in use")
        assert list(one.services()) == [vip] and list(one.services()[vip]) == ["10.99.0.2:8080"]
        assert {says(line)["says"] for line in one.ask(vip.split()[1], 5)} == {"a-secret"}
        assert one.status()["node"].items() >= {"link": "wg0", "mtu": 1420}.items()
        tap.setblocking(False)
        packets = []
        with pytest.raises(BlockingIOError):
            while True:
                packets.append(tap.recv(2000))
    of_ipv4 = [p for p in packets if p[12:14] == b"\x08\0"]
    assert of_ipv4 and {(p[23], int.from_bytes(p[36:38])) for p in of_ipv4} == {(socket.IPPROTO_UDP, 51820)}
    assert not any(b"a-secret" in p for p in packets)
