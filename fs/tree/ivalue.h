/* Encodes and decodes the stored form of an inode: the value of its key in the store. All numbers
 * are little-endian.
 *
 *   off size field
 *     0    1 version     1
 *     1    1 zero
 *     2    2 number of truncations
 *     4    4 mode
 *     8    4 nlink
 *    12    4 uid
 *    16    4 gid
 *    20    4 rdev
 *    24    8 size        bytes; of a directory: entries
 *    32    8 pages       that hold data (an estimate after a sparse file was truncated)
 *    40    8 atime_ns
 *    48    8 mtime_ns
 *    56    8 ctime_ns
 *    64    8 btime_ns
 *    72    8 parent      of a directory; of others a hint: the directory of its newest name (0:
 *                        not known)
 *    80    4 n_xattrs
 *    84    4 len of the symlink's target
 *    88   16 each truncation: lsn, size
 *          n target      of a symlink
 *
 * Truncating is O(1): a truncation (lsn, size) says that the file was truncated to `size` at `lsn`.
 * So in page versions older than lsn, all bytes at or past size read as zeros. A truncation
 * replaces earlier ones with the same or a larger size, so both lsn and size ascend. A truncation
 * by the record that contains this value can't know its LSN yet: it is stored as 0, which means the
 * LSN of this version. */
#ifndef PFS_TREE_IVALUE_H
#define PFS_TREE_IVALUE_H

#include <stdbool.h>
#include <stdint.h>

#include "fs/store/store.h"

#define PFS_TRUNCATIONS_MAX 16
#define PFS_IVALUE_FIXED    88
#define PFS_IVALUE_MAX      (PFS_IVALUE_FIXED + PFS_TRUNCATIONS_MAX * 16 + 4096)

struct pfs_truncation {
    pfs_lsn lsn;
    uint64_t size;
};

struct pfs_ivalue {
    uint32_t mode, nlink, uid, gid, rdev;
    uint64_t size, pages;
    uint64_t atime_ns, mtime_ns, ctime_ns, btime_ns;
    uint64_t parent;
    uint32_t n_xattrs;
    unsigned n_truncations;
    struct pfs_truncation *truncations; /* heap, or NULL when there are none */
    char *target;                       /* of a symlink: heap, NUL-terminated; else NULL */
};

/* Encode into out (PFS_IVALUE_MAX bytes); returns the length. */
uint32_t pfs_ivalue_encode(const struct pfs_ivalue *iv, unsigned char *out);

/* Decode the version written at lsn; allocates truncations and target. Errors: PFS_ECORRUPT,
 * PFS_EVERSION, PFS_ENOMEM. */
int pfs_ivalue_decode(const void *data, size_t len, pfs_lsn lsn,
                      struct pfs_ivalue *iv) PFS_MUST_USE;
/* Get an inode's value as of an LSN, and the LSN of that version, unless version_out is NULL.
 * Errors: those above, and of pfs_store_get(); there is nothing to release then. */
int pfs_ivalue_get(struct pfs_store *store, uint64_t ino, pfs_lsn lsn, struct pfs_ivalue *iv,
                   pfs_lsn *version_out) PFS_MUST_USE;

void pfs_ivalue_release(struct pfs_ivalue *iv); /* frees truncations and target */

/* Whether the requesting process is in this group. */
typedef bool pfs_in_group_cb(uint32_t gid);

/* Clear suid and sgid, as after a write by a user other than root. sgid is cleared only if the
 * group may execute the file, or the writer isn't in the group (if `in_group` is NULL, the writer
 * counts as a member). Returns whether anything was cleared. */
bool pfs_ivalue_kill_priv(struct pfs_ivalue *iv, pfs_in_group_cb *in_group);

/* Copy the `n` truncations to `out`, an array of n + 1 elements, and append the new truncation (0,
 * size). Truncations that the new one replaces are left out. Returns the number in `out`, which may
 * be PFS_TRUNCATIONS_MAX + 1: too many to encode. */
unsigned pfs_truncations_push(const struct pfs_truncation *truncations, unsigned n, uint64_t size,
                              struct pfs_truncation *out);

/* The offset from which a page version written at lsn is cut off by truncations; UINT64_MAX if it
 * isn't. */
uint64_t pfs_truncations_cut(const struct pfs_truncation *truncations, unsigned n, pfs_lsn lsn);

#endif
