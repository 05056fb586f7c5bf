# SPDX-License-Identifier: GPL-2.0-or-later
"""tools/compiler, with stand-ins for the machine's compilers and its apt. The ring `package` fetches the real one."""
import pathlib
import subprocess

import pytest

COMPILER = pathlib.Path(__file__).resolve().parents[2] / "tools/compiler"
# It notes the source of each call, and has nothing.
APT = """case "$*" in
    indextargets*) echo https://download.example.com/linux/debian/ ;;
    *) cat "$XDG_CACHE_HOME"/vipd/gcc-*/apt/sources.list >>asked; echo "no Release file"; exit 100 ;;
    esac"""


@pytest.fixture
def run(tmp_path):
    def run(versions, cache="cache"):
        scripts = {name: f"echo {version}" for name, version in ({"gcc-16": "; exit 1"} | versions).items()}
        for name, script in (scripts | {"apt-get": APT, "dpkg-architecture": "echo x86_64-linux-gnu"}).items():
            (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
            (tmp_path / name).chmod(0o755)
        return subprocess.run([COMPILER], cwd=tmp_path, text=True, capture_output=True,
                              env={"PATH": f"{tmp_path}:/usr/bin:/bin", "XDG_CACHE_HOME": tmp_path / cache})
    return run


@pytest.mark.parametrize("versions, chosen", [
    ({"cc": 16}, "cc"), ({"cc": 17}, "cc"), ({"cc": 4, "gcc-16": 16}, "gcc-16")])
def test_the_machines_own_compiler_comes_first(run, tmp_path, versions, chosen):
    assert run(versions).stdout == f"{tmp_path / chosen}\n" and not (tmp_path / "cache").exists()


def test_debians_archive_is_asked_if_the_first_source_lacks_it(run, tmp_path):
    done = run({"cc": 12})
    assert done.returncode == 1 and not done.stdout and "name it in CC" in done.stderr and "no Release" in done.stderr
    assert [line.split()[2] for line in (tmp_path / "asked").read_text().splitlines()] == [
        "https://download.example.com/linux/debian/", "http://deb.debian.org/debian/"]


def test_a_cache_with_a_space_is_refused(run):
    done = run({"cc": 12}, "my cache")
    assert done.returncode == 1 and "XDG_CACHE_HOME" in done.stderr
