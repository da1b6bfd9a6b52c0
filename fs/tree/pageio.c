#include "fs/tree/pageio.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/bytes.h"

static void state_of(struct pfs_tree *tree, const struct pfs_inode *inode,
                     struct pfs_read_state *state)
{
    state->ino = inode->ino;
    state->size = inode->v.size;
    state->epoch = inode->epoch;
    state->lsn = pfs_store_head(tree->store);
    state->n_truncations = inode->v.n_truncations;
    if (state->n_truncations)
        memcpy(state->truncations, inode->v.truncations,
               state->n_truncations * sizeof(*state->truncations));
}

void pfs_read_state_lend(struct pfs_tree *tree, struct pfs_inode *inode,
                         struct pfs_read_state *state)
{
    state_of(tree, inode, state);
    inode->lent = state;
}

void pfs_read_state_take_back(struct pfs_inode *inode)
{
    pthread_mutex_lock(&inode->lent_mu);
    inode->lent = NULL;
    pthread_mutex_unlock(&inode->lent_mu);
}

static bool borrow(struct pfs_inode *inode, struct pfs_read_state *state)
{
    const struct pfs_read_state *lent;

    pthread_mutex_lock(&inode->lent_mu);
    lent = inode->lent;
    if (lent)
        *state = *lent;
    pthread_mutex_unlock(&inode->lent_mu);
    return lent != NULL;
}

void pfs_read_state_take(struct pfs_tree *tree, struct pfs_inode *inode,
                         struct pfs_read_state *state)
{
    if (inode->lent && borrow(inode, state) && !pfs_store_has_moved_on(tree->store, state->lsn))
        return;
    pfs_mutex_lock(&inode->mu);
    state_of(tree, inode, state);
    pthread_mutex_unlock(&inode->mu);
}

/* Zero what truncations hide of this version. Returns the offset in the page where that begins. */
static uint32_t cut_off(const struct pfs_tree *tree, const struct pfs_read_state *state,
                        uint64_t block, pfs_lsn version, unsigned char *page)
{
    const uint32_t page_size = tree->page_size;
    const uint64_t start = block * page_size;
    const uint64_t end = pfs_truncations_cut(state->truncations, state->n_truncations, version);
    uint32_t cut;

    if (version == 0 || end >= start + page_size)
        return page_size;
    cut = end <= start ? 0 : (uint32_t)(end - start);
    if (page)
        memset(page + cut, 0, page_size - cut);
    return cut;
}

/* Whether a page that can't be read needn't be, because a truncation hides all of it. */
static bool is_hidden(struct pfs_tree *tree, const struct pfs_read_state *state, uint64_t block,
                      struct pfs_page_version *version_out)
{
    return state->n_truncations > 0 &&
           pfs_store_read_page(tree->store, state->ino, block, state->lsn, NULL, version_out) ==
               0 &&
           cut_off(tree, state, block, version_out->lsn, NULL) == 0;
}

int pfs_pageio_read(struct pfs_tree *tree, const struct pfs_read_state *state, uint64_t block,
                    void *page, struct pfs_page_version *version_out, uint32_t *cut_out)
{
    int err = pfs_store_read_page(tree->store, state->ino, block, state->lsn, page, version_out);

    if (err == PFS_ECORRUPT && is_hidden(tree, state, block, version_out))
        err = 0;
    *cut_out = err ? tree->page_size : cut_off(tree, state, block, version_out->lsn, page);
    return err;
}

int pfs_pageio_sweep(struct pfs_tree *tree, const struct pfs_read_state *state, uint64_t first,
                     uint64_t block, void *page)
{
    struct pfs_page_version version;
    int err =
        pfs_store_sweep_page(tree->store, state->ino, first, block, state->lsn, page, &version);

    if (err == PFS_ECORRUPT && is_hidden(tree, state, block, &version))
        err = 0;
    if (!err)
        (void)cut_off(tree, state, block, version.lsn, page);
    return err;
}

struct pfs_entry pfs_pageio_entry(const struct pfs_tree *tree, uint64_t ino, uint64_t block,
                                  const void *page)
{
    const unsigned char *p = page;
    uint32_t len = tree->page_size;
    struct pfs_entry entry = {.key = pfs_key(PFS_KEY_PAGE, ino, block), .kind = PFS_KIND_ZERO};

    while (len > 0 && pfs_get64(p + len - 8) == 0)
        len -= 8;
    if (len > 0) {
        entry.kind = PFS_KIND_VALUE;
        entry.data = page;
        entry.len = len;
    }
    return entry;
}

/* Commit a record of pages that doesn't have the inode. */
static int commit_pages(struct pfs_tree *tree, struct pfs_inode *inode, enum pfs_op op,
                        struct pfs_entry *entries, unsigned n)
{
    pfs_lsn lsn;
    const int err = pfs_store_commit(tree->store, op, entries, n, &lsn);

    if (!err) {
        inode->last_lsn = inode->written_lsn = lsn;
        inode->dirty = true; /* so that its last LSN is noted when it leaves the cache */
    }
    return err;
}

int pfs_pageio_rewrite(struct pfs_tree *tree, struct pfs_inode *inode, uint64_t block, void *page)
{
    struct pfs_page_version version;
    struct pfs_read_state state;
    struct pfs_entry entry;
    uint32_t cut;
    int err;

    state_of(tree, inode, &state);
    err = pfs_pageio_read(tree, &state, block, page, &version, &cut);
    if (err)
        return err;
    entry = pfs_pageio_entry(tree, inode->ino, block, page);
    inode->epoch = pfs_recent_epoch(tree->recent);
    return commit_pages(tree, inode, PFS_OP_WRITE, &entry, 1);
}

int pfs_pageio_check_dated(const struct pfs_version *v)
{
    if (v->kind != PFS_KIND_LOST)
        return 0;
    return pfs_fail(PFS_ECORRUPT,
                    "inode %" PRIu64 " can't be truncated again until its lost page %" PRIu64
                    " is repaired or overwritten",
                    v->key.a, v->key.b);
}

/* State of pfs_pageio_zero(). */
struct zeroing {
    struct pfs_tree *tree;
    struct pfs_inode *inode;
    struct pfs_read_state state;
    uint64_t from, to;
    pfs_lsn older;
    struct pfs_entry *entries;
    unsigned n;
    unsigned char *edges; /* two pages, for the first and the last block */
    unsigned n_edges;
    uint64_t holes;
    uint64_t next; /* the first block that the scan hasn't passed */
};

static int add_page(struct zeroing *z, const struct pfs_version *v)
{
    uint32_t page_size = z->tree->page_size;
    uint64_t start = v->key.b * page_size;
    uint64_t from = pfs_max64(z->from, start), to = pfs_min64(z->to, start + page_size);
    struct pfs_page_version version;
    unsigned char *page;
    uint32_t cut;
    int err;

    if (v->lsn >= z->older)
        return pfs_pageio_check_dated(v);
    if (z->older == PFS_LSN_MAX &&
        pfs_truncations_cut(z->state.truncations, z->state.n_truncations, v->lsn) <= from)
        return 0; /* already zeroed by a truncation */
    if (from == start && (to == start + page_size || to >= z->state.size)) {
        z->entries[z->n++] = (struct pfs_entry){.key = v->key, .kind = PFS_KIND_DELETE};
        z->holes++;
        return 0;
    }
    assert(z->n_edges < 2);
    page = z->edges + (size_t)z->n_edges++ * page_size;
    err = pfs_pageio_read(z->tree, &z->state, v->key.b, page, &version, &cut);
    if (err)
        return err;
    memset(page + (from - start), 0, to - from);
    z->entries[z->n++] = pfs_pageio_entry(z->tree, z->state.ino, v->key.b, page);
    return 0;
}

static int commit_batch(struct zeroing *z)
{
    const unsigned n = z->n;

    z->n = z->n_edges = 0;
    return n ? commit_pages(z->tree, z->inode, PFS_OP_FALLOCATE, z->entries, n) : 0;
}

/* The scan has found nothing in front of this block. See pfs_pageio_zero_older(). */
static int pass_gap(struct zeroing *z, uint64_t block)
{
    int err = 0;

    for (; z->older != PFS_LSN_MAX && z->next < block && !err; z->next++) {
        z->entries[z->n++] = (struct pfs_entry){.key = pfs_key(PFS_KEY_PAGE, z->state.ino, z->next),
                                                .kind = PFS_KIND_DELETE};
        if (z->n >= PFS_ZERO_BATCH)
            err = commit_batch(z);
    }
    z->next = block + 1;
    return err;
}

static int zero_pages(struct zeroing *z)
{
    uint32_t page_size = z->tree->page_size;
    struct pfs_key a = pfs_key(PFS_KEY_PAGE, z->state.ino, z->from / page_size);
    struct pfs_key b = pfs_key(PFS_KEY_PAGE, z->state.ino, (z->to - 1) / page_size);
    struct pfs_version v;
    struct pfs_scan *scan;
    int err;

    if (z->from >= z->to)
        return 0;
    err = pfs_scan_begin(z->tree->store, &a, &b, PFS_LSN_MAX, &scan);
    if (err)
        return err;
    z->next = a.b;
    while ((err = pfs_scan_next(scan, &v)) == 0) {
        err = pass_gap(z, v.key.b);
        if (!err && z->n == PFS_ZERO_BATCH)
            err = commit_batch(z);
        if (!err)
            err = add_page(z, &v);
        if (err)
            break;
    }
    pfs_scan_end(scan);
    return err == PFS_ENOENT ? pass_gap(z, b.b + 1) : err;
}

int pfs_pageio_zero(struct pfs_tree *tree, struct pfs_inode *inode, uint64_t from, uint64_t to,
                    pfs_lsn older, struct pfs_inode_change *last)
{
    struct zeroing z = {.tree = tree, .inode = inode, .from = from, .to = to, .older = older};
    pfs_lsn lsn;
    int err;

    state_of(tree, inode, &z.state);
    z.entries = malloc((PFS_ZERO_BATCH + 1) * sizeof(*z.entries));
    z.edges = malloc(2 * (size_t)tree->page_size);
    err = z.entries && z.edges ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = zero_pages(&z);
    inode->epoch = pfs_recent_epoch(tree->recent);
    if (!err && last) {
        last->v.pages -= pfs_min64(last->v.pages, z.holes);
        z.entries[z.n++] = pfs_inode_change_entry(last);
        err =
            pfs_capacity_commit(tree, &inode->v, &last->v, PFS_OP_FALLOCATE, z.entries, z.n, &lsn);
        if (!err)
            pfs_inode_change_apply(last, lsn);
    } else if (!err) {
        err = commit_batch(&z);
    }
    free(z.entries);
    free(z.edges);
    return err;
}
