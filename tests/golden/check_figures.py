#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""Each figure in the README's table stands in the section of benchmarks.md to which its row links.

    check_figures.py SOURCE_ROOT
"""
import pathlib
import re
import sys


def numbers(text):
    return set(re.findall(r"(?<![\w.,])\d+(?:[.,]\d+)*", text))


def check(root):
    page = (root / "docs/dev/benchmarks.md").read_text()
    sections = {heading.lower().replace(" ", "-"): body
                for heading, body in re.findall(r"^## (.*?)\n(.*?)(?=^## |\Z)", page, re.M | re.S)}
    table = (root / "README.md").read_text().split("\n## Figures")[1].split("\n## ")[0]
    rows = re.findall(r"^\|.*", table, re.M)[2:]
    assert rows, "the README does not look as this test expects"
    for row in rows:
        known = numbers(" ".join(sections[anchor] for anchor in re.findall(r"benchmarks\.md#([\w-]+)", row)))
        for number in sorted(numbers(row) - known):
            yield f"README.md: {number} is not in the linked section of benchmarks.md: {row[:60]}"


if __name__ == "__main__":
    sys.exit("\n".join(check(pathlib.Path(sys.argv[1]))) or None)
