# SPDX-License-Identifier: GPL-2.0-or-later
"""What tests/run does before it builds. Its machine has no namespaces here, and Meson always fails."""
import os
import pathlib
import re
import shutil
import subprocess
import sys

import pytest

REPO = pathlib.Path(__file__).resolve().parents[2]
STAND_INS = {
    "deps": "", "compiler": "echo cc", "meson": "exit 1",
    "guest": 'case "$*" in --which) echo uml ;; --has-nat) exit 1 ;;'
             ' --native*) echo "tools/guest: be root" >&2; exit 1 ;; esac'}


def make_tree(tree):
    for name in "tests/run", "tests/lib/long.sh", "tests/lib/results.sh", "tests/lib/tally.py", "tools/progress.sh":
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(REPO / name, tree / name)
    for name, script in STAND_INS.items():
        (tree / "tools" / name).write_text(f"#!/bin/sh\n{script}\n")
        (tree / "tools" / name).chmod(0o755)
    return lambda *words, **env: subprocess.run(
        [tree / "tests/run", *words], env={"PATH": f"{tree}/tools:/usr/bin:/bin", **env}, text=True,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout


@pytest.fixture
def run(tmp_path):
    return make_tree(tmp_path / "tree")


def test_only_earlier_results_are_deleted(run, tmp_path):
    (tmp_path / "notes").touch()
    run("--results", tmp_path)
    for name in "unit-notes.log", "kernel-2.xml", "long-tsan-netns-1.log":
        (tmp_path / name).touch()
    (tmp_path / "failures/test_x").mkdir(parents=True)
    before = set(tmp_path.iterdir())
    run("--results", tmp_path)
    assert {path.name for path in before if not path.exists()} == {"kernel-2.xml", "long-tsan-netns-1.log", "failures"}


@pytest.mark.parametrize("had_a_run", [False, True])
def test_a_users_file_with_the_name_of_a_result_stops_the_run(run, tmp_path, had_a_run):
    if had_a_run:
        (tmp_path / "unit.log").touch()
        subprocess.run(["bash", "-c", '. tests/lib/results.sh; list_results "$0"', tmp_path], cwd=REPO, check=True)
    (tmp_path / "build.log").write_text("mine")
    assert f"would replace {tmp_path}/build.log" in run("--results", tmp_path)
    assert (tmp_path / "build.log").read_text() == "mine"


def test_finished_tests_are_counted_while_the_logs_grow(tmp_path):
    logs = {"asan.log": "ninja: no work to do.\n  1/90 vipd:unit / log   OK    0.1s\n 2/90 vipd:unit / cut  FAIL  1s\n",
            "asan-netns-1.log": "..s.F  [ 50%]\n..", "asan-netns-2.log": "...\nE   assert 0\n", "kernel.log": "...."}
    for name, text in logs.items():
        (tmp_path / name).write_text(text)
    script = '. tests/lib/results.sh; for ring in asan kernel unit; do count_finished "$0" $ring; done'
    assert subprocess.check_output(["bash", "-c", script, tmp_path], cwd=REPO, text=True).split() == ["12", "4", "0"]


def test_a_shuffled_run_prints_its_seed(run):
    assert re.search(r"random order, with VIPD_ORDER=\d+\n", run("--shuffle"))
    assert "VIPD_ORDER=7\n" in run("--shuffle", VIPD_ORDER="7") and "VIPD_ORDER" not in run()


def test_a_seed_decides_the_order_and_the_parts_still_have_each_scenario_once():
    def order(seed, part="1/1"):
        said = subprocess.check_output(
            [sys.executable, "-m", "pytest", "--collect-only", "--assert=plain", "-q", "-p", "no:cacheprovider",
             "tests/kernel/test_vips.py", "tests/kernel/test_names.py"],
            cwd=REPO, env={**os.environ, "VIPD_ORDER": seed, "VIPD_PART": part}, text=True)
        assert (f"VIPD_ORDER={seed}\n" in said) == bool(seed)
        return [line for line in said.splitlines() if "::" in line]
    usual, shuffled = order(""), order("1")
    assert shuffled != usual and sorted(shuffled) == sorted(usual)
    assert order("1", "2/2") == shuffled[1::2] and order("2") != shuffled


def test_a_ring_that_cannot_run_is_named_before_the_build(run, tmp_path):
    said = run("--results", tmp_path)
    assert said.index("Skipping netns: be root\n") < said.index("Building")
    assert 'skipped message="be root"' in (tmp_path / "netns-skipped.xml").read_text()


@pytest.mark.parametrize("ring, words", [("netns", "can run none of these rings"), ("full", "netns cannot run")])
def test_it_ends_at_once_without_its_main_job(run, ring, words):
    said = run(ring, CI="true")
    assert words in said and "Building" not in said and said.endswith("0 passed, 1 failed, 0 skipped\n")


def test_a_path_with_a_space_is_refused(tmp_path):
    assert "path with a space" in make_tree(tmp_path / "my tree")()
