#!/bin/bash
# tier: full
# What a copy inherits: subscriptions, slots, jobs, connections to other servers, and claims on the
# machine. None of it harms the original, and what the branch makes itself is its own.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq setpriv openssl

export PAGEFS_VOLUME=$T/v
m=$T/m pub=$(free_port) port=$(free_port) dev=$(free_port)
main=$m/branches/main/data
{ mkvol "$T/v" && mount_vol "$T/v" "$m"; } || bail 'no mount'
libraries=$("$PGBIN/pg_config" --pkglibdir)
has_extensions() { test -e "$libraries/pg_cron.so" -a -e "$libraries/pglogical.so"; }

start() { # BRANCH PORT [OPTION…]
    run pagefs pg start "$1" -p "$2" "${@:3}"
    test "$code" = 0 || bail "no server on $1: $err"
    adopt "$(head -n1 "$m/branches/$1/data/postmaster.pid")"
}
stop() { quietly pagefs pg stop "$@"; }
gives() { test "$(sql "$1" "$2" "${@:4}")" = "$3"; } # PORT QUERY ANSWER [OPTION of psql…]
prepare() { quietly sql "$@" || bail "$2"; }
slots() { sql "$1" 'select slot_name from pg_replication_slots order by 1' -R ' '; }
all='select subname, subenabled, subslotname, subconninfo from pg_subscription order by 1'
enabled="select string_agg(subname, ' ' order by subname) from pg_subscription where subenabled"
to_pub="host=$PGSOCKETS port=$pub dbname=postgres"

pg_init "$T/pub" -N || bail 'no cluster'
printf '%s\n' >>"$T/pub/postgresql.conf" 'wal_level = logical' 'max_prepared_transactions = 2' \
    'wal_retrieve_retry_interval = 100ms' 'shared_buffers = 16MB' 'fsync = off'
cp -a "$T/pub" "$main"
pg_start "$T/pub" "$pub" listen_addresses=127.0.0.1 || bail 'no publisher'
prepare "$pub" 'create table t (n int primary key); create publication p for table t'
start main "$port"
outputs 'without subscriptions, Postgres is run only once for a copy' 1 pagefs psql main -XAtc \
    "select count(*) from regexp_matches(pg_read_file(current_setting('unix_socket_directories') ||
        '/pagefs-postgres.log'), 'automatic recovery in progress', 'g')"

# ---- subscriptions and slots ---------------------------------------------------------------------

# feature: subscriptions
prepare "$port" 'create table t (n int primary key); create extension dblink'
source="connection '$to_pub'"
if pg_since 19; then
    prepare "$port" "create extension postgres_fdw;
        create server publisher foreign data wrapper postgres_fdw
            options (host '$PGSOCKETS', port '$pub', dbname 'postgres');
        create user mapping for postgres server publisher"
    source='server publisher' all=${all/subconninfo/subconninfo, subserver}
fi
prepare "$port" "create subscription dropped $source publication p
    with (copy_data = false, enabled = false)"
prepare "$port" "create subscription kept connection '$to_pub application_name=''a:ü'''
    publication p"
prepare "$port" 'create database closed'
prepare "$port" 'create table t (n int primary key)' -d closed
prepare "$port" "create subscription closed connection '$to_pub' publication p
    with (enabled = false)" -d closed
prepare "$port" 'alter database closed allow_connections false'
wait_for 60 gives "$port" "select count(*) from pg_subscription_rel where srsubstate = 'r'" 2 ||
    bail 'no replication'
prepare "$port" "select pg_create_physical_replication_slot('inherited', true)"
prepare "$port" "begin; create table undecided (); prepare transaction 'one'"
original=$(sql "$port" "${all/subenabled/false}") # what was a copy has them disabled
quietly pagefs branch create dev
stop main # now nothing protects its slots

outputs 'psql can drop subscriptions, even one that was still copying its tables' 0 \
    pagefs psql --throwaway main -XAtq -c 'drop subscription kept' \
    -c 'alter database closed allow_connections true' -c '\c closed' -c 'drop subscription closed' \
    -c "select count(*) from pg_subscription where subname <> 'dropped'"
start dev "$dev"
like "$out" 'Prepared transactions hold locks in it \(1\)' 'a copy tells of prepared transactions'
prepare "$dev" "rollback prepared 'one'"
is "$(slots "$dev")/$(sql "$dev" "$enabled")" / 'it has no slots, and no subscription runs'
fails 1 'slot name' "... or can be enabled" sql "$dev" 'alter subscription kept enable'
prepare "$dev" 'drop subscription dropped'
is "$(slots "$pub")" 'closed dropped kept' "the publisher keeps the original's slots"

# feature: slots and subscriptions of a branch
prepare "$dev" "select pg_create_logical_replication_slot('own', 'test_decoding')"
prepare "$dev" "create subscription own connection '$to_pub' publication p with (copy_data = false)"
stop dev --mode immediate
quietly pagefs branch rename dev renamed
echo 'wal_level = replica' >>"$m/branches/renamed/data/postgresql.conf" # its slot needs more
start renamed "$dev"
prepare "$pub" 'insert into t values (1)'
is "$(slots "$dev")" own "a branch's own slot survives a crash and a rename"
ok '... and its own subscription works' wait_for 60 gives "$dev" 'table t' 1
outputs '... but not in a copy of it' $'\n0' pagefs psql renamed -XAt -c "$enabled" \
    -c 'select count(*) from pg_replication_slots'
quietly pagefs branch reset renamed --to renamed --keep-as dev --restart
adopt "$(head -n1 "$m/branches/renamed/data/postmaster.pid")"
is "$(slots "$dev")/$(sql "$dev" "$enabled")" / '... nor after a reset'
stop renamed

says 'it is the original now' 'an export of the original keeps subscriptions' \
    pagefs export main "$T/same" --original
not_ok '... as they are' test -e "$T/same/data/pagefs.disconnected"
says 'runs no subscriptions' '... unless it is a copy' pagefs export main "$T/out"
pg_start "$T/out/data" "$dev" || bail 'no server on the export'
outputs '... in which none runs' '' sql "$dev" "$enabled"
pg_stop "$T/out/data" immediate
quietly pagefs export renamed "$T/moved" --original
echo "${enabled/subenabled/subslotname = subname and not subenabled}" |
    as_postgres "$PGBIN/postgres" --single -D "$T/moved/data" >"$T/.out" 2>&1
like "$(<"$T/.out")" '"closed kept own"' '--original reconnects those of a copy, disabled'

start dev "$dev" && stop dev
pg_start "$m/branches/dev/data" "$dev" wal_level=logical max_logical_replication_workers=0 ||
    bail 'no server'
is "$(slots "$dev")" own 'the branch that was kept still has its own'
pg_stop "$m/branches/dev/data"
start dev "$dev" --original --set wal_level=logical && stop dev && start dev "$dev" --copy
is "$(slots "$dev")/$(sql "$dev" "$enabled")" / '... but not after it has run as an original'
if pg_since 14; then
    prepare "$dev" "create subscription later connection '$to_pub' publication p
        with (copy_data = false)"
    quietly pagefs pg replica dev --port "$port" && quietly pagefs pg promote dev-replica
    adopt "$(head -n1 "$m/branches/dev/data/postmaster.pid")"
    outputs "a copy's own subscriptions survive its fail-over" later sql "$port" "$enabled"
else
    skip "a copy's fail-over" 'replicas need Postgres 14'
fi
stop dev

# This Postgres kills itself when the statements have run.
mkdir "$T/bin" && cat >"$T/bin/postgres" <<END && chmod -R a+rx "$T/bin"
#!/bin/bash
test "\$1" = --single || exec "$PGBIN/postgres" "\$@"
exec "$PGBIN/postgres" "\$@" <<<"\$(cat)
copy (select) to program 'kill -9 \$\$'"
END
quietly pagefs branch create heir
fails 1 'could not be disconnected' 'no copy starts if its cleaning is killed' \
    pagefs pg start heir --pg-bindir "$T/bin"
pagefs pg start heir -p "$dev" >"$T/first" 2>&1 &
pagefs pg start heir -p "$dev" >"$T/second" 2>&1
wait $!
adopt "$(head -n1 "$m/branches/heir/data/postmaster.pid")"
is "$(cat "$T/first" "$T/second" | grep -c 'runs on it\|runs there already')" 2 \
    'of two commands at once, one starts the copy'
is "$(slots "$dev")/$(sql "$dev" "$enabled")" / '... and completes the cleaning'
stop heir
fails 1 'could not be reconnected' '... nor an original' \
    pagefs pg start heir --original --pg-bindir "$T/bin"
start heir "$dev" --original --set synchronous_standby_names=absent
is "$(sql "$dev" "$all")" "$original" '--original gives them back, disabled'
prepare "$dev" 'set synchronous_commit = local; alter subscription kept enable'
stop heir
start heir "$dev" --copy
outputs '... until it is a copy again' '' sql "$dev" "$enabled"
prepare "$dev" 'drop subscription dropped'
stop heir
echo "synchronous_standby_names = 'absent'" >>"$m/branches/heir/data/postgresql.conf"
quietly pagefs branch promote heir --keep-as former
sed -i '$d' "$main/postgresql.conf"
pg_start "$main" "$port" || bail 'no server'
is "$(sql "$port" "$all")" "$(grep -v ^dropped <<<"$original")" \
    'so does a promotion, whoever starts the server, except those that were dropped'
prepare "$port" 'alter subscription kept enable'
prepare "$pub" 'insert into t values (2)'
ok '... and they work' wait_for 60 gives "$port" 'select max(n) from t' 2
prepare "$port" "rollback prepared 'one'"

# ---- --isolated ----------------------------------------------------------------------------------

# feature: foreign servers, dblink and programs
link() { echo "select * from dblink('host=$1 port=$2 dbname=postgres', 'select 1') as r (n int)"; }
quietly pagefs branch create alone
outputs 'a copy reaches other servers on request' 1 \
    pagefs psql --foreign-servers alone -XAtc "$(link 127.0.0.1 "$pub")"
fails 1 'could not establish' '... unless it is isolated' \
    pagefs psql --isolated --foreign-servers alone -c "$(link 127.0.0.1 "$pub")"
fails 1 'only listen on loopback' 'which hides where clients come from' \
    pagefs pg start alone --isolated --set listen_addresses=192.0.2.1
fails 1 "can't make a network namespace" 'it is never left out silently' \
    setpriv --bounding-set -sys_admin pagefs pg start alone --isolated
start alone "$dev" --isolated --foreign-servers --set listen_addresses=localhost
outputs 'clients reach its port' 3000000 \
    sql "$dev" "select length(repeat('x', 3000000))" -h 127.0.0.1
fails 1 'could not establish' "it doesn't reach the socket of its original" \
    sql "$dev" "$(link "$PGSOCKETS" "$port")"
fails 1 'program .* failed' '... nor do its programs reach a port' \
    sql "$dev" "copy t to program '$PGBIN/pg_isready -h 127.0.0.1 -p $pub'"
quietly pagefs branch reset alone --discard --restart
adopt "$(head -n1 "$m/branches/alone/data/postmaster.pid")"
fails 1 'could not establish' 'a restart keeps it isolated, and its port' \
    sql "$dev" "$(link 127.0.0.1 "$pub")" -h 127.0.0.1
stop alone
port_is_free() { ! grep -q ":$(printf %04X "$dev") 0*:0000 0A" /proc/net/tcp; }
ok 'the port is given up with the server' wait_for 60 port_is_free
spawn pagefs pg on-request alone --isolated --foreign-servers --listen "$dev"
door=$!
wait_for 60 eval '! port_is_free' || bail 'nothing listens'
fails 1 'could not establish' 'a server on request can be isolated' \
    sql "$dev" "$(link 127.0.0.1 "$pub")" -h 127.0.0.1
end_process TERM "$door"
pg_stop "$main"
fails 1 'is for copies' "an original isn't isolated" pagefs pg start main --isolated

# ---- what the original has claimed ---------------------------------------------------------------

# feature: memory, log files and TLS
(cd "$m/branches/alone/data" && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 \
    -passout pass:secret -subj /CN=db -keyout server.key -out server.crt 2>"$T/.err" &&
    chown postgres server.key server.crt) || bail 'no certificate'
printf '%s\n' >>"$m/branches/alone/data/postgresql.conf" 'huge_pages = on' 'shared_buffers = 7TB' \
    'ssl = on' "ssl_passphrase_command = 'false'" 'logging_collector = on' \
    "log_directory = '/nonexistent'" "external_pid_file = '$PGSOCKETS/original.pid'"
start alone "$dev"
like "$err" 'with ssl=off.*"false"' \
    'a copy starts without the memory and the passphrase of its original, and says why'
not_ok '... and leaves its files alone' test -e "$PGSOCKETS/original.pid"
stop alone

# ---- pg_cron and pglogical -----------------------------------------------------------------------

# feature: pg_cron and pglogical
if has_extensions; then
    echo "shared_preload_libraries = 'pg_cron, pglogical'" |
        tee -a "$main/postgresql.conf" >>"$T/pub/postgresql.conf"
    printf '%s\n' 'max_worker_processes = 16' 'cron.use_background_workers = on' \
        >>"$main/postgresql.conf"
    ! grep -q output_plugin_libraries "$T/pub/postgresql.conf" || # newer minor releases have it
        echo "output_plugin_libraries = 'pgoutput, pglogical_output'" >>"$T/pub/postgresql.conf"
    { pg_stop "$T/pub" && pg_start "$T/pub" "$pub"; } || bail 'no publisher'
    start main "$port"
    prepare "$pub" "create extension pglogical; select pglogical.create_node('pub', '$to_pub')"
    prepare "$port" 'create database "-o dd"'
    odd=(-d "dbname='-o dd'")
    prepare "$port" "create extension pglogical; select pglogical.create_node('sub',
        'host=$PGSOCKETS port=$port dbname=''-o dd''')" "${odd[@]}"
    prepare "$port" "select pglogical.create_subscription('s', '$to_pub', '{default}',
        false, false)" "${odd[@]}"
    wait_for 60 gives "$port" 'select status from pglogical.show_subscription_status()' \
        replicating "${odd[@]}" || bail 'pglogical does not replicate'
    prepare "$port" "create extension pg_cron; create table ran (start timestamptz);
        select cron.schedule('@reboot', 'insert into ran values (pg_postmaster_start_time())')"
    ran='select count(*) from ran where start = pg_postmaster_start_time()'
    nodes='select if_dsn, sub_enabled
        from pglogical.node_interface, pglogical.subscription order by 1'
    original=$(sql "$port" "${nodes/sub_enabled/false}" "${odd[@]}") before=$(slots "$pub")
    stop main
    quietly pagefs branch create jobs && quietly pagefs branch create plain
    pg_start "$m/branches/plain/data" "$dev" || bail 'no server'
    outputs "under pg_ctl, a copy runs neither pglogical's subscriptions nor jobs" 'disabled 0' \
        echo "$(sql "$dev" 'select status from pglogical.show_subscription_status()' "${odd[@]}")" \
        "$(sql "$dev" "$ran")"
    pg_stop "$m/branches/plain/data"
    start jobs "$dev" --set max_worker_processes=8
    outputs "pglogical's subscriptions don't run in a copy" disabled \
        sql "$dev" 'select status from pglogical.show_subscription_status()' "${odd[@]}"
    quietly pagefs psql --throwaway jobs "${odd[@]}" -c "select pglogical.drop_subscription('s')" ||
        bail 'the subscription stays'
    is "$(slots "$pub")" "$before" '... and are dropped without their slots'
    stop jobs
    start jobs "$dev"
    ok 'a copy can schedule jobs' quietly sql "$dev" "select cron.schedule('0 3 * * *', 'vacuum')"
    outputs '... but starts none' 0 sql "$dev" "$ran"
    stop jobs
    start jobs "$dev" --original
    is "$(sql "$dev" "$nodes" "${odd[@]}")" "$original" 'an original gets them back'
    ok '... and starts jobs' wait_for 60 gives "$dev" "$ran" 1
    stop jobs
else
    skip 'pg_cron and pglogical' "this Postgres doesn't have them"
fi
pg_stop "$T/pub" immediate

# ---- an original's log, and a promotion without a mount ------------------------------------------

quietly pagefs branch set main --original && quietly pagefs branch create late
start late "$dev" && stop late
fails 1 'could not open .*/nonexistent' "the collector's log tells why a start has failed" \
    pagefs pg start main -p "$port" --set logging_collector=on --set hba_file=/nonexistent
umount_vol "$m"
says 'disables its subscriptions' 'a promotion without a mount says what its start will do' \
    pagefs branch promote late
done_testing
