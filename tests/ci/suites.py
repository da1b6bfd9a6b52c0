"""The lists of tests that tests/tests.mk defines, for CI and for a release."""

import subprocess
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
SANITIZERS = ("address,undefined", "thread")


def output(*command: str) -> list[str]:
    return subprocess.check_output(command, cwd=TOP, text=True).splitlines()


def list_suites() -> dict[str, list[str]]:
    """The tests of each suite. A test program is named like its source file, without ".c".

    quick       the tests of `make check`
    plain       all longer tests, on the ordinary build
    uring       the tests that also run with FUSE over io_uring
    SANITIZER   the tests that also run under this sanitizer
    postgres-N  the tests that also run on this version of Postgres
    """
    suites = {}
    for sanitizer in SANITIZERS:
        for line in output("env", "MAKEFLAGS=", "make", "-s", "list-suites", f"SAN={sanitizer}"):
            name, *tests = line.split()
            suites[name] = tests
    return suites
