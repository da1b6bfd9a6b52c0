/* Scratch space: local files that hold the data of temporary files, in place of the journal. The
 * tree's observer (observer.h) says which names are temporary, and only the database server's own
 * files count: a copy that another program creates is an ordinary file. Names and attributes of
 * temporary files are journaled as usual, with a size of 0, so every other state, branch, machine
 * and mount sees an empty file.
 *
 *   VOLUME/pagefs-scratch/BRANCH-INODE-BTIME    the data of one inode; the numbers are hexadecimal
 *
 * The birth time distinguishes two inodes with the same number, which another writer may reuse. The
 * directory is the only state: a process that takes over a mount lists it, and any other process
 * removes it. Nothing in it is ever synced.
 *
 * The space is limited, and each file is charged its size. A file may be *lent* to the kernel,
 * which then writes it directly (FUSE passthrough). Such writes can't be refused one by one. So a
 * lent file either has a *reservation*, which charges it the largest size that it can reach, or its
 * size is monitored.
 *
 *  1. A charge grows only while the sum stays within the limit: the configured size, and at most
 *     three quarters of the free space that the disk would have without scratch files.
 *  2. A file gets a reservation only while the sum stays within half of the limit, so that
 *     reservations for small files leave space for large files.
 *  3. Further files are lent without a reservation (scratch_watch.h), while the files take less
 *     than a quarter of the limit. They may overshoot the limit briefly, so this isn't done with a
 *     configured size, or if the limit is too small for a single reservation. Files that aren't
 *     lent are written through FUSE requests.
 *  4. On a branch with a capacity, a file that can't grow moves to the journal, and is an ordinary
 *     file from then on. On other branches the write fails, since nothing would limit the file.
 *
 * Threads: any. Lock order: an inode's mu, a scratch file's mu, the space's mu. */
#ifndef PFS_TREE_SCRATCH_H
#define PFS_TREE_SCRATCH_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/io.h"

struct pfs_reserve;
struct pfs_scratch;

/* Identifies the inode that a scratch file belongs to. */
struct pfs_scratch_id {
    uint32_t branch;
    uint64_t ino, btime_ns;
};

struct pfs_scratch_config {
    struct pfs_io *io;  /* the volume's directory, of pfs_io_posix_create(); borrowed */
    bool off;           /* create no new files */
    bool resumes;       /* an earlier process has left files: take them over */
    uint64_t max_bytes; /* 0: only the disk limits it */
    /* the bytes that ordinary writes may still take on the disk */
    uint64_t (*available)(void *ctx);
    void *ctx;
    /* That disk's reserve (reserve.h), borrowed; NULL: every lent file needs a reservation. */
    struct pfs_reserve *reserve;
    bool (*is_server)(void); /* whether this thread works for a database server */
    atomic_bool *in_use;     /* kept true while there are files; may be NULL */
};

/* Create a scratch space, which has no files and accepts none until pfs_scratch_start(). NULL: out
 * of memory. Destroy it after all trees that use it were closed; stop it first if it has a
 * `reserve`. */
struct pfs_scratch *pfs_scratch_create(void);
void pfs_scratch_destroy(struct pfs_scratch *s);

/* Remove what an earlier mount has left, or take it over. The caller has locked the volume. After
 * an error the space stays stopped. */
int pfs_scratch_start(struct pfs_scratch *s, const struct pfs_scratch_config *config) PFS_MUST_USE;
/* Report that all files that the previous process had lent to the kernel were registered again with
 * pfs_scratch_file_enter(). `s` may be NULL. */
void pfs_scratch_loans_resumed(struct pfs_scratch *s);
/* Remove all files, and the directory. No request may be running. */
void pfs_scratch_stop(struct pfs_scratch *s);
/* Whether the scratch space is enabled for new temporary files. `s` may be NULL. */
bool pfs_scratch_is_on(const struct pfs_scratch *s);
/* Whether a file that this thread is about to create with a temporary name gets a scratch file:
 * true if a database server creates it, and the scratch directory is usable. The space must be
 * on. */
bool pfs_scratch_accepts(struct pfs_scratch *s);

/* Remove the files of a branch (0: of all branches) for which `keep` returns false, or all of its
 * files if `keep` is NULL. `keep` is called without a lock. Callers that still have a reference to
 * a removed file get PFS_ESTALE. */
void pfs_scratch_sweep(struct pfs_scratch *s, uint32_t branch,
                       bool (*keep)(void *ctx, const struct pfs_scratch_id *id), void *ctx);

struct pfs_scratch_stats {
    uint64_t files, lent_files;
    uint64_t used_bytes, charged_bytes, limit_bytes;
    uint64_t created, lent, refused; /* since the start */
};
/* Current counters. Returns false, and zeros, if the space is off. */
bool pfs_scratch_stats(struct pfs_scratch *s, struct pfs_scratch_stats *out);

#endif
