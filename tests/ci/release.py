#!/usr/bin/env python3
"""Run everything that must pass before a version is released. `make check-release` calls it.

    release.py [--status] [--since COMMIT] [PART...]

It tests a clone of HEAD, and notes each pass at once, so a later call does only what is left.
A pass belongs to a candidate: the last commit that changed more than tests and documentation.
The results are kept in tests/ci/candidates. Once they are committed, any checkout can go on.
The exit status is 0 only if each of the parts has passed whole.
"""

import argparse
import fcntl
import os
import subprocess
import sys
import time
from dataclasses import dataclass

from record import SANITIZERS, TOP, list_runs, output

STATE = TOP / "build/release"
CLONE = STATE / "src"
RESULTS_DIR = "tests/ci/candidates"
NOT_THE_PRODUCT = [":!tests", ":!docs", ":!man", ":!.ci", ":!*.md"]
USUAL_POSTGRES = "15"  # as in .ci/run
BENCH_POSTGRES = "18"
# Variables that would make a target run only some of its tests, or in another way.
NARROWING = ("TESTS", "TIER", "STEPS", "PLANTS", "GOALS", "ONLY", "SEED", "SAN", "PGBIN", "BENCH_",
             "POINTS", "STARTS", "ROUNDS", "SIM_SECONDS", "KNOWN_GOOD", "MAKEFLAGS", "MAKELEVEL")
WHOLE = "whole"


@dataclass(frozen=True)
class Part:
    """A shell command. If it has `tests`, then $LEFT has those that are still to pass, and their
    results have the part's name as their way (tests/run-one). Otherwise it passes as a whole."""

    name: str
    command: str
    tests: tuple = (WHOLE,)
    may_skip: str = ""  # a regular expression for the reasons of the skips that are expected


def with_postgres(version, command):
    """The command with the newest minor release, even if an older one is installed."""
    return f"bin=$(tests/fetch-postgres.sh {version}) && PGBIN=$bin {command}"


def list_parts():
    """Those come first that CI never runs, since they are the likeliest to need a new candidate."""
    runs = list_runs()
    listed = 'make run-listed LISTED="$LEFT"'
    suites, versions, postgres_tests = (
        tuple(line.split()) for line in output("env", "MAKEFLAGS=", "make", "-s", "list-platforms"))

    def rotating(way, command):
        tests = tuple(run.path for run in runs if run.way == way)
        return Part(way, with_postgres(USUAL_POSTGRES, command), tests)

    return [
        *(Part(f"debian-{suite}", f"make check-debian DEBIAN_SUITES={suite}") for suite in suites),
        # Not each version has each feature. `check` and `plain` run these tests on the usual one.
        *(Part(f"postgres-{v}", f'make check-postgres POSTGRES_VERSIONS={v} TESTS="$LEFT"',
               postgres_tests, may_skip="Postgres( |$)") for v in versions if v != USUAL_POSTGRES),
        Part("packages", "make deb && make install-packages PACKAGES=rpm && "
                         "make rpm RPMBUILD_FLAGS=--nodeps"),
        Part("tarballs", "make check-platforms"),
        Part("old-libraries", "make check-old-libraries", may_skip="uring"),
        Part("kubernetes", "make check-kubernetes"),
        Part("lint", "make lint"),
        Part("check", with_postgres(USUAL_POSTGRES, "make check")),
        rotating("plain", f"TIER=full SOAK_MINUTES=2 {listed}"),
        rotating("uring", f"tests/with-uring {listed}"),
        *(rotating(s, f"{listed} SAN={s} CFLAGS='-O1 -g1' WERROR=") for s in SANITIZERS),
        rotating("plant", 'make check-plants PLANTS="$LEFT"'),
        Part("bench", with_postgres(BENCH_POSTGRES, "make bench")),
    ]


# ---- what is left ------------------------------------------------------------------------------


def passes(part, results):
    """The candidate on which each test of the part has passed.

    `results` has the text of each candidate's results, the oldest first. The latest result of a
    test counts, so a failure cancels an earlier pass.
    """
    latest = {}
    for candidate, text in results.items():
        for line in text.splitlines():
            fields = line.split("\t")
            if len(fields) == 6 and fields[2] == part.name:  # a crash can leave half a line
                latest[fields[1]] = candidate if fields[3] == "passed" else None
    found = {test: latest.get(os.path.basename(test)) for test in part.tests}
    return {test: candidate for test, candidate in found.items() if candidate}


def left_of(part, results):
    passed = passes(part, results)
    return [test for test in part.tests if test not in passed]


def describe(part, results):
    passed = passes(part, results)
    candidates = [candidate[:8] for candidate in results if candidate in passed.values()]
    verdict = "passed" if len(passed) == len(part.tests) else "OPEN"
    count = "" if part.tests == (WHOLE,) else f"{len(passed)} of {len(part.tests)}"
    return f"{part.name:20}{verdict:8}{count:14}{' '.join(candidates)}".rstrip()


# ---- candidates --------------------------------------------------------------------------------


def list_candidates(since):
    """The candidate of that commit and all later ones, the oldest first."""
    if subprocess.call(["git", "merge-base", "--is-ancestor", since, "HEAD"], cwd=TOP):
        sys.exit(f"{since} isn't in the history of HEAD, so its passes can't count.")
    first = output("git", "rev-list", "-1", since, "--", *NOT_THE_PRODUCT)
    return first + output("git", "rev-list", "--reverse", f"{since}..HEAD", "--", *NOT_THE_PRODUCT)


def results_file(candidate):
    return TOP / RESULTS_DIR / f"{candidate}.tsv"


def read_results(candidates):
    return {c: results_file(c).read_text() for c in candidates if results_file(c).exists()}


# ---- running -----------------------------------------------------------------------------------


def update_clone():
    if output("git", "status", "--porcelain", "--", f":!{RESULTS_DIR}"):
        sys.exit("Only what is committed can be tested. Commit or stash your changes first.")
    subprocess.run(["git", "init", "-q", CLONE], check=True)
    subprocess.run(["git", "fetch", "-q", TOP, "HEAD"], cwd=CLONE, check=True)
    subprocess.run(["git", "checkout", "-qf", "FETCH_HEAD"], cwd=CLONE, check=True)


def run_in_clone(name, command, **variables):
    """Whether it succeeds."""
    log = STATE / f"{name}.log"
    inherited = {key: value for key, value in os.environ.items() if not key.startswith(NARROWING)}
    print(f"{time.strftime('%T')} {name}: its output goes to {log}", flush=True)
    with open(log, "a") as file:
        return not subprocess.call(command, shell=True, cwd=CLONE, env=inherited | variables,
                                   stdin=subprocess.DEVNULL, stdout=file, stderr=file)


def run_part(part, left, candidate):
    skips = {"REQUIRE_ALL": "1", "MAY_SKIP": part.may_skip}
    if part.tests != (WHOLE,):
        run_in_clone(part.name, part.command, **skips, LEFT=" ".join(left),
                     RESULTS=str(results_file(candidate)))
        return
    began = time.monotonic()
    succeeded = run_in_clone(part.name, part.command, **skips)
    with open(results_file(candidate), "a") as file:
        print(time.strftime("%FT%T%z"), WHOLE, part.name, "passed" if succeeded else "failed",
              round(time.monotonic() - began), 0, sep="\t", file=file)


def run_parts(chosen, candidates):
    """A part that fails doesn't stop the others."""
    update_clone()
    (TOP / RESULTS_DIR).mkdir(parents=True, exist_ok=True)
    if not run_in_clone("setup", "make install-test-deps && make fetch-servers"):
        sys.exit("What the tests need couldn't be installed. That takes root; see the log above.")
    for part in chosen:
        left = left_of(part, read_results(candidates))
        if left:
            run_part(part, left, candidates[-1])
            print(describe(part, read_results(candidates)), flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--status", action="store_true", help="only show what has passed")
    parser.add_argument("--since", default="HEAD", metavar="COMMIT",
                        help="also accept passes of the candidates from this commit on")
    parser.add_argument("parts", nargs="*", metavar="PART", help="only these, in this order")
    given = parser.parse_args()

    parts = {part.name: part for part in list_parts()}
    for name in given.parts:
        if name not in parts:
            parser.error(f"there is no part {name}, only: {' '.join(parts)}")
    chosen = [parts[name] for name in given.parts or parts]
    candidates = list_candidates(given.since)

    if not given.status:
        STATE.mkdir(parents=True, exist_ok=True)
        with open(STATE / "lock", "w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                sys.exit("Another check is running here. --status shows how far it has come.")
            run_parts(chosen, candidates)

    results = read_results(candidates)
    print(f"\nThe candidate is {candidates[-1][:8]}.")
    for part in parts.values():
        print(describe(part, results))
    if output("git", "status", "--porcelain", "--", RESULTS_DIR):
        print(f"Commit {RESULTS_DIR}, so that other checkouts have these results.")
    return any(left_of(part, results) for part in chosen)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("Interrupted. The same command goes on from here.")
