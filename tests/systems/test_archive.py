# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the archive and two small Debians, and runs archive_scenarios.py with them where there is IPVS."""
import pytest
from roots import output, run_in_guest


@pytest.mark.long
def test_archive():
    run_in_guest("tests/systems/archive_scenarios.py", VIPD_ARCHIVE=output("tools/archive"),
                 VIPD_ROOT=output("tests/lib/make_root --release bullseye libnss-myhostname dbus"),
                 VIPD_ROOT_HAPROXY=output("tests/lib/make_root --release bookworm haproxy openssl"))
