# SPDX-License-Identifier: GPL-2.0-or-later
"""What the dashboard shows while a site, a host or its own node has a fault."""
import http.server
import re
import threading
import time

import pytest
from browser import CHROMIUM, Browser
from cluster import ask_vipd, wait_until
from namespace import inside
from services import Services
from sites import SHOP, Sites
from test_page_use import EVENTS, PHONE, URL, text_of

pytestmark = [pytest.mark.long, pytest.mark.skipif(not CHROMIUM, reason="no chromium: tools/deps page")]


def serve(node, port, status=200, seconds=0):
    class App(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            time.sleep(seconds)
            self.send_response(self.server.status)
            self.end_headers()

        def log_message(self, *_):
            pass
    with inside(node.netns):
        server = http.server.ThreadingHTTPServer((node.address, port), App)
    server.status = status
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def test_a_sites_row_names_the_server_with_errors_and_the_slow_one(own_cluster, tmp_path):
    def shows_both():
        for _ in range(6):
            sites.curl("/")
        row = text_of(b, "#sites")
        assert re.search(r"degraded\s.*\d+ % errors .*:8081\) gave 5xx", row, re.S), row
        return re.search(r":8082 [1-9]\d\d ms", row)
    sites = Sites(own_cluster).start()
    node = sites.private
    servers = [serve(node, 8080), serve(node, 8081, status=500), serve(node, 8082, seconds=0.15)]
    (node.dir / "offers").mkdir(exist_ok=True)
    (node.dir / "offers/web.conf").write_text("".join(f"[web{i}]\nvip = web:80\nport = {8080 + i}\n" for i in range(3)))
    wait_until(lambda: [len(v["backends"]) for v in node.api("/v1/table")] == [3], "all three are offered")
    sites.expose("web:80", SHOP, status=None)
    with Browser(tmp_path, sites.public.netns) as b:
        b.size(*PHONE)
        b.open(f"{URL}?filter=https://{SHOP}/cart&open=web.vip.internal:80/tcp")
        b.wait("!!document.querySelector('#sites tbody tr')")
        wait_until(shows_both, "the row has the errors and the times", 90, 0.1)
        b.wait(f"{EVENTS}.some(row => row.includes('{SHOP} site is degraded') && row.includes(':8081'))")
        why = sites.vipctl("why", f"https://{SHOP}/", status=None)
        assert re.search(r"recent answer times, .*?: \S+:8082 [1-9]\d\d ms", why)
        metrics = ask_vipd(sites.public.socket, "/metrics")[1].decode()
        assert re.search(r'vipd_pool_server_answer_seconds\{.*:8082"\} 0\.[1-9]', metrics)
        assert re.findall(r":(808\d)", text_of(b, "tr.detail table")) == ["8080", "8081", "8082"]
        assert b.run("[...document.querySelectorAll('html, #pools')]"
                     ".every(e => e.clientWidth && e.scrollWidth <= e.clientWidth)")
    for server in servers:
        server.shutdown()


@pytest.mark.overlay(nodes=1)
def test_the_filter_finds_an_outage_behind_many_events(overlay, tmp_path):
    [node], services = overlay.nodes, Services(overlay)
    services.write(node, "[db]\nvip = db:5432\nport = 8080\n")
    services.start()
    overlay.close_ports(node)
    wait_until(lambda: any("down: " in (e.get("text") or "") for e in node.events()), "the outage is told", 30)
    overlay.open_ports(node)
    for i in range(115):
        services.write(node, f"[app{i}]\nvip = app{i}:80\nport = 8080\n", "app")
        wait_until(lambda: services.backends(node, f"app{i}.vip.internal:80"), "it is offered", 20, 0.02)
    with Browser(tmp_path, node.netns) as b:
        b.open(URL)
        b.wait(f"{EVENTS}.length == 200 && !{EVENTS}.join().includes('down: ')")
        b.run("document.getElementById('filter').focus()")
        b.type("db")
        b.wait(f"{EVENTS}.some(row => row.includes('db.vip.internal:5432 down: '))")


@pytest.mark.overlay(nodes=3)
def test_an_unplugged_host_counts_truly_and_the_others_know_the_remedy(overlay, tmp_path):
    (one, two, three), services = overlay.nodes, Services(overlay)
    for node, name in zip(overlay.nodes, "abc"):
        services.write(node, f"[{name}]\nvip = {name}:80\nport = 8080\n")
    services.write(one, "[closed]\nvip = b:80\nport = 9\n", "closed")
    services.start()
    wait_until(lambda: two.address in services.backends(one, "b.vip.internal:80"), "b has a working backend")
    services.wait([three], "c.vip.internal:80")
    with Browser(tmp_path, one.netns) as b:
        b.open(URL)
        b.wait("document.getElementById('tiles')?.innerText.includes('all up')")
        overlay.cut(one)
        b.wait("document.getElementById('tiles').innerText.includes('reaches none of 2 others')", 60)
        b.wait("document.querySelectorAll('tr.vip .chip:not(.ok)').length == 2 && "
               "document.body.innerText.includes('2 of 3 VIPs are unsure')", 60)
        b.wait(f"{EVENTS}.some(row => row.includes('this node'))")
        assert "this node this node" not in " ".join(b.run(EVENTS))
        [unknown] = wait_until(lambda: [u for u in two.get("/v1/status")["cluster"]["unknown"] if "start" in u["fix"]],
                               "the host counts as dead", 60)
        assert "doctor" not in unknown["fix"]
        one.stop()
        services.start(one)
        b.wait("document.getElementById('tiles').innerText.includes('has reached no other')", 60)
