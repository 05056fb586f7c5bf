# SPDX-License-Identifier: GPL-2.0-or-later
"""After a year in which hosts, services and sites come and go, a cluster is like a new one of its size."""
import datetime
import time

import pytest
from cluster import wait_until
from provider import DAY, HOUR, Provider
from sites import Signer

WORKERS = 3
# How much more than a new cluster the old one may have: a factor, and then an amount. Threads and buffers take some
# megabytes at their first use, so a leak shows better in the second half of the year.
ALLOWED = {"members": (1, 0), "documents": (1, 8), "memory in kB": (1, 4500), "descriptors": (1, 3),
           "bytes a second": (1.6, 0)}


class Shop:
    """A public host whose vipd runs all year, a second host that is only rebuilt, and workers."""

    def __init__(self, provider, rng):
        self.provider, self.rng = provider, rng
        self.public = provider.add(ingress_public="yes")
        certificate = Signer().issue("*.example.com", until=datetime.timedelta(days=1000))
        (self.public.dir / "secrets/wild.pem").write_text("".join(certificate))
        self.second = provider.add()
        self.workers = [provider.add() for _ in range(WORKERS)]
        self.shelved = []  # workers that are off, and will return
        self.n_sites = 0
        self.replace_site()

    def take_worker(self):
        return self.workers.pop(self.rng.randrange(len(self.workers)))

    def replace_worker(self, goodbye):
        """The new one has a service of its own, too."""
        old = self.take_worker()
        self.workers.append(self.provider.add())
        self.workers[-1].offer(f"job{len(self.provider.nodes)}")
        old.shut_down() if goodbye else old.power_off()
        self.provider.wait_view(old, "down")
        return old

    def delete_with_goodbye(self):
        self.replace_worker(goodbye=True)

    def delete_without_goodbye(self):
        """A stranger's machine gets the address."""
        old = self.replace_worker(goodbye=False)
        self.provider.skip(HOUR)
        self.provider.wait_view(old, "left")
        self.provider.rent(old.number).power_on()

    def scale_out_and_in(self):
        extra = self.provider.add(leave_on_shutdown="yes")
        extra.shut_down()
        self.provider.wait_view(extra, None)

    def rebuild(self):
        self.second.power_off()
        self.second = self.provider.add(self.second.number)
        # The old id's absence must begin before the clocks jump, or the jump does not count for it.
        address = self.second.address
        wait_until(lambda: all([m["status"] for m in h.members() if m["address"] == address].count("up") == 1
                               for h in self.provider.running), "all have missed the old id")

    def shelve_or_return(self):
        if not self.shelved:
            self.shelved.append(self.replace_worker(goodbye=self.rng.random() < 0.5))
            return
        surplus = self.take_worker()
        self.workers.append(self.shelved.pop())
        self.workers[-1].boot()
        self.provider.wait_members(self.provider.running)
        surplus.power_off()
        self.provider.wait_view(surplus, "down")

    def replace_site(self):
        self.n_sites += 1
        self.provider.wait_used(self.provider.running)
        commands = [f"expose web:8080 --https shop{self.n_sites}.example.com --certificate=wild.pem"]
        commands += [f"unexpose shop{self.n_sites - 1}.example.com"] * (self.n_sites > 1)
        for command in commands:
            done = self.public.vipctl(*command.split(), json=False)
            assert done.returncode == 0, done.stdout + done.stderr

    def assert_works(self):
        self.provider.wait_used(self.provider.running)
        site = f"shop{self.n_sites}.example.com"
        visit = f"curl -fsSk -m 5 --resolve {site}:443:{self.public.address} https://{site}/"
        answer = wait_until(lambda: self.provider.master.run(visit).stdout, "the site answers")
        assert answer.split(" host ")[1].split()[0] in [host.name for host in self.provider.running]

    def live(self, days):
        """Each event happens once, hours apart. Then the rest of these days passes."""
        end = self.provider.skipped + days * DAY
        events = [self.delete_with_goodbye, self.delete_without_goodbye, self.scale_out_and_in, self.rebuild,
                  self.shelve_or_return, self.replace_site]
        for event in self.rng.sample(events, len(events)):
            print(f"day {self.provider.skipped // DAY}: {event.__name__}")
            event()
            self.assert_works()
            self.provider.skip(self.rng.randrange(1, 20) * HOUR)
        self.provider.skip(DAY)
        wait_until(lambda: all(len(h.members()) == WORKERS + 2 for h in self.provider.running), "the rest are gone")
        self.assert_works()
        self.provider.skip(end - self.provider.skipped)
        self.provider.wait_clean()

    def measure(self, seconds):
        """What the public host holds, and what an idle host sends on average. Of three samples the least counts."""
        hosts, samples = self.provider.running, []
        self.provider.wait_clean()
        for _ in range(3):
            began, before = time.monotonic(), sum(host.bytes_sent() for host in hosts)
            time.sleep(seconds)
            sent = (sum(host.bytes_sent() for host in hosts) - before) / (time.monotonic() - began)
            samples.append({**self.public.holdings(), "bytes a second": round(sent / len(hosts))})
        return {what: min(sample[what] for sample in samples) for what in ALLOWED}


@pytest.mark.parametrize("periods, seconds", [(2, 2), pytest.param(12, 15, marks=pytest.mark.long)],
                         ids=["short", "monthly"])
def test_a_year_leaves_nothing_behind(rng, periods, seconds):
    with Provider() as provider:
        shop = Shop(provider, rng)
        new = shop.measure(seconds)
        memory = []
        for _ in range(periods):
            shop.live(366 // periods + 1)
            memory.append(shop.public.holdings()["memory in kB"])
        old = shop.measure(seconds)
    print(f"new: {new}\nafter {provider.skipped // DAY} days and {len(provider.nodes)} machines: {old}")
    print(f"memory after each period: {memory}")
    if periods > 2:
        assert memory[-1] <= 1.1 * memory[periods // 2 - 1], memory
    for what, (factor, more) in ALLOWED.items():
        assert old[what] <= new[what] * factor + more, (what, new, old)
