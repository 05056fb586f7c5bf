# SPDX-License-Identifier: GPL-2.0-or-later
"""Addresses with a port, as people write them."""
import ipaddress


def endpoint(address, port):
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def ip_vs_endpoint(text):
    """From ADDRESS:PORT of /proc/net/ip_vs, which is all in hexadecimal."""
    host, port = text.rsplit(":", 1)
    address = ipaddress.IPv6Address(host.strip("[]")) if ":" in host else ipaddress.IPv4Address(int(host, 16))
    return endpoint(str(address), int(port, 16))
