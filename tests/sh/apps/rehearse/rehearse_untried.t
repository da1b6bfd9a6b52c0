#!/bin/bash
# tier: full
# A strict rehearsal doesn't pass a table that it couldn't try, but slow trials don't fail it.
. "$(dirname "$0")/schemas_lib.sh"

# No row can be turned into text.
new_schema "create type odd as enum ('a');
    create function refuse(odd) returns text language plpgsql as 'begin raise ''no''; end';
    create cast (odd as text) with function refuse;
    create table t (id int primary key, v odd); insert into t values (1, 'a')"
append alter 'alter table t add b int'
append insert "insert into t values (2, 'a')"
append allowed "set pagefs.allow = 'breaks-application @.t: tested'; alter table t add b int"

# Only the first write after the migration is slow.
new_schema "create table t (id int primary key); insert into t values (1); create sequence calls;
    create function stall() returns trigger language plpgsql
        as 'begin perform pg_sleep(60) where nextval(''@.calls'') = 1; return null; end'"
append stall 'create trigger stall after insert or update or delete on t execute function stall()'
create_schemas

prints 1 'may break on s1.t.*reading its rows fails' "an altered table that can't be tried" \
    rehearse alter --strict
prints 0 'Acknowledged|tested' '... can be acknowledged' rehearse allowed --strict
prints 0 'Not all writes to s1.t' '... and is only mentioned if it is unaltered' \
    rehearse insert --strict
ok 'a statement that is slow once is tried again' rehearse stall --strict

# Deleting is slow before the migration, or only afterwards.
slow="create trigger slow before delete on t for each row execute function sleep()"
sleeper="create table t (id int primary key); insert into t values (1); create function sleep()
    returns trigger language plpgsql as 'begin perform pg_sleep(60); return old; end'"
rm "$T/schemas"
new_schema "$sleeper; $slow"
append slow 'alter table t add b int'
new_schema "$sleeper"
append slow "$slow"
# Only an update that changes a value is slow, and none of the old code's statements is one.
new_schema "$sleeper; alter table t add a int default 1"
append slow 'create trigger slow before update on t for each row when (old.a <> new.a)
    execute function sleep()'
create_schemas
prints 0 'Not all writes to s3.t were tried' 'no slow statement fails a rehearsal' \
    rehearse slow --strict
is "$(report '[.findings[] | select(.severity != "note").table]')" '["s4.t"]' \
    '... and only one that used to be quick is a warning'
like "$(report .caveats)" 'Not all writes to s5.t' "a timeout of the new code's trial is reported"
done_testing
