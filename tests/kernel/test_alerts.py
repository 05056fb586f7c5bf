# SPDX-License-Identifier: GPL-2.0-or-later
"""The alerts about the kernel, each caused. The others are in tests/netns/test_alerts.py."""
import pytest
from cluster import endpoint, has_iptables, wait_until
from port import PORT
from prometheus import Prometheus

VIP = "1.2.3.4:5000"


@pytest.mark.long
@pytest.mark.cluster(nodes=1)
def test_alerts_of_the_kernel(cluster, tmp_path):
    node = cluster.nodes[0]
    me = endpoint(node.address, PORT)
    # Rules are wanted even where the kernel has none: then they are missing.
    node.start_vipd(http_listen=me, audit_interval="1s", rules=None)
    cluster.deploy("/web", {"VIP_0": VIP})
    cluster.wait_in_step([node])
    with Prometheus(tmp_path, node.netns, [me]) as p:
        p.wait_scraped(1)
        missing = [] if has_iptables() else ["VipdRulesMissing"]
        if missing:
            p.wait_alert("VipdRulesMissing", me)
            done = node.vipctl("status", json=False)
            assert done.stdout.startswith("WARNING: vipd's rules are missing: ") and done.returncode == 0, done.stdout
        p.wait_calm("VipdFailureDetectionOff", *missing)

        node.run(f"ipvsadm -D -t {VIP}")
        p.wait_alert("VipdChangesUndone", me)

        # A set of vipd's name that is of another kind cannot be used, and is not vipd's to remove.
        wait_until(lambda: node.run("ipset destroy vipd; ipset create vipd hash:ip", check=False).returncode == 0,
                   "it is made before vipd makes its own again")
        p.wait_alert("VipdKernelDiffers", me)
        node.run("ipset destroy vipd")
        p.wait_over("VipdKernelDiffers", me)

        node.run("ipvsadm -A -t 1.2.3.9:99 -s rr")
        cluster.deploy("/late", {"VIP_0": "1.2.3.9:99"})
        p.wait_alert("VipdConflict", me)
        assert ("VipdKernelDiffers", me) not in p.alerts()
        node.run("ipvsadm -D -t 1.2.3.9:99")
        p.wait_over("VipdConflict", me)
