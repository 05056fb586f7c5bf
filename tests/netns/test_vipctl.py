# SPDX-License-Identifier: GPL-2.0-or-later
"""Every command of vipctl against a live vipd, for people and for programs, and without one."""
import json
import os
import re
import signal
import subprocess
import time

import pytest
from cluster import LARGE_PATIENCE
from masters import Masters
from overlay import REPO, VIPCTL, wait_until
from timing import TooSlow, in_time

# What a command that needs more is given; each of the others runs without arguments.
ARGUMENTS = {"vip": ["9.9.9.9"], "why": ["9.9.9.9:80"], "table": ["--state={document}"], "watch": ["--once"],
             "top": ["--once"], "flush": ["--yes"], "pool": ["list"], "expose": ["1.2.3.4:80", "--on=0.0.0.0:80"],
             "forget": ["10.9.0.2"], "unexpose": ["shop.example.com"], "wait": [":8080"]}
# They need no vipd.
OFFLINE = {"keygen", "table", "version", "doctor", "offer", "withdraw"}
# One JSON document a line.
LINES = {"watch", "events"}
# They are for the host's own vipd.
SETUP = {"init", "join", "token"}


def commands():
    """Those that can ask a test's vipd."""
    text = subprocess.run([VIPCTL, "--help"], text=True, check=True, stdout=subprocess.PIPE).stdout
    return [c for c in re.findall(r"^  ([a-z]+) ", text, re.M) if c not in SETUP]


@pytest.fixture
def node(overlay):
    overlay.start()
    node = overlay.nodes[0]
    wait_until(lambda: node.ask("/v1/table"), "it has a table")
    return node


def run(node, *args, socket=None):
    return subprocess.run(["nsenter", f"--net=/run/netns/{node.netns}", str(VIPCTL), f"--socket={socket or node.socket}",
                           *args], text=True, capture_output=True, timeout=60)


def words(command, overlay):
    return [command] + [a.format(document=overlay.document) for a in ARGUMENTS.get(command, [])]


@pytest.mark.quick
@pytest.mark.overlay(nodes=2)
def test_every_command_in_both_forms(overlay, node):
    overlay.wait_all_up()
    silent = {"offer", "withdraw"}  # as cp and rm are
    once = {"expose", "unexpose", "forget"}  # the second time there is such a pool, or no such node
    with_docker = {"rollout"}  # test_rollout.py has both of its forms
    for command in [c for c in commands() if c not in silent | once | with_docker | {"flush"}] + ["flush"]:
        # What is so at one moment may be otherwise at the next, so both forms are asked until they agree.
        text, for_programs = wait_until(
            lambda c=command: (r := (run(node, *words(c, overlay)), run(node, *words(c, overlay), "--json")))
            and r[0].returncode == r[1].returncode and r, f"{command} has one exit status")
        assert text.returncode in (0, 1) and "vipctl: " not in text.stderr, (command, text)
        assert text.stdout or command == "diff", command
        assert not any(line != line.rstrip() for line in text.stdout.splitlines()), (command, text.stdout)
        documents = for_programs.stdout.splitlines() if command in LINES else [for_programs.stdout]
        for document in documents:
            json.loads(document)


def test_another_socket_keeps_commands_from_the_hosts_files():
    for command in SETUP:
        done = subprocess.run(["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /etc && "$@"; ls /etc', "sh",
                               VIPCTL, "--socket=/tmp/other.sock", command], text=True, capture_output=True)
        assert "leave out --socket" in done.stderr and not done.stdout, done


@pytest.mark.overlay(nodes=1)
def test_every_command_without_a_vipd(overlay):
    [node] = overlay.nodes
    for command in set(commands()) - OFFLINE - {"flush"}:  # that one then calls vipd itself
        done = run(node, *words(command, overlay))
        assert done.returncode == 2 and not done.stdout, (command, done)
        assert "vipd does not answer" in done.stderr and "vipctl doctor" in done.stderr, (command, done)


@pytest.mark.overlay(nodes=2)
def test_one_verdict_everywhere(overlay, node):
    """Backends that cannot be used make the VIP degraded, and then down, in every command and its exit status."""
    other = overlay.nodes[1]
    overlay.wait_all_up()

    def shown(verdict, status, summary):
        def look():
            s = node.get("/v1/status")
            assert re.search(summary, s["summary"]), s["summary"]
            assert s["problems"]["vips"] == 1 and s["problems"]["down"] == (verdict == "down")
            for command in ("status", "vips", "vip"):
                done = run(node, *words(command, overlay))
                assert done.returncode == status, done
                assert verdict in done.stdout or command == "status", done
            assert re.search(summary, run(node, "status").stdout.splitlines()[0])
            [vip] = json.loads(run(node, "vips", "--json").stdout)
            assert vip["verdict"] == verdict and (vip["reason"] is None) == (verdict == "ok"), vip
            doctor = json.loads(run(node, "doctor", "--json").stdout)["findings"]
            assert {f["severity"] for f in doctor if f["check"] == "vips"} >= {"error" if verdict == "down" else "ok"}
            metrics = node.run(["curl", "-sS", "--unix-socket", str(node.socket), "http://vipd/metrics"]).stdout
            assert f'vipd_vips{{verdict="{verdict}"}} 1\n' in metrics
            return True
        wait_until(look, f"the VIP is {verdict}", interval=0.3)
    shown("ok", 0, r"^OK$")
    overlay.close_ports(other)
    shown("degraded", 0, r"^OK; 1 of 1 VIP is degraded: 9\.9\.9\.9:80$")
    overlay.close_ports(node)
    shown("down", 1, r"^PROBLEM: 1 of 1 VIP is down: 9\.9\.9\.9:80$")
    overlay.open_ports(node, other)
    shown("ok", 0, r"^OK$")
    overlay.cut(other)  # a dead node's backend does not count
    shown("degraded", 0, rf"^WARNING: 1 node is down: {re.escape(other.address)}; 1 of 1 VIP is degraded: 9\.9\.9\.9:80$")


@pytest.mark.overlay(nodes=1)
def test_names_that_people_know(overlay, node):
    """One of many VIPs is found by each of its names; of several there is a short list."""
    def task(i):
        return {"id": f"team_svc-{i}.instance-{i}", "name": f"svc-{i}", "framework_id": "f", "slave_id": "s0",
                "state": "TASK_RUNNING", "discovery": {"ports": {"ports": [{
                    "number": 9000 + i, "protocol": "tcp", "labels": {"labels": [
                        {"key": "VIP_0", "value": f"/team/svc-{i}:80"}, {"key": "network-scope", "value": "host"}]}}]}},
                "statuses": [{"state": "TASK_RUNNING", "timestamp": 1.0, "container_status": {
                    "network_infos": [{"ip_addresses": [{"ip_address": node.address}]}]}}]}
    overlay.write_document(task(i) for i in range(30))
    wait_until(lambda: node.get("/v1/status")["table"]["vips"] == 31, "they are in the table")
    name = "teamsvc-7.marathon.l4lb.thisdcos.directory:80"
    for known in ("/team/svc-7:80", "/team/svc-7", "team_svc-7.instance-7", "teamsvc-7.marathon", "svc-7"):
        assert run(node, "vip", known).stdout.startswith(f"{name} ("), known
        assert [v["vip"] for v in json.loads(run(node, "vips", known, "--json").stdout)] == [name]
        assert [b["vip"] for b in json.loads(run(node, "backends", known, "--json").stdout)] == [name]
        assert len(json.loads(run(node, "why", known, "--json").stdout)) == 1
    listed = run(node, "vip", "svc-1").stdout.splitlines()
    assert len(listed) == 12 and "teamsvc-19" in listed[-1], listed  # after 1 and 10 to 18
    assert len(run(node, "why", "svc").stdout.splitlines()) == 22
    hostname = subprocess.run(["hostname"], text=True, check=True, stdout=subprocess.PIPE).stdout.strip()
    for host in (node.address, "localhost", hostname):
        assert len(json.loads(run(node, "backends", host, "--json").stdout)) == 31, host
    assert run(node, "backends", "10.9.0.77").stdout == "There are no backends.\n"
    assert "no VIP, backend or node has the name nope" in run(node, "vip", "nope").stderr


@pytest.mark.overlay(nodes=3)
def test_a_bad_label_is_explained_on_every_node(overlay):
    """Only the publisher reads Mesos' documents; it tells the others what it left out."""
    with Masters(overlay, 1) as m:
        first, other = overlay.nodes[0], overlay.nodes[2]
        m.lead(first)
        m.document = m.make_document(1)
        m.document["frameworks"][0]["tasks"].append(m.task("bad", 1, "/web:99999"))
        m.lead(first)
        overlay.start(**m.options)
        m.wait_modes(first)
        for node in (first, other):
            for what in ("/web:99999", "/web", "bad"):
                [trace] = wait_until(lambda n=node, w=what: (t := json.loads(run(n, "why", w, "--json").stdout))
                                     and t[0]["kind"] == "rejected" and t, f"{node} knows {what}")
                assert "99999" in trace["problem"] and trace["fix"]
            assert "task bad, VIP_0 = /web:99999" in run(node, "status").stdout
            tasks = run(node, "tasks")
            assert tasks.returncode == 1 and "5 running tasks" in tasks.stdout and "1 malformed label" in tasks.stdout
        # Mended, it is forgotten everywhere.
        m.set_truth(2)
        wait_until(lambda: run(other, "tasks").returncode == 0, "nothing is left out")


@pytest.mark.overlay(nodes=1)
def test_bad_usage_is_told_with_what_was_meant(overlay, node):
    def told(*args, status=2):
        done = run(node, *args)
        assert done.returncode == status and not done.stdout, (args, done)
        return done.stderr
    assert "did you mean status?" in told("statsu")
    assert "did you mean --once?" in told("watch", "--onec")
    assert "Usage: vipctl vip " in told("vip")
    assert "Usage: vipctl diff" in told("diff", "x")
    assert "auto, always or never" in told("--color=maybe", "status")
    assert "needs a value" in told("status", "--socket")
    assert "vipctl top --help" in told("top", "--sort=foo") and "vipctl watch --help" in told("watch", "--last=x")
    assert "did you mean" not in told("foo")  # top has one letter of it
    assert "did you mean 9.9.9.9:80?" in told("vip", "9.9.9.8:80", status=1)
    assert "Usage: vipctl [OPTION]" in told()
    done = run(node, "why", "9.9.8.9:80")
    assert done.returncode == 1 and "did you mean 9.9.9.9:80?" in done.stderr


@pytest.mark.overlay(nodes=1)
def test_completion_knows_what_is_there(overlay, node):
    def complete(line):
        script = f"""
            PATH={VIPCTL.parent}:$PATH
            source {REPO}/tools/vipctl/vipctl.bash
            COMP_LINE={line!r} COMP_POINT={len(line)} COMP_WORDS=($COMP_LINE '') COMP_CWORD=2
            _vipctl && printf '%s\\n' "${{COMPREPLY[@]}}"
        """
        return subprocess.run(["nsenter", f"--net=/run/netns/{node.netns}", "bash", "--norc", "-c", script], text=True,
                              check=True, stdout=subprocess.PIPE).stdout.split()
    vipctl = f"vipctl --socket={node.socket}"
    run(node, "expose", "9.9.9.9:80", "--https=shop.example.com")
    for line, words in [("vip ", ["9.9.9.9", "9.9.9.9:80"]), ("why 9.9.9.9:", ["80"]), ("why t", ["t0"]),
                        ("backends 10", [node.address]), ("expose ", ["9.9.9.9:80"]),
                        ("unexpose ", ["shop.example.com"])]:
        # It gives vipd a second, which a busy machine may not have.
        wait_until(lambda l=line, w=words: complete(f"{vipctl} {l}") == w, f"{line!r} is completed")
    node.stop()
    assert complete(f"{vipctl} vip ") == []


@pytest.mark.long
@pytest.mark.overlay(nodes=1)
def test_a_long_listing_lets_others_ask(overlay, node):
    """`vipctl vip` reads the whole table: 130 tasks with 1,000 labels each, which once held vipd until all was written."""
    node.stop()
    node.start(log_level="notice")
    overlay.write_document([
        {"id": f"many{i}", "name": "many", "framework_id": "f", "slave_id": "s0", "state": "TASK_RUNNING",
         "discovery": {"ports": {"ports": [{"number": 10000 + i, "protocol": "tcp", "labels": {"labels": [
             {"key": "network-scope", "value": "host"}] + [{"key": f"VIP_{k}", "value": f"/many{k}:80"}
                                                           for k in range(1000)]}}]}},
         "statuses": [{"state": "TASK_RUNNING", "timestamp": 1.0, "container_status": {
             "network_infos": [{"ip_addresses": [{"ip_address": node.address}]}]}}]} for i in range(130)])
    wait_until(lambda: (node.ask("/v1/status") or {}).get("table", {}).get("backends", 0) > 130000, "they are in the table",
               LARGE_PATIENCE)

    def share():
        """Of the time that a listing takes: the longest that another client waits meanwhile."""
        began, longest = time.monotonic(), 0
        listing = subprocess.Popen(["curl", "-sS", "-o", "/dev/null", "--unix-socket", node.socket,
                                    "http://vipd/v1/table?fresh=1"])
        while listing.poll() is None:
            asked = time.monotonic()
            node.get("/v1/nodes")
            longest = max(longest, time.monotonic() - asked)
        return longest / (time.monotonic() - began)
    shares = [share() for _ in range(2)]  # the least, for a busy machine may keep anyone waiting
    print(f"others wait {100 * min(shares):.0f} % of the time")
    if min(shares) >= 0.5:
        raise TooSlow(f"others wait for {min(shares):.0%} of a listing's time")
    [vip] = json.loads(run(node, "vip", "many7.marathon", "--json").stdout)
    assert len(vip["backends"]) == 130


@pytest.mark.overlay(nodes=1)
def test_another_tasks_name_does_not_drive_the_terminal(overlay, node):
    bad = "\x1b\x9b\u202e"  # ESC; the same in one character; what comes is written backwards
    task = {"id": f"evil{bad}[2J", "name": "evil", "framework_id": "f", "slave_id": "s0", "state": "TASK_RUNNING",
            "discovery": {"ports": {"ports": [{"number": 1, "protocol": "tcp", "labels": {"labels": [
                {"key": "VIP_0", "value": "\x1b[31m/x:99999"}]}}]}}}
    overlay.write_document([task])
    wait_until(lambda: node.get("/v1/status")["table"]["rejected"], "the task is seen")
    table = ["table", "--state", str(overlay.document)]
    for command in (["status"], ["why", "evil"], ["doctor"], table):
        for form in ([], ["--json"]):
            done = run(node, *command, *form)
            assert not set(bad) & set(done.stdout + done.stderr), command + form
    assert "\\u001b\\u009b\\u202e" in run(node, "status", "--json").stdout


def on_terminal(node, *args, columns=80, keys=""):
    """What vipctl writes on a terminal of this width, and its exit status."""
    code = (f"import fcntl, os, pty, struct, sys, termios\n"
            f"pid, fd = pty.fork()\n"
            f"if pid == 0:\n"
            f"    fcntl.ioctl(1, termios.TIOCSWINSZ, struct.pack('4H', 24, {columns}, 0, 0))\n"
            f"    os.execv({str(VIPCTL)!r}, {['vipctl', f'--socket={node.socket}', *args]!r})\n"
            f"os.write(fd, {keys.encode()!r})\n"
            f"def read(data):\n"
            f"    try:\n"
            f"        while piece := os.read(fd, 65536):\n"
            f"            data += piece\n"
            f"    finally:\n"
            f"        return data\n"
            f"data = read(b'')\n"
            f"status = os.waitpid(pid, 0)[1]\n"
            # A worker of the kernel passes the bytes on, so the end of the terminal can overtake the last of them.
            f"sys.stdout.write(read(data).decode())\n"
            f"sys.exit(os.waitstatus_to_exitcode(status))\n")
    return subprocess.run(["nsenter", f"--net=/run/netns/{node.netns}", "/usr/bin/python3", "-c", code], text=True,
                          stdout=subprocess.PIPE, env={**os.environ, "NO_COLOR": "1"})


@pytest.mark.overlay(nodes=2)
def test_a_narrow_terminal_cuts_names_not_addresses(overlay, node):
    """The lines of every command fit into 80 columns; what is cut says so."""
    document = json.loads(overlay.document.read_text())
    document["frameworks"][0]["tasks"][0]["id"] = "a-task-with-a-name-" + "x" * 100
    overlay.document.with_suffix(".new").write_text(json.dumps(document))
    overlay.document.with_suffix(".new").rename(overlay.document)
    wait_until(lambda: "xxx" in node.get("/v1/table")[0]["backends"][0]["task"], "the name is there")
    shown = on_terminal(node, "backends")
    lines = shown.stdout.splitlines()
    assert len(lines) == 3, (shown.returncode, lines, node.process.poll())
    assert "..." in lines[1] and f"{node.address}:8080" in lines[1], lines
    longest = max(len(line) for line in on_terminal(node, "backends", columns=300).stdout.splitlines())
    narrow = on_terminal(node, "backends", columns=longest - 109).stdout.splitlines()[1]
    assert narrow.count("...") == 1 and " a-task-... " in narrow + " ", "the task's name is cut first"
    others = {"flush", "graph", "keygen", "dashboard", "table", "watch", "events", "offer", "withdraw"}
    # Those that drain come last: after them, "why" names the task.
    for command in sorted(set(commands()) - others, key=("drain", "goodbye").__contains__):
        lines = on_terminal(node, *words(command, overlay)).stdout.splitlines()
        assert [line for line in lines if len(line) > 80] == [], command


@pytest.mark.overlay(nodes=1)
def test_flush_asks_and_resume_undoes_it(overlay, node):
    overlay.write_document([{
        "id": "own", "name": "own", "framework_id": "f", "slave_id": "s0", "state": "TASK_RUNNING",
        "discovery": {"ports": {"ports": [{"number": 8081, "protocol": "tcp", "labels": {"labels": [
            {"key": "VIP_0", "value": f"{node.address}:80"}]}}]}},
        "statuses": [{"state": "TASK_RUNNING", "timestamp": 1.0, "container_status": {
            "network_infos": [{"ip_addresses": [{"ip_address": node.address}]}]}}]}])
    services = lambda: node.get("/v1/status")["kernel"]["services"]  # noqa: E731
    wait_until(lambda: node.get("/v1/status")["table"]["refused"] == 1 and services() == 1, "one is refused")
    done = run(node, "flush")
    assert done.returncode == 1 and "--yes" in done.stderr and services() == 1
    assert on_terminal(node, "flush", keys="n\n").returncode == 1 and services() == 1
    done = on_terminal(node, "flush", keys="y\n")
    assert done.returncode == 0 and "vipctl resume" in done.stdout and services() == 0
    done = run(node, "status")
    assert done.returncode == 1 and "vipctl resume" in done.stdout.splitlines()[0]
    overlay.write_document()  # also with another table
    wait_until(lambda: node.get("/v1/status")["table"]["vips"] == 1, "it is taken")
    assert "vipctl resume" in run(node, "vips").stdout and services() == 0
    assert run(node, "resume").returncode == 0
    wait_until(lambda: services() == 1 and run(node, "status").returncode == 0, "the VIP is back")
    assert "Nothing to do" in run(node, "resume").stdout


@pytest.mark.overlay(nodes=1)
def test_refused_vips_keep_their_reason_after_a_flush(overlay, node):
    overlay.vip = f"{node.address}:80"
    overlay.write_document()
    reason = lambda: node.get("/v1/table")[0]["reason"]  # noqa: E731
    wait_until(lambda: "address of a node" in (reason() or ""), "it is refused")
    assert run(node, "flush", "--yes").returncode == 0
    assert "address of a node" in reason()
    overlay.write_document([])  # read again
    time.sleep(2)
    assert "address of a node" in reason()


@pytest.mark.overlay(nodes=1)
def test_a_vipd_that_hangs_and_one_that_only_root_may_ask(overlay, node):
    overlay.dir.chmod(0o755)
    done = subprocess.run(["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", str(VIPCTL),
                           f"--socket={node.socket}", "status"], text=True, capture_output=True)
    assert done.returncode == 2 and "only root" in done.stderr, done
    node.send(signal.SIGSTOP)
    began = time.monotonic()
    done = run(node, "status")
    took = time.monotonic() - began
    node.send(signal.SIGCONT)
    assert done.returncode == 2 and "does not answer" in done.stderr and took > 4, (took, done)
    in_time(took, 10, "vipctl gives up")


@pytest.mark.overlay(nodes=1)
def test_options_in_both_forms(overlay, node):
    assert len(run(node, "watch", "--once", "--last", "1").stdout.splitlines()) == len(
        run(node, "watch", "--once", "--last=1").stdout.splitlines()) == 1
    assert run(node, "--version").stdout == run(node, "version").stdout
    assert "vipctl top --help" in run(node, "top", "--limit").stderr
