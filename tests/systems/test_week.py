# SPDX-License-Identifier: GPL-2.0-or-later
"""An ordinary week in a quarter of an hour: each failure of a client needs an excuse (week/excuses.py).

VIPD_SEED chooses the events, and VIPD_WEEK_MINUTES says for how long. The hosts begin with the last release, and are
upgraded to this tree. With VIPD_WEEK_RELEASE they have that release before and after. VIPD_WEEK_EVENTS names
events that happen instead, without an upgrade.
"""
import os
import pathlib
import shutil
import subprocess

import pytest
import vms
from cluster import REPO
from roots import output, run_in_guest

LAST_RELEASE = "c0427b2"


@pytest.mark.long
@pytest.mark.parametrize("variant", ["files", "mesos"])
def test_week(variant):
    seed, release = os.environ.get("VIPD_SEED") or "1", os.environ.get("VIPD_WEEK_RELEASE")
    if not release and subprocess.run(["git", "cat-file", "-e", LAST_RELEASE], cwd=REPO).returncode:
        pytest.skip("git does not have the last release")
    folder = pathlib.Path(os.environ.get("VIPD_RESULTS") or REPO / "build") / f"week-{variant}-{seed}"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    run_in_guest("tests/systems/week/scenario.py", "-s", guest=["--memory", "3G", "--share", folder],
                 **vms.environment(release and output(f"tests/lib/build_debs {release}")),
                 VIPD_OLD_PACKAGES=output(f"tests/lib/build_debs {release or LAST_RELEASE}"), VIPD_SEED=seed,
                 VIPD_WEEK_VARIANT=variant, VIPD_WEEK_EVENTS=os.environ.get("VIPD_WEEK_EVENTS", ""),
                 VIPD_WEEK_MINUTES=os.environ.get("VIPD_WEEK_MINUTES", "15"), VIPD_WEEK_RESULTS=str(folder))
