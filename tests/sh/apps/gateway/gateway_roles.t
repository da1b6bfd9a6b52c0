#!/bin/bash
# tier: full
# postgres: each version
# With --role, a copy answers as production does: the same migrations and queries give the same
# results and the same dump. Tokens can be limited to roles. `db diff` shows what has changed.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop <<'SQL'
create role app login createdb password 'production';
create role web login;
create role "Report's b.i";
alter database shop owner to app;
alter schema public owner to app;
alter role app set timezone = 'Asia/Tokyo';
alter role app set statement_timeout = '1h';
alter role web in database shop set app.tenant = 1;
grant pg_read_server_files to app;
set role app;
alter default privileges grant select, insert on tables to web;
create table people (id int primary key, tenant text);
insert into people values (1, '1'), (2, '2');
alter table people enable row level security, force row level security;
create policy own on people using (tenant = current_setting('app.tenant', true));
create view report as select id from people;
create function logged() returns int security definer language sql as 'select 0';
reset role;
create schema geo;
create extension xml2 schema geo;
create view geo.everybody as select count(*) from people;
grant usage on schema geo to web;
grant select on geo.everybody to web;
SQL
gateway_start --volume "$T/shop" || bail 'no gateway'

# ---- the same as in production -------------------------------------------------------------------

app=$(pagefs db create pr --role app) && connect pr "$app" && client=$! &&
    web=$(pagefs db url pr --role web) && own=$(pagefs db url pr) || bail 'no database'
ok 'a second role disconnects nobody' has_field pr clients 1
disconnect pr "$client"

answers() { "$PGBIN/psql" -XAtw -f - "$1" 2>&1; }
# same ROLE REGEX: the statements on standard input have the same results and errors.
same() {
    local statements expected
    statements=$(cat)
    expected=$(answers "port=$port dbname=shop user=$1" <<<"$statements")
    like "$expected" "$2" "production, as $1"
    is "$(answers "${!1}" <<<"$statements")" "$expected" '... and the copy'
}
same app 'app.app.2020-01-02.1h.*must be owner' <<'SQL'
select user, session_user, '2020-01-01 20:00Z'::timestamptz::date,
    current_setting('statement_timeout');
create table tags (id int);
alter table people add note text;
create or replace view report as select id from people left join tags using (id);
create or replace function logged() returns int security definer language sql
    as 'insert into tags values (7) returning id';
create sequence numbers owned by people.id;
table people;
create table geo.roads ();
drop extension xml2;
set role web;
set session_replication_role = replica;
SQL
same web $'^1\n7\n7\n2\n.*row-level security.*permission denied' <<'SQL'
table report;
select logged();
table tags;
table geo.everybody;
insert into people values (3, '2');
delete from tags;
reset role;
discard all;
table people;
set role app;
SQL
# The database's own role stands in for postgres.
dump() { "$PGBIN/pg_dump" "$1" | sed -E '/^\\(un)?restrict/d; s/pagefs_[0-9a-f]{20}/postgres/'; }
expected=$(dump "port=$port dbname=shop")
like "$expected" 'public.tags OWNER TO app' "production's dump"
is "$(dump "$own")" "$expected" "... is the copy's"

changes=$(pagefs db diff pr)
like "$changes" $'@@ TABLE public.people @@\n CREATE[^-+]*\\+    note text\n \\);\n' 'db diff'
like "$changes" $'\n-    AS ..select 0.*\n\\+CREATE TABLE public.tags' '... has all objects'
is "$("$top/tools/web/static/pagefs-db.sh" diff pr) $(branches)" "$changes main pr" \
    '... is the same by sh and curl, and leaves nothing'

# ---- who gets which role -------------------------------------------------------------------------

user=$(field pr user)
fails 1 'permission denied|must be' "a role doesn't reach the machine" \
    at "$app" "copy tags from '$data/PG_VERSION'"
for other in password=production "user=$user" "user=$user.web" "user=$user.postgres"; do
    fails 2 'password authentication failed' "no login with $other" at "$app&$other" ''
done
for role in postgres pg_read_server_files "$user" nobody 'a" trust'; do
    fails 1 "can't have a URL|has no role|double quotes" "no URL for $role" \
        pagefs db url pr --role "$role"
done
not_ok '... and the server trusts nobody afterwards' grep -q trust "$T/run/$user.hba"
fails 1 'has no role' 'no database with a wrong role' pagefs db create typo --role ap
is "$(names)" pr '... is left'

token=$(pagefs token create tests --role web --rights list,connect,create,reset,protected,admin)
limited() { PAGEFS_TOKEN=$token pagefs "$@"; }
outputs "a token's role is its default" "$web" limited db create pr
fails 1 'only for these roles: web' '... and it gets no other' limited db url pr --role app
fails 1 'only for these roles: web' '... nor gives one' limited token create more --role app
json .roles web '... but passes its own on' limited token create more --json
fails 1 'act as any role' '... and has no masks' pagefs token create x --role web --rights mask

! pg_since 14 || sql "$port" "grant pg_read_all_data to \"Report's b.i\""
json .url "$web" "a reset keeps a role's URL" limited db reset pr --json
outputs '... also those of the others' app at "$app" 'select user'
outputs '... and there is no difference then' '' pagefs db diff pr
if pg_since 14; then
    report=$(pagefs db url pr --role "Report's b.i")
    at "$app" 'create table later as select 5'
    outputs 'a member of pg_read_all_data reads old and new tables' '7|5' \
        at "$report" 'select * from tags, later'
    fails 1 'permission denied' '... but no passwords' at "$report" 'table pg_authid'
fi
outputs "the database's own role has the owner's settings, but not its limits" 'Asia/Tokyo|0' \
    at "$own" "create table geo.roads ();
        select current_setting('timezone'), current_setting('statement_timeout')"
outputs 'db rotate' web at "$(pagefs db rotate pr --role web)" 'select user'
fails 2 'password authentication failed' '... voids the URLs of all roles' at "$app" ''

own=$(pagefs db url pr)
at "$own" 'create table events as select md5(n::text) from generate_series(1, 30000) n'
quietly pagefs db reset pr --to pr && at "$own" 'drop table events' &&
    quietly pagefs retention -V "$m" --time 0 && quietly pagefs gc -V "$m" || bail 'no reset'
fails 1 'was reset to is no longer kept.*pagefs pg diff' 'db diff refuses a collected state' \
    pagefs db diff pr
ok 'the gateway ends' gateway_stop
done_testing
