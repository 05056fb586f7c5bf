# SPDX-License-Identifier: GPL-2.0-or-later
"""Backends that listen and behave in some way. As a program, `failing.py ADDRESS FILE` serves those of one node, as
FILE says: {"ADDRESS:PORT": way}. It reads the file again on SIGHUP. The ways:

    answers    HTTP with keep-alive; closes without an answer at /garbage
    closes     takes the request and closes
    resets     takes the request and resets
    hangs      accepts nothing
    deadlocks  takes the request, and neither answers nor closes
    drops      drops packets from other hosts, as a firewall does
    thinks     answers after four seconds
    swallows   never answers
    greets     speaks first
    polls      answers after up to three seconds
    slams      resets after each answer
"""
import concurrent.futures
import contextlib
import ctypes
import json
import pathlib
import random
import select
import signal
import socket
import struct
import sys
import threading
import time

SO_ATTACH_FILTER = 26
SOURCE_ADDRESS = 2**32 - 0x100000 + 12  # in a socket filter: SKF_NET_OFF, and its place in the IPv4 header
# A new thread for each connection costs a guest more than all its daemons. The limit is never reached.
WORKERS = concurrent.futures.ThreadPoolExecutor(max_workers=100_000)


class Backends:
    """Tasks that are on paper for the master, and the processes that play them."""

    def __init__(self, cluster, hosts):
        self.cluster, self.hosts, self.ways, self.processes = cluster, hosts, {}, []
        self.file = cluster.dir / "ways.json"

    def deploy(self, app, vip, way="answers"):
        """Four backends; returns them."""
        self.cluster.deploy(app, {"VIP_0": vip} if vip else {}, instances=4, command=False, listens=False,
                            agents=[n.address for n in self.hosts])
        backends = sorted(self.cluster.backends(app))
        self.ways |= dict.fromkeys(backends, way)
        return backends

    def start(self):
        from cluster import listening_ports, wait_until
        self.change({})
        for node in self.hosts:
            process = node.spawn(f"backends-{node.name}", ["/usr/bin/python3", __file__, node.address, self.file])
            ports = {int(b.split(":")[1]) for b in self.ways if b.startswith(node.address + ":")}
            wait_until(lambda: ports <= listening_ports(node.holder.pid), f"the backends of {node.name} listen")
            self.processes.append(process)

    def change(self, ways):
        self.ways |= ways
        self.file.with_suffix(".new").write_text(json.dumps(self.ways))
        self.file.with_suffix(".new").rename(self.file)
        for process in self.processes:
            process.send(signal.SIGHUP)


class Server:
    def __init__(self, address, port):
        self.address, self.way, self.chance = address, "answers", random.Random(f"{address}:{port}")
        self.listener = socket.create_server(("", port), backlog=4096)
        threading.Thread(target=self.accept, daemon=True).start()

    def behave(self, way):
        self.way = way
        code = [(0x20, 0, 0, SOURCE_ADDRESS), (0x15, 0, way == "drops", int.from_bytes(socket.inet_aton(self.address))),
                (6, 0, 0, 2**32 - 1), (6, 0, 0, 0)]
        program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *line) for line in code))
        self.listener.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER,
                                 struct.pack("HP", len(code), ctypes.addressof(program)))

    def accept(self):
        while select.select([self.listener], [], []):
            if self.way == "hangs":
                time.sleep(0.1)
            else:
                WORKERS.submit(self.serve, self.listener.accept()[0])

    def serve(self, client):
        body = f"pid {self.listener.getsockname()[1]} host {self.address} says hello\n"
        answer = f"HTTP/1.1 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
        with client, contextlib.suppress(OSError):
            if self.way == "greets":
                client.send(answer)
            while (request := client.recv(4096)) and self.way != "closes" and b"/garbage" not in request:
                while self.way == "deadlocks":
                    time.sleep(1)
                if self.way == "thinks":
                    time.sleep(4)
                if self.way == "polls" and select.select([client], [], [], self.chance.uniform(0, 3))[0]:
                    return
                if self.way not in ("resets", "swallows", "greets"):
                    client.send(answer)
                if self.way in ("resets", "slams"):
                    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    return


def main(address, file):
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGHUP])
    servers = {}
    while True:
        for backend, way in json.loads(pathlib.Path(file).read_text()).items():
            host, port = backend.split(":")
            if host == address:
                servers[port] = servers.get(port) or Server(address, int(port))
                servers[port].behave(way)
        signal.sigwait([signal.SIGHUP])


if __name__ == "__main__":
    main(*sys.argv[1:])
