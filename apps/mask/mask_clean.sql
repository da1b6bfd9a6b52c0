-- Drops the other databases and the statistics, which could reveal unmasked data. It runs as a
-- superuser after masking. $1 is the database's login role.
with version as (select current_setting('server_version_num')::int / 10000 as major),
others as (select * from pg_database where datname not in (current_database(), 'template0')),
-- Copying files writes half as much as the newer way through the WAL.
fresh as (select ' template template0' ||
  case when major >= 15 then ' strategy file_copy' else '' end as source from version)

-- A subscription would keep its database from being dropped.
select format('delete from pg_subscription where subdbid = %s', oid) from others
union all select format('alter database %I is_template false', datname) from others
  where datistemplate
union all select format('drop database %I with (force)', datname) from others
union all select 'create database template1 is_template true' || source from fresh
union all select format('create database postgres owner %I', $1::text) || source from fresh
  where current_database() <> 'postgres'

-- A logical follower's notes about the source's tables (pg/logical/ledger.sql).
union all select 'delete from pg_description where objsubid < 0'

-- ADD COLUMN leaves its default in the catalog, for the rows that existed then. A value that no row
-- has any more was masked. format() runs none of the users' casts or operators.
union all select format($$update pg_attribute set atthasmissing = false, attmissingval = null
    where (attrelid, attnum) = (%s, %s)
    and not exists (select from only %s where format('%%s', %I) collate "C" = %L)$$,
    attrelid, attnum, attrelid::regclass, attname, (attmissingval::text::text[])[1])
  from pg_attribute join pg_class c on c.oid = attrelid
  where atthasmissing and relkind = 'r' and relpersistence <> 't'

-- ANALYZE would keep the statistics of a table that the mask has emptied. Before Postgres 15,
-- extended statistics must keep their row.
union all select 'delete from pg_statistic'
union all select case when major >= 15 then 'delete from pg_statistic_ext_data' else
  'update pg_statistic_ext_data set stxdmcv = null, stxdndistinct = null, stxddependencies = null'
  || case when major = 14 then ', stxdexpr = null' else '' end end from version
