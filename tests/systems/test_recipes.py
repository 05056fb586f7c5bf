# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the manual's recipes for other programs, on a small Debian that has them."""
import subprocess

import pytest
from cluster import REPO
from roots import output, run_in_guest, server_root

FOR_ANSIBLE = "curl ansible-core python3-apt xz-utils"
# cloud-init itself is only unpacked: installed, it would look for a cloud at each boot.
FOR_CLOUD_INIT = "python3-configobj python3-jsonpatch python3-jsonschema python3-netifaces python3-requests"


@pytest.fixture(scope="module")
def packages():
    return output("tests/lib/build_debs")


@pytest.mark.long
def test_ansible_and_cloud_init(packages):
    run_in_guest("tests/systems/many_nodes_scenarios.py", VIPD_CLOUD_INIT=output("tests/lib/unpack cloud-init"),
                 VIPD_PACKAGES=packages, VIPD_ROOT=server_root(f"{packages}/first.deb {FOR_ANSIBLE} {FOR_CLOUD_INIT}"))


@pytest.mark.long
def test_a_laptop(packages):
    has_nat = subprocess.run([REPO / "tools/guest", "--has-nat"]).returncode == 0
    run_in_guest("tests/systems/laptop_scenario.py", guest=[] if has_nat else ["--stock", "--cores", "1"],
                 VIPD_PACKAGES=packages,
                 VIPD_ROOT=output(f"tests/lib/make_root {packages}/first.deb curl python3 wireguard-tools"))
