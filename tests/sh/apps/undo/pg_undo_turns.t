#!/bin/bash
# tier: full
# undo recommends --one-by-one only after all turns have passed a rehearsal.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

shop && mistake 'alter table users add w int; update users set visits = 50' && first=$xid
q 'update users set w = 1, visits = 55 where id = 1' && mistake 'alter table users drop plan'
before=$(q 'table users')
fails 1 'No command is safe.*--counter public.users.visits' 'the last turn has a question' \
    undo "$first"
is "$(q 'table users')" "$before" '... and the rehearsal has changed nothing'
run pagefs snapshot list
ok '... nor left a snapshot' test "${out/before-undo/}" = "$out"
fails 1 'Recommended.*--one-by-one' 'with the answer, all pass' undo "$first" --counter users.visits
ok '... and so does the command' as_advised
is "$(q 'select visits, plan from users where id = 1')" '5|p' '... which takes both back'

q 'create table extra (v int)' -d spared
PGDATABASE=spared mistake 'insert into extra values (1)' && first=$xid
mistake "update users set plan = 'x'"
fails 1 'ran in several databases' 'the mistakes are in two databases' undo "$first"
mistake "update users set plan = 'y'; create role stranger"
ok '... but roles belong to none' undo -n --table users

columns=$(echo c{1..20})
q "create table wide (id int primary key, ${columns// / text, } text); insert into wide values (1)"
mistake "update wide set ${columns// / = 1, } = 1" && q "update wide set ${columns// / = 2, } = 2"
fails 1 'With --json.*No command is safe' 'a long refusal goes to a file' undo
ok '... and fits 24 lines there, too' test "$(wc -l <<<"$err")" -le 24
like "$err" 'since  public.wide: 0 inserted, 1 updated' '... with the related work'
like "$out" 'c20: old' '... while standard output has all'
pg_stop "$m/pg" immediate
done_testing
