"""Read strace's output in TOP/trace, and print what a power cut could lose of the paths that match.

Content is durable after a sync of its file, and a name or its removal after a sync of its
directory. A file must also be synced before it is renamed. It is an error if no such path has
changed, or if the moment that was asked for has never come.
"""
import argparse
import os
import re
import sys

CALL = re.compile(r"(?:\d+ +)?(\w+)\((.*)\) += \d+(?:<(.*)>)?")
PATH = re.compile(r'(?:\w+<([^>]*)>, )?"([^"]*)"')  # perhaps relative to a descriptor
DESCRIPTOR = re.compile(r"\d+<([^>]*)>")
VERBS = {"open": "create", "write": "write", "pwrite": "write", "ftruncate": "write",
         "fallocate": "write", "utimensat": "touch", "mkdir": "create", "rename": "rename",
         "unlink": "remove", "rmdir": "remove", "fsync": "sync", "fdatasync": "sync",
         "syncfs": "syncfs"}
CHANGES = ("create", "write", "rename", "remove")


def events(top):
    """Each call below top as its verb and its paths, of which a rename has two."""
    with open(f"{top}/trace", errors="replace") as trace:
        for call in filter(None, map(CALL.match, trace)):
            name, arguments, opened = call.groups()
            verb = next(verb for prefix, verb in VERBS.items() if name.startswith(prefix))
            if name.startswith("open"):
                paths = [opened] if "O_CREAT" in arguments else []
            elif verb in ("create", "rename", "remove"):
                paths = [os.path.join(*parts) for parts in PATH.findall(arguments)]
            else:
                paths = DESCRIPTOR.findall(arguments)[:1]
            if paths and all(f"{path}/".startswith(f"{top}/") for path in paths):
                yield verb, [os.path.relpath(path, top) for path in paths]


def parent(path):
    return os.path.dirname(path) or "."


def is_within(path, directory):
    return f"{path}/".startswith(f"{directory}/")


class Disk:
    def __init__(self, is_journal):
        self.is_journal = is_journal
        self.time = 0
        self.changed = {}  # when each path that exists, or what it contains, was last changed
        self.unsynced = {}  # when, by ("content" or "name" or "removal", path)

    def note(self, kind, path):
        self.time += 1
        self.unsynced[kind, path] = self.changed[path] = self.time
        if kind != "content":
            self.changed[parent(path)] = self.time

    def create(self, path):
        if path not in self.changed:
            self.note("name", path)

    def write(self, path):
        self.note("content", path)

    def touch(self, path):
        self.changed[path] = self.time

    def remove(self, path):
        was_durable = ("name", path) not in self.unsynced
        self.forget(path)
        if was_durable:
            self.note("removal", path)
        self.changed = {p: t for p, t in self.changed.items() if not is_within(p, path)}

    def rename(self, old, new):
        moved = [(kind, new + path[len(old):]) for kind, path in self.unsynced
                 if is_within(path, old)]
        self.remove(old)
        for kind, path in moved + [("name", new)]:
            self.note(kind, path)

    def sync(self, synced):
        def is_covered(kind, path, time):
            if self.is_journal:
                return time <= self.changed.get(synced, 0)
            return synced == (path if kind == "content" else parent(path))

        self.unsynced = {k: t for k, t in self.unsynced.items() if not is_covered(*k, t)}

    def syncfs(self, path):
        """Each directory in TOP may be a filesystem of its own. FUSE doesn't pass this call on."""
        if not self.is_journal:
            self.forget(path.split("/")[0])

    def forget(self, directory):
        self.unsynced = {k: t for k, t in self.unsynced.items() if not is_within(k[1], directory)}

    def at_risk(self, pattern):
        return [f"the {kind} of {path}" for kind, path in self.unsynced
                if re.fullmatch(pattern, path)]


def check(options):
    disk, faults = Disk(options.journal), []
    has_changed = has_come = False
    for verb, paths in events(options.top):
        event = f"{verb} {paths[-1]}"
        if options.before and has_changed and re.fullmatch(options.before, event):
            has_come = True
            faults += [f"{what} isn't durable at: {event}" for what in disk.at_risk(options.paths)]
        if options.journal and not re.fullmatch(options.journal, paths[-1]):
            continue
        if verb in CHANGES and re.fullmatch(options.paths, paths[-1]):
            has_changed = True
            if verb == "rename" and not options.journal and ("content", paths[0]) in disk.unsynced:
                faults.append(f"{paths[-1]} gets its name before its content is durable")
        getattr(disk, verb)(*paths)
    if not has_changed:
        sys.exit(f"nothing like {options.paths} has changed")
    if options.renames:
        return faults
    if not options.before:
        return faults + [f"{what} isn't durable" for what in disk.at_risk(options.paths)]
    return faults if has_come else sys.exit(f"there was no {options.before} after that")


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("top")
parser.add_argument("paths", help="a pattern")
parser.add_argument("--before", metavar="'VERB PATTERN'",
                    help="look before each such call, instead of at the end")
parser.add_argument("--renames", action="store_true",
                    help="only check that files are synced before they get these names")
parser.add_argument("--journal", metavar="PATTERN",
                    help="these paths are on one branch of pagefs, where changes become durable in "
                    "their order, and a sync covers all up to its file's last one")
print("\n".join(check(parser.parse_args())))
