# SPDX-License-Identifier: GPL-2.0-or-later
"""Answers as a Docker with one container, for the records of releases and for emulated kernels. Other
tests use the real one.

    docker.py SOCKET PORT [FILE]

The container publishes PORT of the host. FILE has other answers by their paths, as JSON, and may change. A path
without a version stands for all versions and queries. After each change, the items of "/events" are streamed."""
import functools
import json
import pathlib
import re
import socketserver
import sys
import time
from http.server import BaseHTTPRequestHandler

SOCKET, PORT, *FILE = sys.argv[1:]
ID = "1f2e3d4c5b6a7988" * 4
ANSWERS = {
    "/version": {"ApiVersion": "1.41"},
    "/v1.41/containers/json": [{
        "Id": ID, "Ports": [{"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": int(PORT), "Type": "tcp"}],
        "Labels": {"vipd.vip": "tagged:80", "vipd.weight": "4",
                   "traefik.http.routers.tagged.rule": "Host(`tagged.example.com`)"}}],
    f"/v1.41/containers/{ID}/json": {
        "Id": ID, "Name": "/tagged", "State": {"Status": "running", "StartedAt": "2026-01-01T00:00:00.000000000Z"}}}


parse = functools.lru_cache(1)(json.loads)


def read_answers():
    return ANSWERS | (parse(pathlib.Path(*FILE).read_bytes()) if FILE else {})


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        answers, bare = read_answers(), re.sub(r"^/v1[.\d]+|\?.*", "", self.path)
        path = bare if bare in answers else self.path
        self.send_response(200 if bare == "/events" or path in answers else 404)
        self.end_headers()
        if bare == "/events":
            self.stream()
        self.wfile.write(json.dumps(answers.get(path)).encode())

    def stream(self):
        told = []
        while True:
            events = read_answers().get("/events", [])
            self.wfile.write("".join(json.dumps(e) + "\n" for e in events if e not in told).encode())
            told = events
            time.sleep(0.2)

    def log_message(self, *_):
        pass


socketserver.ThreadingUnixStreamServer(SOCKET, Handler).serve_forever()
