# SPDX-License-Identifier: GPL-2.0-or-later
"""Clients that look a name up again and again, by UDP and by TCP. Each asks once, and waits as long as glibc does.

    with LookUps(node.netns, "web.vip.internal") as look_ups:
        node.restart_vipd()
    assert not look_ups.failures
"""
import json
import select
import socket
import struct
import subprocess
import sys
import threading
import time

# Seconds.
TIMEOUT, PAUSE, LIFETIME = 5, 0.01, 300


def look_up(server, kind, name):
    """None if there is an address, otherwise what went wrong."""
    query = struct.pack(">6H", 1, 0x100, 1, 0, 0, 0) + b"".join(bytes([len(x)]) + x.encode() for x in name.split("."))
    query += struct.pack(">BHH", 0, 1, 1)
    length = struct.pack(">H", len(query)) * (kind == socket.SOCK_STREAM)
    with socket.socket(socket.AF_INET, kind) as s:
        try:
            s.settimeout(TIMEOUT)
            s.connect((server, 53))
            s.send(length + query)
            answer = s.recv(4096)[len(length):]
        except OSError as e:
            return repr(e)
    if len(answer) < 12:
        return "no answer"
    return None if answer[7] else f"no address, with RCODE {answer[3] & 15}"


def main(name, *servers):
    """Until standard input ends."""
    ways = [(server, kind) for server in servers for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM)]
    failures, end = [], time.monotonic() + LIFETIME

    def ask(server, kind):
        if error := look_up(server, kind, name):
            failures.append({"time": time.monotonic(), "server": server, "by": kind.name, "error": error})

    def keep_asking(server, kind):
        while not select.select([sys.stdin], [], [], PAUSE)[0] and time.monotonic() < end:
            ask(server, kind)
        ask(server, kind)
    threads = [threading.Thread(target=keep_asking, args=way) for way in ways]
    for thread in threads:
        thread.start()
    print("asking", flush=True)
    for thread in threads:
        thread.join()
    print(json.dumps(failures))


class LookUps:
    def __init__(self, netns, name, servers=("127.0.0.61",)):
        self.command = ["nsenter", f"--net=/run/netns/{netns}", sys.executable, __file__, name, *servers]

    def __enter__(self):
        self.process = subprocess.Popen(self.command, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.process.stdout.readline() == "asking\n"
        return self

    def __exit__(self, *exc):
        self.failures = json.loads(self.process.communicate(timeout=60)[0])


if __name__ == "__main__":
    main(*sys.argv[1:])
