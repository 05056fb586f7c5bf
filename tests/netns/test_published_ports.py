# SPDX-License-Identifier: GPL-2.0-or-later
"""Where a node sends to a container of its own. tests/kernel/test_stock_matrix.py has the same with connections."""
import contextlib
import subprocess
import sys
import time

import pytest
from cluster import HELLOWORLD, endpoint, ip, wait_until
from container import ADDRESS, Container
from port import connect_in
from programs import Docker, Podman
from services import REDIS, Services, new_boot
from tagged import PATIENCE, backends, nothing_leaves, running, wait_used
from vipctl import text_on

OTHER_ADDRESS = "172.17.0.3"
# Closes its port at the first line of input, and ends with the input.
UDP_SERVER = """
import socket, sys
with socket.socket(type=socket.SOCK_DGRAM) as s:
    s.bind(("", 53))
    print(flush=True)
    sys.stdin.readline()
sys.stdin.read()
"""


def destinations(node, vip):
    """Where its kernel sends new connections."""
    return {endpoint(b["kernel_address"], b["kernel_port"]) for b in backends(node, vip) if b.get("kernel_weight")}


def wait_destinations(node, vip, *wanted):
    def agrees():
        assert destinations(node, vip) == set(wanted)
        return True
    wait_until(agrees, f"{node} sends {vip} to {wanted}", PATIENCE)


def wait_listening(node, vip, *wanted):
    def agrees():
        assert [b["listening"] for b in backends(node, vip)] == list(wanted)
        return True
    wait_until(agrees, f"{node} knows whether the backends of {vip} listen", PATIENCE)


def publish(node, to, protocol="tcp"):
    """The node's port 8080."""
    node.run("nft -f -", input="table ip nat; delete table ip nat; table ip nat { chain out { "
             f"type nat hook output priority -100; ip daddr {node.address} {protocol} dport 8080 dnat to {to}; }}; }}")


@contextlib.contextmanager
def serving(where, listen):
    with subprocess.Popen(["nsenter", f"--net=/run/netns/{where.netns}", HELLOWORLD, "-listen", listen]) as server:
        try:
            yield
        finally:
            server.kill()


@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("holder", ["nothing", "a proxy", "a socket that never accepts"])
def test_a_service_file_follows_the_rule_of_its_port(overlay, holder):
    host, other = overlay.nodes
    services = Services(overlay)
    services.write(host, REDIS)
    {"nothing": overlay.close_ports, "a proxy": overlay.open_ports}.get(holder, overlay.hang_ports)(host)
    with Container(host) as container:
        publish(host, f"{ADDRESS}:80")
        with serving(container, ":80"):
            services.start()
            wait_destinations(host, "redis:6379", f"{ADDRESS}:80")
            wait_destinations(other, "redis:6379", f"{host.address}:8080")
            assert f"destination {ADDRESS}:80" in text_on(host, "why", "--all", f"{host.address}:8080")

            # The first table after a restart has it already.
            since = time.monotonic()
            host.stop()
            services.start(host)
            wait_destinations(host, "redis:6379", f"{ADDRESS}:80")
            assert not host.steps_about(host, since)

            ip([f"addr add {OTHER_ADDRESS}/16 dev eth0"], container.netns)
            with nothing_leaves(other):
                publish(host, f"{OTHER_ADDRESS}:80")
                wait_destinations(host, "redis:6379", f"{OTHER_ADDRESS}:80")
        # Its connections stay. It gets no new ones though no backend is better: its address may be given out again.
        wait_listening(host, "redis:6379", "stopped listening")
        wait_destinations(host, "redis:6379")
        [backend] = backends(host, "redis:6379")
        assert (backend["kernel_address"], backend["kernel_port"]) == (OTHER_ADDRESS, 80)


@pytest.mark.quick
@pytest.mark.overlay(nodes=1)
def test_udp_follows_its_rule_until_a_reboot(overlay):
    [host] = overlay.nodes
    services = Services(overlay)
    services.write(host, REDIS + "protocol = udp\n")
    with Container(host):
        publish(host, f"{ADDRESS}:53", "udp")
        services.start()
        wait_destinations(host, "redis:6379", f"{ADDRESS}:53")
        host.stop()
        since = time.monotonic()
        new_boot(host)
        publish(host, f"{OTHER_ADDRESS}:53", "udp")
        services.start()
        wait_destinations(host, "redis:6379", f"{OTHER_ADDRESS}:53")
        assert not [text for t, text in host.steps() if t >= since and ADDRESS in text]


@contextlib.contextmanager
def udp_container(services, host):
    """Yields the container's only process, once vipd uses it."""
    services.write(host, REDIS + "protocol = udp\n")
    with Container(host) as container, subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{container.netns}", sys.executable, "-c", UDP_SERVER],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as server:
        server.stdout.readline()
        publish(host, f"{ADDRESS}:53", "udp")
        services.start()
        wait_destinations(host, "redis:6379", f"{ADDRESS}:53")
        yield server


@pytest.mark.overlay(nodes=1)
def test_a_closed_udp_port_is_remembered_until_a_reboot(overlay):
    [host] = overlay.nodes
    services = Services(overlay)
    with udp_container(services, host) as server:
        server.stdin.write(b"\n")
        for _ in range(2):
            host.stop()
            services.start()
            wait_listening(host, "redis:6379", "not listening yet")
        host.stop()
        new_boot(host)
        services.start()
        wait_listening(host, "redis:6379", "not known")


@pytest.mark.overlay(nodes=1)
def test_an_ended_container_says_nothing_of_another_address(overlay):
    """A virtual machine may be there."""
    [host] = overlay.nodes
    with udp_container(Services(overlay), host) as server:
        server.kill()
        wait_listening(host, "redis:6379", "not listening yet")
        publish(host, f"{OTHER_ADDRESS}:53", "udp")
        wait_listening(host, "redis:6379", "not known")


@pytest.mark.overlay(nodes=2)
def test_a_socket_that_never_accepts_takes_a_task_only_from_its_own_node(overlay):
    """The table of tasks is the same everywhere, so it cannot follow a rule."""
    host, other = overlay.nodes
    overlay.hang_ports(host)
    with Container(host) as container, serving(container, ":80"), \
            connect_in(host.netns, (host.address, 8080), 5):  # as through IPVS: past the rule
        publish(host, f"{ADDRESS}:80")
        overlay.start()
        wait_until(lambda: other.weights() == {host.address: 1, other.address: 1}, "both backends are used")
        with nothing_leaves(other):
            wait_until(lambda: "only a DNAT rule" in text_on(host, "why", overlay.vip), "its own node avoids it")
            assert host.weights()[host.address] == 0
            time.sleep(2)  # twice as long as it takes to report a queue that does not move


def add_ipv6(overlay):
    for n in overlay.nodes:
        ip([f"addr add fd00:9::{n.number + 1}/64 dev eth0 nodad"], n.netns)


@pytest.mark.overlay(nodes=2, ipv6="yes")
def test_a_proxy_for_ipv6_listens_only_while_its_container_does(overlay):
    host, other = overlay.nodes
    add_ipv6(overlay)
    services = Services(overlay)
    services.write(host, REDIS)
    overlay.close_ports(host)
    with Container(host) as container, serving(host, ":8080"):
        publish(host, f"{ADDRESS}:80")
        services.start()
        wait_listening(other, "redis:6379", "not listening yet", "not listening yet")
        with serving(container, ":80"):
            wait_listening(other, "redis:6379", "listening", "listening")
        wait_listening(other, "redis:6379", "stopped listening", "stopped listening")


def address_of(docker, name):
    [network] = docker.api(f"/containers/{name}/json")["NetworkSettings"]["Networks"].values()
    return network["IPAddress"]


@pytest.mark.overlay(nodes=2, ipv6="yes")
def test_docker_in_both_families(overlay):
    """The ports of the two families differ, so only Docker can tell that they lead to one container."""
    host, other = overlay.nodes
    add_ipv6(overlay)
    with running(Docker, host) as docker:
        services = Services(overlay)
        services.start(host, **docker.options())
        services.start(other)
        docker.docker("run", "-d", "--name", "one", "-l", "vipd.vip=web:80", "-p", "0.0.0.0:8000:80",
                      "-p", "[::]:8001:80", "hello", "busybox", "sleep", "1000")
        wait_listening(other, "web:80", "not listening yet", "not listening yet")
        docker.docker("exec", "-d", "one", "helloworld", "-listen", ":80")
        wait_listening(other, "web:80", "listening", "listening")
        wait_destinations(host, "web:80", f"{address_of(docker, 'one')}:80", "[fd00:9::1]:8001")


@pytest.mark.long
@pytest.mark.overlay(nodes=1)
@pytest.mark.parametrize("kind", [Docker, Podman])
def test_a_container_moves_and_has_several_networks(overlay, kind):
    """UDP, where vipd has only the runtime's word."""
    [host] = overlay.nodes
    with running(kind, host) as docker:
        Services(overlay).start(host, **docker.options())
        docker.docker("run", "-d", "--name", "one", "-l", "vipd.vip=dns:53", "-l", "vipd.protocol=udp",
                      "-p", "8053:53/udp", "hello", "helloworld", "-udp", "-listen", ":53")
        first = address_of(docker, "one")
        wait_destinations(host, "dns:53", f"{first}:53")
        docker.docker("stop", "-t", "0", "one")
        docker.serve("squatter")
        docker.docker("start", "one")
        second = address_of(docker, "one")
        assert second != first
        wait_destinations(host, "dns:53", f"{second}:53")

        docker.docker("network", "create", "--internal", "a-first-by-name")
        docker.docker("network", "connect", "a-first-by-name", "one")
        docker.serve("later", "-l", "vipd.vip=later:80", "-p", "80")
        wait_used(host, "later:80", 1)  # so vipd has read the list of containers again
        wait_destinations(host, "dns:53", f"{second}:53")
