# SPDX-License-Identifier: GPL-2.0-or-later
"""Pools in front of services that nodes offer themselves, without a Mesos master."""
import collections
import concurrent.futures
import contextlib
import json
import os
import re
import signal
import socket
import time

import pytest
from cluster import PATIENCE, VIPCTL, Cluster, wait_until
from port import connect_in
from public import ask_haproxy, make_autocert, start_haproxy
from sites import SHOP, Sites
from timing import unless_stalled
from web_server import web_server


class Site:
    """Two public nodes, `a` and `b`, with a web server each. Clients are on a machine without vipd."""

    def __init__(self, cluster):
        self.cluster, self.client, (self.a, self.b) = cluster, cluster.master, cluster.nodes
        self.key = cluster.new_key()
        for node, name in zip(cluster.nodes, "ab"):
            self.folder(node, "ingress").mkdir()
            make_autocert(node, self.folder(node, "ingress"))
            self.serve(node, name, 8080)
            self.start_vipd(node)
        for node in cluster.nodes:
            start_haproxy(node, self.folder(node, "ingress"))

    def serve(self, node, name, port):
        return node.spawn(f"web-{name}", web_server(name, node.address, port))

    def folder(self, node, kind):
        return self.cluster.dir / f"{kind}-{node.name}"

    def start_vipd(self, node):
        node.start_vipd(kernel="none", masters=None, key_file=self.key, contacts=self.a.address,
                        ingress_role="slave_public", ingress_dir=self.folder(node, "ingress"),
                        offers_dir=self.folder(node, "offers"))

    def vipctl(self, *args, node=None):
        done = (node or self.a).vipctl(*args, json=False)
        assert done.returncode == 0, done
        return done.stdout

    def offer(self, node, vip, *options, port=8080):
        self.vipctl("offer", vip, f"--port={port}", f"--dir={self.folder(node, 'offers')}", *options, node=node)

    def get(self, url, *options, times=1):
        done = self.client.run(["curl", "-sfk", "-m", "2", *options] + [url] * times, check=False)
        return collections.Counter(done.stdout.split())

    def wait(self, url, *options, **shares):
        def agrees():
            assert self.get(url, *options, times=sum(shares.values())) == shares
            return True
        wait_until(agrees, f"{url} is answered by {shares}")


@pytest.fixture(scope="module")
def site():
    with Cluster(nodes=2) as c:
        yield Site(c)


def write(site, name, frontends, backends, **more):
    file = site.cluster.dir / "pool.json"
    haproxy = {"frontends": frontends, "backends": backends}
    file.write_text(json.dumps({"name": name, "count": 2, "haproxy": haproxy, **more}))
    return str(file)


def create(site, *pool, **more):
    site.vipctl("pool", "create", write(site, *pool, **more))


def ports(protocol="HTTP", **backends):
    """A frontend for each backend."""
    return [{"bindPort": port, "protocol": protocol, "linkBackend": {"defaultBackend": name}}
            for name, port in backends.items()]


@pytest.mark.quick
def test_a_pool_has_the_backends_of_a_vip_as_servers(site):
    a, b = site.a, site.b
    url = f"http://{a.address}:81/"
    site.offer(a, "web:80", "--weight=3")
    site.offer(b, "web:80")
    create(site, "web", [{"bindPort": 81, "linkBackend": {"defaultBackend": "web"}}],
           [{"name": "web", "rewriteHttp": {"sticky": {"enabled": True}}, "services": [{"vip": "web:80"}]}])
    site.wait(url, a=9, b=3)
    jar = str(site.cluster.dir / "cookies")
    assert len(site.get(url, "-b", jar, "-c", jar, times=12)) == 1
    assert f"{b.address}:8080" in site.vipctl("why", "--all", url)
    site.offer(a, "web:80", "--backup")
    site.wait(url, b=8)
    assert "it is a backup, and another backend works" in " ".join(site.vipctl("why", "--all", url).split())
    site.offer(a, "web:80")
    site.wait(url, a=6, b=6)


def test_a_short_pool_and_a_self_signed_certificate_are_named(site):
    site.offer(site.a, "safe:80")
    file = site.cluster.dir / "short.json"
    file.write_text(json.dumps({"name": "short", "count": 3, "haproxy": {
        "frontends": [{"bindPort": 8443, "protocol": "HTTPS", "certificates": ["$AUTOCERT"],
                       "linkBackend": {"map": [{"hostEq": "safe.example.com", "backend": "safe"}]}}],
        "backends": [{"name": "safe", "services": [{"vip": "safe:80"}]}]}}))
    site.a.vipctl("pool", "create", str(file), json=False)
    try:
        wait_until(lambda: any(p["id"] == "pool-short" and "only 2 of 3 nodes run pool short" in p["text"]
                               for p in site.b.status()["problems"]["list"]), "the pool is short of a node")
        wait_until(lambda: "Warning: the certificate is self-signed" in
                   site.b.vipctl("why", "https://safe.example.com:8443/", json=False).stdout, "why warns")
    finally:
        site.a.vipctl("pool", "delete", "short", json=False)


def test_a_former_primary_loses_only_the_connections_of_that_vip(site):
    a, b = site.a, site.b
    flags = {n: site.cluster.dir / f"primary-{n.name}" for n in (a, b)}
    flags[a].touch()
    for node, flag in flags.items():
        site.offer(node, "db:5432", "--primary", f"--check=/usr/bin/test -e {flag} || exit 76")
    site.offer(a, "read:5432")
    create(site, "db", [{"bindPort": port, "protocol": "TCP", "linkBackend": {"defaultBackend": name}}
                        for port, name in ((82, "db"), (83, "read"))],
           [{"name": name, "protocol": "TCP", "services": [{"vip": f"{name}:5432"}]} for name in ("db", "read")])
    site.wait(f"http://{a.address}:82/", a=4)
    site.wait(f"http://{a.address}:83/", a=1)

    def connect():
        return [stack.enter_context(connect_in(site.client.netns, (a.address, port), 20)) for port in (82, 83)]

    def count():
        return len(a.run("ss -Htn state established sport = :8080").stdout.splitlines())
    with contextlib.ExitStack() as stack:
        # A reload leaves the first two to an old process of HAProxy.
        old = connect()
        create(site, "other", [{"bindPort": 84, "protocol": "TCP", "linkBackend": {"defaultBackend": "read"}}],
               [{"name": "read", "protocol": "TCP", "services": [{"vip": "read:5432"}]}])
        site.wait(f"http://{a.address}:84/", a=1)
        new = connect()
        site.wait(f"http://{a.address}:82/", a=1)
        flags[a].unlink()
        wait_until(lambda: site.client.run(["curl", "-sm5", f"http://{a.address}:82/"], check=False).returncode,
                   "the pool has no primary")
        time.sleep(1)
        assert count() == 4, "a failed check alone ends no connection"
        flags[b].touch()
        site.wait(f"http://{a.address}:82/", b=4)
        wait_until(lambda: count() == 2, "the server has only the connections of the readers")
        for writer, reader in new, old:
            assert writer.recv(1) == b""
            reader.sendall(b"GET / HTTP/1.0\r\n\r\n")
            assert reader.makefile().read().endswith("a\n")


def test_a_host_name_needs_no_document(site):
    a, b = site.a, site.b
    site.vipctl("pool", "create", "--marathon-lb")
    site.offer(a, "shop:80", "--host", "Shop.example.com")
    site.offer(b, "shop:80", "--weight=2")
    for url, port in ("http://shop.example.com/", 80), ("https://shop.example.com/", 443):
        site.wait(url, "--resolve", f"shop.example.com:{port}:{b.address}", a=2, b=4)
    assert "shop.vip.internal:80" in site.vipctl("why", "https://shop.example.com/")
    assert "host=shop.example.com" in site.vipctl("vip", "shop.vip.internal")
    assert "host=shop.example.com" in a.vipctl("why", "--all", f"{a.address}:8080", json=False).stdout
    done = a.vipctl("offer", "shop:80", "--host=a b", f"--dir={site.folder(a, 'offers')}", json=False, check=False)
    assert done.returncode == 2 and "is no host name" in done.stderr
    site.offer(a, "shop:80")
    wait_until(lambda: not site.get(f"http://{b.address}/", "-H", "Host: shop.example.com"), "the name is gone")


@pytest.mark.long
def test_names_and_pools_of_services_stay_over_restarts(site):
    a, b = site.a, site.b
    a.vipctl("pool", "create", "--marathon-lb", json=False)  # another test may have made it
    site.offer(a, "stay:80", "--host=stay.example.com")
    create(site, "stay", [{"bindPort": 85, "linkBackend": {"defaultBackend": "stay"}}],
           [{"name": "stay", "services": [{"vip": "stay:80"}]}])
    requests = [(f"http://{b.address}/", "-H", "Host: stay.example.com"), (f"http://{b.address}:85/",)]
    for request in requests:
        site.wait(*request, a=1)
    for number in signal.SIGTERM, signal.SIGKILL:
        # The node of the backend is silent while the load balancer's vipd starts.
        a.stop_vipd(number)
        b.stop_vipd(number)
        for node in b, a:
            site.start_vipd(node)
            end = time.monotonic() + 6
            while time.monotonic() < end:
                assert [site.get(*request, times=5) for request in requests] == [{"a": 5}] * 2


ADDRESS = "10.0.0.100"


@pytest.mark.parametrize("seconds", [2, pytest.param(13, marks=pytest.mark.long)])
def test_an_old_memory_takes_no_server_from_a_pool(site, seconds):
    """vipd is killed before its disk has the newest backends, and their vipd does not answer. The pool still
    follows what this node knows."""
    a, b = site.a, site.b
    vip, named, memory = f"fresh{seconds}:80", f"named{seconds}:80", a.dir / "known-services"
    url, host = f"http://{a.address}:8099/", ("-H", f"Host: fresh{seconds}.example.com")
    backends = [{"name": "fresh", "services": [{"vip": vip}]}]
    site.offer(a, vip)
    create(site, "fresh", ports(fresh=8099), backends, haproxyGroups=["external"])
    site.wait(url, a=2)
    older = memory.read_bytes()
    site.offer(b, vip)
    site.offer(b, named, f"--host=fresh{seconds}.example.com")
    site.wait(url, a=1, b=1)
    site.wait(url, *host, b=4)
    b.vipd.send(signal.SIGSTOP)
    third = site.serve(a, "c", 8081)
    try:
        a.kill_vipd()
        memory.write_bytes(older)
        site.start_vipd(a)
        time.sleep(seconds)
        assert site.get(url, times=4).keys() == {"a", "b"}
        site.offer(a, vip, port=8081)
        update = write(site, "fresh", ports(fresh=8099) + ports(fresh=8098), backends, haproxyGroups=["external"])
        a.spawn("update", [VIPCTL, f"--socket={a.socket}", "pool", "update", update])
        url = f"http://{a.address}:8098/"
        wait_until(lambda: {"b", "c"} <= site.get(url, times=6).keys(), "the new port has the old and the new server")
        third.kill()
        wait_until(lambda: (a.address, "8081") not in servers(site, "fresh.fresh"), "a closed port is switched off")
        assert "b" in site.get(url, times=4) and site.get(url, *host, times=4) == {"b": 4}
        # Its vipd has not heard of this, and only the source may end what HAProxy has.
        for file in site.folder(b, "offers").glob(f"*{seconds}*"):
            file.unlink()
    finally:
        third.kill()
        b.vipd.send(signal.SIGCONT)
    wait_until(lambda: (b.address, "8080") not in servers(site, "fresh.fresh"), "the withdrawn server is gone")
    site.vipctl("pool", "delete", "fresh")


def servers(site, backend):
    """Those that are switched on at the first node, and whether HAProxy holds each to be up."""
    lines = ask_haproxy(site.folder(site.a, "ingress") / "haproxy.sock", f"show servers state {backend}").splitlines()
    return {(w[4], w[18]): w[5] != "0" for w in map(str.split, lines[2:]) if w and int(w[6]) & 1 == 0}


@pytest.mark.parametrize("event", ["split", "restart"])
def test_a_backend_that_is_back_need_not_wait_for_haproxys_check(event):
    """Here HAProxy would look again after an hour. A check that asks for more than a connection has the last word."""
    with Cluster(nodes=2) as cluster:
        site = Site(cluster)
        server, url = site.serve(site.b, "c", 8081), f"http://{site.a.address}:81/"
        site.offer(site.b, "back:80", port=8081)
        services = [{"vip": "back:80", "endpoint": {"check": {"customStr": "inter 1s fall 1 downinter 1h"}}}]
        wait_until(lambda: site.client.connect_error(f"{site.b.address}:8081") is None, "the server listens")
        create(site, "back", ports(plain=81, http=82), [
            {"name": "plain", "services": services},
            {"name": "http", "customCheck": {"httpchk": True, "httpchkMiscStr": "GET /"}, "services": services}])
        site.wait(url, c=1)
        site.wait(f"http://{site.a.address}:82/", c=1)
        if event == "split":
            cluster.part([site.b])
        else:
            server.kill()
        down = {(site.b.address, "8081"): False}

        def fail():
            assert servers(site, "back.plain") == servers(site, "back.http") == down
            return True
        wait_until(fail, "HAProxy's checks fail")
        time.sleep(1.5)  # vipd has noticed it, too
        if event == "split":
            cluster.merge()
        else:
            site.serve(site.b, "c", 8081)
        site.wait(url, c=1)
        assert servers(site, "back.http") == down


def accepts(path):
    with socket.socket(socket.AF_UNIX) as s:
        return s.connect_ex(str(path)) == 0


@pytest.fixture
def own_site():
    """No pool of an earlier test ends here, which would be one more reload."""
    with Cluster(nodes=2) as c:
        yield Site(c)


def test_a_primary_that_is_withdrawn_loses_its_connections_to_the_next(own_site):
    """The next one is new, and gets the slot of the former. A reload has left one connection to an old process.
    HAProxy's master cannot be reached at first, as right after a reload."""
    site, a, b = own_site, own_site.a, own_site.b
    master = site.folder(a, "ingress") / "master.sock"
    site.offer(a, "gone:5432", "--primary", "--check=/usr/bin/true")
    backends = [{"name": "db", "protocol": "TCP", "services": [{"vip": "gone:5432"}]}]
    create(site, "gone", ports("TCP", db=86), backends)
    site.wait(f"http://{a.address}:86/", a=1)
    with connect_in(site.client.netns, (a.address, 86), PATIENCE) as old:
        site.vipctl("pool", "update", write(site, "gone", ports("TCP", db=86) + ports("TCP", db=87), backends))
        site.wait(f"http://{a.address}:87/", a=1)
        with connect_in(site.client.netns, (a.address, 86), PATIENCE) as new:
            site.wait(f"http://{a.address}:86/", a=1)
            for file in site.folder(a, "offers").glob("*gone*"):
                file.unlink()
            wait_until(lambda: not servers(site, "gone.db"), "the pool has no primary")
            wait_until(lambda: accepts(master), "the master has its socket again")
            away = master.rename(master.with_name("away"))
            site.offer(b, "gone:5432", "--primary", "--check=/usr/bin/true")
            site.wait(f"http://{a.address}:86/", b=1)
            time.sleep(0.3)
            away.rename(master)
            assert new.recv(1) == old.recv(1) == b""


@pytest.mark.long
def test_an_old_process_that_hangs_in_a_switchover_loses_its_connections_when_it_goes_on(own_site):
    site, a, b = own_site, own_site.a, own_site.b
    site.offer(a, "db:5432", "--primary", "--check=/usr/bin/true")
    backends = [{"name": "db", "protocol": "TCP", "services": [{"vip": "db:5432"}]}]
    create(site, "db", ports("TCP", db=86), backends)
    site.wait(f"http://{a.address}:86/", a=1)
    with connect_in(site.client.netns, (a.address, 86), PATIENCE) as old:
        site.wait(f"http://{a.address}:86/", a=1)
        pid = int(re.search(r"pid=(\d+)", a.run("ss -tnp state established sport = :86").stdout)[1])
        site.vipctl("pool", "update", write(site, "db", ports("TCP", db=86) + ports("TCP", db=87), backends))
        site.wait(f"http://{a.address}:87/", a=1)
        wait_until(lambda: f"pid={pid}," not in a.run("ss -ltnp").stdout, "the old process has stopped listening")
        os.kill(pid, signal.SIGSTOP)
        try:
            for file in site.folder(a, "offers").glob("*db*"):
                file.unlink()
            site.offer(b, "db:5432", "--primary", "--check=/usr/bin/true")
            site.wait(f"http://{a.address}:86/", b=1)
            time.sleep(20)  # vipd waits 9 s for an answer, for the withdrawal and for the new primary
        finally:
            os.kill(pid, signal.SIGCONT)
        assert old.recv(1) == b""


def test_the_cut_of_a_drain_ends_connections_through_a_pool(site):
    a, b = site.a, site.b
    for node in a, b:
        site.offer(node, "cut:80", *["--backup"] * (node is b))
    backends = [{"name": "cut", "protocol": "TCP", "services": [{"vip": "cut:80"}]}]
    create(site, "cut", ports("TCP", cut=88), backends)
    site.wait(f"http://{b.address}:88/", a=2)
    with connect_in(site.client.netns, (b.address, 88), PATIENCE) as old:
        site.vipctl("pool", "update", write(site, "cut", ports("TCP", cut=88) + ports("TCP", cut=89), backends))
        site.wait(f"http://{b.address}:89/", a=1)
        with connect_in(site.client.netns, (b.address, 88), PATIENCE) as new:
            site.wait(f"http://{b.address}:88/", a=1)
            site.vipctl("drain", f"{a.address}:8080", "--force", "--cut-after=1s")
            try:
                assert new.recv(1) == old.recv(1) == b""
            finally:
                site.vipctl("undrain", f"{a.address}:8080")


def test_a_drain_counts_connections_through_a_pool_of_tcp(site):
    a, b = site.a, site.b
    site.offer(a, "held:80", port=8086)
    site.serve(a, "held", 8086)
    create(site, "held", ports("TCP", held=96), [{"name": "held", "protocol": "TCP", "services": [{"vip": "held:80"}]}])
    site.wait(f"http://{b.address}:96/", held=1)
    with connect_in(site.client.netns, (b.address, 96), 5):
        site.vipctl("drain", f"{a.address}:8086", "--force")
        try:
            wait_until(lambda: [d["connections"] for d in a.api("/v1/drains")] == [1], "the drain counts it")
        finally:
            site.vipctl("undrain", f"{a.address}:8086")


@pytest.mark.long
@pytest.mark.parametrize("returns", ["without vipd", "replaced", "with a new id"])
def test_a_pool_does_not_go_back_to_a_host_that_has_lost_it(returns):
    """With ten pools, each node is the first choice of some."""
    with Cluster(nodes=2) as cluster:
        site, pools = Site(cluster), range(100, 110)
        a, b = site.a, site.b

        def served(node):
            return {port for port in pools if f":{port} " in node.run("ss -ltn").stdout}
        site.offer(a, "web:80")
        for port in pools:
            create(site, f"p{port}", ports(web=port), [{"name": "web", "services": [{"vip": "web:80"}]}], count=1)
        wait_until(lambda: served(a) ^ served(b) == set(pools), "each pool runs once")
        if returns != "with a new id":
            cluster.cut(b)
        b.kill_vipd()
        if returns != "with a new id":
            wait_until(lambda: served(a) == set(pools), "the other node has all pools")
            cluster.mend(b)
        if returns != "without vipd":
            b.start_vipd(kernel="none", masters=None, key_file=site.key, contacts=a.address, state_dir=b.dir / "new")
        wait_until(lambda: "down" not in [m["status"] for m in a.api("/v1/nodes")], "its address answers")
        time.sleep(6)
        assert served(a) == set(pools)
        assert {i["address"] for p in a.vipctl("pool", "list") for i in p["instances"]} == {a.address}


def is_healthy(site, node, pool):
    url = f"http://{node.address}:9090/_haproxy_health_check/{pool}"
    return site.client.run(["curl", "-sf", "-m2", url], check=False).returncode == 0


@pytest.mark.long
def test_a_goodbye_waits_for_a_load_balancer(site):
    site.offer(site.b, "front:80")
    create(site, "front", ports(front=97), [{"name": "front", "services": [{"vip": "front:80"}]}])
    for node in site.a, site.b:
        site.wait(f"http://{node.address}:97/", b=1)
    with concurrent.futures.ThreadPoolExecutor(1) as threads:
        goodbye = threads.submit(site.a.vipctl, "goodbye")
        try:
            wait_until(lambda: not is_healthy(site, site.a, "front"), "the health URL fails")
            with unless_stalled():
                assert not concurrent.futures.wait([goodbye], 10).done
                assert site.get(f"http://{site.a.address}:97/") == {"b": 1}
                assert not goodbye.result()["hands_over"]
        finally:
            site.vipctl("undrain")


@pytest.mark.long
def test_a_node_that_is_cut_off_from_all_servers_says_so():
    """Not for a pool that has a server on this side, or whose servers fail for all."""
    with Cluster(nodes=2) as cluster:
        site = Site(cluster)
        a, b = site.a, site.b
        site.offer(a, "near:80")
        site.offer(b, "far:80")
        near, far = ({"name": name, "services": [{"vip": f"{name}:80"}]} for name in ("near", "far"))
        create(site, "far", ports(far=81), [far])
        create(site, "both", ports(near=82, far=83), [near, far])
        site.offer(a, "stopped:80", port=8081)
        create(site, "stopped", ports(stopped=84), [{"name": "stopped", "services": [{"vip": "stopped:80"}]}])
        for port in 81, 83:
            site.wait(f"http://{a.address}:{port}/", b=1)
        time.sleep(8)
        assert is_healthy(site, b, "stopped")
        cluster.part([b])
        wait_until(lambda: not is_healthy(site, a, "far"), "the health URL fails", 40)
        assert is_healthy(site, a, "both") and is_healthy(site, a, "stopped")
        cluster.merge()
        wait_until(lambda: is_healthy(site, a, "far"), "it passes again")


def test_an_address_for_machines_without_vipd(site):
    """The backend has the same port at its node's address."""
    site.offer(site.a, "one:8080")
    site.offer(site.b, "two:90")
    assert "created expose-10-0-0-100" in site.vipctl("expose", "one:8080", "--address", f"{ADDRESS}/24")
    site.wait(f"http://{ADDRESS}:8080/", a=2)
    for node in site.a, site.b:  # one of them has the address
        wait_until(lambda n=node: n.vipctl("why", f"http://{ADDRESS}:8080")[0]["ok"], "why finds the address open")
    assert "updated" in site.vipctl("expose", "two:90", f"--address={ADDRESS}/24")
    site.wait(f"http://{ADDRESS}:90/", b=2)
    site.wait(f"http://{ADDRESS}:8080/", a=2)
    endpoints = site.vipctl("pool", "endpoints", "expose-10-0-0-100").splitlines()
    assert [row.split()[1:] for row in endpoints[1:3]] == [[port, ADDRESS, "-"] for port in ("8080", "90")], endpoints
    site.vipctl("expose", "two:90", "--address=fd00:aa::100/64")
    site.wait("http://[fd00:aa::100]:90/", b=2)
    assert "has port 90 already" in site.a.vipctl("expose", "one:90", f"--address={ADDRESS}", json=False).stderr


def test_a_drain_moves_pools_and_their_addresses(site):
    address, nodes = "10.0.0.101", (site.a, site.b)

    def holders():
        return [n for n in nodes if f" {address}/" in n.run("ip -o address").stdout]

    def states():
        [pool] = [p for p in site.a.vipctl("pool", "list") if p["name"] == "expose-10-0-0-101"]
        return {i["address"]: i["state"] for i in pool["instances"]}
    for node in nodes:
        site.offer(node, "both:91")
    site.vipctl("expose", "both:91", f"--address={address}/24")
    wait_until(lambda: list(states().values()) == ["runs"] * 2 and len(holders()) == 1,
               "both run it, and one has the address")
    [first] = holders()
    [second] = set(nodes) - {first}
    site.vipctl("drain", "--force", node=first)
    wait_until(lambda: holders() == [second] and states().get(first.address) != "runs", "pool and address have moved")
    site.wait(f"http://{address}:91/", **{"ab"[nodes.index(second)]: 4})
    # With no other node left, it runs on drained ones.
    site.vipctl("drain", "--force", node=second)
    wait_until(lambda: list(states().values()) == ["runs"] * 2, "both run it again")
    assert holders() == [second]
    for node in nodes:
        site.vipctl("undrain", node=node)


@pytest.mark.long
def test_a_drain_waits_for_the_pools_that_leave(site):
    site.offer(site.b, "last:92")
    site.vipctl("expose", "last:92", "--address=10.0.0.102/24")
    for node in site.a, site.b:
        wait_until(lambda n=node: ":92 " in n.run("ss -ltn").stdout, f"{node.name} runs the pool")
    said = site.vipctl("drain", "--force", "--wait")
    assert "Pools that are still leaving: " in said and "expose-10-0-0-102" in said
    assert ":92 " not in site.a.run("ss -ltn").stdout
    site.vipctl("undrain")


@pytest.mark.long
def test_the_last_node_starts_its_pool_after_an_undrain():
    with Cluster(nodes=3) as cluster:
        sites = Sites(cluster).start()
        last, other = sites.public, sites.add_public(cluster.nodes[2]).public

        def runs():
            return ":443 " in last.run("ss -ltn").stdout
        sites.run_app("web", 8080)
        sites.expose("web:8080", SHOP)
        sites.vipctl("drain", "--wait", node=last)
        assert not runs()
        for node in other, sites.private:
            cluster.cut(node)
        wait_until(lambda: "this node is cut off" in last.vipd.output(), "it has lost all others")
        assert not runs()
        sites.vipctl("undrain", node=last)
        wait_until(runs, "the pool runs")
