# SPDX-License-Identifier: GPL-2.0-or-later
"""A host that stands still, is behind a queue, shuts down or is replaced. agent/readiness/rules.h has the rules."""
import concurrent.futures
import contextlib
import re
import select
import signal
import socket
import time

import pytest
from cluster import CLEAN_KERNEL, CLEAN_RULES, has_iptables, ip, wait_until
from namespace import inside
from service_kinds import ADDRESS, PORT, Hosts, changes
from services import in_this_boot, new_boot
from timing import unless_stalled, wait_in_time
from waiting import Sockets, is_reset


@pytest.mark.quick
@pytest.mark.parametrize("seconds", [4, pytest.param(10, marks=pytest.mark.long)])
def test_sessions_outlive_a_pause(cluster, seconds):
    with Hosts(cluster) as h:
        first = h.nodes[0]
        sessions = [h.session_at(name, first) for name in ("equal", "only", "backup", "primary")]
        with h.paused(first):
            time.sleep(seconds)
            assert [h.used(name) for name in ("only", "primary", "backup")] == [[first], [first], h.nodes[1:]]
        for c in sessions:
            c.assert_works()
        assert h.session("primary")[1] is first


@pytest.mark.parametrize("slow, delay_ms, seconds", [
    ("backend", 800, 8),
    *(pytest.param(slow, ms, 45, marks=pytest.mark.long) for slow in ("backend", "client") for ms in (500, 1950))])
def test_a_queue_on_a_link_wakes_no_backup_and_cuts_nothing(cluster, slow, delay_ms, seconds):
    """The long cases outlast the 30 s after which handshakes without an answer make a backend silent."""
    cluster.vipd_options.update(dead_confirm="4s")
    with Hosts(cluster) as h:
        first, port = h.nodes[0], PORT["backup"]
        direct = h.connect(h.client, first.address, port, h.listeners[first, "backup"])
        sessions = [h.session_at(name, first) for name in ("equal", "backup", "primary")]
        host, before = first if slow == "backend" else h.client, len(h.events())
        host.run(f"tc qdisc add dev eth0 root netem delay {delay_ms}ms")
        h.callback(host.run, "tc qdisc del dev eth0 root")
        end, reached = time.monotonic() + seconds, set()
        while time.monotonic() < end:
            direct.assert_works()
            reached.add(h.session("backup")[1].name)
        host.run("tc qdisc change dev eth0 root netem delay 0ms")
        h.wait_status(first, "up")
        with unless_stalled():
            assert reached == {first.name}
            for name in "backup", "sticky", "primary":
                assert [line for line in h.events()[before:] if f"{ADDRESS}:{PORT[name]}" in line] == []
            for c in sessions:
                c.assert_works()


def test_short_pauses_wake_no_backup_and_move_no_client(cluster):
    with Hosts(cluster) as h:
        home, before = h.session("sticky")[1], len(h.events())
        for node in h.nodes[0], h.nodes[0], home, home:
            with h.paused(node):
                time.sleep(0.5)
        assert any(m.get("held") for m in h.client.api("/v1/nodes"))
        for name in "backup", "primary":
            assert [line for line in h.events()[before:] if f"{ADDRESS}:{PORT[name]}" in line] == []
        assert (h.session("sticky")[1], h.session("backup")[1]) == (home, h.nodes[0])


@pytest.mark.cluster(nodes=3)
@pytest.mark.parametrize("seconds", [4, pytest.param(17, marks=pytest.mark.long)])
def test_hosts_that_vanish_together_keep_their_roles(cluster, seconds):
    """As behind one switch. The backup's host is the last to go, and the first to return."""
    with Hosts(cluster) as h:
        (first, second), before = h.nodes, len(h.events())
        session = h.session_at("backup", first)
        since = time.monotonic()
        with h.paused(first):
            cluster.cut(second)
            time.sleep(seconds)
            cluster.mend(second)
            h.wait_status(second, "up")
            wait_in_time(lambda: h.used("equal") == [second], "the kernel follows", 0.5)
        time.sleep(2)
        with unless_stalled(since):
            for name in "backup", "sticky":
                assert [line for line in h.events()[before:] if f"{ADDRESS}:{PORT[name]}" in line] == []
            session.assert_works()


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
@pytest.mark.parametrize("case", ["one answers in between", "the other does", "one vipd ends", "both end"])
def test_hosts_that_vanish_together_keep_their_roles_on_a_rough_way_back(cluster, case):
    with Hosts(cluster, check="check = /bin/true") as h:
        (first, second), before = h.nodes, len(h.events())
        ended = {"one vipd ends": [first], "both end": h.nodes}.get(case, [])
        for node in h.nodes:
            cluster.cut(node)
        for node in ended:
            node.kill_vipd()
        time.sleep(4)
        since = time.monotonic()
        if not ended:
            node = second if case == "one answers in between" else first
            cluster.mend(node)
            h.wait_status(node, "up")
            time.sleep(0.5)  # until its links have measured it, it counts as slow (docs/dev/overlay.md)
            cluster.cut(node)
            time.sleep(4)
        for node in second, first:
            cluster.mend(node)
        for node in reversed(ended):
            h.wait_status(node, "agentless")
            node.start_vipd(services_dir=node.dir)
        cluster.wait_members()
        time.sleep(2)
        with unless_stalled(since):
            for name in "backup", "sticky":
                assert [line for line in h.events()[before:] if f"{ADDRESS}:{PORT[name]}" in line] == []


@pytest.mark.long
@pytest.mark.cluster(nodes=3)
def test_a_sticky_client_that_is_cut_off_moves_once_and_to_its_own_host(cluster):
    own, vip = cluster.master, f"{ADDRESS}:7100"
    cluster.vipd_options.update(key_file=cluster.new_key(), contacts=own.address, masters=None, ipv6="no",
                                offers_dir="")
    service = f"[web]\nvip = {vip}\naffinity = client\n"

    def n_used():
        return sum(weight > 0 for weight in own.services().get(f"tcp {vip}", {}).values())

    def tries_until(n):
        def holds():
            own.run(f"timeout 0.2 bash -c '</dev/tcp/{ADDRESS}/7100'; true")
            return n_used() <= n
        wait_until(holds, f"at most {n} backends are in use", 25)
        return time.monotonic()

    with Sockets() as sockets:
        local, *others = [sockets.listen(node, 7100) for node in (own, *cluster.nodes)]
        for node in cluster.nodes:
            (node.dir / "web.conf").write_text(service)
        for node in cluster.every_node:
            node.start_vipd(services_dir=node.dir)
        cluster.wait_members()
        wait_until(lambda: n_used() == 3, "the other hosts have backends")
        sockets.connect(own, ADDRESS, 7100, *others)
        (own.dir / "web.conf").write_text(service)
        wait_until(lambda: n_used() == 4, "its own host has one")
        cluster.part([own])
        try:
            first_out, last_out = tries_until(3), tries_until(1)
            sockets.connect(own, ADDRESS, 7100, local)  # only a connection moves it
        finally:
            cluster.merge()
        with unless_stalled(since=first_out):
            assert last_out - first_out < 2
        wait_until(lambda: n_used() > 1, "other hosts are back")
        while select.select([local], [], [], 0)[0]:
            local.accept()[0].close()
        sockets.connect(own, ADDRESS, 7100, local).assert_works()


@pytest.mark.long
@pytest.mark.parametrize("fault", ["cable", "link", "split", "gossip"])
def test_a_node_that_is_cut_off_turns_to_its_own_backends(own_cluster, fault):
    cluster = own_cluster
    own, ports = cluster.master, {name: PORT[name] for name in ("equal", "backup", "sticky")}
    cluster.vipd_options.update(key_file=cluster.new_key(), contacts=own.address, masters=None, ipv6="no",
                                offers_dir="")

    def n_used():
        services = own.services()
        return [sum(w > 0 for w in services.get(f"tcp {ADDRESS}:{port}", {}).values()) for port in ports.values()]

    with Sockets() as sockets:
        listeners = [sockets.listen(node, port) for node in cluster.every_node for port in ports.values()]
        for node in cluster.every_node:
            lines = {"equal": "", "backup": f"backup = {node is own}", "sticky": "affinity = client"}
            (node.dir / "all.conf").write_text("".join(f"[{name}]\nvip = {ADDRESS}:{port}\n{lines[name]}\n"
                                                       for name, port in ports.items()))
            node.start_vipd(services_dir=node.dir)
        cluster.wait_members()
        wait_until(lambda: n_used() == [3, 2, 3] and not own.unchecked(), "all backends have been checked")
        for port in ports.values():
            sockets.connect(own, ADDRESS, port, *listeners)
        time.sleep(3.5)  # IPVS has counted them
        with cluster.isolating(own, fault):
            wait_until(lambda: own.api("/v1/status")["overlay"]["self"] == "cut off", "it has noticed")
            if fault != "gossip":
                wait_in_time(lambda: n_used()[0] == 1, "its own backend takes over from its equals", 2)
            time.sleep(5)
            assert n_used() == [3 if fault == "gossip" else 1, 2, 3], "no client has missed a backend"
            if fault != "gossip":
                own.run(f"timeout 0.2 bash -c '</dev/tcp/{ADDRESS}/{ports['backup']}'; true")
                wait_in_time(lambda: n_used()[1] == 1, "the backup takes over", 7)
                assert n_used()[2] == 3
                assert "backend-unreachable" not in [p["id"] for p in own.status()["problems"]["list"]]
        wait_until(lambda: n_used() == [3, 2, 3], "all is as before")


@pytest.mark.long
@pytest.mark.cluster(nodes=6)
def test_a_minority_turns_to_the_backends_on_its_side(cluster):
    own, vip, (near, *far) = cluster.master, f"{ADDRESS}:7100", cluster.nodes
    cluster.vipd_options.update(key_file=cluster.new_key(), contacts=own.address, masters=None, ipv6="no",
                                offers_dir="")

    def used():
        return [b for b, weight in own.services().get(f"tcp {vip}", {}).items() if weight]

    with Sockets() as sockets:
        listeners = [sockets.listen(node, 7100) for node in cluster.nodes]
        for node in cluster.nodes:
            (node.dir / "web.conf").write_text(f"[web]\nvip = {vip}\n")
        for node in cluster.every_node:
            node.start_vipd(services_dir=node.dir)
        cluster.wait_members()
        wait_until(lambda: len(used()) == 1 + len(far) and not own.unchecked(), "all backends have been checked")
        sockets.connect(own, ADDRESS, 7100, *listeners)
        time.sleep(3.5)  # IPVS has counted it
        cluster.part([own, near])
        try:
            wait_until(lambda: own.api("/v1/status")["overlay"]["self"] == "minority", "it has noticed")
            wait_in_time(lambda: used() == [f"{near.address}:7100"], "the near backend takes over", 2)
        finally:
            cluster.merge()
        wait_until(lambda: len(used()) == 1 + len(far), "all is as before")


@pytest.mark.parametrize("how, seconds", [(signal.SIGKILL, 0), *(
    pytest.param(*case, marks=pytest.mark.long)
    for case in ((signal.SIGKILL, 8), (signal.SIGTERM, 0), (signal.SIGSTOP, 0), (signal.SIGTERM, 8)))])
def test_a_pause_without_a_vipd_is_no_reboot(cluster, how, seconds):
    """SIGKILL comes during the pause, as from a watchdog, and a new vipd follows. The others come before."""
    with Hosts(cluster, check="check = /bin/true") as h:
        first = h.nodes[0]
        if how != signal.SIGKILL:
            first.vipd.send(how)
            h.wait_status(first, "agentless", "stalled")
        before = len(h.events())
        since = time.monotonic()
        cluster.cut(first)
        if how == signal.SIGKILL:
            first.kill_vipd()
        h.wait_status(first, "down")
        time.sleep(seconds)
        cluster.mend(first)
        h.wait_status(first, "agentless", "stalled")
        time.sleep(1)
        if how == signal.SIGKILL:
            first.start_vipd(services_dir=first.dir)
            h.wait_status(first, "up")
            time.sleep(1)
        with unless_stalled(since):
            for name in ["only", "primary"] + ["backup", "sticky"] * (not seconds):
                assert [line for line in h.events()[before:] if f"{ADDRESS}:{PORT[name]}" in line] == []
        main = h.nodes[1] if seconds and how != signal.SIGKILL else first  # nobody has run the check since
        h.wait("backup", [main])
        h.wait("equal", h.nodes)
        assert (h.session("primary")[1], h.session("backup")[1]) == (first, main)


@pytest.mark.long
def test_after_a_quick_reboot_an_open_port_is_no_passed_check(cluster):
    with Hosts(cluster, check="check = /bin/true") as h:
        first, second = h.nodes
        cluster.cut(first)
        first.kill_vipd()
        h.listeners[first, "primary"].close()
        h.wait("backup", [second])
        before = len(h.events())
        since = time.monotonic()
        cluster.mend(first)
        wait_in_time(lambda: h.used("equal") == h.nodes and not h.used("primary"), "its ports were tried", 2)
        h.listen(first, PORT["primary"])
        time.sleep(12)
        with unless_stalled(since):
            assert not h.used("primary")
            assert [line for line in h.events()[before:] if f"{ADDRESS}:{PORT['backup']}" in line] == []


@pytest.mark.parametrize("replaced", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_vipd_that_starts_during_a_pause_waits_like_the_others(cluster, replaced):
    """With `replaced`, the host that pauses has an earlier id, which has left."""
    cluster.vipd_options.update(forget_after="100s")  # an id leaves after half of it
    with Hosts(cluster) as h:
        first, second = h.nodes
        for node in h.nodes:
            with inside(node.netns):
                h.enter_context(socket.socket(type=socket.SOCK_DGRAM)).bind(("", 7053))
            (node.dir / "udp.conf").write_text(f"[udp]\nvip = {ADDRESS}:7053\nprotocol = udp\n")
        if replaced:
            first.kill_vipd()
            first.start_vipd(services_dir=first.dir, state_dir=first.dir / "new")
            wait_until(lambda: any(m["left"] for m in h.client.api("/v1/nodes")), "the earlier id has left", 90)

        def udp():
            """A flow stays with a backend for as long as that is a destination, also with weight 0."""
            return h.client.services().get(f"udp {ADDRESS}:7053", {})
        wait_until(lambda: list(udp().values()) == [1, 1], "both hosts get flows")
        session, began = h.session_at("equal", first), time.monotonic()
        with h.paused(first):
            h.client.restart_vipd(services_dir=h.client.dir)
            wait_until(lambda: len(udp()) < 2 or h.used("backup") != [first], "the first clients move")
            assert time.monotonic() - began >= 3, udp()
            h.wait("backup", [second])
            wait_until(lambda: list(udp()) == [f"{second.address}:7053"], "the flows move")
        session.assert_works()


@pytest.mark.long
def test_a_closed_port_leaves_no_warning_after_a_silence(cluster):
    def warned():
        return any(p["id"] == "backend-unreachable" for p in h.client.status()["problems"]["list"])
    with Hosts(cluster) as h:
        first = h.nodes[0]
        first.run(f"ip route add blackhole {h.client.address}")
        try:
            h.client.run(f"timeout 4 bash -c '</dev/tcp/{ADDRESS}/{PORT['only']}'; true")
            wait_until(warned, "the backend is out of reach")
            h.listeners[first, "only"].close()
        finally:
            first.run(f"ip route del blackhole {h.client.address}")
        wait_until(lambda: not warned(), "the warning ends")


def reboot(node, lost_files=()):
    if node.vipd:
        node.stop_vipd()
    node.run(CLEAN_RULES * has_iptables() + CLEAN_KERNEL)
    for name in lost_files:
        (node.dir / name).unlink(missing_ok=True)
    new_boot(node)
    node.vipd = node.spawn(f"vipd-{node.name}", in_this_boot(node) + node.vipd_command(services_dir=node.dir))


@contextlib.contextmanager
def gateway(cluster):
    """The nodes' default gateway answers."""
    ip(["address add 10.0.0.254/24 dev br0"], cluster.switch)
    try:
        yield
    finally:
        ip(["address del 10.0.0.254/24 dev br0"], cluster.switch)


@pytest.mark.long
def test_a_slow_network_gives_no_name_back(cluster):
    """The standby has said goodbye, come back and been promoted while the primary rebooted."""
    with Hosts(cluster) as h:
        first, second = h.nodes
        for node in second, h.client:
            node.vipctl("goodbye")
        wait_until(lambda: (first.dir / "members").read_text().count("goodbye") == 2, "the primary has noted that")
        first.stop_vipd()
        cluster.part([first])
        try:
            (second.dir / "all.conf").write_text((second.dir / "all.conf").read_text().replace("false", "true"))
            for node in second, h.client:
                node.restart_vipd(services_dir=node.dir)
            wait_until(lambda: second.vipctl("primary", f"{ADDRESS}:{PORT['primary']}", second.address,
                                             check=False, json=False).returncode == 0, "the standby has the name")
            reboot(first, ["events"])
            time.sleep(8)
        finally:
            cluster.merge()
        with gateway(cluster):
            wait_until(lambda: first.services()[f"tcp {ADDRESS}:{PORT['primary']}"].get(
                f"{second.address}:{PORT['primary']}"), "it follows the move")
        told = first.vipctl("watch", "--once", "--since=0", json=False).stdout.splitlines()
        assert [line for line in told if f"{first.address}:{PORT['primary']} weight 0 -> 1" in line] == []


@pytest.mark.parametrize("case", ["goodbye", *(pytest.param(case, marks=pytest.mark.long)
                                               for case in ("twice", "no goodbye", "no gateway", "away for long"))])
def test_after_a_boot_a_primary_waits_for_no_host_that_has_said_goodbye(cluster, case):
    """Otherwise the others may have moved the name, and only be slower to boot."""
    with Hosts(cluster) as h, gateway(cluster) if case != "no gateway" else contextlib.nullcontext():
        first, second = h.nodes
        members = first.dir / "members"

        def serves():
            return any(first.services().get(f"tcp {ADDRESS}:{PORT['primary']}", {}).values())

        def age(seconds):
            members.write_text(re.sub(r"(?<=goodbye )\d+", lambda m: str(int(m[0]) - seconds), members.read_text()))
        for node in second, h.client:
            if case != "no goodbye":
                node.vipctl("goodbye")
            node.stop_vipd()
            cluster.cut(node)
        for again in range(1 + (case == "twice")):
            time.sleep(30 * again)  # it has gone on alone
            first.stop_vipd()
            age(700 if case == "away for long" else 400)
            reboot(first)
            if case in ("goodbye", "twice"):
                wait_in_time(serves, "the primary has its name", 12)
            else:
                time.sleep(12)
                assert not serves()
                wait_until(serves, "the wait ends", 40)


@pytest.mark.long
@pytest.mark.parametrize("all_restart", [False, True])
def test_after_a_boot_no_client_waits_for_a_long_dead_host(cluster, all_restart):
    """If all nodes restart together, only their memories of services know that host."""
    with Hosts(cluster) as h:
        first, second = h.nodes
        with h.paused(first):
            time.sleep(4)
            if all_restart:
                h.client.stop_vipd()
                second.restart_vipd(services_dir=second.dir)
                h.client.start_vipd(services_dir=h.client.dir)
            reboot(h.client)
            assert wait_until(lambda: h.used("backup"), "the VIP is there", interval=0.005) == [second]


@pytest.mark.long
def test_the_last_host_keeps_its_backup_while_the_others_boot(cluster):
    with Hosts(cluster) as h:
        first, last = h.nodes
        backup = h.listeners[last, "backup"]

        def reaches_backup():
            with contextlib.suppress(OSError):
                return h.connect(last, ADDRESS, PORT["backup"], backup, timeout=0.3)

        cluster.part([last])
        for node in first, h.client:
            node.kill_vipd()
        h.listeners[first, "backup"].close()
        wait_until(reaches_backup, "the backup takes over")
        cluster.merge()
        for _ in range(80):
            h.connect(last, ADDRESS, PORT["backup"], backup)
            time.sleep(0.1)
        assert f"node {first.address} is agentless" in last.vipd.output()


@pytest.mark.long
@pytest.mark.parametrize("silence", [0, 1.5, 20])
@pytest.mark.parametrize("check", ["", "check = /bin/true"], ids=["unchecked", "checked"])
@pytest.mark.parametrize("who", ["client", "backup", "backup-without-memory", "client-after-a-replacement"])
def test_a_boot_wakes_a_backup_only_after_three_seconds_of_silence(cluster, who, check, silence):
    with Hosts(cluster, check) as h:
        first, second = h.nodes
        node = h.client if who.startswith("client") else second
        if who == "client-after-a-replacement":
            first.kill_vipd()
            first.start_vipd(services_dir=first.dir, state_dir=first.dir / "new")
            time.sleep(8)  # the former id is silent for longer than a pause
            h.wait("backup", [first])

        def backup_is_reached(until):
            while time.monotonic() < until:
                with inside(node.netns), socket.socket() as s:
                    s.setblocking(False)
                    s.connect_ex((ADDRESS, PORT["backup"]))
                    ready = select.select([h.listeners[n, "backup"] for n in h.nodes], [], [], 0.005)[0]
                    if h.listeners[second, "backup"] in ready:
                        return True
                    for listener in ready:
                        listener.accept()[0].close()
                        time.sleep(0.002)
            return False

        began = time.monotonic()
        with h.paused(first) if silence else contextlib.nullcontext():
            reboot(node, ["known-services", "members", "documents"] * (who == "backup-without-memory"))
            assert backup_is_reached(began + silence) == (silence > 3)
            assert time.monotonic() - began >= min(silence, 3)
        if silence < 3:
            assert not backup_is_reached(began + 5)
            h.connect(node, ADDRESS, PORT["backup"], h.listeners[first, "backup"])


@pytest.mark.long
def test_a_host_that_has_died_stays_out(cluster):
    """Also when the new primary fails, and when the client's vipd starts and hears of the death anew."""
    with Hosts(cluster) as h:
        first, second = h.nodes
        file = second.dir / "all.conf"
        time.sleep(3.5)  # three failures of this check show a standby
        with h.paused(first):
            file.write_text(file.read_text().replace("/bin/false", f"/usr/bin/test ! -e {second.dir}/stop"))
            h.wait("primary", [second])
            (second.dir / "stop").touch()
            h.wait("primary", [])
            h.client.restart_vipd(services_dir=h.client.dir)
            wait_until(lambda: first.address in [m["address"] for m in h.client.api("/v1/nodes")
                                                 if m["status"] == "down"], "it is known to be down")
            time.sleep(0.5)
            assert [h.used("backup"), h.used("primary")] == [[second], []]


def test_a_goodbye_lasts_until_vipd_starts_again(cluster):
    with Hosts(cluster) as h:
        first = h.nodes[0]
        idle = h.session_at("equal", first)
        first.vipctl("goodbye")
        first.stop_vipd()
        for name in "equal", "backup", "sticky":
            h.wait(name, h.nodes[1:])
        assert h.used("only") == h.used("primary") == [first]
        idle.assert_works()
        cluster.cut(first)
        wait_until(lambda: is_reset(idle.client), "nobody waits for dead_confirm", 12)
        assert any("node-down" in line for line in h.events())
        cluster.mend(first)
        first.start_vipd(services_dir=first.dir)
        h.wait("equal", h.nodes)
        assert h.client.api("/v1/drains") == [] and not any(m["leaving"] for m in h.client.api("/v1/nodes"))


def test_a_port_closes_while_its_vipd_is_stopped(cluster):
    with Hosts(cluster) as h:
        first = h.nodes[0]
        first.stop_vipd()
        h.listeners[first, "equal"].close()
        wait_in_time(lambda: h.used("equal") == h.nodes[1:], "the other backend gets all connections", 6)
        assert h.used("backup") == [first]


@pytest.mark.long
def test_after_a_boot_a_host_that_returns_is_used_only_once_it_listens(cluster):
    with Hosts(cluster) as h:
        first, second = h.nodes
        (first.dir / "udp.conf").write_text(f"[udp]\nvip = {ADDRESS}:7053\nprotocol = udp\n")
        (second.dir / "udp.conf").write_text(f"[udp]\nvip = {ADDRESS}:7053\nprotocol = udp\nbackup = yes\n")
        with inside(second.netns), socket.socket(type=socket.SOCK_DGRAM) as backup:
            backup.bind(("", 7053))

            def wait_backup():
                wait_until(lambda: list(second.services().get(f"udp {ADDRESS}:7053", ())) == [f"{second.address}:7053"],
                           "the backup has the VIP")
            wait_backup()
            for node in first, h.client:
                cluster.cut(node)
                node.stop_vipd()
            reboot(second)
            time.sleep(6)
            wait_backup()
            before = len(changes(second))
            cluster.mend(first)
            first.vipd = first.spawn("vipd-again", first.vipd_command(services_dir=first.dir))
            wait_until(lambda: second.services()[f"tcp {ADDRESS}:{PORT['backup']}"].get(
                f"{first.address}:{PORT['backup']}") and not second.unchecked(), "its backends are back")
            time.sleep(2)
            assert [line for line in changes(second)[before:] if f"{ADDRESS}:7053" in line] == []


def test_a_goodbye_leaves_an_operators_drain(cluster):
    with Hosts(cluster) as h:
        first = h.nodes[0]
        first.vipctl("drain", check=False)
        first.vipctl("goodbye")
        first.restart_vipd(services_dir=first.dir)
        assert len(first.api("/v1/drains")) == 1
        first.vipctl("goodbye")
        first.vipctl("undrain")
        wait_until(lambda: not any(m["leaving"] for m in h.client.api("/v1/nodes")), "undrain takes the goodbye back")


def test_a_dead_hosts_backends_get_no_moment_on_its_successor(cluster):
    with Hosts(cluster) as h:
        first = h.nodes[0]
        cluster.cut(first)
        first.kill_vipd()
        h.wait("equal", h.nodes[1:])
        before = len(h.events())
        (first.dir / "all.conf").unlink()
        first.start_vipd(services_dir=first.dir, state_dir=first.dir / "successor")
        cluster.mend(first)
        wait_until(lambda: PORT["only"] not in [v["port"] for v in h.client.api("/v1/table")], "its services end")
        assert [line for line in h.events()[before:] if f"{first.address}:{PORT['equal']}" in line
                and re.search(r"weight (0 -> )?[1-9]", line)] == []


def test_a_new_machine_does_not_answer_for_the_dead_one(cluster):
    """The same address with another state_dir, which offers one of the services."""
    with Hosts(cluster) as h:
        first = h.nodes[0]
        first.kill_vipd()
        (first.dir / "all.conf").write_text(f"[equal]\nvip = {ADDRESS}:{PORT['equal']}\n")
        first.start_vipd(services_dir=first.dir, state_dir=first.dir / "new")
        for node in cluster.every_node:
            wait_until(lambda node=node: PORT["only"] not in [v["port"] for v in node.api("/v1/table")]
                       and node.api("/v1/table"), f"{node.name} has dropped the service")
        h.wait("backup", h.nodes[1:])
        h.wait("equal", h.nodes)


@pytest.mark.long
def test_a_drain_waits_for_the_clients_of_a_host_that_pauses(cluster):
    with Hosts(cluster) as h, concurrent.futures.ThreadPoolExecutor(1) as pool:
        server, client = h.nodes
        wait_until(lambda: client.services() and not client.unchecked(), "the client's host has the VIPs")
        c = h.connect(client, ADDRESS, PORT["backup"], h.listeners[server, "backup"])
        with h.paused(client):
            drain = pool.submit(server.vipctl, "drain", "--force", "--wait", f":{PORT['backup']}", json=False)
            time.sleep(5)
        time.sleep(4)
        waits = not drain.done()
        c.client.close()
        c.server.close()
        assert waits and drain.result().returncode == 0


@pytest.mark.parametrize("bridge", [pytest.param(False, marks=pytest.mark.long), True])
def test_vips_work_as_soon_as_the_network_has_restarted(own_cluster, bridge):
    """vipd stands still when the address returns, so only what it has left in the kernel counts."""
    cluster = own_cluster  # the node loses its routes and its address of IPv6
    cluster.vipd_options.update(poll_interval="200ms", node_address=None, node_address6=None)
    with Hosts(cluster) as h:
        node = h.nodes[1]
        if bridge:
            node.run("ip link add docker0 up type bridge && ip address add 172.17.0.1/16 dev docker0")
            time.sleep(0.5)
        node.run("ip address flush dev eth0")
        time.sleep(1)
        node.vipd.send(signal.SIGSTOP)
        try:
            node.run(f"ip address add {node.address}/24 dev eth0")
            assert f"src {node.address} " in node.run(f"ip route get {ADDRESS}").stdout
            h.connect(node, ADDRESS, PORT["only"], h.listeners[h.nodes[0], "only"]).assert_works()
        finally:
            node.vipd.send(signal.SIGCONT)
        cluster.wait_members()
        h.session("equal")[0].assert_works()
