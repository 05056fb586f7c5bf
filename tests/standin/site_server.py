# SPDX-License-Identifier: GPL-2.0-or-later
"""A web application for the tests of sites. It prints a line for each request, and for a client that has left.

    site_server.py NAME ADDRESS PORT [http|grpc|sized|json|proxy] [CERTIFICATE]

    /die         reads the request, and closes without an answer
    /half        closes in the middle of its answer
    /slow?n=     answers after so many seconds
    /held        answers at once, but between SIGUSR1 and SIGUSR2 it waits for the latter
    /events?n=   sends an event, is quiet for so long, and sends another
    /bytes?n=    answers with so many bytes
    /status?n=   with this status
    /cookies?n=  with so many cookies of 1,000 bytes
    /until-close, /trailer, /early, /moved: without a length; with a trailer; after 103; with a redirect
    /hinted      sends 103 and the first half of its answer in one packet, and the second half after a pause
    /to/URL      redirects there
    /circle, /circle-by-http, /session: redirect to themselves; the last one until it gets its cookie
    /broken, /broken-page: status 500 with an unclean text; 503 with HTML
    /refuse      answers 413 before it reads the body, as nginx does
    /busy        waits 3 s before it reads the body
    /ws          a WebSocket that returns short messages
    all others   tell what has arrived, as JSON

grpc: the service t.Echo, with the methods One, Many, Fail and Die.
sized: answers each call of gRPC with five bytes and a Content-Length, which gRPC's own library never sends.
json: answers by HTTP/2 with JSON and a header grpc-status, as a gateway from JSON to gRPC can.
proxy: a TCP server that tells the client of the PROXY protocol.
"""
import base64
import hashlib
import http.client
import http.server
import json
import os
import select
import signal
import socket
import socketserver
import ssl
import sys
import threading
import time
import urllib.parse

NAME, ADDRESS, PORT, KIND, CERTIFICATE = (sys.argv[1:] + [None] * 2)[:5]
WEBSOCKET = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"  # RFC 6455
RELEASED = threading.Event()
http.client._MAXHEADERS = 1000


def log(text):
    os.write(1, f"{text}\n".encode())


class Site(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def log_message(self, *_):
        pass

    def __getattr__(self, name):
        if name.startswith("do_"):
            return self.serve
        raise AttributeError(name)

    def read_body(self):
        if "chunked" not in self.headers.get("Transfer-Encoding", ""):
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        parts = []
        while size := int(self.rfile.readline(), 16):
            parts.append(self.rfile.read(size + 2)[:-2])
        while self.rfile.readline().strip():
            pass
        return b"".join(parts)

    def send(self, status, lines, body=b""):
        head = "".join(f"{line}\r\n" for line in [f"HTTP/1.1 {status} X", f"X-App: {NAME}", *lines, ""])
        self.wfile.write(head.encode() + body * (self.command != "HEAD"))

    def answer(self, body, *lines, status=200):
        self.send(status, ["Content-Type: text/plain", f"Content-Length: {len(body)}", *lines], body)

    def redirect(self, url, *lines):
        self.answer(b"moved", f"Location: {url}", *lines, status=302)

    def chunk(self, data):
        self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))

    def waits(self, seconds):
        """False if the client leaves meanwhile."""
        if select.select([self.connection], [], [], seconds)[0]:
            log(f"left {self.path}")
            self.close_connection = True
        return not self.close_connection or self.headers.get("Connection") == "close"

    def serve(self):
        url = urllib.parse.urlsplit(self.path)
        if url.path == "/refuse":
            self.answer(b"too large", "Connection: close", status=413)
            self.connection.shutdown(socket.SHUT_WR)
            self.close_connection = True
            while self.rfile.read(65536):
                pass
            return
        time.sleep(3 * (url.path == "/busy"))
        body = self.read_body()
        log(f"{self.command} {self.path[:100]}")
        if self.path.startswith("/to/"):
            self.redirect(self.path.removeprefix("/to/"))
            return
        way = getattr(self, "on_" + url.path.strip("/").replace("-", "_"), None)
        if way:
            way(int(dict(urllib.parse.parse_qsl(url.query)).get("n", 0)))
            return
        self.answer(json.dumps({"app": NAME, "method": self.command, "target": self.requestline.split()[1],
                                "body": [len(body), hashlib.sha1(body).hexdigest()],
                                "headers": [[k.lower(), v] for k, v in self.headers.items()]}).encode())

    def on_die(self, _):
        self.close_connection = True

    def on_half(self, _):
        self.send(200, ["Content-Length: 100"], b"half")
        self.waits(0.2)
        self.close_connection = True

    def on_slow(self, n):
        if self.waits(n):
            self.answer(b"late")

    def on_held(self, _):
        RELEASED.wait()
        self.answer(b"ok")

    def on_events(self, n):
        self.send(200, ["Content-Type: text/event-stream", "Transfer-Encoding: chunked"])
        self.chunk(b"data: 1\n\n")
        if self.waits(n):
            self.chunk(b"data: 2\n\n")
            self.chunk(b"")

    def on_bytes(self, n):
        self.answer(b"x" * n)

    def on_status(self, n):
        self.send(n, []) if n in (204, 304) else self.answer(b"status", status=n)

    def on_cookies(self, n):
        self.answer(b"ok", *(f"Set-Cookie: c{i}={'x' * 1000}" for i in range(n)))

    def on_until_close(self, _):
        self.send(200, ["Content-Type: text/plain", "Connection: close"], b"all")
        self.close_connection = True

    def on_trailer(self, _):
        self.send(200, ["Content-Type: text/plain", "Transfer-Encoding: chunked", "Trailer: X-Sum"],
                  b"2\r\nok\r\n0\r\nX-Sum: 7\r\n\r\n")

    def on_early(self, _):
        self.send(103, ["Link: </a.css>; rel=preload"])
        self.answer(b"ok")

    def on_hinted(self, _):
        self.wfile.write(b"HTTP/1.1 103 X\r\n\r\nHTTP/1.1 200 X\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nha\r\n")
        if self.waits(1):
            self.chunk(b"lf")
            self.chunk(b"")

    def on_moved(self, _):
        self.answer(b"", f"Location: https://{self.headers['Host']}/new", status=302)

    def on_circle(self, _):
        self.redirect(self.path)

    def on_circle_by_http(self, _):
        self.redirect(f"http://{self.headers['Host']}{self.path}")

    def on_session(self, _):
        self.answer(b"ok") if "Cookie" in self.headers else self.redirect(self.path, "Set-Cookie: s=1; Secure")

    def on_broken(self, _):
        self.answer(b"no \x1b[2Jdatabase\xff\nsecond line", status=500)

    def on_broken_page(self, _):
        self.answer(b"<!doctype html>\n<title>Back soon</title>", status=503)

    def on_ws(self, _):
        proof = base64.b64encode(hashlib.sha1(self.headers["Sec-WebSocket-Key"].encode() + WEBSOCKET).digest())
        self.send(101, ["Upgrade: websocket", "Connection: Upgrade", f"Sec-WebSocket-Accept: {proof.decode()}"])
        self.close_connection = True
        while len(head := self.rfile.read(6)) == 6:
            self.wfile.write(bytes([head[0], head[1] & 127]) + self.rfile.read(head[1] & 127))


class Proxied(socketserver.StreamRequestHandler):
    def handle(self):
        head = self.rfile.read(16)
        addresses = self.rfile.read(int.from_bytes(head[14:], "big"))
        if head[12:14] == b"\x21\x11":  # version 2, TCP over IPv4
            self.wfile.write(socket.inet_ntoa(addresses[:4]).encode())


class Sized(socketserver.StreamRequestHandler):
    """Just enough of HTTP/2 (RFC 9113) for small requests."""
    DATA, HEADERS, SETTINGS, END_STREAM, ACK, END_HEADERS = 0, 1, 4, 1, 1, 4

    def send(self, kind, flags, stream=bytes(4), payload=b""):
        self.wfile.write(len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream + payload)

    def send_headers(self, flags, stream, headers):
        self.send(self.HEADERS, self.END_HEADERS | flags, stream, "".join(
            f"\0{chr(len(name))}{name}{chr(len(value))}{value}" for name, value in headers.items()).encode())

    def handle(self):
        self.rfile.read(24)  # the preface
        self.send(self.SETTINGS, 0)
        while head := self.rfile.read(9):
            self.rfile.read(int.from_bytes(head[:3], "big"))
            kind, flags, stream = head[3], head[4], head[5:]
            if kind == self.SETTINGS and not flags:
                self.send(self.SETTINGS, self.ACK)
            elif kind in (self.DATA, self.HEADERS) and flags & self.END_STREAM:
                self.answer(stream)

    def answer(self, stream):
        self.send_headers(0, stream, {":status": "200", "content-type": "application/grpc", "content-length": "10"})
        self.send(self.DATA, 0, stream, b"\0\0\0\0\5hello")
        self.send_headers(self.END_STREAM, stream, {"grpc-status": "0"})


class Gateway(Sized):
    def answer(self, stream):
        self.send_headers(0, stream, {":status": "200", "content-type": "application/json", "grpc-status": "0"})
        self.send(self.DATA, self.END_STREAM, stream, b'{"id": 7}')


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, daemon_threads, request_queue_size = True, True, 512

    def handle_error(self, *_):
        pass


def serve_grpc():
    import concurrent.futures
    import grpc

    def die(request, context):
        log("POST /t.Echo/Die")
        os._exit(1)

    def fail(request, context):
        context.abort(grpc.StatusCode.NOT_FOUND, "no such thing")

    one = grpc.unary_unary_rpc_method_handler
    methods = {"One": one(lambda request, _: request), "Die": one(die), "Fail": one(fail),
               "Many": grpc.stream_stream_rpc_method_handler(lambda requests, _: requests)}
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(4),
                         [grpc.method_handlers_generic_handler("t.Echo", methods)])
    if CERTIFICATE:
        with open(CERTIFICATE, "rb") as f:
            both = f.read()
        server.add_secure_port(f"{ADDRESS}:{PORT}", grpc.ssl_server_credentials([(both, both)]))
    else:
        server.add_insecure_port(f"{ADDRESS}:{PORT}")
    server.start()
    server.wait_for_termination()


def serve():
    RELEASED.set()
    signal.signal(signal.SIGUSR1, lambda *_: RELEASED.clear())
    signal.signal(signal.SIGUSR2, lambda *_: RELEASED.set())
    server = Server((ADDRESS, int(PORT)), {"proxy": Proxied, "sized": Sized, "json": Gateway}.get(KIND, Site))
    if CERTIFICATE:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(CERTIFICATE)
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.serve_forever()


serve_grpc() if KIND == "grpc" else serve()
