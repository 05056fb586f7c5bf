# SPDX-License-Identifier: GPL-2.0-or-later
"""What went through a VIP: counted by the kernel, shown by /v1/top, vipctl top and /metrics alike."""
import json
import re

import pytest
from cluster import wait_until
from port import get

VIP = "1.2.3.4:5000"
N = 40
DUAL_STACK = """import socket
s = socket.create_server(("::", 8080), family=socket.AF_INET6, dualstack_ipv6=True)
while True: s.accept()[0].close()"""


def row(node, path="/v1/top?backends=10"):
    return next(v for v in node.api(path)["vips"] if v["vip"] == VIP)


def counted(node):
    """The VIP's row once the kernel's counters have all N connections."""
    def all_counted():
        r = row(node)
        assert r.get("connections") == N, r.get("connections")
        return r
    return wait_until(all_counted, f"{N} connections are counted")


@pytest.mark.quick
def test_counters_are_the_kernels(own_cluster):
    cluster = own_cluster  # a destination that returns within 120 s brings its counters along
    cluster.start_vipds([cluster.master])
    cluster.deploy("/web", {"VIP_0": VIP}, instances=3)
    cluster.deploy("/idle", {"VIP_0": "/idle:80"})
    cluster.wait_checked(cluster.master)
    cluster.wait_backends(f"tcp {VIP}", cluster.backends("/web"), [cluster.master])
    node = cluster.master
    assert len(node.ask(VIP, N)) == N
    top = counted(node)
    assert sum(b["connections"] for b in top["backends"]) == N
    assert all(b["connections"] > 0 and b["bytes_out"] > 0 for b in top["backends"]), top
    # The same by another tool.
    stats = node.run("ipvsadm -Ln --stats --exact").stdout
    kernel = {m[1]: [int(x) for x in m[2].split()] for m in re.finditer(r"->? *(\S+:\d+) +([\d ]+)", stats)}
    for b in top["backends"]:
        assert kernel[f"{b['address']}:{b['port']}"] == [
            b["connections"], b["packets_in"], b["packets_out"], b["bytes_in"], b["bytes_out"]], stats
    # vipctl, as a person runs it: the busiest first
    listing = node.vipctl("top", "--once", "--sort=bytes", json=False).stdout.splitlines()
    assert listing[0].startswith("2 of 2 VIPs, by bytes; counted")
    words = listing[3].split()
    assert words[0] == VIP and str(N) in words, listing
    assert [v["vip"] for v in node.vipctl("top", "idle")["vips"]] == ["idle.marathon.l4lb.thisdcos.directory:80"]
    # Prometheus
    text = get(node.netns, "/metrics")[2]
    assert f'vipd_vip_connections_total{{vip="{VIP}",protocol="tcp"}} {N}\n' in text
    assert len(re.findall(rf'vipd_backend_sent_bytes_total{{vip="{VIP}",protocol="tcp",backend="[^"]+"}} [1-9]', text)) == 3


def test_rates_and_connections(cluster):
    cluster.start_vipds([cluster.master])
    cluster.deploy("/web", {"VIP_0": VIP}, instances=2)
    cluster.wait_backends(f"tcp {VIP}", cluster.backends("/web"), [cluster.master])
    node = cluster.master
    load = node.load(VIP, streams=3, connections=2, rate=500)

    def busy():
        r = row(node)
        assert r["active"] >= 3 and (r["connection_rate"] or 0) > 1 and r["bytes_out_rate"] > 100, json.dumps(r)
        return True
    wait_until(busy, "connections and rates are seen", interval=0.5)
    filtered = node.api("/v1/top?filter=nothing")
    assert filtered["totals"]["active"] == 0 and filtered["totals_all"]["active"] >= 3
    load.stop()
    wait_until(lambda: row(node)["connection_rate"] == 0, "the rate is 0 again", interval=0.5)


def test_readings_keep_step_with_the_kernel(cluster):
    """IPVS updates its counters every 2 s. So a rate over 1 or 3 s is wrong, by a third or more."""
    node = cluster.master
    cluster.start_vipds([node])
    wait_until(lambda: abs(node.api("/v1/top")["interval"] - 2) < 0.2, "two readings are 2 s apart", interval=0.1)


def test_both_families_of_a_name_add_up(own_cluster):
    node = own_cluster.master
    (node.dir / "web.conf").write_text("[web]\nvip = web:80\nport = 8080\n")
    node.spawn("web", ["/usr/bin/python3", "-c", DUAL_STACK])
    node.start_vipd(masters=None, poll_interval=None, services_dir=node.dir, offers_dir="")

    def both_work():
        vips = node.api("/v1/top")["vips"]
        assert [v["working"] for v in vips] == [1, 1], vips
        return vips
    for vip, n in zip(wait_until(both_work, "the name has two VIPs"), (3, 4)):
        node.run(["/usr/bin/python3", "-c",
                  f"import socket\nfor _ in range({n}): socket.create_connection(({vip['address']!r}, 80), 5).recv(1)"])

    def added_up():
        [vip] = node.api("/v1/top?once=1&backends=5")["vips"]
        assert [x.get("connections") for x in (vip, *vip["backends"])] == [7, 7], vip
        return True
    wait_until(added_up, "the name and its backend have the connections of both", interval=0.5)
    assert sorted(v["connections"] for v in node.api("/v1/top")["vips"]) == [3, 4]


def test_many_vips_have_few_metrics(cluster):
    cluster.start_vipds([cluster.master], metrics_max=7)
    for i in range(4):
        cluster.deploy(f"/web{i}", {"VIP_0": f"1.2.3.{i + 1}:80"}, instances=2, command=False)
    cluster.wait_in_step([cluster.master])
    wait_until(lambda: len(cluster.master.api("/v1/table")) == 4, "all VIPs are there")
    text = wait_until(lambda: next((t for t in [get(cluster.master.netns, "/metrics")[2]]
                                    if "vipd_vips_left_out 2\n" in t), None), "two are shown, two left out")
    assert len(re.findall(r"^vipd_vip_connections_total{", text, re.M)) == 2
    assert len(re.findall(r"^vipd_backend_connections_total{", text, re.M)) == 4


@pytest.mark.long
def test_every_node_knows_the_whole_clusters_traffic(cluster):
    cluster.start_vipds(key_file=cluster.new_key())
    cluster.deploy("/web", {"VIP_0": VIP}, instances=2)
    cluster.wait_backends(f"tcp {VIP}", cluster.backends("/web"))
    cluster.wait_members()
    loads = [n.load(VIP, connections=0, new=20) for n in cluster.nodes]

    def told(node):
        t = node.api("/v1/links")["traffic"]
        assert t and t["nodes"] == 3 and 25 < t["connection_rate"] < 50 and t["bytes_out_rate"] > 1000, t
        return True
    wait_until(lambda: told(cluster.master), "a node without traffic knows that of both others", 60, 1)
    wait_until(lambda: told(cluster.nodes[0]), "so does a node with traffic", 60, 1)
    others = cluster.nodes[0].api("/v1/links")["traffic"]["others"]
    assert others["nodes"] == 2 and 5 < others["connection_rate"] < 30, others
    for load in loads:
        load.stop()
    wait_until(lambda: cluster.master.api("/v1/links")["traffic"]["connection_rate"] == 0, "it ends", 60, 1)
