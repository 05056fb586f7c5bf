# SPDX-License-Identifier: GPL-2.0-or-later
"""Services that the nodes of an Overlay offer themselves, and reboots of such nodes."""
import uuid

from cluster import wait_until

NAME = "redis.vip.internal:6379"
REDIS = "[redis]\nvip = redis:6379\nport = 8080\n"


class Services:
    """Nodes without masters, each with a folder for services. On all of them port 8080 listens."""

    def __init__(self, overlay):
        self.overlay = overlay
        for n in overlay.nodes:
            (n.dir / "services").mkdir()

    def start(self, *nodes, **more):
        nodes = nodes or self.overlay.nodes
        for n in nodes:
            n.start(**{"source": None, "services_dir": n.dir / "services", "offers_dir": n.dir / "offers",
                       "poll_interval": "100ms",  # which must not get in the way
                       "dns_listen": "127.0.0.61", "drain_timeout": "1s", "before": in_this_boot(n), **more},
                    wait=False)
        for n in nodes:
            n.wait_started()

    def write(self, node, text, name="redis"):
        new = node.dir / "new"
        new.write_text(text)
        new.rename(node.dir / "services" / f"{name}.conf")

    def remove(self, node, name="redis"):
        (node.dir / "services" / f"{name}.conf").unlink()

    @staticmethod
    def backends(node, vip=NAME):
        """{address of a backend: its weight in the kernel} as this node has it."""
        found = [v for v in node.ask("/v1/table") or [] if v["vip"] == vip]
        return {b["address"]: b["kernel_weight"] for v in found for b in v["backends"] if b["in_kernel"]}

    def wait(self, wanted, vip=NAME, nodes=None, timeout=20, idle=()):
        """Until `wanted` get connections, and the VIP has no other backends than `idle`, with weight 0."""
        weights = {b.address: 1 for b in wanted} | {b.address: 0 for b in idle}

        def agrees(n):
            assert self.backends(n, vip) == weights
            return True
        for n in nodes or self.overlay.nodes:
            wait_until(lambda n=n: agrees(n), f"{n} sends {vip} to {wanted}", timeout, 0.05)


def resolve(node, name):
    done = node.run(["dig", "+short", "+time=1", "+tries=1", "@127.0.0.61", name])
    return done.stdout.split()


def new_boot(node):
    """From now on, programs that start with in_this_boot() see another boot."""
    (node.dir / "boot_id").write_text(f"{uuid.uuid4()}\n")


def in_this_boot(node):
    """What to put before a command."""
    boot = node.dir / "boot_id"
    script = f'mount --bind {boot} /proc/sys/kernel/random/boot_id && exec "$@"'
    return ["unshare", "--mount", "sh", "-c", script, "sh"] if boot.exists() else []
