# SPDX-License-Identifier: GPL-2.0-or-later
"""A VIP works, but the host's programs do not get its address: what status, why and doctor say.

vipd and vipctl share an /etc that belongs to the test."""
import json
import subprocess
import time

import pytest
from overlay import wait_until
from vipctl import vipctl

pytestmark = pytest.mark.overlay(nodes=1)

NAME = "web.marathon.l4lb.thisdcos.directory"
VIPD, NOBODY = "nameserver 127.0.0.61\n", "nameserver 127.0.0.9\n"
# Passes queries on to vipd, but only after it has read a line.
RELAY = """
import socket
s, vipd = (socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2))
s.bind(("127.0.0.9", 53))
print(flush=True)
input()
while True:
    query, client = s.recvfrom(512)
    vipd.sendto(query, ("127.0.0.61", 53))
    s.sendto(vipd.recv(512), client)
"""
# The provider's server, which knows no name.
PROVIDER = "nameserver 127.0.0.8\n"
DNSMASQ = ["dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--user=root", "--no-resolv",
           "--no-hosts", "--bind-interfaces", "--listen-address=127.0.0.8", "--local=/#/", "--log-queries",
           "--log-facility=-"]
# This line stands in for libnss-resolve: glibc finds vipd's name without /etc/resolv.conf.
FOR_GLIBC = "127.0.0.61 ns.l4lb.thisdcos.directory. ns.l4lb.thisdcos.directory\n"


class Host:
    def __init__(self, overlay, resolv_conf, hosts=""):
        [self.node] = overlay.nodes
        self.etc = overlay.dir / "etc"
        self.etc.mkdir()
        self.inside = ["unshare", "--mount", "sh", "-c", f'mount --bind {self.etc} /etc && exec "$@"', "sh"]
        self.network = ["nsenter", f"--net=/run/netns/{self.node.netns}"]
        self.replace("nsswitch.conf", "hosts: files dns\n")
        self.replace("resolv.conf", resolv_conf)
        self.replace("hosts", hosts)
        overlay.vip = "/web:80"
        overlay.write_document()
        self.node.start(before=self.inside)
        wait_until(lambda: self.why()["ok"], "the VIP works")
        if resolv_conf == VIPD:
            wait_until(lambda: self.node.get("/v1/doctor")["names"]["have_resolved"], "vipd has tried a name")

    def replace(self, name, text):
        (self.etc / "new").write_text(text)
        (self.etc / "new").rename(self.etc / name)

    def vipctl(self, *words, network=None):
        return vipctl(self.node, *words, before=[*(network or self.network), *self.inside], timeout=60)

    def why(self, **more):
        done = self.vipctl("why", NAME, "--json", **more)
        [answer] = json.loads(done.stdout)
        assert done.returncode == (not answer["ok"])
        return answer

    def remarks(self, **more):
        return [s["severity"] for s in self.why(**more)["steps"] if s["check"] == "name" and s["severity"] != "ok"]

    def doctor(self, **more):
        return " ".join(self.vipctl("doctor", **more).stdout.split())

    def problems(self):
        return [p["text"] for p in self.node.get("/v1/status")["problems"]["list"] if p["id"] == "name-fails"]


@pytest.fixture
def relay(overlay):
    started = []

    def start(host):
        started.append(subprocess.Popen([*host.network, "python3", "-c", RELAY], bufsize=0,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert started[0].stdout.readline()
        return started[0]
    yield start
    for process in started:
        process.kill()
        process.communicate()


@pytest.mark.quick
def test_resolv_conf_is_replaced_and_then_its_server_starts(overlay, relay):
    host = Host(overlay, VIPD)
    host.replace("resolv.conf", NOBODY)
    problem = host.why()["problem"]
    assert "/etc/resolv.conf" in problem
    assert wait_until(host.problems, "vipd warns") == [problem]
    assert problem in host.doctor()
    relay(host).stdin.write(b"\n")
    assert host.why()["ok"]
    wait_until(lambda: not host.problems(), "the warning ends, although no file has changed")


@pytest.mark.long
def test_the_resolver_stops_and_no_file_changes(overlay, relay):
    host = Host(overlay, NOBODY)
    resolver = relay(host)
    resolver.stdin.write(b"\n")
    wait_until(lambda: host.node.get("/v1/doctor")["names"]["have_resolved"], "names resolve", 40)
    resolver.kill()
    wait_until(host.problems, "vipd warns", 45)


def test_an_old_line_in_the_hosts_file(overlay):
    host = Host(overlay, VIPD)
    harmless = f"# 10.0.0.98 {NAME}\n\n{host.why()['address']} {NAME}\n10.0.0.97 no.{NAME} # {NAME}\n"
    host.replace("hosts", f"{harmless}10.0.0.99\told {NAME.upper()}")
    [problem] = wait_until(host.problems, "vipd warns")
    assert "line 5 of /etc/hosts" in problem and "10.0.0.99" in problem
    assert host.why()["problem"] == problem and problem in host.doctor()
    (host.etc / "hosts").write_text(harmless)
    assert host.why()["ok"] and not host.problems()


def test_neither_a_slow_resolver_nor_that_of_another_namespace_is_a_problem(overlay, relay):
    host = Host(overlay, VIPD)
    assert not host.remarks(network=["unshare", "--net"])
    assert "DNS queries" not in host.doctor(network=["unshare", "--net"])
    relay(host)
    host.replace("resolv.conf", NOBODY + "options timeout:30\n")
    assert host.remarks() == ["warning"] and not host.problems()


def test_where_names_never_resolved_there_is_only_a_note(overlay):
    host = Host(overlay, NOBODY)
    assert host.remarks() == ["note"]
    host.replace("hosts", f"10.0.0.99 {NAME}\n")
    assert host.remarks() == ["note"] and not host.problems()


@pytest.fixture
def provider(overlay):
    """Returns a function that counts the queries that the provider's server has got."""
    with open(overlay.dir / "provider.log", "w") as log:
        process = subprocess.Popen(["nsenter", f"--net=/run/netns/{overlay.nodes[0].netns}", *DNSMASQ], stderr=log)
    wait_until(lambda: "started" in (overlay.dir / "provider.log").read_text(), "the provider's server runs")
    yield lambda: (overlay.dir / "provider.log").read_text().count("query[")
    process.kill()
    process.wait()


def test_the_servers_begin_to_rotate(overlay, provider):
    host = Host(overlay, VIPD)
    host.replace("resolv.conf", VIPD + PROVIDER)
    assert "It is only a reserve" in host.doctor() and host.why()["ok"] and not host.problems()
    host.replace("resolv.conf", VIPD + PROVIDER + "options rotate\n")
    assert all("its server 127.0.0.8 does not know" in host.doctor() for _ in range(4))
    [problem] = wait_until(lambda: [p for p in host.problems() if "some look-ups" in p], "vipd warns", 30)
    assert {host.why()["problem"] for _ in range(4)} == {problem}
    host.replace("resolv.conf", VIPD + PROVIDER)
    wait_until(lambda: not host.problems(), "the warning ends")


def test_a_change_breaks_the_names_for_all_but_glibc(overlay, provider):
    host = Host(overlay, VIPD, FOR_GLIBC)
    wait_until(lambda: host.node.get("/v1/doctor")["names"]["servers_have_led_here"], "vipd has asked the server")
    host.replace("resolv.conf", PROVIDER)
    [problem] = wait_until(host.problems, "vipd warns", 30)
    assert "programs with their own resolver" in problem and "127.0.0.8" in problem
    host.replace("resolv.conf", VIPD)
    wait_until(lambda: not host.problems(), "the warning ends")


@pytest.mark.long
def test_where_only_glibc_ever_found_the_names_the_provider_is_asked_once(overlay, provider):
    host = Host(overlay, PROVIDER, FOR_GLIBC)
    wait_until(lambda: "partial" in host.node.get("/v1/doctor")["names"], "vipd has asked the server")
    asked = provider()
    time.sleep(30)
    assert provider() == asked and not host.problems()
