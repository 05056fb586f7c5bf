# SPDX-License-Identifier: GPL-2.0-or-later
"""Pools on a real HAProxy, with real tasks and clients: apply_pools.c does what vipd would do, and this file counts the
requests that fail meanwhile."""
import contextlib
import glob
import json
import pathlib
import re
import select
import shutil
import signal
import socket
import subprocess
import tempfile
import time

import pytest
from cluster import BUILD, REPO, Cluster, wait_until
from namespace import inside
from optional import needs
from public import ask_haproxy, make_autocert
from timing import in_time, unless_stalled

POOLS = REPO / "tests" / "golden" / "pools"


@pytest.fixture(scope="module")
def network():
    with Cluster(nodes=3) as c:
        yield c


class Ingress:
    """HAProxy on the first node, and who tells it what to do. Clients are on the master's node."""

    def __init__(self, cluster, folder):
        self.cluster, self.folder, self.node, self.haproxy = cluster, folder, cluster.nodes[0], None
        self.client = cluster.master
        with (folder / "driver.log").open("w") as log:
            self.driver = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{self.node.netns}", BUILD / "tests" / "netns" / "apply-pools", folder],
                text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)

    def ask(self, line):
        self.driver.stdin.write(line + "\n")
        self.driver.stdin.flush()
        return self.driver.stdout.readline().strip()

    def set_pool(self, pool):
        """A document, or the name of one in tests/golden/pools/."""
        file = self.folder / "pool.json"
        file.write_text(json.dumps(pool) if isinstance(pool, dict) else (POOLS / pool).read_text())
        self.driver.stdin.write(f"pool {file}\n")
        self.driver.stdin.flush()
        # The driver has read it when it answers.
        assert self.ask(f"check {file}") == "valid"

    def apply(self, without=(), reload=True, port="http"):
        """Hands over the tasks that run, without some; returns the outcome and how often it reloaded."""
        for t in self.cluster.tasks():
            if t["id"] not in without:
                self.driver.stdin.write(f"task {t['id']} {t['address']} {t['ports'][0]} {port}\n")
        outcome, reloaded, *more = self.ask("apply now" if reload else "apply").split(maxsplit=4)
        self.error = more[2] if len(more) > 2 else ""
        return outcome, int(reloaded.removeprefix("reloaded="))

    def start(self, under=()):
        """Returns when a worker answers. The socket alone says little: that of a killed HAProxy lives a moment longer."""
        (self.folder / "haproxy.sock").unlink(missing_ok=True)
        self.haproxy = self.node.spawn("haproxy", [*under, "haproxy", "-W", "-S", f"{self.folder}/master.sock,mode,600",
                                                   "-f", self.folder / "config"])
        self.haproxy.wait_listening(self.folder / "haproxy.sock")
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(30)
            s.connect(str(self.folder / "haproxy.sock"))
            s.sendall(b"show info\n")
            assert s.makefile().read()

    def only_the_newest_accepts(self):
        """Else an old worker could get a connection to port 80, and the newest would end with the next reload."""
        owners = re.findall(r"pid=(\d+)", self.node.run("ss -Hltnp sport = :80").stdout)
        return len(set(owners) - {str(self.haproxy.popen.pid)}) == 1

    def close(self):
        self.driver.stdin.close()
        self.driver.wait()
        print((self.folder / "driver.log").read_text())
        if self.haproxy:
            self.haproxy.kill()
        self.cluster.control("reset")
        self.cluster._register_agents()


@pytest.fixture
def ingress(network, tmp_path):
    i = Ingress(network, tmp_path)
    yield i
    i.close()


def pool(app="/web", **frontend):
    return {"name": "lb", "haproxy": {
        "frontends": [{"bindPort": 80, "linkBackend": {"defaultBackend": "web"}, **frontend}],
        "backends": [{"name": "web", "services": [{
            "marathon": {"serviceID": app}, "endpoint": {"portName": "http"}}]}]}}


def test_internal_lb(ingress):
    """The document of the guide, with two tasks: both answer in turn, and the statistics show both."""
    ingress.cluster.deploy("/my-app", instances=2)
    ingress.set_pool("internal-lb.json")
    assert ingress.apply(port="web") == ("absent", 0)
    ingress.start()
    address = ingress.node.address
    answers = ingress.client.ask(f"{address}:15000", 4)
    assert len(set(answers[:2])) == 2 and answers[:2] == answers[2:], answers
    page = ingress.client.run(["curl", "-s", f"http://{address}:15001/haproxy?stats;csv"]).stdout
    assert sum("service1-" in line and ",UP" in line for line in page.splitlines()) == 2, page
    assert ingress.client.run(["curl", "-sf", f"http://{address}:15001/_haproxy_health_check"])
    # Nothing is new.
    assert ingress.apply(port="web") == ("done", 0)


@pytest.mark.quick
def test_scale(ingress):
    """From 1 task to 20 and back to 3: no request fails, and a stream to a task that stays goes on."""
    cluster, target = ingress.cluster, f"{ingress.node.address}:80"
    cluster.deploy("/web")
    ingress.set_pool(pool())
    ingress.apply()
    ingress.start()
    stream = ingress.client.load(target, connections=0, streams=1, no_reconnect=True)
    load = ingress.client.load(target, connections=16, new=20)
    reloads = 0
    for n in (2, 5, 10, 20):
        cluster.scale("/web", n)
        outcome, reloaded = ingress.apply()
        assert outcome == "done", ingress.error
        reloads += reloaded
    assert len(set(ingress.client.ask(target, 200))) == 20
    gone = [t["id"] for t in cluster.tasks("/web")][3:]
    assert ingress.apply(without=gone) == ("done", 0)
    time.sleep(0.3)
    cluster.scale("/web", 3)
    assert len(set(ingress.client.ask(target, 40))) == 3
    report, streamed = load.stop(), stream.stop()
    assert report["failures"]["total"] == 0 and report["requests"]["answered"] > 1000, report
    assert streamed["failures"]["total"] == 0, streamed
    assert reloads <= 3  # 4 slots, 8, 16, 32


def test_blue_green(ingress):
    """Another application behind the same port: no reload, no failed request."""
    cluster, target = ingress.cluster, f"{ingress.node.address}:80"
    cluster.deploy("/blue", instances=2)
    cluster.deploy("/green", instances=2)
    ingress.set_pool(pool("/blue"))
    ingress.apply()
    ingress.start()
    load = ingress.client.load(target, connections=8)
    assert all("blue" in a for a in ingress.client.ask(target, 4))
    ingress.set_pool(pool("/green"))
    assert ingress.apply(reload=False) == ("done", 0)
    assert all("green" in a for a in ingress.client.ask(target, 4))
    report = load.stop()
    assert report["failures"]["total"] == 0 and report["requests"]["answered"] > 100, report


def test_another_structure(ingress):
    """It waits until a reload is allowed. Tasks are followed meanwhile."""
    cluster, address = ingress.cluster, ingress.node.address
    cluster.deploy("/web")
    ingress.set_pool(pool())
    ingress.apply()
    ingress.start()
    load = ingress.client.load(f"{address}:80", connections=8, new=50)
    ingress.set_pool(pool(miscStrs=["http-response set-header X-New yes"]))
    cluster.scale("/web", 2)
    assert ingress.apply(reload=False) == ("waits", 0)
    # The load's requests are balanced among these, so that some in a row can go to the same task.
    assert len(set(ingress.client.ask(f"{address}:80", 20))) == 2
    headers = ["curl", "-si", f"http://{address}/"]
    assert "x-new" not in ingress.client.run(headers).stdout
    assert ingress.apply() == ("done", 1)
    assert "x-new: yes" in ingress.client.run(headers).stdout
    assert len(set(ingress.client.ask(f"{address}:80", 20))) == 2
    report = load.stop()
    assert report["failures"]["total"] == 0, report


def test_haproxy_is_killed(ingress):
    """It serves the same tasks when it is back, without being told."""
    cluster, target = ingress.cluster, f"{ingress.node.address}:80"
    cluster.deploy("/web")
    ingress.set_pool(pool())
    ingress.apply()
    ingress.start()
    cluster.scale("/web", 3)
    assert ingress.apply() == ("done", 0)
    ingress.haproxy.kill()
    ingress.start()
    assert len(set(ingress.client.ask(target, 6))) == 3
    assert ingress.apply() == ("done", 0)


def test_task_dies_untold(ingress):
    """HAProxy asks another one while nobody tells it: no request fails."""
    cluster, target = ingress.cluster, f"{ingress.node.address}:80"
    tasks = cluster.deploy("/web", instances=3)
    ingress.set_pool(pool())
    ingress.apply()
    ingress.start()
    load = ingress.client.load(target, connections=8, new=50)
    time.sleep(0.5)
    cluster.kill_task(tasks[1])
    time.sleep(1)
    report = load.stop()
    assert report["failures"]["total"] == 0 and report["requests"]["answered"] > 500, report


def test_port_is_taken(ingress):
    """The error names pool and port, and what HAProxy serves already goes on."""
    cluster, address = ingress.cluster, ingress.node.address
    cluster.deploy("/web")
    ingress.set_pool(pool())
    ingress.apply()
    ingress.start()
    # Nobody can share HAProxy's port, although root may be in a container.
    share = ("import socket as s; a = s.socket(); a.setsockopt(s.SOL_SOCKET, s.SO_REUSEPORT, 1);"
             "a.bind(('0.0.0.0', 80)); a.listen()")
    assert "Address already in use" in ingress.node.run(["/usr/bin/python3", "-c", share], check=False).stderr
    other = ingress.node.spawn("other", ["/usr/bin/python3", "-m", "http.server", "81"])
    ingress.client.run(f"until curl -s {address}:81 >/dev/null; do sleep 0.05; done")
    load = ingress.client.load(f"{address}:80", connections=4, new=50)
    ingress.set_pool(pool(bindPort=81))
    assert ingress.apply() == ("failed", 0)
    assert ingress.error == ("pool lb: 0.0.0.0 port 81: Address already in use (user root); "
                             "stop that program, or give the pool another port")
    other.stop(signal.SIGKILL)
    report = load.stop()
    assert report["failures"]["total"] == 0, report
    assert ingress.apply() == ("done", 1)
    assert ingress.client.ask(f"{address}:81")


def test_only_haproxy_finds_the_mistake(ingress):
    file = ingress.folder / "bad.json"
    file.write_text(json.dumps(pool(miscStrs=["http-request fly"])))
    error = ingress.ask(f"check {file}")
    assert "pool-lb.cfg:" in error and "fly" in error


def test_no_reload_reads_a_file_that_has_become_private(ingress):
    with tempfile.NamedTemporaryFile() as file:
        page = pathlib.Path(file.name)
        page.write_text("public")
        page.chmod(0o644)
        lines = [f"http-request return status 200 content-type text/plain file {page}"]
        ingress.set_pool(pool(miscStrs=lines))
        ingress.apply()
        ingress.start()
        ingress.set_pool(pool(miscStrs=[*lines, "option forwardfor"]))
        page.chmod(0o600)
        page.write_text("private")
        assert "the user haproxy may not read" in ingress.ask("apply proven")
        assert ingress.client.run(["curl", "-s", f"http://{ingress.node.address}/"]).stdout == "public"


def test_sticky(ingress):
    """A client stays with its task, also when others come and go and HAProxy starts anew."""
    cluster, address = ingress.cluster, ingress.node.address
    cluster.deploy("/web", instances=3)
    document = pool()
    document["haproxy"]["backends"][0]["rewriteHttp"] = {"sticky": {}}
    ingress.set_pool(document)
    ingress.apply()
    ingress.start()
    jar = ingress.folder / "cookies"

    def ask():
        return ingress.client.run(["curl", "-s", "-c", jar, "-b", jar, f"http://{address}/"]).stdout
    first = ask()
    assert {ask() for _ in range(5)} == {first}
    cluster.scale("/web", 5)
    assert ingress.apply()[0] == "done"
    assert {ask() for _ in range(5)} == {first}
    ingress.haproxy.kill()
    ingress.start()
    assert {ask() for _ in range(5)} == {first}


# Asks for a host name until it is served, and prints when that was.
ASKER = """
import http.client, sys, time
while True:
    c = http.client.HTTPConnection(sys.argv[1], 80, timeout=5)
    c.request("GET", "/", headers={"Host": sys.argv[2]})
    if c.getresponse().status == 200:
        break
print(time.monotonic())
"""


def test_applications_keep_their_backends_while_files_cannot_be_written(ingress):
    """An application whose backend no file records would lose it to the next one that comes first in the alphabet."""
    cluster, config, owners = ingress.cluster, ingress.folder / "config", {}
    cluster.deploy("/web")
    [(address, port)] = [b.split(":") for b in cluster.backends("/web")]

    def publish(*apps):
        """Returns the outcome, and the applications that HAProxy has a route for."""
        for app in apps:
            ingress.driver.stdin.write(f'publish lb.@F/{app}:0 {address} {port} {{"routes":["{app}.org/"]}}\n')
        outcome = ingress.ask("apply now").split()[0]
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(30)
            s.connect(str(ingress.folder / "haproxy.sock"))
            s.sendall(f"show map {ingress.folder}/maps/lb.map\n".encode())
            routes = re.findall(r"(\w+)\.org/ (\S+)", s.makefile().read())
        for app, backend in routes:
            assert owners.setdefault(backend, app) == app, f"{backend} has gone from {owners[backend]} to {app}"
        return outcome, sorted(app for app, _ in routes)

    ingress.set_pool({"name": "lb", "haproxyGroups": ["external"], "haproxy": {"frontends": [{"bindPort": 80}]}})
    assert ingress.ask("apply").startswith("absent")
    ingress.start()
    assert publish("old") == ("done", ["old"])
    subprocess.run(["mount", "--bind", "-o", "ro", config, config], check=True)
    try:
        meanwhile = [publish("old", "b"), publish("old", "b", "a")]
    finally:
        subprocess.run(["umount", "--lazy", config], check=True)
    assert meanwhile == [("failed", ["old"])] * 2
    assert publish("old", "b", "a") == ("done", ["a", "b", "old"])


@pytest.mark.long
def test_one_more_of_a_thousand(ingress):
    """An application with a host name comes to 1,000 others without a reload, and in much less time. Then nothing is left
    to be done."""
    cluster = ingress.cluster
    cluster.deploy("/web")
    [(address, port)] = [b.split(":") for b in cluster.backends("/web")]

    def publish(n):
        for i in range(n):
            ingress.driver.stdin.write(f'publish lb.@F/app{i}:0 {address} {port} {{"routes":["h{i}.org/"]}}\n')
        ingress.driver.stdin.flush()

    def apply(n, how="apply some"):
        publish(n)
        time.sleep(0.2)  # the driver has read it all
        begin = time.monotonic()
        return ingress.ask(how).split(" us=")[0], begin

    ingress.set_pool({"name": "lb", "haproxyGroups": ["external"], "haproxy": {"frontends": [{"bindPort": 80}]}})
    assert apply(1000)[0] == "absent reloaded=0 commands=0"
    ingress.start()
    assert apply(1000)[0] == "done reloaded=0 commands=0"
    took = []
    for n in range(1001, 1006):
        asker = ingress.client.spawn(f"asker{n}", ["/usr/bin/python3", "-c", ASKER, ingress.node.address, f"h{n - 1}.org"])
        time.sleep(0.3)
        outcome, begin = apply(n)
        assert outcome == "done reloaded=0 commands=3"  # its address, its state, its host name
        asker.popen.wait(30)
        took.append(float(asker.output().split()[-1]) - begin)
    assert apply(n, "apply")[0] == "done reloaded=0 commands=0"
    begin = time.monotonic()
    ingress.node.run(["haproxy", "-c", "-f", ingress.folder / "config"])  # a part of each reload
    check = time.monotonic() - begin
    print(f"one more: {sorted(took)[2] * 1000:.1f} ms; to check the configuration: {check * 1000:.0f} ms")
    in_time(min(took), check / 5, "the fastest change takes a fifth of a check")


def test_lists_have_no_limit_of_words(ingress):
    """HAProxy reads 64 words of a line."""
    make_autocert(ingress.node, ingress.folder)
    for i in range(40):
        shutil.copy(ingress.folder / "autocert.pem", ingress.folder / f"{i}.pem")
    ingress.set_pool(pool(protocol="HTTPS", certificates=[f"$SECRETS/{i}.pem" for i in range(40)]))
    ingress.set_pool(pool(redirectToHttps={"except": [{"host": f"h{i}.org", "pathBeg": "/a"} for i in range(40)] + [{}]}))


@pytest.mark.long
def test_one_owner_reloads_all_the_time(ingress):
    """It holds a connection to each of HAProxy's processes. Its reloads wait, others' do not, and no connection ends."""
    cluster, address = ingress.cluster, ingress.node.address
    cluster.deploy("/web")
    host, port = min(cluster.backends("/web")).split(":")
    ingress.set_pool({**pool(), "haproxyGroups": ["external"]})
    ingress.apply()
    ingress.start()
    streams = []

    def publish(**ports):
        for app, own in ports.items():
            ingress.driver.stdin.write(f'publish lb.@F/{app}:0 {host} {port} {{"port":{own}}}\n')
        return ingress.apply()

    since = time.monotonic()
    for i in range(22):
        wait_until(ingress.only_the_newest_accepts, "the old workers have closed the port")
        out = ingress.folder / f"stream{i}"
        streams.append(ingress.client.spawn(out.name, ["curl", "-sN", "-o", out, f"http://{address}/stream"]))
        wait_until(out.exists, "the stream is open", interval=0.01)
        assert all(stream.running for stream in streams)
        with unless_stalled(since):
            assert publish(busy=10000 + i) == ("done", int(i < 20)), ingress.error
    with unless_stalled(since):
        assert publish(busy=10100, other=10200) == ("done", 1)
    assert all(stream.running for stream in streams)
    for stream in streams:
        stream.kill()


@pytest.mark.long
def test_quiet_connections_hold_up_a_change_for_an_hour_at_most(ingress):
    """Each of 60 old processes has three connections, but one has two. Then HAProxy's clock leaps."""
    needs("faketime")
    clock, ends = ingress.folder / "clock", []
    clock.write_text("+0\n")
    document = {**pool(protocol="TCP"), "haproxyGroups": ["external"]}
    document["haproxy"]["backends"][0].update(protocol="TCP", services=[
        {"endpoint": {"type": "ADDRESS", "address": "127.0.0.1", "port": 7000, "check": {"enabled": False}}}])
    ingress.set_pool(document)
    ingress.apply()
    ingress.start(["env", f"LD_PRELOAD={glob.glob('/usr/lib/*/faketime/libfaketimeMT.so.1')[0]}", "DONT_FAKE_MONOTONIC=1",
                   f"FAKETIME_TIMESTAMP_FILE={clock}", "FAKETIME_CACHE_DURATION=1"])

    def publish(port):
        ingress.driver.stdin.write(f'publish lb.@F/app{port}:0 127.0.0.1 7001 {{"port":{port}}}\n')
        return ingress.apply()

    def processes():
        with contextlib.suppress(ConnectionError):
            return ask_haproxy(ingress.folder / "master.sock", "show proc")
        return ""

    def ended():
        return [i for i, client in ends if select.select([client], [], [], 0)[0]]

    with contextlib.ExitStack() as sockets, inside(ingress.node.netns):
        server = sockets.enter_context(socket.create_server(("127.0.0.1", 7000)))
        server.settimeout(30)
        for i in range(60):
            wait_until(ingress.only_the_newest_accepts, "the old workers have closed the port")
            for _ in range(2 if i == 30 else 3):
                ends.append((i, sockets.enter_context(socket.create_connection(("127.0.0.1", 80), 30))))
                sockets.enter_context(server.accept()[0])
            assert publish(10000 + i) == ("done", 1), ingress.error
        wait_until(lambda: processes().count(" worker ") == 61, "the master answers again")
        assert publish(10060) == ("done", 0)
        assert ended() == []
        clock.write_text("+3700\n")
        wait_until(lambda: processes().count("0d01h") == 62, "an hour has passed for HAProxy")
        assert publish(10060) == ("done", 1), ingress.error
        wait_until(lambda: processes().count(" worker ") == 60, "59 old processes are left")
        assert ended() == [30, 30]
        assert "ended the 2 connections of process" in (ingress.folder / "driver.log").read_text()


SILENT = """
import contextlib, socket
with socket.create_server(("", 7000)) as server:
    while True:
        with server.accept()[0] as connection, contextlib.suppress(ConnectionError):  # a check resets
            print(connection.recv(1000)[:4].decode(), flush=True)
"""


def test_a_request_is_sent_three_times_at_most(ingress):
    """Its servers close the connection without an answer, as when the request crashes them."""
    out = ingress.folder / "requests"
    with out.open("w") as file:
        silent = ingress.node.spawn("silent", ["/usr/bin/python3", "-c", SILENT], stdout=file)
    wait_until(lambda: ":7000" in ingress.node.run(["ss", "-ltn"]).stdout, "it listens")
    document = pool()
    document["haproxy"]["backends"][0]["services"] = [
        {"endpoint": {"type": "ADDRESS", "address": f"127.0.0.{i}", "port": 7000}} for i in range(1, 6)]
    ingress.set_pool(document)
    ingress.apply()
    ingress.start()
    for method in "GET", "POST":
        ingress.client.run(["curl", "-s", "-X", method, f"http://{ingress.node.address}/"])
    silent.kill()
    assert out.read_text().split() == ["GET", "GET", "GET", "POST"]
