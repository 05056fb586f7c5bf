#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""How long an operator waits for vipctl, and its memory, with three hosts, beside the last release.

As root. Each host offers one service. Mesos' document adds the other VIPs, with one backend each. Each figure is the
median of five runs; the two releases take turns. VIPD_OLD names the vipd of the last release."""
import argparse
import contextlib
import json
import pathlib
import statistics
import sys
import time

import beside
import gen_state
import guest
from beside import LAST, PATIENCE, THIS

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
from cluster import HELLOWORLD, wait_until  # noqa: E402
from sites import Sites  # noqa: E402

RUNS = 5


def vipctl(hosts, *words):
    """Runs the command of the same build as vipd on the first node. Returns its seconds and its peak memory in MB."""
    node = hosts.nodes[0]
    program = pathlib.Path(hosts.vipd).parent.parent / "tools" / "vipctl"
    began = time.monotonic()
    done = node.run(["/usr/bin/time", "-f", "%M", program, f"--socket={node.socket}", *words], check=False)
    took = time.monotonic() - began
    assert done.returncode == 0 or words[0] in ("doctor", "vips") and done.returncode == 1, done
    return took, int(done.stderr.split()[-1]) / 1024


def wait_used(hosts):
    def is_used(node):
        vips = node.api("/v1/table?q=web.vip.internal")
        return vips and vips[0]["working"] == 3 and not node.api("/v1/drains")
    for node in hosts.nodes:
        wait_until(lambda node=node: is_used(node), "all three backends are used", PATIENCE, 0.2)


def write_state(hosts, n_vips):
    """Returns the setting `source` for so many VIPs, less the one that the hosts offer."""
    agents = [{**gen_state.agent(i), "hostname": n.address, "pid": f"slave(1)@{n.address}:5051"}
              for i, n in enumerate(hosts.nodes)]
    tasks = [gen_state.task(5 * i, agents, True, False) for i in range(n_vips - 1)]
    (hosts.dir / "state.json").write_text(json.dumps({"slaves": agents, "frameworks": [
        {"id": tasks[0]["framework_id"], "name": "marathon", "tasks": tasks}]}))
    return f"file:{hosts.dir}/state.json"


def set_up(hosts, n_vips):
    source = write_state(hosts, n_vips)
    for node in hosts.nodes:
        node.spawn(f"server-{node.name}", [HELLOWORLD, "-listen", ":80", "-host", node.address, "-say-string", "x"])
        hosts.start(node, "" if node is hosts.nodes[0] else "[web]\nvip = web:80\n",
                    offers_dir=node.dir / "offers", source=source)
    offer(hosts)
    wait_until(lambda: len({v["vip"] for v in hosts.nodes[0].api("/v1/table")}) == n_vips, "the table is whole",
               PATIENCE, 0.5)


def offer(hosts):
    vipctl(hosts, "offer", "web:80", f"--dir={hosts.nodes[0].dir}/offers")
    wait_used(hosts)


def withdraw(hosts):
    figures = vipctl(hosts, "withdraw", "--drain=30s", "web:80", f"--dir={hosts.nodes[0].dir}/offers")
    offer(hosts)
    return figures


def drain(hosts):
    figures = vipctl(hosts, "drain", "--wait", ":80")
    vipctl(hosts, "undrain", ":80")
    wait_used(hosts)
    return figures


ROWS = {"withdraw --drain": withdraw, "drain --wait": drain,
        **{name: lambda hosts, name=name: vipctl(hosts, name) for name in ("vips", "backends", "doctor")}}


def measure(n_vips):
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(beside.Hosts(contender, 3)) for contender in (THIS, LAST)]
        for hosts in clusters:
            set_up(hosts, n_vips)
        print(f"{n_vips} VIPs{THIS:>28}{LAST:>20}     ratio of the times")
        for name, row in ROWS.items():
            runs = [[row(hosts) for hosts in clusters] for _ in range(RUNS)]
            medians = [[statistics.median(run[i][k] for run in runs) for k in (0, 1)] for i in (0, 1)]
            print(f"  {name:18}" + "".join(f"{s:8.2f} s {mb:6.0f} MB" for s, mb in medians)
                  + f"{medians[0][0] / medians[1][0]:10.2f}")


def expose_in_a_row(contender, n_vips):
    """Returns the median seconds of the fourth and later ones. The public node has the contender's vipd."""
    with beside.Hosts(contender, 2) as hosts:
        hosts.vipd_options["source"] = write_state(hosts, n_vips)
        sites, times = Sites(hosts).start(program=hosts.vipd), []
        sites.run_app("web", 8080)
        for i in range(3 + RUNS):
            began = time.monotonic()
            sites.expose("web:8080", f"site{i}.example.com")
            times.append(time.monotonic() - began)
    return statistics.median(times[3:])


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--vips", type=lambda text: [int(n) for n in text.split(",")], default=[3, 10000])
    args = parser.parse_args()
    beside.enter()
    for n_vips in args.vips:
        measure(n_vips)
        new, old = (expose_in_a_row(contender, n_vips) for contender in (THIS, LAST))
        print(f"  {'expose, in a row':18}{new:8.2f} s{old:18.2f} s{new / old:20.2f}")


if __name__ == "__main__":
    main()
