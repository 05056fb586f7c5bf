#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""What a large cluster costs each of its nodes: one real vipd with `kernel = none` among simulated hosts, in virtual
time (crowd/crowd.h). Each host has 10 services: two run on all hosts, and each other one on three. Needs root."""
import argparse
import contextlib
import json
import os
import pathlib
import queue
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time

import guest

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
from cluster import VIPCTL, ask_vipd  # noqa: E402

UP, AGENTLESS, DOWN = 1, 3, 4
SLOTS = 10
WIDE, WIDE_CHECKED, NARROW, NARROW_CHECKED = 0, 1, 4, 5
CALM = 140  # seconds until slow starts and drains are over
DAY = 86400
SAMPLE = (3, 9, 15, 21, 27)  # hosts
NETWORK = """ip link add eth0 type veth peer name eth1
for link in lo eth0 eth1; do ip link set $link up; done
ip addr add 10.0.0.1/24 dev eth0
"""
SIX = "ip addr add fd01::1/64 dev eth0 nodad\n"

# What is measured, its unit, and its target at 10,000 hosts, if it has one.
ROWS = {
    "change": ("a service starts or a check fails: processor time", "ms", 5),
    "port": ("a port closes", "ms", 2),
    "wide port": ("the same, of a service on all hosts", "ms", None),
    "delay": ("the same: the kernel has the change after", "ms", 5),
    "day": ("each instance restarts once a day: share of a core", "%", 2),
    "disk": ("the same: written to disk in a day", "GB", 0.5),
    "deploy": ("a service restarts on all hosts within ten minutes", "%", 15),
    "upgrade": ("all vipds restart within ten minutes", "%", 5),
    "memory": ("memory at rest", "MB", None),
    "instance": ("the same, for each instance", "kB", 2),
    "wide": ("a backend of a service on all hosts returns: commands to the kernel", "", 100),
    "outage": ("a check fails on all hosts at once: known after", "s", 3),
    "views": ("`status`, `members`, `/metrics`: the main loop is held", "ms", 20),
}
GROWTH_MAX = 3  # of "change", from the smallest cluster to the largest


class Vipd:
    def __init__(self, args, n_hosts, folder):
        self.args, self.n_hosts, self.folder = args, n_hosts, folder
        (folder / "key").touch(0o600)
        (folder / "key").write_bytes(subprocess.check_output([VIPCTL, "keygen"]))
        options = ["config=/dev/null", "kernel=none", "node-address=10.0.0.1", "contacts=10.1.0.1", "log-level=notice",
                   f"socket={folder}/sock", f"state-dir={folder}", f"key-file={folder}/key",
                   f"services-dir={folder}/services", f"offers-dir={folder}/offers",
                   *(["ipv6=yes", "node-address6=fd01::1", "max-vips=100000"] if args.six else ["ipv6=no"]),
                   *args.set]
        command = ["unshare", "--net", "sh", "-ec", NETWORK + SIX * args.six + 'exec "$@"', "sh", args.program,
                   *(f"--{o}" for o in options)]
        with open(folder / "log", "w") as log:
            self.process = subprocess.Popen(command, text=True, stderr=log,
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                            env=dict(os.environ, CROWD_HOSTS=str(n_hosts)))
        self.lines = queue.Queue()
        threading.Thread(target=self.listen, daemon=True).start()

    def close(self):
        """As at a power cut."""
        self.process.stdin.close()
        self.process.wait()

    def listen(self):
        for line in self.process.stdout:
            self.lines.put(line)
        self.lines.put(None)

    def say(self, events):
        lines = (f"{at:.6f} {line}\n" for at, line in sorted(events, key=lambda e: e[0]))
        self.process.stdin.write("0 begin\n" + "".join(lines))
        self.process.stdin.flush()

    def count(self):
        line = self.lines.get()
        assert line, f"vipd has ended with {self.process.wait()}:\n" + (self.folder / "log").read_text()[-4000:]
        self.last = json.loads(line)
        return self.last

    def since(self, before):
        after = self.count()
        return {k: after[k] - before[k] for k in after} | {"turn": after["turn"]}

    def play(self, events, end, begin=0):
        """Plays [(seconds from now, command)], and returns what vipd has used from `begin` to `end`."""
        self.say([(begin, "count"), *events, (end, "count")])
        return self.since(self.count())

    def get(self, path):
        """The answer, and what it has cost."""
        self.say([(0, "count"), (0, "live")])
        before = self.count()
        status, body = ask_vipd(self.folder / "sock", path)
        assert status == 200, body
        self.say([(0, "count")])
        return body.decode(), self.since(before)

    def metric(self, name):
        return float(re.search(rf"^{re.escape(name)} (\S+)", self.get("/metrics")[0], re.M)[1])

    def memory(self, key="VmRSS"):
        """In MB, without that of the simulated hosts."""
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return (int(re.search(rf"{key}:\s*(\d+)", status)[1]) * 1024 - self.last["own_memory"]) / 1e6

    def show(self, what, used):
        print(f"{self.n_hosts:6} {what:42} {used['cpu'] * 1e3:8.2f} ms in {used['time']:.2f} s (loop "
              f"{used['loop'] * 1e3:.2f}, longest turn {used['turn'] * 1e3:.1f}), disk {used['disk'] / 1e3:.0f} kB, "
              f"{used['dropped']:.0f} dropped, {self.memory():.0f} MB", flush=True)
        return used

    @contextlib.contextmanager
    def profiled(self, case):
        if not self.args.perf:
            yield
            return
        stacks = ["--call-graph=dwarf", "--freq=500"] if self.args.stacks else []
        with subprocess.Popen(["perf", "record", "--quiet", "--no-buildid-cache", "--event=cpu-clock", *stacks,
                               f"--pid={self.process.pid}",
                               f"--output={self.args.perf}/{case}-{self.n_hosts}.data"]) as perf:
            time.sleep(1)  # until it has attached
            try:
                yield
            finally:
                perf.send_signal(signal.SIGINT)


def median(samples):
    return {k: statistics.median(s[k] for s in samples) for k in samples[0]}


def single(v, what, *commands, hosts=SAMPLE):
    """Milliseconds of processor time in the second after an event."""
    return v.show(what, median([v.play([(0, c.format(i)) for c in commands], 1) for i in hosts]))["cpu"] * 1e3


def load(v, what, rate, events_of, warm, seconds):
    """`rate` times per second, a host does what events_of(number, host) says."""
    events = [(n / rate + at, command) for n in range(int(rate * (warm + seconds)) + 1)
              for at, command in events_of(n, n * 7919 % v.n_hosts)]
    used = v.show(what, v.play(events, warm + seconds, warm))
    return 100 * used["cpu"] / used["time"], used["disk"] / used["time"] * DAY / 1e9


def restart(host, slot):
    """The port closes, a check fails, the port opens, and the check passes."""
    steps = [(0, "0 1 p"), (3, "0 0 sc"), (4, "1 0 p"), (4.5, "1 1 spc")] if slot % 2 else [(0, "0 1 p"), (4, "1 1 p")]
    return [(at, f"set {host} {slot} 1 {rest}") for at, rest in steps]


def start(v):
    v.show("start, until all is known", v.play([(0, "await")], 0))
    v.show("and afterwards", v.play([], 10))
    n_backends, n_offered = v.metric("vipd_table_backends"), v.n_hosts * SLOTS * (1 + v.args.six)
    assert n_backends == n_offered, f"the table has {n_backends:.0f} of {n_offered} backends"


def idle(v):
    v.show("nothing happens", v.play([], 300))


def change(v):
    single(v, "a service is withdrawn", f"set {{}} {NARROW} 0 1 1 sp")
    starts = single(v, "a service starts", f"set {{}} {NARROW} 1 1 1 sp")
    fails = single(v, "a check fails", f"set {{}} {NARROW_CHECKED} 1 1 0 spc")
    single(v, "and passes", f"set {{}} {NARROW_CHECKED} 1 1 1 spc")
    single(v, "a check of a service on all hosts fails", f"set {{}} {WIDE_CHECKED} 1 1 0 spc")
    single(v, "and passes", f"set {{}} {WIDE_CHECKED} 1 1 1 spc")
    return {"change": max(starts, fails)}


def port(v):
    costs = []
    for slot, where in (NARROW, "three"), (WIDE, "all"):
        costs.append(single(v, f"a port closes, service on {where} hosts", f"set {{}} {slot} 1 0 1 p"))
        single(v, "and opens", f"set {{}} {slot} 1 1 1 p")
    return dict(zip(("port", "wide port"), costs))


def delay(v):
    """From the report of a closed port, of a service on all hosts, to the kernel's answer."""
    delays = []
    for host in SAMPLE:
        runs = v.metric("vipd_kernel_runs_total")
        v.play([(0, f"set {host} {WIDE} 1 0 1 p")], 1)
        assert v.metric("vipd_kernel_runs_total") == runs + 1, "something else has changed the kernel"
        delays.append(v.metric("vipd_kernel_run_duration_seconds"))
    v.play([(0, f"set {host} {WIDE} 1 1 1 p") for host in SAMPLE], 1)
    return {"delay": statistics.median(delays) * 1e3}


def wide(v):
    v.play([(0, f"set 33 {WIDE} 1 0 1 p")], CALM)
    before = v.metric("vipd_kernel_steps_total")
    v.show("a backend of a wide service returns", v.play([(0, f"set 33 {WIDE} 1 1 1 p")], CALM))
    return {"wide": v.metric("vipd_kernel_steps_total") - before}


def day(v):
    share, disk = load(v, "each instance restarts once a day", v.n_hosts * SLOTS / DAY,
                       lambda n, host: restart(host, n * 3 % SLOTS), min(CALM, v.args.day / 2), v.args.day)
    return {"day": share, "disk": disk}


def deploy(v):
    return {"deploy": load(v, "a service restarts on all hosts", v.n_hosts / 600,
                           lambda n, host: restart(host, WIDE_CHECKED), v.args.roll, v.args.roll)[0]}


def upgrade(v):
    def events(n, host):
        return [(0, f"node {host} {AGENTLESS} 0"), (0.3, f"node {host} {UP} 1"), (0.35, f"set {host} 0 1 1 1 sp")]
    return {"upgrade": load(v, "all vipds restart", v.n_hosts / 600, events, 1, v.args.roll)[0]}


def outage(v):
    """Within one second, as when the service's database is gone."""
    known = []
    for passes, what in enumerate(("a check fails on all hosts", "and passes")):
        events = [(i / v.n_hosts, f"set {i} {WIDE_CHECKED} 1 1 {passes} spc") for i in range(v.n_hosts)]
        known.append(v.show(what, v.play([*events, (1, "await")], 1))["time"])
        v.show("and afterwards", v.play([], 5))
    return {"outage": known[0]}


def views(v):
    """Also what the page polls."""
    def ask(path):
        v.play([], 2.1)
        return v.get(path)[1]
    paths = ["/v1/status", "/v1/nodes", "/metrics", "/v1/top?sort=verdict&limit=500", "/v1/nodes?limit=200",
             "/v1/links", "/v1/events?last=60"]
    return {"views": max(v.show(path, median([ask(path) for _ in range(3)]))["turn"] for path in paths) * 1e3}


def questions(v):
    """What an operator asks when something is wrong."""
    v.play([(0, f"set {i} {WIDE} 1 0 1 p") for i in range(0, v.n_hosts, 2)], CALM)
    for path in ("why?q=service0-0", "why?q=service4-1", "why?q=10.1.0.7", "doctor", "vips", "tasks", "table",
                 "drains", "primaries", "diff", "prometheus"):
        v.show(f"/v1/{path}", v.get(f"/v1/{path}")[1])
    v.play([(0, f"set {i} {WIDE} 1 1 1 p") for i in range(0, v.n_hosts, 2)], 1)


def hosts(v):
    single(v, "a vipd stops", f"node {{}} {AGENTLESS} 0")
    single(v, "and starts", f"node {{}} {UP} 1", "set {} 0 1 1 1 sp")
    single(v, "a host dies", f"node {{}} {DOWN} 0")
    single(v, "and returns", f"node {{}} {UP} 1", "set {} 0 1 1 1 sp")
    single(v, "a host joins", f"node {{}} {UP} 1", "set {} 0 1 1 1 sp", hosts=[v.n_hosts + i for i in SAMPLE])


CASES = {f.__name__: f for f in (idle, views, change, port, delay, wide, day, deploy, upgrade, outage, hosts,
                                 questions)}


def measure(args, n_hosts):
    figures = {"memory": 0}
    with tempfile.TemporaryDirectory(dir="/run") as folder:
        v = Vipd(args, n_hosts, pathlib.Path(folder))
        for case in start, *(CASES[name] for name in args.cases):
            with v.profiled(case.__name__):
                figures |= case(v) or {}
            v.play([], CALM)
            figures["memory"] = max(figures["memory"], v.memory())
        figures["instance"] = figures["memory"] * 1e3 / (n_hosts * SLOTS)
        print(f"{n_hosts:6} the peak of memory was {v.memory('VmHWM'):.0f} MB")
        v.close()
    return figures


def format_cell(x, unit):
    return "" if x is None else f"{x:{',.0f' if x >= 100 else '.2g' if x < 10 else '.0f'}} {unit}".strip()


def print_table(results):
    print("\n| on each node | " + " | ".join(f"{n:,} hosts" for n in results) + " | target | |")
    print("| --- " * (len(results) + 3) + "|")
    for key, (what, unit, target) in ROWS.items():
        values = [figures[key] for figures in results.values() if key in figures]
        if not values:
            continue
        cells = [format_cell(x, unit) for x in (*values, target)]
        if target is None:
            print(f"| {what} | {' | '.join(cells)} | |")
            continue
        met = values[-1] <= target
        if key == "change":
            cells[-1] += f", and at most {GROWTH_MAX} times the first"
            met &= values[-1] <= GROWTH_MAX * values[0]
        print(f"| {what} | {' | '.join(cells)} | {'met' if met else 'MISSED'} |")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="crowd-vipd")
    parser.add_argument("--hosts", type=int, nargs="+", default=[1000, 10000], help="100 to 16000")
    parser.add_argument("--cases", nargs="*", choices=CASES, default=CASES)
    parser.add_argument("--six", action="store_true", help="hosts have IPv6, too")
    parser.add_argument("--day", type=float, default=900, help="seconds that the case `day` measures")
    parser.add_argument("--roll", type=float, default=30, help="seconds that `deploy` and `upgrade` measure")
    parser.add_argument("--set", action="append", default=[], metavar="OPTION=VALUE", help="for vipd")
    parser.add_argument("--perf", metavar="FOLDER", help="gets a profile of each case")
    parser.add_argument("--stacks", action="store_true", help="the profiles have call stacks")
    args = parser.parse_args()
    guest.enter("native", 3600, ["--share", args.perf] if args.perf else [])
    print_table({n: measure(args, n) for n in sorted(args.hosts)})


if __name__ == "__main__":
    main()
