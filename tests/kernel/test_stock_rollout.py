# SPDX-License-Identifier: GPL-2.0-or-later
"""`vipctl rollout` while clients ask, with the real Docker, Compose, HAProxy and PostgreSQL. No client tries again.
tests/netns/test_rollout.py has the scenarios without clients."""
import collections
import contextlib
import dataclasses
import http.client
import io
import itertools
import pathlib
import socket
import struct
import tarfile
import threading
import time

import pytest
from cluster import Cluster, says, wait_until
from compose import IDLE, Project, hello, sh
from databases import PG
from endpoints import ip_vs_endpoint
from namespace import inside
from programs import Docker
from sites import SHOP, Sites
from tagged import PATIENCE, running

pytestmark = [pytest.mark.long, pytest.mark.docker]

# vipd's own defaults, where the tests have others.
DEFAULTS = {"poll_interval": None, "drain_timeout": None, "slow_start": None, "masters": None, "ipv6": "no"}
PAUSE = 0.1         # seconds between two requests of a client
SLOW = 1            # seconds for which a slow client stops within its request
ANSWER_WITHIN = 20  # seconds; the guest's one processor also starts the containers
NOTICED_WITHIN = 3  # seconds after the order to crash, in which a request may still go to that instance
LONGEST_RUN = 600   # seconds


# ---- clients ----

# `release` has answered, or else there is an `error`. `backend` is where IPVS has sent a failed one, if it still knows.
Request = collections.namedtuple("Request", "target kind began ended release error backend")


def find_vip(node, name):
    """(address, port), and the backends that get new connections."""
    vip = next(v for v in node.api("/v1/table") if v["vip"].startswith(f"{name}.vip.internal:"))
    return (vip["address"], vip["port"]), {f"{b['address']}:{b['port']}" for b in vip["backends"]
                                           if b["in_kernel"] and b["kernel_weight"]}


def wait_vip(node, name, n_backends):
    wait_until(lambda: len(find_vip(node, name)[1]) == n_backends, f"{name} has {n_backends} backends", PATIENCE, 0.2)
    return find_vip(node, name)[0]


class Vip:
    def __init__(self, node, service, n_backends):
        self.node, self.service, self.name = node, service, f"the VIP {service}"
        self.address = wait_vip(node, service, n_backends)

    def connect(self, client):
        with inside(self.node.netns):
            client.sock = socket.socket()
        client.sock.settimeout(ANSWER_WITHIN)
        try:
            client.sock.connect(self.address)
        finally:
            client.source_port = client.sock.getsockname()[1]

    def backend(self, client):
        for line in pathlib.Path(f"/proc/{self.node.holder.pid}/net/ip_vs_conn").read_text().splitlines()[1:]:
            words = line.split()
            if int(words[2], 16) == client.source_port and \
                    ip_vs_endpoint(":".join(words[3:5])) == "{}:{}".format(*self.address):
                return ip_vs_endpoint(":".join(words[5:7]))


class Site:
    service, name = "web", "the site"

    def __init__(self, sites):
        self.sites = sites

    def connect(self, client):
        client.sock = self.sites.connect()

    def backend(self, client):
        return None


class Client:
    """`kind` is short, slow or keep-alive. The last keeps its connection until an answer says that it ends."""

    def __init__(self, target, kind, requests):
        self.target, self.kind, self.requests = target, kind, requests
        self.sock = self.source_port = None

    def _ask(self):
        if not self.sock:
            self.target.connect(self)
        self.sock.sendall(f"GET / HTTP/1.1\r\nHost: {SHOP}\r\n".encode())
        if self.kind == "slow":
            time.sleep(SLOW)
        self.sock.sendall(b"\r\n" if self.kind == "keep-alive" else b"Connection: close\r\n\r\n")
        with http.client.HTTPResponse(self.sock) as answer:
            answer.begin()
            body = answer.read().decode()
        if answer.status != 200:
            raise http.client.HTTPException(f"status {answer.status}")
        if answer.will_close or self.kind != "keep-alive":
            self.close()
        return says(body)["host"]

    def step(self):
        began, release, error, backend = time.monotonic(), None, None, None
        try:
            release = self._ask()
        except Exception as e:  # Whatever it is, it must be counted, and not end the thread.
            error, backend = repr(e), self.target.backend(self)
            self.close()
        self.requests.append(Request(self.target, self.kind, began, time.monotonic(), release, error, backend))

    def close(self):
        if self.sock:
            self.sock.close()
        self.sock = None


@contextlib.contextmanager
def stepping(clients):
    """Each of them in a thread of its own."""
    stop = threading.Event()

    def run(client):
        with contextlib.closing(client):
            while not stop.wait(PAUSE):
                client.step()
    threads = [threading.Thread(target=run, args=[client]) for client in clients]
    for thread in threads:
        thread.start()
    try:
        yield
        assert all(thread.is_alive() for thread in threads)
    finally:
        stop.set()
        for thread in threads:
            thread.join()


KINDS = "short", "slow", "keep-alive"


@contextlib.contextmanager
def load(*targets):
    """Yields the list of Requests, which grows."""
    requests = []
    try:
        with stepping([Client(target, kind, requests) for target in targets for kind in KINDS]):
            yield requests
    finally:
        for target, kind in itertools.product(targets, KINDS):
            own = [r for r in requests if (r.target, r.kind) == (target, kind)]
            print(f"{target.name}, {kind}: {sum(bool(r.error) for r in own)} of {len(own)} requests failed")


def wait_answers(requests, targets, releases):
    """Until each client has had a new answer from one of these releases."""
    first = len(requests)
    wait_until(lambda: {(r.target, r.kind) for r in requests[first:] if r.release in releases} >=
               set(itertools.product(targets, KINDS)), f"all clients get answers of {releases}", PATIENCE, 0.2)


def describe(request, since):
    return (f"{request.target.name}, {request.kind}, from {request.began - since:.2f} to {request.ended - since:.2f} s,"
            f" backend {request.backend}: {request.error}")


# ---- PostgreSQL ----

DATA = "/var/lib/postgresql/data"
# Its file of locks does not protect a folder from a server in another container. So the second one leaves a mark.
SERVE = f"""cd {DATA}; exec 9<.; flock -n 9 || touch shared
[ -e 1/PG_VERSION ] || {{ initdb --no-sync -A trust 1 && echo host all all all trust >>1/pg_hba.conf; }}
exec postgres -D 1 -h '*' -k '' -c shared_buffers=16MB"""


def import_postgres(docker):
    """The image has the user, the VOLUME and the signal of the official one. Its /usr is to be mounted from here."""
    with tarfile.open(docker.dir / "postgres.tar", "w") as tar:
        def add(name, content=b"", **fields):
            entry = tarfile.TarInfo(name)
            for key, value in {"size": len(content), **fields}.items():
                setattr(entry, key, value)
            tar.addfile(entry, io.BytesIO(content))
        for name in "bin", "lib", "lib64":
            add(name, type=tarfile.SYMTYPE, linkname=f"usr/{name}")
        for name in "etc", "var", "var/lib", "var/lib/postgresql":
            add(name, type=tarfile.DIRTYPE, mode=0o755)
        add("etc/passwd", b"postgres:x:999:999::/:/bin/sh\n")
        add(DATA[1:], type=tarfile.DIRTYPE, mode=0o700, uid=999, gid=999)
    changes = f"ENV PATH={PG}:/usr/bin PGHOST=db", "USER postgres", f"VOLUME {DATA}"
    docker.docker("import", *(f"--change={change}" for change in changes), docker.dir / "postgres.tar", "postgres")


def with_postgres(script, volumes=(), **more):
    return {"image": "postgres", "command": ["sh", "-c", script.replace("$", "$$")],
            "volumes": ["/usr:/usr:ro", *volumes], **more}


def psql(sql):
    return f"until pg_isready -q; do sleep 0.3; done; psql -v ON_ERROR_STOP=1 -c \"{sql}\""


class Writer:
    """It inserts 1, 2, 3 and so on, each at most once. It speaks the protocol itself, because a process for each row is
    too slow in a guest."""

    def __init__(self, vip):
        self.vip, self.numbers, self.acknowledged, self.failures = vip, itertools.count(1), set(), []
        self.sock = self.file = None

    def _exchange(self, kind, body):
        """Returns the first column of the rows, once the server is ready again."""
        self.sock.sendall(kind + struct.pack("!I", len(body) + 4) + body)
        rows = []
        while len(head := self.file.read(5)) == 5:
            kind, length = struct.unpack("!cI", head)
            body = self.file.read(length - 4)
            if kind == b"E":
                raise ConnectionError(body)
            if kind == b"D":
                rows.append(body[6:].decode())
            if kind == b"Z":
                return rows
        raise ConnectionResetError

    def query(self, sql):
        try:
            if not self.sock:
                self.vip.connect(self)
                self.file = self.sock.makefile("rb")
                self._exchange(b"", b"\0\3\0\0user\0postgres\0\0")
            return self._exchange(b"Q", sql.encode() + b"\0")
        except OSError:
            self.close()
            raise

    def step(self):
        number = next(self.numbers)
        try:
            self.query(f"insert into orders values ({number})")
            self.acknowledged.add(number)
        except OSError as e:
            self.failures.append(repr(e))

    def wait_row(self):
        before = len(self.acknowledged)
        wait_until(lambda: len(self.acknowledged) > before, "the database takes a row", PATIENCE)

    def close(self):
        for thing in filter(None, (self.file, self.sock)):
            thing.close()
        self.sock = self.file = None


# ---- twenty releases ----

# What the rollout must say of each. Only the last gets ready.
FAULTS = {"exits": "has ended with 3", "never listens": "it does not listen", "is unhealthy": "is unhealthy",
          "migration fails": "shop-migrate-1 has ended with 1", "crashes": "has ended with 4"}


@dataclasses.dataclass
class Release:
    name: str
    db: str      # the release that has changed it last
    worker: str  # the same
    fault: str = None
    victim: str = None     # the service that has the fault
    kill_at: float = None  # as a part of the time that a rollout takes
    is_repeated: bool = True  # after the kill; otherwise the next release follows


def plan_releases(rng):
    """The first gives the time of a rollout, and the last two show that good ones still pass. There is a kill in each
    third of that time, and one of the killed releases changes the database."""
    numbers = rng.sample(range(2, 19), 8)
    faults, kills = dict(zip(numbers, FAULTS)), {n: (i + rng.random()) / 3 for i, n in enumerate(numbers[5:])}
    new_db = {1, rng.choice(sorted(kills)), *rng.sample(range(2, 21), 3)}
    new_worker = {1, *numbers, *rng.sample(range(2, 21), 2)}
    db = worker = "v0"
    for n in range(1, 21):
        name = f"v{n}"
        db = name if n in new_db else db
        yield Release(name, db, name if n in new_worker else worker, faults.get(n), rng.choice(["web", "api"]),
                      kills.get(n), n + 1 in numbers or rng.random() < 0.5)
        worker = name if n in new_worker and n not in faults else worker


class ShopSites(Sites):
    """With IPVS, and with Docker on the private node."""

    def __init__(self, cluster, docker):
        super().__init__(cluster)
        self.docker = docker

    def _options(self, node):
        return super()._options(node) | DEFAULTS | {"kernel": None} | \
            (self.docker.options() if node is self.private else {})


class Shop(Project):
    def __init__(self, docker):
        super().__init__(docker)
        import_postgres(docker)
        self.flags = self.dir / "flags"
        self.flags.mkdir()

    def server(self, service, release, **more):
        works = hello(release.name)
        check = {"test": ["CMD", "busybox", "false"], "interval": "2s", "retries": 3}
        change = {
            "exits": {"command": sh("exit 3")},
            "never listens": {"command": sh(IDLE)},
            "is unhealthy": {"healthcheck": check},
            "crashes": {"command": sh(f"{works} & until [ -e /flags/crash ]; do busybox sleep 0.2; done; exit 4"),
                        "volumes": ["./flags:/flags:ro"]},
        }.get(release.fault if release.victim == service else None, {})
        return self.offered(service, works, scale=2, **more) | change

    def write_release(self, release):
        migration = "create table if not exists orders (n int primary key); " \
                    f"alter table orders add if not exists {release.name} int"
        migration += "; select 1 / 0" * (release.fault == "migration fails")
        migrated = {"migrate": {"condition": "service_completed_successfully"}}
        register = psql("create table if not exists workers (name text); "
                        f"insert into workers values ('{release.worker}')")
        self.write({
            "db": with_postgres(f"{SERVE} -c cluster_name={release.db}", [f"data:{DATA}"], stop_signal="SIGINT",
                                ports=[f"{self.docker.node.address}::5432"], labels={"vipd.vip": "db:5432"}),
            "migrate": with_postgres(psql(migration), depends_on=["db"]),
            "api": self.server("api", release, depends_on=migrated),
            "web": self.server("web", release, depends_on=["api"]),
            "worker": with_postgres(f"trap exit TERM; {register}; sleep 9999 & wait", depends_on=["db"])},
            volumes={"data": {}})

    def serving(self):
        return {name: row for name, row in self.containers().items() if name.split("-")[1] in ("web", "api", "worker")}

    def published(self, service, release):
        return {f"{port['IP']}:{port['PublicPort']}" for c in self.docker.api("/containers/json") for port in c["Ports"]
                if c["Labels"]["com.docker.compose.service"] == service and f" {release} " in c["Command"]}


class Story:
    def __init__(self, shop, targets, requests, writer):
        self.shop, self.targets, self.requests, self.writer = shop, targets, requests, writer
        self.usual_time = None
        self.crash = None  # when it was ordered, of which service, and at which backends
        self.good = self.db = "v0"  # what runs
        self.began = None  # the present release
        self.wrong = []

    def run(self, status, acts=lambda said, seconds: None):
        """One rollout, whose lines are printed with their times. Returns them. If `acts` says so, it is killed."""
        began, n_printed = time.monotonic(), 0
        process = self.shop.start_rollout()
        while True:
            has_ended, said, seconds = not process.running, process.output(), time.monotonic() - began
            for line in said.split("\n")[n_printed:-1]:
                print(f"{time.monotonic() - self.began:6.1f} s  {line}", flush=True)
                n_printed += 1
            if has_ended:
                break
            assert seconds < LONGEST_RUN
            if acts(said, seconds):
                process.signal("KILL")
                process.popen.wait(PATIENCE)
            time.sleep(0.1)
        assert process.popen.returncode == status, said
        return said

    def is_time_to_kill(self, release):
        """The watch of the worker comes last. So a run that is faster than usual does not escape."""
        return lambda said, seconds: seconds >= release.kill_at * self.usual_time or "Ready: shop-worker" in said

    def crash_once_it_answers(self, release):
        def acts(said, seconds):
            if not self.crash and any((r.target.service, r.release) == (release.victim, release.name)
                                      for r in self.requests[-100:]):
                backends = self.shop.published(release.victim, release.name)
                self.crash = time.monotonic(), release.victim, backends
                (self.shop.flags / "crash").touch()
                print(f"{self.crash[0] - self.began:6.1f} s  ({', '.join(backends)} crash)")
        return acts

    def is_at_the_crash(self, request):
        """Where IPVS cannot say which backend a request had, only its time and its service count."""
        if not self.crash:
            return False
        when, service, backends = self.crash
        return request.target.service == service and request.backend in {None, *backends} and \
            request.ended >= when and request.began <= when + NOTICED_WITHIN

    def deploy_good(self, release):
        def notes_time(said, seconds):
            if release.name == "v1" and "Ready: shop-worker" not in said:
                self.usual_time = seconds
        self.run(0, notes_time)
        for wanted in ("web", f" {release.name} ", 2), ("api", f" {release.name} ", 2), \
                ("worker", f"'{release.worker}'", 1), ("db", f"cluster_name={release.db}", 1):
            assert self.shop.runs(*wanted), (wanted, self.shop.containers())
        self.good = release.name

    def deploy_broken(self, release):
        before = self.shop.serving()
        said = self.run(1, *[self.crash_once_it_answers(release)] * (release.fault == "crashes"))
        assert FAULTS[release.fault] in said and "The old containers go on." in said, said
        assert self.shop.serving() == before

    def deploy(self, release):
        print(f"\n== {release}", flush=True)
        self.began, first, n_failed_writes = time.monotonic(), len(self.requests), len(self.writer.failures)
        self.shop.write_release(release)
        if release.kill_at is not None:
            self.run(-9, self.is_time_to_kill(release))
        if release.fault:
            self.deploy_broken(release)
        elif release.kill_at is None or release.is_repeated:
            self.deploy_good(release)
        if is_over := release.kill_at is None or release.is_repeated:
            wait_answers(self.requests, self.targets, {self.good})
            self.writer.wait_row()

        requests, failed_writes = self.requests[first:], self.writer.failures[n_failed_writes:]
        print(f"answers: {dict(collections.Counter(r.release for r in requests))}; failed writes: {len(failed_writes)}")
        for request in (r for r in requests if r.error):
            print("at the crash:" if self.is_at_the_crash(request) else "FAILED:", describe(request, self.began))
        if failed_writes and release.db == self.db:
            self.wrong.append(f"{release.name} keeps the database, but writes have failed: {set(failed_writes)}")
        if is_over:
            self.db = release.db


@pytest.mark.skipif(not PG.exists(), reason="no PostgreSQL: tools/deps database")
def test_twenty_releases_under_load(rng):
    releases = list(plan_releases(rng))
    with Cluster(nodes=2) as cluster:
        other, host = cluster.nodes
        host.run("ip route del default")
        with running(Docker, host) as docker:
            shop, sites = Shop(docker), ShopSites(cluster, docker).start()
            shop.write_release(Release("v0", "v0", "v0"))
            shop.up()
            targets = Vip(other, "web", 2), Vip(other, "api", 2), Site(sites)
            sites.expose("web:8080", SHOP)
            writer = Writer(Vip(other, "db", 1))

            with load(*targets) as requests, stepping([writer]):
                wait_answers(requests, targets, {"v0"})
                story = Story(shop, targets, requests, writer)
                for release in releases:
                    story.deploy(release)

            with contextlib.closing(writer):
                rows = set(map(int, writer.query("select n from orders")))
                workers = set(writer.query("select name from workers"))
                beside_data = writer.query(f"select pg_ls_dir('{DATA}')")
            failed = [r for r in requests if r.error and not story.is_at_the_crash(r)]
            never_ready = {r.name for r in releases if r.fault not in (None, "crashes")}
            n_early = sum(r.release in never_ready for r in requests)
            print(f"{len(requests)} requests: {len(failed)} failed, and "
                  f"{sum(bool(r.error) for r in requests) - len(failed)} at the crash; "
                  f"{n_early} were answered by a release that never got ready\n"
                  f"{len(writer.acknowledged)} acknowledged rows: {len(writer.acknowledged - rows)} are lost; "
                  f"{len(writer.failures)} writes failed in {len({r.db for r in releases})} changes of the database")
            assert not failed and not n_early and not story.wrong, story.wrong
            assert writer.acknowledged <= rows and "shared" not in beside_data
            assert not workers & {r.name for r in releases if r.fault}
            wait_until(lambda: not other.api("/v1/drains"), "no drain is left")
            assert shop.rollout().stdout == "Nothing has changed.\n"


# ---- two hosts ----

def test_a_service_that_stops_first_is_deployed_host_by_host():
    with Cluster(nodes=3) as cluster, contextlib.ExitStack() as stack:
        *hosts, client = cluster.nodes
        cluster.vipd_options.update(DEFAULTS, key_file=cluster.new_key(), contacts=client.address)
        client.start_vipd(services_dir=client.dir)
        projects = []
        for host in hosts:
            host.run("ip route del default")
            projects.append(Project(stack.enter_context(running(Docker, host))))
            host.start_vipd(**projects[-1].docker.options())
        cluster.wait_members(cluster.nodes)

        def write(project, release):
            fixed = [f"{project.docker.node.address}:8000:8080"]
            project.write({"web": project.offered("web", hello(release), ports=fixed)})
        for project in projects:
            write(project, "v1")
            project.up()
        vip, began = Vip(client, "web", 2), time.monotonic()

        with load(vip) as requests:
            wait_answers(requests, [vip], {"v1"})
            for project in projects:
                write(project, "v2")
                assert "web: stop first: it has a fixed port\n" in project.rollout().stdout
            wait_answers(requests, [vip], {"v2"})

        assert [describe(r, began) for r in requests if r.error] == []
        assert all(project.runs("web", "v2", 1) for project in projects)
        wait_vip(client, "web", 2)
