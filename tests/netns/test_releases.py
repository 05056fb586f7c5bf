# SPDX-License-Identifier: GPL-2.0-or-later
"""This build keeps what the last release offered, and reads what any release stored
(docs/reference/compatibility.md). tests/releases/ has a folder for each release."""
import base64
import hashlib
import json
import re
import shutil
import subprocess
import urllib.parse

import offers
import pytest
from cluster import REPO, VIPD, wait_until
from public import make_autocert, start_haproxy
from releases import (LAST, NO_BOOT, OFFERS_DIR, RECORDS, RELEASES, WITH_CRASH, WITH_POSITIONS, WITH_TASKS, boot_id,
                      restore, services, shown, stamp, substitute)

# It stores only format 1.
FIRST = "a9a2985"
LATER = [release for release in RELEASES if release.name != FIRST]
# Those that store format 3.
WITH_MEMORIES = [release for release in RELEASES if "services" in shown(release)]
# As a position in a record, it says that the primary has written past data that it lacks.
DIVERGED = 2**64 - 1
# What the changelog names as changed or removed since the last release. REMOVED has patterns for lines of
# offers.txt. The next record empties both.
NEW_DEFAULTS = {}
REMOVED = [r"json \S+ (/v1/)?status \.dns\.listen\[\]\.ceded\b"]


def each(releases):
    return pytest.mark.parametrize("release", releases, ids=lambda release: release.name)


def recorded_settings(release):
    return dict(re.findall(r"^(\w+) = ?(.*)$", (release / "vipd.conf").read_text(), re.M))


@pytest.mark.quick
def test_nothing_is_gone(own_cluster):
    lines = (LAST / "offers.txt").read_text().splitlines()
    promised = {line for line in lines if not any(re.match(pattern, line) for pattern in REMOVED)}
    if gone := sorted(promised - offers.Survey(own_cluster).run()):
        pytest.fail("this build lacks what the last release had:\n" + "\n".join(gone), pytrace=False)


def test_defaults():
    assert (recorded_settings(LAST) | NEW_DEFAULTS).items() <= offers.settings().items()


def test_every_release_has_a_record():
    """Otherwise its stored data would go untested in silence. The first release has no entry in the changelog, and the
    version at the top gets its record last."""
    versions = re.findall(r"^vipd \(", (REPO / "debian" / "changelog").read_text(), re.M)
    assert RELEASES == sorted(path for path in RECORDS.iterdir() if path.is_dir())
    assert len(LATER) >= len(versions) - 1


@each(RELEASES)
def test_settings(release):
    assert recorded_settings(release).items() <= offers.settings(release / "vipd.conf").items()


def test_version(cluster):
    """Other nodes see the version, with the commit if these sources are a clone."""
    version = re.search(r"\((.*?)\)", (REPO / "debian" / "changelog").read_text())[1]
    pattern = re.escape(version) + (r"\+[0-9a-f]{7}" if (REPO / ".git").exists() else "")
    own = offers.output(VIPD, "--version").split()[1]
    assert re.fullmatch(pattern, own)
    cluster.start_vipds(cluster.nodes, kernel="none", key_file=cluster.new_key())
    cluster.wait_members(cluster.nodes)
    assert cluster.nodes[0].vipctl("members", json=False).stdout.split().count(own) == 2


# Stored state

@pytest.fixture
def alone(cluster):
    """Options with which a vipd has no tasks until the test writes them, and knows no other node."""
    paper = offers.tasks(cluster)
    paper.path.unlink(missing_ok=True)
    return {**paper.options, "kernel": "none", "key_file": cluster.new_key()}


@each(RELEASES)
def test_identity_and_members(cluster, alone, release):
    node, other = cluster.master, cluster.nodes[0]
    other.start_vipd(**alone)
    node.start_vipd(**alone, **restore(release, cluster))
    cluster.wait_members([node, other])
    assert {m["address"]: m["id"] for m in other.api("/v1/nodes")}[node.address] == shown(release)["id"]


@each(RELEASES)
def test_term(cluster, release):
    node = cluster.master
    node.start_vipd(kernel="none", key_file=cluster.new_key(), **restore(release, cluster))
    wait_until(lambda: (node.status()["publisher"] or {}).get("mode") == "leading", "it publishes")
    assert node.status()["publisher"]["term"] > shown(release)["term"]


@each(LATER)
def test_owners(cluster, alone, release):
    """Another framework wants an address whose owner has no task now."""
    paper = offers.tasks(cluster)
    paper.framework = "intruder"
    paper.apps = {"/owner": paper.apps["/owner"]}
    paper.apps["/owner"].labels["VIP_1"] = "1.2.3.10:80"
    paper.path.write_text(json.dumps(paper.document()).replace('"f"', '"another"'))
    node = cluster.master
    node.start_vipd(**alone, **restore(release, cluster))

    def programmed():
        return {v["vip"] for v in node.api("/v1/table") if any(b["in_kernel"] for b in v["backends"])}
    wait_until(lambda: "1.2.3.10:80" in programmed(), "the framework gets an address without an owner")
    assert offers.OWNED_VIP not in programmed()
    offers.tasks(cluster).write()
    wait_until(lambda: offers.OWNED_VIP in programmed(), "the owner has its address again")


@each(LATER)
def test_last_table(cluster, release):
    """A new master knows the agents, but has not heard of their tasks yet."""
    agents = offers.tasks(cluster).document()["slaves"]
    cluster.control("raw", document=json.dumps({"frameworks": [], "slaves": [], "recovered_slaves": [
        {"id": a["id"], "hostname": a["hostname"], "port": 5051} for a in agents]}))
    node = cluster.master
    node.start_vipd(kernel="none", mesos_api="state", **restore(release, cluster))
    wait_until(lambda: node.status()["table"]["known"], "vipd has a table")
    of_services = {vip.split()[2] for vip in services(node)}
    have = {vip: set(backends) for vip, backends in node.vips().items()
            if vip.split()[1].rpartition(":")[0].strip("[]") not in of_services}
    assert have == {f"{protocol} {address}:{port}": set(backends)
                    for (protocol, address, port), backends in offers.tasks(cluster).vips().items()}


@each(LATER)
def test_operators_drains_and_events(cluster, alone, release):
    node = cluster.master
    node.start_vipd(**alone, **restore(release, cluster))
    drained = [{"node": d["node"], "backend": d["backend"], "by": d["drained"]["by"]} for d in node.api("/v1/drains")]
    assert drained and drained == shown(release)["drained"]
    stored = offers.json_values((release / "state" / "events").read_text())
    events = offers.json_values(offers.request(node, "GET", "/v1/history")[1])
    assert len(events) >= len(stored) > 0
    assert all(old.items() <= new.items() for old, new in zip(stored, events))


def wait_services(node, wanted):
    def agrees():
        assert services(node) == wanted
        return True
    wait_until(agrees, "vipd has the services that the release had")


@each(WITH_MEMORIES)
def test_memories_of_services(own_cluster, release):
    """Only the memories have them: the other node runs no vipd, Docker is away, and each section has a mistake."""
    node, other, folder = own_cluster.master, own_cluster.nodes[0], own_cluster.dir / "folder"
    stored, wanted = restore(release, own_cluster), shown(release)["services"]
    if release in WITH_POSITIONS:  # The memory also says that Docker has chosen the other node's port.
        [(_, remote)] = (backends for vip, backends in wanted.items() if " tagged." in vip)
        remote["origin"] += (": its node's vipd does not answer, so once it has closed, "
                             "its port may be another service's")
    names = {vip.split()[1].partition(".")[0] for vip in wanted} - {"tagged", "offered"}
    options = offers.offer_from(node, folder, "".join(offers.section(name, "weight = heavy") for name in names))
    (folder / "primary").touch()
    node.start_vipd(**stored, **options, kernel="none", masters=None, key_file=own_cluster.new_key(),
                    offers_dir=stored["state_dir"].parent / "offers", docker=folder / "away", node_zone=other.name,
                    check_listening="no")
    wait_services(node, wanted)
    assert {s["name"]: s["state"] for s in node.status()["sources"]}["services"] == "remembered"
    assert node.status()["service_files"]["kept"] == len(names)

    def used(name):
        return {b["address"] for b in offers.Survey.backends(node, name) if b.get("kernel_weight")}
    wait_until(lambda: used("options") == {node.address, other.address}, "the other node's zone is known")
    assert used("failed") == {node.address}, "a check that has passed once leaves it as the last resort"
    assert used("never") == set()

    # The host names of files and of Traefik's rule.
    pool = {"name": "names", "haproxyGroups": ["external", "traefik"], "role": "nobody",
            "haproxy": {"backends": [], "frontends": [{"bindPort": 8000, "protocol": "HTTP"}]}}
    assert offers.request(node, "PUT", "/v1/pool?replaces=0", json.dumps(pool))[0] == 200
    for name in "options", "offered", "tagged":
        url = f"http://{name}.example.com:8000/"
        wait_until(lambda: f"a service of {name}.vip.internal:80" in node.vipctl("why", url, json=False).stdout, url)


@each(WITH_MEMORIES)
def test_forgotten_nodes(cluster, alone, release):
    """When another node is forgotten, vipd writes the list anew, with those that it has understood."""
    def forgotten():
        return set(re.findall(r"^(\w{16} \w+ \d+) \d+ (\S+)$", (stored["state_dir"] / "documents").read_text(), re.M))
    node, (other, gone), stored = cluster.master, cluster.nodes, restore(release, cluster)
    [before] = forgotten()
    assert before[1] == shown(release)["forgotten"]
    other.start_vipd(**alone)
    node.start_vipd(**alone, **stored)
    gone.start_vipd(**alone, contacts=other.address)
    cluster.wait_members()
    cluster.cut(gone)
    wait_until(lambda: offers.request(node, "POST", f"/v1/forget?q={gone.address}")[0] == 200, "it is forgotten")
    wait_until(lambda: len(forgotten()) == 2, "vipd stores both")
    assert before in forgotten()


@each(WITH_POSITIONS)
def test_gone_names(cluster, alone, release):
    """Without the file of names, they cannot go again. When another name is dismissed, vipd writes that list anew."""
    def dismissed():
        return set(re.findall(r"^\d{10} (\S+)$", (stored["state_dir"] / "documents").read_text(), re.M))
    node, stored, said = cluster.master, restore(release, cluster), shown(release)["gone"]
    assert said == {"dismissed": "own.vip.internal", "kept": "retired.vip.internal"}
    assert dismissed() == {said["dismissed"]}
    (stored["state_dir"] / "names").unlink()
    node.start_vipd(**alone, **stored)
    assert [node.api(f"/v1/gone?q={name}")["name"] for name in said.values()] == list(said.values())
    assert node.vipctl("forget", said["kept"])["name"] == said["kept"]
    wait_until(lambda: dismissed() == set(said.values()), "vipd stores both")


@each(WITH_POSITIONS)
def test_leases(own_cluster, release):
    """Docker is away. Only the memory says that it has chosen the container's port, which now closes."""
    def states():
        return [b["listening"] for b in offers.Survey.backends(node, "tagged")]
    node, stored, listener = own_cluster.master, restore(release, own_cluster), offers.listen(own_cluster.master)
    (stored["state_dir"] / "known-services").unlink()  # It has the other node's container.
    node.start_vipd(**stored, **offers.without_tasks(own_cluster), services_dir=node.dir, docker=node.dir / "away")
    wait_until(lambda: states() == ["listening"], "the container is in use")
    listener.kill()
    wait_until(lambda: "may be another service's" in " ".join(node.vipctl("why", "tagged", json=False).stdout.split()),
               "the lease has ended")


@each(WITH_POSITIONS)
def test_instances_of_another_node(cluster, release):
    """The memory says that one has crashed, and which one needs its node's public IPv6 address."""
    node, record = cluster.master, release / "instances" / "client"
    node.start_vipd(**restore(record, cluster), **offers.without_tasks(cluster), services_dir=node.dir,
                    check_listening="no")

    def agrees():
        assert offers.instances(node) == shown(record)["instances"]
        return True
    wait_until(agrees, "vipd uses them as the release did")


@each(WITH_POSITIONS)
def test_a_sick_instance(cluster, release):
    """A backend that has merely failed its check would stay in the kernel, and keep its connections."""
    def weights():
        return [b["kernel_weight"] if b["in_kernel"] else None for b in offers.Survey.backends(node, "cart")]
    node, server = cluster.master, cluster.nodes[0]
    for port in offers.PORT, 50051:
        offers.listen(server, port)
        wait_until(lambda port=port: not node.connect_error(f"{server.address}:{port}"), "the backend listens")
    node.start_vipd(**restore(release / "instances" / "client", cluster), **offers.without_tasks(cluster),
                    services_dir=node.dir)
    wait_until(lambda: weights() == [1, None], "only the sick one is deleted")


@each(WITH_POSITIONS)
def test_crashed_units(own_cluster, release):
    """Both have left their offers, and no systemd answers. One had a successor, which has gone since."""
    node, record, folder = own_cluster.nodes[0], release / "instances" / "server", own_cluster.dir / "folder"
    stored, options = restore(record, own_cluster), offers.offer_from(node, folder, "")
    shutil.copytree(record / "offers", folder / "offers")
    for name, before in shown(record)["stamps"].items():
        substitute(stored["state_dir"] / "own-services", before, stamp(folder / "offers" / name))
    node.start_vipd(**stored, **options, **offers.without_tasks(own_cluster) | {"offers_dir": OFFERS_DIR}, ipv6="no")

    def agrees():
        assert {v["vip"]: [b["health"] for b in v["backends"]] for v in node.api("/v1/table")} == {
            "last.vip.internal:80": ["crashed"]}
        return True
    wait_until(agrees, "only the last instance is listed")


def start_database(cluster, holder_record, position, standby_record=None):
    """The primary has restarted, and is at this position. Its standby tells none. Returns the primary's node."""
    options, (holder, standby) = offers.without_tasks(cluster), map(offers.Database, cluster.nodes)
    standby.say("detached", 0)
    standby.start_vipd(**options, **(restore(standby_record, cluster) if standby_record else {}))
    holder.say("primary", position, run=2)
    shutil.copytree(restore(holder_record, cluster)["state_dir"], holder.node.dir, dirs_exist_ok=True)
    holder.start_vipd(**options)
    return holder.node


@each(WITH_POSITIONS)
@pytest.mark.parametrize("known", ["recorded", "copied"])
@pytest.mark.parametrize("lacks", [False, True], ids=["whole", "older"])
def test_positions_of_a_primary(own_cluster, release, known, lacks):
    """One position is in the record. Only the standby's memory has the later one that it has copied."""
    record = release / "database"
    position = shown(record / "holder")[known] - lacks
    node = start_database(own_cluster, record / "holder", position, record / "standby" if known == "copied" else None)

    def agrees():
        [name] = node.api("/v1/primaries")
        assert (name["served"], name["problem"] == "primary-replaced") == (not lacks, lacks)
        return True
    if not lacks:
        before = re.search(r"^progress .*", (record / "holder" / "state" / "documents").read_text(), re.M)[0]
        wait_until(lambda: before not in (node.dir / "documents").read_text(), "vipd has recorded the new run")
    wait_until(lambda: node.api("/v1/primaries") and agrees(), "only older data bars the primary")


@each(WITH_POSITIONS)
def test_the_start_of_a_barred_primary(own_cluster, release):
    """It has written past the recorded position since. Only the memory says that it has started with less."""
    record = release / "database"
    node = start_database(own_cluster, record / "barred", 2 * shown(record / "holder")["copied"])
    wait_until(lambda: f" {DIVERGED} " in (node.dir / "documents").read_text(), "vipd records that it has diverged")
    assert offers.primaries(node)["db.vip.internal:80"]["barred"] == [node.address]


@each(WITH_POSITIONS)
def test_a_server_that_lacks_data(cluster, release):
    """Its node runs no vipd, so only another node's memory knows."""
    node, record = cluster.master, release / "database" / "client"
    said = shown(record)["checks"]
    assert said == {"10.0.0.11": "lacks data", "10.0.0.12": "standby"}
    node.start_vipd(**restore(record, cluster), **offers.without_tasks(cluster), services_dir=node.dir,
                    check_listening="no")

    def agrees():
        assert offers.checks_of_servers(node) == said
        return True
    wait_until(agrees, "vipd says what the release said")


@each(WITH_POSITIONS)
def test_peers_of_a_pool(own_cluster, release):
    """The node starts in a split, and reaches no server. Only the file says that another node can run the pool."""
    node, stored = own_cluster.master, restore(release / "peers", own_cluster)
    stored["ingress_dir"].mkdir()
    own_cluster.part([node])
    node.start_vipd(**stored, **offers.without_tasks(own_cluster), services_dir=node.dir, ingress_role="slave_public")
    start_haproxy(node, stored["ingress_dir"])
    health = "curl -s --noproxy '*' -o /dev/null -w '%{http_code}' http://127.0.0.1:9090/_haproxy_health_check"
    wait_until(lambda: node.run(health, check=False).stdout == "503", "the health URL fails", 60, 0.2)


def start_after_crash(cluster, release, without=()):
    """No master and no other vipd answers, so only the stored files know. Returns the node and what it once said."""
    node, stored = cluster.master, restore(release / "crash", cluster)
    for name in without:
        (stored["state_dir"] / name).unlink()
    node.start_vipd(**stored, kernel="none", key_file=cluster.new_key(), masters="http://10.0.0.1:1", ipv6="no",
                    offers_dir="", services_dir=node.dir, check_listening="no", dns_listen="127.0.0.61")
    return node, shown(release / "crash")


@each(WITH_CRASH)
def test_records_of_primaries(cluster, release):
    """Both servers pass their checks. Only the record says which one an operator has chosen."""
    node, said = start_after_crash(cluster, release)
    assert said["primaries"] == {"db.vip.internal:80": {
        "term": 2, "holder": f"10.0.0.12:{offers.PORT}", "by": "operator", "barred": ["10.0.0.11"]}}

    def agrees():
        assert offers.primaries(node) == said["primaries"]
        return True
    wait_until(agrees, "vipd has the record that the release had")


@pytest.mark.parametrize("former", ["demoted", "replaced"])
def test_a_failover_of_0_3(own_cluster, former):
    """0.3.0 has no records of primaries; each server's node has stored its part. The first server has lost the name to
    the second. Since then its check has either failed, or has passed again, for which 0.3.0 has barred it."""
    cluster, (first, second), key = own_cluster, own_cluster.nodes, own_cluster.new_key()
    passes = {node: cluster.dir / f"folder-{node.name}" / "primary" for node in cluster.nodes}
    for node, name in (first, former), (second, "successor"):
        options = offers.offer_from(node, passes[node].parent, offers.section("db", offers.SERVICES["primary"]))
        if name != "demoted":
            passes[node].touch()
        offers.listen(node)
        node.start_vipd(**restore(RECORDS / "8940ef5" / name, cluster), **options, kernel="none", masters=None,
                        key_file=key, contacts=first.address, ipv6="no", offers_dir="")
    cluster.wait_members(cluster.nodes)

    def wait_holder(holder, barred):
        def agrees():
            for node in cluster.nodes:
                record = offers.primaries(node)["db.vip.internal:80"]
                assert record["holder"] == f"{holder.address}:{offers.PORT}"
                assert (first.address in record["barred"]) == barred
            return True
        wait_until(lambda: all(map(offers.primaries, cluster.nodes)) and agrees(), f"{holder.name} has the name")
    wait_holder(second, barred=former == "replaced")
    passes[second].unlink()
    passes[first].touch()
    if former == "demoted":
        wait_holder(first, barred=False)
    else:
        wait_until(lambda: not second.api("/v1/primaries")[0]["served"], "the barred server does not take over")
        wait_holder(second, barred=True)


@each(WITH_CRASH)
def test_changes_of_services_and_tasks(cluster, release):
    """A service is only in known-services.changes, and a task only in table.changes."""
    node, said = start_after_crash(cluster, release)
    assert len(said["late"]) == 2

    def agrees():
        assert offers.backends_by_vip(node, "late.") == said["late"]
        return True
    wait_until(agrees, "vipd has both")


@each(WITH_CRASH)
def test_changes_of_names(cluster, release):
    """Without the memory of services, the name is only in names.changes."""
    node, said = start_after_crash(cluster, release, without=["known-services", "known-services.changes"])
    assert wait_until(lambda: offers.resolve(node, "late.vip.internal"), "the name resolves") == said["address"]


@each(WITH_TASKS)
@pytest.mark.parametrize("rebooted", [False, True], ids=["restart", "reboot"])
def test_boots_of_own_tasks(cluster, release, rebooted):
    """The master lists three tasks. Only the file says that the first is of an earlier boot, and the second of the
    release's last one."""
    node, stored, said = cluster.master, restore(release / "tasks", cluster), shown(release / "tasks")["ports"]
    assert said == {"unseen.0": "stopped listening", "unseen.1": "not known"}
    if rebooted:
        substitute(stored["state_dir"] / "own-tasks", boot_id(), NO_BOOT)
        said["unseen.1"] = "stopped listening"
    offers.run_unseen_tasks(cluster, 3)
    node.start_vipd(**stored, kernel="none", mesos_api="state")

    def agrees():
        assert offers.ports_by_task(node) == said | {"unseen.2": "not known"}
        return True
    wait_until(agrees, "only the tasks of earlier boots count as stopped")


def thumbprint(key_file):
    """Of an ACME account with a P-256 key (RFC 7638)."""
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
    point = subprocess.check_output(["openssl", "pkey", "-in", key_file, "-pubout", "-outform", "DER"])[-64:]
    jwk = {"crv": "P-256", "kty": "EC", "x": encode(point[:32]), "y": encode(point[32:])}
    return encode(hashlib.sha256(json.dumps(jwk, separators=(",", ":")).encode()).digest())


@each(LATER)
def test_pools_and_certificates(cluster, alone, release):
    node, stored, certificate = cluster.master, restore(release, cluster), shown(release)["certificate"]
    offers.tasks(cluster).write()
    # An authority that never answers, so that the order of the second certificate stays open.
    directory = certificate.get("directory", f"https://127.0.0.1:{offers.PORT}/dir")
    offers.listen(node, urllib.parse.urlsplit(directory).port)
    make_autocert(node, stored["ingress_dir"])
    options = {**alone, **stored, "ingress_role": "slave_public", "acme_accept_terms": "yes"}
    node.start_vipd(**options, acme_directory=directory)
    start_haproxy(node, stored["ingress_dir"])
    assert {p["name"] for p in node.api("/v1/pools")} == set(shown(release)["pools"])
    for name, document in shown(release)["pools"].items():
        assert contains(node.vipctl("pool", "show", name), document)

    def says(command):
        return node.run(command, check=False).stdout.strip()
    serial = (f"openssl s_client -connect {node.address}:443 -servername {certificate['host']} </dev/null"
              " | openssl x509 -noout -serial")
    wait_until(lambda: says(serial) == certificate["serial"], "HAProxy has the stored certificate", interval=0.2)
    challenge = f"curl -s -H 'Host: {certificate['pending']}' http://{node.address}/.well-known/acme-challenge/token"
    answer = "token." + thumbprint(release / "state" / "acme" / "private" / "key.pem")
    wait_until(lambda: says(challenge) == answer, "vipd orders with the stored account", interval=0.2)
    if release not in WITH_MEMORIES:
        return

    renewal = f"/v1/renewal?host={certificate['host']}"
    wait_until(lambda: node.api(renewal)["renewed"] == 1, "the stored certificate counts as the renewed one")
    assert node.api(renewal)["request"] == certificate["request"]
    assert certificate["held"] in node.vipctl("pool", "renew", "held.example.org")["error"]
    # vipd would store today's authority as the first one if it could not read that file.
    node.restart_vipd(**options, acme_directory="https://127.0.0.1:1/dir")
    file = "acme/first-authority"
    assert (stored["state_dir"] / file).read_text() == (release / "state" / file).read_text()


def contains(new, old):
    """Equal, but for keys that were added."""
    if isinstance(old, dict) and isinstance(new, dict):
        return all(key in new and contains(new[key], value) for key, value in old.items())
    if isinstance(old, list) and isinstance(new, list):
        return len(new) == len(old) and all(map(contains, new, old))
    return new == old
