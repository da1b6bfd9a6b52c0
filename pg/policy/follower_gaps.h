/* The file in which a follower lists what isn't known to equal its source. It is in the data
 * directory, so each past state and each copy has its own list. A line is KIND, NAME and WHY,
 * separated by tabs, the worst first. The kinds are:
 *
 *     *   everything: this state is of no time that the source had
 *     r   the rows of a table
 *     d   the definition of an object
 *     o   something that was only copied once, or that can't be followed */
#ifndef PFS_PG_POLICY_FOLLOWER_GAPS_H
#define PFS_PG_POLICY_FOLLOWER_GAPS_H

#include "base/path.h"
#include "fs/postgres/follower_mark.h"

#define PFS_PG_GAPS_ALL "*rdo"

struct pfs_pg_gaps {
    unsigned n;
    char text[800]; /* for people: the first few, as "NAME (WHY), ... and 3 more" */
};

/* The gaps of these kinds. A file that can't be read counts as one. */
struct pfs_pg_gaps pfs_pg_gaps_read(const char *data, const char *kinds);
/* What the user of a copy is told about them; or "". */
struct pfs_path pfs_pg_gaps_warning(const char *data);

#endif
