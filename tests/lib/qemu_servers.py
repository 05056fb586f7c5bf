# SPDX-License-Identifier: GPL-2.0-or-later
"""Servers with a kernel, a disk, a clock and network cards of their own, in QEMU.

eth0 is on a private switch, and eth1 on the provider's. Both switches are in one namespace, which leads nowhere else.
Commands go through QEMU's guest agent, so they need no network.
"""
import base64
import contextlib
import itertools
import json
import os
import pathlib
import socket
import subprocess
import types

from cluster import Failure, ip, wait_until
from roots import server_root

PRIVATE, PUBLIC = "10.0.0", "198.51.100"
# Seconds. The processor is emulated.
BOOT_TIME = 900
PACKAGES = "linux-image-cloud-amd64 udev qemu-guest-agent curl ethtool python3"
NO_OFFLOADING = ",csum=off,guest_csum=off,gso=off,host_tso4=off,host_tso6=off,guest_tso4=off,guest_tso6=off"


def make_disk(release, packages, folder):
    """Returns the server's root as a folder, and as a disk."""
    root, disk = pathlib.Path(server_root(f"{packages} {PACKAGES}", release)), folder / f"{release}.disk"
    subprocess.run(["mke2fs", "-q", "-t", "ext4", "-d", root, disk, "4G"], check=True)
    return root, disk


@contextlib.contextmanager
def switches():
    """Yields the namespace. The provider's switch is br0."""
    netns = f"vipd-servers-{os.getpid()}"
    ip([f"netns add {netns}"])
    try:
        ip(["link set lo up", "link add private up type bridge", "link add br0 up type bridge",
            f"address add {PUBLIC}.254/24 dev br0"], netns)
        yield netns
    finally:
        ip([f"netns del {netns}"])


class Server:
    def __init__(self, number, netns, root, disk, folder, card_options=""):
        """What the server writes to `disk` is kept apart, and is lost at the end."""
        self.name, self.address = f"host{number}", f"{PRIVATE}.{number}"
        self.node = types.SimpleNamespace(address=self.address)  # for Reader
        self._agent, self._ids = folder / f"{self.name}.agent", itertools.count(1)
        cards = []
        for index, switch in enumerate(["private", "br0"]):
            tap = f"{switch}-{number}"
            ip([f"tuntap add {tap} mode tap", f"link set {tap} master {switch} up"], netns)
            cards += ["-netdev", f"tap,id={switch},ifname={tap},script=no,downscript=no", "-device",
                      f"virtio-net-pci,netdev={switch},mac=52:54:00:00:0{index}:0{number},romfile={card_options}"]
        [kernel], [initrd] = root.glob("boot/vmlinuz-*"), root.glob("boot/initrd.img-*")
        self._process = subprocess.Popen([
            "ip", "netns", "exec", netns, "qemu-system-x86_64", "-accel", "tcg", "-m", "1024", "-nodefaults",
            "-display", "none", "-serial", f"file:{folder}/{self.name}.console", "-kernel", kernel, "-initrd", initrd,
            "-append", "root=/dev/vda rw console=ttyS0 net.ifnames=0 mitigations=off",
            "-drive", f"file={disk},format=raw,if=virtio,snapshot=on", "-device", "virtio-rng-pci", *cards,
            "-chardev", f"socket,id=agent,path={self._agent},server=on,wait=off", "-device", "virtio-serial",
            "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0"])

    def cut_power(self):
        self._process.kill()
        self._process.wait()

    def _ask(self, command, timeout=BOOT_TIME, **arguments):
        """The id tells the answer from late ones to earlier requests."""
        request = {"execute": command, "arguments": arguments, "id": next(self._ids)}
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(timeout)
            s.connect(str(self._agent))
            s.sendall(json.dumps(request).encode() + b"\n")
            answer = next(a for a in map(json.loads, s.makefile()) if a.get("id") == request["id"])
        assert "error" not in answer, answer
        return answer["return"]

    def wait_up(self):
        def answers():
            with contextlib.suppress(OSError):
                return self._ask("guest-ping", timeout=5) == {}
        wait_until(answers, f"{self.name} has booted", BOOT_TIME, 1)
        self.run(f"systemctl is-system-running --wait; hostname {self.name}")

    def run(self, command, check=True, timeout=BOOT_TIME, input=None):
        """Runs a line of the shell, and returns the CompletedProcess. `input` is text or bytes."""
        data = input.encode() if isinstance(input, str) else input
        streams = {"capture-output": True} | ({"input-data": base64.b64encode(data).decode()} if data else {})
        pid = self._ask("guest-exec", path="/bin/sh", arg=["-c", command], **streams,
                        env=["PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive"])["pid"]
        result = wait_until(lambda: (r := self._ask("guest-exec-status", pid=pid))["exited"] and r,
                            f"{self.name} has run {command}", timeout, 0.2)
        out, errors = (base64.b64decode(result.get(key, "")).decode() for key in ("out-data", "err-data"))
        done = subprocess.CompletedProcess(command, result.get("exitcode", -1), out, errors)
        if check and done.returncode:
            raise Failure(f"{self.name}: {command}: exit {done.returncode}\n{out}{errors}")
        return done
