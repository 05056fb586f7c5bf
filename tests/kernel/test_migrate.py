# SPDX-License-Identifier: GPL-2.0-or-later
"""vipd-migrate moves a node from a stand-in for dcos-l4lb to vipd, and back; and what vipd says beside dcos-net."""
import contextlib
import itertools
import re
import shutil
import socket
import threading
import time

import pytest
from cluster import HELLOWORLD, REPO, VIPD, Cluster, has_iptables, ip, wait_until
from container import Container
from dcos import SUFFIX, DcosNode
from endpoints import endpoint
from namespace import inside
from stock import REQUEST, with_ipset_protocol

pytestmark = pytest.mark.skipif(not has_iptables(), reason="this kernel has no NAT, which DC/OS needs")

N_BACKENDS, MAPPED = 8, "172.17.0.3"
WEB = "tcp", "11.225.36.193", 80
OLD_KERNEL = ["setarch", "--uname-2.6"]  # vipd then uses iptables, as without nftables.
TRACK = "ip6tables -A FORWARD -m conntrack --ctstate NEW"
# Without a rule that spares VIPs, the mapping of the host's port 80 would capture them all.
NETWORK = f"""set -e; sysctl -qw net.ipv6.conf.all.forwarding=1; ip addr add fd00:bb::1/64 dev docker0 nodad
for chain in PREROUTING OUTPUT; do for protocol in tcp udp; do
    iptables -t nat -A $chain -m addrtype --dst-type LOCAL -p $protocol --dport 80 -j DNAT --to {MAPPED}:8080
done; done"""
# Other programs' services, one of them at the address of a VIP.
FOREIGN = "".join(f"-A {service} -s rr\n-a {service} -r 10.0.0.99:81 -m -w 7\n-a {service} -r 10.0.0.98:81 -m -w 0\n"
                  for service in ("-t 10.0.0.11:81", f"-t {WEB[1]}:81", "-f 5"))
# For BASH_ENV: kills the script after its change number $KILL_AFTER.
KILLER = r"""
changes='^(mv|rm).*vipd\.conf|^cp|link (add|set)|-batch|flush|create|restore|restart| -[RA]|_networking|cleanup'
step() {
    command "$@" || return
    [[ $* =~ $changes ]] || return 0
    echo "${*:1:3}" >>"$STEPS"
    [ "$(wc -l <"$STEPS")" != "$KILL_AFTER" ] || kill -9 0
}
for p in cp mv rm ip ipset ipvsadm ip6tables systemctl timeout vipd; do eval "$p() { step $p \"\$@\"; }"; done
"""


def deploy(cluster, name, node, netns, port, host_port, **more):
    node.spawn(name, ["nsenter", f"--net=/run/netns/{netns}", HELLOWORLD, "-listen", f":{port}", "-say-string", name,
                      "-udp"])
    mapping = {"container_port": port} if port != host_port else {}
    cluster.control("app", id=f"/{name}", agents=[node.address], listens=False, **more, ports=[
        {"name": protocol, "protocol": protocol, "host_port": host_port, "labels": {"VIP_0": f"/{name}:80"}, **mapping}
        for protocol in ("tcp", "udp")])


@contextlib.contextmanager
def under_dcos_l4lb(tracks=True, **options):
    """The VIP `web` has a task on another node, in both families. `near` and `mapped` have one on this node."""
    with Cluster(nodes=2) as cluster, Container(cluster.nodes[0]) as box, DcosNode(box.node, **options) as dcos:
        (node, other), task, dcos.box = cluster.nodes, f"{box.netns}2", box
        ip([f"netns add {task}"])
        dcos.callback(ip, [f"netns del {task}"])
        ip([f"link add box1 up master docker0 type veth peer name eth0 netns {task}"], node.netns)
        ip(["link set eth0 up", f"addr add {MAPPED}/16 dev eth0", "route add default via 172.17.0.1"], task)
        ip(["addr add fd00:bb::2/64 dev eth0 nodad", "route add default via fd00:bb::1"], box.netns)
        ip([f"route add fd00:bb::/64 via {node.address6}"], other.netns)
        node.run(f"{NETWORK}\n{TRACK * tracks}\nipvsadm -R", input=FOREIGN)
        deploy(cluster, "web", other, other.netns, 8080, None, network="container", families=[4, 6])
        deploy(cluster, "near", node, node.netns, 8081, 8081)
        deploy(cluster, "mapped", node, task, 8080, 80, network="container", address=MAPPED)
        cluster.master.start_vipd(kernel="none", key_file=cluster.new_key(), overlay_port=61421, poll_interval="1s")
        dcos.restart_vipd()
        dcos.learn(N_BACKENDS)
        dcos.net.start_manager()
        yield dcos


@pytest.fixture
def dcos():
    with under_dcos_l4lb() as node:
        yield node


def connect(dcos, netns, key):
    protocol, address, port = key
    with inside(netns):
        s = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET,
                          socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM)
    if ":" in address and netns == dcos.node.netns:  # dcos-l4lb's routes name no source
        s.bind((dcos.node.address6, 0))
    s.settimeout(10)
    s.connect((address, port))
    return s


def ask(s, name):
    try:
        s.send(REQUEST)
        answer = s.recv(999).decode()
    except OSError as error:
        answer = str(error)
    assert f"says {name}" in answer, f"{s}: {answer}"


@contextlib.contextmanager
def losing_nothing(dcos):
    """Each way to each VIP has new connections, a busy one, and one that is silent until the end. With dcos-l4lb, a
    container gets no answer by UDP from its own host."""
    ways = [(netns, (protocol, address, 80), name) for netns in (dcos.node.netns, dcos.box.netns)
            for protocol in ("tcp", "udp") for name in ("web", "near", "mapped")
            for address in dcos.net.names[name + SUFFIX] if (netns, protocol, name) != (dcos.box.netns, "udp", "near")]
    ended, failures, counts = threading.Event(), [], itertools.count()

    def keep_asking():
        while not failures and not ended.wait(0.1):
            for (netns, key, name), held in zip(ways, busy):
                try:
                    ask(held, name)
                    held = None
                    with connect(dcos, netns, key) as new:
                        ask(new, name)
                    next(counts)
                except (OSError, AssertionError) as error:
                    failures.append(("open" if held else "new", netns, key, name, error))

    with contextlib.ExitStack() as stack:
        busy, silent = ([stack.enter_context(connect(dcos, *way[:2])) for way in ways] for _ in range(2))
        for way, s in zip(ways * 2, busy + silent):
            ask(s, way[2])
        thread = threading.Thread(target=keep_asking)
        thread.start()
        try:
            yield
            time.sleep(0.5)
        finally:
            ended.set()
            thread.join()
        assert not failures
        for way, s in zip(ways, silent):
            ask(s, way[2])
    print(f"none of {next(counts)} new and {2 * len(ways)} open connections has failed")


def kernel_of(dcos):
    text = dcos.node.run("ipvsadm -Sn; ipset list -n; ip route show table all; ip -br link show type dummy; ip rule; "
                         "iptables-save; ip6tables-save; nft list tables").stdout
    return sorted(line for line in text.splitlines() if not re.match("[#:]|.*fe80::", line))


def assert_with_vipd(dcos):
    dcos.node.wait_no_diff()
    kernel = kernel_of(dcos)
    assert not dcos.net.manager_runs and dcos.off_switch.exists() and not dcos.node.status()["kernel"]["observe_only"]
    assert not [line for line in kernel if re.search("dcos-l4lb|^(local|fd01).* minuteman|fd01.* lo ", line)]
    assert set(FOREIGN.splitlines()) <= set(kernel)


def assert_with_dcos(dcos, kernel):
    assert dcos.net.manager_runs and not dcos.off_switch.exists() and dcos.node.status()["kernel"]["observe_only"]
    assert kernel_of(dcos) == kernel


def problems(dcos):
    return {p["id"]: p for p in dcos.node.status()["problems"]["list"] if p["severity"] != "note"}


@pytest.mark.parametrize("rules, n_more", [
    ("nftables", 0), ("iptables", 0), pytest.param("nftables", 1000, marks=pytest.mark.long)])
def test_a_round_trip_loses_nothing(rules, n_more):
    with under_dcos_l4lb(under=OLD_KERNEL if rules == "iptables" else with_ipset_protocol(6)) as dcos:
        for first in range(0, n_more, 20):
            dcos.node.cluster.deploy(f"/many{first}", {f"VIP_{i}": f"/n{first + i}:80" for i in range(20)},
                                     command=False)
        dcos.learn(N_BACKENDS + n_more)
        kernel, settings = kernel_of(dcos), sorted(dcos.conf.read_text().splitlines())
        with losing_nothing(dcos):
            assert f"Services: {N_BACKENDS + n_more}." in dcos.migrate("take")
            assert_with_vipd(dcos)
            assert dcos.node.status()["firewall"]["by"] == rules
            with losing_nothing(dcos):
                dcos.migrate("back")
        assert_with_dcos(dcos, kernel)
        assert sorted(dcos.conf.read_text().splitlines()) == settings


@pytest.mark.long
@pytest.mark.parametrize("turns_round", [False, True], ids=["again", "the other way"])
def test_the_script_is_killed_after_each_change(dcos, turns_round):
    kernel, killer, steps = kernel_of(dcos), dcos.node.dir / "killer", dcos.node.dir / "steps"
    killer.write_text(KILLER)

    def is_killed(verb, n):
        steps.write_text("")
        done = dcos.run(f"BASH_ENV={killer}", f"STEPS={steps}", f"KILL_AFTER={n}", "setsid",
                        REPO / "tools/vipd-migrate", verb)
        print(verb, n, steps.read_text().splitlines()[-1], done.returncode)
        assert done.returncode in (0, -9), done
        return done.returncode != 0

    def finish(verb):
        dcos.migrate(verb)
        assert_with_vipd(dcos) if verb == "take" else assert_with_dcos(dcos, kernel)

    for n in itertools.count(1):
        killed = False
        with losing_nothing(dcos):
            for verb, opposite in itertools.permutations(["take", "back"]):
                killed |= is_killed(verb, n)
                if turns_round:
                    finish(opposite)
                finish(verb)
        if not killed:
            break
    assert n > 12


def test_check_names_what_would_hurt():
    with under_dcos_l4lb(tracks=False, under=OLD_KERNEL) as dcos, connect(dcos, dcos.box.netns, (
            "tcp", dcos.net.names["web" + SUFFIX][1], 80)) as untracked:
        net, node, (far,) = dcos.net, dcos.node, dcos.net.vips[WEB].values()
        node.cluster.deploy("/refused", {"VIP_0": "10.0.0.77:80"}, command=False)
        dcos.learn(N_BACKENDS + 1)
        net.names["web" + SUFFIX].append("11.225.36.194")
        net.names["near" + SUFFIX], net.names["mapped" + SUFFIX] = net.names["mapped" + SUFFIX], ["12.0.0.1"]
        net.vips["tcp", "11.225.36.194", 80] = net.vips["tcp", "1.2.3.4", 80] = {("10.0.0.12", 9000): far}
        net.vips[WEB]["10.0.0.12", 9001] = far
        net.push()
        (node.dir / "dcos/cni/l4lb").mkdir(parents=True)
        (node.dir / "dcos/cni/l4lb/task").touch()
        assert re.search("containers are registered.*drain the node", dcos.migrate("check", 1))
        (node.dir / "dcos/cni/l4lb/task").unlink()
        net.listens_everywhere = dcos.resolved_runs = True
        time.sleep(1)  # the script reads the file's time in seconds
        dcos.conf.write_text(dcos.conf.read_text().replace("resolved = no", "rules = no\nmasquerade = no"))
        kernel, settings = kernel_of(dcos), dcos.conf.read_text()

        said = dcos.migrate("take", 1)
        expected = [("web.* answers 11.225.36.194", "second spelling"), ("near.* given to mapped", "rename"),
                    ("mapped.* answers 12.0.0.1", "named_range"), ("10.0.0.77:80: vipd refuses", "allow_vips"),
                    ("1.2.3.4:80: .* does not have it", "vipctl tasks"), ("web.* backend 10.0.0.12:9001", "vipctl why"),
                    ("every address", "resolved = no"), ("IPv6", TRACK),
                    ("without vipd's rules", "remove rules"), ("has changed since", "restart vipd"),
                    ("without masquerading", "masquerade = yes")]
        for problem, cure in expected:
            assert re.search(f"PROBLEM .*{problem}.*\n +Fix .*{cure}", said), said
        assert said.count("PROBLEM") == len(expected) and "nothing was changed" in said, said
        assert_with_dcos(dcos, kernel)
        assert dcos.conf.read_text() == settings

        node.cluster.scale("/refused", 0)
        dcos.learn(N_BACKENDS)
        node.run(TRACK)
        assert "1 of the containers' IPv6 connections" in dcos.migrate("check", 1)
        ask(untracked, "web")
        net.names = {}
        said = dcos.migrate("check", 1)
        assert "IPv6" not in said and "no name of a VIP resolves" in said


def test_check_passes_what_would_not_hurt(dcos):
    net, node = dcos.net, dcos.node
    node.cluster.deploy("/starting", {"VIP_0": "/starting:80", "VIP_1": "/web:80"}, command=False, listens=False)
    wait_until(lambda: len(node.vips()) > N_BACKENDS, "only vipd has heard of a task")
    net.vips[WEB]["10.0.0.12", 9000] = 0, "10.0.0.12"  # It is being killed.
    net.vips["tcp", "1.2.3.4", 80], net.dead_agents = {("10.0.0.66", 9000): (1, "10.0.0.66")}, {"10.0.0.66"}
    net.push()
    node.run(f"ipvsadm -a -t {WEB[1]}:80 -r 10.0.0.12:9001 -m")  # An earlier dcos-net has left it.
    net.listens_everywhere = dcos.resolved_runs = True
    kernel = kernel_of(dcos)
    assert "vipd agrees" in dcos.migrate("check")

    # What the script cannot be sure of stops it.
    net.is_old = True
    assert "1.13.9" in dcos.migrate("take", 1)
    net.is_old, net.fails_at = False, "get_state"
    assert "{error,not_found}" in dcos.migrate("take", 1)
    (dcos.programs / "dcos-net-env").rename(dcos.programs / "away")
    assert "missing: dcos-net-env" in dcos.migrate("take", 1)
    (dcos.programs / "away").rename(dcos.programs / "dcos-net-env")
    node.cluster.cut(node.cluster.master)
    dcos.restart_vipd()
    assert "table is not complete" in dcos.migrate("take", 1)
    assert_with_dcos(dcos, kernel)


def host_of(dcos):
    """What the trial of the kernel must not touch."""
    sysctls = dcos.node.run("sysctl -a -r 'conntrack_(max|buckets)|vs.(expire|conntrack)'").stdout
    return kernel_of(dcos), sysctls, dcos.conf.read_text(), dcos.node.status()["pid"]


def test_check_tries_the_kernel(dcos):
    before = host_of(dcos)
    odd = dcos.node.dir / ("a long # name " * 9)
    odd.mkdir()
    done = dcos.run("env", f"--chdir={odd.parent}", f"TMPDIR={odd.name}", REPO / "tools/vipd-migrate", "check")
    assert done.returncode == 0 and "can program this kernel" in done.stdout and not list(odd.iterdir()), done
    done = dcos.run(*OLD_KERNEL, REPO / "tools/vipd-migrate", "take")
    assert done.returncode == 1 and "PROBLEM  vipd needs Linux 4.18, and this is 2.6" in done.stdout, done
    dcos.install_vipd(*with_ipset_protocol(5), VIPD)
    said = dcos.migrate("take", 1)
    assert re.search("PROBLEM .*ipset.*Protocol not supported", said) and "nothing was changed" in said, said
    assert host_of(dcos) == before and dcos.net.manager_runs and not dcos.off_switch.exists()


@pytest.mark.long
def test_a_vipd_that_cannot_program_the_kernel_gets_no_node(dcos):
    dcos.install_vipd(*with_ipset_protocol(7), "HOSTSHIM_NO_DUMMY=1", VIPD)
    dcos.restart_vipd()
    kernel = kernel_of(dcos)
    said = dcos.migrate("take", 1)
    assert re.search("PROBLEM .*dummy", said), said
    assert_with_dcos(dcos, kernel)


@pytest.mark.parametrize("fault", [
    "kernel", pytest.param("program", marks=pytest.mark.long), pytest.param("settings", marks=pytest.mark.long)])
def test_back_finishes_when_vipd_does_not_start(dcos, fault):
    kernel, settings, evaluate = kernel_of(dcos), dcos.conf.read_text(), dcos.net.evaluate

    def break_vipd_after_the_check(code):
        if "enable_networking, false" in code:
            dcos.install_vipd(*{"kernel": [*with_ipset_protocol(5), VIPD], "program": ["/no/such/library"],
                                "settings": [VIPD]}[fault])
            dcos.conf.write_text(dcos.conf.read_text() + "\nno_such_setting = 1\n" * (fault == "settings"))
        return evaluate(code)

    dcos.net.evaluate = break_vipd_after_the_check
    with losing_nothing(dcos):
        for _ in range(2):
            said = dcos.migrate("take", 1)
            assert said.endswith("run vipd-migrate back\n"), said
        done = dcos.run(REPO / "tools/vipd-migrate", "back")
        assert done.returncode == 0 and done.stdout.endswith("This node now uses dcos-l4lb.\n"), done
    assert dcos.net.manager_runs and not dcos.off_switch.exists() and kernel_of(dcos) == kernel
    assert set(settings.splitlines()) <= set(dcos.conf.read_text().splitlines())


@pytest.mark.long
@pytest.mark.parametrize("program", ["/no/such/library", "false"])
def test_back_finishes_when_vipd_breaks_after_the_move(dcos, program):
    dcos.migrate("take")
    wait_until(lambda: not dcos.node.status()["firewall"]["protecting"], "no client has a VIP's address", 90)
    dcos.node.stop_vipd()
    dcos.install_vipd(program)
    done = dcos.run(REPO / "tools/vipd-migrate", "back")
    assert done.returncode == 0 and "vipd cannot flush" in done.stdout, done
    assert "vipd" not in dcos.node.run("nft list tables; ip link").stdout
    with losing_nothing(dcos):
        assert dcos.net.manager_runs


def test_status_warns_of_an_unfinished_move(dcos):
    assert "dcos-unfinished" not in problems(dcos)
    dcos.off_switch.touch()
    dcos.net.evaluate("enable_networking, false")
    assert problems(dcos)["dcos-unfinished"]["severity"] == "warning"
    assert "vipd-migrate take" in dcos.node.vipctl("status", json=False, check=False).stdout.splitlines()[0]
    dcos.migrate("take")
    assert "dcos-unfinished" not in problems(dcos)


def test_back_asks_waits_for_drains_and_restores_the_weights(tmp_path):
    with under_dcos_l4lb(services_dir=tmp_path, drain_timeout="10min") as dcos:
        node, cluster = dcos.node, dcos.node.cluster
        dcos.migrate("take")
        (tmp_path / "own.conf").write_text("[own]\nvip = own:80\nport = 8081\n")
        for name, more in ("starting", {}), ("sick", {"health_check": True, "healthy": False}):
            cluster.deploy(f"/{name}", {"VIP_0": "/web:80"}, command=False, listens=False, **more)
        with connect(dcos, node.netns, ("tcp", *dcos.net.names["near" + SUFFIX], 80)) as draining:
            wait_until(lambda: len(node.services()[f"tcp {WEB[1]}:80"]) == 3, "the new tasks are in the kernel")
            cluster.scale("/near", 0)
            dcos.learn(N_BACKENDS)
            assert "would end: own.vip.internal:80" in dcos.migrate("back", 1)
            assert_with_vipd(dcos)

            back = node.spawn("back", [*dcos.within, "sh", "-c", f"echo yes | {REPO}/tools/vipd-migrate back"])
            wait_until(lambda: "Waiting for up to 10min" in back.output(), "the script waits")
            time.sleep(3)
            ask(draining, "near")
            assert not dcos.net.manager_runs
        assert back.popen.wait(120) == 0, back.output()
        assert {vip: backends for vip, backends in node.services().items() if vip.endswith(":80")} == {
            f"{key[0]} {endpoint(*key[1:])}": {endpoint(*to): weight for to, (weight, _) in backends.items()}
            for key, backends in dcos.net.vips.items()}
        assert sorted(node.services()[f"tcp {WEB[1]}:80"].values()) == [0, 1, 1]


@pytest.mark.long
def test_a_node_without_dcos_sets_goes_back_while_vipd_is_stopped(dcos):
    dcos.net.evaluate("cleanup()")
    dcos.net.has_sets = False
    assert f"{WEB[1]}:81 is at the address of a VIP" in dcos.migrate("take", 1)
    dcos.node.run(f"iptables -t nat -F PREROUTING; iptables -t nat -F OUTPUT; ipvsadm -D -t {WEB[1]}:81")
    kernel = kernel_of(dcos)
    with losing_nothing(dcos):
        dcos.migrate("take")
        dcos.node.run(TRACK.replace("-A", "-D"))
        dcos.node.stop_vipd()
        dcos.migrate("back")
    assert_with_dcos(dcos, kernel)


def assert_says_dcos_is_active(dcos):
    wait_until(lambda: "dcos-active" in problems(dcos), "vipd notices dcos-l4lb")
    wait_until(lambda: dcos.node.status()["verdict"] == "warning", "vipd takes no VIP for down")
    assert "vipd-migrate take" in dcos.node.status()["summary"]
    why = dcos.node.vipctl("why", "web.marathon", json=False)
    assert why.returncode == 0 and "dcos-l4lb" in why.stdout, why.stdout
    dcos.migrate("take")
    assert_with_vipd(dcos)
    assert "dcos-active" not in problems(dcos)


def test_an_upgrade_of_dcos_starts_dcos_l4lb_again():
    with under_dcos_l4lb(audit_interval="3s") as dcos:
        assert "dcos-active" not in problems(dcos)
        # After a reboot, dcos-l4lb can be the first to make the services.
        dcos.conf.write_text(dcos.conf.read_text().replace("kernel = none", ""))
        # A slow ip lets an audit of vipd come between the script's changes of the sets and of the routes.
        slow_ip = dcos.programs / "ip"
        slow_ip.write_text(f'#!/bin/sh\n[ "$1" != -batch ] || sleep 5\nexec {shutil.which("ip")} "$@"\n')
        slow_ip.chmod(0o755)
        with losing_nothing(dcos):
            dcos.restart_vipd()
            assert_says_dcos_is_active(dcos)
        slow_ip.unlink()
        wait_until(lambda: not dcos.node.status()["firewall"]["protecting"], "no client has a VIP's address", 90)
        with losing_nothing(dcos):
            dcos.off_switch.unlink()
            dcos.net.start_manager()
            assert_says_dcos_is_active(dcos)


def test_status_warns_of_a_second_spelling_after_the_move(dcos):
    dcos.migrate("take")
    assert "name-differs" not in problems(dcos)
    del dcos.net.names["near" + SUFFIX]  # dcos-net has not heard of it yet.
    dcos.net.names["web" + SUFFIX].append("11.225.36.194")
    found = wait_until(lambda: problems(dcos).get("name-differs"), "vipd warns", 60, 0.5)
    assert found["objects"] == ["web" + SUFFIX] and "11.225.36.194" in found["evidence"]
    dcos.net.names["web" + SUFFIX].pop()
    wait_until(lambda: "name-differs" not in problems(dcos), "the warning ends", 60, 0.5)
