-- The source's oldest open transaction, in any database: its id, a description, and how to end it.
-- Without pg_read_all_stats, the start of another role's transaction is hidden.
with oldest as (
    select number, (number % 4294967296)::text as xid
    from txid_snapshot_xmin(txid_current_snapshot()) number)
select number,
       format('the prepared transaction %L of role %I in database %I, prepared %s ago', gid, owner,
              database, date_trunc('second', now() - prepared)),
       format('COMMIT PREPARED %1$L or ROLLBACK PREPARED %1$L in that database', gid)
from oldest join pg_prepared_xacts on transaction::text = xid
union all
select number,
       format('the transaction of process %s of role %I in database %I%s', pid,
              coalesce(usename, '?'), coalesce(datname, '?'),
              ', open for ' || date_trunc('second', now() - xact_start)),
       format('SELECT pg_terminate_backend(%s), which rolls it back', pid)
from oldest join pg_stat_activity on backend_xid::text = xid
