# SPDX-License-Identifier: GPL-2.0-or-later
"""Applications that publish themselves by their labels: a cluster of vipds with a HAProxy on its public node, without IPVS."""
import pytest
from cluster import Cluster, wait_until
from port import metrics
from public import Public


@pytest.fixture(scope="module")
def public():
    with Cluster(nodes=2) as c:
        p = Public(c, kernel="none")
        p.start()
        yield p


def publish(host, **more):
    return {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host, **more}


@pytest.mark.quick
def test_host_name(public):
    """A new application with a host name is served without a reload, and gone with its last task."""
    before = public.reloads()
    public.cluster.deploy("/shop/web", app_labels=publish("shop.example.com"))
    wait_until(lambda: "shop-web" in public.get("shop.example.com"), "the host name leads to the application")
    assert public.get("other.example.com") == "404"
    for query in "/shop/web", "http://shop.example.com/cart":
        def explains(query=query):
            [found] = public.client.vipctl("why", query)
            assert found["ok"] and "/shop/web" in str(found), found
            return True
        wait_until(explains, "vipctl why knows the application")
    public.cluster.scale("/shop/web", 0)
    wait_until(lambda: public.get("shop.example.com") == "404", "nobody serves the host name")
    assert public.reloads() == before


def test_a_name_that_waits_for_a_removed_application_is_down(public):
    def down(node):
        return [s["text"] for s in node.status()["sites"]["list"] if s["site"] == host and s["standing"] == "down"]
    c, host = public.cluster, "cart.example.com"
    words = "/cart-v2 waits for the name, which the removed /cart-v1 keeps for 15 more min"
    c.deploy("/cart-v1", app_labels=publish(host))
    wait_until(lambda: "cart-v1" in public.get(host), "the old application is served")
    c.scale("/cart-v1", 0)
    wait_until(lambda: public.get(host) == "404" and not down(public.node), "nobody misses the name")
    c.deploy("/cart-v2", app_labels=publish(host))
    for node in public.client, public.node:
        wait_until(lambda node=node: down(node) == [words], "the site is down")
        [found] = node.vipctl("why", f"http://{host}/")
        assert found["problem"] == words and "linkBackend" not in str(found)
    c.scale("/cart-v2", 0)
    wait_until(lambda: not down(public.node), "nobody waits any more")


def test_vipds_own_label_and_a_service_with_the_same_name(public):
    public.cluster.deploy("/plain", app_labels={"vipd.host": "plain.example.com"})
    public.cluster.deploy("/other", app_labels={"vipd.host": "other.example.com"})
    wait_until(lambda: "plain" in public.get("plain.example.com") and "other" in public.get("other.example.com"),
               "the label alone publishes the application")
    [backend] = public.cluster.backends("/other")
    address, port = backend.split(":")
    folder = public.cluster.dir / "offers"
    public.client.restart_vipd(key_file=public.key, offers_dir=folder, **public.options)
    public.client.vipctl("offer", "taker:80", f"--address={address}", f"--port={port}", "--host=plain.example.com",
                         f"--dir={folder}", json=False)
    wait_until(lambda: "other" in public.get("plain.example.com"), "the service has the name")
    public.client.vipctl("withdraw", "taker:80", f"--address={address}", f"--dir={folder}", json=False)
    wait_until(lambda: "plain" in public.get("plain.example.com"), "the application has it again")
    for app in "/plain", "/other":
        public.cluster.scale(app, 0)


def test_hostile(public):
    """Labels of somebody else change nothing for an application, and `vipctl why` says what is wrong with them."""
    cluster, before = public.cluster, public.reloads()
    address = public.node.address  # as the host name of the load
    cluster.deploy("/good", app_labels=publish(f"good.org,{address}"))
    wait_until(lambda: "good" in public.get("good.org"), "the application is served")
    load = public.client.load(f"{address}:80", connections=2, new=20)
    cluster.deploy("/evil", app_labels=publish(
        f"good.org,{address},evil.org\nserver x," + ",".join(f"h{i}.org" for i in range(1000)),
        HAPROXY_0_PATH="/ /login '\n\tdefault_backend x",
        HAPROXY_0_BACKEND_HEAD="backend x\n  server y 192.0.2.1:80\n"))
    wait_until(lambda: "evil" in public.get("h0.org"), "what is right of them has effect")
    why = wait_until(lambda: (s := public.client.vipctl("why", "/evil", json=False).stdout) and "/good" in s and s,
                     "vipctl why names the owner of the host name")
    assert "BACKEND_HEAD" in why, why
    assert "good" in public.get("good.org", "/login")
    report = load.stop()
    assert report["failures"]["total"] == 0 and report["requests"]["answered"] > 100, report
    assert public.reloads() == before


def test_haproxy_restarts(public):
    """It knows all applications when it is back, without being told."""
    public.cluster.deploy("/again", app_labels=publish("again.org"))
    [backend] = public.cluster.backends("/again")
    config = public.folder / "config" / "pool-marathon-lb.cfg"
    wait_until(lambda: backend in config.read_text(), "the application is in the configuration")
    public.haproxy.kill()
    public.start_haproxy()
    assert "again" in public.get("again.org")


def own_port(port, **more):
    return {"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": str(port), **more}


def test_labels_cannot_break_the_configuration(public):
    """Values that HAProxy reads in its own way, and ports that it has already. Later applications still get their reload."""
    cluster = public.cluster
    assert public.client.vipctl("expose", "10.0.0.1:5050", "--on", "0.0.0.0:11000", json=False).returncode == 0
    for i, labels in enumerate([
            {"HAPROXY_0_HTTP_BACKEND_REDIR": "/a%20b%", "HAPROXY_0_HTTP_BACKEND_PROXYPASS_PATH": "/%+,=:@"},
            {"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL": " ".join(f"10.{i}.0.0/16" for i in range(100))},
            {"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL": "::ffff:1.2.3.4/120 ::/0 10.0.0.0/008 1.2.3.4/0"},
            {"HAPROXY_0_AUTH": "if:-:$5$rounds=1$$"},
            {"HAPROXY_0_AUTH": "unless:password:$1$"},
            {"HAPROXY_0_PORT": "11001", "HAPROXY_0_MODE": "tcp", "HAPROXY_0_BALANCE": "uri"},
            {"HAPROXY_0_PORT": "11004", "HAPROXY_0_BIND_ADDR": "::ffff:127.0.0.1"},
            {"HAPROXY_0_PORT": "11000"}]):
        cluster.deploy(f"/odd{i}", app_labels=publish(f"odd{i}.org", **labels))
    cluster.deploy("/twice", app_labels=own_port(11002, HAPROXY_1_PORT="11002"), command=False, listens=False,
                   ports=[{"name": n, "protocol": "tcp", "labels": {}} for n in "ab"])
    cluster.deploy("/later", app_labels=own_port(11003))
    wait_until(lambda: "later" in public.get("any", port=11003), "a later application is served")
    assert public.get("odd0.org") == "301"


def test_restrictions_hold(public):
    """Allowed networks hold for TCP, too. A Host header leads neither to another path, nor from one application's port to another
    application."""
    cluster = public.cluster
    cluster.deploy("/part", app_labels=publish("part.org", HAPROXY_0_PATH="/public"))
    cluster.deploy("/db", app_labels=own_port(12000, HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL=public.node.address))
    cluster.deploy("/own", app_labels=own_port(12001, HAPROXY_0_MODE="http"))
    wait_until(lambda: "own" in public.get("any", port=12001) and "part" in public.get("part.org", "/public") and
               public.node.ask(f"{public.node.address}:12000"), "all are served")
    assert (public.get("any", port=12000), public.get("part.org/public", "/admin"),
            "own" in public.get("part.org", "/public", port=12001)) == ("000", "404", True)


def test_port_is_taken(public):
    """`why` says who has an application's port. It opens when it is free."""
    other = public.node.spawn("other", ["/usr/bin/python3", "-m", "http.server", "13000"])
    wait_until(lambda: public.client.connect_error(f"{public.node.address}:13000") is None, "another program has the port")
    public.cluster.deploy("/waits", app_labels=own_port(13000))

    def why():
        return " ".join(public.client.vipctl("why", "--all", "/waits", json=False).stdout.split())
    wait_until(lambda: "port 13000 (user root" in why(), "why names the port")
    assert "port 13000" in public.client.vipctl("pool", "status", "marathon-lb", json=False).stdout

    def reloads():
        return metrics(public.node.netns)['vipd_haproxy_reloads_total{reason="application"}']
    before = reloads()
    other.kill()
    wait_until(lambda: "waits" in public.get("any", port=13000) and "user root" not in why(), "the application has it")
    wait_until(lambda: reloads() > before, "the reload is counted")


def test_allow_rules_reserve_host_names():
    """Against each kind of label. The application that the rule names gets its name, though it is younger."""
    router = {"traefik.enable": "true", "traefik.http.routers.r.rule": "Host(`c.example.com`)"}
    with Cluster(nodes=2) as c:
        p = Public(c, kernel="none", allow="folder /prod: *.example.com")
        p.start_nodes()
        (c.dir / "pool.json").write_text(
            '{"name": "lb", "haproxyGroups": ["external", "traefik"], "haproxy": {"frontends": [{"bindPort": 80}]}}')
        p.client.vipctl("pool", "create", str(c.dir / "pool.json"), json=False)
        for app, labels in {"/a": publish("A.example.com,free.example.org"), "/b": {"vipd.host": "b.example.com"},
                            "/c": router, "/d": publish("d.example.com"), "/prod/d": publish("d.example.com")}.items():
            c.deploy(app, app_labels=labels)
        wait_until(lambda: "prod-d" in p.get("d.example.com") and not p.get("free.example.org").isdigit(),
                   "the allowed names are served", 30)
        for host in "a.example.com", "b.example.com", "c.example.com":
            assert p.get(host) == "503"
            wait_until(lambda: "(folder /prod: *.example.com)" in str(c.nodes[1].vipctl("why", f"http://{host}/")),
                       "why names the rule")
