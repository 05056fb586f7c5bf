# SPDX-License-Identifier: GPL-2.0-or-later
"""docs/start/networks.md: a laptop on host1's public link reaches the names by WireGuard, and in no other way."""
import re
import socket

from bare_hosts import Lan, bare_hosts
from cluster import HELLOWORLD, ip, wait_until
from namespace import inside
from reader import PATIENCE, Reader, section, steps

PAGE = "docs/start/networks.md"
MAKE_KEY = re.search(r"```sh\n(.*?)```", section(PAGE, "WireGuard"), re.S)[1]
ACCEPT_ANSWERS = re.search(r"`(iptables .*?)`", section("docs/reference/kernel.md", "A node as a gateway"))[1]
NAME, NAME_SERVER = "web.vip.internal", "10.98.0.1"


def connects(client, address, port):
    with inside(client.node.netns), socket.socket() as connection:
        connection.settimeout(3)
        return connection.connect_ex((address, port)) == 0


def is_routed(client, node):
    """Whether a datagram arrives; it needs no way back."""
    with inside(node.netns):
        receiver = socket.socket(type=socket.SOCK_DGRAM)
    with receiver, inside(client.node.netns), socket.socket(type=socket.SOCK_DGRAM) as sender:
        receiver.bind((node.address, 0))
        receiver.settimeout(3)
        sender.sendto(b"x", receiver.getsockname())
        try:
            return bool(receiver.recv(1))
        except TimeoutError:
            return False


def answering(client):
    """The hosts that answer 10 requests; None if one fails."""
    done = client.run(f"curl -sf --fail-early -m 9 -H 'Connection: close' 'http://{NAME}:8080/?[1-10]'", check=False)
    return None if done.returncode else set(re.findall(r"(\w+)-backend", done.stdout))


def lay_public_link(host, laptop):
    ip([f"link add pub0 netns {host.netns} type veth peer name pub0 netns {laptop.netns}"])
    ip(["link set eth0 down", "address flush dev eth0"], laptop.netns)
    for node, own, other in (host, 1, 9), (laptop, 9, 1):
        ip(["link set pub0 up", f"address add 203.0.113.{own}/24 dev pub0",
            f"route replace default via 203.0.113.{other}"], node.netns)


def start_cluster(host1, other):
    """The other node has no systemd, which is slow in this guest."""
    for node, name in (host1.node, "near"), (other, "far"):
        node.spawn(name, [HELLOWORLD, "-listen", ":8080", "-host", f"{name}-backend"])
    host1.run("dpkg -i /root/vipd_*.deb && vipctl init --interface=eth0 && vipctl offer web:8080 --keep", timeout=600)
    (other.dir / "services").mkdir()
    (other.dir / "services/web.conf").write_text("[web]\nvip = web:8080\n")
    other.start_vipd(masters=None, key_file=host1.path("/etc/vipd/key"), contacts=host1.node.address,
                     named_range="10.48.0.0-10.63.255.255", services_dir=other.dir / "services")


def follow_recipe(**machines):
    keys = {name: machine.run(MAKE_KEY).stdout.strip() for name, machine in machines.items()}
    for step in steps(section(PAGE, "A laptop")):
        typed = step.input and re.sub(r"KEY-OF-(\w+)", lambda found: keys[found[1].lower()], step.input)
        Reader([]).do(machines[step.prompt], step._replace(input=typed), (0,))


def test_a_laptop_reaches_the_names():
    with Lan(nodes=2) as lan, bare_hosts(lan, 2) as (host1, laptop):
        other = lan.nodes[1]
        lay_public_link(host1.node, laptop.node)
        for machine in host1, laptop:
            machine.run("ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf; "
                        "systemctl restart systemd-resolved")
        start_cluster(host1, other)
        follow_recipe(host1=host1, laptop=laptop)

        wait_until(lambda: answering(laptop) == {"near", "far"}, "both backends answer", PATIENCE, 1)
        assert "-DefaultRoute" in laptop.run("resolvectl status vips").stdout, "other names stay out of the tunnel"
        vip = laptop.run(f"getent ahostsv4 {NAME}").stdout.split()[0]
        assert connects(laptop, NAME_SERVER, 53) and connects(laptop, vip, 8080)

        host1.run("iptables -P FORWARD DROP")
        assert answering(laptop) is None
        host1.run(ACCEPT_ANSWERS)
        wait_until(lambda: answering(laptop) == {"near", "far"}, "the firewall lets answers through", PATIENCE, 1)
        host1.run("iptables -P FORWARD ACCEPT")

        def open_ways():
            return [connects(laptop, NAME_SERVER, 53), connects(laptop, vip, 8080), is_routed(laptop, other)]

        laptop.run("wg-quick down vips")
        assert open_ways() == [False] * 3
        host1.run("iptables -F INPUT; sysctl net.ipv4.ip_forward=1; vipctl join --set=close_public=no", timeout=300)
        wait_until(lambda: all(open_ways()), "without the precautions, each way is open", PATIENCE, 1)
