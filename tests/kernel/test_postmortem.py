# SPDX-License-Identifier: GPL-2.0-or-later
"""What a failed scenario leaves behind."""
import json
import re

import postmortem
import pytest
from cluster import Cluster, Failure, wait_until
from waiting import Sockets

VIP, VIP6, BACKEND, BACKEND6 = "1.2.3.4:80", "[fd01:d::4]:80", "10.0.0.11:9", "[fd00:aa::11]:9"


def lose_connections(node):
    """By each kind of client. Nobody listens at the backend."""
    node.run("ip route add local 1.2.3.4 dev lo src 10.0.0.1; ip route add local fd01:d::4 dev lo src fd00:aa::1;"
             + "".join(f"ipvsadm -A -t {vip}; ipvsadm -a -t {vip} -r {to} -m;"
                       for vip, to in [(VIP, BACKEND), (VIP6, BACKEND6)]))
    node.load(VIP, connections=1, no_reconnect=True)
    wait_until(lambda: postmortem.losses, "the loss is noted while the load runs")
    with Sockets() as sockets, pytest.raises(ConnectionRefusedError):
        sockets.connect(node, "1.2.3.4", 80)
    # curl ends with the status of its last transfer.
    node.run(["curl", "-s", "-m", "1", f"http://{VIP}/", "http://10.0.0.1:5050/state"])
    node.ask(VIP6)


@pytest.mark.quick
def test_one_failure_is_enough(tmp_path, monkeypatch):
    monkeypatch.setenv("VIPD_RESULTS", str(tmp_path))
    with pytest.raises(Failure, match="refused"), Cluster(nodes=1) as cluster:
        cluster.nodes[0].start_vipd()
        cluster.deploy("/web", {"VIP_0": "1.2.3.5:80"}, command=False)
        wait_until(cluster.nodes[0].services, "vipd has programmed a VIP")
        cluster.master.spawn("talker", ["seq", "1000"])
        lose_connections(cluster.master)
    [folder] = (tmp_path / "failures").iterdir()
    lost = (folder / "lost.txt").read_text().splitlines()
    print(*lost, sep="\n")
    assert len(lost) == 4
    for line, backend in zip(lost, [BACKEND] * 3 + [BACKEND6]):
        assert re.match(r"\d{4}-\S+Z \S+master: .*(refused|connect).* port [3-6]\d{4}\b", line)
        assert f"backend {backend}" in line
    kept = folder / cluster.dir.name
    assert len((kept / "talker.log").read_text().split()) == 1000
    assert len((kept / "master" / "ip_vs_conn").read_text().splitlines()) > 1
    events = map(json.loads, (kept / "node1" / "events.json").read_text().splitlines())
    assert "vip-added" in [e.get("kind") for e in events]


def test_a_namespace_that_is_being_deleted_has_no_tables(tmp_path):
    """`ip netns del` unmounts the file before it removes it. The thread that reads the clients' logs must outlive
    that."""
    (tmp_path / "unmounted").touch()
    assert postmortem.kernel_table(str(tmp_path / "unmounted"), "ip_vs_conn") == ""
