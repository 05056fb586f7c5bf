# SPDX-License-Identifier: GPL-2.0-or-later
"""Three named hosts with everyday services, and faults to give them. A fault is a context manager that undoes itself.

web:8080 runs on all, with a check by HTTP; cache:7000 on host1, with a backup on host2; db:5432 has its primary on
host1 and a standby on host2. These two are public, and serve web at SITE. The clients are on host3."""
import concurrent.futures
import contextlib
import json
import signal
import socket
import sys

from cluster import BUILD, REPO, Cluster, wait_until
from namespace import inside
from public import make_autocert, start_haproxy

SITE = "10.0.0.50"
POOL = {"apiVersion": "V2", "name": "public", "count": 2, "address": f"{SITE}/24", "haproxy": {
    "frontends": [{"bindPort": 80, "protocol": "HTTP", "linkBackend": {"defaultBackend": "web"}}],
    "backends": [{"name": "web", "protocol": "HTTP", "services": [{"vip": "web:8080"}]}]}}
PORTS = {"web": 8080, "cache": 7000, "db": 5432}


class Drill(Cluster):
    first_node = 2

    def start_master(self):
        self.hosts, self.programs = dict(enumerate([self.master, *self.nodes], 1)), {}
        self.vipd_options.update(key_file=self.new_key(), contacts="10.0.0.1,10.0.0.2", masters=None, offers_dir="",
                                 audit_interval="2s")

    def set_up(self):
        for i, host in self.hosts.items():
            (host.dir / "services").mkdir()
            (host.dir / "moods").touch()
            (host.dir / "role").write_text("exit 0" if i == 1 else "exit 76")
            options = {"web": "check = http:/health?key=private", "cache": "backup = yes" * (i == 2),
                       "db": f"primary = yes\ncheck = /bin/sh {host.dir}/role"}
            for name in PORTS if i < 3 else ["web"]:
                self.serve(name, i)
                (host.dir / f"services/{name}.conf").write_text(
                    f"[{name}]\nvip = {name}:{PORTS[name]}\n{options[name]}\n")
            (host.dir / "ingress").mkdir()
            make_autocert(host, host.dir / "ingress")
            self.start(i)
        for i in 1, 2:
            self.serve("haproxy", i)
        self.wait_members()
        wait_until(lambda: self.clients("web") == {"host1", "host2", "host3"}, "web works")
        (self.dir / "pool.json").write_text(json.dumps(POOL))
        print(self.says(f"pool create {self.dir}/pool.json"))
        self.wait_well()

    def start(self, i, *environment, **options):
        host = self.hosts[i]
        shim = ["env", f"LD_PRELOAD={BUILD}/tests/kernel/hostshim.so", *environment] if environment else []
        host.start_vipd(host_name=f"host{i}", under=shim, services_dir=host.dir / "services",
                        ingress_dir=host.dir / "ingress", ingress_role="slave_public" if i < 3 else None, **options)

    def serve(self, name, i, address=None):
        host = self.hosts[i]
        if name == "haproxy":
            self.programs[name, i] = start_haproxy(host, host.dir / "ingress")
            return
        self.programs[name, i] = host.spawn(f"{name}{i}", [
            sys.executable, "-IS", REPO / "tests/lib/moody.py", address or host.address, PORTS[name], f"host{i}",
            host.dir / "moods"])

    def wait_well(self):
        def is_well():
            said = [host.status()["summary"] for host in self.hosts.values()]
            assert said == ["OK"] * 3, said
            return self.holder()
        wait_until(is_well, "all is well", 90, 0.3)

    def holder(self):
        return next((i for i in (1, 2) if SITE in self.hosts[i].run("ip -4 address").stdout), None)

    def says(self, command):
        done = self.hosts[3].vipctl(*command.split(), json=False, check=False)
        return done.stdout + done.stderr

    def clients(self, name):
        """Who answers some new connections of host3: "host1", "500", or "-" for nobody."""
        def ask(s):
            with s, contextlib.suppress(OSError, IndexError):
                s.settimeout(2)
                s.connect(target)
                s.sendall(b"GET / HTTP/1.0\r\n\r\n")
                words = s.makefile().read().split()
                return words[-1] if words[1] == "200" else words[1]
            return "-"
        vips = self.hosts[3].api(f"/v1/table?q={name}")
        target = (vips[0]["address"], vips[0]["port"]) if vips else (SITE, 80)
        with inside(self.hosts[3].netns):
            sockets = [socket.socket() for _ in range(12)]
        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            return set(pool.map(ask, sockets))

    # Faults

    @contextlib.contextmanager
    def stopped(self, name, *hosts):
        for i in hosts:
            self.programs[name, i].stop()
        yield
        for i in hosts:
            self.serve(name, i)

    @contextlib.contextmanager
    def on_loopback(self, name, i):
        with self.stopped(name, i):
            self.serve(name, i, "127.0.0.1")
            yield
            self.programs[name, i].stop()

    @contextlib.contextmanager
    def frozen(self, name, i):
        self.programs[name, i].send(signal.SIGSTOP)
        yield
        self.programs[name, i].send(signal.SIGCONT)

    @contextlib.contextmanager
    def written(self, file, text, *hosts):
        before = {path: path.read_text() if path.exists() else None
                  for path in (self.hosts[i].dir / file for i in hosts)}
        for path in before:
            replace(path, text)
        yield
        for path, old in before.items():
            path.unlink() if old is None else replace(path, old)

    @contextlib.contextmanager
    def ordered(self, order, undo):
        self.says(order)
        yield
        self.says(undo)

    @contextlib.contextmanager
    def without_module(self):
        with self.restarted(3, "HOSTSHIM_NO_DUMMY=1", first="ip link del vipd0"):
            yield
            self.says("withdraw extra:8080")

    @contextlib.contextmanager
    def firewall(self, i, port):
        self.close_port(port, [self.hosts[i]])
        yield
        self.open_port()

    @contextlib.contextmanager
    def without_vipd(self, i):
        self.hosts[i].stop_vipd()
        yield
        self.start(i)

    @contextlib.contextmanager
    def restarted(self, i, *environment, first="true"):
        with self.without_vipd(i):
            self.hosts[i].run(first)
            self.start(i, *environment)
            yield
            self.hosts[i].stop_vipd()

    @contextlib.contextmanager
    def both(self, first, second):
        with first, second:
            yield


def replace(path, text):
    (new := path.with_name(".new")).write_text(text)
    new.rename(path)
