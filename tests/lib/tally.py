# SPDX-License-Identifier: GPL-2.0-or-later
"""Adds up what the rings of tests/run have reported:  tally.py RESULTS PATTERN RING...
Or lists the scenarios that get a second try, as pytest names them:  tally.py --again RESULTS RING
Or writes a report with one skipped case:  tally.py --skip REPORT NAME WHY

Each ring leaves RING.xml or RING-*.xml in JUnit's format and its exit status in RING.status. A ring that failed
without a failed case (a crash, a time-out) counts as a failed case, and so does one that ran none,
unless a pattern selected the cases.

A scenario that was only too slow gets a second try, alone, with the report RING*-again.xml. If it passes then, it
counts as passed and is listed as unsteady. conftest.py decides what was only too slow."""
import collections
import pathlib
import sys
import xml.etree.ElementTree as ElementTree

# `outcome` is passed, failed, skipped or unsteady. `kept` is the folder with the logs of a failure, or None.
Case = collections.namedtuple("Case", "name outcome message too_slow kept", defaults=[False, None])


def printed_reason(case):
    """Meson reports no reason for a skip, but keeps the test's output."""
    return case.findtext("system-out", "").rpartition("\n")[2].removeprefix("skipped: ") or "no reason given"


def cases(path):
    """The cases of a report."""
    try:
        root = ElementTree.parse(path).getroot()
    except ElementTree.ParseError as e:
        yield Case(path.name, "failed", f"the report is broken: {e}")
        return
    for case in root.iter("testcase"):
        name = "::".join(filter(None, (case.get("classname"), case.get("name"))))
        outcome, message = "passed", ""
        for child in case:
            if child.tag in ("failure", "error"):
                outcome, message = "failed", child.get("message") or ""
            elif child.tag == "skipped" and outcome == "passed":
                outcome, message = "skipped", child.get("message") or printed_reason(case)
        properties = [(p.get("name"), p.get("value")) for p in case.iter("property")]
        too_slow = {value for key, value in properties if key == "failure"} == {"too slow"}
        yield Case(name, outcome, message.partition("\n")[0], too_slow, dict(properties).get("kept"))


def tries(results, ring):
    """The cases of the ring's first try, and those of its second."""
    first, second = [], []
    for report in sorted([*results.glob(f"{ring}.xml"), *results.glob(f"{ring}-*.xml")]):
        (second if report.name.endswith("-again.xml") else first).extend(cases(report))
    # A scenario that also fails in its teardown has two cases.
    wrong = {case.name for case in first if case.outcome == "failed" and not case.too_slow}
    return [case._replace(too_slow=False) if case.name in wrong else case for case in first], second


def gets_second_try(case):
    return case.outcome == "failed" and case.too_slow


def print_again(results, ring):
    """tests.netns.test_x::test_y[z] is tests/netns/test_x.py::test_y[z]."""
    first, _ = tries(pathlib.Path(results), ring)
    for name in sorted({case.name for case in first if gets_second_try(case)}):
        module, _, test = name.partition("::")
        print(module.replace(".", "/") + ".py::" + test)


def tally_ring(ring, results, selected):
    """The ring's cases, with one more for what no case tells."""
    first, second = tries(results, ring)
    passed_again = {c.name for c in second} - {c.name for c in second if c.outcome != "passed"}
    found = [c._replace(outcome="unsteady") if gets_second_try(c) and c.name in passed_again else c for c in first]
    status_file = results / f"{ring}.status"
    status = int(status_file.read_text()) if status_file.exists() else -1
    outcomes = {case.outcome for case in found}
    if status != 0 and "failed" not in outcomes and not (status == 1 and "unsteady" in outcomes):
        # pytest's 5: the pattern selected nothing.
        if not (selected and status == 5):
            found.append(Case(f"ring {ring}", "failed", f"it ended with status {status}"))
    if not found and not selected:
        found.append(Case(f"ring {ring}", "failed", "it ran no test"))
    return found


def write_skip(report, name, why):
    suite = ElementTree.Element("testsuite")
    ElementTree.SubElement(ElementTree.SubElement(suite, "testcase", name=name), "skipped", message=why)
    ElementTree.ElementTree(suite).write(report)


def print_skips(found):
    """One line for each reason."""
    by_reason = collections.defaultdict(list)
    for case in found:
        if case.outcome == "skipped":
            by_reason[case.message].append(case.name)
    for why, (first, *others) in by_reason.items():
        print(f"    skipped: {first}{f' and {len(others)} more' if others else ''}: {why}")


def main(results, pattern, *rings):
    total = collections.Counter()
    for ring in rings:
        found = tally_ring(ring, pathlib.Path(results), bool(pattern))
        count = collections.Counter("passed" if case.outcome == "unsteady" else case.outcome for case in found)
        total += count
        print(f"{ring:12} {count['passed']:5} passed {count['failed']:5} failed {count['skipped']:5} skipped")
        for case in found:
            if case.outcome in ("failed", "unsteady"):
                print(f"    {case.outcome}: {case.name}" + (f": {case.message}" if case.message else ""))
            if case.kept:
                print(f"        lost connections, logs and events: {case.kept}")
        print_skips(found)
    if not total:
        print("no test matches the pattern")
    print(f"{total['passed']} passed, {total['failed']} failed, {total['skipped']} skipped", flush=True)
    return 1 if total["failed"] or not total else 0


if __name__ == "__main__":
    action = {"--again": print_again, "--skip": write_skip}.get(sys.argv[1])
    sys.exit(action(*sys.argv[2:]) if action else main(*sys.argv[1:]))
