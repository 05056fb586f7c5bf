# SPDX-License-Identifier: GPL-2.0-or-later
"""The drains that earlier releases stored. vipd shows a drain only if the kernel has its destination; all other stored
things are in tests/netns/test_releases.py."""
import re
import sys
import time

import offers
import pytest
from cluster import wait_until
from releases import NO_BOOT, RELEASES, boot_id, restore

CLIENT = """
import signal, socket, sys
s = socket.create_connection(sys.argv[1:])
print("connected", flush=True)
signal.pause()
"""


def adapt(file):
    """The file is valid for one boot, and has times of that boot's clock. Its drains now begin at this moment."""
    def move(times):
        since = time.monotonic_ns()
        return f"{since} {since + int(times[2]) - int(times[1])}"
    file.write_text(re.sub(r"(\d{6,}) (\d{6,})$", move, file.read_text(), flags=re.M).replace(NO_BOOT, boot_id()))


@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.name)
def test_drains(cluster, release):
    """The release gave the backend an hour. A vipd that cannot read this gives it a minute."""
    node, stored, port = cluster.master, restore(release, cluster), offers.ENDING.port
    vip, backend = f"tcp {offers.SHARED_VIP}", f"{offers.ENDING.agent}:{port}"
    paper = offers.tasks(cluster)
    paper.set_app("/web", {"VIP_0": offers.SHARED_VIP}, [offers.ENDING])
    paper.write()
    cluster.nodes[0].spawn("listener", [sys.executable, "-c", offers.LISTENER.replace(str(offers.PORT), str(port))])
    node.start_vipd(**paper.options)
    wait_until(lambda: not node.connect_error(offers.SHARED_VIP), "the VIP works")
    node.spawn("client", [sys.executable, "-c", CLIENT, *offers.SHARED_VIP.split(":")])
    wait_until(lambda: "connected" in (cluster.dir / "client.log").read_text(), "a connection keeps the drain going")
    node.stop_vipd()
    offers.tasks(cluster).write()
    adapt(stored["state_dir"] / "drains")
    node.start_vipd(**paper.options, **stored, drain_timeout="1m")
    wait_until(lambda: node.services()[vip].get(backend) == 0, "the backend drains")
    [drain] = [b for b in node.vipctl("backends") if b["port"] == port]
    assert 3000 < drain["left"] <= 3600
