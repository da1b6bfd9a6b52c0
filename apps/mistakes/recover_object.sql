-- Prepares a table or a schema for pg_dump, on the temporary server. Both functions return rows of
-- these kinds: `pattern` for pg_dump, the new `name`, its `schema`, and any `note` for the user.
SET session_replication_role = replica;
SET default_tablespace = '';

CREATE FUNCTION pg_temp.pattern(name text) RETURNS text LANGUAGE sql AS
    $$ SELECT '"' || replace(name, '"', '""') || '"' $$;

-- A logical follower of pagefs 0.4 has copied some tables only once. Later ones have pagefs.gaps.
CREATE TEMP VIEW unfollowed AS SELECT c.oid, relnamespace,
    c.oid::regclass || ' isn''t followed, so it lacks production''s changes since the copy' AS note
FROM pg_class c JOIN pg_subscription s ON starts_with(subname, 'pagefs_follow_') AND c.oid < s.oid
WHERE relkind IN ('r', 'm') AND c.oid NOT IN (SELECT srrelid FROM pg_subscription_rel);

-- The copy has the rows of all partitions and children, and the primary key. It depends on nothing
-- but types. A column becomes text unless today's database has its type, with the same labels.
CREATE FUNCTION pg_temp.recover_table(rel regclass, new text, types text[])
RETURNS TABLE (kind text, words text) LANGUAGE plpgsql AS $$
DECLARE
    c pg_class := (SELECT x FROM pg_class x WHERE oid = rel); a record; list text[] := '{}';
    schema name := (SELECT nspname FROM pg_namespace WHERE oid = c.relnamespace);
    copy text := format('%I.%I', schema, coalesce(new, c.relname));
BEGIN
    IF c.relpersistence = 'u' THEN
        RETURN QUERY VALUES ('note', rel || ' is unlogged, so its rows aren''t in the history');
    END IF;
    RETURN QUERY SELECT 'note', note FROM pg_temp.unfollowed
        WHERE oid = rel OR oid IN (SELECT relid FROM pg_partition_tree(rel));
    FOR a IN SELECT attname, coalesce(nullif(typbasetype, 0), atttypid) base, typtype, typtypmod
        FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
        WHERE attrelid = rel AND attnum > 0 ORDER BY attnum
    LOOP
        IF a.base < 16384 OR ARRAY(SELECT concat(a.base::regtype, ' ', enumlabel) FROM pg_type t
            LEFT JOIN pg_enum ON enumtypid IN (t.oid, typelem) WHERE t.oid = a.base) <@ types THEN
            list := list || concat(quote_ident(a.attname),
                CASE a.typtype WHEN 'd' THEN '::' || format_type(a.base, a.typtypmod) END);
        ELSE
            list := list || format('%I::text', a.attname);
            RETURN QUERY VALUES ('note', format('column %I has become text', a.attname));
        END IF;
    END LOOP;
    IF to_regclass(copy) IS NOT NULL THEN
        EXECUTE format('ALTER TABLE %s RENAME TO pagefs_original', copy);
    END IF;
    EXECUTE format('CREATE TABLE %1$s AS SELECT %2$s FROM %3$s; ALTER TABLE %1$s OWNER TO %4$s',
        copy, array_to_string(list, ', '), rel, c.relowner::regrole);
    -- Default privileges may open the copy to roles that couldn't read all of the original.
    EXECUTE format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY', copy);
    FOR a IN SELECT pg_get_constraintdef(oid) AS key FROM pg_constraint
        WHERE conrelid = rel AND contype = 'p' AND (c.relkind = 'p' OR NOT c.relhassubclass)
    LOOP
        EXECUTE format('ALTER TABLE %s ADD %s', copy, a.key);
    END LOOP;
    RETURN QUERY VALUES
        ('note', 'the copy has no defaults or grants, and no constraint or index but a primary key'),
        ('note', format('other roles than its owner see no rows, until you run: '
            'ALTER TABLE %s DISABLE ROW LEVEL SECURITY', copy));
    RETURN QUERY VALUES ('name', copy), ('schema', quote_ident(schema)),
        ('pattern', pg_temp.pattern(schema) || '.' || pg_temp.pattern(coalesce(new, c.relname)));
END $$;

-- The copy must not take part in today's tables: by a foreign key, or as their partition or child.
-- Extensions stay in the schema's old name, where today's database has them.
CREATE FUNCTION pg_temp.recover_schema(id oid, new text, types text[])
RETURNS TABLE (kind text, words text) LANGUAGE plpgsql AS $$
DECLARE
    old name := (SELECT nspname FROM pg_namespace WHERE oid = id); statement text;
BEGIN
    new := coalesce(new, old);
    kind := 'note';
    RETURN QUERY SELECT kind, note FROM pg_temp.unfollowed WHERE relnamespace = id;
    FOR statement, words IN
        SELECT format(CASE WHEN c.relispartition THEN 'ALTER TABLE %2$s DETACH PARTITION %1$s'
                ELSE 'ALTER TABLE %s NO INHERIT %s' END, c.oid::regclass, p.oid::regclass),
            format('%I is no longer a part of %s', c.relname, p.oid::regclass)
        FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid JOIN pg_class p ON p.oid = inhparent
        WHERE c.relnamespace = id AND p.relnamespace <> id AND c.relkind IN ('r', 'p', 'f')
    LOOP
        EXECUTE statement;
        RETURN NEXT;
    END LOOP;
    FOR statement, words IN
        SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname),
            format('the foreign key %I to %s is left out', conname, confrelid::regclass)
        FROM pg_constraint JOIN pg_class p ON p.oid = confrelid
        WHERE connamespace = id AND relnamespace <> id AND conparentid = 0
    LOOP
        EXECUTE statement;
        RETURN NEXT;
    END LOOP;
    IF new <> old THEN
        EXECUTE format('ALTER SCHEMA %1$I RENAME TO %2$I; CREATE SCHEMA %1$I', old, new);
        UPDATE pg_extension SET extrelocatable = true WHERE extnamespace = id;
        FOR statement IN SELECT format('ALTER EXTENSION %I SET SCHEMA %I', extname, old)
                         FROM pg_extension WHERE extnamespace = id LOOP
            EXECUTE statement;
        END LOOP;
    END IF;
    RETURN QUERY VALUES ('name', quote_ident(new)), ('pattern', pg_temp.pattern(new));
    RETURN QUERY SELECT 'schema', new WHERE new = 'public'; -- pg_dump takes it for granted
END $$;
