# shellcheck shell=bash
# What a version stores and offers, as text: for make.sh, which keeps it, and released.t.

# content DIR: names, kinds, modes, owners, sizes, links, attributes and sums of all files there.
content() {
    (
        cd "$1" || exit
        find . -mount -name .pagefs -prune -o -type d -printf '%P|d|%m|%U|%G\n' -o \
            -printf '%P|%y|%m|%U|%G|%n|%s|%l\n' | LC_ALL=C sort
        find . -mount -name .pagefs -prune -o -type f -print0 | LC_ALL=C sort -z |
            xargs -0 sha256sum
        getfattr -R -d -m '^user\.change$' . 2>/dev/null | grep . || true
    )
}

# all_content MOUNT: of each branch and snapshot that make.sh makes.
all_content() {
    local state
    for state in branches/{main,dev,late} snapshots/s{1,2,3}; do
        echo "== $state"
        content "$1/$state"
    done
}

# wait_for_volume VOLUME: until the process that had it mounted has ended.
wait_for_volume() {
    local id
    id=$(sed -n 's/^pid=//p' "$1/lock")
    while test -n "$id" && test -e "/proc/$id"; do sleep 0.05; done
}

# The commands and options that the programs on PATH offer, one a line. Mount options are in a list
# of their own, mount_options.txt, made from the manual.
commands() {
    local command program
    options() {
        grep -oE -- '(^|[ ,[])(--[a-z0-9][a-z0-9-]+|-[a-zA-Z]\b)' | tr -d ' ,[' | sort -u
    }
    pagefs help --all | sed -nE 's/^  ([a-z][a-z -]*[a-z])  .*/\1/p' | while read -r command; do
        echo "command pagefs $command"
        # shellcheck disable=SC2086 # two words
        pagefs $command --help 2>&1 </dev/null | options | sed "s/^/command pagefs $command /"
    done
    for program in mkfs.pagefs fsck.pagefs mount.pagefs pagefs-safekeeper pagefs-pageserver; do
        $program --help 2>&1 | options | sed "s/^/command $program /"
    done
}

# json_fields VOLUME: likewise, the fields of their JSON. The volume isn't mounted.
json_fields() {
    local command
    for command in status 'branch list' 'snapshot list' tree log retention 'gc --dry-run' \
        'diff s1 main' 'ls main:deep' 'journal dump'; do
        # shellcheck disable=SC2086
        pagefs $command --json -V "$1" 2>/dev/null |
            jq -r 'paths | map(if type == "number" then "[]" else . end) | join(".")' |
            sort -u | sed "s/^/json $command /"
    done
}

# is_migrated FILE: it is a small catalog in today's format, of a volume that needs no migration.
is_migrated() { grep -q '^pagefs-refs 6 ' "$1" && ! grep -q needs_migration "$1"; }

# bucket_catalog DIR: the file with the current catalog of the volume in file://DIR.
bucket_catalog() { echo "$1/refs-$(tail -n +2 "$1/root" | jq -r .refs)"; }

# every_state MOUNT: the sums of all files in all branches and snapshots.
every_state() {
    (cd "$1" && sha256sum branches/*/* &&
        { ! ls snapshots/* &>/dev/null || sha256sum snapshots/*/*; })
}

# The servers of the prefix $T/prefix, for scripts that source tests/sh/stored.sh. These set
# $safekeeper and $pageserver to their ids, and $cluster.
# shellcheck disable=SC2034 # for those scripts
start_stored_safekeeper() {
    spawn pagefs-safekeeper --id 1 --data-dir "$T/safekeeper" --listen 127.0.0.1:5454 --reserve 64M
    safekeeper=$!
    wait_for 60 eval ': </dev/tcp/127.0.0.1/5454'
}
# shellcheck disable=SC2034
start_stored_pageserver() {
    cluster=pagefs://127.0.0.1:5455
    rm -rf "$T/pageserver"
    spawn pagefs-pageserver --volumes "file://$T/prefix" --listen 127.0.0.1:5455 \
        -o "safekeepers=127.0.0.1:5454,local=$T/pageserver,cache_dir=$T/pageserver.cache"
    pageserver=$!
    wait_for 60 pagefs volume list -V "$cluster"
}
volume_names() {
    pagefs volume list -V "$cluster" --json | jq -r '.volumes[] | .name + " " + .uuid'
}

# A query for the rows of a stored follower.
# shellcheck disable=SC2034 # for the tests
stored_rows='select sum(price), sum(stock), (select count(*) || $$ $$ || sum(money) from account)
    from item'

# The stores of need_two_places (tests/sh/clouds.sh) keep their objects in memory. save_objects
# copies those to $T/objects. unpack_buckets puts back all that make/buckets.sh has stored.
# shellcheck disable=SC2154 # set by need_two_places
object_request() { # STORE/NAME [OPTION of curl…]
    local store=${1%%/*} name=${1#*/}
    if test "$store" = azure; then
        curl -sf "${@:2}" "$azure/$name"
    else
        curl -sf -H 'Authorization: Credential=good//' "${@:2}" \
            "http://127.0.0.1:${store#s3-}/$name"
    fi
}
save_objects() {
    local log name
    for log in "$T"/azure.log "$T"/s3-*.log; do
        while read -r name; do
            object_request "$name" --create-dirs -o "$T/objects/$name" || rm -f "$T/objects/$name"
        done < <(sed -n "s,^PUT /\([^ ]*\) 20.*,$(basename "$log" .log)/\1,p" "$log")
    done
}
unpack_buckets() {
    local name
    unpack 005550c buckets
    cp -a "$T/local/." /var/lib/pagefs
    while read -r name; do
        object_request "$name" -H Expect: -T "$T/objects/$name" || bail "$name isn't put"
    done < <(find "$T/objects" -type f -printf '%P\n')
}
