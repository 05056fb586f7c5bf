# SPDX-License-Identifier: GPL-2.0-or-later
"""Pools in a cluster of vipds, each with a HAProxy: real processes in network namespaces, without IPVS."""
import json
import os
import signal
import time

import pytest
from cluster import REPO, Cluster, lingering, wait_until
from port import metrics
from public import ask_haproxy, reloads, start_haproxy, wait_known_to_work
from timing import in_time

DOCUMENTS = REPO / "tests" / "golden" / "pools"


@pytest.fixture
def pools():
    with Cluster(nodes=4) as c:
        p = Pools(c)
        p.start()
        yield p


class Pools:
    """Three public nodes and a private one; the master's node has no load balancer, and the clients."""

    def __init__(self, cluster):
        self.cluster, self.client = cluster, cluster.master
        self.public, self.private = cluster.nodes[:3], cluster.nodes[3]
        self.key = cluster.new_key()

    def start(self):
        for node in self.cluster.every_node:
            if node != self.client:
                self.folder(node).mkdir(exist_ok=True)
            self.start_vipd(node)
        self.cluster.wait_members()
        for node in self.cluster.nodes:
            self.start_haproxy(node)

    def folder(self, node):
        return self.cluster.dir / f"ingress-{node.name}"

    def start_vipd(self, node, role=None):
        node.start_vipd(kernel="none", key_file=self.key, ingress_dir=self.folder(node), offers_dir=node.dir / "offers",
                        external_address=f"192.0.2.{node.address.rsplit('.')[-1]}", dead_confirm="2s",
                        ingress_readers="127.0.0.0/8" if node == self.private else "10.0.0.0/8",
                        ingress_role=role or ("slave_public" if node in self.public else "*"))

    def start_haproxy(self, node):
        node.haproxy = start_haproxy(node, self.folder(node))

    def ask_haproxy(self, node, command):
        return ask_haproxy(self.folder(node) / "haproxy.sock", command)

    def servers(self, node):
        """The tasks that HAProxy sends new connections to."""
        lines = [line.split() for line in self.ask_haproxy(node, "show servers state").splitlines()[2:]]
        configured = 0x04  # it was off when HAProxy started
        return {f"{w[4]}:{w[18]}" for w in lines
                if w and w[3].startswith("service") and not int(w[6]) & ~configured}

    def vipctl(self, *args, node=None, document=None):
        node = node or self.client
        if document:
            file = self.cluster.dir / "pool.json"
            file.write_text(json.dumps(document))
            args += (str(file),)
        return node.vipctl("pool", *args, json=False)

    def why(self, url, *words, status=0):
        """`vipctl why` says these words, on a node that does not run the pool."""
        def says():
            done = self.client.vipctl("why", "--all", url, json=False)
            text = " ".join(done.stdout.split())
            assert done.returncode == status and all(w in text for w in words), done.stdout + done.stderr
            return True
        wait_until(says, f"vipctl explains {url}")

    def change(self, action, document, error=""):
        done = self.vipctl(action, document=document)
        assert done.returncode == bool(error) and error in done.stderr, done

    def serving(self, port=80):
        """The nodes whose port answers."""
        return [n for n in self.cluster.nodes if self.client.connect_error(f"{n.address}:{port}") is None]

    def wait_serving(self, n, port=80, timeout=30):
        def serve():
            nodes = self.serving(port)
            assert len(nodes) == n, nodes
            return [nodes]
        return wait_until(serve, f"{n} nodes serve {port}", timeout)[0]


def pool(cluster, app="/web", port=80, **more):
    """To the tasks of an application, by their addresses."""
    services = [{"endpoint": {"type": "ADDRESS", "address": b.rsplit(":", 1)[0], "port": int(b.rsplit(":", 1)[1])}}
                for b in sorted(cluster.backends(app))]
    return {"name": "lb", "haproxy": {
        "frontends": [{"bindPort": port, "linkBackend": {"defaultBackend": "web"}}],
        "backends": [{"name": "web", "services": services}]}, **more}


def deploy_named(cluster, app, port, instances, container_port=None, **more):
    """Tasks without VIP labels, whose port has this name."""
    cluster.deploy(app, instances=instances, ports=[
        {"name": port, "protocol": "tcp", "labels": {}, "container_port": container_port}], **more)


def selecting(pattern, port="web", **more):
    """A pool for the tasks of applications."""
    return {"name": "lb", "haproxy": {
        "frontends": [{"bindPort": 80, "linkBackend": {"defaultBackend": "web"}}],
        "backends": [{"name": "web", "services": [
            {"marathon": {"serviceIDPattern": pattern}, "endpoint": {"portName": port}}]}]}, **more}


@pytest.mark.quick
def test_life_of_a_pool(pools):
    """The guide's document for two nodes behind another load balancer. Created on one node, it is seen on all, and run by two
    public nodes; a dead one is replaced."""
    cluster = pools.cluster
    deploy_named(cluster, "/customer", "nginx-80", 4, container_port=80, container="DOCKER", network="bridge")
    document = json.loads((DOCUMENTS / "multi-lb-config.json").read_text())
    pools.change("create", document)
    assert "exists already" in pools.vipctl("create", document=document).stderr
    first = pools.wait_serving(2)
    assert pools.private not in first
    time.sleep(1)
    assert pools.serving() == first
    # Any node shows it.
    wait_until(lambda: pools.vipctl("status", "multi-lb-config", node=pools.private).returncode == 0, "all nodes know that it runs")
    done = pools.vipctl("endpoints", "multi-lb-config", node=pools.private).stdout.splitlines()
    assert [line.split() for line in done] == [
        ["NAME", "PORT", "INTERNAL", "IPS", "EXTERNAL", "IPS"],
        ["frontend_0.0.0.0_80", "80", first[0].address, "192.0.2." + first[0].address.rsplit(".")[-1]],
        [first[1].address, "192.0.2." + first[1].address.rsplit(".")[-1]],
        ["stats", "9090", first[0].address, "192.0.2." + first[0].address.rsplit(".")[-1]],
        [first[1].address, "192.0.2." + first[1].address.rsplit(".")[-1]]], done
    wait_until(lambda: "old process" not in pools.vipctl("status", "multi-lb-config", node=pools.private).stdout,
               "no process from before a reload is left", 30)
    done = pools.vipctl("status", "multi-lb-config", node=pools.private).stdout.splitlines()
    assert [line.split() for line in done] == [["NAME", "TASK", "ID", "STATE"]] + [
        ["multi-lb-config", f"multi-lb-config.{n.address}", "runs"] for n in first], done
    assert pools.vipctl("list").stdout.split()[5:] == ["multi-lb-config", "V2", "2", "slave_public", "9090,", "80"]
    # A dead node is replaced; the other one loses nothing.
    load = pools.client.load(f"{first[1].address}:80", connections=4, rate=500, new=20)
    [third] = set(pools.public) - set(first)
    when = cluster.cut(first[0])
    wait_until(lambda: pools.client.connect_error(f"{third.address}:80") is None, "the third node serves", interval=0.01)
    took = time.monotonic() - when
    print(f"replaced after {took:.2f} s")
    report = load.stop()
    assert report["failures"]["total"] == 0, report
    in_time(took, 5, "a dead node is replaced")
    # Deleted, it goes from all nodes after it has left the load balancers in front.
    cluster.mend(first[0])
    assert pools.vipctl("delete", "multi-lb-config", node=first[1]).returncode == 0
    assert pools.vipctl("show", "multi-lb-config", node=first[1]).returncode == 1
    wait_until(lambda: pools.vipctl("show", "multi-lb-config").returncode == 1, "another node has heard of it")
    time.sleep(1)
    assert first[1] in pools.serving()
    health = ["curl", "-s", "-o", "/dev/null", "-w", "%{http_code}",
              f"http://{first[1].address}:9090/_haproxy_health_check"]
    assert pools.client.run(health).stdout == "503"
    pools.wait_serving(0)


def test_update_and_mistakes(pools):
    """An update that HAProxy refuses leaves the version before in force, and status says why. Another pool does not notice."""
    cluster = pools.cluster
    cluster.deploy("/web")
    document = pool(cluster)
    assert "no pool lb" in pools.vipctl("update", document=document).stderr
    pools.change("create", document)
    [node] = pools.wait_serving(1)
    pools.change("create", pool(cluster, name="other", port=82, count=3))
    load = pools.client.load(f"{node.address}:82", connections=4, rate=500, new=20)

    def mistake(**frontend):
        bad = json.loads(json.dumps(document))
        bad["haproxy"]["frontends"][0].update(frontend)
        return bad
    done = pools.vipctl("update", document=mistake(linkBackend={"map": [{"hostReg": "(", "backend": "web"}]}))
    assert "haproxy.frontends[0].linkBackend.map[0].hostReg: " in done.stderr, done
    assert "HAProxy has to reload" in pools.vipctl("diff", document=mistake(miscStrs=["http-request fly"])).stdout
    for bad, words in ((mistake(miscStrs=["http-request fly"]), "fly"),
                       (mistake(protocol="HTTPS", certificates=["$SECRETS/none.pem"]), "none.pem")):
        pools.change("update", bad, error=words)
        status = pools.vipctl("status", "lb").stdout
        assert words in status and node.address in status and pools.serving() == [node], status
    report = load.stop()
    assert report["failures"]["total"] == 0, report
    document["haproxy"]["frontends"][0]["bindPort"] = 81
    pools.change("update", document)
    assert pools.wait_serving(1, port=81) == [node]
    assert pools.serving() == []


def test_port_is_taken(pools):
    """Another node runs the pool; if none is left, status names the port."""
    cluster = pools.cluster
    cluster.deploy("/web")
    others = {n: n.spawn(f"other-{n.name}", ["/usr/bin/python3", "-m", "http.server", "80"]) for n in pools.public[:2]}
    for n in others:
        pools.client.run(f"until curl -s {n.address}:80 >/dev/null; do sleep 0.05; done")
    pools.change("create", pool(cluster, count=2), error="port 80: Address already in use (user root")
    last = pools.public[2]
    assert pools.client.connect_error(f"{last.address}:80") is None
    pools.why("http://example.com", f"{last.address} runs it", "port 80: Address already in use")
    status = wait_until(lambda: "port 80: Address already in use" in (s := pools.vipctl("status", "lb").stdout) and s,
                        "status names the port")
    assert "1 of 2 instances run" in status


def test_port_is_taken_later(pools):
    """Another program takes the port of one pool while HAProxy is down: another node runs this pool. The other pools go on."""
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", pool(cluster, count=3))
    pools.change("create", pool(cluster, port=81, count=2, name="other"))
    node = pools.wait_serving(2, port=81)[0]
    [third] = set(pools.public) - set(pools.serving(81))
    pools.wait_serving(3)
    node.kill_vipd()
    node.haproxy.kill()
    node.spawn("program", ["/usr/bin/python3", "-m", "http.server", "81"])
    pools.client.run(f"until curl -s {node.address}:81 >/dev/null; do sleep 0.05; done")
    pools.start_vipd(node)
    file = pools.folder(node) / "config" / "pool-other.cfg"
    wait_until(lambda: not file.exists(), "HAProxy's configuration is without the pool")
    pools.start_haproxy(node)
    assert pools.client.ask(f"{node.address}:80")
    wait_until(lambda: pools.client.connect_error(f"{third.address}:81") is None, "the third node serves")


def test_restarts(pools):
    """vipd restarts: nothing happens. HAProxy restarts: it serves. All restart at once: the pool is still there."""
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", pool(cluster))
    [node] = pools.wait_serving(1)
    load = pools.client.load(f"{node.address}:80", connections=4, rate=500, new=20)
    node.kill_vipd()
    time.sleep(1)
    pools.start_vipd(node)
    time.sleep(4)
    report = load.stop()
    assert report["failures"]["total"] == 0, report
    assert pools.serving() == [node]
    for n in cluster.every_node:
        n.kill_vipd()
    node.haproxy.kill()
    for n in cluster.every_node:
        pools.start_vipd(n)
    pools.start_haproxy(node)
    assert pools.client.ask(f"{node.address}:80")
    cluster.wait_members()
    assert pools.vipctl("show", "lb").returncode == 0
    # A node that was up long before this one may have taken the pool, too: one of them gives it up.
    time.sleep(4)
    pools.wait_serving(1)


# Drops what vipds say to each other.
CUT = """
table inet halves {{
	chain in {{
		type filter hook input priority 0;
		ip saddr {{ {others} }} th dport 61420 drop
		ip saddr {{ {others} }} th sport 61420 drop
	}}
}}
"""


def test_two_halves(pools):
    """Port 61420 is cut between two halves: clients do not notice. In each half somebody changes the pool. Then all nodes have
    the same one, and say that the other is lost."""
    cluster = pools.cluster
    deploy_named(cluster, "/web", "web", 2)
    document = selecting("^/web", count=2)
    pools.change("create", document)
    serving = pools.wait_serving(2)
    halves = [[serving[0], pools.private], [n for n in cluster.every_node if n not in (serving[0], pools.private)]]
    loads = [pools.client.load(f"{n.address}:80", connections=4, rate=500, new=20) for n in serving]
    for half, others in (halves, halves[::-1]):
        for node in half:
            node.run(["nft", CUT.format(others=", ".join(n.address for n in others))])
    wait_until(lambda: pools.client.status()["overlay"]["up"] == 2, "the halves do not see each other", 60)
    for i, [node, *_] in enumerate(halves):
        document["haproxy"]["frontends"][0]["miscStrs"] = [f"http-response set-header X-Half half{i}"]
        done = pools.vipctl("update", document=document, node=node)
        assert done.stdout == "updated lb, version 2\n", done
    assert set(serving) <= set(pools.serving())  # the greater half may have replaced the other's node
    for node in cluster.every_node:
        node.run("nft delete table inet halves")

    def agree():
        answers = [pools.client.run(["curl", "-si", f"http://{n.address}/"]).stdout for n in serving]
        assert any(all(half in answer for answer in answers) for half in ("half0", "half1")), answers
        return True
    wait_until(agree, "both nodes have the same pool", 60)
    for node in cluster.every_node:
        wait_until(lambda node=node: "is lost" in pools.vipctl("status", "lb", node=node).stdout, "status says which one is lost")
    pools.change("update", document)
    wait_until(lambda: "is lost" not in pools.vipctl("status", "lb").stdout, "that is history")
    for load in loads:
        report = load.stop()
        assert report["failures"]["total"] == 0, report


def test_tasks_without_labels(pools):
    """The guide's document: one private node serves both tasks in turn. Under load tasks come and go."""
    cluster, [node] = pools.cluster, [pools.private]
    deploy_named(cluster, "/my-app", "web", 2, **lingering("my-app"))
    pools.change("create", json.loads((DOCUMENTS / "internal-lb.json").read_text()))
    target = f"{node.address}:15000"

    def served_by(n):
        answers = pools.client.ask(target, 4 * n)
        assert len(set(answers)) == n, answers
        return True
    wait_until(lambda: pools.serving(15000) == [node], "the private node serves")
    wait_until(lambda: served_by(2), "both tasks answer")
    pools.why(f"http://{target}/a", "pool internal-lb has port 15000", f"{node.address} runs it and accepts connections",
              "OK task", *(t["id"] for t in cluster.tasks("/my-app")))
    node.run(["nft", "table inet wall { chain in { type filter hook input priority 0; tcp dport 15000 drop; }; }"])
    pools.why(f"http://{target}/a", f"{node.address} runs it, but does not answer", status=1)
    node.run("nft delete table inet wall")
    pools.why(f"http://{pools.public[0].address}:15000", "is a node that does not run pool internal-lb", status=1)
    answers = pools.client.ask(target, 4)
    assert answers[:2] == answers[2:]
    # Every node knows how many run it. Those that do know what HAProxy counts.
    labels = 'pool="internal-lb",backend="app-backend"'
    wait_until(lambda: metrics(node.netns).get(f"vipd_pool_servers_up{{{labels}}}") == 2, "/metrics has HAProxy's servers")
    wait_until(lambda: metrics(node.netns)[f"vipd_pool_requests_total{{{labels}}}"] > 8, "and its requests")
    assert f"vipd_pool_errors_total{{{labels}}}" in metrics(node.netns)
    others = metrics(pools.client.netns)
    assert others['vipd_pool_nodes{pool="internal-lb"}'] == 1 and not any("servers_up" in name for name in others)
    # Everybody may ask for the pool's health, and only this node for its statistics.
    for asker, at, path, status in [
            (pools.client, node.address, "/haproxy?stats", "403"), (pools.client, node.address, "/metrics", "403"),
            (pools.client, node.address, "/_haproxy_health_check", "200"),
            (pools.client, node.address, "/_haproxy_health_check/internal-lb", "200"),
            (pools.client, node.address, "/_haproxy_health_check/other", "503"), (node, "127.0.0.1", "/metrics", "200")]:
        command = ["curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", f"http://{at}:15001{path}"]
        assert asker.run(command).stdout == status, path
    load = pools.client.load(target, connections=8, rate=500, new=20)
    cluster.scale("/my-app", 6)
    wait_until(lambda: served_by(6), "all six answer")
    cluster.scale("/my-app", 2)
    wait_until(lambda: served_by(2), "two are left")
    report = load.stop()
    assert report["failures"]["total"] == 0, report
    # A host dies.
    tasks = cluster.tasks("/my-app")
    [gone] = {n for n in cluster.nodes if n.address == tasks[0]["address"]} - {node} or [None]
    if gone:
        cluster.cut(gone)
        wait_until(lambda: served_by(1), "the dead host's task is left out")


def test_only_tasks_that_take_connections(pools):
    """As in the kernel: one that does not listen is not asked. A drained one gets nothing new, also while vipd restarts, and its
    connections go on."""
    cluster = pools.cluster
    deploy_named(cluster, "/web", "web", 2)
    deploy_named(cluster, "/web-late", "web", 1, command=False, listens=False)
    pools.change("create", selecting("^/web"))
    [node] = pools.wait_serving(1)
    web = cluster.backends("/web")
    wait_until(lambda: pools.servers(node) == web, "only those that listen are used")
    streams = pools.client.load(f"{node.address}:80", connections=0, streams=8, no_reconnect=True)
    time.sleep(0.5)
    drained = min(web)
    assert node.vipctl("drain", drained, json=False).returncode == 0
    wait_until(lambda: pools.servers(node) == web - {drained}, "the drained one is not used")
    node.kill_vipd()
    pools.start_vipd(node)
    end = time.monotonic() + 3
    while time.monotonic() < end:
        assert pools.servers(node) == web - {drained}
        time.sleep(0.02)
    assert len(set(pools.client.ask(f"{node.address}:80", 4))) == 1
    report = streams.stop()
    assert report["failures"]["total"] == 0, report
    assert node.vipctl("undrain", drained, json=False).returncode == 0
    wait_until(lambda: pools.servers(node) == web, "both are used again")


def test_haproxy_is_watched(pools):
    """Killed, it serves the right tasks when it is back. What somebody changes by hand, vipd repairs."""
    cluster = pools.cluster
    deploy_named(cluster, "/web", "web", 2)
    pools.change("create", selecting("^/web"))
    [node] = pools.wait_serving(1)
    web = cluster.backends("/web")
    wait_until(lambda: pools.servers(node) == web, "it has both tasks")
    pools.ask_haproxy(node, "set server lb.web/service1-1 state maint")
    assert pools.servers(node) < web
    wait_until(lambda: pools.servers(node) == web, "vipd has repaired it")
    cluster.scale("/web", 3)
    web = cluster.backends("/web")
    wait_until(lambda: pools.servers(node) == web, "it has all three")
    node.haproxy.kill()
    when = time.monotonic()
    pools.start_haproxy(node)
    assert pools.servers(node) == web
    print(f"back after {time.monotonic() - when:.2f} s")
    # Only this node cannot reach a task.
    address, port = min(web).split(":")
    node.run(["nft", f"table ip wall {{ chain out {{ type filter hook output priority 0; ip daddr {address} tcp dport {port} "
              "reject with tcp reset; }; }"])
    pools.why(f"http://{node.address}", f"{min(web)}, task", f"HAProxy on {node.address} cannot reach it")
    node.run("nft delete table ip wall")
    wait_until(lambda: "cannot reach" not in pools.client.vipctl("why", f"http://{node.address}", json=False).stdout,
               "it can be reached again")


def test_expose(pools):
    """One command opens a port on all public nodes; another pool beside it shares the port of the statistics."""
    cluster = pools.cluster
    cluster.deploy("/web")
    [backend] = cluster.backends("/web")
    done = pools.client.vipctl("expose", backend, "--on", "0.0.0.0:80", json=False)
    assert (done.returncode, done.stdout) == (0, "created expose-80, version 1\n"), done.stderr
    pools.change("create", pool(cluster, port=81, count=3))
    assert pools.wait_serving(3) == pools.public == pools.wait_serving(3, port=81)
    wait_until(lambda: pools.vipctl("status", "expose-80").returncode == 0, "it runs")
    clash = pool(cluster, port=80, count=3)
    clash["name"] = "other"
    pools.change("create", clash, error="port 80 is that of pool expose-80")
    assert "port 80 is that of pool expose-80" in pools.vipctl("status", "other").stdout
    assert pools.client.ask(f"{pools.public[0].address}:80")
    # An older pool cannot take the port of a newer one either.
    pools.change("update", pool(cluster, name="expose-80", port=81, count=3), error="port 81 is that of pool lb")


def test_a_file_of_one_pool_is_gone(pools):
    """HAProxy cannot load this pool any more. Others can still change."""
    cluster, file = pools.cluster, pools.cluster.dir / "banned"
    cluster.deploy("/web")
    file.write_text("192.0.2.1\n")
    document = pool(cluster, role="*")
    document["haproxy"]["frontends"][0]["miscStrs"] = [f"http-request deny if {{ src -f {file} }}"]
    pools.change("create", document)
    pools.wait_serving(1)
    file.unlink()
    pools.change("create", pool(cluster, name="other", port=81, role="*"))
    pools.wait_serving(1, port=81)
    wait_until(lambda: "banned" in pools.vipctl("status", "lb").stdout, "status names the file")
    file.write_text("192.0.2.1\n")
    pools.wait_serving(1)


def test_host_of_a_task_dies(pools):
    """Under load: after half a second no request fails any more."""
    cluster, target = pools.cluster, f"{pools.private.address}:80"
    deploy_named(cluster, "/web", "web", 3, agents=[n.address for n in pools.public])
    pools.change("create", selecting("^/web", role="*"))
    wait_until(lambda: len(pools.servers(pools.private)) == 3, "HAProxy has all tasks")
    load = pools.client.load(target, connections=16, new=50, rate=500)
    time.sleep(1)
    cluster.cut(pools.public[0])
    time.sleep(0.5)
    later = pools.client.load(target, connections=16, new=50, rate=500)
    time.sleep(6)
    later, report = later.stop(), load.stop()
    print(f"{report['failures']['total']} of {report['requests']['sent']} requests failed, the slowest answer took "
          f"{report['request_us']['max'] / 1e6:.1f} s")
    assert later["failures"]["total"] == 0, later
    # Those that the dead task had already are ended, and do not wait for it.
    assert report["failures"]["total"] == report["failures"]["request"]["closed"] <= 16, report


@pytest.mark.long
def test_scale_and_blue_green(pools):
    """One task becomes 20, and three are left. Then another application takes over. Clients do not notice, and HAProxy reloads only
    where it has too few servers."""
    cluster, node, target = pools.cluster, pools.private, f"{pools.private.address}:80"
    deploy_named(cluster, "/svc-blue", "web", 1, **lingering("svc-blue"))  # 17 end at once, and a request has three tries
    pools.change("create", selecting("^/svc-blue$", role="*"))

    def scale(app, n):
        cluster.scale(app, n)
        wait_until(lambda: pools.servers(node) == cluster.backends(app), f"HAProxy has the {n} tasks")
        return reloads(pools.folder(node))
    before = scale("/svc-blue", 1)
    wait_known_to_work(node, f"http://{target}/")
    stream = pools.client.load(target, connections=0, streams=1, no_reconnect=True)
    load = pools.client.load(target, connections=16, new=20)
    grown = scale("/svc-blue", 20)
    assert 1 <= grown - before <= 3  # there are 4 servers, 8, 16, 32
    assert scale("/svc-blue", 3) == scale("/svc-blue", 20) == scale("/svc-blue", 3) == grown
    deploy_named(cluster, "/svc-green", "web", 3)
    when = time.monotonic()
    pools.change("update", selecting("^/svc-green$", role="*"))
    took = time.monotonic() - when
    print(f"the last blue answer came within {took:.2f} s")
    assert all("svc-green" in a for a in pools.client.ask(target, 20))
    report, streamed = load.stop(), stream.stop()
    assert report["failures"]["total"] == 0 and report["requests"]["answered"] > 1000, report
    assert streamed["failures"]["total"] == 0, streamed
    assert reloads(pools.folder(node)) == grown
    in_time(took, 2, "the switch to green")


# As the guide sets up the provider's load balancer. It never asks a second node.
FRONT = """
global
  stats socket {socket} mode 600
defaults
  mode http
  retries 0
  timeout connect 2s
  timeout client 60s
  timeout server 60s
  timeout check 2s
  default-server check inter 5s fall 2 rise 2
listen tcp
  bind :81
{tcp}
listen http
  bind :82
  option httpchk GET /_haproxy_health_check
{http}
"""


@pytest.mark.long
def test_behind_a_load_balancer(pools):
    """One with a TCP check, and one with the pool's health URL. With the latter no request fails when the pool moves from one node to
    another, or needs fewer nodes."""
    cluster, path = pools.cluster, pools.cluster.dir / "front.sock"
    config = cluster.dir / "front.cfg"
    config.write_text(FRONT.format(
        socket=path, tcp="\n".join(f"  server {n.name} {n.address}:80" for n in pools.public),
        http="\n".join(f"  server {n.name} {n.address}:80 port 9090" for n in pools.public)))
    pools.client.spawn("front", ["haproxy", "-db", "-f", config]).wait_listening(path)

    def wait_in_service(nodes, what):
        """Both send requests to just these nodes. Prints how long that takes."""
        when = time.monotonic()

        def agree():
            lines = [line.split(",") for line in ask_haproxy(path, "show stat").splitlines()]
            for check in ("tcp", "http"):
                up = {w[1] for w in lines if w[0] == check and w[1].startswith("node") and w[17].startswith("UP")}
                assert up == {n.name for n in nodes}, (check, up)
            return True
        wait_until(agree, what, 60)
        took = time.monotonic() - when
        print(f"{what}: {took:.1f} s")
        return took
    wait_in_service([], "no node serves")
    deploy_named(cluster, "/web", "web", 2)
    pools.change("create", selecting("^/web$", count=2))
    first = pools.wait_serving(2)
    in_time(wait_in_service(first, "in service"), 15, "nodes are in service")
    load = pools.client.load("10.0.0.1:82", connections=4, rate=500, new=20)
    [third] = set(pools.public) - set(first)
    first[0].kill_vipd()
    pools.start_vipd(first[0], role="other")
    wait_until(lambda: pools.serving() == sorted([first[1], third], key=pools.public.index), "it has moved", 60)
    wait_in_service([first[1], third], "moved")
    pools.change("update", selecting("^/web$", count=1))
    [last] = pools.wait_serving(1, timeout=60)
    wait_in_service([last], "one is left")
    report = load.stop()
    assert report["failures"]["total"] == 0 and report["requests"]["answered"] > 1000, report
    cluster.cut(last)
    [other] = {first[1], third} - {last}
    in_time(wait_in_service([other], "a dead one is out, and another one in service"), 20, "a dead node is replaced")


@pytest.mark.long
def test_a_task_on_an_unreachable_agent_stays_in_its_pool_until_it_ends(pools):
    cluster, node = pools.cluster, pools.public[0]
    deploy_named(cluster, "/web", "web", 4)
    pools.change("create", selecting("/web", count=3))
    backends = set(cluster.backends("/web"))
    wait_until(lambda: pools.servers(node) == backends, "HAProxy has the tasks", 30)
    task = next(t for t in cluster.tasks("/web") if t["address"] == pools.private.address)

    def is_known():
        return task["id"] in pools.client.vipctl("why", "--all", f"http://{node.address}/", json=False).stdout
    cluster.control("unreachable", hostname=pools.private.address)
    time.sleep(2)
    assert pools.servers(node) == backends and is_known()
    os.kill(task["pid"], signal.SIGKILL)
    wait_until(lambda: not is_known(), "the task leaves", 40)
