# SPDX-License-Identifier: GPL-2.0-or-later
"""What `check = grpc` makes of a real server's answers. tests/kernel/test_grpc.py has the connections."""
import contextlib

import grpc_peer
import pytest
from cluster import HELLOWORLD, Process, wait_until
from services import Services

# For each port: what its health service does, the check, and a part of the log's line.
CASES = {
    9001: ("SERVING", "grpc", "healthy"),
    9002: ("SERVING", f"grpc:{grpc_peer.SERVICE}", "healthy"),
    9003: ("SERVING", "grpc:shop.Other", "does not know the service's name"),
    9004: ("NOT_SERVING", "grpc", "says NOT_SERVING"),
    9005: ("UNKNOWN", "grpc", "says UNKNOWN"),
    9006: ("UNIMPLEMENTED", "grpc", "lacks gRPC's health service"),
    9007: ("RESOURCE_EXHAUSTED", "grpc", "gRPC's error 8"),
    9008: ("garbage", "grpc", "is not that of gRPC's health service"),
    9009: ("HTTP/1.1", "grpc", "does not answer in gRPC"),
    9010: ("closed", "grpc", "Connection refused"),
}


@pytest.mark.parametrize("ports", [pytest.param([9002, 9004], marks=pytest.mark.quick), CASES.keys() - {9002, 9004}])
@pytest.mark.overlay(nodes=1)
def test_only_serving_passes(overlay, ports):
    [node], services = overlay.nodes, Services(overlay)
    services.start()
    with contextlib.ExitStack() as stack:
        for port in ports:
            health = CASES[port][0]
            file = node.dir / f"health{port}"
            file.write_text(health)
            command = {"HTTP/1.1": [HELLOWORLD, "-listen", f":{port}"], "closed": ["true"]}.get(
                health, [*grpc_peer.COMMAND, "serve", port, file])
            stack.callback(Process("server", command, node.dir / "server.log", node.netns).kill)
        for port in ports:  # or else the log would keep "Connection refused" for 10 s
            health, check, _ = CASES[port]
            wait_until(lambda h=health, p=port: h == "closed" or node.run(f"ss -Hltn sport = {p}").stdout, "it listens")
            services.write(node, f"[s{port}]\nvip = s{port}:{port}\ncheck = {check}\n", f"s{port}")
        for port in ports:
            def is_judged(port=port):
                lines = [x for x in node.log.read_text().splitlines() if f"service s{port}: " in x]
                assert CASES[port][2] in lines[-1] and ("unhealthy" in lines[-1]) == (CASES[port][2] != "healthy")
                return True
            wait_until(is_judged, f"the check of {CASES[port]} has its result")
