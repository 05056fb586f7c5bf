# SPDX-License-Identifier: GPL-2.0-or-later
"""How HAProxy balances the backends of a site. tests/bench/bench_balance.py measures the result."""
import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import signal
import threading
import time

import pytest
from cluster import REPO, VIPD, Cluster, ask_vipd, wait_until
from public import ask_haproxy
from releases import LAST_VIPD, RECORDS
from sites import SHOP, Sites

CANARY = {8001: 45, 8002: 45, 8003: 1}
EQUAL = {8001: 1, 8002: 1}
NEWEST = os.environ.get("VIPD_HAPROXY")


@pytest.fixture(params=["installed", "newest"])
def each_haproxy(request, monkeypatch):
    if request.param == "newest":
        if not NEWEST:
            pytest.skip("VIPD_HAPROXY is unset; tests/run long sets it")
        monkeypatch.setenv("PATH", os.path.dirname(NEWEST), prepend=os.pathsep)


def offer(sites, shares, n_others=0):
    for port, weight in shares.items():
        sites.apps[port] = sites.private.spawn(f"web-{port}", [
            "/usr/bin/python3", REPO / "tests/standin/site_server.py", port, sites.private.address, port])
        (sites.private.dir / f"offers/{port}.conf").write_text(
            f"[web{port}]\nvip = web:80\nport = {port}\n" + f"weight = {weight}\n" * (weight > 1))
    wait_until(lambda: sites.private.api("/v1/table")[0]["usable"] == len(shares) + n_others,
               "the VIP has its backends")


def start(cluster, program=VIPD, shares=CANARY, **options):
    sites = Sites(cluster).start(program=program, slow_start="7s", **options)
    offer(sites, shares)
    sites.expose("web:80", SHOP)
    return sites


def send(sites, path):
    connection = sites.connect()
    connection.sendall(f"GET {path} HTTP/1.1\r\nHost: {SHOP}\r\n\r\n".encode())
    return connection


@contextlib.contextmanager
def visitors(sites):
    """Sends up to ten requests a second, whether or not they are answered. At the end, all must have succeeded."""
    def visit():
        while not done.wait(0.1):
            connections.append(send(sites, "/held"))

    connections, done = [], threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as threads:
        visits = threads.submit(visit)
        try:
            yield
        finally:
            done.set()
        visits.result()
    for connection in connections:
        with connection:
            assert b" 200 " in connection.recv(999)


@contextlib.contextmanager
def stalled(app):
    """The server accepts the visitors' requests, but answers them only afterwards."""
    os.kill(app.pid, signal.SIGUSR1)
    try:
        yield
    finally:
        os.kill(app.pid, signal.SIGUSR2)


def restart_without_memory(sites):
    """The new vipd knows the servers only from HAProxy."""
    for node in sites.public, sites.private:
        node.stop_vipd()
    (sites.public.dir / "known-services").unlink()
    sites.start_public(slow_start="7s")


def weights(sites):
    rows = map(str.split, ask_haproxy(sites.folder / "haproxy.sock", f"show servers state public.{SHOP}").splitlines())
    return {int(row[18]): int(row[7]) for row in rows if len(row) > 18 and row[4] == sites.private.address}


def wait_weights(sites, wanted):
    wait_until(lambda: weights(sites) == wanted, f"HAProxy has the weights {wanted}", timeout=40)


def wait_lowered(sites):
    wait_until(lambda: (w := weights(sites)) and w[8001] < w[8002] / 4, "the slow server gets less", timeout=40)


def balancing(config):
    """The lines of the site's backend that are about balancing."""
    lines = config.split(f".{SHOP}' from")[1].split("\n\n")[0].splitlines()
    return [line.strip() for line in lines if "balance" in line or "slowstart" in line]


@pytest.mark.quick
def test_a_canary_keeps_its_share_across_a_restart():
    with Cluster(nodes=2) as cluster:
        sites = start(cluster)
        config = (sites.folder / "config/pool-public.cfg").read_text()
        assert balancing(config) == ["balance 'roundrobin'"]
        wait_weights(sites, CANARY)
        restart_without_memory(sites)
        for _ in range(25):
            assert weights(sites) == CANARY
            time.sleep(0.2)
        assert sites.curl("/").status == 200


def test_a_canary_never_has_the_weight_of_another_server():
    with Cluster(nodes=2) as cluster:
        sites = start(cluster, shares={8001: 45, 8002: 45})
        wait_weights(sites, {8001: 45, 8002: 45})
        (sites.private.dir / "offers/8002.conf").unlink()
        wait_until(lambda: sites.private.api("/v1/table")[0]["usable"] == 1, "its slot is free")
        offer(sites, {8003: 1}, n_others=1)
        assert wait_until(lambda: weights(sites).get(8003), "HAProxy has the canary", interval=0) == 1

        def count_reloads():
            metrics = ask_vipd(sites.public.socket, "/metrics")[1].decode()
            return sum(map(float, re.findall(r"^vipd_haproxy_reloads_total\S* (.*)", metrics, re.M)))
        before = count_reloads()
        with concurrent.futures.ThreadPoolExecutor() as threads:
            exposing = threads.submit(sites.expose, None, "old.example.com", f"--redirect={SHOP}")
            wait_until(lambda: count_reloads() > before, "HAProxy has reloaded", interval=0)
            assert weights(sites) == {8001: 45, 8003: 1}
            exposing.result()


@pytest.mark.long
def test_a_restart_does_not_take_a_lowered_weight_for_the_users():
    with Cluster(nodes=2) as cluster:
        sites = start(cluster)
        with visitors(sites), stalled(sites.apps[8001]):
            wait_lowered(sites)
            assert [weights(sites)[port] for port in (8002, 8003)] == [225, 5]
        restart_without_memory(sites)
        wait_weights(sites, CANARY)


@pytest.mark.long
def test_a_slow_server_gets_less_until_it_recovers(each_haproxy):
    def why():
        return sites.vipctl("why", f"https://{SHOP}/", node=sites.public, status=None)

    with Cluster(nodes=2) as cluster:
        sites = start(cluster, shares=EQUAL)
        with visitors(sites):
            with stalled(sites.apps[8001]):
                wait_lowered(sites)
                wait_until(lambda: ":8001 gets fewer requests from this node because it is slow" in why(), "why tells")
                # A second site makes HAProxy reload, which resets its weights and counters.
                sites.expose(None, "old.example.com", f"--redirect={SHOP}")
                wait_lowered(sites)
            wait_weights(sites, EQUAL)
        wait_until(lambda: "is slow" not in why(), "why is silent")
        assert "ingress:" not in sites.public.vipd.output().rpartition("is in force")[2]


@pytest.mark.long
def test_streams_that_gather_on_one_server_are_no_queue(each_haproxy):
    with Cluster(nodes=2) as cluster, contextlib.ExitStack() as streams:
        sites = start(cluster, shares=EQUAL)
        with visitors(sites):
            time.sleep(6)
            for _ in range(60):
                stream = streams.enter_context(send(sites, "/events?n=600"))
                if b"x-app: 8001" not in stream.recv(999):
                    stream.close()
            for _ in range(30):
                assert weights(sites) == EQUAL
                time.sleep(0.2)


@pytest.mark.long
def test_an_idle_site_is_read_rarely_and_a_users_pool_never():
    def count_readings(seconds):
        before = len(sites.public.vipd.output())
        time.sleep(seconds)
        return sites.public.vipd.output()[before:].count("show stat -1 4")

    with Cluster(nodes=2) as cluster:
        sites = start(cluster, shares=EQUAL, log_level="debug")
        wait_until(lambda: count_readings(4) == 0, "the readings pause")
        with visitors(sites), stalled(sites.apps[8001]):
            wait_lowered(sites)
            assert count_readings(3) > 0
            pool = sites.private.vipctl("pool", "show", "public") | {"defaults": "SITE"}
            (cluster.dir / "pool.json").write_text(json.dumps(pool))
            sites.vipctl("pool", "update", cluster.dir / "pool.json")
            wait_weights(sites, EQUAL)
            assert count_readings(6) == 0


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
def test_no_request_fails_in_an_upgrade():
    with Cluster(nodes=2) as cluster:
        sites = start(cluster, LAST_VIPD)
        wait_weights(sites, CANARY)
        with visitors(sites), send(sites, "/slow?n=8") as lasting:
            sites.public.stop_vipd()
            sites.start_public(slow_start="7s")
            wait_weights(sites, CANARY)
            with stalled(sites.apps[8001]):
                wait_lowered(sites)
            assert b" 200 " in lasting.recv(999)


@pytest.mark.long
def test_a_stored_site_of_0_6_keeps_its_weights_and_stays_vipctls_own():
    with Cluster(nodes=2) as cluster:
        sites = Sites(cluster)
        shutil.copy(RECORDS / "db8af42" / "site" / "documents", sites.public.dir)
        sites.start(slow_start="7s")
        offer(sites, CANARY)
        wait_weights(sites, CANARY)
        assert sites.curl("/").status == 200
        sites.expose("web:80", "other.example.com")
        wait_weights(sites, CANARY)
        assert [sites.curl(url).status for url in ("/", "https://other.example.com/")] == [200, 200]
