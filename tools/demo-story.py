# SPDX-License-Identifier: GPL-2.0-or-later
"""What tools/demo shows, run by it in a kernel with IPVS. Each claim it makes is checked as it is made;
the exit status is 1 if one did not hold."""
import argparse
import collections
import contextlib
import fcntl
import os
import pathlib
import pty
import shlex
import signal
import struct
import subprocess
import sys
import termios
import textwrap
import threading
import time

REPO = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(REPO / "tests" / "lib"))
import cluster as lib  # noqa: E402
import crashes  # noqa: E402
from cluster import Cluster, endpoint, says, wait_until  # noqa: E402
from demo_database import DatabaseStory  # noqa: E402
from demo_programs import DockerStory, NomadStory  # noqa: E402
from public import start_haproxy  # noqa: E402

APP = "/dcos-101/app2"
NAME = "dcos-101app2.marathon.l4lb.thisdcos.directory"
IP_VIP = "1.2.3.4:5000"
KEY = f"tcp {IP_VIP}"
STARTING = 3  # seconds that an instance of the second version needs until it listens
WIDTH, INDENT = 100, " " * 6  # of all lines, and of what a command prints

SHELL_HELP = """
You are in the cluster. The story goes on beside you: `story` shows it, Ctrl-C leaves it.
Some things to try:

  on node1 vipctl vips               runs a command on a node: {nodes}
  on node2 vipctl status
{more}
  on node1 ipvsadm -Ln               the kernel's own view
  ls {logs}

`exit` ends the cluster.
"""

SHELL_MESOS = f"""\
  on master vipload --ask 10 {IP_VIP}
  on node1 vipload -c 20 -n 50 -s 5 -d 10 --progress {IP_VIP}
  on node3 curl {IP_VIP}/stream
  mesosctl tasks                     what the master runs (mesosctl --help)
  mesosctl deploy /mine /mine:80 --instances 2
  mesosctl scale /mine 5             leave {APP} to the story
  mesosctl mode hang                 makes the master misbehave; `mode ok` ends it"""

SHELL_SERVICES = """\
  on node3 dig +short @127.0.0.61 hello.vip.internal
  on node3 vipctl vip hello
  cat {logs}/node1/services/hello.conf"""

SHELL_POOL = """\
  on master vipctl pool show web > /tmp/web.json
  on master vipctl pool diff /tmp/web.json     after you have changed it; then pool update
  on master vipctl pool list
  mesosctl scale /web 5"""

POOL = """{"name": "web", "haproxy": {
  "frontends": [{"bindPort": 80,
                 "linkBackend": {"map": [{"pathBeg": "/shop", "backend": "shop"}]}}],
  "backends": [{"name": "shop", "services": [{"marathon": {"serviceID": "/web"}}]}]}}
"""


def output_at_terminal(command: list[str], width: int) -> str:
    """vipctl fits its tables and sentences into the width only at a terminal."""
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 24, width, 0, 0))
    said = b""
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=theirs, stderr=theirs):
        os.close(theirs)
        with contextlib.suppress(OSError):  # A terminal ends with EIO.
            while more := os.read(ours, 65536):
                said += more
    os.close(ours)
    return said.decode()


class Story:
    def __init__(self, args):
        self.args = args
        self.began = time.monotonic()
        self.n_claims = self.n_wrong = 0
        self.out = sys.stdout
        self.programs = contextlib.ExitStack()  # Docker or Nomad

    # Telling

    def style(self, code, text):
        return f"\033[{code}m{text}\033[0m" if self.args.color == "yes" else text

    def print(self, text=""):
        print(text, file=self.out, flush=True)

    def chapter(self, title):
        if self.args.pause:
            time.sleep(self.args.pause)
        self.print()
        self.print(self.style("1;36", f"── {title} " + "─" * max(0, 76 - len(title))))

    def claim(self, holds, text):
        self.n_claims += 1
        self.n_wrong += not holds
        if holds:
            text = "\n    ".join(textwrap.wrap(text, WIDTH - 4))
        self.print(self.style("32", "  ✓ ") + text if holds else self.style("1;31", "  ✗ NOT TRUE: " + text))

    def show(self, node, *words):
        """A command as a user of that node would type it, and its output."""
        self.print(self.style("2", f"  {node.name}# ") + self.style("1", " ".join(words)))
        command = [lib.VIPCTL, f"--socket={node.socket}", "--color=never", *words[1:]]
        for line in output_at_terminal(node._enter(command), WIDTH - len(INDENT)).splitlines():
            self.print(textwrap.fill(INDENT + line, WIDTH, subsequent_indent=INDENT + "  ", break_long_words=False))

    def claim_few_failed(self, report: dict, lost: lib.Node) -> None:
        """For a load of 50 new connections a second, during which a host has died."""
        made, failed = report["connections"]["established"], report["failures"]["total"]
        self.claim(failed < 50 * 2, f"{made} connections were made meanwhile, {failed or 'none'} failed")
        if failed:
            self.print(f"    Until the others miss {lost.name}, connections still go there. The claim allows those of 2 s.")

    def ask(self, node, target, called, n, expected):
        """Asks n times by new connections; says who answered; claims that just these tasks did."""
        answers = [says(a) for a in node.ask(target, n)]
        counts = collections.Counter((a["host"], a["pid"]) for a in answers)
        self.print(self.style("2", f"  {node.name}# ") + self.style("1", f"vipload --ask {n} {target}")
                   + (f"   ({called})" if called else ""))
        for (host, pid), times in sorted(counts.items()):
            self.print(f"      {times:2} × pid {pid} on {self.name_of(host)} says: {answers[0]['says']}")
        self.claim({pid for _, pid in counts} == expected,
                   f"{len(expected)} instance{'s' * (len(expected) != 1)} answered, all that there are")

    def name_of(self, address):
        return next((n.name for n in self.cluster.nodes if n.address == address), address)

    # The story itself

    def tasks(self):
        return self.cluster.tasks(APP)

    def pids(self):
        return {t["pid"] for t in self.tasks()}

    def wait_known_listening(self, nodes, n):
        """The weights cannot tell: while no backend is known to listen, all have one, and then the later ones lose it."""
        for node in nodes:
            wait_until(lambda node=node: {sum(b["listening"] == "listening" for b in vip["backends"])
                                          for vip in node.api("/v1/table")} == {n},
                       f"{node.name} knows that {n} backends listen")

    def wait_for_kernels(self, what):
        began = time.monotonic()
        self.wait_known_listening(self.cluster.every_node, len(self.tasks()))
        self.cluster.wait_backends(KEY, self.cluster.backends(APP))
        # Beside those that go on, some may still drain.
        self.claim(True, f"{what}: in every kernel after {time.monotonic() - began:.1f} s")

    def ask_everywhere(self, n=8, in_full=False):
        """From a node that runs no instance and from the master's, both addresses; the first in full."""
        far, master, expected = self.cluster.nodes[-1], self.cluster.master, self.pids()
        self.ask(far, IP_VIP, "", n, expected)
        rest = [(far, self.named), (master, IP_VIP), (master, self.named)]
        if in_full:
            self.ask(*rest.pop(0), NAME + ":10000", n, expected)
        wrong = [f"{node.name} asked {target}" for node, target in rest
                 if {says(a)["pid"] for a in node.ask(target, n)} != expected]
        self.claim(not wrong, "; ".join(wrong) or "the same from the master's node" +
                   ("" if in_full else f", and by {self.named} from both"))

    def play(self, *chapters):
        """Plays chapters until something does not happen at all. Returns whether all were played."""
        try:
            for chapter in chapters:
                chapter()
            return True
        except (lib.Failure, RuntimeError) as e:
            self.claim(False, str(e))
            self.print(self.cluster.logs())
            return False

    def tell(self, options, first, others, things_to_try):
        """With --shell, people are let in after the first chapters."""
        with Cluster(nodes=self.args.nodes, prefix="", vipd_options=options) as self.cluster, self.programs:
            self.cluster.names_hosts = True
            played = self.play(*first)
            if self.args.shell:
                self.out = open(self.cluster.dir / "story", "w")  # noqa: SIM115: for the thread
                if played:
                    threading.Thread(target=self.play, args=others, daemon=True).start()
                self.shell(things_to_try)
                self.out = sys.stdout
                if self.n_wrong:
                    self.tell_end()
            elif played:
                self.play(*others)
            self.tell_crashes()
            return 1 if self.n_wrong else 0

    def tell_mesos(self):
        return self.tell({"poll_interval": "500ms", "drain_timeout": "3s"},
                         [self.start, self.deploy],
                         [self.ask_first, self.replace, self.scale, self.kill_one, self.restart_vipd, self.lose_a_node,
                          self.end], SHELL_MESOS)

    def tell_services(self):
        return self.tell({"masters": None, "ipv6": "no", "drain_timeout": "3s"},
                         [self.start_hosts, self.offer], [self.lose_a_host], SHELL_SERVICES)

    def tell_database(self):
        story = DatabaseStory(self)
        return self.tell({"masters": None, "ipv6": "no"}, [self.start_hosts, story.start],
                         [story.switch, story.lose_the_primary], "  on node3 vipctl vip redis")

    def tell_docker(self):
        story = DockerStory(self, self.programs)
        return self.tell({"masters": None, "ipv6": "no"}, [story.start, story.label],
                         [story.replace, story.roll_out], "  on node3 vipctl vip web")

    def tell_nomad(self):
        story = NomadStory(self, self.programs)
        return self.tell({"masters": None, "ipv6": "no"}, [story.start, story.tag], [story.update, story.lose_a_host],
                         "  on node3 vipctl vip web\n  on node1 $VIPD_NOMAD job status web")

    def tell_pool(self):
        return self.tell({"poll_interval": "500ms"},
                         [self.start_balancers, self.create_pool], [self.lose_a_balancer], SHELL_POOL)

    # Clients outside the cluster

    def start_balancers(self):
        c = self.cluster
        self.public, key = c.nodes[:2], c.new_key()
        self.chapter("A cluster with two public nodes")
        for n in c.every_node:
            folder = n.dir / "ingress"
            if n in self.public:  # as the package vipd-ingress does
                folder.mkdir()
            n.start_vipd(key_file=key, ingress_dir=folder, ingress_public="yes")
        for n in self.public:
            start_haproxy(n, n.dir / "ingress")
        c.wait_members()
        self.claim(True, f"{' and '.join(n.name for n in self.public)} run HAProxy")
        c.deploy("/web", instances=3)
        self.print("  The app /web has three instances, and no VIP.")

    def serving(self):
        return next((n for n in self.public if self.cluster.master.connect_error(f"{n.address}:80") is None), None)

    def create_pool(self):
        c = self.cluster
        self.chapter("A pool: one of them opens port 80")
        file = c.dir / "web.json"
        file.write_text(POOL)
        for line in POOL.splitlines():
            self.print("      " + line)
        self.show(c.master, "vipctl", "pool", "create", str(file))
        node = self.balancer = wait_until(self.serving, "a node serves the pool")
        url, pids = f"http://{node.address}/shop/cart", {t["pid"] for t in c.tasks("/web")}

        def answers():
            return {says(a)["pid"] for a in c.master.ask(f"{node.address}:80", 6, path="/shop")} == pids
        wait_until(answers, f"all instances answer at {url}")
        self.claim(True, f"all three instances answer at {url}")
        self.show(c.master, "vipctl", "why", "--all", url)
        self.show(c.master, "vipctl", "why", f"http://{node.address}/other")

    def lose_a_balancer(self):
        c, lost = self.cluster, self.balancer
        [other] = [n for n in self.public if n is not lost]
        self.chapter(f"{lost.name} is unplugged")
        when = c.cut(lost)
        wait_until(lambda: c.master.connect_error(f"{other.address}:80") is None, f"{other.name} takes over", interval=0.02)
        took = time.monotonic() - when
        self.claim(took < 15, f"{other.name} serves the pool after {took:.1f} s")
        self.show(c.master, "vipctl", "pool", "endpoints", "web")
        c.mend(lost)
        self.tell_end()

    # The other story: no master

    def start_hosts(self):
        c = self.cluster
        self.chapter("Three hosts, one key, no master")
        c.vipd_options.update(key_file=c.new_key(), contacts=c.nodes[0].address)
        self.print(f"  vipd.conf on each:  contacts = {c.nodes[0].address}")
        for n in c.nodes:
            (n.dir / "services").mkdir()
            n.start_vipd(services_dir=n.dir / "services", offers_dir=n.dir / "offers")
        c.wait_members(c.nodes)
        self.claim(True, "all see each other")

    def offer(self):
        c = self.cluster
        text = "[hello]\nvip = hello:80\nport = 8080\n"
        self.chapter("A file on two of them")
        for line in text.splitlines():
            self.print(f"      {line}")
        for n in c.nodes[:2]:
            n.spawn(f"hello-{n.name}", [lib.HELLOWORLD, "-listen", ":8080", "-host", n.address, "-say-string", "hello"])
            (n.dir / "new").write_text(text)
            began = time.monotonic()
            (n.dir / "new").rename(n.dir / "services" / "hello.conf")
        self.wait_known_listening(c.nodes, 2)
        wait_until(lambda: all(len([b for s in n.services().values() for b, w in s.items() if w]) == 2 for n in c.nodes),
                   "both are in every kernel")
        self.claim(True, f"in every kernel {1e3 * (time.monotonic() - began):.0f} ms after the second file")
        client = c.nodes[2]
        address = client.run("dig +short @127.0.0.61 hello.vip.internal").stdout.strip()
        self.claim(bool(address), f"hello.vip.internal is {address}")
        self.vip = f"{address}:80"
        self.show(client, "vipctl", "vips")
        hosts = {says(a)["host"] for a in client.ask(self.vip, 8)}
        self.claim(hosts == {n.address for n in c.nodes[:2]}, f"{client.name} asks 8 times, and both answer")

    def lose_a_host(self):
        c = self.cluster
        lost, client = c.nodes[0], c.nodes[2]
        self.chapter(f"{lost.name} is unplugged, under load")
        load = client.load(self.vip, connections=0, new=50, timeout=1)
        time.sleep(1)
        when = c.cut(lost)
        wait_until(lambda: not any(w for s in client.services().values() for b, w in s.items()
                                   if b.startswith(lost.address + ":")), f"nothing more goes to {lost.name}", 15, 0.02)
        took = time.monotonic() - when
        time.sleep(2)
        report = load.stop()
        self.claim(took < 2, f"after {1e3 * took:.0f} ms nothing more goes to it")
        self.claim_few_failed(report, lost)
        report = client.load(self.vip, connections=0, new=50, timeout=1, duration=2).wait()
        self.claim(report["failures"]["total"] == 0, "afterwards none fails")
        c.mend(lost)
        self.tell_end()

    # The first story

    def start(self):
        c = self.cluster
        self.chapter("A cluster on this one machine")
        self.print(f"  {c.master.name:8} {c.master.address:12} a stand-in for the Mesos master, and vipd")
        for n in c.nodes:
            self.print(f"  {n.name:8} {n.address:12} an agent that runs tasks, and vipd")
        self.print("  Each is a network namespace with its own IPVS, routes and sets.")
        c.vipd_options["key_file"] = c.new_key()
        c.start_vipds()
        c.wait_in_step()
        c.wait_members()
        wait_until(lambda: all(n.status()["cluster"]["not_known"] == 0 for n in c.every_node),
                   "each node knows the state of all others", 30)
        self.claim(True, f"vipd runs on all {len(c.every_node)} nodes and is in step with the master, and all see "
                   "each other")
        self.show(c.nodes[0], "vipctl", "status")

    def deploy(self):
        c = self.cluster
        self.chapter(f"Deploying {APP} with two instances")
        labels = {"VIP_0": IP_VIP, "VIP_1": f"{APP}:10000"}
        self.print("  Each instance has two ports, and each port a label:")
        for key, value in labels.items():
            self.print(f"      {key} = {value}")
        # On the first agents only, so that the last one is another node to ask from.
        agents = [n.address for n in c.nodes[:-1]] or None
        # The version and the time to start are read when an instance starts, so that they can change.
        self.version, self.starting = c.dir / "version", c.dir / "starting"
        self.version.write_text("version1")
        self.starting.write_text("0")
        command = (f"sleep $(cat {self.starting}); exec {shlex.quote(str(lib.HELLOWORLD))} "
                   f"-listen :$PORT0 -listen :$PORT1 -host $HOST -linger 500 -say-string $(cat {self.version})")
        ports = [{"name": f"http{i}", "protocol": "tcp", "labels": {key: labels[key]}} for i, key in enumerate(labels)]
        c.deploy(APP, instances=2, agents=agents, ports=ports, cmd=shlex.join(["sh", "-c", command]), command=False)
        self.wait_for_kernels("both addresses")
        [vip] = [v for v in c.master.vips() if v.endswith(":10000")]
        self.named = vip.split()[1]
        self.claim(self.named.startswith("11."), f"{NAME} is {self.named.rsplit(':', 1)[0]} on every node")
        self.show(c.nodes[-1], "vipctl", "vips")

    def ask_first(self):
        c = self.cluster
        self.chapter(f"Asking from another node ({c.nodes[-1].name}, it runs no instance) and from the master's")
        self.ask_everywhere(in_full=True)

    def replace(self):
        """As a framework does it: a new instance is started; once it answers, an old one is told to end."""
        # Not from where the next questions are asked: least connection would remember these connections.
        c, client = self.cluster, self.cluster.nodes[0]
        self.chapter("A new version, one instance after the other, under load")
        self.print(f"  A new instance needs {STARTING} s until it listens. Mesos says at once that it runs; vipd knows better.")
        self.version.write_text("version2")
        self.starting.write_text(str(STARTING))
        load = client.load(IP_VIP, connections=10, new=60, rate=50, timeout=1)
        for i, old in enumerate(self.tasks()):
            c.control("task", app=APP)
            if i == 0:
                wait_until(lambda: len(client.vips()[KEY]) == 3, "the new instance is in the table")
                self.show(client, "vipctl", "vip", IP_VIP)
            c.wait_listening(APP)
            wait_until(lambda: all(client.services()[KEY].get(b) for b in c.backends(APP)), "all instances are used")
            c.control("end", task=old["id"], state="TASK_KILLING")
            os.kill(old["pid"], signal.SIGTERM)
            wait_until(lambda: len(self.tasks()) == 2, "the old instance has ended")
        self.starting.write_text("0")
        self.wait_for_kernels("both instances are new")
        report = load.stop()
        made, failed = report["connections"]["established"], report["failures"]["total"]
        self.claim(failed == 0, f"{made} connections were made meanwhile, {failed or 'none'} failed")
        self.ask_everywhere()

    def scale(self):
        c = self.cluster
        self.chapter("Scaling to two more")
        c.scale(APP, 4)
        self.wait_for_kernels("two new backends")
        self.show(c.nodes[-1], "vipctl", "vip", IP_VIP)
        self.print("  Least connections: the new ones are served first, until all have had as many.")
        self.ask_everywhere(20)
        self.chapter("And back to one, while somebody listens to an endless answer")
        self.held = c.nodes[-1].load(IP_VIP, connections=0, streams=8)
        wait_until(lambda: sum(c.nodes[-1].connections(KEY).values()) >= 8, "eight streams are open")
        c.scale(APP, 1)
        self.wait_for_kernels("three backends fewer")
        report = self.held.stop()
        survivor = self.tasks()[0]
        lost = [i for i in report["instances"] if says(i["id"])["pid"] == survivor["pid"] and i["cut"]]
        self.claim(not lost, "no stream of the instance that stays was cut")
        self.ask_everywhere()

    def kill_one(self):
        c = self.cluster
        self.chapter("Two again, and one of them is killed")
        c.scale(APP, 2)
        self.wait_for_kernels("a second backend")
        victim = self.tasks()[-1]
        self.print(f"  kill -9 {victim['pid']} on {self.name_of(victim['address'])}; its agent notices, "
                   "and the master reports the task as failed")
        c.kill_task(victim["id"])
        self.wait_for_kernels("the dead backend is out")
        self.show(c.nodes[-1], "vipctl", "vips")
        self.ask_everywhere()

    def restart_vipd(self):
        c = self.cluster
        node = c.nodes[-1]
        self.chapter(f"vipd on {node.name} is killed and started three times, under load")
        load = node.load(IP_VIP, connections=20, streams=10, new=20, rate=200)
        wait_until(lambda: sum(node.connections(KEY).values()) >= 30, "30 connections are open")
        wait_until(lambda: all(w for b in node.services().values() for w in b.values()), "nothing drains any more")
        before = node.kernel_state()
        for _ in range(3):
            node.stop_vipd(signal.SIGKILL)
            time.sleep(0.2)
            node.start_vipd()
        c.wait_in_step([node])
        after = node.kernel_state()
        report = load.stop()
        self.claim(report["failures"]["total"] == 0 and report["streams"]["open"] == 10,
                   f"{report['requests']['answered']} answers, {report['connections']['established']} connections, "
                   f"{report['failures']['total']} failures")
        self.claim(before == after, "the kernel's state is the same, line by line")
        for what in before if before != after else ():
            self.print(f"      {what}: {sorted(set(before[what]) ^ set(after[what]))}")

    def lose_a_node(self):
        """Its tasks run on for all that the master says: only the vipds can know."""
        c = self.cluster
        client = c.nodes[-1]
        c.scale(APP, 4)
        self.wait_for_kernels("four backends on two nodes")
        task = next(t for t in self.tasks() if t["address"] != client.address)
        lost = next(n for n in c.nodes if n.address == task["address"])
        dead = endpoint(task["address"], task["ports"][0])
        survivors = [n for n in c.every_node if n is not lost]
        self.chapter(f"{lost.name} dies under load: its cable is cut")
        self.print("  The master goes on saying that its task runs. The other vipds see that it is gone.")
        load = client.load(IP_VIP, connections=0, new=50, timeout=1)
        time.sleep(2)
        when = c.cut(lost)
        took = {}
        for n in survivors:
            wait_until(lambda n=n: not any(w for b, w in n.services()[KEY].items() if b.startswith(lost.address + ":")),
                       f"{n.name} sends nothing more to {lost.name}", 15, 0.02)
            # The last change of this kernel was this one.
            took[n] = time.monotonic() - n.status()["kernel"]["settled_age"] - when
        for n, seconds in took.items():
            self.print(f"      {n.name:8} {1e3 * seconds:6.0f} ms until its kernel gave {lost.name} no new connection")
        self.claim(max(took.values()) < 2, f"the last survivor dropped it after {1e3 * max(took.values()):.0f} ms")
        time.sleep(3)
        self.show(client, "vipctl", "members")
        report = load.stop()
        self.claim_few_failed(report, lost)
        report = client.load(IP_VIP, connections=0, new=50, timeout=1, duration=2).wait()
        self.claim(report["failures"]["total"] == 0,
                   f"afterwards: {report['connections']['established']} connections, {report['failures']['total']} failures")
        self.print(f"  And {lost.name} comes back.")
        began = time.monotonic()
        c.mend(lost)
        wait_until(lambda: all(n.services()[KEY].get(dead) == 1 for n in survivors), f"{dead} is back everywhere", 30)
        self.claim(True, f"its backend is in every kernel again after {time.monotonic() - began:.1f} s")
        c.wait_in_step()

    def end(self):
        self.chapter("Does the kernel hold what the table says?")
        for node in self.cluster.every_node:
            with contextlib.suppress(lib.Failure):
                wait_until(lambda node=node: node.diff() == "", "vipctl diff finds nothing", timeout=5)
            diff = node.diff()
            self.claim(diff == "", f"{node.name}: vipctl diff finds nothing" + (f" but {diff}" if diff else ""))
        self.tell_end()

    def tell_crashes(self):
        for crash in crashes.take():
            self.claim(False, crash)

    def tell_end(self):
        self.tell_crashes()
        seconds = time.monotonic() - self.began
        self.print()
        if self.n_wrong:
            self.print(self.style("1;31", f"{self.n_wrong} of {self.n_claims} claims did not hold."))
        else:
            self.print(self.style("1;32", f"All {self.n_claims} claims held, in {seconds:.0f} s."))

    # Afterwards

    def shell(self, things_to_try):
        c = self.cluster
        bin_dir = c.dir / "bin"
        bin_dir.mkdir()
        os.makedirs("/run/vipd", exist_ok=True)
        for name, script in (("on", ON_SCRIPT), ("story", STORY_SCRIPT)):
            (bin_dir / name).write_text(script.replace("@DIR@", str(c.dir)))
            (bin_dir / name).chmod(0o755)
        nodes = ", ".join(n.name for n in (c.nodes if self.args.services else c.every_node))
        print(SHELL_HELP.format(nodes=nodes, more=things_to_try.replace("{logs}", str(c.dir)), logs=c.dir), flush=True)
        env = dict(os.environ, VIPD_MASTER=c.control_socket,
                   VIPD_HELLOWORLD_CMD=lib.hello_command("$HOST", ":$PORT0", "hello"),
                   PATH=f"{bin_dir}:{lib.BUILD}/tools:{REPO}/tests/standin:" + os.environ["PATH"],
                   PS1="demo# ")
        # Ctrl-C in the shell must not end the cluster. A handler, because programs that the shell
        # starts would inherit SIG_IGN, and could not be interrupted either.
        signal.signal(signal.SIGINT, lambda *_: None)
        subprocess.run(["bash", "--norc", "-i"], env=env)


# Runs a command on a node, where vipctl finds that node's vipd at the usual place.
ON_SCRIPT = """#!/bin/sh
[ $# -ge 2 ] && [ -e "/run/netns/$1" ] || { echo "usage: on NODE COMMAND..." >&2; exit 2; }
exec nsenter --net="/run/netns/$1" unshare --mount --uts sh -c '
	hostname "$0"; mount --bind "@DIR@/$0" /run/vipd; exec "$@"' "$@"
"""

STORY_SCRIPT = """#!/bin/sh
exec tail -n +1 -f "@DIR@/story"
"""


def main():
    args = argparse.ArgumentParser(description="Run by tools/demo.")
    args.add_argument("--nodes", type=int, default=3)
    args.add_argument("--color", default="no")
    args.add_argument("--pause", type=float, default=0)
    args.add_argument("--shell", action="store_true")
    args.add_argument("--services", action="store_true")
    args.add_argument("--pool", action="store_true")
    args.add_argument("--database", action="store_true")
    args.add_argument("--docker", action="store_true")
    args.add_argument("--nomad", action="store_true")
    args = args.parse_args()
    if args.nodes < 3:
        raise SystemExit("tools/demo: at least three nodes make a cluster")
    story = Story(args)
    if args.docker or args.nomad:
        return story.tell_docker() if args.docker else story.tell_nomad()
    if args.database:
        return story.tell_database()
    return story.tell_services() if args.services else story.tell_pool() if args.pool else story.tell_mesos()


if __name__ == "__main__":
    sys.exit(main())
