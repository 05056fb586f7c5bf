# SPDX-License-Identifier: GPL-2.0-or-later
"""The real Nomad updates a job while a client connects through a real kernel."""
import pytest
from cluster import says, wait_until
from programs import Nomad, check, job
from tagged import PATIENCE, running


@pytest.mark.long
@pytest.mark.parametrize("delay, allowed", [("1s", 0), ("0s", 4)])
def test_a_rolling_update(own_cluster, delay, allowed):
    host, client = own_cluster.nodes
    host.run("ip route del default")
    group = f'shutdown_delay = "{delay}"\nupdate {{\nmax_parallel = 1\nmin_healthy_time = "1s"\n}}'
    with running(Nomad, host) as nomad:
        options = {"masters": None, "key_file": own_cluster.new_key(), "contacts": host.address, "ipv6": "no"}
        host.start_vipd(**options, **nomad.options())
        client.start_vipd(**options)

        def deploy(version):
            nomad.run_job(job("web", ["vipd.vip=web:80"], 4, f"v{version}", starting=5, group=group, service=check()))
            nomad.wait_deployed("web", version)
            wait_until(lambda: [list(b.values()) for b in client.services().values()] == [[1] * 4],
                       "all are used", PATIENCE)
        deploy(0)
        [vip] = [key.split()[1] for key in client.services()]
        load = client.load(vip, connections=0, new=60, timeout=5)
        deploy(1)
        report = load.stop()
        print(f"shutdown_delay {delay}: {report['connections']['established']} connections, "
              f"{report['failures']['total']} failed")
        assert report["connections"]["established"] > 60 * 15
        assert report["failures"]["total"] <= allowed, report["failures"]
        assert {says(answer)["says"] for answer in client.ask(vip, 8)} == {"v1"}
