#!/usr/bin/env python3
"""Show measurements, or publish them.

    report.py FILE               print the median of each row, on each system
    report.py --publish [FILE…]  merge them into published.tsv, and renew the tables of the README
                                 and of docs/figures.md

A measurement is a line with tabs between the fields of `Measurement`. When it is published, it
replaces the earlier ones of its row and system. Whatever a line of a table shows must be from one
run, or nothing is published: two runs differ by more than most of what is compared.
"""

import collections
import re
import statistics
import sys
from pathlib import Path

sys.dont_write_bytecode = True
import tables

TOP = Path(__file__).resolve().parents[2]
PUBLISHED = TOP / "tests/bench/published.tsv"

Run = collections.namedtuple("Run", "began commit machine version postgres")
Measurement = collections.namedtuple("Measurement", "row system value run")


def read(path):
    lines = (line.split("\t") for line in Path(path).read_text("utf-8").splitlines())
    return [Measurement(row, system, float(value), Run(*run)) for row, system, value, *run in lines]


def write(path, measurements):
    lines = ("\t".join([m.row, m.system, f"{m.value:.6g}", *m.run]) + "\n" for m in measurements)
    path.write_text("".join(lines), "utf-8")


def number(value):
    """At least three significant digits."""
    return f"{value:,.0f}" if value >= 99.95 else f"{value:.3g}"


class Line:
    """Looks up the values for one line of a table, and checks that they are from one run."""

    def __init__(self, measurements):
        self.measurements = measurements
        self.run = None

    def values(self, row, system):
        found = [m for m in self.measurements if (m.row, m.system) == (row, system)]
        for m in found:
            self.run = self.run or m.run
            if m.run != self.run:
                sys.exit(f"report.py: {row} on {system} is from the run of {m.run.began}, but would "
                         f"be compared with that of {self.run.began}. Measure both in one run.")
        return [m.value for m in found]

    def median(self, row, system="pagefs"):
        values = self.values(row, system)
        return number(statistics.median(values)) if values else ""

    def ratio(self, row, system, other):
        """That of the medians, and the range of the rounds."""
        ours, theirs = self.values(row, system), self.values(row, other)
        if not ours or not theirs:
            return "", ""
        rounds = [a / b for a, b in zip(ours, theirs)]
        spread = f" ({min(rounds):.2f} to {max(rounds):.2f})" if len(rounds) > 1 else ""
        return f"{statistics.median(ours) / statistics.median(theirs):.2f}", spread

    def label(self, text):
        return re.sub(r"{(.*?)}", lambda name: self.median(name[1]), text)

    def origin(self, main_run):
        """Call it after the values. A line of another commit, machine or Postgres says so."""
        if self.run._replace(began=main_run.began) == main_run:
            return ""
        origin = [f"commit {self.run.commit}"]
        origin += [f"Postgres {self.run.postgres}"] * (self.run.postgres != main_run.postgres)
        origin += ["another machine"] * (self.run.machine != main_run.machine)
        return f" ({', '.join(origin)})"


def markdown(headings, lines, n_texts):
    """The columns after the first n_texts have numbers."""
    rule = "|" + "---|" * n_texts + "--:|" * (len(headings) - n_texts) + "\n"
    head, *body = ("| " + " | ".join(cells) + " |\n" for cells in (headings, *lines))
    return head + rule + "".join(body)


def figures_table(table, measurements, main_run):
    """An origin that all lines share stands once, after the title."""
    lines, origins = [], []
    for row in table.rows:
        line = Line(measurements)
        cells = [line.median(row.name, system) for system in table.columns]
        cells += ["".join(line.ratio(row.name, *pair)) for pair in table.ratios]
        if any(cells):
            lines.append([line.label(row.text), row.unit, *cells])
            origins.append(line.origin(main_run))
    shared = origins[0] if len(set(origins)) == 1 else ""
    for cells, origin in zip(lines, origins):
        cells[0] += origin.removesuffix(shared)
    ratios = ["ratio"] * len(table.ratios)
    if len(table.ratios) > 1:
        ratios = [f"{table.columns[ours]} / {table.columns[other]}" for ours, other in table.ratios]
    return markdown([table.title + shared, "unit", *table.columns.values(), *ratios], lines, 2)


def headline_tables(measurements):
    """Their rows don't name their runs: docs/figures.md does."""
    def label(text):
        return Line(measurements).label(text)

    def ratio(name, system, other="ext4"):
        return Line(measurements).ratio(name, system, other)[0]

    def named(system):
        return tables.HEADLINE_SYSTEMS.get(system, system)

    def times(text, name, unit, ours, other):
        line = Line(measurements)
        return [text, named(other), *(f"{line.median(name, s)} {unit}" for s in (ours, other))]

    copies = [[label(text), *(f"{Line(measurements).median(f'{name}-{what}', system)} s"
                              for what in ("commit", "full"))]
              for (name, system), text in tables.HEADLINE_COPIES.items()]
    suites = [[text, ratio(name, "dev-run")] for name, text in tables.HEADLINE_SUITES.items()]
    ratios = [[text, named(other), ratio(name, "pagefs", other)]
              for (name, other), text in tables.HEADLINE_RATIOS.items()]
    return [
        markdown(["a copy of", "first commit", "full speed"], copies, 1),
        markdown(["tests under `pagefs dev run`", "time relative to ext4"], suites, 1),
        markdown(["workload", "compared with", "relative speed"], ratios, 2),
        *(markdown([title, "compared with", "pagefs", "the other"], [times(*r) for r in rows], 2)
          for title, rows in tables.HEADLINE_TIMES.items()),
    ]


def with_tables(path, new_tables):
    """The page, in which each new table has replaced the one with the same first heading."""
    text = path.read_text("utf-8")
    for new in new_tables:
        title = new.split(" | ")[0].split(" (commit ")[0]
        old = re.search(rf"^{re.escape(title)}( \(commit [^|]*)? \|.*\n(\|.*\n)+", text, re.MULTILINE)
        if not old:
            sys.exit(f"report.py: {path} has no table that begins with '{title}'")
        text = text.replace(old[0], new)
    return text


def merge(measurements, path):
    new = read(path)
    if any(not re.fullmatch("[0-9a-f]+", m.run.commit) for m in new):
        sys.exit(f"report.py: {path} wasn't measured on a clean commit. Commit, and measure again.")
    replaced = {(m.row, m.system) for m in new}
    return [m for m in measurements if (m.row, m.system) not in replaced] + new


def publish(paths):
    measurements = read(PUBLISHED)
    for path in paths:
        measurements = merge(measurements, path)
    run = statistics.mode(m.run for m in measurements)
    origin = f"Measured: commit {run.commit} with Postgres {run.postgres}, on {run.machine}."

    readme, page = TOP / "README.md", TOP / "docs/figures.md"
    new_readme = with_tables(readme, headline_tables(measurements))
    new_page = with_tables(page, [figures_table(t, measurements, run) for t in tables.FIGURES])
    write(PUBLISHED, measurements)
    readme.write_text(new_readme, "utf-8")
    page.write_text(re.sub("^Measured: .*", origin, new_page, flags=re.MULTILINE), "utf-8")


def show(path):
    """Each other system is followed by the ratio of the first one to it."""
    rows = collections.defaultdict(lambda: collections.defaultdict(list))
    for m in read(path):
        rows[m.row][m.system].append(m.value)
    for row, systems in rows.items():
        (first, ours), *others = ((s, statistics.median(v)) for s, v in systems.items())
        cells = [f"{first} {number(ours)}"]
        cells += [f"{s} {number(theirs)} ({ours / theirs:.2f})" for s, theirs in others if theirs]
        print(f"{row:28}", *(f"{cell:28}" for cell in cells))


if sys.argv[1:2] == ["--publish"]:
    publish(sys.argv[2:])
elif len(sys.argv) == 2:
    show(sys.argv[1])
else:
    sys.exit(__doc__)
