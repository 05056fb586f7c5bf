#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""Looks for two mistakes that no compiler reports.

If `array` has the attribute counted_by, GCC 16.2 evaluates `x` twice in `x->array`. So `x` must have no side effect.

ccache 4.7 does not know that an object depends on the file of an #embed, and returns the old object after a change.
But if a source names __TIME__, even in a comment, ccache compares the preprocessor's output, which has that file.

    check_c23.py REPOSITORY"""
import pathlib
import re
import sys

root = pathlib.Path(sys.argv[1])
sources = {file.relative_to(root): file.read_text()
           for folder in ("agent", "gossip", "ipvs", "tools") for file in sorted((root / folder).rglob("*.[ch]"))}
counted = {name for text in sources.values() for name in re.findall(r"(\w+)\[\] __attribute__\(\(counted_by", text)}
assert counted, "found no array with counted_by"

STEP_OR_CALL = r"(\+\+|--|\w\()"
IN_INDEX = rf"\[[^][;]*{STEP_OR_CALL}[^][;]*\]"
IN_PARENTHESES = r"\([^();]*(\+\+|--)[^();]*\)"
CALL = r"\w\(([^();]|\([^();]*\))*\)"
TWICE = re.compile(rf"({IN_INDEX}|{IN_PARENTHESES}|{CALL}|\+\+|--)(->\w+|\.\w+)*->({'|'.join(counted)})\b")

problems = []
for path, text in sources.items():
    problems += [f"{path}: GCC may evaluate `{found[0]}` twice; use a variable" for found in TWICE.finditer(text)]
    if re.search(r"^#embed", text, re.M) and "__TIME__" not in text:
        problems.append(f"{path}: name __TIME__ in a comment, or ccache misses changes of the embedded file")

print("\n".join(problems) or "counted_by and #embed are used safely")
sys.exit(bool(problems))
