# SPDX-License-Identifier: GPL-2.0-or-later
"""Which files of a public node a pool's raw values may name. The real HAProxy says which lines read a file."""
import json
import os
import pathlib
import pwd
import shutil
import struct
import subprocess
import tempfile

import pytest
from cluster import Cluster, wait_until
from offers import request
from overlay import VIPCTL
from pool_files import document, server, write
from provider import Provider
from public import Public
from releases import RECORDS, substitute
from sites import Signer

REFUSAL = "which the user haproxy may not read"
SERVE = "http-request return status 200 content-type text/plain file "
HEADER = "http-request set-header x "


@pytest.fixture
def folder():
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        yield pathlib.Path(name)


def check(folder, raw):
    """What `vipctl pool check` says against a frontend's line, or against these keys. @@ stands for the folder."""
    parts = {"frontend": {"miscStrs": [raw]}} if isinstance(raw, str) else raw
    file = write(folder / "pool.json", json.dumps(document(**parts)).replace("@@", str(folder)[1:]))
    done = subprocess.run([VIPCTL, "pool", "check", file], cwd="/", capture_output=True, text=True)
    return " ".join(done.stderr.split()) if done.returncode else ""


@pytest.mark.parametrize("raw", [
    SERVE + "/@@/key", SERVE + "@@/key", SERVE + "/@@/k'e'\"y\"", SERVE + r"/@@/k\x65y", SERVE + "/@@/key#comment",
    SERVE + "/etc/..//@@/./key", SERVE + "/@@/link", "errorfile 503 /@@/key", "acl a path -i -f /@@/key",
    HEADER + "%[path,map(/@@/key)]", HEADER + "'%[path,map_beg(/@@/\"a,b\"/../key,x)]'",
    SERVE.replace("file", "lf-file") + "/@@/page",
    {"frontend": {"bindModifier": "ssl crt /@@/key"}}, {"frontend": {"bindModifier": "ssl crt-list /@@/list"}},
    {"backend": {"balance": "hash path,map(/@@/key)"}}, {"backend": {"miscStrs": [SERVE + "/@@/key"]}},
    {"backend": {"customCheck": {"miscStr": SERVE + "/@@/key"}}},
    {"backend": {"rewriteHttp": {"sticky": {"customStr": "stick on path,map(/@@/key)"}}}},
    server(miscStr="ssl ca-file /@@/key"), server(check={"customStr": "ssl ca-file '/@@/a"}, miscStr="b/../key'"),
], ids=str)
def test_no_spelling_names_a_file_of_roots(folder, raw):
    for name in "a,b", "a b":
        (folder / name).mkdir()
    (folder / "link").symlink_to("key")
    write(folder / "list", f"{folder}/key [alpn h2] example.com\n", 0o644)
    write(folder / "page", f"It's %[path,map({folder}/key)]\n", 0o644)
    missed = check(folder, raw)
    assert "HAProxy refuses it" in missed and ("/key" in missed or "/link" in missed), "HAProxy wants the file"
    write(folder / "key")
    assert REFUSAL in check(folder, raw)


@pytest.mark.parametrize("line, words", [
    ("bind :81 ssl crt /@@", REFUSAL), ("bind :81 ssl crt /@@/site", REFUSAL),
    (SERVE + "/proc/999999/root/@@/site.key", REFUSAL), (SERVE + "/dev/fd/77", REFUSAL),
    (SERVE + "/@@/later/../site.key", REFUSAL), ("acl a path -f opt@/@@/site.key", REFUSAL),
    ("a-new-keyword /@@/site.key", REFUSAL), (SERVE + '"/@@/site${NONE-.key}"', "variable"),
    (HEADER + "%[path,jwt_verify(RS256,/@@/site.key)]", REFUSAL), ("crt-store x", "another section"),
    ("no global", "another section"), (" default\tbackend x", "another section"), ("no global#", "another section"),
    ("no 'global'", "has a quote"), ("default glo\\x62al", "has a quote"), ("'no' global", "has a quote"),
    ("namespace_list", "another section"), ("healthcheck x", "another section"),
])
def test_nor_does_a_detour(folder, line, words):
    write(folder / "site", mode=0o644)
    write(folder / "site.key")
    assert words in check(folder, line)


@pytest.mark.parametrize("line", [
    "http-request deny if { path_beg /root /@@/key /proc/self }", "acl bad url -m sub -i @@/key ../",
    "http-request replace-path ^/../(.*)$ /\\1", HEADER + "root", HEADER + "'$5'", HEADER + "%[env(TOKEN)]",
    "http-request redirect location /", "log /dev/log local0", "option forwardfor # see /@@/key",
    "no option http-server-close", "no log",
])
def test_other_words_are_no_files(folder, line):
    write(folder / "key")
    assert check(folder, line) == ""


def test_nor_does_a_name_of_the_greatest_length(folder):
    write(folder / "key")
    page = write(folder / "page", f"%[path,map({folder}/key)]\n", 0o644)
    assert REFUSAL in check(folder, SERVE.replace("file", "lf-file") + str(page).rjust(4095, "/"))
    assert check(folder, SERVE.replace("file", "string") + "text/" * 1000) == ""


def test_a_private_copy_beside_a_certificate_does_no_harm(folder):
    write(folder / "site", "".join(Signer().issue("example.com")), 0o644)
    write(folder / "site.bak")
    assert check(folder, "bind :81 ssl crt /@@/site") == ""


def set_acl(path, named, rights):
    """Gives the ACL's four usual entries, and the one that is `named` by tag and id, each the result of rights()."""
    entries = sorted([(1, 0), (4, 0), (16, 0), (32, 0), named])
    os.setxattr(path, "system.posix_acl_access", struct.pack("<I", 2) + b"".join(
        struct.pack("<HHI", tag, rights(), who) for tag, who in entries))


def test_an_acl_with_an_empty_mask_does_not_count(folder):
    file = write(folder / "file")
    set_acl(file, (2, pwd.getpwnam("haproxy").pw_uid), lambda: 0)
    file.chmod(0o644)
    assert REFUSAL in check(folder, SERVE + str(file))
    file.chmod(0o604)
    assert REFUSAL not in check(folder, SERVE + str(file))


def test_the_kernel_agrees_about_what_haproxy_may_read(folder, rng):
    user = pwd.getpwnam("haproxy")
    verdicts = set()
    for i in range(40):
        (folder / str(i)).mkdir(mode=0o755)
        file = write(folder / str(i) / "file", mode=0o644)
        path = rng.choice([file, file.parent])
        os.chown(path, rng.choice([0, 0, user.pw_uid]), rng.choice([0, user.pw_gid]))
        if i % 2:
            set_acl(path, rng.choice([(2, user.pw_uid), (8, user.pw_gid)]), lambda: rng.randrange(8))
        path.chmod(rng.randrange(0o1000))
        may = not subprocess.run(["cat", file], user=user.pw_uid, group=user.pw_gid, extra_groups=[],
                                 capture_output=True).returncode
        assert (REFUSAL not in check(folder, SERVE + str(file))) == may, path.stat()
        verdicts.add(may)
    assert len(verdicts) == 2


@pytest.mark.quick
def test_a_pool_that_names_a_file_of_roots_costs_only_itself(folder):
    """A new one never runs. One that vipd finds at its start, as after an upgrade, is stopped until that is fixed."""
    with Cluster(nodes=2) as c:
        public = Public(c, kernel="none")
        public.start_nodes()
        files = {81: write(folder / "private"), 82: write(folder / "stored", mode=0o644),
                 83: write(public.folder / "own")}
        for port, file in files.items():
            pool = document(file.name, port, {"miscStrs": [SERVE + str(file)]})
            public.client.vipctl("pool", "create", str(write(folder / "pool.json", json.dumps(pool))), json=False)

        def served():
            return {port for port in files if public.get("any", port=port) == "marker"}

        def is_reported(name):
            return f"{name}, {REFUSAL}" in " ".join(public.client.vipctl("status", json=False).stdout.split())
        wait_until(lambda: served() == {82, 83} and is_reported("private"), "the other pools serve", 30)
        public.node.stop_vipd()
        files[82].chmod(0o600)
        public.node.start_vipd(key_file=public.key, ingress_dir=public.folder, ingress_role="slave_public",
                               kernel="none")
        wait_until(lambda: served() == {83} and is_reported("stored"), "the stored pool is stopped", 30)
        assert not (public.folder / "config" / "pool-stored.cfg").exists()
        files[82].chmod(0o644)
        wait_until(lambda: served() == {82, 83}, "it is back", 30)
        public.client.vipctl("pool", "delete", "private", json=False)
        wait_until(lambda: "pool private" not in public.node.vipctl("status", json=False).stdout,
                   "a deleted pool is no problem", 30)


def test_a_pool_of_0_6_that_leaves_its_section_is_shown_and_can_be_corrected(folder):
    def pool(*lines):
        return json.dumps(document(frontend={"miscStrs": lines}))
    write(folder / "key")
    bad = pool("no global", f"default-path origin {folder}", "no backend other", "acl a src -f key")
    with Cluster(nodes=1) as c:
        public = Public(c, kernel="none")
        node = public.client
        # 0.6.0 has stored the same pool, with 100 slashes in place of the folder.
        shutil.copy(RECORDS / "db8af42" / "raw-lines" / "documents", node.dir)
        substitute(node.dir / "documents", "/{100}", str(folder).rjust(100, "/"))
        public.start_nodes()

        def status():
            said = " ".join(node.vipctl("pool", "status", "lb", json=False).stdout.split())
            return '"no global" begins another section' in said and said
        assert "marker" not in wait_until(status, "the public node refuses the pool")
        assert "no global" in json.dumps(node.vipctl("pool", "show", "lb"))
        assert request(node, "PUT", "/v1/pool?replaces=1", bad)[0] == 400
        node.vipctl("pool", "update", write(folder / "pool.json", pool("http-request deny")), json=False)
        wait_until(lambda: public.get("any") == "403", "the corrected pool runs")


def test_a_pool_runs_without_resolv_conf_and_uses_it_once_it_is_there():
    with Provider() as provider:
        host = provider.add(ingress_public="yes")
        (host.dir / "services/site.conf").write_text("[site]\nvip = site:8000\nport = 8080\n")
        config = host.dir / "ingress/config/global.cfg"
        for process in host.vipd, host.haproxy:  # each has an /etc of its own
            link = pathlib.Path(f"/proc/{process.pid}/root/etc/resolv.conf")
            link.unlink()
            link.symlink_to(host.dir / "resolv.conf")
        provider.wait_used([host], "site")
        host.vipctl("expose", "site:8000", "--address=10.0.0.100/24", json=False)
        provider.master.run(["curl", "-fsS", "http://10.0.0.100:8000/"])
        assert "parse-resolv-conf" not in config.read_text()
        (host.dir / "resolv.conf").write_text("nameserver 10.0.0.1\n")
        wait_until(lambda: "parse-resolv-conf" in config.read_text(), "HAProxy gets the host's name servers")
