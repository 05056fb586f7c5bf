# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes a server with systemd and the downloaded packages, and runs deps_scenario.py with it in a guest."""
import pathlib
import subprocess
import tempfile

import pytest
from roots import output, run_in_guest

# The sets that have servers.
SETS = "build quick database bench"


@pytest.mark.long
def test_deps_starts_no_server():
    packages = set(output(f"tools/deps --list {SETS}").split()) - {"libcurl4-gnutls-dev"}
    release = pathlib.Path("/etc/os-release").read_text().partition("VERSION_CODENAME=")[2].split()[0]
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:  # A guest does not see /tmp.
        subprocess.run([
            "mmdebstrap", "--quiet", "--mode=root", "--variant=minbase", "--skip=cleanup/apt",
            "--dpkgopt=force-unsafe-io", "--include=systemd,systemd-sysv,iproute2,redis-server,libcurl4-openssl-dev",
            f'--customize-hook=chroot "$1" apt-get -qq -d --no-install-recommends install {" ".join(packages)}',
            release, f"{folder}/root", output("tools/guest --mirror")], check=True)
        run_in_guest("-s", "tests/systems/deps_scenario.py", guest=["--memory", "5G"], VIPD_ROOT=f"{folder}/root",
                     VIPD_SETS=SETS)
