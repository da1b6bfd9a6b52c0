#!/bin/bash
# tier: full
# sanitizers: yes
# A volume whose home is object storage and whose journal is on safekeepers besides: whichever
# machine is lost, and whatever the store hadn't got by then, nothing that was acknowledged is.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need pagefs-safekeeper jq
s=file://$T/store
mkdir "$T/store"

declare -A sk_port sk_pid
for n in 1 2 3; do
    sk_port[$n]=$(free_port)
    spawn pagefs-safekeeper --data-dir "$T/sk$n" --id "$n" --listen "127.0.0.1:${sk_port[$n]}" \
        --trim
    sk_pid[$n]=$!
    wait_for 60 bash -c ": </dev/tcp/127.0.0.1/${sk_port[$n]}" || bail 'no safekeeper'
done
three=safekeepers=127.0.0.1:${sk_port[1]}+127.0.0.1:${sk_port[2]}+127.0.0.1:${sk_port[3]}

# on MACHINE DIR [,OPTION…]: mounts the volume there, as that machine does. The store gets to know
# of what is written when it is unmounted, or if $interval says so.
on() {
    local machine=$T/$1 dir=$2 id
    mkdir -p "$dir"
    if ! timeout 60 mount.pagefs "$s" "$dir" -o "local=$machine,cache_dir=$T/cache,cache_size=64" \
        -o "memtable=1,flush_journal=4,journal_upload_interval=${interval-3600}${3-}" \
        </dev/null >>"$machine.log" 2>&1; then
        diag "$(tail -n5 "$machine.log")"
        return 1
    fi
    id=$(daemon_pid "$machine")
    test -z "$id" || { daemon_of[$dir]=$id && adopt "$id"; }
}
# lose MACHINE DIR: it burns down.
lose() {
    kill9_daemon "$T/$1"
    umount_vol "$2"
    rm -rf "${T:?}/$1"
}

is_all() {
    is "$(sha256sum <"$T/m/branches/main/file")" "$(seq 1 100000 | sha256sum)" \
        '... with all that was synced'
    is "$(cat "$T/m"/branches/{main/before,old/old,new/new} | xargs)" 'before old new' \
        '... and all branches'
}

# ---- becoming replicated -------------------------------------------------------------------------

ok 'a volume in object storage' mkfs.pagefs "$s"
on a "$T/m" || bail 'no mount'
echo before >"$T/m/branches/main/before"
mkdir "$T/m/branches/old" && echo old >"$T/m/branches/old/old"
umount_vol "$T/m"
export PAGEFS_FAILPOINT=publish-begins
prints 1 'signal 9' 'killed when it gets safekeepers, before the store knows of them' \
    on a "$T/m" ",$three"
unset PAGEFS_FAILPOINT
rm -rf "$T/a"
ok 'another machine goes on with that' on b "$T/m" ",$three,takeover" || bail 'no safekeepers'
seq 1 100000 >"$T/m/branches/main/file"
mkdir "$T/m/branches/new" && echo new >"$T/m/branches/new/new"
sync "$T/m"/branches/*/*
lose b "$T/m"
ok 'lost before the store heard of any of it: another takes over, and finds the safekeepers there' \
    on c "$T/m" ,takeover
is_all

# ---- they let go of what the store has -----------------------------------------------------------

umount_vol "$T/m"
interval=1
on c "$T/m" || bail 'no mount'
# let_go MACHINE: of main's journal the safekeepers have none of the first segment any more.
let_go() {
    pagefs safekeeper list -V "$T/$1" --verbose --json | jq -e '[.safekeepers[].volume.branches[] |
        select(.branch == 1 and .first > "0/2000000")] | length == 3'
}
head -c 40000000 /dev/urandom >"$T/much"
cp "$T/much" "$T/m/branches/main/much" && sync "$T/m/branches/main/much"
ok 'safekeepers let go of journal whose layers are in the store' wait_for 60 let_go c
echo last >"$T/m/branches/main/last" && sync "$T/m/branches/main/last"
kill -STOP "${sk_pid[1]}" "${sk_pid[2]}"
prints 1 'only 1 of 3' 'a takeover to which the safekeepers say nothing fails' on d "$T/n" ,takeover
like "$(tail -n1 "$T/d.log")" "can't be taken over: its safekeepers: only 1 of 3 answer" \
    '... and says so'
kill -CONT "${sk_pid[1]}" "${sk_pid[2]}"
ok '... and puts nobody out' wait_for 60 sync "$T/m/branches/main/last"
echo last >"$T/m/branches/main/last" && sync "$T/m/branches/main/last"
old=$(daemon_pid "$T/c")
hang "$old" "$T/store"
ok 'another takes over from one that hangs' on d "$T/n" ,takeover
kill -CONT "$old"
ok '... with what they had let go of' cmp "$T/much" "$T/n/branches/main/much"
is "$(cat "$T/n/branches/main/last")" last '... and what they have'
fenced() { ! { echo x >"$T/m/branches/main/x" && sync "$T/m/branches/main/x"; } 2>/dev/null; }
ok 'the old one is fenced' wait_for 20 fenced
umount_vol "$T/m"
mv "$T/n/branches/main/last" "$T/n/branches/main/later" || fail 'it goes on'
umount_vol "$T/n"
ok 'the old machine mounts it again' on c "$T/m"
is_all
is "$(ls "$T/m/branches/main")" 'before
file
later
much' '... as it is now'
umount_vol "$T/m"
ok 'whole' pagefs check "$T/c"

# ---- becoming replicated where the journal begins in the middle of a segment ---------------------

s=file://$T/second interval=3600
mkdir "$T/second" && quietly mkfs.pagefs "$s" && on e "$T/m" || bail 'no second volume'
echo layer >"$T/m/branches/main/layer" && quietly pagefs gc -V "$T/m"
umount_vol "$T/m"
on f "$T/m" && echo journal >"$T/m/branches/main/journal" && umount_vol "$T/m"
ok "a machine that has its layers from the store gets safekeepers" on f "$T/m" ",$three" ||
    bail 'no safekeepers'
not_ok '... without a warning that others could not take over' grep 'only on this disk' "$T/f.log"
echo quorum >"$T/m/branches/main/quorum" && sync "$T/m/branches/main/"{quorum,.}
lose f "$T/m"
ok '... it is lost, and another takes over' on g "$T/m" ,takeover
is "$(cat "$T/m/branches/main/"{layer,journal,quorum} | xargs)" 'layer journal quorum' \
    '... with everything'
umount_vol "$T/m"
ok '... whole' pagefs check "$T/g"
done_testing
