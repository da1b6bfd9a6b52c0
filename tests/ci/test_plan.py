"""The plan of .ci/run leaves no test out for good, and misses no change."""

import unittest
from collections import Counter

import changes
import plan
import record
from record import SANITIZERS, TOP, Pass, Run


class Record(unittest.TestCase):
    a, b = Run("plain", "tests/sh/cli/a.t"), Run("thread", "tests/sh/cli/a.t")
    old = Pass("2021-01-01T10:00", 5, 3)

    def after(self, result):
        before = {self.a.key: self.old, ("plain", "deleted.t"): self.old}
        after = record.updated(before, result.replace(" ", "\t"), [self.a, self.b], 2)
        return record.parse_record(record.format_record(after))

    def test_a_pass_brings_its_time_and_cost(self):
        self.assertEqual(self.after("2021-01-02T01:30:59+0200 a.t thread passed 9.700 4.2"),
                         {self.a.key: self.old, self.b.key: Pass("2021-01-01T23:30", 10, 8)})

    def test_nothing_else_counts(self):
        for result in ("2021-01-02T00:00:00+0000 a.t plain failed 1 1",
                       "2021-01-02T00:00:00+0000 a.t plain skipped 1 1",
                       "2021-01-02T00:00:00+0000 a.t postgres-17 passed 1 1",
                       "2021-01-02T00:00:00+0000 a.t plain passed 1 1\n"
                       "2021-01-03T00:00:00+0000 a.t plain failed 1 1",
                       "2020-12-31T00:00:00+0000 a.t plain passed 1 1"):
            self.assertEqual(self.after(result), {self.a.key: self.old}, result)

    def test_a_wrong_clock_takes_no_turn_away(self):
        passes = {self.a.key: self.old, self.b.key: Pass("2999-01-01T00:00", 1, 1)}
        self.assertEqual(plan.stalest_first([self.a, self.b], passes), [self.b, self.a])


class Turns(unittest.TestCase):
    runs = record.list_runs()

    def test_each_shell_test_is_quick_or_takes_turns(self):
        listed = {run.path for run in self.runs if run.way == "plain"}
        for path in TOP.glob("tests/sh/*/*.t"):
            if "\n# tier: quick\n" not in path.read_text():
                self.assertIn(str(path.relative_to(TOP)), listed)

    def test_no_two_runs_share_a_row(self):
        rows = Counter(run.key for run in self.runs)
        self.assertEqual([key for key in rows if rows[key] > 1], [])

    def test_all_get_their_turn_however_expensive_and_whatever_changes(self):
        runs = [Run("plain", f"{n}.t") for n in range(30)]
        costs = {run: 10 * n for n, run in enumerate(runs)}
        passes = {}
        for day in range(len(runs)):
            chosen = plan.choose(plan.stalest_first(runs, passes), runs[:9], 100, costs)
            passes |= {run.key: Pass(f"1{day:02}", 0, 0) for run in sum(chosen, [])}
        self.assertEqual(len(passes), len(runs))

    def test_changes_get_half_of_the_budget(self):
        costs = dict(a=400, b=600, c=500, d=1, x=301, y=100)
        self.assertEqual(plan.choose("aybcdx", "axy", 1000, costs), (["y"], ["a", "c"]))

    def test_sanitizers_alternate(self):
        for earlier, later in SANITIZERS, reversed(SANITIZERS):
            passes = {(later, "a"): Pass("11", 0, 0), (earlier, "a"): Pass("12", 0, 0),
                      (later, "b"): Pass("13", 0, 0)}
            self.assertEqual(plan.choose_sanitizer(passes), earlier)


class Changes(unittest.TestCase):
    def test_each_folder_has_tests(self):
        for folder, tests in changes.TESTED_BY.items():
            self.assertTrue(list(TOP.glob(folder + "*")), folder)
            for name in tests.split():
                self.assertTrue(list(TOP.glob(f"tests/*/{name}/")), name)
        for file in changes.read_includes():
            self.assertTrue(file.startswith("tests/") or changes.folders_that_test(file), file)

    def test_changed_tests_come_first_and_folders_take_turns(self):
        a, b, c, d, e = (Run("plain", f"tests/sh/{path}.t")
                         for path in ("redo/a", "redo/b", "follow/c", "posix/d", "posix/e"))
        costs = {a: 10, b: 11, c: 10, d: 90, e: 1}
        changed = ["pg/redo/x.c", "pg/logical/y.sql", d.path]
        chosen = plan.runs_for_changes(changed, [a, b, c, d, e], costs)
        self.assertEqual(chosen, [d, a, c, b])
        self.assertEqual(plan.fit(chosen, 20, costs), [a, c])

    def test_commands_and_shared_scripts_have_the_tests_that_use_them(self):
        for file in "tools/cmd_dev_list.c", "tests/sh/dev_lib.sh":
            self.assertIn("dev", changes.folders_that_test(file))

    def test_analysis_follows_headers(self):
        includes = {"a.c": {"a.h"}, "a.h": {"b.h"}, "b.h": set(), "c.c": set()}
        self.assertEqual(changes.sources_to_analyse(["b.h", "README.md"], includes), ["a.c"])
        self.assertEqual(changes.sources_to_analyse(["c.c"], includes), ["c.c"])
        self.assertEqual(changes.sources_to_analyse([".clang-tidy"], includes), ["a.c", "c.c"])


if __name__ == "__main__":
    unittest.main()
