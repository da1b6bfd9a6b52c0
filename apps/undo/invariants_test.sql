-- Tests the proposed invariants on several states of the database, and grades the invariants that
-- pass. The *mistakes* are the transactions to undo. Each side (a temporary server on one state)
-- runs invariant_test(); the side with the current state also collects the proposals and the
-- results. The states are:
--     1, 2   earlier states, if history has them
--     3      before the mistakes: the invariant must hold in every row. If the names suggest it,
--            a few rows may have drifted, or be in the middle of a request; its grade is then
--            only "likely"
--     4      after the mistakes, which may have violated it
--     5      now: it may be violated only where the mistakes violated it, and by the same amount
CREATE TEMP TABLE candidates (id serial, i pg_temp.undo_invariant);
CREATE TEMP TABLE readings (id int, state int,
    size int8,               -- so many parents were read
    broken text[],           -- the keys of those for which it doesn't hold, each with its error
    seen jsonb);             -- some values: a list, or for "rising" an object by key

CREATE FUNCTION pg_temp.invariant_read(i pg_temp.undo_invariant, OUT size int8, OUT broken text[],
                                       OUT seen jsonb) LANGUAGE plpgsql AS $$
DECLARE
    key text;
BEGIN
    IF i.kind = 'rising' THEN
        SELECT string_agg(quote_ident(attname), ', ') INTO key
        FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
        WHERE conrelid = to_regclass(i.parent) AND contype = 'p';
        IF key IS NULL THEN RETURN; END IF;
        EXECUTE format('SELECT count(*), ''{}'', jsonb_object_agg(k, v)
            FROM (SELECT concat(ROW(%s)), %I FROM %s ORDER BY %1$s LIMIT 500) r(k, v)',
            key, i.col, i.parent) INTO size, broken, seen;
    ELSE
        EXECUTE format('SELECT count(*), coalesce(array_agg(%s) FILTER (WHERE NOT holds), ''{}''),
                to_jsonb((array_agg(DISTINCT computed) FILTER (WHERE holds))[:10])
            FROM (%s) f', pg_temp.undo_error_of(i),
            pg_temp.undo_formula(i, reads_all => i.sample IS NULL))
        INTO size, broken, seen USING i.sample;
    END IF;
EXCEPTION WHEN syntax_error_or_access_rule_violation OR invalid_schema_name OR data_exception THEN
    -- this state has another schema
END $$;

CREATE FUNCTION pg_temp.invariant_test(candidates jsonb, state int) RETURNS jsonb
LANGUAGE sql SET jit = off AS $$
    SELECT coalesce(jsonb_agg(ROW(id, state, size, broken, seen)::pg_temp.readings), '[]')
    FROM jsonb_populate_recordset(NULL::pg_temp.candidates, $1), pg_temp.invariant_read(i)
    WHERE size IS NOT NULL
$$;

-- --- on today's side -----------------------------------------------------------------------------

-- Returns the candidates to test; NULL if there are none.
CREATE FUNCTION pg_temp.invariant_open() RETURNS jsonb LANGUAGE sql AS $$
    SELECT jsonb_agg(c) FROM pg_temp.candidates c WHERE (i).kind NOT IN ('time', 'polymorphic')
$$;

CREATE PROCEDURE pg_temp.invariant_add(proposals jsonb) LANGUAGE sql AS $$
    INSERT INTO pg_temp.candidates (i)
    SELECT DISTINCT p FROM jsonb_populate_recordset(NULL::pg_temp.undo_invariant, proposals) p
    WHERE to_jsonb(p) - 'sample' NOT IN (SELECT to_jsonb(i) - 'sample' FROM pg_temp.candidates)
$$;

-- Take a state's readings in, beginning with state 3, and drop what that refutes.
CREATE PROCEDURE pg_temp.invariant_record(results jsonb) LANGUAGE sql AS $$
    INSERT INTO pg_temp.readings
    SELECT * FROM jsonb_populate_recordset(NULL::pg_temp.readings, results);
    DELETE FROM pg_temp.candidates WHERE (i).kind NOT IN ('time', 'polymorphic') AND
        id NOT IN (SELECT id FROM pg_temp.readings
                   WHERE state = 3 AND cardinality(broken) <=
                       CASE (i).naming WHEN 2 THEN greatest(1, size / 8) ELSE 0 END)
$$;

-- On the side before the mistakes: two transactions that have written the parents, the older first.
-- Without later work in its tables, an invariant isn't worth two more servers.
CREATE FUNCTION pg_temp.invariant_earlier_writers(candidates jsonb, later jsonb) RETURNS SETOF int8
LANGUAGE plpgsql AS $$
DECLARE
    ages text;
BEGIN
    SELECT string_agg(DISTINCT format('(SELECT age(xmin) FROM %s LIMIT 5000)', (i).parent),
        ' UNION ')
    INTO ages FROM jsonb_populate_recordset(NULL::pg_temp.candidates, $1)
    WHERE later ?| ARRAY[to_regclass((i).parent), to_regclass((i).child)]::oid[]::text[];
    IF ages IS NULL THEN RETURN; END IF;
    RETURN QUERY EXECUTE format('SELECT DISTINCT $1 - unnest(
            percentile_disc(ARRAY[0.2, 0.6]) WITHIN GROUP (ORDER BY age))
        FROM (SELECT DISTINCT * FROM (%s) a) d HAVING count(*) > 2 ORDER BY 1', ages)
    USING txid_current();
END $$;

CREATE FUNCTION pg_temp.invariant_has_fallen(candidate int) RETURNS bool LANGUAGE sql AS $$
    SELECT bool_or(falls) IS TRUE FROM (
        SELECT value < lag(value) OVER (PARTITION BY key ORDER BY state) falls
        FROM pg_temp.readings, jsonb_each(seen) WHERE id = candidate) steps
$$;

-- How far a candidate can be trusted; NULL if it is refuted, or chance explains it.
--     size       the number of parents before the mistakes
--     variety    the number of different values that it has explained
--     slips      the most rows in which an earlier state has broken it
--     strays     the rows in which later work has broken it
-- One slip or stray may be a request that was half done, if each statement commits by itself.
CREATE FUNCTION pg_temp.invariant_grade(i pg_temp.undo_invariant, size int8, variety int8,
    slips int8, strays int8, is_broken bool) RETURNS text LANGUAGE sql AS $$
    SELECT CASE
        WHEN i.kind = 'children' THEN CASE
            WHEN strays = 0 AND slips <= 1 AND size >= CASE i.naming WHEN 2 THEN 5 ELSE 30 END
            THEN 'likely' END
        WHEN i.kind = 'sibling' THEN CASE WHEN strays = 0 AND slips <= 1 THEN 'likely' END
        WHEN strays > 1 OR variety < 2 THEN NULL
        WHEN strays = 1 THEN CASE WHEN i.naming = 2 AND variety >= 4 THEN 'likely' END
        -- An import may have filled the column only at its end, so slips don't count here.
        WHEN i.naming = 2 THEN 'strong'
        WHEN slips > 1 OR variety < 5 - 2 * i.naming THEN NULL
        WHEN i.sample IS NOT NULL THEN 'likely'
        WHEN i.naming = 1 AND (variety >= 5 OR NOT is_broken) THEN 'strong'
        -- A plain count without a name may be a next number, which must not be set back.
        WHEN NOT is_broken AND (i.kind <> 'count' OR i.conditions <> '{}') THEN 'strong'
        ELSE 'likely' END
$$;

-- A column keeps its best formulas. If there are several, the plan needs them to agree.
-- shared: the OIDs of the tables that other work has written between the mistakes. What is broken
-- there after the mistakes may be that work's doing, so it mustn't be recomputed.
CREATE FUNCTION pg_temp.invariant_conclude(shared jsonb DEFAULT '[]') RETURNS jsonb
LANGUAGE sql SET jit = off AS $$
    WITH sums AS (
        SELECT id, count(*) states, max(size) FILTER (WHERE state = 3) size,
            sum(cardinality(broken)) misses,
            coalesce(max(cardinality(broken)) FILTER (WHERE state < 3), 0) slips,
            max(broken) FILTER (WHERE state = 3) broken_before,
            max(broken) FILTER (WHERE state = 4) broken_after,
            max(broken) FILTER (WHERE state = 5) broken_now
        FROM pg_temp.readings GROUP BY id),
    measured AS (
        SELECT *, broken_now IS DISTINCT FROM '{}' is_broken,
            cardinality(ARRAY(SELECT unnest(broken_now) EXCEPT SELECT unnest(broken_after))) strays,
            (SELECT count(DISTINCT v) FROM pg_temp.readings r, jsonb_path_query(seen, '$[*]') v
             WHERE r.id = c.id AND v <> 'null') variety
        FROM pg_temp.candidates c LEFT JOIN sums USING (id)),
    graded AS (
        SELECT *, CASE
            WHEN (i).kind IN ('time', 'polymorphic') THEN 'strong'
            WHEN (i).kind = 'rising' THEN
                CASE WHEN NOT pg_temp.invariant_has_fallen(id) THEN 'strong' END
            WHEN broken_before <> '{}' THEN CASE
                WHEN broken_after = '{}' AND NOT is_broken THEN
                    CASE WHEN size >= 10 AND cardinality(broken_before) = 1 THEN 'likely' END
                WHEN (i).kind IN ('count', 'sum') AND strays = 0 AND variety >= 4 THEN 'likely' END
            ELSE pg_temp.invariant_grade(i, size, variety, slips, strays, is_broken) END grade
        FROM measured),
    ranked AS (
        SELECT *, rank() OVER (PARTITION BY (i).parent, (i).col, (i).child IS NULL
            ORDER BY broken_before <> '{}', (i).naming DESC, misses,
                cardinality((i).conditions)) rank
        FROM graded WHERE grade IS NOT NULL)
    SELECT coalesce(jsonb_agg(to_jsonb(i) || jsonb_build_object(
        'grade', CASE WHEN broken_now <> '{}' AND to_regclass((i).parent) IN (
                SELECT coalesce(pg_partition_root(t::oid), t::oid::regclass)
                FROM jsonb_array_elements_text(shared) t) THEN 'likely' ELSE grade END,
        'is_broken', is_broken,
        'old_errors', CASE WHEN broken_after <> '{}' THEN broken_before END,
        'later_errors', ARRAY(SELECT unnest(broken_now) EXCEPT SELECT unnest(broken_after)),
        'evidence', concat(pg_temp.undo_meaning_of(i), '; tested on ' || states || ' states'))),
            '[]')
    FROM ranked WHERE rank = 1 OR (i).col IS NULL OR (i).child IS NULL
$$;

-- --- on the side before the mistakes -------------------------------------------------------------

-- A column's values in the first pages that the mistakes have changed. files: as in pg.transaction.
CREATE FUNCTION pg_temp.invariant_keys_near(rel text, col name, files jsonb) RETURNS SETOF text
LANGUAGE plpgsql AS $$
DECLARE
    pages int8[] := ARRAY(SELECT generate_series((run->>0)::int8, (run->>1)::int8)
        FROM jsonb_to_recordset(files) f(number oid, blocks jsonb), jsonb_array_elements(blocks) run
        WHERE number = pg_relation_filenode(to_regclass(rel)) LIMIT 20);
    most_rows int := current_setting('block_size')::int / 28;
BEGIN
    RETURN QUERY EXECUTE format('SELECT DISTINCT concat(%I) FROM %s
                                 WHERE ctid = ANY ($1) AND %1$I IS NOT NULL', col, rel)
    USING ARRAY(SELECT format('(%s,%s)', page, item)::tid
                FROM unnest(pages) page, generate_series(1, most_rows) item);
END $$;

-- In large tables, the rows of the mistakes are outside the sample, and may have drifted before.
CREATE FUNCTION pg_temp.invariant_add_old_errors(list jsonb, files jsonb) RETURNS jsonb
LANGUAGE plpgsql SET jit = off AS $$
DECLARE
    i pg_temp.undo_invariant; near pg_temp.undo_invariant; result jsonb := '[]';
BEGIN
    FOR i IN SELECT * FROM jsonb_populate_recordset(NULL::pg_temp.undo_invariant, list) LOOP
        IF i.sample IS NOT NULL THEN
            near := i;
            near.sample := ARRAY(SELECT pg_temp.invariant_keys_near(i.parent, i.key, files)
                UNION SELECT pg_temp.invariant_keys_near(i.child, i.link, files)
                EXCEPT SELECT unnest(i.sample));
            i.old_errors := i.old_errors || (pg_temp.invariant_read(near)).broken;
        END IF;
        result := result || to_jsonb(i);
    END LOOP;
    RETURN result;
END $$;
