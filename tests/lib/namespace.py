# SPDX-License-Identifier: GPL-2.0-or-later
"""Lets a test act in another network namespace."""
import contextlib
import ctypes
import os

LIBC = ctypes.CDLL(None, use_errno=True)


def _enter(file):
    if LIBC.setns(file.fileno(), 0):
        raise OSError(ctypes.get_errno(), "setns", file.name)


@contextlib.contextmanager
def inside(netns):
    """By its name or its path. A socket that is made meanwhile stays there."""
    with open("/proc/thread-self/ns/net") as home, open(os.path.join("/run/netns", netns)) as there:
        _enter(there)
        try:
            yield
        finally:
            _enter(home)
