# SPDX-License-Identifier: GPL-2.0-or-later
"""vipd and its hardening get along with the flags of distributions and developers, and with old libraries."""
import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest
from roots import extract, output

ROOT = pathlib.Path(__file__).resolve().parents[2]
pytestmark = pytest.mark.long


def gcc():
    return output("tools/compiler")


def set_up(build, options, **variables):
    env = {name: value for name, value in os.environ.items() if not name.endswith("FLAGS")}
    subprocess.run(["meson", "setup", "--werror", *options, build, ROOT], env={**env, "CC": gcc(), **variables},
                   check=True)


def fortify_level(build):
    """With which a source file is compiled; 0: none."""
    commands = json.loads((build / "compile_commands.json").read_text())
    entry = next(c for c in commands if c["file"].endswith("base/arena.c"))
    subprocess.run(entry["command"].replace(" -c ", " -E -dM "), shell=True, cwd=build, check=True)
    found = re.search(r"#define _FORTIFY_SOURCE (\d)", (build / entry["output"]).read_text())
    return int(found[1]) if found else 0


@pytest.mark.parametrize("options, variables, level", [
    ([], {}, 3),
    ([], {"CC": "clang-22"}, 3),
    (["--buildtype=plain"], {"CFLAGS": "-O2", "CPPFLAGS": "-D_FORTIFY_SOURCE=2"}, 2),
    ([], {"CFLAGS": "-Wp,-D_FORTIFY_SOURCE=2"}, 2),
    ([], {"CFLAGS": "-U_FORTIFY_SOURCE"}, 0),
    ([], {"CFLAGS": "-O0"}, 0),
    (["--buildtype=debug"], {}, 0),
    (["-Db_sanitize=address"], {}, 0),
])
def test_fortify_follows_the_flags(tmp_path, options, variables, level):
    set_up(tmp_path, ["-Dtests=false", *options], **variables)
    assert fortify_level(tmp_path) == level


def test_an_older_compiler_is_refused_with_the_remedy(tmp_path):
    if int(output("/usr/bin/gcc -dumpversion")) >= 16:
        pytest.skip("this machine has no older compiler")
    done = subprocess.run(["meson", "setup", tmp_path, ROOT], env={**os.environ, "CC": "/usr/bin/gcc"}, text=True,
                          stdout=subprocess.PIPE)
    assert done.returncode and "CC=$(tools/compiler) meson setup" in done.stdout


def test_fortify_of_the_compiler_is_kept(tmp_path):
    """Ubuntu's gcc sets a level whenever it optimizes."""
    specs = tmp_path / "specs"
    specs.write_text("*cpp:\n+ %{O2:-D_FORTIFY_SOURCE=2}\n")
    set_up(tmp_path / "build", ["-Dtests=false"], CC=f"{gcc()} -specs={specs}")
    assert fortify_level(tmp_path / "build") == 2


def test_arenas_are_poisoned_with_gcc(tmp_path):
    """The ring asan uses clang."""
    set_up(tmp_path, ["-Db_sanitize=address"])
    subprocess.run(["ninja", "-C", tmp_path, "-j2", "tests/unit/test-arena"], check=True)
    subprocess.run([tmp_path / "tests/unit/test-arena"], check=True)


def test_the_package_with_the_flags_of_ubuntu(tmp_path, monkeypatch):
    """Debian's dpkg knows them, apart from the level of FORTIFY. The build runs the unit tests."""
    (tmp_path / "debian").write_text("Vendor: Debian\n")
    (tmp_path / "ubuntu").write_text("Vendor: Ubuntu\nParent: Debian\n")
    monkeypatch.setenv("DPKG_ORIGINS_DIR", str(tmp_path))
    monkeypatch.setenv("DEB_VENDOR", "Ubuntu")
    monkeypatch.setenv("DEB_CPPFLAGS_SET", "-Wdate-time -D_FORTIFY_SOURCE=3")
    assert "-flto" in output("dpkg-buildflags --get CFLAGS")
    subprocess.run([ROOT / "tests/lib/build_package", tmp_path / "packages"], check=True)
    assert "-Bsymbolic-functions" in (tmp_path / "packages/build.log").read_text()


def test_the_libraries_of_debian_11(tmp_path):
    """It has the json-c of Ubuntu 22.04. Its glibc and libsystemd are too old, so these come from Debian 12."""
    root, build, triplet = tmp_path / "root", tmp_path / "build", output("/usr/bin/gcc -dumpmachine")
    extract("bullseye", root, [name for name in output("tools/deps --list build").split() if name.endswith("-dev")])
    extract("bookworm", tmp_path / "newer", ["libc6-dev", "libsystemd-dev"])
    libraries = f"{root}/lib/{triplet}:{root}/usr/lib/{triplet}"
    for name in "pthread", "dl", "rt":  # now parts of libc
        (root / f"usr/lib/{triplet}/lib{name}.so").unlink()
    shutil.rmtree(root / "usr/share/doc")
    subprocess.run(["cp", "-aT", "--remove-destination", tmp_path / "newer", root], check=True)
    for link in root.rglob("*.so"):
        if link.is_symlink() and (target := link.readlink()).is_absolute():
            link.unlink()
            link.symlink_to(f"{root}{target}")
    debians = output("env PATH=/usr/bin:/bin tools/compiler")  # Only Debian's knows its folders below a root.
    set_up(build, ["--buildtype=plain"], CC=f"{debians} --sysroot={root}", LDFLAGS=f"-Wl,-rpath-link,{libraries}",
           CFLAGS="-Wno-discarded-qualifiers",  # libnl 3.4 lacks some `const`
           PKG_CONFIG_SYSROOT_DIR=str(root), PKG_CONFIG_LIBDIR=f"{root}/usr/lib/{triplet}/pkgconfig")
    assert f"{root}/usr/lib/{triplet}/libjson-c.so" in (build / "build.ninja").read_text()
    subprocess.run(["ninja", "-C", build, "-j2", "agent/vipd", "tools/vipctl", "tests/unit/test-local"], check=True)
    loader = next(root.glob(f"lib/{triplet}/ld-linux*"))
    subprocess.run([loader, "--library-path", libraries, build / "tests/unit/test-local"], check=True)
