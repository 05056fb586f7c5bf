# SPDX-License-Identifier: GPL-2.0-or-later
"""A public node with sites of `vipctl expose`, a private node with their applications, and a client without vipd."""
import collections
import contextlib
import copy
import datetime
import json
import os
import pwd
import re
import shutil
import socket
import ssl

from cluster import REPO, VIPCTL, VIPD, Cluster, listening_ports, wait_until
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from namespace import inside
from public import make_autocert

SHOP = "shop.example.com"
CADDY = os.environ.get("VIPD_CADDY")
DAY = datetime.timedelta(days=1)
OWN_ETC = """set -e; mount --rbind /etc "$0/etc"; mount -t tmpfs -o mode=755 none /etc; ln -s "$0"/etc/* /etc
ln -sfn /run "$0/run"  # for a resolv.conf that leads to ../run
rm -f /etc/vipd; mkdir /etc/vipd; ln -s "$0/secrets" /etc/vipd/secrets; exec "$@" """
# /proc/net/unix shows the zeros of an abstract name as "@".
CONNECT = "import socket, sys; print(socket.socket(socket.AF_UNIX).connect_ex(sys.argv[1].replace('@', '\\0')))"

Answer = collections.namedtuple("Answer", "status headers body error")


class Signer:
    """An authority of the operator's own. With a `parent` it is an intermediate one."""

    def __init__(self, name="root", parent=None, until=DAY):
        self.name, self.key = name, ec.generate_private_key(ec.SECP256R1())
        self.root = (parent or self)._sign(name, self.key, x509.BasicConstraints(True, None), -DAY, until)

    def _sign(self, name, key, extension, since, until):
        def named(text):
            return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, text)])
        now = datetime.datetime.now(datetime.timezone.utc)
        made = x509.CertificateBuilder(named(self.name), named(name), key.public_key(), x509.random_serial_number(),
                                       now + since, now + until).add_extension(extension, True)
        return made.sign(self.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()

    def issue(self, name, since=-DAY, until=DAY, also=(), by_rsa=False):
        """The certificate, and its key. `also` are further names."""
        key = rsa.generate_private_key(65537, 2048) if by_rsa else ec.generate_private_key(ec.SECP256R1())
        return (self._sign(name, key, x509.SubjectAlternativeName(map(x509.DNSName, [name, *also])), since, until),
                key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8,
                                  serialization.NoEncryption()).decode())

    def plant(self, folder, host, since=-DAY, until=DAY):
        """Puts a certificate into this `ingress_dir` as if vipd had ordered it, and returns it."""
        (chain, key), now = self.issue(host, since, until), datetime.datetime.now()
        (folder / "certificates").mkdir(exist_ok=True)
        (folder / "planted").write_text(key + chain)
        times = "_".join(str(int((now + t).timestamp())) for t in (since, until))
        (folder / "planted").rename(folder / "certificates" / f"{host}_{times}.pem")
        return chain


class Sites:
    """/etc/vipd/secrets of the public node is `secrets`. It has `wild.pem`, for *.example.com, and `root.pem`."""
    suffix = ""  # The names of the public node's logs end with this.

    def __init__(self, cluster):
        self.cluster, self.client, (self.public, self.private) = cluster, cluster.master, cluster.nodes[:2]
        self.folder, self.secrets = self.public.dir / "ingress", self.public.dir / "secrets"
        self.signer, self.key, self.apps = Signer(), cluster.new_key(), {}
        for folder in self.folder, self.secrets, self.public.dir / "etc":
            folder.mkdir()
        self.root = self.secrets / "root.pem"
        self.root.write_text(self.signer.root)
        (self.secrets / "wild.pem").write_text("".join(self.signer.issue("*.example.com")))
        make_autocert(self.public, self.folder)

    def _options(self, node):
        return dict(kernel="none", masters=None, key_file=self.key, contacts=self.cluster.nodes[0].address, ipv6="no",
                    offers_dir=node.dir / "offers")

    def _spawn_public(self, name, command):
        return self.public.spawn(name + self.suffix,
                                 ["unshare", "--mount", "sh", "-c", OWN_ETC, self.public.dir, *command])

    def start_public(self, program=VIPD, **options):
        node = self.public
        command = node.vipd_command(ingress_dir=self.folder, ingress_public="yes", **self._options(node), **options)
        node.vipd = self._spawn_public("vipd-public", [program if word == VIPD else word for word in command])

    def start(self, **options):
        self.start_public(**options)
        self.private.start_vipd(**self._options(self.private))
        self._start_haproxy()
        self.cluster.wait_members([self.public, self.private])
        return self

    def _start_haproxy(self):
        wait_until((self.folder / "config" / "global.cfg").exists, "vipd has written HAProxy's configuration")
        self.haproxy = self._spawn_public("haproxy", [
            "haproxy", "-W", "-S", f"{self.folder}/master.sock,mode,600", "-f", self.folder / "config"])
        self.haproxy.wait_listening(self.folder / "haproxy.sock")

    def add_public(self, node, program=VIPD):
        """Starts a second public node with the same secrets, and returns a Sites whose `public` is that node."""
        other = copy.copy(self)
        other.public, other.folder, other.secrets = node, node.dir / "ingress", node.dir / "secrets"
        other.suffix = "-2"
        for folder in other.folder, node.dir / "etc":
            folder.mkdir()
        shutil.copytree(self.secrets, other.secrets)
        make_autocert(node, other.folder)
        other.start_public(program)
        other._start_haproxy()
        self.cluster.wait_members([self.public, self.private, node])
        return other

    def run_app(self, name, port, *more):
        """tests/standin/site_server.py as the VIP NAME:PORT."""
        app = self.apps[name] = self.private.spawn(f"app-{name}", [
            "/usr/bin/python3", REPO / "tests/standin/site_server.py", name, self.private.address, port, *more])
        wait_until(lambda: port in listening_ports(app.pid), f"{name} listens")
        self.vipctl("offer", f"{name}:{port}", f"--dir={self.private.dir}/offers")
        return app

    def vipctl(self, *args, status=0, node=None, input=None):
        node = node or self.private
        done = node.run([VIPCTL, f"--socket={node.socket}", *args], check=False, timeout=150, input=input)
        said = " ".join((done.stdout + done.stderr).split())
        assert status is None or done.returncode == status, said
        return said

    def expose(self, vip, site, *options, status=0, input=None):
        return self.vipctl("expose", *[vip] * bool(vip), "--https", site, "--certificate=wild.pem", *options,
                           status=status, input=input)

    def curl(self, url, *options, at=None, node=None, seconds=20, input=None):
        """A path is one of SHOP. `headers` are the lines of all answers and trailers, in lower case."""
        url, heads = f"https://{SHOP}{url}" if url.startswith("/") else url, self.cluster.dir / "heads"
        heads.write_text("")
        done = (node or self.client).run(
            ["curl", "-s", "--path-as-is", "--noproxy", "*", "-m", seconds, "--cacert", self.root, "--connect-to",
             f"::{(at or self.public).address}:", "-D", heads, "-w", "\n%{http_code}", *options, url],
            check=False, timeout=seconds + 10, input=input)
        body, _, status = done.stdout.rpartition("\n")
        return Answer(int(status), [line.strip().lower() for line in heads.read_text().splitlines() if ":" in line],
                      body, done.returncode)

    def seen(self, url, *options, **more):
        """What the application has got."""
        answer = self.curl(url, *options, **more)
        assert answer.status == 200, answer
        return json.loads(answer.body)

    def beside_upload(self, at=None):
        """The seconds that a GET takes, on a connection of HTTP/2 whose upload the application is not reading yet."""
        each = ["-s", "--noproxy", "*", "--cacert", self.root, "--connect-to", f"::{(at or self.public).address}:",
                "-w", "\n%{url} %{time_total}\n"]
        said = self.client.run(["curl", "--parallel", "--parallel-max", "2", *each, "--data-binary", "@-",
                                f"https://{SHOP}/busy", "--next", *each, f"https://{SHOP}/slow?n=1",
                                f"https://{SHOP}/bytes"], input="y" * 20_000_000).stdout
        return float(said.split(f"{SHOP}/bytes ")[1].split()[0])

    def start_caddy(self, node, sites):
        """With its defaults, but for the certificate. `sites` is {host: what follows `reverse_proxy`}."""
        file, wild = node.dir / "Caddyfile", self.secrets / "wild.pem"
        file.write_text("{\nadmin off\n}\n" + "".join(
            f"{host} {{\ntls {wild} {wild}\nreverse_proxy {target}\n}}\n" for host, target in sites.items()))
        caddy = node.spawn("caddy", ["env", f"HOME={node.dir}", CADDY, "run", "--config", file])
        wait_until(lambda: {80, 443} <= set(listening_ports(caddy.pid)), "Caddy listens")

    def connect(self, port=443, host=SHOP, at=None):
        with inside(self.client.netns):
            s = socket.create_connection(((at or self.public).address, port), 20)
        if port != 443:
            return s
        context = ssl.create_default_context(cafile=self.root)
        # Python 3.13 also demands key identifiers, which the test's authority does not write. curl does not.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return context.wrap_socket(s, server_hostname=host)

    def hops_open_to(self, name):
        """The sockets of this HAProxy's inner hops to which this user of the public node can connect."""
        user, table = pwd.getpwnam(name), self.public.run("cat /proc/net/unix").stdout
        sockets = {*re.findall(r" (@vipd-\S+)", table), *map(str, self.folder.glob("hops/*"))}
        assert sockets
        return [s for s in sockets if self.public.run(
            ["setpriv", f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--clear-groups", "/usr/bin/python3", "-Ic",
             CONNECT, s]).stdout == "0\n"]

    def call(self, host, method, at=None):
        """What a client of gRPC prints for a method of site_server.py."""
        return self.client.run(["/usr/bin/python3", REPO / "tests/standin/grpc_client.py",
                                (at or self.public).address, host, self.root, method]).stdout.strip()


@contextlib.contextmanager
def started():
    """With the application web:8080 at SHOP."""
    with Cluster(nodes=2) as cluster:
        sites = Sites(cluster).start()
        sites.run_app("web", 8080)
        sites.expose("web:8080", SHOP)
        yield sites
