# SPDX-License-Identifier: GPL-2.0-or-later
"""Hosts without a Mesos master offer a service: real connections through real kernels, and one host dies."""
import time

import pytest
from cluster import HELLOWORLD, says, wait_until
from timing import in_time

REDIS = "[redis]\nvip = redis:6379\nport = 8080\n"


def curl_by_name(node):
    """As a program on a host whose resolver asks vipd."""
    resolver = node.dir / "resolv.conf"
    resolver.write_text("nameserver 127.0.0.61\n")
    return node.run(f"unshare --mount sh -c 'mount --bind {resolver} /etc/resolv.conf && "
                    "curl -sS --max-time 10 http://redis.vip.internal:6379/'").stdout


def used(node):
    """{address: weight} of the one VIP in this kernel."""
    return {b.rsplit(":", 1)[0]: w for backends in node.services().values() for b, w in backends.items()}


@pytest.mark.quick
@pytest.mark.cluster(nodes=3)
def test_one_host_of_three_dies(cluster):
    one, two, client = cluster.nodes
    key = cluster.new_key()
    for n in cluster.nodes:
        (n.dir / "services").mkdir()
        n.start_vipd(masters=None, key_file=key, contacts=one.address, ipv6="no",
                     services_dir=n.dir / "services", offers_dir=n.dir / "offers")
    cluster.wait_members(cluster.nodes)
    try:
        for n in (one, two):
            n.spawn(f"server-{n.name}", [HELLOWORLD, "-listen", ":8080", "-host", n.address, "-say-string", "x"])
            (n.dir / "services" / "redis.conf").write_text(REDIS)
        for n in cluster.nodes:
            wait_until(lambda n=n: used(n) == {one.address: 1, two.address: 1}, f"{n.name} uses both")
        address = client.run("dig +short @127.0.0.61 redis.vip.internal").stdout.strip()
        vip = f"{address}:6379"
        for n in cluster.nodes:
            assert "x" in curl_by_name(n)
        assert {says(a)["host"] for a in client.ask(vip, 8)} == {one.address, two.address}
        load = client.load(vip, connections=0, new=40, timeout=1, may_lose=True)
        time.sleep(1)
        when = cluster.cut(one)
        wait_until(lambda: not used(client).get(one.address), "the dead host gets nothing", 15, 0.02)
        took = time.monotonic() - when
        time.sleep(1)
        report = load.stop()
        print(f"out after {took:.2f} s; {report['failures']}")
        assert report["failures"]["total"] < 40 * (took + 1)
        after = client.load(vip, connections=0, new=40, duration=1).wait()
        assert after["failures"]["total"] == 0
        in_time(took, 5, "a dead host is out")
    finally:
        cluster.mend(one)


def test_a_check_does_not_take_the_port_of_a_connection_to_the_vip(cluster):
    """IPVS remembers that one for two minutes, and would take the backend's answers to the check for its own."""
    node = cluster.nodes[0]
    file, service = node.dir / "checked" / "web.conf", "[web]\nvip = 1.2.3.7:80\nport = 8080\n"
    file.parent.mkdir()
    file.write_text(service)
    node.spawn("web", [HELLOWORLD, "-listen", ":8080", "-host", node.address, "-say-string", "web"])
    node.start_vipd(masters=None, services_dir=file.parent)
    wait_until(lambda: node.connect_error("1.2.3.7:80") is None, "the VIP works")
    ports = node.run("sysctl -n net.ipv4.ip_local_port_range").stdout.strip()
    try:
        node.run("sysctl -qw net.ipv4.ip_local_port_range='20000 20003'")
        assert [node.connect_error("1.2.3.7:80") for _ in range(4)] == [None] * 4
        # As a new service, whose first result is logged.
        file.write_text(f"{service.replace('[web]', '[new]')}check = tcp\n")
        wait_until(lambda: "service new: " in node.vipd.output(), "the check has its first result")
        assert node.vipd.output().split("service new: ")[1].startswith("healthy")
    finally:
        node.run(["sysctl", "-qw", f"net.ipv4.ip_local_port_range={ports}"])


def test_an_unprivileged_container_only_offers_services(cluster):
    container, client = cluster.nodes
    unprivileged = ["unshare", "--map-root-user"]
    (container.dir / "offered").mkdir()
    (container.dir / "offered/web.conf").write_text("[web]\nvip = 1.2.3.8:80\nport = 8080\n")
    options = {"masters": None, "key_file": cluster.new_key(), "contacts": client.address}
    done = container.run([*unprivileged, *container.vipd_command(**options)], check=False)
    assert done.stderr.count("unprivileged container") == 1 and "kernel = none" in done.stderr
    assert done.returncode == 2, "after any other failure, systemd starts it again"
    done = container.run(["setpriv", "--bounding-set=-net_admin", *container.vipd_command(**options)], check=False)
    assert done.returncode == 1 and "unprivileged container" not in done.stderr

    container.spawn("web", [HELLOWORLD, "-listen", ":8080", "-host", container.address, "-say-string", "web"])
    client.start_vipd(**options)
    container.start_vipd(under=unprivileged, kernel="none", services_dir=container.dir / "offered", **options)
    wait_until(lambda: used(client).get(container.address) and client.ask("1.2.3.8:80"), "the VIP answers")
