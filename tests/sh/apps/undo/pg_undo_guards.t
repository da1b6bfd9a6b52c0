#!/bin/bash
# tier: full
# What keeps undo from writing wrong rows. Each scenario is one undo, in which every row meets
# another guard.
#
#     ONLY=NAME runs one scenario
# shellcheck disable=SC2317 # scenarios are called by name
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

rows() { q "select string_agg(t::text, ' ' order by t) from $1 t"; }
users() {
    q "set role app; drop table if exists users cascade;
        create table users (id serial primary key, plan text, visits int default 0);
        insert into users (plan) select 'p' from generate_series(1, 9)"
}
q 'create role app; grant create on schema public to app'

# The SQL is printed once, and then run in several ways.
scenario_printed() {
    users
    q "set role app;
        create function as_owner() returns bool language sql as 'select current_user = ''app''';
        create table quick (id int primary key, v text);
        create table parents (id int primary key, name text);
        create table orders (id int primary key check (as_owner()), parent int references parents);
        create table tags (name text); create table codes (code text unique);
        create table swapped (id int primary key, v text);
        create table uses (who int references users, code text references codes (code),
            what int references swapped);
        create table moved (id int primary key, v text); create table audit (what text);
        create table seats (id int primary key, seat int unique deferrable);
        create function audit() returns trigger language plpgsql
            as 'begin insert into public.audit values (tg_op); return new; end';
        create trigger audit after insert on orders for each row execute function audit();
        alter table orders enable always trigger audit;
        insert into quick values (1, 'p'), (2, 'p'); insert into tags values ('x');
        insert into parents select generate_series(1, 4), 'old'; insert into moved values (1, 'p');
        insert into orders select id, id from parents; insert into seats values (1, 1);
        insert into swapped values (1, 'p'), (2, 'p')"
    mistake "update users set plan = 'wrong' where id < 7; delete from users where id > 7;
        insert into users values (20, 'wrong'), (21, 'wrong'), (22, 'wrong');
        select from setval('users_id_seq', 1); update quick set v = 'wrong'; delete from orders;
        insert into tags values ('x'), ('x'); insert into codes values ('c');
        update moved set id = 2; delete from seats; delete from swapped where id = 1;
        insert into swapped values (1); update swapped set v = 'wrong'"
    q "update users set visits = 1 where id in (1, 20);
        update users set plan = 'chosen' where id in (2, 3);
        update users set plan = 'wrong' where id = 3; delete from users where id in (4, 5);
        insert into users values (4, 'wrong', 4), (8, 'newcomer', 0);
        insert into uses values (21, 'c', 1); update quick set v = 'chosen' where id = 1;
        delete from parents where id < 3; insert into parents values (2, 'new');
        update moved set v = 'chosen'; insert into seats values (2, 1); delete from audit"
    pagefs undo "$xid" --on-conflict skip >"$T/sql" 2>"$T/.err" || bail "$(<"$T/.err")"
    q "delete from parents where id = 4; insert into parents values (4, 'new')"
    edited() { sed "$1" "$T/sql" | q '' -f - "${@:2}"; }

    fails 3 "didn't run in this database" 'the SQL knows its database' edited '' -d spared
    fails 3 'functions of app from getting our rights' "... and doesn't trust an open gate" \
        edited "s/EXECUTE 'ANALYZE ' || gate;/SET ROLE app; PERFORM pg_temp.undo_do_job();/"
    fails 3 'rows with conflicts' 'a conflict stops it' edited 's/"skip":true/"skip":false/'

    # Just before the commit, another session lists the rows that it could still change.
    echo "select 'free', array(select id from users where id = 2 for update skip locked),
        array(select code from codes for update skip locked),
        array(select id from parents where id = 3 for update skip locked)" >"$T/probe"
    run edited "s|^COMMIT;|\\\\! $PGBIN/psql -XAtp $port -f $T/probe\n&|"
    is "$code" 0 'with skip, it commits' || diag "$err"
    is "$(grep ^free <<<"$out")" 'free|{}|{}|{}' 'rows that are judged, and parents, stay locked'
    is "$(rows users)" '(1,p,1) (2,chosen,0) (3,wrong,0) (4,wrong,4) (6,p,0) (7,p,0)'\
' (8,newcomer,0) (9,p,0) (20,wrong,1) (21,wrong,0)' 'later work stays, and the rest is restored'
    is "$(sed -nE 's/^public.users\|([^|;]*)[^|]*\|\(([0-9]+).*/\2: \1/p' <<<"$out" | sort -n)" \
        '2: it was changed again
3: it was written again, with the same values
4: it may have been replaced
5: it is gone
8: its key is in use again
20: it was changed again
21: a row in public.uses depends on it (uses_who_fkey)' '... and each conflict is reported'
    is "$(rows quick)" '(1,chosen) (2,p)' 'the same where rows were only updated'
    is "$(rows orders)" '(3,3)' 'no row gets a parent that is gone or replaced'
    is "$(rows tags)" '(x)' 'of equal rows, only those that were added go'
    is "$(rows moved)" '(2,chosen)' "a row with a new key isn't doubled"
    is "$(rows swapped)" '(1,wrong) (2,p)' "a row doesn't get the children of its replacement"
    is "$(rows seats)" '(2,1)' 'a deferrable constraint is checked'
    is "$(q "select (select count(*) from audit), tgenabled from pg_trigger
        where tgname = 'audit'")" '0|A' 'a trigger is off only for the undo'
    is "$(q "select nextval('users_id_seq')")" 22 'a sequence is moved past the rows'
    fails 3 'already taken back' 'the SQL runs only once' edited ''
}

scenario_between() {
    users
    mistake "update users set plan = 'wrong', visits = -5 where id < 8;
        insert into users values (20, 'wrong')" && first=$xid
    q "update users set plan = 'chosen' where id = 1; delete from users where id = 3;
        update users set visits = visits + 1 where id in (2, 8, 20);
        update users set plan = plan where id = 4"
    q "begin; update users set plan = 'never' where id = 6; rollback"
    mistake "update users set plan = 'worse' where id = 5; delete from users where id = 8"
    q 'update users set visits = visits + 2 where id = 7'
    run undo "$first" --on-conflict skip --counter users.visits
    is "$code $(rows users)" '0 (1,chosen,-5) (2,p,1) (4,wrong,-5) (5,p,0) (6,p,0) (7,p,2) (8,p,1)'\
' (9,p,0) (20,wrong,1)' 'work between two mistakes stays' || diag "$err"
}

scenario_label() {
    q "create type mood as enum ('a'); create table moods (id int primary key, m mood, n int);
        insert into moods values (1, 'a', 0)"
    mistake 'update moods set n = 1' && first=$xid
    q "alter type mood add value 'b'" && q "update moods set m = 'b'" && mistake 'delete from moods'
    fails 1 'label.*value for enum.*one by one' 'a label that is newer than the first mistake' \
        undo "$first"
}

scenario_keep() {
    users
    q "set role app; create table rekeyed (id int primary key, v text);
        insert into rekeyed values (1, 'p')"
    mistake "update users set plan = 'wrong', visits = -5 where id < 7;
        update rekeyed set v = 'wrong'"
    q "update users set plan = 'chosen' where id < 3; update users set plan = 'wrong' where id = 2;
        update users set visits = visits + 1 where id = 3; delete from users where id in (4, 5);
        insert into users values (5, 'wrong', -5); update rekeyed set id = 2"
    json "$reasons" 'rekeyed(1: it is gone' "keep doesn't take a row with a new key for deleted" \
        undo -j --on-conflict keep,skip --counter users.visits
    is "$(rows users)" '(1,chosen,0) (2,wrong,0) (3,p,1) (5,wrong,-5) (6,p,0) (7,p,0) (8,p,0)'\
' (9,p,0)' '... and keeps choices, steps of a counter, deletes and new rows'
}

scenario_batches() {
    users && mistake "update users set plan = 'wrong' where id < 4"
    pagefs undo "$xid" --batch 1 2>"$T/.err" | sed '/^COMMIT AND CHAIN/q' >"$T/first"
    quietly q '' -f "$T/first" || bail 'no first batch'
    fails 3 'batches were committed' 'a batch runs only once' q '' -f "$T/first"
    pagefs undo "$xid" 2>"$T/.err" | quietly q '' -f -
    is "$(q "select count(*) from users where plan = 'p'")" 9 '... and the next run does the rest'
}

# A constraint holds the undo up on this server, after its rehearsal, until a parent is replaced.
scenario_live() {
    users
    q "create table signal (); insert into signal default values;
        create function held_up() returns bool language plpgsql as 'begin
            while current_setting(''port'') = ''$port'' and not exists (table public.signal)
            loop perform pg_sleep(0.02); end loop; return true; end';
        create table carts (id int primary key check (held_up()), buyer int references users);
        insert into carts values (1, 1), (2, 2)"
    mistake 'delete from carts' && q 'delete from signal'
    spawn "$PAGEFS_BIN/pagefs" undo "$xid" --apply --on-conflict skip
    wait_for 120 is_asleep || bail "$(<"$T/spawn.$!.log")"
    q "set synchronous_commit = off; delete from users where id = 1;
        insert into users values (1, 'new'); insert into signal default values"
    wait $!
    is "$? $(rows carts)" '0 (2,2)' 'a parent is replaced just before it is locked'
}

scenario_sequence() {
    local move
    move=$(sed '/^END/q' "$top/apps/undo/plan/plan_sequences.sql")
    q "create sequence numbers; select setval('numbers', 9); grant update on numbers to app" >"$T/q"
    fails 1 'permission denied for sequence' "a sequence that can't be read isn't set back" \
        q "create function pg_temp.undo_horizon() returns int8 language sql as 'select 1'; $move
           set role app; call pg_temp.undo_sequence('', 'numbers', 5, true)"
}

# The text of a default says whether the keys are the numbers of its sequence.
scenario_defaults() {
    q "create sequence plain; create table shared (id int primary key default nextval('plain'));
        create sequence tens; create table spaced (id int primary key default nextval('tens') * 10);
        alter sequence tens owned by spaced.id;
        insert into shared values (default), (default); insert into spaced values (default)"
    mistake "delete from shared; delete from spaced;
        select from setval('plain', 1, false) a, setval('tens', 1, false) b"
    fails 1 'check that the sequence public.tens' 'a sequence in an expression is a doubt' undo
    ok '... which can be overruled' undo --ignore sequence:tens
    is "$(q "select nextval('plain'), nextval('tens')")" '3|1' '... and only a plain one is moved'
}

scenario_renumber() {
    users
    q "set role app; create table posts (id int primary key, author int references users);
        insert into posts values (11, 1); delete from users where id > 4"
    mistake "delete from posts; delete from users; select from setval('users_id_seq', 1);
        insert into users values (1, 'needed'), (3, 'unused')"
    q "insert into users (plan) values ('newcomer'); insert into posts values (12, 1), (13, 2)"
    run undo --on-conflict renumber --side-table new_keys
    is "$code $(rows users)" '0 (1,p,0) (2,p,0) (3,p,0) (4,p,0) (5,needed,0) (6,newcomer,0)' \
        'newer rows make room, unless only the mistake had a use for them' || diag "$err"
    is "$(rows posts)" '(11,1) (12,5) (13,6)' '... each keeps its children'
    is "$(q "select string_agg(concat(data->'old', '>', data->'new'), ' ' order by id)
        from new_keys")" '1>5 2>6' '... and the side table has their keys'

    users && mistake "delete from users; select from setval('users_id_seq', 1)" && first=$xid
    q "insert into users (plan) values ('newcomer')" && mistake 'update users set visits = 1'
    fails 1 'renumber needs' 'a key that was used again between two mistakes is ambiguous' \
        undo "$first" --on-conflict renumber
}

scenario_aside() {
    users
    q "create table pets (id int primary key, owner int references users);
        insert into pets values (1, 9);
        create table taken (id int, source text, reason text, data jsonb)"
    mistake "update users set plan = 'wrong' where id < 3; insert into users values (20, 'wrong');
        delete from pets"
    q "update users set plan = 'chosen' where id in (1, 20); delete from users where id = 9"
    fails 1 'taken.* exists' "somebody's table isn't used as a side table" \
        undo --on-conflict keep,overwrite,skip --side-table taken
    run undo --on-conflict keep,overwrite,skip --side-table aside
    is "$code $(q "select concat_ws(' ', source, data->>'id', data->>'plan', reason) from aside
        order by 1")" '0 '\
'public.pets 1 not restored: its parent in public.users is gone (pets_owner_fkey)
public.users 1 p not restored: a later value is kept
public.users 20 chosen overwritten' 'each value that loses is set aside' || diag "$err"
    is "$(q 'grant select on aside to app; set role app; select count(*) from aside')" 0 \
        "... where other roles can't read it"
}

# Two migrations, and other work on their table between them.
scenario_migrations() {
    between() { # FIRST WORK SECOND
        users && q "alter table users add name text default 'n'"
        mistake "alter table users $1" && first=$xid && q "$2" && mistake "alter table users $3"
    }
    between 'drop plan' "update users set name = 'chosen' where id = 1;
        delete from users where id > 2; insert into users values (3, 3, 'new')" 'drop name'
    run undo "$first"
    is "$code $(q 'select id, plan, name from users order by id' | xargs)" \
        '0 1|p|chosen 2|p|n 3||new' 'each dropped column gets its last values' || diag "$err"

    between 'add extra int' 'update users set extra = 1 where id = 1' 'drop plan'
    fails 1 'one by one' 'values in a new column are refused' undo "$first"
    between 'drop plan' 'update users set visits = 1' 'alter visits type int using visits * 2'
    fails 1 'one by one' '... and so is a rewrite' undo "$first"
}

all='printed between label keep batches live sequence defaults renumber aside migrations'
for name in ${ONLY:-$all}; do
    "scenario_$name" || ((tap_failed)) || bail "no scenario $name"
done
pg_stop "$m/pg" immediate
done_testing
