# SPDX-License-Identifier: GPL-2.0-or-later
"""Which scenarios get a second try, and what the summary makes of it. The reports come from a real pytest."""
import os
import pathlib
import shutil
import subprocess
import sys

import pytest

TESTS = pathlib.Path(__file__).resolve().parents[1]
SCENARIOS = """
import os, postmortem, pytest, timing

def wanted(name):
    return name in os.environ["FAIL"].split()

@pytest.fixture
def mess():
    yield
    assert not wanted("teardown")

def test_plain():
    assert not wanted("plain")

@pytest.mark.parametrize("n", [1, 2])
def test_timed(n, mess):
    if wanted("skip"):
        pytest.skip("not here")
    if wanted("lost") or wanted("provoked"):
        postmortem.note("none", "lost: reset, from port 40000 to 1.2.3.4:80", expected=wanted("provoked"))
    assert not wanted(f"wrong{n}")
    timing.in_time(2 if wanted(f"timed{n}") else 0.5, 1, "an answer")
"""
FILE = "tests/netns/test_x.py"


class Run:
    """A tree with one file of scenarios, and their results."""

    def __init__(self, root):
        self.root = root
        (root / FILE).parent.mkdir(parents=True)
        (root / FILE).write_text(SCENARIOS)
        shutil.copy(TESTS / "conftest.py", root / "tests")
        (root / "tests" / "lib").symlink_to(TESTS / "lib")
        self.status(0)

    def status(self, status, ring="netns"):
        (self.root / f"{ring}.status").write_text(f"{status}\n")

    def python(self, *args, **env):
        return subprocess.run([sys.executable, *args], cwd=self.root, env={**os.environ, **env}, text=True,
                              capture_output=True)

    def pytest(self, report, fail, *args, **env):
        return self.python("-m", "pytest", f"--junitxml={report}.xml", *(args or [FILE]), FAIL=fail,
                           VIPD_RESULTS=str(self.root), **env)

    def again(self, ring="netns"):
        return self.python("tests/lib/tally.py", "--again", ".", ring).stdout.split()

    def summary(self, ring="netns", pattern=""):
        done = self.python("tests/lib/tally.py", ".", pattern, ring)
        assert not done.stderr
        return done.returncode, done.stdout.splitlines()


@pytest.fixture
def run(tmp_path):
    return Run(tmp_path)


@pytest.mark.parametrize("ring, report", [("netns", "netns"), ("long", "long-netns")])
def test_a_slow_scenario_that_passes_again_is_listed(run, ring, report):
    run.status(0, ring)
    run.pytest(f"{report}-1", "timed2 provoked")
    assert run.again(report) == [f"{FILE}::test_timed[2]"]
    run.pytest(f"{report}-again", "", *run.again(report))
    status, lines = run.summary(ring)
    assert status == 0 and lines[-1] == "3 passed, 0 failed, 0 skipped"
    assert lines[1].startswith("    unsteady: tests.netns.test_x::test_timed[2]: ")
    assert lines[1].endswith("TooSlow: an answer: 2 s, and the limit is 1 s")


@pytest.mark.parametrize("fail", ["plain", "wrong1 timed1", "lost timed1", "teardown timed1"])
def test_any_other_failure_stays_even_if_the_scenario_passes_again(run, fail):
    run.pytest("netns-1", fail)
    assert run.again() == []
    run.pytest("netns-again", "")
    status, lines = run.summary()
    assert status == 1 and not any("unsteady" in line for line in lines)


@pytest.mark.parametrize("second_try", ["timed1", "skip", None])
def test_a_slow_scenario_fails_unless_its_second_try_passes(run, second_try):
    run.pytest("netns-1", "timed1")
    if second_try:
        run.pytest("netns-again", second_try, *run.again())
    status, lines = run.summary()
    assert status == 1 and lines[-1] == "2 passed, 1 failed, 0 skipped"


def test_a_second_try_does_not_hide_a_ring_that_crashed(run):
    run.pytest("netns-1", "timed1")
    run.pytest("netns-again", "", *run.again())
    run.status(2)
    status, lines = run.summary()
    assert status == 1 and "    failed: ring netns: it ended with status 2" in lines


def test_a_ring_without_cases_or_with_a_broken_report_fails(run):
    assert "    failed: ring netns: it ran no test" in run.summary()[1]
    assert run.summary(pattern="nothing")[0] == 1
    (run.root / "netns-1.xml").write_text("<testsuite>")
    status, lines = run.summary()
    assert status == 1 and "the report is broken" in lines[1]


def test_a_skip_of_meson_has_the_reason_that_the_test_printed(run):
    (run.root / "netns-1.xml").write_text('<testsuite><testcase name="vtc"><skipped/>'
                                          "<system-out>skipped: no haproxy</system-out></testcase></testsuite>")
    assert "    skipped: vtc: no haproxy" in run.summary()[1]


def test_the_summary_names_the_folder_of_each_try(run):
    run.pytest("netns-1", "timed1 provoked")
    run.pytest("netns-again", "wrong1", *run.again(), VIPD_TRY="-again")
    first = run.root / "failures" / "netns_test_x.py_test_timed_1"
    assert f"        lost connections, logs and events: {first}" in run.summary()[1]
    assert "reset, from port 40000 to 1.2.3.4:80" in (first / "lost.txt").read_text()
    assert len(list(first.parent.iterdir())) == 2


def test_an_unknown_mark_is_an_error(run):
    (run.root / FILE).write_text(SCENARIOS.replace("def test_plain", "@pytest.mark.timing\ndef test_plain"))
    assert run.pytest("netns-1", "").returncode == pytest.ExitCode.INTERRUPTED
