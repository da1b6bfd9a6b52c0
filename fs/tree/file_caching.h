/* Decides whether the kernel caches an open file's data, or passes each read and write on
 * *directly* (FUSE direct I/O).
 *
 * The kernel doesn't keep the two modes consistent: a direct write may leave a stale page in the
 * page cache, which posix_fadvise() can fill even for a direct file. Hence two rules:
 *
 *  1. All handles that a file has at one time use the same mode. The first handle decides.
 *  2. After a file may have been direct, each cached open drops the kernel's pages, until one of
 *     these handles has been closed. Only the close proves that the kernel has dropped them.
 *
 * Threads: any. */
#ifndef PFS_TREE_FILE_CACHING_H
#define PFS_TREE_FILE_CACHING_H

#include <stdbool.h>

struct pfs_handle;

enum pfs_caching {
    PFS_CACHING_NONE, /* for a handle that the kernel didn't open */
    PFS_CACHING_KEEPS,
    PFS_CACHING_DROPS, /* cached, but the kernel first drops the pages that it has */
    PFS_CACHING_DIRECT,
};

/* The caching state of an inode, guarded by the inode's mu. Initially all zeros. */
struct pfs_file_caching {
    unsigned n_handles;
    unsigned n_mappable; /* handles that allow a shared, writable mapping */
    bool is_direct, has_dropped;
};

/* Choose the mode for a handle that was just opened. For a cached open, `wanted` must be
 * PFS_CACHING_DROPS if the file may ever have been direct. */
enum pfs_caching pfs_file_caching_choose(struct pfs_handle *handle, enum pfs_caching wanted);
/* Whether the kernel may have changes of the file that pagefs hasn't seen. Only a shared mapping
 * makes such changes. The kernel doesn't announce a mapping, but it keeps the handle that was
 * mapped open until it has written them back. */
bool pfs_file_may_have_dirty_pages(const struct pfs_handle *handle);

/* The handle was opened with these flags, or is being closed. The caller holds its inode's mu. */
void pfs_file_caching_open(struct pfs_handle *handle, int flags);
void pfs_file_caching_release(const struct pfs_handle *handle);

#endif
