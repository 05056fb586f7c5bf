# SPDX-License-Identifier: GPL-2.0-or-later
"""Pools with the newest HAProxy of Debian. Since 3.3 a frontend must not have the name of a backend."""
import contextlib
import os
import socket

import pytest
import sites as world
import test_pool_connections as connections
import test_site_login
import test_site_sticky
import test_sites
from cluster import Cluster, wait_until
from namespace import inside
from public import Public, ask_haproxy

HAPROXY = os.environ.get("VIPD_HAPROXY")
pytestmark = [pytest.mark.long, pytest.mark.skipif(not HAPROXY, reason="VIPD_HAPROXY is unset; tests/run long sets it")]


@pytest.fixture(autouse=True)
def newest(monkeypatch):
    monkeypatch.setenv("PATH", os.path.dirname(HAPROXY), prepend=os.pathsep)
    assert connections.haproxy_version() >= (3, 3)


@pytest.mark.parametrize("mode", ["tcp", "http"])
def test_an_application_has_its_own_port(mode):
    with Cluster(nodes=2) as cluster:
        public = Public(cluster, kernel="none")
        public.start()
        cluster.deploy("/own", app_labels={"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": "11000",
                                           "HAPROXY_0_MODE": mode})
        wait_until(lambda: "own" in public.get("any", port=11000), "its port is served")
        assert ":port,FRONTEND" in ask_haproxy(public.folder / "haproxy.sock", "show stat")


def test_a_site():
    with world.started() as sites:
        assert sites.seen("/", "-d", "order")["app"] == "web"
        assert sites.curl("/die", "-d", "order").status == 502
        assert sites.apps["web"].output().count("/die") == 1
        assert sites.curl("https://other.example.com/").status == 404
        assert sites.hops_open_to("nobody") == []
        test_sites.test_doctor_tells_whether_haproxy_cuts_off_pages(sites)


def test_leading_slashes():
    with world.started() as sites:
        test_site_login.check_leading_slashes(sites)


def test_a_sticky_visitor_outlasts_a_pause():
    test_site_sticky.check_pause()


def test_grpc_keeps_its_status():
    pytest.importorskip("grpc", reason="tools/deps test installs python3-grpcio")
    with world.started() as sites:
        sites.run_app("grpc", 9000, "grpc")
        sites.expose("grpc:9000", "grpc.example.com", "--grpc")
        assert sites.call("grpc.example.com", "One") == "1000000"
        assert sites.call("grpc.example.com", "Many") == "one two three [] OK"
        assert sites.call("grpc.example.com", "Fail") == "NOT_FOUND no such thing"


def test_a_client_that_sends_nothing_is_dropped():
    with world.started() as sites:
        with inside(sites.client.netns):
            silent = socket.create_connection((sites.public.address, 443), 20)
        with silent:
            assert silent.recv(1) == b""


@pytest.fixture
def pool():
    with connections.running("SITE") as node, contextlib.ExitStack() as sockets:
        yield connections.Pool(node, sockets)


@pytest.mark.parametrize("check", [connections.test_a_quiet_connection_lives_unless_the_operator_limits_it,
                                   connections.test_an_end_that_is_gone_is_found,
                                   connections.test_a_half_closed_connection_has_a_limit])
def test_quiet_connections(pool, check):
    check(pool)


@pytest.mark.parametrize("length", [4, 100_000])
def test_uploads(pool, length):
    connections.test_only_a_large_upload_leaves_the_servers_connection_open(pool, length)


def test_the_application_can_refuse_before_the_body(pool):
    client = pool.post("http", 1000)
    server = pool.accept()
    assert b"expect: 100-continue" in connections.read_head(server)
    server.sendall(b"HTTP/1.1 413 X\r\nContent-Length: 0\r\n\r\n")
    assert b" 413 " in connections.read_head(client)
