# SPDX-License-Identifier: GPL-2.0-or-later
"""write_always.py DATABASE ADDRESS:PORT LOGIN PATIENCE PAUSE: see databases.Writer. Prints a line for each write. It
speaks the protocols itself, because a process for each write is too slow in a guest. It ends after 12,000 new
connections. At Sentinel's port, it asks for the master before each connection."""
import re
import socket
import struct
import sys
import threading
import time

ADDRESS, PORT = sys.argv[2].rsplit(":", 1)
LOGIN = sys.argv[3].encode()
PATIENCE, PAUSE = map(float, sys.argv[4:6])
MARIADB = sys.argv[1] in ("mariadb", "galera")
SERVER = re.compile(rb"(?:laddr=|<)(\d+\.\d+\.\d+\.\d+)")


def exchange(s, request, end):
    s.sendall(request)
    answer = b""
    while not re.search(end, answer):
        piece = s.recv(4096)
        if not piece:
            raise ConnectionResetError
        answer += piece
    return answer


def postgres(s, kind, body):
    return exchange(s, kind + struct.pack("!I", len(body) + 4) + body, rb"Z\0\0\0\x05.\Z")


def mariadb(s, number, body, end=rb"\A.{4}\0.{6}"):
    return exchange(s, struct.pack("<HxB", len(body), number) + body, rb"(?s)\A.{4}\xff.{9}|" + end)


def ask_sentinel():
    with socket.create_connection((ADDRESS, int(PORT)), PATIENCE) as s:
        words = exchange(s, b"AUTH %s\r\nSENTINEL get-master-addr-by-name mymaster\r\n" % LOGIN, rb"6379\r\n").split()
    return words[-3].decode(), int(words[-1])


def connect(s):
    s.settimeout(PATIENCE)
    s.connect(ask_sentinel() if PORT == "26379" else (ADDRESS, int(PORT)))
    if sys.argv[1] == "postgres":
        postgres(s, b"", b"\0\3\0\0user\0%s\0database\0postgres\0\0" % (LOGIN or b"postgres"))
    elif MARIADB:
        exchange(s, b"", rb"(?s).{5}")
        if mariadb(s, 1, struct.pack("<IIB23x", 0x8201, 1 << 24, 8) + LOGIN + b"\0\0")[4]:
            raise ConnectionRefusedError
    elif LOGIN:
        exchange(s, b"AUTH %s\r\n" % LOGIN, rb"\r\n")


def write(s, key):
    if sys.argv[1] == "redis":
        answer = exchange(s, b"CLIENT INFO\r\nSET %s 1\r\n" % key, rb"\n(\+OK|-.*)\r\n\Z")
        written = answer.endswith(b"+OK\r\n")
    elif MARIADB:
        answer = mariadb(s, 0, b"\3select concat('<10.0.0.', @@server_id) as s", rb"<[\d.]+\x05\0\0.\xfe.{4}")
        result = mariadb(s, 0, b"\3insert into d.t values ('%s')" % key)
        answer, written = answer + result, result[4] == 0
    else:
        query = b"select '<' || host(inet_server_addr()); insert into t values (1, '%s')\0" % key
        answer = postgres(s, b"Q", query)
        written = b"INSERT 0 1" in answer
    server = SERVER.search(answer)
    outcome = "written" if written else "readonly" if re.search(rb"READONLY|read-only", answer) else "failed"
    return outcome, server[1].decode() if server else "-"


def attempt(kind, s):
    """Returns the connection, if it is still good."""
    began = time.monotonic()
    try:
        if not s:
            s = socket.socket()
            connect(s)
        outcome, server = write(s, f"{sys.argv[2]}/{kind}/{began:.3f}".encode())
    except OSError as e:
        sys.stdout.write(f"lost: {e!r}, from port {s.getsockname()[1]} to {sys.argv[2]}, begun at {began:.3f}\n")
        s, outcome, server = None, "failed", "-"
    sys.stdout.write(f"{began:.3f} {kind} {outcome} {server}\n")
    sys.stdout.flush()
    return s


def keep_open():
    s = None
    while True:
        s = attempt("open", s)
        time.sleep(PAUSE)


threading.Thread(target=keep_open, daemon=True).start()
for _ in range(12000):
    new = threading.Thread(target=attempt, args=("new", None), daemon=True)
    new.start()
    new.join(0.3)  # one that hangs must not hide when the next one would have worked
    time.sleep(PAUSE)
