"""The plan of .ci/run leaves no test out for good, and misses no change."""

import unittest
from collections import Counter
from os.path import basename

import changes
import plan
from plan import Plant, Rotation
from suites import SANITIZERS, TOP, list_suites

SUITES = list_suites()


class Turns(unittest.TestCase):
    def test_each_shell_test_is_quick_or_takes_turns(self):
        for path in TOP.glob("tests/sh/**/*.t"):
            self.assertIn(str(path.relative_to(TOP)), SUITES["quick"] + SUITES["plain"])

    def test_no_two_tests_share_a_name(self):
        names = Counter(map(basename, set(sum(SUITES.values(), []))))
        self.assertEqual([name for name in names if names[name] > 1], [])

    def test_all_get_their_turn_whatever_changes(self):
        tests, rotation, runs = [f"x/{n}.t" for n in range(30)], Rotation("a"), Counter()
        for _ in range(28):
            for_changes, in_turn = plan.choose(rotation.queue("plain", tests), tests[:9], 4)
            runs.update(for_changes + in_turn)
            rotation.advance("plain", in_turn[-1])
            rotation = Rotation.parse(rotation.format())
        self.assertEqual([runs[test] for test in tests], [28] * 2 + [2] * 28)

    def test_a_deleted_test_keeps_the_place(self):
        rotation = Rotation()
        a, b, c = rotation.queue("plain", ["a.t", "b.t", "c.t"])
        rotation.advance("plain", b)
        self.assertEqual(rotation.queue("plain", [a, c]), [c, a])

    def test_changes_get_half_of_the_budget(self):
        self.assertEqual(plan.choose([*"aybcx"], [*"yxc"], 4), (["y", "x"], ["a", "b"]))
        self.assertEqual(plan.choose([*"aybcx"], [], 4), ([], [*"aybc"]))

    def test_a_long_test_takes_the_place_of_several(self):
        long = "tests/sh/product/docs/guides.t"
        self.assertEqual(plan.choose(["a", long, "b"], [long, "b"], 8), (["b"], ["a"]))
        self.assertEqual(plan.choose([long, "a", "b"], ["b"], 8), ([], [long]))

    def test_sanitizers_alternate_and_each_postgres_gets_its_turn(self):
        rotation, used = Rotation("a"), []
        for _ in SUITES:
            for suite in plan.suites_in_turn(rotation, SUITES).values():
                rotation.advance(suite, "a.t")
                used.append(suite)
            rotation = Rotation.parse(rotation.format())
        self.assertEqual([suite for suite in used if suite in SANITIZERS][:4], [*SANITIZERS] * 2)
        self.assertLessEqual(set(SUITES) - set(used), {"quick", "uring"})

    def test_a_plant_is_due_when_its_file_or_its_test_changes(self):
        plants = [Plant(name, f"wal/{name}.c", test, table="t")
                  for name, test in (("a", "test_journal"), ("b", "test_lsn"))]
        for waiting, changed, due in (([], "wal/c.c", []),
                                      ([], "wal/a.c", ["t/a"]),
                                      ([], "tests/unit/wal/test_lsn.c", ["t/b"]),
                                      (["t/b", "t/deleted"], "wal/a.c", ["t/b", "t/a"])):
            stored = Rotation.parse(Rotation("a", {}, waiting).format())
            self.assertEqual(plan.due_plants(plants, stored.waiting_plants, [changed]), due)


class Changes(unittest.TestCase):
    def test_each_folder_has_tests(self):
        for folder, tests in changes.TESTED_BY.items():
            self.assertTrue((TOP / folder).exists(), folder)
            for name in tests.split():
                self.assertTrue(list(TOP.glob(f"tests/*/{name}/")), name)
        for file in changes.read_includes():
            has_tests = any((TOP / folder).is_dir() and list((TOP / folder).glob("*.[ct]"))
                            for folder in changes.folders_that_test(file) - set(changes.BROAD_TESTS))
            self.assertTrue(file.startswith("tests/") or has_tests, file)

    def affected(self, *changed):
        return [basename(test) for test in changes.affected_tests(list(changed), SUITES["plain"])]

    def test_changed_tests_come_first(self):
        tests = self.affected("fs/postgres/redo/skeleton.c", "tests/sh/fs/objstore/rollback.t")
        self.assertEqual(tests[0], "rollback.t")
        self.assertIn("oracle.t", tests)
        self.assertNotIn("cutover.t", tests)

    def test_a_change_affects_the_modules_that_use_it(self):
        self.assertIn("gateway_api.t", self.affected("pg/history/schema_diff.c"))

    def test_a_change_of_the_consensus_affects_its_simulation(self):
        self.assertIn("sim_consensus", self.affected("consensus/acceptor_vote.c"))

    def test_commands_and_shared_scripts_have_the_tests_that_use_them(self):
        for file in "apps/dev/commands/cmd_dev.c", "tests/sh/dev_lib.sh", "tests/sh/checks.sh":
            self.assertIn("dev_prune.t", self.affected(file))

    def test_analysis_follows_headers(self):
        includes = {"a.c": {"a.h"}, "a.h": {"b.h"}, "b.h": set(), "c.c": set()}
        self.assertEqual(changes.sources_to_analyse(["b.h", "README.md"], includes), ["a.c"])
        self.assertEqual(changes.sources_to_analyse(["c.c"], includes), ["c.c"])
        self.assertEqual(changes.sources_to_analyse([".clang-tidy"], includes), ["a.c", "c.c"])


if __name__ == "__main__":
    unittest.main()
