# SPDX-License-Identifier: GPL-2.0-or-later
"""Hosts as at a provider: with a second link that is public, with a /32, or behind NAT."""
import json
import time

import pytest
from cluster import VIPCTL, Cluster, ip, wait_until
from timing import unless_stalled

AUTO = {"kernel": "none", "masters": None, "node_address": None, "node_address6": None}


def add_public_link(one, two):
    """It has the default routes."""
    ip([f"link add pub0 netns {one.netns} type veth peer name pub0 netns {two.netns}"])
    for own, other, node in (1, 2, one), (2, 1, two):
        node.run("ip -batch -", input=f"link set pub0 up\naddress add 2001:db8:1::{own}/64 dev pub0 nodad\n"
                 f"route replace ::/0 dev pub0\naddress add 198.51.100.{own}/24 dev pub0\n"
                 f"route replace default via 198.51.100.{other}\n")


def finding(node, check):
    [found] = [f for f in node.vipctl("doctor")["findings"] if f["check"] == check]
    return found


@pytest.mark.long
def test_ipv6_may_come_back_later_than_ipv4():
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes
        node.start_vipd(**AUTO, key_file=cluster.new_key(), poll_interval="200ms")
        since = time.monotonic()
        for command, seconds in (("-4 address flush dev eth0", 1), ("-6 address flush dev eth0 scope global", 6),
                                 (f"address add {node.address}/24 dev eth0", 2)):
            node.run(f"ip {command}")
            time.sleep(seconds)
            with unless_stalled(since):
                assert node.status()["node"]["address6"] == node.address6, command
        wait_until(lambda: node.status()["node"]["address6"] is None, "vipd gives it up")


@pytest.mark.quick
def test_ipv6_comes_from_the_link_of_ipv4():
    with Cluster(nodes=2) as cluster:
        one, two = cluster.nodes
        add_public_link(one, two)
        options = {**AUTO, "key_file": cluster.new_key(), "contacts": one.address}
        two.run("ip -6 address flush dev eth0 scope global")
        for node, address6 in (one, one.address6), (two, None):
            node.start_vipd(**options)
            assert node.status()["node"].items() >= {"address": node.address, "address6": address6}.items()
        assert finding(two, "link")["text"] == f"vipd uses eth0, whose address {two.address} is private"
        one.run("ip address add fd00:aa::1/128 dev eth0 nodad")  # as that of a pool
        one.restart_vipd(**options)
        assert one.status()["node"]["address6"] == one.address6
        two.restart_vipd(**{**options, "node_address6": "2001:db8:1::2"})
        assert two.status()["node"]["address6"] == "2001:db8:1::2"
        two.restart_vipd(**{**options, "contacts": "2001:db8:1::1"})
        assert two.status()["node"]["address6"] == "2001:db8:1::2"
        assert finding(two, "link")["text"] == "vipd uses pub0, whose address 198.51.100.2 is public"
        two.run("ip route del ::/0; ip -4 address flush dev pub0")
        two.restart_vipd(**{**options, "contacts": "2001:db8:2::1"})  # no route leads there now
        assert two.status()["node"].items() >= {"address": two.address, "address6": "2001:db8:1::2"}.items()


def add_uplink(node, network):
    node.run("ip -batch -", input="link add up0 type veth peer name up1\nlink set up0 up\nlink set up1 up\n"
             f"address add {network}.2/24 dev up0\naddress add 2001:db8:1::2/64 dev up0 nodad\n"
             f"route replace default via {network}.1\nroute replace ::/0 dev up0\n")


def uses(node, **wanted):
    wait_until(lambda: node.status()["node"].items() >= wanted.items(), f"it uses {wanted}", 20)


@pytest.mark.parametrize("uplink, is_spare", [("198.51.100", False), ("192.168.7", False), ("198.51.100", True)])
def test_a_node_waits_for_its_link(uplink, is_spare):
    """The other link is public, or behind NAT, or gets the default route only when the private one fails."""
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes
        add_uplink(node, uplink)
        if is_spare:
            node.run("ip route prepend default via 10.0.0.1")
        options = {**AUTO, "key_file": cluster.new_key(), "contacts": "10.0.0.99"}
        node.start_vipd(**options)
        node.run("ip link set eth0 down")
        node.restart_vipd(**options)
        uses(node, address=node.address, address6=None)
        assert "eth0 is down" in finding(node, "link")["text"]
        assert node.status()["summary"].startswith("PROBLEM: this node's link eth0 is down")

        node.run("ip address flush dev eth0")
        uses(node, address=node.address, address6=None, link=None)
        node.restart_vipd(**options)
        uses(node, address=node.address, address6=None, link=None)
        assert f"no link has this node's address {node.address}" in finding(node, "link")["text"]
        assert node.status()["summary"].startswith("PROBLEM: no link has this node's address")

        node.run("ip link set eth0 name lan0 up; ip address add 10.0.0.77/24 dev lan0")
        uses(node, address="10.0.0.77", link="lan0")
        node.restart_vipd(**{**options, "contacts": "203.0.113.9"})
        uses(node, address=f"{uplink}.2")


@pytest.mark.long
@pytest.mark.parametrize("down, up", [("link set eth0 down", "link set eth0 up"),
                                      ("address flush dev eth0", "address add {}/24 dev eth0")])
def test_a_first_start_without_its_link_tells_no_public_address(down, up):
    with Cluster(nodes=2) as cluster:
        one, two = cluster.nodes
        add_public_link(one, two)
        two.run(f"ip route replace default via 198.51.100.254; ip {down}")
        (two.dir / "web.conf").write_text("[web]\nvip = web:80\n")
        options = {**AUTO, "key_file": cluster.new_key(), "contacts": one.address, "poll_interval": "5s"}
        one.start_vipd(**options)
        two.start_vipd(**options, services_dir=two.dir)
        wait_until(lambda: two.status()["overlay"]["join"]["state"] == "not-joined", "it has tried", 20)
        two.run(f"ip {up.format(two.address)}")
        wait_until(lambda: two.address in json.dumps(one.api("/v1/table")), "its backend is known", 30)
        events = one.run([VIPCTL, f"--socket={one.socket}", "events", "--all"]).stdout
        assert "198.51.100.2" not in one.vipd.output() + events


@pytest.mark.long
@pytest.mark.parametrize("nonlocal_bind", [0, 1])
def test_a_probe_from_a_lost_address_is_no_evidence(nonlocal_bind):
    with Cluster(nodes=2) as cluster:
        one, two = cluster.nodes
        two.run(f"echo {nonlocal_bind} >/proc/sys/net/ipv4/ip_nonlocal_bind")
        cluster.start_vipds(cluster.nodes, kernel="none", masters=None, key_file=cluster.new_key(),
                            contacts=one.address)
        cluster.wait_members(cluster.nodes)
        two.run("ip -4 address flush dev eth0")
        wait_until(lambda: two.api("/v1/links")["transport"]["probes_not_asked"], "a probe counts as not sent")
        two.run(f"ip address add {two.address}/24 dev eth0")
        cluster.wait_members(cluster.nodes)


def test_a_missing_link_is_not_taken_for_a_closed_port():
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes
        add_uplink(node, "198.51.100")
        node.run("ip address flush dev eth0")
        node.start_vipd(**AUTO, key_file=cluster.new_key(), contacts="10.0.0.99")
        wait_until(lambda: node.status()["overlay"]["join"]["state"] == "not-joined", "it has tried", 20)
        assert node.status()["overlay"]["join"]["text"].startswith("no private link leads to 10.0.0.99")
        assert finding(node, "peers")["fix"].startswith("bring the link to the cluster up")


def test_a_vip_does_not_take_the_neighbour_of_a_host_with_one_address():
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes
        node.run("ip -batch -",
                 input=f"address del {node.address}/24 dev eth0\naddress add {node.address}/32 dev eth0\n"
                 "route add 172.31.1.1 dev eth0\nroute add 10.0.0.0/16 via 172.31.1.1\n"
                 "route add 0.0.0.0/1 via 172.31.1.1\nroute add 10.9.0.0/16 via 172.31.1.1\n")
        refused = {"10.0.7.7": True, "172.31.1.1": True, "10.9.0.1": False, "1.2.3.4": False, "10.0.8.8": False}
        (node.dir / "all.conf").write_text("".join(f"[s{i}]\nvip = {a}:80\n" for i, a in enumerate(refused)))
        node.start_vipd(kernel="none", masters=None, services_dir=node.dir, allow_vips="10.0.8.0/24")
        wait_until(lambda: len(node.api("/v1/table")) == len(refused), "vipd has the VIPs")
        assert {v["address"]: v["state"] == "refused" for v in node.api("/v1/table")} == refused


def test_a_vip_does_not_take_the_gateway_of_another_link():
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes
        add_uplink(node, "198.51.100")
        node.run("ip route replace default via 172.31.1.1 dev up0 onlink")
        (node.dir / "all.conf").write_text("[s]\nvip = 172.31.1.1:80\n")
        node.start_vipd(kernel="none", masters=None, services_dir=node.dir)
        assert wait_until(lambda: node.api("/v1/table"), "vipd has the VIP")[0]["state"] == "refused"


def test_nat_is_named_if_all_hosts_are_behind_it():
    with Cluster(nodes=2) as cluster:
        one, two = cluster.nodes
        two.run(f"ip route add 198.51.100.1 via {one.address}")
        one.run("nft -f -", input=f"""table ip nat {{
            chain direct {{ type filter hook prerouting priority -300; iif eth0 ip daddr {one.address} drop; }}
            chain in {{ type nat hook prerouting priority -100; ip daddr 198.51.100.1 dnat to {one.address}; }}
            chain out {{ type filter hook output priority 0; meta l4proto udp drop; }}
        }}""")
        options = {**AUTO, "key_file": cluster.new_key()}
        one.start_vipd(**options)
        two.start_vipd(**options, contacts="198.51.100.1")
        wait_until(lambda: "behind NAT" in finding(two, "link")["text"], "NAT is named")
        wait_until(lambda: two.status()["uptime"] > 3, "doctor expects it to be a member")
        assert "another key" not in str(two.vipctl("doctor"))


def test_nat_is_named():
    """The second node is the router between the first, which is public, and the third."""
    with Cluster(nodes=3) as cluster:
        public, router, private = cluster.nodes
        add_public_link(public, router)
        public.run("ip link set eth0 down")
        private.run(f"ip route replace default via {router.address}")
        router.run("echo 1 >/proc/sys/net/ipv4/ip_forward")
        options = {**AUTO, "key_file": cluster.new_key(), "contacts": "198.51.100.1"}
        for node in public, private:
            node.start_vipd(**options)
        wait_until(lambda: private.status()["overlay"]["up"], "it joins")
        time.sleep(1)  # as `join` does
        assert finding(private, "link")["severity"] == "ok", "a router is no NAT"

        private.stop_vipd()
        router.run("nft -f -", input=f"""table ip nat {{
            chain in {{ type nat hook prerouting priority -100; ip daddr 198.51.100.2 dnat to {private.address}; }}
            chain out {{ type nat hook postrouting priority 100; oifname pub0 snat to 198.51.100.2; }}
        }}""")
        public.run(f"ip route add blackhole {private.address}")
        private.start_vipd(**options)
        wait_until(lambda: private.status()["overlay"]["up"], "it joins all the same")
        time.sleep(1)
        said = finding(private, "link")
        assert said["severity"] == "warning" and "behind NAT" in said["text"] and "networks.md" in said["fix"]


def test_errors_are_json_too():
    with Cluster(nodes=1) as cluster:
        for words, status, text in ("join x", 2, "no token"), ("vips", 2, "does not answer"), ("x", 2, "unknown"):
            socket = [f"--socket={cluster.dir}/none"] * (words == "vips")
            done = cluster.nodes[0].run([VIPCTL, "--json", *socket, *words.split()], check=False)
            assert json.loads(done.stdout) == {"ok": False, "error": done.stderr.strip()}
            assert done.returncode == status and text in done.stderr


@pytest.mark.parametrize("outer, commands, options, public", [
    ("192.168.7", "", {}, "out0"),
    ("192.168.7", "ip address add 2001:db8:1::1/64 dev pub0 nodad; ip route replace ::/0 dev pub0", {}, "pub0"),
    ("10.0.0", "", {}, ""),
    ("192.168.7", "ip address add 10.7.0.1/32 dev lo", {"node_address": "10.7.0.1"}, ""),
    ("192.168.7", "", {"contacts": "10.8.0.1"}, "")],
    ids=["nat", "a public one first", "in the same network", "loopback", "the cluster is behind it"])
def test_an_outer_link_with_a_private_address(own_cluster, outer, commands, options, public):
    node = own_cluster.master
    ip(["link add out0 up type veth peer name pub0", "link set pub0 up", f"address add {outer}.200/24 dev out0",
        f"route replace default via {outer}.201 dev out0 src {outer}.200"], node.netns)
    node.run(commands or "true")
    node.start_vipd(kernel="none", masters=None, **options)
    assert node.api("/v1/doctor")["public_link"] == public
