# SPDX-License-Identifier: GPL-2.0-or-later
"""The week itself. test_week.py runs it in a guest, and explains its variables."""
import collections
import concurrent.futures
import itertools
import json
import os
import pathlib
import random
import time

import busy_events
import events
import mesos_events
from excuses import DATAGRAMS, EXCUSES, OUTSIDE
from mesos_world import MesosWorld
from vms import Network
from world import World, more_interfaces

VARIANTS = {"files": (World, events, busy_events.ALL), "mesos": (MesosWorld, mesos_events, ())}
# Seconds between two events, and for the last connections to end.
CALM = 3, 7
LAST_CALM = 35
# Of the events that need only their host.
SHARE_IN_PAIRS = 0.3
# Failures without an excuse that are printed for each event.
SHOWN = 4


def rounds(rng, repertoire):
    """For ever: one event or two, each with its host and seed. All kinds come before one comes again."""
    while True:
        kinds = [*repertoire.LOCAL, *repertoire.WIDE]
        rng.shuffle(kinds)
        for kind in kinds:
            chosen = [(kind, rng.choice(repertoire.hosts_for(kind)), rng.random())]
            if kind in repertoire.LOCAL and rng.random() < SHARE_IN_PAIRS:
                other = rng.choice(repertoire.LOCAL)
                chosen.append((other, rng.choice([n for n in repertoire.hosts_for(other) if n != chosen[0][1]]),
                               rng.random()))
            yield chosen


def happen(w, kind, number, seed):
    own = random.Random(seed)
    time.sleep(own.uniform(0, 2))
    kind(w, w.hosts[number], own)


def play(w, rng, repertoire, busy, wanted):
    """Only these events, such as "reboot:3,split", in their order."""
    kinds = {kind.__name__: kind for kind in (*repertoire.LOCAL, *repertoire.WIDE, *busy)}
    for vm in w.hosts.values():
        events.keep_memory(vm)
    for name, _, number in (one.partition(":") for one in wanted.split(",")):
        time.sleep(rng.uniform(*CALM))
        happen(w, kinds[name], int(number or rng.choice(repertoire.hosts_for(kinds[name]))), rng.random())


def live(w, rng, repertoire, busy, seconds):
    """Each busy event happens once, as soon as all hosts are upgraded. They take no time from the others."""
    end = time.monotonic() + seconds
    time.sleep(CALM[1])
    for number in rng.sample(sorted(w.hosts), len(w.hosts)):
        events.keep_memory(w.hosts[number])
        happen(w, events.upgrade, number, rng.random())
    left = end - time.monotonic()
    for kind in rng.sample(busy, len(busy)):
        time.sleep(rng.uniform(*CALM))
        happen(w, kind, rng.choice(repertoire.hosts_for(kind)), rng.random())
    end = time.monotonic() + left
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for chosen in rounds(rng, repertoire):
            time.sleep(rng.uniform(*CALM))
            if time.monotonic() > end:
                break
            for done in [pool.submit(happen, w, *one) for one in chosen]:
                done.result()


def describe(w, r):
    keys = "container", "family", "backend", "former", "port", "tracked", "queues", "summary"
    known = ", ".join(f"{key} {r[key]}" for key in keys if r.get(key))
    return (f"{r['began'] - w.began:.2f} to {r['ended'] - w.began:.2f} s, {r['client']}, {r['kind']} {r['service']}: "
            f"{r['error']}; {known}")


def around(w, r):
    """The events during a failure, or else the last one before."""
    before = [entry for entry in w.diary if entry[1] <= r["ended"]]
    during = [entry for entry in before if entry[2] >= r["began"]] or before[-1:]
    return "; ".join(f"{what} ({began - w.began:.1f} to {ended - w.began:.1f} s)" for what, began, ended in during)


def report(w, records, failures):
    kinds = collections.Counter(r["kind"] for r in records)
    yield (f"{len(w.diary)} events; {kinds['lookup']} look-ups, {kinds['new']} new connections, {kinds['pooled']} "
           f"requests on pooled and {kinds['idle']} on idle ones; {kinds['datagram']} datagrams from new "
           f"sockets and {kinds['flow']} in flows")
    through = [r for r in records if r["kind"] not in ("direct", "direct-new", "status")]
    yield (f"of these {len(through)}: {sum(r['family'] == 6 for r in through)} by IPv6, "
           f"{sum('container' in r for r in through)} from the container")
    yield (f"direct: {kinds['direct']} requests, {sum(r['kind'] == 'direct' and 'error' in r for r in records)} "
           "connections lost")
    counts = collections.Counter(r["excuse"] for r in failures)
    for excuse in *EXCUSES, None:
        yield f"{counts[excuse]:6} {excuse or 'WITHOUT AN EXCUSE'}"
    by_event = collections.defaultdict(list)
    for r in sorted((r for r in failures if not r["excuse"]), key=lambda r: r["ended"]):
        by_event[around(w, r)].append(r)
    for event, rs in by_event.items():
        tally = collections.Counter(f"{r['kind']} {r['service']}: {r['error']}" for r in rs)
        yield f"{event or 'before the first event'}: {dict(tally)}"
        yield from (f"    {describe(w, r)}" for r in rs[:SHOWN])


def test_week():
    seed, folder = int(os.environ["VIPD_SEED"]), pathlib.Path(os.environ["VIPD_WEEK_RESULTS"])
    world, repertoire, busy = VARIANTS[os.environ["VIPD_WEEK_VARIANT"]]
    wanted = os.environ.get("VIPD_WEEK_EVENTS")
    print(f"VIPD_SEED={seed}", flush=True)
    random.seed(seed)
    with Network(more_interfaces) as network:
        w = world(network, os.environ["VIPD_PACKAGES" if wanted else "VIPD_OLD_PACKAGES"])
        try:
            w.start()
            if wanted:
                play(w, random.Random(seed), repertoire, busy, wanted)
            else:
                live(w, random.Random(seed), repertoire, busy, 60 * float(os.environ["VIPD_WEEK_MINUTES"]))
            time.sleep(LAST_CALM)
        finally:
            w.close()
            by_client = w.records()
            records = [r for rs in by_client.values() for r in rs]
            failures = [r for rs in by_client.values() for r in w.week.failures(rs)]
            text = "\n".join([f"VIPD_SEED={seed}; 0 s is {time.time() - time.monotonic() + w.began:.2f} in the "
                              f"journals, and {w.began:.2f} in the records", *report(w, records, failures)])
            print(text, flush=True)
            (folder / "report").write_text(text + "\n")
            for name, lines in ("records", records), ("failures", failures), ("outages", map(vars, w.week.outages)):
                (folder / name).write_text("".join(json.dumps(line) + "\n" for line in lines))
            w.save_evidence(folder)
    for client, rs in by_client.items():
        answered = {(r["kind"], r.get("family")) for r in rs if "error" not in r}
        needed = {("new", 4)} if client == OUTSIDE else set(itertools.product(("new", *DATAGRAMS), (4, 6)))
        assert needed <= answered, f"{client} has had no answer at all for {needed - answered}"
    unexcused = sum(not r["excuse"] for r in failures)
    assert not unexcused, f"{unexcused} failures have no excuse; {folder} has all records and logs"
