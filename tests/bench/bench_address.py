#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""For how long no client is served when a pool's address moves, beside an address of keepalived on the same two hosts.

    bench_address.py [ROUNDS]

keepalived has its defaults, and a higher priority on the holder. It is stopped where vipd is drained or says goodbye.
"""
import concurrent.futures
import contextlib
import os
import pathlib
import shutil
import socket
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from cluster import Cluster, wait_until  # noqa: E402
from namespace import inside  # noqa: E402
from public import expose_on_two  # noqa: E402

ADDRESSES = {"vipd": "10.0.0.50", "keepalived": "10.0.0.51"}
VRRP = """vrrp_instance site {{
    interface eth0
    virtual_router_id 51
    priority {priority}
    virtual_ipaddress {{
        {address}/32
    }}
}}
"""


def answers(client, address):
    """HAProxy has its health URL at all addresses."""
    with contextlib.suppress(OSError), inside(client.netns), socket.create_connection((address, 9090), 0.02) as s:
        s.sendall(b"GET /_haproxy_health_check HTTP/1.0\r\n\r\n")
        return s.recv(99).startswith(b"HTTP/")


def longest_gap(client, address, seconds):
    times = [time.monotonic()]
    while time.monotonic() < times[0] + seconds:
        if answers(client, address):
            times.append(time.monotonic())
        time.sleep(0.005)
    return max(b - a for a, b in zip(times, times[1:] + [time.monotonic()]))


def start_keepalived(node, priority):
    file = node.dir / "keepalived"
    file.write_text(VRRP.format(priority=priority, address=ADDRESSES["keepalived"]))
    return node.spawn(f"keepalived-{node.name}", ["keepalived", "--dont-fork", "--vrrp", f"--use-file={file}",
                                                  f"--pid={file}.pid", f"--vrrp_pid={file}.vrrp"])


def measure(event, delay):
    with Cluster(nodes=3) as cluster, concurrent.futures.ThreadPoolExecutor() as threads:
        holder, standby = expose_on_two(cluster, ADDRESSES["vipd"])
        keepalived = start_keepalived(holder, 150)
        start_keepalived(standby, 100)
        wait_until(lambda: answers(cluster.master, ADDRESSES["keepalived"]), "keepalived has its address")
        gaps = [threads.submit(longest_gap, cluster.master, a, 7) for a in ADDRESSES.values()]
        time.sleep(1 + delay)
        if event == "power cut":
            cluster.cut(holder)
        else:
            threads.submit(keepalived.stop)
            holder.vipctl("drain" if event == "drain" else "goodbye", json=False)
        if event == "shutdown":
            cluster.cut(holder)
        return [gap.result() for gap in gaps]


def main():
    if os.geteuid() or not shutil.which("keepalived"):
        print("skipped: it needs root, and tools/deps bench")
        return 77
    rounds = int(sys.argv[1]) if sys.argv[1:] else 3
    for event in "power cut", "drain", "shutdown":
        # The rounds spread over the second between two advertisements of keepalived.
        ours, theirs = zip(*(measure(event, (i + 0.5) / rounds) for i in range(rounds)))
        a, b = statistics.median(ours), statistics.median(theirs)
        print(f"{event}: vipd {a:.2f} s (worst {max(ours):.2f}), keepalived {b:.2f} s (worst {max(theirs):.2f}), "
              f"ratio {a / b:.2f}", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
