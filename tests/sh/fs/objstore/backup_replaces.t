#!/bin/bash
# tier: full
# A backup may replace only an earlier one that nobody has written to.
. "$(dirname "$0")/../../lib.sh"
need_mounts
volume=file://$T/volume backup=file://$T/backup offsite=file://$T/offsite
mkdir "$T"/{volume,backup,offsite,m}

mount_store() {
    mount.pagefs "$1" "$T/m" -o "branch=main,local=$T/local-${1##*/},cache_dir=$T/cache,log=$T/log"
}
put() { mount_store "$1" && echo "$2" >"$T/m/file" && pagefs umount "$T/m"; } # STORE TEXT
holds() { outputs "$3" "$2" pagefs -V "$1" cat main:file; }                   # STORE TEXT NAME

quietly pagefs init "$volume" && put "$volume" monday || bail 'no volume'
quietly pagefs backup create "$volume" "$backup" &&
    quietly pagefs backup create "$backup" "$offsite" ||
    bail 'no backups'
put "$volume" tuesday || bail 'no mount'

fails 1 'opened for writing.*swapped.*--force' 'a backup does not replace its volume' \
    pagefs backup create "$backup" "$volume"
holds "$volume" tuesday '... which is unchanged'
ln -s volume "$T/link"
ok 'the next backup replaces the last, however its source is spelled' \
    pagefs backup create "file://$T/link/" "$backup"
fails 1 'of .*/volume, not of .*/offsite' 'a backup of a backup does not replace that' \
    pagefs backup create "$offsite" "$backup"
holds "$backup" tuesday '... which is unchanged'

put "$backup" drill || bail 'no mount'
fails 1 'opened for writing' 'a backup that was written to stays' \
    pagefs backup create "$volume" "$backup"
mount_store "$volume" || bail 'no mount'
fails 1 'opened for writing' '... also if a mount is asked' pagefs backup create "$T/m" "$backup"
ok '... unless it is forced' pagefs backup create --force "$T/m" "$backup"
holds "$backup" tuesday '... and is a backup again'
fails 1 'is in use' 'a mounted volume is never replaced' \
    pagefs backup restore --force "$offsite" "$volume"
quietly pagefs umount "$T/m"
ok 'a backup is restored on purpose' pagefs backup restore --force "$offsite" "$volume"
holds "$volume" monday '... with what it has'
done_testing
