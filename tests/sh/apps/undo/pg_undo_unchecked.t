#!/bin/bash
# tier: full
# No option, name or later migration makes undo leave a check out in silence.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/tracker.sh"

mistake "delete from issues where title = 'i2'" && q 'delete from comments where issue_id = 2'
for way in skip renumber; do
    fails 1 'without their rows in public.comments' "a cleanup is noticed with $way" \
        undo -n --on-conflict "keep,$way"
done
fails 1 'without their rows in public.comments' '... or with --batch' undo -n --batch 5
q 'alter table comments rename to remarks'
fails 1 'ignore renamed' '... and suspected if a table was renamed' undo -n
q 'alter table remarks rename to comments'

mistake "call comment_on('i1')" && app "comment_on('i1')"
q 'alter table comments rename issue_id to about'
fails 1 "can't be checked" 'a count is derived from a column that was renamed' \
    undo -n --on-conflict keep
q 'alter table comments rename about to issue_id'

mistake 'update issues set is_closed = true where id = 7' && app "set_closed('i12', true)"
q 'alter table projects rename num_closed_issues to done'
fails 1 "can't be checked" '... or the count itself' undo -n --on-conflict keep
q 'alter table projects rename to boards'
fails 1 'ignore count:public.projects' '... or its table' undo -n --on-conflict keep

q 'create table moves (id serial primary key, item_id int, change int, balance int);
    insert into moves (item_id, change, balance)
    select i % 2, i, sum(i) over (partition by i % 2 order by i) from generate_series(1, 12) i'
move() { echo "insert into moves (item_id, change, balance)
    select $1, $2, sum(change) + $2 from moves where item_id = $1"; }
mistake "$(move 1 5000)" && q "$(move 0 3)"
ok "another item's running balance has moved on" undo -n
q "$(move 1 3)"
fails 1 'ignore running:public.moves.balance' '... or the one that has the mistake' undo -n

q 'create table leads (id int primary key); create table call_logs (who int references leads)'
mistake 'insert into leads values (1)' && q 'insert into call_logs values (1)'
fails 1 'No command is safe.*discards the later work' 'people write logs, too' undo -n

q 'create table teams (id int primary key, active_users int); insert into teams values (1, 10)'
join='update teams set active_users = active_users + 1'
mistake "$join" && first=$xid && q "$join" && mistake "$join"
fails 1 'number public.teams.active_users' 'a count between two mistakes is no flag' \
    undo -n "$first" --on-conflict keep
pg_stop "$m/pg" immediate
done_testing
