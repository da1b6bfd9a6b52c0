#include "fs/postgres/pidfiles.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/postgres/pgfiles.h"
#include "fs/tree/name.h"
#include "fs/tree/remove.h"

#define PIDFILE     "postmaster.pid"
#define DIRS_MAX    1024 /* in one record */
#define PER_PIDFILE 4    /* entries: the name, two for its inode, the directory */

/* A postmaster.pid, and the changes that remove it. */
struct pidfile {
    struct pfs_inode *dir, *inode;
    struct pfs_removal removal;
    struct pfs_inode_change change; /* of dir */
    unsigned char bytes[PFS_DENTRY_MAX];
};

struct drop {
    struct pfs_tree *tree;
    uint64_t now;
    unsigned n, n_entries;
    struct pidfile *all[DIRS_MAX];
    struct pfs_entry entries[DIRS_MAX * PER_PIDFILE];
};

static void put(struct pfs_tree *tree, struct pidfile *p)
{
    if (p->inode)
        pfs_inode_put(tree, p->inode, 1);
    if (p->dir)
        pfs_inode_put(tree, p->dir, 1);
    free(p);
}

/* Whether the record already contains one of the inodes. A record can't have a key twice. */
static bool met(const struct drop *d, const struct pidfile *p)
{
    for (unsigned i = 0; i < d->n; i++)
        if (d->all[i]->dir == p->dir || d->all[i]->inode == p->inode)
            return true;
    return false;
}

/* Find the file in a directory. PFS_ENOENT: the directory or the file is missing, or has an
 * unexpected type. */
static int find(struct drop *d, uint64_t dir, struct pidfile *p, struct pfs_name_slot *slot)
{
    int err = pfs_inode_get(d->tree, dir, &p->dir);

    if (!err)
        err = pfs_dentry_find(d->tree, dir, PIDFILE, PFS_LSN_MAX, slot);
    if (!err)
        err = pfs_inode_get(d->tree, slot->child, &p->inode);
    if (!err && (S_ISDIR(p->inode->v.mode) || met(d, p)))
        err = PFS_ENOENT;
    return err;
}

/* Nobody else uses the tree yet, so no locks are needed. */
static int add(void *ctx, uint64_t dir)
{
    struct drop *d = ctx;
    struct pidfile *p = d->n < DIRS_MAX ? calloc(1, sizeof(*p)) : NULL;
    struct pfs_name_slot slot;
    int err;

    if (d->n == DIRS_MAX)
        return 0;
    if (!p)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = find(d, dir, p, &slot);
    if (!err)
        err = pfs_slot_clear_entry(d->tree, &slot.key, p->bytes, &d->entries[d->n_entries]);
    if (err) {
        put(d->tree, p);
        return err == PFS_ENOENT ? 0 : err;
    }
    d->n_entries++;
    pfs_removal_begin(&p->removal, p->inode, d->now, d->entries, &d->n_entries);
    pfs_inode_change_begin(&p->change, p->dir);
    p->change.v.size--;
    p->change.v.mtime_ns = p->change.v.ctime_ns = d->now;
    d->entries[d->n_entries++] = pfs_inode_change_entry(&p->change);
    d->all[d->n++] = p;
    return 0;
}

bool pfs_pidfiles_is_name(const char *name)
{
    return strcmp(name, PIDFILE) == 0;
}

static int check_absent(void *tree, uint64_t dir)
{
    struct pfs_name_slot slot;

    return pfs_dentry_find(tree, dir, PIDFILE, PFS_LSN_MAX, &slot) == PFS_ENOENT ? 0 : PFS_EEXIST;
}

bool pfs_pidfiles_exist(struct pfs_tree *tree)
{
    return pfs_pgfiles_each_dir(tree, check_absent, tree) != 0;
}

int pfs_pidfiles_drop(struct pfs_tree *tree)
{
    struct drop *d = calloc(1, sizeof(*d));
    pfs_lsn lsn;
    int err;

    if (!d)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    d->tree = tree;
    d->now = pfs_wall_ns();
    err = pfs_pgfiles_each_dir(tree, add, d);
    if (!err && d->n > 0)
        err = pfs_store_commit(tree->store, PFS_OP_UNLINK, d->entries, d->n_entries, &lsn);
    for (unsigned i = 0; i < d->n; i++) {
        if (!err) {
            pfs_inode_change_apply(&d->all[i]->change, lsn);
            pfs_removal_apply(&d->all[i]->removal, lsn);
        }
        put(tree, d->all[i]);
    }
    if (!err && d->n > 0)
        pfs_log_info("tree", "a new branch: removed %u postmaster.pid copied from its parent",
                     d->n);
    free(d);
    return err;
}
