# SPDX-License-Identifier: GPL-2.0-or-later
"""A certificate authority that speaks ACME: Pebble, the test server of Let's Encrypt."""
import json
import pathlib
import sys

from optional import needs

# Seconds; vipd renews after two thirds of it.
VALIDITY = 45
RUDE = pathlib.Path(__file__).parents[1] / "standin" / "rude_authority.py"


class Authority:
    """Pebble, and a DNS server that it asks for hosts, on the clients' node."""

    def __init__(self, cluster, validity=None, node=None):
        needs("pebble")
        self.cluster, self.node, self.dir = cluster, node or cluster.master, cluster.dir
        self.url = f"https://{self.node.address}:14000/dir"
        certificate = self.own_certificate = self.dir / "pebble.pem"
        self.node.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                       "-subj", "/CN=pebble", "-addext", f"subjectAltName=IP:{self.node.address}",
                       "-keyout", certificate, "-out", certificate])
        (self.dir / "pebble.json").write_text(json.dumps({"pebble": {
            "listenAddress": "0.0.0.0:14000", "managementListenAddress": "0.0.0.0:15000", "httpPort": 80, "tlsPort": 443,
            "certificate": str(certificate), "privateKey": str(certificate),
            "certificateValidityPeriod": validity or VALIDITY}}))
        for node in cluster.every_node:
            self.trust(node, certificate)
        self.node.spawn("dns", ["pebble-challtestsrv", "-defaultIPv6", "", "-dns01", ":8053", "-http01", "", "-https01", "",
                                "-tlsalpn01", "", "-management", ":8055"])
        self.start()

    @staticmethod
    def trust(node, certificate):
        """vipd and what it starts see this certificate as the system's only authority."""
        command = node.vipd_command
        node.vipd_command = lambda **options: [
            "unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/ssl/certs/ca-certificates.crt && exec "$@"',
            certificate, *command(**options)]

    def start(self):
        self.pebble = self.node.spawn("pebble", [
            "env", "PEBBLE_VA_NOSLEEP=1", "pebble", "-config", self.dir / "pebble.json", "-dnsserver", "127.0.0.1:8053"])
        self.node.run(f"until curl -sk {self.url} >/dev/null; do sleep 0.1; done")
        self.node.run(f"until curl -skf https://127.0.0.1:15000/roots/0 >{self.dir}/root.pem; do sleep 0.1; done")

    def replace(self, **settings):
        """Another authority takes its place: with another root, and without accounts."""
        self.pebble.kill()
        file = self.dir / "pebble.json"
        file.write_text(json.dumps({"pebble": {**json.loads(file.read_text())["pebble"], **settings}}))
        self.start()

    def make_rude(self, *refusals):
        """Starts rude_authority.py, and returns the URL of its directory."""
        file, url = self.dir / "refusals.json", self.url.replace(":14000", ":14001")
        file.write_text(json.dumps(refusals))
        self.rude = self.node.spawn("rude", [sys.executable, RUDE, "14001", self.own_certificate, file])
        self.node.run(f"until curl -sk {url} >/dev/null; do sleep 0.1; done")
        return url

    def orders(self):
        """What the rude one has seen: (time, host, "refused" or "passed")."""
        lines = [line.split() for line in self.rude.output().splitlines()]
        return [(float(words[0]), *words[1:]) for words in lines if words[-1:] in (["refused"], ["passed"])]

    def resolve(self, host, node):
        """The authority finds this host at this node, or address, only."""
        request = json.dumps({"host": host, "addresses": [getattr(node, "address", node)]})
        for action in "clear-a", "add-a":
            self.node.run(["curl", "-sf", "--retry-connrefused", "--retry", "20", "-d", request,
                           f"http://127.0.0.1:8055/{action}"])

    def certificate(self, node, host):
        """The serial number of the authority's certificate that a client of this host gets from this node."""
        done = self.node.run(["curl", "-sv", "--cacert", self.dir / "root.pem", "--resolve", f"{host}:443:{node.address}",
                              f"https://{host}/"], check=False)
        assert done.returncode == 0, done.stderr
        return self.serial(node, host)

    def serial(self, node, host):
        return self.node.run(f"openssl s_client -connect {node.address}:443 -servername {host} </dev/null 2>/dev/null"
                             " | openssl x509 -noout -serial").stdout.strip()
