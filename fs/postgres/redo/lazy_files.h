/* The stored files of the *lazy* relations, whose pages the mount redoes on first use. A page is
 * *pending* until it is known to be up to date.
 * Threads: one at a time; once the files are open, any thread may find a file and query its pending
 * pages. */
#ifndef PFS_FS_POSTGRES_REDO_LAZY_FILES_H
#define PFS_FS_POSTGRES_REDO_LAZY_FILES_H

#include "fs/postgres/redo/redo_index.h"

struct pfs_lazy_file {
    struct pfs_crashed_file stored;
    struct pfs_redo_relation *relation;
    unsigned fork;
    uint32_t first;       /* the number of its first block within the fork */
    uint32_t kept_blocks; /* how many of the stored blocks survive all truncations */
    uint32_t blocks;      /* the file's length after a recovery */
};

struct pfs_lazy_files {
    const struct pfs_crashed_cluster *cluster;
    struct pfs_lazy_file *all; /* sorted by inode */
    size_t n;
};

/* Open the files. A relation whose files are missing becomes *eager*: the server replays its
 * records. Changes nothing in the tree. Call pfs_lazy_files_close() even after an error; it also
 * accepts a zeroed struct. Errors: PFS_ENOTSUP; those of reading. */
int pfs_lazy_files_open(struct pfs_redo_index *x, struct pfs_lazy_files *out) PFS_MUST_USE;
void pfs_lazy_files_close(struct pfs_lazy_files *files);

/* Truncate and extend the files as a recovery would. */
int pfs_lazy_files_resize(const struct pfs_lazy_files *files) PFS_MUST_USE;

/* The file with this inode, or NULL. */
const struct pfs_lazy_file *pfs_lazy_files_find(const struct pfs_lazy_files *files, uint64_t ino);

/* A bit mask of the pending pages among the file's blocks [from, to), limited to the group of
 * PFS_GROUP_BLOCKS pages (redo_index.h) that contains the block `from`. */
uint64_t pfs_lazy_file_pending(const struct pfs_lazy_file *f, uint64_t from, uint64_t to);
/* Count all pending pages. */
uint64_t pfs_lazy_files_count(const struct pfs_lazy_files *files);

#endif
