# SPDX-License-Identifier: GPL-2.0-or-later
"""docs/start/first-cluster.md, typed from its text on three machines with systemd. What it shows must be printed.

The page takes for granted a web server, PostgreSQL and an authority, which the test sets up. A fourth node is
outside."""
import os
import re
import shutil
import signal

from authority import Authority
from cluster import HELLOWORLD, REPO, Cluster, has_iptables, wait_until
from databases import Postgres
from hosts import boot

PAGE = (REPO / "docs/start/first-cluster.md").read_text()
PATIENCE = 60


def steps(text):
    """(prompt, command, lines of its output)"""
    for block in re.findall(r"^```console\n(.*?)^```", text, re.M | re.S):
        for prompt, command, shown in re.findall(r"^(\w+)# (.*)\n((?:(?!\w+# ).*\n)*)", block, re.M):
            yield prompt, command, shown.splitlines()


class Reader:
    def __init__(self, hosts):
        self.hosts, self.token, self.printed = hosts, "", {}

    def type(self, host, command):
        done = host.run("cd /root; " + command.replace("TOKEN", self.token), check=False, timeout=300)
        if "apt-get" not in command:
            print(f"{host.node.address}# {command}\n{done.stdout}{done.stderr}")
        assert done.returncode == 0, done.stdout + done.stderr
        if command == "vipctl init":
            self.token = done.stdout.split()[-1]
        text = re.sub(r"vipd1/\S+", "TOKEN", done.stdout)
        self.printed[command] = self.printed.get(command, "") + text
        return text

    def follow(self, number):
        section = PAGE.split(f"\n## {number}. ")[1].split("\n## ")[0]
        for prompt, command, shown in steps(section):
            for host in self.hosts if prompt == "all" else [self.hosts[int(prompt[4:]) - 1]]:
                printed = self.type(host, command).splitlines()
                assert [line for line in shown if line not in printed] == []


class Lan(Cluster):
    first_node = 2


class Database(Postgres):
    """It runs beside the machine and has no Unix socket, so the check logs in as vipd at 127.0.0.1."""
    listen = "127.0.0.1,{}"


def test_from_bare_hosts_to_https():
    with Lan(nodes=3) as lan, boot([lan.master, *lan.nodes[:2]]) as hosts:
        outside, reader, database = lan.nodes[2], Reader(hosts), Database()
        authority = Authority(lan, validity=3600, node=outside)
        authority.resolve("shop.example.com", "10.0.0.100")
        for host in hosts:
            for built, name in ("first", "vipd_0.4.0_amd64"), ("ingress", "vipd-ingress_0.4.0_all"):
                shutil.copy(f"{os.environ['VIPD_PACKAGES']}/{built}.deb", host.path(f"/root/{name}.deb"))
            host.run("mkdir -p /run/systemd/system/vipd.service.d; cat >/run/systemd/system/vipd.service.d/test.conf",
                     input=f"[Service]\nExecStart=\nExecStart=/usr/sbin/vipd --acme-directory={authority.url}"
                           f"{'' if has_iptables() else ' --rules=no'}\n")
            host.run("cat >>/etc/ssl/certs/ca-certificates.crt", input=authority.own_certificate.read_text())
            host.node.spawn(f"web-{host.node.name}", [HELLOWORLD, "-listen", ":8080", "-host", host.node.address])
        primary, replica = hosts[1].node, hosts[2].node
        database.start(primary)
        database.start(replica, primary)

        for section in range(1, 6):
            reader.follow(section)
        assert reader.printed["vipctl status"].startswith("OK")
        for _, command, shown in steps((REPO / "README.md").read_text()):
            assert [line for line in shown if line not in reader.printed[command].splitlines()] == []

        def web_servers(host):
            said = host.run("for i in $(seq 12); do curl -fsm 2 web.vip.internal:8080 || echo host none; done").stdout
            return set(re.findall(r"host (\S+)", said))

        def shop(scheme="https"):
            return outside.run(["curl", "-fsLm", "5", "--cacert", lan.dir / "root.pem", f"{scheme}://shop.example.com/",
                                "--connect-to", "::10.0.0.100:"]).stdout

        def database_at(name):
            command = f"psql -h {name} -U vipd -XAtc 'select inet_server_addr()' postgres"
            return (outside if name == "10.0.0.100" else hosts[2]).run(command).stdout.strip()

        wait_until(lambda: len(web_servers(hosts[0])) == 3, "all servers answer", PATIENCE)
        assert "host 10.0.0." in shop() and "host 10.0.0." in shop("http")
        assert database_at("db.vip.internal") == database_at("10.0.0.100") == primary.address

        database.processes[primary].stop(signal.SIGINT)
        database.promote(replica)
        wait_until(lambda: database_at("db.vip.internal") == database_at("10.0.0.100") == replica.address,
                   "the name follows the primary", PATIENCE)

        database.launch(primary)
        wait_until(lambda: "has several primaries" in hosts[0].run("vipctl primary db", check=False).stdout,
                   "the old primary passes its check again", PATIENCE)
        assert f"{primary.address} is barred" in hosts[0].run("vipctl primary db", check=False).stdout
        assert database_at("db.vip.internal") == replica.address

        [holder] = [h.node for h in hosts if "10.0.0.100/" in h.node.run("ip address").stdout]
        lan.cut(holder)
        wait_until(shop, "the other public host serves", PATIENCE)
        wait_until(lambda: web_servers(hosts[2]) == {h.node.address for h in hosts} - {holder.address},
                   "the dead host is out", PATIENCE)
