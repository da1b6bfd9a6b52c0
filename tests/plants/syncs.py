#!/usr/bin/env python3
"""Check that sync.plants has every sync in the product: a plant removes it, or a line
`# Not planted: FILE: TEXT` names it. A function counts as a sync by its name."""

import re
import sys

from table import TOP, read_table

TABLE = TOP / "tests/plants/sync.plants"
PRODUCT = ("base", "wal", "net", "consensus", "objstore", "fs", "pg", "apps", "migrate", "tools")
SYNC = re.compile(r"""(?: ops->sync(?:_dir)? | \b(?: f(?:data)?sync | syncfs | msync
    | pfs_(?!subscriber_|pg_send_)\w+(?<!wants)_sync | pfs_segment_pool_sync_range | pfs_sync_\w+
    | pfs_\w+_durably\w* | sk_root_sync | sync_(?:parent|path|replica) ) )\(""", re.X)
COMMENT_OR_STRING = re.compile(r"""/\*.*?\*/|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'""", re.S)
EXCEPTION = re.compile(r"^# Not planted: (\S+): (.*)", re.M)


def syncs_in(source):
    """Where each call has its parenthesis. A definition begins in the first column."""
    code = COMMENT_OR_STRING.sub(lambda m: re.sub(".", " ", m[0]), source)
    return [m.end() - 1 for m in SYNC.finditer(code)
            if code[code.rfind("\n", 0, m.start()) + 1] == " "]


def planted_ranges(plants, source):
    """Of the changes that leave fewer syncs than there were."""
    return [range(start, end) for plant in plants for start, end, new in plant.places(source)
            if len(SYNC.findall(new)) < len(SYNC.findall(source[start:end]))]


def main():
    plants, exceptions = read_table(TABLE), EXCEPTION.findall(TABLE.read_text())
    faults = [f"{TABLE.name}: {file} no longer has `{text}`" for file, text in exceptions
              if text not in (TOP / file).read_text()]
    n_syncs = 0
    for path in sorted(path for top in PRODUCT for path in (TOP / top).rglob("*.[ch]")):
        file, source = str(path.relative_to(TOP)), path.read_text()
        if "sync" not in source and "durably" not in source:
            continue
        covered = planted_ranges([plant for plant in plants if plant.file == file], source)
        covered += [range(source.find(text), source.find(text) + len(text))
                    for of, text in exceptions if of == file]
        for at in syncs_in(source):
            n_syncs += 1
            if not any(at in places for places in covered):
                line = source.count("\n", 0, at) + 1
                faults.append(f"{file}:{line}: no plant removes this sync; add one to {TABLE.name}")
    print("\n".join(faults) or f"syncs: {n_syncs}, of which {len(exceptions)} aren't planted")
    return not faults


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
