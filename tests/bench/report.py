#!/usr/bin/env python3
"""Make a table, and JSON, of measurements.

    report.py MEASUREMENTS [JSON]
    report.py --page MEASUREMENTS DIR MACHINE    DIR/table.md and DIR/ratios.svg, for docs/figures.md

MEASUREMENTS has lines `row<TAB>system<TAB>value`, one for each time that a thing was measured. What
is shown is the median; a ratio is that of the medians, pagefs : the other. The goals are here.
"""

import json
import statistics
import sys

import page

# name, text, unit, goal: ("ratio", at least, against ext4) or ("max", at most) or None
ROWS = [
    ("init", "Bulk load (pgbench -i)", "rows/s", ("ratio", 0.9)),
    ("tpcb-1", "TPC-B, 1 client", "tps", ("ratio", 1.1)),
    ("tpcb-1-fpw", "  full_page_writes on everywhere", "tps", ("ratio", 1.0)),
    ("tpcb-8", "TPC-B, 8 clients", "tps", ("ratio", 1.1)),
    ("tpcb-8-fpw", "  full_page_writes on everywhere", "tps", ("ratio", 1.0)),
    ("tpcb-8-bytes", "Bytes to disk, TPC-B, 8 clients", "B/transaction", None),
    ("tpcb-8-fpw-bytes", "  full_page_writes on everywhere", "B/transaction", None),
    ("select", "Select only, 8 clients", "tps", ("ratio", 1.0)),
    ("select-first", "  in the first seconds after writes", "tps", None),
    ("randread", "8 KiB reads, random", "1/s", None),
    ("seqread", "8 KiB reads, sequential", "1/s", ("ratio", 0.9)),
    ("randwrite", "8 KiB writes, random", "1/s", None),
    ("seqwrite", "8 KiB writes, sequential", "1/s", None),
    ("randwrite-fsync", "8 KiB writes + fsync, random", "1/s", ("ratio", 0.8)),
    ("seqwrite-fsync", "8 KiB writes + fsync, sequential", "1/s", None),
    ("create", "Small files: create", "1/s", ("ratio", 0.6)),
    ("stat", "Small files: first stat", "1/s", ("ratio", 0.5)),
    ("stat-again", "  a second stat", "1/s", ("ratio", 0.5)),
    ("rename", "Small files: rename", "1/s", ("ratio", 0.5)),
    ("unlink", "Small files: unlink", "1/s", ("ratio", 0.5)),
    ("branch-p50", "Creating a writable copy: median", "ms", None),
    ("branch-p99", "  99th percentile", "ms", ("max", 5)),
    ("branch-query", "  from its creation to its first query", "s", ("max", 1)),
    ("branch-query-checkpointed", "  the same after branch create --checkpoint", "s", ("max", 1)),
    ("branch-checkpoint", "  that checkpoint itself", "s", None),
    ("branch-template", "  CREATE DATABASE ... TEMPLATE", "ms", None),
    ("branch-load-none", "TPC-B, 8 clients, on that database", "tps", None),
    ("branch-load", "  while a branch is made each second", "tps", ("of", "branch-load-none", 0.95)),
    ("branch-reads-0", "Select only after a mount, a long history", "tps", None),
    ("branch-reads-10", "  10 branches", "tps", None),
    ("branch-reads-100", "  100 branches", "tps", None),
    ("branch-reads-collected", "  no branches, its history collected", "tps", None),
    ("history-space", "All history of 1,000,000 transactions", "MiB", ("below", 0.5)),
    ("history-space-zstd", "  the archive compressed by zstd -3", "MiB", None),
    ("restore", "A point just behind a checkpoint, to the first query", "s", ("max", 2)),
    ("restore-far", "  one that many transactions lie before", "s", None),
    ("restore-own", "  of it Postgres' recovery, the same files in memory", "s", None),
    ("pg-log", "Reading WAL: pg log", "MiB/s", ("times", "pg-log-waldump", 1.0)),
    ("pg-log-waldump", "  pg_waldump --stats, the same WAL on ext4", "MiB/s", None),
    ("pg-table", "200 changed rows in a small table: its size", "MiB", None),
    ("pg-diff", "  pg diff", "s", None),
    ("pg-undo", "  pg undo --apply", "s", None),
    ("pg-table-large", "The same in a large table: its size", "MiB", None),
    ("pg-diff-large", "  pg diff", "s", ("within", "pg-diff", 2.0)),
    ("pg-undo-large", "  pg undo --apply", "s", ("within", "pg-undo", 2.0)),
    ("pg-diff-memory", "  peak memory of pg diff, without Postgres", "MiB", ("max", 256)),
    ("pg-undo-memory", "  of pg undo", "MiB", ("max", 256)),
    ("pg-restore", "  a base backup on ext4, recovered to that point", "s", ("times", "pg-undo-large", 20)),
    ("quorum-tpcb-1", "TPC-B, 1 client: 3 safekeepers, 2 sync standbys", "tps", ("ratio", 1.5)),
    ("quorum-tpcb-1-embedded", "  embedded", "tps", ("over", "quorum-tpcb-1", 0.7)),
    ("quorum-tpcb-8", "TPC-B, 8 clients: the same", "tps", ("ratio", 1.5)),
    ("quorum-tpcb-8-embedded", "  embedded", "tps", ("over", "quorum-tpcb-8", 0.7)),
    ("quorum-bytes", "  sent to each, 8 clients", "B/transaction", ("below", 2.0)),
    ("quorum-commit-p50", "Commit of a row, 1 client: median", "ms", None),
    ("quorum-commit-p50-embedded", "  embedded", "ms", None),
    ("quorum-commit-p99", "  99 of 100 within", "ms", None),
    ("quorum-commit-p99-embedded", "  embedded", "ms", None),
    ("failover", "Fail-over to an empty machine: to a commit", "s", ("max", 2)),
    ("failover-mount", "  of it until the mount was there", "s", None),
    ("failover-warm", "To one that has the volume of before", "s", ("max", 2)),
    ("failover-mount-warm", "  of it until the mount was there", "s", None),
    ("remote-tpcb", "TPC-B, 8 clients, home in S3", "tps", None),
    ("remote-tpcb-directory", "  the same in a directory", "tps", ("over", "remote-tpcb", 0.9)),
    ("remote-tpcb-s3backer", "  ext4 on s3backer instead", "tps", None),
    ("remote-tpcb-small", "  the cache has a quarter of it", "tps", None),
    ("remote-upload", "Sent to S3 for a byte of pages that changed", "bytes", ("max", 1.5)),
    ("remote-cold", "An empty machine, a database in S3: to the first query", "s", ("max", 2)),
    ("remote-cold-mount", "  of it until the mount was there", "s", None),
    ("remote-gib", "  size of that database", "GiB", None),
    ("remote-cold-large", "An empty machine, a larger database: to the first query", "s", ("max", 2)),
    ("remote-cold-mount-large", "  of it until the mount was there", "s", None),
    ("remote-gib-large", "  size of that database", "GiB", None),
    ("remote-cold-backup", "  a base backup from S3 instead", "s", None),
    ("remote-read", "A cold file from end to end, all on these CPUs", "MiB/s", None),
    ("remote-read-store", "  the store's own, 8 at a time", "MiB/s", ("over", "remote-read", 0.8)),
    ("remote-read-table", "  the file of a table, which compresses", "MiB/s", None),
    ("remote-read-2gbit", "A cold file, 2 Gbit/s from the store", "MiB/s", None),
    ("remote-read-store-2gbit", "  the store's own", "MiB/s", ("over", "remote-read-2gbit", 0.8)),
    ("remote-random-requests", "Cold 8 KiB reads, random: requests each", "", ("max", 1.05)),
    ("remote-random-kib", "  fetched for each", "KiB", ("max", 128)),
    ("pageserver-read-p50", "Cold 8 KiB reads, random, by a pageserver: median", "ms", None),
    ("pageserver-read-store-p50", "  from S3 at 20 ms a request", "ms", ("slower", "pageserver-read-p50", 20)),
    ("pageserver-read-p99", "  99 of 100 within", "ms", None),
    ("pageserver-read-store-p99", "  from S3 at 20 ms a request", "ms", None),
    ("pageserver-read-all", "A cold file from end to end, by a pageserver", "MiB/s", None),
    ("pageserver-memory-1", "Pages of a pageserver's memory, one a call", "1/s", None),
    ("pageserver-constants-1", "  constants instead", "1/s", ("over", "pageserver-memory-1", 0.7)),
    ("pageserver-memory-32", "  32 a call", "1/s", None),
    ("pageserver-constants-32", "  constants instead", "1/s", ("over", "pageserver-memory-32", 0.7)),
    ("pageserver-tpcb", "TPC-B, 8 clients, served, 3 safekeepers", "tps", None),
    ("pageserver-tpcb-embedded", "  embedded", "tps", ("over", "pageserver-tpcb", 0.7)),
    ("pageserver-tpcb-standbys", "  ext4, 2 sync standbys", "tps", ("over", "pageserver-tpcb", 1.2)),
    ("pageserver-lag", "Writes without end: journal that the pageserver lacks", "MiB", ("max", 1024)),
    ("pageserver-lag-later", "  in the second half", "MiB", ("max", 1024)),
    ("pageserver-lag-writes", "  written", "MiB/s", None),
    ("pageserver-lag-memory", "  peak memory of the pageserver", "MiB", None),
    ("pageserver-takeover-read", "A pageserver is killed: to a read by the other", "s", ("max", 3)),
    ("pageserver-takeover-branch", "  to a new branch", "s", ("max", 3)),
    ("pageserver-mount", "A served branch, nothing of it here: mounted", "s", ("max", 1)),
    ("pageserver-query", "  to the first query, 1 GiB", "s", None),
    ("pageserver-mount-large", "  a larger one: mounted", "s", ("max", 1)),
    ("pageserver-query-large", "  to the first query", "s", None),
    ("ha-replica", "pagefs ha: a new standby, to its first query", "s", None),
    ("ha-warm", "The primary's host is killed: to a commit on the standby", "s", None),
    ("ha-warm-detected", "  from its detection; ext4: a sync standby", "s", ("max", 1)),
    ("ha-cold", "The same without a standby", "s", None),
    ("ha-cold-recovery", "  of it Postgres' recovery", "s", None),
    ("ha-cold-detected", "  the rest, from its detection", "s", ("max", 2)),
    ("ha-failovers", "Fail-overs", "", None),
    ("ha-acknowledged", "  commits that one client has noted", "", None),
    ("ha-lost", "  of them lost", "", ("max", 1)),
    ("ha-stores", "  stores that a read then searches", "", None),
    ("ha-reads", "  a cold table, in a snapshot from before", "MiB/s", None),
    ("ha-reads-after", "  and after", "MiB/s", None),
    ("ha-wake", "A server that sleeps: to the first query", "s", ("max", 1)),
    ("recovery", "Mount after a crash, 1 GiB journaled", "s", ("max", 3)),
    ("memory", "Peak memory, a big database written", "MiB", ("max", 300)),
] + [
    (f"null-{request}-{way}-{cpus}", f"Empty {request}, {transport}{option}", "µs", None)
    for request in ("getattr", "write", "fsync", "create")
    for cpus, option in (("awake", ""), ("noawake", ", noawake"))
    for way, transport in (("dev", "/dev/fuse"), ("uring", "io_uring"))
]
SYSTEMS = ["pagefs", "nouring", "ext4", "awake", "xfs", "btrfs"]


def read(path):
    """Values by row, then by system."""
    values = {}
    with open(path, encoding="ascii") as lines:
        for line in lines:
            row, system, value = line.rstrip("\n").split("\t")
            values.setdefault(row, {}).setdefault(system, []).append(float(value))
    return values


def judge(goal, medians, ratios, values):
    """The goal in words, and whether it is met (None if it can't be told)."""
    if goal is None:
        return "", None
    kind, limit = goal[0], goal[-1]
    if kind == "below":
        return f"<= {limit:.2f} x ext4", ratios["ext4"] <= limit if "ext4" in ratios else None
    if kind in ("of", "slower"):
        base = statistics.median(values[goal[1]]["pagefs"]) if goal[1] in values else 0
        what = "without" if kind == "of" else "above"
        return f">= {limit:.2f} x {what}", medians["pagefs"] >= limit * base if base else None
    if kind in ("times", "within"):
        if goal[1] not in values:
            return "", None
        factor = medians["pagefs"] / statistics.median(values[goal[1]]["pagefs"])
        sign, met = (">=", factor >= limit) if kind == "times" else ("<=", factor <= limit)
        return f"{sign} {limit:g} x {goal[1]}: {factor:.2f}", met
    if kind == "over":
        other = statistics.median(values[goal[1]]["pagefs"]) if goal[1] in values else 0
        met = other >= limit * medians["pagefs"] if "pagefs" in medians and other else None
        return f"above >= {limit:.2f} x", met
    if kind == "ratio":
        return f">= {limit:.2f} x ext4", ratios["ext4"] >= limit if "ext4" in ratios else None
    return f"< {limit}", medians["pagefs"] < limit if "pagefs" in medians else None


def summarize(values):
    """What the table and the JSON say, row by row."""
    for name, text, unit, goal in ROWS:
        if name not in values:
            continue
        medians = {s: statistics.median(v) for s, v in values[name].items()}
        ratios = {
            s: medians["pagefs"] / m
            for s, m in medians.items()
            if s != "pagefs" and "pagefs" in medians and m > 0
        }
        words, met = judge(goal, medians, ratios, values)
        yield {
            "name": name,
            "text": text,
            "unit": unit,
            "median": medians,
            "ratio": ratios,
            "goal": words,
            "met": met,
            "all": values[name],
        }


def table(rows):
    """Aligned lines."""
    systems = [s for s in SYSTEMS if any(s in r["median"] for r in rows)]
    others = [s for s in systems if s != "pagefs"]
    cells = [["measured", "unit", *systems, *[f"p:{s}" for s in others], "goal", ""]]
    for r in rows:
        cells.append(
            [r["text"], r["unit"]]
            + [page.number(r["median"][s]) if s in r["median"] else "" for s in systems]
            + [f"{r['ratio'][s]:.2f}" if s in r["ratio"] else "" for s in others]
            + [r["goal"], {True: "met", False: "MISSED", None: ""}[r["met"]]]
        )
    widths = [max(len(line[i]) for line in cells) for i in range(len(cells[0]))]
    numeric = range(2, 2 + len(systems) + len(others))
    for line in cells:
        padded = [
            cell.rjust(width) if i in numeric else cell.ljust(width)
            for i, (cell, width) in enumerate(zip(line, widths))
        ]
        print("  ".join(padded).rstrip())


def main():
    if sys.argv[1] == "--page":
        page.write(list(summarize(read(sys.argv[2]))), *sys.argv[3:])
        return
    rows = list(summarize(read(sys.argv[1])))
    table(rows)
    missed = sum(r["met"] is False for r in rows)
    met = sum(r["met"] is True for r in rows)
    print(f"\nGoals: {met} met, {missed} missed.")
    if len(sys.argv) > 2:
        with open(sys.argv[2], "w", encoding="ascii") as out:
            json.dump(rows, out, indent=1)
            out.write("\n")


main()
