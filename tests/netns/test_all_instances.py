# SPDX-License-Identifier: GPL-2.0-or-later
"""The name for all instances, with real NATS, etcd and gRPC. The arguments are from docs/sources/all-instances.md."""
import collections
import contextlib
import json
import re
import signal
import subprocess

import grpc_peer
import pytest
from cluster import REPO, Process, wait_until
from port import get
from services import Services, resolve


def recipe(program):
    """The words of the manual's line that begins with this."""
    text = (REPO / "docs/sources/all-instances.md").read_text().replace("\\\n", "")
    return re.search(rf"^    {program} (.*)", text, re.M)[1].split()


def unpacked(package, path):
    done = subprocess.run([REPO / "tests/lib/unpack", package], stdout=subprocess.PIPE, text=True, check=True)
    return f"{done.stdout.strip()}/{path}"


def offer_on_all(overlay, vip, more=""):
    """Returns when each node knows all instances, none of which listens."""
    services, name = Services(overlay), f"{vip.split(':')[0]}.all.vip.internal"
    for n in overlay.nodes:
        services.write(n, f"[it]\nvip = {vip}\n{more}", "it")
    services.start()
    wanted = sorted(n.address for n in overlay.nodes)
    for n in overlay.nodes:
        wait_until(lambda n=n: sorted(resolve(n, name)) == wanted, f"{n} lists all instances")
    return services


@pytest.fixture
def run():
    """Starts a program on a node, with vipd as its name server."""
    with contextlib.ExitStack() as stack:
        def start(node, name, *command):
            resolver = node.dir / "resolv.conf"
            resolver.write_text("nameserver 127.0.0.61\n")
            inside = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"', resolver]
            process = Process(name, [*inside, *command], node.dir / f"{name}.log", node.netns)
            stack.callback(process.kill)
            return process
        yield start


@pytest.mark.quick
@pytest.mark.overlay(nodes=2)
def test_the_name_follows_the_offers(overlay):
    one, two = overlay.nodes
    services = offer_on_all(overlay, "web:9000", "check = tcp\n")
    services.remove(two, "it")
    wait_until(lambda: resolve(one, "web.all.vip.internal") == [one.address], "the withdrawn one is gone")
    services.write(two, "[real]\nvip = web.all:8080\n")
    address = wait_until(lambda: [v["address"] for v in one.ask("/v1/table") if v["port"] == 8080], "it is a VIP")
    wait_until(lambda: resolve(one, "web.all.vip.internal") == address, "the real service has its name")


@pytest.mark.long
def test_nats_forms_one_cluster_after_each_restart(overlay, run):
    program, servers = unpacked("nats-server", "usr/sbin/nats-server"), {}
    offer_on_all(overlay, "nats-routes:6222")

    def has_all_routes(node):
        with contextlib.suppress(OSError):
            routes = json.loads(get(node.netns, "/routez", port=8222)[2])["routes"]
            return {r["ip"] for r in routes} == {n.address for n in overlay.others(node)}
    for nodes in [overlay.nodes] * 8 + [[n] for n in overlay.nodes]:
        for n in servers.keys() & nodes:
            servers[n].stop(signal.SIGKILL)
        for n in nodes:
            servers[n] = run(n, "nats", program, *recipe("nats-server"), "--http_port", "8222")
        wait_until(lambda: all(has_all_routes(n) for n in overlay.nodes), "each server has a route to the others")


@pytest.mark.long
def test_etcd_starts_by_srv(overlay, run):
    program = unpacked("etcd-server", "usr/bin/etcd")
    offer_on_all(overlay, "etcd-server-ssl:2380")
    for n in overlay.nodes:
        words = [w.replace("10.0.0.11", n.address).replace("host1", f"host{n.number}") for w in recipe("etcd")]
        run(n, "etcd", program, *words, "--data-dir", n.dir / "etcd")

    def ask(node, path):
        url = f"http://{node.address}:2379/v3/{path}"
        return json.loads(node.run(["curl", "-sm5", "--noproxy", "*", "-d", "{}", url]).stdout)

    def have_one_leader():
        with contextlib.suppress(subprocess.CalledProcessError):
            leaders = {ask(n, "maintenance/status").get("leader") for n in overlay.nodes}
            return len(leaders) == 1 and None not in leaders
    wait_until(have_one_leader, "all members follow one leader", 60, 0.5)
    assert len(ask(overlay.nodes[0], "cluster/member/list")["members"]) == 3


@pytest.mark.long
def test_round_robin_of_grpc_spreads_the_calls(overlay, run):
    services = offer_on_all(overlay, "cart:50051")
    for n in overlay.nodes:
        (n.dir / "health").write_text("SERVING")
        run(n, "server", *grpc_peer.COMMAND, "serve", 50051, n.dir / "health")
    # A new backend has its weight before it listens, and gRPC would pause after each refusal.
    wait_until(lambda: all(n.run(["ss", "-Hltn", "sport = 50051"]).stdout for n in overlay.nodes), "all listen")
    services.wait(overlay.nodes, "cart.vip.internal:50051")
    target = re.search(r'"(dns:///.*?)"', (REPO / "docs/sources/all-instances.md").read_text())[1]
    client = run(overlay.nodes[0], "client", *grpc_peer.COMMAND, "call", target)
    wait_until(lambda: len(grpc_peer.answers(client)) >= 40, "the client has made its calls")
    assert collections.Counter(grpc_peer.answers(client)[-30:]) == {n.dir.name: 10 for n in overlay.nodes}
