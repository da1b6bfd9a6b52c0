#!/bin/bash
# tier: full
# A logical follower starts on what a managed service offers, and never gets in production's way.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
libraries=$("$PGBIN/pg_config" --pkglibdir)
test -e "$libraries/pg_cron.so" || skip_all 'needs pg_cron'

production 'wal_level = logical' 'max_slot_wal_keep_size = 200MB' 'autovacuum = off' \
    "shared_preload_libraries = 'pg_cron'"
url=postgresql://app:$secret@127.0.0.1:$port/postgres
quietly sql "$port" "grant create on schema public to app; alter role app bypassrls;
    create extension pg_cron; grant usage on schema cron to app;
    grant select on all sequences in schema cron to app;
    select cron.schedule('0 0 30 2 *', 'select');
    create extension tcn; update pg_extension set extname = 'provided' where extname = 'tcn';
    create schema provider; create table provider.secrets (id int primary key)"
# On the follower, this table loads only once the gate is open.
quietly as_app "create function gate() returns bool language plpgsql as 'begin
        if current_user = ''app'' then return true; end if;
        while pg_stat_file(''$T/plain/open'', true) is null loop perform pg_sleep(0.1); end loop;
        return true; end';
    create domain slow as text check (public.gate()); create table big (id int primary key, t slow);
    insert into big select i, repeat('x', 1000) from generate_series(1, 10) i;
    select lo_from_bytea(7, 'large')"

options=(--logical "$url" -o "log=$T/mount.log")
fails 1 '--exclude-extension provided' "the provider's extension is named" follow "${options[@]}"
options+=(--exclude-extension provided)
fails 1 '--exclude-schema provider' '... and its schema' follow "${options[@]}"
options+=(--exclude-schema provider)
fails 1 'no_such' 'a first copy that fails' follow "${options[@]}" --set no_such=1

spawn follow "${options[@]}"
first=$!
wait_for 120 answers "$port" "select count(*) from pg_stat_activity where query ~ '^copy.*big'" 1 ||
    bail "$(<"$T/spawn.$first.log")"
ok '... can be repeated, and locks only the table that it reads' as_app 'begin; lock item nowait'
kill -STOP "$(pgrep -P "$first")"
ok '... and gives way to a migration, even if it stalls' \
    as_app "set lock_timeout = '100s'; alter table big add note text default 'n'"
kill -CONT "$(pgrep -P "$first")" && touch "$T/plain/open"
ok '... and then goes on' wait "$first" || bail "$(<"$T/spawn.$first.log")"
adopt "$(agent)"
sql "$port" 'insert into provider.secrets values (1)' && catches_up
tells 0 '^10\|1\|large\|0.*large objects \(copied once' "a copy has it all, and runs no jobs" \
    at main "select count(note), (select count(*) from cron.job), encode(lo_get(7), 'escape'),
        (select count(*) from pg_stat_activity where backend_type ~ 'cron'
         and current_setting('cron.launch_active_jobs') = 'on') from big"

set_source "log_statement = 'all'"
looks() { grep -c 'hashtextextended' "$PGLOGS/$port.log"; }
is_left_alone() {
    local before
    before=$(looks)
    for _ in 1 2 3; do wait_for 60 has_turned "$(date +%s%N)"; done
    test "$(looks)" = "$before"
}
ok "an idle source's catalogs aren't read" wait_for 60 is_left_alone

quietly pagefs follow --pause "$m"
ok 'while the follower is down, a table without its key takes updates' \
    as_app 'alter table item drop constraint item_pkey; update item set price = 0'
quietly follow
sql "$port" 'create table private (id int primary key)' && catches_up
wait_for 60 has_turned "$(date +%s%N)"
says 'may differ public.private \(the role may not' "a table that it can't read is named" \
    pagefs status
json .follower.gaps 1 '... and counted' pagefs status --json
sql "$port" 'insert into private values (1); grant select on private to app'
catches_up && wait_for 120 has_no_gaps
is "$(in_follower 'select sum(price), (table private) from item')" '0|1' '... until it may'

set_source 'max_slot_wal_keep_size = -1' && transfer
ok 'a slot that has lost its limit is still read' catches_up
quietly pagefs follow --pause "$m"
outputs '... and is dropped when that ends' '' traces
transfer && set_source "max_slot_wal_keep_size = '200MB'"
ok '... after which the follower catches up by itself' follow
catches_up
is "$(in_follower "$digest")" "$(sql "$port" "$digest")" '... with all rows'
fails 1 'missed that time' '... and refuses the times that it has missed' \
    has_arrived "${moments[-1]}"

rm "$T/plain/open"
spawn follow --resync
first=$!
wait_for 120 answers "$port" "select count(*) from pg_stat_activity where query ~ '^copy.*big'" 1
kill -TERM "$(pgrep -P "$first")"
wait "$first"
outputs 'a --resync that is interrupted leaves no slot' '' traces
touch "$T/plain/open"

# ---- without the plugin test_decoding ------------------------------------------------------------

mount --bind /dev/null "$libraries/test_decoding.so" || bail "can't hide the plugin"
fails 1 'UPDATE and DELETE on that table FAIL.*--ignore publication' \
    'a source without test_decoding needs consent' follow --resync
outputs '... and has got no publication' '' traces
tells 0 'UPDATE and DELETE on that table FAIL.*public.item \(copied once' \
    '... with which it is followed' follow --resync --ignore publication
jq 'del(.ignore)' "$m.follow/settings" >"$T/settings" && cat "$T/settings" >"$m.follow/settings"
ok 'a follower that has a publication from pagefs 0.8 needs none' follow --resync
transfer
as_app "create table late (id int primary key, t text); insert into late values (1, null);
    alter table item replica identity full" && catches_up && wait_for 120 has_no_gaps
as_app "update late set id = 2, t = 'x'; delete from item where id = 1; truncate big"
run follow --verify # large objects aren't compared
like "$code $out" '^4 .*equal: the schema' '... through migrations'
as_app 'create table unpublished (n int)' && as_app 'update late set id = 3' && catches_up
fails 1 'lacks its changes in .*--table' "... but can't know what else a transaction did" \
    pagefs undo "$(pagefs pg log -H -t late | tail -n1 | cut -f2)"
ok 'unfollow' pagefs unfollow "$m"
outputs '... leaves nothing on the source' '' traces
quietly pagefs umount "$m"
pg_stop "$prod"
done_testing
