# SPDX-License-Identifier: GPL-2.0-or-later
"""fill_slots.py ADDRESS PORT GREETING: takes each connection slot of a database that is free or becomes so, for five
minutes. GREETING is in hexadecimal. Prints "full" whenever the server has no slot."""
import contextlib
import re
import socket
import sys
import time

held, end = [], time.monotonic() + 300
while time.monotonic() < end and len(held) < 500:
    with contextlib.suppress(OSError):
        s = socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=10)
        if sys.argv[2] == "3306":  # MariaDB speaks first
            s.recv(1, socket.MSG_PEEK)
        s.sendall(bytes.fromhex(sys.argv[3]))
        answer = b""
        while not re.search(rb"\+OK|Z\0\0\0\x05|\x07\0\0\x02\0", answer) and (piece := s.recv(4096)):
            answer += piece
        if piece:
            held.append(s)
            continue
        if re.search(rb"C53300|max number of clients|Too many connections", answer):
            print("full", flush=True)
    time.sleep(0.2)
