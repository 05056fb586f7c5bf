# SPDX-License-Identifier: GPL-2.0-or-later
"""What a task's own node knows better than the master: its health, that it runs, and that its host has booted."""
import json
import os
import signal
import subprocess
import sys
import time

import pytest
from cluster import REPO, says, wait_until
from services import in_this_boot, new_boot

VIP = "10.200.0.1:80"
TCP, UDP = f"tcp {VIP}", f"udp {VIP}"

# Sends a datagram from one socket for each line that it reads, and prints the answer.
FLOW = """
import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.connect(("10.200.0.1", 80))
s.settimeout(1)
for _ in sys.stdin:
    try:
        s.send(b"?")
        print(s.recv(999).decode().strip(), flush=True)
    except OSError as e:
        print(e, flush=True)
"""


def start(cluster, **options):
    """A vipd on each node, which follows the master's. Returns a node without tasks."""
    cluster.vipd_options.update(key_file=cluster.new_key(), **options)
    for node in reversed(cluster.every_node):
        node.start_vipd()
    cluster.wait_members()
    wait_until(lambda: all(n.status()["publisher"]["mode"] == "following" for n in cluster.nodes), "the agents follow")
    return cluster.nodes[-1]


def deploy(cluster, instances=2, labels={"VIP_0": VIP}, **more):
    """One task on each of the first nodes. Returns their ids."""
    agents = [n.address for n in cluster.nodes[:instances]]
    return cluster.deploy("/web", labels, instances=instances, agents=agents, **more)


def used(node, vip=TCP):
    """The numbers of the nodes whose tasks get connections, from 0."""
    backends = node.services().get(vip, {})
    return sorted(int(b.split(":")[0].split(".")[3]) - 11 for b, weight in backends.items() if weight)


def wait_used(node, wanted, vip=TCP):
    wait_until(lambda: used(node, vip) == wanted, f"{node.name} uses the tasks {wanted}")


def stays(condition, seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert condition()
        time.sleep(0.05)


def wait_listening(*nodes):
    """Both tasks are also used while neither is known to listen."""
    wait_until(lambda: all([b["listening"] for vip in n.api("/v1/table") for b in vip["backends"]] == ["listening"] * 2
                           for n in nodes), "all know that both listen")


def deploy_checked(cluster, client, **more):
    tasks = deploy(cluster, health_check=True, **more)
    for task in tasks:
        cluster.control("health", task=task, healthy=True)
    wait_listening(*cluster.nodes)
    wait_used(client, [0, 1], f"{more.get('protocol', 'tcp')} {VIP}")
    return tasks


@pytest.mark.quick
def test_the_agent_overrules_a_master_that_is_behind(cluster):
    cluster.start_agents()
    client = start(cluster)
    first, second = deploy_checked(cluster, client)
    with cluster.scheduler_away():
        cluster.control("health", task=first, healthy=False)
        wait_used(client, [1])
        cluster.control("health", task=first, healthy=True)
        wait_used(client, [0, 1])
        assert "its Mesos agent has a newer result" in client.vipctl("why", first, json=False).stdout
        cluster.control("leader", leader="none")
        cluster.control("health", task=second, healthy=False)
        wait_used(client, [0])


@pytest.mark.parametrize("told_by", ["master", "agent"])
def test_the_event_of_a_failed_check_says_so(cluster, told_by):
    if told_by == "agent":
        cluster.start_agents()
    client = start(cluster)
    first, _ = deploy_checked(cluster, client)
    if told_by == "agent":
        cluster.control("leader", leader="none")
    cluster.control("health", task=first, healthy=False)
    wait_used(client, [1])
    wait_until(lambda: f"{first}: its health check fails" in client.vipctl("events", "--all", json=False).stdout,
               "it is told")


def test_an_agent_that_does_not_answer_changes_nothing(cluster):
    secret = cluster.dir / "secret"
    secret.touch(mode=0o600)
    secret.write_text("vipd:x\n")
    cluster.start_agents()
    client, host = start(cluster, auth_basic_file=secret), cluster.nodes[0]
    first, _ = deploy_checked(cluster, client)
    well = host.vipctl("doctor", json=False).returncode
    with cluster.scheduler_away():
        for healthy, wanted in (False, [1]), (True, [0, 1]):
            cluster.control("health", task=first, healthy=healthy)
            wait_used(client, wanted)
        # It wants the password, which vipd does not send to a port that anybody could hold.
        cluster.start_agents(authorization="Basic dmlwZDp4")
        wait_until(lambda: "401" in (host.status()["mesos_agent"]["error"] or ""), "the agent refuses")
        stays(lambda: used(client) == [0, 1], 0.5)
    doctor = host.vipctl("doctor", json=False)
    assert "does not list its tasks" in " ".join(doctor.stdout.split()) and doctor.returncode == well
    cluster.control("health", task=first, healthy=False)  # only the master can tell
    wait_used(client, [1])
    host.restart_vipd(mesos_agent=f"http://{host.address}:5051")
    wait_until(lambda: host.status()["mesos_agent"] == {
        "url": f"http://{host.address}:5051", "error": None}, "the agent that the operator has named gets the password")


def test_an_agent_that_refuses_the_login_is_asked_seldom(cluster):
    refusing, other = cluster.nodes[:2]
    cluster.start_agents([refusing], authorization="Basic dmlwZDp4")
    cluster.start_agents([other])
    cluster.start_vipds([refusing, other])
    deploy(cluster)

    def calls(node):
        return cluster.control("agent_calls")["calls"][node.address]
    wait_until(lambda: calls(refusing) and calls(other) > 1, "the agent has refused, and the tasks are no news")
    before, refusals = calls(other), calls(refusing)
    wait_until(lambda: calls(other) >= before + 3, "the other agent is asked again and again")
    assert calls(refusing) == refusals
    cluster.start_agents([refusing])
    refusing.vipd.send(signal.SIGHUP)
    wait_until(lambda: not refusing.status()["mesos_agent"]["error"], "a reload ends the pause", 30)


def test_an_agent_that_is_not_asked_has_no_say(cluster):
    cluster.start_agents()
    client = start(cluster, mesos_agent="no")
    first, _ = deploy_checked(cluster, client)
    cluster.control("leader", leader="none")  # only the agent could tell
    cluster.control("health", task=first, healthy=False)
    stays(lambda: used(client) == [0, 1], 3)
    assert not cluster.nodes[0].status().get("mesos_agent")


def test_udp_flows_leave_a_task_that_fails_its_check(cluster):
    client = start(cluster)
    tasks = deploy_checked(cluster, client, protocol="udp")
    with subprocess.Popen(["nsenter", f"--net=/run/netns/{client.netns}", sys.executable, "-uc", FLOW],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1) as flow:
        def answerer():
            flow.stdin.write("\n")
            return int(says(flow.stdout.readline())["host"].split(".")[3]) - 11
        sick = answerer()
        cluster.control("health", task=tasks[sick], healthy=False)
        wait_until(lambda: answerer() != sick, "the flow moves")
        cluster.control("health", task=tasks[1 - sick], healthy=False)
        wait_used(client, [], UDP)
        assert answerer() != sick, "a flow that has nowhere to go stays"


def test_nodes_poll_as_soon_as_the_publisher_has_ended(cluster):
    client = start(cluster, publisher_timeout="600s")
    cluster.master.stop_vipd()
    deploy(cluster)
    wait_used(client, [0, 1])


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_a_task_stays_after_a_split_while_its_agent_lists_it(cluster):
    """One node stays with the master. Alone, that would be cut off, and give no task up."""
    cluster.start_agents()
    client, host = start(cluster), cluster.nodes[0]
    deploy(cluster, instances=1)
    [task] = cluster.tasks()
    wait_used(client, [0])
    wait_until(lambda: host.status()["mesos_agent"], "the agent is asked")
    cluster.part([host, client])
    with cluster.called_unreachable(host):
        try:
            wait_until(lambda: not cluster.master.vips(), "the master's side gives the task up", 60)
        finally:
            cluster.merge()
        wait_until(lambda: used(client) != [0] or client.status()["publisher"]["mode"] == "following", "it follows", 60)
        stays(lambda: used(client) == [0], 7)
        assert not cluster.master.vips()
        os.killpg(task["pid"], signal.SIGKILL)
        wait_until(lambda: not client.vips(), "the task leaves when it has ended")


def test_a_port_that_vipd_cannot_see_is_closed_after_a_reboot(cluster):
    client, host = start(cluster), cluster.nodes[0]
    cluster.control("app", id="/dns", agents=[host.address], network="container", address="9.0.11.2", listens=False,
                    ports=[{"name": "dns", "protocol": "udp", "labels": {"VIP_0": VIP}, "container_port": 53}])

    def wait_port(text):
        wait_until(lambda: client.api("/v1/table")[0]["backends"][0]["listening"] == text, f"the port is: {text}")

    def restart():
        host.stop_vipd()
        host.vipd = host.spawn("vipd-again", in_this_boot(host) + host.vipd_command())
        wait_until(lambda: host._vipd_answers() and host.vips(), "vipd has its table")
    wait_port("not known")
    restart()
    stays(lambda: host.api("/v1/table")[0]["backends"][0]["listening"] == "not known", 0.5)
    new_boot(host)
    for _ in range(2):
        restart()
        wait_until(lambda: host.api("/v1/table")[0]["backends"][0]["listening"] == "stopped listening", "it is closed")
        wait_port("stopped listening")
    cluster.start_agents([host])  # it lists a task with that id
    wait_port("not known")


def test_why_explains_a_task_with_several_ports(cluster):
    node = cluster.nodes[0]
    node.start_vipd()
    first, _ = deploy(cluster, labels={"VIP_0": VIP, "VIP_1": "[fd01:d::1]:80"}, network="container", families=[4, 6])
    wait_until(lambda: len(node.vips()) == 2, "both families are there")
    said = node.vipctl("why", first, json=False).stdout
    assert said.count("(backend)") == 2 and "several objects" not in said, said
    assert "several objects" in node.vipctl("why", "web.", json=False).stdout


class Marathon:
    def __init__(self, cluster):
        self.node = cluster.master
        self.url = f"http://{self.node.address}:8080"
        self.node.spawn("marathon", [sys.executable, REPO / "tests/standin/marathon.py", "--listen", self.url[7:]])
        self.tell()

    def tell(self, *apps):
        self.set(apps=apps)

    def set(self, **state):
        command = ["curl", "-sf", "-d", json.dumps(state), f"{self.url}/control/set"]
        return json.loads(wait_until(lambda: self.node.run(command), "Marathon listens").stdout)

    def wait_read(self):
        """Until vipd has dealt with a list that it has asked for after now."""
        before = self.set()["requests"]["/v2/apps"]
        wait_until(lambda: self.set()["requests"]["/v2/apps"] >= before + 2, "vipd reads the list", interval=0.3)


def test_marathons_result_holds_until_there_is_a_new_one(cluster):
    marathon = Marathon(cluster)
    cluster.start_agents()
    client = start(cluster)
    cluster.master.restart_vipd(marathon=marathon.url)
    tasks = deploy_checked(cluster, client)

    def report(*results):
        marathon.tell({"id": "/web", "healthChecks": [{"protocol": "HTTP"}], "tasks": [
            {"id": t, "healthCheckResults": [] if r is None else [{"alive": r}]} for t, r in zip(tasks, results)]})
    report(True, False)
    wait_used(client, [0])
    report(None, None)  # as from a new leader
    cluster.master.stop_vipd()
    wait_until(lambda: client.status()["source"]["polls"], "the client polls")
    stays(lambda: used(client) == [0], 1)
    cluster.master.start_vipd(marathon=marathon.url)
    wait_until(lambda: (cluster.master.status()["marathon"] or {}).get("ok"), "Marathon answers")
    stays(lambda: used(cluster.master) == [0], 1)
    report(True, True)
    wait_used(client, [0, 1])


def test_a_task_gets_nothing_before_it_is_ready_in_marathon(cluster):
    marathon, node = Marathon(cluster), cluster.master
    node.start_vipd(marathon=marathon.url)
    tasks = deploy(cluster)
    wait_listening(node)
    wait_used(node, [0, 1])
    app = {"id": "/web", "readinessChecks": [{"name": "r"}], "tasks": [{"id": t} for t in tasks]}
    results = [{"taskId": tasks[1], "ready": False}]
    marathon.tell({**app, "deployments": [{"id": "d"}], "readinessCheckResults": results})
    wait_used(node, [0])
    assert "has not passed its checks in Marathon" in " ".join(node.vipctl("why", tasks[1], json=False).stdout.split())
    marathon.tell(app)
    wait_used(node, [0, 1])


@pytest.mark.parametrize("sign", ["no leader", "the events end"])
def test_a_task_stays_unready_when_marathon_fails_over(cluster, sign):
    marathon, node = Marathon(cluster), cluster.master
    marathon.set(events="close" if sign == "no leader" else "ok")
    node.start_vipd(marathon=marathon.url)
    tasks = deploy(cluster)
    wait_listening(node)
    wait_used(node, [0, 1])
    app = {"id": "/web", "version": "1", "readinessChecks": [{"name": "r"}],
           "tasks": [{"id": task, "version": str(i)} for i, task in enumerate(tasks)]}
    stuck = {**app, "deployments": [{"id": "d"}], "readinessCheckResults": [{"taskId": tasks[1], "ready": False}]}
    marathon.tell(stuck)
    wait_used(node, [0])
    if sign == "no leader":
        marathon.set(leader="none")
        wait_until(lambda: node.status()["marathon"]["error"], "Marathon has no leader")
    else:
        marathon.tell({**stuck, "tasks": [], "readinessCheckResults": []})  # so that no result comes after the end
        marathon.wait_read()
        wait_until(lambda: node.status()["marathon"]["subscribed"], "vipd follows the events")
        marathon.set(events="close")
        wait_until(lambda: not node.status()["marathon"]["subscribed"], "the events have ended")
    # Once vipd has seen the deployment after the sign, a list without it would be its ordinary end.
    marathon.set(leader="self", apps=[app if sign == "no leader" else {**stuck, "readinessCheckResults": []}])
    marathon.wait_read()
    assert used(node) == [0]
    marathon.tell(stuck)
    marathon.wait_read()
    marathon.tell(app)
    wait_until(lambda: used(node) == [0, 1], "the end of the resumed deployment means ready", 30)
