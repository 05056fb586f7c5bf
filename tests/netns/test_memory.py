# SPDX-License-Identifier: GPL-2.0-or-later
"""What a node holds while a source does not know. These vipds have no kernel, so each start finds it empty, as after a
reboot. tests/kernel/test_memory.py has the same with connections."""
import os
import re
import signal
import subprocess
import time

import pytest
from cluster import VIPCTL, VIPD, wait_until
from masters import Masters
from port import metrics
from releases import LAST_VIPD
from services import NAME, REDIS, Services, new_boot, resolve
from timing import in_time
from vipctl import stdout_line, vipctl


@pytest.fixture
def services(overlay):
    return Services(overlay)


def states(node):
    return {s["name"]: s["state"] for s in (node.ask("/v1/status") or {}).get("sources", [])}


def wait_complete(*nodes, source="services"):
    for n in nodes:
        wait_until(lambda n=n: states(n).get(source) == "complete", f"{n} knows all of {source}")


def wait_saved(node, file, text):
    """A crash keeps what is on the disk."""
    path = node.dir / file
    wait_until(lambda: path.exists() and text in path.read_bytes(), f"{file} of {node} has {text}")


def used_since(nodes, since, backend):
    """Steps that gave this backend new connections."""
    return [(n, text) for n in nodes for t, text in n.steps() if t >= since and f"{backend} weight 1" in text]


def rcode(node, name):
    return re.search(r"status: (\w+)", node.run(["dig", "+tries=1", "@127.0.0.61", name]).stdout)[1]


# Services

@pytest.mark.quick
@pytest.mark.overlay(nodes=3)
def test_services_are_remembered_while_no_other_vipd_answers(overlay, services):
    one, two, client = overlay.nodes
    for n in (one, two):
        services.write(n, REDIS)
    services.start()
    services.wait([one, two])
    address = resolve(client, "redis.vip.internal")
    for n in (one, two):
        wait_saved(client, "known-services", n.address.encode())
    wait_saved(one, "known-services", two.address.encode())  # else it waits a while for that member
    for n in overlay.nodes:
        n.stop(signal.SIGKILL)
    # One of the hosts does not come back.
    overlay.cut(two)
    new_boot(client)
    services.start(client)
    services.wait([one], idle=[two], nodes=[client])
    assert resolve(client, "redis.vip.internal") == address
    assert re.search(r"services of other nodes come from memory, last confirmed \d+ s ago",
                     stdout_line(vipctl(client, "status")))
    assert "it comes from memory" in stdout_line(vipctl(client, "why", f"{two.address}:8080"))
    assert metrics(client.netns)['vipd_source_complete{source="services"}'] == 0
    # Nor does it get connections from a node that has only its neighbour's word.
    services.start(one)
    wait_complete(one, client)
    services.wait([one], idle=[two], nodes=[one, client])
    assert "memory" not in client.get("/v1/status")["summary"]
    # It can be forgotten, although the overlay does not know it, and stays so over a restart.
    vipctl(one, "forget", two.address, status=0)
    services.wait([one], nodes=[one, client])
    for n in (one, client):
        n.stop()
    services.start(client)
    services.wait([one], nodes=[client])


@pytest.mark.overlay(nodes=3)
def test_a_new_node_takes_over_what_its_neighbour_remembers(overlay, services):
    old, new, away = overlay.nodes
    services.write(away, REDIS)
    services.start()
    services.wait([away])
    wait_saved(old, "known-services", away.address.encode())
    for n in overlay.nodes:
        n.stop()
    for file in "known-services", "members":
        (new.dir / file).unlink(missing_ok=True)
    services.start(new)
    services.start(old)
    services.wait([away], nodes=[old, new])


@pytest.mark.overlay(nodes=4)
def test_a_large_memory_keeps_its_changes_over_a_crash_and_a_restart(overlay, services):
    *servers, client = overlay.nodes
    files = "known-services", "names"
    for k, n in enumerate(servers):
        services.write(n, "".join(f"[s{i}]\nvip = {'n' * 50}-{k}-{i}:80\nport = 8080\n" for i in range(300)), "many")
    services.start()
    for file in files:
        for k in range(len(servers)):
            wait_saved(client, file, f"-{k}-299".encode())
    services.write(servers[0], REDIS)
    services.wait(servers[:1])
    services.write(servers[0], "[late]\nvip = late:80\nport = 8080\n", "late")
    for file in files:
        wait_saved(client, f"{file}.changes", b" late")
    for n in overlay.nodes:
        n.stop(signal.SIGKILL)
    for file in files:
        with (client.dir / f"{file}.changes").open("a") as f:
            f.write("0123456789abcdef 00000100\ntorn")
    for _ in range(2):
        services.start(client)
        services.wait(servers[:1], "late.vip.internal:80", nodes=[client])
        client.stop()
        assert not [*client.dir.glob("*.damaged-*")]


@pytest.mark.overlay(nodes=2)
def test_a_damaged_memory_is_ignored_and_no_name_is_denied(overlay, services):
    one, client = overlay.nodes
    services.write(one, REDIS)
    services.write(client, "[own]\nvip = own:80\nport = 8080\n", "own")
    services.start()
    services.wait([one])
    wait_complete(client)
    for n in overlay.nodes:
        n.stop()
    file = client.dir / "known-services"
    file.write_bytes(file.read_bytes().replace(b"6379", b"6380"))
    (client.dir / "names").unlink()
    services.start(client)
    services.wait([client], "own.vip.internal:80", nodes=[client])
    assert "known-services: the file is damaged" in client.log.read_text()
    assert states(client) == {"services": "unknown"} and len(client.get("/v1/table")) == 1
    assert (rcode(client, "own.vip.internal"), rcode(client, "redis.vip.internal")) == ("NOERROR", "SERVFAIL")
    services.start(one)
    services.wait([one])
    wait_until(lambda: rcode(client, "nothing.vip.internal") == "NXDOMAIN", "it knows that there is no such name")


@pytest.mark.overlay(nodes=4)
def test_what_was_withdrawn_does_not_come_back(overlay, services):
    stays, withdraws, rebooted, away = overlay.nodes
    for n in (stays, withdraws):
        services.write(n, REDIS)
    services.start()
    wait_until((rebooted.dir / "offers").exists, "vipd has started")
    subprocess.run([VIPCTL, "offer", "redis:6379", "--port=8080", f"--dir={rebooted.dir}/offers"], check=True)
    services.wait([stays, withdraws, rebooted])
    wait_complete(away)
    away.stop()
    services.remove(withdraws)
    # An offer ends with a reboot.
    rebooted.stop()
    for file in (rebooted.dir / "offers").iterdir():
        file.unlink()
    new_boot(rebooted)
    services.start(rebooted)
    services.wait([stays], nodes=[stays, withdraws, rebooted], timeout=10)
    # Only one disk knows it now.
    for n in (stays, withdraws, rebooted):
        n.stop()
    since = time.monotonic()
    services.start(away)
    services.wait([stays, withdraws, rebooted], nodes=[away])
    services.start(stays)
    wait_until(lambda: away.members().get(stays.address) == "up", "it has joined", interval=0.01)
    joined = time.monotonic()
    wait_until(lambda: [len(v["backends"]) for v in away.get("/v1/table")] == [1], "they leave", interval=0.01)
    print(f"left {time.monotonic() - joined:.3f} s after joining")
    in_time(time.monotonic() - joined, 1, "what has ended leaves after joining")
    services.wait([stays], nodes=[stays, away])
    steps = [text for t, text in stays.steps() if t >= since and "destination" in text]
    assert steps and all(f"{stays.address}:8080" in text for text in steps)


# Checks

def with_checks(services, *nodes):
    """The check of each passes while its node has a file "primary"."""
    for n in nodes:
        services.write(n, f"{REDIS}check = /bin/cat {n.dir}/primary\n")


@pytest.mark.overlay(nodes=3)
def test_no_connection_before_the_first_success(overlay, services):
    primary, replica, _ = overlay.nodes
    with_checks(services, primary, replica)
    services.start()
    services.wait([], idle=[primary, replica])
    (primary.dir / "primary").touch()
    services.wait([primary], idle=[replica])
    wait_until(lambda: f"its health check fails: /bin/cat: {replica.dir}/primary"
               in stdout_line(vipctl(primary, "why", f"{replica.address}:8080")), "why has the check's output")
    # The success holds over a restart of vipd, and ends with a reboot.
    since = time.monotonic()
    primary.stop()
    services.start(primary)
    services.wait([primary], idle=[replica])
    assert not [text for n in overlay.others(primary) for t, text in n.steps() if t >= since]
    primary.stop()
    (primary.dir / "primary").unlink()
    new_boot(primary)
    since = time.monotonic()
    services.start(primary)
    services.wait([], idle=[primary, replica])
    assert not used_since([primary], since, f"{primary.address}:8080")
    assert not used_since(overlay.nodes, 0, f"{replica.address}:8080")


@pytest.mark.overlay(nodes=4)
def test_a_failed_check_holds_whichever_vipd_stops(overlay, services):
    primary, replica, client, restarted = overlay.nodes
    with_checks(services, primary, replica)
    for n in (primary, replica):
        (n.dir / "primary").touch()
    services.start()
    services.wait([primary, replica])
    (replica.dir / "primary").unlink()
    services.wait([primary], idle=[replica])
    wait_saved(restarted, "known-services", b" bad\n")
    since = time.monotonic()
    replica.stop()
    restarted.stop(signal.SIGKILL)
    services.start(restarted, contacts=None, overlay_port=61421)  # it reaches nobody
    time.sleep(12)  # after 10 s without news a port counts as open
    services.wait([primary], idle=[replica], nodes=[primary, client, restarted])
    assert client.get("/v1/table")[0]["verdict"] == "degraded"
    services.start(replica)
    services.wait([primary], idle=[replica])
    assert not used_since([primary, client], since, f"{replica.address}:8080")
    assert not used_since([replica], since, f"{replica.address}:8080")


@pytest.mark.overlay(nodes=4, dead_confirm="1s")
def test_after_its_host_was_dead_a_backend_waits_for_its_check(overlay, services):
    one, two, *clients = overlay.nodes
    with_checks(services, one, two)
    for n in (one, two):
        (n.dir / "primary").touch()
    services.start()
    services.wait([one, two])
    overlay.cut(two)
    two.stop(signal.SIGKILL)
    for n in clients:
        wait_until(lambda n=n: n.members()[two.address] == "down", f"{two} is down for {n}")
    time.sleep(1)
    overlay.mend(two)
    for n in clients:
        wait_until(lambda n=n: n.members()[two.address] == "agentless", f"{two} is back for {n}")
    time.sleep(1)  # it has answered handshakes
    services.wait([one], idle=[two], nodes=clients)
    services.start(two)
    services.wait([one, two])


# Mistakes

@pytest.mark.overlay(nodes=2)
def test_a_mistake_keeps_what_worked(overlay, services):
    one, two = overlay.nodes
    other = "[other]\nvip = other:80\nport = 8080\n"
    services.write(one, REDIS + other)
    services.start()
    services.wait([one], "other.vip.internal:80")
    since = time.monotonic()
    services.write(one, REDIS.replace("port =", "prot ="))
    place = f'{one.dir}/services/redis.conf:3: unknown key "prot"'
    for _ in range(2):
        wait_until(lambda: place in (one.ask("/v1/status") or {}).get("summary", ""), "status names the line")
        services.wait([], "other.vip.internal:80")
        services.wait([one])
        assert one.get("/v1/status")["verdict"] == "warning"
        for command in (["doctor"], ["why", "redis.vip.internal"]):
            assert place in stdout_line(vipctl(one, *command))
        assert metrics(one.netns)[f'vipd_service_file_mistake{{file="{one.dir}/services/redis.conf",line="3"}}'] == 1
        one.stop()
        services.start(one)
    services.wait([one])
    assert not [text for t, text in two.steps() if t >= since and ":6379" in text]
    done = subprocess.run([VIPD, "--config=/dev/null", f"--services-dir={one.dir}/services", "--check-config"],
                          text=True, capture_output=True)
    assert done.returncode == 1 and done.stderr.startswith(place) and "services_dir" in done.stdout
    services.write(one, REDIS.replace("8080", "8081"))
    wait_until(lambda: [b["port"] for b in two.get("/v1/table")[0]["backends"]] == [8081], "the correction counts")
    assert one.get("/v1/status")["service_files"] == {"mistakes": [], "doubts": {}, "kept": 0}


# Mesos

@pytest.mark.parametrize("publish", ["auto", "no"], ids=["published", "polled"])
@pytest.mark.overlay(nodes=4)
def test_tasks_are_remembered_while_no_master_answers(overlay, services, publish):
    master, away, fresh, offering = overlay.nodes
    with Masters(overlay, 1) as m:
        options = {**m.options, "publish": publish, "poll_interval": "200ms"}
        m.lead(master)
        m.set_truth(1)
        services.start(master, away, offering, **options)
        m.wait_all_hold(1, [master, away, offering])
        time.sleep(1.5 * (publish == "no"))  # nodes that poll tell each other their versions once a second
        away.stop()
        m.set_truth(2)
        m.wait_all_hold(2, [master, offering])
    since = time.monotonic()
    master.stop(signal.SIGKILL)
    wait_until(lambda: m.mode(offering) == "polling", "nobody counts on the publisher any more")
    # A task has ended while it was off. By the clock its own memory is the newest.
    os.utime(away.dir / "table", (time.time() + 3600,) * 2)
    services.start(away, **options)
    wait_until(lambda: away.members().get(offering.address) == "up", "it has joined", interval=0.01)
    joined = time.monotonic()
    m.wait_all_hold(2, [away])
    print(f"left {time.monotonic() - joined:.3f} s after joining")
    in_time(time.monotonic() - joined, 1, "what has ended leaves after joining")
    # One that has no memory of its own; and services do not wait for a master.
    services.start(fresh, **options)
    m.wait_all_hold(2, [fresh])
    services.write(offering, REDIS)
    services.wait([offering], nodes=[away, fresh, offering])
    assert re.search(r"the tasks come from memory, last confirmed \d+ s ago", stdout_line(vipctl(fresh, "status")))
    wait_until(lambda: fresh.get(f"/v1/why?q={NAME}")[0]["ok"], "the masters' absence is not held against the service")
    steps = [text for n in (away, fresh, offering) for t, text in n.steps() if t >= since and ":1001" in text]
    assert not [text for text in steps if " add " in text]


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_large_table_keeps_its_changes_over_a_crash_and_a_restart(overlay, services):
    with Masters(overlay, 1) as m:
        many = [m.task(f"{i:0200}", 0, f"1.2.3.6:{2000 + i}") for i in range(400)]
        for number, file in (1, "table"), (2, "table.changes"):
            m.document = m.make_document(number)
            m.document["frameworks"][0]["tasks"] += many
            m.lead(overlay.nodes[0])
            if number == 1:
                services.start(**m.options)
                m.wait_modes(overlay.nodes[0])
            for n in overlay.nodes:
                wait_saved(n, file, f"\2n{number}".encode())
        for n in overlay.nodes:
            n.stop(signal.SIGKILL)
    for n in overlay.nodes:
        with (n.dir / "table.changes").open("a") as f:
            f.write("0123456789abcdef 00000100\ntorn")
        for _ in range(2):
            services.start(n, **m.options)
            m.wait_all_hold(2, [n])
            n.stop()
            assert not [*n.dir.glob("*.damaged-*")]


@pytest.mark.overlay(nodes=2)
def test_a_table_that_is_too_old_or_damaged_is_not_used(overlay, services):
    master, node = overlay.nodes
    with Masters(overlay, 1) as m:
        options = {**m.options, "key_file": node.dir / "none", "contacts": None, "forget_after": "1h"}
        m.lead(master)
        m.set_truth(1)
        services.start(node, **options)
        m.wait_all_hold(1, [node])
    services.write(node, REDIS)
    node.stop()
    file = node.dir / "table"
    good = file.read_bytes()
    for content, age, message in ((good, 3500, "using what it knew 35"), (good, 3700, "no master has confirmed it"),
                                  (good[:-1] + b"?", 0, "table: the file is damaged")):
        file.write_bytes(content)
        os.utime(file, (time.time() - age,) * 2)
        services.start(node, **options)
        services.wait([node], nodes=[node])
        assert message in node.log.read_text()
        assert m.holds(node) == (1 if age == 3500 else None)
        node.stop()


@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
@pytest.mark.parametrize("old_publishes", [True, False], ids=["old publishes", "new publishes"])
@pytest.mark.overlay(nodes=3)
def test_tasks_and_services_in_a_cluster_of_two_releases(overlay, services, old_publishes):
    master, old, new = overlay.nodes
    for n in (old, new):
        services.write(n, REDIS)
    services.write(new, "[never]\nvip = redis:6379\nport = 8081\ncheck = /bin/false\n", "never")
    with Masters(overlay, 1) as m:
        m.lead(master)
        m.set_truth(1)
        services.start(master, program=LAST_VIPD if old_publishes else VIPD, **m.options)
        services.start(old, program=LAST_VIPD, **m.options)
        services.start(new, **m.options)
        m.wait_modes(master)
        m.wait_all_hold(1)

        def used(n):
            return {(v["vip"], v["address"], b["address"], b["port"]) for v in n.get("/v1/table") for b in v["backends"]
                    if b["kernel_weight"]}
        wait_until(lambda: used(master) == used(old) == used(new) and len(used(old)) == 3 + 1 + 2, "all use the same")
        services.remove(old)
        wait_until(lambda: used(master) == used(old) == used(new) and len(used(old)) == 3 + 1 + 1, "one is withdrawn")
        assert not used_since(overlay.nodes, 0, f"{new.address}:8081")
        assert old.get("/v1/status")["publisher"]["malformed"] == 0
