#include "apps/undo/update_chunks.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "base/bytes.h"

#define CHUNK_ROWS  64  /* each has a bit in undo_done_N */
#define COLUMNS_MAX 800 /* a query selects each twice, and Postgres allows 1,664 */
#define TEXTS_BYTES (2 << 20)

int pfs_update_chunks_add(struct pfs_update_chunks *c, const struct pfs_pg_row_change *change)
{
    const size_t n = c->n_columns;
    size_t row_bytes = 20;

    if (!change->old_row || !change->new_row || change->contested || !n || n > COLUMNS_MAX)
        return 1;
    if ((!c->texts && !(c->texts = malloc(TEXTS_BYTES))) ||
        pfs_array_grow(&c->values, c->n_rows, 1, 2 * n * sizeof(*c->values)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    const char **to = c->values + 2 * n * c->n_rows;

    for (size_t i = 0; i < 2 * n; i++) {
        const char *value = i < n ? change->old_row[i] : change->new_row[i - n];
        const size_t size = value ? strlen(value) + 1 : 1;

        row_bytes += size;
        if (!value) {
            to[i] = NULL;
        } else if (i >= n && to[i - n] && strcmp(value, to[i - n]) == 0) {
            to[i] = to[i - n];
        } else if (size <= TEXTS_BYTES - c->texts_bytes) {
            to[i] = memcpy(c->texts + c->texts_bytes, value, size);
            c->texts_bytes += size;
        } else {
            return 1;
        }
    }
    c->n_rows++;
    c->row_bytes += row_bytes;
    return 0;
}

const char *const *pfs_update_chunks_row(const struct pfs_update_chunks *c, size_t row, bool after)
{
    return c->values + (2 * row + after) * c->n_columns;
}

/* An element of an array, as array_in() reads it, with the character that precedes it. */
static int add_element(struct pfs_buf *b, char separator, const char *value)
{
    const char *text = value ? value : "NULL";
    const size_t len = strlen(text);
    const int err = pfs_buf_reserve(b, 2 * len + 3);

    if (err)
        return err;
    b->data[b->len++] = (unsigned char)separator;
    if (!value ||
        (len && !text[strcspn(text, "\"\\{}, \t\n\r\v\f")] && strcasecmp(text, "NULL") != 0))
        return pfs_buf_add(b, text, len);
    b->data[b->len++] = '"';
    for (; *text; text++) {
        if (*text == '"' || *text == '\\')
            b->data[b->len++] = '\\';
        b->data[b->len++] = (unsigned char)*text;
    }
    b->data[b->len++] = '"';
    return 0;
}

/* values: a chunk's first row. i: counts through its columns before the update, and then after. */
static int put_column(const char *const *values, size_t n_rows, size_t n, size_t i,
                      struct pfs_buf *b, FILE *f)
{
    bool is_needed = i < n;
    int err = 0;

    for (size_t row = 0; row < n_rows && !is_needed; row++)
        is_needed = values[2 * n * row + i] != values[2 * n * row + i - n];
    b->len = 0;
    for (size_t row = 0; row < n_rows && is_needed && !err; row++)
        err = add_element(b, row ? ',' : '{', values[2 * n * row + i]);
    if (!err && !(err = pfs_buf_add(b, "}", 2)))
        pfs_pg_put_value(f, is_needed ? (const char *)b->data : NULL);
    return err;
}

int pfs_update_chunks_put(const struct pfs_update_chunks *c, struct pfs_buf *scratch, FILE *f)
{
    const size_t n = c->n_columns;
    int err = 0;

    for (size_t first = 0; first < c->n_rows && !err; first += CHUNK_ROWS) {
        fputs(first ? ",\n[" : "[", f);
        for (size_t i = 0; i < 2 * n && !err; i++) {
            err = put_column(pfs_update_chunks_row(c, first, false),
                             pfs_min64(CHUNK_ROWS, c->n_rows - first), n, i, scratch, f);
            fputc(i + 1 < 2 * n ? ',' : ']', f);
        }
    }
    return err;
}

void pfs_update_chunks_release(struct pfs_update_chunks *c)
{
    free(c->values);
    free(c->texts);
    *c = (struct pfs_update_chunks){.n_columns = c->n_columns};
}
