# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs boot_scenarios.py where there is IPVS."""
import pytest
import vms
from roots import run_in_guest


@pytest.mark.long
def test_boot():
    run_in_guest("tests/systems/boot_scenarios.py", **vms.environment())
