/* SQL fragments shared by the query that lists tables and the query that describes one table, since
 * the two must agree. */
#ifndef PFS_PG_HISTORY_CATALOG_SQL_H
#define PFS_PG_HISTORY_CATALOG_SQL_H

/* The file path of the relation `c` (a row of pg_class), or '' if it isn't a heap. Only a heap is
 * known to store a row on the page that its ctid names. */
#define PFS_PG_FILE_SQL                                                                            \
    "coalesce(case when c.relam in (0, 2) then pg_relation_filepath(c.oid) end, '')"

/* A string with all that determines how the stored bytes of the column `a` (a row of pg_attribute)
 * are printed: its type, the expression of a virtual column, and the fields and labels of all types
 * within. The labels come last, the oldest first, so a new label only extends the string. */
#define PFS_PG_TYPE_ID_SQL                                                                         \
    "concat(a.atttypid, ' ', case when a.attgenerated = 'v' then (select quote_literal("           \
    " pg_get_expr(adbin, adrelid)) from pg_attrdef where adrelid = a.attrelid and "                \
    " adnum = a.attnum) end, ';', case when a.atttypid >= 16384 then ("                            \
    "with recursive u(id) as (select a.atttypid union select x.id from u, lateral (select * "      \
    " from pg_type where oid = u.id offset 0) y, lateral (values (y.typelem), (y.typbasetype) "    \
    " union all select atttypid from pg_attribute where attrelid = y.typrelid union all "          \
    " select rngsubtype from pg_range where rngtypid = y.oid) x(id) where x.id >= 16384) "         \
    "select concat((select string_agg(format('%s %s ', y.oid, f.atttypid), '' order by y.oid, "    \
    " f.attnum) from pg_type y, pg_attribute f where y.oid = any (w.ids) and "                     \
    " f.attrelid = y.typrelid), ';', (select string_agg(format('%s %L ', e.oid, enumlabel), '' "   \
    " order by e.oid) from pg_enum e where enumtypid = any (w.ids))) "                             \
    "from (select array_agg(id) from u) w(ids)) end)"

#endif
