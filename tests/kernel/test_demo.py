# SPDX-License-Identifier: GPL-2.0-or-later
"""`tools/demo --shell`: people are let in while the story goes on, and can interrupt what they start."""
import os
import pty
import re
import select
import sys
import time

import pytest
from cluster import REPO


class Terminal:
    def __init__(self, *command):
        self.pid, self.fd = pty.fork()
        if not self.pid:
            os.execv(command[0], command)

    def expect(self, pattern, timeout=60):
        seen, deadline = "", time.monotonic() + timeout
        while not re.search(pattern, seen):
            assert select.select([self.fd], [], [], max(0, deadline - time.monotonic()))[0], f"no {pattern!r} in: {seen}"
            seen += os.read(self.fd, 65536).decode(errors="replace")
        return seen

    def type(self, text):
        os.write(self.fd, text.encode())


@pytest.mark.long
def test_shell_opens_during_the_story_and_takes_ctrl_c():
    t = Terminal(sys.executable, str(REPO / "tools" / "demo-story.py"), "--shell")
    try:
        t.expect("demo# ")
        t.type("on node1 vipctl vips\n")
        t.expect(r"1\.2\.3\.4:5000[^#]*demo# ")
        t.type("story\n")
        assert "claims held" not in t.expect("Asking from another node")
        t.type("\x03")
        t.expect("demo# ")
        t.type("echo status $?\n")
        t.expect(r"status 130\s")
        t.type("exit\n")
        assert os.waitstatus_to_exitcode(os.waitpid(t.pid, 0)[1]) == 0
    finally:
        os.close(t.fd)
