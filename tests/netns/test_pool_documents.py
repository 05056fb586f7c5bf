# SPDX-License-Identifier: GPL-2.0-or-later
"""Documents as they are written for Edge-LB, large ones and many, with a real HAProxy. The scenarios share one cluster,
so each pool has a name and ports of its own."""
import json

import pytest
from cluster import Cluster, hello_command, wait_until
from public import Public


@pytest.fixture(scope="module")
def public():
    with Cluster(nodes=1) as c:
        p = Public(c, kernel="none")
        p.start_nodes()
        c.deploy("/shop", command=False, cmd=hello_command("$HOST", ":$PORT0 -listen :$PORT1", "shop"),
                 ports=[{"name": name, "protocol": "tcp", "labels": {}} for name in ("http", "more")])
        yield p


SHOP = {"marathon": {"serviceID": "/shop"}, "endpoint": {"portName": "http"}}


def pool(name, port, frontend=None, backend=None, **more):
    return {"name": name, "haproxy": {
        "frontends": [{"bindPort": port, "linkBackend": {"defaultBackend": "shop"}, **(frontend or {})}],
        "backends": [{"name": "shop", "services": [SHOP], **(backend or {})}]}, **more}


def submit(public, action, document):
    file = public.cluster.dir / "pool.json"
    file.write_text(json.dumps(document, indent=2))
    return public.client.vipctl("pool", action, str(file), json=False)


def put(public, documents):
    """Creates pools without waiting for each."""
    for document in documents:
        public.client.run(["curl", "-sf", "--unix-socket", public.client.socket, "-X", "PUT", "--data-binary", "@-",
                           "http://localhost/v1/pool?replaces=0"], input=json.dumps(document))


def status(public, name):
    return " ".join(public.client.vipctl("pool", "status", name, json=False).stdout.split())


def curl(public, port, *options, path="/", scheme="http"):
    """The answer with its header."""
    url = f"{scheme}://{public.node.address}:{port}{path}"
    return public.client.run(["curl", "-sik", *options, url], check=False).stdout


def at(address, port, **more):
    return {"services": [{"endpoint": {"type": "ADDRESS", "address": address, "port": port, **more}}]}


TCP = {"protocol": "TCP"}


@pytest.mark.parametrize("document, words", [
    (pool("p", 80, backend={"miscStrs": ["reqadd X-Old:\\ yes"]}), "HAProxy refuses it: "),
    (pool("p", 80, {"protocol": "HTTPS", "certificates": ["$ENVFILE/SITE"]}, environmentVariables={"SITE": "..."}),
     "write its value to /etc/vipd/secrets/FILE"),
    (pool("p", 80, {"protocol": "TLS", "certificates": ["$AUTOCERT"]}), "use HTTPS"),
    ({"pools": [pool("p", 80)]}, "V1 format"),
], ids=["obsolete line", "certificate in a variable", "TLS to HTTP", "V1"])
def test_check_refuses(public, document, words):
    done = submit(public, "check", document)
    assert done.returncode == 1 and words in done.stderr, done.stderr


def test_keys_without_effect(public):
    """They are named, and the pool runs."""
    document = pool("idle", 7020, {**TCP, "certificates": ["$AUTOCERT"]},
                    {**TCP, "services": [{"framework": {}, "marathon": {"ServiceId": "/shop"}}]},
                    cloudProvider={"aws": {}}, principal="lb", secretName="lb/key",
                    constraints="hostname:LIKE:nowhere", cuont=2)
    done = submit(public, "create", document)
    assert done.returncode == 0, done.stderr
    for key in "certificates", "framework", "cloudProvider", "principal", "secretName", "constraints", "cuont":
        assert f"{key}: has no effect" in done.stderr
    assert "ignores this placement" in done.stderr and "did you mean count?" in done.stderr
    wait_until(lambda: "shop" in public.get("any", port=7020), "it serves")


@pytest.mark.quick
def test_as_edge_lb(public):
    """Each pool has one thing that Edge-LB does in its own way."""
    cert = public.folder / "autocert.pem"
    servers = [public.node.spawn("tls", ["openssl", "s_server", "-quiet", "-www", "-accept", "7100", "-cert", cert]),
               public.node.spawn("files", ["/usr/bin/python3", "-m", "http.server", "-d", public.folder, "7101"])]
    tls = {"protocol": "TLS", **at("127.0.0.1", 7100)}
    documents = [
        pool("passes", 7030, TCP, tls),
        pool("encrypts", 7031, {"protocol": "TLS", "certificates": ["$AUTOCERT"]}, tls),
        pool("redirects", 7032, {"redirectToHttps": {}}, trustedProxies=[public.client.address]),
        pool("rewrites", 7033, backend={"rewriteHttp": {"path": {"fromPath": "/cart/", "toPath": "/"}},
                                        **at("127.0.0.1", 7101)}),
        pool("sticks", 7034, backend={"rewriteHttp": {"sticky": {"customStr": "cookie CART insert indirect"}}}),
        pool("names", 7035, {"linkBackend": {}, "miscStrs": ["use_backend shop if { path_beg /cart }"]}),
        pool("resolves", 7036,
             backend=at("shop.marathon.l4lb.thisdcos.directory", 80, miscStr="resolvers default_resolvers")),
        pool("ports", 7037, backend={"services": [SHOP, {**SHOP, "endpoint": {"portName": "more"}}, SHOP]})]
    for document in documents:
        assert submit(public, "check", document).returncode == 0, document
    put(public, documents)
    for document in documents:
        wait_until(lambda name=document["name"]: "runs" in status(public, name), "the pool runs")
    for port in 7030, 7031:
        wait_until(lambda port=port: "s_server" in curl(public, port, scheme="https"), "TLS reaches the server")
    assert " 307 " in curl(public, 7032, "-d", "x")
    wait_until(lambda: "shop" in curl(public, 7032, "-H", "X-Forwarded-Proto: https"), "a trusted proxy has ended TLS")
    assert " 307 " in public.node.run(["curl", "-si", "-H", "X-Forwarded-Proto: https", "http://127.0.0.1:7032"]).stdout
    wait_until(lambda: "global.cfg" in curl(public, 7033, path="/CART/config/"), "the path is rewritten")
    wait_until(lambda: "set-cookie: CART=" in curl(public, 7034), "the cookie is set")
    wait_until(lambda: "shop" in curl(public, 7035, path="/cart"), "the line names the backend")
    [task] = public.cluster.tasks("/shop")
    config = public.folder / "config" / "pool-ports.cfg"
    wait_until(lambda: [config.read_text().count(f":{p} ") for p in task["ports"]] == [1, 1], "each port is there once")
    for server in servers:
        server.kill()


def test_targets_that_do_not_work(public):
    """A name that does not exist, and a port where nobody listens. Another node than the pool's says so, everywhere."""
    client = public.client
    put(public, [pool("a-typo", 7040, TCP, {**TCP, **at("wbe.vip.internal", 8080)}),
                 pool("dead", 7041, backend=at("127.0.0.1", 7141))])

    def why(port):
        [found] = client.vipctl("why", f"http://{public.node.address}:{port}/", check=False)
        return found["problem"] or "ok"

    for name, port, words in [("a-typo", 7040, "the name wbe.vip.internal has no address"),
                              ("dead", 7041, "HAProxy's check of 127.0.0.1:7141 fails")]:
        def says(port=port, words=words):
            said = why(port)
            if said == "ok":
                pytest.fail("why says that it works")
            return words in said
        wait_until(says, "why names the target")
        assert words in status(public, name) and client.vipctl("pool", "status", name, json=False).returncode == 1
        assert words in next(p["problem"] for p in client.status()["pools"] if p["name"] == name)
    assert "pool a-typo: backend shop" in client.vipctl("status", json=False).stdout
    server = public.node.spawn("late", ["/usr/bin/python3", "-m", "http.server", "7141"])
    wait_until(lambda: why(7041) == "ok", "the target works")
    server.kill()


def test_a_mistake_stops_only_its_pool(public):
    """HAProxy's check passes these lines, and then it does not start. vipd has port 61420."""
    put(public, [pool("socket", 7001, {"miscStrs": ["bind /nowhere/socket"]}), pool("bystander", 7003),
                 pool("port", 7002, {"miscStrs": ["bind :61420"]})])
    wait_until(lambda: "shop" in public.get("any", port=7003), "the other pool serves")
    wait_until(lambda: "problem: HAProxy does not start" in status(public, "socket"), "the pool is blamed")
    wait_until(lambda: "port 61420: Address already in use" in status(public, "port"), "the port is named")
    wait_until(lambda: "problem" not in status(public, "bystander"), "the other pool has no problem")
    for name in "socket", "port":
        public.client.vipctl("pool", "delete", name)


@pytest.mark.parametrize("n, first", [(15, 7200), pytest.param(100, 8000, marks=pytest.mark.long)])
def test_many_pools(public, n, first):
    """They share the port of the statistics, and so its health check."""
    ports = range(first, first + n)
    put(public, [pool(f"p{port}", port) for port in ports])
    urls = [f"http://{public.node.address}:{port}/" for port in ports]
    wait_until(lambda: public.client.run(["curl", "-s", *urls], check=False).stdout.count("shop") == n,
               "all pools serve")
    assert public.get("any", "/_haproxy_health_check", port=9090) not in ("503", "000")


@pytest.mark.long
def test_thousand_backends(public):
    """With its defaults the document has more than a megabyte. `update` takes what `show` prints."""
    names = [f"team-{i * 7919 % 97}-service-{i}" for i in range(1000)]
    document = pool("large", 7010, {"linkBackend": {"map": [{"hostEq": f"{n}.example", "backend": n} for n in names]}})
    document["haproxy"]["backends"] = [
        {"name": n, "services": [{**SHOP, "marathon": {"serviceID": "/shop" if n == names[-1] else f"/{n}"}}]}
        for n in names]
    assert submit(public, "create", document).returncode == 0
    wait_until(lambda: "shop" in public.get(f"{names[-1]}.example", port=7010), "the last backend serves")
    done = submit(public, "update", public.client.vipctl("pool", "show", "large"))
    assert done.returncode == 0, done.stderr
    document["haproxy"]["backends"] += [{"name": f"b{i}"} for i in range(1001)]
    assert "a pool can have at most 2000" in submit(public, "update", document).stderr
