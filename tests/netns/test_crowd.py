# SPDX-License-Identifier: GPL-2.0-or-later
"""What only shows in a large cluster: one real vipd among the simulated hosts of the benchmark `crowd`."""
import argparse
import contextlib
import json
import sys

import pytest
import sanitizers

from cluster import BUILD, REPO

sys.path.append(str(REPO / "tests" / "bench"))
import bench_crowd as crowd  # noqa: E402

HOSTS = 900
pytestmark = pytest.mark.skipif("thread" in sanitizers.NAMES,
                                reason="the simulated clock replaces pthread_create(), which ThreadSanitizer needs")


@contextlib.contextmanager
def among(n_hosts, folder, six=False):
    args = argparse.Namespace(program=BUILD / "tests" / "bench" / "crowd-vipd", six=six, set=[])
    with contextlib.closing(crowd.Vipd(args, n_hosts, folder)) as v:
        v.play([(0, "await")], 30)
        yield v


def ask(v, path):
    return json.loads(v.get(path)[0])


@pytest.mark.parametrize("six", [False, True])
def test_a_table_of_several_portions_is_counted_once(tmp_path, six):
    with among(HOSTS, tmp_path, six) as v:
        assert ask(v, "/v1/status")["problems"]["down"] == 0
        # A service runs on three hosts: a hundred lose all, and one loses one.
        v.play([(i / 100, f"set {i} {crowd.NARROW} 1 0 1 p") for i in range(301)], 10)
        status = ask(v, "/v1/status")
        assert (status["problems"]["down"], status["problems"]["degraded"]) == (100, 1)
        assert status["table"]["distinct"] == {"vips": 2 + 8 * HOSTS // 3, "backends": 10 * HOSTS,
                                               "backends_not_listening": 301, "backends_queue_full": 0}
        n_down = int(v.metric('vipd_vips{verdict="down"}'))
        first = [row["verdict"] for row in ask(v, f"/v1/top?sort=verdict&limit={n_down + 1}")["vips"]]
        assert n_down >= 100 and first == ["down"] * n_down + ["degraded"]


@pytest.mark.quick
def test_a_long_list_of_members_is_whole(tmp_path):
    with among(HOSTS, tmp_path) as v:
        v.play([(0, f"node 700 {crowd.DOWN} 0")], 1)
        expected = ["host700", *(f"host{i}" for i in range(HOSTS) if i != 700)]
        for limit in 0, 200, 201, 400, 2 * HOSTS:
            assert [n["host"] for n in ask(v, f"/v1/nodes?limit={limit}")] == expected[:limit]


def test_a_host_that_joins_starts_no_old_backend_slowly(tmp_path):
    with among(HOSTS, tmp_path) as v:
        # Beside its backends, a VIP has a service, a route, and two entries in sets.
        needed = v.metric("vipd_table_backends") + 4 * v.metric("vipd_table_vips")
        filled = v.metric("vipd_kernel_steps_total")
        assert filled <= 1.5 * needed
        v.play([(0, f"set 33 {crowd.NARROW} 1 0 1 p"), (5, f"set 33 {crowd.NARROW} 1 1 1 p")], 30)
        assert v.metric("vipd_kernel_steps_total") > filled + 10, "a backend that returns later gets rising weights"


def test_any_host_is_missed_after_a_power_cut(tmp_path):
    with among(HOSTS, tmp_path):
        pass
    with among(HOSTS - 1, tmp_path) as v:
        assert [u["nodes"] for u in ask(v, "/v1/status")["cluster"]["unknown"]] == [["10.1.3.150"]]
        v.play([], 60)
        assert "1 node offers services, but no node has news of it: 10.1.3.150" in ask(v, "/v1/status")["summary"]


def test_hosts_that_join_are_written_together(tmp_path):
    with among(HOSTS, tmp_path) as v:
        lengths = set()
        for i in range(40):
            v.play([(0, f"node {HOSTS + i} {crowd.UP} 1")] * (i < 10), 1.5)
            lengths.add((tmp_path / "members").read_text().count("\n"))
        assert len(lengths) <= 3 and max(lengths) == HOSTS + 10


def test_vips_that_come_and_go_do_not_wear_the_disk_out(tmp_path):
    events = [(10 * n, f"set {host} {crowd.NARROW} {n % 2} 1 1 sp") for n in range(200) for host in range(3)]
    with among(HOSTS, tmp_path) as v:
        used = v.play(events, 2000, begin=1000)
        assert used["disk"] / used["time"] * crowd.DAY < 0.5e9
