# SPDX-License-Identifier: GPL-2.0-or-later
"""Shows that sim-primary finds mistakes: it puts each into a copy of the rules, and expects a broken promise.

    primary_mistakes.py LIBRARY... -- COMPILER...
"""
import os
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# The file, its text, the wrong text, and the promise that this breaks.
MISTAKES = [
    ("record.c", "STANDING_HOLDS : STANDING_LOST", "STANDING_HOLDS : STANDING_FREE",
     "1: a server that has lost the name takes it back"),
    ("rules.c", "restarted && holder && holder->passes", "false && holder->passes",
     "1: a server that restarted as a primary beside the holder takes the name"),
    ("rules.c", "&& !w->last.elected", "&& false",
     "1: a server takes the name although nobody promoted it"),
    ("rules.c", "if (restarted && (works", "if (restarted && holder && (works",
     "1: a server takes the name although nobody promoted it"),
    ("rules.c", "return waited || (compared &&", "return true || (compared &&",
     "before it has heard the others"),
    ("rules.c", "(v->any || !s->shaky)", "true",
     "3: "),
    ("rules.c", "ROLE_TIED : ROLE_WAITING", "ROLE_TIED : ROLE_STANDBY",
     "4: the holder's connections are cut"),
    ("rules.c", "s->system_id && s->system_id != recorded_id(r)", "false",
     "1: a node uses a holder that has come back with another database"),
    ("rules.c", "return s->system_id == recorded_id(r) &&", "return",
     "1: a server takes the name back with another database"),
    ("rules.c", "!primary_has_data(r, v, own) ||", "true ||",
     "3: "),
    ("rules.c", "s->passes && started_short(r, v, s)", "false",
     "1: a node uses a holder that has come back with older data"),
    ("rules.c", "!started_short(r, v, s);", "true;",
     "1: a server takes the name back with older data"),
    ("rules.c", "applied < p->earlier", "applied < p->applied",  # a position that a power cut can take back
     "4: "),
]


def simulate(folder, compiler, libraries, name, right, wrong):
    text = (ROOT / "agent/primary" / name).read_text()
    if text.count(right) != 1:
        sys.exit(f"{name} has `{right}` {text.count(right)} times, not once: adapt MISTAKES")
    (folder / name).write_text(text.replace(right, wrong))
    other = ROOT / "agent/primary" / ("rules.c" if name == "record.c" else "record.c")
    subprocess.run([*compiler, "-D_GNU_SOURCE", f"-I{ROOT}", "-o", folder / "sim", folder / name, other, *libraries,
                    "-lsystemd"], check=True)
    return subprocess.run([folder / "sim", "2", "5000"], env={**os.environ, "VIPD_SEED": ""}, stdout=subprocess.PIPE,
                          text=True)


def main():
    split = sys.argv.index("--")
    with tempfile.TemporaryDirectory() as folder:
        for *change, promise in MISTAKES:
            result = simulate(Path(folder), sys.argv[split + 1:], sys.argv[1:split], *change)
            verdict = result.stdout.splitlines()[-1]
            if result.returncode != 1 or not verdict.startswith("BROKEN") or promise not in verdict:
                sys.exit(f"{result.stdout}\nwith `{change[2]}`, the simulator should have said `{promise}`")
            print(f"`{change[2]}`: {verdict}")


if __name__ == "__main__":
    main()
