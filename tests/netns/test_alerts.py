# SPDX-License-Identifier: GPL-2.0-or-later
"""The alerts that the package brings, each caused, in a real Prometheus that reads a real vipd. Those about the kernel
are in tests/kernel/test_alerts.py."""
import json
import re
import time

import pytest
from cluster import REPO, VIPCTL, wait_until
from overlay import BACKEND_PORT
from port import PORT, connect_in
from prometheus import ALERTS, DASHBOARD, Prometheus
from test_pools import pools  # noqa: F401 (a fixture)
from test_problems import offer, prepare


def start(node, **options):
    node.start(http_listen=target(node), **options)


def target(node):
    return f"{node.address}:{PORT}"


@pytest.fixture
def prometheus(overlay, tmp_path):
    for node in overlay.nodes:
        start(node)
    overlay.wait_all_up()
    with Prometheus(tmp_path, overlay.nodes[0].netns, [target(n) for n in overlay.nodes]) as p:
        p.wait_scraped(len(overlay.nodes))
        yield p


@pytest.mark.overlay(nodes=4)
@pytest.mark.long
def test_alerts_of_a_cluster(overlay, prometheus):
    prometheus.wait_calm()
    check_vips(overlay, prometheus)
    check_source(overlay, prometheus)
    check_flush(overlay.nodes[1], prometheus)
    check_other_problem(overlay.nodes[3], prometheus)
    check_restarts(overlay.nodes[3], prometheus)
    overlay.delete_namespace(overlay.nodes[2])
    prometheus.wait_alert("VipdNodesDown")
    prometheus.wait_alert("VipdNotRunning", target(overlay.nodes[2]))


@pytest.mark.cluster(nodes=1)
@pytest.mark.long
def test_a_silence_of_one_vip_is_quiet_and_too_many_vips_still_alert(cluster, tmp_path):
    [node] = cluster.nodes
    prepare(cluster)

    def firing():
        return {(a["labels"]["alertname"], a["labels"].get("vip")) for a in prometheus.ask("alerts")["alerts"]}

    offer(node, "staging", "[a]\nvip = staging:80\nport = 9\n[b]\nvip = staging:80\nport = 9\nprotocol = udp\n"
          "[db]\nvip = db:5432\nport = 10\nprimary = yes\ncheck = /bin/false\n")
    node.start_vipd(services_dir=node.dir / "services", contacts=None, http_listen=target(node))
    with Prometheus(tmp_path, node.netns, [target(node)]) as prometheus:
        prometheus.wait_scraped(1)
        wait_until(lambda: prometheus.query('vipd_problem{id="backend-silent"}'), "the backends are silent", 120, 1)
        assert prometheus.query('vipd_problem{id=~"primary-.*"}')
        evaluated = prometheus.query("time() * vector(1)")[0][1]
        wait_until(lambda: prometheus.query(f"timestamp(ALERTS) > {evaluated + 2}"), "the rules have seen that")
        assert firing() == {("VipdVipsDown", "staging.vip.internal:80"), ("VipdVipsDown", "db.vip.internal:5432")}
        offer(node, "many", "".join(f"[m{i}]\nvip = m{i}:80\nport = 9\n" for i in range(120)))
        wait_until(lambda: ("VipdVipsDown", None) in firing(), "an alert stands for the rest")
        assert 99 <= len(prometheus.query("vipd_down_vip")) <= 100, "TCP and UDP of one name are one sample"


def check_vips(overlay, prometheus):
    node = overlay.nodes[1]
    overlay.hang_ports(node)
    with connect_in(node.netns, (node.address, BACKEND_PORT)):
        assert "stuck" in prometheus.wait_alert("VipdBackendsFailing")["summary"]
    overlay.close_ports(node)
    prometheus.wait_alert("VipdVipsDegraded")
    overlay.close_ports(*overlay.nodes)
    texts = prometheus.wait_alert("VipdVipsDown")
    assert re.search(r"`vipctl why \S+:\d+` on 10\.9\.0\.\d:62080 for", texts["description"]), texts
    overlay.open_ports(*overlay.nodes)
    prometheus.wait_over("VipdVipsDown")
    prometheus.wait_over("VipdVipsDegraded")


def check_source(overlay, prometheus):
    overlay.document.write_text("no document")
    for node in overlay.nodes:
        prometheus.wait_alert("VipdSourceLost", target(node))
    overlay.write_document()
    for node in overlay.nodes:
        prometheus.wait_over("VipdSourceLost", target(node))


def check_flush(node, prometheus):
    node.run([str(VIPCTL), f"--socket={node.socket}", "flush", "--yes"])
    assert "`vipctl resume`" in prometheus.wait_alert("VipdPaused", target(node))["description"]
    assert ("VipdKernelDiffers", target(node)) not in prometheus.alerts()
    assert ("VipdVipsDown", None) not in prometheus.alerts()
    node.run([str(VIPCTL), f"--socket={node.socket}", "resume"])
    prometheus.wait_over("VipdPaused", target(node))


def check_other_problem(node, prometheus):
    services = node.socket.with_name("mistaken")
    services.mkdir()
    (services / "web.conf").write_text("[web]\nno such key\n")
    node.stop()
    start(node, services_dir=services)
    wait_until(lambda: "service-file" in (texts := prometheus.wait_alert("VipdProblem"))["summary"] and
               target(node) in texts["description"], "the alert names the kind and the node", 60, 0.2)


def check_restarts(node, prometheus):
    for options in ({"key_file": "/nonexistent"}, {}, {}):
        node.stop()
        prometheus.wait_alert("VipdNotRunning", target(node))
        start(node, **options)
        prometheus.wait_over("VipdNotRunning", target(node))
        if options:
            prometheus.wait_alert("VipdFailureDetectionOff", target(node))
            assert "`vipctl status`" in prometheus.wait_alert("VipdNotJoined", target(node))["description"]
        time.sleep(4)  # its uptime is seen to grow
    prometheus.wait_over("VipdFailureDetectionOff", target(node))
    prometheus.wait_over("VipdNotJoined", target(node))
    prometheus.wait_alert("VipdRestarting", target(node))


def pool(name, role):
    """A pool of an application that has no task."""
    return {"name": name, "role": role, "haproxy": {
        "stats": {"bindPort": 15001},
        "frontends": [{"bindPort": 80, "protocol": "HTTP",
                       "linkBackend": {"defaultBackend": "app", "map": [{"hostEq": f"{name}.example", "backend": "app"}]}}],
        "backends": [{"name": "app", "protocol": "HTTP", "services": [{"marathon": {"serviceID": "/none"}}]}]}}


@pytest.mark.quick
def test_alerts_of_pools(pools, tmp_path):  # noqa: F811
    with Prometheus(tmp_path, pools.private.netns, [f"127.0.0.1:{PORT}"]) as p:
        p.wait_scraped(1)
        pools.change("create", pool("no-task", "*"))
        assert "no-task" in p.wait_alert("VipdPoolWithoutServers")["summary"]
        assert "no-task.example" in p.wait_alert("VipdSiteDown")["summary"]
        assert ("VipdPoolNotRunning", None) not in p.alerts()
        pools.change("create", pool("no-node", "nobody"))
        assert "no-node" in p.wait_alert("VipdPoolNotRunning")["summary"]


@pytest.mark.overlay(nodes=1)
def test_the_dashboard_asks_for_what_there_is(overlay, prometheus):
    have = set(prometheus.ask("metadata"))  # also those without a value
    expressions = re.findall(r'"expr": ("(?:[^"\\]|\\.)*")', DASHBOARD.read_text())
    assert len(expressions) > 10
    for text in expressions:
        expression = json.loads(text).replace("$__rate_interval", "10s").replace("$instance", ".*")
        prometheus.query(expression)
        names = {name.removesuffix("_bucket") for name in re.findall(r"\bvipd_\w+", expression)}
        assert names <= have, expression


def test_every_alert_is_caused():
    tests = "".join(file.read_text() for file in (REPO / "tests").glob("*/test_*.py"))
    names = re.findall(r"- alert: (\w+)", ALERTS.read_text())
    assert names and [n for n in names if f'wait_alert("{n}"' not in tests] == []
