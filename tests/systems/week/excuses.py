# SPDX-License-Identifier: GPL-2.0-or-later
"""Which records of the week's clients are failures, and which of these have an excuse. Pure.

Through a VIP, a client is never worse off than with a direct connection to a working backend, except in the cases of
EXCUSES. A new connection has failed if it takes more than 5 s, or if the wrong backend answers. A sticky client also
moves when its own host reboots.

Nobody repeats a datagram, so each one that gets no answer needs an excuse. It counts as a new connection, with these
differences:
- A flow stays with a silent backend for up to 4 s. It may move only when a sticky client would, or when its task is
  replaced. To IPVS, a new socket with the port of a recent one is the same flow.
- After a power cut of under 3 s, a flow may stay until the host has booted.
- When a VIP has a working backend again, datagrams may be lost for 2 s more, or for 4 s if it has a health check. That
  holds for old flows, too.
- A paused host loses its own datagrams. If a backend went while the client's host was away, the second or the 4 s begin
  at that host's return.

A Mesos task that fails its check counts as a stopped backend, but keeps its open connections. It may get new ones and
datagrams for 4 s. A flow stays with it if it is the only one. An absent master, agent or scheduler is no excuse by
itself. A deployment excuses only the open connections to the old tasks, and the moves of their clients.

Three rare losses of a datagram have no excuse, and fail a week:
- A host falls silent just as another node's vipd stops, and is noticed only after more than a second.
- The guest is so busy that a datagram waits for over half a second, and its backend's host then pauses.
- The nodes poll the master, and one of a VIP's old tasks ends before the next poll.

A record has "client", "kind", "service", "began" and "ended".
It has "error" if it failed, and "backend", "backend_port", "answered_as", "role" and "peer" as far as they are known.
The kind "datagram" is the only one of a new socket, and "flow" is one of a socket that stays. If that is lost,
"backend" is the last one that answered, and "answered" says when. A question on an open connection has "due".
"""
import collections
import dataclasses
import math

# Seconds.
NOTICED = 1  # until all nodes avoid a backend that has stopped or fallen silent
PAUSE = 3  # until a backup wakes, or a sticky client moves
DEAD = 15  # dead_confirm
CHECKED = 4  # until all nodes follow a check
TURNED = 2  # until a host that is cut off turns to its own backend
TURNED_OUT = 10  # the same for a backup or a sticky client
BACK = 2  # until datagrams reach a backend again that has no check
DROPPED = 10  # until the tasks of a silent host leave the table, if the master calls them unreachable
POLLED = 7  # until all nodes have a new task, if they poll the master
SLOW = 5  # a new connection that takes longer has failed
KEEPS_FAILING = 5
NEARLY_SLOW = 4.5  # of a direct request, which needs no handshake
ASKED_EVERY = 2  # so a direct request can meet a delay that much later
FLOW_EVERY = 1  # between two datagrams of a flow
UDP_TRACKED = 300  # until IPVS forgets a flow
RECORDED = 0.1  # from the end of an outage until the test has read the clock

# The excuses, each with what may fail.
#
# An open connection, if a direct one to the same backend would be lost, too.
DIRECT = "direct connection lost, too"
# An answer that is late or never comes, while a direct request of that client to a working backend is as slow: it takes
# at least 4.5 s, and at most 2 s less. A busy host excuses no refusal, no reset and no wrong backend.
DIRECT_SLOW = "direct requests slow, too"
# The open connections and UDP flows to a program that ends or hangs. After it ends, new connections for a second; none
# if its host shuts down. If it hangs, new ones until you drain it or vipd notices.
STOPPED = "backend stopped"
# A new connection that began less than a second after its backend's host lost power, paused or was cut off. It waits,
# as a direct one does. With a backup, affinity or a primary, or if all other backends are drained, the time is 4 s.
SILENT = "backend fell silent"
# New connections, while no backend of the VIP works. If their hosts are only silent, connections wait; a pool gives up
# after some seconds. A health check, or a pool's `customCheck`, takes up to 4 s to see that a backend is back. A pool
# without one takes a second, or 1.5 s with `expose --on`. Meanwhile a name may lack one address family, also after a
# pause too short for a backup to take over. It stops resolving a minute after its last service is withdrawn.
NO_BACKEND = "no backend"
# The open connections to a host that has been silent for `dead_confirm`.
LONG_SILENCE = "long silence"
# The open connections to the former primary, and new ones for up to 4 s.
PRIMARY = "new primary"
# The connections through a pool's address when it moves to another host, and new ones for up to 4 s. If all its hosts
# are off, that time begins when one is back. The same can happen when a split ends in which two hosts had the address.
ADDRESS = "address moved"
# New connections of a host that is cut off, until it has turned to a backend on its side. Look-ups on a paused host.
# New connections to a backend that stopped while the client's host was away, for a second after its return. The same if
# the backend stopped while the client's vipd was killed, restarted or upgraded: until the new vipd is ready, for at
# most 6 s.
CUT_OFF = "client cut off"
# A new connection that waited for a silent host, if IPVS resizes its table of connections just as it passes this one to
# another backend, and the test sees both entries. This is a rare fault of Linux since 7.1. To reproduce it without
# vipd, make 63, 127 or 255 connections through IPVS in a new network namespace. Let one more wait for a silent
# destination, and move that destination's weight to another. Its next SYN makes a second entry.
TWO_ENTRIES = "two entries in IPVS"
# New connections and datagrams for up to 7 s after a deployment has replaced all tasks of a VIP, if no vipd runs on the
# leading master.
POLLING = "nodes poll the master"
# The connections to a task until its agent has registered again, if the master has called it unreachable, and its host
# was silent for 10 s. Clients that have reached that host all along keep it.
GIVEN_UP = "agent given up"
# One datagram of a UDP flow, at the moment when a drain, a shutdown, a failed check or a deployment moves the flow.
# IPVS moves flows only by deleting the destination, and then no longer translates an answer that is on its way. It can
# also drop the flow's next datagram.
FLOW_MOVED = "flow moved"
# The connections to a primary from its own side of a split, if that side is the smaller one and lacks the other server.
# They fail from the pause time on, and until 5 s after the split.
MINORITY = "primary in a minority"
EXCUSES = (DIRECT, DIRECT_SLOW, STOPPED, SILENT, NO_BACKEND, LONG_SILENCE, PRIMARY, ADDRESS, CUT_OFF, TWO_ENTRIES,
           POLLING, GIVEN_UP, FLOW_MOVED, MINORITY)

# The kinds of outages. In the first ones a program is gone; in the others it does not answer.
GONE = "restart", "shutdown", "power cut"
MUTE = "pause", "split", "hang", "power cut"
# How a connection ends that nobody answers.
WAITED = "slow", "ETIMEDOUT", "EHOSTUNREACH"
# An answer that came late, or not at all.
OVERDUE = "slow", "ETIMEDOUT", "lost", "Temporary failure in name resolution"
OUTSIDE = "outside"
DATAGRAMS = "datagram", "flow"


@dataclasses.dataclass
class Outage:
    """Of some hosts, or of one service there. Further kinds are "drain", "switchover", "no vipd", and for Mesos:

    - "sick": the task fails its check.
    - "deployment": it is stopped gracefully, while its successor on that host works.
    - "given up": the master calls its agent unreachable.
    - "no publisher": no vipd runs on the leading master.
    """
    kind: str
    hosts: tuple
    began: float
    service: str = None
    ended: float = math.inf
    small: bool = False  # a split: these hosts are less than a third of all
    is_brief: bool = False  # a power cut: the machine is off for less than the pause time
    noticed: float = None  # a hang: when the operator's drain has ended its connections

    def overlaps(self, began, ended):
        return self.began <= ended and began <= self.ended

    def parts(self, client, host):
        if self.kind == "split":
            return (client in self.hosts) != (host in self.hosts)
        return host in self.hosts or (self.kind == "pause" and client in self.hosts)


@dataclasses.dataclass
class Week:
    backends: dict  # service: the hosts that ever had it. Of "standby" the first is the main one.
    public: tuple
    outages: list
    checked: bool = False  # all backends have a health check

    def out(self, r, host, kinds, before=0, began=None):
        """The outages of that host's backend that the client met, or that had ended `before` seconds earlier."""
        return [o for o in self.outages
                if o.kind in kinds and o.service in (None, r["service"]) and o.parts(r["client"], host)
                and o.overlaps((began or r["began"]) - before, r["ended"])]

    def silence(self, r, host, before=0, began=None):
        """How long the host had been silent at most, up to the record's end."""
        longest, start, end = 0, 0, -math.inf
        for o in sorted(self.out(r, host, MUTE, before + DEAD, began), key=lambda o: o.began):
            start = start if o.began - end < NOTICED else o.began
            end = max(end, min(o.ended, r["ended"]))
            if end >= (began or r["began"]) - before:
                longest = max(longest, end - start)
        return longest

    def cannot_serve(self, r, host):
        """Whether a direct connection would have failed in the same way. One to a silent host waits, but HAProxy
        gives up on it."""
        has_check = r["service"] == "db" or (r["service"] == "standby" and host == self.backends["standby"][0])
        before = CHECKED if has_check or self.checked else NOTICED if r["client"] == OUTSIDE else 0
        waited = r["error"] in WAITED or r["client"] == OUTSIDE or self.silence(r, host, NOTICED) >= DEAD - NOTICED
        return bool(self.out(r, host, (*GONE, "sick"), before)
                    or (waited and self.out(r, host, MUTE, max(before, NOTICED))))

    def is_dropped(self, r, host, began=None):
        """Both the master and the client had lost the host, and its agent has not registered again."""
        return any(self.silence(r | {"began": o.began, "ended": min(o.ended, r["ended"])}, host) >= DROPPED - NOTICED
                   for o in self.out(r, host, ("given up",), CHECKED, began))

    def may_serve(self, r):
        if r["service"] != "db":
            return self.backends[r["service"]]
        moves = [o for o in self.outages if o.kind == "switchover" and o.began <= r["ended"]]
        return moves[-1].hosts if moves else self.backends["db"][:1]

    def was_taken_out(self, r, host, began=None):
        """Whether vipd had the strong evidence that wakes a backup, and moves a sticky client. A split is none if
        the backend that took over was beyond it, too."""
        alone = dataclasses.replace(self, outages=[
            o for o in self.outages if o.kind != "split" or not o.parts(r["client"], r["backend"])])
        return bool(self.out(r, host, (*GONE, "drain", "sick"), CHECKED, began)
                    or alone.silence(r, host, CHECKED, began) >= PAUSE - NOTICED / 2 or self.is_dropped(r, host, began))

    def missed_the_news(self, r, host):
        """The backend went while the client could not hear of it, and the client has only just come back."""
        return any(away.began - PAUSE <= gone.began <= away.ended and -RECORDED <= r["began"] - away.ended <= NOTICED
                   for away in self.out(r, host, ("pause", "split"), NOTICED)
                   for gone in self.out(r, host, (*GONE, "hang")))

    def had_no_vipd(self, r, host):
        """The backend went while the client's vipd was killed or stopped, and no new one is ready yet. A task of
        Mesos stays gone, since its successor has another port."""
        return any(away.began - NOTICED <= gone.began for away in self.outages
                   if away.kind == "no vipd" and r["client"] in away.hosts and away.overlaps(r["began"], r["began"])
                   for gone in self.out(r, host, GONE, began=away.began if self.checked else None))

    def woke_no_backup(self, r):
        """The main backend has just come back from a silence that was too short for its backup to take over."""
        main = self.backends["standby"][0]
        return (r["service"] == "standby" and self.silence(r, main, BACK) < PAUSE + NOTICED
                and any(o.ended - RECORDED <= r["began"] for o in self.out(r, main, MUTE, BACK)))

    def has_turned(self, r, split):
        """Whether a client in a small part should have gone to the backend on its own host."""
        client, stays = r["client"], r["service"] in ("standby", "sticky") or r["kind"] == "flow"
        wait = TURNED_OUT if stays else TURNED
        return (r["service"] != "db" and client in self.backends[r["service"]] and r["began"] > split.began + wait
                and not self.out(r, client, (*GONE, "pause", "hang", "drain"), CHECKED + wait))

    def switched(self, r):
        return r["service"] == "db" and any(
            o.kind == "switchover" and o.overlaps(r["began"] - CHECKED, r["ended"]) for o in self.outages)

    def is_in_minority(self, r):
        """A split's hosts are always the smaller side."""
        return r["service"] == "db" and any(
            o.kind == "split" and {r["client"], *self.may_serve(r)} <= set(o.hosts)
            and not set(self.backends["db"]) <= set(o.hosts) and o.began + PAUSE <= min(r["ended"], o.ended + BACK)
            and r["began"] <= o.ended + BACK + PAUSE for o in self.outages)

    def moved(self, r):
        """Only a host's return may move the address again, and a new connection is lost only around a move, or while
        the address has no host to go to."""
        homeless = all(any(not o.service and o.overlaps(r["began"], r["began"]) for o in self.out(r, host, GONE))
                       for host in self.public)
        moments = [moment for host in self.public for o in self.out(r, host, (*GONE, *MUTE, "drain"), CHECKED)
                   for moment in (o.began, o.ended) if not o.service]
        return r["client"] == OUTSIDE and bool(moments) and (
            homeless or any(r["began"] - CHECKED <= m <= r["ended"] + RECORDED for m in moments))

    def has_not_polled(self, r):
        """All tasks have been replaced since the client may last have heard of them."""
        def is_replaced(host):
            return any(o.kind == "no publisher" and o.overlaps(deployment.began, deployment.began)
                       and r["began"] <= deployment.began + POLLED
                       for deployment in self.out(r, host, ("deployment",), POLLED) for o in self.outages)
        return all(map(is_replaced, self.backends[r["service"]]))

    def is_alone(self, r):
        return any(o.small and r["client"] in o.hosts and o.overlaps(r["began"], r["ended"])
                   and not self.has_turned(r, o) for o in self.outages)

    def excuse_open(self, r, direct):
        host = r["backend"]
        if any((d["service"], d["backend"]) == (r["service"], host) and d["began"] <= r["ended"]
               and r["began"] <= d["ended"] for d in direct):
            return DIRECT
        if self.out(r, host, (*GONE, "hang", "deployment")):
            return STOPPED
        if self.silence(r, host) >= DEAD - NOTICED / 2:
            return LONG_SILENCE
        if self.is_dropped(r, host):
            return GIVEN_UP
        return PRIMARY if self.switched(r) else ADDRESS if self.moved(r) else None

    def excuse_new(self, r):
        # The first five words of a line are the protocol, the client and the VIP.
        entries = [tuple(line.split()[:5]) for line in r.get("tracked") or ()]
        if len(set(entries)) < len(entries):
            return TWO_ENTRIES
        hosts = self.may_serve(r)
        if all(self.cannot_serve(r, host) for host in hosts):
            return NO_BACKEND
        if all(self.cannot_serve(r, host) or self.is_dropped(r, host) for host in hosts):
            return GIVEN_UP
        notice = NOTICED + (PAUSE if r["service"] in ("standby", "sticky", "db") else 0)
        # Whoever has answered in the end, the connection may have gone to another backend at first.
        for host in self.backends[r["service"]]:
            if any(r["began"] <= (o.noticed or o.began + NOTICED) for o in self.out(r, host, ("restart", "hang"))):
                return STOPPED
            if self.cannot_serve(r, host) and any(r["began"] <= o.began + notice for o in self.out(r, host, MUTE)):
                return SILENT
            if self.missed_the_news(r, host) or self.had_no_vipd(r, host):
                return CUT_OFF
        if self.is_alone(r):
            return CUT_OFF if r["error"] in WAITED else None
        if self.has_not_polled(r):
            return POLLING
        return PRIMARY if self.switched(r) else ADDRESS if self.moved(r) else None

    def excuse_lost_at(self, r, outage):
        """For a datagram that was sent during an outage of one of its backends. A flow leaves a silent one later."""
        notice = NOTICED + PAUSE * (r["kind"] == "flow" and outage.kind in MUTE)
        looks_paused = outage.is_brief and r["kind"] == "flow" and r.get("backend") in outage.hosts
        if looks_paused or (outage.kind != "shutdown" and r["began"] <= outage.began + notice):
            return SILENT if outage.kind in MUTE else STOPPED
        missed = any(away is not outage and r["client"] in away.hosts and not away.service
                     and away.began - notice <= outage.began <= away.ended
                     and away.began <= r["began"] <= away.ended + notice
                     for away in self.outages if away.kind in ("pause", "split", "no vipd", *GONE))
        return CUT_OFF if missed else None

    def excuse_datagram(self, r):
        """Nobody repeats it, so only the moment counts in which it was sent, or waited at the server."""
        r, hosts = r | {"ended": r["began"] + NOTICED / 2}, self.backends[r["service"]]
        replugged = any(o.kind == "split" and r["client"] in o.hosts and abs(r["began"] - moment) < NOTICED / 2
                        for o in self.outages for moment in (o.began, o.ended))
        if self.out(r, r["client"], ("pause",)):
            return CUT_OFF
        out = [self.out(r, host, (*GONE, *MUTE, "sick"), CHECKED if self.checked else BACK) for host in hosts]
        if all(out):
            return NO_BACKEND
        if replugged:
            return CUT_OFF
        if all(is_out or self.is_dropped(r, host) for host, is_out in zip(hosts, out)):
            return GIVEN_UP
        if self.has_not_polled(r):
            return POLLING
        if "backend" in r and not self.out(r, r["backend"], (*GONE, *MUTE, "drain", "sick"), began=r["answered"]):
            return None
        excuses = (self.excuse_lost_at(r, o) for host in hosts for o in self.out(r, host, (*GONE, *MUTE)))
        return next(filter(None, excuses), CUT_OFF if self.is_alone(r) else None)

    def excuse_move(self, r, answered):
        """For the only datagram between the last answer of a backend that is taken out and the first of another.
        After a deployment the other one can be on the same host."""
        taken_out = self.out(r, r.get("backend"), ("drain", "shutdown", "sick", "deployment"))
        if r["kind"] != "flow" or r["error"] != "lost" or not taken_out:
            return None
        around = [(a["backend"], a.get("backend_port")) for a in sorted(of_same_flow(r, answered), key=asked)
                  if abs(a["began"] - r["began"]) < 1.5 * FLOW_EVERY]
        has_moved = len(around) == 2 and around[0] != around[1]
        return FLOW_MOVED if has_moved and around[0][0] == r["backend"] else None

    def excuse(self, r, direct):
        """`direct` are the failed direct connections of the record's client."""
        if r["error"] in ("another service answered", "a sick task answered"):
            return None
        if r["error"] == "a standby answered":
            return PRIMARY if self.switched(r) else None
        if r["error"] == "the backup answered":
            return STOPPED if self.was_taken_out(r, self.backends["standby"][0]) else None
        if r["error"] == "the client moved":
            rebooted = self.out(r, r["client"], GONE[1:], began=r["stayed"])
            replaced = self.out(r, r["former"], ("deployment",), began=r["stayed"])
            return STOPPED if rebooted or replaced or self.was_taken_out(r, r["former"], r["stayed"]) else None
        if r["kind"] == "lookup":
            if self.out(r, r["client"], ("pause",)):
                return CUT_OFF
            gone = all(any(r["ended"] - o.began > 55 for o in self.out(r, host, GONE, CHECKED))
                       for host in self.backends[r["service"]])
            # A name leaves out the family that is known to be worse.
            one_family = r["error"].startswith("No address") and (self.woke_no_backup(r) or all(
                self.out(r, host, (*GONE, *MUTE), BACK) for host in self.may_serve(r)))
            return NO_BACKEND if gone or one_family else None
        if r["kind"] in DATAGRAMS:
            return self.excuse_datagram(r)
        if r["error"] in ("ECONNREFUSED", "ECONNRESET") and self.is_in_minority(r):
            return MINORITY
        return self.excuse_new(r) if r["kind"] == "new" else self.excuse_open(r, direct)

    def slow_direct(self, records):
        """The direct requests that a working backend has answered late. The others say nothing of how busy the hosts
        are, and would excuse a vipd that uses a silent backend."""
        return [d for d in records if d["kind"].startswith("direct") and "error" not in d and took(d) >= NEARLY_SLOW
                and not self.out(d, d["backend"], (*GONE, *MUTE), NOTICED)]

    def fault_of(self, r, answered):
        """What is wrong with a new connection or a datagram that got an answer."""
        if r["answered_as"] != r["service"]:
            return "another service answered"
        if any(o.began + CHECKED < r["began"] and r["ended"] < o.ended for o in self.out(r, r["backend"], ("sick",))):
            has_no_choice = as_ipvs_sees(r, answered)["kind"] == "flow" and len(self.backends[r["service"]]) == 1
            if not has_no_choice:
                return "a sick task answered"
        if r["service"] == "db" and r["role"] != "primary":
            return "a standby answered"
        if r["service"] == "standby" and r["backend"] != self.backends["standby"][0]:
            return "the backup answered"
        return "slow" if r["kind"] == "new" and r["ended"] - r["began"] > SLOW else None

    def failures(self, records):
        """Of one client; each gets "error" and "excuse"."""
        direct = [r for r in records if r["kind"] == "direct" and "error" in r]
        found = [dict(r) for r in records if "error" in r and not r["kind"].startswith("direct")]
        answered = [r for r in records if r["kind"] in ("new", *DATAGRAMS) and "error" not in r]
        found += [r | {"error": fault} for r in answered if (fault := self.fault_of(r, answered))]
        for staying in those_that_stay(answered):
            found += moves(staying)
        slow = self.slow_direct(records)
        for r in found:
            r["excuse"] = (self.excuse(as_ipvs_sees(r, answered), direct) or excuse_overdue(r, slow)
                           or self.excuse_move(r, answered))
        return found + list(false_oks(records))


def of_same_flow(r, answered):
    return [a for a in answered
            if a["kind"] in DATAGRAMS and all(a.get(key) == r.get(key) for key in ("service", "family", "port"))]


def as_ipvs_sees(r, answered):
    """A new socket that gets the port of a recent one continues that one's flow."""
    if r["kind"] != "datagram":
        return r
    earlier = [a for a in of_same_flow(r, answered) if 0 < r["began"] - a["began"] < UDP_TRACKED]
    if not earlier:
        return r
    last = max(earlier, key=asked)
    return r | {"kind": "flow", "backend": last["backend"], "answered": last["began"]}


def asked(r):
    return r.get("due", r["began"])


def took(r):
    return r["ended"] - asked(r)


def excuse_overdue(r, slow_direct):
    as_slow = r["error"] in OVERDUE and took(r) >= SLOW and any(
        asked(d) <= r["ended"] and asked(r) <= d["ended"] and took(d) >= took(r) - ASKED_EVERY for d in slow_direct)
    return DIRECT_SLOW if as_slow else None


def those_that_stay(answered):
    """The records of each flow, and of each sticky client. A client is an address, so it is one in each family."""
    groups = collections.defaultdict(list)
    for r in answered:
        if r["kind"] == "flow" or r["service"] == "sticky":
            groups[r["service"], r.get("family"), r["kind"] == "flow" and r["port"]].append(r)
    return groups.values()


def moves(answered):
    """A connection that has waited may have chosen its backend at any time, so only quick ones count."""
    quick = sorted((r for r in answered if r["ended"] - r["began"] < NOTICED / 2), key=lambda r: r["began"])
    return [r | {"error": "the client moved", "former": last["backend"], "stayed": last["began"]}
            for last, r in zip(quick, quick[1:]) if r["backend"] != last["backend"]]


def false_oks(records):
    """Each status that says OK in the middle of a time in which all new connections to a service fail."""
    oks = [r for r in records if r["kind"] == "status" and r["verdict"] == "ok"]
    tries, udp = collections.defaultdict(list), {r["service"] for r in records if r["kind"] in DATAGRAMS}
    for r in sorted(records, key=lambda r: r["began"]):
        if r["kind"] == "new" or (r["kind"] == "lookup" and "error" in r and r["service"] not in udp):
            tries[r["service"]].append(r)
    for service, rs in tries.items():
        first = None
        for last, r in zip(rs, [*rs[1:], {}]):
            first = (first or last) if "error" in last else None
            if first and "error" not in r:
                since, until = first["began"] + KEEPS_FAILING, last["began"] - NOTICED
                yield from (ok | {"service": service, "error": "status says OK", "excuse": None}
                            for ok in oks if since <= ok["began"] and ok["ended"] <= until)
