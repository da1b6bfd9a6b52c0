/* A scratch file: a local file that holds a temporary file's data in place of the journal
 * (scratch.h). It may be *lent* to the kernel, which then accesses it directly (FUSE passthrough).
 * It has no holes, so its size equals its disk usage.
 *
 * Errors: PFS_ENOSPC the limit is reached, or the disk is full; PFS_ESTALE the file was removed;
 * PFS_EIO and other errors of the local filesystem. Threads: any. */
#ifndef PFS_TREE_SCRATCH_FILE_H
#define PFS_TREE_SCRATCH_FILE_H

#include "fs/tree/scratch.h"
#include "fs/tree/tree.h"

struct pfs_scratch_file;

/* Create an empty file, after pfs_scratch_accepts(). Ownership: the caller has a reference. */
int pfs_scratch_file_create(struct pfs_scratch *s, const struct pfs_scratch_id *id,
                            struct pfs_scratch_file **out) PFS_MUST_USE;
/* Take a reference to an inode's scratch file. Returns NULL if the inode has none, or `s` is NULL.
 * A nonzero `journaled_size` means that another machine has written the inode's data to the
 * journal; the result is then NULL, too, unless a move to the journal is unfinished. */
struct pfs_scratch_file *pfs_scratch_file_of(struct pfs_scratch *s, const struct pfs_scratch_id *id,
                                             uint64_t journaled_size);
/* Take another reference, and drop one; f may be NULL. The file stays until it is removed. */
struct pfs_scratch_file *pfs_scratch_file_hold(struct pfs_scratch_file *f);
void pfs_scratch_file_put(struct pfs_scratch_file *f);
/* Delete the data, unless that was done before. The caller keeps its reference. */
void pfs_scratch_file_remove(struct pfs_scratch_file *f);

/* Like pfs_file_read(), _write(), _seek() and _fallocate(), of which only mode 0 is supported. */
int pfs_scratch_file_read(struct pfs_scratch_file *f, void *buf, size_t size, uint64_t off,
                          size_t *len_out) PFS_MUST_USE;
int pfs_scratch_file_write(struct pfs_scratch_file *f, const void *buf, size_t size,
                           uint64_t off) PFS_MUST_USE;
int pfs_scratch_file_seek(struct pfs_scratch_file *f, uint64_t off, int whence,
                          uint64_t *off_out) PFS_MUST_USE;
int pfs_scratch_file_allocate(struct pfs_scratch_file *f, int mode, uint64_t size) PFS_MUST_USE;
/* Truncate or extend the file. */
int pfs_scratch_file_resize(struct pfs_scratch_file *f, uint64_t size) PFS_MUST_USE;
/* Set the file's mtime. */
int pfs_scratch_file_touch(struct pfs_scratch_file *f, uint64_t mtime_ns) PFS_MUST_USE;
/* Copy the scratch file's size, blocks and mtime into an inode's attributes. */
void pfs_scratch_file_attr(struct pfs_scratch_file *f, struct pfs_attr *attr);

/* Move a file's data to the journal. After pfs_scratch_file_begin_move(), the scratch file stays
 * valid whatever size its inode has, even for a process that takes over the mount. That call fails
 * if the file is lent. pfs_scratch_file_end_move() removes the file; pfs_scratch_file_has_moved()
 * then returns true to callers that still have a reference. */
bool pfs_scratch_file_begin_move(struct pfs_scratch_file *f);
void pfs_scratch_file_end_move(struct pfs_scratch_file *f);
bool pfs_scratch_file_has_moved(const struct pfs_scratch_file *f);

/* --- the kernel's open files ------------------------------------------------------------------ */

/* The scratch file of an open file, borrowed; NULL: its data is in the journal. */
struct pfs_scratch_file *pfs_file_scratch(const struct pfs_handle *handle);

/* How to lend a file to the kernel. */
struct pfs_scratch_loan {
    uint64_t reach_bytes;               /* the largest size that the file can reach */
    int32_t (*lend)(void *ctx, int fd); /* returns the kernel's id for the lent file, or 0 */
    void *ctx;
    int32_t number; /* instead of `lend`: an earlier process has lent it under this number */
};

/* Called when the kernel opens the file. All concurrent opens must use the file in the same way, so
 * only the first open can lend it. `loan` may be NULL. Returns the number under which the file is
 * lent, or 0. */
int32_t pfs_scratch_file_enter(struct pfs_scratch_file *f, const struct pfs_scratch_loan *loan);
/* Called when the kernel has closed the file. If that ends a loan, returns the loan's number;
 * otherwise 0. */
int32_t pfs_scratch_file_leave(struct pfs_scratch_file *f);

#endif
