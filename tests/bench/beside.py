# SPDX-License-Identifier: GPL-2.0-or-later
"""Equal clusters side by side, for the benchmarks that compare this tree with the last release."""
import concurrent.futures
import contextlib
import os
import subprocess
import sys

import guest

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
from cluster import VIPD, Cluster, wait_until  # noqa: E402

THIS, LAST = "this tree", "last release"
# Seconds for a server to start, or for a cluster to settle.
PATIENCE = 120


def has_ipvs():
    return os.path.exists("/proc/net/ip_vs")


def vipd_of(contender):
    return {THIS: VIPD, LAST: os.environ.get("VIPD_OLD")}.get(contender)


def enter(*programs, kernel="native"):
    """Fetches these programs and the last release, and goes on in namespaces of its own. It stays in this machine's
    kernel unless VIPD_KERNEL is set, because a guest distorts the cost of processes and system calls. With
    kernel=None it takes one that has IPVS."""
    commands = {"VIPD_OLD": ["build_old"], **{f"VIPD_{name.upper()}": ["get_program", name] for name in programs}}
    for variable, (script, *words) in commands.items():
        if variable not in os.environ:
            os.environ[variable] = subprocess.run([guest.REPO / "tests" / "lib" / script, *words], text=True,
                                                  stdout=subprocess.PIPE).stdout.strip()
    if not vipd_of(LAST):
        print("skipped: the last release cannot be built; set VIPD_OLD to its vipd")
        sys.exit(77)
    guest.enter(kernel, 1800, ["--memory", "3G"])
    sys.stdout.reconfigure(line_buffering=True)
    for contender in THIS, LAST:
        print(f"{contender}: {vipd_of(contender)}")
    if not has_ipvs():
        print("This kernel has no IPVS, so vipd runs with kernel = none.")


class Hosts(Cluster):
    """The cluster of one contender. It has no Mesos and no way out, and vipd has its default times."""

    def __init__(self, contender, nodes):
        super().__init__(nodes)
        self.contender, self.vipd = contender, vipd_of(contender)
        self.programs = contextlib.ExitStack()

    def start_master(self):
        """Prepares the nodes, and starts no master."""
        for node in self.every_node:
            node.run("ip route del default")
            (node.dir / "services").mkdir()
        self.vipd_options.update(
            key_file=self.new_key(), contacts=self.nodes[0].address, masters=None, offers_dir="", poll_interval=None,
            drain_timeout=None, slow_start=None, kernel=None if has_ipvs() else "none")

    def close(self):
        self.programs.close()
        super().close()

    def start(self, node, services="", under=(), **options):
        """Starts vipd with this service file, and returns its process. Does nothing if the contender is no vipd."""
        if self.vipd:
            (node.dir / "services" / "all.conf").write_text(services)
            _, *words = node.vipd_command(services_dir=node.dir / "services", **options)
            node.vipd = node.spawn(f"vipd-{node.name}", [*under, self.vipd, *words])
            node.vipd.wait_listening(node.socket)
        return node.vipd

    def wait_working(self, node, n_names):
        """Waits until so many names work by IPv4 on this node."""
        def work():
            verdicts = [v["verdict"] for v in node.api("/v1/table") if "." in v["address"]]
            assert verdicts == ["ok"] * n_names, node.vipctl("status", json=False).stdout
            return True
        if self.vipd:
            wait_until(work, f"{self.contender}: {n_names} names work", PATIENCE, 0.5)


@contextlib.contextmanager
def side_by_side(contenders, nodes, function):
    """Calls function(hosts) for all contenders at once, and gives {contender: result} while their clusters run."""
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(Hosts(contender, nodes)) for contender in contenders]
        with concurrent.futures.ThreadPoolExecutor(len(clusters)) as pool:
            results = dict(zip(contenders, pool.map(function, clusters)))
        yield results
