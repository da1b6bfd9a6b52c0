#!/bin/bash
# tier: full
# Two pageservers of a volume: the one that stands by answers reads, too, with what was written and
# nothing else; and reads go on while the other hangs.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq

# use NAME FIELD: of the pageserver that stands by, as the mount has used it.
use() { json_of "[.pageservers[] | select(.has_volume | not)][0].$2" pagefs status "$T/$1"; }
used() { test "$(use "$1" calls)" -gt "$2"; }

# look NAME OPTION,…: a read-only mount that asks the one that stands by first. Each mount chooses
# one at random.
look() {
    local end=$((SECONDS + 120))
    local chosen='any(.reads_first and .calls > 0 and (.has_volume | not))'
    while ((SECONDS < end)); do
        elsewhere "$1" "ro,nodiskcache,$2" || return
        cksum "$T/$1"/* >"$T/.sum" 2>&1
        test "$(json_of ".pageservers | $chosen" pagefs status "$T/$1")" = true && return
        umount_vol "$T/$1"
        sleep 0.1
    done
    return 1
}

write() { head -c 3M /dev/urandom >"$T/copy/$2" && cp "$T/copy/$2" "$T/$1/$2" && sync "$T/$1/$2"; }
same() { diff -r "$T/copy" "$T/$1" >"$T/.diff" 2>&1; }

# ---- the one that stands by answers --------------------------------------------------------------

ps_extra=(-o 'memtable=1,flush_journal=1')
sk_extra=(--trim)
several_up a b || bail 'no volume, or no safekeepers'
mkdir "$T/copy"
several_start a
wait_for 60 serves a 0 || bail "$(<"$T/a.log")"
several_start b
wait_for 60 stands_by b 0 || bail "$(<"$T/b.log")"
elsewhere m branch=main,memtable=1,flush_journal=1 || bail "$(<"$T/m.log")"
mkdir "$T/m/part" "$T/bound" && mount --bind "$T/m/part" "$T/bound"
says main "a bind mount of a part, as for a container, isn't in the way of commands" \
    pagefs branch list -V "$T/m"
says main '... nor of those that name no volume' env -C / pagefs branch list
umount "$T/bound" && rmdir "$T/m/part"
for i in 1 2 3 4; do write m "first$i"; done
ok 'the one that stands by answers reads' look r branch=main,pool=0-2,pool_idle=1 ||
    bail "$(<"$T/b.log")"
ok '... with what was written' same r || diag "$(<"$T/.diff")"

before=$(use r calls)
for i in 1 2 3 4; do write m "then$i"; done
rm "$T/m/first2" "$T/copy/first2"
ok 'what is written then appears' wait_for 60 same r || diag "$(<"$T/.diff")"
# What it doesn't have yet, it leaves to the other.
read_again() {
    cmp "$T/copy/then4" <(dd if="$T/r/then4" bs=1M iflag=direct status=none) || touch "$T/wrong"
    used r "$before"
}
ok '... from there, too' wait_for 60 read_again
not_ok '... and right each time' test -e "$T/wrong"

trimmed() { test "$(sk_lsn 1 1 first)" != 0/1000000; }
ok 'safekeepers drop what is published' wait_for 120 trimmed

most=0 readers=()
for i in {1..8}; do
    cat "$T"/r/then* "$T"/r/first* >/dev/null &
    readers+=("$!")
done
for i in {1..20}; do
    now=$(use r connections)
    most=$((now > most ? now : most))
done
wait "${readers[@]}"
ok "pool=0-2: eight readers share $most connections" test "$most" -le 2
closed() { test "$(use r connections)" = 0; }
ok '... which are closed when they are not used' wait_for 60 closed

# ---- a branch that is made later -----------------------------------------------------------------

ok 'a new branch' mkdir "$T/m/.pagefs/branches/dev"
ok '... mounted elsewhere' elsewhere d branch=dev || diag "$(<"$T/d.log")"
ok '... and written' write d new
ok '... is read from there, too' look s branch=dev || diag "$(<"$T/b.log")"
ok '... with all that it has' same s || diag "$(<"$T/.diff")"
umount_vol "$T/s"
umount_vol "$T/d"
rm "$T/copy/new"

# ---- the one that has the volume hangs, and nobody can take over ---------------------------------

for file in "$T"/r/*; do dd if="$file" iflag=nocache count=0 status=none; done
hang "${pid[a]}" "$T/store"
kill -STOP "${sk_pid[1]}" "${sk_pid[2]}"
ok 'it hangs, and so do two safekeepers: reads go on' same r || diag "$(<"$T/.diff")"
is "$(times b 'is served at')" 0 '... though nobody has taken over'
kill -CONT "${sk_pid[1]}" "${sk_pid[2]}" "${pid[a]}"
write m last
ok 'all go on' wait_for 60 same r || diag "$(<"$T/.diff")"

umount_vol "$T/r"
ok 'the writer ends' umount_vol "$T/m"
ok 'the one that stands by ends when told to' end_process TERM "${pid[b]}"
ok 'the other, too' end_process TERM "${pid[a]}"
ok 'the volume is clean' pagefs check "$store"
done_testing
