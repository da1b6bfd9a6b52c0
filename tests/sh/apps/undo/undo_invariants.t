#!/bin/bash
# tier: full
# Which invariants undo finds in which history, on a plain server.
. "$(dirname "$0")/../../lib.sh"
need_postgres
port=$(free_port)
pg_init "$T/pg" -N && pg_start "$T/pg" "$port" fsync=off client_min_messages=warning ||
    bail 'no server'
cat "$top"/apps/undo/{data_model,plan/plan_{names,formulas},invariants_*}.sql >"$T/sql"

# finds INVARIANTS NAME COLUMN VALUE: topic i has i - 1 posts, from which VALUE computes its COLUMN.
# $earlier, $before, $mistake and $later change those states, and $schema all.
finds() {
    local test='select pg_temp.invariant_test(pg_temp.invariant_open(), '
    local record="as r \\gset"$'\n'"call pg_temp.invariant_record(:'r');"
    is "$(sql "$port" '' -f "$T/sql" -f - <<SQL
begin;
create table topics (id int primary key, $3 int8);
create table ${table:=posts} (id serial primary key, topic_id int references topics, number int,
    size int, state text, deleted_at date, unique (topic_id, number));
insert into topics select generate_series(${first:-1}, ${topics:-12});
insert into $table (topic_id, number, size, state, deleted_at)
    select id, n, n * id % 7 + 2, 's' || n % 2, case when n % 3 = 0 then now() end
    from topics, generate_series(1, id - 1) n;
update topics t set $3 = (select $4 from $table where topic_id = t.id limit 1);
${schema-};
select pg_temp.invariant_propose('before', '[]',
    jsonb_object_agg(t::oid, '{"updated": 1}'::jsonb), '{}', 1790000000) as p
from unnest('{topics,$table}'::regclass[]) t \\gset
call pg_temp.invariant_add(:'p');
savepoint s; ${earlier-}; $test 1) as first \\gset
rollback to s; ${before-}; $test 3) $record
call pg_temp.invariant_record(:'first');
${mistake-}; $test 4) $record
${later-}; $test 5) $record
select coalesce(string_agg(concat_ws(' ', grade, kind, source,
    substring(evidence from 'where [^;]*')), '; ' order by kind), 'none')
from jsonb_populate_recordset(null::pg_temp.undo_invariant, pg_temp.invariant_conclude());
SQL
    )" "$1" "$2"
}
counts() { finds "$1" "$2" posts_count 'count(*)'; }

counts 'strong count' 'count'
mistake='delete from posts' counts 'strong count' '... which the mistake has broken'
mistake='delete from posts' later='update topics set posts_count = posts_count + 9' \
    counts none '... and later work, too, in the same rows'
later='delete from posts' counts none '... or later work'
later='delete from posts where id = 1' counts 'likely count' '... in one row'
before='delete from posts where id = 1' counts 'likely count' '... or which had drifted before'
before='delete from posts where id < 5' counts none '... in many rows'
before='delete from posts where id = 1' mistake='update topics set posts_count = 0 where id = 2' \
    counts 'likely count' '... only in the middle of a request'
finds "strong count where deleted_at IS NULL and state = 's1'" '... with conditions' \
    num_posts "count(*) filter (where deleted_at is null and state = 's1')"
finds 'strong sum size' 'sum' total 'sum(size)'
finds 'strong sum size' '... which is named as a price' price 'sum(size)'
earlier='update topics set total = 1' finds none '... but not earlier' total 'sum(size)'
topics=3 finds none '... of few rows, without a name' x 'sum(size)'
polymorphic="alter table posts drop constraint posts_topic_id_fkey, drop number,
        add objecttype text default 'App::Topic';
    alter table posts rename topic_id to objectid;
    insert into posts (objecttype, objectid, size) values ('App::User', 5, 9)"
of_topics="where objecttype = 'App::Topic'"
schema=$polymorphic finds "strong polymorphic $of_topics; strong sum size $of_topics" \
    '... of polymorphic children' worked 'sum(size)'
finds 'strong max number; strong rising' 'max, which is named as one' last_number 'count(*)'
mistake='delete from posts where number > 1' later='update topics set last_number = 99 where id>2' \
    finds 'strong rising' '... unless later work has gone beyond it' last_number 'count(*)'
finds 'likely count; strong max number' '... or both must hold' x 'count(*)'
finds 'strong rising' 'rising' lock_version 5
earlier='update topics set lock_version = 9' finds none '... unless it once fell' lock_version 5
finds none '... or is a quota' max_seats 5
finds 'strong time' 'time' updated_unix 1700000000
finds 'strong time' "... without a name, if it is the mistake's" x 1790000000
finds none '... and not otherwise' x 1700000000
first=2 table=topic_parts finds 'likely children' 'children' x 0
first=2 finds none '... of few parents, without a name' x 0
pg_stop "$T/pg" immediate
done_testing
