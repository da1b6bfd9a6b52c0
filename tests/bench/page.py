"""The tables and the plot of docs/figures.md, from the rows that report.py has summarized."""

import re
from html import escape

# The plot shows rates, of which more is better. Its labels must make sense without a neighbour.
PLOTTED = {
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
LEFT, WIDTH, TOP, STEP = 270, 430, 56, 26

# Finds in a page what tables() has made.
TABLES = re.compile(r"^Machine: (?P<machine>.*)\.\n(\n(\|.*\n)+)+", re.MULTILINE)


def number(value):
    """At least three significant digits."""
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def round_ratios(row):
    """pagefs divided by ext4, in each round."""
    rounds = zip(row["all"].get("pagefs", []), row["all"].get("ext4", []))
    return [ours / theirs for ours, theirs in rounds if theirs > 0]


def spread(ratios):
    """The range of the rounds."""
    return f"{min(ratios):.2f} to {max(ratios):.2f}" if len(ratios) > 1 else ""


def tables(rows, comparisons, machine):
    """Markdown. The comparisons are by version of Postgres; the rows are of the first version."""
    yield f"Machine: {machine}.\n"
    yield from comparison_table(comparisons)
    yield ""
    yield from row_table(rows, min(comparisons, default=0))


def comparison_table(comparisons):
    """A column for each version of Postgres."""
    yield "| what | beside | goal |" + "".join(f" ratio, Postgres {v} |" for v in comparisons)
    yield "|---|---|--:|" + "--:|" * len(comparisons)
    described = {place: c for found in comparisons.values() for place, c in found.items()}
    for place, c in sorted(described.items()):
        cells = [c["text"], c["beside"], c["goal"].replace(">=", "≥").replace("<=", "≤")]
        for found in comparisons.values():
            ratio = f"{found[place]['ratio']:.2f}" if place in found else ""
            rounds = spread(found[place]["rounds"]) if place in found else ""
            cells.append(f"{ratio} ({rounds})" if rounds else ratio)
        yield "| " + " | ".join(cells) + " |"


def row_table(rows, version):
    """Beside ext4 there is a ratio, of the other systems only their values."""
    yield f"| on Postgres {version} | unit | pagefs | ext4 | ratio | range of the rounds | others |"
    yield "|---|---|--:|--:|--:|--:|---|"
    # Where CPUs can't be kept awake, the benchmark has no system "awake", and noawake no effect.
    awake = any("awake" in row["median"] for row in rows)
    for row in rows:
        if row["name"].endswith("-noawake") and not awake:
            continue
        ratio, rounds = row["ratio"].get("ext4"), round_ratios(row)
        others = sorted(item for item in row["median"].items() if item[0] not in ("pagefs", "ext4"))
        cells = [
            ("... " if row["text"].startswith(" ") else "") + row["text"].strip(),
            row["unit"],
            *(number(row["median"][s]) if s in row["median"] else "" for s in ("pagefs", "ext4")),
            "" if ratio is None else f"{ratio:.2f}" if ratio >= 0.01 else f"{ratio:.1g}",
            spread(rounds),
            "; ".join(f"{s} {number(m)}" for s, m in others),
        ]
        yield "| " + " | ".join(cells) + " |"


def plot(rows, machine):
    """SVG: a bar for each ratio of medians, and a line over the range of the rounds."""
    named = {row["name"]: row for row in rows if "ext4" in row["ratio"]}
    shown = [(label, named[name]) for name, label in PLOTTED.items() if name in named]
    scale = WIDTH / max([1.25] + [max(round_ratios(row)) for _, row in shown])
    bottom = TOP + STEP * len(shown)

    def text(x, y, words, more=""):
        return f'<text x="{x:.0f}" y="{y}" {more}>{escape(words)}</text>'

    def line(x1, y1, x2, y2):
        return f'<path d="M{x1:.0f} {y1}L{x2:.0f} {y2}" stroke="black"/>'

    yield (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="760" height="{bottom + 48}" '
        'font-family="sans-serif" font-size="13">'
    )
    yield '<rect width="100%" height="100%" fill="white"/>'
    yield text(10, 22, "Throughput of pagefs relative to ext4 on the same disk", 'font-size="16"')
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
