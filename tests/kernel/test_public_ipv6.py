# SPDX-License-Identifier: GPL-2.0-or-later
"""Hosts whose cluster uses private IPv4 addresses, and that have public IPv6 addresses on the same link."""
import socket

import pytest
from cluster import HELLOWORLD, Cluster, says, wait_until
from namespace import inside
from releases import LAST_VIPD
from waiting import Sockets


@pytest.fixture
def lan():
    with Cluster(nodes=3) as cluster:
        for node in cluster.nodes:
            node.address6 = node.address6.replace("fd00:aa", "2001:db8:1")
            node.run(f"ip -6 address flush dev eth0 scope global; ip address add {node.address6}/64 dev eth0 nodad")
            (node.dir / "services").mkdir()
        cluster.vipd_options.update(masters=None, node_address=None, node_address6=None, key_file=cluster.new_key(),
                                    contacts=cluster.nodes[0].address)
        yield cluster.nodes


def start(node, **options):
    node.start_vipd(services_dir=node.dir / "services", **options)


def offer(node, port, listen=None, more=""):
    (node.dir / "services" / f"{port}.conf").write_text(f"[s{port}]\nvip = s{port}:{port}\n{more}")
    if listen is not None:
        node.spawn(f"{node.name}-{port}", [HELLOWORLD, "-listen", f"{listen}:{port}", "-host", node.name])


def used(node, port):
    return {backend.rsplit(":", 1)[0].strip("[]") for vip, backends in node.services().items()
            if vip.endswith(f":{port}") for backend, weight in backends.items() if weight}


def resolve(node, port, kind):
    return node.run(["dig", "+short", "@127.0.0.61", kind, f"s{port}.vip.internal"]).stdout.strip()


def status(node):
    return node.vipctl("status", json=False).stdout.splitlines()[0]


@pytest.mark.quick
def test_a_name_leads_there_only_if_it_must_or_may(lan):
    client, web, spare = lan
    offer(web, 80, "")
    offer(spare, 80, "", "backup = yes\n")
    start(client), start(web), start(spare, node_address6=spare.address6)
    wait_until(lambda: len(client.services()) == 2 and all(len(b) == 2 for b in client.services().values())
               and used(client, 80) == {web.address}, "neither the public address nor the backup is in use")
    wait_until(lambda: resolve(client, 80, "A") and not resolve(client, 80, "AAAA"), "the name leads to IPv4")
    wait_until(lambda: status(client) == status(web) == "OK", "that is no problem")
    assert "node_address6" in client.vipctl("vips", json=False).stdout

    offer(web, 81, f"[{web.address6}]")
    vip = wait_until(lambda: resolve(client, 81, "AAAA") if web.address6 in used(client, 81) else None,
                     "a server with only IPv6 is in use")
    assert says(client.ask(f"[{vip}]:81")[0])["host"] == web.name
    assert status(web).startswith("OK; s81:81 has only IPv6") and "node_address6" in status(web)
    assert used(client, 80) == {web.address}

    web.stop_vipd()
    start(web, node_address6=web.address6)
    wait_until(lambda: used(client, 80) == {web.address, web.address6}, "a configured address is in use")
    wait_until(lambda: status(web) == "OK", "status has no note")


def test_another_port_of_the_name_and_another_machine_keep_ipv6(lan):
    client, web, other = lan
    offer(web, 80, "")
    offer(web, 81, f"[{web.address6}]")
    (web.dir / "services/81.conf").write_text("[six]\nvip = s80:81\n")
    offer(web, 82, more=f"address = {other.address6}\ncheck = /bin/true\n")
    start(client), start(web)
    wait_until(lambda: web.address6 in used(client, 80) & used(client, 81) and used(client, 82) == {other.address6},
               "all three are in use by IPv6")


def test_doctor_asks_for_the_family_that_a_name_has(lan):
    _, web, _ = lan
    offer(web, 81, f"[{web.address6}]")
    start(web)
    wait_until(lambda: resolve(web, 81, "AAAA") and not resolve(web, 81, "A"), "the name has only IPv6")
    assert "does not answer DNS" not in web.vipctl("doctor", json=False).stdout


def test_a_node_with_only_ipv6_uses_it(lan):
    client, web, six = lan
    six.run("ip -4 address flush dev eth0")
    offer(web, 80, "")
    start(client), start(web), start(six, contacts=web.address6)
    vip = wait_until(lambda: used(six, 80) == {web.address6} and resolve(six, 80, "AAAA"), "the name has IPv6 there")
    assert says(six.ask(f"[{vip}]:80")[0])["host"] == web.name
    wait_until(lambda: used(client, 80) == {web.address}, "the others use IPv4")
    wait_until(lambda: "node_address6" in status(web), "status names the setting")


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
def test_an_upgrade_keeps_connections_and_flows(lan):
    """The operator also removes node_address6, so new clients no longer take IPv6."""
    client, web, _ = lan
    offer(web, 80)
    offer(web, 81, more="protocol = udp\n")
    with Sockets() as sockets:
        listener = sockets.listen(web, 80)
        ends = []
        for node in client, web:
            with inside(node.netns):
                ends.append(sockets.enter_context(socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)))
            ends[-1].settimeout(10)
            command = node.vipd_command(services_dir=node.dir / "services", node_address6=node.address6)
            node.vipd = node.spawn(f"old-{node.name}", [LAST_VIPD, *command[1:]])
        ends[1].bind(("::", 81))
        wait_until(lambda: web.address6 in used(client, 80) & used(client, 81), "the last release uses IPv6")
        connection = sockets.connect(client, wait_until(lambda: resolve(client, 80, "AAAA"), "AAAA"), 80, listener)
        ends[0].connect((resolve(client, 81, "AAAA"), 81))

        def both_work():
            connection.assert_works()
            ends[0].send(b"?")
            assert ends[1].recv(1) == b"?"
        both_work()
        for node in web, client:
            node.stop_vipd()
            start(node, drain_timeout="0s")
            both_work()
        wait_until(lambda: used(client, 80) == used(client, 81) == {web.address}, "new clients take IPv4")
        client.wait_no_diff()
        both_work()
