# SPDX-License-Identifier: GPL-2.0-or-later
"""Containers with labels, without the time that Docker needs: tests/standin/docker.py lists them, and
tests/standin/mirror.py answers at their ports."""
import hashlib
import json
import sys

from cluster import REPO, listening_ports, wait_until

FIRST_PORT, LAST_PORT = 20000, 20050


def start_mirror(node, last=LAST_PORT):
    mirror = node.spawn("mirror", [sys.executable, REPO / "tests/standin/mirror.py", str(FIRST_PORT), str(last)])
    wait_until(lambda: last in listening_ports(mirror.pid), "the containers' server listens")


class Containers:
    def __init__(self, node, name):
        self.node, self.socket, self.file = node, node.dir / f"{name}.sock", node.dir / f"{name}.json"
        self.run({})
        node.spawn(name, [sys.executable, REPO / "tests/standin/docker.py", self.socket, "1", self.file])
        wait_until(self.socket.exists, "the stand-in for Docker listens")

    def options(self):
        return {"docker": self.socket}

    def run(self, containers, at="0.0.0.0"):
        """Replaces all. `containers` is {name: labels}. Each gets the next port, which "PORT" in a label stands for.
        It is published at this address, or with None not at all."""
        answers = {"/_ping": "OK", "/containers/json": [], "/events": []}
        for port, (name, labels) in enumerate(containers.items(), FIRST_PORT):
            labels = {key: value.replace("PORT", str(port)) for key, value in labels.items()}
            id_ = hashlib.sha256(repr((name, labels, at)).encode()).hexdigest()
            answers["/containers/json"].append({"Id": id_, "Labels": labels, "State": "running", "Ports": [
                {"PrivatePort": port, "Type": "tcp", **({"IP": at, "PublicPort": port} if at else {})}]})
            answers[f"/containers/{id_}/json"] = {
                "Id": id_, "Name": f"/{name}", "Config": {"Labels": labels}, "HostConfig": {"NetworkMode": "bridge"},
                "State": {"Status": "running", "Running": True, "StartedAt": "2026-01-01T00:00:00Z"},
                "NetworkSettings": {"Networks": {"bridge": {"IPAddress": self.node.address}}}}
            answers["/events"] = [{"Type": "container", "Action": "start", "Actor": {"ID": id_}}]
        self._write(answers)

    def crash_all(self):
        answers = json.loads(self.file.read_text())
        for id_ in (container["Id"] for container in answers["/containers/json"]):
            details = answers[f"/containers/{id_[:12]}/json"] = answers[f"/containers/{id_}/json"]
            details["State"] |= {"Status": "exited", "Running": False, "ExitCode": 1}
            answers["/events"].append(
                {"Type": "container", "Action": "die", "Actor": {"ID": id_, "Attributes": {"exitCode": "1"}}})
        self._write(answers | {"/containers/json": []})

    def _write(self, answers):
        self.file.with_suffix(".new").write_text(json.dumps(answers))
        self.file.with_suffix(".new").rename(self.file)
