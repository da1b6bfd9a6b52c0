
-- A tie says that a change can't be taken back by itself, because of what other work did to a row.
-- A rehearsal lists the ties, and dependents.sql finds the transactions at their two ends.
--
--     kind      the other row
--     blocked   none: the change has a conflict
--     edited    the same one, which a mistake has added
--     child     it refers to a row that a mistake has added
--     cleanup   it referred to a row that a mistake has deleted, and is missing
CREATE TEMP TABLE undo_ties (kind text, n int, id int8,
    rel oid, place tid, writer int8,                   -- a version of the changed row
    other_rel oid, other_place tid, other_writer int8,
    link int8,               -- the mask of the other row's columns that refer to it
    is_automatic bool);      -- the application writes such rows by itself

-- Whether this run can name whole transactions.
CREATE FUNCTION pg_temp.undo_lists_ties() RETURNS bool LANGUAGE sql AS $$
    SELECT stage = 'rehearsal' AND NOT (is_partial OR has_ddl OR skip OR renumber) AND is_last AND
        done = 0
    FROM pg_temp.undo_options
$$;

-- The polymorphic references to a table. to_child: c refers to d.present.
CREATE FUNCTION pg_temp.undo_polymorphic_links(t pg_temp.undo_tables)
RETURNS TABLE (child regclass, columns name[], to_child text, key name, condition text)
LANGUAGE sql AS $$
    SELECT c, ARRAY[link], format('%s AND %s = %s', conditions[1], pg_temp.undo_as_text('c.', link),
                                  pg_temp.undo_as_text('(d.present).', key)), key, conditions[1]
    FROM (SELECT (i).* FROM pg_temp.undo_invariants) i, pg_temp.undo_table_now(0, child) c
    WHERE kind = 'polymorphic' AND pg_temp.undo_table_now(0, parent) = t.family AND
        key = ANY (t.known) AND pg_temp.undo_attnums(c, ARRAY[link]) IS NOT NULL
$$;

-- Those, and all other references that make conflicts.
CREATE FUNCTION pg_temp.undo_links(t pg_temp.undo_tables)
RETURNS TABLE (child regclass, columns name[], to_child text, key name, condition text,
               is_declared bool) LANGUAGE sql AS $$
    SELECT child, columns, to_child, key[1], 'true',
        grade IS NULL AND NOT (is_returning AND cardinality(key) = 1) -- it was dropped meanwhile
    FROM pg_temp.undo_all_keys(t.rel)
    WHERE is_referred AND (grade IS NULL OR grade IN ('given', 'strong'))
    UNION ALL
    SELECT *, false FROM pg_temp.undo_polymorphic_links(t)
$$;

-- Notifications and logs; and parts that each parent has, in a table that is named after it.
CREATE FUNCTION pg_temp.undo_is_automatic(parent regclass, child regclass) RETURNS bool
LANGUAGE sql AS $$
    SELECT pg_temp.undo_is_log($2) OR EXISTS (SELECT FROM pg_temp.undo_formulas f
        WHERE (f.parent, f.child, (i).kind, (i).naming, (i).is_broken) =
              ($1, $2, 'children', 2, false) AND
            NOT pg_temp.undo_has_word($2::text, 'payments?|comments?|notes?|replies|messages?'))
$$;

-- Before any row is written, since the WAL knows the rows by their places.
CREATE FUNCTION pg_temp.undo_note_places(t pg_temp.undo_tables) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    l record;
BEGIN
    EXECUTE format('INSERT INTO pg_temp.undo_ties
        SELECT CASE WHEN d.was THEN ''blocked'' ELSE ''edited'' END, %1$s, d.id,
            p.tableoid, p.ctid, p.xmin::text::int8, p.tableoid, p.ctid, p.xmin::text::int8, -1, $1
        FROM pg_temp.undo_work_%1$s d JOIN ONLY %2$s p ON p.ctid = d.place
            WHERE d.stays', t.n, t.rel)
    USING pg_temp.undo_is_log(t.rel);
    FOR l IN SELECT * FROM pg_temp.undo_links(t) WHERE t.added > 0 LOOP
        EXECUTE format('INSERT INTO pg_temp.undo_ties SELECT ''child'', %1$s, d.id,
                p.tableoid, p.ctid, p.xmin::text::int8, c.tableoid, c.ctid, c.xmin::text::int8,
                    $1, $2
            FROM pg_temp.undo_work_%1$s d JOIN ONLY %2$s p ON p.ctid = d.place JOIN %3$s c ON %4$s
            WHERE NOT d.was', t.n, t.rel, pg_temp.undo_only(l.child), l.to_child)
        USING pg_temp.undo_mask(l.child, l.columns), pg_temp.undo_is_automatic(t.family, l.child);
    END LOOP;
END $$;

-- --- ties to rows that only the side before the mistakes has -------------------------------------

-- A query for the deleted rows of a table that have conflicts.
CREATE FUNCTION pg_temp.undo_blocked_query(t pg_temp.undo_tables, OUT query text)
LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('SELECT format($1, $2, $3, array_agg(%2$s))
        FROM pg_temp.undo_work_%1$s JOIN pg_temp.undo_conflicts USING (id)
        WHERE n = %1$s AND was AND (NOT stays OR place IS NULL) HAVING count(*) > 0',
        t.n, pg_temp.undo_image('(wanted).', t.key))
    INTO query USING 'SELECT ''blocked'' kind, tableoid rel, ctid place, xmin writer FROM ONLY %s
        WHERE %s IN (SELECT unnest(%L::text[]))', t.rel, pg_temp.undo_image('', t.key);
END $$;

-- Without foreign keys, an application deletes a row's children itself, often in further
-- transactions. These are the links along which that may have happened.
CREATE FUNCTION pg_temp.undo_cleanup_links(t pg_temp.undo_tables)
RETURNS TABLE (child regclass, columns name[], key name, condition text, name text)
LANGUAGE sql AS $$
    SELECT child, columns, key, condition, name
    FROM pg_temp.undo_links(t), format('cleanup:%s.%I', child, columns[1]) name
    WHERE NOT is_declared AND child IN (TABLE pg_temp.undo_later_tables) AND
        child NOT IN (TABLE pg_temp.undo_new_partitions) AND
        key = ANY (t.known) AND NOT pg_temp.undo_is_ignored(name)
$$;

-- Whether a column that is taken for a reference may be a counter. Its changes may then be
-- somebody's work, however much they look like cleanups.
CREATE FUNCTION pg_temp.undo_may_be_counter(child regclass, columns name[]) RETURNS bool
LANGUAGE sql AS $$
    SELECT EXISTS (SELECT FROM pg_temp.undo_facts f
                   WHERE (f.rel, f.columns) = ($1, $2) AND may_be_counter)
$$;

CREATE TEMP TABLE undo_restored_keys (n int, col name, value text); -- over all batches
GRANT INSERT ON undo_restored_keys TO PUBLIC;

CREATE FUNCTION pg_temp.undo_note_restored_keys(t pg_temp.undo_tables) RETURNS SETOF void
LANGUAGE sql AS $$
    SELECT pg_temp.undo_as_owner(t.rel, t.n, format(
        'INSERT INTO pg_temp.undo_restored_keys SELECT %s, %L, %s FROM %s', t.n, key,
        pg_temp.undo_as_text('(s.wanted).', key), pg_temp.undo_due(t.n, '{insert}')))
    FROM pg_temp.undo_cleanup_links(t) GROUP BY key
$$;

-- Queries for the children of the restored rows that now have fewer, unless `skip` explains that.
-- With --table or --where, the children that the mistakes themselves removed may stay away. Then
-- the side after them is asked, except about the `shared_files` of other work between them.
CREATE FUNCTION pg_temp.undo_cleanup_queries(t pg_temp.undo_tables, is_after bool,
                                             shared_files jsonb) RETURNS SETOF text
LANGUAGE plpgsql AS $$
DECLARE
    l record; counts jsonb; keys text[]; explained int8; doubt text;
    is_not_restored CONSTANT text := 'c.xmin::text::int8 NOT IN (
        TABLE pg_temp.undo_committed UNION SELECT xmin::text::int8 FROM pg_temp.undo_written)';
BEGIN
    FOR l IN SELECT * FROM pg_temp.undo_cleanup_links(t) LOOP
        keys := ARRAY(SELECT value FROM pg_temp.undo_restored_keys WHERE (n, col) = (t.n, l.key));
        CONTINUE WHEN keys = '{}';
        CONTINUE WHEN is_after <> ((pg_temp.undo_chosen()).is_partial AND NOT EXISTS (
            SELECT FROM jsonb_to_recordset(shared_files) f(number oid, deleted int8, updated int8)
            WHERE number = pg_relation_filenode(l.child) AND deleted + updated > 0));
        EXECUTE format('SELECT jsonb_object_agg(k, size) FROM (
                SELECT concat(c.%I) k, count(*) size FROM %s c WHERE %s AND %s GROUP BY 1) g',
            l.columns[1], l.child, concat_ws(' AND ', l.condition, CASE WHEN is_after AND
                l.child IN (SELECT rel FROM pg_temp.undo_tables JOIN pg_temp.undo_totals s USING (n)
                            WHERE s.inserted > 0) THEN is_not_restored END),
            pg_temp.undo_is_among('c', l.child::text, l.columns[1])) INTO counts USING keys;
        doubt := format('%L AS name, %L message', l.name, format('rows of %s would come back '
            'without their rows in %s, which other transactions have deleted or changed',
            t.rel, l.child));
        IF is_after THEN
            RETURN NEXT format('SELECT %s FROM %s c WHERE %s AND c.%I = ANY (%L) GROUP BY c.%4$I
                HAVING count(*) > coalesce((%6$L::jsonb->>concat(c.%4$I))::int8, 0) LIMIT 1',
                doubt, l.child, l.condition, l.columns[1], keys, counts);
            CONTINUE;
        END IF;
        SELECT sum(skipped) + (SELECT coalesce(sum(value::int8), 0) FROM jsonb_each(counts))
        INTO explained FROM pg_temp.undo_totals JOIN pg_temp.undo_tables USING (n)
        WHERE l.child IN (rel, family) AND skipped > 0;
        RETURN NEXT format('SELECT * FROM (
                SELECT ''cleanup'' kind, p.tableoid rel, p.ctid place, p.xmin writer,
                    c.tableoid other_rel, c.ctid other_place, c.xmin other_writer, %s link,
                    %11$L::bool is_automatic, %2$s, count(*) OVER (PARTITION BY p.ctid) >
                        coalesce((%L::jsonb->>concat(p.%I))::int8, 0) AND
                        count(*) OVER () > %10$s has_fewer
                FROM ONLY %5$s p JOIN %s c ON concat(c.%I) = concat(p.%4$I) COLLATE "C"
                WHERE %8$s AND p.%4$I = ANY (%9$L) AND c.%7$I = ANY (%9$L)) x WHERE has_fewer',
            pg_temp.undo_mask(l.child, l.columns), doubt, counts, l.key, t.rel, l.child,
            l.columns[1], l.condition, keys, coalesce(explained, 0),
            NOT pg_temp.undo_may_be_counter(l.child, l.columns));
    END LOOP;
END $$;

-- The statement that finds these ties on that side, with siblings and any doubts about invariants;
-- or the one for the side after the mistakes. NULL if there is nothing to ask. Conflicts stop the
-- undo anyway, unless its SQL is printed: they may be gone when that runs.
CREATE FUNCTION pg_temp.undo_earlier_query(is_after bool, shared_files jsonb, is_printed bool)
RETURNS text LANGUAGE sql AS $$
    SELECT pg_temp.undo_note_restored_keys(t) FROM pg_temp.undo_tables t, pg_temp.undo_options
    WHERE changes > 0 AND inserted > 0 AND NOT is_after AND
        (skip OR is_printed OR NOT EXISTS (TABLE pg_temp.undo_conflicts));
    WITH stopped AS (
        SELECT t FROM pg_temp.undo_tables t, pg_temp.undo_options
        WHERE key <> '{}' AND n IN (SELECT n FROM pg_temp.undo_conflicts) AND
            NOT (skip OR is_after)),
    queries (query) AS (
        SELECT pg_temp.undo_blocked_query(t) FROM stopped WHERE pg_temp.undo_lists_ties()
        UNION ALL
        SELECT pg_temp.undo_sibling_queries(t) FROM stopped
        UNION ALL
        SELECT pg_temp.undo_cleanup_queries(t, is_after, shared_files)
        FROM pg_temp.undo_tables t, pg_temp.undo_options
        WHERE is_last AND n IN (SELECT n FROM pg_temp.undo_restored_keys)
        UNION ALL
        SELECT query FROM pg_temp.undo_earlier_tests WHERE NOT is_after)
    SELECT 'SELECT jsonb_agg(tie) FROM (' ||
        string_agg('SELECT to_jsonb(x) FROM (' || query || ') x', ' UNION ALL ') || ') ties(tie)'
    FROM queries
$$;

-- That side lacks a table or column of the statement. Conflicts stop the undo anyway.
CREATE PROCEDURE pg_temp.undo_doubt_earlier_names() LANGUAGE sql AS $$
    SELECT pg_temp.undo_doubt('renamed', 'a related table or column was renamed or added since, '
        'so the result can''t be compared with the rows before the mistake')
    FROM pg_temp.undo_options WHERE skip OR NOT EXISTS (TABLE pg_temp.undo_conflicts)
$$;

-- Take its answer in. Returns all ties, or NULL.
CREATE FUNCTION pg_temp.undo_all_ties(earlier jsonb) RETURNS jsonb LANGUAGE sql AS $$
    SELECT pg_temp.undo_doubt(name, message)
    FROM (SELECT DISTINCT * FROM jsonb_to_recordset(earlier) e(name text, message text)) d
    WHERE name IS NOT NULL;
    INSERT INTO pg_temp.undo_siblings
    SELECT * FROM jsonb_populate_recordset(NULL::pg_temp.undo_siblings, earlier)
    WHERE sibling IS NOT NULL;
    SELECT jsonb_agg(t) FROM (
        SELECT * FROM pg_temp.undo_ties
        WHERE kind = 'child' OR (n, id) IN (SELECT n, id FROM pg_temp.undo_conflicts)
        UNION ALL
        SELECT * FROM jsonb_populate_recordset(NULL::pg_temp.undo_ties, earlier)
        WHERE kind IS NOT NULL LIMIT 100001) t
    HAVING count(*) <= 100000 AND pg_temp.undo_lists_ties()
$$;

-- The statements that give printed SQL the doubts that it can't find by itself, or only after it
-- has committed batches.
CREATE FUNCTION pg_temp.undo_doubts_to_print() RETURNS text LANGUAGE sql AS $$
    SELECT string_agg(format(E'SELECT pg_temp.undo_doubt(%L, %L);\n', name, message), '')
    FROM pg_temp.undo_open_doubts, pg_temp.undo_options
    WHERE name ~ '^(cleanup:|renamed)' OR done > 0 OR EXISTS (TABLE pg_temp.undo_earlier_tests)
$$;
