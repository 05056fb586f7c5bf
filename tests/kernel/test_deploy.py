# SPDX-License-Identifier: GPL-2.0-or-later
"""Instances are replaced, listen where they should not, or find their port taken, while clients connect. The master says
that a task runs as soon as it is forked. tests/bench/bench_deploy.py measures the same at length."""
import os
import signal

import pytest
from cluster import HELLOWORLD, says, wait_until

IP_VIP = {"VIP_0": "1.2.3.4:5000"}
VIP = "tcp 1.2.3.4:5000"
HELLO = f"exec {HELLOWORLD} -host $HOST -say-string web -listen"


def start_vipds(cluster):
    cluster.start_vipds(key_file=cluster.new_key())
    cluster.wait_members()


def start_one(cluster, app="/web"):
    """One more instance; returns it as soon as it is forked."""
    new = cluster.control("task", app=app)["id"]
    return next(t for t in cluster.tasks(app) if t["id"] == new)


@pytest.mark.quick
def test_a_rolling_deployment_under_load(cluster):
    """A new instance that got connections before it listens would fail a third of them for 3 s. What fails is in flight
    as an old one is killed: next to nothing, unless the machine is busy."""
    start_vipds(cluster)
    cluster.deploy("/web", IP_VIP, instances=2, cmd=f"sh -c 'sleep 3; {HELLO} :$PORT0'", command=False)
    cluster.wait_backends(VIP, dict.fromkeys(cluster.backends("/web"), 1))
    client = cluster.master
    load = client.load("1.2.3.4:5000", connections=0, new=60)
    old = cluster.tasks("/web")
    for task in old:
        new = start_one(cluster)
        cluster.wait_listening("/web")
        wait_until(lambda new=new: client.services()[VIP].get(f"{new['address']}:{new['ports'][0]}"), "the new one is used")
        os.killpg(task["pid"], signal.SIGKILL)
        wait_until(lambda: len(cluster.tasks("/web")) == 2, "the master knows that the old one has ended")
    report = load.stop()
    print(f"{report['failures']['total']} of {report['connections']['opened']} failed")
    assert report["failures"]["total"] < 40, report
    assert report["connections"]["established"] > 200


def test_a_task_that_listens_on_another_port_than_it_said(cluster):
    start_vipds(cluster)
    cluster.deploy("/web", IP_VIP, instances=2)
    # One port above its own.
    cluster.control("app", id="/astray", cmd=f"sh -c '{HELLO} :$((PORT0 + 1))'", ports=[{"name": "http", "labels": IP_VIP}])
    [astray], good = cluster.backends("/astray"), cluster.backends("/web")
    cluster.wait_backends(VIP, {**dict.fromkeys(good, 1), astray: 0})
    for node in cluster.every_node:
        [trace] = node.vipctl("why", astray)
        assert not trace["ok"] and "does not listen" in trace["problem"], trace
        report = node.load("1.2.3.4:5000", connections=0, new=50, duration=0.5).wait()
        assert report["failures"]["total"] == 0


def test_a_port_that_another_process_has(cluster):
    """The task cannot bind to it, and ends: no kernel sends anything there, though something listens."""
    start_vipds(cluster)
    node = cluster.nodes[0]
    cluster.deploy("/web", IP_VIP, instances=1, agents=[node.address])
    good = cluster.backends("/web")
    port = cluster.tasks("/web")[0]["ports"][0] + 1  # the next task's
    node.spawn("stranger", [HELLOWORLD, "-listen", f":{port}", "-say-string", "stranger"])
    wait_until(lambda: node.connect_error(f"{node.address}:{port}") is None, "the stranger has the port")
    cluster.control("app", id="/late", cmd=f"sh -c '{HELLO} :$PORT0'", ports=[{"name": "http", "labels": IP_VIP}],
                    agents=[node.address])
    wait_until(lambda: not cluster.tasks("/late"), "the task has failed")
    cluster.wait_backends(VIP, dict.fromkeys(good, 1))
    assert {says(a)["says"] for a in cluster.master.ask("1.2.3.4:5000", 8)} == {"web"}
