# SPDX-License-Identifier: GPL-2.0-or-later
"""Services from the real Nomad, with ACLs. tests/kernel/test_nomad_traffic.py has those with connections."""
import signal
import subprocess
import time

import pytest
from cluster import wait_until
from programs import Nomad, check, job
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
    wait_withheld,
    who_answers,
)
from vipctl import text_on

WEB = ["vipd.vip=web:80"]


def start(overlay, nomad, **more):
    """vipd on all nodes; returns one without Nomad."""
    services = Services(overlay)
    for node in overlay.nodes:
        services.start(node, **(nomad.options() if node is nomad.node else {}), **more)
    return services, overlay.nodes[0 if nomad.node.number else 1]


def checked_job(name, tags, **more):
    """Its check asks port 8081, which the scenario opens and closes."""
    text = job(name, tags, service=check("probe"), **more)
    return text.replace('port "http" {}', 'port "http" {}\nport "probe" { static = 8081 }')


@pytest.mark.overlay(nodes=2)
def test_a_job_is_offered_while_it_is_healthy_and_whatever_nomad_does(overlay):
    host, client = overlay.nodes
    with running(Nomad, client, acl=True, client=False) as server, running(Nomad, host, server=server) as nomad:
        start(overlay, nomad)
        nomad.run_job(checked_job("shop", WEB + ["vipd.weight=2", "vipd.address=10.9.0.2"],
                                  group='shutdown_delay = "1s"'))
        [backend] = wait_used(client, "web:80", 1)
        [allocation] = nomad.allocations("shop")
        [registration] = nomad.api("/v1/service/shop")
        assert (backend["address"], backend["port"]) == (host.address, registration["Port"])
        assert backend["kernel_weight"] == 2
        for words in allocation["ID"], allocation["ID"][:8]:
            assert f"allocation {allocation['ID']} of job shop, owner nomad/default" in text_on(client, "why", words)
        assert "vipd.address is only for service files" in text_on(client, "why", "web")

        overlay.close_ports(host, ports=[8081])
        wait_used(client, "web:80", 0)
        wait_why(client, allocation["ID"], "its check fails: alive")
        overlay.open_ports(host, ports=[8081])
        wait_used(client, "web:80", 1)

        with nothing_leaves(client):
            nomad.write_token("11111111-2222-3333-4444-555555555555")
            assert "Nomad at http://127.0.0.1:4646 refuses the token" in wait_state(host, "refused")["summary"]
            assert "nomad: refused; 1 service of this node" in text_on(host, "status")
            assert "refuses the token" in text_on(host, "doctor")
            nomad.write_token(nomad.good_token)
            wait_state(host, "ok")
        nomad.api("/v1/job/shop", method="DELETE")
        wait_until(lambda: not backends(client, "web:80"), "the service is gone")


@pytest.mark.long
@pytest.mark.overlay(nodes=3)
def test_no_misleading_answer_removes_a_backend(overlay):
    client, host, master = overlay.nodes
    with running(Nomad, master, acl=True, client=False) as server, running(Nomad, host, server=server) as nomad:
        services, _ = start(overlay, nomad)
        # Without a policy for namespaces, the list of allocations is empty.
        weak_token = server.new_token('node { policy = "read" }')
        server.run_job(job("web", WEB, count=2, service=check()))
        server.run_job(job("plain", ["vipd.vip=plain:80"]))
        wait_used(client, "web:80", 2)
        wait_used(client, "plain:80", 1)

        def restart_vipd():
            host.stop()
            services.start(host, **nomad.options())

        with nothing_leaves(client):
            for number in signal.SIGINT, signal.SIGINT, signal.SIGKILL:
                nomad.stop(number)
                assert "does not answer" in wait_state(host, "away")["summary"]
                restart_vipd()
                wait_state(host, "away")
                nomad.start()
                wait_state(host, "ok")
            for number in signal.SIGINT, signal.SIGKILL:
                server.stop(number)
                assert "has no leader" in wait_state(host, "no leader")["summary"]
                server.start()
                wait_state(host, "ok")
            for token in "11111111-2222-3333-4444-555555555555", weak_token:
                nomad.write_token(token)
                restart_vipd()
                wait_state(host, "refused")
                time.sleep(2)
                nomad.write_token(nomad.good_token)
                wait_state(host, "ok")
            time.sleep(2)
        assert "Nomad at http://127.0.0.1:4646 is stopping" in host.log.read_text()
        assert len(used(client, "web:80")) == 2

        nomad.stop()
        new_boot(host)
        restart_vipd()
        wait_until(lambda: not backends(client, "web:80"), "a reboot ends the offers")


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_canaries_and_owners(overlay):
    host = overlay.nodes[0]
    with running(Nomad, host) as nomad:
        services, client = start(overlay, nomad)
        canary = {"count": 2, "group": 'update {\ncanary = 1\nmax_parallel = 2\nmin_healthy_time = "1s"\n}',
                  "service": 'canary_tags = ["vipd.vip=web-canary:80"]'}
        nomad.run_job(job("web", WEB, **canary))
        old = {b["port"] for b in wait_used(client, "web:80", 2)}
        nomad.wait_deployed("web", 0)
        nomad.run_job(job("shop", ["vipd.vip=other:80"]).replace('name     = "shop"', 'name = "front"'))
        wait_why(client, "shop", "of job shop, owner nomad/default")
        nomad.run_job(job("web", WEB, say="two", **canary))
        [new] = wait_used(client, "web-canary:80", 1)
        assert {b["port"] for b in backends(client, "web:80")} == old
        deployment = nomad.api("/v1/job/web/deployment")["ID"]
        nomad.wait(lambda: nomad.api(f"/v1/deployment/promote/{deployment}", {"DeploymentID": deployment, "All": True}),
                   "the canary is promoted")
        nomad.wait_deployed("web", 1)
        wait_until(lambda: not backends(client, "web-canary:80"), "the canary's VIP is gone")
        ports = {b["port"] for b in wait_used(client, "web:80", 2)}
        assert new["port"] in ports and not ports & old

        nomad.api("/v1/namespace/guest", {"Name": "guest"})
        services.write(client, "[db]\nvip = db:5432\nport = 8080\n")
        wait_used(client, "db:5432", 1)
        nomad.run_job(job("thief", ["vipd.vip=web:80", "vipd.vip=db:5432", "vipd.vip=mine:80"], namespace="guest"))
        wait_used(client, "mine:80", 1)
        assert {b["port"] for b in backends(client, "web:80")} == ports and len(backends(client, "db:5432")) == 1
        assert "web.vip.internal belongs to owner nomad/default" in text_on(client, "why", "web")
        assert "db.vip.internal belongs to a service file" in text_on(client, "why", "db")
        client.stop()
        services.start(client, allow="owner nomad/guest: db.vip.internal")
        wait_used(client, "db:5432", 2)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_more_allocations_than_blocking_queries(overlay):
    host = overlay.nodes[0]
    with running(Nomad, host) as nomad:
        _, client = start(overlay, nomad)
        nomad.run_job(job("web", WEB, count=55))
        wait_used(client, "web:80", 55)
        sockets = host.run("ss -Htnp state established dport = 4646").stdout
        assert 40 <= sockets.count('"vipd"') <= 48
        nomad.run_job(job("web", ["vipd.vip=other:80"], count=55, group="update { max_parallel = 55 }"))
        wait_used(client, "other:80", 55)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_tls_with_a_client_certificate(overlay):
    host = overlay.nodes[0]
    with running(Nomad, host) as nomad:
        nomad.run_job(job("web", WEB))
        nomad.wait(lambda: nomad.allocations("web"), "the job runs")
        for words in "ca create", "cert create -server", "cert create -cli":
            subprocess.run(nomad.inside("sh", "-c", f"cd {nomad.dir} && {nomad.program} tls {words}"), check=True)
        ca = nomad.dir / "nomad-agent-ca.pem"
        cert, key = [nomad.dir / f"global-cli-nomad{e}.pem" for e in ("", "-key")]
        nomad.stop()
        nomad.more["tls"] = {"http": True, "verify_https_client": True, "ca_file": str(ca),
                             "cert_file": f"{nomad.dir}/global-server-nomad.pem",
                             "key_file": f"{nomad.dir}/global-server-nomad-key.pem"}
        nomad.start()
        services = Services(overlay)
        services.start(host, nomad="https://127.0.0.1:4646", nomad_tls_ca=ca, nomad_tls_cert=cert, nomad_tls_key=key)
        wait_health(host, "web:80", "healthy")
        host.stop()
        services.start(host, nomad="https://127.0.0.1:4646", nomad_tls_cert=cert, nomad_tls_key=key)
        assert "certificate" in wait_state(host, "away")["summary"]


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_an_edited_check_removes_no_backend(overlay):
    host = overlay.nodes[0]
    with running(Nomad, host) as nomad:
        _, client = start(overlay, nomad)
        nomad.run_job(job("web", WEB, service=check()))
        wait_used(client, "web:80", 1)
        path = f"/v1/client/allocation/{nomad.allocations('web')[0]['ID']}/checks"
        with nothing_leaves(client):
            nomad.run_job(job("web", WEB, service=check().replace('"1s"', '"8s"')))
            for status in "pending", "success":
                nomad.wait(lambda s=status: [c["Status"] for c in nomad.api(path).values()] == [s], status)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_check_counts_for_a_service_with_the_name_of_its_task(overlay):
    host = overlay.nodes[0]
    with running(Nomad, host) as nomad:
        _, client = start(overlay, nomad)
        service = ('service {\nprovider = "nomad"\nname = "$${NOMAD_TASK_NAME}"\nport = "http"\n'
                   f'tags = ["vipd.vip=task:80"]\n{check("probe")}\n}}\n')
        nomad.run_job(checked_job("web", []).replace("resources {", service + "resources {"))
        wait_used(client, "task:80", 1)
        overlay.close_ports(host, ports=[8081])
        wait_used(client, "task:80", 0)
        wait_why(client, nomad.allocations("web")[0]["ID"], "its check fails: alive")


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_check_counts_for_a_renamed_service_and_for_two_that_share_it(overlay):
    host = overlay.nodes[0]
    with running(Nomad, host) as nomad:
        _, client = start(overlay, nomad)
        nomad.run_job(checked_job("web", WEB))
        wait_used(client, "web:80", 1)
        twin = f'service {{\nprovider = "nomad"\nport = "http"\ntags = ["vipd.vip=twin:80"]\n{check("probe")}\n}}'
        nomad.run_job(checked_job("web", WEB, group=twin).replace('name     = "web"', 'name = "renamed"'))
        wait_used(client, "twin:80", 1)
        [allocation] = nomad.allocations("web")
        assert [c["Service"] for c in nomad.api(f"/v1/client/allocation/{allocation['ID']}/checks").values()] == ["web"]
        for change, n_used in (overlay.close_ports, 0), (overlay.open_ports, 1):
            change(host, ports=[8081])
            wait_used(client, "web:80", n_used)
            wait_used(client, "twin:80", n_used)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_check_that_runs_out_of_time_in_a_pause_has_not_failed(overlay):
    host, client = overlay.nodes
    with running(Nomad, host) as nomad, SlowServer(host) as server:
        start(overlay, nomad)
        nomad.run_job(job("shop", WEB, service='check {\nname = "slow"\ntype = "http"\npath = "/"\nport = "probe"\n'
                          'interval = "2s"\ntimeout = "1s"\n}').replace(
            'port "http" {}', f'port "http" {{}}\nport "probe" {{ static = {server.PORT} }}'))
        wait_used(client, "web:80", 1)
        path = f"/v1/client/allocation/{nomad.allocations('shop')[0]['ID']}/checks"

        def wait_result(status):
            nomad.wait(lambda: [c["Status"] for c in nomad.api(path).values()] == [status], f"the check says {status}")
        with nothing_leaves(client):
            with server.holding_a_request():
                pause(host, nomad, 2.5)
                wait_result("failure")
            wait_result("success")
            time.sleep(1)
            server.answers.clear()
            wait_last_resort(client, "web:80")


class NomadWithOnePort(Nomad):
    """It gives each new allocation the port of the last one, which by default happens once in 12,000 times."""

    def config(self):
        config = super().config()
        config["client"].update(min_dynamic_port=20000, max_dynamic_port=20001, reserved={"reserved_ports": "20001"})
        return config


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_dynamic_port_that_closes_while_the_token_is_refused_is_no_backend(overlay):
    host, client = overlay.nodes
    with running(Nomad, client, acl=True, client=False) as server, \
            running(NomadWithOnePort, host, server=server) as nomad:
        services, _ = start(overlay, nomad)
        nomad.run_job(job("web", WEB, say="web"))
        wait_until(lambda: who_answers(client, "web:80") == ["web"], "the job serves", 120)
        with nothing_leaves(client):
            nomad.write_token("11111111-2222-3333-4444-555555555555")
            host.stop()  # its open queries would go on with the old token
            services.start(host, **nomad.options())
            wait_state(host, "refused")
        nomad.api("/v1/job/web", method="DELETE")
        nomad.run_job(job("other", ["vipd.vip=other:80"], say="other"))
        nomad.wait(lambda: "other" in host.run(f"curl -s http://{host.address}:20000/ || true").stdout, "it serves")
        wait_withheld(client, "web:80", "its port may be another service's")
        nomad.write_token(nomad.good_token)
        wait_until(lambda: who_answers(client, "other:80") == ["other"], "the new job is offered", 120)
