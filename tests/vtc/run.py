#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs a case of varnishtest, as HAProxy's developers do: X.vtc has the clients and servers, and X.json the pool of which
vipctl makes HAProxy's configuration. In a network namespace of its own, so that all ports are free.

usage: run.py VIPCTL FILE.vtc"""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile


def skip(why):
    print("skipped:", why)
    sys.exit(77)


def make_certificate(file):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                    "-subj", "/CN=test", "-keyout", file, "-out", f"{file}.crt"], check=True, capture_output=True)
    with open(file, "a") as out:
        out.write(pathlib.Path(f"{file}.crt").read_text())


def main():
    vipctl, case = sys.argv[1], pathlib.Path(sys.argv[2])
    for program in ("varnishtest", "haproxy", "openssl", "curl"):
        if not shutil.which(program):
            skip(f"no {program}: run tools/deps test")
    if subprocess.run(["unshare", "--net", "true"], capture_output=True).returncode:
        skip("no network namespaces here; they need root, and in a container --privileged")
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        os.mkdir(f"{folder}/hops")
        make_certificate(f"{folder}/autocert.pem")
        pool = subprocess.run([vipctl, "pool", "check", case.with_suffix(".json")], check=True, capture_output=True, text=True)
        config = pathlib.Path(folder, "haproxy.cfg")
        config.write_text(pool.stdout.replace("/var/lib/vipd-ingress", folder))
        command = ["varnishtest", "-D", f"config={config}", case]
        sys.exit(subprocess.run(["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", *command]).returncode)


main()
