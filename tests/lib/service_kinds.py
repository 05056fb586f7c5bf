# SPDX-License-Identifier: GPL-2.0-or-later
"""Two hosts with a service of each kind: equal backends, a single one, a backup, client affinity and a primary."""
import contextlib
import re
import signal

from cluster import wait_until
from waiting import Sockets

ADDRESS = "1.2.6.1"
PORT = {name: 7100 + i for i, name in enumerate(("equal", "only", "backup", "sticky", "primary"))}


def changes(node):
    """Its events about nodes and the kernel. Standings and problems also change while the weights stay."""
    lines = node.vipctl("watch", "--once", "--since=0", json=False).stdout.splitlines()
    lines = [re.sub(r"^[\d-]{10} ", "", line) for line in lines]  # They get a date at midnight.
    return [line for line in lines if line.split()[2] not in ("standing", "standing-ok", "problem", "problem-over")]


class Hosts(Sockets):
    """The first node has all VIPs. The second has an equal backend, a backup or a standby."""

    def __init__(self, cluster, check=""):
        super().__init__()
        self.cluster, self.client, self.nodes = cluster, cluster.master, cluster.nodes[:2]
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=self.client.address, masters=None, ipv6="no",
                                    offers_dir="")
        self.listeners = {(n, name): self.listen(n, port) for n in self.nodes for name, port in PORT.items()}
        for n in self.nodes:
            first = n is self.nodes[0]
            lines = {"backup": f"backup = {not first}\n{check}", "sticky": "affinity = client",
                     "primary": f"primary = yes\ncheck = /bin/{str(first).lower()}"}
            (n.dir / "all.conf").write_text("".join(f"[{name}]\nvip = {ADDRESS}:{port}\n{lines.get(name, '')}\n"
                                                    for name, port in PORT.items() if first or name != "only"))
        for n in cluster.every_node:
            n.start_vipd(services_dir=n.dir)
        cluster.wait_members()
        self.wait("equal", self.nodes)
        for name in "only", "backup", "primary":
            self.wait(name, self.nodes[:1])
        wait_until(lambda: not self.client.unchecked() and self.used("sticky"), "all backends have been checked")

    def used(self, name):
        weights = self.client.services().get(f"tcp {ADDRESS}:{PORT[name]}", {})
        return [n for n in self.nodes if weights.get(f"{n.address}:{PORT[name]}")]

    def wait(self, name, nodes, timeout=20):
        wait_until(lambda: self.used(name) == nodes, f"{name} uses {[n.name for n in nodes]}", timeout)

    def wait_status(self, node, *wanted):
        wait_until(lambda: {m["address"]: m["status"] for m in self.client.api("/v1/nodes")}[node.address] in wanted,
                   f"{node.name} is {wanted}")

    def session(self, name):
        """The connection, and the node at which it ends."""
        c = self.connect(self.client, ADDRESS, PORT[name], *(self.listeners[n, name] for n in self.nodes))
        return c, next(n for n in self.nodes if c.server.getsockname()[0].endswith(n.address))

    def session_at(self, name, node):
        return next(c for c, at in (self.session(name) for _ in range(4)) if at is node)

    def events(self):
        return changes(self.client)

    @contextlib.contextmanager
    def paused(self, node):
        self.cluster.cut(node)
        node.vipd.send(signal.SIGSTOP)
        try:
            wait_until(lambda: node not in self.used("equal"), "the equal backend takes over")
            yield
        finally:
            node.vipd.send(signal.SIGCONT)
            self.cluster.mend(node)
        n_hosts = len(self.cluster.every_node)
        wait_until(self.client.socket.exists, "the client's vipd has started")
        wait_until(lambda: sum(m["status"] == "up" for m in self.client.api("/v1/nodes")) == n_hosts, "it is back")
