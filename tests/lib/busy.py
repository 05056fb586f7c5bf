# SPDX-License-Identifier: GPL-2.0-or-later
"""Real shortages for one process or one folder."""
import contextlib
import pathlib
import subprocess

import pytest

CGROUPS = pathlib.Path("/run/vipd-test-cgroups")  # The /sys of `tools/guest --native` has none.


@contextlib.contextmanager
def no_new_tasks(process, spare=0):
    """It and its children can start only so many more processes and threads, as under systemd's TasksMax."""
    group = CGROUPS / f"vipd-test-{process.pid}"
    controls = CGROUPS / "cgroup.subtree_control"
    if not controls.exists():
        CGROUPS.mkdir(exist_ok=True)
        subprocess.run(["mount", "-t", "cgroup2", "cgroup", CGROUPS])
    if not controls.exists() or "pids" not in (CGROUPS / "cgroup.controllers").read_text():
        pytest.skip("this kernel has no controller pids in cgroup v2")
    home = CGROUPS / pathlib.Path(f"/proc/{process.pid}/cgroup").read_text().rpartition("::/")[2].strip()
    controls.write_text("+pids")
    group.mkdir()
    try:
        (group / "pids.max").write_text("0")
        (group / "cgroup.procs").write_text(str(process.pid))
        if spare:
            (group / "pids.max").write_text(str(int((group / "pids.current").read_text()) + spare))
        yield
    finally:
        while members := (group / "cgroup.procs").read_text().split():
            with contextlib.suppress(ProcessLookupError):
                (home / "cgroup.procs").write_text(members[0])
        with contextlib.suppress(OSError):  # a child may still be ending
            group.rmdir()


@contextlib.contextmanager
def small_disk(folder):
    folder.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m,mode=755", "disk", folder], check=True)
    try:
        yield folder
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)


def fill(disk):
    """Returns the file that takes the room."""
    with pytest.raises(OSError):
        (disk / "filler").write_bytes(bytes(2 << 20))
    return disk / "filler"
