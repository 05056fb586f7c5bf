# SPDX-License-Identifier: GPL-2.0-or-later
"""tools/deps and tools/guest on other systems. Stand-ins play an apt that begins with empty lists."""
import pathlib
import subprocess

import pytest
from optional import needs

TOOLS = pathlib.Path(__file__).resolve().parents[2] / "tools"
STAND_INS = {
    "id": "echo 0",
    "uname": "echo $MACHINE",
    "dpkg-query": "sed 's/^/installed /' installed",
    "apt-cache": """[ -e lists ] && shift && for name; do
        [ $name = "$LACKS" ] && version='(none)' || version=1:2.0
        printf '%s:\\n  Installed: (none)\\n  Candidate: %s\\n' $name "$version"
        done""",
    "apt-get": """case "$* " in
        *" update ") touch lists ;;
        *" $LACKS "*) exit 100 ;;
        *) [ -e lists ] && printf '%s\\n' "$@" >>installed ;;
        esac""",
}


@pytest.fixture
def run(tmp_path):
    for name, script in STAND_INS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "installed").touch()

    def run(release, tool, *arguments, lacks="nothing", machine="x86_64"):
        (tmp_path / "os-release").write_text(f"VERSION_CODENAME={release}\n")
        (tmp_path / tool).write_text((TOOLS / tool).read_text().replace("/etc/os-release", "os-release"))
        env = {"PATH": f"{tmp_path}:/usr/bin:/bin", "HOME": tmp_path, "LACKS": lacks, "MACHINE": machine}
        done = subprocess.run(["bash", tool, *arguments], cwd=tmp_path, env=env, text=True, capture_output=True)
        done.installed = set((tmp_path / "installed").read_text().split())
        return done
    return run


@pytest.mark.parametrize("release", ["bookworm", "trixie", "noble"])
def test_all_is_installed_once(run, tmp_path, release):
    done = run(release, "deps", "test", "database")
    assert done.returncode == 0 and "pebble" in done.installed
    numbered = done.installed & {"libclang-rt-14-dev", "postgresql-15", "libsubid4"}
    assert len(numbered) == (3 if release == "bookworm" else 0)
    (tmp_path / "lists").unlink()
    assert run(release, "deps", "test", "database").returncode == 0 and not (tmp_path / "lists").exists()


@pytest.mark.parametrize("release, name", [("bookworm", "pebble"), ("trixie", "pebble"), ("noble", "libipset-dev")])
def test_a_missing_package_is_an_error(run, release, name):
    assert run(release, "deps", lacks=name).returncode == 1


def test_ubuntu_goes_on_without_a_package_of_the_tests(run):
    for _ in range(2):
        done = run("noble", "deps", lacks="pebble")
        assert done.returncode == 0 and "apt has no pebble" in done.stderr and "varnish" in done.installed


def test_only_a_missing_program_skips():
    with pytest.raises(pytest.skip.Exception, match="no such-program"):
        needs("sh")
        needs("such-program")


def test_arm64_fetches_nothing_for_amd64(run):
    assert "x86" in run("bookworm", "deps", "--list", "stock").stdout
    assert "x86" not in run("bookworm", "deps", "--list", "stock", machine="aarch64").stdout
    done = run("bookworm", "guest", "--uml", "--prepare", machine="aarch64")
    assert done.returncode == 1 and "no guest kernel for aarch64" in done.stderr
