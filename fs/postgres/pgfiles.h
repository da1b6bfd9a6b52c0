/* The tree observer (`struct pfs_tree_observer`) for Postgres. It records facts about Postgres's
 * files in the history: how far its WAL has been written, so that a branch can be created at a
 * Postgres LSN, and which directories contain a postmaster.pid, so that a new branch starts without
 * its parent's process. Files are recognized by their names: 24 hexadecimal digits in a directory
 * called pg_wal (pg_xlog before Postgres 10) are a WAL segment. Names are checked when an inode
 * gets a name or is looked up, never during a write. The kernel may remember a name from before the
 * tree was opened, and use the file without a lookup. Then the first write of non-zero bytes is
 * checked for a segment's header. */
#ifndef PFS_FS_POSTGRES_PGFILES_H
#define PFS_FS_POSTGRES_PGFILES_H

#include "fs/tree/observer.h"

extern const struct pfs_tree_observer pfs_pg_observer;

/* Whether an open file is known to be a WAL segment. */
bool pfs_pgfiles_is_segment(const struct pfs_handle *file);

enum pfs_pgfile {
    PFS_PGFILE_UNKNOWN, /* its name hasn't been seen yet */
    PFS_PGFILE_OTHER,
    PFS_PGFILE_WAL_DIR, /* pg_wal */
    PFS_PGFILE_SEGMENT,
    PFS_PGFILE_START,   /* postgresql.auto.conf or postmaster.opts */
    PFS_PGFILE_CONTROL, /* pg_control */
};

/* What a file's name says about it. Costs no more than finding the inode. */
enum pfs_pgfile pfs_pgfiles_kind(struct pfs_tree *tree, uint64_t ino);

/* Call cb for each directory that was ever marked as a possible data directory, and for the root,
 * which old volumes didn't mark. The directory may no longer exist, or be passed twice. cb may
 * change the tree; an error ends the loop and is returned. */
int pfs_pgfiles_each_dir(struct pfs_tree *tree, int (*cb)(void *ctx, uint64_t dir),
                         void *ctx) PFS_MUST_USE;

#endif
