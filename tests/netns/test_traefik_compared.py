# SPDX-License-Identifier: GPL-2.0-or-later
"""A pool and the real Traefik stand in front of the same containers, and get the same requests. The pool gives
Traefik's answer, or it publishes nothing and `vipctl why` says why. The labels are in tests/lib/traefik_sets.py."""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import re
import ssl
import time
import typing
import urllib.parse

import pytest
from cluster import PATIENCE, wait_until
from port import connect_in
from programs import Docker, Traefik
from public import make_autocert, start_haproxy
from tagged import running
from traefik_sets import COMMON, FILE, LAN_PORT, LENIENT, SETS, LabelSet, box, router

POOL = {"name": "edge", "haproxyGroups": ["traefik"], "haproxy": {"backends": [], "frontends": [
    {"bindPort": 80, "protocol": "HTTP"}, {"bindPort": 443, "protocol": "HTTPS"}]}}
PORTS = {"web": 7080, "websecure": 7443, "http": 7081, "https": 7444, "lan": LAN_PORT}  # Traefik's
ENTRY_POINTS = {name: {"address": f":{port}", **({"http": {"tls": {}}} if name in ("websecure", "https") else {})}
                for name, port in PORTS.items()}
ROUND = 45  # sets that run together. A node has room for about 100 containers with routers (SERVICES_TEXT_MAX).
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


class Request(typing.NamedTuple):
    labels: LabelSet
    tls: bool
    url: str
    header: str

    def __str__(self):
        return f"{self.url} {self.header}".strip()


class Answer(typing.NamedTuple):
    status: int  # 0: no answer in HTTP
    place: str = ""  # with 200 the container and its port; with a redirect the new scheme and host

    def __str__(self):
        return f"{self.status or 'closed'} {self.place}".strip()

    def equals(self, other):
        """All kinds of redirect count as one."""
        return self.place == other.place != ""


def side_by_side(function, *lists):
    with concurrent.futures.ThreadPoolExecutor(4) as threads:
        return list(threads.map(function, *lists))


def requests_of(labels):
    for text, (scheme, port) in itertools.product(labels.requests, [("http", "80"), ("https", "443")]):
        target, _, header = text.partition(" ")
        yield Request(labels, scheme == "https", f"{scheme}://{target.replace('PORT', port)}", header)


def send(client, address, request, agent="test"):
    """The host and the path go out as they are written."""
    host, path = re.fullmatch(r"\w+://([^/]+)(.*)", request.url).groups()
    headers = {"Host": host, "User-Agent": agent, **dict([request.header.split(":")] if request.header else [])}
    with contextlib.closing(http.client.HTTPConnection(host)) as connection:
        try:
            connection.sock = connect_in(client.netns, address, PATIENCE)
            if request.tls:
                connection.sock = TLS.wrap_socket(connection.sock, server_hostname=connection.host.rstrip("."))
            connection.request("GET", path, headers=headers)
            got = connection.getresponse()
            body = got.read().decode()
        except (ConnectionError, ssl.SSLError, http.client.HTTPException):
            return Answer(0)
    if got.status == 200:
        return Answer(200, body.partition(" says ")[2].strip() or "no container")
    to = urllib.parse.urlsplit(got.getheader("Location", ""))
    return Answer(got.status, to.netloc and f"{to.scheme}://{re.sub(r'[.]?(:443)?$', '', to.netloc.lower())}")


def names_cause(text, labels, taken_by):
    """Whether the text names a router that is left out, and a label that is the cause. If Traefik's router has no known
    cause, then another one of the set can close its host; and if the set has none, any label will do."""
    keys = [label.partition("=")[0].lower() for c in labels.containers.values() for label in c.labels]
    causes = {r: parts for r, parts in labels.causes.items() if r.lower() == taken_by.lower()}
    text = text.lower()
    return any(re.search(rf"router\W+{re.escape(name.lower())}(?![\w-])", text) and
               any(key in text for key in keys for part in parts if part in key)
               for name, parts in (causes or labels.causes or {taken_by: [""]}).items())


class Row(typing.NamedTuple):
    request: Request
    traefik: Answer
    router: str  # Traefik's
    pool: Answer
    ok: bool  # by `vipctl why`
    why: str

    def difference(self):
        if self.pool.equals(self.traefik):
            return "it is served, but why does not say OK" if self.pool.status == 200 and not self.ok else None
        if self.pool.status == 200 and self.traefik.status == 404 and self.request.labels.name in LENIENT:
            return None
        if self.request.labels.name == "canary" and self.request.header and self.pool.place == "canary-1:80":
            return None  # A condition closes nothing, so the testers get the live site.
        if self.pool.status == 200:
            return "ANOTHER BACKEND" if self.traefik.status == 200 else "SERVES WHAT TRAEFIK REFUSES"
        if self.pool.place:
            return "a redirect that Traefik does not give"
        if self.ok:
            return "it is not served, but why says OK"
        if re.search(r"/(\.|%2e){1,2}(/|%2f|$)", self.request.url, re.I) and "could lead past a router" in self.why:
            return None
        if self.traefik.status in (200, 401) and not names_cause(self.why, self.request.labels, self.router):
            return "why does not name the router and the label"
        return None


class Comparison:
    def __init__(self, client, docker, traefik):
        self.client, self.node, self.docker, self.traefik = client, docker.node, docker, traefik
        self.numbers = itertools.count()

    def start_container(self, name, container):
        ports = [*container.ports, *container.hidden]
        script = "".join(f"helloworld -listen :{p} -say-string {name}:{p} & " for p in ports) + "busybox sleep 9999"
        options = [*(f"--publish={p}" for p in container.ports), *(f"--expose={p}" for p in container.hidden),
                   *(f"--label={label}" for label in container.labels)]
        for copy in range(container.copies):
            self.docker.docker("run", "-d", f"--name={name}.{copy}", *options, "hello", "busybox", "sh", "-c", script)
            address = self.docker.api(f"/containers/{name}.{copy}/json")["NetworkSettings"]["IPAddress"]
            for place in [(address, port) for port in ports]:
                self.docker.wait(lambda p=place: connect_in(self.node.netns, p).close() is None, f"{name} listens")

    def start(self, sets):
        """Replaces all containers. Waits until both proxies serve one more that has started after all others."""
        if earlier := self.docker.docker("ps", "-aq").split():
            self.docker.docker("rm", "-f", *earlier)
        containers = {name: c for labels in sets for name, c in labels.containers.items()}
        side_by_side(self.start_container, containers, containers.values())
        last = LabelSet(f"last{next(self.numbers)}", box(*router(priority=9999)))
        [(name, container)] = last.containers.items()
        self.start_container(name, container)

        def both_serve(request):
            row = self.row(request, (self.ask_traefik(request), ""))
            assert row.pool.place == row.traefik.place == f"{name}:80", f"{row.traefik}, {row.pool}: {row.why}"
            return True
        for request in requests_of(last):
            wait_until(lambda r=request: both_serve(r), f"Traefik and the pool serve {request}", 120, 0.2)

    def ask_pool(self, request):
        return send(self.client, (self.node.address, 443 if request.tls else 80), request)

    def ask_traefik(self, request, agent="test"):
        return send(self.client, (self.node.address, PORTS[request.labels.names[request.tls]]), request, agent)

    def references(self, requests):
        """For each: Traefik's answer, and its router by the name that the labels give it."""
        agents = [f"test-{next(self.numbers)}" for _ in requests]
        answers = side_by_side(self.ask_traefik, requests, agents)
        routed = {agent for agent, answer in zip(agents, answers) if answer.status in (200, 401)}
        wait_until(lambda: routed <= self.traefik.routers().keys(), "Traefik has logged the requests")
        routers = self.traefik.routers()
        return [(answer, routers.get(agent, "").removesuffix("@docker").removeprefix(f"{r.labels.names[r.tls]}-"))
                for r, agent, answer in zip(requests, agents, answers)]

    def row(self, request, reference):
        answer = self.ask_pool(request)
        why = self.node.vipctl("why", "--all", request.url, json=False)
        return Row(request, *reference, answer, why.returncode == 0, " ".join(why.stdout.split()))

    def compare(self, sets):
        """The pool takes new backends one by one. So the rows count when two passes in a row give the same answers, and
        a difference counts if it stays."""
        self.start(sets)
        requests = [request for labels in sets for request in requests_of(labels)]
        references = self.references(requests)
        deadline, before = time.monotonic() + PATIENCE, None
        while True:
            late = time.monotonic() > deadline
            rows = side_by_side(self.row, requests, references)
            answers = [(row.pool, row.ok) for row in rows]
            if late or (answers == before and not any(row.difference() for row in rows)):
                break
            before = answers
            time.sleep(0.5)
        return rows


def table(rows):
    lines = []
    for labels, of_set in itertools.groupby(rows, lambda row: row.request.labels):
        lines += ["", *(f"{name} {list(c.ports)}: {'  '.join(c.labels)}" for name, c in labels.containers.items())]
        for row in of_set:
            lines.append(f"    {row.request!s:45} Traefik: {row.traefik!s:24} pool: {row.pool!s:24} "
                         f"{row.difference() or ''}")
            if "why" in (row.difference() or ""):
                lines.append(f"        why: {row.why}")
    return "\n".join(lines)


def is_served(rows):
    """Traefik serves something of the set, and the pool serves all of that."""
    served = [row for row in rows if row.traefik.status == 200]
    return bool(served) and all(row.pool.equals(row.traefik) for row in served)


def start_pool(cluster, docker):
    node = docker.node
    folder, file = node.dir / "ingress", node.dir / "pool.json"
    folder.mkdir()
    make_autocert(node, folder)
    node.start_vipd(kernel="none", ipv6="no", masters=None, key_file=cluster.new_key(), ingress_role="slave_public",
                    ingress_dir=folder, **docker.options())
    start_haproxy(node, folder)
    file.write_text(json.dumps(POOL))
    done = node.vipctl("pool", "create", str(file), json=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.long
def test_a_pool_answers_as_traefik_does_or_says_why_not(own_cluster):
    chosen = os.environ.get("VIPD_SETS")
    sets = [s for s in SETS if not chosen or s.name in chosen.split(",")]
    assert sets, f"VIPD_SETS={chosen} names no set"
    node = own_cluster.nodes[0]
    node.run("ip route del default")
    with running(Docker, node, **{"userland-proxy": False}) as docker, \
            running(Traefik, node, docker=docker, entry_points=ENTRY_POINTS, file=FILE) as traefik:
        start_pool(own_cluster, docker)
        comparison = Comparison(own_cluster.master, docker, traefik)
        others = [s for s in sets if not s.alone]
        rounds = [[s] for s in sets if s.alone] + [others[i:i + ROUND] for i in range(0, len(others), ROUND)]
        rows = [row for together in rounds for row in comparison.compare(together)]

    by_set = [[row for row in rows if row.request.labels is s] for s in sets]
    n_served = sum(map(is_served, by_set))
    n_common = sum(is_served(of_set) for s, of_set in zip(sets, by_set) if any(s is c for c in COMMON))
    n_by_traefik = sum(any(row.traefik.status == 200 for row in of_set) for of_set in by_set)
    opened = [row.request.labels.name for row in rows if row.pool.status == 200 != row.traefik.status]
    differences = [row for row in rows if row.difference()]
    counts = (f"The pool serves {n_common} of {len(COMMON)} common sets, and {n_served} of all {len(sets)}; Traefik "
              f"serves {n_by_traefik}. Of {len(rows)} requests "
              f"the pool serves {len(opened)} that Traefik refuses, in {sorted(set(opened))}; "
              f"{len(differences)} differ without a reason.")
    print(table(rows) if chosen else "", counts, sep="\n")
    if differences:
        pytest.fail(f"{counts}\n{table(differences)}", pytrace=False)
    assert chosen or (2 * n_common >= len(COMMON) and 2 * n_served >= n_by_traefik), counts
