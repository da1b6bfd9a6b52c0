"""Which measurements the README and docs/figures.md show, and under which names."""

from typing import NamedTuple


class Row(NamedTuple):
    """`name` is what a case passes to `result`. {another-row} in the text is that row's value."""

    name: str
    text: str
    unit: str


class Table(NamedTuple):
    """A page's table is found by its title. `ratios` has pairs of systems: ours, and the other."""

    title: str
    columns: dict  # system: heading
    ratios: list
    rows: list


def table(title, columns, ratios, *rows):
    return Table(title, columns, ratios, [Row(*row) for row in rows])


def sustained_rows(name, text):
    return [
        (name, text, "tps"),
        (f"{name}-p99", f"{text}: time of a transaction, p99", "ms"),
        (f"{name}-bytes", f"{text}: written to disk for a transaction", "bytes"),
    ]


COLD_SYSTEMS = {
    "store": "mount", "restored": "restored", "aged": "aged", "past": "past", "served": "served",
    "s3backer": "s3backer", "download": "curl",
}  # fmt: skip
COLD_VOLUMES = [system for system in COLD_SYSTEMS if system != "s3backer"]


def cold_table(title: str, case: str, *systems: str) -> Table:
    rows = [
        ("fill", "8 clients' lookups, until 80 % of their rate from the cache", "s"),
        ("fill-requests", "Requests until then", ""),
        ("scan", "A scan", "s"),
        ("scan-cached", "The same from the cache", "s"),
        ("parallel", "A scan with two workers", "s"),
        ("parallel-cached", "The same from the cache", "s"),
        ("scan-unread", "Fetched until the scan's end, and not read", "MiB"),
        ("start", "From mounting to the first query", "s"),
        ("start-cached", "The same with the cache", "s"),
        ("start-requests", "GET requests until then", ""),
        ("start-unread", "Fetched until then, and not read", "MiB"),
    ]
    named = ((f"{case}-{name}", text, unit) for name, text, unit in rows
             if "aged" in systems or not name.startswith("parallel"))  # only there with workers
    return table(title, {system: COLD_SYSTEMS[system] for system in systems}, [], *named)


def import_rows(database: str, text: str) -> list[tuple[str, str, str]]:
    return [
        (f"import-{database}-custom", f"{text}: an archive", "s"),
        (f"import-{database}-plain", "Plain SQL", "s"),
        (f"import-{database}-cluster", "A stopped cluster", "s"),
    ]


def load_rows(name: str, text: str) -> list[tuple[str, str, str]]:
    return [
        (name, text, "MiB/s"),
        (f"{name}-slowest", "The slowest tenth, relative to the first", ""),
        (f"{name}-bytes", "Written to disk for each byte", "bytes"),
        (f"{name}-runs", "Most runs at the end of a tenth", ""),
        (f"{name}-kept", "The part of their input that merges keep", "%"),
    ]


def model_rows(name: str, text: str) -> list[tuple[str, str, str]]:
    return [
        (f"{name}-rate", f"{text}: journal", "MiB/s"),
        (f"{name}-slowest", "The slowest tenth, relative to the first", ""),
        (f"{name}-rewritten", "Rewritten by merges for each byte", "bytes"),
        (f"{name}-runs", "Most runs", ""),
    ]


PAGEFS = {"pagefs": "pagefs"}
WITH_EXT4 = {"pagefs": "pagefs", "ext4": "ext4"}
TO_EXT4 = [("pagefs", "ext4")]

FIGURES = [
    table(
        "sustained load", WITH_EXT4, TO_EXT4,
        *sustained_rows("sustained", "TPC-B"),
        *sustained_rows("sustained-slow", "On a slow disk"),
        *sustained_rows("transactions", "Tuned for transactions"),
        *sustained_rows("transactions-slow", "Tuned, on a slow disk"),
    ),
    table(
        "the same load on btrfs",
        PAGEFS | {"btrfs": "btrfs", "btrfs-no-images": "btrfs without page images"},
        [("pagefs", "btrfs"), ("pagefs", "btrfs-no-images")],
        *sustained_rows("sustained-btrfs", "TPC-B"),
    ),
    table(
        "other sustained loads", WITH_EXT4, TO_EXT4,
        *sustained_rows("sysbench", "sysbench"),
        ("half-load", "TPC-B at half of ext4's capacity", "tps"),
        ("half-load-p50", "Time of a transaction, median", "ms"),
        ("half-load-p99", "Time of a transaction, p99", "ms"),
        ("half-load-cpu", "The machine's CPU time for a transaction", "µs"),
    ),
    table(
        "20 GiB", WITH_EXT4, TO_EXT4,
        *load_rows("load", "COPY"),
        ("load-read-p50", "A point read meanwhile, median", "ms"),
        ("load-read-p99", "A point read meanwhile, p99", "ms"),
        *load_rows("append", "Appends"),
    ),
    table(
        "computed load", {"1-tib": "1 TiB", "10-tib": "10 TiB"}, [],
        *model_rows("model-appended", "Mostly appended pages"),
        *model_rows("model-rewritten", "Nothing can be kept"),
    ),
    table(
        "serial section", {"pagefs": "measured, µs", "ceiling": "computed ceiling"}, [],
        ("serial-commit-1", "The commit lock, for a write of one writer", "writes/s"),
        ("serial-commit-16", "With 16 writers", "writes/s"),
        ("serial-commit-queued", "With 16 writers that all wait", "writes/s"),
        ("serial-inode", "The inode's lock, for a page with a delta", "writes/s"),
        ("serial-flush-1", "A flush on one thread, for 8 KiB", "MiB/s"),
        ("serial-flush-16", "Its serial part with 16 threads", "MiB/s"),
        ("serial-merge-1", "A merge on one thread, for 8 KiB", "MiB/s"),
        ("serial-merge-16", "Its serial part with 16 threads", "MiB/s"),
    ),
    table(
        "short runs", WITH_EXT4, TO_EXT4,
        ("tpcb-1", "TPC-B, 1 client", "tps"),
        ("tpcb-8", "TPC-B, 8 clients", "tps"),
        ("select", "Select only, 8 clients", "tps"),
        ("latency-checkpoint", "Commits during a checkpoint, p99", "ms"),
        ("history", "History of a TPC-B transaction", "bytes"),
        ("spill-sort", "A sort that spills", "rows/s"),
        ("spill-join", "A hash join that spills", "rows/s"),
        ("temp", "A large temporary table", "rows/s"),
        ("temp-small", "Small temporary tables", "1/s"),
        ("copy", "COPY", "rows/s"),
        ("index", "CREATE INDEX", "rows/s"),
        ("vacuum", "VACUUM", "rows/s"),
        ("dump", "pg_restore -j2", "rows/s"),
        ("cold-scan", "Cold scan", "MiB/s"),
        ("cold-lookups", "Cold lookups", "1/s"),
        ("throttled-scan", "Cold scan on a slow disk", "MiB/s"),
        ("throttled-lookups", "Cold lookups on a slow disk", "1/s"),
    ),
    table(
        "setting, and its load", {"pagefs": "tuned", "default": "default"}, [("pagefs", "default")],
        ("tuning-images", "`full_page_writes`: TPC-B", "tps"),
        ("tuning-recycle", "`wal_recycle`: COPY", "rows/s"),
        ("tuning-zeros", "`wal_init_zero`: COPY", "rows/s"),
        ("tuning-delay", "`wal_writer_delay`: COPY", "rows/s"),
        ("tuning-ahead-pagefs", "`effective_io_concurrency`: a cold bitmap scan", "rows/s"),
        ("tuning-ahead-served", "`effective_io_concurrency`: that scan, served", "rows/s"),
        ("tuning-io-method", "`io_method`: that scan", "rows/s"),
        ("tuning-workload-scan", "`--workload transactions`: a repeated scan", "MiB/s"),
        ("tuning-workload-copy", "`--workload transactions`: COPY", "rows/s"),
    ),
    table(
        "with `light_compression`", {"light": "pagefs", "ext4": "ext4"}, [("light", "ext4")],
        ("cold-scan", "Cold scan", "MiB/s"),
        ("cold-lookups", "Cold lookups", "1/s"),
    ),
    table(
        "layers", {"light": "with `light_compression`", "pagefs": "without"}, [("light", "pagefs")],
        ("space-orders", "The orders, with their indexes", "MiB"),
        ("space-tpcb", "pgbench's tables", "MiB"),
    ),
    table(
        "a test suite", {"pagefs": "`dev up`", "dev-run": "`dev run`", "ext4": "ext4"},
        [("pagefs", "ext4"), ("dev-run", "ext4")],
        ("usual-suite-cpu", "Tests that roll back: CPU time", "s"),
        ("usual-suite-time", "Tests that roll back: time", "s"),
        ("suite-cpu", "Tests that clone and truncate: CPU time", "s"),
        ("suite-time", "Tests that clone and truncate: time", "s"),
    ),
    table(
        "a copy of a resting primary", {"pagefs": "lazy redo", "plain": "plain recovery", "managed": "a managed parent"}, [],
        ("copy-rested-commit", "To its first commit, with {copy-wal} MiB of WAL to recover", "s"),
        ("copy-rested-full", "To its full speed", "s"),
        ("copy-rested-first", "Its first 1,000 transactions", "s"),
        ("copy-rested-scan", "Its first scan", "s"),
        ("copy-rested-later", "1,000 transactions at full speed", "s"),
        ("copy-psql", "`pagefs psql` with one query", "s"),
    ),
    table(
        "a copy with much WAL", {"pagefs": "lazy redo", "plain": "plain recovery"}, [],
        ("copy-large-commit", "To its first commit, with {copy-large-wal} MiB of WAL to recover", "s"),
        ("copy-large-full", "To its full speed", "s"),
        ("copy-large-first", "Its first 1,000 transactions", "s"),
        ("copy-large-scan", "Its first scan", "s"),
        ("copy-large-later", "1,000 transactions at full speed", "s"),
    ),
    table(
        "copies of busy servers", PAGEFS, [],
        ("branch", "Creating a branch under TPC-B", "ms"),
        ("copy-follower-commit", "A follower, {copy-follower-wal} MiB after a checkpoint: to the first commit", "s"),
        ("copy-follower-full", "That follower: to full speed", "s"),
        ("copy-sustained-commit", "A primary under sustained load: to the first commit", "s"),
        ("copy-sustained-first", "That primary: the copy's first 1,000 transactions", "s"),
        ("copy-sustained-later", "That primary: 1,000 transactions at full speed", "s"),
        ("copy-sustained-full", "That primary: to full speed", "s"),
        ("sustained-before", "That primary's own rate, before the copy", "tps"),
        ("sustained-meanwhile", "Its own rate meanwhile", "tps"),
        ("sustained-ten", "Ten copies of it at once, to their first commits", "s"),
        ("sustained-template", "Its first copy with `--max-age`, which makes a template", "s"),
        ("sustained-ten-shared", "Ten at once from that template", "s"),
    ),
    table(
        "`db create`, to the first query", PAGEFS, [],
        ("db-create-stopped", "From a stopped parent", "s"),
        ("db-create-busy", "From a busy parent, soon after its checkpoint", "s"),
        ("db-create-warm", "From that parent, with `pg keep-warm`", "s"),
        ("db-create-shared", "From that parent, with `--max-age`", "s"),
    ),
    table(
        "selects through a proxy", {"pagefs": "gateway", "pgbouncer": "PgBouncer"}, [("pagefs", "pgbouncer")],
        ("gateway-select", "8 clients", "tps"),
        ("gateway-select-tls", "8 clients, with TLS", "tps"),
    ),
    table(
        "followers", {"pagefs": "pagefs", "ext4": "Postgres on ext4"}, TO_EXT4,
        ("follow-replay", "Physical: replay", "MiB/s"),
        ("follow-logical-bulk", "Logical: CPU time for a row of a bulk insert", "µs"),
        ("follow-logical-updates", "Logical: for a row of a bulk update", "µs"),
        ("follow-logical-small", "Logical: for a transaction of one row", "µs"),
    ),
    table(
        "mistakes", WITH_EXT4, [],
        ("pg-log", "Reading WAL: `pg log`, or `pg_waldump --stats`", "MiB/s"),
        ("pg-diff", "`pg diff` of 200 rows in {pg-table} MiB", "s"),
        ("pg-diff-large", "`pg diff` of 200 rows in {pg-table-large} MiB", "s"),
        ("pg-undo", "Undoing 200 rows in {pg-table} MiB", "s"),
        ("pg-undo-large", "Undoing 200 rows in {pg-table-large} MiB, or restoring a base backup", "s"),
        ("undo-update", "An UPDATE of {undo-rows} rows in a table that is in use", "s"),
        ("undo-whole", "Undoing it", "s"),
        ("undo-batches", "Undoing it with `--batch 10000`", "s"),
        ("undo-wait", "The longest wait of a writer during those batches", "ms"),
        ("undo-many", "Undoing {undo-transactions} small DELETEs", "s"),
        ("undo-memory", "Peak memory of these undos, without Postgres", "MiB"),
    ),
    table(
        "durable on three machines", {"served": "served", "standbys": "ext4 with standbys"}, [("served", "standbys")],
        *sustained_rows("sustained-served", "Sustained TPC-B"),
        ("tpcb-8", "Short TPC-B, 8 clients", "tps"),
    ),
    table(
        "where the pages are", {"pagefs": "local", "served": "served", "store": "in S3"}, [],
        ("copy", "COPY", "rows/s"),
        ("cold-scan", "Cold scan", "MiB/s"),
        ("remote-tpcb", "Short TPC-B, with a warm cache", "tps"),
        ("cold-read-p50", "A cold read of 8 KiB, median", "ms"),
        ("cold-read-p99", "A cold read of 8 KiB, p99", "ms"),
        ("first-query", "From mounting on an empty machine to the first query", "s"),
    ),
    table(
        "a commit in the bucket", {"store": "pagefs", "put": "a plain PUT"}, [("store", "put")],
        ("bucket-commit-30", "30 ms: a commit of one client, with {bucket-puts-30} PUT requests", "ms"),
        ("bucket-commit-5", "5 ms: the same", "ms"),
        ("bucket-many-30", "30 ms: 64 clients, beside 64 commits in the time of two PUTs", "tps"),
        ("bucket-many-5", "5 ms: the same", "tps"),
    ),
    table(
        "beside s3backer", {"store": "pagefs", "s3backer": "s3backer"}, [("store", "s3backer")],
        ("bucket-one-30", "30 ms: one client", "tps"),
        ("bucket-one-5", "5 ms: one client", "tps"),
    ),
    table(
        "what waiting costs, at 30 ms", {"store": "bucket", "lagging": "never", "pagefs": "local"},
        [("store", "lagging"), ("store", "pagefs")],
        ("bucket-copy", "COPY of 1 GB, until it is uploaded", "rows/s"),
        ("bucket-unsynced", "8 clients with `synchronous_commit=off`", "tps"),
    ),
    cold_table("1.5 GB, on an empty machine", "bucket-cold", *COLD_SYSTEMS),
    cold_table("the same at 100 MB/s a connection", "bucket-cold-limited", *COLD_VOLUMES),
    cold_table("15 GB, at 100 MB/s", "bucket-cold-large", "store", "restored", "download"),
    cold_table("15 GB, in another run", "bucket-cold-large-more", "past", "served"),
    cold_table("an application, at 100 MB/s", "bucket-cold-schema", "restored"),
    table(
        "the restored backup of 1.5 GB", {"restored": "restored"}, [],
        ("bucket-cold-first-start", "Its very first start, which begins a new timeline", "s"),
        ("bucket-cold-rate-cached", "Lookups from the disk cache", "1/s"),
        ("bucket-cold-rate-memory", "Lookups from the kernel's cache", "1/s"),
        ("bucket-cold-memory", "Until 80 % of that, on an empty machine", "s"),
        ("bucket-cold-memory-cached", "The same with a full disk cache", "s"),
    ),
    table(
        "after a bulk load", {"store": "bucket", "served": "served", "ext4": "ext4"}, [],
        ("lost-pg_ctl", "From mounting on a new machine until `pg_ctl start` returns", "s"),
        ("lost-start", "The same with `pagefs pg start`", "s"),
        ("lost-replica", "A new replica on a new machine", "s"),
    ),
    table(
        "import", {"pagefs": "`import`", "dev": "`dev init`", "store": "bucket", "ext4": "ext4"},
        TO_EXT4,
        *import_rows("many", "304 tables"),
        *import_rows("one", "One table"),
        ("import-cp", "A table's file of 358 MiB, written in pieces of 128 KiB and synced", "s"),
    ),
    table(
        "failover", WITH_EXT4, [],
        ("ha-warm", "From killing the primary's host to a commit on the standby", "s"),
        ("ha-warm-detected", "From detecting that failure to the commit", "s"),
        ("ha-cold", "From killing the host to a commit, without a standby", "s"),
        ("ha-lost", "Commits lost in {ha-failovers} failovers", ""),
        ("ha-replica", "A new standby, to its first query", "s"),
        ("ha-wake", "The first query on a server that starts on request", "s"),
        ("pageserver-takeover-read", "From killing a pageserver to a read from its standby", "s"),
    ),
    table(
        "scale", PAGEFS | {"served": "served"}, [],
        ("branches-10000", "CPU time to create a branch beside 10,000 others", "ms"),
        ("db-last", "Creating the last of {db-siblings} databases, to its first query", "s"),
        ("db-space", "Disk space of them all", "MiB"),
        ("volumes-open-memory", "A pageserver with {volumes-count} idle volumes open: memory", "MiB"),
        ("volumes-open-cpu", "Its share of one CPU", "%"),
        ("volumes-closed-memory", "Its memory with all of them closed", "MiB"),
        ("volumes-readers-1", "Cold reads from one pageserver with a tenth of a CPU", "1/s"),
        ("volumes-readers-3", "Cold reads from three such pageservers", "1/s"),
        ("volumes-misses-cpu", "A read from 4 GiB with a small cache: the pageserver's CPU", "µs"),
        ("volumes-misses-kib", "What the pageserver reads for that", "KiB"),
    ),
]

# The README's copies, by name and system: each has the rows NAME-commit and NAME-full.
HEADLINE_COPIES = {
    ("copy-rested", "managed"): "a database that pagefs manages, at rest",
    ("copy-rested", "pagefs"): "a primary with {copy-wal} MiB of WAL since its checkpoint",
    ("copy-large", "pagefs"): "a primary with {copy-large-wal} MiB, on a slower machine",
    ("copy-large", "plain"): "the same with Postgres' own recovery, for comparison",
    ("copy-follower", "pagefs"): "a follower with {copy-follower-wal} MiB",
    ("copy-sustained", "pagefs"): "a primary whose load keeps both CPUs busy",
}
# The README's test suites.
HEADLINE_SUITES = {
    "usual-suite-time": "one migration, and tests that roll back",
    "suite-time": "tests that clone a template and truncate all tables",
}
# The README's ratios of pagefs to another system, by name and system.
HEADLINE_RATIOS = {
    ("sustained", "ext4"): "sustained TPC-B, with twice as much data as memory",
    ("sustained-slow", "ext4"): "the same on a slow disk (125 MB/s, 3,000 IOPS, 1 ms a sync)",
    ("transactions", "ext4"):
        "sustained TPC-B, [tuned for transactions](docs/guides/tuning.md#transactions-or-scans)",
    ("sustained-btrfs", "btrfs"): "sustained TPC-B, on a slower machine",
    ("sustained-btrfs", "btrfs-no-images"): "the same",
    ("tpcb-8", "ext4"): "a short TPC-B run, with all data in memory",
    ("copy", "ext4"): "COPY",
    ("cold-scan", "ext4"): "a cold scan",
    ("throttled-scan", "ext4"): "a cold scan on the slow disk",
}
# The README's times, by the title of their table: text, name, unit, our system, and another one.
HEADLINE_TIMES = {
    "a bucket that answers after 30 ms": [
        ("a commit of one client", "bucket-commit-30", "ms", "store", "put"),
        ("from mounting 1.5 GB on an empty machine to the first query", "bucket-cold-start", "s",
         "store", "s3backer"),
        ("a scan of those 1.5 GB there", "bucket-cold-scan", "s", "store", "s3backer"),
    ],
    "importing 500 MB": [
        ("304 tables from an archive", "import-many-custom", "s", "pagefs", "ext4"),
        ("304 tables from plain SQL", "import-many-plain", "s", "pagefs", "ext4"),
        ("one table from an archive", "import-one-custom", "s", "pagefs", "ext4"),
    ],
}
HEADLINE_SYSTEMS = {"btrfs-no-images": "btrfs without page images", "put": "a plain PUT"}
