# SPDX-License-Identifier: GPL-2.0-or-later
"""The Debian package on a Debian with systemd: installed as docs/start/install.md says, run in the sandbox of
its unit, upgraded under load, purged.

The machine is a node of a cluster whose other nodes have none; its master and its tasks are stand-ins."""
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import time

import crashes
import pytest
from authority import Authority
from cluster import HELLOWORLD, MASTER, REPO, Cluster, Failure, has_iptables, wait_until
from container import Container
from look_ups import LookUps
from machine import Machine
from releases import LAST_VIPD

PACKAGES = pathlib.Path(os.environ["VIPD_PACKAGES"])
CAPABILITIES = {10: "net_bind_service", 11: "net_broadcast", 12: "net_admin", 13: "net_raw"}
VIP = "1.2.3.4:5000"
MIGRATE_PAGE = "tools/vipd-migrate.8"
CONFIG = "[vipd]\nmasters = %s\npoll_interval = 200ms\n"
# What a newly started vipd may take, in a guest on a busy machine.
PATIENCE = 30
# A name that only the server in /etc/resolv.conf knows.
OTHER_NAME, OTHER_ADDRESS = "www.example.org", "10.0.0.80"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=2) as c:
        c.deploy("/web", {"VIP_0": "/web:80", "VIP_1": VIP}, instances=2)
        yield c


@pytest.fixture(scope="module")
def bare(cluster):
    """The machine, with nothing of vipd in it unless a test has installed it."""
    with Machine(cluster.nodes[0], os.environ["VIPD_ROOT"]) as m:
        for name in ("first", "second", "ingress"):
            m.path(f"/root/{name}.deb").write_bytes((PACKAGES / f"{name}.deb").read_bytes())
        # As the guide has it.
        shutil.copy(m.path("/root/first.deb"), m.path("/root/vipd_0.12.0_amd64.deb"))
        cluster.master.spawn("resolver", ["dnsmasq", "-k", "-C/dev/null", "-R", "-h", "--pid-file=", "-uroot", "-z",
                                          "-a10.0.0.1", "--local=/#/", f"--host-record={OTHER_NAME},{OTHER_ADDRESS}"])
        m.run("rm /etc/resolv.conf; echo nameserver 10.0.0.1 >/etc/resolv.conf; systemctl restart systemd-resolved")
        wait_until(lambda: resolves_others(m), "other names resolve before vipd is installed")
        m.before = everything(m), m.node.kernel_state()
        yield m


@pytest.fixture
def machine(bare):
    """The machine with vipd installed, configured and running."""
    if bare.run("dpkg -s vipd", check=False).returncode:
        install(bare, "first")
    if not bare.path("/etc/vipd/vipd.conf").exists():
        configure(bare)
    bare.run("systemctl start vipd")
    wait_until(lambda: vip_answers(bare), "the VIP answers", PATIENCE)
    return bare


def resolves_others(machine):
    return OTHER_ADDRESS in machine.run(f"resolvectl query --cache=no -4 {OTHER_NAME}", check=False).stdout


def console_blocks(page, section):
    text = (REPO / "docs" / page).read_text().split(f"\n## {section}\n")[1].split("\n## ")[0]
    return re.findall(r"^```console\n(.*?)^```", text, re.M | re.S)


def displays(section):
    """The literal displays in a subsection of vipd-migrate(8), as man prints them."""
    text = (REPO / MIGRATE_PAGE).read_text().split(f"\n.Ss {section}\n")[1].split("\n.Ss ")[0].split("\n.Sh ")[0]
    for escape, character in (r"\(aq", "'"), (r"\(ha", "^"), (r"\(ti", "~"), (r"\e", "\\"):
        text = text.replace(escape, character)
    return re.findall(r"^\.Bd -literal\n(.*?)^\.Ed", text, re.M | re.S)


def guide(page, section):
    """What the operator's guide types in a section: (command, the lines typed after it), of each root's
    prompt."""
    for block in displays(section) if page == MIGRATE_PAGE else console_blocks(page, section):
        for command in re.split(r"^# ", block, flags=re.M)[1:]:
            first, *typed = command.splitlines(keepends=True)
            yield first.rstrip(), "".join(typed)


def follow(machine, page, section):
    """Types what the guide says. A status of 1 of vipctl is an answer: what is not well is looked at by the
    tests. Beside it a guest without iptables needs to be told, and the table takes a moment."""
    n = 0
    for command, typed in guide(page, section):
        done = machine.run(f"cd /root; {command}", check=False, timeout=120, input=typed)
        assert done.returncode == 0 or (command.startswith("vipctl") and done.returncode == 1), \
            f"{command}: {done.stdout}{done.stderr}"
        if "/etc/vipd/vipd.conf" in command and not has_iptables():
            machine.run("grep -q ^rules /etc/vipd/vipd.conf || echo rules = no >>/etc/vipd/vipd.conf")
        if command in ("systemctl start vipd", "systemctl restart vipd"):
            wait_until(lambda: json.loads(machine.run("vipctl status --json", check=False).stdout)["table"]["known"],
                       "vipd has a table", PATIENCE)
        n += 1
    assert n > 1, f"{page} has no such section any more, or no commands: {section}"


def install(machine, name):
    machine.run(f"dpkg -i /root/{name}.deb", timeout=120)


def configure(machine, more="", master="http://10.0.0.1:5050"):
    machine.run("[ -e /etc/vipd/key ] || (umask 077; vipctl keygen >/etc/vipd/key)")
    # Debian's User-Mode Linux has none.
    machine.path("/etc/vipd/vipd.conf").write_text(CONFIG % master + more + ("" if has_iptables() else "rules = no\n"))


def wait_in_step(machine):
    wait_until(lambda: machine.run("vipctl diff", check=False).returncode == 0, "the kernel is as the table")


def vip_answers(machine):
    try:
        return machine.node.ask(VIP, timeout=3)
    except Failure:
        return False


def pid(machine):
    """vipd's, as the machine counts; 0 if it does not run."""
    return int(machine.show("vipd", "MainPID"))


def proc_status(machine):
    return dict(re.findall(r"^(\w+):\s*(.*)$", machine.run(f"cat /proc/{pid(machine)}/status").stdout, re.M))


def wait_restarted(machine, before):
    def restarted():
        now = pid(machine)
        return now not in (0, before) and machine.show("vipd", "ActiveState") == "active" and now
    return wait_until(restarted, "systemd has started vipd anew", PATIENCE, 0.2)


def load_of(machine):
    """Clients of the VIP on the machine: of all kinds, and enough that each connection matters."""
    return machine.node.load(VIP, new=50, connections=4, streams=4, rate=200)


def assert_unhurt(report):
    assert report["failures"]["total"] == 0 and report["streams"]["open"] == 4, json.dumps(report)
    assert report["requests"]["answered"] > 100, report


def look_ups_of(machine):
    """At vipd's port, and through systemd-resolved."""
    name = "web.marathon.l4lb.thisdcos.directory"
    wait_until(lambda: machine.run(f"resolvectl query -4 {name}"), "the name resolves", PATIENCE)
    return LookUps(machine.node.netns, name, ("127.0.0.61", "127.0.0.53"))


def everything(machine):
    """All files of the machine that do not belong to the moment."""
    passing = ("/run", "/tmp", "/root", "/var/cache", "/var/lib/apt", "/var/lib/dpkg", "/var/lib/systemd", "/var/log",
               "/var/tmp")
    return set(machine.run("find / -xdev " + " ".join(f"! -path '{p}/*'" for p in passing)).stdout.splitlines())


def test_lintian_has_nothing_to_say():
    assert (PACKAGES / "lintian").read_text() == ""


def test_installed_it_waits_for_a_configuration(bare):
    install(bare, "first")
    assert resolves_others(bare)
    assert bare.show("vipd", "ActiveState") == "inactive" and bare.show("vipd", "ConditionResult") == "no"
    assert bare.run("systemctl is-enabled vipd").stdout.strip() == "enabled"
    checked = bare.run("vipd --check-config", check=False)
    assert checked.returncode == 2 and "/etc/vipd/vipd.conf does not exist" in checked.stderr


def test_the_guide_leads_to_the_first_vip(bare):
    follow(bare, "start/install.md", "By hand")
    follow(bare, "sources/mesos.md", "Add Mesos to a cluster")
    wait_until(lambda: vip_answers(bare), "the VIP answers", PATIENCE)
    assert "web.marathon" in bare.run("vipctl vip /web:80").stdout and bare.run(f"vipload --ask 4 {VIP}").stdout
    assert vip_answers(bare) and "1.2.3.4" in bare.run("vipctl vips").stdout
    assert "10.0.0.11" in bare.run("vipctl members").stdout


def test_the_guide_can_be_read_there(machine):
    pages = [p.relative_to(REPO) for p in (REPO / "docs").rglob("*.md") if p.parent.name != "dev"]
    assert len(pages) > 10
    machine.run("head -q -n1 " + " ".join(f"/usr/share/doc/vipd/{p}" for p in ("README.md", *pages)))


def test_the_example_is_a_configuration(machine):
    example = "/usr/share/doc/vipd/examples/vipd.conf"
    machine.run(f"sed 's|^#masters =.*|masters = http://10.0.0.1:5050|' {example} >/tmp/vipd.conf")
    assert "masters = http://10.0.0.1:5050" in machine.run("vipd --config=/tmp/vipd.conf --check-config").stdout


def test_it_has_the_rights_that_it_needs_and_no_others(machine):
    status = proc_status(machine)
    bounding = int(status["CapBnd"], 16)
    assert {n for n in range(64) if bounding >> n & 1} == set(CAPABILITIES)
    assert status["CapEff"] == status["CapBnd"] and status["NoNewPrivs"] == "1" and status["Seccomp"] == "2"
    # It can do with these all that it has to.
    journal = machine.journal("vipd")
    assert "sysctl net.ipv4.vs.expire_nodest_conn: 1" in journal or \
        machine.run("cat /proc/sys/net/ipv4/vs/expire_nodest_conn").stdout == "1\n"
    assert "not permitted" not in journal and "Read-only" not in journal and "firewall: " not in journal, journal
    assert not has_iptables() or "table ip vipd" in machine.node.run("nft list tables").stdout
    wait_in_step(machine)


def test_what_a_check_can_do_in_the_sandbox(machine):
    """It is vipd's own, apart from the capabilities. A setting gets the value that it has."""
    def sets(name):
        return f'v=$(cat /proc/sys/{name}) && echo "$v" >/proc/sys/{name}'
    can = ["cat /etc/vipd/key", "touch /tmp/by-check", "mkdir /var/lib/vipd/x && rmdir /var/lib/vipd/x",
           sets("net/ipv4/vs/conntrack"), "grep 'CapPrm:.0*$' /proc/self/status", "[ $(nice) = -10 ]",
           "cat /proc/1/cmdline", "systemd-run --wait touch /run/by-unit"]
    cannot = [sets("kernel/core_pattern"), sets("vm/swappiness"), "touch /etc/by-check", "ls /root/first.deb"]
    script = "".join(f"({command}) >/dev/null 2>&1; echo $?\n" for command in can + cannot)
    machine.path("/run/tries").write_text(f"cd /run/vipd; [ -e tried ] || {{ ({script}) >new; mv new tried; }}\n")
    machine.run("vipctl offer tries:80 --port=61420 --check='/bin/sh /run/tries'", check=False)
    try:
        statuses = wait_until(lambda: machine.run("cat /run/vipd/tried").stdout.split(), "it has run", PATIENCE, 0.5)
    finally:
        machine.run("vipctl withdraw tries:80", check=False)
    assert [command for command, status in zip(can + cannot, statuses, strict=True) if status == "0"] == can
    machine.run("[ -e /run/by-unit ] && [ ! -e /tmp/by-check ] && " + " && ".join(cannot) + " && rm /etc/by-check")
    assert machine.show("vipd", "MemoryDenyWriteExecute") == "yes"


def test_its_exposure_is_what_the_guide_says(machine):
    rated = machine.run("systemd-analyze security --offline=yes /lib/systemd/system/vipd.service").stdout
    exposure = re.search(r"Overall exposure level for vipd.service: ([0-9.]+)", rated)[1]
    assert f"rates the exposure {exposure} " in (REPO / "docs" / "reference/trust.md").read_text()


def test_systemd_resolved_asks_it_and_resolves_other_names_as_before(machine):
    def resolves():
        name = "web.marathon.l4lb.thisdcos.directory"
        address = machine.run(f"resolvectl query --cache=no -4 {name}").stdout.split()[1]
        return f"tcp {address}:80" in machine.node.services()
    wait_until(resolves, "a VIP's name resolves", PATIENCE)
    assert resolves_others(machine)
    assert "127.0.0.61" not in machine.run("cat /run/systemd/resolve/resolv.conf").stdout
    machine.run("resolvectl revert vipd0; systemctl restart systemd-resolved")
    wait_until(resolves, "a new systemd-resolved is told, too", PATIENCE, 0.5)
    assert resolves_others(machine)


def test_containers_resolve_all_names_through_systemd_resolved(machine):
    [lines] = re.findall(r"^    (\[Resolve\]\n.*\n)", (REPO / "docs" / "operate/resolvers.md").read_text(), re.M)
    machine.run("mkdir /run/systemd/resolved.conf.d; cat >/run/systemd/resolved.conf.d/containers.conf; "
                "systemctl restart systemd-resolved", input=lines)
    with Container(machine.node) as container:
        container.assert_resolves("web.marathon.l4lb.thisdcos.directory", OTHER_NAME)
    machine.run("rm -r /run/systemd/resolved.conf.d")


def test_logs_have_priorities(machine):
    started = machine.run("journalctl -u vipd -p notice -o cat _PID=$(systemctl show -P MainPID vipd)").stdout
    assert re.search(r"^vipd \S+ started", started, re.M) and "<5>" not in started


def test_the_overlay_runs_ahead_of_others(machine):
    before = pid(machine)
    machine.run("systemctl restart vipd")
    now = wait_restarted(machine, before)
    policies = wait_until(lambda: (lambda p: "RR" in p and p)(
        machine.run(f"ps -L -o cls= -p {now}").stdout.split()), "the overlay's thread is a real-time one")
    assert policies.count("RR") == 1 and machine.run("vipctl members").stdout.count("10.0.0.11")


def test_reload(machine):
    before = pid(machine)
    configure(machine, "drain_timeout = 7s\n")
    machine.run("systemctl reload vipd")
    wait_until(lambda: "reload: done" in machine.journal("vipd"), "the journal tells of the reload")
    assert pid(machine) == before and machine.show("vipd", "ActiveState") == "active"
    machine.path("/etc/vipd/vipd.conf").write_text("[vipd]\nnonsense = 1\n")
    machine.run("systemctl reload vipd")
    wait_until(lambda: "nothing was changed" in machine.journal("vipd"), "a bad configuration is refused")
    assert "the configuration has a mistake" in machine.run("vipctl status").stdout
    assert "keeps running" in machine.run("dpkg -i /root/first.deb").stderr
    assert pid(machine) == before and vip_answers(machine)
    configure(machine)
    machine.run("systemctl reload vipd")


def test_a_bad_configuration_does_not_start_again_and_again(machine):
    machine.run("systemctl stop vipd")
    machine.path("/etc/vipd/vipd.conf").write_text("[vipd]\nnonsense = 1\n")
    assert machine.run("systemctl start vipd", check=False).returncode != 0
    assert machine.show("vipd", "NRestarts") == "0" and machine.show("vipd", "ActiveState") == "failed"
    assert "/etc/vipd/vipd.conf:2: " in machine.journal("vipd")
    configure(machine)
    machine.run("systemctl start vipd")


def test_stopped_it_leaves_the_kernel_forwarding(machine):
    machine.run("systemctl stop vipd")
    assert vip_answers(machine)
    assert not machine.path("/run/vipd").exists() and machine.path("/var/lib/vipd").is_dir()
    machine.run("systemctl start vipd")


def test_a_master_by_https(machine):
    """TLS in the sandbox too."""
    where = machine.node.cluster.dir
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=master "
                   "-addext subjectAltName=IP:10.0.0.1 -keyout tls.key -out tls.crt && cat tls.crt tls.key >tls.pem",
                   shell=True, cwd=where, check=True, capture_output=True)
    machine.node.cluster.master.spawn("https", ["/usr/bin/python3", MASTER, "--listen", "10.0.0.1:5443",
                                                "--cert", where / "tls.pem"])
    machine.path("/etc/vipd/ca.pem").write_bytes((where / "tls.crt").read_bytes())
    configure(machine, "tls_ca = /etc/vipd/ca.pem\n", "https://10.0.0.1:5443")
    machine.run("systemctl restart vipd")

    def status():
        return json.loads(machine.run("vipctl status --json", check=False).stdout)
    wait_until(lambda: status()["source"]["ok"] and status()["table"]["known"], "a document has come", PATIENCE)
    configure(machine)
    machine.run("systemctl restart vipd")


def test_a_restart_fails_no_look_up(machine):
    with look_ups_of(machine) as look_ups:
        machine.run("systemctl restart vipd")
        install(machine, "first")
    assert not look_ups.failures


@pytest.mark.skipif(not LAST_VIPD, reason="git does not have the last release")
def test_an_upgrade_from_the_last_release_fails_no_look_up(machine):
    """That release passes on sockets at port 53, in which queries wait."""
    shutil.copy(LAST_VIPD, machine.path("/usr/sbin/vipd.old"))
    machine.run("mv /usr/sbin/vipd.old /usr/sbin/vipd && systemctl restart vipd")
    wait_in_step(machine)
    load = load_of(machine)
    with look_ups_of(machine) as look_ups:
        install(machine, "first")
        wait_in_step(machine)
    assert not look_ups.failures
    assert_unhurt(load.stop())
    assert not has_iptables() or "127.0.0.61:61" in machine.run("ss -lnu").stdout


def test_killed_it_comes_back(machine):
    load = load_of(machine)
    before = pid(machine)
    machine.run(f"kill -KILL {before}")
    wait_restarted(machine, before)
    wait_in_step(machine)
    assert_unhurt(load.stop())


def test_hanging_it_is_replaced(machine):
    assert machine.show("vipd", "WatchdogUSec") == "30s"
    assert machine.run(f"cut -d ' ' -f 19 /proc/{pid(machine)}/stat").stdout == "-10\n", "it runs ahead of a load"
    machine.run("mkdir -p /run/systemd/system/vipd.service.d && cd /run/systemd/system/vipd.service.d && "
                "printf '[Service]\\nWatchdogSec=4s\\nTimeoutAbortSec=2s\\n' >quick.conf && systemctl daemon-reload && "
                "systemctl restart vipd")
    before = pid(machine)
    time.sleep(5)
    assert pid(machine) == before, "the watchdog is fed"
    load = load_of(machine)
    with crashes.expected(signal.SIGABRT):
        machine.run(f"kill -STOP {before}")
        wait_restarted(machine, before)
    assert_unhurt(load.stop())
    assert "Watchdog timeout" in machine.journal("vipd")
    assert "has crashed" in re.findall("vipd has started.*", machine.run("vipctl events").stdout)[-1]
    machine.run("rm -r /run/systemd/system/vipd.service.d && systemctl daemon-reload && systemctl restart vipd")


def test_containers_with_the_drop_in(machine):
    """A container of another user, by its process; and a namespace that is bound to a path."""
    machine.run("mkdir -p /run/dcos/cni/l4lb && ip netns add late && ip -n late link set lo up")
    machine.run("systemd-run --unit=container --property=PrivateNetwork=yes --uid=daemon sleep infinity")
    main = machine.show("container", "MainPID")
    machine.path("/run/dcos/cni/l4lb/by-process").write_text(f"/proc/{main}/ns/net")
    machine.path("/run/dcos/cni/l4lb/by-path").write_text("/run/netns/late")
    refused = wait_until(lambda: "Operation not permitted" in namespaces(machine) and namespaces(machine),
                         "vipctl tells that vipd may not go in")
    machine.run("mkdir -p /etc/systemd/system/vipd.service.d && cp /usr/share/doc/vipd/examples/"
                "container-namespaces.conf /etc/systemd/system/vipd.service.d/ && systemctl daemon-reload && "
                "systemctl restart vipd")
    for where in ("ip netns exec late", f"nsenter --net=/proc/{main}/ns/net"):
        wait_until(lambda: "1.2.3.4" in machine.run(f"{where} ip route show table local").stdout,
                   f"the container's namespace has the VIP's route ({where}); before: {refused}; "
                   f"now: {namespaces(machine)}", PATIENCE)
    machine.run("rm -r /etc/systemd/system/vipd.service.d /run/dcos; systemctl stop container; ip netns del late; "
                "systemctl daemon-reload; systemctl restart vipd")


def namespaces(machine):
    return machine.run("vipctl namespaces", check=False).stdout


# What dcos-net's unit and dcos-l4lb make for two VIPs, by their sources. The services have no backends here.
DCOS_NET = """#!/bin/sh
ip link add minuteman type dummy
ip link set minuteman up
iptables -t nat -I POSTROUTING -m ipvs --ipvs --vdir ORIGINAL --vmethod MASQ -j MASQUERADE
grep -rqF '[{dcos_l4lb, [{enable_networking, false}]}].' /opt/mesosphere/etc/dcos-net.config.d && exit 0
ipset create dcos-l4lb hash:ip,port counters
ipset create dcos-l4lb-ipv6 hash:ip,port family inet6 counters
ipset add dcos-l4lb 1.2.3.4,tcp:5000
for chain in OUTPUT PREROUTING; do
    iptables -t nat -I $chain -m set --match-set dcos-l4lb dst,dst -m comment --comment "Skip DC/OS L4LB traffic" -j RETURN
done
set -e
ipvsadm -A -t 1.2.3.4:5000 -s wlc
ip route add local 1.2.3.4 dev minuteman table local scope host
ip -6 route add local fd01:c::1 dev lo table local
ip -6 route add fd01:c::1 dev minuteman
"""


def test_moved_from_dcos_l4lb_as_the_guide_says(machine):
    """What dcos-l4lb leaves behind stands in vipd's way until it is taken away. dcos-net itself stays."""
    def move():
        follow(machine, MIGRATE_PAGE, "Take over")
        wait_until(lambda: vip_answers(machine), "vipd has taken over", PATIENCE)
        wait_in_step(machine)
        assert "dcos" not in machine.run("ipset list -n").stdout
        assert "fd01:c::1 " not in machine.run("ip -6 route show table all").stdout
        machine.run("systemctl is-active dcos-net")

    machine.run("vipctl flush --yes; systemctl stop vipd; mkdir -p /opt/mesosphere/etc/dcos-net.config.d")
    machine.path("/opt/mesosphere/dcos-net").write_text(DCOS_NET)
    machine.path("/etc/systemd/system/dcos-net.service").write_text(
        "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=sh /opt/mesosphere/dcos-net\n")
    machine.run("systemctl daemon-reload; systemctl start dcos-net")
    follow(machine, "start/migration.md", "Before: look, without touching")
    assert machine.node.services() == {"tcp 1.2.3.4:5000": {}}, "vipd has touched nothing"
    [(compare, _)] = guide(MIGRATE_PAGE, "Compare")
    dcos_dns = "getent() { [ $2 = web.marathon.l4lb.thisdcos.directory ] && echo 11.225.36.193; }; "
    assert machine.run(dcos_dns + compare).stdout == ""
    other = machine.run("getent() { echo 11.0.0.1; }; " + compare).stdout
    assert re.fullmatch(r"web\.marathon\.l4lb\.thisdcos\.directory: vipd has 11[.0-9]+\n", other)
    move()
    follow(machine, MIGRATE_PAGE, "Go back")
    assert machine.node.services() == {"tcp 1.2.3.4:5000": {}}, "dcos-l4lb has the kernel again"
    move()
    machine.run("systemctl stop dcos-net; rm -r /etc/systemd/system/dcos-net.service /opt/mesosphere; "
                "while iptables -t nat -D POSTROUTING -m ipvs --ipvs --vdir ORIGINAL --vmethod MASQ -j MASQUERADE; do :; done; "
                "systemctl daemon-reload")
    configure(machine)
    machine.run("systemctl restart vipd")


def test_a_unit_offers_its_service_as_the_guide_says(machine):
    """It is offered when it starts, and the only instance restarts without a wait. tests/kernel/test_withdraw.py has more."""
    [lines] = re.findall(r"^```ini\n(\[Unit\].*?)^```", (REPO / "docs" / "sources/files.md").read_text(), re.M | re.S)
    shutil.copy(HELLOWORLD, machine.path("/root/helloworld"))
    machine.path("/run/systemd/system/redis.service").write_text(
        f"[Service]\nExecStart=/root/helloworld -listen {machine.node.address}:6379\nRestart=always\n"
        "ExecStop=/bin/sh -c 'systemctl is-active redis-offer >/run/offer-at-stop; true'\n")
    machine.path("/run/systemd/system/redis-offer.service").write_text(lines)
    machine.run("systemctl enable --runtime redis-offer && systemctl daemon-reload && systemctl start redis")

    def works():
        # The name can answer before `vipctl offer` has ended. systemd skips ExecStop for a unit that is still starting.
        if machine.show("redis-offer", "ActiveState") != "active":
            return None
        vip = machine.run("resolvectl query -4 redis.vip.internal").stdout.split()[1] + ":6379"
        return machine.node.ask(vip, timeout=1) and vip
    load = machine.node.load(wait_until(works, "the name answers", PATIENCE, 0.5), connections=0, streams=1, no_reconnect=True,
                             may_lose=True)
    wait_until(lambda: machine.run("ss -Htn state established sport = :6379").stdout, "a client is connected")
    with LookUps(machine.node.netns, "redis.vip.internal") as look_ups:
        machine.run("systemctl restart redis", timeout=25)
        wait_until(works, "it is back", PATIENCE, 0.5)
    load.stop()
    assert not look_ups.failures and "without a drain" not in machine.journal("redis-offer")
    assert machine.run("cat /run/offer-at-stop").stdout == "inactive\n", "the drain comes before the unit's own stop"
    before = machine.show("redis", "MainPID")
    machine.run("systemctl kill -s KILL redis")
    wait_until(lambda: machine.show("redis", "MainPID") not in (before, "0") and works(), "it is back", PATIENCE, 0.5)
    machine.path("/run/systemd/system/redis.service.d").mkdir()
    machine.path("/run/systemd/system/redis.service.d/once.conf").write_text("[Service]\nRestart=no\n")
    machine.run("systemctl daemon-reload && systemctl kill -s KILL redis")
    wait_until(lambda: "has crashed" in machine.run("vipctl vip redis", check=False).stdout, "it stays as crashed")
    machine.run("systemctl start redis")
    wait_until(works, "it is back", PATIENCE, 0.5)
    machine.run("systemctl stop redis; systemctl reset-failed")
    wait_until(lambda: "redis" not in machine.run("vipctl vips", check=False).stdout, "it is withdrawn")


def hang_beside_a_primary(machine):
    """The pool has no address that could move, and must not stay with a former primary for long."""
    def wait_watchdog(limit):
        wait_until(lambda: machine.show("vipd", "WatchdogUSec") == limit, f"the watchdog has {limit}", PATIENCE, 0.5)

    wait_watchdog("30s")
    machine.run("vipctl offer db:5432 --port=80 --primary --check=/bin/true; vipctl expose db:5432 --on 0.0.0.0:5433",
                check=False)
    wait_watchdog("6s")
    before = pid(machine)
    time.sleep(7)
    assert pid(machine) == before, "the watchdog is fed"
    with crashes.expected(signal.SIGABRT):
        machine.run(f"kill -STOP {before}")
        wait_restarted(machine, before)
    wait_watchdog("6s")
    machine.run("vipctl unexpose 0.0.0.0:5433 && vipctl withdraw db:5432")
    wait_watchdog("30s")


def test_a_pool_in_the_sandboxes(cluster, machine):
    """vipd-ingress with all that needs rights: ports below 1024, an address of the pool, regular expressions, a secret, a
    certificate by ACME, and HAProxy's restart."""
    authority, host, address = Authority(cluster), "shop.example.com", "10.0.0.50"
    authority.resolve(host, machine.node)
    with machine.path("/etc/ssl/certs/ca-certificates.crt").open("a") as trusted:
        trusted.write(authority.own_certificate.read_text())
    deny = ["http-request deny if { src -f /etc/vipd/secrets/banned }"]
    configure(machine, f"acme_accept_terms = yes\nacme_directory = {authority.url}\n")
    install(machine, "ingress")
    assert machine.path("/etc/vipd/secrets").stat().st_mode & 0o777 == 0o700
    shutil.copy(authority.own_certificate, machine.path("/etc/vipd/secrets/own.pem"))
    machine.run("(umask 077; echo 192.0.2.1 >/run/banned) && ln -s /run/banned /etc/vipd/secrets/banned")
    link = {"map": [{"hostEq": host, "backend": "web"}, {"pathReg": "^/(a|b)?$", "backend": "web"}]}
    machine.path("/root/lb.json").write_text(json.dumps({"name": "lb", "role": "*", "address": address, "haproxy": {
        "frontends": [{"bindPort": 80, "linkBackend": link, "miscStrs": deny},
                      {"bindPort": 443, "protocol": "HTTPS", "linkBackend": link},
                      {"bindPort": 444, "protocol": "HTTPS", "certificates": ["$SECRETS/own.pem"], "linkBackend": link}],
        "backends": [{"name": "web", "services": [{"marathon": {"serviceID": "/web"}, "endpoint": {"allPorts": True}}]}]}}))
    wait_until(lambda: machine.show("vipd-ingress", "ActiveState") == "active", "HAProxy starts by itself", PATIENCE, 0.5)
    machine.run("vipctl pool create /root/lb.json")

    def serves():
        cluster.master.run(["curl", "-sfk", "--fail-early", "-m", "5", f"http://{address}/", f"https://{address}:444/"])
        return authority.certificate(machine.node, host)
    try:
        wait_until(serves, "the pool serves with the authority's certificate", 4 * PATIENCE, 1)
        for unit in "vipd", "vipd-ingress":
            assert [machine.show(unit, key) for key in ("Nice", "OOMScoreAdjust", "MemorySwapMax")] == ["-10", "-500", "0"]
        assert not re.search("without Landlock: (?!the kernel has none)", machine.run("journalctl -u vipd").stdout)
        machine.run("systemctl kill -s KILL vipd-ingress")
        wait_until(serves, "HAProxy is back", PATIENCE, 0.5)
        hang_beside_a_primary(machine)
    finally:
        print(machine.run("vipctl pool status lb; journalctl -n 40 -u vipd -u vipd-ingress", check=False).stdout)
        authority.pebble.kill()
        configure(machine)
        machine.run("vipctl pool delete lb; dpkg --purge vipd-ingress && rm -r /etc/vipd/secrets && systemctl restart vipd",
                    timeout=120)
    assert cluster.master.connect_error(f"{machine.node.address}:80")


def in_use(node):
    """Without the weights themselves: for two minutes after a backend has come, they follow the connections."""
    return {vip: {backend: weight > 0 for backend, weight in backends.items()} for vip, backends in node.services().items()}


def test_upgraded_under_load(machine):
    version = machine.run("dpkg-query -W -f '${Version}' vipd").stdout
    before, ipvs = pid(machine), in_use(machine.node)
    load = load_of(machine)
    install(machine, "second")
    assert resolves_others(machine)
    wait_restarted(machine, before)
    wait_in_step(machine)
    assert_unhurt(load.stop())
    assert machine.run("dpkg-query -W -f '${Version}' vipd").stdout == version + "+next"
    assert in_use(machine.node) == ipvs


def test_removed_and_purged(machine):
    """Last, as it takes away what the others use."""
    files, kernel = machine.before
    assert machine.path("/etc/vipd/key").exists() and machine.path("/var/lib/vipd/node").exists()
    machine.run("dpkg --remove vipd", timeout=120)
    after = machine.node.kernel_state()
    for what in ("ipvs", "set", "route", "route6", "link"):
        assert after[what] == kernel[what], what
    assert not has_iptables() or "vipd" not in machine.node.run("nft list ruleset").stdout.lower()
    assert machine.path("/etc/vipd/key").exists()
    assert "thisdcos" not in machine.run("resolvectl domain").stdout and resolves_others(machine)
    machine.run("dpkg --purge vipd", timeout=120)
    assert everything(machine) - files == set()
    assert not machine.path("/run/vipd-services").exists()
    assert machine.run("systemctl --failed --no-legend").stdout == ""
