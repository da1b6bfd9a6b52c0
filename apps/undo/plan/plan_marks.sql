
-- Replication origins, which have no other effect, record what was taken back:
--     pagefs_undo_7421+2+5_16390[_HASH]  7421, 7423 and 7428 in a table; with the hash of --where
--     pagefs_undo_of_SYSTEM_7421_16390   the same, in the numbers of a logical follower
--     pagefs_undo_at_HASH_5000           a run in batches has committed so many rows
--     pagefs_undo_by_7500                this subtransaction has written rows for an undo
CREATE FUNCTION pg_temp.undo_marks(prefix text DEFAULT 'pagefs_undo_')
RETURNS TABLE (xid int8, rel oid, part text, mark text, writer int8) LANGUAGE sql AS $$
    SELECT sum(step::int8) OVER (PARTITION BY roname ORDER BY i)::int8, m[2]::oid, m[3], roname,
        o.xmin::text::int8
    FROM pg_replication_origin o,
        regexp_match(roname, '^' || prefix || '([0-9+]+)_(\d+)(_\w+)?$') m,
        unnest(string_to_array(m[1], '+')) WITH ORDINALITY u(step, i)
$$;
CREATE FUNCTION pg_temp.undo_numbers(prefix text) RETURNS SETOF int8 LANGUAGE sql AS $$
    SELECT substring(roname FROM '\d+$')::int8 FROM pg_replication_origin
    WHERE roname ~ ('^pagefs_undo_' || prefix || '_\d+$')
$$;
GRANT EXECUTE ON FUNCTION pg_temp.undo_numbers TO PUBLIC;
CREATE FUNCTION pg_temp.undo_hash(words text) RETURNS text LANGUAGE sql AS
    $$ SELECT left(encode(sha256(textsend(words)), 'hex'), 16) $$;

-- Whether an undo has written the row of a catalog that has this xmin.
CREATE FUNCTION pg_temp.undo_has_made(writer xid) RETURNS bool LANGUAGE sql AS $$
    SELECT EXISTS (SELECT FROM pg_replication_origin
                   WHERE xmin = writer AND starts_with(roname, 'pagefs_undo_'))
$$;
-- Today's number of a column. It has another if it was dropped, and an undo has brought it back.
CREATE FUNCTION pg_temp.undo_column_now(rel oid, number int2, name text) RETURNS int2
STABLE LANGUAGE sql AS $$
    SELECT min(attnum) FROM pg_attribute WHERE attrelid = rel AND NOT attisdropped AND
        (attnum = number OR attnum > number AND attname = name AND pg_temp.undo_has_made(xmin))
$$;

-- What the user has typed: words in hexadecimal, each followed by a space.
CREATE FUNCTION pg_temp.undo_words(hex text) RETURNS text[] LANGUAGE sql AS $$
    SELECT ARRAY(SELECT convert_from(decode(m[1], 'hex'), 'UTF8')
                 FROM regexp_matches(hex, '([^ ]*) ', 'g') m)
$$;
-- The columns that words such as [SCHEMA.]TABLE.COLUMN[=VALUE] mean, also in partitions.
CREATE FUNCTION pg_temp.undo_named_columns(words text[])
RETURNS TABLE (attrelid oid, attnum int2, attname name, value text) LANGUAGE sql AS $$
    SELECT attrelid, attnum, attname, substring(word FROM '^(?:"[^"]*"|[^"=])*=(.*)')
    FROM unnest(words) word, parse_ident(word, false) parts, cardinality(parts) n,
        pg_class c JOIN pg_namespace s ON s.oid = relnamespace, pg_attribute
    WHERE (n = 2 OR nspname = parts[n - 2]) AND relname = parts[n - 1] AND attname = parts[n] AND
        attrelid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid)))
$$;

-- The tables that [SCHEMA.]TABLE means.
CREATE FUNCTION pg_temp.undo_named_tables(word text) RETURNS SETOF oid LANGUAGE sql AS $$
    SELECT c.oid FROM parse_ident(word, false) parts, cardinality(parts) n,
        pg_class c JOIN pg_namespace s ON s.oid = relnamespace
    WHERE (n = 1 OR nspname = parts[n - 1]) AND relname = parts[n] AND relkind IN ('r', 'p') AND
        relpersistence <> 't'
$$;

-- Changes when objects are created, dropped or replaced, or columns are altered.
CREATE FUNCTION pg_temp.undo_schema_version() RETURNS text LANGUAGE sql AS $$
    WITH lasting AS (SELECT oid FROM pg_namespace WHERE nspname !~ '^pg_(toast|temp)'),
    rels AS (SELECT oid FROM pg_class WHERE oid >= 16384 AND relnamespace IN (TABLE lasting))
    SELECT concat(sum(hashtextextended(part, 0))) FROM (
        SELECT oid || oid::regclass::text FROM rels UNION ALL
        SELECT xmin::text FROM pg_attribute WHERE attrelid IN (TABLE rels) UNION ALL
        SELECT xmin::text FROM pg_constraint WHERE conrelid IN (TABLE rels) UNION ALL
        SELECT xmin::text FROM pg_trigger WHERE tgrelid IN (TABLE rels) UNION ALL
        SELECT xmin::text FROM pg_rewrite WHERE ev_class IN (TABLE rels) UNION ALL
        SELECT xmin::text FROM pg_policy WHERE polrelid IN (TABLE rels) UNION ALL
        SELECT xmin::text FROM pg_proc WHERE oid >= 16384 AND pronamespace IN (TABLE lasting)
    ) p(part)
$$;
