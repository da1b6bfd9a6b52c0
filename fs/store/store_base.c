#include "fs/store/store_base.h"

#include <string.h>

#include "fs/store/delta.h"
#include "fs/store/store_impl.h"

/* When the deltas of a page add up to so many pages, a whole version is cheaper to read. */
#define CHAIN_PAGES 2

/* List the newest version of a page and those that it is based on, down to a whole one. Returns
 * their number, or 0 if they are no base for another delta. */
static unsigned list_chain(const struct pfs_memtable *mt, const struct pfs_key *key,
                           uint32_t page_size,
                           const struct pfs_mem_version *chain[PFS_DELTA_DEPTH_MAX])
{
    const struct pfs_mem_version *v = pfs_memtable_seek(mt, key, PFS_LSN_MAX);
    uint64_t bytes = 0;
    unsigned n = 0;

    if (!v || v->depth >= PFS_DELTA_DEPTH_MAX)
        return 0;
    for (; v && pfs_key_cmp(&v->key, key) == 0; v = pfs_memtable_next(v)) {
        if (n == PFS_DELTA_DEPTH_MAX || v->len > page_size || bytes > CHAIN_PAGES * page_size)
            return 0;
        chain[n++] = v;
        if (v->kind != PFS_KIND_DELTA)
            return v->kind == PFS_KIND_VALUE ? n : 0;
        bytes += v->len;
    }
    return 0;
}

static int build(struct pfs_store *s, const struct pfs_mem_version *const *chain, unsigned n,
                 unsigned char *page)
{
    const uint32_t page_size = s->config.page_size;
    const struct pfs_mem_version *v = chain[--n];
    unsigned char *delta = page + page_size;
    int err = pfs_store_payload(s, v, page);

    memset(page + v->len, 0, page_size - v->len);
    while (n > 0 && !err) {
        v = chain[--n];
        err = pfs_store_payload(s, v, delta);
        if (!err)
            err = pfs_delta_apply(page, page_size, delta, v->len);
    }
    return err;
}

bool pfs_store_delta_base(struct pfs_store *s, uint64_t ino, uint64_t block, void *work,
                          struct pfs_page_version *version_out)
{
    const struct pfs_key key = pfs_key(PFS_KEY_PAGE, ino, block);
    const struct pfs_mem_version *chain[PFS_DELTA_DEPTH_MAX];
    struct pfs_source_set *sources;
    unsigned n;
    bool found;

    if (s->is_view)
        return false;
    sources = pfs_store_sources(s); /* keeps the memtable's journal */
    n = list_chain(sources->memtables[0]->mt, &key, s->config.page_size, chain);
    found = n > 0 && build(s, chain, n, work) == 0;
    if (found) {
        *version_out = (struct pfs_page_version){
            .lsn = chain[0]->lsn, .kind = chain[0]->kind, .depth = chain[0]->depth};
        s->delta_bases++;
    }
    pfs_source_set_put(sources);
    return found;
}
