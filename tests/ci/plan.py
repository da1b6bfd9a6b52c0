#!/usr/bin/env python3
"""Choose what .ci/run does besides `make check`: tests of what has changed, and those whose last
pass is the oldest (docs/design/testing.md). It prints assignments for bash.

    plan.py [BUDGET]   the tests that fit into so many CPU seconds, explained on standard error
    plan.py --setup    what is needed before that: the sanitizer, the seed, the files to analyse

CI_BASE chooses another commit than that of .ci/passed.
"""

import os
import re
import shlex
import sys
import textwrap
import zlib

import changes
from record import NEVER, RECORD, SANITIZERS, TOP, list_runs, parse_record, passed_at

# All costs are in CPU seconds of the reference (speed.py).
USUAL_BUDGET = 1200
LEAST_BUDGET = 200  # so that the tests take turns even on a machine that has no time left
COST_OF_ANALYSIS = 0.6  # of one file
COST_OF_ALL_SCRIPTS = 240  # which shellcheck reads if their library has changed
SHELL_LIBRARY = {f"tests/sh/{name}.sh" for name in ("lib", "checks", "postgres")}
TESTS_PER_CORE = 3  # run at once, so even a test that only waits takes that part of a core
# Guesses, until a run has passed once.
COST_OF_NEW_SHELL_TEST = 25
COST_OF_NEW_PROGRAM = 4
# What has to be compiled beforehand isn't in a test's own time.
COST_OF_PROGRAM_BUILD = 1
COST_OF_PRODUCT_BUILD = 150


# ---- decisions -------------------------------------------------------------------------------


def choose_sanitizer(record):
    """There is time to build with only one, so they alternate."""

    def last_used(sanitizer):
        return max((passed_at(record, key) for key in record if key[0] == sanitizer), default="")

    return min(SANITIZERS, key=last_used)


def stalest_first(runs, record):
    """Those that have never passed come first; among them, tests come before planted faults."""
    return sorted(runs, key=lambda run: (passed_at(record, run.key), run.way == "plant", run.path))


def runs_for_changes(changed, runs, costs):
    """The runs that test these files, which come newest first, the most urgent first.

    Tests that have changed themselves come before all others. Then the folders take turns, each
    with its cheapest test, so that a large change has some tests in each of its folders.
    """
    runs = [run for run in runs if run.way != "plant"]
    runs = sorted(runs, key=lambda run: (run.way != "plain", costs[run], run.path))
    tests = {file.removesuffix(".c") for file in changed}
    own = [run for run in runs if run.way == "plain" and run.path in tests]
    folders = dict.fromkeys(name for file in changed for name in changes.folders_that_test(file))
    queues = [[run for run in runs if run.path.split("/")[-2] == folder] for folder in folders]
    spent = []
    for position, queue in enumerate(queues):
        total = 0
        for run in queue:
            total += costs[run]
            spent.append((total * (position + 2), run))  # newer folders get more of the time
    return list(dict.fromkeys(own + [run for _, run in sorted(spent, key=lambda pair: pair[0])]))


def fit(runs, budget, costs):
    """Take the runs in their order, passing over each one that costs more than is left."""
    taken = []
    for run in runs:
        if costs[run] <= budget:
            taken.append(run)
            budget -= costs[run]
    return taken


def choose(stalest, urgent, budget, costs):
    """The runs for the changes, and those whose turn it is.

    The stalest run is taken whatever it costs, or an expensive one would be passed over for good.
    The changes get up to half of the rest. For example, with a budget of 1000 and a stalest run of
    400, they get 300. If they need only 100, then 500 are left for the next stalest.
    """
    first, *others = stalest
    budget -= costs[first]
    for_changes = fit([run for run in urgent if run != first], budget / 2, costs)
    budget -= sum(costs[run] for run in for_changes)
    in_turn = fit([run for run in others if run not in for_changes], budget, costs)
    return for_changes, [first] + in_turn


# ---- costs -----------------------------------------------------------------------------------


def cost_of(run, record):
    test = run.test or run.path
    if test.endswith(".t"):
        guess = COST_OF_NEW_SHELL_TEST
        commands_before = re.findall(r"^# before: ", (TOP / test).read_text(), re.M)
        build = COST_OF_PRODUCT_BUILD * len(commands_before)
    else:
        guess = COST_OF_NEW_PROGRAM
        build = COST_OF_PRODUCT_BUILD if test.endswith("_plants") else COST_OF_PROGRAM_BUILD
    last = record.get(run.key)
    own = max(last.cpu_seconds, last.seconds / TESTS_PER_CORE) if last else guess
    # A plant's test also runs without it, though only once for all of its plants.
    return build + own * (1.5 if run.way == "plant" else 1)


def cost_of_analysis(changed):
    sources = changes.sources_to_analyse(changed, changes.read_includes())
    scripts = COST_OF_ALL_SCRIPTS if SHELL_LIBRARY & set(changed) else 0
    return len(sources) * COST_OF_ANALYSIS + scripts


# ---- the plan --------------------------------------------------------------------------------


def explain(title, runs, most=1000):
    names = [run.name + ("" if run.way == "plain" else f"[{run.way}]") for run in runs]
    text = f"{title} ({len(names)}): {' '.join(names[:most]) or 'none'}"
    text += " and more" if len(names) > most else ""
    lines = textwrap.fill(text, 100, subsequent_indent="    ", break_on_hyphens=False)
    print(lines, file=sys.stderr)


def assign(name, words):
    print(f"{name}={shlex.quote(' '.join(words))}")


def print_setup(record, changed):
    assign("sanitizer", [choose_sanitizer(record)])
    # A checkout always has the same seed, and each new record brings another.
    assign("seed", [str(1 + zlib.crc32(RECORD.read_bytes()) % 1000000)])
    assign("sources", changes.sources_to_analyse(changed, changes.read_includes()))
    assign("scripts", [file for file in changed if changes.is_script(file)])


def print_tests(record, changed, budget):
    variables = {"plain": "plain", "uring": "uring", "plant": "plants"}
    variables[choose_sanitizer(record)] = "sanitized"
    if not os.access("/sys/module/fuse/parameters/enable_uring", os.W_OK):
        print("FUSE over io_uring can't be switched on here, so it isn't tested.", file=sys.stderr)
        del variables["uring"]
    runs = [run for run in list_runs() if run.way in variables]
    costs = {run: cost_of(run, record) for run in runs}
    stalest = stalest_first(runs, record)
    urgent = runs_for_changes(changed, runs, costs)

    print(f"To repeat this choice: CI_BUDGET={budget} .ci/run", file=sys.stderr)
    budget = max(budget - cost_of_analysis(changed), LEAST_BUDGET)
    for_changes, in_turn = choose(stalest, urgent, budget, costs)
    chosen = for_changes + in_turn
    explain(f"For the {len(changed)} files that have changed", for_changes)
    explain("No time for these", [run for run in urgent if run not in chosen], most=40)
    explain(f"The stalest, last passed {passed_at(record, in_turn[0].key) or 'never'}", in_turn)

    # The long ones begin first, so that no core is idle at the end.
    chosen.sort(key=lambda run: -record.get(run.key, NEVER).seconds)
    for way, variable in variables.items():
        assign(variable, [run.path for run in chosen if run.way == way])


def main(argument=str(USUAL_BUDGET)):
    record = parse_record(RECORD.read_text())
    base = os.environ.get("CI_BASE") or (TOP / ".ci/passed").read_text().strip()
    changed = changes.changed_since(base)
    if argument == "--setup":
        print_setup(record, changed)
    elif argument.isdigit():
        print_tests(record, changed, int(argument))
    else:
        raise SystemExit(__doc__)


if __name__ == "__main__":
    main(*sys.argv[1:2])
