# SPDX-License-Identifier: GPL-2.0-or-later
"""Each file of scenarios gives its main story to the quick run, or has a reason not to."""
import pathlib
import subprocess
import sys

import pytest

TESTS = pathlib.Path(__file__).resolve().parents[1]
# The scenarios of tests/package/ need the Debian package and a Debian for it. Those of tests/systems/ are long.
FOLDERS = "netns", "kernel"
# What all scenarios of a file need, and the quick run lacks. A file that has only long scenarios needs no line.
NEEDS = {
    "netns/test_consul.py": "Consul",
    "netns/test_container_names.py": "Docker or Podman",
    "netns/test_database_checks.py": "databases",
    "netns/test_database_full.py": "databases",
    "netns/test_database_sessions.py": "databases",
    "netns/test_docker.py": "Docker or Podman",
    "netns/test_failovers.py": "the time for vipd's default time-outs",
    "netns/test_left_out.py": "half a minute",
    "netns/test_nomad.py": "Nomad",
    "netns/test_other_database.py": "databases",
    "netns/test_overlay_versions.py": "the last release",
    "netns/test_page*.py": "a browser",
    "netns/test_projects.py": "Docker",
    "netns/test_rollout.py": "Docker and Compose",
    "netns/test_routers.py": "Docker",
    "netns/test_year.py": "a minute",
    "kernel/test_migrate.py": "a kernel with NAT",
    "kernel/test_stock*.py": "a kernel with NAT",
}
# Prints the file of each scenario that is not long, and whether it is quick.
COLLECT = """
import pytest, sys
class Plugin:
    def pytest_itemcollected(self, item):
        if not item.get_closest_marker("long"):
            print("scenario", bool(item.get_closest_marker("quick")), item.path)
sys.exit(pytest.main(["--collect-only", "--assert=plain", "-qqq", "-s", "-p", "no:cacheprovider", sys.argv[1]],
                     [Plugin()]))
"""


@pytest.fixture(scope="module")
def files():
    """Those that have a scenario that is not long, and those that have a quick one."""
    found = []
    for folder in FOLDERS:  # one by one, because they have files of the same name
        done = subprocess.run([sys.executable, "-c", COLLECT, folder], cwd=TESTS, text=True, stdout=subprocess.PIPE)
        assert done.returncode == 0, done.stdout
        found += [line.split(" ", 2)[1:] for line in done.stdout.splitlines() if line.startswith("scenario ")]
    return {pathlib.Path(path) for _, path in found}, {pathlib.Path(path) for quick, path in found if quick == "True"}


def test_each_file_has_a_main_story_or_a_reason(files):
    not_long, quick = files
    exempt = {path for pattern in NEEDS for path in TESTS.glob(pattern)}
    assert quick and not not_long - quick - exempt, "give the mark `quick` to the main story of each of these files"


def test_no_reason_is_out_of_date(files):
    _, quick = files
    for pattern, need in NEEDS.items():
        paths = set(TESTS.glob(pattern))
        assert paths, f"{pattern} is gone: remove its line"
        assert not paths & quick, f"the quick run lacks {need}"
