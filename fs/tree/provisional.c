#include "fs/tree/provisional.h"

#include <sys/stat.h>

#include "base/array.h"
#include "base/blocking.h"
#include "fs/tree/inode.h"
#include "fs/tree/stand_ins.h"

bool pfs_tree_is_provisional(const struct pfs_tree *tree)
{
    return tree->provisional;
}

/* An inherited file is one that the branch hasn't changed. */
bool pfs_tree_hides(struct pfs_tree *tree, const char *name, uint64_t ino)
{
    const struct pfs_tree_observer *observer = tree->config.observer;
    struct pfs_ivalue v;
    pfs_lsn version;

    if (!tree->readonly || !tree->config.provisional || !observer || !observer->drops(name) ||
        pfs_ivalue_get(tree->store, ino, PFS_LSN_MAX, &v, &version))
        return false;
    pfs_ivalue_release(&v);
    return version <= tree->config.fork;
}

/* --- becoming the writer's tree --------------------------------------------------------------- */

/* Whether files may have changed after lsn. Heads can't be compared: every election moves one. */
static bool has_changed(struct pfs_store *store, pfs_lsn lsn)
{
    const struct pfs_key from = pfs_key(PFS_KEY_INODE, 0, 0);
    const struct pfs_key to = pfs_key(PFS_KEY_PAGE, UINT64_MAX, UINT64_MAX);
    const pfs_lsn head = pfs_store_head(store);
    struct pfs_version v;
    struct pfs_scan *scan;
    int err;

    if (head == lsn)
        return false;
    if (head < lsn || pfs_scan_changes_begin(store, &from, &to, lsn, head, &scan))
        return true;
    err = pfs_scan_next(scan, &v);
    pfs_scan_end(scan);
    return err != PFS_ENOENT;
}

/* An inode that isn't open leaves the cache. The others are loaded again. */
static int renew(void *ctx, struct pfs_inode *inode)
{
    struct pfs_tree *tree = ctx;

    if (S_ISREG(inode->v.mode) &&
        pfs_array_grow(&tree->old_sizes, tree->n_old_sizes, 1, sizeof(*tree->old_sizes)) == 0)
        tree->old_sizes[tree->n_old_sizes++] = (struct pfs_old_size){inode->ino, inode->v.size};
    if (inode->refs == inode->lookups)
        pfs_tree_forget(tree, inode->ino, inode->lookups);
    else
        pfs_inode_reload(tree, inode);
    return 0;
}

int pfs_tree_take_store(struct pfs_tree *tree, struct pfs_store *store, enum pfs_atime atime,
                        bool *changed)
{
    bool fresh;
    int err;

    *changed = pfs_stand_ins_drop(tree) || has_changed(store, pfs_store_head(tree->store));
    tree->store = tree->config.store = store;
    tree->config.atime = atime;
    tree->readonly = false;
    tree->unnoted = pfs_store_head(store);
    fresh = pfs_tree_is_fresh(tree);
    err = pfs_tree_ensure_root(tree);
    if (!err)
        err = pfs_tree_reap_orphans(tree);
    if (!err && (*changed || tree->lacked_root))
        (void)pfs_icache_each(&tree->icache, renew, tree);
    if (!err && fresh && tree->config.observer)
        err = tree->config.observer->opened(tree);
    pfs_capacity_recount(tree);
    return err ? err : pfs_cut_settle(tree);
}

static int untell(void *ctx, struct pfs_inode *inode)
{
    (void)ctx;
    inode->told = 0;
    return 0;
}

void pfs_tree_confirm(struct pfs_tree *tree, bool changed)
{
    if (changed)
        (void)pfs_icache_each(&tree->icache, untell, NULL);
    tree->provisional = false;
}

bool pfs_file_is_stale(const struct pfs_handle *handle)
{
    return handle->inode->load_error != 0;
}

/* --- what the user was told ------------------------------------------------------------------- */

static uint64_t bit_of(uint32_t thread)
{
    return UINT64_C(1) << thread % 64;
}

/* The note lasts only while the inode is in memory. If the user's reference is from before the tree
 * was opened, it is counted from now on. */
bool pfs_tree_note_reported(struct pfs_tree *tree, uint64_t ino, uint32_t thread)
{
    struct pfs_inode *inode;
    const int err = pfs_inode_get(tree, ino, &inode);

    if (err)
        return err != PFS_ENOENT;
    inode->told |= bit_of(thread);
    if (inode->lookups == 0)
        pfs_inode_hand_out(inode);
    else
        pfs_inode_put(tree, inode, 1);
    return true;
}

bool pfs_tree_was_reported(struct pfs_tree *tree, uint64_t ino, uint32_t thread)
{
    struct pfs_icache_stripe *stripe = pfs_icache_stripe(&tree->icache, ino);
    struct pfs_inode *inode;
    bool told;

    pthread_mutex_lock(&stripe->mu);
    inode = pfs_icache_find(stripe, ino);
    told = inode && inode->told & bit_of(thread);
    if (told)
        inode->told = PFS_REPORTED_TO_ALL;
    pthread_mutex_unlock(&stripe->mu);
    return told;
}

static bool had_size(const struct pfs_tree *tree, uint64_t ino, uint64_t size)
{
    for (size_t i = 0; i < tree->n_old_sizes; i++)
        if (tree->old_sizes[i].ino == ino)
            return tree->old_sizes[i].size == size;
    return false;
}

/* Once an append was moved, the user's idea of the size is wrong until it has asked again. */
int pfs_file_place_append(struct pfs_tree *tree, struct pfs_handle *handle, uint64_t off,
                          uint64_t *end)
{
    struct pfs_inode *inode = handle->inode;
    bool moves;

    *end = off;
    if (handle->scratch) /* no other machine has written it */
        return 0;
    pfs_mutex_lock(&inode->mu);
    *end = inode->v.size;
    moves = off != *end && (inode->append_moved || had_size(tree, inode->ino, off));
    inode->append_moved = moves;
    pthread_mutex_unlock(&inode->mu);
    return moves || off == *end ? 0 : PFS_ESTALE;
}
