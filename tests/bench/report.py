#!/usr/bin/env python3
"""Make a table, and JSON, of measurements.

    report.py MEASUREMENTS [JSON]
    report.py --page MEASUREMENTS DIR MACHINE    DIR/table.md and DIR/ratios.svg
    report.py --publish MEASUREMENTS...          into published.tsv, docs/figures.md and the plot

MEASUREMENTS has lines `row<TAB>system<TAB>value<TAB>version of Postgres`, one for each time that a
thing was measured. What is shown is the median; a ratio is that of the medians, pagefs : the other.
The goals are here.

A row that is published replaces that row of the same version on all systems, so both sides of a
ratio are from one run. Other rows stay; empty published.tsv first to be rid of them.
"""

import json
import pathlib
import statistics
import sys

sys.dont_write_bytecode = True
import page


def sustained_rows(name, text):
    """What each variant of the sustained run measures."""
    return [
        (name, text, "tps", None),
        (f"{name}-p99", f"{text}: p99", "ms", None),
        (f"{name}-bytes", f"{text}: bytes to disk", "B/transaction", None),
        (f"{name}-read", f"{text}: bytes from disk", "B/transaction", None),
        (f"{name}-journal", f"{text}: journal or WAL", "B/transaction", None),
        (f"{name}-cpu", f"{text}: CPU time of the mount", "µs/transaction", None),
    ]


def copy_rows(name, text):
    """What db_under_load measures."""
    return [
        (name, f"{text}: to the first write", "s", None),
        (f"{name}-first", f"{text}: then its first TPC-B transaction", "s", None),
        (f"{name}-scan", f"{text}: the copy's first scan of all accounts", "s", None),
        (f"{name}-next", f"{text}: 1,000 transactions after that scan", "s", None),
        (f"{name}-settled", f"{text}: from the first write until no page is pending", "s", None),
        (f"{name}-parent", f"{text}: production until the first write", "tps", None),
        (f"{name}-scan-parent", f"{text}: production from then until the scan has ended", "tps", None),
        (f"{name}-settled-parent", f"{text}: production until no page is pending", "tps", None),
    ]


def aged_rows(name, text):
    """What aged_count measures."""
    return [
        (f"{name}-scan", f"{text}: a cold scan", "requests", None),
        (f"{name}-mib", f"{text}: fetched for mounting and that scan", "MiB", None),
        (f"{name}-page", f"{text}: a cold page", "blocks", None),
    ]


# A row's text must make sense without its neighbours.
# name, text, unit, goal: ("ratio", at least, against ext4) or ("max", at most) or None
ROWS = [
    *sustained_rows("sustained", "Sustained TPC-B"),
    ("sustained-history", "History of sustained TPC-B, without a manual gc", "B/transaction", ("max", 400)),
    ("sustained-copy-alone", "Production before any copy", "tps", None),
    *copy_rows("sustained-copy", "db create during sustained TPC-B"),
    ("sustained-copy-ten", "Ten db create at once, to their first writes", "s", None),
    ("sustained-copy-template", "The first db create --max-age, which makes the template", "s", None),
    ("sustained-copy-ten-shared", "Ten db create --max-age at once from a template, to their first writes", "s", None),
    *sustained_rows("sustained-slow", "Sustained TPC-B on a slow disk"),
    *sustained_rows("sustained-served", "Sustained replicated TPC-B"),
    ("init", "Bulk load (pgbench -i)", "rows/s", ("ratio", 0.9)),
    ("tpcb-1", "TPC-B, 1 client", "tps", ("ratio", 1.1)),
    ("tpcb-1-fpw", "TPC-B, 1 client, with full_page_writes", "tps", ("ratio", 1.0)),
    ("tpcb-8", "TPC-B, 8 clients", "tps", None),
    ("tpcb-8-fpw", "TPC-B, 8 clients, with full_page_writes", "tps", ("ratio", 1.0)),
    ("tpcb-8-bytes", "Bytes to disk, TPC-B, 8 clients", "B/transaction", None),
    ("tpcb-8-fpw-bytes", "Bytes to disk, TPC-B, 8 clients, with full_page_writes", "B/transaction", None),
    ("select", "Select only, 8 clients", "tps", ("ratio", 1.0)),
    ("select-first", "Select only, 8 clients, just after writes", "tps", None),
    ("snapshots", "TPC-B, 8 clients, a snapshot each second", "tps", None),
    ("busy", "TPC-B, 8 clients, beside four busy loops", "tps", None),
    ("latency-checkpoint", "Commits during a checkpoint: p99", "ms", None),
    ("latency-checkpoint-p50", "Commits during a checkpoint: median", "ms", None),
    ("latency-sort", "Commits during a sort: p99", "ms", None),
    ("latency-sort-p50", "Commits during a sort: median", "ms", None),
    ("spill-sort", "A sort that spills", "rows/s", None),
    ("spill-join", "A hash join that spills", "rows/s", None),
    ("temp", "A large temporary table", "rows/s", None),
    ("temp-small", "Small temporary tables", "1/s", None),
    ("copy", "COPY", "rows/s", None),
    ("copy-ingest", "From the end of COPY until the pageserver has it all", "s", None),
    ("index", "CREATE INDEX", "rows/s", None),
    ("vacuum", "VACUUM", "rows/s", None),
    ("dump", "pg_restore -j2", "rows/s", None),
    ("cold-scan", "Cold scan", "MiB/s", None),
    ("throttled-scan", "Cold scan on a slow disk", "MiB/s", None),
    ("warm-restart", "Cold scan with a warm disk cache", "MiB/s", None),
    ("warm-restart-fetched", "Fetched for a cold scan with a warm disk cache", "MiB", None),
    ("cold-lookups", "Cold lookups, 4 clients", "1/s", None),
    ("throttled-lookups", "Cold lookups on a slow disk", "1/s", None),
    ("history", "History of TPC-B; ext4: its WAL, by zstd", "B/transaction", None),
    ("first-write", "To the first write on a copy of a busy server", "s", None),
    ("first-write-parent", "TPC-B, 4 clients, without keep-warm", "tps", None),
    ("first-write-warm", "To the first write on a copy of a busy server, with keep-warm", "s", None),
    ("first-write-warm-parent", "TPC-B, 4 clients, with keep-warm", "tps", None),
    ("lazy-wal", "WAL since the checkpoint", "MB", None),
    ("lazy-background", "Work ahead for copies, of all CPU time under that load", "%", None),
    ("lazy-start", "branch create and pg start", "s", None),
    ("lazy-first", "The first copy's first TPC-B transaction", "s", None),
    ("lazy-next", "Its next 2,000 transactions", "s", None),
    ("lazy-scan", "Another copy's first scan of all accounts", "s", None),
    ("lazy-scan-again", "The same scan on the next copy", "s", None),
    ("lazy-psql", "pagefs psql with one query", "s", None),
    ("randread", "8 KiB reads, random", "1/s", None),
    ("seqread", "8 KiB reads, sequential", "1/s", ("ratio", 0.9)),
    ("randwrite", "8 KiB writes, random", "1/s", None),
    ("seqwrite", "8 KiB writes, sequential", "1/s", None),
    ("randwrite-fsync", "8 KiB writes + fsync, random", "1/s", ("ratio", 0.8)),
    ("seqwrite-fsync", "8 KiB writes + fsync, sequential", "1/s", None),
    ("create", "Small files: create", "1/s", ("ratio", 0.6)),
    ("stat", "Small files: first stat", "1/s", ("ratio", 0.5)),
    ("stat-again", "Small files: second stat", "1/s", ("ratio", 0.5)),
    ("rename", "Small files: rename", "1/s", ("ratio", 0.5)),
    ("unlink", "Small files: unlink", "1/s", ("ratio", 0.5)),
    ("branch-p50", "Creating a writable copy: median", "ms", None),
    ("branch-p99", "Creating a writable copy: p99", "ms", ("max", 5)),
    ("branch-query", "From creating a copy to its first query", "s", ("max", 1)),
    ("branch-query-checkpointed", "To the first query after branch create --checkpoint", "s", ("max", 1)),
    ("branch-checkpoint", "The checkpoint of branch create --checkpoint", "s", None),
    ("branch-template", "CREATE DATABASE from a template", "ms", None),
    ("branch-load-none", "TPC-B, 8 clients, while no branch is made", "tps", None),
    ("branch-load", "TPC-B, 8 clients, while a branch is made each second", "tps", ("of", "branch-load-none", 0.95)),
    ("branch-reads-0", "Select only after a mount, a long history", "tps", None),
    ("branch-reads-10", "Select only after a mount, 10 branches", "tps", None),
    ("branch-reads-100", "Select only after a mount, 100 branches", "tps", None),
    ("branch-reads-collected", "Select only after a mount, no branches or history", "tps", None),
    ("history-space", "All history of 1,000,000 transactions", "MiB", ("below", 0.5)),
    ("history-space-zstd", "WAL archive of 1,000,000 transactions, by zstd -3", "MiB", None),
    ("restore", "A point just after a checkpoint, to the first query", "s", ("max", 2)),
    ("restore-far", "A point long after a checkpoint, to the first query", "s", None),
    ("restore-own", "Postgres' recovery alone, with its files in memory", "s", None),
    ("pg-log", "Reading WAL: pg log", "MiB/s", ("times", "pg-log-waldump", 1.0)),
    ("pg-log-waldump", "Reading WAL: pg_waldump --stats", "MiB/s", None),
    ("pg-table", "Size of the small table", "MiB", None),
    ("pg-diff", "pg diff of 200 rows in the small table", "s", None),
    ("pg-undo", "pg undo --apply of 200 rows in the small table", "s", None),
    ("pg-table-large", "Size of the large table", "MiB", None),
    ("pg-diff-large", "pg diff of 200 rows in the large table", "s", ("within", "pg-diff", 2.0)),
    ("pg-undo-large", "pg undo --apply of 200 rows in the large table", "s", ("within", "pg-undo", 2.0)),
    ("pg-diff-memory", "Peak memory of pg diff in the large table", "MiB", ("max", 256)),
    ("pg-undo-memory", "Peak memory of pg undo in the large table", "MiB", ("max", 256)),
    ("pg-restore", "Recovering the large table from a base backup", "s", ("times", "pg-undo-large", 20)),
    ("undo-rows", "UPDATE of a whole table in use: rows", "", None),
    ("undo-update", "UPDATE of a whole table in use: time", "s", None),
    ("undo-whole", "Undoing a whole-table UPDATE", "s", ("within", "undo-update", 3.0)),
    ("undo-batches", "Undoing a whole-table UPDATE with --batch 10000", "s", None),
    ("undo-wait", "Longest wait of a writer during an undo with --batch 10000", "ms", ("max", 1000)),
    ("undo-transactions", "Small DELETEs between other work: their number", "", None),
    ("undo-one", "Undoing one small DELETE", "s", None),
    ("undo-many", "Undoing all small DELETEs", "s", ("within", "undo-one", 10.0)),
    ("undo-memory", "Peak memory of undoing the UPDATE or the DELETEs", "MiB", ("max", 256)),
    ("quorum-tpcb-1", "Replicated TPC-B, 1 client", "tps", ("ratio", 1.5)),
    ("quorum-tpcb-1-embedded", "TPC-B, 1 client, on a local volume", "tps", ("over", "quorum-tpcb-1", 0.7)),
    ("quorum-tpcb-8", "Replicated TPC-B, 8 clients", "tps", ("ratio", 1.5)),
    ("quorum-tpcb-8-embedded", "TPC-B, 8 clients, on a local volume", "tps", ("over", "quorum-tpcb-8", 0.7)),
    ("quorum-bytes", "Sent to each safekeeper or standby in TPC-B", "B/transaction", ("below", 2.0)),
    ("quorum-commit-p50", "Commit of a row, 1 client: median", "ms", None),
    ("quorum-commit-p50-embedded", "Commit of a row on a local volume: median", "ms", None),
    ("quorum-commit-p99", "Commit of a row, 1 client: p99", "ms", None),
    ("quorum-commit-p99-embedded", "Commit of a row on a local volume: p99", "ms", None),
    ("failover", "Failover to an empty machine: to a commit", "s", ("max", 2)),
    ("failover-mount", "Failover to an empty machine: mounting alone", "s", None),
    ("failover-warm", "Failover to a machine that has had the volume", "s", ("max", 2)),
    ("failover-mount-warm", "Failover to a machine that has had the volume: mounting alone", "s", None),
    ("remote-tpcb", "TPC-B, 8 clients, on a volume in S3 with a warm cache", "tps", None),
    ("remote-tpcb-directory", "TPC-B, 8 clients, on a volume in a directory", "tps", ("over", "remote-tpcb", 0.9)),
    ("remote-tpcb-s3backer", "TPC-B, 8 clients, on ext4 on s3backer", "tps", None),
    ("remote-tpcb-small", "TPC-B, 8 clients, on a volume in S3 of which a quarter is cached", "tps", None),
    ("remote-upload", "Uploaded to S3 per byte of changed pages", "bytes", ("max", 1.5)),
    ("remote-cold", "An empty machine, a database in S3: to the first query", "s", ("max", 2)),
    ("remote-cold-mount", "An empty machine, a database in S3: mounting alone", "s", None),
    ("remote-gib", "Size of the database in S3", "GiB", None),
    ("remote-cold-large", "An empty machine, a larger database: to the first query", "s", ("max", 2)),
    ("remote-cold-mount-large", "An empty machine, a larger database: mounting alone", "s", None),
    ("remote-gib-large", "Size of the larger database in S3", "GiB", None),
    ("remote-cold-backup", "An empty machine, a base backup in S3: to the first query", "s", None),
    ("remote-read", "A cold file from end to end, all on these CPUs", "MiB/s", None),
    ("remote-read-store", "Reading the store directly, 8 requests at a time", "MiB/s", ("over", "remote-read", 0.8)),
    ("remote-read-table", "A table's cold file, which compresses, from end to end", "MiB/s", None),
    ("remote-read-2gbit", "A cold file, 2 Gbit/s from the store", "MiB/s", None),
    ("remote-read-store-2gbit", "Reading the store directly, at 2 Gbit/s", "MiB/s", ("over", "remote-read-2gbit", 0.8)),
    ("remote-random-requests", "Cold 8 KiB reads, random: requests each", "", ("max", 1.05)),
    ("remote-random-kib", "Cold 8 KiB reads, random: fetched for each", "KiB", ("max", 128)),
    *aged_rows("aged-fresh", "A table that was just loaded"),
    *aged_rows("aged-written", "The table after 20,000 transactions"),
    *aged_rows("aged-read", "The table after those, and a merge that reads have caused"),
    ("pageserver-read-p50", "Cold random 8 KiB reads over the network: median", "ms", None),
    ("pageserver-read-store-p50", "Cold random 8 KiB reads from S3 at 20 ms: median", "ms", ("slower", "pageserver-read-p50", 20)),
    ("pageserver-read-p99", "Cold random 8 KiB reads over the network: p99", "ms", None),
    ("pageserver-read-store-p99", "Cold random 8 KiB reads from S3 at 20 ms: p99", "ms", None),
    ("pageserver-read-all", "Cold sequential read from a pageserver", "MiB/s", None),
    ("pageserver-memory-1", "Pages from a pageserver's memory, one per call", "1/s", None),
    ("pageserver-constants-1", "Pages from a server that does no work, one per call", "1/s", ("over", "pageserver-memory-1", 0.7)),
    ("pageserver-memory-32", "Pages from a pageserver's memory, 32 per call", "1/s", None),
    ("pageserver-constants-32", "Pages from a server that does no work, 32 per call", "1/s", ("over", "pageserver-memory-32", 0.7)),
    ("pageserver-tpcb", "TPC-B, 8 clients, served, 3 safekeepers", "tps", None),
    ("pageserver-tpcb-embedded", "TPC-B, 8 clients, on a local volume", "tps", ("over", "pageserver-tpcb", 0.7)),
    ("pageserver-tpcb-standbys", "TPC-B, 8 clients, on ext4 with 2 synchronous standbys", "tps", ("over", "pageserver-tpcb", 1.2)),
    ("pageserver-lag", "Random writes at full speed: largest lag, first half", "MiB", ("max", 1024)),
    ("pageserver-lag-later", "Random writes at full speed: largest lag, second half", "MiB", ("max", 1024)),
    ("pageserver-lag-writes", "Random writes at full speed: rate", "MiB/s", None),
    ("pageserver-lag-memory", "Random writes at full speed: peak memory of the pageserver", "MiB", None),
    ("pageserver-takeover-read", "From killing a pageserver to a read from its standby", "s", ("max", 3)),
    ("pageserver-takeover-branch", "From killing a pageserver to a new branch", "s", ("max", 3)),
    ("pageserver-mount", "A served database of 1 GiB, empty caches: mounting", "s", ("max", 1)),
    ("pageserver-query", "A served database of 1 GiB, empty caches: to the first query", "s", None),
    ("pageserver-mount-large", "A large served database, empty caches: mounting", "s", ("max", 1)),
    ("pageserver-query-large", "A large served database, empty caches: to the first query", "s", None),
    ("volumes-count", "Idle volumes on one pageserver, each written once", "", None),
    ("volumes-open-memory", "Pageserver with all volumes open: memory", "MiB", ("max", 512)),
    ("volumes-open-threads", "Pageserver with all volumes open: threads", "", ("max", 64)),
    ("volumes-open-cpu", "Pageserver with all volumes open: share of one CPU", "%", ("max", 1)),
    ("volumes-closed-memory", "Pageserver with all volumes closed: memory", "MiB", ("max", 512)),
    ("volumes-closed-threads", "Pageserver with all volumes closed: threads", "", ("max", 64)),
    ("volumes-closed-cpu", "Pageserver with all volumes closed: share of one CPU", "%", ("max", 1)),
    ("volumes-read-p50", "Cold 8 KiB reads of one volume of several: median", "ms", None),
    ("volumes-read-beside-p50", "Cold 8 KiB reads beside another volume's bulk load: median", "ms", None),
    ("volumes-read-p99", "Cold 8 KiB reads of one volume of several: p99", "ms", None),
    ("volumes-read-beside-p99", "Cold 8 KiB reads beside another volume's bulk load: p99", "ms", ("within", "volumes-read-p99", 3.0)),
    ("volumes-readers-1", "Cold 8 KiB reads from one pageserver with a CPU limit", "IOPS", None),
    ("volumes-readers-3", "Cold 8 KiB reads from three such pageservers", "IOPS", ("times", "volumes-readers-1", 2.5)),
    ("volumes-readers-1-cpu", "Pageservers' CPU time for a cold read, with one reader", "µs", None),
    ("volumes-readers-3-cpu", "Pageservers' CPU time for a cold read, with three readers", "µs", None),
    ("volumes-load", "Bulk load beside another volume's reads", "MiB/s", None),
    ("ha-replica", "pagefs ha: a new standby, to its first query", "s", None),
    ("ha-warm", "From killing the primary's host to a commit on the standby", "s", None),
    ("ha-warm-detected", "From detecting the failure to a commit on the standby", "s", ("max", 1)),
    ("ha-cold", "From killing the primary's host to a commit, without a standby", "s", None),
    ("ha-cold-recovery", "Failover without a standby: Postgres' recovery", "s", None),
    ("ha-cold-detected", "Failover without a standby: from detection, less recovery", "s", ("max", 2)),
    ("ha-failovers", "Failovers", "", None),
    ("ha-acknowledged", "Commits that one client recorded across all failovers", "", None),
    ("ha-lost", "Commits lost in all failovers", "", ("max", 1)),
    ("ha-stores", "Stores that a read searches after all failovers", "", None),
    ("ha-reads", "Cold scan of a snapshot from before all failovers", "MiB/s", None),
    ("ha-reads-after", "Cold scan after all failovers", "MiB/s", None),
    ("ha-wake", "First query on a server that starts on request", "s", ("max", 1)),
    ("follow-replay", "A follower's replay", "MiB/s", None),
    ("follow-replay-evicting", "A follower's replay, with fewer buffers than data", "MiB/s", None),
    ("follow-copy", "pagefs psql on a follower, just after a checkpoint", "s", None),
    ("follow-copy-late", "pagefs psql on a follower, long after a checkpoint", "s", None),
    ("follow-wal", "WAL that the late pagefs psql recovers", "MiB", None),
    *copy_rows("follow-create-late", "db create from a busy follower"),
    ("follow-create-wal", "WAL that db create from a busy follower recovers", "MiB", None),
    ("follow-logical-bulk", "A logical follower's CPU time for a row: bulk inserts", "µs", None),
    ("follow-logical-small", "A logical follower's CPU time for a row: one in each transaction", "µs", None),
    ("follow-logical-updates", "A logical follower's CPU time for a row: bulk updates", "µs", None),
    ("db-create-stopped", "db create from a stopped parent, to the first query", "s", ("max", 0.3)),
    ("db-create-busy", "db create from a busy parent, to the first query", "s", ("max", 1)),
    ("db-create-shared", "db create --max-age 1min from a busy parent, to the first query", "s", ("max", 0.5)),
    ("db-create-warm", "db create from a busy parent with keep-warm, to the first query", "s", ("max", 1)),
    ("db-siblings", "Sibling databases, each written and queried", "", None),
    ("db-first", "Creating one of the first siblings, to its first query", "s", None),
    ("db-last", "Creating one of the last siblings, to its first query", "s", ("within", "db-first", 1.2)),
    ("db-space", "Disk space of the volume with all siblings", "MiB", None),
    ("db-depth-1", "Select only on a new mount, a database at depth 1", "tps", None),
    ("db-depth-25", "Select only on a new mount, the deepest database", "tps", ("times", "db-depth-1", 0.8)),
    ("gateway-select", "Select only, 8 clients, through a proxy", "tps", ("times", "gateway-select-pgbouncer", 0.9)),
    ("gateway-select-pgbouncer", "Select only, 8 clients, through PgBouncer", "tps", None),
    ("gateway-select-tls", "Select only, 8 clients, with TLS, through a proxy", "tps", ("times", "gateway-select-tls-pgbouncer", 0.9)),
    ("gateway-select-tls-pgbouncer", "Select only, 8 clients, with TLS, through PgBouncer", "tps", None),
    *(
        (f"branches-{kind}-{n}", f"CPU time to create a branch of a {kind} volume that has {n:,}", "ms", None)
        for kind in ("local", "served")
        for n in (10, 1000, 10000)
    ),
    *(
        (f"branches-{name}-{process}", f"{text} per small branch: {role}", "KiB", None)
        for name, text in (("memory", "Memory"), ("disk", "Disk space"))
        for process, role in (
            ("active", "active pageserver"),
            ("standby", "standby pageserver"),
            ("sk1", "safekeeper"),
            ("mount", "mount"),
        )
    ),
    ("recovery", "Mount after a crash, 1 GiB journaled", "s", ("max", 3)),
    *(
        row
        for times in (1, 10, 100)
        for row in (
            (f"long-{times}-mount", f"A history of size {times}: mounting it", "s", None),
            (f"long-{times}-memory", f"A history of size {times}: memory after mounting", "MiB", None),
            (f"long-{times}-read", f"A history of size {times}: memory after reads all over it", "MiB", None),
        )
    ),
    ("merge-cores-one", "A full merge, on one core", "s", None),
    ("merge-cores-all", "A full merge, on all cores", "s", None),
    ("memory", "Peak memory, a big database written", "MiB", ("max", 300)),
] + [
    (f"null-{request}-{way}-{cpus}", f"Empty {request}, {transport}{option}", "µs", None)
    for request in ("getattr", "write", "fsync", "create")
    for cpus, option in (("awake", ""), ("noawake", ", noawake"))
    for way, transport in (("dev", "/dev/fuse"), ("uring", "io_uring"))
]
SYSTEMS = ["pagefs", "previous", "plain", "other-pagefs", "nouring", "pagefs-defaults", "served", "ext4"]
SYSTEMS += ["awake", "ext4-defaults", "standbys", "xfs", "btrfs"]

# Text, what is divided by what (each a row and a system), and the goal for that ratio.
COMPARISONS = [
    ("Sustained TPC-B, twice as much data as memory", "sustained pagefs", "sustained ext4", ">= 0.8"),
    ("Sustained TPC-B, twice as much data as memory", "sustained pagefs", "sustained btrfs", ""),
    ("Sustained TPC-B: bytes to disk", "sustained-bytes pagefs", "sustained-bytes ext4", "<= 0.25"),
    ("Sustained TPC-B: bytes from disk", "sustained-read pagefs", "sustained-read ext4", ""),
    ("Sustained TPC-B: time of a transaction, p99", "sustained-p99 pagefs", "sustained-p99 ext4", ""),
    ("Sustained TPC-B on a slow disk", "sustained-slow pagefs", "sustained-slow ext4", ">= 1.5"),
    ("Sustained TPC-B, served", "sustained-served served", "sustained-served standbys", ">= 1.5"),
    ("TPC-B in turns of a second", "alternating-8 pagefs", "alternating-8 ext4", ">= 0.8"),
    ("TPC-B in turns, with the recommended settings", "alternating-8 pagefs+all", "alternating-8 ext4+all", ">= 0.85"),
    ("TPC-B in turns, served", "alternating-8 served", "alternating-8 standbys", ">= 1.0"),
    *(
        (f"TPC-B in turns, {who}, with {text}", f"alternating-{n} pagefs+{name}", f"alternating-{n} pagefs", "")
        for name, text in (("buffers", "larger buffers"), ("datasync", "open_datasync"), ("delay", "commit_delay"))
        for n, who in ((8, "8 clients"), (1, "1 client"))
    ),
    ("A follower's replay, beside a standby's", "follow-replay pagefs", "follow-replay ext4", ">= 0.8"),
    ("A follower's replay, with fewer buffers than data", "follow-replay-evicting pagefs",
     "follow-replay-evicting ext4", ">= 0.8"),
    ("A logical follower's CPU time, beside a subscription's: bulk inserts", "follow-logical-bulk pagefs",
     "follow-logical-bulk ext4", "<= 2"),
    ("A logical follower's CPU time, beside a subscription's: small transactions", "follow-logical-small pagefs",
     "follow-logical-small ext4", "<= 2"),
    ("TPC-B, 8 clients", "tpcb-8 pagefs", "tpcb-8 ext4", ">= 1.0"),
    ("TPC-B, 8 clients", "tpcb-8 pagefs", "tpcb-8 ext4-defaults", ""),
    ("TPC-B, 8 clients, untuned", "tpcb-8 pagefs-defaults", "tpcb-8 ext4-defaults", ""),
    ("TPC-B, 8 clients, a snapshot each second", "snapshots pagefs", "snapshots btrfs", ">= 1.5"),
    ("TPC-B, 8 clients, beside four busy loops", "busy pagefs", "busy ext4", ">= 1.2"),
    ("Time of commits during a checkpoint, p99", "latency-checkpoint pagefs", "latency-checkpoint ext4", "<= 1.0"),
    ("Time of commits during a sort, p99", "latency-sort pagefs", "latency-sort ext4", "<= 1.0"),
    ("A sort that spills", "spill-sort pagefs", "spill-sort ext4", ">= 0.95"),
    ("A hash join that spills", "spill-join pagefs", "spill-join ext4", ">= 0.95"),
    ("A large temporary table", "temp pagefs", "temp ext4", ">= 0.8"),
    ("Small temporary tables", "temp-small pagefs", "temp-small ext4", ">= 0.8"),
    ("COPY", "copy pagefs", "copy ext4", ">= 0.8"),
    ("CREATE INDEX", "index pagefs", "index ext4", ">= 0.8"),
    ("VACUUM", "vacuum pagefs", "vacuum ext4", ">= 0.8"),
    ("pg_restore -j2", "dump pagefs", "dump ext4", ">= 0.8"),
    ("Cold scan", "cold-scan pagefs", "cold-scan ext4", ">= 0.7"),
    ("Cold scan on a slow disk", "throttled-scan pagefs", "throttled-scan ext4", ">= 2.7"),
    ("Cold lookups", "cold-lookups pagefs", "cold-lookups ext4", ">= 0.7"),
    ("Cold lookups on a slow disk", "throttled-lookups pagefs", "throttled-lookups ext4", ">= 1.0"),
    ("Served TPC-B, 8 clients", "tpcb-8 served", "tpcb-8 standbys", ">= 1.5"),
    ("Served TPC-B, 8 clients", "tpcb-8 served", "tpcb-8 pagefs", ">= 0.7"),
    ("Served cold scan", "cold-scan served", "cold-scan pagefs", ">= 0.7"),
    ("Served cold scan with a warm disk cache", "warm-restart served", "cold-scan pagefs", ""),
    ("Served COPY", "copy served", "copy pagefs", ">= 0.7"),
    ("Bytes of history, TPC-B; ext4: its WAL, by zstd", "history pagefs", "history ext4", "<= 0.5"),
    ("Time to the first write on a copy of a busy server", "first-write pagefs", "first-write btrfs", ""),
    ("Time to the first write on a copy, with keep-warm", "first-write-warm pagefs", "first-write btrfs", "<= 0.125"),
    ("TPC-B of a server that is kept warm", "first-write-warm-parent pagefs", "first-write-parent pagefs", ""),
]


def read(path):
    """Values by version of Postgres, oldest first, then by row, then by system."""
    versions = {}
    with open(path, encoding="ascii") as lines:
        for line in lines:
            row, system, value, version = line.rstrip("\n").split("\t")
            values = versions.setdefault(int(version), {})
            values.setdefault(row, {}).setdefault(system, []).append(float(value))
    return dict(sorted(versions.items()))


def compare(values):
    """The comparisons of which both sides were measured, by their place in the list."""
    found = {}
    for place, (text, *sides, goal) in enumerate(COMPARISONS):
        (row, system), (other_row, other) = (side.split() for side in sides)
        ours, theirs = values.get(row, {}).get(system), values.get(other_row, {}).get(other)
        if not ours or not theirs or min(theirs) <= 0:
            continue
        ratio = statistics.median(ours) / statistics.median(theirs)
        met = None
        if goal:
            sign, limit = goal.split()
            met = ratio >= float(limit) if sign == ">=" else ratio <= float(limit)
        baseline = "local volume" if system == "served" else "without" if "+" in system else "no keep-warm"
        found[place] = {
            "text": text,
            "beside": baseline if other == "pagefs" else page.HEADINGS.get(other, other),
            "ratio": ratio,
            "rounds": [a / b for a, b in zip(ours, theirs)],
            "goal": goal,
            "met": met,
        }
    return found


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


VERDICTS = {True: "met", False: "MISSED", None: ""}


def print_aligned(cells, numeric):
    """The columns with these numbers are aligned right."""
    widths = [max(len(line[i]) for line in cells) for i in range(len(cells[0]))]
    for line in cells:
        padded = [
            cell.rjust(width) if i in numeric else cell.ljust(width)
            for i, (cell, width) in enumerate(zip(line, widths))
        ]
        print("  ".join(padded).rstrip())


def print_rows(rows):
    """All that was measured."""
    systems = [s for s in SYSTEMS if any(s in r["median"] for r in rows)]
    others = [s for s in systems if s != "pagefs"]
    cells = [["measured", "unit", *systems, *[f"p:{s}" for s in others], "goal", ""]]
    for r in rows:
        cells.append(
            [r["text"], r["unit"]]
            + [page.number(r["median"][s]) if s in r["median"] else "" for s in systems]
            + [f"{r['ratio'][s]:.2f}" if s in r["ratio"] else "" for s in others]
            + [r["goal"], VERDICTS[r["met"]]]
        )
    print_aligned(cells, range(2, 2 + len(systems) + len(others)))


def print_comparisons(comparisons):
    """Each ratio beside its goal."""
    cells = [["compared", "beside", "ratio", "rounds", "goal", ""]]
    for c in comparisons:
        numbers = [f"{c['ratio']:.2f}", page.spread(c["rounds"])]
        cells.append([c["text"], c["beside"], *numbers, c["goal"], VERDICTS[c["met"]]])
    print()
    print_aligned(cells, (2, 3))


def report(path, json_path=None):
    """For a terminal, and as JSON."""
    everything, judged = [], []
    for version, values in read(path).items():
        rows, comparisons = list(summarize(values)), list(compare(values).values())
        print(f"\nPostgres {version}")
        print_rows(rows)
        if comparisons:
            print_comparisons(comparisons)
        everything += [{**row, "postgres": version} for row in rows]
        judged += [each["met"] for each in rows + comparisons]
    print(f"\nGoals: {judged.count(True)} met, {judged.count(False)} missed.")
    if json_path:
        pathlib.Path(json_path).write_text(json.dumps(everything, indent=1) + "\n", "ascii")


def render(path, machine):
    """The tables, both plots, and the headline. Of later versions only comparisons are shown."""
    versions = read(path)
    oldest = min(versions, default=0)
    rows = list(summarize(versions.get(oldest, {})))
    comparisons = {version: compare(values) for version, values in versions.items()}
    parts = (
        page.tables(rows, comparisons, machine),
        page.plot(rows, f"{machine}, Postgres {oldest}"),
        page.course(versions.get(oldest, {}).get("sustained-course", {})),
        page.headline(rows),
    )
    return ["\n".join(lines) + "\n" for lines in parts]


def write_page(path, directory, machine):
    """Write all of that into a directory."""
    names = "table.md", "ratios.svg", "sustained.svg", "headline.md"
    for name, text in zip(names, render(path, machine)):
        pathlib.Path(directory, name).write_text(text, "utf-8")


def publish(*paths):
    """The machine is the one that figures.md names."""
    here = pathlib.Path(__file__).resolve().parent
    published, docs = here / "published.tsv", here.parent.parent / "docs"
    kept = []
    for path in (published, *paths):
        new = [line.split("\t") for line in pathlib.Path(path).read_text("ascii").splitlines()]
        replaced = {(row, version) for row, _, _, version in new}
        kept = [fields for fields in kept if (fields[0], fields[3]) not in replaced] + new
    published.write_text("".join("\t".join(fields) + "\n" for fields in kept), "ascii")
    figures = (docs / "figures.md").read_text("utf-8")
    tables, plot, course, headline = render(published, page.MACHINE.search(figures)[1])
    (docs / "figures.md").write_text(page.replace_tables(figures, tables), "utf-8")
    (docs / "ratios.svg").write_text(plot, "utf-8")
    (docs / "sustained.svg").write_text(course, "utf-8")
    readme = docs.parent / "README.md"
    readme.write_text(page.replace_tables(readme.read_text("utf-8"), headline), "utf-8")


if sys.argv[1] == "--page":
    write_page(*sys.argv[2:])
elif sys.argv[1] == "--publish":
    publish(*sys.argv[2:])
else:
    report(*sys.argv[1:])
