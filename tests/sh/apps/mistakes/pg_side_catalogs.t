#!/bin/bash
# tier: full
# postgres: each version
# pg diff and pg recover change the catalogs of a side, to reach what a server would refuse.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../undo/spared.sh"

q 'create table t (id int primary key)' -d spared
PGDATABASE=spared mistake 'insert into t values (1)' && first=$xid
q 'create schema app; create extension xml2 schema app; create table app.t as select 7 id'
mistake 'alter database spared allow_connections false'
says 'spared.*public.t' 'a database that allows no connections is compared' \
    pagefs pg diff "main@before-xid:$first" "main@xid:$xid"
ok "a schema is recovered under a new name, with an extension that can't be moved" \
    pagefs pg recover "main@xid:$xid" -d postgres --schema app --as old
is "$(q "select id, extnamespace::regnamespace, extrelocatable from old.t, pg_extension
    where extname = 'xml2'")" '7|app|f' '... which stays where it is'
pg_stop "$m/pg" immediate
done_testing
