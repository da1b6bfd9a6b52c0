/* Compares two states of a volume, of the same branch or of different ones.
 *
 * Both states share their history up to some LSN, and only changes after it are examined. So the
 * cost depends on the amount of change, not on the volume's size, with one exception: a file with
 * several hard links, or whose location was never recorded, needs a pass over all names. */
#ifndef PFS_TREE_DIFF_H
#define PFS_TREE_DIFF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/store/store.h"

enum pfs_diff_kind {
    PFS_DIFF_ADDED,
    PFS_DIFF_REMOVED,
    PFS_DIFF_CHANGED, /* the contents have changed, and perhaps metadata */
    PFS_DIFF_RENAMED, /* perhaps changed, too: then `pages` isn't 0 */
    PFS_DIFF_META,    /* owner, mode, mtime or xattrs, but not its contents */
};

struct pfs_diff_run { /* a run of adjacent pages */
    uint64_t ino, block, count;
};

struct pfs_diff_file {
    enum pfs_diff_kind kind;
    /* The path in state b; for a removed file, the path in state a. It has no leading slash; "." is
     * the root. */
    const char *path;
    const char *from; /* for a renamed file, its path in state a; else NULL */
    uint64_t ino;
    uint32_t mode;           /* in state b; for a removed file, in state a */
    uint64_t size_a, size_b; /* bytes; 0 if it doesn't exist there */
    /* Number of pages written or cut off, up to the end of the longer file. */
    uint64_t pages;
    bool only_time;            /* nothing differs but the time of the last change */
    bool again;                /* another name of a file that was already reported */
    struct pfs_diff_run *runs; /* the ranges of pages that were written */
    size_t n_runs;
    /* Below this offset, the two files differ only in `runs`. A truncation lowers it, and it is 0
     * unless both states have the same file. */
    uint64_t cut_offset;
};

const char *pfs_diff_kind_name(enum pfs_diff_kind kind); /* "added" */

/* Called in the order of paths; `file` is borrowed for the call. A nonzero result ends the diff. If
 * a file was replaced by another of the same type and name, it counts as changed; a replaced
 * directory counts as changed only if its owner or mode differ. */
typedef int pfs_diff_cb(void *ctx, const struct pfs_diff_file *file);

/* Report the differences from a to b, at their heads. common: the last LSN that both histories
 * share. A directory is reported if it was added,
 * removed or renamed, but not if its contents changed; the contents of a renamed directory aren't
 * reported because of that. Unlinked files that are still open are ignored. Memory: about 300 bytes
 * per changed file, 24 per run of changed pages. Errors: the callback's (if negative),
 * PFS_ECORRUPT, PFS_EIO, PFS_ENOMEM. */
int pfs_tree_diff(struct pfs_store *a, struct pfs_store *b, pfs_lsn common, pfs_diff_cb *cb,
                  void *ctx) PFS_MUST_USE;

#endif
