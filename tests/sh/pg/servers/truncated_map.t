#!/bin/bash
# tier: full
# postgres: each version
# Replicas, lazy copies and restored servers start although VACUUM has truncated a visibility map to
# which WAL without page images refers. Left to themselves, Postgres 17.12 and 18.6 panic.
. "$(dirname "$0")/../../lib.sh"
need_postgres

export PAGEFS_VOLUME=$T/v
port=$(free_port) replica_port=$(free_port)
serve() { # BRANCH COMMAND…
    quietly pagefs "${@:2}" && adopt "$(head -n1 "$T/m/branches/$1/data/postmaster.pid")"
}
mkvol "$T/v" && mount_vol "$T/v" "$T/m" && pg_init "$T/m/branches/main/data" -N &&
    serve main pg start main --port "$port" --set autovacuum=off || bail 'no server'
install -d -o postgres "$T/m/branches/main/space"
for statement in "create tablespace s location '$T/m/branches/main/space'" \
    'create table t as select generate_series(1, 1000) i' 'create table u tablespace s as table t' \
    'vacuum t, u' checkpoint 'delete from t; delete from u' 'vacuum t, u' \
    'insert into t values (7)'; do
    sql "$port" "$statement"
done
is "$(sql "$port" "select pg_relation_size('t', 'vm')")" 0 'the map is truncated'
quietly pagefs snapshot create emptied

ok 'a new replica starts' serve main-replica pg replica main --port "$replica_port"
quietly pagefs pg stop main-replica --mode immediate
ok '... and starts again' serve main-replica pg start main-replica --port "$replica_port"
is "$(sql "$replica_port" 'table t')" 7 '... with the right rows'
if has_lazy_redo; then # a map that has grown again is left to the server's own replay
    sql "$port" 'insert into t select generate_series(1, 500)' && sql "$port" 'vacuum t'
    sql "$port" 'create table other_work as select generate_series(1, 1000)'
    has_all() { test "$(sql "$replica_port" "select to_regclass('other_work')")" = other_work; }
    wait_for 60 has_all
    outputs 'a lazy copy of it starts' 501 \
        pagefs psql --set pagefs.lazy_redo=require main-replica -XAtc 'select count(*) from t'
fi
quietly pagefs pg stop main-replica --mode immediate

ok 'a restored server starts' serve main branch restore main --to emptied --restart
is "$(sql "$port" "select i, pg_relation_size('t', 'vm') from t")" '7|0' '... as it was'
quietly pagefs pg stop main --mode immediate

# Without Postgres' programs, the command leaves the recovery to the next start.
without_programs() {
    unshare -m sh -c 'mount -t tmpfs none /usr/lib/postgresql && exec "$@"' sh "$@"
}
says '"recovered": *false' 'a restore can leave the recovery to others' \
    without_programs pagefs branch restore main --to emptied --json
ok '... and pg_ctl starts the server' pg_start "$T/m/branches/main/data" "$port"
has_row() { test "$(sql "$port" 'table t' 2>&1)" = 7; }
ok '... with the right rows' wait_for 60 has_row
pg_stop "$T/m/branches/main/data" immediate

# Postgres asks for the histories of later timelines once it has replayed everything.
data=$T/m/branches/main/data
quietly without_programs pagefs branch restore main --to emptied
# shellcheck disable=SC2016 # for the server's shell
as_postgres "$PGBIN/postgres" -D "$data" -p "$port" \
    -c 'restore_command=case %f in *.history) kill -KILL $PPID ;; esac; false' >"$T/killed" 2>&1
like "$(<"$T/killed")" 'redo done.*signal 9' 'a restored server is killed late in its recovery'
ok '... and pg_ctl starts it again' pg_start "$data" "$port"
ok '... with the right rows' wait_for 60 has_row
pg_stop "$data" immediate
done_testing
