# SPDX-License-Identifier: GPL-2.0-or-later
"""What clients, operators and faults do at random. Each operation takes the playground and a node, and waits for
nothing. Many are wrong on purpose, or name something that is not there."""
import contextlib
import json
import os
import signal
import socket
import struct

from cluster import HELLOWORLD
from playground import HAS_IPVS, replace_file, socket_of
from standin_control import ControlError

VIPS = "web:80", "api:8080", "db:5432", "db-read:5432", "1.2.3.4:80", f"{'a' * 60}.{'b' * 60}:65535", "[fd77::1]:80"
SITES = "shop.example.test", "a.example.test", "*.example.test", "shop.example.test/api"
PORTS = 8080, 8081, 8082
APPS = "/web", "/a/b", "/api", "/big"
POOLS = "p1", "p2", "public", "edge"
MASTER, MARATHON = "http://10.0.0.1:5050", "10.0.0.1:8090"
ROUTES = ("status table tasks why why why why doctor events history timeline vips prometheus nodes links top drains "
          "primaries diff namespaces pools pool/vip renewal").split()
COMMANDS = "status vips backends tasks watch events dashboard namespaces diff doctor members primary links graph expose"


def address(p):
    return p.pick(*p.nodes).address


def backend(p):
    return f"{address(p)}:{p.pick(*PORTS, 31000, 31001)}"


def subject(p):
    """What one can ask about."""
    url = f"{p.pick('http', 'https')}://{p.pick(*SITES, '10.0.0.100', '10.0.0.11:81', 'web.vip.internal')}/x"
    return p.pick(*VIPS, *APPS, p.pick(*POOLS), url, url, "web", "db", backend(p), address(p), p.pick(*p.nodes).name,
                  "10.0.0.100:80", "web.marathon.l4lb.thisdcos.directory:80", ":8080", "x" * 300, "wéb")


def as_lines(keys):
    return "".join(f"{key} = {value}\n" for key, value in keys.items())


# Clients

def ask_route(p, node):
    path = p.pick("/", "/metrics", *(f"/v1/{route}" for route in ROUTES))
    query = p.some_of(0.25, fresh=[1], follow=[1], since=[0, 5, 10**9], last=[3], vip=[subject(p)], once=[1],
                      limit=[0, 2], offset=[1, 99], backends=[2], filter=["web"], host=SITES)
    query |= p.some_of(1 if path == "/v1/why" else 0.3, q=[subject(p)])
    p.request(node, "HEAD" if p.chance(0.1) else "GET", path, **query)


def run_command(p, node):
    offer = f"{p.pick(*VIPS)} --dir={node.dir}/offers"
    p.vipctl(node, *p.pick(
        *COMMANDS.split(), "top --once", "pool list", "primary db", f"offer {offer} --port=8080", f"withdraw {offer}",
        *(f"{command} {subject(p)}" for command in ("events --all", "vip", "why", "why --all")),
        f"pool {p.pick('show', 'status', 'endpoints')} {p.pick(*POOLS)}", f"pool renew {SITES[0]}",
        f"drain --wait --for=5s {backend(p)}").split())


def look_up(p, node):
    name = p.pick("web.vip.internal", "db.vip.internal", "_web._tcp.vip.internal",
                  "big.marathon.l4lb.thisdcos.directory")
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!xHH", p.pick(1, 28, 33), 1)  # A, AAAA, SRV
    s = socket_of(node, p.pick(socket.SOCK_STREAM, socket.SOCK_DGRAM))
    p.later(p.pick(0, 2), s.close)
    s.settimeout(0.05)
    s.connect(("127.0.0.61", 53))
    s.send(query if s.type == socket.SOCK_DGRAM else 3 * (struct.pack("!H", len(query)) + query))


def connect(p, node):
    vips = [vip.split()[1] for vip in node.services() if "[" not in vip] if HAS_IPVS else []
    host, port = p.pick(*vips, "10.0.0.100:80", "10.0.0.11:80", "10.0.0.12:81", backend(p)).split(":")
    for _ in range(4):
        s = socket_of(node, socket.SOCK_DGRAM if p.chance(0.2) else socket.SOCK_STREAM)
        s.setblocking(False)
        s.connect_ex((host, int(port)))
        p.later(0.1, lambda s=s: s.send(f"GET / HTTP/1.1\r\nHost: {SITES[0]}\r\n\r\n".encode()))
        p.later(p.pick(0.5, 3, 20), s.close)


# Services and tasks

def edit_service(p, node):
    vip, by_role = p.pick(*VIPS), f"/bin/sh {node.dir}/role"
    file = node.dir / "services" / f"s{VIPS.index(vip)}{p.pick('', '', 'b')}.conf"
    if p.chance(0.3):
        file.unlink(missing_ok=True)
        return
    keys = {"db:5432": dict(port=8081, primary="yes", check=by_role),
            "db-read:5432": dict(port=8081, backup="if primary")}.get(vip)
    if not keys or p.chance(0.15):
        keys = dict(port=p.pick(*PORTS)) | p.some_of(
            0.14, weight=[2, 100], backup=["yes"], affinity=["client"], prefer=["host", "zone"], primary=["any"],
            protocol=["udp"], host=SITES, address=[address(p), "10.0.0.50", node.address6])
        keys |= p.some_of(0.5, check=["tcp", "http:/", "tcp:8082", "http://localhost:8082/", by_role, "redis", "/no"])
    replace_file(file, f"[{file.stem}]\nvip = {vip}\n{as_lines(keys)}" + "nonsense\n" * p.chance(0.04))


def change_role(p, node):
    replace_file(node.dir / "role", p.pick("exit 0", "exit 0", "exit 76", "exit 76", "exit 176", "exit 75",
                                           "echo 'bäd %s'; exit 1", "sleep 3", "sleep 30"))


def start_server(p, node, port):
    p.servers[node, port] = node.spawn("web", [HELLOWORLD, "-listen", f"{'127.0.0.1' * p.chance(0.1)}:{port}",
                                               "-host", node.name, "-say-string", "x"])


def freeze(p, process):
    os.killpg(process.pid, signal.SIGSTOP)
    p.later(p.pick(1, 4, 10), lambda: process.running and os.killpg(process.pid, signal.SIGCONT))


def upset_server(p, node):
    port = p.pick(*PORTS)
    server = p.servers[node, port]
    if server.running and p.chance(0.3):
        freeze(p, server)
    elif server.running:
        server.stop(signal.SIGKILL)
        p.later(p.pick(0.1, 3, 10), lambda: start_server(p, node, port))


def tell_mesos(p, operation, **arguments):
    with contextlib.suppress(ControlError):
        p.cluster.control(operation, **arguments)


def deploy(p, node):
    app = p.pick(*APPS)
    labels = p.some_of(0.35, **{
        "HAPROXY_GROUP": ["external"], "HAPROXY_0_VHOST": SITES, "vipd.weight": ["3"], "vipd.backup": ["yes"],
        "vipd.affinity": ["client"], "vipd.host": SITES, "traefik.http.routers.r.rule": [f"Host(`{SITES[1]}`)"],
        "traefik.http.routers.r.middlewares": ["x@file"]})
    port = {"name": "http", "protocol": p.pick("tcp", "tcp", "udp"),
            "labels": {"VIP_0": p.pick(f"{app}:80", f"{app}:80", "1.2.3.4:80", "10.0.0.60:80", "bad")}}
    tell_mesos(p, "app", id=app, instances=40 if app == "/big" else 3, labels=labels, health_check=p.chance(0.4),
               listens=p.chance(0.8), framework=p.pick("marathon", "marathon", "other"), ports=[port])


def change_tasks(p, node):
    app, task = p.pick(*APPS), p.pick("none", *(task["id"] for task in p.cluster.tasks()))
    operation, arguments = p.pick(("remove", dict(app=app)), ("scale", dict(app=app, instances=p.pick(0, 1, 5))),
                                  ("end", dict(task=task, state=p.pick("TASK_KILLING", "TASK_FAILED"))),
                                  ("health", dict(task=task, healthy=p.chance(0.6))))
    tell_mesos(p, operation, **arguments)


def upset_mesos(p, node):
    def recover():
        tell_mesos(p, "leader", leader="self")
        tell_mesos(p, "mode", mode="ok")
        for agent in p.cluster.nodes:
            tell_mesos(p, "reregister", hostname=agent.address)
    operation, arguments = p.pick(
        ("unreachable", dict(hostname=node.address)), ("failover", {}), ("leader", dict(leader="none")),
        ("start_agent", dict(hostname=node.address, mode=p.pick("ok", "ok", "hang"))),
        ("mode", dict(mode=p.pick("hang", "partial", "notasks", "reset", "delay"), seconds=2)))
    tell_mesos(p, operation, **arguments)
    p.later(3, recover)


# Operators

def drain(p, node):
    target = p.pick("", address(p), backend(p), backend(p))
    p.request(node, "POST", "/v1/drain", q=target, **p.some_of(0.3, cut_after=[1], force=[1], **{"for": [4]}))
    p.later(p.pick(0.1, 3, 8), lambda: p.request(node, "POST", "/v1/undrain", q=target))


def give_order(p, node):
    order = p.pick("primary", "primary", "primary", "forget", "goodbye", "flush")
    p.request(node, "POST", f"/v1/{order}", q=address(p) if order == "forget" else p.pick("db", "db", subject(p)),
              server=address(p), force=p.pick(0, 1))
    p.later(2, lambda: p.request(node, "POST", "/v1/resume" if order == "flush" else "/v1/undrain"))


def edit_pool(p, node):
    name, protocol = p.pick(*POOLS), p.pick("HTTP", "HTTP", "TCP")
    if p.chance(0.2):
        p.request(node, "DELETE", "/v1/pool", name=name)
        return
    port = 81 if p.chance(0.1) else 81 + POOLS.index(name)
    services = [{"vip": p.pick(*VIPS)}, {"marathon": {"serviceID": p.pick(*APPS)}, "endpoint": {"portName": "http"}}]
    pool = {"name": name, "count": p.pick(0, 1, 2, 2, 3), "haproxy": {
        "stats": {"bindPort": 9100 + port},
        "frontends": [{"bindPort": port, "protocol": protocol, "linkBackend": {"defaultBackend": "b"}}],
        "backends": [{"name": "b", "protocol": protocol, "services": p.rng.sample(services, p.pick(1, 2))}]}}
    pool |= p.some_of(0.4, haproxyGroups=[["external"], ["external", "traefik"]],
                      address=["10.0.0.102/24", "10.0.0.103/24", "10.0.0.13/24"])
    replace_file(node.dir / "pool.json", json.dumps(pool))
    p.request(node, "PUT", "/v1/pool", json.dumps(pool), replaces=0)
    p.vipctl(node, "pool", p.pick("update", "update", "diff", "check"), node.dir / "pool.json")


def expose(p, node):
    vip, site = p.pick(*VIPS), f"--https {p.pick(*SITES)}"
    how = p.pick(site, site, f"{site} {p.pick('--allow=10.0.0.0/24', '--grpc', '--certificate=none.pem')}",
                 f"--address=10.0.0.{p.pick(100, 101)}/24", "--on=0.0.0.0:88")
    p.vipctl(node, *(f"unexpose {p.pick(vip, *SITES)}" if p.chance(0.2) else f"expose {vip} {how}").split())


def write_settings(p, node):
    keys = p.some_of(1, key_file=[p.key], contacts=["10.0.0.1", "10.0.0.11,10.0.0.12", "seed.example.test,10.0.0.1"],
                     poll_interval=["500ms", "2s"], dead_confirm=["0s", "2s", "15s"], audit_interval=["1s", "5s"],
                     drain_timeout=["0s", "1s", "30s"])
    if p.chance(0.8):
        keys["masters"] = p.pick(MASTER, MASTER, f"http://10.0.0.12:5050,{MASTER}")
        keys |= p.some_of(0.5, marathon=[f"http://{MARATHON}"])
    keys |= p.some_of(
        0.12, http_listen=["", "127.0.0.1:62081"], dns_listen=["", "127.0.0.61,127.0.0.62", "10.0.0.77"],
        metrics_max=[0, 2], node_zone=["a", "b"], mtu=[1280], slow_start=["0s", "2s"], check_listening=["no"],
        log_level=["debug"], eject_failing=["no", "report"], allow_vips=["10.0.0.0/24", "1.2.3.0/24"],
        max_vips=[3, 100], max_backends=[5, 500], max_vip_backends=[1], allow=["owner marathon: 1.2.3.0/24, web*"],
        publish=["no", MASTER], mesos_agent=["no", f"http://{node.address}:5051"], auth_token_file=[p.key],
        tls_ca=[node.dir / "none"], request_timeout=["1s"])
    replace_file(node.dir / "vipd.conf", as_lines(keys))


def reload(p, node):
    write_settings(p, node)
    node.vipd.send(signal.SIGHUP)


def restart(p, node):
    """With requests under way."""
    for _ in range(4):
        with contextlib.suppress(OSError):
            p.pick(ask_route, ask_route, drain, give_order, edit_pool)(p, node)
    p.end_vipd(node, signal.SIGKILL if p.chance(0.25) else signal.SIGTERM)


# Faults of the host

def start_haproxy(p, node):
    folder = node.dir / "ingress"
    p.haproxies[node] = node.spawn("haproxy", ["haproxy", "-W", "-S", folder / "master.sock", "-f", folder / "config"])


def upset_haproxy(p, node):
    node = p.pick(*p.public)
    if not p.haproxies[node].running:
        start_haproxy(p, node)
    elif p.chance(0.15):
        freeze(p, p.haproxies[node])
    elif p.chance(0.15):
        p.haproxies[node].kill()


def freeze_vipd(p, node):
    freeze(p, node.vipd)


def pull_cable(p, node):
    p.cluster.cut(node)
    p.later(p.pick(1, 4, 10), lambda: p.cluster.mend(node))


def lose_addresses(p, node):
    node.run("ip addr flush dev eth0", check=False)
    p.later(p.pick(1, 4, 10), lambda: node.run(
        f"ip addr add {node.address}/24 dev eth0; ip addr add {node.address6}/64 dev eth0 nodad; "
        "ip route add default via 10.0.0.254", check=False))


def damage_kernel(p, node):
    node.run(p.pick("ipvsadm -C", "ip link del vipd0", "ipset flush", "ipvsadm -A -t 1.2.3.4:80", "nft flush ruleset"),
             check=False)


def add_container(p, node):
    box = node.spawn("container", ["unshare", "--net", "sh", "-c", f"""
        ip link set lo up; ip link add eth0 up type dummy; ip addr add 172.16.0.2/24 dev eth0
        ip route add default via 172.16.0.1; echo /proc/$$/ns/net >{node.dir}/cni/box; exec sleep 60"""])
    p.later(p.pick(1, 10), box.kill)


# How often each is drawn.
WEIGHTS = {ask_route: 70, run_command: 8, look_up: 15, connect: 8, edit_service: 12, change_role: 4, upset_server: 3,
           deploy: 2, change_tasks: 2, upset_mesos: 1, drain: 3, give_order: 1.5, edit_pool: 2, expose: 2, reload: 3,
           restart: 0.7, upset_haproxy: 1, freeze_vipd: 0.15, pull_cable: 0.3, lose_addresses: 0.15,
           damage_kernel: HAS_IPVS, add_container: HAS_IPVS}
