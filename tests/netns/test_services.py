# SPDX-License-Identifier: GPL-2.0-or-later
"""Services that nodes offer themselves, without a Mesos master: a file on one node is a backend on all."""
import os
import subprocess
import time

import pytest
from cluster import VIPCTL, VIPD
from overlay import wait_until
from services import NAME, REDIS, Services, resolve


@pytest.fixture
def services(overlay):
    return Services(overlay)


@pytest.mark.quick
@pytest.mark.overlay(nodes=5)
def test_a_file_on_one_node_is_a_backend_on_all(overlay, services):
    one, two, three, *_, late = overlay.nodes
    services.write(one, REDIS)
    services.start(*overlay.nodes[:-1])
    services.wait([one], nodes=overlay.nodes[:-1])
    # Another one, while vipd runs; and how soon it is everywhere.
    since = time.monotonic()
    services.write(two, REDIS)
    services.wait([one, two], nodes=overlay.nodes[:-1])
    when = [t for n in overlay.nodes[:-1] for t, text in n.steps()
            if t >= since and f"{two.address}:8080 weight 1" in text and "destination add" in text]
    print(f"from the file to the last kernel: {max(when) - since:.3f} s")
    # One that joins later has it all, and all have the same address.
    services.start(late)
    services.wait([one, two])
    addresses = {tuple(resolve(n, "redis.vip.internal")) for n in overlay.nodes}
    assert len(addresses) == 1 and addresses != {()}
    # An ended process, a dead host, and a service that is withdrawn.
    overlay.close_ports(one)
    wait_until(lambda: services.backends(late).get(one.address) == 0, "a port that does not listen gets nothing", 10)
    overlay.open_ports(one)
    services.wait([one, two])
    overlay.cut(two)
    others = overlay.others(two)
    wait_until(lambda: all(not services.backends(n).get(two.address) for n in others), "the dead host gets nothing", 10)
    overlay.mend(two)
    services.wait([one, two], timeout=40)
    services.remove(one)
    services.wait([two])


@pytest.mark.overlay(nodes=3)
def test_names_that_collide_have_the_same_addresses_on_all(overlay, services):
    """Whoever joined when. The range has as many addresses as there are names, so most of these collide."""
    one, two, late = overlay.nodes
    names = ["a", "b", "c", "d", "e"]
    more = {"named_range": "11.0.0.0-11.0.0.5"}
    services.start(one, two, **more)
    for i, name in enumerate(names):
        services.write((one, two)[i % 2], f"[{name}]\nvip = {name}:80\nport = 8080\n", name)
        services.wait([(one, two)[i % 2]], f"{name}.vip.internal:80", nodes=[one, two])
    services.start(late, **more)
    services.wait([two], f"{names[-2]}.vip.internal:80", nodes=[late])

    def addresses(node):
        return {v["vip"]: v["address"] for v in node.ask("/v1/table") or []}
    wait_until(lambda: len(set(addresses(late).values())) == len(names) and addresses(late) == addresses(one) == addresses(two),
               "all have the same addresses", 20)


@pytest.mark.overlay(nodes=2)
def test_mistakes_cost_only_themselves(overlay, services):
    one, two = overlay.nodes
    services.write(one, """[good]
vip = good:80
port = 8080
[twice]
vip = twice:80
protocol = tcp
protocol = udp
[port]
vip = port:80
port = 70000
[no-vip]
port = 80
[unknown]
vip = x:1
colour = 1
[address]
vip = 10.200.0.1:80
port = 8080
""" + f"[host]\nvip = {one.address}:80\nport = 8080\n", "many")
    services.write(one, "[half", "half")
    # A command of somebody who is not root.
    for name in ("writable", "owned"):
        services.write(one, f"[x]\nvip = x:1\ncheck = /bin/touch {one.dir}/{name}\n", name)
    (one.dir / "services" / "writable.conf").chmod(0o664)
    os.chown(one.dir / "services" / "owned.conf", 65534, 0)
    services.start()
    services.wait([one], "good.vip.internal:80")
    services.wait([one], "10.200.0.1:80")
    log = one.log.read_text()
    for line in ("many.conf:7: [twice] has two lines \"protocol\"", "many.conf:10: port: \"70000\" is not between",
                 "many.conf:11: [no-vip] has no line vip", "many.conf:15: unknown key \"colour\"", "half.conf:1: ",
                 "writable.conf:3: check: a command may only be in", "owned.conf:3: check: a command may only be in",
                 f"many.conf:20: vip: \"{one.address}:80\": this address belongs to a host"):
        assert line in log, log
    assert len(two.get("/v1/table")) == 2
    assert not (one.dir / "writable").exists() and not (one.dir / "owned").exists()


@pytest.mark.overlay(nodes=2)
def test_a_check_that_is_added_takes_nothing_out_before_it_fails(overlay, services):
    one, two = overlay.nodes
    services.write(one, REDIS)
    services.write(two, REDIS)
    services.start()
    services.wait([one, two])
    wait_until(lambda: all(b["listening"] == "listening" for v in two.get("/v1/table") for b in v["backends"]),
               "both are known to listen")
    since = time.monotonic()
    services.write(one, f"{REDIS}check = /bin/sleep 0.3 && echo >>{one.dir}/runs\n")
    wait_until((one.dir / "runs").exists, "the check has run")
    assert not [text for t, text in two.steps() if t >= since and "weight 0" in text]
    services.write(one, f"{REDIS}check = /bin/false\n")
    services.wait([two], idle=[one])


@pytest.mark.overlay(nodes=2)
def test_a_service_that_fails_its_check_gets_nothing(overlay, services):
    one, two = overlay.nodes
    healthy = one.dir / "healthy"
    healthy.touch()
    services.write(one, f"{REDIS}check = /bin/cat {healthy}\n[plain]\nvip = plain:80\nport = 8080\n")
    services.write(two, f"{REDIS}check = tcp\n")
    services.start()
    services.wait([one, two])
    healthy.unlink()

    def is_out():
        return all(services.backends(n) == {one.address: 0, two.address: 1} for n in overlay.nodes)

    wait_until(is_out, "the unhealthy one gets no new connections", 30)
    # Another service at the same port has no check.
    assert services.backends(two, "plain.vip.internal:80") == {one.address: 1}
    for n in overlay.nodes:
        done = subprocess.run([VIPCTL, f"--socket={n.socket}", "why", f"{one.address}:8080"], text=True, capture_output=True)
        assert f"its health check fails: /bin/cat: {healthy}: No such file" in done.stdout, done
    # Its vipd starts anew, and does not forget it before the first result.
    one.stop()
    since = time.monotonic()
    services.start(one)
    wait_until(is_out, "it stays out", 20)
    time.sleep(2)
    assert is_out()
    assert not [t for t, text in two.steps() if t >= since and f"{one.address}:8080 weight 1" in text]
    healthy.touch()
    services.wait([one, two])
    # When the port closes, this is known of both services.
    overlay.close_ports(one)
    wait_until(lambda: {v["vip"]: v["verdict"] for v in two.get("/v1/table")} ==
               {NAME: "degraded", "plain.vip.internal:80": "down"}, "the port is closed", 10)


@pytest.mark.overlay(nodes=2)
def test_scripts_offer_and_withdraw(overlay, services):
    one, two = overlay.nodes
    services.start()

    def vipctl(*args):
        subprocess.run([VIPCTL, *args, f"--dir={one.dir}/offers", f"--socket={one.socket}"], check=True)

    vipctl("offer", "redis:6379", "--port=8080")
    services.wait([one])
    # It outlives a vipd that stops.
    one.stop()
    services.start(one)
    services.wait([one])
    # The same with a check that fails.
    vipctl("offer", "redis:6379", "--port=8080", f"--check=/bin/cat {one.dir}/healthy")
    wait_until(lambda: {v["verdict"] for v in two.get("/v1/table")} == {"down"}, "its check fails", 20)
    (one.dir / "healthy").touch()
    services.wait([one])
    vipctl("withdraw", "redis:6379")
    wait_until(lambda: not services.backends(two), "it is withdrawn", 20)
    for port in 80, 443:
        vipctl("offer", f"{'x' * 63}:{port}", "--port=8080")
    wait_until(lambda: {v["port"] for v in two.get("/v1/table")} == {80, 443}, "a long name has both ports", 20)
    for check, problem in (("ping", "is neither tcp nor http:/PATH nor the path of a command"),
                           ("/bin/true ; /bin/false", "put the command into a script")):
        done = subprocess.run([VIPCTL, "offer", "redis:6379", f"--check={check}", f"--dir={one.dir}/offers"], text=True,
                              capture_output=True)
        assert done.returncode == 2 and problem in done.stderr, done


@pytest.mark.overlay(nodes=2)
def test_one_service_too_many_pushes_no_other_out(overlay, services):
    node = overlay.nodes[0]
    services.write(node, "".join(f"[s{i}]\nvip = s{i}:80\nport = 8080\n" for i in range(499)) + REDIS, "many")
    services.start()
    services.wait([node])
    services.write(node, "[first]\nvip = first:80\nport = 8080\n", "first")
    wait_until(lambda: "a node can offer" in node.log.read_text(), "vipd names the limit")
    assert "first.conf:1: [first] is left out" in node.log.read_text()
    services.wait([node])
    services.write(node, "[first]\nvip = first:80\nport = 8080\n[second]\nvip = second:80\nport = 8080\n", "first")
    services.write(node, "".join(f"[s{i}]\nvip = s{i}:80\nport = 8080\n" for i in range(498)) + REDIS, "many")
    services.wait([node], "first.vip.internal:80")
    services.wait([node])


@pytest.mark.overlay(nodes=2)
def test_foreign_text_is_readable_and_drives_no_terminal(overlay, services):
    here, there = overlay.nodes
    text, shown = "größe\u009b31m\u202e\x1b[2J", "größe?31m??[2J"
    services.write(there, f"{REDIS}check = /bin/echo '{text}'; exit 1\n[a]\nvip = a:80\nhost = {text}\n")
    (config := there.dir / "wrong.conf").write_text(f"[vipd]\nslow_start = {text}\n")
    services.start()

    def output(*command):
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60).stdout

    def vipctl(node, *words):
        return output("nsenter", f"--net=/run/netns/{node.netns}", VIPCTL, f"--socket={node.socket}", *words)

    wait_until(lambda: shown in vipctl(here, "why", "--all", NAME), "the other node shows what the check has printed")
    wait_until(lambda: shown in vipctl(there, "events"), "the events have the mistake")
    for said in (there.log.read_text(), vipctl(there, "status"), vipctl(there, text), output(VIPD, f"--config={config}"),
                 output(VIPD, "--config=/dev/null", f"--services-dir={there.dir}/services", "--check-config")):
        assert shown in said and not set(said) & set("\u009b\u202e\x1b")


@pytest.mark.overlay(nodes=2)
def test_other_nodes_learn_why_checks_fail_even_if_all_fail(overlay, services):
    here, there = overlay.nodes
    check = f"check = http://localhost:1/{'x' * 100}"
    services.write(there, "".join(f"[s{i:062}]\nvip = s:{i + 1}\nport = 8080\n{check}\n" for i in range(300)))
    services.start()
    wait_until(lambda: there.log.read_text().count("Connection refused") >= 300, "all checks have failed")
    services.write(there, "[a]\nvip = a:80\nport = 8080\ncheck = tcp:2\n", "a")
    wait_until(lambda: "port 2: Connection refused" in str(here.get("/v1/why?q=a.vip.internal")),
               "the other node knows why one more check fails")
