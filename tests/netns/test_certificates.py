# SPDX-License-Identifier: GPL-2.0-or-later
"""Certificates that pools get from an authority by ACME: Pebble, the test server of Let's Encrypt."""
import json
import shutil
import time

import pytest
from cluster import Cluster, wait_until
from test_pools import Pools, pool

# Seconds; vipd renews after two thirds of it.
VALIDITY = 45
HOSTS = "a.example.com", "b.example.com"
# New connections one after the other until it is stopped; then it prints how many, and what went wrong.
CLIENT = """
import signal, socket, ssl, sys
host, address = sys.argv[1:]
context, end = ssl.create_default_context(), []
context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
signal.signal(signal.SIGTERM, lambda *_: end.append(1))
n, certificates = 0, set()
while not end:
    with context.wrap_socket(socket.create_connection((address, 443), 10), server_hostname=host) as s:
        certificates.add(s.getpeercert(True))
        for _ in range(3):
            s.sendall(f"GET / HTTP/1.1\\r\\nHost: {host}\\r\\n\\r\\n".encode())
            answer = s.recv(65536)
            assert answer.startswith(b"HTTP/1.1 200"), answer
            n += 1
print(n, len(certificates))
"""


class Authority:
    """Pebble, and a DNS server that it asks for hosts, on the clients' node."""

    def __init__(self, cluster):
        self.cluster, self.node, self.dir = cluster, cluster.master, cluster.dir
        self.url = f"https://{self.node.address}:14000/dir"
        certificate = self.dir / "pebble.pem"
        self.node.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                       "-subj", "/CN=pebble", "-addext", f"subjectAltName=IP:{self.node.address}",
                       "-keyout", certificate, "-out", certificate])
        (self.dir / "pebble.json").write_text(json.dumps({"pebble": {
            "listenAddress": "0.0.0.0:14000", "managementListenAddress": "0.0.0.0:15000", "httpPort": 80, "tlsPort": 443,
            "certificate": str(certificate), "privateKey": str(certificate), "certificateValidityPeriod": VALIDITY}}))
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
        self.node.run(f"curl -sk https://127.0.0.1:15000/roots/0 >{self.dir}/root.pem")

    def resolve(self, host, node):
        """The authority finds this host at this node only."""
        request = json.dumps({"host": host, "addresses": [node.address]})
        self.node.run(["curl", "-sf", "--retry-connrefused", "--retry", "20", "-d", request, "http://127.0.0.1:8055/add-a"])

    def certificate(self, node, host):
        """The serial number of the authority's certificate that a client of this host gets from this node."""
        done = self.node.run(["curl", "-sv", "--cacert", self.dir / "root.pem", "--resolve", f"{host}:443:{node.address}",
                              f"https://{host}/"], check=False)
        assert done.returncode == 0, done.stderr
        return self.serial(node, host)

    def serial(self, node, host):
        return self.node.run(f"openssl s_client -connect {node.address}:443 -servername {host} </dev/null 2>/dev/null"
                             " | openssl x509 -noout -serial").stdout.strip()


@pytest.fixture
def pools():
    with Cluster(nodes=4) as c:
        p = Pools(c)
        p.authority = Authority(c)
        c.vipd_options = {**c.vipd_options, "acme_accept_terms": "yes", "acme_directory": p.authority.url}
        p.start()
        for node in c.nodes:  # as the package's unit does it
            shutil.copy(c.dir / "pebble.pem", p.folder(node) / "autocert.pem")
        yield p


def secure(cluster, hosts=HOSTS, **more):
    """A pool that serves these hosts by HTTPS only."""
    document = pool(cluster, port=443, **more)
    [frontend] = document["haproxy"]["frontends"]
    frontend.update(protocol="HTTPS", linkBackend={"map": [{"hostEq": h, "backend": "web"} for h in hosts]})
    return document


def test_life_of_a_certificate(pools):
    """The first one comes soon, to all load balancers, whichever the authority asks. A late one gets it, too. It is renewed under
    load. Without the authority the last one stays, and vipd says why."""
    cluster, authority = pools.cluster, pools.authority
    cluster.deploy("/web")
    pools.change("create", pool(cluster, port=8080, count=2))
    both = pools.wait_serving(2, port=8080)
    for host, node in zip(HOSTS, both):
        authority.resolve(host, node)
    begin = time.monotonic()
    pools.change("update", secure(cluster, count=2))
    first = {}
    for host in HOSTS:
        first[host] = wait_until(lambda: authority.certificate(both[0], host), f"a certificate for {host}", timeout=90)
        print(f"{host}: a certificate after {time.monotonic() - begin:.1f} s")
        wait_until(lambda: authority.certificate(both[1], host) == first[host], "the other load balancer has the same")
    # Port 80 is for the authority only.
    for path in "/", "/.well-known/acme-challenge/a":
        command = ["curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", f"http://{both[0].address}{path}"]
        assert pools.client.run(command).stdout == "404"
    pools.change("update", secure(cluster, count=3))
    [late] = set(pools.public) - set(both)
    wait_until(lambda: authority.certificate(late, HOSTS[0]) == authority.certificate(both[0], HOSTS[0]), "the late one has it")
    clients = [pools.client.spawn(f"client-{n.name}", ["/usr/bin/python3", "-c", CLIENT, HOSTS[0], n.address]) for n in pools.public]
    before = authority.serial(late, HOSTS[0])
    for node in pools.public:
        wait_until(lambda: authority.certificate(node, HOSTS[0]) != before, "a new certificate", timeout=2 * VALIDITY)
    for c in clients:
        assert c.stop() == 0, c.output()
        n, certificates = map(int, c.output().split())
        assert n > 10 and certificates > 1, c.output()
    authority.pebble.kill()
    wait_until(lambda: "Couldn't connect to server" in pools.vipctl("status", "lb").stdout, "status says why", timeout=2 * VALIDITY)
    for node in pools.public:
        assert authority.serial(node, HOSTS[0])
