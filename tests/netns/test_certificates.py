# SPDX-License-Identifier: GPL-2.0-or-later
"""Certificates that pools get from an authority by ACME: Pebble, the test server of Let's Encrypt."""
import time

import pytest
from authority import VALIDITY, Authority
from cluster import HELLOWORLD, Cluster, wait_until
from port import PORT
from prometheus import Prometheus
from public import Public, ask_haproxy, make_autocert, reloads
from test_pools import Pools, pool

HOSTS = "a.example.com", "b.example.com"
# New connections one after the other until it is stopped; then it prints how many, and what went wrong.
CLIENT = """
import signal, socket, ssl, sys, time
host, address, pause = sys.argv[1:]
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
    time.sleep(float(pause))
print(n, len(certificates))
"""


@pytest.fixture
def pools():
    with Cluster(nodes=4) as c:
        p = Pools(c)
        p.authority = Authority(c)
        c.vipd_options = {**c.vipd_options, "acme_accept_terms": "yes", "acme_directory": p.authority.url}
        p.start()
        for node in c.nodes:
            make_autocert(node, p.folder(node))
        yield p


def secure(cluster, hosts=HOSTS, **more):
    """A pool that serves these hosts by HTTPS only."""
    document = pool(cluster, port=443, **more)
    [frontend] = document["haproxy"]["frontends"]
    frontend.update(protocol="HTTPS", linkBackend={"map": [{"hostEq": h, "backend": "web"} for h in hosts]})
    return document


# Without a pause the clients take all processors for most of a minute.
@pytest.mark.quick
@pytest.mark.parametrize("pause", [0.1, pytest.param(0, marks=pytest.mark.long)])
def test_life_of_a_certificate(pools, pause):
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
        wait_until(lambda: any(line.startswith(host) and "Pebble" in line and all(n.address in line for n in both)
                               for line in pools.private.vipctl("expose", json=False).stdout.splitlines()),
                   "a node without the pool lists it")
    # Port 80 is for the authority only.
    for path in "/", "/.well-known/acme-challenge/a":
        command = ["curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", f"http://{both[0].address}{path}"]
        assert pools.client.run(command).stdout == "404"
    pools.change("update", secure(cluster, count=3))
    [late] = set(pools.public) - set(both)
    wait_until(lambda: authority.certificate(late, HOSTS[0]) == authority.certificate(both[0], HOSTS[0]), "the late one has it")
    clients = [pools.client.spawn(f"client-{n.name}", ["/usr/bin/python3", "-c", CLIENT, HOSTS[0], n.address, pause])
               for n in pools.public]
    before = authority.serial(late, HOSTS[0])
    for node in pools.public:
        wait_until(lambda: authority.certificate(node, HOSTS[0]) != before, "a new certificate", timeout=2 * VALIDITY)
    for c in clients:
        assert c.stop() == 0, c.output()
        n, certificates = map(int, c.output().split())
        assert n > 10 and certificates > 1, c.output()
    authority.pebble.kill()
    wait_until(lambda: "cannot reach the authority: Connection refused" in pools.vipctl("status", "lb").stdout,
               "status says why", timeout=2 * VALIDITY)
    for node in pools.public:
        assert authority.serial(node, HOSTS[0])


@pytest.mark.long
def test_the_name_of_haproxys_folder_stays_text():
    """The folder is named in the configuration, in a shell's command, and in the commands for maps and certificates."""
    with Cluster(nodes=2) as cluster:
        authority, host = Authority(cluster), HOSTS[0]
        public = Public(cluster, kernel="none", acme_accept_terms="yes", acme_directory=authority.url)
        public.folder = cluster.dir / r"""Bob's "a;b"(\#1)"""
        public.start()
        authority.resolve(host, public.node)
        before = public.reloads()
        cluster.deploy("/shop", app_labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host})
        wait_until(lambda: "shop" in public.get(host), "the map has the route")
        first = wait_until(lambda: authority.certificate(public.node, host), "it has a certificate", timeout=60)
        public.node.vipctl("pool", "renew", host, json=False)
        wait_until(lambda: authority.certificate(public.node, host) != first, "it has the next one")
        wait_until(lambda: ask_haproxy(public.folder / "haproxy.sock", "show ssl cert").count(host) == 1,
                   "HAProxy has dropped the first one")
        assert public.reloads() == before


@pytest.mark.long
def test_host_names_of_labels(pools, tmp_path):
    """An application gets a certificate without a reload, although another one has 100 host names that the authority refuses.
    These keep the self-signed certificate, and every node says why."""
    cluster, authority = pools.cluster, pools.authority
    assert pools.vipctl("create", "--marathon-lb").returncode == 0
    first = pools.wait_serving(3, port=443)[0]
    before = reloads(pools.folder(first))
    cluster.deploy("/evil", app_labels={
        "HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": ",".join(f"a{i}.example.com" for i in range(100))})

    def doctor_says():
        text = pools.client.vipctl("doctor", json=False).stdout
        assert "gets no new certificate" in text and "a0.example.com" in text, text
        return True
    wait_until(doctor_says, "doctor names the host", timeout=60, interval=1)
    assert authority.serial(first, "a0.example.com")
    authority.resolve("shop.example.com", first)
    begin = time.monotonic()
    cluster.deploy("/shop", app_labels={
        "HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example.com"})
    for node in pools.public:
        wait_until(lambda: authority.certificate(node, "shop.example.com"), "the application has a certificate", timeout=60)
    print(f"a certificate after {time.monotonic() - begin:.1f} s")
    # So does a service with the option host.
    authority.resolve("blog.example.com", first)
    pools.private.spawn("blog", [HELLOWORLD, "-listen", ":8080", "-say-string", "blog"])
    done = pools.private.vipctl("offer", "blog:80", "--port=8080", "--host=blog.example.com",
                                f"--dir={pools.private.dir}/offers", json=False)
    assert done.returncode == 0, done.stderr
    wait_until(lambda: authority.certificate(first, "blog.example.com"), "the service has a certificate", timeout=60)
    assert reloads(pools.folder(first)) == before
    with Prometheus(tmp_path, pools.private.netns, [f"127.0.0.1:{PORT}"]) as p:
        p.wait_scraped(1)
        assert "marathon-lb" in p.wait_alert("VipdCertificateFailing")["summary"]


@pytest.mark.long
def test_one_host_in_two_pools(pools):
    """The node that has ordered it for one pool gives it to the nodes of the other. One that cannot write it says so, and waits."""
    cluster, authority, host = pools.cluster, pools.authority, HOSTS[0]
    cluster.deploy("/web")
    pools.change("create", pool(cluster))
    [first] = pools.wait_serving(1)
    second, broken = set(pools.public) - {first}
    (pools.folder(broken) / "certificate.new").mkdir()
    authority.resolve(host, first)
    document = secure(cluster, [host])
    document["haproxy"]["frontends"][0]["bindPort"] = 444
    pools.change("update", document)
    wait_until(lambda: any((pools.folder(first) / "certificates").iterdir()), "the first pool has it", timeout=90)
    pools.change("create", secure(cluster, [host], name="other", count=3))
    wait_until(lambda: authority.certificate(second, host), "the other pool has it", timeout=15)
    wait_until(lambda: "Is a directory" in pools.vipctl("status", "other").stdout, "status says why")
    time.sleep(1)
    assert broken.vipd.output().count("another node gave") == 1
