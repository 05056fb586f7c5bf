# SPDX-License-Identifier: GPL-2.0-or-later
"""What tests/releases/record has saved of each release."""
import json
import os
import pathlib
import re
import shutil
import struct
import tempfile
import time

from cluster import REPO

RECORDS = REPO / "tests" / "releases"
RELEASES = sorted(folder for folder in RECORDS.iterdir() if (folder / "state").is_dir())
# Only the record of the last release says what it offered.
[LAST] = (file.parent for file in RECORDS.glob("*/offers.txt"))
# Those that tests/releases/record-kernel has run, too. They store format 4.
WITH_KERNEL = [release for release in RELEASES if (release / "kernel").exists()]
# Those that store format 5. Their folder `crash` has the state of a vipd that was killed.
WITH_CRASH = [release for release in RELEASES if (release / "crash").exists()]
# Those that store format 6. Their folder `tasks` has the boots in which a node first saw its tasks.
WITH_TASKS = [release for release in RELEASES if (release / "tasks").exists()]
# Those that store positions of databases. They have the folders `database`, `instances` and `peers`.
WITH_POSITIONS = [release for release in RELEASES if (release / "database").exists()]
# The vipd of the last release, which tests/lib/build_old has built.
LAST_VIPD = os.environ.get("VIPD_OLD")

NO_BOOT = "0" * 32
# vipd remembers an offer with the path of its file. After offers.offer_from(), this path is the same in every run.
OFFERS_DIR = "/proc/self/cwd/offers"
# The memories of services, tasks and ports. They have a boot id.
MEMORIES = "own-services", "known-services", "own-tasks", "closed-ports"
# These have a checksum in their first line.
WITH_CHECKSUM = *MEMORIES, "gone-names"
# The times in each file after which vipd drops something by design, in seconds since 1970.
EXPIRING = {"known-services": r"^(boot \w+ |node \w+ \d+ \d+ )(\d{10})\b",
            "documents": r"^(\w{16} \w+ \d+ |)(\d{10})\b", "acme/holds": r"^(\w+ )(\d{10})\b",
            "gone-names": r"^()(\d{10})\b"}


def boot_id():
    return pathlib.Path("/proc/sys/kernel/random/boot_id").read_text().strip().replace("-", "")


def checksum(text):
    """FNV-1a."""
    value = 0xcbf29ce484222325
    for byte in text.encode("latin-1"):
        value = (value ^ byte) * 0x100000001b3 % 2**64
    return f"{value:016x}"


def stamp(file):
    """The number by which vipd knows a unit's offer, in OFFERS_DIR. A copy has another one."""
    status = file.stat()
    facts = struct.pack("3Q", status.st_ino, *divmod(status.st_mtime_ns, 10**9))
    return checksum(f"{OFFERS_DIR}/{file.name}" + facts.decode("latin-1"))


def document_checksums(text):
    """Of the entries in the file `documents`. Since 0.3.0 the file's end lists them."""
    rest = text.removeprefix("\n")
    while found := re.match(r"(\S+ \d+) (\d+)\n", rest):
        end = found.end() + int(found[2])
        yield checksum(found[1] + rest[found.end():end])
        rest = rest[end + 1:]


def substitute_changes(file, before, after, pattern, replacement):
    """In the blocks of a file of changes. Their checksums continue a content that was `before`, and is `after` now."""
    rest, blocks = file.read_bytes().decode("latin-1"), ""
    while rest:
        head, _, rest = rest.partition("\n")
        length = int(head.split()[1], 16)
        block, rest = rest[:length], rest[length:]
        before += block
        assert head.startswith(checksum(before)), f"{file} is damaged"
        block = re.sub(pattern, replacement, block, flags=re.M)
        after += block
        blocks += f"{checksum(after)} {len(block):08x}\n{block}"
    file.write_bytes(blocks.encode("latin-1"))


def substitute(file, pattern, replacement):
    """As re.sub() for each line. What has a checksum must have the right one before, and has it afterwards."""
    head, _, text = file.read_bytes().decode("latin-1").partition("\n")
    if file.name in WITH_CHECKSUM:
        assert head.endswith(checksum(text)), f"{file} is damaged"
        before, text = text, re.sub(pattern, replacement, text, flags=re.M)
        if (changes := file.with_suffix(".changes")).exists():
            substitute_changes(changes, before, text, pattern, replacement)
        text = f"{head[:-16]}{checksum(text)}\n{text}"
    elif file.name == "documents" and "\nchecksums\n" in text:
        before, text = list(document_checksums(text)), re.sub(pattern, replacement, text, flags=re.M)
        for old, new in zip(before, list(document_checksums(text)), strict=True):
            assert old in text, f"{file} is damaged"
            text = text.replace(old, new)
        text = f"{head}\n{text}"
    else:
        text = re.sub(pattern, replacement, f"{head}\n{text}", flags=re.M)
    file.write_bytes(text.encode("latin-1"))


def services(node):
    """What the node's table has of services, without what changes with time."""
    keys = "address", "port", "agent", "task", "options", "origin", "health", "weight"
    return {f"{v['protocol']} {v['vip']} {v['address']}": [{key: b[key] for key in keys} for b in v["backends"]]
            for v in node.api("/v1/table") if ".vip.internal:" in v["vip"]}


def shown(release):
    """What the release's vipd said about the state that it stored."""
    return json.loads((release / "shown.json").read_text())


def restore(release, cluster):
    """Copies the state of the master's node, as if its vipd had just stopped. Returns vipd's options for it."""
    copy = pathlib.Path(tempfile.mkdtemp(dir=cluster.dir))
    # The files get the time of now: vipd ignores an old table.
    shutil.copytree(release, copy, copy_function=shutil.copyfile, dirs_exist_ok=True)
    if "time" in shown(release):
        passed = int(time.time()) - shown(release)["time"]
        for file in list((copy / "state").rglob("*")):
            name = str(file.relative_to(copy / "state"))
            if name in EXPIRING:
                substitute(file, EXPIRING[name], lambda found: f"{found[1]}{int(found[2]) + passed}")
            if name in MEMORIES:
                substitute(file, NO_BOOT, boot_id())
    return {"state_dir": copy / "state", "ingress_dir": copy / "ingress"}
