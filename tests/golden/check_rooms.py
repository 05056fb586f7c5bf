#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""Holds the includes of agent/ against ARCHITECTURE.md: each folder may use only what the table there allows, and no
folders may use each other in a circle. Each folder has a row there. In inspect/, a folder may use only those in the rows
above its own, and only standing/ may read the judge's reasons. The files ingress/balancer* use each other in no
circle either.

    check_rooms.py REPOSITORY"""
import collections
import graphlib
import pathlib
import re
import sys

root = pathlib.Path(sys.argv[1])
problems = []

# | `kernel/` | contents | `base`, `table` |
# | `kernel/cut/` | contents | part of `kernel` |
allowed, above, listed, inspect_order = {}, [], set(), []
for line in (root / "ARCHITECTURE.md").read_text().split("### agent/")[1].split("\n\n## ")[0].splitlines():
    cells = [c.strip() for c in line.strip("|").split("|")]
    if len(cells) != 3 or not cells[0].startswith("`"):
        continue
    folder = cells[0].strip("`/")
    listed.add(folder)
    if folder.split("/")[0] == "inspect":
        inspect_order.append(f"agent/{folder}")
    if cells[2].startswith("part of"):
        if cells[2] != f"part of `{folder.rpartition('/')[0]}`":
            problems.append(f"ARCHITECTURE.md: {folder}/ can only be part of the folder that it lies in")
        continue
    allowed[folder] = {*above, "ipvs", "gossip"} if "all of the above" in cells[2] else set(re.findall(r"`([\w/]+)`", cells[2]))
    above.append(folder)
assert {"base", "table", "inspect"} <= set(allowed), "ARCHITECTURE.md has no table of folders as this test expects"

folders = {str(p.parent.relative_to(root / "agent")) for p in (root / "agent").glob("*/**/*.[ch]")}
problems.extend(f"ARCHITECTURE.md has no row for agent/{f}/" for f in sorted(folders - listed))
problems.extend(f"ARCHITECTURE.md has a row for agent/{f}/, which is not there" for f in sorted(listed)
                if not (root / "agent" / f).is_dir() and not (root / "agent" / f"{f}.c").exists())


def room_of(path):
    """The folder of the table that a file belongs to; "daemon" for what connects them; "ipvs" and "gossip"."""
    parts = path.split("/")
    if parts[0] != "agent":
        return parts[0]
    inside = "/".join(parts[1:])
    return next((r for r in sorted(allowed, key=len, reverse=True) if inside.startswith((f"{r}/", f"{r}."))), "daemon")


uses = collections.defaultdict(set)
for file in sorted((root / "agent").rglob("*.[ch]")):
    name = str(file.relative_to(root))
    room = room_of(name)
    for header in re.findall(r'^#include "([^"]+)"', file.read_text(), re.M):
        user, used = name.rpartition("/")[0], header.rpartition("/")[0]
        if user in inspect_order and used in inspect_order[inspect_order.index(user) + 1:]:
            problems.append(f"{name} includes {header}, but {used}/ comes after {user}/ in ARCHITECTURE.md")
        other = room_of(header)
        if other == room:
            continue
        uses[room].add(other)
        if room != "daemon" and other not in allowed[room]:
            problems.append(f"{name} includes {header}, but {room}/ may not use {other}/")

# A part of the balancer uses the one that defines a function which it names, whichever header declares that.
parts = {file.name: re.sub(r'/\*.*?\*/|#include "[^"]*"', "", file.read_text(), flags=re.S) for file in (root / "agent/ingress").glob("balancer*.c")}
homes = {function: part for part, text in parts.items() for function in re.findall(r"^(?!static)\w[^(\n]*\b(\w+)\(", text, re.M)}
assert "balancer_new" in homes, "the balancer's functions are not where this test expects them"
calls = {part: {homes[word] for word in re.findall(r"\w+", text) if word in homes} - {part} for part, text in parts.items()}

for graph in uses, calls:
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as e:
        problems.append("a circle: " + " -> ".join(reversed(e.args[1])))

RAW = re.compile(r"\bREASONS?_[A-Z]\w*|\b(readiness_judge|readiness_evidence|judge_vip)\b|(\.|->)(judgement|waived|findings)\b|\bfaults *&[^&]"
                 r"|standing/reasons\.h")
for file in sorted([*(root / "agent/inspect").rglob("*.[ch]"), *(root / "tools").rglob("*.[ch]")]):
    if file.parent.name != "standing" and (found := RAW.search(file.read_text())):
        problems.append(f"{file.relative_to(root)} uses {found[0]}: print the standing instead (agent/inspect/standing/standing.h)")

print("\n".join(problems) or "agent/: each folder uses only what it may")
sys.exit(bool(problems))
