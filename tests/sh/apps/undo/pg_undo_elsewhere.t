#!/bin/bash
# tier: full
# --on reaches the server of a served volume from a machine that hasn't mounted it, as with a pod.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_postgres
need pagefs-safekeeper pagefs-pageserver

m=$T/m port=$(free_port) twin=$(free_port)
served_plain_up && elsewhere m branch=main && pg_init "$m/data" -N --wal-segsize=1 &&
    pg_start "$m/data" "$port" || bail 'no server'
export PAGEFS_VOLUME=pagefs://$ps_address
on() { echo "host=$PGSOCKETS port=$1 user=app dbname=postgres"; }
undo() { without_mounts pagefs undo "$xid" --apply "$@"; }
recover() { without_mounts pagefs pg recover "main@before-xid:$xid" -t orders --as earlier "$@"; }
count() { sql "$1" "select count(*) from ${2-orders}"; }

sql "$port" 'create role app login; grant create on schema public to app; set role app;
    create table orders (id int primary key); insert into orders select generate_series(1, 50)'
xid=$(sql "$port" 'delete from orders where id <= 10; select txid_current()')

# A twin has the same identifier. Its next commit has the same XID as the original's, and usually
# the same LSN.
pg_stop "$m/data" && cp -a "$m/data" "$T/twin" && pg_start "$m/data" "$port" &&
    pg_start "$T/twin" "$twin" || bail 'no twin'
quietly sql "$port" 'select txid_current()' && sql "$port" checkpoint

fails 1 'with --on postgresql' 'without --on, an undo asks for it' undo
fails 1 "isn't the server that runs on main" 'a twin is refused' undo --on "$(on "$twin")"
fails 1 "isn't the server that runs on main" '... by pg recover, too' recover --on "$(on "$twin")"
is "$(count "$twin") $(count "$port")" '40 40' '... and nothing has changed'

ok "an undo on the branch's own server, as the table's owner" undo --on "$(on "$port")"
is "$(count "$port")" 50 '... brings the rows back'
ok 'pg recover reaches it, too' recover --on "$(on "$port")"
is "$(count "$port" earlier)" 50 '... with the earlier rows'

sql "$port" 'alter table orders owner to postgres'
xid=$(sql "$port" 'delete from orders; select txid_current()')
fails 1 'lacks a right.*GRANT TEMP' 'a missing right' undo --on "$(on "$port") dbname=template1"
sql "$port" "${err##*database template1: }"
fails 1 'database postgres; name that in --on' 'another database' \
    undo --on "$(on "$port") dbname=template1"
fails 1 'name a role in --on.*superuser' "another role's table" undo --on "$(on "$port")"
says 'orders +50 ' '... and the advice works' undo --on "$(on "$port") user=postgres"

sql "$port" 'alter table orders owner to app; create table secrets (id int primary key);
    insert into secrets values (1)'
xid=$(sql "$port" 'delete from orders; select txid_current()')
sql "$port" 'delete from secrets' && sql "$port" 'insert into secrets values (1)'
tells 0 "can't check whether the keys of (public.)?secrets" \
    "a key was used again in a table that the role can't read" undo --on "$(on "$port")"
done_testing
