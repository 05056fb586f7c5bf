#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""The share of visits that fail while servers of a site answer 500, beside HAProxy and Caddy. As root.

Each proxy has its defaults, and then its own rule against such servers. All get 20 requests a second at the same time.
The three servers have no health check, and begin to fail after some healthy seconds."""
import concurrent.futures
import http.client
import http.server
import os
import subprocess
import sys
import threading
import time

import guest
from bench_https import DEFAULTS, start_haproxy

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
RATE, HEALTHY_S, FAILING_S = 20, 5, 35
# Whether a server, by its number, fails a request for a path. Visitors ask for five paths in turn.
STORIES = {"one server fails": lambda i, path: i == 0, "two fail": lambda i, path: i < 2,
           "one page fails on all": lambda i, path: path == "/0"}
HAPROXY = {"defaults": "", "observe": " check observe layer7 error-limit 10 on-error mark-down"}
CADDY = {"defaults": "", "passive": " {\nfail_duration 30s\nunhealthy_status 5xx\n}"}


class App(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(500 if self.server.fails(self.path) else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def serve(node, port, fails):
    from namespace import inside
    with inside(node.netns):
        server = http.server.ThreadingHTTPServer((node.address, port), App)
    server.fails = fails
    threading.Thread(target=server.serve_forever, daemon=True).start()


def status(connection, host, path="/1"):
    connection.sendall(f"GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n".encode())
    response = http.client.HTTPResponse(connection)
    response.begin()
    response.read()
    return response.status


def is_served(sites, node, host):
    with sites.connect(host=host, at=node) as connection:
        return status(connection, host) == 200


def visit(sites, node, host, fails_at):
    """Returns the percentage of failed visits from `fails_at` on."""
    failed = []
    with sites.connect(host=host, at=node) as connection:
        for i in range(-HEALTHY_S * RATE, FAILING_S * RATE):
            time.sleep(max(0, fails_at + i / RATE - time.monotonic()))
            failed.append(status(connection, host, f"/{i % 5}") != 200)
    assert time.monotonic() < fails_at + FAILING_S + 1, "the machine is too busy for this rate"
    return 100 * sum(failed[HEALTHY_S * RATE:]) / (FAILING_S * RATE)


def start_proxies(sites, servers):
    """Returns {(story, proxy): (node, host)}. `servers` has the ports of each story."""
    _, _, caddy, haproxy = sites.cluster.nodes
    offers, ways, caddy_sites = sites.private.dir / "offers", {}, {}
    config = DEFAULTS + (f"frontend site\n bind :443 ssl crt {sites.secrets}/wild.pem\n"
                         " use_backend %[req.hdr(host)]\n")
    offers.mkdir(exist_ok=True)
    for k, (story, ports) in enumerate(servers.items()):
        backends = [f"{sites.private.address}:{port}" for port in ports]
        (offers / f"s{k}.conf").write_text("".join(f"[s{port}]\nvip = s{k}:80\nport = {port}\n" for port in ports))
        ways[story, "vipd"] = sites.public, f"s{k}.example.com"
        for name, options in HAPROXY.items():
            host = f"{name}{k}.example.com"
            config += f"backend {host}\n" + "".join(f" server s{i} {b}{options}\n" for i, b in enumerate(backends))
            ways[story, f"HAProxy, {name}"] = haproxy, host
        for name, options in CADDY.items():
            host = f"{name}{k}.example.com"
            caddy_sites[host] = " ".join(backends) + options
            ways[story, f"Caddy, {name}"] = caddy, host
    start_haproxy(haproxy, "plain", config)
    sites.start_caddy(caddy, caddy_sites)
    for k in range(len(servers)):
        sites.expose(f"s{k}:80", f"s{k}.example.com")
    return ways


def main():
    os.environ.setdefault("VIPD_CADDY", subprocess.run([guest.REPO / "tests/lib/get_program", "caddy"], check=True,
                                                       text=True, stdout=subprocess.PIPE).stdout.strip())
    guest.enter("native", timeout=600)
    from cluster import Cluster, wait_until
    from sites import Sites
    with Cluster(nodes=4) as cluster:
        sites, fails_at = Sites(cluster).start(), float("inf")
        servers = {story: range(8000 + 3 * k, 8003 + 3 * k) for k, story in enumerate(STORIES)}
        for story, fails in STORIES.items():
            for i, port in enumerate(servers[story]):
                serve(sites.private, port, lambda path, f=fails, i=i: time.monotonic() >= fails_at and f(i, path))
        ways = start_proxies(sites, servers)
        for node, host in ways.values():
            wait_until(lambda node=node, host=host: is_served(sites, node, host), f"{host} is served")
        fails_at = time.monotonic() + HEALTHY_S
        with concurrent.futures.ThreadPoolExecutor(len(ways)) as pool:
            failed = dict(zip(ways, pool.map(lambda way: visit(sites, *way, fails_at), ways.values())))
    proxies = dict.fromkeys(proxy for _, proxy in ways)
    print(f"{'% of visits that fail':22}" + "".join(f"{proxy:>19}" for proxy in proxies))
    for story in STORIES:
        print(f"{story:22}" + "".join(f"{failed[story, proxy]:19.0f}" for proxy in proxies))


if __name__ == "__main__":
    main()
