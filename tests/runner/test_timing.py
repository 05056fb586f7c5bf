# SPDX-License-Identifier: GPL-2.0-or-later
"""Which failures say "too slow"."""
import ctypes
import time

import pytest
import timing


def test_only_what_comes_late_is_too_slow(monkeypatch):
    assert timing.wait_in_time(lambda: 7, "at once", 60) == 7
    with pytest.raises(timing.TooSlow):
        timing.wait_in_time(lambda: time.sleep(0.02) or True, "late", 0.01)
    monkeypatch.setattr(timing, "PATIENCE", 0)
    with pytest.raises(AssertionError) as never:
        timing.wait_in_time(lambda: False, "never", 0.01)
    assert never.type is not timing.TooSlow


def fail():
    with pytest.raises(AssertionError, match="a node looks dead") as failure, timing.unless_stalled():
        assert False, "a node looks dead"
    return failure.type


def test_a_failure_without_a_stall_is_not_too_slow(monkeypatch):
    monkeypatch.setattr(timing, "stalls", timing.Stalls())
    assert fail() is AssertionError


def test_a_stall_is_noticed():
    time.sleep(2 * timing.TICK)
    ctypes.PyDLL(None).usleep(300_000)  # no thread of Python runs meanwhile
    time.sleep(2 * timing.TICK)
    assert timing.stalls.longest() > 0.2 and fail() is timing.TooSlow
