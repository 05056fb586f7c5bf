# SPDX-License-Identifier: GPL-2.0-or-later
"""A provider's floating address. The master's node is the provider's router, and has the clients. The nodes'
address_command changes its route."""
import signal
import time

import pytest
from cluster import Cluster, wait_until
from test_address import ADDRESS, ADDRESS6, both_families, holders, problems, wait_answer, wait_said
from test_pools import Pools, pool
from timing import unless_stalled

FLOATING, FLOATING6 = "203.0.113.10", "2001:db8::10"
# The provider's API can be reached from everywhere, also by a node that is cut off from the others.
COMMAND = """#!/bin/sh
echo {node.name} >> {folder}/calls
if [ -e {folder}/refuses ]; then printf 'asking\\n429 too many requests\\n' >&2; exit 22; fi
case $1 in *:*) via={node.address6};; *) via={node.address};; esac
exec nsenter --net=/run/netns/{router.netns} ip route replace "$1" via $via
"""


class Provider(Pools):
    def __init__(self, cluster):
        super().__init__(cluster)
        self.home = cluster.dir / "provider"
        self.home.mkdir(mode=0o755)
        (self.home / "calls").touch()
        for node in self.public:
            (self.home / node.name).write_text(COMMAND.format(node=node, folder=self.home, router=self.client))
            (self.home / node.name).chmod(0o755)

    def start_vipd(self, node, role=None):
        self.cluster.vipd_options["address_command"] = self.home / node.name if node in self.public else None
        super().start_vipd(node, role)

    def calls(self):
        return (self.home / "calls").read_text().split()

    def target(self, address=FLOATING):
        route = self.client.run(["ip", "-6" if ":" in address else "-4", "route", "show", address]).stdout.split()
        return next((n for n in self.public if n.address in route or n.address6 in route), None)

    def wait_target(self, *excluded):
        """The one node that says it has the address, once the provider sends it there."""
        def agree():
            said = [i["address"] for p in self.client.api("/v1/pools") for i in p["instances"] if "holds" in i]
            node = self.target()
            assert node and node not in excluded and said == [node.address], said
            return node
        node = wait_until(agree, "the provider sends the address to its holder")
        wait_answer(self, FLOATING)
        return node

    def create(self):
        self.change("create", pool(self.cluster, count=3, address=f"{FLOATING}/32"))
        self.wait_serving(3)
        return self.wait_target()


@pytest.fixture
def provider():
    with Cluster(nodes=4) as cluster:
        p = Provider(cluster)
        p.start()
        cluster.deploy("/web")
        yield p


@pytest.mark.quick
def test_the_provider_follows_the_address(provider):
    cluster = provider.cluster
    (provider.home / "refuses").touch()
    provider.change("create", both_families(cluster, f"{FLOATING}/32", f"{FLOATING6}/128"))
    for command in ("pool", "status", "lb"), ("why", "--all", f"{FLOATING}:80"):
        wait_said(provider, "but address_command has ended with 22: 429 too many requests", *command)
    [first] = [n for n in provider.public if "pool-address" in problems(n)]
    assert provider.vipctl("status", "lb").returncode == 1
    (provider.home / "refuses").unlink()
    assert provider.wait_target() == first
    wait_until(lambda: "pool-address" not in problems(first), "the problem is gone")

    provider.wait_serving(2)
    cluster.cut(first)
    second = provider.wait_target(first)
    wait_until(lambda: provider.target(FLOATING6) == second, "the address of IPv6 has moved, too")
    assert provider.client.connect_error(f"[{FLOATING6}]:80") is None


@pytest.mark.long
def test_a_command_that_others_can_write_does_not_run(provider):
    for node in provider.public:
        (provider.home / node.name).chmod(0o775)
    provider.change("create", pool(provider.cluster, address=FLOATING))
    wait_said(provider, "only root may write", "pool", "status", "lb")
    assert provider.calls() == []


@pytest.mark.long
@pytest.mark.parametrize("how", ["cable", "pause"])
def test_nodes_that_were_away_do_not_call(provider, how):
    """Neither the former holder nor a node that has never had the address."""
    cluster, first = provider.cluster, provider.create()
    for holds in True, False:
        node = first if holds else next(n for n in provider.public if n not in (first, provider.target()))
        time.sleep(3)
        before = len(provider.calls())
        cluster.cut(node)
        if how == "pause":
            node.vipd.send(signal.SIGSTOP)
        keeper = provider.wait_target(node)
        if holds:  # Until another node has taken over, the holder may repeat its call.
            before = provider.calls().index(keeper.name, before)
        load = provider.client.load(f"{FLOATING}:9090", connections=4, rate=200, new=20, path="/_haproxy_health_check")
        time.sleep(10)
        cluster.mend(node)
        node.vipd.send(signal.SIGCONT)
        cluster.wait_members()
        time.sleep(4)
        report = load.stop()
        assert provider.wait_target() == keeper and node.name not in provider.calls()[before:]
        assert report["failures"]["total"] == 0, report


@pytest.mark.long
def test_the_provider_ends_at_the_node_that_keeps_the_address(provider):
    cluster, first = provider.cluster, provider.create()
    # Both sides may call, but the clients reach only one. The test makes the other side's call, as the last one.
    (provider.home / first.name).chmod(0o644)
    cluster.part([first, provider.private])
    second = provider.wait_target(first)
    (provider.home / first.name).chmod(0o755)
    provider.client.run(f"ip route replace {FLOATING} via {first.address}")
    cluster.merge()
    cluster.wait_members()
    assert provider.wait_target() == second


@pytest.mark.long
@pytest.mark.parametrize("static", [False, True])
def test_restarts_and_a_drain(provider, static):
    """Some providers have the address configured on all hosts."""
    for node in provider.public if static else []:
        node.run(f"ip address add {FLOATING}/32 dev eth0")
    since = time.monotonic()
    first = provider.create()
    with unless_stalled(since):
        assert set(provider.calls()) == {first.name}
    load = provider.client.load(f"{FLOATING}:9090", connections=4, rate=200, new=20, path="/_haproxy_health_check")
    for node in provider.public:
        node.stop_vipd()
        provider.start_vipd(node)
        provider.cluster.wait_members()
        time.sleep(6)
        assert provider.wait_target() == first
    report = load.stop()
    assert report["failures"]["total"] == 0, report
    assert set(provider.calls()) == {first.name}

    # Clients are served until the provider has moved the address.
    (provider.home / "refuses").touch()
    first.vipctl("drain", json=False)
    wait_until(lambda: set(provider.calls()) != {first.name}, "another node calls")
    assert provider.client.connect_error(f"{FLOATING}:80") is None
    (provider.home / "refuses").unlink()
    second = provider.wait_target(first)
    expected = provider.public if static else [second]
    wait_until(lambda: holders(provider, FLOATING) == expected, "only a lease ends")
    assert not static or all(FLOATING in n.run("ip address show permanent").stdout for n in provider.public)


@pytest.mark.long
def test_an_address_in_the_network_stays_on_its_link(provider):
    """IPv6 answers neighbours only there. For a moment the link has no network."""
    for node in provider.public:
        (provider.home / node.name).write_text("#!/bin/sh\n")
    provider.change("create", both_families(provider.cluster, ADDRESS, ADDRESS6))
    wait_until(lambda: provider.client.connect_error(f"[{ADDRESS6}]:80") is None, "the address answers")
    node = wait_until(lambda: holders(provider, ADDRESS6), "a node has the address")[0]
    node.run("ip -6 address flush dev eth0 scope global")
    time.sleep(0.3)
    node.run(f"ip address add {node.address6}/64 dev eth0 nodad")
    provider.client.run("ip neighbour flush dev eth0")
    wait_until(lambda: provider.client.connect_error(f"[{ADDRESS6}]:80") is None, "the address answers again")
