#!/bin/bash
# tier: full
# Forty restores, each of which puts a branch on top of the last one: a read searches a bounded
# number of them, though the daemon is killed while it sees to that, and every past state stays.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
need_mounts
need jq

main=$T/m/branches/main
export PAGEFS_VOLUME=$T/a
quietly mkfs.pagefs "$s" || bail 'no volume'
declare -A shown # LSN -> checksum and names of the files that main showed there

# restore N [COMMAND...]: main is changed, and after the command goes back to where it is.
restore() {
    local lsn
    test "$1" -gt 8 || seq "$1" 500000 >"$main/large" # more than a record holds
    echo "$1" >"$main/last" && echo "$1" >"$main/file$(($1 % 7))" &&
        dd if=/dev/urandom of="$main/pages" bs=8k count=1 seek=$(($1 % 16)) conv=notrunc \
            status=none && rm -f "$main/gone$(($1 - 3))" && echo "$1" >"$main/gone$1" &&
        lsn=$(pagefs branch list --json | jq -re '.branches[] | select(.name == "main").head') &&
        last=$(files) && shown[$lsn]=$last && "${@:2}" &&
        quietly pagefs branch restore main --to "main@$lsn" --keep-as "old$1"
}
files() { (cd "$main" && cat -- * | md5sum && echo *); }
searched() { # MAX
    ls "$main" >/dev/null && pagefs status --json | jq -e --argjson max "$1" \
        '.branches[] | select(.name == "main").store.stores <= $max'
}

on a "$T/m" || bail 'no mount'
for ((i = 1; i < 8; i++)); do restore "$i" || bail 'no restore'; done
# A mount could shorten the chain that this one makes too long, before a failpoint is set.
restore $((i++)) umount_vol "$T/m" || bail 'no restore'
for step in merge-layer-entered merge-entered; do
    # It may have killed itself before mount.pagefs has heard that the mount is ready.
    PAGEFS_FAILPOINT=$step on a "$T/m" >/dev/null
    ls "$main" >/dev/null 2>&1
    ok "$step: the daemon kills itself there" wait_for 60 ended "$(daemon_pid "$T/a")"
    umount_vol "$T/m"
done
on a "$T/m" || bail 'no mount'
is "$(files)" "$last" 'main is as it was'
ok 'then a read searches 8 stores at most' wait_for 60 searched 8
for ((; i <= 40; i++)); do restore "$i" || bail 'no restore'; done
last=$(files)
ok 'so it does after 40 restores' wait_for 60 searched 8

same_past() {
    local lsn sum names bad=0
    for lsn in "${!shown[@]}"; do
        { read -r sum _ && read -ra names; } <<<"${shown[$lsn]}"
        test "$(pagefs cat "${names[@]/#/main@$lsn:}" | md5sum)" = "$sum  -" ||
            { echo "$lsn differs" && bad=1; }
    done
    return "$bad"
}
ok 'each state of the past is what it was' same_past
ok 'all history that need not be kept is collected' quietly pagefs gc
is "$(files)" "$last" 'main is as it was'

ok 'everything is sent' wait_for 60 sent "$T/a"
lose a "$T/m"
PAGEFS_VOLUME=$T/b
on b "$T/m" -o takeover || bail 'no mount elsewhere'
is "$(files)" "$last" 'another machine shows the same'
ok '... and searches no more stores' searched 8
umount_vol "$T/m"
ok 'nothing is damaged' pagefs check "$T/b"

# A deleted branch that is only a link in the chain has no state to check: once it has copied its
# ancestors, its merges drop even the versions at its beginning.
export PAGEFS_VOLUME=$T/links
mkvol "$T/links" && mount_vol "$T/links" "$T/m" && quietly pagefs retention --time 0 ||
    bail 'no mount'
discard() { quietly pagefs branch restore main --to "$1" --discard; }
renew() { rm -f "$main/renewed" && touch "$main/renewed"; }
renew
for i in {1..7}; do
    head -c 300K /dev/urandom >"$main/large$i" && discard main || bail 'no restore'
done
renew && discard main || bail 'no restore'
begin=$(pagefs branch list --json | jq -re '.branches[] | select(.name == "main").fork')
wait_for 60 searched 8 && renew && quietly pagefs gc && discard "main@$begin" || bail 'no link'
umount_vol "$T/m"
says ': clean' 'a deleted branch without states is no damage' pagefs check "$T/links"

done_testing
