# SPDX-License-Identifier: GPL-2.0-or-later
"""What a pool's health URL says in a split of the network, if vipd has started in that split."""
import json
import time

import pytest
from cluster import wait_until
from provider import Provider

PATIENCE = 60
pytestmark = pytest.mark.long


def status(host, path, port=80):
    url = f"http://{host.address}:{port}{path}"
    return host.run(["curl", "-s", "--noproxy", "*", "-m2", "-o", "/dev/null", "-w", "%{http_code}", url],
                    check=False).stdout


def health(host):
    return status(host, "/_haproxy_health_check", 9090)


def wait_health(host, expected):
    wait_until(lambda: health(host) == expected, f"the health URL of {host.name} answers {expected}", PATIENCE, 0.2)


def stays(host, expected, seconds=10):
    for _ in range(2 * seconds):
        assert health(host) == expected
        time.sleep(0.5)


def open_pool(provider, n_private, n_public):
    """Gives the public hosts. The first private host has the only server, and /old is a redirect."""
    first = provider.add()
    for options in [{}] * (n_private - 1) + [{"ingress_public": "yes"}] * n_public:
        provider.rent(**options).boot()
    provider.wait_members(provider.running)
    public = provider.nodes[n_private:]
    rules = {"defaultBackend": "web", "map": [{"pathBeg": "/old", "backend": "old"}]}
    (provider.dir / "pool.json").write_text(json.dumps({"name": "edge", "count": n_public, "haproxy": {
        "frontends": [{"bindPort": 80, "protocol": "HTTP", "linkBackend": rules}],
        "backends": [{"name": "web", "services": [{"vip": "web:8080"}]}, {"name": "old", "movedTo": "example.org"}]}}))
    first.vipctl("pool", "create", str(provider.dir / "pool.json"), json=False)
    for host in public:
        wait_until(lambda h=host: status(h, "/") == "200", f"{host.name} serves", PATIENCE)
    return public


def restart(*hosts):
    for host in hosts:
        host.stop_vipd()
    for host in hosts:
        host.start()


def wait_no_server(host):
    wait_until(lambda: status(host, "/") == "503", f"{host.name} has no server", PATIENCE, 0.2)


def test_it_fails_after_restarts_and_a_power_cut():
    with Provider() as provider:
        near, far = open_pool(provider, 1, 2)
        provider.part([near])
        restart(near)
        wait_health(near, "503")
        restart(near)
        stays(near, "503")
        near.power_off()
        near.boot()
        wait_health(near, "503")
        assert health(far) == "200"
        provider.merge()
        wait_health(near, "200")


@pytest.mark.parametrize("n_near, n_far, expected", [(1, 0, "200"), (2, 0, "200"), (2, 1, "503")])
def test_it_fails_only_if_a_public_host_is_beyond_the_split(n_near, n_far, expected):
    """Otherwise visitors have no better host, and these still serve the redirect."""
    with Provider() as provider:
        near = open_pool(provider, n_near, n_near + n_far)[:n_near]
        provider.part(near)
        restart(*near)
        for host in near:
            wait_no_server(host)
            wait_health(host, expected)
            assert status(host, "/old").startswith("30")
        stays(near[0], expected)


def test_a_public_host_that_was_forgotten_does_not_count():
    with Provider() as provider:
        near, gone = open_pool(provider, 2, 2)
        gone.shut_down()
        wait_until(lambda: near.view_of(gone) in ("left", "down"), "the host is off", PATIENCE)
        near.vipctl("forget", gone.address, json=False)
        wait_until(lambda: near.view_of(gone) is None, "it is forgotten")
        provider.part([near])
        restart(near)
        wait_no_server(near)
        stays(near, "200")


def test_it_passes_in_the_majority():
    with Provider() as provider:
        near, far = open_pool(provider, 4, 2)
        provider.part([provider.nodes[0], far])
        restart(*(host for host in provider.running if host not in (provider.nodes[0], far)))
        wait_no_server(near)
        stays(near, "200")


def test_hosts_that_have_shut_down_make_no_minority():
    with Provider() as provider:
        near, far = open_pool(provider, 6, 2)
        server, others, off = provider.nodes[0], provider.nodes[1:3], provider.nodes[3:6]
        for host in off:
            host.shut_down()
            provider.wait_view(host, "left", "down")
        provider.part([server])
        far.power_off()
        restart(near, *others)
        wait_no_server(near)
        stays(near, "200")
