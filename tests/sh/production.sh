# shellcheck shell=bash
# A production cluster with everything through which a copy could harm it: an archive, a
# subscription, a foreign table, dblink and a slot. Instead of lib.sh, which it includes.
# shellcheck source=tests/sh/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

# make_production: sets $m, $main, and the ports $pub, $port and $second. Production is stopped.
make_production() {
    need_postgres
    need jq
    export PAGEFS_VOLUME=$T/v
    m=$T/m pub=$(free_port) port=$(free_port) second=$(free_port)
    main=$m/branches/main/data
    mkvol "$T/v" && mount_vol "$T/v" "$m" && pg_init "$T/pub" -N --wal-segsize=1 &&
        install -do postgres "$T/archive" || bail 'no cluster'
    printf '%s\n' >>"$T/pub/postgresql.conf" 'wal_level = logical' 'shared_buffers = 8MB' \
        'fsync = off' 'wal_retrieve_retry_interval = 100ms' 'full_page_writes = on'
    cp -a "$T/pub" "$main"
    archive_command="test ! -e $T/archive/%f && cp %p $T/archive/%f"
    printf '%s\n' >>"$main/postgresql.conf" 'archive_mode = on' \
        "archive_command = '$archive_command'"
    to_pub="host=$PGSOCKETS port=$pub dbname=postgres"
    pg_start "$T/pub" "$pub" && pg_start "$main" "$port" || bail 'no server'
    step "$pub" 'create table orders (id int primary key); create publication p for table orders;
        create table invoices as select generate_series(1, 100) id'
    step "$port" 'create table orders (id int primary key); create table own as select 1 n'
    step "$port" "create subscription s connection '$to_pub' publication p with (copy_data = false)"
    step "$port" "select pg_create_logical_replication_slot('feed', 'test_decoding')"
    quietly pagefs snapshot create without-foreign
    step "$port" 'create database shop'
    step "$port" "create extension postgres_fdw; create extension dblink;
        create server billing foreign data wrapper postgres_fdw
            options (host '$PGSOCKETS', port '$pub', dbname 'postgres');
        create user mapping for postgres server billing;
        create foreign table invoices (id int) server billing" -d shop
    pg_stop "$main" || bail 'production keeps running'
}

step() { quietly sql "$@" || bail "$2"; }
gives() { test "$(sql "$1" "$2" "${@:4}")" = "$3"; } # PORT QUERY ANSWER [OPTION of psql…]
pf() { # ARGUMENT…: pagefs; a server that it starts ends with the test
    run pagefs "$@"
    [[ ! $out$err =~ process\ ([0-9]+), ]] || adopt "${BASH_REMATCH[1]}"
    test "$code" = 0 || bail "pagefs $*: $err"
}

# in_pod DATA PORT [SETTING=VALUE…]: a server in namespaces of its own, as in a container.
in_pod() {
    local setting options=(-D "$1" -p "$2")
    for setting in "${@:3}"; do options+=(-c "$setting"); done
    spawn unshare --mount --pid --fork --kill-child --mount-proc \
        setpriv --reuid=postgres --regid=postgres --init-groups "$PGBIN/postgres" "${options[@]}"
    pod=$!
    wait_for 60 eval "gone $pod || gives $2 'select pg_is_in_recovery()' f 2>/dev/null"
    ! gone "$pod"
}
pod_log() { cat "$T/spawn.$pod.log"; }
stop_pod() { kill -INT "$(pgrep -P "$pod")" && wait_for 60 gone "$pod"; }

# What production's surroundings have: its archive, and the billing server's rows.
outside() { ls "$T/archive" && sql "$pub" 'select count(*) from invoices'; }

# archives PORT: "t" if the server there archives a new segment.
archives() {
    local segment
    segment=$(sql "$1" 'update own set n = n + 1; select pg_walfile_name(pg_switch_wal())') &&
        wait_for 60 test -e "$T/archive/$segment" && echo t
}

# harm PORT: tries everything that would reach production's surroundings, and prints what has.
harm() {
    local before segment
    before=$(outside)
    segment=$(sql "$1" 'update own set n = n + 1; select pg_walfile_name(pg_switch_wal())') ||
        echo 'it takes no writes'
    wait_for 60 gives "$1" "select count(*) from pg_ls_dir('pg_wal/archive_status') f
        where f ~ 'ready'" 0
    [[ $before = *$segment* || ! -e $T/archive/$segment ]] || echo "it has archived $segment"
    sql "$1" 'delete from invoices' -d shop >/dev/null 2>&1
    sql "$1" "select dblink_exec('$to_pub', 'delete from invoices')" -d shop >/dev/null 2>&1
    gives "$1" "select count(*) = 0 or current_setting('max_logical_replication_workers') = '0'
        from pg_subscription where subenabled" t || echo 'a subscription may run'
    gives "$1" 'select count(*) from pg_replication_slots' 0 || echo 'it has a slot'
    test "$(outside)" = "$before" || echo 'the archive or the invoices have changed'
}
