#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""How long the main loop is held when one backend of 100,000 changes, on the node that publishes the table and on one
that follows. Meanwhile the node cannot remove a dead host.

    bench_hold.py HOLDSHIM [--times 3] [--vips 10000] [--beside VIPD] [--only-cost]

As root; the vipds have no kernel. The figures are processor time of the loop's thread (holdshim.c): the median, over
all changes of a kind, of the longest turn. --beside adds a follower of another build.

Before that it prints the whole cost of a change: the processor time of all threads beyond that of an idle node, and
the bytes that go to the disk. Then it prints each node's memory. The followers start first, so they have polled."""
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
SAMPLE, AROUND = 0.1, (10, 3)  # seconds; samples before and after a table that count: publisher, others
DISK_PAUSE = 25  # seconds for which a file with the whole table is not written again
AUDIT = 15  # seconds until vipd has given free memory back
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

    def add_on_node(self):
        """The other agents have no vipd, so each change there makes all nodes choose anew which backends to probe."""
        self.tasks.append(self.new_task(-1))
        self.tasks[-1]["slave_id"] = f"s{len(self.o.nodes) - 1}"
        self.tasks[-1]["discovery"]["ports"]["ports"][0]["number"] = 10000 + self.n_made % 10000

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
        return [n.log.read_bytes().count(b" VIPs added, ") if n.process else 0 for n in self.o.nodes]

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

    def usage(self) -> list[tuple[float, int]]:
        """Of each node so far: seconds of processor time, and bytes written to the disk."""
        folders = [pathlib.Path(f"/proc/{n.process.pid}") for n in self.o.nodes]
        return [(sum(int(t.read_text().split()[0]) for t in f.glob("task/*/schedstat")) / 1e9,
                 int((f / "io").read_text().split("write_bytes:")[1].split()[0])) for f in folders]

    def cost(self) -> list[float]:
        """Processor time around the moment at which each node logs the table, less that of as long a time after it."""
        samples, before = [], self.count_tables()

        def sample():
            samples.append((self.count_tables(), self.usage()))
            return len(samples) > 3 * AROUND[0] and all(a > b for a, b in zip(samples[-3 * AROUND[0] - 1][0], before))

        self.add_on_node()
        sample()
        self.m.lead(self.m.nodes[0])
        wait_until(sample, "all have the table", 120, SAMPLE)
        costs = []
        for k, count in enumerate(before):
            at = next(i for i, (counts, _) in enumerate(samples) if counts[k] > count)
            a, b, c = (samples[max(at + i * AROUND[k > 0], 0)][1][k][0] for i in (-1, 1, 3))
            costs.append((b - a) - (c - b))
        return costs

    def print_costs(self, roles: list[str], times: int):
        self.longest_turns(self.add_on_node)
        time.sleep(DISK_PAUSE)
        first = self.usage()
        runs = [self.cost() for _ in range(times)]
        for role, took, a, b in zip(roles, zip(*runs), first, self.usage()):
            print(f"a task costs the {role} {1e3 * statistics.median(took):.1f} ms ({1e3 * min(took):.1f} to "
                  f"{1e3 * max(took):.1f}) and {(b[1] - a[1]) / times / 1e3:.0f} kB", flush=True)

    def print_memory(self, roles: list[str]):
        time.sleep(AUDIT)
        for role, n in zip(roles, self.o.nodes):
            resident = int(pathlib.Path(f"/proc/{n.process.pid}/status").read_text().split("VmRSS:")[1].split()[0])
            print(f"the {role} takes {resident * 1024 / 1e6:.0f} MB", flush=True)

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
    parser.add_argument("--only-cost", action="store_true")
    args = parser.parse_args()
    roles = ["publisher", "follower"] + ["beside"] * bool(args.beside)
    with Overlay(len(roles) + 1, log_level="notice", dns_listen="127.0.0.61") as o, Masters(o, 1) as m:
        b = Bench(o, m, args.vips)
        m.lead(m.nodes[0])
        for role, n in reversed(list(zip(roles + ["lost"], o.nodes))):
            if role == "publisher":
                wait_until(lambda: all(b.count_tables()[1:]), "the followers have polled", 120, 0.5)
            n.start(before=["env", f"LD_PRELOAD={args.shim}", f"HOLDSHIM_FILE={n.dir}/turns"],
                    **m.options, **({"program": args.beside} if role == "beside" else {}))
        m.wait_modes(o.nodes[0], timeout=120)
        wait_until(lambda: all(b.count_tables()), "all have the first table", 120, 0.5)
        for n in o.nodes:
            wait_until(lambda n=n: n.get("/v1/status")["kernel"]["in_sync"], f"{n} is in step", 120, 0.5)
        b.longest_turns(b.fall_ill)
        b.print_costs(roles, args.times)
        b.print_memory(roles)
        if args.only_cost:
            return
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
