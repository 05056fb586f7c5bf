# SPDX-License-Identifier: GPL-2.0-or-later
"""The build's own hardening gets along with the flags of distributions and developers, under --werror."""
import json
import os
import pathlib
import re
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
pytestmark = pytest.mark.long


def set_up(build, options, **variables):
    env = {name: value for name, value in os.environ.items() if not name.endswith("FLAGS")}
    subprocess.run(["meson", "setup", "--werror", *options, build, ROOT], env={**env, **variables}, check=True)


def fortify_level(build):
    """With which a source file is compiled; 0: none."""
    commands = json.loads((build / "compile_commands.json").read_text())
    entry = next(c for c in commands if c["file"].endswith("base/arena.c"))
    subprocess.run(entry["command"] + " -E -dM", shell=True, cwd=build, check=True)
    found = re.search(r"#define _FORTIFY_SOURCE (\d)", (build / entry["output"]).read_text())
    return int(found[1]) if found else 0


@pytest.mark.parametrize("options, variables, level", [
    ([], {}, 2),
    ([], {"CC": "clang"}, 2),
    (["--buildtype=plain"], {"CFLAGS": "-O2", "CPPFLAGS": "-D_FORTIFY_SOURCE=3"}, 3),
    ([], {"CFLAGS": "-Wp,-D_FORTIFY_SOURCE=3"}, 3),
    ([], {"CFLAGS": "-U_FORTIFY_SOURCE"}, 0),
    ([], {"CFLAGS": "-O0"}, 0),
    (["--buildtype=debug"], {}, 0),
    (["-Db_sanitize=address"], {}, 0),
])
def test_fortify_follows_the_flags(tmp_path, options, variables, level):
    set_up(tmp_path, ["-Dtests=false", *options], **variables)
    assert fortify_level(tmp_path) == level


def test_fortify_of_the_compiler_is_kept(tmp_path):
    """Ubuntu's gcc sets level 3 whenever it optimizes."""
    specs = tmp_path / "specs"
    specs.write_text("*cpp:\n+ %{O2:-D_FORTIFY_SOURCE=3}\n")
    set_up(tmp_path / "build", ["-Dtests=false"], CC=f"gcc -specs={specs}")
    assert fortify_level(tmp_path / "build") == 3


def test_arenas_are_poisoned_with_gcc(tmp_path):
    """The ring asan uses clang."""
    set_up(tmp_path, ["-Db_sanitize=address"], CC="gcc")
    subprocess.run(["ninja", "-C", tmp_path, "-j2", "tests/unit/test-arena"], check=True)
    subprocess.run([tmp_path / "tests/unit/test-arena"], check=True)
