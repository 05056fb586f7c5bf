# SPDX-License-Identifier: GPL-2.0-or-later
"""Names on ordinary servers: they have D-Bus, lack systemd-resolved, and can get it from a mirror with a name."""
import json
import os
import re
import shutil
import subprocess

import pytest
from cluster import REPO, ask_vipd, wait_until
from dns_provider import DOMAIN, MIRROR, DnsProvider
from reader import section, steps
from vms import BOOT_TIME, SUBNET, Network

PATIENCE = 60
DHCP = "auto lo eth0\niface lo inet loopback\niface eth0 inet dhcp\n"
# The release 0.10.0 is the only one that has vipd-setup-dns, so this commit stays when the last release changes.
WITH_SETUP_DNS = "b117ae3"
LACKS_SETUP_DNS = subprocess.run(["git", "-C", REPO, "cat-file", "-e", WITH_SETUP_DNS], capture_output=True).returncode


@pytest.fixture
def provider():
    root = os.environ["VIPD_SERVER_ROOT"]
    with Network(root=root) as network, DnsProvider(network.SWITCH, SUBNET, network.dir, f"{root}/srv/mirror") as p:
        p.network = network
        yield p


def rent(provider, dhcp=False):
    host = provider.network.new(1)
    host.write("/etc/apt/sources.list", f"deb [trusted=yes] http://{MIRROR}/ ./\n")
    host.write("/etc/resolv.conf", "" if dhcp else f"search {DOMAIN}\nnameserver {provider.first}\n")
    if dhcp:
        host.write("/etc/network/interfaces", DHCP)
    host.boot()
    host.install()
    wait_until(lambda: resolves(host, "mirror"), "the host has names without vipd", PATIENCE)
    return host


def resolves(host, name):
    """As a program does that reads only /etc/resolv.conf."""
    return host.run(f"getent -s dns hosts {name}", check=False).returncode == 0


def uplinks(host):
    return re.findall(r"^nameserver (.*)", host.run("cat /run/systemd/resolve/resolv.conf").stdout, re.M)


def offer(host):
    host.run("systemd-socket-activate -l 8080 -a true >/dev/null 2>&1 & vipctl offer web:8080 --keep", timeout=PATIENCE)


def follow_first_page(host):
    shutil.copy(host.path("/root/first.deb"), host.path("/root/vipd.deb"))
    for step in steps(section("docs/start/first-cluster.md", "1. ")):
        if step.prompt in ("all", "host1"):
            said = host.run(re.sub(r"\./vipd_\S+", "/root/vipd.deb", step.command), timeout=BOOT_TIME).stdout
    assert "names that end with .vip.internal resolve" in said
    offer(host)


def wait_for_renewals(provider, count):
    wanted = provider.count_leases() + count
    wait_until(lambda: provider.count_leases() >= wanted, "the lease is renewed", PATIENCE * count)


def ask(host, path):
    return json.loads(ask_vipd(host.path("/run/vipd/vipd.sock"), path)[1])


def problems(host):
    return {p["id"]: p for p in ask(host, "/v1/status")["problems"]["list"] if p["check"] == "names"}


def install_resolved(host):
    host.run("apt-get update && apt-get install -y --no-install-recommends systemd-resolved", timeout=BOOT_TIME)


def test_the_first_page_changes_no_resolver_and_names_outlast_a_lease(provider):
    host = rent(provider, dhcp=True)
    before = host.run("cat /etc/resolv.conf").stdout
    follow_first_page(host)
    wait_for_renewals(provider, 2)
    # At each renewal dhclient empties resolv.conf for a moment, in which no program finds a name.
    host.run("kill -KILL $(cat /run/dhclient.eth0.pid)")
    host.run("while grep -qs ^dhclient-script /proc/*/comm; do sleep 0.1; done")
    for name in "web.vip.internal", MIRROR, "mirror", "nas", "printer.office.local":
        assert resolves(host, name), name
    assert host.run("cat /etc/resolv.conf").stdout == before and not problems(host)


@pytest.mark.skipif(LACKS_SETUP_DNS, reason="git does not have the release 0.10.0")
def test_what_vipd_setup_dns_did_goes_on_working_and_can_be_undone(provider):
    host = rent(provider, dhcp=True)
    for name, folder in ("vipd-setup-dns", "sbin"), ("dhcp-hook", "share/vipd"):
        text = subprocess.check_output(["git", "-C", REPO, "show", f"{WITH_SETUP_DNS}:tools/{name}"], text=True)
        host.run(f"mkdir -p /root/old/{folder}; cat >/root/old/{folder}/{name}", input=text)
    # The script gives up if dhclient replaces resolv.conf meanwhile, and these leases are renewed every few seconds.
    host.run("kill -STOP $(cat /run/dhclient.eth0.pid)")
    host.run("while grep -ls '^Name:.dhclient-script' /proc/*/status | xargs -r grep -L zombie | grep -q .; "
             "do sleep 0.1; done")
    host.run("bash /root/old/sbin/vipd-setup-dns && rm -r /root/old", timeout=BOOT_TIME)
    host.run("kill -CONT $(cat /run/dhclient.eth0.pid)")
    follow_first_page(host)
    provider.serve(provider.second)
    wait_until(lambda: uplinks(host) == [provider.second], "the server follows DHCP", PATIENCE)
    wait_until(lambda: resolves(host, "web.vip.internal") and resolves(host, MIRROR), "all names resolve", PATIENCE)

    undoing = re.search(r"vipd-setup-dns.*?:\n((?: {8}[^\n]*\n)+)", (REPO / "debian/changelog").read_text(), re.S)[1]
    for command in undoing.splitlines():
        host.run(command, timeout=BOOT_TIME)
    assert resolves(host, "web.vip.internal") and resolves(host, "mirror")
    assert not host.path("/etc/resolv.conf").is_symlink()


def test_a_systemd_resolved_that_is_not_on_the_bus(provider):
    """Debian's package leaves it so. That matters only where look-ups are not caught."""
    host = rent(provider)
    install_resolved(host)
    said = " ".join(host.run("vipctl init --set=dns_catch=no", timeout=BOOT_TIME).stdout.split())
    assert "systemctl restart systemd-resolved" in said
    offer(host)
    problem = wait_until(lambda: problems(host).get("resolved-fails"), "vipd warns", PATIENCE)
    assert problem["text"] in " ".join(host.run("vipctl why web", check=False).stdout.split())
    host.run(problem["fix"])
    wait_until(lambda: resolves(host, "web.vip.internal") and not problems(host), "the fix helps", PATIENCE)
    wait_until(lambda: ask(host, "/v1/doctor")["names"]["have_resolved"], "vipd tries the name again at once", PATIENCE)


def test_systemd_resolved_does_not_list_vipd_as_a_server_for_all_names(provider):
    """It does so for the server of an interface without an address. Kubernetes reads that list, and `doctor` warns."""
    def count_registrations():
        return host.run("journalctl -u vipd").stdout.count("systemd-resolved asks vipd")

    def list_after(command):
        before = count_registrations()
        host.run(command)
        wait_until(lambda: count_registrations() > before, "vipd registers again", PATIENCE, 0.5)
        assert "ff15::61" in host.run("ip address show dev vipd0").stdout and resolves(host, "ns.vip.internal")
        return uplinks(host)

    host = rent(provider)
    install_resolved(host)
    host.run(f"echo DNS={provider.first} >>/etc/systemd/resolved.conf; systemctl restart systemd-resolved")
    follow_first_page(host)
    # Removing the address saves the 12 s after which vipd would do so.
    after_stop = list_after("systemctl stop systemd-resolved && ip address del ff15::61 peer ::1 dev vipd0 && "
                            "systemctl start systemd-resolved")
    # On the guest's one processor, the three then overtake the kernel's worker that announces new IPv6 addresses.
    for unit in "vipd", "dbus", "systemd-resolved":
        host.run(f"chrt --fifo --pid 1 {host.show(unit, 'MainPID')}")
    after_race = list_after("vipctl flush --yes && vipctl resume")
    assert (after_stop, after_race) == ([provider.first], [provider.first])


@pytest.mark.long
def test_a_host_whose_programs_do_not_ask_its_systemd_resolved_stays_ok(provider):
    host = rent(provider)
    host.run("cp /etc/resolv.conf /root && apt-get update && "
             "apt-get install -y --no-install-recommends systemd-resolved && "
             "cp --remove-destination /root/resolv.conf /etc && vipctl init", timeout=BOOT_TIME)
    offer(host)
    wait_until(lambda: ask(host, "/v1/doctor")["resolved_error"] and ask(host, "/v1/status")["uptime"] > 15,
               "vipd has failed to register for a while", PATIENCE)
    assert not problems(host) and resolves(host, "web.vip.internal")
