#!/usr/bin/env python3
"""Run everything that must pass before a version is released. `make check-release` calls it.

It tests a clone of HEAD, and records each result at once in build/release, so a later call runs
only what is left. A pass from an earlier commit counts unless a change since then can affect that
test. The exit status is 0 only if all chosen parts have passed.
"""

import argparse
import fcntl
import os
import subprocess
import sys
import time
from dataclasses import dataclass
from fnmatch import fnmatch
from os.path import basename

import changes
from suites import TOP, list_suites, output

STATE = TOP / "build/release"
LAST_RELEASE = "7508505"
USUAL_POSTGRES = "15"  # as in .ci/run
# Variables that would make a target run only some of its tests, or in another way.
NARROWING = ("TESTS", "TIER", "STEPS", "GOALS", "ONLY", "SEED", "SAN", "PGBIN", "POINTS", "STARTS",
             "ROUNDS", "SIM_SECONDS", "MAKEFLAGS", "MAKELEVEL")
WHOLE = "whole"


@dataclass(frozen=True)
class Part:
    """A shell command. If the part has `tests`, the command runs those in $LEFT, and tests/run-one
    records their results. Otherwise the command's exit status is the only result."""

    name: str
    command: str
    tests: tuple[str, ...] = (WHOLE,)
    files: str = ""  # patterns; a change to such a file repeats the whole part
    only_if_changed: bool = False  # it runs only if `files` have changed since the last release
    may_skip: str = ""  # a regular expression for the reasons of the skips that are expected


def list_parts() -> list[Part]:
    suites = {name: tuple(tests) for name, tests in list_suites().items()}
    majors = sorted(name for name in suites if name.removeprefix("postgres-").isdigit())
    quick_with_asan = tuple(test for test in suites["address,undefined"] if test in suites["quick"])
    installers = "tools/check-libraries.sh tools/install-packages.sh tests/platforms/bare-debian.sh"

    def run_left(variables: str = "", postgres: str = USUAL_POSTGRES) -> str:
        return (f"bin=$(tests/fetch-postgres.sh {postgres}) && "
                f'PGBIN=$bin {variables} make run-listed LISTED="$LEFT"')

    return [
        Part("check", run_left(), suites["quick"], files="*"),
        Part("plain", run_left("TIER=full SOAK_MINUTES=2"), suites["plain"]),
        # Not every version of Postgres has every feature.
        *(Part(name, run_left(postgres=name.removeprefix("postgres-")), suites[name],
               may_skip="Postgres( |$)") for name in (majors[0], majors[-1])),
        Part("asan", run_left("SAN=address,undefined CFLAGS='-O1 -g1' WERROR="), quick_with_asan),
        Part("debian-12", "make check-debian DEBIAN_SUITES=bookworm",
             files=f"Makefile tools/quickstart*.sh {installers}"),
        Part("packages", "make deb && make install-packages PACKAGES=rpm && "
                         "make rpm RPMBUILD_FLAGS=--nodeps", files="Makefile packaging/*"),
        Part("debian-13", "make check-debian DEBIAN_SUITES=trixie", only_if_changed=True,
             files=installers),
        Part("tarballs", "make check-platforms", only_if_changed=True,
             files="packaging/portable/* tools/debian-tree.sh tests/platforms/*"),
        Part("old-libraries", "make check-old-libraries", only_if_changed=True, may_skip="uring",
             files="tools/check-libraries.sh tests/platforms/old-libraries.sh fs/*/fuse_api.h"),
        Part("kubernetes", "make check-kubernetes", only_if_changed=True,
             files="apps/csi/* tools/pagefs-csi.c packaging/helm/* packaging/Containerfile "
                   "examples/kubernetes/* tests/kubernetes/*"),
    ]


# ---- what is left ------------------------------------------------------------------------------


def passing_commits(part: Part) -> dict[str, str]:
    """The commit on which each test has last passed, by the test's name.

    In the part's file of results, a line with a commit precedes the results of each run. The latest
    result of a test counts, so a failure cancels an earlier pass.
    """
    passes = {WHOLE: LAST_RELEASE} if part.only_if_changed else {}
    file = STATE / f"{part.name}.tsv"
    commit = ""
    for line in file.read_text().splitlines() if file.exists() else []:
        match line.split("\t"):
            case ["commit", commit]:
                pass
            case [_, name, "passed", _, _]:
                passes[name] = commit
            case [_, name, *_]:
                passes.pop(name, None)
    return passes


def left_of(part: Part) -> list[str]:
    passes = passing_commits(part)
    valid: set[str] = set()
    for commit in set(passes.values()):
        changed = changes.changed_since(commit)
        # The results of one version never count for the next.
        patterns = part.files.split() + ([] if part.only_if_changed else ["base/program_version.h"])
        if not any(fnmatch(file, pattern) for file in changed for pattern in patterns):
            passed = {test for test in part.tests if passes.get(basename(test)) == commit}
            valid |= passed - set(changes.affected_tests(changed, passed))
    return [test for test in part.tests if test not in valid]


def describe(part: Part) -> str:
    left = left_of(part)
    if not left:
        unchanged = passing_commits(part).get(WHOLE) == LAST_RELEASE
        verdict = "its files are unchanged since the last release" if unchanged else "passed"
    elif left == [WHOLE]:
        verdict = "OPEN"
    else:
        names = " ".join(map(basename, left[:5])) + (" ..." if len(left) > 5 else "")
        verdict = f"OPEN, {len(left)} of {len(part.tests)} left: {names}"
    return f"{part.name:15}{verdict}"


# ---- running -----------------------------------------------------------------------------------


def update_clone() -> str:
    """Returns the commit that is tested."""
    if output("git", "status", "--porcelain", "--", ":!.ci/rotation"):
        sys.exit("Only what is committed can be tested. Commit or stash your changes first.")
    clone = str(STATE / "src")
    output("git", "init", "-q", clone)
    output("git", "-C", clone, "fetch", "-q", str(TOP), "HEAD")
    output("git", "-C", clone, "checkout", "-qf", "FETCH_HEAD")
    return output("git", "-C", clone, "rev-parse", "HEAD")[0]


def run_in_clone(name: str, command: str, **variables: str) -> bool:
    """Returns whether the command has succeeded."""
    log = STATE / f"{name}.log"
    inherited = {key: value for key, value in os.environ.items() if not key.startswith(NARROWING)}
    # Full debugging information only slows the builds.
    environment = inherited | {"CFLAGS": "-O2 -g1"} | variables
    print(f"{time.strftime('%T')} {name}: its output goes to {log}", flush=True)
    with open(log, "a") as file:
        return not subprocess.call(command, shell=True, cwd=STATE / "src", env=environment,
                                   stdin=subprocess.DEVNULL, stdout=file, stderr=file)


def run_part(part: Part, left: list[str], commit: str) -> None:
    skips = {"REQUIRE_ALL": "1", "MAY_SKIP": part.may_skip}
    began = time.monotonic()
    with open(STATE / f"{part.name}.tsv", "a") as results:
        # An interrupted run may have left half a line.
        print(f"\ncommit\t{commit}", file=results, flush=True)
        if left == [WHOLE]:
            result = "passed" if run_in_clone(part.name, part.command, **skips) else "failed"
            seconds = round(time.monotonic() - began)
            print(time.strftime("%FT%T%z"), WHOLE, result, seconds, 0, sep="\t", file=results)
        else:
            run_in_clone(part.name, part.command, **skips, LEFT=" ".join(left),
                         RESULTS=results.name)
    print(f"{describe(part)} ({(time.monotonic() - began) / 60:.0f} min)", flush=True)


def run_parts(chosen: list[Part]) -> None:
    """A part that fails doesn't stop the others."""
    commit = update_clone()
    # Decide now, while the checkout equals the clone.
    work = [(part, left) for part in chosen if (left := left_of(part))]
    if work and not run_in_clone("setup", "make install-test-deps && make fetch-servers"):
        sys.exit("What the tests need couldn't be installed. That needs root; see the log above.")
    for part, left in work:
        run_part(part, left, commit)


def main() -> bool:
    """Returns whether anything is left."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--status", action="store_true", help="only show what has passed")
    parser.add_argument("parts", nargs="*", metavar="PART", help="only these, in this order")
    given = parser.parse_args()

    parts = {part.name: part for part in list_parts()}
    for name in given.parts:
        if name not in parts:
            parser.error(f"there is no part {name}, only: {' '.join(parts)}")
    chosen = [parts[name] for name in given.parts or parts]

    if not given.status:
        STATE.mkdir(parents=True, exist_ok=True)
        with open(STATE / "lock", "w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                sys.exit("Another check is running here. --status shows how far it has come.")
            run_parts(chosen)
        print()

    for part in parts.values():
        print(describe(part))
    return any(map(left_of, chosen))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("Interrupted. The same command continues from here.")
