#!/usr/bin/env python3
"""Draw five faults at random in what has changed since a commit: draw.py COMMIT [SEED]

Chosen faults show only that tests notice what their author thought of. Each of these makes the
condition of one new `if` false. They are printed as entries of a table (table.py), with TEST in the
place of the test that should notice.
"""

import random
import re
import subprocess
import sys
from pathlib import Path

from table import TOP, BadPlant, Plant

COUNT = 5
CONDITION = re.compile(r"\+\s*(?:\} )?(?:else )?if \((.*)\)(?: \{)?$")
PASSES_ERROR_ON = re.compile(r"!?err")


def new_conditions(commit):
    """The file and the condition of each `if` of one line that the product has gained."""
    command = ["git", "diff", "--find-renames", "--no-prefix", "-wU0", commit, "--", "*.c", ":!tests"]
    for line in subprocess.check_output(command, cwd=TOP, text=True).splitlines():
        if line.startswith("+++ "):
            file = line.removeprefix("+++ ")
        elif (match := CONDITION.match(line)) and not PASSES_ERROR_ON.fullmatch(match[1]):
            yield file, match[1]


def possible_plants(commit):
    for file, condition in new_conditions(commit):
        change = [f"if ({condition})", f"if (({condition}) && 0)"]
        plant = Plant(Path(file).stem.replace("_", "-"), file, "TEST", changes=[change])
        try:
            plant.planted_source()
        except BadPlant:
            continue  # the file has this condition twice
        yield plant


def main(commit, seed=None):
    seed = seed or str(random.randrange(1000000))
    plants = list(possible_plants(commit))
    print(f"# Drawn from {len(plants)} conditions with the seed {seed}.")
    for plant in random.Random(seed).sample(plants, min(COUNT, len(plants))):
        old, new = plant.changes[0]
        print(f"\n{plant.name} {plant.file} {plant.test}\n- {old}\n+ {new}")


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        raise SystemExit(__doc__)
    main(*sys.argv[1:])
