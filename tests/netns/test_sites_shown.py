# SPDX-License-Identifier: GPL-2.0-or-later
"""What vipctl and the metrics say about sites: their answers, their certificates, and the hosts that serve them."""
import calendar
import json
import signal
import socket
import ssl
import time

import pytest
from cluster import Cluster, wait_until
from cryptography import x509
from namespace import inside
from port import metrics
from sites import DAY, SHOP, Signer, Sites

ADDRESS = "10.0.0.100"


def run_shop():
    """The public node is called `front`. The commands run on the other one, which has no pool."""
    with Cluster(nodes=2) as cluster:
        sites, command = Sites(cluster), cluster.nodes[0].vipd_command
        sites.public.vipd_command = lambda **options: [
            "unshare", "--uts", "sh", "-c", 'hostname front && exec "$@"', "sh", *command(**options)]
        sites.start().run_app("web", 8080)
        sites.expose("web:8080", SHOP)
        yield sites


@pytest.fixture(scope="module", name="sites")
def shared_shop():
    yield from run_shop()


@pytest.fixture
def own_sites():
    """For a scenario that adds pools or stops a node, which the next one would see."""
    yield from run_shop()


@pytest.mark.quick
@pytest.mark.parametrize("path, status, words", [
    ("/broken", 1, 'status 500 and the text "no ?[2Jdatabase?'),
    ("/broken-page", 1, 'status 503 and the text "Back soon'),
    ("/to//broken", 1, f'status 500 and the text "no ?[2Jdatabase?", after a redirect to https://{SHOP}/broken'),
    (f"/to/https://{SHOP.upper()}:443/broken", 1, "status 500"),
    ("/circle", 1, "redirects in a circle"),
    ("/circle-by-http", 1, "redirects in a circle"),
    (f"/to/https://{SHOP}", 0, "status 200"),
    ("/session", 0, "status 200"),
    ("/to/https://other.example.com/broken", 0, "status 302"),
    (f"/to/https://{SHOP}@other.example.com/broken", 0, "status 302"),
    (f"/to/http://{SHOP}:9090/broken", 0, "status 302"),
    (f"/to/ftp://{SHOP}:443/broken", 0, "status 302")])
def test_why_tells_what_a_browser_gets(sites, path, status, words):
    assert words in sites.vipctl("why", f"http://{SHOP}{path}", status=status)


def test_expose_accepts_any_answer_and_names_the_host(sites):
    said = sites.expose("web:8080", f"{SHOP}/broken")
    assert f"with its certificate: front DNS must point {SHOP} to {sites.public.address}" in said


def served_until(sites, host, port):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with inside(sites.client.netns), context.wrap_socket(socket.socket(), server_hostname=host) as s:
        s.connect((sites.public.address, port))
        return calendar.timegm(x509.load_der_x509_certificate(s.getpeercert(True)).not_valid_after.timetuple())


def write_pool(sites, action, name, frontend, status=0, **more):
    file = sites.cluster.dir / "pool.json"
    file.write_text(json.dumps({"name": name, **more, "haproxy": {
        "frontends": [frontend], "backends": [{"name": "web", "services": [{"vip": "web:8080"}]}]}}))
    sites.vipctl("pool", action, file, status=status)


def test_the_list_has_the_certificates_that_clients_get(own_sites):
    sites = own_sites
    (sites.secrets / "exact.pem").write_text("".join(Signer("odd\x1b[2J").issue("a.example.com", until=9 * DAY)))
    sites.vipctl("offer", "label:80", "--port=8080", "--host=label.example.org", f"--dir={sites.private.dir}/offers")
    write_pool(sites, "create", "listed", {
        "bindPort": 444, "protocol": "HTTPS", "certificates": ["$AUTOCERT", "$SECRETS/wild.pem", "$SECRETS/exact.pem"],
        "linkBackend": {"map": [{"hostEq": f"{name}.example.com", "backend": "web"} for name in "ab"]}},
        haproxyGroups=["*"])
    wait_until(lambda: "label.example.org" in sites.vipctl("expose"), "the node reports the new pool's sites")
    said, samples = sites.vipctl("expose"), metrics(sites.public.netns)
    for host, issuer in {SHOP: "root", "a.example.com": "odd?[2J", "b.example.com": "root",
                         "label.example.org": "self-signed"}.items():
        pool, port = ("public", 443) if host == SHOP else ("listed", 444)
        until = served_until(sites, host, port)
        assert f"{host} {issuer} {time.strftime('%F %H:%M UTC', time.gmtime(until))} front" in said
        labels = f'pool="{pool}",site="{host}",self_signed="{"yes" if issuer == "self-signed" else "no"}"'
        assert samples[f"vipd_pool_certificate_expiry_timestamp_seconds{{{labels}}}"] == until


def test_status_after_a_failed_update_and_of_a_silent_holder(own_sites):
    sites = own_sites

    def wait_status(words):
        return wait_until(lambda: words in (s := sites.vipctl("pool", "status", "lb", status=None)) and s, words)

    write_pool(sites, "create", "lb", {"bindPort": 81}, address=f"{ADDRESS}/24")
    wait_status(f"lb.front runs front has the address {ADDRESS}")
    assert "front\"" not in sites.vipctl("--json", "pool", "status", "lb")
    write_pool(sites, "update", "lb", {"bindPort": 81, "miscStrs": ["timeout x"]}, None, address=f"{ADDRESS}/24")
    wait_status("front still serves version 1.")
    assert "0 of 1" not in sites.vipctl("pool", "status", "lb", status=1)

    sites.public.vipd.send(signal.SIGSTOP)
    try:
        said = wait_status(f"front had the address {ADDRESS}")
        assert "lb.front silent" in said and "front has" not in said and "still serves" not in said
    finally:
        sites.public.vipd.send(signal.SIGCONT)
    wait_status("front has the address")
    sites.cluster.cut(sites.public)
    try:
        wait_until(lambda: "front has" not in wait_status("the address"), "a dead host has no address")
    finally:
        sites.cluster.mend(sites.public)
