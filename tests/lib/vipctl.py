# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs vipctl with the socket of a node of an Overlay or a Cluster."""
import subprocess

from cluster import VIPCTL


def vipctl(node, *words, before=(), status=None, **more):
    """Runs vipctl in the test's own network namespace, and returns the CompletedProcess.

    `before` is a command that starts vipctl. The exit status must be `status`, if that is given. `more` goes to
    subprocess.run()."""
    done = subprocess.run([*before, VIPCTL, f"--socket={node.socket}", *words], text=True, capture_output=True, **more)
    assert status is None or done.returncode == status, done
    return done


def vipctl_on(node, *words, before=(), **more):
    """Like vipctl(), but in the node's network namespace."""
    return vipctl(node, *words, before=["nsenter", f"--net=/run/netns/{node.netns}", *before], **more)


def one_line(done):
    """Joins stdout and stderr of a CompletedProcess into one line, so that wrapping does not matter."""
    return " ".join((done.stdout + done.stderr).split())


def stdout_line(done):
    """Like one_line(), but without stderr."""
    return " ".join(done.stdout.split())


def text_on(node, *words):
    """Returns all that vipctl prints in the node's network namespace, in one line."""
    return one_line(vipctl_on(node, *words))
