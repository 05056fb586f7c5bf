# SPDX-License-Identifier: GPL-2.0-or-later
"""What vipd says when it cannot ask Docker or Podman at their socket. No real one is needed for that."""
import contextlib
import socket

import pytest
from cluster import wait_until
from services import Services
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
