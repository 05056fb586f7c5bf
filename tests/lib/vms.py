# SPDX-License-Identifier: GPL-2.0-or-later
"""Rented machines: Debian with systemd and ifupdown, and a disk that outlives a reboot. They run in a guest.

    with Network() as net:
        one, two = net.cluster(2)
        two.shut_down()
        two.boot()

A boot gives a machine a new network namespace and boot id, so its kernel has forgotten everything. The root is
VIPD_ROOT, which `environment()` makes.
"""
import contextlib
import fcntl
import itertools
import os
import pathlib
import shutil
import signal
import socket
import struct
import subprocess
import tempfile

from cluster import has_iptables, ip, wait_until
from machine import BOOT, Machine
from namespace import inside
from roots import output

SUBNET = "10.0.0"
# Seconds. Several machines boot at once on one processor.
BOOT_TIME = 300
# Bytes that a disk keeps free when it shrinks. A journal can grow by 8 MB just then.
LAST_ROOM = 10 << 20
# Add a port to a bridge, and remove it (linux/sockios.h).
SIOCBRADDIF, SIOCBRDELIF = 0x89a2, 0x89a3


def environment(packages=None):
    """For run_in_guest(); it needs the network. Without `packages` it builds those of this tree."""
    packages = packages or output("tests/lib/build_debs")
    root = output(f"tests/lib/make_root {packages}/first.deb {packages}/ingress.deb "
                  "nginx-light ifupdown curl dbus systemd-sysv python3")
    return {"VIPD_PACKAGES": packages, "VIPD_ROOT": root}


class Vm(Machine):
    def __init__(self, network, number):
        self.network, self.number = network, number
        self.name, self.address = f"host{number}", f"{SUBNET}.{number}"
        self.serial = next(network.serials)
        self.scratch = network.dir / f"{self.name}-{self.serial}"
        # A file system of its own, so that it can fill up alone.
        self.scratch.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "disk", self.scratch], check=True)
        self.disk = self.scratch / "upper"
        self._process = None
        self.bridge = None  # the switch that it is connected to
        self.write("/etc/hostname", f"{self.name}\n")
        self.write("/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {self.name}\n")
        self.write("/etc/machine-id", f"{self.serial + 1:032x}\n")
        self.write("/var/log/journal/.keep", "")
        self.write("/etc/network/interfaces", "auto lo eth0\niface lo inet loopback\niface eth0 inet static\n"
                   f" address {self.address}/24\n gateway {SUBNET}.254\n" + network.more_interfaces(number))
        # vipd's sandbox has a /proc of its own.
        self.write("/etc/systemd/system/vipd.service.d/machine.conf",
                   "[Service]\nBindReadOnlyPaths=/run/boot_id:/proc/sys/kernel/random/boot_id\n"
                   + ("" if has_iptables() else "ExecStart=\nExecStart=/usr/sbin/vipd --rules=no\n"))
        for unit in "haproxy", "nginx", "nftables":
            self.link(f"/etc/systemd/system/{unit}.service", "/dev/null")

    @property
    def is_on(self):
        return self._process is not None

    def file(self, path):
        """While it is off, only what the machine has written is there."""
        return self.path(path) if self.is_on else self.disk / path.lstrip("/")

    def _make_room(self, path):
        self.file(path).parent.mkdir(parents=True, exist_ok=True)
        self.file(path).unlink(missing_ok=True)
        return self.file(path)

    def write(self, path, text):
        self._make_room(path).write_text(text)

    def link(self, path, target):
        self._make_room(path).symlink_to(target)

    def add_unit(self, name, text):
        """An enabled service. A machine that is on needs a daemon-reload."""
        self.write(f"/etc/systemd/system/{name}.service", text)
        self.link(f"/etc/systemd/system/multi-user.target.wants/{name}.service", f"../{name}.service")

    def power_on(self):
        self.netns = self.port = f"vm{next(self.network.serials)}"
        ip([f"netns add {self.netns}"])
        ip([f"link add {self.port} type veth peer name eth0 address 02:00:00:00:{self.serial % 256:02x}:"
            f"{self.number:02x} netns {self.netns}", f"link set {self.port} master br0 up"], Network.SWITCH)
        self.bridge = "br0"
        self._process = subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{self.netns}", BOOT, self.network.root, self.scratch])

    def _first_process(self):
        pid = self._process.pid
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        with contextlib.suppress(IndexError, OSError):
            return pathlib.Path(f"/proc/{children[0]}/comm").read_text() == "systemd\n" and int(children[0])

    def wait_up(self):
        self.pid = wait_until(self._first_process, f"{self.name} has a first process", BOOT_TIME, 0.3)
        wait_until(lambda: self.run("systemctl is-system-running --wait", check=False, timeout=BOOT_TIME)
                   .stdout.strip() in ("running", "degraded"), f"{self.name} is up", BOOT_TIME, 0.5)

    def boot(self):
        self.power_on()
        self.wait_up()

    def power_off(self):
        """Its last packets must not leave: a kernel that loses power closes no connection."""
        self.plug(None)
        self._process.kill()
        self._process.wait()
        group = self._group()
        wait_until(lambda: "populated 0" in (group / "cgroup.events").read_text(), f"{self.name} is off", 60)
        self._process = None
        ip([f"link del {self.port}"], Network.SWITCH)
        ip([f"netns del {self.netns}"])

    def shut_down(self):
        self.run("systemctl poweroff", check=False)
        self._process.wait(BOOT_TIME)
        self.power_off()

    def plug(self, bridge="br0"):
        """Connects it to a switch, or to none. Its link stays up."""
        self.network.plug([self], bridge)

    def _group(self):
        return pathlib.Path(f"/sys/fs/cgroup/vipd-machine-{self._process.pid}")

    @contextlib.contextmanager
    def paused(self):
        """As in a live migration: no process runs, and no packet passes."""
        self.plug(None)
        (self._group() / "cgroup.freeze").write_text("1")
        try:
            yield
        finally:
            self.plug()
            (self._group() / "cgroup.freeze").write_text("0")

    def _resize_disk(self, size):
        subprocess.run(["mount", "-o", f"remount,size={size}", self.scratch], check=True)

    @contextlib.contextmanager
    def disk_full(self):
        """Empty files can still be made. The disk is memory, so it shrinks before it is filled."""
        before = shutil.disk_usage(self.scratch)
        self._resize_disk(before.used + LAST_ROOM)
        said = self.run(f"head -c {2 * LAST_ROOM} /dev/zero >/var/lib/filler", check=False).stderr
        assert "No space left" in said, f"the disk of {self.name} is not full: {said}"
        try:
            yield
        finally:
            self._resize_disk(before.total)
            self.file("/var/lib/filler").unlink()

    def kill(self, program):
        """Also while the machine is paused."""
        for pid in next(self._group().rglob(f"{program}.service/cgroup.procs")).read_text().split():
            with contextlib.suppress(OSError):
                if pathlib.Path(f"/proc/{pid}/comm").read_text() == f"{program}\n":
                    os.kill(int(pid), signal.SIGKILL)

    def install(self, packages=None, ingress=False):
        names = ["first.deb", "ingress.deb"][:1 + ingress]
        for name in names:
            shutil.copy(f"{packages or os.environ['VIPD_PACKAGES']}/{name}", self.path(f"/root/{name}"))
        self.run(f"cd /root && dpkg -i {' '.join(names)}", timeout=BOOT_TIME)


class Network:
    """A switch, and a second one for splits. The namespace of the switches is a machine without vipd, and the gateway.
    It forwards nothing."""
    SWITCH = "provider"

    def __init__(self, more_interfaces=lambda number: "", root=None):
        """The function gives the last lines of a machine's /etc/network/interfaces. `root` replaces VIPD_ROOT."""
        self.more_interfaces, self.root = more_interfaces, root or os.environ["VIPD_ROOT"]

    def __enter__(self):
        self.dir = pathlib.Path(tempfile.mkdtemp())
        self.serials, self.machines = itertools.count(), []
        ip([f"netns add {self.SWITCH}"])
        ip(["link set lo up", "link add br0 address 02:00:00:00:ff:fe up type bridge forward_delay 0",
            "link add br1 up type bridge forward_delay 0", f"addr add {SUBNET}.254/24 dev br0"], self.SWITCH)
        return self

    def __exit__(self, *exc):
        for vm in self.machines:
            if vm.is_on:
                vm.power_off()
            subprocess.run(["umount", "--lazy", vm.scratch], check=True)
        ip([f"netns del {self.SWITCH}"])
        shutil.rmtree(self.dir)

    def new(self, number):
        """A machine that is off."""
        self.machines.append(Vm(self, number))
        return self.machines[-1]

    def plug(self, machines, bridge):
        """All within a moment, so that they go on hearing each other. It starts no program: in a busy guest that can
        take seconds, and the week would count them as a part of the outage."""
        with inside(self.SWITCH), socket.socket() as s:
            for vm in [vm for vm in machines if vm.bridge != bridge]:
                for request, name in (SIOCBRDELIF, vm.bridge), (SIOCBRADDIF, bridge):
                    if name:
                        fcntl.ioctl(s, request, struct.pack("16si20x", name.encode(), socket.if_nametoindex(vm.port)))
                vm.bridge = bridge

    def cluster(self, count, packages=None, public=0):
        """As on the first page of the manual. The first `public` hosts run pools."""
        hosts = [self.new(number) for number in range(1, count + 1)]
        for vm in hosts:
            vm.power_on()
        for vm in hosts:
            vm.wait_up()
            vm.install(packages, ingress=vm.number <= public)
            command = "init" if vm is hosts[0] else f"join {hosts[0].run('vipctl token').stdout.strip()}"
            vm.run(f"vipctl {command}{' --public' * (vm.number <= public)}", timeout=BOOT_TIME)
        return hosts
