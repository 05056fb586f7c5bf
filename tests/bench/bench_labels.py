#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""How long labels can keep vipd from answering, on the node that publishes the table and on one that follows. Each case
is within one framework's budget. As root; the vipds have no kernel.

    bench_labels.py [CASE]...
"""
import json
import pathlib
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from masters import Masters  # noqa: E402
from overlay import Overlay, wait_until  # noqa: E402

ASKER = pathlib.Path(__file__).resolve().parents[1] / "lib" / "asker.py"

# The labels of each task.
CASES = {
    "one-task": lambda: [[f"/n{k}:80" for k in range(1000)]],
    "names": lambda: [[f"/n{i}:80"] for i in range(25000)],
    "labels": lambda: [[f"/n{k}:80" for k in range(1000)]] * 130,
    "one-vip": lambda: [["/n:80"]] * 20000,
    "ports": lambda: [[f"1.2.3.9:{1 + 1000 * i + k}" for k in range(1000)] for i in range(25)],
    "refused": lambda: [[f"11.{i}.{k // 250}.{k % 250}:80" for k in range(1000)] for i in range(25)],
    "malformed": lambda: [[f"/n{i}-{k}" for k in range(1000)] for i in range(25)],
    "deep-names": lambda: [[f"/{'a.' * 100}n{i}-{k}:80" for k in range(1000)] for i in range(25)],
}


def publish(m, tasks):
    m.document = m.make_document(0)
    for i, labels in enumerate([["/web:80"]] + tasks):
        task = m.task(f"many{i}", i % 2, "")
        [port] = task["discovery"]["ports"]["ports"]
        port["number"] = 2000 + i
        port["labels"]["labels"] = [{"key": f"VIP_{k}", "value": label} for k, label in enumerate(labels)]
        m.document["frameworks"][0]["tasks"].append(task)
    m.lead(m.nodes[0])


def slowest_answers(overlay, m, tasks):
    askers = [subprocess.Popen(["nsenter", f"--net=/run/netns/{n.netns}", sys.executable, ASKER,
                                "web.marathon.l4lb.thisdcos.directory", n.socket], stdout=subprocess.PIPE)
              for n in overlay.nodes]
    try:
        publish(m, tasks)
        time.sleep(4)  # two polls, and a drain

        def settled():
            leader, follower = (n.get("/v1/status") for n in overlay.nodes)
            return (leader["publisher"]["version"] == follower["publisher"]["version"]
                    and leader["kernel"]["in_sync"] and follower["kernel"]["in_sync"])
        wait_until(settled, "both have the table", 120)
    finally:
        for asker in askers:
            asker.terminate()
    took = [json.loads(asker.communicate()[0].splitlines()[-1]) for asker in askers]
    return "".join(f"{1e3 * max(t[what]):9.0f}" for t in took for what in ("name", "status"))


def main():
    print(f"{'slowest answer in ms':26}{'publisher':>18}{'follower':>18}\n{'':26}" + f"{'name':>9}{'status':>9}" * 2)
    for case in sys.argv[1:] or CASES:
        tasks = CASES[case]()
        with Overlay(2, log_level="notice", dns_listen="127.0.0.61", drain_timeout="1s") as o, Masters(o, 1) as m:
            publish(m, [])
            o.start(**m.options)
            m.wait_modes(o.nodes[0])
            m.wait_all_hold(0)
            more = tasks + [["/more:80"]]
            for what, now in ("they come", tasks), ("one more", more), ("no change", more), ("they go", []):
                print(f"{case:12}{what:14}{slowest_answers(o, m, now)}", flush=True)


if __name__ == "__main__":
    main()
