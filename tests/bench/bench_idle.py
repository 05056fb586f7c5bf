#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""What a host pays for vipd while nothing happens, beside the last release, Consul and HAProxy. As root.

Each contender has a cluster of its own, and those of a row run at the same time. The columns:

  itself     percent of a core for the contender and all that it starts
  server     percent of a core that the database or agent takes, beyond an equal one that nobody asks
  MB         proportional set size of the contender and what it has started
  wake-ups   per second, without those of programs that have ended
  programs   started per minute

VIPD_OLD names the vipd of the last release. Name one that is built like this tree: tests/lib/build_old does not
optimise. vipd lists the sockets in its audits only in a kernel with IPVS; VIPD_KERNEL=uml gives the row `sockets` one.

That guest's processor times mean little: it charges each tick of 10 ms to whoever runs at that moment. Every second
heartbeat of the overlay can meet a tick, and a vipd then seems to take 3.7 % of a core for as long as that lasts.
"""
import argparse
import dataclasses
import functools
import pathlib
import re
import signal
import sys
import threading
import time
from collections.abc import Callable, Sequence

import beside
import guest
import idle_server
from beside import LAST, PATIENCE, THIS
from usage import ADOPTING, Sample

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
from cluster import BUILD, Process, wait_until  # noqa: E402
from databases import Galera, MariaDB, Postgres, Redis, from_page, write_secret  # noqa: E402
from failover import HAPROXY, Members, Patroni, Sentinel  # noqa: E402
from programs import Consul, Podman, Unavailable  # noqa: E402

# In this contender's cluster only the servers run. Their figures are subtracted from those of the other clusters.
NOBODY = "nobody"
YARDSTICK = "one HTTP check"
DAY = 86400
# A MariaDB that starts deletes the temporary tables of all others, so only one cluster at a time sets it up.
MARIADB_START = threading.Lock()


@dataclasses.dataclass
class Subject:
    """What is measured on one host."""
    process: Process | None
    servers: Sequence[Process] = ()
    count: Callable[[], int] | None = None  # reads the row's counter, such as that of logins
    turns: pathlib.Path | None = None       # the file of holdshim.c


@dataclasses.dataclass
class Figures:
    itself: float
    server: float | None
    megabytes: float
    wakeups: float
    programs: float | None
    per_day: float | None
    longest_turn_ms: float | None

    @property
    def total(self):
        return self.itself + (self.server or 0)


def at_most(name, value, target, unit=""):
    guest.verdict(f"  {name}", value, target, unit, at_least=False)


def tcp_counter(node, name):
    names, values = re.findall(r"^Tcp: (.*)", pathlib.Path(f"/proc/{node.holder.pid}/net/snmp").read_text(), re.M)
    return int(values.split()[names.split().index(name)])


def lines_of(process):
    return lambda: process.output().count("\n")


def serve(node, *options, name="server"):
    process = node.spawn(f"{name}-{node.name}", [sys.executable, idle_server.__file__, *options])
    wait_until(lambda: "ready\n" in process.output(), f"{process.name} is ready", PATIENCE)
    return process


def ports(n):
    return range(idle_server.FIRST_PORT, idle_server.FIRST_PORT + n)


def web_services(n, check="check = http:/health"):
    return "".join(f"[web{port}]\nvip = web{port}:{port}\n{check}\n" for port in ports(n))


def register(consul, n, interval):
    for port in ports(n):
        consul.register(f"web{port}", [f"vipd.vip=web{port}:80"], port,
                        Check={"HTTP": f"http://{consul.node.address}:{port}/health", "Interval": interval})


def wait_passing(consul):
    consul.wait(lambda: all(c["Status"] == "passing" for c in consul.api("/v1/agent/checks").values()), "all pass")


# ---- HTTP checks, ports and sockets ----

def http_checks(n, hosts):
    """Each contender checks once a second. vipd has one neighbour, and Consul's agent a server."""
    node, other = hosts.nodes
    server = serve(node, "--ports", n)
    if hosts.contender == "Consul":
        consul = hosts.programs.enter_context(Consul(node, server=hosts.programs.enter_context(Consul(other))))
        register(consul, n, "1s")
        wait_passing(consul)
        process = consul.process
    elif hosts.contender == "HAProxy":
        config = node.dir / "haproxy.cfg"
        config.write_text(f"{HAPROXY}listen web\n bind 127.0.0.1:80\n option httpchk GET /health\n" + "".join(
            f" server web{port} {node.address}:{port} check inter 1s\n" for port in ports(n)))
        process = node.spawn("haproxy", ["haproxy", "-db", "-n", 1000, "-f", config])
    else:
        process = hosts.start(node, web_services(n))
        hosts.start(other)
        hosts.wait_members(hosts.nodes)
        hosts.wait_working(other, n)
    return {f"{n} checks": Subject(process, count=lines_of(server))}


def judge_http(figures):
    """Compares the cost of one check, so that a contender gains nothing by falling behind."""
    [ours], [theirs] = figures[THIS].values(), figures["HAProxy"].values()
    at_most("one check", (ours.total / ours.per_day) / (theirs.total / theirs.per_day), 1.5, " times HAProxy's")


def knocks(hosts):
    [node] = hosts.nodes
    serve(node, "--ports", 20, "--address", "0.0.0.0")
    process = hosts.start(node, web_services(20, check=""))
    hosts.wait_working(node, 20)
    time.sleep(15)  # vipd tries a new port more often
    return {"20 on 0.0.0.0": Subject(process, count=lambda: tcp_counter(node, "AttemptFails"))}


def judge_knocks(figures):
    [ours] = figures[THIS].values()
    at_most("refused connections", ours.per_day / DAY, 5, " a second")


def sockets(hosts):
    [node] = hosts.nodes
    serve(node, "--ports", 1)
    for i in range(5):
        serve(node, "--sockets", 10000, name=f"sockets{i}")
    turns = hosts.dir / "turns"
    shim = ["env", f"LD_PRELOAD={BUILD}/tests/bench/holdshim.so", f"HOLDSHIM_FILE={turns}"]
    process = hosts.start(node, web_services(1, check=""), shim)
    hosts.wait_working(node, 1)
    return {"50,000 sockets": Subject(process, turns=turns)}


def judge_sockets(figures):
    [ours] = figures[THIS].values()
    at_most("longest turn of the main loop", ours.longest_turn_ms, 5, " ms")


# ---- Databases ----

def check_database(hosts, services, servers, count, *processes):
    """`servers` begins with the primary. Each of `processes` is {node: process}. The last node is the yardstick."""
    web = hosts.nodes[-1]
    serve(web, "--ports", 1)
    for node in hosts.nodes:
        hosts.start(node, web_services(1) if node is web else services, ADOPTING)
    hosts.wait_working(web, services.count("vip = ") + 1)
    return {**{label: Subject(node.vipd, [p[node] for p in processes], functools.partial(count, node))
               for label, node in zip(("primary", "standby"), servers)}, YARDSTICK: Subject(web.vipd)}


def judge_database(figures):
    ours = figures[THIS]
    for label in "primary", "standby":
        at_most(f"{label}, beyond {YARDSTICK}", ours[label].total - ours[YARDSTICK].total, 0.5, " % of a core")
    at_most("logins a day", max(ours["primary"].per_day, ours["standby"].per_day) / 1000, 3, " thousand")


def need(kind):
    if not kind.installed:
        raise Unavailable(f"{kind.name} is not installed; run tools/deps database")


def start_pair(kind, hosts):
    need(kind)
    database, (primary, standby, _) = kind(), hosts.nodes
    database.start(primary)
    database.start(standby, primary)
    return database, [primary, standby]


def primary_first(group):
    primary = group.primary()
    return sorted(group.servers, key=lambda node: node is not primary)


def postgres(hosts):
    """The check logs in by TLS, with a password."""
    db, servers = start_pair(Postgres, hosts)
    db.sql(servers[0], "alter role vipd password 'secret'; grant pg_read_all_stats to vipd")
    for node in servers:
        data = db.data(node)
        node.run([*db.AS_USER, "openssl", "req", "-x509", "-nodes", "-subj", "/CN=db", "-newkey", "rsa:2048",
                  "-keyout", data / "server.key", "-out", data / "server.crt"])
        (data / "pg_hba.conf").write_text("hostssl all vipd all scram-sha-256\nhost all,replication postgres all trust")
        for setting in "ssl", "log_connections":
            db.sql(node, f"alter system set {setting} = on")
        db.processes[node].send(signal.SIGHUP)
    login = write_secret(hosts.dir / "login", "password = secret\n")
    services = from_page("[postgres-read]").replace("check = postgres", f"check = postgres {login}")
    return check_database(hosts, services, servers,
                          lambda node: db.processes[node].output().count("connection authorized"), db.processes)


def redis_logins(info):
    return int(re.search(r"total_connections_received:(\d+)", info)[1])


def redis(hosts):
    db, servers = start_pair(Redis, hosts)
    return check_database(hosts, db.section(), servers,
                          lambda node: redis_logins(node.run(["redis-cli", "info"]).stdout), db.processes)


def sentinel(hosts):
    """The server's part includes the host's Sentinel. The logins are those at Redis."""
    need(Redis)
    db = Sentinel(hosts.nodes[:3])
    return check_database(hosts, db.file(), primary_first(db),
                          lambda node: redis_logins(db.cli(node, "info")), db.processes, db.sentinels)


def mariadb_logins(db):
    return lambda node: int(db.sql(node, "show global status like 'Connections'").split()[1])


def mariadb(hosts):
    with MARIADB_START:
        db, servers = start_pair(MariaDB, hosts)
    return check_database(hosts, from_page("[mariadb]"), servers, mariadb_logins(db), db.processes)


def galera(hosts):
    need(Galera)
    with MARIADB_START:
        db = Members(hosts.nodes[:2], holder=lambda: hosts.nodes[0])
    return check_database(hosts, db.file(), primary_first(db), mariadb_logins(db), db.processes)


def patroni(hosts):
    """The API has no login, so each connection that the host accepts counts as one."""
    need(Postgres)
    db = Patroni(hosts.nodes[:3], hosts.master, synchronous=False)
    return check_database(hosts, db.file(), primary_first(db),
                          lambda node: tcp_counter(node, "PassiveOpens"), db.processes)


# ---- Podman and Consul as sources ----

class LoggingPodman(Podman):
    """Logs a line for each request, as under podman.service."""

    def spawn(self, name, *command):
        return super().spawn(name, *command, "--log-level=info")


def containers(n, hosts):
    [node] = hosts.nodes
    podman = hosts.programs.enter_context(LoggingPodman(node))
    for i in range(n):
        podman.serve(f"web{i}", "-p", f"{node.address}::80", "-l", f"vipd.vip=web{i}:80")
    process = hosts.start(node, under=podman.beside(), **podman.options())
    hosts.wait_working(node, n)
    return {f"{n} containers": Subject(process, [podman.process], lines_of(podman.process))}


def judge_podman(figures):
    [ours] = figures[THIS].values()
    at_most("requests a day", ours.per_day / 1000, 30, " thousand")


def consul_source(hosts):
    """Two separate agents check 200 services each, every 10 s."""
    agents = {}
    for node, label, options in zip(hosts.nodes, ("steady output", "changing output"), ([], ["--changing"])):
        serve(node, "--ports", 200, *options)
        agents[label] = hosts.programs.enter_context(Consul(node))
        register(agents[label], 200, "10s")
    for consul in agents.values():
        wait_passing(consul)
    for consul in agents.values():
        hosts.start(consul.node, contacts=consul.node.address, **consul.options())
    for node in hosts.nodes:
        hosts.wait_working(node, 200)
    time.sleep(10)  # Consul still writes the first results to its catalog
    return {label: Subject(consul.node.vipd, [consul.process]) for label, consul in agents.items()}


def judge_consul(figures):
    """Leaves out the server's part: the cost of Consul's own checks varies by more than that."""
    steady, changing = figures[THIS].values()
    at_most("vipd with changing output", changing.itself / steady.itself, 1.2, " times steady output")


# ---- The rows ----

@dataclasses.dataclass
class Row:
    set_up: Callable  # takes Hosts, and returns {label: Subject}
    nodes: int
    judge: Callable | None  # takes {contender: {label: Figures}}
    counted: str = ""
    seconds: int = 30  # a check of a database logs in anew after this time
    rounds: Sequence[Sequence[str]] = ((THIS, LAST, NOBODY),)  # the contenders of each round run at the same time


WITH_PEERS = [(THIS, LAST, "Consul", "HAProxy")]
ROWS = {
    "empty": Row(functools.partial(http_checks, 0), 2, None, "requests", 10, WITH_PEERS),
    "postgres": Row(postgres, 3, judge_database, "logins"),
    "redis": Row(redis, 3, judge_database, "logins"),
    "sentinel": Row(sentinel, 4, judge_database, "logins"),
    "mariadb": Row(mariadb, 3, judge_database, "logins"),
    "patroni": Row(patroni, 4, judge_database, "connections"),
    "galera": Row(galera, 3, judge_database, "logins"),
    # A Podman that nobody asks does nothing.
    "podman": Row(functools.partial(containers, 5), 1, judge_podman, "log lines", 30, [(THIS, LAST)]),
    "podman-20": Row(functools.partial(containers, 20), 1, judge_podman, "log lines", 30, [(THIS, LAST)]),
    "consul": Row(consul_source, 2, judge_consul, seconds=20),
    "knocks": Row(knocks, 1, judge_knocks, "refused connections", 10, [(THIS, LAST)]),
    "http": Row(functools.partial(http_checks, 200), 2, judge_http, "requests", 15, WITH_PEERS),
    # All network namespaces share the kernel's table of sockets, so the contenders take turns.
    "sockets": Row(sockets, 1, judge_sockets, seconds=30, rounds=[[THIS], [LAST]]),
}


class Meter:
    """Measures a subject from now on."""

    def __init__(self, subject):
        self.subject = subject
        self.began = time.monotonic()
        self.count = subject.count() if subject.count else None
        self.own, self.servers = self._sample()

    def _sample(self):
        return Sample([self.subject.process] if self.subject.process else []), Sample(self.subject.servers)

    def _longest_turn_ms(self):
        turns = (map(float, line.split()) for line in self.subject.turns.read_text().splitlines())
        return 1000 * max((took for began, took in turns if began > self.began), default=0)

    def read_after(self, seconds):
        time.sleep(max(0, self.began + seconds - time.monotonic()))
        subject, (own, servers) = self.subject, self._sample()
        return Figures(own.percent_since(self.own), servers.percent_since(self.servers) if subject.servers else None,
                       own.megabytes, own.wakeups_since(self.own), own.programs_since(self.own),
                       (subject.count() - self.count) * DAY / seconds if subject.count else None,
                       self._longest_turn_ms() if subject.turns else None)


def measure(row, seconds):
    """{contender: {label: Figures}}"""
    figures = {}
    for contenders in row.rounds:
        with beside.side_by_side(contenders, row.nodes, row.set_up) as subjects:
            time.sleep(3)  # until the work of the start is over
            meters = [(c, label, Meter(subject)) for c in contenders for label, subject in subjects[c].items()]
            for contender, label, meter in meters:
                figures.setdefault(contender, {})[label] = meter.read_after(seconds)
    for label, unasked in figures.pop(NOBODY, {}).items():
        for asked in figures.values():
            if unasked.server:
                asked[label].server -= unasked.server
            if unasked.per_day:
                asked[label].per_day -= unasked.per_day
    return figures


def show(name, row, figures):
    def cell(value, digits):
        return f"{'-':>9}" if value is None else f"{value:9.{digits}f}"

    print(f"\n{name:31}   itself   server       MB wake-ups programs")
    for label in figures[THIS]:
        for contender in figures:
            f = figures[contender][label]
            cells = map(cell, (f.itself, f.server, f.megabytes, f.wakeups, f.programs), (2, 2, 1, 0, 0))
            counted = "" if f.per_day is None else f"  {f.per_day:,.0f} {row.counted} a day"
            turn = "" if f.longest_turn_ms is None else f"  longest turn {f.longest_turn_ms:.0f} ms"
            print(f"  {label:16} {contender:12}{''.join(cells)}{counted}{turn}")
    if row.judge:
        row.judge(figures)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW", help=f"{', '.join(ROWS)} (default: all)")
    parser.add_argument("--seconds", type=int, help="how long to measure each row (default: 10 to 30)")
    args = parser.parse_args()
    if unknown := set(args.rows) - set(ROWS):
        parser.error(f"no such row: {', '.join(unknown)}")
    beside.enter("consul", "docker", "podman", "patroni")
    for name in args.rows or ROWS:
        row = ROWS[name]
        try:
            show(name, row, measure(row, args.seconds or row.seconds))
        except Unavailable as e:
            print(f"\n{name}: skipped: {e}")


if __name__ == "__main__":
    main()
