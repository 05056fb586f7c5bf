#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""What a new connection, a small request and a stream of bytes cost on each way from a client to a server: directly,
through IPVS set up by hand (bare, or with rules as kube-proxy has them), a VIP of vipd, nftables' DNAT, and HAProxy in
TCP mode on the client's node. Two more lead to a container on the client's own node, with and without docker-proxy.

Each way has a node of its own, so that none pays for another's hooks. All end at the same process, which has four
addresses. The ways take turns for some short rounds, and a ratio is the median of the rounds' own ratios. Both ends run
on one machine: the figures are the cost of the whole, and the ratios are milder than those of the ways alone.

With --stock the guest's clock counts instructions, so a second is 10^9 of them, whatever else the machine does. That
leaves out what a real processor waits for: memory and locks."""
import argparse
import collections
import functools
import os
import pathlib
import re
import statistics
import subprocess
import sys

import guest

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
from cluster import Cluster, Node, has_iptables, ip, wait_until  # noqa: E402
from paper import Backend, Paper  # noqa: E402

PORT = 5000
ADDRESS = "1.2.3.4"
BACKENDS = ["10.0.0.201", "10.0.0.202", "10.0.0.203"]
# Not a backend's: a direct connection and one through IPVS would get in each other's way if they had one source port.
OTHER = "10.0.0.204"
VIP, DIRECT, PROXY = f"{ADDRESS}:{PORT}", f"{OTHER}:{PORT}", f"127.0.0.1:{PORT}"
LOADS = {"connect": "new connections", "request": "requests", "stream": "throughput"}
# Of a round, where instructions are counted. The kernel frees closed sockets in batches, some 10 ms apart.
COUNTED_SECONDS = {"connect": 0.08, "request": 0.01, "stream": 0.02}
# Of `bench_traffic remember`: the flows that go to one port.
FLOWS_PER_PORT = 28232

HAPROXY = f"""
global
  maxconn 1000
defaults
  mode tcp
  option splice-auto
  timeout connect 5s
  timeout client 1m
  timeout server 1m
listen bench
  bind {PROXY}
  balance leastconn
""" + "".join(f"  server s{i} {b}:{PORT}\n" for i, b in enumerate(BACKENDS))

DNAT = (f"ip daddr {ADDRESS} tcp dport {PORT} dnat to numgen inc mod {len(BACKENDS)} "
        f"map {{ {', '.join(f'{i} : {b}' for i, b in enumerate(BACKENDS))} }}")
NFTABLES = f"""
table ip bench {{
  chain output {{ type nat hook output priority -100; {DNAT}; }}
  chain prerouting {{ type nat hook prerouting priority -100; {DNAT}; }}
  chain postrouting {{ type nat hook postrouting priority 100; ip saddr 172.18.0.0/24 masquerade; }}
}}
"""

# The least of what kube-proxy makes in its mode IPVS: the address on a dummy link, a set, a mark and MASQUERADE.
KUBE_PROXY = f"""set -e
ip link add services type dummy
ip address add {ADDRESS}/32 dev services
ip link set services up
ip route change local {ADDRESS} dev services table local mtu 1500
sysctl -qw net.ipv4.vs.conntrack=1
ipset create services hash:ip,port
ipset add services {ADDRESS},tcp:{PORT}
iptables -t nat -A OUTPUT -m set --match-set services dst,dst -j MARK --set-xmark 0x4000/0x4000
iptables -t nat -A POSTROUTING -m mark --mark 0x4000/0x4000 -j MASQUERADE
"""

# A way, the one that it is compared with, and the least ratio for new connections.
TARGETS = [
    ("VIP", "bare IPVS", 0.97),
    ("direct, beside vipd", "direct", 0.97),
    ("protected VIP", "IPVS as kube-proxy", 1),
    ("container, VIP", "container, nftables", 0.88),
    ("own container", "own container, by proxy", 1.3),
]


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=os.path.abspath, help="build/tests/bench/bench_traffic")
    parser.add_argument("--stock", action="store_true", help="in Debian's kernel, which has iptables and nftables")
    parser.add_argument("--vips", type=int, default=1, help="so many VIPs on the node of the way 'VIP'")
    parser.add_argument("--remembered", type=int, default=0, help="so many flows that IPVS remembers on that node")
    parser.add_argument("--table-bits", type=int, help="with --stock: conn_tab_bits, in place of the package's")
    parser.add_argument("--only", action="append", metavar="WAY", help="measure this way and 'direct'; may be repeated")
    parser.add_argument("--profile", choices=LOADS, help="with --stock: list where each way spends more than 'direct'")
    return parser.parse_args()


def load_ipvs(bits):
    """Loads the module again, with the package's options. Only for a guest."""
    subprocess.run(["rmmod", "xt_ipvs", "ip_vs_wlc", "ip_vs_rr", "ip_vs"], check=True)
    subprocess.run(["/run/modules/modprobe", "-C", guest.REPO / "agent" / "systemd" / "modprobe.conf", "ip_vs"] +
                   [f"conn_tab_bits={bits}"] * bool(bits), check=True)


def start_vipd(node, vips=1, remembered=0, **options):
    paper = Paper(node.dir / "tasks.json")
    backends = [Backend(b, PORT) for b in BACKENDS]
    paper.set_app("/bench", {"VIP_0": VIP}, backends)
    for first in range(1, vips, 100):
        paper.set_app(f"/more{first}", {f"VIP_{i - first}": f"1.3.{i // 250}.{i % 250 + 1}:{PORT}"
                                        for i in range(first, min(first + 100, vips))}, backends[:1])
    if remembered:
        paper.set_app("/flows", {f"VIP_{i}": f"{ADDRESS}:{PORT + i}" for i in range(remembered // FLOWS_PER_PORT + 1)},
                      backends, "udp")
    paper.write()
    node.start_vipd(**paper.options, **options)
    wait_until(lambda: (kernel := node.status()["kernel"])["in_sync"] and kernel["services"] >= vips, "the VIPs are there",
               120, 0.5)
    assert not has_iptables() or node.status()["firewall"]["ok"]


def add_backend(node, arguments):
    """Gives the node a backend of its own, which its vipd watches."""
    node.spawn("backend", [arguments.program, "serve", PORT + 1])
    paper = Paper(node.dir / "tasks.json")
    paper.set_app("/own", {"VIP_0": VIP}, [Backend(node.address, PORT + 1)])
    paper.write()
    node.restart_vipd(**paper.options | {"check_listening": None})
    wait_until(lambda: [b["listening"] for v in node.api("/v1/table") for b in v["backends"]][:1] == ["listening"],
               "vipd watches the backend")
    node.cluster.wait_in_step([node])
    return node


def start_ipvs(node, surroundings):
    node.run(surroundings)
    node.run(f"set -e; ipvsadm -A -t {VIP} -s wlc; " +
             "; ".join(f"ipvsadm -a -t {VIP} -r {b}:{PORT} -m" for b in BACKENDS))


def start_haproxy(node):
    config = node.dir / "haproxy.cfg"
    config.write_text(HAPROXY)
    node.spawn("haproxy", ["haproxy", "-db", "-f", config])
    wait_until(lambda: f"{PROXY} " in node.run("ss -Hltn").stdout, "haproxy listens")


def put_behind(node, container):
    """Takes a node off the cluster's network, and makes it a container of another."""
    ip(["link del eth0"], container.netns)
    ip([f"link add ctr0 type veth peer name eth0 netns {container.netns}", "link set ctr0 up",
        "addr add 172.18.0.1/24 dev ctr0"], node.netns)
    ip(["link set eth0 up", "addr add 172.18.0.2/24 dev eth0", "route add default via 172.18.0.1"], container.netns)
    node.run("sysctl -qw net.ipv4.ip_forward=1")


def publish(node, container, program):
    """A server in a container, with its port published by Docker's proxy. Returns two VIPs: one leads to the container's
    address, as vipd does it for a container that Docker tells of, and one to the published port."""
    put_behind(node, container)
    container.spawn("in-container", [program, "serve", PORT])
    proxy = next(pathlib.Path(os.environ["VIPD_DOCKER"]).rglob("docker-proxy"))
    node.spawn("proxy", ["sh", "-c", f"exec {proxy} -proto tcp -host-ip 0.0.0.0 -host-port {PORT + 1} "
                         f"-container-ip 172.18.0.2 -container-port {PORT} 3>/dev/null"])
    paper = Paper(node.dir / "tasks.json")
    paper.set_app("/own", {"VIP_0": VIP}, [Backend(node.address, PORT + 2, container=("172.18.0.2", PORT))])
    paper.set_app("/proxy", {"VIP_0": f"1.2.3.5:{PORT}"}, [Backend(node.address, PORT + 1)])
    paper.write()
    node.start_vipd(**paper.options, audit_interval="1h")
    wait_until(lambda: not paper.differs(node) and f":{PORT + 1} " in node.run("ss -Hltn").stdout, "both ways are there")
    return VIP, f"1.2.3.5:{PORT}"


def prepare(cluster, arguments):
    """The server, and the ways to it: {name: (the client's node, its target)}."""
    server, direct, bare, vip, haproxy, vip_host, vip_container, nft_host, nft_container, *more = cluster.nodes
    protected, kube, docker_host, docker_container, shared_host, shared_container = more
    ip([f"addr add {b}/24 dev eth0" for b in BACKENDS + [OTHER]], server.netns)
    server.spawn("server", [arguments.program, "serve", PORT])
    for node in cluster.nodes:
        # A closed loop of short connections uses up the ports of a source otherwise.
        node.run(["sysctl", "-qw", "net.ipv4.tcp_tw_reuse=1"])
    start_ipvs(bare, f"ip route add local {ADDRESS} dev lo src {bare.address} mtu 1500")
    # The further VIPs share a backend, which would protect them all.
    start_vipd(vip, arguments.vips, arguments.remembered, masquerade="no" if arguments.vips > 1 else None)
    start_haproxy(haproxy)
    ways = {"direct": (direct, DIRECT), "bare IPVS": (bare, VIP), "VIP": (vip, VIP), "HAProxy": (haproxy, PROXY),
            "direct, beside bare IPVS": (bare, DIRECT), "direct, beside vipd": (vip, DIRECT)}
    if has_iptables():
        put_behind(vip_host, vip_container)
        put_behind(nft_host, nft_container)
        start_vipd(vip_host)
        nft_host.run(["nft", "-f", "-"], input=NFTABLES)
        ways |= {"forwarding on, VIP": (vip_host, VIP), "forwarding on, nftables": (nft_host, VIP),
                 "container, VIP": (vip_container, VIP), "container, nftables": (nft_container, VIP)}
        start_vipd(protected, masquerade="yes")
        start_ipvs(kube, KUBE_PROXY)
        ways |= {"protected VIP": (protected, VIP), "IPVS as kube-proxy": (kube, VIP)}
        put_behind(shared_host, shared_container)
        start_vipd(shared_host, vips=2)
        ways |= {"corrected VIP": (shared_host, VIP), "container, corrected VIP": (shared_container, VIP)}
    if has_iptables() and os.environ.get("VIPD_DOCKER"):
        own, by_proxy = publish(docker_host, docker_container, arguments.program)
        ways |= {"own container": (docker_host, own), "own container, by proxy": (docker_host, by_proxy)}
    if arguments.remembered:
        vip.run([arguments.program, "remember", VIP, arguments.remembered])
        flows = sum(inactive for backends in vip.destinations().values() for _, _, inactive in backends.values())
        assert flows >= arguments.remembered, f"IPVS remembers only {flows} flows"
    if unknown := set(arguments.only or []) - set(ways):
        sys.exit(f"--only: no way is called {unknown}; there are {list(ways)}")
    return {way: ways[way] for way in ways if way in ["direct"] + (arguments.only or list(ways))}


def measure(ways, arguments, load):
    """The rates per second of each way, round by round."""
    rounds, seconds = (5, COUNTED_SECONDS[load]) if arguments.stock else (41, 0.05)
    rates = {way: [] for way in ways}
    for _ in range(int(os.environ.get("VIPD_BENCH_ROUNDS") or rounds)):
        for way, (node, target) in ways.items():
            rates[way].append(float(node.run([arguments.program, load, target, seconds]).stdout))
    return rates


def report(ways, arguments):
    rates = {load: measure(ways, arguments, load) for load in LOADS}
    if arguments.stock and not arguments.only:
        # Last, because the kernel then reports the sockets that any node closes, the server's too.
        more = {"direct, beside a backend": (add_backend(ways["direct, beside vipd"][0], arguments), DIRECT)}
        ways = ways | more
        for load in LOADS:
            rates[load] |= measure(more, arguments, load)

    def ratio(load, way, other):
        return statistics.median(a / b for a, b in zip(rates[load][way], rates[load][other]))

    print(f"{'per second, and of direct':26}" + "".join(f"{name:>22}" for name in LOADS.values()))
    for way in ways:
        print(f"{way:26}" + "".join(f"{statistics.median(rates[load][way]):15.0f}  {ratio(load, way, 'direct'):.3f}"
                                    for load in LOADS))
    for way, other, least in TARGETS:
        if way in ways and other in ways:
            guest.verdict(f"new connections: '{way}' against '{other}'", ratio("connect", way, other), least)
            print(f"    throughput: {ratio('stream', way, other):.3f}")


@functools.cache
def modules_of_functions():
    return dict(re.findall(r" [tT] (\S+)\t\[(\w+)\]", pathlib.Path("/proc/kallsyms").read_text()))


def sample(node, program, load, target):
    """Instructions for each connection, request or MB: by module of the kernel, and by function."""
    data = node.dir / "perf.data"
    rate = float(node.run(["perf", "record", "-qBN", "-a", "-e", "cpu-clock", "-c", 50021, "-o", data,
                           program, load, target, 0.8]).stdout) / (1e6 if load == "stream" else 1)
    lines = node.run(["perf", "script", "-i", data, "-F", "comm,ip,sym"]).stdout.splitlines()
    samples = [words[-1] for words in map(str.split, lines) if words[0] in ("bench_traffic", "haproxy", "docker-proxy")]
    modules, functions = collections.Counter(), collections.Counter()
    for function in samples:
        modules[modules_of_functions().get(function, "others")] += 1e9 / rate / len(samples)
        functions[function] += 1e9 / rate / len(samples)
    return modules, functions


def profile(ways, arguments):
    costs = {way: sample(node, arguments.program, arguments.profile, target) for way, (node, target) in ways.items()}
    direct = costs.pop("direct")
    print(f"direct: {direct[0].total():.0f} instructions")
    for way, lists in costs.items():
        print(f"{way}: {lists[0].total() - direct[0].total():.0f} more")
        for ours, theirs in zip(lists, direct):
            print("    " + ", ".join(f"{name} {n:.0f}" for name, n in (ours - theirs).most_common(12)))


def main():
    arguments = parse_arguments()
    if arguments.stock and "VIPD_DOCKER" not in os.environ:
        os.environ["VIPD_DOCKER"] = subprocess.run([guest.REPO / "tests" / "lib" / "get_program", "docker"], text=True,
                                                   stdout=subprocess.PIPE).stdout.strip()
    guest.enter("stock" if arguments.stock else None, timeout=1800, options=["--count-instructions"])
    if os.environ["VIPD_KERNEL"] == "stock":
        load_ipvs(arguments.table_bits)
    with Cluster(nodes=15) as cluster:
        ways = prepare(cluster, arguments)
        print(f"kernel {os.uname().release}; {pathlib.Path('/proc/net/ip_vs').read_text().splitlines()[0]}", flush=True)
        (profile if arguments.profile else report)(ways, arguments)


if __name__ == "__main__":
    main()
