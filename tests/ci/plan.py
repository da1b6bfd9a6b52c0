#!/usr/bin/env python3
"""Choose what .ci/run does besides `make check`, so that it fits its time and in the long run
leaves out nothing. docs/design/testing.md explains the rules.

    plan.py            print the plan as assignments for bash, and explain it on standard error
    plan.py --costs F  renew costs.tsv from the results in F, such as build/test-results.tsv

CI_SHARE chooses another share than today's, CI_BASE another commit than that of .ci/passed, and
CI_BUDGET more CPU seconds.
"""

import os
import re
import shlex
import subprocess
import sys
import textwrap
import time
import zlib
from dataclasses import dataclass
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
COSTS = TOP / "tests/ci/costs.tsv"

SHARES = 20
SANITIZERS = ("address,undefined", "thread")  # of even and of odd shares

# In CPU seconds. The budget is for all that is chosen here: the share, analysis, and changes.
BUDGET = 1150
LEAST_FOR_CHANGES = 300  # even if a large change has used up the budget for its analysis
COST_OF_NEW_TEST = 15
COST_OF_ANALYSIS = 0.6  # of one file
COST_OF_ALL_SCRIPTS = 240  # which shellcheck reads if their library has changed
SHELL_LIBRARY = {f"tests/sh/{name}.sh" for name in ("lib", "checks", "postgres")}
COST_OF_PLANT = {"program": 3, "shell": 15}  # by the kind of its test
SANITIZER_FACTOR = 2.5
# What these tests need compiled beforehand isn't in their own time.
COST_OF_BUILDS = {
    "guides.t": 200,
    "rolling_upgrade.t": 100,
    "rolling_upgrade_from_0.2.t": 60,
    "rolling_upgrade_from_0.3.t": 80,
    "follow_logical.t": 100,
    "sim_consensus_plants": 150,
}

# For each folder, those of tests/sh and tests/unit that test it. The longest match counts.
TESTED_BY = {
    "base": "base",
    "wal": "wal power",
    "net": "net cli",
    "consensus": "consensus safekeeper",
    "objstore": "objstore",
    "fs/store": "store branches mount",
    "fs/tree": "tree posix",
    "fs/volume": "volume branches",
    "fs/layout": "remote objstore",
    "fs/publish": "remote objstore",
    "fs/registry": "remote pageserver",
    "fs/repair": "remote objstore",
    "fs/remote": "remote objstore",
    "fs/backup": "remote objstore",
    "fs/serve": "serve pageserver",
    "fs/node": "node pageserver",
    "fs/mount": "mount posix",
    "fs": "cli",
    "pg/files": "pg history",
    "pg/redo": "redo",
    "pg/history": "history",
    "pg/undo": "history",
    "pg/logical": "follow",
    "pg/follow": "follow",
    "pg/replica": "failover",
    "pg/ha": "failover",
    "pg/roles": "gateway",
    "pg/mask": "gateway",
    "pg/gateway": "gateway",
    "pg/wake": "gateway dev",
    "pg/dev": "dev",
    "pg/rehearse": "rehearse",
    "pg": "pg postgres",
    "tools/csi": "csi",
    "tools/dev": "dev",
    "tools": "cli",
    "packaging": "docs csi",
    "examples": "docs",
    "docs/guides": "docs",
    "man": "docs",
    "tests/released": "upgrade",
}


@dataclass(frozen=True)
class Run:
    """One test in one way: plain, uring or sanitized."""

    way: str
    path: str

    @property
    def name(self):
        return self.path.rsplit("/", 1)[-1]

    def cost(self, costs):
        factor = SANITIZER_FACTOR if self.way == "sanitized" else 1
        return factor * costs.get(self.name, COST_OF_NEW_TEST)


# ---- decisions -------------------------------------------------------------------------------


def deal(costs):
    """A share for each name, so that all shares cost about the same."""
    load = [0] * SHARES
    dealt = {}
    for name in sorted(costs, key=lambda name: (-costs[name], name)):
        dealt[name] = load.index(min(load))
        load[dealt[name]] += costs[name]
    return dealt


def share_of(name, dealt):
    return dealt.get(name, zlib.crc32(name.encode()) % SHARES)


def is_in_share(run, share, dealt):
    """A sanitized test runs in two neighbouring shares, which have different sanitizers."""
    own = share_of(run.name, dealt)
    return own // 2 == share // 2 if run.way == "sanitized" else own == share


def folders_that_test(file):
    parts = file.split("/")
    if parts[:2] == ["tests", "sh"] and len(parts) == 4 and not file.endswith(".t"):
        return [parts[2]]
    matches = [folder for folder in TESTED_BY if file.startswith(folder + "/")]
    return TESTED_BY[max(matches, key=len)].split() if matches else []


def runs_for_changes(changed, runs, costs):
    """The runs that test these files, which come newest first, the most urgent first.

    Tests that have changed themselves come before all others. Then the folders take turns, each
    with its cheapest test, so that a large change has some tests in each of its folders.
    """
    runs = sorted(runs, key=lambda run: (run.way != "plain", run.cost(costs), run.path))
    tests = {file.removesuffix(".c") for file in changed}
    own = [run for run in runs if run.way == "plain" and run.path in tests]
    folders = dict.fromkeys(folder for file in changed for folder in folders_that_test(file))
    queues = [[run for run in runs if run.path.split("/")[-2] == folder] for folder in folders]
    spent = []
    for position, queue in enumerate(queues):
        total = 0
        for run in queue:
            total += run.cost(costs)
            spent.append((total * (position + 2), run))  # newer folders get more of the time
    return list(dict.fromkeys(own + [run for _, run in sorted(spent, key=lambda pair: pair[0])]))


def fit(runs, seconds, costs):
    """Those that fit into the time, and the others."""
    taken, left = [], []
    for run in runs:
        fits = run.cost(costs) <= seconds
        (taken if fits else left).append(run)
        seconds -= run.cost(costs) if fits else 0
    return taken, left


def sources_to_analyse(changed, includes):
    """The C files that have changed, or include a changed header, however indirectly."""
    if {".clang-tidy", "tests/lint/analysis.sh"} & set(changed):
        changed = includes
    affected = set(changed) & set(includes)
    while more := {file for file in includes if includes[file] & affected} - affected:
        affected |= more
    return sorted(file for file in affected if file.endswith(".c"))


# ---- facts -----------------------------------------------------------------------------------


def output(*command):
    return subprocess.check_output(command, cwd=TOP, text=True).split("\n")[:-1]


def read_costs():
    rows = (line.split("\t") for line in COSTS.read_text().splitlines() if line[0] != "#")
    return {name: float(seconds) for name, seconds in rows}


def renew_costs(results):
    measured = {}
    for line in Path(results).read_text().splitlines():
        _, name, sanitizer, result, _, seconds = line.split("\t")
        if (sanitizer, result) == ("plain", "passed"):
            cost = float(seconds) + COST_OF_BUILDS.get(name, 0)
            measured[name] = max(cost, measured.get(name, 0))  # a simulation runs in two tiers
    costs = read_costs() | measured
    names = {run.name for run in list_runs(SANITIZERS[0])}
    comments = [line for line in COSTS.read_text().splitlines() if line[0] == "#"]
    rows = [f"{name}\t{max(1, round(costs[name]))}" for name in sorted(names & set(costs))]
    COSTS.write_text("\n".join(comments + rows) + "\n")


def list_runs(sanitizer):
    """All that `make check` doesn't run."""
    lines = output("env", "MAKEFLAGS=", "make", "-s", "list-tests", f"SAN={sanitizer}")
    return [Run(*line.split()) for line in lines]


def list_plants():
    sys.path.insert(0, str(TOP / "tests/plants"))
    from table import read_tables

    return read_tables()


def all_files():
    return output("git", "ls-files", "--cached", "--others", "--exclude-standard")


def changed_since(base):
    """Newest first. Where the base isn't known, as in a shallow clone, all have changed."""
    known = subprocess.run(["git", "merge-base", "--is-ancestor", base, "HEAD"], cwd=TOP)
    if known.returncode != 0:
        return all_files()
    files = output("git", "ls-files", "--others", "--exclude-standard")
    files += output("git", "diff", "--name-only", "HEAD")
    files += output("git", "log", "--format=", "--name-only", "--cc", f"{base}..HEAD")
    return [file for file in dict.fromkeys(files) if (TOP / file).is_file()]


def read_includes():
    files = [file for file in all_files() if file[-2:] in (".c", ".h") and (TOP / file).is_file()]
    return {file: set(re.findall(r'^#include "(.*)"', (TOP / file).read_text(), re.M))
            for file in files}


# ---- the plan --------------------------------------------------------------------------------


def explain(title, words, most=1000):
    text = f"{title} ({len(words)}): {' '.join(words[:most]) or 'none'}"
    text += " and more" if len(words) > most else ""
    print(textwrap.fill(text, 100, subsequent_indent="    ", break_on_hyphens=False), file=sys.stderr)


def names(runs):
    return [run.name + ("" if run.way == "plain" else f"[{run.way}]") for run in runs]


def assign(name, words):
    print(f"{name}={shlex.quote(' '.join(words))}")


def main():
    share = int(os.environ.get("CI_SHARE") or time.time() // 86400) % SHARES
    base = os.environ.get("CI_BASE") or (TOP / ".ci/passed").read_text().split()[-1]
    budget = float(os.environ.get("CI_BUDGET") or BUDGET)
    sanitizer = SANITIZERS[share % 2]
    costs = read_costs()
    dealt = deal(costs)
    changed = changed_since(base)

    runs = list_runs(sanitizer)
    todays = [run for run in runs if is_in_share(run, share, dealt)]
    todays_plants = [plant for plant in list_plants() if share_of(plant.name, {}) == share]
    plants = [f"{plant.table}/{plant.name}" for plant in todays_plants]
    sources = sources_to_analyse(changed, read_includes())
    budget -= sum(run.cost(costs) for run in todays)
    budget -= sum(COST_OF_PLANT["shell" if plant.test.endswith(".t") else "program"]
                  for plant in todays_plants)
    budget -= len(sources) * COST_OF_ANALYSIS
    budget -= COST_OF_ALL_SCRIPTS if SHELL_LIBRARY & set(changed) else 0
    budget = max(budget, LEAST_FOR_CHANGES)
    others = [run for run in runs if run not in todays]
    for_changes, left_out = fit(runs_for_changes(changed, others, costs), budget, costs)

    print(f"Share {share} of 0 to {SHARES - 1}, with the sanitizer {sanitizer}. To repeat this run:\n"
          f"    CI_SHARE={share} CI_BASE={base[:12]} .ci/run", file=sys.stderr)
    explain(f"For the {len(changed)} files that have changed", names(for_changes))
    if left_out:
        explain("No time for these, which wait for their share or CI_BUDGET=99999",
                names(left_out), most=40)
    explain("This share", names(todays))
    explain("Its planted faults", plants)
    print(f"Static analysis reads {len(sources)} C files.", file=sys.stderr)

    assign("share", [str(share)])
    assign("sanitizer", [sanitizer])
    assign("sources", sources)
    assign("scripts", [file for file in changed if is_script(file)])
    assign("plants", plants)
    for way in ("plain", "uring", "sanitized"):
        # The long ones begin first, so that no core is idle at the end.
        chosen = [run for run in for_changes + todays if run.way == way]
        chosen.sort(key=lambda run: ("/soak/" not in run.path, -run.cost(costs)))
        assign(way, [run.path for run in chosen])


def is_script(file):
    with open(TOP / file, "rb") as f:
        return file.endswith((".sh", ".bash", ".shellcheckrc")) or f.readline() == b"#!/bin/bash\n"


if __name__ == "__main__":
    renew_costs(sys.argv[2]) if sys.argv[1:2] == ["--costs"] else main()
