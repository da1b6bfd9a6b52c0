
-- An equal key doesn't make two rows the same. These are the checks that foreign keys can't make.

-- What has become of the keys of parents; see changes_parents.c. The kinds are:
--     later, between   a row has lost its key to other work after the mistakes, or between them
--     mistake          it has lost it to a mistake or an undo
--     back             a row has got the key from one of these
CREATE TEMP TABLE undo_key_events (
    source text,             -- the table's OID, and the numbers of the key's columns
    key text[] COLLATE "C",
    digest int8,             -- of the whole row; or NULL
    xid int8, kind text);
CREATE INDEX ON undo_key_events (key);
CREATE TEMP TABLE undo_parent_files (rel oid, file oid); -- whose WAL is read for that
CREATE TEMP TABLE undo_unlogged (rel oid); -- parents that had no WAL for some of that time
GRANT SELECT (n, id) ON undo_faults TO PUBLIC;

CREATE FUNCTION pg_temp.undo_has_committed(xid int8) RETURNS bool STABLE LANGUAGE plpgsql AS $$
BEGIN
    IF xid >= txid_snapshot_xmax(txid_current_snapshot()) THEN RETURN false; END IF;
    RETURN (txid_status(xid) = 'committed') IS NOT FALSE;
END $$;
GRANT EXECUTE ON FUNCTION pg_temp.undo_has_committed TO PUBLIC;

-- The losses that count. In a rehearsal, the numbers of newer transactions mean other ones.
CREATE TEMP VIEW undo_lost_keys AS SELECT * FROM pg_temp.undo_key_events e WHERE CASE
    WHEN kind = 'back' THEN false
    WHEN xid >= (SELECT now_xid FROM pg_temp.undo_options WHERE stage = 'rehearsal') THEN false
    WHEN kind = 'mistake' AND (SELECT true FROM pg_temp.undo_key_events b
        WHERE (b.source, b.key, b.kind) = (e.source, e.key, 'back') AND
            b.xid % 4294967296 IN (SELECT pg_temp.undo_numbers('by')) LIMIT 1) THEN false
    ELSE pg_temp.undo_has_committed(xid) END;

-- The sources that have events for a key of a table or its partitions; or NULL.
CREATE FUNCTION pg_temp.undo_key_sources(parent regclass, key name[]) RETURNS text[]
LANGUAGE sql AS $$
    SELECT array_agg(name)
    FROM (SELECT parent UNION SELECT relid FROM pg_partition_tree(parent)) t(rel),
        concat(rel::oid, ' ', to_jsonb(pg_temp.undo_attnums(rel, $2))) name
    WHERE name IN (SELECT source FROM pg_temp.undo_key_events)
$$;

CREATE FUNCTION pg_temp.undo_key_texts(prefix text, columns name[]) RETURNS text LANGUAGE sql AS $$
    SELECT 'ARRAY[' || string_agg(pg_temp.undo_as_text(prefix, c), ', ' ORDER BY i) || ']'
    FROM unnest(columns) WITH ORDINALITY u(c, i)
$$;

-- The rule for parents: the row p is an intruder if another has lost its key, unless it has all the
-- values of that one, or this undo has put it back. An equal key may be spelled differently, so the
-- `columns` of s.wanted that refer to it are looked up, too. Callers turn enable_seqscan off, since
-- the planner expects to find an event at once.
CREATE FUNCTION pg_temp.undo_is_intruder(sources text[], key name[], columns name[] DEFAULT NULL,
    kinds text[] DEFAULT '{later,between,mistake}') RETURNS text LANGUAGE sql AS $$
    SELECT format('(SELECT true FROM pg_temp.undo_lost_keys u
            WHERE u.key IN (%s) AND u.source = ANY (%L) AND u.kind = ANY (%L) AND
                u.digest IS DISTINCT FROM hashtextextended(concat(ROW(p.*)) COLLATE "C", 0) AND
                (u.kind = ''between'' OR p.xmin::text::int8 <> ALL (%L)) LIMIT 1)',
        concat_ws(', ', pg_temp.undo_key_texts('p.', key),
                  pg_temp.undo_key_texts('(s.wanted).', columns)), sources, kinds,
        ARRAY(SELECT xmin::text::int8 FROM pg_temp.undo_written UNION TABLE pg_temp.undo_committed))
$$;

-- Note a fault for the changes that have none yet, and whose new parent p fulfils a condition.
CREATE FUNCTION pg_temp.undo_blame_parent(t pg_temp.undo_tables, k pg_temp.undo_key, kind text,
    what text, condition text) RETURNS void LANGUAGE sql AS $$
    SELECT pg_temp.undo_blame(t.n, '{insert,update,replace}', 's', k.parent, kind,
        format('its parent in %s %s (%I)', k.parent, what, k.name), pg_temp.undo_refers_anew(k),
        format('NOT EXISTS (SELECT FROM pg_temp.undo_faults f WHERE (f.n, f.id) = (%s, s.id))',
               t.n),
        format('EXISTS (SELECT FROM %s p WHERE %s AND %s)', pg_temp.undo_only(k.parent),
               k.to_parent, condition))
$$;

-- A restored row mustn't get an intruder for its parent.
CREATE FUNCTION pg_temp.undo_check_reused(t pg_temp.undo_tables, k pg_temp.undo_key) RETURNS void
LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    sources text[] := pg_temp.undo_key_sources(k.parent, k.key);
BEGIN
    IF sources IS NULL THEN RETURN; END IF;
    EXECUTE format('GRANT SELECT ON pg_temp.undo_lost_keys TO %s',
                   (SELECT relowner::regrole FROM pg_class WHERE oid = k.parent));
    PERFORM pg_temp.undo_blame_parent(t, k, 'between', 'was replaced between the transactions',
        pg_temp.undo_is_intruder(sources, k.key, k.columns, '{between}'))
    WHERE EXISTS (SELECT FROM pg_temp.undo_key_events WHERE kind = 'between');
    PERFORM pg_temp.undo_blame_parent(t, k, 'intruder',
        'was replaced by a new row; merge accepts that one',
        pg_temp.undo_is_intruder(sources, k.key, k.columns));
END $$;

-- Nobody reads the newest WAL for printed SQL, or for a table that was just rewritten. Any parent
-- that other work has written meanwhile may be an intruder. See also plan_follower.sql.
CREATE FUNCTION pg_temp.undo_check_unfollowed(t pg_temp.undo_tables, k pg_temp.undo_key)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    o pg_temp.undo_options := pg_temp.undo_chosen();
    first_unknown int8 := coalesce(txid_current() - age(pg_temp.undo_horizon()), o.now_xid);
    is_followed bool := o.stage = 'live' AND NOT o.portable AND NOT EXISTS (
        SELECT FROM pg_temp.undo_parent_files WHERE pg_relation_filenode(rel) IS DISTINCT FROM file
            AND (rel = k.parent OR rel IN (SELECT relid FROM pg_partition_tree(k.parent))));
    is_new text := format(
        'pg_temp.undo_has_committed(%1$s + ((p.xmin::text::int8 - %1$s) & 4294967295)) AND
         p.xmin::text::int8 NOT IN (TABLE pg_temp.undo_committed)', first_unknown);
BEGIN
    IF is_followed OR o.stage = 'rehearsal' THEN RETURN; END IF;
    IF pg_temp.undo_is_watched(k.parent, k.key) THEN
        PERFORM pg_temp.undo_trust_parents(t, k, is_new);
        RETURN;
    END IF;
    PERFORM pg_temp.undo_blame_parent(t, k, 'unfollowed',
        'was just written, and may be another row; run pagefs undo again, or add merge', is_new);
END $$;

-- Nothing shows what has happened to the rows of an unlogged parent.
CREATE FUNCTION pg_temp.undo_check_logged(k pg_temp.undo_key) RETURNS void LANGUAGE sql AS $$
    INSERT INTO pg_temp.undo_obstacles
    SELECT format('%s was unlogged after the mistake, so its rows may have been replaced; go ahead '
                  'only if each key still means the same row', rel::regclass), 'on-conflict', 'merge'
    FROM pg_temp.undo_unlogged
    WHERE rel = k.parent OR rel IN (SELECT relid FROM pg_partition_tree(k.parent))
$$;

-- While a foreign key was missing, a parent could go and leave its children to an intruder.
CREATE PROCEDURE pg_temp.undo_check_returning() LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    k pg_temp.undo_key; sources text[]; hit text;
BEGIN
    FOR k IN SELECT x.* FROM (SELECT DISTINCT conrelid FROM pg_temp.undo_returning_keys) r,
        pg_temp.undo_keys(conrelid) x WHERE x.is_returning AND x.refers
    LOOP
        PERFORM pg_temp.undo_check_logged(k);
        sources := pg_temp.undo_key_sources(k.parent, k.key);
        CONTINUE WHEN sources IS NULL;
        EXECUTE format('SELECT %s FROM %s p, LATERAL (SELECT ROW(p.*)::%s present) d
            WHERE %s AND %s LIMIT 1', pg_temp.undo_image('p.', k.key), pg_temp.undo_only(k.parent),
            k.parent, pg_temp.undo_is_intruder(sources, k.key), pg_temp.undo_has_child(k)) INTO hit;
        INSERT INTO pg_temp.undo_obstacles SELECT format(
            'the row %s of %s has been replaced since %I was dropped. Delete or correct the rows '
            'of %s that meant the old one; if others remain, add merge to --on-conflict',
            hit, k.parent, k.name, k.child) WHERE hit IS NOT NULL;
    END LOOP;
END $$;

-- More events have arrived after the rows were written. Returns whether these must be judged again.
CREATE FUNCTION pg_temp.undo_recheck_parents() RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (TABLE pg_temp.undo_conflicts) AND NOT (pg_temp.undo_chosen()).skip THEN
        RETURN false;
    END IF;
    PERFORM pg_temp.undo_check_reused(t, k) FROM pg_temp.undo_tables t, pg_temp.undo_keys(t.rel) k
    WHERE t.changes > 0 AND t.inserted + t.updated > 0 AND k.refers;
    CALL pg_temp.undo_check_returning();
    RETURN EXISTS (TABLE pg_temp.undo_faults);
END $$;

-- The table that was declared last was rewritten, and the mistake has deleted so many of its rows.
-- If fewer keys are missing, some rows that look updated may be others.
CREATE PROCEDURE pg_temp.undo_untraced_deletes(size int8) LANGUAGE sql AS $$
    UPDATE pg_temp.undo_tables SET untraced = size
    WHERE n = (SELECT max(n) FROM pg_temp.undo_tables)
$$;

-- That matters only if later work has written such a row, or refers to it.
CREATE FUNCTION pg_temp.undo_check_untraced(t pg_temp.undo_tables) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    has_later_child text;
BEGIN
    SELECT string_agg(' OR ' || pg_temp.undo_has_child(k, pg_temp.undo_is_later()), '')
    INTO has_later_child FROM pg_temp.undo_keys(t.rel) k WHERE k.is_referred;
    EXECUTE format('INSERT INTO pg_temp.undo_obstacles SELECT $1, ''on-conflict'', ''merge''
        FROM pg_temp.undo_work_%s d WHERE was AND stays AND (writer IS NOT NULL OR place IS NULL %s)
        LIMIT 1', t.n, has_later_child)
    USING format('the mistake may have replaced rows of %s that later work has used, and a rewrite '
                 'hides which; go ahead only if each key still means the same row', t.rel);
END $$;
