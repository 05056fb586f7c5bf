# SPDX-License-Identifier: GPL-2.0-or-later
"""What vipd says and does when it cannot ask Docker or Podman at their socket, and how often it asks Podman. No real
one is needed for that."""
import contextlib
import http.server
import json
import os
import signal
import socket
import socketserver
import sys
import threading
import time

import pytest
from cluster import REPO, Process, wait_until
from services import Services, new_boot
from tagged import backends, nothing_leaves, used, wait_state, wait_used, wait_why, wait_withheld
from timing import unless_stalled
from vipctl import text_on

# As in vipd.service, root has no special rights to files.
AS_IN_THE_UNIT = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]


def wait_told(node, words, fix, meanwhile=lambda: None):
    def told():
        meanwhile()
        status = node.get("/v1/status")
        assert words in status["summary"] and status["local_sources"][0]["state"] == "away", status["summary"]
        return True
    wait_until(told, f"status says: {words}", 30)
    shown = text_on(node, "doctor")
    assert words in shown and fix in shown, shown
    assert words in node.log.read_text() and "localhost" not in node.log.read_text()


@pytest.mark.quick
@pytest.mark.overlay(nodes=1)
def test_each_cause_has_its_words_and_its_fix(overlay):
    [node] = overlay.nodes
    path, new = node.dir / "docker.sock", node.dir / "new.sock"
    services = Services(overlay)
    services.start(docker=path, before=AS_IN_THE_UNIT)
    wait_told(node, f"Docker at {path} is not there: no such socket", "systemctl start docker.socket")
    path.touch()
    wait_told(node, "not the path of a socket", "correct the path in vipd.conf: /var/run/docker.sock")
    with socket.socket(socket.AF_UNIX) as s:
        s.bind(str(new))
        new.rename(path)
        wait_told(node, "nobody listens at the socket", "systemctl restart docker")
        path.chmod(0)
        wait_told(node, "no permission for the socket", "SupplementaryGroups=")
        s.listen()
        s.setblocking(False)
        path.chmod(0o600)

        def hang_up():
            with contextlib.suppress(BlockingIOError):
                s.accept()[0].close()
        wait_told(node, "does not answer (", "docker ps", hang_up)
    node.stop()
    services.start(docker=node.dir / ("x" * 110))
    wait_told(node, "not the path of a socket (it is too long)", "correct the path")


@pytest.mark.overlay(nodes=2)
def test_a_chosen_port_that_closes_while_docker_is_away_is_no_backend(overlay):
    """vipd finds no process of this container. test_docker.py has real ones."""
    host, client = overlay.nodes
    path = host.dir / "docker.sock"
    services = Services(overlay)
    services.start(host, docker=path)
    services.start(client)

    @contextlib.contextmanager
    def docker_runs():
        path.unlink(missing_ok=True)
        docker = Process("docker", [sys.executable, "-S", REPO / "tests" / "standin" / "docker.py", path, 8080],
                         host.dir / "docker.log", host.netns)
        try:
            yield
        finally:
            docker.kill()
    with docker_runs():
        wait_used(client, "tagged:80", 1)
    with nothing_leaves(client):
        wait_state(host, "away")
    overlay.close_ports(host)
    wait_withheld(client, "tagged:80", "may be another service's")
    overlay.open_ports(host)
    # Without this state, the backend would keep its UDP flows and the session cookies of a pool.
    wait_until(lambda: [b["listening"] for b in backends(client, "tagged:80")] == ["unhealthy"], "it is out")
    wait_withheld(client, "tagged:80", "may be another service's")
    with docker_runs():
        wait_used(client, "tagged:80", 1)


@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("health", ["starting", "unhealthy"])
def test_after_a_reboot_an_open_port_is_no_passed_check(overlay, health):
    """The report of the port takes effect at once, and the news of the check only with the next table."""
    host, client = overlay.nodes
    services = Services(overlay)
    with FakePodman(host) as podman:
        podman.answers["/containers/json"][0]["Ports"][0]["PublicPort"] = 8080
        services.start(host, docker=podman.server_address)
        services.start(client)
        wait_used(client, "web:80", 1)
        host.stop(signal.SIGKILL)
        new_boot(host)
        podman.answers["/containers/c1/json"]["State"]["Health"] = {"Status": health}
        services.start(host, docker=podman.server_address)
        wait_until(lambda: [(b["listening"], b["kernel_weight"]) for b in backends(client, "web:80")] == [
            ("unhealthy", 0)], "the report alone keeps clients away", 10)
        wait_why(client, "web:80", "no result yet" if health == "starting" else "it is unhealthy")
        host.stop()
        podman.answers["/containers/c1/json"]["State"]["Health"] = {"Status": "healthy"}
        services.start(host, docker=podman.server_address)
        wait_until(lambda: [b["listening"] for b in used(client, "web:80")] == ["listening"], "it is used")


class FakePodman(socketserver.ThreadingUnixStreamServer):
    """It has one container, which was started an hour ago, and sends no events."""
    daemon_threads = True

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            path = self.path.removeprefix("/v1.41").partition("?")[0]
            self.server.asked.append(path)
            answer = self.server.answers.get(path)
            self.wfile.write(b"HTTP/1.0 403 Forbidden\r\n\r\n" if answer is None else b"HTTP/1.0 200 OK\r\n\r\n")
            self.wfile.write(self.rfile.read() if path == "/events" else json.dumps(answer).encode())

    def __init__(self, node):
        super().__init__(str(node.dir / "podman.sock"), self.Handler)
        self.asked, self.started = [], time.time() - 3600
        self.database = node.dir / "db.sql"
        self.database.touch()
        started_at = time.strftime("%FT%T.123456789-05:00", time.gmtime(self.started - 5 * 3600))
        self.answers = {
            "/version": {"ApiVersion": "1.41", "Components": [{"Name": "Podman Engine"}]},
            "/events": "",
            "/info": {"DockerRootDir": str(node.dir)},
            "/containers/json": [{"Id": "c1", "Created": 1, "Labels": {"vipd.vip": "web:80"},
                                  "Ports": [{"PrivatePort": 80, "PublicPort": 8000, "Type": "tcp"}]}],
            "/containers/c1/json": {"Id": "c1", "Name": "one", "State": {"Status": "running", "StartedAt": started_at}}}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def count_lists(self, seconds):
        self.asked.clear()
        time.sleep(seconds)
        return self.asked.count("/containers/json")

    def wait_rest(self):
        """Until vipd has just asked for the list after a long pause. Its next regular request is then 5 s away."""
        wait_until(lambda: self.count_lists(1.5) == 0, "vipd leaves Podman alone", 20)
        wait_until(lambda: "/containers/json" in self.asked, "vipd still asks now and then", 20)

    def expect_polling(self):
        since = time.monotonic()
        time.sleep(2)  # a rest would begin by now
        n_lists = self.count_lists(2)
        with unless_stalled(since):
            assert n_lists >= 3


@pytest.mark.overlay(nodes=1)
def test_podman_is_left_alone_until_its_database_changes(overlay):
    [node] = overlay.nodes
    with FakePodman(node) as podman:
        Services(overlay).start(docker=podman.server_address, before=AS_IN_THE_UNIT)
        wait_until(lambda: backends(node, "web:80"), "the container is offered")
        podman.wait_rest()
        since = time.monotonic()
        podman.database.touch()
        # The answer changes a little later than the file.
        wait_until(lambda: podman.asked.count("/containers/json") > 1, "vipd asks again")
        podman.answers["/containers/c1/json"]["State"]["Status"] = "exited"
        podman.answers["/containers/json"] = []
        wait_until(lambda: not backends(node, "web:80"), "the stop is noticed")
        with unless_stalled(since):
            assert time.monotonic() - since < 4, "only the regular request has noticed it"


@pytest.mark.overlay(nodes=1)
@pytest.mark.parametrize("doubt", ["old file", "no file", "a proxy refuses /info"])
def test_podman_is_polled_if_its_database_is_not_known(overlay, doubt):
    [node] = overlay.nodes
    with FakePodman(node) as podman:
        if doubt == "old file":
            os.utime(podman.database, (podman.started - 60,) * 2)
        elif doubt == "no file":
            podman.database.unlink()
        else:
            del podman.answers["/info"]
        Services(overlay).start(docker=podman.server_address, before=AS_IN_THE_UNIT)
        wait_until(lambda: backends(node, "web:80"), "the container is offered")
        podman.expect_polling()
        assert "/info" not in podman.asked
        wait_state(node, "ok")
