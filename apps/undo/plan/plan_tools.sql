-- The plan of an undo, in temporary tables and functions. Its input is these calls:
--     undo_begin              the mistakes and the options
--     undo_add_invariants     what was always true
--     undo_model              what the schema doesn't declare
--     undo_table, undo_rows   each changed row, before the mistakes and after them
-- and what later work did, in undo_writers, undo_proofs and undo_key_events. Then undo_run() locks
-- today's rows, and writes those that have no conflict. undo_conclude() fails if any has one.
-- Its output is undo_result, undo_list_conflicts(), undo_open_doubts, undo_remedies(),
-- undo_choices(), undo_columns_result and undo_notes.
CREATE TEMP TABLE undo_tables (
    n int PRIMARY KEY,       -- its changes arrive in undo_batches_N and undo_chunks_N, and go
                             -- by undo_text_N to undo_work_N
    rel regclass, family regclass, -- the table, and the root of its partitions
    moved bool,              -- a row that was removed and one that was added may be the same
    pages int8[],            -- where the transaction has left its rows: {{first,last},...}
    known name[],            -- today's names of the columns that it had then
    fields name[],           -- the same in their order then, with NULL for those that are gone
    plain name[],            -- those for which a cast from text is the type's input function
    changed name[] DEFAULT '{}', -- the columns that its updates have changed
    key name[],              -- the columns of its primary key
    counters name[],         -- those that --counter names
    key_match text,          -- compares the keys of t and s.known_row; NULL if there is no key
    doubtful name[],         -- columns that were added since, whose value in old rows isn't known
    shared bool,             -- other work has written it between the mistakes
    disputed bool DEFAULT false, -- some rows are contested
    loses_rows bool,         -- `keep` leaves old rows away, which later work deleted or replaced
    unpacked bool DEFAULT false, -- undo_text_N is filled
    direct bool DEFAULT false, -- all rows are inserted straight from undo_batches_N
    changes int8 DEFAULT 0, removed int8 DEFAULT 0, added int8 DEFAULT 0,
    splits int8 DEFAULT 0,   -- so many removed rows have an added one with their key
    untraced int8 DEFAULT 0, -- see undo_untraced_deletes()
    quick int8 DEFAULT 0,    -- so many rows were updated without a plan; see undo_done_N
    inserted int8, updated int8, deleted int8);
CREATE TEMP TABLE undo_options (
    overwrite bool, merge bool, skip bool, keep bool, renumber bool, side_table text,
    counters text[], absolute text[], unrelated text[], fills text[],
    given_references text[], given_identifiers text[], ignored text[], checks text[],
    is_partial bool,         -- --table or --where takes back only a part
    is_checked bool,         -- the user has checks, so a rehearsal must write all rows
    is_resumed bool,         -- an earlier run has committed batches
    is_last bool,            -- no batch follows
    xid xid,                 -- the first mistake
    now_xid int8,            -- the first transaction that began after this SQL was made
    run text, done int8,     -- a hash of what is taken back, and its rows in earlier batches
    stage text,              -- printed, rehearsal or live
    has_ddl bool,
    portable bool,           -- it has to act alike on a logical follower and on its source
    back text);              -- see undo_silence()
CREATE FUNCTION pg_temp.undo_chosen() RETURNS pg_temp.undo_options LANGUAGE sql AS
    'TABLE pg_temp.undo_options';
CREATE TEMP TABLE undo_totals (n int, inserted int8, updated int8, deleted int8, skipped int8);
-- Later versions of rows, from the WAL: where each is, its xmin, that of the version from which it
-- stems (0: the row is new), and a mask of the columns that were changed since; see undo_bit().
CREATE TEMP TABLE undo_proofs (file oid, place tid, writer int8, origin int8, changed int8);
CREATE INDEX ON undo_proofs (place, writer);
CREATE TEMP TABLE undo_reshaped (rel oid); -- there, only rows that have a proof hold later work
CREATE TEMP TABLE undo_writers (xid int8 PRIMARY KEY); -- rows with these xmins hold no later work
CREATE TEMP TABLE undo_mistakes (xid int8);
CREATE TEMP TABLE undo_overlapping (xid int8); -- began before the first mistake, and ended after it
CREATE TEMP TABLE undo_followed (rel oid, file oid); -- the tables for which there are proofs
-- The changes that can't be taken back. Advice goes by these kinds, and never by the reason's words:
--     write        later work has written or deleted the row
--     twin         it may be another version of a row that has a conflict
--     column       its value in a newer column isn't known
--     key          another row has its key
--     constraint   Postgres has rejected it
--     reference    it would lack its parent, or leave a child behind
--     model        it would break a fact of the model
--     intruder     another row has taken its parent's key
--     between      the same, between two mistakes
--     unfollowed   it can't be known yet whether that has happened
CREATE TEMP TABLE undo_conflicts (n int, id int8, kind text NOT NULL, reason text NOT NULL,
    violated name);          -- the constraint that rejects the row, or a learned identifier
CREATE TEMP TABLE undo_faults (LIKE undo_conflicts); -- of one attempt
CREATE TEMP TABLE undo_written (); -- a row from each subtransaction that has written
CREATE TEMP TABLE undo_committed (xid int8); -- those of earlier batches
CREATE TEMP TABLE undo_job (statement text);
CREATE TEMP TABLE undo_job_done ();
INSERT INTO undo_job VALUES (NULL);
GRANT SELECT ON undo_job, undo_writers, undo_proofs, undo_mistakes, undo_written, undo_committed,
    undo_overlapping TO PUBLIC;
GRANT INSERT ON undo_faults, undo_written, undo_job_done TO PUBLIC;

-- Constraints, defaults and indexes call functions of a table's owner, which must not get our
-- rights. A function can take SET ROLE back, or leave a deferred trigger behind. It can do neither
-- while ANALYZE computes an index expression, so such an expression runs our statements.
CREATE FUNCTION pg_temp.undo_do_job() RETURNS int LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE coalesce((SELECT statement FROM pg_temp.undo_job), '');
    INSERT INTO pg_temp.undo_job_done DEFAULT VALUES;
    RETURN 0;
END $$;
CREATE FUNCTION pg_temp.undo_gate(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
    'BEGIN RETURN pg_temp.undo_do_job(); END';
-- Postgres doesn't promise that, so each gate is tried first. What forbids a temporary table there
-- also forbids the others.
CREATE FUNCTION pg_temp.undo_check_gate(owner name) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    is_restricted bool := false;
BEGIN
    BEGIN
        CREATE TEMP TABLE undo_forbidden ();
    EXCEPTION WHEN insufficient_privilege THEN
        is_restricted := true;
    END;
    IF current_user <> owner OR NOT is_restricted THEN
        RAISE 'this release of Postgres doesn''t keep the functions of % from getting our rights; '
            'pagefs pg recover brings the earlier rows back beside the others', owner;
    END IF;
END $$;
GRANT EXECUTE ON FUNCTION pg_temp.undo_do_job, pg_temp.undo_gate, pg_temp.undo_check_gate TO PUBLIC;

-- Run a statement as the owner of rel, who may read the changes of table n for that.
CREATE FUNCTION pg_temp.undo_as_owner(rel regclass, n int, job text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    owner regrole; forced bool; gate text;
BEGIN
    SELECT relowner, relforcerowsecurity AND NOT (rolsuper OR rolbypassrls) INTO owner, forced
    FROM pg_class JOIN pg_roles r ON r.oid = relowner WHERE pg_class.oid = rel;
    gate := 'pg_temp.undo_gate_' || owner::oid;
    IF to_regclass(gate) IS NULL THEN
        EXECUTE format('CREATE TABLE %1$s (x int); CREATE INDEX ON %1$s (pg_temp.undo_gate(x));
                        INSERT INTO %1$s VALUES (0); ALTER TABLE %1$s OWNER TO %2$s', gate, owner);
        job := format('SELECT pg_temp.undo_check_gate(%L); %s', pg_get_userbyid(owner), job);
    END IF;
    IF NOT has_table_privilege(owner, 'pg_temp.undo_batches_' || n, 'SELECT') THEN
        EXECUTE format('GRANT SELECT ON pg_temp.undo_batches_%1$s, pg_temp.undo_work_%1$s TO %2$s',
                       n, owner);
    END IF;
    IF forced THEN EXECUTE format('ALTER TABLE %s NO FORCE ROW LEVEL SECURITY', rel); END IF;
    DELETE FROM pg_temp.undo_job_done;
    UPDATE pg_temp.undo_job SET statement = job;
    EXECUTE 'ANALYZE ' || gate;
    UPDATE pg_temp.undo_job SET statement = NULL;
    IF (SELECT count(*) FROM pg_temp.undo_job_done) <> 1 THEN
        RAISE 'a statement couldn''t be run as the owner of %', rel;
    END IF;
    IF forced THEN EXECUTE format('ALTER TABLE %s FORCE ROW LEVEL SECURITY', rel); END IF;
END $$;

-- The numbers in [[first, last], ...].
CREATE FUNCTION pg_temp.undo_xids(runs jsonb) RETURNS SETOF int8 LANGUAGE sql AS
    $$ SELECT generate_series((r->>0)::int8, (r->>1)::int8) FROM jsonb_array_elements(runs) r $$;

-- NULL, except on the source of a logical follower, whose OIDs and XIDs aren't those of this script.
-- There, the rehearsal has checked the history of all rows that are older than this.
CREATE FUNCTION pg_temp.undo_horizon() RETURNS xid STABLE LANGUAGE sql AS
    $$ SELECT nullif(current_setting('pagefs.horizon', true), '')::xid $$;

-- Earlier runs for these transactions and tables.
CREATE TEMP TABLE undo_earlier (xid int8, rel oid, mark text, same_rows bool);
CREATE FUNCTION pg_temp.undo_refuse_repeat(e pg_temp.undo_earlier, place text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    RAISE 'transaction % was already taken back in %; --table chooses others. '
        'To repeat it there, which duplicates rows without a key, first run: '
        'SELECT pg_replication_origin_drop(%)', e.xid, place, quote_literal(e.mark);
END $$;

-- Check that this is the right database, and record that the transactions are taken back in these
-- tables; 0 stands for the schema. options: fields of undo_options; those that the user has `typed`,
-- in hexadecimal; and the files that are `followed`, whose later writes were read from the WAL.
CREATE PROCEDURE pg_temp.undo_begin(system int8, db oid, tables oid[], xids jsonb, options jsonb)
LANGUAGE plpgsql AS $$
DECLARE
    suffix text := '_' || pg_temp.undo_hash(options->'typed'->>'where');
    words jsonb := (SELECT jsonb_object_agg(key, pg_temp.undo_words(value))
                    FROM jsonb_each_text((options->'typed') - 'tables' - 'where'));
    o pg_temp.undo_options := jsonb_populate_record(NULL::pg_temp.undo_options, options || words);
    is_logical bool := pg_temp.undo_horizon() IS NOT NULL; prefix text := 'pagefs_undo_';
BEGIN
    IF is_logical THEN
        prefix := format('pagefs_undo_of_%s_', system);
    ELSIF system <> (pg_control_system()).system_identifier OR
       EXISTS (SELECT FROM pg_temp.undo_xids(xids) x WHERE txid_status(x) <> 'committed') OR
       db <> (SELECT oid FROM pg_database WHERE datname = current_database()) THEN
        RAISE 'transaction % didn''t run in this database', xids->0->0;
    END IF;
    o.stage := 'printed';
    o.is_resumed := o.done > 0;
    o.side_table := words->'side_table'->>0;
    o.skip := o.skip AND NOT is_logical;
    o.xid := ((xids->0->>0)::int8 % 4294967296)::text::xid;
    INSERT INTO pg_temp.undo_options SELECT o.*;
    INSERT INTO pg_temp.undo_followed SELECT oid, relfilenode FROM pg_class
    WHERE options->'followed' @> to_jsonb(relfilenode::int8);
    INSERT INTO pg_temp.undo_mistakes
    SELECT x % 4294967296 FROM pg_temp.undo_xids(xids) x WHERE NOT is_logical;
    IF o.done <> coalesce((SELECT pg_temp.undo_numbers('at_' || o.run)), 0) THEN
        RAISE 'batches were committed since this SQL was made; run pagefs undo again';
    END IF;
    IF o.done > 0 OR (options->'only_model')::bool THEN RETURN; END IF;
    INSERT INTO pg_temp.undo_earlier SELECT xid, rel, mark, (part = suffix) IS NOT FALSE
    FROM pg_temp.undo_marks(prefix)
    WHERE rel = ANY (tables) AND xid IN (SELECT pg_temp.undo_xids(xids));
    PERFORM pg_temp.undo_refuse_repeat(e, CASE WHEN is_logical THEN 'one of these tables'
        WHEN rel = 0 THEN 'the schema' ELSE 'table ' || rel::regclass END)
    FROM pg_temp.undo_earlier e WHERE same_rows;
    IF NOT pg_temp.undo_may('marks') THEN RETURN; END IF; -- see undo_check_twins()
    PERFORM pg_replication_origin_create(concat(prefix, list, '_', t, suffix))
    FROM unnest(tables) t, (
        SELECT string_agg((CASE WHEN i % 64 = 0 THEN x ELSE step END)::text, '+' ORDER BY x) list
        FROM (SELECT x, x - lag(x) OVER w step, row_number() OVER w - 1 i
              FROM pg_temp.undo_xids(xids) x WINDOW w AS (ORDER BY x)) s GROUP BY i / 64) l;
END $$;

-- If two runs continue at the same place, only one can drop its mark.
CREATE PROCEDURE pg_temp.undo_note_progress(finished bool) LANGUAGE plpgsql AS $$
BEGIN
    SET LOCAL lock_timeout = 0;
    IF finished AND (SELECT done = 0 FROM pg_temp.undo_options) THEN RETURN; END IF;
    PERFORM pg_temp.undo_require('marks', '--batch has to record its progress');
    PERFORM pg_replication_origin_drop(format('pagefs_undo_at_%s_%s', run, done))
    FROM pg_temp.undo_options WHERE done > 0;
    UPDATE pg_temp.undo_options
    SET done = done + (SELECT sum(changes - splits) FROM pg_temp.undo_tables);
    PERFORM pg_replication_origin_create(format('pagefs_undo_at_%s_%s', run, done))
    FROM pg_temp.undo_options WHERE NOT finished;
END $$;

CREATE PROCEDURE pg_temp.undo_next_batch() LANGUAGE plpgsql AS $$
DECLARE
    t pg_temp.undo_tables;
BEGIN
    DELETE FROM pg_temp.undo_conflicts;
    INSERT INTO pg_temp.undo_committed SELECT xmin::text::int8 FROM pg_temp.undo_written;
    DELETE FROM pg_temp.undo_written;
    DELETE FROM pg_temp.undo_clashes;
    FOR t IN UPDATE pg_temp.undo_tables SET changes = 0, removed = 0, added = 0, quick = 0,
        splits = 0, changed = '{}', direct = false, disputed = false, unpacked = false
        WHERE changes > 0 RETURNING *
    LOOP
        EXECUTE format('LOCK TABLE ONLY %2$s IN ROW EXCLUSIVE MODE; TRUNCATE pg_temp.undo_done_%1$s,
            pg_temp.undo_batches_%1$s, pg_temp.undo_chunks_%1$s, pg_temp.undo_text_%1$s,
            pg_temp.undo_work_%1$s', t.n, t.rel);
    END LOOP;
END $$;

CREATE PROCEDURE pg_temp.undo_add_writers(runs jsonb) LANGUAGE sql AS $$
    INSERT INTO pg_temp.undo_writers SELECT x % 4294967296 FROM pg_temp.undo_xids(runs) x
    ON CONFLICT DO NOTHING
$$;

CREATE PROCEDURE pg_temp.undo_add_overlapping(runs jsonb) LANGUAGE sql AS $$
    INSERT INTO pg_temp.undo_overlapping SELECT x % 4294967296 FROM pg_temp.undo_xids(runs) x
    WHERE pg_temp.undo_horizon() IS NULL
$$;

-- A column's bit in a mask. Columns that share one only cause needless conflicts.
CREATE FUNCTION pg_temp.undo_bit(number int) RETURNS int8 LANGUAGE sql AS
    'SELECT 1::int8 << (number - 1) % 63';
CREATE FUNCTION pg_temp.undo_mask(rel oid, columns name[]) RETURNS int8 LANGUAGE sql AS $$
    SELECT coalesce(bit_or(pg_temp.undo_bit(attnum)), 0) FROM pg_attribute
    WHERE attrelid = rel AND attname = ANY (columns)
$$;

-- The definition of a dropped table refers to others by the names that they had.
CREATE PROCEDURE pg_temp.undo_expect(rel oid, name text) LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (SELECT FROM pg_class WHERE oid = rel) AND to_regclass(name) IS DISTINCT FROM rel THEN
        RAISE 'what was dropped refers to %, which is now called %; rename it back first', name,
            rel::regclass;
    END IF;
END $$;
CREATE PROCEDURE pg_temp.undo_define(statements text) LANGUAGE plpgsql AS
    'BEGIN EXECUTE statements; END';

-- ALTER DEFAULT PRIVILEGES may have granted more on a table than it had when it was dropped.
CREATE PROCEDURE pg_temp.undo_limit_grants(rel regclass, had aclitem[]) LANGUAGE plpgsql AS $$
DECLARE
    g record;
BEGIN
    FOR g IN SELECT grantee, privilege_type FROM pg_class, aclexplode(relacl)
             WHERE oid = rel AND grantee <> relowner
             EXCEPT SELECT grantee, privilege_type FROM aclexplode(had)
    LOOP
        EXECUTE format('REVOKE %s ON %s FROM %s', g.privilege_type, rel,
                       coalesce(nullif(g.grantee, 0)::regrole::text, 'PUBLIC'));
    END LOOP;
END $$;

-- "a = b" by exactly this operator, in the collation of a column.
CREATE FUNCTION pg_temp.undo_equal(a text, op oid, b text, coll oid) RETURNS text LANGUAGE sql AS $$
    SELECT format('%s%s OPERATOR(%s.%s) %s%s%s', a,
        (SELECT '::' || format_type(oid, -1) FROM pg_type WHERE oid = oprleft AND typtype <> 'p'),
        oprnamespace::regnamespace, oprname, b,
        (SELECT '::' || format_type(oid, -1) FROM pg_type WHERE oid = oprright AND typtype <> 'p'),
        ' COLLATE ' || nullif(coll, 0)::regcollation)
    FROM pg_operator WHERE oid = op
$$;
-- These columns of a row, as a list; and as a text that is equal only for the same values.
CREATE FUNCTION pg_temp.undo_list(prefix text, columns name[]) RETURNS text LANGUAGE sql AS
    $$ SELECT coalesce(string_agg(prefix || quote_ident(c), ', '), '') FROM unnest(columns) c $$;
CREATE FUNCTION pg_temp.undo_image(prefix text, columns name[]) RETURNS text LANGUAGE sql AS
    $$ SELECT format('concat(ROW(%s)) COLLATE "C"', pg_temp.undo_list(prefix, columns)) $$;
CREATE FUNCTION pg_temp.undo_except(columns name[], others name[]) RETURNS name[] LANGUAGE sql AS
    'SELECT ARRAY(SELECT c FROM unnest(columns) c WHERE c <> ALL (others))';
-- A column as text, and several as a JSON object of texts. A cast could run a user's function.
CREATE FUNCTION pg_temp.undo_as_text(prefix text, col name) RETURNS text LANGUAGE sql AS $$
    SELECT format('CASE WHEN num_nulls(%1$s%2$I) = 0 THEN concat(%1$s%2$I) END COLLATE "C"', $1, $2)
$$;
CREATE FUNCTION pg_temp.undo_as_json(prefix text, columns name[]) RETURNS text LANGUAGE sql AS $$
    SELECT format('jsonb_object(%L, ARRAY[%s]::text[])', columns,
                  string_agg(pg_temp.undo_as_text(prefix, c), ', ' ORDER BY i))
    FROM unnest(columns) WITH ORDINALITY u(c, i)
$$;
