# SPDX-License-Identifier: GPL-2.0-or-later
"""The stand-in's masters and agents on the week's machines.

They are threads of the test, with sockets in the machines' namespaces. So no split or pause would keep them from
hearing each other. A supervisor sees to that, and does what ZooKeeper and Mesos' time-outs would do.
"""
import random
import threading
import time

from cluster import MASTER_PORT, wait_until
from excuses import Outage

import master  # cluster has put the stand-in on the path

# Seconds. The first two are 10 and 75 by default; the week's outages are too short for these.
SESSION = 6  # until ZooKeeper gives a silent leader up
PINGS = 12  # until the leader calls a silent agent unreachable
BACK_OFF = 0.5, 2, 2, 7, 20  # until an agent registers again
READS_REGISTRY = 0.5
SCHEDULER_RETURNS = 8  # after an election
TICK = 0.25
# ZooKeeper is on the larger side of a split.
QUORUM = "br0"


class Mesos:
    def __init__(self, masters, agents, outages):
        self.masters, self.agents, self.outages = masters, agents, outages
        self.given_up = {}  # the outage of each agent that is unreachable
        self.cluster = master.Cluster()
        self.control = master.Control(self.cluster)
        self.servers = {}  # of the masters that run
        self.leader, self.elected, self.leader_seen = None, 0, 0
        self.heard = dict.fromkeys(agents, 0)  # when the leader last heard each
        self.due = {}  # when each will register
        self.ended = threading.Event()

    def do(self, operation, **arguments):
        return self.control.run(operation, arguments)

    def start(self, address6):
        for vm in self.agents:
            self.do("agent", hostname=vm.address, address6=address6(vm))
            self.start_agent(vm)
        for vm in self.masters:
            self.start_master(vm)
        threading.Thread(target=self.supervise, daemon=True).start()

    def close(self):
        self.ended.set()

    def start_master(self, vm):
        control = master.Control(self.cluster)
        control.leader = "none"
        server = master.in_namespace(vm.netns, lambda: master.Master(f"{vm.address}:{MASTER_PORT}", control))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        with self.cluster.lock:
            self.servers[vm] = server

    def stop_master(self, vm):
        with self.cluster.lock:
            server = self.servers.pop(vm)
            server.control.op_leader({"leader": "none"})
        server.shutdown()
        server.server_close()

    def start_agent(self, vm, **manners):
        self.cluster.agents[vm.address].netns = vm.netns
        self.do("start_agent", hostname=vm.address, **manners)

    def stop_agent(self, vm):
        self.do("stop_agent", hostname=vm.address)

    def leads(self):
        """A master that has started anew is not the leader that ZooKeeper still names."""
        return self.leader in self.servers and self.servers[self.leader].control.leader == "self"

    def wait_ready(self, agents):
        """Until the scheduler can start tasks on these."""
        def is_ready():
            with self.cluster.lock:
                return (self.leads() and self.leader.bridge == QUORUM
                        and time.monotonic() > self.elected + SCHEDULER_RETURNS
                        and not any(self.cluster.agents[vm.address].cut_off for vm in agents))
        wait_until(is_ready, "Mesos has a leader and its agents", 180, TICK)

    def supervise(self):
        while not self.ended.wait(TICK):
            with self.cluster.lock:
                now = time.monotonic()
                self.elect(now)
                for vm in self.agents:
                    self.follow(vm, now)

    def elect(self, now):
        candidates = [vm for vm in self.servers if vm.bridge == QUORUM]
        if self.leads() and self.leader in candidates:
            self.leader_seen = now
        elif now > self.leader_seen + SESSION:
            if self.leader in self.servers:
                self.servers[self.leader].control.op_leader({"leader": "none"})
            self.leader = min(candidates, key=lambda vm: vm is self.leader, default=None)
            if self.leader:
                self.take_over(now)
        if not self.cluster.has_registry and now > self.elected + READS_REGISTRY:
            self.cluster.set_registry(True)
        for vm, server in self.servers.items():
            if vm is not self.leader:
                known = self.leader and vm in candidates
                server.control.leader = f"{self.leader.address}:{MASTER_PORT}" if known else "none"

    def take_over(self, now):
        self.elected = self.leader_seen = now
        self.due.clear()
        self.cluster.has_registry = False
        self.do("failover")
        self.servers[self.leader].control.leader = "self"

    def follow(self, vm, now):
        agent = self.cluster.agents[vm.address]
        linked = (self.leads() and self.cluster.has_registry and not agent.stopped and agent.api.mode == "ok"
                  and vm.bridge is not None and vm.bridge == self.leader.bridge)
        if not linked:
            self.due.pop(vm, None)
        elif not self.cluster.is_known(agent) and now > self.due.setdefault(vm, now + random.choice(BACK_OFF)):
            del self.due[vm]
            self.cluster.reregister(vm.address)
            if vm in self.given_up:
                self.given_up.pop(vm).ended = now
        heard = linked and self.cluster.is_known(agent)
        if heard == agent.cut_off:
            self.cluster.cut_agent(vm.address, not heard)
        if heard:
            self.heard[vm] = now
        elif self.leads() and self.cluster.is_known(agent) and now > self.heard[vm] + PINGS:
            self.cluster.lose_agent(vm.address)
            self.given_up[vm] = Outage("given up", (vm.name,), now)
            self.outages.append(self.given_up[vm])
