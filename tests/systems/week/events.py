# SPDX-License-Identifier: GPL-2.0-or-later
"""What happens in the week. Each function does one thing to one host, and returns when that is over.

An event draws from a generator of its own, so a seed gives the same events however the threads run.
"""
import contextlib
import time

from cluster import wait_until
from excuses import PAUSE, Outage
from world import BACKENDS, PUBLIC, VIP_PORT, VISITOR, names

# Seconds from the end of a vipd until the next one is ready. A slower start excuses nothing beyond that.
RESTART = 6


@contextlib.contextmanager
def vipd_replaced(w, vm, killed=False):
    """Notes the outage between two vipds, with systemd's times. That of a killed vipd begins right away, because the
    systemd of a paused host notices late."""
    def moment(change):
        return int(vm.show("vipd", f"Active{change}TimestampMonotonic")) / 1e6
    began = time.monotonic()
    yield
    wait_until(lambda: moment("Enter") > began, f"a new vipd is ready on {vm.name}", interval=1)
    left, ready = moment("Exit"), moment("Enter")
    w.week.outages.append(Outage("no vipd", (vm.name,), began if killed else left, ended=min(ready, left + RESTART)))


def pause(w, vm, rng):
    seconds = rng.choice((4, 10))
    with w.event(f"{vm.name} stands still for {seconds} s"), w.outage("pause", [vm.number]), vm.paused():
        time.sleep(seconds)


def pause_ends_vipd(w, vm, rng):
    """As systemd's watchdog can do."""
    seconds = rng.choice((1.5, 8))
    with w.event(f"{vm.name} stands still for {seconds} s, and loses its vipd"), vipd_replaced(w, vm, killed=True):
        with w.outage("pause", [vm.number]), vm.paused():
            vm.kill("vipd")
            time.sleep(seconds)
        time.sleep(3)


def short_pauses(w, vm, rng):
    with w.event(f"{vm.name} stands still for 1.5 s, three times"):
        for _ in range(3):
            with w.outage("pause", [vm.number]), vm.paused():
                time.sleep(1.5)
            time.sleep(rng.uniform(2.5, 4))


def split(w, vm, rng):
    seconds, others = rng.choice((2, 8, 20)), [n for n in sorted(w.hosts) if n != vm.number]
    side = [vm.number, *rng.sample(others, rng.randint(0, 1))]
    if rng.random() < 1 / 3:  # a backend vanishes together with its backup
        side = list(w.backends["standby"])
    with w.event(f"{' and '.join(names(side))} split off for {seconds} s"):
        with w.outage("split", side, small=3 * len(side) < len(w.hosts)):
            w.network.plug([w.hosts[number] for number in side], "br1")
            time.sleep(seconds)
            w.network.plug([w.hosts[number] for number in side], "br0")


def come_back(w, vm, after):
    time.sleep(after)
    vm.boot()
    w.has_booted(vm)


def reboot(w, vm, rng):
    with w.event(f"{vm.name} reboots"), w.outage("shutdown", [vm.number]):
        w.goes_down(vm)
        vm.shut_down()
        come_back(w, vm, rng.uniform(0, 3))


def power_cut(w, vm, rng):
    seconds = rng.choice((1, 6, 18))
    with (w.event(f"{vm.name} loses power for {seconds} s"),
          w.outage("power cut", [vm.number], is_brief=seconds < PAUSE)):
        vm.power_off()
        w.goes_down(vm)
        come_back(w, vm, seconds)


def restart_vipd(w, vm, rng):
    with w.event(f"vipd restarts on {vm.name}"), vipd_replaced(w, vm):
        vm.run("systemctl restart vipd")


def kill_vipd(w, vm, rng):
    """It had not written its memories since its machine's first minute."""
    with w.event(f"vipd is killed on {vm.name}, and has an old memory"), vipd_replaced(w, vm, killed=True):
        vm.run("systemctl kill --kill-whom=main -s KILL vipd; cp /root/memory/* /var/lib/vipd")
        time.sleep(3)


def keep_memory(vm):
    vm.run("mkdir -p /root/memory; cd /var/lib/vipd; for f in table known-services; do "
           "[ ! -e $f ] || cp $f /root/memory; done")


def upgrade(w, vm, rng):
    with w.event(f"{vm.name} is upgraded"), vipd_replaced(w, vm):
        vm.install(ingress=vm.number in w.public)


def drain(w, vm, rng):
    with w.event(f"{vm.name} is drained"), w.outage("drain", [vm.number]):
        vm.run("vipctl drain || [ $? = 1 ]")
        time.sleep(rng.uniform(3, 8))
        vm.run("vipctl undrain")


def restart_service(w, vm, rng):
    service = rng.choice(w.services(vm.number))
    with w.event(f"{service} restarts on {vm.name}"), w.outage("restart", [vm.number], service):
        vm.run(f"systemctl restart {service}")
        w.wait_listening(vm, [service])


def hang(w, vm, rng):
    """The operator is quick. A release without --cut-after can only drain."""
    backend = f"{vm.address}:{w.port('web', vm.number)}"
    with w.event(f"web hangs on {vm.name}, and is drained"), w.outage("hang", [vm.number], "web") as outage:
        vm.run("systemctl kill -s STOP web")
        time.sleep(2)
        vm.run(f"vipctl drain --cut-after=1s {backend} || vipctl drain {backend}", check=False)
        outage.noticed = time.monotonic() + 1
        time.sleep(8)
        vm.run("systemctl kill -s KILL web; systemctl restart web")
        w.wait_listening(vm, ["web"])
        vm.run(f"vipctl undrain {backend}")


def switch_over(w, vm, rng):
    old, new = w.hosts[w.primary], w.hosts[next(n for n in BACKENDS["db"] if n != w.primary)]
    with w.event(f"{new.name} becomes the primary"), w.outage("switchover", [new.number]):
        old.file("/etc/primary").unlink()
        new.write("/etc/primary", "")
        w.primary = new.number


def fail_over(w, vm, rng):
    """The old primary returns as it was, and is demoted only after the new one has restarted."""
    old, new = w.hosts[w.primary], w.hosts[next(n for n in BACKENDS["db"] if n != w.primary)]
    with w.event(f"{old.name} loses power, {new.name} is promoted, and restarts beside the old primary"):
        with w.outage("power cut", [old.number]):
            old.power_off()
            time.sleep(rng.uniform(4, 6))
            with w.outage("switchover", [new.number]):
                new.write("/etc/primary", "")
                w.primary = new.number
            old.write("/etc/deposed", "")
            come_back(w, old, 5)
        time.sleep(4)
        with w.outage("restart", [new.number], "db"):
            new.run("systemctl stop db; sleep 3; systemctl start db")
            w.wait_listening(new, ["db"])
        time.sleep(2)
        old.run("rm /etc/primary /etc/deposed")


def set_up(w, number):
    """A new machine joins, and offers the services of that host."""
    vm, member = w.network.new(number), next(vm for n, vm in w.hosts.items() if n != number)
    vm.boot()
    vm.install(ingress=number in PUBLIC)
    vm.run(f"vipctl join {member.run('vipctl token').stdout.strip()}{' --public' * (number in PUBLIC)}", timeout=120)
    w.hosts[number] = vm
    w.start_services(vm)
    return vm


def welcome(w, vm):
    keep_memory(vm)
    w.start_clients(vm)


def name_primary(w, vm):
    """A new machine may be empty, so the manual has the operator give it the name."""
    command = f"vipctl primary db:{VIP_PORT['db']} {vm.address}:{w.port('db', vm.number)}"
    with w.outage("switchover", [vm.number]):
        vm.run(f"for try in $(seq 10); do {command} && exit; sleep 0.5; done; false")


def replace(w, vm, rng):
    """Nobody forgets the dead host. Its successor has another program at the old ports."""
    old_ports = [w.port(service, vm.number) for service in w.services(vm.number)]
    with w.event(f"{vm.name} dies, and a new machine gets its address"):
        with w.outage("power cut", [vm.number]):
            vm.power_off()
            w.shift[vm.number] += 1
            vm = set_up(w, vm.number)
        if vm.number == w.primary:
            name_primary(w, vm)
        for port in old_ports:
            w.add_server(vm, f"stranger{port}", "stranger", port)
        vm.run("systemctl daemon-reload && systemctl start " + " ".join(f"stranger{port}" for port in old_ports))
        for other in w.hosts.values():
            w.write_plan(other)
        w.write_outside_plan()
        welcome(w, vm)


def add_or_remove(w, vm, rng):
    if VISITOR not in w.hosts:
        with w.event(f"host{VISITOR} is added"):
            visitor = set_up(w, VISITOR)
            w.absence.ended = time.monotonic()
            welcome(w, visitor)
        return
    with w.event(f"host{VISITOR} is shut down for good"):
        w.absence = Outage("shutdown", names([VISITOR]), time.monotonic())
        w.week.outages.append(w.absence)
        w.hosts.pop(VISITOR).shut_down()
        time.sleep(3)
        w.hosts[1].run(f"vipctl forget host{VISITOR}")


# These need only their host, so two of them can happen at once, on two hosts.
LOCAL = (pause, pause_ends_vipd, short_pauses, reboot, power_cut, restart_vipd, kill_vipd, upgrade, drain,
         restart_service, hang)
# These need others, too.
WIDE = split, switch_over, fail_over, replace, add_or_remove


def hosts_for(event):
    return [n for n in (BACKENDS["web"] if event is hang else range(1, VISITOR)) if n != VISITOR]
