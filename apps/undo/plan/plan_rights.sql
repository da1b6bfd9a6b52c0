
-- A table's owner can undo most mistakes. Two further rights, which some managed services withhold,
-- are used if the role has them:
--     replica   to set session_replication_role, which turns triggers and foreign keys off
--     marks     to create replication origins, which record what was taken back

-- The statement that gives this role such a right; NULL if it has it.
CREATE FUNCTION pg_temp.undo_missing_grant(wanted text) RETURNS text LANGUAGE sql AS $$
    SELECT CASE
        -- Postgres 13 accepts the grant below, but its functions still insist on a superuser.
        WHEN wanted = 'marks' AND current_setting('server_version_num')::int < 140000 AND
             NOT current_setting('is_superuser')::bool
            THEN format('ALTER ROLE %I SUPERUSER;', current_user)
        WHEN wanted = 'marks' THEN (
            SELECT 'GRANT EXECUTE ON FUNCTION ' || string_agg(name, ', ') ||
                format(' TO %I;', current_user)
            FROM unnest('{pg_replication_origin_create, pg_replication_origin_drop,
                          pg_replication_origin_oid}'::text[]) name
            WHERE NOT has_function_privilege(name::regproc::oid, 'execute'))
        WHEN current_setting('session_replication_role') = 'replica' THEN NULL
        WHEN current_setting('server_version_num')::int < 150000
            THEN format('ALTER ROLE %I SUPERUSER;', current_user)
        ELSE format('GRANT SET ON PARAMETER session_replication_role TO %I;', current_user) END
$$;
CREATE FUNCTION pg_temp.undo_may(wanted text) RETURNS bool LANGUAGE sql AS
    'SELECT pg_temp.undo_missing_grant(wanted) IS NULL';

CREATE FUNCTION pg_temp.undo_require(wanted text, why text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF NOT pg_temp.undo_may(wanted) THEN
        RAISE '%. To allow that, run this as an administrator in database %: %', why,
            current_database(), pg_temp.undo_missing_grant(wanted);
    END IF;
END $$;

-- Whether a trigger or a rule with this tgenabled or ev_enabled fires for us.
CREATE FUNCTION pg_temp.undo_fires(state "char") RETURNS bool LANGUAGE sql AS
    $$ SELECT state::text IN ('A', CASE WHEN pg_temp.undo_may('replica') THEN 'R' ELSE 'O' END) $$;

-- The columns that foreign keys refer to, if these keys would act on our writes.
CREATE FUNCTION pg_temp.undo_guarded_columns(rel oid) RETURNS name[] LANGUAGE sql AS $$
    SELECT array_agg(DISTINCT attname) FROM pg_constraint
    JOIN pg_attribute ON attrelid = confrelid AND attnum = ANY (confkey)
    WHERE confrelid = rel AND NOT pg_temp.undo_may('replica')
$$;
