# SPDX-License-Identifier: GPL-2.0-or-later
"""A healthy server that does one thing at a time on each port, as Redis does. `picky.py NAME BACKLOG PORT...` answers
the line "good" with its name, and "slow SECONDS" after so long. At any other line it closes without an answer."""
import contextlib
import select
import socket
import sys
import threading
import time


def answer(client, name):
    """Whether the connection goes on."""
    with contextlib.suppress(OSError):
        words = client.recv(99).split()
        if words[:1] == [b"slow"]:
            time.sleep(float(words[1]))
        return words[:1] in ([b"good"], [b"slow"]) and client.send(name.encode())
    return False


def serve(name, listener):
    clients = []
    while True:
        for ready in select.select([listener, *clients], [], [])[0]:
            if ready is listener:
                clients.append(listener.accept()[0])
            elif not answer(ready, name):
                clients.remove(ready)
                ready.close()


def main(name, backlog, *ports):
    for port in ports:
        threading.Thread(target=serve, args=[name, socket.create_server(("", int(port)), backlog=int(backlog))]).start()


if __name__ == "__main__":
    main(*sys.argv[1:])
