# SPDX-License-Identifier: GPL-2.0-or-later
"""A host that reaches the others gets their news, whatever lies between them. With -s, the scenarios print the figures
of docs/dev/figures.md."""
import time

import pytest
from cluster import HELLOWORLD, wait_until
from problems import listed
from routed import Routed, forget_connections
from timing import wait_in_time

long = pytest.mark.long
# What a near host offers is too much for one multicast, so a joining host has to fetch it.
NAMES = 334


class Files:
    """Three near hosts offer names. `far` is beyond the router."""

    def __init__(self, cluster, names):
        self.cluster, self.count, self.round_trip = cluster, 0, 0
        *self.near, self.far = cluster.nodes
        cluster.vipd_options.update(key_file=cluster.new_key(), kernel="none", check_listening="no", ipv6="no")
        for node in cluster.every_node:
            (node.dir / "services").mkdir()
        self.prepare()
        for node in self.near:
            self.add(node, names)
            self.start(node)
        wait_until(lambda: all(map(self.has_all, self.near)), "the near hosts have all names")

    def prepare(self):
        self.cluster.vipd_options.update(masters=None, contacts=self.near[0].address)

    def start(self, node):
        node.start_vipd(services_dir=node.dir / "services")

    def new_names(self, n):
        self.count += n
        return [f"a-service-with-a-name-that-is-longer-than-most-{i}" for i in range(self.count - n, self.count)]

    def add(self, node, n):
        (node.dir / "new").write_text("".join(f"[{name}]\nvip = {name}:80\n" for name in self.new_names(n)))
        (node.dir / "new").rename(node.dir / f"services/{self.count}.conf")

    def has_all(self, node):
        return node.status()["table"]["vips"] == self.count

    def set_round_trip(self, seconds):
        self.round_trip = seconds
        self.far.connect_error(f"{self.near[0].address}:1")  # so that ARP has no delay
        self.cluster.impair(self.far.site, f"delay {seconds / 2}s")
        self.far.run(f"tc qdisc replace dev eth0 root netem limit 100000 delay {seconds / 2}s")

    def wait_all(self, node, what, limit):
        began = time.monotonic()
        wait_in_time(lambda: self.has_all(node), what, limit, interval=0.1)
        print(f"{type(self).__name__}, round trip {self.round_trip} s: {what} after {time.monotonic() - began:.1f} s")

    def join(self):
        self.start(self.far)
        self.wait_all(self.far, f"it has {self.count} names", 5 + 20 * self.round_trip)
        self.cluster.wait_members(self.cluster.nodes)

    def change_arrives(self, limit=None):
        self.add(self.near[0], 1)
        wait_until(lambda: self.has_all(self.near[0]), "the change is made")
        self.wait_all(self.far, "it has a change", limit or 2 + 3 * self.round_trip)

    def problems(self, node):
        return {p["id"]: p for p in listed(node)}


class Mesos(Files):
    """The far host cannot poll the master."""

    def prepare(self):
        self.far.run("ip rule add dport 5050 prohibit")
        self.start(self.cluster.master)

    def add(self, node, n):
        for name in self.new_names(n):
            self.cluster.control("app", id=f"/{name}", instances=1, ports=[{"labels": {"VIP_0": f"/{name}:80"}}])


@pytest.fixture
def cluster():
    with Routed([1, 1, 1, 2]) as c:
        yield c


@pytest.mark.parametrize("source, round_trip", [
    pytest.param(Files, 0.55, marks=pytest.mark.quick),
    *(pytest.param(*c, marks=long) for c in [(Files, 2), (Mesos, 0.55), (Mesos, 2)])])
def test_a_far_host_joins_through_a_narrow_tunnel(cluster, source, round_trip):
    cluster.narrow(1280)
    hosts = source(cluster, NAMES)
    hosts.set_round_trip(round_trip)
    hosts.join()
    if source is Mesos:
        wait_until(lambda: hosts.far.status()["publisher"]["mode"] == "following", "it follows")
    hosts.change_arrives()
    assert not [word for word in ("not joined", "no UDP") if word in hosts.far.vipd.output()]


@long
@pytest.mark.parametrize("source", [Files, Mesos])
@pytest.mark.parametrize("queue", [0.9, 2])
def test_news_pass_a_queue_from_its_beginning(cluster, source, queue):
    hosts = source(cluster, 100)
    hosts.join()
    time.sleep(3)
    hosts.round_trip = queue
    hosts.far.run(f"tc qdisc add dev eth0 root netem delay {queue}s")
    for _ in range(6):
        time.sleep(1)
        hosts.change_arrives()


@pytest.mark.parametrize("source", [Files, pytest.param(Mesos, marks=long)])
def test_links_that_a_firewall_forgets_are_replaced(cluster, source):
    cluster.track_connections()
    hosts = source(cluster, 100)
    hosts.join()
    forget_connections(cluster.switch)
    hosts.change_arrives(10)
    hosts.change_arrives(10)


@long
@pytest.mark.parametrize("fault, words", [
    ("tcp", "TCP gets no acknowledgements"), ("distance", "round trip 30"), ("mtu", "loss 0 %")])
def test_status_says_when_no_link_works(cluster, fault, words):
    hosts = Files(cluster, 10)
    hosts.join()
    begin, end = {"tcp": (lambda: cluster.router.run("ip rule add ipproto tcp blackhole"),
                          lambda: cluster.router.run("ip rule del ipproto tcp blackhole")),
                  "distance": (lambda: hosts.set_round_trip(3), lambda: hosts.set_round_trip(0)),
                  "mtu": (lambda: cluster.narrow(900), lambda: cluster.narrow(1500))}[fault]
    begin()
    hosts.add(hosts.near[0], 100)
    problem = wait_until(lambda: hosts.problems(hosts.far).get("no-news"), "it knows", 60, 1)
    assert words in problem["text"] and "firewall" not in problem["text"] + problem["fix"]
    assert hosts.far.vipctl("status", json=False).stdout.startswith("PROBLEM")
    assert "may be old" in hosts.far.vipctl("primary", json=False).stderr
    assert "no-news" not in hosts.problems(hosts.near[0])
    if fault == "tcp":
        assert all("tcp-blocked" in hosts.problems(node) for node in cluster.nodes)
    end()
    wait_until(lambda: hosts.has_all(hosts.far) and "no-news" not in hosts.problems(hosts.far), "it is over")


@long
def test_a_far_backend_is_not_out_of_reach(cluster):
    """Each request comes after a pause, so IPVS has counted a SYN without an answer."""
    hosts = Files(cluster, 1)
    client, far = hosts.near[0], hosts.far
    client.restart_vipd(kernel="ipvs", check_listening=None)
    far.spawn("web", [HELLOWORLD, "-listen", ":80", "-host", far.name, "-say-string", "x"])
    (far.dir / "services/web.conf").write_text("[web]\nvip = 1.2.3.4:80\n")
    hosts.set_round_trip(1.9)
    far.start_vipd(services_dir=far.dir / "services", check_listening=None)
    cluster.wait_backends("tcp 1.2.3.4:80", {f"{far.address}:80"}, [client])
    for _ in range(6):
        time.sleep(4.3)
        assert client.ask("1.2.3.4:80", timeout=10)
    assert "cannot reach" not in client.vipctl("events", json=False).stdout
