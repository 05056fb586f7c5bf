# SPDX-License-Identifier: GPL-2.0-or-later
"""Where the private network's packets go while its link is down."""
import pytest
from cluster import VIPD, Cluster, ip, wait_until
from paper import Backend, Paper

PRIVATE = "10.0.0.99", "10.0.7.7", "fd00:aa::99"


@pytest.mark.quick
def test_they_do_not_take_the_public_link():
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes

        def public(*addresses):
            return [a for a in addresses if "pub0" in node.run(f"ip route get {a}", check=False).stdout]

        def fallbacks():
            return [line.split()[4] for line in node.run("ip rule").stdout.splitlines() if " to " in line]

        ip(["link add pub0 up type dummy", "address add 198.51.100.2/24 dev pub0",
            "address add 2001:db8:1::2/64 dev pub0 nodad", "route replace default via 198.51.100.1",
            "route replace ::/0 dev pub0", "route add 10.0.0.0/16 via 10.0.0.1", "route add 10.9.0.0/16 via 10.0.0.1"],
           node.netns)
        options = {"masters": None, "services_dir": node.dir, "close_public": "yes", "audit_interval": "1s"}
        node.start_vipd(**options)
        node.status()
        assert all("eth0" in node.run(f"ip route get {a}").stdout for a in PRIVATE)
        node.run("ip link set eth0 down")
        assert public(*PRIVATE, "10.9.0.1") == ["10.9.0.1"]
        node.run("ip link add vpn0 up type dummy; ip route add 10.0.0.0/8 dev vpn0")
        assert "vpn0" in node.run(f"ip route get {PRIVATE[0]}").stdout, "a wider route is not hidden"
        node.run("ip link del vpn0")

        # A boot at which the link is late.
        node.run("ip address flush dev eth0")
        node.stop_vipd()
        node.run([VIPD, "--config=/dev/null", f"--socket={node.socket}", f"--state-dir={node.dir}/none", "--flush"])
        assert public(*PRIVATE) == list(PRIVATE)
        node.start_vipd(**options)
        node.status()
        assert not public(*PRIVATE, node.address)

        # The public link stays known while no default route leads there.
        ip(["route del default", "route del ::/0", "link set eth0 up", f"address add {node.address}/25 dev eth0"],
           node.netns)
        wait_until(lambda: fallbacks() == ["10.0.0.0/25"] * 2, "they follow the link")
        node.restart_vipd(**{**options, "close_public": "no"})
        wait_until(lambda: not fallbacks(), "they go with the setting")


def test_behind_nat_they_override_no_rule_for_a_source():
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes
        ip(["link add out0 up type dummy", "address add 10.7.0.2/24 dev out0", "route replace default via 10.7.0.1",
            "route add default via 10.7.0.1 table 100", "rule add from 10.7.0.2 table 100 priority 100"], node.netns)
        node.start_vipd(masters=None, services_dir=node.dir, audit_interval="1s")
        wait_until(lambda: "32761:" in node.run("ip rule").stdout, "an earlier rule is no obstacle")
        ip(["rule del priority 100", "rule add from 10.7.0.2 table 100 priority 32765"], node.netns)
        wait_until(lambda: "out0" in node.run(f"ip route get {PRIVATE[0]} from 10.7.0.2").stdout, "the rule counts")


@pytest.mark.long
def test_nor_do_those_for_a_host_behind_a_router():
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes
        paper = Paper(node.dir / "tasks.json")
        paper.set_app("/web", {"VIP_0": "1.2.3.4:80"}, [Backend("10.9.0.5", 80)])
        paper.write()
        ip(["link add pub0 up type dummy", "address add 198.51.100.2/24 dev pub0",
            "route replace default via 198.51.100.1", "route add 10.9.0.0/16 via 10.0.0.1"], node.netns)
        node.start_vipd(**paper.options, close_public="yes", audit_interval="1s")
        for step in "true", "ip link set eth0 down", "ip link set eth0 up":
            node.run(step)
            enough = node.status()["kernel"]["audits"] + 2
            wait_until(lambda n=enough: node.status()["kernel"]["audits"] >= n, "vipd has looked")
            assert "pub0" not in node.run("ip route get 10.9.0.5", check=False).stdout
        heard = node.spawn("monitor", ["ip", "monitor", "rule"]).log
        wait_until(lambda: node.run("ip rule add fwmark 1") and heard.read_text(), "the monitor listens")
        node.run("ip route add 10.8.0.0/16 dev eth0")
        wait_until(lambda: "10.8.0.0/16" in heard.read_text(), "a new network has its fallback")
        assert "Deleted" not in heard.read_text(), "the others were never without theirs"
