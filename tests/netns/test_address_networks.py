# SPDX-License-Identifier: GPL-2.0-or-later
"""A pool's address is where visitors can be served. Public hosts have eth0 for the cluster, and eth1 for the visitor,
who is also their gateway and the provider's router."""
import json
import time

import pytest
from cluster import HELLOWORLD, VIPD, ip, wait_until
from provider import DAY, HOUR, Provider
from releases import LAST_VIPD
from timing import unless_stalled

GATEWAY, SHARED, FLOATING = "203.0.113.1", "203.0.113.100", "198.51.100.100"
SHARED6 = "2001:db8::100"
COMMAND = """#!/bin/sh
echo {host.name} >> {site.dir}/calls
exec nsenter --net=/run/netns/{site.master.netns} ip route replace "$1" via 203.0.113.{host.number}
"""
STRANDED, OUTDATED = "at most half of the cluster, and no server", "has heard no member for longer than forget_after"
PATIENCE = 60


def offer(host):
    (host.dir / "services/web.conf").write_text("[web]\nvip = web:80\nport = 8080\n")


class Site(Provider):
    def __init__(self, address):
        super().__init__()
        self.address, self.public = address, []

    def start_master(self):
        super().start_master()
        ip(["link add outer up type bridge forward_delay 0"], self.switch)
        self.plug(self.master, 1)
        (self.dir / "commands").mkdir(mode=0o755)
        (self.dir / "calls").touch()

    def plug(self, host, number):
        ip([f"link add public{number} up master outer type veth peer name eth1 netns {host.netns}"], self.switch)
        ip(["link set eth1 up", f"addr add 203.0.113.{number}/24 dev eth1"], host.netns)
        if self.address == SHARED6:
            ip([f"addr add 2001:db8::{number}/64 dev eth1 nodad"], host.netns)

    def add_server(self):
        host = self.rent()
        offer(host)
        host.boot()

    def add_public(self, program=VIPD):
        host = self.rent(ingress_public="yes")
        host.program, host.options["node_address"] = program, host.address
        self.plug(host, host.number)
        host.run(f"ip route add default via {GATEWAY}")
        if self.address == FLOATING:
            command = host.options["address_command"] = self.dir / "commands" / host.name
            command.write_text(COMMAND.format(host=host, site=self))
            command.chmod(0o755)
        host.boot()
        self.public.append(host)
        return host

    def expose(self):
        self.wait_members(self.running)
        wait_until(self.public[0].used, "a server is known", PATIENCE)
        network = f"{self.address}/{128 if self.address == SHARED6 else 32}"
        self.public[0].vipctl("expose", "web:80", f"--address={network}", json=False, check=False)

    def open(self, private_server=True):
        """Gives the holder and the spare. Without a private server, each of the two has one."""
        if private_server:
            self.add_server()
        for host in self.add_public(), self.add_public():
            if not private_server:
                offer(host)
        self.expose()
        return self.wait_roles()

    def open_with_fallback(self, server, sites=("old", "page")):
        """Gives the holder, which has the only application, and the spare. The pool also has a raw backup server, a
        redirect and a page of its own. The visitor's machine and each host answer on port 8080."""
        self.master.spawn("backup", [HELLOWORLD, "-listen", ":8080", "-host", "backup"])
        for host in self.add_public(), self.add_public():
            offer(host)
        self.wait_used(self.public)
        rules = {"defaultBackend": "web", "map": [{"hostEq": f"{b}.test", "backend": b} for b in sites]}
        backends = [
            {"name": "web", "services": [{"vip": "web:80"}], "miscStrs": [f"server last {server} backup"]},
            {"name": "old", "movedTo": "example.org"}, {"name": "page", "miscStrs": ["http-request return status 204"]}]
        (self.dir / "pool.json").write_text(json.dumps({
            "apiVersion": "V2", "name": "edge", "count": 2, "address": self.address, "haproxy": {
                "frontends": [{"bindPort": 80, "protocol": "HTTP", "linkBackend": rules}], "backends": backends}}))
        host.vipctl("pool", "create", str(self.dir / "pool.json"), json=False)
        holder, spare = self.wait_roles()
        remove_server(spare, holder)
        return holder, spare

    def wait_roles(self):
        def roles():
            views = [[(i["address"], "holds" in i) for p in h.api("/v1/pools") for i in p["instances"]
                      if i["state"] == "runs" and not i.get("address_error")] for h in self.public]
            hosts = sorted(self.public, key=lambda h: (h.address, True) not in views[0])
            assert all(set(view) == {(h.address, h is hosts[0]) for h in hosts} for view in views), views
            return self.holders() == hosts[:1] and self.works() and hosts
        return wait_until(roles, "all public hosts run the pool, and one has the address", PATIENCE, 0.2)

    def holders(self):
        return [host for host in self.public if f" {self.address}/" in host.run("ip -o address").stdout]

    def works(self, seconds=1):
        host = f"[{SHARED6}]" if self.address == SHARED6 else self.address
        command = ["curl", "-gsf", "--noproxy", "*", "-m", seconds, f"http://{host}/"]
        return self.master.run(command, check=False).returncode == 0

    def wait_served_by(self, host):
        wait_until(lambda: self.holders() == [host] and self.works(), f"{host.name} serves the visitor", PATIENCE, 0.2)

    def keeps_working(self, seconds):
        for _ in range(2 * seconds):
            assert self.works(10)
            time.sleep(0.5)

    def set_port(self, host, network, how):
        ip([f"link set {host.port if network == 'private' else f'public{host.number}'} {how}"], self.switch)

    def count_calls(self, host):
        return (self.dir / "calls").read_text().split().count(host.name)


def wait_said(host, words):
    [pool] = host.api("/v1/pools")
    for command in ["status"], ["pool", "status", pool["name"]]:
        def says(command=command):
            said = host.vipctl(*command, json=False, check=False).stdout
            assert words in " ".join(said.split()), said
            return True
        wait_until(says, f"{command} says why", PATIENCE, 0.2)


def remove_server(host, other):
    (host.dir / "services/web.conf").unlink()
    host.cluster.wait_used([other])


@pytest.mark.parametrize("address, network, how, words", [
    pytest.param(SHARED, "public", "down", "eth1 has no carrier", marks=pytest.mark.quick),
    *(pytest.param(*case, marks=pytest.mark.long) for case in [
        (SHARED, "public", "nomaster", "gateway on eth1 does not answer"),
        (FLOATING, "public", "nomaster", "gateway on eth1 does not answer"),
        (SHARED, "private", "down", STRANDED), (SHARED, "private", "nomaster", STRANDED),
        (SHARED6, "private", "nomaster", STRANDED)])],
    ids=["public cable", "public switch", "floating", "private cable", "private switch", "only IPv6"])
def test_it_leaves_a_holder_that_loses_one_network(address, network, how, words):
    with Site(address) as site:
        holder, spare = site.open()
        site.set_port(holder, network, how)
        site.wait_served_by(spare)
        wait_said(holder, words)
        with unless_stalled():
            site.set_port(holder, network, f"up master {'outer' if network == 'public' else 'br0'}")
            assert site.wait_roles() == [spare, holder]


@pytest.mark.long
@pytest.mark.parametrize("address, after", [(SHARED, 0), (SHARED, 4), (SHARED6, 4)])
def test_it_leaves_a_holder_whose_vipd_has_restarted_in_the_split(address, after):
    """After 4 s, HAProxy's checks fail before the new vipd has given up joining."""
    with Site(address) as site:
        holder, spare = site.open()
        site.set_port(holder, "private", "nomaster")
        time.sleep(after)
        holder.stop_vipd()
        holder.start()
        site.wait_served_by(spare)
        wait_said(holder, STRANDED)
        with unless_stalled():
            site.set_port(holder, "private", "master br0")
            assert site.wait_roles() == [spare, holder]


@pytest.mark.long
def test_a_holder_that_has_restarted_alone_keeps_the_address_for_its_server():
    with Site(SHARED) as site:
        holder, spare = site.open(private_server=False)
        site.set_port(holder, "private", "nomaster")
        holder.stop_vipd()
        holder.start()
        site.keeps_working(20)
        assert site.holders() == [holder]


@pytest.mark.long
def test_two_nodes_that_have_restarted_without_servers_do_not_both_let_go():
    with Site(SHARED) as site:
        holder, spare = site.open()
        for host in holder, spare:
            site.set_port(host, "private", "nomaster")
        for host in holder, spare:
            host.stop_vipd()
            host.start()
        wait_until(lambda: site.holders() == [spare], "the node that asks gets the address", PATIENCE, 0.2)
        for _ in range(40):
            assert site.holders() == [spare]
            time.sleep(0.5)


def wait_standing(host, standing):
    def agrees():
        sites = host.api("/v1/status")["sites"]["list"]
        assert [s["standing"] for s in sites] == [standing], sites
        return True
    wait_until(agrees, f"the site is {standing}", PATIENCE, 0.2)


@pytest.mark.long
def test_a_private_host_knows_that_the_only_uplink_fails():
    with Site(SHARED) as site:
        site.add_server()
        [private] = site.running
        host = site.add_public()
        site.expose()
        site.wait_served_by(host)
        host.stop_vipd()  # The next vipd lists the pool's address among those of its host.
        host.start()
        site.wait_served_by(host)
        time.sleep(2)  # the gateway has answered
        for how, standing in ("nomaster", "degraded"), ("down", "down"), ("up master outer", "ok"):
            site.set_port(host, "public", how)
            wait_standing(private, standing)
            assert site.works(5) == (standing == "ok")
            if standing == "down":
                assert f"1 site is down: {SHARED}:80" in private.vipctl("status", json=False, check=False).stdout


@pytest.mark.long
def test_the_majority_is_unsure_of_a_site_whose_holder_is_cut_off():
    """The holder has the only server of one site, and keeps the address for it. It cannot reach the other site's."""
    with Site(SHARED) as site:
        private = site.rent()
        (private.dir / "services/far.conf").write_text("[far]\nvip = far:90\nport = 8080\n")
        private.boot()
        holder, spare = site.open(private_server=False)
        remove_server(spare, holder)
        holder.vipctl("expose", "far:90", f"--address={SHARED}/32", json=False)

        def wait_standings(near, far):
            def agrees():
                sites = private.api("/v1/status")["sites"]["list"]
                assert {s["site"]: s["standing"] for s in sites} == {f"{SHARED}:80": near, f"{SHARED}:90": far}
                return True
            wait_until(agrees, f"the sites are {near} and {far}", PATIENCE, 0.2)
        wait_standings("ok", "ok")
        site.set_port(holder, "private", "nomaster")
        wait_standings("unsure", "down")
        site.keeps_working(2)
        for command, words in [(["status"], f"{holder.name} is cut off, but has its address"),
                               (["why", f"http://{SHARED}/"], f"{holder.name} has the address"),
                               (["pool", "status", "expose-203-0-113-100"], "No node that is reached has")]:
            assert words in " ".join(private.vipctl(*command, json=False, check=False).stdout.split())
        far = ["curl", "-sf", "--noproxy", "*", "-m2", f"http://{SHARED}:90/"]
        assert site.master.run(far, check=False).returncode != 0
        site.master.run(f"ip address add {SHARED}/32 dev eth1")
        site.set_port(holder, "public", "down")
        wait_standings("down", "down")  # Only a stranger answers now.
        site.master.run(f"ip address del {SHARED}/32 dev eth1")
        wait_standings("down", "ok")


@pytest.mark.long
def test_without_an_address_each_public_host_counts():
    with Site(None) as site:
        site.add_server()
        [private] = site.running
        first, second = site.add_public(), site.add_public()
        site.wait_members(site.running)
        wait_until(first.used, "a server is known", PATIENCE)
        rules = {"map": [{"hostEq": "shop.example.com", "backend": "web"}]}
        (site.dir / "pool.json").write_text(json.dumps({"name": "edge", "count": 2, "haproxy": {
            "frontends": [{"bindPort": 80, "protocol": "HTTP", "linkBackend": rules}],
            "backends": [{"name": "web", "protocol": "HTTP", "services": [{"vip": "web:80"}]}]}}))
        first.vipctl("pool", "create", str(site.dir / "pool.json"), json=False)
        wait_standing(private, "ok")
        for host, how, standing in [(first, "down", "degraded"), (second, "down", "down"),
                                    (first, "up", "degraded"), (second, "up", "ok")]:
            site.set_port(host, "public", how)
            wait_standing(private, standing)
        first.haproxy.stop()
        wait_standing(private, "degraded")


@pytest.mark.long
def test_it_leaves_the_one_of_two_hosts_that_has_no_server():
    with Site(SHARED) as site:
        holder, spare = site.open(private_server=False)
        remove_server(holder, spare)
        site.set_port(holder, "private", "nomaster")
        site.wait_served_by(spare)


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
@pytest.mark.parametrize("network", ["public", "private"])
def test_the_last_release_takes_it_over(network):
    with Site(SHARED) as site:
        site.add_server()
        holder = site.add_public()
        site.expose()
        site.wait_served_by(holder)
        old = site.add_public(LAST_VIPD)
        assert site.wait_roles() == [holder, old]
        site.set_port(holder, network, "down")
        site.wait_served_by(old)


@pytest.mark.long
def test_a_router_or_a_switch_that_restarts_moves_nothing():
    with Site(SHARED) as site:
        holder, spare = site.open()
        time.sleep(4)
        before = holder.vipd.output().count("has the address")
        with unless_stalled():
            for numbers in [1], [spare.number, holder.number]:
                for how in "down", "up":
                    ip([f"link set public{number} {how}" for number in numbers], site.switch)
                    time.sleep(5)
            assert holder.vipd.output().count("has the address") == before


@pytest.mark.long
@pytest.mark.parametrize("address", [SHARED, SHARED6])
def test_a_stranded_holder_lets_go_only_for_a_public_node_and_takes_it_back(address):
    """A visitor asks once, or at most twice a second. A vipd that wants the address asks four times a second."""
    with Site(address) as site:
        holder, spare = site.open()
        spare.kill_vipd()
        site.set_port(holder, "private", "nomaster")
        wait_said(holder, STRANDED)

        def keeps_it_when_asked_by(host, times, gap):
            host.run(f"for i in $(seq {times}); do ip neighbour flush dev eth1; "
                     f"ip neighbour replace {address} dev eth1 use; sleep {gap}; done")
            return site.holders() == [holder]
        assert all(keeps_it_when_asked_by(site.master, 1, 0.5) for _ in range(10))
        assert keeps_it_when_asked_by(site.master, 10, 0), "a burst, as of a router with a queue of packets"
        wait_until(lambda: not keeps_it_when_asked_by(spare, 8, 0.25), "it lets go")
        wait_until(lambda: site.holders() == [holder], "it takes the address back", PATIENCE, 0.2)


@pytest.mark.long
def test_a_stranded_holder_ignores_the_question_of_a_node_that_it_reaches():
    """Deleted hosts make it a minority. One of them had the public address that the spare has now."""
    with Site(SHARED) as site:
        holder, spare = site.open(private_server=False)
        for deleted in [site.add_public(), site.add_public()]:
            site.wait_members(site.running)
            time.sleep(4)  # its report has spread
            deleted.power_off()
            site.set_port(deleted, "public", "down")
            site.public.remove(deleted)
            site.wait_view(deleted, "down")
        site.skip(HOUR)
        spare.run(f"ip address add 203.0.113.{deleted.number}/24 dev eth1")
        for host in site.public:
            host.holder.kill()
        wait_said(holder, STRANDED)
        time.sleep(4)
        for number in [spare.number, deleted.number] * 4:
            spare.run(f"ip neighbour flush dev eth1; ping -c 1 -W 1 -I 203.0.113.{number} {SHARED}")
            time.sleep(0.7)
            assert site.holders() == [holder]


@pytest.mark.long
def test_only_the_gateway_of_a_default_route_counts():
    with Site(SHARED) as site:
        holder, spare = site.open()
        holder.run("ip route del default; ip route add 0.0.0.0/1 via 203.0.113.99")
        for _ in range(36):  # the routes are read every 10 s, and a gateway may be silent for 3 s
            assert site.holders() == [holder]
            time.sleep(0.5)


@pytest.mark.long
def test_a_survivor_takes_a_floating_address_for_a_raw_server():
    with Site(FLOATING) as site:
        holder, spare = site.open_with_fallback(f"{GATEWAY}:8080 check", ["old"])
        holder.power_off()
        site.wait_served_by(spare)


@pytest.mark.long
@pytest.mark.parametrize("server", ["127.0.0.1:8080 check", "192.0.2.1:8080 check", "{}:8080 check", "{}:8080"],
                         ids=["loopback", "own address", "beyond the split", "unchecked"])
def test_a_spare_leaves_a_floating_address_alone_in_spite_of_a_raw_server(server):
    with Site(FLOATING) as site:
        holder, spare = site.open_with_fallback(server.format(site.master.address))
        spare.run("ip address add 192.0.2.1/32 dev eth1")
        time.sleep(6)  # HAProxy has checked the server, and vipd has read that
        before = site.count_calls(spare)
        site.set_port(spare, "private", "nomaster")
        site.keeps_working(25)
        assert site.count_calls(spare) == before
        wait_said(spare, STRANDED)


@pytest.mark.long
@pytest.mark.parametrize("then", ["days pass", "it reboots"])
def test_a_spare_without_servers_leaves_a_floating_address_alone(then):
    with Site(FLOATING) as site:
        holder, spare = site.open(private_server=False)
        remove_server(spare, holder)
        before = site.count_calls(spare)
        site.set_port(spare, "private", "nomaster")
        site.keeps_working(20)
        wait_said(spare, STRANDED)
        if then == "days pass":
            for seconds in HOUR, 2 * DAY:
                site.skip(seconds)
                site.keeps_working(8)
        else:
            spare.power_off()
            spare.boot()
            site.keeps_working(20)
        wait_said(spare, STRANDED)
        with unless_stalled():
            site.set_port(spare, "private", "master br0")
            assert site.wait_roles() == [holder, spare] and site.count_calls(spare) == before


@pytest.mark.long
def test_a_host_that_is_back_after_months_does_not_call_the_provider():
    with Site(FLOATING) as site:
        holder, old = site.open(private_server=False)
        old.shut_down()
        site.set_port(old, "private", "nomaster")
        site.skip(90 * DAY)
        before = site.count_calls(old)
        for _ in range(2):
            old.power_off()
            old.boot()
            site.keeps_working(8)
            wait_said(old, OUTDATED)
            site.skip(HOUR)
            old.stop_vipd()
        assert site.count_calls(old) == before

        # The way out that it has named.
        holder.power_off()
        (old.dir / "members").unlink()
        old.start()
        site.wait_served_by(old)


@pytest.mark.long
@pytest.mark.parametrize("days_alone", [0, 3])
def test_the_only_host_that_boots_serves(days_alone):
    """After a power cut the spare calls the provider. A holder that was alone for days has no need to."""
    with Site(FLOATING) as site:
        site.open(private_server=False)
        site.skip(30 * DAY)
        wait_until(lambda: all((h.dir / "members").stat().st_mtime > time.time() + DAY for h in site.public),
                   "the hosts have noted that they still hear each other")
        holder, spare = site.wait_roles()
        spare.power_off()
        if days_alone:
            site.wait_view(spare, "down")
            site.skip(days_alone * DAY)
            time.sleep(2)
        holder.power_off()
        holder.run(f"ip address flush to {FLOATING}")
        site.skip(HOUR)
        survivor = holder if days_alone else spare
        survivor.boot()
        site.wait_served_by(survivor)
        if days_alone:
            wait_said(survivor, OUTDATED)
