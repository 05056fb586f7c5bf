# SPDX-License-Identifier: GPL-2.0-or-later
"""vipctl offer --keep, and what withdraw does with the files that it finds."""
import json
import os
import pathlib
import re
import signal
import sys

import pytest
from cluster import Process, wait_until
from services import Services
from vipctl import one_line, vipctl

WEB = "web.vip.internal:8080"
BY_HAND = "[mine]\nvip = WEB.vip.internal:8080\nweight = 3\n"


class Host:
    """A node with its two folders. vipctl sees an /etc of its own, with a vipd.conf that names them."""

    def __init__(self, node):
        self.node = node
        self.kept = node.dir / "services" / "web-8080-tcp.conf"
        self.config = node.dir / "etc" / "vipd" / "vipd.conf"
        self.config.parent.mkdir(parents=True)
        self.config.write_text(f"[vipd]\nservices_dir = {node.dir}/services\noffers_dir = {node.dir}/offers\n")

    def vipctl(self, *args, status=0, unit=None, **env):
        script = f'umask 077; mount --bind {self.node.dir}/etc /etc && exec "$@"'
        if unit:
            (self.node.dir / "cgroup").write_text(f"1:cpu:/other.service\n0::/system.slice/{unit}\n")
            script = f"mount --bind {self.node.dir}/cgroup /proc/$$/cgroup; {script}"
            env = {"INVOCATION_ID": "1", **env}
        outer = {k: v for k, v in os.environ.items() if k != "SERVICE_RESULT"}
        return one_line(vipctl(self.node, *args, f"--dir={self.node.dir}/offers", status=status, timeout=60,
                               before=["unshare", "--mount", "sh", "-c", script, "sh"], env={**outer, **env}))

    def says(self, words, *args, status=0):
        """On a busy machine vipd can take longer than vipctl waits, and the command can run again."""
        def said():
            text = self.vipctl("offer", "--keep", *args, status=status)
            assert words in text, text
            return text
        return wait_until(said, f"vipctl says {words}")

    def files(self):
        return sorted(f"{f.parent.name}/{f.name}" for folder in ("services", "offers")
                      for f in (self.node.dir / folder).glob("*"))


@pytest.fixture
def services(overlay):
    return Services(overlay)


@pytest.fixture
def host(overlay, services):
    return Host(overlay.nodes[0])


@pytest.mark.quick
@pytest.mark.overlay(nodes=3)
def test_a_kept_service_works(overlay, services, host):
    one, two, three = overlay.nodes
    overlay.close_ports(three)
    for n in two, three:
        services.write(n, "[web]\nvip = web:8080\n")
    host.config.write_text("[vipd]\nservices_dir = /nowhere\n")  # the daemon's own settings count
    services.start()
    services.wait([two], WEB, idle=[three])
    host.vipctl("offer", "web.vip.internal:8080", "--port=8081")
    wait_until(lambda: one.address in services.backends(two, WEB), "the first offer has arrived")

    assert "This host" not in host.says(f"{WEB}, 2 of 3 backends usable", "web:8080")
    assert host.files() == ["services/web-8080-tcp.conf"] and host.kept.stat().st_mode & 0o777 == 0o600
    before = host.kept.stat().st_ino
    report = json.loads(host.vipctl("--json", "offer", "web:8080", "--keep"))
    assert (report["changed"], report["usable"], report["problem"]) == (False, 2, None)
    assert host.kept.stat().st_ino == before

    host.says("2 of 3", "web:8080", "--port=8081", "--weight=2", "--check=/bin/echo '#'")
    assert host.kept.read_text().splitlines()[2:] == [
        "[web-8080-tcp]", "vip = web:8080", "protocol = tcp", "port = 8081", "check = /bin/echo '#'", "weight = 2"]
    wait_until(lambda: [b["port"] for v in two.get("/v1/table") for b in v["backends"] if b["agent"] == one.address]
               == [8081], "the other nodes have the new port, and only that")
    assert host.vipctl("withdraw", WEB) == f"Removed {host.kept}" and host.files() == []
    services.wait([two], WEB, idle=[three])
    assert "is not offered" in host.vipctl("withdraw", "web:8080", status=1)


@pytest.mark.overlay(nodes=1)
def test_it_names_the_cause(overlay, services, host):
    assert "vipd does not answer" in host.vipctl("offer", "web:8080", "--keep") and host.kept.exists()
    assert "no character that DNS allows" in host.vipctl("offer", "%:80", "--keep", status=2)
    assert host.files() == ["services/web-8080-tcp.conf"]
    services.start(allow="principal ops: theirs.*")
    host.says("does not listen", "closed:81")
    listener = "import signal, socket; s = socket.create_server(('127.0.0.1', 82)); signal.pause()"
    process = Process("listener", [sys.executable, "-c", listener], host.node.dir / "listener", host.node.netns)
    try:
        said = host.says("127.0.0.1 only", "local:82")
        assert f"its host's address {host.node.address}" in said and "0.0.0.0" not in said
    finally:
        process.kill()
    assert "allow rule" in host.says("is refused", "theirs:8080", status=1)
    assert "belongs to a host" in host.says("is refused", f"{host.node.address}:8080", status=1)


@pytest.mark.overlay(nodes=1)
def test_a_plain_offer_warns_of_a_refusal(services, host):
    services.start(allow="principal ops: theirs.*")
    for vip, why in ("theirs:80", "allow rule"), (f"{host.node.address}:80", "belongs to a host"), ("%:80", "DNS"):
        wait_until(lambda: why in host.vipctl("offer", vip), f"it warns of {vip}", 10)
    assert host.vipctl("offer", "closed:81") == ""
    host.node.send(signal.SIGSTOP)
    assert host.vipctl("offer", "web:8080") == ""
    host.node.send(signal.SIGCONT)


@pytest.mark.overlay(nodes=1)
def test_files_of_people_stay(host):
    def stays(file):
        before = file.read_bytes(), host.files()
        assert str(file) in host.vipctl("offer", "web:8080", "--keep", "--weight=5", status=1)
        assert str(file) in host.vipctl("withdraw", "web:8080", status=1)
        assert (file.read_bytes(), host.files()) == before
        file.unlink()

    mine = host.kept.with_name("mine.conf")
    for file, text in (mine, BY_HAND), (host.kept, BY_HAND), (host.kept, "[other]\nvip = other:80\n"):
        file.write_text(text)
        stays(file)
    for edit in "# mine now\n", "weight = 2\n", "weight = heavy\n":
        host.vipctl("offer", "web:8080", "--keep")
        host.kept.write_text(host.kept.read_text() + edit)
        stays(host.kept)
    # Another protocol or machine is another service.
    mine.write_text(BY_HAND)
    for other in "--protocol=udp", "--address=10.9.0.50":
        host.vipctl("offer", "web:8080", "--keep", other)
        assert len(host.files()) == 2
        host.vipctl("withdraw", "web:8080", other)
    host.vipctl("offer", "web:8080")
    assert str(mine) in host.vipctl("withdraw", "web:8080") and host.files() == ["services/mine.conf"]
    host.config.write_text("[vipd]\nkernel = maybe\n")
    assert "services_dir is not known" in host.vipctl("offer", "other:80", "--keep", status=1)


@pytest.mark.overlay(nodes=1)
def test_a_value_does_not_become_syntax(host):
    for value in "--port=81\ncheck = /bin/true", "--host=a.example.com ;b", "--protocol=tcp #":
        assert "a value cannot have" in host.vipctl("offer", "web:8080", "--keep", value, status=2)
    assert host.files() == []


def test_a_unit_undoes_only_its_own_offer(host):
    host.vipctl("offer", "web:8080", "--keep")
    assert f"also offered by --keep, in {host.kept}" in host.vipctl("offer", "web:8080")
    assert len(host.files()) == 2
    assert str(host.kept) in host.vipctl("withdraw", "web:8080")
    assert host.files() == ["services/web-8080-tcp.conf"]
    # Here --keep has taken the place of the unit's offer.
    host.vipctl("offer", "web:8080")
    host.vipctl("offer", "web:8080", "--keep")
    assert str(host.kept) in host.vipctl("withdraw", "web:8080", SERVICE_RESULT="success")
    assert host.files() == ["services/web-8080-tcp.conf"]
    host.vipctl("withdraw", "web:8080")
    assert host.files() == []


@pytest.mark.overlay(nodes=1)
def test_offers_of_units_stand_side_by_side(services, host):
    def start(port):
        host.vipctl("offer", "web:8080", f"--port={port}", unit=f"app@{port}.service")

    def stop(port, status=0):
        return host.vipctl("withdraw", "--drain=1s", "web:8080", status=status, SERVICE_RESULT="success",
                           unit=f"app@{port}.service/.control")

    def wait_ports(*ports):
        wait_until(lambda: {b["port"] for v in host.node.get("/v1/table") for b in v["backends"]} == set(ports),
                   f"the backends have the ports {ports}")
    services.start()
    host.vipctl("offer", "web:8080", "--port=8079")
    start(8080)
    start(8081)
    wait_ports(8080, 8081)
    stop(8080)
    assert "stays offered by another unit" in stop(8080, status=1)
    wait_ports(8081)
    assert not host.node.get("/v1/drains")

    # A person's commands are about all offers, and the unit withdraws what has replaced its own.
    start(8080)
    said = host.vipctl("offer", "web:8080", "--port=8081", "--weight=2", unit="session-1.scope")
    assert "replaces the offer of unit app@8081.service" in said and "removes the offer of unit app@8080" in said
    stop(8080, status=1)
    assert host.files() == ["offers/web-8080-tcp@app@8081.conf"]
    host.vipctl("offer", "web:8080", "--port=8082", unit="runner.service", SYSTEMD_EXEC_PID="2")
    assert host.files() == ["offers/web-8080-tcp.conf"]
    stop(8081)
    assert host.files() == []
    for command, files in (["withdraw"], []), (["offer", "--keep"], ["services/web-8080-tcp.conf"]):
        start(8080)
        start(8081)
        said = host.vipctl(*command, "web:8080")
        assert host.files() == files
        assert all(f"removes the offer of unit app@{port}.service, for port {port}" in said for port in (8080, 8081))


@pytest.mark.overlay(nodes=1)
def test_withdraw_takes_only_the_port_that_it_is_given(host):
    host.vipctl("offer", "web:8080", "--keep")
    for port in 8081, 8082:
        host.vipctl("offer", "web:8080", f"--port={port}", unit=f"app@{port}.service")
    host.vipctl("withdraw", "web:8080", "--port=x", status=2)
    assert "--port=8083 is not offered" in host.vipctl("withdraw", "web:8080", "--port=8083", status=1)
    host.vipctl("withdraw", "web:8080", "--port=8082")
    assert host.files() == ["offers/web-8080-tcp@app@8081.conf", "services/web-8080-tcp.conf"]
    host.vipctl("withdraw", "web:8080", "--port=8080")
    assert host.files() == ["offers/web-8080-tcp@app@8081.conf"]


@pytest.mark.overlay(nodes=2)
def test_it_names_the_options_that_it_removes(overlay, services, host):
    services.write(overlay.nodes[1], "[web]\nvip = web:8080\nprimary = yes\ncheck = /bin/false\n")
    services.start()
    services.wait([], WEB, idle=[overlay.nodes[1]])
    assert "warning" not in host.vipctl("offer", "web:8080", "--keep", "--primary", "--check=/bin/echo s3cret")
    said = host.vipctl("offer", "web:8080", "--keep")
    assert "removes --primary" in said and "removes --check" in said and "s3cret" not in said, said
    assert "now disagree about --primary" in said, said
    assert "removes" not in host.vipctl("offer", "web:8080", "--keep")
    host.vipctl("offer", "other:8080", "--weight=2")
    assert "removes --weight" in host.vipctl("offer", "other:8080")


@pytest.mark.overlay(nodes=1)
@pytest.mark.parametrize("keep", [[], ["--keep"]])
def test_it_warns_of_a_check_that_fails(services, host, keep):
    """The service's last result holds at first, so the table does not show it."""
    services.start()
    host.vipctl("offer", "web:8080", "--check=/bin/true", *keep)
    services.wait([host.node], WEB)
    assert "its check has not passed: " in host.vipctl("offer", "web:8080", "--check=/bin/sleep 9", *keep)
    assert "broken" in host.vipctl("offer", "new:8080", "--check=/bin/echo broken; false", *keep)
    assert len(host.files()) == 2
    wait_until(lambda: "check" not in host.vipctl("offer", "web:8080", "--check=/bin/true", *keep), "it passes")


@pytest.mark.overlay(nodes=1)
def test_a_mistake_names_no_line(host):
    assert host.vipctl("offer", "web", status=2).startswith("vipctl: vip: ")
    said = host.vipctl("offer", "web:80", "--check=psql -c x", "--weight=heavy", status=2)
    assert said.startswith("vipctl: check: ") and "its full path" in said and " vipctl: weight: " in said


@pytest.mark.overlay(nodes=1)
def test_a_password_in_a_command_gets_a_warning(host):
    assert "curl -K" in host.vipctl("offer", "web:80", "--check=/usr/bin/curl -fsS -u al:s3cret localhost")
    assert not host.vipctl("offer", "web:80", "--check=/usr/bin/curl -fsS -K /etc/vipd/web localhost")


@pytest.mark.overlay(nodes=1)
def test_a_check_needs_its_program(host):
    for program in "/usr/bin/pqsl", "/usr/bin", str(host.config):
        check = f"--check={program} -c x | grep -qx f"
        assert f"cannot run {program}: " in host.vipctl("offer", "web:8080", "--keep", check, status=2)
    assert host.files() == []
    assert "warning: --check: cannot run" in host.vipctl("offer", "web:8080", check) and host.files()
    for check in "/bin/true|cat", "/bin/tru[e]", '/bin/"true"', "tcp":
        assert host.vipctl("offer", "web:8080", f"--check={check}") == ""


@pytest.mark.overlay(nodes=1)
def test_only_root_may_change_the_program_of_a_check(host, services):
    folder = host.node.dir / "app"
    folder.mkdir()
    script, link = folder / "ok", host.node.dir / "link"
    script.write_text("#!/bin/sh\n! grep -E '^Cap(Prm|Eff|Amb):.*[1-9a-f]' /proc/self/status\n")
    script.chmod(0o755)
    link.symlink_to(script)
    for part in script, folder:
        os.chown(part, 1234, 1234)
        for check in script, f"/bin/sh -e {script}":
            assert f"can write {part};" in host.vipctl("offer", "web:8080", f"--check={check}", status=2)
        assert "can write" in host.vipctl("offer", "web:8080", f"--check={link}", status=2)
        os.chown(part, 0, 0)
    assert host.files() == []

    services.start()
    host.says("1 of 1", "web:8080", "--port=61420", f"--check={script}")  # so it has no capabilities
    assert host.kept.stat().st_mode & 0o777 == 0o600
    script.chmod(0o757)
    wait_until(lambda: "check-writable" in [p["id"] for p in host.node.get("/v1/status")["problems"]["list"]],
               "it is a problem")


GUARDED = """
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        known = self.headers["Authorization"] in ("Basic YWw6czNjcmV0", "Bearer s3cret")
        named = self.headers["Host"] == "shop.example.com"
        passes = {"/health": known, "/named": named, "/both": known and named}.get(self.path)
        self.send_response(200 if passes else 401)
        self.end_headers()
http.server.HTTPServer(("", 8008), Handler).serve_forever()
"""


@pytest.mark.overlay(nodes=1)
def test_an_http_check_names_the_host(overlay, services):
    [node] = overlay.nodes
    services.write(node, "[a]\nvip = a:8008\ncheck = http:/named\n"
                         "[b]\nvip = b:8080\ncheck = http://localhost:8008/named host=shop.example.com\n")
    server = Process("web", [sys.executable, "-c", GUARDED], node.dir / "web.log", node.netns)
    try:
        services.start()
        services.wait([node], "b.vip.internal:8080", [node])
        wait_until(lambda: "401" in node.log.read_text(), "the check without a name fails")
    finally:
        server.stop()


@pytest.mark.overlay(nodes=2)
def test_an_http_check_has_a_password_that_nobody_sees(overlay, services):
    node, other = overlay.nodes
    login = node.dir / "login"
    login.touch(0o600)
    checks = ["http://al:s3cret@localhost/", "http://al:s3cret/x@localhost/", "http://s3cret@web/", "http:/ al:s3cret",
              "curl -u al:s3cret localhost", "http://far.example/?key=s3cret", "htp://al:s3cret@localhost/",
              "PASSWORD=s3cret /bin/true"]
    services.write(node, "".join(f"[s{i}]\nvip = s{i}:80\ncheck = {c}\n" for i, c in enumerate(checks)), "wrong")
    services.write(node, f"[open]\nvip = open:80\ncheck = http:/ {login}\n", "open")
    (node.dir / "services" / "open.conf").chmod(0o666)
    server = Process("web", [sys.executable, "-c", GUARDED], node.dir / "web.log", node.netns)
    try:
        services.start()
        for name, text, lines, said in (
                ("a", "password = s3cret", "port = 8008\ncheck = http:/health", "401"),
                ("b", "s3cret", "port = 8008\ncheck = http:/health", "write key = value"),
                ("c", "user = al\npassword = s3cret", "port = 8008\ncheck = http:/health", None),
                ("d", "token = s3cret", "check = http://localhost:8008/health", None),
                ("e", "token = s3cret", "check = http://localhost:8008/both host=shop.example.com", None)):
            login.write_text(text)
            services.write(node, f"[{name}]\nvip = {name}:8080\n{lines}  {login}\n")
            if said:
                wait_until(lambda: said in node.log.read_text(), f"the check fails with {said}")
            else:
                services.wait([node], f"{name}.vip.internal:8080")
        assert "a check with a password may only be in a file" in node.log.read_text()
        login.chmod(0o644)
        wait_until(lambda: "chmod 600" in node.log.read_text(), "a readable file is refused", 20)
    finally:
        server.stop()
    for n in node, other:
        views = [json.dumps(n.get(f"/v1/{view}")) for view in ("status", "table", "doctor")]
        files = [f.read_text(errors="replace") for f in (n.log, n.dir / "own-services") if f.exists()]
        assert not [text for text in views + files if "s3cret" in text or "YWw6czNjcmV0" in text]


@pytest.mark.overlay(nodes=1)
def test_each_key_of_a_service_file_is_a_flag_and_in_the_man_pages(services, host):
    values = {"port": "81", "protocol": "udp", "check": "http:/", "check_interval": "30s", "address": "10.0.0.77",
              "primary": "any", "backup": "yes", "weight": "2", "host": "a.example", "affinity": "client",
              "prefer": "zone"}
    services.write(host.node, "[web]\nnonsense = 1\n")
    services.start()
    keys = wait_until(lambda: re.search(r"\(there are vip, (.*)\)", host.node.log.read_text()), "vipd lists the keys")
    assert set(re.split(", | and ", keys[1])) == set(values)
    host.node.stop()

    root = pathlib.Path(__file__).parents[2]
    of_offer = (root / "tools/vipctl/vipctl.8").read_text().split(".It Cm offer ")[1].split("\n.It ")[0]
    of_files = (root / "agent/vipd.conf.5").read_text().split(".It Sy services_dir")[1].split("\n.It ")[0]
    for key, value in values.items():
        flag = key.replace("_", "-")
        assert f"Fl -{flag} " in of_offer and re.search(rf"^{key} = |^\.Sy .*\b{key}\b", of_files, re.M)
        host.vipctl("offer", "web:8080", *["--check=tcp"] * (key != "check"), f"--{flag}={value}")
        [file] = (host.node.dir / "offers").iterdir()
        assert f"\n{key} = {value}\n" in file.read_text()
        file.unlink()


@pytest.mark.overlay(nodes=1)
def test_the_interval_of_a_check(host):
    offer = "offer", "web:8080", "--keep", "--check=tcp"
    assert "no time from 1s to 1h" in host.vipctl(*offer, "--check-interval=often", status=2)
    assert "a primary is checked each second" in host.vipctl(*offer, "--check-interval=30s", "--primary", status=2)
    host.vipctl(*offer, "--check-interval=30s")
    assert "this removes --check-interval from" in host.vipctl(*offer)
