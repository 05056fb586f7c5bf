# SPDX-License-Identifier: GPL-2.0-or-later
"""Clients that want the backends themselves: dig and HAProxy by SRV records, Prometheus by /v1/prometheus. Their
configurations are those of the docs."""
import contextlib
import csv
import json
import re
import signal
import socket
import textwrap

import pytest
from cluster import REPO, Process, wait_until
from port import get
from prometheus import Prometheus
from services import Services
from vipctl import text_on

WEB = "web.vip.internal"
EXPORTER = """
import http.server, socketserver, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"node_number {sys.argv[1]}\\n".encode())
socketserver.ThreadingTCPServer(("", 9100), Handler).serve_forever()
"""


def dig(node, *words):
    return node.run(["dig", "+time=2", "+tries=2", "@127.0.0.61", *words]).stdout


def srv(node, name, *options):
    return sorted(dig(node, "+short", name, "SRV", *options).splitlines())


def record(node, port, weight=1):
    return f"0 {256 * weight} {port} {socket.inet_aton(node.address).hex()}.addr.vip.internal."


def states(node, query=""):
    status, _, body = get(node.netns, f"/v1/prometheus{query}")
    assert status == 200, body
    return {t: g["labels"]["__meta_vipd_state"] for g in json.loads(body) for t in g["targets"]}


@pytest.fixture
def run():
    """Starts a program on a node."""
    with contextlib.ExitStack() as stack:
        def start(node, name, *command):
            stack.callback(Process(name, command, node.dir / f"{name}.log", node.netns).stop, signal.SIGKILL)
        yield start


def haproxy_servers(path):
    """{address: weight} of those that are in use."""
    with socket.socket(socket.AF_UNIX) as s:
        s.settimeout(10)
        if s.connect_ex(str(path)):
            return None
        s.sendall(b"show stat\n")
        rows = list(csv.DictReader(s.makefile()))
    return {r["addr"]: int(r["weight"]) for r in rows if r["addr"] and not r["status"].startswith("MAINT")}


@pytest.mark.quick
@pytest.mark.overlay(nodes=2)
def test_prometheus_and_haproxy_find_the_backends(overlay, run):
    one, two = overlay.nodes
    services = Services(overlay)
    for n in overlay.nodes:
        run(n, "exporter", "/usr/bin/python3", "-c", EXPORTER, n.number)
        services.write(n, "[web]\nvip = web:80\nport = 9100\n"
                          f"[other]\nvip = web:81\nport = 8080\nweight = {1 + n.number}\n")
    services.write(two, "[sick]\nvip = web:80\nport = 9101\n", "sick")  # nothing listens there
    services.start(slow_start="30s")  # the kernel's weights are not the backends' own meanwhile
    first, second, sick = f"{one.address}:9100", f"{two.address}:9100", f"{two.address}:9101"
    wait_until(lambda: srv(one, f"_80._tcp.{WEB}") == [record(one, 9100), record(two, 9100)], "both are listed")
    wait_until(lambda: len(srv(one, WEB)) == 4, "the name has both ports")
    assert srv(one, f"_81._tcp.{WEB}") == [record(one, 8080), record(two, 8080, weight=2)]
    assert dig(one, "+short", record(two, 9100).split()[-1]).split() == [two.address]
    assert states(one, f"?vip={WEB}:80") == {first: "active", second: "active", sick: "starting"}
    assert len(states(one)) == 5 and states(one, "?vip=we") == {}

    guide = (REPO / "docs" / "reference/srv.md").read_text().split("## HAProxy")[1].split("\n## ")[0]
    stats = one.dir / "stats"
    (one.dir / "haproxy.cfg").write_text(
        f"global\n maxconn 100\n stats socket {stats} level admin\n"
        + textwrap.dedent("\n".join(re.findall(r"^    .+", guide, re.M)))
        + "\nfrontend in\n bind 127.0.0.1:8000\n default_backend web\n")
    run(one, "haproxy", "/usr/sbin/haproxy", "-db", "-f", one.dir / "haproxy.cfg")
    job = re.search(r"```yaml\n([^`]*http_sd_configs[^`]*)```", (REPO / "docs" / "operate/monitor.md").read_text())[1]
    job = job.replace("10.0.0.1", "127.0.0.1").replace("10s", "1s")
    with Prometheus(one.dir, one.netns, text="global: {scrape_interval: 1s}\n" + job) as p:
        wait_until(lambda: haproxy_servers(stats) == {first: 1, second: 1}, "HAProxy has both", 30)
        assert {get(one.netns, "/", port=8000)[2] for _ in range(4)} == {"node_number 0\n", "node_number 1\n"}
        p.wait_scraped(2)
        assert {(m["instance"], m["vip"], m["state"], value) for m, value in p.query("node_number")} == {
            (first, f"{WEB}:80", "active", 0), (second, f"{WEB}:80", "active", 1)}
        wait_until(lambda: [(m["instance"], value) for m, value in p.query('up{state="starting"}')] == [(sick, 0)],
                   "Prometheus knows of the one that does not listen", 30)

    overlay.cut(two)
    wait_until(lambda: srv(one, f"_80._tcp.{WEB}") == [record(one, 9100)], "the dead host is not listed", 30)
    assert states(one, f"?vip={WEB}:80") == {first: "active", second: "host-down", sick: "host-down"}


LISTEN = """
import socket, time
held = [socket.create_server(("::", 9100), family=socket.AF_INET6, dualstack_ipv6=True),
        socket.create_server(("::", 9101), family=socket.AF_INET6)]
time.sleep(600)
"""


@pytest.mark.overlay(nodes=1)
def test_a_service_with_both_families_counts_once(overlay, run):
    [node] = overlay.nodes
    four, six = node.address, "[fd00:9::1]"
    node.run("ip address add fd00:9::1/64 dev eth0 nodad")
    run(node, "listener", "/usr/bin/python3", "-c", LISTEN)
    services = Services(overlay)
    services.write(node, "".join(f"[{name}]\nvip = {vip}:80\nport = {port}\n" for name, vip, port in [
        ("both", "web", 9100), ("six", "web", 9101), ("four", "web", 8080), ("none", "dead", 9102)]))
    services.start(ipv6="yes", node_address6="fd00:9::1")
    job = re.search(r"/v1/prometheus(\?\S+)", (REPO / "docs" / "operate/monitor.md").read_text())[1]
    wanted = dict.fromkeys([f"{four}:9100", f"{six}:9101", f"{four}:8080"], "active")
    wait_until(lambda: node.get("/v1/status")["table"]["backends_not_listening"] == 4 and states(node, job) == wanted,
               "the job of the docs gets each service once, where it listens")
    assert len(states(node, f"?vip={WEB}:80")) == 6 and len(states(node)) == 8
    assert states(node, "?once=1") == wanted | {f"{four}:9102": "starting"}
    [address] = wait_until(lambda: dig(node, "+short", WEB, "AAAA").split(), "the name has IPv6")
    assert len(states(node, f"?vip={address}&once=1")) == 3

    wait_until(lambda: "1 of 2 VIPs is down: dead.vip.internal:80 " in text_on(node, "status"), "it is named once")
    shown = text_on(node, "status")
    assert "Table 2 VIPs, 4 backends;" in shown and " 1 backend does not listen" in shown, shown
    table = node.get("/v1/status")["table"]
    assert (table["vips"], table["backends"]) == (4, 8)
    assert "\nvipd_table_vips 4\n" in get(node.netns, "/metrics")[2]


def task(number, healthy):
    return {"id": f"many{number}", "name": "many", "framework_id": "f", "slave_id": "s0", "state": "TASK_RUNNING",
            "discovery": {"ports": {"ports": [{"number": 20000 + number, "protocol": "tcp", "labels": {"labels": [
                {"key": "VIP_0", "value": "/many:80"}]}}]}},
            "statuses": [{"state": "TASK_RUNNING", "timestamp": 1.0, "healthy": healthy, "container_status": {
                "network_infos": [{"ip_addresses": [{"ip_address": "10.9.0.1"}]}]}}], "health_check": {"type": "TCP"}}


@pytest.mark.overlay(nodes=1)
def test_nothing_is_said_before_it_is_known_and_then_all_of_it(overlay):
    [node] = overlay.nodes
    name = "_many._tcp.marathon.l4lb.thisdcos.directory"
    overlay.document.write_text("{")
    node.start()
    wait_until(lambda: node.ask("/v1/status"), "vipd runs")
    assert "status: SERVFAIL" in dig(node, name, "SRV")
    assert get(node.netns, "/v1/prometheus")[0] == 503

    ports = [20000 + i for i in range(500) if i != 7]
    overlay.open_ports(node, ports=ports)
    overlay.write_document([task(i, i != 7) for i in range(500)])
    wait_until(lambda: re.findall(r"^0 256 (\d+) ", "\n".join(srv(node, name)), re.M) == list(map(str, ports)),
               "dig asks again by TCP, and gets all healthy ones")
    assert re.search(r"flags: qr aa tc rd; QUERY: 1, ANSWER: 20,", dig(node, name, "SRV", "+ignore"))
    assert node.get("/v1/status")["dns"]["srv_answers"] >= 3
    found = states(node, "?vip=many.marathon")
    assert found == {f"10.9.0.1:{p}": "active" for p in ports} | {"10.9.0.1:20007": "unhealthy"}
    groups = json.loads(get(node.netns, "/v1/prometheus?vip=9.9.9.9:80")[2])
    assert groups == [{"targets": ["10.9.0.1:8080"], "labels": {
        f"__meta_vipd_{key}": value for key, value in {
            "vip": "9.9.9.9:80", "name": "", "port": "80", "protocol": "tcp", "task": "t0", "framework": "marathon",
            "node": "10.9.0.1", "state": "active", "weight": "1"}.items()}}]
