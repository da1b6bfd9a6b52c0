#!/bin/bash
# tier: full
# undo tells a row from another one with its key.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

replace="delete from users where id = 1; insert into users values (1, 'new');
    update users set plan = 'x'"
later='insert into orders values (5, 1), (6, 2); update users set visits = 7 where id = 2'
everyone='1:u1 2:u2 3:u3 4:u4 5:new 6:u2'

shop && mistake 'delete from orders' && q "$replace"
q "delete from users where id = 3; insert into users values (3, 'u3', 'p')"
q "begin; delete from users where id = 4; insert into users values (4, 'never'); rollback"
fails 1 'conflicts: 1;' "other work has used a parent's key again" undo
ok '... and can be skipped' as_chosen skip
is "$(buyers)" '2:u2 3:u3 4:u4' '... parents that were updated or put back get their children'

shop && mistake "$replace" && q "$later"
fails 1 renumber 'a mistake has replaced one row and updated others, in batches' undo --batch 2
ok '... and the advice works' as_advised
is "$(buyers)" "$everyone" '... each row keeps its own children'

shop && mistake 'update users set visits = 5' && q 'update users set visits = visits + 1'
fails 1 'counter public.users.visits' 'keep asks about a number' \
    undo --on-conflict keep
ok '... and the user answers' as_chosen counter
is "$(q 'select sum(visits) from users')" 4 '... for a counter'

shop && mistake 'update users set visits = 5' && q 'update users set visits = 9 where id = 1'
run undo
err=${err//--counter/--absolute}
ok '... and so does the other choice' as_chosen absolute
is "$(q 'select sum(visits) from users')" 9 '... for a number that was set'

shop && mistake "$replace; alter table users drop plan" && q "$later"
fails 1 renumber 'a migration has replaced a row' undo
ok '... and the advice works' as_advised
is "$(buyers) $(q 'select plan, visits from users where id = 2')" "$everyone p|7" '... likewise'

shop && mistake "alter table users alter visits type bigint; $replace" && q "$later"
fails 1 'a rewrite hides which' 'a migration has also rewritten the table' undo
ok '... and the advice works' as_advised

shop && mistake "$replace" && q 'update users set visits = 7 where id = 4'
pagefs undo "$xid" --batch 1 2>/dev/null | sed '/^COMMIT AND CHAIN/q' >"$T/first"
quietly q '' -f "$T/first"
tells 0 'continues after 1 rows' 'batches go on with other options' undo --on-conflict merge
is "$(q "select count(*) from users where plan = 'p'")" 4 '... and leave no row out'

shop && mistake 'delete from orders' && q "$replace" && q 'alter table users alter visits type int8'
q "delete from users where id = 2; insert into users values (2, 'newer')"
fails 1 'conflicts: 2;' 'parents were replaced before a rewrite, and after it' undo
ok '... and merge accepts the new ones' undo --on-conflict merge

shop && mistake 'delete from orders where id = 1' && first=$xid
q "$replace; insert into orders values (5, 1)" && mistake 'delete from orders'
fails 1 one-by-one 'a parent was replaced between two mistakes' undo "$first"
fails 1 'on-conflict keep,skip' '... which only concerns the first' undo "$first" --one-by-one
is "$(buyers)" '2:u2 3:u3 4:u4 5:new' '... and not the second'

shop && mistake 'delete from users' && q "insert into users values (1, 'new')"
fails 1 'conflicts: 4;' "--table doesn't give children to a newer parent" undo --table orders

q 'create table notes (scribe int, stars int); insert into notes values (1, 1)'
fails 1 'notes.scribe has the value.*notes.stars has' 'any column may be a reference' \
    undo --on-conflict renumber
q "$(grep -o 'ALTER TABLE.*scribe.*' <<<"$err")"
ok '... until the user has said which' undo --on-conflict renumber --unrelated notes.stars
is "$(q 'select name, stars from notes join users on id = scribe')" 'new|1' '... and that follows'

q "create table tags (id text primary key, v int); insert into tags values ('a', 1)"
mistake "delete from tags; insert into tags values ('a', 2)"
q "create table posts (tag_id varchar); insert into posts values ('a')"
fails 1 'posts.tag_id has the value' "the same for a key that isn't a number" undo
pg_stop "$m/pg" immediate
done_testing
