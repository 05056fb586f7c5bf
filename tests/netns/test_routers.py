# SPDX-License-Identifier: GPL-2.0-or-later
"""Traefik's labels on containers of the real Docker, behind the real HAProxy. tests/unit/test_traefik.c has more
labels."""
import json
import re

import pytest
from cluster import wait_until
from programs import Docker, Podman
from public import make_autocert, start_haproxy
from services import Services
from tagged import PATIENCE, backends, running, wait_why
from vipctl import text_on

R, S, M = (f"traefik.http.{kind}." for kind in ("routers", "services", "middlewares"))
POOL = {"name": "edge", "haproxyGroups": ["traefik"], "haproxy": {"frontends": [
    {"bindPort": 80, "protocol": "HTTP"}, {"bindPort": 443, "protocol": "HTTPS", "certificates": ["$AUTOCERT"]}]}}


def router(name, rule=None, **keys):
    keys["rule"] = rule or f"Host(`{name}.test`)"
    return [f"{R}{name}.{key.replace('_', '.')}={value}" for key, value in keys.items()]


def service(name, port):
    return [f"{R}{name}.service={name}", f"{S}{name}.loadbalancer.server.port={port}"]


CONTAINERS = {
    "gate": ([], [M + "staff.basicauth.users=ann:x"]),
    "closed": ([80], router("admin", middlewares="staff") + router("mutual", tls_options="clients@file")
               + router("lan", entrypoints="lan") + router("zip", middlewares="gzip@file")),
    "twin": ([80], ["vipd.vip=shop:80", M + "pw.basicauth.users=ann:x"] + router("twin", middlewares="pw")),
    "store": ([9000, 9001], router("api") + service("api", 9000) + router("ui") + service("ui", 9001)),
    "shop": ([80], ["vipd.vip=shop:80"] + router("shop", "Host(`shop.test`) || Host(`www.test`)")
             + router("till", "Host(`shop.test`) && PathPrefix(`/till`)", middlewares="staff")
             + router("secure", entrypoints="websecure") + ["traefik.HTTP.Routers.Case.Rule=Host(`case.test`)"]
             + router("moved", middlewares="up,zip") + [M + "up.redirectscheme.scheme=https", M + "zip.compress=true"])}
ANSWERS = {
    "http://api.test/": "store:9000", "http://ui.test/": "store:9001", "http://www.test/till": "shop:80",
    "https://shop.test/.well-known/x": "shop:80", "http://case.test/": "shop:80", "https://secure.test/": "shop:80",
    "http://moved.test/a?b": "https://moved.test/a?b", "https://moved.test/": "shop:80"}
# With what `why` has to say.
CLOSED = {
    "http://admin.test/": R + "admin.middlewares", "https://mutual.test/": R + "mutual.tls.options",
    "http://lan.test/": R + "lan.entrypoints", "http://zip.test/": "traefikIgnoredMiddlewares",
    "http://twin.test/": "restricts access", "http://secure.test/": "only by HTTPS",
    "https://shop.test/till/1": "router till", "http://shop.test//till": "router till",
    "http://shop.test/%74ill": "router till", "http://shop.test/x/../till": "could lead past",
    "http://shop.test/x/%2E%2e%2ftill": "could lead past", "http://shop.test/x/..%5ctill": "could lead past"}


def start(docker, name, ports, labels, *options):
    listeners = "".join(f"helloworld -listen :{p} -say-string {name}:{p} & " for p in ports)
    docker.docker("run", "-d", "--name", name, *options, *(f"--label={label}" for label in labels), docker.image,
                  "busybox", "sh", "-c", listeners + "busybox sleep 9999")


def test_a_pool_serves_only_the_routers_that_it_understands(own_cluster):
    (node, _), outside = own_cluster.nodes, own_cluster.master
    node.run("ip route del default")
    folder, file = node.dir / "ingress", node.dir / "pool.json"
    folder.mkdir()
    make_autocert(node, folder)

    def get(url, *options):
        """Who answers, or where the client is sent; None: nobody."""
        text = outside.run(["curl", "-sk", "-m", "20", "--path-as-is", "--connect-to", f"::{node.address}:",
                            "-w", "%{redirect_url}", *options, url]).stdout
        return None if "No server is available" in text else text.split()[-1]

    def down():
        return {s["site"] for s in node.status()["sites"]["list"] if s["standing"] == "down"}

    with running(Docker, node) as docker:
        node.start_vipd(kernel="none", masters=None, key_file=own_cluster.new_key(), ingress_role="slave_public",
                        ingress_dir=folder, **docker.options())
        start_haproxy(node, folder)
        file.write_text(json.dumps(POOL))
        assert node.vipctl("pool", "create", str(file), json=False).returncode == 0
        for name, (ports, labels) in CONTAINERS.items():
            start(docker, name, ports, labels, *(f"-p{p}" for p in ports))
        for url, answer in ANSWERS.items():
            wait_until(lambda: get(url) == answer, f"{url} leads to {answer}", PATIENCE)
            assert "PROBLEM" not in text_on(node, "why", url)
        for url, words in CLOSED.items():
            wait_why(node, url, words)
            assert get(url) is None, url
        wait_until(lambda: {get("http://shop.test/") for _ in range(6)} == {"shop:80"}, "the twin gets no requests")
        assert get("http://x/", "-H", "Host: secure.test:HTTPS:80") is None
        assert down() == {"admin.test", "mutual.test", "zip.test", "twin.test"}
        status = text_on(node, "status")
        assert re.search(r"Cause +\w+\.test: ", status), "each cause names its site"
        for name in "admin", "mutual", "lan", "zip", "till":
            assert f"router {name} is left out" in status
            wait_until(lambda: node.vipd.output().count(f"router {name} is left out") == 1, f"the log names {name}")

        file.write_text(json.dumps({**POOL, "traefikEntryPoints": ["lan"], "traefikIgnoredMiddlewares": ["gzip@file"]}))
        assert node.vipctl("pool", "update", str(file), json=False).returncode == 0
        for url in "http://lan.test/", "http://zip.test/":
            wait_until(lambda: get(url) == "closed:80", f"{url} is served", PATIENCE)
        assert get("http://admin.test/") is None and "router lan" not in text_on(node, "status")

        # It offers nothing, so no VIP changes.
        start(docker, "login", [], router("login", "Host(`api.test`) && Path(`/login`)"))
        wait_until(lambda: get("http://api.test/login") is None, "the path is closed", PATIENCE)
        assert get("http://api.test/") == "store:9000"

        start(docker, "canary", [80], router("trial", "(Host(`ui.test`) || Host(`new.test`)) && Header(`X`, `1`)"))
        start(docker, "guard", [], router("guard", r"HostRegexp(`^[a-z]pi\.test$`)", middlewares="staff", priority=99))
        wait_until(lambda: down() == {"admin.test", "mutual.test", "twin.test", "api.test", "new.test"}, "two more")
        wait_until(lambda: get("http://api.test/") is None, "its visitors fail", PATIENCE)
        assert "router trial is left out" in text_on(node, "status") and get("http://ui.test/") == "store:9001"

        start(docker, "blog", [80], router("blog"), "-p80")
        wait_until(lambda: "is a site now" in text_on(node, "events", "blog.test"), "a new site is an event")
        docker.docker("kill", "blog")
        wait_why(node, "http://blog.test/", f"blog@{node.address} has crashed")
        wait_until(lambda: "is down: service blog" in text_on(node, "events", "http://blog.test/"), "so is its crash")
        docker.docker("rm", "blog")
        wait_until(lambda: "is no site any more" in text_on(node, "events", "blog.test"), "and its end")


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("kind", [Docker, Podman])
def test_each_vip_leads_to_its_own_port(overlay, kind):
    node = overlay.nodes[0]
    with running(kind, node) as docker:
        Services(overlay).start(node, **docker.options())
        start(docker, "store", [9000, 9001], ["vipd.vip=store:80:9000,console:9001,dns:53/udp"],
              "-p9000:9000", "-p9001:9001", "-p9002:9002", "-p5300:53/udp")
        start(docker, "guest", [9002], ["vipd.vip=guest:80:9002"], "--network", "container:store")
        for vip, port in ("store:80", 9000), ("console:9001", 9001), ("dns:53", 5300), ("guest:80", 9002):
            wait_until(lambda: [b["port"] for b in backends(node, vip)] == [port], f"{vip} leads to {port}", PATIENCE)
