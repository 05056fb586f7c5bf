# SPDX-License-Identifier: GPL-2.0-or-later
"""log_level = debug shows what vipd sees and does, and no secret. test_feed.py has the polls."""
import re

import pytest
from authority import Authority
from cluster import Cluster, wait_until
from public import make_autocert
from services import REDIS, Services
from test_certificates import HOSTS, secure
from test_pools import Pools


@pytest.mark.quick
@pytest.mark.overlay(nodes=2)
def test_checks_documents_and_the_kernel(overlay):
    debug, plain = overlay.nodes
    services = Services(overlay)
    services.start(debug, log_level="debug")
    services.start(plain)
    for node in overlay.nodes:
        services.write(node, REDIS + "check = tcp\n[a]\nvip = a:8080\ncheck = /bin/echo hunter2 && exit 3\n"
                       "[b]\nvip = b:99\ncheck = http:/health?token=hunter2\n")
    services.wait(overlay.nodes)
    for line in [r"check of redis, port 8080, after \d+ ms: passes", "check of a, .*: the command ended with status 3",
                 "check of b, .*: GET /health: Connection refused", r"document checks of \S+: version .* bytes",
                 f"kernel command: destination add tcp .* -> {plain.address}:8080"]:
        wait_until(lambda line=line: re.search(line, debug.log.read_text()), f"the log has {line}")
        assert not re.search(line, plain.log.read_text())
    assert set(re.findall(".*hunter2.*", debug.log.read_text())) == {"service a: unhealthy: hunter2"}


def test_pools_and_their_certificates():
    with Cluster(nodes=4) as cluster:
        pools, authority = Pools(cluster), Authority(cluster)
        cluster.vipd_options = {**cluster.vipd_options, "acme_accept_terms": "yes", "acme_directory": authority.url,
                                "log_level": "debug"}
        pools.start()
        for node in cluster.nodes:
            make_autocert(node, pools.folder(node))
        cluster.deploy("/web")
        authority.resolve(HOSTS[0], pools.public[0])
        pools.change("create", secure(cluster, HOSTS[:1], count=3))
        for node in pools.public:
            wait_until(lambda node=node: authority.certificate(node, HOSTS[0]), "it has the certificate", timeout=90)
        log = "".join(node.vipd.output() for node in cluster.every_node if node.vipd)
    assert re.search(r"document pool/\w+ of the cluster", log) and "document certificates of" in log
    assert re.search(r"HAProxy command to \S+: set ssl cert \S+ <<\n", log) and "-----" not in log
    assert set(re.findall(r"(?:add|set|del) map \S+ (.*)", log)) == {"..."}
