
-- An invariant is something that was true of the rows in each state of history that was read.
-- invariants_propose.sql and invariants_test.sql find them on the sides, and plan_invariants.sql
-- keeps them true. All use this file.
--
--     kind         example
--     count        projects.open_issues is the number of its issues that aren't closed
--     sum          orders.total is the sum of its lines' amounts
--     max          projects.last_number is the highest number of its issues
--     children     each order has lines
--     sibling      a customer has a tax exemption exactly if all her prices are marked as net
--     rising       issues.lock_version never decreases
--     time         issues.updated_unix is a time since 1970
--     polymorphic  notifications.subject_id is an issue's key where subject_type is 'Issue'
--
-- Tables and columns are given by name, which is all that a logical follower shares with its
-- source.

-- In some or all of a parent's rows in the table rel, a column passes a test such as IS NULL.
CREATE TYPE pg_temp.undo_trait AS (rel text, link name, col name, test text, in_all bool);

CREATE TYPE pg_temp.undo_invariant AS (kind text,
    parent text, key name, col name,
    child text, link name,   -- the child's column that has the parent's key
    source name,             -- the child's column that is added up, or whose maximum is taken
    conditions text[],       -- which children count; SQL about the row c
    naming int,              -- 1: the column's name fits the kind; 2: it also names the children
    sample text[],           -- if the tables are large, only these parents were read
    grade text,              -- strong: it may be recomputed; likely: it can only stop an undo
    is_broken bool,          -- by the mistakes, and still today
    evidence text,
    old_errors text[],       -- those that it had before the mistakes; see undo_error_of()
    later_errors text[],     -- those that later work has made
    trait pg_temp.undo_trait); -- for "sibling": what only the parents with children have

CREATE FUNCTION pg_temp.undo_type_of(rel text, col name) RETURNS regtype LANGUAGE sql AS $$
    SELECT atttypid::regtype FROM pg_attribute WHERE (attrelid, attname) = (to_regclass(rel), col)
$$;

-- The condition that a column of the row `alias` has one of the keys in $1.
CREATE FUNCTION pg_temp.undo_is_among(alias text, rel text, col name) RETURNS text
LANGUAGE sql AS $$
    SELECT format('%s.%I IN (SELECT unnest($1::text[]::%s[]))', alias, col, CASE
        WHEN type = ANY ('{int2,int4,int8}'::regtype[]) THEN 'int8'
        WHEN type = 'bpchar'::regtype THEN 'bpchar'
        WHEN type = 'uuid'::regtype THEN 'uuid' ELSE 'text' END)
    FROM pg_temp.undo_type_of(rel, col) type
$$;

-- An aggregate of a parent's rows s.
CREATE FUNCTION pg_temp.undo_has_trait(t pg_temp.undo_trait) RETURNS text LANGUAGE sql AS $$
    SELECT format('bool_%s(s.%I %s)', CASE WHEN t.in_all THEN 'and' ELSE 'or' END, t.col, t.test)
$$;

-- The parents p of a formula. With a trait, only those that have rows which could show it.
CREATE FUNCTION pg_temp.undo_parents_of(i pg_temp.undo_invariant, reads_all bool) RETURNS text
LANGUAGE sql AS $$
    SELECT i.parent || ' p' || CASE WHEN i.kind <> 'sibling' THEN '' ELSE format(
        ' JOIN (SELECT s.%I k, %s v FROM %s s WHERE %s GROUP BY 1) trait ON trait.k = p.%I',
        (i.trait).link, pg_temp.undo_has_trait(i.trait), (i.trait).rel,
        CASE WHEN reads_all THEN 'true'
             ELSE pg_temp.undo_is_among('s', (i.trait).rel, (i.trait).link) END, i.key) END
$$;

-- The number in the parent p. A migration may have made a text of it.
CREATE FUNCTION pg_temp.undo_stored_value(i pg_temp.undo_invariant) RETURNS text LANGUAGE sql AS $$
    SELECT CASE WHEN i.kind = 'sibling' THEN 'trait.v'
        WHEN i.col IS NULL THEN 'NULL::int'
        WHEN pg_temp.undo_type_of(i.parent, i.col) = ANY ('{text,varchar}'::regtype[])
            THEN format('p.%I::numeric', i.col)
        ELSE format('p.%I', i.col) END
$$;

-- A query for each parent's key, its `stored` and its `computed` value, and whether the invariant
-- `holds` there. Unless it reads all parents, $1 has their keys.
CREATE FUNCTION pg_temp.undo_formula(i pg_temp.undo_invariant, reads_all bool) RETURNS text
LANGUAGE sql AS $$
    SELECT format('SELECT concat(k) COLLATE "C" AS key, stored::text, computed::text, %s holds
        FROM (SELECT p.%I k, %s AS stored, %s computed FROM %s
              LEFT JOIN (SELECT c.%I k, %s v FROM %s c WHERE %s GROUP BY 1) a ON a.k = p.%2$I
              WHERE %10$s) f',
        CASE i.kind WHEN 'children' THEN 'computed > 0'
                    WHEN 'sibling' THEN 'stored = (computed > 0)'
                    WHEN 'max' THEN '(computed IS NULL OR stored = computed) IS TRUE'
                    ELSE 'coalesce(stored, 0) = computed' END,
        i.key, pg_temp.undo_stored_value(i),
        CASE i.kind WHEN 'max' THEN 'a.v' ELSE 'coalesce(a.v, 0)' END,
        pg_temp.undo_parents_of(i, reads_all), i.link,
        coalesce(i.kind || '(c.' || quote_ident(i.source) || ')', 'count(*)'), i.child,
        array_to_string(i.conditions || CASE WHEN reads_all THEN 'true'
            ELSE pg_temp.undo_is_among('c', i.child, i.link) END, ' AND '),
        CASE WHEN reads_all THEN 'true' ELSE pg_temp.undo_is_among('p', i.parent, i.key) END)
$$;

-- An expression for a row of that query that doesn't hold: its key, and how it is wrong. Work that
-- keeps to the formula leaves this as it is, or mends the row.
CREATE FUNCTION pg_temp.undo_error_of(i pg_temp.undo_invariant) RETURNS text LANGUAGE sql AS $$
    SELECT format('concat(key, '' '', %s)', CASE WHEN i.kind IN ('count', 'sum')
        THEN 'trim_scale(coalesce(stored::numeric, 0) - computed::numeric)' ELSE 'stored' END)
$$;

-- The name by which --ignore overrules it.
CREATE FUNCTION pg_temp.undo_name_of(i pg_temp.undo_invariant) RETURNS text LANGUAGE sql AS $$
    SELECT i.kind || ':' || coalesce((i.trait).rel || '.' || quote_ident((i.trait).col),
        i.parent || '.' || quote_ident(i.col), i.child || '.' || quote_ident(i.link))
$$;

CREATE FUNCTION pg_temp.undo_meaning_of(i pg_temp.undo_invariant) RETURNS text LANGUAGE sql AS $$
    SELECT concat(CASE i.kind
            WHEN 'count' THEN 'the number of its rows in ' || i.child
            WHEN 'sum' THEN format('the sum of %s.%I', i.child, i.source)
            WHEN 'max' THEN format('the highest %s.%I', i.child, i.source)
            WHEN 'children' THEN format('each row of %s has rows in %s', i.parent, i.child)
            WHEN 'sibling' THEN format(
                'a row of %s has rows in %s exactly if %I %s in %s of its rows in %s', i.parent,
                i.child, (i.trait).col, (i.trait).test,
                CASE WHEN (i.trait).in_all THEN 'all' ELSE 'some' END, (i.trait).rel)
            WHEN 'rising' THEN 'it never decreases'
            WHEN 'time' THEN 'it is a time'
            ELSE 'a key of ' || i.parent END,
        ' where ' || nullif(regexp_replace(conditions, 'concat\(([^)]*)\)', '\1', 'g'), ''))
    FROM regexp_replace(array_to_string(i.conditions, ' and '),
                        '\(SELECT j(\.\S+) FROM (\S+) [^)]*\)|\mc\.', '\2\1', 'g') conditions
$$;
