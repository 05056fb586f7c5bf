# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the packages and a small Debian, and types pages of the manual there, where there is IPVS."""
import pytest
from roots import output, run_in_guest, server_root


@pytest.fixture(scope="module")
def environment():
    packages = output("tests/lib/build_debs --check")
    root = server_root(f"{packages}/first.deb {packages}/ingress.deb curl postgresql-client python3")
    return {"VIPD_PACKAGES": packages, "VIPD_ROOT": root,
            **{f"VIPD_{name.upper()}": output(f"tests/lib/get_program {name}") for name in ("consul", "nomad")}}


@pytest.mark.long
@pytest.mark.parametrize("page", ["readme_page", "first_page", "mesos_page", "outage_page", "security_page"])
def test_the_manual_is_right(environment, page):
    run_in_guest(f"tests/systems/{page}_scenario.py", **environment)


@pytest.mark.long
def test_the_dashboard_shows_a_crash(environment):
    run_in_guest("tests/systems/dashboard_scenario.py", guest=["--memory", "3G"], **environment)
