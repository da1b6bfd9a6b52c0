# shellcheck shell=bash disable=SC2034,SC2154
# For the tests of undo: a server whose database `spared` gets all work but the mistakes.
need_postgres
need jq
V=$T/v m=$T/m port=$(free_port)
export PAGEFS_VOLUME=$V PGDATABASE=postgres

q() { sql "$port" "$@"; }
both() { q "$1" && q "$1" -d spared || bail "$1"; }
mistake() { q checkpoint && xid=$(q "begin; select txid_current(); $1; commit") || bail "$1"; }
undo() { pagefs undo "$xid" --apply "$@"; }
as_if_spared() { is "$(q "$2")" "$(q "$2" -d spared)" "$1"; }
# Run the command that the last refusal has recommended.
as_advised() { eval "$(grep -m1 '^    pagefs undo' <<<"$err" || echo false)"; }
# as_chosen REGEX: if none was recommended, take the first choice that matches.
as_chosen() {
    local command choice
    command=$(sed -n 's/^Add yours to: //p' <<<"$err")
    choice=$(grep '^  --' <<<"$err" | grep -m1 -e "$1" | sed -E 's/(: | or ).*//')
    [ "$command" ] && [ "$choice" ] && eval "$command $choice"
}
# as_answered OPTION…: answer the questions of the last refusal.
as_answered() { eval "$(sed -n 's/^Add yours to: //p' <<<"$err" | grep . || echo false) $*"; }
reasons='[.conflicts[] | .table[7:] + .row[:2] + ": " + .reason] | join("\n")'

# Four users with an order each. $user_key may replace their primary key.
shop() {
    q "drop table if exists users, orders, notes cascade;
        create table users (id serial ${user_key:-primary key}, name text, plan text,
            visits int default 0);
        create table orders (id int primary key,
            buyer int references users (id) on delete cascade);
        insert into users (name, plan) select 'u' || i, 'p' from generate_series(1, 4) i;
        insert into orders select id, id from users"
}
buyers() {
    q "select string_agg(o.id || ':' || name, ' ' order by o.id)
        from orders o join users u on u.id = buyer"
}

is_asleep() { test "$(q "select 1 from pg_stat_activity where wait_event = 'PgSleep'")"; }
# begin_client FIRST CONDITION LAST: a transaction that waits between two statements.
begin_client() {
    spawn q "do \$\$ begin $1; while not $2 loop perform pg_sleep(0.02); end loop; $3; end \$\$"
    client=$!
    wait_for 60 is_asleep || bail 'no client'
}
undo_waits="exists (select from pg_locks where not granted and locktype <> 'extend')"

mkvol "$V" && mount_vol "$V" "$m" -o branch=main &&
    pg_init "$m/pg" -N --wal-segsize=1 "${initdb_options[@]}" &&
    pg_start "$m/pg" "$port" fsync=off autovacuum=off client_min_messages=warning &&
    q 'create database spared' || bail 'no server'
