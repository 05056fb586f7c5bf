# SPDX-License-Identifier: GPL-2.0-or-later
"""For tests that make a root where there is a network, and run their scenarios with it where there is IPVS."""
import os
import pathlib
import re
import subprocess
import sys

from cluster import REPO


def output(command):
    return subprocess.run(command.split(), cwd=REPO, check=True, text=True, stdout=subprocess.PIPE).stdout.strip()


def server_root(packages, release=None):
    """An ordinary server without systemd-resolved; see make_root. By default it has this machine's release."""
    release = release or re.search(r"^VERSION_CODENAME=(.*)", pathlib.Path("/etc/os-release").read_text(), re.M)[1]
    return output(f"tests/lib/make_root --server {release} {packages}")


def run_in_guest(*arguments, guest=(), **environment):
    """VIPD_PART chooses the guest's processor, and must not divide the scenarios in there once more."""
    subprocess.run(["tools/guest", "--timeout", "3000", *guest, "--", "env", "-u", "VIPD_PART", sys.executable, "-m",
                    "pytest", "-q", "-p", "no:cacheprovider", *arguments],
                   cwd=REPO, env=os.environ | environment, check=True)


def extract(release, root, packages, *options):
    """Unpacks packages of Debian with all that they depend on, and runs none of their programs."""
    subprocess.run(["mmdebstrap", "--quiet", "--mode=root", "--variant=extract", "--include=" + ",".join(packages),
                    '--aptopt=Acquire::Retries "3"', *options, release, root, output("tools/guest --mirror")],
                   check=True)
