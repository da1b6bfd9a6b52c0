#!/bin/bash
# tier: full
# However undo is run, it notices that a job has removed the children of a deleted row.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

both 'create table posts (id int primary key);
    create table likes (id serial primary key, post_id int);
    insert into posts select generate_series(1, 9);
    insert into likes (post_id) select i % 8 + 1 from generate_series(1, 24) i'
sweep='delete from likes where post_id not in (table posts)'
doubt=cleanup:public.likes.post_id
print_and_run() { pagefs undo "$xid" "$@" >"$T/sql" && q '' -f "$T/sql" >&2; }

mistake 'delete from posts where id = 2' && q "$sweep"
fails 1 "$doubt" 'with --table' undo --table posts
fails 1 "$doubt" 'with --where' undo --where 'id = 2'
fails 3 "$doubt" 'in printed SQL' print_and_run
fails 3 "$doubt" '... before its first batch' print_and_run --batch 1
fails 1 'deleted by.*--with' 'with --batch, the job is found' undo --batch 1
ok '... and taken back, too' as_chosen with
as_if_spared '... with its rows' 'select * from likes join posts p on p.id = post_id order by 1'

mistake "delete from posts where id = 3; $sweep" && q 'insert into likes (post_id) values (1)'
ok '--table may leave out the children that the mistake has deleted' undo -n --table posts
ok 'without a cleanup, printed SQL works' print_and_run

mistake 'delete from posts where id = 4' && first=$xid && q "$sweep"
mistake 'delete from posts where id = 9'
fails 1 "$doubt" 'between two mistakes' undo "$first" --table posts

mistake 'delete from posts where id = 5; create table extra ()' && q "$sweep"
fails 1 "$doubt" 'after a migration' undo
q 'alter table likes add foreign key (post_id) references posts'
mistake 'drop table posts cascade' && q 'delete from likes'
fails 1 "$doubt" 'while the foreign key was gone' undo

# lose_notes COLUMN CHANGE: the mistake deletes notes whose keys are in that column of topics, and
# also makes that change. Then more notes are added.
lose_notes() {
    both "drop table if exists notes, topics; create table notes (id int primary key);
        create table topics (id int primary key, title text, $1 int);
        insert into notes select generate_series(1, 6);
        insert into topics select i, 'old', i + 2 from generate_series(1, 3) i"
    mistake "delete from notes where id in (3, 4); $2"
    both 'insert into notes select generate_series(7, 20)'
}
# outgrows COLUMN CHANGE: the column then counts up to the keys of the newer notes.
outgrows() {
    local id
    lose_notes "$1" "$2"
    for id in 1 2 3 1 2 3 1 2 3 1 2 3; do
        both "update topics set $1 = $1 + 1 where id = $id"
    done
}
notes_and_topics='select count(*), array(select t from topics t order by id) from notes'
no_safe_command='No command is safe.*discards the later work'
outgrows views select
ok "a counter that grows with a table isn't cleaning up after it" undo
as_if_spared '... and keeps its counts' "$notes_and_topics"
outgrows n "update topics set title = 'new'"
ok "... also if its name doesn't tell" undo --on-conflict keep
as_if_spared '... and keeps its counts' "$notes_and_topics"
lose_notes n select && both 'update topics set n = n + 5 where id < 3'
fails 1 "$no_safe_command" 'if nothing tells, the user chooses' undo
ok '... to ignore the doubt' as_chosen ignore
as_if_spared '... which keeps the counts' "$notes_and_topics"

lose_notes total select && q 'update topics set total = total + 5 where id < 3'
fails 1 "$no_safe_command" 'a reference that is named like a sum can be declared' \
    undo --reference topics.total=notes
ok '... and its cleanup is taken back' as_chosen with
as_if_spared '... so that it refers to the old rows' "$notes_and_topics"

lose_notes note_id select
both 'update topics set note_id = 7 where id = 1'
both 'update topics set note_id = 8 where id = 1'
fails 1 "$no_safe_command" "a reference that keeps changing is somebody's work" undo

both "create table tags (name text primary key);
    create table shirts (id int primary key, size text);
    insert into tags values ('S'), ('M'), ('L');
    insert into shirts select row_number() over (order by name), name from tags"
mistake "delete from tags where name = 'M'" && q "delete from shirts where size = 'M'"
fails 1 "$no_safe_command" 'a text is a reference, whatever its name' undo
ok '... and its cleanup is taken back' as_chosen with
as_if_spared '... with its rows' 'select * from shirts join tags on name = size order by id'
pg_stop "$m/pg" immediate
done_testing
