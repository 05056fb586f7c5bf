# SPDX-License-Identifier: GPL-2.0-or-later
"""Which backend gets a node's only connection. A node draws lots for each VIP, so many VIPs stand for many nodes here.
tests/unit/test_order.c has the shares, and clients that connect during a reordering."""
import collections

import pytest
from cluster import ip_vs_endpoint, wait_until
from paper import Backend, Paper
from test_namespaces import cni_dir, containers  # noqa: F401 (a fixture)
from waiting import Sockets, wait_programmed

VIPS = [f"1.2.3.{i}" for i in range(1, 61)]
PORTS = [7000, 7001, 7002]


def orders(listing):
    """The ports of each service in /proc/net/ip_vs, which has the kernel's order."""
    found = {}
    for words in map(str.split, listing.splitlines()[3:]):
        if words[0] == "TCP":
            ports = found[ip_vs_endpoint(words[1])] = []
        else:
            ports.append(int(words[1].split(":")[1], 16))
    return found


@pytest.mark.quick
def test_each_node_has_its_order_whenever_the_backends_came(cluster, containers):  # noqa: F811
    node, far = cluster.nodes
    box = containers(1)
    box.register()
    paper = Paper(node.dir / "tasks.json")

    def offer(ports):
        for vip in VIPS:
            paper.set_app(f"/{vip}", {"VIP_0": f"{vip}:80"}, [Backend(far.address, port) for port in ports])
        paper.write()

    def read():
        return [orders(node.run("cat /proc/net/ip_vs").stdout), orders(box.run("cat /proc/net/ip_vs"))]

    def program(*steps):
        for ports in steps:
            offer(ports)
            wait_programmed(paper, node)
            wait_until(lambda n=len(ports) * len(VIPS): sum(map(len, read()[1].values())) == n and
                       box.view()["state"] == "programmed", "the container has them")
        return read()

    offer(PORTS)
    node.start_vipd(**paper.options, cni_dir=cni_dir(node), drain_timeout="0s", audit_interval="1h")
    own = program(PORTS)
    assert own[0] != own[1]
    assert program([7000], [7000, 7001], PORTS) == own
    assert program([7002], [7002, 7001], PORTS) == own

    # As an earlier release has left it.
    node.stop_vipd()
    node.run("ipvsadm -R", input="".join(f"-d -t {vip}:80 -r {far.address}:7002\n"
                                         f"-a -t {vip}:80 -r {far.address}:7002 -m\n" for vip in VIPS))
    node.start_vipd(**paper.options, cni_dir=cni_dir(node), drain_timeout="0s", audit_interval="1s")
    wait_until(lambda: read() == own and node.status()["kernel"]["in_sync"], "an audit has put them in order")
    assert "differs from the table" not in node.vipd.output()

    with Sockets() as sockets:
        listeners = [sockets.listen(far, port) for port in PORTS]
        held = [sockets.connect(node, vip, 80, *listeners, source_port=20000 + i) for i, vip in enumerate(VIPS)]
        chosen = [c.server.getsockname()[1] for c in held]
        assert chosen == [own[0][f"{vip}:80"][0] for vip in VIPS]
        assert max(collections.Counter(chosen).values()) <= 40  # 20 on average; fair lots miss this 1 in 10 million
        program(PORTS + [7003, 7004])
        for c in held:
            c.assert_works()
