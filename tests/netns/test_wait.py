# SPDX-License-Identifier: GPL-2.0-or-later
"""`vipctl wait` lets a deployment go on only if the new backend can serve."""
import concurrent.futures
import json
import shlex

import pytest
from cluster import hello_command, wait_until

pytestmark = pytest.mark.cluster(nodes=2)


def start(cluster):
    key = cluster.new_key()
    for n in cluster.nodes:
        n.start_vipd(masters=None, kernel="none", key_file=key, contacts=cluster.nodes[0].address,
                     offers_dir=n.dir / "offers")
    cluster.wait_members(cluster.nodes)
    return cluster.nodes


def serve(node, port, address=""):
    node.spawn(f"server-{port}", shlex.split(hello_command(node.address, f"{address}:{port}", "x")))


def offer(node, port, *options, vip="web:80"):
    """Each port is offered as by a unit of its own."""
    (node.dir / "offers").mkdir(exist_ok=True)
    new = node.dir / "offers" / "new"
    new.write_text("\n".join([f"[app-{port}]", f"vip = {vip}", f"port = {port}", *options, ""]))
    new.rename(node.dir / "offers" / f"{port}.conf")


def passes(node, *backends):
    done = node.vipctl("wait", *backends, json=False, check=False)
    assert (done.returncode, done.stdout) == (0, "Ready.\n"), done.stderr


def fails(node, cause, *backends):
    def tells_cause():
        done = node.vipctl("wait", "--timeout=1s", *backends, json=False, check=False)
        assert done.returncode == 1 and cause in done.stderr, done
        return True
    wait_until(tells_cause, f"vipctl wait {backends} says {cause}")


@pytest.mark.quick
def test_only_a_healthy_release_passes(cluster):
    host, client = start(cluster)
    serve(host, 8080), offer(host, 8080)
    serve(host, 8082, "127.0.0.1"), offer(host, 8082)
    serve(host, 8083), offer(host, 8083, "check = /bin/false")
    offer(host, 8081)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(passes, host, ":8081")
        fails(host, "does not listen", ":8080", ":8081")
        assert not waiting.done()
        serve(host, 8081)
        fails(host, "127.0.0.1 only", ":8082")
        fails(client, "health check", f"{host.address}:8083")
        waiting.result()
    answer = json.loads(host.vipctl("--json", "wait", ":8084", "--timeout=1s", json=False).stdout)
    assert not answer["ready"] and "no backend" in answer["problem"]
    for wrong in "web:80", "web.vip.internal", "":
        assert host.vipctl("wait", wrong, json=False, check=False).returncode == 2, wrong


def test_a_drained_backend_a_backup_and_a_standby_pass(cluster):
    host, _ = start(cluster)
    for port, check in (5432, "exit 0"), (5433, "exit 76"), (5434, "exit 1"):
        serve(host, port), offer(host, port, "primary = yes", f"check = /bin/sh -c '{check}'", vip="db:5432")
    for port in 8080, 8081, 8082:
        serve(host, port), offer(host, port, *["backup = yes"] * (port == 8082))
    offer(host, 8083)
    passes(host, ":8080", ":8081")
    for port in 8081, 8083:
        host.vipctl("drain", f":{port}")
    passes(host, ":8081", ":8082", ":5432", ":5433")
    fails(host, "does not listen", ":8083")
    fails(host, "its check says neither", ":5434")
    assert len(host.api("/v1/drains")) == 2


def test_another_host_must_reach_the_backend(cluster):
    host, client = start(cluster)
    serve(host, 8080), offer(host, 8080)
    passes(client, f"{host.address}:8080")
    host.run("nft -f -", input="table inet wall { chain in { type filter hook input priority 0; "
                               "iifname != lo tcp dport 8080 reject; }; }")
    try:
        fails(client, "firewall", f"{host.address}:8080")
    finally:
        host.run("nft delete table inet wall")


def test_the_drain_of_a_withdrawal_outlasts_its_backend(cluster):
    """Or a node that is slow to remove the backend would use it again, while its program stops."""
    host, client = start(cluster)
    for n in host, client:
        serve(n, 80)
        n.vipctl("offer", "web:80", f"--dir={n.dir}/offers", json=False)
    passes(client, ":80", f"{host.address}:80")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(host.vipctl, "withdraw", "--drain=30s", "web:80", f"--dir={host.dir}/offers", json=False)
        wait_until(lambda: [d["drained"]["left"] <= 1 for d in client.api("/v1/drains")] == [True], "the drain lingers")
    wait_until(lambda: not client.api("/v1/drains"), "it ends")
