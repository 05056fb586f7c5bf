# SPDX-License-Identifier: GPL-2.0-or-later
"""One list of problems, for the whole cluster. Those of the kernel are in tests/kernel/test_problems.py."""
import json
import os
import sys
import time

import pytest
from browser import CHROMIUM, Browser
from cluster import HELLOWORLD, wait_until
from problems import ids, listed, samples, wait_shown, wait_told

BROKEN = "[web]\nno such key\n"
HOLDER = """
import signal, socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM if sys.argv[2] == "53" else socket.SOCK_STREAM)
s.bind((sys.argv[1], int(sys.argv[2])))
if s.type == socket.SOCK_STREAM:
    s.listen()
print("bound", flush=True)
signal.pause()
"""
POOL = {"name": "edge", "haproxy": {"backends": [], "frontends": [{"bindPort": 80, "protocol": "HTTP"}]}}
ON_PAGE = "[...document.querySelectorAll('[data-problem]')].map(e => e.dataset.problem)"


def prepare(cluster):
    cluster.vipd_options.update(key_file=cluster.new_key(), contacts=cluster.master.address, masters=None, ipv6="no",
                                kernel="none", offers_dir="")


def start(node, **options):
    (node.dir / "services").mkdir(exist_ok=True)
    node.start_vipd(services_dir=node.dir / "services", **options)


def offer(node, name, text):
    (node.dir / "services").mkdir(exist_ok=True)
    (node.dir / "services" / f"{name}.conf").write_text(text)


def hold(node, address, port):
    holder = node.spawn(f"holder-{node.name}-{port}", [sys.executable, "-c", HOLDER, address, port])
    wait_until(lambda: "bound" in holder.output(), "the port is taken")


def serve(node):
    node.spawn(f"server-{node.name}", [HELLOWORLD, "-listen", ":8080", "-say-string", "x"])


def wait_summary(node, wanted):
    def says():
        assert wanted in node.status()["cluster"]["summary"]
        return True
    wait_until(says, f"{node.name} says: {wanted}")


def wait_page(directory, node):
    """Until the page has this node's problems and those of the others, each as often as the lists have it."""
    directory.mkdir()
    with Browser(directory, node.netns) as b:
        b.open("http://127.0.0.1:62080/")

        def agrees():
            status = node.status()
            problems = status["problems"]["list"] + status["cluster"]["problems"]
            assert sorted(b.run(ON_PAGE)) == sorted(p["id"] for p in problems)
            text = b.run("document.body.textContent")
            assert [p["id"] for p in problems if p["text"] not in text or p["fix"] not in text] == []
            return True
        wait_until(agrees, f"the page of {node.name} agrees", 60, 0.3)


@pytest.mark.skipif(not CHROMIUM, reason="no chromium: tools/deps page")
@pytest.mark.cluster(nodes=4)
def test_all_places_agree_about_many_kinds(cluster, tmp_path):
    prepare(cluster)
    observer, (sick, flushed, stopped, dead) = cluster.master, cluster.nodes
    for node in sick, flushed:
        serve(node)
        offer(node, "db", "[db]\nvip = db:5432\nport = 8080\nprimary = yes\ncheck = /bin/true\n")
        offer(node, "half", f"[half]\nvip = half:80\nport = {8080 if node is sick else 9}\nhost = shop.example.com\n")
    offer(sick, "gone", "[gone]\nvip = gone:80\nport = 9\n")
    offer(sick, "broken", BROKEN)
    (sick.dir / "members").write_bytes(b"\0" * 100)
    (sick.dir / "documents.new").mkdir()
    hold(sick, "127.0.0.61", 53)
    hold(flushed, "127.0.0.1", 62080)
    (sick.dir / "no-haproxy").mkdir()
    start(sick, docker=sick.dir / "no-docker.sock", marathon="http://127.0.0.1:9",
          ingress_role="slave_public", ingress_dir=sick.dir / "no-haproxy")
    for node in observer, flushed, stopped, dead:
        start(node)
    cluster.wait_members()
    (tmp_path / "pool.json").write_text(json.dumps(POOL))
    observer.vipctl("pool", "create", str(tmp_path / "pool.json"), json=False)
    flushed.vipctl("flush", "--yes", json=False)
    stopped.stop_vipd()
    cluster.cut(dead)
    try:
        everywhere = {"vip-down", "vip-degraded", "several-primaries", "node-down", "node-without-vipd",
                      "pool-not-running", "host-without-pool"}
        own = {"service-file", "local-source", "dns-port", "state-damaged", "state-unwritable", "marathon-lost",
               "pool-failing"}
        assert len(everywhere | own | {"flushed", "http-port"}) >= 15
        wait_shown(sick, everywhere | own)
        assert not ids(wait_shown(observer, everywhere)) & own
        wait_told(observer, sick, own)
        wait_told(observer, flushed, {"flushed", "http-port"})
        assert observer.status()["cluster"]["not_known"] == 2
        line = observer.vipctl("status", json=False).stdout
        assert f"1 with a PROBLEM ({flushed.address})" in " ".join(line.split())
        for node in sick, observer:
            wait_page(tmp_path / node.name, node)
    finally:
        cluster.mend(dead)


@pytest.mark.quick
@pytest.mark.cluster(nodes=3)
def test_a_shared_problem_stands_once_and_goes_with_its_cause(cluster):
    prepare(cluster)
    observer, shared = cluster.master, cluster.dir / "shared"
    shared.mkdir(exist_ok=True)
    start(observer)
    for node in cluster.nodes:
        node.start_vipd(services_dir=shared)
    cluster.wait_members()
    wait_summary(observer, "3 other nodes: OK")
    (shared / "web.conf").write_text(BROKEN)
    wait_until(lambda: observer.status()["cluster"]["warning"] == 3, "all have told it")
    [problem] = observer.status()["cluster"]["problems"]
    assert (problem["id"], problem["count"], problem["object"]) == ("service-file", 3, str(shared / "web.conf"))
    done = observer.vipctl("status", json=False)
    assert done.returncode == 0 and done.stdout.startswith("OK"), "the status is that of its own node"
    assert not [f for f in observer.vipctl("doctor")["findings"] if "nodes" in f], "only with --all"

    # One was repaired while its vipd did not run.
    cluster.nodes[0].kill_vipd()
    wait_until(lambda: observer.status()["cluster"]["not_known"] == 1, "a silent node is not known")
    (shared / "web.conf").unlink()
    cluster.nodes[0].start_vipd(services_dir=shared)
    wait_until(lambda: observer.status()["cluster"]["ok"] == 3, "all are well")
    assert observer.status()["cluster"]["problems"] == []


def test_a_file_name_that_is_no_utf8_spoils_no_metrics(cluster):
    prepare(cluster)
    node = cluster.nodes[0]
    offer(node, os.fsdecode(b"caf\xe9"), BROKEN)
    offer(node, "caf\xe9", BROKEN)
    start(node)
    names = {os.path.basename(s["object"]) for s in samples(node, "vipd_problem") if s["id"] == "service-file"}
    assert names == {"caf%E9.conf", "caf\xe9.conf"}
    assert not node.status()["cluster"]["known"], "its contact does not run"


def test_what_all_nodes_see_is_not_told(cluster):
    """The mistake comes last, so whatever was told before has arrived with it."""
    prepare(cluster)
    observer, node = cluster.master, cluster.nodes[0]
    for n in cluster.every_node:
        start(n)
    cluster.wait_members()
    offer(node, "gone", "[gone]\nvip = gone:80\nport = 9\n")
    for n in cluster.every_node:
        wait_until(lambda n=n: "vip-down" in ids(listed(n)), f"the VIP is down for {n.name}")
    offer(node, "broken", BROKEN)
    wait_until(lambda: observer.status()["cluster"]["warning"], "the mistake is told")
    [told] = observer.status()["cluster"]["problems"]
    assert (told["id"], told["nodes"]) == ("service-file", [node.address])


def test_a_host_that_does_not_come_back_from_a_power_cut_is_not_known(cluster):
    prepare(cluster)
    observer, (back, gone) = cluster.master, cluster.nodes
    for n in cluster.every_node:
        start(n)
    cluster.wait_members()
    members = observer.dir / "members"
    wait_until(lambda: members.exists() and gone.address in members.read_text(), "the member is on the disk")
    for n in cluster.every_node:
        n.kill_vipd()
    start(observer)
    start(back)
    wait_summary(observer, f"1 not known ({gone.address})")
    start(gone)
    wait_summary(observer, "2 other nodes: OK")


def test_a_forgotten_contact_needs_no_firewall_rule(cluster):
    prepare(cluster)
    contact, node = cluster.master, cluster.nodes[0]
    for n in cluster.every_node:
        start(n)
    cluster.wait_members()
    cluster.cut(contact)
    try:
        contact.kill_vipd()
        wait_until(lambda: "node-down" in ids(listed(node)), "the contact is down")
        assert node.vipctl("forget", contact.address, json=False).returncode == 0
        wait_until(lambda: "node-down" not in ids(listed(node)), "it is forgotten")
        [about] = [f for f in node.vipctl("doctor")["findings"] if f["check"] == "peers"]
        assert about["severity"] == "note" and "`contacts`" in about["fix"] and "iptables" not in about["fix"]
    finally:
        cluster.mend(contact)


def test_why_warns_of_a_host_without_a_pool(cluster):
    prepare(cluster)
    node = cluster.master
    serve(node)
    offer(node, "shop", "[shop]\nvip = shop:80\nport = 8080\nhost = shop.example.com\n")
    start(node, contacts=None)
    wait_until(lambda: "Warning: no pool serves its host name" in node.vipctl("why", "shop:80", json=False).stdout,
               "why ends with the warning")


@pytest.mark.long
def test_a_backend_that_does_not_listen_is_named_on_its_node_after_a_minute(cluster):
    prepare(cluster)
    node, drained = cluster.nodes
    for n in cluster.nodes:
        offer(n, "gone", "[gone]\nvip = gone:80\nport = 9\n")
    for n in cluster.every_node:
        start(n)
    cluster.wait_members()
    assert "backend-silent" not in ids(listed(node)), "it may start slowly"
    drained.vipctl("drain", drained.address, json=False)
    wait_until(lambda: "backend-silent" in ids(listed(node)), "it is named", 120, 1)
    time.sleep(5)
    assert not any("backend-silent" in ids(listed(n)) for n in (cluster.master, drained))


@pytest.mark.long
def test_a_standby_is_not_named_as_silent(cluster):
    """It was the primary once, and listens in one of two families. The service "ill" fails later, and is named."""
    prepare(cluster)
    standby, primary = cluster.nodes
    for n in cluster.nodes:
        n.spawn(f"server-{n.name}", [HELLOWORLD, "-listen", f"{n.address}:8080"])
        offer(n, "db", f"[db]\nvip = db:5432\nport = 8080\nprimary = yes\ncheck = /bin/cat {n.dir}/primary\n")
    offer(standby, "ill", f"[ill]\nvip = ill:80\nport = 8080\ncheck = /bin/cat {standby.dir}/well\n")
    for name in "primary", "well":
        (standby.dir / name).touch()
    for n in cluster.every_node:
        start(n, ipv6="yes")

    def wait_why(name, words):
        wait_until(lambda: words in " ".join(standby.vipctl("why", "--all", name, json=False).stdout.split()), words)
    wait_why("db:5432", f"the primary is {standby.address}")
    wait_why("ill:80", "1 of 1 backend works")
    time.sleep(3.5)  # three failures of this check show a standby
    (standby.dir / "primary").rename(primary.dir / "primary")
    wait_why("db:5432", f"the primary is {primary.address}")
    (standby.dir / "well").unlink()

    def silent():
        return [p for p in listed(standby) if p["id"] == "backend-silent" and "ill@" in json.dumps(p)]
    [problem] = wait_until(silent, "it is named", 120, 1)
    assert "db@" not in json.dumps(problem)


@pytest.mark.long
def test_a_node_that_only_udp_reaches_is_named(cluster):
    prepare(cluster)
    observer, (_, blocked) = cluster.master, cluster.nodes
    for n in cluster.every_node:
        start(n)
    wait_summary(observer, "2 other nodes: OK")
    blocked.run("nft -f -", input="table inet blocked { chain in { type filter hook input priority 0; "
                                  "tcp dport 61420 drop; tcp sport 61420 drop; }; }\n")
    try:
        wait_until(lambda: "tcp-blocked" in ids(listed(blocked)), "it knows", 90, 1)
        wait_until(lambda: any(p["id"] == "tcp-blocked" and p["object"] == blocked.address
                               for p in observer.status()["cluster"]["problems"]), "its neighbour tells", 90, 1)
    finally:
        blocked.run("nft delete table inet blocked")
    wait_until(lambda: observer.status()["cluster"]["ok"] == 2, "it is over", 180, 1)


def test_a_name_with_both_protocols(cluster):
    """`status` names it once. `why` tells that IPv6 loses large datagrams, while the name leads there."""
    def notes():
        return [o["protocol"] for o in node.api("/v1/why?q=dns") for step in o["steps"] if "MTU" in step["text"]]

    node = cluster.nodes[0]
    prepare(cluster)
    offer(node, "dns", "[a]\nvip = dns:53\n[b]\nvip = dns:53\nprotocol = udp\n")
    start(node, ipv6=None, dns_listen="")
    wait_until(lambda: "VIPs are down" in node.status()["summary"], "both are down")
    assert "2 of 2 VIPs are down: dns.vip.internal:53 (TCP and UDP)" in node.status()["summary"]
    node.spawn("four", [sys.executable, "-c", HOLDER, node.address, "53"])
    wait_until(lambda: "unused" in [v["verdict"] for v in node.api("/v1/table")], "the name leads only to IPv4")
    assert notes() == []
    node.spawn("six", [sys.executable, "-c", HOLDER.replace("AF_INET", "AF_INET6"), node.address6, "53"])
    wait_until(lambda: notes() == ["udp", "udp"], "both twins have the note")
