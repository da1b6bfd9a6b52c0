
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

-- The fields of the row to write. A column that was added since keeps its value, or has that of
-- other old rows. With `merge`, so does a column that the transaction hasn't changed.
CREATE FUNCTION pg_temp.undo_wanted(t pg_temp.undo_tables, merge bool) RETURNS text
LANGUAGE sql AS $$
    SELECT string_agg(format(CASE
        WHEN attname <> ALL (t.known) THEN CASE WHEN NOT atthasmissing THEN '(present).%1$I'
            ELSE 'CASE WHEN place IS NULL THEN %4$L::%5$s ELSE (present).%1$I END' END
        WHEN NOT $2 THEN '(before).%1$I'
        ELSE 'CASE WHEN stays AND place IS NOT NULL AND %2$s = %3$s
              THEN (present).%1$I ELSE (before).%1$I END' END,
        attname, pg_temp.undo_image('(before).', ARRAY[attname]),
        pg_temp.undo_image('(known_row).', ARRAY[attname]),
        array_to_string(attmissingval, ''), format_type(atttypid, atttypmod)), ', ' ORDER BY attnum)
    FROM pg_attribute WHERE attrelid = t.rel AND attnum > 0 AND NOT attisdropped
$$;

-- Why a change can't simply be taken back, as an expression; NULL if it can.
CREATE FUNCTION pg_temp.undo_conflict(t pg_temp.undo_tables, overwrite bool, merge bool)
RETURNS text LANGUAGE sql AS $$
    SELECT format($case$CASE WHEN %1$L THEN NULL
            WHEN place IS NULL THEN CASE WHEN stays THEN %2$L ELSE %3$L END
            WHEN was AND %4$s = %5$s THEN NULL
            WHEN NOT stays THEN 'its key is in use again'
            WHEN %4$s <> %6$s THEN CASE WHEN NOT was %8$s THEN 'it was changed again' ELSE %9$L END
            WHEN false %7$s THEN CASE WHEN NOT was THEN 'it was changed again' END
            WHEN rewritten THEN 'it was written again, with the same values' END$case$,
        overwrite AND t.key_match IS NOT NULL,
        CASE WHEN t.key_match IS NULL THEN 'it was changed or deleted since' ELSE 'it is gone' END,
        CASE WHEN NOT overwrite THEN 'its value in the new column ' || quote_ident(t.doubtful[1]) ||
            ' isn''t known; overwrite gives it the default' END,
        pg_temp.undo_image('(present).', cols), pg_temp.undo_image('(before).', cols),
        pg_temp.undo_image('(known_row).', cols),
        -- A column that was added since has been set.
        (SELECT string_agg(format(' OR num_nonnulls((present).%1$I) = 1 AND
                concat(ARRAY[(present).%1$I]) <> %2$L', attname, concat(attmissingval)), '')
         FROM pg_attribute
         WHERE attrelid = t.rel AND attname = ANY (pg_temp.undo_columns(t, false))),
        -- A column that the transaction has changed has a third value.
        (SELECT string_agg(format(' OR %2$s <> %3$s AND %1$s NOT IN (%2$s, %3$s)',
                pg_temp.undo_image('(present).', ARRAY[c]),
                pg_temp.undo_image('(before).', ARRAY[c]),
                pg_temp.undo_image('(known_row).', ARRAY[c])), '') FROM unnest(cols) c),
        CASE WHEN NOT $3 THEN 'it was changed again, in other columns; merge keeps those' END)
    FROM pg_temp.undo_columns(t, true) cols
$$;

-- Find and lock today's row for each change, and decide what to do with it. Rows without a key are
-- looked for by their values, among those that fulfil `near`.
CREATE FUNCTION pg_temp.undo_locate(t pg_temp.undo_tables, overwrite bool, merge bool, near text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    cols name[] := pg_temp.undo_columns(t, true); finder text;
    fixed name[] := ARRAY(SELECT unnest(cols) INTERSECT
                          SELECT unnest(pg_temp.undo_fixed_columns(t.rel)));
BEGIN
    IF t.key_match IS NOT NULL THEN
        finder := format('SELECT s.id, s.stays, t.ctid place, ROW(t.*)::%1$s present,
                NOT EXISTS (SELECT FROM pg_temp.undo_writers w
                            WHERE w.xid = t.xmin::text::int8) rewritten
            FROM s JOIN ONLY %1$s t ON %2$s FOR UPDATE OF t', t.rel, t.key_match);
    ELSE
        finder := format('SELECT id, true stays, place, present, false rewritten
            FROM (SELECT id, %2$s image, row_number() OVER (PARTITION BY %2$s) k
                  FROM s WHERE stays) a
            JOIN (SELECT *, row_number() OVER (PARTITION BY image) k FROM (
                SELECT t.ctid place, ROW(t.*)::%1$s present, %3$s image FROM ONLY %1$s t
                WHERE %4$s AND %3$s IN (SELECT %2$s FROM s WHERE stays) FOR UPDATE OF t) l) b
            USING (image, k)', t.rel, pg_temp.undo_image('(s.known_row).', cols),
            pg_temp.undo_image('t.', cols),
            CASE WHEN t.changes > t.removed THEN near ELSE 'false' END);
    END IF;
    PERFORM pg_temp.undo_as_owner(t.rel, t.n, format($job$
        WITH s AS MATERIALIZED (SELECT id, before IS NOT NULL was, after IS NOT NULL stays,
                coalesce(after, before)::pg_temp.undo_row_%1$s known_row,
                (CASE WHEN after IS NOT NULL THEN before END)::pg_temp.undo_row_%1$s earlier
            FROM pg_temp.undo_text_%1$s),
        f AS MATERIALIZED (%2$s),
        pairs AS (
            SELECT s.*, place, present, rewritten,
                CASE WHEN s.stays THEN earlier ELSE known_row END AS before
            FROM s LEFT JOIN (SELECT * FROM f WHERE stays UNION ALL
                SELECT * FROM f WHERE NOT stays AND
                NOT EXISTS (SELECT FROM f o WHERE o.stays AND o.place = f.place)) g USING (id)),
        plan AS (SELECT *, CASE WHEN was THEN ROW(%3$s)::%9$s END wanted FROM pairs OFFSET 0)
        INSERT INTO pg_temp.undo_work_%1$s SELECT id,
            CASE WHEN place IS NULL THEN CASE WHEN was THEN 'insert' END
                 WHEN NOT was THEN 'delete'
                 WHEN %4$s = %5$s THEN NULL
                 WHEN %6$s = %7$s THEN 'update' ELSE 'replace' END,
            %8$s, was <> stays, place, wanted, present
        FROM plan ORDER BY id $job$,
        t.n, finder, pg_temp.undo_wanted(t, merge),
        pg_temp.undo_image('(present).', cols), pg_temp.undo_image('(wanted).', cols),
        pg_temp.undo_image('(present).', fixed), pg_temp.undo_image('(wanted).', fixed),
        pg_temp.undo_conflict(t, overwrite, merge), t.rel));
END $$;

-- A client that waits for a row would miss it if it were deleted and inserted again, so then the
-- whole table is locked, before any of its rows.
CREATE FUNCTION pg_temp.undo_plan(t pg_temp.undo_tables, overwrite bool, merge bool) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    near bool := t.key_match IS NULL AND t.pages IS NOT NULL; missing bool; replaces bool;
    whole bool := t.moved AND t.removed > 0 AND t.added > 0;
BEGIN
    EXECUTE format('INSERT INTO pg_temp.undo_text_%1$s SELECT first + i / 2, before, after
        FROM pg_temp.undo_batches_%1$s, LATERAL (SELECT i, lag(r) OVER () AS before, r AS after
            FROM unnest(pairs) WITH ORDINALITY u(r, i)) p WHERE i %% 2 = 0;
        ANALYZE pg_temp.undo_text_%1$s (id)', t.n);
    LOOP
        IF whole THEN EXECUTE format('LOCK TABLE ONLY %s IN EXCLUSIVE MODE', t.rel); END IF;
        BEGIN
            PERFORM pg_temp.undo_locate(t, overwrite, merge,
                CASE WHEN NOT near THEN 'true' ELSE format(
                't.ctid = ANY (ARRAY(SELECT concat(ROW(page, item))::tid
                 FROM generate_subscripts(%1$L::int8[], 1) i,
                 generate_series((%1$L::int8[])[i][1], (%1$L::int8[])[i][2]) page,
                 generate_series(1, %2$s) item))',
                t.pages, current_setting('block_size')::int / 28) END);
            EXECUTE format('SELECT bool_or(conflict IS NOT NULL), bool_or(action = ''replace'')
                            FROM pg_temp.undo_work_%s', t.n) INTO missing, replaces;
            EXIT WHEN (near AND missing OR replaces AND NOT whole) IS NOT TRUE;
            RAISE SQLSTATE 'UNDO1';
        EXCEPTION WHEN SQLSTATE 'UNDO1' THEN
            near := near AND NOT missing;
            whole := whole OR replaces IS TRUE;
        END;
    END LOOP;
    EXECUTE format('ANALYZE pg_temp.undo_work_%1$s (id, action); INSERT INTO pg_temp.undo_conflicts
        SELECT %1$s, id, conflict FROM pg_temp.undo_work_%1$s WHERE conflict IS NOT NULL', t.n);
END $$;

-- The changes of table n that have one of these actions and no conflict, as "s" in a statement.
CREATE FUNCTION pg_temp.undo_due(n int, actions text[]) RETURNS text LANGUAGE sql AS $$
    SELECT format(CASE WHEN direct THEN
        '(SELECT 0 id, NULL::tid place, r::pg_temp.undo_row_%1$s wanted,
              NULL::pg_temp.undo_row_%1$s present
          FROM (SELECT unnest(pairs) r FROM pg_temp.undo_batches_%1$s) b
          WHERE r IS NOT NULL OFFSET 0) s' ELSE
        '(SELECT * FROM pg_temp.undo_work_%1$s w WHERE action = ANY (%2$L) AND NOT EXISTS
          (SELECT FROM pg_temp.undo_conflicts c WHERE c.n = %1$s AND c.id = w.id)) s' END, $1, $2)
    FROM pg_temp.undo_tables t WHERE t.n = $1
$$;
GRANT SELECT (n, id) ON pg_temp.undo_conflicts TO PUBLIC;

-- Write the changes from lo to hi. If a constraint objects, find out to which by halving.
CREATE FUNCTION pg_temp.undo_try(n int, job text, lo int8, hi int8) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    context text;
BEGIN
    EXECUTE job || ' s.id BETWEEN $1 AND $2' USING lo, hi;
    INSERT INTO pg_temp.undo_written DEFAULT VALUES;
EXCEPTION WHEN undefined_function OR undefined_table OR undefined_object THEN
    GET STACKED DIAGNOSTICS context = PG_EXCEPTION_CONTEXT;
    RAISE '%, in %. The search_path is empty: give the function one by ALTER FUNCTION ... '
        'SET search_path', SQLERRM, substring(context FROM '[^\n]* function [^\n]*');
WHEN integrity_constraint_violation THEN
    IF lo = hi THEN
        INSERT INTO pg_temp.undo_faults VALUES (n, lo, SQLERRM);
    ELSE
        PERFORM pg_temp.undo_try(n, job, lo, (lo + hi) / 2),
            pg_temp.undo_try(n, job, (lo + hi) / 2 + 1, hi);
    END IF;
END $$;
GRANT EXECUTE ON FUNCTION pg_temp.undo_try TO PUBLIC;

CREATE FUNCTION pg_temp.undo_write(t pg_temp.undo_tables) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    cols name[] := pg_temp.undo_columns(t, true);
    every name[] := cols || pg_temp.undo_columns(t, false);
    sure name[] := ARRAY(SELECT c FROM unnest(every) c WHERE c <> ALL (t.doubtful));
    free name[] := ARRAY(SELECT unnest(cols) EXCEPT
                         SELECT unnest(pg_temp.undo_fixed_columns(t.rel)));
    ins text := 'INSERT INTO %s %s OVERRIDING SYSTEM VALUE SELECT %s FROM %s WHERE';
    due text[] := '{insert}'; job text; jobs text := '';
BEGIN
    IF t.direct THEN
        t.inserted := t.changes;
    ELSE
        EXECUTE format('SELECT array_agg(action), sum(k) FILTER (WHERE action = ''insert''),
                sum(k) FILTER (WHERE action IN (''update'', ''replace'')),
                sum(k) FILTER (WHERE action = ''delete'')
            FROM (SELECT action, count(*) k FROM %s GROUP BY 1) a',
            pg_temp.undo_due(t.n, '{insert,update,replace,delete}'))
        INTO due, t.inserted, t.updated, t.deleted;
    END IF;
    UPDATE pg_temp.undo_tables SET inserted = coalesce(t.inserted, 0),
        updated = coalesce(t.updated, 0), deleted = coalesce(t.deleted, 0) WHERE n = t.n;
    FOR job IN SELECT statement FROM (VALUES
        (due && '{delete,replace}',
         format('DELETE FROM ONLY %s t USING %s WHERE t.ctid = s.place AND',
                t.rel, pg_temp.undo_due(t.n, '{delete,replace}'))),
        (due && '{update}',
         format('UPDATE ONLY %s t SET (%s) = ROW(%s) FROM %s WHERE t.ctid = s.place AND',
                t.rel, pg_temp.undo_list('', free), pg_temp.undo_list('(s.wanted).', free),
                pg_temp.undo_due(t.n, '{update}'))),
        (due && '{replace}',
         format(ins, t.rel, '(' || pg_temp.undo_list('', every) || ')',
                pg_temp.undo_list('(s.wanted).', every), pg_temp.undo_due(t.n, '{replace}'))),
        (due && '{insert}',
         format(ins, t.rel, '(' || nullif(pg_temp.undo_list('', sure), '') || ')',
                pg_temp.undo_list('(s.wanted).', sure), pg_temp.undo_due(t.n, '{insert}')))
    ) v(needed, statement) WHERE needed LOOP
        jobs := jobs || format('SELECT pg_temp.undo_try(%s, %L, 0, %s);', t.n, job,
                               CASE WHEN t.direct THEN 0 ELSE t.changes END);
    END LOOP;
    PERFORM pg_temp.undo_as_owner(t.rel, t.n, jobs);
END $$;

-- As Postgres does it: the parent of a written row is locked, and a deleted row, which no new row
-- can refer to before we end, must have no children. If a parent can't come back, the row that has
-- its key now is another one, and mustn't get its children. Nor may a parent that overwrites such a
-- row get the children of that: this alone is checked before anything is written.
CREATE FUNCTION pg_temp.undo_check_keys(t pg_temp.undo_tables, written bool) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    k record; referring text; parent pg_temp.undo_tables;
BEGIN
    FOR k IN SELECT c.conname, c.conrelid::regclass child, c.confrelid::regclass parent,
            c.confmatchtype,
            c.conrelid = t.rel AND up.conrelid IS DISTINCT FROM c.conrelid AS refers,
            c.confrelid = t.rel AND up.confrelid IS DISTINCT FROM c.confrelid AS is_referred,
            (to_jsonb(c)->>'conperiod')::bool AS period, m.*
        FROM pg_constraint c LEFT JOIN pg_constraint up ON up.oid = c.conparentid, LATERAL (
            SELECT array_agg(f.attname) AS columns,
                string_agg(pg_temp.undo_equal(format('p.%I', p.attname), pf,
                    format('(s.wanted).%I', f.attname), p.attcollation), ' AND ') AS to_parent,
                string_agg(pg_temp.undo_equal(format('(d.present).%I', p.attname), pf,
                    format('c.%I', f.attname), p.attcollation), ' AND ') AS to_child,
                string_agg(pg_temp.undo_equal(format('(d.present).%I', p.attname), pp,
                    format('(s.wanted).%I', p.attname), p.attcollation), ' AND ') AS to_successor
            FROM unnest(c.conkey, c.confkey, c.conpfeqop, c.conppeqop) u(fk, pk, pf, pp)
            JOIN pg_attribute f ON (f.attrelid, f.attnum) = (c.conrelid, fk)
            JOIN pg_attribute p ON (p.attrelid, p.attnum) = (c.confrelid, pk)) m
        WHERE c.contype = 'f' AND t.rel IN (c.conrelid, c.confrelid) AND
            (to_jsonb(c)->>'conenforced')::bool IS NOT FALSE
    LOOP
        IF k.period THEN RAISE 'the foreign key % of % has a PERIOD', k.conname, k.child; END IF;
        IF NOT written AND k.is_referred THEN
            PERFORM pg_temp.undo_as_owner(k.child, t.n, format(
                'INSERT INTO pg_temp.undo_faults SELECT %s, id, %L FROM (SELECT * FROM %s) d
                 WHERE loose AND EXISTS (SELECT FROM %s %s c WHERE %s)',
                t.n, format('its key is in use again, by a row with children in %s (%I)',
                            k.child, k.conname), pg_temp.undo_due(t.n, '{update,replace}'),
                (SELECT 'ONLY' FROM pg_class WHERE oid = k.child AND relkind = 'r'),
                k.child, k.to_child));
        END IF;
        CONTINUE WHEN NOT written;
        IF k.refers AND t.inserted + t.updated > 0 THEN
            referring := format('%s WHERE num_nonnulls(%s) >= %s AND (place IS NULL OR %s <> %s)',
                pg_temp.undo_due(t.n, '{insert,update,replace}'),
                pg_temp.undo_list('(s.wanted).', k.columns),
                CASE k.confmatchtype WHEN 'f' THEN 1 ELSE cardinality(k.columns) END,
                pg_temp.undo_image('(s.wanted).', k.columns),
                pg_temp.undo_image('(s.present).', k.columns));
            PERFORM pg_temp.undo_as_owner(k.parent, t.n, format(
                'INSERT INTO pg_temp.undo_faults SELECT %s, id, %L FROM %s AND
                     NOT EXISTS (SELECT FROM %s %s p WHERE %s FOR KEY SHARE OF p)',
                t.n, format('its parent in %s is gone (%I)', k.parent, k.conname), referring,
                (SELECT 'ONLY' FROM pg_class WHERE oid = k.parent AND relkind = 'r'),
                k.parent, k.to_parent));
            FOR parent IN SELECT * FROM pg_temp.undo_tables
                WHERE n IN (SELECT n FROM pg_temp.undo_conflicts) AND
                    (rel = k.parent OR k.parent IN (SELECT pg_partition_ancestors(rel)))
            LOOP
                PERFORM pg_temp.undo_as_owner(parent.rel, t.n, format(
                    'INSERT INTO pg_temp.undo_faults SELECT %s, id, %L FROM %s AND EXISTS (
                        SELECT FROM (SELECT (wanted).* FROM pg_temp.undo_work_%4$s
                            JOIN pg_temp.undo_conflicts USING (id) WHERE n = %4$s AND loose) p
                        WHERE %5$s)',
                    t.n, format('its parent in %s has a conflict (%I)', k.parent, k.conname),
                    referring, parent.n, k.to_parent));
            END LOOP;
        END IF;
        IF k.is_referred AND t.deleted + t.updated > 0 THEN
            PERFORM pg_temp.undo_as_owner(k.child, t.n, format(
                'INSERT INTO pg_temp.undo_faults SELECT %s, id, %L FROM (SELECT * FROM %s) d
                 WHERE NOT EXISTS (SELECT FROM %s WHERE %s) AND
                     EXISTS (SELECT FROM %s %s c WHERE %s)',
                t.n, format('a row in %s depends on it (%I)', k.child, k.conname),
                pg_temp.undo_due(t.n, '{delete,replace}'),
                pg_temp.undo_due(t.n, '{insert,replace}'),
                k.to_successor, (SELECT 'ONLY' FROM pg_class WHERE oid = k.child AND relkind = 'r'),
                k.child, k.to_child));
        END IF;
    END LOOP;
END $$;

-- If a row has changed its key or its partition, or has no key, we can't tell which removed row
-- belongs to which added one. Skipping only one of the two would lose the row or double it.
CREATE FUNCTION pg_temp.undo_keep_together() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    members int[]; n int; hit bool;
BEGIN
    FOR members IN SELECT array_agg(t.n) FROM pg_temp.undo_tables t GROUP BY family
                   HAVING bool_or(moved) AND sum(added) > 0 AND sum(removed) > 0 LOOP
        EXECUTE (SELECT 'SELECT ' || string_agg(format('EXISTS (SELECT FROM pg_temp.undo_work_%1$s
            JOIN pg_temp.undo_conflicts USING (id) WHERE n = %1$s AND loose)', m), ' OR ')
            FROM unnest(members) m) INTO hit;
        CONTINUE WHEN NOT hit;
        FOREACH n IN ARRAY members LOOP
            EXECUTE format(
                'INSERT INTO pg_temp.undo_conflicts SELECT %s, id, %L FROM %s WHERE loose', n,
                'it may be another version of a row that has a conflict',
                pg_temp.undo_due(n, '{insert,update,replace,delete}'));
        END LOOP;
    END LOOP;
END $$;

-- Turn off the triggers and rules that fire even for a replica, and turn on the triggers that check
-- deferrable unique constraints. Returns the statements that put them back.
CREATE FUNCTION pg_temp.undo_silence() RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    o record; back text := '';
BEGIN
    FOR o IN SELECT * FROM pg_temp.undo_tables, LATERAL (
            SELECT 'TRIGGER', tgname, tgenabled, tgfoid = 'unique_key_recheck'::regproc
            FROM pg_trigger WHERE tgrelid = rel UNION ALL
            SELECT 'RULE', rulename, ev_enabled, false FROM pg_rewrite WHERE ev_class = rel
        ) x(kind, name, state, needed)
        WHERE changes > 0 AND needed <> (state IN ('A', 'R')) ORDER BY n
    LOOP
        EXECUTE format('ALTER TABLE ONLY %s %s %s %I', o.rel,
            CASE WHEN o.needed THEN 'ENABLE ALWAYS' ELSE 'DISABLE' END, o.kind, o.name);
        back := back || format('ALTER TABLE ONLY %s %s %s %I;', o.rel,
            CASE o.state WHEN 'A' THEN 'ENABLE ALWAYS' WHEN 'R' THEN 'ENABLE REPLICA'
                         WHEN 'O' THEN 'ENABLE' ELSE 'DISABLE' END, o.kind, o.name);
    END LOOP;
    RETURN back;
END $$;

-- Write all changes that have no conflict. If that shows more, go back and try without these.
-- Rows that were only deleted are first simply inserted, which is several times as fast.
CREATE PROCEDURE pg_temp.undo_all(overwrite bool, merge bool, skip bool) LANGUAGE plpgsql AS $$
DECLARE
    back text; t pg_temp.undo_tables; faults pg_temp.undo_faults[]; attempts int := 0;
BEGIN
    SET CONSTRAINTS ALL IMMEDIATE;
    back := pg_temp.undo_silence();
    UPDATE pg_temp.undo_tables u SET direct = true WHERE changes > 0 AND changes = removed AND
        cardinality(known) = (SELECT count(*) FROM pg_attribute
                              WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped);
    FOR t IN SELECT * FROM pg_temp.undo_tables WHERE changes > 0 AND NOT direct ORDER BY n LOOP
        PERFORM pg_temp.undo_plan(t, overwrite, merge);
    END LOOP;
    WHILE skip OR attempts < 4 LOOP
        IF attempts > 0 OR EXISTS (TABLE pg_temp.undo_conflicts) THEN
            FOR t IN UPDATE pg_temp.undo_tables SET direct = false WHERE direct RETURNING * LOOP
                PERFORM pg_temp.undo_plan(t, overwrite, merge);
            END LOOP;
        END IF;
        attempts := attempts + 1;
        IF skip THEN PERFORM pg_temp.undo_keep_together(); END IF;
        ANALYZE pg_temp.undo_conflicts (n, id);
        BEGIN
            FOR t IN SELECT * FROM pg_temp.undo_tables
                     WHERE overwrite AND removed > 0 AND NOT direct ORDER BY n LOOP
                PERFORM pg_temp.undo_check_keys(t, written => false);
            END LOOP;
            FOR t IN SELECT * FROM pg_temp.undo_tables WHERE changes > 0 ORDER BY n LOOP
                PERFORM pg_temp.undo_write(t);
            END LOOP;
            FOR t IN SELECT * FROM pg_temp.undo_tables
                     WHERE changes > 0 AND NOT EXISTS (TABLE pg_temp.undo_faults) ORDER BY n LOOP
                PERFORM pg_temp.undo_check_keys(t, written => true);
            END LOOP;
            faults := ARRAY(SELECT DISTINCT ON (n, id) f FROM pg_temp.undo_faults f);
            EXIT WHEN cardinality(faults) = 0;
            RAISE SQLSTATE 'UNDO1';
        EXCEPTION WHEN SQLSTATE 'UNDO1' THEN
            INSERT INTO pg_temp.undo_conflicts SELECT * FROM unnest(faults)
            WHERE NOT EXISTS (SELECT FROM pg_temp.undo_tables WHERE direct);
        END;
    END LOOP;
    EXECUTE back;
END $$;

-- Whoever waits for our locks must neither wait for what we wait for, nor end in a deadlock. So we
-- let go and begin again before Postgres looks for one. After ten such tries we wait ever longer,
-- which also makes an autovacuum give way.
CREATE PROCEDURE pg_temp.undo_run(overwrite bool, merge bool, skip bool) LANGUAGE plpgsql AS $$
DECLARE
    step_ms int8 := (SELECT least(setting::int / 2 + 1, 1000) FROM pg_settings
                     WHERE name = 'deadlock_timeout');
    tries int := 0;
BEGIN
    LOOP
        tries := tries + 1;
        BEGIN
            PERFORM set_config('lock_timeout', (step_ms * greatest(1, tries - 9))::text, true);
            CALL pg_temp.undo_all(overwrite, merge, skip);
            EXIT;
        EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
            PERFORM pg_sleep(step_ms * random() / 1000);
        END;
    END LOOP;
    SET LOCAL lock_timeout = 0;
    -- For undo_find_writers(). Origins are scarce, and without one there is only a conflict more.
    PERFORM pg_replication_origin_create(mark) FROM (
        SELECT DISTINCT 'pagefs_undo_by_' || xmin::text FROM pg_temp.undo_written LIMIT 100) w(mark)
    WHERE pg_replication_origin_oid(mark) IS NULL;
END $$;

-- The first conflicts, and what was done.
CREATE FUNCTION pg_temp.undo_list_conflicts() RETURNS TABLE ("table" text, reason text, "row" text)
LANGUAGE plpgsql AS $$
DECLARE
    t pg_temp.undo_tables;
BEGIN
    FOR t IN SELECT * FROM pg_temp.undo_tables WHERE n IN (SELECT n FROM pg_temp.undo_conflicts)
        ORDER BY n LOOP
        RETURN QUERY EXECUTE format('SELECT %L::text, reason, left(coalesce(before, after), 200)
            FROM pg_temp.undo_conflicts JOIN pg_temp.undo_text_%2$s USING (id) WHERE n = %2$s
            ORDER BY reason LIKE ''it may be%%'', id LIMIT 1000', t.rel, t.n);
    END LOOP;
END $$;
CREATE TEMP VIEW undo_result AS SELECT rel::text "table", inserted, updated, deleted,
    (SELECT count(*) FROM pg_temp.undo_conflicts c WHERE c.n = t.n) skipped
FROM pg_temp.undo_tables t WHERE changes > 0 ORDER BY n;

CREATE PROCEDURE pg_temp.undo_stop_at_conflicts() LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (TABLE pg_temp.undo_conflicts) THEN
        RAISE 'rows with conflicts: %; --on-conflict says how to settle them',
            (SELECT count(*) FROM pg_temp.undo_conflicts) USING ERRCODE = 'UNDO2';
    END IF;
END $$;
