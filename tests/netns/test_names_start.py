# SPDX-License-Identifier: GPL-2.0-or-later
"""Names while vipd starts and restarts, with a stand-in for systemd. tests/package/ and tests/systems/test_boot.py have
the real one. These vipds have no kernel, so each start finds it empty, as after a reboot."""
import contextlib
import signal
import socket
import subprocess
import sys
import time

import pytest
from cluster import REPO, wait_until
from look_ups import LookUps
from namespace import inside
from services import REDIS, Services, new_boot, resolve
from test_names import frame, query
from test_overlay_process import ACTIVATE, Store
from timing import unless_stalled

NAME = "redis.vip.internal"


class Unit:
    """Starts a node's vipd as systemd does."""

    def __init__(self, services, node):
        self.services, self.node = services, node
        self.store = Store(node.dir / "notify")
        self.environment = ["env", f"NOTIFY_SOCKET={node.dir}/notify"]

    def start(self, until="READY=1"):
        """Returns when vipd has told systemd that."""
        fds = tuple(self.store.fds.values())
        self.services.start(self.node, pass_fds=fds, before=[
            *self.environment, sys.executable, "-c", ACTIVATE, str(len(fds)), *map(str, fds)])
        if until:
            self.store.read_until(until)


@pytest.mark.quick
@pytest.mark.overlay(nodes=1)
def test_no_look_up_fails_over_a_restart(overlay):
    [node], services = overlay.nodes, Services(overlay)
    unit = Unit(services, node)
    services.write(node, REDIS)
    unit.start()
    wait_until(lambda: resolve(node, NAME), "the name resolves")
    with LookUps(node.netns, NAME) as look_ups:
        for _ in range(3):
            node.stop()
            unit.start()
    assert not look_ups.failures
    with LookUps(node.netns, NAME) as look_ups:
        node.stop(signal.SIGKILL)
        unit.start()
    assert len(look_ups.failures) <= 1, "only a connection that vipd had accepted"
    assert all(f["by"] == "SOCK_STREAM" and "Reset" in f["error"] for f in look_ups.failures)


def start_too_early(overlay):
    """Returns the unit of a vipd that puts queries for NAME off. The next one will know that name."""
    unit = Unit(Services(overlay), overlay.nodes[1])
    unit.start(until="FDNAME=tcp 127.0.0.1 62080")
    return unit


def restart_with_name(unit, how):
    unit.node.stop(how)
    unit.services.write(unit.node, REDIS)
    unit.start()


def udp_client(node):
    with inside(node.netns):
        client = socket.socket(type=socket.SOCK_DGRAM)
    client.settimeout(10)
    client.connect(("127.0.0.61", 53))
    return client


def wait_until_read(node):
    """A query for a foreign name gets its answer at once, although earlier ones wait."""
    with udp_client(node) as client:
        client.send(query("example.org"))
        client.recv(4096)


@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL], ids=["stop", "kill"])
def test_the_next_vipd_answers_the_queries_that_this_one_has_read(overlay, how):
    """They are more than a batch, with empty and oversized datagrams among them. glibc asks by TCP."""
    unit = start_too_early(overlay)
    node, conf = unit.node, unit.node.dir / "resolv.conf"
    conf.write_text("nameserver 127.0.0.61\noptions use-vc\n")
    script = f"mount --bind {conf} /etc/resolv.conf && exec timeout 20 getent -A -s dns ahostsv4 {NAME}."
    with udp_client(node) as client, udp_client(node) as odd:
        since = time.monotonic()
        for number in range(100):
            odd.send(bytes(3000 * (number % 2)))
            client.send(query(NAME, number))
        with inside(node.netns):
            glibc = subprocess.Popen(["unshare", "--mount", "sh", "-c", script])
        wait_until(lambda: node.get("/v1/status")["dns"]["accepted"], "vipd has glibc's connection")
        wait_until_read(node)
        restart_with_name(unit, how)
        status, answers = glibc.wait(), [client.recv(4096) for _ in range(100)]
    assert sorted(a[1] for a in answers) == list(range(100))
    with unless_stalled(since):
        assert all(a[7] for a in answers) and status == 0
    assert resolve(node, NAME)


@pytest.mark.overlay(nodes=2)
def test_no_query_outlives_two_crashes(overlay):
    """It may be their cause."""
    unit = start_too_early(overlay)
    with udp_client(unit.node) as client:
        client.send(query(NAME, 1))
        wait_until_read(unit.node)
        unit.node.stop(signal.SIGKILL)
        unit.start(until=None)
        wait_until_read(unit.node)
        unit.node.stop(signal.SIGKILL)
    with socket.fromfd(unit.store.fds["udp 127.0.0.61 53"], socket.AF_INET, socket.SOCK_DGRAM) as kept:
        with contextlib.suppress(BlockingIOError):
            assert kept.recv(4096) != query(NAME, 1)


def connect(node):
    with inside(node.netns):
        return socket.create_connection(("127.0.0.61", 53), 10)


def has_address(client):
    """In the next answer."""
    return client.recv(4096)[8:10] == b"\0\1"


@pytest.mark.overlay(nodes=1)
@pytest.mark.parametrize("earlier, sent", [(0, 0), (1, 10)], ids=["open", "second half read"])
def test_a_look_up_by_tcp_that_has_begun_is_answered_at_a_stop(overlay, earlier, sent):
    """The rest comes as late as a packet that was lost once."""
    [node], services, whole = overlay.nodes, Services(overlay), frame(query(NAME))
    services.write(node, REDIS)
    services.start(node)
    wait_until(lambda: resolve(node, NAME), "the name resolves")
    with connect(node) as client:
        for _ in range(earlier):
            client.sendall(whole)
            assert has_address(client)
        client.sendall(whole[:sent])
        wait_until(lambda: node.get("/v1/status")["dns"]["accepted"], "vipd has the client")
        with unless_stalled():
            node.process.terminate()
            time.sleep(0.25)
            client.sendall(whole[sent:])
            assert has_address(client)


@pytest.mark.overlay(nodes=2)
def test_it_is_ready_when_remembered_names_resolve(overlay):
    """All other hosts are off, and a service of this one is not offered again yet."""
    (server, client), services = overlay.nodes, Services(overlay)
    services.write(server, REDIS)
    services.write(client, REDIS.replace("redis", "own"), "own")
    services.start()
    addresses = wait_until(lambda: all(found := [resolve(client, n) for n in (NAME, "own.vip.internal")]) and found,
                           "both names resolve")
    wait_until(lambda: client.get("/v1/status")["sources"][0]["state"] == "complete", "the memory is worth saving")
    client.stop()
    server.stop()
    services.remove(client, "own")
    new_boot(client)
    Unit(services, client).start()
    assert client.get("/v1/status")["dns"]["known"]
    assert [resolve(client, n) for n in (NAME, "own.vip.internal")] == addresses


@pytest.mark.overlay(nodes=2)
def test_without_a_memory_it_waits_for_a_neighbour_but_not_for_long(overlay):
    (server, client), services = overlay.nodes, Services(overlay)
    services.write(server, REDIS)
    unit = Unit(services, client)
    unit.start()
    assert "status: SERVFAIL" in client.run(f"dig +tries=1 @127.0.0.61 {NAME}").stdout
    client.stop()
    services.start(server)
    wait_until(lambda: resolve(server, NAME), "the server offers it")
    with LookUps(client.netns, NAME) as look_ups:
        unit.start()
        assert client.get("/v1/status")["dns"]["names"] == 1
    assert not look_ups.failures


@pytest.mark.parametrize("unit, waits", [("DefaultDependencies=no", True), ("Before=network-pre.target", False)])
def test_the_early_rules_wait_for_nftables_unless_that_is_a_cycle(tmp_path, unit, waits):
    script = """mount -t tmpfs units /lib/systemd/system && echo "$1" >/lib/systemd/system/nftables.service &&
        sh "$2" "$3" """
    generator = REPO / "agent/systemd/vipd-generator"
    subprocess.run(["unshare", "--mount", "sh", "-c", script, "sh", unit, generator, tmp_path], check=True)
    assert ["After=nftables.service" in f.read_text() for f in tmp_path.glob("vipd-early.*/*")] == [True] * waits
