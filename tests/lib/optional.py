# SPDX-License-Identifier: GPL-2.0-or-later
"""Outside Debian 12 and 13, tools/deps leaves out the packages that apt does not have."""
import shutil
import sys


def needs(program):
    """Skips the test if the program is missing. A benchmark has no pytest, and fails when it runs the program."""
    if "pytest" in sys.modules and not shutil.which(program):
        sys.modules["pytest"].skip(f"no {program}: tools/deps test installs it where apt has it")
