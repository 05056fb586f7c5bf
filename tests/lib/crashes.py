# SPDX-License-Identifier: GPL-2.0-or-later
"""Notices each vipd and vipctl that has crashed, whoever started it: a fixture, a shell or systemd.

`tools/guest` turns on process accounting, so the kernel adds a record to the file $VIPD_EXITS for each process that
ends there, also in nested containers. This module reads the records. It knows nothing of pytest."""
import contextlib
import os
import signal
import struct

PROGRAMS = "vipd", "vipctl"
# systemd's watchdog sends SIGABRT. Scenarios use SIGKILL and SIGTERM on purpose.
FAULTS = signal.SIGSEGV, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGTRAP, signal.SIGSYS, signal.SIGABRT
# By the version in a record's second byte: the status as wait() gives it, and the program's name. See acct(5).
RECORDS = {2: struct.Struct("=32xI16s12x"), 3: struct.Struct("=4xI40x16s")}
RECORD_SIZE = 64

_path = os.environ.get("VIPD_EXITS")
_read_until = os.path.getsize(_path) if _path else 0


def _new_exits():
    global _read_until
    with open(_path or os.devnull, "rb") as file:
        file.seek(_read_until)
        while len(record := file.read(RECORD_SIZE)) == RECORD_SIZE:
            _read_until += RECORD_SIZE
            status, name = RECORDS[record[1]].unpack(record)
            yield name.partition(b"\0")[0].decode(errors="replace"), status


def take():
    """A sentence for each crash since the last call."""
    return [f"{name} has crashed with {signal.Signals(os.WTERMSIG(status)).name}"
            for name, status in _new_exits() if name in PROGRAMS and os.WTERMSIG(status) in FAULTS]


@contextlib.contextmanager
def expected(number):
    """For a block in which the scenario makes one vipd die of this signal, and waits for that."""
    assert not (found := take()), found
    yield
    assert not _path or (found := take()) == [f"vipd has crashed with {number.name}"], found
