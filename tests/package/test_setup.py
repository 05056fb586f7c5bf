# SPDX-License-Identifier: GPL-2.0-or-later
"""vipctl init, join and token on three machines with systemd."""
import json
import os
import shutil

import pytest
from cluster import Cluster, has_iptables, wait_until
from hosts import boot

# What the test's kernel needs, in a file that somebody has written.
CONFIG = "# Ours.\n[vipd]\n" + ("" if has_iptables() else "rules = no ; this kernel has none\n")
PATIENCE = 30


@pytest.fixture(scope="module")
def world():
    with Cluster(nodes=3) as cluster, boot(cluster.nodes) as hosts:
        for host in hosts:
            shutil.copy(f"{os.environ['VIPD_PACKAGES']}/first.deb", host.path("/root"))
            host.run("dpkg -i /root/first.deb </dev/null && cat >/etc/vipd/vipd.conf", timeout=120, input=CONFIG)
        yield cluster, hosts


@pytest.fixture
def hosts(world):
    """As the package has left them."""
    yield world[1]
    for host in world[1]:
        host.run("systemctl disable --now vipd; vipd --flush; "
                 "rm -rf /etc/vipd/key /etc/vipd/services.d/* /var/lib/vipd/* /var/lib/vipd-ingress")
        host.path("/etc/vipd/vipd.conf").write_text(CONFIG)


def says(host, command, status=0, input=None):
    done = host.run(f"vipctl {command}", check=False, input=input)
    print(f"{host.node.address}# vipctl {command}\n{done.stdout}{done.stderr}")
    assert done.returncode == status
    return " ".join((done.stdout + done.stderr).split())


def init(host, options=""):
    return says(host, f"init {options}").split()[-1]


def ask(host, command):
    return json.loads(host.run(f"vipctl --json {command}", check=False).stdout)


def state_of(host):
    return host.run("cat /etc/vipd/key /etc/vipd/vipd.conf").stdout, host.show("vipd", "MainPID")


def test_a_command_on_each_host_and_the_same_again(hosts):
    first, second, third = hosts
    said = says(first, "init --set 'cluster=our shop' --set services_zone=shop.internal")
    token = said.split()[-1]
    assert "no other names resolve" in said, "these machines have no name server"
    second.run("echo DNS=10.0.0.1 >>/etc/systemd/resolved.conf; systemctl restart systemd-resolved")
    said = says(second, f"join {token}")
    assert "10.0.0.12 is a member, with 1 other host" in said and "other names" not in said
    third.path("/etc/vipd/vipd.conf").write_text(CONFIG + "cluster = other\n")
    assert "the cluster has `our shop`" in says(third, f"join {token}", 1)
    assert not third.path("/etc/vipd/key").exists()
    third.path("/etc/vipd/vipd.conf").write_text(CONFIG)
    assert ".shop.internal resolve" in says(third, "join -", input=second.run("vipctl token").stdout)

    before = [state_of(host) for host in hosts]
    assert says(first, "init --force").startswith("Nothing to change.")
    for host in hosts:
        host.path("/root/token").write_text(f"\ufeff{token}\r\n")
        assert not ask(host, "join --token-file /root/token")["changed"]
        assert host.path("/etc/vipd/vipd.conf").read_text().startswith(CONFIG)
        assert host.path("/etc/vipd/key").stat().st_mode & 0o777 == 0o600
        assert host.show("vipd", "UnitFileState") == "enabled"
    assert [state_of(host) for host in hosts] == before

    # A member changes its settings. A mistake among them changes none.
    third.run("touch /run/docker.sock")
    assert "mtu" in says(third, "join --public --set mtu=big", 2) and state_of(third) == before[2]
    said = says(third, "join --public")
    assert "install the package vipd-ingress" in said and "vipctl join --docker" in said
    third.run("mkdir /var/lib/vipd-ingress; mv /usr/lib/python3/dist-packages/acme /root")
    said = says(third, "join --accept-terms")
    assert "install the packages python3-acme" in said and "can get certificates" not in said
    third.run("mv /root/acme /usr/lib/python3/dist-packages")
    assert "which can get certificates" in says(third, "join")
    assert "/var/run/docker.sock" in says(third, "join --docker")
    third.run("rm /run/docker.sock")

    # A member that has lost its key does not begin a second cluster.
    second.run("rm /etc/vipd/key")
    assert "has lost its key" in says(second, "init", 1)
    assert "Left" not in says(second, f"join {token}") and state_of(second)[0] == before[1][0]
    # Nor does one with a damaged key leave its cluster, or one that gets a token with another key.
    second.run("echo damage >/etc/vipd/key; echo mine >/etc/vipd/key.new")
    assert "Left" not in says(second, f"join {token} --force") and state_of(second)[0] == before[1][0]
    assert second.run("cd /etc/vipd; cat key.damaged-1 key.new; rm key.*").stdout == "damage\nmine\n"
    stale = first.run("cp /etc/vipd/key /root; vipctl keygen >/etc/vipd/key; vipctl token; cp /root/key /etc/vipd")
    assert "own cluster" in says(second, f"join {stale.stdout.strip()} --force", 1)

    # The right key does not make a member.
    second.run("systemctl stop vipd; rm -r /var/lib/vipd/*; cat >/etc/vipd/vipd.conf", input=CONFIG)
    assert "is a member" in says(second, f"join {token}")


@pytest.mark.long
def test_each_cause_has_its_fix(world, hosts):
    cluster, (first, second, _) = world[0], hosts
    assert "needs a token" in says(second, "join --public", 1)
    old = init(first)
    assert "not whole" in says(second, f"join {old[:-3]}", 2)

    assert "node_address=VALUE" in says(first, "join --set node_adress=10.0.0.11", 2)

    # The host was installed anew, and gets the token that it once printed.
    first.run("systemctl stop vipd; rm -r /etc/vipd/key /var/lib/vipd/*")
    for _ in range(2):
        assert "the token names only this host" in says(first, f"join {old}", 1)
    token = init(first, "--force")
    assert "the key is wrong" in says(second, f"join {old}", 1)
    assert "vipd1/" not in says(second, "init", 1)

    # It has never been a member, so it needs no --force.
    cluster.close_port(61420, [second.node])
    try:
        said = says(second, f"join {token}", 1)
        assert "10.0.0.11: no answer on port 61420; open it" in said and "--set=contacts=NAME" in said
    finally:
        cluster.open_port()

    second.run("systemctl stop systemd-resolved; rm /etc/resolv.conf; echo nameserver 10.0.0.1 >/etc/resolv.conf")
    try:
        said = says(second, f"join {token}")
        assert "is a member" in said and ".vip.internal resolve" in said
    finally:
        second.run("systemctl start systemd-resolved; ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf")


@pytest.mark.long
def test_a_host_changes_its_cluster_only_by_force_and_takes_no_pool_along(world, hosts):
    cluster, (old, mover, new) = world[0], hosts
    says(mover, f"join {init(old)}")
    token = init(new)
    mover.run("printf '[web]\\nvip = web:8080\\n' >/etc/vipd/services.d/web.conf")
    old.run("vipctl expose 1.2.3.4:80 --on 0.0.0.0:80", check=False)
    wait_until(lambda: "expose-80" in mover.run("vipctl pool list", check=False).stdout, "it has the pool", PATIENCE)
    mover.run("mkdir -p /var/lib/vipd-ingress/certificates; touch /var/lib/vipd-ingress/certificates/a.example.com")
    before = state_of(mover)
    assert "add --force" in says(mover, f"join {token}", 1)
    cluster.cut(new.node)
    try:
        assert "stays in its cluster" in says(mover, f"join {token} --force", 1)
    finally:
        cluster.mend(new.node)
    assert state_of(mover) == before

    wait_until(lambda: mover.node.connect_error(f"{new.node.address}:61420") is None, "the cable is back", PATIENCE)
    assert "/var/lib/vipd/left-1" in says(mover, f"join {token} --force")
    assert before[0].startswith(mover.path("/var/lib/vipd/left-1/key").read_text())
    mover.run("rm /var/lib/vipd/left-1/certificates/a.example.com")
    assert "expose-80" in mover.path("/var/lib/vipd/left-1/documents").read_text(errors="replace")
    wait_until(lambda: "web.vip.internal" in new.run("vipctl vips", check=False).stdout, "it has the service", PATIENCE)
    assert "expose-80" not in says(new, "pool list") and "drained" not in says(new, "members")
    assert "drained" in old.run("vipctl vip web", check=False).stdout
    wait_until(lambda: old.run("vipctl forget 10.0.0.12"), "the old cluster lets it go", PATIENCE, 0.5)
    assert says(mover, f"join {token} --force").startswith("Nothing to change.")


def test_the_link_and_the_range_of_a_new_cluster(hosts):
    first, second, _ = hosts
    first.run("ip link add pub0 type dummy; ip link set pub0 up; ip address add 198.51.100.1/24 dev pub0; "
              "ip route replace default dev pub0; ip route add 10.50.0.0/16 dev eth0")
    second.run("ip route add 10.70.0.0/16 dev eth0")
    try:
        assert "no such link" in says(first, "init --interface=eth7", 2)
        assert "vipd uses eth0, whose address 10.0.0.11 is private" in says(first, "init")
        assert "vipd uses pub0, whose address 198.51.100.1 is public" in says(first, "init --interface pub0")
        said = says(first, "init --interface eth0")
        assert "vipd uses eth0, whose address 10.0.0.11 is private" in said
        assert first.path("/etc/vipd/vipd.conf").read_text().count("named_range = 10.64.0.0-10.79.255.255\n") == 1
        assert "lies in the range of named VIPs" in says(second, f"join {said.split()[-1]}", 1)
    finally:
        first.run("ip link del pub0; ip route del 10.50.0.0/16")
        second.run("ip route del 10.70.0.0/16")


@pytest.mark.long
def test_a_cluster_moves_to_the_private_link_and_stays_there(hosts):
    first, second, _ = hosts
    for i, host in (1, first), (2, second):
        host.run(f"ip address add 198.51.100.{i}/24 dev eth0")
    try:
        token = init(first, "--set node_address=198.51.100.1")
        assert "198.51.100.2 is public" in says(second, f"join {token}")
        says(first, "join --interface=eth0")
        wait_until(lambda: "10.0.0.11" in second.run("vipctl members").stdout, "it knows the new address", PATIENCE)
        assert "10.0.0.12 is a member" in says(second, "join --interface=eth0")
        assert "\ncontacts = 10.0.0.11\n" in second.path("/etc/vipd/vipd.conf").read_text()
        assert says(second, f"join {token} --interface=eth0").startswith("Nothing to change.")
    finally:
        for host in first, second:
            host.run("ip address flush dev eth0 to 198.51.100.0/24")


@pytest.mark.long
def test_a_cluster_moves_to_a_link_that_takes_no_packets_of_the_old_one(hosts):
    """As WireGuard's AllowedIPs have it."""
    first, second, _ = hosts
    for i, host in (1, first), (2, second):
        host.run(f"ip address add 198.51.100.{i}/24 dev eth0")
    try:
        says(second, f"join {init(first, '--set node_address=198.51.100.1')}")
        first.run("ip route add blackhole 198.51.100.2")
        first.run("vipctl join --interface=eth0", check=False)
        assert "10.0.0.12 is a member" in says(second, "join --interface=eth0")
        assert "\ncontacts = 10.0.0.11\n" in second.path("/etc/vipd/vipd.conf").read_text()
    finally:
        first.run("ip route flush type blackhole")
        for host in first, second:
            host.run("ip address flush dev eth0 to 198.51.100.0/24")


@pytest.mark.long
def test_a_rebuilt_first_host_is_brought_back(hosts):
    first, second, _ = hosts
    says(second, f"join {init(first)}")
    first.run("systemctl stop vipd; rm -r /etc/vipd/key /var/lib/vipd/*; cat >/etc/vipd/vipd.conf", input=CONFIG)
    token = init(first)
    wait_until(lambda: not ask(second, "status")["overlay"]["up"], "it misses the first host", PATIENCE)
    error = ask(second, f"join {token}")["error"]
    assert error.index("bring that host back") < error.index("copy /etc/vipd/key") < error.index("add --force")
    assert "is a member" in says(first, "join --force -", input=second.run("vipctl token").stdout)
