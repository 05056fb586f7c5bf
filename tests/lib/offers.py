# SPDX-License-Identifier: GPL-2.0-or-later
"""What a build of vipd offers to programs, found by running it: a set of lines such as

    option vipctl top --limit=
    route GET /v1/status
    json vipctl status .kernel.in_sync boolean
    metric vipd_table_vips gauge

tests/releases/record saves these lines for a release, and tests/netns/test_releases.py looks for them in this build.
Add requests, and never change one: its text is part of the recorded lines."""
import json
import os
import re
import subprocess
import sys

from cluster import PATIENCE, REPO, VIPCTL, VIPD, VIPLOAD, UnixConnection, wait_until
from paper import Backend, Paper
from public import make_autocert, start_haproxy

# The backends listen here, and never answer.
PORT = 8080
LISTENER = f"import signal, socket; s = socket.create_server(('', {PORT}), backlog=4096); signal.pause()"
# Its backend is on the master's node, and so is the one that the operator drains.
OWNED_VIP = "1.2.3.9:80"
SHARED_VIP = "1.2.3.4:80"
# The task of this backend comes and goes.
ENDING = Backend("10.0.0.11", 31000)
# For tests/releases/record-kernel: the VIP of the silent nodes, one that goes, and a backend that is also reached
# directly.
DRAINED_VIP = "1.2.4.6:80"
FORMER_ADDRESS = "1.2.4.7"
DIRECT = Backend("10.0.0.1", 7005)
POOL = {"name": "lb", "haproxy": {
    "frontends": [{"bindPort": 81, "linkBackend": {"defaultBackend": "web"}}],
    "backends": [{"name": "web", "services": [
        {"endpoint": {"type": "ADDRESS", "address": "10.0.0.11", "port": PORT}}]}]}}
# The publisher and the follower offer these, and a container.
SERVICES = {
    "plain": "",
    "udp": "protocol = udp",
    "options": "weight = 3\naffinity = client\nprefer = zone\nhost = options.example.com",
    "backup": "backup = yes",
    "far": "address = 10.0.0.50\ncheck = /bin/true",
    "primary": "primary = yes\ncheck = /usr/bin/test -e primary",
    "never": "check = /bin/false",
    "wrong": "weight = heavy"}

ROUTES = ["/", "/metrics", "/v1/status", "/v1/table", "/v1/table?fresh=1", "/v1/tasks", "/v1/why?q=web.marathon",
          f"/v1/why?q=10.0.0.12:{PORT}", "/v1/why?q=nothing", "/v1/doctor", "/v1/events?since=0", "/v1/history",
          "/v1/vips", "/v1/nodes", "/v1/links", "/v1/top?offset=0&limit=5&backends=5&filter=web&sort=name",
          "/v1/drains", "/v1/diff", "/v1/namespaces", "/v1/pools", "/v1/prometheus",
          "/v1/why?q=primary.vip.internal", "/v1/renewal?host=renewed.example.com",
          "/v1/prometheus?vip=plain.vip.internal:80&once=1", "/v1/primaries",
          "/v1/primaries?q=primary.vip.internal", "/v1/timeline", "/v1/top?once=1",
          "/v1/clients?address=1.2.3.4&port=80&protocol=tcp", "/v1/gone?q=nothing"]
COMMANDS = ["status", "vips", "vip web.marathon", "backends", "backends 10.0.0.11", "tasks",
            "watch --once --last=1000", "events", "top --once", "dashboard", "why web.marathon", "why bad",
            "members", "links", "graph", "namespaces", "diff", "pool list", "pool show lb", "pool status lb",
            "pool endpoints lb", "vip options.vip.internal", "vip primary.vip.internal", "vip tagged.vip.internal",
            "why never.vip.internal", "primary", "primary primary.vip.internal"]
# Objects whose keys are data: the kinds of messages that happened to be sent.
MAPS = (".gossip.sent",)
TYPES = {dict: "object", list: "array", str: "string", bool: "boolean", int: "number", float: "number"}


def output(*command):
    return subprocess.run(command, text=True, check=True, capture_output=True).stdout


def settings(config="/dev/null"):
    """{name: value} with this configuration file."""
    text = output(VIPD, "--config", config, "--masters=http://10.0.0.1:5050", "--check-config")
    return dict(re.findall(r"^(\w+) = ?(.*)$", text, re.M))


def options(name, text):
    """The options in a help text; with "=" if they take a value, and each word of "--kernel=ipvs|none"."""
    for forms in re.findall(r"^ +(-\S+(?: --\S+)?)", text, re.M):
        for form in forms.split(", "):
            option, equals, values = form.partition("=")
            yield f"option {name} {option}{equals if option.startswith('--') else ''}"
            yield from (f"option {name} {option}={v}" for v in values.split("|") if re.fullmatch("[a-z0-9]+", v))


def interface():
    """What the programs say of themselves."""
    usage = output(VIPCTL, "--help")
    lines = {*options("vipctl", usage), *options("vipd", output(VIPD, "--help")),
             *options("vipload", output(VIPLOAD, "--help"))}
    for command in re.findall(r"^  ([a-z]+) ", usage, re.M):
        lines |= {f"command {command}", *options(f"vipctl {command}", output(VIPCTL, command, "--help"))}
    # Some metrics show only with IPVS, iptables or Marathon. Their names are in the program all the same.
    return lines | {f"metric {name}" for name in texts_of_vipd(r"vipd_[a-z0-9_]+")}


def texts_of_vipd(pattern):
    """The C strings in the program that match."""
    return {text.decode() for text in re.findall(rb"(?<=\0)" + pattern.encode() + rb"(?=\0)", VIPD.read_bytes())}


def keys(value, path=""):
    """The path of each value, once alone and once with its type."""
    if path:
        yield path
        if value is not None:
            yield f"{path} {TYPES[type(value)]}"
    if isinstance(value, dict):
        for key, member in value.items():
            yield from keys(member, f"{path}.{'*' if path in MAPS else key}")
    elif isinstance(value, list):
        for element in value:
            yield from keys(element, f"{path}[]")


def json_values(text):
    """One value, or one in each line. Nothing if the text is no JSON."""
    for parts in [text], text.splitlines():
        try:
            return [json.loads(part) for part in parts]
        except ValueError:
            pass
    return []


def metrics(text):
    for name, kind in re.findall(r"^# TYPE (\S+) (\S+)", text, re.M):
        yield f"metric {name} {kind}"
    for name, labels in re.findall(r"^(\w+)\{(.*)\} ", text, re.M):
        yield from (f"label {name} {label}" for label in re.findall(r'(\w+)="(?:[^"\\]|\\.)*"', labels))


def request(node, method, path, body=None):
    """(status, text) from the control socket."""
    connection = UnixConnection(str(node.socket), PATIENCE)
    try:
        connection.request(method, path, body)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    finally:
        connection.close()


def tasks(cluster, ending=False):
    """A backend on each node, and a label that is wrong."""
    paper = Paper(cluster.dir / "tasks.json")
    everywhere = [Backend(node.address, PORT) for node in cluster.every_node]
    paper.set_app("/web", {"VIP_0": "/web:80", "VIP_1": SHARED_VIP}, everywhere + [ENDING] * ending)
    paper.set_app("/owner", {"VIP_0": OWNED_VIP}, [Backend(cluster.master.address, PORT + 1)])
    paper.set_app("/bad", {"VIP_0": "no port"}, everywhere[:1])
    return paper


def ways(cluster, shared=True):
    """For tests/releases/record-kernel. If `shared`, two VIPs have one backend, and so do two ports of one address."""
    paper, own = Paper(cluster.dir / "tasks.json"), cluster.master.address
    ports = {"1.2.4.1:80": 7001, "1.2.4.2:80": 7001 if shared else 7002, "1.2.4.3:80": 7003,
             "1.2.4.3:81": 7003 if shared else 7004, "1.2.4.5:80": DIRECT.port}
    for i, (vip, port) in enumerate(ports.items()):
        paper.set_app(f"/app{i}", {"VIP_0": vip}, [Backend(own, port)])
    paper.set_app("/drained", {"VIP_0": DRAINED_VIP}, [Backend(node.address, PORT) for node in cluster.every_node])
    paper.write()
    return paper


def run_unseen_tasks(cluster, count):
    """On the master's node, in containers whose ports vipd cannot see. Their ports count up from PORT."""
    paper = Paper(cluster.dir / "tasks.json")
    backends = [Backend(cluster.master.address, PORT + i, address6="fd01:b::2") for i in range(count)]
    paper.set_app("/unseen", {"VIP_0": "[fd01:d::1]:53"}, backends, "udp")
    cluster.control("raw", document=json.dumps(paper.document()))


def ports_by_task(node):
    return {b["task"]: b["listening"] for v in node.api("/v1/table") for b in v["backends"]}


def second_ways(node):
    """{VIP: the endpoints that vipd names as its second way}, whether this kernel can protect it or not."""
    texts = {v["vip"]: v["protected_because"] or v.get("corrected_because") or v["collisions"]
             for v in node.api("/v1/table")}
    return {vip: re.findall(r"[\d.]+:\d+", text) for vip, text in texts.items() if text}


def drains(node):
    listed = [{"node": d["node"], "backend": d["backend"], **{key: d["drained"][key] for key in ("by", "by_proxy")}}
              for d in node.api("/v1/drains")]
    return sorted(listed, key=lambda d: d["node"])


def barriers(node):
    """The addresses that this node's kernel keeps unreachable."""
    routes = node.run("ip route show table all type unreachable").stdout
    return sorted(line.split()[1] for line in routes.splitlines())


def primaries(node):
    """What the records say: {name: its term, its holder, who gave it the name, and the barred servers}."""
    return {name["vip"]: {**{key: name[key] for key in ("term", "holder", "by")},
                          "barred": [s["address"] for s in name["servers"] if s["barred"]]}
            for name in node.api("/v1/primaries")}


def checks_of_servers(node):
    """{address: what its check says} for the only name with a primary."""
    return {s["address"]: s["check"] for name in node.api("/v1/primaries") for s in name["servers"]}


def instances(node):
    """{VIP and address: {backend: its health, and its weight if it is in the kernel}}"""
    return {f"{v['vip']} {v['address']}": {
        f"{b['address']} {b['port']}": [b["health"], b["kernel_weight"] if b["in_kernel"] else None]
        for b in v["backends"]} for v in node.api("/v1/table")}


def add_public_link(node):
    node.run("ip link add pub0 up type dummy && ip address add 198.51.100.1/24 dev pub0 && "
             "ip route replace default via 198.51.100.2")


def closed_ports(node):
    """The IPv4 ports of containers that the node's rules close at its public link."""
    return re.findall(r"\w+ \. \d+", node.run("nft list table ip vipd-ports", check=False).stdout)


def backends_by_vip(node, word):
    """Of the VIPs that have this word in their names."""
    return {v["vip"]: sorted(f"{b['address']}:{b['port']}" for b in v["backends"])
            for v in node.api("/v1/table") if word in v["vip"]}


def resolve(node, name):
    return node.run(["dig", "+short", "+time=1", "+tries=1", "@127.0.0.61", name]).stdout.split()


def listen(node, port=PORT, address6=None):
    code = LISTENER.replace(str(PORT), str(port))
    if address6:
        code = code.replace(f"'', {port})", f"'{address6}', {port}), family=socket.AF_INET6, dualstack_ipv6=True")
    return node.spawn(f"listener-{node.name}", [sys.executable, "-S", "-c", code])


def section(name, lines):
    return f"[{name}]\nvip = {name}:80\nport = {PORT}\n{lines}\n"


def offer_from(node, folder, text):
    """The node's vipd runs in this folder, and offers `text`. Returns its options. vipd remembers a section with the
    path of its file, so that path is the same in every run."""
    (folder / "services").mkdir(parents=True)
    (folder / "services" / "all.conf").write_text(text)
    command = node.vipd_command
    node.vipd_command = lambda **options: ["env", f"--chdir={folder}", *command(**options)]
    return {"services_dir": "/proc/self/cwd/services"}


class Database:
    """A node that offers a database with vipd's check of PostgreSQL. A script stands in for psql."""

    def __init__(self, node):
        self.node, self.folder = node, node.cluster.dir / f"folder-{node.name}"
        self.options = offer_from(node, self.folder, section("db", "primary = yes\ncheck = postgres"))
        (self.folder / "psql").write_text(f"#!/bin/sh\ncat {self.folder}/reply\n")
        (self.folder / "psql").chmod(0o755)
        listen(node)

    def say(self, role, position, run=1):
        (self.folder / "new").write_text(f"system=4711\nwal_position:{position},{run}|{role}\n")
        (self.folder / "new").rename(self.folder / "reply")

    def start_vipd(self, **options):
        """The check has a PATH of its own, and prefers Debian's psql."""
        script = ('mount --bind "$0" /usr/local/sbin && '
                  '{ [ ! -d /usr/lib/postgresql ] || mount -t tmpfs none /usr/lib/postgresql; } && exec "$@"')
        self.node.start_vipd(under=["unshare", "--mount", "sh", "-c", script, self.folder], **self.options, **options)


def without_tasks(cluster):
    """The options of nodes that have only services."""
    return {"kernel": "none", "masters": None, "offers_dir": "", "key_file": cluster.new_key(),
            "contacts": ",".join(node.address for node in cluster.nodes)}


class Survey:
    """Runs vipd on a new cluster of two nodes and a master. The master's node publishes the table, and runs pools."""

    def __init__(self, cluster):
        self.cluster, self.publisher = cluster, cluster.master
        self.follower, self.victim = cluster.nodes
        self.ingress = cluster.dir / "ingress"
        self.lines = interface()
        self.options = {}  # of each node's vipd

    def run(self, **options):
        """Returns the lines. `options` are for the publisher. Two vipds still run afterwards."""
        self.start(options)
        self.look_at_standby()
        self.change_things()
        self.look()
        self.look_at_http_port()
        self.look_at_drains()
        self.lose_node()
        self.look()
        self.undo_things()
        self.exit_statuses()
        self.forget_node()
        self.drain_and_forget_silent_node()
        self.forget_name()
        self.set_up_host()
        self.say_goodbye()
        return self.lines

    # Asking

    def route(self, node, method, path, body=None):
        status, text = request(node, method, path, body)
        if status < 300:
            self.lines.add(f"route {method} {path}")
            self.lines.update(metrics(text) if path == "/metrics" else ())
            self.add_json(f"{method} {path}", text)
        return text

    def vipctl(self, node, command, *more):
        """`more` are arguments that differ between runs."""
        text = node.vipctl("--json", *command.split(), *more, json=False, check=False).stdout
        self.add_json(f"vipctl {command}", text)
        return text

    def add_json(self, source, text):
        self.lines.update(f"json {source} {key}" for value in json_values(text) for key in keys(value))

    def look(self):
        for node in self.publisher, self.follower:
            for path in ROUTES:
                self.route(node, "GET", path)
            for command in COMMANDS:
                self.vipctl(node, command)

    def look_at_http_port(self):
        command = ["curl", "-s", "-w", "%{http_code}\n"]
        for path in ROUTES:
            command += ["-o", "/dev/null", f"http://127.0.0.1:62080{path}"]
        statuses = self.follower.run(command).stdout.split()
        self.lines.update(f"port GET {path}" for path, status in zip(ROUTES, statuses) if status == "200")

    def exit_statuses(self):
        for command in ("no-such-command", "vip", "vip 1.2.3.1:1", "why 1.2.3.1:1", "tasks", "version", "members",
                        "wait", "wait :1 --timeout=1s"):
            status = self.follower.vipctl(*command.split(), json=False, check=False).returncode
            self.lines.add(f"exit vipctl {command}: {status}")
        status = self.victim.vipctl("status", json=False, check=False).returncode
        self.lines.add(f"exit vipctl status without vipd: {status}")

    # The cluster

    def start(self, options):
        cluster = self.cluster
        self.set_tasks()
        common = {"key_file": cluster.new_key(), "kernel": "none", "mesos_api": "state", "drain_timeout": "1h",
                  "dead_confirm": "1s", "services_dir": cluster.dir / "services", "offers_dir": cluster.dir / "offers"}
        (cluster.dir / "offers").mkdir()
        self.ingress.mkdir()
        make_autocert(self.publisher, self.ingress)
        offering = self.prepare_services()
        for node in cluster.every_node:
            own = {"ingress_dir": self.ingress, "ingress_role": "slave_public", **options} \
                if node is self.publisher else {"ingress_dir": cluster.dir / "no-ingress"}
            listen(node)
            self.options[node] = {**common, **own, **offering.get(node, {})}
            node.start_vipd(**self.options[node])
        cluster.wait_members()
        for node in cluster.nodes:
            wait_until(lambda: (node.status()["publisher"] or {}).get("mode") == "following", f"{node.name} follows")
        for node in cluster.every_node:
            wait_until(node.vips, f"{node.name} has a table")
        for node in offering:
            wait_until(lambda: len(self.backends(node, "tagged") + self.backends(node, "far")) == 3,
                       f"{node.name} has the services")

    def folder(self, node):
        return self.cluster.dir / f"folder-{node.name}"

    def prepare_services(self):
        """Returns the options of each node that offers some."""
        socket, options = self.cluster.dir / "docker.sock", {}
        docker = [sys.executable, "-S", REPO / "tests" / "standin" / "docker.py", socket, PORT]
        self.publisher.spawn("docker", docker).wait_listening(socket)
        for node in self.publisher, self.follower:
            text = "".join(section(*service) for service in SERVICES.items())
            options[node] = {**offer_from(node, self.folder(node), text), "docker": socket, "node_zone": node.name}
        (self.folder(self.publisher) / "primary").touch()
        return options

    @staticmethod
    def backends(node, name):
        """Those of a service's IPv4 VIP."""
        return [b for v in node.api("/v1/table") if v["vip"] == f"{name}.vip.internal:80" and "." in v["address"]
                for b in v["backends"]]

    def set_tasks(self, ending=False):
        self.cluster.control("raw", document=json.dumps(tasks(self.cluster, ending).document()))

    def change_things(self):
        node, file = self.publisher, self.cluster.dir / "pool.json"
        tasks(self.cluster).write()
        file.write_text(json.dumps(POOL))
        for command in "version", "keygen", "doctor":
            self.vipctl(node, command)
        self.vipctl(node, "table", f"--state={self.cluster.dir}/tasks.json")
        self.vipctl(node, f"offer own:{PORT}", f"--dir={self.cluster.dir}/offers")
        wait_until(lambda: "own.vip.internal" in request(node, "GET", "/v1/table")[1], "the offer is a VIP")
        self.vipctl(node, f"wait :{PORT} --timeout=1s")
        self.route(node, "POST", f"/v1/drain?q=10.0.0.11:{PORT}&for=3600&force=1")
        self.vipctl(node, f"drain {node.address}:{PORT}")
        wait_until(lambda: len(self.follower.api("/v1/drains")) == 2, "all know the drains")
        start_haproxy(node, self.ingress)
        self.vipctl(node, "pool check", file)
        self.vipctl(node, "pool create", file)
        wait_until(lambda: self.follower.vipctl("pool", "status", "lb", json=False).returncode == 0, "it runs")
        wait_until(lambda: node.status()["pools"][0]["backends"], "vipd has HAProxy's figures")
        self.vipctl(node, "why http://10.0.0.1:81/")
        self.vipctl(node, "pool diff", file)
        self.vipctl(node, "pool update", file)
        self.route(node, "POST", "/v1/renew?host=renewed.example.com")
        self.vipctl(node, "pool renew renewed.example.com")
        wait_until(lambda: node.api("/v1/primaries")[0]["served"], "the name has a primary")
        self.route(node, "POST", f"/v1/primary?q=primary.vip.internal&server={node.address}&by=operator")
        self.vipctl(node, f"primary primary.vip.internal {node.address}")

    def end_task(self):
        """Afterwards its backend drains, but only for a moment: it has no connections."""
        def in_kernel():
            return [b for vip in self.publisher.api("/v1/table") for b in vip["backends"]
                    if b["port"] == ENDING.port and b["in_kernel"]]
        self.set_tasks(ending=True)
        wait_until(in_kernel, "the task has begun")
        self.set_tasks()
        wait_until(lambda: not in_kernel(), "the task has ended", interval=0.01)

    def look_at_standby(self):
        """Before HAProxy's checks are stuck in the accept queues. From then on the backends fail, and none rests."""
        # The primary rests too, for a moment, until it has taken the name.
        for name in "primary", "options":
            wait_until(lambda name=name: [b["address"] for b in self.backends(self.publisher, name) if b["resting"]]
                       == [self.follower.address], f"a backend of {name} rests")
        for path in "/v1/table", "/v1/table?fresh=1":
            self.route(self.publisher, "GET", path)
        for command in "vips", "backends", "backends 10.0.0.11", "vip primary.vip.internal", "vip options.vip.internal":
            self.vipctl(self.publisher, command)

    def look_at_drains(self):
        def shown():
            self.end_task()
            texts = [self.route(self.publisher, "GET", "/v1/table?fresh=1"),
                     self.vipctl(self.publisher, "backends"), self.vipctl(self.publisher, "vip web.marathon")]
            return all(re.search(rf'"port": ?{ENDING.port}\b', text) for text in texts)
        wait_until(shown, "vipd shows a backend that drains")
        wait_until(lambda: not any(n.status()["kernel"]["draining"] for n in self.cluster.every_node), "it is gone")

    def lose_node(self):
        def removed(node):
            return any(m.get("backends_removed") for m in node.api("/v1/nodes"))
        self.cluster.cut(self.victim)
        self.victim.kill_vipd()
        for node in self.publisher, self.follower:
            wait_until(lambda: removed(node), f"{node.name} has removed the backends of the dead node")

    def forget_node(self):
        """Twice: by the route and by the command. In between it starts alone, with its memories."""
        def remembers():
            return all(source["state"] == "remembered" for source in self.victim.status()["sources"])
        self.route(self.follower, "POST", f"/v1/forget?q={self.victim.address}")
        self.victim.start_vipd(**self.options[self.victim])
        wait_until(remembers, "it uses its memories")
        for path in "/v1/status", "/metrics":
            self.route(self.victim, "GET", path)
        self.vipctl(self.victim, "status")
        self.cluster.mend(self.victim)
        self.cluster.wait_members()
        self.lose_node()
        self.vipctl(self.publisher, f"forget {self.victim.address}")

    def drain_and_forget_silent_node(self):
        node, address = self.follower, self.victim.address
        self.victim.start_vipd(**self.options[self.victim])
        self.cluster.mend(self.victim)
        self.cluster.wait_members()
        self.lose_node()
        self.vipctl(node, f"drain {address}")
        self.route(node, "GET", "/v1/drains")
        self.vipctl(node, f"undrain {address}")
        self.route(node, "POST", f"/v1/forget?q={address}&force=1")

    def forget_name(self):
        """Its last offer has gone with the forgotten node."""
        node = self.publisher
        wait_until(lambda: json.loads(self.route(node, "GET", "/v1/gone?q=own"))["name"], "the name has gone")
        self.route(node, "POST", "/v1/gone?q=own")
        self.vipctl(node, "forget own.vip.internal")

    def say_goodbye(self):
        """On the node that is cut off and forgotten, so that nothing changes for the others."""
        self.victim.start_vipd(**self.options[self.victim])
        self.route(self.victim, "POST", "/v1/goodbye")
        self.vipctl(self.victim, "goodbye")
        self.victim.kill_vipd()

    def set_up_host(self):
        """These commands take no --socket. They get an /etc of their own, and a /run without systemd."""
        node, etc = self.follower, self.cluster.dir / "etc"
        config = etc / "vipd" / "vipd.conf"
        config.parent.mkdir(parents=True)
        config.write_text(f"[vipd]\nsocket = {node.socket}\nkey_file = {self.options[node]['key_file']}\n")
        os.utime(config, (0, 0))  # or they would want to restart vipd
        script = f'mount --bind {etc} /etc && mount -t tmpfs run /run && exec "$@"'
        for command in "token", "init", "join":
            done = node.run(["unshare", "--mount", "sh", "-c", script, "sh", VIPCTL, "--json", command], check=False)
            assert done.stdout, done.stderr
            self.add_json(f"vipctl {command}", done.stdout)

    def undo_things(self):
        """The pools stay, and the drain of the publisher's backend."""
        node = self.follower
        self.route(node, "POST", f"/v1/undrain?q=10.0.0.11:{PORT}")
        self.vipctl(node, "drain --force")
        self.vipctl(node, "undrain")
        self.vipctl(node, f"withdraw own:{PORT}", f"--dir={self.cluster.dir}/offers")
        self.route(node, "PUT", "/v1/pool?replaces=0", json.dumps({**POOL, "name": "brief", "role": "nobody"}))
        self.route(node, "DELETE", "/v1/pool?name=brief")
        self.vipctl(node, f"expose {SHARED_VIP} --on=0.0.0.0:82")
        self.vipctl(node, f"expose {SHARED_VIP} --on=0.0.0.0:83")
        self.vipctl(node, "unexpose 0.0.0.0:83")
        self.route(node, "POST", "/v1/flush")
        self.route(node, "POST", "/v1/resume")
        self.vipctl(node, "flush", "--yes")
        self.vipctl(node, "resume")
