# SPDX-License-Identifier: GPL-2.0-or-later
"""A node that is cut off declares no host dead. It must still send no writes to a stranger at a primary's address."""
import time

import pytest
from cluster import ip, wait_until
from provider import HOUR, Provider

pytestmark = pytest.mark.long


def start(provider, n_hosts=3):
    hosts = [provider.add() for _ in range(n_hosts)]
    hosts[1].offer("db", "primary = yes\ncheck = /bin/true\n")
    provider.wait_used([hosts[1]], "db")
    return hosts


def test_a_stranger_at_the_primarys_address_gets_no_connections():
    with Provider() as provider:
        survivor, primary, other = start(provider)
        ip([f"link set {host.port} down" for host in (primary, other)], provider.switch)
        primary.power_off()
        other.power_off()
        time.sleep(5)
        provider.skip(3 * HOUR)
        time.sleep(5)
        assert survivor.view_of(primary) == "up" and survivor.used("db") == {primary.address}
        primary.power_on()
        wait_until(lambda: not survivor.used("db"), "the name refuses connections", 15)
        assert "start vipd on" in survivor.api("/v1/primaries")[0]["fix"]
        primary.start()
        provider.wait_used([primary], "db", 60)


@pytest.mark.parametrize("n_hosts", [2, 3])
@pytest.mark.parametrize("dead_confirm", ["0s", "2s"])
def test_a_restart_of_the_primarys_vipd_is_no_death(dead_confirm, n_hosts):
    with Provider(dead_confirm=dead_confirm) as provider:
        client, primary, *_ = start(provider, n_hosts)
        for step in primary.stop_vipd, primary.start:
            step()
            for _ in range(50):
                assert client.used("db") == {primary.address}
                time.sleep(0.1)
