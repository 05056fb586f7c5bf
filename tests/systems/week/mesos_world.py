# SPDX-License-Identifier: GPL-2.0-or-later
"""The week's hosts with services from Mesos. This plays the scheduler and the executors.

Each service has one task on each of its hosts, and two during a deployment. All tasks have a health check.
"""
import dataclasses
import time

from cluster import MASTER_PORT
from masters_and_agents import Mesos
from world import HERE, PYTHON, SUBNET6, UDP, VIP_PORT, World

MASTERS, AGENTS = (1, 2), (3, 4, 5)
BACKENDS = {"web": AGENTS, "single": (3,), "standby": (4, 5), "sticky": AGENTS, "dns": AGENTS, "lone": (4,)}
# Only tasks in a container's network have an IPv6 address. Here it is that of their host.
BOTH_FAMILIES = "web", "dns"
# Seconds: from a task's first pass until the scheduler kills the old one, and from then until that one ends.
SCHEDULER_REACTS, LINGERS = 0.5, 1


@dataclasses.dataclass
class Task:
    id: str
    port: int

    @property
    def unit(self):
        return f"task{self.port}"


def app(service, vm):
    """One for each host, because a backup differs by a label."""
    labels = {"vipd.affinity": "client"} if service == "sticky" else {}
    if service == "standby" and vm.number != BACKENDS[service][0]:
        labels["vipd.backup"] = "yes"
    port = {"protocol": "udp" if service in UDP else "tcp", "labels": {"VIP_0": f"/{service}:{VIP_PORT[service]}"}}
    return {"id": f"/{service}/{vm.name}", "instances": 0, "agents": [vm.address], "ports": [port], "labels": labels,
            "listens": False, "health_check": True,
            **({"network": "container", "families": [4, 6]} if service in BOTH_FAMILIES else {})}


class MesosWorld(World):
    backends, public, zone = BACKENDS, (), "marathon.l4lb.thisdcos.directory"

    def __init__(self, network, packages):
        super().__init__(network, packages)
        self.week.checked = True
        self.mesos = Mesos([self.hosts[n] for n in MASTERS], [self.hosts[n] for n in AGENTS], self.week.outages)
        self.tasks = {}  # by service and machine

    def start_all_services(self):
        self.mesos.start(lambda vm: f"{SUBNET6}:{vm.number}")
        masters = ", ".join(f"http://{vm.address}:{MASTER_PORT}" for vm in self.mesos.masters)
        for vm in self.hosts.values():
            vm.write("/opt/server.py", (HERE / "server.py").read_text())
            self.add_slow_unit(vm)
            vm.run(f"echo 'masters = {masters}' >>/etc/vipd/vipd.conf && systemctl daemon-reload && "
                   "systemctl start slow && systemctl restart vipd")
        for vm in self.mesos.agents:
            for service in self.services(vm.number):
                self.mesos.do("app", **app(service, vm))
            self.launch(vm, self.services(vm.number))

    def close(self):
        self.mesos.close()

    def families(self, service):
        return [4, 6] if service in BOTH_FAMILIES else [4]

    def goes_down(self, vm):
        (self.mesos.stop_master if vm.number in MASTERS else self.mesos.stop_agent)(vm)

    def has_booted(self, vm):
        if vm.number in MASTERS:
            self.mesos.start_master(vm)
            return
        for service in self.services(vm.number):
            self.mesos.do("end", task=self.tasks[service, vm].id, state="TASK_FAILED")
        self.mesos.start_agent(vm)
        self.launch(vm, self.services(vm.number))

    def launch(self, vm, services):
        """Returns when the new tasks have passed their check."""
        self.mesos.wait_ready([vm])
        commands = []
        for service in services:
            new = self.mesos.do("task", app=f"/{service}/{vm.name}")["id"]
            [port] = next(t["ports"] for t in self.mesos.do("tasks")["tasks"] if t["id"] == new)
            task = self.tasks[service, vm] = Task(new, port)
            # At a shutdown it stops when the agent's unit would.
            commands.append(f"systemd-run -q --collect --no-block -u {task.unit} -p After=network.target "
                            f"-p Before=multi-user.target {PYTHON} /opt/server.py {service} {port} "
                            f"{self.port(service, vm.number) + 1}")
        vm.run(" && ".join(commands))
        self.wait_ports(vm, [self.tasks[service, vm].port for service in services])
        for service in services:
            self.set_health(service, vm, True)

    def set_health(self, service, vm, healthy):
        self.mesos.do("health", task=self.tasks[service, vm].id, healthy=healthy)

    def end_task(self, vm, task, state):
        vm.run(f"systemctl stop {task.unit}")
        self.mesos.do("end", task=task.id, state=state)

    def deploy(self, service):
        """Host by host, as the manual wants it: the old task takes connections for one more second."""
        for vm in (self.hosts[number] for number in BACKENDS[service]):
            old = self.tasks[service, vm]
            self.launch(vm, [service])
            time.sleep(SCHEDULER_REACTS)
            with self.outage("deployment", [vm.number], service):
                self.mesos.do("end", task=old.id, state="TASK_KILLING")
                time.sleep(LINGERS)
                self.end_task(vm, old, "TASK_KILLED")
