# SPDX-License-Identifier: GPL-2.0-or-later
"""Draws sets of Traefik's labels, and requests for them. Each set has its own host names, and its own paths for rules
without a host, so that many can run side by side."""
import dataclasses
import typing

R, S, M = (f"traefik.http.{kind}." for kind in ("routers", "services", "middlewares"))
FRIEND = "https://friend.test"

# APP is the name of the set.
RULES = ["Host(`APP.test`)", "Host(`APP.test`) || Host(`www.APP.test`)", "Host(`www.APP.test`)",
         "Host(`APP.test`) && PathPrefix(`/api`)", "PathPrefix(`/api/v1/`) && Host(`APP.test`)",
         "Host(`APP.test`) && Path(`/login`)", "Host(`APP.test`) && Path(`/`)", "Host(`APP.test`) && Path(`/api`)",
         "Host(`www.APP.test`) && (Path(`/login`) || PathPrefix(`/api`))",
         "PathPrefix(`/APP/`)", "Path(`/APP/x`)", "Host(`old.APP.test`) || PathPrefix(`/APP/x`)"]
STRANGE_RULES = ["Host(`APP.test`) && Method(`POST`)", "Host(`APP.test`) && !PathPrefix(`/api`)",
                 "Host(`APP.test`) && PathRegexp(`^/a`)"]
PATHS = ["/", "/login", "/login/", "/login?to=/a", "/logins", "/api", "/api/", "/apiary", "/api/v1/a%20b?c=%41",
         "/%61pi/v1/x", "//api/x", "/api../x", "/old/a/b?c", "/.well-known/carddav", "/APP/", "/APP/x", "/APP/x/y"]
HOSTS = ["APP.test"] * 4 + ["www.APP.test"] * 2 + ["old.APP.test", "nobody.test"]
HEADERS = [{}, {}, {"X-Real-Ip": "192.0.2.7", "X-Secret": "forged", "X-Forwarded-Prefix": "/forged"},
           {"Origin": FRIEND}, {"Origin": "https://a.other.test"}]

HEADER_KEYS = {
    "stsSeconds": ["0", "600"], "STSIncludeSubdomains": ["true"], "stsPreload": ["True"], "forceSTSHeader": ["true"],
    "frameDeny": ["true", "false"], "customFrameOptionsValue": ["allow-from https://a.test"],
    "contentTypeNosniff": ["1"], "browserXssFilter": ["true"], "referrerPolicy": ["same-origin"],
    "contentSecurityPolicy": ["default-src 'self'; img-src \"x\" 100% # \\ ${HOME} %[src]"],
    "permissionsPolicy": ["camera=(), microphone=()"], "sslRedirect": ["true"], "SSLHost": ["APP.test"],
    "isDevelopment": ["true"], "customResponseHeaders.X-Powered-By": ["", "vipd's tests"],
    "customresponseheaders.X-Frame-Options": ["", "custom"], "customRequestHeaders.X-Secret": ["", "a, b } if {"],
    "customrequestheaders.X-Forwarded-Proto": ["https"], "sslProxyHeaders.X-Forwarded-Proto": ["https"],
    "accessControlAllowOriginList": ["*", f"https://x.test, {FRIEND}"], "accessControlAllowMethods": ["GET, PUT"],
    "accessControlAllowOriginListRegex": [r"^https://[a-z]+\.other\.test$"], "accessControlAllowHeaders": ["*"],
    "accessControlAllowCredentials": ["true"], "accessControlExposeHeaders": ["X-A,X-B"],
    "accessControlMaxAge": ["100"], "addVaryHeader": ["true"]}
REDIRECTS = [(r"^https?://www\.(.+)", "https://${1}"), ("^(https?)://APP.test/old/(.*)", "$1://APP.test/new/$2"),
             ("https://(.*)/.well-known/(?:card|cal)dav", "https://${1}/remote.php/dav/"),
             (r"^https?://(?P<host>[^/]+)/api$", "https://$host/api/?from=$1x&price=$$5"), ("/login", "/sign-in"),
             (r"(?i)^HTTP://[^/]+/$", "https://it's.test/a,b)#c"), (r"^(.*)$", "$1"), (r"www\.", "")]
# Traefik refuses these, or they keep visitors out, or vipd cannot run them.
STRANGE_MIDDLEWARES = [
    {"basicauth.users": "ann:x"}, {"ipallowlist.sourcerange": "192.0.2.0/24"}, {"headers.allowedHosts": "other.test"},
    {"replacepath.path": "/x"}, {"redirectregex.regex": "^(a+)+$", "redirectregex.replacement": "/"},
    {"redirectregex.regex": "(?=a)", "redirectregex.replacement": "/"}, {"chain.middlewares": "APP-nowhere"},
    {"stripprefix.prefixes": "/api", "addprefix.prefix": "/v2"}]
HARMLESS_LABELS = ["traefik.constraint-label=public", "traefik.tags=web", "traefik.port=9", "traefik.weight=3",
                   "traefik.frontend.rule=Host:APP.test;PathPrefix:/api", "traefik.frontend.headers.STSSeconds=5"]
WRONG_LABELS = ["traefik.enabled=true", "traefik.http.router.x.rule=Host(`x`)", "traefik.docker.netwrok=x"]


class Request(typing.NamedTuple):
    tls: bool
    method: str
    host: str
    path: str
    headers: dict

    @property
    def url(self):
        return f"http{'s' * self.tls}://{self.host}{self.path}"


@dataclasses.dataclass
class Drawn:
    name: str
    containers: list  # of {key: value}; PORT is the container's port
    requests: list
    is_plain: bool = True  # vipd has to serve all of it


def draw_middleware(rng, earlier):
    kind = rng.choice(["headers"] * 4 + ["redirect"] * 2 + ["strip", "add", "compress"] + ["chain"] * 2 * bool(earlier))
    if kind == "headers":
        keys = rng.sample(sorted(HEADER_KEYS), rng.randint(1, 6))
        return {"headers.referrerPolicy": "origin"} | {f"headers.{k}": rng.choice(HEADER_KEYS[k]) for k in keys}
    if kind == "redirect":
        regex, replacement = rng.choice(REDIRECTS)
        return {"redirectregex.regex": regex, "redirectRegex.replacement": replacement,
                "redirectregex.permanent": rng.choice(["true", "false"])}
    return {"strip": {"stripprefix.prefixes": rng.choice(["/api", "/api/v1, /api/", "/APP,/old"])},
            "add": {"addprefix.prefix": rng.choice(["/v2", "/api"])}, "compress": {"compress": "true"},
            "chain": {"chain.middlewares": ",".join(rng.sample(earlier, min(2, len(earlier))))}}[kind]


def draw_routers(rng, drawn, middlewares):
    """No two have the same priority: Traefik would take any of them."""
    priorities = set()
    for number, rule in enumerate(rng.sample(RULES, rng.randint(1, 3))):
        if rng.random() < 0.03:
            rule, drawn.is_plain = rng.choice(STRANGE_RULES), False
        keys = {"rule": rule.replace("APP", drawn.name)}
        if rng.random() < 0.3 or len(keys["rule"]) in priorities:
            keys["priority"] = rng.choice([1, 200]) + number
        priorities.add(keys.get("priority", len(keys["rule"])))
        keys |= rng.choice([{}, {}, {"entrypoints": "web"}, {"entrypoints": "websecure", "tls": "true"}])
        names = [name + rng.choice(["", "@docker"]) for name in rng.sample(middlewares, rng.randint(0, 3))]
        if rng.random() < 0.1:
            names.insert(0, "APP-up")
        if names:
            keys["middlewares"] = ",".join(names)
        rng.choice(drawn.containers).update({f"{R}APP-{number}.{key}": str(value) for key, value in keys.items()})


def draw_request(rng, name):
    method = rng.choice(["GET"] * 6 + ["POST", "OPTIONS"])
    headers = rng.choice(HEADERS) | ({"Access-Control-Request-Method": "PUT"} if method == "OPTIONS" else {})
    return Request(rng.random() < 0.5, method, rng.choice(HOSTS).replace("APP", name),
                   rng.choice(PATHS).replace("APP", name), headers)


def draw(rng, name):
    drawn = Drawn(name, [{} for _ in range(rng.randint(1, 2))], [draw_request(rng, name) for _ in range(30)])
    middlewares = []
    rng.choice(drawn.containers)[f"{M}APP-up.redirectscheme.scheme"] = "https"
    for number in range(3):
        keys = draw_middleware(rng, middlewares)
        if rng.random() < 0.06:
            keys, drawn.is_plain = rng.choice(STRANGE_MIDDLEWARES), False
        middlewares.append(f"APP-m{number}")
        rng.choice(drawn.containers).update({f"{M}APP-m{number}.{key}": value for key, value in keys.items()})
    draw_routers(rng, drawn, middlewares)
    for number, labels in enumerate(drawn.containers):
        labels[f"{S}APP-s{number}.loadbalancer.server.port"] = "PORT"
        if not any(key.startswith(R) for key in labels):  # or else Traefik would make up a router
            labels[f"{R}APP-r{number}.rule"] = f"Host(`r{number}.APP.test`)"
        is_wrong = rng.random() < 0.03
        drawn.is_plain &= not is_wrong
        labels.update(x.split("=") for x in rng.sample(WRONG_LABELS, is_wrong) + rng.sample(HARMLESS_LABELS, 1))
    drawn.containers = [{k.replace("APP", name): v.replace("APP", name) for k, v in labels.items()}
                        for labels in drawn.containers]
    return drawn
