#!/usr/bin/env python3
"""Choose what .ci/run does besides `make check`: the tests and planted faults of what has changed,
and the next tests in the rotation (docs/design/testing.md). It prints assignments for bash.

    plan.py --setup    the sanitizer, the version of Postgres, the seed, and the files to analyse
    plan.py [BUDGET]   the tests for so many CPU seconds, explained on standard error

The second form also writes build/rotation, which replaces .ci/rotation if the run succeeds.
"""

import os
import shlex
import sys
import textwrap
import zlib
from dataclasses import dataclass, field
from os.path import basename

import changes
from suites import SANITIZERS, TOP, list_suites, output

sys.path.insert(0, str(TOP / "tests/plants"))
from table import Plant, find_test, read_tables  # noqa: E402

ROTATION = TOP / ".ci/rotation"
HEADING = "# Where CI continues. Written by .ci/run; tests/ci/plan.py describes the lines."

# Budgets and costs are in CPU seconds.
USUAL_BUDGET = 800
LEAST_BUDGET = 200  # so that the rotation advances even on a machine that has no time left
LEAST_BUDGET_FOR_PLANTS = 400  # even one of them may take four minutes on a slow machine
COST_OF_ANALYSIS = 0.6  # for one C file
# For each step of .ci/run: its share of the budget, and the average cost of one of its tests.
STEPS = {
    "plain": (0.55, 25),
    "sanitized": (0.2, 7),
    "postgres": (0.1, 25),
    "uring": (0.01, 3),
    "plants": (0.14, 25),
}
# A test with one of these lines counts as so many average ones. Most `before` lines build something.
WEIGHTS = {"\n# before: ": 12, "\n# long: yes": 5}


@dataclass
class Rotation:
    """The content of .ci/rotation, whose lines are:

    passed COMMIT   changes up to this commit have been tested
    SUITE TEST      the suite continues after this test; the least recently used suite comes first
    plant NAME      the file or the test of this planted fault has changed, but it hasn't run yet
    """

    passed: str = ""
    last_test: dict[str, str] = field(default_factory=dict)
    waiting_plants: list[str] = field(default_factory=list)

    @classmethod
    def parse(cls, text: str) -> "Rotation":
        rotation = cls()
        for key, value in (line.split() for line in text.splitlines() if line[:1].isalpha()):
            if key == "passed":
                rotation.passed = value
            elif key == "plant":
                rotation.waiting_plants.append(value)
            else:
                rotation.last_test[key] = value
        return rotation

    def format(self) -> str:
        lines = [HEADING, f"passed {self.passed}"]
        lines += [f"{suite} {test}" for suite, test in self.last_test.items()]
        lines += [f"plant {name}" for name in self.waiting_plants]
        return "\n".join(lines) + "\n"

    def least_recent(self, suites: list[str]) -> str:
        used = list(self.last_test)
        return min(suites, key=lambda suite: used.index(suite) if suite in used else -1)

    def queue(self, suite: str, tests: list[str]) -> list[str]:
        """All tests of the suite, beginning with the one whose turn it is."""
        last = position(self.last_test.get(suite, ""))
        return sorted(tests, key=lambda test: (position(test) <= last, position(test)))

    def advance(self, suite: str, test: str) -> None:
        self.last_test.pop(suite, None)
        self.last_test[suite] = basename(test)


def position(test: str) -> tuple[int, str]:
    """Tests are ordered by a hash of their names, so each run gets a mix of areas and lengths."""
    return zlib.crc32(basename(test).encode()), basename(test)


def count_for(step: str, budget: float) -> int:
    share, cost = STEPS[step]
    return max(1, int(max(budget, LEAST_BUDGET) * share / cost))


def weight(test: str) -> int:
    text = (TOP / test).read_text() if test.endswith(".t") and (TOP / test).exists() else ""
    return next((count for line, count in WEIGHTS.items() if line in text), 1)


def choose(queue: list[str], affected: list[str], count: int) -> tuple[list[str], list[str]]:
    """The tests for the changes, which get up to half of the count, and the next in the queue.
    The first of those runs however long it is, so that the rotation always advances."""
    for_changes: list[str] = []
    in_turn: list[str] = []
    room = min(count // 2, count - weight(queue[0]))
    for test in affected:
        if weight(test) <= room:
            for_changes.append(test)
            room -= weight(test)
    room = count - sum(map(weight, for_changes))
    for test in (test for test in queue if test not in for_changes):
        if in_turn and weight(test) > room:
            break
        in_turn.append(test)
        room -= weight(test)
    return for_changes, in_turn or queue[-1:]


def due_plants(plants: list[Plant], waiting: list[str], changed: list[str]) -> list[str]:
    """The plants that an earlier run had no time for, then those whose file or test has changed."""
    files = {file.removesuffix(".c") for file in changed}
    existing = {plant.full_name for plant in plants}
    new = [p.full_name for p in plants if {p.file.removesuffix(".c"), find_test(p.test)} & files]
    return [name for name in dict.fromkeys(waiting + new) if name in existing]


def suites_in_turn(rotation: Rotation, suites: dict[str, list[str]]) -> dict[str, str]:
    """The suite of each step. A run has time for one sanitizer and one version of Postgres."""
    chosen = {
        "plain": "plain",
        "sanitized": rotation.least_recent(list(SANITIZERS)),
        "postgres": rotation.least_recent([s for s in suites if s.startswith("postgres-")]),
    }
    if os.access("/sys/module/fuse/parameters/enable_uring", os.W_OK):
        chosen["uring"] = "uring"
    return chosen


def explain(title: str, tests: list[str], most: int = 1000) -> None:
    text = f"{title} ({len(tests)}): {' '.join(map(basename, tests[:most]))}"
    text += " and more" if len(tests) > most else ""
    if tests:
        lines = textwrap.fill(text, 100, subsequent_indent="    ", break_on_hyphens=False)
        print(lines, file=sys.stderr)


def assign(name: str, *words: str) -> None:
    print(f"{name}={shlex.quote(' '.join(words))}")


def print_setup(rotation: Rotation, changed: list[str]) -> None:
    chosen = suites_in_turn(rotation, list_suites())
    assign("sanitizer", chosen["sanitized"])
    assign("postgres_version", chosen["postgres"].removeprefix("postgres-"))
    # A checkout always has the same seed, and the seed changes when the rotation advances.
    assign("seed", str(1 + zlib.crc32(ROTATION.read_bytes()) % 1000000))
    assign("sources", *changes.sources_to_analyse(changed, changes.read_includes()))
    assign("scripts", *filter(changes.is_script, changed))


def print_tests(rotation: Rotation, changed: list[str], budget: float) -> None:
    """Also advances the rotation past these tests."""
    print(f"To repeat this choice: CI_BUDGET={budget} .ci/run", file=sys.stderr)
    budget -= COST_OF_ANALYSIS * len(changes.sources_to_analyse(changed, changes.read_includes()))
    suites = list_suites()
    chosen = suites_in_turn(rotation, suites)
    if "uring" not in chosen:
        print("FUSE over io_uring can't be switched on here, so it isn't tested.", file=sys.stderr)

    for step, suite in chosen.items():
        queue = rotation.queue(suite, suites[suite])
        affected = changes.affected_tests(changed, queue)
        for_changes, in_turn = choose(queue, affected, count_for(step, budget))
        taken = for_changes + in_turn
        explain(f"{suite}, for the changes", for_changes)
        explain(f"{suite}, affected but left out", [t for t in affected if t not in taken], most=20)
        explain(f"{suite}, in turn", in_turn)
        # A suite lists its longest tests first, so that no core is idle at the end.
        assign(step, *(test for test in suites[suite] if test in taken))
        rotation.advance(suite, in_turn[-1])

    due = due_plants(read_tables(), rotation.waiting_plants, changed)
    count = count_for("plants", budget) if budget >= LEAST_BUDGET_FOR_PLANTS else 0
    rotation.waiting_plants = due[count:]
    explain("Planted faults", due[:count])
    explain("Planted faults that wait for the next run", rotation.waiting_plants, most=20)
    assign("plants", *due[:count])


def main(argument: str = str(USUAL_BUDGET)) -> None:
    rotation = Rotation.parse(ROTATION.read_text())
    changed = changes.changed_since(rotation.passed)
    if argument == "--setup":
        print_setup(rotation, changed)
    elif argument.isdigit():
        print_tests(rotation, changed, int(argument))
        # The parent of HEAD stays in the history if the file is added by `git commit --amend`.
        rotation.passed = output("git", "rev-list", "--first-parent", "-2", "HEAD")[-1]
        (TOP / "build").mkdir(exist_ok=True)
        (TOP / "build/rotation").write_text(rotation.format())
    else:
        raise SystemExit(__doc__)


if __name__ == "__main__":
    main(*sys.argv[1:2])
