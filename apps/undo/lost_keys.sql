-- The functions that lost_keys.c runs on a temporary server, to list the keys that rows have lost
-- by a delete or an update. Keys and digests must match those that undo_is_intruder() computes.

-- origin: where this side has the row. place: where the scratch table lost_keys_OID has a row with
-- only the key.
CREATE TEMP TABLE IF NOT EXISTS lost_keys_raw
    (rel regclass, numbers jsonb, origin tid, xid int8, kind text, place tid);

-- The names of the columns with these numbers.
CREATE OR REPLACE FUNCTION pg_temp.lost_keys_names(rel oid, numbers jsonb) RETURNS jsonb
LANGUAGE sql AS $$
    SELECT jsonb_agg(attname ORDER BY i)
    FROM jsonb_array_elements_text(numbers) WITH ORDINALITY u(number, i)
    JOIN pg_attribute ON (attrelid, attnum) = (rel, number::int2)
$$;

-- A list with a template filled in for each of these columns that the table has.
CREATE OR REPLACE FUNCTION pg_temp.lost_keys_list(rel oid, names jsonb, template text) RETURNS text
LANGUAGE sql AS $$
    SELECT string_agg(format(template, attname), ', ' ORDER BY i)
    FROM jsonb_array_elements_text(names) WITH ORDINALITY u(name, i)
    JOIN pg_attribute ON attrelid = rel AND attname = name AND NOT attisdropped
$$;

-- Turn lost_keys_raw into rows for undo_key_events.
CREATE OR REPLACE FUNCTION pg_temp.lost_keys_decode()
RETURNS TABLE (source text, key text[], digest int8, xid int8, kind text) LANGUAGE plpgsql AS $$
DECLARE
    k record;
BEGIN
    FOR k IN SELECT DISTINCT rel, numbers FROM pg_temp.lost_keys_raw LOOP
        RETURN QUERY EXECUTE format($query$
            SELECT concat(r.rel::oid, ' ', r.numbers), ARRAY[%s],
                (SELECT hashtextextended(concat(ROW(p.*)) COLLATE "C", 0) FROM ONLY %s p
                 WHERE p.ctid = r.origin), r.xid, r.kind
            FROM pg_temp.lost_keys_raw r JOIN pg_temp.lost_keys_%s decoded ON decoded.ctid = r.place
            WHERE (r.rel, r.numbers) = ($1, $2) $query$,
            pg_temp.lost_keys_list(k.rel, pg_temp.lost_keys_names(k.rel, k.numbers),
                                   'concat(decoded.%I) COLLATE "C"'), k.rel, k.rel::oid)
        USING k.rel, k.numbers;
    END LOOP;
    IF FOUND THEN TRUNCATE pg_temp.lost_keys_raw; END IF;
END $$;

CREATE OR REPLACE FUNCTION pg_temp.lost_keys_describe(rel oid, numbers jsonb) RETURNS jsonb
LANGUAGE sql AS $$
    SELECT jsonb_build_object('oid', oid, 'name', oid::regclass::text, 'numbers', numbers,
                              'key', pg_temp.lost_keys_names(rel, numbers))
    FROM pg_class WHERE oid = rel AND relkind = 'r'
$$;

-- Show the keys and digests of the described table. The earlier side adds its columns to the
-- description, so that the later one ignores new ones. Returns NULL if there is no such key.
CREATE OR REPLACE FUNCTION pg_temp.lost_keys_make_view(described jsonb) RETURNS jsonb
STRICT LANGUAGE plpgsql AS $$
DECLARE
    same oid := (SELECT oid FROM pg_class WHERE oid = (described->>'oid')::oid);
    rel regclass := coalesce(same::regclass, to_regclass(described->>'name'));
    names jsonb := coalesce(pg_temp.lost_keys_names(same, described->'numbers'), described->'key');
    key text := pg_temp.lost_keys_list(rel, names, 'concat(p.%I) COLLATE "C"');
    columns jsonb := coalesce(described->'columns', (
        SELECT jsonb_agg(attname ORDER BY attnum) FROM pg_attribute
        WHERE attrelid = rel AND attnum > 0));
BEGIN
    IF key IS NULL THEN RETURN NULL; END IF;
    EXECUTE format('CREATE OR REPLACE TEMP VIEW lost_keys_view (key, digest) AS
        SELECT ARRAY[%s], hashtextextended(concat(ROW(%s)) COLLATE "C", 0) FROM ONLY %s p',
        key, pg_temp.lost_keys_list(rel, columns, 'p.%I'), rel);
    RETURN described || jsonb_build_object('columns', columns);
END $$;
