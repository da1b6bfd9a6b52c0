
-- Keeps sequences ahead of the rows that come back, and makes room for these rows' keys.

-- Move a sequence forward to a value, but never back.
CREATE PROCEDURE pg_temp.undo_sequence(id text, name text, value int8, used bool)
LANGUAGE plpgsql AS $$
DECLARE
    seq regclass := regclassin(
        CASE WHEN pg_temp.undo_horizon() IS NULL THEN id ELSE name END::cstring);
BEGIN
    -- Without this right, pg_sequences shows it as unused.
    IF NOT has_sequence_privilege(seq, 'SELECT, USAGE') THEN
        RAISE 'permission denied for sequence %', seq USING ERRCODE = 'insufficient_privilege';
    END IF;
    PERFORM setval(seq, value, used) FROM pg_sequence
    WHERE seqrelid = seq AND (sign(seqincrement) = sign(value::numeric - (
        SELECT last_value FROM pg_sequences, pg_class c JOIN pg_namespace s ON s.oid = relnamespace
        WHERE c.oid = seq AND (schemaname, sequencename) = (nspname, relname)))) IS NOT FALSE;
END $$;

-- The sequences that a table's columns of numbers get their values from. is_direct: as they are,
-- and not by way of a default that computes with them.
CREATE FUNCTION pg_temp.undo_sequences(t pg_temp.undo_tables)
RETURNS TABLE (col name, seq regclass, is_direct bool) LANGUAGE sql AS $$
    WITH links(rel, number, seq) AS (
        SELECT refobjid, refobjsubid, objid FROM pg_depend
        WHERE classid = 'pg_class'::regclass AND refclassid = 'pg_class'::regclass
        UNION ALL
        SELECT adrelid, adnum, refobjid FROM pg_attrdef JOIN pg_depend ON objid = oid
        WHERE classid = 'pg_attrdef'::regclass AND refclassid = 'pg_class'::regclass AND
            adrelid IN (t.rel, t.family))
    SELECT attname, seq::regclass, bool_and(adbin IS NULL OR
        pg_get_expr(adbin, adrelid) ~ '^(nextval\(.*\)|\(nextval\([^()]*\)\)::\w+)$')
    FROM links JOIN pg_sequence ON seqrelid = seq
    JOIN pg_attribute ON (attrelid, attnum) = (rel, number)
    LEFT JOIN pg_attrdef ON (adrelid, adnum) = (rel, number)
    WHERE rel IN (t.rel, t.family) AND attname = ANY (t.known) AND NOT seqcycle AND
        atttypid = ANY ('{int2,int4,int8,numeric}'::regtype[])
    GROUP BY attname, seq
$$;

CREATE TEMP TABLE undo_furthest (value int8);
GRANT INSERT ON undo_furthest TO PUBLIC;

-- The furthest value of a column that its sequence hasn't reached; or NULL. It looks at the changed
-- rows as they were `earlier`, or else at the table. Values in the last hundredth of the sequence's
-- range were chosen by hand, and would use it up.
CREATE FUNCTION pg_temp.undo_ahead(t pg_temp.undo_tables, col name, seq regclass, earlier bool,
                                   OUT furthest int8) LANGUAGE plpgsql AS $$
DECLARE
    s pg_sequence := (SELECT x FROM pg_sequence x WHERE seqrelid = seq);
    margin int8 := s.seqmax / 100 - s.seqmin / 100; source text := 'ONLY ' || t.rel;
BEGIN
    IF earlier THEN
        source := format('(SELECT (r::pg_temp.undo_row_%1$s).%2$I FROM pg_temp.undo_batches_%1$s,
            unnest(pairs) WITH ORDINALITY u(r, i) WHERE i %% 2 = 1 OFFSET 0) b', t.n, col);
    END IF;
    PERFORM pg_temp.undo_as_owner(t.rel, t.n, format(
        'INSERT INTO pg_temp.undo_furthest SELECT %s(%2$I) FROM %s WHERE %2$I BETWEEN %4$s AND %s',
        CASE WHEN s.seqincrement > 0 THEN 'max' ELSE 'min' END, col, source,
        s.seqmin + margin * (s.seqincrement < 0)::int,
        s.seqmax - margin * (s.seqincrement > 0)::int));
    DELETE FROM pg_temp.undo_furthest RETURNING value INTO furthest;
    EXECUTE format('SELECT $1 FROM %s WHERE ($1::numeric - last_value) * $2 >= is_called::int', seq)
    INTO furthest USING furthest, s.seqincrement;
END $$;

-- Move the sequence to that value. Returns whether there is one.
CREATE FUNCTION pg_temp.undo_pass(t pg_temp.undo_tables, col name, seq regclass, earlier bool)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    furthest int8 := pg_temp.undo_ahead(t, col, seq, earlier);
BEGIN
    IF furthest IS NULL THEN RETURN false; END IF;
    CALL pg_temp.undo_sequence(seq::text, seq::text, furthest, true);
    INSERT INTO pg_temp.undo_notes
    VALUES (format('the sequence %s is moved past the rows of %s', seq, t.family));
    RETURN true;
END $$;

-- setval() isn't part of a transaction, so only the rows show that a sequence was set back. Usually
-- the primary key's index shows at once that it wasn't.
CREATE FUNCTION pg_temp.undo_is_past_keys(t pg_temp.undo_tables, col name, seq regclass)
RETURNS bool LANGUAGE sql AS $$
    SELECT CASE WHEN t.key = ARRAY[col]
                THEN pg_temp.undo_ahead(t, col, seq, earlier => false) IS NULL ELSE false END
$$;

-- A sequence that undo_advance() can't move may hand out the restored values again.
CREATE FUNCTION pg_temp.undo_check_sequence(t pg_temp.undo_tables, col name, seq regclass,
                                            is_direct bool) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF NOT has_sequence_privilege(seq, 'SELECT') THEN
        PERFORM pg_temp.undo_doubt('sequence:' || seq, format(
            'this role can''t check that the sequence %s is past the rows of %s', seq, t.family));
    ELSIF is_direct OR pg_temp.undo_is_past_keys(t, col, seq) THEN
        RETURN;
    ELSIF pg_temp.undo_ahead(t, col, seq, earlier => true) IS NOT NULL THEN
        PERFORM pg_temp.undo_doubt('sequence:' || seq, format(
            'check that the sequence %s wasn''t set back: %s.%I is computed from it, so the rows '
            'don''t show that', seq, t.family, col));
    END IF;
END $$;

CREATE FUNCTION pg_temp.undo_advance(t pg_temp.undo_tables, col name, seq regclass, is_direct bool)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF NOT is_direct OR NOT has_sequence_privilege(seq, 'SELECT') THEN RETURN; END IF;
    IF pg_temp.undo_is_past_keys(t, col, seq) THEN RETURN; END IF;
    IF pg_temp.undo_pass(t, col, seq, earlier => true) THEN
        PERFORM pg_temp.undo_pass(t, col, seq, earlier => false);
    END IF;
END $$;

-- The sequence from which `renumber` can take a table's new keys; or NULL.
CREATE FUNCTION pg_temp.undo_key_sequence(t pg_temp.undo_tables) RETURNS regclass
LANGUAGE sql AS $$
    SELECT seq FROM pg_temp.undo_sequences(t)
    WHERE is_direct AND t.key = ARRAY[col] AND t.key_match IS NOT NULL AND t.rel = t.family
$$;

-- added_id: the change by which the mistake itself has added the row; or NULL.
CREATE TEMP TABLE undo_new_keys (n int, old_key int8, added_id int8, new_key int8, is_done bool);
GRANT SELECT, INSERT ON undo_new_keys TO PUBLIC;

-- The table as whose owner a child is read and written. If we can't act as the child's own, the
-- parent's may still have the privileges.
CREATE FUNCTION pg_temp.undo_acting_table(child regclass, parent regclass) RETURNS regclass
LANGUAGE sql AS $$
    SELECT CASE WHEN pg_has_role(relowner, 'USAGE') THEN child ELSE parent END
    FROM pg_class WHERE oid = child
$$;

-- Find the rows that have the keys of removed ones. A row that the mistake has added is left to be
-- deleted, unless later work refers to it.
CREATE FUNCTION pg_temp.undo_find_intruders(t pg_temp.undo_tables) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    cols name[] := pg_temp.undo_columns(t, true); k pg_temp.undo_key;
BEGIN
    EXECUTE format('CREATE TEMP TABLE undo_intruders (old_key int8, added_id int8, present %s);
                    GRANT SELECT, INSERT, DELETE ON pg_temp.undo_intruders TO PUBLIC', t.rel);
    PERFORM pg_temp.undo_as_owner(t.rel, t.n, format(
        'WITH removed AS MATERIALIZED (SELECT before::pg_temp.undo_row_%1$s r
                                       FROM pg_temp.undo_text_%1$s WHERE after IS NULL),
         added AS MATERIALIZED (SELECT id, after::pg_temp.undo_row_%1$s r
                                FROM pg_temp.undo_text_%1$s WHERE before IS NULL)
         INSERT INTO pg_temp.undo_intruders SELECT t.%3$I, added.id, ROW(t.*)::%2$s
         FROM removed JOIN ONLY %2$s t ON t.%3$I = (removed.r).%3$I
         LEFT JOIN added ON t.%3$I = (added.r).%3$I
         WHERE added.id IS NOT NULL OR %4$s <> %5$s',
        t.n, t.rel, t.key[1], pg_temp.undo_image('t.', cols),
        pg_temp.undo_image('(removed.r).', cols)));
    WITH later AS (DELETE FROM pg_temp.undo_intruders WHERE added_id IS NULL RETURNING old_key)
    INSERT INTO pg_temp.undo_new_keys SELECT t.n, old_key FROM later;
    FOR k IN SELECT x.* FROM pg_temp.undo_keys(t.rel) x, pg_temp.undo_options
        WHERE x.is_referred AND NOT portable AND EXISTS (TABLE pg_temp.undo_intruders)
    LOOP
        PERFORM pg_temp.undo_as_owner(pg_temp.undo_acting_table(k.child, t.rel), t.n, format(
            'WITH needed AS (DELETE FROM pg_temp.undo_intruders d WHERE %s RETURNING *)
             INSERT INTO pg_temp.undo_new_keys SELECT %s, old_key, added_id FROM needed',
            pg_temp.undo_has_child(k, pg_temp.undo_is_later()), t.n));
    END LOOP;
    DROP TABLE pg_temp.undo_intruders;
END $$;

-- For the table, and each that refers to it directly or by way of others: the UPDATE that gives it
-- the new keys. References that are as old as the mistake don't follow a row that it has added.
CREATE FUNCTION pg_temp.undo_key_updates(t pg_temp.undo_tables)
RETURNS TABLE (rel regclass, statement text) LANGUAGE sql AS $$
    WITH RECURSIVE holders(rel, number, follows) AS (
        SELECT attrelid, attnum, 'true' FROM pg_attribute
        WHERE attrelid = t.rel AND attname = t.key[1]
        UNION
        SELECT conrelid, conkey[array_position(confkey, number)], pg_temp.undo_is_later()
        FROM holders JOIN pg_temp.undo_foreign_keys ON confrelid = rel AND number = ANY (confkey)),
    lookups AS (
        SELECT rel::regclass, attname, format('SELECT new_key FROM pg_temp.undo_new_keys k
            WHERE NOT k.is_done AND k.old_key = c.%I AND (k.added_id IS NULL OR %s)',
            attname, follows) lookup
        FROM holders JOIN pg_attribute ON (attrelid, attnum) = (rel, number)
        JOIN pg_class c ON c.oid = rel AND relkind = 'r'),
    clauses AS (
        SELECT rel, string_agg(format('%1$I = coalesce((%2$s), %1$I)', attname, lookup), ', ') list,
            string_agg(format('EXISTS (%s)', lookup), ' OR ') wanted
        FROM lookups GROUP BY rel)
    SELECT rel, format('UPDATE ONLY %s c SET %s WHERE %s', rel, list, wanted) FROM clauses
$$;
CREATE INDEX ON undo_new_keys (old_key);

-- Each table is updated as its owner. But if foreign keys are on, they hold only if all updates are
-- one statement, which the parent's owner must be allowed to run.
CREATE FUNCTION pg_temp.undo_move_keys(t pg_temp.undo_tables) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    updates text; back text;
BEGIN
    SELECT string_agg(format('u%s AS (%s)', rel::oid, statement), ', '),
        string_agg(pg_temp.undo_silence(rel), '')
    INTO updates, back FROM pg_temp.undo_key_updates(t);
    IF (SELECT attidentity = 'a' FROM pg_attribute
        WHERE attrelid = t.rel AND attname = t.key[1]) THEN
        EXECUTE format('ALTER TABLE %s ALTER %I SET GENERATED BY DEFAULT', t.rel, t.key[1]);
        back := back || format('ALTER TABLE %s ALTER %I SET GENERATED ALWAYS', t.rel, t.key[1]);
    END IF;
    IF pg_temp.undo_may('replica') THEN
        PERFORM pg_temp.undo_as_owner(pg_temp.undo_acting_table(rel, t.rel), t.n, statement)
        FROM pg_temp.undo_key_updates(t);
    ELSE
        PERFORM pg_temp.undo_require('replica',
            format('renumber has to update %s, which has another owner than %s', rel, t.rel))
        FROM pg_temp.undo_key_updates(t), pg_class parent
        WHERE parent.oid = t.rel AND NOT has_any_column_privilege(relowner, rel, 'UPDATE');
        PERFORM pg_temp.undo_as_owner(t.rel, t.n, format('WITH %s SELECT', updates));
    END IF;
    EXECUTE back;
END $$;

-- Give a table's intruders new keys, in the order of their old ones. Returns whether it had any.
CREATE FUNCTION pg_temp.undo_renumber_table(t pg_temp.undo_tables, seq regclass) RETURNS bool
LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('LOCK TABLE ONLY %s IN EXCLUSIVE MODE', t.rel);
    PERFORM pg_temp.undo_unpack(t);
    PERFORM pg_temp.undo_find_intruders(t);
    IF NOT EXISTS (SELECT FROM pg_temp.undo_new_keys WHERE is_done IS NULL) THEN
        RETURN false;
    ELSIF t.shared THEN -- a key may then mean either row, depending on the mistake
        RAISE 'other work has written % between the transactions, so renumber needs --one-by-one',
            t.rel;
    END IF;
    PERFORM pg_temp.undo_pass(t, t.key[1], seq, earlier => true);
    PERFORM pg_temp.undo_pass(t, t.key[1], seq, earlier => false);
    WITH intruders AS (DELETE FROM pg_temp.undo_new_keys WHERE is_done IS NULL RETURNING *)
    INSERT INTO pg_temp.undo_new_keys
    SELECT n, old_key, added_id, nextval(seq), false FROM intruders ORDER BY old_key;
    PERFORM pg_temp.undo_move_keys(t);
    EXECUTE format('DELETE FROM pg_temp.undo_text_%s
        WHERE id IN (SELECT added_id FROM pg_temp.undo_new_keys WHERE NOT is_done)', t.n);
    UPDATE pg_temp.undo_new_keys SET is_done = true WHERE NOT is_done;
    RETURN true;
END $$;

-- A row may differ from the removed one only once its parent has a new key, hence the loop.
CREATE PROCEDURE pg_temp.undo_renumber() LANGUAGE plpgsql AS $$
BEGIN
    LOOP
        EXIT WHEN (SELECT bool_or(pg_temp.undo_renumber_table(t, seq))
                   FROM pg_temp.undo_tables t, pg_temp.undo_key_sequence(t) seq
                   WHERE t.removed > 0 AND seq IS NOT NULL) IS NOT TRUE;
    END LOOP;
    INSERT INTO pg_temp.undo_notes
    SELECT format('newer rows of %s get new keys, from %s on: %s', rel, min(new_key), count(*))
    FROM pg_temp.undo_new_keys JOIN pg_temp.undo_tables USING (n) GROUP BY rel;
    INSERT INTO pg_temp.undo_aside
    SELECT rel, 'renumbered', jsonb_build_object('old', old_key, 'new', new_key)
    FROM pg_temp.undo_new_keys JOIN pg_temp.undo_tables USING (n);
END $$;
