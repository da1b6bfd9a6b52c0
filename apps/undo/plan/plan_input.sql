
-- Declares the tables, and takes in their changes.

-- Whether all rows have lost the value that a new column had in old ones.
CREATE FUNCTION pg_temp.undo_is_backfilled(rel regclass, col name, missing text, OUT filled bool)
LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %1$s) AND NOT EXISTS (SELECT FROM ONLY %1$s
        WHERE CASE WHEN num_nulls(%2$I) = 0 THEN concat(%2$I) END COLLATE "C"
        IS NOT DISTINCT FROM $1)', rel, col) INTO filled USING missing;
END $$;

-- Declare table n, by its OID, or with NULL for one that was just made again. columns: as they
-- were, [[number, name, type, modifier, is in the primary key, the type's name], ...].
-- file: its relfilenode then. checked: a later one, up to which no rewrite has changed values.
CREATE PROCEDURE pg_temp.undo_table(n int, name text, id oid, columns jsonb, moved bool,
                                    pages int8[], file oid, checked oid, shared bool)
LANGUAGE plpgsql AS $$
DECLARE
    rel regclass := coalesce(id, to_regclass(name)); c jsonb; a pg_attribute; bad text;
    fields text[] := '{}'; known name[] := '{}'; key int2[] := '{}'; key_match text;
    counters name[]; names name[] := '{}'; plain name[] := '{}';
    earlier pg_temp.undo_earlier := (SELECT e FROM pg_temp.undo_earlier e WHERE e.rel = id LIMIT 1);
BEGIN
    IF pg_temp.undo_horizon() IS NOT NULL OR
       NOT EXISTS (SELECT FROM pg_class WHERE oid = rel) AND
       (SELECT pg_temp.undo_has_made(xmin) FROM pg_type WHERE typrelid = to_regclass(name)) THEN
        rel := to_regclass(name); id := NULL; pages := NULL; file := pg_relation_filenode(rel);
    END IF;
    IF NOT EXISTS (SELECT FROM pg_class WHERE oid = rel AND relkind = 'r') THEN
        RAISE 'table % has been dropped since; --table chooses others', name;
    END IF;
    EXECUTE format('LOCK TABLE ONLY %s IN ROW EXCLUSIVE MODE', rel);
    FOR c IN SELECT jsonb_array_elements(columns) LOOP
        SELECT * INTO a FROM pg_attribute WHERE attrelid = rel AND NOT attisdropped AND
            CASE WHEN id IS NULL THEN attname = c->>1
                 ELSE attnum = pg_temp.undo_column_now(rel, (c->>0)::int2, c->>1) END;
        IF a.attname IS NULL AND
           EXISTS (SELECT FROM pg_attribute WHERE attrelid = rel AND attname = c->>1)
        OR a.attname IS NOT NULL AND (CASE
            WHEN id IS NULL THEN format_type(a.atttypid, a.atttypmod) <> c->>5
            WHEN pg_relation_filenode(rel) NOT IN (file, checked) AND
                (SELECT age(x.xmin) BETWEEN 0 AND age(o.xid) FROM pg_temp.undo_options o,
                 pg_attribute x WHERE (attrelid, attnum) = (rel, a.attnum)) THEN true
            ELSE (a.atttypid, a.atttypmod) <> ((c->>2)::oid, (c->>3)::int) AND
                NOT ARRAY[a.atttypid, (c->>2)::oid] <@ '{text,varchar}'::regtype[]::oid[] AND
                NOT ARRAY[a.atttypid, (c->>2)::oid] <@ '{int2,int4,int8,numeric}'::regtype[]::oid[]
            END) THEN
            RAISE 'column % of table % has been replaced since, or has another type', c->>1, rel;
        ELSIF a.attname IS NULL THEN
            fields := fields || format('"dropped since %s" text', c->>0);
        ELSE
            fields := fields || format('%I %s', a.attname, format_type(a.atttypid, a.atttypmod));
            known := known || a.attname;
        END IF;
        IF (a.atttypid, a.atttypmod) = ((c->>2)::oid, (c->>3)::int) AND EXISTS (
            SELECT FROM pg_type WHERE oid = a.atttypid AND typtype IN ('b', 'e') AND NOT EXISTS (
                SELECT FROM pg_cast WHERE (castsource, casttarget) = ('text'::regtype, a.atttypid)
                    AND casttarget <> ALL ('{varchar,bpchar}'::regtype[]))) THEN
            plain := plain || a.attname;
        END IF;
        names := names || a.attname;
        IF (c->>4)::bool THEN key := key || coalesce(a.attnum, 0::int2); END IF;
    END LOOP;
    SELECT attname INTO bad FROM pg_constraint
    JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
    WHERE conrelid = rel AND contype = 'f' AND attname <> ALL (known) AND
        (atthasdef OR attidentity <> '');
    IF bad IS NOT NULL THEN
        RAISE 'table % has gained the column % since, with a default and a foreign key', rel, bad;
    END IF;
    SELECT string_agg(pg_temp.undo_equal(format('t.%I', attname), amopopr,
                      format('(s.known_row).%I', attname), indcollation[k]), ' AND ') INTO key_match
    FROM pg_index CROSS JOIN generate_series(0, indnkeyatts - 1) k
    JOIN pg_attribute ON attrelid = rel AND attnum = indkey[k]
    JOIN pg_opclass o ON o.oid = indclass[k]
    JOIN pg_amop ON (amopfamily, amoplefttype, amoprighttype, amopstrategy) =
                    (opcfamily, opcintype, opcintype, 3)
    WHERE indrelid = rel AND indisprimary AND NOT indisexclusion
    HAVING array_agg(attnum) <@ key AND array_agg(attnum) @> key;
    counters := ARRAY(SELECT x.attname FROM pg_temp.undo_options o,
        pg_temp.undo_named_columns(o.counters) x WHERE x.attrelid = rel);
    -- Different conditions may overlap, which only a key can show, and a counter hides.
    IF earlier.mark IS NOT NULL AND (counters <> '{}' OR
       NOT EXISTS (SELECT FROM pg_index WHERE indrelid = rel AND indisprimary)) THEN
        PERFORM pg_temp.undo_refuse_repeat(earlier, 'table ' || rel);
    END IF;
    -- Postgres remembers what a new column has in old rows, but only until the table is rewritten.
    INSERT INTO pg_temp.undo_tables (n, rel, family, moved, shared, pages, known, fields, plain,
                                     key, counters, key_match, doubtful)
    VALUES (n, rel, coalesce(pg_partition_root(rel), rel), moved, shared, pages, known, names,
        plain, ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = rel AND attnum = ANY (key)),
        counters, key_match, ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = rel AND CASE
            WHEN attrelid <> rel OR attnum < 0 OR attisdropped OR attgenerated <> '' OR
                attname = ANY (known) THEN false
            WHEN NOT atthasmissing AND (attnotnull OR pg_relation_filenode(rel) <> file) THEN true
            ELSE pg_temp.undo_is_backfilled(rel, attname, array_to_string(attmissingval, ''))
            END));
    EXECUTE format('CREATE TYPE pg_temp.undo_row_%1$s AS (%2$s);
        CREATE TABLE pg_temp.undo_batches_%1$s (first int8, pairs text[], contested bool);
        CREATE TABLE pg_temp.undo_done_%1$s (chunk int8, size int8, mask int8);
        CREATE TABLE pg_temp.undo_chunks_%1$s (first int8, size int, columns text[])
            WITH (toast_tuple_target = %5$s);
        ALTER TABLE pg_temp.undo_chunks_%1$s ALTER columns SET STORAGE EXTERNAL;
        ALTER TABLE pg_temp.undo_batches_%1$s ALTER pairs SET STORAGE EXTERNAL;
        CREATE TABLE pg_temp.undo_text_%1$s (id int8, before text, after text, contested bool);
        CREATE TABLE pg_temp.undo_work_%1$s (id int8, action text,
            conflict text[],      -- its kind, and the reason
            was bool, stays bool, -- the row existed before the mistake, and after it
            place tid, wanted %3$s, present %3$s, writer int8, needs int8, same bool);
        CREATE INDEX ON pg_temp.undo_work_%1$s USING brin (id) WITH (pages_per_range = 4);
        GRANT SELECT, INSERT, UPDATE ON pg_temp.undo_text_%1$s, pg_temp.undo_work_%1$s,
            pg_temp.undo_done_%1$s TO %4$s;
        GRANT SELECT ON pg_temp.undo_chunks_%1$s TO %4$s',
        n, array_to_string(fields, ', '), rel,
        (SELECT relowner::regrole FROM pg_class WHERE oid = rel),
        current_setting('block_size')::int - 32);
END $$;

-- Changes of table n: each row before the transaction, and after it. NULL: it didn't exist.
-- contested: other work has written them in between. columns: those that differ in any pair.
CREATE PROCEDURE pg_temp.undo_rows(table_n int, pairs text[], contested bool, columns int[])
LANGUAGE plpgsql AS $$
BEGIN
    ASSERT cardinality(pairs) % 2 = 0, 'a change has two versions';
    EXECUTE format('INSERT INTO pg_temp.undo_batches_%1$s
        SELECT changes, $1, $2 FROM pg_temp.undo_tables WHERE n = %1$s', table_n)
    USING pairs, contested;
    UPDATE pg_temp.undo_tables SET (changes, added, removed) = (
        SELECT changes + cardinality(pairs) / 2, added + count(*) FILTER (WHERE i % 2 = 1),
            removed + count(*) FILTER (WHERE i % 2 = 0)
        FROM unnest(array_positions(pairs, NULL)) i),
        changed = ARRAY(SELECT unnest(changed) UNION SELECT fields[i] FROM unnest(columns) i),
        disputed = disputed OR contested
    WHERE n = table_n;
END $$;

-- The same for `total` updates, in chunks of 64. A chunk has an array literal for each column
-- before the transaction, and then one for each after it, or NULL if that is the same.
CREATE PROCEDURE pg_temp.undo_updates(table_n int, total int, chunks text[], columns int[])
LANGUAGE plpgsql AS $$
BEGIN
    ASSERT array_length(chunks, 1) = (total + 63) / 64, 'only the last chunk is short';
    EXECUTE format('INSERT INTO pg_temp.undo_chunks_%1$s
        SELECT changes + (i - 1) * 64, least(64, $1 - (i - 1) * 64), chunk
        FROM pg_temp.undo_tables, pg_temp.undo_slices($2) WITH ORDINALITY u(chunk, i)
        WHERE n = %1$s', table_n) USING total, chunks;
    UPDATE pg_temp.undo_tables SET changes = changes + total,
        changed = ARRAY(SELECT unnest(changed) UNION SELECT fields[i] FROM unnest(columns) i)
    WHERE n = table_n;
END $$;
CREATE FUNCTION pg_temp.undo_slices(matrix text[]) RETURNS TABLE (line text[]) LANGUAGE plpgsql AS
    'BEGIN FOREACH line SLICE 1 IN ARRAY matrix LOOP RETURN NEXT; END LOOP; END';
