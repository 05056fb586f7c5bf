# SPDX-License-Identifier: GPL-2.0-or-later
"""A site of `vipctl expose` and the real Caddy stand in front of the same application, and get the same requests.
No answer is expected here: Caddy gives it. Each kind of request for which they differ is in DIFFERENCES.
docs/reference/ingress.md names those that matter to users."""
import contextlib
import json
import re
import time

import pytest
import sites as world
from cluster import wait_until
from sites import SHOP

pytestmark = [pytest.mark.long, pytest.mark.skipif(not world.CADDY, reason="tests/lib/get_program caddy finds none")]
RPC = "rpc.example.com"
# What belongs to one connection; and what only one of the two adds to every request or answer.
OF_THE_HOP = {"connection", "transfer-encoding", "content-length", "keep-alive"}
ALWAYS = {"via", "server", "date", "alt-svc", "accept-encoding", "x-forwarded-port"}
H1, H2, POST = "--http1.1", "--http2", ("-d", "order")


def kept(pairs):
    return sorted((k, v.strip()) for k, v in pairs if k not in OF_THE_HOP | ALWAYS)


class Proxy:
    """Each method returns what the client gets, and what the application sees."""

    def __init__(self, sites, node):
        self.sites, self.node = sites, node

    def curl(self, path, *options, **more):
        app = self.sites.apps["web"]
        before = len(app.output())
        a = self.sites.curl(path, *options, at=self.node, **more)
        if not any(line.startswith("x-app") for line in a.headers):  # the proxy's own words do not count
            a = a._replace(body="", headers=[line for line in a.headers if line.startswith("location")])
        with contextlib.suppress(ValueError, TypeError):
            seen = json.loads(a.body)
            a = a._replace(body={**seen, "headers": kept(seen["headers"])})
        calls = [line for line in app.output()[before:].splitlines() if not line.startswith("left")]
        return a.status, a.error != 0, kept(line.split(":", 1) for line in a.headers), a.body, calls

    def raw(self, *parts, pause=0.0):
        """The statuses of all answers, and the requests that have arrived."""
        app = self.sites.apps["web"]
        before, got = len(app.output()), b""
        with self.sites.connect(at=self.node) as s, contextlib.suppress(OSError):
            for part in parts:
                s.sendall(part.replace("HOST", f"Host: {SHOP}\r\n").encode("latin-1"))
                time.sleep(pause)
            s.settimeout(1)
            while more := s.recv(65536):
                got += more
        return re.findall(rb"HTTP/1\.[01] (\d+)", got), app.output()[before:].splitlines()

    def websocket(self, quiet):
        with self.sites.connect(at=self.node) as s:
            s.sendall(f"GET /ws HTTP/1.1\r\nHost: {SHOP}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                      "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n\r\n".encode())
            status = s.recv(4096).split()[1]
            time.sleep(quiet)
            s.sendall(b"\x81\x82\0\0\0\0hi")
            return status, s.recv(100)

    def leaves(self, *options):
        path = f"/slow?n=100&{time.monotonic()}"
        self.sites.curl(path, *options, at=self.node, seconds=0.5)
        time.sleep(1)
        return f"left {path}" in self.sites.apps["web"].output()

    def restart(self, *options, down=False):
        """Its connections to the application have ended."""
        self.curl("/")
        self.sites.apps["web"].kill()
        answer = self.curl("/", *options) if down else None
        self.sites.run_app("web", 8080)
        wait_until(lambda: self.sites.curl("/").status == 200, "the pool has it back")
        return answer or self.curl("/", *options)

    def call(self, method):
        before = self.sites.apps["rpc"].output().count("Die")
        said = self.sites.call(RPC, method, self.node)
        if method == "Die":
            said += str(self.sites.apps["rpc"].output().count("Die") - before)
            self.sites.run_app("rpc", 9000, "grpc")
        return said


def curl(*args, **more):
    return lambda p: p.curl(*args, **more)


def raw(*parts, **more):
    return lambda p: p.raw(*parts, **more)


def headers(n, size):
    return [word for i in range(n) for word in ("-H", f"X-{i}: {'x' * size}")]


BIG, CLOSE = "y" * 20_000_000, "Connection: close\r\n"
# The name before the colon is that of the table's row.
KINDS = {
    **{f"{method} by {version[2:]}": curl("/a?b=c", version, "-X", method, *POST * (method[0] == "P"))
       for method in ("GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "PROPFIND") for version in (H1, H2)},
    "HEAD": curl("/bytes?n=10", "-I", "-o", "/dev/null"),
    "HTTP/1.0": raw("GET /bytes?n=1 HTTP/1.0\r\nHOST\r\n"),
    "pipelining": raw("GET /bytes HTTP/1.1\r\nHOST\r\nPOST /bytes HTTP/1.1\r\nHOSTContent-Length: 0\r\n\r\n"
                      f"GET /bytes HTTP/1.1\r\nHOST{CLOSE}\r\n"),
    "an empty POST": curl("/", "-X", "POST"),
    "a GET with a body": curl("/", "-X", "GET", *POST),
    **{f"a large upload by {v[2:]}": curl("/", v, "--data-binary", "@-", "-H", "Expect:", input=BIG) for v in (H1, H2)},
    **{f"an upload that the application refuses, by {v[2:]}":
       lambda p, v=v: p.curl("/refuse", v, "--data-binary", "@-", "-H", "Expect:", input=BIG)[0] for v in (H1, H2)},
    "an upload that is redirected or refused unread": lambda p: any(
        p.curl(f"http://{SHOP}/", "--data-binary", "@-", "-H", "Expect:", input=BIG)[0] != 308 for _ in range(30)),
    "a request beside an upload that waits": lambda p: p.sites.beside_upload(p.node) < 1,
    "a chunked upload": curl("/", H1, "-T", "-", "-H", "Expect:", input=BIG),
    "an upload after 100 Continue": lambda p: min(  # Caddy's second 100 is a race
        p.raw(f"PUT /bytes HTTP/1.1\r\nHOST{CLOSE}Expect: 100-continue\r\nContent-Length: 1\r\n\r\n", "x", pause=0.3)
        for _ in range(5)),
    "a slow upload": raw(f"POST /bytes HTTP/1.1\r\nHOST{CLOSE}Content-Length: 2\r\n\r\na", "b", pause=1),
    **{f"a large download by {v[2:]}": curl("/bytes?n=20000000", v, "-o", "/dev/null") for v in (H1, H2)},
    **{f"status {n} for {'POST' if post else 'GET'}": curl(f"/status?n={n}", *post)
       for n in (204, 304, 404, 500, 503) for post in ((), POST)},
    "a redirect of the application": curl("/moved"),
    "an answer without a length": curl("/until-close"),
    **{f"a trailer for {'POST' if post else 'GET'}": curl("/trailer", *post) for post in ((), POST)},
    **{f"early hints for {'POST' if post else 'GET'}": curl("/early", *post) for post in ((), POST)},
    **{f"an event stream for {'POST' if post else 'GET'}": curl("/events?n=100", "-N", *post, seconds=1)
       for post in ((), POST)},
    "a WebSocket": lambda p: p.websocket(0),
    "a quiet WebSocket": lambda p: p.websocket(12),
    **{f"gRPC, {method}": lambda p, m=method: p.call(m) for method in ("One", "Many", "Fail", "Die")},
    **{f"the path {path}": curl(path) for path in ("//a", "/a/../b", "/a%2Fb", "/%C3%A4?x=%20+", "/a;b=c", "/a?")},
    "a long URL": curl("/" + "a" * 8000),
    "a `%` without digits": curl("/a%zz"),
    "an absolute URL": raw(f"GET https://{SHOP}/bytes HTTP/1.1\r\nHOST{CLOSE}\r\n"),
    "a name in capitals": curl("/", "-H", f"Host: {SHOP.upper()}", H1),
    "a name with a port": curl("/", "-H", f"Host: {SHOP}:443", H1),
    "a name with a final dot": curl("/", "-H", f"Host: {SHOP}.", H1),
    "an unknown name": curl("/", "-H", "Host: other.example.com", H1),
    "a request without `Host`": raw(f"GET / HTTP/1.1\r\n{CLOSE}\r\n"),
    "two lengths": raw(f"POST / HTTP/1.1\r\nHOST{CLOSE}Content-Length: 1\r\nContent-Length: 2\r\n\r\nab"),
    "a length and chunks": raw(f"POST /bytes HTTP/1.1\r\nHOST{CLOSE}Content-Length: 3\r\n"
                               "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n"),
    "a space in a header's name": raw(f"GET / HTTP/1.1\r\nHOST{CLOSE}A b: c\r\n\r\n"),
    **{f"plain HTTP for {'POST' if post else 'GET'}": curl(f"http://{SHOP}/a?b", *post) for post in ((), POST)},
    **{f"30 kB of headers by {v[2:]}": curl("/", v, *headers(10, 3000)) for v in (H1, H2)},
    "200 headers": curl("/", *headers(200, 1)),
    "very large headers: 60 kB": curl("/", H1, *headers(10, 6000)),
    "very large headers: 300": curl("/", H1, *headers(300, 1)),
    "30 kB of cookies in the answer": curl("/cookies?n=30"),
    "repeated, empty and odd headers": curl("/", "-H", "A: 1", "-H", "A: 2", "-H", "B;", "-H", "C_d: \u00e4"),
    "cookies by HTTP/2": curl("/", H2, "-H", "Cookie: a=1", "-H", "Cookie: b=2"),
    "a password and a range": curl("/", "-u", "a:b", "-r", "0-1"),
    "forged X-Forwarded-For, -Host and -Proto": curl("/", *(w for h in ("For", "Host", "Proto")
                                                            for w in ("-H", f"X-Forwarded-{h}: 192.0.2.66"))),
    "`X-Real-IP`, `Forwarded` and the like": curl("/", "-H", "X-Real-IP: 192.0.2.66", "-H", "Forwarded: for=x"),
    "a header that `Connection` names": curl("/", H1, "-H", "Connection: X-A", "-H", "X-A: 1"),
    "an attempt to drop X-Forwarded-For": lambda p: "x-forwarded-for" in str(
        [v for k, v in p.sites.seen("/", H1, "-H", "Connection: X-Forwarded-For", at=p.node)["headers"]
         if k == "connection"]).lower(),
    **{f"a POST whose application dies, by {v[2:]}": curl("/die", v, *POST) for v in (H1, H2)},
    "a GET whose application dies": curl("/die", H1),
    **{f"half an answer: {'POST' if post else 'GET'}": curl("/half", H1, *post) for post in ((), POST)},
    "an application that hangs": curl("/slow?n=100", seconds=2),
    **{f"a client that leaves a {'POST' if post else 'GET'} by {v[2:]}": lambda p, o=(v, *post): p.leaves(*o)
       for v in (H1, H2) for post in ((), POST)},
    "a GET after a restart": lambda p: p.restart(),
    "a POST after a restart": lambda p: p.restart(*POST),
    "an application that is down": lambda p: p.restart(down=True),
}
# From Caddy 2.11 with a plain `reverse_proxy`.
DIFFERENCES = {
    # Caddy: an empty 200. vipd: served. It is the same name.
    "a name with a final dot",
    # Caddy: an empty 200; by HTTPS the TLS handshake fails. vipd: 404; by HTTPS with the node's self-signed
    # certificate. Load balancers' health checks send no host name.
    "an unknown name",
    # Caddy: 400. vipd: 404. The request matches no site.
    "a request without `Host`",
    # Caddy: passes only its path on. vipd: passes the whole URL on. A server has to accept both.
    "an absolute URL",
    # Caddy: refused. vipd: passed on, unless the host name has sites for paths. The application may have a use for it.
    "a `%` without digits",
    # Caddy: up to 1 MB. vipd: 400 beyond 32 kB or 250 lines. HAProxy's buffers have a fixed size.
    "very large headers",
    # Caddy: passed on. vipd: removed. Many applications believe them.
    "`X-Real-IP`, `Forwarded` and the like",
    # Caddy: removed. vipd: passed on. HAProxy cannot remove such a header. It comes from the client anyway.
    "a header that `Connection` names",
    # Caddy: mostly sends 100 twice. vipd: sends it once.
    "an upload after 100 Continue",
    # Caddy: the client gets the status. vipd: often a broken connection instead, if HAProxy itself answers. HAProxy 2.6
    # closes without reading the rest. HAProxy 3.4 does not have this fault.
    "an upload that is redirected or refused unread",
    # Caddy: goes on. vipd: if both share an HTTP/2 connection, it waits until the application reads more of the upload.
    # HAProxy reads a connection in order.
    "a request beside an upload that waits",
    # Caddy: one try, and 502. vipd: three tries, on other backends if there are any. If all fail, usually 502. A GET is
    # safe to repeat, so none fails in a restart.
    "a GET whose application dies",
    # Caddy: if a short answer breaks off, the client gets none of it. vipd: the client gets the first part, and an
    # error. HAProxy does not wait for more.
    "half an answer",
    # Caddy: 502. vipd: 503. HAProxy knows that the application is down before it tries to connect.
    "an application that is down",
}


def test_each_difference_is_known():
    with world.started() as sites:
        host = sites.private
        sites.run_app("rpc", 9000, "grpc")
        sites.expose("rpc:9000", RPC, "--grpc")
        sites.start_caddy(host, {SHOP: f"{host.address}:8080", RPC: f"h2c://{host.address}:9000"})
        differences = {}
        for kind, ask in KINDS.items():
            theirs = ask(Proxy(sites, host))
            if "Die" in kind:
                wait_until(lambda: sites.call(RPC, "One").isdigit(), "the pool has it back")
            if (ours := ask(Proxy(sites, sites.public))) != theirs:
                differences[kind] = f"{kind}\n  Caddy: {str(theirs)[:600]}\n  pool:  {str(ours)[:600]}"
    print(f"{len(KINDS)} kinds of request, {len(differences)} differ", *differences.values(), sep="\n")
    assert {kind.split(":")[0] for kind in differences} == DIFFERENCES
