/* The file in which a follower (apps/follow) records the span of its source's time that it covers.
 * The file is in the data directory, so each past state and each copy knows its own age. It has one
 * line of a fixed length, which is replaced by a single write:
 *
 *     BRANCH_ID IS_LOGICAL SINCE_NS AS_OF_NS
 *
 * The first server that runs on the cluster without following the source renames the file. */
#ifndef PFS_FS_POSTGRES_FOLLOWER_MARK_H
#define PFS_FS_POSTGRES_FOLLOWER_MARK_H

#include <stdbool.h>
#include <stdint.h>

#include "base/path.h"
#include "fs/postgres/markers.h"

struct pfs_follow_mark {
    uint32_t branch; /* the branch that follows the source; 0: none does any more */
    bool is_logical;
    /* Both are by the source's clock. since_ns: the time of the initial copy, or 0. as_of_ns: a
     * time up to which the cluster has all of the source's commits, or 1. */
    uint64_t since_ns, as_of_ns;
};

/* Format and parse the file's text. False: the text isn't a valid mark, and *out is zeroed. */
struct pfs_path pfs_follow_mark_print(const struct pfs_follow_mark *mark);
bool pfs_follow_mark_parse(const char *text, struct pfs_follow_mark *out);

#endif
