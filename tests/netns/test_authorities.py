# SPDX-License-Identifier: GPL-2.0-or-later
"""Authorities that change, set limits and want an external account, and certificates that are renewed by hand."""
import base64
import json
import runpy
import signal

import pytest
from authority import Authority
from cluster import REPO, VIPCTL, Cluster, wait_until
from public import make_autocert, reloads, start_haproxy
from test_certificates import secure

HOST = "a.example.com"
# Seconds: no certificate is due by its age.
VALIDITY = 86400
EAB_KEY = base64.urlsafe_b64encode(b"\xfb\xff the key of an external account").decode().rstrip("=")
DOMAIN_LIMIT = ('too many certificates (50) already issued for "example.com" in the last 168h0m0s, retry after '
                "2030-01-01 00:00:00 UTC: see https://letsencrypt.org/docs/rate-limits/")
ACCOUNT_LIMIT = "too many new orders (300) from this account in the last 3h0m0s"


class Balancers:
    """All nodes but the master's run HAProxy."""

    def __init__(self, cluster, **options):
        self.cluster, self.options = cluster, {"kernel": "none", **options}
        self.authority = Authority(cluster, VALIDITY)
        cluster.deploy("/web")

    def folder(self, node):
        return self.cluster.dir / f"ingress-{node.name}"

    def start_vipd(self, node, directory, **more):
        if node.vipd:
            node.stop_vipd()
        node.start_vipd(**self.options, ingress_dir=self.folder(node), ingress_role="slave_public",
                        acme_accept_terms="yes", acme_directory=directory, **more)

    def start(self, node, directory, **more):
        self.folder(node).mkdir()
        make_autocert(node, self.folder(node))
        self.start_vipd(node, directory, **more)
        return start_haproxy(node, self.folder(node))

    def serve(self, hosts):
        file = self.cluster.dir / "pool.json"
        file.write_text(json.dumps(secure(self.cluster, hosts, count=len(self.cluster.nodes))))
        self.cluster.nodes[0].vipctl("pool", "create", str(file))

    def wait_certificate(self, node, host=HOST):
        return wait_until(lambda: self.authority.certificate(node, host), f"{node.name} has a certificate for {host}",
                          timeout=60, interval=0.2)


def renew(node, host=HOST):
    done = node.vipctl("pool", "renew", host, json=False)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.long
def test_another_authority_and_a_renewal_by_hand():
    """The second authority wants an external account, and lists a challenge without a token first. The nodes change
    to it one by one, and only the first orders."""
    with Cluster(nodes=2) as cluster:
        b, (one, other) = Balancers(cluster, key_file=cluster.new_key()), cluster.nodes
        authority, eab = b.authority, cluster.dir / "eab"
        cluster.master.start_vipd(**b.options)
        for node in cluster.nodes:
            b.start(node, authority.url)
        cluster.wait_members()
        authority.resolve(HOST, one)
        b.serve([HOST])
        [staging] = {b.wait_certificate(node) for node in cluster.nodes}

        authority.replace(externalAccountBindingRequired=True, externalAccountMACKeys={"kid-1": EAB_KEY})
        directory = authority.make_rude()
        eab.write_text(f"kid-1:{EAB_KEY}\r\n")
        eab.chmod(0o600)
        b.start_vipd(other, directory, acme_eab_file=eab)
        first = b.wait_certificate(other)
        assert authority.serial(one, HOST) == staging
        b.start_vipd(one, directory, acme_eab_file=eab)
        assert b.wait_certificate(one) == first
        assert one.vipd.output().count("ingress: new certificate") + \
            other.vipd.output().count("ingress: new certificate") == 2

        before = reloads(b.folder(one))
        assert renew(cluster.master, HOST.upper()) == (0, f"renewed {HOST} on 2 nodes\n")
        [second] = {authority.certificate(node, HOST) for node in cluster.nodes}
        assert second != first and reloads(b.folder(one)) == before
        for node in cluster.nodes:
            assert len(list((b.folder(node) / "certificates").iterdir())) == 1
            assert EAB_KEY not in node.vipd.output() + json.dumps(node.api("/v1/doctor"))
        assert renew(one, "lb")[0] == 1


@pytest.mark.long
def test_the_authority_says_when_to_come_back():
    """A limit of the account holds for all hosts, and one of a domain for its first certificates, also after a restart.
    The node has no overlay."""
    with Cluster(nodes=1) as cluster:
        b, [node], free = Balancers(cluster), cluster.nodes, "c.example.org"
        authority = b.authority
        directory = authority.make_rude(
            {"hosts": "", "status": 429, "detail": ACCOUNT_LIMIT, "retry_after": 2, "as_date": True, "times": 1},
            {"hosts": ".example.com", "status": 429, "detail": DOMAIN_LIMIT, "retry_after": 3600, "times": 99})
        b.start(node, directory)
        authority.resolve(free, node)
        b.serve([HOST, "b.example.com", free])
        first = b.wait_certificate(node, free)
        assert authority.orders()[1][0] - authority.orders()[0][0] >= 2
        assert "allows the next order at" in node.vipctl("pool", "status", "lb", json=False).stdout

        b.start_vipd(node, directory)
        wait_until(lambda: "too many certificates" in node.vipctl("doctor", json=False).stdout, "vipd remembers")
        typo = node.spawn("typo", [VIPCTL, f"--socket={node.socket}", "pool", "renew", "typo.example.org"])
        status, said = renew(node)
        assert status == 1 and "allows the next order at" in said and "too many certificates" in said
        assert renew(node, free) == (0, f"renewed {free} on 1 node\n")
        assert authority.certificate(node, free) != first
        assert [host for _, host, outcome in authority.orders() if outcome == "refused"] == [HOST, "b.example.com"]
        assert typo.popen.wait(30) == 1 and "no node gets certificates for typo.example.org" in typo.output()


@pytest.mark.long
def test_a_renewal_outlasts_the_failure_of_an_older_order():
    with Cluster(nodes=1) as cluster:
        b, [node] = Balancers(cluster), cluster.nodes
        authority = b.authority
        b.start(node, authority.make_rude({"hosts": "", "status": 403, "detail": "no", "retry_after": 0, "times": 1}))
        authority.resolve(HOST, node)
        authority.rude.send(signal.SIGSTOP)
        b.serve([HOST])
        wait_until(lambda: HOST in (b.folder(node) / "challenges.map").read_text(), "the first order has begun")
        command = node.spawn("renew", [VIPCTL, f"--socket={node.socket}", "pool", "renew", HOST])
        wait_until(lambda: node.api(f"/v1/renewal?host={HOST}")["waiting"], "the node has the request")
        authority.rude.send(signal.SIGCONT)
        assert (command.popen.wait(90), command.output()) == (0, f"renewed {HOST} on 1 node\n")
        assert authority.orders()[0][2] == "refused" and node.vipd.output().count("ingress: new certificate") == 1


@pytest.fixture(scope="module")
def order():
    return runpy.run_path(REPO / "agent" / "ingress" / "acme" / "order.py")


@pytest.mark.quick
def test_the_file_of_an_external_account(order, tmp_path):
    file = tmp_path / "eab"

    def error():
        with pytest.raises(ValueError) as caught:
            order["read_binding"](str(file))
        assert EAB_KEY not in str(caught.value)
        return str(caught.value).removeprefix(f"{file}: ")
    assert error() == "No such file or directory"
    file.write_text(f"\ufeffurn:kid: {EAB_KEY}==\r\n")
    file.chmod(0o644)
    assert error().startswith("others may read")
    file.chmod(0o600)
    assert order["read_binding"](str(file)) == ("urn:kid", EAB_KEY)
    for text in "", EAB_KEY, f"kid:{EAB_KEY}!", f"kid:{EAB_KEY}\nkid:{EAB_KEY}":
        file.write_text(text)
        assert error().startswith("is not of the form KEYID:KEY")


@pytest.mark.parametrize("detail, scope", [
    (DOMAIN_LIMIT, ".example.com"),
    ("too many certificates already issued for: example.com. Retry after 2030-01-01T00:00:00Z", ".example.com"),
    ("too many certificates (5) already issued for this exact set of identifiers in the last 168h0m0s", HOST),
    (f'too many failed authorizations (5) for "{HOST}" in the last 1h0m0s', HOST),
    (ACCOUNT_LIMIT, "*"),
    ("Service busy; see https://example.com/status or myexample.com", "*"),
])
def test_whom_a_limit_holds_for(order, detail, scope):
    assert order["scope"](HOST, detail) == scope
