#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""Requests per second by HTTPS through a site of `vipctl expose`, beside Caddy and a plain HAProxy with the same
certificate and backend. The three are taken in turns, and a ratio is the median of the rounds' own ratios. Then the
memory of both HAProxys, with many clients that wait."""
import contextlib
import os
import pathlib
import re
import resource
import statistics
import subprocess
import sys
import time

import guest

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
ROUNDS = int(os.environ.get("VIPD_BENCH_ROUNDS") or 6)
CLIENTS = 1000
DEFAULTS = "defaults\n mode http\n timeout connect 3s\n timeout client 60s\n timeout server 60s\n"
# So quick that the proxies decide. At /wait it is silent.
BACKEND = DEFAULTS + """ timeout tarpit 60s
frontend app
 bind :8080
 http-request tarpit if { path /wait }
 http-request return status 200 content-type text/plain string hello
"""
PLAIN = DEFAULTS + """listen site
 bind :443 ssl crt {certificate} alpn h2,http/1.1
 option forwardfor
 server app {backend} check
"""


def start_haproxy(node, name, text):
    (node.dir / f"{name}.cfg").write_text(text)
    return node.spawn(name, ["haproxy", "-f", node.dir / f"{name}.cfg"])


def per_second(sites, node, options):
    said = sites.client.run(["h2load", "-D", "1", "-c", "16", f"--connect-to={node.address}:443", *options,
                             "https://shop.example.com/"]).stdout
    assert re.search(r" 0 failed, 0 errored", said) and re.search(r" 0 4xx, 0 5xx", said), said
    return float(re.search(r"([\d.]+) req/s", said)[1])


def compare(sites, nodes, what, options):
    rates = {name: [] for name in nodes}
    for i in range(ROUNDS):
        for name in list(nodes)[::1 if i % 2 else -1]:
            rates[name].append(per_second(sites, nodes[name], options))
    print(f"{what}: " + ", ".join(f"{name} {statistics.median(r):.0f}/s" for name, r in rates.items()))
    for other, target in ("Caddy", 1.5), ("HAProxy", 0.9):
        ratio = statistics.median(a / b for a, b in zip(rates["vipd"], rates[other]))
        if "GET" in what:
            guest.verdict(f"  against {other}", ratio, target)
        else:
            print(f"  against {other}: {ratio:.2f}")


def memory(node):
    """kB of its largest HAProxy."""
    from cluster import netns_pids
    texts = [pathlib.Path(f"/proc/{pid}/status").read_text() for pid in netns_pids(node.netns)]
    return max(int(re.search(r"RssAnon:\s*(\d+)", t)[1]) for t in texts if t.startswith("Name:\thaproxy"))


def weigh(sites, name, node):
    before = memory(node)
    with contextlib.ExitStack() as stack:
        for _ in range(CLIENTS):
            s = stack.enter_context(sites.connect(at=node))
            s.sendall(b"GET /wait HTTP/1.1\r\nHost: shop.example.com\r\nCookie: " + b"x" * 4000 + b"\r\n\r\n")
        time.sleep(1)
        print(f"{name}: {(memory(node) - before) / CLIENTS:.0f} kB for each of {CLIENTS} requests that wait")


def main():
    os.environ.setdefault("VIPD_CADDY", subprocess.run([guest.REPO / "tests/lib/get_program", "caddy"], check=True,
                                                       text=True, stdout=subprocess.PIPE).stdout.strip())
    guest.enter("native", timeout=600)
    from cluster import Cluster, wait_until
    from sites import SHOP, Sites
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with Cluster(nodes=4) as cluster:
        sites = Sites(cluster).start()
        backend, body = f"{sites.private.address}:8080", cluster.dir / "body"
        nodes = {"vipd": sites.public, "Caddy": cluster.nodes[2], "HAProxy": cluster.nodes[3]}
        body.write_text("x" * 500)
        start_haproxy(sites.private, "app", BACKEND)
        sites.vipctl("offer", "web:8080", f"--dir={sites.private.dir}/offers")
        sites.expose("web:8080", SHOP)
        sites.start_caddy(nodes["Caddy"], {SHOP: backend})
        start_haproxy(nodes["HAProxy"], "plain", PLAIN.format(certificate=sites.secrets / "wild.pem", backend=backend))
        for name, node in nodes.items():
            wait_until(lambda: sites.curl("/", at=node).status == 200, f"{name} serves")
        for name in "vipd", "HAProxy":
            weigh(sites, name, nodes[name])
        for method, data in ("GET", []), ("POST", ["-d", body]):
            for version, options in ("HTTP/1.1", ["--h1"]), ("HTTP/2", ["-m", "4"]):
                compare(sites, nodes, f"{method} by {version}", options + data)


if __name__ == "__main__":
    main()
