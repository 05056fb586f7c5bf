# SPDX-License-Identifier: GPL-2.0-or-later
"""A host with Debian's nginx and a pool's address is shut down without a drain. One of its units is slow to stop."""
import collections
import socket
import threading
import time

import postmortem
from cluster import wait_until
from namespace import inside
from vms import SUBNET, Network

PUBLIC = f"{SUBNET}.100"


class Client(threading.Thread):
    """Makes one connection after the other, for five minutes at most."""

    def __init__(self, netns, address):
        super().__init__(daemon=True)
        self.netns, self.address, self.answers, self.lost = netns, address, collections.Counter(), []
        self.end = time.monotonic() + 300
        self.start()

    def run(self):
        with inside(self.netns):
            while (began := time.monotonic()) < self.end:
                with socket.socket() as s:
                    try:
                        s.settimeout(5)
                        s.connect((self.address, 8000))
                        s.sendall(b"GET / HTTP/1.0\r\n\r\n")
                        self.answers[s.makefile().read().splitlines()[-1]] += 1
                    except (OSError, IndexError) as error:
                        self.lost.append((began, repr(error), s.getsockname()))
                        port = s.getsockname()[1]
                        postmortem.note(self.netns, f"lost: {error!r}, from port {port} to {self.address}:8000")
                time.sleep(0.05)

    def stop(self):
        self.end = 0
        self.join()


def test_a_shutdown_loses_no_connection():
    with Network() as net:
        hosts = net.cluster(3, public=2)
        for vm in hosts:
            vm.write("/etc/nginx/conf.d/web.conf", 'server { listen 8080; return 200 "$hostname"; }\n')
            vm.add_unit("slow", "[Unit]\nAfter=network.target\n[Service]\nExecStart=/bin/sleep infinity\n"
                                "ExecStop=/bin/sleep 12\n")
            vm.run("rm /etc/nginx/sites-enabled/default && systemctl unmask nginx && "
                   "systemctl enable --now nginx && systemctl start slow && vipctl offer web:8000 --port=8080 --keep")
        hosts[2].run(f"vipctl expose web:8000 --address {PUBLIC}/24")
        [holder] = wait_until(lambda: [vm for vm in hosts if PUBLIC in vm.run("ip address").stdout], "one has it")
        vip = hosts[2].run("getent ahostsv4 web.vip.internal").stdout.split()[0]
        inner, outer = Client(hosts[2].netns, vip), Client(Network.SWITCH, PUBLIC)
        wait_until(lambda: len(inner.answers) == len(outer.answers) == 3, "all hosts answer")

        holder.run("systemctl restart vipd-goodbye")
        assert "is drained" not in holder.journal("vipd"), "only a shutdown is a goodbye"
        holder.shut_down()
        inner.answers.clear()
        holder.boot()
        wait_until(lambda: inner.answers[holder.name], "the drain ends with the boot")
        inner.stop()
        outer.stop()
    assert inner.lost == []
    assert len(outer.lost) <= 1, "only the connection that is open when the address moves may end"
