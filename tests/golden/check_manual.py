#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""The manual has small cells in tables and a limit of words, and each time in a guide agrees with times.md.
Earlier releases belong in the changelog.

    check_manual.py SOURCE_ROOT

A guide writes a time as a link to a section of times.md. The link's title quotes words from the first cell of one row:

    [within a minute](../reference/times.md#databases "demote the old primary")

The second cell of that row must have each time of the link's text. "60 s" and "a minute" are the same time.
"""
import pathlib
import re
import sys
from fractions import Fraction

CELL_WORDS, MANUAL_WORDS, ARCHITECTURE_WORDS = 40, 50000, 4000
TIMES_PAGE = "docs/reference/times.md"
# Phrases whose times are not vipd's: they belong to another program, or to an example.
OTHER_TIMES = {
    "docs/ideas/backends.md": ["host2 pauses for a second"],
    "docs/sources/checks.md": ["lines a day"],
    "docs/sources/databases.md": ['"master" for ten more seconds', "ten seconds by default",
                                  "refuses writes after three seconds"],
    "docs/start/install.md": ["commands wait for up to ten minutes"],
    "docs/start/migration.md": ["tokens expire after five days"],
    "docs/start/one-machine.md": ["takes five minutes"],
}
OUTAGE_TITLE = "first five minutes"

PAGES_OF_THE_PAST = {"docs/dev/releases.md"}
# No command repeats this comparison, so it says which release it measured.
SECTIONS_OF_THE_PAST = {"docs/dev/benchmarks.md": "Beside dcos-l4lb"}
OLDER_PROGRAM = r"\bolder\s+vip(?:d|ctl)\b"
# Pages for contributors may have these words, because the tests read the data of earlier releases.
EARLIER_RELEASE = r"\b(?:earlier|former|old|older|previous)\s+releases?\b"

NUMBERS = {"half a": Fraction(1, 2), "half an": Fraction(1, 2), "a": 1, "an": 1, "one": 1, "two": 2, "three": 3,
           "four": 4, "five": 5, "six": 6, "seven": 7, "eight": 8, "nine": 9, "ten": 10, "eleven": 11, "twelve": 12,
           "fifteen": 15, "twenty": 20, "thirty": 30}
SECONDS = {"ms": Fraction(1, 1000), "s": 1, "second": 1, "min": 60, "minute": 60, "h": 3600, "hour": 3600,
           "day": 86400, "week": 7 * 86400}
NUMBER = "|".join([r"\d+(?:\.\d+)?", *NUMBERS])
TIME = re.compile(rf"\b(?:({NUMBER})\s+to\s+)?({NUMBER})\s+(?:more\s+)?({'|'.join(SECONDS)})s?\b", re.I)
# "A second" is a time only after one of these words. Elsewhere it counts, as in "a second server".
BEFORE_A_SECOND = re.compile(r"\b(about|after|for|of|once|than|within)\s+$", re.I)
TIME_LINK = re.compile(r'\[([^][]*)\]\([./]*reference/times\.md#([\w-]+)(?:\s+"([^"]*)")?\)')


def long_cells(text):
    for number, line in enumerate(text.splitlines(), 1):
        for cell in re.split(r"(?<!\\)\|", line) if line.lstrip().startswith("|") else ():
            if len(cell.split()) > CELL_WORDS:
                yield number, f"a cell has {len(cell.split())} words, and may have {CELL_WORDS}"


def blank(pattern, text):
    """Replaces each match by a dash, and keeps the numbers of the lines."""
    return re.sub(pattern, lambda match: "-" + "\n" * match[0].count("\n"), text)


def line_of(match):
    return match.string.count("\n", 0, match.start()) + 1


def durations(text):
    """The times in a text. Each is a tuple of seconds: one value, or the two ends of a range."""
    return {tuple(Fraction(NUMBERS.get(number, number)) * SECONDS[unit] for number in numbers if number)
            for *numbers, unit in TIME.findall(" ".join(text.lower().split()))}


def rows_of(times_page):
    """(anchor of the section, first cell, second cell) for each row of a table."""
    for heading, body in re.findall(r"^## (.*?)\n(.*?)(?=^## |\Z)", times_page, re.M | re.S):
        for event, time in re.findall(r"^\| (.*?) \| (.*?) \|", body, re.M):
            yield heading.lower().replace(" ", "-"), event, time


def wrong_times(prose, rows):
    for link in TIME_LINK.finditer(prose):
        words, anchor, title = (" ".join(part.split()) for part in link.groups(""))
        cells = [time for section, event, time in rows if section == anchor and title and title in event]
        if not durations(words):
            yield line_of(link), f"'{words}' links to {TIMES_PAGE}, but gives no time"
        elif len(cells) != 1:
            yield line_of(link), f"the title '{title}' matches {len(cells)} rows of {TIMES_PAGE}#{anchor}, not one"
        elif not durations(words) <= durations(cells[0]):
            yield line_of(link), f"'{words}' disagrees with '{cells[0]}' in {TIMES_PAGE}"


def unlinked_times(prose, allowed):
    for pattern in [TIME_LINK, *(r"\s+".join(map(re.escape, phrase.split())) for phrase in allowed)]:
        prose = blank(pattern, prose)
    for time in TIME.finditer(prose):
        words = " ".join(time[0].split())
        if words.lower() != "a second" or BEFORE_A_SECOND.search(prose, 0, time.start()):
            yield line_of(time), f"'{words}' needs a link to its row in {TIMES_PAGE}"


def earlier_releases(root):
    """A pattern for the number of each release but the newest, and for each recorded commit."""
    numbers = re.findall(r"^vipd \((.*?)\)", (root / "debian/changelog").read_text(), re.M)[1:]
    commits = [folder.name for folder in root.glob("tests/releases/*") if folder.is_dir()]
    return "|".join([*(rf"(?<![\d.]){re.escape(number)}(?!\.?\d)" for number in numbers), *commits, OLDER_PROGRAM])


def mentions_of_the_past(root):
    releases = earlier_releases(root)
    man_pages = [*root.glob("agent/*.[158]"), *root.glob("tools/**/*.[158]")]
    for page in sorted([*root.glob("*.md"), *root.glob("tests/*.md"), *root.glob("docs/**/*.md"), *man_pages]):
        name, text = str(page.relative_to(root)), page.read_text()
        if name in PAGES_OF_THE_PAST:
            continue
        if name in SECTIONS_OF_THE_PAST:
            text = blank(rf"(?ms)^## {SECTIONS_OF_THE_PAST[name]}$.*?(?=\n## |\Z)", text)
        in_manual = name.startswith("docs/") and not name.startswith("docs/dev/")
        is_for_users = in_manual or page in man_pages or name == "docs/dev/failure-cases.md"
        for found in re.finditer(f"{releases}|{EARLIER_RELEASE}" if is_for_users else releases, text, re.I):
            words = " ".join(found[0].split())
            yield f"{name}:{line_of(found)}: '{words}' is of the past, which belongs in debian/changelog"


def check(root):
    yield from mentions_of_the_past(root)
    rows = list(rows_of((root / TIMES_PAGE).read_text()))
    for page in sorted([*root.glob("*.md"), *root.glob("docs/**/*.md")]):
        name, text = str(page.relative_to(root)), page.read_text()
        if name.startswith("docs/dev/"):
            continue
        found = list(long_cells(text))
        if name.startswith("docs/") and not name.startswith("docs/reference/"):
            prose = blank(r"(?ms)^ *```.*?^ *```|`[^`\n]*`", text)
            found += wrong_times(prose, rows)
            found += unlinked_times(prose, [OUTAGE_TITLE, *OTHER_TIMES.get(name, [])])
        yield from (f"{name}:{number}: {problem}" for number, problem in found)
    map_words = len((root / "ARCHITECTURE.md").read_text().split())
    installed = re.findall(r"^share/doc/vipd/(.*\.md)$", (root / "tests/golden/installed.txt").read_text(), re.M)
    manual_words = sum(len((root / name).read_text().split()) for name in installed)
    for what, words, limit in [("the installed manual", manual_words, MANUAL_WORDS),
                               ("ARCHITECTURE.md", map_words, ARCHITECTURE_WORDS)]:
        if not 0 < words <= limit:
            yield f"{what} has {words} words, and may have {limit}"


if __name__ == "__main__":
    sys.exit("\n".join(check(pathlib.Path(sys.argv[1]))) or None)
