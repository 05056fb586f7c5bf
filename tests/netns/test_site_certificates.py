# SPDX-License-Identifier: GPL-2.0-or-later
"""Which certificate a site's visitors get when several are for its name. The authority is out of reach."""
import contextlib
import hashlib
import json
import os
import socket
import ssl

import pytest
from cluster import Cluster, wait_until
from namespace import inside
from public import reloads
from sites import DAY, Signer, Sites

NEWEST = os.environ.get("VIPD_HAPROXY")
WITH_NEWEST = [pytest.mark.long, pytest.mark.skipif(not NEWEST, reason="VIPD_HAPROXY is unset; tests/run long sets it")]
WILD, NODE = "*.example.com", "node.example.com"


@pytest.fixture(params=["installed", pytest.param("newest", marks=WITH_NEWEST)])
def sites(request, monkeypatch):
    if request.param == "newest":
        monkeypatch.setenv("PATH", os.path.dirname(NEWEST), prepend=os.pathsep)
    with Cluster(nodes=2) as cluster:
        s = Sites(cluster)
        s.autocert, key = Signer("node").issue(NODE)
        (s.folder / "autocert.pem").write_text(s.autocert + key)
        yield s.start(acme_accept_terms="yes", acme_directory="https://127.0.0.1:1/dir")


def put(sites, file, *args, signer=None, chain="", **more):
    """Writes a new certificate into the secrets, and returns it."""
    certificate, key = (signer or sites.signer).issue(*args, **more)
    (sites.secrets / "new").write_text(certificate + chain + key)
    (sites.secrets / "new").rename(sites.secrets / file)
    return certificate


def serve(sites, action, files):
    """`files` is {host: its file, or None for the authority's}."""
    rules = [{"hostEq": host.lstrip("*"), "backend": f"b{i}"} for i, host in enumerate(files)]
    backends = [{"name": f"b{i}", **({"ownCertificate": f"$SECRETS/{file}"} if file else {})}
                for i, file in enumerate(files.values())]
    document = sites.cluster.dir / "pool.json"
    document.write_text(json.dumps({"name": "public", "haproxyGroups": ["external"], "haproxy": {
        "frontends": [{"bindPort": 443, "protocol": "HTTPS", "linkBackend": {"map": rules}}], "backends": backends}}))
    sites.vipctl("pool", action, document, status=None)


def served(sites, host, port=443):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with contextlib.suppress(OSError):
        with inside(sites.client.netns):
            plain = socket.create_connection((sites.public.address, port), 20)
        with context.wrap_socket(plain, server_hostname=host) as s:
            return ssl.DER_cert_to_PEM_cert(s.getpeercert(True))


def wait_served(sites, expected, port=443):
    def is_right():
        assert [host for host in expected if served(sites, host, port) != expected[host]] == []
        return True
    wait_until(is_right, "each name has its certificate", 60, 0.2)


def reported(sites, key):
    return sites.public.api("/v1/pools")[0]["instances"][0].get(key, {})


@pytest.mark.quick
def test_each_name_gets_its_own(sites):
    rsa, twin, auto, gone, late = (f"{name}.example.com" for name in ("rsa", "twin", "auto", "gone", "late"))
    wild = put(sites, "wild.pem", WILD)
    expected = {
        rsa: put(sites, "rsa.pem", rsa, by_rsa=True, signer=Signer("by RSA")),
        twin: put(sites, "a.pem", WILD, also=[rsa, auto, "b.example.com", "x [verify required]\n/no/file"]),
        auto: sites.signer.plant(sites.folder, auto),
        gone: wild, late: wild, NODE: wild, "b.example.com": wild, "c.example.com": wild,
        None: sites.autocert, "example.org": sites.autocert}
    sites.signer.plant(sites.folder, gone)
    sites.signer.plant(sites.folder, late, -2 * DAY, -DAY)
    serve(sites, "create", {rsa: "rsa.pem", twin: "a.pem", auto: None, late: None, WILD: "wild.pem"})
    wait_served(sites, expected)
    wait_until(lambda: reported(sites, "sites").get(rsa, {}).get("issuer") == "by RSA", "the report agrees")
    digests = {host: hashlib.sha256(ssl.PEM_cert_to_DER_cert(expected.get(host, wild))).hexdigest()[:16]
               for host in (rsa, twin, auto, late, WILD)}
    wait_until(lambda: {host: c["sha256"] for host, c in reported(sites, "sites").items()} == digests,
               "so do the fingerprints, which why compares")


@pytest.mark.long
def test_names_move_under_a_wildcard_and_back(sites):
    shop, label = "shop.example.com", "label.example.com"
    wild = put(sites, "wild.pem", WILD)
    serve(sites, "create", {shop: None, WILD: "wild.pem"})
    sites.run_app("web", 8080)
    sites.vipctl("offer", "label:80", "--port=8080", f"--host={label}", f"--dir={sites.private.dir}/offers",
                 status=None)
    wait_until(lambda: sites.curl(f"https://{label}/").status == 200, "the label is served")
    wait_served(sites, {shop: wild, label: wild})
    before = reloads(sites.folder)
    ordered = {host: sites.signer.plant(sites.folder, host) for host in (shop, label)}
    wait_served(sites, ordered)
    assert reloads(sites.folder) == before
    serve(sites, "update", {WILD: "wild.pem"})
    wait_served(sites, {**ordered, shop: wild})
    serve(sites, "update", {shop: None, WILD: "wild.pem"})
    wait_served(sites, ordered)
    sites.vipctl("pool", "delete", "public")
    wait_until(lambda: not list(sites.folder.glob("sites-public/*")), "the copy is gone", 60)
    assert "wild.pem" not in (sites.folder / "sites-public.list").read_text()


def test_a_renewal_must_keep_its_chain(sites):
    """But a root need not stay in the file, and another issuer may need no chain."""
    middle = Signer("middle", sites.signer)
    lost, private, other = hosts = "lost.example.org", "private.example.org", "other.example.org"
    signers = {lost: middle, private: sites.signer, other: middle}
    first = {host: put(sites, host, host, signer=signer, chain=signer.root) for host, signer in signers.items()}
    serve(sites, "create", {host: host for host in hosts})
    wait_served(sites, first)
    put(sites, lost, lost, signer=middle)
    wait_served(sites, {lost: first[lost], private: put(sites, private, private), other: put(sites, other, other)})
    [(file, why)] = wait_until(lambda: reported(sites, "unfit"), "the file is reported").items()
    assert file.endswith(lost) and "full chain" in why
    wait_served(sites, {lost: put(sites, lost, lost, signer=middle, chain=middle.root)})


def set_other_pool(sites, action, host, frontend=(), **more):
    """The pool `other` serves `host` at port 444."""
    link = {"map": [{"hostEq": host, "backend": "web"}]}
    document = sites.cluster.dir / "other.json"
    document.write_text(json.dumps({"name": "other", **more, "haproxy": {
        "frontends": [{"bindPort": 444, "protocol": "HTTPS", "linkBackend": link, **dict(frontend)}],
        "backends": [{"name": "web"}]}}))
    sites.vipctl("pool", action, document, status=None)


@pytest.mark.long
@pytest.mark.parametrize("defaults", ["AUTO", "SITE"])
def test_one_pool_has_a_file_for_a_name_and_another_orders_one(sites, defaults):
    host = "both.example.org"
    own, ordered = put(sites, "own.pem", host, by_rsa=True), sites.signer.plant(sites.folder, host)
    set_other_pool(sites, "create", host, defaults=defaults)
    wait_served(sites, {host: ordered}, 444)
    serve(sites, "create", {host: "own.pem"})
    wait_served(sites, {host: own})
    assert served(sites, host, 444) == ordered

    def fingerprints():
        return {p["name"]: p["instances"][0]["sites"][host]["sha256"] for p in sites.public.api("/v1/pools")}
    expected = {name: hashlib.sha256(ssl.PEM_cert_to_DER_cert(c)).hexdigest()[:16]
                for name, c in [("public", own), ("other", ordered)]}
    wait_until(lambda: fingerprints() == expected, "the reports agree")
    [old] = (sites.folder / "unused").iterdir()
    renewed = sites.signer.plant(sites.folder, host, until=2 * DAY)
    old.unlink()
    wait_served(sites, {host: renewed}, 444)
    assert served(sites, host) == own
    sites.vipctl("pool", "delete", "public")
    wait_until(lambda: [f.parent.name for f in sites.folder.glob(f"*/{host}_*")] == ["certificates"],
               "the copy is gone", 60)
    wait_served(sites, {host: renewed}, 444)


@pytest.mark.long
@pytest.mark.parametrize("n_before", [0, 10], ids=["in the line", "in a list"])
def test_no_reload_serves_a_listed_file_that_is_unfit(sites, n_before):
    middle, host = Signer("middle", sites.signer), "lost.example.org"
    files = [*(f"{i}.example.org" for i in range(n_before)), host]
    good = [put(sites, file, file, signer=middle, chain=middle.root) for file in files][-1]
    set_other_pool(sites, "create", host, {"certificates": [f"$SECRETS/{file}" for file in files]})
    wait_served(sites, {host: good}, 444)
    for name, words, times in ("a.example.com", "full chain", ()), ("b.example.com", "expired", (-2 * DAY, -DAY)):
        put(sites, host, host, *times, signer=middle)
        wait_until(lambda words=words: words in str(reported(sites, "unfit")), "the file is reported")
        new = put(sites, name, name)
        serve(sites, "update" if times else "create", {name: name})
        wait_served(sites, {name: new})
        assert served(sites, host, 444) == good
    wait_served(sites, {host: put(sites, host, host, signer=middle, chain=middle.root)}, 444)
    assert "listed-other" not in "".join(f.read_text() for f in sites.folder.glob("config/*.cfg"))


@pytest.mark.long
def test_a_shared_file_is_a_fault_only_of_the_site_that_it_does_not_fit(sites):
    fits, stranger = "fits.example.org", "stranger.example.org"
    put(sites, "one.pem", fits)
    sites.run_app("web", 8080)

    def expose(host, status):
        return sites.vipctl("expose", "web:8080", "--https", host, "--certificate=one.pem", status=status)

    def standings():
        return {s["site"]: s["standing"] for s in sites.public.status()["sites"]["list"]}
    expose(fits, 0)
    assert f"it is not for {stranger}" in expose(stranger, 1)
    expose(fits, 0)
    assert "it is not for" not in sites.vipctl("why", f"https://{fits}", status=None)
    assert "it is not for" in sites.vipctl("why", f"https://{stranger}", status=1)
    # The stranger is not down, because this node's own certificate is not self-signed.
    wait_until(lambda: standings() == {fits: "ok", stranger: "degraded"}, "only one site has a fault")
