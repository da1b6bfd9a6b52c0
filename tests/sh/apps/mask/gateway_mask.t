#!/bin/bash
# tier: full
# postgres: each version
# A mask runs before anybody gets in, and nothing below it shows the data of before. The volume
# is a served one, and is mounted where the gateway would mount it: in a directory that its servers
# don't see.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"

m=$T/run/volumes/shop data=$T/run/volumes/shop/branches/main/data
served_plain_up && elsewhere run/volumes/shop || bail 'no served volume'
make_shop shared_preload_libraries=pg_stat_statements <<'SQL'
create extension pg_stat_statements;
create table people as select n, 'secret' as mail from generate_series(1, 9) n;
create table cards as table people;
create statistics pairs on n, mail from people;
create view indirect as table people;
create materialized view outer_view as table indirect;
create materialized view inner_view as table people;
create or replace view indirect as table inner_view;
analyze;
do $$ begin perform 'secret'; end $$;
\c postgres
create table notes as select 'secret' as note;
SQL
gateway_start --volume "$m" || bail 'no gateway'
echo "update people set mail = 'hidden'; delete from cards; do \$\$ begin perform 'secret';
    raise notice 'secret'; end \$\$" >"$T/good.sql"
echo 'select mail::int from people' >"$T/bad.sql"
echo "begin; update people set mail = 'hidden'" >"$T/open.sql"

# ---- what is left --------------------------------------------------------------------------------

fails 1 'BEGIN without a COMMIT' 'a script that does not commit has failed' \
    pagefs db create masked --mask "$T/open.sql"
is "$(field masked state)" failed '... which the list shows'
fails 1 'admits nobody' '... and there is no URL' pagefs db url masked
fails 1 'is not masked' '... nor a database from it' pagefs db create early --from masked
spawn pagefs db mask masked <(echo 'select pg_sleep(3600)')
wait_for 60 has_field masked state masking
says failed 'one that never ends can be stopped' pagefs db stop masked
ok 'the script can be corrected' pagefs db create masked --mask "$T/good.sql"
ok 'no file of statistics or log is left' test -z \
    "$(find "$m/branches/masked/data"/{pg_stat/*,pagefs-postgres.log} 2>/dev/null)"
token=$(pagefs token create ci --volume shop --subtree masked --rights all)
plain=$(pagefs token create plain --volume shop --subtree masked --state-dir "$T/gateway")
is "$(jq -sc '[.[].roots[].floor] | [length, (unique | length), min > 0]' \
    "$T"/gateway/tokens/*/token)" '[2,1,true]' 'tokens keep the floor, also if made locally'
as_ci() { PAGEFS_TOKEN=$token "$@"; }
url=$(as_ci pagefs db create pr) || bail 'no database below the mask'
is "$(at "$url" "select distinct mail from (table people union all table cards union all
    table inner_view union all table outer_view) a")" hidden 'tables and their views are masked'
is "$(at "$url" "select count(*) filter (where s ~ 'secret'), bool_or(s ~ 'hidden')
    from (select a::text from pg_stats a union all select a::text from pg_stats_ext a
    union all select query from pg_stat_statements where query !~ 'filter') a (s)")" '0|t' \
    'statistics are collected anew'
fails 1 'does not exist' 'other databases are empty' at "${url/\/shop\?//postgres?}" 'table notes'
is "$(field pr masked)" true 'the list says what is masked'
not_ok "the gateway's log has no data" grep -q secret "$gateway_log"

# ---- the past ------------------------------------------------------------------------------------

fork=$(pagefs -V "$m" branch list -j | jq -r '.branches[] | select(.name == "masked").fork')
outside="no branch or snapshot 'main' in the token's subtree|subtree has no state '[a-z]*@"
for point in main "masked@$fork" "pr@$fork" masked@-1h; do
    fails 1 "$outside" "no database from $point" as_ci pagefs db create past --from "$point"
    fails 1 "$outside" '... and no reset to it' as_ci pagefs db reset pr --to "$point"
done
fails 1 'is not masked' 'not even by mistake with all rights' \
    pagefs db create past --from "masked@$fork"
fails 1 'is not masked' '... or under a URL that is out' pagefs db reset pr --to main
fails 1 "can't have a superuser" 'no superuser below a mask' as_ci pagefs db create su --superuser
PAGEFS_TOKEN=$plain fails 1 "root of the token's" 'the root stays' pagefs db delete masked
is "$(names) $(at "$url" 'select distinct mail from people')" 'masked pr hidden' \
    'none of that has changed anything'

quietly pagefs db create open
first=$(pagefs token create open --subtree open)
fails 1 'script has failed' 'a first mask fails' pagefs db mask open "$T/bad.sql"
fails 1 'admits nobody' "... and the unmasked data doesn't go on serving" pagefs db url open
PAGEFS_TOKEN=$first fails 1 'subtree has no state' '... nor is anything branched from it' \
    pagefs db create late
like "$(PAGEFS_TOKEN=$first gateway_call branch.create '{"name": "late"}')" '^40' \
    '... by any operation'

# ---- resets --------------------------------------------------------------------------------------

fails 1 'invalid input syntax.*secret' 'the error reaches whoever has set the script' \
    pagefs db mask masked "$T/bad.sql"
like "$(as_ci field masked error)" 'keeps its earlier data: its mask has failed$' \
    '... and not the subtree'
outputs 'the last masked state goes on serving' hidden \
    as_ci pagefs db run -- "$PGBIN/psql" -XAtc 'select distinct mail from people'
ok 'earlier databases go on' at "$(as_ci pagefs db url pr)" ''

gateway_stop
PAGEFS_FAILPOINT=db-prepared gateway_start --volume "$m" || bail 'no gateway'
sql "$port" "insert into people values (10, 'secret')" -d shop
{
    gateway_call db.mask "$(jq -Rs '{name: "masked", script: .}' "$T/good.sql")" >/dev/null
    wait_for 60 ended "$gateway_pid" || bail 'not killed'
    gateway_start --volume "$m" || bail 'no gateway'
} 2>/dev/null
ok 'a mask that was interrupted is completed' wait_for 120 has_field masked state sleeping
ok 'the token follows it' as_ci pagefs db reset pr
is "$(at "$url" 'select count(*), min(mail), max(mail) from people')" '10|hidden|hidden' \
    '... to the new rows, masked'
fork=$(pagefs -V "$m" branch list -j | jq -r '.branches[] | select(.name == "masked").fork')
fails 1 'subtree has no state' '... but not to their past' \
    as_ci pagefs db create past --from "pr@$fork"
ok 'the gateway ends' gateway_stop

PAGEFS_FAILPOINT=db-branched gateway_start --volume "$m" || bail 'no gateway'
{
    gateway_call db.create "$(jq -Rs '{name: "cut", mask: .}' "$T/good.sql")" >/dev/null
    wait_for 60 ended "$gateway_pid" || bail 'not killed'
    gateway_start --volume "$m" || bail 'no gateway'
} 2>/dev/null
token=$(pagefs token create late --subtree cut) || bail 'no token'
like "$(PAGEFS_TOKEN=$token gateway_call branch.create '{"name": "early"}')" '^400 .*no state' \
    "a mask holds even if the gateway was killed before it knew the branch's id"
gateway_stop
done_testing
