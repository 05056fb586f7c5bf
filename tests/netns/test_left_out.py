# SPDX-License-Identifier: GPL-2.0-or-later
"""What labels ask for is served, or it is a problem. HAProxy is real, and Docker is a stand-in."""
import json
import time

import pytest
from cluster import VIPD, wait_until
from containers_standin import FIRST_PORT, Containers, start_mirror
from optional import needs
from problems import ids, listed, wait_shown
from public import make_autocert, start_haproxy
from releases import LAST_VIPD
from test_gone_names import look_up, missed
from test_restored import set_clocks, with_clocks
from vipctl import text_on

pytestmark = pytest.mark.cluster(nodes=1)

R, M = "traefik.http.routers.", "traefik.http.middlewares."
POOL = {"name": "edge", "haproxyGroups": ["traefik"], "haproxy": {"frontends": [{"bindPort": 80, "protocol": "HTTP"}]}}


def router(name, rule=None, **more):
    return {f"{R}{name}.rule": rule or f"Host(`{name}.test`)",
            f"traefik.http.services.{name}.loadbalancer.server.port": "PORT", **more}


class Host:
    def __init__(self, cluster):
        self.node, self.client, self.key = cluster.nodes[0], cluster.master, cluster.new_key()
        self.folder, self.docker = self.node.dir / "ingress", Containers(self.node, "docker")
        self.folder.mkdir()
        make_autocert(self.node, self.folder)
        start_mirror(self.node)

    def start(self, program=VIPD, before=()):
        command = self.node.vipd_command(
            kernel="none", ipv6="no", masters=None, key_file=self.key, ingress_public="yes", ingress_dir=self.folder,
            offers_dir=self.node.dir / "offers", **self.docker.options())
        self.node.vipd = self.node.spawn(f"vipd-{time.monotonic_ns()}",
                                         [*before, *(program if word == VIPD else word for word in command)])
        self.node.vipd.wait_listening(self.node.socket)
        return self

    def vipctl(self, *args):
        done = self.node.vipctl(*args, json=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return " ".join((done.stdout + done.stderr).split())

    def offer(self, verb, vip, *options):
        return self.vipctl(verb, vip, *options, f"--dir={self.node.dir}/offers")

    def put_pool(self, verb="create", **more):
        (self.node.dir / "pool.json").write_text(json.dumps(POOL | more))
        if verb == "create":
            start_haproxy(self.node, self.folder)
        return self.vipctl("pool", verb, str(self.node.dir / "pool.json"))

    def get(self, host, *options, path="/"):
        """What the server has got, or None."""
        text = self.client.run(["curl", "-fsm", "20", "-H", f"Host: {host}", *options,
                                f"http://{self.node.address}{path}"], check=False).stdout
        return json.loads(text) if text else None

    def wait_served(self, host):
        return wait_until(lambda: self.get(host), f"{host} is served", 60)

    def wait_down(self, site, words):
        def is_down():
            [found] = [s for s in self.node.status()["sites"]["list"] if s["site"] == site] or [{}]
            assert found.get("standing") == "down" and words in f"{found['text']} {found['fix']}", found
            return True
        wait_until(is_down, f"{site} is down", 60)


@pytest.fixture
def host(own_cluster):
    return Host(own_cluster)


def test_a_site_whose_container_has_no_published_port_is_down(host):
    host.start().docker.run({"shop": router("shop")}, at=None)
    wait_until(lambda: "router shop" in text_on(host.node, "status"), "vipd has read the labels")
    assert host.node.status()["verdict"] == "ok", "without a pool, they are those of a real Traefik"
    host.put_pool()
    host.wait_down("shop.test", f'ports: ["{host.node.address}::{FIRST_PORT}"]')
    assert text_on(host.node, "status").startswith("PROBLEM: 1 site is down: shop.test")
    assert "ports:" in text_on(host.node, "why", "http://shop.test/")
    host.docker.run({"shop": router("shop")}, at="127.0.0.1")
    host.wait_down("shop.test", "127.0.0.1")
    host.docker.run({"shop": router("shop")})
    host.wait_served("shop.test")
    wait_until(lambda: host.node.status()["summary"] == "OK", "all is well")


def test_a_wrong_label_and_an_offer_that_displaces_containers_are_warnings(host):
    (host.node.dir / "offers").mkdir(exist_ok=True)
    (host.node.dir / "offers/file.conf").write_text("[file]\nvip = file:80\nport = 9\nhost = ui.test\n")
    host.start().docker.run({"db": {"vipd.vip": "db:80", "vipd.primary": "yes"}, "web": {"vipd.vip": "web:8080"},
                             "ui": router("ui")})
    [problem] = [p for p in wait_shown(host.node, {"label-wrong"}) if p["id"] == "label-wrong"]
    assert "vipd.primary" in problem["text"] and problem["text"].count("(") == problem["text"].count(")")
    assert "name-taken" not in ids(listed(host.node)), "no pool would serve the router"
    assert "they get no clients while this offer lasts" in host.offer("offer", "web:8080", f"--port={FIRST_PORT}")
    wait_shown(host.node, {"name-taken"})
    host.offer("withdraw", "web:8080")
    wait_until(lambda: "name-taken" not in ids(listed(host.node)), "the containers have their name back", 60)


def test_a_rule_without_a_host_takes_no_name_of_others(host):
    """Those sites are down, and their visitors must not get to another application."""
    host.start().put_pool(haproxyGroups=["Traefik", "external"], haproxy={
        "frontends": [{"bindPort": 80, "protocol": "HTTP",
                       "linkBackend": {"map": [{"hostEq": "own.test", "pathBeg": "/a", "backend": "own"}]}}],
        "backends": [{"name": "own", "protocol": "HTTP", "services": [{"vip": "nobody.vip.internal:80"}]}]})
    (host.node.dir / "offers").mkdir(exist_ok=True)
    (host.node.dir / "offers/file.conf").write_text("[file]\nvip = file:80\nport = 9\nhost = file.test\n")
    policy = {f"{R}shop.middlewares": "safe", f"{M}safe.headers.contentSecurityPolicy": "img-src a.test; " * 240}
    host.docker.run({"all": router("all", "PathPrefix(`/`)"), "shop": router("shop", **policy)})
    assert host.wait_served("any.test")["port"] == FIRST_PORT
    wait_until(lambda: (host.get("shop.test") or {}).get("port") == FIRST_PORT + 1, "the longer rule wins")
    assert [host.get(name) for name in ("own.test", "OWN.test:80", "file.test")] == [None] * 3
    assert all(host.get("shop.test", path="/large") for _ in range(10)), "a long header fits beside a large body"
    forged = dict(host.get("any.test", "-H", "X-Real-Ip: 192.0.2.1")["headers"])
    assert forged["x-real-ip"] == host.client.address


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="needs the last release")
def test_the_upgrade_publishes_nothing_until_the_pool_is_updated(host):
    waiting = {"internal": router("internal", **{"traefik.team": "internal"}), "all": router("all", "PathPrefix(`/`)"),
               "cut": router("cut", **{f"{R}cut.middlewares": "cut", f"{M}cut.stripprefix.prefixes": "/a"})}
    host.docker.run({"shop": router("shop"), **waiting})
    host.start(LAST_VIPD).put_pool()
    host.wait_served("shop.test")
    host.node.stop_vipd()
    host.start()
    wait_until(lambda: all(f"router {name} " in text_on(host.node, "status") for name in waiting), "status lists them")
    assert host.get("shop.test") and not any(host.get(f"{name}.test") for name in waiting)
    assert host.vipctl("pool", "diff", str(host.node.dir / "pool.json")) == "", "a script would update it"
    said = host.put_pool("update")
    assert all(f"routers.{name}" in said for name in waiting) and "shop" not in said, said
    for name in waiting:
        host.wait_served(f"{name}.test")


@pytest.mark.long
def test_a_dismissal_outlasts_a_short_return_and_a_wrong_labels_name_is_missed(host):
    def ask_for_minutes():
        for _ in range(12):
            for name in "job", "db":
                look_up(node, f"{name}.vip.internal")
            set_clocks(node, *[next(seconds)] * 2)
            time.sleep(1.5)

    def night():
        host.offer("offer", "job:9100", f"--port={FIRST_PORT}")
        host.offer("withdraw", "job:9100")
        ask_for_minutes()
    needs("dig")
    node, seconds = host.node, iter(range(30, 9999, 30))
    host.start(before=with_clocks(node)).docker.run({"db": {"vipd.vip": "db:80", "vipd.primary": "yes"}})
    night()
    assert set(missed(node)) == {"job.vip.internal", "db.vip.internal"}
    assert "is left out" in missed(node)["db.vip.internal"]
    host.vipctl("forget", "job")
    ask_for_minutes()
    night()
    assert set(missed(node)) == {"db.vip.internal"}
