# SPDX-License-Identifier: GPL-2.0-or-later
"""Three stand-in masters that elect a leader, a vipd beside each, and agents. All times are vipd's defaults.

A watcher notes for how long each node lacks a change. The time counts only while a master leads, and while that node's
vipd runs and has its network.
"""
import contextlib
import dataclasses
import itertools
import signal
import threading
import time

from cluster import call, wait_until
from masters import PORT, Masters
from standin_control import ControlError
from timing import unless_stalled

BOUND = 11  # seconds, as docs/reference/times.md promises
# Seconds for which a table may be seen right after a change that it lacks.
BLUR = 0.5


@dataclasses.dataclass
class Late:
    node: object
    since: float
    went_back: bool  # the table had been right meanwhile
    seconds: float = 0


class Elected(Masters):
    def __init__(self, overlay, tasks=3):
        super().__init__(overlay, 3)
        self.options = {"source": "mesos", "masters": self.options["masters"], "drain_timeout": "0"}
        self.lock, self.ended = threading.RLock(), threading.Event()
        # A task is known by its port.
        self.ports, self.n_first, self.tasks, self.changed_at = itertools.count(20000), tasks, set(), {}
        self.told, self.silent, self.cut = {}, set(), set()
        self.led_since, self.counts_from, self.right_at = None, {}, {}
        self.late, self.diary, self.began = {}, [], time.monotonic()
        self.watcher = threading.Thread(target=self._watch, daemon=True)

    def __enter__(self):
        super().__enter__()
        self.watcher.start()
        try:
            self.elect(self.nodes[0])
            self.change(start=self.n_first)
            for node in self.overlay.nodes:
                self.start_vipd(node)
            self.settle()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *error):
        self.ended.set()
        self.watcher.join()
        self.close()

    def note(self, text):
        self.diary.append(f"{time.monotonic() - self.began:.1f} {text}")

    # The masters

    def do(self, node, *operations):
        call(self.control(node), "batch", {"operations": list(operations)})

    def answers(self, node):
        leader = f"{self.leader.address}:{PORT}" if self.leader not in (None, node) else "none"
        with contextlib.suppress(ControlError):
            self.do(node, ["leader", {"leader": leader}], *(["agent", {"hostname": n.address}] for n in self.agents))
            self.told[node] = set()
            return True
        return False

    def _agent_of(self, port):
        return self.agents[port % len(self.agents)]

    def believe_leading(self, node):
        """This master learns the tasks, and says that it leads."""
        told, self.told[node] = self.told[node], set(self.tasks)
        operations = [["remove", {"app": f"/a{port}"}] for port in told - self.tasks]
        for port in sorted(self.tasks - told):
            operations[:0] = [["app", {"id": f"/a{port}", "instances": 0, "agents": [self._agent_of(port).address],
                                       "ports": [{"host_port": port, "labels": {"VIP_0": "1.2.3.4:80"}}]}],
                              ["task", {"app": f"/a{port}", "id": f"a.{port}"}]]
        self.do(node, *operations, ["leader", {"leader": "self"}])

    def standbys(self):
        return [n for n in self.nodes if n in self.told and n not in self.silent and n is not self.leader]

    def elect(self, node):
        with self.lock:
            self.believe_leading(node)
            self.leader = node
            for other in self.standbys():
                self.do(other, ["leader", {"leader": f"{node.address}:{PORT}"}])
            self.led_since = time.monotonic()
            self.note(f"{node} leads")

    def lose_leader(self, how):
        """Its process "ends" or "hangs", or its host is "cut" off. The others name it until the election."""
        with self.lock:
            node, self.leader, self.led_since = self.leader, None, None
            self.note(f"the master on {node}: {how}")
            self.silent.add(node)
            if how == "hangs":
                self.processes[node].send_signal(signal.SIGSTOP)
            elif how == "cut":
                self.cut.add(node)
                self.overlay.cut(node)
            else:
                self.stop(node)
            return node

    def regain(self, node):
        """A master that has lost the lead ends, and starts anew."""
        with self.lock:
            if node in self.processes:
                self.stop(node)
            self.start(node)
            if node in self.cut:
                self.overlay.mend(node)
                self.counts_from[node] = self.counts_from.get(node) and time.monotonic()
            self.silent.discard(node)
            self.cut.discard(node)
            self.note(f"the master on {node} is back")

    def change(self, start=0, end=0):
        """Starts tasks and ends the oldest, if a master leads."""
        with self.lock:
            if not self.leader:
                return
            old, new = set(sorted(self.tasks)[:end]), {next(self.ports) for _ in range(start)}
            for ports, do in (new, self.overlay.open_ports), (old, self.overlay.close_ports):
                for port in ports:
                    do(self._agent_of(port), ports=[port])
            self.changed_at.update(dict.fromkeys(old | new, time.monotonic()))
            self.tasks = self.tasks - old | new
            self.believe_leading(self.leader)

    # vipd

    def start_vipd(self, node):
        node.start(**self.options)
        self.counts_from[node] = time.monotonic()
        self.note(f"vipd starts on {node}")

    def stop_vipd(self, node, number=signal.SIGTERM):
        self.counts_from[node] = None
        node.stop(number)
        self.note(f"vipd ends on {node}")

    @staticmethod
    def table(node):
        table = node.ask("/v1/table")
        return {b["port"] for v in table for b in v["backends"]} if isinstance(table, list) else None

    def wait_right(self):
        """Until all tables are right. Then it judges all that has happened so far."""
        nodes = [n for n in self.overlay.nodes if n.running and n not in self.cut]

        def right():
            wrong = {str(n): table for n in nodes if (table := self.table(n)) != self.tasks}
            assert not wrong, f"the tasks are {self.tasks}, but {wrong}; after {self.diary}"
            return True
        wait_until(right, "all tables are right", 60, 0.2)
        late = list(self.late.values())
        assert [x for x in late if x.went_back] == [], self.diary
        for x in late:
            with unless_stalled(x.since):
                assert x.seconds <= BOUND, self.diary
        worst = max(late, key=lambda x: x.seconds, default=Late(None, self.began, False))
        self.note(f"{worst.node} was latest, from {worst.since - self.began:.1f}")
        return worst.seconds

    def settle(self):
        """Until the leader's vipd publishes, and all follow it."""
        self.wait_modes(self.leader, timeout=60)
        return self.wait_right()

    def _watch(self):
        while not self.ended.wait(0.2):
            for node in self.overlay.nodes:
                with contextlib.suppress(AssertionError):  # its vipd has just ended
                    self._look(node)

    def _look(self, node):
        asked, tasks, starts = time.monotonic(), self.tasks, (self.led_since, self.counts_from.get(node))
        table = self.table(node) if all(starts) and node not in self.cut else None
        if table is None or tasks is not self.tasks:
            return
        if table == tasks:
            self.right_at[node] = asked
            return
        since = max(min(self.changed_at[port] for port in table ^ tasks), *starts)
        late = Late(node, since, went_back=self.right_at.get(node, 0) > since + BLUR)
        self.late.setdefault((node, since), late).seconds = asked - since
