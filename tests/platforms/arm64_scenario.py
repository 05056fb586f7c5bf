# SPDX-License-Identifier: GPL-2.0-or-later
"""An emulated arm64 node with systemd joins an amd64 node that has `kernel = none`. test_arm64.py runs this."""
import contextlib
import json
import os
import pathlib
import socket
import subprocess

from cluster import HELLOWORLD, wait_until
from namespace import inside

PATIENCE = 300  # seconds, in an emulator on a busy machine
SHELL_PORT = 2000
UNITS = "etc/systemd/system"
INIT = """#!/bin/sh -e
export PATH=/usr/sbin:/usr/bin
modprobe -a virtio_mmio virtio_net
ip link set eth0 up
ip address add {0.address}/24 dev eth0
ip address add {0.address6}/64 dev eth0 nodad
ip route add default dev eth0
exec /usr/lib/systemd/systemd
"""
# The whole system is an initramfs, without the large parts that it does not need.
PACK = """depmod -b . $(ls usr/lib/modules)
{ find . \\( -path ./boot -o -path ./usr/share -o -path ./var/cache -o -name '*.dtb' -o -name gconv \\
    -o -path '*/kernel/drivers/*.ko*' \\) -prune -o -print
  find usr/lib/modules -name 'virtio*.ko*' -o -name 'dummy.ko*' -o -name 'net_failover.ko*'
} | cpio -o -H newc --quiet >boot/initrd"""


def listener(name, port, command):
    """Units that run the command for each connection."""
    return {f"{UNITS}/{name}.socket": f"[Socket]\nListenStream={port}\nAccept=yes\n",
            f"{UNITS}/{name}@.service": f"[Service]\nExecStart=-{command}\nStandardInput=socket\n"}


def boot(node):
    """The guest takes the node's place in the network."""
    root = pathlib.Path(os.environ["VIPD_ROOT"])
    files = {"init": INIT.format(node), "etc/machine-id": "a" * 32 + "\n", "etc/resolv.conf": "nameserver 127.0.0.61\n",
             "etc/hostname": "arm\n", f"{UNITS}/systemd-udev-trigger.service": "",
             f"{UNITS}/default.target": "[Unit]\nWants=basic.target shell.socket web.socket\n",
             **listener("shell", SHELL_PORT, "/bin/sh"), **listener("web", 8080, "/bin/sh -c 'uname -m; head -n 1'")}
    for name, text in files.items():
        (root / name).write_text(text)
    (root / "init").chmod(0o755)
    subprocess.run(["sh", "-ec", PACK], cwd=root, check=True)
    node.run("set -e; ip address flush dev eth0; ip tuntap add tap0 mode tap; ip link add br0 up type bridge; "
             "ip link set eth0 master br0; ip link set tap0 master br0 up")
    return node.spawn("qemu", [
        os.environ["VIPD_QEMU"], "-M", "virt", "-cpu", "neoverse-n1", "-m", "1G", "-nographic", "-no-reboot",
        "-kernel", next(root.glob("boot/vmlinuz-*")), "-initrd", root / "boot/initrd",
        "-netdev", "tap,id=n,ifname=tap0,script=no,downscript=no", "-device", "virtio-net-device,netdev=n",
        "-append", "console=ttyAMA0 quiet panic=-1 mitigations=off cryptomgr.notests"])


def addresses(table):
    return {(vip["vip"], vip["address"]) for vip in table}


def test_an_arm64_node_joins(own_cluster):
    amd, arm = own_cluster.nodes

    def run(command):
        with inside(amd.netns), socket.create_connection((arm.address, SHELL_PORT), PATIENCE) as shell:
            shell.sendall(f"{command} && printf done\n".encode())
            shell.shutdown(socket.SHUT_WR)
            said = shell.makefile().read()
        assert said.endswith("done"), said
        return said.removesuffix("done")

    def has_booted():
        with contextlib.suppress(OSError):
            return not qemu.running or run("uname")

    qemu = boot(arm)
    key, services = own_cluster.new_key(), amd.dir / "services"
    services.mkdir()
    (services / "all.conf").write_text("".join(f"[s{i}]\nvip = name-{i}:8080\n" for i in range(20)))
    amd.spawn("web", [HELLOWORLD, "-listen", ":8080", "-host", "x86_64", "-say-string", "x"])
    amd.start_vipd(masters=None, kernel="none", key_file=key, contacts=amd.address, services_dir=services)
    wait_until(has_booted, "the guest has booted", PATIENCE, 1)
    assert run("getconf PAGESIZE") == "16384\n"

    run(f"umask 077 && echo '{key.read_text().strip()}' >/etc/vipd/key && "
        f"echo contacts = {amd.address} >/etc/vipd/vipd.conf && systemctl start vipd")
    assert "Seccomp:\t2" in run("cat /proc/$(systemctl show -P MainPID vipd)/status")
    run("vipctl offer name-0:8080 --keep --check=/bin/true")

    def agree():
        ours, theirs = amd.api("/v1/table"), json.loads(run("curl -sS --unix-socket /run/vipd/vipd.sock v/v1/table"))
        assert len(addresses(ours)) == 2 * 20 and addresses(ours) == addresses(theirs)
        return arm.address in {backend["address"] for vip in ours for backend in vip["backends"]}
    wait_until(agree, "each knows the other's services, at the same addresses", PATIENCE, 2)

    def both_answer(family):
        said = run(f"for i in 1 2 3 4; do curl -{family} -sSm9 --http0.9 name-0.vip.internal:8080; done")
        assert "aarch64" in said and "x86_64" in said
        return True
    for family in 4, 6:
        wait_until(lambda: both_answer(family), f"the VIP leads to both nodes over IPv{family}", PATIENCE, 2)
    wait_until(lambda: run("vipctl diff && echo"), "the kernel is as the table", PATIENCE, 2)

    # The unit tests that qemu-user cannot run.
    said = run("systemctl stop vipd && for test in /unit/*; do $test </dev/null || echo FAILED; done")
    print(said)
    assert "PASSED" in said and "FAILED" not in said and "SKIPPED" not in said
