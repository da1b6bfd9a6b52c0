
-- The tools for a migration. Its reversal drops, adds and converts columns, and may rewrite tables.
-- So the rows that hold later work are noted by their keys before, and looked up again afterwards.
SET default_tablespace = '';
SET default_table_access_method = heap;

CREATE TEMP TABLE undo_held (rel oid, key int2[], risky int2[]);
CREATE TEMP TABLE undo_later_rows (rel oid, key text[], origin int8, changed int8, risky text[],
                                   data jsonb); -- the whole row, for the side table
CREATE TEMP TABLE undo_new_rows (place tid);
GRANT SELECT ON undo_new_rows TO PUBLIC;

CREATE PROCEDURE pg_temp.undo_expect_schema(version text) LANGUAGE plpgsql AS $$
BEGIN
    IF pg_temp.undo_schema_version() <> version THEN
        RAISE 'the schema has changed since this SQL was made; run pagefs undo again';
    END IF;
END $$;

-- Lock a table whose columns change. shape: as the migration has left them.
CREATE PROCEDURE pg_temp.undo_hold(rel oid, name text, shape jsonb) LANGUAGE plpgsql AS $$
DECLARE
    expected jsonb := (SELECT jsonb_object_agg(
        coalesce(pg_temp.undo_column_now(rel, key::int2, value->>0), 0), value)
        FROM jsonb_each(shape));
    actual jsonb := (
        SELECT jsonb_object_agg(attnum, jsonb_build_array(attname, atttypid::int8, atttypmod))
        FROM pg_attribute WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped);
BEGIN
    IF to_regclass(name) IS DISTINCT FROM rel OR expected IS DISTINCT FROM actual THEN
        RAISE 'table % has been altered or replaced since', name;
    END IF;
    EXECUTE format('LOCK TABLE ONLY %s', rel::regclass);
END $$;

-- These columns of the row t as an array of texts, in which 3 and 3.00 are the same.
CREATE FUNCTION pg_temp.undo_texts(rel oid, numbers int2[]) RETURNS text LANGUAGE sql AS $$
    SELECT format('ARRAY[%s]::text[] COLLATE "C"', string_agg(format(CASE
        WHEN attisdropped THEN 'NULL'
        WHEN atttypid = 'numeric'::regtype THEN 'trim_scale(t.%I)::text'
        ELSE '%2$s' END, attname, pg_temp.undo_as_text('t.', attname)),
        ', ' ORDER BY array_position(numbers, attnum)))
    FROM pg_attribute WHERE attrelid = rel AND attnum = ANY (numbers)
$$;

-- Later work has no place in the earlier schema, so it needs the side table.
CREATE PROCEDURE pg_temp.undo_need_side_table(why text) LANGUAGE sql AS $$
    INSERT INTO pg_temp.undo_obstacles SELECT why, 'side-table', 'undo_' || xid
    FROM pg_temp.undo_options WHERE side_table IS NULL
$$;

-- A column's value in the row t with the proof p, if later work may have set it, and it isn't the
-- column's constant default.
CREATE FUNCTION pg_temp.undo_later_value(rel oid, number int2) RETURNS text LANGUAGE sql AS $$
    SELECT format('CASE WHEN %L OR p.origin <> 0 AND p.changed & %s = 0 THEN NULL
                        WHEN concat(t.%I) IN (%L, %s) THEN NULL ELSE (%s)[1] END',
        attgenerated <> '', pg_temp.undo_bit(attnum), attname, array_to_string(attmissingval, ''),
        coalesce('concat(' || pg_get_expr(adbin, rel) || ')', 'NULL'),
        pg_temp.undo_texts(rel, ARRAY[attnum]))
    FROM pg_attribute
    LEFT JOIN pg_attrdef ON (adrelid, adnum) = (rel, attnum) AND adbin::text ~ '^.CONST '
    WHERE (attrelid, attnum) = (rel, number)
$$;

-- goes: the table is dropped. altered: the columns that are dropped or converted.
CREATE PROCEDURE pg_temp.undo_note_later_rows(rel regclass, goes bool, altered name[])
LANGUAGE plpgsql AS $$
DECLARE
    key int2[] := (SELECT conkey FROM pg_constraint WHERE conrelid = rel AND contype = 'p');
    risky int2[]; later_values text; data text := 'NULL'; n int8;
BEGIN
    SELECT array_agg(attnum), string_agg(pg_temp.undo_later_value(rel, attnum), ', ')
    INTO risky, later_values FROM pg_attribute WHERE attrelid = rel AND attname = ANY (altered);
    IF (pg_temp.undo_chosen()).side_table IS NOT NULL THEN
        data := pg_temp.undo_as_json('t.', ARRAY(SELECT attname FROM pg_attribute
            WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped AND attgenerated = ''));
    END IF;
    EXECUTE format('INSERT INTO pg_temp.undo_later_rows
        SELECT $1, %s, p.origin, p.changed, ARRAY[%s]::text[], %s FROM ONLY %s t
        LEFT JOIN pg_temp.undo_proofs p ON
            (p.file, p.place, p.writer) = (pg_relation_filenode($1), t.ctid, t.xmin::text::int8)
        WHERE NOT EXISTS (SELECT FROM pg_temp.undo_writers w WHERE w.xid = t.xmin::text::int8)',
        pg_temp.undo_texts(rel, key), later_values, data, rel) USING rel;
    GET DIAGNOSTICS n = ROW_COUNT;
    IF n > 0 AND goes THEN
        CALL pg_temp.undo_need_side_table(
            format('later work has written %s rows in %s, which would be dropped', n, rel));
        INSERT INTO pg_temp.undo_aside SELECT $1, 'its table is dropped', l.data
        FROM pg_temp.undo_later_rows l WHERE l.rel = $1;
        RETURN;
    ELSIF n > 0 AND key IS NULL THEN
        RAISE 'later work has written % rows in %, which has no primary key', n, rel;
    END IF;
    INSERT INTO pg_temp.undo_held SELECT rel, key, risky WHERE n > 0;
    INSERT INTO pg_temp.undo_reshaped VALUES (rel);
    ANALYZE pg_temp.undo_later_rows (rel);
END $$;

-- Ask for --fill, and suggest the type's empty value.
CREATE PROCEDURE pg_temp.undo_need_fill(rel regclass, col name) LANGUAGE sql AS $$
    INSERT INTO pg_temp.undo_obstacles
    SELECT format('column %I is NOT NULL, and its value in the new rows of %s isn''t known; '
                  '--fill gives them one', col, rel),
        'fill', format('%s.%I=%s', rel, col, CASE typcategory WHEN 'S' THEN '' WHEN 'N' THEN '0'
            WHEN 'B' THEN 'false' WHEN 'A' THEN '{}' WHEN 'D' THEN 'now' ELSE 'VALUE' END)
    FROM pg_attribute JOIN pg_type y ON y.oid = atttypid WHERE (attrelid, attname) = (rel, col)
$$;

-- A row that was inserted while a column was missing gets the value of --fill, or the default.
CREATE PROCEDURE pg_temp.undo_fill_new_rows(id regclass, later text, defaults jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    o pg_temp.undo_options := pg_temp.undo_chosen(); c record; back text;
BEGIN
    FOR c IN SELECT attname, coalesce(quote_literal(f.value), d.value->>0) AS expression,
            f.value IS NOT NULL OR (d.value->1)::bool is_constant, (d.value->2)::bool is_required,
            f.value IS NOT NULL OR atthasmissing OR d.value - 2 <> '["NULL", true]' is_due
        FROM jsonb_each(defaults) d JOIN pg_attribute ON attrelid = id AND attname = key
        LEFT JOIN pg_temp.undo_named_columns(o.fills) f USING (attrelid, attname)
    LOOP
        CONTINUE WHEN NOT c.is_due AND NOT c.is_required;
        IF c.is_due AND
           EXISTS (SELECT FROM pg_temp.undo_later_rows WHERE rel = id AND origin IS NULL) THEN
            RAISE 'it isn''t known which rows of % are new, and need the default of column %', id,
                quote_ident(c.attname);
        END IF;
        DELETE FROM pg_temp.undo_new_rows;
        EXECUTE format('INSERT INTO pg_temp.undo_new_rows SELECT t.ctid %s AND l.origin = 0',
                       later);
        CONTINUE WHEN NOT EXISTS (TABLE pg_temp.undo_new_rows);
        IF c.is_required AND c.expression = 'NULL' THEN
            CALL pg_temp.undo_need_fill(id, c.attname);
            CONTINUE;
        ELSIF NOT c.is_constant AND NOT o.overwrite THEN
            INSERT INTO pg_temp.undo_obstacles VALUES (format(
                'the value of column %I in the new rows of %s isn''t known; --on-conflict '
                'keep,overwrite computes its default now', c.attname, id),
                'on-conflict', 'overwrite');
            CONTINUE;
        END IF;
        back := pg_temp.undo_silence(id);
        PERFORM pg_temp.undo_as_owner(id, NULL, format('UPDATE ONLY %s SET %I = %s
            WHERE ctid = ANY (ARRAY(TABLE pg_temp.undo_new_rows))', id, c.attname, c.expression));
        EXECUTE back;
    END LOOP;
END $$;

-- defaults: {name: [expression, is constant, is NOT NULL]} for the columns that have come back.
CREATE PROCEDURE pg_temp.undo_keep_later_rows(id regclass, defaults jsonb) LANGUAGE plpgsql AS $$
DECLARE
    h pg_temp.undo_held := (SELECT x FROM pg_temp.undo_held x WHERE rel = id);
    later text; lost int8;
BEGIN
    IF h.rel IS NULL THEN RETURN; END IF;
    later := format('FROM pg_temp.undo_later_rows l LEFT JOIN ONLY %s t ON l.key = %s
        WHERE l.rel = %s', id, pg_temp.undo_texts(id, h.key), id::oid);
    EXECUTE format('INSERT INTO pg_temp.undo_aside
        SELECT $1, ''a column is dropped or converted'', l.data %s AND EXISTS (
            SELECT FROM unnest(l.risky, %s) v(old, new)
            WHERE v.old IS NOT NULL AND v.old IS DISTINCT FROM v.new)',
        later, pg_temp.undo_texts(id, h.risky)) USING id;
    GET DIAGNOSTICS lost = ROW_COUNT;
    IF lost > 0 THEN
        CALL pg_temp.undo_need_side_table(format('later work has written values in %s rows of %s '
                                                 'that its earlier columns can''t hold', lost, id));
    END IF;
    EXECUTE format('SELECT count(*) %s AND t.ctid IS NULL', later) INTO lost;
    IF lost > 0 THEN
        RAISE 'later work has written % rows of % with keys that its earlier columns can''t hold',
            lost, id;
    END IF;
    CALL pg_temp.undo_fill_new_rows(id, later, defaults);
    EXECUTE format('INSERT INTO pg_temp.undo_proofs
        SELECT $1, t.ctid, t.xmin::text::int8, l.origin, l.changed %s', later)
    USING pg_relation_filenode(id);
END $$;

-- Statements that evaluate a table's expressions run as its owner.
CREATE PROCEDURE pg_temp.undo_migrate(statement text) LANGUAGE plpgsql AS $$
DECLARE
    name CONSTANT text := '(?:"[^"]*"|[^ "])+';
    rel regclass := to_regclass(substring(statement FROM format('^ALTER TABLE (?:ONLY )?(%1$s)\s+'
        '(?:ADD COLUMN|ADD CONSTRAINT %1$s CHECK|ALTER %1$s (?:TYPE|DROP NOT NULL;))', name)));
BEGIN
    IF statement ~ ' FOREIGN KEY ' AND EXISTS (SELECT FROM pg_temp.undo_conflicts
        JOIN pg_temp.undo_tables t USING (n) JOIN pg_temp.undo_returning_keys ON confrelid = t.rel
        WHERE removed > 0) THEN
        RAISE 'rows can''t be skipped while a foreign key to their table comes back';
    ELSIF rel IS NULL THEN
        EXECUTE statement;
    ELSE
        PERFORM pg_temp.undo_as_owner(rel, NULL, statement);
    END IF;
END $$;
