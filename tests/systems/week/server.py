# SPDX-License-Identifier: GPL-2.0-or-later
"""A backend of the week: server.py SERVICE PORT DIRECT_PORT

It answers each line and datagram with "HOST PORT SERVICE ROLE PEER QUESTION", in both families. Direct connections
have a port of their own: a host that has no NAT must not reach one port in two ways. It ends at once on SIGTERM, as
most programs do. It also answers a check by HTTP.
"""
import contextlib
import os
import sched
import selectors
import socket
import sys

# The check of a deposed primary passes, and it must get no clients all the same.
PRIMARY, DEPOSED = "/etc/primary", "/etc/deposed"
# If it exists, it has the seconds that each answer takes.
PEAK = "/etc/peak"

service, port, direct_port = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
host, ready, waiting = socket.gethostname(), selectors.DefaultSelector(), sched.scheduler()


def answer(peer, question):
    if question.startswith(b"GET "):
        return b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
    is_primary = service == "db" and os.path.exists(PRIMARY) and not os.path.exists(DEPOSED)
    return f"{host} {port} {service} {'primary' if is_primary else '-'} {peer} ".encode() + question


def reply(send, *arguments):
    def try_it():
        with contextlib.suppress(OSError):
            send(*arguments)
    try:
        with open(PEAK) as seconds:
            waiting.enter(float(seconds.read()), 0, try_it)
    except FileNotFoundError:
        try_it()


def take_connection(listener):
    connection, (peer, *_) = listener.accept()
    ready.register(connection, selectors.EVENT_READ, lambda s: take_line(s, peer))


def take_line(s, peer):
    with contextlib.suppress(OSError):
        if question := s.recv(999):
            return reply(s.sendall, answer(peer, question))
    ready.unregister(s)
    s.close()


def take_datagram(s):
    """The answer comes from the address that was asked, by any link. A container on this host needs that."""
    with contextlib.suppress(OSError):
        question, [(level, kind, asked)], _, peer = s.recvmsg(99, 99)
        reply(s.sendmsg, [answer(peer[0], question)], [(level, kind, asked[:16] + bytes(4))], 0, peer)


def main():
    udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
    udp.bind(("", port))
    ready.register(udp, selectors.EVENT_READ, take_datagram)
    # In a deployment two instances share the port for direct connections.
    for number in direct_port, port:
        listener = socket.create_server(("", number), family=socket.AF_INET6, dualstack_ipv6=True, backlog=1024,
                                        reuse_port=number == direct_port)
        ready.register(listener, selectors.EVENT_READ, take_connection)
    while True:
        for key, _ in ready.select(waiting.run(blocking=False)):
            key.data(key.fileobj)


main()
