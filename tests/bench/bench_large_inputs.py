#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""The seconds of processor time that vipd needs for large inputs, beside the last release.

As root. Each input comes in two sizes, so a cost that grows with the square shows as 16 times the smaller one's."""
import contextlib
import http.server
import json
import os
import pathlib
import socketserver
import subprocess
import sys
import tempfile
import threading

import beside
import guest
from beside import LAST, PATIENCE, THIS

sys.path.insert(0, str(guest.REPO / "tests" / "lib"))
from cluster import wait_until  # noqa: E402
from vipd_bench import Bench  # noqa: E402

LISTS = {
    "quotes without a partner": (170000, lambda n: "contacts = " + "“a " * n),
    "quotes that close late": (100000, lambda n: "contacts = " + "“a " * n + "”" * n),
    "contacts": (80000, lambda n: "contacts = " + "10.0.0.1," * n),
    "masters": (80000, lambda n: "masters = " + "http://a," * n),
}


class Docker(socketserver.ThreadingUnixStreamServer):
    """Each container asks for a VIP of its own. There are no events."""
    daemon_threads = True
    request_queue_size = 100

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            path = self.path.removeprefix("/v1.41").partition("?")[0]
            with contextlib.suppress(ConnectionError):
                self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
                self.wfile.write(self.rfile.read() if path == "/events" else self.server.answers[path].encode())
            self.server.unasked.discard(path)

    def __init__(self, path, n):
        super().__init__(str(path), self.Handler)
        ids = [f"{i:012x}".ljust(64, "0") for i in range(n)]
        answers = {"/version": {"ApiVersion": "1.41"}, "/info": {}, "/containers/json": [
            {"Id": name, "Labels": {"vipd.vip": f"s{i}:80"},
             "Ports": [{"PrivatePort": 80, "PublicPort": 10000 + i, "Type": "tcp"}]} for i, name in enumerate(ids)]}
        for i, name in enumerate(ids):
            answers[f"/containers/{name}/json"] = {"Id": name, "Name": f"/c{i}", "State": {"Status": "running"}}
        self.answers = {path: json.dumps(answer) for path, answer in answers.items()}
        self.unasked = set(answers)
        threading.Thread(target=self.serve_forever, daemon=True).start()


def read_config(vipd, folder, text):
    (folder / "vipd.conf").write_text(text + "\n")
    process = subprocess.Popen([vipd, f"--config={folder}/vipd.conf", "--check-config"],
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    _, status, used = os.wait4(process.pid, 0)
    assert os.WIFEXITED(status), status
    return used.ru_utime + used.ru_stime


def read_containers(vipd, folder, n):
    """Until vipd has asked about every container, and has VIPs."""
    with Docker(folder / "docker.sock", n) as docker, contextlib.closing(Bench(folder)) as bench:
        bench.command = [vipd, "--config=/dev/null", "--kernel=none", "--node-address=10.0.0.1", "--http-listen=",
                         "--dns-listen=", f"--docker={docker.server_address}", f"--socket={folder}/vipd.sock",
                         f"--state-dir={folder}/state", f"--key-file={folder}/none", f"--offers-dir={folder}/offers"]
        bench.start_again()
        wait_until(lambda: not docker.unasked and bench.table()["vips"], "vipd has read all", 3 * PATIENCE, 0.1)
        docker.shutdown()
        return int(pathlib.Path(f"/proc/{bench.vipd.popen.pid}/schedstat").read_text().split()[0]) / 1e9


def compare(title, read, given):
    seconds = {}
    for contender in THIS, LAST:
        with tempfile.TemporaryDirectory() as folder:
            seconds[contender] = read(str(beside.vipd_of(contender)), pathlib.Path(folder), given)
    print(f"{title:36}{seconds[THIS]:10.3f}{seconds[LAST]:14.3f}{seconds[THIS] / seconds[LAST]:8.3f}")


def main():
    beside.enter()
    subprocess.run("ip link set lo up && ip address add 10.0.0.1/24 dev lo", shell=True, check=True)
    print(f"{'':36}{THIS:>10}{LAST:>14}{'ratio':>8}")
    for name, (most, write) in LISTS.items():
        for n in most // 4, most:
            compare(f"{n} {name}", read_config, write(n))
    for n in 500, 2000:
        compare(f"{n} containers", read_containers, n)


if __name__ == "__main__":
    main()
