#!/bin/bash
# tier: full
# sanitizers: address
# undo on a schema that declares little: the model, the advice, and choosing transactions.
# data_model.t has what is learned from which rows.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

both "create table users (id serial primary key, login text);
    insert into users (login) select 'u' || i from generate_series(1, 30) i;
    create table issues (id serial primary key, status text default 'open', done int default 0);
    insert into issues (done) select 0 from generate_series(1, 4);
    create table entries (id serial primary key, issue_id int, who int, user_id int);
    insert into entries (issue_id, who, user_id) values (1, 1, 1), (2, 2, 2), (3, 7, 0), (99, 4, 3);
    create table notes (issue_id int primary key, body text)"

# ---- references ----------------------------------------------------------------------------------

mistake 'insert into issues default values'
q 'insert into entries (issue_id) values (5)'
says 'public.entries +issue_id +reference +public.issues +strong' 'the model is printed' \
    pagefs undo "$xid" --model
fails 1 '1 row of public.issues: a later row depends on it .*entries.issue_id' 'a new orphan' undo
ok '... unless the user knows better' pagefs undo "$xid" -n --unrelated entries.issue_id
q 'delete from entries where issue_id = 5; delete from issues where id = 5'

mistake 'update entries set issue_id = 1 where id <= 4'
q 'delete from issues where id = 2'
fails 1 '1 row of public.entries: its parent in public.issues is gone' \
    'a value that comes back has lost its parent' undo
ok '... it can be skipped' as_chosen skip
is "$(q 'select array_agg(issue_id order by id) from entries where id <= 4')" '{1,1,3,99}' \
    '... and an old orphan comes back'
says 'entries +issue_id' 'the model is printed after an undo, too' pagefs undo "$xid" --model

mistake 'delete from entries where id = 3'
q 'delete from users where id = 7'
fails 1 'its parent in public.users is gone .*entries.who' 'the user names a reference' \
    undo --reference entries.who=users
fails 1 'no table has that name' '... wrongly' undo --reference entries.who=nobody

q "create table lists (id serial primary key, list_id text unique);
    insert into lists (list_id) select 'list' || i from generate_series(1, 9) i;
    create table members as select list_id from lists, generate_series(1, 2)"
mistake "delete from members where list_id = 'list1'" && q 'delete from lists where id = 1'
fails 1 '2 rows of public.members: its parent in public.lists is gone' 'another unique key' undo
fails 1 'conflicts: 2' '... can be named, too' undo --reference members.list_id=lists

mistake 'insert into issues (id) values (7)'
q "insert into notes values (7, 'later')"
fails 1 'a later row depends on it .*notes.issue_id' 'a fitting name without old values' undo
quietly undo --unrelated notes.issue_id

# ---- identifiers ---------------------------------------------------------------------------------

mistake 'delete from entries where id = 1; delete from users where id in (1, 5)'
q "insert into users (login) values ('u1'), ('new')"
fails 1 'same login.*users has a conflict.*add --unrelated' \
    'a row was made again' undo
ok '... it can be skipped' as_chosen skip
is "$(q "select array_agg(id order by id) from users where login in ('u1', 'u5')")" '{5,31}' \
    '... and brings only the other back'

mistake 'delete from entries where id = 2'
q 'insert into entries (who, user_id) values (2, 2)'
fails 1 'a later row has the same who, user_id' 'the user names an identifier' \
    undo --unique entries.who,user_id

# ---- numbers -------------------------------------------------------------------------------------

both 'create table revisions (id serial primary key); insert into revisions values (1), (2), (3);
    create table pages (id int primary key, latest int, views int, price int, title text,
        hidden int default 0);
    insert into pages select id, id, 50, 100, id from revisions'
mistake "insert into revisions values (4), (5), (6);
    update pages set latest = id + 3, views = views - 10, price = 0, title = 'wrong',
        hidden = 1"
both "insert into revisions values (7);
    update pages set latest = 7, views = views + 1, price = 110, title = 'new', hidden = 0
    where id = 2"
fails 1 '^pagefs undo: nothing was changed.*No command is safe' 'a refusal has choices' undo
is "$(grep '^  --[ca]' <<<"$err")" '  --counter public.pages.price or --absolute public.pages.price
  --counter public.pages.views or --absolute public.pages.views' '... for each unproven number'
like "$err" "old '100', wrong '0', now '110'.    --counter writes '210', and --absolute '110'" \
    '... and shows what they would write'
fails 1 'Add yours to: pagefs undo ' '... in the documented spelling' pagefs pg undo "$xid" -n
run undo --json
is "$(jq -r '[.columns[] | "\(.column):\(.rule)"] | join(" ")' <<<"$out")" \
    'hidden:flag latest:rising price:unproven title:null views:unproven' '... as JSON does'
run undo
advice=$err

mistake_xid=$xid
mistake "update users set login = repeat('x', 200) || id" && q "update users set login = id"
script -qec "stty cols 80; pagefs undo $xid -n" /dev/null >"$T/screen" </dev/null
is "$(grep -c '^Conflict: .\{1,70\}$' "$T/screen") $(grep -c 'changed again' "$T/screen")" '3 1' \
    'a terminal gets the first conflicts, clipped'
err=$advice xid=$mistake_xid
ok 'the answers about numbers work' as_answered --absolute pages.price --counter pages.views
as_if_spared '... and is right' 'select * from pages order by id'

# ---- transactions by what they did ---------------------------------------------------------------

both 'truncate issues, notes; insert into issues (id) select generate_series(1, 4)'
close() { mistake "savepoint s; update issues set status = 'closed' where id = $1; release s;
    insert into notes values ($1, 'stale')"; }
both "update issues set status = 'closed' where id = 4"
close 1 && first=$xid
both "update issues set done = 50 where id in (3, 4); insert into notes values (3, 'half')"
both 'insert into issues (id) values (5); update issues set done = 1 where id = 5'
close 2
making() { pagefs undo --since "before-xid:$first" -d postgres --touching issues --making "$@"; }
json .transactions 1 'a condition sees the old row' making 'done > old.done + 9' -j
fails 1 'none of 4 transactions' '... and may hold for none' making "status = 'lost'"
fails 1 '--making.*"state" does not exist' '... or be wrong' making 'state = 1'
fails 1 '--making chooses' '--where points to it' \
    pagefs undo --since "before-xid:$first" --touching issues --where "status = 'closed'"
says 'and 1 more' 'the transactions that closed an issue' making "status = 'closed'" --apply
as_if_spared '... are taken back' 'select * from issues order by id'
as_if_spared '... whole' 'table notes'

close 1 && first=$xid && q 'vacuum full issues' && close 2
fails 1 'issues was rewritten' 'a rewrite would hide the later ones' making "status = 'closed'" -n

q 'create table parts (id int, v int) partition by list (id);
    create table one partition of parts for values in (1); create table two (like parts)'
mistake 'insert into parts values (1, 0)' && first=$xid
q 'alter table parts attach partition two for values in (2)'
mistake 'insert into parts values (2, 0)'
fails 1 'a partition of parts may have been created' '... and so would a new partition' \
    pagefs undo --since "before-xid:$first" -d postgres --touching parts --making 'v = 0' -n
done_testing
