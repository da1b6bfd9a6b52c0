#!/bin/bash
# A command that takes long says what is being done for it, wherever that happens. A failpoint
# holds each gc in its merge.
# tier: full
. "$(dirname "$0")/../../lib.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver

hold=merge-begins:1:hang
doing='gc of branch main (1 of 1), 0 % done'
declare -A command

# start_gc NAME VOLUME [WRAPPER…]
start_gc() {
    spawn "${@:3}" pagefs gc -V "$2"
    command[$1]=$!
}
says() { wait_for 60 grep -qxF "pagefs: waiting for $2" "$T/spawn.${command[$1]}.log"; }

mkvol "$T/unmounted" && mount_vol "$T/unmounted" "$T/m" -o branch=main && echo 1 >"$T/m/file" &&
    umount_vol "$T/m" && cp -a "$T/unmounted" "$T/mounted" || bail 'no volumes'
PAGEFS_FAILPOINT=$hold start_gc unmounted "$T/unmounted"
PAGEFS_FAILPOINT=$hold mount_vol "$T/mounted" "$T/m" -o branch=main || bail 'no mount'
start_gc mounted "$T/m"

port=$(free_ports 2)
keeper=127.0.0.1:$((port + 1))
mkdir "$T/store" "$T/served" && mkvol "file://$T/store" || bail 'no store'
spawn pagefs-safekeeper --id 1 --data-dir "$T/keeper" --listen "$keeper" --reserve 64M
keeper_id=$!
wait_for 60 bash -c ": </dev/tcp/${keeper/://}" || bail 'no safekeeper'
PAGEFS_FAILPOINT=$hold spawn pagefs-pageserver "file://$T/store" --listen "127.0.0.1:$port" \
    -o "local=$T/owner,cache_dir=$T/cache,cache_size=16,safekeepers=$keeper"
wait_for 60 grep -q 'serves the volume' "$T/spawn.$!.log" || bail 'no pageserver'
mount.pagefs "pagefs://127.0.0.1:$port" "$T/served" -o "branch=main,local=$T/compute,log=$T/log" \
    </dev/null && echo 1 >"$T/served/file" || bail 'no served mount'
start_gc served "$T/served"

ok 'without a mount' says unmounted "$doing"
ok 'in a mount' says mounted "the mount: $doing"
ok 'through a served mount' says served "the mount: $doing"
# Only now has the write reached the pageserver. Earlier, this gc could find nothing to do, and end.
start_gc url "pagefs://127.0.0.1:$port" "${own_mounts[@]}" # or it would ask the mount
ok 'at a pageserver' says url "the pageserver: $doing"
for name in "${!command[@]}"; do
    unlike "$(<"$T/spawn.${command[$name]}.log")" 'safekeepers|missing' "$name: nothing is blamed"
done

# Now the safekeeper is the reason.
end_process KILL "$keeper_id"
echo 2 >"$T/served/file"
spawn pagefs branch create copy -V "$T/served"
ok 'a missing quorum is named' wait_for 60 grep -q 'which reports: .*safekeeper' "$T/spawn.$!.log"

kill9_daemon "$T"/compute.ro-*
kill9_daemon "$T/mounted"
done_testing
