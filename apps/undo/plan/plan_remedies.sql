
-- Which options would settle a refusal. A *remedy* loses no later work and splits no transaction,
-- so it can be recommended. A *choice* does one of these, so only the user can make it.

-- The words of --on-conflict that settle a table's conflicts.
CREATE FUNCTION pg_temp.undo_ways(t pg_temp.undo_tables) RETURNS TABLE (way text, is_remedy bool)
LANGUAGE plpgsql AS $$
DECLARE
    c record; is_followed bool := t.rel IN (SELECT rel FROM pg_temp.undo_followed);
    key_name text := (SELECT conname FROM pg_constraint WHERE conrelid = t.rel AND contype = 'p');
BEGIN
    FOR c IN EXECUTE format('SELECT DISTINCT kind, violated, was, stays,
            place IS NULL is_missing
        FROM pg_temp.undo_conflicts JOIN pg_temp.undo_work_%1$s USING (id) WHERE n = %1$s', t.n)
    LOOP
        CONTINUE WHEN c.kind IN ('between', 'unfollowed');
        way := CASE
            WHEN c.kind = 'column' THEN 'overwrite'
            WHEN c.kind = 'key' OR c.violated = key_name THEN
                CASE WHEN pg_temp.undo_key_sequence(t) IS NOT NULL THEN 'renumber' END
            WHEN t.key_match IS NULL OR c.kind NOT IN ('write', 'twin') THEN NULL
            WHEN c.stays AND c.is_missing AND is_followed THEN
                CASE WHEN pg_temp.undo_gone_is_deleted(t, c.was) THEN 'keep' END
            WHEN NOT c.was THEN 'overwrite'
            WHEN NOT is_followed THEN 'merge'
            ELSE 'keep' END;
        IF way IS NULL OR (to_jsonb(pg_temp.undo_chosen())->way)::bool THEN way := 'skip'; END IF;
        is_remedy := CASE way
            WHEN 'skip' THEN CASE
                WHEN NOT c.stays THEN pg_temp.undo_is_superseded(t, c.kind, c.violated) IS TRUE
                WHEN NOT c.was AND c.kind IN ('reference', 'model') THEN pg_temp.undo_is_adopted(t)
                ELSE false END
            WHEN 'overwrite' THEN c.was
            ELSE true END;
        RETURN NEXT;
    END LOOP;
END $$;

-- For all tables. The source of a logical follower can't skip.
CREATE TEMP VIEW undo_open_ways AS
SELECT way, bool_and(is_remedy) is_remedy
FROM pg_temp.undo_options o, pg_temp.undo_tables t, pg_temp.undo_ways(t)
WHERE NOT o.skip AND t.n IN (SELECT n FROM pg_temp.undo_conflicts) AND
    NOT (o.portable AND way = 'skip') GROUP BY way;

-- The options to add. They may uncover further conflicts, so the caller rehearses them.
CREATE FUNCTION pg_temp.undo_remedies() RETURNS TABLE (option text, value text)
LANGUAGE plpgsql AS $$
DECLARE
    o pg_temp.undo_options := pg_temp.undo_chosen(); ways text[];
BEGIN
    IF pg_temp.undo_horizon() IS NOT NULL THEN -- the rehearsal had no conflicts, so rows are busy
        RETURN QUERY SELECT 'on-conflict', 'keep' FROM pg_temp.undo_conflicts
            WHERE kind = 'write' AND NOT o.keep LIMIT 1;
        RETURN;
    END IF;
    -- `skip` would hide all other conflicts, so it must be the only way that is left.
    ways := ARRAY(SELECT way FROM (SELECT *, count(*) OVER () FROM pg_temp.undo_open_ways) w
                  WHERE is_remedy AND (way <> 'skip' OR count = 1));
    ways := ways || ARRAY(SELECT x.value FROM pg_temp.undo_obstacles x
                          WHERE x.option = 'on-conflict');
    IF ways && '{overwrite,merge,skip}' THEN ways := ways || '{keep}'; END IF;
    RETURN QUERY SELECT x.option, x.value FROM pg_temp.undo_obstacles x WHERE x.option IS NOT NULL
        UNION SELECT 'on-conflict', unnest(ways)
        UNION SELECT 'side-table', 'undo_' || o.xid
            WHERE ways && '{overwrite,skip,renumber}' AND o.side_table IS NULL
        UNION SELECT 'one-by-one', NULL FROM pg_temp.undo_tables
            WHERE ways && '{renumber}' AND shared AND n IN (SELECT n FROM pg_temp.undo_conflicts)
        UNION SELECT 'one-by-one', NULL FROM pg_temp.undo_conflicts
            WHERE NOT o.skip AND kind = 'between'
        UNION SELECT 'counter', concat("table", '.', "column") FROM pg_temp.undo_columns_result
            WHERE (o.keep OR ways && '{keep}') AND rule = 'counter' AND
                NOT (ways && '{skip}' OR o.skip AND EXISTS (TABLE pg_temp.undo_conflicts))
        UNION SELECT 'absolute', concat("table", '.', "column") FROM pg_temp.undo_columns_result
            WHERE (o.keep OR ways && '{keep}') AND rule = 'setting'
        ORDER BY 1, 2;
END $$;

-- The choices that go row by row. dependents.sql finds those that keep transactions whole.
CREATE FUNCTION pg_temp.undo_choices() RETURNS TABLE (options text, meaning text) LANGUAGE sql AS $$
    SELECT concat('--on-conflict ', concat_ws(',', 'keep', CASE WHEN merge THEN 'merge' END,
            CASE WHEN renumber THEN 'renumber' END,
            CASE WHEN overwrite THEN 'overwrite' END, way),
            CASE WHEN side_table IS NULL THEN ' --side-table undo_' || xid END),
        CASE way WHEN 'skip' THEN 'leaves those rows as they are, and so splits their transactions'
                 ELSE 'deletes the added rows with their later edits' END
    FROM pg_temp.undo_open_ways, pg_temp.undo_options
    WHERE NOT is_remedy AND pg_temp.undo_horizon() IS NULL ORDER BY way
$$;
