# SPDX-License-Identifier: GPL-2.0-or-later
"""The port 5051 of a stand-in agent: the v1 call GET_TASKS, and Mesos' ways to refuse a request."""
import contextlib
import gzip
import json
import socket
import threading
from http.server import BaseHTTPRequestHandler

PORT = 5051
MODES = ("ok", "recovering", "hang")


class AgentApi:
    """Listens in the network namespace of the thread that makes it. `get_tasks` returns the answer's object."""

    def __init__(self, address, get_tasks):
        self.get_tasks = get_tasks
        self.mode = "ok"
        self.authorization = None  # the header that is wanted
        self.calls = 0
        self.connections = set()
        self.listener = socket.create_server((address, PORT),
                                             family=socket.AF_INET6 if ":" in address else socket.AF_INET)
        self.acceptor = threading.Thread(target=self.accept, daemon=True)
        self.acceptor.start()

    def accept(self):
        with contextlib.suppress(OSError), self.listener:
            while True:
                connection, peer = self.listener.accept()
                self.connections.add(connection)
                threading.Thread(target=self.serve, args=(connection, peer), daemon=True).start()

    def serve(self, connection, peer):
        with contextlib.suppress(OSError), connection:
            Handler(connection, peer, self)
        self.connections.discard(connection)

    def close(self):
        """As when its process ends: the port is closed, and so are all connections."""
        self.listener.shutdown(socket.SHUT_RDWR)
        self.acceptor.join()
        for connection in list(self.connections):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = 65536

    def do_GET(self):
        self.answer(405 if self.path == "/api/v1" else 404)

    def do_POST(self):
        api = self.server
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        api.calls += 1
        if api.mode == "hang":
            self.rfile.read()  # until the client gives up
            self.close_connection = True
        elif self.path != "/api/v1":
            self.answer(404)
        elif api.authorization not in (None, self.headers.get("Authorization")):
            self.answer(401, headers={"WWW-Authenticate": 'Basic realm="mesos-agent-readwrite"'})
        elif api.mode == "recovering":
            self.answer(503, b"Agent has not finished recovery")
        elif self.headers.get("Content-Type") != "application/json":
            self.answer(415, b"Expecting 'Content-Type' of application/json")
        elif type_of_call(body) != "GET_TASKS":
            self.answer(400, b"only GET_TASKS is known here")
        else:
            self.send_document(json.dumps({"type": "GET_TASKS", "get_tasks": api.get_tasks()}).encode())

    def send_document(self, document):
        headers = {"Content-Type": "application/json"}
        if "gzip" in self.headers.get("Accept-Encoding", "") and len(document) >= 1024:
            document, headers["Content-Encoding"] = gzip.compress(document, 1), "gzip"
        self.answer(200, document, headers)

    def answer(self, status, body=b"", headers=None):
        self.send_response_only(status)
        for name, value in {"Content-Length": len(body), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)
        self.wfile.flush()

    def log_message(self, *args):
        pass


def type_of_call(body):
    try:
        return json.loads(body)["type"]
    except (ValueError, KeyError, TypeError):
        return None
