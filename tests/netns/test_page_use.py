# SPDX-License-Identifier: GPL-2.0-or-later
"""The dashboard in a reader's hands: filters, links, fingers and keys. The tests share a browser, and a cluster with
IPv6, long host names and 300 VIPs."""
import json
import os
import pathlib
import re
import subprocess
import time

import pytest
from browser import CHROMIUM, Browser
from cluster import VIPCTL, wait_until
from overlay import Overlay
from services import Services

pytestmark = pytest.mark.skipif(not CHROMIUM, reason="no chromium: tools/deps page")

URL = "http://127.0.0.1:62080/"
LONG_NAME = "prod-database-eu-central-1a-rack-17-replica-04-blue-ssd1"
HOSTS = ["prod-frontend-01", "prod-frontend-02", "prod-frontend-03", LONG_NAME]
N_APPS = 298
N_VIPS = N_APPS + 2  # with cart and db
APPS = "".join(f"[app{i}]\nvip = app{i}:80\nport = 9000\n" for i in range(N_APPS))
CART = "[cart]\nvip = cart:443\nport = 8080\n"  # It listens only with IPv4.
DB = "[db]\nvip = db:5432\nport = 8081\n"
OLD_EVENT = {"seq": 1, "time": 1700000000.0, "kind": "standing", "subject": "old:80", "text": "down: long ago"}
DESKTOP, PHONE = (1400, 900), (390, 844)

NAMES = "[...document.querySelectorAll('tr.vip .vipname b')].map(b => b.textContent)"
FADED = "document.querySelectorAll('#graph .member.fade').length"
EVENTS = "[...document.querySelectorAll('#events tr')].map(row => row.innerText.replace(/\\s+/g, ' ').trim())"


class Scene:
    def __init__(self, overlay, browser):
        self.overlay, self.browser, self.services = overlay, browser, Services(overlay)
        self.node = overlay.nodes[0]
        self.servers = {}

    def start(self):
        one, two, three, four = self.overlay.nodes
        (one.dir / "events").write_text(json.dumps(OLD_EVENT, separators=(",", ":")) + "\n")
        for node, text in (one, APPS), (two, APPS + DB), (three, CART), (four, DB):
            self.services.write(node, text)
            node.run(f"ip address add fd00:9::{node.number + 1}/64 dev eth0 nodad")
        for node in one, two:
            self.start_server(node)
        for node in self.overlay.nodes:
            self.start_vipd(node)
        self.wait_backends(2 * N_APPS + 3)

    def start_vipd(self, node):
        named = ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', HOSTS[node.number]]
        self.services.start(node, before=named, ipv6="yes", node_address6=f"fd00:9::{node.number + 1}")
        assert node.running, node.last_words()

    def start_server(self, node):
        """The one behind all apps."""
        code = ("import socket; s = socket.create_server(('::', 9000), family=socket.AF_INET6, backlog=4096, "
                "dualstack_ipv6=True)\nwhile True: s.accept()[0].close()")
        self.servers[node] = subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{node.netns}", "/usr/bin/python3", "-c", code])

    def stop_server(self, node):
        self.servers[node].kill()
        self.servers.pop(node).wait()

    def wait_backends(self, n):
        def working():
            assert sum(v["working"] for v in self.node.get("/v1/top?once=1&limit=500")["vips"]) == n
            return True
        wait_until(working, f"{n} backends work", 60, 0.2)

    def vipctl(self, *args, **more):
        return self.node.run([str(VIPCTL), f"--socket={self.node.socket}", *args], **more).stdout

    def open(self, address=URL, size=DESKTOP):
        b = self.browser
        b.run("window.isOld = true")
        b.size(*size)
        b.open(address)
        b.wait("!window.isOld && !!document.querySelector('tr.vip')", 60)  # Three browsers may share two busy cores.
        return b

    def photograph(self, name):
        folder = pathlib.Path(os.environ.get("VIPD_RESULTS") or self.overlay.dir)
        self.browser.screenshot(folder / f"page-{name}.png")


@pytest.fixture(scope="module")
def scene(tmp_path_factory):
    with Overlay(len(HOSTS)) as overlay, Browser(tmp_path_factory.mktemp("page"), overlay.nodes[0].netns) as browser:
        made = Scene(overlay, browser)
        try:
            made.start()
            yield made
        finally:
            for node in list(made.servers):
                made.stop_server(node)


def text_of(b, selector):
    return b.run(f"document.querySelector({selector!r}).innerText")


def middle_of(b, selector):
    return b.run(f"""(() => {{ const e = document.querySelector({selector!r});
        e.scrollIntoView({{block: 'center'}});
        const r = e.getBoundingClientRect();
        return {{x: r.x + r.width / 2, y: r.y + r.height / 2}}; }})()""")


def click(b, selector, times=1):
    where = middle_of(b, selector)
    for kind in "mousePressed", "mouseReleased":
        b.call("Input.dispatchMouseEvent", type=kind, button="left", clickCount=times, **where)


def filter_by(b, text, names):
    assert sorted(b.run(NAMES)) != names
    b.run("document.getElementById('filter').select()")
    b.type(text)
    b.wait(f"{NAMES}.sort().join() == {','.join(names)!r}")


def wait_for_update(b):
    """Does not wait for the page's timer."""
    b.wait(f"poll().then(() => view.answered > {b.run('Date.now()')})")


def undated_events(b):
    return [re.sub(r"^[\d-]{10} ", "", row) for row in b.run(EVENTS)]


def assert_shows_what_vipctl_shows(scene):
    """Opens the page, and returns the texts of its events, the newest first."""
    b = scene.open()

    def agrees():
        lines = scene.vipctl("events", "--since=10000d").splitlines()
        told = [" ".join(line.split()) for line in reversed(lines) if not re.fullmatch(r"[\d-]{10} \(.*\)", line)]
        shown = undated_events(b)
        assert shown == told
        return shown
    return wait_until(agrees, "the page shows what vipctl events shows", 15, 0.3)


def test_details_do_not_push_events_out(scene):
    server = scene.overlay.nodes[1]
    before = scene.node.events()[-1]["seq"]

    def wait_told(text):
        wait_until(lambda: any(e.get("seq", 0) > before and text in (e.get("text") or "") for e in scene.node.events()),
                   f"an event says {text}", 30, 0.3)
    scene.stop_server(server)
    wait_told("degraded")
    scene.start_server(server)
    wait_told("ok again")
    assert scene.node.events()[-1]["seq"] - before > 1000, "the details are many"
    assert any("degraded" in row for row in assert_shows_what_vipctl_shows(scene))


def test_events_outlive_a_restart(scene):
    before = assert_shows_what_vipctl_shows(scene)
    scene.node.stop()
    scene.start_vipd(scene.node)
    scene.wait_backends(2 * N_APPS + 3)
    wait_for_update(scene.browser)
    assert undated_events(scene.browser)[-len(before):] == before, "a page that stays open keeps them, too"
    assert assert_shows_what_vipctl_shows(scene)[-len(before):] == before


def test_events_of_other_days_have_a_date(scene):
    rows = scene.open().run(EVENTS)
    assert rows[-1] == time.strftime("%F %T old:80 down: long ago", time.localtime(OLD_EVENT["time"]))
    newest = scene.browser.run("view.timeline.at(-1).time")
    assert rows[0].startswith(time.strftime("%T ", time.localtime(newest))) or \
        time.localtime(newest).tm_yday != time.localtime().tm_yday, "today's have none"
    assert scene.vipctl("events", "--since=10000d").startswith(f"{rows[-1][:10]} ({time.strftime('%Z')})\n")
    assert re.fullmatch(r"last \d+, in \S+", text_of(scene.browser, "#events-count")), "the page names its time zone"

    # In this time zone the day has begun after vipd's first event.
    first = next(e["time"] for e in scene.node.events() if "seq" in e)
    wait_until(lambda: time.time() > first + 2, "the next second has begun")
    zone = time.strftime("TEST+%T", time.gmtime(first + 1))
    shown = scene.vipctl("watch", "--once", "--since=0", env={**os.environ, "TZ": zone})
    assert re.search(r"^\d{4}-\d\d-\d\d 23:59:59\.\d{3} ", shown, re.M) and not re.search(r"^\S+ 00:\d\d:", shown, re.M)


def test_the_address_keeps_the_view(scene):
    b = scene.open()
    filter_by(b, "cart", ["cart.vip.internal"])
    click(b, "button[data-sort=name]")
    click(b, "tr.vip .state")
    b.wait("!!document.querySelector('tr.detail .host')")
    b = scene.open(b.run("location.href"))
    assert b.run("document.getElementById('filter').value") == "cart" and b.run(NAMES) == ["cart.vip.internal"]
    assert text_of(b, "tr.detail .host") == HOSTS[2] and text_of(b, "th[aria-sort]") == "VIP"


def test_filters_by_host_and_port(scene):
    b = scene.open()
    filter_by(b, HOSTS[2], ["cart.vip.internal"])
    assert b.run(FADED) == 3
    filter_by(b, "db", ["db.vip.internal"])  # Other VIPs have these letters in their IPv6 addresses.
    assert b.run(FADED) == 0
    filter_by(b, "443", ["cart.vip.internal"])
    filter_by(b, "RACK-17", ["db.vip.internal"])
    filter_by(b, "8080", ["cart.vip.internal"])  # the backend's port
    filter_by(b, ":5432", ["db.vip.internal"])
    filter_by(b, "prod-frontend-09", [])
    filter_by(b, HOSTS[0], sorted(f"app{i}.vip.internal" for i in range(N_APPS)))


def test_tiles_ignore_the_filter_and_include_this_node(scene):
    """There is no kernel here to count; tests/kernel/test_traffic.py checks what vipd answers."""
    text = scene.open().run("""(() => { const rates = n => ({active: n, connection_rate: n, bytes_out_rate: n});
        Object.assign(view.top, {totals: rates(1), totals_all: rates(66)});
        view.cluster = {...rates(46), others: rates(4)};
        render();
        return document.getElementById('tiles').innerText; })()""")
    assert "from this node\n66 new/s" in text and "Whole cluster, roughly\n70 new/s" in text


def test_a_name_with_both_families_counts_once(scene):
    assert len(scene.node.get("/v1/table")) == scene.node.get("/v1/top")["vips_all"] == 2 * N_VIPS
    b = scene.open()
    b.wait(f"document.getElementById('calm').innerText == 'All {N_VIPS} VIPs work on this node.'")
    assert text_of(b, "#vips-count") == str(N_VIPS) and len(b.run(NAMES)) == len(set(b.run(NAMES))) == N_VIPS
    assert b.run("document.querySelectorAll('tr.vip .chip.ok').length") == N_VIPS
    [six] = [v["address"] for v in scene.node.get("/v1/table?q=cart") if ":" in v["address"]]
    filter_by(b, six, ["cart.vip.internal"])


def test_a_lost_connection_does_not_blame_vipd(scene):
    b = scene.open()

    def set_offline(offline):
        b.call("Network.emulateNetworkConditions", offline=offline, latency=0,
               downloadThroughput=-1, uploadThroughput=-1)
    set_offline(True)
    try:
        b.run("poll()")
        b.wait("document.getElementById('summary').innerText == 'OFFLINE: this page cannot reach vipd'")
        assert "ssh tunnel" in text_of(b, "#verdict") and "misses" not in text_of(b, "body")
        scene.photograph("offline")
    finally:
        set_offline(False)
    wait_for_update(b)
    assert text_of(b, "#state") == "live"


@pytest.mark.parametrize("size", [DESKTOP, PHONE], ids=["desktop", "phone"])
def test_long_host_names_can_be_read(scene, size):
    failing = scene.overlay.nodes[3]
    scene.overlay.close_ports(failing)
    try:
        b = scene.open(f"{URL}?filter=db&open=db.vip.internal:5432/tcp", size)
        b.wait("!!document.querySelector('tr.detail .cause')")
        scene.photograph(f"long-names-{size[0]}")
        hosts = b.run("[...document.querySelectorAll('tr.detail .host')].map(e => e.innerText)")
        assert hosts == [HOSTS[1], LONG_NAME]
        assert b.run("document.querySelector('tr.detail .cause').offsetWidth") > 180
        assert b.run("[...document.querySelectorAll('html, .detail > td')].every(e => e.scrollWidth <= e.clientWidth)")
        b = scene.open(size=size)
        middle_of(b, "#graph")
        scene.photograph(f"nodes-{size[0]}")
        labels = b.run("[...document.querySelectorAll('#graph text')].map(t => t.textContent)")
        assert labels[:3] == HOSTS[:3] and labels[3].startswith("prod-database")
        assert b.run("""[...document.querySelectorAll('#graph text')].map(t => t.getBoundingClientRect()).every(r => {
            const box = document.getElementById('graph').getBoundingClientRect();
            return r.left >= box.left && r.right <= box.right; })"""), "no name is cut off"
        labels = b.run("labelsOf(['a', 'b'].map(x => ({label: `prod-frontend-eu-${x}-blue-ssd`, address: '::1'})))")
        assert labels == ["prod-…tend-eu-a…", "prod-…tend-eu-b…"]
    finally:
        scene.overlay.open_ports(failing)
        scene.wait_backends(2 * N_APPS + 3)


def assert_lit(b, name):
    b.wait(f"document.getElementById('about').innerText.includes('({name})')")
    wait_for_update(b)
    assert re.search(rf"\({name}\) .*, \d links? \(to prod-", text_of(b, "#about"))
    assert b.run("document.querySelectorAll('#graph .edge.lit').length") > 0


def test_a_tap_shows_a_nodes_links(scene):
    b = scene.open(size=PHONE)
    where = middle_of(b, f"#graph circle[aria-label={HOSTS[1]}]")
    where["y"] += 18  # A finger misses so small a dot.
    b.call("Input.dispatchTouchEvent", type="touchStart", touchPoints=[where])
    b.call("Input.dispatchTouchEvent", type="touchEnd", touchPoints=[])
    assert_lit(b, HOSTS[1])
    scene.photograph("tapped")


def test_tab_shows_a_nodes_links(scene):
    b = scene.open()
    b.call("Input.dispatchMouseEvent", type="mouseMoved", x=0, y=0)
    b.run("[...document.querySelectorAll('tr.vip')].at(-1).focus()")
    for _ in range(2):
        b.press("Tab")
    name = b.run("document.activeElement.getAttribute('aria-label')")
    assert name in HOSTS
    assert_lit(b, name)
    assert b.run("document.activeElement.getAttribute('aria-label')") == name


def test_selected_text_stays_selected(scene):
    """Also while its row changes and moves."""
    b = scene.open(f"{URL}?filter={HOSTS[1]}")
    cell = "tr[data-key^='db.'] td.address"
    click(b, cell, times=3)
    address = b.run("String(getSelection()).trim()")
    assert address == text_of(b, cell) != "" and b.run(NAMES)[0] != "db.vip.internal"
    scene.overlay.close_ports(scene.overlay.nodes[3])
    try:
        b.wait(f"{NAMES}[0] == 'db.vip.internal'")
        assert b.run("String(getSelection()).trim()") == address
    finally:
        scene.overlay.open_ports(scene.overlay.nodes[3])
        scene.wait_backends(2 * N_APPS + 3)


def test_filters_by_a_name_with_its_port_an_address_or_a_verdict(scene):
    scene.overlay.close_ports(scene.overlay.nodes[3])
    try:
        b = scene.open()
        b.wait(f"{NAMES}[0] == 'db.vip.internal'")
        for text, name in ("degraded", "db"), ("http://cart.vip.internal/a?b", "cart"), ("db:5432", "db"):
            filter_by(b, text, [f"{name}.vip.internal"])
        b.wait(f"{EVENTS}[0]?.includes('db.vip.internal:5432 degraded') && !{EVENTS}.join().includes('vipd')")
        filter_by(b, "9.0.3", ["cart.vip.internal"])
    finally:
        scene.overlay.open_ports(scene.overlay.nodes[3])
        scene.wait_backends(2 * N_APPS + 3)


def test_the_banner_is_not_ok_while_most_vips_are_degraded(scene):
    b = scene.open()
    scene.stop_server(scene.overlay.nodes[1])
    try:
        b.wait(f"document.getElementById('summary').innerText.startsWith('DEGRADED: {N_APPS} of')", 90)
        filter_by(b, "app77:80", ["app77.vip.internal"])
        b.wait(f"/^\\S+ app77.vip.internal:80 and {N_APPS - 1} more degraded/.test({EVENTS}[0])")
    finally:
        scene.start_server(scene.overlay.nodes[1])
        scene.wait_backends(2 * N_APPS + 3)


def test_keys_act_where_the_focus_is(scene):
    b, focus = scene.open(), "(document.activeElement.id || document.activeElement.localName)"
    b.run("document.getElementById('events-all').click(); document.getElementById('events').focus()")
    b.wait("document.getElementById('events').scrollHeight > 1000")
    b.call("Input.dispatchKeyEvent", type="rawKeyDown", key="ArrowDown", windowsVirtualKeyCode=40)
    b.wait(f"document.getElementById('events').scrollTop > 0 && {focus} == 'events'")
    b.run("document.querySelector('tr.vip').focus()")
    b.press(" ", " ")
    b.wait("!!document.querySelector('tr.detail .host')")
    b.run("document.querySelector('#graph circle[tabindex]').focus()")
    b.press("Escape")
    b.press("Escape")
    assert b.run(f"!document.querySelector('tr.detail') && {focus}") == "circle"


def test_a_part_of_a_name_finds_vips_and_hosts(scene):
    node = scene.overlay.nodes[2]
    scene.services.write(node, "[blueprints]\nvip = blueprints:80\nport = 8080\n", "blueprints")
    try:
        filter_by(scene.open(), "blue", ["blueprints.vip.internal", "db.vip.internal"])
    finally:
        scene.services.remove(node, "blueprints")
        scene.wait_backends(2 * N_APPS + 3)
