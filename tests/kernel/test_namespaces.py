# SPDX-License-Identifier: GPL-2.0-or-later
"""Containers with a network namespace of their own, registered by a file, get VIPs inside."""
import json
import os
import random
import signal
import subprocess
import time

import postmortem
import pytest
from busy import no_new_tasks
from cluster import LARGE_PATIENCE, PATIENCE, Failure, ip, says, wait_until
from test_large_table import put_document
from timing import TooSlow

IP_VIP = {"VIP_0": "1.2.3.4:5000"}
VIP = "tcp 1.2.3.4:5000"


class Container:
    """A network namespace behind a node: a veth pair to it and a default route, as a CNI plugin makes
    it. It has no route to VIPs but what vipd gives it."""

    def __init__(self, node, number, address=True):
        self.node, self.number = node, number
        self.netns = f"{node.netns}-ct{number}"
        self.path = f"/run/netns/{self.netns}"
        self.address = f"172.16.{number}.2"
        self.names = []
        ip([f"netns add {self.netns}"])
        ip(["link set lo up"], self.netns)
        if address:
            self.connect()

    def connect(self):
        gateway = f"172.16.{self.number}.1"
        ip([f"link add ct{self.number} type veth peer name eth0 netns {self.netns}",
            f"addr add {gateway}/30 dev ct{self.number}", f"link set ct{self.number} up"], self.node.netns)
        ip([f"addr add {self.address}/30 dev eth0", "link set eth0 up", f"route add default via {gateway}"],
           self.netns)
        self.node.run("sysctl -qw net.ipv4.ip_forward=1")
        # The other nodes know the way back.
        for other in self.node.cluster.every_node:
            if other is not self.node:
                ip([f"route replace 172.16.{self.number}.0/30 via {self.node.address}"], other.netns)

    def register(self, name=None, text=None):
        name = name or f"ct{self.number}"
        write_file(self.node, name, self.path + "\n" if text is None else text)
        self.names.append(name)

    def unregister(self, name=None):
        (cni_dir(self.node) / (name or f"ct{self.number}")).unlink()

    def run(self, command, check=True):
        done = subprocess.run(["nsenter", f"--net={self.path}", "sh", "-c", command], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=60)
        postmortem.note(self.netns, done.stderr, expected=not check)
        if check and done.returncode:
            raise Failure(f"{self.netns}: {command}: {done.stdout}{done.stderr}")
        return done.stdout

    def services(self):
        return sorted(self.run("ipvsadm -Sn").splitlines())

    def state(self):
        return {c: sorted(self.run(c).splitlines()) for c in (
            "ipvsadm -Sn", "ipset save | sed 's/ initval [^ ]*//'", "ip -4 route show table local dev vipd0 2>/dev/null || true",
            "ip -6 route show table local dev vipd0 2>/dev/null || true",
            "ip -o link show type dummy | cut -d: -f2")}

    def ask(self, target, n=1):
        return self.run(f"curl -sS --max-time 5 'http://{target}/?[1-{n}]'").splitlines()

    def delete(self):
        ip([f"netns del {self.netns}"])

    def view(self, name=None):
        return view(self.node, name or f"ct{self.number}")


def cni_dir(node):
    return node.cluster.dir / f"cni-{node.name}"


def write_file(node, name, text):
    cni_dir(node).mkdir(exist_ok=True)
    (cni_dir(node) / name).write_bytes(text if isinstance(text, bytes) else text.encode())


def view(node, name):
    found = [n for n in node.vipctl("namespaces") if n["name"] == name and n["state"] != "leaving"]
    return found[0] if found else {"state": "unknown", "problem": None}


def start(node, **options):
    node.start_vipd(cni_dir=cni_dir(node), **options)


@pytest.fixture
def containers(cluster):
    """Makes containers behind the first node; gone after the test."""
    made = []

    def make(number, **options):
        made.append(Container(cluster.nodes[0], number, **options))
        return made[-1]
    subprocess.run(["rm", "-rf", cni_dir(cluster.nodes[0])], check=True)
    yield make
    if cluster.nodes[0].vipd:
        cluster.nodes[0].kill_vipd()
    for c in made:
        if os.path.exists(c.path):
            c.delete()
    subprocess.run(["rm", "-rf", cni_dir(cluster.nodes[0])], check=True)


def wait_programmed(container, name=None, timeout=PATIENCE):
    wait_until(lambda: container.view(name)["state"] == "programmed", f"{container.netns} is programmed: ", timeout)


def test_a_container_follows_while_no_thread_can_start(cluster, containers):
    c, node = containers(1), cluster.nodes[0]
    start(node)
    c.register()
    wait_programmed(c)
    with no_new_tasks(node.vipd):
        cluster.deploy("/web", IP_VIP, instances=2)
        cluster.wait_backends(VIP, cluster.backends("/web"), [node])
        wait_until(lambda: len(c.services()) == 3, "the container has the VIP and its backends", 20)
        wait_until(lambda: len(set(node.run(f"readlink /proc/{node.vipd.pid}/task/*/ns/net").stdout.split())) == 1,
                   "all threads are back")


@pytest.mark.quick
def test_a_container_reaches_a_vip_from_file_to_file(cluster, containers):
    """The directory is not there at first; the file comes, and goes; the namespace stays."""
    c, node = containers(1), cluster.nodes[0]
    start(node)
    cluster.deploy("/web", IP_VIP, instances=2)
    cluster.deploy("/six", {"VIP_0": "[fd01:d::1]:80"}, network="container", families=[6])
    cluster.wait_backends(VIP, cluster.backends("/web"), [node])
    before = c.state()
    assert c.services() == []
    began = time.monotonic()
    c.register()
    wait_until(c.services, "there are services in the container")
    print(f"from the file to the first service: {time.monotonic() - began:.2f} s")
    wait_programmed(c)
    assert {says(a)["says"] for a in c.ask("1.2.3.4:5000", 10)} == {"web"}
    assert f"src {c.address}" in c.run("ip route get 1.2.3.4")
    assert "fd01:d::1" in c.run("ip -6 route show table local dev vipd0")
    assert c.run("cat /proc/sys/net/ipv4/vs/expire_nodest_conn").strip() == "1"
    assert c.run("cat /proc/sys/net/ipv4/tcp_tw_reuse").strip() == "1"
    assert "8100 120 300" in c.run("ipvsadm -L --timeout"), "idle connections live, the other time-outs are kept"
    # A change follows.
    cluster.deploy("/more", {"VIP_0": "1.2.3.5:80"})
    wait_until(lambda: any("1.2.3.5:80" in s for s in c.services()), "the new VIP is in the container")
    cluster.control("remove", app="/more")
    wait_until(lambda: not any("1.2.3.5:80" in s for s in c.services()), "it is gone again")
    # The file goes.
    c.unregister()
    wait_until(lambda: c.state() == before, f"nothing is left of vipd's: {c.state()}")
    assert node.vipctl("namespaces") == []


def test_an_idle_namespace_is_not_held(cluster, containers):
    """Nothing of vipd's keeps a namespace alive after its container."""
    c, node = containers(1), cluster.nodes[0]
    start(node)
    cluster.deploy("/web", IP_VIP, instances=2)
    c.register()
    wait_until(c.services, "it is programmed")
    wait_programmed(c)
    time.sleep(0.3)
    assert f"net:[{c.view()['inode']}]" not in held(node)
    c.delete()
    # Its veth ends with it, so the node's end goes too: the sign that the namespace is really dead.
    wait_until(lambda: "ct1" not in node.run("ip -o link").stdout, "the namespace is dead")
    c.unregister()
    wait_until(lambda: node.vipctl("namespaces") == [], "it is forgotten")


def held(node):
    """What vipd's file descriptors are."""
    folder, found = f"/proc/{node.vipd.pid}/fd", []
    for fd in os.listdir(folder):
        try:
            found.append(os.readlink(f"{folder}/{fd}"))
        except OSError:
            pass
    return found


@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL])
def test_restarts_change_nothing(cluster, containers, how):
    c, node = containers(1), cluster.nodes[0]
    start(node)
    cluster.deploy("/web", {**IP_VIP, "VIP_1": "/web:80"}, instances=3)
    c.register()
    wait_programmed(c)
    wait_until(lambda: sum(s.endswith("-w 1") for s in c.services()) == 6, f"6 destinations listen: {c.services()}")
    before = c.state()
    node.stop_vipd(how)
    assert c.state() == before
    start(node)
    cluster.wait_in_step([node])
    wait_programmed(c)
    assert c.state() == before and c.view()["steps"] == 0
    # What changed meanwhile is caught up.
    node.stop_vipd(how)
    cluster.scale("/web", 2)
    c.run("ip link del vipd0")
    start(node)
    wait_until(lambda: len(c.services()) == 6, f"one backend less: {c.services()}")
    assert len(c.ask("1.2.3.4:5000", 4)) == 4


def test_only_what_is_ours_in_there(cluster, containers):
    c, node = containers(1), cluster.nodes[0]
    c.run("ipvsadm -A -t 7.7.7.7:80 -s rr && ipvsadm -a -t 7.7.7.7:80 -r 10.0.0.12:80 -m -w 7")
    c.run("ipvsadm -A -t 1.2.3.5:80 -s rr && ipset create mine hash:ip && ip route add local 7.7.7.8 dev lo")
    foreign = [line for line in c.services()]
    start(node)
    cluster.deploy("/web", IP_VIP, instances=2)
    cluster.deploy("/clash", {"VIP_0": "1.2.3.5:80"})
    c.register()
    wait_until(lambda: len(c.services()) == len(foreign) + 3, "the other VIP is in the container")
    wait_until(lambda: c.view()["conflicts"] == 1, "the clash is told")
    assert set(foreign) < set(c.services())
    # The VIP that clashes leaves the table, and the foreign service stays.
    cluster.control("remove", app="/clash")
    wait_until(lambda: c.view()["conflicts"] == 0, "the clash is over")
    assert set(foreign) < set(c.services())
    c.unregister()
    wait_until(lambda: c.services() == foreign, f"only the foreign services stay: {c.services()}")
    assert "mine" in c.run("ipset save") and "7.7.7.8" in c.run("ip route show table local")


def test_a_new_vip_leaves_a_service_that_was_made_in_there_meanwhile(cluster, containers):
    """vipd plans that change from what it remembers of the container. It must not claim the port even for a moment:
    if it were killed then, the next vipd would take the service for its own."""
    c, node = containers(1), cluster.nodes[0]
    start(node, audit_interval="1h")
    cluster.deploy("/web", IP_VIP)
    cluster.wait_backends(VIP, cluster.backends("/web"), [node])
    c.register()
    wait_programmed(c)
    c.run("ipvsadm -A -t 1.2.3.5:80 -s rr && ipvsadm -a -t 1.2.3.5:80 -r 10.0.0.12:80 -m -w 7")
    before = c.services(), c.view()["steps"]
    cluster.deploy("/clash", {"VIP_0": "1.2.3.5:80"})
    wait_until(lambda: c.view()["conflicts"] == 1, "the clash is told")
    assert (c.services(), c.view()["steps"]) == before


def test_bad_files_disturb_nothing(cluster, containers):
    c, node = containers(1), cluster.nodes[0]
    write_file(node, "garbage", random.Random(1).randbytes(200))
    write_file(node, "missing", "/run/netns/there-is-none")
    write_file(node, "host", f"/run/netns/{node.netns}")
    write_file(node, "self", "/proc/self/ns/net")
    write_file(node, "folder", "/run")
    write_file(node, "mount", "/proc/1/ns/mnt")
    write_file(node, "device", "/dev/zero")
    write_file(node, "huge", "/" * 1000000)
    (cni_dir(node) / "directory").mkdir()
    os.mkfifo(cni_dir(node) / "fifo")
    os.mkfifo(cluster.dir / "pipe")
    write_file(node, "pipe", str(cluster.dir / "pipe"))
    start(node)
    cluster.deploy("/web", IP_VIP, instances=2)
    c.register()
    wait_programmed(c)
    cluster.wait_backends(VIP, cluster.backends("/web"), [node])
    before = node.kernel_state()
    assert len(c.ask("1.2.3.4:5000", 3)) == 3
    wait_until(lambda: all(n["problem"] for n in node.vipctl("namespaces") if n["name"] != "ct1"), "all are refused")
    states = {n["name"]: (n["state"], n["problem"]) for n in node.vipctl("namespaces")}
    assert states["garbage"][0] == states["huge"][0] == states["directory"][0] == states["fifo"][0] == "bad file"
    assert states["host"][1] == states["self"][1] and "host's own" in states["host"][1]
    assert "not a network namespace" in states["folder"][1] == states["device"][1] == states["pipe"][1]
    assert "none of the network" in states["mount"][1]
    status = node.status()["namespaces"]
    assert (status["programmed"], status["failing"], status["bad_files"]) == (1, 7, 4)
    # They all go: the host's VIPs and the container's stay.
    for name in states:
        path = cni_dir(node) / name
        if name == "directory":
            path.rmdir()
        elif name != "ct1":
            path.unlink()
    wait_until(lambda: [n["name"] for n in node.vipctl("namespaces")] == ["ct1"], "they are forgotten")
    after = node.kernel_state()
    assert all(after[k] == before[k] for k in ("ipvs", "set", "route", "link"))
    node.wait_no_diff()
    assert len(c.ask("1.2.3.4:5000", 3)) == 3
    # One that was missing comes.
    write_file(node, "later", f"/run/netns/{node.netns}-ct2")
    wait_until(lambda: view(node, "later")["state"] == "failing", "it is missing")
    late = containers(2)
    wait_until(lambda: len(late.services()) == 3, "it is programmed once it is there")


def test_two_files_one_namespace(cluster, containers):
    c, node = containers(1), cluster.nodes[0]
    start(node)
    cluster.deploy("/web", IP_VIP, instances=2)
    cluster.wait_backends(VIP, cluster.backends("/web"), [node])
    c.register("a")
    wait_until(lambda: len(c.services()) == 3, "it is programmed")
    c.register("b")
    wait_until(lambda: c.view("b")["state"] == "twin", "the second file names the same namespace")
    before, steps = c.state(), node.status()["namespaces"]["steps"]
    c.unregister("a")
    wait_until(lambda: c.view("b")["state"] == "programmed", "the other file takes over")
    # Renamed, and written anew: the same namespace all the time.
    os.rename(cni_dir(node) / "b", cni_dir(node) / "c")
    wait_until(lambda: c.view("c")["state"] == "programmed" and len(node.vipctl("namespaces")) == 1, "renamed")
    c.unregister("c")
    c.register("c")
    time.sleep(1)
    assert c.state() == before and node.status()["namespaces"]["steps"] == steps
    c.unregister("c")
    wait_until(lambda: c.services() == [], "the last file is gone")


def test_address_later_and_no_ipv6(cluster, containers):
    """The file is written before the container has an address; and IPv6 is switched off in there."""
    c, node = containers(1, address=False), cluster.nodes[0]
    c.run("sysctl -qw net.ipv6.conf.all.disable_ipv6=1 net.ipv6.conf.default.disable_ipv6=1")
    start(node)
    cluster.deploy("/web", IP_VIP, instances=2)
    cluster.deploy("/six", {"VIP_0": "[fd01:d::1]:80"}, network="container", families=[6])
    c.register()
    wait_until(lambda: len(c.services()) == 3, f"only IPv4: {c.services()}")
    c.connect()
    wait_until(lambda: f"src {c.address}" in c.run("ip route get 1.2.3.4"), "the source follows the address")
    assert len(c.ask("1.2.3.4:5000", 3)) == 3
    assert c.view()["problem"] is None and not c.view()["ipv6"]


def test_damage_is_repaired(cluster, containers):
    c, node = containers(1), cluster.nodes[0]
    start(node, audit_interval="2s")
    cluster.deploy("/web", {**IP_VIP, "VIP_1": "/web:80"}, instances=2)
    cluster.wait_backends(VIP, cluster.backends("/web"), [node])
    c.register()
    wait_until(lambda: len(c.services()) == 6, "it is programmed")
    wait_programmed(c)
    before = c.state()
    c.run("ipvsadm -C; ip link del vipd0; ipset flush vipd; ipset destroy vipd-ip")
    wait_until(lambda: c.state() == before, "all is repaired", timeout=30)
    wait_until(lambda: c.view()["repairs"] > 0, "and counted")
    assert len(c.ask("1.2.3.4:5000", 3)) == 3


def test_damage_is_repaired_while_other_vips_change(cluster, containers):
    c, node, document = containers(1), cluster.nodes[0], cluster.dir / "tasks.json"
    names = ["redis"]
    put_document(document, names)
    start(node, source=f"file:{document}", audit_interval="2s")
    c.register()
    wait_programmed(c)
    c.run("ip route del local 11.202.66.36 dev vipd0 table local")

    def change_and_look():
        names.append(f"n{len(names)}")
        put_document(document, names)
        return "11.202.66.36 " in c.run("ip route show table local dev vipd0")
    wait_until(change_and_look, "the route is back", timeout=30, interval=0.3)


def test_another_namespace_of_the_same_name(cluster, containers):
    """The path stays, the namespace behind it is a new one, perhaps with the old inode number."""
    c, node = containers(1), cluster.nodes[0]
    start(node)
    cluster.deploy("/web", IP_VIP, instances=2)
    c.register()
    wait_until(lambda: len(c.services()) == 3, "it is programmed")
    c.delete()
    again = Container(node, 1)
    cluster.scale("/web", 3)
    wait_until(lambda: len(again.services()) == 4, f"the new one is programmed: {again.services()}", timeout=30)


@pytest.mark.long
def test_containers_take_turns(own_cluster):
    """Thousands of new VIPs delay neither another VIP's change in the last container, nor the end of vipd."""
    node, document = own_cluster.nodes[0], own_cluster.dir / "tasks.json"
    both = [Container(node, 1), Container(node, 2)]

    def count(c):
        return int(c.run("grep -c ^TCP /proc/net/ip_vs"))
    try:
        put_document(document, ["redis"] + [f"n{i}" for i in range(1200)])
        start(node, source=f"file:{document}")
        for c in both:
            c.register()
            wait_programmed(c, timeout=LARGE_PATIENCE)
            assert count(c) == 1201
        put_document(document, ["other"] + [f"n{i}" for i in range(20000)] + ["redis"])
        for c in both:
            wait_until(lambda: ":30001" in c.run("ipvsadm -Ln -t 11.202.66.36:80"), "redis has its new task", 120)
        began = time.monotonic()
        node.stop_vipd()
        print(f"ended {time.monotonic() - began:.2f} s after SIGTERM, with {[count(c) for c in both]} VIPs")
        if max(map(count, both)) >= 20000:
            raise TooSlow("the change and the end of vipd came only after 20,000 new VIPs")
    finally:
        for c in both:
            c.delete()


def test_flush_clears_containers_too(cluster, containers):
    node = cluster.nodes[0]
    all_of_them = [containers(i) for i in (1, 2)]
    empty = all_of_them[0].state()
    start(node)
    cluster.deploy("/web", IP_VIP, instances=2)
    for c in all_of_them:
        c.register()
    for c in all_of_them:
        wait_until(lambda c=c: len(c.services()) == 3, "it is programmed")
    assert node.vipctl("flush", "--yes", json=False).returncode == 0
    for c in all_of_them:
        wait_until(lambda c=c: c.state() == empty, "it is cleared")
    node.vipd.send(signal.SIGHUP)
    for c in all_of_them:
        wait_until(lambda c=c: len(c.services()) == 3, "it is programmed again after a reload")
    node.stop_vipd()
    command = [str(w) for w in node.vipd_command(cni_dir=cni_dir(node))] + ["--flush"]
    node.run(command)
    for c in all_of_them:
        assert c.state() == empty


def memory_kb(node, what="VmRSS"):
    text = open(f"/proc/{node.vipd.pid}/status").read()
    return int([line for line in text.splitlines() if line.startswith(what)][0].split()[1])


def cpu_s(node):
    fields = open(f"/proc/{node.vipd.pid}/stat").read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def large_document(cluster, labels):
    """What a master says of two tasks behind each of these VIPs."""
    cluster.deploy("/seed", {"VIP_0": "9.9.9.9:80"}, command=False)
    document = json.loads(cluster.master.run("curl -sS http://10.0.0.1:5050/state").stdout)
    cluster.control("remove", app="/seed")
    framework = [f for f in document["frameworks"] if f["tasks"]][0]
    task = json.dumps(framework["tasks"][0])
    port = str(json.loads(task)["discovery"]["ports"]["ports"][0]["number"])
    framework["tasks"] = []
    for i, label in enumerate(labels):
        for k in range(2):
            copy = task.replace("9.9.9.9:80", label).replace(port, str(10000 + 2 * i + k))
            framework["tasks"].append({**json.loads(copy), "id": f"seed.{i}-{k}"})
    return json.dumps(document)


def put(text, to):
    """At once, as a whole."""
    fresh = to.with_suffix(".fresh")
    fresh.write_text(text)
    os.rename(fresh, to)


# VIPD_NAMESPACES=200 is the whole measurement; a small part shows the same in a time that a suite has.
N_NAMESPACES = int(os.environ.get("VIPD_NAMESPACES", 10))
N_VIPS = 1000 if N_NAMESPACES >= 100 else 200


@pytest.mark.long
@pytest.mark.cluster(nodes=1)
def test_many_namespaces_are_cheap(cluster):
    """Many namespaces with 1,000 VIPs each: what one costs, and that the host's own changes do not wait."""
    node, names = cluster.nodes[0], [f"many{i}" for i in range(N_NAMESPACES)]
    labels = [f"9.{i // 250}.{i % 250}.1:80" for i in range(N_VIPS)]
    document = cluster.dir / "tasks.json"
    ip([f"netns add {n}" for n in names])
    for i, n in enumerate(names):
        ip(["link set lo up", f"addr add 172.17.{i // 250}.{i % 250 + 1}/32 dev lo"], n)
    try:
        put(large_document(cluster, labels), document)
        start(node, source=f"file:{document}", audit_interval="2s")
        wait_until(lambda: len(node.run("ipvsadm -Sn").stdout.splitlines()) == 3 * N_VIPS, "the host has all VIPs")
        time.sleep(1)
        n_descriptors = len(os.listdir(f"/proc/{node.vipd.pid}/fd"))
        rss, cpu, began = memory_kb(node), cpu_s(node), time.monotonic()
        for n in names:
            write_file(node, n, f"/run/netns/{n}")
        # The host's own change in the midst of it.
        larger = large_document(cluster, labels + ["1.2.3.4:5000"])
        changed = time.monotonic()
        put(larger, document)
        wait_until(lambda: "1.2.3.4:5000" in node.run("ipvsadm -Ln -t 1.2.3.4:5000 || true").stdout,
                   "the host has the new VIP")
        host_took = time.monotonic() - changed
        status = node.status()
        in_midst = status["namespaces"]["programmed"]
        wait_until(lambda: node.status()["namespaces"]["programmed"] == N_NAMESPACES, "all are programmed",
                   timeout=300, interval=0.2)
        took, used = time.monotonic() - began, cpu_s(node) - cpu
        cost = memory_kb(node) - rss
        print(f"\n{N_NAMESPACES} namespaces x {N_VIPS} VIPs x 2 backends: programmed in {took:.1f} s, "
              f"{1000 * used / N_NAMESPACES:.1f} ms CPU and {cost / N_NAMESPACES:.1f} kB of vipd's memory each")
        print(f"the host's own change meanwhile: {1000 * host_took:.0f} ms from the file "
              f"({in_midst} namespaces done), longest hold of the loop "
              f"{1000 * node.status()['kernel']['longest_hold']:.1f} ms")

        # One change of the table, in all of them.
        larger = large_document(cluster, labels + ["1.2.3.4:5000", "1.2.3.5:5000"])
        steps = node.status()["namespaces"]["steps"]
        cpu, began = cpu_s(node), time.monotonic()
        put(larger, document)

        def everywhere():
            s = node.status()["namespaces"]
            return s["steps"] >= steps + N_NAMESPACES and s["programmed"] == N_NAMESPACES
        wait_until(everywhere, "the change is in all of them", timeout=60, interval=0.05)
        s = node.status()["namespaces"]
        print(f"one more VIP in all of them: {time.monotonic() - began:.2f} s from the file, "
              f"{1000 * (cpu_s(node) - cpu) / N_NAMESPACES:.2f} ms CPU and {(s['steps'] - steps) / N_NAMESPACES:.0f} "
              "commands each")
        assert "1.2.3.5:5000" in subprocess.run(["nsenter", f"--net=/run/netns/{names[-1]}", "ipvsadm", "-Sn"],
                                                text=True, stdout=subprocess.PIPE).stdout

        # At rest: audits.
        audits, busy, began = (node.status()["namespaces"]["audits"], node.status()["namespaces"]["busy"],
                               time.monotonic())
        time.sleep(5)
        wait_until(lambda: node.status()["namespaces"]["audits"] > audits, "an audit has been made")
        s, idle = node.status()["namespaces"], time.monotonic() - began
        print(f"at rest: {100 * (s['busy'] - busy) / idle:.1f} % of a core for {s['audits'] - audits} audits in "
              f"{idle:.0f} s, {1000 * (s['busy'] - busy) / max(1, s['audits'] - audits):.1f} ms each; "
              f"{len(os.listdir(f'/proc/{node.vipd.pid}/fd'))} file descriptors")
        assert s["repairs"] == 0
        if N_NAMESPACES >= 100:  # else what is allocated once weighs too much
            assert cost / N_NAMESPACES < 30, "kB of memory for each namespace"
        wait_until(lambda: len(os.listdir(f"/proc/{node.vipd.pid}/fd")) < n_descriptors + 5,
                   "no namespace keeps a descriptor between its audits")
        if N_NAMESPACES >= 100:  # fewer may well be done before the host is asked
            assert in_midst < N_NAMESPACES, "the host's own change waited for all the others"
        assert (s["busy"] - busy) / idle < 0.2, "share of a core at rest"
    finally:
        if node.vipd:
            node.kill_vipd()
        ip([f"netns del {n}" for n in names])
        subprocess.run(["rm", "-rf", cni_dir(node)], check=True)
