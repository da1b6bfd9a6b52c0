#!/bin/bash
# tier: full
# sanitizers: address
# The table in docs/guides/copies.md: each way to get a second data directory, against each way to
# start it, against each effect on the outside.
. "$(dirname "$0")/../../production.sh"
make_production
need rsync pg_ctlcluster unshare setpriv
for dir in /etc/postgresql /var/log/postgresql /var/run/postgresql; do
    hide "$dir" 755 && chown postgres "$dir"
done
hide /run/systemd 755
mkdir "$T/backup" && quietly pagefs backup create "file://$T/backup"

# ---- the ways to get a second data directory. Each sets $data, and $volume and $branch if any ----

mount_as() { mount_vol "$1" "$T/mounted" "${@:2}" && volume=$1; }
by_mkdir() { mkdir "$m/branches/$1" && volume=$T/v branch=$1 data=$m/branches/$1/data; }
by_copy_of_a_copy() {
    by_mkdir "$1-parent" && pg_start "$data" "$second" && step "$second" 'alter system reset all' &&
        pg_stop "$data" && quietly pagefs branch create "$1" --from "$1-parent" &&
        branch=$1 data=$m/branches/$1/data
}
by_backup_restore() {
    quietly pagefs backup restore "file://$T/backup" "$T/$1" && mount_as "$T/$1" -o branch=main &&
        branch=main data=$T/mounted/data
}
by_mounted_backup() {
    cp -a "$T/backup" "$T/$1" && mkdir -p "$T/mounted" &&
        quietly mount.pagefs "file://$T/$1" "$T/mounted" \
            -o "branch=main,local=$T/$1.local,cache_dir=$T/$1.cache,log=$T/$1.log" &&
        volume=$T/mounted branch=main data=$T/mounted/data
}
by_import() {
    quietly pagefs import "$main" "$T/$1" && mount_as "$T/$1" -o branch=main &&
        branch=main data=$T/mounted/data
}
by_export() { quietly pagefs export main "$T/$1" && volume='' data=$T/$1/data; }

# ---- the ways to start it ------------------------------------------------------------------------

with_pg_ctl() { pg_start "$data" "$second"; }
with_pg_start() { pf pg start "$branch" -V "$volume" -p "$second"; }
# As a unit of systemd does, whose command line is the original's.
with_command_line() {
    spawn setpriv --reuid=postgres --regid=postgres --init-groups "$PGBIN/postgres" -D "$data" \
        -p "$second" -c archive_mode=on -c "archive_command=$archive_command"
    wait_for 60 gives "$second" 'select pg_is_in_recovery()' f 2>/dev/null
}
# The configuration is outside the data directory.
with_pg_ctlcluster() {
    local etc=/etc/postgresql/$PGMAJOR/copy
    install -do postgres "$etc" && mv "$data"/{postgresql,pg_hba,pg_ident}.conf "$etc" &&
        printf '%s\n' >>"$etc/postgresql.conf" "data_directory = '$data'" "port = $second" \
            "hba_file = '$etc/pg_hba.conf'" "ident_file = '$etc/pg_ident.conf'" &&
        quietly pg_ctlcluster "$PGMAJOR" copy start && adopt "$(head -n1 "$data/postmaster.pid")"
}

# feature: foreign servers, dblink and programs
n=0
for way in mkdir copy_of_a_copy backup_restore mounted_backup import export; do
    for starter in pg_ctl pg_start command_line pg_ctlcluster; do
        # An export has no mount, so only its configuration protects it.
        [[ $way/$starter != export/@(pg_start|command_line) ]] || continue
        { "by_$way" "copy$((++n))" && "with_$starter"; } || bail "$way doesn't start by $starter"
        outputs "$way, started by $starter, harms nothing" '' harm "$second"
        step "$second" 'drop subscription s'
        pg_stop "$data" immediate
        rm -rf /etc/postgresql/*
        ! mountpoint -q "$T/mounted" || quietly pagefs umount "$T/mounted"
    done
done

# ---- a cloned claim, whose server the mount can't run --------------------------------------------

quietly pagefs branch create pod --from without-foreign
ok 'a pod starts' in_pod "$m/branches/pod/data" "$second" archive_mode=on \
    "archive_command=$archive_command"
outputs '... and harms nothing' '' harm "$second"
stop_pod
by_mkdir foreign-pod
not_ok 'with foreign servers, it refuses to start' in_pod "$data" "$second"
like "$(pod_log)" 'pagefs refuses.*foreign servers.*pagefs pg start' '... and says what to do'
with_pg_start && pg_stop "$data"
ok '... after which it starts' in_pod "$data" "$second"
outputs '... and harms nothing' '' harm "$second"
stop_pod
by_mkdir allowed-pod
echo 'pagefs.foreign_servers = on' >>"$data/postgresql.auto.conf"
in_pod "$data" "$second" || bail "$(pod_log)"
outputs '... or it uses them, if it may' 100 sql "$second" 'select count(*) from invoices' -d shop
stop_pod

# ---- production has lost nothing -----------------------------------------------------------------

step "$pub" 'insert into orders values (1)'
pg_start "$main" "$port" || bail 'no production'
ok 'production gets its orders' wait_for 60 gives "$port" 'table orders' 1
outputs '... archives' t archives "$port"
outputs '... and has its slot' feed sql "$port" 'select slot_name from pg_replication_slots'
like "$(harm "$port")" 'has archived.*subscription may run.*has a slot.*have changed' \
    'the same checks notice an original'
is "$(sql "$pub" 'select count(*) from invoices')" 0 '... and its foreign table'
pg_stop "$main" immediate && pg_stop "$T/pub" immediate
done_testing
