# SPDX-License-Identifier: GPL-2.0-or-later
"""docs/operate/security.md: a host is shut out, although it stays on, and what it has left behind is undone."""
import json

from bare_hosts import FIRST_PAGE, WEBSITE, Shop
from cluster import wait_until
from reader import PATIENCE, Reader

SITE = "shop.example.com"
SITES_KEY = (f"openssl s_client -connect 10.0.0.100:443 -servername {SITE} </dev/null 2>/dev/null | "
             "openssl x509 -pubkey -noout")


def replace_key(hosts):
    old, new = hosts[0].run("tail -n 1 /etc/vipd/key").stdout, hosts[0].run("vipctl keygen").stdout
    for keys in old + new, new + old, new:
        for host in hosts:
            host.run("cat >/etc/vipd/key && systemctl reload vipd", input=keys)


def answering(client, url):
    """The hosts that answer 30 requests, of which none may fail."""
    said = client.run(f"for i in $(seq 30); do curl -sfk -m 9 --resolve {SITE}:443:10.0.0.100 {url} || exit; done")
    return {n for n in (1, 2, 3) if f"10.0.0.{n}" in said.stdout}


def test_a_compromised_host_is_shut_out():
    with Shop() as world:
        host1, host2, host3 = world.hosts
        reader, vip = Reader(world.hosts), "http://web.vip.internal:8080/"
        for part in (FIRST_PAGE, "1. "), (FIRST_PAGE, "2. "), WEBSITE:
            reader.follow(*part)
        file = host1.run(f"ls /var/lib/vipd-ingress/certificates/{SITE}*").stdout.strip()
        host3.run("vipctl pool create - && vipctl drain host2", input=json.dumps({
            "name": "backdoor", "count": 2, "haproxy": {"frontends": [{"bindPort": 8089, "miscStrs": [
                f"http-request return status 200 content-type text/plain file {file}"]}]}}))

        def leaks():
            return "PRIVATE KEY" in host3.run("curl -s -m 9 http://10.0.0.1:8089/", check=False).stdout
        wait_until(leaks, "the pool serves the site's key", PATIENCE, 1)
        leaked = host1.run(SITES_KEY).stdout

        replace_key([host1, host2])
        wait_until(lambda: [m["status"] for m in json.loads(host1.run("vipctl members --json", check=False).stdout)
                            ].count("up") == 2, "the host is no longer heard", PATIENCE, 1)
        assert answering(host1, vip) == {1, 3} and leaks(), "a new key alone is not enough"

        reader.follow("docs/operate/security.md", "A host is compromised")
        assert "backdoor" in reader.printed["vipctl pool list"][0] and "drain" in reader.printed["vipctl backends"][0]
        host3.run("systemctl restart vipd")
        for client, url in (host1, vip), (host2, vip), (world.outside, f"https://{SITE}/"):
            assert answering(client, url) <= {1, 2}
        wait_until(lambda: answering(host1, vip) == {1, 2}, "the drain is undone", PATIENCE, 1)
        assert not leaks() and host1.run(SITES_KEY).stdout != leaked
