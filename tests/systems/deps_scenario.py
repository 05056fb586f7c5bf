# SPDX-License-Identifier: GPL-2.0-or-later
"""tools/deps on a server whose owner runs Redis, and has the other kind of libcurl. test_deps.py makes that server."""
import os
import shutil
import time

from cluster import REPO, Cluster
from machine import Machine


def servers(machine):
    """The ports that listen, and the services that run, failed, or are about to start."""
    time.sleep(10)
    return set(machine.run("ss -Hltun | awk '{print $1, $5}'; systemctl list-units -t service --plain --no-legend "
                           "--state=running,failed,activating | awk '!/^systemd-/ {print $1}'").stdout.splitlines())


def test_no_new_port_listens():
    with Cluster(nodes=1) as cluster:
        machine = Machine(cluster.nodes[0], os.environ["VIPD_ROOT"])
        (machine.scratch / "upper").mkdir()  # so its disk outlives a reboot
        with machine:
            before, redis = servers(machine), machine.show("redis-server", "MainPID")
            assert "tcp 127.0.0.1:6379" in before and not machine.path("usr/sbin/policy-rc.d").exists()
            shutil.copy(REPO / "tools/deps", machine.path("root"))
            print(machine.run(f"/root/deps {os.environ['VIPD_SETS']}", timeout=2000).stderr)
            assert servers(machine) == before and machine.show("redis-server", "MainPID") == redis
            machine.run("dpkg -s libcurl4-openssl-dev")
            # An upgrade runs the same scripts of the packages.
            machine.run("dpkg-reconfigure haproxy varnish prometheus", timeout=300)
            assert servers(machine) == before
        with machine:
            assert servers(machine) == before
            machine.run("systemctl enable --now postgresql postgresql@$(ls /etc/postgresql)-main")
            assert "tcp 127.0.0.1:5432" in servers(machine)
