# SPDX-License-Identifier: GPL-2.0-or-later
"""The checks of the manual can fail."""
import subprocess
import sys

import pytest
from cluster import REPO
from reader import not_printed, steps

PRINTED = "OK; up 4.1 s\n  BACKEND        ACTIVE  IDLE\n  10.0.0.1:8080  working  3 s  0  12  ok\n"


@pytest.mark.parametrize("shown, missing", [
    ("OK; up 2 min\n...\n 10.0.0.1:8080 working 5 s 3 4 ok", None),
    ("OK; ... ok", None),
    ("OK", "OK"),
    ("10.0.0.1:8081 working 3 s 0 12", "10.0.0.1:8081 working 3 s 0 12"),
    ("BACKEND ACTIVE IDLE\nOK; up 4.1 s", "OK; up 4.1 s")])
def test_output_is_compared(shown, missing):
    [step] = steps(f"```console\nhost1# vipctl status\n{shown}\n```\n")
    assert not_printed(step.shown, PRINTED) == missing


@pytest.mark.parametrize("page, text, problem", [
    ("reference/a.md", f"| a | {'word ' * 40}|", ""),
    ("reference/a.md", f"\n| a | {'word ' * 41}|", "docs/reference/a.md:2: a cell has 41 words"),
    ("dev/a.md", f"| a | {'word ' * 41}|", ""),
    ("start/a.md", "Wait 15 s.", "docs/start/a.md:1: '15 s' belongs"),
    ("start/a.md", "`up 15 s`\n```\nup 15 s\n```", ""),
    ("start/a.md", "word " * 24000, "has 24001 words")], ids=range(6))
def test_limits(tmp_path, page, text, problem):
    for name, content in ("ARCHITECTURE.md", "Map"), ("docs/README.md", "Manual"), (f"docs/{page}", text):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(content)
    done = subprocess.run([sys.executable, REPO / "tests/golden/check_manual.py", tmp_path], text=True,
                          capture_output=True)
    assert problem in done.stderr and done.returncode == bool(problem)
