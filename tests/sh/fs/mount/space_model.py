"""Random work on a mount with little room, beside a model of the data that can be reached.

    space_model.py MOUNT ROOM_MIB SEED STEPS PATIENCE_S

Files consist of chunks of 1 MiB that don't compress, so the model knows how much space is needed.

1. A write succeeds if it fits beside what branches, forks and snapshots can reach. It may be
   repeated for PATIENCE_S seconds; no command is given to free space. But a copy may be refused
   while main has history, which it must not take.
2. Branches and snapshots always show what the model says.
"""

import errno
import hashlib
import json
import os
import random
import subprocess
import sys
import time

MIB = 1 << 20


def chunk(number):
    return hashlib.shake_128(str(number).encode()).digest(MIB)


def copy(state):
    return {name: list(chunks) for name, chunks in state.items()}


class Model:
    def __init__(self, mount, room, seed, patience):
        self.mount, self.room, self.patience = mount, room, patience
        self.random = random.Random(seed)
        self.branches = {"main": {}}
        self.forks = {}
        self.snapshots = {}
        self.made = 0
        self.keeps_history = json.loads(self.pagefs("retention", "--json"))["keep_ns"] > 0

    def pagefs(self, *words):
        print("pagefs", *words, flush=True)
        return subprocess.check_output(["pagefs", "-V", self.mount, *words])

    def fresh(self):
        self.made += 1
        return self.made

    def reachable(self):
        states = [*self.branches.values(), *self.forks.values(), *self.snapshots.values()]
        return len({number for state in states for file in state.values() for number in file})

    def path(self, branch, name):
        return f"{self.mount}/branches/{branch}/{name}"

    def try_chunk(self, branch, name, at, number):
        """Returns False if there is no space."""
        try:
            descriptor = os.open(self.path(branch, name), os.O_WRONLY | os.O_CREAT)
            try:
                self.branches[branch].setdefault(name, [])
                if os.pwrite(descriptor, chunk(number), at * MIB) < MIB:
                    return False
                os.fsync(descriptor)
            finally:
                os.close(descriptor)
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            return False
        self.branches[branch][name][at : at + 1] = [number]
        return True

    def must_write(self, branch, name, at):
        number, began = self.fresh(), time.monotonic()
        while not self.try_chunk(branch, name, at, number):
            if time.monotonic() >= began + self.patience:
                sys.exit(f"{branch} is refused with {self.reachable()} MiB of reachable data")
            time.sleep(0.1)
        if time.monotonic() > began + 1:
            print(f"a write took {time.monotonic() - began:.1f} s", flush=True)

    def remove(self, branch, name):
        print("rm", branch, name, flush=True)
        os.remove(self.path(branch, name))
        del self.branches[branch][name]

    def make_room(self, count):
        """Let go of data, as a user would, until `count` more chunks must fit."""
        while self.reachable() + count > self.room:
            self.random.choice([self.remove_file, self.drop_snapshot, self.drop_branch])()

    def verify(self, directory, state):
        assert sorted(os.listdir(directory)) == sorted(state), directory
        for name, numbers in state.items():
            with open(f"{directory}/{name}", "rb") as file:
                for number in numbers:
                    assert file.read(MIB) == chunk(number), f"{directory}/{name}"
                assert not file.read(1), f"{directory}/{name}"

    # ---- the steps -------------------------------------------------------------------------------

    def write(self):
        count = self.random.randint(1, self.room // 3)
        self.make_room(count)
        branch = self.random.choice(["main", *self.branches])
        name = f"file{self.random.randrange(5)}"
        first = self.random.randint(0, len(self.branches[branch].get(name, [])))
        print("write", branch, name, first, count, flush=True)
        for at in range(first, first + count):
            if branch == "main" or not self.keeps_history:
                self.must_write(branch, name, at)
            elif not self.try_chunk(branch, name, at, self.fresh()):
                if name in self.branches[branch]:
                    self.remove(branch, name)
                return

    def overfill(self):
        """Write until that is refused, remove the file, and write again."""
        print("overfill", flush=True)
        at = 0
        while self.try_chunk("main", "filler", at, self.fresh()):
            at += 1
        assert self.patience or self.reachable() >= self.room, f"full at {self.reachable()} MiB"
        if "filler" in self.branches["main"]:
            self.remove("main", "filler")
        self.write()

    def remove_file(self):
        branch = self.random.choice(list(self.branches))
        if self.branches[branch]:
            self.remove(branch, self.random.choice(list(self.branches[branch])))

    def truncate(self):
        if self.branches["main"]:
            name, chunks = self.random.choice(list(self.branches["main"].items()))
            del chunks[len(chunks) // 2 :]
            os.truncate(self.path("main", name), len(chunks) * MIB)

    def snapshot(self):
        name = f"snapshot{self.fresh()}"
        self.pagefs("snapshot", "create", name)
        self.snapshots[name] = copy(self.branches["main"])

    def drop_snapshot(self):
        """Reading it first leaves its state open in the mount."""
        if self.snapshots:
            name = self.random.choice(list(self.snapshots))
            self.verify(f"{self.mount}/snapshots/{name}", self.snapshots.pop(name))
            self.pagefs("snapshot", "delete", name)

    def branch(self):
        if "side" not in self.branches:
            self.pagefs("branch", "create", "side")
            self.branches["side"] = copy(self.branches["main"])
            self.forks["side"] = copy(self.branches["main"])

    def drop_branch(self):
        if "side" in self.branches:
            self.verify(f"{self.mount}/branches/side", self.branches.pop("side"))
            self.pagefs("branch", "delete", "side")
            del self.forks["side"]

    def restore(self):
        """Go back to a snapshot, or nowhere, and delete the old state with all that needs it."""
        point = self.random.choice(["main", *self.snapshots])
        self.pagefs("branch", "restore", "main", "--to", point, "--keep-as", "old")
        self.branches["main"] = copy(self.snapshots.get(point, self.branches["main"]))
        self.drop_branch()
        while self.snapshots:
            self.drop_snapshot()
        self.pagefs("branch", "delete", "old")

    def run(self, steps):
        others = [self.remove_file, self.truncate, self.snapshot, self.branch, self.restore]
        self.write()
        for step in range(steps):
            if step % 20 == 19:
                self.overfill()
            else:
                self.random.choice([self.write] * len(others) + others)()
        for name, state in self.branches.items():
            self.verify(f"{self.mount}/branches/{name}", state)
        for name, state in self.snapshots.items():
            self.verify(f"{self.mount}/snapshots/{name}", state)
        print(self.made, "MiB were written")


def main():
    mount, (room, seed, steps, patience) = sys.argv[1], map(int, sys.argv[2:])
    Model(mount, room, seed, patience).run(steps)


if __name__ == "__main__":
    main()
