#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""vipctl pool check on the documents in pools/: X.json must give X.cfg, byte for byte, and HAProxy must accept it.
A document with its defaults must give the same. vipctl pool diff on two of them.

usage: run_pools.py VIPCTL [--write]   (--write: take what is printed now; then read the diff)"""

import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent / "pools"


def run(*command, text=None):
    return subprocess.run(command, input=text, capture_output=True, text=True)


def haproxy_error(config, folder):
    """What HAProxy says against it; certificates are in `folder`."""
    for path in ("/etc/vipd/secrets/", "/var/lib/vipd-ingress/"):
        config = config.replace(f"'{path}", f"'{folder}/")
    file = folder / "haproxy.cfg"
    file.write_text(config)
    result = run("haproxy", "-c", "-f", file)
    # A machine without a network, such as a package builder, has no route to the name server.
    warned = any("[WARNING]" in line and "can't connect socket for nameserver" not in line
                 for line in result.stderr.splitlines())
    return result.stderr if result.returncode or warned else None


def make_certificates(folder):
    pem = folder / "autocert.pem"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                    "-subj", "/CN=test", "-keyout", folder / "key", "-out", folder / "certificate"],
                   check=True, capture_output=True)
    pem.write_text((folder / "certificate").read_text() + (folder / "key").read_text())
    shutil.copy(pem, folder / "example.com.pem")


def check(vipctl, path, write, folder):
    expected = path.with_suffix(".cfg")
    result = run(vipctl, "pool", "check", path)
    if result.returncode != 0:
        return result.stderr
    if write:
        expected.write_text(result.stdout)
    want = expected.read_text()
    if not os.access("/etc/resolv.conf", os.R_OK):
        want = want.replace("\tparse-resolv-conf\n", "")
    if result.stdout != want:
        return f"have {result.stdout}want {want}"
    full = run(vipctl, "pool", "check", "--json", path).stdout
    if run(vipctl, "pool", "check", "-", text=full).stdout != result.stdout:
        return f"with its defaults it gives another configuration: {full}"
    return haproxy_error(result.stdout, folder) if shutil.which("haproxy") else None


def check_diff(vipctl, folder):
    """Another application behind the same ports changes only what is in HAProxy's slots."""
    old, new = HERE / "internal-lb.json", folder / "new.json"
    new.write_text(old.read_text().replace("/my-app", "/my-app-green"))
    result = run(vipctl, "pool", "diff", old, new)
    want = ('haproxy.backends[0].services[0].marathon.serviceID: "/my-app" becomes "/my-app-green"\n'
            "HAProxy does not have to reload.\n")
    if (result.returncode, result.stdout) != (1, want):
        return f"have {result.stdout}want {want}"
    same = run(vipctl, "pool", "diff", old, old)
    return same.stdout if same.returncode or same.stdout else None


def check_endpoints(vipctl, folder):
    """Instances are as other nodes describe them, who may say anything."""
    instances = [{"state": 1, "address": [], "ports": ports} for ports in (None, 1, "x", [80], {"web": []})]
    answer = json.dumps([{"name": "lb", "document": {}, "instances": instances + [
        {"address": "10.0.0.1", "external": "-", "ports": {"stats": 9090}}]}])
    path = str(folder / "vipd.sock")
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(path)
        server.listen()
        client = subprocess.Popen([vipctl, f"--socket={path}", "pool", "endpoints", "lb"], stdout=subprocess.PIPE, text=True)
        connection = server.accept()[0]
        server.close()  # else vipctl would wait for the hosts' names
        connection.recv(10000)
        connection.sendall(f"HTTP/1.1 200 OK\r\nContent-Length: {len(answer)}\r\n\r\n{answer}".encode())
        out = client.communicate()[0]
        connection.close()
    last = out.splitlines()[-1].split() if out else None
    return None if (client.returncode, last) == (0, ["stats", "9090", "10.0.0.1", "-"]) else f"{client.returncode}: {out}"


def main():
    vipctl, write, failed = sys.argv[1], "--write" in sys.argv, False
    with tempfile.TemporaryDirectory() as folder:
        make_certificates(pathlib.Path(folder))
        checks = [(p.name, check(vipctl, p, write, pathlib.Path(folder))) for p in sorted(HERE.glob("*.json"))]
        checks.append(("diff", check_diff(vipctl, pathlib.Path(folder))))
        checks.append(("endpoints", check_endpoints(vipctl, pathlib.Path(folder))))
        for name, error in checks:
            print(f"{'not ok' if error else 'ok'} - {name}")
            if error:
                print(error)
                failed = True
    if not failed and not shutil.which("haproxy"):
        print("skipped: no haproxy, so it has not checked the configurations: run tools/deps demo")
        sys.exit(77)
    sys.exit(failed)


main()
