# SPDX-License-Identifier: GPL-2.0-or-later
"""The judge of the week excuses what its comments say, and no more."""
import pathlib
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "systems" / "week"))
import excuses  # noqa: E402
from excuses import Outage, Week  # noqa: E402

BACKENDS = {"web": ("a", "b"), "single": ("a",), "standby": ("a", "b"), "sticky": ("a", "b"), "db": ("a", "b")}


def record(kind, service, began, ended=None, **more):
    return {"client": "c", "kind": kind, "service": service, "began": began, "ended": ended or began + 0.01, **more}


def answer(service, began, backend, **more):
    return record("new", service, began, **{"backend": backend, "answered_as": service, "role": "-", **more})


def verdicts(outages, *records):
    return [r["excuse"] for r in Week(BACKENDS, (), outages).failures(list(records))]


def of_a(kind, seconds):
    return [Outage(kind, ("a",), 100, ended=100 + seconds)]


AWAY = [*of_a("shutdown", 30), Outage("pause", ("c",), 100, ended=104)]
ALONE = [Outage("split", ("b",), 100, ended=130, small=True)]
KILLED = [*of_a("shutdown", 30), Outage("no vipd", ("c",), 100, ended=103)]
HANG = Outage("hang", ("a",), 100, "web", 111, noticed=103)


@pytest.mark.parametrize("outages, failure, excuse", [
    ([], record("new", "web", 100, error="ECONNREFUSED"), None),
    (of_a("power cut", 30), record("new", "web", 100.5, 132, error="ETIMEDOUT"), excuses.SILENT),
    (of_a("power cut", 30), record("new", "web", 102, 134, error="ETIMEDOUT"), None),
    (of_a("shutdown", 30), record("new", "web", 100.5, error="ECONNREFUSED"), None),
    ([], record("new", "web", 100, error="ECONNRESET", tracked=["TCP C 1 V 2 A", "TCP C 1 V 2 B"]),
     excuses.TWO_ENTRIES),
    ([], record("new", "web", 100, error="ECONNRESET", tracked=["TCP C 1 V 2 A", "TCP C 1 W 2 B"]), None),
    (of_a("shutdown", 30), record("new", "single", 105, error="ECONNREFUSED"), excuses.NO_BACKEND),
    (of_a("restart", 3), record("new", "web", 100.5, error="ECONNREFUSED"), excuses.STOPPED),
    (of_a("restart", 3), record("new", "web", 102, error="ECONNREFUSED"), None),
    (of_a("pause", 10), record("new", "db", 102, error="ECONNREFUSED"), None),
    (of_a("split", 10), record("new", "db", 104, error="ECONNREFUSED", client="a"), excuses.MINORITY),
    (of_a("split", 10), record("new", "db", 102, error="ECONNREFUSED", client="a"), None),
    (of_a("split", 10), record("new", "db", 116, error="ECONNREFUSED", client="a"), None),
    (of_a("split", 10), record("new", "db", 104, error="ECONNREFUSED"), None),
    (of_a("pause", 10), answer("single", 102, "a") | {"ended": 112}, excuses.NO_BACKEND),
    (of_a("pause", 10), answer("web", 102, "a") | {"ended": 112}, None),
    (of_a("pause", 10), record("pooled", "web", 99, 103, error="ECONNRESET", backend="a"), None),
    (of_a("split", 20), record("pooled", "web", 99, 116, error="ECONNRESET", backend="a"), excuses.LONG_SILENCE),
    (of_a("split", 20), record("pooled", "web", 99, 116, error="ECONNRESET", backend="b"), None),
    (of_a("drain", 5), record("idle", "web", 80, 120, error="ECONNRESET", backend="a"), None),
    (of_a("pause", 1.5), answer("standby", 101, "b"), None),
    (of_a("pause", 4), answer("standby", 103.5, "b"), excuses.STOPPED),
    (of_a("split", 8), answer("standby", 104, "b"), excuses.STOPPED),
    ([Outage("split", ("a", "b"), 100, ended=108)], answer("standby", 107, "b") | {"ended": 108}, None),
    (of_a("power cut", 30), answer("web", 120, "a", answered_as="stranger"), None),
    (AWAY, record("new", "web", 104.5, error="ECONNREFUSED"), excuses.CUT_OFF),
    (KILLED, record("new", "web", 102, error="ECONNREFUSED"), excuses.CUT_OFF),
    (KILLED, record("new", "web", 102, client="b", error="ECONNREFUSED"), None),
    (KILLED, record("new", "web", 103.5, error="ECONNREFUSED"), None),
    (ALONE, record("new", "web", 101.5, 107, client="b", error="slow"), excuses.CUT_OFF),
    (ALONE, record("new", "web", 102.5, 108, client="b", error="slow"), None),
    (ALONE, record("new", "standby", 109.5, 115, client="b", error="slow"), excuses.CUT_OFF),
    (ALONE, record("new", "standby", 110.5, 116, client="b", error="slow"), None),
    ([*ALONE, Outage("drain", ("b",), 90)], record("new", "web", 110, 116, client="b", error="slow"), excuses.CUT_OFF),
    ([HANG, AWAY[1]], record("new", "web", 103.97, 105, error="ECONNRESET"), excuses.CUT_OFF),
    ([HANG, AWAY[1]], record("new", "web", 105.5, error="ECONNRESET"), None),
    ([HANG], record("new", "web", 103.97, 105, error="ECONNRESET"), None),
    (AWAY, record("new", "web", 105.5, error="ECONNREFUSED"), None),
    (of_a("split", 20), record("new", "single", 120.5, error="closed", client=excuses.OUTSIDE), excuses.NO_BACKEND),
    (of_a("split", 20), record("new", "single", 122, error="closed", client=excuses.OUTSIDE), None),
    (of_a("restart", 3), record("new", "single", 103.5, error="closed", client=excuses.OUTSIDE), excuses.NO_BACKEND),
    (of_a("restart", 3), record("new", "single", 105, error="closed", client=excuses.OUTSIDE), None),
    ([], answer("db", 100, "b"), None),
    (of_a("restart", 3), record("lookup", "single", 101, error="Name or service not known"), None),
])
def test_excuse(outages, failure, excuse):
    assert verdicts(outages, failure) == [excuse]


@pytest.mark.parametrize("off, excuse", [(("p",), None), (("p", "q"), excuses.ADDRESS)])
def test_an_address_needs_one_host(off, excuse):
    week = Week(BACKENDS, ("p", "q"), [Outage("power cut", (host,), 100, ended=120) for host in off])
    slow = answer("web", 105, "a", client=excuses.OUTSIDE) | {"ended": 111}
    assert [r["excuse"] for r in week.failures([slow])] == [excuse]


@pytest.mark.parametrize("ended, excuse", [(119.98, excuses.ADDRESS), (119.5, None)])
def test_a_split_ends_just_before_the_test_reads_the_clock(ended, excuse):
    week = Week(BACKENDS, ("p", "q"), [Outage("split", ("p", "q"), 100, ended=120)])
    closed = record("new", "web", 115, ended, client=excuses.OUTSIDE, error="closed")
    assert [r["excuse"] for r in week.failures([closed])] == [excuse]


def test_a_direct_connection_excuses_only_its_own_time_and_backend():
    lost = record("pooled", "web", 99, 103, error="ECONNRESET", backend="a")
    for began, backend, excuse in (100, "a", excuses.DIRECT), (104, "a", None), (100, "b", None):
        assert verdicts([], lost, record("direct", "web", began, 110, error="closed", backend=backend)) == [excuse]


def test_a_sticky_client_may_move_away_but_not_back():
    answers = [answer("sticky", began, backend) for began, backend in ((99, "a"), (104, "b"), (115, "b"), (116, "a"))]
    assert verdicts(of_a("pause", 10), *answers) == [excuses.STOPPED, None]


@pytest.mark.parametrize("to, excuse", [("b", None), ("c", excuses.STOPPED)])
def test_a_sticky_client_moves_only_to_its_side_of_a_split(to, excuse):
    week = Week({"sticky": ("a", "b", "c")}, (), [Outage("split", ("c",), 100, ended=108)])
    assert [r["excuse"] for r in week.failures([answer("sticky", 99, "a"), answer("sticky", 109, to)])] == [excuse]


@pytest.mark.parametrize("verdict, at, found", [("ok", 107, 1), ("problem", 107, 0), ("ok", 102, 0), ("ok", 112, 0)])
def test_status_must_not_say_ok(verdict, at, found):
    refused = [record("new", "single", began, error="ECONNREFUSED") for began in range(100, 110)]
    status = record("status", None, at, verdict=verdict)
    assert verdicts(of_a("restart", 10), *refused, answer("single", 111, "a"), status).count(None) == found


def lost(kind, service, began, **more):
    return record(kind, service, began, began + 5, error="lost", **more)


def of_flow(service, began, backend="a", answered=99, **more):
    return lost("flow", service, began, backend=backend, answered=answered, **more)


@pytest.mark.parametrize("outages, failure, excuse", [
    ([], lost("datagram", "web", 100), None),
    (of_a("restart", 3), lost("datagram", "web", 97), None),
    (of_a("restart", 3), lost("datagram", "web", 100.5), excuses.STOPPED),
    (of_a("restart", 3), of_flow("web", 102), None),
    (of_a("shutdown", 30), of_flow("web", 100.5), None),
    (of_a("drain", 5), of_flow("web", 100.5), None),
    (of_a("pause", 10), lost("datagram", "web", 100.5), excuses.SILENT),
    (of_a("pause", 10), lost("datagram", "web", 102), None),
    (of_a("pause", 10), of_flow("web", 103.5), excuses.SILENT),
    (of_a("pause", 10), of_flow("web", 104.5), None),
    (of_a("pause", 10), of_flow("web", 101, "b"), None),
    (of_a("pause", 10), of_flow("web", 109, "b", client="a"), excuses.CUT_OFF),
    (of_a("restart", 3), of_flow("single", 104.5), excuses.NO_BACKEND),
    (of_a("restart", 3), of_flow("single", 105.5), None),
    (KILLED, of_flow("web", 103.5), excuses.CUT_OFF),
    (KILLED, of_flow("web", 104.5), None),
    (ALONE, lost("datagram", "web", 101.5, client="b"), excuses.CUT_OFF),
    (ALONE, lost("datagram", "web", 102.5, client="b"), None),
    (ALONE, of_flow("web", 109.5, client="b"), excuses.CUT_OFF),
    (ALONE, of_flow("web", 110.5, client="b"), None),
])
def test_excuse_of_a_datagram(outages, failure, excuse):
    assert verdicts(outages, failure) == [excuse]


@pytest.mark.parametrize("outages, port, found", [
    ([], 1, [None]), ([], 2, []), (of_a("pause", 1.5), 1, [None]), (of_a("pause", 4), 1, [excuses.STOPPED]),
    (of_a("sick", 9), 1, [excuses.STOPPED]), (of_a("deployment", 1), 1, [excuses.STOPPED])])
def test_a_flow_stays_with_its_backend(outages, port, found):
    assert verdicts(outages, answer("web", 99, "a", port=1) | {"kind": "flow"},
                    answer("web", 104, "b", port=port) | {"kind": "flow"}) == found


def test_a_sticky_client_is_one_in_each_family():
    assert verdicts([], answer("sticky", 99, "a", family=4), answer("sticky", 100, "b", family=6)) == []
    assert verdicts([], answer("sticky", 99, "a", family=6), answer("sticky", 100, "b", family=6)) == [None]


def direct(due, seconds, **more):
    return record("direct", "web", due - 2, due + seconds, due=due, backend="a", **more)


LATE = answer("web", 102, "a") | {"ended": 110}
NO_NAME = "Temporary failure in name resolution"


@pytest.mark.parametrize("outages, failure, beside, excused", [
    ([], LATE, direct(103, 7), True),
    ([], LATE, direct(103, 5.5), False),
    ([], LATE, direct(93, 8), False),
    ([], LATE, direct(111, 8), False),
    ([], LATE, direct(102, 8, error="ECONNRESET"), False),
    (of_a("pause", 10), LATE, direct(102, 8), False),
    (of_a("split", 10), LATE, direct(102, 8), False),
    ([], lost("datagram", "web", 102), direct(102, 5), True),
    ([], lost("datagram", "web", 102), direct(102, 4.1), False),
    ([], record("idle", "web", 60, 134, due=102, error="ETIMEDOUT", backend="a"), direct(102, 31), True),
    ([], record("new", "web", 102, 134, error="ETIMEDOUT"), direct(102, 8), False),
    ([], record("lookup", "web", 102, 112, error=NO_NAME), direct(102, 10), True),
    ([], record("lookup", "web", 102, error=NO_NAME), direct(102, 10), False),
    ([], record("new", "web", 102, 110, error="ECONNREFUSED"), direct(102, 8), False),
    ([], record("pooled", "web", 102, 110, error="ECONNRESET", backend="a"), direct(102, 8), False),
    ([], answer("standby", 102, "b") | {"ended": 110}, direct(102, 8), False),
])
def test_slow_direct_requests_excuse_only_what_is_as_slow(outages, failure, beside, excused):
    assert verdicts(outages, failure, beside) == [excuses.DIRECT_SLOW if excused else None]


@pytest.mark.parametrize("back, off, at, excuse", [
    ("a", "b", 106.5, excuses.NO_BACKEND), ("a", "b", 107.5, None), ("b", "a", 106.5, None)])
def test_only_the_main_backend_waits_for_a_check(back, off, at, excuse):
    outages = [Outage("shutdown", (back,), 90, ended=103), Outage("shutdown", (off,), 90)]
    assert verdicts(outages, record("new", "standby", at, error="ECONNREFUSED")) == [excuse]


GIVEN_UP = Outage("given up", ("a",), 112, ended=140)
DROPPED = [*of_a("split", 13), GIVEN_UP]
UNPUBLISHED = [*of_a("deployment", 1), Outage("no publisher", ("m",), 90, ended=120)]


@pytest.mark.parametrize("outages, seen, found", [
    (of_a("sick", 9), answer("web", 103.5, "a"), []),
    (of_a("sick", 9), answer("web", 104.5, "a"), [None]),
    (of_a("sick", 9), answer("web", 104.5, "a", port=1) | {"kind": "flow"}, [None]),
    (of_a("sick", 9), answer("web", 109.5, "a"), []),
    (of_a("sick", 9), answer("standby", 104, "b"), [excuses.STOPPED]),
    (of_a("sick", 9), record("new", "web", 101, error="ECONNREFUSED"), [None]),
    (of_a("sick", 9), record("pooled", "web", 101, error="ECONNRESET", backend="a"), [None]),
    (of_a("sick", 3), record("new", "single", 106.5, error="ECONNREFUSED"), [excuses.NO_BACKEND]),
    (of_a("sick", 3), record("new", "single", 107.5, error="ECONNREFUSED"), [None]),
    (of_a("deployment", 1), record("pooled", "web", 100.5, error="closed", backend="a"), [excuses.STOPPED]),
    (of_a("deployment", 1), record("new", "single", 100.5, error="ECONNREFUSED"), [None]),
    (of_a("deployment", 1), answer("standby", 100.5, "b"), [None]),
    (of_a("deployment", 1), of_flow("single", 100.5), [None]),
    (of_a("sick", 9), answer("single", 104.5, "a", port=1) | {"kind": "flow"}, []),
    (of_a("pause", 4), record("lookup", "single", 103, error="No address associated"), [excuses.NO_BACKEND]),
    (of_a("pause", 4), record("lookup", "web", 103, error="No address associated"), [None]),
    (DROPPED, record("new", "single", 130, error="ECONNREFUSED"), [excuses.GIVEN_UP]),
    (DROPPED, record("new", "single", 145, error="ECONNREFUSED"), [None]),
    (DROPPED, record("new", "web", 130, error="ECONNREFUSED"), [None]),
    (DROPPED, record("idle", "web", 90, 135, error="ECONNRESET", backend="a"), [excuses.GIVEN_UP]),
    ([GIVEN_UP], record("new", "single", 130, error="ECONNREFUSED"), [None]),
    ([Outage("split", ("a", "c"), 100, ended=120), GIVEN_UP], record("new", "single", 130, error="ECONNREFUSED"),
     [None]),
    (UNPUBLISHED, record("new", "single", 106.5, error="ECONNREFUSED"), [excuses.POLLING]),
    (UNPUBLISHED, of_flow("single", 106.5), [excuses.POLLING]),
    (UNPUBLISHED, record("new", "single", 107.5, error="ECONNREFUSED"), [None]),
    (UNPUBLISHED, record("new", "single", 95, error="ECONNREFUSED"), [None]),
    (UNPUBLISHED, record("new", "web", 102, error="ECONNREFUSED"), [None]),
])
def test_excuse_with_mesos(outages, seen, found):
    assert [r["excuse"] for r in Week(BACKENDS, (), outages, checked=True).failures([seen])] == found


@pytest.mark.parametrize("service, excuse", [("db", excuses.NO_BACKEND), ("web", None)])
def test_a_standby_is_no_backend_for_a_name(service, excuse):
    assert verdicts(of_a("shutdown", 30), record("lookup", service, 110, error="No address")) == [excuse]


@pytest.mark.parametrize("began, port, backend, excuse", [
    (10, 1, "a", excuses.SILENT), (10, 2, "a", None), (10, 1, "b", None), (-300, 1, "a", None)])
def test_a_new_socket_with_a_recent_port_is_a_flow(began, port, backend, excuse):
    earlier = answer("web", began, backend, port=port) | {"kind": "datagram"}
    assert verdicts(of_a("power cut", 30), earlier, record("datagram", "web", 102, error="lost", port=1)) == [excuse]


@pytest.mark.parametrize("service, port, found", [("single", 1, []), ("single", 2, [None]), ("web", 1, [None])])
def test_such_a_flow_stays_with_the_only_task_when_that_is_sick(service, port, found):
    assert verdicts(of_a("sick", 30), answer(service, 10, "a", port=port) | {"kind": "datagram"},
                    answer(service, 110, "a", port=1) | {"kind": "datagram"}) == found


@pytest.mark.parametrize("outages, before, after, backend, excuse", [
    (of_a("shutdown", 30), 100, 102, "b", excuses.FLOW_MOVED), (of_a("drain", 30), 100, 102, "b", excuses.FLOW_MOVED),
    (of_a("shutdown", 30), 99, 102, "b", None), (of_a("shutdown", 30), 100, 103, "b", None),
    (of_a("drain", 30), 100, 102, "a", None), ([], 100, 102, "b", None),
    (of_a("sick", 30), 100, 102, "b", excuses.FLOW_MOVED)])
def test_a_flow_may_lose_one_datagram_when_it_moves(outages, before, after, backend, excuse):
    around = [answer("web", when, host, port=1) | {"kind": "flow"} for when, host in ((before, "a"), (after, backend))]
    lost = record("flow", "web", 101, 106, error="lost", port=1, backend="a", answered=before)
    assert verdicts(outages, lost, *around)[0] == excuse


@pytest.mark.parametrize("next_port, excuse", [("31001", excuses.FLOW_MOVED), ("31000", None)])
def test_a_deployment_may_move_a_flow_within_its_host(next_port, excuse):
    around = [answer("web", when, "a", port=1, backend_port=port) | {"kind": "flow"}
              for when, port in ((100, "31000"), (102, next_port))]
    lost = record("flow", "web", 101, 106, error="lost", port=1, backend="a", answered=100)
    assert verdicts(of_a("deployment", 2), lost, *around) == [excuse]


@pytest.mark.parametrize("is_brief, failure, excuse", [
    (True, of_flow("web", 106), excuses.SILENT), (False, of_flow("web", 106), None),
    (True, of_flow("web", 106, "b"), None), (True, of_flow("web", 111), None),
    (True, lost("datagram", "web", 106), None)])
def test_a_flow_stays_with_a_host_that_boots_at_once(is_brief, failure, excuse):
    assert verdicts([Outage("power cut", ("a",), 100, ended=110, is_brief=is_brief)], failure) == [excuse]


@pytest.mark.parametrize("outages, began, excuse", [
    (of_a("pause", 1.5), 102, excuses.NO_BACKEND), (of_a("pause", 1.5), 104, None), (of_a("pause", 1.5), 101, None),
    (of_a("pause", 10), 110.5, None), (of_a("shutdown", 1.5), 102, None)])
def test_a_name_may_lack_a_family_after_a_pause_that_woke_no_backup(outages, began, excuse):
    assert verdicts(outages, record("lookup", "standby", began, error="No address")) == [excuse]


@pytest.mark.parametrize("began, excuse", [(108, excuses.CUT_OFF), (110, None)])
def test_a_task_stays_in_the_kernel_of_a_host_without_vipd(began, excuse):
    week = Week(BACKENDS, (), [*of_a("restart", 2), Outage("no vipd", ("c",), 99, ended=109)], checked=True)
    assert [r["excuse"] for r in week.failures([record("new", "web", began, error="ECONNREFUSED")])] == [excuse]
