# SPDX-License-Identifier: GPL-2.0-or-later
"""vipd logs in to DC/OS with a service account, and keeps a valid token for masters and Marathon."""
import contextlib
import json
import pathlib
import subprocess
import time

import pytest
from admin_router import LOGIN, AdminRouter, new_key
from cluster import VIPCTL, wait_until
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from test_feed import FeedBench, never_withdrawn, write_secret
from test_marathon import Marathon, app
from timing import unless_stalled

KEY = new_key()


def pem(key, form=PrivateFormat.PKCS8):
    return key.private_bytes(Encoding.PEM, form, NoEncryption()).decode()


class AccountBench(FeedBench):
    """A master with two tasks behind an Admin Router that knows the account `vipd`."""

    def __init__(self, directory):
        super().__init__(directory)
        self.file = self.dir / "account.json"
        self.mesos = self.master()
        self.mesos.deploy(2)
        self.router = AdminRouter(mesos=5050, marathon=8080)
        self.router.accounts["vipd"] = KEY.public_key()
        self.write_account()

    def write_account(self, **other):
        account = {"scheme": "RS256", "uid": "vipd", "private_key": pem(KEY), "login_endpoint": self.router.url + LOGIN}
        write_secret(self.dir / "new", json.dumps({**account, **other}))
        (self.dir / "new").rename(self.file)

    def run(self, **options):
        self.start(f"{self.router.url}/mesos", service_account_file=self.file, **{"poll_interval": "100ms", **options})

    def wait_error(self, words):
        wait_until(lambda: words in (self.source()["error"] or ""), f"the status says: {words}")

    def wait_polls(self, n):
        goal = self.source()["polls"] + n
        wait_until(lambda: self.source()["polls"] >= goal, f"{n} more polls")

    def doctor(self):
        command = [VIPCTL, f"--socket={self.dir}/vipd.sock", "doctor"]
        return subprocess.run(command, capture_output=True, text=True).stdout

    def close(self):
        super().close()
        self.router.close()


@pytest.fixture
def bench(tmp_path_factory):
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with contextlib.closing(AccountBench(tmp_path_factory.mktemp("account"))) as b:
        yield b


@pytest.mark.quick
def test_masters_and_marathon_get_the_token_and_nobody_sees_it(bench):
    marathon = Marathon(bench, 8080)
    bench.masters.append(marathon)
    marathon.set(apps=[app("/web", 10000)])
    bench.run(marathon=f"{bench.router.url}/marathon", mesos_api="subscribe")
    bench.wait_same(bench.mesos)
    wait_until(lambda: marathon.set()["requests"]["/v2/events"], "vipd has read the list, and follows the events")
    assert bench.router.served == {"mesos", "marathon"} and bench.router.n_refused == 0
    seen = bench.log() + json.dumps([bench.get("/v1/status"), bench.get("/v1/doctor")]) + bench.doctor() + \
        pathlib.Path(f"/proc/{bench.vipd.pid}/cmdline").read_text()
    for secret in [s.split(".")[2] for s in bench.router.secrets] + pem(KEY).splitlines()[1:-2]:
        assert secret not in seen


def test_the_token_is_renewed_before_it_ends(bench):
    bench.router.lifetime = 5
    bench.run()
    since = time.monotonic()
    wait_until(lambda: len(set(bench.mesos.do("shown")["shown"])) == 2, "the master sees a second token")
    with unless_stalled(since):
        assert (bench.router.n_logins, bench.router.n_refused, bench.source()["failures"]) == (2, 0, 0)


@pytest.mark.long
def test_a_renewal_that_hangs_delays_no_poll(bench):
    bench.router.lifetime = 12
    bench.run(request_timeout="1s")
    bench.wait_same(bench.mesos)
    since = time.monotonic()
    bench.router.answer = "hang"
    wait_until(lambda: bench.router.n_logins == 2, "vipd logs in after half of the time", timeout=20)
    bench.router.answer = None
    wait_until(lambda: len(set(bench.mesos.do("shown")["shown"])) == 2, "the master sees a second token")
    assert "using the old token" in bench.log()
    with unless_stalled(since):
        assert (bench.router.n_refused, bench.source()["failures"]) == (0, 0)


def test_a_refused_token_is_replaced_and_the_vips_stay(bench):
    bench.run()
    bench.wait_same(bench.mesos)
    bench.wait_polls(11)
    assert bench.router.n_logins == 1
    bench.router.key = new_key()
    wait_until(lambda: bench.router.n_tokens == 2, "vipd logs in again")
    bench.wait_polls(2)
    assert (bench.router.n_refused, bench.source()["failures"]) == (1, 0)
    since = time.monotonic()
    del bench.router.accounts["vipd"]
    bench.wait_error("check the service account's uid and key")
    assert "login_endpoint" in bench.doctor()
    bench.wait_polls(10)
    with unless_stalled(since):
        assert bench.router.n_logins < 8, "it pauses between logins"
    never_withdrawn(bench, 2)


def test_bad_accounts_and_answers_are_named(bench):
    bench.file.chmod(0o644)
    bench.run()
    bench.wait_error("account.json: others may read")
    write_secret(bench.dir / "new", pem(KEY))
    (bench.dir / "new").rename(bench.file)
    bench.wait_error("account.json: is not a JSON object")
    for other, words in [({"uid": 5}, '"uid" must'), ({"scheme": "HS256"}, '"scheme" must'),
                         ({"private_key": pem(ec.generate_private_key(ec.SECP256R1()))}, '"private_key" must'),
                         ({"login_endpoint": "file:///dev/null"}, '"login_endpoint" must'),
                         ({"more": "x" * 20000}, "account.json: is too long"),
                         ({"private_key": pem(new_key())}, "HTTP status 401")]:
        bench.write_account(**other)
        bench.wait_error(words)
    for i, (answer, words) in enumerate([
            ((200, '{"token": "a\\r\\nHost: b"}', {}), "the answer has no token"),
            ((200, "x" * 100000, {}), "the answer is too long"),
            ((200, "[]", {}), "the answer has no token"),
            ((307, "", {"Location": f"http://{bench.mesos.address}/state"}), "HTTP status 307: the server redirects")]):
        bench.router.answer = answer
        bench.write_account(change=i)
        bench.wait_error(words)
    assert bench.mesos.do("shown")["shown"] == []
    bench.router.answer = None
    bench.write_account(private_key=pem(KEY, PrivateFormat.TraditionalOpenSSL))
    bench.wait_same(bench.mesos)


def test_the_token_does_not_follow_a_redirect_to_a_stranger(bench):
    stranger = bench.master(5051)
    stranger.deploy(1)
    bench.mesos.do("leader", leader=stranger.address)
    bench.run()
    bench.wait_same(stranger)
    assert set(stranger.do("shown")["shown"]) == {None}
