#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""The built programs have the hardening of the Debian package.

    check_hardening.py [--fortify] PROGRAM...
"""
import os
import re
import subprocess
import sys

signs = {"the stack protector": r"__stack_chk_fail", "BIND_NOW": r"\bBIND_NOW\b", "RELRO": r"\bGNU_RELRO\b",
         "PIE": r"file type is DYN"}
programs = sys.argv[1:]
if programs[0] == "--fortify":
    signs["FORTIFY"] = r"\b__\w+_chk@"
    del programs[0]

problems = []
for program in programs:
    elf = subprocess.check_output(["readelf", "--wide", "--segments", "--dynamic", "--dyn-syms", program],
                                  text=True, env={**os.environ, "LC_ALL": "C"})
    problems += [f"{program} lacks {name}" for name, sign in signs.items() if not re.search(sign, elf)]
sys.exit("\n".join(problems) or 0)
