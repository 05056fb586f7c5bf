# SPDX-License-Identifier: GPL-2.0-or-later
"""Clients outside reach a VIP: by docs/outside/haproxy.cfg, and by one command."""
import shutil
import time

import pytest
from cluster import HELLOWORLD, REPO, Cluster, says, wait_until
from public import Public

CONFIG = REPO / "docs" / "outside/haproxy.cfg"


@pytest.fixture
def haproxy(cluster):
    assert shutil.which("haproxy"), "haproxy is missing: tools/deps test"
    node = cluster.nodes[0]
    node.run(["haproxy", "-c", "-f", CONFIG])
    return node.spawn("haproxy", ["haproxy", "-db", "-f", CONFIG])


def test_haproxy_lets_the_outside_in(cluster, haproxy):
    """HTTP to an IP VIP: new connections are balanced, and a backend that goes is not noticed."""
    node, outside = cluster.nodes[0], cluster.master
    node.start_vipd()
    cluster.deploy("/web", {"VIP_0": "1.2.3.4:5000"}, instances=2)
    cluster.wait_backends("tcp 1.2.3.4:5000", cluster.backends("/web"), [node])

    # The first one too: HAProxy may keep its connection, and then all others go to the other backend.
    answers = wait_until(lambda: outside.ask(f"{node.address}:80"), "HAProxy answers")
    answers += outside.ask(f"{node.address}:80", 8)
    assert len({says(a)["pid"] for a in answers}) == 2, (answers, haproxy.output())
    load = outside.load(f"{node.address}:80", new=20, connections=2, rate=20)
    cluster.scale("/web", 1)
    cluster.wait_backends("tcp 1.2.3.4:5000", cluster.backends("/web"), [node])
    report = load.stop()
    assert report["failures"]["total"] == 0, report


@pytest.mark.quick
def test_expose():
    """Two versions of an application have the same VIP. Port 80 of the public node leads to both, and one version can go."""
    with Cluster(nodes=3) as cluster:
        public = Public(cluster)
        public.start_nodes()
        for version in ("version1", "version2"):
            cluster.deploy(f"/{version}", {"VIP_0": "1.2.3.4:5000"}, say=version)
        cluster.wait_backends("tcp 1.2.3.4:5000", cluster.backends("/version1") | cluster.backends("/version2"), [public.node])
        done = public.client.vipctl("expose", "1.2.3.4:5000", "--on", "0.0.0.0:80", json=False)
        assert done.returncode == 0, done.stderr
        target = f"{public.node.address}:80"
        if " so far" in done.stderr or "no node can run" in done.stderr:  # on a busy machine, vipctl ends first
            wait_until(lambda: public.client.connect_error(target) is None, "port 80 is open")
        assert {says(a)["says"] for a in public.client.ask(target, 8)} == {"version1", "version2"}
        load = public.client.load(target, connections=0, new=20)
        cluster.scale("/version1", 0)
        wait_until(lambda: {says(a)["says"] for a in public.client.ask(target, 4)} == {"version2"}, "one version is left")
        report = load.stop()
        assert report["failures"]["total"] == 0, report


@pytest.mark.long
@pytest.mark.parametrize("stopped", [0, 45])
def test_a_port_for_a_name_outlives_reloads_and_vipd(stopped):
    """HAProxy itself looks the name up. By default it gives up on an address after 30 s without an answer."""
    with Cluster(nodes=1) as cluster:
        public = Public(cluster)
        node = public.node
        (node.dir / "web.conf").write_text("[web]\nvip = web:8080\n")
        public.options["services_dir"] = node.dir
        for host in cluster.every_node:
            host.spawn(f"web-{host.name}", [HELLOWORLD, "-listen", ":8080", "-host", "x", "-say-string", "x"])
        public.start_nodes()
        wait_until(node.services, "the VIP is there")
        node.vipctl("expose", "web:8080", "--on=0.0.0.0:83", json=False)
        wait_until(lambda: public.client.ask(f"{node.address}:83"), "the port answers")
        load = public.client.load(f"{node.address}:83", connections=0, new=40)
        for port in 81, 84, 82:
            node.vipctl("expose", "web:8080", f"--on=0.0.0.0:{port}", json=False)
        before = public.reloads()
        node.stop_vipd()
        time.sleep(stopped)
        node.start_vipd(key_file=public.key, ingress_dir=public.folder, ingress_role="slave_public", **public.options)
        time.sleep(4)
        report = load.stop()
        assert (report["failures"]["total"], public.reloads()) == (0, before), report
