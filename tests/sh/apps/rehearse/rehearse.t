#!/bin/bash
# tier: full
# sanitizers: yes
# postgres: each version
# pagefs rehearse and db rehearse: the report, limits, production's writes, endings, and masks.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
export PATH=$PGBIN:$PATH PAGEFS_VOLUME=$m

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop autovacuum=off <<'SQL'
create table orders (id int primary key, note text, mail text);
insert into orders select n, case when n <= 700 then 'n' end, 'secret'
    from generate_series(1, 1000) n;
create table "<b>|x" as select generate_series(1, 5) n;
create table logs as select generate_series(1, 30) n;
select 'update orders set note = note where id = 1' from generate_series(1, 40) \gexec
SQL
psql=(psql -Xq -v ON_ERROR_STOP=1)
report() { jq -cr "$1" <<<"$out"; }
# With this policy, a rehearsal passes overwritten values, and so needs no baseline.
mkdir "$T/lenient" && printf '%s\n' '[rehearse]' 'overwritten = warning' >"$T/lenient/pagefs.conf"

prints 1 '"verdict": "exceeded"' 'a long lock exceeds the limit' \
    env -C "$T/lenient" pagefs rehearse --json --max-lock 2s --max-destroyed 1000 -- "${psql[@]}" \
    -c 'begin; alter table orders drop note; select pg_sleep(3); commit' \
    -c 'begin; drop table logs; rollback' -c 'create index on orders (mail)' \
    -c 'begin; savepoint s; truncate logs; rollback to s; delete from logs where n > 23; commit' \
    -c 'alter table orders alter id type bigint' -c 'truncate "<b>|x"' \
    -c 'update orders set mail = 1 where id < 4' -c 'update orders set mail = 2 where id < 9'
is "$(report '.findings[0] | [.severity, .table, .statement, .amount > 3e9]')" \
    '["error","public.orders",3,true]' '... comes first, and names the slow statement'
like "$(report '.findings[0].text')" 'against reads and writes .* it gets [0-9.]+ writes a ' \
    "... with production's writes"
is "$(report '.tables["public.orders"].production_writes')" 41 '... which are counted exactly'
is "$(report '[.findings[] | select(.kind == "destroyed").amount]')" '[700,7,5]' \
    'what is destroyed is counted, unless it was rolled back'
is "$(report '[.transactions[].outcome[:1]] | add')" crcccccc 'each transaction has its outcome'
is "$(report '.transactions[2] | [.growth_bytes > 0, .wal_bytes > 0, .locks[0].blocks]')" \
    '[true,true,"writes"]' 'an index takes space and WAL'
is "$(report '[.transactions[].statements[] | select(.tables[].rewritten).number]')" '[15]' \
    'one statement rewrites a table'
is "$(report '[.transactions[].statements[].tables[].updated // empty]')" '[3,8]' \
    'each statement has its own rows'
fields=$(sed -n '/^\.Ss Rehearsals/,/^\.Sh/p' "$top/man/pagefs.5" | tr -d '?' |
    tr ' ' '\n' | sort -u)
outputs 'pagefs(5) has all fields' '' comm -13 <(echo "$fields") \
    <(report '.tables |= [.[]] | [paths | .[-1] | strings] | unique[]' | sort)
outputs 'the original is as it was' 700 sql "$port" 'select count(note) from orders' -d shop

prints 2 '^### The migration failed.*SQLSTATE 22012.*1:\*\* alter table "\\<b\\>\\\|x" add' \
    'a failure is reported as far as it got, in Markdown' \
    pagefs rehearse --markdown --warm logs -- \
    "${psql[@]}" -c 'alter table "<b>|x" add a int' -c 'select 1 / 0' -c 'drop table logs'
like "$out" "x\" wasn't read first" '... and a table that is cold'

prints 1 'orders is truncated, with 1000 rows.*logs loses 30 rows' 'routines destroy data, too' \
    pagefs rehearse --max-destroyed 0 -- "${psql[@]}" -c "do 'begin truncate orders; end'" \
    -c "do 'begin delete from logs; commit; end'"
prints 2 "A transaction failed, though the command didn't" 'psql hides a failure' \
    pagefs rehearse -- psql -Xqc 'alter table orders alter note set not null' -c select
prints 0 'select [?] [.]{3}' 'a string whose end is in doubt hides the rest' \
    pagefs rehearse --json --hide-values -- "${psql[@]}" -c "select 'a\\', 'b'"
fails 125 'max-lock' 'db run has no limits' pagefs db run --max-lock 1s true

warm() {
    pagefs rehearse --set shared_buffers=32MB "$@" -- \
        psql -XAtc 'explain (analyze, buffers) select count(mail) from orders' 2>&1 |
        grep Buffers | sed -n 1p
}
unlike "$(warm)" 'read=|^$' 'a table is in memory before the migration begins'
like "$(warm --warm logs)" 'read=' '... unless --warm leaves it out'

sleeps="select from pg_stat_activity where wait_event = 'PgSleep'"
prints 2 'killed by signal 9.*unfinished.*Held ACCESS EXCLUSIVE on public.logs' 'a killed one' \
    pagefs rehearse -- bash -c "psql -Xc 'begin; lock logs; select pg_sleep(600)' &
        until psql -XAtc \"select exists ($sleeps)\" | grep -q t; do :; done; kill -9 \$! \$\$"
# shellcheck disable=SC2016 # for sh
prints 2 'sent no statement' "the copy isn't open to others, and silence doesn't pass" \
    pagefs rehearse -- sh -c '! PGPASSWORD=${PGPASSWORD%?}x psql -Xwc select'
mkfifo "$T/running"
spawn pagefs rehearse -- sh -c "psql -Xc 'drop table logs' && echo >$T/running && exec sleep 600"
read -r <"$T/running" && kill "$!"
wait "$!"
like "$? $(<"$T/spawn.$!.log")" '^2 .*killed by signal 15.*logs is dropped, with 30 rows' \
    'a signal to pagefs ends the command, and leaves a report'
outputs 'no copy is left' main branches

# ---- through a gateway ---------------------------------------------------------------------------

PAGEFS_LAZY_REDO=always gateway_start --volume "$T/shop" || bail 'no gateway'
was_lazy() { pagefs status -j | jq '.redo.summarized_bytes > 0'; }
quietly pagefs db rehearse -- psql -Xc select || bail 'no rehearsal'
outputs 'no rehearsal is recovered lazily' false was_lazy
! has_lazy_redo || { pagefs db run true && outputs '... as other databases are' true was_lazy; }
echo "update orders set mail = 'masked' || id" >"$T/mask.sql"
quietly pagefs db create masked --mask "$T/mask.sql" &&
    PAGEFS_TOKEN=$(pagefs token create ci --subtree masked) || bail 'no masked database'
prints 2 '"sqlstate": "22P02"' 'below a mask, with a token for that alone' \
    pagefs db rehearse --json -- "${psql[@]}" \
    -c "update orders set note = 'private' /* private */ where id <> 4711" \
    -c "do \$\$ begin perform 'private'; end \$\$" -c 'create index concurrently on orders (mail)' \
    -c "copy (select repeat('x', 1000) from orders) to stdout" -o /dev/null \
    -c 'alter table orders alter mail type int using mail::int'
unlike "$out" 'private|<> 4711|masked[0-9]|secret' '... the report has no value'
is "$(report '[.tables["public.orders"].production_writes,
    .transactions[0].statements[0].tables[0].updated,
    .transactions[2].locks[0].lock]')" '[41,1000,"SHARE UPDATE EXCLUSIVE"]' '... but all else'
is "$(report '[.findings[] | select(.rule == "overwritten") | .object, .amount]')" \
    '["public.orders.note",700]' '... also what is overwritten'
like "$(report .caveats)" 'The data is masked.*tried only as role' '... and how the copy differs'
unlike "$(report .caveats)" "weren't all checked" '... after all checks'
like "$(report .machine)" "^the gateway's machine" '... and says whose times these are'
unlike "$(gateway_call pg.traffic '{}')" 'orders|main|shop' "production's names stay hidden"
wal_read_at() { gateway_call pg.traffic '{}' | cut -d' ' -f2- | jq -e '.until_ns / 1e6 | floor'; }
first_ms=$(wal_read_at) && quietly gateway_call pg.traffic '{"fresh": true}' &&
    next_ms=$(wal_read_at) || bail 'no traffic'
ok "a token can't have the WAL read again within a minute" \
    test "$next_ms" = "$first_ms" -o $((next_ms - first_ms)) -ge 60000
mkdir "$T/project" && printf '%s\n' '[rehearse]' 'lock_timeout = 700ms' >"$T/project/pagefs.conf"
fails 0 '700ms' "a policy's lock_timeout reaches a gateway's copy" \
    env -C "$T/project" pagefs db rehearse -- psql -XAtc 'show lock_timeout'
outputs 'no database is left' masked names
confined=$PAGEFS_TOKEN
ok 'the gateway ends' gateway_stop

gateway_start --volume "$T/shop" --max-servers 1 --hide-traffic || bail 'no gateway'
prints 0 "weren't all checked.*--max-servers" 'with room for one server, there is still a report' \
    env -C "$T/lenient" timeout 100 pagefs db rehearse -- psql -Xc select
PAGEFS_TOKEN=$confined prints 0 "writes aren't known: .*limited to a subtree" \
    "--hide-traffic keeps production's writes from a confined token" \
    env -C "$T/lenient" timeout 100 pagefs db rehearse -- psql -Xc select
ok 'that gateway ends, too' gateway_stop
done_testing
