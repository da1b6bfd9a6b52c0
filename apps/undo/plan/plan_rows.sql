
-- The columns that an UPDATE can't be trusted with: unique values may have to swap.
CREATE FUNCTION pg_temp.undo_fixed_columns(rel regclass) RETURNS name[] LANGUAGE sql AS $$
    WITH used AS (
        SELECT unnest(indkey::int2[] || ARRAY(SELECT refobjsubid::int2 FROM pg_depend WHERE
            (classid, objid, refobjid) = ('pg_class'::regclass, indexrelid, rel))) AS number
        FROM pg_index WHERE indrelid = rel AND (indisunique OR indisexclusion)),
    columns AS (SELECT *, attnum IN (TABLE used) AS is_used FROM pg_attribute
                WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped)
    SELECT ARRAY(SELECT attname FROM columns WHERE attgenerated = '' AND
        (is_used OR attidentity = 'a' OR
                 EXISTS (SELECT FROM columns WHERE is_used AND attgenerated <> '')))
$$;
-- Today's columns that can be written: those that it had then, or the others.
CREATE FUNCTION pg_temp.undo_columns(t pg_temp.undo_tables, old bool) RETURNS name[]
    LANGUAGE sql AS $$
    SELECT ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = t.rel AND attnum > 0 AND
        NOT attisdropped AND attgenerated = '' AND (attname = ANY (t.known)) = old ORDER BY attnum)
$$;

-- Whether the row t is the very version that the transaction has left.
CREATE FUNCTION pg_temp.undo_untouched(rel regclass) RETURNS text LANGUAGE sql AS $$
    SELECT CASE WHEN pg_temp.undo_horizon() IS NOT NULL THEN 'false'
        WHEN $1 IN (TABLE pg_temp.undo_reshaped) THEN format(
            '((SELECT true FROM pg_temp.undo_proofs p WHERE (p.file, p.place, p.writer) =
               (%s::oid, t.ctid, t.xmin::text::int8) LIMIT 1) IS NULL)', pg_relation_filenode($1))
        ELSE format('(t.xmin = %L OR (SELECT true FROM pg_temp.undo_writers w
                                      WHERE w.xid = t.xmin::text::int8) IS TRUE)', xid) END
    FROM pg_temp.undo_options
$$;

-- Queries for the earlier rows in the batches and in the chunks, if there are any. Only the key and
-- `cols` can be read from them. An id is that of the first row of 64, times 64, plus an offset.
CREATE FUNCTION pg_temp.undo_sources(t pg_temp.undo_tables, cols name[]) RETURNS SETOF text
LANGUAGE sql AS $$
    SELECT format('SELECT (first + i / 128 * 64) * 64 + i / 2 %% 64 id,
            r::pg_temp.undo_row_%1$s known_row
        FROM pg_temp.undo_batches_%1$s, unnest(pairs) WITH ORDINALITY u(r, i)
        WHERE i %% 2 = 1 AND NOT contested OFFSET 0', t.n)
    WHERE pg_relation_size('pg_temp.undo_batches_' || t.n) > 0
    UNION ALL
    SELECT format('SELECT id, ROW(%2$s)%3$s::pg_temp.undo_row_%1$s known_row
        FROM (SELECT generate_series(first * 64, first * 64 + size - 1) id, %4$s
              FROM pg_temp.undo_chunks_%1$s) c %5$s', t.n,
        string_agg(CASE WHEN is_read THEN 'c' || i ELSE 'NULL' END, ', ' ORDER BY i),
        CASE WHEN whole THEN '::text' END,
        string_agg(format('unnest(columns[%1$s]::text[])::%2$s c%1$s', i,
            CASE WHEN whole THEN 'text' ELSE format_type(atttypid, atttypmod) END), ', ')
            FILTER (WHERE is_read),
        CASE WHEN whole THEN 'OFFSET 0' END)
    FROM (SELECT cols || array_agg(attname) needed FROM pg_constraint JOIN pg_attribute
          ON attrelid = conrelid AND attnum = ANY (conkey)
          WHERE conrelid = t.rel AND contype = 'p') k,
        unnest(t.fields) WITH ORDINALITY f(name, i)
            LEFT JOIN pg_attribute ON (attrelid, attname) = (t.rel, name),
        LATERAL (SELECT NOT needed <@ t.plain whole) w,
        LATERAL (SELECT whole OR name = ANY (needed) is_read) r
    WHERE pg_relation_size('pg_temp.undo_chunks_' || t.n) > 0 GROUP BY whole
$$;

-- The common case needs no plan: updates of untouched rows, in columns that are part of no key.
-- The test of s.id is never true; it keeps the planner from searching the table by xmin.
CREATE FUNCTION pg_temp.undo_update_quickly(t pg_temp.undo_tables) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    cols name[] := ARRAY(SELECT unnest(t.changed) INTERSECT
                         SELECT unnest(pg_temp.undo_columns(t, true)));
    action text := 'UPDATE ONLY %s t SET (%s) = ROW(%s) FROM %s RETURNING s.id';
    source text; pages int8 := pg_relation_size(t.rel) / current_setting('block_size')::int;
    -- A hash join beats the index if it finds many rows on each page, and the keys fit in memory.
    scans bool := t.changes > 10 * pages AND pages < 50000;
BEGIN
    IF t.key_match IS NULL OR t.added + t.removed + t.untraced > 0 OR cols = '{}' OR
        cols && pg_temp.undo_fixed_columns(t.rel) OR t.changed && ARRAY(
            SELECT attname FROM pg_temp.undo_foreign_keys JOIN pg_attribute
            ON attrelid = conrelid AND attnum = ANY (conkey) WHERE conrelid = t.rel) OR EXISTS (
            SELECT FROM pg_temp.undo_all_keys(t.rel) k WHERE k.refers AND t.changed && k.columns AND
                (pg_temp.undo_may_be_orphan(k) OR
                 k.parent IN (SELECT family FROM pg_temp.undo_tables WHERE removed > 0))) OR
        EXISTS (SELECT FROM pg_temp.undo_identifiers(t) WHERE is_firm) OR
        EXISTS (SELECT FROM pg_temp.undo_formulas_of(t) WHERE col = ANY (t.changed)) THEN
        RETURN;
    END IF;
    -- A rehearsal needn't write what no constraint, invariant or check can reject.
    IF (pg_temp.undo_chosen()).stage = 'rehearsal' AND NOT EXISTS (
        SELECT FROM pg_temp.undo_options WHERE has_ddl OR is_checked UNION ALL
        SELECT FROM pg_temp.undo_formulas_of(t) UNION ALL
        SELECT FROM pg_temp.undo_all_keys(t.rel) k WHERE k.refers AND t.changed && k.columns AND
            k.parent IN (SELECT family FROM pg_temp.undo_tables WHERE added > 0) UNION ALL
        SELECT FROM pg_constraint WHERE conrelid = t.rel AND contype = 'c' UNION ALL
        SELECT FROM pg_attribute WHERE attrelid = t.rel AND attgenerated <> '' UNION ALL
        SELECT FROM pg_inherits WHERE inhrelid = t.rel) THEN
        action := 'SELECT s.id FROM ONLY %1$s t, %4$s AND num_nulls(0' || concat((
            SELECT string_agg(replace(format(', (s.known_row).%I', attname), '%', '%%'), '')
            FROM pg_attribute WHERE attrelid = t.rel AND attname = ANY (cols) AND attnotnull),
            ') = 0');
    END IF;
    FOR source IN SELECT pg_temp.undo_sources(t, cols) LOOP
        PERFORM pg_temp.undo_as_owner(t.rel, t.n, format(
            'SET LOCAL enable_hashjoin = %L; SET LOCAL enable_nestloop = %L;
             SET LOCAL enable_mergejoin = off;
             WITH done AS (%s) INSERT INTO pg_temp.undo_done_%s
             SELECT id / 64, count(*), bit_or(1::int8 << (id %% 64)::int) FROM done GROUP BY 1;
             INSERT INTO pg_temp.undo_written DEFAULT VALUES', scans, NOT scans,
            format(action, t.rel, pg_temp.undo_list('', cols),
                pg_temp.undo_list('(s.known_row).', cols),
                format('(%s) s WHERE %s AND (%s OR s.id < 0)', source, t.key_match,
                       pg_temp.undo_untouched(t.rel))), t.n));
    END LOOP;
    EXECUTE format('UPDATE pg_temp.undo_tables
        SET quick = (SELECT coalesce(sum(size), 0) FROM pg_temp.undo_done_%1$s)
        WHERE n = %1$s', t.n);
EXCEPTION WHEN integrity_constraint_violation OR undefined_function OR undefined_table OR
    undefined_object THEN -- undo_try() deals with these
END $$;

-- Find and lock today's row for each change, and decide what to do with it. Rows without a key are
-- looked for by their values, among those that fulfil `near`.
CREATE FUNCTION pg_temp.undo_locate(t pg_temp.undo_tables, near text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    cols name[] := pg_temp.undo_columns(t, true); finder text;
    fixed name[] := ARRAY(SELECT unnest(cols) INTERSECT
                          SELECT unnest(pg_temp.undo_fixed_columns(t.rel)));
BEGIN
    IF t.key_match IS NOT NULL THEN
        finder := format('SELECT s.id, s.stays, t.ctid place, ROW(t.*)::%1$s present,
                CASE WHEN NOT %3$s THEN t.xmin::text::int8 END writer
            FROM s JOIN ONLY %1$s t ON %2$s FOR UPDATE OF t', t.rel, t.key_match,
            pg_temp.undo_untouched(t.rel));
    ELSE
        finder := format('SELECT id, true stays, place, present, NULL::int8 writer
            FROM (SELECT id, %2$s image, row_number() OVER (PARTITION BY %2$s) k
                  FROM s WHERE stays) a
            JOIN (SELECT *, row_number() OVER (PARTITION BY image) k FROM (
                SELECT t.ctid place, ROW(t.*)::%1$s present, %3$s image FROM ONLY %1$s t
                WHERE %4$s AND %3$s IN (SELECT %2$s FROM s WHERE stays) FOR UPDATE OF t) l) b
            USING (image, k)', t.rel, pg_temp.undo_image('(s.known_row).', cols),
            pg_temp.undo_image('t.', cols),
            CASE WHEN t.changes > t.removed THEN near ELSE 'false' END);
    END IF;
    PERFORM pg_temp.undo_as_owner(t.rel, t.n, concat(
        -- The quick update has just read the table, and has left only a few rows to look up.
        CASE WHEN t.quick > 0 THEN 'SET LOCAL random_page_cost = 1;' END) || format($job$
        WITH s AS MATERIALIZED (SELECT id, before IS NOT NULL was, after IS NOT NULL stays,
                contested, coalesce(after, before)::pg_temp.undo_row_%1$s known_row,
                (CASE WHEN after IS NOT NULL THEN before END)::pg_temp.undo_row_%1$s earlier
            FROM pg_temp.undo_text_%1$s),
        f AS MATERIALIZED (%2$s),
        pairs AS (
            SELECT s.*, place, present, writer,
                CASE WHEN s.stays THEN earlier ELSE known_row END AS before
            FROM s LEFT JOIN (SELECT * FROM f WHERE stays UNION ALL
                SELECT * FROM f WHERE NOT stays AND
                NOT EXISTS (SELECT FROM f o WHERE o.stays AND o.place = f.place)) g USING (id)),
        plan AS (SELECT *, CASE WHEN was THEN ROW(%3$s)::%9$s END wanted,
                 stays AND place IS NOT NULL AND %10$s AS same FROM pairs OFFSET 0)
        INSERT INTO pg_temp.undo_work_%1$s SELECT id,
            CASE WHEN place IS NULL THEN CASE WHEN was THEN 'insert' END
                 WHEN NOT was THEN 'delete'
                 WHEN %4$s = %5$s THEN NULL
                 WHEN %6$s = %7$s THEN 'update' ELSE 'replace' END,
            %8$s, was, stays, place, wanted, present, writer,
            CASE WHEN writer IS NULL OR NOT stays THEN NULL WHEN was THEN %11$s ELSE -1 END, same
        FROM plan ORDER BY id $job$,
        t.n, finder, pg_temp.undo_wanted(t),
        pg_temp.undo_image('(present).', cols), pg_temp.undo_image('(wanted).', cols),
        pg_temp.undo_image('(present).', fixed), pg_temp.undo_image('(wanted).', fixed),
        pg_temp.undo_conflict(t), t.rel, pg_temp.undo_same(t), pg_temp.undo_needs(t)));
END $$;

-- Fill undo_text_N with the changes that aren't done. undo_done_N has a bit for each that is.
CREATE FUNCTION pg_temp.undo_unpack(t pg_temp.undo_tables) RETURNS void LANGUAGE plpgsql
SET enable_nestloop = off SET enable_mergejoin = off AS $$
BEGIN
    UPDATE pg_temp.undo_tables SET unpacked = true WHERE n = t.n AND NOT unpacked;
    IF NOT FOUND THEN RETURN; END IF;
    EXECUTE format('INSERT INTO pg_temp.undo_text_%1$s
        SELECT first + i + 1, before, after, contested
        FROM (SELECT first, i / 2 - 1 i, before, after, contested FROM pg_temp.undo_batches_%1$s,
                LATERAL (SELECT i, lag(r) OVER () AS before, r AS after
                         FROM unnest(pairs) WITH ORDINALITY u(r, i)) p WHERE i %% 2 = 0 OFFSET 0) b
        LEFT JOIN pg_temp.undo_done_%1$s ON chunk = first + i / 64 * 64
        WHERE coalesce(mask, 0) >> (i %% 64)::int & 1 = 0', t.n);
    IF pg_relation_size('pg_temp.undo_chunks_' || t.n) > 0 THEN
        EXECUTE (SELECT format('INSERT INTO pg_temp.undo_text_%1$s
            SELECT first + i, ROW(%2$s)::text, ROW(%3$s)::text, false
            FROM (SELECT first, c.size, mask, %4$s FROM pg_temp.undo_chunks_%1$s c
                  LEFT JOIN pg_temp.undo_done_%1$s d ON chunk = first
                  WHERE d.size IS DISTINCT FROM c.size OFFSET 0) r, generate_series(1, size) i
            WHERE coalesce(mask, 0) >> (i - 1) & 1 = 0', t.n,
            string_agg(format('b%s[i]', i), ', ' ORDER BY i),
            string_agg(format('(coalesce(a%1$s, b%1$s))[i]', i), ', ' ORDER BY i),
            string_agg(format('columns[%1$s]::text[] b%1$s, columns[%2$s]::text[] a%1$s',
                              i, i + cardinality(t.fields)), ', '))
            FROM generate_subscripts(t.fields, 1) i);
    END IF;
    EXECUTE format('ANALYZE pg_temp.undo_text_%s (id)', t.n);
END $$;

-- A client that waits for a row would miss it if it were deleted and inserted again, so then the
-- whole table is locked, before any of its rows.
CREATE FUNCTION pg_temp.undo_plan(t pg_temp.undo_tables) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    near bool := t.key_match IS NULL AND t.pages IS NOT NULL; missing bool; replaces bool;
    whole bool := t.moved AND t.removed > 0 AND t.added > 0; is_complete bool;
BEGIN
    PERFORM pg_temp.undo_unpack(t);
    LOOP
        IF whole THEN EXECUTE format('LOCK TABLE ONLY %s IN EXCLUSIVE MODE', t.rel); END IF;
        BEGIN
            PERFORM pg_temp.undo_locate(t,
                CASE WHEN NOT near THEN 'true' ELSE format(
                't.ctid = ANY (ARRAY(SELECT concat(ROW(page, item))::tid
                 FROM generate_subscripts(%1$L::int8[], 1) i,
                 generate_series((%1$L::int8[])[i][1], (%1$L::int8[])[i][2]) page,
                 generate_series(1, %2$s) item))',
                t.pages, current_setting('block_size')::int / 28) END);
            EXECUTE format('SELECT bool_or(conflict IS NOT NULL), bool_or(action = ''replace''),
                    count(*) = (SELECT count(*) FROM pg_temp.undo_text_%1$s)
                FROM pg_temp.undo_work_%1$s', t.n) INTO missing, replaces, is_complete;
            ASSERT is_complete, 'each change has one plan';
            EXIT WHEN (near AND missing OR replaces AND NOT whole) IS NOT TRUE;
            RAISE SQLSTATE 'UNDO1';
        EXCEPTION WHEN SQLSTATE 'UNDO1' THEN
            near := near AND NOT missing;
            whole := whole OR replaces IS TRUE;
        END;
    END LOOP;
    EXECUTE format('ANALYZE pg_temp.undo_work_%1$s (id, action); INSERT INTO pg_temp.undo_conflicts
        SELECT %1$s, id, conflict[1], conflict[2] FROM pg_temp.undo_work_%1$s
        WHERE conflict IS NOT NULL', t.n);
END $$;
