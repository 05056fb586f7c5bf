#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""The manual stays short: small cells in tables, a limit of words, and each time in the reference only.

    check_manual.py SOURCE_ROOT
"""
import pathlib
import re
import sys

CELL_WORDS, GUIDE_WORDS, ARCHITECTURE_WORDS = 40, 24000, 4000
# This one may repeat times of the reference.
FAILURES = "docs/ideas/failures.md"


def long_cells(text):
    for number, line in enumerate(text.splitlines(), 1):
        for cell in re.split(r"(?<!\\)\|", line) if line.lstrip().startswith("|") else ():
            if len(cell.split()) > CELL_WORDS:
                yield number, f"a cell has {len(cell.split())} words, and may have {CELL_WORDS}"


def times(text):
    """Those in prose. Commands and their output may have some."""
    prose = re.sub(r"^```.*?^```|`[^`\n]*`", lambda code: "\n" * code[0].count("\n"), text, flags=re.M | re.S)
    for number, line in enumerate(prose.splitlines(), 1):
        for time in re.findall(r"\b\d[\d.]* (?:ms|s|min|h|seconds|minutes|hours|days)\b", line):
            yield number, f"'{time}' belongs into docs/reference/times.md"


def check(root):
    guide_words = 0
    for page in sorted([*root.glob("*.md"), *root.glob("docs/**/*.md")]):
        name, text = str(page.relative_to(root)), page.read_text()
        if name.startswith("docs/dev/"):
            continue
        found = list(long_cells(text))
        if name.startswith("docs/") and not name.startswith("docs/reference/"):
            guide_words += len(text.split())
            found += times(text) if name != FAILURES else []
        yield from (f"{name}:{number}: {problem}" for number, problem in found)
    map_words = len((root / "ARCHITECTURE.md").read_text().split())
    for what, words, limit in [("docs/ without reference/ and dev/", guide_words, GUIDE_WORDS),
                               ("ARCHITECTURE.md", map_words, ARCHITECTURE_WORDS)]:
        if not 0 < words <= limit:
            yield f"{what} has {words} words, and may have {limit}"


if __name__ == "__main__":
    sys.exit("\n".join(check(pathlib.Path(sys.argv[1]))) or None)
