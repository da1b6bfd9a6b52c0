#!/bin/bash
# tier: full
# undo asks about each value that mentions a key which has belonged to two rows.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

asked() { grep -oE '\w+ may refer to' <<<"$err" | cut -d' ' -f1 | sort | xargs; }
fresh() {
    shop && q 'create table notes (id serial primary key, list int[], doc jsonb, gid text,
        amount numeric, other text, day date)'
}
note="insert into notes values (3, '{9,3}', '{\"by\": 3}', 'app/User/3', 3.0, '33', now())"
newcomer="insert into users values (3, 'new')"

fresh && mistake 'delete from users where id = 3' && q "$newcomer"
begin_client 'lock users in row exclusive mode' "$undo_waits" "$note"
fails 1 'notes.list may refer.*correct it yourself' 'references are written after the rehearsal' \
    undo --on-conflict renumber --side-table aside
is "$(asked)" 'amount doc gid id list' '... in columns of any type'
tells 0 "newer rows can't be found" '... the user knows better, and is warned' \
    as_chosen unrelated
is "$(q "select name from aside, users u where u.id::text = data->>'new'")" new \
    '... and the side table has the key to correct them with'

fresh && q "$note" && mistake 'update notes set list = null, other = null'
q "delete from users where id = 3; $newcomer"
fails 1 unrelated 'a mistake has only updated the reference' undo
is "$(asked)" list '... and only what comes back counts'

q 'update notes set amount = 4'
run undo
is "$(asked)" list '... also in a row that was written again'
ok '... and one column can be named' undo --unrelated notes.list

fresh && q 'insert into notes values (3)' && mistake 'delete from notes'
q "delete from users where id = 3; $newcomer"
tells 0 'notes.id is taken for no reference' "a table's own key only gets a note" undo

fresh && q 'insert into notes values (8)'
mistake "delete from users where id = 3; update notes set other = 'wrong'"
q "$newcomer; update notes set list = '{3}'"
fails 1 'notes.list has' 'a later reference is in a row that is repaired' \
    undo --on-conflict renumber

fresh && q 'create table signal (); alter table notes set unlogged'
begin_client 'perform txid_current()' 'exists (table signal)' "$newcomer; $note"
mistake 'delete from users where id = 3' && q 'insert into signal default values' && wait "$client"
fails 1 'notes.list may refer' 'an older transaction has put one in an unlogged table' \
    undo --on-conflict renumber

fresh && q "create table hosts (ip inet primary key, v int); insert into hosts values ('10.0.0.7');
    insert into notes (doc, other) values ('[\"10.0.0.7\"]', '10.0.0.8')"
mistake 'delete from notes' && q "delete from hosts; insert into hosts values ('10.0.0.7', 2)"
run undo
is "$(asked)" doc 'a key has several words'

fresh && q "insert into users values (-5, 'old'); insert into notes (gid) values ('user:-5')"
mistake 'delete from notes' && q "delete from users where id = -5"
q "insert into users values (-5, 'new')" && run undo
is "$(asked)" gid '... or begins with punctuation'

fresh && q "create table large with (fillfactor = 10) as
    select repeat('x', 900) from generate_series(1, 9000); analyze large"
mistake 'delete from users where id = 3' && q "$newcomer"
tells 0 'these large tables: (public.)?large' "writers don't wait for the scan of a large table" \
    undo --on-conflict renumber
pg_stop "$m/pg" immediate
done_testing
