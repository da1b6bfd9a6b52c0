#!/bin/bash
# tier: integration
# Commands that take a URL set nothing in a session that a pooler shares with the application.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/../../pgbouncer.sh"
need pgbouncer

production 'wal_level = logical' 'max_slot_wal_keep_size = 200MB' 'autovacuum = off'
direct=postgresql://app:$secret@127.0.0.1:$port/postgres
import() { pagefs import --pg-bindir "$PGBIN" --logical "$1" "$T/imported"; }

# ---- a proxy that refuses our options, but doesn't share sessions --------------------------------

# Without our settings, the session that holds a copy's snapshot would be ended.
sql "$port" 'alter role app set idle_in_transaction_session_timeout = 1;
    grant execute on function pg_replication_origin_create, pg_replication_origin_drop,
        pg_replication_origin_oid to app'
proxy_port=$(free_port)
spawn "$(dirname "$0")/../../../tools/pgproxy.py" "$proxy_port" "$PGSOCKETS/.s.PGSQL.$port"
proxied=$(url_at "$direct" "127.0.0.1:$proxy_port" sslmode=disable)
wait_for 60 "$PGBIN/psql" -X "$proxied" -c select || bail 'no proxy'
spawn_follow --logical "$proxied"
first=$!
wait_for 120 ended "$first" && ok 'a proxy that refuses options is followed' wait "$first" ||
    bail "$(<"$T/spawn.$first.log")"
adopt "$(agent)"
sql "$port" 'alter role app reset all; update item set price = 0' && xid=$(last_xid update)
says 'Took transaction' '... and takes an undo' pagefs undo "$xid" --apply --on "$proxied"
says 'equal: the schema' '... and a comparison' follow --verify

# ---- PgBouncer -----------------------------------------------------------------------------------

# pool LINE…: PgBouncer with two idle sessions, at $pooled.
pool() {
    test -z "${bouncer-}" || end_process TERM "$bouncer"
    bouncer_start "$direct" "host=127.0.0.1 port=$port" "$@" || bail 'no pooler'
    pooled=$(url_at "$direct" "127.0.0.1:$bouncer_port" sslmode=disable)
    quietly sessions
}
# What the application finds in them. PgBouncer sets the two others for each client.
sessions() {
    echo "begin; select name from pg_settings where source = 'session'
        and name not in ('client_encoding', 'application_name'); select count(*) from item;" \
        >"$T/look"
    "$PGBIN/psql" -XAtq "$pooled" -f "$T/look" \
        -c "\\! $PGBIN/psql -XAtq '$pooled' -f $T/look -c commit" -c commit 2>&1 | paste -sd' '
}
drops='ignore_startup_parameters = options'

for settings in "$drops" 'server_round_robin = 1'; do
    pool 'pool_mode = transaction' "$settings"
    fails 1 'is a pooler.*own address' "transaction mode, $settings: --verify is refused" \
        follow --verify "$pooled"
    fails 1 'is a pooler' '... and a new address' follow "$pooled"
    fails 1 'is a pooler' '... and an import' import "$pooled"
    is "$(sessions)" '10 10' "... and the application's sessions are as they were"
done

pool "$drops"
ok 'in session mode, an import works' import "$pooled"
is "$(sessions)" '10 10' '... and leaves nothing either'

quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
pg_stop "$prod"
done_testing
