/* Scratch space: local files that hold the data of temporary files, in place of the journal. The
 * tree's observer says which names are temporary, and only the server's own files count: a copy
 * that another program makes is an ordinary file. Their names and attributes are journaled as
 * usual, with a size of 0, so every other state, branch, machine and mount sees an empty file.
 *
 *   VOLUME/pagefs-scratch/BRANCH-INODE-BTIME    the data of one inode; the numbers are hexadecimal
 *
 * The time of birth tells apart two inodes of one number, which another writer may give out again.
 * The directory is all the state there is: a process that continues a mount lists it, and any other
 * removes it. Nothing in it is ever synced.
 *
 * The bound. Each file is charged its size. The writes to a file that the kernel writes directly
 * (it is *lent*) can't be refused one by one, so it has a *reservation*, which charges it the size
 * that it can reach, or it is watched.
 *
 * 1. A charge grows only while the sum stays within the limit: the configured size, and at most
 *    three quarters of the room that the disk would have without scratch files.
 * 2. A file gets a reservation only while the sum stays within half of the limit, so that promises
 *    to small files leave room for large ones.
 * 3. Further files are lent without one (scratch_watch.h), while the files take less than a quarter
 *    of the limit. They may overshoot it briefly, so that isn't done with a configured size, or if
 *    the limit is too small for a single reservation. Other files are written by requests.
 * 4. On a branch with a capacity, a file that can't grow moves to the journal, and is an ordinary
 *    one from then on. Elsewhere the write fails, since nothing would bound it.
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

/* The inode whose data a scratch file has. */
struct pfs_scratch_id {
    uint32_t branch;
    uint64_t ino, btime_ns;
};

struct pfs_scratch_config {
    struct pfs_io *io;           /* the volume's directory, of pfs_io_posix_create(); borrowed */
    bool off;                    /* make no new files */
    bool resumes;                /* an earlier process has left files: take them over */
    uint64_t max_bytes;          /* 0: only the disk limits it */
    uint64_t (*room)(void *ctx); /* the bytes that ordinary writes may still take on the disk */
    void *ctx;
    struct pfs_reserve *reserve; /* of that disk, borrowed; NULL: every loan needs a reservation */
    bool (*is_server)(void);     /* whether this thread works for a database server */
    atomic_bool *in_use;         /* kept true while there are files; may be NULL */
};

/* A space that has no files and makes none, until it is started. NULL: out of memory. Destroy it
 * after all trees that use it were closed; stop it first if it has a `reserve`. */
struct pfs_scratch *pfs_scratch_create(void);
void pfs_scratch_destroy(struct pfs_scratch *s);

/* Remove what an earlier mount has left, or take it over. The caller has locked the volume. After
 * an error the space stays stopped. */
int pfs_scratch_start(struct pfs_scratch *s, const struct pfs_scratch_config *config) PFS_MUST_USE;
/* All loans of the earlier process have been entered again. s may be NULL. */
void pfs_scratch_loans_resumed(struct pfs_scratch *s);
/* Remove all files, and the directory. No request may be running. */
void pfs_scratch_stop(struct pfs_scratch *s);
/* Whether new temporary files go here. s may be NULL. */
bool pfs_scratch_is_on(const struct pfs_scratch *s);
/* Whether a file that this thread is about to create with a temporary name goes here: the server
 * creates it, and the directory can be used. The space must be on. */
bool pfs_scratch_accepts(struct pfs_scratch *s);

/* Remove the files of a branch (0: of all) for which `keep` is false; with NULL, all of them. It is
 * called without a lock. Whoever still has such a file gets PFS_ESTALE. */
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
