# SPDX-License-Identifier: GPL-2.0-or-later
"""What becomes of the address of a VIP that is gone."""
import pytest
from cluster import VIPD, wait_until
from test_names import dig, shell

VIPS = {"1.2.3.4": "1.2.3.4:80", "fd77::4": "[fd77::4]:80", "10.0.0.99": "10.0.0.99:80"}
pytestmark = pytest.mark.cluster(nodes=1)


def barriers(node):
    return {line.split()[1] for line in node.run("ip route show table all proto 61").stdout.splitlines()
            if line.startswith("unreachable")}


def offer(node, *vips):
    (node.dir / "new").write_text("".join(f"[s{i}]\nvip = {vip}\n" for i, vip in enumerate(vips)))
    (node.dir / "new").rename(node.dir / "all.conf")
    wait_until(lambda: set(node.services()) == {f"tcp {vip}" for vip in vips}, "the kernel follows")


@pytest.fixture
def node(cluster):
    """With a way out, which the next test must not find."""
    [node] = cluster.nodes
    node.run("ip route add default dev eth0 metric 7; ip route add ::/0 dev eth0 metric 7")
    yield node
    node.run("ip route del default metric 7; ip route del ::/0 metric 7; ip address flush dev eth0 to 1.2.3.0/24")


def test_it_stays_unreachable_unless_a_host_may_have_it(node):
    options = {"masters": None, "services_dir": node.dir, "allow_vips": "10.0.0.99", "audit_interval": "1s",
               "drain_timeout": "0s"}
    node.start_vipd(**options)
    offer(node, *VIPS.values())
    offer(node)
    assert barriers(node) == {"1.2.3.4", "fd77::4"}
    for address in barriers(node):
        assert "No route to host" in node.run(f"ip route get {address}", check=False).stderr

    # One has ended at the boot. A restart keeps the others.
    node.run("ip route add unreachable 1.2.3.5 table local proto 61 metric 1000000")
    node.restart_vipd(**options)
    wait_until(lambda: barriers(node) == {"1.2.3.4", "fd77::4"}, "only the old one goes")

    offer(node, *VIPS.values())
    wait_until(lambda: all(node.run(f"ip route get {a}").stdout.startswith("local") for a in VIPS), "the VIPs are back")
    offer(node)
    node.run("ip address add 1.2.3.1/24 dev eth0")
    wait_until(lambda: barriers(node) == {"fd77::4"}, "a neighbour may have the address now")

    node.stop_vipd()
    node.run([VIPD, "--config=/dev/null", f"--socket={node.socket}", f"--state-dir={node.dir}", "--flush"])
    assert not barriers(node)
    node.start_vipd(**options)
    assert not barriers(node)


def test_it_stays_unreachable_after_a_reboot(node):
    options = {"masters": None, "services_dir": node.dir, "drain_timeout": "0s"}
    node.start_vipd(**options)
    offer(node, "1.2.3.4:80", "[fd77::4]:80", "1.2.3.5:80", "1.2.3.6:80")
    offer(node, "1.2.3.5:80", "1.2.3.6:80")
    wait_until(lambda: barriers(node) == {"1.2.3.4", "fd77::4"}, "two are gone")
    node.stop_vipd()
    node.run([VIPD, "--config=/dev/null", f"--socket={node.socket}", f"--state-dir={node.dir}/none", "--flush"])
    assert not barriers(node)

    # While the host is off, another VIP goes, and the day of an old one ends.
    (node.dir / "all.conf").write_text("[s]\nvip = 1.2.3.6:80\n")
    with open(node.dir / "former", "a") as file:
        file.write("1.2.3.7 1\n")
    node.start_vipd(**options)
    wait_until(lambda: barriers(node) == {"1.2.3.4", "fd77::4", "1.2.3.5"}, "the barriers are back")
    before = node.run("ip route show table all type unreachable").stdout
    node.restart_vipd(**options)
    assert node.run("ip route show table all type unreachable").stdout == before


def test_after_a_reboot_its_name_does_not_wait_for_the_address_of_the_node(node):
    """nginx would not start, and nothing would start it later."""
    options, name = {"masters": None, "services_dir": node.dir}, "web.vip.internal"
    (node.dir / "all.conf").write_text("[web]\nvip = web:80\n")
    node.start_vipd(**options)
    [address] = wait_until(lambda: dig(shell(node), name)[1], "the name resolves")
    node.stop_vipd()
    node.run([VIPD, "--config=/dev/null", f"--socket={node.socket}", f"--state-dir={node.dir}/none", "--flush"])

    node.start_vipd(**options, node_address="1.2.3.9")
    wait_until(lambda: node.status()["kernel"]["failing_steps"], "the route is refused")
    assert dig(shell(node), name) == ("NOERROR", [address]) and address in barriers(node)
    node.run("ip address add 1.2.3.9/24 dev eth0")
    wait_until(lambda: node.status()["kernel"]["in_sync"], "the route is made")
    assert "src 1.2.3.9" in node.run(f"ip route get {address}").stdout
    assert dig(shell(node), name) == ("NOERROR", [address])
