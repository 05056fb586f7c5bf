# SPDX-License-Identifier: GPL-2.0-or-later
"""A stand-in for Patroni's REST API."""

# For `python3 -c`, with the arguments FILE ADDRESS PORT [CERTIFICATE KEY]. FILE has [status, body] for /primary.
PATRONI = """
import http.server, json, pathlib, ssl, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        status, body = json.loads(pathlib.Path(sys.argv[1]).read_text())
        self.send_response(status if self.path == "/primary" else 404)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())
server = http.server.socketserver.TCPServer((sys.argv[2], int(sys.argv[3])), Handler)
if sys.argv[4:]:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*sys.argv[4:])
    server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""
