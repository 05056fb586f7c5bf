# SPDX-License-Identifier: GPL-2.0-or-later
"""The host's firewall keeps its containers from VIPs. It needs Debian's kernel."""
import contextlib

import pytest
from cluster import has_iptables, wait_until
from nat_paths import FAR, SIX, box_on, offer
from paper import Paper
from waiting import Sockets, wait_programmed

pytestmark = pytest.mark.skipif(not has_iptables(), reason="this kernel has no nftables")


@pytest.mark.long
def test_status_names_the_family_while_connections_are_dropped(own_cluster):
    node, far = own_cluster.nodes
    with box_on(node) as box, Sockets() as sockets:
        paper = Paper(node.dir / "tasks.json")
        offer(paper, node, far, 7000)
        listeners = [sockets.listen(far, port) for port in (7000, 7004)]
        node.start_vipd(**paper.options)
        wait_programmed(paper, node)

        def said_after_trying():
            for vip, listener in zip((FAR, SIX), listeners):
                with contextlib.suppress(TimeoutError):
                    sockets.connect(box, vip, 80, listener, timeout=1)
            return [p["text"].split(" of ")[-1] for p in node.status()["problems"]["list"]
                    if p["id"] == "containers-blocked"]

        assert not said_after_trying()
        for family, said in ("ipv6", "IPv6"), ("ipv4", "IPv4 and IPv6"):
            node.run(f"nft insert rule inet strict input meta nfproto {family} tcp dport 80 drop")
            wait_until(lambda said=said: said_after_trying() == [said], f"status names {said}")
            assert "firewall drops" in node.status()["summary"]
        node.run("nft insert rule inet strict input iifname br-box accept")
        wait_until(lambda: not said_after_trying(), "the warning ends", 60, 1)
