# SPDX-License-Identifier: GPL-2.0-or-later
"""A backend of the week: server.py SERVICE PORT

It answers each line with "HOST SERVICE ROLE PEER". The next port is for direct connections: a host that has no NAT must
not reach one port in two ways. It ends at once on SIGTERM, as most programs do.
"""
import os
import selectors
import socket
import sys

# The check of a deposed primary passes, and it must get no clients all the same.
PRIMARY, DEPOSED = "/etc/primary", "/etc/deposed"


def main(service, port):
    host, ready = socket.gethostname(), selectors.DefaultSelector()
    for number in port, port + 1:
        ready.register(socket.create_server(("", number), backlog=1024), selectors.EVENT_READ)
    while True:
        for key, _ in ready.select():
            if key.data is None:
                connection, (peer, _) = key.fileobj.accept()
                ready.register(connection, selectors.EVENT_READ, peer)
                continue
            try:
                if key.fileobj.recv(99):
                    is_primary = service == "db" and os.path.exists(PRIMARY) and not os.path.exists(DEPOSED)
                    role = "primary" if is_primary else "-"
                    key.fileobj.sendall(f"{host} {service} {role} {key.data}\n".encode())
                    continue
            except OSError:
                pass
            ready.unregister(key.fileobj)
            key.fileobj.close()


main(sys.argv[1], int(sys.argv[2]))
