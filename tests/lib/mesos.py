# SPDX-License-Identifier: GPL-2.0-or-later
"""A real Mesos on loopback: ZooKeeper, three masters, two agents, and a framework that launches tasks with VIP
labels. And the stand-in master with the same interface, for machines that have no Mesos.

    with make_mesos(directory) as m:
        m.deploy(4)
        m.fail_over(hold=m.agents)     # a new leader, that has not heard from these agents yet
        m.release()

`VIPD_MESOS=DIR` says where the programs are: mesos-master and mesos-agent in DIR, DIR/bin or DIR/sbin, the agent's
helpers beside them or in DIR/libexec/mesos. ZooKeeper is Debian's (packages zookeeper and default-jre-headless).
"""
import contextlib
import http.client
import json
import os
import pathlib
import signal
import sys
import threading
import time

from cluster import HELLOWORLD, MASTER, Process, call, wait_until

AGENTS = ["127.0.0.1", "127.0.0.2"]
VIP = "1.2.3.4:5000"
# An agent that does not answer for this long is unreachable.
PING_TIMEOUT, PINGS = 1, 3


def make_mesos(directory):
    where = os.environ.get("VIPD_MESOS")
    return Mesos(pathlib.Path(where), directory) if where else Standin(directory)


def task_name(agent, number):
    return f"web-{AGENTS.index(agent)}-{number}"


def hello(address, port):
    return f"{HELLOWORLD} -listen {address}:{port}"


def kill_processes(address):
    """Those that listen at this address for tasks, whoever runs them."""
    for entry in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if f"-listen\0{address}:".encode() in (entry / "cmdline").read_bytes():
                os.kill(int(entry.name), signal.SIGKILL)


# The real one


class Framework(threading.Thread):
    """A scheduler by Mesos' v1 HTTP API. It launches what is wanted, and finds the leader again."""

    def __init__(self, masters):
        super().__init__(daemon=True)
        self.masters, self.leader = masters, masters[0]
        self.id = self.stream = None
        self.wanted = []  # [(agent's address, name, port)]
        self.changes = {}  # by name: members of a task that are not the usual ones
        self.tasks = {}   # by id: {"state", "agent", "address", "port"}
        self.agents = {}  # address by id
        self.ended = False

    def request(self, body, stream=None):
        host, port = self.leader.split(":")
        connection = http.client.HTTPConnection(host, int(port), timeout=40)
        headers = {"Content-Type": "application/json", "Accept": "application/json"}
        if stream:
            headers["Mesos-Stream-Id"] = stream
        connection.request("POST", "/api/v1/scheduler", json.dumps(body), headers)
        return connection, connection.getresponse()

    def call(self, kind, **more):
        connection, answer = self.request({"type": kind, "framework_id": {"value": self.id}, **more}, self.stream)
        with contextlib.closing(connection):
            if answer.status != 202:
                raise OSError(f"{kind}: {answer.status} {answer.read()[:200]}")

    def run(self):
        while not self.ended:
            with contextlib.suppress(OSError, http.client.HTTPException, ValueError):
                self.subscribe()
            time.sleep(0.2)
            self.masters.append(self.masters.pop(0))
            self.leader = self.masters[0]

    def subscribe(self):
        info = {"user": "root", "name": "marathon", "roles": ["*"], "failover_timeout": 604800.0, "checkpoint": True,
                "capabilities": [{"type": c} for c in ("MULTI_ROLE", "TASK_KILLING_STATE", "PARTITION_AWARE")]}
        body = {"type": "SUBSCRIBE", "subscribe": {"framework_info": info}}
        if self.id:
            info["id"] = body["framework_id"] = {"value": self.id}
        connection, answer = self.request(body)
        with contextlib.closing(connection):
            if answer.status == 200:
                self.stream = answer.getheader("Mesos-Stream-Id")
                while not self.ended:
                    size = answer.readline()
                    if not size:
                        return
                    self.take(json.loads(answer.read(int(size))))

    def take(self, event):
        if event["type"] == "SUBSCRIBED":
            self.id = event["subscribed"]["framework_id"]["value"]
            self.call("RECONCILE", reconcile={"tasks": []})
        elif event["type"] == "OFFERS":
            for offer in event["offers"]["offers"]:
                self.take_offer(offer)
        elif event["type"] == "UPDATE":
            self.take_update(event["update"]["status"])

    def take_update(self, status):
        task = self.tasks.get(status["task_id"]["value"])
        if task:
            task["state"] = status["state"]
        if "uuid" in status:
            self.call("ACKNOWLEDGE", acknowledge={k: status[k] for k in ("agent_id", "task_id", "uuid")})

    def take_offer(self, offer):
        address = offer["hostname"]
        self.agents[offer["agent_id"]["value"]] = address
        mine = [w for w in self.wanted if w[0] == address]
        ids, filters = [offer["id"]], {"refuse_seconds": 0.5}
        if not mine:
            self.call("DECLINE", decline={"offer_ids": ids, "filters": filters})
            return
        self.wanted = [w for w in self.wanted if w not in mine]
        infos = [self.task_info(offer, name, port) for _, name, port in mine]
        for info, (_, _, port) in zip(infos, mine):
            self.tasks[info["task_id"]["value"]] = {"state": "TASK_STAGING", "agent": offer["agent_id"]["value"],
                                                    "address": address, "port": port}
        self.call("ACCEPT", accept={"offer_ids": ids, "filters": filters, "operations": [
            {"type": "LAUNCH", "launch": {"task_infos": infos}}]})

    def task_info(self, offer, name, port):
        """As Marathon writes it for an app on its host's network."""
        return {
            "name": name, "task_id": {"value": f"{name}.{time.time_ns():x}"}, "agent_id": offer["agent_id"],
            "resources": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.01}},
                          {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}},
                          {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": port, "end": port}]}}],
            "command": {"shell": True, "value": f"exec {hello(offer['hostname'], port)}"},
            "discovery": {"visibility": "FRAMEWORK", "name": name, "ports": {"ports": [
                {"number": port, "name": "http", "protocol": "tcp",
                 "labels": {"labels": [{"key": "VIP_0", "value": VIP}]}}]}},
            **self.changes.get(name, {})}

    def kill(self, task_id):
        self.call("KILL", kill={"task_id": {"value": task_id}, "agent_id": {"value": self.tasks[task_id]["agent"]}})

    def running(self):
        return {i: t for i, t in self.tasks.items() if t["state"] == "TASK_RUNNING"}


class Mesos:
    agents = AGENTS
    kill_processes = staticmethod(kill_processes)

    def __init__(self, where, directory):
        self.where, self.dir = where.resolve(), pathlib.Path(directory) / "mesos"
        self.masters = [f"127.0.0.1:{port}" for port in (5060, 5061, 5062)]
        self.framework = Framework(list(self.masters))
        self.processes, self.held = {}, []
        self.number = 0

    def __enter__(self):
        self.dir.mkdir()
        try:
            self.start_zookeeper()
            for m in self.masters:
                self.start_master(m)
            self.wait_leader()
            for a in self.agents:
                self.start_agent(a)
            self.framework.start()
            wait_until(lambda: len(self.registered()) == len(self.agents), "the agents register", 60)
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *exc):
        self.close()

    def close(self):
        self.framework.ended = True
        for process in self.processes.values():
            process.kill()
        self.processes.clear()
        # Tasks and their executors outlive their agent. All have its directory in their environment.
        for entry in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if entry.name != str(os.getpid()) and bytes(self.dir) in (entry / "environ").read_bytes():
                    os.kill(int(entry.name), signal.SIGKILL)

    # Processes

    def find(self, program):
        for directory in (self.where, self.where / "bin", self.where / "sbin", self.where / "libexec" / "mesos"):
            if (directory / program).exists():
                return directory / program
        raise FileNotFoundError(f"{program} is not in {self.where} (VIPD_MESOS)")

    def spawn(self, name, command, **environment):
        command = ["env", *(f"{k}={v}" for k, v in environment.items()), *command]
        self.processes[name] = Process(name, command, self.dir / f"{name.replace(':', '-')}.log")

    def start_zookeeper(self):
        jars = ["zookeeper", "zookeeper-jute", "slf4j-api", "slf4j-simple", "netty-all", "metrics-core", "snappy-java",
                "commons-cli"]
        paths = [f"/usr/share/java/{j}.jar" for j in jars] + list(map(str, pathlib.Path("/usr/share/java").glob("netty-*.jar")))
        (self.dir / "zoo.cfg").write_text(
            f"tickTime=500\ndataDir={self.dir}/zk\nclientPort=2181\nclientPortAddress=127.0.0.1\n"
            "admin.enableServer=false\nminSessionTimeout=1000\n")
        self.spawn("zookeeper", ["java", "-Xmx128m", "-cp", ":".join(paths),
                                 "org.apache.zookeeper.server.quorum.QuorumPeerMain", self.dir / "zoo.cfg"])

    def start_master(self, master):
        port = master.split(":")[1]
        self.spawn(master, [
            self.find("mesos-master"), "--ip=127.0.0.1", "--advertise_ip=127.0.0.1", "--hostname=127.0.0.1",
            f"--port={port}", f"--work_dir={self.dir}/master-{port}", "--zk=zk://127.0.0.1:2181/mesos", "--quorum=2",
            "--zk_session_timeout=2secs", f"--agent_ping_timeout={PING_TIMEOUT}secs",
            f"--max_agent_ping_timeouts={PINGS}", "--allocation_interval=200ms", "--registry_fetch_timeout=10mins"],
            LIBPROCESS_IP="127.0.0.1", GLOG_v=0)

    def start_agent(self, agent):
        self.spawn(agent, [
            self.find("mesos-agent"), f"--ip={agent}", f"--advertise_ip={agent}", f"--hostname={agent}", "--port=5051",
            "--master=zk://127.0.0.1:2181/mesos", f"--work_dir={self.dir}/agent-{agent}",
            f"--runtime_dir={self.dir}/runtime-{agent}", f"--launcher_dir={self.find('mesos-containerizer').parent}",
            "--launcher=posix", "--isolation=posix/cpu,posix/mem", "--containerizers=mesos", "--no-switch_user",
            "--resources=cpus:64;mem:65536;disk:10000;ports:[31000-31999]", "--registration_backoff_factor=100ms",
            "--executor_registration_timeout=5mins"],
            LIBPROCESS_IP=agent, GLOG_v=0)

    # What the masters say

    def ask(self, master, kind):
        """The answer of its v1 API, if it leads and is ready; else None."""
        host, port = master.split(":")
        connection = http.client.HTTPConnection(host, int(port), timeout=5)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("POST", "/api/v1", json.dumps({"type": kind}), {"Content-Type": "application/json"})
            answer = connection.getresponse()
            return json.load(answer) if answer.status == 200 else None

    def supervise(self):
        """A master exits if it loses its ZooKeeper session, as it may on a busy machine. systemd would start it again."""
        for master in self.masters:
            if master in self.processes and not self.processes[master].running:
                print(f"master {master} has ended by itself: {self.processes[master].output()[-200:]}", flush=True)
                self.kill(master)
                self.start_master(master)

    def elected(self):
        """The master that believes to lead, ready or not; else None."""
        self.supervise()
        for master in self.masters:
            host, port = master.split(":")
            connection = http.client.HTTPConnection(host, int(port), timeout=5)
            with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
                connection.request("GET", "/state")
                if connection.getresponse().status == 200:
                    return master

    def wait_leader(self):
        def leader():
            self.supervise()
            return next((m for m in self.masters if self.ask(m, "GET_HEALTH")), None)
        return wait_until(leader, "a master leads", 90)

    def registered(self):
        agents = [self.ask(m, "GET_AGENTS") for m in self.masters]
        return [a["agent_info"]["hostname"] for answer in agents if answer
                for a in answer["get_agents"].get("agents", []) if a["active"]]

    # What happens

    def deploy(self, n):
        """n more tasks, on the agents in turn."""
        have = len(self.framework.running())
        for _ in range(n):
            agent = self.agents[self.number % len(self.agents)]
            self.framework.wanted.append((agent, task_name(agent, self.number), 31000 + self.number))
            self.number += 1
        wait_until(lambda: len(self.framework.running()) == have + n, f"{n} more tasks run", 240, 0.2)

    def deploy_labelled(self, ports, labels):
        """One task on the first agent, with these host ports in this order, and labels on the task itself."""
        self.framework.changes["labelled"] = {
            "resources": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.01}},
                          {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}},
                          {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": p, "end": p} for p in ports]}}],
            "discovery": {"visibility": "FRAMEWORK", "ports": {"ports": [{"number": p, "protocol": "tcp"} for p in ports]}},
            "labels": {"labels": [{"key": k, "value": v} for k, v in labels.items()]}}
        self.framework.wanted.append((self.agents[0], "labelled", ports[0]))

    def backends(self):
        return sorted(f"{t['address']}:{t['port']}" for t in self.framework.running().values())

    def end_task(self, address):
        """One of this agent's."""
        task = next(i for i, t in self.framework.running().items() if t["address"] == address)

        def has_ended():
            # The framework may not have found the leader again.
            with contextlib.suppress(OSError, http.client.HTTPException):
                self.framework.kill(task)
            return task not in self.framework.running()
        wait_until(has_ended, "the task ends", 60, 0.5)

    def kill(self, name):
        self.processes.pop(name).kill()

    def fail_over(self, hold=()):
        """The leader dies, and another master takes over, that does not hear from the agents `hold` until release()."""
        leader = self.wait_leader()
        for agent in hold:
            self.processes[agent].send(signal.SIGSTOP)
        self.held = list(hold)
        self.kill(leader)
        self.start_master(leader)
        wait_until(lambda: self.elected() not in (None, leader) and self.wait_leader(), "another master leads", 90)

    def release(self):
        for agent in self.held:
            self.processes[agent].send(signal.SIGCONT)
        self.held = []
        wait_until(lambda: set(self.registered()) == set(self.agents), "all agents are registered", 90)

    def lose_registry(self):
        """A new leader that cannot read its registry, since it is alone."""
        leader = self.wait_leader()
        last = next(m for m in self.masters if m != leader)
        for m in self.masters:
            if m != last:
                self.kill(m)
        wait_until(lambda: self.elected() == last, "the last master leads", 90)

    def find_registry(self):
        """It would give up in the end, and the next leader is not alone."""
        for m in self.masters:
            if m in self.processes:
                self.kill(m)
            self.start_master(m)
        self.wait_leader()
        self.release()

    def restart_agent(self, agent, pause):
        """Too quickly for the masters to give it up."""
        self.kill(agent)
        time.sleep(pause)
        self.return_agent(agent)

    def lose_agent(self, agent):
        """Its process is gone for longer than the masters wait; its tasks run on."""
        self.kill(agent)
        wait_until(lambda: agent not in self.registered() and all(
            t["state"] != "TASK_RUNNING" for t in self.framework.tasks.values() if t["address"] == agent),
            "the agent is unreachable", 60)

    def return_agent(self, agent):
        self.start_agent(agent)
        wait_until(lambda: agent in self.registered(), "the agent is back", 90)
        with contextlib.suppress(OSError, http.client.HTTPException):
            self.framework.call("RECONCILE", reconcile={"tasks": []})


# The stand-in


class Standin:
    """Each operation as the real one, with one master that plays all of them."""
    agents = AGENTS
    kill_processes = staticmethod(kill_processes)

    def __init__(self, directory):
        self.dir = pathlib.Path(directory)
        self.masters = ["127.0.0.1:5050"]
        self.socket = self.dir / "standin.sock"
        self.number, self.held, self.lost = 0, [], []

    def __enter__(self):
        self.process = Process("master", [sys.executable, MASTER, "--listen", self.masters[0],
                                          "--also", f"unix:{self.socket}"], self.dir / "standin.log")
        self.process.wait_listening(self.socket)
        for agent in self.agents:
            self.do("agent", hostname=agent)
            self.do("app", id=f"/web{agent}", instances=0, agents=[agent], cmd=hello("$HOST", "$PORT0"),
                    ports=[{"labels": {"VIP_0": VIP}}])
        return self

    def __exit__(self, *exc):
        self.process.stop()

    def do(self, operation, **arg):
        return call(f"unix:{self.socket}", operation, arg)

    def tasks(self):
        return self.do("tasks")["tasks"]

    def deploy(self, n):
        for _ in range(n):
            self.do("task", app=f"/web{self.agents[self.number % len(self.agents)]}")
            self.number += 1

    def deploy_labelled(self, ports, labels):
        self.do("app", id="/labelled", agents=self.agents[:1], ports=[{"host_port": p} for p in ports], labels=labels)

    def backends(self):
        return sorted(f"{t['address']}:{t['ports'][0]}" for t in self.tasks())

    def end_task(self, address):
        self.do("end", task=next(t["id"] for t in self.tasks() if t["address"] == address))

    def fail_over(self, hold=()):
        self.do("leader", leader="none")
        time.sleep(1)  # which is short for Mesos
        self.do("failover")
        self.do("leader", leader="self")
        self.held = list(hold)
        for agent in self.agents:
            if agent not in hold and agent not in self.lost:
                self.do("reregister", hostname=agent)

    def release(self):
        for agent in self.held:
            self.do("reregister", hostname=agent)
        self.held = []

    def lose_registry(self):
        self.do("registry", read=False)

    def find_registry(self):
        self.do("registry", read=True)
        self.held = list(self.agents)
        self.release()

    def restart_agent(self, agent, pause):
        """Nothing changes in the master's documents."""

    def lose_agent(self, agent):
        self.do("unreachable", hostname=agent)
        self.lost.append(agent)

    def return_agent(self, agent):
        self.do("reregister", hostname=agent)
        self.lost.remove(agent)
