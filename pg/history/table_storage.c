#include "pg/history/table_storage.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/embed.h"
#include "base/json.h"
#include "fs/postgres/wal/pg_page_image.h"
#include "fs/postgres/wal/pg_row_write.h"

PFS_EMBED(table_storage_sql, "pg/history/table_storage.sql");

#define PG_ATTRIBUTE_OID 1249

int pfs_table_storage_define_functions(struct pfs_pg_session *sql)
{
    return pfs_pg_sql_run(sql, table_storage_sql, 0, NULL);
}

static int load_layout(struct pfs_pg_session *sql, uint32_t oid, json_t **file,
                       struct pfs_row_layout *layout)
{
    const int err =
        pfs_pg_sql_run(sql, "select pg_temp.stored_layout($1)", 1, PFS_ARGS(pfs_path("%u", oid).s));

    *layout = (struct pfs_row_layout){0};
    *file = err ? NULL : json_loads(pfs_pg_sql_value(sql, 0, 0), 0, NULL);
    if (err)
        return err;
    const json_t *columns = json_object_get(*file, "columns");
    const size_t n = json_array_size(columns);

    if (!pfs_json_uint(*file, "segment_blocks") || n > PFS_ROW_COLUMNS_MAX ||
        pfs_json_uint(*file, "page_bytes") > PFS_PG_PAGE_BYTES_MAX)
        return pfs_fail(PFS_ENOTSUP, "the rows of table %u can't be read from the WAL", oid);
    if (!(layout->columns = calloc(n + 1, sizeof(*layout->columns))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (; layout->n < n; layout->n++) {
        const json_t *c = json_array_get(columns, layout->n);

        layout->columns[layout->n] =
            (struct pfs_row_attribute){.len = (int)json_integer_value(json_object_get(c, "len")),
                                       .align = (unsigned)pfs_max64(1, pfs_json_uint(c, "align")),
                                       .key = pfs_json_bool(c, "key"),
                                       .dropped = pfs_json_bool(c, "dropped"),
                                       .generated = pfs_json_bool(c, "generated"),
                                       .toastable = pfs_json_bool(c, "toastable")};
    }
    return 0;
}

/* --- the values of columns that old rows lack ------------------------------------------------- */

/* No function of Postgres shows how a value is stored, so these are read from the pages of
 * pg_attribute. That table has no TOAST. */
struct attribute_catalog {
    json_t *file;
    struct pfs_row_layout layout;
    unsigned missing_column; /* the index of attmissingval */
};

static int open_catalog(struct pfs_pg_session *sql, struct attribute_catalog *catalog)
{
    char number[16];
    int err = load_layout(sql, PG_ATTRIBUTE_OID, &catalog->file, &catalog->layout);

    if (!err)
        err = pfs_pg_sql(sql,
                         "select attnum - 1 from pg_attribute where attname = 'attmissingval' and "
                         "attrelid = 'pg_attribute'::regclass",
                         NULL, number, sizeof(number));
    if (err)
        return err;
    catalog->missing_column = (unsigned)atoi(number);
    return pfs_pg_sql_run(sql, "checkpoint", 0, NULL);
}

static int read_missing(struct pfs_pg_session *sql, const struct attribute_catalog *catalog,
                        const char *ctid, struct pfs_row_attribute *column)
{
    const uint64_t tid = pfs_row_tid_parse(ctid);
    const struct pfs_path query =
        pfs_path("select pg_temp.stored_page(%d, %" PRIu64 ")", PG_ATTRIBUTE_OID, tid >> 16);
    unsigned char page[PFS_PG_PAGE_BYTES_MAX];
    struct pfs_datum values[PFS_ROW_COLUMNS_MAX];
    struct pfs_pg_row_write row;
    size_t page_bytes = 0;
    int err = pfs_pg_sql_bytes(sql, query.s, page, sizeof(page), &page_bytes);

    if (err)
        return err;
    if (page_bytes != pfs_json_uint(catalog->file, "page_bytes") ||
        !pfs_pg_row_on_page(page, page_bytes, (uint16_t)tid, &row))
        return pfs_fail(PFS_ECORRUPT, "the file of pg_attribute lacks the row at %s", ctid);
    err = pfs_row_split(&catalog->layout, (struct pfs_datum){row.bytes, row.len_bytes}, values);
    return err ? err
               : pfs_datum_copy_element(column, values[catalog->missing_column], &column->missing);
}

static int load_missing(struct pfs_pg_session *sql, const json_t *columns,
                        struct pfs_row_layout *layout)
{
    struct attribute_catalog catalog = {0};
    int err = 0;

    for (unsigned i = 0; i < layout->n && !err; i++) {
        const char *ctid = pfs_json_string(json_array_get(columns, i), "missing_at");

        if (*ctid && !catalog.file)
            err = open_catalog(sql, &catalog);
        if (*ctid && !err)
            err = read_missing(sql, &catalog, ctid, &layout->columns[i]);
    }
    pfs_table_storage_release(catalog.file, &catalog.layout);
    return err;
}

int pfs_table_storage_load(struct pfs_pg_session *sql, uint32_t oid, bool with_missing,
                           json_t **file, struct pfs_row_layout *layout)
{
    int err = load_layout(sql, oid, file, layout);

    if (!err && with_missing)
        err = load_missing(sql, json_object_get(*file, "columns"), layout);
    json_object_del(*file, "columns");
    return err;
}

void pfs_table_storage_release(json_t *file, struct pfs_row_layout *layout)
{
    for (unsigned i = 0; i < layout->n; i++)
        free((void *)layout->columns[i].missing.bytes);
    free(layout->columns);
    json_decref(file);
}
