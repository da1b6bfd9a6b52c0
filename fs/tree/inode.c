#include "fs/tree/inode.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"

#define RELATIME_STALE_NS ((int64_t)(24 * 3600 * PFS_NS_PER_S))

/* Add an empty inode with one reference to the cache. The caller holds the stripe's mu. */
static struct pfs_inode *enter(struct pfs_tree *tree, struct pfs_icache_stripe *stripe,
                               uint64_t ino)
{
    struct pfs_inode *inode = calloc(1, sizeof(*inode));

    if (!inode)
        return NULL;
    inode->ino = ino;
    inode->refs = 1;
    inode->epoch = pfs_recent_epoch(tree->recent);
    if (!pfs_icache_add(stripe, inode)) {
        free(inode);
        return NULL;
    }
    pthread_mutex_init(&inode->mu, NULL);
    pthread_mutex_init(&inode->lent_mu, NULL);
    tree->n_inodes++;
    return inode;
}

static void find_scratch(struct pfs_tree *tree, struct pfs_inode *inode)
{
    const struct pfs_scratch_id id = {tree->config.branch_id, inode->ino, inode->v.btime_ns};

    pfs_scratch_file_put(inode->scratch);
    inode->scratch = S_ISREG(inode->v.mode)
                         ? pfs_scratch_file_of(tree->config.scratch, &id, inode->v.size)
                         : NULL;
}

/* A deleted file can be revived as long as it is in memory, so its data is removed only here. */
static void destroy(struct pfs_tree *tree, struct pfs_inode *inode)
{
    if (inode->scratch && inode->gone)
        pfs_scratch_file_remove(inode->scratch);
    pfs_scratch_file_put(inode->scratch);
    pfs_ivalue_release(&inode->v);
    pthread_mutex_destroy(&inode->mu);
    pthread_mutex_destroy(&inode->lent_mu);
    free(inode);
    tree->n_inodes--;
}

static int load(struct pfs_tree *tree, struct pfs_inode *inode)
{
    const int err =
        pfs_ivalue_get(tree->store, inode->ino, PFS_LSN_MAX, &inode->v, &inode->last_lsn);

    find_scratch(tree, inode);
    inode->journaled_ns = inode->v.mtime_ns;
    if (inode->last_lsn < tree->unnoted)
        inode->last_lsn = tree->unnoted;
    return !err || err == PFS_ENOENT ? err : pfs_context(err, "inode %" PRIu64, inode->ino);
}

void pfs_inode_reload(struct pfs_tree *tree, struct pfs_inode *inode)
{
    pfs_ivalue_release(&inode->v);
    inode->v = (struct pfs_ivalue){0};
    inode->epoch = pfs_recent_epoch(tree->recent);
    inode->no_caps = false;
    inode->load_error = load(tree, inode);
    inode->gone = inode->load_error != 0;
}

int pfs_inode_get(struct pfs_tree *tree, uint64_t ino, struct pfs_inode **out)
{
    struct pfs_icache_stripe *stripe = pfs_icache_stripe(&tree->icache, ino);
    struct pfs_inode *inode;
    int err = 0;

    pthread_mutex_lock(&stripe->mu);
    inode = pfs_icache_find(stripe, ino);
    if (inode) {
        inode->refs++;
        pthread_mutex_unlock(&stripe->mu);
        pfs_mutex_lock(&inode->mu); /* held by the thread that loads the inode */
        err = inode->load_error;
        if (err && err != PFS_ENOENT)
            err = pfs_fail(err, "inode %" PRIu64 " could not be loaded", ino);
        pthread_mutex_unlock(&inode->mu);
    } else {
        inode = enter(tree, stripe, ino);
        if (!inode) {
            pthread_mutex_unlock(&stripe->mu);
            return pfs_fail(PFS_ENOMEM, "out of memory");
        }
        pfs_mutex_lock(&inode->mu);
        pthread_mutex_unlock(&stripe->mu);
        err = load(tree, inode);
        inode->load_error = err;
        pthread_mutex_unlock(&inode->mu);
    }
    if (err) {
        pfs_inode_put(tree, inode, 1);
        return err;
    }
    *out = inode;
    return 0;
}

void pfs_inode_value(const struct pfs_inode *dir, uint32_t mode, const struct pfs_cred *cred,
                     uint64_t now_ns, struct pfs_ivalue *out)
{
    *out = (struct pfs_ivalue){.mode = mode,
                               .nlink = 1,
                               .uid = cred->uid,
                               .gid = cred->gid,
                               .parent = dir->ino,
                               .atime_ns = now_ns,
                               .mtime_ns = now_ns,
                               .ctime_ns = now_ns,
                               .btime_ns = now_ns};
    if (dir->v.mode & S_ISGID) {
        out->gid = dir->v.gid;
        if (S_ISDIR(mode))
            out->mode |= S_ISGID;
    }
}

struct pfs_inode *pfs_inode_new(struct pfs_tree *tree, uint64_t ino, struct pfs_ivalue *v,
                                pfs_lsn lsn)
{
    struct pfs_icache_stripe *stripe = pfs_icache_stripe(&tree->icache, ino);
    struct pfs_inode *inode;

    pthread_mutex_lock(&stripe->mu);
    if (pfs_icache_find(stripe,
                        ino)) { /* a lookup has found the new name already, and loaded the inode */
        pthread_mutex_unlock(&stripe->mu);
        pfs_ivalue_release(v);
        return pfs_inode_get(tree, ino, &inode) ? NULL : inode;
    }
    inode = enter(tree, stripe, ino);
    if (inode) {
        inode->v = *v;
        find_scratch(tree, inode);
        inode->told = PFS_REPORTED_TO_ALL; /* it has no earlier state */
        inode->last_lsn = lsn;
        inode->journaled_ns = v->mtime_ns;
    }
    pthread_mutex_unlock(&stripe->mu);
    if (!inode)
        pfs_ivalue_release(v);
    return inode;
}

/* Remember the inode's last LSN, which is later than its version in the store. Whoever loads the
 * inode again and syncs it must wait for that record, too. */
static void note_lsn(struct pfs_tree *tree, pfs_lsn lsn)
{
    pfs_lsn old = tree->unnoted;

    while (old < lsn && !atomic_compare_exchange_weak(&tree->unnoted, &old, lsn))
        ;
}

void pfs_inode_put(struct pfs_tree *tree, struct pfs_inode *inode, uint64_t count)
{
    struct pfs_icache_stripe *stripe = pfs_icache_stripe(&tree->icache, inode->ino);
    bool last;

    pthread_mutex_lock(&stripe->mu);
    assert(inode->refs >= count);
    /* With a single reference left, only this thread can make the inode dirty; but others may take
     * new references. */
    while (inode->refs == count && inode->dirty && !inode->gone) {
        pthread_mutex_unlock(&stripe->mu);
        pfs_mutex_lock(&inode->mu);
        if (pfs_inode_write_times(tree, inode)) {
            inode->dirty = false; /* already logged; only the times are lost */
            note_lsn(tree, inode->last_lsn);
        }
        pthread_mutex_unlock(&inode->mu);
        pthread_mutex_lock(&stripe->mu);
    }
    inode->refs -= count;
    last = inode->refs == 0;
    if (last)
        pfs_icache_remove(stripe, inode);
    pthread_mutex_unlock(&stripe->mu);
    if (last)
        destroy(tree, inode);
}

void pfs_inode_hand_out(struct pfs_inode *inode)
{
    atomic_fetch_add_explicit(&inode->lookups, 1, memory_order_relaxed);
}

void pfs_tree_forget(struct pfs_tree *tree, uint64_t ino, uint64_t count)
{
    struct pfs_icache_stripe *stripe = pfs_icache_stripe(&tree->icache, ino);
    struct pfs_inode *inode;

    pthread_mutex_lock(&stripe->mu);
    inode = pfs_icache_find(stripe, ino);
    count = inode ? pfs_min64(count, inode->lookups) : 0;
    if (inode)
        inode->lookups -= count;
    pthread_mutex_unlock(&stripe->mu);
    if (count)
        pfs_inode_put(tree, inode, count);
}

int pfs_inode_write_times(struct pfs_tree *tree, struct pfs_inode *inode)
{
    unsigned char bytes[PFS_IVALUE_MAX];
    struct pfs_entry entry = {
        .key = pfs_key(PFS_KEY_INODE, inode->ino, 0), .kind = PFS_KIND_VALUE, .data = bytes};
    pfs_lsn lsn;
    int err;

    if (!inode->dirty || inode->gone || tree->readonly)
        return 0;
    entry.len = pfs_ivalue_encode(&inode->v, bytes);
    err = pfs_store_commit(tree->store, PFS_OP_TIMES, &entry, 1, &lsn);
    if (err)
        return err;
    inode->dirty = false;
    inode->journaled_ns = inode->v.mtime_ns;
    inode->last_lsn = lsn;
    return 0;
}

/* Times are signed: files may be older than 1970. */
static bool atime_due(const struct pfs_tree *tree, const struct pfs_ivalue *v, uint64_t now)
{
    const int64_t atime = (int64_t)v->atime_ns;

    if (tree->config.atime == PFS_ATIME_STRICT)
        return true;
    return atime <= (int64_t)v->mtime_ns || atime <= (int64_t)v->ctime_ns ||
           (int64_t)now - atime >= RELATIME_STALE_NS;
}

bool pfs_inode_accessed(struct pfs_tree *tree, struct pfs_inode *inode)
{
    uint64_t now;
    bool due;

    if (tree->readonly || tree->config.atime == PFS_ATIME_NOATIME)
        return false;
    if (inode->lent && tree->config.atime == PFS_ATIME_RELATIME)
        return false; /* the write under way will leave the file unread since its last change */
    now = pfs_wall_ns();
    pfs_mutex_lock(&inode->mu);
    due = atime_due(tree, &inode->v, now);
    if (due) {
        inode->v.atime_ns = now;
        inode->dirty = true;
    }
    pthread_mutex_unlock(&inode->mu);
    return due;
}

static int write_one(void *ctx, struct pfs_inode *inode)
{
    int err;

    pfs_mutex_lock(&inode->mu);
    err = pfs_inode_write_times(ctx, inode);
    pthread_mutex_unlock(&inode->mu);
    return err;
}

int pfs_inode_write_all(struct pfs_tree *tree)
{
    return pfs_icache_each(&tree->icache, write_one, tree);
}

static int drop_one(void *ctx, struct pfs_inode *inode)
{
    destroy(ctx, inode);
    return 0;
}

void pfs_inode_drop_all(struct pfs_tree *tree)
{
    (void)pfs_icache_each(&tree->icache, drop_one, tree);
}

/* The size that a conventional directory would need. */
static uint64_t dir_bytes(uint64_t names)
{
    return (names + 2) * 32;
}

bool pfs_dir_is_empty(const struct pfs_attr *attr)
{
    return attr->size == dir_bytes(0);
}

static void attr_of_value(uint64_t ino, const struct pfs_ivalue *v, uint32_t page_size,
                          struct pfs_attr *attr)
{
    *attr = (struct pfs_attr){.ino = ino,
                              .mode = v->mode,
                              .nlink = v->nlink,
                              .uid = v->uid,
                              .gid = v->gid,
                              .rdev = v->rdev,
                              .size = v->size,
                              .blocks = v->pages * (page_size / 512),
                              .atime_ns = v->atime_ns,
                              .mtime_ns = v->mtime_ns,
                              .ctime_ns = v->ctime_ns,
                              .btime_ns = v->btime_ns};
    if (S_ISDIR(v->mode)) {
        attr->size = dir_bytes(v->size);
        attr->blocks = (attr->size + 511) / 512;
    } else if (S_ISLNK(v->mode)) {
        attr->blocks = 0;
    }
}

void pfs_inode_attr(const struct pfs_tree *tree, const struct pfs_inode *inode,
                    struct pfs_attr *attr)
{
    attr_of_value(inode->ino, &inode->v, tree->page_size, attr);
    if (inode->scratch)
        pfs_scratch_file_attr(inode->scratch, attr);
}

int pfs_tree_root_attr(struct pfs_store *store, struct pfs_attr *attr)
{
    struct pfs_ivalue v;
    const int err = pfs_ivalue_get(store, PFS_ROOT_INO, PFS_LSN_MAX, &v, NULL);

    if (err)
        return err == PFS_ENOENT ? pfs_fail(err, "the branch is still empty") : err;
    attr_of_value(PFS_ROOT_INO, &v, pfs_store_page_size(store), attr);
    pfs_ivalue_release(&v);
    return 0;
}

void pfs_inode_change_begin(struct pfs_inode_change *c, struct pfs_inode *inode)
{
    c->inode = inode;
    c->v = inode->v;
    c->owns_truncations = false;
}

struct pfs_entry pfs_inode_change_entry(struct pfs_inode_change *c)
{
    return (struct pfs_entry){.key = pfs_key(PFS_KEY_INODE, c->inode->ino, 0),
                              .kind = PFS_KIND_VALUE,
                              .len = pfs_ivalue_encode(&c->v, c->bytes),
                              .data = c->bytes};
}

void pfs_inode_change_apply(struct pfs_inode_change *c, pfs_lsn lsn)
{
    struct pfs_inode *inode = c->inode;

    if (c->owns_truncations) {
        free(inode->v.truncations);
        for (unsigned i = 0; i < c->v.n_truncations; i++)
            if (c->v.truncations[i].lsn == 0)
                c->v.truncations[i].lsn = lsn;
    }
    inode->v = c->v;
    inode->journaled_ns = c->v.mtime_ns;
    inode->last_lsn = lsn;
    inode->dirty = false;
}

void pfs_inode_change_drop(struct pfs_inode_change *c)
{
    if (c->owns_truncations)
        free(c->v.truncations);
    c->owns_truncations = false;
}

int pfs_inode_take_number(struct pfs_tree *tree, uint64_t *out)
{
    *out = pfs_store_new_ino(tree->store);
    if (*out >= pfs_ino_limit(tree->config.branch_id))
        return pfs_fail(PFS_ENOSPC, "all inode numbers are used: copy the files to a new volume");
    return 0;
}
