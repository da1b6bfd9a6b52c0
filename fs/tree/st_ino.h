/* A file's number in a mount (st_ino, and the kernel's node id) holds the id of its branch or view
 * and its inode. So no two files ever share one, and the kernel may use it as a cache key
 * indefinitely.
 *
 *   bits     63..44        43  42..34         33..0
 *   -------  ------------  --  -------------  -----
 *   usual    id            0   inode, in 43 bits
 *   wide id  its low bits  1   its high bits  inode
 *
 * The high bits of a *wide* id, which needs more than 20 bits (wal/branch_id.h), are never all
 * ones. That pattern belongs to the usual form, in which the inodes of files that exist only in
 * memory (stand_ins.h) count down from the largest number. */
#ifndef PFS_TREE_ST_INO_H
#define PFS_TREE_ST_INO_H

#include "wal/branch_id.h"

#define PFS_INO_BITS      44
#define PFS_WIDE_INO_BITS 34
#define PFS_WIDE_FLAG     512u /* bit 43, counted from bit 34 */
#define PFS_STAND_IN_INOS 65536

/* The largest inode number in a branch or view. */
static inline uint64_t pfs_ino_max(uint32_t id)
{
    return (UINT64_C(1) << (id < PFS_WIDE_ID_MIN ? PFS_INO_BITS : PFS_WIDE_INO_BITS)) - 1;
}

/* The numbers of stored files are below this. */
static inline uint64_t pfs_ino_limit(uint32_t id)
{
    return id < PFS_WIDE_ID_MIN ? pfs_ino_max(id) / 2 : pfs_ino_max(id) - PFS_STAND_IN_INOS;
}

static inline uint64_t pfs_tree_st_ino(uint32_t id, uint64_t ino)
{
    const uint64_t low = id % PFS_WIDE_ID_MIN, high = id / PFS_WIDE_ID_MIN;

    return low << PFS_INO_BITS | (high ? (PFS_WIDE_FLAG | high) << PFS_WIDE_INO_BITS : 0) | ino;
}

/* The id of the branch or view; 0: the file is outside all of them. */
static inline uint32_t pfs_st_ino_branch(uint64_t st_ino)
{
    const uint32_t low = (uint32_t)(st_ino >> PFS_INO_BITS);
    const uint32_t middle = (uint32_t)(st_ino >> PFS_WIDE_INO_BITS) % (2 * PFS_WIDE_FLAG);
    const bool is_wide = middle > PFS_WIDE_FLAG && middle < 2 * PFS_WIDE_FLAG - 1;

    return is_wide ? (middle - PFS_WIDE_FLAG) * PFS_WIDE_ID_MIN + low : low;
}

/* The inode, which is the same in all branches that have the file. */
static inline uint64_t pfs_st_ino_inode(uint64_t st_ino)
{
    return st_ino & pfs_ino_max(pfs_st_ino_branch(st_ino));
}

#endif
