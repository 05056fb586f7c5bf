# SPDX-License-Identifier: GPL-2.0-or-later
"""What the manual takes for granted: machines from host1 (10.0.0.1) on, with the packages in /root."""
import contextlib
import os
import shutil

from authority import Authority
from cluster import HELLOWORLD, Cluster, has_iptables
from databases import Postgres
from hosts import boot

FIRST_PAGE = "docs/start/first-cluster.md"
DATABASE = "docs/sources/databases.md", "A first database"
WEBSITE = "docs/outside/sites.md", "A first website"


class Lan(Cluster):
    first_node = 2


class Database(Postgres):
    """It runs beside the machine and has no Unix socket, so the check logs in as vipd at 127.0.0.1."""
    listen = "127.0.0.1,{}"


@contextlib.contextmanager
def bare_hosts(lan, count, options=""):
    """`options` are those of vipd that only a test needs."""
    with boot([lan.master, *lan.nodes[:count - 1]]) as hosts:
        for number, host in enumerate(hosts, 1):
            for built, name in ("first", "vipd_0.12.0_amd64"), ("ingress", "vipd-ingress_0.12.0_all"):
                shutil.copy(f"{os.environ['VIPD_PACKAGES']}/{built}.deb", host.path(f"/root/{name}.deb"))
            host.run(f"hostname host{number}; ip -6 address flush dev eth0 scope global; "
                     "rm /etc/resolv.conf; echo nameserver 10.0.0.254 >/etc/resolv.conf; "
                     "mkdir -p /run/systemd/system/vipd.service.d; cat >/run/systemd/system/vipd.service.d/test.conf",
                     input=f"[Service]\nExecStart=\nExecStart=/usr/sbin/vipd {options}"
                           f"{'' if has_iptables() else ' --rules=no'}\n")
        yield hosts


class Shop:
    """Three hosts with a web server each, PostgreSQL on the last two, and an authority on a fourth node outside."""

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            self.lan = stack.enter_context(Lan(nodes=3))
            self.outside, self.database, self.web = self.lan.nodes[2], Database(), {}
            self.authority = Authority(self.lan, validity=90 * 24 * 3600, node=self.outside)
            self.authority.resolve("shop.example.com", "10.0.0.100")
            self.hosts = stack.enter_context(bare_hosts(self.lan, 3, f"--acme-directory={self.authority.url}"))
            for host in self.hosts:
                host.run("cat >>/etc/ssl/certs/ca-certificates.crt", input=self.authority.own_certificate.read_text())
                self.start_web(host)
            self.primary, self.replica = self.hosts[1].node, self.hosts[2].node
            self.database.start(self.primary)
            self.database.start(self.replica, self.primary)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *error):
        return self._stack.__exit__(*error)

    def start_web(self, host):
        node = host.node
        self.web[host] = node.spawn(f"web-{node.name}", [HELLOWORLD, "-listen", ":8080", "-host", node.address])
