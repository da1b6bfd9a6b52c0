"""The tables and the plot of docs/figures.md, from the rows that report.py has summarized."""

import re
import statistics
from html import escape

# The plot shows rates, of which more is better. Its labels must make sense without a neighbour.
PLOTTED = {
    "sustained": "Sustained TPC-B, larger than memory",
    "sustained-slow": "Sustained TPC-B, slow disk",
    "tpcb-1": "TPC-B, 1 client",
    "tpcb-8": "TPC-B, 8 clients",
    "tpcb-8-fpw": "TPC-B, 8 clients, full_page_writes on",
    "select": "Select only, 8 clients",
    "busy": "TPC-B beside four busy loops",
    "spill-sort": "A sort that spills",
    "spill-join": "A hash join that spills",
    "temp": "A large temporary table",
    "temp-small": "Small temporary tables",
    "init": "Bulk load",
    "copy": "COPY",
    "index": "CREATE INDEX",
    "vacuum": "VACUUM",
    "dump": "pg_restore -j2",
    "cold-scan": "Cold scan",
    "cold-lookups": "Cold lookups",
    "throttled-scan": "Cold scan, slow disk",
    "throttled-lookups": "Cold lookups, slow disk",
    "seqread": "Sequential reads",
    "randread": "Random reads",
    "randwrite-fsync": "Random writes with fsync",
    "create": "Small files: create",
    "stat": "Small files: first stat",
    "rename": "Small files: rename",
}
HEADLINE = {
    "sustained": "sustained TPC-B, with twice as much data as memory",
    "sustained-slow": "sustained TPC-B on a slow disk (125 MB/s, 3,000 IOPS)",
    "tpcb-8": "a short TPC-B run, with all data in memory",
    "copy": "COPY",
    "cold-scan": "a cold scan",
    "throttled-scan": "a cold scan on a slow disk (125 MB/s)",
}
HEADLINE_TIMES = {
    "lazy-start": "the start of a copy of a busy server, with {lazy-wal} MB of WAL to recover",
    "sustained-copy": "a copy during sustained TPC-B, to its first commit",
}
COLOURS = {"pagefs": "#1f6fb5", "ext4": "black", "btrfs": "#c46a00"}
LEFT, WIDTH, TOP, STEP = 270, 430, 56, 26

# The tables of values, each with the prefixes of its rows' names. The longest prefix decides.
TOPICS = {
    "sustained load": ["sustained"],
    "sustained replicated load": ["sustained-served"],
    "copies under sustained load": ["sustained-copy"],
    "transactions": ["tpcb-", "select", "snapshots", "busy", "latency-", "history"],
    "queries, loads and files": [""],
    "copies of a busy primary": ["lazy-"],
    "copies": ["first-write", "branch-", "db-create", "restore"],
    "followers": ["follow-"],
    "mistakes": ["pg-", "undo-"],
    "safekeepers and S3": ["quorum-", "remote-"],
    "requests to object storage": ["aged-"],
    "pageservers": ["pageserver-"],
    "failover": ["ha-", "failover"],
    "long histories": ["long-", "merge-"],
    "many branches": ["branches-"],
    "many volumes and databases": ["volumes-", "db-", "gateway-"],
    "requests": ["null-"],
}
# The headings of systems whose names don't explain themselves.
HEADINGS = {
    "plain": "pagefs, plain recovery",
    "other-pagefs": "pagefs 0.4",
    "previous": "pagefs 0.5",
    "pagefs-defaults": "pagefs, untuned",
    "served": "pagefs, served",
    "ext4-defaults": "ext4, untuned",
    "standbys": "ext4 with standbys",
}
# Peers that the benchmark records as rows of pagefs: the row and the column that show each.
PEERS = {
    "pg-log-waldump": ("pg-log-waldump", "ext4"),
    "pg-restore": ("pg-restore", "ext4"),
    "quorum-tpcb-1-embedded": ("quorum-tpcb-1", "pagefs, local volume"),
    "quorum-tpcb-8-embedded": ("quorum-tpcb-8", "pagefs, local volume"),
    "remote-tpcb-directory": ("remote-tpcb", "pagefs, local volume"),
    "pageserver-read-store-p50": ("pageserver-read-p50", "from S3 at 20 ms"),
    "pageserver-read-store-p99": ("pageserver-read-p99", "from S3 at 20 ms"),
    "pageserver-constants-1": ("pageserver-memory-1", "server that does no work"),
    "pageserver-constants-32": ("pageserver-memory-32", "server that does no work"),
    "gateway-select-pgbouncer": ("gateway-select", "PgBouncer"),
    "gateway-select-tls-pgbouncer": ("gateway-select-tls", "PgBouncer"),
}
MACHINE = re.compile(r"^Machine: (.*)\.$", re.MULTILINE)
TABLE = re.compile(r"^\| ([^|]+) \|.*\n(?:\|.*\n)+", re.MULTILINE)


def number(value):
    """At least three significant digits."""
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def round_ratios(row):
    """pagefs divided by ext4, in each round."""
    rounds = zip(row["all"].get("pagefs", []), row["all"].get("ext4", []))
    return [ours / theirs for ours, theirs in rounds if theirs > 0]


def spread(ratios):
    """The range of the rounds, or the quartiles of many short turns."""
    if len(ratios) >= 10:
        low, _, high = statistics.quantiles(ratios, method="inclusive")
        return f"quartiles {low:.2f} to {high:.2f}"
    return f"{min(ratios):.2f} to {max(ratios):.2f}" if len(ratios) > 1 else ""


def tables(rows, comparisons, machine):
    """Markdown. The comparisons are by version of Postgres; the rows are of the first version."""
    yield f"Machine: {machine}.\n"
    yield from comparison_table(comparisons)
    # Where CPUs can't be kept awake, the benchmark has no system "awake", and noawake no effect.
    if not any("awake" in row["median"] for row in rows):
        rows = [row for row in rows if not row["name"].endswith("-noawake")]
    for topic in TOPICS:
        if found := [row for row in rows if topic_of(row["name"]) == topic]:
            yield ""
            yield from row_table(found, topic)


def topic_of(name):
    """The table that shows a row."""
    return max((p, topic) for topic, ps in TOPICS.items() for p in ps if name.startswith(p))[1]


def replace_tables(text, new):
    """Put each table of `new` in place of the one in `text` that has the same first heading."""
    by_heading = {table[1]: table[0] for table in TABLE.finditer(new)}
    return TABLE.sub(lambda old: by_heading.get(old[1], old[0]), text)


def comparison_table(comparisons):
    """A column for each version of Postgres."""
    yield "| what | compared with |" + "".join(f" ratio, Postgres {v} |" for v in comparisons)
    yield "|---|---|" + "--:|" * len(comparisons)
    described = {place: c for found in comparisons.values() for place, c in found.items()}
    for place, c in sorted(described.items()):
        cells = [c["text"], c["beside"]]
        for found in comparisons.values():
            ratio = f"{found[place]['ratio']:.2f}" if place in found else ""
            rounds = spread(found[place]["rounds"]) if place in found else ""
            cells.append(f"{ratio} ({rounds})" if rounds else ratio)
        yield "| " + " | ".join(cells) + " |"


def row_table(rows, topic):
    """The values themselves, with a column for each system; those of pagefs come first."""
    cells = {row["name"]: {} for row in rows}
    for row in rows:
        for system, median in row["median"].items():
            own_place = row["name"], HEADINGS.get(system, system)
            name, column = PEERS.get(row["name"], own_place)
            cells.get(name, cells[row["name"]])[column] = number(median)
    columns = {column for found in cells.values() for column in found}
    columns = sorted(columns, key=lambda c: (not c.startswith("pagefs"), not c.startswith("ext4"), c))
    yield "| " + " | ".join([topic, "unit", *columns]) + " |"
    yield "|---|---|" + "--:|" * len(columns)
    for row in rows:
        if found := cells[row["name"]]:
            values = (found.get(column, "") for column in columns)
            yield "| " + " | ".join([row["text"], row["unit"], *values]) + " |"


def headline(rows):
    """The table of the README."""
    ratios = {row["name"]: row["ratio"].get("ext4") for row in rows}
    medians = {row["name"]: row["median"] for row in rows}
    ours = {name: number(found["pagefs"]) for name, found in medians.items() if "pagefs" in found}
    yield "| workload | time, or speed relative to ext4 |\n|---|--:|"
    for name, label in HEADLINE_TIMES.items():
        if name in ours:
            yield f"| {label.format_map(ours)} | {ours[name]} s |"
        elif "plain" in medians.get(name, {}):
            yield f"| {label.format_map(ours)}, without lazy redo | {number(medians[name]['plain'])} s |"
    for name, label in HEADLINE.items():
        if ratios.get(name):
            yield f"| {label} | {ratios[name]:.2f} |"


def text(x, y, words, more=""):
    """An element of SVG."""
    return f'<text x="{x:.0f}" y="{y}" {more}>{escape(words)}</text>'


def line(x1, y1, x2, y2):
    """Another."""
    return f'<path d="M{x1:.0f} {y1}L{x2:.0f} {y2}" stroke="black"/>'


def begin_svg(height, title):
    """The start of a plot."""
    yield (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="760" height="{height}" '
        'font-family="sans-serif" font-size="13">'
    )
    yield '<rect width="100%" height="100%" fill="white"/>'
    yield text(10, 22, title, 'font-size="16"')


def course(series):
    """SVG: each system's rate over time, from values that are ten seconds apart."""
    most = max((max(values) for values in series.values()), default=1)
    steps = max(map(len, series.values()), default=1)
    yield from begin_svg(290, "Sustained TPC-B: transactions a second")
    yield line(60, 40, 60, 260) + line(60, 260, 680, 260)
    yield text(54, 50, number(most), 'text-anchor="end"') + text(54, 264, "0", 'text-anchor="end"')
    yield text(680, 278, f"{10 * steps} s", 'text-anchor="end"')
    for place, (system, values) in enumerate(series.items()):
        points = (f"{60 + 620 * i // steps},{260 - 215 * v / most:.0f}" for i, v in enumerate(values, 1))
        yield f'<polyline points="{" ".join(points)}" fill="none" stroke="{COLOURS[system]}" stroke-width="2"/>'
        yield text(695, 60 + 20 * place, system, f'fill="{COLOURS[system]}"')
    yield "</svg>"


def plot(rows, machine):
    """SVG: a bar for each ratio of medians, and a line over the range of the rounds."""
    named = {row["name"]: row for row in rows if "ext4" in row["ratio"]}
    shown = [(label, named[name]) for name, label in PLOTTED.items() if name in named]
    scale = WIDTH / max([1.25] + [max(round_ratios(row)) for _, row in shown])
    bottom = TOP + STEP * len(shown)

    yield from begin_svg(bottom + 48, "Throughput of pagefs relative to ext4 on the same disk")
    for i, (label, row) in enumerate(shown):
        y, ratio, rounds = TOP + STEP * i, row["ratio"]["ext4"], round_ratios(row)
        yield text(LEFT - 8, y + 14, label, 'text-anchor="end"')
        yield f'<rect x="{LEFT}" y="{y}" width="{ratio * scale:.0f}" height="18" fill="#8db8e0"/>'
        yield line(LEFT + min(rounds) * scale, y + 9, LEFT + max(rounds) * scale, y + 9)
        yield text(750, y + 14, f"{ratio:.2f}", 'text-anchor="end"')
    yield line(LEFT + scale, TOP - 6, LEFT + scale, bottom)
    yield text(LEFT + scale, TOP - 11, "ext4 = 1", 'text-anchor="middle"')
    yield text(10, bottom + 20, "Bars: ratio of the medians. Lines: range of the rounds.")
    yield text(10, bottom + 38, machine)
    yield "</svg>"
