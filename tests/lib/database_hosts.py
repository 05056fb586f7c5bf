# SPDX-License-Identifier: GPL-2.0-or-later
"""Hosts on which scenarios run vipd's checks of databases against real servers."""
import sys

import pytest
from cluster import BUILD, Cluster, Node, wait_until
from databases import MySQL
from programs import Unavailable, where

PASSWORD = "s3 'c$(r)`e\\t;#*"
OWN_FOLDERS = """set -e
mount -t tmpfs none /run; mkdir -m 1777 /run/postgresql /run/mysqld /run/mariadbd /run/etc
mount --rbind /etc /run/etc; mount -t tmpfs -o mode=755 none /etc; ln -s /run/etc/* /etc; rm -f /etc/vipd
mkdir /etc/vipd; echo ready; exec sleep infinity"""


def needs(database):
    way = "tests/run long" if database is MySQL else "tools/deps database"
    return pytest.mark.skipif(not database.installed, reason=f"{way} installs the server")


def program(name):
    try:
        return where(name)
    except Unavailable as e:
        pytest.skip(str(e))


class Host(Node):
    """A node with a /run and an /etc/vipd of its own."""

    def __init__(self, node):
        vars(self).update(vars(node))
        holder = node.spawn(f"folders-{node.name}", ["unshare", "--mount", "sh", "-c", OWN_FOLDERS])
        wait_until(lambda: "ready" in holder.output(), "the host has its folders", interval=0.01)
        self.inside = ["nsenter", f"--target={holder.pid}", "--mount"]

    def _enter(self, command):
        return super()._enter(self.inside + (["sh", "-c", command] if isinstance(command, str) else command))

    def spawn(self, name, command):
        return super().spawn(name, self.inside + command)

    def configure(self, check, text):
        self.run(f"umask 77; cat >/etc/vipd/{check}.conf", input=text)

    def replace_client(self, old, path, name):
        self.run("mkdir /run/bin /run/work; mount -t overlay -o lowerdir=/usr/bin,upperdir=/run/bin,workdir=/run/work "
                 f"none /usr/bin && rm -f /usr/bin/{old} && ln -sf {path} /usr/bin/{name}")

    def listen(self, port):
        """As root, and closes each connection."""
        self.spawn("other", [sys.executable, "-c",
                             f"import socket\ns = socket.create_server(('{self.address}', {port}))\n"
                             "while True: c = s.accept()[0]; c.shutdown(socket.SHUT_WR)"])
        wait_until(lambda: self.run(f"ss -Hltn src {self.address}:{port}").stdout, "another server listens")

    def answer(self, check, port, use="primary", at=None):
        place = ["elsewhere", at.address] if at else ["here", self.address, self.address6]
        said = self.run([BUILD / "tests/netns/run-check", check, port, use, *place]).stdout.strip()
        assert "s3 " not in said and " ... " not in said, said
        return said

    def expect(self, words, *check, **more):
        def says():
            said = self.answer(*check, **more)
            assert said.startswith(words), said
            return True
        wait_until(says, f"the check on {self.name} says {words}")


@pytest.fixture
def hosts():
    with Cluster(nodes=2) as c:
        for n in c.every_node:
            n.run("ip route del default")
        yield [Host(n) for n in c.nodes]


class Name:
    """One vipd offers the servers of both hosts. So it sees no socket of the other host's."""

    def __init__(self, host, db):
        self.host, self.db, self.check = host, db, db.name

    def offer(self, *servers):
        (self.host.dir / "new").write_text("".join(
            f"[{s.name}]\nvip = db:{self.db.port}\nprimary = yes\ncheck = {self.check.format(s.address)}\n"
            + f"address = {s.address}\n" * (s is not self.host) for s in servers))
        (self.host.dir / "new").rename(self.host.dir / "db.conf")

    def start(self):
        self.host.start_vipd(masters=None, kernel="none", ipv6="no", services_dir=self.host.dir, offers_dir="")

    def wait(self, holder, problem=None):
        def agrees():
            name = self.host.api("/v1/primaries")[0]
            assert (name["holder"], name["problem"]) == (f"{holder.address}:{self.db.port}", problem), name
            return name
        return wait_until(agrees, f"{holder.name} has the name")
