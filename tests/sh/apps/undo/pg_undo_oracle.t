#!/bin/bash
# tier: full
# pagefs undo against an oracle: a second Postgres, outside pagefs, that runs the same random
# history without the mistakes. There are migrations in and after them, and other work on the same
# rows. Undo must give the oracle's schema and rows, or refuse and change nothing. Every other
# round has an application's habits, and follows the advice of a refusal.
#
#     SEED=n replays; ROUNDS=20, and 200 with SOAK=1
. "$(dirname "$0")/../../lib.sh"
need_postgres

seed=${SEED:-${SEED_BASE:-1000}}
diag "SEED=$seed"
rounds=${ROUNDS:-$((${SOAK:-0} ? 200 : 20))}
export PAGEFS_VOLUME=$T/v PGDATABASE=postgres
settings=(fsync=off autovacuum=off client_min_messages=error)
mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main && pg_init "$T/m/pg" -N --wal-segsize=1 &&
    real=$(free_port) && pg_start "$T/m/pg" "$real" "${settings[@]}" full_page_writes=on &&
    pg_init "$T/oracle" -N --wal-segsize=1 && oracle=$(free_port) &&
    pg_start "$T/oracle" "$oracle" "${settings[@]}" || bail 'no servers'

schema="drop schema if exists s, x cascade; create schema s; create schema x;
    create table s.t (id int primary key, plan text, price numeric(8, 2) default 5, visits int,
        code int unique, body text);
    alter table s.t alter body set storage external;
    create table s.child (id int primary key, t int references s.t on delete cascade, v text);
    create type x.kind as enum ('a', 'b'); create table x.log (id int, k x.kind);
    create view x.plans as select id, plan from s.t;
    insert into s.t select i, 'p' || i % 3, i + 0.25, 0, i from generate_series(1, 30) i;
    insert into s.child select i, i, 'v' from generate_series(1, 10) i;
    insert into x.log select i % 4, 'a' from generate_series(1, 8) i"
# In these, @K is a key, @N a new number, and @S a condition for some rows.
mistakes=(
    "update s.t set plan = 'wrong'"
    "update s.t set plan = 'wrong', price = 0 where @S"
    "update s.t set body = repeat('@N', 2000) where @S"
    'update s.t set code = -code where @S'
    'delete from s.t where @S'
    'delete from s.t where id > 25'
    "insert into s.t (id, plan) values (1000 + @N, 'wrong')"
    "update x.log set k = 'b' where @S"
)
migrations=(
    'truncate s.child'
    'drop table s.child'
    'drop schema x cascade'
    'alter table s.t drop plan cascade'
    'alter table s.t drop price'
    'alter table s.t drop code'
    'alter table s.t alter price type int'
    'alter table s.t add extra int default 3'
    'alter table s.t rename body to text'
    'alter table s.child drop constraint child_t_fkey; create index on s.child (v)'
)
work=(
    'update s.t set visits = visits + 1 where id = @K'
    'update s.t set visits = @N where id = @K'
    "update s.t set body = repeat('@N', 2000) where id = @K"
    "insert into s.t (id, visits, body) values (@N, 0, repeat('@N', 2000))"
    "update s.child set v = 'v@N' where id = @K % 10"
    "insert into x.log values (@N, 'b')"
)
rivals=(
    "update s.t set plan = 'wrong' where id = @K"
    "update s.t set plan = 'other' where id = @K;
        update s.t set plan = 'wrong', visits = @N where id = @K"
    'update s.t set price = @N where id = @K'
    "with old as (delete from s.t where id = 11 + @K % 20 returning id)
        insert into s.t (id, plan, visits) select id, 'wrong', @N from old"
    'delete from s.t where id = 11 + @K % 20'
)
later_migrations=(
    "alter table s.t add added text default 'then'; alter table s.t alter added set default 'now'"
    'alter table s.t alter visits type bigint'
    'alter table s.t alter price type numeric(12, 2) using price * 100'
    'alter table s.t rename visits to hits'
    'alter table s.t drop body'
    'alter table s.child add n int default 1'
    'create index on s.t (visits)'
    'create view s.prices as select price from s.t'
    "alter type x.kind rename value 'a' to 'c'"
    'cluster s.t using t_pkey'
)

# The trigger's clock is the statement, so that both servers agree.
app_schema="create table s.account (ref serial primary key, name int unique, plan text,
        entries int default 0, updated_at text, body text);
    alter table s.account alter body set storage external;
    create table s.entry (ref serial primary key, name int,
        account_ref int references s.account on delete cascade);
    create table s.audit (name int, what text, at text);
    create function s.touch() returns trigger language plpgsql as 'begin
        new.updated_at = md5(current_query());
        insert into s.audit values (new.name, tg_op, new.updated_at); return new; end';
    create trigger touch before insert or update on s.account
        for each row execute function s.touch();
    create function s.count() returns trigger language plpgsql as 'begin
        update s.account set entries = entries + num_nonnulls(new.ref) - num_nonnulls(old.ref)
        where ref in (old.account_ref, new.account_ref); return null; end';
    create trigger count after insert or delete on s.entry for each row execute function s.count();
    create view s.owners as
        select e.name entry, a.name from s.entry e join s.account a on a.ref = account_ref;
    insert into s.account (name, plan) select generate_series(0, 5), 'paid';
    insert into s.entry (name, account_ref) select i, i % 6 + 1 from generate_series(1, 12) i"
app_mistakes=(
    "update s.account set plan = 'wrong@N'"
    "update s.account set body = repeat('@N', 2000)"
    'update s.account set entries = @N'
    'delete from s.entry where name % 3 = @N % 3'
    'delete from s.account where name = @K % 6'
    'insert into s.entry (name, account_ref) select @N, ref from s.account'
)
# These come first, if at all. A later one may let a deleted parent's key be used again, which
# pg_undo_identity.t tests.
resets=(
    "delete from s.account; insert into s.account values (1, -@N);
        select from setval('s.account_ref_seq', 1)"
    'truncate s.account restart identity cascade'
)
app_work=(
    "with new as (insert into s.account (name) values (@N) returning *)
        insert into s.entry (name, account_ref) select name, ref from new"
    'insert into s.entry (name, account_ref) select @N, ref from s.account where name = @K % 6'
    'delete from s.entry where name = @K % 12 /* @N */'
    "update s.account set plan = 'chosen@N' where name = @K % 6"
    "update s.account set body = repeat('@N', 2001) where name = @K % 6"
    "update s.account set plan = plan, entries = entries, body = body || ''
        where name = @K % 6 /* @N */"
    'delete from s.account where name = @K % 12'
)

pick() { # STATEMENT…: sets $statement
    shift $((RANDOM % $#))
    next=$((next + 1))
    statement=${1//@K/$((RANDOM % 30 + 1))} && statement=${statement//@N/$next}
    statement=${statement//@S/id % 3 = $((RANDOM % 3))}
}
# Work that the mistake has made fail, or find no row, hasn't happened.
other() {
    local tag
    pick "$@"
    tag=$(sql "$real" "$statement" -v QUIET=off 2>/dev/null) && [[ $tag != *' 0' ]] || return 0
    history+="$statement"$'\n'
    sql "$oracle" "$statement" || bail "the oracle can't follow: $history"
}
others() {
    for _ in 1 2 3; do other "${work[@]}"; done
    ((RANDOM % 5)) || other "${rivals[@]}"
    ((RANDOM % 3)) || sql "$real" checkpoint -c 'vacuum s.t'
}
mistake() {
    local xid
    xid=$(sql "$real" "$1; select txid_current()" 2>/dev/null) || return 0
    xids+=("$xid") history+="MISTAKE: $1"$'\n'
}
# Without the order of columns, side tables, and the keys that sequences have given.
state() {
    "$PGBIN/pg_dump" -s -N public -p "$1" | grep -vE '^\\(un)?restrict ' | sed 's/,$//' | sort
    sql "$1" "select format('select to_jsonb(r) - %L::text[] from %s r order by 1;',
            '{ref,account_ref}', oid::regclass) from pg_class
        where relkind in ('r', 'v') and relnamespace::regnamespace::text in ('s', 'x') order by 1" |
        sql "$1" '' -f -
}

plain_history() {
    if ((RANDOM % 5 < 2)); then
        pick "${mistakes[@]}" '' '' '' '' && rows=$statement && pick "${migrations[@]}"
        mistake "$rows; $statement" && others
    else
        for ((n = RANDOM % 3; n >= 0; n--)); do
            pick "${mistakes[@]}" && mistake "$statement" && others
        done
    fi
    ((RANDOM % 3)) || { other "${later_migrations[@]}" && others; }
}
app_history() {
    sql "$real" "$app_schema" && sql "$oracle" "$app_schema" || bail 'no schema'
    for ((n = RANDOM % 2; n >= 0; n--)); do
        pick "${app_mistakes[@]}" "${resets[@]:0:${#xids[@]} ? 0 : 2}" && mistake "$statement"
        for _ in 1 2 3 4 5; do other "${app_work[@]}"; done
    done
}
# The recommended command, or else the choices of someone who knows that later work is good.
next_command() {
    grep -m1 '^    pagefs undo' "$T/said" && return
    sed -n 's/^Add yours to: //p' "$T/said" | tr -d '\n'
    sed -nE 's/^ ( --.*): (restores everything else|says that no column).*/\1/p
        s/^ ( --counter [^ ]+) or .*/\1/p' "$T/said" | tr -d '\n'
}
# Undoing one by one isn't atomic, so that counts as a refusal.
repair() {
    local advice
    pagefs undo --apply "${xids[@]}" >"$T/said" 2>&1 && return
    ((is_app)) && advice=$(next_command) && [[ $advice = *pagefs* && $advice != *one-by-one* ]] &&
        history+=$advice && eval "$advice" >"$T/said" 2>&1
}
can_go_on() { pick "${app_work[0]}" && sql "$real" "$statement"; }

refused=(0 0) tried=(0 0)
for ((round = 0; round < rounds; round++)); do
    RANDOM=$((seed + round)) next=100 history='' xids=() is_app=$(((seed + round) % 2))
    sql "$real" checkpoint -c "$schema" && sql "$oracle" "$schema" || bail 'no schema'
    if ((is_app)); then app_history; else plain_history; fi
    wanted=$(state "$real") name="SEED=$((seed + round))" && ((++tried[is_app]))
    if repair; then
        wanted=$(state "$oracle") name+=': as the oracle'
    else
        ((++refused[is_app]))
        name+=": $(grep -m1 '^pagefs undo' "$T/said" | cut -c17-150)"
        like "$(<"$T/said")" \
            '(conflicts|used by a view|since|later|altered|as they were|t known|DDL).*pg recover' \
            'a refusal has its reason and a way out'
    fi
    [[ $wanted == *'CREATE TABLE s.t'*'"id"'* ]] || bail 'no state'
    ok "$name" diff <(state "$real") <(echo "$wanted") || diag "$history"
    [[ $is_app$name != 1*oracle ]] || ok '... and the application can go on' can_go_on
done
diag "refused: ${refused[0]} of ${tried[0]}; with advice: ${refused[1]} of ${tried[1]}"
((rounds < 20)) ||
    ok 'not all is refused' test $(((refused[0] + refused[1]) * 4)) -lt $((rounds * 3))
pg_stop "$T/oracle" immediate
pg_stop "$T/m/pg" immediate
done_testing
