# SPDX-License-Identifier: GPL-2.0-or-later
"""A web server that tells the client which backend has answered."""

# Answers with its name; a connection that sends nothing stays open.
SERVER = """
import http.server, socket, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(sys.argv[1].encode() + b"\\n")
    def log_message(self, *args):
        pass
class Server(http.server.ThreadingHTTPServer):
    def server_bind(self):
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind(self.server_address)
Server((sys.argv[2], int(sys.argv[3])), Handler).serve_forever()
"""


def web_server(name, address, port):
    """Returns the command that runs the server."""
    return ["/usr/bin/python3", "-c", SERVER, name, address, port]
