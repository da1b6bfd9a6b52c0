
-- Tells the user what was done, what stands in the way, and which options would settle that.

CREATE TEMP TABLE undo_notes (note text);
CREATE TEMP VIEW undo_result AS SELECT rel::text "table", sum(s.inserted) inserted,
    sum(s.updated) updated, sum(s.deleted) deleted, sum(skipped) skipped
FROM pg_temp.undo_totals s JOIN pg_temp.undo_tables USING (n) GROUP BY n, rel ORDER BY n;

-- A clash is a column of a row that both the mistake and other work have written. Groups count
-- them over all batches, and have the values of one.
CREATE TEMP TABLE undo_clashes (n int, id int8, key jsonb, col name, versions text[]);
CREATE INDEX ON undo_clashes (n, id);
GRANT INSERT ON undo_clashes TO PUBLIC;
CREATE TEMP TABLE undo_clash_groups (n int, col name, size int8, versions text[],
    drifted int8,            -- in so many, a number is now nearer to the wrong one than to the old
    is_flag bool);           -- all values are 0 or 1

-- The old, the wrong and the present value as numbers; NULL unless all are.
CREATE FUNCTION pg_temp.undo_as_numbers(versions text[]) RETURNS numeric[] LANGUAGE sql AS $$
    SELECT CASE WHEN array_to_string(versions, ' ', '?') ~ '^(-?\d{1,30}(\.\d{1,30})?( |$)){3}$'
                THEN versions::numeric[] END
$$;

CREATE FUNCTION pg_temp.undo_find_clashes(t pg_temp.undo_tables) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    tests text;
BEGIN
    SELECT string_agg(format('(%L, %s AND (%s OR changed & %s <> 0), ARRAY[%s, %s, %s])',
        col, is_wrong, is_written, mask, pg_temp.undo_as_text('(before).', col),
        pg_temp.undo_as_text('(known_row).', col), pg_temp.undo_as_text('(present).', col)), ', ')
    INTO tests FROM pg_temp.undo_column_tests(t) WHERE col = ANY (t.changed);
    IF tests IS NULL THEN RETURN; END IF;
    PERFORM pg_temp.undo_as_owner(t.rel, t.n, format(
        'WITH written AS MATERIALIZED (
             SELECT id, present, changed, before::pg_temp.undo_row_%1$s,
                 after::pg_temp.undo_row_%1$s known_row
             FROM (%2$s) w JOIN pg_temp.undo_text_%1$s USING (id) WHERE was)
         INSERT INTO pg_temp.undo_clashes SELECT %1$s, id, %3$s, col, versions
         FROM written, LATERAL (VALUES %4$s) c(col, clashes, versions) WHERE clashes',
        t.n, pg_temp.undo_traced(t), pg_temp.undo_as_json('(present).', t.key), tests));
    INSERT INTO pg_temp.undo_clash_groups
    SELECT n, col, count(*),
        coalesce(min(versions) FILTER (WHERE versions[2] <> versions[3]), min(versions)),
        count(*) FILTER (WHERE abs(x[3] - x[2]) < abs(x[3] - x[1])), bool_and(x <@ '{0,1}')
    FROM pg_temp.undo_clashes, pg_temp.undo_as_numbers(versions) x WHERE n = t.n GROUP BY n, col;
END $$;

-- In the table that was declared last, a field had so many clashes between the mistakes.
CREATE PROCEDURE pg_temp.undo_clashed_between(field int, size int8) LANGUAGE sql AS $$
    INSERT INTO pg_temp.undo_clash_groups
    SELECT n, fields[field], size FROM pg_temp.undo_tables ORDER BY n DESC LIMIT 1
$$;

CREATE FUNCTION pg_temp.undo_shown(value text) RETURNS text LANGUAGE sql AS $$
    SELECT CASE WHEN length(value) > 40 THEN quote_literal(left(value, 37)) || '...'
                ELSE quote_nullable(value) END
$$;
CREATE FUNCTION pg_temp.undo_show_clash(versions text[]) RETURNS text STRICT LANGUAGE sql AS $$
    SELECT format('old %s, wrong %s, now %s', pg_temp.undo_shown(versions[1]),
                  pg_temp.undo_shown(versions[2]), pg_temp.undo_shown(versions[3]))
$$;

-- Whether later work has added to a number or has set it. Only the user knows, so this is advice.
CREATE FUNCTION pg_temp.undo_guess(family regclass, col name, has_drifted bool, is_flag bool)
RETURNS TABLE (advice text, why text, is_reference bool) LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY SELECT CASE kind WHEN 'counter' THEN 'counter' ELSE 'absolute' END,
        CASE kind WHEN 'counter' THEN 'later work has changed it only by 1'
                  WHEN 'copy' THEN evidence
                  ELSE format('its values are keys of %s', parent) END, kind = 'reference'
    FROM pg_temp.undo_facts f
    WHERE coalesce(pg_partition_root(rel), rel) = family AND columns = ARRAY[col] AND
        CASE kind WHEN 'counter' THEN is_flag IS NOT TRUE
                  ELSE kind IN ('reference', 'copy') AND grade <> 'weak' END
    ORDER BY grade NOT IN ('given', 'strong'), grade = 'weak', kind LIMIT 1;
    IF FOUND THEN RETURN; END IF;
    advice := CASE WHEN is_flag OR NOT has_drifted THEN 'absolute' ELSE 'counter' END;
    why := CASE WHEN is_flag THEN 'a guess: it is always 0 or 1'
                WHEN has_drifted THEN 'a guess: later values are near the wrong ones'
                WHEN NOT has_drifted THEN 'a guess: later values are near the old ones'
                ELSE 'a guess' END;
    RETURN NEXT;
END $$;

-- Whether it is open that a column is a counter.
CREATE FUNCTION pg_temp.undo_may_count(t pg_temp.undo_tables, col name) RETURNS bool
LANGUAGE sql AS $$
    SELECT col <> ALL (t.counters) AND col !~ '(_id|Id)$' AND pg_temp.undo_can_count(t.rel, col) AND
        (t.rel::oid, col) NOT IN (SELECT attrelid, attname
                                  FROM pg_temp.undo_named_columns((pg_temp.undo_chosen()).absolute))
$$;

-- For each column with clashes: what the options would write in one row, and which is advised. A
-- reference has no `counted` value.
CREATE TEMP VIEW undo_columns_result AS
SELECT family::text "table", quote_ident(col) "column", size "rows",
    pg_temp.undo_show_clash(versions) example,
    CASE WHEN versions IS NOT NULL THEN pg_temp.undo_shown(versions[1]) END restored,
    CASE WHEN versions IS NOT NULL THEN pg_temp.undo_shown(versions[3]) END kept,
    CASE WHEN is_open AND is_reference IS NOT TRUE THEN quote_literal(x[3] - x[2] + x[1])
        END counted, advice, why
FROM (SELECT family, col, sum(size) size, min(versions) versions,
          CASE WHEN pg_temp.undo_as_numbers(min(versions)) IS NOT NULL
               THEN 2 * sum(drifted) > sum(size) END has_drifted, bool_and(is_flag) is_flag,
          bool_or(pg_temp.undo_may_count(t, col)) is_open
      FROM pg_temp.undo_clash_groups JOIN pg_temp.undo_tables t USING (n) WHERE col IS NOT NULL
      GROUP BY 1, 2) g
CROSS JOIN pg_temp.undo_as_numbers(versions) x
LEFT JOIN pg_temp.undo_guess(family, col, has_drifted, is_flag) ON is_open ORDER BY 1, 2;

-- The first conflicts of each table.
CREATE FUNCTION pg_temp.undo_list_conflicts()
RETURNS TABLE ("table" text, reason text, "row" text, columns text, kind text)
LANGUAGE plpgsql AS $$
DECLARE
    t pg_temp.undo_tables;
BEGIN
    FOR t IN SELECT * FROM pg_temp.undo_tables WHERE n IN (SELECT n FROM pg_temp.undo_conflicts)
        ORDER BY n LOOP
        RETURN QUERY EXECUTE format($query$
            SELECT %L::text, reason, left(coalesce(before, after), 200),
                (SELECT string_agg(col || ': ' || pg_temp.undo_show_clash(versions), '; '
                                   ORDER BY col)
                 FROM pg_temp.undo_clashes x WHERE (x.n, x.id) = (c.n, c.id)), kind
            FROM pg_temp.undo_conflicts c JOIN pg_temp.undo_text_%2$s USING (id) WHERE n = %2$s
            ORDER BY kind = 'twin', id LIMIT 1000 $query$, t.rel, t.n);
    END LOOP;
END $$;

-- Reasons to refuse, with any option that would remove them. The script goes on, to find them all.
CREATE TEMP TABLE undo_obstacles (message text, option text, value text);

-- The words of --on-conflict that settle a table's conflicts; NULL if only `skip` does.
CREATE FUNCTION pg_temp.undo_ways(t pg_temp.undo_tables) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
    c record; is_followed bool := t.rel IN (SELECT rel FROM pg_temp.undo_followed);
    key_name text := (SELECT conname FROM pg_constraint WHERE conrelid = t.rel AND contype = 'p');
BEGIN
    FOR c IN EXECUTE format('SELECT DISTINCT kind, violated, was, stays,
            place IS NULL is_missing
        FROM pg_temp.undo_conflicts JOIN pg_temp.undo_work_%1$s USING (id) WHERE n = %1$s', t.n)
    LOOP
        CONTINUE WHEN c.kind IN ('between', 'unfollowed');
        RETURN NEXT CASE
            WHEN c.kind = 'column' THEN 'overwrite'
            WHEN c.kind = 'key' OR c.violated = key_name THEN
                CASE WHEN pg_temp.undo_key_sequence(t) IS NOT NULL THEN 'renumber' END
            WHEN t.key_match IS NULL OR c.kind NOT IN ('write', 'twin') THEN NULL
            WHEN c.stays AND c.is_missing AND is_followed THEN
                CASE WHEN pg_temp.undo_gone_is_deleted(t, c.was) THEN 'keep' END
            WHEN NOT c.was THEN 'overwrite'
            WHEN NOT is_followed THEN 'merge'
            ELSE 'keep' END;
    END LOOP;
END $$;

-- `keep` would leave the mistake in a number that later work has added to.
CREATE PROCEDURE pg_temp.undo_check_kept_numbers() LANGUAGE sql AS $$
    INSERT INTO pg_temp.undo_obstacles
    SELECT format('later work has changed the number %s.%s; say whether it has added to it '
                  '(--counter) or set it (--absolute)', "table", "column"), 'on-conflict', 'keep'
    FROM pg_temp.undo_columns_result WHERE advice IS NOT NULL
$$;

-- The options to add. A constraint often objects only because of a row that `renumber` or
-- `overwrite` would clear away.
CREATE FUNCTION pg_temp.undo_remedies() RETURNS TABLE (option text, value text)
LANGUAGE plpgsql AS $$
DECLARE
    o pg_temp.undo_options := pg_temp.undo_chosen(); ways text[];
    has_conflicts bool := NOT o.skip AND EXISTS (TABLE pg_temp.undo_conflicts);
BEGIN
    IF pg_temp.undo_horizon() IS NOT NULL THEN RETURN; END IF; -- the rehearsal had none; try again
    ways := ARRAY(SELECT DISTINCT CASE WHEN NOT (to_jsonb(o)->way)::bool THEN way ELSE 'skip' END
                  FROM pg_temp.undo_tables t, pg_temp.undo_ways(t) way WHERE has_conflicts);
    IF ways && '{renumber,overwrite}' OR o.portable THEN ways := array_remove(ways, 'skip'); END IF;
    ways := ways || ARRAY(SELECT x.value FROM pg_temp.undo_obstacles x
                          WHERE x.option = 'on-conflict');
    IF ways && '{overwrite,merge}' THEN ways := ways || '{keep}'; END IF;
    RETURN QUERY SELECT x.option, x.value FROM pg_temp.undo_obstacles x WHERE x.option IS NOT NULL
        UNION SELECT 'on-conflict', unnest(ways)
        UNION SELECT 'side-table', 'undo_' || o.xid
            WHERE ways && '{overwrite,skip,renumber}' AND o.side_table IS NULL
        UNION SELECT 'one-by-one', NULL FROM pg_temp.undo_tables
            WHERE ways && '{renumber}' AND shared AND n IN (SELECT n FROM pg_temp.undo_conflicts)
        UNION SELECT 'one-by-one', NULL FROM pg_temp.undo_conflicts
            WHERE has_conflicts AND kind = 'between'
        UNION SELECT advice, concat("table", '.', "column") FROM pg_temp.undo_columns_result
            WHERE ways && '{keep}' AND advice IS NOT NULL
        ORDER BY 1, 2;
END $$;

-- What goes to the side table, if there is one.
CREATE TEMP TABLE undo_aside (source text, reason text, data jsonb);

CREATE FUNCTION pg_temp.undo_set_aside(t pg_temp.undo_tables, o pg_temp.undo_options) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    cols name[] := pg_temp.undo_columns(t, true);
BEGIN
    EXECUTE format('INSERT INTO pg_temp.undo_aside SELECT $1, ''not restored: '' || reason, %2$s
        FROM pg_temp.undo_conflicts JOIN pg_temp.undo_work_%1$s USING (id) WHERE n = %1$s AND was',
        t.n, pg_temp.undo_as_json('(wanted).', cols)) USING t.rel;
    EXECUTE format('INSERT INTO pg_temp.undo_aside SELECT $1, ''overwritten'', %s
        FROM %s JOIN pg_temp.undo_text_%s USING (id)
        WHERE $2 AND (writer IS NOT NULL OR contested OR NOT stays) AND NOT ($3 AND was AND stays)',
        pg_temp.undo_as_json('(present).', cols || pg_temp.undo_columns(t, false)),
        pg_temp.undo_due(t.n, '{update,replace,delete}'), t.n) USING t.rel, o.overwrite, o.keep;
    INSERT INTO pg_temp.undo_aside
    SELECT t.rel, 'not restored: a later value is kept', key || jsonb_object_agg(col, versions[1])
    FROM pg_temp.undo_clashes WHERE o.keep AND n = t.n AND col <> ALL (t.counters) GROUP BY key;
END $$;

CREATE FUNCTION pg_temp.undo_side_table_label() RETURNS text LANGUAGE sql AS
    $$ SELECT 'Values that pagefs pg undo has set aside'::text $$;

-- Row security keeps default privileges from opening it to other roles. A rehearsal drops it again,
-- since the schema is compared afterwards.
CREATE PROCEDURE pg_temp.undo_write_side_table(o pg_temp.undo_options) LANGUAGE plpgsql AS $$
DECLARE
    label CONSTANT text := pg_temp.undo_side_table_label();
    parts text[] := 'public'::text || parse_ident(o.side_table); n int := cardinality(parts);
    name text := format('%I.%I', parts[n - 1], parts[n]);
    is_new bool := NOT EXISTS (SELECT FROM pg_class WHERE oid = to_regclass(name) AND
        obj_description(oid, 'pg_class') = label AND
        (o.stage = 'rehearsal' OR pg_get_userbyid(relowner) = current_user));
BEGIN
    IF is_new THEN
        EXECUTE format('CREATE TABLE %1$s (id int8 GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
                                           source text, reason text, data jsonb);
            ALTER TABLE %1$s ENABLE ROW LEVEL SECURITY; COMMENT ON TABLE %1$s IS %L', name, label);
    END IF;
    IF o.stage <> 'rehearsal' THEN
        EXECUTE format('INSERT INTO %s (source, reason, data) TABLE pg_temp.undo_aside', name);
    ELSIF is_new THEN
        EXECUTE 'DROP TABLE ' || name;
    END IF;
    DELETE FROM pg_temp.undo_aside;
    INSERT INTO pg_temp.undo_notes VALUES ('values that can''t stay go to the table ' || name);
END $$;

-- Stop if anything stands in the way. Sequences come last, since no rollback moves them back.
CREATE PROCEDURE pg_temp.undo_conclude() LANGUAGE plpgsql AS $$
DECLARE
    o pg_temp.undo_options := pg_temp.undo_chosen();
    obstacles text := (SELECT string_agg(DISTINCT message, '. And ') FROM pg_temp.undo_obstacles);
BEGIN
    IF EXISTS (TABLE pg_temp.undo_conflicts) AND NOT o.skip THEN
        RAISE 'rows with conflicts: %; --on-conflict says how to resolve them%',
            (SELECT count(*) FROM pg_temp.undo_conflicts), concat('. And ' || obstacles)
        USING ERRCODE = 'UNDO2';
    ELSIF obstacles IS NOT NULL THEN
        RAISE '%', obstacles;
    END IF;
    ASSERT NOT EXISTS (TABLE pg_temp.undo_faults), 'what was written has no fault';
    ASSERT NOT EXISTS (SELECT FROM pg_temp.undo_tables t WHERE changes > 0 AND
            (inserted + updated + deleted + quick +
             (SELECT count(*) FROM pg_temp.undo_conflicts c WHERE c.n = t.n) <= changes) IS NOT TRUE),
        'no change is written twice, or both written and skipped';
    IF o.side_table IS NOT NULL THEN
        PERFORM pg_temp.undo_set_aside(t, o) FROM pg_temp.undo_tables t WHERE unpacked;
        IF EXISTS (TABLE pg_temp.undo_aside) THEN CALL pg_temp.undo_write_side_table(o); END IF;
    END IF;
    PERFORM pg_temp.undo_advance(t, col, seq, is_direct)
    FROM pg_temp.undo_tables t, pg_temp.undo_sequences(t) WHERE t.removed > 0;
END $$;
