# SPDX-License-Identifier: GPL-2.0-or-later
"""vipctl expose and unexpose, without Mesos: with HAProxy and an authority, and what they must leave alone."""
import concurrent.futures
import json
import re
import subprocess
import time

import pytest
from authority import Authority
from cluster import VIPCTL, Cluster, wait_until
from public import make_autocert, start_haproxy
from timing import unless_stalled
from web_server import web_server

ADDRESS = "10.0.0.100"
SHOP, BLOG = "shop.example.com", "blog.example.com"
# Seconds: no certificate is due by its age.
VALIDITY = 86400
MESOS_WORDS = re.compile(r"slave|marathon|mesos|\btasks?\b|\bagent|framework|\bmaster|dc/os", re.I)


def vipctl(node, *args, status=0):
    """What it prints, which has no word of Mesos."""
    done = node.run([VIPCTL, f"--socket={node.socket}", *args], check=False, timeout=150)
    said = done.stdout + done.stderr
    assert status is None or done.returncode == status, said
    assert not MESOS_WORDS.search(said) or "--marathon-lb" in args, said
    return said


def documents(node):
    return {pool["name"]: pool["document"] for pool in node.vipctl("pool", "list")}


def names(node, pool="public"):
    return {b["name"]: b["services"][0]["vip"] for b in documents(node)[pool]["haproxy"]["backends"]}


def write_pool(node, action, document):
    node.run([VIPCTL, f"--socket={node.socket}", "pool", action, "-"], input=json.dumps(document))


class Site:
    """The nodes `a` and `b` offer a web server each, as a:80 and b:80. Clients are on a machine without vipd."""

    def __init__(self, cluster):
        self.cluster, self.client, (self.a, self.b) = cluster, cluster.master, cluster.nodes
        self.key, self.authority = cluster.new_key(), Authority(cluster, VALIDITY)
        for node, name in zip(cluster.nodes, "ab"):
            node.spawn(f"web-{name}", web_server(name, node.address, 8080))
            (node.dir / "web.conf").write_text(
                f"[web]\nvip = {name}:80\nport = 8080\n[db]\nvip = {name}:90\nport = 8080\n")

    def start(self, node, program=None, **options):
        if node.vipd:
            node.stop_vipd()
        command = node.vipd_command(
            kernel="none", masters=None, key_file=self.key, contacts=self.a.address, services_dir=node.dir,
            offers_dir=node.dir / "offers", ingress_dir=node.dir / "ingress", acme_directory=self.authority.url,
            **options)
        if program:
            command[command.index("--config") - 1] = program
        node.vipd = node.spawn(f"vipd-{node.name}", command)
        node.vipd.wait_listening(node.socket)

    def make_public(self, node, **options):
        (node.dir / "ingress").mkdir()
        make_autocert(node, node.dir / "ingress")
        self.start(node, **options)
        start_haproxy(node, node.dir / "ingress")

    def wait_public(self, n):
        wait_until(lambda: all(p["nodes"] == n for node in self.cluster.nodes for p in node.vipctl("pool", "list")),
                   f"all know {n} public nodes")

    def wait_public_for(self, pool, n):
        wait_until(lambda: all({p["name"]: p["nodes"] for p in node.vipctl("pool", "list")}.get(pool) == n
                               for node in self.cluster.nodes), f"all know {n} nodes of {pool}")

    def resolve(self, host, address):
        self.client.run(["curl", "-sf", "--retry-connrefused", "--retry", "20", "-d",
                         json.dumps({"host": host, "addresses": [address]}), "http://127.0.0.1:8055/add-a"])

    def get(self, url, address):
        """As a browser: it follows redirects, and trusts only the authority."""
        return self.client.run(["curl", "-sfL", "-m", "5", "--cacert", self.authority.dir / "root.pem", "--connect-to",
                                f"::{address}:", "-w", "%{url_effective}", url], check=False).stdout.split()

    def status(self, address, *request):
        return int(self.client.run(["curl", "-skm5", "-o/dev/null", "--connect-to", f"::{address}:", "-w%{http_code}",
                                    *request], check=False).stdout)

    def wait(self, url, address, *answer):
        wait_until(lambda: self.get(url, address)[:len(answer)] == list(answer), f"{url} at {address} answers {answer}")


@pytest.fixture
def site():
    with Cluster(nodes=2) as cluster:
        yield Site(cluster)


PUBLIC = {"ingress_public": "yes", "acme_accept_terms": "yes"}


@pytest.mark.long
def test_names_with_certificates_and_an_address(site):
    a, b = site.a, site.b
    for node in a, b:
        site.make_public(node, **PUBLIC)
    site.cluster.wait_members([a, b])
    for host in SHOP, BLOG, "box.example.com":
        site.resolve(host, ADDRESS)
    vipctl(a, "expose", "b:90", f"--address={ADDRESS}/24")
    site.wait_public(2)
    pool = "expose-10-0-0-100"

    said = vipctl(a, "expose", "a:80", "--https", "https://Shop.Example.com/", "--address", f"{ADDRESS}/24")
    assert f"https://{SHOP} leads to a:80" in said and f"{a.address}, {b.address}\n" in said, said
    assert f"DNS must point {SHOP} to {ADDRESS}\n" in said and "warning" not in said, said
    # The command has waited for the certificate.
    assert len({site.authority.serial(node, SHOP) for node in (a, b)}) == 1
    site.wait(f"http://{SHOP}/x?y", ADDRESS, "a", f"https://{SHOP}/x?y")
    assert vipctl(a, "expose", "a:80", "--https", SHOP).startswith(f"unchanged {pool}, version 2\n")

    assert f"DNS must point {BLOG} to {ADDRESS}\nThat address is private" in vipctl(
        b, "expose", "a:80", "--https", BLOG)
    assert f"{BLOG} no longer leads to a:80" in vipctl(b, "expose", "b:80", "--https", BLOG)
    for address in ADDRESS, a.address, b.address:
        site.wait(f"https://{BLOG}/", address, "b")
    for request in ([f"https://{SHOP}/"], [f"http://{SHOP}/"], [f"https://{SHOP}/", "-dx"],
                    [f"https://{BLOG}/", f"-HHost: {SHOP}"]):
        assert site.status(a.address, *request) == site.status(b.address, *request) == 403
        assert site.status(ADDRESS, *request) not in (0, 403)
    assert f"a request by {ADDRESS}:443 gets status 200" in vipctl(a, "why", f"https://{SHOP}/", status=None)

    vipctl(b, "pool", "create", "--labels")
    vipctl(b, "offer", "box:80", "--port=8080", "--host=box.example.com", f"--dir={b.dir}/offers")
    site.wait("https://box.example.com/", ADDRESS, "b")
    for command in "pool list", f"pool status {pool}", f"why --all http://{SHOP}/", "why --all https://box.example.com":
        assert pool in vipctl(a, *command.split(), status=None)

    assert f"{SHOP} no longer leads to a:80" in vipctl(a, "unexpose", SHOP)
    site.wait(f"https://{SHOP}/", ADDRESS, f"https://{SHOP}/")  # no body
    site.wait(f"https://{BLOG}/", ADDRESS, "b")
    site.wait(f"http://{ADDRESS}:90/", ADDRESS, "b")


@pytest.mark.long
def test_each_cause_is_told_with_its_fix(site):
    a, b = site.a, site.b
    expose = "expose", "a:80", "--https", SHOP
    site.start(a, ingress_public="yes")
    site.start(b)
    site.cluster.wait_members([a, b])
    assert "install the package vipd-ingress" in a.vipd.output()
    said = vipctl(b, *expose, status=1)
    assert "vipd-ingress" in said and "vipctl join --public --accept-terms" in said, said
    for command in ("pool", "status", "public"), ("why", f"https://{SHOP}"):
        assert "vipctl join --public" in " ".join(vipctl(b, *command, status=1).split())
    wait_until(lambda: "vipctl join --public" in str(b.status()["problems"]), "the problem has the fix")

    site.make_public(a, ingress_public="yes")
    wait_until(lambda: b.vipctl("pool", "status", "public", json=False).returncode == 0,
               "the new public node serves it")
    said = vipctl(b, *expose, status=1)
    assert f"{a.address} serves {SHOP} with a self-signed" in said and "vipctl join --accept-terms" in said, said

    said = vipctl(b, *expose, f"--address={site.client.address}/24", status=1)
    assert f"no public node has the address {site.client.address}: another machine has it" in said, said
    vipctl(b, *expose, f"--address={ADDRESS}/24", status=1)

    # The authority finds nobody at port 80. The name that fails first does not hide the other one.
    for host in SHOP, BLOG:
        site.resolve(host, b.address)
    site.start(a, **PUBLIC)
    wait_until(lambda: "no new certificate for" in vipctl(b, "pool", "status", "public", status=None),
               "an order has failed")
    for host in BLOG, SHOP:
        said = vipctl(b, "expose", "a:80", "--https", host, status=1)
        assert f"got no certificate for {host}: " in said and f"vipctl pool renew {host}" in said, said
        assert f"DNS must point the name to {ADDRESS}" in said


@pytest.mark.long
def test_a_silent_public_node_is_no_evidence_of_a_firewall(site):
    a, b = site.a, site.b
    site.make_public(a, **PUBLIC)
    site.start(b)
    site.cluster.wait_members([a, b])
    site.resolve(SHOP, a.address)
    wait_until(lambda: b.vipctl("expose", "a:80", "--https", SHOP, json=False).returncode == 0, "the site works", 60)
    site.cluster.close_port(443, [b])
    said = vipctl(b, "expose", "a:80", "--https", SHOP, status=1) + vipctl(b, "why", f"https://{SHOP}", status=1)
    assert "its certificate is not known" in said and "firewall" not in said, said


def test_another_machine_has_the_address_of_a_port(site):
    site.make_public(site.a, ingress_public="yes")
    # The command waits only 5 s for a node that has just started.
    command = "expose", "a:90", f"--address={site.client.address}/24"
    wait_until(lambda: "another machine has it" in vipctl(site.a, *command), "the command warns")
    assert f"vipctl unexpose {site.client.address}:90" in vipctl(site.a, *command)


@pytest.mark.parametrize("public", [False, True])
def test_the_address_of_a_host_stays_its_own(site, public):
    a, b = site.a, site.b
    a.run("ip address add 10.0.0.201/32 dev eth0 valid_lft 900 preferred_lft 900")  # as by DHCP
    site.make_public(a, ingress_public="yes")
    pool = {"name": "early", "address": ADDRESS, "role": "nobody", "haproxy": {}}
    write_pool(a, "create", pool)
    for address in ADDRESS, "10.0.0.202":
        b.run(f"ip address add {address}/24 dev eth0")
    site.make_public(b, ingress_public="yes") if public else site.start(b)
    site.cluster.wait_members([a, b])
    vipctl(a, "expose", "a:80", "--https", SHOP, status=1)  # it has no certificate
    site.wait_public_for("public", 1 + public)
    before = documents(a)
    for address, owner in ("10.0.0.201", a), ("10.0.0.202", b):
        for node, options in (a, ["--https", SHOP]), (b, []):
            said = " ".join(vipctl(node, "expose", "a:90", *options, f"--address={address}/24", status=1).split())
            assert f"is an address of the node {owner.address} itself" in said, said
    assert documents(a) == before

    # While a host reboots, nobody answers for its addresses.
    b.stop_vipd()
    b.run(f"ip address del {ADDRESS}/24 dev eth0")
    vipctl(a, "unexpose", SHOP, status=int(public))  # Its HAProxy serves on.
    file = a.dir / "pool.json"
    file.write_text(json.dumps({**pool, "role": "slave_public", "count": 2}))
    vipctl(a, "pool", "update", file, status=None)
    wait_until(lambda: "another node has it as" in vipctl(a, "pool", "status", "early", status=None), "it says why")
    assert ADDRESS not in a.run("ip -o address").stdout


def test_a_change_that_stops_a_site_is_taken_back(site):
    a, expose = site.a, ("expose", "a:80", "--https", SHOP)

    def takes_back(address, *command):
        before = documents(a)
        assert "taking the change back" in vipctl(a, *command, status=1)
        assert documents(a) == before and site.status(address, f"https://{SHOP}/") == 200
    site.make_public(a, **PUBLIC)
    site.resolve(SHOP, a.address)
    vipctl(a, *expose)
    takes_back(a.address, *expose, f"--address={site.client.address}/24")
    takes_back(a.address, *expose, "--grpc")

    # A new site has stopped nothing. Its address goes with it.
    for undo in ("unexpose", BLOG), ("expose", "a:80", "--https", BLOG, "--address=all", "--certificate=none.pem"):
        said = vipctl(a, "expose", "a:80", "--https", BLOG, f"--address={site.client.address}/24", status=1)
        assert "taking" not in said and BLOG in names(a), said
        assert "no longer has the address" in vipctl(a, *undo, status=None) and "address" not in documents(a)["public"]

    vipctl(a, *expose, f"--address={ADDRESS}/24")
    a.spawn("database", web_server("db", "0.0.0.0", 90))
    wait_until(lambda: ":90 " in a.run("ss -ltn").stdout, "a program has the port")
    said = vipctl(a, "expose", "a:90", f"--address={ADDRESS}/24", status=1)
    assert "taking" not in said and f"To undo it: vipctl unexpose {ADDRESS}:90" in said
    assert site.status(ADDRESS, f"https://{SHOP}/") == 200
    vipctl(a, "unexpose", f"{ADDRESS}:90")
    # DNS may point to an address that a node has.
    vipctl(a, *expose, "--address=all")
    assert site.status(ADDRESS, f"https://{SHOP}/") == 200


def test_expose_and_drain_name_the_public_addresses(site):
    a, b = site.a, site.b
    for n, node in enumerate((a, b), 11):
        node.run("ip -batch -", input="link add pub type veth peer name nowhere\nlink set pub up\nlink set nowhere up\n"
                 f"address add 203.0.113.{n}/24 dev pub\nroute replace default via 203.0.113.1\n")
        site.make_public(node, node_address=node.address, **PUBLIC)
    site.cluster.wait_members([a, b])
    site.resolve(SHOP, a.address)
    vipctl(a, "pool", "create", "--labels")
    site.wait_public(2)
    said = vipctl(a, "expose", "a:80", "--https", SHOP)
    assert said.endswith(f"DNS must point {SHOP} to 203.0.113.11, 203.0.113.12\n"), said

    assert "warning" not in vipctl(a, "drain", f"{b.address}:8080", status=None)
    warning = "warning: pool public will close its ports at 203.0.113.12"
    assert warning in vipctl(b, "drain", status=None)
    wait_until(lambda: a.vipctl("pool", "list")[0]["nodes"] == 1, "the other node knows")
    assert "warning" not in vipctl(a, "drain", status=None), "the last node keeps the pool"
    assert vipctl(a, "undrain") == f"{a.address} is no longer drained.\n"


def test_the_first_order_waits_for_a_node_that_has_just_become_public(site):
    """That one takes no pool for 3 s, and the authority connects to it."""
    a, b = site.a, site.b
    site.make_public(a, **PUBLIC)
    site.resolve(SHOP, b.address)
    vipctl(a, "expose", "a:90", "--on=0.0.0.0:91")
    wait_until(lambda: ":91 " in a.run("ss -ltn").stdout, "the first node takes pools")
    site.make_public(b, **PUBLIC)
    site.wait_public(2)
    assert f"certificate: {a.address}, {b.address}\n" in vipctl(a, "expose", "a:80", "--https", SHOP)


@pytest.mark.long
def test_the_ports_change_hands(site):
    """A pool that is deleted serves for 12 s more."""
    a = site.a
    site.make_public(a, **PUBLIC)
    site.resolve(SHOP, a.address)
    vipctl(a, "expose", f"{a.address}:8080", "--on=0.0.0.0:80")
    site.wait(f"http://{SHOP}/", a.address, "a")
    vipctl(a, "unexpose", "0.0.0.0:80")
    assert f"DNS must point {SHOP} to {a.address}\n" in vipctl(a, "expose", "a:80", "--https", SHOP)
    assert vipctl(a, "unexpose", SHOP).startswith("deleted public")
    wait_until(lambda: not re.search(":(80|443) ", a.run("ss -ltn").stdout), "the ports are free", timeout=60)


# ---- documents: no node is public, so the commands do not wait ----

@pytest.fixture(scope="module")
def private_cluster():
    with Cluster(nodes=2) as cluster:
        key = cluster.new_key()
        for node in cluster.nodes:
            (node.dir / "web.conf").write_text("[web]\nvip = web:80\n[other]\nvip = other:80\n[db]\nvip = db:90\n")
            node.start_vipd(kernel="none", masters=None, key_file=key, contacts=cluster.nodes[0].address,
                            services_dir=node.dir)
        cluster.wait_members(cluster.nodes)
        for node in cluster.nodes:
            wait_until(lambda n=node: all(f"{v}.vip" in str(n.vipctl("vips")) for v in ("web", "other", "db")),
                       "it has the VIPs")
        yield cluster


@pytest.fixture
def node(private_cluster):
    node = private_cluster.nodes[0]
    for name in documents(node):
        node.vipctl("pool", "delete", name)
    wait_until(lambda: not documents(private_cluster.nodes[1]), "no node has pools")
    return node


def expose_name(node, host, *options, vip="web:80"):
    return vipctl(node, "expose", vip, "--https", host, *options, status=1)


def test_two_people_at_the_same_time(private_cluster, node):
    hosts = [f"h{i}.example.com" for i in range(6)]
    since = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(hosts)) as threads:
        for said in threads.map(expose_name, private_cluster.nodes * 3, hosts):
            assert "no node serves" in said, said
    # A change must reach the other node within the half second for which a command watches it.
    with unless_stalled(since):
        wait_until(lambda: all(set(names(n)) == set(hosts) for n in private_cluster.nodes), "all names are there")


def test_what_is_no_host_name(node):
    for text, why in (("a.*.example.com", "star"), ("shop", "no host name"), ("10.0.0.1", "no host name"),
                      ("", "no host name"), ("https://a.example.com/shop?x", "path"), ("a.example.com:8443", "port"),
                      ('a"b.example.com', "no host name")):
        assert why in vipctl(node, "expose", "web:80", f"--https={text}", status=2)
    for options in ([], ["--https"], ["--https", SHOP, "--on=0.0.0.0:80"], ["--https", SHOP, "--https", BLOG]):
        assert "Usage" in vipctl(node, "expose", "web:80", *options, status=2)
    assert not documents(node)


@pytest.mark.quick
def test_every_form_warns_of_a_missing_vip_runs_twice_and_is_undone(node):
    assert "there is no TCP VIP wbe:80" in expose_name(node, SHOP, vip="wbe:80")
    for option, name in ("--on=0.0.0.0:81", "0.0.0.0:81"), ("--address=fd00:aa:0::100/64", "[fd00:aa::100]:90"):
        assert "there is no TCP VIP bd:90" in vipctl(node, "expose", "bd:90", option)
        assert f"vipctl unexpose {name}" in vipctl(node, "expose", "db:90", option, status=1)
        assert vipctl(node, "unexpose", name).startswith("deleted")
        assert "warning" not in vipctl(node, "expose", "db:90", option)
        assert node.vipctl("expose", "db:90", option)["changed"] is False
    [backend] = documents(node)["expose-81"]["haproxy"]["backends"]
    assert backend["services"][0]["endpoint"]["address"] == "db.vip.internal"
    assert f"{SHOP} leads to wbe:80" in vipctl(node, "unexpose", BLOG, status=1)
    assert vipctl(node, "unexpose", SHOP.upper()).startswith("deleted public")


def test_it_says_that_udp_is_left_out(node):
    (node.dir / "udp.conf").write_text("[both]\nvip = db:90\nprotocol = udp\n[only]\nvip = time:123\nprotocol = udp\n")
    wait_until(lambda: "time.vip" in str(node.vipctl("vips")), "it has the VIPs")
    for port, vip in enumerate(["db:90", "time:123", "web:80"], 81):
        said = " ".join(vipctl(node, "expose", vip, f"--on=0.0.0.0:{port}").split())
        assert ("outside clients get only TCP" in said) == (vip != "web:80")
    (node.dir / "udp.conf").unlink()
    wait_until(lambda: "time.vip" not in str(node.vipctl("vips")), "the VIPs have gone")


@pytest.mark.parametrize("where", ["--address=10.0.0.100/24", "--on=0.0.0.0:81"])
def test_a_port_is_only_for_the_networks_that_it_allows(node, where):
    vipctl(node, "expose", "db:90", where, "--allow=192.0.2.0/24", status=None)
    [document] = documents(node).values()
    assert [backend.get("allow") for backend in document["haproxy"]["backends"]] == [["192.0.2.0/24"]]


def test_trusted_proxies_need_a_site(node):
    assert "no site is exposed yet" in vipctl(node, "expose", "--trusted-proxies=10.0.8.0/24", status=1)
    assert not documents(node)
    expose_name(node, SHOP)
    before = documents(node)
    vipctl(node, "expose", "--trusted-proxies", "10.0.8.0/24")
    assert documents(node) == {"public": before["public"] | {"trustedProxies": ["10.0.8.0/24"]}}
    vipctl(node, "expose", "--trusted-proxies=none")
    assert documents(node) == before


def test_names_share_one_address(node):
    expose_name(node, SHOP, "--address=10.0.0.99/24")
    assert "10.0.0.99/24 stops answering" in expose_name(node, SHOP, f"--address={ADDRESS}/32")
    assert "stops answering" not in expose_name(node, SHOP, f"--address={ADDRESS}/24")
    assert "vipctl join --public --accept-terms" in expose_name(node, BLOG)
    assert f"clients use {ADDRESS}/24" in expose_name(node, BLOG, "--address=10.0.0.101/24")
    vipctl(node, "expose", "db:90", f"--address={ADDRESS}")
    assert "has port 80 already, for host names" in vipctl(node, "expose", "web:80", f"--address={ADDRESS}", status=1)
    assert {name: d["address"] for name, d in documents(node).items()} == {"public": f"{ADDRESS}/24"}
    for host in SHOP, BLOG:
        vipctl(node, "unexpose", host)
    assert [f["bindPort"] for f in documents(node)["public"]["haproxy"]["frontends"]] == [90]


def test_a_site_keeps_its_address(node):
    def listed():
        return {site["name"]: site["options"] for site in node.vipctl("expose") if not site["edited"]}
    option, admin = f"--address={ADDRESS}/24", f"{SHOP}/admin"
    expose_name(node, SHOP)
    write_pool(node, "update", {**documents(node)["public"], "address": f"{ADDRESS}/24"})  # as 0.3.0 wrote it
    assert listed() == {SHOP: ""}
    expose_name(node, SHOP, option)
    expose_name(node, admin)
    expose_name(node, SHOP, "--address=all")
    assert listed() == {SHOP: "", admin: option}
    assert "--address=all" in vipctl(node, "unexpose", admin, status=1)


@pytest.mark.parametrize("option, pool", [("--labels", "public"), ("--marathon-lb", "marathon-lb")])
def test_names_join_the_pool_of_labels(node, option, pool):
    vipctl(node, "pool", "create", option, "--ports=6379")
    before = documents(node)
    node.vipctl("expose", "web:80", "--https", SHOP)
    assert names(node, pool) == {SHOP: "web:80"}
    assert node.vipctl("pool", "create", "--labels")["changed"] is False
    node.vipctl("unexpose", SHOP)
    assert documents(node) == before and list(before) == [pool]


def test_pools_of_people_are_left_alone(node):
    def refuses(words, *command):
        before = documents(node)
        assert words in vipctl(node, *command, status=1)
        assert documents(node) == before
    expose = "expose", "other:80", "--https", BLOG
    write_pool(node, "create", {"name": "mine", "haproxy": {"frontends": [{"bindPort": 443, "protocol": "HTTPS"}]}})
    for command in expose, ("pool", "create", "--labels"):
        refuses("pool mine has port 443 already", *command)
    node.vipctl("pool", "delete", "mine")
    vipctl(node, "expose", "web:80", "--on=0.0.0.0:80")
    refuses("vipctl unexpose 0.0.0.0:80", *expose)
    vipctl(node, "unexpose", "0.0.0.0:80")

    expose_name(node, SHOP)
    vipctl(node, "expose", "db:90", f"--address={ADDRESS}/24")
    for document in documents(node).values():
        write_pool(node, "update", {**document, "count": 1})
    for command in expose, ("unexpose", SHOP), ("unexpose", f"{ADDRESS}:90"):
        refuses("Somebody wrote or edited it", *command)
    # As in earlier releases, a port is added to an edited pool.
    vipctl(node, "expose", "db:91", f"--address={ADDRESS}/24")
    assert documents(node)["expose-10-0-0-100"]["count"] == 1
    assert names(node, "expose-10-0-0-100") == {"port-90": "db:90", "port-91": "db:91"}


def test_an_update_names_what_it_removes(node):
    expose_name(node, SHOP)
    file = node.dir / "old.json"
    file.write_text(json.dumps(documents(node)["public"]))
    expose_name(node, BLOG, f"--address={ADDRESS}/24")
    said = vipctl(node, "pool", "update", file)
    assert re.findall("removes the (.*)", said) == [f"backend {BLOG}", f"address {ADDRESS}/24"], said


def test_the_help_has_no_word_of_mesos():
    for command in "expose", "unexpose", "pool":
        said = subprocess.run([VIPCTL, command, "--help"], text=True, check=True, stdout=subprocess.PIPE).stdout
        assert not MESOS_WORDS.search(said.replace("--marathon-lb", "")), said


@pytest.mark.long
def test_a_pool_leaves_a_stopped_database_its_port(site):
    node = site.a
    (node.dir / "db.conf").write_text("[pg]\nvip = pg:5432\nprimary = yes\ncheck = /bin/true\n")
    site.make_public(node, **PUBLIC)
    site.start(site.b)
    vipctl(node, "expose", "pg:5432", "--on=0.0.0.0:5432", status=None)
    wait_until(lambda: "belongs to a server of this host" in vipctl(node, "status", status=None), "status says why")
    assert not node.run("ss -Hltn sport = :5432").stdout
    (node.dir / "db.conf").unlink()
    wait_until(lambda: node.run("ss -Hltn sport = :5432").stdout, "the pool has the port")
