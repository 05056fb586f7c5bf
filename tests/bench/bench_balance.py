#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""How many connections each backend gets, and how long clients wait: with this tree, the last release, and HAProxy's
leastconn; twelve hosts have IPVS's plain wlc in place of the last release. The three run at the same time, each with
backends of its own, and get the same requests.

    bench_balance.py [PART]...      as root; the parts are unequal, healthy, twelve, sites, restarts,
                                    cost and site-cost

VIPD_SEED chooses the requests. VIPD_OLD names the vipd of the last release."""
import collections
import concurrent.futures
import json
import os
import random
import select
import signal
import socket
import subprocess
import sys
import time

import beside
import usage
from beside import LAST, THIS

import balance_restarts
from cluster import BUILD, HELLOWORLD
from namespace import inside
from public import ask_haproxy
from sites import Sites

HAPROXY, PLAIN = "leastconn", "plain wlc"
CONTENDERS = THIS, LAST, HAPROXY
QUEUE_LOAD = BUILD / "tests/bench/queue-load"
SEED = int(os.environ.get("VIPD_SEED") or 1)
VIP, EVENTS = "10.200.0.1", "text/event-stream"

# `idle` connections stay open to it. `later` is its weight from the measurement on; with weight 0 it is not offered.
# `slow_ms` replaces `ms` after HEALTHY_S, since vipd holds back only a backend that has become slower.
Backend = collections.namedtuple("Backend", "ms workers weight status idle later slow_ms",
                                 defaults=[1000, 1, 200, 0, None, None])
HEALTHY_S = 60
# With `window`, the row also shows the last backend's share in the first so many seconds, and its greatest in any.
# `idle_type` is the media type that the idle connections ask for.
Row = collections.namedtuple("Row", "name rate backends window idle_type", defaults=[None, "*/*"])
FAILS = Backend(0, status=500)
ROWS = {
    "twelve": [
        Row("one turns ten times slower", 12, [Backend(100, 2)] * 2 + [Backend(100, 2, slow_ms=1000)]),
        Row("equal, at two thirds of their capacity", 12, [Backend(333, 2)] * 3)],
    "unequal": [
        Row("one turns ten times slower", 50, [Backend(25, 2)] * 2 + [Backend(25, 2, slow_ms=250)]),
        Row("one answers 500 at once", 20, [Backend(200)] * 2 + [FAILS]),
        Row("two answer 500 at once", 30, [Backend(400)] + [FAILS] * 2),
        Row("a canary rises from 1 to 10 %", 20, [Backend(20, weight=45)] * 2 + [Backend(20, later=10)], 5)],
    "healthy": [
        Row("equal, at two thirds of their capacity", 40, [Backend(100, 2)] * 3),
        Row("4, 2 and 1 workers", 40, [Backend(100, workers) for workers in (4, 2, 1)]),
        Row("one has an idle connection", 10, [Backend(50)] * 2 + [Backend(50, idle=1)]),
        Row("one has five more idle ones", 50, [Backend(200, idle=idle) for idle in (3, 3, 8)])],
    "sites": [
        Row("one is ten times slower", 20, [Backend(50, 2)] * 2 + [Backend(500, 2)]),
        Row("one answers 500 at once", 20, [Backend(100)] * 2 + [FAILS]),
        Row("equal and idle", 20, [Backend(20)] * 3),
        Row("equal, at two thirds of their capacity", 40, [Backend(100, 2)] * 3),
        Row("4, 2 and 1 workers", 28, [Backend(100, workers) for workers in (4, 2, 1)]),
        Row("a canary of 1 %", 20, [Backend(20, weight=45)] * 2 + [Backend(20)]),
        Row("10, 10 and 0 lasting connections", 20, [Backend(20, idle=10)] * 2 + [Backend(20, weight=0, later=1)]),
        Row("50 and 0 event streams, at 72 % of their capacity", 58,
            [Backend(50, 2, idle=50), Backend(50, 2, weight=0)], idle_type=EVENTS),
        Row("a newcomer", 40, [Backend(20)] * 2 + [Backend(20, weight=0, later=1)], 2)]}


def start_haproxy(node, name, text):
    file, control = node.dir / f"{name}.cfg", node.dir / f"{name}.sock"
    file.write_text(f"global\n nbthread 1\n maxconn 1500\n stats socket {control} level admin\nlisten all\n"
                    f" timeout connect 5s\n timeout client 1h\n timeout server 1h\n{text}")
    node.spawn(name, ["haproxy", "-db", "-f", file]).wait_listening(control)
    return control


class Service:
    """One row with one contender. The second node has the backends."""

    def __init__(self, hosts, number, row, folder):
        self.hosts, self.row, self.server = hosts, row, hosts.nodes[1]
        self.port, self.name = 8000 + 10 * number, f"s{number}.example.com"
        self.file = self.server.dir / folder / f"{number}.conf"
        self.client, self.target = hosts.nodes[0], (VIP, self.port)
        self.more_clients = []
        self.backends = [self.server.spawn(f"backend-{self.port + i}", [
            QUEUE_LOAD, "serve", f"{self.server.address}:{self.port + i}", i, b.ms, b.workers, b.status,
            b.slow_ms or b.ms]) for i, b in enumerate(row.backends)]
        if hosts.contender == PLAIN:
            self.program_plain()
            return
        if not hosts.vipd:
            self.target = self.client.address, self.port
            self.control = start_haproxy(self.client, self.name, f" bind :{self.port}\n balance leastconn\n" + "".join(
                f" server {i} {self.server.address}:{self.port + i}\n" for i in range(len(row.backends))))
        self.set_weights([b.weight for b in row.backends])

    def program_plain(self):
        """Each client host has the backends in an order of its own, as with vipd. That order decides ties."""
        service, lots = f"-t {VIP}:{self.port}", random.Random(SEED)
        lines = [f"-a {service} -r {self.server.address}:{self.port + i} -m -w {b.weight}\n"
                 for i, b in enumerate(self.row.backends)]
        for node in self.hosts.nodes:
            if node is not self.server:
                lots.shuffle(lines)
                node.run(f"ip route replace local {VIP} dev lo src {node.address} && ipvsadm -R",
                         input=f"-A {service} -s wlc\n" + "".join(lines))

    def turn_slow(self):
        for process, b in zip(self.backends, self.row.backends):
            if b.slow_ms:
                process.send(signal.SIGUSR1)

    def set_weights(self, weights):
        if not self.hosts.vipd:
            ask_haproxy(self.control, ";".join(f"set weight all/{i} {weight}" for i, weight in enumerate(weights)))
            return
        self.file.write_text("".join(f"[b{self.port + i}]\nvip = {VIP}:{self.port}\nport = {self.port + i}\n"
                                     f"weight = {weight}\n" for i, weight in enumerate(weights) if weight))

    def connect(self, percent):
        with inside(self.client.netns):
            s = self.hosts.programs.enter_context(socket.create_connection(self.target, 30))
        s.sendall(f"GET /{percent} HTTP/1.1\r\nHost: {self.name}\r\nAccept: {self.row.idle_type}\r\n\r\n".encode())
        return s

    def open_idle(self):
        """Connects until each backend has its number, and then closes the others."""
        missing, others = [b.idle for b in self.row.backends], []
        while max(missing) > 0:
            s = self.connect(0)
            backend = int(s.recv(999).split(b"by: ")[1].split()[0])
            missing[backend] -= 1
            others += [s] * (missing[backend] < 0)
        for s in others:
            s.close()

    def start_load(self):
        clients = [self.client, *self.more_clients]
        self.loads = [client.spawn(f"load-{self.port}-{i}", [
            QUEUE_LOAD, "ask", "%s:%d" % self.target, self.name, self.row.rate // len(clients),
            SEED * 10000 + self.port + 100 * i]) for i, client in enumerate(clients)]

    def figures(self, begin, end):
        for load in self.loads:
            assert load.running, load.output()[-200:]
        lines = (line.split() for load in self.loads for line in load.output().splitlines()[:-1])
        done = [(float(at) - begin, float(took), int(by)) for at, took, by in lines if begin <= float(at) < end]
        times, counts = sorted(took for _, took, _ in done), collections.Counter(by for *_, by in done)
        text = "shares" + "".join(f" {100 * counts[i] / len(done):4.1f}" for i in range(len(self.row.backends))) + " %"
        text += "".join(f", p{p} {1000 * times[len(times) * p // 100]:5.0f}" for p in (50, 90, 99))
        text += f" ms, {len(done)} ended, {counts[-1]} failed"
        if self.row.window:
            windows = collections.defaultdict(list)
            for at, _, by in sorted(done):
                windows[at // self.row.window].append(by == len(self.row.backends) - 1)
            shares = [100 * sum(w) / len(w) for w in windows.values()]
            text += f"; the last one in {self.row.window} s: {shares[0]:.0f} % at first, {max(shares):.0f} % at most"
        return text


def start_vips(hosts, rows):
    services = [Service(hosts, number, row, "services") for number, row in enumerate(rows)]
    first, server, *more_clients = hosts.nodes
    hosts.start(server, kernel="none")
    time.sleep(3)
    for client in first, *more_clients:
        hosts.start(client)
    for client in first, *more_clients:
        hosts.wait_working(client, len(rows))
    for service in services:
        service.more_clients = more_clients
        service.open_idle()
    return services


def start_sites(hosts, rows):
    """Another HAProxy, on the client's host, adds the TLS. It has a port for each row: with half of the source ports to
    one target in TIME_WAIT, the clients' connect() would take all processors."""
    sites = hosts.vipd and Sites(hosts).start(program=hosts.vipd)
    services = [Service(hosts, number, row, "offers") for number, row in enumerate(rows)]
    if sites:
        hosts.wait_working(sites.private, len(rows))
        start_haproxy(sites.client, "tls", f" mode http\n bind :8000-{services[-1].port}\n http-reuse always\n"
                                           f" server site {sites.public.address}:443 ssl verify none alpn h2\n")
        for service in services:
            sites.expose(f"{VIP}:{service.port}", service.name, status=None)
            service.client, service.target = sites.client, (sites.client.address, service.port)
    time.sleep(3)
    for service in services:
        for _ in range(sum(b.idle for b in service.row.backends)):
            service.connect(10**7)
    time.sleep(2)
    for service in services:
        if service.row.idle_type == EVENTS:  # Its load needs both backends, beyond the slow start.
            service.set_weights([1, 1])
    time.sleep(10)
    return services


def compare(rows, start, warm_up, cool_down, n_clients=1, contenders=CONTENDERS):
    with beside.side_by_side(contenders, 1 + n_clients, lambda hosts: start(hosts, rows)) as services:
        every = [service for own in services.values() for service in own]
        for service in every:
            service.start_load()
        time.sleep(min(warm_up, HEALTHY_S))
        for service in every:
            service.turn_slow()
        time.sleep(max(0, warm_up - HEALTHY_S))
        begin = time.monotonic()
        for service in every:
            if any(b.later for b in service.row.backends):
                service.set_weights([b.later or b.weight for b in service.row.backends])
        time.sleep(60 + cool_down)
        for i, row in enumerate(rows):
            print(f"{row.name}; {row.rate} a second")
            for contender in contenders:
                print(f"  {contender:13} {services[contender][i].figures(begin, begin + 60)}")


class Many:
    """100 VIPs of three backends. The first backend of each needs 3 s for a request."""
    N = 100

    def __init__(self, hosts):
        self.client, self.server = hosts.nodes
        self.waiting = set()
        for port in range(9000, 9000 + 3 * self.N, 15):
            words = (word for i in range(15) if i % 3 for word in ("-listen", f":{port + i}"))
            self.server.spawn(f"web-{port}", [HELLOWORLD, *words])
        for port in range(9000, 9000 + 3 * self.N, 3):
            self.server.spawn(f"slow-{port}", [QUEUE_LOAD, "serve", f":{port}", 0, 3000, 10, 200])
        hosts.start(self.server, self.services(1), kernel="none")
        time.sleep(5)
        hosts.start(self.client)
        hosts.wait_working(self.client, self.N)

    def services(self, weight):
        return "".join(f"[b{i}]\nvip = {VIP}:{1 + i // 3}\nport = {9000 + i}\nweight = {weight if i % 3 else 1}\n"
                       for i in range(3 * self.N))

    def connect_to_all(self, asks):
        """With `asks`, each connection stays open until its request is answered."""
        with inside(self.client.netns):
            for port in range(1, self.N + 1):
                s = socket.create_connection((VIP, port), 30)
                if asks:
                    s.sendall(b"GET /100 HTTP/1.1\r\n\r\n")
                    self.waiting.add(s)
                else:
                    s.close()
                self.close_answered()

    def close_answered(self):
        for s in select.select(self.waiting, [], [], 0)[0]:
            s.recv(999)
            s.close()
            self.waiting.remove(s)

    def counts(self):
        return (usage.Sample([self.client.vipd]).seconds, len(self.client.vipd.output().splitlines()),
                len(self.client.vipctl("events", "--all", json=False).stdout.splitlines()))


def use(sides, seconds, asks):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for many in sides:
            many.connect_to_all(asks)
        time.sleep(0.8)


def measure_cost():
    slow = "each with a slow backend"
    with beside.side_by_side([THIS, LAST], 2, Many) as sides:
        for state, weight in ("idle", 1), ("in use", 1), (slow, 1), ("in use, after a new weight", 2):
            used = sides.values() if state != "idle" else ()
            for many in sides.values():
                (many.server.dir / "services/all.conf").write_text(many.services(weight))
            # The minute in use, with connections that end at once, is the healthy time before the slow one.
            use(used, HEALTHY_S if state in ("in use", slow) else 10, asks=state == slow)
            before, began = {name: many.counts() for name, many in sides.items()}, time.monotonic()
            use(used, 30, asks=state == slow)
            took = time.monotonic() - began
            print(f"{Many.N} VIPs, {state}")
            for name, many in sides.items():
                seconds, lines, events = (now - then for now, then in zip(many.counts(), before[name]))
                n_steered = sum(max(weights.values()) > 2 for weights in many.client.services().values())
                print(f"  {name:13} {100 * seconds / took:.2f} % of a core, {n_steered} steered, "
                      f"{lines} lines of log, {events} events")


class ManySites:
    """100 sites with the same three servers. They are copies of the first, because each `expose` waits for a reload."""
    N = 100

    def __init__(self, hosts):
        self.sites = sites = Sites(hosts).start(program=hosts.vipd)
        Service(hosts, 0, Row("", 0, [Backend(5)] * 3), "offers")
        hosts.wait_working(sites.private, 1)
        sites.expose(f"{VIP}:8000", "s0.example.com")
        pool = sites.private.vipctl("pool", "show", "public")
        routes = [frontend.get("linkBackend", {}).get("map") for frontend in pool["haproxy"]["frontends"]]
        for entries in filter(None, [pool["haproxy"]["backends"], *routes]):
            entries[:] = [json.loads(json.dumps(entries[0]).replace("s0.", f"s{i}.")) for i in range(self.N)]
        (hosts.dir / "pool.json").write_text(json.dumps(pool))
        sites.vipctl("pool", "update", hosts.dir / "pool.json", status=None)
        time.sleep(15)

    def visit(self, seconds):
        """Each site gets about one request a second."""
        end = time.monotonic() + seconds
        with self.sites.connect(host="s0.example.com") as s:
            while time.monotonic() < end:
                for i in range(self.N):
                    s.sendall(f"GET /10 HTTP/1.1\r\nHost: s{i}.example.com\r\n\r\n".encode())
                    assert b" 200 " in s.recv(4000)
                    time.sleep(0.007)

    def measure(self, work):
        vipd = self.sites.public.vipd
        work(5)
        before, n_lines = [usage.Sample([p]) for p in (vipd, self.sites.haproxy)], len(vipd.output().splitlines())
        work(30)
        own, proxy = (usage.Sample([p]).percent_since(then) for p, then in zip((vipd, self.sites.haproxy), before))
        n_lines = len(vipd.output().splitlines()) - n_lines
        return f"vipd {own:.2f} % of a core, HAProxy {proxy:.2f} %, {n_lines} lines of log"


def measure_site_cost():
    with beside.side_by_side([THIS, LAST], 2, ManySites) as sides, concurrent.futures.ThreadPoolExecutor() as pool:
        for state in "idle", "busy":
            results = [pool.submit(s.measure, s.visit if state == "busy" else time.sleep) for s in sides.values()]
            print(f"{ManySites.N} sites, {state}")
            for name, result in zip(sides, results):
                print(f"  {name:13} {result.result()}")


PARTS = {
    # IPVS counts a connection for 120 s.
    "unequal": lambda: compare(ROWS["unequal"], start_vips, 135, 5),
    # A guest is too slow for a second cluster with so many vipds.
    "twelve": lambda: compare(ROWS["twelve"], start_vips, 135, 5, n_clients=12, contenders=(THIS, PLAIN, HAPROXY)),
    "healthy": lambda: compare(ROWS["healthy"], start_vips, 135, 5),
    "sites": lambda: compare(ROWS["sites"], start_sites, 5, 50),
    "restarts": lambda: balance_restarts.compare(CONTENDERS, start_haproxy),
    "cost": measure_cost,
    "site-cost": measure_site_cost}


def main(parts):
    if not set(parts) <= set(PARTS):
        return __doc__
    if len(parts) != 1:
        return max(subprocess.run([sys.executable, __file__, part]).returncode for part in parts or PARTS)
    beside.enter(kernel="native" if parts[0] in ("sites", "site-cost") else None)
    print(f"== {parts[0]}, VIPD_SEED={SEED}")
    PARTS[parts[0]]()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
