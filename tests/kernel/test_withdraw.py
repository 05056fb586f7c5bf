# SPDX-License-Identifier: GPL-2.0-or-later
"""The unit of docs/sources/files.md stops its service, and what a name does when nobody offers it any more."""
import concurrent.futures
import re
import time

import pytest
from cluster import HELLOWORLD, REPO, VIPCTL, wait_until
from timing import in_time

NAME = "redis.vip.internal"


def unit_does(node, key):
    for line in re.findall(rf"^{key}=[-+]*(.*)", (REPO / "docs/sources/files.md").read_text(), re.M):
        line += f" --dir={node.dir}/offers" * bool(re.search("vipctl (offer|withdraw)", line))
        node.run(line.replace("/usr/bin/vipctl", f"SERVICE_RESULT=success {VIPCTL} --socket={node.socket}"))


def resolve(node):
    answer = node.run(f"dig +short +tries=1 @127.0.0.61 {NAME}").stdout.strip()
    return answer and f"{answer}:6379"


def used(node):
    return {b.rsplit(":", 1)[0] for backends in node.services().values() for b, weight in backends.items() if weight}


def start(cluster, servers):
    """Returns the options of vipd, and the VIP."""
    options = {"masters": None, "key_file": cluster.new_key(), "contacts": cluster.nodes[0].address, "ipv6": "no"}
    for n in cluster.nodes:
        n.start_vipd(offers_dir=n.dir / "offers", **options)
    for n in servers:
        n.spawn(f"server-{n.name}", [HELLOWORLD, "-listen", ":6379", "-host", n.address, "-say-string", "x"])
        unit_does(n, "ExecStartPost")
    for n in cluster.nodes:
        wait_until(lambda n=n: used(n) == {s.address for s in servers}, f"{n.name} uses all servers")
    return options, wait_until(lambda: resolve(cluster.nodes[-1]), "the name resolves")


def hold_connection(node, vip):
    load = node.load(vip, connections=0, streams=1, no_reconnect=True)
    wait_until(lambda: sum(node.connections(f"tcp {vip}").values()) == 1, "a connection is open")
    return load


@pytest.mark.quick
@pytest.mark.cluster(nodes=2)
def test_the_only_instance_stops_at_once_and_its_name_stays(cluster):
    server, client = cluster.nodes
    options, vip = start(cluster, [server])
    load = hold_connection(client, vip)
    began = time.monotonic()
    unit_does(server, "ExecStop")
    took = time.monotonic() - began
    assert took < 25, "it does not wait for the open connection"
    load.stop()
    wait_until(lambda: client.services() == {f"tcp {vip}": {}}, "the VIP has no destination")
    # The server still listens, so a connection to the VIP of its own host must not reach its port.
    for n in cluster.nodes:
        assert resolve(n) == vip and n.connect_error(vip) == "refused"
    assert "lost its last offer" in client.status()["summary"]
    client.restart_vipd(**options)
    wait_until(lambda: client.status()["sources"][0]["state"] == "complete", "the client knows that nobody offers it")
    assert resolve(client) == vip and client.connect_error(vip) == "refused"
    unit_does(server, "ExecStartPost")
    wait_until(lambda: client.connect_error(vip) is None, "it is back")
    assert server.api("/v1/drains") == []
    in_time(took, 2, "the unit may stop the only instance")


@pytest.mark.cluster(nodes=3)
def test_vip_shows_the_clients_of_other_hosts_and_the_last_withdraw_warns(cluster):
    first, last, client = cluster.nodes
    _, vip = start(cluster, [first, last])
    assert "no host has a connection" in last.vipctl("vip", "redis", json=False).stdout
    assert "warning" not in last.vipctl("withdraw", "red:6379", f"--dir={last.dir}/offers", json=False).stderr
    loads = [hold_connection(node, vip) for node in (client, first)]
    clients = last.vipctl("vip", "redis")[0]["clients"]
    assert [(h["address"], h["active"]) for h in clients["hosts"]] == [(first.address, 1), (client.address, 1)]
    assert clients["not_counted"] == clients["sites"] == []
    line = f"{clients['hosts'][1]['host']}: 1 open connection"
    shown = last.vipctl("vip", "redis", json=False).stdout
    assert line in shown and "only the connections from this host" in shown
    assert "only from this host" in last.vipctl("top", "--once", json=False).stdout

    done = first.vipctl("withdraw", "redis:6379", f"--dir={first.dir}/offers", json=False)
    assert done.returncode == 0 and "warning" not in done.stderr
    wait_until(lambda: used(last) == {last.address}, "one offer is left")
    first.stop_vipd()
    assert [h["address"] for h in last.vipctl("vip", "redis")[0]["clients"]["not_counted"]] == [first.address]
    done = last.vipctl("withdraw", "redis:6379", f"--dir={last.dir}/offers", json=False)
    assert done.returncode == 0 and "still in use" in done.stderr and line in done.stderr
    for load in loads:
        load.stop()


@pytest.mark.cluster(nodes=3)
def test_one_of_two_instances_waits_for_its_connections(cluster):
    *servers, client = cluster.nodes
    _, vip = start(cluster, servers)
    load = hold_connection(client, vip)
    [busy] = [s for s in servers if client.connections(f"tcp {vip}")[f"{s.address}:6379"]]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        stopping = pool.submit(unit_does, busy, "ExecStop")
        wait_until(lambda: busy.address not in used(client), "new connections go to the other one")
        assert not concurrent.futures.wait([stopping], 5).done
        assert load.stop()["failures"]["total"] == 0
        stopping.result(20)
    unit_does(busy, "ExecStartPost")
    wait_until(lambda: len(used(client)) == 2, "it is back, and not drained", 10)


@pytest.mark.cluster(nodes=3)
def test_no_node_vouches_for_a_backend_with_closing_connections(cluster):
    """IPVS does not count a half-closed connection as active, although its request may be under way."""
    def is_counted():
        return [d["counted"] for d in server.api("/v1/drains")] == [True]

    *servers, client = cluster.nodes
    server, (_, vip) = servers[0], start(cluster, servers)
    server.vipctl("drain")
    wait_until(is_counted, "all have counted for the idle backend")
    server.vipctl("undrain")
    wait_until(lambda: server.address in str(client.ask(vip, 4)), "it has served")
    server.vipctl("drain")
    time.sleep(1)
    assert not is_counted()


@pytest.mark.long
@pytest.mark.cluster(nodes=1)
def test_after_a_minute_the_name_and_its_vip_go(cluster):
    [node] = cluster.nodes
    _, vip = start(cluster, [node])
    began = time.monotonic()
    unit_does(node, "ExecStop")
    wait_until(lambda: not resolve(node), "the name goes", 90, 1)
    assert time.monotonic() - began > 59
    assert "NXDOMAIN" in node.run(f"dig @127.0.0.61 {NAME}").stdout
    wait_until(lambda: not node.services(), "the VIP goes")
    wait_until(lambda: NAME not in (node.dir / "names").read_text(), "a restart would not bring it back")
