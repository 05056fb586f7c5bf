# SPDX-License-Identifier: GPL-2.0-or-later
"""Every client reaches every backend, with the real runtimes and their rules.

The backend is on node 1, and so are all clients but one. A client is a network namespace, in which the test makes its
sockets. Each runtime starts once; docs/reference/limits.md names the cells that cannot work."""
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import socket
import subprocess
import time
import types

import pytest
from cluster import HELLOWORLD, endpoint, wait_until
from container import Container
from firewalls import firewall
from namespace import inside
from paper import Backend, Paper
from programs import Docker, Nomad, Podman
from tagged import running
from waiting import Sockets

pytestmark = pytest.mark.long

# In an emulator, on a busy machine.
PATIENCE = 400
ANSWER_WITHIN = 15
BRIDGE_FILTERS = "net.bridge.bridge-nf-call-iptables={0} net.bridge.bridge-nf-call-ip6tables={0}"
REQUEST = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"
# Bytes of a datagram that arrives in fragments. IPVS refuses such a one in IPv6.
LARGE = 3000


def serve(name, port=80):
    return ["-listen", f":{port}", "-udp", "-host", name]


def socket_in(netns, vip):
    """Of the family and protocol of `vip`, which is one of /v1/table."""
    with inside(netns):
        return socket.socket(socket.AF_INET6 if ":" in vip["address"] else socket.AF_INET,
                             socket.SOCK_DGRAM if vip["protocol"] == "udp" else socket.SOCK_STREAM)


def connect(netns, vip):
    s = socket_in(netns, vip)
    with contextlib.ExitStack() as unless_connected:
        unless_connected.enter_context(s).settimeout(ANSWER_WITHIN)
        s.connect((vip["address"], vip["port"]))
        unless_connected.pop_all()
    return s


def ask(s):
    """The name of who answers."""
    s.sendall(REQUEST.ljust(LARGE if (s.family, s.type) == (socket.AF_INET, socket.SOCK_DGRAM) else 0))
    return s.recv(65536).decode().partition(" host ")[2].partition(" ")[0]


def try_cell(netns, vip):
    try:
        with connect(netns, vip) as s:
            return ask(s)
    except OSError as e:
        return repr(e)


class Site:
    """Two hosts with vipd. The first one has the backends."""

    def __init__(self, cluster):
        self.host, self.other = cluster.nodes
        self.key = cluster.new_key()
        self.options = {}
        self.clients = {"its host": f"/run/netns/{self.host.netns}", "another host": f"/run/netns/{self.other.netns}"}
        self.host.run("ip route del default")

    def start(self, node, **more):
        (node.dir / "services").mkdir(exist_ok=True)
        node.start_vipd(masters=None, poll_interval=None, key_file=self.key, contacts=self.host.address,
                        services_dir=node.dir / "services", offers_dir=node.dir / "offers", dead_confirm="60s",
                        **(self.options if node is self.host else {}), **more)

    def start_both(self, **options):
        self.options = options
        self.start(self.host)
        self.start(self.other)

    def wait_vips(self, name, families):
        """Those of TCP and UDP in these families, once both kernels send to their backend."""
        def in_use(node):
            vips = [v for v in node.api("/v1/table") if v["vip"] == f"{name}.vip.internal:80" and
                    (6 if ":" in v["address"] else 4) in families]
            kernel = node.services()
            assert len(vips) == 2 * len(families), vips
            for v in vips:
                [b] = v["backends"]
                assert b["usable"] and b["in_kernel"], v
                have = kernel.get(f"{v['protocol']} {endpoint(v['address'], 80)}", {})
                assert have.get(endpoint(b["kernel_address"], b["kernel_port"])), (v, have)
            return vips
        wait_until(lambda: in_use(self.other), f"another host uses {name}", PATIENCE, 0.5)
        return wait_until(lambda: in_use(self.host), f"its host uses {name}", PATIENCE, 0.5)

    def run_cells(self, name, families, when, clients=None):
        """Returns those that fail."""
        failed = {}
        for vip in self.wait_vips(name, families):
            for client in clients or self.clients:
                cell = (client, vip["protocol"], 6 if ":" in vip["address"] else 4)
                answer = try_cell(self.clients[client], vip)
                print(f"{name}, {when}: {cell}: {answer}")
                if answer != name:
                    failed[cell] = answer
        return failed

    def assert_all_cells_work(self, name, families=(4,)):
        """With and without the filters of bridges, and for protected VIPs."""
        failed = {}
        if os.path.exists("/proc/sys/net/bridge"):
            self.host.run(f"sysctl -qw {BRIDGE_FILTERS.format(0)}")
            failed["without br_netfilter"] = self.run_cells(name, families, "without br_netfilter")
            self.host.run(f"sysctl -qw {BRIDGE_FILTERS.format(1)}")
        failed["by default"] = self.run_cells(name, families, "by default")
        assert not any(v["protected"] for v in self.host.api("/v1/table"))
        for node in self.host, self.other:
            node.stop_vipd()
            self.start(node, masquerade="yes")
            wait_until(lambda n=node: any(v["protected"] for v in n.api("/v1/table")), "VIPs are protected", PATIENCE)
        failed["protected"] = self.run_cells(name, families, "protected")
        assert not any(failed.values()), failed

    def why(self, name):
        return " ".join(self.host.vipctl("why", "--all", f"{name}.vip.internal", json=False).stdout.split())


@pytest.fixture
def site(own_cluster):
    """Docker loads br_netfilter, and Nomad asks for it. It changes all bridges, so only a guest gets it here."""
    modprobe = pathlib.Path("/proc/sys/kernel/modprobe").read_text().strip()
    in_guest = os.environ.get("VIPD_KERNEL") in ("uml", "stock")
    if in_guest:
        subprocess.run([modprobe, "br_netfilter"], check=True)
    yield Site(own_cluster)
    if in_guest:
        # modprobe -r would also remove the module bridge, and with it the switches of other tests' clusters.
        subprocess.run(["rmmod", "br_netfilter"], check=True)


def offer(site, name, port, protocols=("tcp", "udp")):
    (site.host.dir / "services" / f"{name}.conf").write_text("".join(
        f"[{name}-{p}]\nvip = {name}:80\nport = {port}\nprotocol = {p}\n" for p in protocols))


@pytest.mark.stock
def test_a_process(site):
    """Its own namespace is its host's. By UDP it listens on one address, or it would answer from any."""
    with Container(site.host) as container:
        site.host.run("sysctl -qw net.ipv4.ip_forward=1")
        site.host.spawn("web", [HELLOWORLD, "-listen", f"{site.host.address}:8080", "-udp", "-host", "web"])
        site.start_both()
        offer(site, "web", 8080)
        site.clients["a container"] = f"/run/netns/{container.netns}"
        site.assert_all_cells_work("web")


def run_container(engine, name, network, *options, port=80):
    """Returns its network namespace."""
    engine.docker("run", "-d", "--name", name, "--network", network, *options, engine.image, "helloworld",
                  *serve(name, port))
    return f"/proc/{engine.holder.pid}/root/proc/{engine.api(f'/containers/{name}/json')['State']['Pid']}/ns/net"


def publish(port):
    return ["-p", f"{port}:80", "-p", f"{port}:80/udp"]


def run_containers(site, engine, ipv6=False):
    for number, network in enumerate(["near", "far"], 1):
        engine.docker("network", "create", *["--ipv6", f"--subnet=fd00:d:{number}::/64"] * ipv6, network)
    site.clients["itself"] = run_container(engine, "web", "near", *publish(8080))
    site.clients["beside it"] = run_container(engine, "beside", "near")
    site.clients["on another bridge"] = run_container(engine, "apart", "far")
    site.start_both(**engine.options(), offer_all="yes")


def assert_a_service_file_works(site):
    """No runtime tells of its container."""
    offer(site, "file", 8080, ["tcp"])

    def follows():
        vips = [v for v in site.host.api("/v1/table") if v["vip"] == "file.vip.internal:80" and "." in v["address"]]
        assert vips and vips[0]["backends"][0].get("kernel_port") == 80 and vips[0]["backends"][0]["usable"], vips
        site.host.wait_no_diff()
        return vips[0]
    vip = wait_until(follows, "its host sends to the container", PATIENCE, 0.5)
    near = [netns for client, netns in site.clients.items() if client != "another host"]
    assert [try_cell(netns, vip) for netns in near] == ["web"] * len(near)
    return vip


def assert_connections_through_the_proxy_stay(site):
    """Version 0.2.0 sent to the published port. A connection of that time outlasts drain_timeout."""
    [vip] = [v for v in site.wait_vips("web", [4]) if v["protocol"] == "tcp"]
    service, proxy = f"{vip['address']}:80", f"{site.host.address}:8080"
    container = f"{vip['backends'][0]['kernel_address']}:80"
    site.host.stop_vipd()
    site.host.run(f"ipvsadm -a -t {service} -r {proxy} -m && ipvsadm -d -t {service} -r {container}")
    with connect(site.clients["its host"], vip) as s:
        assert ask(s) == "web"
        site.start(site.host, drain_timeout="1s")
        wait_until(lambda: site.host.services()[f"tcp {service}"] == {proxy: 0, container: 1}, "the proxy drains")
        time.sleep(3)
        assert ask(s) == "web"
    wait_until(lambda: list(site.host.services()[f"tcp {service}"]) == [container], "the proxy leaves", PATIENCE)


def assert_the_proxy_serves_without_the_rules(site):
    def by_the_proxy():
        [vip] = [v for v in site.wait_vips("web", [4]) if v["protocol"] == "tcp"]
        return vip["backends"][0]["kernel_port"] == 8080 and vip
    vip = wait_until(by_the_proxy, "its host sends to the published port", PATIENCE, 0.5)
    assert [try_cell(netns, vip) for netns in site.clients.values()] == ["web"] * len(site.clients)


def assert_large_answers_arrive(site, docker):
    """vipd's rules copy them on their way to another container. The test is the server, in a container's namespace."""
    netns = run_container(docker, "bulk", "near", *publish(8082), port=81)
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor() as pool:
        tcp, udp = (stack.enter_context(socket_in(netns, {"address": "::", "protocol": p})) for p in ("tcp", "udp"))
        for server in tcp, udp:
            server.settimeout(ANSWER_WITHIN)
            server.bind(("::", 80))
        tcp.listen()

        def answer(protocol, data):
            if protocol == "udp":
                udp.sendto(data, udp.recvfrom(1)[1])
                return
            with tcp.accept()[0] as peer:
                peer.recv(1)
                peer.sendall(data)
        for vip in site.wait_vips("bulk", [4, 6]):
            if vip["protocol"] == "udp" and ":" in vip["address"]:
                continue
            data = b"x" * (LARGE if vip["protocol"] == "udp" else 1000 * LARGE)
            pool.submit(answer, vip["protocol"], data)
            with connect(site.clients["on another bridge"], vip) as s, s.makefile("rb") as answers:
                s.sendall(b"?")
                assert len(answers.read(len(data))) == len(data)


def assert_a_container_without_ipv6_works_as_documented(site, docker):
    """Since Docker 28, docker-proxy answers a datagram from the address that it was sent to."""
    run_container(docker, "plain", "bridge", *publish(8081))
    failed = site.run_cells("plain", [6], "by the proxy", ["its host", "another host", "on another bridge"])
    assert list(failed) == ([("on another bridge", "udp", 6)] if docker.major_version() < 28 else [])
    assert "before Docker 28, containers of this node get no answers from it by UDP" in site.why("plain")


@pytest.mark.parametrize("proxy", [True, False], ids=["with_proxy", "without_proxy"])
def test_docker(site, proxy):
    with running(Docker, site.host, **{"userland-proxy": proxy, "ip6tables": True, "experimental": True}) as docker:
        run_containers(site, docker, ipv6=True)
        site.assert_all_cells_work("web", [4, 6])
        assert "do not carry its answers" not in site.why("web")
        assert_large_answers_arrive(site, docker)
        if proxy:
            assert_connections_through_the_proxy_stay(site)
            assert_a_container_without_ipv6_works_as_documented(site, docker)
        assert_a_service_file_works(site)
        site.host.stop_vipd()
        site.start(site.host, masquerade="no")
        wait_until(lambda: "do not carry its answers" in site.why("web"), "why tells what masquerade = no costs")
        if proxy:
            assert_the_proxy_serves_without_the_rules(site)


def assert_a_flush_of_its_rules_is_noticed(site, podman):
    """Other hosts then come to Podman's socket, which never accepts."""
    def listening():
        return next(v["backends"][0]["listening"] for v in site.other.api("/v1/table")
                    if (v["vip"], v["protocol"]) == ("web.vip.internal:80", "tcp") and "." in v["address"])
    [vip] = [v for v in site.wait_vips("web", [4]) if v["protocol"] == "tcp"]
    site.host.run("nft flush ruleset")
    with connect(site.clients["another host"], vip):
        wait_until(lambda: "queue" in listening(), "the other host knows that it accepts nothing", PATIENCE, 0.5)
    podman.docker("network", "reload", "web")
    wait_until(lambda: listening() == "listening", "it is back", PATIENCE, 0.5)
    assert try_cell(site.clients["another host"], vip) == "web"


def test_podman_with_only_a_service_file(site):
    def wait_problem(words):
        def has_it():
            [b] = next(v["backends"] for v in site.other.api("/v1/table") if v["address"] == vip["address"])
            assert (words in (b["problem"] or "")) if words else not b["problem"], b
            return True
        wait_until(has_it, f"the other host knows: {words or 'it is back'}", 60, 0.5)

    with running(Podman, site.host, nftables=True) as podman:
        podman.docker("network", "create", "near")
        run_container(podman, "web", "near", *publish(8080))
        site.start_both()
        vip = assert_a_service_file_works(site)
        wait_until(site.other.services, "the other host has the VIP", PATIENCE)
        site.host.run("nft flush ruleset")
        with connect(site.clients["another host"], vip):
            wait_problem("accept")
        podman.docker("network", "reload", "web")
        wait_problem(None)
        assert_a_service_file_works(site)
        assert try_cell(site.clients["another host"], vip) == "web"


@pytest.mark.parametrize("nftables", [False, True], ids=["iptables", "nftables"])
def test_podman(site, nftables):
    with running(Podman, site.host, nftables=nftables) as podman:
        run_containers(site, podman)
        assert ("inet netavark" in site.host.run("nft list tables").stdout) == nftables
        site.assert_all_cells_work("web")
        assert_a_service_file_works(site)
        assert_a_flush_of_its_rules_is_noticed(site, podman)


@pytest.mark.parametrize("name", ["ufw", "firewalld"])
@pytest.mark.parametrize("runtime", [Docker, Podman])
def test_a_container_connects_directly_beside_a_vip(site, runtime, name):
    """From one source port, in both orders, to a backend on another host and one on its own. The firewall starts first,
    as at a boot: firewalld would flush the runtime's rules."""
    if not os.environ.get(f"VIPD_{name.upper()}"):
        pytest.skip(f"tests/lib/unpack could not fetch {name}")
    paper, ports = Paper(site.host.dir / "tasks.json"), itertools.count(20000)
    vips = {site.other: "10.200.0.1", site.host: "10.200.0.2"}
    for node, vip in vips.items():
        paper.set_app(f"/{node.name}", {"VIP_0": f"{vip}:7000"}, [Backend(node.address, 7000)])
    paper.write()
    with (firewall(name, site.host, ["7000/tcp"]) as (run, _), running(runtime, site.host) as engine,
          Sockets() as sockets):
        if name == "firewalld":  # as the runtimes do it where they reach its bus
            run("firewall-cmd --zone=trusted --add-source=172.30.0.0/24")
        engine.docker("network", "create", "--subnet=172.30.0.0/24", "near")
        client = types.SimpleNamespace(netns=run_container(engine, "client", "near"))
        listeners = {node: sockets.listen(node, 7000) for node in vips}
        site.host.start_vipd(wait=False, **paper.options)
        wait_until(lambda: [any(s.values()) for s in site.host.services().values()] == [True] * 2 and
                   site.host.status()["kernel"]["in_sync"], "the VIPs are there", PATIENCE, 1)
        twins = []
        for (node, vip), order in itertools.product(vips.items(), (1, -1)):
            port = next(ports)
            for to in [vip, node.address][::order]:
                twins.append(sockets.connect(client, to, 7000, listeners[node], source_port=port))
        for c in twins:
            c.assert_works()
        assert site.host.status()["firewall"]["repairs"] == 0


def bridge_job(name, *tags):
    services = "".join(f"""
    service {{
      provider = "nomad"
      name     = "{name}-{i}"
      port     = "http"
      tags     = ["vipd.vip={name}:80", "{tag}"]
    }}""" for i, tag in enumerate(tags))
    return f"""job "{name}" {{
  group "{name}" {{
    network {{
      mode = "bridge"
      port "http" {{ to = 80 }}
    }}{services}
    ephemeral_disk {{ size = 101 }}
    task "server" {{
      driver = "raw_exec"
      config {{
        command = "{HELLOWORLD}"
        args    = ["{'", "'.join(serve(name))}"]
      }}
      resources {{ memory = 64 }}
    }}
  }}
}}"""


def test_nomad_in_bridge_mode(site):
    with Container(site.host) as container, running(Nomad, site.host, bridge=True) as nomad:
        nomad.wait_clients(1)
        nomad.run_job(bridge_job("web", "vipd.protocol=tcp", "vipd.protocol=udp"))
        nomad.run_job(bridge_job("beside"))
        for client, name in ("itself", "web"), ("beside it", "beside"):
            [allocation] = nomad.wait(lambda name=name: nomad.allocations(name), f"{name} runs")
            site.clients[client] = f"/proc/{nomad.holder.pid}/root/run/netns/{allocation['ID']}"
        site.clients["on another bridge"] = f"/run/netns/{container.netns}"
        site.start_both(**nomad.options())
        site.assert_all_cells_work("web")
