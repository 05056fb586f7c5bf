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


def fail(**when):
    with pytest.raises(AssertionError, match="a node looks dead") as failure, timing.unless_stalled(**when):
        assert False, "a node looks dead"
    return failure.type


def test_a_failure_without_a_stall_is_not_too_slow(monkeypatch):
    monkeypatch.setattr(timing, "stalls", timing.Stalls())
    assert fail() is AssertionError


def test_a_stall_is_noticed():
    time.sleep(2 * timing.TICK)
    ctypes.PyDLL(None).usleep(300_000)  # no thread of Python runs meanwhile
    time.sleep(2 * timing.TICK)
    assert timing.stalls.longest(0, time.monotonic()) > 0.2 and fail() is timing.TooSlow


def stall(monkeypatch, ended):
    """The only one. It has lasted a second."""
    monkeypatch.setattr(timing, "stalls", timing.Stalls())
    timing.stalls._past.append((ended - 1, ended))


@pytest.mark.parametrize("ago, too_slow", [
    ({}, False), ({"since": 20}, True), ({"since": 9}, True), ({"since": 7}, False),
    ({"at": 12}, False), ({"at": 10.5}, True), ({"at": 9}, True), ({"at": 7}, False)], ids=str)
def test_a_stall_of_ten_seconds_ago_counts_only_for_a_failure_of_that_time(monkeypatch, ago, too_slow):
    now = time.monotonic()
    stall(monkeypatch, now - 10)
    assert (fail(**{key: now - seconds for key, seconds in ago.items()}) is timing.TooSlow) == too_slow


def test_a_stall_counts_while_the_assertion_waits(monkeypatch):
    monkeypatch.setattr(timing, "AFTERMATH", 0)
    with pytest.raises(timing.TooSlow), timing.unless_stalled():
        stall(monkeypatch, time.monotonic())
        time.sleep(0.01)
        assert False, "it never comes"
