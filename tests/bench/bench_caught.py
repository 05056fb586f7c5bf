#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""Look-ups that the kernel catches on their way to another name server, beside a dnsmasq on the same host.

As root, in a kernel with NAT. dnsperf shares the processor with the server. With VIPD_KERNEL=stock the clock counts
instructions, and does not overrate system calls."""
import re
import statistics
import sys

import beside
import guest
from beside import PATIENCE, THIS

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
from cluster import wait_until  # noqa: E402

ROUNDS = 5
# Nobody has the first address.
SERVERS = {"caught": "10.0.0.254", "asked directly": "127.0.0.61", "dnsmasq": "127.0.0.62"}


def rate(node, server):
    said = node.run(["dnsperf", "-s", server, "-d", node.dir / "queries", "-l", "1", "-q", "100"]).stdout
    assert re.search(r"Queries lost:\s+0 ", said) and re.search(r"NOERROR \d+ \(100", said), said
    return float(re.search(r"Queries per second:\s+([\d.]+)", said)[1])


def measure(hosts, n):
    [node], names = hosts.nodes, [f"app{i}.vip.internal" for i in range(n)]
    (node.dir / "queries").write_text("".join(f"{name} A\n" for name in names))
    (node.dir / "hosts").write_text("".join(f"11.0.0.1 {name}\n" for name in names))
    node.spawn("dnsmasq", [
        "dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--pid-file=",
        "--user=root", f"--addn-hosts={node.dir}/hosts", f"--listen-address={SERVERS['dnsmasq']}", "--bind-interfaces"])
    hosts.start(node, "".join(f"[app{i}]\nvip = app{i}:80\n" for i in range(n)), check_listening="no")
    for server in SERVERS.values():
        wait_until(lambda server=server: node.run(["dig", "+short", "+tries=1", f"@{server}", names[-1]],
                                                  check=False).stdout[:1] == "1", f"{server} answers", PATIENCE)
    rounds = [{name: rate(node, server) for name, server in SERVERS.items()} for _ in range(ROUNDS)]
    print(f"{n:5}" + "".join(f"{statistics.median(r[name] for r in rounds):16.0f}" for name in SERVERS)
          + f"{statistics.median(r['caught'] / r['dnsmasq'] for r in rounds):20.2f}", flush=True)


def main():
    guest.enter(timeout=900)
    print("names" + "".join(f"{name:>16}" for name in SERVERS) + "    caught : dnsmasq")
    for n in 30, 300:
        with beside.Hosts(THIS, 1) as hosts:
            measure(hosts, n)


if __name__ == "__main__":
    main()
