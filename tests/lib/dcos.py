# SPDX-License-Identifier: GPL-2.0-or-later
"""A node of DC/OS, with stand-ins for dcos-net and systemctl, and with its own /etc and /opt.

As in the real dcos-net, the manager never reads IPVS, takes its routes back while it runs, and begins without VIPs.
The stand-in runs no Erlang: it knows each expression of vipd-migrate by a word in it."""
import contextlib
import ipaddress
import select
import shlex
import socket
import struct
import threading
import time

from cluster import BUILD, REPO, VIPD, wait_until
from endpoints import endpoint
from namespace import inside

SUFFIX, RESOLVER, CONTROL = ".marathon.l4lb.thisdcos.directory", "198.51.100.1", ("127.0.0.1", 62501)
OWN_FILES = """set -e; mount --rbind /etc "$0/etc"; mount -t tmpfs -o mode=755 none /etc; ln -s "$0"/etc/* /etc
for name in vipd resolv.conf nsswitch.conf; do ln -sfn "$0/$name" /etc/$name; done
mount --bind "$0/opt" /opt; mkdir -p /run/dcos; mount --bind "$0/dcos" /run/dcos; echo ready; exec sleep infinity"""
ASK = """#!/bin/bash
exec 3<>/dev/tcp/%s/%d
echo "${0##*/} $*" >&3
read -r status answer <&3
[ -z "$answer" ] || echo "$answer"
exit "$status"
""" % CONTROL
UNIT = f"""set -e; sysctl -qw net.ipv4.vs.conntrack=1 net.ipv4.ip_forward=1
ip link add minuteman up type dummy; ip link add spartan up type dummy; ip addr add {RESOLVER}/32 dev spartan
iptables -A FORWARD -j ACCEPT
iptables -t nat -I POSTROUTING -m ipvs --ipvs --vdir ORIGINAL --vmethod MASQ -j MASQUERADE"""
SETS = ("dcos-l4lb", "inet", "iptables"), ("dcos-l4lb-ipv6", "inet6", "ip6tables")
SKIP = "{} -m set --match-set {} dst,dst -m comment --comment 'Skip DC/OS L4LB traffic' -j RETURN"


class DcosNet:
    """`vips` is {(protocol, address, port): {(address, port): (weight, agent)}}, and `names` is {name: [address]}."""

    def __init__(self, node):
        self.node, self.vips, self.names, self.programmed = node, {}, {}, {}
        self.manager_runs = self.listens_everywhere = self.is_old = False
        self.has_sets, self.dead_agents, self.fails_at, self.lock = True, set(), None, threading.RLock()

    def start_manager(self):
        with self.lock:
            for name, family, program in SETS * self.has_sets:
                self.node.run(f"ipset -! create {name} hash:ip,port family {family} counters\n" + "".join(
                    f"{program} -t nat -C {rule} || {program} -t nat -I {rule}\n"
                    for rule in (SKIP.format(chain, name) for chain in ("OUTPUT", "PREROUTING"))))
            self.programmed, self.manager_runs = {}, True
            self._reconcile_routes()
            self.push()

    def push(self):
        """Tells a running manager of a change in `vips`."""
        with self.lock:
            if not self.manager_runs:
                return
            ipvs, sets = [], []
            for key in {**self.programmed, **self.vips}:
                (protocol, address, port), had, has = key, self.programmed.get(key, {}), self.vips.get(key, {})
                service = f"-{protocol[0]} {endpoint(address, port)}"
                sets.append(f"{'add' if has else 'del'} {SETS[':' in address][0]} {address},{protocol}:{port}\n")
                ipvs += [f"-A {service} -s wlc\n"] * (not had) + [f"-D {service}\n"] * (not has)
                ipvs += [f"{'-e' if to in had else '-a'} {service} -r {endpoint(*to)} -m -w {has[to][0]}\n"
                         for to in has if has[to] != had.get(to)]
                ipvs += [f"-d {service} -r {endpoint(*to)}\n" for to in had if to not in has]
            self.node.run("ipset -! restore", input="".join(sets * self.has_sets))
            self.node.run("ipvsadm -R", input="".join(ipvs), check=False)
            self.programmed = {key: dict(backends) for key, backends in self.vips.items()}
            self._reconcile_routes()

    def _reconcile_routes(self):
        lines = self.node.run("ip route show table all dev minuteman proto boot".split()).stdout.splitlines()
        have, want = {line.removeprefix("local ").split()[0] for line in lines}, {key[1] for key in self.programmed}
        commands = []
        for address in have ^ want:
            routes = [f"local {address} dev minuteman table local"]
            if ":" in address:
                routes = [f"local {address} dev lo table local", f"{address} dev minuteman"]
            commands += [f"route {'replace' if address in want else 'del'} {route}\n" for route in routes]
        if commands:
            self.node.run("ip -force -batch -", input="".join(commands), check=False)

    def tick(self):
        with self.lock:
            if self.manager_runs:
                self._reconcile_routes()

    def _rows(self, code):
        if "module_info" in code:
            return [(True, self.manager_runs, not self.is_old, self.listens_everywhere)]
        if "lashup_kv:value" in code:
            return list(self.vips)
        if "sys:get_state" in code and self.manager_runs:
            return [(*key, *to, weight, agent, agent not in self.dead_agents)
                    for key, backends in self.programmed.items() for to, (weight, agent) in backends.items()]
        if "enable_networking, false" in code:
            self.manager_runs = False
        elif "enable_networking, true" in code and not self.manager_runs:
            self.start_manager()
        elif "cleanup()" in code:
            for name, _, program in SETS:
                self.node.run("".join(f"{program} -t nat -D {SKIP.format(chain, name)}\n"
                                      for chain in ("OUTPUT", "PREROUTING")) + f"ipset destroy {name}", check=False)
        else:
            return None
        return []

    def evaluate(self, code):
        with self.lock:
            rows = None if self.fails_at and self.fails_at in code else self._rows(code)
        if rows is None:
            return "{error,not_found}"
        return '"ok;' + "".join(" ".join(map(str, row)).lower() + ";" for row in rows) + 'end"'

    def answer(self, query):
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode())
            at += 1 + query[at]
        kind, addresses = query[at + 2], self.names.get(".".join(labels), [])
        found = [ipaddress.ip_address(a).packed for a in addresses if (":" in a) == (kind == 28)]
        return (query[:2] + struct.pack("!5H", 0x8580 if addresses else 0x8583, 1, len(found), 0, 0) + query[12:at + 5]
                + b"".join(struct.pack("!3HIH", 0xc00c, kind, 1, 5, len(a)) + a for a in found))


class DcosNode(contextlib.ExitStack):
    """vipd has the guide's vipd.conf. With `under`, each vipd runs under that command."""

    def __init__(self, node, under=(), **settings):
        super().__init__()
        self.node, self.net, self.resolved_runs = node, DcosNet(node), False
        self.conf, self.etc = node.dir / "vipd/vipd.conf", node.dir / "opt/mesosphere/etc"
        self.off_switch, self.programs = self.etc / "dcos-net.config.d/vipd.config", self.etc.with_name("bin")
        for folder in self.conf.parent, self.off_switch.parent, self.programs, node.dir / "etc", node.dir / "dcos":
            folder.mkdir(parents=True)
        for name in "systemctl", "dcos-net-env":
            (self.programs / name).write_text(ASK)
            (self.programs / name).chmod(0o755)
        self.install_vipd(*under, VIPD)
        (node.dir / "resolv.conf").write_text(f"nameserver {RESOLVER}\n")
        (node.dir / "nsswitch.conf").write_text("hosts: dns\n")
        guide = (REPO / "docs/start/migration.md").read_text().split("# cat >/etc/vipd/vipd.conf\n")[1].split("\n# ")[0]
        settings = dict(socket=node.socket, state_dir=node.dir, key_file=node.cluster.dir / "key", poll_interval="1s",
                        **settings)
        self.conf.write_text(guide + "".join(f"\n{key} = {value}" for key, value in settings.items()))
        files = node.spawn("files", ["unshare", "--mount", "sh", "-c", OWN_FILES, node.dir])
        wait_until(lambda: "ready" in files.output(), "the node has its own files")
        self.within = ["nsenter", f"--mount=/proc/{files.pid}/ns/mnt", "env",
                       f"PATH={self.programs}:{BUILD}/tools:/usr/sbin:/usr/bin"]
        node.run(UNIT)
        with inside(node.netns):
            self.control = self.enter_context(socket.create_server(CONTROL))
            self.dns = self.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        self.dns.bind((RESOLVER, 53))
        self.ended = threading.Event()
        for work in self._serve_commands, self._serve_names:
            thread = threading.Thread(target=work, daemon=True)
            thread.start()
            self.callback(thread.join)
        self.callback(self.ended.set)

    def install_vipd(self, *command):
        """From now on, the program vipd of this node runs that command."""
        (self.programs / "vipd").write_text(f'#!/bin/sh\nexec {shlex.join(map(str, command))} "$@"\n')
        (self.programs / "vipd").chmod(0o755)

    def _serve_names(self):
        while not self.ended.is_set():
            if select.select([self.dns], [], [], 0.2)[0]:
                query, client = self.dns.recvfrom(512)
                self.dns.sendto(self.net.answer(query), client)

    def _serve_commands(self):
        due = 0
        while not self.ended.is_set():
            if select.select([self.control], [], [], 0.2)[0]:
                with self.control.accept()[0] as client, contextlib.suppress(OSError):
                    client.sendall(f"{self._run(client.makefile().readline().strip())}\n".encode())
            if time.monotonic() > due:
                self.net.tick()
                due = time.monotonic() + 2

    def _run(self, command):
        if command.startswith("dcos-net-env eval "):
            return f"0 {self.net.evaluate(command)}"
        if command == "systemctl restart vipd":
            try:
                self.restart_vipd()
            except RuntimeError:  # It has ended.
                self.node.vipd = None
            return 0 if self.node.vipd else 1
        active = {"vipd": self.node.vipd, "systemd-resolved": self.resolved_runs}
        return 0 if active.get(command.removeprefix("systemctl --quiet is-active ")) else 3

    def restart_vipd(self):
        if self.node.vipd:
            self.node.stop_vipd()
        self.node.vipd = self.node.spawn(f"vipd-{self.node.name}", [*self.within, "vipd"])
        self.node.vipd.wait_listening(self.node.socket)
        wait_until(self.node._vipd_answers, "vipd answers")

    def learn(self, n_backends):
        """dcos-net hears of the tasks that vipd has, as soon as these are so many. Only a backend that vipd has
        planned for the kernel shows the address of its container."""
        def table():
            vips = [v for v in self.node.api("/v1/table") if v["backends"][0]["framework"] == "marathon"]
            backends = [b for v in vips for b in v["backends"]]
            return len(backends) == n_backends and all(b["in_kernel"] or b["refused"] for b in backends) and vips
        vips, names = wait_until(table, f"vipd has {n_backends} backends", 60, 0.3), {}
        for v in vips:
            names.setdefault(v["name"], set()).add(v["address"])
        self.net.names = {name: sorted(addresses) for name, addresses in names.items()}
        self.net.vips = {(v["protocol"], v["address"], v["port"]): {
            (b.get("kernel_address", b["address"]), b.get("kernel_port", b["port"])): (b["weight"], b["agent"])
            for b in v["backends"]} for v in vips}
        self.net.push()

    def run(self, *command, input=None):
        return self.node.run([*self.within, *command], check=False, timeout=240, input=input)

    def migrate(self, verb, status=0, input=None):
        done = self.run(REPO / "tools/vipd-migrate", verb, input=input)
        assert done.returncode == status and (status or not done.stderr), done.stdout + done.stderr
        return done.stdout + done.stderr
