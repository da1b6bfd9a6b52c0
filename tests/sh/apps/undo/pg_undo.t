#!/bin/bash
# tier: quick
# sanitizers: address
# postgres: each version
# pagefs undo. Random transactions run in a database and in its model, where one of them is
# rolled back. That one is then taken back in the database, and the dumps of both must be equal.
# Conflicts and refusals follow.
#
#     SEED=n replays; ROUNDS=2, and 100 with SOAK=1
# shellcheck disable=SC2317 # functions are called by the checks
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq

choose_seed
rounds=${ROUNDS:-$((${SOAK:-0} ? 100 : 2))}
V=$T/v m=$T/m port=$(free_port)
export PAGEFS_VOLUME=$V PGDATABASE=shop PGCLIENTENCODING=UTF8

q() { sql "$port" "$@"; }
feed() { "$PGBIN/psql" -p "$port" -XAtq -v ON_ERROR_STOP=1 "$@"; }
# commit SQL: sets xid. The checkpoint makes the temporary servers start fast.
commit() { q checkpoint && xid=$(q "begin; select txid_current(); $1; commit" 2>"$T/.err"); }
dump() {
    "$PGBIN/pg_dump" -p "$port" "$1" | grep -avE '^\\(un)?restrict |setval.*dropped' | LC_ALL=C sort
}
differences() {
    dump shop >"$T/shop.dump" && dump model >"$T/model.dump" &&
        diff -a "$T/shop.dump" "$T/model.dump" | cut -c-200
}

mkvol "$V" && mount_vol "$V" "$m" || bail 'no mount'
pg_init "$m/branches/main/pg" --no-sync --wal-segsize=1 || bail 'no cluster'
pg_start "$m/branches/main/pg" "$port" fsync=off autovacuum=off max_replication_slots=0 ||
    bail 'no server'
feed -d postgres -c 'create role app' -c "create database shop owner app encoding 'LATIN9'
    template template0" && feed -f "$(dirname "$0")/pg_undo.sql" &&
    q 'create database model template shop' -d postgres || bail 'no schema'

# --- the model ----------------------------------------------------------------------------------

keyless=$'"key""less\n\\! $$"'
next=0
# add_statement KIND GROUP: appends to $work.
add_statement() {
    local g=$2 r=$RANDOM key=$(($2 * 100 + RANDOM % 100)) some
    some="id / 100 = $g and id % 5 = $((RANDOM % 5))"
    next=$((next + 1))
    case $1 in
    0) work+="insert into parent (id, code, note) values ($key, 1000 + $next, odd($r))
            on conflict do nothing;
        insert into child values ($key, $key, 1000 + $next) on conflict (id) do nothing" ;;
    1) work+="update parent set note = odd($r + id), doc = '{\"a\":  $r}' where $some" ;;
    2) work+="update parent set body = repeat('$r', 3000), f = $r / 7.0 where $some" ;;
    3) work+="delete from parent where $some and id % 3 = $((r % 3))" ;;
    4) work+="update parent set id = $key where id = (select min(id) from parent where $some) and
            not exists (select from parent where id = $key)" ;;
    5) work+="create temp table two on commit drop as select id, code from parent
            where id / 100 = $g order by id limit 2;
        update parent set code = null where id in (select id from two);
        update parent set code = (select sum(code) from two) - two.code from two
            where two.id = parent.id;
        drop table two" ;;
    6) work+="update child set place = (select min(place) + max(place) from child where
            place / 100 = $g) - place where place / 100 = $g" ;;
    7) work+="update part set kind = 1 - kind where $some" ;;
    8) work+="insert into $keyless select $g, odd($r), point(1, 2) from generate_series(1, 2)" ;;
    9) work+="update $keyless set \"a, b\" = odd($r) where g = $g and \"a, b\" = odd($r / 8)" ;;
    10) work+="delete from $keyless where g = $g and \"a, b\" = odd($r)" ;;
    11) work+="savepoint s; delete from parent where id / 100 = $g; rollback to s;
        update parent set serial = default where id = (select min(id) from parent where $some)" ;;
    12) work+='truncate emptied restart identity' ;;
    13) work+='drop table dropped cascade' ;;
    14) work+='drop table part2' ;;
    esac
    work+=$';\n'
}

# others GROUP…: a few transactions in each, in both databases.
others() {
    local g
    work=
    for g in "$@" "$@"; do
        work+='begin;'
        for _ in 1 2 3; do add_statement $((RANDOM % 12)) "$g"; done
        work+='commit;'
    done
    feed <<<"$work" && feed -d model <<<"$work"
}

# The first round has every kind of statement.
for ((round = 1; round <= rounds; round++)); do
    group=$((RANDOM % 4 + 1))
    others 1 2 3 4 || bail 'earlier work has failed'
    work="insert into audit values ($round);"
    for kind in {0..14}; do
        ((round > 1 && RANDOM % 3)) || add_statement "$kind" "$group"
    done
    commit "$work" && q "begin; $work rollback" -d model 2>"$T/.err" || bail "$(<"$T/.err")"
    others $((group % 4 + 1)) $(((group + 1) % 4 + 1)) || bail 'later work has failed'
    if ((round % 2)); then
        q vacuum
        ok "round $round: --apply" pagefs undo "$xid" --apply
    else
        q 'vacuum full parent, child, audit' && q 'alter table child rename to kid'
        # If the mistake has deleted parents, the rename raises a doubt, which the model settles.
        pagefs undo "$xid" --ignore renamed >"$T/undo.sql"
        ok "round $round: the SQL, after VACUUM FULL and a rename" \
            feed -f "$T/undo.sql"
        q 'alter table kid rename to child'
        fails 3 'already taken back' '... but only once' feed -f "$T/undo.sql"
    fi
    outputs '... gives the model' '' differences
    ((round > 1)) || like "$(pagefs snapshot list)" "before-undo-$xid" '... and a snapshot'
done
is "$(q "select nextval('emptied_id_seq') > 9, nextval('dropped_id_seq') > 9")" 't|t' \
    'sequences are ahead of the rows that came back'

# The cost follows the changed rows, with a key and without.
q 'create table big (id int primary key, v int); insert into big select generate_series(1, 50000);
    create table heap as table big; analyze big, heap'
commit 'update big set v = 1 where id % 5000 = 0; update heap set v = 1 where id % 5000 = 0'
is "$(pagefs undo "$xid" | sed "s/^COMMIT;/select sum(seq_tup_read), sum(n_tup_upd + n_tup_ins) \
    from pg_stat_xact_user_tables where relname in ('big', 'heap'); &/" | feed | tail -n1)" \
    '0|20' 'no table is scanned'

# --- conflicts ----------------------------------------------------------------------------------

q "create table a (id int primary key, u int unique deferrable, v text, old int);
    create table r (id int primary key, a int references a);
    insert into a select i, i, 'then' from generate_series(1, 9) i;
    insert into r values (1, 5), (2, 8), (4, 3)"
commit "update a set v = 'wrong' where id in (1, 2); delete from r;
    delete from a where id in (3, 4, 6); insert into a values (10, 10, 'wrong'), (11, 11, 'wrong')"
q "update a set v = 'later' where id = 1; insert into a values (3, 30, 'later'), (40, 4, 'later');
    delete from a where id = 5; insert into r values (3, 10);
    alter table a drop old, add new int default 7; update a set new = 8 where id = 2"
rows() { q "select string_agg(concat(id, v, new), ' ' order by id) from a where id not in (7, 8, 9)
    union all select string_agg(id::text, ' ' order by id) from r" | paste -sd/; }
before=$(rows)
pagefs undo "$xid" --apply --json >"$T/json" 2>"$T/.err"
is "$? $(jq -c '[.applied, .snapshot]' "$T/json") $(rows)" "1 [false,null] $before" \
    'with conflicts, nothing is applied'
is "$(jq -r '.conflicts[] | .table + " " + .row[:3] + " " + .reason[:17]' "$T/json")" \
    "public.a (1, it was changed ag
public.a (3, its key is in use
public.a (4, duplicate key val
public.a (10 a row in public.r
public.r (1, its parent in pub
public.r (4, its parent in pub" '... and all are listed'

pagefs undo "$xid" --on-conflict overwrite,skip >"$T/undo.sql"
# settled SED-SCRIPT: the rows that the SQL leads to, which is then rolled back.
settled() {
    sed "$1; s/^COMMIT;/select string_agg(concat(id, v, new), ' ' order by id) from public.a \
        where id not in (7, 8, 9); ROLLBACK;/" "$T/undo.sql" | feed | tail -n1
}
is "$(settled 's/"overwrite":true/"overwrite":false/')" \
    '1later7 2then8 3later7 6then7 10wrong7 40later7' \
    'skip leaves the rows with conflicts, and takes back the others'
is "$(settled '')" '1then7 2then8 3then7 6then7 10wrong7 40later7' \
    'overwrite discards later changes'

commit 'update a set id = id + 100 where id in (7, 9)'
q "update a set v = 'later', u = null where id = 107"
pagefs undo "$xid" --on-conflict skip --apply >"$T/.out"
is "$(q 'select count(*) from a where id in (7, 107)')" 1 "skip doesn't double a row with a new key"
like "$(<"$T/.out")" 'back no row of .*: 4 skipped rows' '... and says that rows were left'

# A client has referred to a row that is to go, but commits only when we wait for it.
commit 'insert into a values (50, 50); create role intern'
fails 1 'created or altered role intern' 'DDL outside the database is refused by name' \
    pagefs undo "$xid"
q "insert into r values (50, 50); do \$\$ begin
    while not exists (select from pg_locks where not granted) loop perform pg_sleep(0.05); end loop;
    end \$\$" &
adopt $!
has_written() { test "$(q "select 1 from pg_stat_activity where wait_event = 'PgSleep'")"; }
wait_for 60 has_written
fails 1 'rows with conflicts: 1' 'a concurrent writer is waited for, and its row is a conflict' \
    pagefs undo "$xid" --table a --apply

# The undo is a transaction like any other. A commit that waits for a standby can be interrupted.
q "create table tree (id int primary key, up int references tree on delete set null deferrable
        initially deferred, span int4range, exclude using gist (span with &&));
    insert into tree select i, i % 3 + 1, int4range(i, i + 1) from generate_series(1, 3) i"
commit 'delete from tree where id = 2; update tree set span = int4range(2, 3) where id = 3'
q "alter system set synchronous_standby_names = 'away'" && q 'select pg_reload_conf()' >"$T/.out"
q checkpoint # the checkpointer is the one that turns the waiting on
"$PAGEFS_BIN/pagefs" undo "$xid" --apply --json >"$T/json" 2>"$T/undo.err" &
undo=$!
adopt $undo
is_committing() { test "$(q "select 1 from pg_stat_activity where wait_event = 'SyncRep'")"; }
wait_for 120 is_committing
kill -TERM $undo
wait $undo
like "$(jq .applied "$T/json") $(<"$T/undo.err")" '^null .*may or may not' \
    'an interrupted commit has an unknown outcome'
q 'alter system reset synchronous_standby_names' && q 'select pg_reload_conf()' >"$T/.out"
tree() { q "select string_agg(concat(id, up, lower(span)), ' ' order by id) from tree"; }
is_back() { test "$(tree)" = '121 232 313'; }
ok '... here, it is committed' wait_for 60 is_back
xid=$(q "select xmin from pg_replication_origin where roname like 'pagefs_undo_${xid}_%'")
pagefs undo "$xid" --apply >"$T/.out"
is "$(tree)" '11 312' 'an undo can be taken back'

commit 'delete from emptied'
q 'alter table emptied alter v type int using 1'
fails 1 'column v of table public.emptied .* another type' 'a column with a new type is refused' \
    pagefs undo "$xid" --apply
is "$(pagefs branch list -H | wc -l) $(pagefs snapshot list -H | grep -c "undo-$xid")" '1 0' \
    'no branch and no needless snapshot is left'

fails 2 'XID is the number' 'wrong usage' pagefs undo yesterday
pg_stop "$m/branches/main/pg"
fails 1 'no server runs on main' '--apply needs a server' pagefs undo "$xid" --apply
done_testing
