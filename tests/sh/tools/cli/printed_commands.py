#!/usr/bin/env python3
"""Check the commands that the sources' strings suggest against the help of the pagefs on PATH.

Usage: printed_commands.py FILE.c...

Prints a line for each command or option that doesn't exist or isn't the documented spelling, and
for each command that is printed without its volume (see apps/cli/advice.h).
"""
import re
import subprocess
import sys

LITERAL = r'"(?:[^"\\\n]|\\.)*"'
# A command stands between backticks, or begins after a colon, a semicolon or an indentation.
COMMAND = re.compile(r'`pagefs ([^`"]*)`|(?:[:;]|\\n |" ) +pagefs ((?:(?!\\n|[.,] )[^";)])*)')
PROSE = re.compile(r"(was|runs|manages|supports) ")  # pagefs as the subject of a sentence
PRINTS_AS_IS = re.compile(r"\b(printf|fprintf|puts|fputs)\(")
VOLUME_IS_OPERAND = ("status", "check", "sync", "backup list")


def pagefs(*words: str) -> str:
    return subprocess.run(["pagefs", *words], stdout=subprocess.PIPE, text=True, check=True).stdout


def read_help() -> dict[str, str]:
    """The help of each command, by its documented name."""
    listed = pagefs("help", "--all").split("Other spellings")[0]
    names = re.findall(r"^  ([a-z][a-z -]*[a-z])  ", listed, re.M)
    return {name: pagefs("help", *name.split()) for name in names}


def statements(path: str) -> list[str]:
    """A file's statements without comments, and with adjacent literals joined."""
    with open(path, encoding="utf-8") as file:
        code = re.sub(rf"'(?:[^'\\]|\\.)'|({LITERAL})|/\*.*?\*/", lambda m: m[1] or " ",
                      file.read(), flags=re.S)
    code = re.sub(rf"(?:{LITERAL}\s*)+",
                  lambda m: '"' + "".join(s[1:-1] for s in re.findall(LITERAL, m[0])) + '"', code)
    return re.findall(rf'(?:{LITERAL}|[^;"])+', code)


def faults(helps: dict[str, str], words: str, statement: str) -> list[str]:
    """What is wrong with one command."""
    name = max((n for n in helps if re.match(rf"{n}(?![a-z-])", words)), key=len, default=None)
    if not name:
        is_group = any(n.startswith(words + " ") for n in helps)
        is_text = PROSE.match(words) or re.match(r"help\b|[^a-z]", words)
        return [] if is_group or is_text else ["no such command"]
    rest = words[len(name):].split(" -- ")[0]
    options = [] if name in ("psql", "dev log") else re.findall(r" (--[a-z-]+|-[A-Za-z])\b", rest)
    found = [f"no option {o}" for o in options
             if not re.search(rf"^ +(-., )?{o}[ ,\n]", helps[name], re.M)]
    is_complete = rest or re.match(rf"Usage: pagefs {name} \[", helps[name])
    has_volume = (re.search("-V|PAGEFS_VOLUME=", statement) or rest.startswith("%s")
                  or (name in VOLUME_IS_OPERAND and rest) or name.startswith("token"))
    if (PRINTS_AS_IS.search(statement) and "-V, --volume" in helps[name] and is_complete
            and not has_volume):
        found.append("no volume: print it with cmd_advise()")
    return found


def main() -> None:
    helps = read_help()
    for path in sys.argv[1:]:
        for statement in statements(path):
            for match in COMMAND.finditer(statement):
                words = (match[1] or match[2] or "").replace("\\n", " ").strip()
                for fault in faults(helps, words, statement):
                    print(f"{path}: pagefs {words}: {fault}")


main()
