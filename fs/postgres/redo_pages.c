#include "fs/postgres/redo_pages.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"

#define GROUP_BLOCKS 64

/* Neighbouring pages of a file, with a bit for each. */
struct group {
    struct pfs_pg_file_id file;
    uint32_t first;
    uint64_t changed, read;
};

int pfs_redo_pages_add(struct pfs_redo_pages *p, const struct pfs_pg_block_ref *ref)
{
    const uint32_t first = ref->block - ref->block % GROUP_BLOCKS;
    const uint64_t bit = UINT64_C(1) << (ref->block - first);
    struct group *g;
    int err;

    if (ref->fork != 0) /* the maps are small */
        return 0;
    err =
        pfs_oid_map_put(&p->groups, pfs_hash(&ref->file, sizeof(ref->file), first), sizeof(*g), &g);
    if (err || g->changed & bit)
        return err;
    g->file = ref->file;
    g->first = first;
    g->changed |= bit;
    p->n_changed++;
    if (!ref->image && !ref->is_new) {
        g->read |= bit;
        p->n_read++;
    }
    return 0;
}

static int compare_groups(const void *a, const void *b)
{
    const struct group *x = a, *y = b;
    const int by_file = memcmp(&x->file, &y->file, sizeof(x->file));

    return by_file ? by_file : (x->first > y->first) - (x->first < y->first);
}

static void visit_runs(const struct group *g, pfs_redo_run_cb *cb, void *ctx)
{
    unsigned n = 0;

    for (unsigned i = 0; i <= GROUP_BLOCKS; i++) {
        if (i < GROUP_BLOCKS && g->read >> i & 1) {
            n++;
        } else if (n > 0) {
            cb(ctx, &g->file, g->first + (i - n), n);
            n = 0;
        }
    }
}

int pfs_redo_pages_each_run(const struct pfs_redo_pages *p, pfs_redo_run_cb *cb, void *ctx)
{
    struct group *sorted = calloc(p->groups.n + 1, sizeof(*sorted));
    size_t n = 0;

    if (!sorted)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; i < p->groups.n_slots; i++)
        if (p->groups.slots[i].value)
            sorted[n++] = *(const struct group *)p->groups.slots[i].value;
    assert(n == p->groups.n);
    qsort(sorted, n, sizeof(*sorted), compare_groups);
    for (size_t i = 0; i < n; i++)
        visit_runs(&sorted[i], cb, ctx);
    free(sorted);
    return 0;
}

void pfs_redo_pages_release(struct pfs_redo_pages *p)
{
    pfs_oid_map_release(&p->groups, free);
}
