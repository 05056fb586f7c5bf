# SPDX-License-Identifier: GPL-2.0-or-later
"""What Mesos says that nobody expects. Each scenario runs in each API mode, with few and with many backends, and looks at
three nodes: the publisher, one that follows it, and one without the overlay, which asks the master itself."""
import pytest
from cluster import call, wait_until
from masters import PORT, Masters
from overlay import Overlay
from vipd_bench import APIS

AGENT, AGENT6 = Overlay.address(1), "fd01:b::3:7"


class Scene:
    def __init__(self, overlay, masters):
        self.nodes, self.socket = overlay.nodes, masters.control(overlay.nodes[0])

    def do(self, operation, **arg):
        return call(self.socket, operation, arg)

    def deploy(self, n, vip, **more):
        """Returns the tasks, and their ports."""
        ids = self.do("app", id="/app", instances=n, ports=[{"labels": {"VIP_0": vip}}], **more)["tasks"]
        return ids, [t["ports"][0] for t in self.do("tasks")["tasks"]]

    def wait(self, wanted, timeout=30):
        """Until all nodes have these {(VIP's address, backend's address, port, weight)}."""
        for node in self.nodes:
            def agrees(node=node):
                assert {(v["address"], b["address"], b["port"], b["weight"])
                        for v in node.ask("/v1/table") or [] for b in v["backends"]} == wanted
                return True
            wait_until(agrees, f"{node} has the backends", timeout)


@pytest.fixture(params=APIS)
def scene(request, overlay):
    publisher, follower, alone = overlay.nodes
    with Masters(overlay, 1) as m:
        s = Scene(overlay, m)
        s.do("reset")
        s.do("agent", hostname=AGENT, address6=AGENT6)
        options = {**m.options, "masters": f"http://master.example:{PORT}", "mesos_api": request.param,
                   "poll_interval": "200ms", "ipv6": "yes", "hosts": {"master.example": publisher.address}}
        publisher.start(**options, publish=options["masters"])
        follower.start(**options)
        alone.start(**options, key_file=overlay.dir / "no-key")
        m.wait_modes(publisher, [publisher, follower])
        yield s


pytestmark = [pytest.mark.overlay(nodes=3), pytest.mark.parametrize("n", [4, 40])]


@pytest.mark.quick
def test_a_new_leader_without_its_registry_withdraws_nothing(scene, n):
    _, ports = scene.deploy(n, "1.2.3.4:80")
    wanted = {("1.2.3.4", AGENT, port, 1) for port in ports}
    scene.wait(wanted)
    scene.do("registry", read=False)
    for node in scene.nodes[::2]:
        polls = node.get("/v1/status")["source"]["polls"]
        wait_until(lambda node=node, polls=polls: node.get("/v1/status")["source"]["polls"] > polls + 2, "it asks again")
    scene.wait(wanted, timeout=0)


def test_a_long_name_is_filled_up_as_dcos_net_does(scene, n):
    _, ports = scene.deploy(n, "/platform/payments/settlement/reconciliation-service-for-the-north_eu:80")
    scene.wait({("11.74.12.62", AGENT, port, 1) for port in ports})
    for node in scene.nodes:
        assert "-for-the-northe.marathon." in node.get("/v1/table")[0]["name"]


def test_cni_gives_ipv6_addresses_with_a_prefix_length(scene, n):
    _, ports = scene.deploy(n, "[fd00:1::1]:80", network="container", families=[6])
    scene.wait({("fd00:1::1", AGENT6, port, 1) for port in ports})


def test_a_docker_task_keeps_its_address_while_it_is_killed(scene, n):
    tasks, ports = scene.deploy(n, "1.2.3.4:80", network="container", container="DOCKER", address="9.0.0.7")
    scene.wait({("1.2.3.4", "9.0.0.7", port, 1) for port in ports})
    scene.do("end", task=tasks[0], state="TASK_KILLING")
    scene.wait({("1.2.3.4", "9.0.0.7", port, int(port != ports[0])) for port in ports})


def test_legacy_labels_count_ports_in_the_order_of_the_task(scene, n):
    for i in range(n):
        scene.do("app", id=f"/app{i}", ports=[{"host_port": 31900 + i}, {"host_port": 31100 + i}],
                 labels={"vip_port0": "tcp://1.2.3.4:80"})
    scene.wait({("1.2.3.4", AGENT, 31900 + i, 1) for i in range(n)})
