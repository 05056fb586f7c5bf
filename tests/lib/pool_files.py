# SPDX-License-Identifier: GPL-2.0-or-later
"""Minimal pools to put raw HAProxy values into, and the files that such values name."""


def write(path, text="marker\n", mode=0o600):
    path.write_text(text)
    path.chmod(mode)
    return path


def document(name="lb", port=80, frontend=None, backend=None):
    return {"name": name, "haproxy": {"frontends": [{"bindPort": port, **(frontend or {})}],
                                      "backends": [{"name": "web", **(backend or {})}]}}


def server(**more):
    return {"backend": {"services": [{"endpoint": {"type": "ADDRESS", "address": "127.0.0.1", "port": 1, **more}}]}}
