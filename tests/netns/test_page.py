# SPDX-License-Identifier: GPL-2.0-or-later
"""The page that vipd serves, in a real browser: what it shows, that it follows what happens, that it says when vipd is
gone. Screenshots go to the results folder (page-*.png), to be looked at."""
import json
import os
import pathlib
import signal

import pytest
from browser import CHROMIUM, Browser
from cluster import VIPCTL, wait_until
from masters import Masters
from overlay import BACKEND_PORT
from services import REDIS, Services
from sites import SHOP, Sites

pytestmark = pytest.mark.skipif(not CHROMIUM, reason="no chromium: tools/deps page")

RESULTS = os.environ.get("VIPD_RESULTS")
ROW = "[...document.querySelectorAll('#vips > tbody > tr.vip')]"
NAMES = f"{ROW}.map(r => r.querySelector('.vipname').textContent).join()"


@pytest.fixture
def results(tmp_path):
    return pathlib.Path(RESULTS) if RESULTS else tmp_path


def task(node, number, label, port, healthy=True):
    status = {"state": "TASK_RUNNING", "timestamp": 1.0, "container_status": {
        "network_infos": [{"ip_addresses": [{"ip_address": node.address}]}]}}
    if not healthy:
        status["healthy"] = False
    return {"id": f"{label.strip('/').replace('/', '_').split(':')[0]}.{number}f3a-71c2-11e7-9a1d-70b3d5800001",
            "name": label, "framework_id": "f", "slave_id": f"s{node.number}", "state": "TASK_RUNNING",
            "discovery": {"ports": {"ports": [{"number": port, "protocol": "tcp", "labels": {"labels": [
                {"key": "VIP_0", "value": label}, {"key": "network-scope", "value": "host"}]}}]}},
            "statuses": [status]}


APPS = [("/redis:6379", 3), ("/shop/frontend:80", 9), ("/shop/cart:8080", 4), ("/shop/search/elasticsearch:9200", 5),
        ("/kafka/broker:9092", 3), ("/metrics/influxdb:8086", 1), ("10.250.0.17:5432", 2), ("/auth:443", 2),
        ("/payments/ledger-service:7000", 2), ("/mail:25", 1)]


def tasks(overlay, apps=None, unhealthy=(1, 4)):
    """The apps' tasks. They listen, but one may be unhealthy: (app, instance)."""
    nodes, made = overlay.nodes, []
    for k, (label, n) in enumerate(apps or APPS):
        for i in range(n):
            node, port = nodes[(k + i) % len(nodes)], 31000 + len(made)
            made.append(task(node, len(made), label, port, healthy=(k, i) != unhealthy))
            overlay.open_ports(node, ports=[port])
    return made


def summary(b):
    return b.run("document.getElementById('summary').innerText")


@pytest.mark.overlay(nodes=12)
def test_page(overlay, results, tmp_path):
    overlay.up()
    overlay.write_document(tasks(overlay))
    node = overlay.nodes[0]
    url = node.run([str(VIPCTL), f"--socket={node.socket}", "dashboard"]).stdout.strip()
    assert url == "http://127.0.0.1:62080/"
    with Browser(tmp_path, node.netns) as b:
        b.size(1400, 900)
        b.open(url)
        check_content(b)
        b.run(f"{ROW}.find(r => r.innerText.includes('frontend')).click()")
        b.wait("document.querySelectorAll('tr.detail table tr').length == 10")
        assert b.run("document.querySelector('#vips td.vipname').offsetWidth") > 400, "the columns keep their widths"
        assert "its health check fails" in b.run("document.querySelector('tr.detail').innerText")
        b.screenshot(results / "page-backends.png")
        check_keys(b)
        check_updates(overlay, b)
        assert b.complaints == [] and b.failed == []
        check_gone(overlay, b, results)


def check_content(b):
    b.wait(f"{ROW}.length == 11 && document.getElementById('summary').innerText.startsWith('OK')")
    assert b.run("document.title") == "vipd 10.9.0.1" and b.run("document.getElementById('state').innerText") == "live"
    text = b.run("document.body.innerText")
    assert "redis.marathon:6379" in text and "9.9.9.9:80" in text and "nothing is forwarded" in text
    # Where there are counters it says whose they are.
    text = b.run("""(() => { view.top.error = null;
        view.top.totals_all = {active: 7, connection_rate: 5, bytes_in_rate: 1000, bytes_out_rate: 2000};
        render(); return document.body.innerText; })()""")
    assert "Connections from this node\n5 new/s\n7 established" in text and "traffic of this node" in text
    b.wait("view.top.error !== null")
    assert b.run("document.getElementById('sites-panel').hidden")
    assert b.run("""(() => { view.status.sites = {count: 1, list: [{site: "shop", standing: "down", text: "<b>why",
        backends: [], times: []}]};
        render(); return [...document.querySelectorAll('#sites .bad')].map(e => e.innerText); })()""") == ["down", "<b>why"]

    # Pools are shown where there are any.
    assert b.run("document.getElementById('pools-panel').hidden")
    text = b.run("""(() => { view.status.pools = [{name: "away", nodes: 0, wanted: 1, backends: [], server_errors: ["host2 gave 5xx"]},
            {name: "dead", nodes: 1, wanted: 2, problem: "HAProxy does not run", backends: []}, {name: "web", nodes: 2, wanted: 0, backends: [
            {name: "shop", servers: 2, sessions: 3, requests: 1234, errors: 5, "5xx": 7},
            {name: "cart", servers: 0, sessions: 0, requests: 0, errors: 0, "5xx": 0}]}];
        render(); return document.getElementById('pools').innerText; })()""")
    assert [line.split() for line in text.splitlines()[1:]] == [
        ["away", "none", "not", "on", "this", "node"], ["host2", "gave", "5xx"],
        ["dead", "1", "of", "2", "HAProxy", "does", "not", "run"],
        ["web", "2", "shop", "2", "3", "1.2k", "5", "7"], ["cart", "0", "0", "0", "0", "0"]], text
    assert b.run("document.getElementById('overlay-count').innerText") == "12"
    assert b.run("document.querySelectorAll('#graph .member').length") == 12
    assert b.run("document.querySelectorAll('#graph .edge:not(.half)').length") >= 12
    assert b.run("document.querySelectorAll('#graph .member.self').length") == 1
    # What is not well comes first.
    first = b.run(f"{ROW}[0].textContent")
    assert first.startswith("degraded") and "frontend" in first and "8 of 9" in first, "one is unhealthy"
    b.wait("document.getElementById('events').innerText.includes('degraded: the health check fails on')")
    assert "vip-added" not in b.run("document.getElementById('events').innerText")
    b.run("document.getElementById('events-all').click()")
    assert b.run("document.querySelectorAll('#events tr').length") > 30
    # No label reaches over the edge of the graph or onto another.
    assert b.run("""(() => { const all = [...document.querySelectorAll('#graph text')].map(t => t.getBoundingClientRect());
        const box = document.getElementById('graph').getBoundingClientRect();
        return all.every(r => r.left >= box.left && r.right <= box.right && r.top >= box.top && r.bottom <= box.bottom) &&
            all.every((p, i) => all.every((q, k) => k <= i || p.right < q.left || q.right < p.left || p.bottom < q.top || q.bottom < p.top)); })()""")


def check_keys(b):
    """The keyboard alone: filter, move, open, leave."""
    b.press("Escape")
    b.wait("document.querySelectorAll('tr.detail').length == 0")
    b.press("/", "/")
    b.type("shop")
    b.wait(f"{NAMES}.split('shop').length == 4 && {ROW}.length == 3")
    b.wait("[...document.querySelectorAll('#events tr')].every(r => r.innerHTML.includes('shop'))")
    b.press("Escape")
    b.press("Escape")
    b.wait(f"{ROW}.length == 11")
    b.press("ArrowDown")
    b.press("ArrowDown")
    b.press("Enter")
    b.wait("document.querySelectorAll('tr.vip')[1].getAttribute('aria-expanded') == 'true'")
    b.press("Escape")
    b.run("document.querySelector('button[data-sort=name]').click()")
    b.wait("document.querySelector('th[aria-sort=ascending]')?.innerText == 'VIP'")


def check_updates(overlay, b):
    """Without a hand: another document, a node that dies."""
    overlay.write_document(tasks(overlay, APPS[:-1] + [("/brand-new:81", 2)]))
    b.wait(f"{NAMES}.includes('brand-new.marathon:81') && !{NAMES}.includes('mail')")
    assert "vip-added brand-new.marathon:81" in b.run("document.getElementById('events').innerText")
    lost = overlay.nodes[7]
    overlay.delete_namespace(lost)
    b.wait("document.querySelectorAll('#graph .member.down').length == 1")
    b.wait("document.getElementById('tiles').innerText.includes('1 down')")
    b.wait(f"document.getElementById('events').innerText.includes('{lost.address} is silent')")
    b.wait("document.querySelectorAll('#vips i.out').length > 2")
    assert b.run(f"[...document.querySelectorAll('#graph text.down')].map(t => t.textContent).join()") == lost.address


def check_gone(overlay, b, results):
    overlay.nodes[0].stop(signal.SIGKILL)
    b.wait("document.body.classList.contains('stale')")
    assert "no answer since" in b.run("document.getElementById('state').innerText")
    assert summary(b) == "OFFLINE: this page cannot reach vipd" and b.run("document.title").startswith("✕")
    assert b.run(f"{ROW}.length") == 11, "what it said last is still there, faded"
    b.screenshot(results / "page-gone.png")
    overlay.nodes[0].start()
    b.wait("!document.body.classList.contains('stale')", timeout=20)
    b.wait(f"{ROW}.length == 11 && document.querySelectorAll('#events tr').length > 20")


SIZES = [(1400, 900), (820, 1100), (390, 844)]


def take_screenshots(b, results, state):
    """All sizes, light and dark. Everything fits, and the names of VIPs can be read."""
    for width, height in SIZES:
        b.size(width, height)
        for look in ("light", "dark"):
            b.screenshot(results / f"page-{state}-{width}-{look}.png", dark=look == "dark")
        assert b.run("document.documentElement.scrollWidth <= innerWidth"), f"it fits {width} pixels"
        assert b.run(f"""{ROW}.every(r => {{ const name = r.querySelector('.vipname b').getBoundingClientRect();
            return name.width > 40 && name.left >= 0 && name.right <= innerWidth; }})"""), f"names at {width} pixels"


@pytest.mark.long
@pytest.mark.overlay(nodes=12)
def test_page_says_what_is_wrong(overlay, results, tmp_path):
    """In its first line, the same as that of `vipctl status`."""
    node, lost = overlay.nodes[0], overlay.nodes[7]
    overlay.write_document(tasks(overlay, unhealthy=None))
    with Masters(overlay, 1) as m, Browser(tmp_path, node.netns) as b:
        m.document = json.loads(overlay.document.read_text())
        m.lead(node)
        overlay.start(**m.options)
        m.wait_modes(node)
        b.open("http://127.0.0.1:62080/")

        def wait_summary(condition):
            b.wait(f"(s => {condition})(document.getElementById('summary')?.innerText || '')", 60)
            first_line = node.run(f"{VIPCTL} --socket={node.socket} status || true").stdout.splitlines()[0]
            assert summary(b).split(":")[0] == first_line.split(":")[0]

        wait_summary("s == 'OK'")
        take_screenshots(b, results, "ok")

        [redis] = [v for v in node.get("/v1/table") if v["vip"].startswith("redis")]
        backends = [(n, r["port"]) for r in redis["backends"] for n in overlay.nodes if n.address == r["address"]]
        for n, port in backends:
            overlay.close_ports(n, ports=[port])
        wait_summary("s == 'PROBLEM: 1 of 11 VIPs is down: redis.marathon:6379'")
        b.wait(f"{ROW}[0].textContent.startsWith('downredis.marathon')")
        take_screenshots(b, results, "vip-down")
        for n, port in backends:
            overlay.open_ports(n, ports=[port])
        wait_summary("s == 'OK'")

        m.stop(node)
        wait_summary("s.startsWith('PROBLEM: http') && s.endsWith('new tasks are missing')")
        take_screenshots(b, results, "no-master")
        m.start(node)
        m.lead(node)
        wait_summary("s == 'OK'")

        overlay.delete_namespace(lost)
        b.wait("document.querySelectorAll('#graph .member.down').length == 1")
        b.wait(f"document.getElementById('about').innerText.includes('{lost.address} down')")
        wait_summary(f"s.startsWith('WARNING: 1 node is down: {lost.address}; ') && s.includes('degraded')")
        take_screenshots(b, results, "node-down")
        assert b.complaints == [] and b.failed == []


@pytest.mark.overlay(nodes=1)
def test_page_lists_all_vips(overlay, tmp_path):
    node = overlay.nodes[0]
    overlay.write_document([task(node, i, f"/app{i}:80", 31000 + i) for i in range(619)])
    overlay.start()
    with Browser(tmp_path, node.netns) as b:
        b.open("http://127.0.0.1:62080/")
        b.wait(f"{ROW}.length == 500")
        assert b.run("document.getElementById('vips-count').innerText") == "620"
        b.run("document.getElementById('more').click()")
        b.wait(f"{ROW}.length == 620")
        assert b.run("document.getElementById('more').hidden")
        assert b.run(f"new Set({ROW}.map(r => r.dataset.key)).size") == 620


@pytest.mark.overlay(nodes=1)
def test_page_is_locked(overlay, tmp_path):
    """Labels that are scripts stay text, and nothing but the page's own script may run."""
    evil = "/<img src=x onerror=document.title=1>:80"
    overlay.open_ports(*overlay.nodes, ports=[BACKEND_PORT + 2])
    overlay.start(key_file="/nonexistent")
    overlay.write_document([task(overlay.nodes[0], 0, evil, BACKEND_PORT + 1),
                            {**task(overlay.nodes[0], 1, "/plain:81", BACKEND_PORT + 2), "id": "<script>document.title=2</script>"}])
    with Browser(tmp_path, overlay.nodes[0].netns) as b:
        b.open("http://127.0.0.1:62080/")
        b.wait(f"{ROW}.length == 3")
        assert "The overlay is off: " in b.run("document.getElementById('graph-empty').innerText")
        assert "not known" in b.run("document.getElementById('others').innerText")
        b.run(f"{ROW}.find(r => r.innerText.includes('plain')).click()")
        b.wait("document.body.innerText.includes('<script>document.title=2</script>')")
        assert b.complaints == [], "nor is anything asked for that is not there"
        assert b.run("document.title").startswith("vipd ")
        b.run("""(() => { const s = document.createElement('script'); s.textContent = 'document.title = 3';
                 document.body.append(s); })()""")
        b.wait("document.title != '3' && true")
        assert any("Content Security Policy" in c for c in b.complaints)
        blocked = b.run("fetch('http://127.0.0.2:62080/v1/status').then(() => 'asked', () => 'blocked')")
        assert blocked == "blocked"


@pytest.mark.overlay(nodes=1)
def test_page_without_mesos_speaks_of_services(overlay, tmp_path):
    services, node = Services(overlay), overlay.nodes[0]
    services.start()
    wait_until(lambda: node.ask("/v1/status"), "vipd answers")
    with Browser(tmp_path, node.netns) as b:
        b.open("http://127.0.0.1:62080/")
        b.wait("document.body?.innerText.includes('No host offers a service.')")
        b.wait("document.getElementById('verdict').innerText == 'OK There are no VIPs yet.'")
        services.write(node, REDIS)
        b.wait(f"{ROW}.length == 1")
        b.wait("document.getElementById('verdict').innerText == 'OK The VIP works on this node.'")
        b.run(f"{ROW}[0].click()")
        b.wait(f"document.body.textContent.includes('redis@{node.address}')")
        assert not b.run(r"/\b(task|label|document|mesos|master|framework|marathon)/i.test(document.body.innerText)")


SHOWN = """[...document.querySelectorAll('.problems li')].map(li => [li.closest('section').id == 'others', li.dataset.problem || '',
    ...['.chip', '.text', '.fix'].map(part => li.querySelector(part).textContent), !!li.querySelector('.fails')])"""
IN_SIGHT = "[...document.querySelectorAll('.problems li')].filter(li => li.offsetHeight).length"


def listed_by_doctor(node):
    """In the form of SHOWN. Findings without an id or nodes are what doctor sees from outside."""
    found = json.loads(node.run(f"{VIPCTL} --socket={node.socket} doctor --all --json || true").stdout)["findings"]
    return [[f["check"] == "cluster", f.get("id", ""), f["severity"] if "id" in f else "not known", f["text"],
             f"Fix: {f['fix']}", f.get("connections_fail", False)] for f in found if "id" in f or "nodes" in f]


def about(b, node):
    """The node's classes in the drawing, and its details."""
    return b.run(f"""(() => {{ const dot = document.querySelector(
            `#graph circle[data-id="${{view.nodes.find(n => n.address == '{node.address}').id}}"]`);
        dot.dispatchEvent(new Event('pointerover', {{bubbles: true}}));
        const text = document.getElementById('about').innerText;
        document.getElementById('graph').dispatchEvent(new Event('pointerleave'));
        return [dot.getAttribute('class'), text.split('; state: ')[1]]; }})()""")


@pytest.mark.overlay(nodes=5)
def test_page_lists_the_problems_of_all_nodes(overlay, results, tmp_path):
    """The same as `vipctl doctor --all`."""
    services, (node, broken, flushed, silent, well) = Services(overlay), overlay.nodes
    for n in (node, well):
        services.write(n, REDIS)
    services.start()
    with Browser(tmp_path, node.netns) as b:
        b.size(1400, 900)
        b.open("http://127.0.0.1:62080/")
        b.wait("document.querySelector('#others.calm')?.innerText == '4 other nodes: OK'", 60)
        b.wait(f"document.getElementById('summary').innerText == 'OK' && {SHOWN}.length == 0", 60)
        b.screenshot(results / "page-problems-none.png")

        for n in (broken, flushed):
            services.write(n, "[web]\nport = none\n", "<b>" + "bold" * 8)
            overlay.open_ports(n, ports=[62081])
            n.stop()
            services.start(n, http_listen="127.0.0.1:62081")
        flushed.run([str(VIPCTL), f"--socket={flushed.socket}", "flush", "--yes"])
        silent.stop(signal.SIGKILL)
        for i in range(8):
            services.write(node, "[web]\nport = none\n", f"<i>{i}")

        def agrees():
            shown = b.run(SHOWN)
            assert sorted(shown) == sorted(listed_by_doctor(node))
            assert sorted(p[1] for p in shown if p[0]) == ["", "flushed", "http-port", "service-file", "service-file"]
            assert sorted(p[1] for p in shown if not p[0]) == ["node-without-vipd"] + ["service-file"] * 8
            assert any(p[3].startswith((f"{broken.address}, {flushed.address}: vipd cannot listen",
                                        f"{flushed.address}, {broken.address}: vipd cannot listen")) for p in shown)
            assert b.run("document.getElementById('others-summary').innerText") == node.get("/v1/status")["cluster"]["summary"]
            assert [about(b, n) for n in overlay.nodes] == [
                ["member self warning", "warning (service-file)"],
                ["member warning", "warning (service-file, http-port)"], ["member problem", "problem (flushed, service-file, http-port)"],
                ["member agentless", "not known"], ["member ok", "ok"]]
            return shown
        shown = wait_until(agrees, "the page lists what doctor lists", 60, 0.5)
        assert [p[1] for p in shown if p[5]] == ["flushed"]
        assert any("<b>bold" in p[3] for p in shown) and any("<i>7" in p[3] for p in shown)
        assert not b.run("document.querySelector('.problems b, .problems i, #summary i')"), "names stay text"
        # A node that is up, but has not told its problems.
        assert b.run("""(() => { const n = view.nodes.find(n => !n.self && n.state == 'ok');
            n.state = 'not known'; render();
            const dots = document.querySelectorAll('#graph .member.unknown').length;
            n.state = 'ok'; render(); return dots; })()""") == 1

        for width, height in ((1400, 900), (390, 844)):
            b.size(width, height)
            b.screenshot(results / f"page-problems-{width}.png")
            assert b.run("document.getElementById('vips-panel').getBoundingClientRect().top") < height, "VIPs are in sight"
            assert 0 < b.run(IN_SIGHT) < len(shown)
            b.run("document.querySelectorAll('.problems + button').forEach(button => button.click())")
            assert b.run(IN_SIGHT) == b.run(f"{SHOWN}.length")
            assert b.run("document.documentElement.scrollWidth <= innerWidth"), f"it fits {width} pixels"
            b.run("document.querySelectorAll('.problems + button').forEach(button => button.click())")
        assert b.complaints == [] and b.failed == []


def test_the_mark_is_where_the_cause_is(own_cluster, results, tmp_path):
    """On the pages of both nodes: the public one, and the application's."""
    sites = Sites(own_cluster).start()
    nodes, app = (sites.public, sites.private), sites.run_app("web", 8080)
    sites.expose("web:8080", SHOP)
    for node in nodes:
        (tmp_path / node.name).mkdir()

    def wait_marks(site, wanted, picture):
        def agrees(b):
            assert b.run("document.querySelector('#sites td:nth-child(2)')?.innerText") == site
            assert [about(b, n)[0].split()[-1] for n in nodes] == wanted
            return True
        for node, b in zip(nodes, (first, second)):
            wait_until(lambda b=b: agrees(b), f"the page of {node.name} has the marks {wanted}", 60, 0.3)
            b.screenshot(results / f"page-cause-{picture}-{node.name}.png")

    with Browser(tmp_path / nodes[0].name, nodes[0].netns) as first, \
            Browser(tmp_path / nodes[1].name, nodes[1].netns) as second:
        for b in first, second:
            b.open("http://127.0.0.1:62080/")
        app.kill()
        wait_marks("down", ["ok", "problem"], "application")
        sites.run_app("web", 8080)
        sites.haproxy.kill()
        wait_marks("down", ["problem", "ok"], "haproxy")
        assert first.complaints == second.complaints == []
