# SPDX-License-Identifier: GPL-2.0-or-later
"""Restarts and power cuts while sources do not answer, with real connections. tests/netns/test_memory.py has the
details."""
import signal
import time

import pytest
from cluster import CLEAN_KERNEL, CLEAN_RULES, HELLOWORLD, has_iptables, says, wait_until
from services import REDIS, in_this_boot, new_boot
from timing import in_time

# A port at which no master listens.
NO_MASTER = "http://10.0.0.1:5051"


class Hosts:
    """Nodes of which some serve one VIP: by service files, or as tasks."""

    def __init__(self, cluster, nodes, servers, mesos=False):
        self.cluster, self.nodes, self.servers = cluster, nodes, servers
        self.options = {"key_file": cluster.new_key(), "contacts": ",".join(n.address for n in nodes[:2]), "ipv6": "no"}
        self.name = "redis.marathon.l4lb.thisdcos.directory" if mesos else "redis.vip.internal"
        if mesos:
            cluster.deploy("/redis", {"VIP_0": "/redis:6379"}, len(servers), agents=[n.address for n in servers])
            return
        self.options["masters"] = None
        for n in servers:
            n.spawn(f"server-{n.name}", [HELLOWORLD, "-listen", ":8080", "-host", n.address, "-say-string", "x"])
            (n.dir / "redis.conf").write_text(REDIS)

    def start(self, *nodes, **more):
        for n in nodes or self.nodes:
            command = n.vipd_command(**{**self.options, "services_dir": n.dir, "offers_dir": "", **more})
            n.vipd = n.spawn(f"vipd-{n.name}", in_this_boot(n) + command)

    def stop(self, *nodes, number=signal.SIGTERM):
        for n in nodes or self.nodes:
            n.vipd.send(number)
        for n in nodes or self.nodes:
            n.stop_vipd(number)

    def wait_used(self, servers, nodes=None):
        def uses(n):
            used = {b.rsplit(":", 1)[0] for backends in n.services().values() for b, w in backends.items() if w}
            assert used == {s.address for s in servers}
            return True
        for n in nodes or self.nodes:
            wait_until(lambda n=n: uses(n), f"{n.name} uses {[s.name for s in servers]}")

    def wait_state(self, state, *nodes):
        for n in nodes or self.nodes:
            wait_until(n._vipd_answers, f"vipd on {n.name} answers")
            wait_until(lambda n=n: (s := n.status())["kernel"]["in_sync"] and s["sources"][0]["state"] == state,
                       f"the source of {n.name} is {state}")

    def up(self):
        """Returns the VIP."""
        self.start()
        self.wait_used(self.servers)
        self.wait_state("complete")
        return wait_until(lambda: self.resolve(self.nodes[-1]), "the name resolves")

    def resolve(self, node):
        address = node.run(f"dig +short +time=5 +tries=1 @127.0.0.61 {self.name} | grep -v '^;'", check=False).stdout
        return f"{address.strip()}:6379" if address.strip() else None


def steady_load(node, vip):
    return node.load(vip, connections=0, new=40, timeout=10)


def assert_no_failure(*loads):
    for report in [load.stop() for load in loads]:
        print(f"{report['failures']['total']} of {report['requests']['sent']} fail")
        assert report["failures"]["total"] == 0 and report["requests"]["answered"] > 0, report


@pytest.mark.parametrize("n_restarts", [3, pytest.param(20, marks=pytest.mark.long)])
@pytest.mark.cluster(nodes=3)
def test_the_client_restarts(cluster, n_restarts):
    *servers, client = cluster.nodes
    hosts = Hosts(cluster, cluster.nodes, servers)
    load = steady_load(client, hosts.up())
    for i in range(n_restarts):
        hosts.stop(client, number=(signal.SIGTERM, signal.SIGKILL)[i % 2])
        if i % 3 == 2:
            (client.dir / "known-services").unlink()
        hosts.start(client)
        hosts.wait_state("complete", client)
        assert client.status()["kernel"]["steps"] == 0
    assert_no_failure(load)


@pytest.mark.quick
@pytest.mark.cluster(nodes=3)
def test_the_client_restarts_while_no_other_vipd_answers(cluster):
    one, two, client = cluster.nodes
    hosts = Hosts(cluster, cluster.nodes, cluster.nodes)
    vip = hosts.up()
    load = steady_load(client, vip)
    hosts.stop()
    hosts.start(client)
    hosts.wait_state("remembered", client)
    assert hosts.resolve(client) == vip and client.status()["kernel"]["steps"] == 0
    # Without any memory the kernel keeps what it has, and this node's own service still comes and goes.
    hosts.stop(client)
    (client.dir / "known-services").unlink()
    hosts.start(client)
    hosts.wait_state("unknown", client)
    assert client.status()["kernel"]["steps"] == 0
    (client.dir / "redis.conf").unlink()
    hosts.wait_used([one, two], [client])
    # The first neighbour has no memory either, so it knows nothing of the third node.
    (one.dir / "known-services").unlink()
    hosts.start(one)
    wait_until(one._vipd_answers, "its vipd answers")
    cluster.wait_members([one, client])
    time.sleep(1.5)
    hosts.wait_used([one, two], [client])
    (two.dir / "redis.conf").unlink()
    hosts.start(two)
    hosts.wait_state("complete")
    hosts.wait_used([one])
    assert_no_failure(load)


@pytest.mark.parametrize("mesos", [False, True], ids=["files", "mesos"])
@pytest.mark.cluster(nodes=3)
def test_an_old_memory_removes_nothing(cluster, mesos):
    """vipd is killed before its disk has a new backend and a new VIP, and then its source is silent."""
    one, two, client = cluster.nodes
    hosts = Hosts(cluster, cluster.nodes, [one], mesos)
    hosts.options["publish"] = "no"
    hosts.up()
    file = client.dir / ("table" if mesos else "known-services")
    older = wait_until(lambda: b"redis" in (saved := file.read_bytes()) and saved, "the memory is on the disk")
    if mesos:
        cluster.deploy("/new", {"VIP_0": "/redis:6379", "VIP_1": "/new:6379"}, agents=[two.address])
    else:
        two.spawn("server-two", [HELLOWORLD, "-listen", ":8080", "-host", two.address, "-say-string", "x"])
        (two.dir / "redis.conf").write_text(REDIS + REDIS.replace("redis", "new"))
    hosts.name = hosts.name.replace("redis", "new")
    vip = wait_until(lambda: hosts.resolve(client), "the new name resolves")
    wait_until(lambda: [all(b.values()) for b in client.services().values()] == [True] * 2, "all backends are in use")
    before, load = client.services(), steady_load(client, vip)
    hosts.stop(number=signal.SIGKILL)
    file.write_bytes(older)
    hosts.start(client, **{"masters": NO_MASTER} if mesos else {})
    hosts.wait_state("remembered", client)
    assert client.services() == before
    assert "NXDOMAIN" not in client.run(f"dig +time=9 @127.0.0.61 {hosts.name}").stdout
    assert_no_failure(load)


@pytest.mark.parametrize("mesos", [False, True], ids=["files", "mesos"])
@pytest.mark.cluster(nodes=4)
def test_all_restart_at_once(cluster, mesos):
    hosts = Hosts(cluster, cluster.every_node, cluster.nodes[:3], mesos)
    vip = hosts.up()
    loads = [steady_load(n, vip) for n in (cluster.nodes[0], cluster.nodes[3])]
    hosts.stop()
    hosts.start()
    hosts.wait_state("complete")
    assert_no_failure(*loads)


@pytest.mark.parametrize("mesos", [True, pytest.param(False, marks=pytest.mark.long)], ids=["mesos", "files"])
@pytest.mark.cluster(nodes=4)
def test_all_lose_power_while_the_masters_stay_away(cluster, mesos):
    *back, closed = servers = cluster.nodes[:3]
    hosts = Hosts(cluster, cluster.every_node, servers, mesos)
    vip = hosts.up()
    for n in hosts.nodes:
        file = n.dir / ("table" if mesos else "known-services")
        wait_until(lambda: file.exists() and file.read_bytes().count(b"redis") >= 3, f"{file} has the backends")
    hosts.stop(number=signal.SIGKILL)
    for n in hosts.nodes:
        n.run(CLEAN_RULES * has_iptables() + CLEAN_KERNEL)
        new_boot(n)
    if mesos:
        cluster.kill_task(next(t["id"] for t in cluster.tasks() if t["address"] == closed.address))
    else:
        next(p for p in cluster.processes if p.name == f"server-{closed.name}").kill()
    since = time.monotonic()
    hosts.start(**{"masters": NO_MASTER} if mesos else {})
    hosts.wait_used(back)
    took = time.monotonic() - since
    print(f"all kernels use the backends that listen after {took:.2f} s")
    for n in hosts.nodes:
        assert hosts.resolve(n) == vip
        assert {says(a)["host"] for a in n.ask(vip, 6)} <= {n.address for n in back}
    in_time(took, 5, "VIPs work after the start")


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_no_write_reaches_a_replica(cluster):
    primary, replica, client = cluster.nodes
    hosts = Hosts(cluster, cluster.nodes, [primary, replica])
    for n in (primary, replica):
        (n.dir / "redis.conf").write_text(f"{REDIS}check = /bin/cat {n.dir}/primary\n")
        (n.dir / "primary").touch()
    vip = hosts.up()
    (replica.dir / "primary").unlink()
    hosts.wait_used([primary])
    hosts.stop(replica)
    answers, end = [], time.monotonic() + 15
    while time.monotonic() < end:
        answers += client.ask(vip, 10)
    hosts.stop(client)
    hosts.start(client, replica)
    hosts.wait_state("complete")
    answers += client.ask(vip, 20)
    print(f"{len(answers)} answers")
    assert {says(a)["host"] for a in answers} == {primary.address}
