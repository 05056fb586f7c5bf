# SPDX-License-Identifier: GPL-2.0-or-later
"""State files survive a power cut, and vipd survives its disk. Each node has a small file system of its own."""
import contextlib
import json
import signal
import subprocess
import time

import pytest
from cluster import BUILD
from overlay import VIPCTL, wait_until
from releases import LAST_VIPD, RELEASES, restore, shown
from timing import TooSlow
from vipctl import vipctl

SHIM = BUILD / "tests" / "netns" / "diskshim.so"
SLOW = "the disk takes more than 2 s"
pytestmark = pytest.mark.overlay(nodes=2)


class Disk:
    def __init__(self, node):
        self.node = node
        self.dir, self.hold = node.dir / "state", node.dir / "hold"
        self.dir.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "disk", self.dir], check=True)

    def start(self):
        """All nodes note their calls in one file."""
        calls = self.node.overlay.dir / "calls"
        self.node.start(state_dir=self.dir,
                        before=["env", f"LD_PRELOAD={SHIM}", f"DISKSHIM_CALLS={calls}", f"DISKSHIM_HOLD={self.hold}"])

    def remount(self, how):
        """That fails while a file is open for writing."""
        wait_until(lambda: subprocess.run(["mount", "-o", f"remount,{how}", self.dir]).returncode == 0, f"it is {how}")

    @contextlib.contextmanager
    def slow(self):
        self.hold.touch()
        yield SLOW
        self.hold.unlink()

    @contextlib.contextmanager
    def full(self):
        filler = self.dir / "filler"
        with pytest.raises(OSError):
            filler.write_bytes(bytes(2 << 20))
        yield "No space left on device"
        filler.unlink()

    @contextlib.contextmanager
    def read_only(self):
        self.remount("ro")
        yield "Read-only file system"
        self.remount("rw")


@pytest.fixture
def disks(overlay):
    disks = [Disk(node) for node in overlay.nodes]
    yield disks
    for disk in disks:
        disk.node.stop(signal.SIGKILL)
        subprocess.run(["umount", "--lazy", disk.dir], check=True)


def start(disks):
    for disk in disks:
        disk.start()
    disks[0].node.overlay.wait_all_up([disk.node for disk in disks])
    return disks


def ask_json(node, *args):
    """The answer and the warnings."""
    done = vipctl(node, "--json", *args, status=0, timeout=60)
    if SLOW in done.stdout and not any(node.overlay.dir.glob("*/hold")):
        raise TooSlow(f"{SLOW}, although nothing holds it")
    return json.loads(done.stdout), done.stderr


def pool(node, name, port=8000):
    file = node.dir / f"{name}.json"
    file.write_text(json.dumps({"name": name, "count": 0, "haproxy": {"backends": [], "frontends": [
        {"bindPort": port, "protocol": "HTTP"}]}}))
    return file


def pools(node):
    return {p["name"] for p in node.get("/v1/pools")}


def drained(node):
    return {d["node"] for d in node.get("/v1/drains")}


def problems(node, kind):
    """The fixes, by object."""
    return {p["object"]: p["fix"] for p in node.get("/v1/status")["problems"]["list"] if p["id"] == kind}


def stored(file):
    return file.read_bytes() if file.exists() else b""


@pytest.mark.quick
def test_a_command_is_answered_when_its_change_is_on_the_disk(overlay, disks):
    here, there = start(disks)
    node, calls = here.node, overlay.dir / "calls"

    def check(file, *args, removes=False):
        begin = len(calls.read_text())
        answer, warnings = ask_json(node, *args)
        assert answer["unsaved"] is None and "disk" not in warnings
        before, answered, _ = calls.read_text()[begin:].partition("answer \n")
        wanted = [f"unlink {file}"] if removes else [f"write {file}.new", f"fsync {file}.new", f"rename {file}"]
        lines = iter(before.splitlines())  # each search goes on where the last one has ended
        assert answered and all(call in lines for call in [*wanted, f"fsync {file.parent}"]), (args, before)

    check(here.dir / "documents", "pool", "create", pool(node, "web"))
    check(here.dir / "documents", "pool", "update", pool(node, "web", 8001))
    check(here.dir / "documents", "pool", "delete", "web")
    for disk in here, there:
        check(disk.dir / "maintenance", "drain", disk.node.address)
        check(disk.dir / "maintenance", "undrain", disk.node.address, removes=True)

    there.node.stop()
    overlay.cut(there.node)
    wait_until(lambda: node.members()[there.node.address] == "down", "it is down", 30)
    check(here.dir / "documents", "drain", there.node.address)
    check(here.dir / "documents", "forget", there.node.address)


@pytest.mark.parametrize("fault", [Disk.slow, Disk.full, Disk.read_only], ids=lambda fault: fault.__name__)
def test_a_change_takes_effect_on_a_bad_disk_and_is_stored_later(disks, fault):
    good, bad = disks
    # On a full disk, a file that vipd replaces could make room. So that one is full from the start.
    if fault is not Disk.full:
        start(disks)

    def check(asked, file, *args):
        answer, warnings = ask_json(asked.node, *args)
        assert f"not on the disk of {bad.node.address} ({bad.dir / file}: {reason})" in answer["unsaved"]
        assert f"vipctl: warning: {answer['unsaved']}\n" in warnings

    with fault(bad) as reason:
        if fault is Disk.full:
            start(disks)
        check(good, "maintenance", "drain", bad.node.address)
        check(bad, "maintenance", "drain")
        check(bad, "documents", "pool", "create", pool(bad.node, "web"))
        for disk in disks:
            wait_until(lambda: pools(disk.node) == {"web"} and drained(disk.node) == {bad.node.address}, "in force")
        assert not stored(bad.dir / "maintenance") and b"web" not in stored(bad.dir / "documents")
    wait_until(lambda: stored(bad.dir / "maintenance") and b"web" in stored(bad.dir / "documents"), "both are stored")
    for disk in disks:
        disk.node.stop(signal.SIGKILL)
    bad.start()
    assert pools(bad.node) == {"web"} and drained(bad.node) == {bad.node.address}


def test_the_others_keep_a_drain_until_its_node_has_stored_it(overlay, disks):
    here, there = start(disks)
    there.node.stop(signal.SIGKILL)
    wait_until(lambda: here.node.members()[there.node.address] == "agentless", "its vipd is known to be gone")
    ask_json(here.node, "drain", there.node.address)
    with there.read_only():
        there.start()
        wait_until(lambda: "maintenance: Read-only file system" in there.node.log.read_text(), "it takes it over")
        time.sleep(6)  # with a good disk it ends the order after 5 s
        assert b" * 0 " in stored(here.dir / "documents")
    wait_until(lambda: b" * 0 " not in stored(here.dir / "documents"), "it has ended the order", 30)
    assert stored(there.dir / "maintenance")


def test_every_damaged_file_is_set_aside(disks):
    disk = disks[0]
    names = "documents maintenance node members term owners table drains own-services known-services names link".split()
    damages = {1: b"", 2: b"\0" * 4096, 3: b"vipd \xff\n"}
    for number, damage in damages.items():
        for name in names:
            (disk.dir / name).write_bytes(damage or b"10." * (name == "members"))  # that one may be empty
        disk.start()
        wait_until(lambda: all((disk.dir / f"{name}.damaged-{number}").exists() for name in names), "all are aside")
        disk.node.stop()
    assert all(stored(disk.dir / f"{name}.damaged-{number}") == (damage or b"10." * (name == "members"))
               for name in names for number, damage in damages.items())
    disk.start()
    disk.node.stop()
    assert len(list(disk.dir.glob("*.damaged-*"))) == len(names) * len(damages), "what vipd writes is not damaged"


def test_the_rest_of_a_damaged_file_counts(disks):
    [disk] = start(disks[:1])
    node = disk.node
    for name in "one", "two":
        ask_json(node, "pool", "create", pool(node, name))
    ask_json(node, "drain", "--force")
    node.stop()
    damaged = {"documents": stored(disk.dir / "documents").partition(b"\nchecksums\n")[0][:-10],
               "maintenance": b"\0" * 100 + stored(disk.dir / "maintenance") + b"10.0.0.1 80"}
    for name, content in damaged.items():
        (disk.dir / name).write_bytes(content)
    for _ in "with the damage", "with what vipd has stored since":
        disk.start()
        assert len(pools(node)) == 1 and drained(node) == {node.address}
        node.stop()
    assert {file.name: stored(file) for file in disk.dir.glob("*.damaged-*")} == {
        f"{name}.damaged-1": content for name, content in damaged.items()}


def test_a_bad_sector_on_one_node_changes_no_pool(disks):
    good, bad = start(disks)
    ask_json(good.node, "pool", "create", pool(good.node, "web"))
    wait_until(lambda: b"8000" in stored(bad.dir / "documents"), "the other node has stored it")
    for number, damage in enumerate([b"8001", b"8002", b"\0\0\0\0"], 1):
        bad.node.stop()
        (bad.dir / "documents").write_bytes(stored(bad.dir / "documents").replace(b"8000", damage, 1))
        bad.start()
        wait_until(lambda: (bad.dir / f"documents.damaged-{number}").exists() and pools(bad.node) == {"web"},
                   "it is back")
        for disk in disks:
            assert disk.node.get("/v1/pools")[0]["document"]["haproxy"]["frontends"][0]["bindPort"] == 8000


@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the earlier releases")
def test_the_last_release_reads_the_pools_of_this_one(disks):
    [disk] = start(disks[:1])
    ask_json(disk.node, "pool", "create", pool(disk.node, "web"))
    disk.node.stop()
    disk.node.start(state_dir=disk.dir, program=LAST_VIPD)
    assert pools(disk.node) == {"web"}


def test_a_full_disk_does_not_lose_the_rest_of_a_damaged_file(disks):
    [disk] = start(disks[:1])
    node = disk.node
    ask_json(node, "pool", "create", pool(node, "one"))
    ask_json(node, "drain", "--force")
    node.stop()
    for name in "documents", "maintenance":
        (disk.dir / name).write_bytes(stored(disk.dir / name) + b"10.0.0.1 80")
    with disk.full():
        for _ in range(2):
            disk.start()
            assert pools(node) == {"one"} and drained(node) == {node.address}
            assert {str(disk.dir / "documents"), str(disk.dir / "maintenance")} <= set(problems(node, "state-damaged"))
            node.stop()


def test_a_disk_that_hangs_is_a_problem(disks):
    [disk] = start(disks[:1])
    with disk.slow():
        ask_json(disk.node, "drain", "--force")
        wait_until(lambda: str(disk.dir / "maintenance") in problems(disk.node, "state-unwritable"),
                   "it is listed", 60, 0.2)
    wait_until(lambda: not problems(disk.node, "state-unwritable"), "it is over")


def test_a_damaged_key_or_certificate_is_set_aside(cluster):
    """HAProxy would not start with half a certificate in its folder."""
    release = next(release for release in RELEASES if "services" in shown(release))
    node, folders = cluster.master, restore(release, cluster)
    acme, ingress = folders["state_dir"] / "acme", folders["ingress_dir"]
    [certificate] = (ingress / "certificates").iterdir()
    asides = {file: file.with_name(f"{file.name}.damaged-1")
              for file in (acme / "private" / "key.pem", acme / "first-authority", acme / "holds")}
    asides[certificate] = ingress / f"certificates-{certificate.name}.damaged-1"
    halves = {file: stored(file)[:len(stored(file)) // 2] for file in asides}
    for file, half in halves.items():
        file.write_bytes(half)
    node.start_vipd(**folders, kernel="none", key_file=cluster.new_key(), ingress_role="slave_public",
                    acme_accept_terms="yes", acme_directory="https://127.0.0.1:1/dir")
    assert {file: stored(aside) for file, aside in asides.items()} == halves and not certificate.exists()
    assert b"END" in stored(acme / "private" / "key.pem")


def test_events_go_on_after_a_line_that_was_cut_off(disks):
    disk = disks[0]
    (disk.dir / "events").write_bytes(b'{"seq": 1, "ti' + b"\0" * 100)
    start([disk])
    ask_json(disk.node, "drain", "--force")
    command = [VIPCTL, f"--socket={disk.node.socket}", "events"]
    wait_until(lambda: "drained by" in subprocess.check_output(command, text=True), "it shows the drain")
    assert all(json.loads(line) for line in stored(disk.dir / "events").split(b"\n")[1:-1])


def test_a_file_that_cannot_be_used_or_moved_is_not_overwritten(disks):
    disk = disks[0]
    later, file = b"vipd documents 2\nof a later version\n", disk.dir / "documents"
    file.write_bytes(later)
    (disk.dir / "maintenance").write_bytes(b"garbage")
    with disk.read_only():
        start([disk])
    answer, _ = ask_json(disk.node, "pool", "create", pool(disk.node, "web"))
    assert "a later version has written it" in answer["unsaved"]
    assert ask_json(disk.node, "drain", "--force")[0]["unsaved"] is None, "that is in another file"
    assert stored(file) == later and stored(disk.dir / "maintenance.damaged-1") == b"garbage"
    assert "restart vipd" in problems(disk.node, "state-unwritable")[str(file)]
    file.unlink()
    wait_until(lambda: b"web" in stored(file), "the pool is stored")
