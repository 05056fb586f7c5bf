# SPDX-License-Identifier: GPL-2.0-or-later
"""A name belongs to one project of Compose. The containers have Compose's labels, so these need no Compose."""
import pytest
from cluster import wait_until
from programs import Docker
from releases import LAST_VIPD
from services import Services, new_boot, resolve
from tagged import backends, running, used, wait_used, wait_why, who_answers
from vipctl import text_on, vipctl_on

REFUSED = "project staging is refused, because project prod had this name"


def serve(docker, project, *labels, number=1):
    labels = [f"com.docker.compose.project={project}", "com.docker.compose.service=db", *(labels or ["vipd.vip=db:80"])]
    return docker.serve(f"{project}-{number}", "-p", "80", *(f"--label={label}" for label in labels), linger=1)


def problems(node):
    return {p["id"]: f"{p['text']} {p['evidence']}" for p in node.ask("/v1/status")["problems"]["list"]}


def wait_problem(node, name, words):
    def has_it():
        assert words in problems(node).get(name, ""), problems(node)
        return True
    wait_until(has_it, f"{node} has the problem {name}")
    assert text_on(node, "status").startswith("WARNING")


@pytest.mark.overlay(nodes=3)
def test_staging_never_answers_for_production(overlay):
    one, two, client = overlay.nodes
    with running(Docker, one) as first, running(Docker, two) as second:
        services = Services(overlay)
        services.start(one, **first.options())
        services.start(client)
        serve(first, "prod")
        wait_used(client, "db:80", 1)
        staging = serve(second, "staging")  # before its node knows anything
        services.start(two, **second.options())
        for node in overlay.nodes:
            wait_problem(node, "project-refused", REFUSED)
        assert who_answers(client, "db:80") == ["prod-1"]
        assert not [text for _, text in client.steps() if two.address in text], "staging has never been a backend"
        wait_why(client, "db", REFUSED)
        gate = vipctl_on(two, "wait", "--timeout=1s", staging, status=1)
        assert REFUSED in gate.stderr, gate
        [backend] = backends(client, "db:80")
        assert (backend["project"], backend["image"]) == ("prod", "hello")
        for command in ["vip", "db"], ["backends"]:
            assert "PROJECT IMAGE" in (text := text_on(client, *command)) and " prod hello" in text, text

        first.docker("rm", "-f", "prod-1")
        second.docker("stop", "staging-1")
        two.stop()
        new_boot(two)
        services.start(two, **second.options())
        second.docker("start", "staging-1")
        wait_problem(two, "project-refused", REFUSED)
        serve(second, "prod", number=2)
        wait_until(lambda: who_answers(client, "db:80") == ["prod-2"], "production is back, alone")


@pytest.mark.long
@pytest.mark.overlay(nodes=1)
def test_who_may_use_a_name_beside_a_project(overlay):
    [node] = overlay.nodes
    with running(Docker, node) as docker:
        Services(overlay).start(**docker.options())
        serve(docker, "prod")
        serve(docker, "prod", number=2)
        serve(docker, "canary", "vipd.vip=db:80", "vipd.project=prod")
        docker.serve("plain", "-p", "80", "-l", "vipd.vip=db:80")
        docker.serve("built", "-p", "80", "-l", "vipd.vip=db:80", "-l", "com.docker.compose.project=image",
                     "-l", "com.docker.compose.version=2")
        serve(docker, "sorry", "vipd.vip=db:80", "vipd.backup=yes")
        serve(docker, "metrics", "vipd.vip=db:9000:80")
        for project in "blue", "green":
            serve(docker, project, "traefik.http.routers.shop.rule=Host(`shop.example.com`)")
        serve(docker, "my_shop", "vipd.vip=db.my_shop:80")
        wait_used(node, "db:80", 5)
        assert len(backends(node, "db:80")) == 6
        wait_used(node, "db:9000", 1)
        wait_used(node, "db.my-shop:80", 1)
        wait_until(lambda: resolve(node, "db.my_shop.vip.internal"), "the name resolves as it was written")
        assert resolve(node, "db.my_shop.vip.internal") == resolve(node, "db.my-shop.vip.internal")
        assert [len(v["backends"]) for v in node.ask("/v1/table") if ".routes." in v["vip"]] == [2]
        assert not {"project-refused", "project-shared", "left-out"} & set(problems(node))

        docker.docker("rm", "-f", "prod-1", "prod-2", "plain", "built")
        serve(docker, "prod", number=3)  # the canary counts as a part of it
        wait_until(lambda: sorted(who_answers(node, "db:80")) == ["canary-1", "prod-3"], "production is recreated")
        docker.docker("rm", "-f", "prod-3", "canary-1")
        serve(docker, "moved")
        wait_until(lambda: who_answers(node, "db:80") == ["moved-1"], "another folder has taken over")


@pytest.mark.long
@pytest.mark.overlay(nodes=1)
def test_a_host_name_belongs_to_one_project(overlay):
    [node] = overlay.nodes
    with running(Docker, node) as docker:
        Services(overlay).start(**docker.options())
        for project in "prod", "staging":
            serve(docker, project, f"vipd.vip=web.{project}:80", f"vipd.host=shop.example.com,{project}.example.com")
            wait_used(node, f"web.{project}:80", 1)
        wait_problem(node, "project-refused", f"shop.example.com: {REFUSED}")
        state = (node.dir / "own-services").read_text
        wait_until(lambda: "routes external staging.example.com/\n" in state(), "staging keeps only its own host name")


@pytest.mark.skipif(not LAST_VIPD, reason="VIPD_OLD is not set")
@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_projects_that_share_a_name_at_the_upgrade_go_on(overlay):
    host, client = overlay.nodes
    with running(Docker, host) as docker:
        services = Services(overlay)
        services.start(host, program=LAST_VIPD, **docker.options())
        services.start(client, program=LAST_VIPD)
        serve(docker, "blue")
        serve(docker, "green")
        serve(docker, "stopped")
        docker.docker("stop", "stopped-1")
        wait_used(client, "db:80", 2)
        for _ in "upgrade", "restart":
            host.stop()
            services.start(host, **docker.options())
            wait_problem(host, "project-shared", "the projects blue and green share it")
            assert len(used(host, "db:80")) == len(used(client, "db:80")) == 2
        serve(docker, "staging")
        wait_why(client, "db", "project staging is refused")
        assert len(used(client, "db:80")) == 2
        docker.docker("start", "stopped-1")
        wait_used(client, "db:80", 3)


@pytest.mark.long
@pytest.mark.overlay(nodes=2)
def test_a_node_that_meets_nobody_offers_its_containers(overlay):
    node = overlay.nodes[0]
    with running(Docker, node) as docker:
        serve(docker, "prod")
        Services(overlay).start(node, **docker.options())
        wait_used(node, "db:80", 1)
