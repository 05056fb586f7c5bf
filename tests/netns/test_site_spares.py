# SPDX-License-Identifier: GPL-2.0-or-later
"""A site's spare server or spare public node cannot take over. vipd says so, and is silent in everyday work."""
import time

import pytest
from cluster import HELLOWORLD, VIPD, wait_until
from provider import Provider
from releases import LAST_VIPD
from sites import SHOP, Signer
from timing import wait_in_time

ADDRESS = "10.0.0.100"
UNREACHED = "pool-server-unreached"
# vipd warns after 20 s. HAProxy's checks and the next report take some more.
BEYOND_THE_WARNING = 30
SIGNER = Signer()


@pytest.fixture
def provider():
    with Provider() as p:
        (p.dir / "root.pem").write_text(SIGNER.root)
        yield p


def say(host, *args):
    done = host.vipctl(*args, json=False)
    return " ".join((done.stdout + done.stderr).split())


def give_file(host, site=SHOP):
    (host.dir / "secrets/new").write_text("".join(SIGNER.issue(site)))
    (host.dir / "secrets/new").rename(host.dir / f"secrets/{site}.pem")


def expose(host, site=SHOP):
    return say(host, "expose", "web:8080", "--https", site, f"--certificate={site}.pem", f"--address={ADDRESS}/24")


def is_served(provider, site=SHOP):
    return provider.master.run(["curl", "-sf", "-m", 3, "--noproxy", "*", "--cacert", provider.dir / "root.pem",
                                "--connect-to", f"::{ADDRESS}:", f"https://{site}/"], check=False).returncode == 0


def start_site(provider, program=VIPD):
    host = provider.add(ingress_public="yes", program=program)
    give_file(host)
    expose(host)
    wait_until(lambda: is_served(provider), "the site works", 40, 0.3)
    return host


def instance(host):
    return next(i for i in host.api("/v1/pools")[0]["instances"] if i["address"] == host.address)


def add_public(provider):
    host = provider.add(ingress_public="yes")
    wait_until(lambda: instance(host)["state"] == "runs" and instance(host).get("unfit"), "it runs the pool", 40, 0.3)
    return host


def holds(host):
    return ADDRESS in host.run("ip address").stdout


def warnings(host):
    return [p["text"] for p in host.status()["problems"]["list"] if p["id"] == UNREACHED]


def wall_off(server, balancer):
    server.run("nft 'add table ip t; add chain ip t c { type filter hook input priority 0; };"
               f"add rule ip t c ip saddr {balancer.address} tcp dport 8080 drop'")


def stays(condition, seconds):
    for _ in range(seconds * 2):
        assert condition()
        time.sleep(0.5)


def test_a_firewall_keeps_haproxy_from_a_server(provider):
    front, back = start_site(provider), provider.add()
    wall_off(back, front)
    text = f"HAProxy on {front.name} cannot connect to {back.name}"
    wait_until(lambda: warnings(front) == warnings(back) == [f"{text}:8080"], "every node warns", 60, 0.5)
    assert back.status()["verdict"] == "warning" and is_served(provider)
    assert [p["caused_on"] for p in back.status()["problems"]["list"]
            if p["id"] == "pool-server-unreached"] == [[front.address]]
    assert back.used() == {front.address, back.address}
    assert say(back, "drain", f"{front.address}:8080").count(f"warning: {text}") == 1
    back.run("nft delete table ip t")
    wait_until(lambda: warnings(front) == warnings(back) == [], "the warning ends", 30, 0.5)
    assert "warning" not in say(back, "drain", f"{front.address}:8080")


@pytest.mark.long
def test_a_drain_warns_of_a_successor_that_reaches_no_server(provider):
    holder, spare = start_site(provider), add_public(provider)
    give_file(spare)
    spare.holder.kill()
    wall_off(holder, spare)
    wait_until(lambda: warnings(holder), "the holder has heard of it", 60, 0.5)
    assert f"may move to {spare.name}, whose HAProxy cannot connect" in say(holder, "drain")


@pytest.mark.long
def test_a_deployment_and_a_reboot_are_no_firewall(provider):
    def is_silent():
        return not any(map(warnings, provider.running))
    front, back, third = start_site(provider), provider.add(), provider.add()
    for host in front, back, third:
        assert "warning" not in say(host, "drain", ":8080")
        host.holder.kill()
        stays(is_silent, 8)
        host.holder = host.spawn(f"new-web-{host.name}", [HELLOWORLD, "-listen", ":8080", "-host", host.name])
        say(host, "undrain", ":8080")
        provider.wait_used(provider.running)
    # With no server left, HAProxy goes on trying those that are down.
    back.power_off()
    front.holder.kill()
    third.holder.kill()
    stays(is_silent, BEYOND_THE_WARNING)
    back.boot()
    wait_until(lambda: is_served(provider), "the site works again", 40, 0.3)
    stays(is_silent, 5)
    assert "cannot connect" not in say(front, "events")


@pytest.mark.quick
def test_the_address_returns_to_the_node_with_the_certificate(provider):
    good, new = start_site(provider), add_public(provider)
    assert f"may move to {new.name}, which has no usable /etc/vipd/secrets/{SHOP}.pem" in say(good, "drain")
    wait_until(lambda: holds(new), "the drain moves the address", 30)
    say(good, "undrain")
    wait_until(lambda: is_served(provider) and not holds(new), "the address returns", 30, 0.3)
    assert instance(new)["state"] == "runs"


@pytest.mark.long
def test_it_returns_after_a_reboot_and_status_names_the_cause_meanwhile(provider):
    good, new = start_site(provider), add_public(provider)
    third = provider.add()
    good.power_off()
    wait_until(lambda: f"Cause {new.name} cannot use {SHOP}.pem" in say(third, "status"), "the cause is right", 40, 0.3)
    assert f"8080: {good.name} is" not in say(third, "status")
    good.boot()
    wait_until(lambda: is_served(provider) and not holds(new), "the address returns", 60, 0.3)


@pytest.mark.long
def test_a_new_file_and_a_renewal_move_nothing(provider):
    blog = "blog.example.com"
    first, second = start_site(provider), add_public(provider)
    give_file(second)
    give_file(second, blog)
    expose(first, blog)
    wait_until(lambda: instance(first).get("unfit") and not instance(second).get("unfit"), "only the holder lacks it")
    stays(lambda: holds(first), 6)
    first.stop_vipd()
    first.start()
    stays(lambda: holds(first), 8)
    give_file(first, blog)
    wait_until(lambda: is_served(provider, blog), "the new site works", 30, 0.3)
    for host in first, second:
        (host.dir / f"secrets/{SHOP}.pem").write_text("half a file")
        stays(lambda: holds(first), 5)
    assert "no usable" not in say(first, "drain")


@pytest.mark.long
@pytest.mark.skipif(not LAST_VIPD, reason="VIPD_OLD names the vipd of the last release")
def test_the_address_moves_to_and_from_the_last_release(provider):
    old, new = start_site(provider, LAST_VIPD), add_public(provider)
    for leaving, taking in (old, new), (new, old):
        say(leaving, "drain")
        wait_until(lambda taking=taking: holds(taking), "the address moves", 30)
        say(leaving, "undrain")
        # The new node lacks the certificate, so it hands the address back. One lets go before the other takes it.
        stays(lambda: wait_in_time(lambda: holds(old) or holds(new), "a node has the address", 1), 5)
    assert "another program" not in say(new, "why", f"https://{SHOP}/")
