#!/bin/bash
# tier: full
# postgres: each version
# On a logical follower, one table's trouble is that table's, and an undo is whole or refused.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 1GB' 'autovacuum = off' \
    'max_prepared_transactions = 1' 'log_replication_commands = on' "log_statement = 'all'" \
    "log_line_prefix = '%u '"
url=postgresql://app:$secret@127.0.0.1:$port/postgres
sql "$port" "grant create on schema public to app;
    create role admin login superuser password '$secret'"
as_app "create table item_tags (item int not null references item on delete cascade,
                                tag int not null, weight int, unique (item, tag));
    insert into item_tags select id, 1, 1 from item;
    create table staging (id serial, n int default 0); create table \"Odd (.*\"\"\" (n int);
    create table ite (n int); create table items (n int);
    create function is_short(text) returns bool immutable language plpgsql as
        'begin return length(trimmed(\$1)) < 5; end';
    create function trimmed(text) returns text immutable language sql as 'select btrim(\$1)';
    create table coupon (code text primary key check (is_short(code)),
                         expires timestamptz check (expires > clock_timestamp()));
    insert into coupon values ('old', clock_timestamp() + '0.5 s')"
wait_for 10 answers "$port" 'select expires < now() from coupon' t

# logged REGEX: how many of the follower's statements have matched since the last `forget_log`.
forget_log() { log_lines=$(wc -l <"$PGLOGS/$port.log"); }
logged() { tail -n "+$((log_lines + 1))" "$PGLOGS/$port.log" | grep -cE "^app .*$1" || true; }
copies() { logged "copy \(select .* from only public.$1\)"; }
has_gap() { grep -q "$1" "$m/data/pagefs.gaps"; }

ok 'rows that fail their checks are copied' follow --logical "$url" || bail 'no follower'
ok '... and so are the checks' equals_source
forget_log
as_app "insert into coupon values ('new', 'infinity'); update item_tags set weight = 2"
ok "a check's function finds another by the search path" equals_source
is "$(copies coupon)" 0 '... without a copy'
is "$(copies item_tags)" 0 'a table is followed by its unique index'

# ---- undo ----------------------------------------------------------------------------------------

undo() { pagefs undo "$xid" --apply --on "${url/app/admin}" "$@"; }
rows='select (select count(*) from item), count(*), sum(weight) from item_tags'
xid=$(pagefs pg log -H -t item_tags | cut -f2)
ok '... and its updates are taken back' undo
as_app 'delete from item where id > 5' && xid=$(last_xid delete)
ok "its deletes need a copy, since Postgres doesn't say which rows" equals_source
is "$(copies item_tags), $(logged 'LOCK TABLE')" '1, 0' '... but no pg_dump'
says 'item.*has skipped public.item_tags -5' '... and pg log says so' pagefs pg log -k delete
fails 1 'lacks its changes in public.item_tags; --table' "half a transaction isn't taken back" undo
fails 1 'lacks its changes in public.item_tags' '... nor printed' pagefs undo "$xid"
fails 1 'lacks its changes in public.item_tags' '... nor that table by itself' undo -t item_tags
is "$(sql "$port" "$rows")" '5|5|5' '... and production stays as it is'
fails 1 '5 would have none' '... and one half would leave items without tags' undo -t item
tells 0 'public.item_tags, which stay' '... unless the user accepts that' \
    undo -t item --ignore children:public.item_tags.item

began=$(now)
as_app 'delete from item_tags where item = 1' && as_app 'update item set stock = 3' && catches_up
fails 1 'lacks its changes' 'a span of time includes a transaction that was skipped whole' \
    pagefs undo --since "$began" --touching item_tags --kind delete --dry-run
ok '... which is no obstacle for the others' \
    pagefs undo --since "$began" --kind update --dry-run

as_app 'alter table item_tags replica identity using index item_tags_item_tag_key'
equals_source && as_app 'delete from item where id > 3' && xid=$(last_xid delete)
ok 'with a replica identity, the cascade is taken back' undo
is "$(sql "$port" "$rows")" '10|4|4' '... in both tables'

# ---- locks ---------------------------------------------------------------------------------------

equals_source && forget_log
as_app 'create index on item (price)'
ok 'a migration arrives' equals_source
is "$(logged 'LOCK TABLE public.item '), $(logged 'LOCK TABLE .*(account|Odd|ite |items)')" '1, 0' \
    '... with a lock on its table only'

kill -STOP "$(agent)"
as_app 'alter table staging add note text; create view staged as table staging;
    alter table item add note text'
as_app "begin; truncate staging restart identity; prepare transaction 'load'"
as_app "update item set note = 'n'" && kill -CONT "$(agent)"
ok "a table that stays locked doesn't hold up the others" catches_up
is "$(in_follower 'select count(note) from item')" 10 '... nor their migrations'
ok '... and is named' wait_for 60 has_gap 'public.staging.*keeps locking'
ok '... and so is its sequence' wait_for 60 has_gap 'public.staging_id_seq.*locked'
as_app "commit prepared 'load'" && as_app "comment on table item is 'unlocked'"
ok '... until the lock is gone' equals_source

log_lines=0
is "$(logged 'starting logical decoding')" 2 \
    'all that took one stream, after that of the first copy'

quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
pg_stop "$prod"
done_testing
