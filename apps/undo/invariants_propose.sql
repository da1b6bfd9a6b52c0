-- Proposes invariants that hold in a sample of one state of the database. It reads only the tables
-- that the undo touches, their parents and the tables that join them; large tables are read only
-- through an index. plan_formulas.sql explains the kinds of invariants.

CREATE TEMP TABLE proposals OF pg_temp.undo_invariant;

-- The columns of the touched tables. Domains are left out, since they can run a user's functions.
CREATE TEMP TABLE touched_columns (rel regclass, rel_name name, is_mistaken bool, number int2,
    col name, type regtype, class regtype,
    is_key bool,             -- it is the table's primary key, or failing that, unique by itself
    is_number bool, is_time bool, is_required bool, sounds_like text);

CREATE PROCEDURE pg_temp.invariant_list_columns(mistaken oid[], later oid[]) LANGUAGE sql AS $$
    WITH tables AS (
        SELECT coalesce(pg_partition_root(oid), oid::regclass) t,
            bool_or(oid = ANY (mistaken)) is_mistaken
        FROM pg_class WHERE oid = ANY (mistaken || later) GROUP BY 1),
    keys AS (
        SELECT DISTINCT ON (rel) rel, number FROM pg_temp.model_keys
        WHERE rel IN (SELECT t FROM tables) ORDER BY rel, NOT is_primary, number)
    INSERT INTO pg_temp.touched_columns
    SELECT t, relname, is_mistaken, attnum, attname, atttypid, pg_temp.model_class(atttypid),
        (c.oid, attnum) IN (TABLE keys), atttypid = ANY ('{int2,int4,int8,numeric}'::regtype[]),
        atttypid = ANY ('{timestamp,timestamptz}'::regtype[]), attnotnull,
        pg_temp.undo_sounds_like(attname)
    FROM tables JOIN pg_class c ON c.oid = t JOIN pg_attribute ON attrelid = t
    JOIN pg_type y ON y.oid = atttypid
    WHERE attnum > 0 AND attgenerated = '' AND typtype IN ('b', 'e')
$$;

-- --- which tables belong together ----------------------------------------------------------------

-- The narrow tables, such as issue_labels, that join a table of the mistakes to another touched
-- one. A label may count its closed issues, though closing one doesn't write that table.
CREATE FUNCTION pg_temp.invariant_join_tables(mistaken oid[], later oid[]) RETURNS oid[]
LANGUAGE sql AS $$
    WITH touched AS MATERIALIZED (
        SELECT oid, relnamespace, pg_temp.model_stem(relname) stem FROM pg_class
        WHERE oid = ANY (mistaken || later)),
    links AS MATERIALIZED (
        SELECT attrelid, relnamespace, pg_temp.model_id_of(attname) stem
        FROM pg_class JOIN pg_attribute ON attrelid = oid AND attname ~ '(_id|Id)$'
        WHERE relkind = 'r' AND relnatts <= 5 AND
            relnamespace IN (SELECT relnamespace FROM touched))
    SELECT ARRAY(SELECT attrelid FROM links JOIN touched USING (relnamespace, stem)
                 GROUP BY 1 HAVING count(*) = 2 AND bool_or(oid = ANY (mistaken)))
$$;

-- Whether a column's name has a word of another name: comments_count and issue_comments.
CREATE FUNCTION pg_temp.invariant_mentions(col text, name text) RETURNS bool
IMMUTABLE LANGUAGE sql AS $$
    SELECT bool_or(length(word) > 2 AND strpos(lower(col), word) > 0)
    FROM unnest(string_to_array(pg_temp.model_stem(name), '_')) word
$$;

-- The columns that number the rows of each parent, as in UNIQUE (project, number).
CREATE FUNCTION pg_temp.invariant_numbering(link pg_temp.touched_columns) RETURNS SETOF name
LANGUAGE sql AS $$
    SELECT attname FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
    WHERE indrelid = link.rel AND indisunique AND indnkeyatts = 2 AND link.number = ANY (indkey) AND
        attnum <> link.number AND NOT pg_temp.undo_is_id(attname)
$$;

-- The references that are declared, or that the model has good reasons for.
CREATE FUNCTION pg_temp.invariant_known_links(facts jsonb)
RETURNS TABLE (rel oid, col name, parent oid, key name) LANGUAGE sql AS $$
    SELECT coalesce(pg_partition_root(rel)::oid, rel), columns[1], parent, parent_key
    FROM jsonb_populate_recordset(NULL::pg_temp.model_facts, facts)
    WHERE kind = 'reference' AND (grade = 'strong' OR naming > 0)
    UNION
    SELECT conrelid, c.col, confrelid, p.col FROM pg_constraint
    JOIN pg_temp.touched_columns c ON (c.rel::oid, ARRAY[c.number]) = (conrelid, conkey)
    JOIN pg_temp.touched_columns p ON (p.rel::oid, ARRAY[p.number]) = (confrelid, confkey)
$$;

-- The columns c that may have the keys p. One that isn't known to is tried if the parent seems to
-- count its rows or to number them, since matching numbers then prove the reference, too.
CREATE FUNCTION pg_temp.invariant_links(facts jsonb)
RETURNS TABLE (p pg_temp.touched_columns, c pg_temp.touched_columns, is_known bool)
LANGUAGE sql AS $$
    WITH known AS (SELECT * FROM pg_temp.invariant_known_links(facts)),
    children AS MATERIALIZED (
        SELECT c AS whole, c.*, EXISTS (SELECT FROM pg_temp.invariant_numbering(c)) is_numbered,
            (rel::oid, col) IN (SELECT rel, col FROM known) is_reference,
            pg_temp.model_id_of(col) id_of
        FROM pg_temp.touched_columns c WHERE class IS NOT NULL),
    pairs AS (
        SELECT p, c.*, (c.rel::oid, c.col, p.rel::oid, p.col) IN (TABLE known) is_known
        FROM pg_temp.touched_columns p JOIN children c USING (class)
        WHERE p.is_key AND (p.is_mistaken OR c.is_mistaken) AND (p.rel, p.col) <> (c.rel, c.col))
    SELECT p, whole, is_known FROM pairs c WHERE CASE
        WHEN is_known THEN true
        WHEN is_key THEN false
        WHEN ('polymorphic', (p).rel::text, rel::text, col) IN (
            SELECT kind, parent, child, link FROM pg_temp.proposals) THEN true
        WHEN col = (p).col THEN true
        WHEN id_of IS NULL AND NOT is_reference AND NOT is_numbered THEN false
        ELSE EXISTS (
            SELECT FROM pg_temp.touched_columns n WHERE n.rel = (p).rel AND n.is_number AND CASE
                WHEN n.sounds_like = 'latest' THEN is_numbered
                WHEN n.sounds_like IN ('count', 'plural', 'sum') THEN
                    pg_temp.invariant_mentions(n.col, c.rel_name) OR
                    starts_with((p).rel_name, id_of) END) END
$$;

CREATE FUNCTION pg_temp.invariant_is_large(t regclass) RETURNS bool LANGUAGE sql AS $$
    SELECT sum(pg_relation_size(part)) > 16 << 20
    FROM (SELECT t UNION SELECT relid FROM pg_partition_tree(t)) p(part)
$$;

CREATE FUNCTION pg_temp.invariant_can_search(c pg_temp.touched_columns) RETURNS bool
LANGUAGE sql AS $$
    SELECT NOT pg_temp.invariant_is_large(c.rel) OR EXISTS (
        SELECT FROM pg_index WHERE (indrelid, indkey[0]) = (c.rel, c.number) AND indpred IS NULL)
$$;

-- --- counts, sums and maximums -------------------------------------------------------------------

-- Of the newest parents. Times count as their seconds.
CREATE TEMP TABLE stored_numbers (rel regclass, key text COLLATE "C", col name, value numeric);
-- Their children, in groups that fulfil the same conditions.
CREATE TEMP TABLE child_groups (key text COLLATE "C", conditions text[] COLLATE "C", kind text,
                                source name, value numeric);

CREATE FUNCTION pg_temp.invariant_as_number(n pg_temp.touched_columns, expression text)
RETURNS text LANGUAGE sql AS $$
    SELECT format(CASE WHEN n.is_time THEN 'extract(epoch FROM %s)' ELSE '%s' END, expression) ||
        '::numeric'
$$;

CREATE PROCEDURE pg_temp.invariant_read_parents(p pg_temp.touched_columns) LANGUAGE plpgsql AS $$
DECLARE
    fields text;
BEGIN
    IF p.rel IN (SELECT rel FROM pg_temp.stored_numbers) THEN RETURN; END IF;
    SELECT string_agg(format(', (%L, %s)', col,
                             pg_temp.invariant_as_number(n, format('p.%I', col))), '')
    INTO fields FROM pg_temp.touched_columns n
    WHERE rel = p.rel AND NOT is_key AND (is_time AND sounds_like = 'latest' OR
        is_number AND (sounds_like IN ('id', 'setting')) IS NOT TRUE);
    EXECUTE format('INSERT INTO pg_temp.stored_numbers SELECT $1, concat(p.%1$I), v.*
        FROM (SELECT * FROM %2$s WHERE %1$I IS NOT NULL ORDER BY %1$I DESC LIMIT 100) p,
            LATERAL (VALUES (NULL, 0::numeric) %3$s) v', p.col, p.rel, fields) USING p.rel;
END $$;

-- What a condition about a table's row c may read: its columns, and in a narrow table also those of
-- the rows that it joins.
CREATE FUNCTION pg_temp.invariant_fields(t regclass)
RETURNS TABLE (field text, n pg_temp.touched_columns) LANGUAGE sql AS $$
    SELECT format('c.%I', col), n FROM pg_temp.touched_columns n WHERE rel = t
    UNION ALL
    SELECT format('(SELECT j.%I FROM %s j WHERE j.%I = c.%I)', n.col, k.rel, k.col, link.col), n
    FROM pg_temp.touched_columns link JOIN pg_temp.touched_columns k USING (class)
    JOIN pg_temp.touched_columns n ON n.rel = k.rel
    WHERE link.rel = t AND k.is_key AND k.is_mistaken AND n.sounds_like IS DISTINCT FROM 'id' AND
        pg_temp.model_id_of(link.col) = pg_temp.model_stem(k.rel_name) AND
        (SELECT count(*) <= 5 AND count(*) FILTER (WHERE sounds_like = 'id') >= 2
         FROM pg_temp.touched_columns WHERE rel = t)
$$;

-- For each column that divides a table's rows into a few classes: an expression that gives a row's
-- class as a condition, such as "c.deleted_at IS NULL" or "concat(c.state) = 'open'".
CREATE TEMP TABLE classifiers (rel regclass, expression text);
CREATE PROCEDURE pg_temp.invariant_classify(t regclass) LANGUAGE plpgsql AS $$
DECLARE
    fields text;
BEGIN
    IF t IN (SELECT rel FROM pg_temp.classifiers) THEN RETURN; END IF;
    SELECT string_agg(format('(%s, %L, %2$s COLLATE "C")', rank, expression), ', ') INTO fields
    FROM (SELECT field, (n).* FROM pg_temp.invariant_fields(t)) f JOIN pg_type y ON y.oid = type,
        LATERAL (VALUES
            (1, typcategory IN ('B', 'E') OR class IS NOT NULL AND
                (sounds_like IN ('setting', 'flag') OR col ~ '(status|state|type)_id$' OR
                 col ~* '(type|class|model|table)$'),
             format('%L || quote_literal(concat(%s))', 'concat(' || field || ') = ', field)),
            (2, is_number AND col ~* 'delet|remov|archiv|clos|parent|root',
             format('%L || CASE %s WHEN 0 THEN ''= 0'' ELSE ''<> 0'' END', field || ' ', field)),
            (3 - is_time::int, NOT is_required AND (typcategory = 'D' OR sounds_like = 'id'),
             format('%L || CASE WHEN %s IS NULL THEN ''NULL'' ELSE ''NOT NULL'' END',
                    field || ' IS ', field))) k(rank, fits, expression)
    WHERE fits;
    INSERT INTO pg_temp.classifiers VALUES (t, 'NULL');
    IF fields IS NULL THEN RETURN; END IF;
    EXECUTE format('INSERT INTO pg_temp.classifiers SELECT $1, v.expression
        FROM (SELECT * FROM %s LIMIT 2000) c, LATERAL (VALUES %s) v(rank, expression, class)
        GROUP BY v.rank, v.expression HAVING count(DISTINCT v.class) BETWEEN 2 AND 40
        ORDER BY v.rank, 2 LIMIT 10', t, fields) USING t;
END $$;

CREATE PROCEDURE pg_temp.invariant_read_children(link pg_temp.touched_columns, keys text[],
                                                 wants_max bool) LANGUAGE plpgsql AS $$
DECLARE
    kinds text[]; sources name[]; measures text; classes text;
BEGIN
    CALL pg_temp.invariant_classify(link.rel);
    SELECT string_agg(expression, ', ') INTO classes FROM pg_temp.classifiers WHERE rel = link.rel;
    SELECT 'count'::text || array_agg(kind), NULL::name || array_agg(col),
        string_agg(', ' || pg_temp.invariant_as_number(n, format('%s(c.%I)', kind, col)), '')
    INTO kinds, sources, measures FROM pg_temp.touched_columns n, unnest('{sum,max}'::text[]) kind
    WHERE rel = link.rel AND col <> link.col AND sounds_like IS DISTINCT FROM 'id' AND
        CASE kind WHEN 'sum' THEN is_number AND NOT is_key AND
                      (sounds_like IN ('latest', 'flag')) IS NOT TRUE
                  ELSE wants_max AND (is_number OR is_time) END;
    DELETE FROM pg_temp.child_groups;
    EXECUTE format('INSERT INTO pg_temp.child_groups SELECT key, conditions, m.*
        FROM (SELECT concat(c.%I), ARRAY[%s]::text[], ARRAY[count(*)::numeric %s]
              FROM (SELECT * FROM %s c WHERE %s LIMIT 100000) c GROUP BY 1, 2
        ) g(key, conditions, measures), unnest($2, $3, measures) m', link.col, classes, measures,
        link.rel, pg_temp.undo_is_among('c', link.rel::text, link.col)) USING keys, kinds, sources;
END $$;

-- The formulas that give a stored number for each parent. A count may have two conditions, and the
-- others one. Zeros are left out on both sides. Without conditions, a few may have drifted.
CREATE FUNCTION pg_temp.invariant_matches(parent regclass)
RETURNS TABLE (col name, kind text, source name, conditions text[], variety int8)
LANGUAGE sql SET enable_nestloop = off AS $$
    WITH totals AS (
        SELECT key, kind, source, array_remove(ARRAY[a, b], NULL) conditions,
            CASE kind WHEN 'max' THEN max(value) ELSE sum(value) END AS value
        FROM pg_temp.child_groups g, unnest(g.conditions) a,
            unnest(CASE kind WHEN 'count' THEN g.conditions ELSE '{NULL}' END) b
        WHERE b IS NULL OR a < b GROUP BY 1, 2, 3, 4),
    computed AS (
        SELECT *, count(*) OVER (PARTITION BY kind, source, conditions) size
        FROM totals WHERE value <> 0),
    stored AS (
        SELECT *, count(*) OVER (PARTITION BY col) size FROM pg_temp.stored_numbers
        WHERE rel = parent AND value <> 0)
    SELECT col, kind, source, conditions, count(DISTINCT value)
    FROM computed c JOIN stored s USING (key, value)
    WHERE c.size = s.size OR conditions = '{}'
    GROUP BY col, kind, source, conditions, c.size, s.size
    HAVING count(*) >= CASE WHEN kind = 'max' OR conditions <> '{}' THEN c.size
                            ELSE greatest(c.size, s.size) * 0.875 END
$$;

-- See undo_invariant.naming. NULL: the name contradicts the formula.
CREATE FUNCTION pg_temp.invariant_naming(col name, kind text, source name,
    link pg_temp.touched_columns) RETURNS int LANGUAGE sql AS $$
    SELECT CASE
        WHEN kind = 'max' THEN CASE
            WHEN sound = 'latest' AND source IN (SELECT pg_temp.invariant_numbering(link)) THEN 2
            WHEN sound = 'latest' AND (names_child OR names_source) THEN 1
            WHEN sound IS NULL AND source IN (SELECT pg_temp.invariant_numbering(link)) THEN 0 END
        WHEN sound = 'latest' THEN NULL
        WHEN sound IS NULL OR sound = 'flag' OR sound = 'rate' AND kind = 'count' THEN 0
        WHEN kind = 'sum' THEN 1 + (names_source OR sound = 'sum' AND names_child)::int
        WHEN names_child THEN 2
        ELSE (sound = 'count')::int END
    FROM pg_temp.undo_sounds_like(col) sound,
        pg_temp.invariant_mentions(col, link.rel_name) names_child,
        pg_temp.invariant_mentions(col, source) names_source
$$;

CREATE FUNCTION pg_temp.invariant_try_link(p pg_temp.touched_columns, c pg_temp.touched_columns,
                                           is_known bool) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    keys text[]; sample text[]; has_siblings bool; wants_max bool;
BEGIN
    IF NOT pg_temp.invariant_can_search(c) THEN RETURN; END IF;
    CALL pg_temp.invariant_read_parents(p);
    keys := ARRAY(SELECT key FROM pg_temp.stored_numbers WHERE rel = p.rel AND col IS NULL);
    IF pg_temp.invariant_is_large(c.rel) OR pg_temp.invariant_is_large(p.rel) THEN
        sample := keys;
    END IF;
    INSERT INTO pg_temp.proposals
    SELECT 'children', p.rel, p.col, NULL, c.rel, c.col, NULL, '{}',
        2 * starts_with(lower(c.rel_name), pg_temp.model_stem(p.rel_name))::int, sample
    WHERE is_known AND cardinality(keys) >= 5 AND sample IS NULL;
    IF NOT EXISTS (SELECT FROM pg_temp.stored_numbers WHERE rel = p.rel AND value <> 0) THEN
        RETURN;
    END IF;
    wants_max := EXISTS (SELECT FROM pg_temp.invariant_numbering(c)) OR
        (p.rel, 'latest') IN (SELECT rel, concat(sounds_like) FROM pg_temp.touched_columns);
    CALL pg_temp.invariant_read_children(c, keys, wants_max);
    -- The sum of a single child is a copy, and it may be the child that copies.
    SELECT sum(value) > count(DISTINCT key) INTO has_siblings
    FROM pg_temp.child_groups WHERE kind = 'count';
    INSERT INTO pg_temp.proposals
    SELECT kind, p.rel, p.col, col, c.rel, c.col, source, conditions, naming, sample FROM (
        SELECT *, row_number() OVER (PARTITION BY col
            ORDER BY naming DESC, cardinality(conditions), conditions) rank
        FROM pg_temp.invariant_matches(p.rel), pg_temp.invariant_naming(col, kind, source, c) naming
        WHERE (naming > 0 OR naming = 0 AND variety >= 3) AND (kind <> 'sum' OR has_siblings)) m
    WHERE rank <= 12;
END $$;

-- A number that is recomputed may itself be added up, so its table then counts as changed, too.
CREATE PROCEDURE pg_temp.invariant_try_links(facts jsonb) LANGUAGE plpgsql AS $$
DECLARE
    tried regclass[] := '{}';
BEGIN
    LOOP
        PERFORM pg_temp.invariant_try_link(p, c, is_known) FROM pg_temp.invariant_links(facts)
        WHERE tried = '{}' OR is_known AND (c).is_mistaken AND NOT tried && ARRAY[(p).rel, (c).rel];
        tried := ARRAY(SELECT DISTINCT rel FROM pg_temp.touched_columns WHERE is_mistaken);
        UPDATE pg_temp.touched_columns SET is_mistaken = true WHERE NOT is_mistaken AND
            rel::text IN (SELECT parent FROM pg_temp.proposals WHERE num_nulls(col, child) = 0);
        EXIT WHEN NOT FOUND;
    END LOOP;
END $$;

-- --- the other kinds -----------------------------------------------------------------------------

-- A number is a time if its name says so, or if the last mistake has left its own time there.
CREATE PROCEDURE pg_temp.invariant_propose_times(mistaken oid[], commit_s int8) LANGUAGE sql AS $$
    SELECT pg_temp.model_take_sample(oid), pg_temp.model_find_unix_times(oid) FROM pg_class
    WHERE oid = ANY (mistaken) AND relkind = 'r' AND relnatts > 0;
    INSERT INTO pg_temp.proposals (kind, parent, col)
    SELECT 'time', coalesce(pg_partition_root(f.rel), f.rel::regclass), col
    FROM pg_temp.model_facts f JOIN pg_temp.model_columns c ON (c.rel, col) = (f.rel, columns[1])
    WHERE kind = 'unix_time' AND
        (grade = 'strong' OR abs(high / pg_temp.model_time_unit(high) - commit_s) < 600)
$$;

-- Only for numbers that are handed out: max_seats rises, too, but because work adds to it.
-- In a table such as invoice_sequences, the column may just be called "value".
CREATE PROCEDURE pg_temp.invariant_propose_rising() LANGUAGE sql AS $$
    INSERT INTO pg_temp.proposals (kind, parent, col)
    SELECT 'rising', rel, col FROM pg_temp.touched_columns
    WHERE is_mistaken AND is_number AND NOT is_key AND (sounds_like = 'latest' AND
        pg_temp.undo_has_word(col, 'seq|sequence|serial|version|revision|number|index|(next|last|'
            'latest|i?id|no|nr|num|key|position)$|(next|last)_val(ue)?') OR
        sounds_like IS NULL AND pg_temp.undo_has_word(rel_name, 'seq|sequences?|series|numbering'))
$$;

-- The type is a class or a table, as in 'Issue', 'App\Models\Issue' or 'issues'.
CREATE FUNCTION pg_temp.invariant_try_polymorphic(link pg_temp.touched_columns, type_col name)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    labels text[];
BEGIN
    EXECUTE format('SELECT array_agg(DISTINCT concat(%I)) FROM %s TABLESAMPLE SYSTEM ($1)',
                   type_col, link.rel)
    INTO labels USING 100.0 / greatest(1, pg_relation_size(link.rel) >> 22);
    INSERT INTO pg_temp.proposals (kind, parent, key, child, link, conditions)
    SELECT 'polymorphic', p.rel, p.col, link.rel, link.col,
        ARRAY[format('concat(c.%I) = %L', type_col, label)]
    FROM pg_temp.touched_columns p, unnest(labels[:200]) label
    WHERE p.is_key AND p.is_mistaken AND pg_temp.model_stem(p.rel_name) IN (
        pg_temp.model_stem(substring(label FROM '\w*$')),
        pg_temp.model_stem(replace(label, '::', '')));
END $$;

-- facts: those of data_model.sql. changes, later: objects whose keys are the OIDs of the tables
-- that the mistakes have written, and other work. Right after the mistakes, only times are new.
CREATE FUNCTION pg_temp.invariant_propose(state text, facts jsonb, changes jsonb, later jsonb,
                                          commit_s int8) RETURNS jsonb
LANGUAGE plpgsql SET jit = off AS $$
DECLARE
    mistaken oid[] := ARRAY(SELECT jsonb_object_keys(changes));
    -- Work during the undo may be the first to write a parent.
    others oid[] := ARRAY(SELECT jsonb_object_keys(later)::oid
        UNION SELECT confrelid FROM pg_constraint WHERE conrelid = ANY (mistaken)
        UNION SELECT parent FROM jsonb_populate_recordset(NULL::pg_temp.model_facts, facts)
            WHERE rel = ANY (mistaken) AND naming > 1);
    updated oid[] := ARRAY(SELECT key FROM jsonb_each(changes)
                           WHERE value->>'updated' <> '0' OR later ? key);
BEGIN
    IF state <> 'now' THEN CALL pg_temp.invariant_propose_times(updated, commit_s); END IF;
    IF state <> 'after' THEN
        CALL pg_temp.invariant_list_columns(
            mistaken || pg_temp.invariant_join_tables(mistaken, others), others);
        CALL pg_temp.invariant_propose_rising();
        PERFORM pg_temp.invariant_try_polymorphic(link, t.col)
        FROM pg_temp.touched_columns link JOIN pg_temp.touched_columns t USING (rel)
        WHERE link.col ~* '.id$' AND t.col ~* '(type|class|model|table)$' AND
            regexp_replace(t.col, '(type|class|model|table)$', '', 'i') = left(link.col, -2);
        CALL pg_temp.invariant_propose_siblings(state, facts, later);
        CALL pg_temp.invariant_try_links(facts);
    END IF;
    RETURN (SELECT coalesce(jsonb_agg(p), '[]') FROM pg_temp.proposals p);
END $$;
