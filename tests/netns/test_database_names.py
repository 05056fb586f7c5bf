# SPDX-License-Identifier: GPL-2.0-or-later
"""What the recipes of docs/sources/databases.md need of service files: checks of another port, and a name for the
replicas."""
import contextlib
import signal
import subprocess
import time

import pytest
from cluster import HELLOWORLD, wait_until
from services import Services
from vipctl import stdout_line, vipctl


@pytest.fixture
def services(overlay):
    return Services(overlay)


@contextlib.contextmanager
def answering(node, *endpoints):
    listen = [word for endpoint in endpoints for word in ("-listen", endpoint)]
    with subprocess.Popen(["nsenter", f"--net=/run/netns/{node.netns}", HELLOWORLD, *listen]) as server:
        try:
            yield
        finally:
            server.kill()


def offer(node, *args):
    done = vipctl(node, "offer", *args, "--port=8080", f"--dir={node.dir}/offers")
    assert done.returncode == 0, done


def wait_says(node, words, *command):
    def says():
        assert words in stdout_line(vipctl(node, *command))
        return True
    wait_until(says, f"vipctl {command[0]} says it")


@pytest.mark.overlay(nodes=2)
def test_a_check_asks_another_port_of_the_backends_host(overlay, services):
    one, machine = overlay.nodes
    passing = {"loopback": "http://localhost:8001/primary", "node": "http://localhost:8002/primary",
               "all": "http://127.0.0.1:8003/primary", "named": f"http://{one.address}:8002/", "tcp": "tcp:8001"}
    failing = {"closed": "tcp:8004", "not-loopback": f"http://{one.address}:8001/"}
    sections = {name: f"check = {check}" for name, check in (passing | failing).items()}
    sections["far"] = f"check = http://localhost:8004/\naddress = {machine.address}"
    sections["not-near"] = f"check = http://localhost:8003/\naddress = {machine.address}"
    services.write(one, "".join(f"[{name}]\nvip = {name}:80\nport = 8080\n{text}\n" for name, text in sections.items()))
    with answering(one, "127.0.0.1:8001", f"{one.address}:8002", "0.0.0.0:8003"), answering(machine, ":8004"):
        services.start(one, contacts=one.address)
        offer(one, "offered:80", "--check=http://localhost:8001/primary")
        for name in [*passing, "offered"]:
            services.wait([one], f"{name}.vip.internal:80", [one])
        services.wait([machine], "far.vip.internal:80", [one])
        for name, port in ("closed", 8004), ("not-loopback", 8001), ("not-near", 8003):
            wait_says(one, f"port {port}: Connection refused", "why", f"{name}.vip.internal")


@pytest.mark.overlay(nodes=2)
def test_why_names_a_primary_that_listens_only_on_loopback(overlay, services):
    """As a database does that has started before its link was up."""
    one = overlay.nodes[0]
    services.write(one, "[db]\nvip = db:8001\nprimary = yes\ncheck = http:/\n[web]\nvip = web:8001\ncheck = http:/\n")
    with answering(one, ":8001"):
        services.start()
        services.wait([one], "db.vip.internal:8001")
    with answering(one, "127.0.0.1:8001"):
        for node in overlay.nodes:
            wait_says(node, "listens only at 127.0.0.1", "why", "web.vip.internal")
            wait_says(node, f"its primary {one.address}:8001 listens on 127.0.0.1 only", "why", "db.vip.internal")
            for name in "web", "db":
                wait_says(node, f"listen on its host's address {one.address};", "why", f"{name}.vip.internal")


@pytest.mark.overlay(nodes=1, ipv6="yes", node_address6="fd00:9::1")
def test_why_names_loopback_for_a_primary_whose_port_of_ipv6_is_not_known(overlay, services):
    """No link has the node's IPv6 address yet, so only the port of IPv4 counts as closed."""
    [one] = overlay.nodes
    services.write(one, "[db]\nvip = db:8001\nprimary = yes\ncheck = http:/\n")
    with answering(one, ":8001"):
        services.start()
        wait_until(lambda: services.backends(one, "db.vip.internal:8001").get(one.address), "it is the primary")
    with answering(one, "127.0.0.1:8001"):
        wait_says(one, "Connection refused. It listens on 127.0.0.1, but not at its IPv4 address", "why", "db")


@pytest.mark.overlay(nodes=1)
def test_a_check_with_an_interval_runs_early_only_for_a_reason(overlay, services):
    one = overlay.nodes[0]
    runs, sick = one.dir / "runs", one.dir / "sick"
    text = f"[web]\nvip = web:8001\ncheck = /bin/echo >>{runs} && test ! -e {sick}\n"

    def wait_runs(n, why):
        runs.write_text("")
        wait_until(lambda: len(runs.read_text()) >= n, why)

    def is_quiet():
        runs.write_text("")
        time.sleep(2.5)
        return not runs.read_text()
    services.write(one, text + "check_interval = 1h\n")
    with answering(one, ":8001"):
        services.start()
        services.wait([one], "web.vip.internal:8001")
        wait_until(is_quiet, "the check rests")
        sick.touch()
    wait_says(one, "has stopped listening", "why", "web.vip.internal")
    with answering(one, ":8001"):
        wait_runs(2, "a reopened port is checked until it passes")
        sick.unlink()
        wait_until(lambda: one.get("/v1/table")[0]["verdict"] == "ok", "the check passes")
        services.write(one, text)
        wait_runs(1, "a shorter interval counts at once")


def names(node):
    return ("[write]\nvip = write:80\nport = 8080\nprimary = yes\n"
            f"check = /usr/bin/test -e {node.dir}/primary || exit 76\n"
            "[read]\nvip = read:80\nport = 8080\nbackup = if primary\n")


def wait_reads(services, *servers):
    services.wait(servers, "read.vip.internal:80", idle=services.overlay.others(*servers))


def wait_ok(overlay):
    for n in overlay.nodes:
        wait_until(lambda n=n: [v["verdict"] for v in n.get("/v1/table")] == ["ok", "ok"], f"{n} finds both names ok")


@pytest.mark.quick
@pytest.mark.overlay(nodes=3)
def test_a_name_leads_to_the_replicas(overlay, services):
    one, two, three = overlay.nodes
    (one.dir / "primary").touch()
    for n in overlay.nodes:
        services.write(n, names(n))
    services.start()
    wait_reads(services, two, three)
    wait_ok(overlay)

    since = time.monotonic()
    for n in one, two:
        n.stop(signal.SIGTERM if n is one else signal.SIGKILL)
        services.start(n)
    wait_reads(services, two, three)
    wait_ok(overlay)
    assert not [text for t, text in three.steps() if t >= since and "destination" in text]

    (one.dir / "primary").rename(two.dir / "primary")
    wait_reads(services, one, three)
    vipctl(one, "drain", f"{three.address}:8080")
    wait_reads(services, one)
    vipctl(one, "drain", ":8080")
    wait_reads(services, two)
    for backend in f"{three.address}:8080", ":8080":
        vipctl(one, "undrain", backend)
    overlay.close_ports(one, three)
    wait_reads(services, two)
    overlay.open_ports(one, three)
    wait_reads(services, one, three)
    wait_ok(overlay)


@pytest.mark.overlay(nodes=1)
def test_if_primary_needs_a_primary_in_any_file(overlay, services):
    (one,) = overlay.nodes
    services.write(one, "[other]\nvip = other:8081\nprimary = yes\ncheck = tcp\n"
                   "[read]\nvip = read:8080\nbackup = if primary\n")
    services.start()
    mistake = "redis.conf:7: backup = if primary needs another section with primary = yes for port 8080"
    wait_says(one, mistake, "status")
    wait_until(lambda: [v["port"] for v in one.get("/v1/table") or []] == [8081], "only the other one is offered")
    offer(one, "write:80", "--primary", "--check=tcp")
    offer(one, "second:80", "--backup=if-primary")
    for vip in "read.vip.internal:8080", "second.vip.internal:80":
        services.wait([one], vip)
    assert "redis.conf" not in vipctl(one, "status").stdout


@pytest.mark.overlay(nodes=1)
def test_a_check_does_not_stumble_over_a_locked_home(overlay, services):
    """As in vipd's unit. The command looks for its home as libpq does."""
    (one,) = overlay.nodes
    services.write(one, "[db]\nvip = db:8080\ncheck = /bin/cat ${HOME:-~root}/.postgresql/postgresql.crt\n")
    locked = 'mount -t tmpfs -o mode=0 none ~root && exec setpriv --bounding-set=-dac_override,-dac_read_search "$@"'
    services.start(before=["unshare", "--mount", "sh", "-c", locked, "sh"])
    wait_says(one, "postgresql.crt: No such file", "why", "db.vip.internal")


@pytest.mark.overlay(nodes=2)
def test_a_mistyped_check_does_not_pass_for_a_standby(overlay, services):
    one, two = overlay.nodes
    program = two.dir / "pqsl"
    for n, check in (one, "/bin/echo f"), (two, program):
        services.write(n, f"[db]\nvip = db:8080\nprimary = yes\ncheck = {check} | grep -qx f\n")
    services.start()
    wait_says(two, f"the check of service db cannot run {program}: No such file", "status")
    wait_until(lambda: "check-program" in [p["id"] for p in one.get("/v1/status")["cluster"]["problems"]], "it is told")
    wait_says(two, f"is a standby, because its check fails: /bin/sh: 1: {program}: not found", "why", "db:8080")
    program.symlink_to("/bin/true")
    wait_until(lambda: two.get("/v1/status")["summary"] == "OK", "the warning ends")


@pytest.mark.overlay(nodes=2)
def test_a_family_in_which_only_a_standby_listens_is_unused(overlay, services):
    one, two = overlay.nodes
    for n in overlay.nodes:
        n.run(f"ip address add fd00:9::{n.number + 1}/64 dev eth0 nodad")
        services.write(n, f"[db]\nvip = db:8080\nprimary = yes\ncheck = /usr/bin/test -e {n.dir}/primary || exit 76\n")

    def wait(verdict_of_six):
        def agrees(node):
            assert [v["verdict"] for v in node.ask("/v1/table") or []] == ["ok", verdict_of_six]
            assert bool(node.run("dig +short @127.0.0.61 AAAA db.vip.internal").stdout) == (verdict_of_six == "ok")
            return node.get("/v1/status")["summary"] == "OK"
        for n in overlay.nodes:
            wait_until(lambda n=n: agrees(n), f"on {n} the VIP of IPv6 is {verdict_of_six}")
    (two.dir / "primary").touch()
    with answering(two, f"[fd00:9::{two.number + 1}]:8080"):
        services.start(ipv6="yes")
        wait("ok")
        (two.dir / "primary").rename(one.dir / "primary")
        wait_says(two, "it is a standby", "why", f"{two.address}:8080")
        wait("unused")
        wait_says(one, "no primary listens on IPv6", "why", "--all", "db:8080")
