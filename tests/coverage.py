#!/usr/bin/env python3
"""Prints the share of lines and branches that were run, for each folder of the product.

    tests/coverage.py DIRECTORY      of objects that gcc built with --coverage

A process that is killed writes no counts, so what only crash tests reach counts as not run.
"""
import collections
import json
import pathlib
import subprocess
import sys


def counts(objects):
    """Whether each line and each branch was run, by (file, kind, place)."""
    run = collections.defaultdict(bool)
    for notes in sorted(objects.rglob("*.gcno")):
        report = subprocess.run(["gcov", "--json-format", "--stdout", "--branch-probabilities", notes],
                                check=True, capture_output=True).stdout
        for file in json.loads(report)["files"]:
            if file["file"].startswith(("/", "tests/", "build/")):
                continue
            for line in file["lines"]:
                run[file["file"], "lines", line["line_number"]] |= line["count"] > 0
                for n, branch in enumerate(line["branches"]):
                    run[file["file"], "branches", (line["line_number"], n)] |= branch["count"] > 0
    return run


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    total, covered = collections.Counter(), collections.Counter()
    for (file, kind, _), was_run in counts(pathlib.Path(sys.argv[1])).items():
        for folder in (str(pathlib.Path(file).parent), "all"):
            total[folder, kind] += 1
            covered[folder, kind] += was_run
    if not total:
        sys.exit(f"{sys.argv[1]} has no objects that were built with --coverage")
    print(f"{'folder':24}{'lines':>8}{'run':>7}{'branches':>10}{'taken':>7}")
    for folder in sorted({folder for folder, _ in total} - {"all"}) + ["all"]:
        row = f"{folder:24}"
        for kind, width in (("lines", 8), ("branches", 10)):
            row += f"{total[folder, kind]:{width}}{covered[folder, kind] / max(total[folder, kind], 1):7.0%}"
        print(row)


main()
