# SPDX-License-Identifier: GPL-2.0-or-later
"""docs/start/mesos.md, typed from its text on three machines with systemd. What it shows must be printed.

Master and agents are the stand-in's. The tasks are real, and so are their health checks."""
import json
import re
import shlex
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

from bare_hosts import FIRST_PAGE, Lan, bare_hosts
from cluster import REPO, wait_until
from namespace import inside
from reader import OUTAGE_PAGE, PATIENCE, Reader, section, steps

PAGE = "docs/start/mesos.md"


class Marathon:
    """As much of Marathon and its executors as the page uses: one application, with one task on each agent."""

    def __init__(self, lan, agents):
        self.lan, self.agents, self.app, self.ended = lan, agents, None, threading.Event()
        self.tasks, self.health = {}, {}  # by id: (machine, port), and the last result
        self.busy = threading.Lock()
        marathon = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
                if self.path == "/v2/apps":
                    marathon.create(json.loads(body))
                else:
                    assert self.path == f"/v2/apps{marathon.app['id']}/restart"
                    marathon.restart()
                self.send_response(200)
                self.end_headers()

        with inside(lan.master.netns):
            self.server = HTTPServer((lan.master.address, 8080), Handler)

    def __enter__(self):
        self.threads = [threading.Thread(target=run) for run in (self.server.serve_forever, self.watch)]
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *error):
        self.ended.set()
        self.server.shutdown()
        for thread in self.threads:
            thread.join()
        self.server.server_close()

    def create(self, app):
        assert app["instances"] == len(self.agents) and app["healthChecks"][0]["protocol"] == "MESOS_HTTP"
        self.app = app
        ports = [{key: port[key] for key in ("name", "protocol", "labels")} for port in app["portDefinitions"]]
        self.lan.control("app", id=app["id"], instances=0, ports=ports, listens=False, health_check=True)
        for agent in self.agents:
            self.launch(agent)

    def launch(self, agent):
        task = self.lan.control("task", app=self.app["id"], agent=agent.node.address)["id"]
        [port] = next(t["ports"] for t in self.lan.tasks() if t["id"] == task)
        command = shlex.quote(self.app["cmd"].replace("$", "$$"))
        agent.run(f"systemd-run -q -u task{port} -E PORT0={port} sh -c {command}")
        with self.busy:
            self.tasks[task] = agent, port
        wait_until(lambda: self.health.get(task), "the new task passes its check", PATIENCE)

    def restart(self):
        for task, (agent, port) in list(self.tasks.items()):
            self.launch(agent)
            with self.busy:
                del self.tasks[task]
            self.lan.control("end", task=task, state="TASK_KILLING")
            time.sleep(0.5)
            agent.run(f"systemctl stop task{port}")
            self.lan.control("end", task=task, state="TASK_KILLED")

    def watch(self):
        """As in Mesos, a failure counts only after the first pass."""
        while not self.ended.wait(1):
            with self.busy:
                for task, (agent, port) in self.tasks.items():
                    url = f"http://127.0.0.1:{port}{self.app['healthChecks'][0]['path']}"
                    passes = agent.node.run(["curl", "-fsm", "20", url], check=False).returncode == 0
                    if passes != self.health.get(task, False):
                        self.health[task] = passes
                        self.lan.control("health", task=task, healthy=passes)


def test_from_bare_agents_to_a_dead_one():
    with Lan(nodes=2) as lan, bare_hosts(lan, 3) as hosts, Marathon(lan, hosts[1:]):
        reader = Reader(hosts)
        lan.start_agents()
        for number in range(1, 6):
            reader.follow(PAGE, f"{number}. ")
        with lan.isolating(hosts[2].node, "cable"):
            reader.follow(PAGE, "6. ")
        for step in steps(section("README.md", "With Mesos")):
            assert reader.has_seen(step), step

        pools = "docs/outside/pools.md", "An internal pool"
        hosts[0].path("/root/internal.json").write_text(re.search("```json(.*?)```", section(*pools), re.S)[1])
        wait_until(lambda: hosts[0].run("vipctl status", check=False).stdout.startswith("OK\n"), "it is back", PATIENCE)
        reader.follow(*pools)

        lan.master_process.kill()
        reader.follow(OUTAGE_PAGE, "Mesos does not answer")


def test_both_first_pages_install_alike():
    plain, mesos = (list(steps((REPO / page).read_text()))[0] for page in (FIRST_PAGE, PAGE))
    assert plain == mesos
