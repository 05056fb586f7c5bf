# SPDX-License-Identifier: GPL-2.0-or-later
"""How long a pool keeps a quiet connection, and what it does with "Expect: 100-continue". HAProxy runs the
configuration of `vipctl pool check`, with an hour and a minute shortened to seconds. The test is client and server."""
import contextlib
import json
import re
import select
import socket
import ssl
import subprocess
import time

import pytest
from cluster import VIPCTL, Cluster, listening_ports, wait_until
from namespace import inside
from public import make_autocert
from timing import unless_stalled

HOUR = 2  # seconds
PATIENCE = 15  # seconds
SERVER = 7000
TCP_REPAIR = 19  # A socket in this mode closes without a word.
UPGRADE = b"Connection: upgrade\r\nUpgrade: websocket\r\n"
CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"
# Each has a frontend and a backend with these keys.
WAYS = {
    "tcp": ({"protocol": "TCP"}, {"protocol": "TCP"}),
    "sni": ({"protocol": "TLS", "linkBackend": {"map": [{"hostEq": "a.org", "backend": "sni"}]}}, {"protocol": "TCP"}),
    "tls": ({"protocol": "TLS", "certificates": ["$AUTOCERT"]}, {"protocol": "TCP"}),
    "http": ({}, {}),
    "own-client": ({"protocol": "TCP", "miscStrs": ["timeout client 1s"]}, {"protocol": "TCP"}),
    "own-server": ({"protocol": "TCP"}, {"protocol": "TCP", "miscStrs": ["  timeout\tserver 1s"]}),
    "own-tunnel": ({"protocol": "TCP"}, {"protocol": "TCP", "miscStrs": ["timeout tunnel 1s"]}),
    "own-choice": ({"protocol": "TCP", "miscStrs": ["timeout client 1s", "use_backend own-choice"],
                    "linkBackend": {"defaultBackend": "own-client"}}, {"protocol": "TCP"}),
    "own-connect": ({"protocol": "TCP"}, {"protocol": "TCP", "miscStrs": ["timeout connect 9s"]}),
    "http-own-tunnel": ({}, {"miscStrs": ["timeout tunnel 1s"]}),
    "http-no-hop": ({"miscStrs": ["use_backend http-no-hop"]}, {}),
    "http-allow": ({}, {"allow": ["192.0.2.0/24"]}),
    "http-own-auth": ({}, {"miscStrs": ["http-request auth"]}),
    "http-down": ({}, {"services": [{"marathon": {"serviceID": "/none"}, "endpoint": {"portName": "http"}}]}),
}
PORTS = {way: 8000 + i for i, way in enumerate(WAYS)}


def document(defaults):
    services = [{"endpoint": {"type": "ADDRESS", "address": "127.0.0.1", "port": SERVER, "check": {"enabled": False}}}]
    return {"name": "lb", "defaults": defaults, "haproxy": {
        "frontends": [{"bindPort": PORTS[way], "linkBackend": {"defaultBackend": way}, **frontend}
                      for way, (frontend, _) in WAYS.items()],
        "backends": [{"name": way, "services": services, **backend} for way, (_, backend) in WAYS.items()]}}


def haproxy_version():
    said = subprocess.check_output(["haproxy", "-v"], text=True)
    return tuple(map(int, re.search(r"version (\d+)\.(\d+)", said).groups()))


def read_until(s, end):
    """Or until the connection ends."""
    got = b""
    while not got.endswith(end) and (more := s.recv(1)):
        got += more
    return got


def read_head(s):
    return read_until(s, b"\r\n\r\n").lower()


class Pool:
    def __init__(self, node, sockets):
        self.node, self.sockets = node, sockets
        with inside(node.netns):
            self.listener = self.keep(socket.create_server(("127.0.0.1", SERVER)))

    def keep(self, s):
        s.settimeout(PATIENCE)
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self.sockets.enter_context(s)

    def connect(self, way):
        with inside(self.node.netns):
            return self.keep(socket.create_connection(("127.0.0.1", PORTS[way])))

    def accept(self):
        return self.keep(self.listener.accept()[0])

    def session(self, way):
        """Returns the two ends of a new connection, which is a WebSocket if the way is one of HTTP."""
        client, context = self.connect(way), ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        if way == "tls":
            client = self.keep(context.wrap_socket(client))
        if way == "sni":
            hello = ssl.MemoryBIO()
            with pytest.raises(ssl.SSLWantReadError):
                context.wrap_bio(ssl.MemoryBIO(), hello, server_hostname="a.org").do_handshake()
            client.sendall(hello.read())
        if way.startswith("http"):
            client.sendall(b"GET / HTTP/1.1\r\nHost: a\r\n%s"
                           b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n" % UPGRADE)
        server = self.accept()
        if way.startswith("http"):
            read_head(server)
            server.sendall(b"HTTP/1.1 101 X\r\n%sSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n" % UPGRADE)
            assert b" 101 " in read_head(client)
        assert passes(client, server)
        return client, server

    def post(self, way, length, body=b""):
        client = self.connect(way)
        client.sendall(b"POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-Continue\r\n"
                       b"Content-Length: %d\r\n\r\n%s" % (length, body))
        return client


def has_ended(s):
    try:
        return s.recv(1) == b""
    except ConnectionResetError:
        return True


def passes(one, other):
    try:
        one.sendall(b"ping")
        return read_until(other, b"ping").endswith(b"ping")
    except OSError:
        return False


@contextlib.contextmanager
def running(defaults):
    with Cluster(nodes=1) as cluster:
        node = cluster.nodes[0]
        make_autocert(node, node.dir)
        (node.dir / "hops").mkdir()
        (node.dir / "sites-lb.list").write_text(f"{node.dir}/autocert.pem\n")
        config = subprocess.check_output([VIPCTL, "pool", "check", "-"], text=True,
                                         input=json.dumps(document(defaults)))
        config = re.sub(r" (1h|60s)\b", f" {HOUR}s", config)
        config = re.sub(r"(tcpka-idle|tcpka-intvl) \d+m", r"\1 1s", config)
        (node.dir / "haproxy.cfg").write_text(config.replace("/var/lib/vipd-ingress", str(node.dir)))
        haproxy = node.spawn("haproxy", ["haproxy", "-f", node.dir / "haproxy.cfg"])
        wait_until(lambda: set(PORTS.values()) <= set(listening_ports(haproxy.pid)), "HAProxy listens")
        yield node


@pytest.fixture(scope="module", params=["EDGE_LB", pytest.param("SITE", marks=pytest.mark.long)])
def node(request):
    with running(request.param) as n:
        yield n


@pytest.fixture
def pool(node):
    with contextlib.ExitStack() as sockets:
        yield Pool(node, sockets)


def test_a_quiet_connection_lives_unless_the_operator_limits_it(pool):
    lasting = ["tcp", "sni", "tls", "http", "own-connect"]
    limited = ["own-client", "own-server", "own-tunnel", "own-choice", "http-own-tunnel"]
    with unless_stalled():
        ends = {way: pool.session(way) for way in lasting + limited}
    time.sleep(2 * HOUR)
    for way in limited:
        assert has_ended(ends[way][1]), way
    assert [way for way in lasting if not (passes(*ends[way]) and passes(*reversed(ends[way])))] == []


def test_a_handshake_has_a_limit(pool):
    assert has_ended(pool.connect("tls"))


def test_an_end_that_is_gone_is_found(pool):
    pairs = [pool.session(way)[::step] for way in ("tcp", "http") for step in (1, -1)]
    time.sleep(1.2)  # Each end answers a keep-alive first. After that, no repeated segment can find it.
    for gone, _ in pairs:
        gone.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
        gone.close()
    assert all(has_ended(left) for _, left in pairs)


def test_a_half_closed_connection_has_a_limit(pool):
    """The other end sees the close, and does nothing."""
    def held():
        return [line for line in pool.node.run("ss -Htnp").stdout.splitlines() if "haproxy" in line]

    for way in ["tcp"] + ["http"] * (haproxy_version() < (2, 8)):
        for side in 0, 1:
            ends = pool.session(way)
            ends[side].shutdown(socket.SHUT_WR)
            assert has_ended(ends[1 - side])
            with unless_stalled():
                assert way == "http" or passes(ends[1 - side], ends[side])
    wait_until(lambda: not held(), "HAProxy has closed all its sockets", PATIENCE)


@pytest.mark.parametrize("way, body, waits", [
    pytest.param("http", b"order", True, marks=pytest.mark.quick), ("http", b"order", False), ("http", b"", False),
    ("http-no-hop", b"order", True), ("http-no-hop", b"", False)])
def test_a_page_after_100_continue_is_whole(pool, way, body, waits):
    """As with Node.js, the server's "100 Continue" and the start of its page are in one packet."""
    client = pool.post(way, len(body), b"" if waits else body)
    if waits and select.select([client, pool.listener], [], [], PATIENCE)[0] == [client]:
        assert b" 100 " in read_head(client)
        client.sendall(body)
        waits = False
    server = pool.accept()
    server.sendall(CONTINUE * (b"expect:" in read_head(server)) +
                   b"HTTP/1.1 200 X\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nha\r\n")
    if waits:
        assert b" 100 " in read_head(client)
        client.sendall(body)
    assert read_until(server, body) == body
    assert b" 200 " in read_until(client, b"ha\r\n")
    time.sleep(0.1)
    server.sendall(b"2\r\nlf\r\n0\r\n\r\n")
    assert read_until(client, b"0\r\n\r\n") == b"2\r\nlf\r\n0\r\n\r\n"


@pytest.mark.parametrize("way, status", [("http-allow", 403), ("http-own-auth", 401), ("http-down", 503)])
def test_the_pool_refuses_before_the_body(pool, way, status):
    assert read_head(pool.post(way, 1000)).startswith(b"http/1.1 %d " % status)


def test_an_upload_streams(pool):
    client = pool.post("http", 1000, b"a")
    server = pool.accept()
    read_head(server)
    assert server.recv(1) == b"a" and passes(client, server)


@pytest.mark.parametrize("length", [4, 100_000])
def test_only_a_large_upload_leaves_the_servers_connection_open(pool, length):
    """Told to close, a server that answers before the upload's end would reset the connection."""
    client = pool.connect("http")
    client.sendall(b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n" % length)
    server = pool.accept()
    assert (b"connection: close" in read_head(server)) == (length == 4)
    assert passes(client, server)
    server.sendall(b"HTTP/1.1 202 X\r\nContent-Length: 0\r\n\r\n")
    assert b" 202 " in read_head(client)
    assert has_ended(server) if length == 4 else passes(client, server)


def test_a_body_that_never_comes_has_a_limit(pool):
    assert re.search(rb" (408|504) ", read_until(pool.post("http", 1000), b"</html>"))


def test_http2_without_a_length_gets_its_100(pool):
    curl = pool.node.spawn("curl", [
        "sh", "-c", "echo order | curl -s --noproxy '*' --http2-prior-knowledge -T - -H 'Expect: 100-continue' "
        f"--expect100-timeout 60 127.0.0.1:{PORTS['http-no-hop']}/"])
    server = pool.accept()
    server.sendall(CONTINUE * (b"expect:" in read_head(server)))
    assert b"order" in read_until(server, b"order")
    curl.kill()
