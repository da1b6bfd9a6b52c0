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
            WHERE regexp_replace(identity, '"[^"]*"', '',
                'g') !~ '(^| )pg_(toast_)?temp(_\d+)?(\.|$)');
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
    FOR catalog, pages IN SELECT rel, blocks FROM pg_temp.undo_files(files) JOIN pg_class c
        ON c.oid = rel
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
                          WHEN catalog = 'pg_largeobject_metadata'::regclass THEN
                              'pg_largeobject'::regclass::oid
                          ELSE coalesce((fields->>'classid')::oid, (fields->>'classoid')::oid,
                              catalog) END;
            object := coalesce(object, coalesce(fields->>'enumtypid', fields->>'objid',
                fields->>'objoid',
                                                fields->>'oid')::oid);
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
        unnest(ARRAY[relname::text, quote_ident(relname), nspname || '.' ||
            relname, c.oid::regclass::text]) name,
        unnest(ARRAY[getdatabaseencoding(), CASE
            WHEN getdatabaseencoding() IN ('SQL_ASCII', 'MULE_INTERNAL')
                                            THEN getdatabaseencoding() ELSE 'UTF8' END]) code
    WHERE c.oid = ANY (rel || ARRAY(SELECT pg_partition_ancestors(rel)::oid)) AND
        convert_to(name, code) = decode(hex, 'hex')
$$;

-- On the earlier side; `later` has the catalogs' rows of the other. The kinds of results:
--     refusal, note    for the user
--     begin            the arguments of undo_begin() but the first
--     dump             a pattern for pg_dump
--     first            a statement to run before what pg_dump says
--     second           one to run after that
--     table            the arguments of undo_table() but the first, with the table's OID and pages
--     last             a statement to run after the rows are back
CREATE TEMP TABLE steps (kind text, words text, id oid, pages jsonb);
CREATE FUNCTION pg_temp.undo_survey(files jsonb, later jsonb, wanted text[])
RETURNS SETOF pg_temp.steps LANGUAGE plpgsql AS $$
DECLARE
    pg_class_id CONSTANT oid := 'pg_class'::regclass; r record; hex text; meant regclass[];
BEGIN
    CREATE TEMP TABLE was AS SELECT * FROM pg_temp.undo_catalog_rows(files);
    CREATE TEMP TABLE became AS SELECT * FROM jsonb_populate_recordset(NULL::pg_temp.was, later);
    CREATE TEMP TABLE touched AS
        SELECT c.oid rel, relkind, relpersistence, f.blocks, f.updated, f.moved,
            w.object IS NOT NULL AND b.object IS NULL dropped,
                coalesce(w.file <> b.file, false) rewritten
        FROM pg_class c LEFT JOIN pg_temp.undo_files(files) f ON f.rel = c.oid
        LEFT JOIN pg_temp.was w ON (w.catalog, w.object) = (pg_class_id, c.oid)
        LEFT JOIN pg_temp.became b ON (b.catalog, b.object) = (pg_class_id, c.oid)
        WHERE c.oid >= 16384 AND relkind IN ('r', 'p', 'v', 'm', 'S') AND
            (f.rel IS NOT NULL OR w.object IS NOT NULL AND w.file IS DISTINCT FROM b.file);
    -- TRUNCATE may restart a table's sequences.
    CREATE TEMP TABLE restarted AS SELECT s.rel, refobjid AS owner FROM pg_temp.touched s
        JOIN pg_depend ON (classid, objid, refclassid) = (pg_class_id, s.rel, pg_class_id) AND
            deptype IN ('a', 'i')
        WHERE s.relkind = 'S' AND s.rewritten;

    FOREACH hex IN ARRAY wanted LOOP
        meant := ARRAY(SELECT DISTINCT pg_temp.undo_is_named(rel, hex) FROM pg_temp.touched
            WHERE relkind <> 'S');
        IF cardinality(meant) <> 1 THEN
            INSERT INTO pg_temp.steps SELECT 'refusal',
                format('--table %s: %s', encode(decode(hex, 'hex'), 'escape'),
                CASE WHEN meant <> '{}' THEN 'it may mean any of ' || array_to_string(meant, ', ')
                ELSE 'it has changed no logged table that had this name then' END);
        END IF;
    END LOOP;
    DELETE FROM pg_temp.touched WHERE wanted <> '{}' AND
        NOT EXISTS (SELECT FROM unnest(wanted) w, pg_temp.undo_is_named(rel, w));
    DELETE FROM pg_temp.restarted WHERE NOT EXISTS (SELECT FROM pg_temp.touched t
        WHERE t.rewritten AND
        (t.rel = owner OR owner IN (SELECT pg_partition_ancestors(t.rel))));

    -- What comes back: dropped tables and views, foreign keys that led to them, and their parts.
    CREATE TEMP TABLE gone AS SELECT rel FROM pg_temp.touched
        WHERE dropped AND relkind IN ('r', 'p', 'v');
    CREATE TEMP TABLE foreign_keys AS SELECT c.* FROM pg_constraint c
        JOIN pg_temp.was w ON (w.catalog, w.object) = (c.tableoid, c.oid)
        WHERE contype = 'f' AND conparentid = 0 AND conrelid NOT IN (TABLE pg_temp.gone) AND
            NOT EXISTS (SELECT FROM pg_temp.became b
                WHERE (b.catalog, b.object) = (c.tableoid, c.oid) OR
                        b.catalog = c.tableoid AND (b.fields->>'conrelid')::oid = conrelid AND
                            b.fields->>'conname' = conname) AND
            conrelid NOT IN (SELECT object FROM pg_temp.was WHERE catalog = pg_class_id EXCEPT
                             SELECT object FROM pg_temp.became WHERE catalog = pg_class_id) AND
            EXISTS (SELECT FROM pg_temp.gone WHERE rel = confrelid OR
                confrelid IN (SELECT pg_partition_ancestors(rel)));
    CREATE TEMP TABLE parts AS WITH RECURSIVE p(class, object) AS (
        SELECT pg_class_id, rel FROM pg_temp.gone UNION
        SELECT 'pg_constraint'::regclass::oid, oid FROM pg_temp.foreign_keys UNION
        SELECT classid, objid FROM pg_depend JOIN p ON (refclassid, refobjid) = (class, object)
        WHERE deptype IN ('a', 'i', 'P', 'S')) TABLE p;
    DELETE FROM pg_temp.parts WHERE CASE class::regclass::text
        WHEN 'pg_class' THEN (SELECT relkind NOT IN ('r', 'p', 'v', 'i', 'I', 'S', 't')
            FROM pg_class WHERE oid = object)
        WHEN 'pg_publication_rel' THEN (SELECT coalesce(to_jsonb(p)->>'prqual',
            to_jsonb(p)->>'prattrs') IS NOT NULL
                                        FROM pg_publication_rel p WHERE oid = object)
        ELSE class <> ALL ('{pg_type,pg_constraint,pg_attrdef,pg_trigger,pg_rewrite,pg_policy,
                             pg_statistic_ext}'::regclass[]) END;

    INSERT INTO pg_temp.steps SELECT CASE WHEN wanted = '{}' THEN 'refusal'
        ELSE 'note' END, 'it has ' || what FROM (
        SELECT CASE WHEN NOT EXISTS (SELECT FROM pg_temp.was w
            WHERE (w.class, w.object) = (d.class, d.object) OR w.name = d.name)
                    THEN 'created or altered '
                        WHEN EXISTS (SELECT FROM pg_temp.became b
                        WHERE (b.class, b.object) = (d.class, d.object))
                    THEN 'altered ' ELSE 'dropped or altered ' END || min(d.name) what,
                        d.class <> pg_class_id minor
        FROM (SELECT class, object, min(name) AS name
            FROM (SELECT -1 side, * FROM pg_temp.was UNION ALL SELECT 1, * FROM pg_temp.became) a
              GROUP BY catalog, class, object, fields HAVING sum(side) <> 0) d
        WHERE NOT EXISTS (SELECT FROM pg_temp.parts p
            WHERE (p.class, p.object) = (d.class, d.object))
        GROUP BY d.class, d.object, d.name
        UNION SELECT 'changed large objects', false FROM pg_temp.undo_files(files)
            WHERE rel = 'pg_largeobject'::regclass
        ORDER BY minor, what LIMIT 20) l;
    INSERT INTO pg_temp.steps SELECT 'refusal', CASE relkind
        WHEN 'm' THEN 'it has changed the materialized view '
            WHEN 'S' THEN 'it has restarted the sequence '
                ELSE 'it has dropped or emptied the unlogged table ' END ||
            rel::regclass
        FROM pg_temp.touched t WHERE relkind = 'm' OR relkind = 'r' AND relpersistence = 'u' OR
            relkind = 'S' AND rewritten AND NOT EXISTS (SELECT FROM pg_temp.restarted s
                WHERE s.rel = t.rel);
    INSERT INTO pg_temp.steps SELECT 'note',
            'changes of unlogged tables leave no WAL, and aren''t taken back: ' ||
            left(string_agg(oid::regclass::text, ', '), 200)
        FROM pg_class WHERE relkind = 'r' AND relpersistence = 'u' AND wanted = '{}'
            HAVING count(*) > 0;

    INSERT INTO pg_temp.steps SELECT 'begin', format('%s, %s, %L',
        (pg_control_system()).system_identifier,
            (SELECT oid FROM pg_database WHERE datname = current_database()), array_agg(rel))
        FROM pg_temp.touched WHERE relkind IN ('r', 'p', 'v') HAVING count(*) > 0;
    INSERT INTO pg_temp.steps SELECT 'dump', format('"%s"."%s"', replace(nspname, '"', '""'),
        replace(relname, '"', '""'))
        FROM pg_temp.gone JOIN pg_class c ON c.oid = rel JOIN pg_namespace s
            ON s.oid = relnamespace;
    INSERT INTO pg_temp.steps SELECT DISTINCT 'first',
        format('CALL pg_temp.undo_expect(%s, %L)', refobjid, refobjid::regclass)
        FROM pg_temp.parts JOIN pg_depend ON (classid, objid, refclassid) = (class, object,
            pg_class_id)
        WHERE (refclassid, refobjid) NOT IN (TABLE pg_temp.parts) AND
            (SELECT relkind NOT IN ('i', 'I') FROM pg_class WHERE oid = refobjid);
    INSERT INTO pg_temp.steps SELECT 'table', format(E'%L, %s,\n    %L,\n    %L, %L', rel::regclass,
            CASE WHEN dropped THEN 'NULL' ELSE rel::text END,
            (SELECT coalesce(jsonb_agg(jsonb_build_array(attnum, attname, atttypid::int8, atttypmod,
                EXISTS (SELECT FROM pg_constraint WHERE conrelid = rel AND contype = 'p' AND
                    attnum = ANY (conkey)))
                ORDER BY attnum), '[]') FROM pg_attribute WHERE attrelid = rel AND attnum > 0 AND
                    NOT attisdropped),
            rewritten OR (moved > 0 OR updated > 0 AND
                NOT EXISTS (SELECT FROM pg_index WHERE indrelid = rel AND indisprimary)) IS TRUE,
            (SELECT translate(blocks::text, '[] ', '{}') FROM jsonb_array_elements(blocks) b
             HAVING NOT rewritten AND sum((b->>1)::int8 - (b->>0)::int8 + 1) <= 5000)), rel, blocks
        FROM pg_temp.touched WHERE relkind = 'r' ORDER BY rel;

    INSERT INTO pg_temp.steps SELECT 'last', format('ALTER TABLE %s ADD CONSTRAINT %I %s',
        conrelid::regclass, conname,
            pg_get_constraintdef(oid)) || coalesce('; COMMENT ON CONSTRAINT ' ||
                quote_ident(conname) || ' ON ' ||
            conrelid::regclass || ' IS ' || quote_literal(obj_description(oid, 'pg_constraint')),
                '')
        FROM pg_temp.foreign_keys;
    INSERT INTO pg_temp.steps SELECT 'second', format('CALL pg_temp.undo_limit_grants(%L, %L)',
            oid::regclass, nullif(relacl::text, '{}'))
        FROM pg_class
        WHERE (tableoid, oid) IN (TABLE pg_temp.parts) AND relkind IN ('r', 'p', 'v', 'S');
    INSERT INTO pg_temp.steps SELECT 'second',
        format('ALTER PUBLICATION %I ADD TABLE ONLY %s', pubname, prrelid::regclass)
        FROM pg_publication_rel x JOIN pg_publication p ON p.oid = prpubid
            WHERE (x.tableoid, x.oid) IN (TABLE pg_temp.parts);
    INSERT INTO pg_temp.steps SELECT 'second',
        format('%s; ALTER STATISTICS %s.%I OWNER TO %s', pg_get_statisticsobjdef(oid),
            stxnamespace::regnamespace, stxname, stxowner::regrole)
        FROM pg_statistic_ext x WHERE (x.tableoid, x.oid) IN (TABLE pg_temp.parts);
    INSERT INTO pg_temp.steps SELECT 'last', format('CALL pg_temp.undo_sequence(%L, %s)', CASE
        WHEN is_new THEN seq::regclass::text
            ELSE seq::text END, pg_sequence_last_value(seq))
        FROM (SELECT rel, false FROM pg_temp.restarted UNION SELECT seqrelid, true FROM pg_sequence
              WHERE (pg_class_id, seqrelid) IN (TABLE pg_temp.parts)) s(seq, is_new)
        WHERE pg_sequence_last_value(seq) IS NOT NULL;

    -- pg_dump would attach a partition before it makes the indexes, which the parent then has made
    -- already. This server is only a copy, so it is detached here.
    FOR r IN SELECT inhparent::regclass parent, rel::regclass, pg_get_expr(relpartbound, rel) bounds
        FROM pg_temp.gone JOIN pg_class c ON c.oid = rel JOIN pg_inherits ON inhrelid = rel
        WHERE relispartition AND inhparent NOT IN (TABLE pg_temp.gone)
    LOOP
        EXECUTE (SELECT coalesce(string_agg(format('ALTER TABLE %s DROP CONSTRAINT IF EXISTS %I;',
            conrelid::regclass,
                                                   conname), ''), '') FROM pg_temp.foreign_keys);
        EXECUTE format('ALTER TABLE %s DETACH PARTITION %s', r.parent, r.rel);
        INSERT INTO pg_temp.steps SELECT 'second',
            format('ALTER TABLE %s ATTACH PARTITION %s %s', r.parent, r.rel, r.bounds);
    END LOOP;
    RETURN QUERY TABLE pg_temp.steps;
END $$;
