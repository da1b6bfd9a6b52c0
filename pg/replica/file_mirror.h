/* Makes paths in one directory tree equal to the same paths in another: type, contents, owner,
 * mode, times and extended attributes. Both trees may belong to other users, so links are followed
 * only as base/beneath.h allows. Nothing is synced, and an error can leave a partial file.
 * Threads: one for each struct. */
#ifndef PFS_PG_REPLICA_FILE_MIRROR_H
#define PFS_PG_REPLICA_FILE_MIRROR_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/json.h"

struct pfs_mirror {
    int from_fd, to_fd; /* the roots of the trees; paths are relative to them */
    /* Whether a path in the target must stay as it is. is_removal: it would only be removed. */
    bool (*is_spared)(void *ctx, const char *path, bool is_removal);
    void *ctx;
    uint64_t budget_bytes;      /* how much may still be copied */
    _Atomic uint64_t *stuck_ms; /* reset to 0 whenever the work makes progress; or NULL */
    json_t *linked;             /* an object: the first copy of each inode that has several names */
};

/* Remove a path from the target, with all that is below it. Succeeds if it doesn't exist. A
 * directory stays if it contains a spared path. */
int pfs_mirror_remove(struct pfs_mirror *m, const char *path) PFS_MUST_USE;

/* Copy a path, and with `is_recursive` all that is below it. A directory that the target has
 * already keeps its entries. Sockets, and paths that the source lacks, are skipped.
 * Errors: PFS_ERANGE the budget is used up; those of files. */
int pfs_mirror_copy(struct pfs_mirror *m, const char *path, bool is_recursive) PFS_MUST_USE;

#endif
