-- Lists the objects that pg_dump leaves out of a schema dump. The columns are: kind, name, the SQL
-- that creates the object, the SQL that drops it, schema, and owner.
SELECT 'EXTENSION VERSION', extname::text,
    format('ALTER EXTENSION %I UPDATE TO %L;', extname, extversion), '', '', ''
FROM pg_extension
UNION ALL
SELECT 'COMMENT', 'LARGE OBJECT ' || objoid,
    format('COMMENT ON LARGE OBJECT %s IS %L;', objoid, description), '', '', ''
FROM pg_description WHERE classoid = 'pg_largeobject'::regclass
UNION ALL
-- pg_dump takes this schema for granted, as initdb makes it. Before Postgres 15 it can't tell
-- whether a new one has the same privileges, so none is made there, and the SQL is refused.
SELECT 'SCHEMA', 'public', CASE WHEN current_setting('server_version_num')::int < 150000
    THEN 'SELECT ''public''::regnamespace;' ELSE
    E'CREATE SCHEMA public;\nGRANT USAGE ON SCHEMA public TO PUBLIC;\n'
    'COMMENT ON SCHEMA public IS ''standard public schema'';' END,
    'DROP SCHEMA public;', '', pg_get_userbyid(nspowner)::text
FROM pg_namespace WHERE nspname = 'public'
