-- Lists the parts of a table that can be altered separately, each with the statements that add,
-- drop and change it. alter_sql.c appends this query to table_parts.sql.
select 'identity ' || attname, attidentity::text, null, alter_only || ' DROP IDENTITY'
from columns where attidentity <> ''
union all
select 'generated ' || attname, '', null, alter_all || ' DROP EXPRESSION'
from columns where attgenerated <> ''
union all
-- Since Postgres 18, NOT NULL is a constraint with a name.
select kind || ' ' || name, definition, creation, removal from table_parts
where kind <> 'NOT NULL' or current_setting('server_version_num')::int < 180000
union all
select 'constraint ' || conname, d, format('%s ADD CONSTRAINT %I %s', alter_table, conname, d),
       format('%s DROP CONSTRAINT %I', alter_table, conname)
from tables t join pg_constraint k on conrelid = t.oid, pg_get_constraintdef(k.oid) d
where contype in ('c', 'n') and conislocal
union all
-- An unlogged table is empty on our copy of A, so it must be emptied before B's rows are inserted.
select 'unlogged', '', alter_table || ' SET UNLOGGED',
       format('%s SET LOGGED; DELETE FROM ONLY %s', alter_table, name)
from tables where relpersistence = 'u'
