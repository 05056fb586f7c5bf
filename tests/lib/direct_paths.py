# SPDX-License-Identifier: GPL-2.0-or-later
"""A VIP for each path without containers: to another host, to the same host, and to another host by IPv6."""
from paper import Backend

FAR, NEAR, SIX = "1.2.3.1", "1.2.3.2", "fd01:d::3"


def offer(paper, node, far, port):
    """Three VIPs, with backends at this port and the next two."""
    paper.set_app("/far", {"VIP_0": f"{FAR}:80"}, [Backend(far.address, port)])
    paper.set_app("/near", {"VIP_0": f"{NEAR}:80"}, [Backend(node.address, port + 1)])
    paper.set_app("/six", {"VIP_0": f"[{SIX}]:80"}, [Backend(far.address, port + 2, address6=far.address6)])
    paper.write()
