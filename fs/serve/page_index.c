#include "fs/serve/page_index.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/checksum.h"

#define EXTENTS 8192 /* 20 MiB of memory, for 4 GiB in pages of 8 KiB */
#define WAYS    8    /* possible places of each */

struct extent {
    uint32_t branch, era;
    uint64_t ino, number;
    struct pfs_page_digest pages[PFS_EXTENT_PAGES];
};

struct pfs_page_index {
    pthread_mutex_t mu;
    struct extent *extents[EXTENTS]; /* guarded by mu */
    unsigned victim;                 /* guarded by mu */
};

struct pfs_page_index *pfs_page_index_create(void)
{
    struct pfs_page_index *index = calloc(1, sizeof(*index));

    if (index)
        pthread_mutex_init(&index->mu, NULL);
    return index;
}

void pfs_page_index_destroy(struct pfs_page_index *index)
{
    if (!index)
        return;
    for (unsigned i = 0; i < EXTENTS; i++)
        free(index->extents[i]);
    pthread_mutex_destroy(&index->mu);
    free(index);
}

static bool has(const struct extent *e, const struct pfs_page_query *q, const struct pfs_key *key)
{
    return e && e->branch == q->branch && e->era == q->era && e->ino == key->a &&
           e->number == key->b / PFS_EXTENT_PAGES;
}

/* Where the extent is, or else where it should go. The extents of a file have successive sets of
 * places, so files displace each other only when the index is nearly full. */
static struct extent **place(struct pfs_page_index *index, const struct pfs_page_query *q,
                             const struct pfs_key *key)
{
    const uint64_t hash = pfs_hash(&key->a, sizeof(key->a), q->branch);
    struct extent **set = &index->extents[(hash + key->b / PFS_EXTENT_PAGES) * WAYS % EXTENTS];

    for (unsigned i = 0; i < WAYS; i++)
        if (!set[i] || has(set[i], q, key))
            return &set[i];
    return &set[index->victim % WAYS];
}

/* A version is the newest from its own LSN to newest_at. That must meet [floor, lsn]. */
static bool answers(const struct pfs_page_digest *d, const struct pfs_page_query *q)
{
    return d->newest_at && d->lsn <= q->lsn && q->floor <= d->newest_at;
}

uint64_t pfs_page_index_get(struct pfs_page_index *index, const struct pfs_page_query *q,
                            const struct pfs_key *first, unsigned n, struct pfs_page_digest *out)
{
    const unsigned at = first->b % PFS_EXTENT_PAGES;
    const struct extent *e;
    uint64_t found = 0;

    assert(at + n <= PFS_EXTENT_PAGES && q->floor <= q->lsn);
    pthread_mutex_lock(&index->mu);
    e = *place(index, q, first);
    if (!has(e, q, first))
        n = 0;
    for (unsigned i = 0; i < n; i++)
        if (answers(&e->pages[at + i], q)) {
            out[i] = e->pages[at + i];
            found |= UINT64_C(1) << i;
        }
    pthread_mutex_unlock(&index->mu);
    return found;
}

void pfs_page_index_put(struct pfs_page_index *index, const struct pfs_page_query *q,
                        const struct pfs_key *first, uint64_t which,
                        const struct pfs_page_digest *digests)
{
    const unsigned at = first->b % PFS_EXTENT_PAGES;
    struct extent **e;

    pthread_mutex_lock(&index->mu);
    index->victim++;
    e = place(index, q, first);
    if (!has(*e, q, first) && (*e || (*e = malloc(sizeof(**e))) != NULL))
        **e = (struct extent){.branch = q->branch,
                              .era = q->era,
                              .ino = first->a,
                              .number = first->b / PFS_EXTENT_PAGES};
    for (unsigned i = 0; *e && at + i < PFS_EXTENT_PAGES; i++)
        if (which >> i & 1)
            (*e)->pages[at + i] = digests[i];
    pthread_mutex_unlock(&index->mu);
}

/* A bit for each page of which the memtable has a version that its digest doesn't account for. */
static uint64_t replaced_pages(const struct extent *e, const struct pfs_memtable *mt)
{
    const struct pfs_key first = pfs_key(PFS_KEY_PAGE, e->ino, e->number * PFS_EXTENT_PAGES);
    const struct pfs_key last = pfs_key(PFS_KEY_PAGE, e->ino, first.b + PFS_EXTENT_PAGES - 1);
    const struct pfs_mem_version *v = pfs_memtable_seek(mt, &first, PFS_LSN_MAX);
    uint64_t replaced = 0;

    for (; v && pfs_key_cmp(&v->key, &last) <= 0; v = pfs_memtable_next(v)) {
        const uint64_t i = v->key.b - first.b;

        if (v->lsn > e->pages[i].newest_at)
            replaced |= UINT64_C(1) << i;
    }
    return replaced;
}

/* A digest from before the memtable's start stays behind: its page may have changed in between. */
static void advance_extent(struct extent *e, const struct pfs_memtable *mt, pfs_lsn end)
{
    const uint64_t replaced = replaced_pages(e, mt);
    const pfs_lsn start = pfs_memtable_start(mt);

    assert(start > 0); /* so unknown digests stay unknown */
    for (unsigned i = 0; i < PFS_EXTENT_PAGES; i++) {
        struct pfs_page_digest *d = &e->pages[i];

        if (start <= d->newest_at && d->newest_at < end && !(replaced >> i & 1))
            d->newest_at = end;
    }
}

void pfs_page_index_advance(struct pfs_page_index *index, uint32_t branch,
                            const struct pfs_memtable *mt, pfs_lsn end)
{
    for (unsigned i = 0; i < EXTENTS; i++) {
        pthread_mutex_lock(&index->mu); /* for one extent at a time, since reads wait for it */
        if (index->extents[i] && index->extents[i]->branch == branch)
            advance_extent(index->extents[i], mt, end);
        pthread_mutex_unlock(&index->mu);
    }
}
