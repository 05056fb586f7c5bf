# SPDX-License-Identifier: GPL-2.0-or-later
"""vipd goes away, or is kept from running, on a host that lives: no backend leaves any kernel."""
import os
import re
import signal
import socket
import subprocess
import sys
import time

import pytest
from cluster import BUILD
from overlay import PORT, REPO, wait_until
from port import get
from timing import in_time, unless_stalled, wait_in_time

GEN_STATE = REPO / "tests" / "bench" / "gen_state.py"
STRANGER = REPO / "tests" / "lib" / "stranger.py"


def seen_as(o, node, status, timeout=5):
    for n in filter(lambda n: n.running, o.others(node)):
        wait_in_time(lambda n=n: n.members().get(node.address) == status, f"{node} is {status} for {n}", timeout,
                     interval=0.02)


def told(n, kind, node):
    """The texts of its events of this kind about the other node, without the address."""
    return [e["detail"][len(node.address) + 2:] for e in n.events()
            if e.get("kind") == kind and e["detail"].startswith(f"{node.address}: ")]


@pytest.mark.quick
@pytest.mark.overlay(nodes=12)
def test_killed_and_started(overlay):
    overlay.up()
    when = time.monotonic()
    for victim in overlay.nodes[2:5]:
        victim.stop(signal.SIGKILL)
        seen_as(overlay, victim, "agentless")
    time.sleep(3)
    overlay.start(overlay.nodes[2:5])
    overlay.wait_all_up()
    others = overlay.others(*overlay.nodes[2:5])
    overlay.assert_undisturbed(when, nodes=others)
    for n in others:
        for victim in overlay.nodes[2:5]:
            with unless_stalled(since=when):
                assert told(n, "vipd-gone", victim) == ["vipd does not run, but the host answers, so its backends stay"]
                assert len(told(n, "vipd-back", victim)) == 1
            [back] = told(n, "vipd-back", victim)
            assert 3 <= float(re.fullmatch(r"after (\d+\.\d) s", back)[1]) <= time.monotonic() - when


@pytest.mark.overlay(nodes=12)
def test_stopped_for_ten_seconds(overlay):
    overlay.up()
    when = time.monotonic()
    victim = overlay.nodes[6]
    victim.send(signal.SIGSTOP)
    seen_as(overlay, victim, "stalled", 10)
    time.sleep(max(0, when + 10 - time.monotonic()))
    victim.send(signal.SIGCONT)
    overlay.wait_all_up()
    overlay.assert_undisturbed(when)
    for n in overlay.others(victim):
        with unless_stalled(since=when):
            assert told(n, "vipd-stalled", victim) == ["vipd does not answer, but the host answers, so its backends stay"]
            assert len(told(n, "vipd-back", victim)) == 1


@pytest.mark.overlay(nodes=3)
def test_a_stopped_one_answers_any_number_of_probes(overlay):
    overlay.up()
    victim = overlay.nodes[2]
    victim.send(signal.SIGSTOP)
    done = overlay.nodes[0].run([sys.executable, str(STRANGER), "probes", "6000", victim.address], timeout=120)
    victim.send(signal.SIGCONT)
    assert done.stdout.strip() == '{"answered": 6000}'


@pytest.mark.overlay(nodes=3)
def test_a_file_of_members_that_is_none(overlay):
    """A pipe that nobody writes to, and more nonsense than is read."""
    a, b, _ = overlay.nodes
    os.mkfifo(a.dir / "members")
    (b.dir / "members").write_text("no address\n" * 1000000)
    overlay.up()
    assert all("members: the file is damaged" in n.log.read_text() for n in (a, b))
    assert (a.dir / "members.damaged-1").is_fifo()


@pytest.mark.long
@pytest.mark.overlay(nodes=30)
def test_thirty_restart_one_by_one_and_all_at_once(overlay):
    overlay.up()
    when = time.monotonic()
    for n in overlay.nodes:
        n.stop()
        n.start()
        wait_until(lambda n=n: n.ask("/v1/status"), f"{n} runs")
    overlay.wait_all_up()
    overlay.assert_undisturbed(when)
    for n in overlay.nodes:
        n.send(signal.SIGTERM)
    for n in overlay.nodes:
        n.stop()
    overlay.start()
    overlay.wait_all_up()
    overlay.assert_undisturbed(when)


@pytest.mark.overlay(nodes=12)
def test_busy_processors_are_no_death(overlay):
    overlay.up()
    when = time.monotonic()
    busy = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(6)]
    try:
        time.sleep(8)
    finally:
        for p in busy:
            p.kill()
            p.wait()
    overlay.assert_undisturbed(when)
    assert overlay.wait_all_up() is None


@pytest.mark.long
@pytest.mark.overlay(nodes=4)
def test_pings_keep_time_while_a_large_document_is_parsed(overlay):
    """50 MB to parse, and all its VIPs to be programmed, in the same process."""
    overlay.up(log_level="warning")
    victim = overlay.nodes[1]
    victim.stop()
    large = overlay.dir / "large.json"
    with open(large, "w") as f:
        subprocess.run([sys.executable, str(GEN_STATE), "--tasks", "55000"], stdout=f, check=True)
    when = time.monotonic()
    victim.start(source=f"file:{large}", log_level="warning")
    wait_until(lambda: (victim.ask("/v1/status") or {}).get("kernel", {}).get("in_sync")
               and victim.get("/v1/status")["table"]["vips"] > 1000, "the document is in the kernel", 120, 0.5)
    took = time.monotonic() - when
    links = victim.links()
    turn, late = links["transport"]["longest_turn"], links["gossip"]["lateness"]
    status = victim.get("/v1/status")
    print(f"{status['table']['backends']} backends in {status['kernel']['steps']} steps, {took:.1f} s; "
          f"longest turn {1e3 * turn:.1f} ms, lateness {1e3 * late:.1f} ms")
    in_time(turn, 0.05, "the longest turn of the overlay")
    in_time(late, 0.1, "the latest ping")
    others = overlay.others(victim)
    overlay.assert_undisturbed(when, nodes=others)
    assert all(n.members()[victim.address] == "up" for n in others)


@pytest.mark.overlay(nodes=3)
def test_a_taken_port_is_told_and_waited_for(overlay):
    a, b, c = overlay.nodes
    taker = subprocess.Popen(
        ["nsenter", f"--net=/run/netns/{c.netns}", sys.executable, "-c",
         f"import socket, time; s = socket.socket(); s.bind(('{c.address}', {PORT})); s.listen(); time.sleep(99)"])
    try:
        wait_until(lambda: str(PORT) in c.run("ss -Hltn").stdout, "the port is taken")
        overlay.start()
        overlay.wait_all_up([a, b])
        said = wait_until(lambda: c.ask("/v1/status"), "vipd runs all the same")["overlay"]
        assert not said["on"] and f"{PORT} is taken by another program" in said["off_because"]
        wait_until(lambda: c.weights() == {n.address: 1 for n in overlay.nodes}, "it uses all backends")
    finally:
        taker.kill()
        taker.wait()
    overlay.wait_all_up(timeout=20)


# Hands sockets over as systemd does: the first is descriptor 3.
ACTIVATE = """
import os, sys
n = int(sys.argv[1])
high = [os.dup2(int(fd), 100 + i) for i, fd in enumerate(sys.argv[2:2 + n])]
for i, fd in enumerate(high):
    os.dup2(fd, 3 + i)
    os.close(fd)
os.environ.update(LISTEN_PID=str(os.getpid()), LISTEN_FDS=str(n))
os.execv(sys.argv[2 + n], sys.argv[2 + n:])
"""
TAKE = """
import socket, sys
for kind, address, port in ((1, sys.argv[1], 61420), (2, sys.argv[1], 61420), (1, "127.0.0.1", 62080)):
    s = socket.socket(socket.AF_INET, kind)
    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, kind == 1)
    try:
        s.bind((address, port))
        if kind == 1:
            s.listen()
        print("taken")
    except OSError:
        print("not to be had")
"""


class Store:
    """What systemd does with the sockets that vipd gives it."""

    def __init__(self, path):
        self.fds = {}
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(str(path))
        self.socket.settimeout(30)

    def read_until(self, line):
        while True:
            text, fds, _, _ = socket.recv_fds(self.socket, 4096, 8)
            lines = text.decode().splitlines()
            name = next((w[7:] for w in lines if w.startswith("FDNAME=")), None)
            if "FDSTORE=1" in lines:
                self.fds[name] = fds[0]
            elif "FDSTOREREMOVE=1" in lines:
                os.close(self.fds.pop(name))
            if line in lines:
                return


@pytest.mark.overlay(nodes=2)
def test_ports_stay_over_a_restart(overlay, monkeypatch):
    node, other = overlay.nodes
    store = Store(overlay.dir / "notify")
    monkeypatch.setenv("NOTIFY_SOCKET", str(overlay.dir / "notify"))
    node.start()
    store.read_until("READY=1")
    monkeypatch.delenv("NOTIFY_SOCKET")
    other.start()
    overlay.wait_all_up()
    assert set(store.fds) == {f"tcp {node.address} {PORT}", f"udp {node.address} {PORT}", "tcp 127.0.0.1 62080",
                              "tcp 127.0.0.61 53", "udp 127.0.0.61 53"}
    node.stop()
    store.read_until("STOPPING=1")
    store.socket.setblocking(False)
    with pytest.raises(BlockingIOError):
        store.read_until("no such line")  # no copy was given up
    assert len(store.fds) == 5
    tried = node.run([sys.executable, "-c", TAKE, node.address]).stdout
    assert tried.splitlines() == ["not to be had"] * 3
    fds = tuple(store.fds.values())
    node.start(before=[sys.executable, "-c", ACTIVATE, str(len(fds)), *map(str, fds)], pass_fds=fds)
    for fd in fds:
        os.close(fd)
    overlay.wait_all_up()
    assert get(node.netns, "/v1/status")[0] == 200


@pytest.mark.overlay(nodes=6)
def test_a_node_moves_to_another_address(overlay):
    overlay.up(nodes=overlay.nodes[:5])
    moving = overlay.nodes[5]
    moving.start(node_address=None)
    overlay.wait_all_up()
    old, new = moving.address, "10.9.77.77"
    moving.run(f"ip addr del {old}/16 dev eth0; ip addr add {new}/16 dev eth0")
    moving.address = new
    overlay.write_document()  # vipd looks at its addresses with each document
    for n in overlay.nodes:
        wait_until(lambda n=n: n.members().get(new) == "up", f"{n} sees {moving} at its new address", 30)
    assert moving.members()[overlay.nodes[0].address] == "up"


@pytest.mark.overlay(nodes=1)
def test_a_node_keeps_the_address_that_it_has(overlay):
    """The address of the default route. The other link's comes first, as docker0's may."""
    [node] = overlay.nodes
    node.run("ip link add up0 type bridge; ip link set up0 up; ip addr add 10.10.0.1/24 dev up0; "
             "ip route add default via 10.10.0.2 dev up0")
    node.start(node_address=None, contacts=None)
    overlay.vip = "9.9.9.9:1"

    def address_after_a_look():
        """vipd looks at its addresses with each table."""
        port = int(overlay.vip.split(":")[1]) + 1
        overlay.vip = f"9.9.9.9:{port}"
        overlay.write_document()
        wait_until(lambda: port in [v["port"] for v in node.get("/v1/table")], "it has looked")
        return node.get("/v1/status")["node"]["address"]
    wait_until(lambda: node.ask("/v1/status"), "vipd answers")
    assert address_after_a_look() == "10.10.0.1"
    # Any user can hold all ephemeral ports.
    node.run("echo 61000 61003 >/proc/sys/net/ipv4/ip_local_port_range")
    holder = subprocess.Popen(
        ["nsenter", f"--net=/run/netns/{node.netns}", sys.executable, "-c",
         "import socket, sys\nheld = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(4)]\n"
         "for i, s in enumerate(held): s.bind(('', 61000 + i))\nprint(flush=True); sys.stdin.read()"],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    holder.stdout.readline()
    assert address_after_a_look() == "10.10.0.1"
    holder.communicate()
    # The default route is gone for a while.
    node.run("ip route del default")
    assert address_after_a_look() == "10.10.0.1"
    node.run("ip addr del 10.10.0.1/24 dev up0")
    assert address_after_a_look() == node.address


@pytest.mark.overlay(nodes=4)
def test_ipv6_alone(overlay):
    for n in overlay.nodes:
        n.run(f"ip addr flush dev eth0; ip addr add fd00:99::{n.number + 1}/64 dev eth0 nodad")
        n.address = f"fd00:99::{n.number + 1}"
    overlay.vip = "[fd00:aa::1]:80"
    overlay.write_document()
    for n in overlay.nodes:
        n.start(node_address=None, node_address6=n.address, ipv6="yes")
    overlay.wait_all_up()
    lost = overlay.nodes[3]
    when = overlay.cut(lost)
    assert len(overlay.first_out(lost, when)) == 3


@pytest.mark.overlay(nodes=1)
def test_libsodium_is_ready_before_the_first_thread(overlay):
    """A later sodium_init() can crash the overlay's thread while that encrypts a packet."""
    [node] = overlay.nodes
    node.start(before=["env", f"LD_PRELOAD={BUILD}/tests/netns/threadshim.so"])
    assert set(re.findall(r"a thread starts (\w+) sodium_init", node.log.read_text())) == {"after"}


@pytest.mark.overlay(nodes=1)
def test_files_have_the_modes_that_they_have_under_the_unit(overlay):
    [node] = overlay.nodes
    node.socket = node.dir / "run" / "socket"
    state, offers = node.dir / "new-state", node.dir / "new-offers"
    before = os.umask(0)
    try:
        node.start(state_dir=state, offers_dir=offers)
    finally:
        os.umask(before)
    wait_until(lambda: node.ask("/v1/status") and list(state.iterdir()), "it has written a file")
    assert [f.stat().st_mode & 0o777 for f in (node.socket, node.socket.parent, offers)] == [0o660, 0o755, 0o755]
    node.stop()
    assert not [f for f in (state, *state.rglob("*")) if f.stat().st_mode & 0o077]
