# SPDX-License-Identifier: GPL-2.0-or-later
"""A pool and the real Traefik get the same drawn labels (tests/lib/traefik_drawn.py) and requests. The pool gives
Traefik's answer with its headers, and the server sees the same request. Or the pool refuses, and `vipctl why` says so.

Docker is a stand-in, because a thousand containers would take an hour. VIPD_SEED repeats a run, and VIPD_SETS is the
number of sets."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import random
import re
import time
import types
import urllib.parse

import pytest
from cluster import PATIENCE, wait_until
from containers_standin import Containers, start_mirror
from port import connect_in
from programs import Traefik
from tagged import running
from test_traefik_compared import ENTRY_POINTS, PORTS, TLS, start_pool
from traefik_drawn import R, S, Drawn, Request, draw

ROUND = 20  # sets that run together
SEEN_BY_SERVER = ["host", "x-real-ip", "x-secret", "x-forwarded-prefix", "x-forwarded-proto"]
SEEN_BY_CLIENT = re.compile(r"x-|access-control-|strict-|content-security|referrer-|permissions-|vary|location")


def plain(path):
    """Traefik decodes letters and merges slashes. The pool passes them on."""
    return re.sub("/+", "/", path.replace("%61", "a"))


def send(client, address, request):
    """Returns all that counts in an answer."""
    with contextlib.closing(http.client.HTTPConnection(request.host)) as connection:
        connection.sock = connect_in(client.netns, address, PATIENCE)
        if request.tls:
            connection.sock = TLS.wrap_socket(connection.sock, server_hostname=request.host)
        connection.request(request.method, request.path, headers={"Host": request.host, **request.headers})
        got = connection.getresponse()
        body = got.read()
    answer = {name: ",".join(got.headers.get_all(name)) for name in map(str.lower, got.headers)
              if SEEN_BY_CLIENT.match(name)}
    answer["vary"] = set(answer.get("vary", "").split(",")) - {"", "Accept-Encoding"}  # The pool compresses nothing.
    answer.setdefault("access-control-max-age", "0")  # Traefik's versions differ in that.
    if "location" in answer:
        answer["location"] = plain(urllib.parse.unquote(answer["location"]))
    if got.status == 200 and body:
        seen = json.loads(body)
        answer["server"] = [seen["port"], seen["method"], plain(seen["path"]),
                            sorted(h for h in seen["headers"] if h[0] in SEEN_BY_SERVER)]
    return types.SimpleNamespace(status=got.status, **answer)


def only_upgrades(request, answer):
    """The pool's redirect to HTTPS has the status 307, and no middleware's headers."""
    return answer.status // 100 == 3 and answer.location == plain(
        urllib.parse.unquote(request._replace(tls=True).url))


class Comparison:
    def __init__(self, client, node, of_pool, of_traefik):
        self.client, self.node, self.of_pool, self.of_traefik = client, node, of_pool, of_traefik
        self.n_requests = self.n_served = self.n_closed = 0

    def ask_pool(self, request):
        return send(self.client, (self.node.address, 443 if request.tls else 80), request)

    def ask_traefik(self, request):
        return send(self.client, (self.node.address, PORTS["websecure" if request.tls else "web"]), request)

    def difference(self, drawn, request, wanted):
        got = self.ask_pool(request)
        if got == wanted or (only_upgrades(request, got) and only_upgrades(request, wanted)):
            return None
        if got.status >= 400 and wanted.status >= 400:
            return None
        if got.status < 400:
            what = "ANOTHER ANSWER" if wanted.status < 400 else "SERVES WHAT TRAEFIK REFUSES"
        elif drawn.is_plain and ".." not in request.path:
            what = "the pool could serve this"
        elif self.node.vipctl("why", request.url, json=False).returncode == 0 and ".." not in request.path:
            what = "it is not served, but why says OK"
        else:
            return "closed"
        labels = "".join(f"\n    {n}: {k}={v}" for n, c in enumerate(drawn.containers) for k, v in c.items())
        return f"{what}: {request}\n  Traefik: {vars(wanted)}\n  pool:    {vars(got)}{labels}"

    def compare(self, sets, mistake=lambda text: text):
        """Returns the differences that stay. The pool gets the labels with the mistake."""
        last = f"last-{sets[0].name}-{time.monotonic_ns()}"
        containers = {f"{s.name}-{n}": labels for s in sets for n, labels in enumerate(s.containers)}
        containers[last] = {f"{R}{last}.rule": f"Host(`{last}`)", f"{S}{last}.loadbalancer.server.port": "PORT",
                            f"{R}{last}.middlewares": last, f"traefik.http.middlewares.{last}.addprefix.prefix": "/a"}
        self.of_traefik.run(containers)
        self.of_pool.run(json.loads(mistake(json.dumps(containers))))
        probe = Request(False, "GET", last, "/", {})
        wait_until(lambda: self.ask_traefik(probe).status == self.ask_pool(probe).status == 200, "both serve", 60, 0.1)
        with concurrent.futures.ThreadPoolExecutor(3) as threads:
            pairs = [(s, r) for s in sets for r in s.requests]
            cases = [(*p, wanted) for p, wanted in zip(pairs, threads.map(lambda p: self.ask_traefik(p[1]), pairs))]
            found = list(threads.map(lambda c: self.difference(*c), cases))
        # The pool takes new backends one by one, and may need another reload.
        deadline = time.monotonic() + PATIENCE
        for i, case in enumerate(cases):
            while found[i] not in (None, "closed") and time.monotonic() < deadline:
                time.sleep(0.2)
                found[i] = self.difference(*case)
        self.n_requests += len(cases)
        self.n_served += sum(wanted.status < 400 for *_, wanted in cases)
        self.n_closed += found.count("closed")
        return [text for text in found if text not in (None, "closed")]


@pytest.fixture
def comparison(own_cluster):
    node = own_cluster.nodes[0]
    node.run("ip route del default")
    start_mirror(node)
    of_pool, of_traefik = Containers(node, "pool"), Containers(node, "traefik")
    with running(Traefik, node, docker=of_traefik, entry_points=ENTRY_POINTS, file={}):
        start_pool(own_cluster, of_pool)
        yield Comparison(own_cluster.master, node, of_pool, of_traefik)


def draw_rounds(n_sets):
    seed = int(os.environ.get("VIPD_SEED") or random.randrange(1 << 31))
    print(f"VIPD_SEED={seed}")
    rng = random.Random(seed)
    return [[draw(rng, f"s{i:03}") for i in range(first, first + ROUND)] for first in range(0, n_sets, ROUND)]


@pytest.mark.long
def test_a_pool_answers_drawn_requests_as_traefik_does(comparison):
    for sets in draw_rounds(int(os.environ.get("VIPD_SETS", 500))):
        if differences := comparison.compare(sets):
            pytest.fail(f"{len(differences)} differences:\n" + "\n\n".join(differences[:8]), pytrace=False)
    print(f"Traefik serves or redirects {comparison.n_served} of {comparison.n_requests} requests. The pool refuses "
          f"{comparison.n_closed} of these, and says so.")
    assert comparison.n_served > comparison.n_requests / 5 and comparison.n_closed < comparison.n_served / 5


@pytest.mark.long
@pytest.mark.parametrize("right, wrong, finding", [
    ("Path(`", "PathPrefix(`", "SERVES WHAT TRAEFIK REFUSES"),
    (".basicauth.users", ".retry.attempts", "SERVES WHAT TRAEFIK REFUSES"),
    (".headers.customRequestHeaders.", ".headers.customResponseHeaders.", "ANOTHER ANSWER")])
def test_the_comparison_finds_a_planted_mistake(comparison, right, wrong, finding):
    """The pool misreads a label. The sets are drawn until enough of them have it."""
    def has_it(drawn: Drawn):
        return right in json.dumps(drawn.containers)
    sets = [s for together in draw_rounds(10000) for s in together if has_it(s)]
    assert any(text.startswith(finding) for first in range(0, 3 * ROUND, ROUND)
               for text in comparison.compare(sets[first:first + ROUND], lambda text: text.replace(right, wrong)))
