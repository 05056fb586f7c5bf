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
BACKENDS = {"web": (1, 2, 3, 6), "single": (3,), "standby": (2, 4), "sticky": (3, 4, 5), "db": (1, 4), "shop": (4, 5),
            "dns": (1, 3, 5), "lone": (2,)}
UDP = "dns", "lone"
VIP_PORT = {service: 8000 + 10 * i for i, service in enumerate(BACKENDS)}
PUBLIC, VISITOR = (1, 2), 6
SHOP = f"{SUBNET}.100"
LOG = "/var/log/clients"
PEAK = "/etc/peak"  # see server.py
PYTHON = "/usr/bin/python3 -IS"
SUBNET6 = "fd00:aa:"
# This host has a client in a container. The others have routes to it, for its direct connections.
BOX_HOST = 5
BOX, BOX6 = "172.17.0", "fd00:17:"
BOX_LOG = "/var/log/box"
MAKE_BOX = f"""set -e
sysctl -q net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
ip netns add box
ip -batch - <<END
link add docker0 up type bridge forward_delay 0
link add box0 up master docker0 type veth peer name eth0 netns box
addr add {BOX}.1/24 dev docker0
addr add {BOX6}:1/64 dev docker0 nodad
END
ip -n box -batch - <<END
link set lo up
link set eth0 up
addr add {BOX}.2/24 dev eth0
addr add {BOX6}:2/64 dev eth0 nodad
route add default via {BOX}.1
route add ::/0 via {BOX6}:1
END
while ip -6 addr show dev docker0 tentative | grep -q .; do sleep 0.5; done
"""


def more_interfaces(number):
    """A machine announces its IPv6 address, or the others would send to the one that it replaces for some seconds."""
    routes = (f" up ip route add {BOX}.0/24 via {SUBNET}.{BOX_HOST}\n"
              f" up ip route add {BOX6}:/64 via {SUBNET6}:{BOX_HOST}\n")
    return (" pre-up sysctl -q net.ipv6.conf.eth0.ndisc_notify=1\n"
            f"iface eth0 inet6 static\n address {SUBNET6}:{number}/64\n" + routes * (number != BOX_HOST))


def names(numbers):
    return tuple(f"host{number}" for number in numbers)


def options(service, number, port):
    """Both checks are as slow as their servers. A backup has none, so it is always ready to take over."""
    is_main = number == BACKENDS["standby"][0]
    return {"standby": f"check = http://localhost:{port + 1}/\n" if is_main else "backup = yes\n",
            "sticky": "affinity = client\n",
            "db": f"primary = yes\ncheck = /usr/bin/test -e {PEAK} && sleep $(cat {PEAK}); "
                  "test -e /etc/primary || exit 76\n",
            **dict.fromkeys(UDP, "protocol = udp\n")}.get(service, "")


def recipe(port):
    """The unit by which the manual offers a service while it runs."""
    page = (REPO / "docs/sources/files.md").read_text()
    text = re.search(r"```ini\n(\[Unit\].*?)```", page, re.S)[1]
    text = text.replace("redis.service", "single.service")
    return (text.replace("offer redis:6379", f"offer redis:6379 --port={port}")
            .replace("redis:6379", f"single:{VIP_PORT['single']}").replace(":6379", f":{port}"))


class World:
    """Its services come from files and offers."""
    backends, public, zone = BACKENDS, PUBLIC, "vip.internal"

    def __init__(self, network, packages):
        self.network, self.began = network, time.monotonic()
        self.week = Week({s: names(numbers) for s, numbers in self.backends.items()}, names(self.public), [])
        self.diary = []  # [what, began, ended]
        self.primary = BACKENDS["db"][0]
        # A machine that replaces another has its services at other ports.
        self.shift = dict.fromkeys(range(1, VISITOR + 1), 0)
        self.hosts = {vm.number: vm for vm in network.cluster(5, packages, public=len(self.public))}
        self.outside = None

    def start(self):
        self.start_all_services()
        for vm in self.hosts.values():
            self.wait_ok(vm)
        for vm in self.hosts.values():
            self.start_clients(vm)
        if self.public:
            self.start_outside()

    def start_all_services(self):
        self.absence = Outage("shutdown", names([VISITOR]), 0)
        self.week.outages.append(self.absence)
        for vm in self.hosts.values():
            self.start_services(vm)
        self.hosts[3].run(f"vipctl expose shop:{VIP_PORT['shop']} --address {SHOP}/24", check=False, timeout=120)

    def write_outside_plan(self):
        plan = self.network.dir / "plan.new"
        direct = [["shop", f"host{n}", [f"{SUBNET}.{n}"], self.port("shop", n) + 1] for n in self.backends["shop"]]
        plan.write_text(json.dumps({"tcp": [["shop", SHOP, VIP_PORT["shop"], [4]]], "udp": [], "direct": direct,
                                    "status": False, "every": 1}))
        return plan.rename(self.network.dir / "plan")

    def start_outside(self):
        plan = self.write_outside_plan()
        self.outside = subprocess.Popen(["nsenter", f"--net=/run/netns/{Network.SWITCH}", sys.executable,
                                         HERE / "client.py", plan, self.network.dir / OUTSIDE])

    def close(self):
        if self.outside:
            self.outside.kill()

    def goes_down(self, vm):
        """Before a shutdown, and after a power cut."""

    def has_booted(self, vm):
        """Returns when its services work again."""
        self.wait_listening(vm, self.services(vm.number))

    def families(self, service):
        return [4, 6]

    def services(self, number):
        return [service for service, numbers in self.backends.items() if number in numbers]

    def port(self, service, number):
        return VIP_PORT[service] + 100 * self.shift[number]

    def add_server(self, vm, unit, service, port, more=""):
        vm.add_unit(unit, f"[Unit]\nAfter=network.target\n[Service]\n"
                          f"ExecStart={PYTHON} /opt/server.py {service} {port} {port + 1}\n{more}")

    def wait_listening(self, vm, services):
        self.wait_ports(vm, [self.port(service, vm.number) for service in services])

    def wait_ports(self, vm, ports):
        """A server opens its UDP port first."""
        def listens():
            table = pathlib.Path(f"/proc/{vm.pid}/net/tcp6").read_text()
            return all(f":{port:04X} {0:032}:0000 0A" in table for port in ports)
        wait_until(listens, f"{vm.name} listens at {ports}", 60, 0.1)

    def add_slow_unit(self, vm):
        """Some unit always takes its time."""
        vm.add_unit("slow", "[Unit]\nAfter=network.target\n[Service]\nExecStart=/bin/sleep infinity\n"
                            "ExecStop=/bin/sleep 5\n")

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
        self.add_slow_unit(vm)
        vm.run(f"systemctl daemon-reload && systemctl start slow {' '.join(services)}")
        vm.write("/etc/vipd/services.d/new", "".join(
            f"[{s}]\nvip = {s}:{VIP_PORT[s]}\nport = {self.port(s, vm.number)}\n"
            + options(s, vm.number, self.port(s, vm.number)) for s in services if s != "single"))
        vm.file("/etc/vipd/services.d/new").rename(vm.file("/etc/vipd/services.d/week.conf"))
        self.wait_listening(vm, services)

    def write_plan(self, vm):
        vips = [[s, f"{s}.{self.zone}", VIP_PORT[s], self.families(s)] for s in self.backends if s != "shop"]
        plan = {"tcp": [v for v in vips if v[0] not in UDP], "udp": [v for v in vips if v[0] in UDP]}
        plan["direct"] = [[s, f"host{n}", [f"{SUBNET}.{n}", f"{SUBNET6}:{n}"][:len(families)], self.port(s, n) + 1]
                          for s, _, _, families in plan["tcp"] for n in self.backends[s] if n != VISITOR]
        # The look-ups of new connections take most of the processor, and the container's host has its own, too.
        every = 2 if vm.number == BOX_HOST else 1.25
        for path, status in ("/opt/plan", True), ("/opt/box-plan", False):
            vm.write("/opt/plan.new", json.dumps(plan | {"status": status, "every": every}))
            vm.file("/opt/plan.new").rename(vm.file(path))

    def start_clients(self, vm):
        vm.write("/opt/client.py", (HERE / "client.py").read_text())
        self.write_plan(vm)
        unit = "[Unit]\nAfter=network-online.target nss-lookup.target\nWants=network-online.target\n"
        vm.add_unit("clients", f"{unit}[Service]\nExecStart={PYTHON} /opt/client.py /opt/plan {LOG}\n")
        if vm.number != BOX_HOST:
            vm.run("systemctl daemon-reload && systemctl start clients")
            return
        # The container's name server is the one of the manual.
        vm.write("/etc/systemd/resolved.conf.d/containers.conf", f"[Resolve]\nDNSStubListenerExtra={BOX}.1\n")
        vm.write("/opt/box/stub-resolv.conf", f"nameserver {BOX}.1\n")
        vm.write("/opt/make-box", MAKE_BOX)
        vm.add_unit("make-box", f"{unit}[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=sh /opt/make-box\n")
        vm.add_unit("box", f"{unit}After=make-box.service\nRequires=make-box.service\n[Service]\n"
                           "NetworkNamespacePath=/run/netns/box\nBindReadOnlyPaths=/opt/box:/run/systemd/resolve\n"
                           f"ExecStart={PYTHON} /opt/client.py /opt/box-plan {BOX_LOG}\n")
        vm.run("systemctl daemon-reload && systemctl restart systemd-resolved")
        wait_until(lambda: vm.run(f"getent hosts web.{self.zone}", check=False).stdout, "names resolve again", 30, 0.5)
        vm.run("systemctl start clients box")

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
        """Of each client. What happens to a host happens to its container. A machine that loses power may leave half
        a line."""
        logs = [(OUTSIDE, {"client": OUTSIDE}, self.network.dir / OUTSIDE)] * bool(self.public)
        for vm in self.network.machines:
            logs.append((vm.name, {"client": vm.name}, vm.file(LOG)))
            if vm.number == BOX_HOST:
                logs.append(("container", {"client": vm.name, "container": True}, vm.file(BOX_LOG)))
        found = {}
        for name, whose, log in logs:
            lines = log.read_text().splitlines() if log.exists() else []
            found.setdefault(name, []).extend(
                json.loads(line[line.rindex("{"):]) | whose for line in lines if line.endswith("}"))
        return found

    def save_evidence(self, folder):
        """The journals have the times of the records."""
        for vm in self.network.machines:
            with open(folder / f"{vm.name}-{vm.serial}.journal", "w") as out:
                subprocess.run(["journalctl", "-o", "short-unix", "-D", vm.disk / "var/log/journal"], stdout=out)
            if vm.file("/var/lib/vipd/events").exists():
                (folder / f"{vm.name}-{vm.serial}.events").write_bytes(vm.file("/var/lib/vipd/events").read_bytes())
