# SPDX-License-Identifier: GPL-2.0-or-later
"""Many vipds in network namespaces of this kernel, for what the overlay does. It needs no IPVS: each vipd
runs with `kernel = none`, and its log says when it would have taken which step.

    with Overlay(16) as o:
        o.start()
        o.wait_all_up()
        when = o.cut(o.nodes[3])
        o.wait_weight(o.nodes[3], 0)          # {node: seconds since when}

Each node has one task behind a VIP, so what became of a node is the weight of its backend. All clocks are
the one monotonic clock of this machine. Nothing here knows pytest.
"""
import collections
import concurrent.futures
import contextlib
import hashlib
import http.client
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))
import crashes  # noqa: E402
import postmortem  # noqa: E402
import sanitizers  # noqa: E402
from cluster import (REPO, VIPCTL, VIPD, Failure, ask_vipd, endpoint, ip,  # noqa: E402, F401
                     wait_until)
from timing import unless_stalled  # noqa: E402

PORT = 61420
BACKEND_PORT = 8080
OBSERVED = re.compile(r"observed at (\d+\.\d+): (.*)")
NEIGHBOURS_MIN = 8192

# Holds listening sockets in namespaces, and answers with the time just before it opened or closed them.
# They accept connections and say nothing; those opened by "hang" accept none.
LISTENER = """
import contextlib, ctypes, os, selectors, socket, sys, time
libc, held = ctypes.CDLL(None, use_errno=True), {}
def enter(netns):
    fd = os.open(f"/run/netns/{netns}", os.O_RDONLY)
    if libc.setns(fd, 0x40000000):
        raise OSError(ctypes.get_errno(), netns)
    os.close(fd)
ready = selectors.DefaultSelector()
ready.register(sys.stdin, selectors.EVENT_READ)
def serve(s):
    with contextlib.suppress(OSError):
        if s in held.values():
            return ready.register(s.accept()[0], selectors.EVENT_READ)
        if s.recv(4096):
            return
    if s not in held.values():
        ready.unregister(s)
        s.close()
def next_line():
    while (s := ready.select()[0][0].fileobj) is not sys.stdin:
        serve(s)
    return sys.stdin.readline()
for line in iter(next_line, ""):
    what, *places = line.split()
    now = time.monotonic()
    for place in places:
        netns, port = place.split(":")
        if place in held:
            with contextlib.suppress(KeyError):
                ready.unregister(held[place])
            held.pop(place).close()
        if what in ("open", "hang"):
            enter(netns)
            held[place] = socket.create_server(("", int(port)), backlog=64)
        if what == "open":
            held[place].setblocking(False)
            ready.register(held[place], selectors.EVENT_READ)
    print(now, flush=True)
"""

# Sets ports up and down, and answers with the time just before.
HAND = """
import fcntl, socket, struct, sys, time
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
def flags(name, request, value=0):
    return struct.unpack("16sh", fcntl.ioctl(s, request, struct.pack("16sh14x", name.encode(), value))[:18])[1]
for line in sys.stdin:
    what, *ports = line.split()
    now = time.monotonic()
    for p in ports:
        old = flags(p, 0x8913)
        flags(p, 0x8914, old | 1 if what == "up" else old & ~1)
    print(now, flush=True)
"""


def raise_neighbour_limits():
    """More than some sixty namespaces on one bridge overflow the kernel's table of neighbours, which all
    share. Raised only; the limits are the first namespace's."""
    for family in ("ipv4", "ipv6"):
        for n, factor in ((3, 4), (2, 2), (1, 1)):
            path = pathlib.Path(f"/proc/sys/net/{family}/neigh/default/gc_thresh{n}")
            with contextlib.suppress(OSError):
                if int(path.read_text()) < factor * NEIGHBOURS_MIN:
                    path.write_text(str(factor * NEIGHBOURS_MIN))


class OverlayNode:
    def __init__(self, overlay, number):
        self.overlay = overlay
        self.number = number
        self.name = f"n{number}"
        self.netns = f"{overlay.prefix}{self.name}"
        self.address = overlay.address(number)
        self.dir = overlay.dir / self.name
        self.dir.mkdir()
        self.socket = self.dir / "sock"
        self.log = self.dir / "log"
        self.process = None
        self._log_at = 0
        self._steps = []
        self._rest = ""

    def __repr__(self):
        return self.name

    # The process

    def start(self, hosts=None, before=(), pass_fds=(), program=VIPD, wait=True, **options):
        """With `hosts` ({name: "address ..."}) these are the only names that it can resolve. `before` is a program that
        runs vipd in its place, with these descriptors. `program` is another vipd. With `wait` it ends with
        wait_started()."""
        o = self.overlay
        settings = {"source": f"file:{o.document}", "kernel": "none", "node_address": self.address,
                    "ipv6": "no", "slow_start": "0s", "socket": self.socket, "state_dir": self.dir, "key_file": o.key_file,
                    "contacts": ",".join(n.address for n in o.nodes[:3]), **o.options, **options}
        command = [str(program), "--config", "/dev/null"] + [
            f"--{k.replace('_', '-')}={v}" for k, v in settings.items() if v is not None]
        if hosts:
            file = self.dir / "hosts"
            file.write_text("".join(f"{address} {name}\n" for name in hosts for address in hosts[name].split()))
            command = ["unshare", "--mount", "sh", "-c", f'mount --bind {file} /etc/hosts && exec "$@"', "sh"] + command
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{self.netns}", *before] + command, stdin=subprocess.DEVNULL,
                stdout=log, stderr=log, start_new_session=True, pass_fds=pass_fds)
        if wait:
            self.wait_started()

    def wait_started(self):
        """Until vipd has ended, or answers: then all its ports are open, and it handles signals."""
        wait_until(lambda: not self.running or self.ask("/v1/status"), f"vipd on {self} starts", interval=0.02)

    @property
    def running(self):
        return self.process is not None and self.process.poll() is None

    def send(self, number):
        self.process.send_signal(number)

    def stop(self, number=signal.SIGTERM):
        if self.process is None:
            return
        if self.running:
            self.process.send_signal(number)
        try:
            self.process.wait(20)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            raise Failure(f"vipd on {self.name} did not end by signal {number}") from None
        self.process = None

    def run(self, command, **more):
        done = subprocess.run(["nsenter", f"--net=/run/netns/{self.netns}"]
                              + (["sh", "-c", command] if isinstance(command, str) else command),
                              text=True, capture_output=True, **more)
        postmortem.note(self.netns, done.stderr)
        done.check_returncode()
        return done

    def rss(self):
        text = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(r"VmRSS:\s+(\d+)", text)[1]) * 1024

    def cpu(self):
        """Seconds of processor time that it has used."""
        fields = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    # What it says

    def get(self, path):
        status, body = ask_vipd(self.socket, path)
        return json.loads(body) if status == 200 else None

    def ask(self, path):
        """The same, or None while it does not answer. A crash or a hang is a failure at once."""
        try:
            return self.get(path)
        except TimeoutError:
            where = pathlib.Path(f"/proc/{self.process.pid}/wchan").read_text()
            raise Failure(f"vipd on {self} does not answer {path}, and waits in {where}") from None
        except (OSError, http.client.HTTPException, ValueError):
            if self.process and -(self.process.poll() or 0) in crashes.FAULTS:
                raise Failure(self.last_words()) from None
        return None

    def last_words(self):
        lines = self.log.read_text(errors="replace").splitlines()
        return f"vipd on {self} has ended with {self.process.returncode}: {' | '.join(lines[-3:])}"

    def events(self):
        """All that is kept of what happened there, oldest first."""
        return [json.loads(line) for line in ask_vipd(self.socket, "/v1/events?since=0")[1].splitlines()]

    def members(self):
        """{address: status} as this node sees them."""
        return {m["address"]: m["status"] for m in self.ask("/v1/nodes") or []}

    def own_id(self):
        return next(m["id"] for m in self.get("/v1/nodes") if m.get("self"))

    def wait_replaced(self, ids):
        """Waits until this node sees just these ids as earlier ones of hosts that are up. A new id can be marked so
        for a moment, while its predecessor still seems to be up."""
        wait_until(lambda: {m["id"] for m in self.get("/v1/nodes") if m.get("replaced")} == set(ids),
                   "it is up under a new id", 30)

    def links(self):
        return self.get("/v1/links")

    def weights(self):
        """{address of a node: weight of its backend here}; one that was removed is not in it."""
        [vip] = self.ask("/v1/table") or [{"backends": []}]
        return {b["address"]: b["kernel_weight"] for b in vip["backends"] if b["in_kernel"]}

    def steps(self):
        """[(time, text)]: all steps that it has taken since its first start."""
        with open(self.log, "rb") as f:
            f.seek(self._log_at)
            data = f.read()
        self._log_at += len(data)
        lines = (self._rest + data.decode(errors="replace")).split("\n")
        self._rest = lines.pop()
        for line in lines:
            m = OBSERVED.search(line)
            if m:
                self._steps.append((float(m[1]), m[2]))
        return self._steps

    def steps_about(self, node, since):
        """Its steps about the other's backend since then."""
        needle = endpoint(node.address, BACKEND_PORT)
        return [(t, text) for t, text in self.steps() if t >= since and needle in text]


class Overlay:
    _numbers = itertools.count(1)

    def __init__(self, n, **options):
        self.n = n
        self.options = options
        self.prefix = f"o{os.getpid() % 1000}x{next(self._numbers)}-"
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="vipd-overlay-"))
        self.document = self.dir / "state.json"
        self.key_file = self.dir / "key"
        self.key_ids = set()
        self.nodes = []
        self.vip = "9.9.9.9:80"
        self.hand = self.listener = None

    @staticmethod
    def address(number):
        return f"10.9.{number // 250}.{number % 250 + 1}"

    def __enter__(self):
        try:
            self.write_keys([self.new_key()])
            self.nodes = [OverlayNode(self, i) for i in range(self.n)]
            self.write_document()
            self._build_network()
        except BaseException:
            self.close()
            raise
        postmortem.watch(self)
        return self

    def __exit__(self, kind=None, error=None, traceback=None):
        postmortem.unwatch(self, error)
        self.close()

    # What it is made of

    def new_key(self):
        """One whose id no earlier one has: an id is one byte."""
        while True:
            key = subprocess.run([VIPCTL, "keygen"], text=True, check=True, capture_output=True).stdout.strip()
            key_id = hashlib.blake2b(b"vipd key id\0", digest_size=16, key=bytes.fromhex(key)).digest()[0]
            if key_id not in self.key_ids:
                self.key_ids.add(key_id)
                return key

    def write_keys(self, keys, path=None):
        path = pathlib.Path(path or self.key_file)
        path.touch(mode=0o600)
        path.write_text("\n".join(keys) + "\n")
        return path

    def write_document(self, more_tasks=()):
        """One task on each node, all behind one VIP."""
        tasks = [{"id": f"t{n.number}", "name": f"t{n.number}", "framework_id": "f", "slave_id": f"s{n.number}",
                  "state": "TASK_RUNNING", "resources": {"ports": f"[{BACKEND_PORT}-{BACKEND_PORT}]"},
                  "discovery": {"ports": {"ports": [{
                      "number": BACKEND_PORT, "protocol": "tcp",
                      "labels": {"labels": [{"key": "VIP_0", "value": self.vip},
                                            {"key": "network-scope", "value": "host"}]}}]}},
                  "statuses": [{"state": "TASK_RUNNING", "timestamp": 1.0, "container_status": {
                      "network_infos": [{"ip_addresses": [{"ip_address": n.address}]}]}}]}
                 for n in self.nodes]
        document = {"frameworks": [{"id": "f", "name": "marathon", "tasks": tasks + list(more_tasks)}],
                    "slaves": [{"id": f"s{n.number}", "hostname": n.address,
                                "pid": f"slave(1)@{n.address}:5051"} for n in self.nodes]}
        new = self.document.with_suffix(".new")
        new.write_text(json.dumps(document))
        new.rename(self.document)

    def _build_network(self):
        raise_neighbour_limits()
        self.switch = f"{self.prefix}sw"
        ip([f"netns add {self.switch}"] + [f"netns add {n.netns}" for n in self.nodes])
        links = ["link set lo up", "link add br0 type bridge forward_delay 0", "link set br0 up"]
        for n in self.nodes:
            links += [f"link add p{n.number} type veth peer name eth0 netns {n.netns}",
                      f"link set p{n.number} master br0 up"]
        ip(links, self.switch)
        for n in self.nodes:
            self.address_node(n)
        self.hand = subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{self.switch}", "/usr/bin/python3", "-c", HAND], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)

        self.listener = subprocess.Popen(["/usr/bin/python3", "-c", LISTENER], text=True,
                                         stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.open_ports(*self.nodes)

    def address_node(self, n):
        ip(["link set lo up", "link set eth0 up", f"addr add {n.address}/16 dev eth0"], n.netns)

    def save(self, folder):
        postmortem.save_nodes(folder, self.nodes, {f"vipd-{n}.log": n.log for n in self.nodes if n.log.exists()})

    def close(self):
        postmortem.unwatch(self)
        sanitizers.stop_vipds(n.process for n in self.nodes if n.process)
        for n in self.nodes:
            if n.process is not None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(n.process.pid, signal.SIGKILL)
                n.process.wait()
                n.process = None
        for helper in (self.hand, self.listener):
            if helper:
                helper.stdin.close()
                helper.wait()
        existing = set(os.listdir("/run/netns")) if os.path.isdir("/run/netns") else set()
        names = [n.netns for n in self.nodes] + [f"{self.prefix}sw"]
        ip([f"netns del {n}" for n in names if n in existing])
        shutil.rmtree(self.dir, ignore_errors=True)

    # What the nodes' tasks do. Each returns the moment just before it.

    def open_ports(self, *nodes, ports=(BACKEND_PORT, BACKEND_PORT + 1)):
        """The backends on these nodes listen."""
        return self._listen("open", nodes, ports)

    def close_ports(self, *nodes, ports=(BACKEND_PORT, BACKEND_PORT + 1)):
        return self._listen("close", nodes, ports)

    def hang_ports(self, *nodes, ports=(BACKEND_PORT,)):
        return self._listen("hang", nodes, ports)

    def _listen(self, what, nodes, ports):
        return tell(self.listener, what, *(f"{n.netns}:{port}" for n in nodes for port in ports))

    # All nodes

    def start(self, nodes=None, hosts=None, **options):
        """Starts them at the same time."""
        for n in nodes or self.nodes:
            n.start(hosts, wait=False, **options)
        for n in nodes or self.nodes:
            n.wait_started()
            if not n.running:
                raise Failure(n.last_words())

    def up(self, nodes=None, **options):
        """Starts them, and waits until all see all."""
        self.start(nodes, **options)
        self.wait_all_up(nodes)

    def each(self, what, nodes=None):
        """{node: what(node)}, asked of several at a time."""
        nodes = list(self.nodes if nodes is None else nodes)
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            return dict(zip(nodes, pool.map(what, nodes)))

    def others(self, *nodes):
        return [n for n in self.nodes if n not in nodes]

    def wait_all_up(self, nodes=None, timeout=60, sees=None):
        """Waits until each of these sees all of them (or `sees`) up, and has their backends."""
        nodes = list(nodes or self.nodes)
        wanted = {n.address for n in sees or nodes}

        def node_ready(n):
            members = n.members()
            missing = wanted - {a for a, status in members.items() if status == "up"}
            assert not missing, f"{n} does not see {len(missing)} of {len(wanted)} up"
            weights = n.weights()
            wrong = {a for a in wanted if weights.get(a) != 1}
            assert not wrong, f"{n} has not the backends of {sorted(wrong)[:5]} ({len(wrong)})"
            return True
        for n in nodes:
            wait_until(lambda n=n: node_ready(n), f"all see all ({n})", timeout, 0.1)

    def wait_settled(self, nodes=None, quiet=5, timeout=120):
        """Waits until all of these have had one and the same table for `quiet` seconds: who has too many
        neighbours looks at that every 4 s at the latest, so after 5 s nothing is left to be done."""
        nodes = list(nodes or self.nodes)
        deadline, last, since = time.monotonic() + timeout, None, 0
        while last is None or time.monotonic() < since + quiet:
            digests = set(self.each(lambda n: n.links()["gossip"]["digest"], nodes).values())
            if digests != last or len(digests) > 1:
                last, since = digests, time.monotonic()
            if time.monotonic() > deadline:
                raise Failure(f"the overlay does not settle: {len(digests)} tables among {len(nodes)} nodes")
            time.sleep(0.3)
        return since

    def first_out(self, lost, since, nodes=None, timeout=10, removed=False):
        """{survivor: seconds from `since` to its kernel's weight 0 (or, removed, to the removal)} of the
        lost node's backend; those to whom nothing happened in time are missing."""
        nodes = list(nodes or self.others(lost))
        found, deadline = {}, time.monotonic() + timeout
        while len(found) < len(nodes) and time.monotonic() < deadline:
            for n in nodes:
                if n in found:
                    continue
                for t, text in n.steps_about(lost, since):
                    if is_removal(text) or (not removed and is_weight_zero(text)):
                        found[n] = t - since
                        break
            time.sleep(0.05)
        return found

    def disturbed(self, since, about=None, nodes=None):
        """[(observer, time, step)] of all steps since then that take weight from a backend of `about`."""
        return [(n, t, text) for n in nodes or self.nodes for t, text in n.steps()
                if t >= since and (is_removal(text) or is_weight_zero(text))
                and any(f"-> {endpoint(a.address, BACKEND_PORT)}" in f"{text} " for a in about or self.nodes)]

    def assert_undisturbed(self, since, about=None, nodes=None):
        """There is no such step. A stall of the machine can make a living node look dead."""
        steps = self.disturbed(since, about, nodes)
        with unless_stalled(at=min((t for _, t, _ in steps), default=None)):
            assert not steps, f"backends have lost their weight: {steps}"

    # Faults. Each returns the moment just before it.

    def cut(self, *nodes):
        return self._ports("down", nodes)

    def mend(self, *nodes):
        return self._ports("up", nodes)

    def _ports(self, what, nodes):
        """Done by a process that waits for it, for on a busy machine the start of one takes longer than what
        is to be measured."""
        return tell(self.hand, what, *(f"p{n.number}" for n in nodes))

    def drop(self, *matches):
        """The switch drops what any of these matches of nft names; until heal()."""
        when = time.monotonic()
        self.nft("add table bridge cut\nadd chain bridge cut forward { type filter hook forward priority 0; }\n"
                 + "".join(f"add rule bridge cut forward {m} drop\n" for m in matches))
        return when

    def blackhole(self, *nodes):
        """Drops all that goes to and from these nodes, while their links stay up: no one is told."""
        return self.drop(*(f"{way} p{n.number}" for n in nodes for way in ("iifname", "oifname")))

    def partition(self, side, other):
        """Nothing passes between the two lists of nodes."""
        a = ", ".join(f'"p{n.number}"' for n in side)
        b = ", ".join(f'"p{n.number}"' for n in other)
        return self.drop(f"iifname {{ {a} }} oifname {{ {b} }}", f"iifname {{ {b} }} oifname {{ {a} }}")

    def lose(self, percent):
        """Each packet between any two nodes is lost with this chance."""
        self.drop(f"numgen random mod 100 < {percent}")

    def heal(self):
        when = time.monotonic()
        self.nft("delete table bridge cut\n")
        return when

    def nft(self, script):
        subprocess.run(["nsenter", f"--net=/run/netns/{self.switch}", "nft", "-f", "-"], input=script,
                       text=True, check=True, capture_output=True)

    def delete_namespace(self, node):
        """Takes the node's namespace away, its vipd with it: how a host's death looks to others."""
        when = self.cut(node)  # first, so that no reset of the dying process gets out
        ip([f"link del p{node.number}"], self.switch)
        node.stop(signal.SIGKILL)
        ip([f"netns del {node.netns}"])
        return when

    def recreate_namespace(self, node):
        ip([f"netns add {node.netns}"])
        ip([f"link add p{node.number} type veth peer name eth0 netns {node.netns}",
            f"link set p{node.number} master br0 up"], self.switch)
        self.address_node(node)
        self.open_ports(node)

    # Figures

    def traffic(self, nodes=None):
        """Bytes that each node's interface has sent, with all heads."""
        return self.each(lambda n: json.loads(
            n.run("ip -j -s link show eth0").stdout)[0]["stats64"]["tx"]["bytes"], nodes)

    def logs(self, lines=15):
        return "\n".join(f"--- {n}\n" + "\n".join(n.log.read_text(errors="replace").splitlines()[-lines:])
                         for n in self.nodes if n.log.exists())


def tell(helper, *words):
    """Has one of the processes above do something; returns when it began to."""
    helper.stdin.write(" ".join(words) + "\n")
    helper.stdin.flush()
    return float(helper.stdout.readline())


def is_weight_zero(text):
    return bool(re.search(r"\bweight 0\b", text))


def is_removal(text):
    return text.startswith("destination del")


def quantiles(values):
    """(median, p99, worst) of a list of seconds."""
    v = sorted(values)
    if not v:
        return (float("nan"),) * 3
    return v[len(v) // 2], v[min(len(v) - 1, int(len(v) * 0.99))], v[-1]


def count_statuses(members):
    return collections.Counter(members.values())
