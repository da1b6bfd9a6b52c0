-- Finds out which later transactions depend on which mistakes (the transactions to undo), and how
-- each transaction can be either undone completely or kept completely.
--
-- A *dependent* has written a row that a mistake added, or has made a row refer to such a row, or
-- has cleaned up after a delete. It is a *follow-up* if it did only what applications do
-- automatically, such as sending notifications. Follow-ups are undone with their mistake. Any other
-- dependent is a person's work, so either it is undone, too, or its mistake is kept. A mistake with
-- any other conflict can only be kept.
SET check_function_bodies = off;
SET jit = off;

CREATE TEMP TABLE ties (kind text, rel oid, place tid, writer int8, other_rel oid, other_place tid,
    other_writer int8, link int8, is_automatic bool); -- see plan_ties.sql
-- The rows that were written since the first mistake began, version by version.
CREATE TEMP TABLE versions (rel oid,
    row_id int8,             -- the same for all versions of a row
    place tid, writer int8,
    action text,             -- insert, update or delete; NULL if the version is older
    changed int8,            -- a mask of columns; see undo_bit()
    xid int8);               -- the writer, with its epoch
CREATE INDEX ON versions (row_id);
CREATE TEMP TABLE transactions (part int8 PRIMARY KEY, whole int8); -- with their subtransactions
CREATE TEMP TABLE mistakes (xid int8);
CREATE TEMP TABLE excepted (xid int8); -- they must stay
CREATE TEMP TABLE roles (xid int8, role text); -- the result; see `verdicts`

-- The numbers in [[first, last], ...].
CREATE FUNCTION pg_temp.in_runs(runs jsonb) RETURNS SETOF int8 LANGUAGE sql AS
    $$ SELECT generate_series((r->>0)::int8, (r->>1)::int8) FROM jsonb_array_elements(runs) r $$;

-- From several lists of files, as pg.pages gives them, to the OIDs of their tables.
CREATE FUNCTION pg_temp.written_tables(lists jsonb) RETURNS jsonb LANGUAGE sql AS $$
    SELECT jsonb_agg(DISTINCT c.oid::int8)
    FROM jsonb_path_query(lists, '$[*][*]') file
        JOIN pg_class c ON relfilenode = (file->>'number')::oid
    JOIN pg_database d ON d.oid = (file->>'database')::oid AND datname = current_database()
    WHERE relkind = 'r' AND c.oid >= 16384
$$;

CREATE TEMP VIEW row_ties AS
SELECT kind, a.row_id, b.row_id other_id, link, is_automatic FROM pg_temp.ties t
JOIN pg_temp.versions a USING (rel, place, writer)
LEFT JOIN pg_temp.versions b ON (b.rel, b.place, b.writer) = (other_rel, other_place, other_writer);

-- The writers whose transactions have to be looked up.
CREATE FUNCTION pg_temp.tied_writers(now_xid int8) RETURNS SETOF int8 LANGUAGE sql AS $$
    SELECT DISTINCT xid FROM pg_temp.versions
    WHERE CASE WHEN action IS NOT NULL AND xid < now_xid THEN txid_status(xid) = 'committed' END
        AND row_id IN (SELECT unnest(ARRAY[row_id, other_id]) FROM pg_temp.row_ties) ORDER BY 1
$$;

CREATE TEMP VIEW row_writes AS
SELECT rel, row_id, action, changed, whole xid, whole IN (TABLE pg_temp.mistakes) is_mistake
FROM pg_temp.versions JOIN pg_temp.transactions ON part = xid WHERE action IS NOT NULL;

-- The dependent may be a mistake itself. In an older row, only a write of the reference counts.
-- A child that went before its parent did may have gone for reasons of its own. A cleanup changes
-- a reference once, so one that keeps changing is somebody's work.
CREATE TEMP VIEW dependence AS
SELECT DISTINCT kind, m.xid mistake, d.xid dependent, d.is_mistake, d.row_id,
    is_automatic AND (kind <> 'cleanup' OR d.xid > m.xid AND NOT EXISTS (
        SELECT FROM pg_temp.row_writes
        WHERE row_id = d.row_id AND action = 'update' AND changed & link <> 0 AND
            xid > m.xid AND xid <> d.xid)) is_automatic
FROM pg_temp.row_ties t JOIN pg_temp.row_writes m ON m.row_id = t.row_id AND m.is_mistake
JOIN pg_temp.row_writes d ON d.row_id = other_id AND d.xid <> m.xid
WHERE kind <> 'blocked' AND m.action = CASE kind WHEN 'cleanup' THEN 'delete' ELSE 'insert' END AND
    (d.changed & link <> 0 OR
     d.row_id IN (SELECT row_id FROM pg_temp.row_writes WHERE action = 'insert'));

-- Whether an update has changed only stamps, or also counts.
CREATE FUNCTION pg_temp.is_bookkeeping(w pg_temp.row_writes, with_counts bool) RETURNS bool
LANGUAGE sql AS $$
    SELECT w.action = 'update' AND NOT EXISTS (
        SELECT FROM pg_attribute WHERE attrelid = w.rel AND attnum > 0 AND NOT attisdropped AND
            w.changed & (1::int8 << (attnum - 1) % 63) <> 0 AND
                NOT pg_temp.undo_is_stamp(attname) AND
            (with_counts AND pg_temp.undo_sounds_like(attname) = 'count') IS NOT TRUE)
$$;

-- All its writes must be automatic ones about the mistakes, or bookkeeping for these. So a job that
-- has also notified about other things is none.
CREATE TEMP VIEW follow_ups AS
WITH tied AS (
    SELECT dependent xid, row_id, bool_or(is_automatic) is_automatic FROM pg_temp.dependence
    WHERE NOT is_mistake GROUP BY 1, 2)
SELECT xid FROM pg_temp.row_writes w LEFT JOIN tied t USING (xid, row_id)
WHERE xid IN (SELECT xid FROM tied EXCEPT TABLE pg_temp.excepted)
GROUP BY xid HAVING bool_and(CASE
    WHEN is_automatic THEN true
    -- Only a row's present version has ties, and some logs name their subject only in a text.
    WHEN xid IN (SELECT xid FROM tied WHERE is_automatic) AND pg_temp.undo_is_log(rel) THEN
        (xid, rel) NOT IN (SELECT xid, rel FROM tied JOIN pg_temp.row_writes USING (xid, row_id)) OR
        EXISTS (SELECT FROM pg_temp.versions v WHERE v.row_id = w.row_id AND
                v.xid > (SELECT max(part) FROM pg_temp.transactions WHERE whole = w.xid))
    WHEN t.xid IS NOT NULL OR xid IN (SELECT xid FROM tied WHERE is_automatic)
        THEN pg_temp.is_bookkeeping(w, with_counts => true)
    ELSE pg_temp.is_bookkeeping(w, with_counts => false) END);

-- Each transaction that is involved, and its role:
--     stays       a mistake that can't go without somebody's work. It keeps the mistakes that have
--                 added its parts, and those that have added what it refers to
--     follow-up   of mistakes that can go
--     dependent   any other
CREATE TEMP VIEW verdicts AS
WITH RECURSIVE edges AS MATERIALIZED (TABLE pg_temp.dependence),
automatic AS MATERIALIZED (TABLE pg_temp.follow_ups),
staying (xid) AS (
    SELECT xid FROM pg_temp.row_ties JOIN pg_temp.row_writes USING (row_id)
    WHERE kind = 'blocked' AND is_mistake
    UNION
    SELECT mistake FROM edges
    WHERE kind <> 'cleanup' AND NOT is_mistake AND dependent NOT IN (TABLE automatic) AND
        -- A job that has only written logs is no reason to keep a mistake, so the user decides.
        dependent IN (SELECT xid FROM pg_temp.row_writes WHERE NOT pg_temp.undo_is_log(rel)
                      UNION TABLE pg_temp.excepted)
    UNION
    SELECT CASE xid WHEN mistake THEN dependent ELSE mistake END
    FROM staying JOIN edges ON xid IN (mistake, dependent))
SELECT xid, 'stays' AS role FROM staying WHERE xid IN (TABLE pg_temp.mistakes)
UNION
SELECT dependent, CASE WHEN dependent IN (TABLE automatic EXCEPT TABLE staying) THEN 'follow-up'
                       ELSE 'dependent' END
FROM edges WHERE NOT is_mistake;

-- What the dependents did, as in "payments +1, orders ~1".
CREATE FUNCTION pg_temp.summary() RETURNS text LANGUAGE sql AS $$
    SELECT concat(array_to_string((array_agg(format('%s %s%s', relname, sign, size)
        ORDER BY sign, pg_temp.undo_is_log(rel), rel))[:4], ', '),
        CASE WHEN count(*) > 4 THEN ', and more' END)
    FROM (SELECT rel, translate(left(action, 1), 'iud', '+~-') COLLATE "C" sign, count(*) size
          FROM pg_temp.row_writes JOIN pg_temp.roles USING (xid)
          WHERE role <> 'stays' GROUP BY 1, 2) w
    JOIN pg_class ON oid = rel
$$;
