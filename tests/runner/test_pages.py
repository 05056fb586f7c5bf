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


def assert_manual(root, pages, problem):
    """check_manual.py reports this problem for these pages of docs/, or none if `problem` is empty."""
    others = {"README.md": "Manual", "../ARCHITECTURE.md": "Map", "reference/times.md": "",
              "../debian/changelog": "vipd (0.10.0)\nvipd (0.9.0)\n", "../tests/releases/35ee725/shown.json": "",
              "../tests/golden/installed.txt": "share/doc/vipd/docs/README.md\nshare/doc/vipd/docs/dev/b.md\n",
              "dev/b.md": ""}
    for name, text in {**others, **pages}.items():
        (root / "docs" / name).parent.mkdir(parents=True, exist_ok=True)
        (root / "docs" / name).write_text(text)
    done = subprocess.run([sys.executable, REPO / "tests/golden/check_manual.py", root], text=True, capture_output=True)
    assert problem in done.stderr and done.returncode == bool(problem)


@pytest.mark.parametrize("page, text, problem", [
    ("reference/a.md", f"| a | {'word ' * 40}|", ""),
    ("reference/a.md", f"\n| a | {'word ' * 41}|", "docs/reference/a.md:2: a cell has 41 words"),
    ("dev/a.md", f"| a | {'word ' * 41}|", ""),
    ("start/a.md", "```\n```\nWait 15 s.", "docs/start/a.md:3: '15 s' needs a link"),
    ("start/a.md", "Wait eight\ndays.", "'eight days' needs a link"),
    ("start/a.md", "Wait for a second.", "'a second' needs a link"),
    ("start/a.md", "Add a second server.", ""),
    ("start/a.md", "This takes five minutes.", "'five minutes' needs a link"),
    ("start/one-machine.md", "This takes five minutes.", ""),
    ("start/a.md", "`up 15 s`\n```\nup 15 s\n```", ""),
    ("dev/a.md", "word " * 50000, ""),
    ("dev/b.md", "word " * 50000, "has 50001 words")], ids=range(12))
def test_limits(tmp_path, page, text, problem):
    assert_manual(tmp_path, {page: text}, problem)


@pytest.mark.parametrize("page, text, problem", [
    ("start/a.md", "vipd_0.10.0_amd64.deb, 10.0.9.0/24, 0.9.0.1 and libmicrohttpd 0.9.72", ""),
    ("start/a.md", "\nThat is so since 0.9.0.", "docs/start/a.md:2: '0.9.0' is of the past"),
    ("start/a.md", "Nodes of an earlier\nrelease ignore it.", "'earlier release' is of the past"),
    ("../README.md", "Standbys with an older vipd", "'older vipd' is of the past"),
    ("../agent/vipd.8", "Versions before 0.9.0", "agent/vipd.8:1: '0.9.0'"),
    ("dev/a.md", "The commit 35ee725", "'35ee725' is of the past"),
    ("dev/a.md", "The test builds an earlier release.", ""),
    ("dev/releases.md", "0.9.0", ""),
    ("dev/benchmarks.md", "## Beside dcos-l4lb\n0.9.0\n## Pools\n", ""),
    ("dev/benchmarks.md", "## Beside dcos-l4lb\n\n## Pools\n0.9.0", "benchmarks.md:4: '0.9.0'")], ids=range(10))
def test_the_manual_has_no_past(tmp_path, page, text, problem):
    assert_manual(tmp_path, {page: text}, problem)


@pytest.mark.parametrize("in_guide, target, in_reference, problem", [
    ("within a\nminute", 'a-host "reset"', "60 s", ""),
    ("1 to 5 s", 'a-host "reset"', "1 to 5 s; 13 s with a pool", ""),
    ("15 s", 'a-host "reset"', "20 s", "'15 s' disagrees with '20 s'"),
    ("3 s", 'a-host "reset"', "20 s", "disagrees"),  # the time of another row
    ("3 s", 'a-host "reset"', "0.3 s", "disagrees"),
    ("ten minutes", 'a-host "reset"', "10 s", "disagrees"),
    ("1 to 5 s", 'a-host "reset"', "2 to 5 s", "disagrees"),
    ("right away", 'a-host "reset"', "15 s", "gives no time"),
    ("15 s", "a-host", "15 s", "matches 0 rows"),
    ("15 s", 'mesos "reset"', "15 s", "matches 0 rows"),
    ("15 s", 'a-host "Clients"', "15 s", "matches 2 rows")])
def test_a_time_agrees_with_its_row(tmp_path, in_guide, target, in_reference, problem):
    times = f"## A host\n| Clients move. | 3 s |\n| Clients are reset. | {in_reference} | 15 s |\n## Mesos\n"
    guide = f"Wait [{in_guide}](../reference/times.md#{target})."
    assert_manual(tmp_path, {"reference/times.md": times, "start/a.md": guide}, problem)
