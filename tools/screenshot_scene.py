# SPDX-License-Identifier: GPL-2.0-or-later
"""The cluster that tools/screenshot shows: a web service on three hosts, and PostgreSQL on two of them."""
import sys
import time
from typing import Any

from browser import Browser
from cluster import HELLOWORLD, Cluster, wait_until
from databases import Postgres, Writer

WIDTH, HEIGHT = 1320, 590
ROWS = "[...document.querySelectorAll('#vips > tbody > tr.vip')]"


class Hosts(Cluster):  # type: ignore[misc]  # tests/lib has no annotations
    """10.0.0.1 to 10.0.0.3, without Mesos."""
    first_node = 2

    def start_master(self) -> None:
        pass


def keep(host: Any, *args: str) -> None:
    print(host.vipctl("offer", "--keep", *args, json=False).stdout, end="", flush=True)


def address_of(host: Any, vip: str, n_backends: int) -> str:
    def ready() -> list[str]:
        return [f"{v['address']}:{v['port']}" for v in host.api(f"/v1/table?q={vip}")
                if v["verdict"] == "ok" and len(v["backends"]) == n_backends]
    return str(wait_until(ready, f"{vip} has all its backends")[0])


def start(cluster: Hosts) -> Any:
    """Returns the host whose clients make most of the traffic."""
    hosts = [cluster.master] + cluster.nodes
    one, two, three = hosts
    postgres, key = Postgres(), cluster.new_key()
    postgres.start(two)
    postgres.start(three, two)
    for number, host in enumerate(hosts, 1):
        host.spawn(f"web-{host.name}", [HELLOWORLD, "-listen", ":8080", "-host", host.address, "-say-string", "web"])
        host.start_vipd(host_name=f"host{number}", masters=None, poll_interval=None, key_file=key, contacts=one.address,
                        ipv6="no", services_dir=host.dir / "services", offers_dir=host.dir / "offers",
                        named_range="10.48.0.0-10.63.255.255")  # as vipctl init chooses it
    cluster.wait_members()
    for host in hosts:
        keep(host, "web:8080")
    for host in two, three:
        keep(host, "db:5432", "--primary", "--check=postgres")
    one.load(address_of(one, "web", 3), connections=0, new=40, duration=300)
    two.load(address_of(two, "web", 3), connections=0, new=15, duration=300)
    Writer(one, postgres, address_of(one, "db", 2))
    return one


def photograph(host: Any, path: str) -> None:
    with Browser(host.dir, host.netns, timeout=120) as browser:
        browser.size(WIDTH, HEIGHT)
        browser.open("http://127.0.0.1:62080/")
        browser.wait(f"{ROWS}.length == 2", 120)
        browser.run(f"{ROWS}.find(row => row.innerText.includes('db.')).click()")
        time.sleep(25)  # the nodes tell each other their rates every 12 s
        browser.wait("document.getElementById('summary').innerText.startsWith('OK')"
                     " && document.querySelector('tr.detail').innerText.includes('standby')", 60)
        browser.screenshot(path)
        assert not browser.complaints, browser.complaints


if __name__ == "__main__":
    with Hosts(nodes=2) as all_hosts:
        photograph(start(all_hosts), sys.argv[1])
