# SPDX-License-Identifier: GPL-2.0-or-later
"""Sites with `vipctl expose --login`."""
import base64
import json
import os
import pty
import signal
import subprocess
import termios

import pytest
import sites as world
from authority import Authority
from browser import CHROMIUM, Browser
from cluster import VIPCTL, Cluster, wait_until
from sites import SHOP

PASSWORD = "grün: it's $5"
ANN = ["-u", f"ann:{PASSWORD}"]
BOTH = [[], ["-d", "order", "--http1.1"]]  # The second takes the inner hop.
WILD = "*.example.com"


@pytest.fixture(scope="module", name="sites")
def shop():
    with world.started() as s:
        s.said = s.expose("web:8080", SHOP, "--login=ann", input=PASSWORD + "\n")
        yield s


@pytest.fixture(scope="module")
def lone_node():
    """It is not public, so `expose` changes the pool and ends at once."""
    with Cluster(nodes=1) as cluster:
        [node] = cluster.nodes
        (node.dir / "web.conf").write_text("[web]\nvip = web:80\n")
        node.start_vipd(kernel="none", masters=None, key_file=cluster.new_key(), services_dir=node.dir)
        wait_until(lambda: node.api("/v1/table"), "it has the VIP")
        yield node


@pytest.fixture
def node(lone_node):
    lone_node.vipctl("pool", "delete", "public", json=False)
    return lone_node


def vipctl(node, *args, input=None):
    done = node.run([VIPCTL, f"--socket={node.socket}", *args], check=False, input=input)
    return " ".join((done.stdout + done.stderr).split())


def expose(node, site, *options, input=None):
    return vipctl(node, "expose", "web:80", "--https", site, "--certificate=wild.pem", *options, input=input)


def logins(node):
    return {b["name"]: b.get("auth") and (b["auth"]["user"], b["auth"]["password"])
            for pool in node.api("/v1/pools") for b in pool["document"]["haproxy"]["backends"]}


def test_only_the_right_password_gets_in(sites):
    assert "Visitors log in as ann" in sites.said and "warning" not in sites.said
    for method in BOTH:
        for wrong in [], ["-u", "ann:"], ["-u", f"bob:{PASSWORD}"], ["-H", "Authorization: Bearer x"]:
            refused = sites.curl("/secret", *wrong, *method)
            assert refused.status == 401 and f'www-authenticate: basic realm="{SHOP}"' in refused.headers
        assert sites.curl(f"http://{SHOP}/secret", *method).status == 308
        seen = dict(sites.seen("/", *ANN, *method)["headers"])
        assert base64.b64decode(seen["authorization"].split()[1]).decode() == ANN[1]
    assert "/secret" not in sites.apps["web"].output()
    assert logins(sites.private)[SHOP][1].startswith("$5$rounds=1000$")
    assert "grün" not in sites.vipctl("pool", "show", "public") + sites.said
    assert sites.private.vipctl("expose")[0]["options"] == "--login=ann --certificate=wild.pem"


def check_leading_slashes(sites):
    """Node.js would read the target //hook/orders as the page /orders of the host "hook"."""
    for i, guard in enumerate(["--login=ann", "--allow=192.0.2.0/24"]):
        sites.expose("web:8080", f"h{i}.example.com/hook")
        sites.expose("web:8080", f"h{i}.example.com", guard, input=PASSWORD)
    sites.expose("web:8080", "open.example.com")
    sites.expose("web:8080", "open.example.com/hook")
    for method in BOTH:
        for host, target in [("h0", "/hook//orders?a=//b"), ("h1", "/hook//orders?a=//b"),
                             ("open", "///hook//orders?a=//b")]:
            assert sites.seen(f"https://{host}.example.com///hook//orders?a=//b", *method)["target"] == target
    assert sites.seen("https://h0.example.com/%2F/%2fhook/a%2fb")["target"] == "/hook/a%2fb"
    assert sites.curl("https://h0.example.com//orders").status == 401


def check_open_paths(sites):
    """Most applications do not take /hook;a for a page below /hook, so it must not get past the guard of the rest."""
    sites.expose("web:8080", "h0.example.com/same")
    for method in BOTH:
        for host in "h0", "h1":
            for path in "/hook%2fa", "/hook;a", "/hook\\a", "/%68ook", "/hook%0a", "/hook;jsessionid=1/a":
                assert sites.curl(f"https://{host}.example.com{path}", *method).status == 400, path
        assert sites.seen("https://h0.example.com/hook;jsessionid=1?a=;b", *method)["target"] == "/hook?a=;b"
        for host, path in [("h0", "/hook"), ("h0", "/Hook/a%2fb;jsessionid=1"), ("open", "/hook;jsessionid=1"),
                           ("open", "/hook%2fa")]:
            assert sites.seen(f"https://{host}.example.com{path}", *method)["target"] == path
    assert sites.seen("https://h0.example.com/same;a", *ANN)["target"] == "/same;a"
    sites.expose("web:8080", "wild.example.com/a.b/c")
    sites.expose("web:8080", WILD, "--login=ann", input=PASSWORD)
    assert [sites.curl(f"https://wild.example.com/a.b{rest}").status for rest in ("/c/d", ";x/c", "//c")] == [
        200, 400, 400]
    assert sites.seen("https://open.example.com/hook;v=1")["target"] == "/hook;v=1", "the wildcard does not guard it"


def test_the_backend_gets_the_path_by_which_a_guarded_name_has_routed():
    with world.started() as sites:
        check_leading_slashes(sites)
        check_open_paths(sites)


def test_the_401_is_neither_a_fault_nor_the_backends_answer(sites):
    [why] = sites.private.vipctl("why", f"https://{SHOP}/")
    [answer] = [step for step in why["steps"] if step["check"] == "answer"]
    assert answer["severity"] == "note" and "has not seen the backend's answer" in answer["text"]
    assert [site["standing"] for site in sites.private.status()["sites"]["list"]] == ["ok"]
    sites.run_app("tls", 8443, "http", sites.secrets / "wild.pem")
    said = sites.expose("tls:8443", f"{SHOP}/tls", status=1)
    assert "keeps the login of ann" in said and "has not answered" in said and "401" not in said


@pytest.mark.long
def test_a_firewall_before_the_backend_does_not_undo_the_login(sites):
    sites.expose("web:8080", "walled.example.com")
    sites.private.run("nft 'add table ip t; add chain ip t c { type filter hook input priority 0; };"
                      "add rule ip t c iif lo tcp dport 8080 tcp flags psh reject with tcp reset'")
    try:
        sites.expose("web:8080", "walled.example.com", "--login=ann", input=PASSWORD)
        sites.private.run("nft add rule ip t c iif lo tcp dport 8080 reject with tcp reset")
        sites.expose("web:8080", "walled.example.com", "--access-log")
    finally:
        sites.private.run("nft delete table ip t")
    assert sites.curl("https://walled.example.com/").status == 401


@pytest.mark.long
def test_a_mistake_behind_a_login_is_taken_back(sites):
    site, tls = "safe.example.com", ["--backend-tls=safe.example.com", "--backend-ca=root.pem"]
    sites.run_app("safe", 8444, "http", sites.secrets / "wild.pem")
    sites.expose("safe:8444", site, *tls, "--login=ann", input=PASSWORD)
    for mistake in tls[:1], []:
        said = sites.expose("safe:8444", site, *mistake, "--login=ann", input=PASSWORD, status=1)
        assert "taking the change back" in said and "is as it was" in said
        wait_until(lambda: sites.curl(f"https://{site}/", *ANN).status == 200, "the site works again")


@pytest.mark.long
def test_the_401_does_not_hide_an_application_that_only_fails(sites):
    def visit():
        assert [sites.curl("/status?n=500", *login).status for login in ([], ANN)] == [401, 500]
        return {site["site"]: site["standing"] for site in sites.private.status()["sites"]["list"]}[SHOP]
    wait_until(lambda: visit() == "degraded", "the errors show", 60, 0.3)
    assert sites.curl("/", *ANN).status == 200


@pytest.mark.long
@pytest.mark.skipif(not CHROMIUM, reason="Chromium is not installed")
def test_a_browser_logs_in(sites, tmp_path):
    with Browser(tmp_path, sites.client.netns, options=[
            f"--host-resolver-rules=MAP {SHOP} {sites.public.address}", "--ignore-certificate-errors",
            "--no-proxy-server"]) as browser:
        browser.log_in("ann", PASSWORD)
        browser.open(f"http://{SHOP}/")
        browser.wait("document.body && document.body.innerText.includes('authorization')", 60)
        assert browser.run("fetch('/next', {method: 'POST'}).then(answer => answer.status)") == 200
        assert browser.prompts == [(f"https://{SHOP}", SHOP)]


@pytest.mark.long
def test_a_certificate_is_ordered_and_renewed():
    with Cluster(nodes=2) as cluster:
        sites, authority = world.Sites(cluster), Authority(cluster, 86400)
        sites.start(acme_directory=authority.url, acme_accept_terms="yes").run_app("web", 8080)
        authority.resolve(SHOP, sites.public)
        sites.vipctl("expose", "web:8080", "--https", SHOP, "--login=ann", input=PASSWORD)
        first = authority.certificate(sites.public, SHOP)
        sites.vipctl("pool", "renew", SHOP)
        wait_until(lambda: authority.serial(sites.public, SHOP) not in (None, first), "it has a new certificate", 60)
        assert sites.curl("/", "-k").status == 401


@pytest.mark.parametrize("all_commands", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_node_that_misses_a_new_guard_is_named(all_commands):
    with Cluster(nodes=3) as cluster:
        sites = world.Sites(cluster).start()
        second = sites.add_public(cluster.nodes[2]).public
        sites.run_app("web", 8080)
        port = "expose", "web:8080", "--on=0.0.0.0:81"
        sites.vipctl(*port)
        sites.expose("web:8080", SHOP)
        sites.expose("web:8080", "closed.example.com", "--login=ann", input=PASSWORD)
        sites.expose("web:8080", "closed.example.com/hook", "--login=none")
        second.stop_vipd()
        sites.expose("web:8080", "closed.example.com", "--access-log")
        sites.expose("web:8080", SHOP, "--access-log")
        sites.expose("web:8080", "closed.example.com")

        said = sites.expose("web:8080", SHOP, "--login=ann", input=PASSWORD, status=1)
        assert f"{second.address} still serves version 3" in said and f"{SHOP} may be open to everybody there" in said
        assert f"{sites.public.address} still" not in said and "Visitors log in" not in said
        assert [sites.curl("/", at=n).status for n in (sites.public, second)] == [401, 200]
        if all_commands:
            said = sites.vipctl("unexpose", "closed.example.com/hook", status=1)
            assert "closed.example.com/hook may be open" in said
            said = sites.vipctl(*port, "--allow=192.0.2.0/24", status=1)
            assert f"{second.address} still serves version 1" in said and "is open to everybody there" in said


@pytest.mark.long
@pytest.mark.parametrize("absence", ["down", "never-seen"])
def test_an_absent_node_fails_a_new_guard_only_while_it_serves(absence):
    with Cluster(nodes=3) as cluster:
        sites = world.Sites(cluster).start()
        other = sites.add_public(cluster.nodes[2])
        second = other.public
        sites.run_app("web", 8080)
        sites.expose("web:8080", SHOP)
        if absence == "down":
            second.run("nft 'add table ip t; add chain ip t c { type filter hook input priority 0; };"
                       "add rule ip t c iif lo accept; add rule ip t c tcp dport 443 accept;"
                       "add rule ip t c tcp sport 8080 accept; add rule ip t c drop'")
        else:
            second.stop_vipd()
            sites.private.restart_vipd(**sites._options(sites.private))
        wait_until(lambda: [i["address"] for i in sites.private.api("/v1/pools")[0]["instances"]]
                   == [sites.public.address], "only the first node is listed", 60)

        said = sites.expose("web:8080", SHOP, "--login=ann", input=PASSWORD, status=1)
        assert f"{second.address} may still serve version 1" in said and "Visitors log in" not in said
        assert [sites.curl("/", at=n).status for n in (sites.public, second)] == [401, 200]
        cluster.cut(second)
        said = sites.expose("web:8080", SHOP, "--login=ann", input=PASSWORD)
        assert f"vipctl forget {second.address}" in said and "Visitors log in" in said
        if absence == "down":
            sites.vipctl("forget", second.address)
            wait_until(lambda: "warning" not in sites.expose("web:8080", SHOP, "--login=ann", input=PASSWORD),
                       "the node is forgotten")
        else:
            cluster.mend(second)
            assert f"{second.address} may still serve" in sites.vipctl("unexpose", SHOP, status=1)


@pytest.mark.long
def test_a_dead_node_does_not_serve_at_the_external_address_of_a_living_one():
    with Cluster(nodes=3) as cluster:
        sites = world.Sites(cluster)
        options = sites._options
        sites._options = lambda node: {**options(node), "external_address": sites.public.address}
        sites.start()
        second = sites.add_public(cluster.nodes[2]).public
        sites.run_app("web", 8080)
        sites.expose("web:8080", SHOP)
        cluster.cut(second)
        wait_until(lambda: len(sites.private.api("/v1/pools")[0]["instances"]) == 1, "one node is listed", 60)
        said = sites.expose("web:8080", SHOP, "--login=ann", input=PASSWORD)
        assert "cannot be reached from here" in said and "Visitors log in" in said


@pytest.mark.long
def test_a_drained_node_fails_no_login():
    with Cluster(nodes=3) as cluster:
        sites = world.Sites(cluster).start()
        second = sites.add_public(cluster.nodes[2]).public
        sites.run_app("web", 8080)
        sites.expose("web:8080", SHOP)
        sites.vipctl("drain", node=second)
        sites.expose("web:8080", SHOP, "--login=ann", input=PASSWORD)
        assert sites.curl("/", at=second).status in (0, 401)


@pytest.mark.quick
def test_a_login_stays_until_it_is_ended(node):
    expose(node, SHOP, "--login=ann", input="secret")
    first = logins(node)
    for saved in "secret\n", "secret\r\n", "\ufeffsecret\nmore\n":
        assert expose(node, SHOP, "--login", "ann", input=saved).startswith("unchanged")
    assert "keeps the login of ann" in expose(node, SHOP, "--access-log")
    assert "a redirect does not ask" in vipctl(node, "expose", "--https", SHOP, "--redirect=www.example.com")
    assert logins(node) == first
    expose(node, SHOP, "--login=ann", input="secret ")
    assert logins(node)[SHOP] not in (None, first[SHOP])
    assert "no longer has --login=ann" in expose(node, SHOP, "--login=none")
    assert logins(node) == {SHOP: None}


def test_no_path_is_opened_by_mistake(node):
    expose(node, f"{SHOP}/open")
    assert f"{SHOP}/open asks for no password" in expose(node, SHOP, "--login=ann", input="old")
    assert "keeps the login of ann" in expose(node, f"{SHOP}/api")
    assert logins(node)[f"{SHOP}:api"] == logins(node)[SHOP]
    assert f"{SHOP}/api keeps its own login" in expose(node, SHOP, "--login=ann", input="new")
    assert "would be open to other clients" in vipctl(node, "unexpose", f"{SHOP}/api")
    expose(node, f"{SHOP}/api", "--login=ann", input="new")
    assert "no longer leads" in vipctl(node, "unexpose", f"{SHOP}/api")
    expose(node, f"{SHOP}/open/admin", "--login=bob", input="x")
    assert "with web:80 and --login=none" in vipctl(node, "unexpose", f"{SHOP}/open/admin")
    assert logins(node)[f"{SHOP}:open:admin"][0] == "bob"


def test_no_exact_name_gets_past_a_wildcards_login(node):
    for site in SHOP, "api.example.com/v1":
        expose(node, site)
    said = expose(node, WILD, "--login=ann", input="x")
    assert f"{SHOP} does not get the login" in said and "api.example.com/v1 does not get the login" in said
    assert "keeps the login of ann" in expose(node, "a.example.com")
    expose(node, f"{WILD}/admin", "--login=bob", input="y")
    assert "would open b.example.com/admin" in expose(node, "b.example.com")
    assert "b.example.com" not in logins(node)
    for site in "b.example.com/admin", "b.example.com":
        expose(node, site)
    assert [logins(node)[name][0] for name in ("b.example.com:admin", "b.example.com")] == ["bob", "ann"]
    said = expose(node, "c.example.com", "--login=none")
    assert "c.example.com/admin does not get the login" in said and said.count("does not get") == 1


def test_mistakes_change_nothing(node):
    for words, option, password in [
            ("needs a password", "--login=ann", ""), ("needs a password", "--login=ann", "\r\nx\n"),
            ("more than 128 bytes", "--login=ann", "x" * 129), ("more than 128 bytes", "--login=ann", "x" * 9999),
            ("control character", "--login=ann", "a\0b"), ("only a user's name", "--login=ann:secret", "x"),
            ("only a user's name", "--login=", "x"), ("only a user's name", "--login=a'b", "x")]:
        said = expose(node, SHOP, option, input=password)
        assert words in said and "secret" not in said
    assert "asks for no password" in vipctl(node, "expose", "--https", SHOP, "--redirect=a.org", "--login=ann")
    assert "only the options" in vipctl(node, "expose", "web:80", "--on=0.0.0.0:81", "--login=ann")
    assert not logins(node)


@pytest.mark.parametrize("typed, words", [(["tiger", "tiger"], "created"), (["tiger", "tigre"], "differ"), ([], "")])
def test_a_terminal_does_not_show_the_password(node, typed, words):
    def read_until(text):
        nonlocal shown
        while text not in shown:
            shown += os.read(terminal, 999).decode()

    (terminal, theirs), shown = pty.openpty(), ""
    with subprocess.Popen([VIPCTL, f"--socket={node.socket}", "expose", "web:80", "--https", SHOP, "--login=ann"],
                          stdin=theirs, stdout=theirs, stderr=theirs,
                          preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as command:
        os.close(theirs)
        read_until("Password for ann: ")
        for line, prompt in zip(typed, ["again: ", words]):
            os.write(terminal, f"{line}\n".encode())
            read_until(prompt)
        if not typed:
            command.send_signal(signal.SIGINT)
    assert termios.tcgetattr(terminal)[3] & termios.ECHO and "tig" not in shown
    assert bool(logins(node)) == (words == "created")
    os.close(terminal)


def test_a_hash_that_never_fits_is_named(node):
    expose(node, SHOP, "--login=ann", input="x")
    [document] = [pool["document"] for pool in node.api("/v1/pools")]
    document["haproxy"]["backends"][0]["auth"]["password"] = "$apr1$salt$Xxd1irWT9ycqoYxGFn4cb."
    assert "every password gets 401" in vipctl(node, "pool", "update", "-", input=json.dumps(document))
    assert "every password gets 401" in vipctl(node, "why", "--all", f"https://{SHOP}/")
    assert logins(node)[SHOP]
