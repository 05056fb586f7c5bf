# SPDX-License-Identifier: GPL-2.0-or-later
"""A pool's own address, which moves between the nodes that run the pool. Clients are in the same network and follow ARP."""
import contextlib
import http.client
import json
import signal
import socket
import subprocess
import time

import pytest
from cluster import HELLOWORLD, VIPCTL, Cluster, says, wait_until
from namespace import inside
from public import make_autocert, reloads, start_haproxy
from releases import LAST_VIPD
from test_pools import pool, pools  # noqa: F401 (a fixture)
from timing import in_time, unless_stalled

ADDRESS, ADDRESS6 = "10.0.0.50", "fd00:aa::50"


def holders(pools, address=ADDRESS):
    """The nodes whose kernel has the address."""
    return [n for n in pools.cluster.nodes if f" {address}/" in n.run("ip -o address").stdout]


def wait_holder(pools, *excluded, address=ADDRESS):
    def one():
        found = holders(pools, address)
        assert len(found) == 1 and found[0] not in excluded, found
        return found
    return wait_until(one, f"one node has {address}")[0]


def answers(pools, address=ADDRESS):
    """Not from a task, which may be on a dead node."""
    command = ["curl", "-gsf", "-o", "/dev/null", "--connect-timeout", "0.1", f"http://{address}:9090/_haproxy_health_check"]
    return pools.client.run(command, check=False).returncode == 0


def wait_answer(pools, address=ADDRESS):
    wait_until(lambda: answers(pools, address), f"{address} answers", interval=0.01)


def replace_holder(pools):
    """Its cable is cut, until another node answers."""
    first = wait_holder(pools)
    wait_until(lambda: f"{first.address} has the address {ADDRESS}" in pools.vipctl("status", "lb").stdout, "status names the node")
    when = pools.cluster.cut(first)
    wait_answer(pools)
    took = time.monotonic() - when
    print(f"answers after {took:.2f} s")
    pools.cluster.mend(first)
    assert took > 2, "it has waited for the pause time, which dead_confirm shortens here"
    in_time(took, 4, "the address moves")
    pools.cluster.wait_members()
    wait_holder(pools)


@pytest.mark.quick
def test_dead_node(pools):
    """The next node has the address after the pause time, also if it did not run the pool yet."""
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", pool(cluster, count=2, address=f"{ADDRESS}/24"))
    wait_answer(pools)
    replace_holder(pools)
    pools.change("update", pool(cluster, count=1, address=ADDRESS))
    pools.wait_serving(1)
    replace_holder(pools)
    assert pools.vipctl("delete", "lb").returncode == 0
    wait_until(lambda: not holders(pools), "no node has the address")


def test_halves(pools):
    """Nodes that cannot talk to each other, but are in one network, do not both take the address. When its node dies, another one
    takes it."""
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", pool(cluster, count=3, address=ADDRESS))
    pools.wait_serving(3)
    first = wait_holder(pools)
    cluster.close_port(61420, [first])
    # Only the next node in the order tries, and the nodes' random ids decide which that is.
    wait_said(pools, f" cannot take it: a node that is cut off still has it: {first.address}", "pool", "status", "lb")
    end = time.monotonic() + 2
    while time.monotonic() < end:
        assert holders(pools) == [first] and answers(pools)
    cluster.cut(first)
    wait_answer(pools)
    # Both are back, and both have it. One gives it up.
    cluster.open_port()
    cluster.mend(first)
    cluster.wait_members()
    wait_holder(pools)
    wait_answer(pools)


def test_vipd_restarts(pools):
    """A vipd that is killed or stopped, and is back soon, changes nothing. Without a vipd the node loses the address."""
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", pool(cluster, count=2, address=ADDRESS))
    first = wait_holder(pools)
    wait_answer(pools)
    load = pools.client.load(f"{ADDRESS}:80", connections=4, rate=500, new=20)
    first.kill_vipd()
    pools.start_vipd(first)
    cluster.wait_members()
    first.stop_vipd()
    pools.start_vipd(first)
    cluster.wait_members()
    time.sleep(6)
    report = load.stop()
    assert report["failures"]["total"] == 0 and holders(pools) == [first], report
    first.stop_vipd()
    wait_holder(pools, first)
    wait_answer(pools)


def both_families(cluster, address=ADDRESS, address6=ADDRESS6):
    document = pool(cluster, count=2, address=address, address6=address6)
    frontends = document["haproxy"]["frontends"]
    frontends.append({**frontends[0], "bindAddress": "::"})
    return document


def wait_said(pools, words, *command):
    def says_it():
        said = " ".join(pools.client.vipctl(*command, json=False).stdout.split())
        assert words in said, said
        return True
    wait_until(says_it, f"vipctl {command} says: {words}")


def problems(node):
    return {p["id"] for p in node.status()["problems"]["list"]}


@pytest.mark.long
def test_two_families(pools):
    """One node has both addresses. Trouble with the second one does not cost the first."""
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", both_families(cluster, address6=pools.private.address6), "is the address of a node")
    # The client is a member, so it only answers for the address, as if another machine had it.
    pools.client.run("sysctl -w net.ipv6.conf.eth0.forwarding=1 net.ipv6.conf.eth0.proxy_ndp=1 net.ipv6.neigh.eth0.proxy_delay=0")
    pools.client.run(f"ip neighbour add proxy {ADDRESS6} dev eth0")
    pools.change("create", both_families(cluster))
    first = wait_holder(pools)
    wait_said(pools, f"No node has the address {ADDRESS6}. {first.address} cannot take it: another machine", "pool", "status", "lb")
    assert "pool-address" in problems(first) and holders(pools) == [first] and answers(pools)
    pools.client.run(f"ip neighbour del proxy {ADDRESS6} dev eth0")
    for command in ("pool", "status", "lb"), ("pool", "endpoints", "lb"), ("why", "--all", f"[{ADDRESS6}]:80"), ("why", "--all", "http://a.example"):
        wait_said(pools, f"{first.address} has the address {ADDRESS6}", *command)
    wait_said(pools, f"80 {ADDRESS} -", "pool", "endpoints", "lb")
    assert "pool-address" not in problems(first)
    pools.change("create", {"name": "other", "address": ADDRESS6, "haproxy": {}}, "pool lb has")

    # A link that goes down loses all its addresses of IPv6. The host's own comes back a moment later.
    first.run("ip -batch -", input="link set eth0 down\nlink set eth0 up\n")
    time.sleep(0.3)
    first.run(f"ip address add {first.address6}/64 dev eth0 nodad")
    began = time.monotonic()
    first = wait_holder(pools, address=ADDRESS6)
    in_time(time.monotonic() - began, 1, "the address is back")

    pools.wait_serving(2)
    cluster.cut(first)
    wait_until(lambda: pools.client.connect_error(f"[{ADDRESS6}]:80") is None, "another node has the address of IPv6")
    cluster.mend(first)
    assert wait_holder(pools, first) == wait_holder(pools, first, address=ADDRESS6)


class Hosts:
    """Public nodes that also have the servers of a VIP. The first has the primary. Clients are on a machine without vipd."""
    POOL = "expose-10-0-0-50"

    def __init__(self, cluster, old=()):
        self.cluster, self.client, self.key, self.old = cluster, cluster.master, cluster.new_key(), old
        self.servers, self.haproxies = {}, {}
        for node in cluster.nodes:
            (node.dir / "ingress").mkdir()
            make_autocert(node, node.dir / "ingress")
            check = "/usr/bin/true" if node is cluster.nodes[0] else "/usr/bin/false"
            (node.dir / "db.conf").write_text(f"[db]\nvip = db:8080\nprimary = yes\ncheck = {check}\n")
            self.start_vipd(node)
        cluster.wait_members(cluster.nodes)

    def start_vipd(self, node, *wrapper):
        options = {"kernel": "none", "masters": None, "key_file": self.key, "contacts": self.cluster.nodes[0].address,
                   "services_dir": node.dir, "ingress_role": "slave_public", "ingress_dir": node.dir / "ingress"}
        program, *arguments = node.vipd_command(**options)
        node.vipd = node.spawn(f"vipd-{node.name}", [*wrapper, LAST_VIPD if node in self.old else program, *arguments])
        node.vipd.wait_listening(node.socket)

    def start_haproxy(self, node):
        self.haproxies[node] = start_haproxy(node, node.dir / "ingress")

    def listen(self, node, address, port=8080):
        if (node, port) in self.servers:
            self.servers[node, port].kill()
        self.servers[node, port] = node.spawn(f"db-{node.name}-{port}", [
            HELLOWORLD, "-listen", f"{address}:{port}", "-host", node.name, "-say-string", "x"])
        wait_until(lambda: f" {address}:{port} " in node.run("ss -ltn").stdout, f"{node.name} listens at {address}:{port}")

    def expose(self, port=8080):
        """It does not wait for nodes that fail."""
        node = self.cluster.nodes[0]
        return node.spawn(f"expose-{port}", [VIPCTL, f"--socket={node.socket}", "expose", f"db:{port}", f"--address={ADDRESS}/24"])

    def wait_told(self, words, port=8080):
        for command in ("pool", "status", self.POOL), ("status",), ("why", "--all", f"{ADDRESS}:{port}"):
            def tells(command=command):
                said = " ".join(self.cluster.nodes[0].vipctl(*command, json=False).stdout.split())
                assert words in said, said
                return True
            wait_until(tells, f"vipctl {command} names the cure")

    def wait_states(self, *states):
        def agree():
            said = self.cluster.nodes[0].api("/v1/pools")
            now = {i["address"]: i["state"] for p in said for i in p["instances"]}
            assert tuple(now.get(n.address) for n in self.cluster.nodes) == states, said
            return True
        wait_until(agree, f"the pool's states are {states}")

    def wait_served_by(self, node):
        wait_until(lambda: holders(self) == [node], f"only {node.name} has the address")

        def primary_answers():
            done = self.client.run(["curl", "-sf", "-m", "1", f"http://{ADDRESS}:8080/"], check=False)
            return done.returncode == 0 and says(done.stdout)
        assert wait_until(primary_answers, "a server answers")["host"] == self.cluster.nodes[0].name

    def logged(self, words):
        return sum(n.vipd.output().count(words) for n in self.cluster.nodes)


def serving(cluster, **options):
    """All nodes run a pool with the address."""
    hosts = Hosts(cluster, **options)
    for node in cluster.nodes:
        hosts.listen(node, node.address)
    for node in cluster.nodes:
        hosts.start_haproxy(node)
    hosts.expose()
    hosts.wait_states(*["runs"] * len(cluster.nodes))
    return hosts


def has_clients(node):
    return any(i.get("clients_since") for p in node.api("/v1/pools") for i in p["instances"] if i["address"] == node.address)


def health_load(pools):
    return pools.client.load(f"{ADDRESS}:9090", connections=4, rate=200, new=20, path="/_haproxy_health_check")


@contextlib.contextmanager
def away(pools, node, how):
    cluster = pools.cluster
    if how == "split":  # It has company, so it goes on judging the others.
        cluster.part([node, pools.private])
    elif how == "alone":
        cluster.part([node])
    else:
        cluster.cut(node)
    if how == "pause":
        node.vipd.send(signal.SIGSTOP)
    elif how == "reboot":
        node.kill_vipd()
        node.run(f"ip address del {ADDRESS}/32 dev eth0")
    try:
        yield
    finally:
        cluster.merge() if how in ("split", "alone") else cluster.mend(node)
        if how == "pause":
            node.vipd.send(signal.SIGCONT)
        elif how == "reboot":
            pools.start_vipd(node)


@pytest.mark.parametrize("how, times, seconds", [("cable", 2, 0.3), *(
    pytest.param(how, 3, 11, marks=pytest.mark.long) for how in ("cable", "alone", "split", "pause", "reboot"))])
def test_the_node_that_took_over_keeps_the_address(pools, how, times, seconds):
    """Of two times, one is that of the node with the better rank. In 11 s each node would announce what it has."""
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", pool(cluster, count=2, address=ADDRESS))
    pools.wait_serving(2)
    for _ in range(times):
        first = wait_holder(pools)
        load = health_load(pools)
        wait_until(lambda: has_clients(first), "the holder has seen a client")
        load.stop()
        with away(pools, first, how):
            wait_answer(pools)
            [second] = set(holders(pools)) - {first}
            load = health_load(pools)
            wait_until(lambda: has_clients(second), "the next holder has seen a client")
            time.sleep(seconds // 4)
        cluster.wait_members()
        assert wait_holder(pools) == second
        time.sleep(seconds)
        report = load.stop()
        assert report["failures"]["total"] == 0 and holders(pools) == [second], report


@contextlib.contextmanager
def undisturbed_clients(pools):
    """Gives the standby of a busy pool. Afterwards the holder must be the same, and no request may have failed."""
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", pool(cluster, count=2, address=ADDRESS))
    [standby] = set(pools.wait_serving(2)) - {first := wait_holder(pools)}
    wait_answer(pools)
    load = health_load(pools)
    wait_until(lambda: has_clients(first), "the holder has seen a client")
    yield standby
    cluster.wait_members()
    assert wait_holder(pools) == first
    report = load.stop()
    assert report["failures"]["total"] == 0, report


@pytest.mark.parametrize("seconds", [0, pytest.param(9, marks=pytest.mark.long)])
def test_a_standby_that_was_split_off_leaves_the_clients_alone(pools, seconds):
    """It takes the address, because nobody answers for it there. After 10 s it would announce that again."""
    with undisturbed_clients(pools) as standby, away(pools, standby, "split"):
        wait_until(lambda: standby in holders(pools), "the standby takes the address")
        time.sleep(1 + seconds)


def wait_arp(node, sender):
    """Until the node sends a request for the address. From the address itself, that is an announcement."""
    with inside(node.netns), socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3)) as s:
        s.settimeout(30)

        def is_it():
            packet, (_, protocol, kind, *_) = s.recvfrom(28)
            return (protocol, kind, packet[14:18], packet[24:]) == (
                0x806, socket.PACKET_OUTGOING, socket.inet_aton(sender), socket.inet_aton(ADDRESS))
        wait_until(is_it, f"a request from {sender}", 30, 0)


@contextlib.contextmanager
def overlay_apart(pools, part):
    """Not close_port(): the nodes within each part must still hear each other."""
    others = ", ".join(n.address for n in pools.cluster.every_node if n not in part)
    for node in part:
        node.run("nft -f -", input=f"""table ip apart {{ chain in {{
            type filter hook input priority 0; ip saddr {{ {others} }} th dport 61420 drop
            ip saddr {{ {others} }} th sport 61420 drop; }}; }}""")
    try:
        yield
    finally:
        for node in part:
            node.run("nft delete table ip apart")


@pytest.mark.long
def test_it_leaves_them_alone_if_the_split_ends_after_its_first_announcement(pools):
    with undisturbed_clients(pools) as standby:
        with away(pools, standby, "split"):
            wait_arp(standby, ADDRESS)
        time.sleep(1)


@pytest.mark.long
def test_a_standby_also_leaves_the_clients_of_an_ipv6_address_alone(pools):
    pools.cluster.deploy("/web")
    description = pool(pools.cluster, count=2, address=ADDRESS6)
    frontends = description["haproxy"]["frontends"]
    frontends.append({**frontends[0], "bindAddress": "::", "bindPort": 81})
    pools.change("create", description)
    [standby] = set(pools.wait_serving(2)) - {wait_holder(pools, address=ADDRESS6)}
    time.sleep(4)  # until the holder has made its own announcements
    with inside(pools.client.netns):
        socket.create_connection((ADDRESS6, 81), 5).close()

    def neighbour():
        return pools.client.run(f"ip neighbour show {ADDRESS6}").stdout.split()[4]

    before = neighbour()
    with overlay_apart(pools, (standby, pools.private)):
        with away(pools, standby, "split"):
            wait_until(lambda: f"has the address {ADDRESS6}" in standby.vipd.output(), "it takes it", interval=0.01)
            time.sleep(0.05)
        time.sleep(2)
        assert neighbour() == before


@pytest.mark.long
def test_it_asks_until_just_before_its_first_announcement(pools):
    """For ARP, the split ends after the standby's third question."""
    with undisturbed_clients(pools) as standby:
        [holder] = holders(pools)
        holder.run("nft -f -", input=f"""table arp late {{ chain in {{ type filter hook input priority 0
            arp saddr ip {standby.address} arp daddr ip {ADDRESS} numgen inc mod 1000000 < 3 drop; }}; }}""")
        try:
            with overlay_apart(pools, (standby, pools.private)):
                wait_until(lambda: standby in holders(pools) or "another machine has it" in standby.vipd.output(),
                           "the standby has asked")
                assert holders(pools) == [holder]
        finally:
            holder.run("nft delete table arp late")


@pytest.mark.long
@pytest.mark.parametrize("while_it_asks", [False, True])
def test_it_also_leaves_them_alone_before_it_has_heard_the_others(pools, while_it_asks):
    """The network heals before the overlay does. Here that takes as long as from one announcement to the next."""
    with undisturbed_clients(pools) as standby, contextlib.ExitStack() as stack:
        with away(pools, standby, "split"):
            wait_until(lambda: standby in holders(pools), "the standby takes the address")
            stack.enter_context(overlay_apart(pools, (standby, pools.private)))
            time.sleep(6 if while_it_asks else 2)
            if while_it_asks:
                wait_arp(standby, standby.address)
        time.sleep(12)


@pytest.mark.long
@pytest.mark.parametrize("sends", [False, True])
def test_a_former_holder_takes_no_clients_before_it_has_heard_the_others(pools, sends):
    """It may still send to its old clients. Its kernel's ARP requests for them must not name the address."""
    with undisturbed_clients(pools):
        first = wait_holder(pools)
    with contextlib.ExitStack() as stack:
        with away(pools, first, "split"):
            wait_answer(pools)
            stack.enter_context(overlay_apart(pools, (first, pools.private)))
            load = health_load(pools)
            time.sleep(1)
        with inside(first.netns), socket.socket(type=socket.SOCK_DGRAM) as s:
            s.bind((ADDRESS, 0))
            for _ in range(5 * sends):
                first.run("ip neighbour flush all")
                s.sendto(b"late", (pools.client.address, 9))
                time.sleep(0.3)
        time.sleep(1 if sends else 12)
    pools.cluster.wait_members()
    wait_holder(pools, first)
    report = load.stop()
    assert report["failures"]["total"] == 0, report


@pytest.mark.long
@pytest.mark.parametrize("gateway_answers", [False, True])
def test_the_last_node_takes_the_address_if_its_gateway_answers(pools, gateway_answers):
    cluster = pools.cluster
    cluster.deploy("/web")
    pools.change("create", pool(cluster, count=2, address=ADDRESS))
    [last] = set(pools.wait_serving(2)) - {first := wait_holder(pools)}
    wait_answer(pools)
    last.run(f"ip route replace default via {pools.client.address if gateway_answers else '10.0.0.253'}")
    try:
        with overlay_apart(pools, [last]):
            wait_until(lambda: "this node is cut off" in last.vipd.output(), "it has lost all others")
            time.sleep(4)
            assert holders(pools) == [first]
            for node in set(pools.public) - {last}:
                cluster.cut(node)
            if gateway_answers:
                wait_answer(pools)
            else:
                time.sleep(5)
            assert (last in holders(pools)) == gateway_answers
    finally:
        last.run("ip route replace default via 10.0.0.254")
        for node in pools.public:
            cluster.mend(node)
    cluster.wait_members()
    wait_holder(pools)
    wait_answer(pools)


@pytest.mark.parametrize("sysctls, value", [("yes", "2"), ("no", "0")])
def test_arp_announce_follows_the_setting(sysctls, value):
    with Cluster(nodes=1) as cluster:
        cluster.vipd_options["sysctls"] = sysctls
        cluster.nodes[0].run("echo 0 >/proc/sys/net/ipv4/conf/eth0/arp_announce")
        hosts = serving(cluster)
        hosts.wait_served_by(cluster.nodes[0])
        assert cluster.nodes[0].run("cat /proc/sys/net/ipv4/conf/eth0/arp_announce").stdout.strip() == value


@pytest.mark.parametrize("holder_is_drained", [pytest.param(False, marks=pytest.mark.long), True])
def test_a_drained_node_is_better_than_one_that_shuts_down(holder_is_drained):
    with Cluster(nodes=3) as cluster:
        hosts, public = Hosts(cluster), cluster.nodes[1:]
        for node in cluster.nodes:
            hosts.listen(node, node.address)
        for node in public:
            hosts.start_haproxy(node)
        hosts.expose()
        hosts.wait_states("failed", "runs", "runs")
        first = wait_holder(hosts)
        [other] = [n for n in public if n is not first]
        for node in [other] + [first] * holder_is_drained:
            node.vipctl("drain", json=False)
        time.sleep(2)
        first = wait_holder(hosts)  # after two drains at once, it can be either
        since = time.monotonic()
        said = first.vipctl("goodbye", json=False).stdout
        other = wait_holder(hosts, first)
        with unless_stalled(since):
            assert "No other node" not in said
        hosts.wait_served_by(other)


@pytest.mark.parametrize("how", ["drain", "split"])
def test_a_former_holder_ends_its_connections(how):
    """Else a server keeps their locks, or hands a job to a client that is gone."""
    if subprocess.run(["zgrep", "-q", "^# CONFIG_INET_DIAG_DESTROY", "/proc/config.gz"]).returncode == 0:
        pytest.skip("this kernel cannot end the sockets of another program")
    with Cluster(nodes=3) as cluster:
        hosts, (server, *public) = Hosts(cluster), cluster.nodes
        for node in cluster.nodes:
            hosts.listen(node, node.address)
        for node in public:
            hosts.start_haproxy(node)
        hosts.expose()
        hosts.wait_states("failed", "runs", "runs")
        first = wait_holder(hosts)
        hosts.wait_served_by(first)
        with inside(hosts.client.netns):
            client = socket.create_connection((ADDRESS, 8080), 10)
        with client:
            client.sendall(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
            assert b" host " in client.recv(999)
            if how == "drain":
                first.vipctl("drain", json=False)
                with pytest.raises(ConnectionResetError):
                    client.recv(1)
            else:
                cluster.cut(first)
                wait_answer(hosts)
                cluster.mend(first)
            wait_holder(hosts, first)
            wait_until(lambda: not server.run("ss -Htn state established sport = :8080").stdout, "the server is rid of it")


def test_a_removed_address_is_put_back():
    with Cluster(nodes=2) as cluster:
        hosts = serving(cluster)
        node = wait_holder(hosts)
        own = f"address replace {node.address}/24 dev eth0\n"
        for change in (f"address del {ADDRESS}/32 dev eth0\n", f"address flush dev eth0\n{own}",
                       "link set eth0 down\nlink set eth0 up\n", f"address del {ADDRESS}/32 dev eth0\n"):
            node.run("ip -4 -batch -", input=change)
            began = time.monotonic()
            wait_until(lambda: holders(hosts), "a node has the address", interval=0.01)
            in_time(time.monotonic() - began, 1, "the address is back")
            hosts.wait_served_by(wait_holder(hosts))
            with unless_stalled(since=began):  # a node that is silent for long loses it
                assert holders(hosts) == [node] and hosts.logged("no longer has the address") == 0


def test_no_node_takes_an_address_that_it_cannot_serve():
    with Cluster(nodes=2) as cluster:
        hosts, (primary, standby) = Hosts(cluster), cluster.nodes
        for node in cluster.nodes:
            hosts.listen(node, "0.0.0.0")
        hosts.expose()
        hosts.wait_states("failed", "failed")
        hosts.wait_told("let that program listen only at the node's own addresses")
        for node in cluster.nodes:
            hosts.listen(node, node.address)
        hosts.wait_told("systemctl start vipd-ingress")
        assert holders(hosts) == [] and hosts.logged("this node has the address") == 0
        hosts.start_haproxy(standby)
        hosts.wait_served_by(standby)


def test_a_node_without_haproxy_does_not_take_the_address():
    with Cluster(nodes=1) as cluster:
        hosts, [node] = Hosts(cluster), cluster.nodes
        node.stop_vipd()
        hosts.start_vipd(node, "env", "PATH=/nonexistent")
        hosts.listen(node, node.address)
        hosts.expose()
        hosts.wait_told("HAProxy is not installed; install the package vipd-ingress")
        assert holders(hosts) == []


def test_the_address_leaves_a_node_that_stops_serving():
    with Cluster(nodes=2) as cluster:
        hosts = Hosts(cluster)
        for node in cluster.nodes:
            hosts.listen(node, node.address)
            hosts.start_haproxy(node)
        hosts.expose()
        hosts.wait_states("runs", "runs")
        first = wait_holder(hosts)
        [second] = set(cluster.nodes) - {first}

        # The update fails on that node, where another program would answer at the new port.
        hosts.listen(first, "0.0.0.0", 8081)
        hosts.expose(8081)
        hosts.wait_served_by(second)

        hosts.haproxies[second].kill()
        hosts.wait_served_by(first)
        hosts.servers[first, 8081].kill()

        # A vipd that starts finds the address without HAProxy.
        first.kill_vipd()
        hosts.haproxies[first].kill()
        hosts.start_vipd(first)
        wait_until(lambda: holders(hosts) == [], "no node has the address")


@pytest.mark.parametrize("times", [1, pytest.param(2, marks=pytest.mark.long)])
def test_the_address_leaves_a_vipd_that_hangs(times):
    """When it goes on, the address stays where it is. Of two times, one is that of the node with the better rank."""
    with Cluster(nodes=2) as cluster:
        hosts = Hosts(cluster)
        for node in cluster.nodes:
            hosts.listen(node, node.address)
            hosts.start_haproxy(node)
        hosts.expose()
        hosts.wait_states("runs", "runs")
        for _ in range(times):
            first = wait_holder(hosts)
            [second] = set(cluster.nodes) - {first}
            first.vipd.send(signal.SIGSTOP)
            began = time.monotonic()
            try:
                hosts.wait_served_by(second)
                took, taken = time.monotonic() - began, hosts.logged("this node has the address")
            finally:
                first.vipd.send(signal.SIGCONT)
            end = time.monotonic() + 1.5
            while time.monotonic() < end:
                assert holders(hosts) == [second]
                time.sleep(0.05)
            assert hosts.logged("this node has the address") == taken
            in_time(took, 12.5, "the address moves")
            cluster.wait_members(cluster.nodes)


def test_reloads_by_others_leave_the_address_alone():
    with Cluster(nodes=1) as cluster:
        hosts, [node] = Hosts(cluster), cluster.nodes
        hosts.listen(node, node.address)
        hosts.start_haproxy(node)
        hosts.expose()
        hosts.wait_served_by(node)
        # As in a reload, HAProxy has its ports and does not answer. A drain makes vipd ask it now.
        socket, hidden = node.dir / "ingress" / "haproxy.sock", node.dir / "ingress" / "hidden"
        since = time.monotonic()
        socket.rename(hidden)
        node.vipctl("drain", "--force", json=False)
        time.sleep(0.5)
        hidden.rename(socket)
        node.vipctl("undrain", json=False)
        before = reloads(node.dir / "ingress")
        hosts.haproxies[node].send(signal.SIGUSR2)
        wait_until(lambda: reloads(node.dir / "ingress") > before, "HAProxy has reloaded")
        hosts.wait_served_by(node)
        with unless_stalled(since):  # HAProxy must answer within 2 s of a reload
            assert hosts.logged("no longer has the address") == 0


def test_a_backend_that_a_reload_removes_serves_until_then():
    """The old process answers the next request of an open connection. The same holds for a pool that leaves a drained node."""
    with Cluster(nodes=1) as cluster:
        hosts, [node] = Hosts(cluster), cluster.nodes
        hosts.listen(node, node.address)
        hosts.start_haproxy(node)

        def put(verb, backend):
            before = reloads(node.dir / "ingress")
            (node.dir / "pool.json").write_text(json.dumps({"name": "lb", "haproxy": {
                "frontends": [{"bindPort": 80, "linkBackend": {"defaultBackend": backend}}],
                "backends": [{"name": backend, "services": [{"vip": "db:8080"}]}]}}))
            node.vipctl("pool", verb, f"{node.dir}/pool.json", json=False)
            wait_until(lambda: reloads(node.dir / "ingress") > before, "HAProxy reloads")
            wait_until(lambda: hosts.client.run(f"curl -sf {node.address}"), "the pool answers")

        def status(connection):
            connection.request("GET", "/")
            with connection.getresponse() as answer:
                answer.read()
                return answer.status

        put("create", "old")
        with contextlib.closing(http.client.HTTPConnection(node.address, timeout=10)) as connection:
            with inside(hosts.client.netns):
                assert status(connection) == 200
            put("update", "new")
            assert status(connection) == 200
