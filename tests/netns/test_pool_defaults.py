# SPDX-License-Identifier: GPL-2.0-or-later
"""What pools do without being told: close internal ports, remove forged headers, and keep pages at HTTPS."""
import http.client
import json
import time

import pytest
from cluster import REPO, Cluster, Node, ip, wait_until
from public import reloads
from releases import LAST_VIPD
from sites import DAY, SHOP, Sites

R, HTTP = "traefik.http.routers.", {"bindPort": 80}
HTTPS = {"bindPort": 443, "protocol": "HTTPS"}
BOTH = [[], ["-d", "order"]]  # The second takes the inner hop.
BALANCED = ["-H", "X-Forwarded-Proto: https"]
LABELS = {
    R + "all.rule": "Host(`all.test`)",
    R + "lan.rule": "Host(`lan.test`)", R + "lan.entrypoints": "web",
    R + "tls.rule": "Host(`tls.test`)", R + "tls.entrypoints": "websecure",
    R + "up.rule": "Host(`up.test`)", R + "up.middlewares": "up",
    "traefik.http.middlewares.up.redirectscheme.scheme": "https"}


@pytest.fixture(name="sites")
def public_node_with_routers():
    """The private node has the application, as web:8080 and as a container with LABELS. No authority answers."""
    with Cluster(nodes=2) as cluster:
        s = Sites(cluster).start(acme_accept_terms="yes", acme_directory="https://127.0.0.1:1/dir")
        answers, docker = cluster.dir / "docker.json", cluster.dir / "docker.sock"
        answers.write_text(json.dumps({"/v1.41/containers/json": [{
            "Id": "1f2e3d4c5b6a7988" * 4, "Labels": LABELS,
            "Ports": [{"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": 8080, "Type": "tcp"}]}]}))
        s.private.spawn("docker", ["/usr/bin/python3", REPO / "tests/standin/docker.py", docker, 8080,
                                   answers]).wait_listening(docker)
        s.private.stop_vipd()
        s.private.start_vipd(**s._options(s.private), docker=docker)
        cluster.wait_members(cluster.nodes)
        s.run_app("web", 8080)
        yield s


def set_pool(sites, action, *frontends, **more):
    document = {"name": "edge", "haproxyGroups": ["traefik", "external"], "haproxy": {"frontends": frontends}, **more}
    sites.vipctl("pool", action, "-", input=json.dumps(document))


def wait_status(sites, url, status, *options):
    wait_until(lambda: sites.curl(url, *options).status == status, f"{url} answers {status}")


def forwarded(sites, url, *options):
    return sorted((k, v) for k, v in sites.seen(url, *options)["headers"] if k.startswith("x-"))


def offer_name(sites, name):
    sites.vipctl("offer", "web:8080", f"--dir={sites.private.dir}/offers", f"--host={name}", status=None)


@pytest.mark.quick
def test_a_pool_for_traefik_passes_on_no_forged_header(sites):
    forged = [word for header in ("X-Real-IP: 127.0.0.1", "X-Forwarded-For: 127.0.0.1", "X-Forwarded-Host: other.test",
                                  "X-Forwarded-Proto: https") for word in ("-H", header)]
    set_pool(sites, "create", HTTP, HTTPS)
    wait_status(sites, "http://all.test/", 200)
    for method in BOTH:
        assert forwarded(sites, "http://all.test/", *forged, *method) == [
            ("x-forwarded-for", sites.client.address), ("x-forwarded-host", "all.test"), ("x-forwarded-port", "80"),
            ("x-forwarded-proto", "http"), ("x-real-ip", sites.client.address)]
    for setting in {"trustedProxies": [sites.client.address]}, {"defaults": "EDGE_LB"}:
        set_pool(sites, "update", HTTP, HTTPS, **setting)
        assert ("x-real-ip", "127.0.0.1") in forwarded(sites, "http://all.test/", *forged)


def test_a_name_without_https_gets_no_certificate(sites):
    def listed():
        return set(sites.private.api("/v1/pools")[0]["instances"][0].get("sites", {}))
    set_pool(sites, "create", HTTP, HTTPS)
    wait_until(lambda: "all.test" in listed(), "the pool lists its certificates")
    assert listed() == {"all.test", "tls.test", "up.test"}
    challenges = sites.folder / "challenges.map"
    wait_until(lambda: "all.test" in challenges.read_text(), "the node prepares its orders")
    assert "lan.test" not in challenges.read_text()
    assert "http://lan.test" in sites.vipctl("why", "lan.test", status=None)


def test_a_pool_without_https_serves_no_router_that_asks_for_it(sites):
    set_pool(sites, "create", HTTP)
    wait_status(sites, "http://all.test/", 200)
    for method in BOTH:
        assert "location: https://up.test/a" in sites.curl("http://up.test/a", *method).headers
        assert ("x-forwarded-proto", "https") in forwarded(sites, "http://up.test/", *BALANCED, *method)
        assert [sites.curl(f"http://{name}.test/", *BALANCED, *method).status for name in ("lan", "tls")] == [200, 503]
    assert "router up is left out" in sites.vipctl("status", status=None)
    said = sites.vipctl("why", "--all", "http://up.test/", status=1)
    assert "is sent to https://up.test/" in said and "X-Forwarded-Proto" in said

    set_pool(sites, "update", {**HTTP, "bindModifier": "accept-proxy"})
    for method in BOTH:
        assert sites.curl("http://up.test/", "--haproxy-protocol", *method).status == 200
    wait_until(lambda: "router up" not in sites.vipctl("status", status=None), "status no longer warns")
    assert "is sent to" not in sites.vipctl("why", "--all", "http://up.test/", status=None)


def test_a_name_redirects_once_it_has_a_trusted_certificate(sites):
    def why():
        return sites.vipctl("why", "--all", url, status=None)
    url = f"http://{SHOP}/a?b"
    set_pool(sites, "create", HTTP, HTTPS, {"bindPort": 81})
    offer_name(sites, SHOP)
    wait_status(sites, url, 200)
    assert "is sent to" not in why()

    before = reloads(sites.folder)
    for name in SHOP, "all.test":
        sites.signer.plant(sites.folder, name, until=90 * DAY)
    wait_status(sites, url, 307)
    for method in BOTH:
        assert f"location: https://{SHOP}/a?b" in sites.curl(url, *method).headers
        for request in [url, *BALANCED], [f"http://{SHOP}:81/"], ["http://all.test/"]:
            assert sites.curl(*request, *method).status == 200, request
        wait_status(sites, "/", 200, *method)
    assert reloads(sites.folder) == before
    wait_until(lambda: f"is sent to https://{SHOP}/a" in why(), "why follows the redirect")
    assert "is sent to" not in sites.vipctl("why", "--all", "http://all.test/", status=None)

    set_pool(sites, "update", {**HTTP, "bindModifier": "accept-proxy"}, HTTPS)
    assert [sites.curl(url, "--haproxy-protocol", *method).status for method in BOTH] == [200, 200]
    assert "is sent to" not in why()

    # This frontend has only the operator's certificate, which is not for the second name.
    set_pool(sites, "update", HTTP, {**HTTPS, "certificates": ["$SECRETS/wild.pem"]})
    offer_name(sites, "all.test")
    wait_until(lambda: sites.curl(url).status == 503, "the first name is gone")
    assert sites.curl("http://all.test/").status == 200
    offer_name(sites, "new.example.com")
    wait_status(sites, "http://new.example.com/", 307)


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
def test_an_upgrade_loses_no_request_from_a_balancer(sites):
    def restart(**options):
        sites.public.stop_vipd()
        sites.start_public(acme_accept_terms="yes", acme_directory="https://127.0.0.1:1/dir", **options)

    restart(program=LAST_VIPD)
    sites.signer.plant(sites.folder, SHOP, until=90 * DAY)
    set_pool(sites, "create", HTTP, HTTPS)
    offer_name(sites, SHOP)
    wait_status(sites, "/", 200)
    wait_status(sites, f"http://{SHOP}/", 307)
    before, held = reloads(sites.folder), sites.connect()
    curl = (f"curl -s --noproxy '*' -o /dev/null -w '%{{http_code}}\\n' -H 'Host: {SHOP}' -H '{BALANCED[1]}' "
            + sites.public.address)
    visits = sites.client.spawn("visits", ["sh", "-c", f"while :; do {curl}; {curl} -d order; done"])
    held.sendall(f"GET / HTTP/1.1\r\nHost: {SHOP}\r\n".encode())  # Its end comes after the upgrade.
    restart()
    wait_until(lambda: sites.public.vipctl("pool", "status", "edge", json=False).returncode == 0, "the pool runs")
    time.sleep(3)  # for a reload, if the two releases write different files
    assert sites.curl(f"http://{SHOP}/").status == 307
    held.sendall(b"\r\n")
    answer = http.client.HTTPResponse(held)
    answer.begin()
    assert set(visits.output().split()) == {"200"} and answer.status == 200
    assert reloads(sites.folder) <= before + 1


def test_unexpose_leaves_no_closed_site_to_a_label(sites):
    sites.vipctl("pool", "create", "--labels")
    sites.expose("web:8080", SHOP, "--login=ann", input="secret")
    offer_name(sites, SHOP)
    wait_until(lambda: SHOP in (sites.folder / "maps/public.map").read_text(), "the label has arrived")
    said = sites.vipctl("unexpose", SHOP, status=1)
    assert "would be open to everybody" in said and "--login=none" in said and "--allow" not in said
    assert sites.curl("/").status == 401
    sites.expose("web:8080", SHOP, "--login=none")
    assert "A label still asks for" in sites.vipctl("unexpose", SHOP)


@pytest.mark.long
def test_unexpose_leaves_no_closed_site_to_a_stopped_service(sites):
    sites.vipctl("pool", "create", "--labels")
    for name in SHOP, "running.example.com", "opened.example.com":
        sites.expose("web:8080", name, "--login=ann", input="secret")
    sites.vipctl("unexpose", "running.example.com")
    offer_name(sites, SHOP)
    sites.vipctl("withdraw", "web:8080", f"--dir={sites.private.dir}/offers")
    wait_until(lambda: not sites.private.api("/v1/pool/vip?q=web:8080")["backends"]
               and not sites.private.api("/v1/pools")[0]["labelled"], "the service has gone")
    said = sites.vipctl("unexpose", SHOP, status=1)
    assert "web:8080 has no backend" in said and "--login=none" in said
    sites.expose("web:8080", "opened.example.com", "--login=none", status=None)
    sites.vipctl("unexpose", "opened.example.com")
    offer_name(sites, SHOP)
    wait_until(lambda: SHOP in (sites.folder / "maps/public.map").read_text(), "the label has arrived")
    assert sites.curl("/").status == 401


@pytest.mark.parametrize("others", [[], pytest.param(["other.example.com"], marks=pytest.mark.long)])
def test_unexpose_names_a_node_that_serves_on(others):
    with Cluster(nodes=3) as cluster:
        sites = Sites(cluster).start()
        second = sites.add_public(cluster.nodes[2]).public
        sites.run_app("web", 8080)
        for name in SHOP, *others:
            sites.expose("web:8080", name)
        second.stop_vipd()
        wait_until(lambda: any(i["silent"] for i in sites.private.api("/v1/pools")[0]["instances"]), "it is silent")
        said = sites.vipctl("unexpose", SHOP, status=1)
        assert f"{second.address} still serves" in said and f"{sites.public.address} still" not in said
        assert sites.curl("/", at=second).status == 200


# ---- internal pools ----

OUTER, OUTER6, LAN6 = "203.0.113.11", "[2001:db8:1::11]", "[2001:db8:2::11]"


@pytest.fixture(name="rented")
def host_with_two_links():
    """Its `visitor` is at the outer link. Its `public` node has the role `*`."""
    with Cluster(nodes=2) as cluster:
        s = Sites(cluster)
        s.visitor = Node(cluster, "visitor", 99)
        ip([f"netns add {s.visitor.netns}",
            f"link add pub0 netns {s.public.netns} type veth peer name pub0 netns {s.visitor.netns}"])
        try:
            for node, last in (s.public, 11), (s.visitor, 1):
                node.run(f"ip link set lo up; ip link set pub0 up; ip address add 203.0.113.{last}/24 dev pub0; "
                         f"ip address add 2001:db8:1::{last}/64 dev pub0 nodad")
            s.public.run("ip route replace default via 203.0.113.1")
            yield s
        finally:
            ip([f"netns del {s.visitor.netns}"])


def start_internal(s, frontends, **options):
    s.start(ingress_role="*", **options)
    s.run_app("web", 8080)
    s.vipctl("pool", "create", "-", input=json.dumps({"name": "internal", "role": "*", "haproxy": {
        "frontends": [{**f, "linkBackend": {"defaultBackend": "web"}} for f in frontends],
        "backends": [{"name": "web", "services": [{"vip": "web:8080"}]}]}}))
    wait_until(lambda: ask(s.client, f"{s.public.address}:15000") == 200, "the pool works inside")


def ask(node, target):
    """The status; 0 if there is no answer."""
    return int(node.run(["curl", "-sg", "--noproxy", "*", "-m", "10", "-o", "/dev/null", "-w", "%{http_code}",
                         f"http://{target}"], check=False).stdout)


def test_an_internal_pool_refuses_visitors(rented):
    s, health = rented, "9090/_haproxy_health_check"
    s.public.run("ip address add 192.168.7.11/24 dev pub0")  # To this one a provider's NAT would lead.
    s.visitor.run("ip route add 192.168.7.11 dev pub0")
    start_internal(s, [{"bindPort": 15000}, {"bindPort": 15000, "bindAddress": "::"}, {"bindPort": 80}],
                   close_public="yes", acme_accept_terms="yes", acme_directory="https://127.0.0.1:1/dir")
    for target in f"{OUTER}:15000", f"{OUTER6}:15000", "192.168.7.11:15000", f"{OUTER}:{health}":
        assert ask(s.visitor, target) == 0, target
    assert ask(s.visitor, f"{OUTER}:80") == 403  # The authority has to get as far as its challenge.
    for node, target in (s.client, f"{s.public.address}:{health}"), (s.public, "[::1]:15000"):
        assert ask(node, target) == 200, target
    assert "refuses clients at public addresses" in s.vipctl("why", f"http://{OUTER}:15000/", status=None)
    endpoints = s.vipctl("pool", "endpoints", "internal")
    assert f"15000 {s.public.address} -" in endpoints and OUTER not in endpoints


def test_an_internal_pool_refuses_neighbours_behind_nat(rented):
    s = rented
    for node, last in (s.public, 11), (s.visitor, 1):
        node.run(f"ip address flush dev pub0; ip address add 192.168.7.{last}/24 dev pub0")
    s.public.run("ip route replace default via 192.168.7.1")
    s.visitor.run(f"ip route add {s.public.address} via 192.168.7.11; ip address add 192.168.50.1/32 dev lo")
    start_internal(s, [{"bindPort": 15000}])
    for target in "192.168.7.11:15000", "192.168.7.11:9090/metrics", f"{s.public.address}:15000":
        assert ask(s.visitor, target) == 0, target
    s.visitor.run("ip route add 192.168.7.11 dev pub0 src 192.168.50.1")
    assert ask(s.visitor, "192.168.7.11:15000") == 0, "nor does a client of a routed network get in"
    assert ask(s.public, "192.168.7.11:15000") == 200


def test_an_internal_pool_admits_whom_it_names(rented):
    start_internal(rented, [{"bindPort": 15000, "allow": ["0.0.0.0/0"]}, {"bindPort": 15002, "bindAddress": OUTER},
                            {"bindPort": 15003}], close_public="yes")
    assert [ask(rented.visitor, f"{OUTER}:{port}") for port in (15000, 15002, 15003)] == [200, 200, 0]
    assert ask(rented.visitor, f"{OUTER}:9090/_haproxy_health_check") == 200


@pytest.mark.parametrize("is_public", [False, True], ids=["switched-off", "public-cluster"])
def test_an_internal_pool_stays_open(rented, is_public):
    if is_public:
        rented.public.address = OUTER
        for node in rented.private, rented.client:
            node.run(f"ip route add {OUTER} dev eth0")
    start_internal(rented, [{"bindPort": 15000}], close_public="yes" if is_public else "no",
                   node_address=rented.public.address)
    assert ask(rented.visitor, f"{OUTER}:15000") == 200
    wait_until(lambda: OUTER in rented.vipctl("pool", "endpoints", "internal"), "the open address is listed")


def test_an_internal_pool_serves_a_lan_with_public_ipv6():
    with Cluster(nodes=2) as cluster:
        s = Sites(cluster)
        for node, last in (s.public, 11), (s.client, 1):
            node.run(f"ip address add 2001:db8:2::{last}/64 dev eth0 nodad")
        s.client.run("ip address add 2001:db8:3::1/64 dev eth0 nodad")
        s.public.run("ip route add 2001:db8:3::/64 dev eth0")
        start_internal(s, [{"bindPort": 15000}, {"bindPort": 15000, "bindAddress": "::"}], close_public="yes")
        for source, is_served in ("2001:db8:2::1", True), ("2001:db8:3::1", False):
            done = s.client.run(["curl", "-sgf", "--noproxy", "*", "--interface", source, f"http://{LAN6}:15000"],
                                check=False)
            assert (done.returncode == 0) == is_served, source
