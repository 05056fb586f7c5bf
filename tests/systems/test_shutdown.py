# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs shutdown_scenarios.py where there is IPVS."""
import pytest
import vms
from roots import run_in_guest


@pytest.mark.long
def test_shutdown():
    run_in_guest("tests/systems/shutdown_scenarios.py", **vms.environment())
