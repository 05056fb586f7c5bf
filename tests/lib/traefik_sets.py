# SPDX-License-Identifier: GPL-2.0-or-later
"""Sets of Traefik's labels for tests/netns/test_traefik_compared.py. A model wrote them: COMMON after what public
Compose files do, in about their mix, and TRAPS after where a reader of labels can go wrong.

APP stands for the name of the set, so its host is APP.test and its routers collide with no others. A key that begins
with routers, services or middlewares gets `traefik.http.` in front.
"""
import dataclasses

FILE = {  # of Traefik's file provider, which vipd cannot see
    "http": {
        "middlewares": {
            "staff": {"basicAuth": {"users": ["ann:x"]}},
            "gzip": {"basicAuth": {"users": ["ann:x"]}},  # a name says nothing
            "office": {"ipAllowList": {"sourceRange": ["192.168.0.0/16"]}},
            "safe-headers": {"headers": {"frameDeny": True}},
            "to-https": {"redirectScheme": {"scheme": "https"}}},
        # What forwardauth asks: it lets nobody in.
        "routers": {"login": {"rule": "Host(`127.0.0.1`)", "entryPoints": ["lan"], "priority": 100000,
                              "middlewares": ["staff"], "service": "noop@internal"}}},
    "tls": {"options": {"clients": {"clientAuth": {"clientAuthType": "RequireAnyClientCert"}},
                        "modern": {"minVersion": "VersionTLS13"}}}}
LAN_PORT = 8090


@dataclasses.dataclass
class Container:
    labels: list
    ports: tuple  # it listens at these, and publishes them
    hidden: tuple  # it listens at these, and only exposes them
    copies: int  # of the container; they all give the same answer


def box(*labels, ports=(80,), hidden=(), copies=1, enable="traefik.enable=true"):
    full = [f"traefik.http.{x}" if x.startswith(("routers.", "services.", "middlewares.")) else x for x in labels]
    return Container([enable] * bool(enable) + full, ports, hidden, copies)


class LabelSet:
    """
    ask     more requests than / and /page. Each is a path or a host with a path, and perhaps " Header:value"
    causes  {router: parts of keys, with | between}: if the pool leaves the router out, `why` names such a label
    names   of the two entry points that the client uses
    alone   a rule matches the hosts of other sets, so none runs beside it
    """

    def __init__(self, name, *containers, ask=(), causes=None, names=("web", "websecure"), alone=False):
        def own(text):
            return text.replace("APP", name)
        self.name, self.names, self.alone = name, names, alone
        self.containers = {f"{name}-{i}": dataclasses.replace(c, labels=list(map(own, c.labels)))
                           for i, c in enumerate(containers, 1)}
        self.requests = [own("APP.test" + r if r.startswith("/") else r) for r in ("/", "/page", *ask)]
        self.causes = {own(router): own(keys).split("|") for router, keys in (causes or {}).items()}


def router(name="APP", rule="Host(`APP.test`)", **keys):
    """In the keys _ is a dot."""
    return [f"routers.{name}.{key.replace('_', '.')}={value}" for key, value in {"rule": rule, **keys}.items()]


def port(number, service="APP"):
    return f"services.{service}.loadbalancer.server.port={number}"


def below(path):
    return f"Host(`APP.test`) && PathPrefix(`{path}`)"


SECURE = {"entrypoints": "websecure", "tls_certresolver": "acme"}
PASSWORD = "middlewares.APP-auth.basicauth.users=ann:x"
REDIRECT = "middlewares.APP-up.redirectscheme.scheme=https"
COMPRESS = "middlewares.APP-zip.compress=true"
SHORT_NAMES = ("http", "https")
ADMIN = ["/admin", "/admin/", "/admin/users?x=1", "/administrator", "/Admin", "//admin", "/%61dmin", "/./admin",
         "/api/../admin", "/api/%2e%2e/admin", "/api//../admin", "/../admin", "/admin/../page", "/admin%2fusers",
         "/%2fadmin", "/admin;x"]
API = ["/api", "/api/v1", "/apiary", "/API", "//api", "/%61pi", "/page/../api", "/api/../admin", "/api/%2e%2e/admin",
       "/api/.%2E/admin", "/api/..", "/api/..%2fadmin"]
HOSTS = ["APP.TEST/", "APP.test./", "APP.test:PORT/", "www.APP.test/"]
ENABLE = ["traefik.Enable=false", *(f"traefik.enable={x}" for x in ("True", "1", "false", "FALSE", "0", "yes", ""))]

COMMON = [
    LabelSet("bare", box(*router()), ask=HOSTS),
    LabelSet("wiki", box(*router(), port(3000), ports=(3000,))),
    LabelSet("intranet", box(*router(entrypoints="web"))),
    LabelSet("devsite", box(*router(entrypoints="web", service="APP"), port(8000), ports=(8000,))),
    LabelSet("blog", box(*router(**SECURE), port(2368), ports=(2368,)), ask=HOSTS),
    LabelSet("photos", box(*router(**SECURE, tls="true"), port(8080), "traefik.docker.network=bridge", ports=(8080,))),
    LabelSet("notes", box(*router(**SECURE))),
    LabelSet("status", box(*router(tls_certresolver="acme"))),
    LabelSet("feeds", box(*router(tls="true"), port(80))),
    LabelSet("recipes", box(*router(entrypoints="websecure"), port(9000), ports=(9000,))),
    LabelSet("both", box(*router(entrypoints="web,websecure"), port(80))),
    LabelSet("git", box(*router(**SECURE), port(3000), ports=(22, 3000))),
    LabelSet("media", box(*router(entrypoints="https", tls="true", service="APP-svc"), port(8096, "APP-svc"),
                          ports=(8096,)), names=SHORT_NAMES),
    LabelSet("wildcard", box(*router(**SECURE), "routers.APP.tls.domains[0].main=APP.test",
                             "routers.APP.tls.domains[0].sans=*.APP.test"), ask=["www.APP.test/"]),
    LabelSet("www", box(*router(rule="Host(`APP.test`) || Host(`www.APP.test`)", **SECURE)),
             ask=["www.APP.test/", "ftp.APP.test/"]),
    LabelSet("twins", box(*router(entrypoints="web"), *router("APP-tls", **SECURE), port(80))),
    LabelSet("shop", box(*router("APP-plain", entrypoints="web", middlewares="APP-up"), *router(**SECURE), REDIRECT,
                         "middlewares.APP-up.redirectscheme.permanent=true", port(80))),
    LabelSet("panel", box(*router("APP-0", below("/"), entryPoints="http", middlewares="APP-up", service="APP-0"),
                          *router("APP-1", below("/"), entryPoints="https", middlewares="APP-zip", service="APP-1",
                                  tls="true"),
                          port(3000, "APP-0"), port(3000, "APP-1"), REDIRECT, COMPRESS, ports=(3000,)),
             names=SHORT_NAMES),
    LabelSet("hosted", box(*router("APP-plain", entrypoints="web", middlewares="to-https@file"), *router(**SECURE)),
             causes={"APP-plain": "middlewares"}),
    LabelSet("zipped", box(*router(**SECURE, middlewares="APP-zip"), COMPRESS)),
    LabelSet("spa", box(*router(**SECURE)),
             box(*router("APP-api", below("/api"), **SECURE), port(8000), ports=(8000,)), ask=API),
    LabelSet("backend", box(*router(priority=1)),
             box(*router("APP-api", "Host(`APP.test`) && (PathPrefix(`/api`) || PathPrefix(`/docs`))", priority=10)),
             ask=["/api/v1", "/docs", "/doc"]),
    LabelSet("store", box(*router("APP-s3", service="APP-s3"), port(9000, "APP-s3"),
                          *router("APP-ui", "Host(`ui.APP.test`)", service="APP-ui"), port(9001, "APP-ui"),
                          ports=(9000, 9001)), ask=["ui.APP.test/"]),
    LabelSet("chat", box(*router(**SECURE, service="APP"), port(80),
                         *router("APP-ws", below("/ws"), **SECURE, service="APP-ws"), port(3012, "APP-ws"),
                         ports=(80, 3012)), ask=["/ws", "/ws/1"]),
    LabelSet("camel", box("routers.APP.rule=Host(`APP.test`)", "routers.APP.entryPoints=websecure",
                          "routers.APP.tls.certResolver=acme", "services.APP.loadBalancer.server.port=81",
                          ports=(80, 81))),
    LabelSet("passhost", box(*router(), port(80), "services.APP.loadbalancer.passhostheader=true",
                             "services.APP.loadbalancer.server.scheme=http")),
    LabelSet("checked", box(*router(), port(80), "services.APP.loadbalancer.healthcheck.path=/health",
                            "services.APP.loadbalancer.sticky.cookie=true")),
    LabelSet("others", box(*router(**SECURE), "homepage.group=Tools", "org.opencontainers.image.title=others")),
    LabelSet("subpath", box(*router(rule=below("/api"))), ask=API),
    LabelSet("scaled", box(*router(**SECURE), port(8000), ports=(8000,), copies=2)),
    LabelSet("stack", box(*router(**SECURE), port(3000), ports=(3000,)),
             box(*router("APP-api", "Host(`api.APP.test`)", **SECURE), port(4000, "APP-api"), ports=(4000,)),
             box(ports=(5432,), enable="traefik.enable=false"), ask=["api.APP.test/"]),
    LabelSet("template", *(box(*router(f"APP-{n}-plain", f"Host(`{host}`)", entrypoints="http", middlewares="APP-up"),
                               *router(f"APP-{n}", f"Host(`{host}`)", entrypoints="https", tls="true"), REDIRECT)
                           for n, host in [("front", "APP.test"), ("back", "api.APP.test")]),
             ask=["api.APP.test/"], names=SHORT_NAMES),
    LabelSet("domains", box(*router(**SECURE), *router("APP-www", "Host(`www.APP.test`)", **SECURE), port(8080),
                            ports=(8080,)), ask=["www.APP.test/"]),
    LabelSet("parens", box(*router(rule="(Host(`APP.test`))", **SECURE), port(8000), ports=(8000,))),
    LabelSet("mail", box(*router("APP_web", entrypoints="web"), port(8025, "APP_web"), ports=(1025, 8025))),
    LabelSet("events", box(*router(**SECURE), port(80),
                           "services.APP.loadbalancer.responseForwarding.flushInterval=10ms")),
    LabelSet("docs", box(*router(entrypoints="http"), *router("APP-tls", entrypoints="https", tls="true"), port(80)),
             names=SHORT_NAMES),
    LabelSet("limited", box(*router(**SECURE, middlewares="APP-rate"), "middlewares.APP-rate.ratelimit.average=1000"),
             causes={"APP": "middlewares"}),
    LabelSet("stripped", box(*router(rule=below("/tool"), **SECURE, middlewares="APP-strip"),
                             "middlewares.APP-strip.stripprefix.prefixes=/tool"),
             ask=["/tool/x"], causes={"APP": "middlewares"}),
    LabelSet("metrics", box(*router(**SECURE, middlewares="APP-auth"), PASSWORD), causes={"APP": "middlewares"}),
    LabelSet("sso", box(*router(**SECURE, middlewares="APP-login@docker")),
             box(*router("APP-login", "Host(`login.APP.test`)", **SECURE),
                 f"middlewares.APP-login.forwardauth.address=http://127.0.0.1:{LAN_PORT}/"),
             ask=["login.APP.test/"], causes={"APP": "middlewares", "APP-login": "forwardauth"}),
    LabelSet("hsts", box(*router(**SECURE, middlewares="APP-h"), "middlewares.APP-h.headers.stsSeconds=600"),
             causes={"APP": "middlewares"}),
    LabelSet("hardened", box(*router(**SECURE, middlewares="safe-headers@file")), causes={"APP": "middlewares"}),
    LabelSet("dashboard", box(*router(**SECURE, service="api@internal")), causes={"APP": "service"}),
    LabelSet("unpublished", box(*router(**SECURE), port(8080), ports=(), hidden=(8080,)), causes={"APP": "port"}),
]

TRAPS = [
    # Middlewares
    LabelSet("elsewhere", box(*router(middlewares="APP-auth")), box(PASSWORD), causes={"APP": "middlewares"}),
    LabelSet("undefined", box(*router(middlewares="APP-nowhere"))),
    LabelSet("office", box(*router(middlewares="office@file"))),
    LabelSet("atfile", box(*router(middlewares="gzip@file"), "middlewares.gzip.compress=true"),
             causes={"APP": "middlewares"}),
    LabelSet("atdocker", box(*router(middlewares="APP-zip@docker, APP-again", service="APP@docker"), port(81), COMPRESS,
                             "middlewares.APP-again.retry.attempts=2", ports=(80, 81))),
    LabelSet("second", box(*router(middlewares="APP-zip,APP-auth"), COMPRESS, PASSWORD), causes={"APP": "middlewares"}),
    LabelSet("indexed", box(*router(), "routers.APP.middlewares[0]=staff@file"), causes={"APP": "middlewares"}),
    LabelSet("chain", box(*router(middlewares="APP-all"), "middlewares.APP-all.chain.middlewares=APP-zip,staff@file",
                          COMPRESS), causes={"APP": "middlewares"}),
    LabelSet("mildchain", box(*router(middlewares="APP-all"), "middlewares.APP-all.chain.middlewares=APP-zip",
                              COMPRESS), causes={"APP": "middlewares"}),
    LabelSet("twokinds", box(*router(middlewares="APP-auth"), "middlewares.APP-auth.compress=true", PASSWORD)),
    LabelSet("twice", box(*router(middlewares="APP-auth"), "middlewares.APP-auth.compress=true"), box(PASSWORD)),
    LabelSet("unused", box(*router(), PASSWORD)),
    LabelSet("upgrade", box(*router(middlewares="APP-up"), REDIRECT)),
    LabelSet("otherport", box(*router(entrypoints="web", middlewares="APP-up"), REDIRECT,
                              "middlewares.APP-up.redirectscheme.port=8443")),
    LabelSet("guarded", box(*router("APP-plain", entrypoints="web", middlewares="APP-up"), REDIRECT,
                            *router(**SECURE, middlewares="APP-auth"), PASSWORD),
             ask=["/ X-Forwarded-Proto:https"], causes={"APP": "middlewares"}),

    # A part of a host is protected
    LabelSet("admin", box(*router(), *router("APP-in", below("/admin"), middlewares="APP-auth"), PASSWORD),
             ask=ADMIN + [h + "admin" for h in HOSTS], causes={"APP-in": "middlewares"}),
    LabelSet("neighbour", box(*router()), box(*router("APP-in", below("/admin"), middlewares="staff@file")),
             ask=ADMIN, causes={"APP-in": "middlewares"}),
    LabelSet("portless", box(*router()),
             box(*router("APP-in", below("/admin"), middlewares="staff@file"), ports=(), hidden=(80,)),
             ask=["/admin"], causes={"APP-in": "middlewares|port"}),
    LabelSet("openapi", box(*router(middlewares="staff@file"), *router("APP-api", below("/api"))),
             ask=API, causes={"APP": "middlewares"}),
    LabelSet("lanadmin", box(*router(), *router("APP-in", below("/admin"), entrypoints="lan")), ask=["/admin"],
             causes={"APP-in": "entrypoints"}),
    LabelSet("halves", box(*router(entrypoints="web"), *router("APP-in", **SECURE, middlewares="staff@file")),
             causes={"APP-in": "middlewares"}),

    # Priorities
    LabelSet("outranked", box(*router(middlewares="staff@file", priority=500), *router("APP-api", below("/api"))),
             ask=["/api"], causes={"APP": "middlewares"}),
    LabelSet("overruled", box(*router(priority=500)), box(*router("APP-api", below("/api"))), ask=["/api"]),
    LabelSet("lowered", box(*router()), box(*router("APP-api", below("/api"), priority=10)), ask=["/api"]),
    LabelSet("longer", box(*router(rule="Host(`APP.test`) || Host(`www.APP.test`) || Host(`old.APP.test`)",
                                   middlewares="staff@file")), box(*router("APP-api", below("/api"))),
             ask=["/api"], causes={"APP": "middlewares"}),
    LabelSet("longopen", box(*router(rule="Host(`APP.test`) || Host(`www.APP.test`) || Host(`old.APP.test`)")),
             box(*router("APP-api", below("/api"))), ask=["/api"]),
    LabelSet("zero", box(*router()), box(*router("APP-in", below("/admin"), middlewares="staff@file", priority=0)),
             ask=["/admin"], causes={"APP-in": "middlewares"}),
    LabelSet("fallback", box(*router()), box(*router("APP-in", middlewares="staff@file", priority=-1)),
             causes={"APP-in": "middlewares"}),

    # Rules
    LabelSet("exact", box(*router(rule="Host(`APP.test`) && Path(`/page`)")), ask=["/page/", "/pages"],
             causes={"APP": "rule"}),
    LabelSet("exactin", box(*router(), *router("APP-in", "Host(`APP.test`) && Path(`/admin`)",
                                               middlewares="staff@file")),
             ask=["/admin", "/admin/", "//admin"], causes={"APP-in": "rule|middlewares"}),
    LabelSet("header", box(*router(rule="Host(`APP.test`) && Header(`X-Key`, `1`)")), ask=["/ X-Key:1"],
             causes={"APP": "rule"}),
    LabelSet("canary", box(*router()), box(*router("APP-new", "Host(`APP.test`) && Header(`X-New`, `1`)")),
             ask=["/ X-New:1"], causes={"APP-new": "rule"}),
    LabelSet("clientip", box(*router(rule="Host(`APP.test`) && ClientIP(`192.168.0.0/16`)"))),
    LabelSet("outsiders", box(*router(), *router("APP-in", "Host(`APP.test`) && !ClientIP(`192.168.0.0/16`)",
                                                 middlewares="staff@file")), causes={"APP-in": "rule|middlewares"}),
    LabelSet("negated", box(*router(rule="Host(`APP.test`) && !PathPrefix(`/admin`)")), ask=["/admin", "//admin"],
             causes={"APP": "rule"}),
    LabelSet("grouped", box(*router(rule="(Host(`APP.test`) || Host(`www.APP.test`)) && (PathPrefix(`/api`))")),
             ask=["/api", "www.APP.test/", "www.APP.test/api"]),
    LabelSet("ungrouped", box(*router(rule="Host(`APP.test`) || Host(`www.APP.test`) && PathPrefix(`/api`)")),
             ask=["/api", "www.APP.test/", "www.APP.test/api"]),
    LabelSet("slash", box(*router(rule="PathPrefix(`/api/`)&&Host(`APP.test`)")), ask=["/api", "/api/", "/api/v1"]),
    LabelSet("quotes", box(*router(rule='Host("APP.TEST")'))),
    LabelSet("small", box(*router(rule="host(`APP.test`) && pathprefix(`/page`)")), causes={"APP": "rule"}),
    LabelSet("apostrophe", box(*router(rule="Host('APP.test')"))),
    LabelSet("version2", box(*router(rule="Host(`APP.test`, `www.APP.test`)", ruleSyntax="v2")), ask=["www.APP.test/"],
             causes={"APP": "rule"}),
    LabelSet("comma", box(*router(rule="Host(`APP.test`, `www.APP.test`)")), ask=["www.APP.test/"]),
    LabelSet("regexp", box(*router(rule="Host(`www.APP.test`)")),
             box(*router("APP-in", r"HostRegexp(`^[a-z]+\.APP\.test$`)", middlewares="staff@file")),
             ask=["www.APP.test/"], causes={"APP-in": "rule|middlewares"}, alone=True),
    LabelSet("star", box(*router(rule="Host(`www.APP.test`)")),
             box(*router("APP-in", "Host(`*.APP.test`)", middlewares="staff@file", priority=500)),
             ask=["www.APP.test/"], causes={"APP-in": "rule|middlewares"}, alone=True),
    LabelSet("anyhost", box(*router()),
             box(*router("APP-in", "PathPrefix(`/admin`)", middlewares="staff@file", priority=500)),
             ask=["/admin", "//admin"], causes={"APP-in": "rule|middlewares"}, alone=True),
    LabelSet("catchall", box(*router(**SECURE)),
             box(*router("APP-plain", "HostRegexp(`.+`)", entrypoints="web", middlewares="APP-up"), REDIRECT),
             causes={"APP-plain": "rule"}, alone=True),

    # Entry points and TLS
    LabelSet("lan", box(*router(entrypoints="lan"))),
    LabelSet("lanweb", box(*router(entrypoints="lan, web")), causes={"APP": "entrypoints"}),
    LabelSet("bigweb", box(*router(entrypoints="Web"))),
    LabelSet("webtls", box(*router(entrypoints="web", tls="true"))),
    LabelSet("bothtls", box(*router(entrypoints="web,websecure", tls="true"))),
    LabelSet("notls", box(*router(tls="false"))),
    LabelSet("clients", box(*router(**SECURE, tls_options="clients@file"))),
    LabelSet("modern", box(*router(**SECURE, tls_options="modern@file")), causes={"APP": "tls.options"}),
    LabelSet("handshake", box(*router(**SECURE, tls_options="clients@file"),
                              *router("APP-api", below("/api"), **SECURE)), ask=["/api"],
             causes={"APP": "tls.options"}),
    LabelSet("passthrough", box(*router(**SECURE)),
             box("traefik.tcp.routers.APP-raw.rule=HostSNI(`APP.test`)",
                 "traefik.tcp.routers.APP-raw.entrypoints=websecure",
                 "traefik.tcp.routers.APP-raw.tls.passthrough=true"), causes={"APP-raw": "tcp"}),
    LabelSet("ssh", box(*router(**SECURE), port(3000), "traefik.tcp.routers.APP-ssh.rule=HostSNI(`APP.test`)",
                        "traefik.tcp.routers.APP-ssh.entrypoints=lan", "traefik.tcp.routers.APP-ssh.tls=true",
                        "traefik.tcp.services.APP-ssh.loadbalancer.server.port=22", ports=(22, 3000))),

    # Keys and names
    LabelSet("capitals", box("traefik.HTTP.Routers.APP.Rule=Host(`APP.test`)",
                             "traefik.HTTP.Services.APP.LoadBalancer.Server.Port=81", ports=(80, 81))),
    LabelSet("capitalauth", box(*router(), "traefik.http.Routers.APP.Middlewares=staff@file"),
             causes={"APP": "middlewares"}),
    LabelSet("capitalroot", box(*router(), "Traefik.http.routers.APP.middlewares=staff@file"),
             causes={"APP": "middlewares"}),
    LabelSet("capitalrule", box("Traefik.http.routers.APP.rule=Host(`APP.test`)")),
    LabelSet("capitalname", box(*router("APP-a"), "routers.APP-A.middlewares=staff@file"),
             causes={"APP-a": "middlewares"}),
    LabelSet("capitalref", box(*router(middlewares="APP-ZIP"), COMPRESS),
             box("middlewares.APP-ZIP.basicauth.users=ann:x"), causes={"APP": "middlewares"}),
    LabelSet("misspelt", box(*router(middleware="staff@file"))),
    LabelSet("spoilt", box(*router(), *router("APP-b", "Host(`b.APP.test`)", entrypoint="web")), ask=["b.APP.test/"]),
    LabelSet("singular", box(*router(), "traefik.http.router.APP.middlewares=staff@file")),
    LabelSet("badvalue", box(*router(priority="high"))),
    LabelSet("version1", box(*router(), "traefik.port=81", "traefik.frontend.rule=Host:old.APP.test", ports=(80, 81)),
             ask=["old.APP.test/"]),
    LabelSet("samename", box(*router()), box(*router(middlewares="staff@file"))),
    LabelSet("samerouter", box(*router()), box(*router(rule="Host(`b.APP.test`)")), ask=["b.APP.test/"]),

    # Services and ports
    LabelSet("lowest", box(*router(), ports=(9000, 8080, 10000)), causes={"APP": "port|rule"}),
    LabelSet("exposed", box(*router(), ports=(9000,), hidden=(80,)), causes={"APP": "port|rule"}),
    LabelSet("ambiguous", box(*router(), port(80, "APP-a"), port(81, "APP-b"), ports=(80, 81))),
    LabelSet("borrowed", box(*router(service="APP-far")), box(port(81, "APP-far"), ports=(81,)),
             causes={"APP": "service"}),
    LabelSet("noservice", box(*router(service="APP-typo"), port(80))),
    LabelSet("encrypted", box(*router(), port(80), "services.APP.loadbalancer.server.scheme=https")),

    # traefik.enable
    LabelSet("unsaid", box(*router(), enable=None)),
    LabelSet("enabled", *(box(*router(f"APP-{i}", f"Host(`{i}.APP.test`)"), enable=x) for i, x in enumerate(ENABLE)),
             ask=[f"{i}.APP.test/" for i in range(len(ENABLE))]),
    LabelSet("disabled", box(*router()),
             box(*router("APP-in", below("/admin"), middlewares="staff@file"), enable="traefik.enable=false"),
             ask=["/admin"]),
]

SETS = COMMON + TRAPS
# Traefik 3 takes these for mistakes, and vipd serves them on purpose.
# They restrict nothing. vipd accepts Host(`a`, `b`), and reads each container's labels separately.
LENIENT = {"comma", "samerouter", "twice"}
