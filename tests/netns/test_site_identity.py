# SPDX-License-Identifier: GPL-2.0-or-later
"""`vipctl why URL` tells HAProxy from another program at its port, and takes no CDN or renewal for one. It
also finds a load balancer in front that the pool does not trust."""
import pytest
from cluster import REPO, VIPCTL, listening_ports, wait_until
from sites import DAY, SHOP, Sites

FOREIGN = "Problem: another program answers at port 443 of"
FRONT = """listen front
    mode http
    bind :443 ssl crt {}
    http-request set-header X-Forwarded-Proto https
    server public {}:80
"""


@pytest.fixture
def sites(own_cluster):
    """The client's address is the public node's external one, as that of a load balancer in front would be."""
    s = Sites(own_cluster).start(external_address=own_cluster.master.address)
    s.run_app("web", 8080)
    s.expose("web:8080", SHOP)
    return s


def start_proxy(sites, node, port):
    """Its certificate is valid, and has the same names and the same issuer as HAProxy's."""
    file = node.dir / "proxy.pem"
    file.write_text("".join(sites.signer.issue("*.example.com")))
    proxy = node.spawn("proxy", [
        "/usr/bin/python3", REPO / "tests/standin/site_server.py", "proxy", node.address, port, "http", file])
    wait_until(lambda: port in listening_ports(proxy.pid), "the proxy listens")


def take_port(sites, address):
    start_proxy(sites, sites.public, 8443)
    sites.public.run("nft 'add table ip t; add chain ip t c { type nat hook prerouting priority -100; };"
                     f"add rule ip t c ip daddr {address} tcp dport 443 dnat to {sites.public.address}:8443'")


def why(sites, host=SHOP, resolves_to=None, status=0):
    etc = sites.private.dir / "etc"
    etc.mkdir(exist_ok=True)
    (etc / "nsswitch.conf").write_text("hosts: files\n")
    (etc / "hosts").write_text(f"{resolves_to or sites.public.address} {host}\n")
    done = sites.private.run([
        "unshare", "--mount", "sh", "-c", f'mount --bind {etc} /etc && exec "$@"', "sh", "env",
        f"SSL_CERT_FILE={sites.root}", VIPCTL, f"--socket={sites.private.socket}", "why", f"https://{host}/"],
        check=False, timeout=90)
    assert done.returncode == status, done.stdout
    return " ".join(done.stdout.split())


@pytest.mark.quick
def test_a_nat_rule_takes_the_port_of_a_site_that_redirects(sites):
    www = "www.example.com"
    sites.expose(None, www, "--redirect", SHOP)
    assert "gets status 308" in why(sites, www)
    take_port(sites, sites.public.address)
    assert f"{FOREIGN} {sites.public.address}" in why(sites, www, status=1)


@pytest.mark.long
def test_a_nat_rule_takes_only_the_address_in_dns(sites):
    sites.expose("web:8080", "*.example.com", "--address=10.0.0.100/24")
    for host in SHOP, "any.example.com":
        assert why(sites, host, "10.0.0.100").endswith("OK")
    take_port(sites, "10.0.0.100")
    for host in SHOP, "any.example.com":
        assert f"{FOREIGN} 10.0.0.100" in why(sites, host, "10.0.0.100", status=1)


def test_a_cdn_in_front_is_no_other_program(sites):
    start_proxy(sites, sites.client, 443)
    assert why(sites, resolves_to=sites.client.address).endswith("OK")


def test_a_load_balancer_that_is_not_trusted_makes_a_circle(sites):
    file = sites.client.dir / "front.cfg"
    file.write_text(FRONT.format(sites.secrets / "wild.pem", sites.public.address))
    front = sites.client.spawn("front", ["haproxy", "-db", "-f", file])
    wait_until(lambda: 443 in listening_ports(front.pid), "the load balancer listens")
    said = why(sites, resolves_to=sites.client.address, status=1)
    assert "redirects in a circle" in said and "vipctl expose --trusted-proxies=NETS" in said
    for verb in "updated", "unchanged":
        assert sites.vipctl("expose", f"--trusted-proxies={sites.client.address}").startswith(verb)
    assert why(sites, resolves_to=sites.client.address).endswith("OK")
    assert sites.seen("/", at=sites.client)["app"] == "web"


def ask_until_renewed(sites, host, renew):
    def reported():
        return sites.private.api("/v1/pools")[0]["instances"][0]["sites"][host]["sha256"]
    before = reported()
    renew()
    for _ in range(1000):
        is_renewed = reported() != before
        why(sites, host)
        if is_renewed:
            return
    pytest.fail("the report keeps the old certificate")


@pytest.mark.long
def test_a_renewal_is_no_other_program(sites):
    def renew():
        (sites.secrets / "new").write_text("".join(sites.signer.issue("*.example.com", until=2 * DAY)))
        (sites.secrets / "new").rename(sites.secrets / "wild.pem")
    # So many renewals make HAProxy's reloads wait, and the report is then ahead of HAProxy.
    for _ in range(8):
        ask_until_renewed(sites, SHOP, renew)
