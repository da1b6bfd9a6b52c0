#!/usr/bin/env python3
"""Prove that tests can fail: plant each fault of the tables, and expect its test to notice.

    check.py [WORD...]    those with one of the words in their table's, file's or own name
    check.py TABLE/NAME   exactly this one
    check.py --lint       only check that the tables still fit the source

`make check-plants` calls it. A test counts only if it passes without the fault. The result is
printed as TAP.
"""

import os
import re
import subprocess
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from table import TOP, BadPlant, find_test, read_tables
from trial import MAKE, Trial, build_goals

JOBS = int(os.environ.get("PLANT_JOBS", os.cpu_count()))


def lint(plants):
    names = Counter(plant.name for plant in plants)
    faults = [f"{name}: {n} plants have this name" for name, n in names.items() if n > 1]
    for plant in plants:
        try:
            find_test(plant.test)
            plant.planted_source()
        except (BadPlant, OSError) as error:
            faults.append(f"tests/plants/{plant.table}.plants: {plant.name}: {error}")
    print("\n".join(faults) or f"plants: {len(plants)} fit the source")
    return not faults


def fails_anyway(test_and_variables):
    with Trial() as trial:
        try:
            return trial.first_failure(*test_and_variables)
        except BadPlant as error:
            return str(error)


def judge(plant, failure_without):
    """Whether the plant is caught, and what to say about it."""
    if failure_without:
        return False, f"{plant.test} fails without it, too: {failure_without}"
    began = time.monotonic()
    try:
        with Trial(plant.file, plant.planted_source()) as trial:
            failure = trial.first_failure(plant.test, plant.variables)
    except BadPlant as error:
        return False, str(error)
    if not failure:
        return False, f"{plant.test} doesn't notice it"
    seconds = round(time.monotonic() - began)
    return True, f"{plant.test} in {seconds} s: {failure.removeprefix('not ok ')}"


def check(plants):
    goals = build_goals(plant.test for plant in plants)
    subprocess.run(MAKE + [f"-j{os.cpu_count()}"] + goals, cwd=TOP, check=True)
    tests = sorted({find_test(plant.test) for plant in plants})
    subprocess.run(["tests/prepare"] + tests, cwd=TOP, check=True)
    runs = sorted({(p.test, p.variables) for p in plants})
    missed = 0
    print(f"1..{len(plants)}", flush=True)
    with ThreadPoolExecutor(JOBS) as pool:
        without = dict(zip(runs, pool.map(fails_anyway, runs)))
        verdicts = pool.map(lambda p: judge(p, without[p.test, p.variables]), plants)
        for number, (plant, (caught, text)) in enumerate(zip(plants, verdicts), 1):
            print(f"{'ok' if caught else 'not ok'} {number} - {plant.name}: {text}", flush=True)
            missed += not caught
    print(f"{len(plants) - missed} passed, {missed} failed")
    return not missed


def is_chosen(plant, words):
    """A word of the form TABLE/NAME means exactly that plant."""
    full_name = plant.full_name
    parts = [word for word in words if not re.fullmatch(rf"{plant.table}/[\w-]+", word)]
    return not words or full_name in words or any(w in f"{full_name} {plant.file}" for w in parts)


def main(words):
    plants = read_tables()
    if words == ["--lint"]:
        return lint(plants)
    if "TEST_LOGS" not in os.environ:
        raise SystemExit("The tests need their environment: run `make check-plants`.")
    chosen = [plant for plant in plants if is_chosen(plant, words)]
    if not chosen:
        raise SystemExit(f"No plant has {' or '.join(words)} in its name.")
    return check(chosen)


if __name__ == "__main__":
    sys.exit(0 if main(sys.argv[1:]) else 1)
