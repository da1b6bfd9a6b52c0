#!/usr/bin/env python3
"""Tests of release.py, in a small repository whose parts are shell commands."""

import contextlib
import io
import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest.mock import patch

import record
import release
from release import Part

# Each notes what it has run, and fails while the repository has a file tests/broken.
WHOLE = 'echo "whole$TESTS" >>../ran; test ! -e tests/broken'
EACH = r"""for test in $LEFT; do
    echo $test >>../ran
    test $test = x/b.t && test -e tests/broken && result=$(cat tests/broken) || result=passed
    printf 'now\t%s\teach\t%s\t1\t1\n' ${test#*/} $result >>"$RESULTS"
done"""
PARTS = [
    Part("one", WHOLE),
    Part("each", EACH, ("x/a.t", "x/b.t")),
    Part("last", "echo last >>../ran"),
]
EVERYTHING = ["whole", "x/a.t", "x/b.t", "last"]


class Release(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        state = self.top / "build"
        self.enterContext(patch.object(record, "TOP", self.top))
        self.enterContext(patch.multiple(release, TOP=self.top, STATE=state, CLONE=state / "src",
                                         list_parts=lambda: PARTS))
        self.commit("""git init -q && mkdir tests && echo build >.gitignore &&
            echo install-test-deps fetch-servers: >Makefile""")

    def commit(self, change):
        commit = "git add -A && git -c user.name=a -c user.email=a@example.org commit -qm change"
        subprocess.run(f"{change} && {commit}", shell=True, cwd=self.top, check=True)

    def check(self, *arguments):
        """Whether all has passed, and what was run for that."""
        ran = self.top / "build/ran"
        ran.unlink(missing_ok=True)
        self.said = io.StringIO()
        with patch("sys.argv", ["", *arguments]), contextlib.redirect_stdout(self.said):
            passed = not release.main()
        return passed, ran.read_text().split() if ran.exists() else []

    def test_nothing_runs_twice(self):
        self.assertEqual(self.check("--status"), (False, []))
        self.assertEqual(self.check("one"), (True, ["whole"]))
        self.assertEqual(self.check(), (True, EVERYTHING[1:]))
        self.assertEqual(self.check(), (True, []))

    def test_a_fresh_checkout_goes_on(self):
        self.check("one")
        self.commit("rm -r build")
        self.assertEqual(self.check(), (True, EVERYTHING[1:]))

    def test_it_reminds_to_commit_results(self):
        self.check("one")
        self.assertIn("Commit tests/ci/candidates", self.said.getvalue())
        self.commit("true")
        self.check("--status")
        self.assertNotIn("Commit", self.said.getvalue())

    def test_a_mended_test_runs_alone(self):
        self.commit("echo failed >tests/broken")
        self.assertEqual(self.check(), (False, EVERYTHING))
        self.commit("rm tests/broken")
        self.assertEqual(self.check(), (True, ["whole", "x/b.t"]))

    def test_a_skip_is_no_pass(self):
        self.commit("echo skipped >tests/broken")
        self.assertEqual(self.check("each"), (False, ["x/a.t", "x/b.t"]))

    def test_a_changed_product_begins_again(self):
        self.check()
        self.commit("touch main.c")
        self.assertEqual(self.check("--since", "HEAD~"), (True, []))
        self.assertEqual(self.check(), (True, EVERYTHING))

    def test_a_failure_cancels_an_older_pass(self):
        self.check()
        self.commit("touch main.c tests/broken")
        self.check("one")
        self.assertEqual(self.check("--status", "--since", "HEAD~"), (False, []))

    def test_variables_leave_nothing_out(self):
        with patch.dict(os.environ, TESTS="some"):
            self.assertEqual(self.check("one"), (True, ["whole"]))

    def test_uncommitted_work_is_refused(self):
        (self.top / "main.c").touch()
        self.assertRaisesRegex(SystemExit, "Commit or stash", self.check)


if __name__ == "__main__":
    unittest.main()
