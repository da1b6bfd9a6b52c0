#!/bin/bash
# tier: quick
# The gateway's databases: their life, their roles, their servers, and what a kill leaves of them.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

v=$T/shop
mkvol "$v" && mount_vol "$v" "$m" || bail 'no mount'
export space=$m/branches/main/space
install -d -o postgres "$space"
make_shop max_prepared_transactions=2 "archive_command='true secret'" <<'SQL'
\set space `echo "$space"`
create tablespace fast location :'space';
create role app_owner createrole replication;
create role rewinder;
create role boss superuser;
grant pg_execute_server_program, boss to app_owner;
grant execute on function pg_read_file(text) to rewinder;
grant select on pg_authid to rewinder;
alter role postgres set search_path = sales, public;
create schema sales;
create type sales.mood as enum ('good');
create domain sales.amount as int;
create table sales.orders (id serial primary key, note text, mood sales.mood);
create table sales.parts (id int generated always as identity, n int) partition by range (n);
create table sales.part partition of sales.parts for values from (0) to (9);
create view sales.notes as select note from sales.orders;
create statistics sales.pairs on id, note from sales.orders;
create table public."owner's" (n int);
alter table public."owner's" owner to app_owner;
create function public.whoami() returns name security definer language sql as 'select current_user';
create function public.watch() returns event_trigger language plpgsql as 'begin end';
create event trigger watch on ddl_command_end execute function public.watch();
insert into sales.orders (note) values ('first');
create role demoted superuser;
alter event trigger watch owner to demoted;
alter role demoted nosuperuser;
grant select (rolpassword) on pg_authid to rewinder;
create extension file_fdw;
create server files foreign data wrapper file_fdw;
create foreign table sales.log (line text) server files options (filename 'PG_VERSION');
create foreign data wrapper dummy;
create server billing foreign data wrapper dummy;
grant usage on foreign server billing to app_owner;
create user mapping for app_owner server billing options (password 'secret');
create function public.packaged() returns name security definer language sql as 'select user';
alter extension file_fdw add function public.packaged();
create aggregate sales.how_many(*) (sfunc = int8inc, stype = int8, initcond = 0);
alter default privileges in schema sales grant select on tables to rewinder;
select lo_from_bytea(4711, 'large');
begin; lock sales.orders in row exclusive mode; prepare transaction 'left over';
SQL
gateway_start --volume "$v" --max-servers 2 --wait 0 || bail 'no gateway'

# ---- a database and its role ---------------------------------------------------------------------

url=$(pagefs db create feature/login) || bail 'no database'
like "$url" '^postgresql://pagefs_[0-9a-f]{20}:[0-9a-f]{32}@[^/]*/shop\?' "the URL names the app's"
is "$(pagefs db create feature/login --from main)" "$url" 'a repeated create gives the same URL'
fails 1 'another source' '... but not from another source' \
    pagefs db create feature/login --from main@-1s
fails 1 'taken by a branch' "a branch's name is refused" pagefs db create main
fails 1 'nowhere' 'so is an unknown source' pagefs db create other --from nowhere
is "$(names) $(branches)" 'feature/login feature%2Flogin main' '... which leaves nothing'

ok "migrations work on what belongs to postgres, and to other roles" at "$url" "
    alter table orders add column paid bool; insert into orders (note) values ('mine');
    alter table parts add column x int; alter table part set (fillfactor = 90);
    alter sequence orders_id_seq restart 7; alter type mood rename to feeling;
    alter domain amount set not null; drop view notes; drop statistics pairs;
    alter table \"owner's\" add column m int; create table sales.new (); create table public.new ();
    create schema more; select lo_put(4711, 0, 'x'); alter table log add column x int;
    create extension citext; alter table public.new set tablespace fast;
    alter table orders enable row level security; create policy own on orders using (id > 0);
    grant usage on schema sales to rewinder;
    set role rewinder; table sales.new"
ok '... and it may create databases' at "$url" \
    "create database shadow template template0 encoding latin1 locale 'C'"
is "$(at "$url" 'select whoami() = user, packaged() = user, evtenabled from pg_event_trigger')" \
    't|t|D' "no function of the cluster's runs as a superuser"
is "$(at "$url" "set role app_owner; select umoptions, reset_val from pg_user_mappings, pg_settings
    where name = 'archive_command'; reset role; table log")" '|' "the original's secrets are gone"
for statement in 'set role postgres' 'set role boss' "copy orders from program 'true'" \
    "set role app_owner; grant pg_read_server_files to app_owner" 'table pg_authid' \
    "select pg_read_file('PG_VERSION')" "select lo_import('PG_VERSION')" \
    "set role app_owner; select pg_create_physical_replication_slot('s')" \
    'select rolpassword from pg_authid' 'alter event trigger watch enable' \
    "alter system set archive_command = 'true'" 'alter role current_user superuser'; do
    fails 1 'permission denied|must be|must have' "refused: $statement" at "$url" "$statement"
done
is "$(sql "$port" 'select count(*) from sales.orders' -d shop)" 1 'the original is as it was'

role=$(field feature/login user)
server=$(server_of feature/login)
is "$(stat -c '%U %a' "$T/run/$role") $(<"$T/run/$role.hba")" \
    "root 700 local all $role scram-sha-256" 'the socket is private, and asks for a password'
fails 2 'pg_hba.conf' '... nor does it admit other roles' \
    "$PGBIN/psql" -Xw -h "$T/run/$role" -p 5432 -U postgres -c ''
ok 'the server has its own network' \
    test "$(readlink "/proc/$server/ns/net")" != "$(readlink /proc/self/ns/net)"
is "$(readlink "/proc/$server/root$m/branches/main")" "$m/branches/feature%2Flogin" \
    "... and the original's paths lead to its own files"
is "$(cd "/proc/$server/root$T" && echo gateway/* run/*)" "gateway/* run/$role run/$role.hba" \
    "... and it sees nothing of the gateway but its socket"

# ---- a database of a database, and resets --------------------------------------------------------

# What the role leaves behind must neither run in the superuser's sessions, nor hold them up.
at "$url" "create function public.format(text, name) returns text language sql
    as 'select 1/0 || \$1';
    alter database shop set search_path = public, pg_catalog;
    alter database shop set role = rewinder;
    alter role current_user in database shop set role = none"
at "$url" "begin; alter role current_user password 'other'; prepare transaction 'lock'"
child=$(pagefs db create child --from feature/login)
like "$child" '/shop\?' "a child's URL names the same database, though there are two now"
is "$(at "$child" "alter table orders drop paid;
    select count(*), to_regrole('$role') from orders")" '2|' \
    "it has its parent's rows and tables, but not its role"
is "$(field child parent)" feature/login 'the list has its parent'
fails 1 'has children' 'a parent is not deleted' pagefs db delete feature/login
fails 1 'nowhere' 'a reset to no point fails' pagefs db reset feature/login --to nowhere
is "$(server_of feature/login)" "$server" '... and neither has disturbed its server'
ok 'a parent is reset' pagefs db reset feature/login
is "$(at "$url" 'select count(*) from orders') $(at "$child" 'select count(*) from orders')" '1 2' \
    '... under the same URL, and its child keeps its rows'

# ---- a URL that has leaked, and operations on branches -------------------------------------------

leaked=$child child=$(pagefs db rotate child)
fails 2 'password authentication failed' 'a URL can be made void' at "$leaked" ''
is "$(at "$child" 'select count(*) from orders') $(pagefs db url child)" "2 $child" \
    '... and the new one has the data'
quietly pagefs db stop child
for call in 'reset ,"discard":true' 'restore ,"to":"child@-1s"' 'delete '; do
    like "$(gateway_call "branch.${call% *}" "{\"name\": \"child\"${call#* }}")" \
        "^409 .*is a database's" "branch.${call% *} leaves a database alone"
done

# ---- the limit -----------------------------------------------------------------------------------

connect feature/login "$url" && first=$! && connect child "$child" && second=$!
fails 1 'runs 2 servers, its limit' 'no third server beside two with clients' pagefs db create third
is "$(names)" 'child feature/login' '... and no third database'
disconnect child "$second"
super=$(pagefs db create third --superuser)
is "$(field child state) $(at "$super" 'show is_superuser')" 'sleeping on' \
    'one without clients makes room; a superuser can be had'
if has_landlock; then
    fails 1 'ermission denied' "... who can't reach the original by way of /proc" \
        at "$super" "select pg_read_file('/proc/$(server_of main)/cwd/PG_VERSION')"
fi
connect third "$super" && second=$!
fails 2 'its limit' 'a client is told of the limit' at "$child" ''
disconnect third "$second"
ok '... and wakes its server when there is room' at "$child" ''
limited=$(pagefs token create limited)
PAGEFS_TOKEN=$limited fails 1 "right 'superuser'" 'a superuser takes a right' \
    pagefs db create fourth --superuser
PAGEFS_TOKEN=$limited fails 1 "right 'superuser'" '... and so does its URL' pagefs db url third
PAGEFS_TOKEN=$limited fails 1 "belongs to token" '... or a new one' pagefs db rotate third
PAGEFS_TOKEN=$limited fails 1 "right 'mask'" 'so does a mask' \
    pagefs db create fourth --mask - <<<'select'

# ---- what happens behind its back ----------------------------------------------------------------

server=$(server_of child)
kill -QUIT "$server" && wait_for 60 ended "$server"
ok 'a server that has died is started again' at "$child" ''
pagefs -V "$v" branch reset third --discard >/dev/null
third=$(pagefs -V "$v" branch list -j | jq '.branches[] | select(.name == "third").id')
fails 2 'the database is gone' 'nobody gets into a branch that was replaced' at "$super" ''
says 'no database' '... which is no database any more' pagefs db delete third
is "$(pagefs -V "$v" branch list -j | jq '.branches[] | select(.name == "third").id')" "$third" \
    '... and is left alone'
pagefs -V "$v" branch delete third >/dev/null

quietly pagefs db create feature/login --expires 1s
ok 'a database expires while a client is connected' wait_for 60 has_names child
end_process KILL "$first"
quietly pagefs db delete child
ok 'what a reset has kept goes with its last child' wait_for 60 has_branches main

# ---- kills ---------------------------------------------------------------------------------------

# From here on the configuration is elsewhere, as Debian has it.
sql "$port" 'drop database postgres' -d shop # each one costs time
pg_stop "$data" && gateway_stop || bail 'the original does not stop'
export PG_CLUSTER_CONF_ROOT=$T/etc
conf=$T/etc/$PGMAJOR/main
mkdir -p "$conf" && mv "$data/"{postgresql,pg_hba,pg_ident}.conf "$conf"
printf '%s\n' "data_directory = '$data'" "hba_file = '$conf/pg_hba.conf'" 'ssl = on' \
    "timezone = 'Asia/Tokyo'" >>"$conf/postgresql.conf"
gateway_start --volume "$v" || bail 'no gateway'
url=$(pagefs db create kept)
is "$(at "$url" 'show timezone')" Asia/Tokyo "a cluster of Debian's layout has its settings"
server=$(server_of kept)
for step in claimed branched started prepared; do
    gateway_stop KILL
    PAGEFS_FAILPOINT=db-$step gateway_start --volume "$v" || bail 'no gateway'
    gateway_call db.create '{"name": "killed"}' >/dev/null 2>&1
    wait_for 60 ended "$gateway_pid" || bail "not killed at $step"
    wait "$gateway_pid"
    gateway_start --volume "$v" || bail 'no gateway'
    is "$(pagefs db list -j | jq .servers) $(at "$(pagefs db create killed)" 'table notes')" \
        '1 first' "killed at db-$step: no server is left, and create can be repeated"
    test $step = prepared || quietly pagefs db delete killed
done 2> >(grep -v Killed >&2)
is "$(at "$url" 'table notes') $(server_of kept)" "first $server" 'a server outlives the gateway'

# killed_in STEP OPERATION NAME
killed_in() {
    gateway_stop KILL
    PAGEFS_FAILPOINT=db-$1 gateway_start --volume "$v" || bail 'no gateway'
    gateway_call "$2" "{\"name\": \"$3\"}" >/dev/null 2>&1
    wait_for 60 ended "$gateway_pid" || bail "not killed at $1"
    gateway_start --volume "$v" --idle 1s || bail 'no gateway'
} 2> >(grep -v Killed >&2)
killed_in deleted db.delete killed
is "$(names)" kept 'killed in a delete'
is_fresh() { test "$(at "$url" 'table notes' 2>&1) $(branches)" = 'first kept main'; }
for step in started swapped; do
    at "$url" "update orders set note = 'changed'"
    killed_in $step db.reset kept
    ok "killed at db-$step of a reset: the next gateway completes it" wait_for 120 is_fresh
done
ok 'an idle server sleeps' wait_for 60 has_field kept state sleeping
connect kept "$url" && server=$(server_of kept)
ok 'the gateway ends' gateway_stop
ok '... with its servers' ended "$server"
done_testing
