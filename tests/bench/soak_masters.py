#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""Masters and agents restart at random for a long time: no backend of a running task may ever leave.

    VIPD_MESOS=DIR tools/guest --native --timeout 4000 -- tests/bench/soak_masters.py [--minutes 60] [--tasks 12] [--seed N]

DIR has a real Mesos (see docs/dev/tests.md); without it the stand-in plays. As root. One vipd for each way to ask a
master (state, v1, subscribe) watches the same cluster, without a kernel to program: the steps that each would have taken
are compared with the tasks that were really ended. Tasks come and go meanwhile. The exit status is 1 if a backend
left whose task ran, or a table differs from the master's in the end."""
import argparse
import collections
import contextlib
import os
import pathlib
import random
import re
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from cluster import Failure, wait_until  # noqa: E402
from mesos import PING_TIMEOUT, make_mesos  # noqa: E402
from vipd_bench import APIS, Watchers  # noqa: E402

# A backend that loses its share of new connections, or is removed.
LOSS = re.compile(r"observed at (\d+\.\d+): (destination (?:del \S+ \S+ -> (?=\S+$)|edit \S+ \S+ -> (?=\S+ weight 0$))(\S+).*)",
                  re.MULTILINE)


def say(text):
    print(text, flush=True)


class Soak:
    def __init__(self, args, mesos, watchers):
        self.args, self.mesos, self.watchers = args, mesos, watchers
        self.random = random.Random(args.seed)
        self.done = collections.Counter()
        self.ended = {}  # when, by "address:port"

    # What happens. Each ends with all agents registered.

    def leader_restarts(self):
        self.mesos.fail_over()

    def leader_restarts_and_agents_are_late(self):
        late = self.random.sample(self.mesos.agents, self.random.randint(1, len(self.mesos.agents)))
        self.mesos.fail_over(hold=late)
        time.sleep(self.random.uniform(0, 5))
        self.mesos.release()

    def leader_has_no_registry(self):
        self.mesos.lose_registry()
        time.sleep(self.random.uniform(0, 10))
        self.mesos.find_registry()

    def agent_restarts(self):
        agent = self.random.choice(self.mesos.agents)
        self.mesos.restart_agent(agent, self.random.uniform(0, PING_TIMEOUT))

    def agent_is_unreachable(self):
        agent = self.random.choice(self.mesos.agents)
        self.mesos.lose_agent(agent)
        time.sleep(self.random.uniform(0, 10))
        self.mesos.return_agent(agent)

    def leader_restarts_while_an_agent_is_unreachable(self):
        agent = self.random.choice(self.mesos.agents)
        self.mesos.lose_agent(agent)
        self.mesos.fail_over()
        time.sleep(self.random.uniform(0, 10))
        self.mesos.return_agent(agent)

    def task_is_replaced(self):
        before = set(self.mesos.backends())
        self.mesos.deploy(1)
        asked = time.monotonic()
        self.mesos.end_task(self.random.choice(sorted(before)).rpartition(":")[0])  # an agent may have no task
        for backend in before - set(self.mesos.backends()):
            self.ended[backend] = asked

    ACTIONS = [leader_restarts, leader_restarts_and_agents_are_late, leader_has_no_registry, agent_restarts,
               agent_is_unreachable, leader_restarts_while_an_agent_is_unreachable, task_is_replaced, task_is_replaced]

    # What came of it

    def judge_steps(self, bench):
        """Steps against backends whose tasks ran, and the ended tasks whose backends left."""
        wrong, right = [], set()
        for when, step, backend in LOSS.findall(bench.log()):
            if float(when) < self.begun:
                continue
            if float(when) < self.ended.get(backend, float("inf")):
                wrong.append(f"{when}: {step}")
            else:
                right.add(backend)
        return wrong, right

    def run(self):
        self.mesos.deploy(self.args.tasks)
        self.watchers.wait_same()
        time.sleep(5)  # what is new has weight 0 until it is known to listen
        self.begun = time.monotonic()
        end = time.monotonic() + 60 * self.args.minutes
        try:
            while time.monotonic() < end:
                action = self.random.choice(self.ACTIONS)
                self.done[action.__name__] += 1
                action(self)
                time.sleep(self.random.uniform(0, 3))
            self.watchers.wait_same()
        finally:
            failed = self.report()
        return failed

    def report(self):
        say(f"  after {(time.monotonic() - self.begun) / 60:.1f} minutes")
        for name, n in sorted(self.done.items()):
            say(f"  {n:4} times {name.replace('_', ' ')}")
        failed = False
        for api, bench in zip(APIS, self.watchers.benches):
            (wrong, right), source = self.judge_steps(bench), bench.source()
            say(f"  {api:10} backends that left: {len(wrong)} of running tasks, {len(right)} of the {len(self.ended)} "
                f"ended ones; {source['polls']} polls, {source['failures']} failed, {source['subscriptions']} subscriptions")
            for step in wrong[:10]:
                say(f"    {step}")
            failed |= bool(wrong) or right != set(self.ended)
        return failed


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--minutes", type=float, default=60)
    parser.add_argument("--tasks", type=int, default=12)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    args = parser.parse_args()
    if os.geteuid() != 0:
        raise SystemExit("soak_masters.py: needs root, for its network namespace")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    say(f"{os.environ.get('VIPD_MESOS') or 'the stand-in'}, {args.minutes:g} minutes, --seed {args.seed}")
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="vipd-masters-")))
        mesos = stack.enter_context(make_mesos(directory))
        try:
            return Soak(args, mesos, Watchers(mesos, stack, directory)).run()
        except Failure as e:
            say(f"  FAILED: {e}")
            return 1


if __name__ == "__main__":
    sys.exit(main())
