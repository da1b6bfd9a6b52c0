-- Proposes invariants of the kind "sibling": a parent's child rows in one table show whether it has
-- child rows in another table, which the transactions to undo have changed. Such an invariant is
-- the only trace of later work that read the changed table and wrote the sibling table. This file
-- is loaded after invariants_propose.sql.

-- What may be said about a parent's rows in a table. Today's state already has the mistakes, and
-- any first use of a column under their parent would fit. So it proposes only the plainest trait.
CREATE FUNCTION pg_temp.invariant_traits(t regclass, state text) RETURNS SETOF pg_temp.undo_trait
LANGUAGE sql AS $$
    SELECT rel::text, NULL::name, col, test, in_all
    FROM pg_temp.touched_columns, unnest('{f,t}'::bool[]) in_all,
        unnest(CASE WHEN type = 'bool'::regtype THEN '{IS TRUE, IS NOT TRUE}'::text[]
                    WHEN NOT is_required THEN '{IS NULL, IS NOT NULL}' END) test
    WHERE rel = t AND (state = 'before' OR test = 'IS NOT NULL' AND NOT in_all)
$$;

-- c and s refer to p. A trait must tell the parents with rows in c's table from those without, in
-- at least five pairs of them.
CREATE FUNCTION pg_temp.invariant_try_sibling(p pg_temp.touched_columns, c pg_temp.touched_columns,
    s pg_temp.touched_columns, state text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    traits pg_temp.undo_trait[] := ARRAY(SELECT pg_temp.invariant_traits(s.rel, state));
    keys text[]; with_children text[]; sample text[]; trait pg_temp.undo_trait; number int;
BEGIN
    IF traits = '{}' THEN RETURN; END IF;
    CALL pg_temp.invariant_read_parents(p);
    keys := ARRAY(SELECT key FROM pg_temp.stored_numbers WHERE rel = p.rel AND col IS NULL);
    EXECUTE format('SELECT ARRAY(SELECT concat(c.%I) FROM %s c WHERE %s GROUP BY c.%1$I)', c.col,
        c.rel, pg_temp.undo_is_among('c', c.rel::text, c.col)) INTO with_children USING keys;
    IF cardinality(with_children) IN (0, cardinality(keys)) THEN RETURN; END IF;
    SELECT keys INTO sample FROM unnest(ARRAY[p.rel, c.rel, s.rel]) t
    WHERE pg_temp.invariant_is_large(t);
    FOR number IN EXECUTE format('SELECT number
        FROM (SELECT concat(s.%I) = ANY ($2), ARRAY[%s]
              FROM (SELECT * FROM %s s WHERE %s LIMIT 100000) s GROUP BY s.%1$I) g(has, traits),
            unnest(traits) WITH ORDINALITY u(shows, number)
        GROUP BY number HAVING bool_and(shows = has) AND sum(has::int) * sum(1 - has::int) >= 5',
        s.col, (SELECT string_agg(pg_temp.undo_has_trait(t), ', ') FROM unnest(traits) t), s.rel,
        pg_temp.undo_is_among('s', s.rel::text, s.col)) USING keys, with_children
    LOOP
        trait := traits[number];
        trait.link := s.col;
        INSERT INTO pg_temp.proposals (kind, parent, key, child, link, conditions, sample, trait)
        VALUES ('sibling', p.rel, p.col, c.rel, c.col, '{}', sample, trait);
    END LOOP;
END $$;

CREATE PROCEDURE pg_temp.invariant_propose_siblings(state text, facts jsonb, later jsonb)
LANGUAGE sql AS $$
    WITH links AS MATERIALIZED (
        SELECT p, c FROM pg_temp.invariant_known_links(facts) k
        JOIN pg_temp.touched_columns p ON (p.rel::oid, p.col) = (k.parent, k.key)
        JOIN pg_temp.touched_columns c ON (c.rel::oid, c.col) = (k.rel, k.col)
        WHERE p.is_key AND p.class = c.class AND pg_temp.invariant_can_search(c))
    SELECT pg_temp.invariant_try_sibling(a.p, a.c, b.c, state)
    FROM links a JOIN links b ON (a.p).rel = (b.p).rel AND (a.c).rel <> (b.c).rel
    WHERE (a.c).is_mistaken AND (b.c).rel IN (
        SELECT coalesce(pg_partition_root(t::oid), t::oid::regclass)
        FROM jsonb_object_keys(later) t)
$$;
