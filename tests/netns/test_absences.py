# SPDX-License-Identifier: GPL-2.0-or-later
"""What becomes of a host that stays away, among real daemons. tests/sim/test_absences.c has the rarer cases."""
import time

import pytest
from cluster import HELLOWORLD, wait_until
from provider import DAY, HOUR, MINUTE, Provider


@pytest.fixture
def provider():
    with Provider() as p:
        yield p


def let_leave(provider, *hosts):
    for host in hosts:
        host.power_off()
        provider.wait_view(host, "down")
        provider.skip(10 * MINUTE)
        provider.wait_view(host, "left")


def assert_for(seconds, condition):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert condition()
        time.sleep(0.05)


def offer_database(*servers):
    """A server is a primary while it has the file `primary`. The first one does."""
    (servers[0].dir / "primary").touch()
    for host in servers:
        host.offer("db", f"primary = yes\ncheck = /bin/test -e {host.dir}/primary || exit 76\n")


@pytest.mark.quick
def test_a_shutdown_for_good(provider):
    stays, worker = provider.add(), provider.add(leave_on_shutdown="yes")
    offer_database(worker, stays)
    provider.wait_used([worker], "db")
    worker.stop_vipd()
    provider.wait_view(worker, "agentless")  # that is no shutdown
    worker.start()
    provider.wait_view(worker, "up")

    worker.shut_down()
    (stays.dir / "primary").touch()
    provider.wait_used([stays], "db")
    provider.wait_clean()

    worker.boot()
    provider.wait_used([stays, worker])
    wait_until(lambda: "barred" in stays.vipctl("primary", json=False).stdout, "the former primary is barred")
    provider.wait_used([stays], "db")


@pytest.mark.long
def test_a_shutdown_for_good_warns_nobody_and_reaches_absent_nodes(provider):
    def is_content():
        said = watcher.vipctl("status", json=False).stdout
        assert said.startswith("OK") and "degraded" not in said, said
        return True
    watcher, _, sleeper = (provider.add() for _ in range(3))
    first, second = (provider.add(leave_on_shutdown="yes") for _ in range(2))
    provider.wait_clean()
    for step in lambda: first.vipctl("goodbye"), first.stop_vipd, first.power_off:
        step()
        assert_for(2, is_content)
    sleeper.shut_down()
    second.shut_down()
    provider.wait_view(second, None)
    sleeper.boot()
    provider.wait_clean()


def test_a_machine_that_soon_gets_the_address_is_only_the_last_resort(provider):
    client, stays, worker = (provider.add() for _ in range(3))
    worker.offer("only")
    provider.wait_used([worker], "only")
    worker.power_off()
    provider.wait_view(worker, "down")
    provider.skip(30)
    stranger = provider.rent(worker.number)
    stranger.power_on()
    provider.wait_view(worker, "agentless")
    client.stop_vipd()
    client.start()
    others = [client, stays, provider.add()]
    provider.wait_view(worker, "agentless")
    provider.wait_used(others)
    assert_for(3, lambda: all(worker.address not in host.used() for host in others))
    provider.wait_used([worker], "only")
    said = stays.vipctl("why", f"{worker.address}:8080", json=False).stdout
    assert "may be another machine" in " ".join(said.split())
    assert "is back without vipd" in stays.vipctl("why", "web", json=False).stdout
    stranger.power_off()
    worker.boot()
    provider.wait_used([*others, worker])


@pytest.mark.long
def test_a_stranger_at_the_address_gets_nothing(provider):
    *others, worker = (provider.add() for _ in range(3))
    let_leave(provider, worker)
    provider.rent(worker.number).power_on()
    others.append(provider.add())
    provider.wait_view(worker, "left")
    assert "has left" in others[-1].vipctl("members", json=False).stdout
    assert max(m.get("silent", 0) for m in others[-1].members()) >= 10 * MINUTE
    assert_for(20, lambda: all(worker.address not in host.used() for host in others))

    for host in others:
        host.stop_vipd()
    for host in others:
        host.start()
    provider.wait_used(others)
    assert_for(10, lambda: all(worker.address not in host.used() for host in others))


def test_a_primary_loses_its_pass_when_its_own_host_has_left(provider):
    client, standby, primary = (provider.add() for _ in range(3))
    offer_database(primary, standby)
    provider.master.spawn("managed", [HELLOWORLD, "-listen", ":8080", "-host", "managed"])
    primary.offer("managed", f"primary = yes\naddress = {provider.master.address}\ncheck = /bin/true\n")
    provider.wait_used([primary], "db")
    wait_until(lambda: client.used("managed"), "the server outside the cluster is in use")
    let_leave(provider, primary)
    provider.rent(primary.number).power_on()
    provider.wait_used([], "db")
    assert_for(2, lambda: client.used("managed") and not client.used("db"))
    assert "has left, so another machine" in " ".join(client.vipctl("why", "db", json=False).stdout.split())

    client.stop_vipd()
    client.start()
    assert_for(3, lambda: not client.used("db"))
    (standby.dir / "primary").touch()
    provider.wait_used([standby], "db")


@pytest.mark.long
def test_a_booting_node_does_not_wait_for_hosts_that_have_left(provider):
    server, client, *workers = (provider.add() for _ in range(5))
    offer_database(server)
    provider.wait_used([server], "db")
    client.shut_down()
    let_leave(provider, *workers)
    client.boot()
    provider.wait_used([server], "db", timeout=15)  # it would wait for 30 s

    # Its own memory of that is no longer enough after an hour: they may have come back, and moved the name.
    client.shut_down()
    server.stop_vipd()
    provider.skip(HOUR)
    server.start()
    client.boot()
    assert_for(10, lambda: not client.used("db"))


@pytest.mark.long
def test_the_kernel_of_an_agent_that_mesos_lists_still_counts(provider):
    super(Provider, provider).start_master()
    provider.vipd_options.update(masters=provider.master_urls[0], poll_interval="200ms")
    *_, agent = (provider.add() for _ in range(3))
    provider._register_agents()
    let_leave(provider, agent)
    agent.power_on()
    provider.wait_view(agent, "agentless", timeout=90)


@pytest.mark.long
@pytest.mark.parametrize("duration, meanwhile", [(HOUR, "left"), (2 * DAY, None)], ids=["hour", "days"])
def test_a_long_split_heals(provider, duration, meanwhile):
    contact = provider.add()
    hosts = [provider.add(contacts=contact.address) for _ in range(5)]
    left, right, without_vipd = hosts[:2], hosts[2:4], hosts[4]
    let_leave(provider, contact)
    without_vipd.stop_vipd()
    provider.wait_view(without_vipd, "agentless")
    provider.part(left)
    for view, then in ("down", duration), (meanwhile, 0):
        for side, others in (left, hosts[2:]), (right, left):
            for host in others:
                provider.wait_view(host, view, among=side)
        provider.skip(then)
    provider.merge()
    assert_for(20, lambda: without_vipd.address in right[0].used())
    provider.wait_used(hosts, timeout=90)


@pytest.mark.long
def test_new_hosts_do_not_prolong_a_memory(provider):
    """After a power cut, only the disks know a host that has not come back."""
    stays, other, lost = (provider.add() for _ in range(3))
    provider.wait_used([stays, other, lost])
    for host in stays, other, lost:
        host.stop_vipd()
    lost.power_off()
    stays.start()
    other.start()
    worker = provider.add(leave_on_shutdown="yes")
    wait_until(lambda: lost.address in str(worker.api("/v1/table")), "a new host takes the memory over")
    for _ in range(3):
        provider.skip(10 * HOUR)
        before, worker = worker, provider.add(leave_on_shutdown="yes")
        time.sleep(4)
        before.shut_down()
    assert all(lost.address not in str(host.api("/v1/table")) for host in provider.running)
