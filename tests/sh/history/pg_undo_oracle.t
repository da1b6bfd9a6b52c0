#!/bin/bash
# tier: full
# pagefs pg undo against an oracle: a second Postgres, outside pagefs, that runs the same random
# history without the mistakes. There are migrations in and after them, and other work on the same
# rows. Undo must give the oracle's schema and rows, or refuse and change nothing.
#
#     SEED=n replays; ROUNDS=20, 3 with SHORT=1, and 200 with SOAK=1
. "$(dirname "$0")/../lib.sh"
need_postgres

seed=${SEED:-${SEED_BASE:-$(od -An -N3 -tu4 /dev/urandom | tr -d ' ')}}
diag "SEED=$seed"
rounds=${ROUNDS:-$((${SOAK:-0} ? 200 : ${SHORT:-0} ? 3 : 20))}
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
# Without the order of columns.
state() {
    "$PGBIN/pg_dump" -s -p "$1" | grep -vE '^\\(un)?restrict ' | sed 's/,$//' | sort
    sql "$1" "select format('select to_jsonb(r) from %s r order by 1;', oid::regclass) from pg_class
        where relkind = 'r' and oid >= 16384 order by 1" | sql "$1" '' -f -
}

refused=0
for ((round = 0; round < rounds; round++)); do
    RANDOM=$((seed + round)) next=100 history='' xids=()
    sql "$real" checkpoint -c "$schema" && sql "$oracle" "$schema" || bail 'no schema'
    if ((RANDOM % 5 < 2)); then
        pick "${mistakes[@]}" '' '' '' '' && rows=$statement && pick "${migrations[@]}"
        mistake "$rows; $statement" && others
    else
        for ((n = RANDOM % 3; n >= 0; n--)); do
            pick "${mistakes[@]}" && mistake "$statement" && others
        done
    fi
    ((RANDOM % 3)) || { other "${later_migrations[@]}" && others; }
    wanted=$(state "$real") name="SEED=$((seed + round))"
    if pagefs pg undo --apply "${xids[@]}" >"$T/said" 2>&1; then
        wanted=$(state "$oracle") name+=': as the oracle'
    else
        refused=$((refused + 1)) name+=": $(grep -m1 '^pagefs pg undo' "$T/said" | cut -c17-150)"
        like "$(<"$T/said")" \
            '(conflicts|used by a view|since|later|altered|as they were|t known).*pg recover' \
            'a refusal has its reason and a way out'
    fi
    [[ $wanted == *'CREATE TABLE s.t'*'"id"'* ]] || bail 'no state'
    ok "$name" diff <(state "$real") <(echo "$wanted") || diag "$history"
done
diag "refused: $refused of $rounds"
((rounds < 20)) || ok 'not all is refused' test $((refused * 10)) -lt $((rounds * 9))
pg_stop "$T/oracle" immediate
pg_stop "$T/m/pg" immediate
done_testing
