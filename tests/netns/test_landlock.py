# SPDX-License-Identifier: GPL-2.0-or-later
"""What `haproxy -c` can read. apply_pools.c runs it as vipd does, but without the refusal of words before it."""
import ctypes
import json
import os
import pathlib
import shutil
import subprocess
import tempfile

import pytest
from cluster import BUILD
from pool_files import document, server, write
from sites import Signer

CREATE_RULESET, ASK_VERSION = 444, 1
pytestmark = pytest.mark.skipif(
    ctypes.CDLL(None, use_errno=True).syscall(CREATE_RULESET, None, ctypes.c_size_t(0), ASK_VERSION) < 0,
    reason=f"this kernel has no Landlock: {os.strerror(ctypes.get_errno())}")


@pytest.fixture
def folder():
    """Its folder `ingress` is HAProxy's, and has the secrets, too."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        os.mkdir(f"{name}/ingress")
        yield pathlib.Path(name)


def ask(folder, commands="check {}\n", **parts):
    file = write(folder / "pool.json", json.dumps(document(**parts)))
    return subprocess.run(["unshare", "--net", BUILD / "tests/netns/apply-pools", folder / "ingress"], cwd="/",
                          input=commands.format(file), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          check=True).stdout


@pytest.mark.quick
@pytest.mark.parametrize("commands", ["check {}\n", "pool {}\napply now\n"], ids=["alone", "together"])
def test_landlock_alone_keeps_a_private_file_out(folder, commands):
    """HAProxy quotes a line that is no address. Words that name the file's folders open nothing."""
    file = write(folder / "key", mode=0o644)
    frontend = {"miscStrs": [f"acl b path / {folder}", f"acl a src -f {file}"]}
    assert "marker" in ask(folder, commands, frontend=frontend)
    file.chmod(0o600)
    said = ask(folder, commands, frontend=frontend)
    assert "marker" not in said and "failed to open pattern file" in said


def test_secrets_and_the_systems_files_stay_open(folder):
    (folder / "ingress/all").mkdir()
    for name in "one.pem", "all/other.pem":
        for ending, text in zip(("", ".key"), Signer().issue("example.com")):
            link = folder / f"ingress/{name}{ending}"
            link.symlink_to(write(folder / link.name, text))
    frontend = {"protocol": "HTTPS", "certificates": ["$SECRETS/one.pem", "$SECRETS/all"]}
    backend = {**server(miscStr="ssl ca-file @system-ca")["backend"], "miscStrs": ["server named localhost:1"]}
    assert ask(folder, frontend=frontend, backend=backend) == "valid\n"


@pytest.mark.parametrize("loader", ["/bin/sh", "{}/sh"], ids=["library", "loader"])
def test_a_haproxy_that_needs_other_files_still_checks(folder, monkeypatch, loader):
    shutil.copy("/bin/sh", folder / "sh")
    write(folder / "library", f'exec {shutil.which("haproxy")} "$@"\n')
    write(folder / "haproxy", f"#!{loader.format(folder)}\n. {folder}/library\n", 0o755)
    (folder / "unshare").symlink_to(shutil.which("unshare"))
    monkeypatch.setenv("PATH", str(folder))  # The search would go on to the system's HAProxy.
    said = ask(folder)
    assert "without Landlock" in said and said.endswith("\nvalid\n")


def test_a_haproxy_that_dies_refuses_the_pool(folder, monkeypatch):
    write(folder / "haproxy", "#!/bin/sh\necho last words >&2\nkill -KILL $$\n", 0o755)
    monkeypatch.setenv("PATH", str(folder), prepend=os.pathsep)
    said = ask(folder)
    assert "last words" in said and "cannot start" not in said
