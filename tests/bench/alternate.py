#!/usr/bin/env python3
"""Run TPC-B on the servers of alternating.sh in turns of a second, and print tables.

    alternate.py CONTENDERS CLIENTS:TURNS,... PGBIN VERSION

Between its turns all processes of a contender are stopped, its clients too. So it pays for its own
background work, and its sessions last.
"""

import bisect
import collections
import contextlib
import ctypes
import json
import os
import pathlib
import random
import signal
import statistics
import subprocess
import sys
import time

LIBC = ctypes.CDLL(None)
MOUNT = "mount.pagefs"
Turn = collections.namedtuple("Turn", "began ended used")


def cpu_us(pid):
    """Of all threads, and finer than the ticks in /proc."""
    clock = ctypes.c_int()
    if LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise ProcessLookupError
    return time.clock_gettime(clock.value) * 1e6


def field(path, label):
    """The number after a label in a file of /proc."""
    words = path.read_text("ascii").split()
    return int(words[words.index(label) + 1])


class Contender:
    """One server, and all that works for it."""

    def __init__(self, line):
        self.name, self.port, home, near, remote, self.programs = line.split("\t")
        self.home = pathlib.Path(home)
        self.groups = [pathlib.Path(group, "cgroup.procs") for group in (near, remote)]
        self.clients = self.requests = None
        self.turns, self.transactions = [], []

    def pids(self):
        """The processes in its cgroups."""
        return [int(pid) for group in self.groups for pid in group.read_text("ascii").split()]

    def send(self, number):
        """A signal to all of them."""
        for pid in self.pids():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def usage(self):
        """Counters by program, kind, and process or thread."""
        used = collections.Counter()
        for pid in self.pids():
            proc = pathlib.Path("/proc", str(pid))
            with contextlib.suppress(OSError):
                program = (proc / "exe").readlink().name
                used[program, "cpu", pid] = cpu_us(pid)
                used[program, "read", pid] = field(proc / "io", "read_bytes:")
                used[program, "written", pid] = field(proc / "io", "write_bytes:")
                for task in (proc / "task").iterdir():
                    used[program, "waits", task] = field(task / "status", "voluntary_ctxt_switches:")
        return used

    def mount_counters(self):
        """FUSE requests by kind, and what they have led to."""
        if not os.path.ismount(self.home / "m"):
            return collections.Counter()
        command = [f"{self.programs}/pagefs", "status", "--json", self.home / "m"]
        status = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout)
        counters = collections.Counter(status["requests"])
        counters["bytes of journal"] = status["branches"][0]["store"]["head_bytes"]
        for kind in ("hits", "misses"):
            counters[f"{kind} in the disk cache"] = status.get("disk_cache", {}).get(kind, 0)
        return counters

    def begin(self, pgbin, clients):
        """Start pgbench, and stop everything once it has logged a transaction."""
        self.turns = []
        self.send(signal.SIGCONT)
        self.requests = self.mount_counters()
        self.clients = subprocess.Popen(
            [f"{pgbin}/pgbench", "-n", "-j2", "-T86400", "-l", "-p", self.port, "-c", clients],
            cwd=self.home,
            stdout=subprocess.DEVNULL,
        )
        self.groups[0].write_text(str(self.clients.pid), "ascii")
        while self.clients.poll() is None and not any(log.stat().st_size for log in self.logs()):
            time.sleep(0.02)
        self.send(signal.SIGSTOP)

    def logs(self):
        """Of pgbench's threads."""
        return list(self.home.glob("pgbench_log.*"))

    def take_turn(self):
        """Let it run for a second."""
        before, used = self.usage(), collections.Counter()
        # At a normal priority, the processes that are continued first would delay the others.
        with contextlib.suppress(PermissionError):
            os.sched_setscheduler(0, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(9))
        self.send(signal.SIGCONT)
        began = time.time()
        time.sleep(1)
        ended = time.time()
        self.send(signal.SIGSTOP)
        for (program, kind, _), amount in (self.usage() - before).items():
            used[program, kind] += amount
        self.turns.append(Turn(began, ended, used))

    def end(self):
        """End pgbench, and count the transactions of each turn."""
        self.clients.send_signal(signal.SIGALRM)
        self.send(signal.SIGCONT)
        if self.clients.wait():
            sys.exit(f"pgbench has failed on {self.name}")
        requests = self.mount_counters() - self.requests
        self.send(signal.SIGSTOP)
        times = []
        for log in self.logs():
            lines = map(str.split, log.read_text("ascii").splitlines())
            times += [int(line[4]) + int(line[5]) / 1e6 for line in lines]
            log.unlink()
        times.sort()
        self.requests = {kind: n / len(times) for kind, n in requests.most_common()}
        self.transactions = [
            bisect.bisect(times, turn.ended) - bisect.bisect(times, turn.began) for turn in self.turns
        ]

    def tps(self):
        """In each turn."""
        return [n / (turn.ended - turn.began) for n, turn in zip(self.transactions, self.turns)]

    def mount_cpu(self):
        """For a transaction, in each turn."""
        return [turn.used[MOUNT, "cpu"] / max(n, 1) for n, turn in zip(self.transactions, self.turns)]


def spread(values, digits):
    """The median and the quartiles."""
    if len(values) < 2 or not any(values):
        return ""
    low, median, high = (f"{q:.{digits}f}" for q in statistics.quantiles(values, method="inclusive"))
    return f"{median} ({low} to {high})"


def ratios(ours, theirs):
    """Between turns of the same round."""
    return spread([a / b for a, b in zip(ours, theirs) if b], 2)


def print_table(headings, rows):
    """In Markdown."""
    print()
    for cells in (headings, ["---"] * len(headings), *rows):
        print("| " + " | ".join(cells) + " |", flush=True)


def is_compared(ours, theirs):
    """Settings are compared with their absence, and pagefs with others that have the same."""
    system, _, settings = ours.partition("+")
    other, _, other_settings = theirs.partition("+")
    if system == other:
        return settings and not other_settings
    return settings == other_settings and (system in ("pagefs", "served") or other in ("ext4", "standbys"))


def account(c):
    """What each program uses for a transaction, on average."""
    used = sum((turn.used for turn in c.turns), collections.Counter())
    total = max(sum(c.transactions), 1)
    for program in sorted({program for program, _ in used}):
        cpu, waits, read, written = (used[program, k] / total for k in ("cpu", "waits", "read", "written"))
        yield [c.name, program, f"{cpu:.0f}", f"{waits:.2f}", f"{read:.0f}", f"{written:.0f}"]


def report(contenders):
    """Of the turns with one number of clients."""
    print_table(
        ["system", "tps", "mean", "CPU time of the mount, µs a transaction"],
        ([c.name, spread(c.tps(), 0), f"{statistics.mean(c.tps()):.0f}", spread(c.mount_cpu(), 0)]
         for c in contenders),
    )
    print_table(
        ["ratio", "tps", "CPU time of the mount"],
        ([f"{a.name} / {b.name}", ratios(a.tps(), b.tps()), ratios(a.mount_cpu(), b.mount_cpu())]
         for a in contenders for b in contenders if is_compared(a.name, b.name)),
    )
    print_table(
        ["mean for a transaction", "program", "CPU, µs", "waits", "bytes from disk", "bytes made dirty"],
        (row for c in contenders for row in account(c)),
    )
    print_table(
        ["mean for a transaction", "requests"],
        ([c.name, ", ".join(f"{n:.2f} {kind}" for kind, n in c.requests.items() if n >= 0.005)]
         for c in contenders if c.requests),
    )


def main(path, phases, pgbin, version):
    """The order changes, so that none always inherits the same one's write-back."""
    contenders = [Contender(line) for line in pathlib.Path(path).read_text("utf-8").splitlines()]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    try:
        for clients, turns in (phase.split(":") for phase in phases.split(",")):
            for c in contenders:
                c.begin(pgbin, clients)
            for _ in range(int(turns)):
                for c in random.sample(contenders, len(contenders)):
                    c.take_turn()
            for c in contenders:
                c.end()
            print(f"\nTPC-B with {clients} client(s), Postgres {version}: medians and quartiles of {turns} turns")
            report(contenders)
    finally:
        for c in contenders:
            if c.clients:
                c.clients.kill()
            c.send(signal.SIGCONT)


main(*sys.argv[1:])
