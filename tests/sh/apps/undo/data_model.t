#!/bin/bash
# tier: full
# What apps/undo/data_model.sql learns from rows, on a plain server.
. "$(dirname "$0")/../../lib.sh"
need_postgres
port=$(free_port)
pg_init "$T/pg" -N && pg_start "$T/pg" "$port" fsync=off client_min_messages=warning ||
    bail 'no server'
model=$(cat "$(dirname "$0")/../../../../apps/undo/data_model.sql")
q() { sql "$port" "$1"; }

# users is dense, and hosts has gaps. Both were touched; statuses and tags weren't.
q "create table users (id int primary key); insert into users select generate_series(1, 100);
    create table hosts (hostid int8 primary key);
    insert into hosts select generate_series(1000, 4000, 3);
    create table tokens (token uuid primary key);
    insert into tokens select md5(i::text)::uuid from generate_series(1, 50) i;
    create table order_statuses (id int primary key);
    insert into order_statuses values (1), (2), (3);
    create table \"Companies\" (id int primary key); insert into \"Companies\" values (1), (2)"
touched="'{t,users,hosts,tokens}'::regclass[]::oid[]"

# learns KIND FACTS NAME COLUMNS VALUES [LATER]: t has 60 rows, in which VALUES can use i. LATER
# runs between the two steps.
learns() {
    local facts
    q "drop table if exists t; create table t (id serial primary key, $4);
        insert into t select i, $5 from generate_series(1, 60) i"
    facts=$(q "$model;
        select pg_temp.model_learn(array['t'::regclass], $touched, array['t'::regclass])")
    is "$(q "$model; begin; ${6-}; select coalesce(string_agg(concat_ws(' ', f->>'columns',
            f->>'parent_name', f->>'grade'), '; ' order by f->>'columns'), 'none')
        from jsonb_array_elements(pg_temp.model_conclude(\$j\$$facts\$j\$, '[]')) f
        where f->>'kind' = '$1'; rollback" | tr -d '"[]')" "$2" "$3"
}
refers() { learns reference "$@"; }
identifies() { learns identifier "$@"; }
new_users='insert into users values (101), (102)'

refers 'user_id users strong' 'a name and its values agree' 'user_id int' 'i % 2 + 1'
refers 'user_id users strong' '... and 0 means none' 'user_id int' 'i % 2'
refers 'companyId Companies strong' '... in a table that was not touched' '"companyId" int8' 1
refers 'status_id order_statuses strong' '... or has a longer name' 'status_id int' 'i % 3 + 1'
refers 'hostid hosts strong' '... or without an underscore' 'hostid int' 1000
refers 'rev_parent_id t strong' '... or in its own' 'rev_parent_id int' 'i / 2'
refers 'author_id users strong' "... or is a user's role" 'author_id int' 'i % 3 + 1'
refers 'user_id users weak' 'a name without values' 'user_id int' null
refers none 'a name against the values' 'user_id int' 'i + 500'
refers 'user_id users likely' 'a type is beside it' 'user_id int, user_type text' 'i, i % 2'
refers none 'a declared key is not learned' 'user_id int references users' i
refers 'a tokens strong' 'UUIDs need no name' 'a uuid' 'md5((i % 9 + 1)::text)::uuid'
refers 'a hosts strong' '... nor do numbers that avoid gaps' 'a int' '4000 - 3 * i'
refers none '... unlike these' 'a int' '4000 - i'
refers 'a users likely' 'any number is a key of a dense table' 'a int' 'i + 40'
refers 'a users strong' '... unless it follows new keys' 'a int' 'i + 40' \
    "$new_users; update t set a = 100 + id where id <= 2"
refers 'a users likely' '... more than once' 'a int' 'i + 40' \
    "$new_users; update t set a = 101 where id = 1"
refers 'a users likely' '... and never passes them' 'a int' 'i + 40' \
    "$new_users; update t set a = 100 + id where id <= 3"
q 'create domain id as int; create domain user_key as id; create schema other;
    create table other.users (id int primary key); insert into other.users table users'
refers 'user_id users strong' 'a nested domain, and a namesake of the parent in another schema' \
    'user_id user_key' i
q "alter table hosts add label text unique; update hosts set label = 'h' || hostid"
refers 'a hosts strong' 'a unique column is a key, too' 'a text' "'h' || 1000 + i % 9 * 3"
q 'alter table users add number serial unique'
refers 'user_id users strong' '... but a name means the primary key' 'user_id int' i
q 'alter table users drop number'
refers none 'small counts are no references' 'hours int' 'i % 8 + 1'

identifies 'login strong' 'texts that all differ' 'login text' "'u' || i"
identifies none '... but for one' 'login text' "'u' || i % 59"
identifies none '... or are declared to' 'login text unique' "'u' || i"
identifies 'login weak' '... in few rows' 'login text' "case when i < 9 then 'u' || i end"
identifies none 'amounts differ by chance' 'cents int' 'i * 7001'
identifies none '... and so do hashes' 'sum text' 'md5(i::text)'
identifies 'user_id strong' 'one row for each parent' 'user_id int' i
identifies 'hostid weak' '... of many' 'hostid int' '1000 + 3 * i'
identifies 'user_id, role strong' 'a pair' 'user_id int, role text' 'i % 10 + 1, i / 10'
identifies none '... that repeats' 'user_id int, role text' 'i % 10 + 1, i % 4'
identifies 'user_id, tag, role strong' 'a pair that needs a code' \
    'user_id int, tag text, role int' "i % 59 % 10 + 1, i % 59 / 10, i / 60 + 1"

q 'alter table users add size int; update users set size = id % 7'
learns copy 'size likely' "a parent's number" 'user_id int, size int' 'i, i % 7'
learns copy 'size likely' '... by a foreign key' 'a int references users, size int' 'i, i % 7'
learns copy none '... but for one row' 'user_id int, size int' 'i, i % 7 + i / 60'
q 'alter table hosts alter label type text collate "POSIX", add size int;
    update hosts set size = hostid % 7'
learns copy 'size likely' '... by a key with a collation' \
    'a text references hosts (label), size int' "'h' || 1000 + i * 3, (1000 + i * 3) % 7"

# describes FACTS NAME COLUMNS VALUES
describes() {
    q "drop table t; create table t ($3); insert into t select $4 from generate_series(1, 30) i"
    is "$(q "$model; call pg_temp.model_describe_columns('t'::regclass);
        select coalesce(string_agg(concat_ws(' ', kind, columns, grade), '; '), 'none')
        from model_facts")" "$1" "$2"
}
describes 'unix_time {closed_unix} strong' 'seconds, or 0' 'closed_unix int' 'i % 2 * 1790000000'
describes 'unix_time {seen_at} strong' '... milliseconds' 'seen_at int8' '1790000000000 + i'
describes 'unix_time {phone} weak' '... without a name' 'phone int8' '2125550100 + i'
for name in candidate_number exchange_account credited_account last_caller; do
    describes "unix_time {$name} weak" "... or as $name" "$name int8" '2125550100 + i'
done
describes none '... or with small values' 'time int8' 'i * 60000000'
describes 'lowercase {b,a} strong' 'a text in lower case' 'a text, b text' "'U' || i, 'u' || i"
describes none '... but for one row' 'a text, b text' "'U' || i, 'u' || i % 30"
describes 'lowercase {lower_a,a} strong' '... or by its name' 'a text, lower_a text' 'i, i'
done_testing
