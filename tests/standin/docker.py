# SPDX-License-Identifier: GPL-2.0-or-later
"""Answers as a Docker with one container, for the records of releases and for emulated kernels. Other
tests use the real one.

    docker.py SOCKET PORT [FILE]

The container publishes PORT of the host. FILE has other answers by their paths, as JSON, and may change."""
import json
import pathlib
import signal
import socketserver
import sys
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


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        answers = ANSWERS | (json.loads(pathlib.Path(*FILE).read_text()) if FILE else {})
        is_stream = self.path.startswith("/v1.41/events")
        self.send_response(200 if is_stream or self.path in answers else 404)
        self.end_headers()
        if is_stream:
            signal.pause()
        self.wfile.write(json.dumps(answers.get(self.path)).encode())

    def log_message(self, *_):
        pass


socketserver.ThreadingUnixStreamServer(SOCKET, Handler).serve_forever()
