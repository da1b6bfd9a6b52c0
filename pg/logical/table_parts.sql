-- The parts of tables that ALTER TABLE adds and removes one by one, for a follower (parts.sql) and
-- for `pg diff` and `pg undo` (alter_parts.sql). This continues a WITH that has `chosen`: rows of
-- pg_class, each with its `name`.
, tables as (select *, 'ALTER TABLE ' || name as alter_table from chosen),
columns as (
    select a.*, t.name as rel, format('%s.%I', t.name, attname) as name, relkind, alter_table,
           format('%s ALTER %I', alter_table, attname) as alter_all,
           format('ALTER TABLE ONLY %s ALTER %I', t.name, attname) as alter_only
    from tables t join pg_attribute a on attrelid = t.oid
    where attnum > 0 and not attisdropped and relkind <> 'S'),
table_parts (kind, name, rel, definition, creation, removal) as (
    select 'DEFAULT', name, rel, value, alter_only || ' SET DEFAULT ' || value,
           alter_only || ' DROP DEFAULT'
    from columns join pg_attrdef on (adrelid, adnum) = (attrelid, attnum),
        pg_get_expr(adbin, adrelid) value
    where attgenerated = ''
    union all
    select 'NOT NULL', name, rel, '', alter_all || ' SET NOT NULL', alter_all || ' DROP NOT NULL'
    from columns where attnotnull
    union all
    select 'STATISTICS TARGET', name, rel, attstattarget::text,
           alter_only || ' SET STATISTICS ' || attstattarget, alter_only || ' SET STATISTICS -1'
    from columns where attstattarget >= 0 and relkind in ('r', 'p')
    union all
    select 'COLUMN OPTION', format('%s of %s', option_name, name), rel, option_value,
           format('%s SET (%I = %L)', alter_only, option_name, option_value),
           format('%s RESET (%I)', alter_only, option_name)
    from columns, pg_options_to_table(attoptions)
    where relkind in ('r', 'p') and option_name !~ '^pg_' -- such as pg_attver, which Postgres sets
    union all
    select 'STORAGE', c.name, rel, attstorage::text,
           format('%s SET STORAGE %s', alter_only, words->>attstorage::text),
           format('%s SET STORAGE %s', alter_only, words->>typstorage::text)
    from columns c join pg_type t on t.oid = atttypid,
        jsonb_build_object('p', 'PLAIN', 'e', 'EXTERNAL', 'm', 'MAIN', 'x', 'EXTENDED') words
    where attstorage <> typstorage and relkind in ('r', 'p')
    union all
    select 'COMPRESSION', name, rel, method, -- since Postgres 14
           alter_only || ' SET COMPRESSION ' || case method when 'p' then 'pglz' else 'lz4' end,
           alter_only || ' SET COMPRESSION default'
    from columns c, lateral (select to_jsonb(c)->>'attcompression') m (method)
    where attlen = -1 and method in ('p', 'l') and relkind in ('r', 'p')
    union all
    select 'OPTION', format('%s%s of %s', prefix, option_name, name), name, option_value,
           format('%s SET (%s%I = %L)', alter_table, prefix, option_name, option_value),
           format('%s RESET (%s%I)', alter_table, prefix, option_name)
    from tables t left join pg_class toast on toast.oid = t.reltoastrelid,
        lateral (values ('', t.reloptions), ('toast.', toast.reloptions)) o (prefix, list),
        pg_options_to_table(list)
    where t.relkind = 'r'
    union all
    select 'REPLICA IDENTITY', name, name, relreplident::text,
           alter_table || ' REPLICA IDENTITY ' || case relreplident when 'f'
               then 'FULL' else 'NOTHING' end,
           alter_table || ' REPLICA IDENTITY DEFAULT'
    from tables where relreplident in ('f', 'n') and relkind in ('r', 'p')
    union all
    select 'FORCED ROW SECURITY', name, name, '', alter_table || ' FORCE ROW LEVEL SECURITY',
           alter_table || ' NO FORCE ROW LEVEL SECURITY'
    from tables where relforcerowsecurity)
