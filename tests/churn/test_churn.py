# SPDX-License-Identifier: GPL-2.0-or-later
"""Random operations on a cluster, for VIPD_CHURN_SECONDS. No program may crash, and no sanitizer may report anything.
The seed fixes the order of the operations and their nodes. Which of them find their vipd ready depends on timing."""
import contextlib
import os
import random
import subprocess
import sys
import time

import operations
import pytest
from cluster import REPO, Cluster, wait_until
from playground import Playground, answers
from public import make_autocert

SECONDS = int(os.environ.get("VIPD_CHURN_SECONDS", 60))
PAUSE = 0.01  # seconds between two operations


@pytest.fixture
def cluster():
    """Its nodes ask only their own vipd for names."""
    assert "VIPD_KERNEL" in os.environ, "run this under tools/guest, which has mounts of its own"
    with Cluster(nodes=3) as c:
        (c.dir / "resolv.conf").write_text("nameserver 127.0.0.61\n")
        # This fails for a link into the empty /run. Then the resolver asks only loopback, too.
        subprocess.run(["mount", "--bind", c.dir / "resolv.conf", "/etc/resolv.conf"])
        yield c
        subprocess.run(["umount", "--lazy", "/etc/resolv.conf"])


def set_up(p):
    p.cluster.master.spawn("marathon", [sys.executable, REPO / "tests/standin/marathon.py", "--listen",
                                        operations.MARATHON])
    for node in p.nodes:
        for name in "services", "offers", "cni":
            (node.dir / name).mkdir()
        if node in p.public:
            (node.dir / "ingress").mkdir()
            make_autocert(node, node.dir / "ingress")
        for port in operations.PORTS:
            operations.start_server(p, node, port)
        operations.change_role(p, node)
        operations.write_settings(p, node)
        p.start_vipd(node)
    wait_until(lambda: all(map(answers, p.nodes)), "all vipds answer")
    for node in p.public:
        wait_until((node.dir / "ingress/config/global.cfg").exists, "HAProxy has a configuration")
        operations.start_haproxy(p, node)


def test_churn(cluster, rng):
    p = Playground(cluster, random.Random(rng.random()))
    set_up(p)
    end = time.monotonic() + SECONDS
    while time.monotonic() < end:
        [operation] = rng.choices(list(operations.WEIGHTS), operations.WEIGHTS.values())
        node = rng.choice(p.nodes)
        p.rng.seed(rng.random())
        if p.is_ready(node):
            p.counts[operation.__name__] += 1
            with contextlib.suppress(OSError):
                operation(p, node)
        time.sleep(PAUSE)
        p.go_on()
    p.finish()
    print(dict(sorted(p.counts.items())))
    assert p.counts["GET 200"] and p.counts["vipctl 0"], "the operations have not reached vipd"
