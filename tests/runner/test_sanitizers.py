# SPDX-License-Identifier: GPL-2.0-or-later
"""Which files of a sanitizer fail a scenario."""
import pytest
import sanitizers

KILLED = "==vipctl==2168==Unable to get registers from thread 2127.\n"
LEAK = "==vipctl==2127==ERROR: LeakSanitizer: detected memory leaks\n"


@pytest.fixture
def report(tmp_path, monkeypatch):
    monkeypatch.setattr(sanitizers, "_folder", tmp_path)
    return tmp_path / "report.vipctl.2127"


@pytest.mark.parametrize("text, n_found", [
    (KILLED, 0), (KILLED * 2, 0), (LEAK, 1), (KILLED + LEAK, 1), (LEAK + KILLED, 1), ("anything else\n", 1)])
def test_a_kill_during_the_search_for_leaks_is_no_finding(report, text, n_found):
    report.write_text(text)
    assert len(sanitizers.take_reports()) == n_found


def test_a_report_that_is_still_empty_is_read_later(report):
    with report.open("w") as file:
        assert sanitizers.take_reports() == []
        file.write(LEAK)
    assert sanitizers.take_reports() == [f"a sanitizer has written {report.name}\n{LEAK}"]
