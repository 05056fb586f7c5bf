# SPDX-License-Identifier: GPL-2.0-or-later
"""Containers of the real Docker and Podman. tests/kernel/test_stock.py has those with connections."""
import concurrent.futures
import signal
import time

import pytest
from cluster import wait_until
from programs import Docker, Podman
from services import Services, new_boot
from tagged import (
    backends,
    nothing_leaves,
    running,
    wait_health,
    wait_last_resort,
    wait_state,
    wait_used,
    wait_why,
    wait_withheld,
    who_answers,
)
from vipctl import text_on

WEB = ["-l", "vipd.vip=web:80"]
ENDED = "it has ended while vipd cannot ask its runtime"


def start(overlay, docker, **more):
    services = Services(overlay)
    if isinstance(docker, Podman):
        more["before"] = docker.beside()
    services.start(docker.node, **docker.options(), **more)
    services.start(*overlay.others(docker.node))
    return services


@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("kind", [Docker, Podman])
def test_a_container_is_offered_until_its_stop_signal(overlay, kind):
    host, client = overlay.nodes
    with running(kind, host) as docker, concurrent.futures.ThreadPoolExecutor() as pool:
        start(overlay, docker)
        # helloworld does not know this signal, and goes on.
        container = docker.serve("one", *WEB, "-p", "8000:80", "--stop-signal", "SIGUSR1")
        [backend] = wait_used(client, "web:80", 1)
        assert (backend["address"], backend["port"]) == (host.address, 8000)
        assert f"container {container[:12]}" in text_on(client, "why", container)
        with nothing_leaves(client):
            docker.docker("kill", "-s", "HUP", "one")
            docker.serve("two", "-l", "vipd.vip=other:80")
            wait_why(client, "other", "it does not publish that port")
        stopping = pool.submit(docker.docker, "stop", "-t", "150", "one")
        try:
            wait_used(client, "web:80", 0)
            assert host.run(f"curl -s http://{host.address}:8000/").stdout.endswith("says one\n")
        finally:
            docker.docker("kill", "one")
        stopping.exception()
        wait_until(lambda: not backends(client, "web:80"), "the service is gone")


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("kind", [Docker, Podman])
def test_health_and_ports(overlay, kind):
    host, client = overlay.nodes
    with running(kind, host) as docker:
        start(overlay, docker, offer_all="yes")
        (docker.dir / "flags").mkdir()
        flag = docker.dir / "flags" / "ok"
        docker.docker("run", "-d", "--name", "one", *WEB, "-p", "80", "-v", f"{flag.parent}:/flags",
                      "-v", f"{docker.root}/bin/busybox:/bin/sh", "--health-cmd", "test -e /flags/ok",
                      "--health-interval", "1s", "--health-retries", "1", "hello", "helloworld", "-listen", ":80")

        def wait(health):
            if kind is Podman:  # without systemd nobody runs its checks
                docker.run("sh", "-c", f"{docker.podman}/usr/bin/podman healthcheck run one || true")
            wait_health(client, "web:80", health)
        wait("unhealthy")
        flag.touch()
        wait("healthy")
        flag.unlink()
        wait("unhealthy")
        flag.touch()
        wait("healthy")
        docker.docker("restart", "-t", "0", "one")
        wait("healthy")
        wait_used(client, "web:80", 1)
        port = int(docker.docker("port", "one", "80").split()[0].rsplit(":", 1)[1])
        wait_until(lambda: [b["port"] for b in backends(client, "web:80")] == [port], "the new port is offered")

        docker.serve("plain", "-p", "8001:80", "-p", "8002:53/udp")
        docker.serve("compose", "-p", "8003:80", "-l", "com.docker.compose.service=api",
                     "-l", "com.docker.compose.project=shop")
        docker.serve("near", "--network", "host", "-l", "vipd.vip=near:1", "-l", "vipd.port=80")
        docker.serve("hidden", "-p", "127.0.0.1:8004:80", "-l", "vipd.vip=hidden:80")
        for vip, port in ("plain:80", 8001), ("plain:53", 8002), ("api.shop:80", 8003), ("near:1", 80):
            wait_until(lambda v=vip, p=port: [b["port"] for b in backends(client, v)] == [p], f"{vip} is at {port}")
        wait_why(client, "hidden", "its port is at 127.0.0.1")


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("kind", [Docker, Podman])
def test_a_container_whose_check_is_slow_is_the_last_resort(overlay, kind):
    host, client = overlay.nodes
    with running(kind, host) as docker:
        start(overlay, docker)
        script = docker.dir / "check"
        script.write_text("exit 0")
        docker.docker("run", "-d", "--name", "one", *WEB, "-p", "80", "-v", f"{script}:/check",
                      "-v", f"{docker.root}/bin/busybox:/bin/sh", "-v", f"{docker.root}/bin/busybox:/bin/sleep",
                      "--health-cmd", ". /check", "--health-interval", "1s", "--health-timeout", "3s",
                      "--health-retries", "1", "hello", "helloworld", "-listen", ":80")

        def check(text):
            with script.open("r+") as file:  # an empty script would pass
                file.write(f"{text:20}")
            if kind is Podman:  # without systemd nobody runs its checks
                docker.run("sh", "-c", f"{docker.podman}/usr/bin/podman healthcheck run one || true")
        check("exit 0")
        wait_used(client, "web:80", 1)
        with nothing_leaves(client):
            check("/bin/sleep 4")
            wait_last_resort(client, "web:80")
        check("exit 1")
        wait_used(client, "web:80", 0)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_restarts_remove_nothing_and_a_reboot_all(overlay):
    host, client = overlay.nodes
    with running(Docker, host, **{"live-restore": True}) as docker:
        services = start(overlay, docker)
        docker.serve("one", *WEB, "-p", "8000:80")
        docker.serve("two", "-l", "vipd.vip=two:80", "-p", "8001:80", "--stop-signal", "SIGUSR1")
        wait_used(client, "web:80", 1)
        wait_used(client, "two:80", 1)
        docker.docker("kill", "-s", "USR1", "two")
        wait_used(client, "two:80", 0)
        with nothing_leaves(client):
            docker.stop(signal.SIGKILL)
            assert "Docker at" in wait_state(host, "away")["summary"]
            host.stop()
            services.start(host, **docker.options())
            wait_state(host, "away")
            wait_health(client, "web:80", "healthy")
        docker.start()
        wait_state(host, "ok")
        wait_used(client, "web:80", 1)
        wait_health(host, "two:80", "being killed")
        docker.stop(signal.SIGKILL)
        host.stop()
        new_boot(host)
        services.start(host, **docker.options())
        wait_until(lambda: not backends(client, "web:80"), "a reboot ends the offers")


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_start_without_the_state_file_removes_nothing(overlay):
    host, client = overlay.nodes
    with running(Docker, host) as docker:
        services = start(overlay, docker)
        for i in range(12):
            docker.serve(f"c{i}", *WEB, "-p", f"{8000 + i}:80")
        wait_used(client, "web:80", 12)
        with nothing_leaves(client):
            for _ in range(3):
                host.stop()
                (host.dir / "own-services").unlink()
                services.start(host, **docker.options())
                wait_state(host, "ok")
                time.sleep(2)


class ChosenPorts:
    """Three names at ports that Docker chooses, and one at a fixed port. vipd reaches Docker by a link, so that a
    scenario can prolong the time in which a new dockerd has started the containers and does not answer yet."""
    NAMES = "one", "two", "range"

    def __init__(self, overlay, docker):
        self.docker, self.host, self.client = docker, docker.node, overlay.nodes[1]
        self.link = docker.dir / "link"
        self.link.symlink_to(docker.socket)
        self.services = Services(overlay)
        self.services.start(*overlay.others(self.host))
        self.start_vipd()
        for name, port in ("one", "80"), ("two", "80"), ("range", "8100-8110:80"), ("fixed", "8000:80"):
            docker.serve(name, "--restart=always", "-l", f"vipd.vip={name}:80", "-p", port, linger=0)
        self.wait_right()

    def start_vipd(self):
        self.services.start(self.host, docker=self.link)

    def end_docker(self):
        self.link.unlink()
        self.docker.stop(signal.SIGKILL)

    def wait_right(self, names=(*NAMES, "fixed")):
        for name in names:
            wait_until(lambda n=name: who_answers(self.client, f"{n}:80") == [n], f"{name} leads to its container", 60)

    def wait_withheld(self, words):
        for name in self.NAMES:
            wait_withheld(self.client, f"{name}:80", words)
        self.wait_right(["fixed"])

    def wait_probed(self):
        """Until the client has had the time to test the ports itself."""
        wait_until(lambda: self.client.members()[self.host.address] != "up", "vipd is missed")
        time.sleep(3)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_chosen_port_is_a_backend_only_while_its_container_runs(overlay):
    host, client = overlay.nodes
    with running(Docker, host) as docker:
        ports = ChosenPorts(overlay, docker)
        with nothing_leaves(client):  # the containers outlive dockerd
            ports.end_docker()
            wait_state(host, "away")
            host.stop()
            ports.start_vipd()
            wait_state(host, "away")
        docker.start()
        ports.wait_withheld(ENDED)
        ports.link.symlink_to(docker.socket)
        ports.wait_right()


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_docker_restarts_while_vipd_is_stopped(overlay):
    host, _ = overlay.nodes
    with running(Docker, host) as docker:
        ports = ChosenPorts(overlay, docker)
        host.stop()
        ports.wait_probed()
        ports.wait_right()
        ports.link.unlink()
        docker.stop(signal.SIGTERM)
        docker.start()
        ports.wait_withheld("its node's vipd does not answer")
        ports.start_vipd()
        ports.wait_withheld(ENDED)
        ports.link.symlink_to(docker.socket)
        ports.wait_right()


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_live_restore_keeps_chosen_ports_until_a_container_ends(overlay):
    host, client = overlay.nodes
    with running(Docker, host, **{"live-restore": True}) as docker:
        ports = ChosenPorts(overlay, docker)
        with nothing_leaves(client):
            host.stop()
            ports.wait_probed()
            ports.end_docker()
            time.sleep(1)
            docker.start()
            ports.wait_right()
            ports.start_vipd()
            wait_state(host, "away")
            docker.stop(signal.SIGKILL)
            docker.start()
            ports.wait_right()
        docker.docker("kill", "one")
        wait_withheld(client, "one:80", ENDED)
        ports.wait_right(["two"])


@pytest.mark.long
@pytest.mark.overlay(nodes=3)
def test_a_host_returns_from_a_reboot_before_its_vipd(overlay):
    host = overlay.nodes[0]
    with running(Docker, host) as docker:
        ports = ChosenPorts(overlay, docker)
        for node in overlay.nodes:
            wait_until(lambda n=node: list(n.members().values()).count("up") == 3, "all see all")
        overlay.blackhole(host)
        host.stop(signal.SIGKILL)
        ports.end_docker()
        docker.start()
        time.sleep(6)
        overlay.heal()
        ports.wait_withheld("its host may have rebooted")
        new_boot(host)
        ports.link.symlink_to(docker.socket)
        ports.start_vipd()
        ports.wait_right()
