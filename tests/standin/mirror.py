# SPDX-License-Identifier: GPL-2.0-or-later
"""Answers each request with what it has got, as JSON: {"port", "method", "path", "headers"}. Spaces follow for /large.

    mirror.py FIRST-PORT LAST-PORT"""
import asyncio
import json
import sys

HEAD = "HTTP/1.1 200 OK\r\nX-Frame-Options: SAMEORIGIN\r\nX-Powered-By: mirror\r\nVary: Accept\r\nContent-Length: "


async def serve(reader, writer):
    try:
        while True:
            first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
            headers = [(name.lower(), value.strip()) for name, _, value in (x.partition(":") for x in lines)]
            method, path, _ = first.split()
            body = json.dumps({"port": writer.get_extra_info("sockname")[1], "method": method, "path": path,
                               "headers": headers})
            body += " " * 100000 * (path == "/large")
            writer.write(f"{HEAD}{len(body)}\r\n\r\n{body}".encode())
    except (asyncio.IncompleteReadError, ConnectionError):
        writer.close()


async def main(first, last):
    servers = [await asyncio.start_server(serve, "0.0.0.0", port) for port in range(first, last + 1)]
    await asyncio.gather(*(s.serve_forever() for s in servers))

asyncio.run(main(*map(int, sys.argv[1:])))
