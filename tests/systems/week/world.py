# SPDX-License-Identifier: GPL-2.0-or-later
"""The hosts of the week, with their services and clients, and the diary of what was done to them."""
import contextlib
import json
import pathlib
import re
import subprocess
import sys
import time

from cluster import REPO, wait_until
from excuses import OUTSIDE, Outage, Week
from vms import SUBNET, Network

HERE = pathlib.Path(__file__).resolve().parent
# The hosts of each service. host6 comes and goes. Only clients outside use "shop".
BACKENDS = {"web": (1, 2, 3, 6), "single": (3,), "standby": (2, 4), "sticky": (3, 4, 5), "db": (1, 4), "shop": (4, 5)}
VIP_PORT = {service: 8000 + 10 * i for i, service in enumerate(BACKENDS)}
PUBLIC, VISITOR = (1, 2), 6
SHOP = f"{SUBNET}.100"
LOG = "/var/log/clients"
PYTHON = "/usr/bin/python3 -IS"


def names(numbers):
    return tuple(f"host{number}" for number in numbers)


def options(service, number):
    return {"standby": "backup = yes\n" * (number != BACKENDS["standby"][0]), "sticky": "affinity = client\n",
            "db": "primary = yes\ncheck = /usr/bin/test -e /etc/primary || exit 76\n"}.get(service, "")


def recipe(port):
    """The unit by which the manual offers a service while it runs."""
    page = (REPO / "docs/sources/files.md").read_text()
    text = re.search(r"```ini\n(\[Unit\].*?)```", page, re.S)[1]
    text = text.replace("redis.service", "single.service")
    return (text.replace("offer redis:6379", f"offer redis:6379 --port={port}")
            .replace("redis:6379", f"single:{VIP_PORT['single']}").replace(":6379", f":{port}"))


class World:
    def __init__(self, network, packages):
        self.network, self.began = network, time.monotonic()
        self.week = Week({service: names(numbers) for service, numbers in BACKENDS.items()}, names(PUBLIC), [])
        self.diary = []  # [what, began, ended]
        self.primary = BACKENDS["db"][0]
        # A machine that replaces another has its services at other ports.
        self.shift = dict.fromkeys(range(1, VISITOR + 1), 0)
        self.hosts = {vm.number: vm for vm in network.cluster(5, packages, public=len(PUBLIC))}
        self.absence = Outage("shutdown", names([VISITOR]), 0)
        self.week.outages.append(self.absence)
        for vm in self.hosts.values():
            self.start_services(vm)
        self.hosts[3].run(f"vipctl expose shop:{VIP_PORT['shop']} --address {SHOP}/24", check=False, timeout=120)
        for vm in self.hosts.values():
            self.wait_ok(vm)
        for vm in self.hosts.values():
            self.start_clients(vm)
        plan = network.dir / "plan"
        plan.write_text(json.dumps({"vips": [["shop", SHOP, VIP_PORT["shop"]]], "direct": [], "status": False}))
        self.outside = subprocess.Popen(["nsenter", f"--net=/run/netns/{Network.SWITCH}", sys.executable,
                                         HERE / "client.py", plan, network.dir / OUTSIDE])

    def services(self, number):
        return [service for service, numbers in BACKENDS.items() if number in numbers]

    def port(self, service, number):
        return VIP_PORT[service] + 100 * self.shift[number]

    def add_server(self, vm, unit, service, port, more=""):
        vm.add_unit(unit, f"[Unit]\nAfter=network.target\n[Service]\n"
                          f"ExecStart={PYTHON} /opt/server.py {service} {port}\n{more}")

    def wait_listening(self, vm, services):
        def listens():
            table = pathlib.Path(f"/proc/{vm.pid}/net/tcp").read_text()
            return all(f"00000000:{self.port(s, vm.number):04X} 00000000:0000 0A" in table for s in services)
        wait_until(listens, f"{services} listen on {vm.name}", 60, 0.1)

    def wait_ok(self, vm):
        def is_ok():
            said = vm.run("vipctl status", check=False).stdout
            assert said.startswith("OK"), said
            return True
        wait_until(is_ok, f"{vm.name} is OK", 40, 1)

    def start_services(self, vm):
        services = self.services(vm.number)
        vm.write("/opt/server.py", (HERE / "server.py").read_text())
        if vm.number == self.primary:
            vm.write("/etc/primary", "")
        for service in services:
            port = self.port(service, vm.number)
            self.add_server(vm, service, service, port, "[Unit]\nWants=single-offer.service\n" * (service == "single"))
            if service == "single":
                vm.write("/etc/systemd/system/single-offer.service", recipe(port))
        # Some unit always takes its time.
        vm.add_unit("slow", "[Unit]\nAfter=network.target\n[Service]\nExecStart=/bin/sleep infinity\n"
                            "ExecStop=/bin/sleep 5\n")
        vm.run(f"systemctl daemon-reload && systemctl start slow {' '.join(services)}")
        vm.write("/etc/vipd/services.d/new", "".join(
            f"[{s}]\nvip = {s}:{VIP_PORT[s]}\nport = {self.port(s, vm.number)}\n{options(s, vm.number)}"
            for s in services if s != "single"))
        vm.file("/etc/vipd/services.d/new").rename(vm.file("/etc/vipd/services.d/week.conf"))
        self.wait_listening(vm, services)

    def write_plan(self, vm):
        inside = [service for service in BACKENDS if service != "shop"]
        vm.write("/opt/plan.new", json.dumps({
            "vips": [[s, f"{s}.vip.internal", VIP_PORT[s]] for s in inside], "status": True,
            "direct": [[s, f"{SUBNET}.{n}", self.port(s, n) + 1] for s in inside for n in BACKENDS[s]
                       if n != VISITOR]}))
        vm.file("/opt/plan.new").rename(vm.file("/opt/plan"))

    def start_clients(self, vm):
        vm.write("/opt/client.py", (HERE / "client.py").read_text())
        self.write_plan(vm)
        vm.add_unit("clients", "[Unit]\nAfter=network-online.target nss-lookup.target\nWants=network-online.target\n"
                               f"[Service]\nExecStart={PYTHON} /opt/client.py /opt/plan {LOG}\n")
        vm.run("systemctl daemon-reload && systemctl start clients")

    @contextlib.contextmanager
    def outage(self, kind, numbers, service=None, **more):
        outage = Outage(kind, names(numbers), time.monotonic(), service, **more)
        self.week.outages.append(outage)
        yield outage
        outage.ended = time.monotonic()

    @contextlib.contextmanager
    def event(self, what):
        entry = [what, time.monotonic(), float("inf")]
        self.diary.append(entry)
        print(f"{entry[1] - self.began:6.1f} s: {what}", flush=True)
        yield
        entry[2] = time.monotonic()

    def records(self):
        """Of each client. A machine that loses power may leave half a line."""
        found = {}
        for name, log in [(OUTSIDE, self.network.dir / OUTSIDE),
                          *((vm.name, vm.file(LOG)) for vm in self.network.machines)]:
            lines = log.read_text().splitlines() if log.exists() else []
            found.setdefault(name, []).extend(
                json.loads(line[line.rindex("{"):]) | {"client": name} for line in lines if line.endswith("}"))
        return found

    def save_evidence(self, folder):
        """The journals have the times of the records."""
        for vm in self.network.machines:
            with open(folder / f"{vm.name}-{vm.serial}.journal", "w") as out:
                subprocess.run(["journalctl", "-o", "short-unix", "-D", vm.disk / "var/log/journal"], stdout=out)
            if vm.file("/var/lib/vipd/events").exists():
                (folder / f"{vm.name}-{vm.serial}.events").write_bytes(vm.file("/var/lib/vipd/events").read_bytes())
