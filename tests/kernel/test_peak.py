# SPDX-License-Identifier: GPL-2.0-or-later
"""Servers and checks that are slow, and lose nothing."""
import time

import pytest
from cluster import wait_until
from tagged import SlowServer
from timing import in_time

VIP = "1.2.3.1:80"


def used(node):
    return [b.split(":")[0] for b, weight in node.services().get(f"tcp {VIP}", {}).items() if weight]


@pytest.fixture
def server(cluster):
    """That of the first node. The second one has a backup."""
    main, backup = cluster.nodes
    cluster.vipd_options.update(key_file=cluster.new_key(), contacts=main.address, masters=None, offers_dir="")
    with SlowServer(main) as slow, SlowServer(backup):
        for n in cluster.nodes:
            (n.dir / "web.conf").write_text(f"[web]\nvip = {VIP}\nport = {slow.PORT}\ncheck = http:/health\n"
                                            + "backup = yes\n" * (n is backup))
            n.start_vipd(services_dir=n.dir)
        wait_until(lambda: used(backup) == [main.address], "the main server is used")
        yield slow


@pytest.mark.parametrize("delay, rounds", [pytest.param(4, 3, marks=pytest.mark.quick),
                                           pytest.param(8, 5, marks=pytest.mark.long)])
def test_a_slow_server_keeps_its_clients(cluster, server, delay, rounds):
    main, client = cluster.nodes
    server.delay = delay
    for _ in range(rounds):
        client.run(["curl", "-sSfZ", "-m", "20", f"http://{VIP}/", f"http://{main.address}:{server.PORT}/"])
        assert used(client) == [main.address]
    assert "unhealthy" not in main.vipd.output()


@pytest.mark.long
def test_a_server_that_hangs_leaves_after_one_attempt(cluster, server):
    main, backup = cluster.nodes
    with server.holding_a_request():
        began = time.monotonic()
        wait_until(lambda: used(backup) == [backup.address], "the backup is used", 18)
        took = time.monotonic() - began
    print(f"out {took:.2f} s after the first check without an answer has begun")
    wait_until(lambda: used(backup) == [main.address], "the main server is back")
    in_time(took, 9.5, "a hang is noticed")
