# SPDX-License-Identifier: GPL-2.0-or-later
"""Reloads of HAProxy that take longer than vipd waits. reloadshim.c holds them up."""
import json
import re
import shutil
import signal
import time

import pytest
from cluster import BUILD, HELLOWORLD, VIPCTL, Cluster, wait_until
from public import ask_haproxy, reloads, start_haproxy


class Balancer:
    """One public node with two servers, and a pool at port 80."""

    def __init__(self, cluster):
        self.node, self.client = cluster.nodes[0], cluster.master
        self.folder, self.hold, self.slow, self.fail = (self.node.dir / n for n in ("ingress", "hold", "slow", "fail"))
        self.folder.mkdir()
        for port in 8080, 8081:
            self.node.spawn(f"web{port}", [HELLOWORLD, "-listen", f":{port}", "-host", f"web{port}"])
            (self.node.dir / f"web{port}.conf").write_text(f"[web{port}]\nvip = web:8080\nport = {port}\n")
        cluster.vipd_options.update(kernel="none", masters=None, key_file=cluster.new_key(), ingress_dir=self.folder,
                                    services_dir=self.node.dir, ingress_role="slave_public")
        self.node.start_vipd()
        start_haproxy(self.node, self.folder, ["env", f"LD_PRELOAD={BUILD}/tests/netns/reloadshim.so",
                                               f"RELOADSHIM_HOLD={self.hold}", f"RELOADSHIM_SLOW={self.slow}",
                                               f"RELOADSHIM_FAIL={self.fail}"])
        self.put("create", 80)
        self.wait_serving(80)
        self.reloads_before = reloads(self.folder)

    def put(self, verb, port, name="lb"):
        file = self.node.dir / f"{port}.json"
        file.write_text(json.dumps({"name": name, "haproxy": {
            "frontends": [{"bindPort": port, "linkBackend": {"defaultBackend": "web"}}],
            "backends": [{"name": "web", "services": [{"vip": "web:8080"}]}]}}))
        self.node.spawn(f"{verb}{port}", [VIPCTL, f"--socket={self.node.socket}", "pool", verb, file])

    def instance(self):
        return self.node.api("/v1/pools")[0]["instances"][0]

    def servers(self, port):
        assert self.client.connect_error(f"{self.node.address}:{port}") is None
        return set(self.client.ask(f"{self.node.address}:{port}", 6))

    def has_files_for(self, port):
        return f":{port}'" in (self.folder / "config/pool-lb.cfg").read_text()

    def wait_serving(self, port):
        wait_until(lambda: self.servers(port) and self.instance()["state"] == "runs" and "next" not in self.instance(),
                   f"the pool runs at port {port}", 30, 0.2)
        assert self.has_files_for(port) and not (self.folder / "old").exists()

    def begin_late_reload(self):
        self.hold.touch()
        self.put("update", 81)
        wait_until(lambda: "reload" in str(self.instance().get("error")), "vipd has stopped waiting", 60, 0.2)
        assert self.has_files_for(81)

    def count_reloads(self):
        return reloads(self.folder) - self.reloads_before


@pytest.fixture
def balancer():
    with Cluster(nodes=1) as cluster:
        yield Balancer(cluster)


@pytest.mark.long
def test_a_late_reload_succeeds_and_servers_follow_meanwhile(balancer):
    assert len(balancer.servers(80)) == 2
    balancer.begin_late_reload()
    balancer.node.vipctl("drain", ":8081", json=False)
    wait_until(lambda: len(balancer.servers(80)) == 1, "the old process follows the drain", 5)
    balancer.hold.unlink()
    balancer.wait_serving(81)
    assert len(balancer.servers(81)) == 1 and balancer.count_reloads() == 1


@pytest.mark.long
def test_applications_with_labels_follow_meanwhile(balancer):
    """The reload gives the backend of `gone` away. `heir` must not get the requests for `gone` in the old process."""
    node = balancer.node

    def offer(name, *ports):
        (node.dir / f"{name}.conf").write_text("".join(
            f"[{name}{port}]\nvip = {name}:80\nport = {port}\nhost = {name}.example.com\n" for port in ports))
        node.vipd.send(signal.SIGHUP)

    def servers(name):
        command = ["curl", "-sf", "-H", f"Host: {name}.example.com", f"http://{node.address}:90/"]
        return set(re.findall(r"web(\d+)", "".join(node.run(command, check=False).stdout for _ in range(4))))

    (node.dir / "apps.json").write_text(json.dumps(
        {"name": "apps", "haproxyGroups": ["external"], "haproxy": {"frontends": [{"bindPort": 90}]}}))
    node.vipctl("pool", "create", node.dir / "apps.json", json=False)
    for name in "gone", "stays":
        offer(name, 8080)
        wait_until(lambda name=name: servers(name) == {"8080"}, f"{name} is published")
    offer("gone")
    wait_until(lambda: not servers("gone"), "its route is removed")
    balancer.hold.touch()
    balancer.put("update", 81)
    wait_until(lambda: "finished its reload" in str(node.api("/v1/pools")), "vipd has stopped waiting", 60, 0.2)
    offer("heir", 8081)
    offer("stays", 8081)
    wait_until(lambda: servers("stays") == {"8081"}, "the old process follows the application")
    assert ":8081" not in ask_haproxy(balancer.folder / "haproxy.sock", "show servers conn apps.app:1")
    offer("stays")
    wait_until(lambda: not servers("stays"), "and its end")
    balancer.hold.unlink()
    wait_until(lambda: servers("heir") == {"8081"}, "the new application comes with the new process")


@pytest.mark.long
@pytest.mark.parametrize("restart", [False, True])
def test_a_late_reload_fails(balancer, restart):
    balancer.begin_late_reload()
    if restart:
        balancer.node.stop_vipd()
        balancer.node.start_vipd()
    balancer.fail.touch()
    balancer.hold.unlink()
    wait_until(lambda: "does not start" in str(balancer.instance().get("error")), "vipd reports the refusal", 30)
    time.sleep(7)  # vipd repeats a failed update after 5 s, unless HAProxy has refused it.
    assert balancer.has_files_for(80) and balancer.servers(80) and balancer.count_reloads() == 1


@pytest.mark.long
def test_an_update_waits_for_a_late_reload_and_is_not_blamed_for_it(balancer):
    balancer.begin_late_reload()
    late = balancer.instance()["next"]
    balancer.put("update", 82)
    wait_until(lambda: balancer.instance()["next"] != late, "vipd has the update")
    assert balancer.has_files_for(81)
    (balancer.folder / "config/stats.cfg").write_text("nonsense\n")
    balancer.hold.unlink()
    balancer.wait_serving(82)
    assert balancer.count_reloads() == 2


@pytest.mark.long
def test_new_versions_of_several_pools_are_tried_alone_after_a_late_refusal(balancer):
    """Four reloads fail: one with the first pool's new version, one with both pools', and one with each alone."""
    def are_both_refused():
        errors = [i.get("error") for pool in balancer.node.api("/v1/pools") for i in pool["instances"]]
        return sum("does not start" in str(error) for error in errors) == 2 and not (balancer.folder / "old").exists()

    balancer.begin_late_reload()
    balancer.put("create", 82, "other")
    wait_until(lambda: [len(pool["instances"]) for pool in balancer.node.api("/v1/pools")] == [1, 1], "vipd has both")
    balancer.slow.touch()
    balancer.fail.touch()
    balancer.hold.unlink()
    wait_until(are_both_refused, "vipd has refused both versions", 120, 0.5)
    time.sleep(7)  # vipd repeats a failed update after 5 s, unless HAProxy has refused it.
    assert balancer.has_files_for(80) and balancer.servers(80) and balancer.count_reloads() == 4


@pytest.mark.long
def test_the_servers_of_a_pool_that_cannot_run_cause_no_reload(balancer):
    balancer.put("create", 8080, "other")
    wait_until(lambda: "already in use" in str(balancer.node.api("/v1/pools")), "vipd has tried the pool")
    time.sleep(7)  # vipd tries again after 5 s.
    assert balancer.count_reloads() == 0


@pytest.mark.quick
def test_a_reload_that_haproxy_never_got_is_repeated(balancer):
    """The files are those of a vipd that was killed just before it asked for the reload."""
    balancer.node.kill_vipd()
    shutil.copytree(balancer.folder / "config", balancer.folder / "old")
    file = balancer.folder / "config/global.cfg"
    file.write_text(re.sub(r"STRUCTURE \w+", "STRUCTURE " + "0" * 32, file.read_text()))
    balancer.node.start_vipd()
    wait_until(lambda: not (balancer.folder / "old").exists(), "the reload has ended")
    assert balancer.count_reloads() > 0 and balancer.servers(80)
