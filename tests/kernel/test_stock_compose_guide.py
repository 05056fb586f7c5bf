# SPDX-License-Identifier: GPL-2.0-or-later
"""Types docs/sources/compose.md on two hosts with the real Docker, Compose, PostgreSQL, HAProxy and Ansible.

There is no registry, so the images are made here, and that of PostgreSQL imitates the official one. There is no
authority, so the sites get a certificate of their own. `ssh` and `scp` are scripts that enter a host's namespaces."""
import contextlib
import io
import pathlib
import re
import shlex
import subprocess
import tarfile

import compose
import pytest
from cluster import HELLOWORLD, says, wait_until
from database_hosts import needs, program
from databases import PG, Postgres
from programs import Docker
from public import make_autocert
from reader import not_printed, section, steps
from sites import Signer
from tagged import PATIENCE, running

pytestmark = [pytest.mark.long, pytest.mark.docker, needs(Postgres)]
PAGE = "docs/sources/compose.md"
IMAGE = "registry.example.com/shop"
SHORT_NAMES = "short names miss their VIPs in 1 container with dns_search"

OWN_FOLDERS = """set -e
mount -t tmpfs none /srv; mkdir /run/etc /srv/shop
mount --rbind /etc /run/etc; mount -t tmpfs -o mode=755 none /etc; ln -s /run/etc/* /etc
rm -f /etc/vipd /etc/resolv.conf
mkdir -p /etc/vipd/services.d /etc/vipd/secrets; echo nameserver $0 >/etc/resolv.conf"""

SERVER = 'exec helloworld -listen :8080 -host "${0##*/}" -say-string "$RELEASE" -linger 1000'
APP = {
    "bin/web": SERVER,
    "bin/api": f'[ "$RELEASE" != broken ] || {{ echo no such table; exit 3; }}\n{SERVER}',
    "bin/worker": """trap exit TERM
psql "$DATABASE_URL" -qc 'create table if not exists work (release text, api text)'
while :; do
    answer=$(wget -qO- "$API_URL") || answer=failed
    psql "$DATABASE_URL" -qc "insert into work values ('$RELEASE', '$answer')"
    sleep 2 & wait
done"""}
DATABASE = {
    "bin/entry": """set -e
[ "$1" = postgres ] || exec "$@"
chown postgres /var/lib/postgresql /run/postgresql
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    echo "$POSTGRES_PASSWORD" >/password
    /bin/setpriv --reuid=postgres initdb -N --no-locale --auth-local=trust --auth-host=scram-sha-256 --pwfile=/password
    echo host all all all scram-sha-256 >>"$PGDATA/pg_hba.conf"
fi
exec /bin/setpriv --reuid=postgres postgres -h '*' -F -B 8MB -c jit=off"""}


def block(heading, language):
    return re.search(rf"^```{language}\n(.*?)^```", section(PAGE, heading), re.M | re.S)[1]


def make_image(path, docker, programs, scripts, more=()):
    """Writes a tar file with these programs of this machine, their libraries, and busybox."""
    def add(name, text="", **properties):
        info = tarfile.TarInfo(name)
        for key, value in {"size": len(text), "mode": 0o755, **properties}.items():
            setattr(info, key, value)
        tar.addfile(info, io.BytesIO(text.encode()))

    libraries = subprocess.run(["ldd", *programs], text=True, capture_output=True).stdout
    with tarfile.open(path, "w", dereference=True) as tar:
        tar.add(docker.root / "bin/busybox", "bin/busybox")
        for name in "sh", "wget", "sleep", "chown":
            add(f"bin/{name}", type=tarfile.SYMTYPE, linkname="busybox")
        for file in programs:
            tar.add(file, None if file.parent == PG else f"bin/{file.name}")
        for name, file in set(re.findall(r"(\S+) => (/\S+)", libraries)):
            tar.add(file, f"lib/{name}")
        for file in {*re.findall(r"^\s+(/\S+) \(0x", libraries, re.M), *more}:
            tar.add(file)
        for name, text in scripts.items():
            add(name, f"#!/bin/sh\n{text}\n")
        add("etc/passwd", "root:x:0:0::/:/bin/sh\npostgres:x:999:999::/:/bin/sh\n")
        for folder in "var/lib/postgresql", "run/postgresql":
            add(folder, type=tarfile.DIRTYPE, uid=999)
        add("var/run", type=tarfile.SYMTYPE, linkname="../run")
        # Docker would make the missing folders for root alone.
        names = set(tar.getnames())
        for folder in sorted({str(p) for name in names for p in pathlib.Path(name).parents[:-1]} - names):
            add(folder, type=tarfile.DIRTYPE)
    return path


class Host:
    """It has a /srv and an /etc/vipd of its own, and all its programs run in the namespaces of its Docker."""

    def __init__(self, docker, name):
        self.docker, self.node, self.name, self.folder = docker, docker.node, name, "/srv/shop"
        compose.install(docker)
        docker.run("sh", "-c", OWN_FOLDERS, self.node.cluster.master.address)

    def start(self, certificate):
        ingress = self.node.dir / "ingress"
        ingress.mkdir()
        make_autocert(self.node, ingress)
        self.write("/etc/vipd/secrets/wild.pem", certificate)
        self.node.start_vipd(host_name=self.name, under=self.docker.inside(), ingress_dir=ingress, ingress_public="yes",
                             **self.docker.options())
        wait_until((ingress / "config/global.cfg").exists, "vipd has written HAProxy's configuration")
        self.docker.spawn("haproxy", "haproxy", "-W", "-S", f"{ingress}/master.sock,mode,600", "-f", ingress / "config")

    def load_images(self, app, database):
        path = f"--change=ENV PATH={PG}:/bin"
        for release in "v1", "v2", "v3", "v4", "broken":
            self.docker.docker("import", path, f"--change=ENV RELEASE={release}", app, f"{IMAGE}:{release}")
        self.docker.docker("import", path, "--change=ENV PGDATA=/var/lib/postgresql/18/docker",
                           "--change=VOLUME /var/lib/postgresql", '--change=ENTRYPOINT ["entry"]',
                           '--change=CMD ["postgres"]', database, "postgres:18")

    def write(self, path, text):
        self.docker.run("sh", "-c", 'printf %s "$1" >"$0"', path, text)

    def type(self, command, status=0):
        """As in one shell: a `cd` lasts."""
        script = f"cd {self.folder}; {command}\nstatus=$?; pwd >/run/folder; exit $status"
        said = run(f"{self.name}# {command}", self.docker.inside("sh", "-c", script), status)
        self.folder = self.docker.run("cat", "/run/folder").strip()
        return said

    def sql(self, query):
        return self.type(f'docker compose exec db psql -U postgres -Atc "{query}"').split()


def run(shown, command, status, **more):
    done = subprocess.run(command, text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=600, **more)
    print(f"{shown}\n{done.stdout}", flush=True)
    assert status in (None, done.returncode), f"{shown}: status {done.returncode}\n{done.stdout}"
    return done.stdout


class Shop:
    """The two hosts, and an administrator's machine, which is also a visitor of the sites."""

    def __init__(self, cluster, dockers):
        self.hosts = self.one, self.two = [Host(d, f"host{i}") for i, d in enumerate(dockers, 1)]
        self.outside, signer = cluster.master, Signer()
        self.desk = self.outside.dir
        (self.desk / "root.pem").write_text(signer.root)
        app = make_image(self.desk / "app.tar", dockers[0], [HELLOWORLD, PG / "psql"], APP)
        database = make_image(
            self.desk / "db.tar", dockers[0],
            [pathlib.Path("/usr/bin/setpriv"),
             *(PG / p for p in ("postgres", "initdb", "psql", "pg_isready", "pg_basebackup"))],
            DATABASE, [f"/usr/share/postgresql/{PG.parent.name}", "/usr/share/zoneinfo/UTC",
                       *(PG.parent / f"lib/{name}.so" for name in ("plpgsql", "dict_snowball", "libpqwalreceiver"))])
        cluster.vipd_options.update(key_file=cluster.new_key(), contacts=self.one.node.address, masters=None, ipv6="no")
        certificate = "".join(signer.issue("*.example.com"))
        for host in self.hosts:
            host.load_images(app, database)
            host.start(certificate)
            host.write("/srv/shop/compose.yaml", block("1.", "yaml"))
            host.write("/srv/shop/.env", block("1.", "ini").replace("10.0.0.1", host.node.address))
        cluster.wait_members(cluster.nodes, PATIENCE)
        self.make_ssh()

    def make_ssh(self):
        cases = "".join(f"*{h.name}) exec {shlex.join(h.docker.inside('sh', '-c'))} \"$last\" ;;\n" for h in self.hosts)
        for name, text in {"ssh": f"for word; do host=$last last=$word; done\ncase $host in\n{cases}esac\nexit 255",
                           "scp": 'ssh "${2%%:*}" "cat >${2#*:}$1" <"$1"'}.items():
            (self.desk / name).write_text(f"#!/bin/sh\n{text}\n")
            (self.desk / name).chmod(0o755)

    def follow(self, heading):
        found = list(steps(section(PAGE, heading)))
        assert found, f"{PAGE} has no commands below {heading}"
        for step in found:
            for host in (h for h in self.hosts if step.prompt in ("all", h.name)):
                command = step.command.replace("10.0.0.2", self.two.node.address)
                said = host.type(command + " --certificate=wild.pem" * command.startswith("vipctl expose"))
                assert not_printed(step.shown, said) is None, f"{command} does not print {step.shown}, but\n{said}"

    def deploy(self, release, command, status=0, **environment):
        """Runs a command at the desk, where compose.yaml names this release."""
        (self.desk / "compose.yaml").write_text(block("1.", "yaml").replace("shop:v1", f"shop:{release}"))
        return run(command, self.outside._enter(command), status, cwd=self.desk, env={
            "PATH": f"{self.desk}:/usr/bin:/bin", "HOME": self.desk, "LC_ALL": "C.UTF-8", **environment})

    def wait_site(self, name, *releases):
        def answers():
            found = {says(self.outside.run(["curl", "-sSf", "--cacert", self.desk / "root.pem", "--resolve",
                                            f"{name}:443:{host.node.address}", f"https://{name}/"]).stdout)["says"]
                     for host in self.hosts for _ in range(4)}
            assert found == set(releases)
            return True
        wait_until(answers, f"{name} is served by {releases}", PATIENCE, 1)

    @contextlib.contextmanager
    def no_request_fails(self):
        node = self.two.node
        [address] = [v["address"] for v in node.api("/v1/table") if v["vip"] == "web.shop.vip.internal:8080"]
        load = node.load(f"{address}:8080", connections=0, new=10, timeout=10)
        yield
        report = load.stop()
        assert report["connections"]["established"] and not report["failures"]["total"], report


@pytest.fixture
def shop(own_cluster):
    with contextlib.ExitStack() as stack:
        for node in own_cluster.every_node:
            node.run("ip route del default")
        yield Shop(own_cluster, [stack.enter_context(running(Docker, node)) for node in own_cluster.nodes])


def deploy_by_loop(shop):
    script = block("5.", "sh")
    said = shop.deploy("broken", script, status=1)
    assert said.count("The old containers go on.") == 1 and "no such table" in said
    assert "shop:v1" in shop.two.type("grep image: compose.yaml"), "the loop stops at the first failure"
    assert shop.deploy("v3", script).count("Done.") == 2
    shop.wait_site("shop.example.com", "v3")


def deploy_by_ansible(shop):
    root = program("ansible")
    (shop.desk / "shop.yml").write_text(block("5.", "yaml"))

    def play(release, status=0):
        said = shop.deploy(
            release, f"/usr/bin/python3 {root}/usr/bin/ansible-playbook -u root -i host1,host2 shop.yml", status,
            PYTHONPATH=f"{root}/usr/lib/python3/dist-packages", ANSIBLE_PYTHON_INTERPRETER="/usr/bin/python3",
            ANSIBLE_SSH_EXECUTABLE=f"{shop.desk}/ssh", ANSIBLE_SSH_TRANSFER_METHOD="piped", ANSIBLE_PIPELINING="yes",
            ANSIBLE_REMOTE_TMP="/run/ansible", ANSIBLE_GATHERING="explicit")
        return re.findall(r"^(host\d) +: ok=\d+ +changed=(\d+).* failed=(\d+)", said, re.M)
    assert play("broken", 2) == [("host1", "1", "1")]
    assert play("v4") == [("host1", "2", "0"), ("host2", "2", "0")]
    assert play("v4") == [("host1", "0", "0"), ("host2", "0", "0")]
    shop.wait_site("shop.example.com", "v4")


def check_doctor(host):
    def says_short_names():
        return SHORT_NAMES in " ".join(host.type("vipctl doctor", None).split())
    assert not says_short_names()
    host.type("sed /ndots/d compose.yaml >wrong.yaml && docker compose -f wrong.yaml up -d --no-deps worker")
    assert says_short_names()


def test_the_guide(shop):
    one, two = shop.hosts
    shop.follow("2.")
    shop.follow("3.")
    shop.wait_site("shop.example.com", "v1")
    one.sql("delete from work")  # The first worker has started before the API.

    with shop.no_request_fails():
        shop.follow("4.")
        shop.wait_site("shop.example.com", "v1", "v2")
        deploy_by_loop(shop)
        deploy_by_ansible(shop)
    assert two.type("vipctl vip web.shop").count("shop:v4") == 2
    assert "has replaced" in one.type("vipctl events --since=7d shop")
    assert two.sql("select pg_is_in_recovery()") == ["t"]
    assert two.sql("select distinct release from work order by 1") == ["v1", "v2", "v3", "v4"]
    assert two.sql("select count(*) from work where api not like '%says v_%'") == ["0"]

    two.type("sed -i s/shop:v4/shop:v2/ compose.yaml")
    shop.follow("6.")
    shop.wait_site("staging.example.com", "v2")
    shop.wait_site("shop.example.com", "v4")
    assert two.sql("select distinct right(api, 2) from work where api <> 'failed'") == ["v2"]
    # If the search failed, the name would be that of the local container.
    [address] = [v["address"] for v in two.node.api("/v1/table") if v["vip"].startswith("db.shop-staging.")]
    assert f'(address "{address}")' in two.type("docker compose exec worker sh -c 'psql $DATABASE_URL -c \\\\conninfo'")
    check_doctor(two)
