# SPDX-License-Identifier: GPL-2.0-or-later
"""Redis keeps its data through a crash or a rebuild of the master, if it is set up as docs/sources/databases.md says.
All else has Redis' defaults, and the replicas find the name by vipd's DNS."""
import re
import shutil
import time

import pytest
from cluster import Cluster, wait_until
from database_hosts import Host, needs
from databases import PAGE, Redis, Writer, from_page
from failover import PATIENCE, Sentinel

pytestmark = [pytest.mark.long, needs(Redis)]
NAME = "redis.vip.internal"
KEYS = {f"old{i}" for i in range(100)}
# A replica tries to connect each second, and a master waits 5 s for more replicas before it sends its data.
TIME_TO_COPY = 8


def commands_after(words):
    """The two commands that follow these words in the page."""
    return re.search(rf"{words}\s+`(.*?)`\s+and\s+`(.*?)`", PAGE.read_text()).groups()


class ByHand(Redis):
    def __init__(self, cluster):
        super().__init__()
        *self.servers, self.client = (Host(n) for n in cluster.nodes)
        for host in self.client, *self.servers:
            host.run("rm -f /etc/resolv.conf; echo nameserver 127.0.0.61 >/etc/resolv.conf")
            if host is not self.client:
                self.offer(host)
            host.start_vipd(services_dir=host.dir)
        self.set_up()
        self.wait_master(self.servers[0])
        assert self.client.run(["redis-cli", "-h", NAME], input="".join(f"set {key} 1\n" for key in KEYS)).stdout
        wait_until(lambda: all(self.stored(n) == KEYS for n in self.servers), "all servers have the keys")

    def offer(self, host):
        (host.dir / "db.conf").write_text(self.section())

    def set_up(self):
        for host in self.servers:
            self.install(host)
            self.launch(host)
        self.promote(self.servers[0])

    def install(self, host):
        home = host.dir / "redis"
        shutil.rmtree(home, ignore_errors=True)
        home.mkdir()
        (home / "conf").write_text(f"protected-mode no\ndir {home}\n" + from_page("appendonly"))

    def launch(self, host):
        self.processes[host] = host.spawn(f"redis-{host.name}", ["redis-server", host.dir / "redis/conf"])
        wait_until(lambda: "loading:0" in self.cli(host, "info"), f"Redis runs on {host.name}")

    def cli(self, host, *words):
        return host.run(["redis-cli", *words], check=False).stdout

    def promote(self, host):
        for command in commands_after("To promote a server, also the first one, run"):
            assert self.cli(host, *command.split()) == "OK\n"

    def stored(self, host, pattern="old*"):
        return set(self.cli(host, "keys", pattern).split())

    def master(self):
        """The server that the name leads to, once all others replicate from it."""
        info = self.cli(self.client, "-h", NAME, "info")
        assert "role:master" in info and info.count("state=online") == len(self.servers) - 1, info
        return next(n for n in self.servers if re.search(r"run_id:\w+", info)[0] in self.cli(n, "info"))

    def wait_master(self, *among):
        """Until all servers have a new write."""
        wait_until(lambda: self.master() in among, f"one of {[n.name for n in among]} is the master", PATIENCE, 0.5)
        key = f"at{time.monotonic()}"
        assert self.cli(self.client, "-h", NAME, "set", key, "1") == "OK\n"
        wait_until(lambda: all(self.stored(n, key) for n in self.servers), "the replicas have the write")
        return self.master()

    def crash(self, host):
        self.processes[host].kill()
        self.launch(host)

    def rebuild(self, host):
        self.processes[host].kill()
        self.install(host)
        self.launch(host)

    def assert_nothing_lost(self):
        assert [len(self.stored(n)) for n in self.servers] == [len(KEYS)] * len(self.servers)


class WithSentinel(ByHand):
    def offer(self, host):
        (host.dir / "db.conf").write_text(from_page("[redis-write]"))
        host.configure("sentinel", re.sub("password.*", "", from_page("sentinels = ")))

    def set_up(self):
        super().set_up()
        for host in self.servers:
            (host.dir / "sentinel").write_text(
                f"dir {host.dir}\nport 26379\nsentinel monitor mymaster {self.servers[0].address} 6379 2\n"
                "sentinel down-after-milliseconds mymaster 5000\n")
            host.spawn(f"sentinel-{host.name}", ["redis-server", host.dir / "sentinel", "--sentinel"])

    def ask_sentinel(self, host, question):
        return self.cli(host, "-p", "26379", "sentinel", question, "mymaster").split("\n")

    def master(self):
        """Also asserts that each Sentinel is ready for a failover."""
        master = super().master()
        for host in self.servers:
            words, replicas = self.ask_sentinel(host, "master"), self.ask_sentinel(host, "replicas")
            said = dict(zip(words[::2], words[1::2]))
            assert [said.get(key) for key in ("ip", "flags", "num-other-sentinels")] == [master.address, "master", "2"]
            assert replicas.count("ok") == 2 and not [word for word in replicas if "down," in word]
        return master

    def switch_over(self, master):
        for command in Sentinel.SWITCHOVER:
            assert master.run(command).stdout == "OK\n"


@pytest.fixture
def own_cluster():
    with Cluster(nodes=4) as c:
        for n in c.every_node:
            n.run("ip route del default")
        c.vipd_options.update(key_file=c.new_key(), contacts=c.nodes[3].address, masters=None, ipv6="no", offers_dir="")
        yield c


def test_promoted_by_hand(own_cluster):
    redis = ByHand(own_cluster)
    first, second, third = redis.servers

    redis.crash(first)
    redis.wait_master(first)
    redis.assert_nothing_lost()

    redis.rebuild(first)
    time.sleep(TIME_TO_COPY)
    assert redis.stored(second) == redis.stored(third) == KEYS
    assert "refused" in redis.client.run(["redis-cli", "-h", NAME, "ping"], check=False).stderr
    redis.promote(second)
    redis.wait_master(second)
    redis.assert_nothing_lost()

    redis.crash(second)
    redis.wait_master(second)
    redis.assert_nothing_lost()


def test_with_sentinel(own_cluster):
    redis = WithSentinel(own_cluster)
    first = redis.servers[0]

    redis.crash(first)
    master = redis.wait_master(*redis.servers)
    redis.assert_nothing_lost()

    # Sentinel replaces the name by an address at its first failover. So the second rebuild meets other replicas.
    for _ in range(2):
        since = time.monotonic()
        redis.rebuild(master)
        master = redis.wait_master(*(n for n in redis.servers if n is not master))
        print(f"all is well {time.monotonic() - since:.0f} s after the rebuild")
        redis.assert_nothing_lost()


def test_a_switchover_with_sentinel_loses_no_write(own_cluster):
    redis = WithSentinel(own_cluster)
    master, writer = redis.servers[0], Writer(redis.client, redis)
    for _ in range(3):
        writer.wait_written(master, time.monotonic())
        redis.switch_over(master)
        master = redis.wait_master(*(n for n in redis.servers if n is not master))
    writer.wait_written(master, time.monotonic())
    written = {writer.id_of(w) for w in writer.writes() if w.outcome == "written"}
    assert not written - redis.stored(master, "*")
    print(f"none of {len(written)} writes is lost")
