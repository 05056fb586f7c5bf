# SPDX-License-Identifier: GPL-2.0-or-later
"""What goes wrong in one node's kernel is on its list of problems, and another node knows it."""
import pytest
from cluster import wait_until
from problems import ids, listed, wait_shown, wait_told

SYSCTL = "net.ipv4.vs.expire_nodest_conn"


@pytest.mark.quick
def test_problems_of_the_kernel(cluster):
    observer, node = cluster.nodes
    (node.dir / "cni").mkdir(exist_ok=True)
    (node.dir / "cni" / "container").write_text("no namespace\n")
    node.run("ipvsadm -A -t 1.2.3.4:5000 -s rr")
    cluster.vipd_options.update(key_file=cluster.new_key(), audit_interval="1h")
    observer.start_vipd()
    node.start_vipd(node_address6="fd00:aa::77", cni_dir=node.dir / "cni")
    cluster.deploy("/web", {"VIP_0": "1.2.3.4:5000"}, command=False)
    cluster.deploy("/six", {"VIP_0": "[fd01:d::1]:80"}, network="container", families=[6], command=False)
    wait_until(lambda: {"kernel-conflict", "kernel-refuses"} <= ids(listed(node)), "vipd has tried its kernel")
    node.run(f"sysctl -qw {SYSCTL}=0; ipvsadm --set 900 0 0")
    kinds = {"kernel-conflict", "kernel-refuses", "sysctl", "idle-timeout", "container-failing"}
    fixes = {p["id"]: p["fix"] for p in wait_shown(node, kinds)}
    wait_told(observer, node, kinds)

    node.run(fixes["sysctl"])
    node.run("ipvsadm --set 86400 0 0")
    assert not ids(listed(node)) & {"sysctl", "idle-timeout"}, "a longer timeout does no harm"
    node.run("ipvsadm --set 900 120 300")
