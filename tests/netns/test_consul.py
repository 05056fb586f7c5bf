# SPDX-License-Identifier: GPL-2.0-or-later
"""Services from the real Consul."""
import contextlib
import signal
import time

import pytest
from cluster import HELLOWORLD, wait_until
from programs import Consul
from public import make_autocert, start_haproxy
from services import Services, new_boot
from tagged import (
    SlowServer,
    backends,
    nothing_leaves,
    pause,
    running,
    used,
    wait_health,
    wait_last_resort,
    wait_state,
    wait_used,
    wait_why,
)
from timing import unless_stalled, wait_in_time
from vipctl import text_on

WEB = ["vipd.vip=web:80"]


def start(overlay, consul, **more):
    services = Services(overlay)
    services.start(consul.node, **consul.options(), **more)
    services.start(*overlay.others(consul.node))
    return services


@pytest.mark.overlay(nodes=2)
def test_checks_weights_maintenance_and_tokens(overlay):
    host, client = overlay.nodes
    with running(Consul, host, acl=True) as consul:
        start(overlay, consul)
        consul.register("web", WEB, ID="web 1", Weights={"Passing": 5, "Warning": 2},
                        Check={"CheckID": "beat", "TTL": "1h"})
        consul.register("far", ["vipd.vip=far:80"], Address="10.9.0.2")
        wait_health(client, "web:80", "unhealthy")
        wait_why(client, "far", "its port is at 10.9.0.2, which is not vipd's node_address")
        for verb, weight in ("warn", 2), ("pass", 5):
            consul.api(f"/v1/agent/check/{verb}/beat", {})
            wait_until(lambda w=weight: [b.get("kernel_weight") for b in backends(client, "web:80")] == [w],
                       f"it {verb}s")
        for path in "/v1/agent/service/maintenance/web%201", "/v1/agent/maintenance":
            consul.api(f"{path}?enable=true", {})
            wait_used(client, "web:80", 0)
            assert "it is in maintenance" in text_on(client, "why", "web-1")
            consul.api(f"{path}?enable=false", {})
            wait_used(client, "web:80", 1)
        with nothing_leaves(client):
            # With the second one, Consul answers with empty lists.
            for token in "11111111-2222-3333-4444-555555555555", consul.new_token('key "x" { policy = "read" }'):
                consul.write_token(token)
                assert "Consul at http://127.0.0.1:8500 refuses the token" in wait_state(host, "refused")["summary"]
                consul.write_token(consul.good_token)
                wait_state(host, "ok")
        consul.api("/v1/agent/service/deregister/web%201", {})
        wait_until(lambda: not backends(client, "web:80"), "the service is gone")


@pytest.mark.long
@pytest.mark.overlay(nodes=3)
def test_restarts_remove_nothing(overlay):
    host, client, master = overlay.nodes
    with running(Consul, master) as server, running(Consul, host, server=server) as consul:
        services = start(overlay, consul, offer_all="yes")
        consul.register("web", [], Check={"TCP": f"{host.address}:8080", "Interval": "5s"})
        wait_used(client, "web:8080", 1)
        with nothing_leaves(client):
            server.stop(signal.SIGKILL)
            for number in signal.SIGINT, signal.SIGKILL, signal.SIGKILL:
                consul.stop(number)
                wait_state(host, "away")
                consul.start()
                wait_state(host, "ok")
                consul.wait(lambda: consul.api("/v1/agent/checks")["service:web"]["Status"] == "passing",
                            "it has checked")
            time.sleep(1)
        consul.register("late", [], port=8081)
        wait_used(client, "late:8081", 1)
        # Its ports stay the same, so a reboot does not end the offers.
        consul.stop(signal.SIGKILL)
        host.stop()
        new_boot(host)
        services.start(host, **consul.options(), offer_all="yes")
        wait_state(host, "away")
        wait_until(lambda: backends(host, "web:8080"), "the offer outlasts a reboot")


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_restart_is_no_failure_of_a_ttl(overlay):
    """Both leave the check critical, and without output."""
    host, client = overlay.nodes
    with running(Consul, host) as consul:
        start(overlay, consul)
        consul.register("web", WEB, Check={"CheckID": "beat", "TTL": "1h"})
        for unseen in False, True:
            consul.api("/v1/agent/check/pass/beat", {})
            wait_used(client, "web:80", 1)
            with nothing_leaves(client):
                host.send(signal.SIGSTOP if unseen else signal.SIGCONT)
                consul.stop(signal.SIGKILL)
                for state in consul.dir.glob("data/checks/state/*"):  # Consul stores none for a check from a file
                    state.unlink()
                consul.start()
                consul.wait(lambda: consul.api("/v1/agent/checks")["beat"]["Status"] == "critical", "it is back")
                host.send(signal.SIGCONT)
                time.sleep(4)
        for _ in range(5):
            consul.api("/v1/agent/check/pass/beat", {})
            wait_used(client, "web:80", 1)
            time.sleep(1.2)
            consul.api("/v1/agent/check/fail/beat", {})
            wait_until(lambda: backends(client, "web:80")[0]["health"] == "unhealthy", "a failure is not held", 20)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("kind", ["TTL", "HTTP", "script"])
def test_a_check_that_runs_out_of_time_in_a_pause_has_not_failed(overlay, kind):
    host, client = overlay.nodes
    with running(Consul, host, enable_script_checks=True) as consul, SlowServer(host) as server:
        start(overlay, consul)
        url, times = f"http://{host.address}:{server.PORT}/", {"Interval": "2s", "Timeout": "1s"}
        checks = {"TTL": {"TTL": "2s"}, "HTTP": {"HTTP": url, **times},
                  "script": {"Args": ["curl", "-s", url], **times}}
        consul.register("web", WEB, Check={"CheckID": "c", **checks[kind]})

        def passes():
            if kind == "TTL":
                consul.api("/v1/agent/check/pass/c", {})
            return consul.api("/v1/agent/checks")["c"]["Status"] == "passing"
        wait_until(lambda: passes() and used(client, "web:80"), "it is in use")
        with nothing_leaves(client):
            with server.holding_a_request() if kind != "TTL" else contextlib.nullcontext():
                pause(host, consul, 2.5)
                consul.wait(lambda: consul.api("/v1/agent/checks")["c"]["Status"] == "critical", "it has failed")
            time.sleep(1.2)
            wait_until(passes, "it passes again")
            time.sleep(1)
        server.answers.clear()
        if kind == "TTL":
            wait_used(client, "web:80", 0)
        else:
            with nothing_leaves(client):
                wait_last_resort(client, "web:80")


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("alone", [True, False])
def test_after_a_long_pause_an_expired_ttl_gives_way_to_an_equal(overlay, alone):
    host, client = overlay.nodes
    with running(Consul, host) as consul:
        start(overlay, consul)
        if not alone:
            consul.register("web", WEB, port=8081, ID="active")
        consul.register("web", WEB, Check={"CheckID": "c", "TTL": "4s", "Status": "passing"})
        wait_used(client, "web:80", 2 - alone)
        with nothing_leaves(client) if alone else contextlib.nullcontext():
            pause(host, consul, 5)
            wait_until(lambda: "no clear result" in text_on(client, "vip", "web:80"), "the TTL has expired")
            ports, looked = [b["port"] for b in used(client, "web:80")], time.monotonic()
        wait_used(client, "web:80", 1 - alone)
        with unless_stalled(at=looked):
            assert ports == [8080 if alone else 8081]


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("other", ["equal", "backup"])
@pytest.mark.parametrize("event", ["late answer", "start of vipd"])
def test_a_failure_that_could_be_none_moves_clients_to_equals_only(overlay, event, other):
    host, client = overlay.nodes
    with running(Consul, host) as consul, SlowServer(host) as server:
        services = start(overlay, consul)
        consul.register("web", WEB + ["vipd.backup=yes"] * (other == "backup"), port=8081, ID="other")
        consul.register("web", WEB, Check={"CheckID": "c", **(
            {"HTTP": f"http://{host.address}:{server.PORT}/", "Interval": "2s", "Timeout": "1s"}
            if event == "late answer" else {"TTL": "1h", "Status": "passing"})})

        def wait_ports(*ports):
            wait_until(lambda: [b["port"] for b in used(client, "web:80")] == list(ports), f"{ports} are used", 20)
        at_rest = (8080, 8081) if other == "equal" else (8080,)
        wait_ports(*at_rest)
        with nothing_leaves(client) if other == "backup" else contextlib.nullcontext():
            with server.holding_a_request() if event == "late answer" else contextlib.nullcontext():
                if event == "late answer":
                    pause(host, consul, 1.5)
                else:
                    host.stop()
                    consul.api("/v1/agent/check/fail/c", {})
                    services.start(host, **consul.options())
                wait_why(client, "web:80", "its health check has no clear result")
                wait_ports(8081 if other == "equal" else 8080)
            if event == "start of vipd":
                consul.api("/v1/agent/check/pass/c", {})
            wait_until(lambda: "no clear result" not in text_on(client, "vip", "web:80"), "it has passed")
            wait_ports(*at_rest)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
@pytest.mark.parametrize("hangs", [True, False])
def test_a_backup_takes_over_after_a_pause_only_if_the_hang_lasts(overlay, hangs):
    """The server accepts connections all the time. The time-out counts when the check has had time to run again."""
    host, client = overlay.nodes
    with running(Consul, host) as consul, SlowServer(host) as server:
        start(overlay, consul)
        url = f"http://localhost:{server.PORT}/"
        consul.register("web", WEB + ["vipd.backup=yes"], port=8081, ID="backup")
        consul.register("web", WEB, Check={"Interval": "15s", "Timeout": "1s", "Status": "passing", "HTTP": url})

        def ports():
            return [b["port"] for b in used(client, "web:80")]
        wait_until(lambda: ports() == [8080], "the main one is used")
        # Consul since 1.11 tells when the check runs again.
        patience = 3 + (16 if any("Interval" in c for c in consul.api("/v1/agent/checks").values()) else 40)
        with contextlib.nullcontext() if hangs else nothing_leaves(client):
            with server.holding_a_request():
                pause(host, consul, 1.5)
                wait_why(client, "web:80", "its health check has no clear result")
                if hangs:
                    wait_in_time(lambda: ports() == [8081], "the backup is used", patience)
            time.sleep(2 if hangs else 6)
            assert ports() == [8081 if hangs else 8080], "no check of the agent has passed"
            wait_until(lambda: "its health check" not in text_on(client, "why", "--all", "web:80"), "one has")
        wait_until(lambda: ports() == [8080], "the main one is used")


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_restart_is_no_failure_of_a_script_from_a_file(overlay):
    host, client = overlay.nodes
    down = host.dir / "down"
    service = {"name": "web", "port": 8080, "tags": WEB,
               "check": {"args": ["sh", "-c", f"test ! -e {down} || exit 2"], "interval": "4s"}}
    with running(Consul, host, enable_local_script_checks=True, service=service) as consul:
        start(overlay, consul)
        wait_used(client, "web:80", 1)
        with nothing_leaves(client):
            for _ in range(3):
                consul.stop(signal.SIGKILL)
                consul.start()
                consul.wait(lambda: consul.api("/v1/agent/checks")["service:web"]["Status"] == "passing", "it has run")
            time.sleep(4)
        down.touch()
        wait_until(lambda: not used(client, "web:80"), "a failure without output counts", 20)


@pytest.mark.long
def test_a_pool_serves_host_names_and_rules_of_traefik(own_cluster):
    (node, _), outside = own_cluster.nodes, own_cluster.master
    node.run("ip route del default")
    folder, file = node.dir / "ingress", node.dir / "pool.json"
    folder.mkdir()
    make_autocert(node, folder)
    with running(Consul, node) as consul:
        node.start_vipd(kernel="none", masters=None, key_file=own_cluster.new_key(), ingress_role="slave_public",
                        ingress_dir=folder, **consul.options())
        start_haproxy(node, folder)
        file.write_text('{"name": "web", "haproxyGroups": ["external", "traefik"], "haproxy": {"backends": [], '
                        '"frontends": [{"bindPort": 80, "protocol": "HTTP"}]}}')
        assert node.vipctl("pool", "create", str(file), json=False).returncode == 0
        rule = "traefik.http.routers.r.rule=Host(`shop.example.com`)"
        for port, name, tag in (8001, "shop", rule), (8002, "api", rule + " && PathPrefix(`/api`)"), (
                8003, "blog", "vipd.host=blog.example.com"):
            node.spawn(name, [HELLOWORLD, "-listen", f":{port}", "-say-string", name])
            consul.register(name, [tag], port)

        def answer(host, path):
            return outside.run(f"curl -s -H Host:{host}.example.com {node.address}{path}", check=False).stdout
        for host, path, name in ("shop", "/", "shop"), ("shop", "/api/cart", "api"), ("blog", "/api", "blog"):
            wait_until(lambda: answer(host, path).endswith(f"says {name}\n"), f"{name} answers at {host}{path}")
        said = node.vipctl("why", "--all", "http://shop.example.com/api/cart", json=False).stdout
        assert f"{node.address}:8002" in said
        consul.api("/v1/agent/service/deregister/api", {})
        wait_until(lambda: answer("shop", "/api").endswith("says shop\n"), "the path is gone")


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_check_that_fails_without_output_takes_a_backend_out(overlay):
    host, client = overlay.nodes
    with running(Consul, host, discard_check_output=True) as consul:
        start(overlay, consul)
        consul.register("web", WEB, Check={"TCP": f"{host.address}:8081", "Interval": "1s"})
        wait_used(client, "web:80", 1)
        overlay.close_ports(host, ports=[8081])
        wait_used(client, "web:80", 0)
        overlay.open_ports(host, ports=[8081])
        wait_used(client, "web:80", 1)
