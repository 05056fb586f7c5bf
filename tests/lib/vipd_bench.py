# SPDX-License-Identifier: GPL-2.0-or-later
"""What the tests of the way from the master to the table have in common."""
import contextlib
import json
import pathlib
import re

import sanitizers
from cluster import VIPD, Process, UnixConnection, wait_until


APIS = ("state", "v1", "subscribe")
CHANGE = re.compile(r"table: \d+ VIPs, (\d+) backends \(")


class Bench:
    """One vipd without a kernel, that asks masters on loopback, and a place for files."""

    def __init__(self, directory):
        self.dir = pathlib.Path(directory)
        self.vipd = None

    def start(self, masters, **options):
        options = {"poll_interval": "300ms", "request_timeout": "2s", "log_level": "debug", **options}
        command = [VIPD, "--config=/dev/null", "--kernel=none", "--node-address=127.0.0.1", "--cni-dir=",
                   f"--masters={masters}", f"--socket={self.dir}/vipd.sock", f"--state-dir={self.dir}/state"]
        command += [f"--{k.replace('_', '-')}={v}" for k, v in options.items()]
        self.command = list(map(str, command))
        self.start_again()

    def start_again(self):
        self.vipd = Process("vipd", self.command, self.dir / "vipd.log")
        self.vipd.wait_listening(self.dir / "vipd.sock")

    def get(self, path):
        connection = UnixConnection(self.dir / "vipd.sock", 10)
        try:
            connection.request("GET", path)
            return json.load(connection.getresponse())
        finally:
            connection.close()

    def source(self):
        return self.get("/v1/status")["source"]

    def table(self):
        return self.get("/v1/status")["table"]

    def backends(self):
        """Of the one VIP; none before there is a table."""
        vips = self.get("/v1/vips")
        return sorted(f"{b['ip']}:{b['port']}" for v in vips if "error" not in vips for b in v["backend"])

    def weights(self):
        return sorted(b["weight"] for v in self.get("/v1/table") for b in v["backends"])

    def wait_same(self, master):
        wait_until(lambda: self.backends() == master.backends(), "the table is the master's")

    def log(self):
        return (self.dir / "vipd.log").read_text()

    def close(self):
        if self.vipd:
            sanitizers.stop_vipds([self.vipd.popen])
            self.vipd.kill()


class Watchers:
    """A vipd for each way to ask the same masters. It knows them by name, so a redirect leads to one that it does not list."""

    def __init__(self, mesos, stack, directory):
        self.mesos = mesos
        self.benches = []
        for api in APIS:
            (directory / api).mkdir()
            bench = stack.enter_context(contextlib.closing(Bench(directory / api)))
            masters = ",".join(f"http://{m}".replace("127.0.0.1", "localhost") for m in mesos.masters)
            bench.start(masters, mesos_api=api, http_listen="", dns_listen="")
            self.benches.append(bench)

    @contextlib.contextmanager
    def stopped(self):
        for bench in self.benches:
            bench.vipd.stop()
        yield
        for bench in self.benches:
            bench.start_again()

    def wait(self, condition, what, timeout=60):
        for api, bench in zip(APIS, self.benches):
            wait_until(lambda bench=bench: condition(bench), f"{what} ({api})", timeout)

    def wait_same(self):
        self.wait(lambda b: b.backends() == self.mesos.backends() and b.source()["ok"], "the table is the master's")
        self.marks = [len(b.log()) for b in self.benches]

    def check_kept(self, n):
        """Since the last wait_same() no table had fewer backends."""
        for api, bench, mark in zip(APIS, self.benches, self.marks):
            log = bench.log()[mark:]
            fewest = min([int(m[1]) for m in CHANGE.finditer(log)], default=n)
            assert min(fewest, len(bench.backends())) >= n, f"{api}: only {fewest} of {n} backends\n{log}"
