# SPDX-License-Identifier: GPL-2.0-or-later
"""Containers change places while their host's vipd is stopped."""
import contextlib
import signal
import threading
import time

import pytest
from cluster import VIPD, Cluster, wait_until
from nat_paths import box_on
from programs import Docker
from releases import LAST_VIPD
from tagged import running

pytestmark = pytest.mark.docker

PORTS = {"one": 81, "two": 82, "left": 83, "right": 84, "kept": 85}
FIXED = {"left": 8001, "right": 8002, "kept": 8000}
SWAPPED = "one", "two", "left", "right"


def ask(node, place, before=""):
    """Who answers; "" if nobody does."""
    return node.run(f"{before} curl -sm 1 http://{place}/ || true").stdout.rpartition("says ")[2].strip()


class Host:
    """A container for each name. Docker chooses the ports of `one` and `two`."""

    def __init__(self, docker):
        self.node, self.docker = docker.node, docker
        self.start()
        for name, port in PORTS.items():
            docker.serve(name, "-l", f"vipd.vip={name}:{port}", "-p",
                         f"{self.node.address}:{FIXED.get(name, '')}:80", linger=0)
        wait_until(lambda: len(self.node.services()) == len(PORTS), "the kernel has them", 60)
        self.vips = {name: vip.split()[1] for vip in self.node.services() for name, port in PORTS.items()
                     if vip.endswith(f":{port}")}
        self.wait_right()

    def start(self, program=VIPD, **more):
        options = {"masters": None, "services_dir": self.node.dir, "ipv6": "no", **more} | self.docker.options()
        self.node.vipd = self.node.spawn("vipd", [program, *self.node.vipd_command(**options)[1:]])

    def answers(self, **how):
        return {name: ask(self.node, vip, **how) for name, vip in self.vips.items()}

    def wait_right(self):
        wait_until(lambda: self.answers() == {name: name for name in PORTS}, "each name leads to its container", 60)

    def published(self, name):
        return self.docker.docker("port", name, "80").strip()

    def swap(self, restart=False):
        """Docker gives addresses and ports in the order of starts."""
        self.docker.docker("kill", *SWAPPED)
        if restart:
            self.docker.stop(signal.SIGKILL)
            self.docker.start()
        for name in "two", "one", "right", "left":
            self.docker.docker("start", name)
        for name in SWAPPED:
            wait_until(lambda n=name: ask(self.node, self.published(n)) == n, "a direct connection works")

    @contextlib.contextmanager
    def nobody_is_misled(self):
        seen, stop = set(), threading.Event()

        def keep_asking(name):
            while not stop.wait(0.02):
                seen.add((name, ask(self.node, self.vips[name], before="timeout 0.3")))
        threads = [threading.Thread(target=keep_asking, args=[name]) for name in PORTS]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        assert seen and {(name, who) for name, who in seen if who not in (name, "")} == set()


@contextlib.contextmanager
def host_with_docker(**options):
    with Cluster(nodes=1) as cluster:
        cluster.nodes[0].run("ip route del default")
        with running(Docker, cluster.nodes[0], **options) as docker:
            yield Host(docker)


@pytest.mark.long
def test_no_client_reaches_another_container():
    with host_with_docker(**{"live-restore": True}) as host, box_on(host.node, rules="") as box:
        node, as_haproxy = host.node, "setpriv --reuid=haproxy"
        wait_until(lambda: ask(box, host.vips["one"]) == "one", "a container reaches the name")
        old = host.published("one")
        node.stop_vipd()
        assert host.answers() == {name: name for name in PORTS} and ask(node, old, as_haproxy) == "one"
        assert ask(box, host.vips["one"]) == "one"

        host.swap(restart=True)
        assert host.published("two") == old
        assert host.answers() == dict.fromkeys(SWAPPED, "") | {"kept": "kept"}
        assert ask(box, host.vips["one"]) == "" and ask(box, host.vips["kept"]) == "kept"
        assert ask(node, old, as_haproxy) == "" and ask(node, host.published("left"), as_haproxy) == "left"

        with host.nobody_is_misled():
            host.start()
            host.wait_right()
        assert ask(node, old, as_haproxy) == "two"
        assert "stopped" not in node.run("nft list ruleset").stdout


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
def test_the_rules_do_not_hinder_the_last_release():
    with host_with_docker() as host:
        host.node.stop_vipd()
        host.start(LAST_VIPD)
        time.sleep(1)
        host.swap()
        host.wait_right()


@pytest.mark.long
def test_saved_rules_load_elsewhere_and_a_vipd_without_rules_removes_them():
    with host_with_docker() as host:
        host.node.run("for i in 1 2 3; do ip link add later$i type dummy; done")
        host.node.stop_vipd()
        host.node.run("nft list ruleset | grep -q 'oif.*drop'")
        host.node.run("(nft list table bridge vipd-stopped && nft list table ip vipd-stopped) | unshare --net nft -f -")
        host.start(rules="no")
        wait_until(lambda: "vipd-stopped" not in host.node.run("nft list tables").stdout, "the tables are gone")
