#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""How long `vipctl rollout` takes, beside Compose alone, for a project whose services all change.

As root. Each service has a VIP and one container, which listens at once and ends at once. The cluster has two hosts and
no clients. Each figure is the median of the runs, in which the commands take turns."""
import argparse
import collections
import os
import statistics
import subprocess
import sys
import time

import guest

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
from cluster import Cluster, wait_until  # noqa: E402
from compose import Project, hello  # noqa: E402
from programs import PATIENCE, Docker, Unavailable, where  # noqa: E402

WATCH = 10  # seconds
# What a rollout may take beyond its watch and drain, and one without changes beyond the dry run, in seconds.
MAY_ADD, MAY_ADD_UNCHANGED = 5, 2
# vipd's own defaults, where the tests have others.
OPTIONS = {"poll_interval": None, "drain_timeout": None, "slow_start": None, "masters": None, "ipv6": "no",
           "kernel": "none"}
# The parts of a rollout, and how the line begins that ends each.
PARTS = {"plan": "Starting ", "start": "Ready: ", "watch": "Draining ", "drain": "Removing ", "removal": "Done."}
# It stands before docker in the PATH.
STOPWATCH = """#!/bin/bash
began=$EPOCHREALTIME
{docker} "$@"
status=$?
echo "$began $EPOCHREALTIME $*" >>{log}
exit $status
"""
CALLS = "config", "--dry-run", "--no-start", "--detach", "stop", "rm"


class Timed(Project):
    def __init__(self, docker, client, n_services):
        super().__init__(docker, f"shop{n_services}")
        self.client, self.names, self.release = client, [f"{self.name}-{i}" for i in range(n_services)], 0
        self.calls = docker.dir / "calls"
        stopwatch = docker.dir / "bin" / "docker"
        stopwatch.write_text(STOPWATCH.format(docker=docker.root / "usr" / "bin" / "docker", log=self.calls))
        stopwatch.chmod(0o755)

    def change(self):
        self.release += 1
        self.write({name: self.offered(name, hello(f"v{self.release}")) for name in self.names})

    def settle(self):
        def is_served():
            table = [v for v in self.client.api("/v1/table") if v["vip"].partition(".")[0] in self.names]
            return sum(v["working"] == len(v["backends"]) == 1 for v in table) == len(self.names)
        assert all(self.runs(name, f" v{self.release} ", 1) for name in self.names)
        wait_until(is_served, "each VIP has its one backend", PATIENCE, 0.2)

    def time(self, command):
        """Returns the seconds that it takes, and its lines as (seconds, text)."""
        self.calls.write_text("")
        began = time.monotonic()
        with subprocess.Popen(self._command(command), text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT) as process:
            lines = [(time.monotonic() - began, line) for line in process.stdout]
        assert process.returncode == 0, "".join(line for _, line in lines)
        return time.monotonic() - began, lines

    def time_in_docker(self):
        """{a word of CALLS: seconds} for the last command."""
        seconds = collections.Counter()
        for began, ended, *words in map(str.split, self.calls.read_text().splitlines()):
            seconds[next((word for word in CALLS if word in words), "other")] += float(ended) - float(began)
        return seconds


def one_run(project):
    """{name of a figure: seconds}"""
    project.change()
    took, lines = project.time("vipctl rollout")
    ends = [next(when for when, line in lines if line.startswith(words)) for words in PARTS.values()]
    figures = {"rollout": took, **{part: end - begin for part, begin, end in zip(PARTS, [0, *ends], ends)}}
    in_docker = project.time_in_docker()
    figures |= {word: in_docker[word] for word in CALLS}
    figures["beyond"] = took - WATCH - figures["drain"]
    figures["own"] = figures["beyond"] - in_docker.total()
    project.settle()

    project.change()
    figures["up"], _ = project.time("docker compose up -d")
    project.settle()

    figures["unchanged"], lines = project.time("vipctl rollout")
    assert [line for _, line in lines] == ["Nothing has changed.\n"], lines
    figures["dry run"], _ = project.time("docker compose --dry-run up -d")
    return figures


def measure(project, n_runs):
    project.change()
    project.time("docker compose up -d")
    project.settle()
    runs, loads = [], []
    for _ in range(n_runs):
        runs.append(one_run(project))
        loads.append(os.getloadavg()[0])
        print(f"{project.name}, load {loads[-1]:.1f}:", ", ".join(f"{k} {v:.2f}" for k, v in runs[-1].items()),
              file=sys.stderr, flush=True)

    def median(name):
        return statistics.median(run[name] for run in runs)

    def spread(name):
        return f"{median(name):.2f} s ({min(r[name] for r in runs):.2f} to {max(r[name] for r in runs):.2f})"
    print(f"\n{len(project.names)} services, {n_runs} runs, load {min(loads):.1f} to {max(loads):.1f}")
    print(f"vipctl rollout: {spread('rollout')}")
    print("    its parts:", ", ".join(f"{part} {median(part):.2f} s" for part in PARTS))
    print("    in docker's commands:", ", ".join(f"{word} {median(word):.2f} s" for word in CALLS))
    print(f"    outside these, the watch and the drain: {spread('own')}")
    print(f"docker compose up -d: {spread('up')}")
    print(f"vipctl rollout without changes: {spread('unchanged')}")
    print(f"docker compose --dry-run up -d: {spread('dry run')}")
    guest.verdict("a rollout, beyond its watch and drain", median("beyond"), MAY_ADD, " s", at_least=False)
    guest.verdict("one without changes, beyond the dry run", median("unchanged") - median("dry run"),
                  MAY_ADD_UNCHANGED, " s", at_least=False)


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("sizes", nargs="*", type=int, default=[3, 30], metavar="SERVICES", help="default: 3 30")
    parser.add_argument("--runs", type=int, default=3, help="default: 3")
    args = parser.parse_args()
    if min(args.runs, *args.sizes) < 1:
        parser.error("the numbers must be 1 or more")
    for name in "docker", "compose":
        if f"VIPD_{name.upper()}" not in os.environ:
            os.environ[f"VIPD_{name.upper()}"] = subprocess.run(
                [guest.REPO / "tests" / "lib" / "get_program", name], text=True, stdout=subprocess.PIPE).stdout.strip()
    guest.enter("native", 1800)
    try:
        where("compose")
        with Cluster(nodes=2, vipd_options=OPTIONS) as cluster:
            host, client = cluster.nodes
            host.run("ip route del default")
            with Docker(host) as docker:
                cluster.vipd_options.update(key_file=cluster.new_key(), contacts=host.address)
                host.start_vipd(**docker.options())
                client.start_vipd(services_dir=client.dir)
                cluster.wait_members(cluster.nodes)
                projects = [Timed(docker, client, n) for n in dict.fromkeys(args.sizes)]
                print(f"Docker {docker.api('/version')['Version']} with the storage driver vfs,",
                      docker.docker("compose", "version"), flush=True)
                for project in projects:
                    measure(project, args.runs)
                    project.time("docker compose down")
    except Unavailable as e:
        print(f"skipped: {e}")
        sys.exit(77)


if __name__ == "__main__":
    main()
