# SPDX-License-Identifier: GPL-2.0-or-later
"""Stands in for systemd and the system bus: it answers the questions about units. tests/package has the real one."""
import re
import socketserver
import struct
import threading

NUMBERS = {"y": "B", "b": "I", "u": "I", "i": "i", "t": "Q"}
COMMANDS = ("a", ("(", "s", ("a", "s"), *"bttttuii"))
JOB = ("(", "u", "o")


def signature(kind):
    """A kind is a letter, or a tuple of "a", "(" or "{" and the kinds inside."""
    if isinstance(kind, str):
        return kind
    return kind[0] + "".join(map(signature, kind[1:])) + {"a": "", "(": ")", "{": "}"}[kind[0]]


def pad(out, size):
    out += bytes(-len(out) % size)


def put(out, kind, value):
    """Appends a value in the wire format of D-Bus. A variant is a pair of kind and value."""
    if kind in NUMBERS:
        pad(out, struct.calcsize(NUMBERS[kind]))
        out += struct.pack("<" + NUMBERS[kind], value)
    elif kind in ("s", "o", "g"):
        put(out, "y" if kind == "g" else "u", len(value))
        out += value.encode() + b"\0"
    elif kind == "v":
        put(out, "g", signature(value[0]))
        put(out, *value)
    elif kind[0] == "a":
        put(out, "u", 0)
        length = len(out) - 4
        pad(out, 8 if kind[1][0] in "({" else 4)
        first = len(out)
        for item in value:
            put(out, kind[1], item)
        struct.pack_into("<I", out, length, len(out) - first)
    else:
        pad(out, 8)
        for inner, item in zip(kind[1:], value, strict=True):
            put(out, inner, item)


def reply(serial, kind, value, error=None):
    body, head = bytearray(), bytearray(b"l" + bytes([3 if error else 2, 1, 1]))
    put(body, kind, value)
    head += struct.pack("<II", len(body), serial)
    fields = [(5, ("u", serial)), (8, ("g", signature(kind)))] + [(4, ("s", error))] * bool(error)
    put(head, ("a", ("(", "y", "v")), fields)
    pad(head, 8)
    return head + body


def command(line, code=0, status=0):
    return (line.split()[0], line.split(), False, 0, 0, 0, 0, 0, code, status)


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            word = line.strip(b"\0\r\n").split()[0]
            if word == b"BEGIN":
                break
            is_asked = line == b"\0AUTH EXTERNAL\r\n"
            self.wfile.write(b"DATA\r\n" if is_asked else b"ERROR\r\n" if word == b"NEGOTIATE_UNIX_FD"
                             else b"OK " + b"1" * 32 + b"\r\n")
        while head := self.rfile.read(16):
            n_body, serial, n_fields = struct.unpack("<4xIII", head)
            self.wfile.write(reply(serial, *self.server.answer(self.rfile.read(n_fields + -n_fields % 8 + n_body))))


class Systemd(socketserver.ThreadingUnixStreamServer):
    """`environment` leads a program to it."""
    daemon_threads = True

    def __init__(self, folder):
        super().__init__(str(folder / "bus"), Connection)
        self.environment = {"DBUS_SYSTEM_BUS_ADDRESS": f"unix:path={folder}/bus"}
        self.env = ["env", *map("=".join, self.environment.items())]
        self.units, self.job, self.asked = {}, None, threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        """A client may leave at any time."""

    def answer(self, call):
        if b"Hello\0" in call:
            return "s", ":1.1"
        if b"JobType\0" in call and self.job:
            return "v", ("s", self.job)
        path = re.search(rb"/systemd1/unit/(\w+)", call)
        unit = path and re.sub("_(..)", lambda m: chr(int(m[1], 16)), path[1].decode())
        if unit in self.units:
            self.asked.set()
            return ("a", ("{", "s", "v")), self.units[unit].items()
        return "s", "no such object", "org.freedesktop.DBus.Error.UnknownObject"

    def set(self, unit, result="success", state=None, kind="simple", status=0, restarts=0, bound=(), post_signal=0,
            withdraws=None):
        """`post_signal` has ended the command after the offer."""
        self.units[unit] = {
            "Type": ("s", kind), "Result": ("s", result), "NRestarts": ("u", restarts),
            "ExecMainCode": ("i", 1), "ExecMainStatus": ("i", status), "Environment": (("a", "s"), ["NOT=read"]),
            "ExecStartPost": (COMMANDS, [command("/bin/sleep 99", 2 if post_signal else 0, post_signal)]),
            "ExecStop": (COMMANDS, [command(f"/usr/bin/vipctl withdraw --drain=30s {withdraws}")] * bool(withdraws)),
            "Id": ("s", unit), "BindsTo": (("a", "s"), list(bound)), "Job": (JOB, (0, "/")),
            "ActiveState": ("s", state or ("active" if result == "success" else "failed"))}
