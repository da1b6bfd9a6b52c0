-- Checks the capacity of the server's lock table. Returns how many relations pg_dump would lock if
-- it left out those in pagefs.left_out; how many more the lock table can hold now; and a
-- max_locks_per_transaction at which all relations would fill half of the table. It is appended to
-- scope.sql, and locks no table.
--
-- Only the clients' share of the lock table counts. The background processes' share stays in
-- reserve, and covers pg_dump's roughly 150 locks on the catalogs.
, lockable as (
    select oid, name from relations
    where relkind in ('r', 'p') and is_readable or relkind in ('v', 'm')),
dumped as (
    select oid from lockable
    where not (select current_setting('pagefs.left_out')::jsonb) ? name),
-- Locking a table also locks its children.
with_children as (
    with recursive tree (oid) as (
        table dumped union select inhrelid from pg_inherits join tree on inhparent = oid)
    table tree),
-- Printing a view or a rule locks what it reads.
locked as (
    table with_children
    union
    select refobjid from pg_rewrite r join pg_depend on (classid, objid) = (r.tableoid, r.oid)
    where refclassid = 'pg_class'::regclass and ev_class in (table dumped)),
-- An object has one entry, however many sessions hold it, and none on the fast path.
counts (needed, held, clients) as (
    select (select count(*) from locked),
           (select count(distinct (locktype, database, relation, page, tuple, virtualxid,
                                   transactionid, classid, objid, objsubid)::text)
            from pg_locks where not fastpath and mode <> 'SIReadLock'),
           current_setting('max_connections')::int8
               + current_setting('max_prepared_transactions')::int8)
select needed,
       greatest(0, clients * current_setting('max_locks_per_transaction')::int8 - held),
       2 * (greatest(needed, (select count(*) from lockable)) + held) / clients + 1
from counts
