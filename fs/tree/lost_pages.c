#include "fs/tree/lost_pages.h"

#include <stdlib.h>

#include "fs/store/store_lost.h"

struct lost_search {
    struct pfs_store *store;
    pfs_lsn lsn;
    void *page;
};

bool pfs_page_is_hidden(struct pfs_store *store, pfs_lsn lsn, uint64_t ino,
                        const struct pfs_ivalue *v, uint64_t block)
{
    const uint64_t start = block * pfs_store_page_size(store);
    struct pfs_page_version version;

    if (start >= v->size)
        return true;
    return pfs_store_read_page(store, ino, block, lsn, NULL, &version) == 0 &&
           pfs_truncations_cut(v->truncations, v->n_truncations, version.lsn) <= start;
}

/* Errors: PFS_ECORRUPT a file shows the page, and it still can't be read. */
static int try_page(void *ctx, const struct pfs_key *key)
{
    const struct lost_search *s = ctx;
    struct pfs_page_version version;
    struct pfs_ivalue v = {0};
    int err = pfs_ivalue_get(s->store, key->a, s->lsn, &v, NULL);

    if (!err && !pfs_page_is_hidden(s->store, s->lsn, key->a, &v, key->b))
        err = pfs_store_read_page(s->store, key->a, key->b, s->lsn, s->page, &version);
    pfs_ivalue_release(&v);
    return err == PFS_ENOENT ? 0 : err;
}

int pfs_tree_has_lost_pages(struct pfs_store *store, pfs_lsn lsn, bool *out)
{
    struct lost_search s = {store, lsn, malloc(pfs_store_page_size(store))};
    const int err =
        s.page ? pfs_store_each_lost(store, try_page, &s) : pfs_fail(PFS_ENOMEM, "out of memory");

    free(s.page);
    *out = err == PFS_ECORRUPT;
    return *out ? 0 : err;
}
