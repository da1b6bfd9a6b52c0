
-- What stops an undo although no row has a conflict: doubts, and the user's own checks.

-- A doubt's name is KIND:SUBJECT. --ignore overrules it, unless it is of one of these kinds:
--     number   --counter or --absolute says how later work has changed it
--     key      --reference or --unrelated says whether the column means a key that was used again
CREATE TEMP TABLE undo_open_doubts (name text PRIMARY KEY, message text);

-- The schema may be left out.
CREATE FUNCTION pg_temp.undo_is_ignored(name text) RETURNS bool LANGUAGE sql AS $$
    SELECT ignored && ARRAY[name, regexp_replace(name, ':("[^"]*"|[^".])+\.', ':')] AND
        name !~ '^(number|key):'
    FROM pg_temp.undo_options
$$;

CREATE FUNCTION pg_temp.undo_doubt(name text, message text) RETURNS void LANGUAGE sql AS $$
    INSERT INTO pg_temp.undo_open_doubts SELECT $1, $2 WHERE NOT pg_temp.undo_is_ignored($1)
    ON CONFLICT DO NOTHING
$$;

CREATE FUNCTION pg_temp.undo_rows_text(n int8) RETURNS text LANGUAGE sql AS
    $$ SELECT n || CASE n WHEN 1 THEN ' row' ELSE ' rows' END $$;

-- Whatever the query writes is rolled back.
CREATE FUNCTION pg_temp.undo_run_check(query text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    answer record; size int8;
BEGIN
    BEGIN
        PERFORM set_config('search_path', pg_temp.undo_search_path(), true);
        EXECUTE query INTO answer;
        GET DIAGNOSTICS size = ROW_COUNT;
        RAISE SQLSTATE 'UNDO1';
    EXCEPTION WHEN SQLSTATE 'UNDO1' THEN
    WHEN syntax_error_or_access_rule_violation OR data_exception THEN
        RAISE '--check %: %', quote_literal(query), SQLERRM;
    END;
    IF size <> 1 OR concat(answer) <> '(t)' THEN
        RAISE '--check % must return true, but after the undo it returns %', quote_literal(query),
            CASE size WHEN 1 THEN left(concat(answer), 80) ELSE pg_temp.undo_rows_text(size) END;
    END IF;
END $$;

-- Just before the last commit.
CREATE PROCEDURE pg_temp.undo_run_checks() LANGUAGE sql AS
    'SELECT pg_temp.undo_run_check(query) FROM pg_temp.undo_options, unnest(checks) query';
