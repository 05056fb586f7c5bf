# SPDX-License-Identifier: GPL-2.0-or-later
"""The build without warnings, and the package, on a bare Debian 13. test_newcomer.py runs the README's commands."""
import shutil
import subprocess

import pytest
from cluster import REPO

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    folder = tmp_path_factory.mktemp("debian-13")
    yield folder / "root"
    shutil.rmtree(folder)


@pytest.mark.parametrize("command", ["tests/run unit --werror", "tests/run package"])
def test_debian_13(root, command):
    subprocess.run([REPO / "tests/lib/in_debian", "trixie", root, *command.split()], check=True)
