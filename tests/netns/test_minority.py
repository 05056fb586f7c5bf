# SPDX-License-Identifier: GPL-2.0-or-later
"""A holder in a minority that misses another server takes no writes. tests/kernel/test_failover.py has real clients."""
import time

import pytest
from cluster import wait_until
from services import Services
from test_primary import offer, wait_problem, wait_used
from vipctl import vipctl

# Seconds after which a node would refuse.
REFUSED_BY = 7
# Seconds for which a vipd waits to hear most other nodes.
WAITS_AT_START = 30


def start(overlay, *servers):
    services = Services(overlay)
    offer(services, *servers)
    services.start()
    wait_used(overlay.nodes, servers[0])
    for n in overlay.nodes:
        wait_until(lambda n=n: len(n.get("/v1/primaries")[0]["servers"]) == len(servers)
                   and list(n.members().values()) == ["up"] * len(overlay.nodes), f"{n} knows all")
    return services


def assert_never_refused(*nodes):
    time.sleep(REFUSED_BY)
    assert not [n for n in nodes if "its primary is cut off" in n.log.read_text()]


@pytest.mark.overlay(nodes=3)
def test_a_cut_off_holder_refuses_until_the_cut_ends(overlay):
    holder, standby, client = overlay.nodes
    start(overlay, holder, standby)
    overlay.cut(holder)
    problem = wait_problem(holder, "primary-unknown")
    assert "is cut off from most hosts" in problem["text"]
    assert f"vipctl primary db.vip.internal:8080 {holder.address}" in problem["fix"]
    wait_used([holder], None)
    overlay.mend(holder)
    wait_used(overlay.nodes, holder)
    assert "its primary is cut off" not in client.log.read_text()


@pytest.mark.long
@pytest.mark.parametrize("size", [pytest.param(n, marks=pytest.mark.overlay(nodes=n)) for n in (3, 5)])
def test_an_order_ends_the_refusal_of_the_last_hosts_also_after_a_restart(overlay, size):
    left, lost = overlay.nodes[:size // 2], overlay.nodes[size // 2:]
    holder, services = left[0], start(overlay, left[0], lost[0])
    overlay.cut(*lost)
    wait_used(left, None)
    vipctl(holder, "primary", "db:8080", holder.address)
    wait_used(left, holder)
    holder.stop()
    services.start(holder)
    time.sleep(WAITS_AT_START)
    wait_used(left, holder)
    assert holder.log.read_text().count("its primary is cut off") == 1


@pytest.mark.parametrize("size", [pytest.param(5, marks=[pytest.mark.overlay(nodes=5), pytest.mark.quick]),
                                  pytest.param(7, marks=[pytest.mark.overlay(nodes=7), pytest.mark.long])])
def test_all_hosts_of_the_holders_group_refuse(overlay, size):
    holder, beside, standby, *others = overlay.nodes
    start(overlay, holder, standby)
    overlay.partition([holder, beside], [standby, *others])
    wait_used([holder, beside], None)
    (standby.dir / "primary").touch()
    wait_used([standby, *others], standby)
    overlay.heal()
    wait_used(overlay.nodes, standby)


@pytest.mark.overlay(nodes=3)
def test_a_holder_that_reaches_all_servers_goes_on(overlay):
    holder, standby, _ = overlay.nodes
    start(overlay, holder, standby)
    overlay.drop(*(f"ip {way} {holder.address} {protocol} {end} 61420" for way in ("saddr", "daddr")
                   for protocol in ("tcp", "udp") for end in ("sport", "dport")))
    assert_never_refused(holder)
    assert "cut-off" in str(holder.get("/v1/status")["problems"])


@pytest.mark.long
@pytest.mark.parametrize("size", [pytest.param(n, marks=pytest.mark.overlay(nodes=n)) for n in (2, 4)])
def test_a_half_goes_on(overlay, size):
    side, other = overlay.nodes[:size // 2], overlay.nodes[size // 2:]
    start(overlay, side[0], other[0])
    overlay.partition(side, other)
    assert_never_refused(*side)
    wait_used(side, side[0])
