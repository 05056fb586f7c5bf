# SPDX-License-Identifier: GPL-2.0-or-later
"""tools/deps and tools/guest on other systems. Stand-ins play an apt that begins with empty lists."""
import pathlib
import shutil
import subprocess

import pytest
from optional import needs

TOOLS = pathlib.Path(__file__).resolve().parents[2] / "tools"
STAND_INS = {
    "id": "echo 0",
    "compiler": "echo asked >>compiler.log",
    "uname": "echo $MACHINE",
    "dpkg-query": "sed 's/^/installed /' installed",
    "apt-cache": """[ -e lists ] && shift && for name; do
        [ $name = "$LACKS" ] && version='(none)' || version=1:2.0
        printf '%s:\\n  Installed: (none)\\n  Candidate: %s\\n' $name "$version"
        done""",
    "apt-get": """case "$* " in
        *" update ") touch lists ;;
        *" $LACKS "*) exit 100 ;;
        "-s "*) cat conflicts ;;
        *" --no-remove "*) [ ! -e conflicts ] && [ -e lists ] && printf '%s\\n' "$@" >>installed ;;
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
        script = (TOOLS / tool).read_text().replace("/etc/os-release", "os-release")
        (tmp_path / tool).write_text(script.replace("/var/lib/vipd-deps", "work"))
        env = {"PATH": f"{tmp_path}:/usr/bin:/bin", "HOME": tmp_path, "LACKS": lacks, "MACHINE": machine}
        done = subprocess.run(["bash", tool, *arguments], cwd=tmp_path, env=env, text=True, capture_output=True)
        done.installed = set((tmp_path / "installed").read_text().split())
        return done
    return run


@pytest.mark.parametrize("release", ["bookworm", "trixie", "noble"])
def test_all_is_installed_once(run, tmp_path, release):
    done = run(release, "deps", "test", "database")
    assert done.returncode == 0 and "pebble" in done.installed
    numbered = done.installed & {"postgresql-15", "libsubid4"}
    assert len(numbered) == (2 if release == "bookworm" else 0)
    (tmp_path / "lists").unlink()
    assert run(release, "deps", "test", "database").returncode == 0 and not (tmp_path / "lists").exists()


@pytest.mark.parametrize("release, name", [("bookworm", "pebble"), ("trixie", "pebble"), ("noble", "libipset-dev")])
def test_a_missing_package_is_an_error(run, release, name):
    assert run(release, "deps", lacks=name).returncode == 1


def test_ubuntu_goes_on_without_a_package_of_the_tests(run):
    for _ in range(2):
        done = run("noble", "deps", lacks="pebble")
        assert done.returncode == 0 and "apt has no pebble" in done.stderr and "varnish" in done.installed


@pytest.mark.parametrize("name, times", [("build", 2), ("package", 2), ("lint", 0)])
def test_the_compiler_is_fetched_for_a_build_even_if_no_package_is_missing(run, tmp_path, name, times):
    (tmp_path / "compiler.log").touch()
    assert run("bookworm", "deps", name).returncode == run("bookworm", "deps", name).returncode == 0
    assert len((tmp_path / "compiler.log").read_text().split()) == times


def test_debian_12_without_security_updates_goes_on_without_a_linter(run):
    done = run("bookworm", "deps", "lint", lacks="clang-tidy-22")
    assert done.returncode == 0 and "apt has no clang-tidy-22" in done.stderr and "flake8" in done.installed


def test_the_users_libcurl_stays(run, tmp_path):
    (tmp_path / "installed").write_text("libcurl4-openssl-dev\n")
    done = run("bookworm", "deps", "build")
    assert done.returncode == 0 and "meson" in done.installed and "libcurl4-gnutls-dev" not in done.installed


def test_a_conflict_is_named_and_changes_nothing(run, tmp_path):
    (tmp_path / "conflicts").write_text("Remv mysql-server [8.0]\nInst galera-4\n")
    done = run("bookworm", "deps", "database")
    assert done.returncode == 1 and "would remove mysql-server." in done.stderr and not done.installed


def test_without_dpkg_it_lists_the_packages(tmp_path):
    for program in "uname", "grep", "sort", "fold":
        (tmp_path / program).symlink_to(shutil.which(program))
    done = subprocess.run([TOOLS / "deps", "build"], env={"PATH": tmp_path}, text=True, capture_output=True)
    assert done.returncode == 0 and "no dpkg" in done.stderr and "libipset-dev" in done.stderr


def test_only_a_missing_program_skips():
    with pytest.raises(pytest.skip.Exception, match="no such-program"):
        needs("sh")
        needs("such-program")


def test_arm64_fetches_nothing_for_amd64(run):
    assert "x86" in run("bookworm", "deps", "--list", "stock").stdout
    assert "x86" not in run("bookworm", "deps", "--list", "stock", machine="aarch64").stdout
    done = run("bookworm", "guest", "--uml", "--prepare", machine="aarch64")
    assert done.returncode == 1 and "no guest kernel for aarch64" in done.stderr
