# SPDX-License-Identifier: GPL-2.0-or-later
"""The real Nomad, Consul, Docker, Podman and Traefik on a node of an Overlay or a Cluster.

    with Nomad(node) as nomad:
        nomad.run_job(job("web", ["vipd.vip=web:80"]))

Each runs in the node's network namespace, which must have no way out, and in its own ones for processes,
mounts and control groups. So it changes nothing on this machine, and all that it has started ends with it. Update
checks and look-ups of cloud metadata are off. tests/lib/get_program fetches the programs. Nothing here knows pytest.
"""
import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tarfile
import uuid

from cluster import HELLOWORLD, VIPCTL, Failure, Process, UnixConnection, wait_until
from port import connect_in

# A start takes seconds, but many more in an emulator or on a busy machine.
PATIENCE = 180

MAKE_GROUP = """set -e
while umount -l /sys 2>/dev/null; do :; done  # Nomad would see what is mounted below
mount -t sysfs sys /sys
mount -t cgroup2 cgroup /sys/fs/cgroup
mkdir -p /sys/fs/cgroup/$1/init
echo 0 >/sys/fs/cgroup/$1/cgroup.procs
exec unshare --cgroup bash -ec '
    umount /sys/fs/cgroup
    mount -t cgroup2 cgroup /sys/fs/cgroup
    echo 0 >/sys/fs/cgroup/init/cgroup.procs
    for d in /run /var/lib /dev/shm; do mount -t tmpfs -o mode=755 none $d; done
    exec unshare --pid --fork --kill-child --mount-proc bash -c "echo ready; sleep infinity & wait"'
"""
REMOVE_GROUP = "mount -t cgroup2 cgroup /sys/fs/cgroup && find /sys/fs/cgroup/$0 -depth -type d -exec rmdir {} +"


class Unavailable(Exception):
    """The program cannot be had, or this kernel cannot run it."""


def where(name):
    path = os.environ.get(f"VIPD_{name.upper()}")
    if not path or not os.path.exists(path):
        raise Unavailable(f"VIPD_{name.upper()} is not set; tests/run sets it if tests/lib/get_program {name} works")
    return pathlib.Path(path)


# The one default route that a program may have: only a test's own namespace has an address of this range (RFC 5737).
TO_A_VISITOR = "default via 203.0.113."


class Program:
    name = ""

    def __init__(self, node):
        self.node = node
        self.group = f"vipd-test-{uuid.uuid4().hex[:8]}"
        self.dir = node.dir / f"{self.name}-{self.group[-4:]}"
        self.env = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": self.dir, "TMPDIR": self.dir,
                    "CHECKPOINT_DISABLE": 1}
        self.holder = self.process = None
        self.started = []

    def __enter__(self):
        try:
            for route in self.node.run("ip route show default").stdout.splitlines():
                assert route.startswith(TO_A_VISITOR), f"{self.name} must not have the route {route}"
            self.dir.mkdir()
            self._isolate()
            self.set_up()
        except BaseException as e:
            self.__exit__(type(e))
            if isinstance(e, RuntimeError):
                raise Unavailable(f"it does not start here: {e}") from None
            raise
        return self

    def __exit__(self, error, *_):
        for process in self.started if error else []:
            print(f"--- {process.name} on {self.node.name}", *process.output().splitlines()[-25:], sep="\n")
        for process in [self.holder] * bool(self.holder) + self.started:
            process.kill()
        with contextlib.suppress(Failure):
            wait_until(lambda: not self.holder or not subprocess.run(
                ["unshare", "--mount", "sh", "-c", REMOVE_GROUP, self.group], capture_output=True).returncode,
                "its control groups are gone", 5)
        shutil.rmtree(self.dir, ignore_errors=True)

    def _isolate(self):
        self.holder = Process("holder", ["unshare", "--mount", "bash", "-c", MAKE_GROUP, "bash", self.group],
                              self.dir / "holder.log", self.node.netns)
        wait_until(lambda: "ready" in self.holder.output() or not self.holder.running, "the namespaces exist", PATIENCE)
        if not self.holder.running:
            raise Unavailable(f"this kernel gives {self.name} no control groups of its own: {self.holder.output()}")

    def inside(self, *command):
        ns = f"/proc/{self.holder.pid}/ns"
        return ["nsenter", f"--net={ns}/net", f"--mount={ns}/mnt", f"--pid={ns}/pid_for_children", "sh", "-c",
                'echo 0 >/sys/fs/cgroup/init/cgroup.procs && exec nsenter --target 1 --cgroup "$@"', "sh",
                "env", "-i", *(f"{k}={v}" for k, v in self.env.items()), *map(str, command)]

    def spawn(self, name, *command):
        self.started.append(Process(name, self.inside(*command), self.dir / f"{name}.log"))
        return self.started[-1]

    def run(self, *command):
        done = subprocess.run(self.inside(*command), text=True, capture_output=True, stdin=subprocess.DEVNULL,
                              timeout=PATIENCE)
        if done.returncode:
            raise Failure(f"{' '.join(map(str, command))}: exit {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout

    def send(self, number):
        os.kill(int(subprocess.check_output(["pgrep", "--parent", str(self.process.pid)])), number)

    def stop(self, number=signal.SIGINT):
        """Ends the daemon, and leaves its tasks."""
        self.send(number)
        self.process.popen.wait(PATIENCE)

    def wait(self, condition, what):
        """Also while the program does not answer."""
        def holds():
            if not self.process.running:
                raise RuntimeError(f"{self.name} has ended: {self.process.output()[-3000:]}")
            with contextlib.suppress(OSError, http.client.HTTPException):
                return condition()
        return wait_until(holds, f"{self.name} on {self.node.name}: {what}", PATIENCE, 0.1)

    def write_token(self, token):
        """For vipd."""
        new = self.dir / "token.new"
        new.touch(mode=0o600)
        new.write_text(token + "\n")
        new.rename(self.dir / "token")


def exchange(connection, method, path, body=None, headers=None):
    with contextlib.closing(connection):
        connection.request(method, path, None if body is None else json.dumps(body), headers or {})
        answer = connection.getresponse()
        text = answer.read()
    if answer.status >= 300:
        raise Failure(f"{method} {path}: {answer.status} {text}")
    return json.loads(text) if text.strip() else None


class Agent(Program):
    """Of Nomad or Consul. With `acl`, the first server makes a token for the test, and each agent one for its vipd."""
    port = 0

    def __init__(self, node, server=None, acl=False, **more):
        super().__init__(node)
        self.program = where(self.name)
        self.server, self.more = server, more
        self.acl = server.acl if server else acl
        self.token = server.token if server else None

    def api(self, path, body=None, method=None):
        connection = http.client.HTTPConnection("127.0.0.1")
        connection.sock = connect_in(self.node.netns, ("127.0.0.1", self.port), 60)
        return exchange(connection, method or ("GET" if body is None else "PUT"), path, body,
                        {f"X-{self.name}-Token": self.token} if self.token else {})

    def set_up(self):
        self.start()
        self.wait(lambda: self.api("/v1/status/leader"), "there is a leader")
        if self.acl:
            self.token = self.token or self.wait(lambda: self.api("/v1/acl/bootstrap", {})["SecretID"], "it has ACLs")
            self.good_token = self.wait(lambda: self.new_token(self.POLICY), "it makes a token")
            self.write_token(self.good_token)

    def start(self):
        config = self.dir / "config.json"
        config.write_text(json.dumps({"disable_update_check": True, "data_dir": str(self.dir / "data"),
                                      **self.config()}))
        self.process = self.spawn(self.name, self.program, "agent", f"{self.CONFIG}={config}")

    def options(self):
        """For vipd."""
        return {self.name: f"http://127.0.0.1:{self.port}",
                f"{self.name}_token_file": self.dir / "token" if self.acl else None}


class Nomad(Agent):
    """A server, unless it is given one; and a client, unless `client` is False. With `bridge` it has that mode."""
    name, port, CONFIG = "nomad", 4646, "-config"
    POLICY = 'namespace "*" { capabilities = ["read-job"] }\nnode { policy = "read" }'

    def config(self):
        address = self.node.address
        config = {
            "name": self.node.name, "advertise": {"http": address, "rpc": address, "serf": address},
            "acl": {"enabled": self.acl}, "tls": self.more.get("tls", {}),
            "consul": [{"auto_advertise": False, "server_auto_join": False, "client_auto_join": False}],
            "server": {"enabled": not self.server, "bootstrap_expect": 1},
            "client": {
                "enabled": self.more.get("client", True), "servers": [(self.server or self).node.address],
                "network_interface": "eth0", "cpu_total_compute": 20000, "memory_total_mb": 20000,
                "gc_disk_usage_threshold": 100, "gc_inode_usage_threshold": 100, "gc_max_allocs": 1000,
                "options": {"fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean,consul,vault",
                            "driver.allowlist": "raw_exec"}},
            "plugin": {"raw_exec": {"config": {"enabled": True}}}}
        if self.more.get("bridge"):
            config["client"]["cni_path"] = str(where("cni"))
            config["server"]["heartbeat_grace"] = "10m"
            for plugin in "bridge", "firewall", "host-local", "loopback", "portmap":
                # Nomad gives each only seconds to answer, and in an emulator the first start takes longer.
                subprocess.run([where("cni") / plugin], capture_output=True, stdin=subprocess.DEVNULL)
        return config

    def new_token(self, rules):
        name = uuid.uuid4().hex
        self.api(f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules})
        return self.api("/v1/acl/token", {"Type": "client", "Policies": [name]})["SecretID"]

    def set_up(self):
        super().set_up()
        # A client that registers before that tries again only after 15 to 30 s.
        self.wait(lambda: self.api("/.well-known/jwks.json")["keys"], "it has its keys")

    def wait_clients(self, n):
        self.wait(lambda: sum(c["Status"] == "ready" for c in self.api("/v1/nodes")) == n, f"{n} clients are ready")

    def run_job(self, text):
        self.api("/v1/jobs", {"Job": self.api("/v1/jobs/parse", {"JobHCL": text})})

    def allocations(self, name):
        return [a for a in self.api(f"/v1/job/{name}/allocations") if a["ClientStatus"] == "running"]

    def wait_deployed(self, name, version):
        def done():
            deployment = self.api(f"/v1/job/{name}/deployment") or {}
            return (deployment.get("JobVersion"), deployment.get("Status")) == (version, "successful")
        self.wait(done, f"version {version} of {name} is deployed")


def job(name, tags, count=1, say="one", starting=0, namespace="default", group="", service="", mode="host"):
    """A job of helloworld, which needs `starting` seconds to listen. `group` and `service` are more lines there."""
    command = f"sleep {starting}; exec {HELLOWORLD} -listen :$NOMAD_PORT_http -host $NOMAD_IP_http -say-string {say}"
    return f"""job "{name}" {{
  namespace = "{namespace}"
  group "{name}" {{
    count = {count}
    {group}
    network {{
      mode = "{mode}"
      port "http" {{}}
    }}
    service {{
      provider = "nomad"
      name     = "{name}"
      port     = "http"
      tags     = {json.dumps(tags)}
      {service}
    }}
    ephemeral_disk {{ size = 101 }}
    task "server" {{
      driver = "raw_exec"
      config {{
        command = "/bin/sh"
        args    = ["-c", "{command}"]
      }}
      resources {{ memory = 32 }}
    }}
  }}
}}"""


def check(port="http"):
    return f'check {{\nname = "alive"\ntype = "tcp"\nport = "{port}"\ninterval = "1s"\ntimeout = "5s"\n}}'


class Consul(Agent):
    """A server, unless it is given one."""
    name, port, CONFIG = "consul", 8500, "-config-file"
    POLICY = 'service_prefix "" { policy = "read" }\nnode_prefix "" { policy = "read" }'

    def config(self):
        role = {"retry_join": [self.server.node.address]} if self.server else {
            "server": True, "bootstrap_expect": 1, "performance": {"raft_multiplier": 1}}
        return {"node_name": self.node.name, "bind_addr": self.node.address, "primary_datacenter": "dc1",
                "acl": {"enabled": self.acl, "default_policy": "deny"}, **role, **self.more}

    def new_token(self, rules):
        policy = self.api("/v1/acl/policy", {"Name": uuid.uuid4().hex, "Rules": rules})
        return self.api("/v1/acl/token", {"Policies": [{"ID": policy["ID"]}]})["SecretID"]

    def register(self, name, tags, port=8080, **more):
        self.api("/v1/agent/service/register", {"Name": name, "Port": port, "Tags": tags, **more})


class Docker(Program):
    """With the image `hello`, which has helloworld and busybox. `settings` go into daemon.json."""
    name, image = "docker", "hello"

    def __init__(self, node, **settings):
        super().__init__(node)
        self.root, self.settings = where("docker"), settings
        self.socket = self.dir / "sock"
        self.env["PATH"] = f"{self.dir}/bin:{self.root}/usr/sbin:{self.root}/usr/bin:{self.env['PATH']}"

    def set_up(self):
        # It would load modules that change how all bridges of this machine work.
        (self.dir / "bin").mkdir()
        (self.dir / "bin" / "modprobe").symlink_to("/bin/true")
        self.start()
        libraries = re.findall(r"/\S+", subprocess.run(["ldd", HELLOWORLD], text=True, capture_output=True).stdout)
        with tarfile.open(self.dir / "image.tar", "w", dereference=True) as tar:
            tar.add(HELLOWORLD, "bin/helloworld")
            tar.add(self.root / "bin" / "busybox", "bin/busybox")
            for library in libraries:
                tar.add(library)
        try:
            self.import_image()
            self.docker("run", "--rm", "-p", "80", self.image, "busybox", "true")
        except Failure as e:
            raise Unavailable(f"{self.name} cannot run a container in this kernel: {e}") from None

    def import_image(self):
        self.docker("import", "--change", "ENV PATH=/bin", self.dir / "image.tar", "hello")

    def start(self):
        if not self.started:
            (self.dir / "containerd.toml").write_text(
                'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n')
            self.process = self.spawn("containerd", "containerd", "--config", self.dir / "containerd.toml")
            self.wait(lambda: "successfully booted" in self.process.output(), "containerd runs")
        (self.dir / "daemon.json").write_text(json.dumps({
            "hosts": [f"unix://{self.socket}"], "group": "root", "storage-driver": "vfs",
            "containerd": "/run/containerd/containerd.sock", "deprecated-key-path": str(self.dir / "key.json"),
            **self.settings}))
        # Docker 28 loads br_netfilter without modprobe. If it cannot, it needs this variable to go on.
        self.process = self.spawn("dockerd", "setpriv", "--bounding-set=-sys_module", "env",
                                  "DOCKER_IGNORE_BR_NETFILTER_ERROR=1", "dockerd", "--config-file",
                                  self.dir / "daemon.json")
        self.wait(lambda: self.api("/version"), "it answers")

    def api(self, path):
        return exchange(UnixConnection(str(self.socket), timeout=60), "GET", path)

    def major_version(self):
        return int(self.api("/version")["Version"].partition(".")[0])

    def docker(self, *words):
        return self.run(self.root / "usr" / "bin" / "docker", "-H", f"unix://{self.socket}", *words).strip()

    def add_compose(self):
        """Lets commands in its namespaces use `docker compose`, and the node's `vipctl`."""
        plugin = self.dir / ".docker" / "cli-plugins" / "docker-compose"
        plugin.parent.mkdir(parents=True)
        plugin.symlink_to(where("compose"))
        vipctl = self.dir / "bin" / "vipctl"
        vipctl.write_text(f'#!/bin/sh\nexec {VIPCTL} --socket={self.node.socket} "$@"\n')
        vipctl.chmod(0o755)
        self.env["DOCKER_HOST"] = f"unix://{self.socket}"

    def serve(self, name, *options, linger=1000):
        """Starts helloworld at port 80 of a new container. Returns its id."""
        return self.docker("run", "-d", "--name", name, *options, self.image, "helloworld", "-listen", ":80",
                           "-host", self.node.address, "-say-string", name, "-linger", linger)

    def options(self):
        """For vipd."""
        return {"docker": self.socket}


class Podman(Docker):
    """With `nftables` it has the netavark of Debian 13, which uses that."""
    name, image = "podman", "localhost/hello"  # for a short name it writes to /var/cache

    def __init__(self, node, nftables=False):
        super().__init__(node)
        self.podman = where("podman")
        self.helpers = where("netavark").parent if nftables else self.podman / "usr" / "lib" / "podman"
        if nftables:
            self.env["NETAVARK_FW"] = "nftables"
        self.env.update(CONTAINERS_CONF=self.dir / "containers.conf", STORAGE_DRIVER="vfs",
                        CONTAINERS_REGISTRIES_CONF="/dev/null")

    def docker(self, *words):
        return self.run(self.podman / "usr" / "bin" / "podman", *words).strip()

    def beside(self):
        """What to put before vipd's command, so that it sees Podman's database as on a real host."""
        script = 'mount -t tmpfs none /var/lib; ln -s "/proc/$0/root/var/lib/containers" /var/lib; exec "$@"'
        return ["unshare", "--mount", "sh", "-ec", script, str(self.holder.pid)]

    def import_image(self):
        (self.dir / "policy.json").write_text('{"default": [{"type": "insecureAcceptAnything"}]}')
        self.docker("import", "--signature-policy", self.dir / "policy.json", "--change", "ENV PATH=/bin",
                    self.dir / "image.tar", "hello")

    def start(self):
        (self.dir / "containers.conf").write_text(f"""
            [containers]
            pids_limit = 0
            default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
            [network]
            network_backend = "netavark"
            network_config_dir = "{self.dir}/networks"
            [engine]
            cgroup_manager = "cgroupfs"
            events_logger = "file"
            runtime = "runc"
            conmon_path = ["{self.podman}/usr/bin/conmon"]
            helper_binaries_dir = ["{self.helpers}"]
            [engine.runtimes]
            runc = ["{self.root}/usr/sbin/runc"]
            """)
        self.process = self.spawn("podman", self.podman / "usr" / "bin" / "podman", "system", "service", "--time=0",
                                  f"unix://{self.socket}")
        self.wait(lambda: self.api("/version"), "it answers")


class Traefik(Program):
    """It reads the labels of `docker`, and has `file` from its file provider. It gets no certificate resolver."""
    name = "traefik"

    def __init__(self, node, docker, entry_points, file):
        super().__init__(node)
        self.program, self.file = where("traefik"), file
        self.settings = {
            "global": {"checkNewVersion": False, "sendAnonymousUsage": False},
            "entryPoints": entry_points,
            "providers": {"docker": {"endpoint": f"unix://{docker.socket}"}, "providersThrottleDuration": "100ms",
                          "file": {"filename": str(self.dir / "file.yml")}},
            "log": {"noColor": True},
            "accessLog": {"filePath": str(self.dir / "access.log"), "format": "json",
                          "fields": {"headers": {"names": {"User-Agent": "keep"}}}}}

    def set_up(self):
        (self.dir / "file.yml").write_text(json.dumps(self.file))
        (self.dir / "traefik.yml").write_text(json.dumps(self.settings))
        self.process = self.spawn("traefik", self.program, f"--configFile={self.dir}/traefik.yml")
        self.wait((self.dir / "access.log").exists, "it has started")

    def routers(self):
        """{User-Agent of a request: the router that took it, or ""}, from the access log."""
        lines = map(json.loads, (self.dir / "access.log").read_text().split("\n")[:-1])
        return {line.get("request_User-Agent"): line.get("RouterName", "") for line in lines}
