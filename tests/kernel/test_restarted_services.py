# SPDX-License-Identifier: GPL-2.0-or-later
"""A program that restarts may open its port before it is ready. The last one's check says nothing about it."""
import time

import pytest
from cluster import wait_until
from service_kinds import ADDRESS, PORT, Hosts
from timing import wait_in_time


class Checked(Hosts):
    """On the first node, "backup" and `names` have a check that asks only whether a file is there."""

    def __init__(self, cluster, seconds=0, names=()):
        super().__init__(cluster)
        self.first, self.second = self.nodes
        self.ready = self.first.dir / "ready"
        script, file = self.first.dir / "check", self.first.dir / "all.conf"
        self.ready.touch()
        script.write_text(f"test -e {self.ready} && exec /bin/sleep {seconds}\n")
        check = f"check = /bin/sh {script}"
        text = file.read_text().replace("backup = False", check)
        for name in names:
            text = text.replace(f"[{name}]", f"[{name}]\n{check}")
        file.write_text(text)
        time.sleep(0.5)

    def stop_program(self):
        self.listeners[self.first, "backup"].close()
        self.wait("backup", [self.second])

    def start_program(self, name="backup"):
        self.listeners[self.first, name] = self.listen(self.first, PORT[name])

    def changes(self, name):
        return [line for line in self.events() if f"{ADDRESS}:{PORT[name]}" in line]

    def start_unready(self, seconds=1.5, meanwhile=lambda: None):
        """Starts the program, and asserts that it gets no clients until its check passes."""
        before = self.changes("backup")
        self.ready.unlink(missing_ok=True)
        self.start_program()
        time.sleep(seconds)
        meanwhile()
        assert self.changes("backup") == before
        self.ready.touch()
        wait_in_time(lambda: self.used("backup") == [self.first], "it is back", 8)


@pytest.mark.quick
def test_a_service_that_restarts_waits_for_its_check(cluster):
    with Checked(cluster) as h:
        h.ready.unlink()
        h.stop_program()
        h.start_unready()


def test_a_pass_while_the_port_is_closed_does_not_count(cluster):
    """As at the admin port of a program that shuts down."""
    with Checked(cluster) as h:
        h.stop_program()
        time.sleep(2)
        h.start_unready()


@pytest.mark.long
def test_a_slow_check_speaks_of_the_program_that_it_began_with(cluster):
    """The first attempt is under way during the restart. After a pass, the next one is due only in 18 s."""
    with Checked(cluster, seconds=1.8) as h:
        h.ready.unlink()
        h.listeners[h.first, "backup"].close()
        wait_in_time(lambda: h.used("backup") == [h.second], "the backup has taken over", 0.8)
        h.start_unready(3)
        h.stop_program()
        h.start_program()
        wait_in_time(lambda: h.used("backup") == [h.first], "it is back", 8)


@pytest.mark.long
def test_a_slow_check_keeps_its_clients_while_others_restart(cluster):
    with Checked(cluster, seconds=1.5) as h:
        before = h.changes("backup")
        for _ in range(3):
            h.listeners[h.first, "equal"].close()
            h.wait("equal", [h.second])
            h.start_program("equal")
            h.wait("equal", h.nodes)
            h.first.restart_vipd(services_dir=h.first.dir)
            time.sleep(2)
        assert h.changes("backup") == before


@pytest.mark.long
def test_a_service_that_restarts_without_its_vipd_waits_for_its_check(cluster):
    """Unless clients have nowhere else to go."""
    with Checked(cluster, names=("only", "equal")) as h:
        def start_vipd():
            wait_until(lambda: h.used("only") == [h.first], "the only instance is back")
            h.session("only")[0].assert_works()
            h.listeners[h.second, "equal"].close()
            h.wait("equal", [h.first])
            h.first.start_vipd(services_dir=h.first.dir)
            h.wait_status(h.first, "up")
            time.sleep(3)
        # A check that has never run vouches for no socket, and its service stays in use until it has failed.
        wait_until(lambda: (h.first.dir / "own-services").read_text().count("\nlistener ") == 4, "all checks pass")
        h.first.stop_vipd()
        for name in "only", "equal":
            h.listeners[h.first, name].close()
        h.stop_program()
        time.sleep(1)
        for name in "only", "equal":
            h.start_program(name)
        h.start_unready(13, start_vipd)


@pytest.mark.long
def test_one_failure_ends_a_stored_pass_if_the_program_is_new(cluster):
    """An upgrade restarts both. Nobody has seen the port closed."""
    with Checked(cluster) as h:
        time.sleep(1.5)
        h.first.stop_vipd()
        h.listeners[h.first, "backup"].close()
        h.start_program()
        script = h.first.dir / "check"
        script.write_text("exec /bin/sleep 3\n")  # three such failures take 8 s
        h.first.start_vipd(services_dir=h.first.dir)
        wait_in_time(lambda: h.used("backup") == [h.second], "the backup has taken over", 5)
