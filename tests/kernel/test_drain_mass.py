# SPDX-License-Identifier: GPL-2.0-or-later
"""All destinations of a large table are replaced at once. The kernel keeps each deleted destination for two
minutes in a list that it looks through for every new one: with 30,000 in it, adding is a hundred times
slower. vipd must not run into that."""
import os
import time

import pytest
from cluster import wait_until
from paper import Backend, Paper
from timing import in_time

# UDP destinations cannot wait with weight 0, so there the list does grow; up to some thousands that is bearable.
SERVICES = {"tcp": int(os.environ.get("VIPD_SERVICES") or 10000), "udp": 1000}
PER_SERVICE = 3
TOO_SLOW = 6  # times, for the better of the two replacements: 1.1 where nothing else runs, and a shared machine blurs it
CLIFF = 20  # times: what neither may come near


def table(paper, generation, protocol):
    """Services on 100 addresses, each with its own backends, all other ones in each generation."""
    for i in range(SERVICES[protocol]):
        paper.set_app(f"/app{i}", {"VIP_0": f"9.9.{i // 10000}.{i % 100}:{1000 + i // 100}"},
                      [Backend(f"10.0.{generation}.{1 + (i + k) % 250}", 20000 + i) for k in range(PER_SERVICE)], protocol)


def settled(node, before):
    def done():
        status = node.status()
        kernel = status["kernel"]
        return status["table"]["changes"] > before["table"]["changes"] and kernel["in_sync"] and kernel
    return wait_until(done, "the table is in the kernel", 300, interval=0.2)


# Each in namespaces of its own: the other's list is not to be met.
def own_cluster(protocol, *marks):
    return pytest.param(protocol, marks=[pytest.mark.cluster(nodes=1, prefix=f"mass-{protocol}-"), *marks])


@pytest.mark.quick
@pytest.mark.parametrize("protocol", [own_cluster("tcp", pytest.mark.long), own_cluster("udp")])
def test_replacing_every_destination_and_back(cluster, protocol):
    node = cluster.nodes[0]
    paper = Paper(cluster.dir / "tasks.json")
    node.start_vipd(**paper.options, drain_timeout=None, audit_interval="1h")
    rates = []
    for step, generation in (("fresh", 1), ("replaced", 2), ("and back", 1)):
        before = node.status()
        table(paper, generation, protocol)
        paper.write()
        after = settled(node, before)
        commands, took = after["steps"] - before["kernel"]["steps"], after["last_duration"]
        rates.append(commands / took)
        print(f"\n{step}: {commands} commands in {took:.2f} s, {rates[-1]:.0f}/s, event loop held "
              f"{1e3 * after['longest_hold']:.0f} ms at most, {after['destinations']} destinations", flush=True)
        assert commands >= SERVICES[protocol] * PER_SERVICE
        time.sleep(1)
    assert node.status()["kernel"]["failed_steps"] == 0
    in_time(1 / max(rates[1:]), TOO_SLOW / rates[0], "a command of the faster replacement")
    in_time(1 / min(rates[1:]), CLIFF / rates[0], "a command of the slower replacement")
