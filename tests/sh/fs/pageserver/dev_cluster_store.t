#!/bin/bash
# tier: full
# pagefs dev-cluster --store: the volumes are in a bucket, and its keys stay in the environment.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../bucket.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver
cd "$T" || exit
stop_all() { for d in c local; do pagefs dev-cluster stop "$T/$d"; done >/dev/null 2>&1; }
at_end+=(stop_all)

bucket_up
export AWS_SECRET_ACCESS_KEY=hidden-from-others
prefix=s3://plain/volumes
start() { pagefs dev-cluster start "$@"; }
command_lines() {
    local id
    for id in $(json_of '.pageservers[].pid' pagefs dev-cluster status c); do
        tr '\0' ' ' <"/proc/$id/cmdline"
    done
}
mount_shop() {
    mkdir -p m && mount.pagefs "$PAGEFS_VOLUME/shop" "$T/m" -o "branch=main,nodiskcache" \
        -o "ca=$PAGEFS_CA,cert=$PAGEFS_CERT,key=$PAGEFS_KEY,local=$T/m.state,log=$T/m.log"
}

# ---- mistakes ------------------------------------------------------------------------------------

fails 1 'must be like s3://' 'a store is a URL' start c --store "$T/volumes"
ok '... and nothing was made' test ! -e c
fails 1 'only for a cluster with --store' 'options need a store' \
    start c --port "$(free_ports 10)" -o readers=1
fails 1 "must not have the store's keys" 'keys are refused as options' \
    start c --store $prefix -o store_access_key_id=good,store_secret_access_key=secret
fails 1 'unknown option' 'so is an unknown option' start c --store $prefix -o nonsense=1
fails 1 's3://plain/typo' 'a store that refuses the keys is named' \
    env AWS_ACCESS_KEY_ID=bad pagefs dev-cluster start c --store s3://plain/typo
ok '... and none of that is remembered' test ! -e c/config
quietly start local -n 1 --port "$(free_ports 4)" --volumes '' || bail 'no cluster'
fails 1 'make a new cluster' 'a cluster with its own volumes gets no store' \
    start local --store $prefix
quietly pagefs dev-cluster stop local

# ---- a cluster in a bucket -----------------------------------------------------------------------

run start c --store $prefix/ --pageservers 2 --volumes shop -o "cache_dir=$T/cache"
is "$code" 0 'a cluster starts on a bucket' || diag "$err"
eval "$(grep '^ *export' <<<"$out")"
ok '... its volume is mounted' mount_shop
ok '... and written' commit m/file first
ok '... and unmounted' umount m
like "$(command_lines)" "--volumes=$prefix .*cache_dir=$T/cache" 'the pageservers get the options'
unlike "$(command_lines)" "$AWS_SECRET_ACCESS_KEY" '... but no key'
not_ok '... nor does any file' grep -rqF -D skip "$AWS_SECRET_ACCESS_KEY" c
ok 'it stops' pagefs dev-cluster stop c
ok '... and has no volumes in its directory' test ! -e c/volumes
outputs '... but in the bucket' first pagefs cat main:file -V $prefix/shop

fails 1 "has its volumes in $prefix;" 'it keeps its store' start c --store s3://plain/other
ok 'it starts again without the options' start c --volumes blog
like "$(command_lines)" "--volumes=$prefix .*cache_dir=$T/cache" '... which it remembers'
says 'blog.*shop' '... and has both volumes' pagefs volume list
ok '... of which the first is mounted' mount_shop
ok '... and takes commits' commit m/file second
outputs '... after those that it had' $'first\nsecond' cat m/file
ok '... and is unmounted' umount m
ok 'it stops again' pagefs dev-cluster stop c

done_testing
