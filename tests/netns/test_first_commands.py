# SPDX-License-Identifier: GPL-2.0-or-later
"""Which interface vipctl init chooses, and how vipctl join gets the token. tests/package/test_setup.py has what needs
systemd."""
import contextlib
import os
import pathlib
import pty
import signal
import subprocess
import termios

import pytest
from administrator import Administrator
from cluster import VIPCTL, Cluster, ip, wait_until

CONFIG = "/etc/vipd/vipd.conf"
KEY = "/etc/vipd/key"
# Without systemd, the commands end so when they have written their files.
WRITTEN = "the files are written"
# Its key is all zeros.
TOKEN = f"vipd1/{'A' * 43}/10.0.0.99/089ad84d"


@pytest.fixture
def host():
    """Its eth0 has the private address 10.0.0.11, and the default route."""
    with Cluster(nodes=1) as cluster:
        yield Administrator(cluster.nodes[0])


def link(name, *addresses, state="up"):
    return [f"link add {name} {state} type bridge", *(f"address add {address} dev {name}" for address in addresses)]


PUBLIC = [*link("pub0", "198.51.100.1/24"), "route replace default dev pub0"]
SECOND = link("eth1", "10.1.0.11/24")
# dns0 has the flags of a dummy link, which not every kernel offers.
NO_WAY_OUT = [*link("docker0", "172.17.0.1/16"), *link("dns0", "10.98.0.1/32", state="up arp off"),
              *link("eth2", "10.2.0.11/24", state="down"), "address add 10.3.0.11/32 dev lo"]


def addresses_in_config(host):
    return host.run("sed", "-n", "s/^node_address6\\? = //p", CONFIG)


@pytest.mark.parametrize("links, options, written", [
    pytest.param(PUBLIC, [], "10.0.0.11", id="one private", marks=pytest.mark.quick),
    pytest.param(PUBLIC + NO_WAY_OUT, [], "10.0.0.11", id="others that do not count"),
    pytest.param([*PUBLIC, "address add 10.19.0.5/16 dev pub0"], [], "10.0.0.11", id="both kinds on the public one"),
    pytest.param(NO_WAY_OUT, [], "", id="the default route is private, so the address may change"),
    pytest.param([*PUBLIC, "link set eth0 down"], [], "", id="no private"),
    pytest.param(["address del 10.0.0.11/24 dev eth0", *link("pub0", "2001:db8:1::1/64 nodad"),
                  "route add ::/0 dev pub0"], [], "fd00:aa::11", id="only IPv6"),
    pytest.param(["address del 10.0.0.11/24 dev eth0", *link("br-mail", "172.22.1.1/24")], ["--interface=eth0"],
                 "fd00:aa::11", id="only IPv6, and a bridge of containers"),
    pytest.param([*PUBLIC, "link set eth0 down", "tuntap add tun0 mode tun", "link set tun0 up",
                  "address add 10.8.0.1/24 dev tun0"], [], "10.8.0.1", id="a tunnel"),
    pytest.param(PUBLIC + SECOND, ["--interface=eth1"], "10.1.0.11", id="named"),
    pytest.param(PUBLIC + SECOND, ["--masters=http://10.0.0.1:5050"], "", id="masters")])
def test_the_interface_of_a_new_cluster(host, links, options, written):
    ip(links, host.node.netns)
    assert WRITTEN in host.vipctl("init", *options)
    assert addresses_in_config(host) == written


@pytest.mark.parametrize("links", [PUBLIC + SECOND, SECOND], ids=["beside a public one", "behind NAT"])
def test_init_does_not_guess_among_private_interfaces(host, links):
    ip(links, host.node.netns)
    said = host.vipctl("init")
    assert "eth0 (10.0.0.11), eth1 (10.1.0.11)" in said and "--interface" in said
    assert not host.run("ls", "/etc/vipd")


def test_a_second_init_changes_nothing(host):
    assert WRITTEN in host.vipctl("init")
    before = host.run("cat", CONFIG, KEY)
    for links in PUBLIC, SECOND:
        ip(links, host.node.netns)
        for options in [], ["--force"]:
            assert WRITTEN in host.vipctl("init", *options)
            assert host.run("cat", CONFIG, KEY) == before


class Terminal:
    def __init__(self, host, *args):
        self.fd, self.other_end = pty.openpty()
        os.set_blocking(self.fd, False)
        self.text = ""
        self.process = subprocess.Popen([*host.enter, f"--net=/run/netns/{host.node.netns}", VIPCTL, *args],
                                        stdin=self.other_end, stdout=self.other_end, stderr=self.other_end)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.process.kill()
        self.process.wait()
        os.close(self.fd)
        os.close(self.other_end)

    def shows(self, words):
        with contextlib.suppress(BlockingIOError):
            self.text += os.read(self.fd, 1 << 16).decode()
        return words in self.text

    def wait_for(self, words):
        wait_until(lambda: self.shows(words), f"the terminal shows '{words}'")

    def answer(self, text):
        self.wait_for("Token: ")
        os.write(self.fd, text.encode())

    def echoes(self):
        return termios.tcgetattr(self.other_end)[3] & termios.ECHO


def test_join_asks_for_the_token_until_the_host_has_a_key(host):
    assert "needs a token" in host.vipctl("join"), "a script gets no question"
    with Terminal(host, "join") as terminal:
        terminal.answer(f"{TOKEN}\n")
        terminal.wait_for(WRITTEN)
        assert "vipd1" not in terminal.text and terminal.echoes()
    assert host.run("cat", KEY) == "00" * 32
    with Terminal(host, "join", "--public") as terminal:
        terminal.wait_for(WRITTEN)
        assert "Token" not in terminal.text
    with Terminal(host, "join", "-") as terminal:
        terminal.answer(f"{TOKEN}\n")
        terminal.wait_for(WRITTEN)
        assert "vipd1" not in terminal.text


def test_a_question_that_gets_no_token(host):
    for typed, error in ("\n", "this is no token"), ("\x04", "this is no token"), (f"{TOKEN[:-1]}\n", "not whole"):
        with Terminal(host, "join") as terminal:
            terminal.answer(typed)
            terminal.wait_for(error)
            assert terminal.process.wait(10) == 2 and terminal.echoes()
    with Terminal(host, "join") as terminal:
        terminal.wait_for("Token: ")
        assert WRITTEN in host.vipctl("init"), "the question holds up no other command"
        terminal.process.send_signal(signal.SIGINT)
        assert terminal.process.wait(10) == -signal.SIGINT and terminal.echoes()


def test_join_wipes_a_token_from_its_command_line(host):
    host.run("mkdir", "/etc/vipd")
    # This lock keeps the command running.
    host.node.spawn("lock", [*host.enter, "flock", "/etc/vipd", "sh", "-c", "touch /etc/locked; exec sleep infinity"])
    wait_until(lambda: host.run("ls", "/etc/locked") == "/etc/locked", "the folder is locked")
    with Terminal(host, "join", TOKEN, "--public") as terminal:
        def words():
            return pathlib.Path(f"/proc/{terminal.process.pid}/cmdline").read_text().replace("\0", " ").split()
        wait_until(lambda: words() == [str(VIPCTL), "join", "--public"], "ps shows no token")
