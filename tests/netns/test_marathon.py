# SPDX-License-Identifier: GPL-2.0-or-later
"""Service ports from Marathons that fail, hang, elect a leader and forget: none is ever lost."""
import contextlib
import json
import subprocess
import sys
import tempfile

import pytest
from cluster import REPO, Cluster, Process, call, wait_until
from public import Public
from vipd_bench import Bench

STANDIN = REPO / "tests" / "standin" / "marathon.py"


def app(name, port):
    return {"id": name, "networks": [{"mode": "host"}], "portDefinitions": [{"port": port, "protocol": "tcp"}]}


class Marathon:
    def __init__(self, bench, port):
        self.address = f"127.0.0.1:{port}"
        self.process = Process("marathon", [sys.executable, STANDIN, "--listen", self.address], bench.dir / "marathon.log")
        wait_until(self.answers, "the stand-in listens")

    def answers(self):
        with contextlib.suppress(Exception):
            return self.set()

    def set(self, **new):
        return call(self.address, "set", new)


class MarathonBench(Bench):
    def start(self, marathons, **options):
        super().start("", marathon=",".join(f"http://{m.address}" for m in marathons), key_file=self.dir / "none",
                      http_listen="", dns_listen="", **options)

    def marathon(self):
        return self.get("/v1/status")["marathon"]

    def ports(self):
        """What vipd keeps: {application: ports}."""
        file = self.dir / "state" / "documents"
        lines = file.read_text(errors="replace").splitlines() if file.exists() else []
        return {line.split()[0]: line.split()[1:] for line in lines if line.startswith("/")}

    def wait_ports(self, **want):
        want = {f"/{name}": [str(port)] for name, port in want.items()}
        wait_until(lambda: self.ports() == want, f"the ports are {want}")


@pytest.fixture
def bench():
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(prefix="vipd-marathon-") as directory:
        b = MarathonBench(directory)
        with contextlib.closing(b), contextlib.ExitStack() as stack:
            b.marathons = [Marathon(b, port) for port in (8080, 8081)]
            for m in b.marathons:
                stack.callback(m.process.kill)
            yield b


@pytest.mark.quick
def test_no_port_is_lost(bench):
    first, second = bench.marathons
    secret = bench.dir / "secret"
    secret.write_text("vipd:x\n")
    secret.chmod(0o600)
    # The first one does not lead. The leader wants a password, which is sent to it after the redirect, too.
    second.set(apps=[app("/a", 10000)])
    first.set(leader=second.address)
    bench.start(bench.marathons, marathon_basic_file=secret)
    wait_until(lambda: (bench.marathon() or {}).get("subscribed"), "vipd hears events")
    bench.wait_ports(a=10000)
    # An event tells of a change; the next poll would be in half a minute.
    second.set(apps=[app("/a", 10000), app("/b", 10001)], authorization="Basic dmlwZDp4")
    bench.wait_ports(a=10000, b=10001)
    # The leader restarts, and loads its applications.
    first.set(leader="none")
    second.set(leader="none", events="close")
    wait_until(lambda: "502" in (bench.marathon()["error"] or ""), "vipd says that no Marathon answers")
    for answer in ("loading", "nothing", "half", "empty"):
        before = second.set(leader="self", answer=answer)["requests"]["/v2/apps"]
        wait_until(lambda b=before: second.set()["requests"]["/v2/apps"] > b + 1, f"vipd has read twice: {answer}")
    assert bench.marathon()["ok"]
    # vipd restarts in the middle of that, and an application moves to another port.
    bench.vipd.kill()
    bench.start(bench.marathons, marathon_basic_file=secret)
    wait_until(lambda: (bench.marathon() or {}).get("ok"), "vipd has read the list")  # none before it makes the table
    assert bench.marathon()["applications"] == 2
    second.set(answer="ok", events="ok", apps=[app("/a", 10002)])
    bench.wait_ports(a=10002, b=10001)


def test_applications_beyond_the_limits_are_a_problem(bench):
    marathon = bench.marathons[0]

    def wait_problems(*words):
        def agree():
            texts = [p["text"] for p in bench.get("/v1/status")["problems"]["list"] if p["id"] == "marathon-limit"]
            assert len(texts) == len(words) and all(any(w in t for t in texts) for w in words), texts
            return True
        wait_until(agree, f"the problems are {words}", 60)
    marathon.set(apps=[{"id": f"/{i:090}", "ports": [10000 + i]} for i in range(50003)])
    bench.start([marathon])
    wait_problems("checks of 3 more", "the other nodes lack")
    marathon.set(apps=[{"id": "/large", "cmd": "x" * 9000000}])
    wait_problems("cannot read 1 of", "the other nodes lack")


@pytest.mark.long
def test_a_service_port_reaches_the_load_balancer():
    """Only Marathon knows it. A second one comes although the events stall, and both stay when Marathon is gone."""
    with Cluster(nodes=2) as c:
        address = f"{c.master.address}:8080"
        marathon = c.master.spawn("marathon", [sys.executable, STANDIN, "--listen", address])

        def tell(**new):
            wait_until(lambda: c.master.run(["curl", "-sf", "-d", json.dumps(new), f"http://{address}/control/set"]), "it listens")
        tell(apps=[app("/first", 10005)], events="deaf")
        public = Public(c, kernel="none", marathon=f"http://{address}")
        public.start()
        c.deploy("/first", app_labels={"HAPROXY_GROUP": "external"})
        wait_until(lambda: "first" in public.get("any", port=10005), "the first one is served")
        tell(apps=[app("/first", 10005), app("/second", 10006)])
        c.deploy("/second", app_labels={"HAPROXY_GROUP": "external"})
        wait_until(lambda: "second" in public.get("any", port=10006), "the second one is served", 60, 0.5)
        marathon.kill()
        c.scale("/first", 2)
        wait_until(lambda: len(set(public.client.ask(f"{public.node.address}:10005", 4))) == 2, "a new task is served")
        assert "second" in public.get("any", port=10006)


def test_a_restarted_publisher_reads_marathon_although_no_task_changes():
    """It publishes once a neighbour has told it the last term. After about every second restart, its table is in
    force by then, and no further table comes."""
    with Cluster(nodes=2) as c:
        url = f"http://{c.master.address}:8080"
        c.master.spawn("marathon", [sys.executable, STANDIN, "--listen", url.removeprefix("http://")])
        c.vipd_options.update(key_file=c.new_key(), kernel="none")
        c.deploy("/web", {"VIP_0": "10.200.0.1:80"})
        c.start_vipds()
        c.wait_members()
        for _ in range(5):
            c.master.restart_vipd(marathon=url)
            wait_until(lambda: c.master.status()["publisher"]["mode"] == "leading", "it publishes")
            assert c.master.status()["marathon"], "it publishes, but does not read Marathon"
        wait_until(lambda: c.master.status()["marathon"]["ok"], "Marathon answers")


def test_a_task_is_ready_once_its_deployment_has_succeeded():
    """It gets ready between two lists, and the second list already has the next deployment."""
    with Cluster(nodes=1) as c:
        address, [node] = f"{c.master.address}:8080", c.nodes
        c.master.spawn("marathon", [sys.executable, STANDIN, "--listen", address])
        c.deploy("/web", {"VIP_0": "10.200.0.1:80"}, instances=2)
        old, new = c.tasks()

        def report(version, unready=(), **more):
            apps = [{**app("/web", 10000), "version": version, "readinessChecks": [{"name": "r"}],
                     "deployments": [{"id": f"deployment-{version}"}],
                     "readinessCheckResults": [{"taskId": task["id"], "ready": False} for task in unready],
                     "tasks": [{"id": old["id"], "version": "1"}, {"id": new["id"], "version": "2"}]}]
            command = ["curl", "-sf", "--noproxy", "*", "-d", json.dumps({"apps": apps, **more})]
            return c.master.run([*command, f"http://{address}/control/set"], check=False).returncode == 0

        def used():
            return {b["task"] for vip in node.api("/v1/table") for b in vip["backends"] if b["weight"]}
        wait_until(lambda: report("2", [new]), "the stand-in listens")
        node.start_vipd(kernel="none", marathon=f"http://{address}")
        wait_until(lambda: used() == {old["id"]} and node.status()["marathon"]["subscribed"], "the new task waits")
        assert report("3", succeeded="deployment-2")
        wait_until(lambda: used() == {old["id"], new["id"]}, "both tasks are used")
