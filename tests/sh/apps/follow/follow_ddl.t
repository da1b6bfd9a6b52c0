#!/bin/bash
# tier: full
# postgres: each version
# long: yes
# A logical follower survives migrations: by comparing schemas, and with --event-trigger.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 200MB' 'autovacuum = off'
sql "$port" "grant create on schema public to app; create role reader;
    create role admin login superuser password '$secret'"
# both COMMAND…: for the follower that compares, and for the one with the trigger.
both() { use compares && "$@" && use replays && "$@"; }
use compares
ok 'it follows' follow --logical "postgresql://app:$secret@127.0.0.1:$port/postgres" || bail 'no'
fails 1 'may create event triggers' '--event-trigger needs more rights' follow --event-trigger
use replays
tells 0 'two event triggers' '... and says what it creates' \
    follow --logical --event-trigger "postgresql://admin:$secret@127.0.0.1:$port/postgres" ||
    bail "$err"

# Stopping the agents puts all of a paragraph into one window.
signal() { kill "-$1" "$(agent)"; }
migrate() {
    both signal STOP
    quietly as_app 'select' "${statements[@]}"
    both signal CONT
}
statements=()
while IFS= read -r line; do
    case $line in
    --*) title=${line#-- } ;;
    ?*) statements+=(-c "$line") ;;
    *)
        test ${#statements[@]} -gt 0 || continue
        migrate
        ok "$title" both equals_source || bail "in $m"
        statements=()
        ;;
    esac
done < <(cat "$(dirname "$0")/migrations.sql" && echo)

# The number of times that the source's table was copied.
set_source "log_statement = 'all'"
copies() { grep -c "copy (select .* from only public.$1)" "$PGLOGS/$port.log"; }
statements=(-c 'alter table saved add note text default 1' -c 'update saved set note = 2'
    -c 'create index on saved (note)' -c 'alter table saved drop v'
    -c 'create table fresh (id int primary key)' -c 'insert into fresh values (1)'
    -c "\\o $T/plain/between" -c 'select now()' -c 'insert into fresh values (2)')
before=$(now)
migrate && both equals_source
is "$(copies saved)" 0 'adding and dropping columns copies no rows'
is "$(copies fresh)" 1 '... nor does a new table, with the trigger'
between=$(date -u +%FT%T.%6NZ -d "$(head -n1 "$T/plain/between")")
is "$(at "main@$between" 'table fresh' 2>&1)" 1 '... where a time within the migration is exact'
use compares
fails 0 'may differ from production in public.fresh' '... and otherwise names the table' \
    at "main@$between" 'select'
is "$(at "main@$before" "select to_json(s) from saved s where id = 101" 2>&1)" \
    '{"id":101,"v":"a","m":"ok"}' 'a time just before it is exact'

gateway_start --volume "shop=$m" || bail 'no gateway'
tells 0 'may differ.*public.fresh' 'db create names it too' \
    pagefs db create past --from "main@$between"
gateway_stop

# The follower sees a row leave, but not yet the partition to which it goes.
on=postgresql://app:$secret@127.0.0.1:$port/postgres
as_app 'insert into whole values (11)' && catches_up
statements=(-c 'create table part3 partition of whole default' -c 'update whole set id = 30'
    -c 'insert into fresh values (3)' -c 'drop table fresh')
migrate && use compares && equals_source
last() { pagefs pg log -k "$1" -t "$2" --json | jq '[.transactions[].xid] | max'; }
fails 1 'lacks its changes in public.part3' "an undo doesn't duplicate it" \
    pagefs undo "$(last delete part2)" --apply --on "$on"
fails 1 "didn't have all rows of public.part3" '... not even for one partition' \
    pagefs undo "$(last delete part2)" -t part2 --apply --on "$on"
xid=$(last drop fresh)
fails 1 "DDL can't be taken back" '... nor take back DDL' pagefs undo "$xid" --apply --on "$on"
quietly pagefs pg recover "main@before-xid:$xid" -t fresh --as fresh --on "$on"
is "$(sql "$port" 'select count(*) from fresh')" 3 'a dropped table is recovered with its last rows'

use replays
name=$(jq -r .name "$m.follow/settings")
quietly as_app "select pg_logical_emit_message(true, '$name',
    '{\"sql\": \"delete from public.fresh\", \"role\": \"app\", \"path\": \"public\"}')"
sql "$port" "create role late login in role reader;
    alter role late set search_path = \"A b\", public;
    alter role app in database postgres set work_mem = '7MB'"
ok "a forged statement isn't replayed" both equals_source
of_roles='select setrole::regrole::text, setconfig from pg_db_role_setting order by 1'
is "$(in_follower "$of_roles")" "$(sql "$port" "$of_roles")" 'roles arrive, with their settings'
says 'equal: the schema' '--verify agrees' follow --verify

unfollow() { pagefs unfollow "$m" && pagefs umount "$m"; }
ok 'unfollow' both unfollow
outputs '... leaves nothing on the source' '' traces
pg_stop "$prod"
done_testing
