# SPDX-License-Identifier: GPL-2.0-or-later
"""An application behind a service port: from outside by HAProxy, and inside by its named VIP."""
import pytest
from cluster import HELLOWORLD, Cluster, says, wait_until
from public import Public


@pytest.fixture
def public():
    with Cluster(nodes=3) as c:
        p = Public(c)
        p.start()
        yield p


@pytest.mark.quick
def test_service_port(public):
    """Two instances answer in turn at port 10000, of the public node and of the VIP. Scaled to two and back to one, no
    request fails. A service port passes TCP on, so HAProxy cannot repeat a request: the task finishes those that it has."""
    cluster, target = public.cluster, f"{public.node.address}:10000"
    cluster.deploy("/dcos-101/app2", {"VIP_0": "/dcos-101/app2:10000"}, app_labels={"HAPROXY_GROUP": "external"},
                   command=False, cmd=f"{HELLOWORLD} -listen :$PORT0 -host $HOST -say-string app2 -linger 5000")
    wait_until(lambda: public.client.ask(target), "the port is open")
    load = public.client.load(target, connections=2, new=20)
    cluster.scale("/dcos-101/app2", 2)

    def instances(target):
        return len({says(a)["pid"] for a in public.client.ask(target, 8)})

    wait_until(lambda: instances(target) == 2, "both instances answer")
    page = public.client.run(["curl", "-s", f"http://{public.node.address}:9090/haproxy?stats"]).stdout
    assert "marathon-lb.app:1" in page
    [vip] = public.client.vips()
    wait_until(lambda: instances(vip.removeprefix("tcp ")) == 2, "the named VIP has both")
    cluster.scale("/dcos-101/app2", 1)
    wait_until(lambda: instances(target) == 1, "one instance is left")
    report = load.stop()
    assert report["failures"]["total"] == 0 and report["requests"]["answered"] > 100, report
