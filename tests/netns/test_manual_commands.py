# SPDX-License-Identifier: GPL-2.0-or-later
"""vipctl accepts the arguments of each command that the manual prints.

No vipd runs, so a command ends when it has read its arguments. Of init and join, this shows only that the names of the
options and the number of arguments are right.
"""
import re
import shlex
import subprocess

import pytest
from cluster import REPO, VIPCTL

# The words that a reader replaces.
EXAMPLES = {"ADDRESS": "10.0.0.2", "COMMAND": "status", "HOST": "shop.example.com", "PORT": "8080", "TIME": "30s",
            "URL": "https://shop.example.com/", "VIP": "web", "%i": "8080"}
# Each command gets a network of its own, and empty folders in place of the machine's settings and state.
ISOLATED = ["unshare", "--net", "--mount", "sh", "-ec",
            'for d in /etc /run /var/lib/vipd*; do [ ! -d "$d" ] || mount -t tmpfs none "$d"; done; exec "$@"', "sh"]
# The exit status of wrong usage is 2. A right command has that status with one of these messages.
NO_VIPD = re.compile("vipd does not answer|leave out --socket")
BLOCK = re.compile(r"^ *```.*?^ *```|(?<=\n\n)(?: {4,}(?![ *-])[^\n`#]*(?:#[^\n]*)?\n)+", re.M | re.S)
# The arguments end where the shell's syntax or a comment begins.
ARGUMENTS = r"vipctl ((?:'[^'\n]*'|[^\n'`|&;<>)#])+)"
# In a block, a command begins its line, or follows a prompt or the key of a unit or a playbook.
IN_BLOCK = re.compile(rf"(?:^ *\w*# |^ *(?:- )?|command: |=\+?/usr/bin/|&& |; ){ARGUMENTS}", re.M)
IN_TEXT = re.compile(rf"(\b[Rr]un\s+)?`{ARGUMENTS}[^`]*`")
# A sentence may name a command and its options, as in "`vipctl expose --https` makes a site".
ONLY_NAMES = re.compile(r"(pool \w+|\w+)?( ?--[a-z-]+)*")


def commands_of(page):
    """Yields the arguments of each command, and whether they have to be complete."""
    for block in BLOCK.findall(page):
        block = re.sub(r"\$\(docker [^()]*\)", "0123456789ab", block)  # the id of a container
        yield from ((arguments.strip(), True) for arguments in IN_BLOCK.findall(block))
    for is_order, arguments in IN_TEXT.findall(" ".join(BLOCK.sub("", page).split())):
        yield arguments.strip(), bool(is_order) or not ONLY_NAMES.fullmatch(arguments.strip())


def refusal(arguments, is_complete, folder):
    """What vipctl says against these arguments, or None."""
    words = shlex.split(re.sub(r"\b[A-Z]+\b|%i", lambda word: EXAMPLES.get(word[0], word[0]), arguments))
    done = subprocess.run([*ISOLATED, VIPCTL, f"--socket={folder}/none.sock", *words], cwd=folder, text=True,
                          stdin=subprocess.DEVNULL, capture_output=True, timeout=60)
    said = done.stderr + done.stdout
    assert done.returncode in (0, 1, 2) and not re.match("unshare:|mount:", said), done
    if done.returncode == 2 and not NO_VIPD.search(said) and (is_complete or "unknown" in said):
        return said.splitlines()[0]
    return None


@pytest.mark.parametrize("page, is_right", [
    ("```console\nhost1# vipctl why web | less\n```", True),
    ("1. Type:\n   ```console\n   # vipctl why\n   ```", False),
    ("```ini\nExecStop=+/usr/bin/vipctl withdraw --drain=soon web:80\n```", False),
    ("Type:\n\n    vipctl expose web:80   # a `comment`\n", False),
    ("`vipctl forget --force` removes a host.", True),
    ("`vipctl forget --now` removes a host.", False),
    ("Then run\n`vipctl forget --force`.", False),
    ("Use `vipctl expose\n--allow=10.0.8.0/24`.", False)])
def test_a_wrong_command_is_noticed(tmp_path, page, is_right):
    [command] = commands_of(page)
    assert (refusal(*command, tmp_path) is None) == is_right


@pytest.mark.quick
def test_vipctl_accepts_each_command(tmp_path):
    pages = [REPO / "README.md", *(p for p in REPO.glob("docs/**/*.md") if p.parent.name != "dev")]
    found = [(page.relative_to(REPO), command) for page in pages for command in commands_of(page.read_text())]
    refusals = {command: refusal(*command, tmp_path) for command in {command for _, command in found}}
    assert len(refusals) > 100, "the manual does not look as this test expects"
    refused = [f"{page}: vipctl {command[0]}: {refusals[command]}" for page, command in found if refusals[command]]
    assert not refused, "\n".join(refused)
