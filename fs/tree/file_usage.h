/* Measures the space that each file and its history take, including deleted files. Threads: any. */
#ifndef PFS_TREE_FILE_USAGE_H
#define PFS_TREE_FILE_USAGE_H

#include "fs/store/store.h"

struct pfs_space_used {
    uint64_t size_bytes; /* of its pages at the head */
    /* Uncompressed size of the page versions that the head doesn't need. */
    uint64_t history_bytes;
    uint64_t writes; /* number of page writes */
};

/* The usage of a file or directory, under its most recent name. */
struct pfs_file_usage {
    uint64_t ino, parent;
    char *name;
    bool is_dir;
    pfs_lsn removed; /* when the file was removed; PFS_LSN_MAX: it still exists */
    pfs_lsn emptied; /* when the file was last truncated to size 0; otherwise `removed` */
    struct pfs_space_used usage;
};

struct pfs_usage_range {
    pfs_lsn first; /* the oldest state that counts; it must be readable */
    pfs_lsn fork;  /* versions up to here are another branch's history */
    pfs_lsn since; /* writes after this count */
};

struct pfs_file_usages {
    struct pfs_file_usage *files; /* sorted by inode */
    size_t n;
};

/* Measure all files that have existed in `view`, a read-only store, from range->first to its head.
 * Reads the versions of the pages that have changed. Memory: about 120 bytes per name. Call
 * pfs_file_usages_release() in any case.
 * Errors: PFS_ECANCELED; those of the store. */
int pfs_file_usages_measure(struct pfs_store *view, const struct pfs_usage_range *range,
                            struct pfs_file_usages *out) PFS_MUST_USE;
void pfs_file_usages_release(struct pfs_file_usages *usages);

/* Find a file by its inode number. Returns NULL if it isn't listed. */
const struct pfs_file_usage *pfs_file_usages_find(const struct pfs_file_usages *usages,
                                                  uint64_t ino);

#endif
