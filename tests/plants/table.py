"""The tables of planted faults, tests/plants/*.plants. An entry looks like this:

    # An optional comment.
    NAME FILE TEST [VARIABLE=VALUE...]
    - text that FILE has exactly once
    + what replaces it

Adjacent lines with the same sign continue the text, and any white space matches any other. Without
a "+" the text is removed; further pairs change further places. TEST is the name of the test that
must fail, and the variables are its environment. POSTGRES=17 runs it on that release.
"""

import re
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]


class BadPlant(Exception):
    """An entry doesn't fit the source."""


@dataclass
class Plant:
    name: str
    file: str
    test: str
    variables: tuple = ()
    table: str = ""
    changes: list = field(default_factory=list)  # of [old text, new text]

    @property
    def full_name(self):
        return f"{self.table}/{self.name}"

    def places(self, source):
        """The start, end and replacement of each change, from the last one to the first."""
        found = []
        for old, new in self.changes:
            pattern = r"\s+".join(map(re.escape, old.split()))
            matches = list(re.finditer(pattern, source))
            if len(matches) != 1:
                raise BadPlant(f"{self.file} has `{old.strip()}` {len(matches)} times, not once")
            found.append((*matches[0].span(), new.strip()))
        return sorted(found, reverse=True)

    def planted_source(self):
        source = original = (TOP / self.file).read_text()
        for start, end, new in self.places(original):
            source = source[:start] + new + source[end:]
        if source.split() == original.split():
            raise BadPlant("it changes nothing")
        return source


def read_table(path):
    plants = []
    sign = None
    for number, line in enumerate(path.read_text().splitlines(), 1):
        if not line.strip() or line[0] == "#":
            continue
        if line[0] == "-" and plants:
            if sign != "-":
                plants[-1].changes.append(["", ""])
            plants[-1].changes[-1][0] += line[2:] + "\n"
        elif line[0] == "+" and plants and plants[-1].changes:
            plants[-1].changes[-1][1] += line[2:] + "\n"
        elif line[0].isalnum() and len(line.split()) >= 3:
            name, file, test, *variables = line.split()
            plants.append(Plant(name, file, test, tuple(variables), path.stem))
        else:
            raise SystemExit(f"{path}:{number}: neither an entry nor a change; see {__file__}")
        sign = line[0]
    return plants


def read_tables():
    paths = sorted(TOP.glob("tests/plants/*.plants"))
    return [plant for path in paths for plant in read_table(path)]


@cache
def find_test(name):
    """The path of a shell test, or of a test program below the build's directory."""
    for pattern in ("sh/**/{}", "unit/**/{}.c", "sim/{}.c", "fuzz/{}.c"):
        for path in TOP.glob("tests/" + pattern.format(name)):
            return str(path.relative_to(TOP)).removesuffix(".c")
    raise BadPlant(f"there is no test {name}")
