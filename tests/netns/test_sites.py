# SPDX-License-Identifier: GPL-2.0-or-later
"""What a site of `vipctl expose` does with requests, and its options. test_caddy_compared.py has more requests."""
import concurrent.futures
import http.client
import json
import re
import ssl
import time
import types

import pytest
import sites as world
from authority import Authority
from cluster import REPO, Cluster, listening_ports, wait_until
from optional import needs
from public import reloads
from sites import DAY, SHOP

FORGED = ["X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port", "X-Forwarded-Ssl",
          "Forwarded", "X-Real-IP", "X_Forwarded_For", "True-Client-IP", "CF-Connecting-IP", "X-Client-IP", "X-Host",
          "X-Scheme", "X-Original-Forwarded-For", "X-Cluster-Client-IP"]
BOTH = [[], ["-d", "order"]]  # the second takes the inner hop
WHOLE = ["--http1.1"]  # by HTTP/2, HAProxy may reset a POST that it refuses


@pytest.fixture(scope="module", name="sites")
def shop():
    with world.started() as s:
        s.run_app("api", 8081)
        yield s


def forwarded(seen):
    return sorted(f"{k}: {v}" for k, v in seen["headers"] if k not in (
        "host", "accept", "user-agent", "content-length", "content-type", "connection"))


def logged_servers(sites, path):
    """For each of HAProxy's log lines about this path, the fields that follow the request."""
    pattern = rf'{re.escape(path)} HTTP/[\d.]+"(.*)\n'
    return [rest.split() for rest in wait_until(lambda: re.findall(pattern, sites.haproxy.output()), "HAProxy logs it")]


def own_pool(sites, name, port, backend=(), **more):
    document = {"name": name, **more, "haproxy": {
        "frontends": [{"bindPort": port, "linkBackend": {"defaultBackend": "web"}}],
        "backends": [{"name": "web", "services": [{"vip": "web:8080"}], **dict(backend)}]}}
    file = sites.cluster.dir / "pool.json"
    file.write_text(json.dumps(document))
    said = sites.vipctl("pool", "create", file)
    wait_until(lambda: sites.curl(f"http://{SHOP}:{port}/").status == 200, f"pool {name} serves")
    return said


def test_doctor_tells_whether_haproxy_cuts_off_pages(sites):
    findings = sites.public.vipctl("doctor")["findings"]
    is_told = any("Early Hints" in finding["text"] for finding in findings)
    assert sites.curl("/hinted").body == ("ha" if is_told else "half"), findings


@pytest.mark.parametrize("way", ["first", "second", "http2", "own pool"])
def test_a_post_is_executed_once(sites, way):
    if way == "own pool":
        own_pool(sites, "mine", 81)
    base = f"http://{SHOP}:81" if way == "own pool" else f"https://{SHOP}"
    path = f"/die?id={way.replace(' ', '')}"
    options = {"first": ["--http1.1"], "http2": ["--http2"]}.get(way, ["--http1.1", f"{base}/before"])
    assert sites.curl(base + path, "-d", "order", *options).status == 502
    assert sites.apps["web"].output().count(f"POST {path}\n") == 1
    server = [] if way == "own pool" else [f"{sites.private.address}:8080"]
    assert logged_servers(sites, path) == [server]


@pytest.mark.parametrize("method", BOTH)
def test_a_client_cannot_forge_who_it_is(sites, method):
    lies = [word for header in FORGED for word in ("-H", f"{header}: 192.0.2.66")]
    assert forwarded(sites.seen("/", *lies, *method)) == [
        f"x-forwarded-for: {sites.client.address}", f"x-forwarded-host: {SHOP}", "x-forwarded-port: 443",
        "x-forwarded-proto: https"]
    assert sites.curl(f"http://{SHOP}/", "-H", "vipd-hop: x/1/1/1", "-H", "X-Forwarded-Proto: https",
                      *method).status == 308


def test_only_haproxy_can_connect_to_the_inner_hop(sites):
    assert sites.seen("/", "-d", "order")["app"] == "web"
    assert sites.hops_open_to("nobody") == []
    assert sites.hops_open_to("haproxy")


@pytest.mark.long
def test_an_old_process_keeps_its_abstract_hop():
    """Without a way to its folder, HAProxy gets the abstract socket, as from 0.4.0."""
    with Cluster(nodes=2) as cluster:
        sites = world.Sites(cluster)
        sites.folder.chmod(0o700)
        sites.start()
        sites.run_app("web", 8080)
        sites.expose("web:8080", SHOP)
        assert "forge a client's address" in sites.public.vipd.output()
        assert sites.hops_open_to("nobody")
        request = f"POST / HTTP/1.1\r\nHost: {SHOP}\r\nContent-Length: 0\r\n\r\n".encode()

        def post(connection):
            connection.sendall(request)
            answer = http.client.HTTPResponse(connection)
            answer.begin()
            answer.read()
            return answer.status

        with sites.connect() as old:
            assert post(old) == 200
            sites.folder.chmod(0o755)
            before = reloads(sites.folder)
            sites.public.vipd.stop()
            sites.start_public()
            wait_until(lambda: reloads(sites.folder) > before, "HAProxy reloads", 30)
            time.sleep(7)  # vipd compares again, and may reload
            assert sites.seen("/", "-d", "order")["app"] == "web"
            assert post(old) == 200
        wait_until(lambda: not sites.hops_open_to("nobody"), "the abstract socket closes", 30, 0.5)
        assert sites.seen("/", "-d", "order")["app"] == "web"


def test_pools_of_people_keep_their_defaults_unless_they_ask(sites):
    own_pool(sites, "old", 82)
    own_pool(sites, "new", 83, defaults="SITE")
    for method in BOTH:
        lie = "-H", "X-Forwarded-For: 192.0.2.66", *method
        assert "x-forwarded-for: 192.0.2.66" in forwarded(sites.seen(f"http://{SHOP}:82/", *lie))
        assert "192.0.2.66" not in str(sites.seen(f"http://{SHOP}:83/", *lie))
    assert sites.curl(f"http://{SHOP}:83/die?id=new", "-d", "order").status == 502
    assert logged_servers(sites, "/die?id=new") == [[]]


@pytest.mark.long
def test_the_log_has_brackets_for_ipv6_and_dashes_for_no_server(sites):
    """The pool's name and count are those of a pool that vipctl has made. Nothing listens at the server's port."""
    endpoint = {"type": "ADDRESS", "address": "::1", "port": 8099, "check": {"enabled": False}}
    file = sites.cluster.dir / "pool.json"
    file.write_text(json.dumps({"name": "expose-84", "count": 100000, "haproxy": {
        "frontends": [{"bindPort": 84, "linkBackend": {"map": [{"pathBeg": "/six", "backend": "six"}]}}],
        "backends": [{"name": "six", "accessLog": True, "services": [{"endpoint": endpoint}]}]}}))
    sites.vipctl("pool", "create", file)
    wait_until(lambda: sites.curl(f"http://{SHOP}:84/").status == 404, "the pool serves")
    for number, method in enumerate(BOTH):
        for path, status, server in (f"/six{number}", 503, "[::1]:8099"), (f"/nowhere{number}", 404, "-:-"):
            assert sites.curl(f"http://{SHOP}:84{path}", *method).status == status
            assert logged_servers(sites, path) == [[server]]
    sites.vipctl("pool", "delete", "expose-84")


@pytest.mark.quick
def test_redirects_names_and_sizes(sites):
    moved = sites.curl(f"http://{SHOP}/a?b=c", "-d", "order")
    assert moved.status == 308 and f"location: https://{SHOP}/a?b=c" in moved.headers
    for method in BOTH:
        assert sites.seen("/", "-H", f"Host: {SHOP}.", *method)["app"] == "web"
        assert sites.curl("https://other.example.com/", *method).status == 404
        for version in "--http1.1", "--http2":
            cookies = [word for i in range(8) for word in ("-H", f"X-{i}: {'x' * 4000}")]
            assert len(str(sites.seen("/", version, *cookies, *method))) > 32000
    assert len([line for line in sites.curl("/cookies?n=31").headers if "cookie" in line]) == 31


def test_an_upload_by_http2_does_not_wait_for_each_64_kb(sites):
    needs("nghttp")
    said = sites.client.run(["nghttp", "-nv", "-H", f":authority: {SHOP}", f"https://{sites.public.address}/"]).stdout
    assert "SETTINGS_INITIAL_WINDOW_SIZE(0x04):4194304" in said


@pytest.mark.parametrize("method", BOTH)
def test_the_application_learns_that_its_client_has_left(sites, method):
    for version in "--http1.1", "--http2":
        path = f"/slow?n=600&{version}{len(method)}"
        assert sites.curl(path, version, *method, seconds=0.5).error == 28
        wait_until(lambda: f"left {path}" in sites.apps["web"].output(), "its connection is closed")


def test_a_path_leads_to_another_vip_and_may_be_closed(sites):
    assert f"https://{SHOP}/api leads to api:8081" in sites.expose("api:8081", f"{SHOP}/API/")
    sites.expose("web:8080", f"{SHOP}/api/v1.0")
    sites.expose("web:8080", f"{SHOP}/admin", "--allow=192.0.2.0/24,fd00::/8")
    for method in BOTH:
        for path, app in ("/api", "api"), ("/Api/x?y", "api"), ("/apis", "web"), ("/api/v1.0/x", "web"), (
                "/api/v1x0", "api"), ("/api;x/v1.0", "web"), ("/api\\v1.0", "web"):
            seen = sites.seen(path, *method)
            assert (seen["app"], seen["target"]) == (app, path)
        for path in "/admin", "/ADMIN/x", "//admin", "/%61dmin", "/admin;x", "/admin%2Fx", "/admin\\x":
            assert sites.curl(path, *method, *WHOLE).status == 403, path
        for path in "/x/../admin", "/x/%2e%2e/admin", "/./admin", "/admin/%zz", "/admin%00", "/\\admin", "/;/admin":
            assert sites.curl(path, *method, *WHOLE).status == 400, path
    assert "it is not known whether the backend answers" in sites.vipctl("why", f"https://{SHOP}//%61dmin")

    # It stays closed unless the command says otherwise.
    assert "stays open only to 192.0.2.0/24,fd00::/8" in sites.expose("web:8080", f"{SHOP}/admin")
    assert "stays open only to" in sites.expose("api:8081", f"{SHOP}/admin/v2")
    assert sites.curl("/admin/v2").status == 403
    sites.vipctl("unexpose", f"{SHOP}/admin/v2")
    assert f"would be open to other clients, as a part of {SHOP}" in sites.vipctl("unexpose", f"{SHOP}/admin", status=1)
    assert "no longer has --allow=" in sites.expose("web:8080", f"{SHOP}/admin", "--allow=all")
    wait_until(lambda: sites.curl("/admin").status == 200, "it is open")
    for path in "/admin", "/api/v1.0", "/api":
        assert f"{SHOP}{path} no longer leads" in sites.vipctl("unexpose", SHOP + path)
    wait_until(lambda: sites.seen("/api")["app"] == "web", "the path is gone")


def test_a_name_redirects_and_the_list_makes_the_same_sites(sites):
    assert f"redirects to https://{SHOP}" in sites.expose(None, "www.example.com", f"--redirect={SHOP}")
    for scheme in "http", "https":
        moved = sites.curl(f"{scheme}://www.example.com/a?b", "-d", "order")
        assert moved.status == 308 and f"location: https://{SHOP}/a?b" in moved.headers
    assert f"sent to https://{SHOP}/a" in sites.vipctl("why", "https://www.example.com/a")
    sites.expose("api:8081", "log.example.com", "--access-log", "--allow", "10.0.0.0/8")
    listed = sites.private.vipctl("expose")
    assert f"www.example.com https://{SHOP} --certificate=wild.pem" in sites.vipctl("expose")
    for site in [s for s in listed if s["pool"] == "public"]:
        target = site["vip"] or f"--redirect={site['redirect']}"
        assert sites.vipctl("expose", target, "--https", site["name"], *site["options"].split()).startswith("unchanged")

    for method in BOTH:
        for host in SHOP, "log.example.com":
            sites.seen(f"https://{host}/logged-{host}", *method)
    wait_until(lambda: sites.haproxy.output().count("/logged-log.example.com") == 2, "both requests are in the log")
    assert f"/logged-{SHOP}" not in sites.haproxy.output()
    assert logged_servers(sites, "/logged-log.example.com") == [[f"{sites.private.address}:8081"]] * 2
    assert sites.curl("http://log.example.com/to-https").status == 308
    assert logged_servers(sites, "/to-https") == [["-:-"]]
    assert not [p for p in sites.public.status()["problems"]["list"] if p["id"].startswith(("pool", "cert"))]


def test_a_trusted_proxy_names_the_client(sites):
    proxy = sites.private
    sites.expose("api:8081", "office.example.com", "--allow=192.0.2.0/24", f"--trusted-proxies={proxy.address}")
    for method in BOTH:
        def ask(node, client, scheme="https"):
            return sites.curl(f"{scheme}://office.example.com/", "-H", f"X-Forwarded-For: {client}", "-H",
                              "X-Forwarded-Proto: https", *method, *WHOLE, node=node)
        assert forwarded(json.loads(ask(proxy, "192.0.2.7", "http").body)) == [
            f"x-forwarded-for: {proxy.address}", "x-forwarded-for: 192.0.2.7", "x-forwarded-host: office.example.com",
            "x-forwarded-proto: https"]
        for node, client in (proxy, "192.0.2.7, 198.51.100.1"), (proxy, "nonsense"), (sites.client, "192.0.2.7"):
            assert ask(node, client).status == 403
    sites.expose("web:8080", SHOP)
    assert "--trusted-proxies" in sites.vipctl("expose")
    sites.expose("web:8080", SHOP, "--trusted-proxies=none")
    assert "--trusted-proxies" not in sites.vipctl("expose")


@pytest.mark.long
def test_a_backend_with_tls_is_verified(sites):
    file = sites.private.dir / "backend.pem"
    file.write_text("".join(sites.signer.issue("capture.internal")))
    sites.run_app("tls", 8443, "http", file)
    site = "tls:8443", "tls.example.com"
    assert "needs --backend-tls=NAME" in sites.expose(*site, status=1)
    assert "the backend does not answer a request" in sites.vipctl("why", "https://tls.example.com", status=1)
    said = sites.expose(*site, "--backend-tls=capture.internal", "--backend-ca=typo.pem", status=1)
    assert "typo.pem: No such file" in said
    sites.expose("web:8080", "later.example.com")
    cause = "cannot verify the servers without /etc/vipd/secrets/typo.pem: No such file"

    def names_the_file():
        said = sites.vipctl("why", "https://tls.example.com", status=1)
        assert cause in said and "name and port" not in said and "cannot reach" not in said, said
        return cause in sites.vipctl("status", status=1)
    wait_until(names_the_file, "HAProxy refuses the backend without its authority", 30)
    sites.expose(*site, "--backend-tls=other.internal", "--backend-ca=root.pem", status=1)
    assert "GET" not in sites.apps["tls"].output()
    sites.expose(*site, "--backend-tls=capture.internal", "--backend-ca=/etc/vipd/secrets/root.pem")
    for method in BOTH:
        assert sites.seen("https://tls.example.com/", *method)["app"] == "tls"
    assert "gets status 200" in sites.vipctl("why", "http://tls.example.com")
    assert ":hop' unless" in (sites.folder / "config/pool-public.cfg").read_text().partition("_443' from")[2]


@pytest.mark.parametrize("tls", [False, pytest.param(True, marks=pytest.mark.long)])
def test_grpc(sites, tls):
    pytest.importorskip("grpc", reason="tools/deps test installs python3-grpcio")
    name, port, file = f"rpc{int(tls)}", 9000 + tls, sites.private.dir / "rpc.pem"
    host = f"{name}.example.com"
    file.write_text("".join(sites.signer.issue("rpc.internal")))
    app = sites.run_app(name, port, "grpc", *[file] * tls)
    sites.expose(f"{name}:{port}", host, "--grpc", *["--backend-tls=rpc.internal", "--backend-ca=root.pem"] * tls)
    sites.vipctl("why", f"https://{host}")
    assert sites.call(host, "Many") == "one two three [] OK"
    assert sites.call(host, "Fail") == "NOT_FOUND no such thing"
    assert sites.call(host, "Die") == "UNAVAILABLE" and app.output().count("Die") == 1
    sites.vipctl("unexpose", host)


def test_grpc_with_a_length(sites):
    pytest.importorskip("grpc", reason="tools/deps test installs python3-grpcio")
    sites.run_app("sized", 9002, "sized")
    sites.expose("sized:9002", "sized.example.com", "--grpc")
    assert sites.call("sized.example.com", "First") == "hello"
    sites.vipctl("unexpose", "sized.example.com")


def test_json_with_a_grpc_status_keeps_its_body(sites):
    sites.run_app("gateway", 9012, "json")
    sites.expose("gateway:9012", "gateway.example.com", "--grpc")
    for version in "--http2", "--http1.1":
        answer = sites.curl("https://gateway.example.com/orders", "-d", "{}", version)
        assert (answer.status, answer.body) == (200, '{"id": 7}')
    sites.vipctl("unexpose", "gateway.example.com")


def test_the_proxy_protocol(sites):
    sites.run_app("mail", 2525, "proxy")
    sites.vipctl("expose", "mail:2525", "--address=10.0.0.100/24", "--proxy-protocol")
    wait_until(lambda: sites.client.run("curl -sm 1 telnet://10.0.0.100:2525 </dev/null",
                                        check=False).stdout == sites.client.address, "the server knows its client")
    assert "10.0.0.100:2525 mail:2525 --address=10.0.0.100/24 --proxy-protocol" in sites.vipctl("expose")


def test_a_drain_waits_for_requests_also_in_old_processes(sites):
    sites.run_app("order", 8082)
    sites.expose("order:8082", "order.example.com")
    with sites.connect(host="order.example.com") as s:
        s.sendall(b"POST / HTTP/1.1\r\nHost: order.example.com\r\nContent-Length: 2\r\n\r\na")
        before = reloads(sites.folder)
        sites.expose("order:8082", "order.example.com", "--access-log")
        assert reloads(sites.folder) > before
        with concurrent.futures.ThreadPoolExecutor() as threads:
            drain = threads.submit(sites.vipctl, "drain", "--force", "--wait", ":8082")
            try:
                assert not concurrent.futures.wait([drain], 4.5).done
            finally:
                s.sendall(b"b")
            assert b" 200 " in s.recv(1000) and "1 connection left" in drain.result()


@pytest.mark.long
def test_a_drain_of_a_public_node_waits_for_its_websockets():
    with Cluster(nodes=3) as cluster:
        sites = world.Sites(cluster).start()
        sites.add_public(cluster.nodes[2])
        sites.run_app("web", 8080)
        sites.expose("web:8080", SHOP)
        drain = "drain", "--wait", sites.public.address
        with concurrent.futures.ThreadPoolExecutor() as threads:
            with sites.connect() as s:
                s.sendall(f"GET /ws HTTP/1.1\r\nHost: {SHOP}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                          f"Sec-WebSocket-Key: {22 * 'A'}==\r\n\r\n".encode())
                assert b" 101 " in s.recv(999)
                waiting = threads.submit(sites.vipctl, *drain)
                wait_until(lambda: ":443 " not in sites.public.run("ss -ltn").stdout, "the pool has left", 40)
                assert not concurrent.futures.wait([waiting], 5).done
                said = sites.vipctl("drain", "--wait", "--cut-after=0s", node=sites.public)
                assert "not cut: public" in said and "No connections are left" not in said
                assert "may still have connections: public" in waiting.result()
                sites.vipctl("drain", node=sites.public)
                waiting = threads.submit(sites.vipctl, "drain", "--wait", node=sites.public)
                assert not concurrent.futures.wait([waiting], 3).done
            assert "No connections are left" in waiting.result()


def served(sites, host):
    with sites.connect(host=host) as s:
        return ssl.DER_cert_to_PEM_cert(s.getpeercert(True))


def wait_problem(sites, kind, words):
    def has():
        found = [p for p in sites.public.status()["problems"]["list"] if p["id"].startswith("certificate")]
        assert [p["id"] for p in found] == [kind] * bool(kind) and all(words in p["text"] for p in found)
        return True
    wait_until(has, f"the problem is {kind}")


@pytest.mark.long
def test_an_own_certificate_is_watched(sites):
    host, file, key_file = "own.example.org", sites.secrets / "own.pem", sites.secrets / "own.pem.key"

    def put(*args, **more):
        chain, key = sites.signer.issue(*args, **more)
        file.write_text(chain.replace("\n", "\r\n"))
        key_file.write_text(key)
        return chain

    expose = "expose", "web:8080", "--https", host, "--certificate=own.pem"
    assert "/etc/vipd/secrets/own.pem: No such file" in sites.vipctl(*expose, status=1)
    sites.seen("/")
    good = put(host, -100 * DAY)
    wait_problem(sites, "certificate-expiring", "it expires at")
    sites.vipctl(*expose)
    assert served(sites, host) == good

    put("other.example.org")
    wait_problem(sites, "certificate-unfit", f"it is not for {host}")
    assert "it is not for" in sites.vipctl("why", f"https://{host}", status=1)
    put(host, -2 * DAY, -DAY)
    wait_problem(sites, "certificate-unfit", "it has expired at")
    assert served(sites, host) == good
    sites.private.run(["openssl", "req", "-x509", "-newkey", "rsa:512", "-nodes", "-subj", f"/CN={host}", "-addext",
                       f"subjectAltName=DNS:{host}", "-keyout", key_file, "-out", file])
    wait_problem(sites, "certificate-unfit", "HAProxy refuses it")
    assert served(sites, host) == good
    renewed = put(host)
    wait_until(lambda: served(sites, host) == renewed, "the new one is served")
    wait_problem(sites, None, "")
    sites.vipctl("unexpose", host)
    wait_until(lambda: not list(sites.folder.glob("*/own.pem*")), "the copy of its key is gone")


@pytest.mark.long
def test_a_slip_leaves_a_site_as_it_is(sites):
    host = "slip.example.com"
    (sites.secrets / "slip.pem").write_text("".join(sites.signer.issue(host)))
    expose = "expose", "web:8080", "--https", host
    sites.vipctl(*expose, "--certificate=slip.pem")
    good = served(sites, host)
    assert "nothing was changed" in sites.vipctl("expose", "wbe:8080", "--https", host, status=1)
    assert "keeps --certificate=slip.pem" in sites.vipctl(*expose)
    assert "nothing was changed" in sites.vipctl("expose", "apii:8081", "--https", f"{host}/api", status=1)
    (sites.secrets / "old.pem").write_text("".join(sites.signer.issue(host, -2 * DAY, -DAY)))
    for file in "silp.pem", "old.pem":
        sites.vipctl(*expose, f"--certificate={file}", status=1)
        assert served(sites, host) == good
    sites.vipctl(*expose, "--certificate=slip.pem")

    sites.vipctl("expose", "api:8081", "--https", f"{host}/api")
    assert f"{host}/api stays" in sites.vipctl("unexpose", host)
    assert f"{host}/api api:8081 --certificate=slip.pem" in sites.vipctl("expose")
    sites.vipctl("unexpose", f"{host}/api")
    wait_until(lambda: not list(sites.folder.glob("*/slip.pem*")), "the copy of its key is gone")

    sites.expose(None, host, f"--redirect={SHOP}")
    assert "in a circle" in sites.expose(None, SHOP, f"--redirect={host}", status=1)
    weak = sites.curl("/", "--tls-max", "1.2", "--ciphers", "ECDHE-ECDSA-AES128-SHA")
    assert (weak.status, sites.curl("/", "--tls-max", "1.2").status) == (0, 200)


@pytest.mark.long
def test_a_version_that_haproxy_refuses_stays_a_problem(sites):
    own_pool(sites, "wrong", 7099)
    document = sites.cluster.dir / "wrong.json"
    for nonsense in "one", "two":
        document.write_text(json.dumps({"name": "wrong", "haproxy": {"frontends": [
            {"bindPort": 7099, "protocol": "HTTP", "miscStrs": [f"timeout {nonsense}"]}]}}))
        sites.vipctl("pool", "update", document, status=1)
    for _ in range(40):
        assert "timeout" in sites.vipctl("pool", "status", "wrong", status=None)
        time.sleep(0.2)
    sites.vipctl("pool", "delete", "wrong")


def test_expose_prints_why_the_vip_is_down(sites):
    app = sites.private.spawn("local", ["/usr/bin/python3", REPO / "tests/standin/site_server.py", "local",
                                        "127.0.0.1", 3400])
    wait_until(lambda: 3400 in listening_ports(app.pid), "the application listens")
    sites.vipctl("offer", "local:3400", f"--dir={sites.private.dir}/offers", status=None)
    wait_until(lambda: "127.0.0.1" in sites.vipctl("why", "local", status=None), "vipd knows the cause")
    said = sites.expose("local:3400", "local.example.com", status=1)
    assert "127.0.0.1" in said and "--grpc" not in said
    sites.vipctl("unexpose", "local.example.com")


def test_mistakes_in_the_options(sites):
    before = sites.private.vipctl("expose")
    site = "web:8080", f"--https={SHOP}"
    for words, *command in [
            ("is no network", *site, "--allow=10.0.0.0/8,office"), ("give networks", *site, "--allow="),
            ("/etc/vipd/secrets on each", *site, "--certificate=/etc/shadow"),
            ("is no name", *site, "--backend-tls=a verify none"), ("needs --backend-tls", *site, "--backend-ca=x"),
            ("for a TCP port", *site, "--proxy-protocol"),
            ("only the options", "web:8080", "--on=0.0.0.0:84", "--grpc"),
            ("to itself", f"--https={SHOP}", f"--redirect={SHOP}."), ("Usage", *site, "--redirect=a.example.com"),
            ("parts of a path", "web:8080", f"--https={SHOP}/a/../b"),
            ("more than its network", *site, "--allow=10.9.9.9/3"), ("commas", *site, "--allow=::1", "--allow=::2"),
            ("one is for IPv4", *site, "--address=10.0.0.5/24", "--address=10.0.0.6/24")]:
        assert words in sites.vipctl("expose", *command, status=2)
    assert sites.private.vipctl("expose") == before


@pytest.mark.long
def test_quiet_requests_go_on_and_unfinished_headers_do_not(sites):
    requests = {"report": "GET /slow?n=75 HTTP/1.1\r\n{}\r\n", "events": "GET /events?n=75 HTTP/1.1\r\n{}\r\n",
                "order": "POST /slow?n=75 HTTP/1.1\r\n{}Content-Length: 0\r\n\r\n",
                "upload": "POST / HTTP/1.1\r\n{}Content-Length: 2\r\n\r\na", "lazy": "GET / HTTP/1.1\r\n{}"}
    clients = {name: sites.connect() for name in requests}
    for name, s in clients.items():
        s.sendall(requests[name].format(f"Host: {SHOP}\r\nConnection: close\r\n").encode())
    assert b" 408 " in clients.pop("lazy").recv(100)
    time.sleep(66)
    clients["upload"].sendall(b"b")
    for name, s in clients.items():
        with s:
            answer = s.makefile("rb").read()
        assert b" 200 " in answer and (name != "events" or b"data: 2" in answer), name


@pytest.mark.long
def test_a_certificate_that_a_pool_lists_is_renewed(sites):
    file, host = sites.secrets / "listed.pem", "listed.example.org"
    file.write_text("".join(sites.signer.issue(host)))
    rules = [{"hostEq": name, "backend": "web"} for name in (host, "stranger.example.org")]
    (sites.cluster.dir / "pool.json").write_text(json.dumps({"name": "listed", "haproxy": {
        "frontends": [{"bindPort": 444, "protocol": "HTTPS", "certificates": ["$SECRETS/listed.pem"],
                       "linkBackend": {"map": rules}}],
        "backends": [{"name": "web", "services": [{"vip": "web:8080"}]}]}}))
    sites.vipctl("pool", "create", sites.cluster.dir / "pool.json")
    wait_problem(sites, "certificate-unfit", "stranger.example.org: no certificate of its frontend")
    chain, key = sites.signer.issue("*.example.org")
    file.write_text(chain)
    wait_until(lambda: "no private key" in str(sites.public.status()), "half a file is a problem")
    sites.seen(f"https://{host}:444/")
    file.write_text(chain + key)
    wait_until(lambda: sites.curl("https://stranger.example.org:444/").status == 200, "the new one is served")
    sites.vipctl("pool", "delete", "listed")


@pytest.mark.long
def test_a_site_changes_between_an_authority_and_a_wildcard():
    with Cluster(nodes=2) as cluster:
        sites, authority = world.Sites(cluster), Authority(cluster, 86400)
        sites.start(acme_directory=authority.url, acme_accept_terms="yes").run_app("web", 8080)
        authority.resolve(SHOP, sites.public)
        sites.vipctl("expose", "web:8080", "--https", SHOP)
        ordered = authority.certificate(sites.public, SHOP)
        sites.expose("web:8080", SHOP)
        sites.seen("/")
        sites.vipctl("expose", "web:8080", "--https", SHOP, "--certificate=auto")
        wait_until(lambda: authority.serial(sites.public, SHOP) == ordered, "it has the authority's again")


@pytest.mark.long
def test_an_address_of_each_family():
    with world.started() as sites:
        four, six = "10.0.0.100", "fd00:aa::100"
        sites.expose("web:8080", SHOP, f"--address={six}/64")
        assert f"to {four} and {six}" in sites.expose("web:8080", "blog.example.com", f"--address={six}/64",
                                                      f"--address={four}/24")
        assert sites.expose("web:8080", SHOP, f"--address={six}").startswith("unchanged")
        assert "clients use fd00:aa::100" in sites.expose("web:8080", SHOP, "--address=fd00:aa::101",
                                                          f"--address={four}", status=1)
        sites.expose("web:8080", SHOP, f"--address={six}/64", f"--address={four}")
        for at, client in (four, sites.client.address), (f"[{six}]", sites.client.address6):
            for method in BOTH:
                seen = sites.seen("/", *method, at=types.SimpleNamespace(address=at))
                assert f"x-forwarded-for: {client}" in forwarded(seen)
