# SPDX-License-Identifier: GPL-2.0-or-later
"""How a scenario says that something was too slow. Only that failure gets a second try (docs/dev/tests.md)."""
import contextlib
import threading
import time

from cluster import PATIENCE, Failure, wait_until

# Seconds. The watcher wakes so often, and a delay of as much is a stall. So it notices each stall of 0.1 s, which is
# about what vipd's failure detector can spare.
TICK = 0.05


class TooSlow(Failure):
    """A busy machine can cause this although vipd is right."""


def in_time(took, limit, what):
    """Both in seconds."""
    if took >= limit:
        raise TooSlow(f"{what}: {took:.4g} s, and the limit is {limit:.4g} s")


def wait_in_time(condition, what, limit, **more):
    """As wait_until(). What comes late is too slow; what never comes is an ordinary failure."""
    began = time.monotonic()
    value = wait_until(condition, what, limit + PATIENCE, **more)
    in_time(time.monotonic() - began, limit, what)
    return value


class Stalls:
    """Measures for how long the machine keeps a thread waiting that only sleeps."""

    def __init__(self):
        self.reset()

    def reset(self):
        self._longest, self._due = 0, None

    def watch(self):
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self):
        while True:
            self._due = time.monotonic() + TICK
            time.sleep(TICK)
            self._longest = self.longest()

    def longest(self):
        """Since reset(), with one that the thread has not woken from yet."""
        due = self._due
        return max(self._longest, time.monotonic() - due if due else 0)


stalls = Stalls()


@contextlib.contextmanager
def unless_stalled():
    """For an assertion that holds only if no time-out of vipd has fired. Its failure counts as too slow if the
    machine has stalled in this scenario, and as an ordinary one if not."""
    try:
        yield
    except AssertionError as e:
        if stalls.longest() < TICK:
            raise
        raise TooSlow(f"the machine stalled for {stalls.longest():.2f} s: {e}") from e
