# SPDX-License-Identifier: GPL-2.0-or-later
"""Calls a method of site_server.py, and prints what comes of it: grpc_client.py ADDRESS HOST AUTHORITY METHOD"""
import pathlib
import queue
import sys

import grpc

address, host, authority, method = sys.argv[1:]
channel = grpc.secure_channel(f"{address}:443", grpc.ssl_channel_credentials(pathlib.Path(authority).read_bytes()),
                              [("grpc.ssl_target_name_override", host), ("grpc.enable_http_proxy", 0)])


def converse():
    """Each message waits for the answer to the one before."""
    outbox = queue.Queue()
    answers = channel.stream_stream("/t.Echo/Many")(iter(outbox.get, None), timeout=10)
    for word in b"one", b"two", b"three":
        outbox.put(word)
        print(next(answers).decode(), end=" ")
    outbox.put(None)
    print(list(answers), answers.code().name)


try:
    first = channel.unary_unary("/t.Echo/One")(b"first", timeout=10)
    if method == "First":
        print(first.decode())
    elif method == "Many":
        converse()
    else:
        print(len(channel.unary_unary(f"/t.Echo/{method}")(b"x" * 1000000, timeout=10)))
except grpc.RpcError as error:
    print(error.code().name, error.details() * (error.code() == grpc.StatusCode.NOT_FOUND))
