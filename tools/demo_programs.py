# SPDX-License-Identifier: GPL-2.0-or-later
"""The chapters of `tools/demo docker` and `tools/demo nomad`. tools/demo-story.py plays them."""
import contextlib
import textwrap
import time
from typing import Any

import postmortem
from cluster import VIPLOAD, says, wait_until
from programs import PATIENCE, Docker, Nomad, job

BRIDGE = "172.17.0.1"
# Of vipload. An emulator needs the time.
LOAD = {"connections": 0, "timeout": 10}
# Of a container without a VIP. If its client loses as much, the machine is overloaded.
DIRECT_PORT = 8080
COMPOSE_FILE = """name: shop
services:
  web:
    image: hello
    command: helloworld -listen :8080 -host shop -say-string {release} -linger 1000
    ports: ["{host}::8080"]
    labels: [vipd.vip=shop:8080]
"""


def bearable_rate(start_seconds: float) -> int:
    """New connections per second for a machine that needs this long to start a container. In an emulator, the full rate
    leaves Docker too little of the processor. The replacement takes longer there, and so still meets many clients."""
    return max(3, min(30, round(150 / start_seconds)))


class ProgramStory:
    def __init__(self, story: Any, programs: contextlib.ExitStack) -> None:
        self.story = story
        self.programs = programs

    def isolate(self) -> None:
        for node in self.story.cluster.nodes:
            node.run("ip route del default")

    def start_vipds(self, options: dict[Any, dict[str, Any]]) -> None:
        cluster = self.story.cluster
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=cluster.nodes[0].address)
        for node in cluster.nodes:
            node.start_vipd(**options.get(node, {}))
        cluster.wait_members(cluster.nodes, PATIENCE)
        self.story.claim(True, "vipd runs on all hosts, and they see each other")

    def wait_used(self, n: int) -> str:
        """Until every kernel has n backends with a weight. Returns the VIP."""
        nodes = self.story.cluster.nodes
        for node in nodes:
            wait_until(lambda: sum(w > 0 for b in node.services().values() for w in b.values()) == n,
                       f"{node.name} uses {n} backends", PATIENCE, 0.2)
        [vip] = nodes[0].services()
        return str(vip.split()[1])

    def claim_no_failure(self, load: Any) -> None:
        report = load.stop()
        made, failed = report["connections"]["established"], report["failures"]["total"]
        self.story.claim(made > 0 and failed == 0, f"{made} connections were made meanwhile, {failed or 'none'} failed")
        if failed:
            postmortem.save()


class DockerStory(ProgramStory):
    def start(self) -> None:
        self.story.chapter("Two hosts with Docker, and one without")
        self.isolate()
        hosts = self.story.cluster.nodes[:2]
        self.one, self.two = [self.programs.enter_context(Docker(n, dns=[BRIDGE])) for n in hosts]
        self.story.print("  vipd.conf:    docker = /var/run/docker.sock")
        self.story.print(f'  daemon.json:  "dns": ["{BRIDGE}"], where dnsmasq asks vipd for vip.internal')
        for docker in self.one, self.two:
            docker.node.spawn(f"dnsmasq-{docker.node.name}", [
                "dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--no-resolv", "--no-hosts",
                "--bind-interfaces", f"--listen-address={BRIDGE}", "--server=/vip.internal/127.0.0.61"])
        self.start_vipds({d.node: d.options() for d in (self.one, self.two)})
        self.story.claim("-P FORWARD DROP" in self.two.node.run("iptables -S FORWARD").stdout,
                         "Docker's rules are in place, and drop what they do not know")

    def serve(self, docker: Docker, name: str) -> None:
        port = f"{docker.node.address}::80"
        self.story.print(f"  {docker.node.name}# docker run -d --name {name} -p {port} -l vipd.vip=web:80 hello")
        docker.serve(name, "-p", port, "-l", "vipd.vip=web:80")

    def fetch(self, docker: Docker) -> None:
        self.story.print(f"  {docker.node.name}# docker run --rm hello wget -qO- http://web.vip.internal/")
        answer = docker.docker("run", "--rm", "hello", "busybox", "wget", "-qO-", "http://web.vip.internal/")
        self.story.print(f"      {answer}")
        self.story.claim(says(answer)["says"] == "web-1", f"a container on {docker.node.name} reaches it by name")

    def label(self) -> None:
        self.story.chapter("A container with a label")
        self.serve(self.one, "web-1")
        self.vip = self.wait_used(1)
        self.story.show(self.two.node, "vipctl", "vip", "web")
        self.fetch(self.two)
        self.fetch(self.one)

    def replace(self) -> None:
        self.story.chapter("It is replaced under load, and serves for one more second after SIGTERM")
        client, target = self.story.cluster.nodes[2], f"{self.one.node.address}:{DIRECT_PORT}"
        began = time.monotonic()
        self.one.serve("direct", "-p", f"{DIRECT_PORT}:80")
        rate = self.rate = bearable_rate(time.monotonic() - began)
        wait_until(lambda: not client.run([VIPLOAD, "--ask=1", target], check=False).returncode,
                   "the container without a VIP answers", PATIENCE, 0.5)
        load, direct = client.load(self.vip, new=rate, **LOAD), client.load(target, new=max(1, rate // 6), **LOAD)
        self.serve(self.two, "web-2")
        self.wait_used(2)
        self.story.print(f"  {self.one.node.name}# docker stop web-1")
        self.one.docker("stop", "web-1")
        self.serve(self.one, "web-3")
        self.wait_used(2)
        report = direct.stop()
        self.claim_no_failure(load)
        self.story.print(f"  For comparison: of {report['connections']['opened']} direct connections to a container "
                         f"that stays, {report['failures']['total'] or 'none'} failed.")
        self.story.show(self.two.node, "vipctl", "why", "web-3")

    def release(self, name: str) -> None:
        (self.one.dir / "compose.yaml").write_text(COMPOSE_FILE.format(host=self.one.node.address, release=name))

    def wait_answers(self, vip: str, release: str) -> None:
        client = self.story.cluster.nodes[2]
        wait_until(lambda: {says(a)["says"] for a in client.ask(vip, 4, timeout=10)} == {release},
                   f"only {release} answers", PATIENCE, 0.5)
        self.story.claim(True, f"{client.name} asks 4 times, and only {release} answers")

    def roll_out(self) -> None:
        self.story.chapter("A project of Compose gets a new release, under load")
        docker, client = self.one, self.story.cluster.nodes[2]
        docker.add_compose()
        self.release("v1")
        self.story.print(textwrap.indent((docker.dir / "compose.yaml").read_text(), " " * 6).rstrip())
        self.story.print(f"  {docker.node.name}# docker compose up -d")
        docker.run("env", "-C", docker.dir, "docker", "compose", "up", "-d")
        [vip] = wait_until(lambda: [v.split()[1] for v, weights in client.services().items()
                                    if v.endswith(":8080") and any(weights.values())], "shop has a backend", PATIENCE)
        self.wait_answers(vip, "v1")
        load = client.load(vip, new=self.rate, **LOAD)
        self.release("v2")
        self.story.print(f"  {docker.node.name}# sed -i s/v1/v2/ compose.yaml; vipctl rollout")
        said = docker.run("env", "-C", docker.dir, "vipctl", "rollout")
        self.story.print(textwrap.indent(said, " " * 6).rstrip())
        self.claim_no_failure(load)
        self.wait_answers(vip, "v2")
        self.story.tell_end()


class NomadStory(ProgramStory):
    GROUP = 'shutdown_delay = "1s"\nupdate {\nmax_parallel = 2\nmin_healthy_time = "5s"\n}'

    def start(self) -> None:
        self.story.chapter("Two hosts with Nomad, and one without")
        self.isolate()
        first, second, self.client, *_ = self.story.cluster.nodes
        self.nomad = self.programs.enter_context(Nomad(first))
        self.other = self.programs.enter_context(Nomad(second, server=self.nomad))
        self.nomad.wait_clients(2)
        self.story.print("  vipd.conf:  nomad = http://127.0.0.1:4646")
        self.start_vipds({n.node: n.options() for n in (self.nomad, self.other)})

    def deploy(self, version: int) -> None:
        self.story.print(f"  {self.nomad.node.name}# nomad job run web.nomad.hcl")
        spread = '\nspread { attribute = "${node.unique.name}" }'
        self.nomad.run_job(job("web", ["vipd.vip=web:80"], 4, f"version{version}", 3, group=self.GROUP + spread))
        self.nomad.wait_deployed("web", version)
        self.story.wait_known_listening(self.story.cluster.nodes, 4)
        self.vip = self.wait_used(4)

    def tag(self) -> None:
        self.story.chapter("A job with a tag")
        self.story.print('      tags = ["vipd.vip=web:80"]')
        self.deploy(0)
        self.story.show(self.client, "vipctl", "vip", "web")
        answers = {(a["host"], a["pid"]) for a in map(says, self.client.ask(self.vip, 12))}
        self.story.claim(len(answers) == 4, f"{self.client.name} asks 12 times, and all four instances answer")

    def update(self) -> None:
        self.story.chapter("A new version under load; each instance needs 3 s to listen")
        load = self.client.load(self.vip, new=60, **LOAD)
        self.deploy(1)
        self.claim_no_failure(load)

    def lose_a_host(self) -> None:
        lost = self.other.node
        self.story.chapter(f"{lost.name} is unplugged")

        def is_used() -> bool:
            return any(w and b.startswith(f"{lost.address}:")
                       for s in self.client.services().values() for b, w in s.items())
        self.story.claim(is_used(), "it has instances")
        when = self.story.cluster.cut(lost)
        wait_until(lambda: not is_used(), f"nothing more goes to {lost.name}", 15, 0.02)
        took = time.monotonic() - when
        self.story.claim(took < 2, f"after {took:.1f} s nothing more goes to it")
        self.nomad.wait(lambda: all(s["Address"] != lost.address for s in self.nomad.api("/v1/service/web")),
                        "it is gone")
        self.story.claim(True, f"Nomad lists its services for {time.monotonic() - when:.1f} s")
        self.story.tell_end()
