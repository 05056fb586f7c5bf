# SPDX-License-Identifier: GPL-2.0-or-later
"""A reload ends the requests that it outdates, and no others."""
import signal
import socket

import pytest
from cluster import PATIENCE, wait_until
from namespace import inside

SLOW_PORT = 5099
SLOW = f"http://10.0.0.1:{SLOW_PORT}"


def start(node, text, **options):
    (node.dir / "vipd.conf").write_text(text)
    node.start_vipd(config=node.dir / "vipd.conf", kernel="none", request_timeout="5m", **options)


def reload(node, text):
    before = node.vipd.output().count("reload: done")
    (node.dir / "vipd.conf").write_text(text)
    node.vipd.send(signal.SIGHUP)
    wait_until(lambda: node.vipd.output().count("reload: done") > before, "vipd has reloaded")


@pytest.fixture
def slow_server(cluster):
    with inside(cluster.master.netns):
        server = socket.create_server(("", SLOW_PORT))
    with server:
        server.settimeout(PATIENCE)
        yield server


@pytest.mark.parametrize("key, after", [pytest.param("masters", "", marks=pytest.mark.quick), ("mesos_agent", "no"),
                                        ("marathon", ""), ("masters", f"{SLOW}\ntls_verify = no")])
def test_vipd_hangs_up(cluster, slow_server, key, after):
    node = cluster.nodes[0]
    cluster.deploy("/web", {"VIP_0": "/web:80"}, instances=2)
    start(node, f"{key} = {SLOW}\n", **{key: None})
    with slow_server.accept()[0] as request:
        request.settimeout(PATIENCE)
        assert request.recv(1)
        reload(node, f"{key} = {after}\n")
        assert b" HTTP/1.1" in request.makefile("rb").read()
    assert node.status()


def test_masters_can_go_and_come_back(cluster):
    node, masters = cluster.nodes[0], f"masters = {cluster.master_urls[0]}\n"
    cluster.deploy("/web", {"VIP_0": "1.2.3.4:80"})
    start(node, masters, masters=None, mesos_api="subscribe")
    wait_until(lambda: node.status()["source"]["subscribed"], "vipd subscribes")
    polls = node.status()["source"]["polls"]
    reload(node, f"{masters}log_level = debug\n")
    assert node.status()["source"]["polls"] == polls, "another setting leaves the subscription alone"
    reload(node, "")
    assert not node.status()["source"]["subscribed"]
    assert set(node.vips()) == {"tcp 1.2.3.4:80"}
    assert "removed all masters" in node.status()["summary"]
    assert "masters: the known tasks stay until a restart" in node.vipd.output()
    cluster.deploy("/api", {"VIP_0": "1.2.3.5:80"})
    reload(node, masters)
    wait_until(lambda: len(node.vips()) == 2, "vipd follows the master again")
    assert "masters" not in node.status()["summary"]


def test_the_log_says_that_the_first_master_needs_a_restart(cluster):
    node = cluster.nodes[0]
    start(node, "", masters=None)
    reload(node, f"masters = {cluster.master_urls[0]}\n")
    assert "masters: vipd reads no tasks until a restart" in node.vipd.output()
