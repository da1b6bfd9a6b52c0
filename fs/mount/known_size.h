/* Avoids the GETXATTR request between a query of a file's size and the next write.
 *
 * Postgres up to 15 extends a table page by page, each time by lseek(SEEK_END) and a write. The
 * kernel distrusts its size after any write, so the lseek is a GETATTR. When it stores the answer,
 * it also forgets that the file has no capabilities (S_NOSEC), and so asks for security.capability
 * before the next write.
 *
 * But the kernel doesn't store an answer if the inode's attributes were invalidated while it waited
 * for it. It then goes on with the size that it has, and keeps S_NOSEC. So the mount invalidates
 * them before it answers, which is a system call instead of a request. The rules:
 *
 * 1. Only if the kernel's size is right: a write that it has carried out itself, or was told had
 *    succeeded, ends where the file ends, and no other machine can change the file.
 * 2. Only once for each such write, so a file that doesn't grow gets its attributes cached again.
 * 3. The answer itself is true, so nothing is wrong on a kernel that stores it anyway.
 *
 * Writes still remove suid, sgid and capabilities: the kernel forgets S_NOSEC when they are set.
 * Threads: any that answers requests. */
#ifndef PFS_MOUNT_KNOWN_SIZE_H
#define PFS_MOUNT_KNOWN_SIZE_H

#include <stdatomic.h>
#include <stdint.h>

struct pfs_mount;
struct pfs_open_handle;

/* The state that is kept for each open file. */
struct pfs_known_size {
    /* The furthest end of a write since the last GETATTR; 0: none. With passthrough, whose writes
     * the mount doesn't see: the size at the last GETATTR. */
    _Atomic uint64_t bytes;
};

/* The kernel is about to be told that a write which ends at `end` has succeeded. */
static inline void pfs_known_size_written(struct pfs_known_size *known, uint64_t end)
{
    if (end > atomic_load_explicit(&known->bytes, memory_order_relaxed))
        atomic_store_explicit(&known->bytes, end, memory_order_relaxed);
}

/* Invalidate the file's attributes if the rules above allow it. Call this before answering a
 * GETATTR for an open file whose size is size_bytes. Never blocks. */
void pfs_known_size_keep(struct pfs_open_handle *open, const struct pfs_mount *m,
                         uint64_t size_bytes);

#endif
