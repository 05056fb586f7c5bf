#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""Whether a cost grows faster than its input. Each row has milliseconds at a usual size and at ten times that.

As root. vipd has no kernel, HAProxy is real, and Docker is a stand-in. A repeated step gives its median."""
import argparse
import contextlib
import json
import re
import socket
import statistics
import struct
import sys
import time

import beside
import guest
from beside import THIS
from usage import Sample

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
from caught import query  # noqa: E402
from cluster import wait_until  # noqa: E402
from containers_standin import FIRST_PORT, Containers, start_mirror  # noqa: E402
from namespace import inside  # noqa: E402
from public import make_autocert, start_haproxy  # noqa: E402

PATIENCE = 30
POOL = {"name": "edge", "haproxyGroups": ["traefik"], "haproxy": {"frontends": [{"bindPort": 80, "protocol": "HTTP"}]}}


def median_ms(function, runs=5):
    took = []
    for _ in range(runs):
        began = time.monotonic()
        function()
        took.append(time.monotonic() - began)
    return 1000 * statistics.median(took)


def command_ms(node, *words, says=""):
    def run():
        done = node.vipctl(*words, json=False, check=False)
        assert says in done.stdout, done
    return median_ms(run)


@contextlib.contextmanager
def processor_ms(figures, name, process):
    before = Sample([process])
    yield
    figures[name] = 1000 * (Sample([process]).seconds - before.seconds)


def wait_verdicts(node, verdict, n):
    def has_all():
        return [v["verdict"] for v in node.api("/v1/table")] == [verdict] * n
    wait_until(has_all, f"{n} VIPs are {verdict}", PATIENCE, 1)


def all_instances(hosts, n):
    [node] = hosts.nodes
    hosts.start(node, "".join(f"[i{i}]\nvip = web:80\naddress = 10.9.0.{i + 1}\n" for i in range(n)),
                dns_listen="127.0.0.61", check_listening="no")
    wait_until(lambda: node.status()["dns"]["known"], "vipd has its names", PATIENCE)
    with inside(node.netns):
        server = socket.create_connection(("127.0.0.61", 53), PATIENCE)

    def count_answers(name):
        message = query(name)
        server.sendall(struct.pack(">H", len(message)) + message)
        size, = struct.unpack(">H", server.recv(2, socket.MSG_WAITALL))
        return struct.unpack_from(">H", server.recv(size, socket.MSG_WAITALL), 6)[0]
    with server:
        wait_until(lambda: count_answers("web.all.vip.internal") == n, "the name lists all", PATIENCE)
        return {f"look-up of {name} by TCP": median_ms(lambda name=name: count_answers(f"{name}.vip.internal"), 200)
                for name in ("web", "web.all")}


def waiting(hosts, n):
    """`vipctl wait` names one backend, or a tenth of all."""
    [node] = hosts.nodes
    ports = range(FIRST_PORT, FIRST_PORT + n)
    start_mirror(node, ports[-1])
    hosts.start(node, "".join(f"[s{port}]\nvip = s{port}:{port}\n" for port in ports))
    wait_verdicts(node, "ok", n)
    return {"wait for one": command_ms(node, "wait", f":{ports[-1]}", says="Ready"),
            "wait for a tenth": command_ms(node, "wait", *(f":{port}" for port in ports[::10]), says="Ready")}


def events(hosts, n):
    """Each task has 100 VIPs. All have one port, which closes."""
    [node] = hosts.nodes
    server = node.spawn("server", [sys.executable, guest.REPO / "tests/standin/mirror.py", FIRST_PORT, FIRST_PORT])
    task = {"id": "t", "name": "t", "framework_id": "f", "slave_id": "s", "state": "TASK_RUNNING"}
    tasks = [task | {"id": f"t{i}", "discovery": {"ports": {"ports": [{
        "number": FIRST_PORT, "protocol": "tcp",
        "labels": {"labels": [{"key": f"VIP_{k}", "value": f"/app{i + k}:80"} for k in range(100)]}}]}}}
        for i in range(0, n, 100)]
    (node.dir / "state.json").write_text(json.dumps({
        "frameworks": [{"id": "f", "name": "marathon", "tasks": tasks}],
        "slaves": [{"id": "s", "hostname": node.address, "pid": f"slave(1)@{node.address}:5051"}]}))
    hosts.start(node, source=f"file:{node.dir}/state.json")
    wait_verdicts(node, "ok", n)
    server.kill()
    last = f"app{n - 1}.marathon"
    wait_until(lambda: "down" in node.vipctl("events", last, json=False).stdout, "the outage is told", PATIENCE, 1)
    return {"events of one name": command_ms(node, "events", last, says="down"),
            "events of all": command_ms(node, "events", says="down"),
            "status": command_ms(node, "status", says="down")}


def site_labels(name):
    router, middleware = f"traefik.http.routers.{name}.", f"traefik.http.middlewares.{name}-"
    return {router + "rule": f"Host(`{name}.test`) && PathPrefix(`/api`)",
            router + "middlewares": f"{name}-strip,{name}-head,{name}-move",
            middleware + "strip.stripprefix.prefixes": "/api",
            middleware + "head.headers.customResponseHeaders.X-Site": name,
            middleware + "move.redirectregex.regex": "^http://[^/]+/old/(.*)",
            middleware + "move.redirectregex.replacement": f"http://{name}.test/new/${{1}}",
            f"traefik.http.services.{name}.loadbalancer.server.port": "PORT"}


def sites(hosts, n):
    """Each container has a router with three middlewares."""
    [node], figures = hosts.nodes, {}
    folder, docker = node.dir / "ingress", Containers(node, "docker")
    folder.mkdir()
    make_autocert(node, folder)
    start_mirror(node, FIRST_PORT + n)
    vipd = hosts.start(node, ingress_public="yes", ingress_dir=folder, **docker.options())
    haproxy = start_haproxy(node, folder)
    (node.dir / "pool.json").write_text(json.dumps(POOL))
    node.vipctl("pool", "create", str(node.dir / "pool.json"), json=False)

    def run(count):
        docker.run({f"s{i}": site_labels(f"s{i}") for i in range(count)})
        wait_until(lambda: f"x-site: s{count - 1}" in hosts.master.run(
            ["curl", "-sim", "20", "--connect-to", f"::{node.address}:", f"http://s{count - 1}.test/api/"],
            check=False).stdout, "the last site is served", PATIENCE, 0.05)
    with processor_ms(figures, "vipd's work until all are served", vipd):
        run(n)
    time.sleep(5)
    figures["one more is served"] = median_ms(lambda: run(n + 1), 1)
    time.sleep(3)
    with processor_ms(figures, "HAProxy's work for 5,000 requests", haproxy):
        said = hosts.master.run(["h2load", "--h1", "-n", "5000", "-c", "4", f"--connect-to={node.address}:80",
                                 f"http://s{n}.test/api/"]).stdout
    assert re.search(r"\b5000 2xx", said), said
    with processor_ms(figures, "vipd's work in 5 idle seconds", vipd):
        time.sleep(5)
    figures["status"] = command_ms(node, "status", says="OK")
    figures["why"] = command_ms(node, "why", f"http://s{n}.test/api/")
    return figures


def crashes(hosts, n):
    [node], figures = hosts.nodes, {}
    docker = Containers(node, "docker")
    start_mirror(node, FIRST_PORT + n)
    docker.run({f"s{i}": {"vipd.vip": f"s{i}:PORT"} for i in range(n)})
    vipd = hosts.start(node, **docker.options())
    wait_verdicts(node, "ok", n)
    with processor_ms(figures, "vipd's work until all are down", vipd):
        docker.crash_all()
        wait_verdicts(node, "down", n)
    time.sleep(3)
    with processor_ms(figures, "vipd's work in 5 idle seconds", vipd):
        time.sleep(5)
    for words in ["status"], ["vips"], ["events"], ["doctor"], ["why", "s1"]:
        figures[words[0]] = command_ms(node, *words)
    return figures


# Each with what it counts, and the usual number of that.
ROWS = {"all": (all_instances, "instances", 20), "wait": (waiting, "services", 25), "events": (events, "VIPs", 1000),
        "sites": (sites, "sites with middlewares", 8), "crashes": (crashes, "crashed containers", 25)}


def measure(function, n):
    with beside.Hosts(THIS, 1) as hosts:
        hosts.vipd_options["ipv6"] = "no"
        return function(hosts, n)


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("rows", nargs="*", metavar="ROW", help=f"{', '.join(ROWS)} (default: all)")
    names = parser.parse_args().rows or ROWS
    guest.enter("native", 900)
    for function, noun, n in map(ROWS.get, names):
        small, large = measure(function, n), measure(function, 10 * n)
        print(f"{noun:46}{n:9}{10 * n:9}    ratio")
        for name, ms in small.items():
            print(f"  {name:44}{ms:9.2f}{large[name]:9.2f}{large[name] / ms:9.1f}", flush=True)


if __name__ == "__main__":
    main()
