# SPDX-License-Identifier: GPL-2.0-or-later
"""Scenarios share their clusters, so none may depend on which one ran before it."""
import pytest


@pytest.mark.quick
def test_a_reset_undoes_what_a_scenario_has_set(cluster):
    node = cluster.nodes[0]
    command = node.vipd_command()
    cluster.vipd_options.update(masters=None, ipv6="no")
    cluster.master_urls.append("http://10.0.0.2:5050")
    assert node.vipd_command() != command
    cluster.reset()
    assert node.vipd_command() == command


def test_a_reset_undoes_what_a_scenario_has_done_to_the_network(cluster):
    def settings():
        return cluster.nodes[0].run("sysctl net.ipv4.ip_forward net.ipv4.ip_local_port_range; ipvsadm -L --timeout; "
                                    "ip -4 -o address | cut -d: -f2; ip -4 route; ip rule; tc qdisc").stdout
    before = settings()
    cluster.nodes[0].run("set -e; sysctl -w net.ipv4.ip_forward=1 net.ipv4.ip_local_port_range='20000 20003'; "
                         "ipvsadm --set 60 7 8; ip address add 10.0.0.99/32 dev eth0; ip route del default; "
                         "ip rule add to 1.2.3.9 unreachable")
    cluster.part([cluster.nodes[0]])
    cluster.reset()
    assert settings() == before
    cluster.nodes[0].run(["curl", "-fsm", "20", f"{cluster.master_urls[0]}/master/state"])
