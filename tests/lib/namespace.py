# SPDX-License-Identifier: GPL-2.0-or-later
"""Lets a test act in another network namespace."""
import contextlib
import ctypes
import os

LIBC = ctypes.CDLL(None)


@contextlib.contextmanager
def inside(netns):
    """By its name or its path. A socket that is made meanwhile stays there."""
    with open("/proc/thread-self/ns/net") as home, open(os.path.join("/run/netns", netns)) as there:
        assert LIBC.setns(there.fileno(), 0) == 0
        try:
            yield
        finally:
            assert LIBC.setns(home.fileno(), 0) == 0
