# SPDX-License-Identifier: GPL-2.0-or-later
"""Every node says of a site what its visitor gets. curl is the visitor."""
import collections
import datetime
import json
import re
import time
import types

import pytest
from cluster import HELLOWORLD, VIPCTL, ask_vipd, listening_ports, wait_until
from public import Public
from sites import DAY, SHOP, Signer, Sites


@pytest.fixture
def sites(own_cluster):
    s = Sites(own_cluster).start()
    s.run_app("web", 8080)
    return s


def wait_standing(nodes, standing, words="", site=SHOP):
    """In the status, its problems and the metrics. Returns the last node's status."""
    def agrees(node):
        status = node.status()
        found = [s for s in status["sites"]["list"] if s["site"] == site]
        assert [s["standing"] for s in found] == [standing] and words in (found[0]["text"] or ""), status["sites"]
        problems = [p["id"] for p in status["problems"]["list"] if site in p["objects"]]
        assert problems == [f"site-{standing}"] * (standing in ("down", "degraded"))
        assert standing != "down" or status["verdict"] == "problem"
        assert f'site="{site}",standing="{standing}"}} 1' in ask_vipd(node.socket, "/metrics")[1].decode()
        return status
    return [wait_until(lambda n=n: agrees(n), f"{n.name} says that {site} is {standing}", 40, 0.1) for n in nodes][-1]


def culprits(status):
    """The hosts that cause the problems in this status. The node whose status it is appears as "here"."""
    problems = status["problems"]["list"]
    return {host for p in problems for host in p["caused_on"] + ["here"] * p["caused_here"]}


def write_certificate(sites, seconds):
    text = "".join(sites.signer.issue("*.example.com", until=datetime.timedelta(seconds=seconds)))
    (sites.secrets / "new").write_text(text)
    (sites.secrets / "new").rename(sites.secrets / "wild.pem")


@pytest.mark.quick
def test_a_site_without_a_server_is_a_problem_everywhere(sites):
    nodes, offers = sites.cluster.nodes, f"--dir={sites.private.dir}/offers"
    sites.expose("web:8080", SHOP)
    wait_standing(nodes, "ok")
    sites.vipctl("withdraw", "web:8080", offers)
    wait_standing(nodes, "down", "no server")
    assert sites.public.address not in culprits(sites.private.status())
    assert sites.curl("/").status == 503
    assert sites.vipctl("status", status=1).startswith(f"PROBLEM: 1 site is down: {SHOP}")
    for name in SHOP, "public":
        assert "no service matches" in sites.vipctl("why", name, status=1)
    wait_until(lambda: "site is down: " in sites.vipctl("events", SHOP), "the outage is an event")
    sites.vipctl("offer", "web:8080", offers)
    wait_standing(nodes, "ok")
    wait_until(lambda: "(was: a site is down)" in sites.vipctl("events", SHOP), "and so is its end")


@pytest.mark.long
def test_its_certificate_is_damaged_and_then_expires(sites):
    nodes = sites.cluster.nodes
    sites.expose("web:8080", SHOP)
    (sites.secrets / "wild.pem").write_text("half a file")
    wait_standing(nodes, "degraded", "keeps the certificate from before")
    assert sites.curl("/").status == 200
    write_certificate(sites, 15)
    wait_standing(nodes, "ok")
    assert culprits(wait_standing(nodes, "down", "has expired")) == {sites.public.address}
    assert sites.curl("/").error == 60
    write_certificate(sites, 86400)
    wait_standing(nodes, "ok")


@pytest.mark.long
def test_its_chain_is_wrong_and_then_expires(sites):
    def renew(signer, chain):
        (sites.secrets / "new").write_text(chain.root.join(signer.issue("*.example.com")))
        (sites.secrets / "new").rename(sites.secrets / "wild.pem")
    sites.expose("web:8080", SHOP)
    good, expired = Signer("good", sites.signer), Signer("expired", sites.signer, -DAY / 2)
    for signer, chain, words in (expired, good, "another issuer"), (expired, expired, "issuer's certificate has"):
        renew(signer, chain)
        wait_standing([sites.private], "degraded", words)
        assert sites.curl("/").status == 200
    brief = Signer("brief", sites.signer, datetime.timedelta(seconds=15))
    renew(brief, brief)
    wait_standing([sites.private], "ok")
    wait_standing([sites.private], "down", "has expired")
    assert sites.curl("/").error == 60


@pytest.mark.long
def test_the_application_answers_only_with_errors(sites):
    def visit(path, status):
        assert sites.curl(path).status == status
        return sites.private.status()["sites"]["list"][0]["standing"]
    sites.expose("web:8080", SHOP)
    wait_until(lambda: visit("/status?n=500", 500) == "degraded", "the errors show", 40, 0.3)
    assert culprits(wait_standing([sites.private], "degraded", "500 or above")) == {"here"}
    wait_until(lambda: visit("/status?n=500", 500) and visit("/", 200) == "ok",
               "one broken page does not count", 40, 0.3)


@pytest.mark.long
def test_a_firewall_on_the_public_node_keeps_it_from_the_application(sites):
    """The public node must be among the causes of the site's problem, because the application works."""
    def is_blamed():
        return any(p["id"] == "site-down" and sites.public.address in p["caused_on"]
                   for p in sites.private.status()["problems"]["list"])
    sites.expose("web:8080", SHOP)
    wait_standing([sites.private], "ok")
    sites.public.run("ip rule add ipproto tcp dport 8080 blackhole")
    wait_until(is_blamed, "the public node is the cause", 90, 0.5)


@pytest.mark.long
def test_one_path_fails_and_then_nobody_has_the_address(sites):
    api = sites.run_app("api", 8081)
    sites.expose("web:8080", SHOP, "--address=10.0.0.100/24")
    sites.expose("api:8081", f"{SHOP}/api")
    api.kill()
    assert culprits(wait_standing(sites.cluster.nodes, "degraded", "stopped listening")) == {"here"}
    at_address = types.SimpleNamespace(address="10.0.0.100")
    assert [sites.curl(path, at=at_address).status for path in ("/", "/api")] == [200, 503]
    sites.public.stop_vipd()
    wait_standing([sites.private], "down", "no node serves its address 10.0.0.100")
    wait_until(lambda: "10.0.0.100" not in sites.public.run("ip address").stdout, "its lease has ended", 3)


@pytest.mark.long
def test_a_label_makes_a_site_that_waits_for_its_certificate(sites):
    sites.vipctl("pool", "create", "--labels")
    (sites.private.dir / "offers/blog.conf").write_text("[blog]\nvip = blog:8080\nhost = blog.example.org\n")
    assert wait_standing(sites.cluster.nodes, "unsure", "self-signed", "blog.example.org")["verdict"] == "ok"
    sites.apps["web"].kill()
    wait_standing(sites.cluster.nodes, "down", "stopped listening", "blog.example.org")


def create_large_pool(sites, routes, vips, **frontend):
    """`routes` has the backend of each host name, and `vips` the VIP of each backend."""
    file = sites.cluster.dir / "large.json"
    file.write_text(json.dumps({"name": "large", "count": 1, "haproxy": {
        "frontends": [{"linkBackend": {"map": [{"hostEq": h, "backend": b} for h, b in routes.items()]}, **frontend}],
        "backends": [{"name": name, "services": [{"vip": vip}]} for name, vip in vips.items()]}}))
    sites.vipctl("pool", "create", file, status=None)


def wait_counts(sites, **counts):
    """The status lists only 200 sites, but the metrics have all."""
    def agrees(node):
        metrics = ask_vipd(node.socket, "/metrics")[1].decode()
        assert collections.Counter(re.findall(r'site="[^"]+",standing="(\w+)"} 1', metrics)) == counts
        return True
    for node in sites.cluster.nodes:
        wait_until(lambda n=node: agrees(n), f"{node.name} counts {counts}", 40, 0.2)


@pytest.mark.long
def test_more_backends_are_down_than_a_report_can_name(sites):
    create_large_pool(sites, {f"s{n}.example.com": f"b{n}" for n in range(205)},
                      {f"b{n}": f"gone{n}:80" for n in range(205)}, bindPort=80, protocol="HTTP")
    wait_counts(sites, down=200, unsure=5)


@pytest.mark.long
@pytest.mark.parametrize("n_valid, n_self_signed", [(205, 1), (0, 205)])
def test_more_sites_have_tls_than_a_report_can_name(sites, n_valid, n_self_signed):
    hosts = [f"s{n}.example.com" for n in range(n_valid)] + [f"s{n}.example.org" for n in range(n_self_signed)]
    create_large_pool(sites, dict.fromkeys(hosts, "web"), {"web": "web:8080"}, bindPort=443, protocol="HTTPS",
                      certificates=["$AUTOCERT", "$SECRETS/wild.pem"])
    wait_counts(sites, unsure=n_self_signed, **({"ok": n_valid} if n_valid else {}))


@pytest.mark.long
def test_more_sites_lack_a_certificate_than_a_report_can_name(sites):
    create_large_pool(sites, {f"s{n}.example.org": "web" for n in range(12)}, {"web": "web:8080"}, bindPort=443,
                      protocol="HTTPS", certificates=["$SECRETS/wild.pem"])
    wait_counts(sites, down=10, unsure=2)


@pytest.mark.long
def test_pool_status_counts_old_processes(sites):
    sites.expose("web:8080", SHOP)
    with sites.connect() as upload:
        upload.sendall(f"POST / HTTP/1.1\r\nHost: {SHOP}\r\nContent-Length: 2\r\n\r\na".encode())
        sites.expose("web:8080", "blog.example.com")
        wait_until(lambda: "has 1 old process," in sites.vipctl("pool", "status", "public"), "the upload keeps one")
        upload.sendall(b"b")
        assert b" 200 " in upload.recv(1000)
    wait_until(lambda: "old process" not in sites.vipctl("pool", "status", "public"), "it has ended")


def where_shop_is(sites, address, *words, trusted=True):
    """What vipctl prints if the site's name resolves to this address."""
    etc = sites.private.dir / "etc"
    etc.mkdir(exist_ok=True)
    (etc / "nsswitch.conf").write_text("hosts: files\n")
    (etc / "hosts").write_text(f"{address} {SHOP}\n" * bool(address))
    return sites.private.run([
        "unshare", "--mount", "sh", "-c", f'mount --bind {etc} /etc && exec "$@"', "sh",
        "env", f"SSL_CERT_FILE={sites.root if trusted else '/dev/null'}",
        VIPCTL, f"--socket={sites.private.socket}", *words]).stdout


def test_the_events_of_a_site_are_not_those_of_the_host_with_its_address(sites):
    def names_the_server(name):
        return f"{sites.private.address}:8080" in where_shop_is(sites, sites.private.address, "events", "--all", name)
    wait_until(lambda: names_the_server(SHOP), "so far it is a name of that host")
    sites.expose("web:8080", SHOP)
    assert not names_the_server(SHOP) and not names_the_server(f"https://{SHOP}/")


def test_why_looks_the_name_up_and_verifies_the_certificate(sites):
    def ending(address, trusted=True):
        said = where_shop_is(sites, address, "why", f"https://{SHOP}/", trusted=trusted)
        return " ".join(re.search(r"^(OK|Warning).*", said, re.M | re.S)[0].split())
    sites.expose("web:8080", SHOP)
    wait_until(lambda: ending(sites.public.address) == "OK", "all is well")
    assert ending(sites.public.address, trusted=False).startswith("Warning: this host does not trust")
    assert ending("192.0.2.7").startswith(f"Warning: {SHOP} resolves to 192.0.2.7, which is no address of its pool")
    assert ending(None).startswith(f"Warning: {SHOP} has no address in DNS")
    sites.public.run("ip address add 10.0.0.77/32 dev lo; nft 'add table ip t; add chain ip t c "
                     "{ type filter hook input priority 0; }; add rule ip t c ip daddr 10.0.0.77 reject'")
    sites.public.stop_vipd()
    sites.start_public(external_address="10.0.0.77")
    wait_until(lambda: ending("10.0.0.77").startswith(f"Warning: {SHOP} resolves to 10.0.0.77, to which this host"),
               "the visitors' address is tried, too", 40, 0.5)


@pytest.mark.long
def test_why_knows_pools_and_their_applications(own_cluster):
    def why(name):
        return [(o["kind"], o["ok"]) for o in c.master.vipctl("why", name)]
    c = own_cluster
    Public(c, kernel="none").start()
    c.deploy("/customer")
    c.deploy("/shop", app_labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": SHOP})
    (c.dir / "edge.json").write_text(json.dumps({"name": "edge", "haproxy": {
        "frontends": [{"bindPort": 8000, "protocol": "HTTP", "linkBackend": {"defaultBackend": "b"}}],
        "backends": [{"name": "b", "protocol": "HTTP", "services": [{"marathon": {"serviceID": "/customer"}}]}]}}))
    c.master.vipctl("pool", "create", str(c.dir / "edge.json"), json=False)
    for works in True, False:
        wait_until(lambda works=works: why("/customer") + why("edge") == [("application", works), ("pool", works)],
                   "why knows both", 30)
        c.scale("/customer", 0)
    assert why("/other") == [("unknown", False)]

    wait_standing([c.master], "unsure", "self-signed")
    for node in c.nodes:
        node.run("nft 'add table ip t; add chain ip t c { type filter hook output priority 0; };"
                 "add rule ip t c tcp dport 31000-32000 reject with tcp reset'")
    wait_standing([c.master], "down")


@pytest.mark.long
def test_a_pool_runs_without_a_port_for_statistics_that_is_taken(sites):
    def notes():
        return [p["severity"] for p in sites.public.status()["problems"]["list"] if p["id"] == "pool-stats-port"]

    def start_other():
        other = sites.public.spawn("other", ["/usr/bin/python3", "-m", "http.server", "9090"])
        wait_until(lambda: 9090 in listening_ports(other.pid), "another program has the port")
        return other

    other = start_other()
    assert "port 9090" in sites.expose("web:8080", SHOP)
    assert sites.curl("/").status == 200 and notes() == ["note"]
    assert "port 9090" in sites.vipctl("pool", "status", "public")
    assert "stats" not in sites.vipctl("pool", "endpoints", "public")

    other.kill()
    sites.apps["web"].kill()
    wait_until(lambda: sites.vipctl("pool", "status", "public", status=1), "vipd has compared HAProxy's state")
    start_other().kill()  # HAProxy has not taken the port while that program restarted.

    sites.run_app("web", 8080)
    sites.expose("web:8080", "blog.example.com")
    assert sites.curl(f"http://{sites.public.address}:9090/_haproxy_health_check").status == 200
    assert notes() == []


@pytest.mark.long
def test_every_view_names_the_server_that_gives_some_errors(sites):
    def is_told():
        assert [sites.curl(path).status for path in ("/status?n=500", "/", "/")] == [500, 200, 200]
        return re.search(f"Warning: {words}", sites.vipctl("why", f"https://{SHOP}/"))
    server = f"{sites.private.address}:8080"
    words = rf"(\S+) \({server}\) gave 5xx for (\d+) of (\d+) requests to {SHOP}"
    sites.expose("web:8080", SHOP)
    sites.expose("web:8080", "blog.example.com")
    host, n_errors, n_answers = wait_until(is_told, "why warns of the server", 40, 0.3).groups()
    assert 10 <= int(n_errors) < int(n_answers) / 2
    assert "5xx" not in sites.vipctl("why", "https://blog.example.com/")
    assert re.search(words, sites.vipctl("pool", "status", "public"))
    for node in sites.public, sites.private:
        [text] = node.status()["pools"][0]["server_errors"]
        assert re.match(words, text)
    labels = f'pool="public",backend="{SHOP}",host="{host}",server="{server}"'
    assert f"vipd_pool_server_recent_5xx{{{labels}}} " in ask_vipd(sites.public.socket, "/metrics")[1].decode()


@pytest.mark.parametrize("where, check, standing", [
    ("remote", "check", "degraded"),
    pytest.param("remote", "", "down", marks=pytest.mark.long),
    pytest.param("local", "check", "down", marks=pytest.mark.long)])
def test_only_a_raw_backup_serves(own_cluster, where, check, standing):
    """The service's port is closed. A backup on the pool's own host is mostly a page about the outage."""
    public = Public(own_cluster, kernel="none", services_dir=own_cluster.dir / "services")
    (own_cluster.dir / "services").mkdir()
    (own_cluster.dir / "services/web.conf").write_text("[web]\nvip = web:8080\n")
    host = public.client if where == "remote" else public.node
    backup = host.spawn("backup", [HELLOWORLD, "-listen", ":8081", "-host", "backup"])
    public.start_nodes()
    (own_cluster.dir / "pool.json").write_text(json.dumps({"name": "lb", "haproxy": {
        "frontends": [{"bindPort": 80, "linkBackend": {"map": [{"hostEq": SHOP, "backend": "web"}]}}],
        "backends": [{"name": "web", "services": [{"vip": "web:8080"}],
                      "miscStrs": [f"server last {host.address}:8081 backup {check}"]}]}}))
    public.client.vipctl("pool", "create", own_cluster.dir / "pool.json", json=False)

    def pool_status():
        return public.client.vipctl("pool", "status", "lb", json=False)
    wait_until(lambda: "backup" in public.get(SHOP), "the backup serves")
    time.sleep(4)  # vipd reads HAProxy's checks every 3 s.
    wait_standing([public.client], standing)
    if standing == "down":
        wait_until(lambda: "raw line" in " ".join(pool_status().stdout.split()), "vipd says why it does not count")
    else:
        wait_until(lambda: pool_status().returncode == 0, "the backend is not down")
    backup.kill()
    wait_standing([public.client], "down")
    assert pool_status().returncode == 1
