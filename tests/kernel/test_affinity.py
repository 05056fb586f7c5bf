# SPDX-License-Identifier: GPL-2.0-or-later
"""Which backend a sticky client chooses. A node draws lots for each VIP, so many VIPs stand for many nodes here.
tests/unit/test_order.c has the shares."""
import collections

import pytest
from cluster import HELLOWORLD, says, wait_until
from test_namespaces import cni_dir, containers  # noqa: F401 (a fixture)

VIPS4 = [f"1.2.3.{i}:80" for i in range(1, 45)]
VIPS6 = [f"[fd01:d::{i}]:80" for i in range(1, 45)]
VIPS = VIPS4 + VIPS6


def curl(vips):
    return "curl -gsS --max-time 20 " + " ".join(f"'http://{vip}/'" for vip in vips)


@pytest.mark.cluster(nodes=3)
def test_clients_spread_over_backends_that_come_one_by_one(cluster, containers):  # noqa: F811
    client, light, heavy = cluster.nodes
    late = cluster.master
    cluster.vipd_options.update(key_file=cluster.new_key(), contacts=client.address, masters=None, offers_dir="")
    client.start_vipd(cni_dir=cni_dir(client))
    box = containers(1)
    box.register()

    def wait_backends(n):
        def has_them():
            assert [sum(w > 0 for w in s.values()) for s in client.services().values()] == [n] * len(VIPS)
            inside = [line for line in box.services() if line.startswith("-a -t 1.") and not line.endswith(" -w 0")]
            assert len(inside) == n * len(VIPS4)
            return client.status()["kernel"]["in_sync"] and box.view()["state"] == "programmed"
        wait_until(has_them, f"each VIP has {n} backends", 60)

    def offer(node, weight):
        server = node.spawn(f"web-{node.name}", [HELLOWORLD, "-listen", ":8080", "-host", node.name,
                                                 "-say-string", "x"])
        (node.dir / "all.conf").write_text("".join(
            f"[web{i}]\nvip = {vip}\nport = 8080\naffinity = client\nweight = {weight}\n"
            for i, vip in enumerate(VIPS)))
        node.start_vipd(kernel="none", services_dir=node.dir)
        return server

    def choices():
        return [says(line)["host"] for line in client.run(curl(VIPS)).stdout.splitlines()]

    offer(light, 1)
    wait_backends(1)
    server = offer(heavy, 3)
    wait_backends(2)
    first = choices()
    inside = [says(line)["host"] for line in box.run(curl(VIPS4)).splitlines()]
    for chosen in first[:len(VIPS4)], first[len(VIPS4):], inside:
        print(collections.Counter(chosen))
        assert 1 <= chosen.count(light.name) <= 26  # 11 on average; fair lots miss this 4 times in a million

    offer(late, 1)
    wait_backends(3)
    assert choices() == first
    client.stop_vipd()
    client.start_vipd(cni_dir=cni_dir(client))
    wait_backends(3)
    assert choices() == first

    server.kill()
    wait_backends(2)
    moved = collections.Counter(now for before, now in zip(first, choices()) if before == heavy.name)
    assert set(moved) == {light.name, late.name}, moved
