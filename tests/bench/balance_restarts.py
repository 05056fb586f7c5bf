# SPDX-License-Identifier: GPL-2.0-or-later
"""The part `restarts` of bench_balance.py: how 40 sticky clients and 40 UDP senders spread while five backends restart,
one after the other. HAProxy has a stick table, and no UDP."""
import collections
import contextlib
import socket
import time

import beside

from cluster import HELLOWORLD, ip, says
from namespace import inside
from services import in_this_boot, new_boot

VIP, PORT = "10.200.0.1", 8080
SERVICES = f"[sticky]\nvip = {VIP}:{PORT}\naffinity = client\n[udp]\nvip = {VIP}:{PORT}\nprotocol = udp\n"
SOURCES = [f"10.0.0.{100 + i}" for i in range(40)]


class Rollout:
    def __init__(self, hosts, start_haproxy):
        self.hosts, (self.client, *self.servers), self.programs = hosts, hosts.nodes, {}
        self.target = VIP if hosts.vipd else self.client.address, PORT
        ip([f"address add {source}/24 dev eth0" for source in SOURCES], self.client.netns)
        hosts.start(self.client)
        for node in self.servers:
            self.serve(node)
            hosts.start(node, SERVICES, kernel="none")
        if not hosts.vipd:
            start_haproxy(self.client, "sticky", (
                f" bind :{PORT}\n balance leastconn\n stick-table type ip size 100\n stick on src\n" + "".join(
                    f" server {n.name} {n.address}:{PORT} check inter 500ms\n" for n in self.servers)))
        hosts.wait_working(self.client, 2)
        time.sleep(12)
        self.senders = [hosts.programs.enter_context(self.open(socket.SOCK_DGRAM, s)) for s in SOURCES if hosts.vipd]

    def serve(self, node):
        self.programs[node] = node.spawn(f"web-{node.name}", [
            HELLOWORLD, "-udp", "-listen", f":{PORT}", "-host", node.name, "-say-string", "x"])

    def open(self, kind, source):
        with inside(self.client.netns):
            s = socket.socket(type=kind)
        s.settimeout(2)
        s.bind((source, 0))
        s.connect_ex(self.target)
        return s

    @staticmethod
    def ask(s):
        with contextlib.suppress(OSError, IndexError):
            s.send(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
            return says(s.recv(999).decode().splitlines()[-1])["host"]

    def spread(self):
        """How many sticky clients each backend has, and how many UDP senders."""
        sticky = collections.Counter()
        for source in SOURCES:
            with self.open(socket.SOCK_STREAM, source) as s:
                sticky[self.ask(s)] += 1
        udp = collections.Counter(map(self.ask, self.senders))
        return [[counts[node.name] for node in self.servers] for counts in (sticky, udp)]

    def order(self, node, *words):
        if self.hosts.vipd:
            node.vipctl(*words, json=False)

    def stop(self, node, way):
        if way != "restart":
            self.order(node, "drain" if way == "drain and restart" else "goodbye")
            time.sleep(1)
        self.programs[node].stop()
        if way == "reboot":
            if node.vipd:
                node.stop_vipd()
            self.hosts.cut(node)

    def start(self, node, way):
        self.serve(node)
        if way == "reboot":
            self.hosts.mend(node)
            new_boot(node)
            self.hosts.start(node, SERVICES, kernel="none", under=in_this_boot(node))
        elif way == "drain and restart":
            self.order(node, "undrain")

    def play(self, way):
        spreads = [self.spread()]
        for node in self.servers:
            self.stop(node, way)
            time.sleep(4)
            spreads.append(self.spread())
            self.start(node, way)
            time.sleep(12)
        return "; ".join(f"{kind} at most {max(map(max, seen))} on one, in the end {seen[-1]}"
                         for kind, seen in zip(("sticky", "UDP"), zip(*spreads, self.spread())) if any(seen[0]))


def compare(contenders, start_haproxy):
    for way in "restart", "drain and restart", "reboot":
        with beside.side_by_side(contenders, 6, lambda hosts: Rollout(hosts, start_haproxy).play(way)) as results:
            print(way, *(f"  {contender:13} {text}" for contender, text in results.items()), sep="\n")
