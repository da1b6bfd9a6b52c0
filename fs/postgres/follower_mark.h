/* The file in which a follower (apps/follow) notes which of its source's times it has. It is in the
 * data directory, so each past state and each copy knows its own age. It has one line of a fixed
 * length, which is replaced by a single write:
 *
 *     BRANCH_ID IS_LOGICAL SINCE_NS AS_OF_NS
 *
 * The first server that runs on the cluster without following renames it. */
#ifndef PFS_FS_POSTGRES_FOLLOWER_MARK_H
#define PFS_FS_POSTGRES_FOLLOWER_MARK_H

#include <stdbool.h>
#include <stdint.h>

#include "base/path.h"
#include "fs/postgres/markers.h"

struct pfs_follow_mark {
    uint32_t branch; /* the one that follows; 0: none does any more */
    bool is_logical;
    /* By the source's clock: the time of the first copy, or 0; and a time up to which the cluster
     * has all commits, or 1. */
    uint64_t since_ns, as_of_ns;
};

/* The file's text, and the reverse. False: the text is no mark, and *out is zeros. */
struct pfs_path pfs_follow_mark_print(const struct pfs_follow_mark *mark);
bool pfs_follow_mark_parse(const char *text, struct pfs_follow_mark *out);

#endif
