"""Find the files that have changed since a commit, and the tests and analyses that they affect."""

import re
import subprocess
from collections.abc import Iterable
from functools import cache
from os.path import basename, dirname
from pathlib import Path

import suites
from suites import output

# The folders of tests/unit and tests/sh mirror those of the product. This table names further
# folders of tests for the files below a folder.
TESTED_BY = {
    "wal": "fs/power",
    "net": "tools/cli",
    "consensus": "fs/safekeeper",
    "objstore": "fs/objstore",
    "fs/store": "fs/branches fs/mount",
    "fs/tree": "fs/posix",
    "fs/volume": "fs/branches",
    "fs/postgres/redo": "fs/redo",
    "fs/layout": "fs/objstore",
    "fs/publish": "fs/objstore",
    "fs/registry": "fs/pageserver",
    "fs/repair": "fs/objstore",
    "fs/remote": "fs/objstore",
    "fs/backup": "fs/objstore",
    "fs/serve": "fs/pageserver",
    "fs/node": "fs/pageserver",
    "fs/api": "tools/cli",
    "fs/mount": "fs/posix",
    "fs/client": "tools/cli",
    "pg": "pg/servers",
    "pg/copy": "pg/replica",
    "pg/history": "apps/mistakes apps/undo",
    "pg/logical": "apps/follow",
    "pg/roles": "apps/gateway",
    "migrate": "product/releases",
    "apps/cli": "tools/cli",
    "apps/servers": "pg/servers pg/replica pg/import",
    "tools": "tools/cli",
    "tools/commands": "fs/branches fs/mount fs/objstore fs/pageserver",
    "tools/cluster_init": "fs/pageserver",
    "tools/dev_cluster": "fs/pageserver",
    "tools/mount.pagefs.c": "fs/mount",
    "tools/pagefs-csi.c": "apps/csi",
    "tools/pagefs-gateway.c": "apps/gateway",
    "tools/pagefs-pageserver.c": "fs/pageserver",
    "tools/pagefs-safekeeper.c": "fs/safekeeper",
    "packaging": "product/docs apps/csi",
    "packaging/dev": "apps/dev",
    "packaging/failover": "apps/ha",
    "packaging/monitoring": "tools/cli",
    "README.md": "apps/dev tools/cli",
    "docs/figures.md": "tools/cli",
    "examples": "product/docs",
    "docs/guides": "product/docs",
    "man": "product/docs",
    "tests/released": "product/releases",
    "tests/bench": "tools/cli",
    "tests/spin": "fs/safekeeper",
}
# Simulations and long runs use many modules at once. These are the folders that affect them.
BROAD_TESTS = {
    "tests/sim": {"base", "wal", "net", "consensus", "objstore", "fs", "tests/sim"},
    "tests/soak": {"fs", "apps/dev", "apps/mask"},
}


def all_files() -> list[str]:
    return output("git", "ls-files", "--cached", "--others", "--exclude-standard")


def changed_since(commit: str) -> list[str]:
    """Includes deleted files. If the commit is unknown, as in a shallow clone, all have changed."""
    find = ["git", "cat-file", "-e", commit + "^{commit}"]
    if subprocess.call(find, cwd=suites.TOP, stderr=subprocess.DEVNULL) != 0:
        return all_files()
    return (output("git", "diff", "--name-only", "--no-renames", commit, "--", ":!.ci/rotation")
            + output("git", "ls-files", "--others", "--exclude-standard"))


def read(file: str) -> str:
    path = suites.TOP / file
    return path.read_text(errors="replace") if path.is_file() else ""


def is_script(file: str) -> bool:
    return file.endswith((".sh", ".bash", ".shellcheckrc")) or read(file).startswith("#!/bin/bash")


@cache
def read_includes() -> dict[str, set[str]]:
    """For each C file, the files that it includes or embeds."""
    return {file: set(re.findall(r'"([\w/]+/\w+\.(?:h|sql))"', text))
            for file in all_files() if file.endswith((".c", ".h")) and (text := read(file))}


@cache
def read_test_helpers() -> dict[str, set[str]]:
    """For each script of the tests, the scripts, tools and data files of the tests that it names."""
    files = [file for file in all_files() if re.match("tests/(sh|soak|tools)/", file)]
    helpers: dict[str, set[str]] = {}
    for file in files:
        helpers.setdefault(basename(file).removesuffix(".c"), set()).add(file)
    return {file: {helper for name in re.findall(r"/([\w.-]+)", read(file))
                   for helper in helpers.get(name, ())}
            for file in files if file.endswith((".t", ".sh"))}


def with_dependents(files: Iterable[str], uses: dict[str, set[str]]) -> set[str]:
    """These files, and all files that use one of them, directly or indirectly."""
    found = set(files)
    while more := {file for file in uses if uses[file] & found} - found:
        found |= more
    return found


def sources_to_analyse(changed: list[str], includes: dict[str, set[str]]) -> list[str]:
    """The C files that have changed, or that include a changed header."""
    if {".clang-tidy", "tests/lint/analysis.sh"} & set(changed):
        changed = list(includes)
    affected = with_dependents(changed, includes) & set(includes)
    return sorted(file for file in affected if file.endswith(".c"))


def folders_that_test(file: str) -> set[str]:
    paths = [file, *map(str, Path(file).parents)]
    names = paths + [name for path in paths for name in TESTED_BY.get(path, "").split()]
    broad = {tests for tests, folders in BROAD_TESTS.items() if folders.intersection(paths)}
    return broad | {f"tests/{kind}/{name}" for name in names for kind in ("sh", "unit")}


def affected_tests(changed: list[str], tests: Iterable[str]) -> list[str]:
    """Those of the tests that the changed files can affect, in this order:

    1. tests that have changed themselves,
    2. the tests of the changed modules,
    3. tests that use a changed file, and the tests of modules that include its header.
    """
    own = {file.removesuffix(".c") for file in changed}
    folders = {folder for file in changed for folder in folders_that_test(file)}

    interfaces = {re.sub(r"\.c$", ".h", file) for file in changed}
    users = {file for file, included in read_includes().items() if included & interfaces}
    users |= with_dependents(changed, read_test_helpers())
    users_folders = {folder for file in users for folder in folders_that_test(file)}

    def distance(test: str) -> int:
        if test in own:
            return 1
        if dirname(test) in folders:
            return 2
        return 3 if {test, test + ".c"} & users or dirname(test) in users_folders else 0

    return sorted(filter(distance, tests), key=distance)
