# SPDX-License-Identifier: GPL-2.0-or-later
"""Names that have gone while clients or sites still use them. tests/kernel/test_withdraw.py has the connections."""
import json

import pytest
from cluster import VIPCTL, wait_until
from optional import needs
from port import PORT
from problems import listed, wait_shown
from prometheus import Prometheus

SERVER = "127.0.0.61"
TASK = "app.marathon.l4lb.thisdcos.directory"
POOL = {"name": "edge", "haproxy": {
    "frontends": [{"bindPort": 80, "protocol": "HTTP",
                   "linkBackend": {"map": [{"hostEq": "shop.example.com", "backend": "web"}]}}],
    "backends": [{"name": "web", "protocol": "HTTP", "services": [{"vip": "web.vip.internal:80"}]}]}}


def start(cluster, **options):
    cluster.vipd_options.update(key_file=cluster.new_key(), contacts=cluster.nodes[0].address, ipv6="no", kernel="none",
                                **options)
    for node in cluster.nodes:
        node.start_vipd(offers_dir=node.dir / "offers")
    cluster.wait_members(cluster.nodes)


def run(node, *args):
    return node.vipctl(*args, f"--dir={node.dir}/offers", json=False)


def look_up(node, name, *options):
    return node.run(["dig", "+short", "+tries=1", f"@{SERVER}", name, *options], check=False).stdout.strip()


def keep_running(node, name, command):
    return node.spawn(f"{name}-{node.name}", ["sh", "-c", f"for i in $(seq 150); do {command}; sleep 3; done"])


def missed(node):
    return {p["object"]: p["text"] for p in listed(node) if p["id"] == "name-gone"}


def knows(node, name):
    return node.api(f"/v1/gone?q={name}")["name"]


@pytest.mark.quick
@pytest.mark.cluster(nodes=1)
def test_the_last_withdraw_warns_of_a_site_and_the_name_is_remembered(cluster):
    [node] = cluster.nodes
    start(cluster, masters=None)
    run(node, "offer", "web:80")
    node.run([VIPCTL, f"--socket={node.socket}", "pool", "create", "-"], input=json.dumps(POOL))
    wait_until(lambda: "sites    shop.example.com" in node.vipctl("vip", "web", json=False).stdout, "it has the site")
    assert node.vipctl("forget", "web.vip.internal", json=False).returncode == 1, "it has not gone"
    done = run(node, "withdraw", "web:80")
    assert done.returncode == 0 and "still in use" in done.stderr and "shop.example.com" in done.stderr
    wait_until(lambda: knows(node, "WEB:80") == "web.vip.internal", "the name has gone")
    run(node, "offer", "web:80")
    wait_until(lambda: not knows(node, "web"), "the name is back")


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_a_name_that_clients_still_look_up_is_a_problem_on_every_node(cluster, tmp_path):
    needs("dig")
    server, client, other = cluster.nodes
    cluster.deploy("/app", {"VIP_0": "/app:80"})
    cluster.deploy("/idle", {"VIP_0": "/idle:80"})
    start(cluster)
    names = ["old", "back", "watched", "tried", *(f"job{i}" for i in range(200))]
    (server.dir / "offers").mkdir(exist_ok=True)
    (server.dir / "offers/all.conf").write_text("".join(f"[{n}]\nvip = {n}:80\n" for n in names))
    for node in cluster.nodes:
        wait_until(lambda n=node: look_up(n, "job199.vip.internal") and look_up(n, TASK), "the names resolve")

    other.stop_vipd()  # It has to notice what goes meanwhile.
    (server.dir / "offers/all.conf").unlink()
    for app in "/app", "/idle":
        cluster.scale(app, 0)
    other.start_vipd(offers_dir=other.dir / "offers")
    wait_until(lambda: not look_up(client, "old.vip.internal") and not look_up(client, TASK), "the names end", 120, 1)
    for node in cluster.nodes:
        wait_until(lambda n=node: n.status()["verdict"] == "ok", "names that nobody asks for go quietly", 60, 0.5)
    client.restart_vipd(offers_dir=client.dir / "offers")

    (other.dir / "resolv.conf").write_text(f"nameserver {SERVER}\nsearch vip.internal\n")
    vipctl = f"{VIPCTL} --socket={other.socket}"
    keep_running(other, "operator", f"unshare -m sh -c 'mount --bind {other.dir}/resolv.conf /etc/resolv.conf && "
                 f"{vipctl} why watched.vip.internal; {vipctl} backends watched; getent hosts back'")
    look_up(client, "tried.vip.internal")
    keep_running(client, "client", f"dig +short @{SERVER} never.vip.internal old.vip.internal")
    keep_running(other, "client", f"dig +short +tcp @{SERVER} _80._tcp.old.vip.internal SRV")
    of_task = keep_running(client, "of-task", f"dig +short @{SERVER} {TASK}")
    wanted = {"old.vip.internal", "back.vip.internal", "app.marathon"}
    wait_until(lambda: set(missed(server)) >= wanted and other.address in missed(server)["old.vip.internal"] and
               client.address in missed(server)["old.vip.internal"], "the serving host names the clients", 180, 1)
    for node in cluster.nodes:
        wait_shown(node, {"name-gone"})
        assert set(missed(node)) == wanted and server.address not in str(missed(node))
    with Prometheus(tmp_path, server.netns, [f"127.0.0.1:{PORT}"]) as prometheus:
        prometheus.wait_scraped(1)
        prometheus.wait_alert("VipdNameGone")
        prometheus.wait_calm("VipdNameGone")
        assert {labels["vip"] for labels, _ in prometheus.query("ALERTS")} == wanted

    of_task.kill()
    run(server, "offer", "back:80")
    assert server.vipctl("forget", "old")["name"] == "old.vip.internal"
    for node in cluster.nodes:
        wait_until(lambda n=node: set(missed(n)) == {"app.marathon"}, "one name is back, and one is dismissed")
    for node in cluster.nodes:
        wait_until(lambda n=node: not missed(n), "the client has stopped", 60, 1)


@pytest.mark.long
@pytest.mark.overlay(nodes=34)
def test_in_a_large_cluster_nodes_without_connections_do_not_answer(overlay):
    overlay.start(log_level="debug")
    overlay.wait_all_up()
    asker, witness, stopped = overlay.nodes[:3]
    stopped.stop()
    wait_until(lambda: asker.members()[stopped.address] == "agentless", "one vipd is missing")
    for _ in range(3):
        clients = asker.ask("/v1/clients?address=1.2.3.4&port=80")
        assert clients["hosts"] == [] and [h["address"] for h in clients["not_counted"]] == [stopped.address]
    wait_until(lambda: "document client-questions" in witness.log.read_text(), "the question has spread")
    assert witness.log.read_text().count("document client-questions") <= 2, "it was asked once, and withdrawn"
    assert "document client-answers" not in asker.log.read_text()
