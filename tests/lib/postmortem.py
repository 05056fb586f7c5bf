# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps what it takes to find the cause of a failure that happens once. It knows nothing of pytest.

Clients report each lost connection in a line with "lost: ERROR, from port PORT to TARGET". This module adds the time
and the backend; for that it asks IPVS at once, because IPVS forgets a reset connection after 10 s.

A cluster, an overlay or a machine is watched while it exists. If the scenario fails, each writes its logs and its state
into $VIPD_RESULTS/failures/SCENARIO/, by its method `save(folder)`."""
import collections
import contextlib
import datetime
import os
import pathlib
import re
import shutil
import subprocess
import sys
import threading
import time

from endpoints import endpoint, ip_vs_endpoint
from namespace import inside

LOST = re.compile(r"^(?:(\d{4}-\S+Z) )?lost: (.*?, from port (-?\d+) to (.*))$", re.M)
# Makes curl write such a line. Each curl of a scenario has it from .curlrc; add it to your own --write-out.
CURL = re.search('write-out = "(.*)"', pathlib.Path(__file__).with_name(".curlrc").read_text())[1]
# What vipd is asked, by the name of the file.
ANSWERS = {"events.json": "/v1/events?since=0", "status.json": "/v1/status", "table.json": "/v1/table",
           "nodes.json": "/v1/nodes"}

# `expected`: the scenario provokes such losses, or polls until they end.
Loss = collections.namedtuple("Loss", "line expected")

losses = []
_name = pathlib.Path(sys.argv[0]).stem
_watched = []
_followed = {}  # {open log: (netns, expected)}
_lock = threading.RLock()


def begin(name):
    """A new scenario begins."""
    global _name
    with _lock:
        _name = re.sub(r"[^\w.-]+", "_", name).strip("_")[:200]
        losses.clear()
        while _followed:
            _followed.popitem()[0].close()


def now():
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def kernel_table(netns, name):
    """A file of /proc/net. It is empty without IPVS, or if the namespace is gone."""
    with contextlib.suppress(OSError), inside(netns):
        return pathlib.Path("/proc/thread-self/net", name).read_text()
    return ""


# Lost connections

def backend_of(table, port, target):
    """What ip_vs_conn says about this source port, also for other VIPs. curl does not tell the port of a connection
    that it could not make; then all broken ones to the target are candidates."""
    found = []
    for mark in [f" {port:04X} "] if port > 0 else [" SYN_", " CLOSE "]:
        at = 0
        while len(found) < 10 and (at := table.find(mark, at + 1)) > 0:
            words = table[table.rfind("\n", 0, at):table.find("\n", at)].split()
            its_port, vip, backend = int(words[2], 16), *(ip_vs_endpoint(":".join(words[i:i + 2])) for i in (3, 5))
            if its_port == port:
                found.append(f"{'backend' if vip in target else f'the same port by {vip} to'} {backend} ({words[7]})")
            elif port <= 0 and vip in target:
                found.append(f"perhaps port {its_port} and backend {backend} ({words[7]})")
    return ", ".join(found) or "IPVS has no backend for it"


def note(netns, text, expected=False, tables=None):
    """Takes the lost connections from the output of a client that ran in this namespace. Calls that share the
    dictionary `tables` read each kernel once: a guest has one processor, which the scenario needs."""
    tables = {} if tables is None else tables
    for when, what, port, target in LOST.findall(text):
        if netns not in tables:
            tables[netns] = kernel_table(netns, "ip_vs_conn")
        backend = backend_of(tables[netns], int(port), target)
        losses.append(Loss(f"{when or now()} {netns}: {what}; {backend}", expected))


@contextlib.contextmanager
def noting(netns, client, host, port):
    """Notes an error of this socket, and passes it on: the scenario judges it."""
    try:
        yield
    except OSError as e:
        note(netns, f"lost: {e!r}, from port {client.getsockname()[1]} to {endpoint(host, port)}", expected=True)
        raise


def follow(netns, log, expected=False):
    """The same for a client that runs in the background, until the scenario ends."""
    with _lock:
        _followed[open(log, "rb")] = netns, expected
        if not _reader.is_alive():
            _reader.start()


def read_logs():
    tables = {}
    with _lock:
        for log, (netns, expected) in _followed.items():
            text, _, unfinished = log.read().rpartition(b"\n")
            log.seek(-len(unfinished), os.SEEK_CUR)
            note(netns, text.decode(errors="replace"), expected, tables)


def _keep_reading():
    while True:
        time.sleep(1)
        read_logs()


_reader = threading.Thread(target=_keep_reading, daemon=True)


# Logs and state

def watch(thing):
    if thing not in _watched:
        _watched.append(thing)


def unwatch(thing, error=None):
    """Call it before the thing is taken apart, with the exception that ends its `with`."""
    if error and type(error).__name__ != "Skipped":
        save()
    read_logs()
    if thing in _watched:
        _watched.remove(thing)


def save():
    """Returns the folder; None without VIPD_RESULTS. What was saved nearer to the failure stays as it is."""
    read_logs()
    if not os.environ.get("VIPD_RESULTS"):
        return None
    folder = pathlib.Path(os.environ["VIPD_RESULTS"], "failures", _name)
    try:
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "lost.txt").write_text("".join(f"{line}\n" for line in sorted(loss.line for loss in losses)))
        for thing in _watched:
            if not (own := folder / thing.dir.name).exists():
                own.mkdir()
                (own / "time.txt").write_text(f"{now()} is {time.monotonic():.6f} of the monotonic clock\n")
                thing.save(own)
    except (OSError, subprocess.SubprocessError) as e:  # the scenario's own failure matters more
        print(f"{folder} is not complete: {e}", file=sys.stderr)
    return folder


def save_nodes(folder, nodes, logs):
    """For save() of a cluster. The kernels come first, because their entries expire."""
    for node in nodes:
        (folder / node.name).mkdir()
        for name in "ip_vs_conn", "ip_vs":
            (folder / node.name / name).write_text(kernel_table(node.netns, name))
    for name, log in logs.items():
        shutil.copyfile(log, folder / name)
    for node in nodes:
        # It has the events of earlier runs, too, and of a vipd that has ended.
        with contextlib.suppress(FileNotFoundError):
            shutil.copyfile(node.dir / "events", folder / node.name / "stored-events.json")
        if node.socket.exists():
            requests = [word for name, path in ANSWERS.items()
                        for word in ("-o", folder / node.name / name, f"http://vipd{path}")]
            subprocess.run(["curl", "-s", "--fail-early", "-m", "3", "--unix-socket", node.socket, *requests],
                           stderr=subprocess.DEVNULL)
