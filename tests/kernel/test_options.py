# SPDX-License-Identifier: GPL-2.0-or-later
"""The options of docs/reference/options.md in the kernel. tests/unit/test_judge.c has their rules."""
import collections
import signal
import time

import pytest
from cluster import HELLOWORLD, says, wait_until

OPTIONS = ("weight", "backup", "affinity", "host", "zone", "address", "primary")
VIP = {name: f"1.2.3.{i + 1}:80" for i, name in enumerate(OPTIONS)}
# Connections through two VIPs to one port of a backend can collide (docs/ideas/packets.md).
PORT = {name: 8080 + i for i, name in enumerate(OPTIONS)}


class Hosts:
    """Two nodes offer a VIP for each option. The client is in the zone of the second. The master has no vipd."""

    def __init__(self, cluster, slow_start="1s"):
        self.cluster = cluster
        self.one, self.two, self.client, *_ = cluster.nodes
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=self.one.address, masters=None, ipv6="no",
                                    slow_start=slow_start, offers_dir="")
        listen = [word for port in PORT.values() for word in ("-listen", f":{port}")]
        self.servers = {n: n.spawn(f"server-{n.name}", [HELLOWORLD, *listen, "-host", n.address, "-say-string", "x"])
                        for n in (self.one, self.two, cluster.master)}
        for n in (self.one, self.two):
            lines = {"weight": f"weight = {1 + (n is self.one)}", "backup": f"backup = {n is self.two}",
                     "affinity": "affinity = client", "host": "prefer = host", "zone": "prefer = zone",
                     "address": f"address = {cluster.master.address}",
                     "primary": f"primary = yes\ncheck = /usr/bin/test -e {n.dir}/primary"}
            sections = [f"[{name}]\nvip = {VIP[name]}\nport = {PORT[name]}\n{text}\n" for name, text in lines.items()]
            (n.dir / "all.conf").write_text("".join(sections))
        (self.one.dir / "primary").touch()
        self.start(self.one, self.two, self.client)

    def start(self, *nodes):
        for n in nodes:
            n.start_vipd(services_dir=n.dir, node_zone="east" if n is self.one else "west")

    def wait(self, node, **wanted):
        """Until these VIPs send new connections to these nodes."""
        def agrees():
            services = node.services()
            for name, servers in wanted.items():
                used = {b for b, weight in services.get(f"tcp {VIP[name]}", {"missing": 1}).items() if weight}
                assert used == {f"{n.address}:{PORT[name]}" for n in servers}, name
            return True
        wait_until(agrees, f"{node.name} uses the right backends")

    def wait_all(self):
        one, two = self.one, self.two
        self.wait(self.client, weight=[one, two], backup=[one], affinity=[one, two], host=[one, two], zone=[two],
                  address=[self.cluster.master], primary=[one])
        self.wait(one, host=[one], zone=[one])
        wait_until(lambda: self.client.status()["kernel"]["in_sync"], "the kernel is in step")

    def wait_ok(self):
        """A standby's first check, and reports of other nodes, can come after the kernel is right."""
        def is_ok():
            assert self.client.status()["summary"].partition("; vipd has crashed or was killed")[0] == "OK"
            assert [t for vip in VIP.values() for t in self.client.api(f"/v1/why?q={vip}") if not t["ok"]] == []
            return True
        wait_until(is_ok, "status and why find nothing")

    def ask(self, name, n):
        return collections.Counter(says(a)["host"] for a in self.client.ask(VIP[name], n))


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_each_option_under_load_and_over_restarts(cluster, request):
    hosts = Hosts(cluster)
    one, two, client = cluster.nodes
    hosts.wait_all()
    hosts.wait_ok()
    (sticky,) = hosts.ask("affinity", 10)
    loads = [client.load(vip, connections=1, rate=10, new=10) for vip in VIP.values()]
    for number in (signal.SIGTERM, signal.SIGKILL):
        for n in cluster.nodes:
            n.stop_vipd(number)
            hosts.start(n)
        hosts.wait_all()
    for report in [load.stop() for load in loads]:
        assert report["failures"]["total"] == 0 and report["requests"]["answered"] > 0, report
    assert list(hosts.ask("affinity", 10)) == [sticky]
    hosts.wait_ok()

    # The machine without vipd stays although one of the nodes that offer it dies.
    load = client.load(VIP["address"], connections=1, rate=10, new=20)
    cluster.cut(one)
    request.addfinalizer(lambda: cluster.mend(one))
    hosts.wait(client, backup=[two], affinity=[two], primary=[one])
    assert list(hosts.ask("affinity", 3)) == list(hosts.ask("backup", 3)) == [two.address]
    assert client.connect_error(VIP["primary"]) not in (None, "refused"), "clients wait for the primary's host"
    assert load.stop()["failures"]["total"] == 0


@pytest.mark.quick
@pytest.mark.cluster(nodes=3)
def test_shares_and_primaries(cluster):
    hosts = Hosts(cluster, slow_start="0s")
    one, two, client = cluster.nodes
    hosts.wait_all()
    shares = hosts.ask("weight", 300)
    print(shares)
    assert 1.8 <= shares[one.address] / shares[two.address] <= 2.2

    groups = client.api(f"/v1/prometheus?vip={VIP['primary']}")
    states = {g["targets"][0]: g["labels"]["__meta_vipd_state"] for g in groups}
    first, second = (f"{n.address}:{PORT['primary']}" for n in (one, two))
    assert states == {first: "active", second: "standby"}

    # A second one passes, and then the first one fails: its open connection ends.
    client.load(VIP["primary"], connections=1, rate=20)
    time.sleep(3.5)  # three failures of this check show a standby
    (two.dir / "primary").touch()
    wait_until(lambda: "has several primaries" in client.status()["summary"], "the status says it")
    assert list(hosts.ask("primary", 5)) == [one.address]
    (one.dir / "primary").unlink()
    wait_until(lambda: client.connections(f"tcp {VIP['primary']}") == {second: 1}, "it has moved")
    hosts.wait_ok()
