# SPDX-License-Identifier: GPL-2.0-or-later
"""A firewall that rejects. IPVS counts its errors as packets from the backend."""
import contextlib

import pytest
from cluster import wait_until
from waiting import Sockets

REJECTIONS = [("iptables", "icmp-port-unreachable"), ("iptables", "icmp-host-prohibited"), ("iptables", "tcp-reset"),
              ("ip6tables", "icmp6-adm-prohibited")]


@pytest.mark.long
def test_a_rejection_is_no_answer(own_cluster):
    cluster = own_cluster
    client, (main, backup) = cluster.master, cluster.nodes[:2]
    cluster.vipd_options.update(key_file=cluster.new_key(), contacts=client.address, masters=None, offers_dir="")
    vips = {7100 + i: "[fd01:d::1]" if program == "ip6tables" else "1.2.6.1"
            for i, (program, _) in enumerate(REJECTIONS)}

    def uses(port, node):
        weights = client.services().get(f"tcp {vips[port]}:{port}", {})
        return [b for b, weight in weights.items() if weight] in ([f"{node.address}:{port}"],
                                                                  [f"[{node.address6}]:{port}"])

    def have_moved():
        for port, address in vips.items():
            with contextlib.suppress(OSError):
                sockets.connect(client, address.strip("[]"), port, listeners[backup, port], timeout=1)
        left = [REJECTIONS[port - 7100] for port in vips if not uses(port, backup)]
        assert not left, left
        return True

    with Sockets() as sockets:
        listeners = {(node, port): sockets.listen(node, port) for node in (main, backup) for port in vips}
        for node in main, backup:
            (node.dir / "all.conf").write_text("".join(
                f"[s{port}]\nvip = {address}:{port}\nbackup = {node is backup}\n" for port, address in vips.items()))
        for node in cluster.every_node:
            node.start_vipd(services_dir=node.dir)
        cluster.wait_members()
        wait_until(lambda: not client.unchecked() and all(uses(port, main) for port in vips), "the main ones are used")
        for port, (program, error) in zip(vips, REJECTIONS):
            main.run(f"{program} -A INPUT -i eth0 -p tcp --dport {port} -j REJECT --reject-with {error}")
        wait_until(have_moved, "the backups take over", 30, 0.3)
        assert "backend-unreachable" in [p["id"] for p in client.status()["problems"]["list"]]
        main.run("iptables -F INPUT; ip6tables -F INPUT")
        wait_until(lambda: all(uses(port, main) for port in vips), "the main ones are back")
