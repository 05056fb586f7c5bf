# SPDX-License-Identifier: GPL-2.0-or-later
"""A site avoids a server that answers errors, and says so. tests/unit/test_guard_errors.c has the rule's hard cases."""
import re
import time

import pytest
from cluster import wait_until
from public import ask_haproxy
from sites import SHOP, Sites
from test_page_faults import serve

PORTS = 8001, 8002, 8003


def weights(sites):
    rows = map(str.split, ask_haproxy(sites.folder / "haproxy.sock", "show servers state").splitlines())
    return [int(row[7]) for row in sorted((r for r in rows if len(r) > 18 and r[18] in map(str, PORTS)),
                                          key=lambda row: row[18])]


@pytest.mark.long
@pytest.mark.parametrize("by_label", [False, True], ids=["site", "label"])
def test_a_server_with_errors_gets_few_requests_until_it_is_repaired(own_cluster, by_label):
    def visit(n):
        return [time.sleep(0.03) or sites.curl(url).status for _ in range(n)].count(500)

    def wait_weights(wanted):
        wait_until(lambda: visit(5) + 1 and weights(sites) == wanted, f"the weights are {wanted}", 90, 0)
    sites = Sites(own_cluster).start()
    node, url = sites.private, f"{'http' if by_label else 'https'}://{SHOP}/"
    servers = [serve(node, port) for port in PORTS]
    (node.dir / "offers").mkdir(exist_ok=True)
    (node.dir / "offers/web.conf").write_text("".join(
        f"[web{port}]\nvip = web:80\nport = {port}\n" + f"host = {SHOP}\n" * by_label for port in PORTS))
    wait_until(lambda: [len(v["backends"]) for v in node.api("/v1/table")] == [3], "all three are offered")
    if by_label:
        sites.vipctl("pool", "create", "--labels", status=None)
    else:
        sites.expose("web:80", SHOP)
    wait_weights([1, 1, 1])

    servers[0].status = 500
    wait_weights([8, 256, 256])
    assert visit(100) <= 4
    for words in ["status"], ["why", url], ["pool", "status", "public"]:
        wait_until(lambda: visit(20) + 1 and "it gets few requests" in sites.vipctl(*words, status=None), words[0])
    wait_until(lambda: re.search(rf":{PORTS[0]}\) gave 5xx [^;]*; it gets few", sites.vipctl("events", SHOP)), "events")

    servers[0].status = 200
    wait_weights([1, 1, 1])
    servers[0].status = 500
    wait_weights([8, 256, 256])
    sites.public.stop_vipd()
    assert weights(sites) == [1, 1, 1], "nobody would notice its repair"
    sites.start_public()
    wait_weights([8, 256, 256])
    sites.public.vipd.kill()
    (sites.public.dir / "known-services").unlink()
    node.stop_vipd()
    sites.start_public()
    servers[0].status = 200
    wait_until(lambda: weights(sites) == [1, 1, 1], "a lowered weight is not taken for the user's")
    for server in servers:
        server.shutdown()
