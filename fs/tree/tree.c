#include "fs/tree/tree.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/tree/inode.h"
#include "fs/tree/stand_ins.h"

static struct pfs_ivalue new_root(void)
{
    const uint64_t now = pfs_wall_ns();

    return (struct pfs_ivalue){.mode = S_IFDIR | 0755,
                               .nlink = 2,
                               .uid = geteuid(),
                               .gid = getegid(),
                               .parent = PFS_ROOT_INO,
                               .atime_ns = now,
                               .mtime_ns = now,
                               .ctime_ns = now,
                               .btime_ns = now};
}

static int make_root(struct pfs_tree *tree)
{
    const struct pfs_ivalue v = new_root();
    unsigned char bytes[PFS_IVALUE_MAX];
    struct pfs_entry entry = {.key = pfs_key(PFS_KEY_INODE, PFS_ROOT_INO, 0),
                              .kind = PFS_KIND_VALUE,
                              .len = pfs_ivalue_encode(&v, bytes),
                              .data = bytes};
    pfs_lsn lsn;
    int err = pfs_store_commit(tree->store, PFS_OP_FORMAT, &entry, 1, &lsn);

    return err ? err : pfs_store_sync(tree->store, lsn);
}

int pfs_tree_ensure_root(struct pfs_tree *tree)
{
    struct pfs_attr attr;
    const int err = pfs_tree_root_attr(tree->store, &attr);

    return err == PFS_ENOENT ? make_root(tree) : err;
}

/* Keep the root inode in memory as long as the tree. */
static int hold_root(struct pfs_tree *tree)
{
    struct pfs_inode *root;
    int err = pfs_inode_get(tree, PFS_ROOT_INO, &root);

    if (err == PFS_ENOENT && (tree->provisional || pfs_id_is_view(tree->config.branch_id))) {
        struct pfs_ivalue v = new_root();

        tree->lacked_root = true;
        return pfs_inode_new(tree, PFS_ROOT_INO, &v, 0) ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
    }
    if (err == PFS_ENOENT && tree->readonly)
        return pfs_fail(
            PFS_ENOENT,
            "the branch is still empty: mount it writable once, or wait until its writer has "
            "sent data");
    if (err == PFS_ENOENT) {
        err = make_root(tree);
        if (!err)
            err = pfs_inode_get(tree, PFS_ROOT_INO, &root);
    }
    return err;
}

/* False if its inode was deleted while the scratch file's owner wasn't there to see it. */
static bool needs_scratch(void *ctx, const struct pfs_scratch_id *id)
{
    const struct pfs_tree *tree = ctx;
    struct pfs_scratch_file *f;
    struct pfs_ivalue v;
    bool has_data;
    const int err = pfs_ivalue_get(tree->store, id->ino, PFS_LSN_MAX, &v, NULL);

    if (err)
        return err != PFS_ENOENT;
    pfs_ivalue_release(&v);
    f = pfs_scratch_file_of(tree->config.scratch, id, v.size);
    has_data = f != NULL;
    pfs_scratch_file_put(f);
    return v.btime_ns == id->btime_ns && has_data;
}

/* Orphans in a damaged block only take space, so they mustn't keep the branch from opening. */
static int unless_damaged(int err)
{
    if (err == PFS_ECORRUPT)
        pfs_log_warn("tree", "unlinked files may stay until a repair: %s", pfs_err_message());
    return err == PFS_ECORRUPT ? 0 : err;
}

int pfs_tree_reap_orphans(struct pfs_tree *tree)
{
    struct pfs_key from = pfs_key(PFS_KEY_ORPHAN, 0, 0);
    struct pfs_key to = pfs_key(PFS_KEY_ORPHAN, UINT64_MAX, UINT64_MAX);
    struct pfs_version v;
    struct pfs_scan *scan;
    unsigned n = 0;
    int err = pfs_scan_begin(tree->store, &from, &to, PFS_LSN_MAX, &scan);

    if (err)
        return unless_damaged(err);
    while ((err = pfs_scan_next(scan, &v)) == 0) {
        struct pfs_entry entries[2] = {
            {.key = v.key, .kind = PFS_KIND_DELETE},
            {.key = pfs_key(PFS_KEY_INODE, v.key.a, 0), .kind = PFS_KIND_DELETE},
        };
        pfs_lsn lsn;

        if (tree->config.was_open &&
            tree->config.was_open(pfs_tree_st_ino(tree->config.branch_id, v.key.a)))
            continue;
        err = pfs_store_commit(tree->store, PFS_OP_REAP, entries, 2, &lsn);
        if (err)
            break;
        n++;
    }
    pfs_scan_end(scan);
    pfs_scratch_sweep(tree->config.scratch, tree->config.branch_id, needs_scratch, tree);
    if (n)
        pfs_log_info("tree", "removed %u files that were unlinked but still open", n);
    return err == PFS_ENOENT ? 0 : unless_damaged(err);
}

bool pfs_tree_is_fresh(struct pfs_tree *tree)
{
    struct pfs_store_stats stats;

    if (tree->readonly)
        return false;
    pfs_store_stats(tree->store, &stats); /* the head can't be compared: every open moves it */
    return stats.flushed == pfs_store_start(tree->store) && stats.memtable_versions == 0;
}

int pfs_tree_open(const struct pfs_tree_config *config, struct pfs_tree **out)
{
    struct pfs_tree *tree = calloc(1, sizeof(*tree));
    bool fresh;
    int err;

    if (!tree)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    tree->config = *config;
    tree->store = config->store;
    tree->page_size = pfs_store_page_size(config->store);
    tree->readonly = pfs_store_role(config->store) == PFS_STORE_READER;
    tree->provisional = config->provisional;
    /* Records that an earlier tree on this store wrote may not be durable yet, and it isn't known
     * which inodes they belong to. */
    tree->unnoted = pfs_store_head(config->store);
    pthread_mutex_init(&tree->names_mu, NULL);
    pthread_mutex_init(&tree->charges.count_mu, NULL);
    pthread_mutex_init(&tree->charges.mu, NULL);
    pfs_icache_init(&tree->icache);
    fresh = pfs_tree_is_fresh(tree);
    tree->recent = config->recent;
    err = config->recent ? 0 : pfs_recent_create(PFS_RECENT_BYTES, tree->page_size, &tree->recent);
    if (!err)
        err = hold_root(tree);
    if (!err && fresh && config->observer)
        err = config->observer->opened(tree);
    if (!err)
        err = pfs_cut_settle(tree);
    if (!err && !tree->readonly)
        err = pfs_tree_reap_orphans(tree);
    if (err) {
        pfs_tree_close(tree);
        return err;
    }
    pfs_capacity_recount(tree);
    *out = tree;
    return 0;
}

void pfs_tree_close(struct pfs_tree *tree)
{
    if (pfs_inode_write_all(tree))
        pfs_log_warn("tree", "file times of the last second are lost: %s", pfs_err_message());
    (void)pfs_stand_ins_drop(tree);
    pfs_inode_drop_all(tree);
    pfs_icache_release(&tree->icache);
    if (tree->recent && !tree->config.recent)
        pfs_recent_destroy(tree->recent);
    pthread_mutex_destroy(&tree->names_mu);
    pthread_mutex_destroy(&tree->charges.count_mu);
    pthread_mutex_destroy(&tree->charges.mu);
    free(tree->old_sizes);
    free(tree);
}

uint32_t pfs_tree_id(const struct pfs_tree *tree)
{
    return tree->config.branch_id;
}

struct pfs_store *pfs_tree_store(struct pfs_tree *tree)
{
    return tree->store;
}

uint64_t pfs_tree_handles(const struct pfs_tree *tree)
{
    return tree->n_handles;
}

struct pfs_tree_use pfs_tree_use(const struct pfs_tree *tree)
{
    return (struct pfs_tree_use){tree->n_handles, tree->opened_ns};
}

void pfs_tree_stats(struct pfs_tree *tree, struct pfs_tree_stats *out)
{
    struct pfs_store_stats store;

    pfs_store_stats(tree->store, &store);
    out->cached_inodes = tree->n_inodes;
    out->open_handles = tree->n_handles;
    out->next_ino = store.next_ino;
}
