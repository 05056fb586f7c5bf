# SPDX-License-Identifier: GPL-2.0-or-later
"""Backends that do not listen, in the kernel: weight 0 for TCP, left out for UDP, also over a restart of vipd."""
import re
import signal
import time

import pytest
from cluster import wait_until

WEB, DNS = "tcp 1.2.3.4:5000", "udp 1.2.3.5:53"


def deploy_mute(cluster, app, vip, protocol="tcp"):
    """An instance that does not listen. Returns where it should."""
    cluster.deploy(app, {"VIP_0": vip}, protocol=protocol, command=False, listens=False)
    [backend] = cluster.backends(app)
    return backend


@pytest.fixture
def mixed(cluster):
    """Behind each VIP two backends that listen, and one that does not: (cluster, weights by VIP)."""
    cluster.start_vipds(key_file=cluster.new_key())
    cluster.deploy("/web", {"VIP_0": "1.2.3.4:5000"}, instances=2)
    cluster.deploy("/dns", {"VIP_0": "1.2.3.5:53"}, instances=2, protocol="udp")
    mute = deploy_mute(cluster, "/mute", "1.2.3.4:5000")
    deploy_mute(cluster, "/mute-dns", "1.2.3.5:53", "udp")
    weights = {WEB: {**dict.fromkeys(cluster.backends("/web"), 1), mute: 0},
               DNS: dict.fromkeys(cluster.backends("/dns"), 1)}
    for vip, backends in weights.items():
        cluster.wait_backends(vip, backends)
    return cluster, weights


@pytest.mark.quick
def test_a_restart_moves_no_weight(mixed):
    cluster, weights = mixed
    for how in (signal.SIGTERM, signal.SIGKILL):
        for node in cluster.every_node:
            before = node.kernel_state()
            node.stop_vipd(how)
            node.start_vipd(key_file=cluster.dir / "key")
            cluster.wait_members()
            wait_until(lambda node=node: node.status()["table"]["backends_not_listening"] == 2,
                       f"{node.name} has the others' word about their backends")
            wait_until(lambda node=node: node.status()["kernel"]["in_sync"], f"{node.name}'s kernel is in step")
            assert node.status()["kernel"]["steps"] == 0, node.api("/v1/events?last=20")
            assert node.kernel_state() == before
            assert {vip: node.services()[vip] for vip in weights} == weights


def test_what_does_not_listen_is_told(mixed):
    cluster, _ = mixed
    node = cluster.master
    shown = node.vipctl("vip", "1.2.3.4:5000", json=False)
    assert shown.returncode == 0 and re.search(r"closed +[\d.]+ m?s .*does not listen on its port yet", shown.stdout), shown
    assert "2/3" in node.vipctl("vips", json=False).stdout
    # Left out on purpose is not missing.
    assert node.vipctl("backends", json=False).returncode == 0
    node.wait_no_diff()


def test_probes_cut_no_connection(cluster):
    """A backend sees a client of the VIP and vipd's handshakes at the same address. Here there are few ports to tell
    them apart."""
    node = cluster.master
    cluster.deploy("/web", {"VIP_0": "1.2.3.4:5000"})
    ports = node.run("cat /proc/sys/net/ipv4/ip_local_port_range").stdout
    node.run("echo 40000 40019 >/proc/sys/net/ipv4/ip_local_port_range")
    try:
        node.start_vipd()
        cluster.wait_backends(WEB, cluster.backends("/web"), [node])
        load = node.load("1.2.3.4:5000", connections=8, rate=40, no_reconnect=True)
        time.sleep(4)
        report = load.stop()
    finally:
        node.run(f"echo {ports.strip()} >/proc/sys/net/ipv4/ip_local_port_range")
    assert report["failures"]["total"] == 0 and report["requests"]["answered"] > 20, report["failures"]
