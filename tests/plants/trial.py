"""Run tests on the product with one file changed. Source and build stay as they are, since the
change is made in an overlay that only the trial sees."""

import os
import re
import subprocess
import tempfile
from pathlib import Path

from table import TOP, BadPlant, find_test

OUT = os.environ.get("OUT", "build/gcc-release")
MAKE = ["make", "--no-print-directory", "-j1"]
# Each trial compiles a file and links all programs, which often takes longer than its test.
QUICK_BUILD = ["TEST_CFLAGS=-w -O0", "LINKER=$(FAST_LINKER)"]

IN_OVERLAY = """mount -t overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" plant "$1" &&
    cd "$1" && shift 2 && exec "$@" """


def target_of(test):
    path = find_test(test)
    return path if path.endswith(".t") else f"{OUT}/{path}"


def build_goals(tests):
    return sorted({"sh-programs" if t.endswith(".t") else target_of(t) for t in tests})


def environment(variables):
    env = dict(os.environ, STOP_AT_FAILURE="1", TEST_RESULTS="")
    env.setdefault("TEST_TIMEOUT", "600")
    env.update(variable.split("=", 1) for variable in variables)
    if "POSTGRES" in env:
        fetch = [TOP / "tests/fetch-postgres.sh", env["POSTGRES"]]
        env["PGBIN"] = subprocess.check_output(fetch, text=True).strip()
    return env


class Trial:
    """The tree, with `source` in the place of `file` if these are given."""

    def __init__(self, file=None, source=None):
        self.scratch = tempfile.TemporaryDirectory(prefix="pagefs-plant.")
        self.upper = Path(self.scratch.name, "upper")
        self.upper.mkdir()
        Path(self.scratch.name, "work").mkdir()
        if file:
            (self.upper / file).parent.mkdir(parents=True, exist_ok=True)
            (self.upper / file).write_text(source)
            (self.upper / file).chmod((TOP / file).stat().st_mode)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.scratch.cleanup()

    def run(self, command, env=None):
        inside = ["unshare", "-m", "sh", "-c", IN_OVERLAY, "sh", TOP, self.scratch.name]
        return subprocess.run(inside + command, env=env, stdin=subprocess.DEVNULL, text=True,
                              errors="replace", stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def first_failure(self, test, variables=()):
        """What the test says when it fails, or None if it passes."""
        built = self.run(MAKE + QUICK_BUILD + build_goals([test]))
        if built.returncode != 0:
            raise BadPlant("it doesn't compile:\n" + built.stdout[-2000:])
        ran = self.run(["tests/run-one", target_of(test)], environment(variables))
        failure = re.search(r"^not ok .*", ran.stdout, re.M)
        if failure:
            return failure[0]
        if re.search(r"^1\.\.0 # SKIP", ran.stdout, re.M):
            raise BadPlant(f"{test} is skipped: {ran.stdout.strip()}")
        if ran.returncode == 0:
            return None
        assertion = re.search(r"\S+ Assertion .*", ran.stdout)
        return assertion[0] if assertion else f"exit code {ran.returncode}"
