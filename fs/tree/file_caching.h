/* Whether the kernel caches an open file's data, or passes each read and write on *directly*.
 *
 * The kernel doesn't keep the two consistent: a direct write may leave an old page in its cache,
 * which even a direct file can fill by posix_fadvise(). Hence two rules:
 *
 * 1. All handles that a file has at one time are of one kind. The first decides.
 * 2. After a file may have been direct, each cached open drops the kernel's pages, until one of
 *    these handles has been closed. Only that shows that the kernel has done it.
 *
 * Threads: any. */
#ifndef PFS_TREE_FILE_CACHING_H
#define PFS_TREE_FILE_CACHING_H

#include <stdbool.h>

struct pfs_handle;

enum pfs_caching {
    PFS_CACHING_NONE, /* of a handle that isn't the kernel's */
    PFS_CACHING_KEEPS,
    PFS_CACHING_DROPS, /* cached, but not with the pages that the kernel has now */
    PFS_CACHING_DIRECT,
};

/* Of an inode, and guarded by its mu. Zeros at first. */
struct pfs_file_caching {
    unsigned n_handles;
    unsigned n_mappable; /* handles that allow a shared, writable mapping */
    bool is_direct, has_dropped;
};

/* Choose for a handle that was just opened. wanted: DROPS if the file may ever have been direct. */
enum pfs_caching pfs_file_caching_choose(struct pfs_handle *handle, enum pfs_caching wanted);
/* Whether the kernel may have changes of the file that pagefs hasn't seen. Only a shared mapping
 * makes such changes. The kernel doesn't announce a mapping, but it keeps the handle that was
 * mapped open until it has written them back. */
bool pfs_file_may_have_dirty_pages(const struct pfs_handle *handle);

/* The handle was opened with these flags, or is being closed. The caller holds its inode's mu. */
void pfs_file_caching_open(struct pfs_handle *handle, int flags);
void pfs_file_caching_release(const struct pfs_handle *handle);

#endif
