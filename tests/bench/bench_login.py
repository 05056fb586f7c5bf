#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""HAProxy's processor time for one GET at a site with `vipctl expose --login`, beside a site without it."""
import base64
import re
import statistics
import sys

import guest
from bench_https import BACKEND, start_haproxy
from bench_ingress import processor_time

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
ROUNDS = 3
PASSWORD = "correct horse"
# Each case has its site, the credentials that are sent, and the status that HAProxy must answer.
CASES = {"no login": ("open", "", "2xx"), "the right password": ("closed", f"ann:{PASSWORD}", "2xx"),
         "no password": ("closed", "", "4xx"), "another user": ("closed", "bob:x", "4xx"),
         "a wrong password of 500 bytes": ("closed", "ann:" + "x" * 500, "4xx")}


def measure(sites, name, login, status):
    """Returns the microseconds for each request."""
    header = ["-H", f"Authorization: Basic {base64.b64encode(login.encode()).decode()}"] * bool(login)
    before = processor_time(sites.public)
    said = sites.client.run(["h2load", "-D", "2", "-c", "2", f"--connect-to={sites.public.address}:443", *header,
                             f"https://{name}.example.com/"]).stdout
    answers = {kind: int(n) for n, kind in re.findall(r"(\d+) (\dxx)", said)}
    assert 0 < answers[status] == sum(answers.values()), said
    return 1e6 * (processor_time(sites.public) - before) / answers[status]


def main():
    guest.enter("native", timeout=300)
    from cluster import Cluster
    from sites import Sites
    with Cluster(nodes=2) as cluster:
        sites = Sites(cluster).start()
        start_haproxy(sites.private, "app", BACKEND)
        sites.vipctl("offer", "web:8080", f"--dir={sites.private.dir}/offers")
        sites.expose("web:8080", "open.example.com")
        sites.expose("web:8080", "closed.example.com", "--login=ann", input=PASSWORD)
        rounds = [{what: measure(sites, *case) for what, case in CASES.items()} for _ in range(ROUNDS)]
    for what in CASES:
        print(f"{what}: {statistics.median(r[what] for r in rounds):.0f} µs, "
              f"{statistics.median(r[what] / r['no login'] for r in rounds):.1f} times that without a login")


if __name__ == "__main__":
    main()
