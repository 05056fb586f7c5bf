# SPDX-License-Identifier: GPL-2.0-or-later
"""moody.py ADDRESS PORT NAME FILE: a web server that answers with NAME.

FILE may have other statuses: `/health 404 / 500`."""
import contextlib
import socket
import sys

address, port, name, moods = sys.argv[1:]
server = socket.create_server((address, int(port)))
while True:
    with server.accept()[0] as client, contextlib.suppress(OSError, IndexError), open(moods) as file:
        client.settimeout(2)
        path, words = client.recv(4096).decode().split()[1], file.read().split()
        status = dict(zip(words[::2], words[1::2], strict=True)).get(path.partition("?")[0], "200")
        head = f"HTTP/1.0 {status} Private\r\nLocation: {path}\r\nContent-Length: {len(name)}"
        client.sendall(f"{head}\r\n\r\n{name}".encode())
