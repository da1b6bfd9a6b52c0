#!/bin/bash
# tier: quick
# sanitizers: address
# postgres: each version
# pagefs undo where it has only the bytes of rows, from the WAL, and a side has to decode them.
# The cluster has data checksums.
. "$(dirname "$0")/../../lib.sh"
initdb_options=(--data-checksums)
. "$(dirname "$0")/spared.sh"

lz4=$(q "select 'set default_toast_compression = lz4;' from pg_settings
    where name = 'default_toast_compression' and 'lz4' = any (enumvals)")
generated=stored
! pg_since 18 || generated=virtual

# In docs, a and b can each fill most of a page, and r has the name of an alias in pagefs' queries.
# The rows are older than some columns, of which `terms` has a compressed default.
both "create function noise(n int, times int) returns text language sql
        as 'select string_agg(repeat(md5(i::text), times), null) from generate_series(1, n) i';
    create type pair as (x int, y text);
    create table docs (id int primary key, gap int2, r pair, a text, b text, n int8 not null,
        twice int8 generated always as (id * 2) $generated);
    alter table docs alter a set storage main, alter b set storage main, drop gap;
    insert into docs values (1, (1, 'then'), noise(200, 1), null, 0), (2, null, '', '', 0),
        (3, null, noise(900, 1), noise(900, 9), 0);
    alter table docs add flag bool default true, add price numeric default 1.50;
    create table sessions (gap int, n int not null, token text primary key);
    alter table sessions drop gap; insert into sessions values (1, 'old');
    create table visits (id int primary key, token text references sessions, twice int);
    insert into visits values (1, 'old', 2), (2, 'old', 2);
    alter table visits add terms text default repeat('long', 9000);
    $lz4 alter table visits add small_print text default repeat('print', 9000)"

mistake "update docs set a = 'wrong' where id < 3; delete from visits where id = 1" && first=$xid
q "update docs set a = 'wrong' where id = 2" -d spared
both "$lz4 update docs set b = noise(200, 1) where id = 1; update docs set n = 1 where id = 3;
    insert into docs values (5, (5, 'new'), noise(800, 1), noise(800, 90), 0);
    insert into docs (id, n) select generate_series(6, 6000), 0"
mistake 'delete from docs where id > 2'
ok 'two mistakes with other work between them' undo "$first" --where 'twice <> 4'
as_if_spared '... are taken back' "select count(*), md5(string_agg(d::text, '' order by id))
    from docs d"
as_if_spared '... with the values of newer columns' 'select md5(v::text) from visits v order by id'

mistake 'delete from visits'
q "delete from sessions; insert into sessions values (2, 'old'), (3, 'new')"
json '[.conflicts[].reason[:42]] | unique[]' 'its parent in public.sessions was replaced' \
    'a key that has passed to another row is recognized' undo -j
pg_stop "$m/pg" immediate
done_testing
