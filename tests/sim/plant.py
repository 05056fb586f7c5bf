# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes a copy of a source file with one mistake in it:  plant.py FILE COPY RIGHT WRONG"""
import sys
from pathlib import Path

file, copy, right, wrong = sys.argv[1:]
text = Path(file).read_text()
if text.count(right) != 1:
    sys.exit(f"{file} has `{right}` {text.count(right)} times, not once: adapt tests/sim/meson.build")
Path(copy).write_text(text.replace(right, wrong))
