# SPDX-License-Identifier: GPL-2.0-or-later
"""Files as people save them, given to the programs. The unit tests text, service, config and keys have each form."""
import pathlib
import subprocess

import pytest
from cluster import VIPCTL, VIPD, wait_until
from services import REDIS, Services

GOLDEN = pathlib.Path(__file__).parents[1] / "golden"
TOO_LARGE = b"#" * (1 << 20) + b"\n"


def run(*command):
    return subprocess.run([str(word) for word in command], text=True, capture_output=True)


def vips(node):
    return {v["vip"].removesuffix(".vip.internal:6379") for v in node.ask("/v1/table") or []}


@pytest.mark.quick
@pytest.mark.overlay(nodes=1)
def test_links_are_followed_and_skipped_files_are_mentioned_once(overlay):
    services, node = Services(overlay), overlay.nodes[0]
    folder = node.dir / "services"
    for name in ("one", "two"):
        (node.dir / name).mkdir()
        (node.dir / name / "app.conf").write_text(REDIS.replace("redis", name))
    (node.dir / "current").symlink_to("one")
    (folder / "web.conf.txt").write_text(REDIS)
    services.start()
    wait_until(lambda: node.ask("/v1/status"), "vipd answers")

    (folder / "app.conf").symlink_to("../current/app.conf")
    wait_until(lambda: vips(node) == {"one"}, "the new link is read")
    (node.dir / "one" / "app.conf").write_bytes(b"\xef\xbb\xbf[one]\rvip = edited.vip.internal:6379\r")
    wait_until(lambda: vips(node) == {"edited"}, "the edited target is read")
    (node.dir / "next").symlink_to("two")
    (node.dir / "next").rename(node.dir / "current")
    wait_until(lambda: vips(node) == {"two"}, "the other target is read")

    services.write(node, "", "app")
    wait_until(lambda: vips(node) == set(), "the service is withdrawn")
    assert node.log.read_text().count("web.conf.txt: skipped, because its name does not end with .conf") == 1


@pytest.mark.overlay(nodes=1)
def test_a_file_that_is_no_longer_text_keeps_its_services(overlay):
    services, node = Services(overlay), overlay.nodes[0]
    services.write(node, REDIS)
    services.start()
    services.wait([node])
    for content, cause in ((REDIS.encode("utf-16"), "UTF-16"), (TOO_LARGE, "more than 1048576 bytes")):
        (node.dir / "new").write_bytes(content)
        (node.dir / "new").rename(node.dir / "services" / "redis.conf")
        wait_until(lambda cause=cause: cause in run(VIPCTL, f"--socket={node.socket}", "status").stdout, cause)
        assert vips(node) == {"redis"}


def test_check_config_mentions_what_it_skips(tmp_path):
    (tmp_path / ".web.conf").write_text(REDIS)
    (tmp_path / ".web.conf.swp").write_text(REDIS)
    done = run(VIPD, "--config=/dev/null", f"--services-dir={tmp_path}", "--offers-dir=", "--check-config")
    assert (done.returncode, done.stderr) == (0, f"{tmp_path}/.web.conf: skipped, because its name begins with a dot\n")


def test_offer_takes_what_a_file_takes(tmp_path):
    where = f"--dir={tmp_path}"
    assert run(VIPCTL, "offer", "a:53", "--protocol=UDP", "--check=http://localhost:53/up", where).returncode == 0
    assert run(VIPCTL, "withdraw", "a:53", "--protocol=udp", where, f"--socket={tmp_path}/none").returncode == 0
    assert not list(tmp_path.iterdir())


def readers(path):
    """For each kind of file: its text, and a command that reads it and prints what it has understood."""
    return {
        "vipd.conf": ("[vipd]\ncontacts = 10.0.0.1\n", [VIPD, f"--config={path}", "--check-config"]),
        "pool": ((GOLDEN / "pools" / "routes.json").read_text(), [VIPCTL, "--json", "pool", "check", path]),
        "tasks": ((GOLDEN / "mesos" / "names.json").read_text(), [VIPCTL, "table", f"--state={path}"]),
    }


@pytest.mark.parametrize("kind", ["vipd.conf", "pool", "tasks"])
def test_all_files_can_be_saved_alike(tmp_path, kind):
    path = tmp_path / "file"
    text, command = readers(path)[kind]

    def read(content):
        path.write_bytes(content)
        done = run(*command)
        return done.returncode, done.stdout, done.stderr

    clean = read(text.encode())
    assert clean[0] == 0 and clean[1]
    assert read(text.replace("\n", "\r\n").encode("utf-8-sig")) == clean
    assert read(text.replace("\n", "\r").encode()) == clean
    for encoding in ("utf-16", "utf-16-be"):
        status, _, said = read(text.encode(encoding))
        assert status != 0 and f"{path}: the file is UTF-16; save it as UTF-8" in said
    if kind != "tasks":
        status, _, said = read(4 * TOO_LARGE)
        assert status != 0 and f"{path}: the file has more than" in said


@pytest.mark.overlay(nodes=1)
def test_the_daemon_reads_its_key_and_tasks_with_a_byte_order_mark(overlay):
    node = overlay.nodes[0]
    key, tasks = node.dir / "marked-key", node.dir / "marked.json"
    key.touch(0o600)
    key.write_text(run(VIPCTL, "keygen").stdout, "utf-8-sig")
    tasks.write_text((GOLDEN / "mesos" / "names.json").read_text(), "utf-8-sig")
    node.start(key_file=key, source=f"file:{tasks}")
    wait_until(lambda: vips(node), "the tasks are read")
    assert node.ask("/v1/status")["overlay"]["on"]
    doctor = run("nsenter", f"--net=/run/netns/{node.netns}", VIPCTL, f"--socket={node.socket}", "doctor")
    assert f"{key} holds 1 key" in " ".join(doctor.stdout.split())
