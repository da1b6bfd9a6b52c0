#!/usr/bin/env python3
r"""Write the lists of options in the manual pages, from the programs' --help.

    manual-options.py [--check] PAGE...

A list stands between the lines `.\" options: COMMAND` and `.\" end of options`. The programs are
those in $PAGEFS_BIN. With --check, nothing is written, and an outdated page is an error.
"""

import os
import re
import subprocess
import sys
from itertools import pairwise
from pathlib import Path

BIN = Path(os.environ.get("PAGEFS_BIN", Path(__file__).parent.parent / "build/gcc-release/bin"))
LIST = re.compile(r'^(\.\\" options: ([^\n]+)\n).*?^(\.\\" end of options\n)', re.M | re.S)
# A row as base/options.c prints it. The text begins in column 26, and may take several lines.
ROW = re.compile(
    r"^  (?P<head>(?:-(?P<letter>\w)(?:, )?|    )(?:--(?P<name>[\w-]+))?"
    r"(?: (?P<value>\S+(?: \S+)*))?)"
    r"(?:  +|\n {26})(?P<text>.+(?:\n {26}.+)*)", re.M)
TEXT_COLUMNS = 54
# The options of many commands, which pagefs(8) describes once.
COMMON = {"-V, --volume VOLUME", "-V VOLUME", "-j, --json", "-H, --script", "--ca FILE", "--cert FILE",
          "--key FILE", "-D, --pgdata PATH", "--pg-bindir DIR", "--from SOURCE"}


def escaped(text: str) -> str:
    """A line of text that mdoc shows as it is, with a line for each sentence."""
    text = " ".join(text.split()).replace("\\", r"\e")
    return re.sub(r"^(?=[.'])", r"\\&", re.sub(r"(?<=\w\w\.) (?=[A-Z])", "\n", text), flags=re.M)


def paragraph(text: str) -> str:
    """Keeps the lines of a text that is a list. That shows in a line that has ended early."""
    lines = [line.strip() for line in text.splitlines()]
    is_list = any(len(f"{line} {after.split()[0]}") <= TEXT_COLUMNS for line, after in pairwise(lines))
    return "\n.br\n".join(map(escaped, lines)) if is_list else escaped(text)


def item(row: re.Match[str]) -> str:
    spellings = [row["letter"], row["name"] and f"-{row['name']}"]
    flags = " , ".join(filter(None, spellings))
    value = f" Ar {row['value'].lower()}" if row["value"] else ""
    return f".It Fl {flags}{value}\n{paragraph(row['text'])}\n"


def own_rows(command: str) -> list[re.Match[str]]:
    program, *words = command.split()
    printed = subprocess.run([BIN / program, *words, "--help"], check=True, text=True,
                             stdout=subprocess.PIPE).stdout
    # The rows are the last paragraph before the line of --help itself.
    table = printed.partition("  -h, --help")[0].rpartition("\n\n")[2]
    rows = [row for row in ROW.finditer(table) if not (words and row["head"].strip() in COMMON)]
    if not rows:
        raise SystemExit(f"`{command}` has no options of its own: remove its list from the page")
    return rows


def option_list(command: str, above: set[str]) -> str:
    """`above` has the items that the page has shown so far. Those are only named again."""
    rows = own_rows(command)
    items = [item(row) for row in rows if item(row) not in above]
    repeated = [f"-{row['name']}" if row["name"] else row["letter"]
                for row in rows if item(row) in above]
    above.update(items)
    if repeated:
        items.append(f".It Fl {' , '.join(repeated)}\nas above\n")
    return f".Bl -tag -width Ds -compact\n{''.join(items)}.El\n"


def renewed(page: str) -> str:
    above: set[str] = set()
    return LIST.sub(lambda found: found[1] + option_list(found[2], above) + found[3], page)


def main(arguments: list[str]) -> None:
    outdated = []
    for page in (Path(argument) for argument in arguments if argument != "--check"):
        old = page.read_text()
        new = renewed(old)
        if new != old and "--check" in arguments:
            outdated.append(str(page))
        elif new != old:
            page.write_text(new)
    if outdated:
        raise SystemExit(f"--help has other options than {', '.join(outdated)}: run `make manual`")


if __name__ == "__main__":
    main(sys.argv[1:])
