# SPDX-License-Identifier: GPL-2.0-or-later
"""A public node with HAProxy, and the usual pool for applications that publish themselves."""
import contextlib
import re
import socket

import postmortem
from cluster import HELLOWORLD, wait_until


def ask_haproxy(path, command):
    """What HAProxy answers at one of its sockets. While it reloads, nobody listens there for a moment."""
    with socket.socket(socket.AF_UNIX) as s:
        wait_until(lambda: s.connect_ex(str(path)) == 0, f"HAProxy listens at {path}", interval=0.01)
        s.sendall(command.encode() + b"\n")
        s.shutdown(socket.SHUT_WR)
        return s.makefile().read()


def reloads(folder):
    """How often the HAProxy whose sockets are in this folder has reloaded. While it does, it drops connections."""
    def processes():
        with contextlib.suppress(ConnectionError):
            return ask_haproxy(folder / "master.sock", "show proc")
    answer = wait_until(processes, "HAProxy's master answers")
    return next(int(line.split()[2]) for line in answer.splitlines() if " master " in line)


def start_haproxy(node, folder, under=()):
    """As the package's unit does it, with a second try: HAProxy ends if vipd replaces the configuration while it reads it."""
    wait_until((folder / "config" / "global.cfg").exists, f"vipd on {node.name} has written HAProxy's configuration")

    def start():
        haproxy = node.spawn(f"haproxy-{node.name}", [
            *under, "haproxy", "-W", "-S", f"{folder}/master.sock,mode,600", "-f", folder / "config"])
        haproxy.wait_listening(folder / "haproxy.sock")
        return haproxy
    try:
        return start()
    except RuntimeError:
        return start()


def make_autocert(node, folder):
    """The self-signed certificate, as the package's unit makes it."""
    file = folder / "autocert.pem"
    node.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
              "-subj", f"/CN={node.name}", "-keyout", file, "-out", file])


def wait_known_to_work(node, url):
    """Waits until the node knows that a task of this URL listens. An answer does not show that: while no task is known to work,
    requests go to all of them, also to new ones that do not listen yet."""
    def has_task_without_remark():
        said = node.vipctl("why", "--all", url, json=False).stdout
        assert re.search(r"OK task \S+, task [^ :]+ ", " ".join(said.split())), said
        return True
    wait_until(has_task_without_remark, f"{node.name} knows that a task of {url} listens")


def expose_on_two(cluster, address):
    """The first of three nodes has a server, and the others expose it at port 8080 of the address. Returns the holder,
    and the other public node."""
    server, *public = cluster.nodes
    cluster.vipd_options.update(kernel="none", masters=None, key_file=cluster.new_key(), contacts=server.address)
    server.spawn("web", [HELLOWORLD, "-listen", ":8080", "-host", server.name, "-say-string", "x"])
    (server.dir / "web.conf").write_text("[web]\nvip = web:8080\n")
    server.start_vipd(services_dir=server.dir)
    for node in public:
        (node.dir / "ingress").mkdir()
        make_autocert(node, node.dir / "ingress")
        node.start_vipd(ingress_dir=node.dir / "ingress", ingress_role="slave_public")
        start_haproxy(node, node.dir / "ingress")
    cluster.wait_members(cluster.nodes)
    server.vipctl("expose", "web:8080", f"--address={address}/24", json=False)

    def roles():
        said = [i for p in server.api("/v1/pools") for i in p["instances"] if i["state"] == "runs"]
        holders = [i["address"] for i in said if "holds" in i]
        return len(said) == 2 and len(holders) == 1 and sorted(public, key=lambda n: n.address not in holders)
    return wait_until(roles, "both nodes run the pool, and one has its address")


class Public:
    """The first node is public; clients are on the master's. `options` are for vipd on all nodes."""

    def __init__(self, cluster, **options):
        self.options = options
        self.cluster, self.node, self.client = cluster, cluster.nodes[0], cluster.master
        self.folder = cluster.dir / "ingress"

    def start(self, *options):
        self.start_nodes()
        done = self.client.vipctl("pool", "create", "--marathon-lb", *options, json=False)
        assert done.returncode == 0, done.stderr
        wait_until(lambda: self.client.connect_error(f"{self.node.address}:80") is None, "port 80 is open")

    def start_nodes(self):
        self.folder.mkdir()
        make_autocert(self.node, self.folder)
        self.key = key = self.cluster.new_key()
        for node in self.cluster.every_node:
            more = {"ingress_dir": self.folder, "ingress_role": "slave_public"} if node == self.node else {}
            node.start_vipd(key_file=key, **more, **self.options)
        self.cluster.wait_members()
        self.start_haproxy()

    def start_haproxy(self):
        self.haproxy = start_haproxy(self.node, self.folder)

    def get(self, host, path="/", port=80, options=()):
        """The first line of the answer, or its status if that is an error."""
        done = self.client.run(["curl", "-s", "-w", "\n%{http_code}" + postmortem.CURL, "-H", f"Host: {host}", *options,
                                f"http://{self.node.address}:{port}{path}"], check=False)
        *body, status = done.stdout.splitlines()
        return body[0] if status == "200" else status

    def reloads(self):
        return reloads(self.folder)
