-- Saves the session's settings, so that they can be restored before the commit: with a pooler, the
-- application gets this session next. That also covers the SET statements of pg_dump.
DO $$ BEGIN
    PERFORM pg_catalog.set_config('pagefs.settings',
        coalesce(pg_catalog.json_object(pg_catalog.array_agg(name), pg_catalog.array_agg(setting)),
                 '{}')::pg_catalog.text, true)
    FROM pg_catalog.pg_settings WHERE source OPERATOR(pg_catalog.=) 'session';
    SET LOCAL search_path = '';
    PERFORM set_config(name, '0', true) FROM pg_settings WHERE name IN ('statement_timeout',
        'lock_timeout', 'idle_in_transaction_session_timeout', 'transaction_timeout');
END $$;
