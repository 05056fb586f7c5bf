# SPDX-License-Identifier: GPL-2.0-or-later
"""A node that should be part of a cluster, and is not: `vipctl status` says so, with the cause."""
import signal
import subprocess
import sys
import time

import pytest
from overlay import PORT, wait_until
from vipctl import vipctl

# With a table from Mesos, nodes would find each other as its agents.
WITHOUT_MESOS = {"source": None, "services_dir": "", "offers_dir": ""}
# Keeps the overlay's port until its input ends. With a text, it sends that to each client.
SQUATTER = """
import select, socket, sys
server, clients = socket.create_server(("", int(sys.argv[1]))), []
print(flush=True)
while sys.stdin not in select.select([server, sys.stdin], [], [])[0]:
    clients.append(server.accept()[0])
    clients[-1].sendall(sys.argv[2].encode())
"""


def squat(node, text=""):
    command = ["nsenter", f"--net=/run/netns/{node.netns}", sys.executable, "-c", SQUATTER, str(PORT), text]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    process.stdout.readline()
    return process


def status(node):
    return wait_until(lambda: node.ask("/v1/status"), f"{node} answers")


def wait_state(node, state, cause=None):
    def has_it():
        found = status(node)
        assert (found["overlay"]["join"]["state"], found["overlay"]["join"]["cause"]) == (state, cause)
        return found
    return wait_until(has_it, f"{node} is {state} ({cause})", 30)


def wait_ok(node):
    wait_until(lambda: status(node)["verdict"] == "ok", f"all is well on {node}", 30)


def check_not_joined(node, cause, *words):
    wait_state(node, "not-joined", cause)
    done = vipctl(node, "status")
    line = done.stdout.splitlines()[0]
    assert done.returncode == 1 and line.startswith("PROBLEM: ") and "not joined: " in line, line
    assert [w for w in words if w not in line] == [], line


def metrics(node):
    return subprocess.run(["curl", "-sS", "--unix-socket", node.socket, "http://localhost/metrics"], text=True,
                          check=True, capture_output=True).stdout


def lines(node, text):
    return [line for line in node.log.read_text().splitlines() if text in line]


@pytest.mark.quick
@pytest.mark.overlay(nodes=13, **WITHOUT_MESOS)
def test_each_cause_is_named(overlay):
    (first, keyless, bad_file, wrong_key, wrong_name, taken, blocked, refused, without_vipd, misled, other_program,
     waiting, mute) = overlay.nodes
    other_key = overlay.write_keys([overlay.new_key()], overlay.dir / "other")
    overlay.drop(f"iifname p{blocked.number} tcp dport {PORT}")
    with squat(taken), squat(other_program, "220 this is a mail server\r\n" * 5), squat(mute):
        first.start(contacts=first.address)
        wait_state(first, "alone")
        keyless.start(contacts=first.address, key_file=overlay.dir / "none")
        bad_file.start(contacts=first.address, key_file=overlay.write_keys(["secret"], overlay.dir / "bad"))
        wrong_key.start(contacts=first.address, key_file=other_key)
        wrong_name.start(contacts=first.address, cluster="other")
        overlay.start([taken, blocked], contacts=first.address)
        refused.start(contacts=without_vipd.address)
        misled.start(contacts=other_program.address)
        waiting.start(contacts=mute.address)

        check_not_joined(keyless, "no-key", str(overlay.dir / "none"), "copy")
        check_not_joined(bad_file, "bad-key-file", f"{overlay.dir / 'bad'}:1: not a key")
        check_not_joined(wrong_key, "rejected", first.address, "another key or cluster name")
        check_not_joined(wrong_name, "rejected", first.address, "another key or cluster name")
        check_not_joined(taken, "port-taken", f"port {PORT} is taken")
        check_not_joined(blocked, "no-answer", first.address, f"port {PORT}", "firewall")
        check_not_joined(refused, "no-vipd", without_vipd.address, "start vipd")
        check_not_joined(misled, "other-program", other_program.address)
        check_not_joined(waiting, "stalled", mute.address)
    assert "\nvipd_overlay_not_joined 1\n" in metrics(keyless)
    assert "\nvipd_overlay_not_joined 0\n" in metrics(first)

    # Both sides have logged it, once, although the two have tried again and again.
    for node in (wrong_key, wrong_name):
        assert node.links()["transport"]["handshakes_failed"] > 2
        assert len(lines(node, f"overlay: {first.address} rejects this node")) == 1
        assert len(lines(first, f"overlay: rejected {node.address}: it has another")) == 1
    assert lines(first, f"rejected {wrong_name.address}: it has another cluster name")

    # The advice helps.
    overlay.write_keys([overlay.key_file.read_text()], other_key)
    overlay.write_keys([overlay.key_file.read_text()], overlay.dir / "none")
    overlay.heal()
    for node in (wrong_key, keyless):
        node.send(signal.SIGHUP)
    for node in (wrong_key, keyless, blocked, taken):
        wait_state(node, "joined")
    assert "\nvipd_overlay_not_joined 0\n" in metrics(keyless)


@pytest.mark.overlay(nodes=4, **WITHOUT_MESOS)
def test_nodes_that_call_each_other_know_whether_key_or_name_differs(overlay):
    a, b, c, d = overlay.nodes
    # Every packet names its key by one byte, so one key in 256 looks like the cluster's.
    a.start(contacts=b.address, key_file=overlay.write_keys(["01" * 32], overlay.dir / "one"))
    b.start(contacts=a.address, key_file=overlay.write_keys(["02" * 32], overlay.dir / "two"))
    c.start(contacts=d.address)
    d.start(contacts=c.address, cluster="other")
    while (found := status(a))["overlay"]["join"]["state"] == "joining":
        assert found["verdict"] != "ok" and "joining" in found["summary"]
        time.sleep(0.1)
    check_not_joined(a, "other-key", f"{b.address}: another key")
    check_not_joined(d, "other-cluster", f"{c.address}: another cluster name")
    assert lines(b, f"rejected {a.address}: it has another key")


@pytest.mark.overlay(nodes=4, **WITHOUT_MESOS)
def test_who_has_to_join(overlay):
    first, second, by_itself, keyless = overlay.nodes
    by_itself.start(contacts=None)
    keyless.start(contacts=None, key_file=overlay.dir / "none", source=f"file:{overlay.document}")
    overlay.start([first, second], contacts=first.address)
    wait_state(first, "joined")
    for node in (by_itself, keyless):
        wait_state(node, "alone")
    wait_ok(by_itself)
    wait_until(lambda: [p["id"] for p in status(keyless)["problems"]["list"]] == ["no-key"], "only the key is missing")

    # The first one has no contact but itself. It remembers the second one at once, also without a clean end.
    members = first.dir / "members"
    wait_until(lambda: members.exists() and second.address in members.read_text(), "the member is on disk", 15)
    first.stop(signal.SIGKILL)
    overlay.cut(second)
    first.start(contacts=first.address)
    check_not_joined(first, "no-answer", second.address)

    # A node that had joined only warns.
    wait_until(lambda: status(second)["problems"]["warnings"], "the second one misses the first one", 30)
    found = wait_state(second, "joined")
    assert found["problems"]["others"] == []
