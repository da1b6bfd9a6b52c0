#include "fs/store/record_ends.h"

#include <assert.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "fs/store/marks/marks.h"

#define UNIT    8 /* bytes; all records are padded to a multiple */
#define STRETCH 2048
#define REACH   ((uint64_t)UINT32_MAX * UNIT) /* from the first end in a stretch to the last one */

struct pfs_key pfs_record_ends_key(void)
{
    return pfs_key(PFS_KEY_MARK, PFS_MARK_ENDS, 0);
}

static int by_lsn(const void *x, const void *y)
{
    const pfs_lsn *a = x, *b = y;

    return *a < *b ? -1 : *a > *b;
}

/* Collect the ends of the memtable's records in ascending order. Every record has a version of some
 * key. The caller frees *out. */
static int collect(const struct pfs_memtable *mt, pfs_lsn **out, size_t *n_out)
{
    pfs_lsn *ends = malloc((pfs_memtable_count(mt) + 1) * sizeof(*ends));
    size_t n = 0, kept = 0;

    if (!ends)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (const struct pfs_mem_version *v = pfs_memtable_first(mt); v; v = pfs_memtable_next(v))
        ends[n++] = v->lsn;
    assert(n <= pfs_memtable_count(mt));
    qsort(ends, n, sizeof(*ends), by_lsn);
    for (size_t i = 0; i < n; i++)
        if (kept == 0 || ends[i] != ends[kept - 1])
            ends[kept++] = ends[i];
    *out = ends;
    *n_out = kept;
    return 0;
}

/* The index where the stretch that begins at ends[begin] ends. */
static size_t stretch_end(const pfs_lsn *ends, size_t n, size_t begin)
{
    size_t end = begin + 1;

    while (end < n && end - begin < STRETCH && ends[end] - ends[begin] <= REACH)
        end++;
    return end;
}

static int write_stretch(struct pfs_layer_writer *w, const pfs_lsn *ends, size_t n)
{
    unsigned char value[(STRETCH - 1) * 4];
    struct pfs_version v = {.key = pfs_record_ends_key(),
                            .lsn = ends[0],
                            .kind = PFS_KIND_VALUE,
                            .len = (uint32_t)(n - 1) * 4,
                            .data = value};

    for (size_t i = 1; i < n; i++)
        pfs_put32(value + (i - 1) * 4, (uint32_t)((ends[i] - ends[0]) / UNIT));
    return pfs_layer_writer_add(w, &v);
}

int pfs_record_ends_write(const struct pfs_memtable *mt, struct pfs_layer_writer *w)
{
    size_t *begins = NULL, n = 0, n_stretches = 0;
    pfs_lsn *ends = NULL;
    int err = collect(mt, &ends, &n);

    if (!err) {
        begins = malloc((n + 1) * sizeof(*begins));
        if (!begins)
            err = pfs_fail(PFS_ENOMEM, "out of memory");
    }
    for (size_t i = 0; i < n && !err; i = stretch_end(ends, n, i))
        begins[n_stretches++] = i;
    while (n_stretches > 0 && !err) {
        const size_t begin = begins[--n_stretches];

        err = write_stretch(w, ends + begin, stretch_end(ends, n, begin) - begin);
    }
    free(begins);
    free(ends);
    return err;
}

int pfs_record_ends_find(const void *data, size_t len, pfs_lsn first, pfs_lsn lsn, pfs_lsn *out)
{
    const unsigned char *p = data;
    uint32_t last = 0;

    *out = first;
    if (len % 4 != 0)
        return pfs_fail(PFS_ECORRUPT, "the ends of records from LSN %s on have %zu bytes",
                        pfs_lsn_print(first).s, len);
    for (size_t i = 0; i < len; i += 4) {
        const uint32_t end = pfs_get32(p + i);

        if (end <= last)
            return pfs_fail(PFS_ECORRUPT, "the ends of records from LSN %s on are out of order",
                            pfs_lsn_print(first).s);
        if (first + (uint64_t)end * UNIT > lsn)
            break;
        *out = first + (uint64_t)end * UNIT;
        last = end;
    }
    return 0;
}
