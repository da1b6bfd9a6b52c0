#!/bin/bash
# tier: full
# pagefs undo refuses where DDL, of the mistake or since, would make rows wrong or lose them.
#
#     ONLY=WORD runs only the checks that have this word in their names
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

# refused REGEX NAME MISTAKE LATER: on a new table t.
refused() {
    [[ $2 = *"${ONLY-}"* ]] || return 0
    q "drop table if exists t cascade; create table t (id int primary key, v int, r app.role,
        at timestamptz default now()); insert into t values (1, 1, 'guest'), (2, 2, 'guest')"
    mistake "$3" && q "$4" || bail "$4"
    fails 1 "$1.*pagefs pg recover " "$2" undo
}

q "create schema app; create type app.role as enum ('guest', 'admin')"
refused "earlier columns can't hold" 'later values in a new column are never dropped' \
    'alter table t add w int, drop v' 'update t set w = 5 where id = 1'
if test -z "${ONLY-}"; then
    ok '... and the command for a copy works' eval "$(grep '^    pagefs pg recover' <<<"$err")"
    is "$(q "select sum(v), min(r) from before_$xid")" '3|guest' '... it brings the old rows'
fi
if [[ constant = *"${ONLY-}"* ]]; then
    q 'create table plain (id int primary key)'
    mistake 'alter table plain add w int, alter w set default 5' && q 'insert into plain values (1)'
    ok "a new column's constant default is no later work" undo
fi
refused 'converted the values' 'values that were converted since' \
    'delete from t where id = 1' 'alter table t alter v type bigint using v * 100'
refused 'VIEW public.later would be lost' 'a later view on a new column' \
    'alter table t add w int' 'create view later as select w from t'
refused 'would be dropped' 'later rows in a new table' \
    'create table fresh (i int)' 'insert into fresh values (1)'
refused 'changed again since' 'a table that was altered again' \
    'alter table t drop v' 'alter table t add v text'
refused "column at in the new rows of public.t isn't known" 'a default such as now()' \
    'alter table t drop at' 'insert into t values (3)'
refused 'conflicts: 1' "a replaced row doesn't get another's dropped value" \
    'alter table t drop v' 'delete from t where id = 1; insert into t values (1)'
refused 'may have converted' 'a conversion that no row shows' \
    'delete from t' 'alter table t alter v type numeric using v / 100.0'
refused 'has truncated' 'a table that was emptied since' 'delete from t' 'truncate t'
refused 'conflicts: 1' 'a new column that was filled since' \
    'delete from t where id = 1' 'alter table t add w int; update t set w = v'
refused 'type app.role .* has been altered' 'labels that have changed their meaning' \
    'delete from t' "alter type app.role rename value 'guest' to 'visitor';
    alter type app.role rename value 'admin' to 'guest'"
pg_stop "$m/pg" immediate
done_testing
