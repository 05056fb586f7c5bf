# SPDX-License-Identifier: GPL-2.0-or-later
"""A gRPC channel keeps one connection through IPVS. It leaves an instance that says NOT_SERVING, and no other."""
import time

import grpc_peer
import pytest
from cluster import wait_until
from releases import LAST_VIPD

VIP = "1.2.3.9:50051"
# In seconds, as cluster.DRAIN_TIMEOUT; and a time that is well beyond it.
DRAIN_TIMEOUT, LONGER = 1, 3


class Shop:
    """The first two nodes have servers, and only the first one serves. Each of `clients` has a channel to it."""

    def __init__(self, cluster, clients, old=None):
        self.one, self.two = cluster.nodes[:2]
        self.clients, key = clients, cluster.new_key()
        for n, health in (self.one, "SERVING"), (self.two, "NOT_SERVING"):
            (n.dir / "health").write_text(health)
            n.spawn(f"server-{n.name}", [*grpc_peer.COMMAND, "serve", 50051, n.dir / "health"])
            (n.dir / "services").mkdir()
            (n.dir / "services/cart.conf").write_text(f"[cart]\nvip = {VIP}\ncheck = grpc\n")
        for n in cluster.nodes:
            n.start_vipd(masters=None, key_file=key, contacts=self.one.address, services_dir=n.dir / "services",
                         offers_dir=n.dir / "offers", drain_timeout=f"{DRAIN_TIMEOUT}s",
                         under=["sh", "-c", 'shift && exec "$0" "$@"', LAST_VIPD] if n is old else [])
        self.wait_weights(1, 0)
        self.channels = [n.spawn(f"client-{n.name}", [*grpc_peer.COMMAND, "call", VIP]) for n in clients]
        self.wait_answers(self.one, self.channels)

    def wait_weights(self, *weights, nodes=None):
        """None: the kernel lacks the backend."""
        wanted = {f"{n.address}:50051": w for n, w in zip((self.one, self.two), weights) if w is not None}
        for n in nodes or self.clients:
            wait_until(lambda n=n: n.services().get(f"tcp {VIP}") == wanted, f"{n.name} has {wanted}", 60)

    def say(self, node, health):
        (node.dir / "new").write_text(health)
        (node.dir / "new").rename(node.dir / "health")

    def wait_answers(self, node, channels):
        for c in channels:
            wait_until(lambda c=c: grpc_peer.answers(c)[-1] == node.name, f"{node.name} answers {c.name}", 60)

    def assert_stays(self, channels):
        time.sleep(LONGER)
        assert [set(grpc_peer.answers(c)) for c in channels] == [{self.one.name}] * len(channels)


@pytest.mark.quick
def test_channels_leave_a_sick_instance_once_another_works(cluster):
    shop = Shop(cluster, cluster.nodes)
    shop.say(shop.one, "NOT_SERVING")
    wait_until(lambda: "NOT_SERVING" in shop.one.vipd.output(), "the check fails")
    shop.assert_stays(shop.channels)
    shop.say(shop.two, "SERVING")
    shop.wait_answers(shop.two, shop.channels)
    assert all(grpc_peer.answers(c).count("failed") <= 1 for c in shop.channels)
    for n in cluster.nodes:
        n.wait_no_diff()
    shop.say(shop.one, "SERVING")
    shop.wait_weights(1, 1)


@pytest.mark.long
@pytest.mark.parametrize("trouble", ["hangs", "RESOURCE_EXHAUSTED"])
def test_a_slow_or_busy_instance_keeps_its_channels(cluster, trouble):
    shop = Shop(cluster, cluster.nodes[1:])
    shop.say(shop.two, "SERVING")
    shop.say(shop.one, trouble)
    shop.wait_weights(0, 1)
    shop.assert_stays(shop.channels)


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="needs the vipd of the last release")
@pytest.mark.cluster(nodes=3)
def test_a_node_of_the_last_release_leaves_a_sick_instance(cluster):
    shop = Shop(cluster, cluster.nodes[1:], old=cluster.nodes[2])
    shop.say(shop.two, "SERVING")
    shop.say(shop.one, "NOT_SERVING")
    shop.wait_answers(shop.two, shop.channels)
    shop.wait_weights(None, 1)
    shop.say(shop.one, "SERVING")
    shop.wait_weights(1, 1)
