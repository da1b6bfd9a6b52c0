/* The stored files of the lazy relations. Threads: one at a time; once they are open, anybody may
 * find one and ask what is pending. */
#ifndef PFS_FS_POSTGRES_REDO_LAZY_FILES_H
#define PFS_FS_POSTGRES_REDO_LAZY_FILES_H

#include "fs/postgres/redo/redo_index.h"

struct pfs_lazy_file {
    struct pfs_crashed_file stored;
    struct pfs_redo_relation *relation;
    unsigned fork;
    uint32_t first;       /* the number of its first block within the fork */
    uint32_t kept_blocks; /* of the stored ones, after all truncations */
    uint32_t blocks;      /* after a recovery */
};

struct pfs_lazy_files {
    const struct pfs_crashed_cluster *cluster;
    struct pfs_lazy_file *all; /* by inode */
    size_t n;
};

/* Open them, and make the relations eager whose files are missing. Changes nothing in the tree.
 * Close them in any case, or zeros. Errors: PFS_ENOTSUP; those of reading. */
int pfs_lazy_files_open(struct pfs_redo_index *x, struct pfs_lazy_files *out) PFS_MUST_USE;
void pfs_lazy_files_close(struct pfs_lazy_files *files);

/* Truncate and extend them as a recovery would. */
int pfs_lazy_files_resize(const struct pfs_lazy_files *files) PFS_MUST_USE;

/* The file with this inode, or NULL. */
const struct pfs_lazy_file *pfs_lazy_files_find(const struct pfs_lazy_files *files, uint64_t ino);

/* The bits of the pending pages in the group that has the block `from` of the file, from there on
 * and below the block `to`. */
uint64_t pfs_lazy_file_pending(const struct pfs_lazy_file *f, uint64_t from, uint64_t to);
/* Count all pending pages. */
uint64_t pfs_lazy_files_count(const struct pfs_lazy_files *files);

#endif
