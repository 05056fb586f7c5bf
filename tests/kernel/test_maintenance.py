# SPDX-License-Identifier: GPL-2.0-or-later
"""`vipctl drain --wait` counts the connections that all nodes have to a drained one, and cuts none."""
import subprocess
import time

import pytest
from cluster import VIPCTL, wait_until

VIP = "tcp 1.2.3.4:5000"


@pytest.mark.quick
def test_wait_until_the_last_connection_has_ended(cluster):
    cluster.start_vipds(key_file=cluster.new_key())
    cluster.wait_members()
    cluster.deploy("/web", {"VIP_0": "1.2.3.4:5000"}, instances=4)
    backends = cluster.backends("/web")
    cluster.wait_backends(VIP, backends)
    leaving = sorted(backends)[0].split(":")[0]
    there = {b for b in backends if b.startswith(f"{leaving}:")}
    clients = [cluster.master, *cluster.nodes[:2]]
    loads = [c.load("1.2.3.4:5000", connections=0, streams=8, no_reconnect=True) for c in clients]

    def count():
        return sum(n for c in clients for b, n in c.connections(VIP).items() if b in there)
    wait_until(lambda: sum(sum(c.connections(VIP).values()) for c in clients) == 24, "the streams are made")
    n = count()
    assert n > 0
    command = [VIPCTL, f"--socket={cluster.master.socket}", "drain", leaving, "--wait"]
    drain = subprocess.Popen(cluster.master._enter(command), text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    cluster.wait_backends(VIP, {b: int(b not in there) for b in backends})

    def seen():
        [shown] = cluster.nodes[1].api("/v1/drains")
        return shown["connections"] == n
    wait_until(seen, f"all {n} connections of all nodes are counted")
    # New connections go elsewhere, open ones go on, and the command waits for them.
    before = count()
    for c in clients:
        assert len(c.ask("1.2.3.4:5000", 20)) == 20
    time.sleep(4)
    assert count() == before == n and drain.poll() is None
    # A restart of a client's vipd moves no weight.
    node = cluster.nodes[0]
    node.kill_vipd()
    node.start_vipd(key_file=cluster.dir / "key")
    cluster.wait_members()
    wait_until(lambda: node.api("/v1/drains"), "it knows again what is drained")
    wait_until(lambda: node.status()["kernel"]["in_sync"], "its kernel is in step")
    assert node.status()["kernel"]["steps"] == 0, node.api("/v1/events?last=20")
    for load in loads:
        report = load.stop()
        assert report["connections"]["cut"] == 0, report
    out, err = drain.communicate(timeout=60)
    assert drain.returncode == 0 and out.endswith("No connections are left.\n"), (out, err)
    assert f"{leaving} is drained by " in out and f"{n} connection" in out, out
    assert [n.address for n in cluster.nodes if "; this node is drained by " in n.status()["summary"]] == [leaving]
    assert cluster.master.vipctl("undrain", leaving, json=False).returncode == 0
    cluster.wait_backends(VIP, backends)
