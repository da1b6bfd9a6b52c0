
-- `skip` splits transactions. It is recommended only for rows that would be as they are even
-- without the mistakes:
--
--     rule       the mistake                 later work
--     orphaned   removes a list's member     deletes the list, with its other members
--     relinked   removes a group's member    adds her again
--     adopted    adds a tag to a post,       adds the tag to another post, and so would have
--                and so creates the tag      created it

-- --- orphaned ------------------------------------------------------------------------------------

-- Before the mistakes, these other rows had the parents that the key `violated` now lacks.
CREATE TEMP TABLE undo_siblings (n int, violated name, sibling text);

-- The queries that find them on that side.
CREATE FUNCTION pg_temp.undo_sibling_queries(t pg_temp.undo_tables) RETURNS SETOF text
LANGUAGE plpgsql AS $$
DECLARE
    k pg_temp.undo_key; parents text[]; own text[];
BEGIN
    FOR k IN SELECT * FROM pg_temp.undo_all_keys(t.rel)
        WHERE refers AND cardinality(columns) = 1 AND cardinality(t.key) = 1
    LOOP
        EXECUTE format('SELECT array_agg(DISTINCT %2$s) FILTER (WHERE violated = $1),
                array_agg(%3$s)
            FROM pg_temp.undo_work_%1$s JOIN pg_temp.undo_conflicts USING (id)
            WHERE n = %1$s AND NOT stays', t.n, pg_temp.undo_as_text('(wanted).', k.columns[1]),
            pg_temp.undo_as_text('(wanted).', t.key[1])) INTO parents, own USING k.name;
        CONTINUE WHEN parents IS NULL;
        RETURN NEXT format('SELECT %s n, %L violated, concat(%I) sibling FROM ONLY %s
            WHERE %I = ANY (%L) AND concat(%3$I) NOT IN (SELECT unnest(%7$L::text[])) LIMIT 10000',
            t.n, k.name, t.key[1], t.rel, k.columns[1], parents, own);
    END LOOP;
END $$;

-- Whether later work has deleted them all, and not given them another parent; NULL without any.
CREATE FUNCTION pg_temp.undo_siblings_are_gone(t pg_temp.undo_tables, key_name name,
    OUT answer bool) LANGUAGE plpgsql AS $$
DECLARE
    keys text[] := ARRAY(SELECT sibling FROM pg_temp.undo_siblings
                         WHERE (n, violated) = (t.n, key_name));
BEGIN
    IF keys = '{}' THEN RETURN; END IF;
    EXECUTE format('SELECT NOT EXISTS (SELECT FROM %s WHERE %I = ANY (%L))', t.family, t.key[1],
                   keys) INTO answer;
END $$;

-- Whether most of the deleted rows have lost their parents. A job may have removed these because
-- they were left without children, as it does with files that are no longer attached to anything.
-- It can't have seen that in a table that was dropped, and that we have just created.
CREATE FUNCTION pg_temp.undo_seems_collected(t pg_temp.undo_tables, k pg_temp.undo_key) RETURNS bool
LANGUAGE sql AS $$
    SELECT 2 * count(*) > t.removed AND k.parent NOT IN (
        SELECT family FROM pg_temp.undo_tables JOIN pg_temp.undo_conflicts USING (n)) AND
        (SELECT age(xmin) > 0 FROM pg_type WHERE typrelid = t.rel)
    FROM pg_temp.undo_conflicts WHERE (n, violated) = (t.n, k.name)
$$;

-- Whether a row would have gone with the parent that this key has lost. Its siblings show that
-- best. Without any, a required reference counts, since frameworks cascade by themselves.
CREATE FUNCTION pg_temp.undo_goes_with_parent(t pg_temp.undo_tables, key_name name) RETURNS bool
LANGUAGE sql AS $$
    SELECT bool_and(CASE
        WHEN NOT siblings_are_gone THEN false
        WHEN siblings_are_gone IS NULL AND pg_temp.undo_seems_collected(t, k) THEN false
        WHEN confupdtype NOT IN ('a', 'r') AND siblings_are_gone IS NULL
            THEN false -- the parent may only have another key
        WHEN confdeltype <> 'a' THEN confdeltype = 'c'
        WHEN EXISTS (SELECT FROM pg_temp.undo_formulas f
                     WHERE f.child = t.family AND f.parent <> k.parent AND (i).kind = 'sum')
            THEN false -- it is a part of another parent, such as a line of an order
        WHEN siblings_are_gone THEN true
        WHEN k.grade IS NOT NULL AND pg_temp.undo_is_record(t.family) THEN false
        WHEN k.grade = 'strong' AND attcollation <> 0 AND attname !~* 'id$'
            THEN false -- a text may be a copy, such as a product's name on an invoice
        WHEN k.parent::text ~* 'user"?$|users"?$' AND cardinality(t.known) > 3
            THEN false -- a user's rows may be handed to somebody else
        ELSE attnotnull END)
    FROM pg_temp.undo_siblings_are_gone(t, key_name) siblings_are_gone,
        pg_temp.undo_all_keys(t.rel) k
    JOIN pg_attribute ON attrelid = t.rel AND attname = ANY (k.columns)
    LEFT JOIN pg_constraint ON (conrelid, conname) = (t.rel, k.name)
    WHERE k.refers AND k.name = key_name
$$;

-- --- relinked ------------------------------------------------------------------------------------

-- Whether at least two of these columns are references.
CREATE FUNCTION pg_temp.undo_is_link(rel regclass, names name[]) RETURNS bool LANGUAGE sql AS $$
    SELECT count(*) > 1 FROM unnest(names) col
    WHERE col ~* '.id$' OR col IN (SELECT columns[1] FROM pg_temp.undo_all_keys(rel)
                                   WHERE refers AND grade IS DISTINCT FROM 'weak')
$$;

-- What a link says: all but its key, and who wrote it when.
CREATE FUNCTION pg_temp.undo_link_contents(t pg_temp.undo_tables) RETURNS SETOF name
LANGUAGE sql AS $$
    SELECT col FROM unnest(t.known) col
    WHERE col <> ALL (t.key) AND NOT pg_temp.undo_is_provenance(col)
$$;

-- Whether a unique index has rejected only links that are there again, with the same contents.
-- undo_check_identifier() finds such links without an index.
CREATE FUNCTION pg_temp.undo_is_relinked(t pg_temp.undo_tables, index_name name, OUT answer bool)
LANGUAGE plpgsql AS $$
DECLARE
    names name[] := ARRAY(SELECT attname FROM pg_index JOIN pg_class c ON c.oid = indexrelid
        JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
        WHERE (indrelid, relname) = (t.rel, index_name));
BEGIN
    answer := pg_temp.undo_is_link(t.rel, names);
    IF NOT answer THEN RETURN; END IF;
    names := names || ARRAY(SELECT pg_temp.undo_link_contents(t));
    EXECUTE format('SELECT NOT EXISTS (
            SELECT %2$s FROM pg_temp.undo_work_%1$s JOIN pg_temp.undo_conflicts USING (id)
            WHERE n = %1$s AND violated = $1 EXCEPT SELECT %3$s FROM ONLY %4$s c)',
        t.n, pg_temp.undo_image('(wanted).', names), pg_temp.undo_image('c.', names), t.rel)
    INTO answer USING index_name;
END $$;

-- Whether a deleted row that can't come back is orphaned or relinked. --counter would count it all
-- the same. If the mistakes have also added rows to the table, they may have replaced it.
CREATE FUNCTION pg_temp.undo_is_superseded(t pg_temp.undo_tables, kind text, violated name)
RETURNS bool LANGUAGE sql AS $$
    SELECT t.added = 0 AND counters = '{}' AND NOT is_partial AND CASE
        WHEN violated = '(duplicate)' OR
            kind = 'constraint' AND pg_temp.undo_is_relinked(t, violated)
            THEN NOT EXISTS ( -- its children wouldn't pass to the later row
                SELECT FROM pg_temp.undo_all_keys(t.rel) k
                    JOIN pg_temp.undo_tables c ON c.rel = child
                WHERE is_referred AND
                    (c.n, name) IN (SELECT n, x.violated FROM pg_temp.undo_conflicts x))
        ELSE pg_temp.undo_goes_with_parent(t, violated) END
    FROM pg_temp.undo_options
$$;

-- --- adopted -------------------------------------------------------------------------------------

-- The added rows of a table that can't go, as "d" in a statement.
CREATE FUNCTION pg_temp.undo_staying_rows(t pg_temp.undo_tables) RETURNS text LANGUAGE sql AS $$
    SELECT format('(SELECT present FROM pg_temp.undo_work_%1$s JOIN pg_temp.undo_conflicts
                    USING (id) WHERE n = %1$s AND NOT was) d', t.n)
$$;

-- Whether applications create such rows when they are first mentioned, and none is a duplicate.
CREATE FUNCTION pg_temp.undo_is_made_on_demand(t pg_temp.undo_tables, OUT answer bool)
LANGUAGE plpgsql AS $$
DECLARE
    col name := pg_temp.undo_lookup_column(t.family);
BEGIN
    answer := col IS NOT NULL;
    IF NOT answer THEN RETURN; END IF;
    EXECUTE format('SELECT count(*) = (SELECT count(*) FROM %1$s) FROM %1$s JOIN %2$s c
            ON lower(concat(c.%3$I)) = lower(concat((d.present).%3$I))',
        pg_temp.undo_staying_rows(t), t.family, col) INTO answer;
END $$;

-- Whether later work uses the staying rows just as the mistakes did. Any other child that they
-- would lose may be a part of them. A row that only staying rows refer to passes, too.
CREATE FUNCTION pg_temp.undo_is_adopted(t pg_temp.undo_tables) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    l record; child pg_temp.undo_tables; is_used bool; is_alike bool;
BEGIN
    -- Unless the last attempt has written its rows, more conflicts may follow.
    IF t.deleted IS NULL OR NOT pg_temp.undo_lists_ties() OR
        (pg_temp.undo_chosen()).counters <> '{}'
    THEN
        RETURN false;
    END IF;
    FOR l IN SELECT * FROM pg_temp.undo_links(t) LOOP
        child := (SELECT x FROM pg_temp.undo_tables x WHERE rel = l.child AND added > 0);
        EXECUTE format('SELECT bool_or(gains), bool_and(gains = loses) FROM (
                SELECT EXISTS (SELECT FROM %s c WHERE %s AND %s) gains, %s loses FROM %s) x',
            l.child, l.to_child, pg_temp.undo_needs_parent(),
            CASE WHEN child.n IS NULL THEN (l.child IN (
                SELECT family FROM pg_temp.undo_tables WHERE family <> rel))::text
            ELSE format('EXISTS (SELECT FROM (SELECT (present).* FROM %s) c WHERE %s)',
                        pg_temp.undo_due(child.n, '{delete}'), l.to_child) END,
            pg_temp.undo_staying_rows(t)) INTO is_used, is_alike;
        IF NOT is_alike OR is_used AND (pg_temp.undo_is_log(l.child) OR
            NOT pg_temp.undo_is_link(l.child, child.known) OR NOT pg_temp.undo_is_made_on_demand(t))
        THEN
            RETURN false;
        END IF;
    END LOOP;
    RETURN true;
END $$;
