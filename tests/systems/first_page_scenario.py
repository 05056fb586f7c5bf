# SPDX-License-Identifier: GPL-2.0-or-later
"""The first pages for plain hosts, typed from their text on machines with systemd. What they show must be printed.

As at a provider, the three machines' default routes lead to a public link with IPv6, and resolv.conf is static. They
lack systemd-resolved at the start."""
import contextlib
import os
import re
import signal
import socket
import struct

from bare_hosts import DATABASE, FIRST_PAGE, WEBSITE, Lan, Shop, bare_hosts
from cluster import ip, wait_until
from namespace import inside
from reader import PATIENCE, Reader

ETH_P_ALL = 3


def rent(hosts, provider):
    """Returns a socket that gets all that the machines send on their public links."""
    provider.run("ip link add public type bridge; ip link set public up; ip address add 100.0.0.254/24 dev public")
    for i, host in enumerate(hosts, 1):
        ip([f"link add pub0 netns {host.node.netns} type veth peer name pub{i} netns {provider.netns}"])
        provider.run(f"ip link set pub{i} master public up")
        host.run(f"set -e; ip link set pub0 up; "
                 f"ip address add 100.0.0.{i}/24 dev pub0; ip address add 2001:db8::{i}/64 dev pub0 nodad; "
                 "ip route replace default via 100.0.0.254; ip route replace ::/0 dev pub0; "
                 "printf 'search example.net\\nnameserver 100.0.0.254\\n' >/etc/resolv.conf")
    provider.spawn("dns", ["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts",
                           "--bind-interfaces", "--listen-address=100.0.0.254", "--local=/#/",
                           "--host-record=mirror.example.net,192.0.2.7"])
    provider.run("ip link set public type bridge ageing_time 0; ip link set public promisc on")
    with inside(provider.netns):
        tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_ALL))
    tap.setsockopt(socket.SOL_SOCKET, 33, 1 << 24)  # SO_RCVBUFFORCE
    tap.bind(("public", 0))
    tap.setblocking(False)
    return tap


def ports_seen(tap):
    """The lower port of each packet of TCP or UDP."""
    ports = set()
    with tap, contextlib.suppress(BlockingIOError):
        while True:
            packet, (_, kind, *_) = tap.recvfrom(100)
            protocol, start = {0x800: (packet[9], 20), 0x86dd: (packet[6], 40)}.get(kind, (None, 0))
            if protocol in (socket.IPPROTO_TCP, socket.IPPROTO_UDP):
                ports.add(min(struct.unpack_from("!HH", packet, start)))
    return ports


def address_chosen_by(name, host, *options):
    """What a program that was told no address tells others. Nomad is only a server, so it asks no provider."""
    node, folder = host.node, host.node.dir / name
    folder.mkdir()
    (folder / "own.hcl").write_text("disable_update_check = true\n")
    program = node.spawn(name, [os.environ[f"VIPD_{name.upper()}"], "agent", f"-data-dir={folder}", *options])
    try:
        def said():
            assert program.running, program.output()
            return re.search(r"(?:Cluster Addr|Advertise Addrs): (?:HTTP: )?([\d.]+)", program.output())
        return wait_until(said, f"{name} has started", PATIENCE)[1]
    finally:
        program.kill()


def test_on_one_machine():
    with Lan(nodes=1) as lan, bare_hosts(lan, 1) as [host]:
        for number in range(1, 6):
            Reader([host]).follow("docs/start/one-machine.md", f"{number}. ")
        assert "vipd0" not in host.run("ip link").stdout


def test_from_bare_hosts_to_https():
    with Shop() as world:
        lan, hosts, outside, database = world.lan, world.hosts, world.outside, world.database
        primary, replica, reader = world.primary, world.replica, Reader(hosts)
        tap = rent(hosts, outside)

        for number in range(1, 4):
            reader.follow(FIRST_PAGE, f"{number}. ")
        reader.follow("docs/ideas/gossip.md", "Each node has a few neighbours")
        reader.follow(*DATABASE)
        reader.follow(*WEBSITE)
        reader.follow("docs/outside/outside.md", "A VIP for machines without vipd")

        assert hosts[1].run("getent hosts mirror").stdout.startswith("192.0.2.7")
        own = hosts[2].node
        assert [a for a in hosts[2].run("hostname -I").stdout.split() if "." in a] == [own.address, "100.0.0.3"]
        assert address_chosen_by("consul", hosts[2], f"-config-file={own.dir}/consul/own.hcl") == own.address
        assert address_chosen_by("nomad", hosts[2], f"-config={own.dir}/nomad/own.hcl", "-server",
                                 "-bootstrap-expect=1") == own.address

        def web_servers(host):
            said = host.run("for i in $(seq 12); do curl -fsm 2 web.vip.internal:8080 || echo host none; done").stdout
            return set(re.findall(r"host (\S+)", said))

        def shop(scheme="https"):
            return outside.run(["curl", "-fsLm", "5", "--cacert", lan.dir / "root.pem", f"{scheme}://shop.example.com/",
                                "--connect-to", "::10.0.0.100:"]).stdout

        def database_at(name):
            command = f"psql -h {name} -U vipd -XAtc 'select inet_server_addr()' postgres"
            return (outside if name == "10.0.0.100" else hosts[2]).run(command).stdout.strip()

        wait_until(lambda: len(web_servers(hosts[0])) == 3, "all servers answer", PATIENCE)
        assert "host 10.0.0." in shop() and "host 10.0.0." in shop("http")
        assert database_at("db.vip.internal") == database_at("10.0.0.100") == primary.address

        database.processes[primary].stop(signal.SIGINT)
        database.promote(replica)
        wait_until(lambda: database_at("db.vip.internal") == database_at("10.0.0.100") == replica.address,
                   "the name follows the primary", PATIENCE)

        database.launch(primary)
        wait_until(lambda: "has several primaries" in hosts[0].run("vipctl primary db", check=False).stdout,
                   "the old primary passes its check again", PATIENCE)
        assert f"{primary.address} is barred" in hosts[0].run("vipctl primary db", check=False).stdout
        assert database_at("db.vip.internal") == replica.address

        [holder] = [h.node for h in hosts if "10.0.0.100/" in h.node.run("ip address").stdout]
        lan.cut(holder)
        wait_until(shop, "the other public host serves", PATIENCE)
        wait_until(lambda: web_servers(hosts[2]) == {h.node.address for h in hosts} - {holder.address},
                   "the dead host is out", PATIENCE)
        assert ports_seen(tap) == {53}
