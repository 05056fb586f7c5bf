# SPDX-License-Identifier: GPL-2.0-or-later
"""The clients of one host or container in the week: client.py PLAN LOG

PLAN is a JSON file. "tcp" and "udp" are lists of [service, host, port, families]. "direct" is a list of [service,
backend, addresses, port], which is read again for each connection. "status" says whether to ask vipd, and "every" how
many seconds are between two new connections to a service. LOG gets a line of JSON for each look-up, new connection,
question on an open one, datagram, and look at vipd's status; excuses.py has the fields. Times are the monotonic ones of
the kernel that all machines share.
"""
import concurrent.futures
import contextlib
import errno
import itertools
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
LOST = 5  # a datagram that has had no answer for so long
IDLE = 20, 60
HELD_OF_EACH_KIND = 2
SERIES = 3
# A run is over long before.
LIFE = 3 * 3600
FAMILIES = {4: socket.AF_INET, 6: socket.AF_INET6}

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


def look_up(service, host, family):
    if host[0].isdigit() or ":" in host:
        return host
    began = time.monotonic()
    try:
        address = socket.getaddrinfo(host, None, FAMILIES[family], socket.SOCK_STREAM)[0][4][0]
    except socket.gaierror as error:
        return note("lookup", service, began, family=family, error=name_of(error), queues=dns_queues())
    note("lookup", service, began, family=family)
    return address


def parse(words):
    return dict(zip(("backend", "backend_port", "answered_as", "role", "peer"), words))


def ask(s):
    s.sendall(b"?\n")
    words = s.recv(99).decode().split()
    if not words:
        raise OSError()
    return parse(words)


def note_failure(kind, service, began, s, error, answer):
    port = s.getsockname()[1]
    ended, line = time.monotonic(), None if kind.startswith("direct") else tracked(service, port)
    note(kind, service, began, ended=ended, error=name_of(error), port=port, tracked=line, **answer)
    s.close()


def connect(kind, service, host, port, family, **known):
    """The socket and its first answer, or None."""
    address, known = look_up(service, host, family), known | {"family": family}
    if not address:
        return None
    began, s = time.monotonic(), socket.socket(FAMILIES[family])
    s.settimeout(PATIENCE)
    try:
        s.connect((address, port))
        answer = known | ask(s)
    except OSError as error:
        return note_failure(kind, service, began, s, error, known)
    note(kind, service, began, port=s.getsockname()[1], **answer)
    return s, answer


def hold(kind, service, opened, pause):
    """Asks until the connection is lost. A record begins when it was last seen to work, and "due" says when its
    question was to be asked."""
    s, answer = opened
    while True:
        began, seconds = time.monotonic(), pause()
        time.sleep(seconds)
        try:
            ask(s)
        except OSError as error:
            return note_failure(kind, service, began, s, error, answer | {"due": began + seconds})
        note(kind, service, began, due=began + seconds, backend=answer["backend"], family=answer["family"])


def keep_one(kind, target, pause):
    while True:
        if opened := connect("new", *target):
            hold(kind, target[0], opened, pause)
        time.sleep(EVERY)


def keep_direct(service, backend, addresses):
    while True:
        port = next(p for s, b, _, p in json.loads(plan.read_text())["direct"] if (s, b) == (service, backend))
        address = random.choice(addresses)
        if opened := connect("direct-new", service, address, port, 6 if ":" in address else 4, backend=backend):
            hold("direct", service, opened, lambda: 2 * EVERY)
        time.sleep(2 * EVERY)


def connect_once(*target):
    if opened := connect("new", *target):
        opened[0].close()


class Flow:
    """A UDP socket. Its datagrams have numbers, so that a late answer counts for the right one."""

    def __init__(self, kind, service, s, family):
        self.kind, self.service, self.socket = kind, service, s
        self.known = {"family": family, "port": s.getsockname()[1]}
        self.waiting = {}  # of each: when it was sent, and what was known then

    def send(self, number):
        self.waiting[number] = time.monotonic(), self.known
        with contextlib.suppress(OSError):
            self.socket.send(b"%d" % number)

    def listen(self, seconds):
        """Until all are answered. An error of ICMP does not say which datagram it is for, so each waits its time."""
        end = time.monotonic() + seconds
        while self.waiting and (left := end - time.monotonic()) > 0:
            self.socket.settimeout(left)
            with contextlib.suppress(OSError):
                *words, number = self.socket.recv(199).decode().split()
                if int(number) in self.waiting:
                    began, known = self.waiting.pop(int(number))
                    note(self.kind, self.service, began, **known | parse(words))
                    self.known = known | {"backend": words[0], "answered": began}
        for number, (began, known) in list(self.waiting.items()):
            if time.monotonic() - began >= LOST:
                del self.waiting[number]
                note(self.kind, self.service, began, error="lost", **known)


@contextlib.contextmanager
def open_flow(kind, service, host, port, family):
    """The flow, or None."""
    address, began = look_up(service, host, family), time.monotonic()
    with socket.socket(FAMILIES[family], socket.SOCK_DGRAM) as s:
        try:
            address and s.connect((address, port))
        except OSError as error:
            address = note("datagram", service, began, family=family, error=name_of(error))
        yield address and Flow(kind, service, s, family)


def send_once(*target):
    with open_flow("datagram", *target) as flow:
        if flow:
            flow.send(0)
            flow.listen(LOST)


def keep_flow(target):
    """It never takes another socket, whatever happens."""
    while True:
        with open_flow("flow", *target) as flow:
            for number in itertools.count() if flow else ():
                due = time.monotonic() + EVERY
                flow.send(number)
                flow.listen(EVERY)
                time.sleep(max(0, due - time.monotonic()))
        time.sleep(EVERY)


def make_new_ones(once, target, families, every):
    with concurrent.futures.ThreadPoolExecutor(int(PATIENCE / every) + 5) as pool:
        while True:
            pool.submit(once, *target, random.choice(families))
            time.sleep(random.uniform(0, 2 * every))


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
    for *target, families in wanted["tcp"]:
        start(make_new_ones, connect_once, target, families, wanted["every"])
        for family in itertools.islice(itertools.cycle(families), HELD_OF_EACH_KIND):
            start(keep_one, "pooled", (*target, family), lambda: 2 * EVERY)
            start(keep_one, "idle", (*target, family), lambda: random.uniform(*IDLE))
    for *target, families in wanted["udp"]:
        start(make_new_ones, send_once, target, families, 2 * wanted["every"])
        for family in families:
            start(keep_flow, (*target, family))
    for *target, _ in wanted["direct"]:
        start(keep_direct, *target)
    if wanted["status"]:
        start(watch_status)
    time.sleep(LIFE)
    os._exit(0)


main()
