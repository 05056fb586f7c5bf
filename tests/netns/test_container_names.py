# SPDX-License-Identifier: GPL-2.0-or-later
"""The recipes of "Containers" in docs/operate/resolvers.md, read from that page, with the real resolvers and Docker.
They are for hosts whose look-ups are not caught, as here. And what vipctl doctor says about such hosts."""
import contextlib
import itertools
import json
import re
import signal
import subprocess
import textwrap

import pytest
from cluster import REPO, VIPCTL, Process, wait_until
from programs import Docker, Unavailable, where
from services import Services, resolve
from tagged import running

pytestmark = [pytest.mark.overlay(nodes=1), pytest.mark.docker]

PAGE = (REPO / "docs" / "operate/resolvers.md").read_text()
VIP, OTHER = "web.vip.internal", "www.example.test"
BRIDGE = "172.17.0.1"
UPSTREAM = "192.0.2.53"  # stands for the servers that a host gets from its network
ELSEWHERE = "192.0.2.99"  # there is no route to it
DNSMASQ = "dnsmasq", "--keep-in-foreground", "--pid-file=", "--user=root", "--no-resolv", "--no-hosts"

# vipd.service would make vipd the server of a link, which needs IPVS: tests/package has that. Here vipd is the global
# server, and the other one that of eth0, as systemd-networkd would note it.
RESOLVED = """set -e
mount -t tmpfs none /run
mount -t tmpfs none /etc/systemd
mkdir -p /run/program /run/systemd/resolve /run/systemd/netif/links /etc/systemd/resolved.conf.d
mount --bind "$1" /run/program
printf '[Resolve]\\nDNS=127.0.0.61\\nDomains=~vip.internal\\nFallbackDNS=\\nLLMNR=no\\nMulticastDNS=no\\n' \\
    >/etc/systemd/resolved.conf
printf %s "$2" >/etc/systemd/resolved.conf.d/containers.conf
printf 'ADMIN_STATE=configured\\nOPER_STATE=routable\\nDNS=%s\\n' "$3" \\
    >/run/systemd/netif/links/$(ip -o link show eth0 | cut -d: -f1)
chown nobody /run/systemd/resolve
export LD_LIBRARY_PATH=$(echo /run/program/usr/lib/*/systemd)
caps=+net_bind_service,+net_raw,+setpcap
exec setpriv --reuid=nobody --inh-caps=$caps --ambient-caps=$caps /run/program/lib/systemd/systemd-resolved
"""


def block(lead):
    """The indented lines that follow these words."""
    return textwrap.dedent(re.search(rf"{re.escape(lead)}.*?\n\n((?:    [^\n]*\n)+)", PAGE, re.S)[1])


def unpacked(name):
    try:
        return where(name)
    except Unavailable as e:
        pytest.skip(str(e))


class Host:
    """A node with a VIP. Its resolv.conf is the test's, also for the runtimes."""

    def __init__(self, overlay, stack):
        [self.node] = overlay.nodes
        self.stack, self.resolver = stack, None
        self.conf = self.node.dir / "resolv.conf"
        self.conf.write_text("nameserver 127.0.0.1\n")
        self.node.run(f"ip address add {UPSTREAM}/32 dev eth0")
        self.spawn("upstream", *DNSMASQ, "-C/dev/null", "-z", f"-a{UPSTREAM}", "--local=/#/",
                   f"--host-record={OTHER},10.0.0.80")
        self.services = Services(overlay)
        self.services.write(self.node, "[web]\nvip = web:80\nport = 8080\n")
        self.node.stop()
        self.services.start()
        wait_until(lambda: resolve(self.node, VIP), "vipd knows the name")

    def spawn(self, name, *command):
        process = Process(name, command, self.node.dir / f"{name}.log", self.node.netns)
        self.stack.callback(process.stop, signal.SIGKILL)
        return process

    def stop_resolver(self):
        if self.resolver:
            self.resolver.stop(signal.SIGKILL)

    def dnsmasq(self, lines):
        self.stop_resolver()
        (self.node.dir / "dnsmasq.conf").write_text(lines)
        self.resolver = self.spawn("dnsmasq", *DNSMASQ, f"-C{self.node.dir}/dnsmasq.conf", f"--server={UPSTREAM}")

    def follow(self, recipe):
        if recipe == "dnsmasq":
            self.dnsmasq(block("## dnsmasq") + block("With dnsmasq, add"))
        else:
            self.conf.write_text("nameserver 127.0.0.53\n")
            self.resolver = self.spawn("resolved", "unshare", "--mount", "sh", "-c", RESOLVED, "sh",
                                       unpacked("resolved"), block("With systemd-resolved"), UPSTREAM)

    def docker(self, **more):
        conf = self.conf

        class OnThisHost(Docker):
            def set_up(self):
                self.run("mount", "--bind", conf, "/etc/resolv.conf")
                # It has a /run of its own. Runtimes read this file if the other one names systemd-resolved.
                self.run("sh", "-c", "mkdir -p /run/systemd/resolve && "
                         f"echo nameserver {UPSTREAM} >/run/systemd/resolve/resolv.conf")
                super().set_up()
        return self.stack.enter_context(running(OnThisHost, self.node, **more))

    def doctor(self):
        """Its findings about names in containers."""
        script = f'mount --bind {self.conf} /etc/resolv.conf && exec "$@"'
        done = subprocess.run(["nsenter", f"--net=/run/netns/{self.node.netns}", "unshare", "--mount", "sh", "-c",
                               script, "sh", VIPCTL, f"--socket={self.node.socket}", "doctor", "--json"],
                              text=True, capture_output=True, timeout=60)
        return [f for f in json.loads(done.stdout)["findings"]
                if f["check"] == "names" and re.search(r"in \d+ container|whether containers", f["text"])]

    def finds(self, *wanted):
        """Waits until there are just these: each is a severity, and words of its text, evidence or fix."""
        def agrees():
            found = self.doctor()
            assert [f["severity"] for f in found] == [w[0] for w in wanted], json.dumps(found)
            for f, (_, *words) in zip(found, wanted):
                assert all(w in f"{f['text']} {f['evidence']} {f['fix']}" for w in words), f
            return True
        wait_until(agrees, f"doctor finds {wanted}", 60, 0.2)


@pytest.fixture
def host(overlay):
    with contextlib.ExitStack() as stack:
        h = Host(overlay, stack)
        yield h
        print(h.resolver and h.resolver.output())


def resolves(runtime, container, name):
    return "Name:" in runtime.docker("exec", container, "busybox", "sh", "-c", f"busybox nslookup -type=a {name}; true")


@pytest.mark.parametrize("recipe", ["dnsmasq", pytest.param("resolved", marks=pytest.mark.long)])
def test_a_resolver_answers_docker_and_compose(host, recipe):
    host.follow(recipe)
    docker = host.docker(dns=[BRIDGE])
    assert host.doctor() == [], "there is no container"
    docker.docker("network", "create", "shop_default")
    docker.docker("network", "create", "--internal", "closed")
    docker.serve("plain")
    docker.serve("composed", "--network", "shop_default")
    docker.serve("inner", "--network", "closed")
    for container, name in itertools.product(["plain", "composed"], [VIP, OTHER]):
        wait_until(lambda: resolves(docker, container, name), f"{container} resolves {name}", 60, 0.2)
    host.finds(["note", "not known", "1 container", "asks 127.0.0.11", "not caught"], ["ok", "1 container"])


@pytest.mark.long
def test_doctor_names_each_cause(host):
    docker = host.docker()
    docker.serve("far", "--dns", ELSEWHERE)
    host.finds(["note", "not known", f"on docker0 asks {ELSEWHERE}", "only name server"])
    docker.docker("rm", "-f", "far")
    docker.serve("near", "--dns", BRIDGE)
    host.finds(["warning", "does not answer", "port 53"])
    host.dnsmasq("bind-dynamic\n" + block("With dnsmasq, add"))
    host.finds(["warning", "does not ask vipd", "127.0.0.61"])
    host.follow("dnsmasq")
    docker.serve("other", f"--dns={BRIDGE}", f"--dns={ELSEWHERE}")
    host.finds(["note", f"{BRIDGE}, {ELSEWHERE}"], ["ok", "1 container"])
