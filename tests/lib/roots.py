# SPDX-License-Identifier: GPL-2.0-or-later
"""For tests that make a root where there is a network, and run their scenarios with it where there is IPVS."""
import os
import subprocess
import sys

from cluster import REPO


def output(command):
    return subprocess.run(command.split(), cwd=REPO, check=True, text=True, stdout=subprocess.PIPE).stdout.strip()


def run_in_guest(*arguments, guest=(), **environment):
    subprocess.run(["tools/guest", "--timeout", "3000", *guest, "--", sys.executable, "-m", "pytest", "-q", "-p",
                    "no:cacheprovider", *arguments], cwd=REPO, env=os.environ | environment, check=True)
