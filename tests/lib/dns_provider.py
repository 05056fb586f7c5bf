# SPDX-License-Identifier: GPL-2.0-or-later
"""What a provider's network gives a rented server: DHCP, name servers, and a mirror for apt.

All is on the bridge of one namespace. The second name server has an address of its own, so that DHCP can change to it.
"""
import subprocess
import sys

DOMAIN = "example.net"
MIRROR = f"mirror.{DOMAIN}"
# Seconds between two renewals of a lease.
RENEWAL = 4


class DnsProvider:
    def __init__(self, netns, subnet, folder, mirror, renewal=RENEWAL):
        """The namespace has the address SUBNET.254 on the link br0. `mirror` is the folder that apt gets."""
        self.netns, self.subnet, self.mirror, self.renewal = netns, subnet, mirror, renewal
        self.first, self.second = f"{subnet}.254", f"{subnet}.253"
        self.log, self._dnsmasq = folder / "dnsmasq.log", None

    def _start(self, *command):
        return subprocess.Popen(["ip", "netns", "exec", self.netns, *command], stdout=subprocess.DEVNULL,
                                stderr=subprocess.DEVNULL)

    def __enter__(self):
        subprocess.run(["ip", "-n", self.netns, "address", "add", f"{self.second}/24", "dev", "br0"], check=True)
        self._web = self._start(sys.executable, "-m", "http.server", "-d", self.mirror, "-b", self.first, "80")
        self.serve(self.first)
        return self

    def __exit__(self, *error):
        for process in self._web, self._dnsmasq:
            process.kill()
            process.wait()

    def serve(self, server, domain=DOMAIN):
        """From now on, leases name this server and this search domain."""
        if self._dnsmasq:
            self._dnsmasq.kill()
            self._dnsmasq.wait()
        self._dnsmasq = self._start(
            "dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--user=root", "--no-resolv",
            "--no-hosts", "--bind-interfaces", "--interface=br0", "--local=/#/", f"--log-facility={self.log}",
            f"--host-record={MIRROR},printer.office.local,nas,{self.first}",
            f"--dhcp-range={self.subnet}.100,{self.subnet}.150,20m", "--dhcp-authoritative", "--leasefile-ro",
            "--no-ping", f"--dhcp-option=option:T1,{self.renewal}", f"--dhcp-option=option:dns-server,{server}",
            f"--dhcp-option=option:domain-search,{domain}")

    def count_leases(self):
        """How often a lease was given or renewed."""
        return self.log.read_text().count("DHCPACK")
