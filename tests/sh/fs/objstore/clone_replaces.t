#!/bin/bash
# tier: full
# pagefs clone may replace only an earlier clone that nobody has written to.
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
quietly pagefs clone "$volume" "$backup" && quietly pagefs clone "$backup" "$offsite" ||
    bail 'no clones'
put "$volume" tuesday || bail 'no mount'

fails 1 'opened for writing.*swapped.*--force' 'a backup does not replace its volume' \
    pagefs clone "$backup" "$volume"
holds "$volume" tuesday '... which is unchanged'
ln -s volume "$T/link"
ok 'the next backup replaces the last, however its source is spelled' \
    pagefs clone "file://$T/link/" "$backup"
fails 1 'is a clone of .*/volume, not of .*/offsite' 'a clone of a clone does not replace that' \
    pagefs clone "$offsite" "$backup"
holds "$backup" tuesday '... which is unchanged'

put "$backup" drill || bail 'no mount'
fails 1 'opened for writing' 'a clone that was written to stays' pagefs clone "$volume" "$backup"
mount_store "$volume" || bail 'no mount'
fails 1 'opened for writing' '... also if a mount is asked' pagefs clone "$T/m" "$backup"
ok '... unless it is forced' pagefs clone --force "$T/m" "$backup"
holds "$backup" tuesday '... and is a clone again'
fails 1 'is in use' 'a mounted volume is never replaced' pagefs clone --force "$offsite" "$volume"
quietly pagefs umount "$T/m"
ok 'a backup is restored on purpose' pagefs clone --force "$offsite" "$volume"
holds "$volume" monday '... with what it has'
done_testing
