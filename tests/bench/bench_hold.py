#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""How long the main loop is held when one backend of 100,000 changes, on the node that publishes the table and on one
that follows. Meanwhile the node cannot remove a dead host.

    bench_hold.py HOLDSHIM [--times 3] [--vips 10000] [--beside VIPD]

As root; the vipds have no kernel. The figures are processor time of the loop's thread (holdshim.c): the median, over
all changes of a kind, of the longest turn. --beside adds a follower of another build."""
import argparse
import pathlib
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from masters import Masters  # noqa: E402
from overlay import Overlay, wait_until  # noqa: E402

TARGET = 0.020  # seconds
BACKENDS, AGENTS = 10, 1000  # of each VIP; beside the nodes of the overlay
HELD_DOWN = 15  # seconds until a host that has come back is used again, at most
AFTERMATH = 3  # seconds after a change in which its turns come: the choice of backends to probe is the last


class Bench:
    def __init__(self, overlay, masters, n_vips):
        self.o, self.m, self.n_vips = overlay, masters, n_vips
        self.agents = [n.address for n in overlay.nodes] + [f"10.8.{i // 250}.{i % 250 + 1}" for i in range(AGENTS)]
        self.tasks = [self.task(i, i // BACKENDS) for i in range(n_vips * BACKENDS)]
        self.n_made = len(self.tasks)
        masters.document = {"frameworks": [{"id": "f", "name": "marathon", "tasks": self.tasks}],
                            "slaves": [self.agent(f"s{i}", a) for i, a in enumerate(self.agents)]}

    @staticmethod
    def agent(name, address):
        """All are in one zone, which is the most work."""
        return {"id": name, "hostname": address, "pid": f"slave(1)@{address}:5051",
                "domain": {"fault_domain": {"region": {"name": "r"}, "zone": {"name": "a"}}}}

    def task(self, number, vip):
        task = self.m.task(f"app{vip}.{number:036}", 0, f"/app{vip}:80")
        agent = number % len(self.agents)
        task["slave_id"] = f"s{agent}"
        task["discovery"]["ports"]["ports"][0]["number"] = 20000 + number // len(self.agents)
        task["statuses"] = [{"state": "TASK_RUNNING", "timestamp": 1.0, "healthy": True}]
        return task

    def new_task(self, vip):
        self.n_made += 1
        return self.task(self.n_made + len(self.agents) // 2, vip)

    def fall_ill(self):
        self.n_made += 1
        self.tasks[self.n_made % len(self.tasks)]["statuses"][0]["healthy"] = False

    def add_backend(self):
        self.tasks.append(self.new_task(self.n_vips // 2))

    def add_vip(self):
        self.tasks.append(self.new_task(self.n_made))

    def add_agent(self):
        self.add_backend()
        name, address = f"new{self.n_made}", f"10.7.0.{len(self.m.document['slaves']) % 250 + 1}"
        self.m.document["slaves"].append(self.agent(name, address))
        self.tasks[-1]["slave_id"] = name

    def remove_backend(self):
        del self.tasks[self.n_made % len(self.tasks)]

    def count_tables(self):
        """By the logs, because a question would hold the loop, too."""
        return [n.log.read_bytes().count(b" VIPs added, ") for n in self.o.nodes]

    def lose_host(self) -> list[float]:
        """The last node dies, and comes back."""
        lost = self.o.nodes[-1]
        since = self.o.cut(lost)
        time.sleep(AFTERMATH)
        turns = self.turns_since(since)
        assert self.o.nodes[0].members()[lost.address] == "down"
        self.o.mend(lost)
        wait_until(lambda: all(n.members()[lost.address] == "up" for n in self.o.others(lost)), "it is back", 120, 1)
        time.sleep(HELD_DOWN)
        return turns

    def publish(self):
        before = self.count_tables()
        self.m.lead(self.m.nodes[0])
        wait_until(lambda: all(a > b for a, b in zip(self.count_tables(), before)), "all have the table", 120, 0.5)
        time.sleep(AFTERMATH)

    def longest_turns(self, change):
        since = time.monotonic()
        change()
        self.publish()
        return self.turns_since(since)

    def turns_since(self, since: float) -> list[float]:
        turns = [[line.split() for line in (n.dir / "turns").read_text().splitlines()] for n in self.o.nodes]
        return [max((float(took) for begun, took in each if float(begun) >= since), default=0) for each in turns]


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n", 1)[0])
    parser.add_argument("shim", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--times", type=int, default=3)
    parser.add_argument("--vips", type=int, default=10000)
    parser.add_argument("--beside", type=pathlib.Path)
    args = parser.parse_args()
    roles = ["publisher", "follower"] + ["beside"] * bool(args.beside)
    with Overlay(len(roles) + 1, log_level="notice", dns_listen="127.0.0.61") as o, Masters(o, 1) as m:
        b = Bench(o, m, args.vips)
        m.lead(m.nodes[0])
        for role, n in zip(roles + ["lost"], o.nodes):
            n.start(before=["env", f"LD_PRELOAD={args.shim}", f"HOLDSHIM_FILE={n.dir}/turns"],
                    **m.options, **({"program": args.beside} if role == "beside" else {}))
        m.wait_modes(o.nodes[0], timeout=120)
        wait_until(lambda: all(b.count_tables()), "all have the first table", 120, 0.5)
        for n in o.nodes:
            wait_until(lambda n=n: n.get("/v1/status")["kernel"]["in_sync"], f"{n} is in step", 120, 0.5)
        b.longest_turns(b.fall_ill)
        print(f"{'longest turn in ms':26}" + "".join(f"{role:>11}" for role in roles), flush=True)
        for what, change in (("a backend turns unhealthy", b.fall_ill), ("a backend comes", b.add_backend),
                             ("a backend goes", b.remove_backend), ("a VIP comes", b.add_vip),
                             ("an agent comes with one", b.add_agent), ("a host dies", None)):
            runs = [b.longest_turns(change) if change else b.lose_host() for _ in range(args.times)]
            took = [statistics.median(each) for each in zip(*runs)][:len(roles)]
            print(f"{what:26}" + "".join(f"{1e3 * t:11.1f}" for t in took)
                  + f"   (target {1e3 * TARGET:.0f}) {'met' if max(took[:2]) <= TARGET else 'MISSED'}", flush=True)


if __name__ == "__main__":
    main()
