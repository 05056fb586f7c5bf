#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes a script a C source:  embed.py SCRIPT NAME.c  defines the string NAME."""
import pathlib
import sys

output = pathlib.Path(sys.argv[2])
numbers = ",\n".join(str(byte) for byte in pathlib.Path(sys.argv[1]).read_text("ascii").encode())
output.write_text(f"const char {output.stem}[] = {{\n{numbers},\n0}};\n")
