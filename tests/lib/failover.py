# SPDX-License-Identifier: GPL-2.0-or-later
"""The real Patroni, Redis Sentinel, MariaDB, MySQL and Galera on three nodes of a Cluster, with the files and settings
of docs/sources/databases.md, and HAProxy's configuration for the first two. All listen only in the nodes'
namespaces."""
import json
import re
import shutil
import sys

from cluster import wait_until
from databases import OWN_CHECKS, PAGE, PG, Database, Galera, MariaDB, MySQL, Postgres, from_page, write_secret
from programs import where

# For an election, or for a server to follow the new primary.
PATIENCE = 120
# On a busy machine, Patroni's rewind of a former primary takes minutes.
REWIND_PATIENCE = 480

HAPROXY = """defaults
    mode tcp
    retries 2
    timeout client 30m
    timeout server 30m
    timeout connect 4s
"""


def settings_against_loss(tool):
    """Those in the second column of the page's table."""
    return re.findall(r"`(.*?)`", re.search(rf"^\| {tool} \|(.*?)\|", PAGE.read_text(), re.M)[1])


class Group(Database):
    def __init__(self, servers):
        super().__init__()
        self.servers = servers

    def primary(self):
        """Waits until one is, and all others replicate."""
        def settled():
            roles = [self.role(n) for n in self.servers]
            assert sorted(roles) == ["primary", "replica", "replica"]
            return self.servers[roles.index("primary")]
        return wait_until(settled, "one primary has two replicas", REWIND_PATIENCE, 0.5)

    def lose(self, primary):
        """What an operator does after its host has died."""

    def regain(self, former):
        """And after that host has returned."""

    def haproxy(self):
        return {}

    def _haproxy_servers(self, more=""):
        return "".join(f"    server {n.name} {n.address}:{self.port} check {more}\n" for n in self.servers)


class Patroni(Group):
    name, port, login = "postgres", 5432, "app"
    FILL = Postgres.FILL
    # PostgreSQL starts a process for each connection. More of them would take the guest's one core from Patroni.
    write_pause = 0.25

    def __init__(self, servers, store, synchronous=True):
        """etcd runs on `store`. One server has its API on 0.0.0.0."""
        super().__init__(servers)
        self.synchronous = synchronous
        root, cluster = where("patroni"), store.cluster
        cluster.dir.chmod(0o755)
        # The user postgres may not be able to read the cache.
        self.library = cluster.dir / "library"
        shutil.copytree(root / "usr/lib/python3/dist-packages", self.library)
        self.etcd = f"{store.address}:2379"
        store.spawn("etcd", [root / "usr/bin/etcd", "--data-dir", cluster.dir / "etcd", "--enable-v2",
                             "--listen-client-urls", f"http://{self.etcd}",
                             "--advertise-client-urls", f"http://{self.etcd}"])
        for n, api in zip(servers, [servers[0].address, "0.0.0.0", servers[2].address]):
            self._start(n, api)
        self.sql(self.primary(), "create role app login; create table t (n int, id text); grant all on t to app")

    def veto(self, node):
        """While this file exists, the node's promotion fails after five seconds with the leader lock."""
        return node.cluster.dir / f"patroni-{node.name}" / "veto"

    def _start(self, node, api):
        home = self.veto(node).parent
        home.mkdir()
        shutil.chown(home, "postgres")
        safe = {key: json.loads(value) for key, value in (s.split(": ") for s in settings_against_loss("Patroni"))
                if self.synchronous}
        (home / "patroni.yml").write_text(json.dumps({
            "scope": "db", "name": node.name, "etcd": {"host": self.etcd}, "watchdog": {"mode": "off"},
            "restapi": {"listen": f"{api}:8008", "connect_address": f"{node.address}:8008"},
            "bootstrap": {
                "initdb": ["no-sync", "no-locale"],
                "pg_hba": ["host all,replication all 10.0.0.0/24 trust"],
                "dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 5, **safe, "postgresql": {
                    "use_pg_rewind": True, "parameters": {"max_connections": 30, "wal_keep_size": "64MB"}}}},
            "postgresql": {
                "listen": f"127.0.0.1,{node.address}:5432", "connect_address": f"{node.address}:5432",
                "data_dir": str(home / "data"), "bin_dir": str(PG), "pgpass": str(home / "pgpass"),
                "basebackup": {"checkpoint": "fast"},
                "pre_promote": "sh -c 'test ! -e veto || { sleep 5; false; }'",
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "parameters": {"unix_socket_directories": "", "shared_buffers": "8MB", "fsync": "off",
                               "dynamic_shared_memory_type": "mmap"}}}))
        # PostgreSQL leaves Patroni's process group; a namespace for processes ends it, too.
        self.processes[node] = node.spawn(f"patroni-{node.name}", [
            "unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", '"$@" & wait', "sh",
            *Postgres.AS_USER, "env", "-C", home, f"PYTHONPATH={self.library}", sys.executable, "-m", "patroni",
            "patroni.yml"])

    def _api(self, node, path, *more):
        return node.run(["curl", "-fsm", "60", f"http://{node.address}:8008/{path}", *more], check=False, timeout=90)

    def sql(self, node, text):
        return node.run([PG / "psql", "-h", "127.0.0.1", "-U", "postgres", "-XAtc", text]).stdout

    def leads_as_replica(self, node):
        return '"role": "replica"' in self._api(node, "primary").stdout

    def file(self):
        return from_page("[patroni]")

    def file_with_own_checks(self):
        return (OWN_CHECKS / "patroni.conf").read_text()

    def role(self, node):
        if self._api(node, "primary").returncode == 0:
            states = self.sql(node, "select sync_state from pg_stat_replication where state = 'streaming'").split()
            return "primary" if sorted(states) == ["async", "sync" if self.synchronous else "async"] else "alone"
        return "replica" if self._api(node, "replica").returncode == 0 else "none"

    def switch_over(self, primary):
        # It refuses until etcd knows the synchronous standby.
        wait_until(lambda: self.ask_to_switch_over(primary), "Patroni switches over", PATIENCE, 1)

    def restart(self, node):
        assert self._api(node, "restart", "-d", "{}").returncode == 0

    def ask_to_switch_over(self, primary):
        return self._api(primary, "switchover", "-d", json.dumps({"leader": primary.name})).returncode == 0

    def stored(self, node):
        return set(self.sql(node, "select id from t").split())

    def haproxy(self):
        """As in Patroni's haproxy.cfg."""
        return {"HAProxy": "    option httpchk GET /primary\n    http-check expect status 200\n    timeout check 5s\n"
                           "    default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions\n"
                           + self._haproxy_servers("port 8008")}


class Sentinel(Group):
    name, port, login = "redis", 6379, "secret"
    FILL = f"AUTH {login}\r\n"
    SWITCHOVER = from_page("CLIENT PAUSE").splitlines()

    def __init__(self, servers):
        super().__init__(servers)
        self.sentinels = {}
        first = servers[0]
        self.settings = write_secret(first.cluster.dir / "sentinel.conf", from_page("sentinels = "))
        for n in servers:
            self.start(n, "" if n is first else f"replicaof {first.address} 6379")
            (n.dir / "sentinel").write_text(
                f"port 26379\ndir {n.dir}\nrequirepass {self.login}\n"
                f"sentinel monitor mymaster {first.address} 6379 2\nsentinel auth-pass mymaster {self.login}\n"
                "sentinel down-after-milliseconds mymaster 5000\nsentinel failover-timeout mymaster 10000\n")
        super().primary()
        for n in servers:
            self.start_sentinel(n)

    def start(self, node, more=""):
        """Empty, and without `more` as a master."""
        (node.dir / "dump.rdb").unlink(missing_ok=True)
        (node.dir / "redis").write_text("\n".join([
            'save ""', f"dir {node.dir}", f"requirepass {self.login}", f"masterauth {self.login}", "maxclients 40",
            "repl-diskless-sync-delay 0", *settings_against_loss("Redis"), more]))
        self.processes[node] = node.spawn(f"redis-{node.name}", ["redis-server", node.dir / "redis"])

    def start_sentinel(self, node):
        command = ["redis-server", node.dir / "sentinel", "--sentinel"]
        self.sentinels[node] = node.spawn(f"sentinel-{node.name}", command)

    def cli(self, node, *words):
        return node.run(["redis-cli", "--no-auth-warning", "-a", self.login, *words], check=False).stdout

    def ask_sentinel(self, node, *words):
        return self.cli(node, "-p", "26379", "sentinel", *words, "mymaster").split("\n")

    def file(self):
        return from_page("[redis-write]").replace("check = sentinel", f"check = sentinel {self.settings}")

    def file_with_own_checks(self):
        return (OWN_CHECKS / "sentinel.conf").read_text().replace("/usr/local/bin", str(OWN_CHECKS))

    def role(self, node):
        words = self.cli(node, "role").split()
        return "primary" if words[:1] == ["master"] else "replica" if "connected" in words else "none"

    def primary(self):
        """Also waits until each Sentinel that runs agrees, and has all that a failover needs."""
        def agreed():
            primary = Group.primary(self)
            for n in (n for n, process in self.sentinels.items() if process.running):
                words = self.ask_sentinel(n, "master")
                master = dict(zip(words[::2], words[1::2]))
                assert [master.get(key) for key in ("ip", "flags", "num-other-sentinels")] == [
                    primary.address, "master", "2"]
                replicas = self.ask_sentinel(n, "replicas")
                assert replicas.count("ok") == 2 and not [word for word in replicas if "down," in word]
            return primary
        return wait_until(agreed, "the Sentinels agree", PATIENCE, 0.5)

    def pause(self, primary):
        """The page's first step of a switchover."""
        assert self.cli(primary, *self.SWITCHOVER[0].split()[1:]) == "OK\n"

    def switch_over(self, primary):
        node = next(n for n in self.servers if n is not primary)
        wait_until(lambda: self.ask_sentinel(node, "failover")[0] == "OK", "Sentinel fails over", PATIENCE, 1)

    def stored(self, node):
        return set(self.cli(node, "keys", "*").split())

    def haproxy(self):
        """With the check that is usual for Redis, and with one that also asks the server's Sentinel."""
        login = f"    tcp-check send AUTH\\ {self.login}\\r\\n\n    tcp-check expect string +OK\n"
        role = ("    option tcp-check\n    tcp-check connect\n" + login +
                "    tcp-check send info\\ replication\\r\\n\n    tcp-check expect string role:master\n")
        sentinel = ("    tcp-check connect port 26379\n" + login +
                    "    tcp-check send sentinel\\ get-master-addr-by-name\\ mymaster\\r\\n\n"
                    "    tcp-check expect string-lf %[bc_dst]\n")
        servers = self._haproxy_servers("inter 1s on-marked-down shutdown-sessions")
        return {"HAProxy": role + sentinel + servers, "HAProxy, role only": role + servers}


class Replication(Group, MariaDB):
    """Promoted by hand."""
    options = ["--max-connections=20", "--rpl-semi-sync-slave-enabled"]

    def __init__(self, servers):
        super().__init__(servers)
        self.start(servers[0])
        for n in servers[1:]:
            self.start(n, servers[0])
        self.promote(servers[0])

    def promote(self, node):
        self.sql(node, "set " + ", ".join(f"global {s}" for s in settings_against_loss("MariaDB")))
        super().promote(node)

    def follow(self, node, primary):
        self.sql(node, "set global rpl_semi_sync_master_enabled = off")
        super().follow(node, primary)

    def file(self):
        return from_page("[mariadb]")

    def role(self, node):
        if self.sql(node, "select @@read_only") == "0":
            return "primary"
        return "replica" if "\tYes\tYes\t" in self.sql(node, "show replica status") else "none"

    def stored(self, node):
        return set(self.sql(node, "select id from d.t").split())

    def _replace(self, primary):
        """By the replica that has received the most."""
        def position(node):
            wait_until(lambda: "has read all relay log" in self.sql(node, "show processlist"), "it has applied all")
            return int(self.sql(node, "select @@gtid_current_pos").split("-")[2])
        other, self.successor = sorted((n for n in self.servers if n is not primary), key=position)
        self.follow(other, self.successor)
        self.promote(self.successor)

    def switch_over(self, primary):
        for n in self.servers:
            if n is not primary:
                self.step_down(primary, n)
        self._replace(primary)
        self.regain(primary)

    def lose(self, primary):
        self._replace(primary)

    def regain(self, former):
        self.follow(former, self.successor)


class GroupReplication(Group, MySQL):
    """The check's user does not have the right to ask for roles yet."""

    def __init__(self, servers):
        super().__init__(servers)
        first = servers[0]
        self.install(first)
        (self.data(first) / "auto.cnf").unlink()  # it has the server's id
        for n in servers[1:]:
            shutil.copytree(self.data(first), self.data(n))
        for n in servers:
            self.launch(n)
        self.sql(first, "set global group_replication_bootstrap_group = on; start group_replication;"
                        "set global group_replication_bootstrap_group = off")
        wait_until(lambda: self.role(first) == "primary", "the group exists", PATIENCE, 0.5)
        self.sql(first, "create user copier, vipd@'127.0.0.1'; grant replication slave on *.* to copier;"
                        "grant replication client on *.* to vipd@'127.0.0.1'")
        for n in servers[1:]:
            self.join(n)

    def launch(self, node):
        settings = {"group-name": "aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee", "local-address": f"{node.address}:33061",
                    "group-seeds": ",".join(f"{n.address}:33061" for n in self.servers), "start-on-boot": "off",
                    "recovery-use-ssl": "on", "member-expel-timeout": 0}
        super().launch(node, "--plugin-load-add=group_replication.so", f"--report-host={node.address}",
                       "--performance-schema=on", *(f"--group-replication-{k}={v}" for k, v in settings.items()))

    def join(self, node):
        self.sql(node, "start group_replication user = 'copier'")

    def file(self):
        return from_page("[mariadb]").replace("mariadb", "mysql")

    def role(self, node):
        said = self.sql(node, "select member_state, member_role, @@read_only from "
                              "performance_schema.replication_group_members where member_id = @@server_uuid")
        return {"ONLINE\tPRIMARY\t0": "primary", "ONLINE\tSECONDARY\t1": "replica"}.get(said, "none")

    def switch_to(self, node):
        self.sql(node, f"select group_replication_set_as_primary('{self.sql(node, 'select @@server_uuid')}')")


class Members(Group, Galera):
    """`holder` is a function that tells which of them vipd has chosen."""
    options = ["--max-connections=20"]

    def __init__(self, servers, holder):
        super().__init__(servers)
        first, self.holder = servers[0], holder
        self.install(first)
        self.join(first, servers, "--wsrep-new-cluster")
        self.create_users(first)
        self.processes[first].stop()
        for n in servers[1:]:
            shutil.copytree(self.data(first), self.data(n))
        for n in servers:
            self.join(n, servers, *["--wsrep-new-cluster"] * (n is first))

    def file(self):
        return from_page("[galera]")

    def primary(self):
        wait_until(lambda: all(map(self.is_synced, self.servers)), "all members are synced", PATIENCE, 0.5)
        return wait_until(self.holder, "vipd has chosen a member", PATIENCE, 0.2)

    def stored(self, node):
        return set(self.sql(node, "select id from d.t").split())
