# SPDX-License-Identifier: GPL-2.0-or-later
"""What earlier releases stored, and vipd shows only with IPVS. All other stored things are in
tests/netns/test_releases.py."""
import re
import shutil
import sys
import time

import offers
import pytest
from cluster import has_iptables, wait_until
from releases import NO_BOOT, RELEASES, WITH_CRASH, WITH_KERNEL, WITH_POSITIONS, boot_id, restore, shown, substitute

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


def start_with_kernel_record(cluster, release):
    """No VIP has a second way now, and no other node runs: only the stored files know."""
    node, record = cluster.master, release / "kernel"
    passed = int(time.time()) - shown(record)["time"]
    shutil.copyfile(record / "documents", node.dir / "documents")
    for name in ["ways"] + ["former"] * (release in WITH_CRASH):
        shutil.copyfile(record / name, node.dir / name)
        substitute(node.dir / name, r" (\d{10})$", lambda found: f" {int(found[1]) + passed}")
    paper = offers.ways(cluster, shared=False)
    node.start_vipd(**paper.options, key_file=cluster.new_key(), audit_interval="1h")
    return node, shown(record)


@pytest.mark.quick
@pytest.mark.parametrize("release", WITH_KERNEL, ids=lambda release: release.name)
def test_protected_vips(cluster, release):
    node, said = start_with_kernel_record(cluster, release)

    def agrees():
        assert offers.second_ways(node) == said["ways"]
        return True
    assert len(said["ways"]) == 5
    wait_until(agrees, "vipd knows the second ways that the release knew")


@pytest.mark.parametrize("release", WITH_KERNEL, ids=lambda release: release.name)
def test_drains_of_silent_nodes(cluster, release):
    node, said = start_with_kernel_record(cluster, release)
    assert [d["by_proxy"] for d in said["drained"]] == [True, True]
    cluster.wait_backends(f"tcp {offers.DRAINED_VIP}", {f"{node.address}:{offers.PORT}"}, [node])
    assert offers.drains(node) == said["drained"]


@pytest.mark.parametrize("release", WITH_CRASH, ids=lambda release: release.name)
def test_former_vips(cluster, release):
    assert not offers.barriers(cluster.master)
    node, said = start_with_kernel_record(cluster, release)
    assert said["former"] == [offers.FORMER_ADDRESS]
    wait_until(lambda: offers.barriers(node) == said["former"], "the address is unreachable again")


@pytest.mark.skipif(not has_iptables(), reason="this kernel has no NAT")
@pytest.mark.parametrize("release", WITH_POSITIONS, ids=lambda release: release.name)
def test_closed_ports(own_cluster, release):
    """The kernel has no rules yet, and Docker is away."""
    node, said = own_cluster.master, shown(release / "kernel")["closed"]
    assert said == ["tcp . 20001"]
    shutil.copyfile(release / "kernel" / "closed-ports", node.dir / "closed-ports")
    substitute(node.dir / "closed-ports", NO_BOOT, boot_id())
    offers.add_public_link(node)
    node.start_vipd(masters=None, services_dir=node.dir, docker=node.dir / "away")
    wait_until(lambda: offers.closed_ports(node) == said, "the port is closed again")
