
-- What becomes of a number that both the mistakes and later work have changed. The WAL doesn't say
-- whether that work has added to it or set it, so `keep` needs one of these rules, or the user.
--
--     rule       example                                          result
--     derived    comments_count is a count of rows                it is recomputed
--     time       updated_unix                                     the later value
--     rising     next_number and lock_version never decrease      the later value
--     reference  its values are keys of a table                   the later value
--     copy       it repeats a number of its parent                the later value
--     flag       is_admin, with 0 and 1                           the later value
--     setting    status, priority, price: only the name says so   --absolute is recommended
--     counter    views, which later work has changed only by 1    --counter is recommended

-- The clashes of each column, over all batches and partitions.
CREATE TEMP VIEW undo_clashed_columns AS
SELECT family, col, sum(size) size, min(versions) versions, bool_and(is_flag) is_flag,
    bool_or(has_fallen) has_fallen, bool_and(is_stepwise) is_stepwise,
    bool_or(pg_temp.undo_can_count(rel, col) AND NOT pg_temp.undo_is_id(col)) is_number,
    bool_or((rel::oid, col) IN (SELECT attrelid, attname FROM pg_temp.undo_options o,
        pg_temp.undo_named_columns(o.counters || o.absolute))) is_given
FROM pg_temp.undo_clash_groups JOIN pg_temp.undo_tables USING (n) WHERE col IS NOT NULL
GROUP BY 1, 2;

-- Whether later work has itself corrected or deleted rows of the mistakes in another table. If it
-- has also counted back for these, --counter would do so a second time.
CREATE FUNCTION pg_temp.undo_was_mended_elsewhere(own regclass) RETURNS bool LANGUAGE sql AS $$
    SELECT EXISTS (SELECT FROM pg_temp.undo_tables WHERE family <> own AND has_lost_rows) OR
        EXISTS (SELECT FROM pg_temp.undo_clashed_columns
                WHERE family <> own AND NOT pg_temp.undo_is_stamp(col) AND
                    pg_temp.undo_sounds_like(col) IS DISTINCT FROM 'count')
$$;

-- Whether a price or the like may be computed: by its name, by a formula, or from rows that the
-- mistakes wrote. A limit is often raised by some amount.
CREATE FUNCTION pg_temp.undo_may_be_computed(c pg_temp.undo_clashed_columns) RETURNS bool
LANGUAGE sql AS $$
    SELECT pg_temp.undo_has_word(c.col, 'avg|average|mean|median|min|lowest|limit') OR EXISTS (
        SELECT FROM pg_temp.undo_formulas WHERE (parent, (i).col) = (c.family, c.col)) OR EXISTS (
        SELECT FROM pg_temp.undo_tables t, pg_temp.undo_all_keys(t.rel) k
        WHERE k.refers AND k.parent = c.family AND t.family <> c.family AND
            k.grade IS DISTINCT FROM 'weak' AND NOT pg_temp.undo_is_log(t.rel))
$$;

-- Whether later work has changed at least half of the rows by the same amount or factor, as a sale
-- does. Rows often go from one status to the same next one, so there equal changes count once.
CREATE FUNCTION pg_temp.undo_moves_in_step(c pg_temp.undo_clashed_columns, sound text) RETURNS bool
LANGUAGE sql AS $$
    WITH moves AS (
        SELECT wrong, present, CASE sound WHEN 'rate' THEN count(*) ELSE 1 END weight
        FROM pg_temp.undo_number_moves m WHERE (m.family, m.col) = (c.family, c.col) GROUP BY 1, 2)
    SELECT EXISTS (
        SELECT FROM moves, LATERAL (VALUES ('amount', present - wrong),
            ('factor', nullif(round(present / nullif(wrong, 0), 2), 0))) s(kind, step)
        WHERE step IS NOT NULL GROUP BY kind, step
        HAVING sum(weight) >= greatest(2, (SELECT sum(weight) / 2 FROM moves)))
$$;

-- The first rule that applies; or no row.
CREATE FUNCTION pg_temp.undo_number_rule(c pg_temp.undo_clashed_columns)
RETURNS TABLE (rule text, why text) LANGUAGE plpgsql AS $$
DECLARE
    sound text := pg_temp.undo_sounds_like(c.col);
BEGIN
    RETURN QUERY SELECT 'derived', 'it is ' || pg_temp.undo_meaning_of(i) FROM pg_temp.undo_formulas
    WHERE (parent, (i).col) = (c.family, c.col) AND may_recompute LIMIT 1;
    IF FOUND THEN RETURN; END IF;

    RETURN QUERY SELECT (i).kind, pg_temp.undo_meaning_of(i) FROM pg_temp.undo_invariants
    WHERE (pg_temp.undo_table_now(0, (i).parent), (i).col) = (c.family, c.col) AND
        ((i).kind = 'time' OR (i).kind = 'rising' AND c.has_fallen IS NOT TRUE) LIMIT 1;
    IF FOUND THEN RETURN; END IF;

    -- A count of all rows looks like the newest key, and two counts may look like copies.
    RETURN QUERY SELECT kind,
        CASE kind WHEN 'copy' THEN evidence ELSE format('its values are keys of %s', parent) END
    FROM pg_temp.undo_facts
    WHERE coalesce(pg_partition_root(rel), rel) = c.family AND columns = ARRAY[c.col] AND
        (kind = 'copy' OR kind = 'reference' AND grade IN ('given', 'strong')) AND
        (grade = 'given' OR (sound IN ('count', 'plural')) IS NOT TRUE) LIMIT 1;
    IF FOUND THEN RETURN; END IF;

    IF sound IN ('flag', 'setting') AND c.is_flag THEN
        RETURN QUERY VALUES ('flag', 'it is on or off');
    ELSIF sound = 'setting' OR sound = 'rate' AND NOT pg_temp.undo_may_be_computed(c) THEN
        RETURN QUERY SELECT 'setting', 'by its name, nothing adds to it'
        WHERE NOT pg_temp.undo_moves_in_step(c, sound);
    ELSIF (sound = 'count' OR sound IN ('sum', 'plural') AND c.size > 1) AND c.is_stepwise AND
          NOT pg_temp.undo_was_mended_elsewhere(c.family) THEN
        RETURN QUERY VALUES ('counter', 'later work has changed it only by 1');
    END IF;
END $$;

-- For each column with clashes: what the options would write in one row, and which rule applies.
CREATE TEMP VIEW undo_columns_result AS
SELECT family::text "table", quote_ident(col) "column", size "rows",
    pg_temp.undo_show_clash(col, versions) example,
    CASE WHEN versions IS NOT NULL THEN pg_temp.undo_shown_in(col, versions[1]) END restored,
    CASE WHEN versions IS NOT NULL THEN pg_temp.undo_shown_in(col, versions[3]) END kept,
    CASE WHEN is_open AND rule IS DISTINCT FROM 'reference' THEN quote_literal(x[3] - x[2] + x[1])
        END counted,
    CASE WHEN rule = 'counter' THEN rule WHEN rule <> 'derived' THEN 'absolute' END advice, why,
    CASE WHEN is_open THEN coalesce(rule, 'unproven') END AS rule
FROM pg_temp.undo_clashed_columns c CROSS JOIN pg_temp.undo_as_numbers(versions) x
CROSS JOIN LATERAL (SELECT is_number AND NOT is_given) o(is_open)
LEFT JOIN pg_temp.undo_number_rule(c) ON is_open ORDER BY 1, 2;

-- `keep` would leave the mistake in a number that later work has added to.
CREATE PROCEDURE pg_temp.undo_check_kept_numbers() LANGUAGE sql AS $$
    SELECT pg_temp.undo_doubt('number:' || name, format('later work has changed the number %s; say '
        'whether it has added to it (--counter) or set it (--absolute)', name))
    FROM pg_temp.undo_columns_result, concat("table", '.', "column") name
    WHERE rule IN ('setting', 'counter', 'unproven')
$$;
