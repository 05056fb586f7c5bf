# SPDX-License-Identifier: GPL-2.0-or-later
"""The clients of one host in the week: client.py PLAN LOG

PLAN is a JSON file with "vips" and "direct", lists of [service, host, port], and "status". The list "direct" is read
again for each connection. LOG gets a line of JSON for each look-up, new connection, question on an open one, and look
at vipd's status; excuses.py has the fields. Times are the monotonic ones of the kernel that all machines share.
"""
import concurrent.futures
import errno
import json
import os
import pathlib
import random
import socket
import sys
import threading
import time

# Seconds. TCP repeats its packets later and later, so it needs twice as long as a pause to get over it.
PATIENCE = 32
EVERY = 1
IDLE = 20, 60
HELD_OF_EACH_KIND = 2
SERIES = 3
# A run is over long before.
LIFE = 3 * 3600

plan, log = pathlib.Path(sys.argv[1]), os.open(sys.argv[2], os.O_WRONLY | os.O_APPEND | os.O_CREAT)
failed_at = {}


def note(kind, service, began, **more):
    line = json.dumps({"kind": kind, "service": service, "began": began, "ended": time.monotonic(), **more})
    os.write(log, f"{line}\n".encode())


def name_of(error):
    if isinstance(error, socket.gaierror):
        return error.strerror
    return errno.errorcode.get(error.errno) or ("ETIMEDOUT" if isinstance(error, TimeoutError) else "closed")


def tracked(service, port):
    """The lines of IPVS for the connection from this port. The table is costly to read, so only the first failure of a
    series gets them."""
    last, failed_at[service] = failed_at.get(service, 0), time.monotonic()
    if time.monotonic() - last < SERIES:
        return None
    with open("/proc/net/ip_vs_conn") as table:
        return [line.strip() for line in table if line.split()[2] == f"{port:04X}"]


def dns_queues():
    """The bytes that wait at each name server of the host. They tell whether vipd or the resolver is behind."""
    with open("/proc/net/udp") as table:
        rows = [line.split() for line in table]
    return [f"{socket.inet_ntoa(int(row[1][:8], 16).to_bytes(4, sys.byteorder))} {int(row[4][9:], 16)}"
            for row in rows if row[1].endswith(":0035")]


def look_up(service, host):
    if host[0].isdigit():
        return host
    began = time.monotonic()
    try:
        address = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)[0][4][0]
    except socket.gaierror as error:
        return note("lookup", service, began, error=name_of(error), queues=dns_queues())
    note("lookup", service, began)
    return address


def ask(s):
    s.sendall(b"?\n")
    words = s.recv(99).decode().split()
    if not words:
        raise OSError()
    return dict(zip(("backend", "answered_as", "role", "peer"), words))


def note_failure(kind, service, began, s, error, answer):
    port = s.getsockname()[1]
    ended, line = time.monotonic(), None if kind.startswith("direct") else tracked(service, port)
    note(kind, service, began, ended=ended, error=name_of(error), port=port, tracked=line, **answer)
    s.close()


def connect(kind, service, host, port, **known):
    """The socket and its first answer, or None."""
    address = look_up(service, host)
    if not address:
        return None
    began, s = time.monotonic(), socket.socket()
    s.settimeout(PATIENCE)
    try:
        s.connect((address, port))
        answer = ask(s)
    except OSError as error:
        return note_failure(kind, service, began, s, error, known)
    note(kind, service, began, port=s.getsockname()[1], **answer)
    return s, answer


def hold(kind, service, opened, pause):
    """Asks until the connection is lost. A record begins when it was last seen to work."""
    s, answer = opened
    while True:
        began = time.monotonic()
        time.sleep(pause())
        try:
            ask(s)
        except OSError as error:
            return note_failure(kind, service, began, s, error, answer)
        note(kind, service, began, backend=answer["backend"])


def keep_one(kind, target, pause):
    while True:
        if opened := connect("new", *target):
            hold(kind, target[0], opened, pause)
        time.sleep(EVERY)


def keep_direct(service, host):
    while True:
        port = next((p for s, h, p in json.loads(plan.read_text())["direct"] if (s, h) == (service, host)), None)
        if opened := port and connect("direct-new", service, host, port, backend=f"host{host.split('.')[3]}"):
            hold("direct", service, opened, lambda: 2 * EVERY)
        time.sleep(2 * EVERY)


def make_new_ones(target):
    def once():
        if opened := connect("new", *target):
            opened[0].close()
    with concurrent.futures.ThreadPoolExecutor(int(PATIENCE / EVERY) + 5) as pool:
        while True:
            pool.submit(once)
            time.sleep(random.uniform(0, 2 * EVERY))


def watch_status():
    while True:
        began = time.monotonic()
        try:
            with socket.create_connection(("127.0.0.1", 62080), 2) as s:
                s.sendall(b"GET /v1/status HTTP/1.0\r\n\r\n")
                status = json.loads(s.makefile("rb").read().partition(b"\r\n\r\n")[2])
            note("status", None, began, verdict=status["verdict"], summary=status["summary"])
        except (OSError, ValueError):
            pass
        time.sleep(2 * EVERY)


def start(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def main():
    wanted = json.loads(plan.read_text())
    for target in wanted["vips"]:
        start(make_new_ones, target)
        for _ in range(HELD_OF_EACH_KIND):
            start(keep_one, "pooled", target, lambda: 2 * EVERY)
            start(keep_one, "idle", target, lambda: random.uniform(*IDLE))
    for service, host, _ in wanted["direct"]:
        start(keep_direct, service, host)
    if wanted["status"]:
        start(watch_status)
    time.sleep(LIFE)
    os._exit(0)


main()
