# SPDX-License-Identifier: GPL-2.0-or-later
"""How a scenario says that something was too slow. Only that failure gets a second try (docs/dev/tests.md)."""
import contextlib
import threading
import time

import sanitizers
from cluster import PATIENCE, Failure, wait_until

# Seconds. The watcher wakes so often, and a delay of as much is a stall. So it notices each stall of 0.1 s, which is
# about what vipd's failure detector can spare.
TICK = 0.05
# Seconds from the end of a stall until a scenario sees what it has caused. vipd looks at some things once a second.
AFTERMATH = 2


class TooSlow(Failure):
    """A busy machine can cause this although vipd is right."""


def in_time(took, limit, what):
    """Both in seconds. No limit holds for programs that a sanitizer slows down."""
    if took >= limit and not sanitizers.ACTIVE:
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
        self._past, self._due = [], None

    def watch(self):
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self):
        while True:
            self._due = time.monotonic() + TICK
            time.sleep(TICK)
            self._past += self._present()

    def _present(self):
        """[(began, ended)] of a stall that the thread has not noted yet."""
        due, now = self._due, time.monotonic()
        return [(due, now)] if due and now - due >= TICK else []

    def longest(self, since, until):
        """Of those that reach into this time; 0 if there is none."""
        return max((ended - began for began, ended in self._present() + self._past
                    if began <= until and since <= ended), default=0)


stalls = Stalls()


@contextlib.contextmanager
def unless_stalled(since=None, at=None):
    """For an assertion that holds only if no time-out of vipd has fired. Its failure counts as too slow if the
    machine has stalled at that time or just before, and as an ordinary one if not.

    That time is the `with` block, unless the assertion looks back. Then `at` says when the wrong thing happened. If
    that is not known, `since` says when the steps began that the assertion checks. Both are of time.monotonic()."""
    began = at or since or time.monotonic()
    try:
        yield
    except AssertionError as e:
        longest = stalls.longest(began - AFTERMATH, at or time.monotonic())
        if not longest:
            raise
        raise TooSlow(f"the machine stalled for {longest:.2f} s: {e}") from e
