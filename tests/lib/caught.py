# SPDX-License-Identifier: GPL-2.0-or-later
"""What the scenarios about caught look-ups share: a node with a service, its clients, and a provider's name server."""
import contextlib
import select
import socket
import struct
import threading

from cluster import HELLOWORLD, ip, wait_until
from namespace import inside
from nat_paths import box_on

NAME, FOREIGN = "web.vip.internal", "debian.org"
SERVER, SERVER6, LINK_LOCAL = "10.0.0.254", "fd00:aa::254", "fe80::254%eth0"
BRIDGE = "br-0123456789ab"
A, SERVFAIL, AUTHORITATIVE = 1, 2, 4
# How long a client waits for an answer that must not come, in seconds.
SILENCE = 1


def wire(name):
    return b"".join(bytes([len(x)]) + x.encode() for x in name.split(".") if x) + b"\0"


def query(name, kind=A, number=1, additional=b""):
    head = struct.pack(">6H", number, 0x100, 1, 0, 0, bool(additional))
    return head + wire(name) + struct.pack(">HH", kind, 1) + additional


def client(place, server):
    with inside(place.netns):
        family, _, _, _, address = socket.getaddrinfo(server, 53, type=socket.SOCK_DGRAM)[0]
        s = socket.socket(family, socket.SOCK_DGRAM)
    s.settimeout(10)
    s.connect(address)
    return s


def who(answer):
    """The provider only returns the query as an answer."""
    return "failure" if answer[3] & 15 == SERVFAIL else "vipd" if answer[2] & AUTHORITATIVE else "provider"


def ask(place, server, name, patience=10):
    with client(place, server) as s:
        s.settimeout(patience)
        s.send(query(name))
        try:
            return who(s.recv(2000))
        except (ConnectionRefusedError, TimeoutError) as e:
            return "refused" if isinstance(e, ConnectionRefusedError) else "nobody"


class Server(contextlib.ExitStack):
    """A name server that notes each query. With `forward`, it passes them on to that server. Its answers end with
    what `additional` makes of the query's last section."""

    def __init__(self, place, addresses, forward=None):
        super().__init__()
        self.seen, self.sockets, self.stop = [], [], threading.Event()
        self.additional, self.rcode = lambda section: section, 0
        self.upstream = forward and self.enter_context(client(place, forward))
        with inside(place.netns):
            for address in addresses:
                family, _, _, _, at = socket.getaddrinfo(address, 53, type=socket.SOCK_DGRAM)[0]
                self.sockets.append(self.enter_context(socket.socket(family, socket.SOCK_DGRAM)))
                self.sockets[-1].bind(at)
        thread = threading.Thread(target=self.serve)
        thread.start()
        self.callback(thread.join)
        self.callback(self.stop.set)

    def serve(self):
        while not self.stop.is_set():
            for s in select.select(self.sockets, [], [], 0.1)[0]:
                message, peer = s.recvfrom(2000)
                self.seen.append(message)
                if self.upstream:
                    self.upstream.send(message)
                end = message.index(b"\0", 12) + 5
                own = message[:2] + bytes([0x81, self.rcode]) + message[4:end] + self.additional(message[end:])
                s.sendto(self.upstream.recv(2000) if self.upstream else own, peer)


class World(contextlib.ExitStack):
    """A node with a service, and the provider's name server at its gateway."""

    def __init__(self, cluster):
        super().__init__()
        self.node, self.neighbour = cluster.nodes
        gateway = cluster.master
        ip([f"addr add {SERVER}/24 dev eth0", f"addr add {SERVER6}/64 dev eth0 nodad",
            "addr add fe80::254/64 dev eth0 nodad", f"route add 172.18.0.0/24 via {self.node.address}",
            f"route add fd00:bb::/64 via {self.node.address6}"], gateway.netns)
        ip(["addr add fe80::11/64 dev eth0 nodad"], self.node.netns)
        self.provider = self.enter_context(Server(gateway, [SERVER, SERVER6, LINK_LOCAL]))
        self.services = self.node.dir / "services"
        self.services.mkdir()
        (self.services / "web.conf").write_text("[web]\nvip = web:8080\n")
        self.node.spawn("web", [HELLOWORLD, "-listen", ":8080"])
        self.options = {"masters": None, "services_dir": self.services}

    def start(self, server=SERVER, **more):
        conf = self.node.dir / "resolv.conf"
        conf.write_text(f"nameserver {server}\n")
        under = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"', conf]
        self.node.start_vipd(under=under, **self.options | more)
        wait_until(lambda: self.node.status()["dns"]["known"] and self.node.services(), "vipd has its names")

    def box(self, rules="", bridge=BRIDGE):
        return self.enter_context(box_on(self.node, rules.replace("br-box", bridge), bridge))

    def leaks(self):
        return [message for message in self.provider.seen if wire("vip.internal") in message.lower()]


def sees_both_kinds(place, *servers):
    for server in servers:
        assert (ask(place, server, NAME), ask(place, server, FOREIGN)) == ("vipd", "provider"), server
