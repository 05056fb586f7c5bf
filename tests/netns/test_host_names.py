# SPDX-License-Identifier: GPL-2.0-or-later
"""A host name means the same node in all commands of vipctl, whatever the resolver says."""
import json
import os
import signal

import pytest
from overlay import BACKEND_PORT, wait_until
from vipctl import vipctl_on


def start(node, name):
    """It offers a VIP whose name begins like those of the hosts, and one that is called like a host."""
    (node.dir / "services").mkdir(exist_ok=True)
    (node.dir / "services" / "web.conf").write_text(
        "".join(f"[{vip}]\nvip = {vip}:80\nport = {BACKEND_PORT}\n" for vip in ("host10", "db")))
    node.start(source=None, services_dir=node.dir / "services", offers_dir="",
               before=["unshare", "--uts", "sh", "-c", f'hostname {name} && exec "$@"', "sh"])


def with_hosts(node, *words):
    """Runs vipctl with a resolver that knows only the node's file `hosts`."""
    mount = ["unshare", "--mount", "sh", "-c", f'mount --bind {node.dir}/hosts /etc/hosts && exec "$@"', "sh"]
    return vipctl_on(node, *words, before=mount, env={**os.environ, "RESOLV_MULTI": "on"})


def ask(node, *words):
    done = with_hosts(node, "--json", *words)
    assert done.stdout, done
    return json.loads(done.stdout)


def agents(node, name):
    return {b["agent"] for b in ask(node, "backends", name)}


@pytest.mark.quick
@pytest.mark.overlay(nodes=5)
def test_the_names_that_members_shows(overlay):
    a, b, db, *twins = overlay.nodes
    (a.dir / "hosts").write_text(f"{db.address} host1\n10.9.0.200 alias\n{b.address} alias\n10.9.0.201 alias\n")
    for node, name in zip(overlay.nodes, ("host0", "host1", "db", "twin", "twin")):
        start(node, name)
    wait_until(lambda: list(a.members().values()) == ["up"] * 5, "all are up", 30)
    wait_until(lambda: len(ask(a, "backends")) == 10, "it has all services")

    for name in "host1", "HOST1", "alias":
        assert agents(a, name) == {b.address}, name
        assert [o["object"] for o in ask(a, "why", name)] == [o["object"] for o in ask(a, "why", b.address)]
        assert ask(a, "drain", name)["node"] == b.address
        assert ask(a, "undrain", name)["node"] == b.address
    assert ask(a, "undrain", f"host1:{BACKEND_PORT}")["backend"] == f"{b.address}:{BACKEND_PORT}"
    assert len(agents(a, "db")) == 5  # where a VIP can be meant, its whole name wins
    assert ask(a, "undrain", "db")["node"] == db.address

    wait_until(lambda: a.ask("/v1/drains") == [], "nothing is drained")
    for command in "drain", "undrain", "forget", "backends", "events", "why", "vips":
        done = with_hosts(a, command, "twin")
        assert done.returncode == 1 and "several nodes have the name twin" in done.stderr, done
        assert all(n.address in done.stderr for n in twins) and not done.stdout
    assert a.get("/v1/drains") == []

    # The host is installed anew, under another name. The old name does not mean the new node.
    earlier = db.own_id()
    db.stop(signal.SIGKILL)
    (db.dir / "node").unlink()
    start(db, "cache")
    a.wait_replaced([earlier])
    assert "earlier name" in with_hosts(a, "drain", "db").stderr and a.get("/v1/drains") == []
    assert ask(a, "forget", "db")["id"] == earlier

    (a.dir / "hosts").write_text("")
    overlay.cut(b)
    wait_until(lambda: a.members().get(b.address) == "down", "it is down", 30)
    wait_until(lambda: b.address in with_hosts(a, "events", "--all", "host1").stdout, "its events are found")
    assert ask(a, "forget", "host1")["address"] == b.address
