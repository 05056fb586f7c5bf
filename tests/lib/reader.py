# SPDX-License-Identifier: GPL-2.0-or-later
"""Types the commands of the manual on machines with systemd, and compares what they print with the page.

A block of `console` has commands behind prompts such as `host1#` or `all#`. The lines below a command must be printed,
in their order. A page may leave lines out, and `...` stands for any text. Times, ids, counts of
connections and the widths of columns may differ. If the page shows the question for the token, the command gets a
terminal, and the token that `vipctl init` has printed.
"""
import collections
import re
import shlex

from cluster import REPO, wait_until

PATIENCE = 90
# Only on this page may a command end with status 1, which is how vipctl reports a problem.
OUTAGE_PAGE = "docs/operate/outage.md"
QUESTION = "Token:"
# The answer waits for the question, because vipctl discards what was typed before it.
ON_TERMINAL = """screen=$(mktemp)
(timeout 60 sh -c "until grep -q {question} $screen; do sleep 0.1; done" && cat) | script -qefc {command} $screen"""
Step = collections.namedtuple("Step", "prompt command input shown")
# These change nothing, so they are repeated until the cluster has followed the step before.
LOOKS = re.compile(r"vipctl (status|vips?|why|doctor|members|events|links|backends|pool list|primary \S+$)"
                   r"|curl -s http|for ")
VARYING = [(r"vipd1/\S+", "TOKEN"), (r"\b\d+(\.\d+)? (µs|ms|s|min)\b", "TIME"),
           (r"\b[0-9a-f]{8}[0-9a-f-]*\b", "ID"),
           (r"\bkey [0-9a-f]{2}\b", "KEY"), (r"(:\d+ +\w+ +TIME) +\d+ +\d+\b", r"\1 COUNTS"),
           (r"\b\d+\.\d %", "LOSS"), (r"\s+", " ")]


def section(page, heading):
    """From the heading that begins with these words to the next one of its rank."""
    return (REPO / page).read_text().split(f"\n## {heading}")[1].split("\n## ")[0]


def steps(text):
    for block in re.findall(r"^```console\n(.*?)^```", text, re.M | re.S):
        for prompt, command, below in re.findall(r"^(\w+)# (.*)\n((?:(?!\w+# ).*\n)*)", block, re.M):
            typed = ""
            if command.endswith("<<'EOF'"):
                typed, below = below.split("EOF\n", 1)
                command = command.removesuffix("<<'EOF'")
            yield Step(prompt, command, typed or None, [part for part in re.split(r"\n|\.\.\.", below) if part.strip()])


def steady(text):
    for pattern, word in VARYING:
        text = re.sub(pattern, word, text)
    return f" {text.strip()} "


def not_printed(shown, printed):
    """The first of the lines that is missing, or None. It may wrap elsewhere, but must not split a word."""
    rest = steady(printed)
    for line in shown:
        _, found, rest = rest.partition(steady(line))
        if not found:
            return line
        rest = " " + rest
    return None


class Reader:
    def __init__(self, hosts):
        self.hosts, self.token, self.printed = hosts, "", collections.defaultdict(list)

    def type(self, host, command, input=None):
        done = host.run("cd /root; " + command, check=False, timeout=300, input=input)
        if command.startswith("vipctl init"):
            self.token = done.stdout.split()[-1]
        self.printed[command].append(done.stdout)
        return done

    def do(self, host, step, statuses):
        def attempt():
            if QUESTION in step.shown:
                line = ON_TERMINAL.format(question=QUESTION, command=shlex.quote(step.command))
                done = self.type(host, line, self.token + "\n")
            else:
                done = self.type(host, step.command, step.input)
            said = done.stdout + done.stderr
            assert done.returncode in statuses, f"{step.command}: status {done.returncode}\n{said}"
            line = not_printed(step.shown, said)
            assert line is None, f"{step.command} does not print\n{line}\nbut\n{said}"
            return [said]
        [said] = wait_until(attempt, "the page is right", PATIENCE, 1) if LOOKS.match(step.command) else attempt()
        if "apt-get" not in step.command:
            print(f"{host.node.address}# {step.command}\n{said}")

    def follow(self, page, heading):
        found = list(steps(section(page, heading)))
        assert found, f"{page} has no commands below {heading}"
        for step in found:
            for host in self.hosts if step.prompt == "all" else [self.hosts[int(step.prompt[4:]) - 1]]:
                self.do(host, step, (0, 1) if page == OUTAGE_PAGE else (0,))

    def has_seen(self, step):
        """Whether an earlier command has printed that."""
        return any(not_printed(step.shown, text) is None for text in self.printed[step.command])
