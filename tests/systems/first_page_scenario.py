# SPDX-License-Identifier: GPL-2.0-or-later
"""docs/start/first-cluster.md, typed from its text on three machines with systemd. What it shows must be printed.

The page takes for granted a web server, PostgreSQL and an authority, which the test sets up. A fourth node is
outside. As at a provider, the machines' default routes lead to a public link with IPv6, and resolv.conf is static."""
import contextlib
import os
import re
import shutil
import signal
import socket
import struct

from authority import Authority
from cluster import HELLOWORLD, REPO, Cluster, has_iptables, ip, wait_until
from databases import Postgres
from hosts import boot
from namespace import inside

PAGE = (REPO / "docs/start/first-cluster.md").read_text()
PATIENCE = 60
ETH_P_ALL = 3


def steps(text):
    """(prompt, command, lines of its output)"""
    for block in re.findall(r"^```console\n(.*?)^```", text, re.M | re.S):
        for prompt, command, shown in re.findall(r"^(\w+)# (.*)\n((?:(?!\w+# ).*\n)*)", block, re.M):
            yield prompt, command, shown.splitlines()


class Reader:
    def __init__(self, hosts):
        self.hosts, self.token, self.printed = hosts, "", {}

    def type(self, host, command):
        done = host.run("cd /root; " + command.replace("TOKEN", self.token), check=False, timeout=300)
        if "apt-get" not in command:
            print(f"{host.node.address}# {command}\n{done.stdout}{done.stderr}")
        assert done.returncode == 0, done.stdout + done.stderr
        if "systemd-resolved" in command:  # the machine has its files already
            host.run("/var/lib/dpkg/info/systemd-resolved.postinst configure; systemctl restart systemd-resolved")
            assert host.path("/etc/resolv.conf").is_symlink()
            assert not host.run("ss -Hlntu sport = :5353 or sport = :5355").stdout
        if command.startswith("vipctl init"):
            self.token = done.stdout.split()[-1]
        text = re.sub(r"vipd1/\S+", "TOKEN", done.stdout)
        self.printed[command] = self.printed.get(command, "") + text
        return text

    def follow(self, number):
        section = PAGE.split(f"\n## {number}. ")[1].split("\n## ")[0]
        for prompt, command, shown in steps(section):
            for host in self.hosts if prompt == "all" else [self.hosts[int(prompt[4:]) - 1]]:
                printed = self.type(host, command).splitlines()
                assert [line for line in shown if line not in printed] == []


class Lan(Cluster):
    first_node = 2


class Database(Postgres):
    """It runs beside the machine and has no Unix socket, so the check logs in as vipd at 127.0.0.1."""
    listen = "127.0.0.1,{}"


def rent(hosts, provider):
    """Returns a socket that gets all that the machines send on their public links."""
    provider.run("ip link add public type bridge; ip link set public up; ip address add 100.0.0.254/24 dev public")
    for i, host in enumerate(hosts, 1):
        ip([f"link add pub0 netns {host.node.netns} type veth peer name pub{i} netns {provider.netns}"])
        provider.run(f"ip link set pub{i} master public up")
        host.run(f"set -e; ip -6 address flush dev eth0 scope global; ip link set pub0 up; "
                 f"ip address add 100.0.0.{i}/24 dev pub0; ip address add 2001:db8::{i}/64 dev pub0 nodad; "
                 "ip route replace default via 100.0.0.254; ip route replace ::/0 dev pub0; "
                 "systemctl stop systemd-resolved; rm /etc/resolv.conf; "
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


def test_from_bare_hosts_to_https():
    with Lan(nodes=3) as lan, boot([lan.master, *lan.nodes[:2]]) as hosts:
        outside, reader, database = lan.nodes[2], Reader(hosts), Database()
        authority = Authority(lan, validity=3600, node=outside)
        authority.resolve("shop.example.com", "10.0.0.100")
        tap = rent(hosts, outside)
        for host in hosts:
            for built, name in ("first", "vipd_0.5.0_amd64"), ("ingress", "vipd-ingress_0.5.0_all"):
                shutil.copy(f"{os.environ['VIPD_PACKAGES']}/{built}.deb", host.path(f"/root/{name}.deb"))
            host.run("mkdir -p /run/systemd/system/vipd.service.d; cat >/run/systemd/system/vipd.service.d/test.conf",
                     input=f"[Service]\nExecStart=\nExecStart=/usr/sbin/vipd --acme-directory={authority.url}"
                           f"{'' if has_iptables() else ' --rules=no'}\n")
            host.run("cat >>/etc/ssl/certs/ca-certificates.crt", input=authority.own_certificate.read_text())
            host.node.spawn(f"web-{host.node.name}", [HELLOWORLD, "-listen", ":8080", "-host", host.node.address])
        primary, replica = hosts[1].node, hosts[2].node
        database.start(primary)
        database.start(replica, primary)

        for section in range(1, 6):
            reader.follow(section)
        assert reader.printed["vipctl status"].startswith("OK")
        for _, command, shown in steps((REPO / "README.md").read_text()):
            assert [line for line in shown if line not in reader.printed[command].splitlines()] == []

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
        assert ports_seen(tap) - {5353, 5355} == {53}  # systemd-resolved also speaks mDNS and LLMNR
