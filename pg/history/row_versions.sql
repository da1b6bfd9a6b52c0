-- Where a table's rows are, and how their columns are stored. byteasend() returns any value of
-- variable length as it is; the only element of an array follows a header of 20 bytes.
CREATE OR REPLACE FUNCTION pg_temp.stored_bytes("any") RETURNS bytea
    STRICT LANGUAGE internal AS 'byteasend';
CREATE OR REPLACE FUNCTION pg_temp.stored_layout(rel oid) RETURNS json LANGUAGE sql AS $$
    SELECT json_build_object('tablespace', coalesce(nullif(reltablespace, 0), dattablespace)::int8,
        'database', d.oid::int8, 'number', relfilenode::int8, 'path', pg_relation_filepath(rel),
        'type', reltype::int8, 'toast', reltoastrelid::int8, 'page_bytes', database_block_size,
        'segment_blocks', blocks_per_segment, 'columns', (
            SELECT json_agg(json_build_object('len', attlen, 'dropped', attisdropped,
                'align', least(2 ^ (strpos('csid', attalign::text) - 1), max_data_alignment)::int,
                'key', attnum = ANY (conkey), 'generated', attgenerated <> '',
                'missing', encode(substr(pg_temp.stored_bytes(attmissingval), 21), 'hex'))
                ORDER BY attnum)
            FROM pg_attribute LEFT JOIN pg_constraint ON conrelid = rel AND contype = 'p'
            WHERE attrelid = rel AND attnum > 0))
    FROM pg_class c, pg_database d, pg_control_init()
    WHERE c.oid = rel AND relam = 2 AND datname = current_database()
$$;
