/* Internals of the scratch space, the local files that hold the data of temporary files
 * (scratch.h). A file is *lent* while the kernel accesses it directly (FUSE passthrough). A file's
 * *charge* is the number of bytes that it counts against the size limit. */
#ifndef PFS_TREE_SCRATCH_IMPL_H
#define PFS_TREE_SCRATCH_IMPL_H

#include <pthread.h>

#include "fs/tree/scratch_file.h"
#include "fs/tree/scratch_watch.h"

#define PFS_SCRATCH_BUCKETS 4096
#define PFS_SCRATCH_MOVING  0100 /* a bit in a file's mode: its move to the journal has begun */

struct pfs_scratch_file {
    struct pfs_scratch *space;
    struct pfs_scratch_id id;
    char name[48];
    atomic_uint refs; /* the table holds one reference */
    atomic_bool is_moving, has_moved;
    struct pfs_scratch_file *next; /* in the table; guarded by the space's mu */
    pthread_mutex_t mu;            /* guards the fields below, and is held during I/O */
    bool removed;
    unsigned users; /* the kernel's open files */
    int fd;         /* kept while it has users, if descriptors aren't scarce; or -1 */
    uint64_t size;  /* for a lent file, as of the last check */
    /* These are changed under both mutexes. A lent file keeps its descriptor. */
    int32_t loan; /* the kernel's id for the lent file; 0: the file isn't lent */
    uint64_t reach_bytes, used_bytes, charged_bytes;
    /* These are changed under the watch's mu; the flags also under the file's. */
    bool is_watched, is_unreserved;
    struct pfs_scratch_file *next_lent;
};

struct pfs_scratch {
    struct pfs_scratch_config config;
    atomic_bool on, has_warned;
    atomic_int spare_fds; /* how many more descriptors files may keep */
    struct pfs_scratch_watch watch;
    pthread_mutex_t mu;
    int dir;                        /* -1 until the first file is made; set under mu */
    struct pfs_scratch_stats stats; /* guarded by mu, like all below */
    uint64_t credit_bytes;          /* may be charged without checking the disk again */
    /* By how much lent files exceeded stats.used_bytes and stats.charged_bytes at the last
     * measurement. */
    uint64_t unseen_bytes, uncharged_bytes;
    struct pfs_scratch_file *table[PFS_SCRATCH_BUCKETS];
};

/* Like pfs_scratch_stats(), but also if the space is off. Returns the disk space that ordinary
 * writes may still take. */
uint64_t pfs_scratch_measure(struct pfs_scratch *s, struct pfs_scratch_stats *out);
/* Whether rule 3 of scratch.h allows lending a file that can grow to `reach_bytes` without a
 * reservation. */
bool pfs_scratch_may_overbook(struct pfs_scratch *s, uint64_t reach_bytes, bool is_lent);

/* The functions below are called with the file's mu. */

/* Raise the file's charge so that it may grow to `size`, by rule 1 of scratch.h; for a loan, by
 * rule 2. */
int pfs_scratch_admit(struct pfs_scratch_file *f, uint64_t size, bool for_loan) PFS_MUST_USE;
/* Record the file's size and loan, and recompute its charge from them. */
void pfs_scratch_settle(struct pfs_scratch_file *f, uint64_t size, int32_t loan,
                        uint64_t reach_bytes);

#endif
