#!/bin/bash
# tier: full
# uring: yes
# A page that a program writes by one call is never seen in two halves, at no LSN, although the
# kernel may send it in two parts: of a program whose buffers aren't mapped yet, and of Postgres
# after a restart. And each write that must be durable is, also where the kernel sends no fsync.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq python3 mount.pagefs

v=$T/v m=$T/m port=$(free_port)
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o branch=main || bail 'no mount'
pages=${PAGEFS_TEST_TOOLS:?is set by the Makefile}/sharedpages

head_lsn() {
    pagefs status -V "$v" --json | jq -r '.branches[] | select(.name == "main").store.head'
}

# half_pages FILE FROM postgres|letters: the states of each page of FILE that came in more than one
# record since the LSN FROM, one for each record. Prints how many there are, and those that are half
# one page and half another.
half_pages() {
    pagefs journal dump "$v" --entries --json >"$T/journal" 2>"$T/journal.err"
    python3 - "$T/journal" "$m" "$1" "$2" "$3" <<'PYTHON'
import json, os, struct, sys

journal, mount, name, since, kind = sys.argv[1:]
PAGE = 8192


def number(lsn):
    high, low = lsn.split("/")
    return int(high, 16) << 32 | int(low, 16)


def without_hints(page):
    """What Postgres may change in a page that it is writing: hint bits of the tuples."""
    page = bytearray(page)
    for at in range(24, struct.unpack_from("<H", page, 12)[0], 4):
        item = struct.unpack_from("<I", page, at)[0]
        tuple_at, length = item & 0x7FFF, item >> 17
        if length:
            page[tuple_at + 18:tuple_at + 22] = bytes(4)
    return bytes(page)


ino = os.stat(os.path.join(mount, name)).st_ino & (1 << 44) - 1
ends, records = {}, []
for line in open(journal):
    record = json.loads(line)
    if "op" in record and number(record["lsn"]) >= number(since):
        records.append(record)
for i, record in enumerate(records):
    for entry in record.get("entries", []):
        if entry["key"] == "P" and entry["ino"] == ino and i + 1 < len(records):
            ends.setdefault(entry["page"], []).append(records[i + 1]["lsn"])

states = halves = 0
for page, lsns in ends.items():
    before = None
    for lsn in lsns if len(lsns) > 1 else []:
        path = "%s/.pagefs/snapshots/main@%s/%s" % (mount, lsn.replace("/", "-"), name)
        with open(path, "rb") as file:
            now = os.pread(file.fileno(), PAGE, page * PAGE)
        states += 1
        if kind == "letters":
            half = len(set(now)) != 1
        else:  # the same version of a page, by its own LSN, must be the same page
            same = before is not None and before[:8] == now[:8]
            half = same and without_hints(before) != without_hints(now)
        if half:
            halves += 1
            print("page %d at %s is half another one" % (page, lsn))
        before = now
print("%d states, %d halves" % (states, halves))
PYTHON
}

# ---- a program -----------------------------------------------------------------------------------

ok 'pages are written' "$pages" "$m/f" 8192 1024 a
since=$(head_lsn)
ok '... and over these others' "$pages" "$m/f" 8192 1024 b
is "$(half_pages f "$since" letters)" '0 states, 0 halves' 'each page has come in one record'
since=$(head_lsn)
ok 'several MB by one call' "$pages" "$m/f" 3145728 2 c
is "$(half_pages f "$since" letters)" '0 states, 0 halves' '... are journaled once'

# ---- Postgres, whose checkpointer hasn't seen the buffers that it writes -------------------------

ok 'initdb' pg_init "$m/pg"
ok 'Postgres starts' pg_start "$m/pg" "$port" shared_buffers=16MB autovacuum=off
sql "$port" 'create table t as
    select n, repeat(md5(n::text), 8) as x from generate_series(1, 12000) n'
table=$(sql "$port" "select pg_relation_filepath('t')")
for round in 1 2; do
    ok "restarted, $round" pg_stop "$m/pg"
    pg_start "$m/pg" "$port" shared_buffers=16MB autovacuum=off || bail 'no server'
    since=$(head_lsn)
    sql "$port" "update t set x = repeat(md5(x), 8) where n % 2 = $round % 2"
    sql "$port" checkpoint
    out=$(half_pages "pg/$table" "$since" postgres)
    like "$out" '^[0-9]+ states, 0 halves$' 'at no LSN has its table half a page'
    diag "$out"
done
ok 'Postgres stops' pg_stop "$m/pg"
umount_vol "$m"

# ---- durable writes where the kernel sends no fsync ----------------------------------------------

# synced NAME MOUNT-OPTIONS PYTHON: after each write of `write(fd)` the head is durable.
synced() {
    mount_vol "$v" "$m" -o "branch=main,$2" || bail 'no mount'
    run python3 - "$m/s" "$v" <<PYTHON
import json, os, subprocess, sys
path, volume = sys.argv[1:]
def status():
    text = subprocess.check_output(["pagefs", "status", "-V", volume, "--json"])
    return next(b["store"] for b in json.loads(text)["branches"] if b["name"] == "main")
$3
for i in range(20):
    write(fd)
    now = status()
    if now["durable"] != now["head"]:
        sys.exit("write %d: durable to %s of %s" % (i, now["durable"], now["head"]))
PYTHON
    is "$code$out$err" 0 "$1"
    umount_vol "$m"
}
open_it='fd = os.open(path, os.O_RDWR | os.O_CREAT)'
synced 'RWF_DSYNC with cache=direct' cache=direct "$open_it
write = lambda fd: os.pwritev(fd, [b'x' * 100], 0, os.RWF_DSYNC)"
synced 'the option sync with cache=direct' cache=direct,sync "$open_it
write = lambda fd: os.pwrite(fd, b'x' * 100, 0)"
synced 'O_DSYNC' cache=kernel "fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_DSYNC)
write = lambda fd: os.pwrite(fd, b'x' * 100, 0)"
ok 'the volume is clean' pagefs check "$v"
done_testing
