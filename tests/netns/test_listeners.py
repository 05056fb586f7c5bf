# SPDX-License-Identifier: GPL-2.0-or-later
"""Whether a node's backends listen, where that is behind a port mapping or in a container: real namespaces, real sockets.
What needs neither is in tests/unit/test_listeners.c."""
import contextlib
import ctypes
import os
import pathlib
import re
import socket
import subprocess
import sys
import threading
import time
import uuid

import pytest
from cluster import BUILD, REPO, ip, wait_until
from timing import in_time, wait_in_time

LIBC = ctypes.CDLL(None, use_errno=True)
NODE, CONTAINER = "10.7.0.1", "172.16.7.2"
NODE6, CONTAINER6 = "fd07::1", "fd07:7::2"


class Namespace:
    def __init__(self, name):
        self.name = name
        ip([f"netns add {name}"])
        ip(["link set lo up"], name)

    def call(self, function):
        """Runs it in a thread that is in this namespace: sockets made there stay there."""
        result = []

        def inside():
            fd = os.open(f"/run/netns/{self.name}", os.O_RDONLY)
            try:
                if LIBC.setns(fd, 0) != 0:
                    raise OSError(ctypes.get_errno(), "setns")
                result.append(function())
            finally:
                os.close(fd)
        thread = threading.Thread(target=inside)
        thread.start()
        thread.join()
        return result[0]

    def listen(self, port, address="::", backlog=64):
        """By default at all addresses, of IPv4 too."""
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        return self.call(lambda: socket.create_server((address, port), family=family, backlog=backlog,
                                                      dualstack_ipv6=address == "::"))

    def run(self, command):
        subprocess.run(["nsenter", f"--net=/run/netns/{self.name}", *command], check=True)

    def delete(self):
        if os.path.exists(f"/run/netns/{self.name}"):
            ip([f"netns del {self.name}"])


def unit_capabilities():
    text = (REPO / "agent" / "systemd" / "vipd.service.in").read_text()
    return re.search("^CapabilityBoundingSet=(.*)", text, re.MULTILINE)[1].lower().replace("cap_", "").split()


class Watch:
    """What vipd on the node knows of these backends, with the rights that its unit gives it, or fewer."""

    def __init__(self, node, *backends, capabilities=None):
        self.states = {}
        rights = ["-all"] + ["+" + c for c in (unit_capabilities() if capabilities is None else capabilities)]
        self.process = subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{node.name}", "setpriv", "--bounding-set=" + ",".join(rights),
             BUILD / "tests" / "netns" / "watch-listeners", *backends],
            text=True, stdout=subprocess.PIPE)
        self.changed = threading.Condition()
        self.thread = threading.Thread(target=self._read)
        self.thread.start()

    def _read(self):
        for line in self.process.stdout:
            backend, state = line.rstrip().split(maxsplit=1)
            with self.changed:
                self.states[backend] = state
                self.changed.notify_all()

    def wait(self, backend, state, timeout=30):
        """Until it is said to be so; returns the time that took."""
        begun = time.monotonic()
        with self.changed:
            assert self.changed.wait_for(lambda: self.states.get(backend) == state, timeout), (state, self.states)
        return time.monotonic() - begun

    def close(self):
        self.process.kill()
        self.process.wait()
        self.thread.join()


@pytest.fixture
def node():
    n = Namespace(f"li{os.getpid()}-node")
    ip([f"addr add {NODE}/32 dev lo", f"addr add {NODE6}/128 dev lo nodad"], n.name)
    yield n
    n.delete()


@pytest.fixture
def container(node):
    """Behind the node, as a container on a bridge is."""
    c = Namespace(f"li{os.getpid()}-ct")
    ip([f"link add ct type veth peer name eth0 netns {c.name}", "addr add 172.16.7.1/24 dev ct",
        "addr add fd07:7::1/64 dev ct nodad", "link set ct up"], node.name)
    ip([f"addr add {CONTAINER}/24 dev eth0", f"addr add {CONTAINER6}/64 dev eth0 nodad", "link set eth0 up",
        "route add default via 172.16.7.1", "route add default via fd07:7::1"], c.name)
    yield c
    c.delete()


@pytest.fixture
def watch(node):
    all_ = []

    def start(*backends, **more):
        all_.append(Watch(node, *backends, **more))
        return all_[-1]
    yield start
    for w in all_:
        w.close()


@pytest.mark.quick
def test_container(node, container, watch):
    """An address of the container's own, by IPv4 and IPv6. Whoever else has the same port on the node does not
    matter."""
    four, six = f"tcp/{NODE}:31000", f"tcp/[{NODE6}]:31000"
    stranger = node.listen(80)
    w = watch(f"{four}/{CONTAINER}:80", f"{six}/[{CONTAINER6}]:80")
    w.wait(four, "no")
    w.wait(six, "no")
    with container.listen(80):
        w.wait(four, "yes")
        w.wait(six, "yes")
    w.wait(four, "no")
    w.wait(six, "no")
    stranger.close()


def map_port(node, port, protocol="tcp"):
    """To the container's port 80, for connections from the node itself, as Docker does it."""
    node.run(["nft", f"""
        table ip docker {{
            chain output {{
                type nat hook output priority -100
                ip daddr {NODE} {protocol} dport {port} dnat to {CONTAINER}:80
            }}
        }}"""])


@pytest.mark.parametrize("proxy", [True, False])
def test_docker_mapping(node, container, watch, proxy):
    """Docker maps a port of the node by DNAT, and mostly has a docker-proxy that listens there, whatever the container
    does."""
    map_port(node, 31000)
    listener = node.listen(31000, "0.0.0.0") if proxy else None
    backend = f"tcp/{NODE}:31000"
    w = watch(backend)
    w.wait(backend, "no")
    best = 1
    for _ in range(5):
        with container.listen(80):
            w.wait(backend, "yes")
        best = min(best, w.wait(backend, "no"))
    in_time(best, 0.2, "the kernel tells of the closing; looking alone takes up to half a second")
    if listener:
        listener.close()


PUBLISHED = f"tcp/{NODE}:31000"


def wait_target(w, has_rule):
    w.wait(f"{PUBLISHED}/target", f"{CONTAINER}:80" if has_rule else "none", 10)


@pytest.mark.parametrize("order", [1, -1])
def test_two_services_at_a_port_share_what_a_runtime_told(node, container, watch, order):
    with node.listen(31000):
        w = watch(*[PUBLISHED, f"{PUBLISHED}/{NODE}:31000/{CONTAINER}:80"][::order])
        with container.listen(80):
            w.wait(PUBLISHED, "yes")
        w.wait(PUBLISHED, "no", 10)


def test_a_rule_beside_a_program_in_the_other_family(node, container, watch):
    six = f"tcp/[{NODE6}]:31000"
    with node.listen(31000, NODE6), container.listen(80):
        w = watch(PUBLISHED, six)
        w.wait(six, "yes")
        w.wait(PUBLISHED, "no")
        time.sleep(0.2)  # the handshakes become rare
        map_port(node, 31000)
        w.wait(PUBLISHED, "yes")


def test_a_container_that_restarts_beside_a_program_in_the_other_family(node, container, watch):
    """Its rule is known, so its port is not vacant. That would get two handshakes a second, and be back late."""
    def refused():
        lines = container.call(pathlib.Path("/proc/thread-self/net/snmp").read_text).splitlines()
        return int(dict(zip(*(l.split() for l in lines if l.startswith("Tcp:"))))["OutRsts"])
    six = f"tcp/[{NODE6}]:31000"
    map_port(node, 31000)
    with node.listen(31000, NODE6):
        with container.listen(80):
            w = watch(PUBLISHED, six)
            w.wait(six, "yes")
            wait_target(w, True)
        w.wait(PUBLISHED, "no")
        before = refused()
        wait_in_time(lambda: refused() >= before + 20, "the container gets twenty handshakes", 5)


def test_a_rule_that_comes_after_the_socket(node, container, watch):
    w = watch(PUBLISHED)
    w.wait(PUBLISHED, "no")
    with node.listen(31000), container.listen(80):
        w.wait(PUBLISHED, "yes")
        map_port(node, 31000)
        wait_target(w, True)


@pytest.fixture
def group():
    """A control group. The guest's /sys has none."""
    root = pathlib.Path("/sys/fs/cgroup")
    with contextlib.ExitStack() as stack:
        if not (root / "cgroup.procs").exists():
            subprocess.run(["mount", "-t", "cgroup2", "cgroup", root], check=True)
            stack.callback(subprocess.run, ["umount", "-l", root], check=True)
        folder = root / f"vipd-{uuid.uuid4()}"
        folder.mkdir()
        yield folder
        folder.rmdir()


@contextlib.contextmanager
def socket_of_podman(node, tmp_path, group):
    """A program of that name listens."""
    (tmp_path / "podman").symlink_to(sys.executable)
    os.makedirs("/run/libpod", exist_ok=True)
    script = (f"import pathlib, socket, sys; pathlib.Path('{group}/cgroup.procs').write_text('0');"
              "s = socket.create_server(('', 31000)); print(flush=True); sys.stdin.read()")
    with subprocess.Popen(["nsenter", f"--net=/run/netns/{node.name}", tmp_path / "podman", "-c", script],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as podman:
        assert podman.stdout.readline()
        yield


@pytest.mark.parametrize("rule_comes", [True, pytest.param(False, marks=pytest.mark.long)])
def test_podmans_socket_waits_for_its_rule(node, container, watch, tmp_path, group, rule_comes):
    w = watch(PUBLISHED, f"tcp/{NODE}:31001")
    w.wait(PUBLISHED, "no")
    with socket_of_podman(node, tmp_path, group), container.listen(80), node.listen(31001):
        w.wait(f"tcp/{NODE}:31001", "yes")
        time.sleep(0.5)
        w.wait(PUBLISHED, "no", 0)
        if rule_comes:
            map_port(node, 31000)
        w.wait(PUBLISHED, "yes", 20 if rule_comes else 90)
        wait_target(w, rule_comes)


def test_a_rule_that_outlasts_its_container(node, container, watch):
    map_port(node, 31000)
    with container.listen(80):
        w = watch(PUBLISHED)
        wait_target(w, True)
    w.wait(PUBLISHED, "no")
    container.run(["ip", "addr", "flush", "eth0"])
    time.sleep(1)
    w.wait(PUBLISHED, "no", 0)


def test_a_rule_that_comes_before_its_container(node, container, watch):
    """Docker starts one in this order."""
    container.run(["ip", "addr", "flush", "eth0"])
    w = watch(PUBLISHED)
    w.wait(PUBLISHED, "no")
    map_port(node, 31000)
    with node.listen(31000), container.listen(80):
        time.sleep(1)
        w.wait(PUBLISHED, "no", 0)
        container.run(["ip", "addr", "add", f"{CONTAINER}/24", "dev", "eth0"])
        container.run(["ip", "route", "add", "default", "via", "172.16.7.1"])
        w.wait(PUBLISHED, "yes")


@pytest.mark.long
def test_a_new_firewall_does_not_keep_a_port_closed(node, watch):
    w = watch(PUBLISHED)
    w.wait(PUBLISHED, "no")
    node.run(["nft", "table ip wall { chain in { type filter hook input priority 0; policy drop; }; }"])
    with node.listen(31000):
        w.wait(PUBLISHED, "unknown", 90)


def test_a_rule_that_is_flushed_and_comes_back(node, container, watch):
    map_port(node, 31000)
    with node.listen(31000), container.listen(80):
        w = watch(PUBLISHED)
        wait_target(w, True)
        node.run(["nft", "flush ruleset"])
        wait_target(w, False)
        map_port(node, 31000)
        wait_target(w, True)


def test_a_rule_that_was_missing_when_vipd_started(node, container, watch):
    with node.listen(31000), container.listen(80), node.call(lambda: socket.create_connection((NODE, 31000))):
        w = watch(PUBLISHED)
        w.wait(PUBLISHED, "yes")
        map_port(node, 31000)
        wait_target(w, True)


def test_own_listener_is_believed(node, watch):
    """A port that is not mapped, beside rules that map others."""
    map_port(node, 31001)
    backend = f"tcp/{NODE}:31000"
    w = watch(backend)
    w.wait(backend, "no")
    with node.listen(31000):
        w.wait(backend, "yes")
    w.wait(backend, "no")


def test_only_at_loopback(node, watch):
    """The commonest mistake: the task takes connections from its own node only."""
    tcp, udp = f"tcp/{NODE}:31000", f"udp/{NODE}:31000"
    with node.listen(31000, "127.0.0.1"), node.call(lambda: socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)) as s:
        s.bind(("::1", 31000))
        w = watch(tcp, udp, f"tcp/{NODE}:31001")
        w.wait(tcp, "no, but 127.0.0.1")
        w.wait(udp, "no, but ::1")
        w.wait(f"tcp/{NODE}:31001", "no")
    with node.listen(31002, "0.0.0.0"):
        watch("tcp/[::1]:31002").wait("tcp/[::1]:31002", "no")
    with node.call(lambda: socket.create_server(("::", 31003), family=socket.AF_INET6)):  # IPv6 only, at all addresses
        watch(f"tcp/{NODE}:31003").wait(f"tcp/{NODE}:31003", "no")


def test_bound_to_a_device(node, container, watch):
    """The kernel finds such a socket only for packets of the device that has the address."""
    backend = "tcp/172.16.7.1:31000"
    w = watch(backend)
    w.wait(backend, "no")
    with node.call(lambda: socket.socket(socket.AF_INET)) as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"ct")
        server.bind(("", 31000))
        server.listen()
        w.wait(backend, "yes")
    w.wait(backend, "no")


def test_stuck_container(node, container, watch):
    """One that does not accept any more drops what comes: there is no answer, of either kind."""
    backend = f"tcp/{NODE}:31000"
    w = watch(f"{backend}/{CONTAINER}:80")
    w.wait(backend, "no")
    with container.listen(80, backlog=1) as server:
        w.wait(backend, "yes")
        clients = [node.call(lambda: socket.socket(socket.AF_INET)) for _ in range(4)]
        for c in clients:
            c.setblocking(False)
            c.connect_ex((CONTAINER, 80))
        assert w.wait(backend, "full") >= 0.9
        server.settimeout(0.5)
        with pytest.raises(TimeoutError):
            while True:
                server.accept()[0].close()
        w.wait(backend, "yes")
        for c in clients:
            c.close()


def test_restless_container(node, container, watch):
    """One that opens and closes its port all the time does not keep vipd from looking at others."""
    restless, calm = f"tcp/{NODE}:31000", f"tcp/{NODE}:31001"
    w = watch(f"{restless}/{CONTAINER}:80", calm)
    w.wait(calm, "no")
    stop = threading.Event()

    def fidget():
        while not stop.is_set():
            container_socket = socket.socket(socket.AF_INET)
            container_socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            container_socket.bind(("", 80))
            container_socket.listen()
            container_socket.close()
    thread = threading.Thread(target=lambda: container.call(fidget))
    thread.start()
    try:
        time.sleep(1)
        took = []
        for _ in range(5):
            with node.listen(31001):
                took.append(w.wait(calm, "yes"))
            w.wait(calm, "no")
        in_time(min(took), 0.5, "a calm port is known")
    finally:
        stop.set()
        thread.join()


@pytest.mark.parametrize("backend", [f"udp/{NODE}:31000/{CONTAINER}:80", f"udp/{NODE}:31000"])
def test_udp_to_a_container_is_unknown(node, container, watch, backend):
    """It counts as listening, and the container gets nothing that is no client's."""
    map_port(node, 31000, "udp")
    server = container.call(lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    server.bind((CONTAINER, 80))
    w = watch(backend, f"udp/{NODE}:31001")
    w.wait(f"udp/{NODE}:31000", "unknown")
    w.wait(f"udp/{NODE}:31001", "no")
    server.settimeout(0.3)
    with pytest.raises(TimeoutError):
        server.recv(100)
    node.call(lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM)).sendto(b"client", (NODE, 31000))
    assert server.recv(100) == b"client"
    server.close()


def bind(where, port):
    s = where.call(lambda: socket.socket(socket.AF_INET6, socket.SOCK_DGRAM))
    s.bind(("::", port))
    return s


def process_in(container):
    init = subprocess.Popen(["nsenter", f"--net=/run/netns/{container.name}", "sh", "-c", "echo; cat"],
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    init.stdout.readline()
    return init


def test_a_udp_port_that_a_container_has_closed(node, container, watch):
    """By its own addresses, by a rule, and behind a proxy. A port that was never open there may be served otherwise."""
    map_port(node, 31000, "udp")
    never, proxied = f"udp/{CONTAINER}:81", f"udp/{NODE}:31001"
    backends = [f"udp/{CONTAINER}:80", f"udp/[{CONTAINER6}]:80", f"udp/{NODE}:31000"]
    with process_in(container), bind(node, 31001):
        w = None
        for _ in range(2):
            with bind(container, 80) as server:
                w = w or watch(*backends, never, f"{proxied}/{NODE}:31001/{CONTAINER}:80")
                for backend in backends:
                    w.wait(backend, "unknown")
                w.wait(proxied, "yes")
                with pytest.raises(BlockingIOError):
                    server.recv(1, socket.MSG_DONTWAIT)
            for backend in *backends, proxied:
                w.wait(backend, "no")
        w.wait(never, "unknown", 0)


def test_a_udp_port_of_a_container_that_has_ended(node, container, watch):
    """Its runtime removes the rule later."""
    map_port(node, 31000, "udp")
    backend, w = f"udp/{NODE}:31000", None
    for _ in range(2):
        with bind(container, 80), process_in(container):
            w = w or watch(backend)
            w.wait(backend, "unknown")
        w.wait(backend, "no")


def test_without_rights(node, container, watch):
    """The kernel tells only of the node's own sockets then; the rest is noticed by looking."""
    own, contained = f"tcp/{NODE}:31000", f"tcp/{NODE}:31001"
    w = watch(own, f"{contained}/{CONTAINER}:80", capabilities=[])
    w.wait(own, "no")
    with node.listen(31000), container.listen(80):
        w.wait(own, "yes")
        w.wait(contained, "yes")
    w.wait(own, "no")
    w.wait(contained, "no")


def test_namespace_is_not_kept(node, container, watch):
    """The kernel takes the node's end of the cable away when the container's namespace ends."""
    backend = f"tcp/{NODE}:31000"
    w = watch(f"{backend}/{CONTAINER}:80")
    with container.listen(80):
        w.wait(backend, "yes")
    container.delete()

    def is_gone():
        links = subprocess.run(["ip", "-n", node.name, "link"], text=True, check=True, capture_output=True).stdout
        return "ct@" not in links
    wait_until(is_gone, "the namespace has ended while vipd watches")
    assert w.process.poll() is None
