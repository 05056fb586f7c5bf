# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the manual's recipes for other programs, on a small Debian that has them."""
import pytest
from cluster import REPO
from roots import output, run_in_guest

PROGRAMS = "curl wireguard-tools ansible-core python3-apt xz-utils"
# cloud-init itself is only unpacked: installed, it would look for a cloud at each boot.
FOR_CLOUD_INIT = "python3-configobj python3-jsonpatch python3-jsonschema python3-netifaces python3-requests"


@pytest.fixture(scope="module")
def environment():
    packages = REPO / "build" / "recipes"
    output(f"tests/lib/build_package {packages} nocheck")
    return {"VIPD_PACKAGES": str(packages),
            "VIPD_ROOT": output(f"tests/lib/make_root {packages}/first.deb {PROGRAMS} {FOR_CLOUD_INIT}")}


@pytest.mark.long
def test_ansible_and_cloud_init(environment):
    run_in_guest("tests/systems/many_nodes_scenarios.py", VIPD_CLOUD_INIT=output("tests/lib/unpack cloud-init"),
                 **environment)


@pytest.mark.long
def test_a_laptop(environment):
    run_in_guest("tests/systems/laptop_scenario.py", guest=["--stock", "--cores", "1"], **environment)
