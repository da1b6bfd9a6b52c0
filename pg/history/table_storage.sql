-- Where a table's rows are, and how their columns are stored. missing_at: the place of the column's
-- row in pg_attribute, if that has a value for the rows which are older than the column.
CREATE OR REPLACE FUNCTION pg_temp.stored_layout(rel oid) RETURNS json LANGUAGE sql AS $$
    SELECT json_build_object('tablespace', coalesce(nullif(reltablespace, 0), dattablespace)::int8,
        'database', d.oid::int8, 'number', relfilenode::int8, 'path', pg_relation_filepath(rel),
        'toast', reltoastrelid::int8, 'page_bytes', database_block_size,
        'segment_blocks', blocks_per_segment, 'chunk_bytes', max_toast_chunk_size,
        'checksums', current_setting('data_checksums') <> 'off', 'columns', (
            SELECT json_agg(json_build_object('len', attlen, 'dropped', attisdropped,
                'align', least(2 ^ (strpos('csid', attalign::text) - 1), max_data_alignment)::int,
                'key', attnum = ANY (conkey), 'generated', attgenerated <> '',
                'toastable', attlen = -1 AND attstorage <> 'p',
                'missing_at', CASE WHEN atthasmissing AND NOT attisdropped THEN a.ctid END)
                ORDER BY attnum)
            FROM pg_attribute a LEFT JOIN pg_constraint ON conrelid = rel AND contype = 'p'
            WHERE attrelid = rel AND attnum > 0))
    FROM pg_class c, pg_database d, pg_control_init()
    WHERE c.oid = rel AND relam = 2 AND datname = current_database()
$$;

CREATE OR REPLACE FUNCTION pg_temp.stored_page(rel oid, block int8) RETURNS bytea LANGUAGE sql AS $$
    SELECT pg_read_binary_file(
        concat_ws('.', pg_relation_filepath(rel), nullif(block / blocks_per_segment, 0)),
        block % blocks_per_segment * database_block_size, database_block_size)
    FROM pg_control_init()
$$;

-- Make an empty table for scratch_table.c. It has no NOT NULL, which the planner would believe.
CREATE OR REPLACE FUNCTION pg_temp.stored_scratch(name text, model regclass) RETURNS oid
LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('DROP TABLE IF EXISTS pg_temp.%1$I CASCADE; CREATE TEMP TABLE %1$I
        (LIKE %2$s INCLUDING GENERATED) USING heap TABLESPACE pg_default', name, model);
    EXECUTE coalesce((
        SELECT format('ALTER TABLE pg_temp.%I ', name) ||
            string_agg(format('ALTER %I DROP NOT NULL', attname), ', ')
        FROM pg_attribute WHERE attrelid = model AND attnum > 0 AND attnotnull), '');
    RETURN format('pg_temp.%I', name)::regclass;
END $$;
