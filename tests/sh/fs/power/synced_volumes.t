#!/bin/bash
# tier: quick
# Volumes, stores, backups and certificates are durable when their commands end, and whatever says
# that something is complete comes after it.
. "$(dirname "$0")/../../lib.sh"
need_mounts
. "$(dirname "$0")/trace.sh"
. "$(dirname "$0")/../../remote.sh"

anew() { forget_trace && quietly "${traced[@]}" "$@" || bail "$1 fails"; }
m=$T/m

anew mkfs.pagefs "$T/v"
durable 'a new volume' 'v(/.*)?'

forget_trace
left_unsynced v/volume
left_unsynced v/branches/1/manifest
mount_in=("${traced[@]}")
mount_vol "$T/v" "$m" -o branch=main || bail 'no mount'
mount_in=()
echo first >"$m/layer" && quietly pagefs gc -V "$T/v" && echo second >"$m/journal"
umount_vol "$m"
durable 'a mount syncs what a killed mkfs has left' v/volume --before 'write v/branches/.*'
durable '... and a killed mount' v/branches/1/manifest --before 'create v/branches/1/layers/.*'

anew pagefs backup create "$T/v" "$s"
durable 'a backup in a store' 'store/[^.].*'
durable '... has its objects before its root' 'store/branches.*' --before 'rename store/root'
quietly pagefs branch create dev -V "$T/v" && quietly pagefs backup create "$T/v" "$s"
mount_vol "$T/v" "$m" -o branch=main && echo more >"$m/more" && umount_vol "$m" || bail 'no change'
forget_trace && left_unsynced store/branches/1 &&
    quietly "${traced[@]}" pagefs backup create "$T/v" "$s"
durable "a killed backup's directory" store/branches/1
anew pagefs backup expire --generation 1 "$s"
durable 'the removal of an object' 'store/.generations/1'

anew pagefs backup restore "$s" "$T/copy"
durable 'a volume from a backup' 'copy(/(?!lock).*)?'
durable '... has its branches before it is one' 'copy/branches/.*' --before 'rename copy/volume'
durable '... and their files before their manifests' 'copy/branches/1/(layers|journal).*' \
    --before 'rename copy/branches/1/manifest'

mkdir "$T/moved"
anew pagefs move "$T/copy" "file://$T/moved"
durable "a move retires its source" copy/move
anew pagefs move "file://$T/moved" "$T/back"
durable '... and opens a directory' 'back(/(?!lock).*)?'

forget_trace
mkdir "$T/cache"
quietly "${traced[@]}" mount.pagefs "$s" "$m" -o "branch=main,local=$T/a/b,cache_dir=$T/cache" \
    -o "cache_size=64,log=$T/log,journal_upload_interval=1h,max_upload_lag=never" || bail 'no mount'
# shellcheck disable=SC2004 # lib.sh has it, by names
daemon_of[$m]=$(daemon_pid "$T/a/b")
adopt "${daemon_of[$m]}"
echo third >"$m/new" && sync "$m/new"
durable "a mount's own directory for a volume in a store" 'a(/b(/branches(/1(/journal)?)?)?)?'
kill9_daemon "$T/a/b" && umount_vol "$m"
quietly mount.pagefs "$s" "$m" -o takeover,ignore=loss \
    -o "local=$T/next,cache_dir=$T/cache,cache_size=64"
quietly pagefs umount "$m"
anew pagefs sync "$T/a/b"
durable '... and what it sets aside after a takeover' 'a/b/unsent(/[^/]*)?' \
    --before 'rename a/b/unsent/[^/]*/branches'
durable '... before it begins anew' 'a/b/unsent/.*' --before 'create a/b/branches'
durable '... and the rescued branch, before that goes' 'a/b/branches/3/journal/.*seg' \
    --before 'remove a/b/unsent/[^/]*/volume'

anew pagefs cert init "$T/certs"
durable 'a certificate authority' 'certs(/.*)?'
anew pagefs cluster init a b c --store s3://bucket/prefix --dir "$T/plan"
durable "a cluster's plan" 'plan(/[^/]*)?'
mkdir "$T/state"
anew pagefs token create first -V shop --state-dir "$T/state"
durable "a token for a gateway that hasn't run yet" 'state/tokens(/.*)?'
done_testing
