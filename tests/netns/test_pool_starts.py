# SPDX-License-Identifier: GPL-2.0-or-later
"""A pool reaches its node before the tasks that it selects, because a master of Mesos must be asked for these."""
import contextlib
import json
import signal
import time

import pytest
from cluster import HELLOWORLD, VIPCTL, wait_until
from public import Public
from timing import unless_stalled

REFUSED = "000"  # curl's status without a connection


@contextlib.contextmanager
def paused_master(cluster):
    cluster.master_process.send(signal.SIGSTOP)
    try:
        yield
    finally:
        cluster.master_process.send(signal.SIGCONT)


def put(public, verb, backend, app="/web", name="lb", port=80, more=()):
    file = public.cluster.dir / f"{backend}.json"
    file.write_text(json.dumps({"name": name, "haproxy": {
        "frontends": [{"bindPort": port, "linkBackend": {"defaultBackend": backend}}],
        "backends": [{"name": backend, "services": [
            {"marathon": {"serviceID": app}, "endpoint": {"portName": "http"}}, *more]}]}}))
    public.client.spawn(backend, [VIPCTL, f"--socket={public.client.socket}", "pool", verb, file])


def answers_for(public, seconds, host="any"):
    end, answers = time.monotonic() + seconds, {public.get(host)}
    while time.monotonic() < end:
        answers.add(public.get(host))
    return answers


@pytest.mark.parametrize("seconds", [7200, 30])
def test_haproxy_keeps_the_keep_alives_that_the_operator_has_set(own_cluster, seconds):
    public = Public(own_cluster, kernel="none")
    public.node.run(f"sysctl -qw net.ipv4.tcp_keepalive_time={seconds}")
    public.start_nodes()
    config = wait_until(lambda: (public.folder / "config/global.cfg").read_text(), "vipd has written the defaults")
    assert config.count("option clitcpka") == 2 and ("tcpka-idle" in config) == (seconds == 7200)


@pytest.mark.quick
def test_a_new_backend_goes_into_force_with_its_tasks(own_cluster):
    own_cluster.deploy("/web")
    public = Public(own_cluster, kernel="none")
    public.start_nodes()
    put(public, "create", "idle", "/none", "idle", 81)
    wait_until(lambda: public.get("any", port=81) == "503", "a pool without tasks starts, too")
    file = public.folder / "config/pool-lb.cfg"
    for verb, backend in ("create", "first"), ("update", "renamed"):
        before, since = public.get("any"), time.monotonic()
        with paused_master(own_cluster):
            put(public, verb, backend)
            answers = answers_for(public, 1.5)
        with unless_stalled(since):
            assert answers == {before}
        wait_until(lambda b=backend: file.exists() and f"lb.{b}" in file.read_text(), "HAProxy gets the backend")
        wait_until(lambda: "web" in public.get("any"), "the task answers")


@pytest.mark.long
def test_a_new_pool_for_labels_starts_with_its_applications(own_cluster):
    own_cluster.deploy("/web", app_labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "web.test"})
    public = Public(own_cluster, kernel="none")
    public.start_nodes()
    put(public, "create", "idle", "/none", "idle", 81)
    wait_until(lambda: public.get("any", port=81) == "503", "the node takes pools")
    since = time.monotonic()
    with paused_master(own_cluster):
        public.client.spawn("labels", [VIPCTL, f"--socket={public.client.socket}", "pool", "create", "--marathon-lb"])
        answers = answers_for(public, 1.5, "web.test")
    with unless_stalled(since):
        assert answers == {REFUSED}
    wait_until(lambda: "web" in public.get("web.test"), "the application answers")


@pytest.mark.long
@pytest.mark.parametrize("master_returns", [True, False])
def test_a_node_without_any_table_of_tasks_waits_longer(own_cluster, master_returns):
    own_cluster.deploy("/web")
    public, since = Public(own_cluster, kernel="none"), time.monotonic()
    with paused_master(own_cluster):
        public.start_nodes()
        put(public, "create", "first")
        answers = answers_for(public, 8)
        with unless_stalled(since):
            assert answers == {REFUSED}
        if not master_returns:
            wait_until(lambda: public.get("any") == "503", "the pool starts without Mesos", 60)
    wait_until(lambda: "web" in public.get("any"), "the task answers")


@pytest.mark.long
def test_neither_a_silent_master_nor_other_pools_keep_a_fixed_server_waiting(own_cluster):
    public = Public(own_cluster, kernel="none")
    fixed = [{"endpoint": {"type": "ADDRESS", "address": public.client.address, "port": 8099}}]
    public.client.spawn("fixed", [HELLOWORLD, "-listen", ":8099", "-host", "fixed"])
    with paused_master(own_cluster):
        public.start_nodes()
        since = time.monotonic()
        put(public, "create", "first", more=fixed)
        for number in range(12):
            put(public, "create", f"other{number}", name=f"other{number}", port=100 + number)
            time.sleep(1)
        with unless_stalled(since):
            assert "fixed" in public.get("any")
