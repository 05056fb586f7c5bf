# SPDX-License-Identifier: GPL-2.0-or-later
"""Applications as they are labelled for Marathon-LB, with a real HAProxy. The scenarios share one cluster, so each has
host names and ports of its own."""
import json
import sys

import pytest
from cluster import REPO, Cluster, lingering, wait_until
from public import Public, ask_haproxy, wait_known_to_work

MARATHON = "127.0.0.1:8080"  # on the master's node


@pytest.fixture(scope="module")
def public():
    with Cluster(nodes=2) as c:
        c.master.spawn("marathon", [sys.executable, REPO / "tests" / "standin" / "marathon.py", "--listen", MARATHON])
        p = Public(c, kernel="none", marathon=f"http://{MARATHON}")
        p.start("--ports=6379,10000-20000", "--shared-hosts")
        yield p


def define(public, *apps):
    """What Marathon says from now on."""
    public.client.run(["curl", "-sf", "-d", json.dumps({"apps": apps}), f"http://{MARATHON}/control/set"])


def labels(**of_first_port):
    return {"HAPROXY_GROUP": "external", **{f"HAPROXY_0_{key}": str(value) for key, value in of_first_port.items()}}


def explains(public, query, words, status=0):
    """Waits until `vipctl why` says these words."""
    def says():
        done = public.client.vipctl("why", "--all", query, json=False)
        assert done.returncode == status and words in " ".join(done.stdout.split()), done.stdout
        return True
    return wait_until(says, f"vipctl explains {query}")


@pytest.mark.quick
def test_blue_green(public):
    """Three changes in a row under load, at the host name and at the group's port. Blue's one task just ends. Green's
    three linger, as they have to: a request could meet all of them."""
    cluster, address = public.cluster, public.node.address

    def deploy(colour):
        tasks = {"instances": 3, **lingering(colour)} if colour == "green" else {}
        cluster.deploy(f"/store-{colour}", **tasks, app_labels={
            **labels(VHOST=address, PORT=10100), "HAPROXY_DEPLOYMENT_GROUP": "store",
            "HAPROXY_DEPLOYMENT_COLOUR": colour})
        wait_until(lambda: colour in public.get("any", port=10100), f"{colour} serves")

    deploy("blue")
    wait_known_to_work(public.node, f"http://{address}/")
    loads = [public.client.load(f"{address}:{port}", connections=4, new=20, rate=1000) for port in (80, 10100)]
    before = public.reloads()
    for old, new in ("blue", "green"), ("green", "blue"), ("blue", "green"):
        deploy(new)
        wait_until(lambda old=old: old in public.get(address), "the old colour serves, too")
        assert explains(public, f"/store-{new}", "port 10100")
        cluster.control("remove", app=f"/store-{old}")
        wait_until(lambda new=new: all(new in public.get(address) for _ in range(4)), f"only {new} serves")
    for report in [load.stop() for load in loads]:
        assert report["failures"]["total"] == 0 and report["requests"]["answered"] > 100, json.dumps(report)
    assert public.reloads() == before


def test_protections(public):
    """A port with a certificate speaks only TLS. What vipd cannot protect, it does not publish."""
    cluster = public.cluster
    cluster.deploy("/guarded", app_labels=labels(
        VHOST="guarded.example", BACKEND_HTTP_OPTIONS="  http-request deny if { path_beg /private }\n"))
    cluster.deploy("/unlisted", app_labels=labels(PORT=10201, SSL_CERT="/etc/ssl/other.pem"))
    cluster.deploy("/secure", app_labels=labels(PORT=10200, MODE="http", SSL_CERT="/etc/ssl/cert.pem"))
    ask = ["curl", "-sk", f"https://{public.node.address}:10200"]
    wait_until(lambda: "secure" in public.client.run(ask, check=False).stdout, "the port speaks TLS")
    assert "secure" in public.client.run([*ask, "-X", "OPTIONS", "-i"]).stdout, "it takes the inner hop"
    assert public.get("any", port=10200) == public.get("any", port=10201) == "000"
    assert public.get("guarded.example") == "404"
    assert explains(public, f"http://{public.node.address}:10200/", "speaks only TLS", status=1)
    assert explains(public, "/guarded", "restricts access", status=1)
    assert explains(public, "/unlisted", "port 10201 stays closed", status=1)


def test_marathons_health_check(public):
    """It chooses HTTP, HAProxy repeats it, and its results count for the pool and for the VIP."""
    cluster = public.cluster
    app = {"id": "/checked", "portDefinitions": [{"port": 10300}],
           "healthChecks": [{"protocol": "HTTP", "path": "/ready", "intervalSeconds": 1}]}
    define(public, {**app, "tasks": []})
    tasks = cluster.deploy("/checked", {"VIP_0": "/checked:80"}, instances=2, app_labels=labels(STICKY="true"))

    def report(*alive):
        results = [{"id": t, "healthCheckResults": [{"alive": a}]} for t, a in zip(tasks, alive)]
        define(public, {**app, "tasks": results})
        wait_until(lambda: len({public.get("any", port=10300) for _ in range(4)} - {"000", "503"}) == sum(alive),
                   f"{sum(alive)} tasks serve")

    report(True, True)
    assert "set-cookie: vipd=" in public.client.run(["curl", "-si", f"http://{public.node.address}:10300"]).stdout
    assert "option httpchk GET /ready" in (public.folder / "config" / "pool-marathon-lb.cfg").read_text()
    wait_until(lambda: "L7OK" in ask_haproxy(public.folder / "haproxy.sock", "show stat"), "HAProxy's check passes")
    report(True, False)
    [vip] = public.node.vipctl("vip", "checked.marathon")
    assert {b["task"]: b["weight"] > 0 for b in vip["backends"]} == {tasks[0]: True, tasks[1]: False}


def test_service_ports(public):
    """One beside a host name, a low one that the pool allows, and one that it does not. Two owners share the host."""
    cluster = public.cluster
    define(public, {"id": "/front", "portDefinitions": [{"port": 10400}]},
           {"id": "/queue", "portDefinitions": [{"port": 6379}]})
    cluster.deploy("/front", app_labels=labels(VHOST="both.example"))
    cluster.deploy("/queue", app_labels=labels())
    cluster.deploy("/orders", app_labels=labels(VHOST="both.example", PATH="/orders", PORT=5601))
    wait_until(lambda: "front" in public.get("any", port=10400) and "queue" in public.get("any", port=6379) and
               "orders" in public.get("both.example", "/orders/1"), "all are served")
    assert "front" in public.get("both.example")
    assert explains(public, "/orders", '"haproxyPorts": "5601,6379,10000-20000"', status=1)


def test_paths_and_redirects(public):
    """A path in any case; HTTPS that only port 80 asks for; redirects of an application that get a path in front."""
    cluster = public.cluster
    cluster.deploy("/mall/home", app_labels=labels(VHOST="mall.example"))
    cluster.deploy("/mall/cart",
                   app_labels=labels(VHOST="mall.example,cart.example", PATH="-i /Cart", BACKEND_WEIGHT=1))
    cluster.deploy("/strict", app_labels=labels(VHOST="strict.example", PORT=10500, REDIRECT_TO_HTTPS="true"))
    cluster.deploy("/files", command=False, cmd=f"/usr/bin/python3 -m http.server -d {public.folder} $PORT0",
                   app_labels=labels(VHOST="files.example", HTTP_BACKEND_REVPROXY_PATH="/outer"))
    wait_until(lambda: "strict" in public.get("strict.example", port=10500), "its own port does not redirect")
    assert public.get("strict.example") == "308"
    assert [public.get(host, path).split()[-1] for host, path in [
        ("mall.example", "/CART/1"), ("mall.example", "/cart"), ("mall.example", "/Other"), ("cart.example", "/cART"),
        ("cart.example", "/Other")]] == ["mall-cart", "mall-cart", "mall-home", "mall-cart", "404"]
    for query in "http://mall.example/CART", "/mall/cart":
        assert explains(public, query, "HAPROXY_0_BACKEND_WEIGHT = 1 has no effect")
    ask = ["curl", "-si", "-H", "Host: files.example", f"http://{public.node.address}/config"]
    wait_until(lambda: "location: /outer/config/" in public.client.run(ask).stdout, "the redirect is rewritten")


@pytest.mark.long
def test_hold_ends_in_a_quiet_cluster(public):
    """Somebody else gets a host name 15 minutes after its owner has gone, although no task changes then."""
    public.cluster.deploy("/first", app_labels=labels(VHOST="held.example"))
    wait_until(lambda: "first" in public.get("held.example"), "the first one has it")
    public.cluster.deploy("/second", app_labels=labels(VHOST="held.example"))
    public.cluster.control("remove", app="/first")
    wait_until(lambda: public.get("held.example") == "404", "the host name is held")
    wait_until(lambda: "second" in public.get("held.example"), "the second one has it", timeout=930, interval=2)
