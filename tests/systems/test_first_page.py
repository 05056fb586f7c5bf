# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the packages and a small Debian, and runs first_page_scenario.py with them where there is IPVS."""
import pytest
from cluster import REPO
from roots import output, run_in_guest


@pytest.mark.long
def test_first_page():
    packages = REPO / "build" / "first-page"
    output(f"tests/lib/build_package {packages}")
    root = output(f"tests/lib/make_root {packages}/first.deb {packages}/ingress.deb curl postgresql-client")
    run_in_guest("tests/systems/first_page_scenario.py", VIPD_PACKAGES=str(packages), VIPD_ROOT=root,
                 **{f"VIPD_{name.upper()}": output(f"tests/lib/get_program {name}") for name in ("consul", "nomad")})
