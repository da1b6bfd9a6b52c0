#!/usr/bin/env python3
"""The record of the tests that take turns in CI: when each last passed, and what it cost.

    record.py [RESULTS...]   enter the passes in these files (default: build/test-results.tsv)

A test has a row in record.tsv for each way in which it runs: plain, uring, or a sanitizer.
A planted fault has the way `plant`, and passes when its test notices it. The quick tier has no
plain rows, since every run of CI includes it.
"""

import subprocess
import sys
from dataclasses import dataclass
from datetime import datetime, timezone
from pathlib import Path

from speed import speed

TOP = Path(__file__).resolve().parents[2]
RECORD = TOP / "tests/ci/record.tsv"
HEADING = "# Written by record.py: way, test, last pass (UTC), seconds, CPU seconds"
SANITIZERS = ("address,undefined", "thread")

sys.path.insert(0, str(TOP / "tests/plants"))
from table import find_test, read_tables  # noqa: E402


@dataclass(frozen=True)
class Run:
    """One test in one way. The path of a plant is TABLE/NAME, and `test` is what must notice it."""

    way: str
    path: str
    test: str = ""

    @property
    def name(self):
        return self.path.rsplit("/", 1)[-1]

    @property
    def key(self):
        return self.way, self.name


@dataclass(frozen=True)
class Pass:
    time: str  # such as 2027-01-01T14:30, which sorts as text
    seconds: int
    cpu_seconds: int  # on the reference of speed.py


NEVER = Pass("", 0, 0)


def in_utc(time):
    return f"{time.astimezone(timezone.utc):%Y-%m-%dT%H:%M}"


def passed_at(record, key):
    """The time of the last pass, or "". One in the future comes from a wrong clock, and is none."""
    time = record.get(key, NEVER).time
    return time if time <= in_utc(datetime.now()) else ""


def output(*command):
    return subprocess.check_output(command, cwd=TOP, text=True).splitlines()


def list_runs():
    """All that `make check` doesn't run."""
    lines = []
    for sanitizer in SANITIZERS:
        lines += output("env", "MAKEFLAGS=", "make", "-s", "list-tests", f"SAN={sanitizer}")
    tests = [Run(*line.split()) for line in dict.fromkeys(lines)]
    plants = [Run("plant", f"{p.table}/{p.name}", find_test(p.test)) for p in read_tables()]
    return tests + plants


def parse_record(text):
    """The last pass for each key of a run."""
    record = {}
    for line in text.splitlines():
        if not line.startswith("#"):
            way, name, time, seconds, cpu_seconds = line.split("\t")
            record[way, name] = Pass(time, int(seconds), int(cpu_seconds))
    return record


def format_record(record):
    rows = [f"{way}\t{name}\t{last.time}\t{last.seconds}\t{last.cpu_seconds}"
            for (way, name), last in sorted(record.items())]
    return "\n".join([HEADING] + rows) + "\n"


def updated(record, results, runs, machine_speed):
    """The record with the passes among the results of tests/run-one, for these runs alone.

    A test whose latest run has failed or skipped something keeps its old time, and so its turn.
    """
    latest = {}
    for line in results.splitlines():
        time, name, way, result, seconds, cpu_seconds = line.split("\t")
        time = in_utc(datetime.strptime(time, "%Y-%m-%dT%H:%M:%S%z"))
        cost = round(float(cpu_seconds) * machine_speed)
        latest[way, name] = Pass(time, round(float(seconds)), cost) if result == "passed" else NEVER
    record = record | {key: new for key, new in latest.items() if new.time > passed_at(record, key)}
    return {run.key: record[run.key] for run in runs if run.key in record}


def main(files):
    try:
        results = "".join(Path(file).read_text() for file in files)
    except OSError as error:
        raise SystemExit(f"Can't read {error.filename}: {error.strerror}. Run some tests first.")
    runs = list_runs()
    record = updated(parse_record(RECORD.read_text()), results, runs, speed())
    RECORD.write_text(format_record(record))
    print(f"{RECORD.relative_to(TOP)} has a pass for {len(record)} of {len(runs)} runs.")


if __name__ == "__main__":
    main(sys.argv[1:] or [TOP / "build/test-results.tsv"])
