#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""What a new connection, a small request and a stream of bytes cost on each way from a client to a server: directly,
through IPVS set up by hand (bare, or with rules as kube-proxy has them), a VIP of vipd, nftables' DNAT, and HAProxy in
TCP mode on the client's node. Two more lead to a container on the client's own node, with and without docker-proxy.

Each way has a node of its own, so that none pays for another's hooks. All end at the same process, which has four
addresses. The ways take turns for some short rounds, and a ratio is the median of the rounds' own ratios. Both ends run
on one machine: the figures are the cost of the whole, and the ratios are milder than those of the ways alone.
Each rate is also compared with a direct connection from the same place, which pays for the same hooks and NAT.

With --stock the guest's clock counts instructions, so a second is 10^9 of them, whatever else the machine does. That
leaves out what a real processor waits for: memory and locks."""
import argparse
import collections
import contextlib
import functools
import os
import pathlib
import re
import signal
import socket
import statistics
import subprocess
import sys
import time

import guest

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
from cluster import Cluster, Node, has_iptables, ip, wait_until  # noqa: E402
from namespace import inside  # noqa: E402
from paper import Backend, Paper  # noqa: E402

PORT = 5000
ADDRESS = "1.2.3.4"
BACKENDS = ["10.0.0.201", "10.0.0.202", "10.0.0.203"]
# Not a backend's: a direct connection and one through IPVS would get in each other's way if they had one source port.
OTHER, OWN_OTHER = "10.0.0.204", "172.18.0.3"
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

# As a container runtime has it.
MASQUERADE = ("table ip runtime { chain out { type nat hook postrouting priority 100; "
              "ip saddr 172.18.0.0/24 masquerade; }; }")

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
    ("VIP", "VIP, dns_catch = no", 0.98),
    ("direct, beside vipd", "direct, dns_catch = no", 0.98),
    ("protected VIP", "IPVS as kube-proxy", 1),
    ("container, VIP", "container, nftables", 0.88),
    ("own container", "own container, by proxy", 1.3),
]
# The ways that pass the chains which hide direct answers from IPVS, and the least share of their rate without these.
# "container, to a backend" would hang without them.
HIDING = {"container, VIP": 0.94, "forwarding on, VIP": 0.94, "sticky VIP, hiding": 0.9}


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=os.path.abspath, help="build/tests/bench/bench_traffic")
    parser.add_argument("--stock", action="store_true", help="in Debian's kernel, which has iptables and nftables")
    parser.add_argument("--vips", type=int, default=1, help="so many VIPs on the node of the way 'VIP'")
    parser.add_argument("--remembered", type=int, default=0, help="so many flows that IPVS remembers on that node")
    parser.add_argument("--table-bits", type=int, help="with --stock: conn_tab_bits, in place of the package's")
    parser.add_argument("--only", action="append", metavar="WAY", help="measure this way and 'direct'; may be repeated")
    parser.add_argument("--beside", type=os.path.abspath, metavar="VIPD",
                        help="only compare this build with another, such as that of tests/lib/build_old")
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


def start_sticky(node):
    """A vipd that remembers a direct connection to a backend of its sticky VIP."""
    (node.dir / "services").mkdir()
    (node.dir / "services" / "bench.conf").write_text("".join(
        f"[b{i}]\nvip = {VIP}\naddress = {b}\nport = {PORT}\naffinity = client\n" for i, b in enumerate(BACKENDS)))
    (node.dir / "ways").write_text(
        f"vipd ways 1\ndirect tcp {ADDRESS} {PORT} {BACKENDS[0]} {PORT} - 0 {int(time.time())}\n")
    node.start_vipd(masters=None, poll_interval=None, services_dir=node.dir / "services",
                    offers_dir=node.dir / "offers", check_listening="no")
    wait_until(lambda: any(node.services().get(f"tcp {VIP}", {}).values()) and "hide-input" in hiding_chains(node),
               "the VIP and the chains are there", 120, 0.5)


def hiding_chains(node):
    return re.findall(r"chain ((?:hide|show)-\w+)", node.run("nft list chains ip").stdout)


@contextlib.contextmanager
def without_hiding(cluster):
    """Each vipd is held up meanwhile, or it would repair its table."""
    held = []
    for node in cluster.nodes:
        if chains := hiding_chains(node):
            node.vipd.send(signal.SIGSTOP)
            held.append(node)
            node.run(["nft", "; ".join(f"flush chain ip vipd {c}; delete chain ip vipd {c}" for c in chains)])
    yield
    for node in held:
        node.vipd.send(signal.SIGCONT)


def start_ipvs(node, surroundings):
    node.run(surroundings)
    node.run(f"set -e; ipvsadm -A -t {VIP} -s wlc; " +
             "; ".join(f"ipvsadm -a -t {VIP} -r {b}:{PORT} -m" for b in BACKENDS))


def start_haproxy(node):
    config = node.dir / "haproxy.cfg"
    config.write_text(HAPROXY)
    node.spawn("haproxy", ["haproxy", "-db", "-f", config])
    wait_until(lambda: f"{PROXY} " in node.run("ss -Hltn").stdout, "haproxy listens")


def put_behind(node, container, link="ctr0"):
    """Takes a node off the cluster's network, and makes it a container of another."""
    ip(["link del eth0"], container.netns)
    ip([f"link add {link} type veth peer name eth0 netns {container.netns}", f"link set {link} up",
        f"addr add 172.18.0.1/24 dev {link}"], node.netns)
    ip(["link set eth0 up", "addr add 172.18.0.2/24 dev eth0", "route add default via 172.18.0.1"], container.netns)
    node.run("sysctl -qw net.ipv4.ip_forward=1")


def publish(node, container, program):
    """A server in a container, with its port published by Docker's proxy. Returns two VIPs: one leads to the container's
    address, as vipd does it for a container that Docker tells of, and one to the published port."""
    put_behind(node, container)
    ip([f"addr add {OWN_OTHER}/24 dev eth0"], container.netns)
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


def start_server(cluster, arguments):
    """Returns the other nodes."""
    server, *others = cluster.nodes
    ip([f"addr add {b}/24 dev eth0" for b in BACKENDS + [OTHER]], server.netns)
    server.spawn("server", [arguments.program, "serve", PORT])
    for node in cluster.nodes:
        # A closed loop of short connections uses up the ports of a source otherwise.
        node.run(["sysctl", "-qw", "net.ipv4.tcp_tw_reuse=1"])
    return others


def prepare(cluster, arguments):
    """The server, and the ways to it: {name: (the client's node, its target)}."""
    direct, bare, vip, haproxy, vip_host, vip_container, nft_host, nft_container, *more = start_server(cluster, arguments)
    protected, kube, docker_host, docker_container, shared_host, shared_container, sticky, uncaught = more
    start_ipvs(bare, f"ip route add local {ADDRESS} dev lo src {bare.address} mtu 1500")
    # The further VIPs share a backend, which would protect them all.
    start_vipd(vip, arguments.vips, arguments.remembered, masquerade="no" if arguments.vips > 1 else None)
    start_haproxy(haproxy)
    ways = {"direct": (direct, DIRECT), "bare IPVS": (bare, VIP), "VIP": (vip, VIP), "HAProxy": (haproxy, PROXY),
            "direct, beside bare IPVS": (bare, DIRECT), "direct, beside vipd": (vip, DIRECT)}
    if has_iptables():
        put_behind(vip_host, vip_container)
        put_behind(nft_host, nft_container)
        vip_host.run(["nft", MASQUERADE])
        start_vipd(vip_host)
        nft_host.run(["nft", "-f", "-"], input=NFTABLES)
        ways |= {"forwarding on, VIP": (vip_host, VIP), "forwarding on, nftables": (nft_host, VIP),
                 "container, VIP": (vip_container, VIP), "container, nftables": (nft_container, VIP),
                 "container, to a backend": (vip_container, f"{BACKENDS[0]}:{PORT}")}
        assert vip.status()["dns"]["caught"]
        start_vipd(uncaught, dns_catch="no")
        ways |= {"VIP, dns_catch = no": (uncaught, VIP), "direct, dns_catch = no": (uncaught, DIRECT)}
        start_sticky(sticky)
        ways |= {"sticky VIP, hiding": (sticky, VIP)}
        start_vipd(protected, masquerade="yes")
        start_ipvs(kube, KUBE_PROXY)
        ways |= {"protected VIP": (protected, VIP), "IPVS as kube-proxy": (kube, VIP)}
        put_behind(shared_host, shared_container)
        shared_host.run(["nft", MASQUERADE])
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


def beside(ways):
    """For each way, the direct one from the same place."""
    return {way: (node, f"{OWN_OTHER}:{PORT}" if way.startswith("own") else DIRECT) for way, (node, _) in ways.items()}


def measure(ways, arguments, load):
    """The rates per second of each (node, target), round by round."""
    rounds, seconds = (5, COUNTED_SECONDS[load]) if arguments.stock else (41, 0.05)
    rates = {way: [] for way in ways}
    for _ in range(int(os.environ.get("VIPD_BENCH_ROUNDS") or rounds)):
        for (node, target), found in rates.items():
            found.append(float(node.run([arguments.program, load, target, seconds]).stdout))
    return rates


def median_ratio(rates, others):
    return statistics.median(a / b for a, b in zip(rates, others))


def report_hiding(cluster, ways, rates, arguments):
    chosen = [way for way in HIDING if way in ways]
    with without_hiding(cluster):
        without = {load: measure([ways[way] for way in chosen], arguments, load) for load in LOADS}
    for way in chosen:
        connect, request, stream = (median_ratio(rates[load][ways[way]], without[load][ways[way]]) for load in LOADS)
        guest.verdict(f"new connections: '{way}' against the same without hiding", connect, HIDING[way])
        print(f"    requests: {request:.3f}, throughput: {stream:.3f}", flush=True)


def report_watching(ways, rates, arguments):
    """Last, because the kernel then reports the sockets that any node closes, the server's too."""
    way = add_backend(ways["direct, beside vipd"][0], arguments), DIRECT
    print("direct, beside a backend, of direct: " + ", ".join(
        f"{name} {median_ratio(measure([way], arguments, load)[way], rates[load][ways['direct']]):.3f}"
        for load, name in LOADS.items()))


def send_look_ups(node, n=500):
    """Microseconds for each query that the node sends to a name server."""
    query = b"\0\1\1\0\0\1\0\0\0\0\0\1\3api\11eu-west-1\7example\3com\0\0\1\0\1\0\0\x29\4\xd0" + bytes(6)
    with inside(node.netns), socket.socket(type=socket.SOCK_DGRAM) as s:
        begun = time.perf_counter()
        for _ in range(n):
            s.sendto(query, (OTHER, 53))
        return (time.perf_counter() - begun) / n * 1e6


def report(cluster, ways, arguments):
    direct = beside(ways)
    rates = {load: measure([*ways.values(), *direct.values()], arguments, load) for load in LOADS}

    def ratio(load, way, other):
        return median_ratio(rates[load][ways[way]], rates[load][ways[other]])

    print("per second, of direct, and of direct from the same place")
    print(f"{'':26}" + "".join(f"{name:>29}" for name in LOADS.values()))
    for way, at in ways.items():
        print(f"{way:26}" + "".join(f"{statistics.median(rates[load][at]):15.0f}  {ratio(load, way, 'direct'):.3f}  "
                                    f"{median_ratio(rates[load][at], rates[load][direct[way]]):.3f}" for load in LOADS))
    print("noise, as the widest range of one way's rounds: " + ", ".join(
        f"{name} {max((max(r) - min(r)) / statistics.median(r) for r in rates[load].values()):.1%}"
        for load, name in LOADS.items()))
    for way, other, least in TARGETS:
        if way in ways and other in ways:
            guest.verdict(f"new connections: '{way}' against '{other}'", ratio("connect", way, other), least)
            print(f"    requests: {ratio('request', way, other):.3f}, throughput: {ratio('stream', way, other):.3f}")
    if "VIP" in ways and "VIP, dns_catch = no" in ways:
        more = statistics.median(send_look_ups(ways["VIP"][0]) - send_look_ups(ways["VIP, dns_catch = no"][0])
                                 for _ in range(9))
        if arguments.stock:
            print(f"a foreign look-up beside five zones: {more * 1000:.0f} more instructions")
        else:
            guest.verdict("a foreign look-up beside five zones takes longer by", more, 10, " us", at_least=False)
    if has_iptables():
        report_hiding(cluster, ways, rates, arguments)
    if arguments.stock and not arguments.only:
        report_watching(ways, rates, arguments)


def report_beside(cluster, arguments):
    """Each build has a plain host, and one with a container whose look-ups are caught."""
    without, *nodes = start_server(cluster, arguments)
    builds = []
    for under in [], ["sh", "-c", 'shift && exec "$0" "$@"', arguments.beside]:
        plain, host, container, *nodes = nodes
        put_behind(host, container, "docker0")
        host.run(["nft", MASQUERADE])
        for node in plain, host:
            start_vipd(node, under=under)
        assert "look-ups-guests" in host.run("nft list chains").stdout
        builds.append({f"{place}, {way}": (node, target) for way, target in (("VIP", VIP), ("direct", DIRECT))
                       for place, node in (("plain host", plain), ("host with containers", host), ("container", container))})
    ours, theirs = builds
    for load, name in LOADS.items():
        rates = measure([build[way] for way in ours for build in builds], arguments, load)
        for way in ours:
            guest.verdict(f"{name}: {way}, against the other build", median_ratio(rates[ours[way]], rates[theirs[way]]),
                          0.98 if way.startswith("plain") else 0.97)
    for name, build in ("this", ours), ("the other", theirs):
        more = statistics.median(send_look_ups(build["plain host, VIP"][0]) - send_look_ups(without) for _ in range(9))
        cost = f"{more * 1000:.0f} more instructions" if arguments.stock else f"{more:.1f} us longer"
        print(f"a foreign look-up takes {cost} with {name} build than without vipd")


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
    if arguments.stock and not arguments.beside and "VIPD_DOCKER" not in os.environ:
        os.environ["VIPD_DOCKER"] = subprocess.run([guest.REPO / "tests" / "lib" / "get_program", "docker"], text=True,
                                                   stdout=subprocess.PIPE).stdout.strip()
    guest.enter("stock" if arguments.stock else None, timeout=1800, options=["--count-instructions"])
    if os.environ["VIPD_KERNEL"] == "stock":
        load_ipvs(arguments.table_bits)
    with Cluster(nodes=8 if arguments.beside else 17) as cluster:
        if arguments.beside:
            return report_beside(cluster, arguments)
        ways = prepare(cluster, arguments)
        print(f"kernel {os.uname().release}; {pathlib.Path('/proc/net/ip_vs').read_text().splitlines()[0]}", flush=True)
        if arguments.profile:
            profile(ways, arguments)
        else:
            report(cluster, ways, arguments)


if __name__ == "__main__":
    main()
