# SPDX-License-Identifier: GPL-2.0-or-later
"""Sites with `vipctl expose --sticky`, on two public nodes."""
import contextlib
import time

import pytest
from cluster import REPO, VIPD, Cluster, listening_ports, wait_until
from public import ask_haproxy, reloads
from sites import SHOP, Sites
from timing import unless_stalled

PORTS = 3001, 3002


@contextlib.contextmanager
def started(second=VIPD):
    """The VIPs chat:80 and api:80 have two servers each. `second` is the vipd of the second public node."""
    with Cluster(nodes=3) as cluster:
        sites = Sites(cluster).start()
        sites.second = sites.add_public(cluster.nodes[2], second)
        for name, offset, options in ("chat", 0, "affinity = client\n"), ("api", 10, ""):
            for port in (p + offset for p in PORTS):
                app = sites.apps[str(port)] = sites.private.spawn(f"app-{port}", [
                    "/usr/bin/python3", REPO / "tests/standin/site_server.py", port, sites.private.address, port])
                wait_until(lambda app=app, port=port: port in listening_ports(app.pid), "the server listens")
                (sites.private.dir / f"offers/{port}.conf").write_text(
                    f"[{name}{port}]\nvip = {name}:80\nport = {port}\n{options}")
        wait_until(lambda: [v["usable"] for v in sites.private.api("/v1/table")] == [2, 2], "the VIPs have servers")
        yield sites


def visit(sites, visitor, path, at):
    """Returns the servers that a visitor gets for GETs, and for POSTs, which take the inner hop."""
    jar = sites.cluster.dir / visitor
    return {sites.seen(path, "-b", jar, "-c", jar, *method, at=at)["app"] for method in ([], [], ["-d", "x"], [])}


def upgrade(sites, at, cookie=""):
    with sites.connect(at=at) as connection:
        connection.sendall(f"GET /ws HTTP/1.1\r\nHost: {SHOP}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                           f"Sec-WebSocket-Key: {22 * 'A'}==\r\nCookie: {cookie}\r\n\r\n".encode())
        status, *lines = connection.recv(999).decode().lower().splitlines()
    assert " 101 " in status
    return dict(line.split(": ") for line in lines if line)


@pytest.mark.quick
def test_a_visitor_stays_with_one_server():
    def servers():
        found = [set(), set(), set(), set()]
        for at in nodes:
            for seen, (visitor, path) in zip(found, [("ann", "/"), ("bob", "/"), ("ann", "/api"), ("bob", "/api")]):
                seen |= visit(sites, visitor, path, at)
        return found

    with started() as sites:
        nodes = sites.public, sites.second.public
        assert "affinity of chat:80 does not apply" in sites.expose("chat:80", SHOP)
        assert "expose the site with --sticky" in sites.vipctl("why", f"https://{SHOP}/")
        wait_until(lambda: len(visit(sites, "ann", "/", sites.public)) == 2, "a visitor gets both servers")
        said = sites.expose("chat:80", SHOP, "--sticky") + sites.expose("api:80", f"{SHOP}/api", "--sticky")
        assert "warning" not in said and "affinity" not in sites.vipctl("why", f"https://{SHOP}/")
        first = servers()
        assert [len(seen) for seen in first] == [1] * 4 and first[0] != first[1] and first[2] != first[3]

        opened = upgrade(sites, sites.public)
        cookie, *attributes = opened["set-cookie"].split("; ")
        assert {"httponly", "secure"} <= set(attributes)
        assert {upgrade(sites, at, cookie)["x-app"] for at in nodes * 2} == {opened["x-app"]}

        before = reloads(sites.folder)
        sites.expose("api:80", "other.example.com")
        assert reloads(sites.folder) > before and servers() == first

        [anns], [bobs] = first[:2]
        sites.vipctl("drain", f"{sites.private.address}:{anns}")
        wait_until(lambda: visit(sites, "ann", "/", sites.public) == {bobs}, "the visitor leaves a drained server")
        sites.vipctl("undrain", f"{sites.private.address}:{anns}")
        wait_until(lambda: sites.seen("/")["app"] == anns, "the server is back")
        assert visit(sites, "ann", "/", sites.public) == {bobs}
        sites.apps[bobs].kill()
        assert visit(sites, "ann", "/", sites.public) == {anns}


def check_pause():
    """Only the overlay loses the host, so that no request has to wait for it."""
    def states():
        rows = [line.split() for line in ask_haproxy(sites.folder / "haproxy.sock", "show servers state").splitlines()]
        return {int(row[6]) for row in rows if row[4:5] == [paused.address]}

    with Cluster(nodes=3) as cluster:
        sites, paused = Sites(cluster).start(), cluster.nodes[2]
        paused.start_vipd(**sites._options(paused))
        cluster.wait_members(cluster.nodes)
        for n in sites.private, paused:
            n.spawn(f"app-{n.name}", ["/usr/bin/python3", REPO / "tests/standin/site_server.py", n.name, n.address, 80])
            (n.dir / "offers/chat.conf").write_text("[chat]\nvip = chat:80\n")
        wait_until(lambda: [v["usable"] for v in sites.public.api("/v1/table")] == [2], "the VIP has servers")
        sites.expose("chat:80", SHOP, "--sticky")
        opened = wait_until(lambda: (o := upgrade(sites, sites.public))["x-app"] == paused.name and o, "it gets there")
        cookie, since = opened["set-cookie"].split("; ")[0], time.monotonic()
        with cluster.isolating(paused, "gossip"):
            wait_until(lambda: states() != {0}, "HAProxy knows of the silence", interval=0.02)
            with unless_stalled(since):
                assert upgrade(sites, sites.public, cookie)["x-app"] == paused.name
            assert {upgrade(sites, sites.public)["x-app"] for _ in range(4)} == {sites.private.name}
            wait_until(lambda: upgrade(sites, sites.public, cookie)["x-app"] == sites.private.name, "the server is out")


def test_a_visitor_stays_until_the_server_is_out():
    check_pause()
