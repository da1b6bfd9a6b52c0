"""The plan of .ci/run leaves no test out for good, and misses no change."""

import unittest
from collections import Counter

import plan
from plan import SANITIZERS, SHARES, TOP, Run


class Shares(unittest.TestCase):
    def test_each_run_has_one_share(self):
        dealt = plan.deal(plan.read_costs())
        runs = {sanitizer: plan.list_runs(sanitizer) for sanitizer in SANITIZERS}
        turns, wanted = Counter(), set()
        for share in range(SHARES):
            sanitizer = SANITIZERS[share % 2]
            for run in runs[sanitizer]:
                key = (run, sanitizer if run.way == "sanitized" else None)
                wanted.add(key)
                turns[key] += plan.is_in_share(run, share, dealt)
        self.assertEqual([key for key in wanted if turns[key] != 1], [])

    def test_each_shell_test_is_quick_or_has_a_share(self):
        listed = {run.path for run in plan.list_runs(SANITIZERS[0]) if run.way == "plain"}
        for path in TOP.glob("tests/sh/*/*.t"):
            if "\n# tier: quick\n" not in path.read_text():
                self.assertIn(str(path.relative_to(TOP)), listed)

    def test_shares_cost_about_the_same(self):
        costs = {f"{n}.t": n for n in range(1, 100)}
        load = Counter()
        for name, share in plan.deal(costs).items():
            load[share] += costs[name]
        self.assertLess(max(load.values()) - min(load.values()), 20)


class Changes(unittest.TestCase):
    def test_each_folder_has_tests(self):
        for folder, tests in plan.TESTED_BY.items():
            self.assertTrue((TOP / folder).is_dir(), folder)
            for name in tests.split():
                self.assertTrue(list(TOP.glob(f"tests/*/{name}/")), name)
        for file in plan.read_includes():
            self.assertTrue(file.startswith("tests/") or plan.folders_that_test(file), file)

    def test_changed_tests_come_first_and_folders_take_turns(self):
        costs = {"a.t": 10, "b.t": 11, "c.t": 10, "d.t": 90, "e.t": 1}
        a, b, c, d, e = (Run("plain", f"tests/sh/{path}.t")
                         for path in ("redo/a", "redo/b", "follow/c", "posix/d", "posix/e"))
        changed = ["pg/redo/x.c", "pg/logical/y.sql", d.path]
        chosen = plan.runs_for_changes(changed, [a, b, c, d, e], costs)
        self.assertEqual(chosen, [d, a, c, b])
        self.assertEqual(plan.fit(chosen, 20, costs), ([a, c], [d, b]))

    def test_analysis_follows_headers(self):
        includes = {"a.c": {"a.h"}, "a.h": {"b.h"}, "b.h": set(), "c.c": set()}
        self.assertEqual(plan.sources_to_analyse(["b.h", "README.md"], includes), ["a.c"])
        self.assertEqual(plan.sources_to_analyse(["c.c"], includes), ["c.c"])
        self.assertEqual(plan.sources_to_analyse([".clang-tidy"], includes), ["a.c", "c.c"])


if __name__ == "__main__":
    unittest.main()
