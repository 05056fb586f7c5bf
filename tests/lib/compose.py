# SPDX-License-Identifier: GPL-2.0-or-later
"""Projects of the real Docker Compose, beside a Docker of programs.py."""
import json
import subprocess
import time

import pytest
from cluster import Process, wait_until
from programs import Unavailable

IDLE = "trap exit TERM; busybox sleep 9999 & wait"


def sh(script):
    return ["busybox", "sh", "-c", script.replace("$", "$$")]


def hello(release):
    """It answers with its release. After SIGTERM it accepts nothing, so only a drain keeps clients from failing."""
    return f"helloworld -listen :8080 -host {release} -say-string x -linger 1"


def install(docker):
    """Gives Docker's host `docker compose` and `vipctl`. The scenario is skipped without Compose."""
    try:
        if "DOCKER_HOST" not in docker.env:
            docker.add_compose()
    except Unavailable as e:
        pytest.skip(str(e))


class Project:
    """A folder with a Compose file. The project has the folder's name."""

    def __init__(self, docker, name="shop"):
        install(docker)
        self.docker, self.name, self.dir = docker, name, docker.dir / name
        self.dir.mkdir()
        self.n_started = 0

    def offered(self, name, command, labels={}, **more):
        """A service with the VIP NAME:8080."""
        return {"image": "hello", "command": command, "ports": [f"{self.docker.node.address}::8080"],
                "labels": {"vipd.vip": f"{name}:8080", **labels}, **more}

    def write(self, services, **more):
        (self.dir / "compose.yaml").write_text(json.dumps({"services": services, **more}))

    def _command(self, script):
        return self.docker.inside("sh", "-c", f"cd {self.dir}; {script}")

    def shell(self, script, status=0):
        """Runs a script in the folder, and returns the CompletedProcess. It has `text`, which is all its output,
        and the seconds that it `took`."""
        began = time.monotonic()
        done = subprocess.run(self._command(script), text=True, capture_output=True, stdin=subprocess.DEVNULL,
                              timeout=600)
        done.text, done.took = done.stdout + done.stderr, time.monotonic() - began
        print(f"# {script}\n{done.text}(exit {done.returncode} after {done.took:.1f} s)", flush=True)
        assert status is None or done.returncode == status, done.text
        return done

    def up(self, words=""):
        return self.shell(f"docker compose --progress=quiet up -d {words}")

    def rollout(self, words="", status=0):
        return self.shell(f"vipctl rollout {words}", status)

    def start_rollout(self):
        """Returns the Process. Its signal(NAME) reaches vipctl alone."""
        self.n_started += 1
        pid = self.dir / f"pid-{self.n_started}"
        process = Process("rollout", self._command(f"echo $$ >{pid}; exec vipctl rollout"),
                          self.dir / f"rollout-{self.n_started}.log")
        self.docker.started.append(process)
        wait_until(lambda: pid.exists() and pid.read_text(), "the rollout has started")
        process.signal = lambda name: self.shell(f"kill -{name} {pid.read_text().strip()}", None)
        return process

    def containers(self, service=None):
        """{name: (id, state, command)}"""
        return {c["Names"][0][1:]: (c["Id"], c["State"], c["Command"])
                for c in self.docker.api("/containers/json?all=1")
                if c["Labels"].get("com.docker.compose.project") == self.name and
                service in (None, c["Labels"].get("com.docker.compose.service"))}

    def runs(self, service, release, count):
        """Whether the service has exactly so many containers, and all run a command that names the release."""
        rows = self.containers(service).values()
        return len(rows) == count and all(state == "running" and release in command for _, state, command in rows)
