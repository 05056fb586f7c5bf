#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""How soon a dead node leaves the last survivor's kernel, what leaves when only vipd dies, and what it costs.

    bench_overlay.py [--nodes 16,60] [--cuts 100] [--losses 20] [--serf-losses 5] [--idle 30] [--json FILE]

As root. Real vipds with their default configuration in network namespaces of this machine, without a
kernel to program: the times are those of the change events of the kernel's edge (vipd.conf(5), `kernel`), all by
the one monotonic clock. Beside them `serf` (Debian's, LAN profile) in the same namespaces of the smallest
cluster. A loaded machine makes all figures worse: its load is printed with them."""
import argparse
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from overlay import Failure, Overlay, quantiles, wait_until  # noqa: E402

# The figures to reach, and the unit.
MEDIAN, P99, IDLE, PER_FAILURE, SEEN = 0.250, 0.800, 1000, 2000, 0.100
SPREAD_TIME = 5  # seconds in which what a failure makes others send is counted: links are replaced within 4
COUNTED = 5  # losses of each kind that are counted so, for the links have to be at rest before
LEFT_ALONE = 0.6  # seconds after a loss in which this program takes no processor from the nodes
AT_ONCE = 4  # processes that are killed, stopped or restarted together


def say(text):
    print(text, flush=True)


class Bench:
    def __init__(self, n, args):
        self.n, self.args = n, args
        self.rng = random.Random(args.seed)
        self.used = {}
        self.losses = []  # (address, the moment)
        self.earlier_events = []  # from before a restart

    def victims(self, k):
        """Those that were hit least so far: who returns often is held down, which is not to be measured. When all have
        been hit twice, a restart makes the nodes forget it."""
        if sum(self.used.values()) >= 2 * self.n:
            self.used = {}
            self.earlier_events += self.events_out()
            for v in self.o.nodes:
                v.stop()
            self.o.up()
            self.o.wait_settled()
        least = sorted(self.o.nodes, key=lambda v: (self.used.get(v, 0), self.rng.random()))[:k]
        for v in least:
            self.used[v] = self.used.get(v, 0) + 1
        return least

    def settle(self):
        def settled(v):
            return all(s == "up" for s in v.members().values()) and len(v.weights()) == self.n \
                and all(v.weights().values())
        for v in self.o.nodes:
            wait_until(lambda v=v: settled(v), f"{v} has all backends again", 120, 0.3)
        # Each round of losses makes traffic, and asking for all this makes lateness: let both pass.
        time.sleep(self.rng.uniform(2, 3))

    def idle(self):
        before, began = self.o.traffic(), time.monotonic()
        time.sleep(self.args.idle)
        after, seconds = self.o.traffic(), time.monotonic() - began
        rates = [(after[v] - before[v]) / seconds for v in self.o.nodes]
        return sum(rates) / len(rates), max(rates)

    # Hosts

    def lose(self, kind, counted):
        """(seconds to each survivor's kernel, bytes sent by each survivor beyond the idle ones if they are
        counted, backends of others that moved)."""
        [v] = self.victims(1)
        others = self.o.others(v)
        if counted:
            self.o.wait_settled(quiet=3)
        before, began = self.o.traffic(others), time.monotonic()
        when = self.o.cut(v) if kind == "link cut" else self.o.delete_namespace(v)
        self.losses.append((v.address, when))
        time.sleep(LEFT_ALONE)
        out = self.o.first_out(v, when, timeout=15)
        time.sleep(max(0, when + (SPREAD_TIME if counted else 1) - time.monotonic()))
        after, seconds = self.o.traffic(others), time.monotonic() - began
        extra = [after[s] - before[s] - self.idle_rate * seconds for s in others]
        strays = self.o.disturbed(when, about=others)
        if kind == "link cut":
            self.o.mend(v)
        else:
            self.o.recreate_namespace(v)
            v.start()
        self.settle()
        return out, sum(extra) / len(extra) if counted else None, strays

    def events_out(self) -> list[dict]:
        return [e for some in self.o.each(lambda v: v.events()).values() for e in some if e.get("kind") == "node-out"]

    def steps(self) -> dict[str, float]:
        """Where the time of the losses went, by the nodes' events: the median of each step, in seconds."""
        events = self.earlier_events + self.events_out()
        rows = []
        for address, when in self.losses:
            seen = [{step: e["monotonic"] - e["steps"]["kernel"] + at for step, at in e["steps"].items()}
                    for e in events if e["detail"].startswith(f"{address}: ") and 0 < e["monotonic"] - when < 2]
            if any("missed" in s for s in seen):
                marks = [when, min(s["missed"] for s in seen if "missed" in s), min(s["known"] for s in seen),
                         max(s["known"] for s in seen), max(s["kernel"] for s in seen)]
                rows.append([b - a for a, b in zip(marks, marks[1:])])
        names = ["a heartbeat is missed", "the first node knows", "all know", "the last kernel is changed"]
        return {name: quantiles(times)[0] for name, times in zip(names, zip(*rows))}

    def hosts(self, kind):
        worst, every, extra, missing, strays = [], [], [], 0, 0
        self.losses = []
        for i in range(self.args.cuts if kind == "link cut" else self.args.losses):
            out, more, wrong = self.lose(kind, i < COUNTED)
            every += out.values()
            missing += self.n - 1 - len(out)
            strays += len(wrong)
            worst.append(max(out.values(), default=float("nan")))
            extra += [more] if more is not None else []
        q = quantiles(worst)
        result = {"kind": kind, "losses": len(worst), "median": q[0], "p99": q[1], "worst": q[2],
                  "above_a_second": sum(t >= 1 for t in worst),
                  "median_of_all": quantiles(every)[0], "bytes_per_failure": quantiles(extra)[0],
                  "survivors_missing": missing, "other_backends_moved": strays, "steps": self.steps()}
        say(f"  {kind:16} {len(worst):3} losses   median {1e3 * q[0]:5.0f} ms   p99 {1e3 * q[1]:5.0f} ms   worst "
            f"{1e3 * q[2]:5.0f} ms   {result['above_a_second']} above 1 s   "
            f"{result['bytes_per_failure']:6.0f} B a node   "
            f"(targets {1e3 * MEDIAN:.0f}, {1e3 * P99:.0f} ms, {PER_FAILURE} B)"
            + (f"   NOT NOTICED {missing} times" if missing else "") + (f"   {strays} WRONG" if strays else ""))
        say("    " + ", ".join(f"{step} +{1e3 * seconds:.0f} ms" for step, seconds in result["steps"].items()))
        return result

    # Processes

    def told(self, observers, when):
        """{address: seconds until the last of the observers told that this vipd is gone or stalled}, of
        those that all have told. `when`: {address: the moment}."""
        last, n = {}, {}
        for events in self.o.each(lambda v: v.events(), observers).values():
            first = {}
            for e in events:
                address = (e.get("detail") or "").split(": ")[0]
                if e.get("kind") in ("vipd-gone", "vipd-stalled") and e["monotonic"] >= when.get(address, float("inf")):
                    first.setdefault(address, e["monotonic"] - when[address])
            for a, t in first.items():
                last[a], n[a] = max(t, last.get(a, 0)), n.get(a, 0) + 1
        return {a: t for a, t in last.items() if n[a] == len(observers)}

    def processes(self, kind, gone, back, told, wait):
        moved, seen, n = 0, [], 0
        while n < self.args.losses:
            batch = self.victims(min(AT_ONCE, self.args.losses - n))
            n += len(batch)
            others, when, began = self.o.others(*batch), {}, time.monotonic()
            for v in batch:
                when[v.address] = time.monotonic()
                gone(v)
            time.sleep(max(0, began + wait - time.monotonic()))
            if told:
                seen += self.told(others, when).values()
            for v in batch:
                back(v)
            self.settle()
            moved += len(self.o.disturbed(began, nodes=others))
        q = quantiles(seen)
        say(f"  {kind:16} {n:3} times    backends moved {moved} (target 0)"
            + (f"   seen by the last after median {1e3 * q[0]:.0f} ms, worst {1e3 * q[2]:.0f} ms "
               f"({len(seen)} of {n}; {AT_ONCE} at once; target {1e3 * SEEN:.0f} ms of a kill)" if told else ""))
        return {"kind": kind, "times": n, "backends_moved": moved, "seen": seen}

    def run(self):
        result = {"nodes": self.n, "load": os.getloadavg()[0]}
        with Overlay(self.n, slow_start=None, ipv6=None) as self.o:
            began = time.monotonic()
            self.o.start()
            self.o.wait_all_up(timeout=60)
            result["all_see_all"] = time.monotonic() - began
            result["settled"] = self.o.wait_settled() - began
            self.idle_rate, most = self.idle()
            result["idle"] = self.idle_rate
            say(f"{self.n} nodes, load of this machine {os.getloadavg()[0]:.1f} on {os.cpu_count()} processors")
            say(f"  all see all after {result['all_see_all']:.2f} s; links as they stay after {result['settled']:.1f} s; "
                f"then idle {self.idle_rate:.0f} B/s a node, most {most:.0f} (target {IDLE}; with all heads, on the wire)")
            try:
                result["hosts"] = [self.hosts(kind) for kind in ("link cut", "namespace gone")]
                result["processes"] = [
                    self.processes("kill -9", lambda v: v.stop(signal.SIGKILL), lambda v: v.start(), True, 3),
                    self.processes("SIGSTOP 10 s", lambda v: v.send(signal.SIGSTOP),
                                   lambda v: v.send(signal.SIGCONT), True, 10),
                    self.processes("restart", lambda v: (v.stop(), v.start()), lambda v: None, False, 0.5)]
                late = [v.links() for v in self.o.nodes]
                say("  lateness of the vipds' own loops while they run: median {:.1f} ms, worst {:.1f} ms".format(
                    *(1e3 * x for x in quantiles([x["gossip"]["lateness"] for x in late])[::2])))
            except Failure as e:
                say(f"  FAILED: {e}")
                result["failed"] = str(e)
            if self.args.serf_losses and shutil.which("serf") and self.n == min(self.args.nodes):
                for v in self.o.nodes:
                    v.stop()
                result["serf"] = Serf(self.o, self.args, self.rng).run()
        return result


class Serf:
    """serf agents in the namespaces of an Overlay. An event handler writes down when each failure is told;
    /proc/uptime, which it reads, goes with the monotonic clock unless the machine was suspended."""

    def __init__(self, o, args, rng):
        self.o, self.args, self.rng = o, args, rng

    def start(self, v, join):
        events = v.dir / "serf-events"
        handler = v.dir / "serf-handler"
        handler.write_text(f"#!/bin/sh\nread t rest </proc/uptime\nwhile read name a rest; do echo \"$t $name\" "
                           f">>{events}; done\n")
        handler.chmod(0o755)
        events.touch()
        with open(v.dir / "serf-log", "ab") as log:
            v.process = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{v.netns}", "serf", "agent", f"-node={v.name}", "-profile=lan",
                 f"-bind={v.address}:7946", f"-event-handler=member-failed={handler}"]
                + ([f"-retry-join={join.address}"] if join is not v else []),
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def members(self, v):
        done = subprocess.run(["nsenter", f"--net=/run/netns/{v.netns}", "serf", "members", "-status=alive"],
                              text=True, capture_output=True)
        return len(done.stdout.splitlines())

    def wait_all(self):
        for v in self.o.nodes:
            wait_until(lambda v=v: self.members(v) == self.o.n, f"serf on {v} sees all", 60, 0.3)

    def failed(self, observer, lost):
        for line in (observer.dir / "serf-events").read_text().splitlines():
            when, name = line.split()
            if name == lost.name:
                return float(when)
        return None

    def lose(self, v):
        others = self.o.others(v)
        for x in others:
            (x.dir / "serf-events").write_text("")
        shift = time.clock_gettime(time.CLOCK_BOOTTIME) - time.monotonic()
        before, began = self.o.traffic(others), time.monotonic()
        when = self.o.cut(v)
        found = {}
        while len(found) < len(others) and time.monotonic() < when + 40:
            for x in others:
                t = self.failed(x, v)
                if t is not None and x not in found:
                    found[x] = t - shift - when
            time.sleep(0.1)
        after, seconds = self.o.traffic(others), time.monotonic() - began
        extra = sum(after[x] - before[x] - self.idle_rate * seconds for x in others) / len(others)
        self.o.mend(v)
        self.wait_all()
        return max(found.values(), default=float("nan")), extra

    def run(self):
        first = self.o.nodes[0]
        for v in self.o.nodes:
            self.start(v, first)
        self.wait_all()
        time.sleep(5)
        before, began = self.o.traffic(), time.monotonic()
        time.sleep(self.args.idle)
        after, seconds = self.o.traffic(), time.monotonic() - began
        self.idle_rate = sum(after[v] - before[v] for v in self.o.nodes) / len(self.o.nodes) / seconds
        took = [self.lose(v) for v in self.rng.sample(self.o.nodes[1:], self.args.serf_losses)]
        q = quantiles([t for t, _ in took])
        extra = quantiles([e for _, e in took])[0]
        say(f"  serf, LAN profile, {self.o.n} nodes: idle {self.idle_rate:.0f} B/s a node; link cut {len(took)} losses   "
            f"median {q[0]:.1f} s   worst {q[2]:.1f} s   {extra:.0f} B a node")
        return {"idle": self.idle_rate, "median": q[0], "worst": q[2], "bytes_per_failure": extra,
                "losses": len(took)}


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--nodes", type=lambda t: [int(n) for n in t.split(",")], default=[16, 60])
    parser.add_argument("--cuts", type=int, default=100)  # their median is uncertain by 70 ms / sqrt(cuts)
    parser.add_argument("--losses", type=int, default=20)
    parser.add_argument("--serf-losses", type=int, default=5)
    parser.add_argument("--idle", type=float, default=30)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    parser.add_argument("--json", type=pathlib.Path)
    args = parser.parse_args()
    if os.geteuid() != 0:
        raise SystemExit("bench_overlay.py: needs root, for its network namespaces")
    say(f"Seed {args.seed}")
    results = [Bench(n, args).run() for n in args.nodes]
    if args.json:
        args.json.write_text(json.dumps(results, indent=1))
    hosts = [h for r in results for h in r.get("hosts", [])]
    wrong = sum(h["other_backends_moved"] + h["survivors_missing"] for h in hosts) + sum(
        p["backends_moved"] for r in results for p in r.get("processes", []))
    short = [h for h in hosts if h["median"] > MEDIAN or h["p99"] > P99]
    say(f"{len(hosts) - len(short)} of {len(hosts)} rows within the targets of time; {wrong} wrong moves")
    return 1 if wrong or any("failed" in r for r in results) else 0


if __name__ == "__main__":
    sys.exit(main())
