#!/bin/bash
# tier: full
# A logical follower says what it waits for and what it does to dumps; and what lies outside the
# tables' rows is followed or named. pg_dump and pg_dumpall are the oracle.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 200MB' 'autovacuum = off' \
    'max_prepared_transactions = 1'
url="postgresql://postgres@/postgres?host=$PGSOCKETS&port=$port"
sql "$port" "create role boss superuser createdb createrole connection limit 3
        valid until '2040-01-01 UTC';
    grant boss to app with admin option;
    create table parent (id int primary key, n int constraint small check (n < 100));
    create table child (own int, primary key (id)) inherits (parent);
    create table whole (id int primary key, n int) partition by list (id);
    create table part partition of whole default;
    insert into child values (1, 1, 1); insert into whole values (1, 2)"

# ---- waiting for a slot --------------------------------------------------------------------------

has_said() { grep -E "$2" "$T/spawn.$1.log"; }
sql "$port" "begin; create table t (); prepare transaction 'for''gotten'" -d template1
spawn_follow --logical --event-trigger "$url"
first=$!
ok 'a first copy names the prepared transaction that it waits for' \
    wait_for 120 has_said "$first" "'for''gotten' of role postgres in database template1"
quietly sql "$port" "$(grep -o "ROLLBACK PREPARED '.*'" "$T/spawn.$first.log")" -d template1
ok '... and goes on once that is ended as it says' wait "$first" || bail "$(<"$T/spawn.$first.log")"
adopt "$(agent)"

hold_transaction() {
    spawn as_app 'select txid_current(), pg_sleep(600)'
    wait_for 60 answers "$port" "select count(*) from pg_stat_activity where usename = 'app'
        and wait_event = 'PgSleep'" 1
}
end_as_said() { quietly sql "$port" "$(grep -om1 'SELECT pg_terminate_backend([0-9]*)')"; }

hold_transaction
spawn_follow --verify
second=$!
ok '--verify names an open transaction' \
    wait_for 120 has_said "$second" 'process [0-9]+ of role app in database postgres, open for'
end_as_said <"$T/spawn.$second.log"
ok '... and goes on' wait "$second"

hold_transaction
quietly pagefs follow --pause "$m"
quietly sql "$port" 'select pg_drop_replication_slot(slot_name) from pg_replication_slots'
spawn_follow
third=$!
ok "status names what the agent's own copy waits for" \
    wait_for 120 has_problem 'new copy, but.*process [0-9]+ of role app'
pagefs status | end_as_said
ok '... which goes on, too' wait "$third"
adopt "$(agent)"

# ---- production's dumps --------------------------------------------------------------------------

ok 'it has warned that dumps get the event triggers' has_said "$first" 'dumps will contain'
"$PGBIN/pg_dump" -p "$port" -Fc -s -N 'pagefs_follow_*' -f "$T/dump" postgres
says 'EVENT TRIGGER - pagefs_follow' '... even without their schema' \
    "$PGBIN/pg_restore" -l "$T/dump"
"$PGBIN/pg_dump" -p "$port" -Fc -s -f "$T/dump" postgres
sql "$port" 'create database restored owner app'
restore() { "$PGBIN/pg_restore" -p "$port" -U app -d restored -1 -O -x "$@" "$T/dump"; }
fails 1 'permission denied to create event trigger' "... which an ordinary role can't restore" \
    restore
"$PGBIN/pg_restore" -l "$T/dump" | grep -v pagefs_follow_ >"$T/list"
ok '... unless it does as the warning says' restore --use-list "$T/list"
sql "$port" 'drop database restored'

# ---- roles, and the database ---------------------------------------------------------------------

# A role's expiry can't be removed, only set to infinity.
globals() {
    {
        PGTZ=UTC "$PGBIN/pg_dumpall" --roles-only --no-role-passwords "$@"
        "$PGBIN/pg_dump" -Cs "$@" postgres | grep DATABASE
    } | grep -vE '^(--|\\|$)' | sed "s/ VALID UNTIL 'infinity'//" | sort
}
has_same_globals() {
    equals_source && diff <(globals -p "$port") <(globals -h "$m.follow/server" -p 5432)
}
ok "roles have all their attributes" has_same_globals
sql "$port" 'revoke temp on database postgres from public; alter database postgres owner to boss;
    alter database postgres connection limit 50'
ok "the database's privileges, owner and limit are followed" has_same_globals
sql "$port" "alter role boss nosuperuser connection limit -1 valid until 'infinity';
    revoke admin option for boss from app; alter role app createdb"
ok '... and changes of attributes' has_same_globals

# ---- inheritance ---------------------------------------------------------------------------------

# The event triggers can't replay these.
migrate() { sql "$port" "do \$\$ begin $1; end \$\$"; }
checks="select string_agg(
    (conrelid::regclass, conname, conislocal, coninhcount, convalidated)::text,
    ' ' order by conrelid::regclass::text, conname) from pg_constraint
    where contype = 'c' and conrelid >= 16384"
has_same_checks() {
    equals_source && diff <(sql "$port" "$checks") <(in_follower "$checks")
}
migrate 'alter table parent add constraint positive check (n > 0);
    alter table parent add constraint odd check (n % 2 = 1) not valid;
    alter table child validate constraint odd;
    alter table whole add constraint even check (n % 2 = 0) not valid;
    alter table part validate constraint even'
ok 'inherited checks stay inherited, and are valid where they are on the source' has_same_checks
in_follower 'alter table child add constraint positive check (n > 0)' 2>/dev/null
migrate 'alter table parent drop constraint small'
ok "... and one that had become a child's own is mended" has_same_checks

migrate 'alter table whole detach partition part; alter table part drop id;
    alter table part add id int not null default 1; alter table part alter id drop default;
    alter table whole attach partition part default'
equals_source
is "$(in_follower 'table part')" '2|1' "a partition's columns have the source's order"
migrate 'alter table parent add late int; create table late_child (own int) inherits (parent);
    alter table parent add later int'
sql "$port" 'alter role postgres set work_mem = 5000' && equals_source
ok "an order that pg_dump can't give is named" \
    grep 'order of columns in public.late_child' "$m/data/pagefs.gaps"
not_ok '... and no other' grep 'order of columns in public.child' "$m/data/pagefs.gaps"
ok "... and so are the superuser's settings" grep 'role postgres' "$m/data/pagefs.gaps"

# ---- sequences -----------------------------------------------------------------------------------

quietly sql "$port" "create sequence down increment -2; create sequence unused;
    select nextval('down')"
says 'equal: the schema' 'equal sequences are no difference' follow --verify
# The follower sets a sequence only when one of them has moved on the source.
quietly in_follower "select setval('item_id_seq', 3), setval('down', -9), nextval('unused')"
prints 1 'sequence public.down.*-1 on the source, -9 here.*item_id_seq.*public.unused' \
    '--verify finds sequences that are behind or ahead' follow --verify

quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
pg_stop "$prod"
done_testing
