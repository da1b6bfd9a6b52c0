-- Runs on the temporary server with the state before the transactions to undo, and decodes the rows
-- that changes_replay.c has assembled. The rows are in `undo_decoded`, a scratch table with the
-- columns of the real table; `undo_replayed` has their positions in it.
CREATE TEMP TABLE IF NOT EXISTS undo_replayed
    (undo_id int8, undo_before tid, undo_after tid, undo_contested bool);
TRUNCATE pg_temp.undo_replayed;

-- Returns a query for the changes: whether each is contested, has a row before, has one after, and
-- whether that one was inserted; then the columns of both. A row whose key has changed is removed
-- and added, and a removed row is paired with an added one that has its key, as in a comparison of
-- two sides.
CREATE OR REPLACE FUNCTION pg_temp.undo_replayed_query(rel regclass, condition text) RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
    key text := (SELECT string_agg(format('r.%I', attname), ', ' ORDER BY attnum)
        FROM pg_constraint JOIN pg_attribute ON attrelid = rel AND attnum = ANY (conkey)
        WHERE conrelid = rel AND contype = 'p');
BEGIN
    IF condition IS NOT NULL THEN
        condition := format(E'WITH undo_chosen AS MATERIALIZED (
                SELECT ctid FROM pg_temp.undo_decoded undo_row
                WHERE EXISTS (SELECT FROM (SELECT undo_row.*) %I WHERE (%s\n)))
            DELETE FROM pg_temp.undo_replayed
            WHERE NOT EXISTS (SELECT FROM undo_chosen c WHERE c.ctid = undo_before) AND
                NOT EXISTS (SELECT FROM undo_chosen c WHERE c.ctid = undo_after)',
            (SELECT relname FROM pg_class WHERE oid = rel), condition);
        SET LOCAL search_path = public;
        EXECUTE condition;
    END IF;
    RETURN format($query$
        WITH keyed AS MATERIALIZED (SELECT *,
            concat((SELECT ROW(%1$s) FROM pg_temp.undo_decoded r WHERE r.ctid = u.before))
                COLLATE "C" old_key,
            concat((SELECT ROW(%1$s) FROM pg_temp.undo_decoded r WHERE r.ctid = u.after))
                COLLATE "C" new_key
            FROM pg_temp.undo_replayed u(id, before, after, contested)),
        pairs AS (
            SELECT id, before, after, contested, false is_new FROM keyed WHERE old_key = new_key
            UNION ALL
            SELECT coalesce(a.id, b.id), a.before, b.after, (a.contested OR b.contested) IS TRUE,
                b.before IS NULL
            FROM (SELECT *, row_number() OVER (PARTITION BY old_key ORDER BY id) k FROM keyed
                  WHERE before IS NOT NULL AND old_key <> new_key) a
            FULL JOIN (SELECT *, row_number() OVER (PARTITION BY new_key ORDER BY id) k FROM keyed
                       WHERE after IS NOT NULL AND old_key <> new_key) b
            ON (a.old_key, a.k) = (b.new_key, b.k))
        SELECT p.contested, p.before IS NOT NULL, p.after IS NOT NULL, p.is_new, a.*, b.*
        FROM pairs p LEFT JOIN pg_temp.undo_decoded a ON a.ctid = p.before
            LEFT JOIN pg_temp.undo_decoded b ON b.ctid = p.after
        WHERE p.contested OR concat(a.*) <> concat(b.*) COLLATE "C"
        ORDER BY p.contested, p.id, p.before IS NOT NULL $query$, coalesce(key, 'r.*'));
END $$;

-- The ids of the writes that have made a condition true. A column that it names is that of the row
-- after a write, and old.COLUMN that of the row before. If there is no such row, all are NULL.
CREATE OR REPLACE FUNCTION pg_temp.undo_replayed_writers(rel regclass, condition text)
RETURNS SETOF int8 LANGUAGE plpgsql SET search_path = public AS $$
DECLARE
    test text := format(E'EXISTS (SELECT FROM (SELECT undo_a.*) old WHERE
        EXISTS (SELECT FROM (SELECT undo_new.*) %I WHERE (%s\n)))',
        (SELECT relname FROM pg_class WHERE oid = coalesce(pg_partition_root(rel), rel)),
        condition);
BEGIN
    RETURN QUERY EXECUTE format('SELECT DISTINCT undo_id FROM pg_temp.undo_replayed
        LEFT JOIN pg_temp.undo_decoded undo_a ON undo_a.ctid = undo_before
        LEFT JOIN pg_temp.undo_decoded undo_b ON undo_b.ctid = undo_after
        WHERE (SELECT %1$s FROM (SELECT undo_b.*) undo_new) AND
            (undo_before IS NULL OR NOT (SELECT %1$s FROM (SELECT undo_a.*) undo_new))', test);
END $$;

-- Make the view of changes_spared.c. An entry of undo_replayed is either a row, or only the place of
-- one that was written. drops: {a column's number: rows with higher ids were inserted without it}.
-- Returns statements that ask for --fill; or NULL if such rows need a default that isn't constant.
CREATE OR REPLACE FUNCTION pg_temp.undo_make_spared(rel regclass, drops jsonb, fills text)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    newest int8 := (SELECT max(undo_id) FROM pg_temp.undo_replayed WHERE undo_before IS NOT NULL);
    defaults jsonb := pg_temp.undo_defaults(rel); c record; fields text[]; questions text := '';
BEGIN
    FOR c IN SELECT attname, attnotnull, format_type(atttypid, -1) AS type,
            (drops->>attnum::text)::int8 last_id,
            coalesce(quote_literal(fill), defaults->attname::text->>0) AS expression,
            fill IS NOT NULL OR (defaults->attname::text->1)::bool is_constant
        FROM pg_attribute a, LATERAL (
            SELECT min(value) fill FROM pg_temp.undo_named_columns(pg_temp.undo_words(fills)) f
            WHERE (f.attrelid, f.attnum) = (rel, a.attnum)) given
        WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped ORDER BY attnum
    LOOP
        IF (newest > c.last_id) IS NOT TRUE OR c.expression IS NULL THEN
            fields := fields || format('r.%I', c.attname);
            CONTINUE;
        ELSIF NOT c.is_constant THEN
            RETURN NULL;
        ELSIF c.attnotnull AND c.expression = 'NULL' THEN
            questions := questions ||
                format(E'CALL pg_temp.undo_need_fill(%L, %L);\n', rel, c.attname);
        END IF;
        fields := fields || format('CASE WHEN u.undo_id > %s THEN (%s)::%s ELSE r.%I END',
                                   c.last_id, c.expression, c.type, c.attname);
    END LOOP;
    EXECUTE format('CREATE TEMP VIEW undo_spared AS
        SELECT * FROM ONLY %s t WHERE NOT EXISTS (
            SELECT FROM pg_temp.undo_replayed WHERE undo_before IS NULL AND
                t.ctid = concat(ROW(undo_id >> 16, undo_id & 65535))::tid)
        UNION ALL
        SELECT %s FROM pg_temp.undo_replayed u
            JOIN pg_temp.undo_decoded r ON r.ctid = u.undo_before',
        rel, array_to_string(fields, ', '));
    RETURN questions;
END $$;
