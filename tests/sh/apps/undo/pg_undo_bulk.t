#!/bin/bash
# tier: full
# pagefs undo of updates that fill many chunks and more than a megabyte of WAL.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

state="select count(*), md5(string_agg(t::text, '' order by id)) from t"
edges='id in (0, 9, -1, -9, 10, -99, 2999) or id between 50 and 190'
both "create domain positive as int not null check (value > 0);
    create table t (id int8 primary key, v text, list text[], code char(3), n positive, visits int);
    insert into t select i, v, array[v, null], left(v, 2), 1, 0
    from (select generate_series(-3000, 5000)
          union values (1::int8 << 63), (~(1::int8 << 63))) g(i),
        lateral (select (array[null, '', 'NULL', 'null', ' a ', '{\"', '\\', '''', '(,)', E'\\n'])
                 [abs(i % 10) + 1]) x(v)"

# Another transaction commits while the mistake runs, in a row that the mistake then overwrites.
q "update t set v = 'meanwhile' where id = 7" -d spared
xid=$(q commit -c 'begin; select txid_current()' -c "update t set v = 'x' where id < -2900" \
    -c "\\! $PGBIN/psql -Xq -p $port -c \"update t set v = 'meanwhile' where id = 7\"" \
    -c "update t set v = 'x'; update t set v = 'y', list = null, code = 'z'")
both "update t set visits = visits + 1 where $edges"
like "$(undo)" 'public.t +0 +8003 +0 +0' 'all rows are updated'
as_if_spared '... with awkward values, and with the work during and after the mistake' "$state"

mistake "update t set n = 2, v = case when id > 4000 then null else v end"
both "update t set visits = visits + 1 where $edges"
both "update t set n = 3 where id = 777"
is "$(undo --batch 3000 --on-conflict skip --json | jq -c '[.batches, .conflicts[].row[:5]]')" \
    '[3,"(777,"]' 'batches find the one conflict in a domain'
as_if_spared '... and restore the rest' "$state"

mistake "update t set v = case id when 4500 then repeat('x', 3000000) else 'x' end"
both "update t set visits = visits + 1 where $edges"
ok 'a row that is too large for a chunk' undo
as_if_spared '... comes back with the others' "$state"

mistake "update t set v = 'x'; delete from t where id in (-10, 99, 100, 1::int8 << 63)"
like "$(undo)" 'public.t +4 +7999 +0 +0' 'negative keys are paired around missing rows'
as_if_spared '... which come back' "$state"

# An undo needs only the places of the rows that it has written itself.
places() {
    control "$(q "select json_build_object('op', 'pg.writes', 'xids', '+$xid', 'page_bytes', 8192,
        'files', json_build_array(json_build_object('tablespace', 1663, 'database', oid::int,
            'number', pg_relation_filenode('t')::int)) $1)
        from pg_database where datname = 'postgres'")" | jq -j '.. | .lines? // empty'
}
places ", 'brief', '+$xid'" >"$T/brief"
is "$(awk '{ for (i = 0; i < ($2 ? 1 : $6); i++) print $4 + i }' "$T/brief" | cksum)" \
    "$(places '' | cut -d' ' -f4 | cksum)" 'a brief list of writes has the same places'
is "$(awk '!$2 { rows += $6 } END { print rows, NR < rows / 2 }' "$T/brief")" '8003 1' '... in runs'

done_testing
