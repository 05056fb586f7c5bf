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
