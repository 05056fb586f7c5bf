# SPDX-License-Identifier: GPL-2.0-or-later
"""A crash is noticed: by the user, and by the scenario in which it happens."""
import os
import re
import subprocess
import sys
import time

import crashes
import pytest
from busy import fill, small_disk
from cluster import REPO, wait_until
from problems import ids, listed, wait_shown
from releases import NO_BOOT, boot_id, substitute

STARTED, AFTER_CRASH = "vipd has started", "vipd has started; the last one has crashed or was killed"


@pytest.fixture
def node(cluster):
    cluster.vipd_options.update(kernel="none", masters=None, key_file=cluster.new_key())
    return cluster.nodes[0]


def start(node, folder=None):
    """Returns the text of the start's event. vipd writes its two files in the background, in any order."""
    def count_starts():
        return events.read_text().count(STARTED) if events.exists() else 0
    file, events = (folder or node.dir) / "running", (folder or node.dir) / "events"
    before, n_starts = file.exists() and file.read_text(), count_starts()
    node.start_vipd(state_dir=file.parent)
    wait_until(lambda: file.exists() and file.read_text() != before, "vipd has noted that it runs")
    wait_until(lambda: count_starts() > n_starts, "the start's event is written")
    return re.findall(f"{STARTED}.*", node.vipctl("events", json=False).stdout)[-1]


def crash(node):
    node.kill_vipd()
    assert start(node) == AFTER_CRASH


@pytest.mark.quick
def test_status_has_a_note_for_a_day(node):
    def restart_later(hours):
        node.stop_vipd()
        substitute(node.dir / "running", r"\d{10}$", str(int(time.time()) - hours * 3600))
        assert start(node) == STARTED
        return node.status()["summary"]
    assert start(node) == STARTED
    crash(node)
    wait_shown(node, {"vipd-crashed"})
    said = node.vipctl("status", json=False).stdout
    assert said.startswith("OK; vipd has crashed or was killed, and last came back ") and "Cause" not in said
    crash(node)
    assert "killed 2 times" in restart_later(23)
    assert restart_later(25) == "OK"
    crash(node)
    assert "times" not in node.status()["summary"]


def test_a_power_cut_is_no_crash(node):
    start(node)
    node.kill_vipd()
    substitute(node.dir / "running", boot_id(), NO_BOOT)
    assert start(node) == STARTED and "vipd-crashed" not in ids(listed(node))


@pytest.mark.parametrize("after_crash", [False, True])
def test_nor_is_a_stop_on_a_full_disk(node, tmp_path, after_crash):
    with small_disk(tmp_path / "disk") as disk:
        start(node, disk)
        if after_crash:
            node.kill_vipd()
            assert start(node, disk) == AFTER_CRASH
        filler = fill(disk)
        node.stop_vipd()
        filler.unlink()
        assert start(node, disk) == STARTED
        node.stop_vipd()


def test_nor_is_a_stop_on_a_read_only_disk(node, tmp_path):
    def has_crashed():
        node.start_vipd(state_dir=disk)
        return "vipd-crashed" in ids(listed(node))
    with small_disk(tmp_path / "disk") as disk:
        start(node, disk)
        wait_until(lambda: subprocess.run(["mount", "-o", "remount,ro", disk]).returncode == 0, "no file is open")
        node.stop_vipd()
        assert not has_crashed()
        node.kill_vipd()
        assert has_crashed()
        node.stop_vipd()


def test_a_crash_counts_although_systemd_has_removed_the_socket(node):
    start(node)
    node.kill_vipd()
    node.socket.unlink()
    assert start(node) == AFTER_CRASH


def test_a_second_vipd_that_is_refused_leaves_no_trace(node):
    start(node)
    before = (node.dir / "running").read_text()
    assert "another vipd is running" in node.run(node.vipd_command(), check=False).stderr
    assert (node.dir / "running").read_text() == before


SCENARIOS = """
import crashes, pytest, resource, signal
from cluster import VIPCTL
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))

@pytest.fixture
def node(cluster):
    cluster.master.start_vipd(kernel="none")
    return cluster.master

@pytest.fixture
def doomed(node):
    yield
    node.stop_vipd(signal.SIGFPE)

def test_before_a_restart(node):
    node.stop_vipd(signal.SIGSEGV)
    node.start_vipd(kernel="none")

def test_in_a_pipe(node):
    node.run(f"timeout --foreground -s ABRT 2 {VIPCTL} --socket={node.socket} watch | cat")

def test_at_the_end(doomed):
    pass

def test_killed(node):
    node.kill_vipd()

def test_on_purpose(node):
    with crashes.expected(signal.SIGABRT):
        node.stop_vipd(signal.SIGABRT)
"""


def test_a_crash_fails_its_scenario(tmp_path):
    """This pytest sees the crashes of the inner one, too."""
    (tmp_path / "test_planted.py").write_text(SCENARIOS)
    said = subprocess.run([sys.executable, "-m", "pytest", "-rfE", "-p", "conftest", "-p", "no:cacheprovider"],
                          env=os.environ | {"PYTHONPATH": str(REPO / "tests"), "VIPD_PART": "1/1", "VIPD_RESULTS": ""},
                          cwd=tmp_path, text=True, stdout=subprocess.PIPE).stdout
    assert crashes.take() == ["vipd has crashed with SIGSEGV", "vipctl has crashed with SIGABRT",
                              "vipd has crashed with SIGFPE", "vipd has crashed with SIGABRT"], said
    assert re.findall(r"^(?:FAILED|ERROR) \S+::test_(\w+)", said, re.M) == [
        "before_a_restart", "in_a_pipe", "at_the_end"], said
