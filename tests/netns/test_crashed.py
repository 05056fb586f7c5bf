# SPDX-License-Identifier: GPL-2.0-or-later
"""A container or a unit that has crashed stays listed, and degrades its VIP. tests/unit/test_losses.c has the rule's
cases."""
import json
import os
import signal
import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from cluster import wait_until
from port import PORT
from programs import Docker, Podman
from prometheus import Prometheus
from public import make_autocert, start_haproxy
from services import Services, new_boot
from systemd import Systemd
from tagged import backends, running, used, wait_health, wait_state, wait_used
from test_keep import Host
from vipctl import text_on, vipctl_on


def wait_crashed(node, vip, *words):
    wait_health(node, vip, "crashed")
    wait_until(lambda: not used(node, vip) and vip.split(":")[0] in node.get("/v1/status")["summary"],
               f"status names {vip}")
    for command in "vip", "why":
        text = text_on(node, command, vip).lower()
        assert all(word in text for word in ("down", "crashed", *words)), text


def wait_gone(node, vip):
    wait_until(lambda: not backends(node, vip), f"{vip} is gone", 60)


@pytest.mark.quick
@pytest.mark.overlay(nodes=2)
def test_a_unit_that_crashes_runs_no_withdraw(overlay):
    node, client = overlay.nodes
    services, host, systemd = Services(overlay), Host(node), Systemd(node.dir)

    def start():
        services.start(node, before=systemd.env)

    def offer(unit, port, vip="web:80"):
        host.vipctl("offer", vip, f"--port={port}", unit=unit)
    start()
    services.start(client)
    systemd.set("script.service", "exit-code", kind="oneshot")
    systemd.set("new.service", "signal")
    offer("script.service", 8082, "late:80")
    host.vipctl("offer", "web:80", "--port=8083", "--affinity=client", unit="new.service")
    wait_crashed(client, "web:80", "unit new.service has failed", "vipctl withdraw web.vip.internal:80 --port=8083")
    wait_health(client, "late:80", "healthy")
    services.write(client, "[web]\nvip = web:80\nport = 8080\n")
    wait_until(lambda: "1/2" in text_on(client, "vips", "web"), "the other host serves")
    listed = text_on(client, "vips", "web")
    assert "degraded: an instance has crashed" in listed and "disagree" not in listed
    services.remove(client)

    systemd.set("new.service", "success")  # as after reset-failed
    offer("old.service", 8080)
    wait_health(client, "web:80", "healthy")
    wait_until(lambda: "replaced" in (node.dir / "own-services").read_text(), "vipd has noted the successor")
    node.stop()
    host.vipctl("withdraw", "web:80", "--port=8080")
    start()
    wait_gone(client, "web:80")
    offer("new.service", 8083)
    wait_health(client, "web:80", "healthy")


@pytest.mark.overlay(nodes=2)
def test_a_unit_withdraws_because_of_a_crash(overlay):
    node, client = overlay.nodes
    services, host, systemd = Services(overlay), Host(node), Systemd(node.dir)

    def offer_and_stop(result):
        host.vipctl("offer", "web:8080", unit="offer.service")
        host.vipctl("withdraw", "web:8080", unit="offer.service", SERVICE_RESULT=result, **systemd.environment)
        return host.files()
    services.start()
    systemd.set("offer.service", bound=["other.mount", "app.service"])
    systemd.set("app.service", "success")
    assert not offer_and_stop("success")
    systemd.set("offer.service", "exit-code", bound=["other.mount", "app.service"])
    assert offer_and_stop("exit-code")
    systemd.job = "stop"
    assert not offer_and_stop("exit-code")

    systemd.set("app.service", "core-dump")
    assert offer_and_stop("success")
    wait_crashed(client, "web:8080", "unit app.service has failed")  # although another program has its port
    services.write(client, "[web]\nvip = web:8080\n")
    wait_until(lambda: "1/2" in text_on(node, "vips", "web"), "the other host serves")
    assert "degraded: an instance has crashed" in text_on(node, "vips", "web")
    services.remove(client)
    node.stop()
    services.start(node)
    wait_crashed(node, "web:8080")
    assert "removes the offer of unit offer.service" in host.vipctl("withdraw", "web:8080")
    wait_gone(client, "web:8080")


@pytest.mark.overlay(nodes=1)
@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGINT, signal.SIGQUIT], ids=lambda stop: stop.name)
def test_a_unit_is_stopped_during_its_offer(overlay, stop):
    """systemd sends the unit's KillSignal to vipctl, and skips ExecStop. The test plays a vipd that is slow."""
    [node] = overlay.nodes
    host, systemd = Host(node), Systemd(node.dir)

    def offer_and_stop():
        with socket.socket(socket.AF_UNIX) as server, ThreadPoolExecutor() as pool:
            server.bind(str(node.socket))
            server.listen()
            server.settimeout(60)
            offer = pool.submit(host.vipctl, "offer", "web:8080", unit="offer.service", status=None,
                                **systemd.environment)
            with server.accept()[0] as client:
                assert host.files()
                os.kill(struct.unpack("3i", client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0], stop)
                os.unlink(node.socket)
            offer.result()
        return [(node.dir / file).read_text() for file in host.files()]
    systemd.set("offer.service", bound=["app.service"])
    systemd.set("app.service", "success")
    assert not offer_and_stop()
    systemd.set("app.service", "core-dump")
    [text] = offer_and_stop()
    assert "# crashed: app.service" in text


@pytest.mark.overlay(nodes=1)
def test_a_unit_is_stopped_during_a_command_after_its_offer(overlay):
    """systemd kills that command, and skips ExecStop. The port stays open if another unit has the server."""
    [node] = overlay.nodes
    services, host, systemd = Services(overlay), Host(node), Systemd(node.dir)
    ends = {"open": (8080, "signal", "failed", 15), "closed": (8083, "signal", "failed", 15),
            "clean": (8083, "success", "inactive", 0), "crash": (8083, "signal", "failed", 0),
            "runs": (8080, "success", "active", 0)}

    def start():
        services.start(before=systemd.env)
    start()
    systemd.set("script.service", state="inactive", withdraws="script:8080")
    host.vipctl("offer", "script:80", "--port=8080", unit="script.service")
    for name, (port, *_) in ends.items():
        systemd.set(f"{name}.service", state="activating", withdraws=f"{name}:80")
        host.vipctl("offer", f"{name}:80", f"--port={port}", unit=f"{name}.service")
        wait_health(node, f"{name}:80", "healthy")
    for name, (_, result, state, post_signal) in ends.items():
        systemd.set(f"{name}.service", result, state, post_signal=post_signal, withdraws=f"{name}:80")
    for name in "open", "closed", "clean":
        wait_gone(node, f"{name}:80")
    wait_crashed(node, "crash:80")
    node.stop()
    start()
    wait_health(node, "runs:80", "healthy")
    wait_health(node, "script:80", "healthy")
    assert not backends(node, "open:80")

    host.vipctl("offer", "clean:80", "--port=8083", **systemd.environment)
    assert "offers/clean-80-tcp.conf" in host.files(), "a person's offer must not end with the unit"


def wait_listed(node, vip, *words):
    def agrees():
        text = text_on(node, "vips", vip)
        assert all(word in text for word in words), text
        return True
    wait_until(agrees, f"{vip} is {words}", 30)


def wait_for(node, backend, timeout):
    began = time.monotonic()
    done = vipctl_on(node, "wait", backend, f"--timeout={timeout}s")
    return done.returncode, done.stderr, time.monotonic() - began < timeout


@pytest.mark.overlay(nodes=2)
def test_wait_gives_up_only_on_a_unit_that_nothing_restarts(overlay):
    node, client = overlay.nodes
    services, host, systemd = Services(overlay), Host(node), Systemd(node.dir)
    services.start(node, before=systemd.env)
    services.start(client)
    systemd.set("app.service", "exit-code", "activating", status=3)
    host.vipctl("offer", "web:80", "--port=8083", unit="app.service")
    wait_crashed(client, "web:80", "failed with status 3")
    status, said, is_early = wait_for(client, f"{node.address}:8083", 4)
    assert status == 1 and "not ready after" in said and not is_early
    systemd.set("app.service", "exit-code", status=3)
    status, said, is_early = wait_for(client, f"{node.address}:8083", 40)
    assert status == 1 and "nothing will restart it" in said and "status 3" in said and is_early

    overlay.open_ports(node, ports=(8083,))
    host.vipctl("offer", "other:80", "--port=8083")
    wait_health(client, "other:80", "healthy")
    assert wait_for(client, f"{node.address}:8083", 40)[0] == 0


@pytest.mark.overlay(nodes=1)
def test_a_stop_ends_a_crash_only_while_the_unit_waits_for_its_restart(overlay):
    [node] = overlay.nodes
    host, systemd = Host(node), Systemd(node.dir)
    Services(overlay).start(before=systemd.env)
    states = {"failed": "failed", "waits": "activating"}
    for name, state in states.items():
        systemd.set(f"{name}.service", "exit-code", state, status=3)
        host.vipctl("offer", f"{name}:80", "--port=8083", unit=f"{name}.service")
        wait_crashed(node, f"{name}:80", "status 3")
    for name in states:
        systemd.set(f"{name}.service", state="inactive")
    wait_gone(node, "waits:80")
    wait_crashed(node, "failed:80")


@pytest.mark.overlay(nodes=2)
def test_a_unit_keeps_crashing_and_restarts_before_vipd_asks(overlay):
    node, client = overlay.nodes
    services, host, systemd = Services(overlay), Host(node), Systemd(node.dir)
    services.start(node, before=systemd.env)
    services.start(client)
    for restarts in range(3):
        wait_listed(client, "web", *["1/1", "ok"] * (restarts > 0))
        systemd.set("app.service", restarts=restarts)
        systemd.asked.clear()
        host.vipctl("offer", "web:8080", unit="app.service")
        assert systemd.asked.wait(30)
        time.sleep(0.5)
    wait_listed(client, "web", "1/1", "degraded", "crashes again and again")
    assert text_on(client, "status").count("crashes again and again") == 1
    assert used(client, "web:8080") and wait_for(node, ":8080", 30)[0] == 0
    text_on(node, "drain", f"{node.address}:8080")
    wait_until(lambda: "again" not in text_on(client, "vips", "web"), "a drain ends the warning")


def serve(docker, name, vip="web:80"):
    docker.serve(name, "-l", f"vipd.vip={vip}", "-p", "80")


def start(services, docker, **more):
    if isinstance(docker, Podman):
        more["before"] = docker.beside()
    services.start(docker.node, **docker.options(), **more)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("kind", [Docker, Podman])
def test_a_crashed_container_stays_until_it_is_replaced_or_removed(overlay, kind):
    host, client = overlay.nodes
    services = Services(overlay)

    def crash(name):
        wait_used(client, "web:80", 1)
        docker.docker("kill", name)
        wait_crashed(client, "web:80", f"container {name} has ended with status 137", "docker rm")
    with running(kind, host) as docker:
        start(services, docker)
        services.start(client)
        serve(docker, "one")
        crash("one")
        client.stop()
        host.stop(signal.SIGKILL)
        if kind is Docker:
            new_boot(host)
        start(services, docker)
        services.start(client)
        wait_state(host, "ok")
        wait_crashed(client, "web:80")
        docker.docker("start", "one")
        crash("one")

        serve(docker, "two")
        crash("two")
        docker.docker("rm", "two")
        wait_gone(client, "web:80")

        docker.docker("start", "one")
        crash("one")
        services.write(client, "[web]\nvip = web:80\nport = 8080\n")
        wait_listed(host, "web", "1/1", "ok")  # The name now has another owner.


@pytest.mark.long
@pytest.mark.overlay(nodes=1)
@pytest.mark.parametrize("kind", [Docker, Podman])
def test_one_new_container_replaces_one_of_two_that_have_crashed(overlay, kind):
    [host] = overlay.nodes
    services = Services(overlay)
    with running(kind, host) as docker:
        start(services, docker)
        for name in "one", "two", "three":
            serve(docker, name)
        wait_listed(host, "web", "3/3", "ok")
        docker.docker("kill", "two", "three")
        wait_listed(host, "web", "1/3", "degraded", "crashed")
        status, said, is_early = wait_for(host, "two", 40)
        assert status == 1 and "status 137" in said and is_early

        docker.docker("stop", "one")
        wait_listed(host, "web", "0/2")
        host.stop()
        docker.docker("start", "one")
        start(services, docker)
        assert wait_for(host, "one", 40)[0] == 0
        wait_listed(host, "web", "1/3", "degraded")
        serve(docker, "four")
        assert wait_for(host, "four", 40)[0] == 0
        wait_listed(host, "web", "2/3", "degraded")
        serve(docker, "five")
        wait_listed(host, "web", "3/3", "ok")


@pytest.mark.long
@pytest.mark.overlay(nodes=1)
def test_a_container_that_keeps_crashing_degrades_its_vip_also_while_it_runs(overlay):
    [host] = overlay.nodes
    services = Services(overlay)
    with running(Docker, host) as docker:
        start(services, docker)
        serve(docker, "well")
        docker.docker("run", "-d", "--name", "sick", "-l", "vipd.vip=web:80", "-p", "80", "--restart=on-failure",
                      docker.image, "busybox", "sh", "-c",
                      "helloworld -listen :80 & until busybox rm /fail; do busybox sleep 0.1; done; exit 3")
        for words in ["ok"], ["degraded", "crashes again and again"]:
            wait_listed(host, "web", "2/2", "ok")
            before = docker.docker("inspect", "-f", "{{.State.StartedAt}}", "sick")
            docker.docker("exec", "sick", "busybox", "touch", "/fail")
            wait_until(lambda: docker.docker("inspect", "-f", "{{.State.StartedAt}}", "sick") != before, "it restarts")
            assert wait_for(host, "sick", 40)[0] == 0
            wait_listed(host, "web", "2/2", *words)
        wait_until(lambda: "degraded" not in text_on(host, "vips", "web"), "it has run for a minute", 90)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("kind", [Docker, Podman])
def test_a_container_that_is_stopped_has_not_crashed(overlay, kind):
    host, client = overlay.nodes
    services = Services(overlay)
    traps = {"clean": "exit 0", "java": "exit 143", "deaf": ""}
    if kind is Docker:  # Podman 4.3 often logs no event for a stop
        traps["error"] = "exit 1"

    def run_all():
        for name in traps:
            docker.docker("start", name)
            wait_health(client, f"{name}:80", "healthy")
    with running(kind, host) as docker:
        for name, trap in {**traps, "old": "exit 1"}.items():
            docker.docker("create", "--name", name, "-l", f"vipd.vip={name}:80", "-p", "80", docker.image,
                          "busybox", "sh", "-c", f"trap '{trap}' TERM; busybox sleep 1000 & wait; wait")
        docker.docker("start", "old")
        docker.docker("kill", "old")
        start(services, docker)
        services.start(client)
        run_all()
        docker.docker("stop", "-t", "1", *traps)
        for name in *traps, "old":
            wait_gone(client, f"{name}:80")
        if kind is Podman:
            del traps["deaf"]
        run_all()
        host.stop()
        docker.docker("stop", "-t", "1", *traps)
        start(services, docker)
        for name in traps:
            wait_gone(client, f"{name}:80")
        assert "crashed" not in text_on(host, "events"), "not even for a moment"


@pytest.mark.long
@pytest.mark.overlay(nodes=1)
@pytest.mark.parametrize("kind", [Docker, Podman])
def test_a_container_ends_by_ctrl_c_or_right_after_its_restart(overlay, kind):
    """The restart logs a stop, which says nothing about the run that follows."""
    [host] = overlay.nodes
    services = Services(overlay)
    with running(kind, host) as docker:
        (docker.dir / "flags").mkdir()
        for name in "typed", "broken":
            docker.docker("run", "-d", "--name", name, "-l", f"vipd.vip={name}:80", "-p", "80", "-v",
                          f"{docker.dir}/flags:/flags", docker.image, "busybox", "sh", "-c",
                          "busybox test -e /flags/fail && exit 3; trap 'exit 130' INT TERM; busybox sleep 1000 & wait")
        start(services, docker)
        for name in "typed", "broken":
            wait_health(host, f"{name}:80", "healthy")
        docker.docker("kill", "-s", "INT", "typed")
        wait_gone(host, "typed:80")
        host.stop()
        (docker.dir / "flags" / "fail").touch()
        docker.docker("restart", "broken")
        docker.docker("wait", "broken")
        start(services, docker)
        wait_crashed(host, "broken:80", "status 3")


@pytest.mark.long
@pytest.mark.overlay(nodes=1)
def test_docker_logs_a_stop_long_after_the_end(overlay):
    """As on a busy host: dockerd stands still while the container ends."""
    [host] = overlay.nodes
    services = Services(overlay)
    with running(Docker, host) as docker, ThreadPoolExecutor() as pool:
        flags = docker.dir / "flags"
        flags.mkdir()
        docker.docker("run", "-d", "--name", "one", "-l", "vipd.vip=web:80", "-p", "80", "-v", f"{flags}:/flags",
                      docker.image, "busybox", "sh", "-c", "trap 'busybox touch /flags/told' TERM; "
                      "until busybox test -e /flags/end; do busybox sleep 0.1; done; exit 1")
        start(services, docker)
        wait_health(host, "web:80", "healthy")
        host.stop()
        stop = pool.submit(docker.docker, "stop", "-t", "100", "one")
        wait_until((flags / "told").exists, "it has its stop signal", 60)
        docker.send(signal.SIGSTOP)
        (flags / "end").touch()
        time.sleep(4)
        docker.process.send(signal.SIGCONT)  # nsenter has stopped with its child, and wakes it
        stop.result()
        start(services, docker)
        wait_state(host, "ok")
        wait_until(lambda: not host.get("/v1/status")["local_sources"][0]["services"], "it is forgotten", 20)
        assert "crashed" not in text_on(host, "events")


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_an_alert_fires_while_a_container_waits_for_its_restart_or_removal(overlay, tmp_path):
    host, client = overlay.nodes
    services, target = Services(overlay), f"{client.address}:{PORT}"
    with running(Docker, host) as docker, Prometheus(tmp_path, client.netns, [target]) as prometheus:
        start(services, docker)
        services.start(client, http_listen=target)
        (docker.dir / "flags").mkdir()
        docker.docker("run", "-d", "--name", "one", "-l", "vipd.vip=web:80", "-p", "80", "--restart=on-failure",
                      "-v", f"{docker.dir}/flags:/flags", docker.image, "busybox", "sh", "-c",
                      "until busybox test -e /flags/fail; do busybox sleep 0.1; done; exit 3")
        wait_health(client, "web:80", "healthy")
        (docker.dir / "flags" / "fail").touch()
        wait_until(lambda: int(docker.docker("inspect", "-f", "{{.RestartCount}}", "one")) >= 8, "a long pause", 120)
        wait_crashed(client, "web:80", "status 3")
        prometheus.wait_alert("VipdVipsDown")
        docker.docker("rm", "-f", "one")
        prometheus.wait_over("VipdVipsDown")


def start_node(node, key, **options):
    node.start_vipd(kernel="none", masters=None, key_file=key, contacts=node.cluster.nodes[0].address, ipv6="no",
                    **options)


def start_pool(node, key, **options):
    """Starts vipd with a pool for labels."""
    folder, file = node.dir / "ingress", node.dir / "pool.json"
    folder.mkdir()
    make_autocert(node, folder)
    start_node(node, key, ingress_role="slave_public", ingress_dir=folder, **options)
    start_haproxy(node, folder)
    file.write_text(json.dumps({"name": "edge", "haproxyGroups": ["external"],
                                "haproxy": {"frontends": [{"bindPort": 80, "protocol": "HTTP"}]}}))
    node.vipctl("pool", "create", str(file))


def standings(node):
    return [site["standing"] for site in node.status()["sites"]["list"]]


@pytest.mark.long
def test_the_site_of_a_crashed_unit_is_down(own_cluster):
    public, node = own_cluster.nodes
    key, host, systemd = own_cluster.new_key(), Host(node), Systemd(node.dir)
    start_pool(public, key)
    start_node(node, key, under=systemd.env, offers_dir=node.dir / "offers")
    systemd.set("app.service", "signal")
    host.vipctl("offer", "web:8080", "--host=shop.test", unit="app.service")
    wait_until(lambda: "crashed" in public.vipctl("vips", json=False).stdout, "vipd knows of the crash")
    wait_until(lambda: standings(public) == ["down"], "the site is down")


@pytest.mark.long
def test_a_container_with_other_labels_replaces_a_crashed_one_of_its_site(own_cluster):
    """Such a container has a VIP that vipd makes up from its labels."""
    public, node = own_cluster.nodes
    key = own_cluster.new_key()
    node.run("ip route del default")
    with running(Docker, node) as docker:
        start_pool(public, key)
        start_node(node, key, **docker.options())
        docker.serve("shop-1", "-l", "vipd.host=shop.test", "-p", "80")
        wait_until(lambda: standings(public) == ["ok"], "the site works")
        docker.docker("kill", "shop-1")
        wait_until(lambda: "crashed" in public.vipctl("vips", json=False).stdout, "vipd knows of the crash")
        docker.serve("shop-2", "-l", "vipd.host=shop.test,www.shop.test", "-p", "80")
        wait_until(lambda: "crashed" not in public.vipctl("vips", json=False).stdout, "it is replaced", 60)
