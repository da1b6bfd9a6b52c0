/* A `pfs_io` wrapper that limits the read rate, for background work. No file stays open between two
 * reads, so a deleted file's space is freed at once, and the next read fails with PFS_ENOENT. Reads
 * can be canceled (base/cancel.h). Only open, close, pread and size may be called. Threads: one. */
#ifndef PFS_BASE_PACED_IO_H
#define PFS_BASE_PACED_IO_H

#include "base/io.h"

struct pfs_paced_io {
    struct pfs_io io;
    struct pfs_io *inner;
    uint64_t bytes_per_s; /* 0: no limit */
    uint64_t owed_ns;
};

/* Borrows `inner`. There is nothing to release. */
void pfs_paced_io_init(struct pfs_paced_io *paced, struct pfs_io *inner, uint64_t bytes_per_s);
/* Apply the rate limit as if `bytes` bytes had been read. This is for files that are replaced under
 * the same name, and must be read from `inner`. Errors: PFS_ECANCELED. */
int pfs_paced_io_pause(struct pfs_paced_io *paced, uint64_t bytes) PFS_MUST_USE;

#endif
