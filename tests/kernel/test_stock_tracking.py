# SPDX-License-Identifier: GPL-2.0-or-later
"""vipd sizes the table of connection tracking that its rules turn on. Only the first network namespace can."""
import json
import os
import pathlib
import subprocess

import pytest
from cluster import VIPD, Process, ask_vipd, wait_until

LIMIT, BUCKETS = (pathlib.Path(f"/proc/sys/net/netfilter/nf_conntrack_{name}") for name in ("max", "buckets"))
SMALL = 7680  # as with 1 GB


def sizes():
    return int(LIMIT.read_text()), int(BUCKETS.read_text())


def resize(limit, buckets):
    LIMIT.write_text(str(limit))
    BUCKETS.write_text(str(buckets))


@pytest.fixture(autouse=True)
def small_table():
    if os.environ.get("VIPD_KERNEL") not in ("uml", "stock"):
        pytest.skip("it changes the whole kernel, so it needs a guest")
    before = sizes()
    resize(SMALL, SMALL)
    yield
    resize(*before)


@pytest.mark.parametrize("option, before, after", [
    ("--masquerade=yes", SMALL, (131072, 131072)),
    pytest.param("--masquerade=yes", 500000, (500000, SMALL), marks=pytest.mark.long),
    pytest.param("--masquerade=no", SMALL, (SMALL, SMALL), marks=pytest.mark.long),
    pytest.param("--masquerade=yes --sysctls=no", SMALL, (SMALL, SMALL), marks=pytest.mark.long)])
def test_the_table_grows_where_the_rules_track(tmp_path, option, before, after):
    LIMIT.write_text(str(before))
    subprocess.run("ip link add first up type dummy && ip address add 10.9.0.1/24 dev first", shell=True, check=True)
    command = [VIPD, "--config=/dev/null", f"--socket={tmp_path}/socket", f"--state-dir={tmp_path}", "--ipv6=no",
               "--node-address=10.9.0.1", "--offers-dir=", *option.split()]
    vipd = Process("vipd", command, tmp_path / "log")
    try:
        vipd.wait_listening(tmp_path / "socket")
        wait_until(lambda: json.loads(ask_vipd(tmp_path / "socket", "/v1/status")[1])["firewall"]["checks"],
                   "it has its rules")
        assert sizes() == after, vipd.output()
    finally:
        vipd.stop()
        subprocess.run([*command, "--flush"], check=True)
        subprocess.run(["ip", "link", "del", "first"], check=True)


@pytest.mark.long
def test_vipd_goes_on_if_the_kernel_refuses(cluster):
    node = cluster.nodes[0]
    cluster.deploy("/web", {"VIP_0": "1.2.3.4:80"})
    node.start_vipd(masquerade="yes")
    wait_until(lambda: node.connect_error("1.2.3.4:80") is None, "the VIP works")
    assert node.vipd.output().count("nf_conntrack_max: cannot be set") == 1 and sizes() == (SMALL, SMALL)
