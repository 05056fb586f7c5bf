# SPDX-License-Identifier: GPL-2.0-or-later
"""Each linter finds a fault in a new file, and leaves exempt files alone. Only some trees have git."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

import pytest
from lint import why_skipped

REPO = pathlib.Path(__file__).resolve().parents[2]
UNTYPED = "def f(x):\n    return x\n"
NULL_READ = "static inline int f(int *p)\n{\n\treturn p ? 0 : *p;\n}\n"
UNQUOTED = "#!/bin/sh\nrm $1\n"
CLEANUP = """#include "agent/base/util.h"

char *f(int keep)
{
\tAUTO_FREE char *text = strdup("text");

\treturn keep ? STEAL(text) : NULL;
}
"""


@pytest.fixture
def lint(tmp_path):
    """Lints a tree of these files, and returns the failed checks as "LINTER PATH"."""
    compiler = subprocess.check_output([REPO / "tools/compiler"], text=True).strip()

    def run(files, exempt="", options=()):
        commands = [{"directory": str(tmp_path), "file": "a.c",
                     "command": f"{compiler} -I{REPO} -fzero-init-padding-bits=all -c a.c"}]
        files = {"tests/lint-exempt.txt": exempt, "build/compile_commands.json": json.dumps(commands), **files}
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(exist_ok=True)
            (tmp_path / name).write_text(text)
        for name in ".clang-format", ".clang-tidy":
            shutil.copy(REPO / name, tmp_path)
        done = subprocess.run([sys.executable, REPO / "tests/lib/lint.py", *options, "build", "build/lint.xml"],
                              cwd=tmp_path, text=True, stdout=subprocess.PIPE)
        failed = re.findall(r"(?m)^FAIL (.*)", done.stdout)
        assert done.returncode == bool(failed), done.stdout
        return failed
    return run


@pytest.mark.parametrize("linter, name, text", [
    ("clang-format", "a.c", "int  a;\n"),
    ("clang-tidy", "a.c", NULL_READ),
    ("clang-tidy", "a.h", NULL_READ),
    ("flake8", "tests/a.py", "print(undefined)\n"),
    ("mypy", "tools/a", "#!/usr/bin/python3\n" + UNTYPED),
    ("shellcheck", ".ci/a", UNQUOTED),
], ids=["format", "c", "header", "flake8", "mypy", "shellcheck"])
def test_a_fault_fails_unless_the_file_is_exempt(lint, linter, name, text):
    if why := why_skipped(linter):
        pytest.skip(why)
    assert lint({name: text}) == [f"{linter} {name}"]
    assert lint({name: text}, exempt=name) == []


@pytest.mark.parametrize("linter, suffix, good, bad", [
    ("clang-format", "c", "int a;\n", "int  a;\n"),
    ("clang-tidy", "h", "int a;\n", NULL_READ),
    ("flake8", "py", "a = 1\n", "print(undefined)\n"),
], ids=["format", "tidy", "flake8"])
def test_of_several_files_only_those_with_a_fault_fail(lint, linter, suffix, good, bad):
    if why := why_skipped(linter):
        pytest.skip(why)
    files = {f"tests/{name}.{suffix}": bad if name in "bd" else good for name in "abcde"}
    assert lint(files) == [f"{linter} tests/{name}.{suffix}" for name in "bd"]


def test_a_missing_linter_is_skipped_except_in_ci(lint, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("CI", "")
    assert lint({"a.c": "int  a;\n"}) == []
    assert "clang-format-22 is not installed" in (tmp_path / "build/lint.xml").read_text()
    monkeypatch.setenv("CI", "true")
    assert lint({}) == ["clang-format a.c", "clang-tidy a.c"]


def test_the_analyzer_reads_what_a_fuzz_target_includes(lint, tmp_path):
    twice = "#include <stdlib.h>\n\nvoid drop(void *p)\n{\n\tfree(p);\n\tfree(p);\n}\n"
    assert lint({"a.c": twice}) == []
    (tmp_path / "tests/fuzz").mkdir()
    assert lint({"tests/fuzz/fuzz_a.c": '#include "a.h"\n'}, exempt="tests/fuzz/fuzz_a.c") == ["analyzer a.c"]
    assert "-Werror=analyzer-double-free" in (tmp_path / "build/lint.xml").read_text()


def test_what_is_no_fault(lint):
    assert lint({"a.c": CLEANUP, "tests/a.py": UNTYPED + f"\n\nA = '{'a' * 114}'\n", "build/b.c": "int  a;\n"}) == []


def test_the_list_names_only_files_that_exist(lint):
    assert lint({}, exempt="moved.c") == ["list tests/lint-exempt.txt"]


def git(folder, *commands):
    own = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
    for command in commands:
        subprocess.run(["git", "-c", "user.name=a", "-c", "user.email=a@example.com", *command.split()], cwd=folder,
                       env=own, check=True, capture_output=True)


def faults(*names):
    return [f"shellcheck {name}" for name in names]


@pytest.fixture
def changed(lint, tmp_path):
    """Adds faulty files of these names, and lints what differs from main. Main has two faulty files, too."""
    lint({"old.sh": UNQUOTED, "other.sh": UNQUOTED})
    git(tmp_path, "init -b main", "add .", "commit -m first")
    return lambda *names: lint({name: UNQUOTED + "# new\n" for name in names}, options=["--changed"])


def test_files_that_are_not_committed_differ(changed, tmp_path):
    assert changed() == []
    assert changed("old.sh", "a new one.sh") == faults("a new one.sh", "old.sh")
    (tmp_path / "old.sh").unlink()
    git(tmp_path, "add .")
    assert changed() == faults("a new one.sh")


@pytest.mark.parametrize("how", ["-b work", "--detach"])
def test_what_main_has_changed_since_does_not_differ(changed, tmp_path, how):
    git(tmp_path, "tag fork")
    changed("other.sh")
    git(tmp_path, "commit -am second", f"checkout {how} fork")
    changed("old.sh")
    git(tmp_path, "commit -am third")
    assert changed() == faults("old.sh")


def test_commits_on_main_differ_until_they_are_pushed(changed, tmp_path):
    pushed = "update-ref refs/remotes/origin/main HEAD"
    git(tmp_path, pushed)
    changed("old.sh")
    git(tmp_path, "commit -am second")
    assert changed() == faults("old.sh")
    git(tmp_path, pushed)
    assert changed() == []


def test_without_main_the_last_commit_counts(changed, tmp_path):
    git(tmp_path, "branch -m work")
    assert changed("new.sh") == faults("new.sh")


def test_without_git_the_changed_files_are_skipped(lint, tmp_path):
    assert lint({"a.sh": UNQUOTED}, options=["--changed"]) == []
    assert '<skipped message="git cannot tell' in (tmp_path / "build" / "lint.xml").read_text()


def test_a_whole_run_begins_with_the_changed_files(changed, lint):
    changed("other.sh")
    assert lint({}) == faults("other.sh", "old.sh")
