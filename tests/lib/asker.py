# SPDX-License-Identifier: GPL-2.0-or-later
"""Asks vipd again and again for a name and for its status:  asker.py NAME SOCKET

At SIGTERM it prints how many seconds each answer took, as JSON."""
import concurrent.futures
import json
import signal
import socket
import struct
import sys
import threading
import time

name, path = sys.argv[1:]
ended = threading.Event()


def ask_name():
    labels = b"".join(bytes([len(x)]) + x.encode() for x in name.split("."))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.settimeout(60)
        s.sendto(struct.pack(">6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack(">BHH", 0, 1, 1), ("127.0.0.61", 53))
        answer = s.recv(4096)
    assert answer[3] & 15 == 0 and answer[7] == 1, answer


def ask_status():
    with socket.socket(socket.AF_UNIX) as s:
        s.settimeout(60)
        s.connect(path)
        s.sendall(b"GET /v1/status HTTP/1.0\r\n\r\n")
        assert s.makefile("rb").read().split()[1] == b"200"


def times(ask):
    took = []
    while not ended.wait(0.01):
        began = time.monotonic()
        ask()
        took.append(time.monotonic() - began)
    return took


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
with concurrent.futures.ThreadPoolExecutor() as pool:
    results = pool.map(times, [ask_name, ask_status])
    print("ready", flush=True)
    signal.sigwait([signal.SIGTERM])
    ended.set()
    print(json.dumps(dict(zip(["name", "status"], results))))
