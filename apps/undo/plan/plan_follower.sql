
-- On the source of a logical follower, the rehearsal vouches only for rows that are older than it.
-- A busy row is always newer. So it is trusted to be the same row, and once it is locked, the
-- follower catches up, and its WAL shows whether a row has lost that key.

CREATE TEMP TABLE undo_watched (source text, rel regclass, key name[]); -- see undo_key_events
CREATE TEMP TABLE undo_trusted (rel regclass, columns name[], key text[] COLLATE "C");
GRANT INSERT ON undo_trusted TO PUBLIC;

-- The keys that the follower watches: [{"source", "name", "key"}, ...].
CREATE PROCEDURE pg_temp.undo_watch(keys jsonb) LANGUAGE sql AS $$
    INSERT INTO pg_temp.undo_watched SELECT source, pg_temp.undo_table_now(0, name), key
    FROM jsonb_to_recordset(keys) k(source text, name text, key name[])
$$;

-- A table that was just truncated or altered may have another file there.
CREATE FUNCTION pg_temp.undo_is_watched(rel regclass, key name[]) RETURNS bool LANGUAGE sql AS $$
    SELECT EXISTS (SELECT FROM pg_temp.undo_watched w JOIN pg_class c ON c.oid = w.rel
                   WHERE (w.rel, w.key) = ($1, $2) AND age(c.xmin) > age(pg_temp.undo_horizon()))
$$;

-- Trust the parents p of a table's changes that fulfil a condition.
CREATE FUNCTION pg_temp.undo_trust_parents(t pg_temp.undo_tables, k pg_temp.undo_key,
    condition text)
RETURNS void LANGUAGE sql AS $$
    SELECT pg_temp.undo_as_owner(k.parent, t.n, format('INSERT INTO pg_temp.undo_trusted
        SELECT DISTINCT %s::oid, %L::name[], spelled.key FROM %s JOIN ONLY %s p ON %s,
            LATERAL (VALUES (%s), (%s)) spelled(key) WHERE %s AND %s',
        k.parent::oid, k.key, pg_temp.undo_due(t.n, '{insert,update,replace}'), k.parent,
        k.to_parent, pg_temp.undo_key_texts('p.', k.key),
        pg_temp.undo_key_texts('(s.wanted).', k.columns), pg_temp.undo_refers_anew(k), condition))
$$;

-- With `keep`, the values decide what an updated row gets, so it only has to be the same row.
CREATE FUNCTION pg_temp.undo_trust_rows(t pg_temp.undo_tables) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('WITH busy AS (
            UPDATE pg_temp.undo_work_%s SET needs = 0
            WHERE was AND stays AND age(writer::text::xid) <= age(pg_temp.undo_horizon())
            RETURNING present)
        INSERT INTO pg_temp.undo_trusted SELECT $1, $2, %s FROM busy',
        t.n, pg_temp.undo_key_texts('(present).', t.key)) USING t.rel, t.key;
END $$;

-- After the follower's events have arrived.
CREATE PROCEDURE pg_temp.undo_check_trusted() LANGUAGE sql AS $$
    INSERT INTO pg_temp.undo_obstacles
    SELECT format('the row %s of %s may just have been replaced; run the command again, or add '
                  'merge to go by its key', t.key, t.rel)
    FROM pg_temp.undo_trusted t JOIN pg_temp.undo_watched w ON (w.rel, w.key) = (t.rel, t.columns)
    JOIN pg_temp.undo_key_events e ON (e.source, e.key) = (w.source, t.key) LIMIT 1
$$;
