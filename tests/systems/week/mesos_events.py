# SPDX-License-Identifier: GPL-2.0-or-later
"""What happens in the week with Mesos, beside the events of hosts and vipd. See events.py."""
import contextlib
import time

import events
from masters_and_agents import PINGS
from mesos_world import AGENTS, BACKENDS, MASTERS

# Seconds: long enough to see whether all clients have left a sick task, or have returned to it.
WATCHED = 9


def deploy(w, vm, rng):
    services = rng.sample(sorted(BACKENDS), 3)
    with w.event(f"{', '.join(services)} are deployed"):
        for service in services:
            w.deploy(service)


def deploy_without_publisher(w, vm, rng):
    """A host whose vipd is stopped promises its clients nothing, so it has none meanwhile."""
    w.mesos.wait_ready(w.mesos.agents)
    leader, services = w.mesos.leader, ["single", rng.choice(("web", "dns", "lone"))]
    with w.event(f"{', '.join(services)} are deployed while vipd is stopped on the leader, {leader.name}"):
        with w.outage("no publisher", [leader.number]), w.outage("shutdown", [leader.number]):
            leader.run("systemctl stop clients && systemctl stop vipd")
            for service in services:
                w.deploy(service)
            time.sleep(WATCHED)
            leader.run("systemctl start vipd && sleep 3 && systemctl start clients")


def crash(w, vm, rng):
    """The scheduler starts another task, at another port."""
    service = rng.choice(w.services(vm.number))
    with w.event(f"{service} crashes on {vm.name}"), w.outage("restart", [vm.number], service):
        w.end_task(vm, w.tasks[service, vm], "TASK_FAILED")
        time.sleep(rng.uniform(1, 3))
        w.launch(vm, [service])


def be_sick(w, vm, seconds):
    """All its tasks. They answer all the same."""
    with w.outage("sick", [vm.number]):
        for healthy, pause in (False, seconds), (True, 0):
            for service in w.services(vm.number):
                w.set_health(service, vm, healthy)
            time.sleep(pause)


def fail_checks(w, vm, rng):
    with w.event(f"the tasks on {vm.name} fail their checks"):
        be_sick(w, vm, WATCHED)


def scheduler_away(w, vm, rng):
    """The master hears that the tasks are sick, and not that they have recovered."""
    with w.event(f"the scheduler is away, and the tasks on {vm.name} fail their checks for 3 s"):
        w.mesos.do("scheduler", away=True)
        be_sick(w, vm, 3)
        time.sleep(WATCHED)
        w.mesos.do("scheduler", away=False)


@contextlib.contextmanager
def stopped(w, masters):
    for vm in masters:
        w.mesos.stop_master(vm)
    yield
    for vm in masters:
        w.mesos.start_master(vm)


def no_master(w, vm, rng):
    with w.event(f"no master runs, and the tasks on {vm.name} fail their checks"), stopped(w, w.mesos.masters):
        time.sleep(2)
        be_sick(w, vm, WATCHED)
        time.sleep(WATCHED)


def fail_over(w, vm, rng):
    w.mesos.wait_ready([])
    with w.event(f"the leading master ends on {w.mesos.leader.name}"):
        with stopped(w, [w.mesos.leader]):
            time.sleep(rng.uniform(1, 8))
        w.mesos.wait_ready([])


def restart_agent(w, vm, rng):
    """Its tasks run on, also if the master gives it up."""
    seconds = rng.choice((1, 5, PINGS + 3))
    with w.event(f"the agent on {vm.name} is stopped for {seconds} s"):
        w.mesos.stop_agent(vm)
        time.sleep(seconds)
        w.mesos.start_agent(vm, mode="recovering")
        time.sleep(2)
        w.mesos.start_agent(vm)


LOCAL = (events.pause, events.pause_ends_vipd, events.short_pauses, events.reboot, events.power_cut,
         events.restart_vipd, events.kill_vipd, events.upgrade, events.drain, crash, restart_agent)
WIDE = events.split, deploy, deploy_without_publisher, fail_checks, scheduler_away, no_master, fail_over


def hosts_for(event):
    return list(AGENTS if event.__module__ == __name__ else (*MASTERS, *AGENTS))
