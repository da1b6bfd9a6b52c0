"""A ledger of numbered commits in a directory, and the checks of what others see of it.

    ledger.py write DIR ACKED   commits for ever; ACKED is a link to the last acknowledged number
    ledger.py check DIR LEAST   a state that doesn't change has commits 1 to LEAST, or more
    ledger.py watch DIR         reads for ever, as a monitor does; the ledger never shrinks

Commit N overwrites block N % BLOCKS of `data` with its number, then appends that to `log`, and syncs.
Any error ends the program.
"""
import os
import sys
import time

BLOCK, BLOCKS = 8192, 256
PAUSE_S = 0.05


def line(n):
    return b"%015d\n" % n


def read_log(path, since=0):
    """The number of commits, of which those after `since` are checked."""
    with open(f"{path}/log", "rb") as f:
        f.seek(since * len(line(0)))
        text = f.read()
    count = since + len(text) // len(line(0))
    if text != b"".join(map(line, range(since + 1, count + 1))):
        sys.exit(f"{path}/log has a gap or a torn line after commit {since}")
    return count


def check(path, least):
    count = read_log(path)
    if count < int(least):
        sys.exit(f"{path} ends with commit {count} of {least}")
    with open(f"{path}/data", "rb") as f:
        data = f.read()
    for n in range(max(count - BLOCKS, 0) + 1, count + 1):
        block = data[n % BLOCKS * BLOCK:][:BLOCK]
        allowed = [n, n + BLOCKS] if n + BLOCKS == count + 1 else [n]  # the next had begun
        if block not in [line(m) * (BLOCK // len(line(m))) for m in allowed]:
            sys.exit(f"{path}/data lacks commit {n} of {count}")
    return count


def write(path, acked):
    log = os.open(f"{path}/log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    data = os.open(f"{path}/data", os.O_WRONLY | os.O_CREAT)
    n = check(path, os.readlink(acked))
    while True:
        n += 1
        os.pwrite(data, line(n) * (BLOCK // len(line(n))), n % BLOCKS * BLOCK)
        os.write(log, line(n))
        os.fsync(data)
        os.fsync(log)
        if os.path.lexists(f"{acked}.new"):
            os.unlink(f"{acked}.new")
        os.symlink(str(n), f"{acked}.new")
        os.rename(f"{acked}.new", acked)
        time.sleep(PAUSE_S)


def watch(path):
    seen = 0
    while True:
        count = read_log(path, max(seen - 1, 0))
        if count < seen:
            sys.exit(f"{path} had {seen} commits, and now has fewer")
        seen = count
        time.sleep(0.5)


{"write": write, "check": check, "watch": watch}[sys.argv[1]](*sys.argv[2:])
