#!/bin/bash
# tier: full
# A logical follower notices the DDL after which its data would differ from the source's.
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 200MB'
sql "$port" 'grant create on schema public to app'
as_app() { sql "$port" "$1" -U app; }
as_app "create type mood as enum ('sad');
    create table whole (id int primary key, m mood) partition by list (id);
    create table part partition of whole default; create table keyed (id int primary key);
    create table fires (id int primary key); create trigger t before update on fires
    for each row execute function suppress_redundant_updates_trigger();
    alter table fires enable always trigger t"
tells 0 'fires is copied once.*trigger' "a trigger doesn't fire twice" \
    follow --logical "postgresql://app:$secret@127.0.0.1:$port/postgres" || bail "$err"

as_app 'truncate whole; analyze whole; create index on whole (m)' && as_app 'vacuum full keyed'
ok 'maintenance is no DDL' catches_up

stops() { as_app "$1" && ok "it stops after: $1" wait_for 60 has_problem 'no DDL'; }
stops "alter type mood rename value 'sad' to 'glad'"
as_app "alter type mood rename value 'glad' to 'sad'" && catches_up
stops 'alter table whole rename to entire'
as_app 'alter table entire rename to whole' && catches_up
stops 'alter table keyed drop constraint keyed_pkey'
as_app 'alter table keyed add primary key (id)'
fails 1 'no DDL.*--resync' '... and a table that has its key again has missed changes' follow

if [ -z "${SHORT-}" ]; then
    quietly follow --resync && stops 'alter table whole detach partition part'
    quietly follow --resync && stops 'alter table keyed alter id type int using id * 100'
fi
ok 'unfollow' pagefs unfollow "$m"
pg_stop "$prod"
done_testing
