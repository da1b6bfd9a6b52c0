-- Finds out what a transaction did, on the temporary servers before and after its commit.
-- `files` is that field of the operation pg.transaction.
SET client_min_messages = error;
SET session_replication_role = replica;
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
            ('pg_statistic', 'pg_statistic_ext_data', 'pg_replication_origin', 'pg_largeobject')
    LOOP
        FOR fields IN EXECUTE format('SELECT to_jsonb(t) FROM %s t WHERE ctid = ANY (ARRAY(
            SELECT concat(ROW(page, item))::tid FROM jsonb_array_elements($1) r,
                generate_series((r->>0)::int8, (r->>1)::int8) page, generate_series(1, $2) item))',
            catalog::regclass) USING pages, current_setting('block_size')::int / 28
        LOOP
            object := coalesce(fields->>'attrelid', fields->>'indexrelid', fields->>'inhrelid',
                               fields->>'seqrelid', fields->>'partrelid', fields->>'ftrelid');
            class := CASE WHEN object IS NOT NULL THEN 'pg_class'::regclass::oid
                          WHEN fields ? 'enumtypid' THEN 'pg_type'::regclass::oid
                          WHEN catalog = 'pg_largeobject_metadata'::regclass
                              THEN 'pg_largeobject'::regclass::oid
                          ELSE coalesce((fields->>'classid')::oid, (fields->>'classoid')::oid,
                                        catalog) END;
            object := coalesce(object, coalesce(fields->>'enumtypid', fields->>'objid',
                                                fields->>'objoid', fields->>'oid')::oid);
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
--     begin            the arguments of undo_begin() but the first
--     dump             a pattern for pg_dump
--     first            a statement to run before what pg_dump says
--     second           one to run after that
--     table            the arguments of undo_table() but the first, with the table's OID and pages
--     last             a statement to run after the rows are back
CREATE TEMP TABLE steps (kind text, words text, id oid, pages jsonb);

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
    DELETE FROM pg_temp.touched WHERE wanted <> '{}' AND
        NOT EXISTS (SELECT FROM unnest(wanted) w, pg_temp.undo_is_named(rel, w));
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

-- Name all else that it did. That is only a note if the user has chosen tables.
CREATE PROCEDURE pg_temp.undo_judge(files jsonb, chosen bool) LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO pg_temp.steps
    WITH sides AS (SELECT -1 side, * FROM pg_temp.was UNION ALL SELECT 1, * FROM pg_temp.became),
    changed AS (SELECT class, object, min(name) AS name, sum(side) side FROM sides
                GROUP BY catalog, class, object, fields HAVING sum(side) <> 0),
    others AS (
        SELECT CASE WHEN min(side) > 0 THEN 'created or altered ' WHEN max(side) < 0
                    THEN 'dropped or altered ' ELSE 'altered ' END || name what, class
        FROM changed c WHERE NOT EXISTS (SELECT FROM pg_temp.parts p
                                         WHERE (p.class, p.object) = (c.class, c.object))
        GROUP BY class, object, name
        UNION SELECT 'changed large objects', rel FROM pg_temp.undo_files(files)
        WHERE rel = 'pg_largeobject'::regclass)
    SELECT CASE WHEN chosen THEN 'note' ELSE 'refusal' END,
        'it has ' || what || CASE WHEN chosen THEN ', which isn''t taken back' ELSE '' END
    FROM others ORDER BY class <> 'pg_class'::regclass, what LIMIT 20;

    INSERT INTO pg_temp.steps SELECT 'refusal', CASE relkind
            WHEN 'm' THEN 'it has changed the materialized view '
            WHEN 'S' THEN 'it has restarted the sequence '
            ELSE 'it has dropped or emptied the unlogged table ' END || rel::regclass
        FROM pg_temp.touched WHERE relkind = 'm' OR relkind = 'r' AND relpersistence = 'u' OR
            relkind = 'S' AND rewritten AND rel NOT IN (SELECT s.rel FROM pg_temp.restarted s);
    INSERT INTO pg_temp.steps SELECT 'note',
            'changes of unlogged tables leave no WAL, and aren''t taken back: ' ||
            left(string_agg(oid::regclass::text, ', '), 200)
        FROM pg_class WHERE relkind = 'r' AND relpersistence = 'u' AND NOT chosen
        HAVING count(*) > 0;
    INSERT INTO pg_temp.steps SELECT 'note',
            'a subscription feeds these tables, and nothing is taken back on its publisher: ' ||
            left(string_agg(DISTINCT srrelid::regclass::text, ', '), 200)
        FROM pg_subscription_rel JOIN pg_temp.touched
            ON srrelid = rel OR srrelid IN (SELECT pg_partition_ancestors(rel))
        HAVING count(*) > 0;
END $$;

CREATE PROCEDURE pg_temp.undo_list_tables() LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO pg_temp.steps SELECT 'begin', format('%s, %s, %L',
            (pg_control_system()).system_identifier,
            (SELECT oid FROM pg_database WHERE datname = current_database()), array_agg(rel))
        FROM pg_temp.touched WHERE relkind IN ('r', 'p', 'v') HAVING count(*) > 0;
    INSERT INTO pg_temp.steps SELECT 'table', format(E'%L, %s,\n    %L,\n    %L, %L, %s',
            rel::regclass, CASE WHEN dropped THEN 'NULL' ELSE rel::text END,
            (SELECT coalesce(jsonb_agg(jsonb_build_array(attnum, attname, atttypid::int8, atttypmod,
                                       attnum = ANY (conkey)) ORDER BY attnum), '[]')
             FROM pg_attribute WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped),
            (rewritten OR moved > 0 OR updated > 0 AND conkey IS NULL) IS TRUE,
            (SELECT translate(blocks::text, '[] ', '{}') FROM jsonb_array_elements(blocks) b
             HAVING NOT rewritten AND sum((b->>1)::int8 - (b->>0)::int8 + 1) <= 5000), file),
            rel, blocks
        FROM pg_temp.touched LEFT JOIN pg_constraint ON conrelid = rel AND contype = 'p'
        WHERE relkind = 'r' ORDER BY rel;
END $$;

-- The statements that add a constraint.
CREATE FUNCTION pg_temp.undo_constraint(id oid) RETURNS text LANGUAGE sql AS $$
    SELECT format('ALTER TABLE %1$s ADD CONSTRAINT %2$I %3$s;
                   COMMENT ON CONSTRAINT %2$I ON %1$s IS %4$L', conrelid::regclass, conname,
        pg_get_constraintdef(oid), obj_description(oid, 'pg_constraint'))
    FROM pg_constraint WHERE oid = id
$$;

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
            format($1, $2, last_value, is_called) FROM %s', r.seq)
        USING 'CALL pg_temp.undo_sequence(%L, %s, %L)', r.known_as;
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

-- later: the catalogs' rows of the other side. wanted: names of tables; none means all.
CREATE FUNCTION pg_temp.undo_survey(files jsonb, later jsonb, wanted text[])
RETURNS SETOF pg_temp.steps LANGUAGE plpgsql AS $$
BEGIN
    CREATE TEMP TABLE was AS SELECT * FROM pg_temp.undo_catalog_rows(files);
    CREATE TEMP TABLE became AS SELECT * FROM jsonb_populate_recordset(NULL::pg_temp.was, later);
    CALL pg_temp.undo_find_tables(files, wanted);
    CALL pg_temp.undo_find_dropped();
    CALL pg_temp.undo_judge(files, wanted <> '{}');
    CALL pg_temp.undo_list_tables();
    CALL pg_temp.undo_list_definitions();
    CALL pg_temp.undo_postpone_constraints();
    CALL pg_temp.undo_detach_partitions();
    RETURN QUERY TABLE pg_temp.steps;
END $$;
