# SPDX-License-Identifier: GPL-2.0-or-later
"""The README's two commands as a newcomer types them: in a clone, at a terminal, on a minimal Debian without a cache.
With -s, pytest shows what they print, and their times."""
import contextlib
import os
import pty
import re
import shutil
import subprocess
import time

import pytest
from cluster import REPO

pytestmark = pytest.mark.long

COMMANDS = re.findall(r"(?m)^    (tools/demo|tests/run) +#", (REPO / "README.md").read_text())
CLONE = """export DEBIAN_FRONTEND=noninteractive
apt-get -qq update && apt-get -qq install --no-install-recommends git >/dev/null && rm -r /var/lib/apt/lists/*
git init -qb main && git add . && git -c user.name=a -c user.email=a@example.com commit -qm tree
umask 002; git clone -q . /root/vipd"""
ENTER = 'umount "$XDG_CACHE_HOME/vipd"; unset XDG_CACHE_HOME; export TERM=xterm; cd /root/vipd\n'
WITH_RESOLVED = """mount -t tmpfs run /run; install -D -m 644 /etc/resolv.conf /run/systemd/resolve/stub-resolv.conf
ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf; umask 002
"$0" """
# The rights and the file systems of a default container of Docker.
CAPABILITIES = ("chown dac_override fowner fsetid kill setgid setuid setpcap net_bind_service net_raw sys_chroot mknod "
                "audit_write setfcap").split()
AS_CONTAINER = f"""mount -t tmpfs -o size=64m,noexec shm /dev/shm; mount --bind -o ro /proc/sys /proc/sys; unset LANG
setpriv --bounding-set=-all,+{",+".join(CAPABILITIES)} "$0" """


def at_terminal(command):
    """Runs a command that must succeed. Returns its lines, and prints its times."""
    pid, terminal = pty.fork()
    if not pid:
        os.execv(command[0], command)
    said, times = b"", [time.monotonic()]
    with contextlib.suppress(OSError):  # A terminal ends with EIO.
        while more := os.read(terminal, 65536):
            said += more
            times.append(time.monotonic())
    status = os.waitpid(pid, 0)[1]
    os.close(terminal)
    text = re.sub(r"\033\[[0-9;]*m", "", said.decode(errors="replace"))
    silence = max(b - a for a, b in zip(times, times[1:]))
    print(f"{text}{command[-1]} took {times[-1] - times[0]:.0f} s, and was silent for {silence:.0f} s at most")
    assert status == 0
    assert text.count("\n") == text.count("\r\n"), "the lines form a staircase"
    return text.splitlines()


@pytest.fixture
def root(tmp_path):
    yield tmp_path / "root"
    shutil.rmtree(tmp_path)


@pytest.mark.parametrize("release, machine", [("trixie", WITH_RESOLVED), ("bookworm", AS_CONTAINER)],
                         ids=["13 with resolved", "12 in a container"])
def test_newcomer(root, release, machine):
    shell = [REPO / "tests/lib/in_debian", release, root, "sh", "-ec"]
    subprocess.run([*shell, CLONE], check=True)
    demo, tests = (at_terminal([*shell, ENTER + machine, command]) for command in COMMANDS)
    assert any("claims held" in line for line in demo) and not any("collide" in line for line in demo)
    assert [line for line in demo if len(line) > 100] == []
    assert re.fullmatch(r"\d+ passed, 0 failed, \d+ skipped", tests[-1])
    skipped_rings = re.findall(r"skipped: ring (\w+)", "\n".join(tests))
    assert skipped_rings == (["netns"] if machine == AS_CONTAINER else [])
    # The demo has set the build up before Prometheus was installed.
    assert re.search(r"alerts +OK", (root / "root/vipd/build/test-results/unit.log").read_text())
