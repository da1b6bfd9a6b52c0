#!/bin/bash
# tier: full
# Commands on a machine that has never written the volume, and so has recorded nothing about it.
. "$(dirname "$0")/../../clouds.sh"
need_mounts
need_namespace
need_two_places
cd "$T" || exit
export AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=s3cret
export AWS_ENDPOINT_URL=http://127.0.0.1:${ports_of[staging]}

url=s3://plain/shop given=endpoint=http://127.0.0.1:$s3_port,key_file=$T/key
(umask 077 && openssl rand -out key 32)
mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main && write_name m shop && umount_vol "$T/m" &&
    quietly pagefs objstore key create $url -o "$given" &&
    pagefs backup create -q v $url -o "$given" ||
    bail 'no volume'

says 'clean: 2 inodes' "check takes a store's options" pagefs check $url -o "$given"
says '0 missing' '... also for its objects' pagefs check --objects $url -o "$given"
says '0 repaired' '... and their repair' pagefs check --objects --repair $url -o "$given"
fails 8 encrypted "... and doesn't record them" at production pagefs check $url
fails 16 'needs one store' 'a directory has none' pagefs check v -o "$given"

mount.pagefs $url m -o "ro,branch=main,local=$T/local,cache_dir=$T/cache,log=$T/log" \
    -o "store_${given/,/,store_}" || bail 'no mount'
fails 1 "read-only mount.*$url" 'status on a read-only mount says what to name' pagefs status m
fails 1 "read-only mount.*$url" '... as do other commands' pagefs branch list -V m
umount m && wait_for 30 eval "! compgen -G '$T/local.ro-*'"
done_testing
