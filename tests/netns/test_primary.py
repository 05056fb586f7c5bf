# SPDX-License-Identifier: GPL-2.0-or-later
"""The record of a primary among real daemons, and `vipctl primary`. A check passes while its node has a file."""
import signal
import time

import pytest
from cluster import wait_until
from services import Services, new_boot
from vipctl import one_line, vipctl

NAME = "db.vip.internal:8080"


@pytest.fixture
def services(overlay):
    return Services(overlay)


def offer(services, *servers):
    """The first one is the primary."""
    (servers[0].dir / "primary").touch()
    for n in servers:
        services.write(n, f"[db]\nvip = db:8080\nprimary = yes\n"
                          f"check = /bin/test -s {n.dir}/status && echo odd && exit $(cat {n.dir}/status); "
                          f"test -e {n.dir}/detached && exit 176; test -e {n.dir}/primary || exit 76\n")


def wait_used(nodes, server):
    """In all families."""
    def agrees(node):
        vips = [v for v in node.ask("/v1/table") or [] if v["vip"] == NAME]
        used = [[b["agent"] for b in v["backends"] if b["in_kernel"] and b["kernel_weight"]] for v in vips]
        assert vips and used == [[server.address] if server else []] * len(vips)
        return True
    for n in nodes:
        wait_until(lambda n=n: agrees(n), f"{n} uses {server}")


def wait_problem(node, kind):
    def has():
        found = [p for p in node.get("/v1/status")["problems"]["list"] if "primar" in p["id"]]
        assert [p["id"] for p in found] == [kind]
        return found[0]
    return wait_until(has, f"{node} has {kind}")


@pytest.mark.quick
@pytest.mark.overlay(nodes=3)
def test_the_name_never_goes_back(overlay, services):
    old, new, client = overlay.nodes
    offer(services, old, new)
    services.start()
    wait_used(overlay.nodes, old)
    old.stop(signal.SIGKILL)
    overlay.cut(old)
    (new.dir / "primary").touch()
    wait_used([new, client], new)

    # Alone, it does not trust its record.
    new_boot(old)
    since = time.monotonic()
    services.start(old)
    assert "until this node has heard most others" in wait_problem(old, "primary-unknown")["text"]
    overlay.mend(old)
    wait_used(overlay.nodes, new)
    assert "has lost the name" in wait_problem(client, "several-primaries")["text"]

    # All lose power, and the new primary's server stays away.
    for n in overlay.nodes:
        n.stop(signal.SIGKILL)
        new_boot(n)
    (new.dir / "primary").unlink()
    services.start()
    for n in overlay.nodes:
        assert f"vipctl primary {NAME} {old.address}" in wait_problem(n, "primary-replaced")["fix"]
    assert not [text for n in overlay.nodes for t, text in n.steps()
                if t >= since and f"{old.address}:8080" in text and "weight 0" not in text and " del " not in text]
    assert client.get("/v1/status")["problems"]["others"] == [wait_problem(client, "primary-replaced")["text"]]
    text = one_line(vipctl(client, "primary", "db", status=1))
    assert f"{new.address}:8080 has the name" in text and f"{old.address} is barred: it has" in text

    # It is a standby, and is promoted again.
    (old.dir / "primary").unlink()
    wait_until(lambda: "barred" not in one_line(vipctl(client, "primary", "db:8080")), "the bar is lifted")
    assert "promote the server with the newest data" in wait_problem(client, "primary-missing")["fix"]
    (old.dir / "primary").touch()
    wait_used(overlay.nodes, old)


@pytest.mark.overlay(nodes=3)
def test_a_node_that_declares_no_host_down_fails_over_by_the_command(overlay, services):
    old, new, third = overlay.nodes
    offer(services, old, new)
    services.start()
    wait_used(overlay.nodes, old)
    overlay.cut(old, third)
    for words, why in ((["db", "10.9.9.9"], "is no server of this name"), (["other", new.address], "is no VIP with"),
                       (["db", new.address], "promote it first")):
        text = one_line(vipctl(new, "primary", *words, status=1))
        assert why in text
    (new.dir / "primary").touch()
    assert f"vipctl primary {NAME} {new.address}" in wait_problem(new, "several-primaries")["fix"]
    wait_until(lambda: "cannot tell whether it still runs" in one_line(vipctl(new, "status")),
               "it says what it cannot know")
    wait_used([new], old)
    text = one_line(vipctl(new, "primary", "db:8080", new.address, status=0))
    assert "by order of root@" in text and "(term 2)" in text
    wait_used([new], new)
    overlay.mend(old, third)
    wait_used(overlay.nodes, new)


@pytest.mark.overlay(nodes=2)
def test_two_hosts_fail_over(overlay, services):
    """Whether or not one has declared the other down by then, the command ends with the name at the new primary."""
    old, new = overlay.nodes
    offer(services, old, new)
    services.start()
    wait_used(overlay.nodes, old)
    overlay.cut(old)
    (new.dir / "primary").touch()
    vipctl(new, "primary", "db:8080", new.address, status=0)
    wait_used([new], new)
    overlay.mend(old)
    wait_used(overlay.nodes, new)


@pytest.mark.overlay(nodes=2)
def test_both_families_follow_one_record_and_one_drain(overlay, services):
    one, two = overlay.nodes
    for n in overlay.nodes:
        n.run(f"ip address add fd00:9::{n.number + 1}/64 dev eth0 nodad")
    offer(services, one, two)
    services.start(ipv6="yes", check_listening="no")
    wait_used(overlay.nodes, one)
    assert len(one.ask("/v1/table")) == 2
    (two.dir / "primary").touch()
    wait_problem(one, "several-primaries")
    vipctl(one, "primary", "db", f"fd00:9::{two.number + 1}")
    wait_used(overlay.nodes, two)

    # The drain outlasts the offer, and a reboot.
    vipctl(one, "drain", "--force", f"{two.address}:8080")
    wait_used(overlay.nodes, None)
    services.remove(two)
    wait_until(lambda: len(one.ask("/v1/primaries")[0]["servers"]) == 1, "it is withdrawn")
    two.stop()
    new_boot(two)
    services.start(two, ipv6="yes", check_listening="no")
    offer(services, two)
    wait_until(lambda: [s["check"] for s in one.ask("/v1/primaries")[0]["servers"]] == ["passes"] * 2, "it is back")
    wait_used(overlay.nodes, None)
    services.remove(two)
    wait_until(lambda: len(one.ask("/v1/primaries")[0]["servers"]) == 1, "it is withdrawn")
    vipctl(one, "undrain", f"{two.address}:8080", status=0)
    offer(services, two)
    wait_used(overlay.nodes, two)


@pytest.mark.overlay(nodes=3)
def test_the_name_for_reads_avoids_a_barred_primary_and_who_may_follow_it(overlay, services):
    old, new, third = overlay.nodes
    offer(services, old, new, third)
    for n in overlay.nodes:
        services.write(n, "[read]\nvip = read:8080\nbackup = if primary\n", "read")
    services.start()
    wait_used(overlay.nodes, old)
    (new.dir / "primary").touch()
    vipctl(old, "primary", "db", new.address, status=0)
    services.wait([new], "read.vip.internal:8080", idle=[old, third])
    said = one_line(vipctl(new, "why", "read:8080"))
    assert "it is a barred primary" in said and "may still follow a former primary" in said, said
    assert new.address in one_line(vipctl(new, "events", "--all", "db:8080"))
    assert one_line(vipctl(new, "events", "db:80")) == "Nothing happened."
    old.stop()
    services.start(old)
    services.wait([new], "read.vip.internal:8080", idle=[old, third])
    (third.dir / "detached").touch()
    weights = set()

    def is_behind():
        weights.add(services.backends(new, "read.vip.internal:8080")[third.address])
        return "does not follow the primary" in one_line(vipctl(new, "why", "read:8080"))
    wait_until(is_behind, "the third is known to receive nothing")
    assert weights == {0}
    (third.dir / "detached").unlink()
    (old.dir / "primary").unlink()
    services.wait([old, third], "read.vip.internal:8080", idle=[new])


def wait_check(node, server, word):
    def says():
        (found,) = [s for s in node.ask("/v1/primaries")[0]["servers"] if s["address"] == server.address]
        assert found["check"] == word
        return True
    wait_until(says, f"the check of {server} says {word}")


@pytest.mark.overlay(nodes=3)
def test_a_standby_that_restarts_as_a_primary_takes_nothing_while_the_holder_is_away(overlay, services):
    holder, standby, client = overlay.nodes
    offer(services, holder, standby)
    services.start()
    wait_used(overlay.nodes, holder)
    wait_check(client, standby, "standby")
    overlay.close_ports(holder, standby)
    (standby.dir / "primary").touch()
    wait_check(client, standby, "port closed")
    overlay.open_ports(standby)
    assert f"vipctl primary {NAME} {standby.address}" in wait_problem(client, "primary-replaced")["fix"]
    overlay.open_ports(holder)
    wait_used(overlay.nodes, holder)


@pytest.mark.overlay(nodes=2)
def test_a_standby_that_does_not_follow_the_primary_serves_no_reads(overlay, services):
    one, two = overlay.nodes
    read = "read.vip.internal:8080"
    offer(services, one, two)
    for n in overlay.nodes:
        services.write(n, "[read]\nvip = read:8080\nbackup = if primary\n", "read")
    services.start()
    services.wait([two], read, idle=[one])

    # It has nobody to follow, so it lacks nothing.
    overlay.close_ports(one)
    (two.dir / "detached").touch()
    time.sleep(5)
    services.wait([two], read, idle=[one])

    overlay.open_ports(one)
    services.wait([one], read, idle=[two])
    assert f"{two.address}:8080" in wait_problem(one, "primary-not-followed")["text"]
    overlay.close_ports(one)
    two.stop()
    new_boot(two)
    services.start(two)
    wait_check(one, two, "does not follow")
    overlay.open_ports(one)
    (two.dir / "detached").unlink()
    services.wait([two], read, idle=[one])

    # A former primary stays barred until it follows.
    (two.dir / "primary").touch()
    wait_check(one, two, "passes")
    (one.dir / "detached").touch()
    wait_used(overlay.nodes, two)
    wait_check(two, one, "does not follow")
    assert f"{one.address} is barred" in one_line(vipctl(two, "primary", "db"))
    (one.dir / "primary").unlink()
    (one.dir / "detached").unlink()
    wait_until(lambda: "barred" not in one_line(vipctl(two, "primary", "db")), "the bar is lifted")


@pytest.mark.long
@pytest.mark.overlay(nodes=3)
def test_a_check_that_tells_no_role_is_a_warning(overlay, services):
    old, new, third = overlay.nodes
    read = "read.vip.internal:8080"
    offer(services, old, new, third)
    for n in overlay.nodes:
        services.write(n, "[read]\nvip = read:8080\nbackup = if primary\n", "read")
    services.start()
    services.wait([new, third], read, idle=[old])
    for server, status, words in (old, "75", "cannot tell: odd"), (new, "1", "fails: odd"):
        (server.dir / "status").write_text(status)
        assert f"{server.address}:8080 listens" in wait_problem(third, "primary-unclear")["text"]
        assert words in one_line(vipctl(third, "primary"))
        wait_used(overlay.nodes, old)
        (server.dir / "status").unlink()
        wait_until(lambda: third.get("/v1/status")["summary"] == "OK", "the warning ends")

    # As a MariaDB that is only made read-only. The third may still follow it.
    (old.dir / "status").write_text("1")
    (new.dir / "primary").touch()
    wait_used(overlay.nodes, new)
    wait_until(lambda: services.backends(new, read)[third.address] == 0, "the third gets no reads")
    (old.dir / "status").write_text("76")
    services.wait([old, third], read, idle=[new])


@pytest.mark.overlay(nodes=2)
def test_the_advice_ends_the_drain_of_a_primarys_node(overlay, services):
    one, two = overlay.nodes
    offer(services, one)
    services.start()
    wait_used(overlay.nodes, one)
    vipctl(one, "drain", "--force", status=0)
    advice = wait_problem(two, "primary-missing")["fix"].split(";")[0]
    assert f"{advice} ends that" in one_line(vipctl(two, "undrain", f"{one.address}:8080"))
    vipctl(two, *advice.split()[1:], status=0)
    wait_used(overlay.nodes, one)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("then", ["fails for a while", "is replaced"])
def test_a_promotion_counts_after_a_check_that_told_its_run(overlay, services, then):
    old, new = overlay.nodes

    def write(node, before=""):
        services.write(node, f"[db]\nvip = db:8080\nprimary = yes\ncheck = {before}/bin/test -e {node.dir}/primary\n")

    (old.dir / "primary").touch()
    write(old)
    write(new, f"/bin/test -e {new.dir}/broken && exit 1; echo run=1; ")
    services.start()
    wait_used(overlay.nodes, old)
    time.sleep(5)  # three failures make it a standby
    if then == "is replaced":
        write(new)
    (new.dir / "broken").touch()
    time.sleep(6)
    (new.dir / "primary").touch()
    (new.dir / "broken").unlink()
    wait_problem(new, "several-primaries")
    time.sleep(1)  # in which it would be barred
    (old.dir / "primary").unlink()
    wait_used(overlay.nodes, new)
