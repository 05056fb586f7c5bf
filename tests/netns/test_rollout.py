# SPDX-License-Identifier: GPL-2.0-or-later
"""`vipctl rollout` with the real Docker and Compose. tests/kernel/test_stock_rollout.py has the scenarios with
clients, and tests/unit/test_rollout.c the plans."""
import json
import time

import pytest
from cluster import wait_until
from compose import IDLE, Project, hello, sh
from programs import Docker
from services import Services
from tagged import PATIENCE, backends, running, used, wait_used, who_answers
from vipctl import text_on

pytestmark = [pytest.mark.overlay(nodes=2), pytest.mark.docker]
HEALTHY_WITH_FLAG = {"test": ["CMD", "busybox", "test", "-e", "/flags/ok"], "interval": "200ms", "start_period": "5m"}


@pytest.fixture
def shop(overlay):
    host, client = overlay.nodes
    with running(Docker, host) as docker:
        services = Services(overlay)
        services.start(host, **docker.options())
        services.start(client)
        project = Project(docker)
        project.client = client
        project.start_vipd = lambda: services.start(host, **docker.options())
        (project.dir / "flags").mkdir()
        yield project


def gated(shop, name, release):
    """A service that is healthy once the folder has the file flags/ok."""
    return shop.offered(name, hello(release), volumes=["./flags:/flags:ro"], healthcheck=HEALTHY_WITH_FLAG)


def states(shop, vip):
    return sorted(b["state"] for b in backends(shop.client, vip))


def wait_states(shop, vip, *wanted):
    def agrees():
        assert states(shop, vip) == sorted(wanted)
        return True
    wait_until(agrees, f"the client knows the backends of {vip}", PATIENCE)


def wait_output(process, words):
    wait_until(lambda: words in process.output() or not process.running, f"it says {words}", PATIENCE)
    assert words in process.output(), process.output()


def wait_end(process, status):
    assert process.popen.wait(PATIENCE) == status, process.output()
    print(process.output())


def begin_held(shop):
    """Begins a rollout from v1 to v2 in which api is ready, and web is not yet."""
    shop.write({name: shop.offered(name, hello("v1")) for name in ("api", "web")})
    shop.up()
    for name in "api", "web":
        wait_used(shop.docker.node, f"{name}:8080", 1)
    shop.write({"api": shop.offered("api", hello("v2")), "web": gated(shop, "web", "v2")})
    rollout = shop.start_rollout()
    wait_states(shop, "api:8080", "working", "held")
    return rollout


def answers(shop, vip):
    return [shop.client.run(f"curl -sm 5 http://{b['address']}:{b['port']}/").stdout.split(" host ")[1].split()[0]
            for b in used(shop.client, vip)]


def test_no_new_container_gets_a_client_before_all_are_ready(shop):
    rollout = begin_held(shop)
    assert answers(shop, "api:8080") == ["v1"]
    assert "api.vip.internal:8080 (tcp" in (text := text_on(shop.client, "vip", "api")) and ") is ok" in text, text
    shop.docker.node.stop()
    shop.start_vipd()
    time.sleep(1)
    assert states(shop, "api:8080") == ["held", "working"] and answers(shop, "api:8080") == ["v1"]
    (shop.dir / "flags" / "ok").touch()
    wait_end(rollout, 0)
    assert shop.runs("api", "v2", 1) and shop.runs("web", "v2", 1)
    wait_states(shop, "api:8080", "working")
    events = text_on(shop.docker.node, "events", "api:8080")
    assert "shop/api the release hello (" in events and ") has replaced hello (" in events, events
    before = shop.containers()
    assert shop.rollout().stdout == "Nothing has changed.\n"
    shop.up()
    assert shop.containers() == before


@pytest.mark.long
@pytest.mark.parametrize("script, cause", [
    ("echo no database >&2; exit 3", "shop-web-2 has ended with 3"),
    ("echo no database; exit 0", "shop-web-2 has ended with 0"),
    (f"{hello('v2')} & busybox sleep 5; echo no database; exit 4", "shop-web-2 has ended with 4"),
    (f"echo no database; {IDLE}", "after 60 s, shop-web-2 does not listen on its port. If it needs longer")])
def test_a_broken_release_is_refused(shop, script, cause):
    worker = {"image": "hello", "command": sh(IDLE)}
    shop.write({"api": shop.offered("api", hello("v1")), "web": shop.offered("web", hello("v1")), "worker": worker})
    shop.up()
    wait_used(shop.docker.node, "web:8080", 1)
    before = shop.containers()
    shop.write({"api": shop.offered("api", hello("v2")), "web": shop.offered("web", sh(script)),
                "worker": {**worker, "environment": {"RELEASE": "v2"}}})
    done = shop.rollout("--json", status=1)
    answer = json.loads(done.stdout)
    assert answer["error"].startswith(cause) and answer["log"].endswith("no database") and not answer["ok"], answer
    assert not answer["changed"]
    assert "  | no database\nThe old containers go on.\n" in done.stderr
    assert shop.containers() == before
    for vip in "api:8080", "web:8080":
        wait_states(shop, vip, "working")
    events = text_on(shop.docker.node, "events", "web")
    assert "is refused, and hello (" in events and "no database" not in events, events


@pytest.mark.long
def test_wrong_labels_and_an_unhealthy_container_are_refused_at_once(shop):
    shop.write({"web": shop.offered("web", hello("v1"))})
    shop.up()
    wait_used(shop.docker.node, "web:8080", 1)
    check = {"test": ["CMD", "busybox", "sh", "-c", "echo no disk; exit 1"], "interval": "200ms", "retries": 1}
    for change, words in (({"ports": []}, "web:8080: it does not publish that port"),
                          ({"healthcheck": check}, "is unhealthy\n  | health check: no disk"),
                          ({"restart": "always", "command": sh("busybox sleep 1; exit 1")}, "shop-web-2 has "),
                          ({"command": "no-such-program"}, "docker compose up has failed")):
        shop.write({"web": {**shop.offered("web", hello("v2")), **change}})
        done = shop.rollout(status=1)
        assert words in done.stderr and "after 60 s" not in done.stderr
        assert shop.runs("web", "v1", 1)


@pytest.mark.long
def test_ctrl_c_goes_back(shop):
    rollout = begin_held(shop)
    rollout.signal("INT")
    wait_end(rollout, 1)
    assert "vipctl: interrupted\nThe old containers go on." in rollout.output()
    assert shop.runs("api", "v1", 1) and shop.runs("web", "v1", 1)


@pytest.mark.long
@pytest.mark.parametrize("then", ["v1", "v2", "v3"])
def test_the_next_run_finds_its_way_after_a_kill(shop, then):
    rollout = begin_held(shop)
    if then != "v2":
        shop.write({name: shop.offered(name, hello(then)) for name in ("api", "web")})
    second = shop.start_rollout()
    wait_output(second, "Waiting for another rollout of shop.")
    rollout.signal("KILL")
    (shop.dir / "flags" / "ok").touch()
    wait_end(second, 0)
    assert shop.runs("api", then, 1) and shop.runs("web", then, 1)
    wait_states(shop, "api:8080", "working")


@pytest.mark.long
def test_a_hold_ends_by_itself(shop):
    begin_held(shop).signal("KILL")
    wait_used(shop.client, "api:8080", 2)


@pytest.mark.long
def test_a_drain_of_a_killed_run_ends_and_one_of_the_operator_stays(shop):
    shop.write({"web": shop.offered("web", hello("v1"), scale=3)})
    shop.up()
    node = shop.docker.node
    first, second, _ = (f"{b['address']}:{b['port']}" for b in wait_used(node, "web:8080", 3))
    shop.shell(f"vipctl drain {first}; curl -sf --unix-socket {node.socket} -X POST "
               f"'http://vipd/v1/drain?q={second}&by=rollout'")
    shop.rollout()
    assert [d["backend"] for d in node.ask("/v1/drains")] == [first]


@pytest.mark.long
def test_the_first_rollout_counts_and_one_service(shop):
    def write(release, **web):
        shop.write({"api": shop.offered("api", hello(release)),
                    "web": shop.offered("web", hello(release), depends_on=["api"], **web),
                    "once": {"image": "hello", "command": "busybox true"},
                    "debug": {"image": "hello", "command": sh(IDLE), "profiles": ["debug"]}})
    write("v1", scale=3)
    shop.rollout()
    assert shop.runs("web", "v1", 3) and not shop.containers("debug")
    write("v1", scale=2)
    assert "web: keep 2, start 0, remove 1\n" in shop.rollout().stdout
    shop.docker.docker("kill", min(shop.containers("web")))
    write("v2")
    shop.rollout("api")
    assert shop.runs("api", "v2", 1) and len(shop.containers("web")) == 2
    (shop.dir / "compose.yaml").rename(shop.dir / "other.yaml")
    (shop.dir / "more.env").write_text("COMPOSE_PROJECT_NAME=wrong\n")
    shop.rollout("-f other.yaml -p shop --profile debug --env-file more.env")
    assert shop.runs("web", "v2", 2) and shop.runs("debug", "sleep", 1)


@pytest.mark.long
def test_what_cannot_be_deployed_changes_nothing(shop):
    def write(image="hello", **more):
        shop.write({"web": {**shop.offered("web", hello("v2" if more else "v1"), volumes=["data:/data:ro"]),
                            "image": image, "pull_policy": "never"}}, **{"volumes": {"data": {}}, **more})
    write()
    shop.up()
    before = shop.containers()
    changed = {"labels": {"a": "b"}}
    for change, words in (({"volumes": {"data": changed}}, "the volume shop_data has changed"),
                          ({"networks": {"default": changed}}, "the network shop_default has changed"),
                          ({"image": "missing"}, "the image missing of web is missing")):
        write(**change)
        # Older versions of Compose notice no such change, and `up` leaves it alone, too.
        if "image" in change or "2.26" not in shop.shell("docker compose version").stdout:
            assert words in shop.rollout(status=1).stderr
    write(name="shop")
    plan = json.loads(shop.rollout("--dry-run --json").stdout)
    assert plan["changed"] and [(s["name"], s["action"]) for s in plan["services"]] == [("web", "start-first")]
    assert "docker talks to ssh://elsewhere" in shop.shell("DOCKER_HOST=ssh://elsewhere vipctl rollout", 2).stderr
    (shop.dir / "compose.yaml").write_text("services: [")
    assert "docker compose config has failed\n  | " in shop.rollout(status=2).stderr
    assert shop.containers() == before


@pytest.mark.long
def test_services_that_stop_first(shop):
    def write(release, command=None):
        fixed = {"ports": [f"{shop.docker.node.address}:8000:8080"]}
        shop.write({"db": {**shop.offered("db", command or hello(release)), **fixed},
                    "sidecar": {"image": "hello", "command": sh(IDLE), "network_mode": "service:db"},
                    "web": shop.offered("web", hello("v1"), depends_on={
                        "db": {"condition": "service_started", "restart": True}})})
    write("v1")
    shop.up()
    wait_used(shop.docker.node, "web:8080", 1)
    before = shop.containers()
    write("v2")
    done = shop.rollout()
    assert "db: stop first, before the verdict: it has a fixed port\n" in done.stdout
    assert not {row[0] for row in before.values()} & {row[0] for row in shop.containers().values()}
    assert shop.runs("sidecar", "sleep", 1) and shop.runs("web", "v1", 1)
    wait_states(shop, "db:8080", "working")
    assert who_answers(shop.client, "db:8080") == ["x"]
    write("v3", sh(IDLE))
    assert "Not undone: db" in shop.rollout(status=1).stderr


@pytest.mark.long
def test_a_second_run_does_not_call_a_broken_service_done(shop):
    check = {"test": ["CMD", "busybox", "false"], "interval": "200ms", "retries": 1}
    shop.write({"worker": {"image": "hello", "command": sh(IDLE), "healthcheck": check}})
    assert "Nothing is undone" in shop.rollout(status=1).stderr
    assert "shop-worker-1 is unhealthy\nThis host has what the file says" in shop.rollout(status=1).stderr


@pytest.mark.long
def test_an_old_container_gets_its_hook(shop):
    if "2.26" in shop.shell("docker compose version").stdout:
        pytest.skip("this Compose has no hooks")
    hook = {"command": sh("echo $WHO >/flags/stopped"), "environment": {"WHO": "a$$b"}}
    for release in "v1", "v2":
        shop.write({"web": shop.offered("web", hello(release), volumes=["./flags:/flags"], pre_stop=[hook],
                                        deploy={"update_config": {"order": "start-first"}})})
        shop.rollout()
    assert (shop.dir / "flags" / "stopped").read_text() == "a$b\n"


@pytest.mark.long
def test_an_image_that_one_service_builds_and_another_runs(shop):
    (shop.dir / "Dockerfile").write_text("FROM hello\nARG RELEASE\nENV RELEASE=$RELEASE\n")
    for release in "v1", "v2":
        image = f"127.0.0.1:1/app:{release}"  # no registry listens there
        shop.write({"web": {**shop.offered("web", hello(release)), "image": image,
                            "build": {"context": ".", "args": {"RELEASE": release}}},
                    "migrate": {"image": image, "command": "busybox true"}})
        assert "Running docker compose build web\n" in shop.shell("DOCKER_BUILDKIT=0 vipctl rollout").stdout
    assert [b["image"] for b in wait_used(shop.client, "web:8080", 1)] == [image]


def write_with_migration(shop, release, script, **more):
    database = f"trap 'echo stop >>/flags/log; exit' TERM; busybox sleep 9999 & wait # {release}"
    shop.write({"db": {"image": "hello", "command": sh(database), "volumes": ["./flags:/flags"]},
                "migrate": {"image": "hello", "command": sh(script), "volumes": ["./flags:/flags"],
                            "depends_on": ["db"], **more},
                "web": shop.offered("web", hello(release), depends_on={
                    "migrate": {"condition": "service_completed_successfully"}})})


@pytest.mark.long
def test_a_migration_that_was_left_running_keeps_its_database(shop):
    write_with_migration(shop, "v1", "until [ -e /flags/ok ]; do busybox sleep 0.1; done; echo done >>/flags/log")
    first = shop.start_rollout()
    wait_output(first, "Waiting: shop-migrate-1 has not ended yet")
    first.signal("INT")
    wait_end(first, 1)
    assert "Still running: shop-migrate-1." in first.output()
    write_with_migration(shop, "v2", "true")
    second = shop.start_rollout()
    wait_output(second, "Waiting for shop-migrate-1, which still runs.")
    (shop.dir / "flags" / "ok").touch()
    wait_end(second, 0)
    assert (shop.dir / "flags" / "log").read_text() == "done\nstop\n"
    assert shop.rollout().stdout == "Nothing has changed.\n"


@pytest.mark.long
def test_a_migration_that_keeps_restarting_ends_the_rollout(shop):
    write_with_migration(shop, "v1", "exit 1", restart="on-failure")
    assert "shop-migrate-1 has restarted 10 times" in shop.rollout(status=1).stderr
    write_with_migration(shop, "v1", "true", restart="on-failure")
    shop.rollout()


@pytest.mark.long
def test_a_program_that_keeps_crashing_inside_its_container_is_refused(shop):
    shop.write({"web": shop.offered("web", hello("v1"))})
    shop.up()
    wait_used(shop.docker.node, "web:8080", 1)
    loop = f"trap exit TERM; while :; do busybox timeout -s KILL 2 {hello('v2')}; busybox sleep 4; done"
    shop.write({"web": shop.offered("web", sh(loop))})
    assert "shop-web-2 does not serve" in shop.rollout(status=1).stderr
    assert shop.runs("web", "v1", 1)


@pytest.mark.long
def test_going_back_keeps_the_only_container_that_works(shop):
    shop.write({"api": shop.offered("api", hello("v1")), "web": shop.offered("web", sh(IDLE))})
    shop.up()
    wait_used(shop.docker.node, "api:8080", 1)
    shop.write({"api": shop.offered("api", sh("busybox sleep 3; exit 1")), "web": shop.offered("web", hello("v2"))})
    assert "The old containers go on. Not undone: web." in shop.rollout(status=1).stderr
    assert shop.runs("api", "v1", 1) and answers(shop, "web:8080") == ["v2"]


@pytest.mark.long
def test_a_service_that_would_lose_its_shared_name_is_refused(shop):
    def write(release, **labels):
        shop.write({"db": shop.offered("db", hello(release), labels, container_name="db")})
    write("v1")
    shop.docker.serve("other", "-p", "80", "-l", "vipd.vip=db:8080:80", "-l", "com.docker.compose.project=other")
    wait_used(shop.docker.node, "db:8080", 1)
    shop.docker.docker("stop", "-t", "0", "other")
    wait_used(shop.docker.node, "db:8080", 0)
    shop.up()
    wait_used(shop.docker.node, "db:8080", 1)
    shop.docker.docker("start", "other")
    wait_used(shop.docker.node, "db:8080", 2)
    write("v2")
    assert "would then lose db:8080 to the project other" in shop.rollout(status=1).stderr
    write("v2", **{"vipd.project": "other"})
    shop.rollout()


@pytest.mark.long
def test_a_job_that_fails_again_shows_only_its_last_run(shop):
    write_with_migration(shop, "v1", "echo column exists; exit 1")
    for _ in range(2):
        assert json.loads(shop.rollout("--json", status=1).stdout)["log"] == "column exists"
