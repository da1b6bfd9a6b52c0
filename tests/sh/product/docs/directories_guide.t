#!/bin/bash
# tier: full
# docs/guides/directories.md, as it is written and without the program pagefs, on a volume in a
# directory, in a bucket and on a pageserver.
# postgres: each version
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../examples.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../bucket.sh"
need_postgres
need rsync getfattr pagefs-pageserver pagefs-safekeeper

port=$(free_ports 3)
mkdir "$T/tools" && printf '#!/bin/sh\nexit 99\n' | install /dev/stdin "$T/tools/pagefs"

# step N [SED]: run the guide's Nth block on the mount $m.
step() {
    local script
    script=$(examples docs/guides/directories.md "$1" |
        sed "s|/srv/fs|$m|; s|/srv/mirror|$m.mirror|; s|-o '-p|-o '-k $PGSOCKETS -h \"\" -p|
            s|-p 5440|-p $port|; s|-p 5441|-p $((port + 1))|; ${2-}")
    # shellcheck disable=SC2016 # for that shell
    PATH=$T/tools:$PGBIN:$PATH bash -eo pipefail -c \
        'cd "$1"; pg() { runuser -u postgres -- "$@"; }; eval "$2"' - "$m" "$script" </dev/null
}
orders() { sql "$1" 'select count(*), sum(total) from orders'; }
names() { (cd "$m" && echo branches/* snapshots/*); }

# The state before a transaction ends within a write, so no LSN of main names it.
exact_fork() {
    local xid attribute
    xid=$(sql "$port" 'delete from orders; select txid_current()')
    mkdir "$m/snapshots/exact@before-xid:$xid" "$m/branches/before@before-xid:$xid"
    for attribute in fork:snapshots/exact point:snapshots/exact fork:branches/before; do
        mkdir "$m/branches/again@$(getfattr --absolute-names --only-values \
            -n "user.pagefs.${attribute%:*}" "$m/${attribute#*:}")"
        ok "... $attribute names a state before a transaction" \
            diff -r "$m/branches"/{before,again}/data/pg_wal
        rm -r "$m/branches/again"
    done
    rm -r "$m/branches/before" && rmdir "$m/snapshots/exact"
}

follow_guide() {
    local kind=$1
    ok "$kind: initdb, load and snapshot" step 1 || bail 'no database'
    adopt "$(head -n1 "$m/branches/main/data/postmaster.pid")"
    ok '... a table is copied back from a branch of the moment before' step 2
    outputs '... with the last row that was committed by then' '20001|889327' orders "$port"
    outputs '... and that branch is gone' 'branches/main snapshots/monday' names

    says 'monday/data/base/.* differ' '... diff and rsync' step 3
    ok '... the mirror equals the snapshot' diff -r "$m/snapshots/tuesday" "$m.mirror"
    rm "$m.mirror/data/postmaster.pid"
    pg_start "$m.mirror/data" $((port + 2)) "unix_socket_directories=$PGSOCKETS" listen_addresses=
    outputs '... and Postgres recovers there' '20001|889327' orders $((port + 2))
    pg_stop "$m.mirror/data"

    says $'tuesday\n.*monday\n.*parent +main\nfork +main@0-.*role +copy\nown_size +[0-9]+\nspan ' \
        '... ls and getfattr describe them' step 4

    exact_fork

    touch "$T/between" && mkdir "$m/snapshots/wednesday"
    ok '... find expires no new snapshot' step 5 '/rm -r\|pg_ctl/d'
    outputs '... so all are there' \
        "branches/main branches/rerun $(echo snapshots/{monday,tuesday,wednesday})" names
    ok '... but it expires the older ones' step 5 "s|-mtime +30|! -newer $T/between|"
    outputs '... and only those' 'branches/main snapshots/wednesday' names
    umount_vol "$m"
}

m=$T/local
mkvol "$T/directory" && mount_vol "$T/directory" "$m" || bail 'no mount'
follow_guide 'in a directory'

m=$T/bucket
bucket_up && new_volume guide && on a "$m" || bail 'no mount of a bucket'
follow_guide 'in a bucket'

m=$T/served
served_plain_up && elsewhere served || bail 'no served mount'
follow_guide served
done_testing
