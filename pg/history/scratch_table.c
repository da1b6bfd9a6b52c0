/* Writes pages directly to a temporary table's file. Postgres doesn't promise to notice pages that
 * it hasn't written itself. So a page is written only once, before the server can have read it, and
 * the rows are counted before they are used. */
#include "pg/history/scratch_table.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/json.h"
#include "fs/postgres/data_page.h"
#include "pg/cluster/owner.h"
#include "pg/history/table_storage.h"

#define PENDING_BYTES ((size_t)256 << 10) /* a multiple of any page's size */
#define ROW_MAX_BYTES ((size_t)64 << 10)

struct scratch_heap {
    json_t *file;
    struct pfs_row_layout layout;
    size_t page_bytes;
    uint64_t written_blocks;
    struct pfs_buf pending; /* pages not yet written; the last may have free space */
};

struct pfs_scratch_table {
    struct pfs_pg_side *side;
    char name[64];
    struct pfs_row_layout model;
    struct scratch_heap rows, toast;
    uint64_t n_rows, published_rows;
    uint32_t n_toasted;
    struct pfs_buf joined;
};

/* --- files ------------------------------------------------------------------------------------ */

static int write_segment(const struct pfs_scratch_table *t, const struct scratch_heap *h,
                         const unsigned char *pages, size_t len)
{
    const uint64_t blocks = pfs_max64(1, pfs_json_uint(h->file, "segment_blocks"));
    const unsigned segment = (unsigned)(h->written_blocks / blocks);
    const struct pfs_path name =
        pfs_path("%s%s%.0u", pfs_json_string(h->file, "path"), segment ? "." : "", segment);
    const off_t at = (off_t)(h->written_blocks % blocks * h->page_bytes);
    int fd, err;

    pfs_pg_owner_begin(&t->side->cluster);
    err = pfs_pg_open_as_owner(t->side->cluster.data, name.s, O_WRONLY | O_CREAT, &fd);
    pfs_pg_owner_end();
    if (err)
        return err;
    const ssize_t n = pwrite(fd, pages, len, at);

    if (n != (ssize_t)len)
        err = pfs_fail_errno(n < 0 ? errno : ENOSPC, "%s", name.s);
    close(fd);
    return err;
}

static int write_pending(const struct pfs_scratch_table *t, struct scratch_heap *h)
{
    const uint64_t blocks = pfs_max64(1, pfs_json_uint(h->file, "segment_blocks"));
    int err = 0;

    for (size_t at = 0; at < h->pending.len && !err;) {
        const size_t n =
            pfs_min64((h->pending.len - at) / h->page_bytes, blocks - h->written_blocks % blocks);
        unsigned char *pages = h->pending.data + at;

        for (size_t i = 0; i < n && pfs_json_bool(h->file, "checksums"); i++)
            pfs_data_page_set_checksum(pages + i * h->page_bytes,
                                       (uint32_t)(h->written_blocks + i));
        err = write_segment(t, h, pages, n * h->page_bytes);
        h->written_blocks += n;
        at += n * h->page_bytes;
    }
    h->pending.len = 0;
    return err;
}

/* --- rows ------------------------------------------------------------------------------------- */

/* Returns the row's TID, or 0 if the row doesn't fit in the last page. */
static uint64_t add_to_last_page(struct scratch_heap *h, struct pfs_datum row)
{
    if (h->pending.len == 0)
        return 0;
    const size_t last = h->pending.len / h->page_bytes - 1;

    return pfs_row_page_add(h->pending.data + last * h->page_bytes,
                            (uint32_t)(h->written_blocks + last), row);
}

static int add_row(struct pfs_scratch_table *t, struct scratch_heap *h,
                   const struct pfs_datum *values, uint64_t *tid)
{
    int err = pfs_row_join(&h->layout, values, &t->joined);
    const struct pfs_datum row = {t->joined.data, t->joined.len};
    unsigned char *page;

    if (err || (*tid = add_to_last_page(h, row)))
        return err;
    if (h->pending.len == PENDING_BYTES && (err = write_pending(t, h)))
        return err;
    if (!(page = pfs_buf_extend(&h->pending, h->page_bytes)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_row_page_init(page, h->page_bytes);
    *tid = add_to_last_page(h, row);
    return *tid ? 0 : pfs_fail(PFS_ENOTSUP, "a row of %zu bytes doesn't fit a page", row.len);
}

/* Move a value to the TOAST table, and replace it by a pointer, which is kept in `pointer`. */
static int toast(struct pfs_scratch_table *t, struct pfs_datum *value,
                 unsigned char pointer[PFS_TOAST_POINTER_BYTES])
{
    const size_t chunk_bytes = pfs_json_uint(t->toast.file, "chunk_bytes");
    const struct pfs_datum content = pfs_datum_content(*value);
    const uint32_t id = ++t->n_toasted;
    unsigned char *chunk = malloc(4 + chunk_bytes);
    int err = chunk ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    for (uint32_t number = 0; chunk && !err && number * chunk_bytes < content.len; number++) {
        const size_t at = number * chunk_bytes, len = pfs_min64(chunk_bytes, content.len - at);
        const uint32_t header = (uint32_t)(4 + len) << 2;
        const struct pfs_datum fields[] = {{(const unsigned char *)&id, sizeof(id)},
                                           {(const unsigned char *)&number, sizeof(number)},
                                           {chunk, 4 + len}};
        uint64_t tid;

        memcpy(chunk, &header, 4);
        memcpy(chunk + 4, content.bytes + at, len);
        err = add_row(t, &t->toast, fields, &tid);
    }
    free(chunk);
    *value =
        pfs_datum_point_to(*value, (uint32_t)pfs_json_uint(t->rows.file, "toast"), id, pointer);
    return err;
}

int pfs_scratch_table_add(struct pfs_scratch_table *t, const struct pfs_datum *values,
                          struct pfs_buf *sql)
{
    struct pfs_datum kept[PFS_ROW_COLUMNS_MAX];
    unsigned char pointers[PFS_ROW_COLUMNS_MAX][PFS_TOAST_POINTER_BYTES];
    uint64_t tid = 0;
    int err = 0, column;

    for (unsigned i = 0, n = 0; i < t->model.n; i++)
        if (!t->model.columns[i].dropped)
            kept[n++] = values[i];
    while (!err && t->toast.file &&
           (column = pfs_row_next_to_toast(&t->rows.layout, kept, t->rows.page_bytes)) >= 0)
        err = toast(t, &kept[column], pointers[column]);
    if (err || (err = add_row(t, &t->rows, kept, &tid)))
        return err;
    t->n_rows++;
    char ctid[32];
    const int len = snprintf(ctid, sizeof(ctid), "'(%u,%u)'", (uint32_t)(tid >> 16), (uint16_t)tid);

    return pfs_buf_add(sql, ctid, (size_t)len);
}

int pfs_scratch_table_publish(struct pfs_scratch_table *t)
{
    struct pfs_pg_session *sql = t->side->sql;
    int err;

    if (t->published_rows == t->n_rows)
        return 0;
    err = write_pending(t, &t->rows);
    if (!err)
        err = write_pending(t, &t->toast);
    if (!err && t->n_toasted) /* chunks are found by an index */
        err = pfs_pg_sql_run(sql, pfs_path("reindex table pg_temp.%s", t->name).s, 0, NULL);
    if (!err)
        err = pfs_pg_sql_run(sql, pfs_path("select count(*) from pg_temp.%s", t->name).s, 0, NULL);
    if (err)
        return err;
    t->published_rows = strtoull(pfs_pg_sql_value(sql, 0, 0), NULL, 10);
    if (t->published_rows != t->n_rows)
        return pfs_fail(PFS_ENOTSUP,
                        "this release of Postgres sees %" PRIu64 " of the %" PRIu64 " rows that it "
                        "was given to decode; choose another with --pg-bindir",
                        t->published_rows, t->n_rows);
    return 0;
}

/* --- the table -------------------------------------------------------------------------------- */

static int load_heap(struct pfs_pg_session *sql, uint64_t oid, struct scratch_heap *h)
{
    const int err = pfs_table_storage_load(sql, (uint32_t)oid, false, &h->file, &h->layout);

    h->page_bytes = pfs_json_uint(h->file, "page_bytes");
    if (!err && pfs_json_bool(h->file, "checksums") && h->page_bytes != PFS_REDO_PAGE)
        return pfs_fail(PFS_ENOTSUP, "with data checksums, rows from the WAL can only be decoded "
                                     "by a Postgres that has pages of 8 kB");
    return err;
}

int pfs_scratch_table_create(struct pfs_pg_side *side, const char *name, uint32_t model,
                             const struct pfs_row_layout *layout, struct pfs_scratch_table **out)
{
    struct pfs_scratch_table *t = *out = calloc(1, sizeof(*t));
    int err;

    if (!t)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    t->side = side;
    t->model = *layout;
    snprintf(t->name, sizeof(t->name), "%s", name);
    pfs_buf_init(&t->rows.pending, PENDING_BYTES);
    pfs_buf_init(&t->toast.pending, PENDING_BYTES);
    pfs_buf_init(&t->joined, ROW_MAX_BYTES);
    err = pfs_pg_sql_run(side->sql, "select pg_temp.stored_scratch($1, $2::oid)", 2,
                         PFS_ARGS(name, pfs_path("%u", model).s));
    if (!err)
        err = load_heap(side->sql, strtoull(pfs_pg_sql_value(side->sql, 0, 0), NULL, 10), &t->rows);
    if (!err && pfs_json_uint(t->rows.file, "toast"))
        err = load_heap(side->sql, pfs_json_uint(t->rows.file, "toast"), &t->toast);
    return err;
}

void pfs_scratch_table_destroy(struct pfs_scratch_table *t)
{
    if (!t)
        return;
    pfs_table_storage_release(t->rows.file, &t->rows.layout);
    pfs_table_storage_release(t->toast.file, &t->toast.layout);
    pfs_buf_release(&t->rows.pending);
    pfs_buf_release(&t->toast.pending);
    pfs_buf_release(&t->joined);
    free(t);
}
