# SPDX-License-Identifier: GPL-2.0-or-later
"""The archive on a Debian 11 without vipd's libraries, where /usr is read-only. test_archive.py runs this."""
import contextlib
import json
import os
import re
import shutil
import subprocess

import pytest
from cluster import MASTER, REPO, Cluster, has_iptables, wait_until
from machine import Machine

VIP = "1.2.3.4:5000"
PATIENCE = 60  # seconds, in a guest on a busy machine
INSTALL = "/root/vipd-*/install"


@pytest.fixture
def cluster():
    with Cluster(nodes=2) as c:
        c.deploy("/web", {"VIP_0": VIP}, instances=2)
        yield c


@contextlib.contextmanager
def booted(cluster, root):
    with Machine(cluster.nodes[0], os.environ[root]) as m:
        m.run("mount --bind -o ro /usr /usr && ! touch /usr/file")
        shutil.copy(os.environ["VIPD_ARCHIVE"], m.path("/root"))
        m.run("cd /root && tar -xf vipd-*.tar.gz")
        m.before = files(m)
        try:
            yield m
        finally:
            print(m.journal("vipd"))


@pytest.fixture
def machine(cluster):
    with booted(cluster, "VIPD_ROOT") as m:
        yield m


def files(machine):
    return set(machine.run("find /etc /opt /var/lib -path /var/lib/systemd -prune -o ! -type d -print").stdout.split())


def start(machine, master="http://10.0.0.1:5050"):
    rules = "" if has_iptables() else "rules = no\n"
    machine.path("/etc/vipd/vipd.conf").write_text(f"[vipd]\nmasters = {master}\npoll_interval = 500ms\n{rules}")
    machine.run("umask 077; /opt/vipd/bin/vipctl keygen >/etc/vipd/key && systemctl restart vipd")


def wait_working(machine):
    wait_until(lambda: machine.node.ask(VIP, timeout=3), "the VIP answers", PATIENCE)
    wait_until(lambda: machine.run("/opt/vipd/bin/vipctl diff"), "the kernel is as the table", PATIENCE)


def pid(machine):
    return int(machine.show("vipd", "MainPID"))


def libraries(maps):
    return set(re.findall(r"/\S+\.so\S*", maps))


def foreign_libraries(machine):
    """The names of those that vipd has loaded from the host."""
    loaded = libraries(machine.run(f"cat /proc/{pid(machine)}/maps").stdout)
    assert "/opt/vipd/lib/libc.so.6" in loaded
    return {os.path.basename(path) for path in loaded if not path.startswith("/opt/vipd/lib/")}


def shadow(machine, program, script):
    """Puts a script before the program. Returns what a command has to begin with."""
    machine.run(f"mkdir -p /root/bin && cat >/root/bin/{program} && chmod +x /root/bin/{program}",
                input=f"#!/bin/sh\n{script}\nexec /bin/{program} \"$@\"\n")
    return "PATH=/root/bin:$PATH"


def assert_refused(machine, command, words):
    def state():
        """Without the files that vipd writes meanwhile."""
        return {path for path in files(machine) if not path.startswith("/var/lib/vipd/")}, pid(machine)
    before = state()
    done = machine.run(command, check=False)
    assert done.returncode == 1 and words in done.stderr and "nothing was changed" in done.stderr, done
    assert state() == before


def test_installed_upgraded_and_removed(machine):
    assert not re.search("libcurl|libmicrohttpd|libipset|libsodium", machine.run("ldconfig -p").stdout)
    section = (REPO / "docs/start/install.md").read_text().split("\n## The archive\n")[1].split("\n## ")[0]
    machine.run(" && ".join(["cd /root", "rm -r vipd-*/", *re.findall(r"^# (.*)", section, re.M), "vipctl --version"]))
    assert machine.run("sh -lc 'command -v vipctl'").stdout == "/opt/vipd/bin/vipctl\n"
    assert machine.run("systemctl is-enabled vipd").stdout == "enabled\n"
    start(machine)
    wait_working(machine)
    first = pid(machine)
    status = machine.run(f"cat /proc/{first}/status").stdout
    assert re.search(r"^Seccomp:\s*2$", status, re.M) and re.search(r"^CapEff:\s*0*3c00$", status, re.M)
    assert machine.show("vipd", "ProtectSystem") == "strict"
    assert not foreign_libraries(machine)

    machine.run("touch /opt/vipd/lib/of-the-older-release")
    load = machine.node.load(VIP, new=20, connections=2, streams=2, rate=50)
    wait_until(lambda: sum(machine.node.connections(f"tcp {VIP}").values()) >= 4, "the clients are connected", PATIENCE)
    machine.run(INSTALL)
    assert pid(machine) not in (0, first)
    assert not machine.path("/opt/vipd/lib/of-the-older-release").exists()
    wait_working(machine)
    report = load.stop()
    assert report["failures"]["total"] == 0 and report["streams"]["open"] == 2, report

    machine.run("systemctl disable --now vipd && /opt/vipd/install")
    assert pid(machine) == 0 and machine.show("vipd", "UnitFileState") == "disabled"

    machine.run("systemctl start vipd && /opt/vipd/install --remove")
    assert machine.node.services() == {} and machine.show("vipd", "LoadState") == "not-found"
    assert machine.path("/etc/vipd/key").exists() and not machine.path("/opt/vipd").exists()
    machine.run(f"{INSTALL} --purge")
    assert files(machine) == machine.before


def test_each_library_has_its_licence(machine):
    [tree] = machine.path("/root").glob("vipd-*/SHA256SUMS")
    licences = tree.parent / "share/licences"
    sources = (licences / "SOURCES").read_text()
    for library in (tree.parent / "lib").glob("*.so*"):
        owners = subprocess.run(["dpkg", "-S", f"*/{library.name}"], text=True, check=True, capture_output=True).stdout
        packages = set(re.findall(r"^[^:]+", owners, re.M)) & {path.name for path in licences.iterdir()}
        assert any(f"\n{package}: apt-get source " in sources for package in packages), library
    assert "GNU GENERAL PUBLIC LICENSE" in (licences / "common-licenses/GPL-2").read_text()


def test_names_and_authorities_are_those_of_the_host(cluster, machine):
    """The host has a module for names that needs its own, older libpthread. Its authorities lie where RHEL has them."""
    d = cluster.dir
    cluster.master.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=master.example", "-addext", "subjectAltName=DNS:master.example",
                        "-keyout", d / "master.key", "-out", d / "master.crt"])
    (d / "master.pem").write_text((d / "master.crt").read_text() + (d / "master.key").read_text())
    cluster.master.spawn("tls-master", ["/usr/bin/python3", MASTER, "--listen", "10.0.0.1:5443",
                                        "--cert", d / "master.pem"])
    cluster.master.spawn("resolver", ["dnsmasq", "-k", "-C/dev/null", "-R", "-h", "--pid-file=", "-uroot", "-z",
                                      "-a10.0.0.1", "--local=/#/", "--host-record=master.example,10.0.0.1"])
    machine.run("rm -rf /etc/ssl /etc/resolv.conf && echo nameserver 10.0.0.1 >/etc/resolv.conf && "
                "echo hosts: files myhostname dns >/etc/nsswitch.conf")
    machine.run("mkdir -p /etc/ssl /etc/pki/tls/certs /etc/pki/ca-trust && ln -s ../pki/tls/certs /etc/ssl/ && "
                "cd /etc/ssl/certs && echo all: >Makefile && ln -s /etc/pki/ca-trust/tls-ca-bundle.pem ca-bundle.crt")
    shutil.copy(d / "master.crt", machine.path("/etc/pki/ca-trust/tls-ca-bundle.pem"))
    machine.run(INSTALL)
    start(machine, "https://master.example:5443")

    def has_a_table():
        status = json.loads(machine.run("/opt/vipd/bin/vipctl status --json", check=False).stdout)
        assert status["table"]["known"], status["summary"]
        return True
    wait_until(has_a_table, "the master has answered", PATIENCE, 0.5)
    assert foreign_libraries(machine) == {"libnss_myhostname.so.2"}


def test_names_resolve_with_systemd_resolved_247(machine):
    """It sends its questions through vipd's link."""
    machine.run(f"systemctl enable --now systemd-resolved && {INSTALL}")
    assert "nss-lookup.target" in machine.show("vipd", "Before").split()
    machine.path("/etc/vipd/services.d/a.conf").write_text("[a]\nvip = a:80\nport = 8080\n")
    start(machine)
    wait_until(lambda: machine.run("resolvectl query -4 a.vip.internal"), "the name resolves", PATIENCE, 0.5)
    assert "127." not in machine.run("hostname -I").stdout
    machine.run("/opt/vipd/bin/vipctl diff")


def test_a_check_command_gets_the_libraries_of_the_host(machine):
    machine.run(INSTALL)
    machine.run("cat >/etc/vipd/check && chmod 755 /etc/vipd/check",
                input="#!/bin/sh\ncd /run/vipd && cat /proc/self/maps >maps.new && mv maps.new maps\n")
    machine.path("/etc/vipd/services.d/a.conf").write_text("[a]\nvip = a:80\nport = 8080\ncheck = /etc/vipd/check\n")
    start(machine)
    wait_until(machine.path("/run/vipd/maps").exists, "the check has run", PATIENCE)
    loaded = libraries(machine.path("/run/vipd/maps").read_text())
    assert loaded and not [path for path in loaded if path.startswith("/opt/")]


def test_a_filter_that_does_not_know_new_system_calls(machine):
    machine.run(f"{INSTALL} && mkdir /etc/systemd/system/vipd.service.d")
    machine.path("/etc/systemd/system/vipd.service.d/old.conf").write_text(
        "[Service]\nSystemCallFilter=~clone3 faccessat2 close_range pidfd_open rseq\n")
    machine.run("systemctl daemon-reload")
    start(machine)
    wait_working(machine)


def test_the_unit_for_an_old_systemd(machine):
    """This systemd only says that it is old, and is made to forget the folders that systemd 219 does not know."""
    path = shadow(machine, "systemctl", '[ "$1" != --version ] || exec echo systemd 219')
    assert "only a part of vipd's sandbox" in machine.run(f"{path} {INSTALL}").stdout
    assert "@system-service" not in machine.run("systemctl cat vipd").stdout
    machine.run("sed -i '/^StateDirectory/d; /^RuntimeDirectoryPreserve/d; /^ReadWritePaths/d; "
                "/^StartLimitIntervalSec/d' /etc/systemd/system/vipd.service && systemctl daemon-reload")
    assert machine.show("vipd", "StartLimitIntervalUSec") == "0"
    start(machine)
    wait_working(machine)
    wait_until(lambda: os.listdir(machine.path("/var/lib/vipd")), "vipd has stored its state", PATIENCE)
    machine.run("systemctl restart vipd")
    wait_working(machine)


@pytest.mark.parametrize("program, word",
                         [("mv", "/opt/.vipd-install-new"), ("systemctl", "enable"), ("systemctl", "restart")])
def test_an_interrupted_installation_is_finished_by_the_next(machine, program, word):
    path = shadow(machine, program, f'case " $* " in *" {word} "*) kill -9 $PPID; exit 1 ;; esac')
    assert machine.run(f"{path} {INSTALL}", check=False).returncode != 0
    machine.run(INSTALL)
    assert machine.show("vipd", "UnitFileState") == "enabled" and os.listdir(machine.path("/opt")) == ["vipd"]
    start(machine)
    wait_working(machine)


def test_what_would_do_harm_is_refused(machine):
    machine.run("mkdir /opt/vipd && touch /opt/vipd/somebody-elses")
    for option in ("", "--remove"):
        assert_refused(machine, f"{INSTALL} {option}", "/opt/vipd is not from an archive")
    machine.run("rm -r /opt/vipd && systemctl mask vipd")
    assert_refused(machine, INSTALL, "is masked")
    machine.run(f"systemctl unmask vipd && {INSTALL}")
    start(machine)
    assert_refused(machine, f"{INSTALL} --ingress", "pools need HAProxy 2.6")

    machine.run("mount -t tmpfs other /usr/local/sbin && touch /usr/local/sbin/vipd")
    for option in ("", "--purge"):
        assert_refused(machine, f"{INSTALL} {option}", "another vipd is installed")
    machine.run("umount /usr/local/sbin && echo audit_interval = never >>/etc/vipd/vipd.conf")
    assert_refused(machine, INSTALL, "does not accept")
    machine.run("truncate -s 1000 /root/vipd-*/lib/libgcc_s.so.1")
    assert_refused(machine, INSTALL, "damaged")
    wait_working(machine)


def test_a_pool_with_the_haproxy_of_the_host(cluster):
    """On Debian 12, because the HAProxy of Debian 11 is too old."""
    with booted(cluster, "VIPD_ROOT_HAPROXY") as machine:
        machine.run(INSTALL)
        start(machine)
        machine.run(f"{INSTALL} --ingress")
        service = {"marathon": {"serviceID": "/web"}, "endpoint": {"allPorts": True}}
        machine.path("/root/lb.json").write_text(json.dumps({"name": "lb", "role": "*", "haproxy": {
            "frontends": [{"bindPort": 80, "linkBackend": {"map": [{"pathReg": "^/(a|b)?$", "backend": "web"}]}}],
            "backends": [{"name": "web", "services": [service]}]}}))
        wait_until(lambda: machine.show("vipd-ingress", "ActiveState") == "active", "HAProxy starts", PATIENCE, 0.5)
        machine.run("/opt/vipd/bin/vipctl pool create /root/lb.json")
        address = f"{machine.node.address}:80"
        wait_until(lambda: cluster.master.ask(address), "the pool serves", PATIENCE, 0.5)
        cluster.master.run(["curl", "-fm20", "--noproxy", "*", "-d", "order", address])
        assert "@vipd-" not in machine.run("cat /proc/net/unix").stdout, "the inner hop works in both sandboxes"

        haproxy = machine.show("vipd-ingress", "MainPID")
        machine.run(f"echo '# of the older release' >>/etc/systemd/system/vipd-ingress.path && {INSTALL}")
        assert "older release" not in machine.run("systemctl cat vipd-ingress.path").stdout
        assert machine.show("vipd-ingress", "MainPID") == haproxy
        wait_until(lambda: cluster.master.ask(address), "the pool still serves", PATIENCE, 0.5)

        machine.run("/opt/vipd/install --purge")
        assert cluster.master.connect_error(address) and files(machine) == machine.before


# Stand-ins, which keep the policy in two files. restorecon notes the rule that the pools' folder gets.
SELINUX = {
    "getsebool": 'state=$(cat /root/$1) && echo "$1 --> $state"',
    "setsebool": '[ $1 = -P ] && [ ! -e /root/broken ] && echo $3 >/root/$2',
    "restorecon": '[ "$2" != /var/lib/vipd-ingress ] || cp /root/rules /root/label',
    "semanage": """case "$*" in
        "fcontext -l -C") cat /root/rules ;;
        "fcontext -a -t "*) [ ! -s /root/rules ] && echo "$5 $4" >/root/rules ;;
        "fcontext -d "*) grep -qF "$3 " /root/rules && : >/root/rules ;;
        *) false ;;
        esac""",
}


def test_selinux_is_set_up_and_restored(cluster):
    rule = "/var/lib/vipd-ingress(/.*)? haproxy_var_lib_t"
    with booted(cluster, "VIPD_ROOT_HAPROXY") as machine:
        def policy():
            return [machine.path(f"/root/{name}").read_text().strip() for name in ("haproxy_connect_any", "label")]

        for program, script in SELINUX.items():
            install = shadow(machine, program, f"{script}\nexit") + " " + INSTALL
        assert "SELinux" not in machine.run(f"{install} --ingress").stdout, "it is off"
        assert machine.show("vipd-ingress", "NoNewPrivileges") == "yes"

        machine.run("cd /root && echo off >haproxy_connect_any && touch rules label && mv bin/semanage .")
        assert_refused(machine, f"{install} --ingress", "need the program semanage")
        machine.run(f"mv /root/semanage /root/bin && {install}")
        assert policy() == ["off", ""], "an upgrade allows nothing new"

        failed = machine.run(f"touch /root/broken && {install} --ingress", check=False)
        assert failed.returncode == 1 and "setsebool failed" in failed.stderr
        said = failed.stdout + machine.run(f"rm /root/broken && {install} --ingress && {install}").stdout
        assert all(word in said for word in ("NoNewPrivileges", "haproxy_var_lib_t", "haproxy_connect_any"))
        assert policy() == ["on", rule] and machine.show("vipd-ingress", "NoNewPrivileges") == "no"
        machine.run(f"{install} --remove")
        assert policy() == ["off", ""]

        machine.run(f"echo on >/root/haproxy_connect_any && echo '{rule}' >/root/rules")
        machine.run(f"{install} --ingress && {install} --purge")
        assert policy() == ["on", rule], "what the operator has set stays"
        assert files(machine) == machine.before
