# SPDX-License-Identifier: GPL-2.0-or-later
"""A network namespace behind the bridge docker0 of a node, as Docker makes it."""
import pathlib
import subprocess
import tempfile

from cluster import ip, wait_until
from optional import needs

GATEWAY, ADDRESS = "172.17.0.1", "172.17.0.2"
# Ends with 0 if each of its arguments resolves 20 times.
LOOK_UP = """
#include <netdb.h>
int main(int argc, char **argv)
{
    struct addrinfo *found;

    for (int i = 0; i < 20 * (argc - 1); i++)
        if (getaddrinfo(argv[1 + i / 20], 0, 0, &found))
            return 1;
    return 0;
}
"""


class Container:
    def __init__(self, node):
        self.node = node
        self.netns = f"{node.netns}-box"

    def __enter__(self):
        ip([f"netns add {self.netns}"])
        ip(["link add docker0 type bridge forward_delay 0",
            f"link add box0 type veth peer name eth0 netns {self.netns}",
            "link set box0 master docker0 up", "link set docker0 up", f"addr add {GATEWAY}/16 dev docker0"],
           self.node.netns)
        ip(["link set lo up", "link set eth0 up", f"addr add {ADDRESS}/16 dev eth0",
            f"route add default via {GATEWAY}"], self.netns)
        return self

    def __exit__(self, *exc):
        ip(["link del docker0", "link del box0"], self.node.netns)
        ip([f"netns del {self.netns}"])

    def run(self, *command):
        return subprocess.run(["nsenter", f"--net=/run/netns/{self.netns}", *map(str, command)], text=True,
                              capture_output=True, stdin=subprocess.DEVNULL, timeout=60)

    def assert_resolves(self, *names):
        """With the bridge as the only name server: by musl, and by glibc."""
        needs("musl-gcc")
        with tempfile.TemporaryDirectory() as folder:
            conf, musl = pathlib.Path(folder, "resolv.conf"), pathlib.Path(folder, "look-up")
            conf.write_text(f"nameserver {GATEWAY}\noptions timeout:2\n")
            subprocess.run(["musl-gcc", "-xc", "-o", musl, "-"], input=LOOK_UP, text=True, check=True)

            def works(*command):
                script = f'mount --bind {conf} /etc/resolv.conf && exec "$@"'
                return self.run("unshare", "--mount", "sh", "-c", script, "sh", *command).returncode == 0
            wait_until(lambda: works("getent", "-s", "dns", "ahostsv4", *names), f"glibc resolves {names}")
            assert works(musl, *names), f"musl resolves {names}"
