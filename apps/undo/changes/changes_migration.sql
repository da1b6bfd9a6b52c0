-- Finds the steps (see changes_survey.sql) that undo a migration. It runs on the trial server
-- (changes_migration.c) once the earlier tables and columns have been restored there, and compares
-- that server's relations with the relations before and after the migration.

CREATE FUNCTION pg_temp.undo_sequence_state(seq regclass, OUT state text) LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('SELECT concat(last_value, '', '', is_called::text) FROM %s', seq) INTO state;
END $$;

-- What a row gets that is inserted without a column, whether that is always the same, and whether
-- the column is NOT NULL.
CREATE FUNCTION pg_temp.undo_defaults(rel oid) RETURNS jsonb LANGUAGE sql AS $$
    SELECT jsonb_object_agg(attname, jsonb_build_array(coalesce(pg_get_expr(tree, rel), 'NULL'),
        attidentity = '' AND concat(tree) !~ 'SQLVALUEFUNCTION|COERCEVIAIO' AND NOT EXISTS (
            SELECT FROM regexp_matches(tree::text, 'funcid (\d+)', 'g') m
            JOIN pg_proc p ON p.oid = m[1]::oid WHERE provolatile <> 'i'), attnotnull))
    FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
    LEFT JOIN pg_attrdef ON (adrelid, adnum) = (rel, attnum), coalesce(adbin, typdefaultbin) tree
    WHERE attrelid = rel AND attnum > 0 AND attgenerated = ''
$$;

-- No function tells whether an expression is immutable, and the text of its tree may change.
DO $$ BEGIN
    CREATE TEMP TABLE undo_probe (a text DEFAULT lower('A'), b timestamptz DEFAULT now(),
        c date DEFAULT current_date, d date DEFAULT 'today'::text::date);
    IF (SELECT array_agg(key) FROM jsonb_each(pg_temp.undo_defaults('pg_temp.undo_probe'::regclass))
        WHERE (value->1)::bool) IS DISTINCT FROM '{a}' THEN
        RAISE 'with this release of Postgres, pagefs can''t tell which defaults are constant';
    END IF;
    DROP TABLE pg_temp.undo_probe;
END $$;

CREATE TEMP TABLE relation (id oid, name text, kind "char", file oid, unlogged bool, populated bool,
                            columns jsonb, shape jsonb, defaults jsonb, state text);
CREATE FUNCTION pg_temp.undo_relations() RETURNS SETOF pg_temp.relation LANGUAGE sql AS $$
    SELECT oid, oid::regclass::text, relkind, relfilenode, relpersistence = 'u', relispopulated, l,
        (SELECT coalesce(jsonb_object_agg(c->>0, c - 5 - 4 - 0), '{}')
         FROM jsonb_array_elements(l) c), -- {number: [name, type, modifier]}
        pg_temp.undo_defaults(oid),
        CASE relkind WHEN 'S' THEN pg_temp.undo_sequence_state(oid) END
    FROM pg_class, LATERAL (SELECT pg_temp.undo_column_list(oid) l) columns
    WHERE oid >= 16384 AND relkind IN ('r', 'm', 'S') AND relpersistence <> 't'
$$;
CREATE TEMP TABLE original AS SELECT * FROM pg_temp.undo_relations();

-- Objects are matched by name. What the migration has kept must stay what it is, or later work in
-- it would be lost.
CREATE PROCEDURE pg_temp.undo_judge_trial() LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO pg_temp.steps SELECT 'refusal',
            format('%s, or one of its columns, can''t be changed back in place', a.name)
        FROM pg_temp.earlier a JOIN pg_temp.original b USING (id)
        LEFT JOIN pg_temp.reversed c USING (id)
        WHERE a.kind <> 'm' AND (c.name IS DISTINCT FROM a.name OR EXISTS (
            SELECT FROM jsonb_each(a.shape)
            WHERE b.shape ? key AND c.shape->key->0 IS DISTINCT FROM value->0));
    INSERT INTO pg_temp.steps SELECT 'refusal', 'it has altered the unlogged table ' || a.name
        FROM pg_temp.earlier a JOIN pg_temp.original b USING (id)
        WHERE a.kind = 'r' AND (a.unlogged OR b.unlogged) AND
            (a.shape, a.file) <> (b.shape, b.file);
    INSERT INTO pg_temp.steps SELECT 'note', 'the columns of ' || name || ' get another order'
        FROM pg_temp.earlier a JOIN pg_temp.reversed c USING (name)
        WHERE jsonb_path_query_array(a.columns, '$[*][1]') <>
              jsonb_path_query_array(c.columns, '$[*][1]');
END $$;

-- a, b and c are a table before the migration, after it, and after its reversal.
CREATE PROCEDURE pg_temp.undo_list_reshaped() LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO pg_temp.steps SELECT v.kind, v.words, b.id
    FROM pg_temp.original b LEFT JOIN pg_temp.reversed c USING (id)
    LEFT JOIN pg_temp.earlier a ON a.name = c.name, LATERAL (VALUES
        ('hold', format('CALL pg_temp.undo_hold(%s, %L, %L)', b.id, b.name, b.shape)),
        ('first', format('CALL pg_temp.undo_note_later_rows(%s, %L, %L)', b.id, c.id IS NULL,
            ARRAY(SELECT value->>0 FROM jsonb_each(b.shape)
                  WHERE (c.shape->key) - 0 IS DISTINCT FROM value - 0))),
        ('second', format('CALL pg_temp.undo_keep_later_rows(%s, %L)', b.id,
            a.defaults - ARRAY(SELECT value->>0 FROM jsonb_each(c.shape) WHERE b.shape ? key)))
    ) v(kind, words)
    WHERE b.kind = 'r' AND (c.id IS NULL OR c.shape <> b.shape OR c.file <> b.file OR
                            a.id = b.id AND a.shape <> b.shape) ORDER BY b.id;
END $$;

CREATE FUNCTION pg_temp.undo_migration_steps(files jsonb, relations jsonb)
RETURNS SETOF pg_temp.steps LANGUAGE plpgsql AS $$
BEGIN
    CREATE TEMP TABLE earlier AS
        SELECT * FROM jsonb_populate_recordset(NULL::pg_temp.relation, relations);
    CREATE TEMP TABLE reversed AS SELECT * FROM pg_temp.undo_relations();
    CALL pg_temp.undo_judge_trial();
    CALL pg_temp.undo_list_reshaped();
    INSERT INTO pg_temp.steps SELECT 'table', format(E'%L, %s,\n    %L,\n    true, NULL, %s',
            c.name, CASE WHEN b.shape = c.shape THEN c.id::text ELSE 'NULL' END, c.columns, c.file),
            a.id, f.blocks, c.id
        FROM pg_temp.earlier a JOIN pg_temp.reversed c USING (name, kind)
        LEFT JOIN pg_temp.original b ON b.id = c.id
        LEFT JOIN pg_temp.undo_files(files) f ON f.rel = c.id
        WHERE a.kind = 'r' AND (f.rel = c.id OR (a.id, a.file, a.shape) <> (c.id, c.file, c.shape))
        ORDER BY a.id;
    INSERT INTO pg_temp.steps SELECT 'begin', pg_temp.undo_beginning(0::oid || array_agg(id))
        FROM pg_temp.steps WHERE kind = 'table';
    INSERT INTO pg_temp.steps SELECT 'last',
            format('CALL pg_temp.undo_sequence(%1$L, %1$L, %2$s)', name, a.state)
        FROM pg_temp.earlier a LEFT JOIN pg_temp.reversed c USING (name)
        WHERE a.kind = 'S' AND a.file IS DISTINCT FROM c.file;
    INSERT INTO pg_temp.steps SELECT v.*
        FROM pg_temp.earlier a LEFT JOIN pg_temp.reversed c USING (name), LATERAL (VALUES
            ('last', 'REFRESH MATERIALIZED VIEW ' || name),
            ('note', format('the materialized view %s is refreshed with today''s rows', name))) v
        WHERE a.kind = 'm' AND a.populated AND a.id IS DISTINCT FROM c.id ORDER BY c.id;
    RETURN QUERY TABLE pg_temp.steps;
END $$;

-- The trial doesn't get the earlier rows, and its own mustn't stand in the way of constraints.
CREATE PROCEDURE pg_temp.undo_empty_tables() LANGUAGE plpgsql AS $$
DECLARE
    rel regclass;
BEGIN
    FOR rel IN SELECT id FROM pg_temp.reversed WHERE kind = 'r' LOOP
        CONTINUE WHEN pg_relation_size(rel) = 0;
        EXECUTE format('TRUNCATE ONLY %s CASCADE', rel);
        COMMIT;
    END LOOP;
END $$;
