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
RULES, CHECKS, INSTANCE = "primary/rules.c", "sources/services/check_rules.c", "sources/services/instance.c"

# The file, its text, the wrong text, and the promise that this breaks.
MISTAKES = [
    ("primary/record.c", "STANDING_HOLDS : STANDING_LOST", "STANDING_HOLDS : STANDING_FREE",
     "1: a server that has lost the name takes it back"),
    (RULES, "restarted && holder && holder->passes", "false && holder->passes",
     "1: a server that restarted as a primary beside the holder takes the name"),
    (RULES, "&& !w->last.elected", "&& false",
     "1: a server takes the name although nobody promoted it"),
    (RULES, "if (restarted && !succeeds &&", "if (restarted && holder && !succeeds &&",
     "1: a server takes the name although nobody promoted it"),
    (RULES, "return waited || (compared &&", "return true || (compared &&",
     "before it has heard the others"),
    (RULES, "(v->any || !s->shaky)", "true",
     "3: "),
    (RULES, "ROLE_TIED : ROLE_WAITING", "ROLE_TIED : ROLE_STANDBY",
     "4: the holder's connections are cut"),
    (RULES, "s->system_id && s->system_id != recorded_id(r)", "false",
     "1: a node uses a holder that has come back with another database"),
    (RULES, "return s->system_id == recorded_id(r) &&", "return",
     "1: a server takes the name back with another database"),
    (RULES, "!primary_has_data(r, v, own) ||", "true ||",
     "3: "),
    (RULES, "s->passes && started_short(r, v, s)", "false",
     "1: a node uses a holder that has come back with older data"),
    (RULES, "!started_short(r, v, s);", "true;",
     "1: a server takes the name back with older data"),
    (RULES, "applied < p->earlier", "applied < p->applied",  # a position that a power cut can take back
     "4: "),
    (CHECKS, " || !counts(in, c->asked)", "",
     "the rules for primaries get a late answer of an earlier server"),
    (CHECKS, "return counts(in, in->check.vouched) && in", "return in->check.vouched && in",
     "a pass outlasts a restart"),
    (CHECKS, "c->hung && primary == PRIMARY_YES", "false",
     "a slow or full primary loses its pass"),
    (CHECKS, "is_about_database(in) && socket == FORMER_SOCKET", "false",
     "a stored pass outlasts a restart"),
    ("sources/services/life.c", "[RESULT_START] = SIGN_RUN", "[RESULT_START] = SIGN_OFFER",
     "a start is not that of the run's first pass"),
    (INSTANCE, "if (o->check || o->state == OFFERED_PASSES", "if (!o->check && o->state == OFFERED_PASSES",
     "a pass outlasts a boot"),
    (INSTANCE, ".ended = told->term && told->unheard", ".ended = false",
     "a lease outlasts its process"),
    ("sources/services/life.c", "[RESULT_UNIT] = SIGN_OFFER", "[RESULT_UNIT] = SIGN_RUN",
     "a unit's crash is not that of its present offer"),
]


def simulate(folder, compiler, libraries, name, right, wrong):
    text = (ROOT / "agent" / name).read_text()
    if text.count(right) != 1:
        sys.exit(f"{name} has `{right}` {text.count(right)} times, not once: adapt MISTAKES")
    (folder / "wrong.c").write_text(text.replace(right, wrong))
    # The copy defines all names of the right file, so the linker leaves that in its library.
    subprocess.run([*compiler, "-std=gnu23", "-O1", "-D_GNU_SOURCE", f"-I{ROOT}", "-o", folder / "sim",
                    folder / "wrong.c", *libraries, "-lsystemd", "-lgnutls", "-lsodium"], check=True)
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
