# SPDX-License-Identifier: GPL-2.0-or-later
"""Without Mesos, vipd speaks of services and hosts."""
import re
import subprocess

import pytest
from cluster import VIPCTL, VIPD, wait_until
from services import NAME, REDIS, Services

MESOS_WORDS = re.compile(r"mesos|dc/?os|marathon|l4lb|slave|(?<![a-z])(task|label|document|framework|agent|master)s?\b",
                         re.IGNORECASE)
OTHERS = """
[closed]
vip = closed:81
[sick]
vip = sick:8080
check = /bin/false
[fixed]
vip = 10.200.0.1:8080
[refused]
vip = 11.0.0.7:8080
[reserved]
vip = 10.201.0.1:8080
[nameless]
vip = %:8080
[broken]
vip = broken:8080
weight = heavy
"""
FOR_MESOS = {"tasks", "table"}
ABOUT_POOLS = {"pool", "expose", "unexpose"}
# They would change the machine that runs the test; their help is read all the same.
NOT_RUN = {"init", "join", "token"}
LOOKING = ["status", "vips", "vip redis", "vip nothing", "backends", "backends nothing", "members", "links", "graph",
           "events", "events --all", "why --all closed", "watch --once --last=1000", "top --once", "doctor",
           "doctor --all", "dashboard", "namespaces", "diff", "version", "why redis", "why nothing", "why 10.9.9.9:1",
           "why http://nothing.example.com/"]


def output(*command):
    done = subprocess.run(command, text=True, capture_output=True, timeout=60, stdin=subprocess.DEVNULL)
    return done.stdout + done.stderr


def commands():
    return set(re.findall(r"^  ([a-z]+) ", output(VIPCTL, "--help"), re.M))


class Said(dict):
    """{command: all that it has printed}"""

    def ask(self, node, *commands):
        for command in commands:
            self[command] = self.get(command, "") + output(
                "nsenter", f"--net=/run/netns/{node.netns}", VIPCTL, f"--socket={node.socket}", *command.split())

    def check(self, pattern=MESOS_WORDS):
        lines = {f"{command}: {line}" for command, text in self.items() for line in text.splitlines()
                 if pattern.search(re.sub(r"\[label=|/\S*(vipd-overlay-|/build/)\S*", "", line))}  # Graphviz; paths
        assert not lines, "\n".join(sorted(lines))


@pytest.mark.quick
@pytest.mark.overlay(nodes=3)
def test_no_word_of_mesos(overlay):
    services, said = Services(overlay), Said()
    node, other, victim = overlay.nodes
    for n in overlay.nodes:
        services.write(n, REDIS)
    services.write(node, REDIS.replace("redis", "gone"), "gone")
    services.start(allow="principal ops: 10.201.0.0/24", dead_confirm="1s")
    services.wait(overlay.nodes)
    said.ask(node, *LOOKING)

    services.write(node, OTHERS, "others")
    services.write(other, f"[host]\nvip = {node.address}:80\n", "host")
    services.remove(node, "gone")
    wait_until(lambda: not services.backends(node, "gone.vip.internal:6379")
               and services.backends(node, "10.200.0.1:8080"), "the services have changed")
    said.ask(node, f"drain {other.address}", "drain :8080", "drain nothing", "drain --force --wait :8080", "why redis",
             f"why {other.address}:8080", "status", "undrain :8080", "undrain nothing")
    overlay.cut(victim)
    wait_until(lambda: victim.address not in services.backends(node, NAME), "the dead host is out")
    said.ask(node, *LOOKING, "vip sick", *(f"why {name}" for name in (
        "closed", "sick", "10.200.0.1:8080", "11.0.0.7:8080", "10.201.0.1:8080", "gone", "nameless", "broken",
        f"{node.address}:8080", f"{node.address}:81", node.address, victim.address, f"{victim.address}:8080")))
    said.ask(node, "wait redis", "wait --timeout=1s :81", "rollout")
    said.ask(other, "status", "doctor")
    # Scripts find the checks under their names.
    steps = node.ask("/v1/why?q=redis")[0]["steps"]
    assert [s["title"] for s in steps if s["check"] == "document"] == ["services"]
    said.ask(node, f"undrain {other.address}", f"forget {other.address}", f"forget {victim.address}", "keygen",
             "primary", "primary redis", f"primary redis {other.address}",
             "offer web:8080 --keep", f"withdraw web:8080 --dir={node.dir}/offers", "offer redis:6379 --keep",
             "flush --yes", "status", "why redis", "resume", "goodbye", "undrain")

    # Alone with its memories, then without a key.
    other.stop()
    said.ask(other, "status", "doctor")
    for key_file in overlay.key_file, node.dir / "no-key":
        node.stop()
        services.start(node, key_file=key_file)
        said.ask(node, "status", "doctor", "members", "why redis", f"why {other.address}:8080")
    said["log"] = "".join(n.log.read_text() for n in overlay.nodes)

    assert {command.split()[0] for command in said} >= commands() - FOR_MESOS - ABOUT_POOLS - NOT_RUN
    assert "service closed@" in said["why --all closed"] and "it was withdrawn" in said["why gone"]
    assert "1 service is left out" in said["doctor"] and "SERVICE" in said["backends"]
    assert "heavy" in said["status"] and "down" in said["members"] and "drained by" in said[f"why {other.address}:8080"]
    assert "vipctl init" in said["doctor"] and "vipctl join" in said["log"]
    said.check()


def test_help_has_no_word_of_mesos(tmp_path):
    def without_options_for_mesos(text):
        return re.sub(r"(?m)^  (--masters|--marathon|tasks |table ).*\n( {10,}.*\n)*", "", text)

    said = Said({c: output(VIPCTL, c, "--help") for c in commands() - FOR_MESOS - ABOUT_POOLS})
    said["vipctl"] = output(VIPCTL, "--help")
    said = Said({command: without_options_for_mesos(text) for command, text in said.items()})
    for option in "--help", "--example-config":
        first, heading, _ = output(VIPD, option).partition("Only with Mesos")
        assert heading and first.index("key") < first.index("services.d") < first.index("Nomad")
        said[option] = re.sub("(Nomad|Consul) agent", "", first)
    for text in "[vipd]\nkernel = maybe\nallow = all\nno = such\n", "":
        (tmp_path / "vipd.conf").write_text(text)
        said[text] = subprocess.run([VIPD, "--config=vipd.conf", "--services-dir=", "--offers-dir=", "--check-config"],
                                    cwd=tmp_path, text=True, capture_output=True).stderr
    said.check()
