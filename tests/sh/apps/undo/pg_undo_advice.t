#!/bin/bash
# tier: full
# The rules of docs/design/mistakes.md for later work, each by the command that a refusal prints.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

# advised REGEX NAME [ARGUMENT…]: the undo is refused, and its advice works.
advised() {
    fails 1 "$1" "$2" undo "${@:3}"
    ok '... and the advice works' as_advised
}
aside() { q "select string_agg(data->>'$1', ' ' order by data->>'$1') from undo_$xid"; }
fresh() {
    both "drop table if exists users, orders cascade;
        create table users (id serial primary key, email text unique, plan text, visits int);
        create table orders (id int generated always as identity primary key, what text,
            buyer int references users on delete cascade);
        insert into users (email, plan, visits)
            select 'm' || i, 'p', 2 from generate_series(1, 7) i;
        insert into orders (what, buyer) values ('old', 1)"
}
users='select id, email, plan, visits from users order by id'
buyers="select string_agg(what || ':' || email, ' ' order by what)
    from orders join users u on u.id = buyer"

# ---- a framework's reset, on the schema that initdb has made -------------------------------------

both 'create table t (id serial primary key); insert into t default values'
mistake 'drop schema public cascade' && first=$xid
mistake 'create schema public; create table t (id serial primary key)'
ok 'the schema public was dropped and made again' undo "$first"
as_if_spared '... and has its rows' 'table t'

# ---- columns -------------------------------------------------------------------------------------

fresh && mistake "update users set plan = 'wrong', visits = visits - 1"
both "update users set visits = visits + 1 where id = 1;
    update users set plan = 'chosen' where id in (2, 3);
    update users set plan = 'wrong' where id = 3;
    update users set plan = plan where id = 4; delete from users where id in (5, 6);
    insert into users values (6, 'm6', 'wrong', 1)"
fails 1 'users.plan, in 3 rows.*--counter public.users.visits' 'equal conflicts are grouped' undo
like "$out" "to its old value.*plan: old 'p', wrong 'wrong', now 'chosen'" '... and shown by column'
ok '... and the user answers' as_answered --counter users.visits
as_if_spared '... a counter adds up, and saves, corrections and deletes are told apart' "$users"

# ---- keys ----------------------------------------------------------------------------------------

fresh && mistake "delete from users; insert into users values (1, 'fixture');
    update users set plan = 'test'; select from setval('users_id_seq', 1)"
q "insert into users (email) values ('newcomer');
    insert into orders (what, buyer) values ('a', 1), ('b', 2)"
advised 'on-conflict renumber' 'keys were used again'
is "$(q "$buyers")" 'a:fixture b:newcomer old:m1' '... each row keeps its own children'
is "$(aside new)" '8 9' '... and the side table has the new keys'

fresh && mistake "delete from users; select from setval('users_id_seq', 1)"
tells 0 'users_id_seq is moved' 'a sequence that was set back' undo
as_if_spared '... goes on after the restored rows' "select nextval('users_id_seq')"

# ---- migrations ----------------------------------------------------------------------------------

fresh && both "alter table users alter plan set not null, alter email set default 'none'"
mistake 'alter table users drop plan' && first=$xid
both "update users set email = 'between' where id = 1; update users set id = 30 where id = 3;
    delete from users where id in (4, 5)"
q "insert into users values (5, 'new')" && q "insert into users values (5, 'new', '')" -d spared
mistake 'alter table users drop email' && second=$xid
both 'update users set visits = 8 where id in (1, 5)'
mistake 'delete from orders' && both 'update users set visits = 9 where id < 3'
fails 1 'nothing was changed.*--fill' 'two migrations with writes between them' \
    undo "$first" "$second"
says 'and 2 more' '... are taken back in one transaction' as_advised
as_if_spared '... and each column has its last values' "$users"

fresh && mistake 'alter table users drop plan; delete from users where id = 7' && first=$xid
both "update users set email = 'between' where id = 1; insert into users (email) values ('new');
    delete from users where id = 4"
mistake 'alter table users drop email' && both 'update users set visits = 9 where id < 3'
fails 1 'one by one' 'one of them has also written rows' \
    pagefs undo --apply -d postgres -k alter --since="before-xid:$first"
fails 1 "until '?main@xid:$first" '... advice in a later turn covers what is left' \
    pagefs undo --apply -d postgres -k alter --since="before-xid:$first" --one-by-one
ok '... and works' as_chosen keep
as_if_spared '... both columns are back' "$users"

for ddl in 'alter table users drop plan' 'drop table users cascade' 'truncate users cascade'; do
    fresh && mistake 'delete from users where id = 7' && first=$xid && mistake "$ddl"
    quietly undo && xid=$first
    ok "an earlier mistake is taken back after the undo of: $ddl" undo
    as_if_spared '... with its row' "$users"
done

fresh && mistake "delete from users; select from setval('users_id_seq', 1)" && first=$xid
q "insert into users (email) values ('newcomer'); insert into orders (what, buyer) values ('a', 2)"
mistake 'delete from orders'
fails 1 'renumber needs' 'a key was used again between two mistakes' \
    undo "$first" --on-conflict renumber
advised 'Recommended.*renumber --one-by-one' '... which are taken back one by one' "$first"
is "$(q "$buyers")" 'a:newcomer old:m1' '... so that each row gets its own children'

fresh && mistake 'create table extra (v text); alter table users add w text'
q "insert into extra values ('x'); update users set w = 'y' where id = 1"
advised 'would be dropped.*--side-table' 'later values in a new table and a new column'
is "$(aside v) $(aside w)" 'x y' '... are set aside'

fresh && q 'alter table users add at timestamptz default now()'
mistake 'alter table users drop at'
q "insert into users (email) values ('new'); update users set visits = 5 where id = 1"
advised 'computes its default' "a default that isn't constant"
is "$(q 'select count(at), max(visits) from users')" '8|5' '... is computed, and other work stays'

fresh && mistake "insert into users values (20, 'wrong'); update users set plan = 'wrong'"
both 'update users set visits = id'
fails 1 'No command is safe' 'an added row was edited' undo
ok '... and the user chooses overwrite' as_chosen overwrite
as_if_spared '... it goes, and edits of other rows stay' "$users"
is "$(aside visits)" 20 '... and it is set aside'

fresh && both "insert into orders (what, buyer) values ('other', 2)"
mistake 'delete from orders' && both 'delete from users where id = 1'
fails 1 'No command is safe' "a row's parent is gone" undo
ok '... and the user chooses skip' as_chosen skip
is "$(aside what)" old '... so it is set aside'

fresh && mistake "update users set plan = 'wrong'" && both 'update users set id = 70 where id = 7'
fails 1 'conflicts: 1' "keep doesn't take a row with a new key for deleted" undo --on-conflict keep
fails 1 'counter users.vists: that is no' 'a misspelled counter' undo --counter users.vists

both "create table parts (id int primary key, v int) partition by list (id);
    create table one partition of parts for values in (1);
    create table rest partition of parts default; insert into parts values (1, 1)"
mistake 'update parts set v = 0' && both 'update parts set id = 2'
fails 1 'conflicts: 1' '... nor one in another partition' undo --on-conflict keep

fresh && mistake "update users set plan = 'wrong'"
both 'update users set visits = 3 where id = 1; cluster users using users_pkey'
advised 'keep,merge' 'a rewrite has ended the history'
as_if_spared '... so values decide' "$users"

fresh && mistake 'delete from orders' && q 'truncate orders'
fails 1 'anyway with --on-conflict overwrite' 'a table was emptied since' undo
says 'orders +1 ' '... and gets its rows all the same' undo --on-conflict overwrite
fails 1 'already taken back' '... once' undo --on-conflict overwrite
quietly q "delete from orders; $(grep -o 'SELECT pg_repl.*' <<<"$err")"
says 'orders +1 ' '... or again, as advised' undo --on-conflict overwrite

fresh && mistake 'truncate users restart identity cascade'
q "create table notes (author_id int, order_id int); insert into notes values (1);
    insert into users (email) values ('newcomer'); insert into orders (what, buyer) values ('a', 1)"
fails 1 'notes.author_id has the value' "a reference without a foreign key isn't passed on" \
    undo --on-conflict renumber
advice=$(grep -o 'ALTER TABLE.*public.users.*' <<<"$err")
ok '... unless merge says that it means something else' undo -n --on-conflict renumber,merge
q "$advice" && ok '... once it is declared, it follows its row' undo --on-conflict renumber
is "$(q "$buyers") $(q 'select email from notes join users on id = author_id')" \
    'a:newcomer old:m1 newcomer' '... like the others'
pg_stop "$m/pg" immediate
done_testing
