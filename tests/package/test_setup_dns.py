# SPDX-License-Identifier: GPL-2.0-or-later
"""vipd-setup-dns on ordinary servers: they have D-Bus, lack systemd-resolved, and get it from a mirror with a name."""
import json
import os
import re
import shutil

import pytest
from cluster import ask_vipd, wait_until
from dns_provider import DOMAIN, MIRROR, DnsProvider
from reader import section, steps
from vms import BOOT_TIME, SUBNET, Network

PATIENCE = 60
DHCP = "auto lo eth0\niface lo inet loopback\niface eth0 inet dhcp\n"
RESERVE = "192.0.2.53"
DROP_INS = "/etc/systemd/resolved.conf.d"
# As cloud-init does, this unit holds D-Bus back until the network is up and it has looked a name up.
EARLY_CLIENT = f"""[Unit]
DefaultDependencies=no
After=networking.service systemd-resolved.service
Before=sysinit.target
[Service]
Type=oneshot
ExecStart=sh -c 'getent -s dns hosts {MIRROR} >/run/early-client'
"""


@pytest.fixture
def provider():
    root = os.environ["VIPD_SERVER_ROOT"]
    with Network(root=root) as network, DnsProvider(network.SWITCH, SUBNET, network.dir, f"{root}/srv/mirror") as p:
        p.network = network
        yield p


def rent(provider, client=None):
    """`client` is the host's program for DHCP. Without one, the address and resolv.conf are static."""
    host = provider.network.new(1)
    host.write("/etc/apt/sources.list", f"deb [trusted=yes] http://{MIRROR}/ ./\n")
    host.write("/etc/resolv.conf", "" if client else f"search {DOMAIN}\nnameserver {provider.first}\n")
    if client:
        host.write("/etc/network/interfaces", DHCP)
    if client == "dhcpcd":
        host.link("/usr/sbin/dhclient", "none")  # ifupdown would prefer it.
        host.write("/etc/dhcpcd.conf", "option domain_name_servers, domain_search\nnoarp\nipv4only\nnohook hostname\n")
    host.boot()
    host.install()
    wait_until(lambda: resolves(host, "mirror"), "the host has names without vipd", PATIENCE)
    return host


def resolves(host, name):
    """As a program does that reads only /etc/resolv.conf."""
    return host.run(f"getent -s dns hosts {name}", check=False).returncode == 0


def uplinks(host):
    return re.findall(r"^nameserver (.*)", host.run("cat /run/systemd/resolve/resolv.conf").stdout, re.M)


def set_up(host, options="", status=0):
    done = host.run(f"vipd-setup-dns {options} 2>&1", check=False, timeout=BOOT_TIME)
    print(done.stdout)
    assert done.returncode == status
    return done.stdout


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


def doctor(host):
    return " ".join(host.run("vipctl doctor", check=False).stdout.split())


def state(host):
    """All that the script may change."""
    return host.run("readlink /etc/resolv.conf; cat /etc/resolv.conf; systemctl is-active systemd-resolved; "
                    "dpkg-query -W -f '${db:Status-Status} ${Package}\\n' '*resolv*' | grep ^installed; "
                    f"find {DROP_INS} /etc/dhcp /usr/lib/dhcpcd /var/lib/vipd-setup-dns* -type f | sort",
                    check=False).stdout


@pytest.mark.long
def test_it_warns_of_a_public_reserve_and_of_a_docker_that_runs(provider):
    host = rent(provider)
    host.run(f"echo nameserver {RESERVE} >>/etc/resolv.conf; systemd-run --unit=docker sleep infinity")
    said = set_up(host)
    assert "private and public name servers" in said and "Docker runs" in said
    assert uplinks(host) == [provider.first, RESERVE]


def test_a_static_host_from_the_first_page_to_the_undoing(provider):
    host = rent(provider)
    ports = host.run("ss -Hlntu").stdout
    follow_first_page(host)
    for name in "web.vip.internal", MIRROR, "mirror", "nas", "printer.office.local":
        assert resolves(host, name), name
    opened = {line.split()[4] for line in host.run("ss -Hlntu").stdout.splitlines() if line not in ports}
    assert {address for address in opened if not address.startswith("127.")} == {f"{host.address}:61420", "*:8080"}

    before = state(host), host.show("systemd-resolved", "MainPID")
    assert set_up(host) == "Nothing to change.\n" and (state(host), host.show("systemd-resolved", "MainPID")) == before

    host.run(f"printf 'nameserver {provider.second}\\noptions rotate\\n' >>/etc/resolv.conf")
    set_up(host)
    assert uplinks(host) == [provider.first, provider.second] and "rotate" not in state(host)

    assert "docker0" in set_up(host, "--docker", 1)
    host.run("ip link add docker0 up type bridge; ip address add 172.18.0.1/16 dev docker0")
    assert '  "dns": ["172.18.0.1"]\n' in set_up(host, "--docker")
    assert set_up(host, "--docker").startswith("Nothing to change.")
    host.run("echo nameserver 172.18.0.1 >/root/container")
    wait_until(lambda: host.run("unshare --mount sh -c 'mount --bind /root/container /etc/resolv.conf && "
                                f"getent hosts web.vip.internal && getent hosts {MIRROR}'"),
               "it listens there", PATIENCE)

    for step in steps(section("docs/ideas/host.md", "The resolver")):
        host.run(step.command, timeout=BOOT_TIME)
    assert resolves(host, "mirror") and "vipd" not in state(host) and not host.path("/etc/resolv.conf").is_symlink()


@pytest.mark.parametrize("client", ["dhclient", pytest.param("dhcpcd", marks=pytest.mark.long),
                                    pytest.param("resolvconf", marks=pytest.mark.long)])
def test_names_hold_and_the_servers_follow_dhcp_also_without_vipd(provider, client):
    host = rent(provider, client)
    reserve = [RESERVE] * (client == "resolvconf")
    if client == "resolvconf":
        host.run("apt-get update && apt-get install -y resolvconf && resolvconf -d original.resolvconf; "
                 "echo search fixed.test >/etc/resolvconf/resolv.conf.d/base; "
                 f"echo nameserver {RESERVE} >/etc/resolvconf/resolv.conf.d/tail; resolvconf -u", timeout=BOOT_TIME)
        wait_for_renewals(provider, 2)
    follow_first_page(host)
    wait_for_renewals(provider, 2)
    pid = host.show("systemd-resolved", "MainPID")
    wait_for_renewals(provider, 2)
    assert host.show("systemd-resolved", "MainPID") == pid, "a renewal that changes nothing restarts nothing"
    assert resolves(host, "web.vip.internal") and resolves(host, "mirror") and not problems(host)

    host.shut_down()
    provider.serve(provider.second)
    host.add_unit("early-client", EARLY_CLIENT)
    host.boot()
    assert MIRROR in host.path("/run/early-client").read_text()
    assert uplinks(host) == [provider.second, *reserve] and resolves(host, "web.vip.internal")

    host.run("apt-get purge -y vipd", timeout=BOOT_TIME)
    provider.serve(provider.first, "other.test")
    wait_until(lambda: uplinks(host) == [provider.first, *reserve], "the server follows DHCP", PATIENCE)
    wait_until(lambda: resolves(host, MIRROR), "other names resolve", PATIENCE)
    search = re.search(r"^search (.*)", host.run("cat /etc/resolv.conf").stdout, re.M)[1].split()
    assert set(search) == {"other.test"} | ({"fixed.test"} if client == "resolvconf" else set())


def test_a_host_with_only_the_package_is_told_what_is_wrong_and_is_repaired(provider):
    host = rent(provider, "dhclient")
    host.run("apt-get update", timeout=BOOT_TIME)
    host.run("kill -STOP $(cat /run/dhclient.eth0.pid); apt-get install -y --no-install-recommends systemd-resolved",
             timeout=BOOT_TIME)
    said = " ".join(host.run("vipctl init", timeout=BOOT_TIME).stdout.split())
    assert "systemctl restart systemd-resolved" in said
    offer(host)
    problem = wait_until(lambda: problems(host).get("resolved-fails"), "vipd warns", PATIENCE)
    assert problem["text"] in " ".join(host.run("vipctl why web", check=False).stdout.split())
    host.run(problem["fix"])
    wait_until(lambda: resolves(host, "web.vip.internal") and not problems(host), "the fix helps", PATIENCE)
    wait_until(lambda: ask(host, "/v1/doctor")["names"]["have_resolved"], "vipd tries the name again at once", PATIENCE)

    host.run("kill -CONT $(cat /run/dhclient.eth0.pid)")
    problem = wait_until(lambda: problems(host).get("name-fails"), "dhclient writes through the link", PATIENCE)
    assert problem["fix"].startswith("run vipd-setup-dns") and "dhclient writes /etc/resolv.conf" in doctor(host)
    set_up(host)
    wait_for_renewals(provider, 2)
    assert resolves(host, "web.vip.internal") and resolves(host, "mirror")
    wait_until(lambda: not problems(host), "no warning is left", PATIENCE)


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
    follow_first_page(host)
    # Removing the address saves the 12 s after which vipd would do so.
    after_stop = list_after("systemctl stop systemd-resolved && ip address del ff15::61 peer ::1 dev vipd0 && "
                            "systemctl start systemd-resolved")
    # On the guest's one processor, the three then overtake the kernel's worker that announces new IPv6 addresses.
    for unit in "vipd", "dbus", "systemd-resolved":
        host.run(f"chrt --fifo --pid 1 {host.show(unit, 'MainPID')}")
    after_race = list_after("vipctl flush --yes && vipctl resume")
    assert (after_stop, after_race) == ([provider.first], [provider.first])


def test_where_it_cannot_help_it_changes_nothing(provider):
    host = rent(provider)
    for prepare, words in [
            ("echo nameserver 127.0.0.1 >/etc/resolv.conf", "a resolver of its own, at 127.0.0.1"),
            (f"echo nameserver {host.address} >/etc/resolv.conf", f"at {host.address}"),
            ("echo '# generated by tailscale' >>/etc/resolv.conf", "another program writes"),
            ("mv /etc/resolv.conf /run/theirs; ln -s /run/theirs /etc/resolv.conf", "is a link to /run/theirs"),
            ("systemctl mask systemd-resolved", "systemctl unmask"),
            ("systemctl unmask systemd-resolved; : >/etc/apt/sources.list", "apt cannot fetch"),
            ("rm /usr/bin/apt-get", "neither systemd-resolved nor apt")]:
        host.run(f"rm /etc/resolv.conf; echo nameserver {provider.first} >/etc/resolv.conf; {prepare}")
        before = state(host)
        said = set_up(host, status=1)
        assert words in said and "Nothing was changed" in said and state(host) == before


@pytest.mark.long
@pytest.mark.parametrize("has_resolvconf", [False, True])
def test_the_old_state_comes_back_if_other_names_fail(provider, has_resolvconf):
    host = rent(provider, "dhclient")
    if has_resolvconf:
        host.run("apt-get update && apt-get install -y resolvconf && resolvconf -d original.resolvconf",
                 timeout=BOOT_TIME)
        wait_for_renewals(provider, 2)
    host.run(f"mkdir -p {DROP_INS}; printf '[Resolve]\\nDNSOverTLS=yes\\n' >{DROP_INS}/theirs.conf")
    before = state(host)
    assert f"{MIRROR} does not resolve through systemd-resolved. The old state is back." in set_up(host, status=1)
    assert resolves(host, "mirror") and state(host) == before
    provider.serve(provider.second)
    wait_until(lambda: provider.second in host.run("cat /etc/resolv.conf").stdout, "it follows DHCP", PATIENCE)

    host.run(f"rm {DROP_INS}/theirs.conf")
    follow_first_page(host)
    assert resolves(host, "web.vip.internal") and set(uplinks(host)) == {provider.second}


@pytest.mark.long
def test_a_plain_systemd_resolved_gets_the_servers_of_dhclient(provider):
    host = rent(provider, "dhclient")
    host.run("apt-get update && kill -STOP $(cat /run/dhclient.eth0.pid) && "
             "apt-get install -y --no-install-recommends systemd-resolved && systemctl restart systemd-resolved",
             timeout=BOOT_TIME)
    assert not resolves(host, MIRROR)
    set_up(host)
    assert resolves(host, "mirror")
    provider.serve(provider.second)
    host.run("kill -CONT $(cat /run/dhclient.eth0.pid)")
    wait_until(lambda: uplinks(host) == [provider.second], "the server follows DHCP", PATIENCE)


def interrupt(host, moment, how):
    host.run("systemd-run --unit=run vipd-setup-dns")
    wait_until(moment, "the moment has come", BOOT_TIME, 0.005)
    if how == "power cut":
        host.power_off()
        host.boot()
    else:
        host.run("systemctl kill --signal=KILL run")
    assert host.path("/var/lib/vipd-setup-dns").exists()


@pytest.mark.long
@pytest.mark.parametrize("moment", ["planned", "unpacked", "configuring"])
@pytest.mark.parametrize("how", ["kill", "power cut"])
def test_the_host_keeps_its_dns_if_the_script_is_killed_and_another_run_finishes(provider, moment, how):
    host = rent(provider, "dhclient")
    interrupt(host, {"planned": host.path("/var/lib/vipd-setup-dns").exists,
                     "unpacked": host.path("/usr/bin/resolvectl").exists,
                     "configuring": lambda: "systemd-resolve" in host.path("/etc/passwd").read_text()}[moment], how)
    assert resolves(host, "mirror")
    assert "Finishing an interrupted run" in set_up(host)
    follow_first_page(host)
    assert resolves(host, "web.vip.internal") and resolves(host, "mirror") and uplinks(host) == [provider.first]
    assert set_up(host) == "Nothing to change.\n"


@pytest.mark.long
def test_an_interrupted_run_does_not_bring_old_servers_back(provider):
    host = rent(provider)
    interrupt(host, host.path("/usr/bin/resolvectl").exists, "kill")
    host.run(f"echo nameserver {provider.second} >/etc/resolv.conf")
    set_up(host)
    assert uplinks(host) == [provider.second] and resolves(host, MIRROR)


@pytest.mark.long
def test_a_host_whose_programs_do_not_ask_its_systemd_resolved_stays_ok(provider):
    host = rent(provider)
    host.run("cp /etc/resolv.conf /root && apt-get update && "
             "apt-get install -y --no-install-recommends systemd-resolved && "
             "cp --remove-destination /root/resolv.conf /etc && vipctl init", timeout=BOOT_TIME)
    offer(host)
    wait_until(lambda: ask(host, "/v1/doctor")["resolved_error"] and ask(host, "/v1/status")["uptime"] > 15,
               "vipd has failed to register for a while", PATIENCE)
    assert not problems(host) and "run vipd-setup-dns" in doctor(host)
