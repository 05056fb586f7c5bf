# SPDX-License-Identifier: GPL-2.0-or-later
"""What the scenarios with NAT share."""
import contextlib
import re
import socket
import time

from cluster import BUILD, wait_until
from namespace import inside

REQUEST = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"


def own_tables(node):
    """{"ip vipd": its text} of vipd's tables in nftables."""
    text = node.run("nft --stateless list ruleset", check=False).stdout
    return {m[1]: m[0] for m in re.finditer(r"^table (\S+ vipd\S*) +\{.*?^\}", text, re.M | re.S)}


def with_ipset_protocol(newest):
    """The beginning of a command, under which vipd meets a kernel that has no later protocol of ipset."""
    return ["env", f"LD_PRELOAD={BUILD}/tests/kernel/hostshim.so", f"HOSTSHIM_IPSET={newest}"]


def start_with_iptables(node, **options):
    """A vipd that takes the kernel for one without nf_tables."""
    node.vipd = node.spawn(f"vipd-{node.name}", ["setarch", "--uname-2.6", *node.vipd_command(**options)])
    node.vipd.wait_listening(node.socket)
    wait_until(lambda: node.status()["firewall"]["ok"], "the rules are in place")
    assert node.status()["firewall"]["by"] == "iptables"


class Pool:
    """Connections to helloworld that stay open. With `wait=False` some may never be made."""

    def __init__(self, node, address, port, n, wait=True, source=None):
        with inside(node.netns):
            self.sockets = [socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) for _ in range(n)]
        for s in self.sockets:
            if source:
                s.bind((source, 0))
            s.settimeout(20 if wait else 0)
            assert s.connect_ex((address, port)) == 0 or not wait

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        for s in self.sockets:
            s.close()

    def sources(self):
        return {s.getsockname()[0] for s in self.sockets}

    def dead(self, patience=10):
        """Asks on each; returns how many give no answer."""
        deadline, n = time.monotonic() + patience, 0
        for step in (lambda s: s.sendall(REQUEST) or False, lambda s: b" host " in s.recv(999)):
            for s in self.sockets:
                s.settimeout(max(deadline - time.monotonic(), 0.01))
                with contextlib.suppress(OSError):
                    n += step(s)
        return len(self.sockets) - n
