# SPDX-License-Identifier: GPL-2.0-or-later
"""Debian's nginx has the name of a VIP in its configuration, and does not start unless that resolves. Its host boots in
worse and worse circumstances; each scenario keeps those of the one before."""
import pytest
from cluster import wait_until
from vms import Network

# The order of Debian's dnsmasq.service, of its next version, and of a program that needs both targets.
NEIGHBOURS = {
    "resolver": "Requires=network.target\nAfter=network.target\nWants=nss-lookup.target\nBefore=nss-lookup.target",
    "late-resolver": "Wants=network-online.target\nAfter=network-online.target\nBefore=nss-lookup.target",
    "user": "Wants=network-online.target\nAfter=network-online.target nss-lookup.target",
}


@pytest.fixture(scope="module")
def hosts():
    with Network() as net:
        server, front = net.cluster(2)
        server.run("systemd-run python3 -m http.server 8080 && vipctl offer web:8080 --keep")
        front.run("vipctl offer own:8080")
        front.write("/etc/nginx/conf.d/front.conf", "server { listen 81; location / { proxy_pass "
                    "http://web.vip.internal:8080; } location /own { proxy_pass http://own.vip.internal:8080; } }\n")
        for name, order in NEIGHBOURS.items():
            front.add_unit(name, f"[Unit]\n{order}\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=true\n")
        front.run("systemctl unmask nginx && systemctl enable nginx")
        wait_until(lambda: front.run("systemctl restart nginx && curl -f localhost:81"), "nginx works")
        yield server, front


def reboot(vm):
    vm.shut_down()
    vm.boot()
    assert "ordering cycle" not in vm.run("journalctl -b _PID=1").stdout
    assert vm.show("nss-lookup.target", "ActiveState") == "active"


def assert_nginx_runs(vm):
    assert vm.show("nginx", "ActiveState") == "active", vm.run("journalctl -b -o short-monotonic -n 60").stdout


def wait_for_source(vm, address):
    vip = vm.run("getent ahostsv4 web.vip.internal").stdout.split()[0]
    wait_until(lambda: f"src {address} " in vm.run(f"ip route show table local {vip}").stdout, "VIPs use the address")


def test_a_plain_reboot(hosts):
    _, front = hosts
    vip = front.run("getent ahostsv4 web.vip.internal").stdout.split()[0]
    front.add_unit("hasty", "[Unit]\nAfter=network.target\nBefore=vipd.service\n[Service]\nType=oneshot\n"
                   f"ExecStart=-sh -c 'ip route get {vip} >/run/hasty 2>&1'\n")
    reboot(front)
    assert "No route to host" in front.run("cat /run/hasty").stdout
    assert_nginx_runs(front)
    front.run("curl -f localhost:81 && vipctl offer own:8080")


def test_names_resolve_until_the_last_service_has_stopped(hosts):
    _, front = hosts
    for name, after in ("first", "last.service"), ("last", "network.target"):
        front.run(f"systemd-run -u {name} -p After={after} -p 'ExecStop=sh -c \"sleep 3; "
                  f"curl -sfo /root/{name} web.vip.internal:8080\"' sleep infinity")
    reboot(front)
    front.run("test -s /root/first && test -s /root/last && vipctl offer own:8080")


def test_a_host_without_ipv6_gets_no_addresses_of_ipv6(hosts):
    server, _ = hosts
    server.run("ip -6 address flush dev eth0")
    assert "ff15::61" in server.run("ip address show dev vipd0").stdout
    ask = "from socket import *; print(*(a[4][0] for a in getaddrinfo(None, 1, 0, SOCK_STREAM, 0, AI_ADDRCONFIG)))"
    assert server.run(f"python3 -c '{ask}'").stdout.split() == ["127.0.0.1"]
    assert server.run("ip route get ::1").stdout.startswith("local")


def test_the_address_for_resolved_comes_last_and_goes_with_it(hosts):
    server, _ = hosts

    def last():
        return server.run("hostname -I").stdout.split()[-1]

    def wait_for_names():
        wait_until(lambda: server.run("resolvectl flush-caches; curl -fm2 web.vip.internal:8080"), "the name works", 60)
        # The kernel catches the look-up, so the name works before vipd has registered with systemd-resolved again.
        wait_until(lambda: "ff15::61" in server.run("hostname -I").stdout, "the address is back", 60)

    server.run("ip link add young up type dummy && ip address add fd00:9::1/64 dev young nodad")
    assert last() == "ff15::61"
    server.run("vipctl flush --yes && vipctl resume")
    wait_for_names()
    assert last() == "ff15::61"
    server.run("systemctl mask --now systemd-resolved")
    wait_until(lambda: last() == "fd00:9::1", "it goes with systemd-resolved", 60)
    server.run("systemctl unmask systemd-resolved && systemctl start systemd-resolved")
    wait_for_names()
    assert last() == "ff15::61"
    routes = server.run("ip -6 route show table all type local").stdout.splitlines()
    server.run("echo resolved = no >>/etc/vipd/vipd.conf && systemctl restart vipd")
    wait_until(lambda: last() == "fd00:9::1", "it goes with the setting")
    assert server.run("ip -6 route show table all type local").stdout.splitlines() == [
        route for route in routes if "ff15::61" not in route]


def test_all_other_hosts_are_off(hosts):
    server, front = hosts
    server.power_off()
    reboot(front)
    assert_nginx_runs(front)


def test_wireguard_does_not_wait_for_vipd(hosts):
    """The unit has the order of wg-quick@.service. vipd cannot start before it has run. nginx still waits for vipd."""
    _, front = hosts
    front.write("/etc/systemd/system/wg-quick@.service", f"[Unit]\n{NEIGHBOURS['user']}\n[Service]\nType=oneshot\n"
                "ExecStart=touch /run/link\n[Install]\nWantedBy=multi-user.target\n")
    front.write("/etc/systemd/system/vipd.service.d/slow.conf",
                "[Service]\nExecStartPre=timeout 20 sh -c 'until test -e /run/link; do sleep 0.1; done'\n")
    front.run("systemctl enable wg-quick@wg0")
    reboot(front)
    assert front.show("vipd", "ActiveState") == "active" and front.show("vipd", "NRestarts") == "0"
    assert_nginx_runs(front)
    assert "vipd.service" in front.show("user", "After").split()
    front.run("systemctl disable wg-quick@wg0 && rm /etc/systemd/system/vipd.service.d/slow.conf")


def test_the_network_comes_after_the_boot(hosts):
    _, front = hosts
    front.write("/etc/network/interfaces", "auto lo\niface lo inet loopback\n")
    front.run("systemctl enable systemd-networkd && systemctl mask systemd-networkd-wait-online")
    reboot(front)
    assert_nginx_runs(front)
    front.write("/etc/systemd/network/eth0.network", f"[Match]\nName=eth0\n[Network]\nAddress={front.address}/24\n")
    front.run(f"ip link set eth0 up && ip address add {front.address}/24 dev eth0")
    wait_for_source(front, front.address)
    wait_until(lambda: front.run("ip -4 -o address show dev lo").stdout.count("inet") == 1, "loopback is as before", 60)


def test_the_link_of_the_cluster_waits_for_names(hosts):
    """As wg-quick@.service does, after `vipctl join --interface`."""
    _, front = hosts
    front.add_unit("tunnel", "[Unit]\nAfter=nss-lookup.target nginx.service\n[Service]\nType=oneshot\n"
                   "ExecStart=ip address add 10.9.0.2/24 dev eth0\n")
    front.run("sed -i /^node_address/d /etc/vipd/vipd.conf && echo node_address = 10.9.0.2 >>/etc/vipd/vipd.conf")
    reboot(front)
    assert_nginx_runs(front)
    assert "the boot waits no longer" not in front.run("journalctl -b -u vipd").stdout
    wait_for_source(front, "10.9.0.2")


def test_without_a_memory_the_boot_goes_on(hosts):
    _, front = hosts
    front.run("systemctl stop vipd && rm /var/lib/vipd/known-services /var/lib/vipd/names")
    reboot(front)
    assert front.show("vipd", "ActiveState") == "active" and front.show("vipd", "NRestarts") == "0"


def test_with_a_bad_configuration_the_boot_goes_on(hosts):
    _, front = hosts
    front.write("/etc/vipd/vipd.conf", "[vipd]\nnonsense = 1\n")
    reboot(front)
    assert front.show("vipd", "ActiveState") == "failed" and front.show("user", "ActiveState") == "active"
