# SPDX-License-Identifier: GPL-2.0-or-later
"""When the demo fails, it says whether the machine was busy. Its helpers are replaced here."""
import os
import pathlib
import subprocess
import sys
import tempfile

DEMO = pathlib.Path(sys.argv[1])


def run(status, n_processors):
    """The output of the demo whose story ends with this status on a machine with so many processors."""
    with tempfile.TemporaryDirectory() as d:
        folder = pathlib.Path(d)
        for name, script in (("tools/demo", DEMO.read_text()), ("tools/deps", "#!/bin/sh\n"),
                             ("tools/guest", f'#!/bin/sh\ncase "$*" in *demo-story*) exit {status} ;; esac\n'),
                             ("bin/ninja", "#!/bin/sh\n"), ("bin/nproc", f"#!/bin/sh\necho {n_processors}\n"),
                             ("tools/progress.sh", DEMO.with_name("progress.sh").read_text()),
                             ("build/build.ninja", "")):
            path = folder / name
            path.parent.mkdir(exist_ok=True)
            path.write_text(script)
            path.chmod(0o755)
        done = subprocess.run([folder / "tools/demo", "--check"], env=dict(os.environ, PATH=f"{folder}/bin:/usr/bin:/bin"),
                              capture_output=True, text=True)
        assert done.returncode == status, done
        return done.stdout


def main():
    assert "processors" not in run(0, 0)
    idle, busy = run(1, 100000), run(1, 0)
    assert "failed" in idle and "busy" not in idle, idle
    assert "This machine is busy (load " in busy and ", 0 processors)" in busy, busy


main()
