#!/usr/bin/env python3
"""Tests of release.py, in a small repository whose parts are shell commands."""

import contextlib
import fnmatch
import io
import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest.mock import patch

import changes
import release
import suites
from release import Part

# Each notes what it has run, and fails while the repository has a file tests/broken.
WHOLE = 'echo "whole$TESTS" >>../ran; test ! -e tests/broken'
EACH = r"""for test in $LEFT; do
    echo ${test##*/} >>../ran
    result=passed
    test ${test##*/} = b.t && test -e tests/broken && result=$(cat tests/broken)
    printf 'now\t%s\t%s\t1\t1\n' ${test##*/} $result >>"$RESULTS"
done"""
PARTS = [
    Part("one", WHOLE, files="*"),
    Part("each", EACH, ("tests/sh/x/a.t", "tests/sh/y/b.t")),
    Part("last", "echo last >>../ran", files="Makefile"),
    Part("platform", "echo platform >>../ran", files="chart*", only_if_changed=True),
]
EVERYTHING = ["whole", "a.t", "b.t", "last"]


class Release(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        state = self.top / "build"
        self.enterContext(patch.object(suites, "TOP", self.top))
        self.enterContext(patch.multiple(release, TOP=self.top, STATE=state, list_parts=lambda: PARTS))
        self.commit("""git init -q && mkdir tests && echo build >.gitignore &&
            echo install-test-deps fetch-servers: >Makefile""")
        released = suites.output("git", "rev-parse", "HEAD")[0]
        self.enterContext(patch.object(release, "LAST_RELEASE", released))
        self.enterContext(patch.object(changes, "TESTED_BY", {"main.c": "x"}))
        self.commit("touch README.md")

    def commit(self, change):
        commit = "git add -A && git -c user.name=a -c user.email=a@example.org commit -qm change"
        subprocess.run(f"{change} && {commit}", shell=True, cwd=self.top, check=True)

    def check(self, *arguments):
        """Whether all has passed, and what was run for that."""
        ran = self.top / "build/ran"
        ran.unlink(missing_ok=True)
        with patch("sys.argv", ["", *arguments]), contextlib.redirect_stdout(io.StringIO()):
            passed = not release.main()
        return passed, ran.read_text().split() if ran.exists() else []

    def test_nothing_runs_twice(self):
        self.assertEqual(self.check("--status"), (False, []))
        self.assertEqual(self.check("one"), (True, ["whole"]))
        self.assertEqual(self.check(), (True, EVERYTHING[1:]))
        self.assertEqual(self.check(), (True, []))

    def test_results_stay_out_of_git(self):
        self.check()
        self.assertEqual(suites.output("git", "status", "--porcelain"), [])

    def test_a_run_of_ci_changes_nothing(self):
        self.commit("mkdir .ci && touch .ci/rotation")
        (self.top / ".ci/rotation").write_text("advanced")
        self.assertEqual(self.check(), (True, EVERYTHING))

    def test_an_interrupted_part_continues(self):
        self.check()
        results = self.top / "build/each.tsv"
        results.write_text(results.read_text()[:-7])
        self.assertEqual(self.check(), (True, ["b.t"]))

    def test_a_mended_test_runs_alone(self):
        self.commit("echo failed >tests/broken")
        self.assertEqual(self.check(), (False, EVERYTHING))
        self.commit("rm tests/broken")
        self.assertEqual(self.check(), (True, ["whole", "b.t"]))

    def test_a_skip_is_no_pass(self):
        self.commit("echo skipped >tests/broken")
        self.assertEqual(self.check("each"), (False, ["a.t", "b.t"]))

    def test_a_fix_repeats_what_it_can_affect(self):
        self.check()
        self.commit("touch main.c")
        self.assertEqual(self.check(), (True, ["whole", "a.t"]))
        self.commit("git rm -q main.c && echo >>Makefile")
        self.assertEqual(self.check(), (True, ["whole", "a.t", "last"]))

    def test_a_new_version_begins_again(self):
        self.check()
        self.commit("mkdir base && touch base/program_version.h")
        self.assertEqual(self.check(), (True, EVERYTHING))

    def test_a_platform_runs_when_its_files_change(self):
        self.commit("touch chart.yaml")
        self.assertEqual(self.check(), (True, EVERYTHING + ["platform"]))
        self.assertEqual(self.check(), (True, []))

    def test_a_failure_cancels_an_older_pass(self):
        self.check()
        self.commit("touch tests/broken")
        self.check("one")
        self.commit("rm tests/broken")
        self.assertEqual(self.check("--status"), (False, []))

    def test_variables_leave_nothing_out(self):
        with patch.dict(os.environ, TESTS="some"):
            self.assertEqual(self.check("one"), (True, ["whole"]))

    def test_uncommitted_work_is_refused(self):
        (self.top / "main.c").touch()
        self.assertRaisesRegex(SystemExit, "Commit or stash", self.check)


class RealParts(unittest.TestCase):
    def test_each_pattern_matches_a_file(self):
        files = changes.all_files()
        for part in release.list_parts():
            self.assertTrue(part.tests, part.name)
            for pattern in part.files.split():
                self.assertTrue(fnmatch.filter(files, pattern), pattern)


if __name__ == "__main__":
    unittest.main()
