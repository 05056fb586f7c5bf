# SPDX-License-Identifier: GPL-2.0-or-later
"""The main scenarios with NAT on Debian 11's kernel, the oldest that Debian's archive has."""
import platform

import pytest
from roots import output, run_in_guest

pytestmark = [pytest.mark.long, pytest.mark.skipif(platform.machine() != "x86_64", reason="the guest is for amd64")]

# With two cores, the emulated kernel has locked up.
GUEST = ["--oldest", "--cores", "1"]


def test_linux_5_10():
    assert output(f"tools/guest {' '.join(GUEST)} -- uname -r").startswith("5.10.")
    run_in_guest("-m", "not long", "tests/kernel/test_stock.py", "tests/kernel/test_old_systems.py", guest=GUEST)
