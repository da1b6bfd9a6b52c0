-- Finds out what a transaction did, on the temporary servers before and after its commit. `files`
-- is the field of that name in the reply to the operation pg.transaction.
SET client_min_messages = error;
SET session_replication_role = replica;
SET check_function_bodies = off;
DO $$
DECLARE
    name name;
BEGIN -- what they write would look like a part of the transaction
    FOR name IN SELECT evtname FROM pg_event_trigger WHERE evtenabled IN ('A', 'R') LOOP
        EXECUTE format('ALTER EVENT TRIGGER %I DISABLE', name);
    END LOOP;
END $$;

CREATE FUNCTION pg_temp.undo_files(files jsonb)
RETURNS TABLE (rel oid, blocks jsonb, updated int8, moved int8) LANGUAGE sql AS $$
    SELECT pg_filenode_relation(tablespace, number)::oid, blocks, updated, moved
    FROM jsonb_to_recordset(files)
        f(tablespace oid, database oid, number oid, blocks jsonb, updated int8, moved int8)
    WHERE database IN (0, (SELECT oid FROM pg_database WHERE datname = current_database())) AND
        jsonb_array_length(blocks) > 0
$$;

-- What the user has typed, from hexadecimal.
CREATE FUNCTION pg_temp.undo_typed(hex text) RETURNS text LANGUAGE sql AS
    $$ SELECT convert_from(decode(hex, 'hex'), 'UTF8') $$;

-- An object's description; NULL if it is temporary.
CREATE FUNCTION pg_temp.undo_describe(class oid, object oid) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN (SELECT type || ' ' || identity FROM pg_identify_object(class, object, 0)
            WHERE regexp_replace(identity, '"[^"]*"', '', 'g') !~
                  '(^| )pg_(toast_)?temp(_\d+)?(\.|$)');
EXCEPTION WHEN internal_error OR feature_not_supported THEN
    RETURN 'the catalog ' || class::regclass;
END $$;

-- The rows of catalogs on the touched pages, each with the object that it describes, and without
-- the fields that change by themselves.
CREATE FUNCTION pg_temp.undo_catalog_rows(files jsonb)
RETURNS TABLE (catalog oid, class oid, object oid, name text, file oid, fields jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    pages jsonb;
BEGIN
    FOR catalog, pages IN SELECT rel, blocks FROM pg_temp.undo_files(files)
        JOIN pg_class c ON c.oid = rel
        WHERE relnamespace = 'pg_catalog'::regnamespace AND rel < 16384 AND relname NOT IN
            ('pg_statistic', 'pg_statistic_ext_data', 'pg_replication_origin', 'pg_largeobject',
             'pg_aggregate') -- it only changes together with pg_proc
    LOOP
        FOR fields IN EXECUTE format('SELECT to_jsonb(t) FROM %s t WHERE ctid = ANY (ARRAY(
            SELECT concat(ROW(page, item))::tid FROM jsonb_array_elements($1) r,
                generate_series((r->>0)::int8, (r->>1)::int8) page, generate_series(1, $2) item))',
            catalog::regclass) USING pages, current_setting('block_size')::int / 28
        LOOP
            object := coalesce(fields->>'attrelid', fields->>'indexrelid', fields->>'inhrelid',
                               fields->>'seqrelid', fields->>'partrelid', fields->>'ftrelid');
            class := CASE WHEN object IS NOT NULL THEN 'pg_class'::regclass::oid
                          WHEN fields ?| '{enumtypid,rngtypid}' THEN 'pg_type'::regclass::oid
                          WHEN fields ? 'mapcfg' THEN 'pg_ts_config'::regclass::oid
                          WHEN catalog = 'pg_largeobject_metadata'::regclass
                              THEN 'pg_largeobject'::regclass::oid
                          ELSE coalesce((fields->>'classid')::oid, (fields->>'classoid')::oid,
                                        catalog) END;
            object := coalesce(object, coalesce(fields->>'enumtypid', fields->>'rngtypid',
                fields->>'mapcfg', fields->>'objid', fields->>'objoid', fields->>'oid')::oid);
            name := CASE WHEN object IS NULL THEN 'the catalog ' || catalog::regclass
                         ELSE pg_temp.undo_describe(class, object) END;
            file := fields->>'relfilenode';
            fields := fields - '{relfilenode,relpages,reltuples,relallvisible,relallfrozen,
                relfrozenxid,relminmxid,relhasindex,relhasrules,relhastriggers,relhassubclass,
                indcheckxmin,partdefid}'::text[];
            IF name IS NOT NULL THEN RETURN NEXT; END IF;
        END LOOP;
    END LOOP;
END $$;

-- Whether a name from the user, in hexadecimal, means this table or one that it is a partition of.
CREATE FUNCTION pg_temp.undo_is_named(rel oid, hex text) RETURNS SETOF oid LANGUAGE sql AS $$
    SELECT DISTINCT c.oid FROM pg_class c JOIN pg_namespace s ON s.oid = relnamespace,
        unnest(ARRAY[relname::text, quote_ident(relname), nspname || '.' || relname,
                     c.oid::regclass::text]) name,
        unnest(ARRAY[getdatabaseencoding(),
                     CASE WHEN getdatabaseencoding() IN ('SQL_ASCII', 'MULE_INTERNAL')
                          THEN getdatabaseencoding() ELSE 'UTF8' END]) code
    WHERE c.oid = ANY (rel || ARRAY(SELECT pg_partition_ancestors(rel)::oid)) AND
        convert_to(name, code) = decode(hex, 'hex')
$$;

-- The rest runs on the earlier side. Its result is a list of steps, of these kinds:
--     refusal, note    for the user
--     subscribed       a note, unless the undo goes to the publisher
--     recover, database  the only table that was changed; a database that was dropped
--     ddl, migration   there is DDL; there is more than TRUNCATE and dropping tables and views
--     moves, related   rows may have got another key; changed tables have foreign keys between them
--     shared           the OID of a table that other work has written between the transactions
--     separately       the refusal doesn't hold for each transaction by itself
--     begin            the first arguments of undo_begin()
--     hold             a statement to run first, with the OID of a table whose columns change
--     dump             a pattern for pg_dump
--     first            a statement to run before what pg_dump says
--     second           one to run after that
--     returning        and then one for each foreign key that comes back, with its parent and key
--     table            the arguments of undo_table() but the first, with the table's OID and pages
--     parent           the OID of a table that restored values may refer to without a foreign key
--     last             a statement to run after the rows are back
CREATE TEMP TABLE steps (kind text, words text, id oid, pages jsonb, later_id oid);

-- Find the relations that were changed, among those that the user wants.
CREATE PROCEDURE pg_temp.undo_find_tables(files jsonb, wanted text[]) LANGUAGE plpgsql AS $$
DECLARE
    pg_class_id CONSTANT oid := 'pg_class'::regclass; hex text; meant regclass[];
BEGIN
    CREATE TEMP TABLE touched AS
        SELECT c.oid rel, relkind, relpersistence, f.blocks, f.updated, f.moved,
            w.object IS NOT NULL AND b.object IS NULL dropped,
            coalesce(w.file <> b.file, false) rewritten, coalesce(b.file, relfilenode) file
        FROM pg_class c LEFT JOIN pg_temp.undo_files(files) f ON f.rel = c.oid
        LEFT JOIN pg_temp.was w ON (w.catalog, w.object) = (pg_class_id, c.oid)
        LEFT JOIN pg_temp.became b ON (b.catalog, b.object) = (pg_class_id, c.oid)
        WHERE c.oid >= 16384 AND relkind IN ('r', 'p', 'v', 'm', 'S') AND
            (f.rel IS NOT NULL OR w.object IS NOT NULL AND w.file IS DISTINCT FROM b.file);
    -- TRUNCATE may restart a table's sequences.
    CREATE TEMP TABLE restarted AS SELECT s.rel, refobjid AS owner FROM pg_temp.touched s
        JOIN pg_depend ON (classid, objid, refclassid) = (pg_class_id, s.rel, pg_class_id)
        WHERE s.relkind = 'S' AND s.rewritten AND deptype IN ('a', 'i');
    FOREACH hex IN ARRAY wanted LOOP
        meant := ARRAY(SELECT DISTINCT pg_temp.undo_is_named(rel, hex)
                       FROM pg_temp.touched WHERE relkind <> 'S');
        CONTINUE WHEN cardinality(meant) = 1;
        INSERT INTO pg_temp.steps SELECT 'refusal',
            format('--table %s: %s', encode(decode(hex, 'hex'), 'escape'),
                CASE WHEN meant <> '{}' THEN 'it may mean any of ' || array_to_string(meant, ', ')
                     ELSE 'it has changed no logged table that had this name then' END);
    END LOOP;
    WITH unwanted AS (DELETE FROM pg_temp.touched WHERE wanted <> '{}' AND
        NOT EXISTS (SELECT FROM unnest(wanted) w, pg_temp.undo_is_named(rel, w)) RETURNING *)
    INSERT INTO pg_temp.steps SELECT 'note', 'its changes in other tables aren''t taken back: ' ||
            left(string_agg(rel::regclass::text, ', ' ORDER BY rel), 200) ||
            '. That includes cascades; --since with --touching chooses whole transactions'
        FROM unwanted WHERE relkind = 'r' HAVING count(*) > 0;
    DELETE FROM pg_temp.restarted WHERE NOT EXISTS (SELECT FROM pg_temp.touched t
        WHERE t.rewritten AND (t.rel = owner OR owner IN (SELECT pg_partition_ancestors(t.rel))));
END $$;

-- Find what comes back: dropped tables and views, foreign keys that led to them, and their parts.
CREATE PROCEDURE pg_temp.undo_find_dropped() LANGUAGE plpgsql AS $$
BEGIN
    CREATE TEMP TABLE gone AS SELECT rel FROM pg_temp.touched
        WHERE dropped AND relkind IN ('r', 'p', 'v');
    CREATE TEMP TABLE removed AS SELECT catalog, object FROM pg_temp.was
        EXCEPT SELECT catalog, object FROM pg_temp.became;
    CREATE TEMP TABLE foreign_keys AS SELECT * FROM pg_constraint
        WHERE contype = 'f' AND conparentid = 0 AND (tableoid, oid) IN (TABLE pg_temp.removed) AND
            ('pg_class'::regclass::oid, conrelid) NOT IN (TABLE pg_temp.removed) AND
            EXISTS (SELECT FROM pg_temp.gone
                    WHERE rel = confrelid OR confrelid IN (SELECT pg_partition_ancestors(rel)));
    CREATE TEMP TABLE parts AS WITH RECURSIVE p(class, object) AS (
        SELECT 'pg_class'::regclass::oid, rel FROM pg_temp.gone UNION
        SELECT 'pg_constraint'::regclass::oid, oid FROM pg_temp.foreign_keys UNION
        SELECT classid, objid FROM pg_depend JOIN p ON (refclassid, refobjid) = (class, object)
        WHERE deptype IN ('a', 'i', 'P', 'S')) TABLE p;
    DELETE FROM pg_temp.parts WHERE CASE class::regclass::text
        WHEN 'pg_class' THEN (SELECT relkind NOT IN ('r', 'p', 'v', 'i', 'I', 'S', 't')
                              FROM pg_class WHERE oid = object)
        WHEN 'pg_publication_rel' THEN (SELECT coalesce(j->>'prqual', j->>'prattrs') IS NOT NULL
                                        FROM pg_publication_rel p, to_jsonb(p) j WHERE oid = object)
        ELSE class <> ALL ('{pg_type, pg_constraint, pg_attrdef, pg_trigger, pg_rewrite, pg_policy,
                             pg_statistic_ext}'::regclass[]) END;
END $$;

-- Whether pg_dump shows a change of this object.
CREATE FUNCTION pg_temp.undo_is_dumped(class oid, object oid) RETURNS bool LANGUAGE sql AS $$
    SELECT NOT relisshared AND relname <> 'pg_largeobject' AND
        ($2 >= 16384 OR (relname, $2) = ('pg_namespace', 2200)) IS TRUE AND
        NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = ($1, $2, 'e') AND
                    (refclassid, refobjid) NOT IN (TABLE pg_temp.removed))
    FROM pg_class WHERE oid = $1
$$;

-- Name all else that it did. That is only a note if the user has chosen tables.
CREATE PROCEDURE pg_temp.undo_judge(files jsonb, chosen bool) LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO pg_temp.steps
    WITH sides AS (SELECT -1 side, * FROM pg_temp.was UNION ALL SELECT 1, * FROM pg_temp.became),
    changed AS (SELECT class, object, min(name) AS name, sum(side) side FROM sides
                GROUP BY catalog, class, object, fields HAVING sum(side) <> 0),
    others AS (
        SELECT CASE WHEN min(side) > 0 THEN 'created or altered ' WHEN max(side) < 0
                    THEN 'dropped or altered ' ELSE 'altered ' END || name what, class, object
        FROM changed c WHERE NOT EXISTS (SELECT FROM pg_temp.parts p
                                         WHERE (p.class, p.object) = (c.class, c.object))
        GROUP BY class, object, name
        UNION SELECT 'changed large objects', rel, NULL FROM pg_temp.undo_files(files)
        WHERE rel = 'pg_largeobject'::regclass)
    SELECT CASE WHEN chosen THEN 'note' WHEN dumped THEN 'migration' ELSE 'refusal' END,
        'it has ' || what || CASE WHEN chosen THEN ', which isn''t taken back' ELSE '' END
    FROM others, pg_temp.undo_is_dumped(class, object) dumped
    ORDER BY dumped, class <> 'pg_class'::regclass, what LIMIT 20;

    INSERT INTO pg_temp.steps SELECT 'refusal', CASE relkind
            WHEN 'm' THEN 'it has changed the materialized view '
            WHEN 'S' THEN 'it has restarted the sequence '
            ELSE 'it has dropped or emptied the unlogged table ' END || rel::regclass
        FROM pg_temp.touched WHERE relkind = 'm' AND (chosen OR NOT dropped) OR
            relkind = 'r' AND relpersistence = 'u' OR
            relkind = 'S' AND rewritten AND rel NOT IN (SELECT s.rel FROM pg_temp.restarted s);
    INSERT INTO pg_temp.steps SELECT 'note',
            'changes of unlogged tables leave no WAL, and aren''t taken back: ' ||
            left(string_agg(oid::regclass::text, ', '), 200)
        FROM pg_class WHERE relkind = 'r' AND relpersistence = 'u' AND NOT chosen
        HAVING count(*) > 0;
    INSERT INTO pg_temp.steps SELECT 'subscribed',
            'a subscription feeds these tables, and nothing is taken back on its publisher: ' ||
            left(string_agg(DISTINCT srrelid::regclass::text, ', '), 200)
        FROM pg_subscription_rel JOIN pg_temp.touched
            ON srrelid = rel OR srrelid IN (SELECT pg_partition_ancestors(rel))
        HAVING count(*) > 0;
END $$;

-- The sides differ by the other work between the transactions, too. Its rows can be told from
-- theirs, but its DDL can't. others: the files that it has changed.
CREATE PROCEDURE pg_temp.undo_judge_others(files jsonb, others jsonb) LANGUAGE plpgsql AS $$
BEGIN
    CREATE TEMP TABLE written AS
        SELECT own, created, dropped, pg_filenode_relation(tablespace, number)::oid rel
        FROM (VALUES (true, files), (false, others)) v(own, list), jsonb_to_recordset(list)
            f(tablespace oid, database oid, number oid, created bool, dropped bool,
              inserted int8, updated int8, deleted int8)
        WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database()) AND
            (inserted + updated + deleted > 0 OR dropped);
    INSERT INTO pg_temp.steps SELECT 'shared', '', rel FROM pg_temp.written WHERE NOT own;
    INSERT INTO pg_temp.steps SELECT 'separately', ''
        FROM pg_temp.written WHERE CASE WHEN own THEN rel IS NULL AND NOT created
            ELSE dropped AND rel IN (SELECT t.rel FROM pg_temp.touched t) OR
                EXISTS (SELECT FROM pg_temp.steps WHERE kind = 'ddl') AND (rel IS NULL OR
                    rel < 16384 AND rel::regclass::text !~ '^pg_(statistic(_ext_data)?$|toast)') END
        LIMIT 1;
    INSERT INTO pg_temp.steps SELECT 'refusal',
            'other work ran between them, and so did DDL; take them back one by one, newest first'
        WHERE FOUND;
END $$;

-- A table's columns, for undo_table().
CREATE FUNCTION pg_temp.undo_column_list(rel oid) RETURNS jsonb LANGUAGE sql AS $$
    SELECT coalesce(jsonb_agg(jsonb_build_array(attnum, attname, atttypid::int8, atttypmod,
        attnum = ANY (conkey), format_type(atttypid, atttypmod)) ORDER BY attnum), '[]')
    FROM pg_attribute LEFT JOIN pg_constraint ON conrelid = rel AND contype = 'p'
    WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped
$$;

CREATE FUNCTION pg_temp.undo_beginning(tables oid[]) RETURNS text LANGUAGE sql AS $$
    SELECT format('%s, %s, %L', (pg_control_system()).system_identifier, oid, tables)
    FROM pg_database WHERE datname = current_database()
$$;

-- Parents come before their children, which matters for batches.
CREATE PROCEDURE pg_temp.undo_list_tables() LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO pg_temp.steps SELECT 'begin', pg_temp.undo_beginning(array_agg(rel ORDER BY rel))
        FROM pg_temp.touched WHERE relkind IN ('r', 'p', 'v') HAVING count(*) > 0;
    UPDATE pg_temp.touched SET moved = 1 WHERE rewritten OR updated > 0 AND
        NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = rel AND contype = 'p');
    INSERT INTO pg_temp.steps SELECT 'moves', '' FROM pg_temp.touched WHERE moved > 0 LIMIT 1;
    INSERT INTO pg_temp.steps SELECT 'related', ''
        FROM pg_constraint, pg_temp.touched a, pg_temp.touched b
        WHERE conrelid IN (a.rel, pg_partition_root(a.rel)) AND
            confrelid IN (b.rel, pg_partition_root(b.rel)) LIMIT 1;
    INSERT INTO pg_temp.steps SELECT 'table', format(E'%L, %s,\n    %L,\n    %L, %L, %s',
            rel::regclass, CASE WHEN dropped THEN 'NULL' ELSE rel::text END,
            pg_temp.undo_column_list(rel), moved > 0 IS TRUE,
            (SELECT translate(blocks::text, '[] ', '{}') FROM jsonb_array_elements(blocks) b
             HAVING NOT rewritten AND sum((b->>1)::int8 - (b->>0)::int8 + 1) <= 5000), file),
            rel, blocks, CASE WHEN NOT dropped THEN rel END
        FROM pg_temp.touched WHERE relkind = 'r'
        ORDER BY (WITH RECURSIVE up(id) AS (SELECT rel UNION SELECT confrelid FROM pg_constraint, up
                      WHERE conrelid = id AND contype = 'f') SELECT count(*) FROM up), rel;
END $$;

-- What to recover if the undo is refused.
CREATE PROCEDURE pg_temp.undo_list_losses() LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO pg_temp.steps SELECT 'database', datname FROM pg_database
        WHERE (tableoid, oid) IN (TABLE pg_temp.removed);
    INSERT INTO pg_temp.steps SELECT 'recover', min(name)
        FROM pg_class c, concat(coalesce(pg_partition_root(c.oid), c.oid::regclass)) name
        WHERE relkind IN ('r', 'p', 'm') AND c.oid IN (SELECT rel FROM pg_temp.touched UNION
            SELECT object FROM (TABLE pg_temp.was EXCEPT TABLE pg_temp.became) changed)
        HAVING count(DISTINCT name) = 1 AND min(name) ~ '^[ -~]*$';
END $$;

-- The statements that add a constraint.
CREATE FUNCTION pg_temp.undo_constraint(id oid) RETURNS text LANGUAGE sql AS $$
    SELECT format('ALTER TABLE %1$s ADD CONSTRAINT %2$I %3$s;
                   COMMENT ON CONSTRAINT %2$I ON %1$s IS %4$L', conrelid::regclass, conname,
        pg_get_constraintdef(oid), obj_description(oid, 'pg_constraint'))
    FROM pg_constraint WHERE oid = id
$$;

CREATE FUNCTION pg_temp.undo_names(rel oid, numbers int2[]) RETURNS name[] LANGUAGE sql AS $$
    SELECT array_agg(attname ORDER BY i) FROM unnest(numbers) WITH ORDINALITY u(number, i)
    JOIN pg_attribute ON (attrelid, attnum) = (rel, number)
$$;

CREATE PROCEDURE pg_temp.undo_list_returning_keys() LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO pg_temp.steps SELECT 'returning',
        format('CALL pg_temp.undo_expect_key(%s, %s, %L, %L, %L, %L, %L, %L, %L, %L, %L)',
            oid, conparentid, conname, conrelid::regclass, pg_temp.undo_names(conrelid, conkey),
            confrelid::regclass, pg_temp.undo_names(confrelid, confkey), confmatchtype,
            conpfeqop::regoperator[], conppeqop::regoperator[], convalidated),
        confrelid, to_jsonb(confkey)
    FROM pg_constraint c WHERE contype = 'f' AND (tableoid, oid) IN (TABLE pg_temp.removed) AND
        NOT to_jsonb(c) @> ANY (ARRAY['{"conperiod": true}', '{"conenforced": false}']::jsonb[]) AND
        ((tableoid, oid) IN (TABLE pg_temp.parts) OR
         EXISTS (SELECT FROM pg_temp.steps WHERE kind = 'migration'));
END $$;

-- What pg_dump is to say, and what it leaves out if it is asked for single tables.
CREATE PROCEDURE pg_temp.undo_list_definitions() LANGUAGE plpgsql AS $$
DECLARE
    r record;
BEGIN
    INSERT INTO pg_temp.steps SELECT 'dump',
            format('"%s"."%s"', replace(nspname, '"', '""'), replace(relname, '"', '""'))
        FROM pg_temp.gone, pg_class c, pg_namespace s WHERE c.oid = rel AND s.oid = relnamespace;
    INSERT INTO pg_temp.steps SELECT DISTINCT 'first',
            format('CALL pg_temp.undo_expect(%s, %L)', c.oid, c.oid::regclass)
        FROM pg_temp.parts JOIN pg_depend ON (classid, objid) = (class, object)
        JOIN pg_class c ON (c.tableoid, c.oid) = (refclassid, refobjid)
        WHERE (refclassid, refobjid) NOT IN (TABLE pg_temp.parts) AND relkind NOT IN ('i', 'I');
    INSERT INTO pg_temp.steps SELECT 'second', format('CALL pg_temp.undo_limit_grants(%L, %L)',
            oid::regclass, nullif(relacl::text, '{}'))
        FROM pg_class
        WHERE (tableoid, oid) IN (TABLE pg_temp.parts) AND relkind IN ('r', 'p', 'v', 'S');
    INSERT INTO pg_temp.steps SELECT 'second',
            format('ALTER PUBLICATION %I ADD TABLE ONLY %s', pubname, prrelid::regclass)
        FROM pg_publication_rel x JOIN pg_publication p ON p.oid = prpubid
        WHERE (x.tableoid, x.oid) IN (TABLE pg_temp.parts);
    INSERT INTO pg_temp.steps SELECT 'second', format('%s; ALTER STATISTICS %s.%I OWNER TO %s',
            pg_get_statisticsobjdef(oid), stxnamespace::regnamespace, stxname, stxowner::regrole)
        FROM pg_statistic_ext WHERE (tableoid, oid) IN (TABLE pg_temp.parts);
    INSERT INTO pg_temp.steps SELECT 'last', pg_temp.undo_constraint(oid) FROM pg_temp.foreign_keys;
    FOR r IN SELECT rel::regclass seq, rel::text known_as FROM pg_temp.restarted UNION
        SELECT seqrelid, seqrelid::regclass::text FROM pg_sequence
        WHERE ('pg_class'::regclass::oid, seqrelid) IN (TABLE pg_temp.parts)
    LOOP
        EXECUTE format('INSERT INTO pg_temp.steps SELECT ''last'',
            format($1, $2, $3, last_value, is_called) FROM %s', r.seq)
        USING 'CALL pg_temp.undo_sequence(%L, %L, %s, %L)', r.known_as, r.seq;
    END LOOP;
END $$;

-- pg_dump would attach a partition before it makes the indexes, which the parent then has made
-- already. This server is only a copy, so the partition is detached here.
CREATE PROCEDURE pg_temp.undo_detach_partitions() LANGUAGE plpgsql AS $$
DECLARE
    p record; k record;
BEGIN
    FOR p IN SELECT inhparent::regclass parent, rel::regclass, pg_get_expr(relpartbound, rel) bounds
        FROM pg_temp.gone JOIN pg_class c ON c.oid = rel JOIN pg_inherits ON inhrelid = rel
        WHERE relispartition AND inhparent NOT IN (TABLE pg_temp.gone)
    LOOP
        FOR k IN DELETE FROM pg_temp.foreign_keys RETURNING conrelid::regclass, conname LOOP
            EXECUTE format('ALTER TABLE %s DROP CONSTRAINT %I', k.conrelid, k.conname);
        END LOOP;
        EXECUTE format('ALTER TABLE %s DETACH PARTITION %s', p.parent, p.rel);
        INSERT INTO pg_temp.steps SELECT 'second',
            format('ALTER TABLE %s ATTACH PARTITION %s %s', p.parent, p.rel, p.bounds);
    END LOOP;
END $$;

-- Old rows needn't fulfil a constraint that is NOT VALID, so it is added after them.
CREATE PROCEDURE pg_temp.undo_postpone_constraints() LANGUAGE plpgsql AS $$
DECLARE
    k record;
BEGIN
    FOR k IN SELECT oid, conrelid::regclass, conname FROM pg_constraint
        WHERE conrelid IN (TABLE pg_temp.gone) AND NOT convalidated AND coninhcount = 0
    LOOP
        INSERT INTO pg_temp.steps SELECT 'last', pg_temp.undo_constraint(k.oid);
        EXECUTE format('ALTER TABLE %s DROP CONSTRAINT %I', k.conrelid, k.conname);
    END LOOP;
END $$;

-- later: the catalogs' rows of the other side. tables: names in hexadecimal; none means all.
-- others: NULL for a single transaction. present: the names of today's tables and views.
CREATE FUNCTION pg_temp.undo_survey(files jsonb, later jsonb, tables text, others jsonb,
                                    present text[])
RETURNS SETOF pg_temp.steps LANGUAGE plpgsql AS $$
DECLARE
    wanted text[] := ARRAY(SELECT m[1] FROM regexp_matches(tables, '([^ ]*) ', 'g') m);
BEGIN
    CREATE TEMP TABLE was AS SELECT * FROM pg_temp.undo_catalog_rows(files);
    CREATE TEMP TABLE became AS SELECT * FROM jsonb_populate_recordset(NULL::pg_temp.was, later);
    CALL pg_temp.undo_find_tables(files, wanted);
    CALL pg_temp.undo_find_dropped();
    CALL pg_temp.undo_judge(files, wanted <> '{}');
    CALL pg_temp.undo_list_losses();
    INSERT INTO pg_temp.steps SELECT 'migration', '' FROM pg_temp.gone
        WHERE wanted = '{}' AND rel::regclass::text = ANY (present) LIMIT 1;
    INSERT INTO pg_temp.steps SELECT 'ddl', '' FROM pg_temp.touched WHERE dropped OR rewritten
        UNION SELECT 'ddl', '' FROM pg_temp.steps WHERE kind = 'migration';
    IF others IS NOT NULL THEN CALL pg_temp.undo_judge_others(files, others); END IF;
    CALL pg_temp.undo_list_returning_keys();
    IF NOT EXISTS (SELECT FROM pg_temp.steps WHERE kind = 'migration') THEN
        CALL pg_temp.undo_list_tables();
        CALL pg_temp.undo_list_definitions();
        CALL pg_temp.undo_postpone_constraints();
        CALL pg_temp.undo_detach_partitions();
    END IF;
    RETURN QUERY TABLE pg_temp.steps;
END $$;
