/* Writes files. Each call is one record: the pages, and the inode if its size or its journaled
 * times change.
 *
 * Finding a page's previous version and encoding a delta against it takes most of a write's time,
 * so whole pages are encoded before the inode is locked. Under the lock, a delta is encoded again
 * if the page may have changed meanwhile: a write changes its pfs_recent_writes(), and anything
 * else the inode's epoch. */
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "fs/store/delta.h"
#include "fs/tree/name.h"
#include "fs/tree/pageio.h"
#include "fs/tree/truncate.h"
#include "fs/tree/xattr.h"

#define MAX_PAGES (PFS_IO_MAX / 4096 + 1)
/* After so many writes in a row that were unlike their bases, only one in as many looks for one. */
#define UNRELATED_MAX 16

/* One page of a write. */
struct page {
    const void *bytes; /* all of its new contents */
    uint64_t writes;   /* pfs_recent_writes() before it was encoded ahead */
    bool keep;         /* it is likely to be written again soon */
};

/* Buffers for a write, besides the caller's; each thread keeps its own. */
struct scratch {
    struct pfs_entry entries[MAX_PAGES + 2];
    struct page pages[MAX_PAGES]; /* those of the first entries */
    struct pfs_inode_change change;
    struct pfs_read_state state, before; /* for the write itself, and for reads meanwhile */
    unsigned char edges[2][65536]; /* the first and the last page, if they are written partially */
    unsigned char base[65536];     /* for pfs_store_delta_base() */
    unsigned char deltas[PFS_IO_MAX / 2 + 65536];
    unsigned char caps[PFS_DENTRY_FIXED];
};

static pthread_key_t scratch_key;
static pthread_once_t scratch_once = PTHREAD_ONCE_INIT;

static void make_key(void)
{
    if (pthread_key_create(&scratch_key, free))
        abort();
}

static struct scratch *get_scratch(void)
{
    struct scratch *s;

    pthread_once(&scratch_once, make_key);
    s = pthread_getspecific(scratch_key);
    if (!s) {
        s = malloc(sizeof(*s));
        if (s && pthread_setspecific(scratch_key, s)) {
            free(s);
            s = NULL;
        }
    }
    return s;
}

struct writing {
    struct pfs_tree *tree;
    struct pfs_inode *inode;
    struct scratch *s;
    struct pfs_old_bytes old; /* of the range [old_off, old_end); zeros if the caller has none */
    uint64_t old_off, old_end;
    uint64_t ahead_epoch; /* the inode's epoch when whole pages were encoded ahead, or 0 */
    unsigned n;           /* number of entries */
    unsigned n_edges;
    size_t delta_len;   /* used part of s->deltas */
    uint64_t new_pages; /* pages that held no data before */
    bool sparse;        /* the file has holes: check for each page whether it is new */
    bool unrelated;     /* a page was unlike its base, as in a reused log: read no more bases */
    unsigned caps;      /* number of attributes that the write removes: 1 or 0 */
};

/* Count a page if it is new. One in a damaged block is taken to have had data. */
static int count_page(struct writing *w, uint64_t block)
{
    struct pfs_page_version version;
    uint32_t cut;
    int err;

    if (block >= pfs_pages_of(w->tree, w->s->state.size)) {
        w->new_pages++;
        return 0;
    }
    if (!w->sparse)
        return 0;
    err = pfs_pageio_read(w->tree, &w->s->state, block, NULL, &version, &cut);
    if (!err && !pfs_pageio_present(&version, cut))
        w->new_pages++;
    return err == PFS_ECORRUPT ? 0 : err;
}

/* Where the next delta goes, and how long it may be. */
static unsigned char *delta_buffer(struct writing *w, size_t *cap_out)
{
    *cap_out = pfs_min64(w->tree->page_size / 2, sizeof(w->s->deltas) - w->delta_len);
    return w->s->deltas + w->delta_len;
}

/* The entry for the delta that was encoded there. */
static struct pfs_entry delta_entry(struct writing *w, uint64_t block, size_t len, unsigned depth)
{
    const unsigned char *data = w->s->deltas + w->delta_len;

    w->delta_len += (len + 7) & ~(size_t)7;
    return (struct pfs_entry){.key = pfs_key(PFS_KEY_PAGE, w->inode->ino, block),
                              .kind = PFS_KIND_DELTA,
                              .depth = (uint8_t)depth,
                              .len = (uint32_t)len,
                              .data = data};
}

/* The caller's copy of a page, if that is the newest version and may get another delta. */
static const void *given_base(const struct writing *w, uint64_t block,
                              struct pfs_page_version *version_out)
{
    const uint64_t off = block * w->tree->page_size;

    if (!w->old.lsn || off < w->old_off || off + w->tree->page_size > w->old_end)
        return NULL;
    if (!pfs_store_delta_base(w->tree->store, w->inode->ino, block, NULL, version_out))
        return NULL;
    return version_out->lsn <= w->old.lsn ? w->old.bytes + (off - w->old_off) : NULL;
}

/* Read the previous version of a page into s->base, if the store has it at hand. */
static const void *stored_base(struct writing *w, uint64_t block,
                               struct pfs_page_version *version_out)
{
    if (!w->unrelated && w->inode->unrelated > UNRELATED_MAX) {
        w->inode->unrelated--;
        w->unrelated = true;
    }
    if (w->unrelated ||
        !pfs_store_delta_base(w->tree->store, w->inode->ino, block, w->s->base, version_out))
        return NULL;
    return w->s->base;
}

/* The previous version of a page, or NULL. One that a truncation cuts off is no base, since merges
 * may drop it. */
static const void *find_base(struct writing *w, uint64_t block,
                             struct pfs_page_version *version_out)
{
    const struct pfs_read_state *state = &w->s->state;
    const void *base = given_base(w, block, version_out);

    if (!base && !(base = stored_base(w, block, version_out)))
        return NULL;
    const uint64_t cut =
        pfs_truncations_cut(state->truncations, state->n_truncations, version_out->lsn);

    return cut >= (block + 1) * w->tree->page_size ? base : NULL;
}

/* The entry for a page that isn't in the cache. A new page has no base. One that is mostly empty is
 * cheap as it is, and is probably the end of a log, which needs all of its depth for the writes
 * that follow. */
static struct pfs_entry uncached_entry(struct writing *w, uint64_t block, const void *page)
{
    struct pfs_tree *tree = w->tree;
    struct pfs_entry whole = pfs_pageio_entry(tree, w->inode->ino, block, page);
    struct pfs_page_version base;
    const void *base_bytes;

    if (block >= pfs_pages_of(tree, w->s->state.size) || whole.len <= tree->page_size / 2)
        return whole;
    if ((base_bytes = find_base(w, block, &base))) {
        size_t cap;
        unsigned char *delta = delta_buffer(w, &cap);
        const size_t len = pfs_delta_encode(base_bytes, page, tree->page_size, delta, cap);

        if (len) {
            w->inode->unrelated = 0;
            return delta_entry(w, block, len, base.depth + 1U);
        }
        w->unrelated = true;
        if (++w->inode->unrelated > UNRELATED_MAX)
            w->inode->unrelated = 2 * UNRELATED_MAX - 1;
    }
    whole.depth = PFS_DELTA_DEPTH_SPARE;
    return whole;
}

/* The entry for a page's new contents: a delta if the previous version is at hand, else a value. */
static struct pfs_entry page_entry(struct writing *w, uint64_t block, const void *page)
{
    struct pfs_recent_delta delta = {0};

    delta.out = delta_buffer(w, &delta.cap);
    if (!pfs_recent_delta(w->tree->recent, w->s->state.epoch, block, page, &delta))
        return uncached_entry(w, block, page);
    return delta.len ? delta_entry(w, block, delta.len, delta.depth)
                     : pfs_pageio_entry(w->tree, w->inode->ino, block, page);
}

/* Encode the whole pages of a write. The caller doesn't hold the inode's mu. */
static void encode_ahead(struct writing *w, const unsigned char *buf, size_t size, uint64_t off)
{
    const uint32_t page_size = w->tree->page_size;
    const uint64_t first = off / page_size, end = (off + size) / page_size;
    struct scratch *s = w->s;

    pfs_read_state_take(w->tree, w->inode, &s->state);
    w->ahead_epoch = s->state.epoch;
    for (uint64_t block = pfs_pages_of(w->tree, off); block < end; block++) {
        s->pages[block - first].writes = pfs_recent_writes(w->tree->recent, s->state.epoch, block);
        s->entries[block - first] = page_entry(w, block, buf + (block * page_size - off));
    }
}

/* Whether the next entry, for a whole page, was encoded ahead and is still right. */
static bool is_encoded(const struct writing *w, uint64_t block)
{
    const uint64_t epoch = w->inode->epoch;

    return w->ahead_epoch == epoch &&
           (w->s->entries[w->n].kind != PFS_KIND_DELTA ||
            w->s->pages[w->n].writes == pfs_recent_writes(w->tree->recent, epoch, block));
}

static void add_whole(struct writing *w, uint64_t block, const void *page, bool keep)
{
    if (!is_encoded(w, block))
        w->s->entries[w->n] = page_entry(w, block, page);
    w->s->pages[w->n++] = (struct page){.bytes = page, .keep = keep};
}

/* Whether a write has all that the file has of a page, which then needn't be readable. */
static bool replaces_last_page(const struct writing *w, uint64_t block, size_t in_page, size_t len)
{
    return in_page == 0 && block * w->tree->page_size + len >= w->s->state.size;
}

/* Add a page of which only [in_page, in_page + len) is written. */
static int add_part(struct writing *w, uint64_t block, size_t in_page, const void *buf, size_t len)
{
    struct pfs_tree *tree = w->tree;
    struct pfs_page_version version;
    unsigned char *page;
    uint8_t depth;
    uint32_t cut;
    int err;

    assert(w->n_edges < 2);
    page = w->s->edges[w->n_edges++];
    if (!pfs_recent_get(tree->recent, w->inode->epoch, block, page, &depth)) {
        if (block >= pfs_pages_of(tree, w->s->state.size)) {
            memset(page, 0, tree->page_size); /* the page is a hole */
        } else {
            err = pfs_pageio_read(tree, &w->s->state, block, page, &version, &cut);
            if (err == PFS_ECORRUPT && replaces_last_page(w, block, in_page, len))
                memset(page, 0, tree->page_size);
            else if (err)
                return err;
            /* A page as it is in the store can be the base of a delta. A hole, or a page cut off by
             * a truncation, is written whole. */
            if (!err && pfs_pageio_present(&version, cut) && cut == tree->page_size)
                pfs_recent_put(tree->recent, w->inode->epoch, block, page, version.depth);
        }
    }
    memcpy(page + in_page, buf, len);
    w->s->entries[w->n] = page_entry(w, block, page);
    w->s->pages[w->n++] = (struct page){.bytes = page, .keep = true};
    return 0;
}

static int add_pages(struct writing *w, const unsigned char *buf, size_t size, uint64_t off)
{
    uint32_t page_size = w->tree->page_size;
    int err = 0;

    while (size > 0 && !err) {
        uint64_t block = off / page_size;
        size_t in_page = off % page_size;
        size_t part = (size_t)pfs_min64(size, page_size - in_page);

        err = count_page(w, block);
        if (!err && part == page_size)
            /* Only the last page is likely to be written again soon. */
            add_whole(w, block, buf, part == size);
        else if (!err)
            err = add_part(w, block, in_page, buf, part);
        buf += part;
        off += part;
        size -= part;
    }
    return err;
}

/* Writing to a program removes its capabilities. The kernel does that, except for files that are
 * open in direct mode. */
static int add_caps(struct writing *w)
{
    struct pfs_inode *inode = w->inode;
    int err;

    if (inode->v.n_xattrs == 0 || inode->no_caps)
        return 0;
    err = pfs_xattr_clear_entry(w->tree, inode, PFS_XATTR_CAPS, w->s->caps, &w->s->entries[w->n]);
    if (!err) {
        w->caps = 1;
        w->n++;
    }
    inode->no_caps = err == PFS_ENODATA;
    return err == PFS_ENODATA ? 0 : err;
}

/* Update the inode. Returns whether the record must contain it. */
static bool change_inode(struct writing *w, uint64_t end, bool kill_priv)
{
    struct pfs_inode_change *c = &w->s->change;
    bool must;

    pfs_inode_change_begin(c, w->inode);
    c->v.mtime_ns = c->v.ctime_ns = pfs_wall_ns();
    c->v.pages += w->new_pages;
    c->v.n_xattrs -= w->caps;
    must = w->new_pages > 0 || w->caps > 0 || end > c->v.size ||
           c->v.mtime_ns / PFS_NS_PER_S != w->inode->journaled_ns / PFS_NS_PER_S;
    if (end > c->v.size)
        c->v.size = end;
    return (kill_priv && pfs_ivalue_kill_priv(&c->v, w->tree->config.in_group)) || must;
}

static void remember_pages(const struct writing *w, unsigned n_pages)
{
    for (unsigned i = 0; i < n_pages; i++)
        pfs_recent_written(w->tree->recent, w->inode->epoch, w->s->entries[i].key.b,
                           w->s->pages[i].bytes, w->s->entries[i].depth, w->s->pages[i].keep);
}

static int write_locked(struct writing *w, const void *buf, size_t size, uint64_t off,
                        bool kill_priv)
{
    struct scratch *s = w->s;
    struct pfs_inode *inode = w->inode;
    bool with_inode = false;
    unsigned n_pages;
    pfs_lsn lsn;
    int err;

    pfs_read_state_lend(w->tree, inode, &s->before);
    s->state = s->before;
    s->state.lsn = PFS_LSN_MAX; /* nobody else can write while we hold mu */
    w->sparse = inode->v.pages < pfs_pages_of(w->tree, inode->v.size);
    err = add_pages(w, buf, size, off);
    n_pages = w->n;
    if (!err)
        err = add_caps(w);
    if (!err) {
        with_inode = change_inode(w, off + size, kill_priv);
        if (with_inode)
            s->entries[w->n++] = pfs_inode_change_entry(&s->change);
        err = pfs_capacity_commit(w->tree, &inode->v, &s->change.v, PFS_OP_WRITE, s->entries, w->n,
                                  &lsn);
    }
    pfs_read_state_take_back(inode);
    if (err)
        return err;
    remember_pages(w, n_pages);
    if (w->tree->config.observer)
        w->tree->config.observer->written(w->tree, inode, buf, size, off);
    if (with_inode) {
        pfs_inode_change_apply(&s->change, lsn);
    } else {
        inode->v.mtime_ns = s->change.v.mtime_ns;
        inode->v.ctime_ns = s->change.v.ctime_ns;
        inode->dirty = true;
        inode->last_lsn = inode->written_lsn = lsn;
    }
    return 0;
}

/* Write the data of a scratch file to its inode, after dropping what a crash has left there. */
static int copy_scratch(struct pfs_tree *tree, struct pfs_inode *inode, struct pfs_scratch_file *f)
{
    struct scratch *s = get_scratch();
    void *buf = s ? malloc(PFS_IO_MAX) : NULL;
    size_t len = PFS_IO_MAX;
    int err;

    if (!buf)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_truncate(tree, inode, 0);
    for (uint64_t off = 0; !err && len == PFS_IO_MAX; off += len) {
        struct writing w = {.tree = tree, .inode = inode, .s = s};

        err = pfs_scratch_file_read(f, buf, PFS_IO_MAX, off, &len);
        if (!err && len > 0)
            err = write_locked(&w, buf, len, off, false);
    }
    free(buf);
    return err ? err : PFS_FAILPOINT("scratch-copied");
}

bool pfs_inode_spill(struct pfs_tree *tree, struct pfs_inode *inode, int err)
{
    struct pfs_scratch_file *f = inode->scratch;
    const uint64_t capacity = err == PFS_ENOSPC && f && !inode->gone ? pfs_capacity_of(tree) : 0;
    struct pfs_attr attr;
    uint64_t used;

    if (!capacity || pfs_tree_used_bytes(tree, true, &used))
        return false;
    pfs_scratch_file_attr(f, &attr);
    if (used + attr.size > capacity + inode->v.size || !pfs_scratch_file_begin_move(f))
        return false;
    pfs_blocking();
    inode->scratch = NULL;
    if (copy_scratch(tree, inode, f)) {
        (void)!pfs_truncate(tree, inode, 0);
        inode->scratch = f;
        return false;
    }
    pfs_scratch_file_end_move(f);
    pfs_scratch_file_put(f);
    return true;
}

static int write_file(struct pfs_tree *tree, struct pfs_handle *handle, const void *buf,
                      size_t size, uint64_t off, unsigned how, struct pfs_old_bytes old)
{
    struct writing w = {.tree = tree,
                        .inode = handle->inode,
                        .s = get_scratch(),
                        .old = old,
                        .old_off = off,
                        .old_end = off + size};
    pfs_lsn lsn;
    int err;

    if (tree->readonly)
        return PFS_EROFS;
    if (!w.s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (size > PFS_IO_MAX)
        return PFS_EINVAL;
    if (off > PFS_FILE_MAX || size > PFS_FILE_MAX - off)
        return PFS_EFBIG;
    if (size == 0)
        return 0;
    if (size >= tree->page_size && !handle->scratch)
        encode_ahead(&w, buf, size, off);
    pfs_mutex_lock(&handle->inode->mu);
    if (pfs_handle_has_scratch(handle)) {
        err = pfs_scratch_file_write(handle->scratch, buf, size, off);
        if (!pfs_inode_spill(tree, handle->inode, err)) {
            pthread_mutex_unlock(&handle->inode->mu);
            return err;
        }
    }
    err = write_locked(&w, buf, size, off, how & PFS_WRITE_KILL_PRIV);
    lsn = handle->inode->last_lsn;
    pthread_mutex_unlock(&handle->inode->mu);
    if (!err && how & PFS_WRITE_SYNC)
        err = pfs_store_sync(tree->store, lsn);
    if (!err && how & PFS_WRITE_SYNC)
        err = pfs_store_await_upload(tree->store, lsn);
    return err;
}

int pfs_file_write(struct pfs_tree *tree, struct pfs_handle *handle, const void *buf, size_t size,
                   uint64_t off, unsigned how)
{
    return write_file(tree, handle, buf, size, off, how, (struct pfs_old_bytes){0});
}

int pfs_file_write_over(struct pfs_tree *tree, struct pfs_handle *handle, const void *buf,
                        size_t size, uint64_t off, struct pfs_old_bytes old)
{
    return write_file(tree, handle, buf, size, off, 0, old);
}
