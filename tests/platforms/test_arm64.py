# SPDX-License-Identifier: GPL-2.0-or-later
"""Cross-builds the package for arm64, and runs it and the unit tests in emulators."""
import platform
import re
import shutil
import subprocess

import pytest
from cluster import REPO
from roots import extract, output, run_in_guest

pytestmark = [pytest.mark.long, pytest.mark.skipif(platform.machine() != "x86_64", reason="it emulates arm64 on amd64")]

# The kernel has pages of 16 kB, as that of the Raspberry Pi 5 has.
SYSTEM = ("linux-image-arm64-16k systemd bash dash coreutils util-linux mount base-files libc-bin iproute2 kmod curl "
          "nftables liblzma5 libcmocka0 grep").split()


def cross(root, step):
    subprocess.run([REPO / "tests/lib/in_debian", "bookworm", root, "tests/lib/cross_arm64", step], check=True)


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    root = tmp_path_factory.mktemp("arm64") / "root"
    cross(root, "package")
    yield next(root.glob("vipd_*_arm64.deb"))
    shutil.rmtree(root)


def test_mixed_cluster(package):
    root = package.parent / "machine"
    depends = re.sub(r"\(.*?\)|,", "", output(f"dpkg-deb -f {package} Depends")).split()
    extract("trixie", root, SYSTEM + depends, "--architectures=arm64")
    subprocess.run(f"dpkg --fsys-tarfile {package} | tar -x --keep-directory-symlink -C {root}", shell=True, check=True)
    cross(package.parent, "machine")
    run_in_guest("tests/platforms/arm64_scenario.py", guest=["--native"], VIPD_ROOT=str(root),
                 VIPD_QEMU=output("tests/lib/unpack qemu-system-arm") + "/usr/bin/qemu-system-aarch64")


def test_unit_tests(package):
    cross(package.parent, "tests")
