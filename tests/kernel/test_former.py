# SPDX-License-Identifier: GPL-2.0-or-later
"""What becomes of the address of a VIP that is gone."""
import os

import pytest
from cluster import VIPD, wait_until
from test_names import dig, shell

VIPS = {"1.2.3.4": "1.2.3.4:80", "fd77::4": "[fd77::4]:80", "10.0.0.99": "10.0.0.99:80"}
NETWORKD = "/lib/systemd/systemd-networkd"
pytestmark = pytest.mark.cluster(nodes=1)


def barriers(node):
    return {line.split()[1] for line in node.run("ip route show table all type unreachable").stdout.splitlines()}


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


@pytest.mark.quick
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
    node.run("ip route add unreachable 1.2.3.5 table local proto kernel metric 1000000")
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


@pytest.mark.long
@pytest.mark.skipif(not os.path.exists(NETWORKD), reason="systemd-networkd is not installed")
def test_it_stays_unreachable_when_systemd_networkd_sets_up_a_link(node):
    """The rules of test_fallback.py stay, too."""
    node.run("ip link add pub0 up type dummy; ip address add 198.51.100.2/24 dev pub0; "
             "ip route prepend default dev pub0; ip rule add to 1.2.3.9 unreachable")
    node.start_vipd(masters=None, services_dir=node.dir, drain_timeout="0s", close_public="yes", audit_interval="1h")
    offer(node, "1.2.3.4:80", "[fd77::4]:80")
    offer(node)
    node.run("ip route add unreachable 1.2.3.9 table local proto 61")
    # With a read-only /sys it does not wait for udev.
    networkd = node.spawn("networkd", ["unshare", "--mount", "sh", "-ec", f"""
        mount -t tmpfs none /run; mount -t tmpfs none /etc/systemd; mount -o remount,bind,ro /sys
        mkdir /run/systemd /etc/systemd/network; printf '[Match]\\nName=new0' >/etc/systemd/network/new.network
        SYSTEMD_LOG_TARGET=console exec {NETWORKD}"""])
    wait_until(lambda: "Enumeration completed" in networkd.output(), "it runs")
    node.run("ip link add new0 type dummy")
    try:
        wait_until(lambda: "1.2.3.9" not in barriers(node), "it removes what it does not know")
        wait_until(lambda: "1.2.3.9" not in node.run("ip rule").stdout, "also among the rules")
        assert node.run("ip rule").stdout.count("to 10.0.0.0/24") == 2
    finally:
        networkd.kill()
        node.run("ip link del new0; ip link del pub0")
    assert barriers(node) == {"1.2.3.4", "fd77::4"}


def test_a_name_server_stays_reachable(node):
    (node.dir / "resolv").write_text("search example.net\nnameserver 1.2.3.4\n")
    node.vipd = node.spawn("vipd", [
        "unshare", "--mount", "sh", "-c", f'mount --bind {node.dir}/resolv /etc/resolv.conf && exec "$@"', "sh",
        *node.vipd_command(masters=None, services_dir=node.dir, drain_timeout="0s", audit_interval="1s")])
    (node.dir / "all.conf").write_text("[a]\nvip = 1.2.3.4:80\n[dns]\nvip = 1.2.3.4:53\nprotocol = udp\n")
    wait_until(lambda: len(node.services()) == 2, "it is the name server on purpose")
    (node.dir / "all.conf").write_text("[a]\nvip = 1.2.3.4:80\n")
    wait_until(lambda: not node.services(), "the other port alone is refused", 10)
    assert "would hide a name server" in str(node.api("/v1/table"))
    offer(node, "1.2.3.5:80")
    offer(node)
    wait_until(lambda: barriers(node) == {"1.2.3.5"}, "only the other barrier stays", 10)
    said = node.vipctl("why", "1.2.3.5", json=False, check=False).stdout
    assert "ip route flush 1.2.3.5 type unreachable table local" in said and "VIP  " not in said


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


def test_before_vipd_starts_no_vip_leads_to_the_gateway(node):
    options = {"masters": None, "services_dir": node.dir, "drain_timeout": "0s", "audit_interval": "1s"}
    vipd = [VIPD, "--config=/dev/null", f"--socket={node.socket}"]
    node.start_vipd(**options)
    offer(node, "1.2.3.4:80", "[fd77::4]:80", "1.2.3.5:80")
    offer(node, "[fd77::4]:80", "1.2.3.5:80")
    node.stop_vipd()
    node.run([*vipd, f"--state-dir={node.dir}/none", "--flush"])
    node.run([*vipd, f"--state-dir={node.dir}", "--early", "--kernel=none"])
    assert not barriers(node)
    node.run([*vipd, f"--state-dir={node.dir}", "--early"])
    assert barriers(node) == {"1.2.3.4", "fd77::4", "1.2.3.5"}

    node.run("ip route add unreachable 1.2.3.9 table local proto kernel")  # not vipd's
    (node.dir / "all.conf").write_text("[s]\nvip = 1.2.3.5:80\n")
    node.start_vipd(**options)
    wait_until(lambda: barriers(node) == {"1.2.3.4", "fd77::4", "1.2.3.9"}, "only that of the present VIP goes")
    assert node.run("ip route get 1.2.3.5").stdout.startswith("local")


def test_without_draining_a_withdrawn_name_stays_and_its_vip_goes(node):
    options, name = {"masters": None, "services_dir": node.dir, "drain_timeout": "0s"}, "web.vip.internal"
    (node.dir / "all.conf").write_text("[web]\nvip = web:80\n")
    node.start_vipd(**options)
    [address] = wait_until(lambda: dig(shell(node), name)[1], "the name resolves")
    offer(node)
    assert dig(shell(node), name) == ("NOERROR", [address]) and address in barriers(node)
    node.restart_vipd(**options)
    assert dig(shell(node), name) == ("NOERROR", [address]) and not node.services()
    (node.dir / "all.conf").write_text("[web]\nvip = web:80\n")
    wait_until(lambda: node.run(f"ip route get {address}").stdout.startswith("local"), "the VIP is back")
    assert dig(shell(node), name) == ("NOERROR", [address])
