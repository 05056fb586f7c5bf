# SPDX-License-Identifier: GPL-2.0-or-later
"""A name follows the elections of the real Patroni and of MySQL's Group Replication, with the recipes of
docs/sources/databases.md. tests/kernel/test_failover.py has Patroni with clients that write."""
import concurrent.futures
import signal

import pytest
from cluster import BUILD, Cluster, wait_until
from databases import MySQL, Postgres, from_page
from failover import PATIENCE, GroupReplication, Patroni
from programs import Unavailable

pytestmark = pytest.mark.long


@pytest.fixture
def own_cluster():
    with Cluster(nodes=3) as c:
        for n in c.every_node:
            n.run("ip route del default")
        c.vipd_options.update(key_file=c.new_key(), contacts=c.nodes[0].address, masters=None, ipv6="no",
                              offers_dir="", kernel="none")
        yield c


def offer(group):
    for n in group.servers:
        (n.dir / "db.conf").write_text(group.file())
        n.start_vipd(services_dir=n.dir)


def wait_name(group, holder, others="standby", problem=None):
    """Returns the term."""
    def agrees():
        name = holder.api("/v1/primaries")[0]
        assert (name["holder"], name["problem"]) == (f"{holder.address}:{group.port}", problem), name
        assert sorted(s["check"] for s in name["servers"]) == sorted(["passes", others, others]), name
        assert not [s for s in name["servers"] if s["barred"]], name
        return name["term"]
    return wait_until(agrees, f"{holder.name} has the name", PATIENCE, 0.3)


def test_a_promotion_of_patroni_fails(own_cluster):
    if not Postgres.installed:
        pytest.skip("tools/deps database installs the server")
    try:
        # In synchronous mode, only the replica that has tried could lead afterwards.
        patroni = Patroni(own_cluster.nodes, own_cluster.master, synchronous=False)
    except Unavailable as e:
        pytest.skip(str(e))
    first = patroni.primary()
    replicas = [n for n in patroni.servers if n is not first]
    offer(patroni)
    term = wait_name(patroni, first)

    for n in replicas:
        patroni.veto(n).touch()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(patroni.ask_to_switch_over, first)
        wait_until(lambda: any(map(patroni.leads_as_replica, replicas)), "a replica has the lock", PATIENCE, 0.5)
    assert patroni.primary() is first
    assert wait_name(patroni, first) == term

    for n in replicas:
        patroni.veto(n).unlink()
    patroni.switch_over(first)
    assert wait_name(patroni, patroni.primary()) == term + 1


def expect(node, words, use="primary"):
    def says():
        said = node.run([BUILD / "tests/netns/run-check", "mysql", 3306, use, "here", node.address]).stdout
        assert said.startswith(words) and "read_only" not in said, said
        return True
    wait_until(says, f"the check on {node.name} says {words}", PATIENCE, 0.3)


@pytest.mark.skipif(not MySQL.installed, reason="VIPD_MYSQLD is not set; see tests/lib/get_program mysqld")
def test_group_replication(own_cluster):
    if not (MySQL.server.parent / "../lib/plugin/group_replication.so").exists():
        pytest.skip(f"{MySQL.server} has no plugin for Group Replication")
    a, b, c = own_cluster.nodes
    group = GroupReplication([a, b, c])
    assert group.primary() is a
    expect(a, "passes")
    expect(b, "broken: vipd lacks a right: grant select on performance_schema.")
    group.sql(a, from_page("replication_group_members"))
    expect(b, "standby: it is a secondary", "reads")
    offer(group)
    term = wait_name(group, a)

    group.sql(c, "set global read_only = off")
    expect(c, "standby")
    group.sql(c, "set global super_read_only = on")
    group.switch_to(b)
    assert wait_name(group, b) == term + 1

    # The primary crashes, and starts writable outside of its group.
    group.processes[b].kill()
    wait_until(lambda: "primary" in map(group.role, (a, c)), "the group has elected another", PATIENCE, 0.5)
    primary, other = (a, c) if group.role(a) == "primary" else (c, a)
    wait_until(lambda: a.api("/v1/primaries")[0]["holder"] == f"{primary.address}:3306", "the name follows")
    group.launch(b)
    expect(b, "unsure: it is writable, but not in its group")
    group.sql(b, "set global super_read_only = on")
    expect(b, "detached: it is not in its group")
    expect(b, "broken: it is not in its group", "reads")
    group.join(b)
    assert wait_name(group, primary) == term + 2

    # It still calls itself the primary, but can commit nothing.
    for n in b, other:
        group.processes[n].send(signal.SIGSTOP)
    expect(primary, "detached: it cannot reach the majority")
    assert group.role(primary) == "primary"
    for n in group.servers:
        group.processes[n].kill()
