# SPDX-License-Identifier: GPL-2.0-or-later
"""How HAProxy balances the backends of a site. tests/bench/bench_balance.py measures the result."""
import contextlib
import json
import time

import pytest
from cluster import HELLOWORLD, REPO, VIPD, Cluster, wait_until
from port import metrics
from public import ask_haproxy
from releases import VIPD_0_7
from sites import SHOP, Sites

CANARY = {8001: 45, 8002: 45, 8003: 1}
SCALED = {8001: 180, 8002: 180, 8003: 4}


def start(cluster, program=VIPD):
    sites = Sites(cluster).start(program=program, slow_start="7s")
    for port, weight in CANARY.items():
        sites.private.spawn(f"web-{port}", [HELLOWORLD, "-listen", f":{port}"])
        (sites.private.dir / f"offers/{port}.conf").write_text(
            f"[web{port}]\nvip = web:80\nport = {port}\nweight = {weight}\n")
    wait_until(lambda: sites.private.api("/v1/table")[0]["usable"] == 3, "the VIP has its backends")
    sites.expose("web:80", SHOP)
    return sites


def weights(sites):
    rows = map(str.split, ask_haproxy(sites.folder / "haproxy.sock", f"show servers state public.{SHOP}").splitlines())
    return {int(row[18]): int(row[7]) for row in rows if len(row) > 18 and row[4] == sites.private.address}


def wait_weights(sites, wanted):
    wait_until(lambda: weights(sites) == wanted, f"HAProxy has the weights {wanted}")


def balancing(config):
    """The lines of the site's backend that are about balancing."""
    lines = config.split(f".{SHOP}' from")[1].split("\n\n")[0].splitlines()
    return [line.strip() for line in lines if "balance" in line or "slowstart" in line]


@pytest.mark.quick
def test_a_canary_keeps_its_share_across_a_restart():
    with Cluster(nodes=2) as cluster:
        sites = start(cluster)
        config = (sites.folder / "config/pool-public.cfg").read_text()
        assert balancing(config) == ["balance 'random'", "default-server slowstart 7000ms"]
        wait_weights(sites, SCALED)

        # A pool that a person has written is left as it is.
        pool, edited = (sites.private.vipctl("pool", "show", "public") for _ in range(2))
        edited["haproxy"]["backends"][0]["miscStrs"] = ["server extra 10.0.0.99:80"]
        for change in {"name": "mine"}, {"defaults": "SITE"}, edited:
            (cluster.dir / "pool.json").write_text(json.dumps(pool | change))
            config = sites.private.vipctl("pool", "check", str(cluster.dir / "pool.json"), json=False).stdout
            assert balancing(config) == ["balance 'roundrobin'"]

        # The new vipd knows the servers only from HAProxy.
        for node in sites.public, sites.private:
            node.stop_vipd()
        (sites.public.dir / "known-services").unlink()
        sites.start_public(slow_start="7s")
        for _ in range(25):
            assert weights(sites) == SCALED
            time.sleep(0.2)
        assert sites.curl("/").status == 200


@pytest.mark.parametrize("path, headers, status", [
    ("/ws", "Connection: Upgrade\r\nUpgrade: WebSocket\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==", b" 101 "),
    ("/events?n=600", "Accept: text/event-stream", b" 200 ")], ids=["websocket", "events"])
def test_idle_streams_are_no_load(path, headers, status):
    def open_stream(host=SHOP):
        stream = streams.enter_context(sites.connect(host=host))
        stream.sendall(f"GET {path} HTTP/1.1\r\nHost: {host}\r\n{headers}\r\n\r\n".encode())
        return stream.recv(999)

    with Cluster(nodes=2) as cluster, contextlib.ExitStack() as streams:
        sites = Sites(cluster).start(http_listen="127.0.0.1:62080")
        sites.run_app("web", 8001)
        sites.expose("web:8001", "closed.example.com", "--allow=192.0.2.0/24", status=None)
        sites.expose("web:8001", SHOP)
        assert b" 403 " in open_stream("closed.example.com")
        assert all(status in open_stream() for _ in range(10))
        sites.private.spawn("new", ["/usr/bin/python3", REPO / "tests/standin/site_server.py", "new",
                                    sites.private.address, 8002])
        (sites.private.dir / "offers/new.conf").write_text("[new]\nvip = web:8001\nport = 8002\n")
        wait_weights(sites, {8001: 200, 8002: 200})
        wait_until(lambda: sites.seen("/")["app"] == "new", "the new server gets requests")

        # Counted as load, the streams would give the new server 750. The limits are six standard deviations from 500.
        assert 400 < sites.curl("/bytes?n=1&i=[1-1000]", seconds=60).headers.count("x-app: new") < 600
        assert sum(b"x-app: new" in open_stream() for _ in range(10)) in (4, 5, 6)
        sessions = f'vipd_pool_sessions{{pool="public",backend="{SHOP}"}}'
        wait_until(lambda: metrics(sites.public.netns).get(sessions) == 20, "the site's metrics count its streams")
        assert not [name for name in metrics(sites.public.netns) if "streams" in name]


@pytest.mark.long
@pytest.mark.skipif(not VIPD_0_7, reason="git does not have version 0.7.0")
def test_a_site_of_0_7_changes_and_stays_its_vipctls_own():
    with Cluster(nodes=2) as cluster:
        sites = start(cluster, VIPD_0_7)
        wait_weights(sites, CANARY)
        for number, (program, wanted) in enumerate([(VIPD, SCALED), (VIPD_0_7, CANARY)]):
            sites.public.stop_vipd()
            sites.start_public(program=program)
            wait_weights(sites, wanted)
            sites.private.run([VIPD_0_7.replace("agent/vipd", "tools/vipctl"), f"--socket={sites.private.socket}",
                               "expose", "web:80", f"--https=s{number}.example.com", "--certificate=wild.pem"])
            assert sites.curl("/").status == 200
