# SPDX-License-Identifier: GPL-2.0-or-later
"""What scenarios do differently if the programs in $VIPD_BUILD have a sanitizer."""
import atexit
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile

# Seconds for vipd to stop, and to look for leaks.
STOP_TIME = 60
# A program that a scenario kills during the search for leaks can leave a file with only such lines, or an empty one.
NO_FINDING = re.compile(r"(==\S+==Unable to get registers from thread \d+\.\n)*")


def _of_build():
    """Meson's option b_sanitize, such as "address,undefined"."""
    build = pathlib.Path(os.environ.get("VIPD_BUILD", pathlib.Path(__file__).resolve().parents[2] / "build"))
    with contextlib.suppress(FileNotFoundError):
        options = json.loads((build / "meson-info/intro-buildoptions.json").read_text())
        return next(option["value"] for option in options if option["name"] == "b_sanitize")
    return "none"


NAMES = _of_build()
ACTIVE = bool(NAMES) and "none" not in NAMES
_folder = None
_hangs = []


def collect_reports():
    """Has the programs write their reports to files, since many scenarios ignore standard error and the exit status."""
    global _folder
    _folder = pathlib.Path(tempfile.mkdtemp(prefix="vipd-reports-"))
    _folder.chmod(0o1777)  # some programs run as another user
    atexit.register(shutil.rmtree, _folder)
    common = f"log_path={_folder}/report:log_exe_name=1"
    os.environ.update(ASAN_OPTIONS=common, UBSAN_OPTIONS=f"{common}:print_stacktrace=1",
                      TSAN_OPTIONS=f"{common}:atexit_sleep_ms=0")


def take_reports():
    """The texts of all that are new."""
    found, _hangs[:] = list(_hangs), []
    for file in sorted(_folder.iterdir()) if _folder else ():
        text = file.read_text(errors="replace")
        if not NO_FINDING.fullmatch(text):
            found.append(f"a sanitizer has written {file.name}\n{text}")
            file.unlink()
    return found


def stop_vipds(processes):
    """Call it before you kill these instances of Popen: only a vipd that ends by itself is checked for leaks."""
    vipds = [p for p in processes
             if ACTIVE and p.poll() is None and pathlib.Path(f"/proc/{p.pid}/comm").read_text() == "vipd\n"]
    for vipd in vipds:
        vipd.send_signal(signal.SIGCONT)
        vipd.terminate()
    for vipd in vipds:
        try:
            vipd.wait(STOP_TIME)
        except subprocess.TimeoutExpired:
            _hangs.append(f"vipd has not ended within {STOP_TIME} s of SIGTERM")
