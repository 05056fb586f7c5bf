#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""`meson install` installs just what installed.txt names, and what is a program runs. Systemd's unit goes where
the option `unitdir` says, below the prefix or not.

    check_install.py MESON BUILD_FOLDER LIST
"""
import json
import pathlib
import subprocess
import sys
import tempfile

meson, build, wanted = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3])


options = {o["name"]: o["value"] for o in json.loads(subprocess.run(
    [meson, "introspect", "--buildoptions", build], check=True, stdout=subprocess.PIPE).stdout)}
prefix = pathlib.Path(options["prefix"])
names = {str(prefix / line) for line in wanted.read_text().splitlines() if line and not line.startswith("#")}
if options["unitdir"]:
    for unit in "vipd.service", "vipd-early.service", "vipd-goodbye.service", "vipd-late.service":
        names.remove(str(prefix / "lib/systemd/system" / unit))
        names.add(str(prefix / options["unitdir"] / unit))
    names.remove(str(prefix / "lib/systemd/system-generators/vipd-generator"))
    names.add(str(prefix / f"{options['unitdir']}-generators/vipd-generator"))

with tempfile.TemporaryDirectory() as root:
    subprocess.run([meson, "install", "-C", build, "--no-rebuild", "--quiet", "--destdir", root], check=True)
    have = {"/" + str(p.relative_to(root)) for p in pathlib.Path(root).rglob("*") if not p.is_dir()}
    for program in ("sbin/vipd", "bin/vipctl"):
        subprocess.run([f"{root}{prefix}/{program}", "--help"], check=True, stdout=subprocess.DEVNULL)

for name in sorted(have - names):
    print(f"{name}: installed, but {wanted.name} does not name it")
for name in sorted(names - have):
    print(f"{name}: not installed")
sys.exit(have != names)
