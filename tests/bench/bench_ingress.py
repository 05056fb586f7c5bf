#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""HTTP requests through a pool, beside a plain HAProxy whose configuration names the same tasks: requests per second,
latency, HAProxy's processor time per request, and what clients notice when a task is replaced.

The two are taken in turns for many short rounds, and the ratio is the median of the rounds' own ratios, so that what else
happens on the machine hits both alike. A round takes each of them twice, in both orders: on a busy machine the first one is faster,
because the scheduler favours those who have slept. The plain HAProxy is told of the new task by another configuration and a reload, at
the moment when the task listens, which is sooner than any program could know."""
import os
import signal
import statistics
import sys
import time

import guest

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
ROUNDS = int(os.environ.get("VIPD_BENCH_ROUNDS") or 10)
SECONDS = 0.6
REPLACEMENTS = 5
APP = "/bench"

PLAIN = """
global
  log stderr format short daemon
defaults
  mode http
  option forwardfor
  option redispatch
  retries 3
  timeout connect 3s
  timeout client 60s
  timeout server 60s
frontend bench
  bind 0.0.0.0:80
  default_backend bench
backend bench
  balance roundrobin
"""

POOL = """{"name": "bench", "role": "*", "haproxy": {
  "frontends": [{"bindPort": 80, "linkBackend": {"defaultBackend": "bench"}}],
  "backends": [{"name": "bench", "services": [{"marathon": {"serviceID": "/bench"}}]}]}}"""


class Pool:
    """HAProxy as vipd runs it."""
    name = "vipd's pool"

    def __init__(self, cluster, node):
        from cluster import wait_until
        folder, document = node.dir / "ingress", cluster.dir / "pool.json"
        folder.mkdir()
        document.write_text(POOL)
        self.node = node
        node.start_vipd(kernel="none", key_file=cluster.new_key(), ingress_dir=folder, ingress_role="*")
        wait_until((folder / "config" / "global.cfg").exists, "vipd has written HAProxy's configuration")
        self.haproxy = node.spawn("pool", ["haproxy", "-W", "-S", f"{folder}/master.sock,mode,600", "-f", folder / "config"])
        self.haproxy.wait_listening(folder / "haproxy.sock")
        assert node.vipctl("pool", "create", str(document), json=False).returncode == 0

    def follow(self, tasks):
        pass


class Plain:
    name = "plain HAProxy"

    def __init__(self, cluster, node):
        self.node, self.config, self.haproxy = node, cluster.dir / "plain.cfg", None

    def follow(self, tasks):
        self.config.write_text(PLAIN + "".join(
            f"  server t{i} {t['address']}:{t['ports'][0]} check\n" for i, t in enumerate(tasks)))
        if self.haproxy:
            os.kill(self.haproxy.pid, signal.SIGUSR2)
        else:
            self.haproxy = self.node.spawn("plain", ["haproxy", "-W", "-f", self.config])


def processor_time(node):
    """Of all processes of this node's HAProxy so far, in seconds."""
    from cluster import netns_pids
    ticks = 0
    for pid in netns_pids(node.netns):
        with open(f"/proc/{pid}/stat") as f:
            name, _, fields = f.read().rpartition(") ")
        if name.endswith("(haproxy"):
            ticks += sum(int(t) for t in fields.split()[11:13])
    return ticks / os.sysconf("SC_CLK_TCK")


def served_by(client, way, tasks):
    """Whether just these tasks answer."""
    from cluster import Failure, says
    try:
        return {says(a)["pid"] for a in client.ask(f"{way.node.address}:80", 2 * len(tasks))} == {t["pid"] for t in tasks}
    except Failure:
        return False


def measure(client, ways):
    reports, spent = {way: [] for way in ways}, {way: processor_time(way.node) for way in ways}
    for _ in range(ROUNDS):
        for way in ways + ways[::-1]:
            reports[way].append(client.load(f"{way.node.address}:80", connections=16, duration=SECONDS).wait())
    for way in ways:
        requests = sum(r["requests"]["answered"] for r in reports[way])
        print(f"{way.name:14} {statistics.median(r['requests']['per_second'] for r in reports[way]):7.0f} requests/s   "
              f"latency {statistics.median(r['request_us']['p50'] for r in reports[way]):5.0f} us, "
              f"{statistics.median(r['request_us']['p99'] for r in reports[way]):6.0f} us at 99 %   "
              f"HAProxy needs {1e6 * (processor_time(way.node) - spent[way]) / requests:.1f} us "
              "of a processor per request   "
              f"{sum(r['failures']['total'] for r in reports[way])} failed")
    ours, theirs = ([a["requests"]["per_second"] + b["requests"]["per_second"]
                     for a, b in zip(reports[way][::2], reports[way][1::2])] for way in ways)
    return statistics.median(a / b for a, b in zip(ours, theirs))


def replace(cluster, client, ways):
    """A task ends without notice, and another one starts. Both HAProxys are under load."""
    from cluster import wait_until
    took, loads = {way: [] for way in ways}, {}
    for way in ways:
        loads[way] = client.load(f"{way.node.address}:80", connections=8, new=20, rate=400, duration=0)
    for n in range(1, REPLACEMENTS + 1):
        cluster.kill_task(cluster.tasks(APP)[0]["id"])
        wait_until(lambda: len(cluster.tasks(APP)) == 3, "another task runs")
        cluster.wait_listening(APP)
        tasks, began = cluster.tasks(APP), time.monotonic()
        for way in ways:
            way.follow(tasks)

        def follow(n=n, tasks=tasks, began=began):
            for way in [w for w in ways if len(took[w]) < n and served_by(client, w, tasks)]:
                took[way].append(time.monotonic() - began)
            return all(len(t) == n for t in took.values())
        wait_until(follow, "both have the new task", interval=0.005)
        time.sleep(0.5)
    for way in ways:
        report = loads[way].stop()
        print(f"{way.name:14} {REPLACEMENTS} tasks replaced: all tasks answer {1e3 * statistics.median(took[way]):.0f} ms after "
              f"the new one listens; {report['failures']['total']} of {report['requests']['sent']} requests failed")
    guest.verdict("the pool uses a new task after", 1e3 * statistics.median(took[ways[0]]), 300, " ms", at_least=False)


def main():
    guest.enter("native", timeout=300)
    from cluster import Cluster, wait_until
    with Cluster(nodes=3) as cluster:
        cluster.deploy(APP, instances=3, agents=[cluster.nodes[2].address], restart=True)
        ways = [Pool(cluster, cluster.nodes[0]), Plain(cluster, cluster.nodes[1])]
        for way in ways:
            way.follow(cluster.tasks(APP))
            wait_until(lambda way=way: served_by(cluster.master, way, cluster.tasks(APP)), f"{way.name} serves")
        guest.verdict("requests per second, against a plain HAProxy", measure(cluster.master, ways), 0.98)
        replace(cluster, cluster.master, ways)


if __name__ == "__main__":
    main()
