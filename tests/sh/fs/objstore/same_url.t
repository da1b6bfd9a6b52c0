#!/bin/bash
# tier: full
# One URL in two accounts, or at two endpoints: commands, mounts and local directories keep to the
# one that is meant, also if version 0.6 has made them.
. "$(dirname "$0")/../../stored.sh"
. "$(dirname "$0")/../../clouds.sh"
need_two_places
cd "$T" || exit
unpack_buckets

name_at() { at "$1" pagefs cat -V "${2-$url}" main:name; }

# keeps_apart URL
keeps_apart() {
    url=$1
    at production mkfs.pagefs -q "$url" && at staging mkfs.pagefs -q "$url" &&
        at production mount_url "$url" production journal_upload_interval=3600 &&
        quietly pagefs branch create -V production report || bail 'no production'
    production=$(readlink production/.pagefs/local)
    write_name production unsent
    outputs "$url: its mount is found" unsent name_at production
    outputs '... also without any settings' unsent pagefs cat -V "$url" main:name
    fails 1 report "... but not from staging" at staging pagefs branch delete -V "$url" report
    run at staging pagefs branch list -V "$url"
    unlike "$out$err" unsent '... nor taken for one that has crashed'
    fails 32 'not mounted' '... nor unmounted' at staging pagefs umount "$url"
    ok '... which is mounted beside it' at staging mount_url "$url" staging
    write_name staging staging
    rm -rf copy && mkdir copy && at staging pagefs backup create -q "$url" "file://$T/copy"
    rm -rf restored && pagefs backup restore -q "file://$T/copy" restored
    outputs '... and backed up' staging pagefs cat -V restored main:name
    refuses 'several endpoints or accounts' '... so that settings are needed' pagefs status "$url"

    staging=$(readlink staging/.pagefs/local)
    write_name staging later
    kill9_daemon "$staging"
    outputs '... a dead mount leads to its own directory' later name_at staging "$T/staging"
    kill9_daemon "$production"
    umount staging production
    keeps_directory
}

# The directory $production has unsent writes, and isn't mounted.
keeps_directory() {
    refuses 'environment lead to' "... production's directory isn't opened with staging's store" \
        name_at staging "$production"
    refuses 'environment lead to' '... nor checked' at staging pagefs check --objects "$production"
    refuses 'environment lead to' '... nor mounted' \
        at staging mount_url "$url" staging "local=$production"
    at production mount_url "$url" production
    outputs '... and keeps its unsent writes' unsent cat production/name
    ok '... which are uploaded' at production pagefs umount "$url"
    refuses 'another volume' "... and even then it isn't staging's" \
        at staging mount_url "$url" staging "local=$production"
}

# keeps_stored_apart URL: version 0.6 has left production's directory after a crash.
keeps_stored_apart() {
    url=$1 production=$(echo "/var/lib/pagefs/${1%%:*}"-*-old-*)
    at staging mkfs.pagefs -q "$url" || bail 'no staging'
    fails 1 report "$url: staging doesn't get the branches of an old directory" \
        at staging pagefs branch delete -V "$url" report
    ok '... and is mounted' at staging mount_url "$url" staging
    ok "... without production's writes" test ! -e staging/name
    quietly pagefs umount staging
    keeps_directory
}

keeps_stored_apart az://data/old
keeps_apart az://data/new
at production mount_url azure://data/new/ production journal_upload_interval=3600
outputs 'another spelling has the same directory' "$production" readlink production/.pagefs/local
write_name production spelled
outputs '... and the same mount' spelled name_at production
pagefs umount production

url=az://data/read
read_dir=$(echo /var/lib/pagefs/az-data-read-*)
outputs "an old directory that records no place isn't staging's" copied name_at staging
json .volume "$read_dir" "... but production's" at production pagefs status -j $url

keeps_stored_apart s3://plain/old
keeps_apart s3://plain/new
at production mount_url "$url" production journal_upload_interval=3600
write_name production moved
kill9_daemon "$production"
umount production
host=127.1 # another name of 127.0.0.1
refuses 'mount it once' "a variable alone doesn't send unsent writes elsewhere" \
    at production mount_url "$url" production "local=$production"
fails 0 "$production has unsent writes" 'a new address: unsent writes are named' name_at production
at production mount_url "$url" production \
    "local=$production,store_endpoint=http://127.1:$s3_port"
pagefs umount production
outputs '... and are uploaded as advised' moved name_at production
host=127.0.0.1
ok 'a directory without unsent writes follows its store' \
    at production mount_url "$url" production "local=$T/own" && pagefs umount production
host=127.1
ok '... to a new address' at production mount_url "$url" production "local=$T/own"
pagefs umount production
at production mount_url "$url" production "local=$T/own,store_endpoint=http://127.1:$s3_port"
AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=s3cret json .volume "$T/own" \
    "commands needn't repeat a mount's endpoint" pagefs status -j "$url"
kill9_daemon "$T/own"
fails 16 'had died' 'a dead mount is unmounted by its URL' at production pagefs umount "$url"
done_testing
