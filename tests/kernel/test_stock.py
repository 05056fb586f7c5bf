# SPDX-License-Identifier: GPL-2.0-or-later
"""Where IPVS and firewall rules work together. The ring `kernel` runs these if its kernel has NAT, and the ring
`stock` runs the main ones in Debian's own kernel.

Node 1 has a container behind it: a network namespace on a bridge, with addresses that the other nodes have
no way back to."""
import itertools
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import time

import pytest
from cluster import BUILD, HELLOWORLD, REPO, Node, ip, says, wait_until
from paper import Backend, Paper
from stock import own_tables, start_with_iptables

VIP, VIP6 = "1.2.3.4:5000", "[fd01:d::1]:80"
CONTAINER, CONTAINER6 = "172.18.0.2", "fd00:bb::2"
AUDIT = {"audit_interval": "1s"}
JUMP = "-m set --match-set vipd-ip$six dst -j VIPD-INPUT"
FORWARDING = "net.ipv4.ip_forward={0} net.ipv6.conf.all.forwarding={0}"


def iptables(node, rules):
    """Rules of both families, as iptables and ip6tables take them."""
    node.run("set -e\n" + "\n".join(f"six=; iptables {r}\nsix=6; ip6tables {r}" for r in rules))


def rule_lines(node):
    """The nat and filter tables' rules, without counters."""
    text = "".join(node.run(f"{save} -t {t}").stdout for save in ("iptables-save", "ip6tables-save")
                   for t in ("nat", "filter"))
    return sorted(l for l in text.splitlines() if l.startswith("-A"))


def foreign_rules(node):
    return [l for l in rule_lines(node) if "VIPD" not in l]


@pytest.fixture
def container(cluster):
    """The container, as a node in which things can be run."""
    node = cluster.nodes[0]
    c = Node(cluster, "container", 99)
    ip([f"netns add {c.netns}"])
    ip(["link add br-ctr type bridge forward_delay 0", f"link add ctr0 type veth peer name eth0 netns {c.netns}",
        "link set ctr0 master br-ctr up", "link set br-ctr up", "addr add 172.18.0.1/24 dev br-ctr",
        "addr add fd00:bb::1/64 dev br-ctr nodad"], node.netns)
    ip(["link set lo up", "link set eth0 up", f"addr add {CONTAINER}/24 dev eth0",
        f"addr add {CONTAINER6}/64 dev eth0 nodad", "route add default via 172.18.0.1",
        "route add default via fd00:bb::1"], c.netns)
    node.run("sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1")
    c.spawn("in-container", [HELLOWORLD, "-listen", ":8080", "-host", CONTAINER, "-say-string", "container"])
    yield c
    ip([f"netns del {c.netns}"])
    node.run("ip link del br-ctr; sysctl -qw net.ipv4.ip_forward=0 net.ipv6.conf.all.forwarding=0")
    c.dir.rmdir()


@pytest.fixture
def host_daemons(cluster):
    """sshd, and one for each port of a VIP, on all addresses of node 1."""
    cluster.nodes[0].spawn("host-daemons", ["/usr/bin/python3", REPO / "tests" / "lib" / "probe.py", 22, 80])
    wait_until(lambda: ":22 " in cluster.nodes[0].run("ss -Hltn").stdout, "they listen")


def start(cluster, by="nftables", **options):
    """vipd on node 1, and a VIP of each family whose backends are on node 2."""
    node, far = cluster.nodes
    if by == "iptables":
        start_with_iptables(node, **AUDIT | options)
    else:
        node.start_vipd(wait=False, **AUDIT | options)
    cluster.deploy("/web", {"VIP_0": VIP}, instances=2, agents=[far.address])
    cluster.deploy("/six", {"VIP_0": VIP6}, network="container", families=[6], agents=[far.address])
    cluster.wait_backends(f"tcp {VIP}", cluster.backends("/web"), [node])
    wait_until(lambda: f"tcp {VIP6}" in node.services(), "the VIP of IPv6 is there")
    cluster.wait_in_step([node])
    wait_until(lambda: node.status()["firewall"]["ok"], "the rules are in place")
    assert node.status()["firewall"]["by"] == by
    return node


both_ways = pytest.mark.parametrize("by", ["nftables", pytest.param("iptables", marks=pytest.mark.long)])


@both_ways
def test_a_container_behind_the_node_reaches_a_vip_on_another_node(cluster, container, by):
    node = start(cluster, by)
    far_pids = {t["pid"] for t in cluster.tasks("/web")}
    assert {says(a)["pid"] for a in container.ask(VIP, 4)} == far_pids
    assert len(container.ask(VIP6, 2)) == 2
    # A firewall that denies incoming connections, and the rule that vipctl advises.
    node.run("iptables -A INPUT -i br-ctr -m conntrack --ctstate NEW -j REJECT")
    assert container.connect_error(VIP)
    node.run(node.vipctl("why", VIP)[0]["fix"])
    assert len(container.ask(VIP, 2)) == 2
    node.run("iptables -D INPUT -i br-ctr -m conntrack --ctstate NEW -j REJECT")
    # A VIP whose only backend is the container that asks: it would answer itself past the node.
    cluster.deploy("/self", {"VIP_0": "1.2.3.5:80"}, network="container", address=CONTAINER, command=False,
                   agents=[node.address], ports=[{"name": "http", "protocol": "tcp", "container_port": 8080,
                                                  "labels": {"VIP_0": "1.2.3.5:80"}}])
    cluster.wait_backends("tcp 1.2.3.5:80", {f"{CONTAINER}:8080"}, [node])
    cluster.wait_in_step([node])
    assert {says(a)["says"] for a in container.ask("1.2.3.5:80", 2) + node.ask("1.2.3.5:80", 2)} == {"container"}


@pytest.mark.long
@pytest.mark.parametrize("when", ["before", "after"])
@pytest.mark.parametrize("by", ["nftables", "iptables"])
def test_a_host_port_does_not_capture_the_vip(cluster, container, by, when):
    """The port of a VIP is mapped to the container as CNI's portmap does: for all local addresses."""
    capture = [f"-t nat -{'I' if when == 'after' else 'A'} {chain} -m addrtype --dst-type LOCAL -p tcp --dport 5000 "
               f"-j DNAT --to {CONTAINER}:8080" for chain in ("OUTPUT", "PREROUTING")]
    node = cluster.nodes[0]
    commands = "set -e\n" + "\n".join(f"iptables {c}" for c in capture)
    if when == "before":
        node.run(commands)
    start(cluster, by)
    if when == "after":
        node.run(commands)
    if (by, when) == ("iptables", "after"):
        wait_until(lambda: all("VIPD" in node.run(f"iptables -t nat -S {chain}").stdout.splitlines()[1]
                               for chain in ("OUTPUT", "PREROUTING")), "its jumps are first again, in both chains")
        wait_until(lambda: node.status()["firewall"]["repairs"] >= 1, "the repair is counted")
    far_pids = {t["pid"] for t in cluster.tasks("/web")}
    assert {says(a)["pid"] for a in node.ask(VIP, 4) + container.ask(VIP, 4)} == far_pids
    # The mapping itself works on.
    assert {says(a)["says"] for a in cluster.master.ask(f"{node.address}:5000", 1) +
            node.ask(f"{node.address}:5000", 1)} == {"container"}
    assert len([l for l in foreign_rules(node) if "DNAT" in l]) == 2


@pytest.mark.long
@pytest.mark.parametrize("masquerade", ["auto", "no"])
def test_a_runtime_with_nftables_does_not_capture_the_vip(cluster, container, masquerade):
    """As Podman with netavark's driver for nftables publishes a port."""
    node = start(cluster, masquerade=masquerade, audit_interval="1h")
    node.run(["nft", "table inet runtime { " + "".join(
        f"chain {hook} {{ type nat hook {hook} priority -100; fib daddr type local tcp dport 5000 dnat ip to "
        f"{CONTAINER}:8080; fib daddr type local tcp dport 80 dnat ip6 to [{CONTAINER6}]:8080; }}; "
        for hook in ("output", "prerouting")) + "}"])
    wait_until(lambda: all("dnat" in own_tables(node)[t] for t in ("ip vipd", "ip6 vipd")), "vipd knows of it")
    for who in [node] + [container] * (masquerade == "auto"):
        assert {says(a)["says"] for a in who.ask(VIP, 2) + who.ask(VIP6, 1)} == {"web", "six"}
    assert {says(a)["says"] for a in cluster.master.ask(f"{node.address}:5000", 1) +
            node.ask(f"{node.address}:5000", 1)} == {"container"}


@both_ways
def test_the_hosts_own_services_are_not_under_a_vip(cluster, container, host_daemons, by):
    node = start(cluster, by)
    for who in (node, container):
        for target in ("1.2.3.4:22", "[fd01:d::1]:22", "1.2.3.4:80"):
            assert who.connect_error(target) == "refused", f"{who.name} to {target}"
    # They are where they were, and the VIPs and pings work.
    assert node.connect_error("10.0.0.11:22") is None
    node.ask(VIP, 1)
    for who in (node, container):
        who.run("ping -c 1 -W 2 1.2.3.4")
        who.run("ping -c 1 -W 2 fd01:d::1")
    # A datagram to no VIP's port is refused as well, not swallowed.
    refused = node.run(["/usr/bin/python3", "-c", """
import socket
for family, address in ((socket.AF_INET, "1.2.3.4"), (socket.AF_INET6, "fd01:d::1")):
    s = socket.socket(family, socket.SOCK_DGRAM)
    s.settimeout(3)
    s.connect((address, 53))
    s.send(b"x")
    try:
        s.recv(10)
    except ConnectionRefusedError:
        print("refused")
"""])
    assert refused.stdout.split() == ["refused"] * 2


@pytest.mark.long
def test_a_table_that_others_touch_is_repaired_at_once(cluster):
    node = start(cluster, audit_interval="1h", masquerade="yes")
    whole = own_tables(node)
    for repairs, damage in enumerate(["flush chain ip vipd refuse", "delete element ip vipd vips { 1.2.3.4 }",
                                      "add table ip6 vipd { flags dormant; }", "delete table ip6 vipd"], 1):
        node.run(["nft", "add table ip other; " + damage])
        wait_until(lambda: node.status()["firewall"]["repairs"] == repairs, f"repaired and counted: {damage}")
        assert own_tables(node) == whole
    # The tables follow the VIPs.
    cluster.deploy("/more", {"VIP_0": "1.2.3.9:80"}, command=False)
    wait_until(lambda: all("1.2.3.9" in own_tables(node)[t] for t in ("ip vipd", "ip vipd-held")), "it has come")
    cluster.scale("/more", 0)

    def without_backends(tables):
        """A former one stays in its set until the next audit."""
        return {name: re.sub(r"set backends \{.*?\n\t\}", "", text, flags=re.S) for name, text in tables.items()}
    wait_until(lambda: without_backends(own_tables(node)) == without_backends(whole), "it has gone")
    assert node.status()["firewall"]["repairs"] == 4


@pytest.mark.long
def test_the_rules_of_iptables_go_even_if_it_cannot_print_them(cluster):
    """Saved rules can repeat a jump, and can bring the chains back later."""
    node = cluster.nodes[0]
    start_with_iptables(node)
    node.stop_vipd()
    saved = node.run("iptables-save -t nat").stdout
    node.run("iptables-restore -n", input="*filter\n" + f"-I INPUT {JUMP.replace('$six', '')}\n" * 3 + "COMMIT\n")
    node.run("iptables -N VIPD-MINE; iptables -A VIPD-MINE -p udp --dport 9 -j DROP; iptables -A INPUT -j VIPD-MINE")
    node.run(["nft", "add rule ip filter INPUT ct state established,related tcp dport { 22, 443 } accept"])
    assert "incompatible" in node.run("iptables-save").stdout
    node.start_vipd(audit_interval="1h")
    for _ in range(2):
        wait_until(lambda: re.findall("VIPD-[A-Z]+", node.run("nft list ruleset").stdout) == ["VIPD-MINE"] * 2,
                   "the old chains and jumps are gone")
        assert "dport 9" in node.run("nft list chain ip filter VIPD-MINE").stdout
        assert "dport { 22, 443 }" in node.run("nft list chain ip filter INPUT").stdout
        assert "type nat" not in own_tables(node)["ip vipd"], "vipd takes its own old rules for nobody's port mapping"
        node.run("iptables-restore -n", input=saved)


@pytest.mark.long
def test_rules_of_iptables_removed_by_hand_are_repaired(cluster):
    node = start(cluster, "iptables")
    whole, repairs = rule_lines(node), 0
    assert len([l for l in whole if "VIPD" in l]) == 22, whole
    for damage in [
        ["-t nat -F", "-F VIPD-INPUT"],
        [f"-D INPUT {JUMP}"],
        ["-I INPUT -p tcp --dport 9 -j ACCEPT", f"-A INPUT {JUMP}"],
    ]:
        iptables(node, damage)
        wait_until(lambda: node.status()["firewall"]["repairs"] >= repairs + 2, f"repaired and counted: {damage}")
        repairs = node.status()["firewall"]["repairs"]
        # A check that ran between two of the commands counts too, so the rules may come a check later.
        wait_until(lambda: [l for l in rule_lines(node) if "VIPD" in l] == [l for l in whole if "VIPD" in l],
                   f"as they were: {damage}", 30)
        repairs = node.status()["firewall"]["repairs"]
    assert len([l for l in foreign_rules(node) if "--dport 9 " in l]) == 2
    # All at once, sets too, which only works without rules. The rules need the sets.
    node.run("for i in iptables ip6tables; do $i -t nat -F; $i -t nat -X; $i -F; $i -X; done; "
             "ipset destroy; ip link del vipd0; ipvsadm -C")
    began = time.monotonic()
    wait_until(lambda: [l for l in rule_lines(node) if "VIPD" in l] == [l for l in whole if "VIPD" in l] and
               node.status()["firewall"]["ok"], "all is in place again", 30)
    node.wait_no_diff()
    print(f"all repaired after {time.monotonic() - began:.1f} s")
    node.ask(VIP, 2)


@pytest.mark.long
@both_ways
def test_flush_leaves_the_rules_of_others(cluster, by):
    node = cluster.nodes[0]
    iptables(node, ["-t nat -A PREROUTING -p tcp --dport 81 -j REDIRECT --to-ports 82", "-N OTHER", "-A OTHER -j ACCEPT",
                    "-A INPUT -p tcp --dport 83 -j OTHER", "-A INPUT -j ACCEPT"])
    before = rule_lines(node)
    start(cluster, by)
    assert foreign_rules(node) == before
    assert node.vipctl("flush", "--yes", json=False).returncode == 0
    assert rule_lines(node) == before and own_tables(node) == {}
    assert "vipd" not in node.run("ipset list -n; ip -o link").stdout and node.services() == {}
    # And a vipd that is killed and started leaves one set of rules, not two.
    for how in (signal.SIGKILL, signal.SIGTERM):
        node.stop_vipd(how)
        start_with_iptables(node, **AUDIT) if by == "iptables" else node.start_vipd(**AUDIT)
        cluster.wait_in_step([node])
        wait_until(lambda: node.status()["firewall"]["ok"], "the rules are in place")
        assert foreign_rules(node) == before
        assert sum("-j VIPD-INPUT" in l for l in rule_lines(node)) == 2 * (by == "iptables")
        assert "".join(own_tables(node).values()).count("goto refuse") == 2 * (by == "nftables")


def wait_masquerading(node, ipv4, ipv6):
    """Until vipd says so; the rules must agree."""
    def says_so():
        rules = node.status()["firewall"]
        return (rules["ok"], rules["masquerade"], rules["masquerade6"]) == (True, ipv4, ipv6)
    wait_until(says_so, f"masquerading of IPv4 is {ipv4}, of IPv6 {ipv6}")
    tables = own_tables(node)
    assert ["masquerade" in tables[name] for name in ("ip vipd", "ip6 vipd")] == [ipv4, ipv6]


@pytest.fixture
def router(cluster):
    """Node 1, whose forwarding the test may switch."""
    yield cluster.nodes[0]
    cluster.nodes[0].run(f"sysctl -qw {FORWARDING.format(1)} {FORWARDING.format(0)}")


def test_a_running_vipd_asks_for_no_module(cluster):
    """The kernel starts modprobe for each look-up of an absent link by ioctl(), and vipd's loop waits for that."""
    node = start(cluster, close_public="absent0")
    setting, log = pathlib.Path("/proc/sys/kernel/modprobe"), cluster.dir / "modprobe.log"
    real, recorder = setting.read_text().strip(), cluster.dir / "modprobe"
    recorder.write_text(f'#!/bin/sh\necho "$@" >>{log}\nexec {real} "$@"\n')
    recorder.chmod(0o755)
    setting.write_text(str(recorder))
    try:
        cluster.deploy("/more", {"VIP_0": "1.2.3.5:80"}, agents=[cluster.nodes[1].address])
        cluster.wait_backends("tcp 1.2.3.5:80", cluster.backends("/more"), [node])
        node.status()
        time.sleep(1.5)  # an audit
        with pytest.raises(OSError):
            socket.if_nametoindex("control0")
    finally:
        setting.write_text(real)
    assert {line.split()[-1].removeprefix("netdev-") for line in log.read_text().splitlines()} == {"control0"}


def test_masquerading_follows_forwarding(router):
    router.start_vipd(audit_interval="1h")
    wait_masquerading(router, False, False)
    router.run("sysctl -qw net.ipv4.conf.eth0.forwarding=1")
    wait_masquerading(router, True, False)
    router.run("sysctl -qw net.ipv4.conf.eth0.forwarding=0 net.ipv6.conf.all.forwarding=1")
    wait_masquerading(router, False, True)
    assert router.status()["firewall"]["repairs"] == 0


@pytest.mark.long
def test_forwarding_changes_nothing_that_the_operator_has_decided(router):
    router.start_vipd(masquerade="yes")
    wait_masquerading(router, True, True)
    assert "in place; masquerading IPv4 and IPv6" in router.vipctl("status", json=False).stdout
    router.run(f"sysctl -qw {FORWARDING.format(1)}")
    router.restart_vipd(masquerade="no")
    wait_masquerading(router, False, False)
    router.restart_vipd(audit_interval="1h")
    wait_masquerading(router, True, True)
    router.vipctl("flush", "--yes", json=False)
    checks = router.status()["firewall"]["checks"]
    router.run(f"sysctl -qw {FORWARDING.format(0)}")
    assert own_tables(router) == {} and router.status()["firewall"]["checks"] == checks
    assert not router.status()["firewall"]["masquerade"]
    router.vipd.send(signal.SIGHUP)
    wait_masquerading(router, False, False)


# One end of four connections. After each SIGUSR1 it asks on two of them, and answers on the others.
TALKER = """
import signal, socket, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
if sys.argv[1] == "serve":
    listener = socket.create_server(("::", 7000), family=socket.AF_INET6, dualstack_ipv6=True)
    print("listening", flush=True)
    peers = [listener.accept()[0] for _ in range(4)]
    first, second = peers[:2], peers[2:]
else:
    peers = [socket.create_connection((host, 7000), 20) for host in ("1.2.3.6", "fd01:d::6") * 2]
    first, second = peers[2:], peers[:2]
print("connected", flush=True)
for turn in range(1, 100):
    signal.sigwait([signal.SIGUSR1])
    for s in first:
        s.sendall(b"?")
    for s in second:
        assert s.recv(1) == b"?"
        s.sendall(b"!")
    for s in first:
        assert s.recv(1) == b"!"
    print("turn", turn, flush=True)
"""


@pytest.mark.long
@pytest.mark.stock
def test_open_connections_outlive_every_switch(cluster, router):
    """Connection tracking begins and ends under them, whichever end speaks first afterwards."""
    far = cluster.nodes[1]
    paper = Paper(router.dir / "tasks.json")
    paper.set_app("/four", {"VIP_0": "1.2.3.6:7000"}, [Backend(far.address, 7000)])
    paper.set_app("/six", {"VIP_0": "[fd01:d::6]:7000"}, [Backend(far.address, 7000, address6=far.address6)])
    paper.write()
    server = far.spawn("server", ["/usr/bin/python3", "-c", TALKER, "serve"])
    router.start_vipd(**paper.options)
    wait_until(lambda: not paper.differs(router) and "listening" in server.output(), "all is ready")
    client = router.spawn("client", ["/usr/bin/python3", "-c", TALKER, "connect"])
    wait_until(lambda: "connected" in client.output() and "connected" in server.output(), "they are connected")
    turns = itertools.count(1)

    def talk():
        done = f"turn {next(turns)}\n"
        for end in (server, client):
            end.send(signal.SIGUSR1)
        wait_until(lambda: done in client.output() and done in server.output(), f"all connections work: {done}")

    for on in (True, False, True, False):
        router.run(f"sysctl -qw {FORWARDING.format(int(on))}")
        wait_masquerading(router, on, on)
        talk()
    # A change from rules of iptables that always masquerade.
    new = own_tables(router)
    router.stop_vipd()
    router.run("nft delete table ip vipd; nft delete table ip6 vipd")
    start_with_iptables(router, **paper.options, masquerade="yes")
    router.stop_vipd()
    talk()
    router.start_vipd(**paper.options)
    wait_masquerading(router, False, False)
    assert own_tables(router) == new and rule_lines(router) == []
    talk()


@pytest.mark.long
def test_a_host_without_forwarding(cluster):
    """Nothing is tracked until others ask for it. Then their firewall and their port mapping leave VIPs alone."""
    node = start(cluster)

    def tracked():
        return node.run("grep -c dport=5000 /proc/net/nf_conntrack", check=False).stdout
    before = int(tracked())
    node.ask(VIP, 4)
    assert int(tracked()) <= before
    assert "IP forwarding is off" in node.vipctl("why", "--all", VIP, json=False).stdout
    iptables(node, ["-A INPUT -p ipv6-icmp -j ACCEPT", "-A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT",
                    "-A INPUT -p tcp -j DROP", "-t nat -A OUTPUT -m addrtype --dst-type LOCAL -p tcp -j REDIRECT --to-ports 9"])
    wait_until(lambda: all("dnat" in own_tables(node)[t] for t in ("ip vipd", "ip6 vipd")), "vipd knows of it")
    assert len(node.ask(VIP, 2) + node.ask(VIP6, 2)) == 4


@pytest.mark.long
def test_containers_that_come_after_vipd(cluster, request):
    node = start(cluster, audit_interval="1h")
    wait_masquerading(node, False, False)
    container = request.getfixturevalue("container")
    wait_masquerading(node, True, True)
    assert len(container.ask(VIP, 2) + container.ask(VIP6, 2)) == 4


@pytest.mark.long
def test_a_full_conntrack_table_is_named(cluster):
    """Here connections are tracked, for vipd's rules masquerade: those to the master are enough."""
    node = cluster.nodes[0]
    maximum = pathlib.Path("/proc/sys/net/netfilter/nf_conntrack_max")
    before = maximum.read_text()
    node.start_vipd(masquerade="yes")

    def full():
        """Entries can expire before the doctor has counted them."""
        count = int(node.run("cat /proc/sys/net/netfilter/nf_conntrack_count").stdout)
        assert count, "no connection is tracked"
        maximum.write_text(str(count))
        [f] = [f for f in node.vipctl("doctor")["findings"] if f["check"] == "conntrack"]
        assert f["severity"] == "error" and "table is full" in f["text"], f
        assert node.status()["summary"].startswith("PROBLEM: the connection tracking table is full")
        return f
    try:
        f = wait_until(full, "the table is full")
        assert "nf_conntrack_max = " in f["evidence"] and "sysctl -w" in f["fix"], f
    finally:
        maximum.write_text(before)


def test_what_the_kernel_does_with_commands():
    """test_programming.c in this kernel as well; with several processors it has one test more."""
    done = subprocess.run(["unshare", "--net", BUILD / "tests" / "kernel" / "test_programming"], text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=200)
    assert done.returncode == 0, done.stdout


@pytest.mark.long
@pytest.mark.stock
@pytest.mark.docker
def test_containers_of_docker_on_two_hosts():
    """By name, with Docker's rules in place; two are replaced under load, one by a rollout. The demo checks that."""
    if not (os.environ.get("VIPD_DOCKER") and os.environ.get("VIPD_COMPOSE")):
        pytest.skip("tests/lib/get_program could not fetch Docker or Compose")
    subprocess.run([sys.executable, REPO / "tools" / "demo-story.py", "--docker"], check=True)
