# SPDX-License-Identifier: GPL-2.0-or-later
"""Power cuts for the hosts of a Provider, which lose what the hosts have not flushed.

A host's disk is ext4 on a loop device. At the cut, ext4's shutdown call drops its dirty pages and its open transaction,
and the next mount replays the journal. The disk itself has no cache, and tears no sector."""
import contextlib
import fcntl
import os
import signal
import struct
import subprocess

from cluster import ip, netns_pids, wait_until
from programs import Unavailable

# From Linux' fs/ext4/ext4.h.
EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH = 0x8004587d, 2
LOOP_MAJOR = 7


class Disk:
    def __init__(self, folder):
        self.folder, self.image = folder, folder.with_suffix(".img")
        try:
            subprocess.run(["mkfs.ext4", "-q", self.image, "1G"], check=True, stdout=subprocess.DEVNULL)
            self.mount()
        except (FileNotFoundError, subprocess.CalledProcessError) as e:
            raise Unavailable(f"a disk needs e2fsprogs, and a kernel with ext4 and loop devices: {e}") from e

    def mount(self):
        self.folder.mkdir()
        subprocess.run(["mount", "-o", "loop,noinit_itable", self.image, self.folder], check=True)

    def unmount(self):
        subprocess.run(["umount", "--lazy", self.folder], check=True)
        self.folder.rmdir()  # That also unmounts it in the namespaces of other hosts' programs.

    def flush(self):
        subprocess.run(["sync", "--file-system", self.folder], check=True)

    def lose_power(self):
        fd = os.open(self.folder, os.O_RDONLY)
        try:
            assert os.path.ismount(self.folder) and os.major(os.fstat(fd).st_dev) == LOOP_MAJOR, "it is another disk"
            fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(fd)

    def regain_power(self):
        self.unmount()
        wait_until(lambda: not subprocess.check_output(["losetup", "-j", self.image]), "nothing uses the disk")
        self.mount()


def _kill_all(host):
    """Returns whether nothing ran. PostgreSQL's children have sessions of their own."""
    pids = netns_pids(host.netns)
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    return not pids


def cut_power(hosts):
    """The hosts need the attribute `disk`. Afterwards they are ready to boot."""
    ip([f"link set {host.port} down" for host in hosts], hosts[0].cluster.switch)
    for host in hosts:
        # The programs end first, so that none of them sees errors of the disk.
        host.power_off()
        wait_until(lambda host=host: _kill_all(host), f"nothing runs on {host.name}")
        host.disk.lose_power()
        host.disk.regain_power()
